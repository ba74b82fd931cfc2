"""A live import keeps container and TTL znodes if --types-from tells it which they are."""

import contextlib
import gzip
import http.server
import json
import threading

import pytest

from support.control import aviaryctl, aviaryctl_json
from support.server import Aviary, ZooKeeper, free_port, wait_until
from support.wire import CONTAINER, Op, Wire

USAGE, UNAVAILABLE, TTL = 64, 69, 10_000_000


@pytest.fixture(scope="module")
def zookeeper(tmp_path_factory):
    """Its newest snapshot has /locks, /lease and /reused. Only its transaction log has the later changes."""
    with ZooKeeper(tmp_path_factory.mktemp("zookeeper")) as server:
        with Wire(server.start().port) as wire:
            wire.connect()
            for path in ("/locks", "/reused"):
                wire.create(path, flags=CONTAINER, op=Op.CREATE_CONTAINER)
            wire.create("/locks/held")
            wire.create_ttl("/lease", TTL)
            wire.close_session()
        server.kill()
        with Wire(server.start().port) as wire:
            wire.connect()
            wire.delete("/reused")
            wire.create("/reused")
            wire.create("/late", flags=CONTAINER, op=Op.CREATE_CONTAINER)
            wire.close_session()
        server.snapshot = max(server.data.glob("version-2/snapshot.*"), key=lambda path: int(path.suffix[1:], 16))
        yield server


@contextlib.contextmanager
def admin_server(snapshot: bytes):
    """Responds as the admin server of ZooKeeper 3.9 does; 3.8 has no snapshot command."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            is_snapshot = self.path == "/commands/snapshot?streaming=true"
            is_allowed = self.path == "/commands/ruok" or self.headers["Authorization"] == "digest super:test"
            self.send_response(200 if is_allowed else 403)
            self.end_headers()
            self.wfile.write(snapshot if is_snapshot and is_allowed else b"{}")

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def types(directory) -> dict:
    lines = aviaryctl("store", "dump", directory, "--json").splitlines()
    znodes = [json.loads(line) for line in lines if line.startswith("{")]
    found = {znode["path"]: "container" if znode.get("container") else znode.get("ttl_ms") for znode in znodes}
    return {path: kind for path, kind in found.items() if kind}


def live(zookeeper, directory, source, *more) -> list:
    return ["import-zookeeper", "--live", zookeeper.hosts, directory, "--types-from", source, *more]


def test_types_from_the_directory_of_a_running_server(zookeeper, tmp_path):
    with Aviary(tmp_path) as server:
        made = aviaryctl_json(*live(zookeeper, server.data, zookeeper.data))
        assert (made["containers"], made["ttl_znodes"], made["warnings"]) == (2, 1, [])
        assert types(server.data) == {"/locks": "container", "/late": "container", "/lease": TTL}
        with Wire(server.start().port) as wire:
            wire.connect()
            assert wire.delete("/locks/held").error == 0
            wait_until(lambda: wire.exists("/locks").error != 0, 20, "the empty container is deleted")
        assert server.stop() == 0
        aviaryctl("verify", server.data)


def test_znodes_that_are_newer_than_the_snapshot_are_refused(zookeeper, tmp_path):
    words = live(zookeeper, tmp_path / "data", zookeeper.snapshot)
    assert "2 znodes, such as /late, /reused" in aviaryctl(*words, status=65) and not (tmp_path / "data").exists()
    assert "LOST: the container or TTL types of 2 znodes" in aviaryctl(*words, "--lossy")
    assert types(tmp_path / "data") == {"/locks": "container", "/lease": TTL}


def test_types_from_the_admin_server(zookeeper, tmp_path):
    login, data = tmp_path / "login", tmp_path / "data"
    with admin_server(gzip.compress(zookeeper.snapshot.read_bytes())) as url:
        assert "--auth-file" in aviaryctl(*live(zookeeper, data, url), status=USAGE)
        login.write_text("digest:super:wrong\n")
        assert "all permissions on /" in aviaryctl(*live(zookeeper, data, url, "--auth-file", login), status=1)
        assert not data.exists()
        login.write_text("digest:super:test\n")
        aviaryctl(*live(zookeeper, data, url, "--auth-file", login, "--lossy"))
    assert types(data) == {"/locks": "container", "/lease": TTL}


def test_an_unusable_url_fails_before_the_copy(zookeeper, tmp_path):
    login = tmp_path / "login"
    login.write_text("digest:super:test\n")
    for scheme, status, remedy in (("http", UNAVAILABLE, "admin.enableServer"), ("https", USAGE, "curl")):
        url = f"{scheme}://127.0.0.1:{free_port()}"
        output = aviaryctl(*live(zookeeper, tmp_path / "data", url, "--auth-file", login), status=status)
        assert remedy in output and "pass 1" not in output
