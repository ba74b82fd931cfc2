"""Tries each limit of the manual at its value and just past it, on a server with little memory."""

import contextlib
import pathlib
import re
import struct
import subprocess
import zlib

import pytest

import test_documented_buffers  # noqa: F401 (adds its rows to TRIED)
from support.control import aviaryctl, aviaryctl_json
from support.jute import Reader, Writer
from support.limits import (
    ADVISED,
    AUTH_FAILED,
    BAD_ARGUMENTS,
    INVALID_ACL,
    LITTLE,
    MIB,
    NO_NODE,
    NOT_EMPTY,
    QUOTA_EXCEEDED,
    THROTTLED,
    TRIED,
    VIEW_EXPIRED,
    answer,
    call,
    capped,
    connect,
    create_all,
    multi,
    resident_megabytes,
    tries,
)
from support.server import CHECKOUT, Aviary, four_letter_word, free_ports, wait_until
from support.wire import EPHEMERAL, Closed, Op, Wire, multi_body, multi_check, multi_create, multi_get, multi_set
from test_keeper_operations import EPHEMERALS, FLAGS, listing, numbered
from test_logins import DIGEST, JAAS, log_in
from test_manual import DOCS, rows
from test_open_files import many_files_here  # noqa: F401

OPEN_VIEW, VIEW_ZNODE = 7_021, 7_023
REQUIRED = {"enforce.auth.enabled": "true", "enforce.auth.schemes": "digest"}

#: The page and the heading of each table of limits.
TABLES = [
    ("concepts/guarantees.md", "Limits"),
    ("operating/security.md", "Limits on unauthenticated connections"),
    ("reference/zookeeper-compatibility.md", "ClickHouse"),
]
#: The rows that a test in another file tries. A time or a rate needs no memory cap.
ELSEWHERE = {
    "Embedded write": "AviaryTests/BadArgumentTests.swift: largest",
    "The buffers of all connections":
        "ConformanceTests/test_memory_budget.py: test_clients_that_hold_memory_are_closed_and_others_are_served",
    "Time without authentication or without a session":
        "ConformanceTests/test_logins.py: test_before_a_login_there_is_little_memory_and_time",
    "Failed TLS handshakes per address":
        "ConformanceTests/test_tls.py: test_an_address_that_fails_all_the_time_is_paced",
    "Children of a znode": "ZnodeTreeTests/ZnodeTreeTests.swift: childCountLimit",
}


@pytest.mark.smoke
def test_every_row_of_the_manual_has_a_case():
    table = {}
    for page, heading in TABLES:
        section = (DOCS / page).read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
        table |= {cells[0]: " | ".join(cells[1:]) for cells in rows(section)[2:]}
    assert set(table) == set(TRIED) | set(ELSEWHERE)
    assert [(row, phrase) for row, phrases in TRIED.items() for phrase in phrases if phrase not in table[row]] == []
    for path, name in (place.split(": ") for place in ELSEWHERE.values()):
        assert f" {name}(" in (CHECKOUT / "Tests" / path).read_text()


def set_of(frame_bytes: int) -> tuple[int, bytes]:
    """A `setData` of the root whose frame has this length."""
    return multi_set("/", bytes(frame_bytes - 8 - len(multi_set("/", b"")[1])))


def check_frame_closes(wire, length: int, op=Op.SET_DATA):
    wire.send(struct.pack(">iii", length, 1, op))
    assert wire.is_closed()


def check_connection_refused(server, reason: str, **options):
    with pytest.raises((Closed, ConnectionError)):
        connect(server, **options).close()
    server.wait_for_output(reason)


# Requests


@tries("Request size", "1,048,575 bytes", "64 MiB", "The connection is closed")
@pytest.mark.parametrize(
    "settings, limit, memory", [({}, MIB - 1, LITTLE), ({"jute.maxbuffer": 64 * MIB + 1}, 64 * MIB, ADVISED)],
    ids=["default", "largest"],
)
def test_request_size(server, settings, limit, memory):
    with capped(server, settings, memory) as wire:
        assert call(wire, *set_of(limit)).error == 0
        check_frame_closes(wire, limit + 1)
        server.wait_for_output(rf"{limit + 1} bytes exceeds jute.maxbuffer \({limit}\)")


