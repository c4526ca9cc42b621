/* blocked: HTTP requests that wait until their answer changes (?index=&wait=).
 *
 *     blocked_add() --> waits in a group --the watch changes--> due --> answered
 *                                        --its time is over--> answered
 *
 * Equal requests of one user and zone form a group, which has one watch, and one answer for all of them.
 *
 * Ownership  Owns groups and watches. A reader is freed when it is answered, or its connection closes.
 * Threads    The loop's thread.
 * Cost       Nothing while no service changes. Otherwise one comparison for each group in that turn of the loop.
 * Limits     HTTP_LONG_WAITS_MAX readers. If there are users, each of them has at most half, and so have all callers
 *            without a login together. */
#ifndef NATTER_LOOKUPD_DISCOVERY_API_BLOCKED_H
#define NATTER_LOOKUPD_DISCOVERY_API_BLOCKED_H

#include "lib/net/http/server.h"
#include "lookupd/http/api.h"

struct blocked_group;

struct blocked_callbacks {
    /* Writes the present answer into <reply>, whose body is initialized. */
    void (*answer)(void *arg, const struct api_caller *caller, const struct http_request *request,
                   const struct http_exchange *exchange, struct api_reply *reply);
    void (*send)(const struct api_reply *reply, struct http_exchange *exchange);
    void *arg;
};

struct blocked {
    struct ev_loop *loop;
    const struct registry *registry;
    struct blocked_callbacks callbacks;
    struct table by_key;           /* the groups that wait */
    struct blocked_group *waiting; /* the same */
    struct {
        struct blocked_group *oldest;
        struct blocked_group *newest;
    } due;
    struct api_reply reply; /* for the oldest due group; status 0: not written yet */
    uint64_t changes;       /* of the directory, when the watches were last compared */
    size_t sent_bytes;      /* in this turn */
    uint32_t count;         /* of readers */
};

void blocked_init(struct blocked *blocked, struct ev_loop *loop, const struct registry *registry,
                  const struct blocked_callbacks *callbacks);

/* Postpones the answer, and takes over reply->watch. <zone> is the caller's, or NULL. False at a limit, or if memory
 * runs out; then answer now. */
bool blocked_add(struct blocked *blocked, const struct api_caller *caller, const char *zone,
                 const struct http_request *request, const struct api_reply *reply,
                 struct http_exchange *exchange);

/* Call this at the end of each turn of the loop. Answers some of the readers whose answers have changed. True if more
 * are due; then the loop must not sleep. */
bool blocked_turn(struct blocked *blocked);

/* Answers all readers now, and frees everything. Call it before the users change: groups point to them. */
void blocked_answer_all(struct blocked *blocked);

#endif
