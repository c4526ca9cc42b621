/* delivery: from a publish to the outboxes.
 *
 * Consecutive messages to the same subject, or to subjects with the same receivers, form a batch. A batch has one plan
 * (plan.h), which lists the receivers. It is rendered once for each group of subscribers that receives the same bytes,
 * and becomes one slice in each outbox. Any other operation delivers the batch first, and so does the end of the input.
 * So clients see the same as if each message were delivered at once.
 *
 *     delivery_begin(subject)   starts a batch: finds the plan
 *     delivery_publish(event)   adds a message
 *     delivery_flush()          delivers the batch: deliver_batch() in receivers.h
 *
 * There is one entry for each kind of publisher:
 *
 *     a client         delivery_begin() and delivery_publish(), from session/client_session.c
 *     another server   delivery_publish_routed(), from the sessions of routes and leaf connections
 *     another shard    delivery_receive(), in from_shards.c
 *     the node itself  delivery_publish_own() (api/feature.h) and delivery_publish_stored() (api/store.h)
 *
 * A shard has only one current batch, in struct delivery. So a message that causes further messages cannot wait in
 * the batch: a request to an imported service or to the node, or a traced message. delivery_publish_at_once()
 * delivers such a message as a batch of one, and publishes the further messages afterwards. Nor can a job, or a message
 * whose publisher needs the store's verdict (api/verdict.h) at once. README.md defines the terms.
 *
 * Owns      the plans of a shard, and scratch memory for the batch.
 * Threads   one shard's.
 * Limits    BATCH_MAX messages in a batch. */
#ifndef NATTER_NODE_BROKER_DELIVERY_DELIVERY_H
#define NATTER_NODE_BROKER_DELIVERY_DELIVERY_H

#include "lib/nats/parser.h"
#include "lib/nats/route_parser.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/client/closed_clients.h"
#include "node/broker/delivery/no_responders.h"
#include "node/broker/delivery/plan.h"
#include "node/broker/delivery/storable.h"
#include "node/broker/delivery/tracing.h"
#include "node/broker/output/batch.h"
#include "node/broker/shard/shard.h"
#include "node/broker/shard/source.h"

#include <stdbool.h>
#include <stdint.h>

struct subject_mapping;
struct service_replies;

/* Owns the subscription of an intake: see api/intake.h. */
struct intake_peer {
    struct peer peer; /* first */
    struct intake *intake;
};

/* One message that a queue group sends to a member on another server. */
struct link_assignment {
    uint32_t link;  /* index into plan->links */
    uint32_t queue; /* index into plan->queues */
    uint16_t message;
};

/* Maximum length of all queue group names in one message to another node. Further groups get further copies: see
 * send_with_queues(). */
#define DELIVERY_QUEUES_MAX ((size_t)32 << 10)

/* The messages of the current batch share these, besides their source. */
struct current_batch {
    struct plan *plan;       /* NULL: there is no batch */
    struct source_rule rule; /* who in the plan may receive it */
    uint64_t origin_id;      /* interest_origin() of its origin */
    struct bytes subject;    /* of the last message */
    /* Its length, if the batch has gone on with another subject than the plan's; or 0. */
    uint16_t subject_len;
    uint32_t limit;   /* deliver the batch when it has this many messages */
    uint32_t misfits; /* subjects in a row that did not fit the plan before: see continue_batch() */
    uint64_t number;  /* of a stored batch, also from another shard: see struct arrival */
    struct bytes links;  /* TO_NAMED_LINKS: their cids, eight bytes each */
    unsigned from_shard; /* TO_NAMED_LINKS: the shard that has named them */
};

/* The receivers of the last messages. A caller resets a member before it publishes, and reads it afterwards. */
struct delivery_results {
    uint32_t reached; /* receivers that certainly got them */
    /* Other shards that got them; their subscribers may have left meanwhile. */
    uint32_t asked_shards;
    bool had_no_subscribers;
};

/* The state of delivery_publish_singly(), while a client's message passes through all accounts that it reaches. */
struct decision {
    struct verdict verdict; /* the first refusal stays */
    /* Why a receiver is out of reach. That refuses the message only if it reaches no other of the same kind. */
    enum loss unreached;
    uint64_t identity;         /* from the first store that has one: see struct arrival */
    bool is_original_orphaned; /* in any store: see struct arrival */
    bool is_answered;          /* see PUBLISH_UNANSWERED */
};

