"""skipACL=yes: what it opens, what stays protected, and how the decision is replicated."""

import urllib.error
import urllib.request

import pytest

from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl
from support.server import Aviary, ZooKeeper, four_letter_word, free_port, free_ports, wait_until
from support.wire import Event, Op, Wire, multi_check, multi_set

NO_AUTH, INVALID_ACL, CONFIGURATION_IS_WRONG = -102, -114, 78
PRIVATE = [(31, "digest", "app:hash")]
SKIP, OPT_IN = {"skipACL": "yes"}, {"aviary.allowSkipACL": "true"}


@pytest.fixture
def server(tmp_path):
    with Aviary(tmp_path / "aviary") as own:
        yield own


def connect(server) -> Wire:
    wire = Wire(server.port)
    wire.connect()
    return wire


def is_open(server) -> bool:
    """Whether an anonymous client can read and write /private. Reads and writes must agree."""
    with connect(server) as wire:
        wire.create("/private", acl=PRIVATE)
        errors = {wire.set("/private", b"changed").error, wire.get("/private").error}
    assert errors in ({0}, {NO_AUTH})
    return errors == {0}


def restart(server, settings):
    assert server.stop() == 0
    server.settings = {key: value for key, value in server.settings.items() if key not in SKIP | OPT_IN} | settings
    return server.start()


def metrics(server) -> tuple[int, int]:
    return server.figure("skip_acl"), server.figure("skip_acl_mismatch")


def test_answers_are_zookeepers(server, tmp_path):
    def answers(target):
        with connect(target) as wire, connect(target) as watcher:
            wire.create("/private", b"secret", acl=PRIVATE)
            assert watcher.get("/private", watch=True).body[0] == b"secret"
            replies = [
                wire.exists("/private"), wire.children("/private"), wire.set("/private", b"new"),
                wire.create("/private/child"), wire.delete("/private/child"), wire.set_acl("/private", PRIVATE),
                wire.create("/invalid", acl=[(31, "unknown", "id")]), wire.create("/auth", acl=[(31, "auth", "")]),
            ]
            multi = wire.multi(multi_check("/private"), multi_set("/private", b"multi"))
            event = watcher.receive()
            assert isinstance(event, Event)
            operations = [result[0] for result in multi.body]
            return [reply.error for reply in replies], operations, event.path, wire.get_acl("/private").body[0]

    with ZooKeeper(tmp_path / "zookeeper") as theirs:
        theirs.settings |= SKIP
        server.settings |= SKIP
        expected = ([0] * 6 + [INVALID_ACL] * 2, [Op.CHECK, Op.SET_DATA, "end"], "/private", PRIVATE)
        assert answers(server.start()) == answers(theirs.start()) == expected


def test_it_is_reported_and_the_http_port_stays_protected(server):
    port = free_port()
    server.settings |= SKIP | {"admin.enableServer": "true", "admin.serverPort": port, "aviary.showZnodes": "true"}
    server.start().wait_for_output("warning .*UNSAFE: ACLs are not checked")
    assert is_open(server) and metrics(server) == (1, 0)
    assert b"zk_health_warning\tACLs are not checked" in four_letter_word(server.port, b"mntr")
    for path in ("/commands/snapshot", "/tree?path=/private"):
        request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", headers={"Authorization": "digest any:one"})
        with pytest.raises(urllib.error.HTTPError, match="403"):
            urllib.request.urlopen(request, timeout=20)
    with connect(server) as wire:
        wire.get("/private", watch=True)
        assert b"/private" not in four_letter_word(server.port, b"wchp")


def test_the_decision_survives_replay_rebuild_and_restore(server, tmp_path):
    server.settings |= SKIP
    assert is_open(server.start())
    server.kill()
    # The offline tools have no configuration, and must execute the write as the server did.
    assert '"changed"' in aviaryctl("store", "dump", server.data, "--json")
    assert is_open(server.start())
    snapshot = aviaryctl("snapshot", server.data).splitlines()[0]
    aviaryctl("restore", snapshot, tmp_path / "restored")
    assert server.stop() == 0
    aviaryctl("rebuild", server.data)
    assert is_open(server.start())
    assert not is_open(restart(server, {})) and metrics(server) == (0, 0)
    assert is_open(restart(server, SKIP))
    assert not is_open(restart(server, SKIP | {"aviary.allowSkipACL": "false"}))
    server.data = tmp_path / "restored"
    assert is_open(restart(server, SKIP))


def test_a_tree_that_started_with_checks_needs_the_opt_in(server, tmp_path):
    assert not is_open(server.start())
    snapshot = aviaryctl("snapshot", server.data).splitlines()[0]
    aviaryctl("restore", snapshot, tmp_path / "restored")
    assert not is_open(restart(server, SKIP)) and metrics(server) == (0, 1)
    server.wait_for_output("warning .*skipACL=yes is ignored.*aviary.allowSkipACL=true")
    assert not is_open(restart(server, OPT_IN))
    assert is_open(restart(server, SKIP | OPT_IN))
    assert not is_open(restart(server, SKIP))
    server.data = tmp_path / "restored"
    assert not is_open(restart(server, SKIP))


@pytest.mark.parametrize("is_first_start", [True, False])
def test_an_import_is_new_until_a_server_has_run_on_it(server, is_first_start):
    line = '{"path": "/private", "acl": [{"scheme": "digest", "id": "app:hash", "permissions": "cdrwa"}]}\n'
    aviaryctl("import", "-", server.data, input=line)
    if not is_first_start:
        assert server.start().stop() == 0
    server.settings |= SKIP
    assert is_open(server.start()) == is_first_start


def test_other_values_and_a_closed_root(server):
    server.settings |= SKIP | {"aviary.closedRoot": "true"}
    assert "skipACL=yes is not supported with aviary.closedRoot" in server.refuse(status=CONFIGURATION_IS_WRONG)
    server.settings |= {"skipACL": "true", "aviary.closedRoot": "false"}
    assert not is_open(server.start()) and "neither yes nor no" in server.output


def test_a_new_cluster_skips_while_a_member_is_absent(tmp_path):
    with Cluster(tmp_path, 3, observers=1, settings=SKIP | {"reconfigEnabled": "true"}) as cluster:
        cluster.start(cluster[1], cluster[2], cluster[3])
        assert all(is_open(replica) for replica in cluster.running)
        peer, election, client_port = free_ports(3)
        with kazoo(cluster.followers()[0]) as client:
            listed, _ = client.reconfig(f"server.5=127.0.0.1:{peer}:{election}:observer;{client_port}", None, None)
            assert b"server.5=" in listed
        cluster.start(cluster[4])
        assert is_open(cluster[4])
        cluster.check_no_crash()


def test_servers_that_disagree_follow_the_leader(tmp_path):
    with Cluster(tmp_path, 3, settings=SKIP) as cluster:
        odd, other = cluster.start().followers()
        leader = cluster.leader()
        restart(odd, {}).wait_for_output("warning .*ACLs are not checked, although this server is configured")
        assert all(is_open(replica) for replica in cluster)
        assert (metrics(odd), metrics(other)) == ((1, 1), (1, 0))

        aviaryctl("cluster", "set", leader.data, f"leaders={odd.number}", "--yes")
        wait_until(lambda: odd.mode == "leader", 30, "the server without skipACL leads")
        wait_until(lambda: metrics(other) == (0, 1), 10, "the checks resume without a client's write")
        assert not any(is_open(replica) for replica in cluster)
        other.wait_for_output("warning .*skipACL=yes is not active")
        cluster.wait_until_equal()
        cluster.check_no_crash()
