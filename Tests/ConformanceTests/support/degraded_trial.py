"""One system's run through one degraded condition: three servers, with Java, C and kazoo clients on each."""

import contextlib
import dataclasses
import pathlib
import re
import threading
import time
from collections.abc import Callable

from .clients import kazoo
from .digest_login import accept_password
from .ensemble import in_parallel
from .network import Network
from .recorded_clients import RecordedClients, java_classes
from .server import wait_until
from .sites import Site, Sites
from .slow_disk import SlowDisks
from .write_load import WriteLoad

RECOVERY_SECONDS = 45
WARM_UP_SECONDS = 2


@dataclasses.dataclass
class Trial:
    """What a condition acts on."""

    cluster: Sites
    #: The initial leader comes first.
    servers: list[Site]
    disks: SlowDisks
    clients: RecordedClients


@dataclasses.dataclass
class Condition:
    name: str
    title: str
    #: Returns when the condition has lasted long enough.
    impose: Callable[[Trial], None]
    #: The additional small writes a second of the loaded run; 0 if there is only the light run.
    rate: int = 500
    #: Runs before the servers start.
    configure: Callable[[Sites, SlowDisks], None] = lambda *_: None
    #: Runs before the clients connect. It may stop a follower, which then gets no clients.
    prepare: Callable[[Trial], None] = lambda _: None
    #: How many servers receive the load, starting with the leader.
    loaded_count: int = 3
    #: Whether the data must be on a disk, and not in memory.
    needs_disk: bool = False

    @property
    def loads(self) -> list[str]:
        return ["light", "loaded"] if self.rate else ["light"]


def launch(server: Site):
    server.launch(environment=accept_password(server, "right"))


def add_clients(trial: Trial):
    """Each library has a writer and an idle client on each running server. They fail over to the other servers."""
    hosts_by_name = {
        f"{habit}-{place}": trial.cluster.hosts(*trial.servers[index:], *trial.servers[:index])
        for index, place in enumerate(["leader", "follower1", "follower2"])
        if trial.servers[index].is_running
        for habit in ("writer", "idle")
    }
    trial.clients.add_java({f"java-{name}": hosts for name, hosts in hosts_by_name.items()})
    for name, hosts in hosts_by_name.items():
        trial.clients.add_c(f"c-{name}", hosts)
        trial.clients.add_kazoo(f"kazoo-{name}", hosts)
    trial.clients.wait_until_served()


def add_load(trial: Trial, condition: Condition) -> WriteLoad:
    """Twelve asynchronous clients, half of which read after each write. Together they send 50 bursts a second."""
    return WriteLoad(trial.servers[: condition.loaded_count], condition.rate, readers=6, burst=condition.rate // 50)


def run_trial(
    folder: pathlib.Path, classpath: str | None, condition: Condition, is_loaded: bool, start_line: threading.Barrier
) -> dict:
    """Measures from the start of the condition until all clients are served again."""
    with (
        Network(3) as network,
        Sites(folder, network, classpath) as cluster,
        RecordedClients() as clients,
        contextlib.ExitStack() as stack,
    ):
        disks = SlowDisks(folder, cluster)
        condition.configure(cluster, disks)
        for server in cluster:
            launch(server)
        wait_until(lambda: all(server.mode for server in cluster), 90, f"the servers in {folder} start", pause=0.3)
        with kazoo(cluster.leader()) as client:
            client.create("/x")
        trial = Trial(cluster, [cluster.leader(), *cluster.followers()], disks, clients)
        version = re.search(r"version: ([\d.]+)", trial.servers[0].word(b"srvr"))[1]
        condition.prepare(trial)
        add_clients(trial)
        with contextlib.suppress(threading.BrokenBarrierError):
            start_line.wait()
        if is_loaded:
            load = stack.enter_context(add_load(trial, condition))
            # A JVM is slow until it has compiled the write path.
            time.sleep(WARM_UP_SECONDS)
        assert cluster.leader() is trial.servers[0], "the leader changed before the trial: the machine is overloaded"
        names, started, has_recovered = list(clients.history.events), time.monotonic(), False
        acknowledged = load.acknowledged if is_loaded else 0
        condition.impose(trial)
        with contextlib.suppress(AssertionError):
            clients.wait_until_served(*names, seconds=RECOVERY_SECONDS)
            has_recovered = True
        result = dataclasses.asdict(clients.history.availability(started))
        if is_loaded:
            rate = (load.acknowledged - acknowledged) / (time.monotonic() - started)
            result["load"] = {"rate": round(rate), "disconnections": load.disconnections, "faults": load.faults[:10]}
        cluster.check_no_crash()
        return result | {"recovered": has_recovered, "version": version, "timeline": clients.history.timeline(started)}


def run_trials(folder: pathlib.Path, classpath: str, condition: Condition, is_loaded: bool) -> dict[str, dict]:
    """Measures both systems at the same time, so that other load on the machine affects them alike."""
    classpaths, start_line = {"aviary": None, "zookeeper": classpath}, threading.Barrier(2)
    java_classes()

    def run(system: str):
        try:
            return system, run_trial(folder / system, classpaths[system], condition, is_loaded, start_line)
        finally:
            start_line.abort()

    return dict(in_parallel(run, classpaths))