@tries("Requests above 1 MiB that are arriving or waiting on one server", "512 MiB", "is closed")
def test_large_requests_in_total(server):
    """With less memory, the budget for all buffers closes unfinished requests before they reach this limit."""
    with capped(server, {"jute.maxbuffer": 16 * MIB}, 8_192, peak=ADVISED) as wire, contextlib.ExitStack() as stack:
        op, body = set_of(16 * MIB)
        frame = struct.pack(">iii", 16 * MIB, 1, op) + body
        senders = [stack.enter_context(connect(server)) for _ in range(33)]
        for sender in senders[:32]:
            sender.send(frame[:-1])
        assert server.figure("connection_drop_count") == 0
        check_frame_closes(senders[32], MIB + 1)
        server.wait_for_output("too many large requests")
        assert call(wire, *set_of(MIB - 4)).error == 0
        senders[0].send(frame[-1:])
        assert answer(senders[0]).error == 0


@tries("Path", "65,535 bytes, 1,024 components", "BADARGUMENTS", "NONODE")
def test_path(server):
    with capped(server) as wire:
        create_all(wire, ["/a" * depth for depth in range(1, 1_024)], batch=200)
        for path, further in (("/" + "n" * 65_534, "n"), ("/a" * 1_024, "/a")):
            assert wire.create(path).error == wire.get(path).error == 0
            assert wire.create(path + further).error == wire.set(path + further, b"").error == BAD_ARGUMENTS
            assert wire.get(path + further).error == NO_NODE


@tries("Operations in a `multi`", "65,536", "BADARGUMENTS")
def test_operations_in_a_multi(server):
    with capped(server, {"jute.maxbuffer": 4 * MIB}) as wire:
        creates = [multi_create(f"/{number}") for number in range(65_536)]
        assert multi(wire, [*creates, multi_check("/")]).error == BAD_ARGUMENTS
        assert wire.exists("/0").error == NO_NODE
        assert multi(wire, creates).error == wire.exists("/65535").error == 0


@tries("TTL", "2^40 − 1 ms", "BADARGUMENTS")
def test_ttl(server):
    with capped(server) as wire:
        assert wire.create_ttl("/longest", 2**40 - 1).error == wire.exists("/longest").error == 0
        assert wire.create_ttl("/longer", 2**40).error == BAD_ARGUMENTS


@tries("Entries in an ACL", "1,024", "INVALIDACL")
def test_entries_in_an_acl(server):
    acl = [(31, "world", "anyone")] + [(1, "digest", f"user{number}:hash") for number in range(1_024)]
    with capped(server) as wire:
        assert wire.create("/n", acl=acl).error == INVALID_ACL
        assert wire.create("/n", acl=acl[:-1]).error == wire.set_acl("/n", acl[:-1]).error == 0
        assert wire.set_acl("/n", acl).error == INVALID_ACL
        assert wire.get_acl("/n").body[0] == acl[:-1]


def test_hard_quota(server):
    quota = "/zookeeper/quota/q"
    with capped(server) as wire:
        create_all(wire, ["/q", quota])
        wire.create(f"{quota}/zookeeper_limits", b"count=-1,bytes=-1=;byteHardLimit=100;countHardLimit=3")
        wire.create(f"{quota}/zookeeper_stats", b"count=0,bytes=0")
        assert [wire.create(f"/q/{number}").error for number in range(3)] == [0, 0, QUOTA_EXCEEDED]
        assert [wire.set("/q", bytes(count)).error for count in (100, 101)] == [0, QUOTA_EXCEEDED]


# Connections and sessions


@tries("Connections from one address", "60", "New connections are closed")
def test_connections_from_one_address(server):
    del server.settings["maxClientCnxns"]
    with capped(server), contextlib.ExitStack() as stack:
        wires = [stack.enter_context(connect(server, source="127.0.0.2")) for _ in range(60)]
        check_connection_refused(server, "has 60 connections, the limit set by maxClientCnxns", source="127.0.0.2")
        assert all(wire.ping().error == 0 for wire in wires)


