"""Ordinary accidents must neither stop nor split a cluster, and a server that cannot serve must say why."""

import contextlib
import html
import os
import shutil
import socket
import subprocess
import urllib.error
import urllib.request

import pytest

from support.clients import kazoo
from support.cluster import Cluster, Replica
from support.control import aviaryctl
from support.server import Aviary, free_ports, wait_until
from support.store import corrupt_values, remove_store
from support.wire import Closed, Wire, multi_set
from test_reconfig import arrive, begin, change, entry, wait_for_health, write

BLOCK = 4096


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path, 3) as three:
        yield three
        three.check_no_crash()


def metrics(server):
    lines = (line.split("\t") for line in server.word(b"mntr").splitlines())
    return {line[0].removeprefix("zk_"): line[1] for line in lines if len(line) == 2}


def http(port, path):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with opener.open(f"http://127.0.0.1:{port}{path}", timeout=10) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def with_admin_ports(cluster):
    for server, port in zip(cluster, free_ports(3), strict=True):
        server.admin_port = port
        server.options = ["--admin-port", str(port)]
    return cluster


def expect_reported(server, kind):
    """Checks that the log, mntr, /readyz, the status page and `cluster status` give the same cause and remedy."""

    def is_reported():
        found = metrics(server)
        if found.get("not_ready_reason") != kind:
            return None
        detail = found["not_ready_detail"]
        status, text = http(server.admin_port, "/readyz")
        page = html.unescape(http(server.admin_port, "/")[1])
        places = [server.output, text, page, aviaryctl("cluster", "status", server.data, status=(0, 1, 69))]
        return detail if status == 503 and all(detail in place for place in places) else None

    return wait_until(is_reported, 30, f"{server.name} reports {kind} everywhere")


def grow(cluster):
    """Grows a cluster from one server to three. The first configuration still names only the first server."""
    first, *others = cluster
    first.options = ["--initialize"]
    begin(cluster, 1)
    first.options = []
    write(first, "/before")
    arrive([first], *others)
    change(first, "add", *map(entry, others))
    return first


def test_a_sole_voter_does_not_need_its_observer(tmp_path):
    with Cluster(tmp_path, 1, observers=1) as pair:
        voter, observer = pair.start()
        write(voter, "/before")
        observer.kill()
        killed = int(metrics(voter)["uptime"])
        wait_until(lambda: int(metrics(voter)["uptime"]) > killed + 3000, 30, "three seconds pass")
        assert voter.mode == "leader"
        assert write(voter, "/after") == {"before", "after"}
        change(voter, "remove", 2)


def test_a_sole_voter_with_an_empty_disk_serves_no_second_tree(tmp_path):
    with Cluster(tmp_path, 1, observers=1) as pair:
        voter, observer = pair.start()
        write(observer, "/before")
        voter.kill()
        for name in set(os.listdir(voter.data)) - {"myid"}:
            (shutil.rmtree if (voter.data / name).is_dir() else os.remove)(voter.data / name)
        assert voter.launch().process.wait(30) != 0
        assert "it would serve a second tree" in voter.output
        observer.kill()
        pair.start(voter)
        assert write(voter, "/new") == {"new"}


def test_a_peer_port_in_use_is_not_blamed_on_the_client_port(cluster):
    with socket.create_server(("127.0.0.1", cluster[1].peer_port)):
        message = cluster[1].refuse(status=69)
    assert f"cannot listen for peers on 127.0.0.1:{cluster[1].peer_port}: Address already in use" in message


