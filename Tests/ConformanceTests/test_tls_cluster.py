"""Servers that know each other by their certificates."""

import ipaddress
import subprocess
import time

import pytest
from cryptography import x509

from support.certificates import Keys, replace
from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl
from support.disturbances import Disturbance, Load, judge
from support.server import wait_until


@pytest.fixture
def cluster(tmp_path, keys):
    with Cluster(tmp_path, 3, settings={"sslQuorum": "true"}) as three:
        for replica in three:
            replica.settings["aviary.tlsDirectory"] = keys.server(replica.number)
        yield three
        three.check_no_crash()


def roll(cluster, settings: dict) -> list[Disturbance]:
    """Restarts one after the other with these settings."""
    done = []
    for replica in cluster:
        done.append(Disturbance("restart", {replica.number}, time.monotonic()))
        assert replica.stop() == 0
        replica.settings = {key: value for key, value in (replica.settings | settings).items() if value is not None}
        cluster.start(replica)
        wait_until(lambda: cluster.leader().figure("synced_followers") == 2, 20, "all three are there")
        done[-1].ended = time.monotonic()
        time.sleep(0.5)
    return done


def test_from_the_secret_to_tls_and_to_another_authority_under_load(cluster, keys, tmp_path, report):
    secret, second = tmp_path / "secret", Keys(tmp_path / "second")
    secret.write_text("0123456789abcdef")
    secret.chmod(0o600)
    for replica in cluster:
        replica.settings |= {"sslQuorum": "false", "aviary.peerSecretFile": secret, "client.portUnification": "true"}

    def hand_out(name, content):
        for replica in cluster:
            count = replica.output.count("reloaded")
            replace(keys.server(replica.number) / name, content(replica.number))
            wait_until(lambda: replica.output.count("reloaded") == count + 2, 10, "both of its ports have the file")

    load = Load(cluster.start(), tmp_path, 3, seed=19)
    # Each client knows one server, whose restart can take 15 s under Thread Sanitizer.
    load.options = keys.for_kazoo(keys.app) | {"timeout": 40}
    try:
        load.start()
        restarts = roll(cluster, {"portUnification": "true"}) + roll(cluster, {"sslQuorum": "true"})
        restarts += roll(cluster, {"portUnification": None})
        # No restart excuses what happens from here on.
        time.sleep(3)
        both = keys.trust.read_bytes() + second.trust.read_bytes()
        replace(keys.trust, both)
        hand_out("ca.pem", lambda _: both)
        hand_out("key.pem", lambda number: (second.server(number) / "key.pem").read_bytes())
        replace(keys.app, second.app.read_bytes())
        hand_out("ca.pem", lambda _: second.trust.read_bytes())
        replace(keys.trust, second.trust.read_bytes())
        marks = [len(replica.output) for replica in cluster]
        restarts += roll(cluster, {"aviary.peerSecretFile": None})
        for replica, mark in zip(cluster, marks):
            assert replica.output[mark:].count("peer connected") == replica.output[mark:].count("peer connected over TLS") > 0
        load.stop()
        judge(cluster, load, restarts, report)
    finally:
        load.close()


def test_who_is_not_that_server_gets_nothing(cluster, keys, tmp_path):
    """The classes of CVE-2018-8012 (anybody joins), CVE-2023-44981 (what is missing is not checked) and CVE-2026-24281."""
    third = cluster.start()[3]
    third.stop()
    cluster.leader()
    with kazoo(cluster[1]) as client:
        client.create("/large", b"x" * 1_000_000)
        zxid = client.last_zxid
    key, usual = "ssl.quorum.keyStore.location", dict(third.settings)
    cases = [
        ({"sslQuorum": "false"}, "does not speak TLS"),
        ({key: Keys(tmp_path / "foreign").server(3) / "key.pem"}, "not signed by a trusted CA"),
        ({key: keys.app}, "not for a server"),
        ({key: keys.server(2) / "key.pem"}, "not for server 3, but for urn:aviary:server:2"),
        ({key: keys.issue("CN=127.0.0.1")}, "CN=127.0.0.1 is not for server 3: it names neither"),
        ({key: keys.issue("CN=a", x509.SubjectAlternativeName([x509.DNSName("localhost")]))}, "CN=a is not for server 3"),
    ]
    for settings, reason in cases:
        # A process logs only one TLS refusal per peer and minute.
        cluster[1].stop()
        cluster.start(cluster[1])
        third.settings = usual | settings
        third.launch()
        wait_until(lambda: reason in cluster[1].output + third.output, 20, reason)
        wait_until(lambda: third.mode, 20, "it answers")
        assert third.mode == "leaderelection" and cluster.zxids()[3] < zxid
        third.kill()
    address = x509.IPAddress(ipaddress.ip_address("127.0.0.1"))
    third.settings = usual | {key: keys.issue("CN=a", x509.SubjectAlternativeName([address]))}
    cluster.start(third).wait_until_equal()


def test_a_revoked_server_is_cut_off(cluster, keys):
    cluster.start()
    aviaryctl("certificates", keys.folder, "--revoke=server-3")
    cluster[1].wait_for_output("certificate (is )?revoked")
    wait_until(lambda: cluster[3].mode == "leaderelection", 20, "it is alone")
    aviaryctl("certificates", keys.folder, "--server=3=localhost")
    cluster[3].wait_until_serving()


def test_keys_as_zookeepers_manual_makes_them(cluster, tmp_path):
    """Each server signs its own, with its host as the common name, and one trust store has them all."""

    def keytool(*arguments):
        options = ["-noprompt", "-storetype", "JKS", "-storepass", "changeit"]
        subprocess.run(["keytool", *arguments, *options], check=True, capture_output=True, cwd=tmp_path, timeout=60)

    for replica in cluster:
        own = ["-alias", str(replica.number), "-keystore", f"{replica.number}.jks"]
        keytool("-genkeypair", "-keyalg", "RSA", "-keysize", "2048", "-dname", "cn=localhost", "-keypass", "changeit", *own)
        keytool("-exportcert", "-file", "own.cer", "-rfc", *own)
        keytool("-importcert", "-file", "own.cer", *own[:3], "trust.jks")
        del replica.settings["aviary.tlsDirectory"]
        for store, name in (("keyStore", own[3]), ("trustStore", "trust.jks")):
            replica.settings |= {f"ssl.quorum.{store}.location": tmp_path / name, f"ssl.quorum.{store}.password": "changeit"}
        replica.server_line = lambda _, replica=replica: f"server.{replica.number}=localhost:{replica.peer_port}"
    with kazoo(cluster.start()[1]) as client:
        assert client.create("/a") == "/a"
