/* server_trust: makes the CLI verify server certificates by the same rules as a node.
 *
 * libnats, libcurl and cli/load check certificates with OpenSSL, whose defaults differ from those rules. libnats has no
 * options for them and hides its TLS context, so this module hooks into each context that the process creates.
 *
 * Source   RFC 9525, section 2. */
#ifndef NATTER_CLI_CLIENT_SERVER_TRUST_H
#define NATTER_CLI_CLIENT_SERVER_TRUST_H

#include "cli/base/command.h"

#include <nats/nats.h>
#include <stdbool.h>

/* From now on, the subject's CN is ignored, and a trusted certificate need not be a root. Call it once, before any
 * other thread starts. Returns false if memory runs out. */
bool server_trust_init(void);

/* Requires TLS, and trusts only the certificates in the PEM file <ca_file>. libnats by itself would add them to the
 * system's CAs. <options> must have no TLS settings yet. Any thread may call it. Returns the error of libnats. */
natsStatus server_trust_only(natsOptions *options, const char *ca_file);

/* Makes each handshake read the CA file, the certificate and the key of <common> again, since libnats reconnects with
 * the ones that it has loaded first. Those remain in use if a file is invalid, as in the middle of a renewal. Applies
 * to the natsOptions for which the main thread has just enabled TLS. The file names must never be freed. */
void server_trust_reread_files(const struct command_common *common);

#endif
