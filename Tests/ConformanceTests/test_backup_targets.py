"""Backups through pipes, links and shares, from full and cut-off servers, and between releases."""

import concurrent.futures
import contextlib
import json
import os
import random
import socket
import subprocess

import pytest

from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl, aviaryctl_json, znodes
from support.disk import SmallDisk
from support.server import Aviary, wait_until
from support.share import Share

USAGE, DAMAGED, UNAVAILABLE, UNUSABLE, INCOMPLETE = 64, 65, 69, 73, 74


@pytest.fixture(autouse=True)
def scratch(tmp_path, monkeypatch):
    """Runs each test in its own folder, and checks that no command leaves a temporary file."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    yield
    assert [file for name in ("-", "aviaryctl-*", "*.new*", "*/restoring-*") for file in tmp_path.glob(name)] == []


@pytest.fixture
def server(tmp_path):
    with Aviary(tmp_path / "server") as own:
        yield own


@pytest.fixture
def share(tmp_path, monkeypatch):
    made = Share(tmp_path / "share")
    monkeypatch.setenv("LD_PRELOAD", made.environment["LD_PRELOAD"])
    return made


def create(server, path: str, megabytes: int = 0):
    with kazoo(server) as client:
        client.create(path)
        for number in range(megabytes):
            client.create(f"{path}/{number}", random.Random(number).randbytes(1_000_000))


def command(*arguments) -> list[str]:
    return [str(Aviary.find().with_name("aviaryctl")), *map(str, arguments)]


def piped(*arguments, data: bytes = b"", status: int = 0):
    done = subprocess.run(command(*arguments), input=data, capture_output=True, timeout=120, check=False)
    assert done.returncode == status, done.stderr
    return done


@contextlib.contextmanager
def running(*arguments):
    with subprocess.Popen(command(*arguments), stdout=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0) as process:
        try:
            yield process
        finally:
            process.kill()


def request_snapshot(server, line: str):
    """Returns the stream of the control socket's response."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(60)
        connection.connect(os.path.relpath(server.data / "control/socket"))
        connection.sendall(f"aviary-control 1\ncommand snapshot\n{line}\n\n".encode())
        return connection.makefile("rb")


@contextlib.contextmanager
def scripted_server(directory, response: bytes):
    """Answers the two requests of a backup."""

    def serve():
        status = b"server_state standalone\napplied_slot 1\n\n"
        for request, answer in ((b"status", status), (b"snapshot\nstream yes", response)):
            with listener.accept()[0] as connection:
                assert connection.recv(1000) == b"aviary-control 1\ncommand " + request + b"\n\n"
                connection.sendall(b"aviary-control 1\n" + answer)

    with socket.socket(socket.AF_UNIX) as listener, concurrent.futures.ThreadPoolExecutor() as pool:
        (directory / "control/socket").unlink(missing_ok=True)
        listener.settimeout(60)
        listener.bind(os.path.relpath(directory / "control/socket"))
        listener.listen()
        served = pool.submit(serve)
        yield
        served.result()


def test_the_golden_responses_of_the_snapshot_command(server, tmp_path):
    create(server.start(), "/kept")
    taken = aviaryctl_json("snapshot", server.data)
    name, numbers = f"snapshots/snapshot-{taken['slot']:020}", "slot {slot}\nzxid {zxid}\nbytes {bytes}".format(**taken)
    head = f"aviary-control 1\nfile {name}\n{numbers}\nbody {taken['bytes']}\n\n"
    with request_snapshot(server, "stream yes") as response:
        assert response.read() == head.encode() + (server.data / name).read_bytes()
    with request_snapshot(server, f"path {tmp_path}/old") as response:
        assert b"\nfailure " in response.read()


