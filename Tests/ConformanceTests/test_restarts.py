"""Routine restarts keep the quorum: ok-to-stop, cluster health, and peers that DNS does not know yet."""

import concurrent.futures
import re

import pytest

from support.cluster import Cluster, free_ports
from support.control import aviaryctl, aviaryctl_json
from support.server import CHECKOUT, Aviary, wait_until
from support.slow_disk import STALLED, SlowDisks
from support.write_load import WriteLoad
from test_health import metrics, wait_for_condition
from test_outages import http, with_admin_ports


def wait_for_health(replica):
    aviaryctl("cluster", "health", replica.data, "--wait", 60)


def wait_for_text(text, *command, status):
    wait_until(lambda: text in aviaryctl(*command, status=(0, 1, 69)), 60, text, pause=0.2)
    wait_until(lambda: exit_code(*command) == status, 60, f"exit code {status}", pause=0.2)


def exit_code(*command):
    return int(aviaryctl(*command, wrapper=["sh", "-c", '"$@" >/dev/null 2>&1; echo $?', "sh"]))


def test_only_one_of_three_servers_may_stop(tmp_path):
    def ask(replica):
        return aviaryctl_json("cluster", "ok-to-stop", replica.data, status=(0, 1, 69))["may_stop"]

    def permitted():
        return [replica for replica, answer in zip(cluster, pool.map(ask, cluster), strict=True) if answer]

    with Cluster(tmp_path, 3) as cluster, concurrent.futures.ThreadPoolExecutor(3) as pool:
        wait_for_health(cluster.start()[1])
        (first,) = wait_until(permitted, 60, "a permission")
        second, third = (replica for replica in cluster if replica is not first)
        wait_for_text(f"server {first.number} has permission", "cluster", "ok-to-stop", second.data, status=1)
        aviaryctl("cluster", "ok-to-stop", first.data, "--cancel")
        aviaryctl("cluster", "ok-to-stop", second.data, "--wait", 60)
        second.stop()
        for command in ("ok-to-stop", "health"):
            wait_for_text(f"server {second.number} is away", "cluster", command, third.data, status=1)
        first.pause()
        wait_for_text("unavailable", "cluster", "health", third.data, status=69)
        for replica in cluster:
            aviaryctl("cluster", "ok-to-stop", replica.data, "--timeout", 1, status=69)


