#include "CKerberos.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

// The types and numbers of RFC 2744, and MIT's store of credentials.
typedef uint32_t status;
typedef struct { size_t length; void *value; } buffer;
typedef struct { uint32_t length; const void *elements; } oid;
typedef struct { size_t count; const oid *elements; } oid_set;
typedef struct { const char *key, *value; } store_entry;
typedef struct { uint32_t count; const store_entry *elements; } store;
enum { usage_accept = 2, continue_needed = 1, flag_mutual = 2, flag_integrity = 32, flag_anonymous = 64, major_code = 1, minor_code = 2 };
static const oid kerberos = {9, "\x2a\x86\x48\x86\xf7\x12\x01\x02\x02"};
static const oid principal_name = {10, "\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01"};

static struct {
    status (*import_name)(status *, buffer *, const oid *, void **);
    status (*acquire_cred_from)(status *, void *, uint32_t, const oid_set *, int, const store *, void **, void *, void *);
    status (*inquire_cred)(status *, void *, void **, void *, void *, void *);
    status (*accept_sec_context)(status *, void **, void *, buffer *, void *, void **, void *, buffer *, uint32_t *, void *, void *);
    status (*init_sec_context)(
        status *, void *, void **, void *, const oid *, uint32_t, uint32_t, void *, buffer *, void *, buffer *, uint32_t *, void *);
    status (*display_name)(status *, void *, buffer *, void *);
    status (*display_status)(status *, status, int, const oid *, uint32_t *, buffer *);
    status (*wrap)(status *, void *, int, uint32_t, buffer *, int *, buffer *);
    status (*unwrap)(status *, void *, buffer *, buffer *, int *, uint32_t *);
    status (*release_buffer)(status *, buffer *);
    status (*release_name)(status *, void **);
    status (*release_cred)(status *, void **);
    status (*delete_sec_context)(status *, void **, buffer *);
    bool is_loaded;
} gss;

static void load(void) {
    void *library = dlopen("libgssapi_krb5.so.2", RTLD_NOW | RTLD_LOCAL);
#define FIND(name) (*(void **)&gss.name = dlsym(library, "gss_" #name))
    gss.is_loaded = library && FIND(import_name) && FIND(acquire_cred_from) && FIND(inquire_cred) && FIND(accept_sec_context)
        && FIND(display_name) && FIND(display_status) && FIND(wrap) && FIND(unwrap) && FIND(release_buffer) && FIND(release_name)
        && FIND(release_cred) && FIND(delete_sec_context) && FIND(init_sec_context);
}

struct aviary_kerberos {
    void *credentials, *context, *client;
    status minor;
    buffer output;
    /// A failure that is not the library's.
    const char *failure;
};

static buffer *emptied(aviary_kerberos *login) {
    status ignored;
    if (login->output.value) gss.release_buffer(&ignored, &login->output);
    return &login->output;
}

static bool succeeded(aviary_kerberos *login, status major) {
    if (major == 0) return true;
    status ignored;
    uint32_t more = 0;
    // The mechanism's minor code adds detail only for "no credentials" and "unspecified failure".
    bool is_minor = (major >> 16 == 7 || major >> 16 == 13) && login->minor != 0;
    gss.display_status(&ignored, is_minor ? login->minor : major, is_minor ? minor_code : major_code, NULL, &more, emptied(login));
    return false;
}

aviary_kerberos *aviary_kerberos_new(void) {
    aviary_kerberos *login = calloc(1, sizeof *login);
    if (!login) abort();
    return login;
}

void aviary_kerberos_free(aviary_kerberos *login) {
    emptied(login);
    if (login->client) gss.release_name(&login->minor, &login->client);
    if (login->context) gss.delete_sec_context(&login->minor, &login->context, NULL);
    if (login->credentials) gss.release_cred(&login->minor, &login->credentials);
    free(login);
}

const uint8_t *aviary_kerberos_output(const aviary_kerberos *login, size_t *count) {
    *count = login->failure ? strlen(login->failure) : login->output.value ? login->output.length : 0;
    return login->failure ? (const uint8_t *)login->failure : login->output.value;
}

static bool has_library(aviary_kerberos *login) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load);
    if (!gss.is_loaded) login->failure = "libgssapi_krb5.so.2 is missing: install the package libgssapi-krb5-2";
    return gss.is_loaded;
}

bool aviary_kerberos_initiate(aviary_kerberos *login, const char *server, const uint8_t *token, size_t count) {
    if (!has_library(login)) return false;
    buffer text = {strlen(server), (void *)server}, input = {count, (void *)token};
    void *name = NULL;
    if (!succeeded(login, gss.import_name(&login->minor, &text, &principal_name, &name))) return false;
    bool is_first = !login->context;
    status major = gss.init_sec_context(
        &login->minor, NULL, &login->context, name, &kerberos, flag_mutual | flag_integrity, 0, NULL, &input, NULL, emptied(login),
        NULL, NULL);
    bool result = (is_first && major == continue_needed) || succeeded(login, major);
    gss.release_name(&login->minor, &name);
    return result;
}

bool aviary_kerberos_begin(aviary_kerberos *login, const char *keytab, const char *principal) {
    if (!has_library(login)) return false;
    buffer text = {strlen(principal), (void *)principal};
    oid_set mechanisms = {1, &kerberos};
    store_entry entry = {"keytab", keytab};
    store keys = {1, &entry};
    void *name = NULL, *found = NULL;
    status *minor = &login->minor;
    bool result = succeeded(login, gss.import_name(minor, &text, &principal_name, &name))
        && succeeded(login, gss.acquire_cred_from(minor, name, 0, &mechanisms, usage_accept, &keys, &login->credentials, NULL, NULL))
        && succeeded(login, gss.inquire_cred(minor, login->credentials, &found, NULL, NULL, NULL))
        && succeeded(login, gss.display_name(minor, found, emptied(login), NULL));
    if (name) gss.release_name(minor, &name);
    if (found) gss.release_name(minor, &found);
    return result;
}

bool aviary_kerberos_accept(aviary_kerberos *login, const uint8_t *token, size_t count) {
    buffer input = {count, (void *)token};
    uint32_t flags = 0;
    status major = gss.accept_sec_context(
        &login->minor, &login->context, login->credentials, &input, NULL, &login->client, NULL, emptied(login), &flags, NULL, NULL);
    if (flags & flag_anonymous) login->failure = "the ticket is anonymous";
    return succeeded(login, major) && !login->failure;
}

bool aviary_kerberos_client(aviary_kerberos *login) {
    return succeeded(login, gss.display_name(&login->minor, login->client, emptied(login), NULL));
}

bool aviary_kerberos_wrap(aviary_kerberos *login, const uint8_t *bytes, size_t count) {
    buffer input = {count, (void *)bytes};
    return succeeded(login, gss.wrap(&login->minor, login->context, 0, 0, &input, NULL, emptied(login)));
}

bool aviary_kerberos_unwrap(aviary_kerberos *login, const uint8_t *token, size_t count) {
    buffer input = {count, (void *)token};
    return succeeded(login, gss.unwrap(&login->minor, login->context, &input, emptied(login), NULL, NULL));
}
