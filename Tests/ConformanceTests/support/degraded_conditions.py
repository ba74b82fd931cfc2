"""The rows of the comparison with ZooKeeper."""

import contextlib
import dataclasses
import time
from collections.abc import Callable
from functools import partial
from typing import Literal

from .cpu_quota import cpu_quota
from .degraded_trial import Trial, launch
from .digest_login import login_flags
from .server import wait_until
from .slow_disk import STALLED

#: Twice the session timeout, and twice ZooKeeper's syncLimit.
SECONDS = 20


@dataclasses.dataclass
class Condition:
    name: str
    title: str
    #: Returns when the condition has lasted long enough.
    impose: Callable[[Trial], None]


#: By condition and measure, why Aviary may be worse.
DEMANDED: dict[str, dict[Literal["pause", "disconnections", "expiries"], Literal["lock safety", "read freshness"]]] = {
    # Each reconnection is a commit, which voids any expiry that the former leader has decided.
    "kill_700ms": {"pause": "lock safety"},
    "kill_3s": {"pause": "lock safety"},
}


def slow_disks(count: int, sync_time: float, seconds: float, trial: Trial):
    trial.disks.set_sync_time(sync_time, *trial.servers[:count])
    time.sleep(seconds)
    trial.disks.set_sync_time(0)


def leader_kill(sync_time: float, seconds: float, trial: Trial):
    trial.disks.set_sync_time(sync_time)
    trial.servers[0].kill()
    time.sleep(seconds)
    trial.disks.set_sync_time(0)


def limited_links(trial: Trial):
    trial.cluster.limit_links(megabits=50)
    trial.clients.add_bulk_load(trial.servers[1:], size=500_000, seconds=30)
    time.sleep(30)


def long_round_trips(trial: Trial):
    trial.cluster.network.set_faults(delay=(0.05, 0.05))
    time.sleep(SECONDS)


def tight_cpu_quota(trial: Trial):
    with contextlib.ExitStack() as quotas:
        for server in trial.servers:
            quotas.enter_context(cpu_quota(server.process.pid, cores=0.02))
        trial.clients.add_bulk_load([trial.servers[1]], size=10_000, seconds=SECONDS)
        time.sleep(SECONDS)


def no_quorum(trial: Trial):
    for follower in trial.servers[1:]:
        follower.kill()
    time.sleep(15)
    for follower in trial.servers[1:]:
        launch(follower)


def refused_logins(trial: Trial):
    """A client that recognizes its refusal is disconnected at most once."""
    clients, hosts = trial.clients, trial.cluster.hosts()
    clients.add_java({"java-refused": hosts}, *login_flags(trial.cluster.folder / "client.jaas", "wrong"))
    clients.add_kazoo("kazoo-refused", hosts, sasl_options=dict(mechanism="DIGEST-MD5", username="app", password="no"))
    # SASL is optional in builds of the C client, so it uses an unknown scheme.
    clients.add_c("c-refused", hosts, auth=(b"unknown", b"app"))
    wait_until(lambda: clients.history.states("java-refused"), 60, "the Java client tries to log in", pause=0.2)
    time.sleep(10)


def on_disks(name: str, title: str, sync_time: float, seconds: float) -> list[Condition]:
    places = {"one": "the leader", "two": "the leader and a follower", "three": "all servers"}
    return [
        Condition(f"{name}_{word}", f"{title} on {place}", partial(slow_disks, count, sync_time, seconds))
        for count, (word, place) in enumerate(places.items(), start=1)
    ]


CONDITIONS = [
    *on_disks("sync_700ms", "Syncs of 700 ms", 0.7, SECONDS),
    *on_disks("sync_3s", "Syncs of 3 s", 3, SECONDS),
    *on_disks("stall_5s", "Disk stall of 5 s", STALLED, 5),
    *on_disks("stall_15s", "Disk stall of 15 s", STALLED, 15),
    Condition("kill_700ms", "Leader killed, syncs of 700 ms", partial(leader_kill, 0.7, SECONDS)),
    Condition("kill_3s", "Leader killed, syncs of 3 s for 40 s", partial(leader_kill, 3, 40)),
    Condition("limited_links", "Links of 50 Mbit/s, two bulk writers for 30 s", limited_links),
    Condition("round_trips", "Round trips of 100 ms between servers", long_round_trips),
    Condition("cpu_quota", "CPU quota of 2% of a core per server, one bulk writer", tight_cpu_quota),
    Condition("no_quorum", "No quorum for 15 s", no_quorum),
    Condition("refused_logins", "Three more clients with refused logins", refused_logins),
]