def test_a_voter_with_a_hung_disk_is_behind(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        disks = SlowDisks(tmp_path, cluster)
        with_admin_ports(cluster)
        leader, (hung, other) = cluster.start().leader(), cluster.followers()
        wait_for_health(leader)
        behind = f"server {hung.number} is behind"
        with WriteLoad([leader], 10, connections=1) as load:
            disks.set_sync_time(STALLED, hung)
            for replica in (leader, other):
                wait_for_text(behind, "cluster", "health", replica.data, status=1)
            wait_until(lambda: exit_code("cluster", "health", hung.data) != 0, 60, "the server itself is unhealthy")
            for replica in (leader, other):
                assert behind in aviaryctl("cluster", "ok-to-stop", replica.data, status=1)
            servers = aviaryctl_json("cluster", "status", leader.data, status=(0, 1, 69))["servers"]
            assert [one["number"] for one in servers if one["health"] == "behind"] == [hung.number]
            assert '<tr class="behind">' in http(leader.admin_port, "/")[1]
            wait_for_condition(hung, "sync_stalled")
            assert hung.figure("log_sync_age_ms") >= 10_000 > leader.figure("log_sync_age_ms")

            disks.set_sync_time(0)
            wait_for_health(leader)
            wait_until(lambda: "condition_sync_stalled" not in metrics(hung), 60, "the condition ends")
            aviaryctl("cluster", "ok-to-stop", other.data, "--wait", 60)
            load.finish()


@pytest.mark.parametrize("count", [1, 3])
def test_hung_disks_that_stop_all_writes_are_an_outage(tmp_path, count):
    with Cluster(tmp_path, count) if count > 1 else Aviary(tmp_path) as service:
        servers = list(service) if count > 1 else [service]
        disks = SlowDisks(tmp_path, servers)
        service.start()
        asked, hung = (service.leader(), service.followers()) if count > 1 else (service, servers)
        with WriteLoad([asked], 10, connections=1):
            disks.set_sync_time(STALLED, *hung)
            wait_for_text("transaction log", "cluster", "health", asked.data, status=69)
            aviaryctl("cluster", "ok-to-stop", asked.data, status=1)
            disks.set_sync_time(0)
            wait_for_health(asked)


def test_the_manual_restarts_each_server_in_turn(tmp_path):
    script = re.search(r"```sh\n(.*?)```", (CHECKOUT / "docs/operating/restarting.md").read_text(), re.S)[1]
    with Cluster(tmp_path, 3) as cluster:
        for replica in cluster.start():
            for program, *words in map(str.split, script.replace("/var/lib/aviary", str(replica.data)).split("&&")):
                if program == "aviaryctl":
                    aviaryctl(*words)
                else:
                    assert words == ["restart", "aviary"] and replica.stop() == 0
                    replica.launch()
        assert aviaryctl("cluster", "health", cluster[1].data, "--wait", 60).startswith("healthy")


def test_a_broken_link_between_followers_is_shown_and_holds_the_leader(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        one, two, three = cluster.start()
        closed, admin_port = free_ports(2)
        two.detours[3] = three.detours[2] = closed
        one.options = ["--admin-port", str(admin_port)]
        for replica in cluster:
            replica.settings["aviary.leaders"] = 1
            replica.stop()
        cluster.start()
        for command in ("ok-to-stop", "health"):
            wait_for_text("servers 2 and 3 do not reach each other", "cluster", command, one.data, status=1)
        wait_until(lambda: one.figure("broken_links") == 1, 60, "the metric")
        wait_until(lambda: "Servers 2 and 3 do not" in http(admin_port, "/")[1], 60, "the status page")
        aviaryctl("cluster", "ok-to-stop", two.data, "--wait", 60)
        two.stop()
        # One side's knowledge of the address is enough.
        two.detours = {}
        wait_for_health(two.launch())


def test_followers_that_cannot_resolve_each_other_learn_the_addresses_from_a_peer(tmp_path):
    (secret := tmp_path / "secret").write_text("x" * 32)
    secret.chmod(0o600)
    (tmp_path / "nsswitch.conf").write_text("hosts: files\n")
    with Cluster(tmp_path, 3, settings={"aviary.peerSecretFile": secret}) as cluster:
        cluster.start()
        for replica in cluster:
            replica.stop()
            replica.server_line = lambda _, own=replica: f"server.{own.number}=pod-{own.number}.invalid:{own.peer_port}"
        for replica in cluster:
            hosts = replica.folder / "hosts"
            hosts.write_text("".join(f"127.0.1.{n} pod-{n}.invalid\n" for n in {1, replica.number}))
            mounts = f"mount --bind {hosts} /etc/hosts; mount --bind {tmp_path}/nsswitch.conf /etc/nsswitch.conf"
            replica.launch(wrapper=["unshare", "--mount", "sh", "-ec", mounts + '; exec "$@"', "sh"])
            if replica.number > 1:
                replica.wait_until_serving(60)
        cluster[1].kill()
        cluster.leader(60)


@pytest.mark.parametrize("is_restored", [False, True])
def test_a_corrected_myid_is_accepted(tmp_path, server, is_restored):
    with Cluster(tmp_path, 3) as cluster:
        one, two, _ = cluster
        if is_restored:
            aviaryctl("create", "/kept", "--server", server.start().hosts)
            aviaryctl("snapshot", server.data, "--to", tmp_path / "backup")
            for replica in cluster:
                aviaryctl("restore", tmp_path / "backup", replica.data)
        one.data, two.data = two.data, one.data
        one.launch().wait_for_output("waiting for the other servers", seconds=60)
        one.kill()
        one.data, two.data = two.data, one.data
        cluster.start()
        assert ("kept" in aviaryctl("ls", "--server", two.hosts)) == is_restored


def test_elections_and_snapshots_have_zookeepers_metrics(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        leader = cluster.start().leader()
        survivor = cluster[leader.number % 3 + 1]
        count = survivor.figure("cnt_election_time")
        leader.kill()
        wait_until(lambda: survivor.figure("cnt_election_time") > count, 60, "an election is counted")
        aviaryctl("create", "/written", "--server", survivor.hosts, "--timeout", 60, status=(0, 69))
        aviaryctl("snapshot", survivor.data)
        assert survivor.figure("cnt_snapshottime") > 0 and survivor.figure("sum_election_time") > 0
