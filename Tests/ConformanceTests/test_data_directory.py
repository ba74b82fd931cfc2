"""A data directory that cannot be used is refused with its name, the reason and the remedy, and is left as it was."""

import os
import pathlib
import re
import shutil
import signal
import stat
import struct
import subprocess
import tempfile

import pytest

from support.clients import kazoo
from support.cluster import Cluster
from support.contents import Contents
from support.disk import SmallDisk
from support.server import Aviary, ZooKeeper, four_letter_word

NOBODY = 65534
#: Exit statuses, after sysexits.h, as the article *Exit codes* lists them.
DAMAGED_OR_NEWER, CANNOT_CREATE = 65, 73


@pytest.fixture
def server(tmp_path):
    with Aviary(tmp_path) as own:
        yield own


def tree(folder: pathlib.Path) -> dict[str, bytes]:
    """Every file below a folder but the locks, by its name, with its bytes."""
    files = (path for path in sorted(folder.rglob("*")) if path.is_file() and path.name != "LOCK")
    return {str(path.relative_to(folder)): path.read_bytes() for path in files}


def test_in_use(server, tmp_path):
    """A second process is refused, the first one goes on."""
    server.start()
    contents = Contents()
    contents.write(server.port, "before", 20)
    with Aviary(tmp_path / "second") as second:
        second.data = server.data
        said = second.refuse(status=CANNOT_CREATE)
        assert str(server.data) in said and "in use" in said
        assert "stop" in said or "another" in said, f"no remedy in: {said}"
    contents.write(server.port, "after", 20)
    assert contents.missing(server.port) == []


def test_free_again_after_a_kill(server):
    """The lock of a process that was killed is no obstacle."""
    server.start()
    server.kill()
    server.start()


def crc32c(data: bytes) -> int:
    """The checksum of everything on disk, bit by bit."""
    register = 0xFFFFFFFF
    for byte in data:
        register ^= byte
        for _ in range(8):
            register = register >> 1 ^ (0x82F63B78 if register & 1 else 0)
    return register ^ 0xFFFFFFFF


def newer_identity(data: pathlib.Path):
    """identity is text; its first line has the version, its last the checksum of the lines before it."""
    lines = (data / "identity").read_text().splitlines(keepends=True)
    assert lines[0] == "aviary-directory 4\n"
    lines[0] = "aviary-directory 99\n"
    lines[-1] = f"crc32c {crc32c(''.join(lines[:-1]).encode()):08x}\n"
    (data / "identity").write_text("".join(lines))
    return "identity"


def newer_log(data: pathlib.Path):
    """A segment's header: magic, u32 checksum of what follows up to byte 128, u32 version."""
    segment = sorted(path for path in (data / "log").iterdir() if path.is_file() and path.stat().st_size)[-1]
    with open(segment, "r+b") as file:
        header = bytearray(file.read(128))
        assert struct.unpack_from("<I", header, 8) == (crc32c(bytes(header[12:])),), "the segment header's layout"
        struct.pack_into("<I", header, 12, struct.unpack_from("<I", header, 12)[0] + 1)
        struct.pack_into("<I", header, 8, crc32c(bytes(header[12:])))
        file.seek(0)
        file.write(header)
    return segment.name


@pytest.mark.parametrize("raise_version", [newer_identity, newer_log])
def test_newer_version(server, raise_version):
    """A directory of a later version is refused and not touched."""
    server.start()
    assert server.stop() == 0
    named = raise_version(server.data)
    before = tree(server.data)
    said = server.refuse(status=DAMAGED_OR_NEWER)
    assert named in said and re.search("use the (newer )?version", said), said
    assert tree(server.data) == before


def test_foreign_files_are_not_touched(server):
    """A folder that holds something else is refused, or left in peace."""
    server.data.mkdir()
    (server.data / "letters.txt").write_text("keep me")
    server.launch()
    try:
        server.wait_until_serving()
        server.stop()
    except AssertionError:
        assert str(server.data) in server.output
    assert (server.data / "letters.txt").read_text() == "keep me"


def test_the_first_start_of_a_cluster_removes_nothing(tmp_path):
    """Whether the log lies on a disk with other things, or in the data directory itself."""
    disk = tmp_path / "disk"
    (disk / "lost+found").mkdir(parents=True)
    (disk / "letters.txt").write_text("keep me")
    with Cluster(tmp_path, 3) as three:
        three[1].options = ["--log-dir", str(disk)]
        three[2].options = ["--log-dir", str(three[2].data)]
        three.start()
        assert (disk / "letters.txt").read_text() == "keep me" and (disk / "lost+found").is_dir()
        assert {"LOCK", "identity", "life", "myid"} <= set(os.listdir(three[2].data))
        three[2].stop()
        three.start(three[2])


def test_data_of_zookeeper(server, tmp_path):
    """Where ZooKeeper kept its data and there is none of ours, the start says so and leaves everything as it was."""
    with ZooKeeper(tmp_path / "zookeeper") as former:
        former.start()
        former.stop()
    server.data = former.data
    before = tree(server.data)
    said = server.refuse(status=CANNOT_CREATE)
    assert "ZooKeeper" in said and str(server.data / "version-2") in said and "move" in said, said
    assert tree(server.data) == before and os.listdir(server.data) == ["version-2"]


