"""aviary.holdUpgrades, and where releases and versions are shown. test_upgrade.py uses a real older binary."""

import json
import re
import shutil

from support.cluster import Cluster
from support.control import aviaryctl, aviaryctl_json
from support.expiry import open_session
from support.server import free_port, wait_until
from support.stored import PREVIOUS, unpack
from test_manual import http

HOLD = {"aviary.holdUpgrades": "true"}
#: The results of `versions`.
HELD, FINAL = [6, 1, 1], [7, 0, 0]


def versions(server) -> list[int]:
    return [server.figure(name) for name in ("command_version", "upgrade_held", "rollback_possible")]


def hold_at_previous_version(server):
    unpack(PREVIOUS, "clean", server.data)
    server.settings |= HOLD
    return server.start()


def test_a_standalone_server_holds_until_it_is_finalized(server):
    with open_session(hold_at_previous_version(server)) as wire:
        assert wire.create_ttl("/brief", 100).error == 0
        wait_until(lambda: wire.exists("/brief").error, 30, "the TTL znode expires")
    assert not aviaryctl_json("cluster", "finalize", server.data, "--dry-run")["changed"]
    assert versions(server) == HELD and "commands 6" in (server.data / "identity").read_text()
    server.wait_for_output("kind=upgrade_held")
    assert [aviaryctl_json("cluster", "finalize", server.data)["changed"] for _ in range(2)] == [True, False]
    assert versions(server) == FINAL


def test_an_offline_edit_keeps_rollback_possible(server):
    unpack(PREVIOUS, "clean", server.data)
    aviaryctl("edit", "set", server.data, "/app", "edited")
    assert "commands 6" in (server.data / "identity").read_text()


def test_new_trees_start_at_the_newest_version_even_if_a_member_is_absent(server, tmp_path):
    server.settings |= HOLD
    with Cluster(tmp_path, 3, settings=HOLD) as cluster:
        cluster[1].options = ["--initialize"]
        servers = [server.start(), *cluster.start(cluster[1], cluster[2]).running]
        wait_until(lambda: all(versions(one) == FINAL for one in servers), 30, "version 7 is active")


def test_a_cluster_shows_its_hold_and_finalizes_only_with_all_members(server, tmp_path):
    aviaryctl("snapshot", hold_at_previous_version(server).data, "--to", tmp_path / "backup")
    release = aviaryctl("--version").split()[1]
    with Cluster(tmp_path, 3, observers=1) as cluster:
        cluster[4].settings |= HOLD
        for replica in cluster:
            if not replica.observes:
                aviaryctl("restore", tmp_path / "backup", replica.data)
            replica.settings |= {"admin.enableServer": "true", "admin.serverPort": free_port()}
        follower = cluster.start().followers()[0]
        port = follower.settings["admin.serverPort"]
        open_session(follower).close()

        def wait_for(*members):
            def seen():
                status = aviaryctl_json("cluster", "status", follower.data, status=(0, 69))
                assert (status["command_version"], status["rollback_possible"]) == (6, True)
                return [(one["release"], one["health"], one["lag_slots"]) for one in status["servers"]]

            wait_until(lambda: seen() == list(members), 30, f"the members are {members}", pause=0.2)

        current = (release, "current", 0)
        wait_for(current, current, current, current)
        assert versions(follower) == HELD
        assert f'member_release_info{{server="4",release="{release}"}} 1' in http(port, "/metrics")
        assert json.loads(http(port, "/commands/mntr"))["release"] == release
        cluster[4].kill()
        wait_for(current, current, current, (release, "away", None))
        row = re.search('<tr class="away"><td>4</td>.*', http(port, "/"))[0]
        assert f"127.0.0.1:{cluster[4].peer_port}" in row and "unreachable" in row and f"<td>{release}</td>" in row
        assert "4 is unreachable" in aviaryctl("cluster", "finalize", follower.data, status=1)
        # The only holder returns without its data.
        shutil.rmtree(cluster[4].data)
        cluster.start(cluster[4])
        wait_for(current, current, current, current)
        aviaryctl("cluster", "finalize", follower.data)
        wait_until(lambda: all(versions(replica) == FINAL for replica in cluster), 30, "version 7 is active")
        assert "rollback to the previous release is not possible" in aviaryctl(
            "cluster", "status", follower.data, status=(0, 69)
        )
