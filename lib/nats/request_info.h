/* request_info: describes the client behind a request that came from another account.
 *
 * The service receives it in a header:
 *
 *     Nats-Request-Info: {"acc":"WEB","rtt":150637127}
 *
 * Ownership  Borrows its strings.
 * Threads    One at a time.
 * Cost       One or two microseconds and some allocations, for each request between accounts. */
#ifndef NATTER_LIB_NATS_REQUEST_INFO_H
#define NATTER_LIB_NATS_REQUEST_INFO_H

#include "lib/base/buffer.h"

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#define REQUEST_INFO_HEADER "Nats-Request-Info"

/* In operator mode, this is shown of a user's token. nats-server also shows the token, but a bearer token is a secret.
 * Each member may be NULL. */
struct user_labels {
    const char *name;
    const char *issuer_key;
    const json_t *tags; /* a list of texts */
};

/* Writes "issuer_key", "name_tag" and "tags", unless they are empty. */
void user_labels_put(struct buffer *out, const struct user_labels *labels, const char *name_tag);

/* Fields that are NULL, empty or 0 are left out. */
struct request_info {
    uint64_t started_wall_ns; /* time when the client connected */
    const char *host;         /* the client's address */
    uint64_t id;
    const char *account;
    const char *service; /* the account that forwarded the request, if it came from another one */
    const char *user;
    const char *name;
    const char *lang;
    const char *version;
    uint64_t rtt_ns;
    const char *server;
    const char *cluster;
    struct user_labels labels;
    const char *kind;
    const char *client_type;
};

/* Returns the JSON on the heap. NULL when memory is out or a string is not UTF-8. */
char *request_info_write(const struct request_info *info);

#endif
