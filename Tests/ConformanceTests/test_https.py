"""TLS and client certificates on the admin port and the metrics port."""

import contextlib
import http.client
import ssl

import pytest

from support.certificates import Keys, read, replace
from support.server import Aviary, ZooKeeper, free_port, wait_until
from support.wire import Wire

PROMETHEUS = {"metricsProvider.className": "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider"}
SECURE_ADMIN = {"admin.forceHttps": "true", "admin.needClientAuth": "true"}


@pytest.fixture
def server(tmp_path):
    with Aviary(tmp_path) as own:
        yield own


def get(port, path, context=None, headers=None):
    """The body of a successful response; None if there is none."""
    if context:
        connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=10, context=context)
    else:
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=10)
    with contextlib.suppress(OSError, http.client.HTTPException), contextlib.closing(connection):
        connection.request("GET", path, headers=headers or {})
        response = connection.getresponse()
        return response.read() if response.status == 200 else None
    return None


def served(port, path, keys):
    """Which kinds of client get the page."""
    clients = {"plain": None, "anonymous": keys.context(), "certified": keys.context(keys.app)}
    return {name for name, context in clients.items() if get(port, path, context)}


def stores(prefix, keys):
    return {f"{prefix}keyStore.location": keys.server() / "key.pem", f"{prefix}trustStore.location": keys.trust}


def enable_admin(server, settings):
    port = free_port()
    server.settings |= {"admin.enableServer": "true", "admin.serverAddress": "127.0.0.1", "admin.serverPort": port}
    server.settings |= settings
    return port


@pytest.mark.parametrize(
    "switches, clients",
    [
        (["forceHttps", "needClientAuth"], {"certified"}),
        (["forceHttps", "portUnification"], {"anonymous", "certified"}),
        (["portUnification"], {"plain", "anonymous", "certified"}),
        (["portUnification", "needClientAuth"], {"plain", "certified"}),
    ],
)
def test_admin_port(server, keys, switches, clients):
    port = enable_admin(server, stores("ssl.quorum.", keys) | {f"admin.{name}": "true" for name in switches})
    server.start()
    assert served(port, "/commands/ruok", keys) == clients
    assert ("does not apply to the plain HTTP" in server.output) == (clients == {"plain", "certified"})


def test_zookeeper_reads_the_same_keys(server, keys, tmp_path):
    """Debian's ZooKeeper is 3.8, which has no admin.needClientAuth."""
    with ZooKeeper(tmp_path / "zookeeper") as theirs:
        theirs.classpath += ":/usr/share/java/servlet-api.jar"
        found = []
        for each in (theirs, server):
            port = enable_admin(each, stores("ssl.quorum.", keys) | {"admin.forceHttps": "true"})
            each.start()
            wait_until(lambda port=port: get(port, "/commands/ruok", keys.context()), 30, f"{each.name} serves HTTPS")
            found.append(served(port, "/commands/ruok", keys))
        assert found == [{"anonymous", "certified"}] * 2


def test_the_command_line_does_not_drop_tls(server, keys):
    port = free_port()
    server.settings |= SECURE_ADMIN | {"aviary.tlsDirectory": keys.server()}
    server.start(["--admin-port", str(port)])
    assert served(port, "/livez", keys) == {"certified"}


def test_foreign_and_revoked_certificates_and_reload(server, keys, tmp_path):
    port = enable_admin(server, SECURE_ADMIN | {"aviary.tlsDirectory": keys.server()})
    server.start()
    assert get(port, "/livez", keys.context(Keys(tmp_path / "foreign").app)) is None
    server.wait_for_output("HTTPS client refused .*not signed by a trusted CA")
    assert get(port, "/livez", keys.context(keys.other), {"Host": "zk1.example"}) == b"ok\n"
    replace(keys.server() / "revoked.pem", keys.revocation_list(keys.other))
    wait_until(lambda: get(port, "/livez", keys.context(keys.other)) is None, 10, "it is refused", pause=0.1)
    assert get(port, "/livez", keys.context(keys.app))


def test_a_snapshot_is_streamed_over_tls(server, keys):
    super_digest = {"DigestAuthenticationProvider.superDigest": ZooKeeper.superuser_digest}
    port = enable_admin(server, SECURE_ADMIN | stores("ssl.quorum.", keys) | super_digest)
    with Wire(server.start().port) as wire:
        wire.connect()
        assert wire.create("/large", ssl.RAND_bytes(900_000)).error == 0
    body = get(port, "/commands/snapshot", keys.context(keys.app), {"Authorization": "digest super:test"})
    assert len(body) > 900_000 and body in [path.read_bytes() for path in (server.data / "snapshots").iterdir()]


@pytest.mark.parametrize(
    "settings, clients",
    [
        ({}, {"certified"}),
        ({"ssl.need.client.auth": "false"}, {"anonymous", "certified"}),
        ({"httpPort": "{port}"}, {"plain", "certified"}),
    ],
)
def test_metrics_port(server, keys, settings, clients):
    port = free_port()
    server.settings |= PROMETHEUS | stores("metricsProvider.ssl.", keys) | {"metricsProvider.httpsPort": port}
    server.settings |= {f"metricsProvider.{key}": value.format(port=port) for key, value in settings.items()}
    server.start()
    assert served(port, "/metrics", keys) == clients
    assert served(port, "/commands/ruok", keys) == set()


def test_the_metrics_port_reloads_its_certificate(server, keys):
    port = free_port()
    server.settings |= PROMETHEUS | stores("metricsProvider.ssl.", keys) | {"metricsProvider.httpsPort": port}
    server.start()
    text = get(port, "/metrics", keys.context(keys.app))
    assert b"# HELP certificate_seconds_left " in text and b"# HELP ca_certificate_seconds_left " in text

    def serial_number():
        with Wire(port, tls=keys.context(keys.app)) as wire:
            return int(wire.socket.getpeercert()["serialNumber"], 16)

    former = serial_number()
    keys.renew()
    renewed = read(keys.server() / "key.pem")[1].serial_number
    assert renewed != former
    wait_until(lambda: serial_number() == renewed, 10, "the new certificate is served", pause=0.1)
