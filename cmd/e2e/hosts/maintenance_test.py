#!/usr/bin/python3
"""Does what administrators do to the tutorial's hosts, under a writing client, and runs the manual's recipes."""
import argparse
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg2  # type: ignore

from host_recipes import grow_and_move, removal, replace_host, staging_copy
from hosts import (CONFIG, DATA, LAB, MAJOR, NODES, SETTINGS, SOURCE, UNIT, Host, Writer, await_health, console, isolate,
                   make_primary, others, primary, print_logs, tutorial, wait_for)
from hosts_test import Hosts, expect, expect_healthy

LOCAL_CONSOLE = "psql -XAt -h /run/pgherd -p 9999 -U postgres pgpool"


def expect_switchover(hosts: Hosts, command: str) -> None:
    """Shuts the primary's host down with a command, and leaves it off."""
    number = primary()
    with Writer(*others(number)) as writer:
        hosts[number].shut_down(command)
    kind = console("SELECT kind FROM pool_failover ORDER BY epoch DESC LIMIT 1", others(number)[0])
    assert primary(others(number)[0]) != number and kind == "promote", f"{command} has caused a {kind}"
    assert writer.closed == 0, "the client was disconnected"
    print(f"  {command}: writes paused for {writer.pause():.1f} s")


def scheduled_shutdown(hosts: Hosts) -> None:
    """Only pgherd's login is admitted before a scheduled shutdown. Without the exemption, CHECK and the error say why."""
    number = primary()
    host, peer = hosts[number], hosts[others(number)[0]]
    login = f"runuser -u pgherd -- ssh -o BatchMode=yes %s@10.0.0.{number} true"
    host.run("useradd -m -p '*' guest; install -D -o guest -m 600 ~postgres/.ssh/authorized_keys ~guest/.ssh/authorized_keys")
    peer.run(login % "guest")
    host.run("sed -i '/ # pgherd$/d' /etc/pam.d/sshd")
    expect(console("CHECK"), "before a scheduled shutdown")
    host.run("shutdown -h +4")
    wait_for("the logins to be refused", lambda: peer.run("! " + login % "postgres"))
    expect(peer.run(f"! pgherd check --connect --config {CONFIG}"), "System is going down")
    host.run("sh host-host10.sh; sh host-host10.sh")
    peer.run(login % "postgres")
    expect(peer.run("! " + login % "guest"), "System is going down")
    host.run("echo System is booting up. >/run/nologin")
    expect(peer.run("! " + login % "postgres"), "booting")
    host.run("shutdown -c")
    expect_switchover(hosts, "shutdown -h +1")
    host.power_on()


def slow_shutdown(hosts: Hosts) -> None:
    """A shutdown waits for a switchover that takes longer than systemd would wait for pgherd."""
    host = hosts[primary()]
    host.run("""pid=$(ps --user postgres --format pid,args | awk '/[c]heckpointer/ { print $1 }'); kill -STOP $pid
                systemd-run --property DefaultDependencies=no sh -c "sleep 70; kill -CONT $pid" """)
    expect_switchover(hosts, "systemctl poweroff")
    host.power_on()


LATE_WRAPPER = """wrapper=$(systemctl show --value --property=MainPID pgherd); kill -STOP $wrapper
    systemctl restart pgherd & restart=$!
    until grep -q '^ShdPnd:.*[2367abef]..$' /proc/$wrapper/status; do kill -0 $wrapper; sleep 0.1; done  # SIGUSR1 is pending.
    sleep 1; kill -CONT $wrapper; wait $restart"""


def refuse_restart(host: Host) -> None:
    host.run(f"cp -a {CONFIG} /etc/pgherd/good; echo 'pol: 1' >>{CONFIG}; ! systemctl restart pgherd; mv /etc/pgherd/good {CONFIG}")
    wait_for("the unit", lambda: host.run("systemctl is-active pgherd"), 5)
    expect(host.run("systemctl status pgherd"), "still serves clients")


def refused_restart(hosts: Hosts) -> None:
    """After a refused restart, the old process reloads, restarts, stops and crashes like any other."""
    number = primary()
    host = hosts[number]
    with Writer(number) as writer:
        host.run("rm /run/pgherd/pgherd.pid")  # Release 0.5.0 does not write it.
        refuse_restart(host)
        refuse_restart(host)
        host.run("systemctl reload pgherd; systemctl restart pgherd")
        # On a busy host, the wrapper is late. systemd must not send it SIGTERM meanwhile.
        host.run(LATE_WRAPPER)
    assert writer.errors == 0, "a write failed"
    for ending, state in {"systemctl stop pgherd": "inactive", f"runuser -u postgres -- {LOCAL_CONSOLE} -c SHUTDOWN": "inactive",
                          "kill -KILL $(cat /run/pgherd/pgherd.pid)": "active"}.items():
        refuse_restart(host)
        old = host.run("cat /run/pgherd/pgherd.pid")
        host.run(ending + " || true")
        wait_for("the exit", lambda: host.run(f"[ ! -e /proc/{old} ] && [ ! -e /run/pgherd/restart-refused ] && echo gone"))
        wait_for(f"the state {state}", lambda: host.run("systemctl is-active pgherd || true") == state)
        host.run("systemctl start pgherd")
        await_health()
    refuse_restart(host)
    expect_switchover(hosts, "systemctl poweroff")
    host.power_on()


