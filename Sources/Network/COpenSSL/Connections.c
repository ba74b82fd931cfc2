#include "Library.h"

#include <openssl/ssl.h>
#include <pthread.h>

struct aviary_connection {
    SSL *ssl;
    aviary_connection_calls calls;
    const uint8_t *input;
    size_t input_count;
    const char *failure;
    bool has_refused_renegotiation;
    bool has_shared_key;
    uint8_t shared_key[32];
    /// The plaintext that was sent since the last key update.
    size_t sent_count;
};

/// A link between servers lasts for months, and one AES-GCM key may encrypt only about 360 GB (RFC 8446, section 5.5).
static const size_t key_update_byte_count = 256 << 20;

// MARK: Contexts

/// Replaces OpenSSL's own validation of the peer's chain.
static int verify_peer(X509_STORE_CTX *store, void *unused) {
    SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
    aviary_connection *connection = SSL_get_app_data(ssl);
    if (connection->calls.verify(connection->calls.owner, X509_STORE_CTX_get0_untrusted(store))) return 1;
    // An error without an alert of its own is sent as certificate_unknown, which does not tell the peer the reason.
    X509_STORE_CTX_set_error(store, X509_V_ERR_NO_EXPLICIT_POLICY);
    return 0;
}

/// OpenSSL answers each attempt to renegotiate with a warning, and a peer that never reads could queue those without limit.
static void notice_renegotiation(const SSL *ssl, int event, int alert) {
    if (event != SSL_CB_WRITE_ALERT || (alert & 0xFF) != SSL_AD_NO_RENEGOTIATION) return;
    aviary_connection *connection = SSL_get_app_data(ssl);
    connection->has_refused_renegotiation = true;
}

/// OpenSSL 3.0 accepts only its own names for cipher suites.
static bool set_ciphers(SSL_CTX *context, const char *iana_names) {
    char *names = made(strdup(iana_names)), *rest = names, list[1024] = "";
    for (char *name; (name = strsep(&rest, ":"));) {
        OPENSSL_strlcat(list, OPENSSL_cipher_name(name), sizeof list);
        OPENSSL_strlcat(list, ":", sizeof list);
    }
    free(names);
    return SSL_CTX_set_cipher_list(context, list);
}

/// Every choice of algorithm is explicit, so that the system's defaults neither admit nor refuse a peer.
static bool set_algorithms(SSL_CTX *context, const char *ciphers, bool allows_version_13) {
    // A higher level would refuse certificates that ZooKeeper accepts, such as those of a CA that signs with SHA-1.
    // Trust.c applies Java's minimums instead, and `SystemPolicy` reports the difference.
    SSL_CTX_set_security_level(context, 0);
    return SSL_CTX_set_min_proto_version(context, *ciphers ? TLS1_2_VERSION : TLS1_3_VERSION)
           && SSL_CTX_set_max_proto_version(context, allows_version_13 ? TLS1_3_VERSION : TLS1_2_VERSION)
           && (!*ciphers || set_ciphers(context, ciphers))
           && SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256")
           && SSL_CTX_set1_sigalgs_list(context, "ECDSA+SHA256:ECDSA+SHA384:ECDSA+SHA512:ed25519:rsa_pss_rsae_sha256:"
                                                 "rsa_pss_rsae_sha384:rsa_pss_rsae_sha512:RSA+SHA256:RSA+SHA384:RSA+SHA512")
           // The post-quantum group needs OpenSSL 3.5. Finite-field groups are left out: they let a peer waste our CPU.
           && (SSL_CTX_set1_groups_list(context, "X25519MLKEM768:X25519:P-256:P-384:P-521")
               || SSL_CTX_set1_groups_list(context, "X25519:P-256:P-384:P-521")
               || SSL_CTX_set1_groups_list(context, "P-256:P-384:P-521"));
}

aviary_context *aviary_context_new(const char *ciphers, bool allows_version_13) {
    aviary_library();
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    if (context && set_algorithms(context, ciphers, allows_version_13)) {
        SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
        // An idle connection holds no record buffers.
        SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
        SSL_CTX_set_info_callback(context, notice_renegotiation);
        SSL_CTX_set_cert_verify_callback(context, verify_peer, NULL);
        // Sessions resume by ticket only, so they cost the server no memory, and the ticket key ends with this context.
        SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
        check(SSL_CTX_set_num_tickets(context, 1) && SSL_CTX_set_session_id_context(context, (const uint8_t *)"aviary", 6));
    } else {
        SSL_CTX_free(context);
        context = NULL;
    }
    ERR_clear_error();
    return context;
}

