// What the BoringSSL inside swift-nio-ssl can do and NIOSSL does not offer: revocation lists, the reason why a certificate is
// refused, and PKCS#12 files without a key. Certificates are given and taken as DER.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#pragma clang assume_nonnull begin

/// Is given each thing in a file, with the label that PEM has for it.
typedef void (*aviary_take_block)(void *taker, const char *label, const uint8_t *bytes, size_t count);

/// False if the text is damaged.
bool aviary_read_pem(const uint8_t *bytes, size_t count, void *taker, aviary_take_block take);
/// The key's certificate comes before the others. False if the file is damaged or the password wrong.
bool aviary_read_pkcs12(const uint8_t *bytes, size_t count, const char *password, void *taker, aviary_take_block take);

/// Who is trusted and who is revoked. Once it is filled, any thread may ask it.
typedef struct aviary_trust aviary_trust;

aviary_trust *aviary_trust_new(void);
void aviary_trust_free(aviary_trust *trust);
/// False if it is no certificate.
bool aviary_trust_add(aviary_trust *trust, const uint8_t *certificate, size_t count);
/// Takes a revocation list or a certificate; false if it is neither.
bool aviary_trust_revoke(aviary_trust *trust, const uint8_t *bytes, size_t count);

/// Why certificates, one behind the other and the holder's first, are not taken; NULL if they are.
const char *_Nullable aviary_trust_refusal(const aviary_trust *trust, const uint8_t *chain, size_t count, bool of_server);
bool aviary_trust_has_revoked(const aviary_trust *trust, const uint8_t *certificate, size_t count);
/// Whether a certificate is for a name or an address. Its common name counts only if it is itself among the trusted.
bool aviary_trust_finds_host(const aviary_trust *trust, const uint8_t *certificate, size_t count, const char *host);

#pragma clang assume_nonnull end
