"""`import-zookeeper --follow`, its check and its cutover, against real ZooKeeper servers."""

import concurrent.futures
import json
import random
import shutil
import threading
import time

import pytest

from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl, aviaryctl_json
from support.ensemble import Follower, Move, write_snapshot
from support.server import Aviary, ZooKeeper, wait_until
from support.wire import EPHEMERAL, Op, Wire, create_body
from test_zookeeper_data import write, znodes


def connect(server) -> Wire:
    wire = Wire(server.port, seconds=60)
    wire.opened = wire.connect(timeout=180_000)
    return wire


def test_the_cutover_adds_what_the_copy_lacks_or_refuses(tmp_path):
    with Move(tmp_path, 3) as move:
        leader = move.start_zookeeper()
        first, lagging, third = sorted(move.followers, key=lambda follower: follower.old is not leader)
        with connect(leader) as wire:
            first.launch().wait_for(zxid=wire.create("/early").zxid)
            third.launch().wait_for()
            assert b"still running" in first.run("tail-zookeeper", status=1).stderr
            lagging.old.kill()
            assert "still running" in first.refusal(lagging.tail())
            # Reports come once a second, as do checkpoints.
            for _ in range(3):
                first.wait_for(zxid=wire.set("/early", b"").zxid)
            first.kill()
            assert "aviaryctl cutover" in first.new.refuse()
            for number in range(12):
                last = wire.create(f"/late-{number}", bytes(100_000), flags=EPHEMERAL).zxid
            third.wait_for(zxid=last)
        leader.kill()
        third.old.kill()
        behind, ahead = lagging.tail(), third.tail()
        assert "resumes its copy" in first.refusal(behind, ahead, status=69)
        first.launch().wait_for("disconnected", zxid=1)
        assert "tails of 2 voters are needed" in first.refusal(ahead, ahead)
        assert "truncated or corrupt" in first.refusal(behind, ahead[:-1], status=65)
        assert "larger --megabytes" in first.refusal(behind, third.tail("--megabytes", "1"))
        resumed, current = first.cut_over(behind, ahead), third.cut_over(ahead, behind)
        assert resumed["transactions"] >= 12 and current["transactions"] == 0
        assert (resumed["last_zxid"], resumed["base"]) == (last, current["base"])
        aviaryctl("verify", first.new.data)

        # The machine without a copy joins with an empty directory.
        first.new.options = ["--initialize"]
        move.new.start(first.new, third.new).start(lagging.new)
        move.new.wait_until_equal()
        with connect(lagging.new) as reader:
            assert reader.exists("/late-11").body.ephemeral_owner == wire.opened.session_id

        made = aviaryctl_json("import-zookeeper", lagging.old.data, third.old.data, tmp_path / "offline")
        assert (made["source"], made["last_zxid"]) == (str(third.old.data), last)
        twice = (leader.data, f"{leader.data}/", tmp_path / "twice")
        assert "each dataDir once" in aviaryctl("import-zookeeper", *twice, status=64)
        one = ("import-zookeeper", lagging.old.data, tmp_path / "one")
        assert "--lossy" in aviaryctl(*one, status=65) and "LOST" in aviaryctl(*one, "--lossy")


def test_following_over_tls_survives_elections_and_a_truncation(tmp_path, keys):
    settings = {
        "sslQuorum": "true",
        "ssl.quorum.keyStore.location": keys.server() / "key.pem",
        "ssl.quorum.trustStore.location": keys.trust,
    }
    with Move(tmp_path, 1, "3.9", settings) as move:
        member, (follower,) = move.start_zookeeper(), move.followers
        follower.launch().wait_for()
        with connect(member) as wire:
            write(wire, seed=1, count=300)
            shutil.copytree(member.data, tmp_path / "earlier")
        member.kill()
        stale = follower.tail()
        with connect(move.start_zookeeper()) as wire:
            status = follower.wait_for(zxid=wire.create("/dropped").zxid)
            assert (status["snapshots"], status["digest"], status["zxid"] >> 32) == (1, "matches", 2)
        member.kill()
        shutil.rmtree(member.data)
        shutil.copytree(tmp_path / "earlier", member.data)
        move.start_zookeeper()
        follower.wait_for_output("truncated its history", '"following".*"snapshots": 2', seconds=60)
        assert (member.data / "version-2/acceptedEpoch").read_text() == "2", "the follower's epoch has no influence"
        before = znodes(member.port)
        member.kill()
        assert "has run since" in follower.refusal(stale)
        follower.cut_over(follower.tail())
        follower.new.launch().wait_for_output("serving ", seconds=60)
        assert znodes(member.port) == before and "/dropped" not in before


