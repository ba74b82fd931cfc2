"""The rows of the comparison with ZooKeeper."""

import contextlib
import time
from functools import partial
from typing import Literal

from .cpu_quota import cpu_quota
from .degraded_trial import Condition, Trial, launch
from .digest_login import login_flags
from .large_reads import COUNT, LIST, busy_neighbors, create_large_tree
from .server import wait_until
from .sites import Sites
from .slow_disk import STALLED, SlowDisks
from .write_load import bulk_writers, write_megabytes

#: Twice the session timeout, and twice ZooKeeper's syncLimit.
SECONDS = 20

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


def separate_log_volumes(cluster: Sites, disks: SlowDisks):
    disks.add_fast_log_volumes()
    for server in cluster:
        # Both systems then write to dataDir during the condition, even at the light load.
        server.settings["snapCount"] = 1_000


def bulk_writers_on_slow_disks(trial: Trial):
    with bulk_writers(trial.servers):
        slow_disks(3, 0.7, SECONDS, trial)


def miss_writes(trial: Trial):
    trial.servers[2].stop()
    write_megabytes(trial.servers[0], 200)


def follower_return(trial: Trial):
    trial.disks.set_read_rate(10e6)
    launch(trial.servers[2])
    time.sleep(SECONDS)
    wait_until(lambda: trial.servers[2].mode == "follower", 90, "the follower catches up", pause=0.5)
    trial.disks.set_read_rate(0)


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


def distant_server(trial: Trial):
    trial.cluster.network.set_faults(delay=(0.1, 0.1), only=trial.servers[2].number)
    time.sleep(SECONDS)


def add_large_readers(trial: Trial):
    create_large_tree(trial.servers[0])
    trial.clients.add_reader("count-reader", trial.servers[0], COUNT)
    trial.clients.add_reader("list-reader", trial.servers[0], LIST)


def busy_core(trial: Trial):
    with busy_neighbors(trial.servers[0], 4):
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
    Condition(
        "slow_data_volume",
        "Syncs of 3 s on `dataDir` for 30 s, with a fast log",
        partial(slow_disks, 3, 3, 30),
        rate=1_000,
        configure=separate_log_volumes,
    ),
    Condition("bulk_700ms", "Syncs of 700 ms on all servers, 40 writers of 500 KB", bulk_writers_on_slow_disks),
    Condition(
        "returning_follower",
        "A follower returns after 200 MB of writes, reads of 10 MB/s",
        follower_return,
        prepare=miss_writes,
        loaded_count=2,
        needs_disk=True,
    ),
    Condition("kill_700ms", "Leader killed, syncs of 700 ms", partial(leader_kill, 0.7, SECONDS)),
    Condition("kill_3s", "Leader killed, syncs of 3 s for 40 s", partial(leader_kill, 3, 40)),
    Condition("limited_links", "Links of 50 Mbit/s, two bulk writers for 30 s", limited_links),
    Condition("round_trips", "Round trips of 100 ms between servers", long_round_trips),
    Condition("distant_server", "One follower 200 ms away", distant_server, rate=1_500, loaded_count=2),
    Condition("large_reads", "Large reads beside four busy processes", busy_core, rate=0, prepare=add_large_readers),
    Condition("cpu_quota", "CPU quota of 2% of a core per server, one bulk writer", tight_cpu_quota, rate=0),
    Condition("no_quorum", "No quorum for 15 s", no_quorum, rate=0),
    Condition("refused_logins", "Three more clients with refused logins", refused_logins, rate=0),
]
