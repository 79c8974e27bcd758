#!/usr/bin/env python3
"""Compares pgherd with PgBouncer, Odyssey or Pgpool-II on the same temporary PostgreSQL cluster.

    bench/compare.py [--against pgpool|PATH] [--standbys 2] [--tls] [--seconds 5] [--rounds 3] [--warm 10]
                     [--work NAMES] [--clients 1,16,64] [--idle 4000]

Starts PostgreSQL (with two standbys for Pgpool-II), the other pooler and pgherd
(bin/pgherd, from make build) on free ports of 127.0.0.1, with equal settings.
PATH is a PgBouncer binary of any version, or an Odyssey binary. Each round runs
pgbench through one pooler and then through the other. For each workload and
number of clients, the script prints the medians of transactions/s, latency and
the pooler's CPU time per transaction, and the throughput relative to the other
pooler. It then measures the memory per idle client and the CPU time per login.
It removes all its files and processes when it exits.

Only the ratios can be compared between hosts or runs.
"""
import argparse
import contextlib
import os
import pathlib
import re
import statistics
import sys

from idle import idle
from rounds import steady_rounds
from servers import PGHERD, make_certificate, pgbench, run, scratch, start_other, start_pgherd, start_postgres

SERVERS = 70
WORK = {
    "select-simple": ["-S", "-M", "simple"],
    "select-extended": ["-S", "-M", "extended"],
    "select-prepared": ["-S", "-M", "prepared"],
    "tpcb-simple": ["-M", "simple"],
    "tpcb-prepared": ["-M", "prepared"],
    "big": ["-f", "{dir}/big.sql"],  # a reply of 2 MB
    "app": ["-M", "extended", "-f", "{dir}/app.sql"],  # queries like those of an ORM
    "hot": ["-M", "extended", "-f", "{dir}/hot.sql"],  # lookups of 1,000 keys
    "hot-in-block": ["-M", "extended", "-f", "{dir}/hot-in-block.sql"],  # the same between BEGIN and COMMIT
    "disk-bound": ["-M", "extended", "-f", "{dir}/disk-bound.sql"],  # reads that wait for 5 ms
    "report": ["-M", "extended", "-f", "{dir}/report.sql"],  # nine aggregates that recur
    "trigger": ["-M", "extended", "-f", "{dir}/trigger.sql"],  # an UPDATE of a table with a trigger
    "function": ["-M", "extended", "-f", "{dir}/function.sql"],  # a read through a function
    "tenant": ["-M", "extended", "-f", "{dir}/tenant.sql"],  # a request under row-level security
    "connect": ["-S", "-C"],  # a login for each transaction
}
BIG = "select repeat('x', 1000) from generate_series(1, 2000);\n"
HOT = "\\set key random(1, 1000)\nSELECT abalance FROM pgbench_accounts WHERE aid = :key;\n"
HOT_IN_BLOCK = f"BEGIN;\n{HOT}COMMIT;\n"
DOCUMENT = "\\set key random(1, 10000)\n"
TRIGGER = f"{DOCUMENT}UPDATE documents SET revision = revision + 1 WHERE id = :key;\n"
FUNCTION = f"{DOCUMENT}SELECT revision_of(:key);\n"
TENANT = f"""{DOCUMENT}BEGIN READ ONLY;
SELECT set_config('role', 'member', true), set_config('request.team', '7', true);
SELECT revision FROM documents WHERE id = :key;
COMMIT;
"""
DISK_BOUND = r"""\set key random(1, 99000)
\set dice random(1, 10)
SELECT slow_read(:key);
\if :dice = 1
UPDATE pgbench_accounts SET abalance = abalance + 1 WHERE aid = :key;
\endif
"""
REPORT = r"""\set low 10000 * random(0, 8)
SELECT bid, count(*), sum(abalance) FROM pgbench_accounts WHERE aid BETWEEN :low AND :low::int + 9999 GROUP BY bid;
"""
APP = r"""\set key random(1, 99000)
\set dice random(1, 10)
SELECT aid, abalance, bbalance FROM pgbench_accounts JOIN pgbench_branches USING (bid) WHERE aid = :key;
SELECT aid, abalance FROM pgbench_accounts WHERE aid > :key ORDER BY aid LIMIT 20;
\if :dice = 1
BEGIN;
UPDATE pgbench_accounts SET abalance = abalance + 1 WHERE aid = :key RETURNING abalance;
INSERT INTO pgbench_history (aid, delta, mtime) VALUES (:key, 1, now());
COMMIT;
\endif
SELECT count(*) FROM pgbench_tellers WHERE bid = 1;
"""


