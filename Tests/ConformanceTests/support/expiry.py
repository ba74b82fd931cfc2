"""Tools for tests of session and TTL expiry."""

import threading
import time

from .cluster import Cluster, Replica
from .control import aviaryctl
from .server import Server
from .wire import EPHEMERAL, Closed, Event, Op, Wire, multi_get


def expiry_bound(timeout: float) -> float:
    """The longest that a session may outlive its client's last contact, in seconds."""
    return timeout + 2 + timeout / 100


def open_session(server: Server, timeout: float = 40, ephemeral: str | None = None) -> Wire:
    """A session that sends no pings by itself."""
    wire = Wire(server.port, seconds=20)
    assert wire.connect(timeout=int(timeout * 1000)).timeout == timeout * 1000
    if ephemeral:
        assert wire.create(ephemeral, flags=EPHEMERAL).error == 0
    return wire


def transfer_leadership(cluster: Cluster, target: Replica | None = None) -> bool:
    """Whether the leader changed. A target that lags at that moment declines."""
    leader = cluster.leader()
    target = target or cluster[leader.number % len(cluster) + 1]
    return "is now the leader" in aviaryctl("cluster", "leader", leader.data, "--to", target.number, status=(0, 1, 69))


class Deletion:
    """Watches a znode in the background, and writes nothing once it is constructed.

    `time` is never earlier than the deletion, so a slow machine cannot make an expiry look early.
    """

    def __init__(self, server: Server, path: str):
        self.time: float | None = None
        self.path, self.wire = path, open_session(server)
        assert self.wire.exists(path, watch=True).error == 0
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self._watch, daemon=True)
        self.thread.start()

    def _watch(self):
        self.wire.socket.settimeout(0.5)
        while self.time is None and not self.stopping.is_set():
            try:
                message = self.wire.receive()
            except TimeoutError:
                self.wire.submit(Op.PING, xid=-2)
                continue
            except Closed:
                return
            if isinstance(message, Event):
                self.wire.submit(*multi_get(self.path, watch=True))
            elif message.error == -101:
                self.time = time.monotonic()

    def wait(self, seconds: float) -> float:
        self.thread.join(seconds)
        assert self.time is not None, f"{self.path} was not deleted within {seconds:g} s"
        return self.time

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        was_watching = self.thread.is_alive() or self.time is not None
        self.stopping.set()
        self.thread.join()
        self.wire.close()
        assert was_watching or kind, f"the watcher of {self.path} lost its connection"
