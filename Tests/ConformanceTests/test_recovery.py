"""A replica that was away, or is damaged, or was wiped: it comes back by itself, serves again, and the others go on.

With `--writes 1000000` at the size that people have; by default a run of seconds. Printed: the time until it served, and
until it had everything; and the bytes that it took.
"""

import contextlib
import random
import shutil
import socket
import subprocess
import time

import pytest

from support.bystander import Bystander
from support.cluster import Cluster
from support.disturbances import contents_below
from support.server import wait_until
from support.store import corrupt_values, tables
from support.wire import Closed, Wire, multi_create, multi_set

BATCH = 500
NODES = 2_000
DATA = bytes(range(100))
BLOCK = 4096
DAMAGED = 65
#: Enough for logs that are to be short to begin later than they did.
LOG_MEGABYTES = 200
#: A donor needs five seconds to read through a snapshot of these.
TREE_MEGABYTES = 200


@pytest.fixture
def writes(request) -> int:
    return request.config.getoption("--writes") or 20_000


def figures(replica) -> dict[str, str]:
    lines = replica.word(b"mntr").splitlines()
    return dict(line.split("\t", 1) for line in lines if "\t" in line)


def await_log_release(cluster):
    """Until no running server has its first segment. Snapshots run at low priority, so on a busy machine that takes longer."""

    def has_first_segment(replica):
        return any(int(path.name.removeprefix("log-"), 16) == 1 for path in (replica.data / "log").glob("log-*[0-9]"))

    wait_until(lambda: not any(map(has_first_segment, cluster.running)), 120, "the first segments are released")


def await_figure(replica, name: str, value: str, seconds: float = 120):
    def is_so():
        assert replica.is_running, f"{replica.name} ended:\n{replica.output[-4000:]}"
        try:
            return figures(replica).get(name) == value
        except OSError:
            return False

    try:
        wait_until(is_so, seconds, f"{name} of {replica.name} is {value}", pause=0.02)
    except AssertionError as failure:
        raise AssertionError(f"{failure}\n{replica.cluster.outputs()}") from None


def write(replica, count: int):
    """So many sets of 100 bytes over some thousand znodes, many in a transaction."""
    with Wire(replica.port, seconds=60) as wire:
        wire.connect()
        made = wire.create("/load")
        if made.error == 0:
            for first in range(0, NODES, BATCH):
                numbers = range(first, min(first + BATCH, NODES))
                assert wire.multi(*(multi_create(f"/load/{number}", DATA) for number in numbers)).error == 0
        for first in range(0, count, BATCH):
            numbers = range(first, min(first + BATCH, count))
            sets = (multi_set(f"/load/{number % NODES}", b"%d" % number + DATA) for number in numbers)
            assert wire.multi(*sets).error == 0
        wire.close_session()


def fill(replica, megabytes: int):
    """So many megabytes of log, and little in the tree: logs are recycled by segments of 64 MiB."""
    with Wire(replica.port, seconds=60) as wire:
        wire.connect()
        wire.create("/large")
        generator = random.Random(7)
        for _ in range(megabytes * 2):
            assert wire.set("/large", generator.randbytes(500_000)).error == 0
        wire.close_session()


def grow(replica, megabytes: int):
    """So many megabytes of tree, which no compression makes smaller."""
    with Wire(replica.port, seconds=60) as wire:
        wire.connect()
        wire.create("/tree")
        generator = random.Random(8)
        for number in range(megabytes * 2):
            assert wire.create(f"/tree/{number}", generator.randbytes(500_000)).error == 0
        wire.close_session()


def await_return(cluster, victim, begun: float) -> tuple[float, float]:
    """Seconds until it served, and until it had everything that the others have."""
    victim.wait_until_serving(seconds=120)
    served = time.monotonic() - begun
    cluster.wait_until_equal(seconds=120)
    return served, time.monotonic() - begun


def describe(victim, served: float, equal: float) -> str:
    found = figures(victim)
    values = int(found["zk_log_written_bytes"]) / 1e6
    snapshot = int(found["zk_snapshot_bytes_received"]) / 1e6
    return (
        f"served after {served:.2f} s, equal after {equal:.2f} s; log written {values:.1f} MB, snapshot"
        f" {snapshot:.1f} MB, values repaired {found['zk_damaged_slots']}"
    )


def check_equal(cluster):
    cluster.wait_until_equal()
    found = [contents_below(replica, "/load") for replica in cluster]
    assert found[0] == found[1] == found[2]
    cluster.check_no_crash()


