"""Backup and restore as the article *Backup and restore* has the steps: one file of a running server, and directories made of it."""

import concurrent.futures
import pathlib
import shutil
import subprocess
import threading

import pytest

from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl, aviaryctl_json
from support.server import Aviary, wait_until
from support.slow_disk import SlowDisks

UNAVAILABLE = 69
DAMAGED = 65
DIRECTORY = 73


@pytest.fixture
def server(tmp_path):
    with Aviary(tmp_path / "server") as own:
        yield own


def fill(client):
    client.create("/kept", b"old")
    client.create("/kept/large", b"x" * 300_000)
    client.create("/locks")
    client.create("/locks/held", ephemeral=True)


def check_restored(client, old_zxid: int):
    """The data of the snapshot is there, what came later is not, and no zxid is given out twice."""
    assert client.get("/kept")[0] == b"old"
    assert len(client.get("/kept/large")[0]) == 300_000
    assert client.exists("/later") is None
    assert client.get_children("/locks") == [], "whoever held the lock is gone"
    stat = client.set("/kept", b"new")
    assert stat.mzxid > old_zxid


@pytest.mark.smoke
def test_a_server_is_restored_from_one_file(server, tmp_path):
    backup = tmp_path / "backup"
    server.start()
    with kazoo(server) as client:
        fill(client)
        place = aviaryctl("snapshot", server.data).splitlines()[0]
        assert pathlib.Path(place).parent == server.data / "snapshots"
        shutil.copy(place, backup)
        client.set("/kept", b"newer")
        last = client.create("/later", b"1", include_data=True)[1].czxid
        server.kill()
        shutil.rmtree(server.data)
        assert "can be restored" in aviaryctl("restore", backup, server.data, "--dry-run")
        assert not server.data.exists()
        made = aviaryctl_json("restore", backup, server.data)
        assert made["restored"] and made["first_zxid"] > last
        server.start()
        # A client of the old life learns that its session is over, and goes on with another one.
        wait_until(lambda: client.connected, 20, "the old client is connected again")
        wait_until(lambda: client.client_id[0] != 0, 20, "it has a session")
        check_restored(client, last)
    assert '"DAMAGED"' not in aviaryctl("restore", backup, server.data, status=DIRECTORY)
    server.kill()
    server.start()
    with kazoo(server) as client:
        assert client.get("/kept")[0] == b"new"
    assert server.stop() == 0
    aviaryctl("verify", server.data)


