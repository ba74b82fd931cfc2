// The parts of the system's OpenSSL 3 that Aviary uses, behind plain functions: much of OpenSSL's API is macros, which Swift
// cannot import. Keys are passed as unencrypted PKCS#8 DER.
//
// Every function leaves its thread's OpenSSL error queue empty, and aborts if memory runs out, as Swift does.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#pragma clang assume_nonnull begin

/// Receives one item and its label, for example a PEM block. The bytes are valid only during the call.
typedef void (*aviary_take_block)(void *taker, const char *label, const uint8_t *bytes, size_t count);

// MARK: Digests

/// Writes the digest that OpenSSL knows by `name` to `digest`, which has room for 64 bytes. Returns its length.
size_t aviary_digest(const char *name, const uint8_t *bytes, size_t count, uint8_t *digest);
/// Writes 32 bytes to `code`.
void aviary_hmac_sha256(const uint8_t *key, size_t key_count, const uint8_t *bytes, size_t count, uint8_t *code);
/// scrypt with r = 8 and p = 1; writes 32 bytes to `key`. False if it cannot get `rounds` KiB of memory.
bool aviary_scrypt(const uint8_t *password, size_t password_count, const uint8_t *salt, size_t salt_count, uint64_t rounds,
                   uint8_t *key);
/// Takes the same time wherever the bytes differ.
bool aviary_equal_in_constant_time(const uint8_t *left, const uint8_t *right, size_t count);

// MARK: Key files

/// The size of the ASN.1 sequence at the start of the bytes; 0 if there is none.
size_t aviary_der_size(const uint8_t *bytes, size_t count);
/// False if the text is malformed.
bool aviary_read_pem(const uint8_t *bytes, size_t count, void *taker, aviary_take_block take);
/// The key's certificate comes before the others. False if the file is malformed, has several keys, or the password is wrong.
bool aviary_read_pkcs12(const uint8_t *bytes, size_t count, const char *password, void *taker, aviary_take_block take);
/// Lists the entries without decrypting keys: an empty "PRIVATE KEY" for each key, "TRUSTED CERTIFICATE" for Java's
/// trusted-certificate entries, and "CERTIFICATE" for the others. False if the file is malformed or the password is wrong.
bool aviary_list_pkcs12(const uint8_t *bytes, size_t count, const char *password, void *taker, aviary_take_block take);
/// Decrypts the first private key of a PEM text. False if there is none or the password is wrong.
bool aviary_read_pem_key(const uint8_t *bytes, size_t count, const char *password, void *taker, aviary_take_block take);
/// Encodes DER as a PEM block.
void aviary_write_pem(const char *label, const uint8_t *bytes, size_t count, void *taker, aviary_take_block take);

// MARK: Certificates

/// Reference-counted and immutable; any thread may read it.
typedef struct x509_st aviary_certificate;
/// The certificates that a peer presented, its own first.
typedef struct stack_st_X509 aviary_chain;

/// NULL unless the bytes are exactly one DER certificate.
aviary_certificate *_Nullable aviary_certificate_parse(const uint8_t *bytes, size_t count);
void aviary_certificate_release(aviary_certificate *certificate);
void aviary_certificate_encode(aviary_certificate *certificate, void *taker, aviary_take_block take);
/// Seconds since 1970; 0 if the date is malformed.
int64_t aviary_certificate_expiry(aviary_certificate *certificate);
/// Gives the subject alternative names of the kinds "dns", "uri" and "email".
void aviary_certificate_names(aviary_certificate *certificate, void *taker, aviary_take_block take);
bool aviary_certificate_has_key(aviary_certificate *certificate, const uint8_t *key, size_t count);
/// The caller releases it.
aviary_certificate *aviary_chain_leaf(aviary_chain *chain);

// MARK: Issuing

/// A certificate that is not signed yet, and its new P-256 key.
typedef struct aviary_draft aviary_draft;

typedef enum __attribute__((enum_extensibility(closed))) {
    aviary_role_authority,
    aviary_role_server,
    aviary_role_client,
} aviary_role;

/// Times are seconds since 1970.
aviary_draft *aviary_draft_new(const char *common_name, aviary_role role, int64_t not_before, int64_t not_after);
/// Adds a subject alternative name of the kind "dns", "uri" or "ip".
void aviary_draft_add_name(aviary_draft *draft, const char *kind, const uint8_t *bytes, size_t count);
/// Signs and frees the draft, and gives its key and then its certificate. Without an issuer the certificate is self-signed.
/// False if the issuer's key cannot sign.
bool aviary_draft_sign(aviary_draft *draft, aviary_certificate *_Nullable issuer, const uint8_t *issuer_key, size_t count,
                       void *taker, aviary_take_block take);

// MARK: Trust

/// Trusted and revoked certificates. Once it is filled, any thread may query it.
typedef struct aviary_trust aviary_trust;

