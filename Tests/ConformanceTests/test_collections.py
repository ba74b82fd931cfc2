"""A typed collection through an application's life, compared with a model. Deploys.swift is the application."""

import copy
import json
import random
import signal
import subprocess

import pytest

from support.clients import kazoo
from support.cluster import free_ports
from support.control import aviaryctl
from support.disk import SmallDisk
from support.server import Aviary, four_letter_word, wait_until

MARKED = "/jobs is a typed collection, and is now marked for repair"


class Killed(Exception):
    pass


class Application:
    """One process. It embeds the store and serves it to aviaryctl, or is a client of `server`."""

    def __init__(self, folder, server, release=None, disk=None):
        self.program = (release or Aviary.executable).parent / "sample-programs"
        self.wrapper = disk.wrapper if disk else []
        self.folder = folder
        self.port = server.port if server else free_ports(1)[0]
        self.hosts = f"127.0.0.1:{self.port}"
        self.store = self.hosts if server else (disk.folder if disk else folder) / "store"
        self.start()

    def start(self):
        self.process = subprocess.Popen(
            [*self.wrapper, "env", f"CLIENT_PORT={self.port}", self.program, "deploys", self.store,
             self.folder / "journal", "application"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0,
        )  # fmt: skip

    def stop(self):
        self.process.kill()
        self.process.communicate()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()

    def call(self, version, call, value=None):
        """Returns the result, or the code of the error."""
        try:
            self.process.stdin.write(json.dumps({"version": version, "call": call, "value": value}).encode() + b"\n")
            line = self.process.stdout.readline()
        except BrokenPipeError:
            line = b""
        if not line.endswith(b"\n"):
            assert self.process.wait(60) == -signal.SIGKILL
            self.stop()
            self.start()
            raise Killed
        result = json.loads(line)
        if isinstance(result, str):
            print(result)
            return result.split(":")[0]
        return result

    def control(self, *arguments, **options):
        return aviaryctl(*arguments, "--server", self.hosts, "--timeout", 60, **options)

    def back_up(self):
        paths = ["/jobs"]
        file = self.folder / "backup.json"
        with kazoo(self) as client, file.open("w") as output:
            while paths:
                path = paths.pop()
                data, stat = client.get(path)
                print(json.dumps({"path": path, "data": data.decode()}), file=output)
                names = client.get_children(path) if stat.numChildren else []
                paths += [f"{path}/{name}" for name in sorted(names, reverse=True)]
        return file


def job(number, state="queued", **size):
    return {"id": number, "name": f"n{number * 7 % 1000}", "state": state, "size": {"cpu": 1} | size}


def old_path(number):
    return f"/jobs/records/{'abc'[len(str(number)) - 1]}{number}"


def converted(jobs):
    return {number: old | {"size": old["size"] | {"cpu": old["size"]["cpu"] * 1000}} for number, old in jobs.items()}


class Model:
    def __init__(self, application, seed):
        self.application = application
        self.call = application.call
        self.random = random.Random(seed)
        self.jobs = {number: job(number) for number in range(400)}
        assert self.call(1, "insert", list(self.jobs.values())) is True

    def change(self, version):
        """Makes a random write. If the process dies, `self.undecided` is the model with that write."""
        draw = self.random
        number = draw.randrange(0, 450, 9)
        new = job(number, draw.choice(["queued", "done", "paused"][: 1 + version]), cpu=draw.randrange(9))
        if draw.random() < 0.6:
            new["tag"] = draw.randrange(40)
        if version > 1 and draw.random() < 0.6:
            new["size"]["gpu"] = draw.randrange(9)
        call = draw.choice(["put", "put", "insert", "delete"])
        argument = {"put": new, "insert": [new], "delete": new["name" if version == 3 else "id"]}[call]
        after = self.undecided = dict(self.jobs)
        is_taken = any(other.get("tag", -1) == new.get("tag") and other["id"] != number for other in after.values())
        if call == "delete":
            expected = after.pop(number, None) is not None
        elif is_taken or (call == "insert" and number in after):
            expected = "nodeExists"
        else:
            expected = True
            unknown = after[number]["size"] if version == 1 and number in after else {}
            after[number] = new | {"size": unknown | new["size"]}
        assert self.call(version, call, argument) == expected, (version, call, argument)
        self.jobs = after

    def edit(self):
        number = self.random.choice([number for number in self.jobs if number % 9 == 0])
        if self.random.random() < 0.5:
            assert MARKED in self.application.control("rm", old_path(number))
            del self.jobs[number]
        else:
            self.jobs[number] = job(number, "done") | {"tag": self.random.randrange(40)}
            assert MARKED in self.application.control("set", old_path(number), json.dumps(self.jobs[number]))
        assert set(self.call(2, "byState")) | {number} == set(self.jobs) | {number}

    def repair(self, version):
        """Deletes the records that the repair reports, which must be the duplicates."""
        for path in self.call(version, "migrate") or []:
            number = json.loads(self.application.control("get", path))["id"]
            tag = self.jobs.pop(number)["tag"]
            assert any(other.get("tag") == tag for other in self.jobs.values())
            assert self.call(version, "deleteRecord", path) is True
        assert self.call(version, "migrate") in ([], None)
        self.check(version)

    def stored(self, version):
        return {found["id"]: found for found in self.call(version, "all")}

    def check(self, version):
        def ordered(member):
            found = [job for job in self.jobs.values() if member in job]
            found.sort(key=lambda job: (job[member], job["name" if version == 3 else "id"]))
            return [job["id"] for job in found]

        assert self.stored(version) == self.jobs
        assert self.call(version, "byTag") == ordered("tag")
        assert self.call(version, "byState") == ordered("state")
        assert self.call(version, "verify") == []
        if version == 2:
            known = [number for number in ordered("state") if self.jobs[number]["state"] != "paused"]
            assert self.call(1, "byState") == known

    def migrate_until_killed(self, stage, step):
        self.undecided = self.jobs
        with pytest.raises(Killed):
            self.call(3, "migrateAndDie", stage)
            while True:
                step()


@pytest.fixture(params=["embedded", "remote"])
def application(request, tmp_path, server):
    running = Application(tmp_path, server.start() if request.param == "remote" else None)
    yield running
    running.stop()


def test_an_applications_life_matches_the_model(application, request, report):
    seed = request.config.getoption("--seed") or random.SystemRandom().randrange(1 << 32)
    report(f"{request.node.name}: seed {seed}")
    model = Model(application, seed)

    def run_two_versions():
        for _ in range(80):
            model.change(model.random.choice([1, 2]))
        model.check(2)

    run_two_versions()
    backup = application.back_up()
    saved = copy.deepcopy(model.jobs)
    for policy in model.random.sample(["keep", "overwrite"], 2):
        model.edit()
        model.repair(2)
        run_two_versions()
        application.control("restore-subtree", backup, "/jobs", "--on-conflict", policy)
        model.jobs = saved | model.jobs if policy == "keep" else model.jobs | saved
        model.repair(2)

    for stage in ("checking records", "preparing indexes", "preparing indexes"):
        model.migrate_until_killed(stage, lambda: application.call(1, "byTag"))
        run_two_versions()

    model.jobs = converted(model.jobs)
    model.migrate_until_killed("building index state", lambda: application.call(3, "byTag"))
    assert application.call(2, "put", job(1)) == application.call(1, "byState") == "newerVersion"
    assert sorted(application.call(3, "byState")) == sorted(model.jobs)
    for stage in ("building index state", "converting records", "converting records"):
        model.migrate_until_killed(stage, lambda: model.change(3))
        found = model.stored(3)
        assert found in (model.jobs, model.undecided)
        model.jobs = found
        for _ in range(30):
            model.change(3)
    assert application.call(3, "migrate") is None
    model.check(3)

    # The backup has the old unit, the old names, an old version of one index, and lacks another.
    assert MARKED in application.control("rm", "--recursive", "/jobs/records")
    assert MARKED in application.control("restore-subtree", backup, "/jobs", "--on-conflict", "overwrite")
    model.jobs = converted(saved)
    model.repair(3)


def test_aviaryctl_marks_only_what_it_changes(application):
    assert application.call(1, "insert", [job(1), job(2)]) is True
    backup = application.back_up()
    application.control("create", "--parents", "/other/indexes/a")
    outputs = [
        application.control("set", "/other/indexes/a", "b"),
        application.control("rm", old_path(3), status=66),
        application.control("set", old_path(1), "{}", "--version", 5, status=1),
        application.control("restore-subtree", backup, "/jobs"),
    ]
    assert application.call(1, "delete", 1) is True
    outputs.append(application.control("restore-subtree", backup, "/jobs", "--dry-run"))
    assert "collection" not in "".join(outputs) and application.call(1, "migrate") is None

    restored = application.control("restore-subtree", backup, old_path(1), "--json")
    assert '"marked_for_repair":["/jobs"]' in restored.replace(" ", "")
    assert application.call(1, "migrate") == [] and application.call(1, "byState") == [1, 2]

    assert application.call(3, "migrate") is None
    assert "counts as version 1" in application.control("set", "/jobs/records/n7", json.dumps(job(1)))
    assert MARKED in application.control("restore-subtree", backup, old_path(2))
    assert application.call(3, "put", job(2, "done")) is True and application.call(3, "byState") == [2, 1]
    assert application.call(3, "migrate") == [old_path(2)]

    # This is how the manual undoes a migration.
    assert "collection" not in application.control("rm", "--recursive", "/jobs")
    assert MARKED in application.control("restore-subtree", backup, "/jobs")
    assert application.call(1, "byState") == [1, 2]


def test_an_offline_edit_marks_the_collection(tmp_path):
    application = Application(tmp_path, None)
    try:
        assert application.call(1, "insert", [job(1), job(2), job(3)]) is True
        application.stop()
        assert MARKED in aviaryctl("edit", "rm", application.store, old_path(1))
        assert MARKED in aviaryctl("edit", "set", application.store, old_path(3), json.dumps(job(3, "done")))
        application.start()
        assert application.call(1, "migrate") == [] and application.call(1, "byState") == [3, 2]
    finally:
        application.stop()


def test_a_migration_adapts_to_a_small_request_limit(tmp_path, server):
    application = Application(tmp_path, server.start(["--max-frame-bytes", "16384"]))
    try:
        for number in range(100):
            assert application.call(1, "insert", [job(number)]) is True
        assert application.call(3, "migrate") is None and application.call(3, "verify") == []
    finally:
        application.stop()


@pytest.mark.parametrize("is_remote", [False, True])
@pytest.mark.parametrize("stage", [None, "preparing indexes", "building index state", "converting records"])
def test_a_full_disk_leaves_one_version_working(tmp_path, server, is_remote, stage):
    with SmallDisk(tmp_path / "disk", 200 << 20) as disk:
        server.data = disk.folder / "data"
        with Application(tmp_path, server.start(wrapper=disk.wrapper) if is_remote else None, disk=disk) as application:
            model = Model(application, 1)
            if stage:
                model.migrate_until_killed(stage, lambda: application.call(3, "all"))
            version = 2 if stage in (None, "preparing indexes") else 3
            jobs = model.jobs
            model.jobs = jobs if version == 2 else converted(jobs)
            filler = disk.fill(leaving=1 << 20)
            wait_until(lambda: b"low_disk_space" in four_letter_word(application.port, b"mntr"), 30, "a full disk")
            assert isinstance(application.call(3, "migrate"), str)
            assert application.call(version, "delete", jobs[5]["id" if version == 2 else "name"]) is True
            del model.jobs[5]
            assert model.stored(version) == model.jobs and len(application.call(version, "byState")) == len(model.jobs)
            filler.unlink()
            wait_until(lambda: application.call(3, "migrate") is None, 60, "the migration")
            model.jobs = converted(model.jobs) if version == 2 else model.jobs
            model.check(3)
