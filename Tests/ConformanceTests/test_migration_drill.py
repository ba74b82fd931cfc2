"""Three ZooKeeper servers move to Aviary and back under writes, with only the manual's commands."""

import contextlib
import itertools
import json
import pathlib
import subprocess
import threading
import time

import pytest
from kazoo.exceptions import ConnectionLoss
from kazoo.protocol.states import KazooState

from support.clients import kazoo
from support.ensemble import SECONDS, Move, in_parallel, java, write_snapshot
from support.server import ENDS_WITH_THE_TESTS, wait_until

CLIENTS = pathlib.Path(__file__).parent / "clients"
RETRY = {"max_tries": -1, "delay": 0.05, "backoff": 1}


def longest_gap(times: list[float], since: float) -> float:
    return max(later - earlier for earlier, later in itertools.pairwise(times) if later > since)


class Writer(threading.Thread):
    """Creates sequential znodes with kazoo, several at a time, and remembers the acknowledged ones."""

    def __init__(self, client):
        super().__init__(daemon=True)
        self.client, self.names, self.times, self.stopped = client, [], [], threading.Event()

    def run(self):
        while not self.stopped.wait(0.02):
            for call in [self.client.create_async("/live/kazoo/n-", sequence=True) for _ in range(4)]:
                with contextlib.suppress(ConnectionLoss):
                    self.names.append(call.get().rpartition("/")[2])
                    self.times.append(time.time())

    def wait_for_writes(self):
        count = len(self.names) + 100
        wait_until(lambda: len(self.names) > count or not self.is_alive(), SECONDS, "writes are acknowledged")
        assert self.is_alive()

    def check(self):
        self.wait_for_writes()
        names = list(self.names)
        assert names == sorted(set(names)) and set(names) <= set(self.client.get_children("/live/kazoo"))

    def stop(self):
        self.stopped.set()
        self.join(5)


