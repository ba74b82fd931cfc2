"""An archive can always be restored or says why not, and a restore reaches exactly the requested point."""

import datetime
import shutil
from time import sleep

import pytest

from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl, aviaryctl_json, aviaryctl_lines, znodes
from support.server import Aviary, wait_until
from support.wire import Op, Wire, create_body

DAMAGED, UNUSABLE = 65, 73


@pytest.fixture
def archive(tmp_path):
    return tmp_path / "archive"


@pytest.fixture
def server(tmp_path, archive):
    with Aviary(tmp_path / "server") as own:
        own.settings["aviary.archiveDir"] = archive
        yield own


def create(server, path: str):
    with kazoo(server) as client:
        return client.create(path, include_data=True)[1]


def wait_until_archived(server):
    wait_until(lambda: server.figure("archive_lag_ms") == 0, 60, "the archive is complete")


@pytest.mark.smoke
def test_a_clean_stop_completes_the_archive(server, archive, tmp_path):
    for name in ("first", "second"):
        create(server.start(), f"/{name}")
        assert server.stop() == 0
        aviaryctl("restore", archive, tmp_path / name)
        assert znodes(tmp_path / name) == znodes(server.data)
    assert list(archive.glob("*/log-*.former*")) == []


def test_an_old_copy_that_was_put_back_archives_once_the_newer_history_is_moved_away(server, archive, tmp_path):
    create(server.start(), "/first")
    assert server.stop() == 0
    shutil.copytree(server.data, tmp_path / "copy")
    with kazoo(server.start()) as client:
        for number in range(40):
            client.create(f"/undone-{number}", b"x" * 1_000_000)
    aviaryctl("snapshot", server.data)
    assert server.stop() == 0
    newer = znodes(server.data)
    shutil.rmtree(server.data)
    shutil.copytree(tmp_path / "copy", server.data)
    create(server.start(), "/second")
    server.wait_for_output("archive_failing", "move that folder out of the archive", seconds=60)
    (folder,) = archive.iterdir()
    folder.rename(tmp_path / "undone")
    assert server.stop() == 0
    assert znodes(archive) == znodes(server.data)
    assert znodes(tmp_path / "undone") == newer


@pytest.mark.smoke
def test_a_copy_leaves_the_archive_to_its_original(server, archive, tmp_path):
    server.settings["aviary.archiveIntervalSeconds"] = 1
    create(server.start(), "/first")
    assert server.stop() == 0
    with Aviary(tmp_path / "copy") as copy:
        copy.settings |= server.settings
        shutil.copytree(server.data, copy.data)
        create(server.start(), "/second")
        wait_until_archived(server)
        create(copy.start(), "/rehearsal")
        copy.wait_for_output("in use by another server", seconds=60)
        assert server.stop() == 0
        assert copy.stop() == 74 and "holds writes that this server's log lacks" in copy.output
    # The original moves to another directory, and crashes there.
    server.data = server.data.rename(tmp_path / "moved")
    create(server.start(), "/third")
    server.kill()
    assert server.start().stop() == 0
    assert znodes(archive) == znodes(server.data)


def test_a_failing_archive_is_reported_and_catches_up(server, archive):
    server.settings["aviary.archiveIntervalSeconds"] = 1
    archive.touch()
    create(server.start(), "/first")
    wait_until(lambda: "cannot archive" in aviaryctl("status", server.data), 30, "the failure is reported")
    assert server.figure("archive_lag_ms") > 0
    assert server.stop() == 74 and "the archive is incomplete" in server.output
    server.start()
    archive.unlink()
    wait_until_archived(server)
    create(server, "/second")
    wait_until_archived(server)
    server.kill()
    assert {"/first", "/second"} <= set(znodes(archive))


def test_a_snapshot_from_a_peer_is_archived(server, tmp_path):
    create(server.start(), "/precious")
    backup = aviaryctl_json("snapshot", server.data)["file"]
    with Cluster(tmp_path, 3) as cluster:
        # A restored cluster has no log from the first slot, so the empty server needs a snapshot.
        for number in (1, 2):
            aviaryctl("restore", backup, cluster[number].data)
        cluster[1].options = ["--initialize"]
        cluster[3].settings["aviary.archiveDir"] = tmp_path / "third"
        cluster.start()
        create(cluster[3], "/later")
        assert cluster[3].figure("snapshots_installed") > 0 and cluster[3].stop() == 0
    aviaryctl("restore", tmp_path / "third", tmp_path / "new")
    assert {"/precious", "/later"} <= set(znodes(tmp_path / "new"))


def test_a_slowly_committed_last_write_is_archived(tmp_path):
    with Cluster(tmp_path, 2, settings={"aviary.archiveIntervalSeconds": 1}) as cluster:
        for replica in cluster:
            replica.settings["aviary.archiveDir"] = replica.folder / "archive"
        cluster.start()
        leader, (follower,) = cluster.leader(), cluster.followers()
        with Wire(leader.port, seconds=30) as wire:
            wire.connect(timeout=40_000)
            wait_until_archived(leader)
            follower.pause()
            wire.submit(Op.CREATE, create_body("/slow"))
            # The leader's log becomes idle before the write is committed.
            sleep(0.2)
            follower.resume()
            assert wire.receive().error == 0
            wait_until(lambda: "/slow" in znodes(leader.folder / "archive"), 15, "the write is archived", pause=0.5)


