"""aviaryctl as an operator runs it."""

import json
import subprocess

from .server import Aviary


def aviaryctl(*arguments, status: int | tuple[int, ...] = 0, cwd=None, input: str = "") -> str:
    """What it prints; fails unless it ends with `status`. What it says on standard error comes behind that."""
    command = [str(Aviary.find().with_name("aviaryctl")), *map(str, arguments)]
    run = subprocess.run(command, input=input, capture_output=True, text=True, timeout=120, cwd=cwd)
    assert run.returncode in (status if isinstance(status, tuple) else (status,)), f"{command} ended with {run.returncode}:\n{run.stdout}{run.stderr}"
    return run.stdout + run.stderr


def aviaryctl_json(*arguments, cwd=None, status=0) -> dict:
    return json.loads(aviaryctl(*arguments, "--json", cwd=cwd, status=status).splitlines()[0])
