"""A cluster that lost more than half of its servers, or whose servers are all damaged, begins anew with what is left."""

import contextlib
import random
import shutil
import threading
import time

import pytest

from support.cluster import SERVING_MODES, Cluster
from support.control import aviaryctl, aviaryctl_json
from support.wire import Closed, Wire

WRITERS = 6


class Writer(threading.Thread):
    """Counts in a znode of its own until the server is gone."""

    def __init__(self, port: int, number: int):
        super().__init__()
        self.port, self.path, self.acknowledged, self.sent = port, f"/writer-{number}", -1, -1
        self.start()

    def run(self):
        try:
            with Wire(self.port, seconds=10) as wire:
                wire.connect(timeout=30_000)
                assert wire.create(self.path, b"0").error == 0
                while True:
                    self.sent += 1
                    if wire.set(self.path, str(self.sent).encode()).error == 0:
                        self.acknowledged = self.sent
        except (Closed, OSError):
            pass


@pytest.fixture
def fallen(tmp_path):
    """Three servers that were killed at once under load, and what their clients know."""
    with Cluster(tmp_path / "old", 3) as cluster:
        cluster.start()
        writers = [Writer(cluster[number % 3 + 1].port, number) for number in range(WRITERS)]
        threading.Event().wait(1.5)
        for replica in cluster:
            replica.process.kill()
        for replica in cluster:
            replica.process.wait(10)
        for writer in writers:
            writer.join()
        assert all(writer.acknowledged > 20 for writer in writers)
        yield cluster, writers


def begin_anew(folder, snapshot) -> Cluster:
    cluster = Cluster(folder, 3)
    bases = {aviaryctl_json("restore", snapshot, replica.data)["base"] for replica in cluster}
    assert len(bases) == 1
    return cluster


def values(cluster, writers) -> list[int]:
    # On a busy machine the lead may move once more, and clients are sent away meanwhile.
    for _ in range(20):
        with contextlib.suppress(Closed), Wire(cluster[1].port, seconds=30) as wire:
            wire.connect()
            assert wire.sync("/").error == 0
            return [int(wire.get(writer.path).body[0]) for writer in writers]
        time.sleep(0.5)
    raise AssertionError(f"no session in ten seconds\n{cluster.outputs()}")


@pytest.mark.parametrize("left", [(1, 2), (2, 3), (1,)], ids=str)
def test_servers_are_lost(fallen, tmp_path, left):
    old, writers = fallen
    file = tmp_path / "left"
    words = ["recover-quorum", *(old[number].data for number in left), "--to", file]
    if len(left) == 1:
        assert "only the lost servers" in aviaryctl(*words, status=65) and not file.exists()
        words.append("--lossy")
    said = aviaryctl_json(*words)
    assert said["complete"] == (len(left) > 1) and said["voters"] == 3 and said["replicas"] == list(left)
    with begin_anew(tmp_path / "new", file) as cluster:
        cluster.start()
        for writer, value in zip(writers, values(cluster, writers)):
            assert value <= writer.sent
            assert value >= writer.acknowledged or len(left) == 1, f"{writer.path}: {value} after {writer.acknowledged}"
        # An old member cannot join by mistake.
        cluster[3].kill()
        shutil.rmtree(cluster[3].data)
        shutil.copytree(old[3].data, cluster[3].data, ignore=shutil.ignore_patterns("control"))
        cluster[3].launch()
        cluster[1].wait_for_output("server 3 belongs to another cluster")
        assert cluster[3].mode not in SERVING_MODES


def test_all_are_damaged_in_different_places(fallen, tmp_path):
    """Each log lacks some values that the others have."""
    old, writers = fallen
    seed = random.randrange(1 << 32)
    generator = random.Random(seed)
    print(f"seed {seed}")
    for replica in old:
        log = max((replica.data / "log").glob("log-0*"))
        content = log.read_bytes()
        third = len(content.rstrip(b"\0")) // 3 * (replica.number - 1)
        with open(log, "r+b") as file:
            for _ in range(20):
                place = third + generator.randrange(8_192, len(content.rstrip(b"\0")) // 3)
                file.seek(place)
                file.write(bytes([content[place] ^ 1 << generator.randrange(8)]))
    file = tmp_path / "left"
    said = aviaryctl_json("recover-quorum", *(replica.data for replica in old), "--to", file)
    assert said["complete"], said
    with begin_anew(tmp_path / "new", file) as cluster:
        cluster.start()
        for writer, value in zip(writers, values(cluster, writers)):
            assert writer.acknowledged <= value <= writer.sent


def test_wrong_directories_are_refused(fallen, tmp_path):
    old, _ = fallen
    file = tmp_path / "left"
    copy = tmp_path / "copy"
    shutil.copytree(old[1].data, copy, ignore=shutil.ignore_patterns("control"))
    assert "both replica 1" in aviaryctl("recover-quorum", old[1].data, copy, "--to", file, status=73)
    assert not file.exists()
