#!/usr/bin/env python3
"""Measures how much work standbys add to that of the primary, beside PgBouncer and Pgpool-II.

    sudo bench/capacity.py [--standbys 1,2] [--lags 0,30] [--set-ups NAMES] [--tls]
    bench/capacity.py --rate 400 --standbys 2 --lags 5

The backends of each node get a fixed part of a core, so that one host can stand for several. The result is the
throughput relative to PgBouncer's on the primary. With --rate, the nodes have no limit, and the result is the latency.
A client reads each of its writes back, and the script fails if pgherd returns an older value.
"""
import argparse
import concurrent.futures
import contextlib
import os
import pathlib
import re
import secrets
import statistics
import sys
import tempfile
import time

from servers import (PGHERD, Peer, address, free_port, make_certificate, pgbench, run, scratch, start_other,
                     start_pgherd, start_postgres)

CLIENTS, POOL_SIZE, PERIOD_MICROSECONDS = 24, 20, 8000
SET_UPS = {"pgpool": "Pgpool-II", "one": "One instance", "others": "`by: others`", "fleet": "Fleet of three"}
# A page shows a document and a summary of its neighbors. One visitor in five edits the document.
PAGE = r"""\set document random(1, 10000)
\set visitor random(1, 100)
SELECT team, changed FROM documents WHERE id = :document;
SELECT bid, avg(abalance) FROM pgbench_accounts WHERE aid >= :document AND aid < :document::int + 1500 GROUP BY bid;
SELECT bbalance FROM pgbench_branches JOIN documents ON team = bid WHERE id = :document;
\if :visitor <= 20
UPDATE documents SET revision = revision + 1 WHERE id = :document RETURNING revision AS saved \gset
SELECT revision AS shown FROM documents WHERE id = :document \gset
\if :shown < :saved
INSERT INTO stale_reads VALUES (:document);
\endif
\endif
"""


def main() -> None:
    args = arguments()
    rows = [row for standbys in args.standbys for row in measure_cluster(standbys, args)]
    print(f"\n| Standbys | Lag | {' | '.join(SET_UPS[name] for name in args.set_ups)} |")
    print("|---" * (2 + len(args.set_ups)) + "|", *rows, sep="\n")


def measure_cluster(standbys: int, args: argparse.Namespace) -> list[str]:
    with contextlib.ExitStack() as stack:
        base = scratch(stack)
        pathlib.Path(base, "page.sql").write_text(PAGE)
        make_certificate(base)
        groups = [] if args.rate else [processor_share(stack, args.cores) for _ in range(1 + standbys)]
        nodes = start_postgres(stack, base, standbys, fsync="on")
        query(nodes[0], "CREATE TABLE stale_reads (document int)")
        for i, group in enumerate(groups):  # Only new backends join the group, so replication is not limited.
            postmaster = pathlib.Path(base, f"pg/data{i}/postmaster.pid").read_text().split()[0]
            (group / "cgroup.procs").write_text(postmaster)
        poolers = {name: start(stack, base, nodes, name, args) for name in ["pgbouncer", *args.set_ups]}
        rows = []
        for lag in args.lags:
            for node in nodes[1:]:
                query(node, "ALTER SYSTEM SET hot_standby_feedback = on",
                      f"ALTER SYSTEM SET recovery_min_apply_delay = '{lag}ms'", "SELECT pg_reload_conf()")
            rows.append(f"| {standbys} | {lag} ms | {' | '.join(compare(base, nodes[0], poolers, args))} |")
    return rows


def compare(base: str, primary: Peer, poolers: dict[str, list[Peer]], args: argparse.Namespace) -> list[str]:
    results: dict[str, list[float]] = {name: [] for name in poolers}
    stale = dict.fromkeys(poolers, 0)
    for _ in range(1 + args.rounds):
        for name, members in poolers.items():
            results[name].append(measure(base, members, args))
            stale[name] += len(query(primary, "DELETE FROM stale_reads RETURNING 1").split())
            if stale[name] and name != "pgpool":
                sys.exit(f"{name}: {stale[name]} reads were stale")
    medians = {name: statistics.median(values[1:]) for name, values in results.items()}  # The first round warms up.
    print(", ".join(f"{name} {value:.1f}" for name, value in medians.items()), "ms" if args.rate else "pages a second")
    return [f"{medians[name] / medians['pgbouncer']:.2f}" + (f" ({stale[name]} stale)" if stale[name] else "")
            for name in args.set_ups]


