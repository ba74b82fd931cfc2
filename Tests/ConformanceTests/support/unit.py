"""Runs a command under the restrictions of the packaged systemd unit, without systemd.

A call that the unit forbids kills the process, where the unit would return an error that the server might overlook.
"""

import ctypes
import errno
import functools
import mmap
import os
import pathlib
import socket
import stat
import subprocess
import sys

UNIT = pathlib.Path(__file__).resolve().parents[3] / "Tools/package/aviary.service"
LINES = UNIT.read_text().partition("[Service]")[2].partition("[Install]")[0].splitlines()
SERVICE = dict(line.split("=", 1) for line in LINES if "=" in line and not line.startswith("#"))

#: The calls that these directives forbid. Where systemd filters by argument, this is stricter.
DENIED = {
    "LockPersonality": "personality",
    "PrivateDevices": "@raw-io",
    "ProtectClock": "@clock",
    "ProtectHostname": "sethostname setdomainname",
    "ProtectKernelLogs": "syslog",
    "ProtectKernelModules": "@module",
    "RestrictNamespaces": "unshare setns",
    "RestrictRealtime": "sched_setattr",
}
APPLIED = {
    *DENIED, "CapabilityBoundingSet", "MemoryDenyWriteExecute", "NoNewPrivileges", "ProtectControlGroups",
    "ProtectKernelTunables", "ProtectSystem", "RestrictAddressFamilies", "RestrictSUIDSGID", "SystemCallArchitectures",
    "SystemCallErrorNumber", "SystemCallFilter", "UMask",
}  # fmt: skip
#: The programs and data of the tests must stay visible, so what these would hide is only read-only.
APPROXIMATED = {"PrivateTmp", "ProtectHome", "ProtectProc", "StateDirectory", "StateDirectoryMode", "User"}

KILL, ERRNO, ALLOW = 0x80000000, 0x50000, 0x7FFF0000
EQUAL, MASKED_EQUAL = 4, 7
MOUNT_SETATTR, AT_FDCWD, AT_RECURSIVE, READ_ONLY = 442, -100, 0x8000, 1


@functools.cache
def expand(names: str) -> frozenset[str]:
    calls = set()
    for name in names.split():
        if name.startswith("@"):
            lines = subprocess.check_output(["systemd-analyze", "syscall-filter", name], text=True).splitlines()[1:]
            calls |= expand(" ".join(line for line in lines if "#" not in line))
        else:
            calls.add(name)
    return frozenset(calls)


def wrapper(writable: pathlib.Path, failing: str = "") -> list[str]:
    """Goes before a command, which may then write only below `writable`. The calls in `failing` return EPERM."""
    denied = " ".join(calls for directive, calls in DENIED.items() if directive in SERVICE)
    allowed = " ".join(expand(SERVICE["SystemCallFilter"]) - expand(denied))
    unshare = ["unshare", "--mount", *([] if os.geteuid() == 0 else ["--map-root-user"])]
    unprivileged = ["setpriv", "--bounding-set=-all", "--inh-caps=-all", "--no-new-privs", "--"]
    return [*unshare, sys.executable, "-IS", __file__, str(writable), allowed, failing, *unprivileged]


def protect_files(writable: str):
    subprocess.run(["mount", "--rbind", writable, writable], check=True)
    libc = ctypes.CDLL(None, use_errno=True)
    for path, attributes in (("/", (READ_ONLY, 0)), (writable, (0, READ_ONLY))):
        change = (ctypes.c_uint64 * 4)(*attributes)
        result = libc.syscall(MOUNT_SETATTR, AT_FDCWD, path.encode(), AT_RECURSIVE, change, ctypes.c_size_t(32))
        assert result == 0, f"mount_setattr: {os.strerror(ctypes.get_errno())}"
    os.chdir(os.getcwd())


def load_filter(default: int, rules):
    """A rule is an action, a call, and optionally an argument's index, a comparison and its operands."""
    seccomp = ctypes.CDLL("libseccomp.so.2")
    seccomp.seccomp_init.restype = ctypes.c_void_p
    context = ctypes.c_void_p(seccomp.seccomp_init(default))
    for action, name, *condition in rules:
        number = seccomp.seccomp_syscall_resolve_name(name.encode())
        array = (ctypes.c_uint64 * 3)(condition[0] | condition[1] << 32, *condition[2:]) if condition else None
        assert number < 0 or seccomp.seccomp_rule_add_array(context, action, number, bool(condition), array) == 0
    assert seccomp.seccomp_load(context) == 0


def argument_rules():
    families = [getattr(socket, name) for name in SERVICE["RestrictAddressFamilies"].split()]
    yield from ((KILL, "socket", 0, EQUAL, family) for family in range(64) if family not in families)
    yield from ((KILL, "sched_setscheduler", 1, EQUAL, policy) for policy in (os.SCHED_FIFO, os.SCHED_RR))
    for call, bits in (("mmap", mmap.PROT_WRITE | mmap.PROT_EXEC), ("mprotect", mmap.PROT_EXEC)):
        yield KILL, call, 2, MASKED_EQUAL, bits, bits
    for call, index in (("chmod", 1), ("fchmod", 1), ("fchmodat", 2), ("mkdir", 1)):
        yield from ((KILL, call, index, MASKED_EQUAL, bit, bit) for bit in (stat.S_ISUID, stat.S_ISGID))
    # systemd cannot inspect the arguments of these, so it makes programs use the older calls.
    yield from ((ERRNO | errno.ENOSYS, call) for call in ("clone3", "openat2"))


def main(writable: str, allowed: str, failing: str, *command: str):
    protect_files(writable)
    os.umask(int(SERVICE["UMask"], 8))
    load_filter(ALLOW, [*argument_rules(), *((ERRNO | errno.EPERM, call) for call in failing.split())])
    load_filter(KILL, [(ALLOW, call) for call in allowed.split()])
    os.execvp(command[0], command)


if __name__ == "__main__":
    main(*sys.argv[1:])