@tries("Connections in total", "`maxCnxns`", "file descriptor limit", "New connections are closed")
@pytest.mark.parametrize(
    "settings, files, reason",
    [
        ({"maxCnxns": 300}, 1_024, "has 300 connections, the limit set by maxCnxns"),
        ({}, 512, r"too few file descriptors: 38\d are open"),
    ],
    ids=["maxCnxns", "file descriptors"],
)
def test_connections_in_total(server, settings, files, reason):
    """The default of 65,536 needs more file descriptors than a test can count on."""
    with capped(server, settings, wrapper=["prlimit", f"--nofile={files}"]) as first, contextlib.ExitStack() as stack:
        wires = [first]
        with pytest.raises((Closed, ConnectionError)):
            for _ in range(files):
                wires.append(stack.enter_context(connect(server)))
        server.wait_for_output(reason)
        assert len(wires) >= 300 and all(wire.ping().error == 0 for wire in wires)


def snapshot_with_sessions(folder: pathlib.Path, count: int) -> pathlib.Path:
    """A ZooKeeper snapshot of an empty tree, whose sessions last an hour."""
    content = struct.pack(">4siqi", b"ZKSN", 2, -1, count)
    content += b"".join(struct.pack(">qi", (1 << 56) + number, 3_600_000) for number in range(1, count + 1)) + bytes(4)
    for path in ("", "/zookeeper", "/zookeeper/quota"):
        content += Writer().string(path).buffer(b"").int64(-1).bytes + bytes(60)
    content += b"\0\0\0\1/"
    (snapshot := folder / "snapshot.1").write_bytes(content + zlib.adler32(content).to_bytes(8) + b"\0\0\0\1/")
    return snapshot


@tries("Sessions", "1,048,576", "New sessions are refused", "expired")
def test_sessions(server, tmp_path):
    aviaryctl("import-zookeeper", snapshot_with_sessions(tmp_path, 1_048_575), server.data)
    with capped(server, {"maxSessionTimeout": 3_600_000}, ADVISED) as last:
        assert server.figure("global_sessions") == 1_048_576
        with Wire(server.port, seconds=60) as further:
            assert further.connect().timeout == 0 and further.is_closed()
        assert last.close_session().error == 0


@tries("Watches per connection", "1,048,576", "The connection is closed")
def test_watches_per_connection(server):
    with capped(server, memory=576) as wire:
        for first in range(0, 1_048_576, 65_536):
            assert wire.set_watches(0, exist=[f"/{number}" for number in range(first, first + 65_536)]).error == 0
        assert server.figure("watch_count") == 1_048_576
        with pytest.raises(Closed):
            wire.exists("/further", watch=True)
        server.wait_for_output("exceeded the limit of 1048576 watches")


@tries("The watches of all connections", "A third of the memory", "The connections with the most are closed")
def test_the_watches_of_all_connections(server):
    def watch(wire, numbers):
        for number in numbers:
            wire.exists(f"/{number:05}" + "n" * 65_000, watch=True)

    with capped(server, memory=576) as light, connect(server) as heavy:
        watch(heavy, range(2_900))
        assert heavy.ping().error == 0
        watch(light, range(2_900, 4_400))
        assert heavy.is_closed() and server.figure("watch_count") == 1_500
        server.wait_for_output("memory for watches is used up")
        with pytest.raises((Closed, ConnectionError)):
            watch(light, range(4_400, 8_000))


@pytest.mark.parametrize("word", [b"wchc", b"wchp"])
def test_entries_in_a_list_of_watches(server, word):
    with capped(server) as wire:
        for first in (0, 50_000):
            wire.set_watches(0, exist=[f"/{number}" for number in range(first, first + 50_000)])
        assert four_letter_word(server.port, word, 60).count(b"/") == 100_000
        wire.exists("/further", watch=True)
        assert b"too many entries to list" in four_letter_word(server.port, word, 60)


