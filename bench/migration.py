#!/usr/bin/env python3
"""Measures what a migration through the tenants of a large database costs the statements that it does not concern."""
import argparse
import contextlib
import pathlib
import subprocess
import time
from typing import NamedTuple

from servers import (PGHERD, Peer, address, environment, pgbench, run, scratch, start_other, start_pgherd,
                     start_postgres)

TABLES_PER_TENANT, SERVERS, WARM = 50, 10, 4
TENANTS = """DO $$ BEGIN FOR tenant IN {first}..{last} LOOP
    EXECUTE format('CREATE SCHEMA tenant%s', tenant);
    FOR n IN 1..{tables} LOOP
        EXECUTE format('CREATE TABLE tenant%s.table%s (id int PRIMARY KEY, amount int DEFAULT 0)', tenant, n);
    END LOOP;
    COMMIT;
END LOOP; END $$"""
STEP = """BEGIN;
ALTER TABLE {table} ADD COLUMN changed timestamptz;
ALTER TABLE {table} ADD CHECK (amount >= 0);
CREATE TRIGGER stamp BEFORE UPDATE ON {table} FOR EACH ROW EXECUTE FUNCTION stamp();
CREATE VIEW {table}_open AS SELECT id FROM {table} WHERE amount > 0;
COMMIT;
"""
WRITE = "\\set id random(1, 1000000)\nUPDATE pgbench_accounts SET abalance = abalance + 1 WHERE aid = :id\n"


class Result(NamedTuple):
    p99: float  # the latency of writes, in milliseconds
    slowest: float
    cpu: float  # the primary's processor time, in seconds
    reads: int


def ask(peer: Peer, sql: str, database: str = "bench") -> str:
    return run(["psql", *address(peer), "-d", database, "-qAtc", sql]).strip()


class Trials:
    """Runs migrations under load. Each step changes a table that no earlier one has changed."""

    def __init__(self, base: str, primary: Peer, args: argparse.Namespace) -> None:
        self.base, self.primary, self.args = pathlib.Path(base), primary, args
        self.tenants, self.migrations = 0, 0
        (self.base / "write.sql").write_text(WRITE)

    def grow(self, tables: int) -> None:
        first, self.tenants = self.tenants + 1, tables // TABLES_PER_TENANT
        ask(self.primary, TENANTS.format(first=first, last=self.tenants, tables=TABLES_PER_TENANT))
        ask(self.primary, "CHECKPOINT")

    def start_load(self, pooler: Peer, seconds: int) -> list[subprocess.Popen]:
        common = ["-n", "-c", "8", "-R", str(self.args.rate), "-T", str(seconds), "-l"]
        return [subprocess.Popen(pgbench(pooler, *common, f"--log-prefix={self.base}/{name}-log", *script),
                                 env=environment(), stdout=subprocess.DEVNULL)
                for name, script in (("write", ["-f", f"{self.base}/write.sql"]), ("read", ["-S"]))]

    def finish_load(self, clients: list[subprocess.Popen]) -> tuple[list[float], list[float]]:
        """Returns the sorted latencies of the writes and the reads, counted from their scheduled starts."""
        if any([client.wait() for client in clients]):
            raise SystemExit("pgbench or the migration has failed")
        return self.take_log("write"), self.take_log("read")

    def take_log(self, name: str) -> list[float]:
        (log,) = self.base.glob(f"{name}-log.*")
        rows = [line.split() for line in log.read_text().splitlines()]
        log.unlink()
        return sorted(int(row[2]) / 1000 for row in rows[self.args.rate:])  # The first second has the logins.

    def measure(self, pooler: Peer, migrate_through: Peer) -> Result:
        self.migrations += 1
        steps, before = min(self.tenants, 5 * self.args.seconds), self.primary.cpu()
        clients = self.start_load(pooler, self.args.seconds)
        command = ["psql", *address(migrate_through), "-d", "bench", "-q", "-v", "ON_ERROR_STOP=1"]
        with subprocess.Popen(command, env=environment(), stdin=subprocess.PIPE, text=True) as migration:
            for tenant in range(1, steps + 1):
                print(STEP.format(table=f"tenant{tenant}.table{self.migrations}"), file=migration.stdin, flush=True)
                time.sleep(self.args.seconds / steps)
        writes, reads = self.finish_load([*clients, migration])
        cpu = self.primary.cpu() - before
        return Result(writes[len(writes) * 99 // 100], writes[-1], cpu, len(reads) + self.args.rate)


def compare(trials: Trials, other: Peer, pgherd: Peer, direct: bool) -> str:
    def standby_reads() -> int:
        return int(ask(pgherd, "SELECT select_cnt FROM pool_nodes WHERE node_id = 1", "pgpool"))

    trials.finish_load(trials.start_load(other, WARM))
    theirs = trials.measure(other, trials.primary if direct else other)
    trials.finish_load(trials.start_load(pgherd, WARM))
    before = standby_reads()
    ours = trials.measure(pgherd, trials.primary if direct else pgherd)
    return (f"writes p99 {ours.p99:.2f} / {theirs.p99:.2f} ms = {ours.p99 / theirs.p99:.2f}x, "
            f"slowest {ours.slowest:.0f} / {theirs.slowest:.0f} ms, "
            f"primary {ours.cpu:.2f} / {theirs.cpu:.2f} s = {ours.cpu / theirs.cpu:.2f}x, "
            f"{(standby_reads() - before) / ours.reads:.0%} of reads on the standby, {pgherd.memory() / 1e6:.0f} MB")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--tables", default="5000,50000", help="comma-separated sizes of the database")
    parser.add_argument("--seconds", type=int, default=15)
    parser.add_argument("--rate", type=int, default=300, help="writes per second, and as many reads")
    parser.add_argument("--against", default="pgbouncer")
    parser.add_argument("--pgherd", default=PGHERD)
    args = parser.parse_args()
    with contextlib.ExitStack() as stack:
        base = scratch(stack)
        nodes = start_postgres(stack, base, 1)
        primary = Peer(nodes[0].port, int(pathlib.Path(base, "pg/data0/postmaster.pid").read_text().split()[0]))
        ask(primary, "ALTER SYSTEM SET autovacuum = off")  # It would be charged to whichever pooler it meets.
        ask(primary, "SELECT pg_reload_conf()")
        trials = Trials(base, primary, args)
        for tables in sorted(map(int, args.tables.split(","))):
            trials.grow(tables)
            with contextlib.ExitStack() as poolers:
                _, other = start_other(poolers, base, nodes, False, SERVERS, args.against, prepared=False)
                pgherd = start_pgherd(poolers, base, nodes, False, SERVERS, args.pgherd, more="consistency: eventual")
                for direct, name in (False, "through the pooler"), (True, "on the primary"):
                    print(f"{tables} tables, DDL {name}: {compare(trials, other, pgherd, direct)}", flush=True)


if __name__ == "__main__":
    main()
