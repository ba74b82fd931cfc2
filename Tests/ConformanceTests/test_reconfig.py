"""Servers join, leave, move and take each other's place while clients go on."""

import copy
import random
import re
import shutil
import time

import pytest

from support.clients import kazoo
from support.cluster import Cluster, free_ports
from support.cluster_history import WRITES
from support.control import aviaryctl, aviaryctl_json
from support.disturbances import KINDS, Disturbance, Load, contents, final_reads, judge
from support.server import wait_until
from test_growth import start_alone

SUPER = ("digest", "super:test")
SETTINGS = {
    "reconfigEnabled": "true",
    "standaloneEnabled": "false",
    "DigestAuthenticationProvider.superDigest": "super:D/InIHSb7yEEbrWz8b9l71RjZJU=",
}


@pytest.fixture
def cluster(tmp_path):
    """Room for nine servers, none of which runs."""
    with Cluster(tmp_path, 9) as nine:
        yield nine
        nine.check_no_crash()


def entry(replica) -> str:
    port = replica.peer_port
    return f"server.{replica.number}=127.0.0.1:{port}:{port}:participant;127.0.0.1:{replica.port}"


def change(asked, command, *arguments, status=0) -> str:
    return aviaryctl("cluster", command, asked.data, *arguments, status=status)


def seen_by(asked, field="role") -> dict[int, str]:
    return {server["number"]: server[field] for server in aviaryctl_json("cluster", "status", asked.data, status=(0, 69))["servers"]}


def voters(asked) -> list[int]:
    return [number for number, role in seen_by(asked).items() if role == "voter"]


def wait_for_health(asked, health, *replicas):
    def holds():
        seen = seen_by(asked, "health")
        return all(seen.get(replica.number) == health for replica in replicas)

    wait_until(lambda: (asked.data / "control/socket").exists(), 20, f"{asked.name} can be asked")
    wait_until(holds, 30, f"{[replica.number for replica in replicas]} are {health}")


def begin(cluster, count):
    """The first servers of a cluster, whose configurations name these only."""
    first = cluster.replicas[:count]
    for replica in first:
        replica.named = first
    cluster.start(*first)
    for replica in first:
        wait_for_health(replica, "current", *first)
    return first


def arrive(members, *newcomers):
    """Starts servers that name the members and themselves, and lets them catch up as guests."""
    for replica in newcomers:
        replica.named = [*members, replica]
        replica.launch()
    for member in members:
        wait_for_health(member, "current", *newcomers)


def erase(*replicas):
    for replica in replicas:
        replica.kill()
        shutil.rmtree(replica.data)


def write(replica, path):
    replica.wait_until_serving()
    with kazoo(replica) as client:
        client.create(path)
        return set(client.get_children("/")) - {"zookeeper"}


@pytest.mark.smoke
def test_add_demote_promote_remove(cluster):
    one, two, three = first = begin(cluster, 3)
    write(one, "/before")
    four = cluster[4]
    arrive(first, four)
    assert seen_by(two)[4] == "guest" and four.mode == "leaderelection"
    assert "server 4 joins, and gets a vote" in change(two, "add", entry(four), "--dry-run")
    assert seen_by(two)[4] == "guest"
    assert "a write needs 3, and 1 of the healthy" in change(two, "add", entry(four))
    assert voters(two) == [1, 2, 3, 4]
    leader = cluster.leader()
    with kazoo(leader) as client:
        states = []
        client.add_listener(states.append)
        change(leader, "demote", leader.number)
        wait_until(lambda: leader.mode == "observer", 10, "the former leader observes")
        client.create("/observed")
        change(leader, "promote", leader.number)
        assert voters(leader) == [1, 2, 3, 4] and not states
    change(one, "remove", 1)
    one.wait_for_output("not a member of the cluster", "and may be stopped")
    assert one.mode == "leaderelection" and one.stop() == 0
    two.kill()
    assert write(four, "/after") == {"before", "observed", "after"}
    # Its configuration is that of the first day.
    cluster.start(two)
    two.wait_for_output("the configuration differs .* configured: server.1=.*; list: server.2=.*server.4=")


