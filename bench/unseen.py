#!/usr/bin/python3
"""Measures long statements that hardly ever repeat, as frameworks send them.

    bench/unseen.py [--against PATH] [--seconds 5] [--rounds 3]

One client uses both poolers in turn. The result is pgherd's speed relative to PgBouncer's. It needs
Debian's python3-psycopg2.
"""
import argparse
import contextlib
import importlib
import random
import statistics
import time
from typing import Any, Callable

from rounds import steady_rounds
from servers import PGHERD, environment, scratch, start_other, start_pgherd, start_postgres

ROWS, POOL_SIZE = 10000, 20
FIELDS = [f"field_{n}" for n in range(40)]


def some_ids(least: int, most: int) -> list[int]:
    return random.sample(range(1, ROWS), random.randint(least, most))


def bulk_update() -> str:
    ids = some_ids(20, 100)
    arms = [f'WHEN ("item"."id" = {n}) THEN {n if n % 2 else "NULL"}' for n in ids]
    return f'UPDATE "item" SET "field_1" = (CASE {" ".join(arms)} ELSE NULL END)::integer WHERE "item"."id" IN {tuple(ids)}'


def bulk_insert() -> str:
    date = "'2026-01-01'::date"
    return "INSERT INTO visit VALUES " + ", ".join(f"({n}, {date if n % 2 else 'NULL'})" for n in some_ids(50, 150))


def any_columns() -> str:
    return f"SELECT {', '.join(random.sample(FIELDS, 12))} FROM item WHERE id = {random.randrange(ROWS)}"


def any_conditions() -> str:
    conditions = [f"{field} {random.choice(['<', '>', '<>'])} 5" for field in random.sample(FIELDS, 4)]
    return f"SELECT id FROM item WHERE id = {random.randrange(ROWS)} AND {' AND '.join(conditions)}"


WORKLOADS: dict[str, Callable[[], str]] = {
    "An UPDATE with 20 to 100 arms of CASE, as from Django": bulk_update,
    "An INSERT of 50 to 150 rows": bulk_insert,
    "A list of 2 to 300 keys": lambda: f"SELECT id FROM item WHERE id IN {tuple(some_ids(2, 300))}",
    "Any 12 of 40 columns, as from GraphQL": any_columns,
    "Conditions on any 4 of 40 columns": any_conditions,
    "The same in a query of WITH": lambda: f"WITH found AS ({any_conditions()}) SELECT id FROM found",
}


def main() -> None:
    args = arguments()
    driver = importlib.import_module("psycopg2")
    with contextlib.ExitStack() as stack:
        base = scratch(stack)
        nodes = start_postgres(stack, base, 0)
        _, other = start_other(stack, base, nodes, False, POOL_SIZE, args.against, prepared=False)
        cursors = []
        for pooler in other, start_pgherd(stack, base, nodes, False, POOL_SIZE, args.pgherd):
            connection = driver.connect(host="127.0.0.1", port=pooler.port, user="bench", password=environment()["PGPASSWORD"])
            stack.callback(connection.close)
            connection.autocommit = True
            cursors.append(connection.cursor())
        cursors[0].execute(f"CREATE TABLE item (id int PRIMARY KEY, {', '.join(f + ' int DEFAULT 1' for f in FIELDS)});"
                           f"INSERT INTO item SELECT generate_series(1, {ROWS}); ANALYZE item; CREATE TABLE visit (id int, day date)")
        print("\n| Statement | Ratio |\n|---|---|")
        for name, generate in WORKLOADS.items():
            rounds = steady_rounds(args.rounds, lambda: [mean_time(cursor, generate, args.seconds) for cursor in cursors],
                                   baseline=lambda pair: pair[0])
            print(f"| {name} | {statistics.median(theirs / ours for theirs, ours in rounds):.2f} |", flush=True)


def mean_time(cursor: Any, generate: Callable[[], str], seconds: float) -> float:
    times = []
    deadline = time.perf_counter() + seconds
    while time.perf_counter() < deadline:
        sql, sent = generate(), time.perf_counter()
        cursor.execute(sql)
        times.append(time.perf_counter() - sent)
    return statistics.fmean(times)


def arguments() -> argparse.Namespace:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--against", default="pgbouncer", help="the path of a PgBouncer binary")
    p.add_argument("--seconds", type=float, default=5, help="duration of each measurement")
    p.add_argument("--rounds", type=int, default=3)
    p.add_argument("--pgherd", default=PGHERD)
    return p.parse_args()


if __name__ == "__main__":
    main()
