#!/usr/bin/env python3
"""Measures how much work standbys add to that of the primary, beside PgBouncer and Pgpool-II.

    sudo bench/capacity.py [--work NAMES] [--standbys 1,2] [--lags 0,12] [--set-ups NAMES]
    bench/capacity.py --rate 400 --work page --lags 5

The backends of each node get a fixed part of a core, so that one host can stand for several. The poolers, the clients and
replication are outside that limit. The result is the throughput relative to that of PgBouncer on the primary, with the
best of several pool sizes. With --rate, the nodes have no limit, and the result is the latency.

As in the tutorial, a commit waits for one standby, and one member of a fleet has all clients. The clients use TLS.
Only one pooler runs at a time. The workloads are sysbench's, the path of a script for it, or "page". That one reads each
of its writes back, and fails if pgherd returns an older value.
"""
import argparse
import contextlib
import dataclasses
import os
import pathlib
import re
import shlex
import statistics
import sys
import tempfile
import time

from rounds import steady_rounds
from servers import (PASSWORD, PGHERD, USER, Peer, address, installed, make_certificate, old_pgbouncer, pgbench, run,
                     scratch, start_fleet, start_other, start_pgherd, start_postgres)

POOL_SIZE, PGBOUNCER_POOL_SIZES, PERIOD_MICROSECONDS = 15, (2, 4, 8, 20), 8000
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


@dataclasses.dataclass
class Bench:
    args: argparse.Namespace
    base: str
    nodes: list[Peer]


@dataclasses.dataclass
class Result:
    rounds: list[float]
    stale: int

    def relative_to(self, baseline: float) -> str:
        ratios = [value / baseline for value in self.rounds]
        middle, low, high = statistics.median(ratios), min(ratios), max(ratios)
        return f"{middle:.2f} ({low:.2f} to {high:.2f})" + (f", {self.stale} stale" if self.stale else "")


def main() -> None:
    args = arguments()
    rows = [row for standbys in args.standbys for row in measure_cluster(standbys, args)]
    print(f"\n| Workload | Standbys | Lag | PgBouncer | {' | '.join(SET_UPS[name] for name in args.set_ups)} |")
    print("|---" * (4 + len(args.set_ups)) + "|", *rows, sep="\n")


def measure_cluster(standbys: int, args: argparse.Namespace) -> list[str]:
    with contextlib.ExitStack() as stack:
        base = scratch(stack)
        groups = [] if args.rate else [processor_share(stack, args.cores) for _ in range(1 + standbys)]
        bench = Bench(args, base, start_postgres(stack, base, standbys, fsync="on"))
        prepare(bench)
        for i, group in enumerate(groups):  # Only new backends join the group, so replication is not limited.
            postmaster = pathlib.Path(base, f"pg/data{i}/postmaster.pid").read_text().split()[0]
            (group / "cgroup.procs").write_text(postmaster)
        rows = []
        for lag in args.lags:
            for node in bench.nodes[1:]:
                configure(node, hot_standby_feedback="on", recovery_min_apply_delay=f"{lag}ms")
            for work in args.work:
                rows.append(f"| `{pathlib.Path(work).stem}` | {standbys} | {lag} ms | {' | '.join(compare(bench, work))} |")
                print(rows[-1], flush=True)
    return rows


def prepare(bench: Bench) -> None:
    primary = bench.nodes[0]
    pathlib.Path(bench.base, "page.sql").write_text(PAGE)
    make_certificate(bench.base)
    query(primary, "CREATE TABLE stale_reads (document int)")
    for script in {"oltp_common" if work.startswith("oltp_") else work for work in bench.args.work if work != "page"}:
        sysbench(bench, primary, script, "prepare")
    query(primary, "VACUUM ANALYZE", "CHECKPOINT")
    configure(primary, synchronous_standby_names="ANY 1 (*)")


def compare(bench: Bench, work: str) -> list[str]:
    size = best_pool_size(bench, work)
    baseline = measure_set_up(bench, work, "pgbouncer", size)
    middle = statistics.median(baseline.rounds)
    cells = [f"{middle:.{2 if bench.args.rate else 0}f} ({min(baseline.rounds) / middle:.2f} to "
             f"{max(baseline.rounds) / middle:.2f}), pool of {size}"]
    for name in bench.args.set_ups:
        result = measure_set_up(bench, work, name, bench.args.clients if name == "pgpool" else POOL_SIZE)
        if result.stale and name != "pgpool":
            sys.exit(f"{name}: {result.stale} reads were stale")
        impossible = not bench.args.rate and statistics.median(result.rounds) > len(bench.nodes) * middle
        cells.append(result.relative_to(middle) + (", INVALID: more than the nodes can do" if impossible else ""))
    return cells


