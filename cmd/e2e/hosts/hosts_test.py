#!/usr/bin/python3
"""Runs the commands of the tutorial on hosts with systemd, and then reboots, powers off and cuts off those hosts."""
import argparse
import re
import time
from concurrent.futures import ThreadPoolExecutor

from hosts import (DATA, MAJOR, NODES, SOURCE, UNIT, Host, Writer, await_health, console, expect_warnings, isolate,
                   leader, make_primary, others, primary, print_logs, tutorial, wait_for)

Hosts = dict[int, Host]


def expect(text: str, *parts: str) -> None:
    assert all(part in text for part in parts), f"want {parts} in:\n{text}"


def expect_in_unit(host: Host, unit: str = UNIT) -> None:
    expect(host.run(f"cat /proc/$(head -1 {DATA}/postmaster.pid)/cgroup"), "/" + unit)


def expect_healthy(hosts: Hosts) -> None:
    await_health()
    for number in NODES:
        expect_in_unit(hosts[number])


def permissions(hosts: Hosts) -> None:
    """The script can be repeated and allows nothing else. CHECK's hints lead a server back into its unit, by sudo and by polkit."""
    host = hosts[12]
    check = "pgherd check --connect --config /etc/pgherd/pgherd.yaml"
    expect(hosts[10].run(check), "as the user pgherd")
    assert host.run("sh <host-host10.sh >/dev/null; wc -l <~postgres/.ssh/authorized_keys") == "3"
    for command in "systemctl stop ssh", f"systemctl mask {UNIT}", *(f"systemd-run -u postgresql{name} true" for name in ("-99", "@9-x")):
        host.run(f"! runuser -u postgres -- {command}")

    host.run("rm /etc/polkit-1/rules.d/50-pgherd.rules; systemctl restart polkit")
    expect(console("CHECK"), "verdict|ok", "node 2|warning|pgherd may not stop and start")
    expect(hosts[10].run(check), "pgherd may not stop and start")
    expect(console("RESTART NODE 2"), "warning: node 2 was started outside its systemd unit")
    expect(console("CHECK"), "verdict|warning", "runs outside its systemd unit", "pgherd host", "RESTART NODE 2")

    host.run("mv /usr/bin/pkaction /usr/bin/pkaction.hidden; sh host-host10.sh")
    for arguments in "stop ssh.service", f"stop ssh.service {UNIT}", f"mask {UNIT}":
        expect(host.run(f"! runuser -u postgres -- sudo -n /usr/local/sbin/pgherd-systemctl {arguments}"), "only PostgreSQL's units")
    for _ in range(2):
        expect_warnings("RESTART NODE 2")
    expect_healthy(hosts)
    host.run("mv /usr/bin/pkaction.hidden /usr/bin/pkaction; sh host-host10.sh")


def other_units(hosts: Hosts) -> None:
    """A new process finds a unit that is neither enabled nor running: one like Red Hat's, and one that hides its data directory."""
    host = hosts[12]
    server = f"/usr/lib/postgresql/{MAJOR}/bin/postgres -c config_file=/etc/postgresql/{MAJOR}/main/postgresql.conf"
    console("PAUSE FAILOVER")
    host.run(f"systemctl mask --now {UNIT}")
    for unit, setting, flag in (f"postgresql-{MAJOR}.service", f"Environment=PGDATA={DATA}/", ""), ("shop.service", "", "--unit shop"):
        text = f"[Service]\nType=notify\nUser=postgres\nKillMode=mixed\nKillSignal=SIGINT\nExecStart={server}\n{setting}\n"
        host.run(f"cat >/etc/systemd/system/{unit}; systemctl daemon-reload; systemctl start {unit}", typed=text)
        host.run("sh; sh host-host10.sh", typed=hosts[10].run(f"pgherd host {flag} 2>/dev/null"))
        wait_for("node 2", lambda: "node 2|ok" in console("CHECK"))
        expect_warnings("RESTART NODE 2")
        host.run(f"systemctl stop {unit}")
        for each in hosts.values():
            each.run("systemctl restart pgherd")
        wait_for("the start", lambda: console("RESTART NODE 2"))
        expect_in_unit(host, unit)
        host.run(f"systemctl stop {unit}; rm /etc/systemd/system/{unit}; systemctl daemon-reload")
        refusal = host.run(f"! runuser -u postgres -- systemctl --no-ask-password start {unit}")
        assert re.search("authentication|denied", refusal), f"the permission has outlived the unit: {refusal}"
    host.run(f"systemctl unmask {UNIT}; systemctl start {UNIT}")
    console("RESUME FAILOVER")