def test_refusals_say_why_and_change_nothing(cluster):
    one, _, three = begin(cluster, 3)
    three.kill()
    wait_for_health(one, "away", three)
    cluster.leader()
    for arguments, reason in [
        (["remove", 2], "would have no healthy quorum (3 is away)"),
        (["add", entry(cluster[4])], "--risk-outage"),
        (["remove", 1, 2, 3], "no voter would remain"),
        (["remove", 7], "there is no server 7"),
        (["add", f"4=127.0.0.1:{one.peer_port}"], "has the same host and peer port as server.1"),
        (["add", "4=0.0.0.0:2888"], "not an address that peers can connect to"),
        (["add", "4=zk4.invalid:2888", "--dry-run"], "give the servers a secret"),
        (["add", "4=a\x1b[2J:2888"], "expected N=host:port"),
        (["set", "leaders=west"], "neither a server ID nor a group"),
        (["set", "neverLead=1:2"], "a quorum in which no server may lead"),
        (["set", "leaseMilliseconds=5"], "from 50 to 1000"),
    ]:
        assert reason in change(one, *arguments, status=1)
    assert "unknown setting" in change(one, "set", "colour=red", status=64)
    assert aviaryctl_json("cluster", "status", one.data)["version"] == 0
    # Forced, it waits for those who are missing, and server 2 votes until then.
    assert "do not stop any server" in change(one, "remove", 2, "--risk-outage", "--wait", 1, status=69)
    assert seen_by(one)[2] == "leaving" and write(one, "/meanwhile")
    cluster.start(three)
    wait_until(lambda: seen_by(one).get(2) == "guest", 20, "the change is complete")


def test_who_was_away_hears_of_it(cluster):
    """One was removed meanwhile, and comes back later with an empty directory; another knows none of the others any more."""
    one, two, three = begin(cluster, 3)
    one.kill()
    arrive([two, three], cluster[4], cluster[5])
    change(two, "replace", 1, entry(cluster[4]))
    one.launch()
    one.wait_for_output("not a member of the cluster")
    erase(one)
    change(two, "add", entry(cluster[5]))
    two.kill()
    write(three, "/missed")
    wait_for_health(three, "current", three, cluster[4], cluster[5])
    change(three, "remove", 3)
    erase(three)
    two.launch()
    assert write(two, "/back") == {"missed", "back"}
    arrive([two, cluster[4], cluster[5]], one)
    change(two, "add", entry(one))
    assert voters(two) == [1, 2, 4, 5]


def test_a_server_moves_and_the_file_is_written_back(cluster):
    for replica in cluster:
        replica.dynamic = replica.folder / "zoo.cfg.dynamic"
    one, two, three = first = begin(cluster, 3)
    (one.peer_port,) = free_ports(1)
    assert "server 1 changes its address" in change(two, "add", entry(one))
    for replica in first:
        wait_until(lambda: entry(one) in replica.dynamic.read_text(), 10, "the file has the new port")
    assert one.stop() == 0
    mark = len(two.output)
    cluster.start(one)
    # Either server may dial first.
    wait_until(lambda: re.search("peer connected.*replica=1", two.output[mark:]), 10, "the moved server connects")
    three.kill()
    assert write(one, "/moved") and "differs" not in one.output
    wait_for_health(one, "current", one, two)
    change(one, "remove", 2, 3)
    erase(two)
    write(one, "/alone")
    one.kill()
    assert one.dynamic.read_text().count("server.") == 1
    one.launch()
    assert write(one, "/again") == {"moved", "alone", "again"}


def test_all_move_at_once(cluster):
    first = begin(cluster, 3)
    change(first[0], "set", "leaders=1")
    cluster.wait_until_equal()
    for replica, spare in zip(first, cluster.replicas[3:]):
        replica.stop()
        replica.peer_port = spare.peer_port
    cluster.start(*first)
    assert write(first[2], "/moved") == {"moved"}


