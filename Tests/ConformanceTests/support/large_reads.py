"""Clients that count and list many znodes, and busy processes that compete with their server."""

import contextlib
import os
import subprocess

from .cpu_quota import cpu_group
from .jute import Writer
from .server import ENDS_WITH_THE_TESTS
from .threads import threads
from .wire import Op, Wire, multi_create, multi_get

PARENT_COUNT, CHILD_COUNT = 10, 20_000
COUNT = Op.GET_ALL_CHILDREN_NUMBER, Writer().string("/large").bytes
LIST = multi_get("/large/0", op=Op.GET_CHILDREN)


def create_large_tree(server):
    parents = [f"/large/{number}" for number in range(PARENT_COUNT)]
    paths = ["/large", *parents, *(f"{parent}/{number}" for parent in parents for number in range(CHILD_COUNT))]
    with Wire(server.port, seconds=60, host=server.address) as wire:
        wire.connect(timeout=40_000)
        for start in range(0, len(paths), 1_000):
            assert wire.multi(*map(multi_create, paths[start : start + 1_000])).body[0][0] == Op.CREATE
        wire.close_session()


@contextlib.contextmanager
def busy_neighbors(server, count: int):
    """Confines the server and that many busy processes to one core.

    Together they have the weight of one process, so that they do not starve other tests."""
    cores = os.sched_getaffinity(server.process.pid)

    def set_affinity(allowed):
        for task in threads(server):
            with contextlib.suppress(ProcessLookupError):
                os.sched_setaffinity(int(task.name), allowed)

    with cpu_group(server.process.pid) as group, contextlib.ExitStack() as stack:
        set_affinity({max(cores)})
        stack.callback(set_affinity, cores)
        for _ in range(count):
            busy = stack.enter_context(subprocess.Popen([*ENDS_WITH_THE_TESTS, "sh", "-c", "while :; do :; done"]))
            stack.callback(busy.kill)
            (group / "cgroup.procs").write_text(str(busy.pid))
            os.sched_setaffinity(busy.pid, {max(cores)})
        yield
