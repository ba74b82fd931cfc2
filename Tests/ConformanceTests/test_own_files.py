"""A server uses only the directories that it has locked, and stops when its log is no longer in place."""

import os
import resource
import shutil
import time

import pytest

from support.control import aviaryctl
from support.server import Aviary
from support.wire import Wire

#: Longer than two checks of the log's place.
CHECK_SECONDS = 1.5


@pytest.fixture
def server(tmp_path):
    with Aviary(tmp_path) as own:
        yield own


def connect(server):
    wire = Wire(server.port, seconds=60)
    wire.connect(timeout=40_000)
    return wire


def contents(*folders) -> dict:
    return {path: path.is_file() and path.read_bytes() for folder in folders for path in folder.rglob("*")}


@pytest.mark.parametrize("is_log_apart", [False, pytest.param(True, marks=pytest.mark.smoke)])
def test_a_server_leaves_the_directory_alone_that_has_taken_its_name(server, tmp_path, is_log_apart):
    """The server is paused meanwhile, so that its last checkpoint usually precedes its next check."""
    log = tmp_path / "wal"
    folders = [server.data, log] if is_log_apart else [server.data]
    if is_log_apart:
        log.mkdir()
        server.settings["dataLogDir"] = str(log)
    with connect(server.start()) as wire:
        wire.create("/kept")
        aviaryctl("snapshot", server.data, "--to", tmp_path / "backup")
        wire.create("/mistake")
        # The log begins to prepare more segments.
        wire.set("/mistake", os.urandom(1_000_000))
    server.pause()
    for folder in folders:
        folder.rename(f"{folder}.old")
    aviaryctl("restore", tmp_path / "backup", server.data, *(["--log-dir", log] if is_log_apart else []))
    (server.data / "control").mkdir()
    os.mknod(server.data / "control/socket", 0o140600)
    restored = contents(*folders)
    server.process.terminate()
    server.resume()
    server.process.wait(60)
    assert contents(*folders) == restored
    assert "/proc/" not in server.output
    with connect(server.start()) as wire:
        assert sorted(wire.children("/").body[0]) == ["kept", "zookeeper"]
    server.stop()

    for folder in folders:
        shutil.rmtree(folder)
        os.rename(f"{folder}.old", folder)
    with connect(server.start()) as wire:
        assert wire.exists("/mistake").error == 0


@pytest.mark.parametrize("is_log_apart", [False, True])
def test_a_server_leaves_a_tree_alone_that_has_replaced_the_contents_of_its_directory(server, tmp_path, is_log_apart):
    """That is the only way to move a mount point's data aside."""
    if is_log_apart:
        (tmp_path / "wal").mkdir()
        server.settings["dataLogDir"] = str(tmp_path / "wal")
    with connect(server.start()) as wire:
        wire.create("/kept")
        aviaryctl("snapshot", server.data, "--to", tmp_path / "backup")
        wire.create("/mistake")
    server.pause()
    (tmp_path / "aside").mkdir()
    for entry in list(server.data.iterdir()):
        entry.rename(tmp_path / "aside" / entry.name)
    aviaryctl("restore", tmp_path / "backup", server.data)
    restored = contents(server.data)
    server.process.terminate()
    server.resume()
    assert server.process.wait(60) != 0
    assert "the store is no longer in place" in server.output
    assert contents(server.data) == restored


def test_the_writes_of_a_deleted_log_are_saved_in_the_store(server):
    with connect(server.start()) as wire:
        wire.create("/saved")
        shutil.rmtree(server.data / "log")
        assert server.process.wait(30) != 0
    server.refuse(status=65)
    aviaryctl("repair", server.data, "--log-dir", server.data / "log", "--lossy")
    with connect(server.start()) as wire:
        assert wire.exists("/saved").error == 0


def replace(file):
    shutil.copy(file, f"{file}.copy")
    os.rename(f"{file}.copy", file)


ACCIDENTS = {
    "data moved": lambda data, log: data.rename(f"{data}.old"),
    "data deleted": lambda data, log: shutil.rmtree(data, ignore_errors=True),
    "log moved": lambda data, log: log.rename(f"{log}.old"),
    "log deleted": lambda data, log: shutil.rmtree(log),
    "segment deleted": lambda data, log: min(log.glob("log-*")).unlink(),
    "segment replaced": lambda data, log: replace(min(log.glob("log-*"))),
}


@pytest.mark.parametrize("is_log_apart", [False, True])
@pytest.mark.parametrize("accident", ACCIDENTS)
def test_a_server_stops_when_its_log_is_no_longer_in_place(server, tmp_path, accident, is_log_apart):
    log = tmp_path / "wal" if is_log_apart else server.data / "log"
    if is_log_apart:
        log.mkdir()
        server.settings["dataLogDir"] = str(log)
    with connect(server.start()) as wire:
        wire.create("/before")
        server.pause()
        ACCIDENTS[accident](server.data, log)
        server.resume()
        assert server.process.wait(30) != 0
    part, path = ("data directory", server.data) if accident.startswith("data") else ("log", log)
    assert f"{part} is no longer in place: {path}" in server.output


def test_links_rotation_and_a_lack_of_descriptors_are_no_alarm(server, tmp_path):
    for name in ("volume", "wal"):
        (tmp_path / name).mkdir()
    (tmp_path / "link").symlink_to(tmp_path / "wal")
    server.settings["dataLogDir"] = "link"
    server.data.symlink_to(tmp_path / "volume")
    with connect(server.start()) as wire:
        first = min((tmp_path / "wal").glob("log-*"))
        wire.create("/value")
        for _ in range(3):
            assert all(wire.set("/value", os.urandom(500_000)).error == 0 for _ in range(10))
            aviaryctl("snapshot", server.data)
        assert len({first, *(tmp_path / "wal").glob("log-*")}) > 3
        limits = resource.prlimit(server.process.pid, resource.RLIMIT_NOFILE)
        resource.prlimit(server.process.pid, resource.RLIMIT_NOFILE, (3, limits[1]))
        time.sleep(CHECK_SECONDS)
        resource.prlimit(server.process.pid, resource.RLIMIT_NOFILE, limits)
        assert wire.create("/after").error == 0
    assert server.stop() == 0
