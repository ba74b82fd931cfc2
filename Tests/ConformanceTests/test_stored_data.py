"""The directories, snapshots and archives that each release wrote open whole."""

import shutil

import pytest

from support.cluster import Cluster
from support.control import aviaryctl, znodes
from support.disk import SmallDisk
from support.server import wait_until
from support.stored import FOLDER, RELEASES, log_in, read_tree, unpack

NEWEST_VERSION = 7
WITH_ARCHIVES = [release for release in RELEASES if (FOLDER / release / "archive.tar.xz").exists()]


def check(server, tree: dict):
    """The server has the tree, with the usage of its quota, and accepts a write with a later zxid."""
    assert read_tree(server) == tree
    count = sum(path == "/app/first" or path.startswith("/app/first/") for path in tree)
    with log_in(server) as wire:
        wait_until(lambda: server.figure("command_version") == NEWEST_VERSION, 30, "the version is activated")
        assert f"count={count}," in wire.get("/zookeeper/quota/app/first/zookeeper_stats").body[0].decode()
        assert wire.set("/", b"later").body.mzxid > max(znode["stat"]["mzxid"] for znode in tree.values())


def test_every_release_is_stored():
    assert RELEASES[:6] == [f"0.{minor}" for minor in range(1, 7)] and RELEASES[1:] == WITH_ARCHIVES


@pytest.mark.parametrize("name", ["clean", "killed"])
@pytest.mark.parametrize("release", RELEASES)
def test_a_standalone_directory_opens(server, release, name):
    tree = unpack(release, name, server.data)
    aviaryctl("verify", server.data, "--replay")
    assert set(tree) <= set(znodes(server.data))
    check(server.start(), tree)
    server.kill()
    check(server.start(), tree)
    assert server.stop() == 0
    aviaryctl("verify", server.data, "--replay")


@pytest.mark.parametrize("release", RELEASES)
def test_a_lost_store_is_rebuilt_from_the_stored_log(server, release):
    tree = unpack(release, "killed", server.data)
    shutil.rmtree(server.data / "store")
    check(server.start(), tree)


@pytest.mark.parametrize("name", ["clean-cluster", "killed-cluster"])
@pytest.mark.parametrize("release", RELEASES)
def test_a_cluster_opens(tmp_path, release, name):
    tree = unpack(release, name, tmp_path / "stored")
    with Cluster(tmp_path, 3) as cluster:
        for server in cluster:
            (tmp_path / "stored" / str(server.number)).rename(server.data)
        for server in cluster.start():
            check(server, tree)
        cluster.check_no_crash()


@pytest.mark.parametrize("release", RELEASES)
def test_a_snapshot_restores(server, tmp_path, release):
    tree = unpack(release, "snapshot", tmp_path / "snapshot")
    aviaryctl("restore", tmp_path / "snapshot", server.data)
    check(server.start(), tree)


@pytest.mark.parametrize("release", WITH_ARCHIVES)
def test_an_archive_restores(server, tmp_path, release):
    tree = unpack(release, "archive", tmp_path / "archive")
    aviaryctl("verify", tmp_path / "archive")
    aviaryctl("snapshot", tmp_path / "archive", "--to", tmp_path / "snapshot")
    aviaryctl("restore", tmp_path / "snapshot", server.data)
    check(server.start(), tree)


def test_a_conversion_without_space_changes_nothing(server, tmp_path):
    tree = unpack("0.4", "clean", tmp_path / "stored")
    with SmallDisk(tmp_path / "disk", 256 << 20) as disk:
        shutil.copytree(tmp_path / "stored", disk.view / "data")
        server.data = disk.folder / "data"
        disk.fill(leaving=1 << 17)
        assert "MiB of free space" in server.refuse(wrapper=disk.wrapper)
        assert [path.name for path in disk.view.glob("data/store/znodes*")] == ["znodes.mdb"]
        server.data = shutil.copytree(disk.view / "data", tmp_path / "copy", ignore=shutil.ignore_patterns("socket"))
    check(server.start(), tree)
