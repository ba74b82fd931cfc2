#include "Library.h"

#include <openssl/x509v3.h>

struct aviary_trust {
    X509_STORE *store;
    STACK_OF(X509) *trusted;
    STACK_OF(X509) *revoked;
    STACK_OF(X509_CRL) *lists;
};

aviary_trust *aviary_trust_new(void) {
    aviary_library();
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
    X509 *certificate = aviary_certificate_parse(bytes, count);
    bool is_added = certificate && sk_X509_push(trust->trusted, certificate) && X509_STORE_add_cert(trust->store, certificate);
    ERR_clear_error();
    return is_added;
}

bool aviary_trust_revoke(aviary_trust *trust, const uint8_t *bytes, size_t count) {
    X509 *certificate = aviary_certificate_parse(bytes, count);
    X509_CRL *list = certificate || aviary_der_size(bytes, count) != count ? NULL : d2i_X509_CRL(NULL, &bytes, (long)count);
    ERR_clear_error();
    return certificate ? sk_X509_push(trust->revoked, certificate) != 0 : list && sk_X509_CRL_push(trust->lists, list);
}

/// Compares issuer and serial number rather than bytes, because a certificate's holder can encode its signature in a
/// second way.
static bool is_revoked(const aviary_trust *trust, X509 *certificate) {
    for (int index = 0; index < sk_X509_CRL_num(trust->lists); index++) {
        X509_REVOKED *entry;
        if (X509_CRL_get0_by_cert(sk_X509_CRL_value(trust->lists, index), &entry, certificate)) return true;
    }
    return X509_find_by_issuer_and_serial(trust->revoked, X509_get_issuer_name(certificate), X509_get0_serialNumber(certificate))
           != NULL;
}

static bool is_trusted_itself(const aviary_trust *trust, X509 *certificate) {
    for (int index = 0; index < sk_X509_num(trust->trusted); index++) {
        if (X509_cmp(sk_X509_value(trust->trusted, index), certificate) == 0) return true;
    }
    return false;
}

/// The security bits of a certificate's signature.
static int signature_bits(X509 *certificate) {
    int bits = 0;
    return X509_get_signature_info(certificate, NULL, NULL, &bits, NULL) ? bits : 0;
}

/// Applies Java's minimums, and lowers `bits` to the certificate's security bits.
///
/// An anchor is trusted because it is in the trust store, whatever its signature.
static int check_strength(X509 *certificate, bool is_anchor, int *bits) {
    EVP_PKEY *key = X509_get0_pubkey(certificate);
    int key_bits = key ? EVP_PKEY_get_security_bits(key) : 0, signed_bits = is_anchor ? key_bits : signature_bits(certificate);
    if (key_bits < *bits) *bits = key_bits;
    if (signed_bits < *bits) *bits = signed_bits;
    if (!key) return X509_V_ERR_EE_KEY_TOO_SMALL;
    bool has_modulus = EVP_PKEY_is_a(key, "RSA") || EVP_PKEY_is_a(key, "RSA-PSS") || EVP_PKEY_is_a(key, "DSA");
    if (EVP_PKEY_get_bits(key) < (has_modulus ? 1024 : 224)) return X509_V_ERR_EE_KEY_TOO_SMALL;
    // MD5 and older digests allow forged certificates. OpenSSL rates SHA-1, which Java accepts, at 63 bits.
    return signed_bits < 63 ? X509_V_ERR_CA_MD_TOO_WEAK : X509_V_OK;
}

bool aviary_certificate_has_small_key(aviary_certificate *certificate, int *bits) {
    bool is_root = X509_get_extension_flags(certificate) & EXFLAG_SS;
    bool is_small = check_strength(certificate, is_root, bits) == X509_V_ERR_EE_KEY_TOO_SMALL;
    ERR_clear_error();
    return is_small;
}

static int verify(const aviary_trust *trust, STACK_OF(X509) *chain, bool of_server, int *bits) {
    X509 *holder = sk_X509_value(chain, 0);
    // A store looks certificates up by name, and several self-signed ones may share a name.
    X509_STORE *alone = is_trusted_itself(trust, holder) ? made(X509_STORE_new()) : NULL;
    if (alone) X509_STORE_add_cert(alone, holder);
    X509_STORE_CTX *context = made(X509_STORE_CTX_new());
    int error = X509_V_ERR_UNSPECIFIED;
    if (X509_STORE_CTX_init(context, alone ? alone : trust->store, holder, chain)
        && X509_STORE_CTX_set_default(context, of_server ? "ssl_server" : "ssl_client")) {
        // As in Java, a certificate in the trust store is trusted regardless of its issuer.
        X509_STORE_CTX_set_flags(context, X509_V_FLAG_PARTIAL_CHAIN);
        X509_STORE_CTX_set_depth(context, 8);
        if (X509_verify_cert(context) == 1) {
            error = X509_V_OK;
            STACK_OF(X509) *path = X509_STORE_CTX_get0_chain(context);
            for (int index = 0; index < sk_X509_num(path); index++) {
                int weakness = check_strength(sk_X509_value(path, index), index == sk_X509_num(path) - 1, bits);
                if (weakness != X509_V_OK) error = weakness;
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

const char *aviary_trust_refusal(const aviary_trust *trust, aviary_chain *chain, bool of_server, int *bits) {
    int error = verify(trust, chain, of_server, bits);
    ERR_clear_error();
    switch (error) {
    case X509_V_OK: return NULL;
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN: return "certificate is not signed by a trusted CA";
    case X509_V_ERR_EE_KEY_TOO_SMALL:
        return "a key in the certificate chain is too small; reissue it with 2048-bit RSA or with P-256";
    case X509_V_ERR_INVALID_PURPOSE: return of_server ? "certificate is not for a server" : "certificate is not for a client";
    default: return X509_verify_cert_error_string(error);
    }
}

bool aviary_trust_has_revoked(const aviary_trust *trust, aviary_certificate *certificate) {
    bool result = is_revoked(trust, certificate);
    ERR_clear_error();
    return result;
}

bool aviary_trust_finds_host(const aviary_trust *trust, aviary_certificate *certificate, const char *host) {
    int found = X509_check_ip_asc(certificate, host, 0);
    // The host is not an address.
    if (found == -2) {
        bool uses_subject = is_trusted_itself(trust, certificate) && X509_get_ext_by_NID(certificate, NID_subject_alt_name, -1) < 0;
        unsigned flags = X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS | (uses_subject ? 0 : X509_CHECK_FLAG_NEVER_CHECK_SUBJECT);
        found = X509_check_host(certificate, host, strlen(host), flags, NULL);
    }
    ERR_clear_error();
    return found == 1;
}
