#!/usr/bin/env python3
"""Compares the throughput of two builds of pgherd in front of one PostgreSQL server.

    bench/builds.py OLD [--pgherd NEW] [--pairs 20] [--seconds 2] [--warm 5]

Each pair runs pgbench through both builds, which take turns at going first. For each workload, the script prints
the median of the pairs' ratios, new to old, and its standard error. It fails if a median is more than three
standard errors below 1. A large standard error means that the host was too busy to show a small loss.
"""
import argparse
import contextlib
import math
import os
import statistics
import sys

from compare import SERVERS, measure, write_scripts
from servers import PGHERD, Peer, pgbench, run, scratch, start_pgherd, start_postgres

TRIALS = [("select-prepared", 16), ("select-simple", 1), ("tpcb-prepared", 8),
          ("app", 1), ("app", 16), ("tenant", 16), ("function", 16)]
MIN_PAIRS = 5


def main() -> None:
    args = arguments()
    slower = []
    with contextlib.ExitStack() as stack:
        base = scratch(stack)
        write_scripts(base)
        nodes = start_postgres(stack, base, 0)
        # Two processes of the same build can differ by several percent, so each build runs twice.
        programs = (args.old, args.pgherd, args.pgherd, args.old)
        peers = [start_pgherd(stack, scratch(stack), nodes, False, SERVERS, program) for program in programs]
        old_and_new = [(peers[0], peers[1]), (peers[3], peers[2])]
        for peer in peers if args.warm else ():
            run(pgbench(peer, "-n", "-S", "-c", "16", "-T", str(args.warm)))
        for work, clients in TRIALS:
            median, error = median_with_error(measure_pairs(base, old_and_new, work, clients, args))
            print(f"{work:16} {clients:2} clients   x{median:.3f} +- {error:.3f}", flush=True)
            if median + 3 * error < 1:
                slower.append(work)
    if slower:
        sys.exit(f"{args.pgherd} is slower than {args.old} in {', '.join(slower)}")


def arguments() -> argparse.Namespace:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("old", help="path of the build to compare with, such as the last release")
    p.add_argument("--pgherd", default=PGHERD, help="path of the new build")
    p.add_argument("--pairs", type=int, default=20, help="number of pairs for each workload")
    p.add_argument("--seconds", type=int, default=2, help="duration of each measurement")
    p.add_argument("--warm", type=int, default=5, help="seconds of warm-up through each build")
    args = p.parse_args()
    if args.pairs < MIN_PAIRS:
        p.error(f"a standard error needs at least {MIN_PAIRS} pairs")
    for program in (args.old, args.pgherd):
        if not (os.path.isfile(program) and os.access(program, os.X_OK)):
            p.error(f"{program} is not an executable file")
    return args


def measure_pairs(base: str, old_and_new: list[tuple[Peer, Peer]], work: str, clients: int, args: argparse.Namespace) -> list[float]:
    """Returns the throughput of new divided by that of old, for each pair."""
    ratios = []
    for pair in range(args.pairs):
        old, new = old_and_new[pair // 2 % len(old_and_new)]
        order = (new, old) if pair % 2 else (old, new)
        tps = {peer: measure(base, peer, work, clients, args.seconds)[0] for peer in order}
        ratios.append(tps[new] / tps[old])
    return ratios


def median_with_error(values: list[float]) -> tuple[float, float]:
    """Returns the median and its standard error, which is that of the mean times sqrt(pi / 2) for normal noise."""
    return statistics.median(values), statistics.stdev(values) * math.sqrt(math.pi / 2 / len(values))


if __name__ == "__main__":
    main()