@pytest.mark.parametrize("is_running", [True, False])
def test_a_backup_goes_through_pipes(server, is_running):
    create(server.start(), "/kept", megabytes=2)
    if not is_running:
        server.stop()
    backup = piped("snapshot", server.data, "--to", "-", "--json")
    assert json.loads(backup.stderr.splitlines()[-1])["bytes"] == len(backup.stdout)
    for words in (["verify", "-"], ["verify", "/dev/stdin"], ["restore", "-", "new"]):
        assert b"intact" in piped(*words, data=backup.stdout).stdout
    assert b"/kept/1" in piped("snapshot", "dump", "-", data=backup.stdout).stdout
    assert "/kept/1" in znodes("new")
    os.mkfifo("pipe")
    with running("snapshot", server.data, "--to", "pipe") as writer:
        assert "intact" in aviaryctl("verify", "pipe")
        assert writer.wait(60) == 0
    with running("snapshot", server.data, "--to", "-") as writer:
        writer.stdout.close()
        assert writer.wait(60) == UNUSABLE
    aviaryctl("recover-quorum", server.data, "--to", "-", status=USAGE)


def test_a_truncated_stream_fails_backup_and_restore(server, tmp_path):
    create(server.start(), "/kept", megabytes=1)
    aviaryctl("snapshot", server.data, "--to", "backup")
    server.stop()
    whole = (tmp_path / "backup").read_bytes()
    head = b"file snapshots/x\nbody %d\n\n" % len(whole)
    for count in (0, 20, len(whole) // 2, len(whole) - 1):
        for words in (["verify", "-"], ["restore", "-", "new"]):
            assert b"standard input" in piped(*words, data=whole[:count], status=DAMAGED).stderr
        for target in ("backup", "-"):
            with scripted_server(server.data, head + whole[:count]):
                piped("snapshot", server.data, "--to", target, status=UNAVAILABLE)
    with scripted_server(server.data, head + whole[:5000] + bytes(8) + whole[5008:]):
        assert "corrupt" in aviaryctl("snapshot", server.data, "--to", "backup", status=UNUSABLE)
    assert (tmp_path / "backup").read_bytes() == whole and not (tmp_path / "new").exists()


def test_a_stalled_reader_delays_nothing(server):
    server.settings["autopurge.snapRetainCount"] = 1
    create(server.start(), "/kept", megabytes=12)
    words = ("snapshot", server.data, "--to", "-")
    with running(*words) as resumed, running(*words) as cut_off:
        start = resumed.stdout.read(1)
        assert cut_off.stdout.read(1)
        (streamed,) = server.data.glob("snapshots/*")
        create(server, "/later")
        aviaryctl("compact", server.data)
        aviaryctl("snapshot", server.data, "--to", "other")
        assert not streamed.exists()
        piped("verify", "-", data=start + resumed.stdout.read())
        assert resumed.wait(60) == 0
        assert server.stop() == 0
        assert b"closed the connection after" in cut_off.communicate(timeout=60)[1]
        assert cut_off.returncode == UNAVAILABLE


def test_a_hung_target_delays_nothing(server, share):
    create(server.start(), "/kept")
    share.hang()
    path = share.folder / "today"
    with running("snapshot", server.data, "--to", path):
        share.wait_until_blocked()
        aviaryctl("snapshot", server.data, "--to", "other")
        assert server.stop() == 0


def test_a_hung_archive_is_reported_and_delays_nothing(server, share):
    server.settings |= {"aviary.archiveDir": share.folder, "aviary.archiveIntervalSeconds": 1}
    share.hang()
    create(server.start(), "/kept")
    wait_until(lambda: "does not respond" in aviaryctl("status", server.data), 60, "the hang is reported", pause=1)
    aviaryctl("snapshot", server.data, "--to", "backup")
    share.recover()
    wait_until(lambda: server.figure("archive_lag_ms") == 0, 60, "the archive is complete")
    share.hang()
    create(server, "/later")
    share.wait_until_blocked()
    server.process.terminate()
    assert server.process.wait(90) == INCOMPLETE
    assert "/later" in znodes(server.data)


def test_a_share_without_directory_sync_holds_backups_but_no_data_directory(server, share):
    server.settings["aviary.archiveDir"] = share.folder / "archive"
    create(server.start(), "/kept")
    aviaryctl("snapshot", server.data, "--to", "share/running")
    assert server.stop() == 0
    aviaryctl("snapshot", server.data, "--to", "share/stopped")
    aviaryctl("snapshot", "share/archive", "--to", "share/archived")
    aviaryctl("verify", "share/archive", "--replay")
    assert all("/kept" in znodes(share.folder / name) for name in ("running", "stopped", "archived"))
    server.data = share.folder / "data"
    assert "cannot sync directory" in server.refuse(status=UNUSABLE)


def test_a_backup_is_written_in_the_mount_namespace_of_the_tool(server, tmp_path):
    with SmallDisk(tmp_path / "private", 1 << 20) as private:
        create(server.start(wrapper=private.wrapper), "/kept")
        assert aviaryctl_json("snapshot", server.data, "--to", "private/backup")["file"] == f"{private.folder}/backup"
        assert "/kept" in znodes("private/backup") and list(private.view.iterdir()) == []


def test_links_to_backups_are_followed(server, tmp_path):
    aviaryctl("snapshot", server.start().data, "--to", "monday")
    (tmp_path / "latest").symlink_to("monday")
    create(server, "/kept")
    aviaryctl("snapshot", server.data, "--to", "latest")
    assert "/kept" in znodes("latest")
    server.stop()
    aviaryctl("snapshot", server.data, "--from", "latest", "--to", "latest")
    for words in (["verify", "latest"], ["restore", "latest", "new"], ["snapshot", "diff", "monday", "latest"]):
        aviaryctl(*words)
    assert (tmp_path / "latest").is_symlink()


def test_a_volume_without_space_for_a_snapshot_is_backed_up(server, tmp_path):
    with SmallDisk(tmp_path / "disk", 256 << 20) as disk:
        server.data, server.settings["dataLogDir"] = disk.folder / "data", tmp_path / "log"
        create(server.start(wrapper=disk.wrapper), "/kept", megabytes=2)
        aviaryctl("snapshot", server.data, wrapper=disk.wrapper)
        create(server, "/later")
        disk.fill(leaving=1 << 20)
        aviaryctl("snapshot", server.data, "--to", tmp_path / "backup", wrapper=disk.wrapper)
        assert {"/kept/1", "/later"} <= set(znodes("backup"))


def test_an_embedded_store_is_backed_up_to_a_share_even_from_a_full_volume(server, share, tmp_path):
    with SmallDisk(tmp_path / "disk", 256 << 20) as disk:
        server.data = disk.folder / "data"
        create(server.start(wrapper=disk.wrapper), "/kept", megabytes=2)
        server.stop()
        words = [*disk.wrapper, Aviary.find().with_name("sample-programs"), "backup", server.data, tmp_path / "journal"]
        for name in ("roomy", "full"):
            with subprocess.Popen([*words, share.folder / name], stdin=subprocess.PIPE) as program:
                assert program.wait(120) == 0
            assert "failed" not in (tmp_path / "journal").read_text()
            assert "/kept/1" in znodes(share.folder / name)
            disk.fill(leaving=1 << 20)
        assert len(list(disk.view.glob("data/snapshots/*"))) == 1


def test_a_cut_off_server_gives_a_stale_backup_only_on_request(tmp_path):
    with Cluster(tmp_path, 3, observers=1) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        stale, *others = cluster.start()
        create(stale, "/old")
        assert stale.stop() == 0
        create(cluster.leader(), "/acknowledged")
        for replica in others:
            aviaryctl("snapshot", replica.data, "--to", "today")
        for replica in others:
            replica.kill()
        stale.launch()
        wait_until(lambda: "state_age" in aviaryctl("status", stale.data, status=(0, UNAVAILABLE)), 60, "it runs")
        words = ("snapshot", stale.data, "--to", "today")
        refusals = [pool.submit(aviaryctl, *words, *more, status=UNAVAILABLE) for more in ([], ["--lossy"])]
        assert all("--allow-stale" in refusal.result() for refusal in refusals)
        assert "later writes" in aviaryctl(*words, "--allow-stale", status=73)
        assert "/acknowledged" in znodes("today")
        os.remove("today")
        aviaryctl(*words, "--allow-stale")
        assert "/acknowledged" not in znodes("today")
        stale.stop()
        assert "is stopped" in aviaryctl(*words, status=UNAVAILABLE)
        aviaryctl(*words, "--allow-stale")
