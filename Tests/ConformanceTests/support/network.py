"""Servers in network namespaces of their own, connected by a switch that can block, drop and delay packets."""

import ctypes
import fcntl
import json
import os
import pathlib
import secrets
import shutil
import socket
import struct
import subprocess
import sys

from .cluster import Cluster, Replica
from .server import ENDS_WITH_THE_TESTS, ZooKeeper

CLONE_NEWNET = 0x40000000
TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000
LIBC = ctypes.CDLL(None, use_errno=True)


def current_namespace():
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY)


class Network:
    """Hosts 10.0.0.1 to 10.0.0.N for servers. The `with` block runs on one more host, as do its subprocesses."""

    def __init__(self, count):
        self.count, self.namespaces, self.devices = count, [], []

    def __enter__(self):
        self.original = current_namespace()
        for number in range(1, self.count + 2):
            assert LIBC.unshare(CLONE_NEWNET) == 0, "cannot create a network namespace: run the tests as root"
            self.namespaces.append(current_namespace())
            self.devices.append(os.open("/dev/net/tun", os.O_RDWR))
            fcntl.ioctl(self.devices[-1], TUNSETIFF, struct.pack("16sH22x", b"tun0", IFF_TUN | IFF_NO_PI))
            commands = f"link set lo up\naddress add 10.0.0.{number}/24 dev tun0\nlink set tun0 up\n"
            subprocess.run(["ip", "-batch", "-"], input=commands, text=True, check=True)
        program = pathlib.Path(__file__).with_name("switch.py")
        self.switch = subprocess.Popen(
            [*ENDS_WITH_THE_TESTS, sys.executable, "-I", program, *map(str, self.devices)],
            pass_fds=self.devices,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        return self

    def __exit__(self, *_):
        self.switch.communicate(timeout=10)
        assert LIBC.setns(self.original, CLONE_NEWNET) == 0
        for descriptor in (self.original, *self.namespaces, *self.devices):
            os.close(descriptor)

    def set_faults(self, **faults):
        """Replaces the faults between servers; see `switch.py`. Without arguments, heals the network."""
        print(json.dumps(faults), file=self.switch.stdin, flush=True)
        assert self.switch.stdout.readline() == "set\n"

    def wrapper(self, number):
        return ["nsenter", f"--net=/proc/{os.getpid()}/fd/{self.namespaces[number - 1]}", "--"]


class Host(Replica):
    """An aviaryd on its own host."""

    @property
    def address(self):
        return f"10.0.0.{self.number}"

    @property
    def hosts(self):
        return f"{self.address}:{self.port}"

    def server_line(self, reader):
        return f"server.{self.number}={self.address}:2888:3888"

    def command(self):
        command = super().command()
        configuration = self.folder / "zoo.cfg"
        configuration.write_text(configuration.read_text().replace("127.0.0.1", self.address))
        return self.cluster.network.wrapper(self.number) + command

    def word(self, word, seconds=5.0):
        with socket.create_connection((self.address, self.port), timeout=seconds) as connection:
            connection.sendall(word)
            return b"".join(iter(lambda: connection.recv(65536), b"")).decode()

    def figure(self, name):
        return int(dict(line.split("\t") for line in self.word(b"mntr").splitlines() if "\t" in line)[f"zk_{name}"])


class ZooKeeperHost(Host):
    """Apache ZooKeeper on its own host, with the timeouts of its sample configuration."""

    def command(self):
        self.settings = {"tickTime": 2000, "initLimit": 10, "syncLimit": 5, "admin.enableServer": "false"}
        java = [shutil.which("java"), "-Xmx256m", "-XX:+UseSerialGC", "-cp", ZooKeeper.classpath]
        main = ["org.apache.zookeeper.server.quorum.QuorumPeerMain", super().command()[-1]]
        return self.cluster.network.wrapper(self.number) + java + main

    def wait_for_announcement(self):
        pass


class NetworkedCluster(Cluster):
    """One voter on each host of a network."""

    def __init__(self, folder, network, host_type=Host):
        self.folder, self.network = pathlib.Path(folder), network
        self.replicas = [
            host_type(self.folder / f"host-{number}", self, number, 2181, 2888, False)
            for number in range(1, network.count + 1)
        ]
        secret = self.folder / "secret"
        secret.touch(mode=0o600)
        secret.write_text(secrets.token_hex(32))
        for replica in self.replicas:
            replica.settings["aviary.peerSecretFile"] = secret