def test_entries_in_a_dump(server):
    """The session is an entry too."""
    with capped(server) as wire:
        create_all(wire, [f"/{number}" for number in range(99_999)], flags=EPHEMERAL)
        assert len(re.findall(rb"\t/\d+\n", four_letter_word(server.port, b"dump", 60))) == 99_999
        wire.create("/further", flags=EPHEMERAL)
        assert b"too many entries to list" in four_letter_word(server.port, b"dump", 60)


def test_ephemerals_shown_for_a_session(server):
    with capped(server) as wire:
        show = ("session", "show", hex(wire.session.session_id), server.data)
        create_all(wire, [f"/{number}" for number in range(10_000)], flags=EPHEMERAL)
        assert len(aviaryctl_json(*show)["ephemeral_paths"]) == 100
        wire.create("/further", flags=EPHEMERAL)
        assert not aviaryctl_json(*show).get("ephemeral_paths")


def test_rows_of_top(server):
    with capped(server):
        aviaryctl("top", server.data, "--limit", 50)
        assert "from 1 to 50" in aviaryctl("top", server.data, "--limit", 51, status=64)


def test_open_views_per_connection(server):
    with capped(server) as wire:
        assert [wire.call(OPEN_VIEW).error for _ in range(257)] == [0] * 256 + [THROTTLED]


def test_memory_of_views(server):
    paths = [f"/{number}" for number in range(68)]
    with capped(server) as wire:
        create_all(wire, paths, batch=1, data=bytes(1_000_000))
        read = Writer().string("/0").raw(wire.call(OPEN_VIEW).rest[:8]).boolean(False).bytes
        errors = []
        for path in paths:
            assert wire.set(path, b"").error == 0
            errors.append(wire.call(VIEW_ZNODE, read).error)
        assert errors == [0] * 67 + [VIEW_EXPIRED]


# Responses, and ClickHouse's operations


def become_keeper_client(wire):
    wait_until(lambda: wire.get(FLAGS).error == 0, 20, "the feature flags are announced")


@tries("Response to a `multiRead`", "64 MiB before its last result", "BADARGUMENTS")
def test_response_to_a_multi_read(server):
    result_bytes = MIB // 2
    with capped(server) as wire:
        # A result also has a header, a length and a Stat. The response has a header of 20 bytes.
        for path, size in (("/value", result_bytes), ("/fits", result_bytes - 20), ("/larger", result_bytes + 1)):
            wire.create(path, bytes(size - 81))
        for last, error in (("/fits", 0), ("/larger", BAD_ARGUMENTS)):
            reads = [multi_get("/value")] * 127 + [multi_get(last), multi_get("/")]
            assert multi(wire, reads, Op.MULTI_READ).error == error


@tries("A write", "`jute.maxbuffer`", "BADARGUMENTS", "request refused")
@tries("Any request, such as a `multiRead`", "16 MiB", "the connection is closed")
def test_request_sizes_of_clickhouse(server):
    with capped(server) as wire:
        become_keeper_client(wire)
        assert [call(wire, *set_of(size)).error for size in (MIB - 1, MIB)] == [0, BAD_ARGUMENTS]
        server.wait_for_output("request refused")
        # Each read adds 14 bytes to its path, and the request adds 17.
        reads = [multi_get("/" + "n" * (length - 15), op=Op.EXISTS) for length in [1_024] * 16_383 + [1_024 - 17]]
        wire.submit(Op.MULTI_READ, multi_body(*reads))
        assert Reader(wire.receive_frame()[12:]).int32() == 0
        check_frame_closes(wire, 16 * MIB + 1, Op.MULTI_READ)
        server.wait_for_output(f"{16 * MIB + 1} bytes exceeds")