def update_during_recovery(hosts: Hosts) -> None:
    """The update succeeds, and both it and CHECK say that the old version still runs."""
    node = NODES.index(others(primary())[0])
    host = hosts[int(console("SELECT host FROM pool_fleet WHERE role = 'leader'").rpartition(".")[2])]
    with Writer(host.number) as writer:
        console(f"DETACH NODE {node}")
        console(f"RECOVER NODE {node} REBUILD WITH (background, max_rate = '2MB')")
        expect(host.run("apt install ./pgherd_2.deb"), "the old version runs until", f"node {node} is being recovered")
        expect(console("CHECK"), "a restart was refused", "runs until pgherd is restarted")
        wait_for("the recovery", lambda: console("SELECT count(*) FROM pool_nodes WHERE status = 'up'") == "3")
        wait_for("the restart", lambda: host.run("systemctl restart pgherd; echo done"))
    assert writer.errors == 0, "a write failed"


def switch_restart(hosts: Hosts) -> None:
    """No host reaches another for a while. The primary stops cleanly under load, and returns."""
    number = primary()
    host = hosts[number]
    host.query("CREATE UNLOGGED TABLE carts AS SELECT 1")
    for seconds in 24, 29:  # After the second, TCP would not retransmit for another 20 s.
        with Writer(number) as writer:
            for each in hosts.values():
                each.plug(False)
            # This fills the WAL senders' sockets.
            host.query("SET synchronous_commit = local; DROP TABLE IF EXISTS bulk; CREATE TABLE bulk AS SELECT generate_series(1, 200000)")
            began = time.monotonic()
            wait_for("the primary to exit", lambda: host.run(f"[ ! -e {DATA}/postmaster.pid ] && echo gone"), 40)
            time.sleep(max(0.0, began + seconds - time.monotonic()))
            for each in hosts.values():
                each.plug(True)
            began = time.monotonic()
            wait_for("a write", lambda: writer.query("INSERT INTO ledger VALUES (-1) RETURNING n"))
            print(f"  after {seconds} s without a network, writes resumed in {time.monotonic() - began:.1f} s")
        assert primary() == number and host.query("TABLE carts") == "1", "the primary was replaced or has crashed"
        await_health()
    host.query("DROP TABLE carts, bulk")


def last_host(hosts: Hosts) -> None:
    """On the only surviving host, only the administrator reaches the console. Removing the package announces the held primary."""
    make_primary(10)
    host, hold = hosts[10], f"/var/lib/pgherd/{UNIT}.hold"
    for each in hosts.values():
        each.plug(False)
    for each in hosts.values():
        each.power_off()
    host.power_on()
    expect(host.run(f"systemctl status {UNIT} || true"), "may have been replaced", f"rm {hold}")
    wait_for("pgherd", lambda: host.run("systemctl is-active pgherd"))
    expect(host.run(f"cd /; timeout 20 runuser -u postgres -- {LOCAL_CONSOLE} -c 'SHOW POOL_HEALTH'"), "no leader")
    expect(host.run(f"cd /; ! runuser -u nobody -- {LOCAL_CONSOLE} -c 'SHOW POOL_NODES'"), "Peer authentication failed")
    expect(host.run(f"cd /; ! runuser -u postgres -- {LOCAL_CONSOLE.replace('pgpool', 'app')} -c 'SELECT 1'"), "no pg_hba.conf entry")
    host.run("tar -C / -cf saved.tar --exclude='*.hold' etc/pgherd var/lib/pgherd")
    for command in "apt remove pgherd", "apt purge pgherd":
        expect(host.run(command), hold)
        host.run(f"! systemctl start {UNIT}")
    expect(host.run("! sh host-host10.sh undo"), hold)
    host.run("apt install ./pgherd_1.deb; tar -C / -xf saved.tar; systemctl enable --now pgherd")
    for number in others(10):
        hosts[number].power_on()


def two_hosts_return(hosts: Hosts) -> None:
    """After a power cut, the cluster works without a standby's host, and without the primary's."""
    for missing in others(primary())[0], primary():
        with Writer() as writer, ThreadPoolExecutor() as pool:
            for each in hosts.values():
                each.plug(False)
            for each in hosts.values():
                each.power_off()
            list(pool.map(Host.power_on, [hosts[n] for n in others(missing)]))
            began = time.monotonic()
            writer.await_writes()
            print(f"  without host {missing}, writes resumed {time.monotonic() - began:.1f} s after the boot")
            hosts[missing].power_on()
            await_health()


