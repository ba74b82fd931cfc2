"""One system's run through one degraded condition: three servers, with Java, C and kazoo clients on each."""

import contextlib
import dataclasses
import pathlib
import re
import threading
import time

from .clients import kazoo
from .digest_login import accept_password
from .ensemble import in_parallel
from .network import Network
from .recorded_clients import RecordedClients, java_classes
from .server import wait_until
from .sites import Site, Sites
from .slow_disk import SlowDisks

RECOVERY_SECONDS = 45


@dataclasses.dataclass
class Trial:
    """What a condition acts on."""

    cluster: Sites
    #: The initial leader comes first.
    servers: list[Site]
    disks: SlowDisks
    clients: RecordedClients


def launch(server: Site):
    server.launch(environment=accept_password(server, "right"))


def add_clients(trial: Trial):
    """Each library has a writer and an idle client on each server. They fail over to the other servers."""
    hosts_by_name = {
        f"{habit}-{place}": trial.cluster.hosts(*trial.servers[index:], *trial.servers[:index])
        for index, place in enumerate(["leader", "follower1", "follower2"])
        for habit in ("writer", "idle")
    }
    trial.clients.add_java({f"java-{name}": hosts for name, hosts in hosts_by_name.items()})
    for name, hosts in hosts_by_name.items():
        trial.clients.add_c(f"c-{name}", hosts)
        trial.clients.add_kazoo(f"kazoo-{name}", hosts)
    trial.clients.wait_until_served()


def run_trial(folder: pathlib.Path, classpath: str | None, impose, start_line: threading.Barrier) -> dict:
    """Measures from the call of `impose` until all clients are served again."""
    with Network(3) as network, Sites(folder, network, classpath) as cluster, RecordedClients() as clients:
        disks = SlowDisks(folder, cluster)
        for server in cluster:
            launch(server)
        wait_until(lambda: all(server.mode for server in cluster), 90, f"the servers in {folder} start", pause=0.3)
        with kazoo(cluster.leader()) as client:
            client.create("/x")
        trial = Trial(cluster, [cluster.leader(), *cluster.followers()], disks, clients)
        version = re.search(r"version: ([\d.]+)", trial.servers[0].word(b"srvr"))[1]
        add_clients(trial)
        with contextlib.suppress(threading.BrokenBarrierError):
            start_line.wait()
        assert cluster.leader() is trial.servers[0], "the leader changed before the trial: the machine is overloaded"
        names, started, has_recovered = list(clients.history.events), time.monotonic(), False
        impose(trial)
        with contextlib.suppress(AssertionError):
            clients.wait_until_served(*names, seconds=RECOVERY_SECONDS)
            has_recovered = True
        result = dataclasses.asdict(clients.history.availability(started))
        cluster.check_no_crash()
        return result | {"recovered": has_recovered, "version": version, "timeline": clients.history.timeline(started)}


def run_trials(folder: pathlib.Path, classpath: str, impose) -> dict[str, dict]:
    """Measures both systems at the same time, so that other load on the machine affects them alike."""
    classpaths, start_line = {"aviary": None, "zookeeper": classpath}, threading.Barrier(2)
    java_classes()

    def run(system: str):
        try:
            return system, run_trial(folder / system, classpaths[system], impose, start_line)
        finally:
            start_line.abort()

    return dict(in_parallel(run, classpaths))
