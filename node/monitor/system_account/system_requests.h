/* system_requests: answers requests in the system account.
 *
 *     $SYS.REQ.SERVER.PING.<what>          all servers answer, unless the request has a filter (server_request.h)
 *     $SYS.REQ.SERVER.<id>.<what>          this one answers
 *     $SYS.REQ.ACCOUNT.<account>.<what>    all servers answer, about their clients in this account
 *
 * The tables in system_requests.c and system_endpoints.c list them.
 *
 * Answers can take long. So requests wait in a queue, and large answers are written in steps of about a millisecond,
 * between which other connections have their turn. Answers take at most a tenth of the time; then requests wait longer.
 * Commands such as DRAIN are served first, so many requests for endpoints do not delay them. Requests that come from
 * other accounts are served last, and these accounts take turns, step by step.
 *
 *     on_request() --> a queue --> on_due() --> begin_answer() --> steps, if it is a large document --> send_answer()
 *
 * Owns      the waiting requests.
 * Threads   the home shard's.
 * Limits    SYSTEM_REQUESTS_MAX and SYSTEM_REQUESTS_BYTES_MAX in each queue, and a tenth of both for each other
 *           account. Further ones get no answer. Neither do those that wait longer than SYSTEM_REQUEST_WAIT_NS, except
 *           commands. Each queue has at most SYSTEM_ANSWERS_MAX unfinished answers. */
#ifndef NATTER_NODE_MONITOR_SYSTEM_ACCOUNT_SYSTEM_REQUESTS_H
#define NATTER_NODE_MONITOR_SYSTEM_ACCOUNT_SYSTEM_REQUESTS_H

#include "lib/base/buffer.h"
#include "node/broker/account/account.h"
#include "node/broker/api/deadline.h"

#include <stdbool.h>
#include <stdint.h>

struct request;
struct system_account;
struct waiting_request;

/* Room for "$SYS.ACCOUNT.<account>.SERVER.CONNS". */
#define SYSTEM_SUBJECT_SIZE 320

#define SYSTEM_REQUESTS_MAX 1000
#define SYSTEM_REQUESTS_BYTES_MAX ((size_t)1 << 20)
#define SYSTEM_ANSWERS_MAX 4
#define SYSTEM_REQUEST_PATTERNS 4

/* Tools of NATS wait for an answer this long. Later ones would only delay the answers to others. */
#define SYSTEM_REQUEST_WAIT_NS (UINT64_C(5) * 1000 * 1000 * 1000)

/* Answers have at most this size. They may exceed max_payload. */
#define SYSTEM_ANSWER_BYTES_MAX ((size_t)8 << 20)

struct system_question {
    const char *name;     /* "CONNZ" */
    struct bytes account; /* $SYS.REQ.ACCOUNT.<account>.<name>; empty: about the whole server */
    struct bytes options; /* JSON, or empty */
};

struct system_answer {
    struct buffer data; /* JSON; empty: there is none */
    int error;          /* 0: none; 400: the request is invalid; 500: it cannot be answered */
    char text[512];     /* of the error */
    bool is_silent;     /* send no answer */
    uint64_t took_ns;   /* the last step */
    struct request *unfinished; /* its document; NULL: the answer is complete */
};

/* The next request comes from the first of these that has one. */
enum { COMMAND_QUEUE, SYSTEM_QUEUE, ACCOUNT_QUEUE, REQUEST_QUEUES };

/* The part of a queue that belongs to one account. Its requests are answered in their order. */
struct request_share {
    uint32_t count;
    size_t bytes;
    uint64_t last_step; /* the value of system_requests.steps when it was last served */
};

struct request_queue {
    struct waiting_request *oldest;
    struct waiting_request *newest;
    uint32_t count;
    size_t bytes;
    uint32_t unfinished;       /* requests whose answer has begun */
    struct request_share only; /* the share of all requests that have no account's share */
};

struct system_requests {
    struct deadline deadline; /* answers the next request */
    struct request_queue queues[REQUEST_QUEUES];
    bool is_stepping;       /* a shard writes a part of an answer */
    uint64_t steps;         /* of all answers so far */
    uint64_t paid_until_ns; /* the end of the pause that earlier answers have earned: see pay() */
    struct node_subscription subs[SYSTEM_REQUEST_PATTERNS];
    char own_pattern[SYSTEM_SUBJECT_SIZE]; /* the one with this node's id */
};

void system_requests_open(struct system_account *system);
void system_requests_close(struct system_account *system);

/* Answers the RELOAD requests that have waited for the reload <number>. */
void system_requests_reloaded(struct system_account *system, uint64_t number, bool is_refused);

#endif
