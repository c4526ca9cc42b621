/* tracing: follows a message that asks for a trace (lib/nats/trace_headers.h), and reports what happens to it.
 *
 * The header Nats-Trace-Dest names the *destination*: the subject to which each server on the way publishes one JSON
 * *event*, with an *entry* for each thing that it has done with the message. With Nats-Trace-Only, the message takes
 * its way but reaches no client. Each copy for another server gets a *hop* header, such as "1.2" for the second copy
 * that the server behind hop 1 has sent, so that a tool can join the events into a tree.
 *
 * The parsers mark such a message as EVENT_TRACED. It is delivered alone, by the same code as any other, while
 * shard->trace is set. That code calls the functions here, which add entries to the trace. Records for other shards
 * take the trace with them.
 *
 *     tracing_begin()
 *         tracing_note_mapping(), tracing_note_denial()     on its way in
 *         tracing_note_subscriber()                         each subscription that it reaches
 *         tracing_send_to_server()                          each other node, leaf node or hub
 *         tracing_publish_across()                          each service in another account
 *         tracing_note_others()                             subscriptions that match, but may not receive it
 *     tracing_end()                                         the last shard publishes the event
 *
 * If the message is lost on the way, the trace has the reason: shard->traced_loss.
 *
 * A trace shows nothing of another account, unless its export or import has allow_trace.
 *
 * Threads   the shard's.
 * Cost      Other messages pay one branch for each batch and receiver. */
#ifndef NATTER_NODE_BROKER_DELIVERY_TRACING_H
#define NATTER_NODE_BROKER_DELIVERY_TRACING_H

#include "lib/nats/message_trace.h"
#include "lib/nats/parser.h"
#include "node/broker/api/verdict.h"
#include "node/broker/shard/shard.h"

/* A message with larger headers is not traced. Each server on its way would have to read them several times. */
#define TRACING_HEADER_BYTES_MAX ((size_t)64 << 10)

/* tracing_note_others() looks at this many subscriptions at most, and at this much of the permissions of leaf nodes. */
#define TRACING_OTHERS_MAX 500
#define TRACING_LISTED_BYTES_MAX ((size_t)128 << 10)

/* A shard's state while it traces a message. */
struct tracing {
    size_t copied_bytes; /* for other servers */
    size_t copied_header_bytes;
    char *copy; /* the current message with other headers, or NULL */
};

/* Delivers the current batch, and begins to trace *<e>, which <from> has sent in <account>. If it cannot be traced, it
 * loses its destination, so that no other server traces it. False: drop it, since it was not meant to be delivered.
 * Call tracing_end() in any case. A client's permission for the destination is not checked here. */
bool tracing_begin(struct peer *from, struct account *account, struct event *e);

/* Delivers the current batch, and ends this shard's part of the trace, if there is one. */
void tracing_end(struct shard *shard);

/* Whether the current message has Nats-Trace-Only, and so must reach no client. */
static inline bool tracing_is_only(const struct shard *shard)
{
    return shard->trace != NULL && shard->trace->is_only;
}

/* The next functions do nothing without shard->trace. */

/* A mapping has changed the subject to <to>. */
void tracing_note_mapping(struct shard *shard, struct bytes to);

/* The client is denied the message: "Permissions Violation for <what> "<name>"". */
void tracing_note_denial(struct client *c, const char *what, struct bytes name);

/* The verdict on a client's message. */
void tracing_note_verdict(struct shard *shard, struct verdict verdict);

/* The node itself receives the message. False if it must not, since the message is only a trace. */
bool tracing_note_node(struct shard *shard);

/* The same for the store, and only with a trace. <refusal> says why the message is not stored, or is NULL. */
void tracing_note_store(struct shard *shard, const char *refusal);

/* Lists the subscriptions to <subject> that may not receive the message, and the members of queue groups. */
void tracing_note_others(struct shard *shard, const struct source *from, struct bytes subject);

/* The current batch, or a note, was delivered to <sub> as <subject>, or would have been. Needs shard->trace. */
void tracing_note_subscriber(struct shard *shard, const struct subscription *sub,
                             struct bytes subject);

/* Sends the current batch, which is the traced message, to another server by calling <send>: with a number for this hop
 * in its headers. <queues> are the groups that it names. Needs shard->trace, and the home shard. */
void tracing_send_to_server(struct shard *shard, struct peer *to, struct bytes queues,
                            void (*send)(struct shard *shard, const void *arg), const void *arg);

/* The same for a leaf node or hub in another account, which imports it as <subject>. The trace ends here, and the
 * message loses its destination: the other server would publish its event there, but in that account. */
void tracing_send_to_importer(struct shard *shard, struct peer *to, struct bytes subject,
                              void (*send)(struct shard *shard, const void *arg), const void *arg);

/* A message on its way into another account. */
struct trace_crossing {
    struct bytes subject; /* in the account that it leaves */
    bool allows_trace;    /* the other account does */
};

/* Calls delivery_publish_at_once() for a message from another account. All such messages must come here: other servers
 * would otherwise send events to the sender's destination, but in this account. */
uint32_t tracing_publish_across(struct shard *shard, const struct trace_crossing *crossing,
                                const struct source *there, const struct event *e,
                                struct block *input_block);

#endif
