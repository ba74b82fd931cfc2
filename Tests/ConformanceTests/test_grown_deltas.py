"""While the disk is the bottleneck, the deltas grow. A crash then loses nothing, even with less memory."""

import os

import pytest

from support.slow_disk import SlowDisks
from support.small_memory import with_memory
from support.wire import Wire

VALUE = os.urandom(200_000)
USUAL_BYTES = 64 << 20


def connect(server):
    wire = Wire(server.port, seconds=60)
    wire.connect(timeout=40_000)
    return wire


@pytest.mark.parametrize("megabytes_after_crash", [4096, 384])
def test_a_crash_with_grown_deltas(server, tmp_path, megabytes_after_crash):
    disks = SlowDisks(tmp_path, [server])
    disks.add_fast_log_volumes()
    count = 0
    with connect(server.start(wrapper=with_memory(tmp_path, 4096))) as wire:
        disks.set_sync_time(1)
        while server.figure("delta_bytes") < 2 * USUAL_BYTES:
            assert count < 3000, "the deltas do not grow"
            for _ in range(20):
                assert wire.create(f"/{count}", VALUE).error == 0
                count += 1
        server.kill()
    disks.set_sync_time(0)
    with connect(server.start(wrapper=with_memory(tmp_path, megabytes_after_crash))) as wire:
        if megabytes_after_crash == 384:
            assert server.figure("delta_bytes") < USUAL_BYTES * 9 // 8
        for number in range(count):
            assert wire.get(f"/{number}").body[0] == VALUE
        assert wire.create("/after", VALUE).error == 0
