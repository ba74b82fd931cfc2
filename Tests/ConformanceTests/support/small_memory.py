"""Makes a server find another size of memory than the machine has."""

import os


def with_memory(folder, megabytes):
    """Returns a wrapper for `Server.start`, which replaces /proc/meminfo."""
    (meminfo := folder / "meminfo").write_text(f"MemTotal: {megabytes << 10} kB\n")
    script = 'mount --bind "$0" /proc/meminfo && exec "$@"'
    return ["unshare", "--mount" if os.geteuid() == 0 else "-Urm", "sh", "-c", script, str(meminfo)]
