"""Servers between which a large value takes longer than a leader may be silent."""

import contextlib

import pytest

from support.clients import kazoo
from support.cluster import Cluster
from support.server import wait_until
from support.slow_line import SlowLine

BYTES_PER_SECOND = 3_000_000
VALUE = 5_000_000


@contextlib.contextmanager
def slow_cluster(folder, *numbers):
    """Three replicas, with a slow line between those named and any of lower number."""
    with Cluster(folder, 3, settings={"jute.maxbuffer": 2 * VALUE}) as three:
        lines = []
        for replica in three:
            for other in three:
                # Either may connect.
                if other is not replica and max(other.number, replica.number) in numbers:
                    lines.append(SlowLine(other.peer_port, BYTES_PER_SECOND))
                    replica.detours[other.number] = lines[-1].port
        yield three.start()
        three.check_no_crash()
        for line in lines:
            line.close()


@pytest.fixture
def cluster(tmp_path):
    with slow_cluster(tmp_path, 1, 2, 3) as three:
        yield three


def leader_changes(replica) -> int:
    lines = [line.split() for line in replica.word(b"mntr").splitlines()]
    return next(int(float(line[1])) for line in lines if line and line[0].endswith("leader_changes"))


@pytest.mark.alone
def test_large_values_cost_no_leader(cluster):
    """Written at the leader and at a follower, who sends them on; each takes more than a second and a half to arrive."""
    leader = cluster.leader()
    before = [leader_changes(replica) for replica in cluster]
    for writer in (leader, cluster.followers()[0]):
        with kazoo(writer, timeout=30) as client:
            path = f"/of-{writer.number}"
            client.create(path)
            for number in range(3):
                client.set(path, bytes([number]) * VALUE)
            assert client.get(path)[0] == bytes([2]) * VALUE
    cluster.wait_until_equal(60)
    assert cluster.leader() is leader
    assert [leader_changes(replica) for replica in cluster] == before


def test_linearizable_reads_wait_where_local_ones_are_old(tmp_path):
    """A session says what its reads may miss. The third server hears of a small write behind a large one."""
    with slow_cluster(tmp_path, 3) as cluster:
        if cluster.leader() is cluster[3]:
            cluster[3].stop()
            cluster.start(cluster[3])
        leader, behind = cluster.leader(), cluster[3]
        with (
            kazoo(leader, timeout=30) as writer,
            kazoo(behind, timeout=30) as local,
            kazoo(behind, timeout=30, auth_data=[("reads", "linearizable")]) as fresh,
        ):
            writer.create("/large")
            writer.create("/small")

            def write_behind_a_large_value() -> int:
                local.sync("/small")
                writer.set("/large", bytes(VALUE))
                return writer.set("/small", b"").version

            def local_read_is_stale() -> bool:
                version = write_behind_a_large_value()
                is_stale = local.get("/small")[1].version < version
                assert fresh.get("/small")[1].version == version
                assert local.get("/small")[1].version == version
                return is_stale

            # On a busy machine, the writes can take longer than the slow line.
            assert any(local_read_is_stale() for _ in range(10))
            fresh.add_auth("reads", "local")
            assert any(write_behind_a_large_value() > fresh.get("/small")[1].version for _ in range(10))


@pytest.mark.alone
@pytest.mark.parametrize("slow", ["leader", "all"])
def test_a_leader_on_saturated_links_hands_over_only_to_a_faster_voter(tmp_path, slow):
    with Cluster(tmp_path, 3) as cluster, contextlib.ExitStack() as stack:
        lines = {}
        for replica in cluster:
            for other in cluster:
                if other is not replica:
                    line = lines[replica.number, other.number] = SlowLine(other.peer_port, 1e9)
                    replica.detours[other.number] = line.port
                    stack.callback(line.close)
        leader = cluster.start().leader()
        client = stack.enter_context(kazoo(leader, timeout=30))
        client.create("/load")
        for ends, line in lines.items():
            if slow == "all" or leader.number in ends:
                line.bytes_per_second = 100_000
        # Keep 360 ms of writes in flight: more than a probe may take, and less than an election timeout.
        writes = []
        for _ in range(300):
            writes.append(client.set_async("/load", bytes(2_000)))
            if len(writes) > 17:
                writes[-18].get(timeout=30)
        assert writes[-1].get(timeout=30).version == 300
        if slow == "all":
            assert cluster.leader() is leader and "transferring leadership" not in leader.output
        else:
            wait_until(lambda: leader.mode == "follower", 10, "a leader change")
            leader.wait_for_output("slower than those of another voter")
