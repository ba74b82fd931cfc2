"""Read-only mode: a server without a quorum serves the clients that accept stale data, but only from a trusted tree."""

import json
import os
import pathlib
import subprocess

import pytest
from kazoo.exceptions import NotReadOnlyCallError

from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl, znodes
from support.java import CLASSPATH
from support.jute import Writer
from support.server import ENDS_WITH_THE_TESTS, free_port, wait_until
from support.wire import EPHEMERAL, SET_WATCHES_XID, Closed, Op, Wire, multi_check, multi_get
from test_outages import http, metrics
from test_reconfig import begin, change, erase

NO_AUTH, NOT_READ_ONLY, DATA_CHANGED = -102, -119, 3
SETTINGS = {"readonlymode.enabled": "true", "localSessionsEnabled": "true", "minSessionTimeout": 1000}


def isro(server) -> str | None:
    try:
        return server.word(b"isro")
    except OSError:
        return None


def wait_for_isro(answer, *servers):
    wait_until(lambda: all(isro(server) == answer for server in servers), 30, f"isro says {answer}")


def is_turned_away(server, **request) -> bool:
    """Whether the server closes the connection without a response, so that the client tries another server."""
    with Wire(server.port) as wire:
        try:
            wire.connect(**request)
        except Closed:
            return True
    return False


def reader(server, **request) -> Wire:
    wire = Wire(server.port)
    session = wire.connect(**{"timeout": 30_000, "read_only": True} | request)
    assert session.read_only and session.session_id
    return wire


@pytest.fixture(scope="module")
def survivor(tmp_path_factory):
    """The remaining one of two voters, with the sessions that it had before."""
    with Cluster(tmp_path_factory.mktemp("read-only"), 2, settings=SETTINGS) as cluster:
        server, other = cluster
        server.admin_port = free_port()
        server.options = ["--admin-port", str(server.admin_port)]
        cluster.start()
        with Wire(server.port) as plain, Wire(server.port) as owner:
            server.plain, server.owner = plain.connect(40_000, read_only=True), owner.connect(40_000, read_only=True)
            assert isro(server) == "rw" and server.plain.read_only is False
            plain.create("/conf", b"1")
            plain.auth("digest", b"app:secret")
            plain.create("/private", b"2", acl=[(31, "auth", "")])
            server.zxid = owner.create("/lock", flags=EPHEMERAL).zxid
            other.kill()
            wait_for_isro("ro", server)
            assert plain.is_closed(1) and owner.is_closed(1)
        yield server
        cluster.check_no_crash()


def test_aviaryctl_reads_only_if_the_operator_accepts_stale_data(survivor):
    server = ["--server", f"127.0.0.1:{survivor.port}"]
    for command in (["get", "/conf"], ["set", "/conf", "2"]):
        assert "is in read-only mode" in aviaryctl(*command, *server, "--timeout", 3, status=69)
    output = aviaryctl("get", "/conf", *server, "--read-only")
    assert output.startswith("1") and "may be stale" in output
    for options in ([], ["--paged"]):
        assert "conf\n" in aviaryctl("ls", *server, "--read-only", *options)


def test_reads_check_acls_and_restore_watches(survivor):
    with reader(survivor) as wire:
        assert wire.get("/conf", watch=True).body[0] == b"1"
        assert wire.multi(multi_get("/conf"), op=Op.MULTI_READ).error == 0
        assert wire.get("/private").error == NO_AUTH
        wire.auth("digest", b"app:secret")
        assert wire.get("/private").body[0] == b"2"
        wire.submit(Op.SET_WATCHES, Writer().int64(0).strings(["/conf"]).strings([]).strings([]).bytes, SET_WATCHES_XID)
        assert wire.receive().type == DATA_CHANGED and wire.receive().error == 0
        assert wire.close_session().error == 0 and wire.is_closed()


