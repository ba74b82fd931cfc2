"""A repair keeps every record of a truncated or corrupt log that it can, and reports the rest."""

import os

import pytest

from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl, aviaryctl_json, znodes
from support.server import Aviary
from support.store import remove_store, tables
from support.wire import Wire

DAMAGED, LOSSY = 65, 74
BLOCK = 4096
PATHS = [f"/record-{number:02}" for number in range(20)]


@pytest.fixture
def server(tmp_path):
    """A running server with a checkpoint after the first ten of `PATHS`, and an open session."""
    with Aviary(tmp_path) as own:
        own.settings["maxSessionTimeout"] = 600_000
        own.settings["aviary.archiveDir"] = tmp_path / "archive"
        with Wire(own.start().port) as wire:
            own.session = wire.connect(timeout=600_000)
            for path in PATHS:
                assert not wire.create(path).error
                if path == PATHS[9]:
                    aviaryctl("snapshot", own.data)
        own.segment = min(own.data.glob("log/log-*"))
        yield own


def offset(server, path: str) -> int:
    return server.segment.read_bytes().index(path.encode())


def corrupt(server, path: str):
    with open(server.segment, "r+b") as file:
        file.seek(offset(server, path))
        file.write(b"?")


def repair_without_loss(server, before: dict) -> str:
    aviaryctl("verify", server.data, status=DAMAGED)
    said = aviaryctl("repair", server.data)
    aviaryctl("verify", server.data, "--replay")
    assert "LOST" not in said and znodes(server.data) == before
    with Wire(server.start().port) as wire:
        assert wire.attach(server.session).timeout > 0
        assert wire.create("/later").zxid < 100
    assert server.stop() == 0
    assert set(znodes(server.settings["aviary.archiveDir"])) == {*before, "/later"}
    # The snapshot and the log still hold everything.
    remove_store(server.data)
    aviaryctl("rebuild", server.data)
    assert set(znodes(server.data)) == {*before, "/later"}
    return said


def test_truncated_unused_space_loses_nothing(server):
    server.kill()
    before = znodes(server.data)
    for segment in server.data.glob("log/log-*"):
        os.truncate(segment, 1_000_001)
    assert not aviaryctl_json("inspect", server.data, status=DAMAGED)["would_start"]
    repair_without_loss(server, before)
    assert PATHS[0] in aviaryctl("log", "dump", server.data)


@pytest.mark.parametrize("kept_of_group", [0, 100, 200])
def test_records_before_a_truncation_are_salvaged(server, kept_of_group):
    server.kill()
    os.truncate(server.segment, offset(server, PATHS[15]) // BLOCK * BLOCK + kept_of_group)
    assert PATHS[14] in aviaryctl("log", "dump", server.data, status=DAMAGED)
    aviaryctl("store", "dump", server.data, status=DAMAGED)
    aviaryctl("repair", server.data, status=LOSSY)
    assert "LOST" in aviaryctl("repair", server.data, "--lossy")
    assert [path for path in znodes(server.data) if path in PATHS] == PATHS[:15]


@pytest.mark.parametrize("end", ["stop", "kill"])
def test_corruption_before_the_checkpoint_loses_only_history(server, end):
    getattr(server, end)()
    before = znodes(server.data)
    corrupt(server, PATHS[3])
    assert "history before slot" in repair_without_loss(server, before)


def test_a_sole_voter_with_a_truncated_log_is_not_told_to_start_empty(tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        server = cluster[1].start(["--initialize"])
        with kazoo(server) as client:
            for path in PATHS:
                client.create(path)
        server.kill()
        server.segment = min(server.data.glob("log/log-*"))
        os.truncate(server.segment, offset(server, PATHS[15]))
        assert "only myid" not in aviaryctl("repair", server.data, status=LOSSY)
        aviaryctl("repair", server.data, "--lossy")
        assert [path for path in znodes(server.data) if path in PATHS] == PATHS[:15]


def test_a_sole_voter_also_loses_only_history(tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        server = cluster[1].start(["--initialize"])
        with kazoo(server) as client:
            zxids = [client.create(path, include_data=True)[1].czxid for path in PATHS]
        server.stop()
        server.segment = min(server.data.glob("log/log-*"))
        corrupt(server, PATHS[3])
        assert "history before slot" in aviaryctl("repair", server.data)
        aviaryctl("verify", server.data)
        with kazoo(server.start()) as client:
            assert [client.exists(path).czxid for path in PATHS] == zxids
            assert client.set(PATHS[0], b"").mzxid < 100


def test_records_beyond_a_gap_need_lossy(server):
    server.kill()
    corrupt(server, PATHS[12])
    aviaryctl("repair", server.data, status=LOSSY)
    assert aviaryctl("repair", server.data, "--lossy").count("LOST") == 1
    assert set(PATHS) - set(znodes(server.data)) == {PATHS[12]}


def test_a_destroyed_next_segment_leaves_the_end_in_doubt(server):
    server.kill()
    server.segment.with_name(f"log-{2:016x}").write_bytes(b"")
    aviaryctl("repair", server.data, status=LOSSY)
    assert "LOST" in aviaryctl("repair", server.data, "--lossy")
    assert set(PATHS) <= set(znodes(server.data))


def test_the_advice_mentions_writes_that_only_a_corrupt_store_has(server):
    server.stop()
    corrupt(server, PATHS[12])
    # The znodes are in other pages.
    with open(tables(server.data)[-1], "r+b") as file:
        file.write(b"?")
    assert "store get" in aviaryctl("repair", server.data, status=LOSSY)
    aviaryctl("store", "get", server.data, PATHS[12])
