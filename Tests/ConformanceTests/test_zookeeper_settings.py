"""Settings of ZooKeeper that are honored or refused depending on the directory and the machine."""

import base64
import hashlib
import socket

import pytest

from support.cluster import Cluster
from support.network import Network
from support.server import Aviary, free_ports
from support.wire import Wire

DIRECTORY_IS_UNUSABLE, CONFIGURATION_IS_WRONG = 73, 78


@pytest.fixture
def server(tmp_path):
    with Aviary(tmp_path) as own:
        yield own


def test_an_unsupported_setting_stops_only_the_first_start(server):
    unsupported = ["-Dzookeeper.oraclePath=/oracle", "-Dzookeeper.emulate353TTLNodes=true"]
    said = server.refuse(unsupported, status=CONFIGURATION_IS_WRONG)
    assert "oraclePath=/oracle is not supported" in said and "emulate353TTLNodes=true is not supported" in said
    assert not server.data.exists()
    with Wire(server.start().port) as wire:
        wire.connect()
        wire.create("/private", acl=[(31, "digest", "app:hash")])
    server.stop()
    server.start(unsupported)
    server.wait_for_output("warning .*oraclePath=.* is not supported.*new or restored data directory")
    with Wire(server.port) as wire:
        wire.connect()
        assert wire.get("/private").error == -102


@pytest.mark.parametrize("key", ["admin.forceHttps", "admin.needClientAuth"])
def test_a_missing_protection_stops_every_start(server, key):
    server.start().stop()
    server.settings |= {"admin.enableServer": "true", "admin.serverPort": free_ports(1)[0], key: "true"}
    assert key in server.refuse(status=CONFIGURATION_IS_WRONG)


@pytest.mark.parametrize(
    "key, switch",
    [("ssl.quorum.ocsp", "admin.needClientAuth"), ("ssl.quorum.context.supplier.class", "admin.forceHttps")],
)
def test_unsupported_protections_of_the_https_admin_port(server, keys, key, switch):
    server.settings |= {"aviary.tlsDirectory": keys.server(), "admin.serverPort": 0, "admin.forceHttps": "true"}
    server.settings |= {key: "true", switch: "true"}
    server.start().wait_for_output(f"{key} has no effect")
    server.stop()
    server.settings["admin.enableServer"] = "true"
    assert f"{key}=true is not supported" in server.refuse(status=CONFIGURATION_IS_WRONG)


@pytest.mark.parametrize("step", [1, -1])
def test_the_super_digest_of_the_file_wins_over_a_property(server, step):
    def digest(user):
        return f"{user}:{base64.b64encode(hashlib.sha1(f'{user}:secret'.encode()).digest()).decode()}"

    in_file, as_property = ["superDigest", "DigestAuthenticationProvider.superDigest"][::step]
    server.settings[in_file] = digest("file")
    server.start([f"-Dzookeeper.{as_property}={digest('property')}"])
    for user, error in (("file", 0), ("property", -102)):
        with Wire(server.port) as wire:
            wire.connect()
            wire.create("/private", acl=[(31, "digest", "app:hash")])
            wire.auth("digest", f"{user}:secret".encode())
            assert wire.get("/private").error == error


def test_the_data_directory_is_not_created_on_request(server):
    # Without a configuration file, the default is to create it.
    server.settings = {}
    option = ["-Dzookeeper.datadir.autocreate=false"]
    assert "datadir.autocreate is false" in server.refuse(option, status=DIRECTORY_IS_UNUSABLE)
    server.data.mkdir()
    server.start(option)


def test_required_peer_authentication_needs_a_secret_on_loopback_too(tmp_path):
    with Cluster(tmp_path, 3, settings={"quorum.auth.serverRequireSasl": "true"}) as cluster:
        assert "set aviary.peerSecretFile" in next(iter(cluster)).refuse(status=CONFIGURATION_IS_WRONG)


def test_an_ipv6_address_in_brackets(server):
    server.data.mkdir()
    configuration = server.folder / "zoo.cfg"
    configuration.write_text(
        f"dataDir={server.data}\nclientPort={server.port}\nclientPortAddress=[::1]\nadmin.enableServer=false\n"
    )
    server.command = lambda: [str(Aviary.find()), "--config", str(configuration)]
    server.launch().wait_for_output(f"serving .* on ::1:{server.port}")


def test_peers_are_accepted_on_all_addresses(server):
    """As behind NAT: the host in the own line is not an address of this machine. The network is a private namespace."""
    secret = server.folder / "secret"
    secret.write_text("0123456789abcdef")
    secret.chmod(0o600)
    server.settings |= {"aviary.peerSecretFile": secret, "quorumListenOnAllIPs": "true", "server.1": "10.0.0.9:2888"}
    server.settings |= {"server.2": "127.0.0.1:2889", "server.3": "127.0.0.1:2890"}
    with Network(0):
        server.launch(["--replica", "1"]).wait_for_output("waiting for the other servers")
        socket.create_connection(("10.0.0.1", 2888), timeout=10).close()