static unsigned give_key(SSL *ssl, const char *identity, unsigned char *key, unsigned capacity) {
    aviary_connection *connection = SSL_get_app_data(ssl);
    if (capacity < sizeof connection->shared_key) return 0;
    memcpy(key, connection->shared_key, sizeof connection->shared_key);
    return sizeof connection->shared_key;
}

static unsigned offer_key(SSL *ssl, const char *hint, char *identity, unsigned identity_capacity, unsigned char *key,
                          unsigned capacity) {
    OPENSSL_strlcpy(identity, "aviary", identity_capacity);
    return give_key(ssl, identity, key, capacity);
}

aviary_context *aviary_context_new_for_shared_keys(void) {
    SSL_CTX *context = made(aviary_context_new("", true));
    // OpenSSL binds a key from these callbacks to SHA-256.
    check(SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256") && SSL_CTX_set_num_tickets(context, 0));
    // The client's session has no ID context, and OpenSSL compares the two.
    check(SSL_CTX_set_session_id_context(context, (const uint8_t *)"", 0));
    SSL_CTX_set_psk_client_callback(context, offer_key);
    SSL_CTX_set_psk_server_callback(context, give_key);
    // The system's configuration could allow a handshake without forward secrecy, or disable TLS 1.3.
    SSL_CTX_clear_options(context, SSL_OP_ALLOW_NO_DHE_KEX | SSL_OP_NO_TLSv1_3 | SSL_OP_ENABLE_MIDDLEBOX_COMPAT);
    SSL_CTX_clear_mode(context, SSL_MODE_RELEASE_BUFFERS);
    return context;
}

void aviary_context_free(aviary_context *context) { SSL_CTX_free(context); }

bool aviary_context_add_certificate(aviary_context *context, const uint8_t *bytes, size_t count) {
    X509 *certificate = aviary_certificate_parse(bytes, count);
    bool is_added = certificate
                    && (SSL_CTX_get0_certificate(context) ? SSL_CTX_add1_chain_cert(context, certificate)
                                                          : SSL_CTX_use_certificate(context, certificate)) == 1;
    X509_free(certificate);
    ERR_clear_error();
    return is_added;
}

bool aviary_key_can_sign_handshakes(const uint8_t *bytes, size_t count) {
    EVP_PKEY *key = parse_key(bytes, count);
    char curve[32] = "";
    if (key && EVP_PKEY_is_a(key, "EC")) EVP_PKEY_get_group_name(key, curve, sizeof curve, NULL);
    bool can_sign = key && (EVP_PKEY_is_a(key, "RSA") || EVP_PKEY_is_a(key, "ED25519") || !strcmp(curve, "prime256v1")
                            || !strcmp(curve, "secp384r1") || !strcmp(curve, "secp521r1"));
    EVP_PKEY_free(key);
    ERR_clear_error();
    return can_sign;
}

bool aviary_context_set_key(aviary_context *context, const uint8_t *bytes, size_t count) {
    EVP_PKEY *key = parse_key(bytes, count);
    bool is_set = key && SSL_CTX_use_PrivateKey(context, key) == 1 && SSL_CTX_check_private_key(context) == 1;
    EVP_PKEY_free(key);
    ERR_clear_error();
    return is_set;
}

// MARK: The BIO between OpenSSL and the connection's owner

static int read_input(BIO *bio, char *bytes, size_t capacity, size_t *count) {
    aviary_connection *connection = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    *count = connection->input_count < capacity ? connection->input_count : capacity;
    if (*count == 0) {
        BIO_set_retry_read(bio);
        return 0;
    }
    memcpy(bytes, connection->input, *count);
    connection->input += *count;
    connection->input_count -= *count;
    return 1;
}

static int write_output(BIO *bio, const char *bytes, size_t count, size_t *written) {
    aviary_connection *connection = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    connection->calls.send(connection->calls.owner, (const uint8_t *)bytes, count);
    *written = count;
    return 1;
}

static long control(BIO *bio, int command, long number, void *pointer) { return command == BIO_CTRL_FLUSH; }

static BIO_METHOD *method;

static void make_method(void) {
    method = made(BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "aviary"));
    check(BIO_meth_set_read_ex(method, read_input) && BIO_meth_set_write_ex(method, write_output)
          && BIO_meth_set_ctrl(method, control));
}

// MARK: Connections

