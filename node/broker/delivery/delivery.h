/* delivery: from a publish to the outboxes.
 *
 * Consecutive messages to the same subject, or to subjects with the same receivers, form a batch. A batch has one plan
 * (plan.h), which lists the receivers. It is rendered once for each group of subscribers that receives the same bytes,
 * and becomes one slice in each outbox. Any other operation delivers the batch first, and so does the end of the input.
 * So clients see the same as if each message were delivered at once.
 *
 *     delivery_begin(subject)   starts a batch: finds the plan
 *     delivery_publish(event)   adds a message
 *     delivery_flush()          delivers the batch: deliver_batch() in deliver.h
 *
 * Owns      the plans of a shard, and scratch memory for the batch.
 * Threads   one shard's.
 * Limits    BATCH_MAX messages in a batch. */
#ifndef NATTER_NODE_BROKER_DELIVERY_DELIVERY_H
#define NATTER_NODE_BROKER_DELIVERY_DELIVERY_H

#include "lib/nats/parser.h"
#include "lib/nats/route_parser.h"
#include "node/broker/account/work_budget.h"
#include "node/broker/client/closed_clients.h"
#include "node/broker/delivery/no_responders.h"
#include "node/broker/delivery/plan.h"
#include "node/broker/output/batch.h"
#include "node/broker/shard/shard.h"

#include <stdbool.h>
#include <stdint.h>

struct account;
struct block;
struct client;
struct subject_mapping;
struct peer;
struct service_replies;

/* The origin of a batch decides which receivers of its plan get it. */
enum delivery_scope {
    DELIVER_TO_ALL, /* from a client: all receivers */
    /* from another node: plain subscriptions and the queue groups named, of this node's clients and leaf nodes */
    DELIVER_ROUTED,
    DELIVER_FROM_LEAF, /* from a leaf node: all plain subscriptions, and the queue groups named */
    DELIVER_FROM_HUB, /* from a hub: the same, but no other node, since each is connected to the hub itself */
    DELIVER_TO_PLAIN,  /* from another shard: plain subscriptions on this shard */
    DELIVER_TO_QUEUE,  /* from another shard: one queue group on this shard */
    DELIVER_TO_ROUTES, /* from another shard: the routes named */
    DELIVER_REROUTED /* queue messages that this node cannot or may not deliver: another node (queue_reroute.h) */
};

/* The places that already refused a queue message. It visits the other shards and nodes in a fixed order, each
 * once. */
enum {
    REFUSED_BY_SHARD = 1,
    REFUSED_BY_NODE = 2,
    REFUSED_BY_CLUSTER = 4 /* added for each leaf connection that it has crossed since */
};

/* One message that a queue group sends to a member on another node. */
struct route_assignment {
    uint32_t route; /* index into plan->routes */
    uint32_t queue; /* index into plan->queues */
    uint16_t message;
};

/* Maximum length of all queue group names in one message to another node. Further groups are named in a
 * second copy. A node with plain subscriptions would deliver that copy twice, so there the further groups
 * lose the message. */
#define DELIVERY_QUEUES_MAX ((size_t)32 << 10)

struct delivery {
    struct shard *shard;
    struct plan_cache plans;
    struct subject_mapping *subject_mapping; /* NULL until a message is mapped */
    /* NULL until a client sends a request to another account */
    struct service_replies *service_replies;
    struct closed_clients closed_clients;
    struct expected_reports expected_reports[NO_RESPONDERS_EXPECTED]; /* a ring */
    uint32_t expected_count; /* total ever added to the ring */

