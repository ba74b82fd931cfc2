#include "Library.h"

#include <openssl/x509v3.h>
#include <time.h>

aviary_certificate *aviary_certificate_parse(const uint8_t *bytes, size_t count) {
    aviary_library();
    X509 *certificate = aviary_der_size(bytes, count) == count ? d2i_X509(NULL, &bytes, (long)count) : NULL;
    ERR_clear_error();
    return certificate;
}

void aviary_certificate_release(aviary_certificate *certificate) { X509_free(certificate); }

void aviary_certificate_encode(aviary_certificate *certificate, void *taker, aviary_take_block take) {
    uint8_t *bytes = NULL;
    int count = i2d_X509(certificate, &bytes);
    if (count > 0) take(taker, "CERTIFICATE", bytes, (size_t)count);
    OPENSSL_free(bytes);
    ERR_clear_error();
}

int64_t aviary_certificate_expiry(aviary_certificate *certificate) {
    struct tm parts;
    bool is_read = ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &parts);
    ERR_clear_error();
    return is_read ? timegm(&parts) : 0;
}

void aviary_certificate_names(aviary_certificate *certificate, void *taker, aviary_take_block take) {
    GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    for (int index = 0; index < sk_GENERAL_NAME_num(names); index++) {
        int type;
        const ASN1_STRING *value = GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names, index), &type);
        const char *kind = type == GEN_DNS ? "dns" : type == GEN_URI ? "uri" : type == GEN_EMAIL ? "email" : NULL;
        if (kind && ASN1_STRING_length(value) > 0) {
            take(taker, kind, ASN1_STRING_get0_data(value), (size_t)ASN1_STRING_length(value));
        }
    }
    GENERAL_NAMES_free(names);
    ERR_clear_error();
}

bool aviary_certificate_has_key(aviary_certificate *certificate, const uint8_t *bytes, size_t count) {
    EVP_PKEY *key = parse_key(bytes, count);
    bool is_match = key && X509_check_private_key(certificate, key) == 1;
    EVP_PKEY_free(key);
    ERR_clear_error();
    return is_match;
}

aviary_certificate *aviary_chain_leaf(aviary_chain *chain) {
    X509 *leaf = made(sk_X509_value(chain, 0));
    check(X509_up_ref(leaf));
    return leaf;
}
