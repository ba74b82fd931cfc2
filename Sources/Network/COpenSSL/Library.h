// Shared by the files of this target.
#pragma once

#if !__has_include(<openssl/ssl.h>)
#error "OpenSSL's headers are missing: install libssl-dev (Debian, Ubuntu) or openssl-devel (Fedora)"
#endif

#include <openssl/err.h>
#include <openssl/x509.h>
#include <stdlib.h>
#include <string.h>

#include "COpenSSL.h"

#if OPENSSL_VERSION_MAJOR < 3
#error "Aviary needs OpenSSL 3.0 or later"
#endif

/// Initializes OpenSSL on first use, and returns a library context of our own for digests and key files.
///
/// These need algorithms that the system's configuration may disable: MD5 for SASL, and RC2 for the PKCS#12 files of Java 8.
/// A private context enables them without changing OpenSSL for a program that embeds the store.
OSSL_LIB_CTX *aviary_library(void);

/// Gives a key as PKCS#8. False if it cannot be encoded.
bool aviary_give_key(EVP_PKEY *key, void *taker, aviary_take_block take);

/// For calls that can fail only for lack of memory.
static inline void check(bool succeeded) {
    if (succeeded) return;
    ERR_print_errors_fp(stderr);
    abort();
}

static inline void *made(void *pointer) {
    check(pointer != NULL);
    return pointer;
}

static inline EVP_PKEY *parse_key(const uint8_t *bytes, size_t count) { return d2i_AutoPrivateKey(NULL, &bytes, (long)count); }
