"""A disk whose syncs and reads take as long as a test says, for aviaryd or ZooKeeper."""

import pathlib
import struct
import subprocess

SOURCE = r"""
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static volatile struct { int64_t sync_milliseconds, read_bytes_per_second, delays_cached_reads; } *disk;

__attribute__((constructor)) static void map_delay(void) {
    int file = open(getenv("SYNC_DELAY"), O_RDONLY);
    disk = mmap(0, sizeof *disk, PROT_READ, MAP_SHARED, file, 0);
    if (disk == MAP_FAILED) abort();
    close(file);
}

static int64_t now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * 1000 + time.tv_nsec / 1000000;
}

static int is_on_fast_volume(int file) {
    char link[40], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    return readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/fast-volume");
}

static void delay(int file) {
    if (!disk->sync_milliseconds || is_on_fast_volume(file)) return;
    for (int64_t start = now(); now() - start < disk->sync_milliseconds;) usleep(10000);
}

int fsync(int file) { return delay(file), syscall(SYS_fsync, file); }

int fdatasync(int file) { return delay(file), syscall(SYS_fdatasync, file); }

ssize_t pwrite(int file, const void *bytes, size_t count, off_t offset) {
    if (disk->sync_milliseconds && fcntl(file, F_GETFL) & O_DSYNC) delay(file);
    return syscall(SYS_pwrite64, file, bytes, count, offset);
}

ssize_t pwrite64(int file, const void *bytes, size_t count, off_t offset) { return pwrite(file, bytes, count, offset); }

static int64_t fetched_bytes(void) {
    struct rusage usage;
    getrusage(RUSAGE_THREAD, &usage);
    return usage.ru_inblock * 512;
}

static ssize_t read_slowly(long call, int file, void *bytes, size_t count, off_t offset) {
    // The constructors of other libraries can read before this one has run.
    int64_t rate = disk ? disk->read_bytes_per_second : 0;
    struct stat status;
    if (!rate || fstat(file, &status) || !S_ISREG(status.st_mode)) return syscall(call, file, bytes, count, offset);
    int64_t before = fetched_bytes();
    ssize_t result = syscall(call, file, bytes, count, offset);
    int64_t slow_bytes = disk->delays_cached_reads ? result : fetched_bytes() - before;
    if (result > 0 && slow_bytes > 0) usleep(slow_bytes * 1000000 / rate);
    return result;
}

ssize_t read(int file, void *bytes, size_t count) { return read_slowly(SYS_read, file, bytes, count, 0); }

ssize_t pread(int file, void *bytes, size_t count, off_t offset) {
    return read_slowly(SYS_pread64, file, bytes, count, offset);
}

ssize_t pread64(int file, void *bytes, size_t count, off_t offset) { return pread(file, bytes, count, offset); }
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
            path.write_bytes(bytes(24))
            server.confinement = [*server.confinement, "env", f"LD_PRELOAD={library}", f"SYNC_DELAY={path}"]

    def set_sync_time(self, seconds: float, *servers):
        """Applies to the given servers or to all, and also to syncs in flight."""
        self._store(servers, 0, struct.pack("=q", round(seconds * 1000)))

    def set_read_rate(self, bytes_per_second: float, *servers, includes_cached: bool = False):
        """A rate of 0 removes the limit. On a tmpfs, all reads are cached."""
        self._store(servers, 8, struct.pack("=qq", round(bytes_per_second), includes_cached))

    def add_fast_log_volumes(self):
        """Moves the transaction logs to volumes whose syncs are never delayed. Call it before the first start."""
        for server in self.paths:
            server.settings["dataLogDir"] = server.folder / "fast-volume"
            server.settings["dataLogDir"].mkdir(mode=0o700)

    def _store(self, servers, offset: int, value: bytes):
        for server in servers or self.paths:
            with self.paths[server].open("r+b") as file:
                file.seek(offset)
                file.write(value)
