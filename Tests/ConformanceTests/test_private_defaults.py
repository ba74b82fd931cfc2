"""With default settings, data reaches only those who may read it."""

import os
import socket
import subprocess

import pytest

from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl, aviaryctl_json, superuser
from support.links import LinkedCluster
from support.network import Network
from support.server import Aviary, four_letter_word, free_port, wait_until
from test_outages import http


@pytest.mark.smoke
def test_a_secret_encrypts_and_protects_the_traffic_between_servers(tmp_path):
    (secret := tmp_path / "secret").write_text(os.urandom(16).hex())
    secret.chmod(0o600)
    value, seen, changes = b"password-of-the-database" * 200, [], []

    def watch(data):
        seen.append(data)
        if len(data) > len(value) and changes and changes.pop():
            # Adding the generator polynomial of CRC-32C leaves any such checksum correct.
            changed = int.from_bytes(data[1000:1005], "little") ^ 0x1_05EC_76F1
            return data[:1000] + changed.to_bytes(5, "little") + data[1005:]
        return data

    with LinkedCluster(tmp_path, 3, settings={"aviary.peerSecretFile": secret}) as cluster:
        for link in cluster.links.values():
            link.filter = watch
        leader = cluster.start().leader()
        wait_until(lambda: leader.figure("synced_followers") == 2, 20, "all links")
        servers = aviaryctl_json("cluster", "status", leader.data)["servers"]
        assert sorted(str(server["link_encryption"]) for server in servers) == ["None", "secret", "secret"]
        assert "encrypted with the shared secret" in aviaryctl("cluster", "status", leader.data)
        assert leader.figure("unencrypted_links") == 0
        with kazoo(leader) as client:
            client.create("/first", value)
            changes.append(True)
            client.create("/second", value)
        wait_until(lambda: "bad record mac" in cluster.outputs(10_000), 20, "the refusal")
        cluster.wait_until_equal()
        for replica in cluster:
            with kazoo(replica) as client:
                assert client.get("/second")[0] == value
    assert sum(map(len, seen)) > 4 * len(value) and b"password-of" not in b"".join(seen)


@pytest.mark.campaign
def test_a_link_outlasts_the_updates_of_its_key(tmp_path):
    (secret := tmp_path / "secret").write_text(os.urandom(16).hex())
    secret.chmod(0o600)
    with Cluster(tmp_path, 3, settings={"aviary.peerSecretFile": secret}) as cluster:
        with kazoo(cluster.start().leader()) as client:
            for _ in range(600):
                client.set("/", os.urandom(1_000_000))
        cluster.wait_until_equal()
        assert "bad record mac" not in cluster.outputs(10_000) and cluster.leader().figure("synced_followers") == 2


def test_the_admin_port_shows_znodes_only_on_request(server):
    port = free_port()
    server.settings |= {"admin.enableServer": "true", "admin.serverPort": port}
    with kazoo(server.start()) as client:
        client.create("/db", b"password")
    status, page = http(port, "/tree?path=/db")
    assert status == 403 and "password" not in page and "aviary.showZnodes" in page
    server.stop()
    server.settings["aviary.showZnodes"] = "true"
    server.start()
    assert "password" in http(port, "/tree?path=/db")[1]


def test_an_inherited_login_goes_only_to_its_servers(server, tmp_path):
    login = superuser(tmp_path, server)[1]
    aviaryctl("create", "/db", "value", "-s", server.start().hosts)
    aviaryctl("acl", "set", "/db", "ip:192.0.2.1:r", "-s", server.hosts)

    def get(servers, status):
        variables = ["env", f"AVIARY_SERVER={servers}", f"AVIARY_LOGIN={login}"]
        return aviaryctl("get", "/db", "-s", server.hosts, wrapper=variables, status=status)

    assert "AVIARY_LOGIN is not sent" in get("127.0.0.1:1", 1)
    assert get(f"127.0.0.1:1,{server.hosts}/app", 0) == get("", 0) == "value"


def test_an_unknown_key_stops_a_first_start_but_no_restart(server):
    def check():
        return subprocess.run([*server.command(), "--check"], capture_output=True, text=True, timeout=60)

    server.settings["aviary.closedroot"] = "true"
    assert "the nearest key is aviary.closedRoot" in server.refuse()
    del server.settings["aviary.closedroot"]
    assert server.start().stop() == 0 and check().returncode == 0
    server.settings["aviary.archiveDirectory"] = "archive"
    server.start().wait_for_output("warning .*the nearest key is aviary.archiveDir")
    assert check().returncode != 0


def test_the_wildcard_address_serves_both_families(tmp_path):
    with Network(0), Aviary(tmp_path) as server:
        server.settings["4lw.commands.whitelist"] = "*"
        with kazoo(server.start(["--client-address", "0.0.0.0"])):
            assert b" /127.0.0.1:" in four_letter_word(server.port, b"cons")
        with socket.create_connection(("::1", server.port), 10) as connection:
            connection.sendall(b"ruok")
            assert connection.recv(4) == b"imok"


def test_only_the_allowed_cpus_count(server):
    server.start(wrapper=["taskset", "--cpu-list", str(min(os.sched_getaffinity(0)))])
    assert server.figure("available_cpus") == 1
