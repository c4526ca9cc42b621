/* request: one request to a monitoring endpoint, and helpers for all endpoints.
 *
 * Functions that read a parameter return false if it is invalid. The response is then already an error 400, as in
 * nats-server, and the handler returns at once.
 *
 * A document that may take longer than a millisecond is written in steps. Between two steps the shards serve their
 * connections:
 *
 *     connz_write()              reads the parameters, and calls request_visit(request, ALL_SHARDS, collect, select)
 *     collect(), collect() ...   on each shard, until it returns true there
 *     select()                   continues the document, perhaps by further steps
 *
 * So clients and subscriptions come and go while a document is written. walk.h finds them nevertheless.
 *
 * Ownership  monitor_begin() creates a request, and its caller frees it. It owns its response and its state.
 * Threads    main thread, except request_step_fn
 * Memory     The response's buffer remembers that memory ran out, and request_complete() then makes it an error.
 * Limits     A step ends at the deadline of all steps of a shard (step.h). */
#ifndef NATTER_NODE_MONITOR_REQUEST_H
#define NATTER_NODE_MONITOR_REQUEST_H

#include "lib/json/doc.h"
#include "lib/net/http/message.h"
#include "node/broker/shard/shard.h"
#include "node/monitor/endpoints.h"

struct request;

/* Writes a document, or what follows after some steps. */
typedef void endpoint_fn(struct request *request);

/* Does a part of the work on request->visited. Runs on that shard's thread, between two turns of its loop. Returns true
 * if there is no more to do there. */
typedef bool request_step_fn(struct request *request);

/* Appends what the document says about one account. */
typedef void request_account_fn(struct request *request, struct account *account);

/* Requests in steps wait for each other only if they are of the same class. */
enum request_class : uint8_t { REQUEST_DOCUMENT, REQUEST_CHECK, REQUEST_METRICS };

struct request {
    const struct monitor_callbacks *callbacks;
    struct monitor_facts facts; /* without <options> once there are steps: a reload frees them */
    const struct http_request *http; /* NULL once there are steps, so read all parameters first */
    const struct module *module;     /* that has the endpoint; or NULL */
    struct monitor_reply reply;
    struct doc doc; /* writes to the body of <reply> */
    enum request_class class;
    bool takes_parts;   /* its owner can send the body in parts */
    bool has_part;      /* see request_offer_part() */
    bool is_for_others; /* in the system account: send no answer, since another server does */

    void *state; /* for steps: request_make_state() */
    void (*fini_state)(void *state);
    request_step_fn *step; /* NULL: the document is complete */
    endpoint_fn *next;
    request_account_fn *put_account; /* these two: see request_list_accounts() */
    struct account *account;
    unsigned shard; /* where the next step runs */
    unsigned shard_count;
    struct shard *visited; /* during a step */
    uint64_t took_ns;      /* the last step */
    struct monitor_visit visit;
    bool is_busy; /* a step is under way */
    bool is_abandoned;
    void (*stepped)(void *arg);
    void *arg;
};

/* Replaces the response by an error 400 with this text, and returns false. */
__attribute__((format(printf, 2, 3))) bool request_refuse(struct request *request,
                                                          const char *format, ...);

/* Replaces the response by an error 503: it would be too large, or memory ran out. */
void request_give_up(struct request *request);

/* --- parameters: all return false after request_refuse() ---------------------------------------- */

/* 0 if it is missing or empty. */
bool request_number(struct request *request, const char *name, int64_t *out);

/* Accepts the words that Go accepts: 1, t, true, 0, f, false ... False if it is missing or empty. */
bool request_flag(struct request *request, const char *name, bool *out);

/* "" if it is missing. */
bool request_text(struct request *request, const char *name, char *out, size_t size);

/* --- documents ---------------------------------------------------------------------------------- */

/* The default and highest number of items on a page. */
#define REQUEST_LIMIT_MAX 1024

/* The part of the results to show. */
struct extent {
    uint64_t offset;
    uint64_t limit;
};

/* Reads "offset" and "limit". */
bool request_extent(struct request *request, struct extent *out);

/* Reads "subs": false, true or "detail". */
enum subscription_detail { SUBSCRIPTIONS_COUNTED, SUBSCRIPTIONS_NAMED, SUBSCRIPTIONS_DETAILED };
bool request_detail(struct request *request, enum subscription_detail *out);

/* Opens the document and writes the server id and the time. */
void request_begin(struct request *request);
void request_end(struct request *request);

/* Closes the open list, and then the document. */
void request_end_list(struct request *request);

/* --- steps -------------------------------------------------------------------------------------- */

/* Allocates <size> bytes of zeros for what the steps need to know. fini() frees what they point to, before they are
 * freed. NULL when out of memory; the response is then an error. */
void *request_make_state(struct request *request, size_t size, void (*fini)(void *state));

/* The shards on which a stage of a document runs. */
enum request_shards { HOME_SHARD, ALL_SHARDS };
/* Schedules the next stage of the document, which begins after the caller has returned. It calls step() on the home
 * shard, or on one shard after another, until step() returns true there. Then it calls next() on the main thread. If
 * the response becomes too large, the document ends early. */
void request_visit(struct request *request, enum request_shards shards, request_step_fn *step,
                   endpoint_fn *next);

/* A stage on the home shard, which calls put() for each account, and offers parts in between. */
void request_list_accounts(struct request *request, request_account_fn *put, endpoint_fn *next);

/* Counts work for the running step, so that the shard knows when to read its clock (step.h). Count 1 for a small
 * item, such as a subscription, and STEP_VISITS_PER_OPERATION for writing a whole connection or account. */
static inline void request_count(struct request *request, uint64_t visits)
{
    step_count(request->visited, visits);
}

/* Whether the step has to end. Never true before it has counted something. */
static inline bool request_must_pause(const struct request *request)
{
    return step_is_over(request->visited, 0);
}

/* Call this in a step when the body so far is final, so that no doc_cut() will change it. If it returns true, end the
 * step: the owner sends the body and empties it. So the document can have any length. */
static inline bool request_offer_part(struct request *request)
{
    constexpr size_t part_bytes = 64 << 10;

    request->has_part = request->takes_parts && request->reply.body.len >= part_bytes;
    return request->has_part;
}

/* --- for the owner of a request ----------------------------------------------------------------- */

static inline bool request_is_complete(const struct request *request)
{
    return request->step == NULL;
}

/* Does the next step of an incomplete document soon, and then calls stepped(). */
void request_continue(struct request *request, void (*stepped)(void *arg), void *arg);

/* Completes the response if all steps are done. */
void request_complete(struct request *request);

/* Frees it, also while a step is under way: stepped() is then not called any more. Ignores NULL. */
void request_free(struct request *request);

#endif
