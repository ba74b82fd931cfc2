"""Real servers on hosts of their own, under partitions, packet loss, delay, pauses, wipes and reconfiguration."""

import itertools
import random
import shutil
import threading
import time

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import KazooException
from kazoo.handlers.threading import KazooTimeoutError

from support.disturbances import Load, contents, final_reads
from support.network import Host, Network, NetworkedCluster, ZooKeeperHost
from support.server import ZooKeeper, wait_until

pytestmark = pytest.mark.campaign
FAULT_SECONDS = 2.5


def for_a_while(network, **faults):
    network.set_faults(**faults)
    time.sleep(FAULT_SECONDS)
    network.set_faults()


def isolate(cluster, victim, others):
    links = [(victim.number, other.number) for other in others]
    for_a_while(cluster.network, blocked=links + [link[::-1] for link in links])


def cut_one_link(cluster, victim, others):
    isolate(cluster, victim, others[:1])


def block_sending(cluster, victim, others):
    for_a_while(cluster.network, blocked=[(victim.number, other.number) for other in others])


def block_receiving(cluster, victim, others):
    for_a_while(cluster.network, blocked=[(other.number, victim.number) for other in others])


def lose_packets(cluster, victim, others):
    for_a_while(cluster.network, loss=0.3)


def delay_packets(cluster, victim, others):
    for_a_while(cluster.network, delay=(0.05, 0.15))


def pause(cluster, victim, others):
    victim.pause()
    time.sleep(FAULT_SECONDS)
    victim.resume()


def wipe(cluster, victim, others):
    victim.kill()
    shutil.rmtree(victim.data)
    cluster.start(victim)


def demote_and_promote(cluster, victim, others):
    client = KazooClient(hosts=others[0].hosts, auth_data=[("digest", "super:test")])
    client.start()
    for role, votes in (("observer", 0), ("participant", 1)):
        client.reconfig(joining=f"{victim.server_line(victim)}:{role};{victim.hosts}", leaving=None, new_members=None)
        wait_until(lambda votes=votes: victim.figure("voting") == votes, 30, f"{victim.name} is {role}")
    client.stop()
    client.close()


FAULTS = [
    isolate,
    cut_one_link,
    block_sending,
    block_receiving,
    lose_packets,
    delay_packets,
    pause,
    wipe,
    demote_and_promote,
]


def test_the_history_is_linearizable_under_every_fault(tmp_path, request, report):
    seed = request.config.getoption("--seed") or random.SystemRandom().randrange(1 << 32)
    report(f"network faults: seed {seed}")
    chance = random.Random(seed)
    steps = chance.sample(list(itertools.product(FAULTS, (True, False))), 2 * len(FAULTS))
    with Network(3) as network, NetworkedCluster(tmp_path, network) as cluster:
        for replica in cluster:
            replica.settings |= {
                "reconfigEnabled": "true",
                "DigestAuthenticationProvider.superDigest": ZooKeeper.superuser_digest,
            }
        load = Load(cluster.start(), tmp_path, 2, seed)
        try:
            load.start()
            for fault, hits_leader in steps:
                victim = cluster.leader() if hits_leader else chance.choice(cluster.followers())
                fault(cluster, victim, [replica for replica in cluster if replica is not victim])
                wait_until(
                    lambda: all(replica.figure("ready") for replica in cluster), 30, f"ready after {fault.__name__}"
                )
                time.sleep(1)
            load.stop()
            cluster.wait_until_equal()
            trees = [contents(replica) for replica in cluster]
            history = load.history()
        finally:
            load.close()
        cluster.check_no_crash()
    assert trees[1:] == trees[:-1]
    for record in final_reads(trees[0]):
        history.take(record)
    history.check()
    history.compare(trees[0])
    report(f"network faults: {history.summary()}")
    assert not history.problems, f"{history.report()}\n{[(fault.__name__, leader) for fault, leader in steps]}"
    assert len(history.operations) > 100 * len(steps)


def write_pauses(cluster, seconds, **faults):
    """The times between acknowledged writes, longest first. Each server has one client that writes without pause."""
    clients = [KazooClient(hosts=replica.hosts, timeout=30) for replica in cluster]
    for client in clients:
        client.start(timeout=30)
    clients[0].create("/counter")
    cluster.network.set_faults(**faults)
    times = [time.monotonic()]
    end = times[0] + seconds

    def write(client):
        while (now := time.monotonic()) < end:
            try:
                client.set_async("/counter", b"value").get(timeout=end - now)
                times.append(time.monotonic())
            except (KazooException, KazooTimeoutError):
                time.sleep(0.01)

    threads = [threading.Thread(target=write, args=(client,)) for client in clients]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    cluster.network.set_faults()
    for client in clients:
        client.stop()
        client.close()
    return sorted((later - earlier for earlier, later in itertools.pairwise(sorted([*times, end]))), reverse=True)


@pytest.mark.parametrize(
    ("host_type", "faults"),
    [(Host, {"loss": 0.3}), (ZooKeeperHost, {"loss": 0.3}), (Host, {"delay": (0.05, 0.15)})],
    ids=["loss", "loss-zookeeper", "delay"],
)
def test_a_bad_network_causes_few_elections(host_type, faults, tmp_path, report):
    with Network(3) as network, NetworkedCluster(tmp_path, network, host_type) as cluster:
        leader = cluster.start().leader()
        before = leader.figure("leader_changes") if host_type is Host else 0
        pauses = write_pauses(cluster, 30, **faults)
        report(f"{host_type.__name__} with {faults}: {len(pauses) - 1} writes, longest pause {pauses[0]:.2f} s")
        assert len(pauses) > 2
        if host_type is Host:
            elections = leader.figure("leader_changes") - before
            report(f"{host_type.__name__} with {faults}: {elections} leader changes")
            # A fixed timeout without fast retransmission changed the leader about every two seconds.
            assert elections <= 4, cluster.outputs()
