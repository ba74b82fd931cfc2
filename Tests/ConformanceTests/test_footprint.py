"""What clients that do nothing cost a server in memory."""

import resource

import pytest

from support.jute import Writer
from support.wire import Op, Wire


def resident_byte_count(server) -> int:
    with open(f"/proc/{server.process.pid}/status") as status:
        return next(int(line.split()[1]) * 1024 for line in status if line.startswith("VmRSS:"))


@pytest.mark.parametrize("loops, kibibytes", [(0, 6), (2, 8)])
def test_idle_connections(server, report, loops, kibibytes):
    """With its session."""
    server.settings["aviary.clientLoops"] = loops
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, min(hard, 4_096)), hard))
    server.start()
    wires = []

    def connect(count):
        for _ in range(count):
            wires.append(Wire(server.port))
            wires[-1].connect(timeout=40_000)

    try:
        connect(200)
        before, count = resident_byte_count(server), 3_000
        connect(count)
        each = (resident_byte_count(server) - before) / count
        report(f"an idle connection costs {each:.0f} bytes")
        assert each <= kibibytes * 1024
    finally:
        for wire in wires:
            wire.close()


def test_watches(server, report):
    """At most 200 bytes each, with the path that is watched."""
    server.start()
    with Wire(server.port) as wire:
        wire.connect(timeout=40_000)

        def watch(first, count):
            for start in range(first, first + count, 1_000):
                body = Writer().int64(2**62).strings([]).strings([f"/watched/{number:08}" for number in range(start, start + 1_000)])
                assert wire.call(Op.SET_WATCHES, body.strings([]).bytes).error == 0

        watch(0, 50_000)
        before, count = resident_byte_count(server), 950_000
        watch(50_000, count)
        each = (resident_byte_count(server) - before) / count
        report(f"a watch costs {each:.0f} bytes")
        assert server.figure("watch_count") == 1_000_000
        assert each <= 200
