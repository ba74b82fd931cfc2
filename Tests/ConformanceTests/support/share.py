"""A folder that behaves like a poor network share: it cannot sync a directory, and it can hang."""

import pathlib
import subprocess

from .server import wait_until

SOURCE = r"""
#define _GNU_SOURCE
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

int fsync(int file) {
    char link[40], name[4096] = "";
    struct stat status;
    sprintf(link, "/proc/self/fd/%d", file);
    if (readlink(link, name, sizeof name - 1) > 0 && strncmp(name, SHARE, strlen(SHARE)) == 0) {
        for (; access(SHARE ".hangs", F_OK) == 0; usleep(20000)) mkdir(SHARE ".blocked", 0700);
        if (fstat(file, &status) == 0 && S_ISDIR(status.st_mode)) return errno = EINVAL, -1;
    }
    return syscall(SYS_fsync, file);
}
"""


class Share:
    """Only processes that are started with `environment` see the faults."""

    def __init__(self, folder: pathlib.Path):
        folder.mkdir()
        self.folder, library = folder, folder.with_suffix(".so")
        words = ["gcc", "-shared", "-fPIC", f'-DSHARE="{folder}"', "-xc", "-", "-o", library]
        subprocess.run(words, input=SOURCE, text=True, check=True)
        self.environment = {"LD_PRELOAD": str(library)}

    def hang(self):
        self.folder.with_suffix(".hangs").touch()

    def wait_until_blocked(self):
        wait_until(self.folder.with_suffix(".blocked").exists, 60, "a thread waits for the share")

    def recover(self):
        self.folder.with_suffix(".hangs").unlink()
        self.folder.with_suffix(".blocked").rmdir()