def outages(hosts: Hosts) -> None:
    """The primary's host reboots and loses its power, with and without the leader. No row is lost."""
    for event in "reboot", "power-off":
        for with_leader in True, False:
            number = leader() if with_leader else others(leader())[0]
            with Writer() as writer:
                make_primary(number)
            assert writer.errors == 0, "a write failed in the switchover"
            with Writer(*others(number)) as writer:
                if event == "reboot":
                    hosts[number].reboot()
                else:
                    hosts[number].power_off()
                    writer.await_writes()
                    hosts[number].power_on()
                    assert not is_writable(hosts[number]), "the old primary has started at boot"
                expect_healthy(hosts)
            assert writer.closed == 0, "the client was disconnected"
            kind = console("SELECT kind FROM pool_failover ORDER BY epoch DESC LIMIT 1")
            assert (kind == "failover") == (event == "power-off"), f"the {event} has caused a {kind}"
            print(f"  {event} of host {number}: writes paused for {writer.pause():.1f} s")


def is_writable(host: Host) -> bool:
    return host.run("cd /; runuser -u postgres -- psql -Atc 'SELECT pg_is_in_recovery()' || true") == "f"


def self_fence(hosts: Hosts) -> None:
    """A primary that is cut off stops, and returns unless it was replaced. What only looks like that stops nothing."""
    number = primary()
    host, rest = hosts[number], [hosts[n] for n in others(number)]
    started = host.run(f"head -3 {DATA}/postmaster.pid")
    for other in rest:
        other.run("systemctl stop pgherd")
    time.sleep(30)  # This is the manual's limit.
    host.run("systemctl stop pgherd; systemctl start pgherd")
    assert host.run(f"head -3 {DATA}/postmaster.pid") == started, "the primary was stopped without a need"

    host.plug(False)
    wait_for("the primary to stop", lambda: not is_writable(host))
    host.plug(True)
    wait_for("the primary to start without a fleet", lambda: is_writable(host))
    for other in rest:
        other.run("systemctl start pgherd")
    expect_healthy(hosts)

    for each in hosts.values():
        each.plug(False)
    for each in hosts.values():
        each.power_off()
    with ThreadPoolExecutor() as pool:
        list(pool.map(Host.power_on, hosts.values()))
    expect_healthy(hosts)
    assert primary() == number, "the primary was replaced although all hosts have booted together"

    host.plug(False)
    began = time.monotonic()
    wait_for("the primary to stop", lambda: not is_writable(host))
    print(f"  the primary stopped {time.monotonic() - began:.1f} s after it was cut off")
    assert primary(rest[0].number) != number
    page = (SOURCE / "docs/failover-guarantees.md").read_text().replace("@15-", f"@{MAJOR}-")
    host.run(re.findall(r"without pgherd, run:\s*```sh\n(.*?)```", page, flags=re.S)[0])
    wait_for("the manual's command to start the server", lambda: is_writable(host))
    host.run(f"systemctl stop {UNIT}; systemctl start pgherd")
    host.plug(True)


