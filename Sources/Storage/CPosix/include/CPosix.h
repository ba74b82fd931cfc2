#ifndef AVIARY_CPOSIX_H
#define AVIARY_CPOSIX_H

#include <poll.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

// System call wrappers that Swift can import. A failed call returns the negated error number, so that callers never
// read errno too late or on another thread. Interrupted calls are retried here and nowhere else.

#define AVIARY_OPEN_WRITE 1      // for reading and writing
#define AVIARY_OPEN_CREATE 2     // make the file, mode 0600, and fail if it exists
#define AVIARY_OPEN_ENSURE 4     // make the file, mode 0600, if it does not exist
#define AVIARY_OPEN_DIRECT 8     // O_DIRECT
#define AVIARY_OPEN_DSYNC 16     // O_DSYNC
#define AVIARY_OPEN_DIRECTORY 32 // O_DIRECTORY
#define AVIARY_OPEN_PATH 64      // O_PATH

int aviary_open(const char *path, int options);
int aviary_close(int descriptor);
// Reads until it has `count` bytes or the file ends. Returns the number of bytes read.
ssize_t aviary_read_at(int descriptor, void *bytes, size_t count, uint64_t offset);
// Writes all `count` bytes and returns 0. Sets `*written` to the number of bytes written, even on failure.
int aviary_write_at(int descriptor, const void *bytes, size_t count, uint64_t offset, size_t *written);
// Polls without blocking. Returns the number of entries that have events.
int aviary_poll(struct pollfd *entries, size_t count);
int aviary_sync_data(int descriptor);
int aviary_sync_all(int descriptor);
// Starts writeback of the file's dirty pages. Does nothing if the system does not support that.
int aviary_write_back(int descriptor);
/// Writes the dirty pages of a range, and waits for the disk to accept them.
int aviary_write_out(int descriptor, uint64_t offset, uint64_t count);
int64_t aviary_byte_count(int descriptor);
int aviary_resize(int descriptor, uint64_t count);
// Reserves blocks without writing them. Returns -EOPNOTSUPP if the file system does not support that.
int aviary_allocate(int descriptor, uint64_t count);
int aviary_make_directory(const char *path);
// If this process runs as root, gives root's files at and below `directory/name` to the owner and group of `model`.
// Follows no symbolic link from `name` on, and skips files with several hard links and files that it cannot change.
void aviary_inherit_owner(const char *directory, const char *name, const char *model);
int aviary_rename(const char *source, const char *target);
int aviary_remove(const char *path);
// Removes a file or a whole directory, or only its contents. Follows no symbolic link at or below `path`.
int aviary_remove_tree(const char *path, int keeps_top);
int aviary_remove_gradually(const char *path, const char *directory);
// Returns 1 if the path exists and 0 if not. Does not follow a symbolic link.
int aviary_exists(const char *path);
// Returns 1 if the path leads to an open file, and 0 if it leads to another one or to none. A relative path starts at the
// descriptor `origin`, or at the working directory if that is negative. Needs no free descriptor.
int aviary_leads_to(int origin, const char *path, int descriptor);
// Returns 1 if the path leads to a pipe, a socket or a character device, and otherwise 0.
int aviary_is_stream(const char *path);
// Returns the real path of a symbolic link's target, which the caller frees. NULL for any other file or a broken link.
char *aviary_follow_link(const char *path);
// Lists a directory, except "." and "..". Each name is zero-terminated. The caller frees `*names`.
ssize_t aviary_list(const char *path, char **names);
void aviary_free(void *memory);
int aviary_lock_exclusively(int descriptor);
int64_t aviary_free_byte_count(const char *path);
int64_t aviary_volume_byte_count(const char *path);
int aviary_process_id(void);

// The file descriptor limit of this process; negative on failure.
int64_t aviary_descriptor_limit(void);
// Raises the soft file descriptor limit to the hard limit, and returns the new limit.
int64_t aviary_raise_descriptor_limit(void);
// The number of open file descriptors.
int64_t aviary_descriptor_count(void);

void *aviary_allocate_aligned(size_t count, size_t alignment);
void aviary_zero(void *memory, size_t count);

uint64_t aviary_monotonic_nanoseconds(void);
uint64_t aviary_thread_nanoseconds(void);
int64_t aviary_wall_clock_milliseconds(void);

// Starts a thread with all signals blocked; a niceness of 0 leaves the priority alone.
int aviary_thread_start(uint64_t *thread, const char *name, int niceness, void *(*body)(void *), void *context);
int aviary_thread_join(uint64_t thread);
void aviary_thread_detach(uint64_t thread);
uint64_t aviary_thread_self(void);

// Yields the CPU to other threads.
void aviary_thread_yield(void);
// A number that each thread keeps for itself, initially 0.
int64_t aviary_thread_hint(void);
void aviary_thread_set_hint(int64_t hint);
// The CPUs on which this process may run.
int64_t aviary_processor_count(void);
// The page faults of this process that waited for the disk.
int64_t aviary_major_fault_count(void);

// MARK: Sleeping and waking

// Blocks while *word == expected, until woken or until the time runs out (0: no limit).
void aviary_futex_wait(uint32_t *word, uint32_t expected, uint64_t timeout_nanoseconds);
void aviary_futex_wake(uint32_t *word, int count);

// Signals the thread that waits on `word` in `aviary_wake_wait`, and wakes it if it sleeps. The word is 0 (idle), 1
// (signalled) or 2 (the waiter is asleep). One thread may wait, and any number may signal.
static inline void aviary_wake_signal(uint32_t *word) {
    if (__atomic_exchange_n(word, 1, __ATOMIC_SEQ_CST) == 2) aviary_futex_wake(word, 1);
}

// The contended path of a futex lock. The word is 0 (free), 1 (held) or 2 (held, and a thread may be waiting). Source:
// Drepper, Futexes Are Tricky (2011), mutex 2.
void aviary_lock_slow(uint32_t *word);
static inline void aviary_lock(uint32_t *word) {
    uint32_t free = 0;
    if (!__atomic_compare_exchange_n(word, &free, 1, 0, __ATOMIC_ACQUIRE, __ATOMIC_RELAXED)) aviary_lock_slow(word);
}
static inline int aviary_try_lock(uint32_t *word) {
    uint32_t free = 0;
    return __atomic_compare_exchange_n(word, &free, 1, 0, __ATOMIC_ACQUIRE, __ATOMIC_RELAXED);
}
static inline void aviary_unlock(uint32_t *word) {
    if (__atomic_exchange_n(word, 0, __ATOMIC_RELEASE) == 2) aviary_futex_wake(word, 1);
}

// Waits until `aviary_wake_signal` is called on `word`, and resets the word. Returns 1, or 0 on timeout. A timeout of 0
// means no limit.
int aviary_wake_wait(uint32_t *word, uint64_t timeout_nanoseconds);

// An IP address: 4 or 16 bytes in network byte order, and the IPv6 scope ID (0 for none).
struct aviary_address {
    uint8_t bytes[16];
    uint32_t count;
    uint32_t scope;
};

// Resolves a host name to at most `max` addresses. Returns their number, or a negative getaddrinfo error code. Blocks.
int aviary_look_up(const char *name, struct aviary_address *addresses, int max);
// The message for an error code of `aviary_look_up`.
const char *aviary_look_up_error(int error);

#endif
