// The facilities that the benchmarks need and Swift's Glibc module lacks: epoll (Swift cannot lay out its packed event
// struct), direct I/O flags, OpenSSL, and code with a manual layout.
#ifndef CBENCHMARK_H
#define CBENCHMARK_H

#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/// The event that `benchmark_poll_wait` reports for one descriptor.
struct benchmark_poll_event {
    uint32_t token;
    /// Also true after a hang-up or an error, which a read then reports.
    bool isReadable;
    bool isWritable;
};

/// A new epoll descriptor, or -1 with errno set.
int benchmark_poll_create(void);

/// Watches `descriptor` (level-triggered) for input.
void benchmark_poll_add(int poll, int descriptor, uint32_t token);

/// Sets whether a watched descriptor is also reported when it is writable.
void benchmark_poll_set_writable(int poll, int descriptor, uint32_t token, bool isWanted);

/// Waits for events, at most `count` (and 256); returns how many, or -1 with errno set.
int benchmark_poll_wait(int poll, struct benchmark_poll_event *events, int count, int timeoutMilliseconds);

/// Opens or creates a file for writing, optionally with O_DIRECT and O_DSYNC.
int benchmark_open_file(const char *path, int isDirect, int isSynchronous);

/// Opens an existing file for reading with O_DIRECT.
int benchmark_open_for_direct_reads(const char *path);

/// Asks for time slices of 0.1 ms, so that the calling thread runs soon after it wakes up. Its share of the CPU does not
/// change. Kernels before 6.12 ignore the request.
void benchmark_shorten_time_slice(void);

/// Creates an eventfd. Writes add to its counter, and a read resets it to zero.
int benchmark_wake_create(int isNonblocking);

/// Creates a timerfd, or returns -1 with errno set. Needed because epoll's timeout has only millisecond resolution.
int benchmark_timer_create(void);

/// Sets the timer to fire at an absolute time of the monotonic clock. 0 disarms it.
void benchmark_timer_set(int timer, uint64_t nanoseconds);

/// Raises the open file limit to the hard limit, and returns the resulting limit.
uint64_t benchmark_raise_file_limit(void);

/// Starts a program in its own process group, with standard output and error redirected to `output`. The child is
/// killed when this process exits. Returns its PID, or -1 with errno set.
///
/// Call it from the main thread: the kernel kills the child when the *thread* that started it ends.
int benchmark_spawn(const char *path, char *const arguments[], int output);

/// The magic number of the file system that holds `path`, or 0.
uint64_t benchmark_file_system_kind(const char *path);

/// Flushes standard output. Returns -1 if this or any earlier write to it failed.
int benchmark_flush_output(void);

#define BENCHMARK_EMPTY_BLOCK_COUNT 13

/// Jumps through `blockCount` blocks of empty code, each of 100 cache lines of 64 bytes.
void benchmark_pass_empty_code(int blockCount);

struct ssl_ctx_st;
struct ssl_st;

/// Creates a client context from PEM files. `identityPath` may be NULL. Returns NULL on failure.
struct ssl_ctx_st *benchmark_tls_context_create(const char *caPath, const char *identityPath);

/// Makes a context offer only one version (0x0304 is TLS 1.3) and one cipher, given by its standard name.
bool benchmark_tls_context_restrict(struct ssl_ctx_st *context, int version, const char *cipher);
void benchmark_tls_context_free(struct ssl_ctx_st *context);

/// Performs the handshake on a blocking socket, which the caller still owns. The certificate must be for `host`.
/// Returns NULL on failure.
struct ssl_st *benchmark_tls_connect(struct ssl_ctx_st *context, int descriptor, const char *host);
void benchmark_tls_free(struct ssl_st *tls);

/// Returns the reason why the last call on this thread returned NULL.
const char *benchmark_tls_failure(void);

/// Return the negotiated version and cipher.
const char *benchmark_tls_version(struct ssl_st *tls);
const char *benchmark_tls_cipher(struct ssl_st *tls);

/// Like `recv`. If a call fills all `count` bytes, OpenSSL may hold more data that epoll will not report.
long benchmark_tls_receive(struct ssl_st *tls, void *bytes, size_t count);

/// Like `send`. The next call must start with all the bytes that were not sent.
long benchmark_tls_send(struct ssl_st *tls, const void *bytes, size_t count);

#endif
