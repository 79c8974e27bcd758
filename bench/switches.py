#!/usr/bin/env python3
"""Measures what io_uring and pool.adaptive gain, in front of one PostgreSQL server.

    bench/switches.py [--clients 1,16,64] [--pairs 10] [--seconds 6]

Two instances differ in one key, and take turns. The ratios are of the instance with the feature to the one without it.
"""
import argparse
import contextlib

from builds import median_with_error
from compare import SERVERS, measure, write_scripts
from servers import PGHERD, Peer, scratch, start_pgherd, start_postgres

# Each feature has the options of start_pgherd that turn it on and off, and the workloads that it could help.
FEATURES = {
    "io_uring": ({"more": "io_method: io_uring"}, {"more": "io_method: epoll"}, ["select-prepared"]),
    "pool.adaptive": ({"pool": "adaptive: true"}, {"pool": "adaptive: false"}, ["select-prepared", "tpcb-prepared"]),
}


def main() -> None:
    args = arguments()
    with contextlib.ExitStack() as stack:
        base = scratch(stack)
        write_scripts(base)
        nodes = start_postgres(stack, base, 0)
        print("\n| Feature | Workload | Clients | Throughput | pgherd's CPU time |\n|---|---|---|---|---|")
        for name, (on, off, workloads) in FEATURES.items():
            with contextlib.ExitStack() as running:
                peers = [start_pgherd(running, scratch(running), nodes, False, SERVERS, args.pgherd, **keys) for keys in (on, off)]
                for work in workloads:
                    for clients in args.clients:
                        print(f"| {name} | {work} | {clients} | {compare(base, peers, work, clients, args)} |", flush=True)


def compare(base: str, peers: list[Peer], work: str, clients: int, args: argparse.Namespace) -> str:
    """Returns the medians and standard errors of two ratios: the throughput, and the CPU time per transaction."""
    pairs = [{peer: measure(base, peer, work, clients, args.seconds) for peer in peers[::1 if pair % 2 else -1]}
             for pair in range(1 + args.pairs)][1:]  # The first pair warms up.
    on, off = peers
    return " | ".join("{:.2f} ± {:.2f}".format(*median_with_error([pair[on][i] / pair[off][i] for pair in pairs])) for i in (0, 2))


def arguments() -> argparse.Namespace:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--clients", type=lambda s: [int(n) for n in s.split(",")], default=[1, 16, 64])
    p.add_argument("--pairs", type=int, default=10)
    p.add_argument("--seconds", type=int, default=6, help="duration of each measurement, including the logins")
    p.add_argument("--pgherd", default=PGHERD)
    return p.parse_args()


if __name__ == "__main__":
    main()
