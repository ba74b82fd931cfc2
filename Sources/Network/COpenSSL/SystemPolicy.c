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
        take(taker, sk_CONF_VALUE_value(settings, index)->name, (const uint8_t *)path, strlen(path));
    }
    NCONF_free(file);
    OPENSSL_free(path);
    ERR_clear_error();
}
