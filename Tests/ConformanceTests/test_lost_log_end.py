"""A standalone server refuses a log that has lost its synced end, and a member recovers the writes from its peers."""

import itertools
import os
import re
import shutil
import time

import pytest

from support.cluster import Cluster
from support.control import aviaryctl, aviaryctl_json, znodes
from support.disk import SmallDisk
from support.server import Aviary, wait_until
from support.wire import Wire

DAMAGED, LOSSY = 65, 74
BLOCK = 4096
KEPT = [f"/kept-{number}" for number in range(5)]
LOST = [f"/lost-{number}" for number in range(40)]


def create(server, paths) -> int:
    """Creates each znode in a group of its own, and returns the last zxid."""
    with Wire(server.port) as wire:
        wire.connect()
        replies = [wire.create(path) for path in paths]
    assert not any(reply.error for reply in replies)
    return replies[-1].zxid


def has_all(server, paths) -> bool:
    with Wire(server.port) as wire:
        wire.connect()
        wire.sync("/")
        return not any(wire.exists(path).error for path in paths)


def zero_from(log, path: str):
    """Zeroes the group that has `path`, and all later groups."""
    is_lost = False
    for segment in sorted(log.glob("log-*")):
        content = segment.read_bytes()
        start = BLOCK if is_lost else content.find(path.encode()) // BLOCK * BLOCK
        if start > 0:
            is_lost = True
            with open(segment, "r+b") as file:
                file.seek(start)
                file.write(bytes(len(content) - BLOCK - start))
    assert is_lost


def wait_for_synced_position(data, log):
    def is_synced():
        latest = (log / "durable-position.latest").read_bytes()[:128]
        return (data / "durable-position").exists() and latest in (data / "durable-position").read_bytes()

    wait_until(is_synced, 20, "the position is synced")


def check_refusal_and_repair(server, options=(), last_zxid=0):
    assert "the end of the log is missing" in server.refuse(status=DAMAGED)
    assert "the end of the log is missing" in aviaryctl("verify", server.data, *options, status=DAMAGED)
    assert not aviaryctl_json("inspect", server.data, *options, status=DAMAGED)["would_start"]
    aviaryctl("store", "dump", server.data, *options, status=DAMAGED)
    assert "--lossy" in aviaryctl("repair", server.data, *options, status=LOSSY)
    said = aviaryctl("repair", server.data, *options, "--lossy")
    first, last = map(int, re.search(r"LOST: the writes in slots (\d+) to (\d+)", said).groups())
    assert last - first + 1 >= len(LOST)
    assert has_all(server.start(), KEPT)
    assert create(server, [LOST[0]]) > last_zxid


@pytest.mark.smoke
def test_a_standalone_server_refuses_a_zeroed_end(tmp_path):
    with Aviary(tmp_path) as server:
        last_zxid = create(server.start(), KEPT + LOST)
        server.kill()
        zero_from(server.data / "log", LOST[0])
        check_refusal_and_repair(server, last_zxid=last_zxid)


def test_an_old_copy_of_a_separate_log_directory_is_refused(tmp_path):
    log = tmp_path / "log-volume"
    with Aviary(tmp_path) as server:
        log.mkdir(mode=0o700)
        server.settings["dataLogDir"] = log
        create(server.start(), KEPT)
        server.pause()
        shutil.copytree(log, tmp_path / "old")
        server.resume()
        last_zxid = create(server, LOST)
        wait_for_synced_position(server.data, log)
        server.kill()
        shutil.rmtree(log)
        (tmp_path / "old").rename(log)
        check_refusal_and_repair(server, ["--log-dir", log], last_zxid)


def test_a_repair_loses_nothing_if_the_store_has_the_writes(tmp_path):
    with Aviary(tmp_path) as server:
        last_zxid = create(server.start(), KEPT + LOST)
        assert server.stop() == 0
        zero_from(server.data / "log", LOST[0])
        server.refuse(status=DAMAGED)
        assert "LOST" not in aviaryctl("repair", server.data)
        assert has_all(server.start(), KEPT + LOST)
        assert last_zxid < create(server, ["/later"]) < last_zxid + 10


def test_a_snapshot_replaces_the_lost_beginning_of_the_log(tmp_path):
    with Aviary(tmp_path) as server:
        with Wire(server.start().port) as wire:
            wire.connect()
            assert not any(wire.create(path, os.urandom(500_000)).error for path in LOST)
        assert server.figure("snapshot_slot") == 0 and server.stop() == 0
        (server.data / "log" / f"log-{1:016x}").unlink()
        server.start()
        wait_until(lambda: server.figure("snapshot_slot") > 0, 60, "a snapshot is written")
        assert server.stop() == 0
        shutil.rmtree(server.data / "store")
        assert has_all(server.start(), LOST)


