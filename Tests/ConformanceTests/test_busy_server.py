"""A server alone with many clients that do not wait for their answers: the short ways that it takes then change no answer."""

import contextlib
import random
import socket
import struct

from support.server import wait_until
from support.wire import Op, Wire, multi_get, multi_set

NO_NODE, MARSHALLING_ERROR, NO_AUTH = -101, -5, -102


def crowd(stack, server, count):
    wires = [stack.enter_context(Wire(server.port, seconds=30)) for _ in range(count)]
    for number, wire in enumerate(wires):
        wire.connect(timeout=30_000)
        wire.create(f"/n{number}", b"")
    return wires


def test_each_is_answered_in_its_order(server):
    """Each has sent more than one read takes, so frames are cut anywhere; some go away in the midst of it."""
    server.settings["aviary.clientLoops"] = 0
    server.start()
    draw = random.Random(7)
    with contextlib.ExitStack() as stack:
        wires = crowd(stack, server, 24)
        values = [b""] * len(wires)
        for _ in range(8):
            server.pause()
            expected = []
            for number, wire in enumerate(wires):
                requests, answers = [], []
                for _ in range(400):
                    if draw.random() < 0.05:
                        values[number] = draw.randbytes(draw.randrange(300))
                        requests.append(multi_set(f"/n{number}", values[number]))
                        answers.append(None)
                    else:
                        requests.append(multi_get(f"/n{number}"))
                        answers.append(values[number])
                expected.append((wire.submit_together(*requests) - len(requests) + 1, answers))
            # One closes, one resets.
            wires[-1].socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            wires.pop().close()
            wires.pop().close()
            server.resume()
            for wire, (first, answers) in zip(wires, expected):
                for xid, answer in enumerate(answers, first):
                    reply = wire.receive()
                    assert (reply.xid, reply.error) == (xid, 0)
                    assert answer is None or reply.body[0] == answer
            # Who asks is one more.
            wait_until(lambda: server.figure("num_alive_connections") == len(wires) + 1, 20, "those who left are gone")
    assert server.figure("direct_read_count") > 0


def test_gets_in_one_piece_are_answered_like_those_that_wait(server):
    server.start()
    with Wire(server.port) as wire:
        wire.connect()
        wire.create("/a", b"1")
        wire.create("/null", None)
        wire.create("/closed", b"2", acl=[(31, "ip", "192.0.2.1")])
        paths = ["/a", "/none", "/null", "/closed", "/", "no/path", "/zookeeper/config", "/keeper/api_version", "/a"]
        requests = [multi_get(path) for path in paths] + [(Op.GET_DATA, b"\0\0"), multi_get("/a", watch=True), multi_get("/a")]
        # Behind a write they wait, and take the usual way.
        wire.submit_together(multi_set("/a", b"1"), *requests)
        assert wire.receive().error == 0
        usual = [wire.receive() for _ in requests]
        assert {0, NO_NODE, NO_AUTH, MARSHALLING_ERROR} <= {reply.error for reply in usual}
        assert server.figure("watch_count") == 1
        before = server.figure("packets_received"), server.figure("packets_sent")
        wire.submit_together(*requests)
        together = [wire.receive() for _ in requests]
        assert [(reply.error, reply.body and reply.body[0]) for reply in together] == [
            (reply.error, reply.body and reply.body[0]) for reply in usual
        ]
        assert (server.figure("packets_received"), server.figure("packets_sent")) == tuple(n + len(requests) for n in before)
        wire.submit_together(multi_get("/a"), multi_get("/null", watch=True), multi_get("/a"))
        assert [wire.receive().error for _ in range(3)] == [0, 0, 0] and server.figure("watch_count") == 2
