"""Hosts that boot systemd on the private network 10.0.0.0/24, and a client that measures pauses of writes.

Each host is a systemd-nspawn container with a copy-on-write view of this machine's /usr and /etc. Its disk is in memory,
so a power failure loses no unflushed data. A host is named by the last number of its address. The calling program runs
at 10.0.0.1, in namespaces that end with it.
"""
import contextlib
import os
import re
import shutil
import subprocess
import sys
import tempfile
import textwrap
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Callable, Iterable, TypeVar

import psycopg2  # type: ignore

T = TypeVar("T")

SOURCE = Path(__file__).resolve().parents[3]
LAB = Path("/run/lab")
PASSWORD = "PASSWORD"  # This is the manual's placeholder. Every role gets it.
NODES = (10, 11, 12)
MAJOR = max((int(p.parts[4]) for p in Path("/usr/lib/postgresql").glob("*/bin/postgres")), default=0)
UNIT = f"postgresql@{MAJOR}-main.service"
DATA = f"/var/lib/postgresql/{MAJOR}/main"
SETTINGS = f"/etc/postgresql/{MAJOR}/main"
CONFIG = "/etc/pgherd/pgherd.yaml"

# The hosts have the packages' files already and no mirror, so their apt only configures the packages.
APT = f"""#!/bin/sh -e
cd /shared/package
for package; do
    case $1:$package in
    install:./pgherd_*.deb)
        cp -a --remove-destination usr /
        [ -e /etc/pgherd/pgherd.yaml ] || install -D -m 640 packaged.yaml /etc/pgherd/pgherd.yaml
        sh postinstall.sh ;;
    install:postgresql-{MAJOR}) [ -d {DATA} ] || pg_createcluster {MAJOR} main --start ;;
    remove:pgherd | purge:pgherd)
        sh preremove.sh remove
        find usr -type f -printf '/%p\\n' | xargs rm -f
        sh postremove.sh "$1" ;;
    esac
done
"""

MOUNT_DISK = """
for tree in usr etc; do
    mkdir -p root/$tree $tree.changes $tree.work
    mount -t overlay -o lowerdir=/$tree,upperdir=$PWD/$tree.changes,workdir=$PWD/$tree.work lab root/$tree
done
cd root
cp -P /bin /sbin /lib* .
"""

INSTALL_SYSTEM = """
rm -rf etc/systemd/system etc/rc?.d etc/postgresql etc/pgherd etc/fstab etc/ssh etc/polkit-1/rules.d/* etc/sudoers.d/*
mkdir -p etc/ssh var/log/journal var/lib
install -d -o postgres -g postgres etc/postgresql var/lib/postgresql
systemd-id128 new >etc/machine-id
echo 'UsePAM yes' >etc/ssh/sshd_config
# All hosts share this machine's processors, and the default key exchange takes about 0.2 s of them for each login.
echo 'KexAlgorithms curve25519-sha256' >>etc/ssh/sshd_config
echo 'Subsystem sftp internal-sftp' >>etc/ssh/sshd_config
# The manual's commands use scp as root.
install -D -m 600 ../../root_key root/.ssh/id_ed25519
cp ../../root_key.pub root/.ssh/authorized_keys
printf '%s\\n' 'StrictHostKeyChecking accept-new' 'LogLevel error' >root/.ssh/config
ssh-keygen -q -N '' -t ed25519 -f etc/ssh/ssh_host_ed25519_key
SYSTEMCTL_SKIP_SYSV=1 systemctl -q --root=. enable ssh.service postgresql.service
systemctl -q --root=. mask getty.target timers.target systemd-binfmt.service ldconfig.service
"""


def sh(script: str, cwd: Path = Path("/")) -> None:
    subprocess.run(["sh", "-ec", script], check=True, cwd=cwd)


def wait_for(what: str, condition: Callable[[], T], seconds: float = 120) -> T:
    deadline, problem = time.monotonic() + seconds, ""
    while time.monotonic() < deadline:
        try:
            if result := condition():
                return result
        except (RuntimeError, OSError, psycopg2.Error) as error:
            problem = f": {error}"
            time.sleep(0.5)
        time.sleep(0.25)
    raise TimeoutError(f"gave up waiting for {what}{problem}")


def end_cgroup(group: Path) -> None:
    (group / "cgroup.kill").write_text("1")
    wait_for("the processes to exit", lambda: "populated 0" in (group / "cgroup.events").read_text())
    for directory, _, _ in os.walk(group, topdown=False):
        os.rmdir(directory)


