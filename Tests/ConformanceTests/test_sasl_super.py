"""The SASL user `super` matches every `sasl` ACL entry, and gets nothing else."""


import pytest

from support.cluster import Cluster
from support.control import aviaryctl
from support.server import Aviary, ZooKeeper
from support.wire import Op, Wire
from test_logins import DIGEST, JAAS, log_in

NO_AUTH = -102
ACLS = {
    "/all": [(31, "sasl", "app")],
    "/read": [(1, "sasl", "app")],
    "/digest": [(31, "digest", "app:hash")],
    "/ip": [(31, "ip", "192.0.2.1")],
    "/mixed": [(2, "sasl", "app"), (31, "digest", "app:hash")],
}


@pytest.fixture
def settings(tmp_path):
    jaas = tmp_path / "jaas.conf"
    jaas.write_text(f'Server {{ {DIGEST} user_super="secret" user_other="secret"; }};')
    return {JAAS: jaas, "authProvider.1": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"}


def connect(server, user: str) -> Wire:
    wire = Wire(server.port)
    wire.connect()
    assert log_in(wire, user, "secret").error == 0
    return wire


def test_permissions_are_zookeepers(settings, tmp_path):
    def answers(target):
        with connect(target, "other") as other, connect(target, "super") as user:
            for path, acl in ACLS.items():
                assert other.create(path, acl=acl).error == 0
            assert other.get("/all").error == other.set("/all", b"").error == NO_AUTH
            found = {
                path: [user.get(path).error, user.set(path, b"by super").error, user.set_acl(path, acl).error]
                for path, acl in ACLS.items()
            }
            user.create("/auth", acl=[(31, "auth", "")])
            return found, user.get_acl("/auth").body[0], user.call(Op.WHO_AM_I).body

    with Aviary(tmp_path / "aviary") as server, ZooKeeper(tmp_path / "zookeeper") as theirs:
        server.settings |= settings
        theirs.settings["authProvider.1"] = settings["authProvider.1"]
        ours = answers(server.start())
        assert ours == answers(theirs.start(environment={"JAVA_TOOL_OPTIONS": f"-D{JAAS}={settings[JAAS]}"}))
        assert ours[0] == {
            "/all": [0, 0, 0], "/read": [0, NO_AUTH, NO_AUTH], "/digest": [NO_AUTH] * 3, "/ip": [NO_AUTH] * 3,
            "/mixed": [NO_AUTH, 0, NO_AUTH],
        }
        server.kill()
        assert aviaryctl("store", "dump", server.data, "--json").count('"by super"') == 2


def test_super_writes_through_a_follower(settings, tmp_path):
    with Cluster(tmp_path, 3, settings=settings) as cluster:
        follower = cluster.start().followers()[0]
        with connect(follower, "other") as other, connect(follower, "super") as writer:
            assert other.create("/all", acl=ACLS["/all"]).error == writer.set("/all", b"by super").error == 0
        cluster.check_no_crash()
