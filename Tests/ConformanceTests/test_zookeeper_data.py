"""ZooKeeper's files become a data directory and back, and no client can tell."""

import base64
import hashlib
import random
import shutil
import struct
import subprocess
import time
import zlib

import pytest

from support.control import aviaryctl, aviaryctl_json
from support.server import Aviary, ZooKeeper
from support.wire import CONTAINER, EPHEMERAL, OPEN_ACL, PERSISTENT, SEQUENTIAL, Op, Wire, multi_create, multi_delete, multi_set

WRITES = 3_000
USER = "user:secret"
HASH = "user:" + base64.b64encode(hashlib.sha1(USER.encode()).digest()).decode()
ACCESS_LISTS = [OPEN_ACL, [(1, "world", "anyone"), (31, "digest", HASH)], [(31, "world", "anyone"), (3, "ip", "10.0.0.0/8")]]
DAMAGED = 65
DIRECTORY = 73


def write(wire: Wire, seed: int, count: int):
    """Writes of every kind, many of which fail."""
    choice = random.Random(seed)
    paths = ["/top"]
    for path, flags in (("/top", PERSISTENT), ("/top/stays", PERSISTENT), ("/mine", EPHEMERAL)):
        assert wire.create(path, flags=flags).error == 0
    for number in range(count):
        path, data = choice.choice(paths), choice.randbytes(choice.choice([0, 1, 30, 5_000]))
        kind = choice.randrange(12)
        if kind < 5:
            flags = choice.choice([PERSISTENT, PERSISTENT, SEQUENTIAL, EPHEMERAL])
            made = wire.create(f"{path}/n{number}", data, choice.choice(ACCESS_LISTS), flags)
            if made.error == 0 and flags != EPHEMERAL:
                paths.append(made.body)
        elif kind == 5:
            wire.create(f"{path}/c{number}", data, flags=CONTAINER, op=Op.CREATE_CONTAINER)
        elif kind == 6:
            wire.create_ttl(f"{path}/t{number}", 10_000_000, data)
        elif kind == 7:
            wire.set_acl(path, choice.choice(ACCESS_LISTS))
        elif kind == 8:
            wire.delete(path)
        elif kind == 9:
            wire.multi(multi_create(f"{path}/m{number}", data), multi_set(path, data), multi_delete(choice.choice(paths)))
        else:
            wire.set(path, data if number % 7 else None)


def znodes(port: int) -> dict:
    """All that a client can see, but for what names the servers."""
    found = {}
    with Wire(port, seconds=30) as wire:
        wire.connect()
        assert wire.auth("digest", USER.encode()).error == 0
        waiting = ["/"]
        while waiting:
            path = waiting.pop()
            if path == "/zookeeper/config":
                continue
            names, stat = wire.children(path).body
            data = wire.get(path).body[0]
            found[path] = (stat, data, wire.get_acl(path).body[0])
            waiting += [f"{path.rstrip('/')}/{name}" for name in names]
    return found


