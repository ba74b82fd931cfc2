"""A standalone server and a cluster of one behave alike."""


import pytest

from support.cluster import Cluster
from support.server import Aviary, four_letter_word, wait_until
from support.store import corrupt_values
from support.wire import Wire

SYSTEM_ERROR = -1
#: Long enough for a page of its own, which no other request needs.
VALUE = b"a value that the test corrupts " * 130


@pytest.fixture(params=["standalone", "cluster of one"])
def only(request, tmp_path):
    if request.param == "standalone":
        with Aviary(tmp_path) as server:
            yield server.start()
    else:
        with Cluster(tmp_path, 1) as cluster:
            yield cluster[1].start(["--initialize"])


def test_a_corrupt_row_fails_only_its_reads_until_a_restart_rebuilds_the_store(only):
    with Wire(only.port) as wire:
        wire.connect()
        assert wire.create("/corrupt", VALUE).error == wire.create("/intact", b"intact").error == 0
    assert only.stop() == 0
    only.start()
    corrupt_values(only, VALUE)
    with Wire(only.port) as wire:
        wire.connect()
        assert wire.get("/corrupt").error == SYSTEM_ERROR
        wait_until(lambda: b"restart this server" in four_letter_word(only.port, b"mntr"), 10, "it is reported")
        assert wire.get("/intact").error == wire.create("/later").error == 0
    assert only.stop() == 0
    only.start().wait_for_output("the store was rebuilt")
    with Wire(only.port) as wire:
        wire.connect()
        assert wire.get("/corrupt").body[0].endswith(VALUE) and wire.get("/later").error == 0
    assert only.stop() == 0
    assert only.start().output.count("the store was rebuilt") == 1
