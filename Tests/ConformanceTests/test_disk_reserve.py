"""A volume that fills up always has a way out that needs no larger volume."""

import concurrent.futures
import contextlib
import itertools
import random
import time

import pytest

from support.cluster import Cluster
from support.contents import Contents
from support.control import aviaryctl, aviaryctl_json
from support.disk import SmallDisk
from support.server import Aviary, four_letter_word, wait_until
from support.wire import EPHEMERAL, EPHEMERAL_SEQUENTIAL, Closed, Wire, multi_create, multi_delete, multi_set

DISK_BYTES = 360 << 20
BALLAST = [f"/ballast{number}" for number in range(50_000)]

@pytest.fixture
def disk(tmp_path):
    with SmallDisk(tmp_path / "disk", DISK_BYTES) as small:
        yield small


@pytest.fixture
def server(tmp_path, disk):
    with Aviary(tmp_path) as own:
        own.data = disk.folder / "data"
        yield own.start(wrapper=disk.wrapper)


@contextlib.contextmanager
def session(server):
    with Wire(server.port, seconds=60) as wire:
        wire.connect(timeout=40_000)
        yield wire


def fill_with_znodes(server, generator, size=200_000) -> list[str]:
    """Creates znodes until the server has refused for a while, and returns their paths."""
    paths, refusals = [], 0
    with session(server) as wire:
        while refusals < 15:
            assert len(paths) * size < DISK_BYTES
            batch = [f"/junk{generator.getrandbits(64)}" for _ in range(200_000 // size)]
            if wire.multi(*(multi_create(path, generator.randbytes(size)) for path in batch)).error:
                refusals += 1
                time.sleep(0.2)
            else:
                paths, refusals = paths + batch, 0
    return paths


def fill_until_warned(server, generator) -> list[str]:
    """Pauses at the warning, because a fast machine can fill the rest before the server logs its health again."""
    paths = []
    with session(server) as wire:

        def is_warned():
            if b"condition_disk_filling" not in four_letter_word(server.port, b"mntr"):
                paths.append(f"/early{len(paths)}")
                assert wire.create(paths[-1], generator.randbytes(200_000)).error == 0, "refused without a warning"
            return "disk_filling" in server.output

        wait_until(is_warned, 120, "the warning disk_filling", pause=0.01)
    return paths


def delete(server, paths):
    with session(server) as wire:
        for start in range(0, len(paths), 10):
            assert wire.multi(*map(multi_delete, paths[start : start + 10])).error == 0


def wait_until_writable(server):
    def writes():
        with contextlib.suppress(Closed, ConnectionError), session(server) as wire:
            return wire.create(f"/again{time.monotonic_ns()}", bytes(10_000)).error == 0

    wait_until(writes, 60, "a write", pause=0.2)


def start_on(cluster, disks):
    for replica, small in itertools.zip_longest(cluster, disks):
        if small:
            replica.data, replica.options = small.folder / "data", ["--replica", str(replica.number)]
        replica.launch(wrapper=small.wrapper if small else [])
    for replica in cluster:
        replica.wait_until_serving()


def test_deletes_return_the_space_of_a_volume_that_znodes_have_filled(server, disk):
    generator = random.Random(1)
    first = fill_until_warned(server, generator) + fill_with_znodes(server, generator)
    server.wait_for_output("(?s)disk_filling.*low_disk_space")
    server.kill()
    delete(server.start(wrapper=disk.wrapper), first)
    wait_until_writable(server)
    wait_until(lambda: server.figure("store_used_bytes") < 10 << 20, 90, "a compaction", pause=0.2)
    assert len(fill_with_znodes(server, generator)) > len(first) / 2


def use_the_allowance(server, large: str):
    """Checks what works on a disk that has only its reserve. The znode has 200 KB."""
    with session(server) as wire:
        assert wire.create("/growth", bytes(900_000)).error == -1
        assert wire.set(large, bytes(200_000)).error == 0
        assert wire.multi(multi_delete(large), multi_create(large, bytes(200_000))).error == 0
        assert wire.multi(*[multi_set(large, b"")] * 9, multi_create("/growth", bytes(900_000))).error == -1
        count = next(number for number in range(20_000) if wire.create(f"/small{number}", bytes(2000)).error)
        assert count > 100
        for _ in range(100):
            assert wire.create("/lock", flags=EPHEMERAL).error == 0 and wire.delete("/lock").error == 0
        assert wire.set(large, b"").error == 0


def test_an_upgrade_to_the_reserve_stops_only_growth(server, disk):
    server.stop()
    server.settings["aviary.reserveDiskSpace"] = "false"
    disk.remount("size=1g")
    with session(server.start(wrapper=disk.wrapper)) as wire:
        for number in range(1500):
            assert wire.create(f"/{number}", bytes(200_000)).error == 0
    server.stop()
    server.settings |= {"aviary.reserveDiskSpace": "true", "aviary.recoveryWindowMinutes": 0}
    server.start(wrapper=disk.wrapper)
    for command in ("snapshot", "compact"):
        aviaryctl(command, disk.view / "data")
    time.sleep(2)
    disk.fill(leaving=150 << 20)
    # The server log can have this condition from before the compaction.
    wait_until(
        lambda: "condition_low_disk_space" in aviaryctl("status", disk.view / "data"), 60, "the reserve is reached"
    )
    use_the_allowance(server, "/0")


def test_overwrites_on_a_full_volume_leave_the_way_out(server):
    generator = random.Random(1)
    paths = fill_with_znodes(server, generator)
    with session(server) as wire:
        for _ in range(DISK_BYTES // 200_000):
            wait_until(lambda: wire.set(generator.choice(paths), generator.randbytes(200_000)).error == 0, 60, "a set")
        for path in paths:
            wait_until(lambda path=path: wire.delete(path).error == 0, 30, "a delete")
    wait_until_writable(server)


@pytest.mark.parametrize("has_ttl", [False, True])
def test_pipelined_creates_leave_locks_their_allowance(server, has_ttl):
    generator, refusals = random.Random(1), 0

    def create():
        operation, body = multi_create("/n", generator.randbytes(3000), flags=6 if has_ttl else 2)
        return (21, body + (3_600_000).to_bytes(8, "big")) if has_ttl else (operation, body)

    with session(server) as wire:
        while refusals < 3:
            wire.submit_together(*(create() for _ in range(2000)))
            is_refused = all([wire.receive().error for _ in range(2000)])
            refusals = refusals + 1 if is_refused else 0
            time.sleep(0.5 * refusals)

        def lock():
            return wire.create("/lock", bytes(3000), flags=EPHEMERAL_SEQUENTIAL).error

        # The jobs may still be catching up with the burst, but a spent allowance would not return.
        for _ in range(100):
            wait_until(lambda: lock() == 0, 30, "a lock")
        assert any(lock() == -1 for _ in range(10_000))


def test_a_small_volume_recycles_its_log(server):
    data = random.Random(1).randbytes(200_000)
    with session(server) as wire:
        for _ in range(2 * DISK_BYTES // len(data)):
            wait_until(lambda: wire.set("/", data).error == 0, 30, "a write")


def test_commands_that_lack_space_fail_and_change_nothing(server, disk):
    contents = Contents()
    contents.write(server.port, "kept", 3000)
    aviaryctl("snapshot", server.data, wrapper=disk.wrapper)
    contents.write(server.port, "later", 6000)
    fillers = []
    # The server releases spare files when it notices the full disk.
    while disk.free():
        fillers.append(disk.fill())
        time.sleep(2)
    # The server may have merged all runs by now, and a new session needs another checkpoint.
    contents.missing(server.port)
    assert "space" in aviaryctl("compact", server.data, status=1, wrapper=disk.wrapper)
    for filler in fillers:
        filler.unlink()
    assert server.stop() == 0
    store = disk.view / "data/store"
    files = {path: path.is_dir() or path.read_bytes() for path in store.rglob("*")}
    # The snapshot's rows fit in the last amount, but those of the log do not.
    for leaving in (0, 1 << 20, 5 << 20):
        filler = disk.fill(leaving)
        aviaryctl("rebuild", server.data, status=73, wrapper=disk.wrapper)
        assert [path.name for path in store.rglob("*") if files.get(path) != (path.is_dir() or path.read_bytes())] == []
        filler.unlink()
    disk.fill()
    assert contents.missing(server.start(wrapper=disk.wrapper).port) == []


def test_a_full_server_leaves_its_clients_and_the_leadership_to_the_others(tmp_path, disk):
    with Cluster(tmp_path, 3, settings={"aviary.leaders": 1}) as cluster:
        start_on(cluster, [disk])
        full = cluster[1]
        wait_until(lambda: cluster.leader() is full, 30, "the preferred leader")
        filler = disk.fill()
        with pytest.raises((Closed, ConnectionError)), session(full) as wire:
            data = random.Random(1).randbytes(200_000)
            wait_until(lambda: wire.set("/", data) is None, 60, "the end of the connection", pause=0.002)
        wait_until(lambda: cluster.leader() is not full and full.figure("ready") == 0, 30, "another leader")
        wait_until_writable(cluster[2])
        filler.unlink()
        wait_until_writable(full)


def test_a_server_with_space_does_not_fill_the_disks_of_a_quorum(tmp_path, disk):
    with SmallDisk(tmp_path / "other", DISK_BYTES) as other, Cluster(tmp_path, 3) as cluster:
        start_on(cluster, [disk, other])
        paths = fill_with_znodes(cluster[3], random.Random(1))
        for replica in cluster:
            with session(replica) as wire:
                assert wire.create(f"/lock{replica.number}", flags=EPHEMERAL).error == 0
                # The jobs may still be catching up with the burst.
                wait_until(lambda wire=wire: wire.set(paths[0], bytes(200_000)).error == 0, 30, "an overwrite")
        delete(cluster[3], paths)
        for replica in cluster:
            wait_until_writable(replica)


def write_until(server, contents, generator, is_over):
    """Makes scattered changes, which cause runs and merges, and records those that are acknowledged."""
    paths = list(contents.data)
    with session(server) as wire:
        while not is_over():
            changes = {path: generator.randbytes(50) for path in generator.sample(paths, 400)}
            ballast = [multi_set(path, bytes(100)) for path in generator.sample(BALLAST, 1000)]
            if wire.multi(*itertools.starmap(multi_set, changes.items()), *ballast).error == 0:
                contents.data |= changes
                for path in changes:
                    contents.versions[path] += 1
            time.sleep(0.02)


@pytest.mark.campaign
@pytest.mark.parametrize("job", ["checkpoint", "merge", "compaction", "snapshot", "scrub"])
def test_the_disk_fills_at_random_points_of_a_job(server, disk, job, request, report):
    seed = request.config.getoption("--seed") or random.randrange(1 << 40)
    report(f"full disk during a {job}: seed {seed}")
    generator, contents, data = random.Random(seed), Contents(), disk.view / "data"
    contents.write(server.port, "kept", 8000)
    with session(server) as wire:
        for start in range(0, len(BALLAST), 1000):
            wire.multi(*(multi_create(path, bytes(100)) for path in BALLAST[start : start + 1000]))
    server.settings["snapCount"] = 2
    server.stop()
    server.start(wrapper=disk.wrapper)
    command = {"compaction": "compact", "snapshot": "snapshot", "scrub": "scrub"}.get(job)

    def interrupt(pool, percent, leaving):
        requests = []

        def is_reached():
            if command and all(earlier.done() for earlier in requests):
                requests.append(pool.submit(aviaryctl, command, data, status=(0, 1, 73)))
            found = aviaryctl_json("jobs", data)[job]["percent"]
            return found is not None and (found >= percent or not command)

        wait_until(is_reached, 120, f"a running {job}", pause=0)
        filler = disk.fill(leaving)
        time.sleep(1)
        for earlier in requests:
            earlier.result()
        return filler

    for number in range(4):
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            filled = pool.submit(interrupt, pool, generator.randrange(60), generator.choice([0, 0, 1 << 16, 1 << 20]))
            write_until(server, contents, generator, filled.done)
        if generator.random() < 0.5:
            server.kill()
            server.start(wrapper=disk.wrapper)
        filled.result().unlink()
        wait_until_writable(server)
        aviaryctl("snapshot", data)
        if number == 1:
            delete(server, fill_with_znodes(server, generator, generator.choice([500, 5000, 200_000])))
            wait_until_writable(server)
            aviaryctl("compact", data)
        assert contents.missing(server.port) == []
    assert server.stop() == 0
    aviaryctl("verify", server.data, wrapper=disk.wrapper)
