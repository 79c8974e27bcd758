#!/usr/bin/python3
"""Runs the commands of the tutorial and of the fleet's page on hosts with systemd, and reboots and powers off each host."""
import argparse
import re

from hosts import (DATA, MAJOR, NODES, SOURCE, UNIT, Host, Writer, await_health, boot, console, follow, isolate, manual_steps, primary,
                   tutorial, wait_for)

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
    expect(hosts[5].run(check), "as the user pgherd")
    assert host.run("sh <host.sh >/dev/null; wc -l <~postgres/.ssh/authorized_keys") == "1"
    for command in "systemctl stop ssh", f"systemctl mask {UNIT}", *(f"systemd-run -u postgresql{name} true" for name in ("-99", "@9-x")):
        host.run(f"! runuser -u postgres -- {command}")

    host.run("rm /etc/polkit-1/rules.d/50-pgherd.rules; systemctl restart polkit")
    expect(console("CHECK"), "verdict|ok", "node 2|warning|pgherd may not stop and start")
    expect(hosts[5].run(check), "pgherd may not stop and start")
    expect(console("RESTART NODE 2"), "warning: node 2 was started outside its systemd unit")
    expect(console("CHECK"), "verdict|warning", "runs outside its systemd unit", "pgherd host", "RESTART NODE 2")

    host.run("mv /usr/bin/pkaction /usr/bin/pkaction.hidden; sh host.sh")
    for arguments in "stop ssh.service", f"stop ssh.service {UNIT}", f"mask {UNIT}":
        expect(host.run(f"! runuser -u postgres -- sudo -n /usr/local/sbin/pgherd-systemctl {arguments}"), "only PostgreSQL's units")
    for _ in range(2):
        assert "warning" not in console("RESTART NODE 2")
    expect_healthy(hosts)
    host.run("mv /usr/bin/pkaction.hidden /usr/bin/pkaction; sh host.sh")


def other_units(hosts: Hosts) -> None:
    """A new process finds a unit that is neither enabled nor running: one like Red Hat's, and one that hides its data directory."""
    host = hosts[12]
    server = f"/usr/lib/postgresql/{MAJOR}/bin/postgres -c config_file=/etc/postgresql/{MAJOR}/main/postgresql.conf"
    console("PAUSE FAILOVER")
    host.run(f"systemctl mask --now {UNIT}")
    for unit, setting, flag in (f"postgresql-{MAJOR}.service", f"Environment=PGDATA={DATA}/", ""), ("shop.service", "", "--unit shop"):
        text = f"[Service]\nType=notify\nUser=postgres\nKillMode=mixed\nKillSignal=SIGINT\nExecStart={server}\n{setting}\n"
        host.run(f"cat >/etc/systemd/system/{unit}; systemctl daemon-reload; systemctl start {unit}", typed=text)
        host.run("sh; sh host.sh", typed=hosts[5].run(f"pgherd host {flag} 2>/dev/null"))
        wait_for("node 2", lambda: "node 2|ok" in console("CHECK"))
        assert "warning" not in console("RESTART NODE 2")
        host.run(f"systemctl stop {unit}")
        hosts[5].run("systemctl restart pgherd")
        wait_for("the start", lambda: console("RESTART NODE 2"))
        expect_in_unit(host, unit)
        host.run(f"systemctl stop {unit}; rm /etc/systemd/system/{unit}")
    host.run(f"systemctl unmask {UNIT}; systemctl start {UNIT}")
    console("RESUME FAILOVER")


def outages(hosts: Hosts) -> None:
    """Each host reboots and loses its power, a database host while it is the primary. No row is lost, and the cluster heals."""
    for number in (*NODES, 5):
        for event in "reboot", "power-off":
            if number in NODES and primary() != number:
                with Writer() as writer:
                    assert "warning" not in console(f"PROMOTE NODE {NODES.index(number)}")
                assert writer.errors == 0, "a write failed in the switchover"
                expect_healthy(hosts)
            with Writer() as writer:
                if event == "reboot":
                    hosts[number].reboot()
                else:
                    hosts[number].power_off()
                    if number in NODES:
                        writer.await_writes()
                        hosts[5].run("systemctl restart pgherd")
                    hosts[number].power_on()
                expect_healthy(hosts)
            assert writer.closed == 0 or number not in NODES, "the client was disconnected"
            print(f"  {event} of host {number}: writes paused for {writer.pause():.1f} s")


