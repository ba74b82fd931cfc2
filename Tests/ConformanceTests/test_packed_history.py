"""The server and the tools read packed history as they read any other."""

import shutil

import pytest

from support.control import aviaryctl
from support.server import Aviary, wait_until
from support.wire import Wire

DAMAGED = 65


def packed(server) -> list:
    return sorted(server.data.glob("log/log-*.packed"))


@pytest.fixture
def history(tmp_path):
    """A running server whose first two segments are packed, and the zxid at which `/value` was `value-100`."""
    with Aviary(tmp_path) as server:
        with Wire(server.start().port, seconds=60) as wire:
            wire.connect(timeout=40_000)
            wire.create("/value", b"")
            zxids = [wire.set("/value", b"value-%d" % number).zxid for number in range(1_100)]
            # The newest 64 MiB of the log are not history.
            for _ in range(130):
                assert wire.set("/", bytes(1_000_000)).error == 0
        aviaryctl("snapshot", server.data)
        wait_until(lambda: server.figure("log_segments_packed") == 2, 60, "two packed segments")
        yield server, zxids[100]


def test_the_tools_and_a_rebuild_read_packed_history(history):
    server, zxid = history
    assert all(path.stat().st_size < 100_000 for path in packed(server))
    assert "value-100" in aviaryctl("store", "get", server.data, "/value", "--to-zxid", zxid)
    assert server.stop() == 0
    assert "value-100" in aviaryctl("store", "get", server.data, "/value", "--to-zxid", zxid)
    aviaryctl("verify", server.data)
    for folder in ["store", "snapshots"]:
        shutil.rmtree(server.data / folder)
    with Wire(server.start().port, seconds=60) as wire:
        wire.connect()
        assert wire.get("/value").body[0] == b"value-1099"


def test_a_truncated_packed_segment_is_reported_and_leaves_earlier_states_readable(history):
    server, zxid = history
    assert server.stop() == 0
    second = packed(server)[1]
    second.write_bytes(second.read_bytes()[:3_000])
    for command in (["grep", "/value"], ["stats"]):
        output = aviaryctl("log", *command, server.data, status=DAMAGED)
        assert second.name in output and "run aviaryctl verify" in output
    assert "value-100" in aviaryctl("store", "get", server.data, "/value", "--to-zxid", zxid)


def test_an_unreadable_first_record_does_not_cost_the_later_log(history):
    server, zxid = history
    assert server.stop() == 0
    first, second = packed(server)
    intact = first.read_bytes()
    first.write_bytes(intact[:600] + b"corrupt!" + intact[608:])
    with Wire(server.start().port, seconds=60) as wire:
        wire.connect()
        wire.set("/value", b"later")
    aviaryctl("snapshot", server.data)
    assert server.stop() == 0
    assert packed(server)[:2] == [first, second]
    first.write_bytes(intact)
    assert "value-100" in aviaryctl("store", "get", server.data, "/value", "--to-zxid", zxid)


def test_a_repair_also_moves_the_copy_that_an_interrupted_packing_has_left(history):
    server, _ = history
    assert server.stop() == 0
    first = packed(server)[0]
    first.with_suffix("").write_bytes(bytes(2 << 20))
    first.write_bytes(b"corrupt!")
    aviaryctl("repair", server.data)
    assert not first.exists()
    aviaryctl("verify", server.data)


@pytest.mark.parametrize("offset", [10, 5_000], ids=["header", "chunk"])
def test_a_corrupt_packed_segment_costs_only_history(history, offset):
    server, _ = history
    assert server.stop() == 0
    first = packed(server)[0]
    contents = bytearray(first.read_bytes())
    contents[offset : offset + 8] = b"corrupt!"
    first.write_bytes(contents)
    assert first.name in aviaryctl("verify", server.data, status=DAMAGED)
    aviaryctl("repair", server.data)
    aviaryctl("verify", server.data)
    with Wire(server.start().port, seconds=60) as wire:
        wire.connect()
        assert wire.get("/value").body[0] == b"value-1099"