def tear(server, value):
    """Leaves the log as if power had failed in the middle of the value."""
    for position in (*server.data.glob("durable-position"), *server.data.glob("log/durable-position.latest")):
        position.unlink()
    for path in (server.data / "log").glob("log-*"):
        offset = path.read_bytes().find(value[:64])
        if offset >= 0:
            with path.open("r+b") as file:
                file.seek((offset + len(value) // 2) // BLOCK * BLOCK)
                file.write(bytes(4 * len(value)))
            return
    raise AssertionError(f"the value is not in the log of {server.name}")


def test_repair_leaves_a_sole_voters_torn_group_to_the_next_start(cluster):
    voter, *others = cluster.start()
    change(voter, "remove", *(other.number for other in others))
    value = os.urandom(65536)
    with kazoo(voter) as client:
        client.create("/key", b"acknowledged")
        client.set("/key", value)
        voter.kill()
    for other in others:
        other.kill()
    tear(voter, value)
    segments = {path: path.read_bytes() for path in (voter.data / "log").glob("log-*")}
    assert "is torn" in aviaryctl("repair", voter.data, status=(0, 74))
    assert segments == {path: path.read_bytes() for path in (voter.data / "log").glob("log-*")}
    cluster.start(voter)
    with kazoo(voter) as client:
        assert client.get("/key")[0] == b"acknowledged"
    assert voter.stop() == 0
    aviaryctl("verify", voter.data)


def test_a_slot_torn_on_two_disks_is_discarded_once_every_voter_has_answered(cluster):
    leader = with_admin_ports(cluster).start().leader()
    follower, absent = cluster.followers()
    value = os.urandom(65536)
    with kazoo(leader) as client:
        client.create("/key", b"acknowledged")
        absent.kill()
        client.set("/key", value)
        leader.kill()
        follower.kill()
    # The second start finds groups after the torn one.
    for start in range(2):
        for server in (leader, follower):
            tear(server, value) if start == 0 else server.kill()
        for server in (leader, follower):
            server.launch()

        def waits():
            details = [metrics(server).get("not_ready_detail", "") for server in (leader, follower) if server.mode]
            return any("slot" in detail and f"start server {absent.number}" in detail for detail in details)

        wait_until(waits, 30, "the leader names the slot and the missing server")
    waiting = next(server for server in (leader, follower) if metrics(server)["not_ready_reason"] == "undecided_slot")
    expect_reported(waiting, "undecided_slot")
    cluster.start(absent)
    with kazoo(cluster.leader()) as client:
        assert client.get("/key")[0] == b"acknowledged"
        client.set("/key", b"later")


def test_a_second_process_with_the_same_id_is_refused(cluster, tmp_path):
    one, two, three = cluster.start()
    twin = Replica(tmp_path / "twin", cluster, 3, *free_ports(2), observes=False)
    twin.named = [one, two, twin]
    with twin:
        twin.launch()
        for server in (one, two, twin):
            server.wait_for_output("duplicate server ID 3", seconds=30)
    assert metrics(one)["readmissions"] == "0"
    two.stop()
    assert write(three, "/after") == {"after"}


def test_a_duplicate_that_connects_first_does_not_shut_the_voter_out(tmp_path):
    with Cluster(tmp_path, 2) as pair:
        one, two = pair.start()
        write(one, "/before")
        two.kill()
        twin = Replica(tmp_path / "twin", pair, 2, *free_ports(2), observes=False)
        twin.named = [one, twin]
        with twin:
            twin.launch().wait_for_output("peer connected", seconds=30)
            pair.start(two)
            assert write(two, "/after") == {"before", "after"}
            twin.wait_for_output("duplicate server ID 2", seconds=30)


@pytest.mark.parametrize("mode", ["standalone", "leader"])
def test_the_first_server_with_an_empty_disk_serves_no_second_tree(cluster, mode):
    first = grow(cluster)
    first.stop()
    if mode == "leader":
        first.settings |= {"standaloneEnabled": "false", "reconfigEnabled": "true"}
    shutil.rmtree(first.data)
    # As in a new container, which has lost the record beside its configuration too.
    (first.folder / "zoo.cfg.cluster").unlink()
    assert "it would serve a second tree" in first.refuse(status=78)
    # With the other servers unreachable it cannot know, until one of them connects.
    for other in cluster.running:
        other.pause()
    first.launch()
    wait_until(lambda: first.mode == mode, 30, "it serves")
    cluster[2].resume()
    cluster[3].resume()
    assert first.process.wait(30) == 78
    assert "second-tree" in first.refuse(status=78)
    # The remedy works.
    shutil.rmtree(first.data)
    first.named = None
    cluster.start(first)
    assert write(first, "/after") == {"before", "after"}


def test_a_member_rebuilds_a_missing_store_from_its_own_snapshot(cluster):
    first = grow(cluster)
    aviaryctl("snapshot", first.data)
    first.stop()
    remove_store(first.data)
    first.named = None
    cluster.start(first)
    first.wait_for_output("store was missing .* rebuilt from .*snapshot-")
    assert write(first, "/after") == {"before", "after"}


@pytest.mark.parametrize("lists_all", [True, False])
def test_the_first_server_without_store_snapshots_and_early_log_does_not_take_the_lead(cluster, lists_all):
    for server in cluster:
        server.settings |= {"aviary.peerLogMegabytes": 1, "aviary.snapshotMegabytes": 1}
        server.settings["aviary.recoveryWindowMinutes"] = 0
    first = grow(cluster)
    oldest = min((first.data / "log").glob("log-*"))
    with kazoo(first) as client:

        def is_trimmed():
            for _ in range(20):
                client.set("/before", os.urandom(500_000))
            aviaryctl("snapshot", first.data)
            return not oldest.exists()

        wait_until(is_trimmed, 60, "the log's first segment is released", pause=0)
    first.stop()
    remove_store(first.data)
    for snapshot in (first.data / "snapshots").iterdir():
        snapshot.unlink()
    if lists_all:
        first.named = None
    cluster.start(first)
    first.wait_for_output("the store is now empty")
    assert write(first, "/after") == {"before", "after"}
    assert "leader changed leader=1 " not in first.output.rpartition("the store is now empty")[2]


def test_a_removal_is_remembered_after_later_changes_and_a_restart(cluster):
    one, two, three = grow(cluster), cluster[2], cluster[3]
    change(one, "remove", 3)
    change(one, "remove", 2)
    with kazoo(one) as client:

        def is_cut_off():
            client.set("/", b"")
            return int(metrics(one)["applied_slot"]) > int(metrics(two)["applied_slot"]) + 20

        wait_until(is_cut_off, 30, "the removed servers stop following")
    for server in (two, one):
        server.stop()
    cluster.start(one)
    wait_for_health(one, "behind", three)
    with kazoo(one) as client:
        for _ in range(200):
            client.set("/", b"written after the removal")
    three.stop()
    assert not any(b"after the removal" in path.read_bytes() for path in (three.data / "log").glob("log-*"))


def test_a_removed_server_receives_no_later_writes_until_it_is_added_again(cluster):
    one, two, three = begin(cluster, 3)
    change(one, "remove", 3)
    with kazoo(cluster[1]) as client:

        def is_cut_off():
            client.set("/", b"")
            return int(metrics(one)["applied_slot"]) > int(metrics(three)["applied_slot"]) + 20

        wait_until(is_cut_off, 30, "the removed server stops following")
        wait_for_health(one, "behind", three)
        client.create("/secret", b"written after the removal")
        assert "was removed" in change(three, "add", entry(three), status=1)
        three.stop()
        three.launch()
        wait_for_health(one, "behind", three)
        client.set("/secret", b"written after the removal, again")
        three.stop()
    assert not any(b"after the removal" in path.read_bytes() for path in (three.data / "log").glob("log-*"))
    three.launch()
    wait_for_health(two, "behind", three)
    change(two, "add", entry(three))
    assert write(three, "/back") == {"secret", "back"}


def test_a_merge_that_finds_corruption_replaces_the_store(cluster):
    leader = cluster.start().leader()
    victim = cluster.followers()[0]
    for number in range(4):
        write(victim, f"/early-{number}")
        aviaryctl("snapshot", victim.data)
    corrupt_values(victim, b"early-2")
    with kazoo(leader) as client, Wire(victim.port) as interrupted:
        interrupted.connect(timeout=40_000)

        def is_repaired():
            with contextlib.suppress(Closed, OSError):
                interrupted.submit_together(*[multi_set("/", b"")] * 100)
            client.create("/filler-", os.urandom(500_000), sequence=True)
            return metrics(victim)["store_repairs"] == "1"

        wait_until(is_repaired, 60, "a merge finds the corruption")
    assert "early-3" in write(victim, "/after")
    wait_until(lambda: metrics(victim)["outstanding_requests"] == "0", 30, "dropped requests no longer count")


def test_servers_whose_trees_differ_exit_with_74_and_do_not_start_again(tmp_path):
    with Cluster(tmp_path, 2) as pair:
        one, two = pair.start()
        for server in pair:
            server.stop()
            shutil.copytree(server.data, server.folder / "image", ignore=shutil.ignore_patterns("control"))
        # Two histories with the same beginning. Server 2 gets the store of the shorter one.
        for name, count in (("a", 1), ("b", 20)):
            for server in pair:
                shutil.rmtree(server.data)
                shutil.copytree(server.folder / "image", server.data)
            pair.start()
            for number in range(count):
                write(one, f"/{name}{number}")
            pair.wait_until_equal()
            for server in pair:
                server.stop()
            if name == "a":
                shutil.copytree(two.data / "store/znodes", tmp_path / "other")
        remove_store(two.data)
        shutil.copytree(tmp_path / "other", two.data / "store/znodes")
        for server in pair:
            server.launch()
        wait_until(lambda: 74 in (one.process.poll(), two.process.poll()), 60, "a server stops")
        stopped = one if one.process.poll() == 74 else two
        assert "digest mismatch" in stopped.output
        assert "no quorum agrees" in stopped.refuse(status=65)


def test_a_removed_server_says_so_everywhere(cluster):
    one, _, three = with_admin_ports(cluster).start()
    change(one, "remove", 3)
    assert "aviaryctl cluster add" in expect_reported(three, "not_member")


def test_an_old_disk_image_is_recognized_after_a_restart_of_all_servers(cluster, tmp_path):
    one, two, three = cluster.start()
    three.stop()
    shutil.copytree(three.data, tmp_path / "image", ignore=shutil.ignore_patterns("control"))
    cluster.start(three)
    for number in range(10):
        write(three, f"/n{number}")
    two.stop()
    write(three, "/only-on-one-and-three")
    for server in (three, one):
        server.stop()
    shutil.rmtree(three.data)
    shutil.copytree(tmp_path / "image", three.data)
    for server in (one, three):
        server.launch()
    assert three.process.wait(30) == 74 and "old copy" in three.output


def test_a_bootstrap_names_the_missing_voters(cluster):
    one, two, _ = with_admin_ports(cluster)
    for server in (one, two):
        server.launch().wait_for_output("waiting for the other servers")
    wait_until(lambda: "start server 3," in http(one.admin_port, "/readyz")[1], 30, "/readyz names server 3")
    assert "start server 3," in http(one.admin_port, "/")[1]


def test_the_readiness_probe_waits_for_the_vote(cluster):
    server = with_admin_ports(cluster).start().followers()[0]
    server.stop()
    shutil.rmtree(server.data)
    server.launch()

    def is_ready():
        with contextlib.suppress(OSError):
            return http(server.admin_port, "/readyz")[0] == 200

    wait_until(is_ready, 30, "/readyz succeeds", pause=0.002)
    assert metrics(server)["voting"] == "1"


def test_a_rejoining_server_is_not_ready_before_it_votes(cluster):
    cluster.start()
    for server in cluster:
        server.stop()
        shutil.rmtree(server.data)
        server.launch()

        def ready(server=server):
            found = metrics(server) if server.mode else {}
            return found if found.get("server_state") in ("leader", "follower") else None

        found = wait_until(ready, 30, f"{server.name} is ready", pause=0.002)
        assert found["voting"] == "1" and found["ready"] == "1"


def test_loss_of_quorum_is_reported_everywhere(cluster):
    one, two, three = with_admin_ports(cluster).start()
    port = one.admin_port
    two.kill()
    three.kill()
    reason = "no quorum: 2 of 3 voters are needed"
    one.wait_for_output(f"server is not ready.*{reason}.*recover-quorum", seconds=30)
    assert reason in expect_reported(one, "no_quorum")
    page = http(port, "/")[1]
    assert reason in page and page.count("<b>unreachable</b>") == 2 and "<td>follower</td>" not in page
    text = aviaryctl("cluster", "status", one.data, status=69)
    assert reason in text and "change of voters" not in text
    cluster.start(two)
    one.wait_for_output("server is ready", seconds=30)
    assert http(port, "/readyz")[0] == 200


FAILING_WRITES = r"""
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static int fails(int descriptor, const char *variable) {
    char link[64], path[4096] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    if (!getenv(variable) || access(getenv(variable), F_OK)) return 0;
    if (readlink(link, path, sizeof path - 1) <= 0 || !strstr(path, ".mdb")) return 0;
    errno = EIO;
    return 1;
}

int fdatasync(int descriptor) { return fails(descriptor, "SYNC_FAULT") ? -1 : syscall(SYS_fdatasync, descriptor); }

ssize_t pwrite(int descriptor, const void *bytes, size_t count, off_t offset) {
    if (offset < 8192 && fails(descriptor, "META_FAULT")) return -1;
    return syscall(SYS_pwrite64, descriptor, bytes, count, offset);
}
"""


@pytest.fixture
def library(tmp_path):
    path = tmp_path / "failing-writes.so"
    subprocess.run(["gcc", "-shared", "-fPIC", "-xc", "-", "-o", path], input=FAILING_WRITES, text=True, check=True)
    return path


def test_a_checkpoint_is_retried_in_a_new_file_after_an_error_of_lmdb(library, tmp_path):
    fault = tmp_path / "fault"
    with Aviary(tmp_path / "server") as server:
        server.start(environment={"LD_PRELOAD": str(library), "META_FAULT": str(fault)})
        write(server, "/before")
        fault.touch()
        aviaryctl("snapshot", server.data, status=tuple(range(1, 128)))
        fault.unlink()
        wait_until(lambda: server.figure("checkpoint_count"), 30, "the retry")
        assert server.stop() == 0
        assert "before" in write(server.start(), "/after")


def test_a_store_whose_writes_fail_with_eio_is_rebuilt(library, tmp_path):
    fault = tmp_path / "fault"
    with Aviary(tmp_path / "server") as server:
        server.start(environment={"LD_PRELOAD": str(library), "SYNC_FAULT": str(fault)})
        write(server, "/before")
        fault.touch()
        assert "Input/output error" in aviaryctl("snapshot", server.data, status=tuple(range(1, 128)))
        assert server.process.wait(30) == 74
        server.start().wait_for_output("failed with an I/O error; the store was rebuilt")
        assert "before" in write(server, "/after")
