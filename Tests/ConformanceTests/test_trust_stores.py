"""Which certificates of a trust store are trusted."""

import contextlib
import subprocess

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes

from support import java
from support.certificates import DAY, PEM, Keys, now, read
from support.server import Aviary, ZooKeeper, wait_until
from support.wire import Closed, Wire

CONFIGURATION_IS_WRONG = 78
KEYTOOL = ["keytool", "-J-XX:TieredStopAtLevel=1", "-noprompt"]


@pytest.fixture
def server(tmp_path):
    with Aviary(tmp_path) as own:
        yield own


def run(*command):
    subprocess.run(list(map(str, command)), check=True, capture_output=True, timeout=60)


def is_admitted(server, context):
    with contextlib.suppress(OSError, Closed), Wire(server.secure_port, tls=context) as wire:
        return wire.connect().session_id != 0
    return False


def export(path, *options):
    run("openssl", "pkcs12", "-export", "-passout", "pass:changeit", "-out", path, *options)
    return path


def as_store(kind, path):
    return {f"ssl.{kind}.location": path, f"ssl.{kind}.password": "changeit"}


def test_the_chain_of_the_own_key_is_not_trusted(server, keys, tmp_path):
    team = Keys(tmp_path / "team")
    store = export(tmp_path / "both.p12", "-in", keys.server() / "key.pem", "-certfile", keys.trust)
    settings = as_store("keyStore", store) | as_store("trustStore", store)
    said = keys.secure(server, settings).refuse(status=CONFIGURATION_IS_WRONG)
    assert "both.p12: it cannot be used as a trust store" in said and "keytool -importcert" in said

    run(*KEYTOOL, "-importcert", "-alias", "team", "-file", team.trust, "-keystore", store, "-storepass", "changeit")
    netty = {"serverCnxnFactory": "org.apache.zookeeper.server.NettyServerCnxnFactory"}
    with ZooKeeper(tmp_path / "zookeeper") as theirs:
        theirs.classpath = java.CLASSPATH
        keys.secure(theirs, settings | netty | {"secureClientPortAddress": "127.0.0.1"}).start()
        wait_until(lambda: is_admitted(theirs, keys.context(team.app)), 30, "ZooKeeper serves TLS")
        clients = [keys.context(key) for key in (team.app, keys.app, keys.server() / "key.pem")]
        for each in (theirs, server.start()):
            assert [is_admitted(each, client) for client in clients] == [True, False, False], each.name


def test_the_key_entry_of_a_jks_is_not_trusted(server, keys, tmp_path):
    team, store = Keys(tmp_path / "team"), tmp_path / "trust.jks"
    source = export(tmp_path / "authority.p12", "-in", keys.folder / "authority.pem")
    target = ["-storetype", "JKS", "-storepass", "changeit", "-keystore", store]
    run(*KEYTOOL, "-importkeystore", "-srckeystore", source, "-srcstorepass", "changeit", *target)
    run(*KEYTOOL, "-importcert", "-alias", "team", "-file", team.trust, *target)
    keys.secure(server, as_store("trustStore", store)).start()
    assert [is_admitted(server, keys.context(key)) for key in (team.app, keys.app)] == [True, False]


def test_a_jks_with_only_a_key_and_its_chain_trusts_the_leaf(server, keys, tmp_path):
    own, store = keys.server() / "key.pem", tmp_path / "both.jks"
    source = export(tmp_path / "both.p12", "-in", own, "-certfile", keys.trust)
    target = ["-storetype", "JKS", "-storepass", "changeit", "-keystore", store]
    run(*KEYTOOL, "-importkeystore", "-srckeystore", source, "-srcstorepass", "changeit", *target)
    keys.secure(server, as_store("keyStore", store) | as_store("trustStore", store)).start()
    assert [is_admitted(server, keys.context(key)) for key in (own, keys.app)] == [True, False]


def test_ports_that_ask_for_no_certificate_ignore_the_trust_store(server, keys, tmp_path):
    store = export(tmp_path / "both.p12", "-in", keys.server() / "key.pem", "-certfile", keys.trust)
    admin = {"admin.enableServer": "true", "admin.serverPort": 0, "admin.forceHttps": "true"}
    stores = as_store("trustStore", store) | as_store("quorum.trustStore", store)
    keys.secure(server, stores | admin | {"ssl.clientAuth": "none"}).start()
    assert is_admitted(server, keys.context())
    server.stop()
    server.settings["admin.needClientAuth"] = "true"
    assert "cannot be used as a trust store" in server.refuse(status=CONFIGURATION_IS_WRONG)


@pytest.mark.parametrize("has_key", [False, True])
def test_an_openssl_store_without_a_chain_keeps_working(server, keys, tmp_path, has_key):
    options = ["-in", keys.folder / "authority.pem"] if has_key else ["-nokeys", "-in", keys.trust]
    keys.secure(server, as_store("trustStore", export(tmp_path / "trust.p12", *options))).start()
    assert is_admitted(server, keys.context(keys.app))


def test_pkcs12_without_a_mac(server, keys, tmp_path):
    trust = export(tmp_path / "trust.p12", "-nokeys", "-in", keys.trust, "-nomac", "-certpbe", "NONE")
    own = export(tmp_path / "own.p12", "-in", keys.server() / "key.pem", "-nomac")
    keys.secure(server, {"ssl.trustStore.location": trust, "ssl.keyStore.location": own})
    assert "own.p12: the password is wrong" in server.refuse(status=CONFIGURATION_IS_WRONG)
    server.settings["ssl.keyStore.password"] = "changeit"
    assert is_admitted(server.start(), keys.context(keys.app))


@pytest.mark.parametrize("lifetimes", [(-1, 20), (20, -1)])
def test_an_expired_copy_of_a_renewed_ca(server, keys, tmp_path, lifetimes):
    key, original = read(keys.folder / "authority.pem")

    def copy(days):
        builder = x509.CertificateBuilder(
            original.subject, original.subject, key.public_key(), x509.random_serial_number()
        )
        for extension in original.extensions:
            builder = builder.add_extension(extension.value, extension.critical)
        builder = builder.not_valid_before(now() - 9 * DAY).not_valid_after(now() + days * DAY)
        return builder.sign(key, hashes.SHA256()).public_bytes(PEM)

    trust, client, own = tmp_path / "trust.pem", keys.issue("CN=client"), keys.issue("CN=server")
    trust.write_bytes(b"".join(map(copy, lifetimes)))
    keys.secure(server, {"ssl.trustStore.location": trust, "ssl.keyStore.location": own}).start()
    for chain in (b"", copy(-1)):
        client.write_bytes(client.read_bytes() + chain)
        context = keys.context(client)
        context.check_hostname = False
        assert is_admitted(server, context)
    assert 19 * 86_400 < server.figure("ca_certificate_seconds_left") <= 20 * 86_400
