#!/usr/bin/env python3
"""What thousands of clients cost pgherd and PgBouncer, and how they are served.

    bench/crowd.py [--against PATH] [--clients 10000] [--only idle,churn,console,latency]

idle     memory of clients that have logged in, and after all have sent statements at once
churn    memory after all have come, sent statements and gone, round by round
console  SHOW CLIENTS beside them, and 200 console sessions that ask at once
latency  of 1,000 clients on 20 servers, and how evenly they are served

Each has poolers of its own that have just started. Nothing is left behind.
"""
import argparse
import collections
import contextlib
import pathlib
import statistics
import time

from idle import SETTLE, ask, burst, connected, idle
from servers import PGHERD, pgbench, run, scratch, start_other, start_pgherd, start_postgres

SERVERS, BUSY, CONSOLES = 20, 1000, 200


def churn(name, peer, args, _):
    after = []
    for _ in range(5):
        with connected(peer, args.clients) as sockets:
            burst(sockets)
        time.sleep(SETTLE)
        after.append(f"{peer.memory() / 2**20:.1f}")
    print(f"  {name:10} {' '.join(after)} MiB after each round", flush=True)


def console(name, peer, args, _):
    def took(what):
        nonlocal began
        print(f"  {name:10} {time.monotonic() - began:7.3f} s for {what}", flush=True)
        began = time.monotonic()

    with connected(peer, args.clients):
        began = time.monotonic()
        with connected(peer, CONSOLES, "pgbouncer") as sockets:
            took(f"{CONSOLES} logins")
            for n, command in (1, "SHOW CLIENTS"), (CONSOLES, "SHOW POOLS"), (CONSOLES, "SHOW SERVERS"), (CONSOLES, "SHOW CLIENTS"):
                ask(sockets[:n], lambda _: command)
                took(f"{n} x {command}")


def latency(name, peer, args, base):
    run(pgbench(peer, "-n", "-S", "-c", "64", "-T", "10"))  # a new server is slower
    for _ in range(3):
        done = transactions(peer, BUSY, args.seconds, base)
        served = collections.Counter(client for _, _, client in done)
        counts = [served[client] for client in range(BUSY)]
        print(f"  {name:10} {spread(ms for _, ms, _ in done)}; transactions of a client: {min(counts)} to {max(counts)}", flush=True)


def evenness(node, args, base):
    """Who is served in turn waits for all others. So no pooler's latency is more even than the
    time that PostgreSQL alone takes for so many transactions."""
    for _ in range(3):
        ends = [end for end, _, _ in transactions(node, 8, args.seconds, base)]
        print(f"  no pooler  {spread(b - a for a, b in zip(ends, ends[BUSY:]))} for each {BUSY} transactions of 8 clients", flush=True)


def transactions(peer, clients, seconds, base):
    """(when it ended, how long it took, the client) of each, in ms, but for the first second: all begin at once."""
    run(pgbench(peer, "-n", "-S", "-c", str(clients), "-T", str(seconds), "--log", f"--log-prefix={base}/times"))
    log = next(pathlib.Path(base).glob("times.*"))
    rows = [[int(n) for n in line.split()] for line in log.read_text().splitlines()]
    log.unlink()
    done = sorted((s * 1e3 + us / 1e3, took / 1e3, client) for client, _, took, _, s, us in rows)
    return [t for t in done if t[0] > done[0][0] + 1e3]


def spread(times):
    at = statistics.quantiles(times, n=100)
    return f"median {at[49]:6.1f} ms, p99 {at[98]:6.1f} ms   x{at[98] / at[49]:.2f}"


TRIALS = {"idle": lambda name, peer, args, _: idle(name, peer, args.clients), "churn": churn, "console": console, "latency": latency}


def main():
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--against", default="pgbouncer", help="a PgBouncer, or \"\" for none")
    p.add_argument("--clients", type=int, default=10000)
    p.add_argument("--seconds", type=int, default=20, help="of each measurement of latency, the logins included")
    p.add_argument("--only", type=lambda s: s.split(","), default=list(TRIALS))
    p.add_argument("--pgherd", default=PGHERD)
    args = p.parse_args()
    if unknown := set(args.only) - set(TRIALS):
        p.error(f"no such trial: {', '.join(unknown)}")
    with contextlib.ExitStack() as stack:
        base = scratch(stack)
        nodes = start_postgres(stack, base, 0)
        for trial in args.only:
            print(f"\n{trial}", flush=True)
            with contextlib.ExitStack() as poolers:
                peers = [start_other(poolers, base, nodes, False, SERVERS, args.against)] if args.against else []
                for name, peer in *peers, ("pgherd", start_pgherd(poolers, base, nodes, False, SERVERS, args.pgherd)):
                    TRIALS[trial](name, peer, args, base)
            if trial == "latency":
                evenness(nodes[0], args, base)


if __name__ == "__main__":
    main()
