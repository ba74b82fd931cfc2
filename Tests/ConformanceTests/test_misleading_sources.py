"""The recovery tools, with a source or a default that looks right and is not."""

import re
import shutil
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl, aviaryctl_json, znodes
from support.server import Aviary


def copy(source: Path, target: Path) -> Path:
    return shutil.copytree(source, target, ignore=shutil.ignore_patterns("control"))


def create_and_delete(server: Aviary, value: str) -> None:
    aviaryctl("create", "/a", value, "-s", server.hosts)
    aviaryctl("rm", "/a", "-s", server.hosts)


def test_an_inherited_address_must_lead_to_the_cluster_of_the_directory(tmp_path):
    with Cluster(tmp_path / "own", 3) as cluster, Aviary(tmp_path / "other") as other:
        one, two, _ = cluster.start()
        other.start()
        create_and_delete(one, "secret")
        undo = ["restore-subtree", one.data, "/a", "--undo-delete"]
        assert "not in its cluster" in aviaryctl(*undo, wrapper=["env", f"AVIARY_SERVER={other.hosts}"], status=64)
        aviaryctl("get", "/a", "-s", other.hosts, status=66)
        aviaryctl(*undo, wrapper=["env", f"AVIARY_SERVER={two.hosts}"])
        assert aviaryctl("get", "/a", "-s", two.hosts).strip() == "secret"
        one.stop()
        aviaryctl("snapshot", two.data, "--to", tmp_path / "backup")
        for words in (undo, ["restore-subtree", tmp_path / "backup", "/a"]):
            assert "--server" in aviaryctl(*words, wrapper=["env", f"AVIARY_SERVER={other.hosts}"], status=64)
        aviaryctl("get", "/a", "-s", other.hosts, status=66)


def test_an_undo_does_not_take_the_last_deletion_of_a_leftover_log(server, tmp_path):
    create_and_delete(server.start(), "old")
    server.stop()
    log = server.settings["dataLogDir"] = copy(server.data / "log", tmp_path / "log")
    create_and_delete(server.start(), "new")
    # A stop brings the data directory's durable position up to date.
    server.stop()
    undo = ["restore-subtree", server.start().data, "/a", "--undo-delete"]
    assert "--log-dir" in aviaryctl(*undo, status=73)
    aviaryctl(*undo, "--log-dir", log)
    assert aviaryctl("get", "/a", "-s", server.hosts).strip() == "new"
    server.kill()
    assert "--log-dir" in aviaryctl("snapshot", server.data, "--to", tmp_path / "backup", status=65)
    assert "--log-dir" in aviaryctl("repair", server.data, "--dry-run", status=(65, 74))


def test_an_undo_does_not_take_the_last_deletion_of_a_server_that_is_cut_off(tmp_path):
    with Cluster(tmp_path / "cluster", 3) as cluster, Aviary(tmp_path / "target") as target:
        one, two, three = cluster.start()
        create_and_delete(one, "old")
        for server in (two, three):
            server.stop()
        undo = ["restore-subtree", one.data, "/a", "--undo-delete", "-s", target.start().hosts]
        assert "cut off or behind" in aviaryctl(*undo, status=65)
        aviaryctl("get", "/a", "-s", target.hosts, status=66)


@pytest.mark.parametrize("end", [Aviary.stop, Aviary.kill])
def test_an_undo_does_not_take_the_last_deletion_of_a_member_that_is_down(tmp_path, end):
    with Cluster(tmp_path, 3) as cluster:
        one, two, _ = cluster.start()
        create_and_delete(one, "old")
        aviaryctl("create", "/later", "-s", one.hosts)
        end(one)
        create_and_delete(two, "new")
        said = aviaryctl("restore-subtree", one.data, "/a", "--undo-delete", "-s", two.hosts, status=65)
        assert "stopped member" in said
        aviaryctl("get", "/a", "-s", two.hosts, status=66)
        zxid = re.findall(r"--to-zxid (0x\w+)", said)[0]
        aviaryctl("restore-subtree", one.data, "/a", "--to-zxid", zxid, "-s", two.hosts)
        assert aviaryctl("get", "/a", "-s", two.hosts).strip() == "old"


def test_a_backup_job_on_a_stopped_member_fails_and_keeps_the_last_backup(tmp_path):
    with Cluster(tmp_path / "cluster", 3) as cluster:
        one, two, _ = cluster.start()
        backup = tmp_path / "backup"
        aviaryctl("create", "/before", "-s", one.hosts)
        aviaryctl("snapshot", one.data, "--to", backup)
        saved = backup.stat().st_ino
        assert one.stop() == 0
        cluster.leader()
        aviaryctl("create", "/after", "-s", two.hosts)
        for words in ([backup], ["-"], [backup, "--lossy"]):
            said = aviaryctl("snapshot", one.data, "--to", *words, status=69)
            assert "is stopped" in said and "--allow-stale" in said and "recover-quorum" in said
        assert backup.stat().st_ino == saved
        aviaryctl("snapshot", one.data, "--to", backup, "--allow-stale")
        assert {"/before", "/after"} & set(znodes(backup)) == {"/before"}


