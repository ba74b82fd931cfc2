"""aviaryctl as an operator runs it."""

import json
import os
import subprocess

from .server import Aviary

#: Before a command: file permissions apply to it, even as root.
UNPRIVILEGED = ["setpriv", "--bounding-set=-dac_override,-dac_read_search", "--"] if os.geteuid() == 0 else []


def aviaryctl(*arguments, status: int | tuple[int, ...] = 0, cwd=None, input: str = "", wrapper=()) -> str:
    """What it prints; fails unless it ends with `status`. What it says on standard error comes behind that."""
    command = [*wrapper, str(Aviary.find().with_name("aviaryctl")), *map(str, arguments)]
    run = subprocess.run(command, input=input, capture_output=True, text=True, timeout=120, cwd=cwd)
    assert run.returncode in (status if isinstance(status, tuple) else (status,)), f"{command} ended with {run.returncode}:\n{run.stdout}{run.stderr}"
    return run.stdout + run.stderr


def aviaryctl_json(*arguments, cwd=None, status=0) -> dict:
    return json.loads(aviaryctl(*arguments, "--json", cwd=cwd, status=status).splitlines()[0])


def aviaryctl_lines(*arguments, **options) -> list[dict]:
    """The objects of a command that prints one per line."""
    lines = aviaryctl(*arguments, "--json", **options).splitlines()
    return [json.loads(line) for line in lines if line.startswith("{")]


def znodes(source, *arguments, **options) -> dict[str, dict]:
    """The znodes of any source, by path."""
    return {znode["path"]: znode for znode in aviaryctl_lines("store", "dump", source, *arguments, **options)}


def superuser(folder, *servers) -> list:
    """Configures a superuser on the servers, and returns the options with which aviaryctl authenticates as it."""
    aviaryctl("user", "add", folder / "users", "ops", "--super", input="a long password\n")
    (folder / "ops").write_text("ops:a long password\n")
    (folder / "ops").chmod(0o600)
    for server in servers:
        server.settings["aviary.usersFile"] = folder / "users"
    return ["--login", folder / "ops"]