def flip_blocks(path, count: int, generator: random.Random, first: int = BLOCK):
    """Flips a bit in some blocks that hold something."""
    data = bytearray(path.read_bytes())
    used = [start for start in range(first, len(data) - BLOCK + 1, BLOCK) if any(data[start : start + BLOCK])]
    chosen = generator.sample(used, min(count, len(used)))
    with open(path, "r+b") as file:
        for start in chosen:
            place = start + generator.randrange(BLOCK)
            file.seek(place)
            file.write(bytes([data[place] ^ 1 << generator.randrange(8)]))
    return len(chosen)


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path, 3) as three:
        yield three.start()


@pytest.fixture
def short_logs(tmp_path):
    """Logs that are recycled as soon as checkpoint and snapshot allow it."""
    settings = {"aviary.peerLogMegabytes": 0, "aviary.snapshotMegabytes": 1, "snapCount": 100}
    settings["aviary.recoveryWindowMinutes"] = 0
    with Cluster(tmp_path, 3, settings=settings) as three:
        yield three.start()


def test_one_that_was_away_catches_up(cluster, writes, report):
    victim = cluster.followers()[0]
    write(cluster.leader(), 1_000)
    victim.kill()
    with Bystander(cluster.leader().port):
        write(cluster.leader(), writes)
        begun = time.monotonic()
        victim.launch()
        served, equal = await_return_beside(cluster, victim, begun)
    report(f"away for {writes} writes: {describe(victim, served, equal)}")
    check_equal(cluster)


def await_return_beside(cluster, victim, begun: float) -> tuple[float, float]:
    """While somebody writes, equal is: it has what the leader had when it served."""
    victim.wait_until_serving(seconds=120)
    served = time.monotonic() - begun
    leader = cluster.leader()
    target = cluster.zxids()[leader.number]
    wait_until(lambda: cluster.zxids().get(victim.number, 0) >= target, 120, "it has caught up", pause=0.02)
    return served, time.monotonic() - begun


def test_one_that_was_away_for_longer_than_the_logs_takes_a_snapshot(short_logs, writes, report):
    cluster = short_logs
    victim = cluster.followers()[0]
    write(cluster.leader(), 1_000)
    victim.kill()
    write(cluster.leader(), writes)
    fill(cluster.leader(), LOG_MEGABYTES)
    await_log_release(cluster)
    with Bystander(cluster.leader().port):
        begun = time.monotonic()
        victim.launch()
        await_figure(victim, "zk_snapshots_installed", "1")
        served, equal = await_return_beside(cluster, victim, begun)
    report(f"away for {writes} writes and {LOG_MEGABYTES} MB, logs gone: {describe(victim, served, equal)}")
    check_equal(cluster)


@pytest.mark.campaign
def test_a_large_snapshot_is_waited_for(short_logs, report):
    """A donor reads it through for longer than a silent one is waited for."""
    cluster = short_logs
    write(cluster.leader(), 1_000)
    grow(cluster.leader(), TREE_MEGABYTES)
    # A large tree is written to a snapshot, and its log let go, when that has become as long.
    fill(cluster.leader(), TREE_MEGABYTES)
    await_log_release(cluster)
    victim = cluster.followers()[0]
    victim.kill()
    shutil.rmtree(victim.data)
    with Bystander(cluster.leader().port) as bystander:
        begun = time.monotonic()
        victim.launch()
        await_figure(victim, "zk_snapshots_installed", "1", seconds=120)
        report(
            f"an empty directory had {TREE_MEGABYTES} MB after {time.monotonic() - begun:.1f} s, and somebody else waited"
            f" for {bystander.worst * 1000:.0f} ms at most"
        )
    victim.wait_for_output("receiving a snapshot from a peer ")
    wait_until(lambda: any("step=verifying" in replica.output for replica in cluster), 10, "somebody verifies")
    donors = [replica for replica in cluster if "sending a snapshot to a peer" in replica.output]
    assert len(donors) == 1, "it went from one donor to the next"
    check_equal(cluster)


@pytest.mark.parametrize("is_leader", [pytest.param(False, marks=pytest.mark.campaign), True])
def test_a_damaged_log_is_repaired(cluster, writes, report, request, is_leader):
    seed = request.config.getoption("--seed") or random.SystemRandom().randrange(1 << 32)
    write(cluster.leader(), writes)
    victim = cluster.leader() if is_leader else cluster.followers()[0]
    victim.kill()
    segment = min((victim.data / "log").glob("log-0*"))
    flipped = flip_blocks(segment, 20, random.Random(seed))
    assert flipped == 20
    begun = time.monotonic()
    victim.launch()
    served, equal = await_return(cluster, victim, begun)
    kind = "former leader's" if is_leader else "follower's"
    report(f"{flipped} blocks of a {kind} log damaged (seed {seed}): {describe(victim, served, equal)}")
    check_equal(cluster)


