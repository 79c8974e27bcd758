#!/usr/bin/env python3
"""Measures how much work two standbys leave to the primary.

    bench/primary_work.py [--against PATH] [--rates 200,900] [--seconds 5] [--rounds 3]

The workload app runs at fixed rates. The result is the CPU time of all the primary's processes per transaction, relative to
that with PgBouncer in front of the primary. Several instances share the clients equally.
"""
import argparse
import concurrent.futures
import contextlib
import pathlib
import re
import statistics
from collections.abc import Callable

from compare import APP
from rounds import steady_rounds
from servers import PGHERD, Peer, pgbench, run, scratch, start_fleet, start_other, start_pgherd, start_postgres, stat

# A set-up gets the directory and a function that starts one instance, and returns the instances that have clients.
SET_UPS: dict[str, Callable[[str, Callable[[str], Peer]], list[Peer]]] = {
    "One instance": lambda _, start: [start("failover: {auto: false}")],
    "Fleet, clients on one member": lambda base, start: start_fleet(base, start)[:1],
    "Fleet, clients on all three": start_fleet,
    "`by: others`": lambda _, start: [start("failover: {by: others}")],
    "Two instances, `by: others`": lambda _, start: [start("failover: {by: others}") for _ in range(2)],
}
CLIENTS, POOL_SIZE = 8, 20


def main() -> None:
    args = arguments()
    with contextlib.ExitStack() as stack:
        base = scratch(stack)
        pathlib.Path(base, "app.sql").write_text(APP)
        nodes = start_postgres(stack, base, 2)
        _, other = start_other(stack, base, nodes, False, POOL_SIZE, args.against, prepared=False)
        print(f"\n| Set-up | {' | '.join(f'{rate} a second' for rate in args.rates)} |\n|---|{'---|' * len(args.rates)}")
        for name, set_up in SET_UPS.items():
            with contextlib.ExitStack() as row:  # The health checks of the other rows' instances must not count.
                herds = set_up(base, lambda more: start_pgherd(row, scratch(row), nodes, False, POOL_SIZE, args.pgherd, more=more))
                for poolers in herds, [other]:
                    measure(base, poolers, max(args.rates), 2)
                ratios = [measure_ratio(base, herds, other, rate, args) for rate in args.rates]
            print(f"| {name} | {' | '.join(f'{ratio:.2f}' for ratio in ratios)} |", flush=True)


def measure_ratio(base: str, herds: list[Peer], other: Peer, rate: int, args: argparse.Namespace) -> float:
    pairs = steady_rounds(args.rounds, lambda: [measure(base, poolers, rate, args.seconds) for poolers in ([other], herds)],
                          baseline=lambda pair: pair[0])
    return statistics.median(ours / theirs for theirs, ours in pairs)


def measure(base: str, poolers: list[Peer], rate: int, seconds: int) -> float:
    """Returns the primary's CPU time per transaction, in nanoseconds."""
    options = ["-n", "-M", "extended", "-f", f"{base}/app.sql", f"-c{CLIENTS // len(poolers)}", f"-R{rate / len(poolers)}", f"-T{seconds}"]
    earlier = primary_cpu(base)
    with concurrent.futures.ThreadPoolExecutor() as threads:
        reports = "".join(threads.map(run, [pgbench(pooler, *options) for pooler in poolers]))
    used = sum(total - earlier.get(process, 0) for process, total in primary_cpu(base).items())
    return used / sum(map(int, re.findall(r"actually processed: (\d+)", reports)))


def primary_cpu(base: str) -> dict[str, int]:
    """Returns the nanoseconds of each of the primary's processes. The clock ticks of Peer.cpu are too coarse for low rates."""
    postmaster = int(pathlib.Path(base, "pg/data0/postmaster.pid").read_text().split()[0])
    used = {}
    for entry in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if int(entry.name) == postmaster or stat(entry.name)[1] == postmaster:
                used[entry.name] = int((entry / "schedstat").read_text().split()[0])
    return used


def arguments() -> argparse.Namespace:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--against", default="pgbouncer", help="the path of a PgBouncer binary")
    p.add_argument("--rates", type=lambda s: [int(n) for n in s.split(",")], default=[200, 900], help="transactions per second")
    p.add_argument("--seconds", type=int, default=5, help="duration of each measurement")
    p.add_argument("--rounds", type=int, default=3)
    p.add_argument("--pgherd", default=PGHERD)
    return p.parse_args()


if __name__ == "__main__":
    main()
