"""aviaryctl with wrong owners, read-only mounts, full disks, interruptions and slow servers."""

import contextlib
import os
import random
import signal
import subprocess

import pytest

from support.clients import kazoo
from support.cluster import Cluster
from support.control import UNPRIVILEGED, aviaryctl, aviaryctl_json, znodes
from support.disk import SmallDisk
from support.server import Aviary, wait_until
from support.slow_line import SlowLine
from test_reconfig import begin, entry, voters, wait_for_health

DAMAGED, UNUSABLE = 65, 73
SERVICE_USER = 54321


def command(*arguments) -> list[str]:
    return [str(Aviary.find().with_name("aviaryctl")), *map(str, arguments)]


def fill(server, wrapper=()):
    """Leaves /old in a snapshot, and /new only in the log."""
    server.start(wrapper=list(wrapper))
    with kazoo(server) as client:
        client.create("/old", b"x" * 200_000)
        aviaryctl("snapshot", server.data, wrapper=wrapper)
        client.create("/new")


@pytest.fixture
def server(tmp_path):
    with Aviary(tmp_path / "server") as own:
        yield own


@pytest.fixture
def data(server):
    fill(server)
    server.kill()
    return server.data


@pytest.fixture
def disk(tmp_path, server):
    with SmallDisk(tmp_path / "disk", 256 << 20) as small:
        server.data = small.folder / "data"
        yield small


@pytest.mark.parametrize("pattern", ["log/log-*1", "store/znodes/manifest", "store/znodes/*.mdb", "snapshots/*"])
def test_a_permission_error_is_not_corruption(data, tmp_path, pattern):
    file = min(data.glob(pattern))
    before = znodes(data)
    file.chmod(0)
    lossy_backup = ["snapshot", "--lossy", "--to", tmp_path / "backup"]
    for words in (["verify"], ["inspect"], ["repair", "--lossy"], ["rebuild"], lossy_backup):
        said = aviaryctl(*words, data, status=UNUSABLE, wrapper=UNPRIVILEGED)
        assert "Permission denied" in said and file.name in said and "DAMAGED" not in said
    file.chmod(0o600)
    assert znodes(data) == before


def test_a_lack_of_descriptors_is_not_corruption(data):
    before, outputs = znodes(data), []
    # The Swift runtime traps at startup unless it can open four descriptors of its own.
    for limit in range(8, 20):
        wrapper = ["prlimit", f"--nofile={limit}"]
        outputs.append(aviaryctl("repair", data, "--lossy", status=(0, UNUSABLE), wrapper=wrapper))
    assert "Too many open files" in outputs[0] and "nothing to repair" in outputs[-1]
    assert all("Too many open files" in said or "nothing to repair" in said for said in outputs), outputs
    assert znodes(data) == before


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can change owners")
def test_root_leaves_files_to_the_owner_of_the_directory(data, tmp_path):
    new, log, archive, outside = (tmp_path / name for name in ("new", "new-log", "archive", "outside"))
    new.mkdir()
    archive.mkdir()
    subprocess.run(["chown", "-R", f"{SERVICE_USER}", data, new, archive], check=True)
    outside.touch()
    (data / "store/link").symlink_to(outside)
    for words in (
        ["rebuild", data],
        ["edit", "set", data, "/new", "edited", "--archive", archive],
        ["restore", data, new, "--log-dir", log],
    ):
        aviaryctl(*words)
        files = [file for folder in (data, new, archive) for file in folder.rglob("*") if not file.is_symlink()]
        assert [file for file in files if file.stat().st_uid != SERVICE_USER] == [], words
    assert log.stat().st_uid == SERVICE_USER and outside.stat().st_uid == 0


def test_a_read_only_mount_can_be_read(server, disk, tmp_path):
    fill(server, disk.wrapper)
    server.kill()
    disk.remount("ro")
    for words in (["inspect"], ["verify", "--replay"], ["log", "dump"], ["repair", "--dry-run"]):
        aviaryctl(*words, server.data, wrapper=disk.wrapper)
    aviaryctl("restore", server.data, tmp_path / "new", wrapper=disk.wrapper)
    assert "/new" in znodes(tmp_path / "new")
    assert "Read-only" in aviaryctl("rebuild", server.data, status=UNUSABLE, wrapper=disk.wrapper)


