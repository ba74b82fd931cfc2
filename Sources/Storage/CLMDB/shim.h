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
#include <sys/sysmacros.h>
#include <unistd.h>

/// Prints the remedy before LMDB aborts the process. LMDB checks the structure of pages with assertions, which cannot
/// be turned into errors.
static inline void aviary_lmdb_on_assertion(MDB_env *environment, const char *message) {
    const char *path = mdb_env_get_userctx(environment);
    fprintf(stderr,
            "%s: a page of the store is corrupt (LMDB: %s); aborting. Run `aviaryctl verify`, then "
            "`aviaryctl repair` to rebuild the store from the newest snapshot and the transaction log.\n",
            path ? path : "", message);
}

/// Installs `aviary_lmdb_on_assertion` as the assertion handler of the environment at `path`.
static inline void aviary_lmdb_explain_assertions(MDB_env *environment, const char *path) {
    mdb_env_set_userctx(environment, strdup(path));
    mdb_env_set_assert(environment, aviary_lmdb_on_assertion);
}

/// Closes an environment and frees the path that `aviary_lmdb_explain_assertions` copied.
static inline void aviary_lmdb_close(MDB_env *environment) {
    char *path = mdb_env_get_userctx(environment);
    mdb_env_close(environment);
    free(path);
}

/// Opens a data file, with its lock file in memory. No other process may open the file at the same time.
///
/// LMDB writes its lock file through a memory map, and the kernel kills the process if the file system has no space for
/// such a write. On a copy-on-write file system that happens whenever the disk is full; on others, when the lock file
/// is new. This function therefore opens the data file through a symbolic link in a directory under /dev/shm, so that
/// LMDB puts the lock file there. It removes both names immediately. If that directory cannot be set up, the lock file
/// is next to the data file, which is LMDB's default. Returns the result of `mdb_env_open`.
static inline int aviary_lmdb_open_exclusive(MDB_env *environment, const char *path, unsigned int flags, mdb_mode_t mode) {
#ifdef __linux__
    char folder[] = "/dev/shm/aviary-XXXXXX", data[64], lock[64], target[2 * PATH_MAX] = "";
    if (path[0] != '/' && !getcwd(target, PATH_MAX)) return errno;
    snprintf(target + strlen(target), PATH_MAX, "%s%s", path[0] == '/' ? "" : "/", path);
    if (mkdtemp(folder)) {
        snprintf(data, sizeof data, "%s/data", folder);
        snprintf(lock, sizeof lock, "%s/data-lock", folder);
        unsigned int reader_count = 0;
        mdb_env_get_maxreaders(environment, &reader_count);
        // The size of LMDB's lock file: two cache lines of header, plus one per reader. Write that many zeros now, so
        // that a lack of space fails this write instead of killing the process on a later write through the map.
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

/// Removes mapped pages from this process's page tables. For a shared file mapping, the page cache keeps them. Returns
/// 0 or errno.
static inline int aviary_lmdb_release_pages(void *address, size_t byte_count) {
    return madvise(address, byte_count, MADV_DONTNEED) == 0 ? 0 : errno;
}

/// Disables read-ahead for a map, so that a page fault reads only its own page.
static inline void aviary_lmdb_read_at_random(void *address, size_t byte_count) {
    madvise(address, byte_count, MADV_RANDOM);
}

/// Gets the device, inode and size of the file or directory at `path`. Returns 0 or errno.
static inline int aviary_lmdb_identity(const char *path, uint64_t *device, uint64_t *inode, uint64_t *byte_count) {
    struct stat status;
    if (stat(path, &status) != 0) return errno;
    *device = (uint64_t)status.st_dev;
    *inode = (uint64_t)status.st_ino;
    *byte_count = (uint64_t)status.st_size;
    return 0;
}

/// Returns the address at which this process has mapped a file, or 0. LMDB 0.9 reports the address only for a fixed
/// map. Searches for a shared mapping of exactly this length with the file's device and inode. Its resolved path
/// matches too, because btrfs and overlayfs list another device there than `stat` reports.
static inline uintptr_t aviary_lmdb_find_map(const char *path, uint64_t device, uint64_t inode, uint64_t byte_count) {
    FILE *maps = fopen("/proc/self/maps", "re");
    if (!maps) return 0;
    char *resolved = realpath(path, NULL);
    char *line = NULL;
    size_t capacity = 0;
    uintptr_t found = 0;
    while (!found && getline(&line, &capacity, maps) > 0) {
        unsigned long long start, end, offset, number;
        unsigned int high, low;
        char permissions[8];
        int name_at = 0;
        if (sscanf(line, "%llx-%llx %7s %llx %x:%x %llu %n", &start, &end, permissions, &offset, &high, &low, &number,
                   &name_at) < 7) continue;
        if (permissions[3] != 's' || offset != 0 || end - start != byte_count) continue;
        line[strcspn(line, "\n")] = 0;
        int is_same_file = number == inode && makedev(high, low) == device;
        if (is_same_file || (resolved && name_at > 0 && strcmp(line + name_at, resolved) == 0)) {
            found = (uintptr_t)start;
        }
    }
    free(line);
    free(resolved);
    fclose(maps);
    return found;
}

/// Tests whether `byte_count` bytes of address space are available, by reserving and releasing them. Uses no memory.
static inline int aviary_lmdb_has_room(size_t byte_count) {
    void *address = mmap(NULL, byte_count, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (address == MAP_FAILED) return 0;
    munmap(address, byte_count);
    return 1;
}

/// Writes a row so that at least `room` bytes of its page stay free. LMDB has no fill factor, so this first reserves a
/// value that is longer by `room`, which decides the page, and then replaces it.
static inline int aviary_lmdb_put(MDB_cursor *cursor, MDB_val *key, MDB_val *value, unsigned int flags, long room) {
    if (room <= 0) return mdb_cursor_put(cursor, key, value, flags);
    MDB_val padded = {value->mv_size + (size_t)room, NULL};
    int code = mdb_cursor_put(cursor, key, &padded, flags | MDB_RESERVE);
    return code ? code : mdb_cursor_put(cursor, key, value, MDB_CURRENT);
}

/// Compares two keys in LMDB's default order. Returns a negative number, zero or a positive number.
static inline int aviary_lmdb_compare(MDB_val left, MDB_val right) {
    int order = memcmp(left.mv_data, right.mv_data, left.mv_size < right.mv_size ? left.mv_size : right.mv_size);
    return order ? order : (left.mv_size > right.mv_size) - (left.mv_size < right.mv_size);
}

/// Prefetches the bytes before a key. LMDB fills a page from its end, so that is where the next appended row is.
static inline void aviary_lmdb_prefetch_next_row(MDB_val key) {
    for (size_t line = 1; line <= 4; line++) __builtin_prefetch((const void *)((uintptr_t)key.mv_data - 64 * line));
}

/// The page size of this machine, in bytes.
static inline size_t aviary_lmdb_machine_page(void) { return (size_t)sysconf(_SC_PAGESIZE); }

/// The kernel's thread ID of the calling thread.
static inline int64_t aviary_lmdb_thread(void) { return (int64_t)syscall(SYS_gettid); }

/// The message for an error number. `strerror` is thread-safe in every Linux C library.
static inline const char *aviary_lmdb_error_text(int code) { return strerror(code); }

#endif
