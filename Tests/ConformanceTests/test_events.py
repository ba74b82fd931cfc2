"""What an event's header says: the zxid of its transaction, as ZooKeeper has it since 3.9 (3.8 says -1)."""

import time

import pytest

from support.clients import fresh_path
from support.server import wait_until
from support.wire import CONTAINER, Event, Op, Wire, create_body

pytestmark = pytest.mark.smoke


def test_an_event_carries_the_zxid_of_its_transaction(shared):
    path = fresh_path("event")
    with Wire(shared.port) as wire:
        wire.connect()
        assert wire.exists(path, watch=True).error == -101
        wire.submit(Op.CREATE, create_body(path))
        event, reply = wire.receive(), wire.receive()
        assert isinstance(event, Event) and (event.type, event.state, event.path) == (1, 3, path)
        assert event.zxid == reply.zxid > 0
        wire.close_session()


def test_an_event_of_set_watches_carries_none(shared):
    """What setWatches tells happened at some time before: no transaction to name."""
    path = fresh_path("event")
    with Wire(shared.port) as wire:
        wire.connect()
        assert wire.create(path).error == 0
        events = []
        receive = wire.receive

        def receive_reply():
            while isinstance(message := receive(), Event):
                events.append(message)
            return message

        wire.receive = receive_reply
        assert wire.set_watches(0, exist=[path]).error == 0
        assert [(event.type, event.path, event.zxid) for event in events] == [(1, path, -1)]
        wire.close_session()


def test_znodes_go_soon_after_they_are_due(shared):
    """A container after its last child, also where that one went by itself."""
    path = fresh_path("due")
    with Wire(shared.port) as wire:
        wire.connect()
        assert wire.create(path, flags=CONTAINER, op=Op.CREATE_CONTAINER).error == 0
        # From before the request, as the server's stamp may be; that is in whole milliseconds.
        begun = time.monotonic() - 0.001
        assert wire.create_ttl(f"{path}/short", 300).error == 0
        wait_until(lambda: wire.exists(path).error != 0, 10, "both are gone")
        assert 0.3 <= time.monotonic() - begun < 5
