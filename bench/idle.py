"""Measures the memory and CPU time that idle clients cost a pooler."""
import base64
import contextlib
import hashlib
import hmac
import os
import selectors
import socket
import struct
import sys
import time
from collections.abc import Callable

from servers import PASSWORD

SETTLE = 4  # Seconds to wait until a pooler has released the memory of a burst.


def idle(name, peer, clients):
    """Prints the memory per client after login and after a burst of statements, and the CPU time per login."""
    time.sleep(SETTLE)
    before, began = peer.memory(), peer.cpu()

    def each():
        time.sleep(SETTLE)
        return (peer.memory() - before) / clients / 1024

    with connected(peer, clients) as sockets:
        cpu = (peer.cpu() - began) * 1e3 / clients
        silent = each()
        burst(sockets)
        print(f"  {name:10} {silent:5.2f} KiB each, {each():.2f} KiB after a burst of statements; {cpu:.2f} ms cpu per login", flush=True)


@contextlib.contextmanager
def connected(peer, clients, database="bench"):
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(login(peer, database)) for _ in range(clients)]


def burst(sockets):
    for _ in range(3):
        ask(sockets, lambda i: f"SELECT abalance FROM pgbench_accounts WHERE aid = {i + 1}")


def ask(sockets, text):
    """Sends the query text(i) on each socket i, and then reads all replies up to ReadyForQuery. It
    examines only the start and the end of a reply, so that Python does not dominate the time."""
    room = bytearray(1 << 18)
    with selectors.DefaultSelector() as waiting:
        for i, s in enumerate(sockets):
            send(s, text(i).encode() + b"\0", b"Q")
            waiting.register(s, selectors.EVENT_READ, bytearray())
        while waiting.get_map():
            for key, _ in waiting.select():
                n, tail = key.fileobj.recv_into(room), key.data
                if n == 0 or not tail and room.startswith(b"E"):
                    sys.exit(f"{text(0)}: {bytes(room[:n]) or 'connection closed'}")
                tail[:] = tail[-6:] + room[max(0, n - 6):n]
                if tail.endswith(b"Z\0\0\0\5I"):
                    waiting.unregister(key.fileobj)


def login(peer, database):
    """Logs in with SCRAM and returns the raw socket. A driver would be too costly for thousands of clients."""
    s = socket.create_connection(("127.0.0.1", peer.port))
    s.sendall(startup_packet(database))
    answer = scram_answers()
    while True:
        typ, data = frame(s)
        if typ == b"Z":
            return s
        if typ == b"E":
            sys.exit(f"login: {data}")
        if typ == b"R" and (reply := answer(data)):
            send(s, reply)


def startup_packet(database: str) -> bytes:
    body = struct.pack("!I", 196608) + f"user\0bench\0database\0{database}\0\0".encode()
    return struct.pack("!I", len(body) + 4) + body


def scram_answers() -> Callable[[bytes], bytes]:
    """Returns a function that answers the authentication messages of one login. Not all of them need an answer."""
    bare = f"n=,r={base64.b64encode(os.urandom(18)).decode()}"

    def answer(data: bytes) -> bytes:
        code = struct.unpack("!I", data[:4])[0]
        if code == 10:
            first = b"n,," + bare.encode()
            return b"SCRAM-SHA-256\0" + struct.pack("!I", len(first)) + first
        if code != 11:
            return b""
        said = data[4:].decode()
        parts = dict(p.split("=", 1) for p in said.split(","))
        salted = salted_password(base64.b64decode(parts["s"]), int(parts["i"]))
        key = hmac.digest(salted, b"Client Key", "sha256")
        final = f"c=biws,r={parts['r']}"
        signature = hmac.digest(hashlib.sha256(key).digest(), f"{bare},{said},{final}".encode(), "sha256")
        proof = base64.b64encode(bytes(a ^ b for a, b in zip(key, signature))).decode()
        return f"{final},p={proof}".encode()

    return answer


SALTED = {}


def salted_password(salt, iterations):
    if (salt, iterations) not in SALTED:
        SALTED[salt, iterations] = hashlib.pbkdf2_hmac("sha256", PASSWORD.encode(), salt, iterations)
    return SALTED[salt, iterations]


def send(s, body, typ=b"p"):
    s.sendall(typ + struct.pack("!I", len(body) + 4) + body)


def frame(s):
    head = exactly(s, 5)
    return head[:1], exactly(s, struct.unpack("!I", head[1:])[0] - 4)


def exactly(s, n):
    data = b""
    while len(data) < n:
        more = s.recv(n - len(data))
        if not more:
            sys.exit("login: connection closed")
        data += more
    return data
