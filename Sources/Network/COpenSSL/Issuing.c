#include "Library.h"

#include <openssl/bn.h>
#include <openssl/x509v3.h>

struct aviary_draft {
    aviary_role role;
    X509 *certificate;
    EVP_PKEY *key;
    GENERAL_NAMES *names;
};

aviary_draft *aviary_draft_new(const char *common_name, aviary_role role, int64_t not_before, int64_t not_after) {
    aviary_library();
    aviary_draft *draft = made(malloc(sizeof *draft));
    *draft = (aviary_draft){role, made(X509_new()), made(EVP_PKEY_Q_keygen(NULL, NULL, "EC", "P-256")), made(GENERAL_NAMES_new())};
    X509 *certificate = draft->certificate;
    check(X509_set_version(certificate, X509_VERSION_3) && X509_set_pubkey(certificate, draft->key));
    // 128 random bits after a leading one: always positive, and within the 20 bytes that RFC 5280 allows.
    BIGNUM *number = made(BN_new());
    check(BN_rand(number, 129, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY));
    made(BN_to_ASN1_INTEGER(number, X509_get_serialNumber(certificate)));
    BN_free(number);
    made(ASN1_TIME_set(X509_getm_notBefore(certificate), not_before));
    made(ASN1_TIME_set(X509_getm_notAfter(certificate), not_after));
    X509_NAME *subject = made(X509_NAME_new());
    check(X509_NAME_add_entry_by_NID(subject, NID_commonName, V_ASN1_UTF8STRING, (const uint8_t *)common_name, -1, -1, 0));
    check(X509_set_subject_name(certificate, subject));
    X509_NAME_free(subject);
    return draft;
}

void aviary_draft_add_name(aviary_draft *draft, const char *kind, const uint8_t *bytes, size_t count) {
    int type = strcmp(kind, "ip") == 0 ? GEN_IPADD : strcmp(kind, "uri") == 0 ? GEN_URI : GEN_DNS;
    ASN1_STRING *value = made(ASN1_STRING_type_new(type == GEN_IPADD ? V_ASN1_OCTET_STRING : V_ASN1_IA5STRING));
    check(ASN1_STRING_set(value, bytes, (int)count));
    GENERAL_NAME *name = made(GENERAL_NAME_new());
    GENERAL_NAME_set0_value(name, type, value);
    check(sk_GENERAL_NAME_push(draft->names, name));
}

static void add_extension(X509 *certificate, X509 *issuer, int kind, const char *value) {
    X509V3_CTX context;
    X509V3_set_ctx(&context, issuer, certificate, NULL, NULL, 0);
    X509V3_set_ctx_nodb(&context);
    X509_EXTENSION *extension = made(X509V3_EXT_conf_nid(NULL, &context, kind, value));
    check(X509_add_ext(certificate, extension, -1));
    X509_EXTENSION_free(extension);
}

static void add_extensions(const aviary_draft *draft, X509 *issuer) {
    X509 *own = draft->certificate;
    bool is_authority = draft->role == aviary_role_authority;
    add_extension(own, issuer, NID_basic_constraints, is_authority ? "critical,CA:TRUE,pathlen:0" : "critical,CA:FALSE");
    add_extension(own, issuer, NID_key_usage, is_authority ? "critical,keyCertSign,cRLSign" : "critical,digitalSignature");
    add_extension(own, issuer, NID_subject_key_identifier, "hash");
    if (is_authority) return;
    // Servers also connect to each other, as clients.
    add_extension(own, issuer, NID_ext_key_usage, draft->role == aviary_role_server ? "clientAuth,serverAuth" : "clientAuth");
    if (X509_get0_subject_key_id(issuer)) add_extension(own, issuer, NID_authority_key_identifier, "keyid");
    if (sk_GENERAL_NAME_num(draft->names) > 0) {
        check(X509_add1_ext_i2d(own, NID_subject_alt_name, draft->names, 0, X509V3_ADD_DEFAULT) == 1);
    }
}

bool aviary_draft_sign(aviary_draft *draft, aviary_certificate *issuer, const uint8_t *issuer_key, size_t count, void *taker,
                       aviary_take_block take) {
    EVP_PKEY *parsed = issuer ? parse_key(issuer_key, count) : NULL, *signer = issuer ? parsed : draft->key;
    if (!issuer) issuer = draft->certificate;
    check(X509_set_issuer_name(draft->certificate, X509_get_subject_name(issuer)));
    add_extensions(draft, issuer);
    bool is_signed = false;
    if (signer) {
        // Ed25519 hashes the message itself.
        const EVP_MD *digest = EVP_PKEY_is_a(signer, "ED25519")           ? NULL
                               : EVP_PKEY_get_security_bits(signer) > 128 ? EVP_sha384()
                                                                          : EVP_sha256();
        is_signed = X509_sign(draft->certificate, signer, digest) > 0 && aviary_give_key(draft->key, taker, take);
    }
    if (is_signed) aviary_certificate_encode(draft->certificate, taker, take);
    EVP_PKEY_free(parsed);
    GENERAL_NAMES_free(draft->names);
    EVP_PKEY_free(draft->key);
    X509_free(draft->certificate);
    free(draft);
    ERR_clear_error();
    return is_signed;
}
