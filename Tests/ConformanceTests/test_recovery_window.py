"""Every point in the advertised recovery window can be restored without an archive."""

import contextlib
import random
import subprocess
import time
import urllib.request

import pytest

from support.cluster import Cluster
from support.control import aviaryctl, aviaryctl_json, znodes
from support.disk import SmallDisk
from support.server import Aviary, four_letter_word, free_port, wait_until
from support.wire import Wire

MEGABYTE = bytes(1_000_000)


@pytest.fixture
def disk(tmp_path):
    with SmallDisk(tmp_path / "disk", 600 << 20) as small:
        yield small


@pytest.fixture
def server(tmp_path, disk):
    with Aviary(tmp_path) as own:
        own.data = disk.folder / "data"
        own.confinement = [*disk.wrapper, *own.confinement]
        yield own


@contextlib.contextmanager
def session(server):
    with Wire(server.port, seconds=60) as wire:
        wire.connect(timeout=40_000)
        yield wire


def metric(server, name: str) -> str:
    return dict(line.split("\t") for line in four_letter_word(server.port, b"mntr").decode().splitlines())[f"zk_{name}"]


def write_log(wire, megabytes: int):
    for _ in range(megabytes):
        assert wire.set("/", MEGABYTE).error == 0


def make_mistake(wire) -> int:
    """Returns the zxid before it."""
    zxid = wire.create("/config", b"the only copy").zxid
    assert wire.delete("/config").error == 0
    return zxid


def undo(disk, zxid: int, status=0) -> str:
    return aviaryctl("store", "get", disk.view / "data", "/config", "--to-zxid", zxid, status=status)


def snapshots(disk) -> list[str]:
    return sorted(path.name for path in disk.view.glob("data/snapshots/*[0-9]"))


def test_backups_restarts_and_offline_edits_keep_the_history(server, disk):
    with session(server.start()) as wire:
        zxid = make_mistake(wire)
        write_log(wire, 130)
        for _ in range(8):
            wire.set("/", b"")
            aviaryctl("snapshot", disk.view / "data")
    start = metric(server, "recovery_window_start")
    assert 3 <= len(snapshots(disk)) <= 6
    assert server.stop() == 0
    aviaryctl("edit", "set", server.data, "/", "edited", wrapper=disk.wrapper)
    assert start in aviaryctl("inspect", server.data, wrapper=disk.wrapper)
    assert metric(server.start(), "recovery_window_start") == start
    assert "the only copy" in undo(disk, zxid)


@pytest.mark.parametrize("count", [1, 100])
def test_the_budget_removes_the_oldest_history_and_the_error_names_the_rest(server, disk, count):
    server.settings["autopurge.snapRetainCount"] = count
    with session(server.start()) as wire:
        aviaryctl("snapshot", disk.view / "data")
        old = make_mistake(wire)
        write_log(wire, 450)
        # Automatic snapshots can lag behind this burst by more than the budget.
        aviaryctl("snapshot", disk.view / "data")
        recent = make_mistake(wire)
        write_log(wire, 60)
        aviaryctl("snapshot", disk.view / "data")
        # Segments of 32 MiB: four fit in the budget, two are the fixed tail, one is active and two are prepared.
        wait_until(lambda: len(list(disk.view.glob("data/log/log-*"))) <= 9, 10, "a log within the budget")
        assert server.figure("recovery_window_budget_bytes") == 150 << 20
        # A shortage during the burst turns the tail into history early.
        assert server.figure("history_bytes") < (150 + 64) << 20
    assert "the only copy" in undo(disk, recent)
    said = undo(disk, old, status=73)
    assert f"oldest restorable point in time is {metric(server, 'recovery_window_start')}" in said
    assert "corrupt" not in said and "intact" not in said
    assert "history_shortened" not in metric(server, "health_conditions")


