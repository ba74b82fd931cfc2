"""A snapshot reads every row, so it can be the first to find a corrupt one."""

from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl
from support.server import Aviary, four_letter_word, wait_until
from support.store import corrupt_values

#: Long enough for a page of its own, which no other request needs.
VALUE = b"a value that the test corrupts " * 130
FAILURE = tuple(range(1, 128))


def corrupt_a_row_and_take_a_snapshot(server):
    with kazoo(server) as client:
        client.create("/corrupt", VALUE)
        aviaryctl("snapshot", server.data)
        corrupt_values(server, VALUE)
        client.create("/next")
    assert "checksum" in aviaryctl("snapshot", server.data, status=FAILURE)


def test_a_member_replaces_its_store(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        cluster.start().leader()
        victim = cluster.followers()[0]
        corrupt_a_row_and_take_a_snapshot(victim)
        wait_until(lambda: "zk_store_repairs\t1" in victim.word(b"mntr"), 30, "the repair begins")
        victim.wait_for_output("snapshot installed")
        victim.wait_until_serving()
        with kazoo(victim) as client:
            assert client.get("/corrupt")[0] == VALUE
        aviaryctl("snapshot", victim.data)


def test_a_standalone_server_reports_it_until_a_restart_rebuilds_the_store(tmp_path):
    with Aviary(tmp_path) as server:
        corrupt_a_row_and_take_a_snapshot(server.start())
        server.wait_for_output("error .*health problem kind=store_corrupt.*restart this server to rebuild the store")
        with kazoo(server) as client:
            client.create("/later")
        assert b"restart this server" in four_letter_word(server.port, b"mntr")
        assert server.stop() == 0
        server.start().wait_for_output("the store was rebuilt")
        with kazoo(server) as client:
            assert client.get("/corrupt")[0] == VALUE and client.exists("/later")
        aviaryctl("snapshot", server.data)
