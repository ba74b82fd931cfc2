#include "Library.h"

#include <openssl/provider.h>
#include <pthread.h>

static OSSL_LIB_CTX *library;

static void initialize(void) {
    // Other threads may still use OpenSSL while the process exits.
    check(OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL));
    library = made(OSSL_LIB_CTX_new());
    made(OSSL_PROVIDER_load(library, "default"));
    // Optional: without it, only key files with obsolete ciphers cannot be read.
    OSSL_PROVIDER_load(library, "legacy");
    ERR_clear_error();
}

OSSL_LIB_CTX *aviary_library(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, initialize);
    return library;
}
