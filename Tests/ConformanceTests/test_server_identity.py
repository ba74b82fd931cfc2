"""A server must know who it is, and who its peers are, after duplicates, removals and reused IDs."""

import os
import shutil
import subprocess

import pytest

from support.clients import kazoo
from support.cluster import Cluster, Replica
from support.control import aviaryctl, aviaryctl_json
from support.server import free_ports, wait_until
from test_outages import metrics, tear
from test_reconfig import change, entry, erase, voters, wait_for_health, write


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path, 3) as three:
        yield three
        three.check_no_crash()


@pytest.fixture
def twin(cluster, tmp_path):
    """A second server 3, with its own ports and directory."""
    with Replica(tmp_path / "twin", cluster, 3, *free_ports(2), observes=False) as second:
        second.named = [cluster[1], cluster[2], second]
        yield second


def wait_for_readmissions(server, count):
    wait_until(lambda: metrics(server)["readmissions"] == str(count), 30, f"{count} readmissions")


def wait_for_record(line, *servers):
    paths = [server.data / "peers" for server in servers]
    wait_until(lambda: all(path.exists() and line in path.read_text() for path in paths), 30, f"the peers save {line}")


def test_a_refused_duplicate_gets_no_vote_and_a_replaced_disk_does(cluster, twin):
    one, two, three = cluster.start()
    twin.launch()
    wait_for_record("duplicate 3", one, two)
    erase(three)
    # The duplicate keeps dialling, and is now the only process with its ID.
    killed = int(metrics(one)["uptime"])
    wait_until(lambda: int(metrics(one)["uptime"]) > killed + 3000, 30, "three seconds pass")
    assert metrics(one)["readmissions"] == "0"
    cluster.start(three)
    wait_for_readmissions(one, 1)
    wait_until(lambda: metrics(three)["voting"] == "1", 30, "server 3 votes")


def test_a_displaced_directory_votes_again(cluster, twin):
    one, two, three = cluster.start()
    write(three, "/before")
    three.stop()
    twin.launch()
    wait_for_readmissions(one, 1)
    three.launch().wait_for_output("duplicate server ID 3", seconds=30)
    twin.kill()
    wait_for_readmissions(one, 2)
    wait_for_readmissions(three, 2)
    wait_until(lambda: metrics(three)["voting"] == "1", 30, "server 3 votes")
    two.stop()
    assert write(three, "/after") == {"before", "after"}


def test_a_removed_server_that_needs_a_snapshot_learns_of_its_removal(cluster):
    for server in cluster:
        server.settings |= {"aviary.peerLogMegabytes": 1, "aviary.recoveryWindowMinutes": 0}
    one, two, three = cluster.start()
    wait_for_health(one, "current", two, three)
    three.stop()
    oldest = [min((server.data / "log").glob("log-*")) for server in (one, two)]
    one.wait_until_serving()
    with kazoo(one) as client:
        client.create("/ballast")

        def is_trimmed():
            for _ in range(20):
                client.set("/ballast", os.urandom(500_000))
            for server in (one, two):
                aviaryctl("snapshot", server.data)
            return not any(segment.exists() for segment in oldest)

        wait_until(is_trimmed, 120, "the first segments are released", pause=0)
    change(one, "remove", 3)
    wait_for_record("removed 3", one, two)
    three.launch().wait_for_output("this server was removed from the cluster", seconds=30)
    wait_until(lambda: three.mode and metrics(three).get("not_ready_reason") == "not_member", 30, "it says so")
    assert metrics(three)["voting"] == "0"
    change(one, "add", entry(three), "--wait", 60)
    assert write(three, "/after") == {"ballast", "after"}


def test_a_new_voter_reuses_the_id_of_a_removed_observer(tmp_path):
    with Cluster(tmp_path, 3, observers=1) as four:
        first, *others, last = four.start()
        wait_for_health(first, "current", *others, last)
        erase(last)
        change(first, "remove", 4)
        last.observes = False
        last.launch().wait_for_output("serving ", seconds=30)
        change(first, "add", entry(last), "--wait", 60)
        assert voters(first) == [1, 2, 3, 4]
        assert write(last, "/after") == {"after"}


