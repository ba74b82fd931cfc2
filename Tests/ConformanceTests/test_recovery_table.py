"""What a start and the offline tools make of each marker and kind of damage, and that they agree."""

import contextlib
import os
import pathlib
import random
import shutil

import pytest

from support.cluster import Cluster
from support.control import aviaryctl, aviaryctl_json
from support.disk import SmallDisk
from support.server import Aviary, wait_until
from support.wire import Wire

STARTS, DAMAGED, NEEDS_OPERATOR, MISCONFIGURED = 0, 65, 74, 78


def segments(data):
    return sorted((data / "log").glob("log-0*"))


def snapshots(data):
    return sorted((data / "snapshots").glob("snapshot-*"))


def overwrite(path, offset, count=4096):
    with open(path, "r+b") as file:
        file.seek(offset)
        file.write(b"\xff" * count)


def marker(name):
    return lambda data: (data / name).write_text("a test\n")


def corrupt_store(data):
    file = max(data.glob("store/**/*.mdb"), key=os.path.getsize)
    for offset in range(4096 * 20, file.stat().st_size - 4096, 4096 * 100):
        overwrite(file, offset)


def lose_store(data):
    shutil.rmtree(data / "store")


def truncate_history(data):
    os.truncate(segments(data)[1], 300_000)


def lose_log(data):
    for segment in segments(data):
        segment.unlink()


def both(*damages):
    return lambda data: [damage(data) for damage in damages]


def lose_snapshots_and_their_log(data):
    for file in snapshots(data) + segments(data)[:2]:
        file.unlink()


#: The damage, and the exit codes of a start, inspect, verify and repair --dry-run. A second row is for a cluster.
TABLE = {
    "intact": (lambda data: None, (STARTS, 0, 0, 0)),
    "outdated": (marker("outdated"), (DAMAGED, DAMAGED, 0, NEEDS_OPERATOR)),
    "disputed": (marker("store/disputed"), (DAMAGED, DAMAGED, 0, NEEDS_OPERATOR)),
    "second-tree": (marker("second-tree"), (MISCONFIGURED, DAMAGED, 0, NEEDS_OPERATOR)),
    "outvoted": (marker("store/outvoted"), (STARTS, 0, 0, 0)),
    "undecided": (marker("store/undecided"), (STARTS, 0, 0, 0)),
    "corrupt identity": (lambda data: overwrite(data / "identity", 30, 2), (STARTS, 0, DAMAGED, DAMAGED)),
    "corrupt snapshot": (lambda data: overwrite(snapshots(data)[-1], 8192), (STARTS, 0, DAMAGED, DAMAGED)),
    "missing store": (lose_store, (STARTS, DAMAGED, DAMAGED, DAMAGED), (STARTS, 0, DAMAGED, DAMAGED)),
    "corrupt store": (corrupt_store, (STARTS, DAMAGED, DAMAGED, DAMAGED), (STARTS, 0, DAMAGED, DAMAGED)),
    "no base": (
        both(lose_store, lose_snapshots_and_their_log),
        (DAMAGED, DAMAGED, DAMAGED, NEEDS_OPERATOR),
        (STARTS, 0, DAMAGED, DAMAGED),
    ),
    "corrupt history": (lambda data: overwrite(segments(data)[1], 4096 * 70), (STARTS, 0, DAMAGED, DAMAGED)),
    "truncated history": (truncate_history, (STARTS, DAMAGED, DAMAGED, DAMAGED)),
    "missing history": (lambda data: segments(data)[1].unlink(), (STARTS, DAMAGED, DAMAGED, DAMAGED)),
    "truncated history, no store": (
        both(truncate_history, lose_store),
        (STARTS, DAMAGED, DAMAGED, DAMAGED),
        (STARTS, 0, DAMAGED, DAMAGED),
    ),
    "missing log": (lose_log, (DAMAGED, DAMAGED, DAMAGED, NEEDS_OPERATOR)),
}