def backups(hosts: Hosts) -> None:
    """With the manual's pgBackRest commands, the archive survives a restart and a switchover with a backlog, and rebuilds a node."""
    page = (SOURCE / "docs/backups.md").read_text().replace("/15/", f"/{MAJOR}/").replace("/backup/pgbackrest", "/root/repository")
    tool, parameters = re.findall(r"```ini\n(.*?)```", page.split("## pgBackRest")[1], flags=re.S)[:2]
    old = primary()
    for number in NODES:
        hosts[number].run("cat >/etc/pgbackrest.conf; install -d -o postgres /root/repository /var/log/pgbackrest", typed=tool)
        hosts[number].run(f"cat >>/etc/postgresql/{MAJOR}/main/postgresql.conf; systemctl reload {UNIT}",
                          typed="archive_mode = on\nwal_keep_size = 0\n" + parameters.replace("= 'pgbackrest", "= 'sleep 1; pgbackrest"))
    hosts[5].run("cat >>/etc/pgherd/pgherd.yaml; systemctl restart pgherd", typed=re.findall(r"```yaml\n(.*?)```", page, flags=re.S)[0])
    hosts[old].run("runuser -u postgres -- pgbackrest --stanza=main stanza-create")
    assert "systemd" not in console("RESTART CLUSTER")
    hosts[old].run("runuser -u postgres -- pgbackrest --stanza=main backup")
    hosts[old].run("runuser -u postgres -- psql", typed="SELECT txid_current(); SELECT pg_switch_wal();" * 20)
    for command in f"RESTART NODE {NODES.index(old)}", f"PROMOTE NODE {(NODES.index(old) + 1) % len(NODES)}":
        with Writer() as writer:
            assert "warning" not in console(command)
        assert writer.errors == 0, "a write failed"
        print(f"  {command} with a backlog: writes paused for {writer.pause():.1f} s")
    expect(console(f"RECOVER NODE {NODES.index(old)} REBUILD FORCE"), "rebuilt with recovery.copy_command")


def fleet(hosts: Hosts) -> None:
    """CHECK names the members that a node does not admit. With all steps done, the new members manage without the first."""
    hosts.update(boot((6, 7)))
    steps = manual_steps("fleet.md", "Setting up a fleet")
    with Writer() as writer:
        follow(hosts, [([n for n in numbers if n != 12], script) for numbers, script in steps])
    assert writer.closed == 0, "the client was disconnected"
    wait_for("the leader", lambda: "member c cannot serve" in console("CHECK"))
    expect(console("CHECK"), "verdict|warning", "node 2|warning|member b could not stop", 'node 2|warning|member c cannot serve user "app"')
    follow(hosts, [([12], script) for numbers, script in steps if 12 in numbers])
    expect_healthy(hosts)
    standby = (NODES.index(primary()) + 1) % len(NODES)
    with Writer("10.0.0.6,10.0.0.7"):
        hosts[5].power_off()
        wait_for("another leader", lambda: console("SELECT name FROM pool_fleet WHERE role = 'leader' AND reachable", 6) in ("b", "c"))
        assert "warning" not in console(f"PROMOTE NODE {standby}", 6)
        hosts[5].power_on()


def main() -> None:
    tests = {test.__name__: test for test in (permissions, other_units, outages, backups, fleet)}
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
            expect_healthy(hosts)
            print("ok", name)
    except Exception:
        print(hosts[5].run("journalctl --unit pgherd --output cat | grep -v command=CHECK | tail -60"))
        raise


if __name__ == "__main__":
    main()
