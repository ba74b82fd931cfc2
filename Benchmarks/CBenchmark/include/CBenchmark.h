// What the benchmark needs of Linux and Swift's Glibc module does not show: epoll, the packed event of which Swift
// cannot lay out itself, the flags of direct input and output, OpenSSL, and code that is laid out by hand.
#ifndef CBENCHMARK_H
#define CBENCHMARK_H

#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <stddef.h>
#include <stdint.h>

/// What `benchmark_poll_wait` tells of one descriptor.
struct benchmark_poll_event {
    uint32_t token;
    uint32_t flags;
};

enum {
    BENCHMARK_POLL_READABLE = 1,
    BENCHMARK_POLL_WRITABLE = 2,
    BENCHMARK_POLL_BROKEN = 4,
};

/// A new epoll descriptor, or -1 with errno set.
int benchmark_poll_create(void);

/// Watches `descriptor` (level-triggered) for the BENCHMARK_POLL flags; `isNew` tells adding from changing.
int benchmark_poll_watch(int poll, int descriptor, uint32_t token, uint32_t flags, int isNew);

/// Waits for events, at most `count` (and 256); returns how many, or -1 with errno set.
int benchmark_poll_wait(int poll, struct benchmark_poll_event *events, int count, int timeoutMilliseconds);

/// Opens (and makes, if need be) a file for writing with O_DIRECT and O_DSYNC as asked.
int benchmark_open_file(const char *path, int isDirect, int isSynchronous);

/// A new eventfd, which counts up what is written and is read back to zero.
int benchmark_wake_create(int isNonblocking);

/// A new timerfd, or -1 with errno set: epoll's own timeout counts whole milliseconds.
int benchmark_timer_create(void);

/// Makes a timer readable from this moment of the monotonic clock on, and not before; never, for 0.
void benchmark_timer_set(int timer, uint64_t nanoseconds);

/// Lets this process open as many files as it may ask for, and returns how many.
uint64_t benchmark_raise_file_limit(void);

/// Starts a program in a process group of its own that is killed when this process dies; its standard output and
/// error both go to `output`. Returns its id, or -1 with errno set.
///
/// Call it from the main thread: the kernel kills the child when the *thread* that started it ends.
int benchmark_spawn(const char *path, char *const arguments[], int output);

/// The magic number of the file system that holds `path`, or 0.
uint64_t benchmark_file_system_kind(const char *path);

#define BENCHMARK_EMPTY_BLOCK_COUNT 13

/// Jumps through so many blocks, each of a hundred lines of 64 bytes, and does nothing else.
void benchmark_pass_empty_code(int blockCount);

struct benchmark_tls_context;
struct benchmark_tls;

/// Loads OpenSSL, which all functions below need; 0 when it is not there.
int benchmark_tls_load(void);

/// A client that offers one version (0x0304 is 1.3) and one cipher, by its name in the standard; or NULL.
struct benchmark_tls_context *benchmark_tls_context_create(
    int version, const char *cipher, const char *authorityPath, const char *identityPath);
void benchmark_tls_context_free(struct benchmark_tls_context *context);

/// Shakes hands on a blocking socket, which stays the caller's; or NULL.
struct benchmark_tls *benchmark_tls_connect(struct benchmark_tls_context *context, int descriptor);
void benchmark_tls_free(struct benchmark_tls *tls);

/// Why this thread was just given NULL.
const char *benchmark_tls_failure(void);

/// What the handshake agreed on.
const char *benchmark_tls_version(struct benchmark_tls *tls);
const char *benchmark_tls_cipher(struct benchmark_tls *tls);

/// Like `recv`. After a call that filled all of `count`, more may wait of which epoll knows nothing.
long benchmark_tls_receive(struct benchmark_tls *tls, void *bytes, size_t count);

/// Like `send`. The next call must begin with all the bytes that were not taken.
long benchmark_tls_send(struct benchmark_tls *tls, const void *bytes, size_t count);

#endif