@pytest.mark.parametrize("is_log_first", [False, True])
def test_a_copy_of_a_running_directory_opens_or_says_what_it_lacks(tmp_path, is_log_first):
    with Aviary(tmp_path / "original") as original, Aviary(tmp_path / "copy") as copy:
        create(original.start(), KEPT)
        ignored = shutil.ignore_patterns("control", "*.new")
        shutil.copytree(original.data, copy.data, ignore=ignored)
        create(original, LOST)
        for file in original.data.glob("log/durable-position*" if is_log_first else "log/log-*"):
            shutil.copy(file, copy.data / "log")
        if is_log_first:
            check_refusal_and_repair(copy)
        else:
            assert has_all(copy.start(), KEPT + LOST)


@pytest.mark.parametrize("content", [None, b"", b"?" * 2 * BLOCK])
def test_a_missing_or_corrupt_position_stops_no_start(tmp_path, content):
    with Aviary(tmp_path) as server:
        create(server.start(), KEPT)
        wait_for_synced_position(server.data, server.data / "log")
        server.kill()
        for file in (server.data / "durable-position", server.data / "log/durable-position.latest"):
            file.unlink()
            if content is not None:
                file.write_bytes(content)
        aviaryctl("verify", server.data)
        assert has_all(server.start(), KEPT)
        wait_for_synced_position(server.data, server.data / "log")


def test_a_running_server_creates_a_deleted_position_again(tmp_path):
    with Aviary(tmp_path) as server:
        create(server.start(), KEPT)
        wait_for_synced_position(server.data, server.data / "log")
        files = [server.data / "durable-position", server.data / "log/durable-position.latest"]
        for file in files:
            file.unlink()
        paths = (f"/{number}" for number in itertools.count())

        def are_back():
            create(server, [next(paths)])
            return all(file.exists() for file in files)

        wait_until(are_back, 20, "both files exist")
        create(server, LOST)
        server.kill()
        zero_from(server.data / "log", LOST[0])
        assert "the end of the log is missing" in server.refuse(status=DAMAGED)


def test_the_position_is_kept_on_a_full_disk(tmp_path):
    with SmallDisk(tmp_path / "disk", 600 << 20) as disk, Aviary(tmp_path) as server:
        server.data = disk.folder / "data"
        data = disk.view / "data"
        data.mkdir(mode=0o700)
        create(server.start(wrapper=disk.wrapper), KEPT)
        wait_for_synced_position(data, data / "log")
        server.kill()
        filler = disk.fill()
        before = (data / "durable-position").read_bytes()
        assert has_all(server.start(wrapper=disk.wrapper), KEPT)
        wait_for_synced_position(data, data / "log")
        assert (data / "durable-position").read_bytes() != before
        assert "position_failing" not in server.output
        filler.unlink()


def test_a_cluster_waits_for_the_only_intact_copy(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        intact = cluster.start().leader()
        damaged, absent = cluster.followers()
        create(intact, KEPT)
        cluster.wait_until_equal()
        assert absent.stop() == 0
        create(intact, LOST)
        intact.kill()
        damaged.kill()
        zero_from(damaged.data / "log", LOST[0])
        # The second start finds the loss in the log itself.
        for _ in range(2):
            damaged.kill()
            damaged.launch()
            damaged.wait_until_listening()
            damaged.wait_for_output("the end of the log is missing")
        absent.launch()
        absent.wait_until_listening()
        deadline = time.monotonic() + 5
        while time.monotonic() < deadline:
            assert not {"leader", "follower"} & {absent.mode, damaged.mode}, cluster.outputs()
            time.sleep(0.1)
        remedy = f"start server {intact.number}"
        wait_until(lambda: any(remedy in server.word(b"mntr") for server in (absent, damaged)), 30, "the remedy")
        cluster.start(intact).leader(60)
        for server in cluster:
            assert has_all(server, KEPT + LOST)
        assert "old copy" not in damaged.output
        cluster.wait_until_equal()
        aviaryctl("scrub", damaged.data)
        assert "file_corrupt" not in damaged.word(b"mntr")
        assert damaged.stop() == 0
        aviaryctl("verify", damaged.data)
        assert set(znodes(damaged.data)) >= {*KEPT, *LOST}


@pytest.mark.parametrize("observer_count", [0, 1])
def test_a_sole_voter_serves_again_only_after_a_lossy_repair(tmp_path, observer_count):
    with Cluster(tmp_path, 1, observers=observer_count) as cluster:
        voter = cluster[1]
        voter.launch(["--initialize"])
        for observer in list(cluster)[1:]:
            observer.launch().wait_until_serving()
            assert observer.stop() == 0
        voter.wait_until_serving()
        create(voter, KEPT + LOST)
        voter.kill()
        zero_from(voter.data / "log", LOST[0])
        voter.launch().wait_for_output("see aviaryctl repair", seconds=60)
        assert voter.mode != "leader"
        voter.kill()
        assert "LOST" in aviaryctl("repair", voter.data, "--lossy")
        assert set(znodes(voter.data)) >= set(KEPT)