def test_a_backup_of_a_full_disk_has_every_write(server, disk, tmp_path):
    server.settings["aviary.reserveDiskSpace"] = "false"
    fill(server, disk.wrapper)
    wait_until(lambda: len(list(disk.view.glob("data/log/log-*"))) == 3, 30, "the segments are prepared")
    aviaryctl("compact", server.data, wrapper=disk.wrapper)
    wait_until(lambda: disk.fill() and disk.free() == 0, 30, "a full disk")
    with kazoo(server, timeout=40) as client:
        # The preallocated log takes these, and the store cannot grow.
        for number in range(40):
            client.create(f"/new/{number}", random.Random(number).randbytes(30_000))
        said = aviaryctl("snapshot", server.data, "--to", tmp_path / "backup", wrapper=disk.wrapper)
        assert "from its transaction log" in said
        assert "40 children" in aviaryctl("snapshot", "dump", tmp_path / "backup", "/new")
        assert "checkpoint" in aviaryctl("snapshot", server.data, status=UNUSABLE, wrapper=disk.wrapper)


def test_a_missing_identity_is_restored_from_its_copy(data):
    (data / "identity").unlink()
    assert "/new" in znodes(data)
    assert not aviaryctl_json("inspect", data, status=DAMAGED)["would_start"]
    assert "DAMAGED identity" in aviaryctl("verify", data, status=DAMAGED)
    aviaryctl("repair", data)
    assert (data / "identity").read_text() == (data / "identity.copy").read_text()


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("", "no znodes"),
        ('{"path": "/a", "value": "1"}', "value is unknown"),
        ('{"path": "/a", "data": "1", "data_base64": "Mg=="}', "both"),
        ('{"path": "/a", "ttl_ms": -1}', "ttl_ms"),
    ],
)
def test_an_import_drops_nothing_silently(tmp_path, text, cause):
    assert cause in aviaryctl("import", "-", tmp_path, input=text, status=DAMAGED)
    assert not aviaryctl_json("inspect", tmp_path, status=DAMAGED)["would_start"]


def test_lost_output_is_an_error(data):
    with open("/dev/full", "w") as full:
        for words in (["inspect"], ["verify"], ["log", "stats"], ["store", "top"]):
            done = subprocess.run(command(*words, data, "--json"), stdout=full, stderr=subprocess.PIPE, check=False)
            assert done.returncode == UNUSABLE and b"standard output" in done.stderr


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_an_interrupted_command_removes_its_scratch_copy(data, tmp_path, number):
    (snapshot,), scratch = data.glob("snapshots/*"), tmp_path / "scratch"
    words = command("snapshot", "dump", snapshot, "--json", "--scratch", scratch)
    # The output exceeds the pipe's capacity, so the command cannot finish.
    with subprocess.Popen(["env", "--default-signal", *words], stdout=subprocess.PIPE) as dump:
        assert dump.stdout.read(1) and list(scratch.iterdir())
        dump.send_signal(number)
        assert dump.wait(60) == -number
    assert list(scratch.iterdir()) == []


def test_a_rebuild_drops_znodes_that_were_deleted_after_the_snapshot(server):
    server.start()
    with kazoo(server) as client:
        for number in range(20):
            client.create(f"/large/{number}", b"x" * 500_000, makepath=True)
        aviaryctl("snapshot", server.data)
        client.delete("/large", recursive=True)
        client.create("/kept")
    server.stop()
    aviaryctl("rebuild", server.data)
    assert aviaryctl_json("inspect", server.data)["store_bytes"] < 1_000_000
    with kazoo(server.start()) as client:
        assert sorted(client.get_children("/")) == ["kept", "zookeeper"]


def test_a_recursive_delete_may_outlast_the_timeout(server):
    with kazoo(server.start()) as client, contextlib.closing(SlowLine(server.port, 10_000)) as line:
        # The line needs more than the timeout for these paths alone.
        for number in range(40):
            client.create(f"/tree/{number}/{'n' * 700}", makepath=True)
        assert "81 znodes deleted" in aviaryctl("rm", "-r", "/tree", "-s", f"127.0.0.1:{line.port}", "--timeout", 5)
        assert not client.exists("/tree")


def test_adding_a_server_waits_until_it_has_caught_up(tmp_path):
    with Cluster(tmp_path, 2) as cluster, SmallDisk(tmp_path / "disk", 256 << 20) as disk:
        first, second = cluster
        first.options = ["--initialize"]
        begin(cluster, 1)
        second.settings["dataLogDir"] = disk.folder
        # Its log has room for one segment, and the first server has more data than that.
        filler = disk.fill(leaving=40 << 20)
        with kazoo(first) as client:
            for number in range(40):
                client.create(f"/{number}", b"x" * 1_000_000)
        second.launch(wrapper=disk.wrapper)
        wait_for_health(first, "behind", second)
        words = command("cluster", "add", first.data, entry(second), "--yes", "--wait", 60)
        with subprocess.Popen(words, stderr=subprocess.PIPE, text=True) as add:
            assert "catching up" in add.stderr.readline()
            filler.unlink()
            assert add.wait(120) == 0
        assert voters(first) == [1, 2]
