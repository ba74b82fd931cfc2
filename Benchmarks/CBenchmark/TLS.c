// A TLS client built on the system's OpenSSL 3. The library is loaded on first use, and its functions are declared
// here, so that the benchmarks build without OpenSSL's headers.
#include "CBenchmark.h"

#include <dlfcn.h>
#include <errno.h>
#include <signal.h>

#define FUNCTIONS(F)                                                     \
    F(void *, TLS_client_method, void)                                   \
    F(void *, SSL_CTX_new, void *)                                       \
    F(void, SSL_CTX_free, void *)                                        \
    F(long, SSL_CTX_ctrl, void *, int, long, void *)                     \
    F(int, SSL_CTX_set_ciphersuites, void *, const char *)               \
    F(int, SSL_CTX_set_cipher_list, void *, const char *)                \
    F(int, SSL_CTX_load_verify_file, void *, const char *)               \
    F(int, SSL_CTX_use_certificate_chain_file, void *, const char *)     \
    F(int, SSL_CTX_use_PrivateKey_file, void *, const char *, int)       \
    F(void, SSL_CTX_set_verify, void *, int, void *)                     \
    F(void *, SSL_new, void *)                                           \
    F(void, SSL_free, void *)                                            \
    F(int, SSL_set_fd, void *, int)                                      \
    F(int, SSL_connect, void *)                                          \
    F(int, SSL_read_ex, void *, void *, size_t, size_t *)                \
    F(int, SSL_write_ex, void *, const void *, size_t, size_t *)         \
    F(int, SSL_has_pending, void *)                                      \
    F(int, SSL_get_error, void *, int)                                   \
    F(const char *, SSL_get_version, void *)                             \
    F(void *, SSL_get_current_cipher, void *)                            \
    F(const char *, SSL_CIPHER_standard_name, void *)                    \
    F(const char *, OPENSSL_cipher_name, const char *)                   \
    F(unsigned long, ERR_get_error, void)                                \
    F(void, ERR_clear_error, void)                                       \
    F(const char *, ERR_reason_error_string, unsigned long)

#define DECLARE(result, name, ...) static result (*name)(__VA_ARGS__);
FUNCTIONS(DECLARE)

// Constants from openssl/ssl.h.
enum { CTRL_MODE = 33, CTRL_READ_AHEAD = 41, CTRL_VERSION_MIN = 123, CTRL_VERSION_MAX = 124 };
enum { MODE_PARTIAL_WRITE = 1, MODE_MOVING_BUFFER = 2, FILE_PEM = 1, VERIFY_PEER = 1, VERSION_1_3 = 0x0304 };
enum { ERROR_WANT_READ = 2, ERROR_WANT_WRITE = 3, ERROR_ZERO_RETURN = 6 };

int benchmark_tls_load(void) {
    void *library = dlopen("libssl.so.3", RTLD_NOW);
    if (!library) return 0;
#define LOAD(result, name, ...) if (!(name = dlsym(library, #name))) return 0;
    FUNCTIONS(LOAD)
    // OpenSSL writes without MSG_NOSIGNAL. A crashed server must cause an error message, not a SIGPIPE.
    signal(SIGPIPE, SIG_IGN);
    return 1;
}

struct benchmark_tls_context *benchmark_tls_context_create(
    int version, const char *cipher, const char *caPath, const char *identityPath) {
    void *context = SSL_CTX_new(TLS_client_method());
    if (!context) return NULL;
    SSL_CTX_set_verify(context, VERIFY_PEER, NULL);
    SSL_CTX_ctrl(context, CTRL_MODE, MODE_PARTIAL_WRITE | MODE_MOVING_BUFFER, NULL);
    // Read all available data with one system call, instead of two calls per record.
    SSL_CTX_ctrl(context, CTRL_READ_AHEAD, 1, NULL);
    int hasCipher = version == VERSION_1_3 ? SSL_CTX_set_ciphersuites(context, cipher)
                                           : SSL_CTX_set_cipher_list(context, OPENSSL_cipher_name(cipher));
    if (hasCipher && SSL_CTX_ctrl(context, CTRL_VERSION_MIN, version, NULL) &&
        SSL_CTX_ctrl(context, CTRL_VERSION_MAX, version, NULL) && SSL_CTX_load_verify_file(context, caPath) &&
        SSL_CTX_use_certificate_chain_file(context, identityPath) &&
        SSL_CTX_use_PrivateKey_file(context, identityPath, FILE_PEM))
        return context;
    SSL_CTX_free(context);
    return NULL;
}

void benchmark_tls_context_free(struct benchmark_tls_context *context) { SSL_CTX_free(context); }

struct benchmark_tls *benchmark_tls_connect(struct benchmark_tls_context *context, int descriptor) {
    void *tls = SSL_new(context);
    if (tls && SSL_set_fd(tls, descriptor) && SSL_connect(tls) == 1) return tls;
    SSL_free(tls);
    return NULL;
}

void benchmark_tls_free(struct benchmark_tls *tls) { SSL_free(tls); }

const char *benchmark_tls_failure(void) {
    const char *reason = ERR_reason_error_string(ERR_get_error());
    ERR_clear_error();
    return reason ? reason : "the connection closed or timed out";
}

const char *benchmark_tls_version(struct benchmark_tls *tls) { return SSL_get_version(tls); }

const char *benchmark_tls_cipher(struct benchmark_tls *tls) {
    return SSL_CIPHER_standard_name(SSL_get_current_cipher(tls));
}

/// Converts an OpenSSL call that stopped after `doneCount` bytes into a socket-style result and errno.
static long stopped(void *tls, size_t doneCount) {
    int error = SSL_get_error(tls, 0);
    ERR_clear_error();
    errno = error == ERROR_WANT_READ || error == ERROR_WANT_WRITE ? EAGAIN : ECONNRESET;
    return doneCount > 0 || error == ERROR_ZERO_RETURN ? (long)doneCount : -1;
}

long benchmark_tls_receive(struct benchmark_tls *tls, void *bytes, size_t count) {
    size_t doneCount = 0, got;
    do {
        if (!SSL_read_ex(tls, (char *)bytes + doneCount, count - doneCount, &got)) return stopped(tls, doneCount);
        doneCount += got;
    } while (doneCount < count && SSL_has_pending(tls));
    return (long)doneCount;
}

long benchmark_tls_send(struct benchmark_tls *tls, const void *bytes, size_t count) {
    for (size_t doneCount = 0, sent; doneCount < count; doneCount += sent) {
        if (!SSL_write_ex(tls, (const char *)bytes + doneCount, count - doneCount, &sent))
            return stopped(tls, doneCount);
    }
    return (long)count;
}
