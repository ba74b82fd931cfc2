"""Stands in for the network plugin, CoreDNS and kube-proxy, in a network namespace without an outside link."""

import contextlib
import itertools
import os
import select
import socket
import socketserver
import struct
import subprocess
import threading

from ..network import CLONE_NEWNET, LIBC, current_namespace
from .control_plane import SERVICE_RANGE

GATEWAY = "10.0.0.1"
NUMBERS = itertools.count(1)


def entering(namespace):
    return ["nsenter", f"--net=/proc/{os.getpid()}/fd/{namespace}", "--"]


def ip(*commands, wrapper=()):
    subprocess.run([*wrapper, "ip", "-batch", "-"], input="\n".join(commands) + "\n", text=True, check=True)


@contextlib.contextmanager
def new_namespace():
    """Moves this thread, and the threads and processes that it starts."""
    original = current_namespace()
    assert LIBC.unshare(CLONE_NEWNET) == 0, "cannot create a network namespace: run the tests as root"
    try:
        ip("link set lo up")
        yield original
    finally:
        assert LIBC.setns(original, CLONE_NEWNET) == 0
        os.close(original)


@contextlib.contextmanager
def node_network():
    with new_namespace():
        ip(
            "link add name pods address 02:00:00:00:00:01 up type bridge",
            f"address add {GATEWAY}/16 dev pods",
            f"route add local {SERVICE_RANGE} dev lo",
        )
        yield


class Interface:
    """A pod's network namespace. Every pod gets an address that no earlier pod had."""

    def __init__(self):
        number = next(NUMBERS)
        self.address, self.port = f"10.0.1.{number}", f"pod{number}"
        with new_namespace() as node:
            self.namespace = current_namespace()
            ip(
                f"link add name eth0 up type veth peer name {self.port} netns /proc/{os.getpid()}/fd/{node}",
                f"address add {self.address}/16 dev eth0",
                f"route add default via {GATEWAY}",
            )
        self.wrapper = entering(self.namespace)

    def connect(self):
        ip(f"link set {self.port} master pods up")

    def route(self, action, other):
        """Adds or deletes a route that discards all packets to another pod."""
        ip(f"route {action} blackhole {other.address}", wrapper=self.wrapper)

    def close(self):
        ip(f"link delete {self.port}")
        os.close(self.namespace)


@contextlib.contextmanager
def serving(server):
    with server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


class NameServer(socketserver.UDPServer):
    def __init__(self, resolve):
        super().__init__((GATEWAY, 53), None)
        self.resolve = resolve

    def finish_request(self, request, client):
        query, labels, end = request[0], [], 12
        while length := query[end]:
            labels.append(query[end + 1 : end + 1 + length].decode())
            end += 1 + length
        address, answer = self.resolve(".".join(labels)), b""
        if address and query[end + 1 : end + 3] == b"\0\1":
            answer = struct.pack(">HHHIH", 0xC00C, 1, 1, 5, 4) + socket.inet_aton(address)
        header = struct.pack(">5H", 0x8580 if address else 0x8583, 1, bool(answer), 0, 0)
        self.socket.sendto(query[:2] + header + query[12 : end + 5] + answer, client)


class ServiceProxy(socketserver.ThreadingTCPServer):
    """Forwards connections to the endpoints in turn."""

    allow_reuse_address = daemon_threads = True

    def __init__(self, address, endpoints=()):
        super().__init__(address, None)
        self.endpoints, self.turns = endpoints, itertools.count()

    def finish_request(self, client, _):
        if not (endpoints := self.endpoints):
            return
        target = endpoints[next(self.turns) % len(endpoints)]
        with contextlib.suppress(OSError), socket.create_connection(target, timeout=3) as server:
            other = {client: server, server: client}
            for end in other:
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while True:
                for source in select.select(list(other), [], [])[0]:
                    if not (data := source.recv(65536)):
                        return
                    other[source].sendall(data)
