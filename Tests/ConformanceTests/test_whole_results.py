"""A recovery tool that succeeds has given the whole result, and has touched only what it was asked to."""

import gzip
import os
import shutil
import subprocess
import tarfile
import time
import urllib.error
import urllib.request

import pytest

from support.cluster import Cluster
from support.control import UNPRIVILEGED, aviaryctl, aviaryctl_json, superuser, znodes
from support.expiry import open_session
from support.server import Aviary, free_port, wait_until
from support.wire import multi_check, multi_create, multi_set

USAGE, DAMAGED, UNUSABLE = 64, 65, 73


def create(server, *paths: str):
    with open_session(server) as wire:
        assert all(wire.create(path, b"kept").error == 0 for path in paths)
        wire.close_session()


def test_a_crashed_member_gives_no_tree_without_its_undecided_slots(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        leader = cluster.start().leader()
        create(leader, "/acknowledged")
        assert "/acknowledged" in znodes(leader.data)
        with open_session(leader) as wire:
            for follower in cluster.followers():
                follower.pause()
            wire.submit(*multi_create("/undecided"))
            segments = list(leader.data.glob("log/log-*"))
            wait_until(lambda: any(b"/undecided" in file.read_bytes() for file in segments), 10, "it is logged")
            assert "a server that has a quorum" in aviaryctl("store", "dump", leader.data, status=DAMAGED)
            aviaryctl("store", "get", leader.data, "/")
            leader.kill()
    data, target = leader.data, tmp_path / "target"
    for words in (
        ["snapshot", data, "--to", target, "--allow-stale"], ["restore", data, target],
        ["export-zookeeper", data, target], ["store", "dump", data],
    ):
        said = aviaryctl(*words, status=DAMAGED)
        assert "recover-quorum" in said and "--lossy" in said and "/acknowledged" not in said
        assert not target.exists()
        assert "LOST: the writes in slot" in aviaryctl(*words, "--lossy")
        shutil.rmtree(target, ignore_errors=True)
        target.unlink(missing_ok=True)


def test_a_member_that_runs_without_a_quorum_gives_no_dump(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        leader = cluster.start().leader()
        behind, other = cluster.followers()
        assert behind.stop() == 0
        assert "when this member stopped" in aviaryctl("store", "dump", behind.data)
        create(leader, "/acknowledged")
        leader.kill()
        other.kill()
        behind.launch()
        wait_until((behind.data / "control/socket").exists, 30, "the server runs")
        assert "a server that has a quorum" in aviaryctl("store", "dump", behind.data, status=DAMAGED)


def test_an_offline_edit_leaves_the_retention_alone(server):
    create(server.start(), "/app")
    assert server.stop() == 0
    before = (server.data / "retention").read_text()
    aviaryctl("edit", "set", server.data, "/app", "edited")
    assert (server.data / "retention").read_text() == before


@pytest.mark.parametrize("has_journal", [True, False])
def test_a_lossy_repair_lists_the_writes_that_depend_on_a_lost_one(server, has_journal):
    create(server.start(), "/version")
    with open_session(server) as wire:
        for number in range(30):
            writes = multi_check("/version", number), multi_set("/version", b""), multi_create(f"/step-{number:02}")
            assert all(result[0] != -1 for result in wire.multi(*writes).body)
        assert wire.create("/version").error != 0
    assert server.stop() == 0
    for name in ("store", "snapshots", *([] if has_journal else ["journal"])):
        shutil.rmtree(server.data / name)
    segment = min(server.data.glob("log/log-*"))
    segment.write_bytes(segment.read_bytes().replace(b"/step-09", b"/STEP-09"))
    planned = aviaryctl_json("repair", server.data, "--lossy", "--dry-run", status=DAMAGED)["lost"]
    lost = aviaryctl_json("repair", server.data, "--lossy")["lost"]
    kept = [path for path in znodes(server.data) if path.startswith("/step-")]
    # Without the journal, the create that had failed is listed too.
    assert planned == lost and len(kept) == 9 and len(lost) == 30 - len(kept) + (not has_journal)


def test_a_dump_that_is_cut_off_does_not_import(server, tmp_path):
    create(server.start(), *(f"/{number:0200}" for number in range(2_000)))
    assert server.stop() == 0
    command = [Aviary.find().with_name("aviaryctl"), "store", "dump", server.data, "--json"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as dump:
        part = dump.stdout.read(1)
        # It now waits in a write that the pipe cannot hold.
        dump.kill()
        part += dump.stdout.read()
    assert "invalid znode" in aviaryctl("import", "-", tmp_path / "new", input=part.decode(), status=DAMAGED)
    aviaryctl("import", "-", tmp_path / "new", input=aviaryctl("store", "dump", server.data, "--json"))
    assert len(znodes(tmp_path / "new")) == len(znodes(server.data))


def test_an_undo_after_separate_deletes_names_both_points(server):
    children = [f"/config/{number}" for number in range(8)]
    create(server.start(), "/config", *children)
    for path in [*children, "/config"]:
        aviaryctl("rm", path, "-s", server.hosts)
    said = aviaryctl("restore-subtree", server.data, "/config", "--undo-delete", status=1)
    zxid = said.partition(" to undo them all")[0].split()[-1]
    assert "9 created" in aviaryctl("restore-subtree", server.data, "/config", "--to-zxid", zxid)


def test_a_subtree_is_restored_only_to_the_owner_of_its_directory(server, tmp_path):
    create(server.start(), "/config")
    aviaryctl("snapshot", server.data, "--to", tmp_path / "backup")
    aviaryctl("rm", "/config", "-s", server.hosts)
    assert "--server" in aviaryctl("restore-subtree", tmp_path / "backup", "/config", status=USAGE)
    assert "1 created" in aviaryctl("restore-subtree", server.data, "/config", "--undo-delete")
    assert server.stop() == 0
    assert "--server" in aviaryctl("restore-subtree", server.data, "/config", status=USAGE)


@pytest.mark.parametrize("is_running", [True, False])
def test_a_backup_replaces_only_an_earlier_one_of_its_cluster(server, tmp_path, is_running):
    backup = tmp_path / "today"
    for path in ("/first", "/second"):
        create(server if server.is_running else server.start(), path)
        aviaryctl("snapshot", server.data, "--to", backup)
    assert "later writes" in aviaryctl("snapshot", server.data, "--to", backup, "--to-zxid", 2, status=UNUSABLE)
    server.kill()
    shutil.rmtree(server.data)
    create(server.start(), "/other")
    if not is_running:
        server.stop()
    assert "another cluster" in aviaryctl("snapshot", server.data, "--to", backup, status=UNUSABLE)
    assert "/second" in znodes(backup)


def test_a_server_without_a_quorum_refuses_a_download(tmp_path):
    with Cluster(tmp_path, 3, settings={"admin.enableServer": "true"}) as cluster:
        superuser(tmp_path, *cluster)
        for server in cluster:
            server.settings["admin.serverPort"] = free_port()
        first, *others = cluster.start()
        url = f"http://127.0.0.1:{first.settings['admin.serverPort']}/commands/snapshot"
        request = urllib.request.Request(url, headers={"Authorization": "digest ops:a long password"})
        download = urllib.request.build_opener(urllib.request.ProxyHandler({})).open
        download(request, timeout=60).close()
        for server in others:
            server.kill()
        with pytest.raises(urllib.error.HTTPError, match="503"):
            download(request, timeout=60)


def test_an_inspection_changes_nothing_and_needs_no_write_access(server, tmp_path):
    def contents():
        return {path: path.read_bytes() for path in server.data.rglob("*") if path.is_file()}

    create(server.start(), "/app")
    server.kill()
    before = contents()
    commands = [["inspect", server.data], ["verify", server.data], ["store", "get", server.data, "/app"]]
    for words in commands:
        aviaryctl(*words)
    assert contents() == before
    subprocess.run(["chmod", "-R", "a-w", server.data], check=True)
    for words in [*commands, ["restore", server.data, tmp_path / "new"]]:
        aviaryctl(*words, wrapper=UNPRIVILEGED)
    subprocess.run(["chmod", "-R", "u+w", server.data], check=True)


def test_arguments_are_read_as_meant_or_refused(server):
    create(server.start(), "/app")
    latin = os.fsdecode(b"Z\xfcrich")
    aviaryctl("set", "/app", latin, "-s", server.hosts)
    with open_session(server) as wire:
        assert wire.get("/app").body[0] == b"Z\xfcrich"
    assert "not UTF-8" in aviaryctl("create", f"/{latin}", latin, "-s", server.hosts, status=USAGE)
    later = time.time() + 60
    for text in (int(later), int(later * 1000), time.strftime("%Y-%m-%d %H:%M:%S,123", time.gmtime(later))):
        assert "/app" in aviaryctl("log", "dump", server.data, "--until", text)
    for text in ("20270105120000", "2027010512", "Tue Jan  5 12:00:00 UTC 2027"):
        assert "date -Iseconds" in aviaryctl("log", "dump", server.data, "--until", text, status=USAGE)


def test_one_snapshot_file_of_zookeeper_imports(server, tmp_path):
    create(server.start(), "/app")
    assert server.stop() == 0
    exported = aviaryctl_json("export-zookeeper", server.data, tmp_path / "exported")["file"]
    backup = shutil.copy(exported, tmp_path / "monday")
    (tmp_path / "tuesday").write_bytes(gzip.compress(backup.read_bytes()))
    for name in ("monday", "tuesday"):
        made = aviaryctl_json("import-zookeeper", tmp_path / name, tmp_path / f"from-{name}")
        assert made["first_zxid"] > made["last_zxid"] + 2**32, "ZooKeeper went on after its backup"
        assert znodes(tmp_path / f"from-{name}")["/app"] == znodes(server.data)["/app"]
    assert "dataDir" in aviaryctl("import-zookeeper", exported, tmp_path / "alone", status=UNUSABLE)


@pytest.mark.parametrize(
    "contents, kind",
    [
        (gzip.compress(b"x", mtime=0), "gzip"),
        (b'{"error": 1}', "error page"),
        (tarfile.TarInfo("a").tobuf(), "tar archive"),
    ],
    ids=["gzip", "page", "tar"],
)
def test_a_file_that_is_no_snapshot_is_named(tmp_path, contents, kind):
    (tmp_path / "today").write_bytes(contents)
    assert kind in aviaryctl("restore", tmp_path / "today", tmp_path / "new", status=DAMAGED)
