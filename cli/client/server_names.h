/* server_names: which names in the certificate of a server count.
 *
 * libnats, libcurl and cli/load check certificates with OpenSSL. All three would also find the host in the subject's
 * CN, which nodes and nats-server ignore. libnats has no option against that. So this module adds a check to each TLS
 * context that the process creates.
 *
 * Source   RFC 9525, section 2. */
#ifndef NATTER_CLI_CLIENT_SERVER_NAMES_H
#define NATTER_CLI_CLIENT_SERVER_NAMES_H

#include <stdbool.h>

/* From now on, only alternative names count. Call it once, before any other thread starts. False if memory runs out. */
bool server_names_ignore_subject(void);

#endif
