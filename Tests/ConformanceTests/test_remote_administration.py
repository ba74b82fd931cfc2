"""aviaryctl operates a server over its client port."""

import random
import re

import pytest

from support.cluster import Cluster
from support.control import aviaryctl, aviaryctl_json, superuser, znodes
from support.expiry import open_session
from support.jute import Reader, Writer
from support.server import wait_until
from support.wire import Closed, Wire
from test_busy_clients import ADMINISTER, own_the_root

NO_AUTH = -102
COMMANDS = ["status", "cluster", "jobs", "compact", "scrub", "snapshot", "finalize", "drain", "rebalance", "reload"]
COMMANDS += ["change-cluster", "discard-torn-writes", "move-lead"]


def admin_connection(server, login=None) -> Wire:
    wire = Wire(server.port, seconds=60)
    wire.connect(version=ADMINISTER)
    if login:
        assert wire.auth("digest", login).error == 0
    return wire


def administer(wire, *lines):
    return wire.call(ADMINISTER, Writer().string("\n".join(["aviary-control 1", *lines, "", ""])).bytes)


def test_jobs_and_snapshots_are_audited(server, tmp_path):
    remote = ["--server", server.hosts, *superuser(tmp_path, server)]
    server.settings["audit.enable"] = "true"
    with open_session(server.start()) as wire:
        for number in range(3):
            assert wire.create(f"/n{number}", random.Random(number).randbytes(600_000)).error == 0
    assert aviaryctl_json("compact", *remote)["after_bytes"] > 1_800_000
    assert aviaryctl_json("scrub", *remote) == {"findings": []}
    backup = tmp_path / "backup"
    assert aviaryctl_json("snapshot", *remote, "--to", backup)["bytes"] == backup.stat().st_size > 1_800_000
    assert {"/n0", "/n1", "/n2"} <= set(znodes(backup))
    assert "no scrub is running" in aviaryctl("jobs", *remote, "--cancel", "scrub", status=1)
    for command, result in {"compact": "success", "scrub": "success", "snapshot": "success", "jobs": "failure"}.items():
        server.wait_for_output(f"command={command} ip=127.0.0.1 operation=admin result={result} user=user:ops")
    for mistake in ([], [server.data, *remote], ["--server", f"{server.hosts},{server.hosts}"]):
        aviaryctl("compact", *mistake, status=64)
    aviaryctl("snapshot", *remote, "--to", backup, "--to-zxid", 1, status=64)


@pytest.mark.smoke
def test_only_a_superuser_is_served(server, tmp_path):
    superuser(tmp_path, server)
    server.settings |= {"audit.enable": "true", "aviary.rootOwnersAdminister": "true"}
    owner = own_the_root(server.start(), tmp_path)
    assert "only a superuser" in aviaryctl(
        "snapshot", "-s", server.hosts, *owner, "--to", tmp_path / "backup", status=1
    )
    for login in (None, b"owner:secret", b"super:guess"):
        with admin_connection(server, login) as wire:
            assert {administer(wire, f"command {command}").error for command in COMMANDS} == {NO_AUTH}
    with admin_connection(server, b"ops:a long password") as ops, admin_connection(server, b"owner:secret") as other:
        assert {reply.error for reply in (ops.get("/"), ops.children("/"), ops.create("/n"), ops.sync("/"))} == {
            NO_AUTH
        }
        assert b"cannot name a path" in administer(ops, "command snapshot", f"path {tmp_path}/backup").rest
        assert administer(ops, "command snapshot", "stream yes").rest == b"\0\0\0\x19aviary-control 1\ncall 1\n\n"
        assert administer(other, "command result", "call 1").rest == (
            b"\0\0\0\x4eaviary-control 1\nfailure the call is unknown, or has stalled for ten minutes\n\n\0\0\0\0"
        )

        def chunk():
            reader = Reader(administer(ops, "command result", "call 1").rest)
            assert reader.string() == "aviary-control 1\ncall 1\n\n"
            return reader.buffer()

        assert wait_until(chunk, 60, "the snapshot") == max((server.data / "snapshots").iterdir()).read_bytes()
        for _ in range(1000):
            assert administer(other, "command scrub").error == NO_AUTH
    assert not (tmp_path / "backup").exists()
    assert server.stop() == 0
    assert len(re.findall("command=compact .*result=refused", server.output)) == 3
    assert server.output.count("result=refused") < 500
    assert re.search("command=snapshot .*result=refused user=user:ops", server.output)


def test_an_admin_connection_cannot_be_resumed(server):
    with admin_connection(server.start()) as first:
        with Wire(server.port) as second, pytest.raises(Closed):
            second.attach(first.session, version=ADMINISTER)
        with Wire(server.port) as ordinary:
            assert ordinary.attach(first.session).timeout == 0
        assert first.ping().error == 0


def test_a_certificate_is_an_identity_and_disabled_commands_stay_disabled(server, keys):
    settings = {"X509AuthenticationProvider.superUser": "CN=other", "admin.snapshot.enabled": "false"}
    keys.secure(server, settings).start()
    remote = ["--server", server.secure_hosts, "--tls", keys.folder / "client-other"]
    assert aviaryctl_json("status", *remote)["server_state"] == "standalone"
    assert "admin.snapshot.enabled" in aviaryctl("snapshot", *remote, status=73)


def test_cluster_commands_work_even_without_a_quorum(tmp_path):
    with Cluster(tmp_path, 3, observers=1, settings={"reconfigEnabled": "true"}) as cluster:
        login = superuser(tmp_path, *cluster)
        cluster[2].settings["reconfigEnabled"] = "false"
        cluster.start()
        first = ["--server", cluster[1].hosts, *login]
        wait_until(lambda: cluster[1].figure("rollback_possible") == 0, 30, "the newest command version")
        assert "reconfigEnabled" in aviaryctl("cluster", "remove", "-s", cluster[2].hosts, *login, 4, status=1)
        aviaryctl("cluster", "remove", *first, cluster[1].data, 4, status=64)
        changed = aviaryctl_json("cluster", "set", *first, "group.east=1:2", "leaders=east")
        assert changed["policy"] == ["aviary.group.east=1:2", "aviary.leaders=east"]
        aviaryctl("cluster", "remove", *first, 4)
        cluster[1].wait_for_output("admin request .*leaving 4.*result=success user=user:ops")
        wait_until(lambda: cluster[4].figure("ready") == 0, 30, "server 4 knows that it is removed")
        assert "reported by server 1" in aviaryctl(
            "cluster", "status", "-s", cluster.hosts(cluster[4], cluster[1]), *login
        )
        cluster[2].kill()
        cluster[3].kill()
        wait_until(
            lambda: aviaryctl_json("cluster", "status", *first, status=(0, 69))["outage"], 30, "the outage", pause=0.5
        )
        anonymous = ["log-level", "-s", cluster[1].hosts, "--timeout", 1]
        wait_until(lambda: "not authorized" not in aviaryctl(*anonymous, status=(1, 69)), 30, "refused sessions")
        aviaryctl(*anonymous, status=69)
        aviaryctl("snapshot", *first, "--allow-stale", "--to", tmp_path / "backup")
        aviaryctl("cluster", "status", "-s", cluster[2].hosts, *login, "--timeout", 0.2, status=69)
        cluster.check_no_crash()
