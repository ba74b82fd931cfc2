#define _GNU_SOURCE
#include "CPosix.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/futex.h>
#include <netdb.h>
#include <netinet/in.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define RETRY(call)                                          \
    ({                                                       \
        __typeof__(call) outcome;                            \
        do outcome = (call); while (outcome == -1 && errno == EINTR); \
        outcome;                                             \
    })

int aviary_open(const char *path, int options) {
    int flags = O_CLOEXEC;
    flags |= (options & AVIARY_OPEN_WRITE) ? O_RDWR : O_RDONLY;
    if (options & AVIARY_OPEN_CREATE) flags |= O_CREAT | O_EXCL;
    if (options & AVIARY_OPEN_ENSURE) flags |= O_CREAT;
    if (options & AVIARY_OPEN_DIRECT) flags |= O_DIRECT;
    if (options & AVIARY_OPEN_DSYNC) flags |= O_DSYNC;
    if (options & AVIARY_OPEN_PATH) flags |= O_PATH;
    // A directory may be a symbolic link to another disk. Aviary never creates a file as a link, so it follows none.
    flags |= (options & AVIARY_OPEN_DIRECTORY) ? O_DIRECTORY : O_NOFOLLOW;
    int descriptor = RETRY(open(path, flags, 0600));
    return descriptor < 0 ? -errno : descriptor;
}

// Linux releases the descriptor even when close reports EINTR, so the call is never retried.
int aviary_close(int descriptor) { return close(descriptor) == 0 || errno == EINTR ? 0 : -errno; }

ssize_t aviary_read_at(int descriptor, void *bytes, size_t count, uint64_t offset) {
    size_t have = 0;
    while (have < count) {
        ssize_t got = RETRY(pread(descriptor, (char *)bytes + have, count - have, (off_t)(offset + have)));
        if (got < 0) return -errno;
        if (got == 0) break;
        have += (size_t)got;
    }
    return (ssize_t)have;
}

int aviary_write_at(int descriptor, const void *bytes, size_t count, uint64_t offset, size_t *written) {
    *written = 0;
    while (*written < count) {
        ssize_t put = RETRY(
            pwrite(descriptor, (const char *)bytes + *written, count - *written, (off_t)(offset + *written)));
        if (put < 0) return -errno;
        if (put == 0) return -EIO;
        *written += (size_t)put;
    }
    return 0;
}

int aviary_poll(struct pollfd *entries, size_t count) {
    int ready = RETRY(poll(entries, count, 0));
    return ready < 0 ? -errno : ready;
}

// A failed sync is never retried, even after EINTR, because it is unknown which pages were written.
int aviary_sync_data(int descriptor) { return fdatasync(descriptor) == 0 ? 0 : -errno; }

int aviary_sync_all(int descriptor) { return fsync(descriptor) == 0 ? 0 : -errno; }

int64_t aviary_byte_count(int descriptor) {
    struct stat status;
    return fstat(descriptor, &status) == 0 ? (int64_t)status.st_size : -errno;
}

int aviary_write_back(int descriptor) {
    if (RETRY(sync_file_range(descriptor, 0, 0, SYNC_FILE_RANGE_WRITE)) == 0) return 0;
    return errno == EIO || errno == ENOSPC || errno == EDQUOT ? -errno : 0;
}

int aviary_write_out(int descriptor, uint64_t offset, uint64_t count) {
    unsigned int flags = SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
    if (RETRY(sync_file_range(descriptor, (off_t)offset, (off_t)count, flags)) == 0) return 0;
    // The wait consumes a writeback error, so a later fsync would not report it.
    return errno == ENOSYS || errno == EINVAL || errno == EPERM || errno == EOPNOTSUPP ? 0 : -errno;
}

int aviary_resize(int descriptor, uint64_t count) {
    return RETRY(ftruncate(descriptor, (off_t)count)) == 0 ? 0 : -errno;
}

