"""Copies of a cluster's disks run under other addresses, and never touch the original."""

import shutil

import pytest

from support.clients import kazoo
from support.cluster import SERVING_MODES, Cluster, Replica
from support.control import aviaryctl
from support.machines.site import Witness
from support.server import free_ports, wait_until
from test_reconfig import change, entry, seen_by


def copy_directory(source, target):
    shutil.copytree(source.data, target.data, ignore=shutil.ignore_patterns("socket"))


@pytest.fixture
def clusters(tmp_path):
    """A running cluster with a stored server list, and its stopped clone."""
    with Cluster(tmp_path / "original", 3) as original, Cluster(tmp_path / "clone", 3) as clone:
        aviaryctl("cluster", "health", original.start()[1].data, "--wait", 60)
        change(original[1], "add", *map(entry, original))
        original.wait_until_equal()
        for replica in original:
            replica.kill()
        for source, copy in zip(original, clone, strict=True):
            copy_directory(source, copy)
            copy.dynamic = copy.folder / "servers"
        aviaryctl("cluster", "health", original.start()[1].data, "--wait", 60)
        yield original, clone


def wait_for_new_addresses(*replicas):
    def are_stored(replica):
        return [int(text.split(":")[1]) for text in seen_by(replica, "address").values()] == ports

    ports = [replica.peer_port for replica in replicas]
    wait_until(lambda: all(map(are_stored, replicas)), 60, "the configured addresses are stored", pause=0.2)


def test_a_clone_runs_beside_its_original_under_load(clusters, report):
    def count(text):
        return sum(replica.output.count(text) for replica in original)

    original, clone = clusters
    with Witness([original.hosts()]) as witness:
        states, elections = [], count("leader changed")
        witness.client.add_listener(states.append)
        clone.start(clone[1], clone[2])
        with kazoo(clone[1], timeout=40) as client:
            for number in range(300):
                client.retry(client.ensure_path, f"/rehearsal-{number}")
        wait_for_new_addresses(*clone.start(clone[3]))
        for replica in clone:
            replica.stop()
            clone.start(replica)
        assert count("another copy") == 0, "no clone has dialled"

        # A clone's configuration names one of the original servers by mistake.
        clone[3].stop()
        clone[1].stop()
        clone[3].dynamic, clone[3].detours = None, {1: original[1].peer_port}
        clone[3].launch()
        original[1].wait_for_output("server 3 may belong to another copy of this cluster", seconds=60)
        witness.verify()
        assert len(original.running) == 3 and not witness.client.exists("/rehearsal-0")
        report(f"clone: the original had {count('leader changed') - elections} elections, {len(states)} disconnections")


@pytest.mark.parametrize("keeps_a_line", [False, True])
def test_a_quorum_of_the_disks_is_enough_for_a_clone(clusters, keeps_a_line):
    original, clone = clusters
    one, two, _ = clone
    one.named = two.named = [one, two] + [original[3]] * keeps_a_line
    clone.start(one, two)
    assert "dials no address" in change(one, "health", status=(1, 69))
    assert "would mix the two" in change(one, "add", entry(one), status=1)
    assert "would mix the two" in change(one, "add", "4=127.0.0.1:1:observer;2", status=1)
    assert str(original[1].peer_port) not in one.dynamic.read_text()
    assert "peer connected address=127.0.0.1:" + str(original[3].peer_port) not in one.output + two.output
    change(one, "remove", 3)
    wait_for_new_addresses(one, two)
    aviaryctl("cluster", "health", original[3].data, "--wait", 60)


def wait_for_records(replicas):
    wait_until(lambda: all((replica.data / "addresses").exists() for replica in replicas), 30, "the lines are recorded")


def test_a_clone_of_a_cluster_without_a_stored_list_leaves_its_original_and_its_archive_alone(tmp_path):
    settings = {"aviary.archiveDir": tmp_path / "archive", "aviary.archiveIntervalSeconds": 1}
    with (
        Cluster(tmp_path / "original", 3, settings=settings) as original,
        Cluster(tmp_path / "clone", 3, settings=settings) as clone,
    ):
        wait_for_records(original.start())
        wait_until(lambda: len(list(tmp_path.glob("archive/*/identity.copy"))) == 3, 30, "all servers have an archive")
        for replica in original:
            replica.kill()
        one, two, _ = clone
        for source, copy in zip(original, (one, two), strict=False):
            copy_directory(source, copy)
            copy.named = [one, two, original[3]]
        original.start()
        # The second start finds the new lines unchanged.
        for _ in range(2):
            with kazoo(clone.start(one, two)[1], timeout=40) as client:
                client.retry(client.ensure_path, "/rehearsal")
            one.wait_for_output("server 1 may belong to another copy", seconds=60)
            one.wait_for_output("written under other server addresses", seconds=60)
            one.kill()
            two.kill()
        aviaryctl("cluster", "health", original[3].data, "--wait", 60)
        assert not any(b"rehearsal" in path.read_bytes() for path in tmp_path.glob("archive/*/log-*"))
        with kazoo(original[3]) as client:
            assert not client.exists("/rehearsal")


