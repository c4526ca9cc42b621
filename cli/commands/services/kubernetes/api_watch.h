/* api_watch: keeps a copy of one kind of Kubernetes object, of all namespaces.
 *
 *     GET PATH?limit=...&continue=...           lists the objects page by page; the copy changes after the last page
 *     GET PATH?watch=1&resourceVersion=...      streams the changes for one period, and is then repeated
 *
 * The API server ends each watch after its period, so a watch that lasts half as long again has gone silent. After a
 * failure the copy stays as it is, until the objects have been listed again. They are also listed after any watch has
 * needed a new connection, and every few minutes: a server whose etcd was restored from a backup accepts a watch from a
 * version that it has not reached, and sends nothing.
 * See https://kubernetes.io/docs/reference/using-api/api-concepts/.
 *
 * Limits    A page or an event has at most 64 MiB. A longer one counts as a failure. */
#ifndef NATTER_CLI_COMMANDS_SERVICES_KUBERNETES_API_WATCH_H
#define NATTER_CLI_COMMANDS_SERVICES_KUBERNETES_API_WATCH_H

#include "cli/base/loop.h"
#include "cli/query/transfer.h"

#include <jansson.h>

struct api_server {
    const char *url;
    const char *ca_file;    /* nullptr: the system's CAs */
    const char *token_file; /* is read for each request; nullptr: none */
    int64_t period_ms;      /* whole seconds */
};

struct api_watch {
    const struct api_server *server;
    const char *path;     /* such as "/api/v1/services" */
    const char *selector; /* of labels */
    /* Returns what to keep of an object, or nullptr to ignore it. The result is an object whose "service" is
     * "NAMESPACE/NAME", and is never changed. */
    json_t *(*reduce)(const json_t *object);

    /* The results. */
    json_t *objects; /* by "NAMESPACE/NAME"; nullptr until the first list is complete */
    json_t *changed; /* has a key for the "service" of each change, until the reader clears it */
    uint64_t confirmed_ns; /* when the server last ended a list or a watch properly */
    char error[200];       /* why the latest request has failed, in printable ASCII; or empty */

    /* The rest is for api_watch.c. */
    struct transfer transfer; /* its body is a page, an error, or the incomplete line of a watch */
    size_t scanned_bytes;     /* of that line */
    json_t *listed;           /* the pages so far; nullptr: it is not listing */
    char version[128];        /* the resourceVersion of the copy; empty: it must be listed */
    uint64_t listed_ns;       /* when its last list was complete */
    char failure[200];        /* of the current attempt */
    uint64_t start_ns;        /* of that attempt */
    uint64_t backoff_ms;
    ev_timer timer;
};

/* Set the members above the results first. <watch> must not move until api_watch_stop(), which keeps <objects>.
 * Failures of requests are reported on standard error. */
void api_watch_start(struct api_watch *watch);
void api_watch_stop(struct api_watch *watch);

#endif