def test_a_first_server_with_a_dynamic_file_grows_and_may_lose_its_disk(cluster):
    one = cluster[1]
    one.settings |= SETTINGS
    one.dynamic = one.folder / "zoo.cfg.dynamic"
    one.dynamic.write_text(f"server.1=127.0.0.1:{one.peer_port};{one.port}\n")
    arrive(begin(cluster, 1), cluster[2], cluster[3])
    write(one, "/kept")
    change(one, "add", entry(cluster[2]), entry(cluster[3]))
    wait_for_health(cluster[2], "current", cluster[3])
    erase(one)
    one.launch()
    assert write(one, "/later") == {"kept", "later"}
    wait_until(lambda: voters(one) == [1, 2, 3], 20, "it is readmitted")


def test_the_tools_know_that_the_last_voter_has_the_only_copy(cluster, tmp_path):
    one, two, three = begin(cluster, 3)
    change(one, "remove", 2, 3)
    erase(two, three)
    write(one, "/last-moment")
    one.kill()
    (tmp_path / "dump").write_text(aviaryctl("store", "dump", one.data, "--json"))
    aviaryctl("import", tmp_path / "dump", cluster[4].data)
    start_alone(cluster[4])
    with kazoo(cluster[4]) as client:
        assert client.exists("/last-moment") and client.get("/zookeeper/config")[0] == b""


def test_the_last_voter_is_not_told_to_ask_others_for_what_is_damaged(cluster):
    one, two, three = begin(cluster, 3)
    change(one, "remove", 2, 3)
    erase(two, three)
    for path in ("/kept", "/to-be-damaged", "/later"):
        write(one, path)
    one.kill()
    for segment in (one.data / "log").glob("log-*"):
        segment.write_bytes(segment.read_bytes().replace(b"/to-be-damaged", b"/now-is-broken"))
    assert "--lossy" in aviaryctl("repair", one.data, status=74)


@pytest.mark.campaign
def test_a_newcomer_takes_a_snapshot_of_servers_that_founded_nothing(cluster):
    for replica in cluster:
        replica.settings |= {"aviary.peerLogMegabytes": 0, "aviary.snapshotMegabytes": 1, "aviary.recoveryWindowMinutes": 0}
    first, four, five = begin(cluster, 3), cluster[4], cluster[5]
    arrive(first, four)
    change(first[0], "add", entry(four))
    change(first[0], "remove", 1, 2, 3)
    erase(*first)
    write(four, "/large")
    oldest = min((four.data / "log").glob("log-*"))
    with kazoo(four) as client:
        wait_until(lambda: client.set("/large", b"x" * 1_000_000) and not oldest.exists(), 90, "the log's beginning is gone")
    arrive([four], five)
    change(four, "replace", 4, entry(five))
    erase(four)
    assert write(five, "/last") == {"large", "last"}
    assert "zk_snapshots_installed\t1" in five.word(b"mntr")


def test_the_leader_is_where_it_is_wanted(cluster):
    begin(cluster, 3)
    never, (best, other) = cluster.leader(), cluster.followers()
    change(never, "set", f"group.east={best.number}:9", "leaders=east", f"neverLead={never.number}")
    for _ in range(2):
        wait_until(lambda: best.mode == "leader", 30, "the preferred server leads")
        best.kill()
        assert cluster.leader() is other
        assert change(other, "leader").strip() == str(other.number)
        cluster.start(best)


def test_a_backup_does_not_bring_its_servers_along(cluster, tmp_path):
    one, *_ = begin(cluster, 3)
    change(one, "remove", 3)
    write(one, "/kept")
    aviaryctl("snapshot", one.data, "--to", tmp_path / "backup")
    assert one.stop() == 0
    aviaryctl("verify", one.data)
    others = cluster.replicas[3:6]
    for replica in others:
        replica.named = others
        aviaryctl("restore", tmp_path / "backup", replica.data)
    cluster.start(*others)
    assert write(others[0], "/new") == {"kept", "new"} and voters(others[0]) == [4, 5, 6]


