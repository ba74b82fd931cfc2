// The accepting side of Kerberos (RFC 2744), by MIT's library. That is loaded when it is first needed, so that nobody else needs
// it to build or to run.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#pragma clang assume_nonnull begin

/// One login. One thread at a time.
typedef struct aviary_kerberos aviary_kerberos;

aviary_kerberos *aviary_kerberos_new(void);
void aviary_kerberos_free(aviary_kerberos *login);

/// What the last call below gave; if it returned false, why.
const uint8_t *_Nullable aviary_kerberos_output(const aviary_kerberos *login, size_t *count);

/// Comes first, and nothing follows if it fails. Gives the principal with its realm.
bool aviary_kerberos_begin(aviary_kerberos *login, const char *keytab, const char *principal);
/// Takes the client's ticket, and gives the answer if it wants one.
bool aviary_kerberos_accept(aviary_kerberos *login, const uint8_t *token, size_t count);
/// Gives the principal of the client whose ticket was taken.
bool aviary_kerberos_client(aviary_kerberos *login);
bool aviary_kerberos_wrap(aviary_kerberos *login, const uint8_t *bytes, size_t count);
bool aviary_kerberos_unwrap(aviary_kerberos *login, const uint8_t *token, size_t count);

#pragma clang assume_nonnull end
