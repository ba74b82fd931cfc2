"""A disk whose syncs take as long as a test says, for aviaryd or ZooKeeper."""

import pathlib
import struct
import subprocess

SOURCE = r"""
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static volatile int64_t *milliseconds;

__attribute__((constructor)) static void map_delay(void) {
    int file = open(getenv("SYNC_DELAY"), O_RDONLY);
    milliseconds = mmap(0, sizeof *milliseconds, PROT_READ, MAP_SHARED, file, 0);
    if (milliseconds == MAP_FAILED) abort();
    close(file);
}

static int64_t now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * 1000 + time.tv_nsec / 1000000;
}

static void delay(void) {
    for (int64_t start = now(); now() - start < *milliseconds;) usleep(10000);
}

int fsync(int file) { return delay(), syscall(SYS_fsync, file); }

int fdatasync(int file) { return delay(), syscall(SYS_fdatasync, file); }

ssize_t pwrite(int file, const void *bytes, size_t count, off_t offset) {
    if (*milliseconds && fcntl(file, F_GETFL) & O_DSYNC) delay();
    return syscall(SYS_pwrite64, file, bytes, count, offset);
}

ssize_t pwrite64(int file, const void *bytes, size_t count, off_t offset) { return pwrite(file, bytes, count, offset); }
"""

#: A sync time that outlasts every test.
STALLED = 3600


class SlowDisks:
    """One disk for each of `servers`, from its next start on. The disks are fast at first."""

    def __init__(self, folder: pathlib.Path, servers):
        library = folder / "slow-disk.so"
        subprocess.run(["gcc", "-shared", "-fPIC", "-xc", "-", "-o", library], input=SOURCE, text=True, check=True)
        self.paths = {server: server.folder / "sync-delay" for server in servers}
        for server, path in self.paths.items():
            path.write_bytes(bytes(8))
            server.confinement = [*server.confinement, "env", f"LD_PRELOAD={library}", f"SYNC_DELAY={path}"]

    def set_sync_time(self, seconds: float, *servers):
        """Applies to the given servers or to all, and also to syncs in flight."""
        for server in servers or self.paths:
            with self.paths[server].open("r+b") as file:
                file.write(struct.pack("=q", round(seconds * 1000)))