static aviary_connection *open_connection(SSL_CTX *context, aviary_connection_calls calls, int verification) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, make_method);
    aviary_connection *connection = made(OPENSSL_malloc(sizeof *connection));
    *connection = (aviary_connection){.ssl = made(SSL_new(context)), .calls = calls, .failure = ""};
    BIO *bio = made(BIO_new(method));
    BIO_set_data(bio, connection);
    BIO_set_init(bio, 1);
    SSL_set_bio(connection->ssl, bio, bio);
    check(SSL_set_app_data(connection->ssl, connection));
    SSL_set_verify(connection->ssl, verification, NULL);
    return connection;
}

aviary_connection *aviary_connection_accept(aviary_context *context, aviary_connection_calls calls, bool asks_for_certificate,
                                            bool needs_certificate) {
    int verification = needs_certificate      ? SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT
                       : asks_for_certificate ? SSL_VERIFY_PEER
                                              : SSL_VERIFY_NONE;
    aviary_connection *connection = open_connection(context, calls, verification);
    SSL_set_accept_state(connection->ssl);
    return connection;
}

aviary_connection *aviary_connection_dial(aviary_context *context, aviary_connection_calls calls, const char *server_name) {
    aviary_connection *connection = open_connection(context, calls, SSL_VERIFY_PEER);
    SSL_set_connect_state(connection->ssl);
    // The name only helps a proxy; one that is too long for SNI is left out.
    if (*server_name) SSL_set_tlsext_host_name(connection->ssl, server_name);
    ERR_clear_error();
    return connection;
}

aviary_connection *aviary_connection_with_key(aviary_context *context, aviary_connection_calls calls, const uint8_t *key,
                                              bool is_client) {
    // A server that answers with a certificate instead of the key meets the owner's `verify`.
    aviary_connection *connection = open_connection(context, calls, is_client ? SSL_VERIFY_PEER : SSL_VERIFY_NONE);
    connection->has_shared_key = true;
    memcpy(connection->shared_key, key, sizeof connection->shared_key);
    (is_client ? SSL_set_connect_state : SSL_set_accept_state)(connection->ssl);
    return connection;
}

void aviary_connection_free(aviary_connection *connection) {
    SSL_free(connection->ssl);
    OPENSSL_clear_free(connection, sizeof *connection);
}

void aviary_connection_lend(aviary_connection *connection, const void *bytes, size_t count) {
    connection->input = bytes;
    connection->input_count = count;
}

/// SSL_get_error would blame this connection for an error that other code left on the thread.
static void forget_errors(void) {
    if (ERR_peek_error()) ERR_clear_error();
}

static aviary_step outcome(aviary_connection *connection, int result) {
    if (connection->has_refused_renegotiation) {
        connection->failure = "the peer tried to renegotiate";
        ERR_clear_error();
        return aviary_step_failed;
    }
    if (result == 1) return aviary_step_done;
    int error = SSL_get_error(connection->ssl, result);
    if (error == SSL_ERROR_WANT_READ) return aviary_step_needs_input;
    if (error == SSL_ERROR_ZERO_RETURN) return aviary_step_closed;
    const char *reason = ERR_reason_error_string(ERR_peek_last_error());
    connection->failure = reason ? reason : "protocol error";
    ERR_clear_error();
    return aviary_step_failed;
}

aviary_step aviary_connection_handshake(aviary_connection *connection) {
    forget_errors();
    return outcome(connection, SSL_do_handshake(connection->ssl));
}

aviary_step aviary_connection_read(aviary_connection *connection, void *bytes, size_t capacity, size_t *count) {
    forget_errors();
    *count = 0;
    return outcome(connection, SSL_read_ex(connection->ssl, bytes, capacity, count));
}

aviary_step aviary_connection_write(aviary_connection *connection, const void *bytes, size_t count, bool has_more) {
    forget_errors();
    if (connection->has_shared_key) {
        connection->sent_count += count;
        if (connection->sent_count > key_update_byte_count && SSL_key_update(connection->ssl, SSL_KEY_UPDATE_NOT_REQUESTED)) {
            connection->sent_count = 0;
        }
    } else if (has_more) {
        SSL_clear_mode(connection->ssl, SSL_MODE_RELEASE_BUFFERS);
    } else {
        SSL_set_mode(connection->ssl, SSL_MODE_RELEASE_BUFFERS);
    }
    size_t written;
    return outcome(connection, SSL_write_ex(connection->ssl, bytes, count, &written));
}

void aviary_connection_shut_down(aviary_connection *connection) {
    SSL_shutdown(connection->ssl);
    ERR_clear_error();
}

const char *aviary_connection_failure(const aviary_connection *connection) { return connection->failure; }

aviary_certificate *aviary_connection_peer(const aviary_connection *connection) {
    return SSL_get1_peer_certificate(connection->ssl);
}
