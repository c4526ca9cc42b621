/* message_trace: the event in which one server tells what it did with a traced message (docs/reference/protocol.md,
 * "Message traces").
 *
 *     {"server":{...},"request":{"header":{...},"msgsize":48},"hops":1,"events":[{"type":"in",...},{"type":"eg",...}]}
 *
 * A message may pass several shards of a node, but the node sends one event. So each shard adds its entries to the same
 * trace, and the last one that releases it publishes the event.
 *
 * Ownership  Counts references. Copies all strings.
 * Threads    Any that holds a reference, without a lock.
 * Limits     MESSAGE_TRACE_BYTES_MAX for the entries; further ones are only counted, as "omitted".
 *            MESSAGE_TRACE_HEADER_BYTES of the message's own headers are repeated. */
#ifndef NATTER_LIB_NATS_MESSAGE_TRACE_H
#define NATTER_LIB_NATS_MESSAGE_TRACE_H

#include "lib/base/buffer.h"
#include "lib/nats/loss.h"
#include "lib/nats/server_event.h"

#include <stdatomic.h>

#define MESSAGE_TRACE_BYTES_MAX ((size_t)128 << 10)
#define MESSAGE_TRACE_HEADER_BYTES 2048
#define MESSAGE_TRACE_HOP_MAX 64 /* length of a hop's number: "2.1" */

/* Reasons why a message ends that are no loss. The others are in loss.h. */
#define TRACE_NO_SUBSCRIBER "no_subscriber"
#define TRACE_RECEIVE_DENIED "receive_denied"
#define TRACE_NO_ECHO "no_echo"
#define TRACE_CLOSED "closed"
#define TRACE_NOT_TRACED "not_traced"

enum trace_step {
    TRACE_INGRESS,        /* it has arrived from a connection */
    TRACE_MAPPING,        /* a subject mapping has changed the subject */
    TRACE_SERVICE_IMPORT, /* it goes to another account as a request, or as a response */
    TRACE_STREAM_EXPORT,  /* it goes to an account that imports it as a stream */
    TRACE_EGRESS,         /* it leaves by a connection, unless there is an error */
    TRACE_MEMBER          /* natter only: a member of a queue group that could have been chosen */
};

/* Kinds of connections, with the numbers of nats-server. */
enum trace_kind { TRACE_CLIENT = 0, TRACE_ROUTE = 1, TRACE_SYSTEM = 3, TRACE_LEAF = 4 };

/* Strings that are empty and numbers that are 0 are left out. */
struct trace_entry {
    enum trace_step step;
    uint64_t wall_ns;
    enum trace_kind kind; /* this and the next two describe a connection */
    uint64_t cid;
    struct bytes name;
    struct bytes account;
    struct bytes subject; /* as it has arrived */
    struct bytes from;    /* subjects before and after a mapping or an import */
    struct bytes to;
    struct bytes hop;
    struct bytes pattern; /* of the subscription */
    struct bytes queue;
    struct bytes error;
    /* natter only */
    struct bytes user;    /* the name of a receiver that is an end user */
    struct bytes reason;  /* a name from loss.h, or from the list above */
    struct bytes rule;    /* the entry of the permissions that has decided */
    struct bytes outcome; /* what a feature of the node does with the message, in words */
    uint64_t pending;     /* bytes that wait for the connection */
    uint64_t dropped;     /* messages of the account so far, because such connections were full */
    uint64_t count;       /* members of the queue group behind another server */
    bool is_hidden;       /* the other account does not allow tracing */
    bool is_store;        /* the receiver is the node's store of last values, and no subscriber */
};

struct account;
struct trace_text;

struct message_trace {
    struct account *account; /* where the message has arrived */
    struct bytes dest;       /* the subject for the event */
    struct bytes hop;        /* of the message; may be empty */
    bool is_only;
    bool has_no_routes;     /* this server; set it before the event is written */
    uint32_t hops;          /* copies for other servers; only one thread sends these */
    const char *verdict;    /* on the message of a client, unless it is accepted; a constant text */
    _Atomic enum loss loss; /* set it if the message is lost elsewhere than on its way out */

    /* private */
    _Atomic uint32_t refs;
    _Atomic int64_t room; /* bytes */
    _Atomic uint32_t omitted;
    _Atomic bool has_receiver;
    _Atomic(struct trace_text *) last;
    bool is_refused;
    struct buffer head; /* from "request" to the first entry, which is not closed */
    char names[];
};

/* The traced message. */
struct trace_request {
    struct account *account;
    struct bytes headers; /* the whole block: see trace_headers.h */
    size_t size;          /* with the payload */
    size_t event_max;     /* the event leaves out entries to stay below this size */
};

/* Returns a trace with one reference. <ingress> is its first entry. NULL when out of memory. */
struct message_trace *message_trace_new(const struct trace_request *request,
                                        const struct trace_entry *ingress);

static inline void message_trace_ref(struct message_trace *trace)
{
    atomic_fetch_add(&trace->refs, 1);
}

/* Gives up a reference. True if it was the last one: then call message_trace_free(). */
static inline bool message_trace_unref(struct message_trace *trace)
{
    return atomic_fetch_sub(&trace->refs, 1) == 1;
}

void message_trace_free(struct message_trace *trace);

/* Adds <error>, <reason> and <rule> to the first entry. Call it before other threads have references. Only the first
 * call counts. */
void message_trace_refuse(struct message_trace *trace, const struct trace_entry *why);

/* Adds "unrouted" to the first entry: the subject of the copy. Call it once at most, before other threads have
 * references. */
void message_trace_note_unrouted(struct message_trace *trace, struct bytes subject);

/* Adds an entry. Without room or memory it is omitted. */
void message_trace_add(struct message_trace *trace, const struct trace_entry *entry);

/* Returns the event as a text on the heap, after the last reference has gone. NULL when out of memory. */
char *message_trace_write(struct message_trace *trace, const struct event_source *source);

#endif
