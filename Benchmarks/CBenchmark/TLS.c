// A TLS client built on the system's OpenSSL 3. Much of its API is macros, which Swift cannot import.
#include "CBenchmark.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <signal.h>

SSL_CTX *benchmark_tls_context_create(const char *caPath, const char *identityPath) {
    // OpenSSL writes without MSG_NOSIGNAL. A crashed server must cause an error message, not a SIGPIPE.
    signal(SIGPIPE, SIG_IGN);
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    if (!context) return NULL;
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
    SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    // Read all available data with one system call, instead of two calls per record.
    SSL_CTX_set_read_ahead(context, 1);
    // A server may end its response to a four-letter word without close_notify.
    SSL_CTX_set_options(context, SSL_OP_IGNORE_UNEXPECTED_EOF);
    X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_PARTIAL_CHAIN);
    bool hasIdentity = !identityPath || (SSL_CTX_use_certificate_chain_file(context, identityPath) &&
                                         SSL_CTX_use_PrivateKey_file(context, identityPath, SSL_FILETYPE_PEM));
    if (hasIdentity && SSL_CTX_load_verify_file(context, caPath)) return context;
    SSL_CTX_free(context);
    return NULL;
}

bool benchmark_tls_context_restrict(SSL_CTX *context, int version, const char *cipher) {
    int hasCipher = version == TLS1_3_VERSION ? SSL_CTX_set_ciphersuites(context, cipher)
                                              : SSL_CTX_set_cipher_list(context, OPENSSL_cipher_name(cipher));
    return hasCipher && SSL_CTX_set_min_proto_version(context, version) &&
           SSL_CTX_set_max_proto_version(context, version);
}

void benchmark_tls_context_free(SSL_CTX *context) { SSL_CTX_free(context); }

/// SNI carries only names, never addresses.
static bool expect_host(SSL *tls, const char *host) {
    if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(tls), host)) return true;
    return SSL_set1_host(tls, host) && SSL_set_tlsext_host_name(tls, host);
}

SSL *benchmark_tls_connect(SSL_CTX *context, int descriptor, const char *host) {
    SSL *tls = SSL_new(context);
    if (tls && expect_host(tls, host) && SSL_set_fd(tls, descriptor) && SSL_connect(tls) == 1) return tls;
    SSL_free(tls);
    return NULL;
}

void benchmark_tls_free(SSL *tls) { SSL_free(tls); }

const char *benchmark_tls_failure(void) {
    const char *reason = ERR_reason_error_string(ERR_get_error());
    ERR_clear_error();
    return reason ? reason : "the connection closed or timed out";
}

const char *benchmark_tls_version(SSL *tls) { return SSL_get_version(tls); }

const char *benchmark_tls_cipher(SSL *tls) {
    return SSL_CIPHER_standard_name(SSL_get_current_cipher(tls));
}

/// Converts an OpenSSL call that stopped after `doneCount` bytes into a socket-style result and errno.
static long stopped(SSL *tls, size_t doneCount) {
    int error = SSL_get_error(tls, 0);
    ERR_clear_error();
    errno = error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE ? EAGAIN : ECONNRESET;
    return doneCount > 0 || error == SSL_ERROR_ZERO_RETURN ? (long)doneCount : -1;
}

long benchmark_tls_receive(SSL *tls, void *bytes, size_t count) {
    size_t doneCount = 0, got;
    do {
        if (!SSL_read_ex(tls, (char *)bytes + doneCount, count - doneCount, &got)) return stopped(tls, doneCount);
        doneCount += got;
    } while (doneCount < count && SSL_has_pending(tls));
    return (long)doneCount;
}

long benchmark_tls_send(SSL *tls, const void *bytes, size_t count) {
    for (size_t doneCount = 0, sent; doneCount < count; doneCount += sent) {
        if (!SSL_write_ex(tls, (const char *)bytes + doneCount, count - doneCount, &sent))
            return stopped(tls, doneCount);
    }
    return (long)count;
}
