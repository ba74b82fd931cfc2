"""A log destination that stalls never stops reads or pings."""

import contextlib
import os
import socket
import struct
import threading

import pytest

from support.server import wait_until
from support.wire import EPHEMERAL, Op, Wire, multi_set


class StalledOutput:
    """The server's standard error or audit file is a pipe, which is read only after `resume`."""

    def __init__(self, server, arguments, is_audit_file=False):
        self.path = server.folder / "pipe"
        os.mkfifo(self.path)
        self.reader = os.open(self.path, os.O_RDONLY | os.O_NONBLOCK)
        self.text, self.keeper = b"", None
        if is_audit_file:
            # Keeps the reader from seeing the end while the server reopens the file.
            self.keeper = os.open(self.path, os.O_WRONLY)
            server.start([*arguments, f"-Daviary.auditFile={self.path}"])
        else:
            server.start(arguments, wrapper=["sh", "-c", 'exec "$@" 2>pipe', "sh"])
        filler = os.open(self.path, os.O_WRONLY | os.O_NONBLOCK)
        for size in (4096, 1):
            with contextlib.suppress(BlockingIOError):
                while True:
                    os.write(filler, b"\n" * size)
        os.close(filler)

    def resume(self):
        def read():
            os.set_blocking(self.reader, True)
            while piece := os.read(self.reader, 1 << 20):
                self.text += piece
            os.close(self.reader)

        self.thread = threading.Thread(target=read, daemon=True)
        self.thread.start()

    def read_to_the_end(self):
        if self.keeper:
            os.close(self.keeper)
        self.thread.join(10)
        return self.text


def connect(server, **options):
    wire = Wire(server.port)
    wire.connect(**options)
    return wire


def test_ordinary_lines_are_dropped_and_counted(server):
    output = StalledOutput(server, ["--log-level=trace"])
    with connect(server) as holder:
        assert holder.create("/lock", flags=EPHEMERAL).error == 0
        for _ in range(200):
            for _ in range(100):
                # The server logs a connection that is reset.
                with connect(server) as visitor:
                    visitor.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            assert holder.set("/lock", b"held").error == 0
            if server.figure("dropped_log_lines"):
                break
        assert server.figure("dropped_log_lines") > 0
        output.resume()
        wait_until(lambda: b"log lines were dropped" in output.text, 10, "the server reports the dropped lines")


def test_a_server_stops_although_its_log_is_stalled(server):
    StalledOutput(server, [])
    with connect(server) as wire:
        assert wire.create("/a").error == 0
    assert server.stop() == 0


@pytest.mark.parametrize("is_audit_file", [False, True])
def test_audited_writes_wait_and_no_audit_line_is_lost(server, is_audit_file):
    output = StalledOutput(server, ["-Dzookeeper.audit.enable=true"], is_audit_file)
    path = "/" + "a" * 10_000
    with connect(server) as writer, connect(server) as reader:
        assert writer.create(path).error == 0
        # A ping overtakes a write only if that is held back.
        count = 0
        while count < 1_000:
            count += 1
            writer.submit(*multi_set(path, b"x"))
            writer.submit(Op.PING, xid=-2)
            if writer.receive().xid == -2:
                break
            writer.receive()
        else:
            pytest.fail("10 MB of audit lines did not hold back a write")
        assert writer.ping().error == 0
        with connect(server) as newcomer:
            assert newcomer.exists(path).error == 0
        assert reader.exists(path).body.version == count - 1

        output.resume()
        assert writer.receive().error == 0
        assert reader.exists(path).body.version == count
        assert server.figure("dropped_log_lines") == 0
    assert server.stop() == 0
    lines = [line for line in output.read_to_the_end().decode().splitlines() if "operation=setData" in line]
    assert len(lines) == count and all(line.endswith(f"znode={path}") for line in lines)