def write(server):
    generator = random.Random(1)
    with Wire(server.port, seconds=60) as wire:
        wire.connect()
        for round in range(3):
            for number in range(40):
                path, data = f"/{number}", generator.randbytes(200_000)
                assert (wire.set if round else wire.create)(path, data).error == 0
            if round > 0:
                aviaryctl("snapshot", server.data)
        assert wire.create("/last", b"kept").error == 0


@pytest.fixture(scope="module", params=["standalone", "member"])
def prepared(request, tmp_path_factory):
    """A stopped server, and a copy of its directory. With --former, that release has written it."""
    folder = tmp_path_factory.mktemp("table")
    former = request.config.getoption("--former")
    with contextlib.ExitStack() as stack:
        if request.param == "standalone":
            server = stack.enter_context(Aviary(folder))
            others = []
        else:
            server, *others = stack.enter_context(Cluster(folder, 3))
        for one in [server, *others]:
            one.program = former and pathlib.Path(former)
            one.launch()
        server.wait_until_serving()
        write(server)
        for one in [server, *others]:
            one.stop()
            shutil.copytree(one.data, one.folder / "copy")
            one.program = None
        yield server, others


@pytest.mark.parametrize("name", TABLE)
def test_the_plan_predicts_the_start(prepared, name):
    server, others = prepared
    damage, *rows = TABLE[name]
    start, inspect, verify, repair = rows[-1 if others else 0]
    for one in [server, *others]:
        one.kill()
        shutil.rmtree(one.data)
        shutil.copytree(one.folder / "copy", one.data)
    damage(server.data)
    summary = aviaryctl_json("inspect", server.data, status=inspect)
    aviaryctl("verify", server.data, status=verify)
    aviaryctl("repair", server.data, "--dry-run", status=repair)
    if name == "no base" and others:
        assert "from the other servers" in aviaryctl("inspect", server.data).splitlines()[-1]
    assert summary["would_start"] == (start == STARTS)
    if start != STARTS:
        assert summary["problems"][0] in server.refuse(status=start)
        return
    if repair == DAMAGED:
        repaired = shutil.copytree(server.data, server.folder / "repaired")
        aviaryctl("repair", repaired)
        aviaryctl("verify", repaired)
        shutil.rmtree(repaired)
    before = len(server.output)
    for one in [*others, server]:
        one.launch()
    server.wait_until_serving()
    wait_until(lambda: has_last_write(server), 30, "the last write is served")
    steps, said = " ".join(summary["start_steps"]), server.output[before:]
    assert ("the store" in steps) == ("the store was rebuilt" in said or "the store is now empty" in said)
    assert ("aside" in steps) == ("were moved to" in said)