def test_one_directory_given_twice_is_no_majority(tmp_path):
    with Cluster(tmp_path / "cluster", 3) as cluster:
        one, _, _ = cluster.start()
    (tmp_path / "link").symlink_to(one.data)
    for twin in (one.data, tmp_path / "link"):
        said = aviaryctl("recover-quorum", one.data, twin, "--to", tmp_path / "merged", status=64)
        assert "each data directory once" in said
        assert not (tmp_path / "merged").exists()


def test_a_frozen_member_is_refused_instead_of_awaited(tmp_path):
    with Cluster(tmp_path, 3) as cluster, ThreadPoolExecutor() as pool:
        one, _, _ = cluster.start()
        one.pause()
        backup = pool.submit(aviaryctl, "snapshot", one.data, "--to", tmp_path / "backup", status=69)
        assert "no response within" in aviaryctl("store", "dump", one.data, status=65)
        assert "no response within" in backup.result()


@pytest.mark.parametrize("evidence", ["peers", "outdated"])
def test_an_old_copy_does_not_count_toward_a_majority(tmp_path, evidence):
    with Cluster(tmp_path / "cluster", 3) as cluster:
        one, two, three = cluster.start()
        three.stop()
        image = copy(three.data, tmp_path / "image")
        cluster.start(three)
        two.stop()
        aviaryctl("create", "/seen-by-one", "-s", one.hosts)
        cluster.start(two)
        one.stop()
        with kazoo(three) as client:
            client.create("/only-on-two-and-three")
        for server in (two, three):
            server.stop()
        if evidence == "outdated":
            (one.data / "peers").unlink()
            (image / "outdated").touch()
        recover = ["recover-quorum", one.data, image, "--to"]
        assert f"{image} does not count" in aviaryctl(*recover, tmp_path / "part", status=65)
        assert not aviaryctl_json(*recover, tmp_path / "part", "--lossy")["complete"]
        assert "/seen-by-one" in znodes(tmp_path / "part")
        assert aviaryctl_json(*recover, tmp_path / "whole", two.data)["complete"]
        assert "/only-on-two-and-three" in znodes(tmp_path / "whole")


@pytest.mark.parametrize("marker", ["outdated", "store/outvoted", "store/disputed", "store/undecided"])
def test_a_directory_that_its_peers_have_contradicted_is_no_complete_source(tmp_path, marker):
    with Cluster(tmp_path / "cluster", 3) as cluster:
        one, two, three = cluster.start()
        aviaryctl("create", "/a", "-s", one.hosts)
        aviaryctl("snapshot", one.data)
        for server in cluster:
            server.stop()
        aviaryctl("restore", one.data, tmp_path / "before")
        (one.data / marker).touch()
        reason = "old copy" if marker == "outdated" else "differs from a peer's"
        assert reason in aviaryctl("restore", one.data, tmp_path / "after", status=65)
        assert reason in aviaryctl("store", "dump", one.data, status=65)
        assert reason in aviaryctl("snapshot", one.data, "--to", tmp_path / "backup", "--allow-stale", status=65)
        assert "/a" in znodes(one.data, "--lossy")
        recover = ["recover-quorum", one.data, two.data, three.data, "--to"]
        assert aviaryctl_json(*recover, tmp_path / "from-another")["complete"]
        for server in (two, three):
            (server.data / marker).touch()
        assert reason in aviaryctl(*recover, tmp_path / "from-none", status=65)


def test_a_gap_hides_only_the_deletions_before_it(tmp_path):
    with Cluster(tmp_path / "cluster", 3) as cluster:
        one, two, _ = cluster.start()
        create_and_delete(one, "old")
        aviaryctl("create", "/lost-group", "-s", one.hosts)
        aviaryctl("snapshot", one.data)
        create_and_delete(one, "new")
        one.stop()
        segment = min((one.data / "log").glob("log-*"))
        content = bytearray(segment.read_bytes())
        block = content.index(b"/lost-group") // 4096 * 4096
        content[block : block + 4096] = b"\xff" * 4096
        segment.write_bytes(content)
        undo = ["restore-subtree", one.data, "--undo-delete", "--lossy", "-s", two.hosts]
        assert "may hide" in aviaryctl(*undo, "/lost-group", status=73)
        aviaryctl(*undo, "/a")
        assert aviaryctl("get", "/a", "-s", two.hosts).strip() == "new"


