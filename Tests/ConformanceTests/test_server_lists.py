"""Server lists as operators, charts and monitoring tools write and read them."""

import pytest
from kazoo.exceptions import BadArgumentsError, KazooException

from support.clients import kazoo
from support.cluster import Cluster, free_ports
from support.jute import Writer
from support.server import Aviary, wait_until
from support.wire import Op, Wire
from test_reconfig import SETTINGS, SUPER, arrive, begin, change, entry, voters, wait_for_health, write
from test_reconfig_like_zookeeper import on_both

CONFIG = "/zookeeper/config"
BAD_CONFIGURATION = 78


@pytest.fixture
def cluster(tmp_path):
    """Five servers, none of which runs yet."""
    with Cluster(tmp_path, 5) as five:
        yield five
        five.check_no_crash()


def outcome(call, *arguments):
    try:
        return call(*arguments)[0].decode()
    except KazooException as error:
        return type(error).__name__


def observations(side):
    """What Solr and an operator see of a new ensemble."""
    leader = side.leader()
    wait_until(lambda: leader.figure("synced_followers") == 2, 30, "both followers are connected")
    found = {"pending syncs": leader.figure("pending_syncs")}
    keys = ("initLimit=", "syncLimit=", "electionPort=", "quorumPort=", "peerType=", "membership:", "server.")
    found["conf"] = [side.with_names(line) for line in side[1].word(b"conf").splitlines() if line.startswith(keys)]
    with kazoo(leader, auth_data=[SUPER]) as admin, kazoo(leader) as anybody, Wire(leader.port) as wire:
        wire.connect()
        data, stat = wire.get(CONFIG).body
        version = int(data.decode().rpartition("version=")[2], 16)
        found["stat"] = (version > 0, stat.mzxid == version, stat.version, stat.data_length == len(data))
        others = [wire.exists(CONFIG).body, wire.children(CONFIG).body[1], wire.get_acl(CONFIG).body[1]]
        found["same stat"] = others == [stat] * 3
        wait_until(lambda: outcome(anybody.reconfig, None, "99", None) == "NoAuthError", 20, "reconfig is available")
        for host in ("0.0.0.0", "192.0.2.1"):
            found[f"unauthorized {host}"] = outcome(anybody.reconfig, f"server.9={host}:1:2;3", None, None)
        for lists in (("some thing", None), ("server.9=127.0.0.1:1", None), (None, "1,2,3")):
            found[f"unauthorized {lists}"] = outcome(anybody.reconfig, *lists, None)
        found["from the first version"] = outcome(admin.reconfig, None, "99", None, version).count("server.")
        found["from it again"] = outcome(admin.reconfig, None, "99", None, version)
        line = "server.100=0.0.0.0:2888:3888:observer;0.0.0.0:2181"
        found["wildcard joins"] = line in outcome(admin.reconfig, line, None, None).split("\n")
        found["wildcard leaves"] = outcome(admin.reconfig, None, "100", None).count("server.")
    return found


def test_a_new_ensemble_looks_as_zookeepers_does(tmp_path):
    theirs, ours = on_both(tmp_path, SETTINGS, observations)
    assert theirs["stat"] == (True, True, -1, True) and theirs["unauthorized 0.0.0.0"] == "NoAuthError"
    assert ours == theirs


def test_pending_syncs_counts_unanswered_syncs(cluster):
    begin(cluster, 2)
    leader, (follower,) = cluster.leader(), cluster.followers()
    with Wire(leader.port) as wire:
        wire.connect(timeout=40_000)
        assert wire.sync("/").error == 0
        assert leader.figure("pending_syncs") == 0
        follower.pause()
        wire.submit(Op.SYNC, Writer().string("/").bytes)
        wait_until(lambda: leader.figure("pending_syncs") == 1, 10, "the sync is counted")


def test_one_static_line_grows_by_reconfig(cluster):
    one, two = cluster[1], cluster[2]
    one.settings |= SETTINGS
    arrive(begin(cluster, 1), two)
    write(one, "/before")
    with kazoo(one, timeout=30, auth_data=[SUPER]) as admin:
        admin.reconfig(entry(two), None, None)
    wait_until(lambda: voters(one) == [1, 2], 20, "both vote")
    # Its configuration still has one line.
    assert one.stop() == 0
    cluster.start(one)
    assert write(two, "/after") == {"before", "after"}


def test_a_standalone_directory_keeps_its_mode_until_it_is_initialized(cluster):
    one = cluster[1]
    one.named = [one]
    one.launch()
    wait_until(lambda: one.mode == "standalone", 20, "it serves")
    assert one.stop() == 0
    one.settings |= SETTINGS
    one.launch().wait_for_output("reconfig cannot add servers: restart once with --initialize")
    wait_until(lambda: one.mode == "standalone", 20, "it serves")
    with kazoo(one) as client:
        client.create("/before")
    assert one.stop() == 0
    one.options = ["--initialize"]
    one.launch()
    assert write(one, "/after") == {"before", "after"} and one.mode == "leader"