class Drill(contextlib.ExitStack):
    def __init__(self, folder, version, count, report):
        super().__init__()
        self.move = self.enter_context(Move(folder, 3, version, znode_count=count))
        self.version, self.count, self.states, self.begun = version, count, [], time.time()
        self.report = lambda line: report(f"ZooKeeper {version}, {count} znodes: {line}")

    def connect(self):
        hosts = self.move.old.hosts()
        client = self.enter_context(kazoo(self.move.old[1], timeout=180, hosts=hosts, connection_retry=RETRY))
        client.add_listener(self.states.append)
        return client

    def start(self, snapshot):
        self.move.start_zookeeper(snapshot)
        self.holder, self.rival, self.signals = self.connect(), self.connect(), []
        for name in ("signal", "kazoo", "java"):
            self.holder.create(f"/live/{name}", makepath=True)
        self.lock = self.holder.Lock("/live/lock", "holder")
        self.lock.acquire()
        self.holder.DataWatch("/live/signal", lambda data, _: self.signals.append(data))
        command = [*ENDS_WITH_THE_TESTS, *java(self.version), CLIENTS / "MovingClient.java", self.move.old.hosts()]
        self.java = self.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
        self.callback(self.java.kill)
        assert self.java.stdout.readline() == "ready\n"
        self.writer = Writer(self.connect())
        self.writer.start()
        self.callback(self.writer.stop)

    def catch_up(self):
        self.writer.wait_for_writes()
        zxid = self.writer.client.last_zxid
        for follower in self.move.followers:
            assert follower.wait_for(zxid=zxid)["digest"] == "matches"

    def follow(self, kills: bool):
        begun = time.time()
        for follower in self.move.followers:
            # Each copy begins with another snapshot.
            follower.launch()
            self.writer.wait_for_writes()
        self.catch_up()
        self.report(
            f"set up in {begun - self.begun:.0f} s; three copies were current after {time.time() - begun:.0f} s"
        )
        if kills:
            self.move.leader().kill()
            self.move.leader()
            self.catch_up()
            self.move.start_zookeeper()
        self.move.followers[0].run("check-zookeeper")
        self.catch_up()

    def cut_over(self, kills: bool, elects: bool):
        def stop(follower):
            if follower.old is victim:
                victim.kill()
                return b""
            follower.old.stop()
            return follower.tail()

        victim = self.move.leader() if kills else None
        if elects:
            victim.kill()
            self.move.leader()
            self.writer.wait_for_writes()
        begun = time.time()
        tails = in_parallel(stop, self.move.followers)
        stopped = time.time()
        in_parallel(lambda follower: follower.run("cutover --dry-run", input=b"".join(tails)), self.move.followers)
        results = in_parallel(lambda follower: follower.cut_over(*tails), self.move.followers)
        launched = time.time()
        # Not in parallel, because a server ends with the thread that has started it.
        for replica in self.move.new:
            replica.launch()
        assert len({result["base"] for result in results}) == 1
        self.source = self.move.old[results[0]["server"]]
        self.writer.check()
        assert [follower.process.wait(SECONDS) for follower in self.move.followers] == [0, 0, 0]
        self.rival.retry(self.rival.set, "/live/signal", b"moved")
        wait_until(lambda: b"moved" in self.signals, SECONDS, "kazoo's watch fires")
        times = json.loads(self.java.communicate(timeout=SECONDS)[0])
        self.report(
            f"writes paused for {longest_gap(self.writer.times, begun):.2f} s with kazoo and "
            f"{longest_gap(times, begun):.2f} s with Java; stop and tails {stopped - begun:.2f} s, cutover "
            f"{launched - stopped:.2f} s; leader killed: {kills}"
        )

    def compare(self):
        port = str(self.move.new[1].port)
        command = [*java(self.version, self.count), CLIENTS / "CompareTrees.java", self.source.data, port]
        *different, count = subprocess.check_output(command, text=True, timeout=SECONDS).split()
        assert sorted(different) == ["/live/java", "/live/kazoo", "/live/signal", "/zookeeper/config"]
        assert int(count) > self.count
        self.move.new.check_no_crash()

    def go_back(self):
        def export(follower):
            assert follower.new.stop() == 0
            (follower.old.data / "version-2").rename(follower.old.data / "before-aviary")
            return json.loads(follower.run("export-zookeeper", "--lossy", "--json").stdout)

        late = self.connect()
        late.create("/late", ephemeral=True)
        begun = time.time()
        exports = in_parallel(export, self.move.followers)
        exported = time.time()
        assert [export["ended_sessions"] for export in exports] == [0, 0, 0]
        self.move.start_zookeeper(*(pathlib.Path(export["file"]) for export in exports))
        self.writer.check()
        assert late.retry(late.exists, "/late").ephemeralOwner == late.client_id[0]
        pause = longest_gap(self.writer.times, begun)
        self.report(f"the way back paused writes for {pause:.1f} s; stop and export {exported - begun:.1f} s")

    def check_sessions(self):
        wait_until(lambda: self.holder.connected and self.rival.connected, SECONDS, "the clients have reconnected")
        contender = self.rival.Lock("/live/lock", "rival")
        assert not contender.acquire(blocking=False) and contender.contenders() == ["holder"]
        assert self.lock.release() and contender.acquire(timeout=SECONDS)
        assert KazooState.SUSPENDED in self.states and KazooState.LOST not in self.states


@pytest.fixture(scope="module")
def snapshots():
    return {}


@pytest.fixture
def drill(tmp_path, tmp_path_factory, snapshots, report):
    def run(version: str, count: int, kills: bool, goes_back: bool, elects=False):
        if count not in snapshots:
            snapshots[count] = write_snapshot(tmp_path_factory.mktemp("snapshot"), count)
        with Drill(tmp_path, version, count, report) as steps:
            steps.start(snapshots[count])
            steps.follow(kills)
            steps.cut_over(kills, elects)
            steps.compare()
            if goes_back:
                steps.go_back()
            steps.check_sessions()

    return run


def test_a_small_move_and_the_way_back(drill):
    drill("3.9", 2_000, kills=True, goes_back=True, elects=True)


@pytest.mark.campaign
@pytest.mark.alone
@pytest.mark.parametrize(("version", "leader"), [("3.9", "stopped"), ("3.9", "killed"), ("3.8", "killed")])
def test_a_large_move(drill, request, version, leader):
    drill(version, request.config.getoption("--drill-znodes"), kills=leader == "killed", goes_back=False)


@pytest.mark.campaign
@pytest.mark.alone
def test_a_large_rollback(drill, request):
    drill("3.9", request.config.getoption("--drill-znodes"), kills=False, goes_back=True)
