"""Data that the binaries of each release wrote. stored/write.py says how."""

import dataclasses
import hashlib
import json
import pathlib
import tarfile
import tempfile

from .wire import Wire

FOLDER = pathlib.Path(__file__).resolve().parents[1] / "stored"
RELEASES = sorted(path.name for path in FOLDER.glob("[0-9]*"))
PREVIOUS = "0.6"
CREDENTIALS = b"owner:secret"


def unpack(release: str, name: str, target: pathlib.Path) -> dict:
    """Extracts a directory or a file as `target`, and returns the tree that the release itself served from it."""
    with tempfile.TemporaryDirectory(dir=target.parent) as scratch:
        with tarfile.open(FOLDER / release / f"{name}.tar.xz") as archive:
            archive.extractall(scratch)
        pathlib.Path(scratch, "data").rename(target)
        return json.loads(pathlib.Path(scratch, "tree.json").read_text())


def log_in(server) -> Wire:
    wire = Wire(server.port, seconds=60)
    wire.connect(timeout=40_000)
    assert wire.auth("digest", CREDENTIALS).error == 0
    return wire


def read_tree(server) -> dict:
    """By path, the data's hash, the ACL and the Stat of each znode below /app."""
    tree = {}
    with log_in(server) as wire:
        assert wire.sync("/").error == 0
        paths = ["/app"]
        for path in paths:
            data, stat = wire.get(path).body
            acl = [list(entry) for entry in wire.get_acl(path).body[0]]
            digest = None if data is None else hashlib.sha256(data).hexdigest()[:16]
            tree[path] = {"data": digest, "acl": acl, "stat": dataclasses.asdict(stat)}
            paths += [f"{path}/{name}" for name in wire.children(path).body[0]]
        wire.close_session()
    return tree