def minor_update(hosts: Hosts) -> None:
    """The manual's rolling update, with packages that stop and start the server themselves."""
    def update(number: int) -> None:
        hosts[number].run(f"""systemctl stop {UNIT}; cd /usr/lib/postgresql/{MAJOR}/bin
                              cp postgres postgres.new; mv postgres.new postgres; sleep 3; systemctl start {UNIT}""")
        await_health()
    old = primary()
    with Writer() as writer:
        for number in others(old):
            update(number)
        make_primary(others(old)[0])
        update(old)
    assert writer.errors == 0, "a write failed"
    print(f"  writes paused for {writer.pause():.1f} s")


def full_disk(hosts: Hosts) -> None:
    """The disk with the primary's data and pgherd's state fills up. Writes go on elsewhere, and the host returns with space."""
    number = others(primary())[0]
    host = hosts[number]
    host.run(f"""systemctl stop pgherd {UNIT}; mkdir /small; mount -t tmpfs -o size=700M small /small
                 for name in postgresql pgherd; do cp -a /var/lib/$name /small; mount --bind /small/$name /var/lib/$name; done
                 systemctl start {UNIT} pgherd""")
    await_health(member=primary(others(number)[0]))
    make_primary(number)
    with Writer(*others(number)) as writer:
        host.run("cat /dev/zero >/small/ballast || true")

        def needs_wal() -> bool:
            if primary(others(number)[0]) != number:
                return True
            host.query("SELECT txid_current(), pg_switch_wal()")
            return False
        wait_for("a failover", needs_wal)
        writer.await_writes()
        host.run("rm /small/ballast")
        await_health()
    print(f"  writes paused for {writer.pause():.1f} s")


def certificates(hosts: Hosts) -> None:
    """The certificates of pgherd and the servers are renewed, and then their authority is changed, as the manual says."""
    key = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 90"

    def issue(authority: str) -> None:
        for number, host in hosts.items():
            host.run(f"""{key} -CA /shared/{authority}.crt -CAkey /shared/{authority}.key -subj /CN={host.name} \\
                             -keyout own.key -out own.crt -addext subjectAltName=IP:10.0.0.{number} -addext basicConstraints=CA:FALSE
                         install -g pgherd -m 640 own.key own.crt /etc/pgherd; install -o postgres -m 600 own.key own.crt {SETTINGS}
                         systemctl reload {UNIT}""")

    def trust(*authorities: str) -> None:
        for host in hosts.values():
            host.run("cat >/etc/pgherd/ca.crt " + " ".join(f"/shared/{name}.crt" for name in authorities))

    def serves(authority: str) -> bool:
        for number in hosts:
            psycopg2.connect(Writer(number).target, sslmode="verify-full", sslrootcert=str(LAB / f"shared/{authority}.crt")).close()
        return True

    for name in "first", "second":
        hosts[10].run(f"cd /shared; {key} -subj /CN={name} -keyout {name}.key -out {name}.crt")
    for host in hosts.values():
        host.run(f"cat >>{SETTINGS}/postgresql.conf",
                 typed=f"ssl = on\nssl_cert_file = '{SETTINGS}/own.crt'\nssl_key_file = '{SETTINGS}/own.key'\n")
    issue("first")
    trust("first")
    for host in hosts.values():
        host.run(f"cp -a {CONFIG} /etc/pgherd/plain; cat >>{CONFIG}; systemctl restart pgherd", typed="""tls:
            client: {sslmode: prefer, cert_file: own.crt, key_file: own.key}
            server: {sslmode: verify-full, ca_file: ca.crt}\n""")
    await_health()
    with Writer() as writer:
        issue("first")
        trust("first", "second")
        time.sleep(2)  # The manual promises new contents within a second.
        issue("second")
        trust("second")
        wait_for("the new certificates", lambda: serves("second"))
        console("RECONNECT ON ALL MEMBERS")
        make_primary(others(primary())[0])
    assert writer.errors == 0, "a write failed"
    for host in hosts.values():
        host.run(f"mv /etc/pgherd/plain {CONFIG}; systemctl restart pgherd")


def main() -> None:
    repeatable = (scheduled_shutdown, slow_shutdown, refused_restart, update_during_recovery, switch_restart, last_host,
                  two_hosts_return, minor_update, full_disk, certificates)
    tests = {test.__name__: test for test in (*repeatable, replace_host, staging_copy, grow_and_move, removal)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--pgherd", default=str(SOURCE / "bin/pgherd"))
    parser.add_argument("--only", nargs="+", choices=list(tests), default=list(tests))
    options = parser.parse_args()
    isolate(options.pgherd)
    hosts = tutorial()
    try:
        await_health()
        for name, test in tests.items():
            if name in options.only:
                test(hosts)
                if test in repeatable:
                    expect_healthy(hosts)
                print("ok", name)
    except Exception:
        print_logs(hosts)
        raise


if __name__ == "__main__":
    main()