@pytest.mark.parametrize("has_reserve", ["true", "false"])
def test_only_writes_take_the_space_of_the_history(server, disk, has_reserve):
    server.settings |= {"autopurge.snapRetainCount": 10, "aviary.reserveDiskSpace": has_reserve}
    with session(server.start()) as wire:
        for number in range(20):
            wire.create(f"/{number}", random.Random(number).randbytes(1_000_000))
        zxid = make_mistake(wire)
        for _ in range(10):
            write_log(wire, 1)
            aviaryctl("snapshot", disk.view / "data")
        before = snapshots(disk)
        filler = disk.fill()
        for _ in range(10):
            assert wire.set("/", b"a small write").error == 0
            time.sleep(0.3)
        assert snapshots(disk) == before and "the only copy" in undo(disk, zxid)
        assert "history_shortened" not in metric(server, "health_conditions")
        for _ in range(15):
            wait_until(lambda: wire.set("/", MEGABYTE).error == 0, 30, "a write")
            time.sleep(0.1)
        server.wait_for_output("history_shortened")
        wait_until(lambda: before[0] not in snapshots(disk), 10, "the removal of the oldest snapshot")
        assert before[-2] in snapshots(disk)
    filler.unlink()
    time.sleep(1)
    server.stop()
    assert "history_shortened" in metric(server.start(), "health_conditions")


def test_history_yields_below_the_reserve_before_a_job_lacks_space(server, disk):
    server.settings["autopurge.snapRetainCount"] = 10
    with session(server.start()) as wire:
        for number in range(20):
            wire.create(f"/{number}", random.Random(number).randbytes(1_000_000))
        for _ in range(5):
            write_log(wire, 1)
            aviaryctl("snapshot", disk.view / "data")
        before = snapshots(disk)

        def has_yielded():
            disk.fill(leaving=server.figure("disk_reserve_bytes") - (4 << 20))
            assert wire.set("/", MEGABYTE).error == 0
            return before[0] not in snapshots(disk)

        wait_until(has_yielded, 20, "the removal of the oldest snapshot", pause=0.3)
    assert "failing" not in server.output


def test_a_full_log_volume_takes_only_log(server, disk):
    disk.remount("size=48m")
    log = disk.folder / "log"
    (disk.view / "log").mkdir()
    subprocess.run([*disk.wrapper, "mount", "-t", "tmpfs", "-o", "size=128m,mode=700", "tmpfs", log], check=True)
    server.settings["dataLogDir"] = log
    with session(server.start()) as wire:
        for _ in range(4):
            write_log(wire, 5)
            aviaryctl("snapshot", disk.view / "data")
        subprocess.run(["cp", "/dev/zero", disk.view / "log/filler"], capture_output=True)
        for _ in range(100):
            wait_until(lambda: wire.set("/", bytes(100_000)).error == 0, 30, "a write")
    assert len(snapshots(disk)) >= 3


def test_an_empty_server_is_small(server, disk):
    free = disk.free()
    with session(server.start()) as wire:
        make_mistake(wire)
    assert free - disk.free() < 8 << 20