@pytest.mark.parametrize("has_logs", [True, False])
def test_a_damaged_store_is_made_anew(writes, report, request, has_logs):
    cluster = request.getfixturevalue("cluster" if has_logs else "short_logs")
    seed = request.config.getoption("--seed") or random.SystemRandom().randrange(1 << 32)
    write(cluster.leader(), writes)
    if not has_logs:
        fill(cluster.leader(), LOG_MEGABYTES)
    victim = cluster.followers()[0]
    assert victim.stop() == 0
    if not has_logs:
        shutil.rmtree(victim.data / "snapshots")
    flipped = sum(flip_blocks(table, 50 if has_logs else 100_000, random.Random(seed), 2 * BLOCK) for table in tables(victim.data))
    begun = time.monotonic()
    victim.launch()
    served, equal = await_return(cluster, victim, begun)
    how = "with its logs" if has_logs else "without snapshots and logs"
    report(f"{flipped} pages of a store damaged, {how} (seed {seed}): {describe(victim, served, equal)}")
    victim.wait_for_output("the store was rebuilt from|replacing the store" if has_logs else "snapshot installed")
    check_equal(cluster)


def test_a_store_damaged_while_it_serves_is_replaced(cluster, report):
    """Nobody knows before a page is read; then a snapshot of another replica takes its place, without a restart."""
    victim = cluster.followers()[0]
    write(cluster.leader(), 5_000)
    # A start, after which nothing of the tree is in memory.
    assert victim.stop() == 0
    victim.launch()
    victim.wait_until_serving()
    corrupt_values(victim, DATA)
    begun = time.monotonic()
    with Bystander(cluster.leader().port), socket.create_connection(("127.0.0.1", victim.port), 20) as monitor:
        with Wire(victim.port) as wire, contextlib.suppress(Closed):
            wire.connect()
            answer = wire.get("/load/7")
            assert answer.error != 0 or answer.body[0].endswith(DATA), "a damaged value was read"
        await_figure(victim, "zk_snapshots_installed", "1")
        monitor.sendall(b"srvr")
        assert monitor.recv(4096), "a connection without a session was cut off"
        victim.wait_until_serving()
        elapsed = time.monotonic() - begun
    report(f"a store damaged while it served: replaced after {elapsed:.2f} s")
    check_equal(cluster)


@pytest.mark.campaign
def test_a_wiped_replica_with_much_to_learn(short_logs, writes, report):
    cluster = short_logs
    write(cluster.leader(), writes)
    fill(cluster.leader(), LOG_MEGABYTES)
    victim = cluster.followers()[0]
    victim.kill()
    shutil.rmtree(victim.data)
    begun = time.monotonic()
    victim.launch()
    served, equal = await_return(cluster, victim, begun)
    await_figure(victim, "zk_voting", "1")
    votes = time.monotonic() - begun
    report(f"wiped: {describe(victim, served, equal)}; voted after {votes:.2f} s")
    # Logs this short may have moved past the first snapshot by the time that it is installed.
    assert figures(victim)["zk_snapshots_installed"] in ("1", "2")
    check_equal(cluster)


def test_aviaryctl_knows_a_replica_of_a_cluster(cluster):
    """Whole when nothing is damaged; and what it empties the next start fills."""
    write(cluster.leader(), 2_000)
    victim = cluster.followers()[0]
    assert victim.stop() == 0
    control = [str(victim.find().with_name("aviaryctl"))]

    def run(*arguments: str):
        return subprocess.run(control + list(arguments), capture_output=True, text=True, timeout=60)

    whole = run("verify", str(victim.data))
    assert whole.returncode == 0, whole.stdout + whole.stderr
    assert "initial members 1, 2, 3" in whole.stdout
    flip_blocks(tables(victim.data)[-1], 100_000, random.Random(5), 2 * BLOCK)
    damaged = run("verify", str(victim.data))
    assert damaged.returncode == DAMAGED and "DAMAGED store" in damaged.stdout
    rebuilt = run("rebuild", str(victim.data))
    assert rebuilt.returncode == 0, rebuilt.stdout + rebuilt.stderr
    victim.launch()
    victim.wait_until_serving()
    check_equal(cluster)
