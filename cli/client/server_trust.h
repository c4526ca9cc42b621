/* server_trust: makes the CLI verify server certificates by the same rules as a node.
 *
 * OpenSSL's defaults differ from those rules: here the subject's CN is ignored, and a trusted certificate need not be a
 * root.
 *
 * Source   RFC 9525, section 2. */
#ifndef NATTER_CLI_CLIENT_SERVER_TRUST_H
#define NATTER_CLI_CLIENT_SERVER_TRUST_H

#include "cli/base/command.h"

#include <openssl/types.h>

/* Applies the rules to a context of libcurl. */
void server_trust_apply(SSL_CTX *context);

/* Returns the process's context for NATS servers, with the TLS files of <options>; a CA file replaces the system's CAs.
 * With <rereads>, it loads the files again. The earlier ones remain in use if that fails, as in the middle of a
 * renewal. Returns nullptr and sets *problem if the first ones cannot be used. */
SSL_CTX *server_trust_context(const struct command_common *options, bool rereads,
                              const char **problem);

/* Prepares a client for a server whose certificate must contain <host>. Returns nullptr if memory runs out. */
SSL *server_trust_new_client(SSL_CTX *context, const char *host);

/* Writes why the last call on <ssl> has failed, with advice. Returns false if TLS is not the cause. */
bool server_trust_explain(const SSL *ssl, char *out, size_t size);

#endif