/* Memory that each batch uses again. */
struct delivery_scratch {
    char *prefix; /* the beginning of each message for one receiver */
    uint32_t prefix_cap;
    char *named; /* the payload that end_user_add_sender() has written last */
    uint32_t named_cap;

    /* how the batch is divided among the members of a queue group */
    uint32_t *chosen;   /* by message: its member */
    uint16_t *next;     /* by message: the next one for the same member, or BATCH_END */
    uint16_t *first;    /* by member: its first message; BATCH_END between deliveries */
    uint32_t first_cap; /* members */
    uint32_t *assigned; /* the members that have messages */
    uint64_t serial;    /* of the last batch that named its groups: see struct plan_queue */
    /* by shard: the names of the groups that get the whole batch there; empty between deliveries */
    struct buffer gathered_queues[SHARDS_MAX];
    struct buffer refused_queues; /* the same for those that the home shard must reroute */

    struct link_assignment *assignments; /* messages for members on other servers */
    uint32_t assignment_count;
    uint32_t assignment_cap;
    uint64_t *targets; /* cids of links */
    uint32_t target_cap;
    char *names;                        /* DELIVERY_QUEUES_MAX bytes; NULL until needed */
    struct verdict verdicts[BATCH_MAX]; /* by message, for those of delivery_ignore_message() */
    struct tenant_usage *tenants[BATCH_MAX]; /* by message of a mixed batch: see tenant_counts.c */
    struct block *cleaned; /* the tails that storable_store_batch() has written last; or NULL */
};

/* Where the messages of a module's client are, while its input is handled: see client_publish(). */
struct protocol_input {
    struct block *input_block; /* the block with the input, or NULL */
    struct block *copies;      /* messages that were converted to the text of NATS; or NULL */
    char *room;                /* the unused rest of <copies> */
    size_t room_bytes;
};

/* The callbacks of api/store.h that are due after the current batch. */
enum { STORE_REPEAT = 1, STORE_FLUSH = 2 };

struct delivery {
    struct shard *shard;
    struct source source;
    struct current_batch current;
    struct batch batch; /* the messages */
    unsigned store_work;
    uint64_t dated_ns; /* see client_backdate() */
    bool has_request;  /* a batch began with a request; the runtime resets it in each turn */
    struct delivery_results results;
    struct decision *decision; /* NULL outside delivery_publish_singly() */
    uint64_t receiver_shards;  /* other shards that got messages: see delivery_note_receivers() */
    uint16_t
        received[SHARDS_MAX]; /* by sender: messages of its current record that are delivered */
    struct delivery_scratch scratch;

    /* the state of other modules */
    struct protocol_input input;
    struct plan_cache plans;
    struct subject_mapping *subject_mapping; /* NULL until a message is mapped */
    struct service_replies *service_replies; /* NULL until a request goes to another account */
    struct import_walk *import_walk; /* NULL unless a request is on its way to other accounts */
    struct tracing tracing;
    struct closed_clients closed_clients;
    struct no_responders no_responders;
    char marked[STORABLE_MARK_ROOM + LEFT_ACCOUNTS_MAX + 1]; /* a mark, then the left accounts */
};

/* Calls shard_init() with these arguments, and creates shard->delivery. False when out of memory; then do not call
 * delivery_fini(). */
bool delivery_init(struct shard *shard, struct broker *broker, unsigned index, unsigned shard_count,
                   uint64_t seed);
void delivery_fini(struct shard *shard); /* after every peer has been freed */

static inline bool delivery_is_pending(const struct delivery *d)
{
    return d->current.plan != NULL;
}

/* Allocates d->scratch.names if needed. False when out of memory. */
bool delivery_reserve_names(struct delivery *d);

/* Asserts the invariants of the shard and of what is kept here. */
void delivery_check(const struct shard *shard);

/* Whether a client's subscription can receive the current batch. The plan has checked its permission for the plan's
 * subject only. */
static inline bool delivery_may_reach(const struct delivery *d, const struct subscription *sub)
{
    const struct peer *to = sub->peer;

    return !peer_is_closing(to) && (to != d->source.peer || client_echoes(to, sub)) &&
           (d->source.stored_subject.len == 0 || client_may_receive(sub, d->source.stored_subject));
}