def tear(folder):
    """Half a record behind the last one of the newest log, as a process leaves it that was killed while it wrote."""
    log = max((folder / "version-2").glob("log.*"), key=lambda path: int(path.suffix[1:], 16))
    content = bytearray(log.read_bytes())
    offset = 16
    while (length := struct.unpack_from(">qi", content, offset)[1]) > 0:
        checksum = struct.unpack_from(">q", content, offset)[0]
        assert zlib.adler32(content[offset + 12 : offset + 12 + length]) == checksum
        last, offset = offset, offset + 12 + length + 1
    half = content[last : last + (offset - last) // 2]
    content[offset : offset + len(half)] = half
    log.write_bytes(content)


@pytest.fixture
def zookeeper(tmp_path):
    with ZooKeeper(tmp_path / "zookeeper") as server:
        yield server


@pytest.mark.parametrize("snapshot_count, packed", [(100_000, ""), pytest.param(300, "", marks=pytest.mark.campaign), (300, "gz"), (300, "snappy")])
def test_everything_comes_over_and_goes_back(zookeeper, tmp_path, snapshot_count, packed):
    """From the log alone, and from a snapshot that was taken while others wrote, packed or not."""
    seed = random.randrange(1 << 32)
    print(f"seed {seed}")
    options = [f"-Dzookeeper.snapCount={snapshot_count}", f"-Dzookeeper.snapshot.compression.method={packed}"]
    zookeeper.start(environment={"JAVA_TOOL_OPTIONS": " ".join(options)})
    with Wire(zookeeper.port, seconds=30) as wire:
        session = wire.connect(timeout=40_000)
        write(wire, seed, WRITES)
        before = znodes(zookeeper.port)
        zookeeper.kill()
    tear(zookeeper.data)

    server = Aviary(tmp_path / "server", port=zookeeper.port)
    with server:
        made = aviaryctl_json("import-zookeeper", zookeeper.data, server.data)
        assert made["snapshot"].endswith(packed) and made["digest"] == "matches" and made["ephemerals"] > 0, made
        server.start()
        assert znodes(server.port) == before
        with Wire(server.port) as wire:
            # The client goes on with its session, and what it owns.
            again = wire.attach(session, timeout=40_000, seen=made["last_zxid"])
            assert again.session_id == session.session_id and wire.auth("digest", USER.encode()).error == 0
            mine = [path for path, (stat, _, _) in before.items() if stat.ephemeral_owner == session.session_id]
            assert len(mine) == made["ephemerals"]
            reply = wire.set("/top", b"new")
            assert reply.error == 0 and reply.zxid > made["last_zxid"]
            for path in mine[:3]:
                assert wire.delete(path).error == 0
            before = znodes(server.port)
            server.kill()

    back = tmp_path / "back"
    written = aviaryctl_json("export-zookeeper", server.data, back)
    assert written["znodes"] == len(before) + 1
    assert "not empty" in aviaryctl("export-zookeeper", server.data, back, status=DIRECTORY)
    with ZooKeeper(tmp_path / "again") as again:
        again.data = back
        again.start()
        assert znodes(again.port) == before


def test_what_cannot_be_imported_is_said(zookeeper, tmp_path):
    assert "no ZooKeeper data found" in aviaryctl("import-zookeeper", tmp_path, tmp_path / "new", status=DIRECTORY)
    zookeeper.start()
    with Wire(zookeeper.port) as wire:
        wire.connect()
        for number in range(100):
            assert wire.create(f"/{number}", b"x" * 100).error == 0
    zookeeper.kill()
    copy = tmp_path / "copy"
    shutil.copytree(zookeeper.data, copy)
    log = next((copy / "version-2").glob("log.*"))
    content = bytearray(log.read_bytes())
    content[content.index(b"/50")] ^= 1
    log.write_bytes(content)
    said = aviaryctl("import-zookeeper", copy, tmp_path / "new", status=DAMAGED)
    assert str(log) in said and "checksum" in said
    # What was begun can be begun again, and a directory with data is left alone.
    made = aviaryctl_json("import-zookeeper", zookeeper.data, tmp_path / "new")
    assert made["znodes"] == 100 + 4
    assert "not empty" in aviaryctl("import-zookeeper", zookeeper.data, tmp_path / "new", status=DIRECTORY)


def test_a_running_ensemble_is_followed_until_the_clients_move(zookeeper, tmp_path):
    """Under writes, which end before it is told to end."""
    seed = random.randrange(1 << 32)
    print(f"seed {seed}")
    zookeeper.start()
    proof = tmp_path / "proof"
    proof.write_text(f"digest:{USER}\n")
    new = Aviary(tmp_path / "server", port=zookeeper.port)
    command = [str(Aviary.find().with_name("aviaryctl")), "import-zookeeper", "--lossy", "--live", f"127.0.0.1:{zookeeper.port}"]
    with Wire(zookeeper.port, seconds=30) as wire:
        wire.connect(timeout=40_000)
        assert wire.create("/secret", b"s", [(31, "digest", HASH)]).error == 0
        write(wire, seed, WRITES)
        with open(tmp_path / "said", "w+") as said, subprocess.Popen(
            [*command, str(new.data), "--auth-file", str(proof), "--json"], stdin=subprocess.PIPE, stdout=said, stderr=said, text=True
        ) as copying:
            paths = [path for path in znodes(zookeeper.port) if path.startswith("/top")]
            generator, begun = random.Random(seed), time.monotonic()
            while time.monotonic() < begun + 3 or "pass 2" not in (tmp_path / "said").read_text():
                assert copying.poll() is None, (tmp_path / "said").read_text()
                path = generator.choice(paths)
                generator.choice([wire.set, wire.create])(path, b"%d" % len(path))
                wire.delete(path), wire.create(path, b"again", generator.choice(ACCESS_LISTS))
                wire.set_acl(path, generator.choice(ACCESS_LISTS))
            assert wire.close_session().error == 0
            before = znodes(zookeeper.port)
            copying.communicate("\n", timeout=60)
        text = (tmp_path / "said").read_text()
        assert copying.returncode == 0, text
    zookeeper.kill()
    with new:
        new.start()
        found = znodes(new.port)
        assert found == before, f"{text}: {[path for path in before if found.get(path) != before[path]][:5]}"
