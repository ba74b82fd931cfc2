"""Writes the folder RELEASE with the binaries of that release. Run it once for each, in Tests/ConformanceTests:

    python -m stored.write RELEASE FOLDER_WITH_AVIARYD_AND_AVIARYCTL

Each of these files holds `data`, and `tree.json` with the tree that the release served from it:

    snapshot            a standalone server's snapshot
    clean               its directory after more writes and a stop
    archive             its archive at that point, unless the release has none
    killed              its directory after more writes and SIGKILL
    clean-cluster       the directories of three servers after a stop
    killed-cluster      the same after more writes and SIGKILL
"""

import json
import pathlib
import random
import subprocess
import sys
import tarfile
import tempfile

from support.cluster import Cluster
from support.server import Aviary, wait_until
from support.stored import FOLDER, log_in, read_tree
from support.wire import CONTAINER, EPHEMERAL, SEQUENTIAL, Op, multi_create, multi_delete, multi_set

#: 25 years, in milliseconds.
LONG_TTL = 25 * 365 * 86_400_000


def write(server, folder: str, has_ephemeral: bool):
    """Uses every kind of znode, in the order in which a standalone server raises its command version for them."""
    generator = random.Random(folder)
    with log_in(server) as wire:
        wire.create("/app")
        replies = [wire.create(folder, None)]
        replies += [wire.create(f"{folder}/n{number}", generator.randbytes(number)) for number in range(60)]
        replies += [wire.set(f"{folder}/n{number}", b"changed") for number in range(0, 60, 3)]
        replies += [wire.delete(f"{folder}/n{number}") for number in range(1, 60, 7)]
        replies += [wire.create(f"{folder}/queue-", flags=SEQUENTIAL) for _ in range(3)]
        replies += [
            wire.create(f"{folder}/größe", generator.randbytes(100) * 3_000),
            wire.create(f"{folder}/private", b"secret", acl=[(31, "auth", "")]),
            wire.set_acl(f"{folder}/n2", [(1, "world", "anyone"), (31, "auth", "")]),
            wire.create(f"{folder}/container", flags=CONTAINER, op=Op.CREATE_CONTAINER),
            wire.multi(
                multi_create(f"{folder}/container/a"), multi_set(f"{folder}/n3", b"m"), multi_delete(f"{folder}/n4")
            ),
        ]
        if folder == "/app/first":
            replies += [wire.create(f"/zookeeper/quota{path}") for path in ("/app", folder)]
            replies += [wire.create(f"/zookeeper/quota{folder}/zookeeper_limits", b"count=1000,bytes=-1")]
            replies += [wire.create(f"/zookeeper/quota{folder}/zookeeper_stats", b"count=0,bytes=0")]
        # The first release refuses this scheme.
        wire.create(f"{folder}/user", acl=[(31, "sasl", "ann"), (31, "auth", "")])
        replies += [wire.create_ttl(f"{folder}/ttl", LONG_TTL)]
        replies += [wire.create(f"{folder}/ephemeral", flags=EPHEMERAL) if has_ephemeral else wire.close_session()]
        assert not any(reply.error for reply in replies), [reply for reply in replies if reply.error]


def save(target: pathlib.Path, tree: dict, sources: dict[str, pathlib.Path]):
    with tarfile.open(f"{target}.tar.xz", "w:xz") as archive, tempfile.NamedTemporaryFile("w") as file:
        json.dump(tree, file)
        file.flush()
        for name, path in ({"tree.json": file.name} | sources).items():
            archive.add(path, name)


def grow_log(server, is_done):
    with log_in(server) as wire:
        wait_until(lambda: wire.set("/", bytes(900_000)) and is_done(), 120, "the log has grown enough")
        wire.close_session()


def write_standalone(programs: pathlib.Path, work: pathlib.Path, result: pathlib.Path):
    def snapshots() -> list[pathlib.Path]:
        return sorted(path for path in server.data.glob("snapshots/snapshot-*") if not path.suffix)

    has_archive = "--archive-dir" in subprocess.check_output([programs / "aviaryd", "--help"], text=True)
    archive = work / "archive"
    with Aviary(work) as server:
        server.program = programs / "aviaryd"
        server.data.mkdir(mode=0o700)
        server.settings["snapCount"] = 50
        server.settings |= {"aviary.archiveDir": archive} if has_archive else {"aviary.snapshotMegabytes": 1}
        write(server.start(), "/app/first", has_ephemeral=False)
        if has_archive:
            subprocess.run([programs / "aviaryctl", "snapshot", server.data], check=True)
        else:
            # The first release takes no snapshot on request.
            earlier = snapshots()
            grow_log(server, lambda: len(set(snapshots()) - set(earlier)) > 1)
        save(result / "snapshot", read_tree(server), {"data": snapshots()[-1]})
        write(server, "/app/second", has_ephemeral=False)
        tree = read_tree(server)
        assert server.stop() == 0
        if has_archive and not list(archive.glob("*/log-*")):
            # The second release archives only full segments.
            grow_log(server.start(), lambda: list(archive.glob("*/log-*1")))
            assert server.stop() == 0
        save(result / "clean", tree, {"data": server.data})
        if has_archive:
            save(result / "archive", tree, {"data": archive})
        write(server.start(), "/app/third", has_ephemeral=True)
        tree = read_tree(server)
        server.kill()
        save(result / "killed", tree, {"data": server.data})


def write_cluster(programs: pathlib.Path, work: pathlib.Path, result: pathlib.Path):
    with Cluster(work, 3, settings={"snapCount": 50}) as cluster:
        for server in cluster:
            server.program = programs / "aviaryd"
        for name, folder in (("clean", "/app/first"), ("killed", "/app/second")):
            write(cluster.start().leader(), folder, has_ephemeral=name == "killed")
            tree = read_tree(cluster.leader())
            for server in cluster:
                server.kill() if name == "killed" else server.stop()
            save(result / f"{name}-cluster", tree, {f"data/{server.number}": server.data for server in cluster})


def main(release: str, programs: pathlib.Path):
    (FOLDER / release).mkdir()
    with tempfile.TemporaryDirectory() as work:
        write_standalone(programs, pathlib.Path(work, "standalone"), FOLDER / release)
        write_cluster(programs, pathlib.Path(work, "cluster"), FOLDER / release)


if __name__ == "__main__":
    main(sys.argv[1], pathlib.Path(sys.argv[2]).resolve())
