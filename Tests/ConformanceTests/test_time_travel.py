"""Any moment of a server's past comes back, from its log and the archive of it."""

import json
import os
import random
import time

from support.clients import kazoo
from support.control import aviaryctl, aviaryctl_json
from support.server import Aviary, wait_until


def live(client, generator: random.Random, count: int, there: dict) -> list[tuple[int, float, dict]]:
    """Changes znodes at random; gives after each change the zxid, a moment before the next one, and what there is."""
    history = []
    for number in range(count):
        path = f"/{generator.randrange(8)}"
        if generator.random() < 0.5 and path in there:
            path += f"/{generator.randrange(8)}"
        if path not in there:
            client.create(path, b"%d" % number)
            there[path] = f"{number}"
        elif generator.random() < 0.3:
            client.delete(path, recursive=True)
            for other in [other for other in there if f"{other}/".startswith(f"{path}/")]:
                del there[other]
        else:
            # Long enough that the log is recycled many times.
            client.set(path, b"%d" % number + b" " * 200_000)
            there[path] = f"{number}" + " " * 200_000
        time.sleep(0.003)
        history.append((client.last_zxid, time.time(), dict(there)))
        time.sleep(0.002)
    return history


def state(file) -> dict:
    znodes = map(json.loads, aviaryctl("snapshot", "dump", file, "--json").splitlines())
    return {node["path"]: node.get("data") for node in znodes if not node["path"].startswith("/zookeeper")}


def test_every_moment_comes_back(tmp_path, request, report):
    count = request.config.getoption("--moments")
    seed = request.config.getoption("--seed") or random.randrange(1 << 32)
    report(f"{count} moments of the past, seed {seed}")
    generator, archive = random.Random(seed), tmp_path / "archive"
    with Aviary(tmp_path / "server") as server:
        server.settings |= {"aviary.archiveDir": archive, "aviary.snapshotMegabytes": 32, "snapCount": 100}
        server.settings["aviary.recoveryWindowMinutes"] = 0
        history, there = [], {"/": ""}
        for ends in (server.kill, server.stop):
            server.start()
            with kazoo(server) as client:
                history += live(client, generator, 900, there)
            ends()
        (folder,) = archive.iterdir()
        assert any(name.startswith("log-") for name in os.listdir(folder))
        # What the directory alone still has does not reach back to the first write.
        assert aviaryctl_json("log", "dump", server.data)["slot"] > 100
        assert aviaryctl_json("log", "dump", server.data, "--archive", archive)["slot"] == 1
        moments = [0, len(history) - 1] + [generator.randrange(len(history)) for _ in range(count - 2)]
        for number, index in enumerate(moments):
            zxid, moment, there = history[index]
            file = tmp_path / f"past-{number}"
            if number % 2:
                text = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(moment)) + f".{int(moment * 1000) % 1000:03}"
                wanted = ("--to-time", text)
            else:
                wanted = ("--to-zxid", zxid)
            aviaryctl("snapshot", server.data, "--archive", archive, "--to", file, *wanted)
            assert state(file) == there, f"change {index}, {wanted}"
        check_restored(tmp_path, history, (server.data, "--archive", archive), len(history) // 2)
        # The machine is gone, and the archive is left.
        data = server.data.rename(tmp_path / "gone")
        check_restored(tmp_path, history, (archive,), len(history) // 3)
        last = aviaryctl_json("restore", archive, tmp_path / "last")
        assert last["zxid"] == aviaryctl_json("inspect", data)["last_zxid"]
        data.rename(server.data)


def check_restored(tmp_path, history, source, index):
    """One command makes a directory of the state at a moment, and leaves nothing else."""
    (zxid, _, there) = history[index]
    target = tmp_path / f"restored-{index}"
    answer = aviaryctl_json("restore", *source, target, "--to-zxid", zxid, "--dry-run")
    assert answer["zxid"] == zxid and not target.exists()
    aviaryctl("restore", *source, target, "--to-zxid", zxid)
    assert not [name for name in os.listdir(target) if name.startswith("restoring")]
    with Aviary(tmp_path / f"server-{index}") as server:
        server.data = target
        server.start()
        with kazoo(server) as client:
            assert {path: client.get(path)[0].decode() for path in there} == there


def test_the_archive_of_a_quiet_server(tmp_path):
    """It has a snapshot, and no full segment of the log yet."""
    archive = tmp_path / "archive"
    with Aviary(tmp_path / "server") as server:
        server.settings["aviary.archiveDir"] = archive
        server.start()
        with kazoo(server) as client:
            client.create("/a", b"1")
        aviaryctl("snapshot", server.data)
        # Its name is longer while it is written.
        wait_until(lambda: list(archive.glob(f"*/snapshot-{'?' * 20}")), 10, "the snapshot is archived")
        server.stop()
    # Beside it lies what is none of its business.
    (archive / "lost+found").mkdir()
    target = tmp_path / "new"
    (target / "restoring-2026").mkdir(parents=True)
    assert "is not empty" in aviaryctl("restore", archive, target, status=73)
    (target / "restoring-2026").rename(target / f"restoring-{7:032x}")
    with Aviary(tmp_path / "other") as server:
        server.data = target
        assert "is being restored" in server.refuse(status=73)
        aviaryctl("restore", archive, target)
        server.start()
        with kazoo(server) as client:
            assert client.get("/a")[0] == b"1"