def test_requests_that_need_a_quorum_fail(survivor):
    with reader(survivor) as wire:
        replies = [wire.create("/new"), wire.set("/conf", b""), wire.delete("/conf"), wire.sync("/")]
        replies += [wire.multi(multi_check("/conf")), wire.set_acl("/conf", []), wire.call(Op.RECONFIG)]
        assert {(reply.error, reply.zxid) for reply in replies} == {(NOT_READ_ONLY, survivor.zxid)}
        wire.auth("reads", b"linearizable")
        assert wire.get("/conf").error == NOT_READ_ONLY
        wire.auth("reads", b"local")
        assert wire.get("/conf").body[0] == b"1"


def test_which_clients_are_accepted(survivor):
    assert is_turned_away(survivor, read_only=False) and is_turned_away(survivor, read_only=None)
    assert is_turned_away(survivor, read_only=True, seen=survivor.zxid + 1)
    plain, owner = survivor.plain, survivor.owner
    assert is_turned_away(survivor, read_only=True, session_id=owner.session_id, password=owner.password)
    with reader(survivor, session_id=plain.session_id, password=plain.password, seen=survivor.zxid) as wire:
        assert wire.session.session_id == plain.session_id
    for session_id in (plain.session_id, owner.session_id, 77):
        with Wire(survivor.port) as wire:
            refusal = wire.connect(read_only=True, session_id=session_id, password=b"x" * 16)
            assert refusal.timeout == 0 and refusal.read_only


def test_a_silent_session_expires_and_leaves_nothing(survivor):
    with reader(survivor, timeout=1000) as silent, reader(survivor, timeout=1000) as active:
        silent.get("/conf", watch=True)
        wait_until(lambda: active.ping() and silent.is_closed(0.05), 30, "the silent session expires")
        assert active.ping().error == 0
    names = ("local_sessions", "watch_count", "global_sessions", "pending_bytes")
    wait_until(lambda: [survivor.figure(name) for name in names] == [0, 0, 2, 0], 10, "nothing is left")


def test_the_mode_is_reported_and_the_server_is_not_ready(survivor):
    for word in (b"srvr", b"stat"):
        lines = survivor.word(word).splitlines()
        assert lines[1] == "READ-ONLY mode; serving only read-only clients" and "Mode: read-only" in lines
    with reader(survivor):
        found = metrics(survivor)
    assert [found[name] for name in ("server_state", "read_only", "ready")] == ["read-only", "1", "0"]
    assert int(found["local_sessions"]) >= 1
    assert http(survivor.admin_port, "/readyz")[0] == 503
    assert json.loads(http(survivor.admin_port, "/commands/isro")[1])["read_only"] is True


@pytest.mark.smoke
def test_kazoo_keeps_its_session_through_a_partition(tmp_path):
    with Cluster(tmp_path, 2, observers=1, settings=SETTINGS) as cluster:
        leader = cluster.start().leader()
        follower, observer = cluster.followers()[0], cluster[3]
        options = {"timeout": 30, "read_only": True, "connection_retry": {"max_tries": -1, "max_delay": 0.2}}
        with kazoo(observer, **options) as old:
            old.create("/conf", b"1")
            session = old.client_id
            follower.pause()
            wait_for_isro("ro", leader, observer)
            with kazoo(leader, **options) as new:
                for client in (old, new):
                    wait_until(lambda client=client: client.client_state == "CONNECTED_RO", 30, "it reconnects")
                    assert client.get("/conf")[0] == b"1"
                    with pytest.raises(NotReadOnlyCallError):
                        client.set("/conf", b"2")
                follower.resume()
                wait_until(lambda: old.client_state == new.client_state == "CONNECTED", 30, "both can write")
                new.create("/new", ephemeral=True)
                old.create("/old", ephemeral=True)
                assert old.client_id == session
        cluster.check_no_crash()


