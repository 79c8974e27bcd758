#!/usr/bin/python3
"""Measures how long writes pause in a switchover, after a crash and after a power-off, with pgherd and with Patroni and HAProxy."""
import argparse
import json
import random
import statistics
import time
import urllib.request
from typing import Optional, Union

import hosts
from hosts import DATA, MAJOR, PASSWORD, Writer, wait_for

EVENTS = ("Switchover", "Crash", "Power-off")


class Pgherd:
    """The tutorial's cluster."""
    name, front = "pgherd", 10

    def __init__(self) -> None:
        self.hosts = hosts.tutorial()

    def await_primary(self) -> int:
        hosts.await_health()
        self.front = hosts.others(hosts.primary())[0]  # The client uses a member whose host stays up.
        return hosts.primary()

    def switch_over(self) -> None:
        hosts.console(f"PROMOTE NODE {(hosts.NODES.index(hosts.primary()) + 1) % 3}")


class Patroni:
    """Three nodes with one synchronous standby. etcd and HAProxy share a fourth host."""

    def __init__(self, tuned: bool) -> None:
        self.name, self.front = ("Patroni, tuned", 30) if tuned else ("Patroni, defaults", 20)
        self.nodes = [self.front + n for n in (1, 2, 3)]
        self.hosts = hosts.boot((self.front, *self.nodes))
        # The tuned values are the lowest that Patroni's manual allows. The other check is that of its sample haproxy.cfg.
        timing = {"ttl": 20, "loop_wait": 1, "retry_timeout": 3, "primary_start_timeout": 0} if tuned else {}
        check = "inter 200ms fall 2 rise 1" if tuned else "inter 3s fall 3 rise 2"
        etcd = f"10.0.0.{self.front}:2379"
        haproxy = ["global", "maxconn 100", "listen primary", "bind :9999", "mode tcp", "option httpchk",
                   "timeout connect 4s", "timeout client 30m", "timeout server 30m",
                   *(f"server n{n} 10.0.0.{n}:5432 check port 8008 {check} on-marked-down shutdown-sessions" for n in self.nodes), ""]
        self.hosts[self.front].run(f"""cat >/etc/haproxy/haproxy.cfg; systemctl start haproxy
            systemd-run etcd --data-dir /var/lib/etcd --listen-client-urls http://{etcd} --advertise-client-urls http://{etcd}""",
                                   typed="\n".join(haproxy))
        for n in self.nodes:
            config = {
                "scope": "bench", "name": str(n), "etcd3": {"host": etcd},
                "restapi": {"listen": f"10.0.0.{n}:8008", "connect_address": f"10.0.0.{n}:8008"},
                "bootstrap": {"dcs": {"synchronous_mode": True, "postgresql": {"use_pg_rewind": True}, **timing}},
                "postgresql": {
                    "listen": "*:5432", "connect_address": f"10.0.0.{n}:5432", "data_dir": DATA,
                    "bin_dir": f"/usr/lib/postgresql/{MAJOR}/bin", "basebackup": {"checkpoint": "fast"},
                    "pg_hba": ["local all all peer", "host all,replication all all md5"],
                    "authentication": {"superuser": {"username": "postgres", "password": PASSWORD},
                                       "replication": {"username": "replicator", "password": PASSWORD}}}}
            self.hosts[n].run("cat >/etc/patroni/config.yml; systemctl add-wants multi-user.target patroni; systemctl start patroni",
                              typed=json.dumps(config))
        self.hosts[self.await_primary()].run("runuser -u postgres -- psql",
                                             typed=f"CREATE USER app PASSWORD '{PASSWORD}'; CREATE DATABASE app OWNER app")

    def call(self, path: str, body: Optional[dict[str, str]] = None) -> bytes:
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with direct.open(f"http://10.0.0.{self.nodes[0]}:8008/{path}", json.dumps(body).encode() if body else None, timeout=60) as reply:
            return reply.read()

    def roles(self) -> dict[str, str]:
        members = json.loads(self.call("cluster"))["members"]
        newest = max((m.get("timeline", 0) for m in members), default=0)
        return {m["role"]: m["name"] for m in members if m["state"] in ("running", "streaming") and m.get("timeline") == newest}

    def await_primary(self) -> int:
        wait_for("Patroni's cluster", lambda: self.roles().keys() == {"leader", "sync_standby", "replica"})
        return int(self.roles()["leader"])

    def switch_over(self) -> None:
        roles = self.roles()
        self.call("switchover", {"leader": roles["leader"], "candidate": roles["sync_standby"]})


def measure(system: Union[Pgherd, Patroni], event: str, phase: float) -> Writer:
    host = system.hosts[system.await_primary()]
    writer = Writer(system.front)
    wait_for("the primary", lambda: writer.query("SELECT 1 FROM txid_current()"))
    with writer:
        time.sleep(phase)  # The event must not be in step with the health checks.
        if event == "Switchover":
            system.switch_over()
        elif event == "Crash":
            host.run(f"pid=$(head -1 {DATA}/postmaster.pid); kill -KILL $pid $(cat /proc/$pid/task/$pid/children)")
        else:
            host.power_off()
    if event == "Power-off":
        host.power_on()
    print(f"{system.name}: {event}: {writer.pause():.2f} s, {writer.errors} errors, {writer.closed} connections closed")
    return writer


def main() -> None:
    systems = ["pgherd", "defaults", "tuned"]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--pgherd", default=str(hosts.SOURCE / "bin/pgherd"))
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--only", nargs="+", choices=systems, default=systems)
    options = parser.parse_args()
    hosts.isolate(options.pgherd)
    print(f"PostgreSQL {MAJOR}, seed {options.seed}")
    phases, table = random.Random(options.seed), ["| | " + " | ".join(EVENTS) + " | Client disconnected |", "|---" * 5 + "|"]
    for name in options.only:
        system: Union[Pgherd, Patroni] = Pgherd() if name == "pgherd" else Patroni(name == "tuned")
        period = 10 if name == "defaults" else 1
        results = [[measure(system, event, phases.uniform(0, period)) for _ in range(options.rounds)] for event in EVENTS]
        pauses = [[writer.pause() for writer in writers] for writers in results]
        cells = [f"{statistics.median(p):.2f} s" + (f" ({min(p):.2f} to {max(p):.2f})" if len(p) > 1 else "") for p in pauses]
        closed = [writer.closed > 0 for writers in results for writer in writers]
        table.append(f"| {system.name} | {' | '.join(cells)} | {sum(closed)} of {len(closed)} times |")
        for host in system.hosts.values():
            host.power_off()
    print("\n".join(table))


if __name__ == "__main__":
    main()
