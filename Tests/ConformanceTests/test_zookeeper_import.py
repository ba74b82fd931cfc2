"""Imports from a real ZooKeeper: elections, fuzzy snapshots, znode types and target volumes."""

import json
import shutil

import pytest

from support.control import aviaryctl, aviaryctl_json
from support.server import Aviary, ZooKeeper, wait_until
from support.wire import CONTAINER, EPHEMERAL, Op, Wire
from test_reconfig_like_zookeeper import Side, Theirs

CORRUPT, DIRECTORY_NOT_USABLE = 65, 73


def launch_ensemble_of_one(member):
    member.launch()
    wait_until(lambda: member.mode == "leader", 60, "ZooKeeper leads")


def test_a_client_that_saw_a_later_epoch_resumes_its_session(tmp_path):
    """The files are from before the last election, as those of a leader that was stopped first."""
    settings = {"initLimit": 10, "syncLimit": 5, "standaloneEnabled": "false"}
    with Side(tmp_path, Theirs, settings) as ensemble, Aviary(tmp_path / "aviary") as server:
        member = ensemble[1]
        member.named = [member]
        launch_ensemble_of_one(member)
        with Wire(member.port) as wire:
            session = wire.connect(timeout=40_000)
            written = wire.create("/member", flags=EPHEMERAL).zxid
        member.kill()
        shutil.copytree(member.data, tmp_path / "files")
        launch_ensemble_of_one(member)
        with Wire(member.port) as wire:
            wire.attach(session, timeout=40_000)
            seen = wire.exists("/member").zxid
        assert seen >> 32 > written >> 32
        member.kill()

        made = aviaryctl_json("import-zookeeper", tmp_path / "files", server.data)
        with Wire(server.start().port) as wire:
            assert wire.attach(session, timeout=40_000, seen=seen).session_id == session.session_id
            assert wire.exists("/member").body.ephemeral_owner == session.session_id
            assert made["last_zxid"] == written < seen < made["first_zxid"] <= wire.create("/later").zxid


def test_a_missing_log_at_the_start_of_an_epoch_is_refused(tmp_path):
    """ZooKeeper starts on the same files, without the writes of the missing log."""
    settings = {"initLimit": 10, "syncLimit": 5, "standaloneEnabled": "false", "snapCount": 10, "preAllocSize": 64}
    with Side(tmp_path, Theirs, settings | {"digest.enabled": "false"}) as ensemble:
        member = ensemble[1]
        member.named = [member]
        for epoch in (1, 2):
            launch_ensemble_of_one(member)
            with Wire(member.port) as wire:
                wire.connect(timeout=40_000)
                zxids = [wire.create(f"/{epoch}-{number}").zxid for number in range(30)]
            member.kill()
        files, first = member.data / "version-2", zxids[0] >> 32 << 32
        for snapshot in files.glob("snapshot.*"):
            if int(snapshot.suffix[1:], 16) >= first:
                snapshot.unlink()
        aviaryctl("import-zookeeper", member.data, tmp_path / "complete")
        (files / f"log.{first + 1:x}").unlink()
        assert "gap between zxids" in aviaryctl("import-zookeeper", member.data, tmp_path / "gap", status=CORRUPT)
        launch_ensemble_of_one(member)
        with Wire(member.port) as wire:
            wire.connect()
            assert [wire.exists(path).error == 0 for path in ("/1-29", "/2-0", "/2-29")] == [True, False, True]


def test_a_path_that_is_reused_during_a_snapshot_is_replayed_as_zookeeper_does(tmp_path):
    def read(server):
        with Wire(server.port) as wire:
            wire.connect()
            return wire.get("/lock").body

    with ZooKeeper(tmp_path / "zookeeper") as zookeeper, Aviary(tmp_path / "aviary") as server:
        zookeeper.start()
        with Wire(zookeeper.port) as first, Wire(zookeeper.port) as second:
            first.connect()
            second.connect()
            first.create("/lock", flags=EPHEMERAL)
            first.set("/lock", b"first")
            first.close_session()
            assert second.create("/lock", b"second").error == 0
        zookeeper.kill()
        # A start takes a snapshot. Under an earlier zxid, it is one that began before all of these writes.
        zookeeper.start().kill()
        files = zookeeper.data / "version-2"
        max(files.glob("snapshot.*")).rename(files / "snapshot.0")

        assert aviaryctl_json("import-zookeeper", zookeeper.data, server.data)["digest"] == "matches"
        data, stat = read(server.start())
        assert data == b"second" and (data, stat) == read(zookeeper.start())