    /* the current batch */
    struct plan *plan;    /* NULL: there is no batch */
    struct bytes subject; /* of the last message */
    uint16_t subject_len; /* the same, if it is not the plan's subject; otherwise 0 */
    struct account *account;
    enum delivery_scope scope;
    unsigned refused_by; /* REFUSED_BY_ flags */
    /* TO_QUEUE: the group; ROUTED, TO_ROUTES: group names, separated by blanks */
    struct bytes queues;
    struct bytes routes;          /* TO_ROUTES: cids of the routes, eight bytes each */
    struct peer *from;            /* the publisher; NULL if it is not on this shard */
    struct client_ref client_ref; /* the publisher, as other shards know it */
    bool is_from_other_account; /* the client published in another account: see service_import.h */
    struct bytes origins;       /* accounts the messages came through: see service_import.h */
    /* the subject that clients see instead of the plan's, for messages of a JetStream consumer (jetstream.h); empty:
     * none */
    struct bytes stored_subject;
    /* the cluster of leaf nodes that the messages come from, and its number (interest_origin()); empty and 0: none, or
     * a hub */
    struct bytes leaf_cluster;
    uint64_t leaf_origin;
    bool is_mapped; /* see struct publisher */
    bool
        skips_leafs; /* plain subscriptions of leaf nodes and hubs do not count: see delivery_publish_at_once() */
    uint64_t number; /* of a stored batch, also from another shard: see last_values_put() */
    struct batch batch;
    uint32_t batch_limit; /* deliver the batch when it has this many messages */
    uint32_t misfits; /* subjects in a row that did not fit the plan before: see continue_batch() */

    /* sums over all deliveries of one publish */
    uint32_t reached;      /* receivers that certainly got it */
    uint32_t asked_shards; /* other shards that got it; their subscribers may have left meanwhile */

    bool had_no_subscribers; /* set by delivery_publish(), and cleared by those who need to know */

    uint64_t routed_batches; /* from other nodes, since the start: see struct plan_queue */

    uint64_t work_ns; /* estimated work since the last turn_input() began: see work_budget.h */

    /* see tracing.h */
    uint64_t trace_work_ns;   /* not charged yet */
    uint64_t trace_copies_ns; /* the same, for copies to other servers */
    char *trace_copy;         /* the current message with other headers, or NULL */

    /* for pacing, since the last delivery_note_receivers() */
    size_t least_pending;     /* bytes in the shortest outbox reached; SIZE_MAX: none was reached */
    uint64_t receiver_shards; /* bit set of other shards that received messages */

    char *prefix; /* scratch: the beginning of each message for one subscriber */
    uint32_t prefix_cap;

    /* scratch: how the batch is divided among the members of a queue group */
    uint16_t *next;     /* by message: the next one for the same member, or BATCH_END */
    uint16_t *first;    /* by member: its first message; BATCH_END between deliveries */
    uint32_t first_cap; /* members */
    uint32_t *assigned; /* the members that have messages */
    struct route_assignment *assignments; /* messages for members on other nodes */
    uint32_t assignment_count;
    uint32_t assignment_cap;
    uint64_t *targets; /* cids of routes */
    uint32_t target_cap;
    char *names; /* DELIVERY_QUEUES_MAX bytes; NULL until needed */
};

/* Calls shard_init() with these arguments, and creates shard->delivery. False when out of memory; then do not call
 * delivery_fini(). */
bool delivery_init(struct shard *shard, struct broker *broker, unsigned index, unsigned shard_count,
                   uint64_t seed);
void delivery_fini(struct shard *shard); /* after every peer has been freed */

static inline bool delivery_is_pending(const struct delivery *d)
{
    return d->plan != NULL;
}

/* Allocates d->names if needed. False when out of memory. */
bool delivery_reserve_names(struct delivery *d);

/* Asserts the invariants of the shard and of what is kept here. */
void delivery_check(const struct shard *shard);

/* The source of a message, and how far to deliver it. */
struct publisher {
    struct peer *peer; /* NULL: not on this shard */
    /* without <peer>: the client on another shard; cid 0: no client */
    struct client_ref client_ref;
    struct account *account;
    enum delivery_scope scope;
    unsigned refused_by;         /* as in struct delivery */
    struct bytes queues;         /* as in struct delivery */
    struct bytes stored_subject; /* as in struct delivery */
    struct bytes leaf_cluster;   /* as in struct delivery */
    /* Another server has sent it to a subject that this account maps, or imports as a service. So it could not name the
     * queue groups there: all receive it. */
    bool is_mapped;

    /* for a message that passes through several accounts: see service_import.h */
    unsigned hops;    /* accounts it came through; 0: it was published in this one */
    bool is_response; /* to a request that came through the same accounts */
    bool is_shared;   /* the request header describes the client in full */
    struct bytes origins;
};

