"""A wall clock that a test can set for one server. The server's monotonic clock and the machine's clock stay true."""

import pathlib
import struct
import subprocess

HOUR, YEAR = 3600, 365 * 86_400

SOURCE = r"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

static volatile int64_t *offset;

__attribute__((constructor)) static void map_offset(void) {
    int file = open(getenv("WALL_CLOCK_OFFSET"), O_RDONLY);
    offset = mmap(0, sizeof *offset, PROT_READ, MAP_SHARED, file, 0);
    if (offset == MAP_FAILED) abort();
    close(file);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    static __typeof__(&clock_gettime) real;
    if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
    int result = real(clock, time);
    if (clock == CLOCK_REALTIME && offset) time->tv_sec += *offset;
    return result;
}
"""


class WallClock:
    """Start a server with `environment` to give it this clock."""

    def __init__(self, folder: pathlib.Path):
        folder.mkdir(parents=True, exist_ok=True)
        library, self.offset_path = folder / "wall-clock.so", folder / "wall-clock-offset"
        subprocess.run(["gcc", "-shared", "-fPIC", "-xc", "-", "-o", library], input=SOURCE, text=True, check=True)
        self.offset_path.write_bytes(bytes(8))
        self.environment = {"LD_PRELOAD": str(library), "WALL_CLOCK_OFFSET": str(self.offset_path)}

    def set_ahead(self, seconds: int):
        """Takes effect at once, also in a running server. 0 is the true time."""
        with self.offset_path.open("r+b") as file:
            file.write(struct.pack("=q", seconds))
