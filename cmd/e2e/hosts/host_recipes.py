"""Tests that change the set of hosts, with the manual's recipes. maintenance_test.py runs them in this order."""
import re

from hosts import (CONFIG, MAJOR, SETTINGS, UNIT, Host, Writer, await_health, boot, console, expect_warnings, follow,
                   make_primary, manual_steps, primary, tutorial_steps, wait_for)
from hosts_test import Hosts, is_writable


def replace_host(hosts: Hosts) -> None:
    """The recipe replaces host 12, which has the primary, after its loss."""
    make_primary(12)
    with Writer(10, 11):
        hosts.pop(12).power_off()
        hosts |= boot([13])
        follow(hosts, manual_steps("operations.md", "Replacing a host"))
        await_health()
        expect_warnings("PROMOTE NODE 3")
        await_health()
    assert hosts[10].run("wc -l <~postgres/.ssh/authorized_keys") == "3", "the old host's key is still authorized"


def staging_copy(hosts: Hosts) -> None:
    """The recipe and the tutorial make a second cluster from a clone, and neither cluster gets the other's rows."""
    def shifted(numbers: list[int], script: str) -> tuple[list[int], str]:
        return [n + 10 for n in numbers], re.sub(r"10\.0\.0\.1(\d)", r"10.0.0.2\1", script)
    production = hosts[primary()]
    production.query("CREATE TABLE origin AS SELECT 'production' AS name")
    with Writer(10, 11) as writer:
        staging = {20: Host(20, production)} | boot([21, 22])
        follow(staging, manual_steps("operations.md", "Making a staging copy"))
        staging[20].plug(True)
        follow(staging, [shifted(*step) for step in tutorial_steps()])
        await_health(member=20)
        staging[primary(20)].query("UPDATE origin SET name = 'staging'")
        assert staging[20].run("wc -l <~postgres/.ssh/authorized_keys") == "3", "production's keys are still authorized"
        for host in staging.values():
            host.power_off()
        writer.await_writes()
    assert hosts[primary()].query("TABLE origin") == "production"


def node_id(number: int, member: int) -> str:
    return console(f"SELECT node_id FROM pool_nodes WHERE hostname = '10.0.0.{number}' AND status <> 'unused'", member)


def add_host(hosts: Hosts, number: int) -> None:
    address, old, name = f"10.0.0.{number}", dict(hosts), f"m{number}"
    member = min(old)
    hosts |= boot([number])
    follow(hosts, [([number], manual_steps("operations.md", "Replacing a host")[0][1].replace(
        "10.0.0.10 10.0.0.11 10.0.0.13", " ".join(f"10.0.0.{n}" for n in hosts)))])
    for host in old.values():
        host.run(f"""ssh-keyscan -t ed25519 {address} >>~pgherd/.ssh/known_hosts
            scp {address}:host-host{number}.sh .; sh host-host{number}.sh
            echo 'host all,replication all {address}/32 scram-sha-256' >>{SETTINGS}/pg_hba.conf; systemctl reload {UNIT}
            sed -i -e '/^monitor:/i\\  - {{host: {address}, data_directory: /var/lib/postgresql/{MAJOR}/main, access: ssh}}' \\
                -e '/members:/s/}}/, {name}: {address}:9998}}/' {CONFIG}
            tar -C /etc -cf config.tar pgherd""")
    follow(hosts, [([number], manual_steps("operations.md", "Replacing a host")[2][1].replace("10.0.0.10", f"10.0.0.{member}"))])
    console(f"ADD MEMBER {name} '{address}:9998'", member)
    console("RELOAD ON ALL MEMBERS", member)
    console(f"RECOVER NODE {node_id(number, member)} REBUILD", member)


def remove_host(hosts: Hosts, number: int) -> None:
    name = console(f"SELECT name FROM pool_fleet WHERE host = '10.0.0.{number}'", number)
    hosts.pop(number).shut_down()
    member = min(hosts)
    wait_for("a primary", lambda: primary(member) != number)
    slot = "pgherd_" + node_id(number, member)
    console(f"REMOVE MEMBER {name}", member)
    for host in hosts.values():
        host.run(f"rm host-host{number}.sh; sed -i -e '/host: 10.0.0.{number},/d' -e 's/{name}: 10.0.0.{number}:9998, //' {CONFIG}")
    console("RELOAD ON ALL MEMBERS", member)
    hosts[primary(member)].query(f"SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '{slot}'")


def grow_and_move(hosts: Hosts) -> None:
    """The cluster grows to five hosts and shrinks to three, and ends on three new hosts."""
    for host in hosts.values():  # Five members share max_connections.
        host.run(f"sed -i 's/size: 15/size: 8/' {CONFIG}; systemctl reload pgherd")
    first, second, third = sorted(hosts)
    with Writer(*range(10, 17)) as writer:
        for change, number in ((add_host, 14), (add_host, 15), (remove_host, first), (remove_host, second),
                               (add_host, 16), (remove_host, third)):
            change(hosts, number)
            await_health(len(hosts), min(hosts))
            writer.await_writes()
        assert console("SELECT name FROM pool_fleet ORDER BY name", 14).split() == ["m14", "m15", "m16"]


def removal(hosts: Hosts) -> None:
    """After the recipe, the servers replicate and start at boot, and nothing of the hosts' preparation is left."""
    host = hosts[primary(min(hosts))]
    follow(hosts, [(list(hosts), script) for _, script in manual_steps("operations.md", "Removing pgherd")])
    host.reboot()
    wait_for("the primary to start", lambda: is_writable(host))
    host.query("CREATE TABLE afterward AS SELECT 1")
    for each in hosts.values():
        wait_for("replication", lambda: each.query("TABLE afterward") == "1")
        left = each.run("""grep -rls pgherd /etc/{pam.d,polkit-1,systemd/system,sudoers.d} /usr/local/sbin ~postgres/.ssh || true
                           ls -d /var/lib/pgherd 2>/dev/null || true""")
        assert not left, f"the removal has left {left}"