aviary_trust *aviary_trust_new(void);
void aviary_trust_free(aviary_trust *trust);
/// False if the bytes are not a DER certificate.
bool aviary_trust_add(aviary_trust *trust, const uint8_t *bytes, size_t count);
/// Takes a DER revocation list or certificate; false if it is neither.
bool aviary_trust_revoke(aviary_trust *trust, const uint8_t *bytes, size_t count);
/// Whether the key is below Java's minimum. Lowers `bits` to the security bits of the key and the signature.
bool aviary_certificate_has_small_key(aviary_certificate *certificate, int *bits);
/// Why a chain is refused; NULL if it is valid. Lowers `bits` to the security bits of its weakest key or signature.
const char *_Nullable aviary_trust_refusal(const aviary_trust *trust, aviary_chain *chain, bool of_server, int *bits);
bool aviary_trust_has_revoked(const aviary_trust *trust, aviary_certificate *certificate);
/// Whether a certificate is for a host name or an address. Its common name counts only if it has no alternative names and is
/// itself in the trust store.
bool aviary_trust_finds_host(const aviary_trust *trust, aviary_certificate *certificate, const char *host);

// MARK: The system's policy

int aviary_system_security_level(void);
/// Gives the name of each TLS setting in the system's configuration file as a label, with its value.
void aviary_system_settings(void *taker, aviary_take_block take);

// MARK: Connections

/// The settings of many connections. Once it is filled, any thread may open connections with it.
typedef struct ssl_ctx_st aviary_context;

/// `ciphers` are the IANA names of TLS 1.2's cipher suites, separated by colons; empty disables that version. NULL if
/// OpenSSL supports none of them.
aviary_context *_Nullable aviary_context_new(const char *ciphers, bool allows_version_13);
/// For connections with a pre-shared key: TLS 1.3 with an ephemeral key exchange, and without certificates or tickets.
aviary_context *aviary_context_new_for_shared_keys(void);
void aviary_context_free(aviary_context *context);
/// Gives, as labels, the context's protocol versions and cipher suites that the system's configuration excludes.
void aviary_system_exclusions(aviary_context *context, void *taker, aviary_take_block take);
/// Call it with the own certificate first, then with its chain. False if the bytes are not a usable certificate.
bool aviary_context_add_certificate(aviary_context *context, const uint8_t *bytes, size_t count);
/// Whether one of the enabled signature algorithms fits the key. OpenSSL would load other keys too, and then fail every handshake.
bool aviary_key_can_sign_handshakes(const uint8_t *bytes, size_t count);
/// False unless it is the key of the first certificate.
bool aviary_context_set_key(aviary_context *context, const uint8_t *bytes, size_t count);

/// One end of a TLS connection, without I/O. One thread at a time may use it.
typedef struct aviary_connection aviary_connection;

typedef struct {
    void *owner;
    /// Receives bytes for the peer.
    void (*send)(void *owner, const uint8_t *bytes, size_t count);
    /// Decides whether the peer's certificates are accepted. Not called when a session is resumed.
    bool (*verify)(void *owner, aviary_chain *chain);
} aviary_connection_calls;

typedef enum __attribute__((enum_extensibility(closed))) {
    /// The handshake is complete, or bytes were read or written.
    aviary_step_done,
    aviary_step_needs_input,
    /// The peer sent close_notify.
    aviary_step_closed,
    /// See `aviary_connection_failure`. The connection must not be used again.
    aviary_step_failed,
} aviary_step;

aviary_connection *aviary_connection_accept(aviary_context *context, aviary_connection_calls calls, bool asks_for_certificate,
                                            bool needs_certificate);
/// `server_name` is sent by SNI unless it is empty.
aviary_connection *aviary_connection_dial(aviary_context *context, aviary_connection_calls calls, const char *server_name);
/// `key` has 32 bytes, and is copied. The context must be one for shared keys.
aviary_connection *aviary_connection_with_key(aviary_context *context, aviary_connection_calls calls, const uint8_t *key,
                                              bool is_client);
void aviary_connection_free(aviary_connection *connection);
/// Lends the connection bytes from the peer, until the next call. It has consumed them when a step needs input.
void aviary_connection_lend(aviary_connection *connection, const void *_Nullable bytes, size_t count);
aviary_step aviary_connection_handshake(aviary_connection *connection);
aviary_step aviary_connection_read(aviary_connection *connection, void *_Nullable bytes, size_t capacity, size_t *count);
/// Ends a record after the bytes. `has_more` keeps the record buffer for a call that follows at once.
aviary_step aviary_connection_write(aviary_connection *connection, const void *_Nullable bytes, size_t count, bool has_more);
/// Sends close_notify.
void aviary_connection_shut_down(aviary_connection *connection);
/// OpenSSL's reason for the step that failed, for example "no shared cipher".
const char *aviary_connection_failure(const aviary_connection *connection);
/// The caller releases it.
aviary_certificate *_Nullable aviary_connection_peer(const aviary_connection *connection);

#pragma clang assume_nonnull end
