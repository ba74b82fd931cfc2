"""Reads that wait for one write or for the leader are all answered at once. Their replies must not fill the memory."""

import pytest

from support.cluster import Cluster
from support.server import wait_until
from support.wire import Op, Wire, multi_body, multi_create, multi_get
from test_bad_input import resident_megabytes

pytestmark = pytest.mark.alone

#: Each reply has about 40 MB, so these reads ask for 2.4 GB. The limit is 1 GiB.
READ_COUNT = 60
WRITE = multi_create("/written")


def connect(server):
    """The timeout is long, so that the server does not close the connection as idle."""
    wire = Wire(server.port, seconds=30)
    wire.connect(timeout=40_000)
    return wire


def long_list(wire):
    """Another thread encodes this reply."""
    wire.create("/list")
    for batch in range(44):
        assert wire.multi(*[multi_create(f"/list/{batch}-{child}{'n' * 60_000}") for child in range(15)]).error == 0
    return multi_get("/list", op=Op.GET_CHILDREN)


def large_value(wire):
    """The event loop encodes this reply."""
    assert wire.create("/value", bytes(40_000_000)).error == 0
    return multi_get("/value")


def check_cut_off(server, wire, read, *before):
    wire.submit_together(*before, *[read] * READ_COUNT)
    server.wait_for_output("too much output", seconds=30)
    with connect(server) as other:
        # This reply is encoded after all earlier ones.
        assert other.call(*read).error == 0
    assert resident_megabytes(server.process.pid, "VmHWM") < 2_000


def test_lists_behind_a_write_do_not_gather_without_end(server):
    with connect(server.start()) as wire:
        check_cut_off(server, wire, long_list(wire), WRITE)


def test_large_values_behind_a_write_wait_until_the_client_reads(server):
    server.settings["jute.maxbuffer"] = 64 << 20
    with connect(server.start()) as wire:
        wire.submit_together(WRITE, *[large_value(wire)] * 20)
        assert [wire.receive().error for _ in range(21)] == [0] * 21
        assert resident_megabytes(server.process.pid, "VmHWM") < 700


def test_linearizable_reads_do_not_gather_without_end(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        server = cluster.start().followers()[0]
        with connect(server) as wire:
            read = long_list(wire)
            assert wire.auth("reads", b"linearizable").error == 0
            check_cut_off(server, wire, read)
        cluster.check_no_crash()


def test_multi_reads_wait_until_the_client_reads(server):
    with connect(server.start()) as wire:
        assert wire.create("/value", bytes(1_000_000)).error == 0
        wire.submit_together(WRITE, *[(Op.MULTI_READ, multi_body(*[multi_get("/value")] * 10))] * 20)
        wait_until(lambda: server.figure("response_bytes") > 10_000_000, 30, "the first reply")
        # All reads that were waiting have started by now.
        assert server.figure("large_reads") <= 8
        assert [wire.receive().error for _ in range(21)] == [0] * 21
        assert server.figure("large_reads") == 20
