"""What aviaryctl repair makes good again; what it says of random damage is tried in `test_damage_campaign.py`."""

import random
import subprocess
import time

import pytest

from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl
from support.server import Aviary

DAMAGED = 65
LOSSY = 74


def damage_log(data, generator: random.Random, part: float, count: int):
    """Flips bits in a tenth of what is written in the log, from `part` of it on."""

    def used_count(path) -> int:
        # The last block has a copy of the header.
        return len(path.read_bytes()[:-4096].rstrip(b"\0"))

    log = max((data / "log").glob("log-0*"), key=used_count)
    content, used = log.read_bytes(), used_count(log)
    # Groups are filled up with zeros that nobody reads.
    places = [place for place in range(max(8_192, int(used * part)), int(used * (part + 0.1))) if content[place]]
    with open(log, "r+b") as file:
        for place in generator.sample(places, count):
            file.seek(place)
            file.write(bytes([content[place] ^ 1 << generator.randrange(8)]))


def test_each_replica_takes_from_the_others(tmp_path):
    seed = random.randrange(1 << 32)
    print(f"seed {seed}")
    generator = random.Random(seed)
    with Cluster(tmp_path, 3) as cluster:
        cluster.start()
        with kazoo(cluster.leader()) as client:
            for number in range(600):
                client.create(f"/{number}", b"%d" % number * 50)
        for replica in cluster:
            replica.kill()
        for replica in cluster:
            damage_log(replica.data, generator, 0.2 * replica.number, 15)
            assert "DAMAGED log" in aviaryctl("verify", replica.data, status=DAMAGED)
        for replica in cluster:
            others = [word for other in cluster if other is not replica for word in ("--from", other.data)]
            said = aviaryctl("repair", replica.data, *others)
            assert "slots from" in said, said
            print(said)
            aviaryctl("verify", replica.data)
        cluster.start()
        for replica in cluster:
            with kazoo(replica) as client:
                client.sync("/")
                for number in range(600):
                    assert client.get(f"/{number}")[0] == b"%d" % number * 50


def test_a_repair_that_was_killed_is_done_again(tmp_path):
    """The log has lost a slot, so the directory is made anew."""
    seed = random.randrange(1 << 32)
    print(f"seed {seed}")
    generator = random.Random(seed)
    with Aviary(tmp_path) as server:
        server.start()
        with kazoo(server) as client:
            for number in range(3_000):
                client.create_async(f"/{number}", b"x" * 100)
            client.sync("/")
        server.kill()
        damage_log(server.data, generator, 0.8, 3)
        assert "--lossy" in aviaryctl("repair", server.data, status=LOSSY)
        planned = aviaryctl("repair", server.data, "--lossy", "--dry-run", status=DAMAGED)
        command = [str(Aviary.find().with_name("aviaryctl")), "repair", str(server.data), "--lossy"]
        for _ in range(12):
            with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as killed:
                time.sleep(generator.random() * 0.4)
                killed.kill()
        aviaryctl("repair", server.data, "--lossy")
        aviaryctl("verify", server.data)
        server.start()
        with kazoo(server) as client:
            left = len(client.get_children("/")) - 1
            assert 1_000 < left <= 3_000 and ("LOST" in planned or left == 3_000), planned
            client.create("/new")


def test_an_old_segment_that_no_start_needs_is_moved_away(tmp_path):
    """There is no snapshot either that would stand for what it held."""
    with Aviary(tmp_path) as server:
        server.start()
        with kazoo(server) as client:
            client.create("/big")
            for number in range(800):
                client.set("/big", b"%d" % number * 30_000)
        server.stop()
        for snapshot in (server.data / "snapshots").iterdir():
            snapshot.unlink()
        first = min((server.data / "log").glob("log-0*"))
        first.write_bytes(bytes(first.stat().st_size))
        assert "obsolete segments" in aviaryctl("repair", server.data, "--dry-run", status=DAMAGED)
        aviaryctl("repair", server.data)
        assert not first.exists() and any((server.data / "snapshots").iterdir())
        aviaryctl("verify", server.data)
        server.start()
        with kazoo(server) as client:
            assert client.get("/big")[0] == b"799" * 30_000


def flip(file):
    content = bytearray(file.read_bytes())
    content[len(content) // 2] ^= 4
    file.write_bytes(content)


@pytest.mark.smoke
def test_an_identity_has_a_copy(server):
    identity, copy = server.data / "identity", server.data / "identity.copy"
    server.start()
    with kazoo(server) as client:
        client.create("/a")
    server.stop()
    whole = identity.read_bytes()
    assert copy.read_bytes() == whole
    # A version that knew no copy wrote the directory.
    copy.unlink()
    server.start()
    server.stop()
    assert copy.read_bytes() == whole
    flip(identity)
    assert "DAMAGED identity" in aviaryctl("verify", server.data, status=DAMAGED)
    assert "restored from its copy" in aviaryctl("repair", server.data)
    assert identity.read_bytes() == whole
    flip(identity)
    server.start()
    assert "from its copy" in server.output
    with kazoo(server) as client:
        assert client.exists("/a")
    server.stop()
    flip(identity)
    flip(copy)
    assert "checksum" in aviaryctl("repair", server.data, status=DAMAGED)
    aviaryctl("inspect", server.data, status=DAMAGED)
