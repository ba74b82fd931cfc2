"""A rebuild compares its results with the journal. A diverged copy's journal stands in for wrong answers."""

import re
import shutil

import pytest

from support.control import aviaryctl
from support.server import Aviary
from support.wire import Wire


def create(server, paths):
    with Wire(server.start().port) as wire:
        wire.connect(timeout=40_000)
        for path in paths:
            wire.create(path)
        server.stop()


def rebuild(server, way: str, status: int) -> str:
    if way != "rebuild":
        shutil.rmtree(server.data / "store")
        (server.data / "store").mkdir()
    if way != "start":
        return aviaryctl(way, server.data, status=status)
    server.start().stop()
    return server.output[server.output.rindex("the store was rebuilt") :]


@pytest.mark.parametrize("way", ["start", "rebuild", "repair"])
def test_a_rebuild_reports_results_that_differ_from_the_journal(tmp_path, way):
    with Aviary(tmp_path) as server:
        create(server, ["/first"])
        shutil.copytree(server.data, tmp_path / "image", ignore=shutil.ignore_patterns("control"))
        create(server, [f"/lock-{number}" for number in range(31)])
        said = rebuild(server, way, status=0)
        assert "nothing is missing" in said and "differs" not in said

        server.data.rename(tmp_path / "diverged")
        (tmp_path / "image").rename(server.data)
        create(server, ["/lock"] * 31)
        shutil.rmtree(server.data / "journal")
        (tmp_path / "diverged/journal").rename(server.data / "journal")
        said = rebuild(server, way, status=1)
        assert "nothing is missing" not in said and "30 in total, 20 listed" in said
        assert len(re.findall(r"slot \d+, session 0x\w+, path \S+/lock\S+ was ok .* is now .*exists", said)) == 20

        create(server, ["/later"])
        assert "nothing is missing" in rebuild(server, way, status=0)
