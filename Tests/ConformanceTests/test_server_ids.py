"""Server ID 0 and IDs above 254, which differ from the internal replica numbers."""

import re
import shutil

from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl, aviaryctl_json
from support.server import wait_until
from test_reconfig import SETTINGS, SUPER, arrive, begin, change, entry, erase, seen_by, voters, write

LONGEST = 2**63 - 2


def with_ids(folder, *ids, settings=None) -> Cluster:
    cluster = Cluster(folder, len(ids), settings=settings or {})
    for replica, number in zip(cluster, ids, strict=True):
        replica.number, replica.name = number, f"server {number}"
    return cluster


def test_operators_see_and_give_their_own_ids(tmp_path):
    ids = [0, 255, LONGEST]
    with with_ids(tmp_path / "old", *ids, settings={"sslQuorum": "true"}) as cluster:
        aviaryctl("certificates", tmp_path / "tls", *(f"--server={number}=localhost" for number in ids))
        for replica in cluster:
            replica.settings["aviary.tlsDirectory"] = tmp_path / "tls" / f"server-{replica.number}"
        zero, second, _ = begin(cluster, 3)
        assert voters(second) == ids
        for replica in cluster:
            assert f"serverId={replica.number}\n" in replica.word(b"conf")
        with kazoo(zero) as client:
            client.create("/kept")
            assert re.findall(r"server\.(\d+)=", client.get("/zookeeper/config")[0].decode()) == list(map(str, ids))
        if cluster.leader() is not zero:
            assert "server 0 is now the leader" in aviaryctl("cluster", "leader", cluster.leader().data, "--to", 0)
        wait_until(lambda: aviaryctl("cluster", "leader", second.data).strip() == "0", 10, "server 0 leads")
        assert "choose one of 0, 255" in aviaryctl("cluster", "leader", zero.data, "--to", 129, status=1)
        change(zero, "set", f"leaders={LONGEST}")
        wait_until(lambda: second.figure("leader_id") == LONGEST, 20, "the preferred server leads")
        for replica in (zero, cluster[3]):
            assert replica.stop() == 0
        wait_until(lambda: second.figure("leader_id") == -1, 20, "no leader is known")
        assert second.stop() == 0
        assert set(re.findall(r"(?:replica|server)[ =](\d+)", cluster.outputs(10**6))) == set(map(str, ids))
        found = aviaryctl_json("inspect", second.data)
        assert found["replica"] == 255 and sorted(member["replica"] for member in found["members"]) == ids
        recovered = aviaryctl_json("recover-quorum", second.data, zero.data, "--to", tmp_path / "left")
        assert recovered["replicas"] == [0, 255] and recovered["complete"]
    with with_ids(tmp_path / "new", 1000, 2000) as cluster:
        for replica in cluster:
            aviaryctl("restore", tmp_path / "left", replica.data)
        assert write(cluster.start()[1], "/new") == {"kept", "new"}


def test_a_cluster_moves_to_extended_ids(tmp_path):
    with with_ids(tmp_path, 1, 2, 0, 1001, 128, settings=SETTINGS) as cluster:
        one, two, zero, large, heir = cluster
        zero.dynamic = zero.folder / "dynamic.cfg"
        begin(cluster, 2)
        write(one, "/before")
        arrive([one, two], zero, large)
        assert seen_by(one) == {0: "guest", 1: "voter", 2: "voter", 1001: "guest"}
        assert "together with server ID 1001" in change(one, "add", "240=127.0.0.1:1:observer", status=1)
        with kazoo(one, auth_data=[SUPER]) as client:
            client.reconfig(joining=entry(zero), leaving=None, new_members=None)
        assert "server 1001 joins" in change(two, "replace", 1, entry(large))
        erase(one)
        wait_until(lambda: "server.1001=" in zero.dynamic.read_text(), 10, "the dynamic file is rewritten")
        assert zero.stop() == 0
        assert write(zero.launch(), "/after") == {"before", "after"} and voters(zero) == [0, 2, 1001]

        # Server 128 has the replica number of server 0, and gets it only after that one is removed.
        erase(zero)
        heir.named = [two, large, heir]
        heir.launch().wait_for_output("server ID 128 cannot be used together with server ID 0")
        assert "stop server 0" in change(two, "replace", 0, entry(heir), status=1)
        heir.kill()
        change(two, "remove", 0)
        arrive([two, large], heir)
        change(two, "add", entry(heir))
        assert write(heir, "/last") == {"before", "after", "last"} and voters(two) == [2, 128, 1001]
        cluster.check_no_crash()


def test_no_configuration_gives_a_replica_number_to_two_ids(tmp_path):
    with with_ids(tmp_path, 1, 2, 0) as cluster:
        one, two, zero = cluster
        two.number = 128
        assert "server ID 0 cannot be used together with server ID 128" in one.refuse(status=78)
        two.number = 2
        write(begin(cluster, 3)[0], "/kept")
        assert (zero.stop(), two.stop()) == (0, 0)
        zero.number = 128
        assert "belongs to server 0, but the configured server ID is 128" in zero.refuse()
        assert "lists server 128 in place of server 0" in two.refuse()

        # Only server 2 keeps the edited list, and an empty server 128 asks for the vote of server 0.
        two.settings["reconfigEnabled"] = "true"
        cluster.start(two)
        shutil.rmtree(zero.data)
        zero.launch()
        for member in (one, two):
            member.wait_for_output("server ID 128 cannot be used together with server ID 0")
            assert seen_by(member, "health")[0] == "away"
        assert "make the change on another server" in change(two, "set", "leaders=1", status=1)
        zero.kill()
        shutil.rmtree(zero.data)
        zero.number = 0
        assert write(zero.launch(), "/after") == {"kept", "after"}
        cluster.check_no_crash()
