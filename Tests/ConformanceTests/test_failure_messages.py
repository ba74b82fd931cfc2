"""Failures with different causes have different messages."""

import shutil

from support.cluster import Cluster
from support.control import aviaryctl
from support.server import Aviary


def test_a_peer_that_is_down_is_reported_as_unreachable(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        server = cluster[2].launch()
        server.wait_for_output("peer unreachable.*cannot connect", seconds=30)
        assert "peer connection refused" not in server.output


def test_a_restored_directory_names_the_corrupt_segment_of_an_old_log_and_keeps_the_remedy(tmp_path):
    with Aviary(tmp_path / "old") as old, Aviary(tmp_path / "new") as new:
        aviaryctl("create", "/kept", "-s", old.start().hosts)
        assert old.stop() == 0
        aviaryctl("restore", old.data, new.data)
        shutil.copytree(old.data / "log", new.data / "log", dirs_exist_ok=True)
        assert "already holds one; move that away" in new.refuse()
        segment = min((new.data / "log").glob("log-*"))
        segment.write_bytes(b"\xff" * segment.stat().st_size)
        said = new.refuse()
        assert segment.name in said and "move that away" in said and "from a backup" not in said
        segment.unlink()
        segment.mkdir()
        assert segment.name in new.refuse()
