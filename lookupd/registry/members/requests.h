/* requests: asks nodes and their microservices, and waits for the answers.
 *
 *     requests_send(a, "$SYS", "$SYS.REQ.SERVER.<id>.VARZ")      --->  node a
 *     answered(json)                                             <---  RMSG $SYS $SYS._INBOX.<own id>.<token>
 *
 * Only the node that was asked can answer. A microservice is asked in its account, through a node that it is connected
 * to. The answer goes to an inbox that lasts as long as the node is registered. Only those who receive the request
 * know its token. A natter node first says which client runs the instance.
 *
 * Ownership  Owns the requests that wait for an answer.
 * Threads    The registry's thread.
 * Limits     REQUESTS_MAX wait at a time, each for REQUESTS_WAIT_NS. An answer has at most SERVER_SESSION_ANSWER_MAX
 *            bytes. */
#ifndef NATTER_LOOKUPD_REGISTRY_MEMBERS_REQUESTS_H
#define NATTER_LOOKUPD_REGISTRY_MEMBERS_REQUESTS_H

#include "lib/base/bytes.h"
#include "lib/base/table.h"

#include <stdbool.h>
#include <stdint.h>

struct event;
struct member;
struct registry;
struct server_session;

#define REQUESTS_MAX 100000 /* more than the instances of services can take */
#define REQUESTS_WAIT_NS (UINT64_C(2) * 1000 * 1000 * 1000)

/* Receives the payload of the answer, or <json> with data NULL if none came in time. Called exactly once for each
 * request, by server_session_input() or registry_tick(). It may send and cancel requests, but not free a session. */
typedef void request_answered_fn(void *arg, uint32_t tag, struct bytes json);

#define REQUEST_CLIENT_IP_MAX 45 /* bytes */

/* The client that runs a microservice, as its node reports it. The texts are valid during the call. */
struct request_client {
    /* Permissions keep it from answering, so the request ends now, without an answer. */
    bool is_denied;
    uint64_t user;     /* a hash of its name; 0: it has none */
    uint64_t cid;      /* 0: the client is not known, and the texts are empty */
    struct bytes ip;   /* at most REQUEST_CLIENT_IP_MAX bytes */
    struct bytes name; /* chosen by the client; at most SERVER_INFO_CLIENT_NAME_MAX bytes */
};

/* Called once before request_answered_fn, unless the server sends nothing at all. It may cancel requests, but not free
 * a session. */
typedef void request_introduced_fn(void *arg, const struct request_client *client);

struct request {
    struct request *older;
    struct request *newer;
    uint64_t token;
    struct member *member; /* NULL: it has left */
    uint64_t due_ns;
    request_answered_fn *answered; /* NULL: cancelled */
    request_introduced_fn *introduced;
    void *arg;
    uint32_t tag;
    bool is_introduced;
    bool is_at_leaf;
    uint32_t account_len;
    char account[]; /* empty: the system account, or the request was cancelled */
};

struct requests {
    struct request *oldest;
    struct request *newest;
    struct table by_token;
};

struct request_text {
    struct bytes account;
    struct bytes subject;
    const char *payload;
    request_introduced_fn *introduced; /* for $SRV.STATS and $SRV.INFO; may be NULL */
};

/* Sends a request to <member>. <arg> and <tag> are passed to <answered>. False if there are too many requests, or
 * memory runs out; then <answered> is not called. */
bool requests_send(struct registry *registry, struct member *member,
                   const struct request_text *text, request_answered_fn *answered, void *arg,
                   uint32_t tag);

/* The same for $SYS.REQ.SERVER.<id>.<what> in the system account. <what> is a name such as "CONNZ". */
bool requests_send_to_node(struct registry *registry, struct member *member, const char *what,
                           const char *payload, request_answered_fn *answered, void *arg,
                           uint32_t tag);

/* From now on, no answer is passed to <arg>. Takes time in proportion to the number of requests. */
void requests_cancel(struct registry *registry, const void *arg);

/* Ends one request at once, without passing on an answer or a client. */
void requests_drop(struct registry *registry, struct request *request);

/* --- for the registry's other modules --------------------------------------------------------- */

/* Takes a message from a server if it answers one of the requests. */
bool requests_receive(struct server_session *session, struct bytes account,
                      const struct event *message);

void requests_member_left(struct registry *registry, const struct member *member);
void requests_tick(struct registry *registry);
uint64_t requests_next_due(const struct registry *registry);
void requests_fini(struct registry *registry); /* passes on no answers */
void requests_check(const struct requests *requests);

#endif