def best_pool_size(bench: Bench, work: str) -> int:
    if bench.args.rate or bench.args.pool_size:
        return bench.args.pool_size or max(PGBOUNCER_POOL_SIZES)

    def throughput(size: int) -> float:
        with contextlib.ExitStack() as stack:
            pooler = start(stack, bench, "pgbouncer", size)
            measure(bench, pooler, work, 1)
            result = measure(bench, pooler, work, max(1, bench.args.seconds // 3))
        return result

    return max(PGBOUNCER_POOL_SIZES, key=throughput)


def measure_set_up(bench: Bench, work: str, name: str, pool_size: int) -> Result:
    with contextlib.ExitStack() as stack:
        pooler = start(stack, bench, name, pool_size)
        measure(bench, pooler, work, max(1, bench.args.seconds // 2))  # This warms it up.
        rounds = steady_rounds(bench.args.rounds, lambda: measure(bench, pooler, work, bench.args.seconds),
                               baseline=lambda value: value if name == "pgbouncer" else 1)
    return Result(rounds, len(query(bench.nodes[0], "DELETE FROM stale_reads RETURNING 1").split()))


def measure(bench: Bench, pooler: Peer, work: str, seconds: int) -> float:
    """Returns the transactions per second or, at a fixed rate, the milliseconds from the first statement of one to its end."""
    clients, rate = bench.args.clients, bench.args.rate

    def figure(label: str) -> float:
        return float(re.findall(label + r" *([\d.]+)", report)[0])

    if work != "page":
        report = sysbench(bench, pooler, work, f"--threads={clients}", f"--time={seconds}", f"--rate={rate}", "run")
        return figure("avg:") if rate else figure(r"transactions: +\d+ +\(")
    options = ["-n", "-M", "extended", "-f", f"{bench.base}/page.sql", f"-c{clients}", f"-T{seconds}"]
    report = run(pgbench(pooler, *options, *([f"-R{rate}"] if rate else [])))
    return figure("latency average =") - figure("lag: avg") if rate else figure("tps =")


def sysbench(bench: Bench, peer: Peer, script: str, *more: str) -> str:
    size = ["--table-size=50000", "--rand-type=uniform"] if script.startswith("oltp_") else shlex.split(bench.args.script_options)
    return run([installed("sysbench"), script, "--db-driver=pgsql", "--pgsql-host=127.0.0.1", f"--pgsql-port={peer.port}",
                f"--pgsql-user={USER}", f"--pgsql-password={PASSWORD}", "--pgsql-db=bench", *size, *more])


def start(stack: contextlib.ExitStack, bench: Bench, name: str, pool_size: int) -> Peer:
    def pgherd(more: str) -> Peer:
        home = tempfile.mkdtemp(dir=bench.base)
        make_certificate(home)
        return start_pgherd(stack, home, bench.nodes, True, pool_size, bench.args.pgherd, more=more)

    if name in ("pgbouncer", "pgpool"):
        return start_other(stack, bench.base, bench.nodes, True, pool_size, getattr(bench.args, name))[1]
    if name != "fleet":
        return pgherd("failover: {by: others}" if name == "others" else "failover: {auto: false}")
    return start_fleet(bench.base, pgherd)[0]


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


def configure(node: Peer, **parameters: str) -> None:
    query(node, *(f"ALTER SYSTEM SET {name} = '{value}'" for name, value in parameters.items()), "SELECT pg_reload_conf()")


def arguments() -> argparse.Namespace:
    def numbers(text: str) -> list[int]:
        return [int(n) for n in text.split(",")]

    def words(text: str) -> list[str]:
        return text.split(",")

    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--work", type=words, default=["oltp_read_only", "oltp_read_write", "oltp_write_only", "page"])
    p.add_argument("--script-options", default="", help="sysbench's options for a script that is given by its path")
    p.add_argument("--standbys", type=numbers, default=[2])
    p.add_argument("--lags", type=numbers, default=[0], help="milliseconds by which the standbys delay their replay")
    p.add_argument("--set-ups", type=words, default=["pgpool", "one", "fleet"], help=", ".join(SET_UPS))
    p.add_argument("--clients", type=int, default=24)
    p.add_argument("--pool-size", type=int, help="PgBouncer's, instead of the best one")
    p.add_argument("--cores", type=float, default=0.25, help="the share of each node")
    p.add_argument("--rate", type=int, default=0, help="transactions per second")
    p.add_argument("--seconds", type=int, default=10, help="duration of each round")
    p.add_argument("--rounds", type=int, default=3)
    p.add_argument("--pgbouncer", "--against", default="pgbouncer", help="the path of a PgBouncer binary")
    p.add_argument("--pgpool", default="pgpool", help="the path of a Pgpool-II binary")
    p.add_argument("--pgherd", default=PGHERD)
    args = p.parse_args()
    if unknown := set(args.set_ups) - set(SET_UPS):
        p.error(f"no such set-up: {', '.join(unknown)}")
    if not args.rate and os.geteuid() != 0:
        p.error("only root can limit the nodes' processor time; use sudo, or --rate")
    if old_pgbouncer(installed(args.pgbouncer)):
        p.error("sysbench's prepared statements need PgBouncer 1.21 or later; name one with --pgbouncer")
    return args


if __name__ == "__main__":
    main()
