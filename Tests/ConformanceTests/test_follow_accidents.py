"""Following a ZooKeeper whose configuration, version, disk or network is not what the import expects."""

import contextlib
import os
import re
import shutil
import socket
import socketserver

import pytest

from support.clients import kazoo
from support.control import aviaryctl, aviaryctl_json, znodes
from support.disk import SmallDisk
from support.ensemble import Follower, Move, write_snapshot
from support.kubernetes.pod_network import serving
from support.links import Link
from support.server import Aviary, Server, ZooKeeper, free_port, wait_until
from support.slow_line import SlowLine
from support.wire import EPHEMERAL, Wire
from test_follow import connect

BEFORE_3_6 = {"closeSessionTxn.enabled": "false", "digest.enabled": "false"}


def outsider(folder, text):
    """An import with a hand-written zoo.cfg."""
    view = Server(folder / "view")
    (view.folder / "zoo.cfg").write_text(text)
    return Follower(view, Aviary(folder))


def ensemble(*ports, client_port):
    servers = "".join(f"server.{n}=127.0.0.1:{port}:{free_port()}\n" for n, port in enumerate(ports, 1))
    return f"standaloneEnabled=false\ninitLimit=90\nclientPort={client_port}\n{servers}"


def test_a_container_is_followed_only_with_its_log(tmp_path):
    with ZooKeeper(tmp_path / "old") as old:
        old.settings["dataLogDir"] = tmp_path / "log"
        old.start(environment={"JAVA_TOOL_OPTIONS": "-Dfile.encoding=US-ASCII"})
        with connect(old) as wire:
            zxid = wire.create("/café").zxid
        text = f"dataDir={tmp_path}/inside\nclientPort={free_port()}\nclientPortAddress=127.0.0.1\n"
        data = ["--zookeeper-dir", str(old.data)]
        options = [*data, "--zookeeper-log-dir", str(tmp_path / "log")]
        with outsider(tmp_path / "new", text) as follower:
            assert "pass --zookeeper-dir" in follower.refuse()
            follower.launch([*data, "--zookeeper-address", old.hosts]).wait_for_output("its files end at", seconds=60)
            assert '"following"' not in follower.output
            follower.kill()
            assert follower.launch(options).wait_for(zxid=zxid)["digest"] == "matches"
            assert b"still running as process" in follower.run("tail-zookeeper", *options, status=1).stderr
            old.kill()
            assert b"no log" in follower.run("tail-zookeeper", *data, status=73).stderr
            follower.cut_over(follower.tail(*options))
            assert "/café" in znodes(follower.new.data)


def test_a_leader_behind_forwarders_is_found_and_prevents_the_cutover(tmp_path):
    with Move(tmp_path, 1) as move, contextlib.ExitStack() as stack:
        with connect(leader := move.start_zookeeper()) as wire:
            wire.create("/a")
        leader.kill()
        # The name is invalid, so it fails to resolve without a query.
        with outsider(tmp_path / "pod", f"dataDir={leader.data}\nstandaloneEnabled=false\nserver.1=a..b:1:2\n") as pod:
            assert b"--zookeeper-address" in pod.run("tail-zookeeper", status=1).stderr
            tail = pod.tail("--zookeeper-address", leader.hosts)
        move.start_zookeeper()
        links = [
            stack.enter_context(contextlib.closing(Link(to))) for to in (free_port(), free_port(), leader.peer_port)
        ]
        with outsider(tmp_path / "new", ensemble(*(link.port for link in links), client_port=free_port())) as follower:
            follower.launch().wait_for(zxid=1)
            assert "this import is connected" in follower.refusal(tail)


