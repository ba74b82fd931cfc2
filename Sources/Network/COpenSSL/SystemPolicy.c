#include "Library.h"

#include <openssl/conf.h>
#include <openssl/ssl.h>

int aviary_system_security_level(void) {
    aviary_library();
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    int level = context ? SSL_CTX_get_security_level(context) : 0;
    SSL_CTX_free(context);
    ERR_clear_error();
    return level;
}

static bool has_version(SSL_CTX *context, long version) {
    long newest = SSL_CTX_get_max_proto_version(context);
    return SSL_CTX_get_min_proto_version(context) <= version && (newest == 0 || version <= newest)
           && !(SSL_CTX_get_options(context) & (version == TLS1_2_VERSION ? SSL_OP_NO_TLSv1_2 : SSL_OP_NO_TLSv1_3));
}

void aviary_system_exclusions(aviary_context *context, void *taker, aviary_take_block take) {
    SSL_CTX *system = SSL_CTX_new(TLS_method());
    if (system && has_version(context, TLS1_2_VERSION) && !has_version(system, TLS1_2_VERSION)) {
        take(taker, "TLSv1.2", (const uint8_t *)"", 0);
    }
    if (system && has_version(context, TLS1_3_VERSION) && !has_version(system, TLS1_3_VERSION)) {
        take(taker, "TLSv1.3", (const uint8_t *)"", 0);
    }
    STACK_OF(SSL_CIPHER) *ciphers = SSL_CTX_get_ciphers(context);
    for (int index = 0; system && index < sk_SSL_CIPHER_num(ciphers); index++) {
        const SSL_CIPHER *cipher = sk_SSL_CIPHER_value(ciphers, index);
        if (!has_version(context, SSL_CIPHER_get_kx_nid(cipher) == NID_kx_any ? TLS1_3_VERSION : TLS1_2_VERSION)) continue;
        if (sk_SSL_CIPHER_find(SSL_CTX_get_ciphers(system), cipher) >= 0) continue;
        take(taker, SSL_CIPHER_standard_name(cipher), (const uint8_t *)"", 0);
    }
    SSL_CTX_free(system);
    ERR_clear_error();
}

// OpenSSL 3.0 cannot report a context's groups or signature algorithms, so this reads its configuration file.
void aviary_system_settings(void *taker, aviary_take_block take) {
    aviary_library();
    char *path = CONF_get1_default_config_file();
    CONF *file = made(NCONF_new(NULL));
    long line;
    const char *section = path && NCONF_load(file, path, &line) > 0 ? NCONF_get_string(file, NULL, "openssl_conf") : NULL;
    if (section) section = NCONF_get_string(file, section, "ssl_conf");
    if (section) section = NCONF_get_string(file, section, "system_default");
    STACK_OF(CONF_VALUE) *settings = section ? NCONF_get_section(file, section) : NULL;
    for (int index = 0; index < sk_CONF_VALUE_num(settings); index++) {
        const CONF_VALUE *setting = sk_CONF_VALUE_value(settings, index);
        take(taker, setting->name, (const uint8_t *)setting->value, strlen(setting->value));
    }
    NCONF_free(file);
    OPENSSL_free(path);
    ERR_clear_error();
}