def test_a_live_import_warns_that_containers_and_ttl_znodes_become_permanent(tmp_path):
    with ZooKeeper(tmp_path / "zookeeper") as zookeeper, Wire(zookeeper.start().port) as wire:
        wire.connect(timeout=40_000)
        wire.create("/container", flags=CONTAINER, op=Op.CREATE_CONTAINER)
        wire.create_ttl("/ttl", 10_000_000)
        # ZooKeeper gives a client no way to tell.
        assert [wire.exists(path).body.ephemeral_owner for path in ("/container", "/ttl")] == [0, 0]
        warning = "the types of container and TTL znodes"
        output = aviaryctl("import-zookeeper", "--lossy", "--live", zookeeper.hosts, tmp_path / "text")
        assert f"LOST: {warning}" in output
        made = aviaryctl_json("import-zookeeper", "--lossy", "--live", zookeeper.hosts, tmp_path / "json")
        assert warning in made["warnings"][0]
    # The remedy works.
    aviaryctl("import-zookeeper", zookeeper.data, tmp_path / "files")
    dump = aviaryctl("store", "dump", tmp_path / "files", "--json").splitlines()
    znodes = {znode["path"]: znode for znode in (json.loads(line) for line in dump if line.startswith("{"))}
    assert znodes["/container"]["container"] and znodes["/ttl"]["ttl_ms"] == 10_000_000


@pytest.mark.parametrize("command", ["restore", "import-zookeeper"])
def test_a_volume_with_only_a_filers_folders_counts_as_empty(server, tmp_path, command):
    aviaryctl("import", "-", tmp_path / "old", input='{"path": "/kept"}\n')
    if command == "restore":
        source = [tmp_path / "old"]
        with Aviary(tmp_path / "old-server") as old:
            old.data = tmp_path / "old"
            assert old.start().stop() == 0
    else:
        aviaryctl("export-zookeeper", tmp_path / "old", tmp_path / "files")
        source = [tmp_path / "files", "--zookeeper-log-dir", tmp_path / "files"]
    folders = [server.data / name for name in (".snapshot/hourly.0", "#recycle", "log/.snapshot", "log/lost+found")]
    for folder in folders:
        folder.mkdir(parents=True)
    (server.data / "notes.txt").touch()
    assert "it holds notes.txt;" in aviaryctl(command, *source, server.data, status=DIRECTORY_NOT_USABLE)
    (server.data / "notes.txt").unlink()
    aviaryctl(command, *source, server.data)
    with Wire(server.start().port) as wire:
        wire.connect()
        assert wire.exists("/kept").error == 0
    assert all(folder.is_dir() for folder in folders)


def test_exchanged_log_directories_are_refused(tmp_path):
    settings = {"initLimit": 10, "syncLimit": 5, "standaloneEnabled": "false", "preAllocSize": 64}
    with Side(tmp_path, Theirs, settings) as ensemble:
        member = ensemble[1]
        member.named = [member]
        member.settings["dataLogDir"] = tmp_path / "log"
        for name in ("early", "late"):
            launch_ensemble_of_one(member)
            with Wire(member.port) as wire:
                wire.connect()
                assert wire.create(f"/{name}").error == 0
            member.kill()
            shutil.copytree(member.data, tmp_path / name)
            shutil.copytree(tmp_path / "log", tmp_path / f"{name}-log")
    words = ["import-zookeeper", "early", "late", "new", "--zookeeper-log-dir"]
    said = aviaryctl(*words, "late-log", "--zookeeper-log-dir", "early-log", cwd=tmp_path, status=CORRUPT)
    assert "in the same order" in said and not (tmp_path / "new").exists()
    said = aviaryctl(*words, "early-log", "--zookeeper-log-dir", "./early-log/", cwd=tmp_path, status=64)
    assert "its own --zookeeper-log-dir" in said and not (tmp_path / "new").exists()
    aviaryctl(*words, "early-log", "--zookeeper-log-dir", "late-log", cwd=tmp_path)
    assert "late" in aviaryctl("store", "ls", tmp_path / "new")
