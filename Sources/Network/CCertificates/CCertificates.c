#include "CCertificates.h"

#include <stdlib.h>
#include <string.h>

#include "CNIOBoringSSL.h"

// Each function empties its thread's queue of errors: NIOSSL would take what is left there for the errors of a connection.

struct aviary_trust {
    X509_STORE *store;
    STACK_OF(X509) *trusted;
    STACK_OF(X509) *revoked;
    STACK_OF(X509_CRL) *lists;
};

/// Without memory the process ends, as it does in Swift.
static void *made(void *pointer) {
    if (!pointer) abort();
    return pointer;
}

static X509 *parsed(const uint8_t *bytes, size_t count) { return d2i_X509(NULL, &bytes, (long)count); }

bool aviary_read_pem(const uint8_t *bytes, size_t count, void *taker, aviary_take_block take) {
    BIO *text = made(BIO_new_mem_buf(bytes, (ossl_ssize_t)count));
    char *label, *header;
    uint8_t *block;
    long length;
    while (PEM_read_bio(text, &label, &header, &block, &length)) {
        take(taker, label, block, (size_t)length);
        OPENSSL_free(label);
        OPENSSL_free(header);
        OPENSSL_free(block);
    }
    bool is_at_end = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
    BIO_free(text);
    ERR_clear_error();
    return is_at_end;
}

static void give_certificate(X509 *certificate, void *taker, aviary_take_block take) {
    uint8_t *bytes = NULL;
    int count = i2d_X509(certificate, &bytes);
    if (count > 0) take(taker, "CERTIFICATE", bytes, (size_t)count);
    OPENSSL_free(bytes);
}

bool aviary_read_pkcs12(const uint8_t *bytes, size_t count, const char *password, void *taker, aviary_take_block take) {
    PKCS12 *file = d2i_PKCS12(NULL, &bytes, count);
    EVP_PKEY *key = NULL;
    X509 *own = NULL;
    STACK_OF(X509) *others = NULL;
    bool is_read = file && PKCS12_parse(file, password, &key, &own, &others);
    if (is_read) {
        CBB encoded;
        if (CBB_init(&encoded, 0) && key && EVP_marshal_private_key(&encoded, key)) {
            take(taker, "PRIVATE KEY", CBB_data(&encoded), CBB_len(&encoded));
        }
        CBB_cleanup(&encoded);
        if (own) give_certificate(own, taker, take);
        for (size_t index = 0; index < sk_X509_num(others); index++) {
            give_certificate(sk_X509_value(others, index), taker, take);
        }
        EVP_PKEY_free(key);
        X509_free(own);
        sk_X509_pop_free(others, X509_free);
    }
    PKCS12_free(file);
    ERR_clear_error();
    return is_read;
}

aviary_trust *aviary_trust_new(void) {
    aviary_trust *trust = made(malloc(sizeof *trust));
    trust->store = made(X509_STORE_new());
    trust->trusted = made(sk_X509_new_null());
    trust->revoked = made(sk_X509_new_null());
    trust->lists = made(sk_X509_CRL_new_null());
    return trust;
}

void aviary_trust_free(aviary_trust *trust) {
    X509_STORE_free(trust->store);
    sk_X509_pop_free(trust->trusted, X509_free);
    sk_X509_pop_free(trust->revoked, X509_free);
    sk_X509_CRL_pop_free(trust->lists, X509_CRL_free);
    free(trust);
}

bool aviary_trust_add(aviary_trust *trust, const uint8_t *bytes, size_t count) {
    X509 *certificate = parsed(bytes, count);
    bool is_added = certificate && sk_X509_push(trust->trusted, certificate) && X509_STORE_add_cert(trust->store, certificate);
    ERR_clear_error();
    return is_added;
}

bool aviary_trust_revoke(aviary_trust *trust, const uint8_t *bytes, size_t count) {
    X509 *certificate = parsed(bytes, count);
    X509_CRL *list = certificate ? NULL : d2i_X509_CRL(NULL, &bytes, (long)count);
    ERR_clear_error();
    return certificate ? sk_X509_push(trust->revoked, certificate) != 0 : list && sk_X509_CRL_push(trust->lists, list);
}

