"""Whole servers lose their power under load: the file system discards everything that was not synced."""

import contextlib
import fcntl
import itertools
import os
import random
import struct
import subprocess
import threading
import time

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import KazooException
from kazoo.handlers.threading import KazooTimeoutError

from support.cluster import Cluster
from support.disk import SmallDisk
from support.server import Aviary
from support.slow_disk import SlowDisks

pytestmark = pytest.mark.campaign
EXT4_IOC_SHUTDOWN, WITHOUT_FLUSH = 0x8004587D, 2


class VolatileDisk(SmallDisk):
    """An ext4 file system on a loop device, in a mount namespace that ends with the test."""

    def __init__(self, folder):
        super().__init__(folder / "disk", 1 << 20)
        self.image = folder / "disk.image"
        subprocess.run(["mkfs.ext4", "-q", self.image, "2G"], check=True)
        self.mount()

    def mount(self):
        subprocess.run([*self.wrapper, "mount", "-o", "loop", self.image, self.folder], check=True)

    def cut_power(self, servers):
        descriptor = os.open(self.view, os.O_RDONLY)
        fcntl.ioctl(descriptor, EXT4_IOC_SHUTDOWN, struct.pack("I", WITHOUT_FLUSH))
        os.close(descriptor)
        for server in servers:
            server.kill()
        subprocess.run([*self.wrapper, "umount", self.folder], check=True)
        self.mount()


def create_until_failure(client, prefix, acknowledged, pause):
    with contextlib.suppress(KazooException, KazooTimeoutError):
        for number in itertools.count():
            name = f"{prefix}-{number}"
            client.create_async(f"/{name}", name.encode() * 20).get(timeout=2)
            acknowledged.add(name)
            time.sleep(random.uniform(0, pause))


def lost_writes(servers, disk, rounds, slow_disks=None):
    """The acknowledged creates that are missing at any server after power cuts at random times.

    With `slow_disks`, the writers are independent and the syncs overlap.
    """
    pause, overlap_count = 0.03 if slow_disks else 0, 0
    chance, acknowledged, lost = random.Random(rounds), set(), set()
    for number, server in enumerate(servers, 1):
        server.data = disk.folder / str(number)
        (disk.view / str(number)).mkdir(mode=0o700)
        (disk.view / str(number) / "myid").write_text(f"{number}\n")
    subprocess.run([*disk.wrapper, "sync", "--file-system", disk.folder], check=True)
    for round_number in range(rounds + 1):
        for server in servers:
            server.launch(wrapper=disk.wrapper)
        for server in servers:
            server.wait_until_serving()
        clients = [KazooClient(hosts=server.hosts) for server in servers]
        for client in clients:
            client.start()
            client.sync("/")
            lost |= acknowledged - set(client.get_children("/"))
        if slow_disks:
            slow_disks.set_sync_time(0.02)
        writers = [
            threading.Thread(target=create_until_failure, args=(client, f"{round_number}-{index}", acknowledged, pause))
            for index, client in enumerate(clients * 4)
        ]
        for writer in writers:
            writer.start()
        time.sleep(chance.uniform(0.2, 1))
        overlap_count += sum(server.figure("log_overlap_count") for server in servers)
        disk.cut_power(servers)
        if slow_disks:
            slow_disks.set_sync_time(0)
        for writer in writers:
            writer.join()
        for client in clients:
            client.stop()
            client.close()
    assert len(acknowledged) > 10 * rounds
    assert overlap_count > rounds or not slow_disks
    return lost


@pytest.mark.parametrize("is_slow", [False, True])
def test_a_standalone_server_loses_nothing(tmp_path, is_slow):
    with VolatileDisk(tmp_path) as disk, Aviary(tmp_path) as server:
        assert not lost_writes([server], disk, 6, SlowDisks(tmp_path, [server]) if is_slow else None)


@pytest.mark.parametrize("is_slow", [False, True])
def test_a_cluster_loses_nothing_when_all_servers_lose_power(tmp_path, is_slow):
    with VolatileDisk(tmp_path) as disk, Cluster(tmp_path, 3) as cluster:
        assert not lost_writes(cluster.replicas, disk, 6, SlowDisks(tmp_path, cluster) if is_slow else None)


def test_the_power_cut_discards_unsynced_writes(tmp_path):
    with VolatileDisk(tmp_path) as disk:
        with open(disk.view / "file", "wb", buffering=0) as file:
            file.write(b"synced")
            os.fsync(file.fileno())
            file.write(b" and not synced")
        disk.cut_power([])
        assert (disk.view / "file").read_bytes() == b"synced"
