"""ClickHouse Keeper's operations at the sizes that ClickHouse sends."""

import contextlib
import struct

import pytest

from support.clients import fresh_path
from support.cluster import Cluster
from support.jute import Reader, Writer
from support.server import wait_until
from support.wire import Op, Wire, create_body, multi_body, multi_check, multi_create, multi_get
from test_keeper_operations import FLAGS, PERSISTENT, check_stat, listing, numbered

LIMIT = 16 * 1_048_576
NO_NODE, NO_AUTH = -101, -102
BLOCKS = "/clickhouse/tables/5f0c9a3e-7c1b-4d2a-9e55-0123456789ab/01/blocks/202603_"


@contextlib.contextmanager
def session(server, reads=FLAGS):
    with Wire(server.port, seconds=60) as wire:
        wire.connect(timeout=40_000)
        if reads:
            wait_until(lambda: wire.get(reads).error == 0, 20, "the feature flags are announced")
        yield wire


def frame_start(length: int, op: int) -> bytes:
    return struct.pack(">iii", length, 1, op)


@pytest.mark.parametrize("reads, count", [(FLAGS, 100_000), ("/keeper/api_version", 10_000)])
def test_one_request_checks_every_block_or_part_of_a_table(shared, reads, count):
    # Joined here, because multi_body takes quadratic time.
    header = struct.pack(">i?ii", Op.EXISTS, False, -1, len(BLOCKS) + 40)
    checks = b"".join(header + f"{BLOCKS}{number:040}\0".encode() for number in range(count))
    body = checks + multi_body(multi_get("/", op=Op.EXISTS))
    with session(shared, reads) as wire:
        # The operation code arrives after the length.
        frame = frame_start(8 + len(body), Op.MULTI_READ) + body
        wire.send(frame[:6])
        shared.figure("uptime")
        wire.send(frame[6:])
        reply = Reader(wire.receive_frame())
        assert (reply.int32(), reply.int64() > 0, reply.int32()) == (1, True, 0)
        assert reply.raw(9 * count) == struct.pack(">i?i", Op.EXISTS, False, NO_NODE) * count
        assert (reply.int32(), reply.boolean(), reply.int32()) == (Op.EXISTS, False, 0)
        assert wire.ping().error == 0


@pytest.mark.parametrize(
    "reads, op, length",
    [(None, Op.MULTI_READ, 2 << 20), (FLAGS, Op.MULTI, LIMIT + 1), (FLAGS, Op.MULTI_READ, LIMIT + 1)],
)
def test_other_frames_keep_their_limit(shared, reads, op, length):
    with session(shared, reads) as wire:
        wire.send(frame_start(length, op))
        assert wire.is_closed()


def test_an_oversized_write_fails_in_order_and_keeps_the_session(shared):
    path = fresh_path("oversized")
    with session(shared) as wire:
        assert int(wire.get("/keeper/max_request_size").body[0]) == LIMIT
        wire.submit_together(multi_create(path), multi_create(f"{path}/a", bytes(2 << 20)), multi_create(f"{path}/a"))
        assert [wire.receive().error for _ in range(3)] == [0, -8, 0]
    shared.wait_for_output("request refused.*exceed jute.maxbuffer")


def test_64_bit_xids_are_refused_by_name(shared):
    with Wire(shared.port) as wire:
        # ClickHouse's length omits the compression flag that follows the version.
        wire.send(struct.pack(">ii?qiqi16s?", 45, 11, False, 0, 30_000, 0, 16, bytes(16), True))
        assert wire.receive_frame()[:16] == bytes(16) and wire.is_closed()
    shared.wait_for_output("remove use_xid_64")


def test_a_connection_without_a_session_gets_no_large_frame(shared):
    with Wire(shared.port) as wire:
        wire.send(frame_start(2 << 20, Op.MULTI_READ))
        assert wire.is_closed()


