#!/usr/bin/python3
"""Measures pauses of writes on the tutorial's three hosts, or injects random faults there for a long time."""
import argparse
import contextlib
import random
import statistics
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Callable

import psycopg2  # type: ignore

sys.path.append(str(Path(__file__).resolve().parents[1] / "cmd/e2e/hosts"))
from hosts import (NODES, SOURCE, UNIT, Host, Writer, await_health, console, isolate, leader, others, primary,  # noqa: E402
                   print_logs, tutorial, wait_for)

Hosts = dict[int, Host]
VIRTUAL_IP = 100


def await_protection() -> None:
    """Waits until all members and nodes serve, and both standbys confirm commits. CHECK would load the hosts."""
    def protected() -> bool:
        nodes = console("SELECT status, replication_sync_state FROM pool_nodes")
        if sorted(nodes.split()) != ["up|", "up|quorum", "up|quorum"]:
            raise RuntimeError(console("SHOW POOL_HEALTH"))
        return console("SELECT count(*) FROM pool_fleet WHERE reachable") == str(len(NODES))
    wait_for("the cluster to heal", protected, 240)


def out_of_step() -> None:
    time.sleep(random.random())  # An event must not be in step with the health checks.


def reboot(hosts: Hosts) -> Writer:
    """`reboot` on the primary's host"""
    number = primary()
    with Writer(*others(number)) as writer:
        hosts[number].reboot()
    return writer


def power_cut(host: Host) -> Writer:
    if primary() != host.number:
        console(f"PROMOTE NODE {NODES.index(host.number)}")
        await_protection()
    with Writer(*others(host.number)) as writer:
        out_of_step()
        host.power_off()
    host.power_on()
    return writer


def leader_off(hosts: Hosts) -> Writer:
    """The host with the primary and the leader loses power"""
    return power_cut(hosts[leader()])


def primary_off(hosts: Hosts) -> Writer:
    """The primary's host loses power, and the leader is elsewhere"""
    return power_cut(hosts[primary() if primary() != leader() else others(leader())[0]])


def holder_stops(hosts: Hosts) -> Writer:
    """The holder of the virtual IP is stopped during a long transaction"""
    host = hosts[leader()]
    with Writer(VIRTUAL_IP) as writer, ThreadPoolExecutor() as pool:
        report = pool.submit(writer.query, "SELECT 1 FROM pg_sleep(15)")
        writer.await_writes()
        host.run("systemctl stop --no-block pgherd")
        writer.await_writes()
        assert not writer.errors, "the member has refused a client while it held the address"
        host.run("systemctl stop pgherd")
        assert report.result() == {1}
    host.run("systemctl start pgherd")
    return writer


def restart(hosts: Hosts) -> Writer:
    """PostgreSQL is restarted on the primary"""
    before = primary(), leader()
    with Writer(VIRTUAL_IP) as writer:
        out_of_step()
        hosts[primary()].run(f"systemctl restart {UNIT}")
    assert (primary(), leader()) == before and not writer.closed, "the primary or the virtual IP has moved"
    return writer


def blip(hosts: Hosts) -> Writer:
    """The primary is off the network for 2.5 s"""
    number = primary()
    with Writer(*others(number)) as writer:
        out_of_step()
        hosts[number].plug(False)
        time.sleep(2.5)
        hosts[number].plug(True)
    assert primary(others(number)[0]) == number, "the primary was replaced"
    return writer


def switchover(hosts: Hosts) -> Writer:
    """`PROMOTE NODE`"""
    with Writer(VIRTUAL_IP) as writer:
        out_of_step()
        console(f"PROMOTE NODE {(NODES.index(primary()) + 1) % len(NODES)}")
    return writer


def measure(hosts: Hosts, events: list[Callable[[Hosts], Writer]], rounds: int) -> None:
    for host in hosts.values():
        host.run(f"echo '  virtual_ip: 10.0.0.{VIRTUAL_IP}/24' >>/etc/pgherd/pgherd.yaml")
        host.override_unit("Virtual IP address")
    print("| Event | Median | Worst | Client disconnected |\n|---|---|---|---|")
    for event in events:
        writers = []
        for _ in range(rounds):
            await_protection()
            writers.append(event(hosts))
        pauses, closed = [w.pause() for w in writers], sum(w.closed > 0 for w in writers)
        print(f"| {event.__doc__} | {statistics.median(pauses):.2f} s | {max(pauses):.2f} s |",
              f"{closed} of {rounds} times |")


def read_back(writer: Writer, member: int, ending: threading.Event) -> int:
    """Checks through one member that the last confirmed row is visible, and returns the number of reads."""
    reads, target = 0, Writer(member).target
    while not ending.wait(0.2):
        with contextlib.suppress(psycopg2.Error), contextlib.closing(psycopg2.connect(target)) as connection:
            connection.autocommit, cursor = True, connection.cursor()
            while not ending.wait(0.05):
                row = writer.last
                cursor.execute("SELECT n FROM ledger WHERE n = %s", (row,))
                assert cursor.fetchall(), f"a read through host {member} has missed row {row}"
                reads += 1
    return reads


def inject(host: Host, fault: str, seconds: float) -> None:
    if fault == "reboot":
        host.reboot()
    elif fault == "power cut":
        host.power_off()
        time.sleep(seconds)
        host.power_on()
    else:
        host.plug(False)
        time.sleep(seconds)
        host.plug(True)


def soak(hosts: Hosts, minutes: float) -> None:
    """Each round hits one host, or several at once. The cluster must then heal without a command."""
    end, ending, rounds = time.monotonic() + 60 * minutes, threading.Event(), 0
    with Writer() as writer, ThreadPoolExecutor(2 * len(NODES)) as pool:
        readers = [pool.submit(read_back, writer, member, ending) for member in NODES]
        try:
            while time.monotonic() < end and not any(reader.done() for reader in readers):
                victims = random.choice([[primary()], [primary()], [leader()], random.sample(NODES, 2), list(NODES)])
                faults = [(n, random.choice(["reboot", "power cut", "partition"]), random.choice([1, 3, 8, 28]))
                          for n in victims]
                print(time.strftime("%T"), f"primary {primary()}, leader {leader()}:", *faults)
                list(pool.map(lambda fault: inject(hosts[fault[0]], *fault[1:]), faults))
                writer.await_writes()
                await_protection()
                rounds += 1
        finally:
            ending.set()
        reads = sum(reader.result() for reader in readers)
    print(f"{rounds} rounds healed; none of {len(writer.confirmed)} rows was lost, and none of {reads} reads was stale")


def main() -> None:
    events = {event.__name__: event
              for event in (reboot, leader_off, primary_off, holder_stops, restart, blip, switchover)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--pgherd", default=str(SOURCE / "bin/pgherd"))
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--only", nargs="+", choices=list(events), default=list(events))
    parser.add_argument("--soak", type=float, metavar="MINUTES")
    options = parser.parse_args()
    isolate(options.pgherd)
    print("seed", options.seed)
    random.seed(options.seed)
    hosts = tutorial()
    try:
        await_protection()
        if options.soak:
            soak(hosts, options.soak)
        else:
            measure(hosts, [events[name] for name in options.only], options.rounds)
        await_health()
    except Exception:
        print_logs(hosts)
        raise


if __name__ == "__main__":
    main()
