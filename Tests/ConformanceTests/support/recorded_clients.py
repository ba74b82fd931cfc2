"""Java, C and kazoo clients that work in the background and record what they see."""

import collections
import contextlib
import functools
import os
import pathlib
import queue
import subprocess
import tempfile
import threading
import time

from kazoo.client import KazooClient

from . import java
from .c_client import CClient
from .client_history import ClientHistory
from .server import ENDS_WITH_THE_TESTS, wait_until
from .wire import Closed, Wire

JAVA_SOURCE = pathlib.Path(__file__).parents[1] / "clients" / "RecordedClients.java"
KAZOO_STATES = {"CONNECTED": "connected", "EXPIRED_SESSION": "expired", "AUTH_FAILED": "refused"}
WRITE_INTERVAL = 0.2
BULK_WRITES_IN_FLIGHT = 20


@functools.cache
def java_classes() -> tempfile.TemporaryDirectory:
    """Compiles the Java client once. The folder is deleted when the tests end."""
    folder = tempfile.TemporaryDirectory()
    options = ["-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", java.CLASSPATH, "-d", folder.name]
    subprocess.run(["javac", *options, JAVA_SOURCE], check=True)
    return folder


class RecordedClients:
    """A client whose name contains "writer" writes /x, one write at a time. Other clients are idle.

    Each client tries its hosts in order, and replaces an expired session."""

    def __init__(self, timeout: float = 10):
        self.timeout, self.history = timeout, ClientHistory()
        self.stopping, self.cleanup = threading.Event(), contextlib.ExitStack()

    def add_java(self, hosts_by_name: dict[str, str], *flags: str):
        """Starts one JVM for all these clients."""
        records = {name: self.history.add_client(name) for name in hosts_by_name}
        command = ["java", "-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xlog:disable", *flags]
        command += ["-cp", f"{java_classes().name}:{java.CLASSPATH}", JAVA_SOURCE.stem]
        command += [f"{self.timeout * 1000:.0f}", f"{WRITE_INTERVAL * 1000:.0f}"]
        command += [f"{name}={hosts}" for name, hosts in hosts_by_name.items()]
        process = subprocess.Popen(ENDS_WITH_THE_TESTS + command, stdout=subprocess.PIPE, text=True)

        def read_events():
            with process:
                for name, event in map(str.split, process.stdout):
                    records[name](event)

        self._start(read_events)
        self.cleanup.callback(process.kill)

    def add_c(self, name: str, hosts: str, auth: tuple[bytes, bytes] | None = None):
        record = self.history.add_client(name)

        def run_session():
            earlier = len(self.history.states(name))
            with CClient(hosts, self.timeout, record) as client:
                if auth:
                    client.add_auth(*auth)
                while not self.stopping.wait(WRITE_INTERVAL) and "expired" not in self.history.states(name)[earlier:]:
                    if "writer" in name and self._write_with_c(client):
                        record("wrote")

        def run():
            while not self.stopping.is_set():
                run_session()

        self._start(run)

    def add_kazoo(self, name: str, hosts: str, **options):
        record, client = self.history.add_client(name), self._kazoo(hosts, self.timeout, **options)
        client.add_listener(lambda _: record(KAZOO_STATES.get(client.client_state, "disconnected")))
        client.start_async()

        def write():
            while not self.stopping.wait(WRITE_INTERVAL):
                if self._succeeds(client.set_async("/x", b"k")):
                    record("wrote")

        if "writer" in name:
            self._start(write)

    def add_reader(self, name: str, server, request: tuple[int, bytes]):
        """Repeats one read on one server, and does not decode the result. The name must contain "reader"."""
        record = self.history.add_client(name)

        def run_session():
            with Wire(server.port, seconds=self.timeout * 2 / 3, host=server.address) as wire:
                wire.connect(timeout=round(self.timeout * 1000))
                record("connected")
                while not self.stopping.wait(WRITE_INTERVAL):
                    wire.submit(*request)
                    # The header is the xid, the zxid and the error code. Pings have a negative xid.
                    while (reply := wire.receive_frame())[0] & 0x80:
                        pass
                    if not any(reply[12:16]):
                        record("read")

        def run():
            while not self.stopping.wait(WRITE_INTERVAL):
                try:
                    run_session()
                except (OSError, Closed):
                    record("disconnected")

        self._start(run)

    def add_bulk_load(self, servers, size: int, seconds: float) -> list[bool]:
        """Pipelines writes of /x to each server, outside the history. Returns a growing list of their outcomes."""
        clients, outcomes = [self._kazoo(server.hosts, 30) for server in servers], []
        for client in clients:
            client.start(30)

        def write(client):
            data, pending, end = os.urandom(size), collections.deque(), time.monotonic() + seconds
            while time.monotonic() < end and not self.stopping.is_set():
                pending.extend(client.set_async("/x", data) for _ in range(BULK_WRITES_IN_FLIGHT - len(pending)))
                outcomes.append(self._succeeds(pending.popleft()))
                if not outcomes[-1]:
                    self.stopping.wait(WRITE_INTERVAL)

        for client in clients:
            self._start(functools.partial(write, client))
        return outcomes

    def wait_until_served(self, *names: str, seconds: float = 60):
        """Waits until the given clients, or all, are connected, and the writers among them write."""
        since, names = time.monotonic(), names or tuple(self.history.events)
        wait_until(lambda: all(self.history.is_served(n, since) for n in names), seconds, "all clients are served", 0.1)

    def close(self):
        self.stopping.set()
        self.cleanup.close()

    def _kazoo(self, hosts: str, timeout: float, **options) -> KazooClient:
        # By default, the back-off grows until it dominates the write pause.
        retry = {"max_tries": -1, "max_delay": 1}
        client = KazooClient(hosts, timeout=timeout, randomize_hosts=False, connection_retry=retry, **options)
        self.cleanup.callback(client.close)
        self.cleanup.callback(client.stop)
        return client

    def _succeeds(self, result) -> bool:
        while not result.ready():
            if self.stopping.is_set():
                return False
            result.wait(0.5)
        return result.successful()

    def _write_with_c(self, client: CClient) -> bool:
        client.submit_write("/x")
        while not self.stopping.is_set():
            with contextlib.suppress(queue.Empty):
                return client.results.get(timeout=0.5) == 0
        return False

    def _start(self, work):
        thread = threading.Thread(target=work, daemon=True)
        thread.start()
        self.cleanup.callback(thread.join, 10)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()
