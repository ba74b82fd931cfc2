#include "Library.h"

#include <openssl/evp.h>

size_t aviary_digest(const char *name, const uint8_t *bytes, size_t count, uint8_t *digest) {
    size_t length = 0;
    check(EVP_Q_digest(aviary_library(), name, NULL, bytes, count, digest, &length));
    return length;
}

void aviary_hmac_sha256(const uint8_t *key, size_t key_count, const uint8_t *bytes, size_t count, uint8_t *code) {
    made(EVP_Q_mac(aviary_library(), "HMAC", NULL, "SHA256", NULL, key, key_count, bytes, count, code, 32, NULL));
}

bool aviary_scrypt(const uint8_t *password, size_t password_count, const uint8_t *salt, size_t salt_count, uint64_t rounds,
                   uint8_t *key) {
    bool is_derived = EVP_PBE_scrypt_ex((const char *)password, password_count, salt, salt_count, rounds, 8, 1,
                                        2048 * rounds, key, 32, aviary_library(), NULL);
    ERR_clear_error();
    return is_derived;
}

bool aviary_equal_in_constant_time(const uint8_t *left, const uint8_t *right, size_t count) {
    return CRYPTO_memcmp(left, right, count) == 0;
}
