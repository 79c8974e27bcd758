#!/usr/bin/env python3
"""Measures what an application notices when a standby is in trouble, next to PgBouncer in front of the primary.

    bench/bad_days.py [--against PATH] [--days NAMES] [--standbys 2] [--seconds 15] [--rate 100]

Both poolers get the same reads at the same time, each over 20 long-lived connections. The table covers the reads from
10 s after the trouble has begun. A read's time includes its wait for one of the connections.
"""
import argparse
import concurrent.futures
import contextlib
import dataclasses
import queue
import socket
import sys
import tempfile
import time

from idle import connected, frame, send
from servers import PGHERD, Peer, address, as_postgres, newest_postgres, run, scratch, start_other, start_pgherd, start_postgres

CONNECTIONS, WARM_SECONDS, GRACE_SECONDS = 20, 2, 10
# A node's parameter bench.trouble simulates a slow disk, or raises the error of a full one.
SCHEMA = """CREATE FUNCTION troubled_read() RETURNS int STABLE LANGUAGE plpgsql AS $$
DECLARE trouble text := current_setting('bench.trouble', true);
BEGIN
    IF trouble = 'full' THEN RAISE disk_full; END IF;
    PERFORM pg_sleep(CASE trouble WHEN 'late' THEN 0.81 ELSE 0.01 END);
    RETURN current_setting('bench.node');
END $$"""
READ = "SELECT troubled_read()"
EXPORT = "COPY (SELECT repeat('x', 10000), pg_sleep(0.01) FROM documents LIMIT 500) TO STDOUT"
DAYS = {
    "late": "A standby answers 800 ms late",
    "timeout": "Its reads exceed `statement_timeout`",
    "full": "Its disk is full",
    "restart": "It is restarted",
    "export": "An export meets `VACUUM`",
}


@dataclasses.dataclass
class Answer:
    failed: bool = False
    value: bytes = b""
    seconds: float = 0


def main() -> None:
    args = arguments()
    with contextlib.ExitStack() as stack:
        base = scratch(stack)
        nodes = start_postgres(stack, base, args.standbys)
        execute(nodes[0], SCHEMA)
        for number, node in enumerate(nodes):
            configure(node, "bench.node", str(number))
        _, other = start_other(stack, base, nodes, False, CONNECTIONS, args.against, prepared=False)
        print("\n| Trouble | PgBouncer | pgherd | Reads on that standby |\n|---|---|---|---|")
        for day in args.days:
            with contextlib.ExitStack() as today:
                herd = start_pgherd(today, tempfile.mkdtemp(dir=base), nodes, False, CONNECTIONS, args.pgherd,
                                    more="failover: {auto: false}")
                cells = export_day(nodes, [other, herd]) if day == "export" else read_day(day, base, nodes, [other, herd], args)
            print(f"| {DAYS[day]} | {' | '.join(cells)} |", flush=True)


def read_day(day: str, base: str, nodes: list[Peer], poolers: list[Peer], args: argparse.Namespace) -> list[str]:
    for node in nodes:
        configure(node, "statement_timeout", "500ms" if day == "timeout" else "0")
    with concurrent.futures.ThreadPoolExecutor() as threads:
        loads = [threads.submit(send_reads, pooler, args.rate, WARM_SECONDS + GRACE_SECONDS + args.seconds) for pooler in poolers]
        time.sleep(WARM_SECONDS)
        if day == "restart":
            as_postgres([f"{newest_postgres()}/pg_ctl", "-D", f"{base}/pg/data1", "-l", f"{base}/pg/log1", "-w", "restart"])
        else:
            configure(nodes[1], "bench.trouble", "full" if day == "full" else "late")
    configure(nodes[1], "bench.trouble", "")
    if not any(a.value == b"1" for a in loads[-1].result()[:args.rate * WARM_SECONDS]):
        sys.exit("the standby served no reads before its trouble began, so the result would mean nothing")
    counted = [load.result()[-args.rate * args.seconds:] for load in loads]
    share = sum(a.value == b"1" for a in counted[-1]) / len(counted[-1])
    return [*map(summary, counted), f"{share:.1%}"]