def churn(server, stopped: threading.Event):
    """Reuses a few paths all over the tree, so that a snapshot mixes their states."""
    choice = random.Random(3)
    while not stopped.is_set():
        with connect(server) as wire:
            for _ in range(20):
                parent = f"/bulk/{choice.randrange(30)}/p"
                path, data = choice.choice([parent, parent + "/c"]), choice.randbytes(choice.choice([3, 3_000]))
                wire.delete(path)
                wire.create(path, data, flags=choice.choice([0, 0, EPHEMERAL]))
                wire.set(parent, data)
                wire.set_acl(path, [(31, "world", "anyone"), (1, "ip", f"10.0.0.{choice.randrange(256)}")])
            wire.close_session()


@pytest.mark.campaign
def test_copies_from_different_fuzzy_snapshots_are_equal(tmp_path):
    # ZooKeeper 3.8.0 can leave a write of its only client unanswered (ZOOKEEPER-4537).
    with Move(tmp_path, 1, "3.9") as move, concurrent.futures.ThreadPoolExecutor() as pool:
        member, stopped = move.start_zookeeper(write_snapshot(tmp_path, 30_000)), threading.Event()
        move.followers += [Follower(member, Aviary(tmp_path / name)) for name in "ab"]
        writer = pool.submit(churn, member, stopped)
        try:
            for follower in move.followers:
                assert follower.launch().wait_for()["digest"] == "matches"
        finally:
            stopped.set()
        writer.result()
        member.kill()
        assert len({follower.cut_over(follower.tail())["base"] for follower in move.followers}) == 1
        aviaryctl("verify", move.followers[1].new.data)


def test_a_reconfiguration_changes_the_quorum_of_the_cutover(tmp_path):
    with Move(tmp_path, 2, settings={"reconfigEnabled": "true", "skipACL": "yes"}) as move:
        leader = move.start_zookeeper()
        kept, removed = sorted(move.followers, key=lambda follower: follower.old is not leader)
        kept.launch().wait_for()
        with kazoo(leader) as client:
            client.reconfig(None, str(removed.old.number), None)
            status = kept.wait_for(zxid=client.set("/", b"later").mzxid)
            assert (status["snapshots"], status["digest"]) == (1, "matches")
        leader.kill()
        removed.old.kill()
        assert kept.cut_over(kept.tail())["server"] == leader.number


