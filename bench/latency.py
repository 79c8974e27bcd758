#!/usr/bin/env python3
"""Measures how long fresh reads take if the nodes are a network away and the primary keeps committing.

    bench/latency.py [--against PATH] [--delay 2] [--work NAMES] [--seconds 5] [--rounds 3] [--zones]

The result is a table of mean latencies, relative to PgBouncer in front of the primary.
"""
import argparse
import contextlib
import pathlib
import re
import statistics
import subprocess
import tempfile

from compare import DOCUMENT, FUNCTION, TENANT, TRIGGER
from network import Network
from rounds import steady_rounds
from servers import (PASSWORD, PGHERD, USER, Peer, address, environment, pgbench, run, scratch, start_fleet, start_other, start_pgherd,
                     start_postgres)

LOOKUP = "SELECT revision FROM documents WHERE id = :key;\n"
WORK = {
    "read": DOCUMENT + LOOKUP,
    "function": FUNCTION,
    "after-write": TRIGGER + LOOKUP,
    "in-block": f"{DOCUMENT}BEGIN;\n{LOOKUP}COMMIT;\n",
    "tenant": TENANT,
}
SET_UPS = ["One instance", "Fleet of three", "`by: others`"]
ZONES = ["Beside the primary", "Beside a standby"]  # The index is the number of the node.
POOL_SIZE = 20


def main() -> None:
    args = arguments()
    with contextlib.ExitStack() as stack:
        base = scratch(stack)
        for work, script in {**WORK, "writer": TRIGGER}.items():
            pathlib.Path(base, f"{work}.sql").write_text(script)
        near = start_postgres(stack, base, 2)
        nodes = add_network(stack, near, args.delay)
        _, other = start_other(stack, base, nodes, False, POOL_SIZE, args.against, prepared=False)
        if args.zones:
            herds = [start_pgherd(stack, tempfile.mkdtemp(dir=base), [*nodes[:i], near[i], *nodes[i + 1:]], False, POOL_SIZE, args.pgherd,
                                  more="failover: {by: others}", zone=i) for i in range(len(ZONES))]
        else:
            def start(more: str) -> Peer:
                return start_pgherd(stack, tempfile.mkdtemp(dir=base), nodes, False, POOL_SIZE, args.pgherd, more=more)

            herds = [start("failover: {auto: false}"), start_fleet(base, start)[0], start("failover: {by: others}")]
        print(f"\n| Workload | PgBouncer | {' | '.join(ZONES if args.zones else SET_UPS)} |\n|---|---|{'---|' * len(herds)}")
        for work in args.work:
            print(f"| {work} | {' | '.join(measure_row(base, work, other, herds, args))} |", flush=True)


def add_network(stack: contextlib.ExitStack, nodes: list[Peer], delay: float) -> list[Peer]:
    """Delays the replication, and returns the addresses at which poolers reach the nodes with the same delay."""
    distant = Network(stack, nodes, delay).nodes
    upstream = f"host=127.0.0.1 port={distant[0].port} user={USER} password={PASSWORD}"
    for standby in nodes[1:]:
        run(["psql", *address(standby), "-d", "bench", "-c", f"ALTER SYSTEM SET primary_conninfo = '{upstream}'",
             "-c", "SELECT pg_reload_conf()"])
    return distant


def measure_row(base: str, work: str, other: Peer, herds: list[Peer], args: argparse.Namespace) -> list[str]:
    """Returns the cells of one row: PgBouncer's latency, and for each pgherd the ratio and the standbys' share."""
    peers = [other, *herds]
    for peer in peers:
        measure(base, work, peer, 2)
    before = [primary_selects(herd) for herd in herds]
    by_peer = list(zip(*steady_rounds(args.rounds, lambda: [measure(base, work, peer, args.seconds) for peer in peers],
                                      baseline=lambda each: each[0][0])))
    latencies = [statistics.median(ms for ms, _ in rounds) for rounds in by_peer]
    cells = [f"{latencies[0]:.1f} ms"]
    for herd, earlier, ms, rounds in zip(herds, before, latencies[1:], by_peer[1:]):
        share = 1 - (primary_selects(herd) - earlier) / sum(count for _, count in rounds)
        cells.append(f"{ms / latencies[0]:.2f} ({share:.0%} on standbys)")
    return cells


def measure(base: str, work: str, peer: Peer, seconds: int) -> tuple[float, int]:
    """Returns a workload's mean latency in ms, without the time that pgbench was late, and how often it ran."""
    def command(script: str, clients: int, rate: int) -> list[str]:
        return pgbench(peer, "-n", "-M", "extended", "-f", f"{base}/{script}.sql", "-c", str(clients), "-R", str(rate), "-T", str(seconds))

    with subprocess.Popen(command("writer", 2, 200), env=environment(), stdout=subprocess.DEVNULL):
        report = run(command(work, 8, 400))
    total, late, count = (float(re.findall(label + r"([\d.]+)", report)[0])
                          for label in ("latency average = ", "schedule lag: avg ", "actually processed: "))
    return total - late, int(count)


def primary_selects(herd: Peer) -> int:
    return int(run(["psql", *address(herd), "-d", "pgpool", "-Atc", "SELECT select_cnt FROM pool_nodes WHERE role = 'primary'"]))


def arguments() -> argparse.Namespace:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--against", default="pgbouncer", help="the path of a PgBouncer binary")
    p.add_argument("--delay", type=float, default=2, metavar="MS", help="delay of each round trip to a node")
    p.add_argument("--work", type=lambda s: s.split(","), default=list(WORK), help=", ".join(WORK))
    p.add_argument("--seconds", type=int, default=5, help="duration of each measurement")
    p.add_argument("--rounds", type=int, default=3)
    p.add_argument("--zones", action="store_true", help="measure instances with by: others that reach one node without the delay")
    p.add_argument("--pgherd", default=PGHERD)
    args = p.parse_args()
    if unknown := set(args.work) - set(WORK):
        p.error(f"no such workload: {', '.join(unknown)}")
    return args


if __name__ == "__main__":
    main()
