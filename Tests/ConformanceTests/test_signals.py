"""Signals that do not ask the server to stop."""

import signal

from support.wire import Wire


def test_sighup_does_not_stop_the_server(server):
    with Wire(server.start().port) as wire:
        wire.connect()
        server.process.send_signal(signal.SIGHUP)
        assert wire.create("/after").error == 0
    assert server.stop() == 0