class OldServer(socketserver.TCPServer):
    """Answers `srvr` as 3.4.10 does, of which Debian has no package."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), None)
        self.answer = b"This ZooKeeper instance is not currently serving requests\n"

    def finish_request(self, request, _):
        request.recv(4)
        request.sendall(self.answer)


def test_an_old_leader_is_joined_only_while_it_serves(tmp_path):
    def joins():
        with quorum.accept()[0] as connection:
            return connection.recv(4) != b""

    with serving(OldServer()) as old, socket.create_server(("127.0.0.1", 0)) as quorum:
        quorum.settimeout(60)
        with outsider(tmp_path, ensemble(quorum.getsockname()[1], client_port=old.server_address[1])) as follower:
            follower.launch().wait_for_output("not a serving leader", seconds=60)
            assert not any(joins() for _ in range(5))
            old.answer = b"Zookeeper version: 3.4.10-39d3a4f, built on 03/23/2017\nZxid: 0x100000000\nMode: leader\n"
            wait_until(joins, 60, "the import joins", pause=0)
            old.answer = b""
            wait_until(lambda: not joins() and "offline import" in follower.output, 60, "the import refuses", pause=0)


@pytest.mark.parametrize("megabytes", [pytest.param(100, marks=pytest.mark.campaign), 200, 230])
def test_a_copy_that_does_not_fit_leaves_the_space(tmp_path, megabytes):
    """The import gives up before the snapshot, during it, or as the tree grows."""
    with Move(tmp_path, 1) as move, SmallDisk(move.new[1].data, megabytes << 20) as disk:
        (follower,) = move.followers
        with connect(move.start_zookeeper(write_snapshot(tmp_path, 30_000))) as wire:
            follower.launch(wrapper=disk.wrapper)
            if megabytes == 230:
                follower.wait_for(zxid=1)
                for number in range(40):
                    wire.create(f"/{number}", os.urandom(500_000))
            wait_until(lambda: wire.set("/", b"") and not follower.is_running, 120, "the import ends", pause=0.2)
        assert follower.process.returncode == 73 and "does not fit" in follower.output
        assert shutil.disk_usage(disk.view).used < 1 << 20


def test_a_slow_snapshot(tmp_path):
    with Move(tmp_path, 1, settings=BEFORE_3_6) as move, connect(leader := move.start_zookeeper()) as wire:
        # ZooKeeper has left one of these unanswered for a minute on a connection that sends no pings.
        with kazoo(leader) as client:
            client.create("/tree")
            for number in range(120):
                client.create(f"/tree/{number}", bytes(100_000))
        with contextlib.closing(SlowLine(leader.peer_port, 100_000)) as line:
            text = ensemble(line.port, client_port=leader.port)
            with outsider(tmp_path / "bounded", text) as follower:
                follower.new.data.mkdir()
                (follower.new.data / "myid").write_text("2")
                follower.launch(["--max-lag-megabytes", "1"]).wait_for("syncing")
                wait_until(lambda: wire.set("/", bytes(50_000)) and "retrying in" in follower.output, 60, "it gives up")
                assert re.search("too slowly.*retrying in 40 s", follower.output), "it waits for its turn"
            # The snapshot reaches this name after /tree.
            wire.create("/master", flags=EPHEMERAL)
            with outsider(tmp_path / "fuzzy", text) as follower:
                follower.launch()
                wait_until(lambda: list(follower.new.data.glob("following/snapshot-*")), 60, "the snapshot begins")
                wire.close_session()
                line.bytes_per_second = 10**9
                follower.wait_for(zxid=1)
                (later,) = move.followers
                later.launch().wait_for(zxid=1)
                leader.kill()
                assert follower.cut_over(later.tail())["base"] == later.cut_over(later.tail())["base"]


@pytest.mark.parametrize(
    ("line", "flags", "problem"),
    [
        ("zookeeper.skipACL=yes", [], ":2: zookeeper.skipACL has no effect"),
        ("jute.maxbuffer=2000000", ["-Djute.maxbuffer=8000000"], ":2: jute.maxbuffer has no effect"),
        ("jute.maxbuffer=2000000", ["-Djute.maxbuffer=2000000"], None),
        ("skipACL=yes", [], None),
        ("", ["-Djava.security.auth.login.config=jaas"], "aviaryd would not start"),
        ("maxClientCnxns=0", ["--aviary-config", "new.cfg"], "maxClientCnxns would change from 0 to 60"),
        (None, [], "dataDir is missing"),
    ],
)
def test_the_check_reads_each_file_by_its_own_rules(tmp_path, line, flags, problem):
    aviaryctl("import", "-", tmp_path / "data", input='{"path": "/a"}')
    port = f"clientPort={free_port()}\nclientPortAddress=127.0.0.1\n"
    (tmp_path / "zoo.cfg").write_text("" if line is None else f"dataDir=old\n{line}\n{port}")
    (tmp_path / "new.cfg").write_text(f"dataDir=data\n{port}")
    (tmp_path / "jaas").write_text("Server {")
    found = aviaryctl_json("check-zookeeper", "zoo.cfg", "data", *flags, cwd=tmp_path, status=1 if problem else 0)
    assert [problem in each for each in found["problems"]] == [True] * bool(problem)


def test_zookeeper_expires_the_sessions_that_cannot_return(tmp_path):
    with Aviary(tmp_path / "new") as new, ZooKeeper(tmp_path / "old") as old:
        with Wire(new.start().port) as wire:
            wire.connect(timeout=6_000)
            zxid = wire.create("/member", flags=EPHEMERAL).zxid
            new.stop()
        aviaryctl("export-zookeeper", new.data, old.data)
        with connect(old.start()) as wire:
            wait_until(lambda: wire.exists("/member").error, 60, "the session expires")
            assert wire.exists("/").body.pzxid > zxid