/* Whether the current batch comes from a hub, and <cid> is the other connection of a move: see session/leaf_move.h. */
bool delivery_comes_from_twin(const struct delivery *d, uint64_t cid);

/* Whether the current batch would return to where it came from, if it went to the link <cid> for subscribers in the
 * cluster <origin> (interest_origin(), or 0). <place> is the link's TO_ flag. <is_imported>: the link's account imports
 * the subject as a stream. A route carries all accounts, so a message may return there in another one.
 *
 * As in nats-server, an import may send a message back to a leaf node, but not back to a hub. Otherwise imports on both
 * sides could pass it to each other for ever. */
static inline bool delivery_would_return(const struct delivery *d, unsigned place, uint64_t cid,
                                         uint64_t origin, bool is_imported)
{
    if (place != TO_NODES &&
        (cid == d->source.client_ref.cid || (place == TO_HUBS && delivery_comes_from_twin(d, cid))))
        return true;
    if (origin == 0 || origin != d->current.origin_id)
        return false;
    if (!is_imported && d->source.left_accounts.len == 0)
        /* Two connections of one account to a hub lead to different accounts. */
        return place != TO_HUBS;
    return place == TO_HUBS && (d->current.rule.plain & TO_NODES) == 0; /* it comes from a hub */
}

/* Returns the account of the client or leaf connection whose message has passed a service import; for other sources,
 * the current account. Such a message must stay in order with the publisher's others. */
const struct account *delivery_publisher_account(const struct delivery *d);

/* Returns the whole current batch for shard <to>, which sees a source of this <kind> that names no queue groups. */
static inline struct shard_batch delivery_for_shard(const struct delivery *d, unsigned to,
                                                    enum source_kind kind)
{
    /* If a member is left out, gcc clears the whole struct by a slow instruction. */
    struct shard_batch batch = {.to = to,
                                .links = NULL,
                                .link_count = 0,
                                .number = 0,
                                .next = NULL,
                                .at = 0,
                                .source = d->source,
                                .waits_as = d->source.hops == 0 ? d->source.account
                                                                : delivery_publisher_account(d),
                                .subject = plan_subject(d->current.plan),
                                .stamp = d->current.plan->stamp,
                                .subject_max = d->batch.subject_max,
                                .messages = d->batch.messages,
                                .count = d->batch.count};

    batch.source.kind = (uint8_t)kind;
    batch.source.queues = bytes_of("", 0);
    return batch;
}

/* The same for the queue groups <names>, and only for the chain of messages that begins at <first>. */
static inline struct shard_batch delivery_chain_for_shard(const struct delivery *d, unsigned to,
                                                          enum source_kind kind, struct bytes names,
                                                          uint16_t first)
{
    struct shard_batch batch = delivery_for_shard(d, to, kind);

    batch.source.queues = names;
    batch.next = d->scratch.next;
    batch.at = first;
    batch.count = 0;
    for (uint32_t at = first; at != BATCH_END; at = d->scratch.next[at])
        batch.count++;
    return batch;
}

/* Describes a message of a batch as its publisher has sent it. */
static inline struct event delivery_event_of(struct bytes subject, const struct message *m)
{
    return (struct event){.kind = EVENT_PUBLISH,
                          .subject = subject,
                          .reply = bytes_of(m->tail, m->reply_len),
                          .payload = message_payload(m),
                          .header_len = m->header_len,
                          .has_headers = m->header_len > 0,
                          .tail = bytes_of(m->tail, m->tail_len)};
}

/* Returns about how many bytes their source has sent for <count> messages of the current batch. */
static inline size_t delivery_source_bytes(const struct delivery *d, uint32_t count,
                                           uint64_t tail_bytes)
{
    return tail_bytes + count * (sizeof "PUB " + d->current.subject.len);
}

