"""The threads of a running server."""

import contextlib
import os
import pathlib
import re


def threads(server, prefix: str = "") -> list[pathlib.Path]:
    """The folders in /proc of the threads whose names start with `prefix`."""
    found = []
    for task in pathlib.Path(f"/proc/{server.process.pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if (task / "comm").read_text().startswith(prefix):
                found.append(task)
    return found


def relative_niceness(server, prefix: str) -> set[int]:
    """The niceness of those threads, compared with the process."""
    base = os.getpriority(os.PRIO_PROCESS, server.process.pid)
    return {os.getpriority(os.PRIO_PROCESS, int(task.name)) - base for task in threads(server, prefix)}


def bytes_read(server, prefix: str) -> int:
    """What those threads have read from files and sockets, cached or not."""
    return sum(int(re.search(r"rchar: (\d+)", (task / "io").read_text())[1]) for task in threads(server, prefix))
