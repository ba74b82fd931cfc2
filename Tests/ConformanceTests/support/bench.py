"""Runs `aviary-bench` and reads its results."""

import contextlib
import json
import shutil
import subprocess

from support.server import Aviary

BRIEF = "--rounds 1 --seconds 0.2 --warm-up-seconds 0 --repeats 0"


def run_bench(folder, line, *more, status=0):
    """Runs a command, which must leave no data behind. Returns its JSON, or the messages of a failed measurement."""
    words = [Aviary.executable.parent / "aviary-bench", *line.split(), *more, "--json"]
    if "etcd" in line:
        words += ["--etcd", shutil.which("etcd") or "etcd"]
    done = subprocess.run(words, cwd=folder, capture_output=True, text=True, timeout=300)
    assert done.returncode == status, done.stderr + done.stdout
    assert not list(folder.glob(".aviary-bench/*"))
    return done.stderr if status in (1, 4, 64) else json.loads(done.stdout)


@contextlib.contextmanager
def started(folder, line):
    words = [Aviary.executable.parent / "aviary-bench", *line.split()]
    with subprocess.Popen(words, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def figures(document, name):
    """The first round of a figure, by case and server."""
    found = document["findings"]["figures"]
    return {(figure["subject"], figure["server"]): figure["rounds"][0] for figure in found if figure["name"] == name}
