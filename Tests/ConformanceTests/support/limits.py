"""Servers with little memory, for the tests of the manual's limits."""

import contextlib

from .server import wait_until
from .small_memory import with_memory
from .wire import Closed, Op, Wire, multi_body, multi_create

MIB = 1 << 20
#: The memory of a server in MiB: by default, and as the manual advises for production.
LITTLE, ADVISED = 384, 1_024
SYSTEM_ERROR, BAD_ARGUMENTS, NO_NODE, NOT_EMPTY, INVALID_ACL, AUTH_FAILED = -1, -8, -101, -111, -114, -115
QUOTA_EXCEEDED, THROTTLED, VIEW_EXPIRED = -125, -127, -7_020

#: The rows that the tests try, with the phrases that each must contain.
TRIED: dict[str, list[str]] = {}


def tries(row: str, *phrases: str):
    """Marks a test as the case of a table row. The phrases are the values and the errors that the test assumes."""
    TRIED.setdefault(row, []).extend(phrases)
    return lambda test: test


def resident_megabytes(pid: int, field: str = "VmRSS") -> float:
    with open(f"/proc/{pid}/status") as status:
        return next(int(line.split()[1]) for line in status if line.startswith(field)) / 1024


@contextlib.contextmanager
def capped(server, settings=None, memory=LITTLE, peak=None, wrapper=(), is_writable=True):
    """Starts a server that finds `memory` MiB in /proc/meminfo, and yields a session.

    Afterwards the server must serve a new client, and its peak memory must be below `peak` MiB or else `memory`."""
    server.settings |= settings or {}
    server.start(wrapper=[*with_memory(server.folder, memory), *wrapper])
    with connect(server) as wire:
        yield wire

    def is_served():
        """The connections of the test may still count against a limit."""
        with contextlib.suppress(Closed, ConnectionError), connect(server) as other:
            other.auth("digest", b"app:secret")
            return (other.create("/served") if is_writable else other.get("/")).error == 0

    wait_until(is_served, 60, "a new client is served")
    assert server.figure("available_memory_bytes") <= memory * MIB
    used = resident_megabytes(server.process.pid, "VmHWM")
    assert used < (peak or memory), f"the server took {used:.0f} MiB"


def connect(server, **options):
    wire = Wire(server.port, seconds=120, **options)
    try:
        wire.connect(timeout=40_000)
    except BaseException:
        wire.close()
        raise
    return wire


def answer(wire):
    """Skips the server's unsolicited ping replies."""
    while (reply := wire.receive()).xid == -2:
        pass
    return reply


def call(wire, op, body=b""):
    wire.submit(op, body)
    return answer(wire)


def multi(wire, operations, op=Op.MULTI):
    return call(wire, op, multi_body(*operations))


def create_all(wire, paths, batch=5_000, **options):
    for first in range(0, len(paths), batch):
        reply = multi(wire, [multi_create(path, **options) for path in paths[first : first + batch]])
        assert reply.error == 0 and reply.body[0][0] == Op.CREATE
