// Both sides of Kerberos (RFC 2744), using MIT's library. The library is loaded on first use, so it is not
// needed to build Aviary or to run it without Kerberos.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#pragma clang assume_nonnull begin

/// One authentication. One thread at a time may use it.
typedef struct aviary_kerberos aviary_kerberos;

aviary_kerberos *aviary_kerberos_new(void);
void aviary_kerberos_free(aviary_kerberos *login);

/// The output of the last call below, or its error message if it returned false.
const uint8_t *_Nullable aviary_kerberos_output(const aviary_kerberos *login, size_t *count);

/// A client calls this twice, and nothing else if it fails. Without a token, it outputs a ticket for the principal
/// `server`. With the server's response, it verifies the server.
bool aviary_kerberos_initiate(aviary_kerberos *login, const char *server, const uint8_t *token, size_t count);

/// A server calls this first, and nothing else if it fails. Outputs the server's principal with its realm.
bool aviary_kerberos_begin(aviary_kerberos *login, const char *keytab, const char *principal);
/// Accepts the client's ticket. Outputs the response token, if the client wants one.
bool aviary_kerberos_accept(aviary_kerberos *login, const uint8_t *token, size_t count);
/// Outputs the principal of the client whose ticket was accepted.
bool aviary_kerberos_client(aviary_kerberos *login);
bool aviary_kerberos_wrap(aviary_kerberos *login, const uint8_t *bytes, size_t count);
bool aviary_kerberos_unwrap(aviary_kerberos *login, const uint8_t *token, size_t count);

#pragma clang assume_nonnull end