class Story:
    """Disturbs one member of a cluster, and keeps a model of the subtree `/model` after each write."""

    def __init__(self, cluster, disk, generator):
        self.cluster = cluster
        self.member = cluster[3]
        self.disk = disk
        self.data = disk.view / "data"
        self.generator = generator
        self.tree = {}
        #: The zxid and time of each write, and the tree after it.
        self.states = []
        self.checked = 0

    def write(self, megabytes=None):
        with session(self.cluster[1]) as wire:
            wire.create("/model")
            for _ in range(megabytes or self.generator.randrange(1, 25)):
                path = f"/model/{self.generator.randrange(8)}"
                value = f"value {len(self.states)}"
                if path in self.tree and self.generator.random() < 0.3:
                    reply = wire.delete(path)
                    del self.tree[path]
                else:
                    reply = (wire.set if path in self.tree else wire.create)(path, value.encode())
                    self.tree[path] = value
                assert reply.error == 0
                self.states.append((reply.zxid, wire.set("/", MEGABYTE).body.mtime, dict(self.tree)))
                time.sleep(0.002)

    def back_up(self):
        aviaryctl("snapshot", self.data, "--to", self.member.folder / "backup")

    def start(self):
        self.member.launch(wrapper=self.disk.wrapper)
        self.member.wait_until_serving(60)

    def restart(self):
        self.generator.choice([self.member.kill, self.member.stop])()
        self.start()

    def install(self):
        self.generator.choice([self.member.kill, self.member.stop])()
        self.write(40)
        for replica in self.cluster.running:
            aviaryctl("snapshot", replica.data)
        self.start()
        assert self.member.figure("snapshots_installed") > 0

    def fill_briefly(self):
        count = self.member.figure("snap_count")
        start = self.window()["start"]
        filler = self.disk.fill()
        time.sleep(1)
        filler.unlink()
        assert self.window()["start"] == start or self.member.figure("snap_count") > count

    def fill_under_load(self):
        filler = self.disk.fill(self.generator.choice([0, 20 << 20]))
        self.write()
        filler.unlink()

    def window(self) -> dict:
        return aviaryctl_json("inspect", self.data, "--running")["recovery_window"]

    def settle(self):
        self.member.wait_until_serving(60)
        self.cluster.wait_until_equal(60)
        # Removals take up to a second.
        time.sleep(1.2)

    def check(self):
        window = self.window()
        try:
            self.restore_points(window)
        except AssertionError as failure:
            # A late snapshot can move the window meanwhile, which excuses no wrong tree.
            if "wrong tree" in str(failure) or self.window() == window:
                raise
            self.restore_points(self.window())

    def restore_points(self, window):
        gaps = window["gaps"]
        assert self.member.figure("recovery_window_gap_count") == len(gaps)
        for index, unit in enumerate(["zxid", "time_ms"]):
            inside = [
                state
                for state in self.states
                if state[index] >= window["start"][unit]
                and not any(gap["start"][unit] <= state[index] < gap["end"][unit] for gap in gaps)
            ]
            for zxid, milliseconds, tree in inside[:1] + self.generator.sample(inside, min(len(inside), 2)):
                text = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(milliseconds // 1000))
                point = ("--to-zxid", zxid) if unit == "zxid" else ("--to-time", f"{text}.{milliseconds % 1000:03}")
                found = znodes(self.data, "/model", *point)
                del found["/model"]
                assert {path: znode["data"] for path, znode in found.items()} == tree, f"wrong tree at {point}"
                self.checked += 1


@contextlib.contextmanager
def story(folder, disk, seed):
    with Cluster(folder, 3, settings={"aviary.peerLogMegabytes": 0, "aviary.leaders": 1}) as cluster:
        for replica in (cluster[1], cluster[2]):
            replica.settings["aviary.recoveryWindowMinutes"] = 0
        member = cluster[3]
        member.settings |= {"aviary.recoveryWindowMegabytes": 100, "admin.serverPort": free_port()}
        member.settings["admin.enableServer"] = "true"
        member.data = disk.folder / "data"
        member.options = ["--replica", "3"]
        member.launch(wrapper=disk.wrapper)
        cluster.start(cluster[1], cluster[2])
        wait_until(lambda: cluster.leader() is cluster[1], 30, "the preferred leader")
        told = Story(cluster, disk, random.Random(seed))
        told.write(5)
        told.settle()
        yield told


def test_a_gap_is_reported_and_survives_a_restart(tmp_path, disk):
    with story(tmp_path, disk, 1) as told:
        told.install()
        told.write(3)
        told.restart()
        told.settle()
        told.check()
        assert told.window()["start"]["zxid"] == 0 and len(told.window()["gaps"]) == 1
        gap = metric(told.member, "recovery_window_gaps")
        page = urllib.request.urlopen(f"http://127.0.0.1:{told.member.settings['admin.serverPort']}/").read().decode()
        assert gap in page and metric(told.member, "recovery_window_start") in page
        assert gap in aviaryctl("inspect", told.data, "--running")
        assert gap in aviaryctl("store", "ls", told.data, "/", "--to-zxid", told.states[10][0], status=73)


@pytest.mark.parametrize("rounds", [1, pytest.param(8, marks=pytest.mark.campaign)])
def test_random_points_of_the_window_match_a_model(tmp_path, disk, rounds, request, report):
    seed = request.config.getoption("--seed") or random.randrange(1 << 40)
    report(f"recovery window: seed {seed}")
    with story(tmp_path, disk, seed) as told:
        steps = [told.back_up, told.back_up, told.restart, told.install, told.fill_briefly, told.fill_under_load]
        steps *= rounds
        told.generator.shuffle(steps)
        for step in steps:
            step()
            told.write()
            told.settle()
            told.check()
        report(f"recovery window: {told.checked} points restored, window {told.window()}")
        assert told.checked >= len(steps)
