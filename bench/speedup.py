#!/usr/bin/env python3
"""Measures what standbys and the result cache gain or cost, relative to PgBouncer in front of the primary.

    bench/speedup.py [--against PATH] [--rows NAMES] [--seconds 5] [--rounds 3] [--warm 5] [--quick] [--delay MS]

Each row has its own set-up of pgherd, with consistency: global, and its own workload. Each round runs pgbench
through PgBouncer and then through each pgherd of the row. The script prints the medians of each measurement,
and at the end a table of the ratios.

--delay puts a relay before the nodes, which adds MS milliseconds to every round trip. The script then also prints
the round trips to the nodes per read.
"""
import argparse
import contextlib
import dataclasses
import os
import re
import tempfile

from compare import WORK, compare, write_scripts
from network import Network
from servers import PGHERD, Peer, pgbench, run, scratch, start_fleet, start_other, start_pgherd, start_postgres

FOLLOWED = "failover: {by: others}"
CACHE = "cache: {size: 256MB}"
FLEET = "fleet"  # The variant of this name has three members, of which one has the clients.
LAYOUTS = {"pgherd": "failover: {auto: false}", FLEET: "", "by: others": FOLLOWED}
# STATEMENTS has the average numbers of reads and of other statements in a transaction of each workload.
STATEMENTS = {"select-prepared": (1, 0), "app": (3, 0.4), "disk-bound": (1, 0.1), "hot": (1, 0), "hot-in-block": (1, 0)}


@dataclasses.dataclass
class Row:
    """One row of the table."""

    title: str
    standbys: int
    work: str
    variants: dict[str, str]  # The additional configuration of each pgherd, by its name.
    clients: tuple[int, ...] = (1, 16)
    pool_size: int = 70


ROWS = {
    "standbys-select": Row("Two standbys", 2, "select-prepared", LAYOUTS),
    "standbys-app": Row("Two standbys", 2, "app", LAYOUTS),
    "disk-bound": Row("Two standbys, pools of 4", 2, "disk-bound", {"pgherd": "", "weight": "routing: {primary_reads: weight}"},
                      clients=(12, 48), pool_size=4),
    "cache-block": Row("Cache, one node", 0, "hot-in-block", {"pgherd": CACHE}),
    "cache-followed": Row("Cache, one node, `by: others`", 0, "hot", {"pgherd": f"{CACHE}\n{FOLLOWED}"}),
    "cache-app": Row("Cache, one node", 0, "app", {"pgherd": CACHE, "no cache": ""}),
}


def main() -> None:
    args = arguments()
    table = []
    for name in args.rows:
        row = ROWS[name]
        print(f"\n== {name}: {row.title}", flush=True)
        ratios = measure_row(row, args)
        clients = " / ".join(map(str, row.clients))
        for variant, figures in ratios.items():
            title = row.title if variant == "pgherd" else f"{row.title}, {variant}"
            table.append(f"| {title} | {row.work} | {clients} | {' / '.join(f'{r:.2f}' for r in figures)} |")
    print("\n| Set-up | Workload | Clients | Ratio to PgBouncer |\n|---|---|---|---|", *table, sep="\n")


def measure_row(row: Row, args: argparse.Namespace) -> dict[str, list[float]]:
    """Returns for each pgherd of a row its throughput relative to PgBouncer, for each number of clients."""
    with contextlib.ExitStack() as stack:
        base = scratch(stack)
        write_scripts(base)
        nodes = start_postgres(stack, base, row.standbys)
        network = None if args.delay is None else Network(stack, nodes, args.delay)
        nodes = network.nodes if network else nodes
        name, other = start_other(stack, base, nodes, False, row.pool_size, args.against, prepared=row.work == "select-prepared")
        peers = {name: other}

        def start(more: str) -> Peer:
            return start_pgherd(stack, tempfile.mkdtemp(dir=base), nodes, False, row.pool_size, args.pgherd, more=more)

        for variant, more in row.variants.items():
            peers[variant] = start_fleet(base, start)[0] if variant == FLEET else start(more)
        for peer in peers.values():
            warm_up(peer, max(row.clients), args.warm)
        results = []
        for clients in row.clients:
            results.append(compare(base, peers, row.work, clients, args))
            if network:
                count_round_trips(base, peers, network, row.work, clients, args.seconds)
    return {variant: [ratios[variant] for ratios in results] for variant in row.variants}


def count_round_trips(base: str, peers: dict[str, Peer], network: Network, work: str, clients: int, seconds: int) -> None:
    """Prints each peer's round trips per read. Those of the workload's writes are left out, and all others count."""
    reads, writes = STATEMENTS[work]
    for name, peer in peers.items():
        before = network.round_trips()
        out = run(pgbench(peer, "-n", "-c", str(clients), "-T", str(seconds), *(o.format(dir=base) for o in WORK[work])))
        transactions = max(int(re.findall(r"actually processed: (\d+)", out)[0]), 1)
        primary, *standbys = ((now - then) / transactions for then, now in zip(before, network.round_trips()))
        counts = f"{(primary - writes) / reads:5.2f} to the primary, {sum(standbys) / reads:5.2f} to standbys"
        print(f"  {name:10} round trips per read: {counts}", flush=True)


def warm_up(peer: Peer, clients: int, seconds: int) -> None:
    """Opens the server connections, and lets their backends touch the shared buffers."""
    run(pgbench(peer, "-n", "-S", "-c", str(clients), "-T", str(seconds)))


def arguments() -> argparse.Namespace:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--against", default="pgbouncer", help="the path of a PgBouncer binary")
    p.add_argument("--rows", type=lambda s: s.split(","), default=list(ROWS), help=", ".join(ROWS))
    p.add_argument("--seconds", type=int, default=5, help="duration of each measurement")
    p.add_argument("--rounds", type=int, default=3)
    p.add_argument("--warm", type=int, default=5, help="seconds of warm-up through each pooler, because new backends are slower")
    p.add_argument("--quick", action="store_true", help="one round of one second, after one second of warm-up")
    p.add_argument("--delay", type=float, metavar="MS", help="delay of each round trip to a node; 0 only counts them")
    p.add_argument("--pgherd", default=PGHERD)
    args = p.parse_args()
    if unknown := set(args.rows) - set(ROWS):
        p.error(f"no such row: {', '.join(unknown)}")
    if not os.access(args.pgherd, os.X_OK):
        p.error(f"{args.pgherd} is missing: run make build")
    if args.quick:
        args.seconds = args.rounds = args.warm = 1
    return args


if __name__ == "__main__":
    main()
