"""Starts temporary PostgreSQL servers and poolers for the benchmarks, on free ports of 127.0.0.1."""
import concurrent.futures
import contextlib
import functools
import os
import pathlib
import pwd
import re
import resource
import secrets
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable

TICKS = os.sysconf("SC_CLK_TCK")
USER, PASSWORD = "bench", "bench"
MAX_CLIENTS = 11000
PGHERD = str(pathlib.Path(__file__).resolve().parent.parent / "bin" / "pgherd")


class Peer:
    """A process that listens on a port."""

    def __init__(self, port, pid):
        self.port, self.pid = port, pid

    def cpu(self):
        """Returns the CPU time of the process and its children, in seconds."""
        spent = sum(stat(self.pid)[11:15])  # utime, stime, and those of children that have exited
        return (spent + sum(sum(s[11:13]) for s in children(self.pid))) / TICKS

    def memory(self):
        """Returns the proportional set size of the process, in bytes."""
        text = pathlib.Path(f"/proc/{self.pid}/smaps_rollup").read_text()
        return int(re.search(r"^Pss: +(\d+)", text, re.M)[1]) * 1024


def stat(pid):
    """Returns the fields of /proc/PID/stat after the command name. Numeric fields are converted to int."""
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return [int(f) if f.lstrip("-").isdigit() else f for f in fields]


def children(pid):
    for entry in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if (s := stat(entry.name))[1] == pid:
                yield s


# WARM fills a standby's shared buffers; those of the primary are already filled by pgbench -i. It uses
# an index scan, because a sequential scan would cache only a small part of a large table.
WARM = "set enable_seqscan = off; set enable_bitmapscan = off; select count(abalance) from pgbench_accounts where aid > 0"
# SLOW_READ defines a read that takes 5 ms without using the processor, like one that waits for a disk.
SLOW_READ = """CREATE FUNCTION slow_read(int) RETURNS int STABLE LANGUAGE plpgsql
AS 'BEGIN PERFORM pg_sleep(0.005); RETURN (SELECT abalance FROM pgbench_accounts WHERE aid = $1); END'"""

# DOCUMENTS is a table as applications have them, with a trigger, a function that reads it, and a policy.
DOCUMENTS = """CREATE TABLE documents AS SELECT id, 7 AS team, 0 AS revision, now() AS changed FROM generate_series(1, 10000) id;
ALTER TABLE documents ADD PRIMARY KEY (id), ENABLE ROW LEVEL SECURITY;
CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.changed := now(); RETURN NEW; END $$;
CREATE TRIGGER stamp BEFORE UPDATE ON documents FOR EACH ROW EXECUTE FUNCTION stamp();
CREATE FUNCTION revision_of(wanted int) RETURNS int STABLE LANGUAGE plpgsql
AS $$ DECLARE found int; BEGIN SELECT revision INTO found FROM documents WHERE id = wanted; RETURN found; END $$;
CREATE FUNCTION current_team() RETURNS int STABLE LANGUAGE sql AS $$ SELECT current_setting('request.team')::int $$;
CREATE POLICY same_team ON documents USING (team = current_team());
CREATE ROLE member; GRANT SELECT ON documents TO member; ANALYZE documents"""


def scratch(stack):
    """Returns a temporary directory for all servers, and raises the open file limit to the hard limit."""
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    base = stack.enter_context(tempfile.TemporaryDirectory(prefix="pgherd-bench-"))
    os.chmod(base, 0o755)
    return base


def start_postgres(stack, base, standbys, fsync="off"):
    """Starts a primary and its streaming standbys, with the data in shared buffers, and returns their Peers."""
    os.mkdir(f"{base}/pg")
    own(f"{base}/pg", "postgres")
    bindir = newest_postgres()
    primary = Peer(free_port(), 0)
    make_primary(bindir, base)
    start_node(stack, bindir, base, 0, primary.port, fsync)
    run(["psql", *address(primary), "-d", "postgres", "-qc", "create database bench"])
    run(pgbench(primary, "-i", "-q", "-s", "10"))
    run(["psql", *address(primary), "-d", "bench", "-qc", SLOW_READ, "-c", DOCUMENTS])
    nodes = [primary]
    for i in range(1, standbys + 1):
        as_postgres([f"{bindir}/pg_basebackup", *address(primary), "-D", f"{base}/pg/data{i}", "-R", "-c", "fast"])
        nodes.append(Peer(free_port(), 0))
        start_node(stack, bindir, base, i, nodes[i].port, fsync)
        run(["psql", *address(nodes[i]), "-d", "bench", "-qc", WARM])
    return nodes


def make_primary(bindir, base):
    pathlib.Path(base, "password").write_text(PASSWORD)
    as_postgres([f"{bindir}/initdb", "-D", f"{base}/pg/data0", "-U", USER, f"--pwfile={base}/password", "-A", "scram-sha-256", "-E", "UTF8", "--locale=C", "-N"])