@pytest.mark.parametrize("has_list", [False, True])
def test_a_clone_of_an_image_from_before_a_rename_leaves_its_original_alone(tmp_path, has_list):
    with Cluster(tmp_path / "original", 3) as original, Cluster(tmp_path / "clone", 2) as clone:
        aviaryctl("cluster", "health", original.start()[1].data, "--wait", 60)
        if has_list:
            change(original[1], "add", *map(entry, original))
        wait_for_records(original)
        original.wait_until_equal()
        for replica, port in zip(original, free_ports(3), strict=True):
            replica.stop()
            replica.peer_port = port
        for copy in clone:
            copy_directory(original[copy.number], copy)
            copy.named = [*clone, original[3]]
        aviaryctl("cluster", "health", original.start()[1].data, "--wait", 60)
        # Only the generations can tell the clone's server 1 from the original's now.
        original[1].stop()
        with kazoo(clone.start()[1], timeout=40) as client:
            client.retry(client.ensure_path, "/rehearsal")
        original[3].wait_for_output("server 1 may belong to another copy", seconds=60)
        aviaryctl("cluster", "health", original.start(original[1])[3].data, "--wait", 60)
        with kazoo(original[3]) as client:
            assert not client.exists("/rehearsal")


@pytest.mark.smoke
def test_a_copy_of_one_voter_gets_its_place_only_when_the_peers_dial_it(tmp_path):
    ports = free_ports(2)
    with Cluster(tmp_path, 3) as cluster, Replica(tmp_path / "copy", cluster, 3, *ports, observes=False) as copy:
        one, two, three = cluster.start()
        wait_for_records(cluster)
        three.stop()
        copy_directory(three, copy)
        copy.named = [one, two, copy]
        copy.launch()
        for peer in (one, two):
            peer.wait_for_output("server 3 may belong to another copy", seconds=60)
        for number in range(2):
            with kazoo(cluster.start(three)[3], timeout=40) as client:
                client.retry(client.ensure_path, f"/write-{number}")
            assert copy.mode not in SERVING_MODES
            three.kill()

        # The server really moves, and the peers learn its address one at a time.
        copy.kill()
        three.peer_port = copy.peer_port
        three.launch()
        one.stop()
        cluster.start(one)
        two.stop()
        aviaryctl("cluster", "health", cluster.start(two)[3].data, "--wait", 60)


def respell(cluster, reader):
    """Gives one server's configuration other names for the same addresses."""
    lines = [replica.server_line(reader).replace("127.0.0.1", "localhost") for replica in cluster]
    reader.options = [word for line in lines for word in ("--server", line.removeprefix("server."))]


@pytest.mark.parametrize("has_list", [False, True])
def test_respelled_servers_stay_healthy_and_restart_together(tmp_path, has_list):
    with Cluster(tmp_path, 3) as cluster:
        aviaryctl("cluster", "health", cluster.start()[1].data, "--wait", 60)
        if has_list:
            change(cluster[1], "add", *map(entry, cluster))
        wait_for_records(cluster)
        for replica in cluster:
            replica.stop()
            respell(cluster, replica)
            aviaryctl("cluster", "health", cluster.start(replica)[replica.number].data, "--wait", 60)
            record = replica.data / "addresses"
            wait_until(lambda record=record: "localhost" in record.read_text(), 30, "the new lines are recorded")
            assert "generation 0\nmove 0\nmoving 0" in record.read_text()
        for replica in cluster:
            replica.kill()
        for replica in cluster.start():
            aviaryctl("cluster", "health", replica.data, "--wait", 60)


def test_servers_whose_lines_name_only_former_members_restart_together(tmp_path):
    with Cluster(tmp_path, 5) as cluster:
        olds, news = cluster.replicas[:3], cluster.replicas[3:]
        for replica in olds:
            replica.named = olds
        aviaryctl("cluster", "health", cluster.start(*olds)[1].data, "--wait", 60)
        for new in news:
            new.named = [*olds, new]
            respell(new.named, new)
            new.launch()
        change(olds[0], "add", *map(entry, news))
        aviaryctl("cluster", "health", olds[0].data, "--wait", 60)
        change(news[0], "remove", 1, 2, 3)
        wait_for_records(news)
        for replica in cluster:
            replica.kill()
        aviaryctl("cluster", "health", cluster.start(*news)[4].data, "--wait", 60)
