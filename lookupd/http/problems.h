/* problems: the list for /problems, to which each module adds.
 *
 * Threads   The registry's thread. */
#ifndef NATTER_LOOKUPD_HTTP_PROBLEMS_H
#define NATTER_LOOKUPD_HTTP_PROBLEMS_H

#include "lookupd/http/api.h"

#define PROBLEM_CLIENTS_MAX 3

enum severity { CRITICAL, WARNING, SEVERITIES };

struct problems {
    const struct registry *registry;
    struct buffer texts[SEVERITIES]; /* JSON objects */
    uint32_t count;
};

struct problem {
    enum severity severity;
    const char *kind;
    const char *node; /* its name */
    const char *node_id;
    uint64_t since_wall_ns;
    const struct incident *clients[PROBLEM_CLIENTS_MAX]; /* the latest first; then NULL */
    struct bytes service;                                /* its name, or empty; with the next one */
    struct bytes account;
    struct bytes cluster; /* of the node or the service */
};

/* Adds a problem with a human-readable text. Ignores those beyond API_LIMIT_MAX. */
__attribute__((format(printf, 3, 4))) void
problems_add(struct problems *problems, struct problem problem, const char *format, ...);

#endif
