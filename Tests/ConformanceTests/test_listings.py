"""Four-letter words and HTTP commands whose responses are long lists."""

import contextlib
import json
import socket
import urllib.request

import pytest

from support.server import four_letter_word, free_port, wait_until
from support.wire import EPHEMERAL, Wire, multi_create


@pytest.fixture
def server(server):
    server.settings |= {"admin.enableServer": "true", "admin.serverPort": free_port()}
    return server.start()


def connect(server):
    wire = Wire(server.port, seconds=60)
    wire.connect(timeout=40_000)
    return wire


def command(server, name):
    with urllib.request.urlopen(f"http://127.0.0.1:{server.settings['admin.serverPort']}/commands/{name}") as response:
        return json.load(response)


@pytest.mark.parametrize("word", [b"wchc", b"wchp", b"dump"])
def test_a_list_shows_one_moment_while_the_server_keeps_serving(server, word):
    paths = [f"/n{number:05}" for number in range(6000)]
    with connect(server) as wire, socket.create_connection(("127.0.0.1", server.port), timeout=30) as asking:
        wire.multi(*(multi_create(path, flags=EPHEMERAL) for path in paths))
        wire.set_watches(2**62, data=paths)
        asking.sendall(word + b"\n")
        asking.shutdown(socket.SHUT_WR)
        wait_until(lambda: server.figure("large_reads") > 0, 10, "the view is taken", pause=0)
        with connect(server) as other:
            assert other.delete(paths[-1]).error == 0
        assert [text for text in asking.makefile().read().split() if text.startswith("/n")] == paths
        assert list(command(server, "wchp")["path_to_session_ids"]) == paths[:-1]
        assert list(command(server, "dump")["session_id_to_ephemeral_paths"].values()) == [paths[:-1]]


def test_many_connections_are_listed_off_the_event_loop(server):
    with contextlib.ExitStack() as stack:
        for _ in range(150):
            stack.enter_context(connect(server))
        assert four_letter_word(server.port, b"cons").count(b"sid=") == 150
        assert b"Mode: standalone" in four_letter_word(server.port, b"stat")
        assert sum("session_id" in one for one in command(server, "cons")["connections"]) == 150
        assert server.figure("large_reads") == 6


def test_waiting_requests_share_a_list_and_do_not_prevent_a_stop(server):
    with connect(server) as wire, contextlib.ExitStack() as stack:
        wire.set_watches(0, exist=[f"/{number}" for number in range(10_000)])
        sockets = [stack.enter_context(socket.create_connection(("127.0.0.1", server.port), 30)) for _ in range(42)]
        server.pause()
        for asking in sockets[:40]:
            asking.sendall(b"wchp")
        server.resume()
        assert {asking.makefile().read().count("\t") for asking in sockets[:40]} == {10_000}
        assert server.figure("large_reads") < 40
        sockets[40].sendall(b"wchc")
        sockets[41].sendall(b"wchp")
    assert server.stop() == 0