def main():
    args = arguments()
    with contextlib.ExitStack() as stack:
        base = scratch(stack)
        write_scripts(base)
        if args.tls:
            make_certificate(base)
        nodes = start_postgres(stack, base, args.standbys)
        name, other = start_other(stack, base, nodes, args.tls, SERVERS, args.against, args.cache)
        more = args.more + ("\ncache: {size: 256MB}" if args.cache else "")
        peers = {name: other, "pgherd": start_pgherd(stack, base, nodes, args.tls, SERVERS, args.pgherd, args.pool, more)}
        for peer in peers.values() if args.warm else []:
            run(pgbench(peer, "-n", "-S", "-c", str(min(max(args.clients), SERVERS)), "-T", str(args.warm)))
        for work in args.work:
            for clients in args.clients:
                compare(base, peers, work, clients, args)
        if args.idle:
            print(f"\n{args.idle} idle clients")
            for name, peer in peers.items():
                idle(name, peer, args.idle)


def write_scripts(base):
    scripts = {"big": BIG, "app": APP, "hot": HOT, "hot-in-block": HOT_IN_BLOCK, "disk-bound": DISK_BOUND, "report": REPORT,
               "trigger": TRIGGER, "function": FUNCTION, "tenant": TENANT}
    for script, text in scripts.items():
        pathlib.Path(base, f"{script}.sql").write_text(text)


def arguments():
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--against", default="pgbouncer", help="pgbouncer, pgpool, or the path of a PgBouncer or Odyssey binary")
    p.add_argument("--standbys", type=int, help="number of standbys (default: 2 with pgpool, else 0); only pgherd and Pgpool-II use them")
    p.add_argument("--tls", action="store_true", help="use TLS between clients and poolers")
    p.add_argument("--cache", action="store_true", help="turn on the caches of pgherd and of Pgpool-II")
    p.add_argument("--seconds", type=int, default=5, help="duration of each measurement")
    p.add_argument("--rounds", type=int, default=3)
    p.add_argument("--warm", type=int, default=10, help="seconds of warm-up through each pooler, because new backends are slower")
    p.add_argument("--work", type=lambda s: s.split(","), default=list(WORK), help=", ".join(WORK))
    p.add_argument("--clients", type=lambda s: [int(n) for n in s.split(",")], default=[1, 16, 64])
    p.add_argument("--idle", type=int, help="number of idle clients, or 0 for none (default: 0 with pgpool or --tls, else 4000)")
    p.add_argument("--pool", default="", help="additional keys for pgherd's pool section, such as \"reuse_unnamed_statements: 1m\"")
    p.add_argument("--more", default="", help="additional lines for pgherd's configuration file, such as \"loops: 2\"")
    p.add_argument("--pgherd", default=PGHERD)
    args = p.parse_args()
    if unknown := set(args.work) - set(WORK):
        p.error(f"no such workload: {', '.join(unknown)}")
    if not os.access(args.pgherd, os.X_OK):
        p.error(f"{args.pgherd} is missing: run make build")
    plain = args.against != "pgpool" and not args.tls
    if args.idle and not plain:
        p.error("--idle cannot be used with --against pgpool or --tls")
    if args.standbys is None:
        args.standbys = 2 if args.against == "pgpool" else 0
    if args.idle is None:
        args.idle = 4000 if plain else 0
    return args


def measure(base, peer, work, clients, seconds):
    """Returns the transactions per second, the latency in ms and the CPU time per transaction in microseconds."""
    options = [o.format(dir=base) for o in WORK[work]]
    before = peer.cpu()
    out = run(pgbench(peer, "-n", "-c", str(clients), "-T", str(seconds), *options))
    cpu = peer.cpu() - before
    if "tps = " not in out:
        sys.exit(f"{work} with {clients} clients: no transaction finished within {seconds} s; increase --seconds\n{out}")
    tps, ms, n = (float(re.search(p, out)[1]) for p in (r"tps = ([\d.]+)", r"latency average = ([\d.]+)", r"actually processed: (\d+)"))
    return tps, ms, cpu * 1e6 / n


def compare(base, peers, work, clients, args):
    """Measures and prints one workload. Returns the throughput of each peer relative to the first."""
    results = steady_rounds(args.rounds, lambda: [measure(base, peer, work, clients, args.seconds) for peer in peers.values()],
                            baseline=lambda each: each[0][0])
    got = dict(zip(peers, zip(*results)))
    print(f"\n{work}, {clients} clients")
    first, ratios = None, {}
    for name, rounds in got.items():
        tps, ms, cpu = (statistics.median(x) for x in zip(*rounds))
        first = first or tps
        ratios[name] = tps / first
        print(f"  {name:10} {tps:9.0f} tps {ms:9.3f} ms {cpu:8.1f} us cpu/tx   x{ratios[name]:.2f}", flush=True)
    return ratios


if __name__ == "__main__":
    main()