@pytest.mark.parametrize("left", ["log", "store", "snapshots"])
def test_what_is_left_without_an_identity(server, left):
    """A directory that lost its identity, and then its log, and then its store, is never served as an empty tree."""
    server.start()
    Contents().write(server.port, "precious", 3)
    assert server.stop() == 0
    (server.data / "snapshots" / f"snapshot-{7:020}").write_bytes(b"?")
    (server.data / "identity").unlink()
    for gone in {"log": [], "store": ["log"], "snapshots": ["log", "store"]}[left]:
        shutil.rmtree(server.data / gone)
    before = tree(server.data)
    said = server.refuse(status=DAMAGED_OR_NEWER)
    assert str(server.data / left) in said and ("backup" if left == "log" else "aviaryctl restore") in said, said
    assert tree(server.data) == before


def test_one_log_directory_for_two_servers(server, tmp_path):
    """The second one is refused, whether it is new or a copy of the first; the first one goes on."""
    place = ["--log-dir", str(tmp_path / "log disk")]
    server.start(place)
    contents = Contents()
    contents.write(server.port, "before", 20)
    with Aviary(tmp_path / "second") as second:
        said = second.refuse(place, status=DAMAGED_OR_NEWER)
        assert place[1] in said and "another directory" in said, said
        assert not second.data.exists()
        shutil.copytree(server.data, second.data, ignore=shutil.ignore_patterns("control"))
        said = second.refuse(place, status=CANNOT_CREATE)
        assert place[1] in said and "in use" in said, said
    contents.write(server.port, "after", 20)
    server.kill()
    server.start(place)
    assert contents.missing(server.port) == []


def test_a_file_in_the_place_of_the_directory(server):
    server.data.write_text("no directory")
    said = server.refuse(status=CANNOT_CREATE)
    assert str(server.data) in said and "director" in said
    assert server.data.read_text() == "no directory"


def test_read_only_file_system(server, tmp_path):
    with SmallDisk(tmp_path / "disk", 1 << 20) as disk:
        disk.remount("ro")
        server.data = disk.folder / "data"
        said = server.refuse(wrapper=disk.wrapper, status=CANNOT_CREATE)
        assert str(disk.folder) in said and re.search(r"[Rr]ead-only", said), said


def test_not_writable_by_this_user():
    """Run as another user, on a directory that belongs to somebody else."""
    assert os.geteuid() == 0, "this test starts aviaryd as another user: run the tests as root"
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        folder.chmod(0o755)
        program = folder / "aviaryd"
        shutil.copy(Aviary.find(), program)
        owned = folder / "owned"
        owned.mkdir(mode=0o755)
        (folder / "own").mkdir()
        os.chown(folder / "own", NOBODY, NOBODY)
        with Aviary(folder / "own") as server:
            server.data = owned / "data"
            server.find = lambda: program
            as_nobody = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
            said = server.refuse(wrapper=as_nobody, status=CANNOT_CREATE)
            assert str(owned) in said and re.search(r"[Pp]ermission|not (be )?writ", said), said


def test_everything_is_private(server):
    """Folders 0700, files 0600, whatever the umask says."""
    server.start(wrapper=["sh", "-c", 'umask 000 && exec "$@"', "sh"])
    Contents().write(server.port, "private", 50)
    server.stop()
    for path in [server.data, *server.data.rglob("*")]:
        mode = stat.S_IMODE(path.stat().st_mode)
        assert mode == (0o700 if path.is_dir() else 0o600), f"{path} has mode {mode:o}"


def test_port_in_use(server, tmp_path):
    server.start()
    with Aviary(tmp_path / "second", port=server.port) as second:
        said = second.refuse()
        assert str(server.port) in said and "in use" in said
    assert b"Mode:" in four_letter_word(server.port, b"srvr")


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT], ids=["SIGTERM", "SIGINT"])
def test_stops_cleanly_on_a_signal(server, number):
    """Stopped with a signal it leaves a clean mark: the next start replays nothing."""
    server.start()
    contents = Contents()
    contents.write(server.port, "a", 100)
    server.process.send_signal(number)
    assert server.process.wait(30) == 0
    server.start()
    assert contents.missing(server.port) == []


def test_the_first_lines_say_what_one_wants_to_know(server):
    """Directory, write mode, measured sync time, znodes, replay time and port, before the first client comes."""
    server.start()
    server.wait_for_output(
        re.escape(str(server.data)), str(server.port), "sync", "znodes", "replay", "O_DIRECT|O_DSYNC|fdatasync"
    )


def test_unsafe_mode_says_so(server):
    server.start(extra=["--unsafe-no-sync"])
    server.wait_for_output("unsafe")
    assert b"unsafe" in four_letter_word(server.port, b"mntr").lower()


def test_help_and_wrong_options(server):
    program = str(Aviary.find())
    helped = subprocess.run([program, "--help"], capture_output=True, text=True, timeout=30)
    assert helped.returncode == 0 and "--data-dir" in helped.stdout and "--client-port" in helped.stdout
    wrong = subprocess.run([program, "--no-such-option"], capture_output=True, text=True, timeout=30)
    assert wrong.returncode == 64 and "--no-such-option" in wrong.stderr
    text = subprocess.run(
        [program, "--data-dir", str(server.data), "--client-port", "99999"], capture_output=True, text=True, timeout=30
    )
    assert text.returncode in (64, 78) and "99999" in text.stdout + text.stderr
    assert not server.data.exists()
