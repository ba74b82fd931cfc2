"""An operator's workstation, its machines, and a client that checks a move."""

import contextlib
import os
import pathlib
import re
import subprocess
import sys
import threading
import time

from kazoo.client import KazooClient
from kazoo.exceptions import ConnectionLoss

from ..ensemble import MANUAL, SECONDS, in_parallel
from ..server import ENDS_WITH_THE_TESTS, Aviary, wait_until
from .machine import Machine

SHARED = "tickTime=2000\ninitLimit=30\nsyncLimit=15\nmaxSessionTimeout=300000\nadmin.enableServer=false\n"


def manual(name):
    return re.search(rf"<!-- tested: {name} -->\n```sh\n(.*?)\n```", MANUAL, re.S)[1]


def settings(machines, port, peer_port):
    servers = [f"server.{n}={machine.address}:{peer_port}:3888\n" for n, machine in enumerate(machines, 1)]
    return f"{SHARED}clientPort={port}\n" + "".join(servers if len(servers) > 1 else [])


class Site(contextlib.ExitStack):
    def __init__(self, folder):
        super().__init__()
        self.folder, self.machines = folder, []
        (folder / "bin").mkdir()
        (folder / "bin/aviaryctl").symlink_to(Aviary.find().with_name("aviaryctl"))
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / "key"], check=True)
        (folder / "known_hosts").write_text("* " + (folder / "key.pub").read_text())
        (folder / "ssh_config").write_text(
            f"IdentityFile {folder}/key\nIdentityAgent none\nUserKnownHostsFile {folder}/known_hosts\n"
            "UpdateHostKeys no\nKexAlgorithms curve25519-sha256\n"
        )
        self.hold_step(None)
        self.environment = os.environ | {"PATH": f"{folder}/bin:{os.environ['PATH']}"}

    def add(self, name, address, wrapper):
        self.machines.append(machine := Machine(self.folder, name, address, wrapper))
        with open(self.folder / "ssh_config", "a") as file:
            file.write(f"Host {name}\nHostName {address}\n")
        self.callback(machine.crash)
        machine.boot()
        return machine

    def hold_step(self, step, host=None):
        """Makes ssh hold back that step on its way to a host; see `relay.py`."""
        ssh = f'/usr/bin/ssh -F {self.folder}/ssh_config "$@"'
        relay = f"{sys.executable} -I {pathlib.Path(__file__).with_name('relay.py')} {self.folder} {step}"
        script = self.folder / "bin/ssh"
        script.write_text(f'#!/bin/sh\n[ "$host" != {host} ] || exec {relay} {ssh}\nexec {ssh}\n')
        script.chmod(0o755)

    def release_step(self, action):
        (self.folder / "next").write_text(action)
        (self.folder / "next").rename(self.folder / "action")

    def launch(self, script):
        options = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        command = [*ENDS_WITH_THE_TESTS, "bash", "-c", script]
        process = subprocess.Popen(command, cwd=self.folder, env=self.environment, **options)
        self.callback(process.kill)
        return process

    def run(self, script, statuses=(0,)):
        process = self.launch(script)
        output = process.communicate(timeout=SECONDS)[0]
        logs = "".join(f"--- {log}\n{log.read_text()[-800:]}" for log in self.folder.glob("*/lib/aviary.log"))
        assert process.returncode in statuses, f"{script}\n{output}\n{logs}"
        return output

    def start(self, unit, machines):
        in_parallel(lambda machine: self.run(f"ssh {machine.name} systemctl start {unit}"), machines)

    def start_zookeeper(self, machines):
        for number, machine in enumerate(machines, 1):
            machine.install_zookeeper(number, settings(machines, 2181, 2888) + "preAllocSize=1024\n")
        self.start("zookeeper", machines)
        wait_until(lambda: all(machine.system_at(2181) for machine in machines), 120, "ZooKeeper serves", pause=0.2)


class Witness(contextlib.ExitStack):
    """A session that holds an ephemeral znode, and writes to whichever system serves."""

    def __init__(self, addresses):
        super().__init__()
        retry = {"max_tries": -1, "delay": 0.05, "backoff": 1}
        self.client = KazooClient(",".join(addresses), timeout=300, connection_retry=retry)
        self.client.start(timeout=120)
        self.callback(self.client.close)
        self.callback(self.client.stop)
        self.client.create("/lock", ephemeral=True)
        self.client.create("/writes")
        self.session, self.times, self.stopped = self.client.client_id[0], {}, threading.Event()
        self.callback(self.stopped.set)
        self.writer = threading.Thread(target=self.write, daemon=True)
        self.writer.start()

    def write(self):
        while not self.stopped.wait(0.02):
            with contextlib.suppress(ConnectionLoss):
                name = str(time.monotonic_ns())
                self.client.create(f"/writes/{name}")
                self.times[name] = time.monotonic()

    def verify(self):
        """Ends the writes, and returns their longest pause."""
        count = len(self.times) + 10
        wait_until(lambda: len(self.times) > count, 120, "writes are acknowledged")
        self.stopped.set()
        self.writer.join(120)
        assert set(self.times) <= set(self.client.get_children("/writes"))
        assert self.client.exists("/lock").ephemeralOwner == self.client.client_id[0] == self.session
        times = list(self.times.values())
        return max(map(float.__sub__, times[1:], times))