@tries("The response to a `multiRead`, a recursive list, or a list with Stats or data", "64 MiB", "BADARGUMENTS")
def test_list_with_data(server):
    request = listing("/list", more=(0, 1))
    with capped(server, memory=ADVISED) as wire:
        wire.create("/list")
        create_all(wire, [f"/list/{number}" for number in range(128)], batch=1, data=bytes(MIB // 2 - 4))
        assert len(call(wire, Op.FILTERED_LIST_WITH_DATA, request).body[3]) == 128
        wire.set("/list/0", bytes(MIB // 2 - 3))
        assert call(wire, Op.FILTERED_LIST_WITH_DATA, request).error == BAD_ARGUMENTS


def test_recursive_list(server):
    """Each path takes 64 KiB with its length. The long name is stored only once."""
    parent = "/" + "n" * 65_526
    with capped(server, memory=ADVISED) as wire:
        create_all(wire, [parent] + [f"{parent}/{number:04}" for number in range(1_024)], batch=15)
        assert len(call(wire, Op.LIST_RECURSIVE, numbered(parent, 2_000)).body) == 1_024
        assert multi(wire, [(Op.DELETE, numbered(f"{parent}/0000")), multi_create(f"{parent}/00000")]).error == 0
        assert call(wire, Op.LIST_RECURSIVE, numbered(parent, 2_000)).error == BAD_ARGUMENTS


@tries("Recursive lists, and lists with a filter, Stats or data, in one `multiRead`", "100,000", "BADARGUMENTS")
def test_znodes_visited_by_a_multi_read(server):
    with capped(server) as wire:
        become_keeper_client(wire)
        create_all(wire, ["/one", "/one/child", "/list"] + [f"/list/{number}" for number in range(1_000)])
        lists = [(Op.FILTERED_LIST, listing("/list", EPHEMERALS))] * 100
        lists += [(Op.FILTERED_LIST, listing("/one", EPHEMERALS))]
        assert multi(wire, lists, Op.MULTI_READ).error == 0
        assert multi(wire, [*lists, multi_get("/")], Op.MULTI_READ).error == BAD_ARGUMENTS


@tries("Znodes deleted by one `removeRecursive`", "100,000", "NOTEMPTY")
@tries("Recursive removal", "100,000 znodes and 16 MiB of paths", "NOTEMPTY")
@pytest.mark.parametrize("limit", ["znodes", "bytes"])
def test_recursive_removal(server, limit):
    if limit == "znodes":
        top, batch = "/t", 5_000
        paths = [top] + [f"{top}/{number}" for number in range(100_000)]
        smaller = [(Op.DELETE, numbered(paths[-1]))]
    else:
        # The paths take 16 MiB and one byte.
        top, batch = "/" + "t" * 16_378, 50
        paths = [top] + [f"{top}/{number:04}" for number in range(1_022)] + [f"{top}/{'n' * 10}"]
        smaller = [(Op.DELETE, numbered(paths[-1])), multi_create(paths[-1][:-1])]
        assert sum(map(len, paths)) == 16 * MIB + 1
    with capped(server) as wire:
        create_all(wire, paths, batch)
        assert call(wire, Op.REMOVE_RECURSIVE, numbered(top, 200_000)).error == NOT_EMPTY
        assert wire.exists(top).body.child_count == len(paths) - 1
        multi(wire, smaller)
        assert call(wire, Op.REMOVE_RECURSIVE, numbered(top, 200_000)).error == 0
        assert wire.exists(top).error == NO_NODE


# Unauthenticated connections


@tries("Unauthenticated connections", "1,024 in total", "256 per address")
@pytest.mark.alone
@pytest.mark.parametrize("addresses, further", [([2], 2), ([2, 3, 4, 5], 6)], ids=["per address", "in total"])
def test_unauthenticated_connections(server, addresses, further):
    """All connections must open within the ten seconds that the first one has to authenticate."""
    limit = 256 * len(addresses)
    with capped(server, REQUIRED) as wire, contextlib.ExitStack() as stack:

        def begin(address):
            stack.enter_context(Wire(server.port, source=f"127.0.0.{address}")).send_frame(bytes(28))

        assert wire.auth("digest", b"app:secret").error == 0
        for address in addresses * 256:
            begin(address)
        wait_until(lambda: server.figure("unauthenticated_connections") == limit, 10, "all are admitted")
        assert server.figure("connection_rejected") == 0
        begin(further)
        server.wait_for_output("too many unauthenticated connections")
        assert server.figure("connection_rejected") == 1 and wire.exists("/").error == 0


@tries("Request size before required authentication", "64 KiB", "The connection is closed")
def test_request_size_before_authentication(server):
    with capped(server, REQUIRED) as wire, connect(server) as other:
        # The request has 26 bytes besides the credentials.
        assert wire.auth("digest", b"app:".ljust(65_536 - 26, b"x")).error == 0
        check_frame_closes(other, 65_537, Op.AUTH)
        server.wait_for_output("65537 bytes exceeds the limit for a client that .* has not authenticated")


@tries("Wrong passwords per user and address", "A burst of 100", "That user is refused at that address")
def test_wrong_passwords(server, tmp_path):
    (tmp_path / "jaas").write_text(f'Server {{ {DIGEST} user_guessed="x"; }};')

    def guess(password, source="127.0.0.2"):
        with connect(server, source=source) as wire:
            return log_in(wire, "guessed", password).error

    with capped(server, {JAAS: tmp_path / "jaas"}):
        assert [guess("wrong") for _ in range(100)] == [AUTH_FAILED] * 100
        # The server forgives ten failures a second, so the exact number depends on the machine.
        with pytest.raises(Closed):
            for _ in range(2_000):
                guess("wrong")
        server.wait_for_output("too many recent authentication failures of this user")
        assert guess("x", "127.0.0.3") == 0


@tries("Concurrent password hashes", "One, using 32 MiB", "Others wait")
def test_concurrent_password_hashes(server, tmp_path):
    aviaryctl("user", "add", tmp_path / "users", "app", input="secret\n")
    with capped(server, {"aviary.usersFile": tmp_path / "users"}), contextlib.ExitStack() as stack:
        wires = [stack.enter_context(connect(server)) for _ in range(4)]
        assert wires.pop().auth("user", b"app:wrong").error == AUTH_FAILED
        one = resident_megabytes(server.process.pid, "VmHWM")
        for number, wire in enumerate(wires):
            wire.submit(Op.AUTH, Writer().int32(0).string("user").string(f"app:wrong{number}").bytes)
        assert [answer(wire).error for wire in wires] == [AUTH_FAILED] * len(wires)
        assert resident_megabytes(server.process.pid, "VmHWM") < one + 24


# Configuration


def check_cluster(server, count=3, *lines: str) -> tuple[int, str]:
    """The exit status and the output of `aviaryd --check`, which opens no connection."""
    server.data.mkdir(mode=0o700, exist_ok=True)
    (server.data / "myid").write_text("1\n")
    servers = [f"server.{number}=127.0.0.1:{port}" for number, port in enumerate(free_ports(count), 1)]
    lines = (f"dataDir={server.data}", f"clientPort={server.port}", "admin.enableServer=false", *servers, *lines)
    (configuration := server.folder / "zoo.cfg").write_text("\n".join(lines) + "\n")
    command = [Aviary.find(), "--config", configuration, "--check"]
    run = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60)
    return run.returncode, run.stdout + run.stderr


@tries("Servers in a cluster", "64", "The configuration is refused")
def test_servers_in_a_cluster(server):
    assert check_cluster(server, 64)[0] == 0
    status, output = check_cluster(server, 65)
    assert status == 78 and "at most 64" in output


@pytest.mark.parametrize("length, status", [(15, 78), (16, 0), (4_096, 0), (4_097, 78)])
def test_length_of_the_peer_secret(server, tmp_path, length, status):
    (secret := tmp_path / "secret").write_text("s" * length + "\n")
    secret.chmod(0o600)
    assert check_cluster(server, 3, f"aviary.peerSecretFile={secret}")[0] == status


@pytest.mark.parametrize("milliseconds, status", [(49, 78), (50, 0), (1_000, 0), (1_001, 78)])
def test_duration_of_leases(server, milliseconds, status):
    assert check_cluster(server, 3, f"aviary.leaseMilliseconds={milliseconds}")[0] == status