def test_a_time_must_be_inside_the_history(server, archive, tmp_path):
    stat = create(server.start(), "/a")
    server.stop()
    for source in (server.data, archive):
        for time, words in (("2001-01-01", "history begins at"), ("2201-01-01", "ends at zxid 0x3, 20")):
            assert words in aviaryctl("restore", source, tmp_path / "new", "--to-time", time, status=UNUSABLE)
    moment = datetime.datetime.fromtimestamp(0, datetime.UTC) + datetime.timedelta(milliseconds=stat.ctime)
    for minutes in (0, 120, -570):
        local = moment.astimezone(datetime.timezone(datetime.timedelta(minutes=minutes))).isoformat()
        said = aviaryctl("restore", archive, tmp_path / "new", "--to-time", local, "--dry-run")
        assert moment.isoformat(timespec="milliseconds").replace("+00:00", "Z") in said
    for time in ("2026-02-30", "2026-03-01T04:05+25:00", "2026-03-01T04:05+2"):
        aviaryctl("restore", archive, tmp_path / "new", "--to-time", time, status=64)


def test_a_zxid_inside_a_batch_keeps_quota_refusals(server, tmp_path):
    with kazoo(server.start()) as client, Wire(server.port) as wire:
        client.create("/q")
        client.create("/zookeeper/quota/q/zookeeper_limits", b"countHardLimit=3", makepath=True)
        client.create("/zookeeper/quota/q/zookeeper_stats")
        wire.connect()
        wire.submit_together(*((Op.CREATE, create_body(f"/q/{number}")) for number in range(20)))
        replies = [wire.receive() for _ in range(20)]
    server.stop()
    assert [bool(reply.error) for reply in replies] == [False] * 2 + [True] * 18
    *_, inside, last = aviaryctl_lines("log", "dump", server.data, "--path", "/q")
    assert inside["slot"] == last["slot"]
    aviaryctl("restore", server.data, tmp_path / "new", "--to-zxid", replies[-2].zxid)
    assert list(znodes(tmp_path / "new", "/q")) == ["/q", "/q/0", "/q/1"]


@pytest.mark.parametrize("is_clustered", [False, True])
def test_each_restore_has_higher_zxids(server, tmp_path, is_clustered):
    server.start()
    for name in ("older", "newer"):
        last = create(server, f"/{name}").czxid
        aviaryctl("snapshot", server.data, "--to", tmp_path / name)
    server.kill()
    with Cluster(tmp_path, 3) as cluster:
        group, servers = (cluster, list(cluster)) if is_clustered else (server, [server])
        for name in ("newer", "newer", "restored", "restored", "older"):
            for each in servers:
                shutil.rmtree(each.data, ignore_errors=True)
                aviaryctl("restore", tmp_path / name, each.data)
            group.start()
            token = create(servers[0], "/token").czxid
            assert token > last
            for each in servers:
                with kazoo(each) as client:
                    client.sync("/")
                    assert client.exists("/token").czxid == token
                    last = client.last_zxid
            with kazoo(servers[0]) as client:
                client.delete("/token")
            (tmp_path / "restored").unlink(missing_ok=True)
            aviaryctl("snapshot", servers[0].data, "--to", tmp_path / "restored")
            for each in servers:
                each.kill()


def test_the_history_before_a_snapshot_from_a_peer_can_be_restored(tmp_path, archive):
    with Cluster(tmp_path, 3, settings={"aviary.peerLogMegabytes": 0}) as cluster:
        cluster[3].settings["aviary.archiveDir"] = archive
        cluster.start()
        before = create(cluster[3], "/before").czxid
        assert cluster[3].stop() == 0
        with kazoo(cluster.leader()) as client:
            for _ in range(70):
                skipped = client.set("/before", bytes(1_000_000)).mzxid
        for replica in cluster.running:
            aviaryctl("snapshot", replica.data)
        cluster.start(cluster[3])
        create(cluster[3], "/later")
        assert cluster[3].figure("snapshots_installed") > 0 and cluster[3].stop() == 0
    assert znodes(archive, "--to-zxid", before)["/before"]["version"] == 0
    assert aviaryctl_lines("log", "grep", "/before", archive)[0]["zxid"] == before
    assert "received as a snapshot" in aviaryctl("store", "ls", archive, "--to-zxid", skipped - 1, status=UNUSABLE)
    assert "/later" in znodes(archive)
    aviaryctl("verify", archive)


def test_every_source_can_be_read(server, archive, tmp_path):
    server.settings["aviary.archiveIntervalSeconds"] = 1
    past = create(server.start(), "/old").czxid
    create(server, "/new")
    snapshot = aviaryctl_json("snapshot", server.data)["file"]
    wait_until_archived(server)
    for number, source in enumerate((server.data, archive, snapshot)):
        aviaryctl("verify", source, "--replay", "--running")
        summary = aviaryctl_json("inspect", source, "--running")
        assert summary["znodes"] == 6 and "would_start" not in summary
        assert [child["name"] for child in aviaryctl_lines("store", "ls", source)] == ["new", "old", "zookeeper"]
        point = [] if source == snapshot else ["--to-zxid", past]
        exported = aviaryctl_json("export-zookeeper", source, tmp_path / f"{number}", *point)
        assert exported["znodes"] == (5 if point else 6)
        if point:
            assert [child["name"] for child in aviaryctl_lines("store", "ls", source, *point)] == ["old", "zookeeper"]
            aviaryctl("store", "get", source, "/new", *point, status=66)
            assert "+ /new" in aviaryctl("snapshot", "diff", source, snapshot, *point, status=1)
    assert "in use" in aviaryctl("export-zookeeper", server.data, tmp_path / "newest", status=UNUSABLE)
    for source in (archive, server.data):
        segment = min(source.glob("*/log-*"))
        with open(segment, "r+b") as file:
            file.seek(segment.read_bytes().index(b"/old"))
            file.write(b"?")
        assert "DAMAGED log" in aviaryctl("verify", source, "--running", status=DAMAGED)
