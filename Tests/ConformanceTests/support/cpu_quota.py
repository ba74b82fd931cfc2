"""A CPU quota for a running process, as a container runtime sets it."""

import contextlib
import pathlib

PERIOD_MICROSECONDS = 100_000


@contextlib.contextmanager
def cpu_quota(pid: int, cores: float):
    """Moves the process into a new cgroup below its current one for the duration of the block."""
    entries = [line.split(":", 2) for line in pathlib.Path(f"/proc/{pid}/cgroup").read_text().splitlines()]
    paths = {controller: path for _, controllers, path in entries for controller in controllers.split(",")}
    is_version_1 = "cpu" in paths
    parent = pathlib.Path("/sys/fs/cgroup" + ("/cpu" + paths["cpu"] if is_version_1 else paths[""]))
    group = parent / f"aviary-test-{pid}"
    group.mkdir()
    try:
        limit = group / ("cpu.cfs_quota_us" if is_version_1 else "cpu.max")
        assert limit.exists(), f"cannot set a CPU quota: enable the cpu controller for the children of {parent}"
        limit.write_text(str(round(cores * PERIOD_MICROSECONDS)))
        (group / "cgroup.procs").write_text(str(pid))
        yield
        assert "nr_throttled 0\n" not in (group / "cpu.stat").read_text(), "the CPU quota has no effect"
    finally:
        with contextlib.suppress(ProcessLookupError):
            (parent / "cgroup.procs").write_text(str(pid))
        group.rmdir()
