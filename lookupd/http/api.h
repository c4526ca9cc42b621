/* api: finds the route of an HTTP request, checks the caller, and lets the route's module answer.
 *
 * A request comes in as plain data; a status and a body go out. docs/reference/lookupd-api.md describes every
 * path and its JSON. For /events, the caller has to write the stream.
 *
 * Threads   The registry's thread. */
#ifndef NATTER_LOOKUPD_HTTP_API_H
#define NATTER_LOOKUPD_HTTP_API_H

#include "lib/base/buffer.h"
#include "lib/net/http/message.h"
#include "lib/net/tls/report.h"
#include "lookupd/http/caller.h"
#include "lookupd/registry/members/registry.h"

#define API_ANSWER_MAX ((size_t)16 << 20)
#define API_LIMIT_USUAL 100
#define API_LIMIT_MAX 1000
/* Requests that wait for nodes at the same time. Further ones get 503. Callers without a login use at most half, if
 * there are users: so they do not lock out the others. */
#define API_LATER_MAX 32
/* How long /readyz reports "starting": nodes need this time to register, and longer if they have to look up the
 * daemon's address first. */
#define API_SETTLING_NS (UINT64_C(2) * 1000 * 1000 * 1000)
#define API_SETTLING_ALONE_NS (UINT64_C(12) * 1000 * 1000 * 1000) /* while there is no node */

#define API_RETRY_AFTER "Retry-After: 1\r\n" /* for a 503 that is over soon */

/* The state of the process, for /readyz and /metrics. */
struct api_process {
    bool is_stopping;
    bool lacks_answers;     /* it would refuse each lookup of a service */
    bool lacks_dns_answers; /* it serves DNS, but would answer each query with SERVFAIL */
    bool is_reload_refused; /* the configuration file is invalid */
    uint64_t reloads_refused;
    uint64_t reload_refused_wall_ns; /* the last time */
};

struct api_call;
struct problems;

typedef void api_function(struct api_call *call);

/* How far a route serves a user who is limited to accounts. test_api_limited.c tries each one. */
enum reach {
    WHOLE_CLUSTER, /* It may show something of any account, so such users are refused. */
    ONE_ACCOUNT,   /* It shows only the account of call_account(), which must be the user's. */
    OWN_ACCOUNTS,  /* It leaves out the accounts that caller_may_see() refuses. */
    NO_ACCOUNT     /* It shows nothing that belongs to an account. */
};

/* Probes of other programs may add parameters, and must not fail for that. */
#define ANY_PARAMETERS NULL
#define PAGED " limit offset"

struct api_route {
    enum http_method method; /* HTTP_GET includes HEAD */
    enum api_role role;      /* the caller needs it */
    const char *path;        /* '*' matches one component, which becomes the call's name */
    api_function *answer;
    enum reach reach;
    const char *parameters; /* their names, separated by spaces; others get 400 */
};

/* A module's part of the HTTP API. All members but the first may be NULL. */
struct api_module {
    const struct api_route *routes; /* the last one has no path */
    const char *prefix;             /* other requests whose path begins so go to <answer_unknown> */
    api_function *answer_unknown;
    api_function *put_metrics;                        /* appends to /metrics */
    void (*find_problems)(struct problems *problems); /* for /problems */
};

/* Figures that only the runtime knows, for /info and /metrics. */
struct api_facts {
    const struct api_module *const *modules; /* ends with NULL */
    unsigned route_port, http_port;          /* 0: not open */
    uint64_t http_answers[6];                /* by status / 100 */
    uint32_t http_connections;
    uint32_t http_streams;
    uint32_t http_blocked;
    uint32_t later_count; /* requests that wait for api_later_is_ready() */
    uint64_t resident_bytes;
    struct tls_report certificates;
    struct api_process process;
    const char *caller_zone;   /* by its address and the option "zones"; NULL: none */
    bool has_blocked;          /* The request has waited for a change, and must be answered now. */
    bool is_caller_remote;     /* its address is no loopback address */
    const char *allowed_hosts; /* see origin_host_is_known() */
};

/* The events that a reader of /events has asked for. */
struct event_filter {
    char cluster[256]; /* "" for all */
    char account[256]; /* "*" for all; events that concern all accounts are always included */
};

/* An answer that has to wait for nodes or microservices. Belongs to the runtime until api_later_free(). */
struct api_later;

/* The answer that a blocking request knows. Belongs to the runtime, which calls free() on it. */
struct api_watch;

struct api_reply {
    int status;
    const char *content_type;
    const char *allow;        /* for status 405, otherwise NULL */
    const char *authenticate; /* for status 401, otherwise NULL */
    bool is_action;           /* The request was to change something. Log it. */
    struct buffer body;       /* initialized and freed by the caller */
    bool is_events;         /* A valid GET /events: stream events, beginning with number <next>. */
    bool begins_with_reset; /* the requested position is no longer known */
    uint64_t next;
    struct event_filter wish;
    bool is_relayed; /* A node answers: see lookupd/console/relay. <status> is only for the log. */
    /* If set, there is no answer yet: wait for api_later_is_ready(). */
    struct api_later *later;
    /* If set, there is no answer yet. Ask again with <has_blocked> after api_watch_has_changed(), or <wait_seconds>. */
    struct api_watch *watch;
    double wait_seconds;
    /* If set, <body> is only the beginning. Call this with <part> for the rest, until it returns false. */
    bool (*put_part)(const struct registry *registry, unsigned *part, struct buffer *out);
    unsigned part;
    bool is_last;     /* close the connection afterwards */
    char fields[128]; /* more header lines, each with CR LF */
};

/* Returns the role that a request needs. With ROLE_NONE, nobody has to find out who the caller is. */
enum api_role api_needed_role(const struct api_module *const *modules,
                              const struct http_request *request);

/* Answers the request, or refuses it if <caller> may not send it. Web pages of other servers may not change anything,
 * even with the password of an operator (lib/net/http/origin.h). */
void api_answer(struct registry *registry, const struct api_facts *facts,
                const struct api_caller *caller, const struct http_request *request,
                struct api_reply *reply);

/* Becomes true within a few seconds, in a turn of the loop in which servers sent something or registry_tick() ran. */
bool api_later_is_ready(const struct api_later *later);

/* Answers the request that <later> belongs to. */
void api_answer_later(struct registry *registry, const struct api_facts *facts,
                      const struct http_request *request, struct api_later *later,
                      struct api_reply *reply);

void api_later_free(struct api_later *later);

#endif