/* Whether the message comes from another server, which names the queue groups to serve. */
static inline bool delivery_names_queues(enum delivery_scope scope)
{
    return scope == DELIVER_ROUTED || scope == DELIVER_FROM_LEAF || scope == DELIVER_FROM_HUB;
}

/* Notes how many bytes a receiver has to take before these messages. The fastest receiver sets the publisher's pace. */
static inline void delivery_note_pending(struct delivery *d, size_t pending)
{
    if (pending < d->least_pending)
        d->least_pending = pending;
}

/* Counts <count> copies of messages of the current batch as lost: see lost.h. <p> is the connection that the reason is
 * about, or NULL. */
void delivery_lose(struct shard *shard, enum loss reason, uint64_t count, const struct peer *p);

/* Adds work to the budget of the current input, and charges it to the account if it is heavy. */
void delivery_charge(struct shard *shard, struct account *account, uint64_t work_ns);

/* The same for names that collide in the tables, so that searches take long: see table_collisions. */
static inline void delivery_charge_collisions(struct shard *shard, struct account *account)
{
    if (table_collisions == 0)
        return;
    delivery_charge(shard, account, table_collisions * WORK_NS_A_COLLISION);
    table_collisions = 0;
}

/* Whether the peer that sent the current input has used up its budget of work. */
static inline bool delivery_is_over_budget(const struct delivery *d)
{
    return d->work_ns >= WORK_INPUT_MAX_NS;
}

/* Whether the last message had the same subject. If not, check whether the client may publish to <subject>, then call
 * delivery_begin(). */
static inline bool delivery_has_batch_for(const struct delivery *d, struct bytes subject)
{
    return d->plan != NULL && bytes_equal(d->subject, subject);
}

/* Prepares for a client's messages to another subject: delivers the current batch and starts another one, unless both
 * subjects have the same receivers. <event> is the first message, and <holder> the block that contains the messages, or
 * NULL. False when out of memory. */
bool delivery_begin(struct client *from, const struct event *event, struct block *holder);

/* Adds a client's message to the current batch. Views in <event> must stay valid until the batch is
 * delivered, at the latest when turn_input() returns. False if the client may have used up its budget of work, or
 * when out of memory. */
bool delivery_publish(struct client *from, const struct event *event, struct block *holder);

/* The same for a message from another node, a leaf node or a hub; starts a new batch if needed. <scope> names its kind,
 * or is DELIVER_REROUTED for a message from another node that must not be delivered here. */
void delivery_publish_routed(struct peer *from, struct account *account, enum delivery_scope scope,
                             const struct route_event *event, struct block *holder);

/* Counts a message from another server as lost, instead of publishing it. If it asks for a trace, that gives the
 * reason. */
void delivery_refuse_routed(struct peer *from, struct account *account, enum loss reason,
                            const struct event *message);

/* Delivers a client's message at once, after the current batch, and answers "no responders" if nobody receives it.
 * Returns true. */
bool delivery_publish_alone(struct client *from, const struct event *event, struct block *holder);

/* Delivers a message of the node itself. It does not slow down any publisher, and is no request to another account. */
void delivery_publish_own(struct shard *shard, struct account *account, const struct event *event);

/* Delivers a message at once, after the current batch, in this account and in those that it reaches by
 * service imports. Returns the number of receivers. Does not send the "no responders" answer. */
uint32_t delivery_publish_at_once(struct shard *shard, const struct publisher *from,
                                  const struct event *event, struct block *holder);

/* Delivers the current batch, if there is one. Call it before you change an outbox, a subscription or a
 * client. */
void delivery_flush(struct shard *shard);

/* Tells <from> which shards its messages have reached since the last call, and how far the receivers are
 * behind. This paces the publisher: see peer_note_receivers(). */
void delivery_note_receivers(struct shard *shard, struct peer *from);

/* Handles one record from shard <from>. <record> may be freed afterwards. */
void delivery_receive(struct shard *shard, unsigned from, struct bytes record);

#endif
