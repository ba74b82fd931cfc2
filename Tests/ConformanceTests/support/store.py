"""The files of a data directory's store."""

import contextlib
import pathlib
import re
import shutil

from .control import aviaryctl


def tables(data: pathlib.Path) -> list[pathlib.Path]:
    """Oldest first."""
    return sorted(data.glob("store/znodes/*.mdb"))


def store_size(data: pathlib.Path) -> int:
    total = 0
    for table in tables(data):
        # A running server may have merged it.
        with contextlib.suppress(FileNotFoundError):
            total += table.stat().st_size
    return total


def remove_store(data: pathlib.Path):
    shutil.rmtree(data / "store/znodes")


def corrupt_values(server, value: bytes):
    """Changes a byte in every stored copy of a value. A running server first merges, so that the tables stay."""
    if server.is_running:
        aviaryctl("compact", server.data)
    count = 0
    for table in tables(server.data):
        with open(table, "r+b") as file:
            for found in re.finditer(re.escape(value), file.read()):
                file.seek(found.start() + len(value) // 2)
                count += file.write(b"!")
    assert count, "the value is not in the store"