def test_a_standalone_server_is_followed_and_checked(tmp_path):
    with (
        ZooKeeper(tmp_path / "zookeeper") as old,
        Aviary(tmp_path / "aviary", old.port) as new,
        Follower(old, new) as follower,
        Follower(old, Aviary(tmp_path / "late")) as late,
    ):
        provider = "org.apache.zookeeper.server.auth.KeyAuthenticationProvider"
        old.settings = {"snapCount": 100, "preAllocSize": 64, "authProvider.1": provider, "maxSessionTimeout": 180_000}
        with connect(old.start()) as wire:
            follower.launch().wait_for()
            for name in ("", "/zookeeper_limits", "/zookeeper_stats"):
                wire.create(f"/zookeeper/quota/top{name}", b"count=9999,bytes=-1")
            write(wire, seed=2, count=500)
            late.launch().wait_for()
            wire.create("/custom", acl=[(31, "key", "1")])
            long = "/" + "n" * 40_000
            wire.create(long)
            follower.wait_for(zxid=wire.create(long * 2).zxid)
            found = json.loads(follower.run("check-zookeeper", "--json", "-D", "jute.maxbuffer=4096", status=1).stdout)
            for text in ("authProvider.1", '/custom: an ACL entry with the scheme "key"', "65535 bytes", "jute.max"):
                assert text in "\n".join(found["problems"])
            for text in ("ignoring preAllocSize", "jute.maxbuffer is a system property"):
                assert text in "\n".join(found["notes"])
        old.kill()
        assert "invalid znode path" in follower.refusal(follower.tail(), status=65)
        with connect(old.start()) as wire:
            wire.delete(long * 2)
            assert follower.wait_for(zxid=wire.delete("/custom").zxid)["digest"] == "matches"
            wire.create("/top/last", b"counted")
        before = znodes(old.port)
        old.kill()
        assert follower.cut_over(follower.tail())["base"] == late.cut_over(late.tail())["base"]
        assert b"1 problems" in follower.run("check-zookeeper", status=1).stdout
        assert znodes(new.start().port) == before
        with Wire(new.port) as again:
            assert again.attach(wire.opened).session_id == wire.opened.session_id


@pytest.mark.parametrize("has_quota", [False, True])
def test_skip_acl_and_short_sessions_survive_both_imports(tmp_path, has_quota):
    with (
        ZooKeeper(tmp_path / "zookeeper") as old,
        Aviary(tmp_path / "followed") as followed,
        Aviary(tmp_path / "offline") as offline,
        Follower(old, followed) as follower,
    ):
        old.start()
        follower.launch().wait_for()
        with Wire(old.port) as wire:
            session = wire.connect(timeout=4_000)
            wire.create("/private", acl=[(31, "digest", "app:hash")])
            for name in ("", "/zookeeper_limits", "/zookeeper_stats") * has_quota:
                wire.create(f"/zookeeper/quota/private{name}", b"count=9,bytes=-1")
        old.kill()
        expiry = time.monotonic() + 4
        follower.cut_over(follower.tail())
        aviaryctl("import-zookeeper", old.data, offline.data)
        time.sleep(max(expiry - time.monotonic(), 0))
        for server in (followed, offline):
            server.settings["skipACL"] = "yes"
            with Wire(server.start().port) as wire:
                assert wire.attach(session).session_id == session.session_id
                assert wire.set("/private", b"open").error == 0


def test_an_export_reports_writes_that_may_have_been_committed(tmp_path):
    with Cluster(tmp_path, 2) as cluster, connect(leader := cluster.start().leader()) as wire:
        assert wire.create("/acknowledged").error == 0
        cluster.followers()[0].pause()
        wire.submit(Op.CREATE, create_body("/undecided"))
        wait_until(lambda: leader.mode != "leader", 30, "the leader misses its quorum")
        leader.kill()
        assert "recover-quorum" in aviaryctl("export-zookeeper", leader.data, tmp_path / "export", status=65)


def test_quorum_sasl_is_refused_with_a_remedy(tmp_path):
    (tmp_path / "zoo.cfg").write_text("quorum.auth.serverRequireSasl=true\n")
    assert "rolling restart" in aviaryctl(
        "import-zookeeper", "--follow", tmp_path / "zoo.cfg", tmp_path / "d", status=64
    )


@pytest.mark.parametrize("is_trial", [False, True])
def test_only_a_trial_derives_session_passwords(tmp_path, is_trial):
    with Aviary(tmp_path) as server:
        server.settings |= {"aviary.zookeeperSessionPasswords": "true"} if is_trial else {}
        with connect(server.start()) as wire, Wire(server.port) as again:
            assert again.attach(wire.opened).session_id == wire.opened.session_id
        server.stop()
        assert ("take it over" in server.output) == is_trial
        written = aviaryctl_json("export-zookeeper", server.data, tmp_path / "export")
        assert (written["sessions"], written["ended_sessions"]) == (is_trial, not is_trial)