def test_the_last_voter_keeps_its_store_until_a_snapshot_can_replace_it(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        voter, observer, removed = cluster.start()
        aviaryctl("cluster", "remove", voter.data, 3)
        removed.kill()
        aviaryctl("cluster", "demote", voter.data, 2)
        write(voter)
        cluster.wait_until_equal()
        aviaryctl("snapshot", observer.data)
        voter.stop()
        corrupt_store(voter.data)
        name = snapshots(observer.data)[-1].name
        lose_snapshots_and_their_log(voter.data)
        before = sorted(voter.data.rglob("*.mdb"))

        summary = aviaryctl_json("inspect", voter.data, status=DAMAGED)
        assert not summary["would_start"] and not summary["start_steps"]
        assert "snapshot of an observer" in summary["problems"][0]
        assert "snapshot of an observer" in voter.refuse(status=DAMAGED)
        assert sorted(voter.data.rglob("*.mdb")) == before

        shutil.copy(observer.data / "snapshots" / name, voter.data / "snapshots")
        cluster.start(voter)
        wait_until(lambda: has_last_write(voter), 30, "the last write is served")


def has_last_write(server):
    with contextlib.suppress(Exception), Wire(server.port) as wire:
        wire.connect()
        return wire.get("/last").body[0] == b"kept"


@pytest.mark.parametrize("snapshot_count", [1, 3])
def test_history_yields_its_space_to_a_rebuild(tmp_path, snapshot_count):
    with SmallDisk(tmp_path / "disk", 300 << 20) as disk, Aviary(tmp_path) as server:
        server.data = disk.folder / "data"
        server.start(wrapper=disk.wrapper)
        generator, view = random.Random(1), disk.view / "data"
        with Wire(server.port, seconds=60) as wire:
            wire.connect()
            for number in range(200 + snapshot_count):
                write = wire.create if number < 50 else wire.set
                assert write(f"/{number % 50}", generator.randbytes(200_000)).error == 0
                if number >= 200:
                    aviaryctl("snapshot", server.data, wrapper=disk.wrapper)
            assert wire.create("/last", b"kept").error == 0
        server.stop()
        corrupt_store(view)
        disk.fill(leaving=2 << 20)
        newest = snapshots(view)[-1]
        assert "oldest files" in aviaryctl("inspect", server.data, status=DAMAGED, wrapper=disk.wrapper)
        server.settings["aviary.archiveDir"] = tmp_path / "archive"
        server.start(wrapper=disk.wrapper)
        assert has_last_write(server) and newest.exists()
        assert "because the new store needed their space" in server.output
        server.stop()
        aviaryctl("store", "get", tmp_path / "archive", "/1", "--to-zxid", 5, "--json")


@pytest.mark.parametrize("lists_itself", [True, False])
def test_the_last_survivor_is_told_to_recover_the_quorum(tmp_path, lists_itself):
    with Cluster(tmp_path, 3) as cluster:
        for replica in cluster.start():
            replica.stop()
        survivor = cluster[1]
        survivor.named = [survivor]
        if not lists_itself:
            survivor = Aviary(tmp_path / "alone")
            survivor.data = cluster[1].data
        assert "recover-quorum" in survivor.refuse(status=MISCONFIGURED)


def test_files_of_zookeeper_get_advice(tmp_path):
    with Aviary(tmp_path) as server:
        server.start().stop()
    folder = tmp_path / "zookeeper"
    aviaryctl("export-zookeeper", server.data, folder)
    snapshot = next(folder.glob("version-2/snapshot.*"))
    for source in (snapshot, folder, snapshot.parent):
        for command in (["store", "top", source], ["inspect", source], ["restore", source, tmp_path / "new"]):
            assert "import-zookeeper" in aviaryctl(*command, status=(65, 73))
    server.data = snapshot.parent
    assert "import-zookeeper" in server.refuse(status=73)
    (snapshot.parent / "log.7000000000").write_bytes(bytes(65_536))
    assert "move it away" in aviaryctl("import-zookeeper", folder, tmp_path / "imported", status=DAMAGED)


def test_a_verified_store_outweighs_the_demand_for_a_rebuild(tmp_path):
    with Aviary(tmp_path) as server:
        write(server.start())
        server.stop()
        for snapshot in snapshots(server.data):
            snapshot.unlink()
        overwrite(segments(server.data)[1], 4096 * 70)
        (server.data / "store" / "deaths").write_text("100\n")
        assert "all znodes and sessions are kept" in aviaryctl("repair", server.data)
        assert has_last_write(server.start())


def test_repair_does_not_empty_the_store_of_the_last_voter(tmp_path):
    with Cluster(tmp_path, 3, settings={"reconfigEnabled": "true", "standaloneEnabled": "false"}) as cluster:
        last = cluster.start()[1]
        aviaryctl("cluster", "remove", last.data, 2, 3, "--yes")
        write(last)
        for replica in cluster:
            replica.stop()
        both(lose_store, lose_snapshots_and_their_log)(last.data)
        assert "--lossy" in aviaryctl("repair", last.data, status=NEEDS_OPERATOR)


def test_rebuild_keeps_an_intact_store_that_the_log_cannot_replace(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        member = cluster.start()[1]
        write(member)
        member.stop()
        lose_snapshots_and_their_log(member.data)
        assert "the store is intact" in aviaryctl("rebuild", member.data, status=DAMAGED)
        assert "kept" in aviaryctl("store", "get", member.data, "/last")