def test_reads_by_leases_miss_nothing(tmp_path, report):
    """Reads without a sync are held to the rule for those behind one, while servers die and hang."""
    settings = {"aviary.linearizableReads": "true", "aviary.leaseMilliseconds": 250}
    with Cluster(tmp_path, 3, settings=settings) as three:
        three.start()
        load, chance, disturbances = Load(three, tmp_path, 4, seed=5, syncs=False), random.Random(5), []
        try:
            load.start()
            for replica in three:
                wait_until(lambda: "zk_lease_held\t1" in replica.word(b"mntr"), 20, f"{replica.name} holds a lease")
            for kind in ("follower killed", "leader killed", "leader hangs") * 2:
                choose, disturb = KINDS[kind]
                victims = choose(three, chance)
                disturbances.append(Disturbance(f"with leases, {kind}", {victims[0].number}, time.monotonic()))
                disturb(three, chance, victims)
                disturbances[-1].ended = time.monotonic()
                time.sleep(2)
            load.stop()
            judge(three, load, disturbances, report)
        finally:
            load.close()


def longest_pause(history, begun, ended) -> float:
    """The longest time without an acknowledged write of anybody."""
    times = sorted(record["r"] for record in history.operations if record["k"] in WRITES and record["o"] == "done")
    inside = [begun] + [moment for moment in times if begun <= moment <= ended] + [ended]
    return max(later - earlier for earlier, later in zip(inside, inside[1:]))


def reconfigure(cluster, members, numbers):
    """By one request of kazoo's. Who has left is killed and erased the moment that it is answered."""
    wanted = [cluster[number] for number in numbers]
    arrive(members, *[replica for replica in wanted if replica not in members])
    with kazoo(members[0], timeout=30, auth_data=[SUPER]) as client:
        client.reconfig(joining=None, leaving=None, new_members=",".join(map(entry, wanted)))
        erase(*[replica for replica in members if replica not in wanted])
    wait_until(lambda: voters(wanted[0]) == numbers, 10, f"{numbers} vote")
    return wanted


def test_one_becomes_three_then_five_then_three_others_then_one(cluster, tmp_path, report):
    """Clients know the first server alone, and follow the list. No session is lost, and the history is linearizable."""
    start_alone(cluster[1])
    with kazoo(cluster[1]) as client:
        client.create("/of-the-first-day")
    cluster[1].stop()
    for replica in cluster:
        replica.settings |= SETTINGS
    cluster[1].options = ["--initialize"]
    members, steps = begin(cluster, 1), []
    first = copy.copy(cluster)
    first.replicas = members
    load = Load(first, tmp_path, 8, seed=3)
    load.follows_list = True
    try:
        load.start()
        for numbers in ([1, 2, 3], [1, 2, 3, 4, 5], [6, 7, 8], [6, 7, 9], [9]):
            begun, before = time.monotonic(), [replica.number for replica in members]
            members = reconfigure(cluster, members, numbers)
            time.sleep(2)
            steps.append((before, numbers, begun, time.monotonic()))
        load.stop()
        found, history = contents(members[0]), load.history()
        for record in final_reads(found):
            history.take(record)
        history.check()
        history.compare(found)
        report(f"servers come and go: {history.summary()}")
        for before, after, begun, ended in steps:
            cut = [each for each in history.operations if each["o"] == "unknown" and begun <= each["r"] <= ended]
            moved = [each for each in history.states if each["state"] == "SUSPENDED" and begun <= each["t"] <= ended]
            report(
                f"{before} to {after}: writes paused for {longest_pause(history, begun, ended) * 1e3:.0f} ms at most;"
                f" {len(moved)} clients went to another server, {len(cut)} requests lost their connection"
            )
            # On a machine that stands still, the time for reading the list may pass before a client has: one request each.
            assert len(cut) <= len(moved) and (not moved or set(before) - set(after))
        assert not history.problems and not history.failures, history.report()
        assert not [record for record in history.states if record["state"] == "LOST"]
        assert "of-the-first-day" in write(members[0], "/of-the-last-day")
        load.end_sessions()
    finally:
        load.close()