def test_the_java_client_on_a_server_that_started_without_a_quorum(tmp_path):
    with Cluster(tmp_path, 2, settings=SETTINGS) as cluster:
        server, other = cluster.start()
        with kazoo(server) as client:
            client.create("/conf", b"1")
        other.kill()
        server.stop()
        wait_for_isro("ro", server.launch())
        program = pathlib.Path(__file__).parent / "clients" / "ReadOnlyCheck.java"
        command = ["timeout", "90", "java", "-XX:TieredStopAtLevel=1", "-cp", CLASSPATH, program, server.hosts]
        with subprocess.Popen(ENDS_WITH_THE_TESTS + command, stdout=subprocess.PIPE, text=True) as java:
            assert [java.stdout.readline().strip() for _ in range(3)] == ["ConnectedReadOnly", "1", "NOTREADONLY"]
            cluster.start(other)
            assert java.stdout.read().split() == ["NodeDataChanged"]


def test_without_the_setting_no_client_is_served(tmp_path):
    with Cluster(tmp_path, 2) as cluster:
        server, other = cluster.start()
        other.kill()
        wait_until(lambda: server.figure("state_age_ms") > 3500, 30, "read-only mode would have started")
        assert isro(server) == "null" and is_turned_away(server, read_only=True)


def wait_until_logged(server, value):
    """A quorum can acknowledge a write before this server has logged it."""
    segments = server.data / "log"
    wait_until(lambda: any(value in path.read_bytes() for path in segments.glob("log-*")), 30, "the value is logged")


def corrupt(server, value):
    """Overwrites part of a value in the transaction log."""
    for path in (server.data / "log").glob("log-*"):
        if (offset := path.read_bytes().find(value)) >= 0:
            with path.open("r+b") as file:
                file.seek(offset)
                return file.write(bytes(len(value)))
    raise AssertionError("the value is not in the transaction log")


@pytest.mark.parametrize(
    "fault, reason",
    [
        ("outvoted", "must be replaced"),
        ("corrupt", "lacks writes"),
        ("erased", "tree is empty|has no vote"),
        ("removed", "not a member"),
    ],
)
def test_an_untrusted_tree_is_not_served(tmp_path, fault, reason):
    with Cluster(tmp_path, 3, settings=SETTINGS) as cluster:
        one, two, victim = begin(cluster, 3)
        value, later = os.urandom(64), os.urandom(64)
        with kazoo(victim) as client:
            # A later group must record that the value is chosen. In the last group, its corruption looks like a tear.
            client.create("/conf", value)
            wait_until_logged(victim, value)
            # A timer appends that record, and the next write syncs it.
            wait_until(
                lambda: client.set("/conf", b"") and "/conf" in znodes(victim.data), 60, "it is logged as chosen"
            )
            client.set("/conf", later)
            wait_until_logged(victim, later)
        if fault == "removed":
            change(one, "remove", victim.number)
            wait_until(lambda: metrics(victim)["not_ready_reason"] == "not_member", 30, "it learns of its removal")
        # An erased server needs a peer to learn which cluster it belongs to.
        for server in (two, victim) if fault == "erased" else cluster:
            server.kill()
        if fault == "outvoted":
            (victim.data / "store" / "outvoted").touch()
        elif fault == "corrupt":
            corrupt(victim, value)
        elif fault == "erased":
            erase(victim)
        victim.launch().wait_for_output(f"read-only mode is unavailable.*({reason})", seconds=30)
        victim.wait_until_listening()
        assert isro(victim) == "null" and is_turned_away(victim, read_only=True)


def test_a_server_that_is_to_check_acls_does_not_serve_a_tree_that_skips_them(tmp_path):
    with Cluster(tmp_path, 2, settings=SETTINGS | {"skipACL": "yes"}) as cluster:
        server, other = cluster.start()
        with Wire(server.port) as wire:
            wire.connect()
            assert wire.create("/private", acl=[(31, "digest", "app:hash")]).error == wire.get("/private").error == 0
        other.kill()
        assert server.stop() == 0
        del server.settings["skipACL"]
        server.launch().wait_for_output("read-only mode is unavailable.*skips ACL checks", seconds=30)
        server.wait_until_listening()
        assert is_turned_away(server, read_only=True)
