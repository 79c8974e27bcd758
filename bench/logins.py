#!/usr/bin/env python3
"""Measures thousands of simultaneous logins with TLS and SCRAM, and what they cost the clients that are connected."""
import argparse
import asyncio
import contextlib
import multiprocessing
import multiprocessing.connection
import ssl
import struct
import time

from idle import scram_answers, startup_packet
from migration import ask
from servers import PGHERD, Peer, installed, make_certificate, scratch, start_pgbouncer, start_pgherd, start_postgres

SERVERS, PATIENCE = 20, 120
SSL_REQUEST = struct.pack("!II", 8, 80877103)
TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
TLS.check_hostname, TLS.verify_mode = False, ssl.CERT_NONE


class Client:
    """A connection with TLS. It encrypts in memory, so that all first messages can be ready before any is sent."""

    def __init__(self) -> None:
        self.incoming, self.outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.tls = TLS.wrap_bio(self.incoming, self.outgoing)
        with contextlib.suppress(ssl.SSLWantReadError):
            self.tls.do_handshake()

    async def exchange(self) -> None:
        self.writer.write(self.outgoing.read())
        if not (data := await self.reader.read(1 << 16)):
            raise ConnectionError("the connection was closed")
        self.incoming.write(data)

    async def read(self, size: int) -> bytes:
        data = b""
        while len(data) < size:
            try:
                data += self.tls.read(size - len(data))
            except ssl.SSLWantReadError:
                await self.exchange()
        return data

    async def request(self, message: bytes) -> None:
        """Sends a message, and reads up to ReadyForQuery."""
        self.tls.write(message)
        answer = scram_answers()
        while True:
            kind, size = struct.unpack("!cI", await self.read(5))
            body = await self.read(size - 4)
            if kind == b"E":
                raise ConnectionError(body)
            if kind == b"Z":
                return
            if kind == b"R" and (reply := answer(body)):
                self.tls.write(b"p" + struct.pack("!I", len(reply) + 4) + reply)

    async def query(self) -> None:
        await self.request(b"Q\0\0\0\x0dSELECT 1\0")

    async def log_in(self, port: int) -> None:
        self.reader, self.writer = await asyncio.open_connection("127.0.0.1", port)
        self.writer.write(SSL_REQUEST)
        await self.reader.readexactly(1)
        while not self.tls.version():
            await self.exchange()
            with contextlib.suppress(ssl.SSLWantReadError):
                self.tls.do_handshake()
        await self.request(startup_packet("bench"))
        await self.query()


async def keep_querying(port: int, pipe: multiprocessing.connection.Connection) -> None:
    """Sends a query every 5 ms until the pipe has a message, and answers with the sorted latencies in milliseconds."""
    client, times = Client(), []
    await client.log_in(port)
    pipe.send("connected")
    while not pipe.poll(0.005):
        began = time.monotonic()
        await client.query()
        times.append((time.monotonic() - began) * 1000)
    pipe.send(sorted(times))


async def log_in_all(port: int, clients: list[Client]) -> list[BaseException]:
    logins = [asyncio.wait_for(c.log_in(port), PATIENCE) for c in clients]
    results = await asyncio.gather(*logins, return_exceptions=True)
    for client, failure in zip(clients, results):
        if not failure:
            client.writer.close()
    return [failure for failure in results if failure]


def measure(name: str, pooler: Peer, count: int) -> None:
    clients = [Client() for _ in range(count)]
    ours, theirs = multiprocessing.Pipe()
    connected = multiprocessing.get_context("fork").Process(
        target=lambda: asyncio.run(keep_querying(pooler.port, theirs)), daemon=True)
    connected.start()
    theirs.close()
    ours.recv()
    began, cpu = time.monotonic(), pooler.cpu()
    failures = asyncio.run(log_in_all(pooler.port, clients))
    took = time.monotonic() - began
    ours.send("stop")
    times = ours.recv()
    connected.join()
    print(f"{name:10} {took:.1f} s, {pooler.cpu() - cpu:.1f} s cpu, {len(failures)} failed {failures[:1] or ''}\n"
          f"{'':10} a connected client: {len(times)} queries, p99 {times[len(times) * 99 // 100]:.0f} ms, "
          f"slowest {times[-1]:.0f} ms", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--clients", type=int, default=5000)
    parser.add_argument("--against", default="pgbouncer")
    parser.add_argument("--pgherd", default=PGHERD)
    args = parser.parse_args()
    with contextlib.ExitStack() as stack:
        base = scratch(stack)
        make_certificate(base)
        nodes = start_postgres(stack, base, 1)
        pgherd = start_pgherd(stack, base, nodes, True, SERVERS, args.pgherd)
        measure("pgherd", pgherd, args.clients)
        checks = "SELECT sum(fail_count) || ' failed health checks, the slowest took ' || max(max_duration) || ' ms'"
        print(f"{'':10}", ask(pgherd, checks + " FROM pool_health_check_stats", "pgpool"))
        # From a plain password, PgBouncer would derive a new secret for each login.
        secret = ask(nodes[0], "SELECT passwd FROM pg_shadow WHERE usename = user")
        other = start_pgbouncer(stack, base, nodes, True, SERVERS, installed(args.against), False, secret)
        measure("pgbouncer", other, args.clients)


if __name__ == "__main__":
    main()