@pytest.mark.smoke
def test_a_cluster_that_lost_everything_is_restored_on_every_server(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        cluster.start()
        backup = tmp_path / "backup"
        follower = cluster.followers()[0]
        with kazoo(cluster.leader()) as client:
            fill(client)
        with kazoo(follower) as client:
            client.sync("/kept")
            client.create("/locks/mine", ephemeral=True)
            aviaryctl("snapshot", follower.data, "--to", "backup", cwd=tmp_path)
            last = client.create("/later", b"1", include_data=True)[1].czxid
        for replica in cluster:
            replica.kill()
            shutil.rmtree(replica.data)
        bases = {aviaryctl_json("restore", backup, replica.data)["base"] for replica in cluster}
        assert len(bases) == 1
        cluster.start()
        with kazoo(cluster.leader()) as client:
            check_restored(client, last)
        cluster.wait_until_equal()
        # From here on it is a cluster like any other: one that loses its disk is filled by the others.
        victim = cluster.followers()[0]
        victim.kill()
        shutil.rmtree(victim.data)
        victim.launch()
        victim.wait_until_serving()
        cluster.wait_until_equal()
        with kazoo(victim) as client:
            assert client.get("/kept")[0] == b"new"
            assert len(client.get("/kept/large")[0]) == 300_000
        # One that was made of the snapshot again is not taken for what it was.
        victim.kill()
        shutil.rmtree(victim.data)
        aviaryctl("restore", backup, victim.data)
        assert "start with an empty directory" in victim.refuse(status=DIRECTORY)
        cluster.check_no_crash()


def test_servers_that_were_not_all_restored_found_nothing(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        with Aviary(tmp_path / "old") as old:
            old.start()
            with kazoo(old) as client:
                fill(client)
            backup = aviaryctl("snapshot", old.data).splitlines()[0]
            for number in (1, 2):
                aviaryctl("restore", backup, cluster[number].data)
        for replica in cluster:
            replica.launch()
        text = "restore the same snapshot in the same way on every server"
        cluster[1].wait_for_output(text, "was empty", seconds=20)
        cluster[3].kill()
        shutil.rmtree(cluster[3].data)
        aviaryctl("restore", backup, cluster[3].data)
        cluster[3].launch()
        for replica in cluster:
            replica.wait_until_serving()
        with kazoo(cluster[3]) as client:
            assert client.get("/kept")[0] == b"old"


def test_a_quorum_that_was_restored_fills_the_empty_rest(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        with Aviary(tmp_path / "old") as old:
            old.start()
            with kazoo(old) as client:
                fill(client)
            backup = aviaryctl("snapshot", old.data).splitlines()[0]
            for number in (1, 2):
                aviaryctl("restore", backup, cluster[number].data)
        cluster[1].options = ["--initialize"]
        cluster.start()
        cluster.wait_until_equal()
        with kazoo(cluster[3]) as client:
            assert client.get("/kept")[0] == b"old"


@pytest.mark.parametrize("place", ["LOCK", "identity", "store/znodes.new", "store/znodes"])
def test_a_restore_that_is_killed_is_made_good_by_another(server, tmp_path, place):
    """Killed as soon as a file is there: nobody serves what is not whole, and the next run needs no help."""
    with Aviary(tmp_path / "old") as old:
        old.start()
        with kazoo(old) as client:
            fill(client)
        backup = aviaryctl("snapshot", old.data).splitlines()[0]
    # On a fast disk, the temporary file can come and go between two looks.
    SlowDisks(tmp_path, [old]).set_sync_time(0.3)
    run = subprocess.Popen([*old.confinement, Aviary.find().with_name("aviaryctl"), "restore", backup, server.data])
    wait_until((server.data / place).exists, 30, f"{place} is there", pause=0.002)
    run.kill()
    run.wait(30)
    identity = server.data / "identity"
    said = identity.read_text() if identity.exists() else ""
    if "base none" in said:
        assert "run aviaryctl restore again" in server.refuse(status=DIRECTORY)
    is_made = "base" in said and "base none" not in said
    aviaryctl("restore", backup, server.data, status=DIRECTORY if is_made else 0)
    server.start()
    with kazoo(server) as client:
        check_restored(client, 0)


def test_snapshots_on_request(server, tmp_path):
    """Of a server that nobody has written to, of one under load, and for several who ask at once."""
    server.settings["autopurge.snapRetainCount"] = 4
    server.start()
    assert "/snapshots/snapshot-" in aviaryctl("snapshot", server.data)
    done = threading.Event()
    with kazoo(server) as client, concurrent.futures.ThreadPoolExecutor(5) as pool:
        client.create("/n", b"")

        def write():
            count = 0
            while not done.is_set():
                client.set("/n", b"%d" % count)
                count += 1
            return count

        writing = pool.submit(write)
        try:
            before = client.exists("/n").mzxid
            asked = [pool.submit(aviaryctl_json, "snapshot", server.data) for _ in range(3)]
            asked.append(pool.submit(aviaryctl_json, "snapshot", server.data, "--to", tmp_path / "named"))
            answers = [each.result() for each in asked]
        finally:
            done.set()
        assert writing.result() > 0
    for answer in answers:
        assert answer["zxid"] >= before
        aviaryctl("restore", answer["file"], tmp_path / "new", "--dry-run")


def test_what_cannot_be_done_is_said(server, tmp_path):
    assert "no server is responding" in aviaryctl("snapshot", server.data, status=UNAVAILABLE)
    server.start()
    letter = tmp_path / "letter"
    letter.write_text("dear reader")
    assert "refusing to overwrite" in aviaryctl("snapshot", server.data, "--to", letter, status=DIRECTORY)
    assert letter.read_text() == "dear reader"
    aviaryctl("snapshot", server.data, "--to", tmp_path / "none" / "x", status=DIRECTORY)
    backup = tmp_path / "backup"
    for _ in range(2):  # A snapshot may be replaced by a newer one.
        aviaryctl("snapshot", server.data, "--to", backup)
    damaged = bytearray(backup.read_bytes())
    damaged[len(damaged) // 2] ^= 1
    backup.write_bytes(damaged)
    assert "backup" in aviaryctl("restore", backup, tmp_path / "new", status=DAMAGED)
    assert not (tmp_path / "new").exists()
    aviaryctl("restore", backup, tmp_path / "new", "--skip-zxids", 5, status=64)