def test_incomplete_and_waiting_reads_share_one_memory_budget(tmp_path):
    """The budget of 512 MiB holds 32 such requests. Without a quorum, the first one waits for the write before it."""
    with Cluster(tmp_path, 2) as cluster, contextlib.ExitStack() as stack:
        leader = cluster.start().leader()
        waiting, *incomplete, last = (stack.enter_context(session(leader)) for _ in range(33))
        for wire in incomplete:
            wire.send(frame_start(LIMIT, Op.MULTI_READ))
        cluster.followers()[0].pause()
        before = leader.figure("bytes_received_count")
        waiting.submit(Op.SET_DATA, Writer().string("/").buffer(b"").int32(-1).bytes)
        waiting.send(frame_start(4 << 20, Op.MULTI_READ) + bytes((4 << 20) - 8))
        wait_until(lambda: leader.figure("bytes_received_count") > before + (4 << 20), 20, "the request has arrived")
        last.send(frame_start(LIMIT, Op.MULTI_READ))
        leader.wait_for_output("too many large requests")


def test_lists_of_names_are_limited_by_the_reply_alone(shared):
    path = fresh_path("parts")
    with session(shared) as wire:
        wire.create(path)
        assert wire.multi(*[multi_create(f"{path}/{number}") for number in range(1_000)]).error == 0
        reply = wire.multi(*[(Op.FILTERED_LIST, listing(path))] * 110, op=Op.MULTI_READ)
        assert reply.error == 0
        assert [len(names) for _, _, (names, _) in reply.body[:-1]] == [1_000] * 110


def test_each_denied_read_has_its_own_result_as_in_zookeeper(shared, oracle):
    path = fresh_path("denied")
    for server in (oracle, shared):
        with session(server, reads=None) as wire:
            assert wire.create(path, acl=[(30, "world", "anyone")]).error == 0
            reply = wire.multi(*[multi_get(path)] * 200, op=Op.MULTI_READ)
            assert reply.error == 0, server.name
            assert reply.body[:-1] == [(Op.ERROR, NO_AUTH, NO_AUTH)] * 200


def test_every_feature_flag_on_a_queue_of_ten_thousand_files(server):
    """An S3Queue table writes in batches of 1,000 files, reads 10,000 at once, and is dropped in one multi."""
    table = BLOCKS.removesuffix("/blocks/202603_")
    names = [f"{number:020}" for number in range(10_000)]
    paths, data = [f"{table}/{name}" for name in names], bytes(250)

    def succeed(operations, op=Op.MULTI):
        reply = wire.multi(*operations, op=op)
        assert reply.error == 0 and [error for _, error, _ in reply.body[:-1]] == [0] * len(operations)
        return [body for _, _, body in reply.body[:-1]]

    with session(server.start()) as wire, session(server) as watcher:
        ancestors = [table.rsplit("/", count)[0] for count in (3, 2, 1, 0)]
        succeed([(Op.CREATE_IF_NOT_EXISTS, create_body(path)) for path in ancestors])
        for batch in (paths[first : first + 1_000] for first in range(0, len(paths), 1_000)):
            operations = [(Op.CHECK_NOT_EXISTS, numbered(path)) for path in batch] * 2
            operations += [multi_create(path, data, op=Op.CREATE_2) for path in batch]
            operations += [(Op.CREATE_IF_NOT_EXISTS, create_body(path)) for path in batch]
            operations += [(Op.CHECK_STAT, check_stat(path, length=len(data))) for path in batch]
            assert {stat.data_length for _, stat in succeed(operations)[2_000:3_000]} == {len(data)}

        lists = [
            (Op.FILTERED_LIST, listing(table, PERSISTENT)),
            (Op.FILTERED_LIST_WITH_DATA, listing(table, more=(1, 1))),
            (Op.LIST_RECURSIVE, numbered(table)),
        ]
        filtered, with_data, recursive = succeed(lists, Op.MULTI_READ)
        assert (filtered[0], with_data[3], sorted(recursive)) == (names, [data] * len(paths), paths)

        assert watcher.multi(*[multi_get(path, watch=True) for path in paths], op=Op.MULTI_READ).error == 0
        with session(server) as subtree:
            assert subtree.call(Op.ADD_WATCH, numbered(table, 1)).error == 0
            succeed([(Op.TRY_REMOVE, numbered(path)) for path in paths[:1_000]] * 2)
            succeed([multi_check(table), (Op.REMOVE_RECURSIVE, numbered(table, 10_000))])
            for each in (watcher, subtree):
                assert sorted(each.receive().path for _ in paths) == paths
        assert wire.exists(table).error == NO_NODE