def test_a_rolling_restart_with_a_longer_list_names_the_command_that_works(cluster):
    one, two, three = begin(cluster, 3)
    write(one, "/before")
    assert three.stop() == 0
    for replica in cluster:
        replica.named = None
    message = three.refuse()
    assert "reconfigEnabled=true" in message and "aviaryctl cluster add DATA_DIR '4=HOST:" in message

    three.settings["reconfigEnabled"] = "true"
    cluster.start(three)
    newcomers = [cluster[4].launch(), cluster[5].launch()]
    wait_for_health(one, "current", *cluster)
    change(one, "add", *(f"{new.number}=127.0.0.1:{new.peer_port};{new.port}" for new in newcomers))
    cluster.wait_until_equal()
    assert two.stop() == 0
    cluster.start(two)
    assert voters(two) == [1, 2, 3, 4, 5] and write(cluster[5], "/after") == {"before", "after"}


def test_an_observer_with_a_wildcard_host_joins_but_gets_no_vote(cluster, tmp_path):
    secret = tmp_path / "secret"
    secret.write_text("0123456789abcdef")
    secret.chmod(0o600)
    for replica in cluster:
        replica.settings |= SETTINGS | {"aviary.peerSecretFile": secret}
        replica.dynamic = replica.folder / "zoo.cfg.dynamic"
    one, _, _ = first = begin(cluster, 3)
    four = cluster[4]
    line = f"server.4=0.0.0.0:{four.peer_port}:{four.peer_port}:observer;0.0.0.0:{four.port}"
    with kazoo(one, timeout=30, auth_data=[SUPER]) as admin:
        assert line in admin.reconfig(line, None, None)[0].decode().split("\n")
        with pytest.raises(BadArgumentsError):
            admin.reconfig(line.replace("observer", "participant"), None, None)
    wait_until(lambda: line in one.dynamic.read_text(), 10, "the file has the line")
    assert one.stop() == 0
    cluster.start(one)
    # Its own configuration keeps it on loopback.
    four.observes, four.named, four.dynamic = True, [*first, four], None
    four.launch()
    assert write(four, "/observed") == {"observed"} and four.mode == "observer"


def without_options(server):
    """Makes the configuration file the only source of the client ports."""
    server.settings["dataDir"] = server.data
    server.command()
    server.command = lambda: [str(Aviary.find()), "--config", str(server.folder / "aviary.cfg")]
    return server


@pytest.mark.parametrize("has_plain_port", [False, True])
def test_a_tls_port_after_the_second_semicolon(server, keys, has_plain_port):
    keys.secure(server)
    del server.settings["secureClientPort"]
    server.settings["server.1"] = f"127.0.0.1:1:2;{server.hosts if has_plain_port else ''};{server.secure_hosts}"
    places = f"{server.hosts} and {server.secure_hosts}" if has_plain_port else server.secure_hosts
    without_options(server).launch().wait_for_output(rf" on {places} \(TLS\)", seconds=30)
    with Wire(server.secure_port, tls=keys.context(keys.app)) as wire:
        assert wire.connect().session_id != 0
    assert "WITHOUT TLS" not in server.output


def test_tls_settings_apply_to_the_port_of_a_server_line(server, keys):
    keys.secure(server, {"enforce.auth.enabled": "true", "enforce.auth.schemes": "x509", "ssl.clientAuth": "want"})
    del server.settings["secureClientPort"]
    server.settings["server.1"] = f"127.0.0.1:1:2;;{server.secure_hosts}"
    without_options(server).launch().wait_for_output(r"serving .*\(TLS\)", seconds=30)
    with Wire(server.secure_port, tls=keys.context(keys.app)) as wire:
        wire.connect()
        assert wire.create("/a").error == 0
    assert "has no effect" not in server.output


def test_only_the_own_line_enables_tls_settings(server, keys):
    dynamic, ports = server.folder / "zoo.cfg.dynamic", free_ports(3)
    dynamic.write_text(f"server.1=127.0.0.1:{ports[0]};{server.hosts}\nserver.2=127.0.0.1:{ports[1]};;127.0.0.1:{ports[2]}\n")
    server.settings |= {"dynamicConfigFile": dynamic, "aviary.tlsDirectory": keys.server()}
    server.settings |= {"ssl.clientHostnameVerification": "true", "ssl.allowReverseDnsLookup": "true"}
    without_options(server).data.mkdir()
    (server.data / "myid").write_text("2\n")
    assert "ssl.allowReverseDnsLookup=true is not supported" in server.refuse(status=BAD_CONFIGURATION)
    (server.data / "myid").write_text("1\n")
    server.launch().wait_for_output("ssl.allowReverseDnsLookup has no effect", "waiting for the other servers")


def test_a_tls_port_without_a_key_is_refused(server):
    server.settings["server.1"] = f"127.0.0.1:1:2;;{server.hosts}"
    assert "TLS for clients is not configured" in without_options(server).refuse(status=BAD_CONFIGURATION)


def test_a_tls_port_must_match_the_static_one(server, keys):
    keys.secure(server)
    server.settings["server.1"] = f"127.0.0.1:1:2;;{server.hosts}"
    assert f"but server.1 has {server.port}" in without_options(server).refuse(status=BAD_CONFIGURATION)


def test_a_tls_only_line_stays_tls_only_in_the_dynamic_file(cluster, keys):
    one = keys.secure(cluster[1], SETTINGS)
    one.dynamic = one.folder / "zoo.cfg.dynamic"
    line = f"server.1=127.0.0.1:{one.peer_port}:{free_ports(1)[0]}:participant;;{one.secure_port}"
    one.dynamic.write_text(line + "\n")
    begin(cluster, 1)
    change(one, "set", "leaders=1")
    wait_until(lambda: "aviary.leaders" in one.dynamic.read_text(), 10, "the file is written back")
    assert line in one.dynamic.read_text().splitlines()
