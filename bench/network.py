"""Simulates a network between the poolers and the nodes, with a relay on 127.0.0.1 that delays and counts."""
import collections
import contextlib
import multiprocessing
import select
import socket
import time

from servers import Peer


class Network:
    """Relays to the given nodes, and adds a delay to every round trip. Its attribute nodes replaces them."""

    def __init__(self, stack: contextlib.ExitStack, nodes: list[Peer], delay_ms: float) -> None:
        listeners = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in nodes]
        self.nodes = [Peer(listener.getsockname()[1], 0) for listener in listeners]
        forking = multiprocessing.get_context("fork")
        self.counts = forking.RawArray("q", len(nodes))
        process = forking.Process(target=self.relay, args=(listeners, [n.port for n in nodes], delay_ms / 2000), daemon=True)
        process.start()
        stack.callback(process.join)
        stack.callback(process.terminate)

    def round_trips(self) -> list[int]:
        """Returns how many requests each node has received. A request is what is sent between two replies."""
        return list(self.counts)

    def relay(self, listeners: list[socket.socket], ports: list[int], one_way: float) -> None:
        other_end: dict[socket.socket, socket.socket] = {}  # It has the sockets that are still being read.
        node_of: dict[socket.socket, int] = {}  # It has the poolers' sockets.
        unanswered: set[socket.socket] = set()  # It has the poolers' sockets that have sent a request.
        in_flight: collections.deque[tuple[float, socket.socket, bytes]] = collections.deque()
        while True:
            # Unlike poll and epoll, select takes timeouts of less than a millisecond.
            timeout = max(in_flight[0][0] - time.monotonic(), 0) if in_flight else None
            for ready in select.select([*listeners, *other_end], [], [], timeout)[0]:
                if ready in listeners:
                    node = listeners.index(ready)
                    pooler, server = ready.accept()[0], socket.create_connection(("127.0.0.1", ports[node]))
                    for each in pooler, server:
                        each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    other_end[pooler], other_end[server], node_of[pooler] = server, pooler, node
                elif ready in other_end:
                    data, to = receive(ready), other_end[ready]
                    in_flight.append((time.monotonic() + one_way, to, data))
                    if not data:
                        ready.close()
                        for each in ready, to:
                            del other_end[each]
                            node_of.pop(each, None)
                            unanswered.discard(each)
                    elif ready not in node_of:
                        unanswered.discard(to)
                    elif ready not in unanswered:
                        unanswered.add(ready)
                        self.counts[node_of[ready]] += 1
            while in_flight and in_flight[0][0] <= time.monotonic():
                deliver(*in_flight.popleft()[1:])


def receive(source: socket.socket) -> bytes:
    """Returns the available data, or none if the connection has ended."""
    try:
        return source.recv(1 << 16)
    except OSError:
        return b""


def deliver(to: socket.socket, data: bytes) -> None:
    """Sends data, or closes the connection if there is none."""
    with contextlib.suppress(OSError):
        if data:
            to.sendall(data)
        else:
            to.close()