def start_node(stack, bindir, base, i, port, fsync):
    options = f"-c listen_addresses=127.0.0.1 -c port={port} -c unix_socket_directories= -c max_connections=300 -c shared_buffers=256MB -c fsync={fsync}"
    stack.callback(as_postgres, [f"{bindir}/pg_ctl", "-D", f"{base}/pg/data{i}", "-m", "immediate", "-w", "stop"])
    as_postgres([f"{bindir}/pg_ctl", "-D", f"{base}/pg/data{i}", "-l", f"{base}/pg/log{i}", "-o", options, "-w", "start"])


def newest_postgres():
    found = sorted(pathlib.Path("/usr/lib/postgresql").glob("*/bin/initdb"), key=lambda p: int(p.parts[-3]))
    if not found:
        sys.exit("PostgreSQL is missing: scripts/setup.sh installs it")
    return str(found[-1].parent)


def start_other(stack, base, nodes, tls, size, name, cache=False, prepared=True):
    """Starts PgBouncer, Odyssey or Pgpool-II, as identified by its --version. Returns its name and its Peer.

    prepared says whether the clients will use named prepared statements.
    """
    program = installed(name)
    said = subprocess.run([program, "--version"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True).stdout
    starters = {"pgbouncer": functools.partial(start_pgbouncer, prepared=prepared), "odyssey": start_odyssey,
                "pgpool": functools.partial(start_pgpool, cache=cache)}
    for kind, start in starters.items():
        if kind in said.lower():
            print(said.splitlines()[0], flush=True)
            return kind, start(stack, base, nodes, tls, size, program)
    sys.exit(f"{program} is not PgBouncer, Odyssey or Pgpool-II: --version printed {said!r}")


def start_pgbouncer(stack, base, nodes, tls, size, program, prepared=True, secret=PASSWORD):
    port = free_port()
    mode = "session" if prepared and old_pgbouncer(program) else "transaction"
    encryption = f"""client_tls_sslmode = require
client_tls_cert_file = {base}/tls.crt
client_tls_key_file = {base}/tls.key
"""
    hand_over(base, "userlist.txt", f'"{USER}" "{secret}"\n')
    hand_over(base, "pgbouncer.log", "")
    hand_over(base, "pgbouncer.ini", f"""[databases]
bench = host=127.0.0.1 port={nodes[0].port}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = {port}
listen_backlog = 4096
unix_socket_dir =
auth_type = scram-sha-256
auth_file = {base}/userlist.txt
pool_mode = {mode}
default_pool_size = {size}
max_client_conn = {MAX_CLIENTS}
logfile = {base}/pgbouncer.log
admin_users = {USER}
ignore_startup_parameters = extra_float_digits
{encryption if tls else ""}""")
    return spawn(stack, unprivileged([program, "-q", f"{base}/pgbouncer.ini"]), port)


def old_pgbouncer(program):
    """Reports whether PgBouncer is older than 1.21, and so needs session mode for prepared statements."""
    text = subprocess.run([program, "--version"], capture_output=True, text=True).stdout
    major, minor = map(int, re.search(r"PgBouncer (\d+)\.(\d+)", text).groups())
    return (major, minor) < (1, 21)


def start_odyssey(stack, base, nodes, tls, size, program):
    port = free_port()
    encryption = f'tls "require"\ntls_cert_file "{base}/tls.crt"\ntls_key_file "{base}/tls.key"\n'
    hand_over(base, "odyssey.conf", f"""locks_dir "{base}/pg"
log_format "%m\\n"
log_session no
log_stats no
workers 1
client_max {MAX_CLIENTS}
listen {{
host "127.0.0.1"
port {port}
{encryption if tls else ""}}}
storage "primary" {{
type "remote"
host "127.0.0.1"
port {nodes[0].port}
}}
database "bench" {{
user "{USER}" {{
authentication "scram-sha-256"
password "{PASSWORD}"
storage "primary"
storage_password "{PASSWORD}"
pool "transaction"
pool_size {size}
pool_discard no
pool_reserve_prepared_statement yes
}}
}}
""")
    return spawn(stack, unprivileged([program, f"{base}/odyssey.conf"]), port)


def start_pgpool(stack, base, nodes, tls, size, program, cache):
    port = free_port()
    backends = "".join(f"backend_hostname{i} = '127.0.0.1'\nbackend_port{i} = {n.port}\nbackend_weight{i} = 1\n" for i, n in enumerate(nodes))
    encryption = f"ssl = on\nssl_cert = '{base}/tls.crt'\nssl_key = '{base}/tls.key'\n"
    hand_over(base, "pcp.conf", "")
    hand_over(base, "pool_passwd", f"{USER}:TEXT{PASSWORD}\n")
    hand_over(base, "pool_hba.conf", "host all all 127.0.0.1/32 scram-sha-256\n")
    hand_over(base, "pgpool.conf", f"""listen_addresses = '127.0.0.1'
port = {port}
unix_socket_directories = '{base}/pg'
pcp_listen_addresses = ''
pcp_socket_dir = '{base}/pg'
backend_clustering_mode = 'streaming_replication'
{backends}enable_pool_hba = on
pool_passwd = 'pool_passwd'
num_init_children = {size + 10}
max_pool = 1
load_balance_mode = on
sr_check_user = '{USER}'
sr_check_password = '{PASSWORD}'
health_check_period = 0
memory_cache_enabled = {"on" if cache else "off"}
memqcache_oiddir = '{base}/pg/oids'
pid_file_name = '{base}/pg/pgpool.pid'
logdir = '{base}/pg'
work_dir = '{base}/pg'
{encryption if tls else ""}""")
    command = [program, "-n", "-f", f"{base}/pgpool.conf", "-a", f"{base}/pool_hba.conf", "-F", f"{base}/pcp.conf"]
    return spawn(stack, unprivileged(command), port)


def start_pgherd(stack, base, nodes, tls, size, program, pool="", more="", zone=None):
    """Starts pgherd. With zone, each node has a zone of its own, and pgherd is in that of the node with this number."""
    port = free_port()
    listed = "".join(f"  - {{host: 127.0.0.1, port: {n.port}{'' if zone is None else f', zone: z{i}'}}}\n" for i, n in enumerate(nodes))
    if zone is not None:
        more += f"\nzone: z{zone}"
    encryption = f"tls: {{client: {{sslmode: require, cert_file: {base}/tls.crt, key_file: {base}/tls.key}}}}\n"
    hand_over(base, "users.txt", f'"{USER}" "{PASSWORD}"\n')
    pathlib.Path(base, "pgherd.yaml").write_text(f"""listen: ["127.0.0.1:{port}"]
nodes:
{listed}monitor: {{user: {USER}, password: {PASSWORD}, database: postgres}}
auth: {{type: scram-sha-256, users_file: users.txt}}
pool: {{mode: transaction, size: {size}, max_clients: {MAX_CLIENTS}, {pool}}}
state_dir: {base}/state
console: {{admin_users: [{USER}]}}
{more}
{encryption if tls else ""}""")
    return spawn(stack, [program, "serve", "--config", f"{base}/pgherd.yaml"], port)


def start_fleet(base: str, start_member: Callable[[str], Peer]) -> list[Peer]:
    """Starts three members with the tutorial's routing. start_member gets the lines for a member's file."""
    key = pathlib.Path(base, "fleet.key")
    key.touch(0o600)
    key.write_text(secrets.token_hex(32))
    members = ", ".join(f"{member}: '127.0.0.1:{free_port()}'" for member in "abc")
    files = ["failover: {auto: false}\nrouting: {see_outside_writes: false}\n"
             f"fleet: {{name: {member}, members: {{{members}}}, secret_file: {key}}}" for member in "abc"]
    with concurrent.futures.ThreadPoolExecutor() as threads:  # A fleet forms only when all members run.
        return list(threads.map(start_member, files))


def make_certificate(base):
    run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=localhost",
         "-keyout", f"{base}/tls.key", "-out", f"{base}/tls.crt"])
    for name in ("tls.key", "tls.crt"):
        own(f"{base}/{name}", "postgres")


