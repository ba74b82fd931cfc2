"""Loopback proxies that stall or break the connections between servers, or between a client and its server."""

import contextlib
import itertools
import socket
import threading

from .cluster import Cluster, Replica
from .server import free_port


def shut_down(*sockets: socket.socket):
    for each in sockets:
        with contextlib.suppress(OSError):
            each.shutdown(socket.SHUT_RDWR)


class Link:
    """Forwards a port of its own to another port of 127.0.0.1."""

    def __init__(self, target_port: int):
        self.target_port, self.port = target_port, free_port()
        self.is_cut = False
        # Sees all forwarded bytes, and returns those to send in their place.
        self.filter = lambda data: data
        self.flowing = threading.Event()
        self.flowing.set()
        self.sockets: set[socket.socket] = set()
        self.listener = socket.create_server(("127.0.0.1", self.port))
        threading.Thread(target=self._accept, daemon=True).start()

    def stall(self):
        """Delays all bytes and loses none, as TCP does while a network drops packets."""
        self.flowing.clear()

    def cut(self):
        """Ends all connections, and every new one."""
        self.is_cut = True
        shut_down(*list(self.sockets))

    def heal(self):
        self.is_cut = False
        self.flowing.set()

    def close(self):
        self.cut()
        self.flowing.set()
        shut_down(self.listener)
        self.listener.close()

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=(self.listener.accept()[0],), daemon=True).start()

    def _serve(self, near: socket.socket):
        with contextlib.suppress(OSError), near, socket.create_connection(("127.0.0.1", self.target_port)) as far:
            self.sockets.update((near, far))
            if not self.is_cut:
                replies = threading.Thread(target=self._forward, args=(far, near), daemon=True)
                replies.start()
                self._forward(near, far)
                replies.join()
            self.sockets.difference_update((near, far))

    def _forward(self, source: socket.socket, sink: socket.socket):
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                self.flowing.wait()
                sink.sendall(self.filter(data))
        self.flowing.wait()
        shut_down(source, sink)


class LinkedCluster(Cluster):
    """A cluster in which each server reaches each peer through a link of its own."""

    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        self.links = {(source, target): Link(target.peer_port) for source, target in itertools.permutations(self, 2)}
        for (source, target), link in self.links.items():
            source.detours[target.number] = link.port

    def links_of(self, replica: Replica) -> list[Link]:
        return [link for ends, link in self.links.items() if replica in ends]

    def stall(self, replica: Replica):
        for link in self.links_of(replica):
            link.stall()

    def cut(self, replica: Replica):
        for link in self.links_of(replica):
            link.cut()

    def heal(self):
        for link in self.links.values():
            link.heal()

    def __exit__(self, *details):
        super().__exit__(*details)
        for link in self.links.values():
            link.close()