def isolate(pgherd: str) -> None:
    """Runs the program again in new namespaces, and returns only there."""
    if os.environ.get("PGHERD_LAB") != "1" or os.getpid() != 1:
        mounts = subprocess.getoutput("findmnt --noheadings --types cgroup2 --output TARGET").split()
        if os.getuid() != 0 or not mounts or not shutil.which("systemd-nspawn") or not MAJOR:
            sys.exit("this needs root, cgroup2, and the Debian packages that scripts/setup.sh hosts installs")
        own = Path("/proc/self/cgroup").read_text().rpartition("0::")[2].strip()
        group = Path(tempfile.mkdtemp(prefix="pgherd-lab-", dir=mounts[0] + own))
        enter = 'echo 0 >"$0/cgroup.procs"; PGHERD_LAB=1 exec unshare --net --cgroup --pid --mount-proc --kill-child "$@"'
        try:
            sys.exit(subprocess.call(["sh", "-ec", enter, str(group), sys.executable, "-u", *sys.argv]))
        finally:
            end_cgroup(group)
    os.umask(0o022)
    sh("""mount -t tmpfs -o mode=755 lab /run
          mount -t tmpfs lab /sys/fs/cgroup
          mount -t cgroup2 lab /sys/fs/cgroup
          ip link set lo up
          ip link add switch address 02:aa:00:00:00:01 up type bridge
          ip address add 10.0.0.1/24 dev switch""")
    build_package(pgherd)
    sh("ssh-keygen -q -N '' -t ed25519 -f root_key", LAB)


def build_package(pgherd: str) -> None:
    package = LAB / "shared/package"  # All hosts see this directory in /shared.
    subprocess.run([str(SOURCE / "scripts/install.sh"), os.path.abspath(pgherd), str(package), "/usr"], check=True)
    for file in *SOURCE.glob("packaging/p*.sh"), SOURCE / "cmd/pgherd/packaged.yaml":
        shutil.copy(file, package)


class Host:
    def __init__(self, number: int, original: "Host | None" = None) -> None:
        """Boots a new host, or a clone of another, which is not connected to the switch."""
        self.number, self.name = number, f"host{number}"
        self.disk, self.group = LAB / self.name, Path("/sys/fs/cgroup", self.name)
        self.disk.mkdir()
        if original:
            original.copy_disk(self.disk)
        sh(MOUNT_DISK + ("" if original else INSTALL_SYSTEM), self.disk)
        files = {"usr/bin/apt": APT, "etc/hostname": self.name, "etc/hosts": f"127.0.0.1 localhost {self.name}\n"}
        for name, text in files.items():
            (self.disk / "root" / name).write_text(text)
        self.power_on(connected=not original)

    def copy_disk(self, target: Path) -> None:
        (self.group / "cgroup.freeze").write_text("1")
        wait_for("the snapshot", lambda: "frozen 1" in (self.group / "cgroup.events").read_text())
        sh(f"mkdir {target}/root; cp -a *.changes {target}; cp -a root/var root/root {target}/root", self.disk)
        (self.group / "cgroup.freeze").write_text("0")

    def power_on(self, connected: bool = True) -> None:
        name = self.name
        self.group.mkdir()
        sh(f"""flock {LAB} ip netns add {name}
               ip link add {name} {"master switch" * connected} up type veth peer eth0 netns {name} address 02:aa:00:00:00:{self.number:02}
               ip netns exec {name} sh -ec 'ip link set lo up; ip link set eth0 up; ip address add 10.0.0.{self.number}/24 dev eth0'""")
        self.container = subprocess.Popen(f"""echo 0 >{self.group}/cgroup.procs
            export SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1
            exec systemd-nspawn --quiet --boot --directory=root --machine={name} --keep-unit --register=no --link-journal=no \
                --capability=CAP_NET_ADMIN \
                --resolv-conf=off --bind={LAB}/shared:/shared --network-namespace-path=/run/netns/{name} </dev/null >console""",
                                          shell=True, cwd=self.disk)
        wait_for(f"{name} to boot", lambda: self.run("systemctl is-active multi-user.target"))

    def power_off(self) -> None:
        """Ends the host without a packet to its peers."""
        sh(f"ip link delete {self.name}")
        end_cgroup(self.group)
        self.container.wait()
        sh(f"ip netns delete {self.name}; rm -rf /run/systemd/nspawn/*/{self.name}")

    def shut_down(self, command: str = "systemctl poweroff") -> None:
        with contextlib.suppress(RuntimeError):  # The shutdown may end the command itself.
            self.run(command)
        self.container.wait(180)
        self.power_off()

    def reboot(self) -> None:
        self.shut_down()
        self.power_on()

    def plug(self, connected: bool) -> None:
        """Connects the host to the switch, or cuts it off without its noticing."""
        sh(f"ip link set {self.name} " + ("master switch" if connected else "nomaster"))

    def override_unit(self, heading: str) -> None:
        """Applies the drop-in from a section of the fleet's page, and starts pgherd with it."""
        section = (SOURCE / "docs/fleet.md").read_text().split(f"\n## {heading}\n")[1]
        self.run("""install -D -m 644 /dev/stdin /etc/systemd/system/pgherd.service.d/override.conf
                    systemctl daemon-reload; systemctl stop pgherd; systemctl start pgherd""",
                 typed=re.findall(r"```ini\n(.*?)```", section, flags=re.S)[0])

    def run(self, script: str, typed: str = "") -> str:
        """Runs a script as root, and returns its output."""
        init = Path(f"/proc/{self.container.pid}/task/{self.container.pid}/children").read_text().strip()
        enter = f'echo 0 >{self.group}/payload/init.scope/cgroup.procs; exec nsenter --all --target "$0" bash -ec "cd; $1"'
        env = {"PATH": "/usr/sbin:/usr/bin", "HOME": "/root", "LANG": "C.UTF-8", "PGPASSWORD": PASSWORD}
        done = subprocess.run(["sh", "-ec", enter, init, script], env=env, input=typed, text=True, timeout=300,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, start_new_session=True)
        if done.returncode:
            raise RuntimeError(f"on {self.name}:\n{script}\n{done.stdout}")
        return done.stdout.strip()

    def query(self, statement: str) -> str:
        """Runs a statement in the database app of this host's own server."""
        return self.run("cd /; runuser -u postgres -- psql -XAtq -v ON_ERROR_STOP=1 app", typed=statement)


