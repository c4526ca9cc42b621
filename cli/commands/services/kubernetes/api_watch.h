/* api_watch: keeps a copy of one kind of Kubernetes object, of all namespaces.
 *
 *     GET PATH?limit=...&continue=...           lists the objects page by page; the copy changes after the last page
 *     GET PATH?watch=1&resourceVersion=...      streams the changes for one period, and is then repeated
 *
 * The API server ends each watch after its period, so a watch that lasts half as long again has gone silent. After a
 * failure the copy stays as it is, and the request is repeated. If the server no longer has the changes since the last
 * version (410 Gone), the objects are listed again. See https://kubernetes.io/docs/reference/using-api/api-concepts/.
 *
 * Threads   Each watch has a thread until the process ends. Hold <lock> to use the results.
 * Limits    A page or an event has at most 64 MiB. A longer one counts as a failure. */
#ifndef NATTER_CLI_COMMANDS_SERVICES_KUBERNETES_API_WATCH_H
#define NATTER_CLI_COMMANDS_SERVICES_KUBERNETES_API_WATCH_H

#include <jansson.h>
#include <pthread.h>
#include <stdint.h>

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
     * "NAMESPACE/NAME", and is never changed. Runs on the watch's thread. */
    json_t *(*reduce)(const json_t *object);

    /* The results. */
    pthread_mutex_t lock;
    json_t *objects; /* by "NAMESPACE/NAME"; nullptr until the first list is complete */
    json_t *changed; /* has a key for the "service" of each change, until the reader clears it */
    uint64_t confirmed_ns; /* when the server last ended a list or a watch properly */
    char error[200];       /* why the latest request has failed, in printable ASCII; or empty */
};

/* Set the members above the results first, and call curl_global_init(). <watch> must live as long as the process.
 * Failures of requests are reported on standard error. Returns false if the thread cannot be started. */
bool api_watch_start(struct api_watch *watch);

#endif