def backups(hosts: Hosts) -> None:
    """With the manual's pgBackRest commands, the archive survives a restart and a switchover with a backlog, and rebuilds a node."""
    page = (SOURCE / "docs/backups.md").read_text().replace("/15/", f"/{MAJOR}/").replace("/backup/pgbackrest", "/shared/repository")
    tool, parameters = re.findall(r"```ini\n(.*?)```", page.split("## pgBackRest")[1], flags=re.S)[:2]
    old = primary()
    for number in NODES:
        hosts[number].run("cat >/etc/pgbackrest.conf; install -d -o postgres /shared/repository /var/log/pgbackrest", typed=tool)
        hosts[number].run(f"cat >>/etc/postgresql/{MAJOR}/main/postgresql.conf; systemctl reload {UNIT}",
                          typed="archive_mode = on\nwal_keep_size = 0\n" + parameters.replace("= 'pgbackrest", "= 'sleep 1; pgbackrest"))
        hosts[number].run("cat >>/etc/pgherd/pgherd.yaml; systemctl restart pgherd",
                          typed=re.findall(r"```yaml\n(.*?)```", page, flags=re.S)[0])
    hosts[old].run("runuser -u postgres -- pgbackrest --stanza=main stanza-create")
    assert "systemd" not in console("RESTART CLUSTER")
    hosts[old].run("runuser -u postgres -- pgbackrest --stanza=main backup")
    hosts[old].run("runuser -u postgres -- psql", typed="SELECT txid_current(); SELECT pg_switch_wal();" * 20)
    node = NODES.index(old)
    for command, *warnings in ((f"RESTART NODE {node}", f"writes wait while node {node}, the primary, restarts"),
                               (f"PROMOTE NODE {(node + 1) % len(NODES)}",)):
        with Writer() as writer:
            expect_warnings(command, *warnings)
        assert writer.errors == 0, "a write failed"
        print(f"  {command} with a backlog: writes paused for {writer.pause():.1f} s")
    console(f"DETACH NODE {node}")
    hosts[old].run(f"systemctl stop {UNIT}; rm -r {DATA}")  # The host gets a new disk.
    expect(console(f"RECOVER NODE {node} REBUILD"), "rebuilt with recovery.copy_command")


def access(hosts: Hosts) -> None:
    """SSH survives a cleaner of temporary files, and CHECK names a member that a host does not admit."""
    for host in hosts.values():
        host.run("rm -r /tmp/pgherd-ssh-*")
    expect_healthy(hosts)
    follower = others(leader())[0]
    key = hosts[follower].run("cut -d' ' -f2 ~pgherd/.ssh/id_ed25519.pub")
    hosts[12].run(f"sed -i '\\,{key},d' ~postgres/.ssh/authorized_keys")
    hosts[follower].run("rm -r /tmp/pgherd-ssh-*")
    expect(console("CHECK"), "verdict|warning", f"node 2|warning|member {'abc'[NODES.index(follower)]} could not stop")
    hosts[12].run(f"sh host-host{follower}.sh")


def witness(hosts: Hosts) -> None:
    """Two database hosts and a witness with the same file survive a reboot and a power cut. This test must run last."""
    make_primary(10)
    console("DETACH NODE 2")
    for host in hosts.values():
        host.run("sed -i '/host: 10.0.0.12/d' /etc/pgherd/pgherd.yaml")
    console("RELOAD ON ALL MEMBERS")
    hosts[12].run(f"systemctl stop pgherd {UNIT}")
    hosts[12].override_unit("Witness")
    await_health(2)
    with Writer(10, 11) as writer:
        hosts[10].reboot()
        await_health(2)
        assert primary() == 11
        hosts[11].power_off()
        writer.await_writes()
        hosts[11].power_on()
        await_health(2)


def main() -> None:
    tests = {test.__name__: test for test in (permissions, other_units, access, outages, self_fence, backups, witness)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--pgherd", default=str(SOURCE / "bin/pgherd"))
    parser.add_argument("--only", nargs="+", choices=list(tests), default=list(tests))
    options = parser.parse_args()
    isolate(options.pgherd)
    hosts = tutorial()
    try:
        expect_healthy(hosts)
        print("ok tutorial")
        for name in options.only:
            tests[name](hosts)
            if name != "witness":
                expect_healthy(hosts)
            print("ok", name)
    except Exception:
        print_logs(hosts)
        raise


if __name__ == "__main__":
    main()