def boot(numbers: Iterable[int]) -> dict[int, Host]:
    with ThreadPoolExecutor() as pool:
        return {host.number: host for host in pool.map(Host, numbers)}


def manual_section(page: str, heading: str) -> str:
    """Returns a section of the manual, for the installed version of PostgreSQL."""
    section = (SOURCE / "docs" / page).read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return re.sub(r"\b15\b", str(MAJOR), section)


def code_blocks(text: str, language: str) -> list[str]:
    return [textwrap.dedent(block) for block in re.findall(rf"```{language}\n(.*?) *```", text, flags=re.S)]


def manual_steps(page: str, heading: str) -> list[tuple[list[int], str]]:
    """Returns the hosts and the commands of each step in a section of the manual. A step is a paragraph that begins with its hosts."""
    section = manual_section(page, heading)
    parts = re.split(r"^(?:\d+\. )?On (10\.(?:[\d., ]|and)+), ", section, flags=re.M)
    steps = [([int(n) for n in re.findall(r"10\.0\.0\.(\d+)", hosts)], code_blocks(text, "sh")[0])
             for hosts, text in zip(parts[1::2], parts[2::2])]
    if len(steps) != len(code_blocks(section, "sh")):
        raise ValueError(f"each step of '{heading}' in {page} must begin with its hosts, and have one block of commands")
    return steps


def follow(hosts: dict[int, Host], steps: list[tuple[list[int], str]]) -> list[str]:
    """Runs steps, and returns the output of each on its first host."""
    outputs = []
    for numbers, script in steps:
        if "-p 9999" in script:
            wait_for("the fleet to form", lambda: primary(numbers[0]), 45)
        for number in numbers:
            output = hosts[number].run(script, typed=f"{PASSWORD}\n" * 4)
            if re.search(r"ERROR: |FATAL: |NOTICE: .*warning: ", output):
                raise RuntimeError(f"on host {number}:\n{script}\n{output}")
            if number == numbers[0]:
                outputs.append(output)
    return outputs


def tutorial_steps() -> list[tuple[list[int], str]]:
    return manual_steps("getting-started.md", "From one server to three nodes")


def boot_with_server(numbers: Iterable[int]) -> dict[int, Host]:
    """Boots hosts, and gives host 10 what the tutorial begins with."""
    hosts = boot(numbers)
    hosts[10].run(f"apt install postgresql-{MAJOR}; runuser -u postgres -- psql",
                  typed=f"CREATE USER app PASSWORD '{PASSWORD}'; CREATE DATABASE app OWNER app")
    return hosts


def tutorial() -> dict[int, Host]:
    """Boots the tutorial's hosts, and runs its commands."""
    hosts = boot_with_server(NODES)
    try:
        follow(hosts, tutorial_steps())
    except Exception:
        print_logs(hosts)
        raise
    return hosts