def test_an_operator_discards_a_torn_write_and_keeps_the_sessions(cluster):
    leader = cluster.start().leader()
    follower, lost = cluster.followers()
    assert "nothing to discard" in change(leader, "discard-torn-writes", "--yes", status=1)
    value = os.urandom(65536)
    with kazoo(leader) as client:
        client.create("/lock", b"acknowledged", ephemeral=True)
        session = client.client_id[0]
        lost.kill()
        follower.pause()
        client.set_async("/lock", value)
        segments = list((leader.data / "log").glob("log-*"))
        wait_until(lambda: any(value[-64:] in path.read_bytes() for path in segments), 30, "the write is in the log")
        leader.kill()
        follower.kill()
        tear(leader, value)
        pair = [leader.launch(), follower.launch()]

        def find_waiting():
            details = {server: metrics(server).get("not_ready_detail", "") for server in pair if server.mode}
            return next((server for server, text in details.items() if "cluster discard-torn-writes" in text), None)

        waiting = wait_until(find_waiting, 30, "the leader names the command")
        other = next(server for server in pair if server is not waiting)
        assert f"run the command on server {waiting.number}" in change(other, "discard-torn-writes", "--yes", status=1)
        assert "pass --yes" in change(waiting, "discard-torn-writes", status=1)
        plan = aviaryctl_json("cluster", "discard-torn-writes", waiting.data, "--dry-run")
        assert plan["missing_servers"] == [lost.number] and len(plan["slots"]) == 1 and not plan["discarded"]
        assert find_waiting() is waiting
        assert aviaryctl_json("cluster", "discard-torn-writes", waiting.data, "--yes") == plan | {"discarded": True}
        leader.wait_until_serving()
        with kazoo(leader) as reader:
            data, stat = reader.get("/lock")
            assert (data, stat.ephemeralOwner) == (b"acknowledged", session)
        assert write(follower, "/after") == {"lock", "after"}


#: Resolves pod.invalid to the address in the file $POD_ADDRESS, and fails while there is no such file.
LATE_NAME = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    char address[64] = "";
    if (name && strcmp(name, "pod.invalid") == 0) {
        FILE *file = fopen(getenv("POD_ADDRESS"), "r");
        if (!file) return EAI_NONAME;
        int count = fscanf(file, "%63s", address);
        fclose(file);
        if (count != 1) return EAI_NONAME;
        name = address;
    }
    return ((__typeof__(&getaddrinfo))dlsym(RTLD_NEXT, "getaddrinfo"))(name, service, hints, found);
}
"""


@pytest.fixture
def record(cluster, tmp_path, monkeypatch):
    """Gives all servers the host pod.invalid. Returns the file that is its DNS record."""
    library, secret = tmp_path / "late-name.so", tmp_path / "secret"
    subprocess.run(["gcc", "-shared", "-fPIC", "-xc", "-", "-o", library], input=LATE_NAME, text=True, check=True)
    secret.touch(mode=0o600)
    secret.write_text("x" * 32)
    monkeypatch.setenv("LD_PRELOAD", str(library))
    monkeypatch.setenv("POD_ADDRESS", str(tmp_path / "record"))
    for server in cluster:
        server.settings["aviary.peerSecretFile"] = secret
        server.server_line = lambda _, server=server: f"server.{server.number}=pod.invalid:{server.peer_port}:1"
    return tmp_path / "record"


def test_a_server_waits_for_its_own_name_at_every_start(cluster, record):
    cluster[3].options = ["--client-address", "pod.invalid"]
    for _ in range(2):
        record.unlink(missing_ok=True)
        for server in cluster:
            server.launch()
        for server in cluster:
            wait_until(lambda s=server: "retrying every second" in s.output[s.earlier_output_length :], 30, "it waits")
        # An orchestrator may publish the name only after a probe has succeeded.
        cluster[1].wait_until_listening()
        assert cluster[1].word(b"ruok") == "imok"
        record.write_text("127.0.0.1")
        for server in cluster:
            server.wait_until_serving(60)
        for server in cluster:
            assert server.stop() == 0


@pytest.mark.parametrize("options", [[], ["--client-address", "pod.invalid"]])
def test_the_wait_for_the_own_name_ends(cluster, record, options):
    server = cluster[1]
    server.options = options
    server.launch().wait_for_output("retrying every second", seconds=30)
    assert server.stop() == 0
    server.settings["electionPortBindRetry"] = 1
    assert "pod.invalid" in server.refuse(status=69)


def test_a_first_server_that_waits_for_its_name_starts_no_second_tree(cluster, record):
    record.write_text("127.0.0.1")
    first = cluster.start()[1]
    first.stop()
    shutil.rmtree(first.data)
    first.named = [first]
    first.settings |= {"standaloneEnabled": "false", "reconfigEnabled": "true"}
    record.unlink()
    first.launch().wait_for_output("retrying every second", seconds=30)
    record.write_text("127.0.0.1")
    assert first.process.wait(30) == 78
