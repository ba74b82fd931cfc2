"""Release 0.2 has another TLS library, and ignores some settings that this version honors."""

import pathlib
import shutil
import subprocess

import pytest

from support.clients import kazoo
from support.cluster import Cluster
from support.control import aviaryctl
from support.server import wait_until
from support.wire import Op, Wire


@pytest.fixture
def former(request):
    return pathlib.Path(request.config.getoption("--former")).resolve()


def test_upgrade_and_rollback_with_tls_and_a_secret(former, keys, tmp_path):
    """At every step all three servers are connected, and the restarted one has every write."""
    secret = tmp_path / "secret"
    secret.write_text("0123456789abcdef")
    secret.chmod(0o600)
    with Cluster(tmp_path, 3, settings={"sslQuorum": "true", "aviary.peerSecretFile": secret}) as cluster:
        for replica in cluster:
            replica.settings["aviary.tlsDirectory"] = keys.server(replica.number)
            replica.program = former
        cluster.start()
        one, two, three = cluster
        steps = [(one, None), (two, None), (one, former), (two, former), (three, None), (one, None), (two, None)]
        for step, (replica, program) in enumerate(steps):
            assert replica.stop() == 0
            replica.program = program
            cluster.start(replica)
            wait_until(lambda: cluster.leader().figure("synced_followers") == 2, 20, "all three are connected")
            with kazoo(replica) as client:
                client.create(f"/steps/{step}", makepath=True)
                assert len(client.get_children("/steps")) == step + 1
        cluster.check_no_crash()


def test_ignored_settings_of_the_former_server_lock_no_client_out(former, server):
    server.settings |= {"DigestAuthenticationProvider.digestAlg": "SHA-256", "skipACL": "yes"}
    for step, program in enumerate((former, server.find(), former)):
        server.find = lambda program=program: program
        with Wire(server.start().port) as owner, Wire(server.port) as other:
            owner.connect(), other.connect()
            owner.auth("digest", b"app:secret")
            assert owner.create(f"/{step}", acl=[(31, "auth", "")]).error == 0
            assert [owner.get(f"/{made}").error for made in range(step + 1)] == [0] * (step + 1)
            assert other.get("/0").error == -102
        assert server.stop() == 0


def test_skip_acl_needs_the_opt_in_and_the_last_upgrade(former, tmp_path):
    def upgrade(replica, settings):
        assert replica.stop() == 0
        replica.program = None
        replica.settings |= settings
        replica.cluster.start(replica)

    def write_error(replica):
        with Wire(replica.port) as wire:
            wire.connect()
            wire.create("/private", acl=[(31, "digest", "app:hash")])
            return wire.set("/private", b"").error

    with Cluster(tmp_path, 3) as cluster:
        for replica in cluster:
            replica.program = former
        assert write_error(cluster.start()[1]) == -102
        for number in (1, 2):
            upgrade(cluster[number], {"skipACL": "yes", "aviary.allowSkipACL": "true"})
        cluster[1].wait_for_output("skipACL=yes is not active")
        assert [write_error(replica) for replica in cluster] == [-102] * 3
        for replica in cluster:
            upgrade(replica, {"skipACL": "yes", "aviary.allowSkipACL": "false"})
        cluster[1].wait_for_output("command version activated")
        assert [write_error(replica) for replica in cluster] == [-102] * 3
        for replica in cluster:
            upgrade(replica, {"aviary.allowSkipACL": "true"})
        wait_until(lambda: [write_error(replica) for replica in cluster] == [0] * 3, 20, "ACL checks are skipped")
        cluster.check_no_crash()


def test_the_former_server_accepts_a_new_password_hash(former, server, tmp_path):
    users = tmp_path / "users"
    aviaryctl("user", "add", users, "app", input="secret\n")
    server.settings["aviary.usersFile"] = users
    server.find = lambda: former
    with Wire(server.start().port) as wire:
        wire.connect()
        wire.auth("digest", b"app:secret")
        assert ("user", "app") in wire.call(Op.WHO_AM_I).body


@pytest.mark.parametrize("begins_with_former", [True, False])
def test_one_static_line_survives_upgrade_and_rollback(former, tmp_path, begins_with_former):
    """The directory keeps the mode that its first start chose."""
    with Cluster(tmp_path, 1, settings={"reconfigEnabled": "true", "standaloneEnabled": "false"}) as cluster:
        server = cluster[1]
        mode, programs = ("standalone", [former, None, former]) if begins_with_former else ("leader", [None, None])
        for step, program in enumerate(programs):
            server.program = program
            server.launch()
            wait_until(lambda: server.mode == mode, 20, f"it serves as {mode}")
            with kazoo(server) as client:
                client.create(f"/steps/{step}", makepath=True)
                assert len(client.get_children("/steps")) == step + 1
            assert server.stop() == 0
        if not begins_with_former:
            # Every member of this cluster of one was upgraded, which ends the option of a rollback.
            server.program = former
            assert "holds commands of version" in server.refuse()


@pytest.mark.parametrize("line", ["4=127.0.0.1:1:2:observer;;3", "4=0.0.0.0:1:2:observer;3"])
def test_new_forms_of_server_lines_wait_for_the_last_upgrade(former, tmp_path, line):
    with Cluster(tmp_path, 3) as cluster:
        one, _, three = cluster
        three.program = former
        cluster.start()

        def is_refused():
            return "upgrade and start server 3" in aviaryctl("cluster", "add", one.data, line, status=1)

        wait_until(is_refused, 20, "the old server is named")
        assert three.stop() == 0
        assert is_refused()
        three.program = None
        cluster.start(three)
        wait_until(lambda: "4 joins" in aviaryctl("cluster", "add", one.data, line, status=(0, 1)), 20, "it joins")
        cluster.check_no_crash()


@pytest.mark.parametrize("is_upgrade", [True, False])
def test_a_restored_server_changes_its_release_during_the_bootstrap(former, server, tmp_path, is_upgrade):
    server.find = lambda: former
    aviaryctl("create", "/kept", "-s", server.start().hosts)
    aviaryctl("snapshot", server.data, "--to", tmp_path / "backup")
    with Cluster(tmp_path, 3) as cluster:
        for replica in cluster:
            replica.program = former if is_upgrade else None
            tool = (replica.program or replica.find()).with_name("aviaryctl")
            subprocess.run([tool, "restore", tmp_path / "backup", replica.data], check=True, timeout=120)
        late = cluster[3]
        # The copy is the state of a server that greeted its peers, and crashed before it wrote the bootstrap record.
        late.launch()
        wait_until(lambda: "replica 3" in (late.data / "identity").read_text(), 20, "the directory is prepared")
        late.kill()
        shutil.copytree(late.data, tmp_path / "copy", ignore=shutil.ignore_patterns("control"))
        cluster.start()
        for replica in cluster:
            replica.kill()
        shutil.rmtree(late.data)
        (tmp_path / "copy").rename(late.data)
        cluster.start(cluster[1], cluster[2])
        if not is_upgrade:
            late.program = former
            assert "identity" in late.refuse()
        late.program = None
        cluster.start(late)
        with kazoo(late) as writer, kazoo(cluster[1]) as reader:
            stat = writer.create("/new", include_data=True)[1]
            reader.sync("/")
            assert reader.exists("/new") == stat
