#!/usr/bin/env python3
"""Measures memory and speed with thousands of clients that differ in one custom setting."""
import argparse
import contextlib
import socket
import struct
import time

from idle import SETTLE, connected, frame
from servers import PGHERD, Peer, address, run, scratch, start_pgherd, start_postgres

SERVERS = 20
AT_ONCE = 64
SCHEMA = """
CREATE ROLE tenant;
CREATE FUNCTION this_tenant() RETURNS int LANGUAGE sql IMMUTABLE
    AS $$ SELECT current_setting('app.tenant')::int $$;
CREATE TABLE by_setting (tenant int PRIMARY KEY);
INSERT INTO by_setting SELECT generate_series(0, {tenants});
CREATE TABLE by_function (tenant int PRIMARY KEY);
INSERT INTO by_function TABLE by_setting;
ALTER TABLE by_setting ENABLE ROW LEVEL SECURITY;
ALTER TABLE by_function ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON by_setting USING (tenant = current_setting('app.tenant')::int);
CREATE POLICY own ON by_function USING (tenant = this_tenant());
GRANT SELECT ON by_setting, by_function TO tenant;
ANALYZE;
"""


def message(kind: bytes, body: bytes) -> bytes:
    return kind + struct.pack("!I", len(body) + 4) + body


def exchange(sockets: list[socket.socket], requests: list[bytes]) -> list[bytes]:
    """Sends each client its request, AT_ONCE clients at a time, and returns the value that each one gets."""
    values = []
    for start in range(0, len(sockets), AT_ONCE):
        group = sockets[start:start + AT_ONCE]
        for client, request in zip(group, requests[start:start + AT_ONCE]):
            client.sendall(request)
        values += [answer(client) for client in group]
    return values


def answer(client: socket.socket) -> bytes:
    value = b""
    while True:
        kind, body = frame(client)
        if kind == b"E":
            raise SystemExit(f"the server answered with an error: {body!r}")
        if kind == b"D":
            value = body[6:]
        if kind == b"Z":
            return value


def backend_memory(primary: Peer) -> int:
    """Returns the proportional set size of all backends of the benchmark's database, in bytes."""
    sql = "SELECT pid FROM pg_stat_activity WHERE datname = 'bench'"
    pids = run(["psql", *address(primary), "-d", "postgres", "-Atc", sql]).split()
    return sum(Peer(0, int(pid)).memory() for pid in pids)


def measure(table: str, sockets: list[socket.socket], pgherd: Peer, primary: Peer) -> None:
    name, sync = table.encode() + b"\0", message(b"S", b"")
    exchange(sockets, [message(b"P", name + b"SELECT tenant FROM " + name + b"\0\0") + sync] * len(sockets))
    requests = [message(b"B", b"\0" + name + bytes(6)) + message(b"E", bytes(5)) + sync] * len(sockets)
    exchange(sockets, requests)  # this round prepares the statement on every backend
    rounds, wrong, began = 5, 0, time.monotonic()
    for _ in range(rounds):
        wrong += sum(value != b"%d" % tenant for tenant, value in enumerate(exchange(sockets, requests)))
    rate = rounds * len(sockets) / (time.monotonic() - began)
    time.sleep(SETTLE)
    print(f"{table:12} {rate:6.0f} statements/s, {wrong} of {rounds * len(sockets)} wrong, "
          f"pgherd {pgherd.memory() / 2**20:.1f} MiB, backends {backend_memory(primary) / 2**20:.1f} MiB", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--tenants", type=int, default=10000)
    parser.add_argument("--pgherd", default=PGHERD)
    args = parser.parse_args()
    with contextlib.ExitStack() as stack:
        base = scratch(stack)
        nodes = start_postgres(stack, base, 0)
        run(["psql", *address(nodes[0]), "-d", "bench", "-qc", SCHEMA.format(tenants=args.tenants)])
        pgherd = start_pgherd(stack, base, nodes, False, SERVERS, args.pgherd)
        sockets = stack.enter_context(connected(pgherd, args.tenants))
        settings = [b"SET ROLE tenant; SET app.tenant = %d\0" % tenant for tenant in range(args.tenants)]
        exchange(sockets, [message(b"Q", sql) for sql in settings])
        for table in "by_setting", "by_function":
            measure(table, sockets, pgherd, nodes[0])


if __name__ == "__main__":
    main()