/* Notes for backpressure (pace.h) that a receiver is about to get <what>. Sets backlog.bytes itself. */
static inline void delivery_note_backlog(struct delivery *d, struct pace_backlog backlog,
                                         const struct selection *what)
{
    if (backlog.pending < d->shard->pace.least_pending)
        d->shard->pace.least_pending = backlog.pending;
    if (backlog.pending + what->tail_bytes > PACE_BACKLOG_BYTES_MIN) {
        struct pace_backlog noted = backlog; /* a copy, so that the usual case stores nothing */

        noted.bytes = delivery_source_bytes(d, what->count, what->tail_bytes);
        pace_note_backlog(&d->source, &noted);
    }
}

/* Counts <count> copies of messages of the current batch as lost: see lost.h. <p> is the connection that the reason is
 * about, or NULL. */
void delivery_lose(struct shard *shard, enum loss reason, uint64_t count, const struct peer *p);

/* Whether the last message had the same subject. If not, check whether the client may publish to <subject>, then call
 * delivery_begin(). */
static inline bool delivery_has_batch_for(const struct delivery *d, struct bytes subject)
{
    return d->current.plan != NULL && bytes_equal(d->current.subject, subject);
}

/* Prepares for a client's messages to another subject: delivers the current batch and starts another one, unless both
 * subjects have the same receivers. <event> is the first message, and <input_block> the block that contains the
 * messages, or NULL. False when out of memory. */
bool delivery_begin(struct client *from, const struct event *event, struct block *input_block);

/* Adds a client's message to the current batch. Views in <event> must stay valid until the batch is
 * delivered, at the latest when turn_input() returns. False if the step may be over (step.h), if
 * the client has to wait, or when out of memory. */
bool delivery_publish(struct client *from, const struct event *event, struct block *input_block);

/* The same for a message from another server; starts a new batch if needed. <kind> is SOURCE_ROUTE, SOURCE_LEAF or
 * SOURCE_HUB, or SOURCE_REFUSED for a queue message from another node that must not be delivered here. */
void delivery_publish_routed(struct peer *from, struct account *account, enum source_kind kind,
                             const struct route_event *event, struct block *input_block);

/* Counts a message from another server as lost, instead of publishing it. If it asks for a trace, that gives the
 * reason. */
void delivery_refuse_routed(struct peer *from, struct account *account, enum loss reason,
                            const struct event *message);

/* Delivers a client's message at once, after the current batch. Passes its verdict to client_tell_verdict(), answers
 * "no responders" if nobody receives it, and returns the verdict. <flags> are those of client_publish(). A work queue
 * may let the client wait. */
struct verdict delivery_publish_singly(struct client *from, const struct event *event,
                                       struct block *input_block, unsigned flags);

/* Returns the decision about a message of <from>, or NULL if the message is not that of delivery_publish_singly(). */
static inline struct decision *delivery_decision(const struct delivery *d,
                                                 const struct source *from)
{
    return from->peer != nullptr ? d->decision : nullptr;
}

/* Notes a verdict other than VERDICT_ACCEPTED on a message of the current batch. Only a client learns of it. */
void delivery_note_verdict(struct delivery *d, struct verdict verdict);

/* Counts a message that cannot go to a receiver as lost, and sets <unreached> of its decision. */
void delivery_note_unreached(struct shard *shard, const struct source *from, struct bytes subject,
                             enum loss reason);

/* Delivers a message at once, after the current batch, in this account and in those that it reaches by
 * service imports. Returns the number of receivers. Does not send the "no responders" answer. */
uint32_t delivery_publish_at_once(struct shard *shard, const struct source *from,
                                  const struct event *event, struct block *input_block);

/* Delivers the current batch, if there is one. Call it before you change an outbox, a subscription or a
 * client. */
void delivery_flush(struct shard *shard);

/* Tells <from> which shards its messages have reached since the last call. */
void delivery_note_receivers(struct shard *shard, struct peer *from);

/* Handles one record from shard <from>, which may be freed afterwards. False if the step is over and some of its
 * messages are left: pass the same record again, before any later one from that shard. */
bool delivery_receive(struct shard *shard, unsigned from, struct bytes record);

/* Calls the store's callbacks that d->store_work asks for. They may publish, so no batch may be pending. */
void delivery_call_store(struct delivery *d, struct account *account, struct bytes subject);

/* For delivery_receive(): delivers the current batch, and starts the next one. False when out of memory: the first
 * message is lost. */
bool delivery_begin_batch(struct shard *shard, const struct source *from, struct bytes subject,
                          struct block *input_block);

#endif