def installed(name):
    """Returns the path of a program that is given by name or by path."""
    program = shutil.which(name) or f"/usr/sbin/{name}"
    if not os.access(program, os.X_OK):
        package = {"pgpool": "pgpool2"}.get(name, name)
        sys.exit(f"{name} is missing" + ("" if "/" in name else f": apt-get install {package}"))
    return program


def spawn(stack, command, port):
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    stack.callback(stop, process)
    peer = Peer(port, process.pid)
    for _ in range(200):
        if subprocess.run(["psql", *address(peer), "-d", "bench", "-qAtc", "select 1"], env=environment(), capture_output=True).returncode == 0:
            return peer
        time.sleep(0.05)
    sys.exit(f"{command[0]} does not accept connections")


def stop(process):
    process.terminate()
    try:
        process.wait(10)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()


def free_port():
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        return s.getsockname()[1]


def hand_over(base, name, text):
    pathlib.Path(base, name).write_text(text)
    own(f"{base}/{name}", "postgres")


def own(path, user):
    if os.geteuid() == 0:
        entry = pwd.getpwnam(user)
        os.chown(path, entry.pw_uid, entry.pw_gid)


def unprivileged(command):
    """Makes root run a command as postgres, because PostgreSQL, PgBouncer and Pgpool-II refuse to run as root."""
    if os.geteuid() == 0:
        return ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups", *command]
    return command


def as_postgres(command):
    run(unprivileged(command))


def environment():
    """Returns the environment for clients, which use TLS if the server offers it."""
    return {**os.environ, "PGPASSWORD": PASSWORD, "PGSSLMODE": "prefer"}


def address(peer):
    return ["-h", "127.0.0.1", "-p", str(peer.port), "-U", USER]


def pgbench(peer, *options):
    return ["pgbench", *address(peer), *options, "bench"]


def run(command):
    done = subprocess.run(command, env=environment(), capture_output=True, text=True)
    if done.returncode:
        sys.exit(f"{' '.join(command)}: {done.stderr.strip() or done.stdout.strip()}")
    return done.stdout