@pytest.mark.parametrize("lose", [Path.unlink, lambda file: file.write_text("corrupt")], ids=["deleted", "corrupt"])
def test_a_standalone_directory_is_restored_without_its_identity_files(server, tmp_path, lose):
    aviaryctl("create", "/in-store", "-s", server.start().hosts)
    server.stop()
    aviaryctl("create", "/in-log", "-s", server.start().hosts)
    server.kill()
    for file in list(server.data.glob("identity*")):
        lose(file)
    server.refuse(status=65)
    if lose is Path.unlink:
        assert f"aviaryctl restore {server.data}" in aviaryctl("repair", server.data, status=73)
    with Aviary(tmp_path / "new") as new, Aviary(tmp_path / "other") as other:
        other.start()
        for number in range(10):
            aviaryctl("create", f"/other-{number}", "-s", other.hosts)
        other.stop()
        aviaryctl("restore", server.data, new.data, "--source-log-dir", other.data / "log", status=(65, 73))
        aviaryctl("restore", server.data, new.data)
        assert {"in-store", "in-log"} <= set(aviaryctl("ls", "/", "-s", new.start().hosts).split())


def test_a_member_without_identity_files_is_not_taken_for_a_standalone_server(tmp_path):
    with Cluster(tmp_path / "cluster", 3) as cluster:
        one, _, _ = cluster.start()
        one.stop()
        for file in list(one.data.glob("identity*")):
            file.unlink()
        assert "rejoin" in aviaryctl("restore", one.data, tmp_path / "new", status=73)


def test_a_member_that_cannot_confirm_its_state_is_no_complete_source(tmp_path):
    """Without its control socket, a server looks like an embedded replica."""
    with Cluster(tmp_path / "cluster", 3) as cluster, Aviary(tmp_path / "standalone") as standalone:
        one, _, _ = cluster.start()
        for server in (one, standalone.start()):
            create_and_delete(server, "old")
            aviaryctl("create", "/b", "-s", server.hosts)
            shutil.rmtree(server.data / "control")
        backup = tmp_path / "backup"
        assert "opensControlSocket" in aviaryctl("snapshot", one.data, "--to", backup, status=69)
        assert not backup.exists()
        aviaryctl("snapshot", one.data, "--to", backup, "--allow-stale")
        assert "/b" in znodes(backup)
        restore = ["restore-subtree", one.data, "-s", standalone.hosts]
        for words in (["store", "dump", one.data], [*restore, "/a", "--undo-delete"], [*restore, "/b", "--into", "/c"]):
            assert "opensControlSocket" in aviaryctl(*words, status=65)
            assert "LOST" in aviaryctl(*words, "--lossy")
        aviaryctl("snapshot", standalone.data, "--to", tmp_path / "standalone-backup")
        assert "/b" in aviaryctl("store", "dump", standalone.data)


def test_zookeeper_files_without_a_list_of_voters_need_the_configuration(server, tmp_path):
    """An export has no such list, like the files of ZooKeeper 3.4."""
    aviaryctl("create", "/a", "-s", server.start().hosts)
    server.stop()
    sources = [tmp_path / f"zk{number}" for number in range(1, 5)]
    for number, source in enumerate(sources, 1):
        aviaryctl("export-zookeeper", server.data, source)
        (source / "myid").write_text(f"{number}\n")
        for name in ("currentEpoch", "acceptedEpoch"):
            (source / "version-2" / name).write_text("1")
    lines = [f"server.{number}=zk{number}.invalid:2888:3888" for number in range(1, 7)]
    lines[3] += ":observer"
    (tmp_path / "zoo.cfg").write_text("\n".join(["dataDir=/absent", "clientPort=2181", *lines]))
    (tmp_path / "standalone.cfg").write_text("dataDir=/absent\nclientPort=2181\n")

    def run(chosen: list[Path], *options: str, status: int = 0) -> str:
        logs = [word for source in chosen for word in ("--zookeeper-log-dir", source)]
        return aviaryctl("import-zookeeper", *chosen, "new", *logs, *options, cwd=tmp_path, status=status)

    assert "--voters-from" in run(sources[:2], status=65)
    assert "from 2 of 5 voters" in run(sources[1:], "--voters-from", "zoo.cfg", status=65)
    assert "standalone" in run(sources[:3], "--voters-from", "standalone.cfg", status=73)
    (sources[0] / "version-2/currentEpoch").rename(tmp_path / "epoch")
    assert "from 1 of 5 voters" in run(sources[:1], "--voters-from", "zoo.cfg", status=65)
    (tmp_path / "epoch").rename(sources[0] / "version-2/currentEpoch")
    run(sources[:3], "--voters-from", "zoo.cfg")
    assert "/a" in znodes(tmp_path / "new")
