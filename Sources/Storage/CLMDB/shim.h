#ifndef AVIARY_CLMDB_SHIM_H
#define AVIARY_CLMDB_SHIM_H

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <lmdb.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/// Says what to do before LMDB stops the process: it checks the shape of pages with assertions that cannot be turned
/// into errors.
static inline void aviary_lmdb_on_assertion(MDB_env *environment, const char *message) {
    const char *path = mdb_env_get_userctx(environment);
    fprintf(stderr,
            "%s: a page of the store is damaged (LMDB: %s); this process stops now. Verify the store and rebuild it "
            "from the newest snapshot and the log.\n",
            path ? path : "", message);
}

/// Makes `aviary_lmdb_on_assertion` the last words of the environment at `path`.
static inline void aviary_lmdb_explain_assertions(MDB_env *environment, const char *path) {
    mdb_env_set_userctx(environment, strdup(path));
    mdb_env_set_assert(environment, aviary_lmdb_on_assertion);
}

/// Closes an environment, and gives back what `aviary_lmdb_explain_assertions` took.
static inline void aviary_lmdb_close(MDB_env *environment) {
    char *path = mdb_env_get_userctx(environment);
    mdb_env_close(environment);
    free(path);
}

/// Opens a file with its lock file in memory: no other process may open it meanwhile.
///
/// LMDB writes its lock file through a map. Where the file system has no room for that, the system ends the process: on a
/// copy-on-write file system each time that the disk is full, and on any other when the file is new. So the data file is
/// opened through a link in a folder in memory, where LMDB then puts the lock file; both names go at once. Without such a
/// folder the lock file lies beside the data, as LMDB has it. Returns what `mdb_env_open` returns.
static inline int aviary_lmdb_open_alone(MDB_env *environment, const char *path, unsigned int flags, mdb_mode_t mode) {
#ifdef __linux__
    char folder[] = "/dev/shm/aviary-XXXXXX", data[64], lock[64], target[2 * PATH_MAX] = "";
    if (path[0] != '/' && !getcwd(target, PATH_MAX)) return errno;
    snprintf(target + strlen(target), PATH_MAX, "%s%s", path[0] == '/' ? "" : "/", path);
    if (mkdtemp(folder)) {
        snprintf(data, sizeof data, "%s/data", folder);
        snprintf(lock, sizeof lock, "%s/data-lock", folder);
        unsigned int reader_count = 0;
        mdb_env_get_maxreaders(environment, &reader_count);
        // As long as LMDB makes it: a head of two cache lines, and one for each reader. What has no room fails here.
        size_t byte_count = 64 * (size_t)reader_count + 128;
        void *zeros = calloc(1, byte_count);
        int descriptor = open(lock, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
        int is_ready = zeros && descriptor >= 0 && write(descriptor, zeros, byte_count) == (ssize_t)byte_count &&
                       symlink(target, data) == 0;
        if (descriptor >= 0) close(descriptor);
        free(zeros);
        int result = is_ready ? mdb_env_open(environment, data, flags, mode) : 0;
        unlink(data);
        unlink(lock);
        rmdir(folder);
        if (is_ready) return result;
    }
#endif
    return mdb_env_open(environment, path, flags, mode);
}

/// Takes pages of a map out of this process's page tables; for a shared file mapping the page cache keeps them.
/// Returns 0 or errno.
static inline int aviary_lmdb_release_pages(void *address, size_t byte_count) {
    return madvise(address, byte_count, MADV_DONTNEED) == 0 ? 0 : errno;
}

/// Lets a fault in a map read its own page alone.
static inline void aviary_lmdb_read_at_random(void *address, size_t byte_count) {
    madvise(address, byte_count, MADV_RANDOM);
}

/// Which file or directory a path names now. Returns 0 or errno.
static inline int aviary_lmdb_identity(const char *path, uint64_t *device, uint64_t *inode, uint64_t *byte_count) {
    struct stat status;
    if (stat(path, &status) != 0) return errno;
    *device = (uint64_t)status.st_dev;
    *inode = (uint64_t)status.st_ino;
    *byte_count = (uint64_t)status.st_size;
    return 0;
}

/// Where this process has mapped a file, or 0: LMDB 0.9 tells the address of its map only when that is fixed.
/// Looks for a shared mapping of just this length whose inode, or resolved path, is the file's.
static inline uintptr_t aviary_lmdb_find_map(const char *path, uint64_t inode, uint64_t byte_count) {
    FILE *maps = fopen("/proc/self/maps", "re");
    if (!maps) return 0;
    char *resolved = realpath(path, NULL);
    char *line = NULL;
    size_t capacity = 0;
    uintptr_t found = 0;
    while (!found && getline(&line, &capacity, maps) > 0) {
        unsigned long long start, end, offset, number;
        char permissions[8], device[32];
        int name_at = 0;
        if (sscanf(line, "%llx-%llx %7s %llx %31s %llu %n", &start, &end, permissions, &offset, device, &number,
                   &name_at) < 6) continue;
        if (permissions[3] != 's' || offset != 0 || end - start != byte_count) continue;
        line[strcspn(line, "\n")] = 0;
        if (number == inode || (resolved && name_at > 0 && strcmp(line + name_at, resolved) == 0)) {
            found = (uintptr_t)start;
        }
    }
    free(line);
    free(resolved);
    fclose(maps);
    return found;
}

/// Whether so much address space could be reserved now: it is, without memory, and given back.
static inline int aviary_lmdb_has_room(size_t byte_count) {
    void *address = mmap(NULL, byte_count, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (address == MAP_FAILED) return 0;
    munmap(address, byte_count);
    return 1;
}

/// Bytes of a page of this machine.
static inline size_t aviary_lmdb_machine_page(void) { return (size_t)sysconf(_SC_PAGESIZE); }

/// The kernel's number of the calling thread.
static inline int64_t aviary_lmdb_thread(void) { return (int64_t)syscall(SYS_gettid); }

/// The text of an error number, thread-safe in the C library of every Linux.
static inline const char *aviary_lmdb_error_text(int code) { return strerror(code); }

#endif
