"""A CPU quota for a running process, as a container runtime sets it."""

import contextlib
import pathlib

PERIOD_MICROSECONDS = 100_000


@contextlib.contextmanager
def cpu_group(pid: int):
    """Moves the process into a new cgroup below its current one for the duration of the block. Yields its folder."""
    entries = [line.split(":", 2) for line in pathlib.Path(f"/proc/{pid}/cgroup").read_text().splitlines()]
    paths = {controller: path for _, controllers, path in entries for controller in controllers.split(",")}
    parent = pathlib.Path("/sys/fs/cgroup" + ("/cpu" + paths["cpu"] if "cpu" in paths else paths[""]))
    group = parent / f"aviary-test-{pid}"
    group.mkdir()
    try:
        assert quota_file(group).exists(), f"enable the cpu controller for the children of {parent}"
        (group / "cgroup.procs").write_text(str(pid))
        yield group
    finally:
        with contextlib.suppress(ProcessLookupError):
            (parent / "cgroup.procs").write_text(str(pid))
        group.rmdir()


def quota_file(group: pathlib.Path) -> pathlib.Path:
    version_1 = group / "cpu.cfs_quota_us"
    return version_1 if version_1.exists() else group / "cpu.max"


@contextlib.contextmanager
def cpu_quota(pid: int, cores: float):
    """Limits the process for the duration of the block."""
    with cpu_group(pid) as group:
        quota_file(group).write_text(str(round(cores * PERIOD_MICROSECONDS)))
        yield
        assert "nr_throttled 0\n" not in (group / "cpu.stat").read_text(), "the CPU quota has no effect"