def measure(base: str, members: list[Peer], args: argparse.Namespace) -> float:
    """Returns the pages per second or, at a fixed rate, the milliseconds from a page's first statement to its end."""
    options = ["-n", "-M", "extended", "-f", f"{base}/page.sql", f"-c{CLIENTS // len(members)}", f"-T{args.seconds}"]
    if args.rate:
        options.append(f"-R{args.rate / len(members)}")
    with concurrent.futures.ThreadPoolExecutor() as threads:
        reports = "".join(threads.map(run, [pgbench(member, *options) for member in members]))

    def total(label: str) -> float:
        return sum(map(float, re.findall(label + r" ([\d.]+)", reports)))

    return (total("latency average =") - total("lag: avg")) / len(members) if args.rate else total("tps =")


def start(stack: contextlib.ExitStack, base: str, nodes: list[Peer], name: str, args: argparse.Namespace) -> list[Peer]:
    def pgherd(more: str) -> Peer:
        home = tempfile.mkdtemp(dir=base)
        make_certificate(home)
        return start_pgherd(stack, home, nodes, args.tls, POOL_SIZE, args.pgherd, more=more)

    if name in ("pgbouncer", "pgpool"):
        program = args.against if name == "pgbouncer" else name
        return [start_other(stack, base, nodes, args.tls, POOL_SIZE, program, prepared=False)[1]]
    if name != "fleet":
        return [pgherd("failover: {by: others}" if name == "others" else "failover: {auto: false}")]
    key = pathlib.Path(base, "fleet.key")
    key.touch(0o600)
    key.write_text(secrets.token_hex(32))
    members = ", ".join(f"{member}: '127.0.0.1:{free_port()}'" for member in "abc")
    files = [f"failover: {{auto: false}}\nfleet: {{name: {member}, members: {{{members}}}, secret_file: {key}}}"
             for member in "abc"]
    with concurrent.futures.ThreadPoolExecutor() as threads:  # A fleet forms only when all members run.
        return list(threads.map(pgherd, files))


def processor_share(stack: contextlib.ExitStack, cores: float) -> pathlib.Path:
    """Creates a control group whose processes get at most so many cores together."""
    quota, first_version = round(cores * PERIOD_MICROSECONDS), pathlib.Path("/sys/fs/cgroup/cpu")
    parent = first_version if first_version.is_dir() else first_version.parent
    group = pathlib.Path(tempfile.mkdtemp(prefix="pgherd-bench-", dir=parent))
    stack.callback(remove_group, group)
    if parent == first_version:
        (group / "cpu.cfs_period_us").write_text(str(PERIOD_MICROSECONDS))
        (group / "cpu.cfs_quota_us").write_text(str(quota))
    else:
        (group / "cpu.max").write_text(f"{quota} {PERIOD_MICROSECONDS}")
    return group


def remove_group(group: pathlib.Path) -> None:
    deadline = time.monotonic() + 10
    while (group / "cgroup.procs").read_text() and time.monotonic() < deadline:
        time.sleep(0.05)
    group.rmdir()


def query(node: Peer, *statements: str) -> str:
    commands = [f"--command={statement}" for statement in statements]
    return run(["psql", *address(node), "-d", "bench", "-XAtq", "-v", "ON_ERROR_STOP=1", *commands])


def arguments() -> argparse.Namespace:
    def numbers(text: str) -> list[int]:
        return [int(n) for n in text.split(",")]

    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--against", default="pgbouncer", help="the path of a PgBouncer binary")
    p.add_argument("--standbys", type=numbers, default=[1, 2])
    p.add_argument("--lags", type=numbers, default=[0, 30], help="milliseconds by which the standbys delay their replay")
    p.add_argument("--set-ups", type=lambda s: s.split(","), default=list(SET_UPS), help=", ".join(SET_UPS))
    p.add_argument("--tls", action="store_true", help="use TLS between the clients and the poolers")
    p.add_argument("--cores", type=float, default=0.25, help="the share of each node")
    p.add_argument("--rate", type=int, help="pages per second")
    p.add_argument("--seconds", type=int, default=3, help="duration of each measurement")
    p.add_argument("--rounds", type=int, default=3)
    p.add_argument("--pgherd", default=PGHERD)
    args = p.parse_args()
    if unknown := set(args.set_ups) - set(SET_UPS):
        p.error(f"no such set-up: {', '.join(unknown)}")
    if not args.rate and os.geteuid() != 0:
        p.error("only root can limit the nodes' processor time; use sudo, or --rate")
    return args


if __name__ == "__main__":
    main()
