"""ZooKeeper's usual health checks fail on a server without a quorum, and Aviary's tools still show the reason."""

import re

import pytest

from support.cluster import Cluster
from support.control import aviaryctl
from support.server import four_letter_word, wait_until

NOT_SERVING = "This ZooKeeper instance is not currently serving requests\n"


def check_probes_fail(server):
    def is_electing():
        return re.search(r"server_state\s+leaderelection", aviaryctl("status", server.data, status=(0, 69)))

    wait_until(is_electing, 30, "aviaryctl status shows the election", pause=0.2)
    wait_until(lambda: server.word(b"srvr").startswith(NOT_SERVING), 15, "srvr reports the outage", pause=0.1)
    for word in (b"srvr", b"stat"):
        response = server.word(word)
        assert response.startswith(NOT_SERVING) and "Mode" not in response
    metrics = server.word(b"mntr")
    assert metrics.startswith(NOT_SERVING) and "zk_server_state" not in metrics
    assert {"zk_version", "zk_znode_count", "zk_repeated_commands"} <= set(re.findall(r"^(\w+)\t", metrics, re.M))
    assert is_electing()


def test_probes_fail_without_a_quorum_also_after_a_restart(tmp_path):
    with Cluster(tmp_path, 3) as cluster:
        leader, (last, other) = cluster.start().leader(), cluster.followers()
        other.kill()
        leader.kill()
        check_probes_fail(last)
        last.stop()
        last.launch().wait_until_listening()
        check_probes_fail(last)
        leader = cluster.start(other).leader()
        assert "Mode: leader\n" in leader.word(b"stat") and "zk_server_state\tleader\n" in leader.word(b"mntr")


@pytest.mark.parametrize(("enabled", "expected"), [("true", b"rw"), ("false", b"isro is not executed")])
def test_read_only_mode_allows_isro_whatever_the_whitelist_says(server, enabled, expected):
    server.settings |= {"readonlymode.enabled": enabled, "4lw.commands.whitelist": "srvr"}
    # ZooKeeper takes this setting only as a system property.
    server.start(environment={"JAVA_TOOL_OPTIONS": f"-Dreadonlymode.enabled={enabled}"})
    assert four_letter_word(server.port, b"isro").startswith(expected)
    assert b"not in the whitelist" in four_letter_word(server.port, b"conf")
