"""aviaryctl reload changes limits and the peer secret of running servers."""

import pytest

from support.cluster import Cluster
from support.control import aviaryctl, aviaryctl_json
from support.expiry import open_session
from support.server import wait_until
from support.wire import Closed, Wire, multi_get


def reload(server, settings: dict) -> list[str]:
    """A value of None removes a key."""
    server.settings = {key: value for key, value in (server.settings | settings).items() if value is not None}
    server.command()
    return aviaryctl_json("reload", server.data)["changed"]


def peers_away(server) -> int:
    return aviaryctl("cluster", "status", server.data, status=(0, 69)).count(" away ")


def test_limits_change_for_open_connections(server):
    with open_session(server.start()) as wire:
        wire.create("/large", bytes(100_000))
        assert reload(server, {"aviary.rateLimit.session.bytes": 100}) == ["aviary.rateLimit"]
        wire.submit_together(*[multi_get("/large")] * 3)
        wait_until(lambda: server.figure("rate_limit_delays") > 0, 30, "a request waits")
        # The waiting requests would take half an hour.
        assert reload(server, {"aviary.rateLimit.session.bytes": None}) == ["aviary.rateLimit"]
        assert [wire.receive().error for _ in range(3)] == [0, 0, 0]
        for key in ("maxClientCnxns", "maxCnxns"):
            assert reload(server, {key: 1}) == [key]
            with pytest.raises((Closed, ConnectionError)), Wire(server.port) as second:
                second.connect()
            assert reload(server, {key: 0}) == [key]
        server.settings |= {"maxCnxns": 1, "maxClientCnxns": "many"}
        server.command()
        assert "nothing was reloaded" in aviaryctl("reload", server.data, status=1)
        open_session(server).close()
        assert wire.ping().error == 0


@pytest.fixture
def secret_files(tmp_path):
    paths = tmp_path / "old", tmp_path / "new"
    for path in paths:
        path.write_text(path.name * 10)
        path.chmod(0o600)
    return paths


def test_a_link_that_the_quorum_needs_outlives_its_secret(tmp_path, secret_files):
    old, new = secret_files
    secret, accepted = "aviary.peerSecretFile", "aviary.acceptedPeerSecretFile"
    with Cluster(tmp_path, 3, settings={secret: old}) as cluster:
        one, two, three = cluster.start()
        wait_until(lambda: peers_away(one) == 0, 30, "all servers are connected", pause=0.2)
        three.kill()
        cluster.leader()

        def is_link_closed():
            return "the peer secret has changed" in one.output + two.output

        for step in ({accepted: new}, {secret: new, accepted: old}, {accepted: None}):
            for replica in (one, two):
                reload(replica, step)
        with open_session(one) as wire:
            assert wire.set("/", b"").error == 0
        assert not is_link_closed()
        three.settings[secret] = new
        cluster.start(three)
        wait_until(is_link_closed, 30, "the link with the old secret is closed")


def test_the_peer_secret_changes_while_clients_write(tmp_path, secret_files):
    old, new = secret_files
    secret, accepted = "aviary.peerSecretFile", "aviary.acceptedPeerSecretFile"
    with Cluster(tmp_path, 3, observers=1, settings={secret: old}) as cluster:
        one, two, three, forgotten = cluster.start()
        one.settings[secret] = new
        one.command()
        assert "would cut this server off" in aviaryctl("reload", one.data, status=1)
        one.settings[secret] = old
        with open_session(one) as wire:
            for step in ({accepted: new}, {secret: new, accepted: old}, {accepted: None}):
                for replica in (three, two, one):
                    assert reload(replica, step) == list(step)
                    assert wire.set("/", b"").error == 0
                    if replica is three and secret in step:
                        assert three.stop() == 0
                        cluster.start(three)

            def health():
                assert wire.set("/", b"").error == 0
                status = aviaryctl_json("cluster", "status", one.data, status=(0, 69))
                return [server["health"] for server in status["servers"]]

            wait_until(lambda: health() == ["current"] * 3 + ["away"], 30, "the old secret is refused", pause=0.2)
            forgotten.wait_for_output("the shared secrets differ", seconds=30)
            wait_until(lambda: peers_away(forgotten) == 3, 30, "all links are closed", pause=0.2)
            reload(forgotten, {secret: new})
            wait_until(lambda: health() == ["current"] * 4, 30, "all servers are connected", pause=0.2)
        del one.settings[secret]
        one.command()
        assert "added or removed" in aviaryctl("reload", one.data, status=1)
        cluster.check_no_crash()