/// By issuer and number, not by bytes: the holder of a certificate can write its signature in a second way.
static bool is_revoked(const aviary_trust *trust, X509 *certificate) {
    for (size_t index = 0; index < sk_X509_CRL_num(trust->lists); index++) {
        X509_REVOKED *entry;
        if (X509_CRL_get0_by_cert(sk_X509_CRL_value(trust->lists, index), &entry, certificate)) return true;
    }
    return X509_find_by_issuer_and_serial(trust->revoked, X509_get_issuer_name(certificate), X509_get0_serialNumber(certificate));
}

static bool is_trusted_itself(const aviary_trust *trust, X509 *certificate) {
    for (size_t index = 0; index < sk_X509_num(trust->trusted); index++) {
        if (X509_cmp(sk_X509_value(trust->trusted, index), certificate) == 0) return true;
    }
    return false;
}

static int verify(const aviary_trust *trust, STACK_OF(X509) *chain, bool of_server) {
    X509 *holder = sk_X509_value(chain, 0);
    // A store looks certificates up by name, and several that signed themselves may have the same.
    X509_STORE *alone = is_trusted_itself(trust, holder) ? made(X509_STORE_new()) : NULL;
    if (alone) X509_STORE_add_cert(alone, holder);
    X509_STORE_CTX *context = made(X509_STORE_CTX_new());
    int error = X509_V_ERR_UNSPECIFIED;
    if (X509_STORE_CTX_init(context, alone ? alone : trust->store, holder, chain)
        && X509_STORE_CTX_set_default(context, of_server ? "ssl_server" : "ssl_client")) {
        // As in Java, what is in the trust store is trusted, whoever signed it.
        X509_STORE_CTX_set_flags(context, X509_V_FLAG_PARTIAL_CHAIN);
        X509_STORE_CTX_set_depth(context, 8);
        if (X509_verify_cert(context) == 1) {
            error = X509_V_OK;
            STACK_OF(X509) *path = X509_STORE_CTX_get0_chain(context);
            for (size_t index = 0; index < sk_X509_num(path); index++) {
                if (is_revoked(trust, sk_X509_value(path, index))) error = X509_V_ERR_CERT_REVOKED;
            }
        } else if (X509_STORE_CTX_get_error(context) != X509_V_OK) {
            error = X509_STORE_CTX_get_error(context);
        }
    }
    X509_STORE_CTX_free(context);
    X509_STORE_free(alone);
    return error;
}

const char *aviary_trust_refusal(const aviary_trust *trust, const uint8_t *bytes, size_t count, bool of_server) {
    const uint8_t *end = bytes + count;
    STACK_OF(X509) *chain = made(sk_X509_new_null());
    bool is_read = count > 0;
    while (is_read && bytes < end) {
        X509 *next = d2i_X509(NULL, &bytes, end - bytes);
        is_read = next && sk_X509_push(chain, next);
    }
    int error = is_read ? verify(trust, chain, of_server) : X509_V_ERR_UNSPECIFIED;
    sk_X509_pop_free(chain, X509_free);
    ERR_clear_error();
    switch (error) {
    case X509_V_OK: return NULL;
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN: return "certificate is signed by nobody in the trust store";
    case X509_V_ERR_INVALID_PURPOSE: return of_server ? "certificate is not for a server" : "certificate is not for a client";
    default: return X509_verify_cert_error_string(error);
    }
}

bool aviary_trust_has_revoked(const aviary_trust *trust, const uint8_t *bytes, size_t count) {
    X509 *certificate = parsed(bytes, count);
    bool result = !certificate || is_revoked(trust, certificate);
    X509_free(certificate);
    ERR_clear_error();
    return result;
}

bool aviary_trust_finds_host(const aviary_trust *trust, const uint8_t *bytes, size_t count, const char *host) {
    X509 *certificate = parsed(bytes, count);
    int found = certificate ? X509_check_ip_asc(certificate, host, 0) : 0;
    // The host is no address.
    if (found == -2) {
        unsigned flags = is_trusted_itself(trust, certificate) ? 0 : X509_CHECK_FLAG_NEVER_CHECK_SUBJECT;
        found = X509_check_host(certificate, host, strlen(host), flags, NULL);
    }
    X509_free(certificate);
    ERR_clear_error();
    return found == 1;
}