def summary(answers: list[Answer]) -> str:
    p99 = sorted(a.seconds for a in answers)[len(answers) * 99 // 100]
    return f"p99 {1000 * p99:.0f} ms, {sum(a.failed for a in answers)} of {len(answers):,} fail"


def send_reads(pooler: Peer, rate: int, seconds: int) -> list[Answer]:
    free: queue.Queue[socket.socket] = queue.Queue()

    def read(began: float) -> Answer:
        connection = free.get()
        try:
            return dataclasses.replace(ask(connection, READ), seconds=time.monotonic() - began)
        finally:
            free.put(connection)

    with connected(pooler, CONNECTIONS) as connections, concurrent.futures.ThreadPoolExecutor(CONNECTIONS) as threads:
        for connection in connections:
            free.put(connection)
        start, reads = time.monotonic(), []
        for i in range(rate * seconds):
            time.sleep(max(0, start + i / rate - time.monotonic()))
            reads.append(threads.submit(read, time.monotonic()))
        return [r.result() for r in reads]


def export_day(nodes: list[Peer], poolers: list[Peer]) -> list[str]:
    """Runs an export of 5 s. To save time, replay waits for 1 s instead of PostgreSQL's default of 30 s."""
    def export(pooler: Peer) -> str:
        with connected(pooler, 1) as [connection]:
            for _ in range(100):
                ask(connection, READ)
            return "is canceled" if ask(connection, EXPORT).failed else "completes"

    for node in nodes:
        configure(node, "statement_timeout", "0")
        configure(node, "max_standby_streaming_delay", "1s")
    results = []
    with concurrent.futures.ThreadPoolExecutor() as threads:
        for pooler in poolers:  # An export on the primary would keep VACUUM from disturbing the other one.
            running = threads.submit(export, pooler)
            while concurrent.futures.wait([running], 2).not_done:
                execute(nodes[0], "UPDATE pgbench_branches SET bbalance = 0", "VACUUM pgbench_branches")
            results.append(running.result())
    return [*results, ""]


def ask(connection: socket.socket, sql: str) -> Answer:
    answer = Answer()
    send(connection, sql.encode() + b"\0", b"Q")
    while True:
        kind, body = frame(connection)
        if kind == b"Z":
            return answer
        if kind == b"D":
            answer.value = body[6:]
        answer.failed |= kind == b"E"


def execute(node: Peer, *statements: str) -> None:
    run(["psql", *address(node), "-d", "bench", "-v", "ON_ERROR_STOP=1", *(f"--command={s}" for s in statements)])


def configure(node: Peer, name: str, value: str) -> None:
    declare = "SET bench.trouble = ''; SET bench.node = ''"  # ALTER SYSTEM refuses a parameter that the session does not know.
    execute(node, declare, f"ALTER SYSTEM SET {name} = '{value}'", "SELECT pg_reload_conf()")


def arguments() -> argparse.Namespace:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--against", default="pgbouncer", help="the path of a PgBouncer binary")
    p.add_argument("--days", type=lambda s: s.split(","), default=list(DAYS), help=", ".join(DAYS))
    p.add_argument("--standbys", type=int, default=2)
    p.add_argument("--seconds", type=int, default=15, help="duration of each measurement")
    p.add_argument("--rate", type=int, default=100, help="reads per second through each pooler")
    p.add_argument("--pgherd", default=PGHERD)
    args = p.parse_args()
    if unknown := set(args.days) - set(DAYS):
        p.error(f"no such day: {', '.join(unknown)}")
    if min(args.standbys, args.seconds, args.rate) < 1:
        p.error("--standbys, --seconds and --rate must be at least 1")
    return args


if __name__ == "__main__":
    main()
