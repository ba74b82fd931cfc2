#include "Library.h"

#include <openssl/pem.h>
#include <openssl/pkcs12.h>

bool aviary_give_key(EVP_PKEY *key, void *taker, aviary_take_block take) {
    PKCS8_PRIV_KEY_INFO *info = EVP_PKEY2PKCS8(key);
    uint8_t *bytes = NULL;
    int count = info ? i2d_PKCS8_PRIV_KEY_INFO(info, &bytes) : 0;
    if (count > 0) take(taker, "PRIVATE KEY", bytes, (size_t)count);
    OPENSSL_free(bytes);
    PKCS8_PRIV_KEY_INFO_free(info);
    return count > 0;
}

size_t aviary_der_size(const uint8_t *bytes, size_t count) {
    const uint8_t *end = bytes;
    ASN1_TYPE *value = d2i_ASN1_TYPE(NULL, &end, (long)count);
    size_t size = value && ASN1_TYPE_get(value) == V_ASN1_SEQUENCE ? (size_t)(end - bytes) : 0;
    ASN1_TYPE_free(value);
    ERR_clear_error();
    return size;
}

// MARK: PEM

bool aviary_read_pem(const uint8_t *bytes, size_t count, void *taker, aviary_take_block take) {
    aviary_library();
    BIO *text = made(BIO_new_mem_buf(bytes, (int)count));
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

/// Without a callback OpenSSL would prompt on the terminal.
static int copy_password(char *buffer, int capacity, int is_writing, void *password) {
    size_t count = strlen(password);
    if (count > (size_t)capacity) return -1;
    memcpy(buffer, password, count);
    return (int)count;
}

bool aviary_read_pem_key(const uint8_t *bytes, size_t count, const char *password, void *taker, aviary_take_block take) {
    OSSL_LIB_CTX *former = OSSL_LIB_CTX_set0_default(aviary_library());
    BIO *text = made(BIO_new_mem_buf(bytes, (int)count));
    EVP_PKEY *key = PEM_read_bio_PrivateKey(text, NULL, copy_password, (void *)password);
    bool is_read = key && aviary_give_key(key, taker, take);
    EVP_PKEY_free(key);
    BIO_free(text);
    ERR_clear_error();
    OSSL_LIB_CTX_set0_default(former);
    return is_read;
}

void aviary_write_pem(const char *label, const uint8_t *bytes, size_t count, void *taker, aviary_take_block take) {
    BIO *text = made(BIO_new(BIO_s_mem()));
    check(PEM_write_bio(text, label, "", bytes, (long)count) > 0);
    char *start;
    long length = BIO_get_mem_data(text, &start);
    take(taker, label, (const uint8_t *)start, (size_t)length);
    BIO_free(text);
}

// MARK: PKCS#12

typedef bool (*visit_bag)(const PKCS12_SAFEBAG *bag, const char *password, void *state);

static bool is_certificate(const PKCS12_SAFEBAG *bag) {
    return PKCS12_SAFEBAG_get_nid(bag) == NID_certBag && PKCS12_SAFEBAG_get_bag_nid(bag) == NID_x509Certificate;
}

static bool is_key(const PKCS12_SAFEBAG *bag) {
    return PKCS12_SAFEBAG_get_nid(bag) == NID_keyBag || PKCS12_SAFEBAG_get_nid(bag) == NID_pkcs8ShroudedKeyBag;
}

static bool visit_safes(PKCS12 *file, const char *password, visit_bag visit, void *state) {
    // The MAC is optional. Writers encode an empty password in two ways; OpenSSL calls the second one NULL.
    if (PKCS12_mac_present(file) && !PKCS12_verify_mac(file, password, -1)) {
        if (*password || !PKCS12_verify_mac(file, NULL, 0)) return false;
        password = NULL;
    }
    STACK_OF(PKCS7) *safes = PKCS12_unpack_authsafes(file);
    bool is_read = safes != NULL;
    for (int index = 0; is_read && index < sk_PKCS7_num(safes); index++) {
        PKCS7 *safe = sk_PKCS7_value(safes, index);
        STACK_OF(PKCS12_SAFEBAG) *bags =
            PKCS7_type_is_data(safe) ? PKCS12_unpack_p7data(safe) : PKCS12_unpack_p7encdata(safe, password, -1);
        is_read = bags != NULL;
        for (int place = 0; is_read && place < sk_PKCS12_SAFEBAG_num(bags); place++) {
            is_read = visit(sk_PKCS12_SAFEBAG_value(bags, place), password, state);
        }
        sk_PKCS12_SAFEBAG_pop_free(bags, PKCS12_SAFEBAG_free);
    }
    sk_PKCS7_pop_free(safes, PKCS7_free);
    return is_read;
}

// PKCS12_parse would silently skip a second key and keep its certificates, and it drops the bags' attributes.
static bool visit_bags(const uint8_t *bytes, size_t count, const char *password, visit_bag visit, void *state) {
    PKCS12 *file = d2i_PKCS12(NULL, &bytes, (long)count);
    bool is_read = file && visit_safes(file, password, visit, state);
    PKCS12_free(file);
    return is_read;
}

struct contents {
    EVP_PKEY *key;
    STACK_OF(X509) *certificates;
};

static bool read_bag(const PKCS12_SAFEBAG *bag, const char *password, void *state) {
    struct contents *contents = state;
    if (is_certificate(bag)) {
        X509 *certificate = PKCS12_SAFEBAG_get1_cert(bag);
        return certificate && sk_X509_push(contents->certificates, certificate);
    }
    if (!is_key(bag)) return true;
    if (contents->key) return false;
    bool is_plain = PKCS12_SAFEBAG_get_nid(bag) == NID_keyBag;
    PKCS8_PRIV_KEY_INFO *decrypted = is_plain ? NULL : PKCS12_decrypt_skey(bag, password, -1);
    const PKCS8_PRIV_KEY_INFO *info = is_plain ? PKCS12_SAFEBAG_get0_p8inf(bag) : decrypted;
    contents->key = info ? EVP_PKCS82PKEY(info) : NULL;
    PKCS8_PRIV_KEY_INFO_free(decrypted);
    return contents->key != NULL;
}

bool aviary_read_pkcs12(const uint8_t *bytes, size_t count, const char *password, void *taker, aviary_take_block take) {
    OSSL_LIB_CTX *former = OSSL_LIB_CTX_set0_default(aviary_library());
    struct contents contents = {NULL, made(sk_X509_new_null())};
    bool is_read = visit_bags(bytes, count, password, read_bag, &contents)
                   && (!contents.key || aviary_give_key(contents.key, taker, take));
    for (int wants_own = 1; is_read && wants_own >= 0; wants_own--) {
        for (int index = 0; index < sk_X509_num(contents.certificates); index++) {
            X509 *certificate = sk_X509_value(contents.certificates, index);
            bool is_own = contents.key && X509_check_private_key(certificate, contents.key) == 1;
            if (is_own == wants_own) aviary_certificate_encode(certificate, taker, take);
        }
    }
    EVP_PKEY_free(contents.key);
    sk_X509_pop_free(contents.certificates, X509_free);
    ERR_clear_error();
    OSSL_LIB_CTX_set0_default(former);
    return is_read;
}

/// Java marks a trusted-certificate entry with the attribute trustedKeyUsage, which OpenSSL 3.0 has no name for.
static bool is_marked_trusted(const PKCS12_SAFEBAG *bag) {
    ASN1_OBJECT *mark = made(OBJ_txt2obj("2.16.840.1.113894.746875.1.1", 1));
    bool is_marked = X509at_get_attr_by_OBJ(PKCS12_SAFEBAG_get0_attrs(bag), mark, -1) >= 0;
    ASN1_OBJECT_free(mark);
    return is_marked;
}

struct receiver {
    void *taker;
    aviary_take_block take;
};

static bool list_bag(const PKCS12_SAFEBAG *bag, const char *password, void *state) {
    struct receiver *receiver = state;
    if (is_key(bag)) receiver->take(receiver->taker, "PRIVATE KEY", (const uint8_t *)"", 0);
    if (!is_certificate(bag)) return true;
    X509 *certificate = PKCS12_SAFEBAG_get1_cert(bag);
    uint8_t *bytes = NULL;
    int count = certificate ? i2d_X509(certificate, &bytes) : 0;
    const char *label = is_marked_trusted(bag) ? "TRUSTED CERTIFICATE" : "CERTIFICATE";
    if (count > 0) receiver->take(receiver->taker, label, bytes, (size_t)count);
    OPENSSL_free(bytes);
    X509_free(certificate);
    return count > 0;
}

bool aviary_list_pkcs12(const uint8_t *bytes, size_t count, const char *password, void *taker, aviary_take_block take) {
    OSSL_LIB_CTX *former = OSSL_LIB_CTX_set0_default(aviary_library());
    bool is_read = visit_bags(bytes, count, password, list_bag, &(struct receiver){taker, take});
    ERR_clear_error();
    OSSL_LIB_CTX_set0_default(former);
    return is_read;
}