// Avoids posix_fallocate, which writes a byte into every block if the file system does not support fallocate.
int aviary_allocate(int descriptor, uint64_t count) {
    return RETRY(fallocate(descriptor, 0, 0, (off_t)count)) == 0 ? 0 : -errno;
}

int aviary_make_directory(const char *path) { return mkdir(path, 0700) == 0 ? 0 : -errno; }

// Checks and changes each file through one descriptor, because the new owner can replace names at any time.
static void inherit_owner(int parent, const char *name, const struct stat *owner, int levels_left) {
    int descriptor = openat(parent, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (descriptor < 0) return;
    struct stat status;
    int is_owned = fstat(descriptor, &status) == 0 &&
                   (S_ISDIR(status.st_mode) || (S_ISREG(status.st_mode) && status.st_nlink == 1)) &&
                   (status.st_uid != 0 || fchown(descriptor, owner->st_uid, owner->st_gid) == 0);
    DIR *entries = is_owned && S_ISDIR(status.st_mode) && levels_left > 0 ? fdopendir(descriptor) : NULL;
    if (!entries) {
        close(descriptor);
        return;
    }
    for (struct dirent *entry; (entry = readdir(entries));) {
        if (entry->d_name[0] == '.' || strcmp(entry->d_name, "lost+found") == 0) continue;
        inherit_owner(descriptor, entry->d_name, owner, levels_left - 1);
    }
    closedir(entries);
}

void aviary_inherit_owner(const char *directory, const char *name, const char *model) {
    struct stat owner;
    if (geteuid() != 0 || stat(model, &owner) != 0 || owner.st_uid == 0) return;
    int parent = open(directory, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    int is_link = parent < 0;
    if (is_link) parent = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (parent < 0) return;
    // The new owner may have made the link, so follow it only into a directory that is already theirs.
    struct stat status;
    if (!is_link || (fstat(parent, &status) == 0 && status.st_uid == owner.st_uid)) inherit_owner(parent, name, &owner, 3);
    close(parent);
}

int aviary_rename(const char *source, const char *target) { return rename(source, target) == 0 ? 0 : -errno; }

// Returns whether the contents of a removed file are unreachable, even after a crash, so that the file can safely be
// truncated. The file must have no links, the unlink must be durable, and no other descriptor may be open. To test the
// last condition, this function briefly takes a write lease (`F_SETLEASE`), which the kernel grants only to a file's
// sole user. An open during the lease raises a signal, so the signal is set to SIGURG, which is ignored by default.
static int is_unseen(int descriptor, const char *directory, struct stat *status) {
    int folder = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int is_durable = folder >= 0 && fsync(folder) == 0;
    if (folder >= 0) close(folder);
    return is_durable && fstat(descriptor, status) == 0 && S_ISREG(status->st_mode) && status->st_nlink == 0 &&
           fcntl(descriptor, F_SETSIG, SIGURG) == 0 && fcntl(descriptor, F_SETLEASE, F_WRLCK) == 0 &&
           fcntl(descriptor, F_SETLEASE, F_UNLCK) == 0;
}

int aviary_remove_gradually(const char *path, const char *directory) {
    int descriptor = open(path, O_WRONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    int outcome = aviary_remove(path);
    if (descriptor < 0) return outcome;
    struct stat status;
    if (outcome == 0 && is_unseen(descriptor, directory, &status)) {
        // Truncate in steps, because freeing many blocks at once stalls the disk (2 ms for 2 MiB, 10 ms for 25 MiB).
        off_t piece = status.st_size / 256 > 2 << 20 ? status.st_size / 256 : 2 << 20;
        for (off_t left = status.st_size - piece; left > 0 && ftruncate(descriptor, left) == 0; left -= piece) usleep(4000);
    }
    close(descriptor);
    return outcome;
}

int aviary_remove(const char *path) { return remove(path) == 0 ? 0 : -errno; }

// Works through descriptors, because another user may replace a directory with a symbolic link at any time.
static int remove_tree(int parent, const char *name, int keeps_top, int levels_left) {
    int descriptor = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (descriptor < 0) {
        if (keeps_top || (errno != ENOTDIR && errno != ELOOP)) return -errno;
        return unlinkat(parent, name, 0) == 0 ? 0 : -errno;
    }
    DIR *entries = levels_left > 0 ? fdopendir(descriptor) : NULL;
    if (!entries) {
        close(descriptor);
        return levels_left > 0 ? -ENOMEM : -ELOOP;
    }
    int outcome = 0;
    for (struct dirent *entry; outcome == 0 && (entry = readdir(entries));) {
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0) continue;
        if (unlinkat(descriptor, entry->d_name, 0) != 0) outcome = remove_tree(descriptor, entry->d_name, 0, levels_left - 1);
    }
    closedir(entries);
    if (outcome != 0 || keeps_top) return outcome;
    return unlinkat(parent, name, AT_REMOVEDIR) == 0 ? 0 : -errno;
}

int aviary_remove_tree(const char *path, int keeps_top) { return remove_tree(AT_FDCWD, path, keeps_top, 32); }

int aviary_exists(const char *path) {
    struct stat status;
    if (lstat(path, &status) == 0) return 1;
    return errno == ENOENT || errno == ENOTDIR ? 0 : -errno;
}

// Both are examined now, because an overlay file system can renumber a file while it is open.
int aviary_leads_to(int origin, const char *path, int descriptor) {
    struct stat found, opened;
    if (fstatat(origin < 0 ? AT_FDCWD : origin, path, &found, 0) != 0) return errno == ENOENT || errno == ENOTDIR ? 0 : -errno;
    if (fstat(descriptor, &opened) != 0) return -errno;
    return found.st_dev == opened.st_dev && found.st_ino == opened.st_ino;
}

int aviary_is_stream(const char *path) {
    struct stat status;
    return stat(path, &status) == 0 && (S_ISFIFO(status.st_mode) || S_ISSOCK(status.st_mode) || S_ISCHR(status.st_mode));
}

char *aviary_follow_link(const char *path) {
    struct stat status;
    // Unlike realpath, stat applies fs.protected_symlinks.
    if (lstat(path, &status) != 0 || !S_ISLNK(status.st_mode) || stat(path, &status) != 0) return NULL;
    return realpath(path, NULL);
}

ssize_t aviary_list(const char *path, char **names) {
    *names = NULL;
    DIR *directory = opendir(path);
    if (directory == NULL) return -errno;
    size_t count = 0, capacity = 0;
    int failure = 0;
    for (;;) {
        errno = 0;
        struct dirent *entry = readdir(directory);
        if (entry == NULL) {
            failure = errno;
            break;
        }
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0) continue;
        size_t length = strlen(entry->d_name) + 1;
        if (count + length > capacity) {
            size_t wanted = (capacity + length) * 2;
            char *larger = realloc(*names, wanted);
            if (larger == NULL) {
                failure = ENOMEM;
                break;
            }
            *names = larger;
            capacity = wanted;
        }
        memcpy(*names + count, entry->d_name, length);
        count += length;
    }
    closedir(directory);
    if (failure == 0) return (ssize_t)count;
    free(*names);
    *names = NULL;
    return -failure;
}

void aviary_free(void *memory) { free(memory); }

int aviary_lock_exclusively(int descriptor) {
    return RETRY(flock(descriptor, LOCK_EX | LOCK_NB)) == 0 ? 0 : -errno;
}

int64_t aviary_free_byte_count(const char *path) {
    struct statvfs status;
    if (RETRY(statvfs(path, &status)) != 0) return -errno;
    // Some FUSE and memory file systems report no size.
    if (status.f_blocks == 0) return INT64_MAX;
    return (int64_t)status.f_bavail * (int64_t)status.f_frsize;
}

int64_t aviary_volume_byte_count(const char *path) {
    struct statvfs status;
    if (RETRY(statvfs(path, &status)) != 0) return -errno;
    return (int64_t)status.f_blocks * (int64_t)status.f_frsize;
}

int aviary_process_id(void) { return (int)getpid(); }

int64_t aviary_descriptor_limit(void) {
    struct rlimit limit;
    return getrlimit(RLIMIT_NOFILE, &limit) == 0 ? (int64_t)limit.rlim_cur : -errno;
}

int64_t aviary_raise_descriptor_limit(void) {
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return -errno;
    limit.rlim_cur = limit.rlim_max;
    (void)setrlimit(RLIMIT_NOFILE, &limit);
    return aviary_descriptor_limit();
}

int64_t aviary_descriptor_count(void) {
    // Since Linux 6.2, the directory's size is the number of open descriptors. Earlier kernels report 0.
    struct stat status;
    if (stat("/proc/self/fd", &status) == 0 && status.st_size > 0) return (int64_t)status.st_size;
    DIR *directory = opendir("/proc/self/fd");
    if (directory == NULL) return -errno;
    // Exclude ".", ".." and the descriptor that reads the directory.
    int64_t count = -3;
    while (readdir(directory) != NULL) count++;
    closedir(directory);
    return count;
}

void *aviary_allocate_aligned(size_t count, size_t alignment) {
    void *memory = NULL;
    return posix_memalign(&memory, alignment, count) == 0 ? memory : NULL;
}

void aviary_zero(void *memory, size_t count) { memset(memory, 0, count); }

uint64_t aviary_monotonic_nanoseconds(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

uint64_t aviary_thread_nanoseconds(void) {
    struct timespec now;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

int64_t aviary_wall_clock_milliseconds(void) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

struct thread_start {
    char name[16];
    int niceness;
    void *(*body)(void *);
    void *context;
};

static void *thread_main(void *argument) {
    struct thread_start start = *(struct thread_start *)argument;
    free(argument);
    pthread_setname_np(pthread_self(), start.name);
    // On Linux, niceness is per thread. A failure is harmless: the thread just keeps its priority.
    if (start.niceness != 0) {
        (void)setpriority(PRIO_PROCESS, (id_t)syscall(SYS_gettid), start.niceness);
        // A batch thread gets the same share of the CPU, but does not preempt the event loop whenever it wakes up.
        if (sched_getscheduler(0) == SCHED_OTHER) (void)sched_setscheduler(0, SCHED_BATCH, &(struct sched_param){0});
    }
    return start.body(start.context);
}

int aviary_thread_start(uint64_t *thread, const char *name, int niceness, void *(*body)(void *), void *context) {
    struct thread_start *start = calloc(1, sizeof *start);
    if (start == NULL) return -ENOMEM;
    strncpy(start->name, name, sizeof start->name - 1);
    start->niceness = niceness;
    start->body = body;
    start->context = context;

    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    pthread_t started;
    int failure = pthread_create(&started, NULL, thread_main, start);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (failure != 0) {
        free(start);
        return -failure;
    }
    *thread = (uint64_t)started;
    return 0;
}

int aviary_thread_join(uint64_t thread) { return -pthread_join((pthread_t)thread, NULL); }

void aviary_thread_detach(uint64_t thread) { pthread_detach((pthread_t)thread); }

int64_t aviary_processor_count(void) {
    // The main thread's affinity, which taskset and systemd's CPUAffinity= restrict. The set holds 8,192 CPUs.
    cpu_set_t allowed[8];
    if (sched_getaffinity(getpid(), sizeof allowed, allowed) != 0) return sysconf(_SC_NPROCESSORS_ONLN);
    return CPU_COUNT_S(sizeof allowed, allowed);
}

int64_t aviary_major_fault_count(void) {
    struct rusage usage;
    return getrusage(RUSAGE_SELF, &usage) == 0 ? usage.ru_majflt : 0;
}

uint64_t aviary_thread_self(void) { return (uint64_t)pthread_self(); }

void aviary_thread_yield(void) { sched_yield(); }

static _Thread_local int64_t thread_hint;

int64_t aviary_thread_hint(void) { return thread_hint; }

void aviary_thread_set_hint(int64_t hint) { thread_hint = hint; }

void aviary_futex_wait(uint32_t *word, uint32_t expected, uint64_t timeout_nanoseconds) {
    struct timespec timeout = {
        .tv_sec = (time_t)(timeout_nanoseconds / 1000000000u), .tv_nsec = (long)(timeout_nanoseconds % 1000000000u)};
    syscall(SYS_futex, word, FUTEX_WAIT_PRIVATE, expected, timeout_nanoseconds == 0 ? NULL : &timeout, NULL, 0);
}

void aviary_futex_wake(uint32_t *word, int count) {
    syscall(SYS_futex, word, FUTEX_WAKE_PRIVATE, count, NULL, NULL, 0);
}

void aviary_lock_slow(uint32_t *word) {
    // The lock is held for nanoseconds, so spin briefly before sleeping.
    for (int attempt = 0; attempt < 64; attempt++) {
        uint32_t free = 0;
        // Load first: a compare-and-swap would take the cache line from the thread that is about to unlock.
        if (__atomic_load_n(word, __ATOMIC_RELAXED) == 0
            && __atomic_compare_exchange_n(word, &free, 1, 0, __ATOMIC_ACQUIRE, __ATOMIC_RELAXED)) return;
#if defined(__x86_64__)
        __builtin_ia32_pause();
#endif
    }
    while (__atomic_exchange_n(word, 2, __ATOMIC_ACQUIRE) != 0) aviary_futex_wait(word, 2, 0);
}

int aviary_wake_wait(uint32_t *word, uint64_t timeout_nanoseconds) {
    uint64_t deadline = timeout_nanoseconds == 0 ? 0 : aviary_monotonic_nanoseconds() + timeout_nanoseconds;
    for (;;) {
        uint32_t nothing = 0;
        // The word is 0 (idle), 1 (signalled) or 2 (asleep). If it is idle, set it to asleep. If it is still asleep
        // after a spurious wake-up, leave it. If it is signalled, reset it to idle and return.
        if (!__atomic_compare_exchange_n(word, &nothing, 2, 0, __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST) && nothing == 1) {
            __atomic_exchange_n(word, 0, __ATOMIC_SEQ_CST);
            return 1;
        }
        uint64_t left = 0;
        if (deadline != 0) {
            uint64_t now = aviary_monotonic_nanoseconds();
            if (now >= deadline) return __atomic_exchange_n(word, 0, __ATOMIC_SEQ_CST) == 1;
            left = deadline - now;
        }
        aviary_futex_wait(word, 2, left);
    }
}

int aviary_look_up(const char *name, struct aviary_address *addresses, int max) {
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *found = NULL;
    int error = getaddrinfo(name, NULL, &hints, &found);
    // The error codes of getaddrinfo are negative on Linux, but positive on other systems.
    if (error != 0) return error < 0 ? error : -error;
    int count = 0;
    for (struct addrinfo *next = found; next != NULL && count < max; next = next->ai_next) {
        struct aviary_address *address = &addresses[count];
        if (next->ai_family == AF_INET) {
            const struct sockaddr_in *v4 = (const struct sockaddr_in *)next->ai_addr;
            memcpy(address->bytes, &v4->sin_addr, 4);
            address->count = 4;
            address->scope = 0;
        } else if (next->ai_family == AF_INET6) {
            const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)next->ai_addr;
            memcpy(address->bytes, &v6->sin6_addr, 16);
            address->count = 16;
            address->scope = v6->sin6_scope_id;
        } else {
            continue;
        }
        count++;
    }
    freeaddrinfo(found);
    return count;
}

const char *aviary_look_up_error(int error) { return gai_strerror(error); }