def console(command: str, member: int = 10) -> str:
    """Returns the rows and the notices of a console command."""
    target = f"host=10.0.0.{member} port=9999 user=postgres password={PASSWORD} dbname=pgpool connect_timeout=5"
    done = subprocess.run(["psql", "-XAtq", "-c", command, target], text=True, capture_output=True, timeout=300)
    if done.returncode:
        raise RuntimeError(f"{command}: {done.stderr}")
    return (done.stdout + done.stderr).strip()


def expect_warnings(command: str, *expected: str) -> None:
    """Runs a console command, which must give exactly these warnings."""
    warnings = re.findall(r"warning(?:: )?(.*?)(?: \([\d.]+ s\))?$", console(command), flags=re.M)
    assert warnings == list(expected), f"{command} has warned: {warnings}"


def primary(member: int = 10) -> int:
    address = console("SELECT hostname FROM pool_nodes WHERE role = 'primary' AND status = 'up'", member)
    if not address:
        raise RuntimeError(f"the member on host {member} knows no primary")
    return int(address.rpartition(".")[2])


def leader() -> int:
    return NODES["abc".index(console("SELECT name FROM pool_fleet WHERE role = 'leader'"))]


def others(number: int) -> list[int]:
    return [n for n in NODES if n != number]


def make_primary(number: int) -> None:
    if primary() != number:
        expect_warnings(f"PROMOTE NODE {NODES.index(number)}")
        await_health()


def print_logs(hosts: dict[int, Host]) -> None:
    for host in hosts.values():
        with contextlib.suppress(RuntimeError, OSError):  # The host may be off.
            print(host.name)
            print(host.run("journalctl --unit pgherd --output cat | grep ^2 | grep -v command= | tail -60"))


def await_health(nodes: int = len(NODES), member: int = 10) -> None:
    def healthy() -> bool:
        if console("SELECT count(*) FROM pool_nodes WHERE status = 'up'", member) != str(nodes):
            raise RuntimeError(console("SHOW POOL_HEALTH", member))
        rows = console("CHECK", member)
        if any(row.split("|")[1] != "ok" for row in rows.splitlines()):
            raise RuntimeError(rows)
        return True
    wait_for("a healthy cluster", healthy)


class Writer:
    """Inserts a row every 10 ms during a with block, and reconnects at once if it must. It fails if a confirmed row is lost."""

    def __init__(self, *members: int) -> None:
        addresses = ",".join(f"10.0.0.{n}" for n in members or NODES)
        self.target = f"host={addresses} port=9999 user=app password={PASSWORD} connect_timeout=2 tcp_user_timeout=3000 keepalives_idle=1"
        self.confirmed: dict[int, float] = {}  # It maps each row to the time of its confirmation.
        self.closed = self.errors = self.last = 0
        self.ending = threading.Event()
        self.thread = threading.Thread(target=self.write, daemon=True)

    def __enter__(self) -> "Writer":
        empty_ledger = "CREATE TABLE IF NOT EXISTS ledger (n int PRIMARY KEY); DELETE FROM ledger RETURNING n"
        wait_for("a connection", lambda: self.query(empty_ledger) is not None)
        self.thread.start()
        self.await_writes()
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        if not failure:
            self.await_writes()
        self.ending.set()
        if not failure:
            self.thread.join()
            # The first transaction block after a promotion runs on the primary, and CHECK warns if most reads do.
            if lost := self.confirmed.keys() - wait_for("the rows", lambda: self.query("SELECT n FROM ledger", autocommit=True)):
                raise AssertionError(f"{len(lost)} confirmed rows are lost")

    def query(self, statement: str, autocommit: bool = False) -> set[int]:
        with contextlib.closing(psycopg2.connect(self.target)) as connection, connection.cursor() as cursor:
            connection.autocommit = autocommit
            cursor.execute(statement)
            connection.commit()
            return {n for n, in cursor}

    def await_writes(self) -> None:
        goal = len(self.confirmed) + 100
        wait_for("writes", lambda: len(self.confirmed) >= goal)

    def write(self) -> None:
        connection, row = None, 0
        while not self.ending.wait(0.01):
            row += 1
            try:
                connection = connection or psycopg2.connect(self.target)
                connection.autocommit = True
                connection.cursor().execute("INSERT INTO ledger VALUES (%s)", (row,))
                self.confirmed[row], self.last = time.monotonic(), row
            except psycopg2.Error as error:
                self.errors += 1
                if connection and (connection.closed or error.pgcode == "25006"):  # The second means that it leads to a standby.
                    connection.close()
                    connection, self.closed = None, self.closed + 1
        if connection:
            connection.close()

    def pause(self) -> float:
        times = list(self.confirmed.values())
        return max(later - earlier for earlier, later in zip(times, times[1:]))
