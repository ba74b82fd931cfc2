"""A steady write load from asynchronous clients, for aviaryd or ZooKeeper. One thread drives all connections."""

import collections
import itertools
import os
import selectors
import socket
import struct
import threading
import time

from .clients import fresh_path
from .jute import Reader, Writer
from .server import wait_until
from .wire import PING_XID, Op, create_body, multi_get

SESSION_SECONDS = 40
RETRY_SECONDS = 1


def frame(payload: bytes) -> bytes:
    return len(payload).to_bytes(4) + payload


class Connection:
    """A session that writes consecutive numbers to a new znode. It is never resumed."""

    def __init__(self, load: "WriteLoad", server, reads_back: bool):
        self.load, self.server, self.reads_back = load, server, reads_back
        self.path, self.xids, self.numbers = fresh_path("load"), itertools.count(1), itertools.count()
        self.write_prefix = Writer().string(self.path).int32(8 + len(load.padding)).bytes
        self.read_body = multi_get(self.path)[1]
        #: The xid, operation and number of each unanswered request.
        self.pending: collections.deque[tuple[int, int, bytes]] = collections.deque()
        self.input, self.output = bytearray(), bytearray()
        self.has_session, self.is_ready, self.closed_at = False, False, None
        self.write_count, self.sent_at = 0, time.monotonic()
        self.socket = socket.socket()
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.setblocking(False)
        self.socket.connect_ex((server.address, server.port))
        load.selector.register(self.socket, selectors.EVENT_READ, self)
        request = Writer().int32(0).int64(0).int32(SESSION_SECONDS * 1000).int64(0).buffer(bytes(16)).boolean(False)
        self.output += frame(request.bytes)
        self.flush()

    def write(self, count: int):
        for _ in range(min(count, self.load.in_flight - self.write_count)):
            number = next(self.numbers).to_bytes(8)
            self._submit(Op.SET_DATA, self.write_prefix + number + self.load.padding + b"\xff" * 4, number)
            self.write_count += 1
            if self.reads_back:
                self._submit(Op.GET_DATA, self.read_body, number)
        if time.monotonic() - self.sent_at > SESSION_SECONDS / 4:
            self.output += frame(struct.pack(">ii", PING_XID, Op.PING))
        self.flush()

    def flush(self):
        if not self.output:
            return
        self.sent_at = time.monotonic()
        try:
            del self.output[: self.socket.send(self.output)]
        except BlockingIOError:
            pass
        except OSError:
            return self._lose()
        events = selectors.EVENT_READ | (selectors.EVENT_WRITE if self.output else 0)
        self.load.selector.modify(self.socket, events, self)

    def receive(self):
        try:
            piece = self.socket.recv(1 << 16)
        except BlockingIOError:
            return
        except OSError:
            piece = b""
        if not piece:
            return self._lose()
        self.input += piece
        while len(self.input) >= (end := 4 + int.from_bytes(self.input[:4])):
            self._handle(bytes(self.input[4:end]))
            del self.input[:end]

    def _submit(self, op: int, body: bytes, number: bytes = b""):
        xid = next(self.xids)
        self.pending.append((xid, op, number))
        self.output += frame(struct.pack(">ii", xid, op) + body)

    def _handle(self, reply: bytes):
        if not self.has_session:
            self.has_session = True
            return self._submit(Op.CREATE, create_body(self.path))
        xid, _, error = struct.unpack_from(">iqi", reply)
        if xid == PING_XID:
            return
        expected_xid, op, number = self.pending.popleft()
        if xid != expected_xid or error:
            self.load.faults.append(f"{self.server.name} answered xid {expected_xid} with {xid=} {error=}")
        if op == Op.CREATE:
            self.is_ready = True
        elif op == Op.SET_DATA:
            self.write_count -= 1
            self.load.acknowledged += not error
        elif not error:
            self.load.reads[self.server] += 1
            if (value := (Reader(reply[16:]).buffer() or b"")[:8]) != number:
                self.load.faults.append(f"{self.server.name} read {value.hex()} after the write of {number.hex()}")

    def _lose(self):
        self.load.disconnections += self.is_ready
        self.load.selector.unregister(self.socket)
        self.socket.close()
        self.is_ready, self.closed_at, self.write_count = False, time.monotonic(), 0
        self.pending.clear()


class WriteLoad:
    """Offers `rate` writes a second, whether or not earlier ones are answered. A lost connection is replaced.

    The connections are spread over `servers`, and take turns to send `burst` writes. The first `readers` of them
    pipeline a read after each write, which must return that write. A connection with `in_flight` unanswered writes
    skips its turn. Entering the `with` block opens the sessions and starts the writes."""

    def __init__(self, servers, rate: float, *, connections=12, readers=0, burst=1, size=50, in_flight=2_000):
        self.interval, self.burst, self.in_flight, self.padding = burst / rate, burst, in_flight, os.urandom(size - 8)
        self.acknowledged = self.disconnections = 0
        #: The number of checked reads, by server.
        self.reads: collections.Counter = collections.Counter()
        #: Errors, replies out of order and wrong values.
        self.faults: list[str] = []
        self.is_writing = self.is_closing = False
        self.selector = selectors.DefaultSelector()
        places = zip(range(connections), itertools.cycle(servers))
        self.connections = [Connection(self, server, index < readers) for index, server in places]
        self.thread = threading.Thread(target=self._run, daemon=True)

    @property
    def backlog(self) -> int:
        """The number of unanswered writes."""
        return sum(each.write_count for each in self.connections)

    def finish(self, seconds: float = 60):
        """Stops the writes, waits for all replies, and checks them."""
        self.is_writing = False
        wait_until(lambda: not any(each.pending for each in self.connections), seconds, "the load is answered")
        assert self.thread.is_alive() and not self.faults, self.faults[:10]

    def _run(self):
        turns, due = itertools.cycle(range(len(self.connections))), time.monotonic()
        while not self.is_closing:
            for key, events in self.selector.select(max(0, due - time.monotonic())):
                if events & selectors.EVENT_WRITE:
                    key.data.flush()
                if events & selectors.EVENT_READ and key.data.closed_at is None:
                    key.data.receive()
            now = time.monotonic()
            # After a delay of this thread, it makes up for half a second at most.
            due = max(due, now - 0.5)
            while due <= now:
                self._take_turn(next(turns), now)
                due += self.interval

    def _take_turn(self, index: int, now: float):
        connection = self.connections[index]
        if connection.closed_at is None:
            if connection.has_session:
                connection.write(self.burst if self.is_writing and connection.is_ready else 0)
        elif now - connection.closed_at > RETRY_SECONDS:
            self.connections[index] = Connection(self, connection.server, connection.reads_back)

    def __enter__(self):
        self.thread.start()
        try:
            wait_until(lambda: all(each.is_ready for each in self.connections), 60, "the load has its sessions")
        except AssertionError:
            self.__exit__()
            raise
        self.is_writing = True
        return self

    def __exit__(self, *_):
        self.is_closing = True
        self.thread.join()
        for each in self.connections:
            each.socket.close()
        self.selector.close()


def bulk_writers(servers) -> WriteLoad:
    """Forty clients, each with one write of 500 KB in flight. They offer at most 20 MB a second."""
    return WriteLoad(servers, 40, connections=40, size=500_000, in_flight=1)


def write_megabytes(server, megabytes: int):
    """Adds at least that much to the transaction log, in writes of 10 KB."""
    with WriteLoad([server], 8_000, connections=4, burst=8, size=10_000, in_flight=64) as load:
        wait_until(lambda: load.acknowledged >= megabytes * 100, 120, f"{megabytes} MB are written")
        load.finish()
