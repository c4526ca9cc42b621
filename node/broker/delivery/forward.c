#include "node/broker/delivery/forward.h"

#include "lib/base/array.h"
#include "node/broker/client/subscriber.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/interest_sync.h"
#include "node/broker/cluster/lanes.h"
#include "node/broker/cluster/route.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/plan.h"
#include "node/broker/delivery/queue_reroute.h"
#include "node/broker/delivery/receivers.h"
#include "node/broker/delivery/service_import.h"
#include "node/broker/delivery/storable.h"
#include "node/broker/delivery/tracing.h"
#include "node/broker/leafnode/leaf_gaps.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/lost.h"
#include "node/broker/shard/shard.h"
#include "node/broker/shard/shard_messages.h"

#include <stdlib.h>

/* Room for sizes and separators in a line. */
#define LINE_SLACK 64

/* Links, both routes and leaf connections, that get the same messages with the same subject and queue groups. */
struct route_targets {
    uint64_t *cids;
    uint32_t count;
    struct bytes subject;   /* differs from that of the plan for leaf connections that import it */
    struct bytes queues;    /* names of queue groups to serve, each followed by a blank */
    bool is_for_queue_only; /* see send_for_queue_only() */
};

/* The messages for some links, in one form. */
struct link_text {
    const struct form *form;
    struct selection what;
    size_t bytes;       /* at most */
    uint32_t receivers; /* at most */
    uint64_t audience;  /* see audience_of() */
};

/* --- on the shard that owns the links --------------------------------------------------------- */

/* A busy route has a queue for each account (route_queue.h). Returns the account in whose queue the batch waits,
 * which is usually its own. But all accounts send their JetStream requests through the system account, where a flood
 * from one would delay those of all. So such a request waits in the queue of the requester's account. The exception
 * is while the system account has unsent interest: the request must not overtake the RS+ for its response. */
static const struct account *waiting_account(const struct shard *shard, const struct route *route)
{
    const struct delivery *d = shard->delivery;
    const struct account *first_account;

    if (d->source.account != &shard->broker->system || d->source.left_accounts.len == 0 ||
        (d->source.flags & MESSAGE_ANSWER) != 0 ||
        route_queue_has_interest(&route->queue, d->source.account))
        return d->source.account;
    first_account = service_import_first_account(shard, d->source.left_accounts);
    return first_account == NULL ? d->source.account : first_account;
}

/* Counts messages that the link cannot take. */
static void drop_for_link(struct shard *shard, struct link *link, enum loss reason, uint32_t count)
{
    link->dropped += count;
    delivery_lose(shard, reason, count, &link->peer);
    if (lane_of(&link->peer) != NULL)
        lane_publish(route_of(&link->peer));
}

/* Appends an LVER line (api/store.h), which gives the versions of the stored messages that follow.
 * False when out of memory. */
__attribute__((noinline)) static bool append_stamp(struct link *link, struct outbox *outbox,
                                                   const struct selection *what)
{
    struct shard *shard = link->peer.shard;
    struct stamp s =
        stamp_of_message(shard->delivery->source.stamp, what->next == NULL ? 0 : what->at);
    const uint64_t numbers[] = {what->count,   s.version_ns, s.sequence_id,
                                s.previous_ns, s.time_ns,    s.end_user};
    char line[sizeof "LVER\r\n" + sizeof numbers / sizeof *numbers * (1 + BYTES_U64_MAX)] = "LVER";
    size_t len = sizeof "LVER" - 1;

    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        line[len++] = ' ';
        len += bytes_put_u64(line + len, numbers[i]);
    }
    line[len++] = '\r';
    line[len++] = '\n';
    return outbox_append_copy(outbox, &shard->slices, &shard->blocks, bytes_of(line, len), false);
}

/* Appends the messages to <outbox>, which belongs to <to>. Links with the same form share the text, which stays in
 * the pieces of the batch for the next one. But a short text for a few links is rendered for each of them, behind its
 * other output. False when out of memory. */
static bool render_for_link(struct peer *to, struct outbox *outbox, const struct link_text *text)
{
    struct delivery *d = to->shard->delivery;
    bool is_private = text->bytes <= OUTBOX_SHORT_BYTES && text->audience == AUDIENCE_NONE;
    struct destination destination = {.blocks = &to->shard->blocks,
                                      .outbox = is_private ? outbox : NULL,
                                      .audience = text->audience,
                                      .receivers = text->receivers};
    bool is_appended = (d->batch.piece_count > 0 ||
                        batch_render(&d->batch, text->form, &text->what, &destination)) &&
                       peer_append_messages(to, outbox, &d->batch, &text->what);

    if (destination.outbox != NULL)
        batch_drop_pieces(&d->batch);
    return is_appended;
}

/* Appends the messages, or drops them if the link is full. On a route, accounts take turns: see route_queue.h. The
 * caller drops the pieces of the batch. */
static void append_to_link(struct shard *shard, struct link *link, const struct link_text *text)
{
    const struct selection *what = &text->what;
    struct peer *to = &link->peer;
    struct route *route = route_of(to);
    const struct account *account = route == NULL ? NULL : waiting_account(shard, route);
    struct outbox *outbox =
        route == NULL ? &to->outbox : route_queue_outbox(&route->queue, to, account);
    bool must_wait = outbox != &to->outbox;
    size_t pending = to->outbox.pending + (must_wait ? outbox->pending : 0);
    bool has_room =
        must_wait ? route_make_room(route, outbox, text->bytes) : link_has_room(link, text->bytes);
    size_t before = outbox->pending;

    if (!has_room) {
        drop_for_link(shard, link, route == NULL ? LOSS_LEAFNODE_FULL : LOSS_ROUTE_FULL,
                      what->count);
        if (route == nullptr)
            leaf_gaps_send(leaf_of(to));
        return;
    }
    delivery_note_backlog(
        shard->delivery,
        (struct pace_backlog){.receiver = to, .account = account, .pending = pending}, what);
    if ((route != NULL && route->lane != NULL &&
         !lane_follow_interest(route, shard->delivery->source.account, outbox)) ||
        (shard->delivery->source.stamp.version_ns != 0 && link->store.is_known &&
         !append_stamp(link, outbox, what)) ||
        !render_for_link(to, outbox, text)) {
        peer_close(to, STATUS_OUT_OF_MEMORY);
        delivery_lose(shard, LOSS_OUT_OF_MEMORY, what->count, to);
        return;
    }
    if (route != NULL && route->lane != NULL) {
        shard->stats.lane_out_msgs += what->count;
        shard->stats.lane_out_bytes += what->payload_bytes;
    } else if (to->type == PEER_LEAF) {
        shard->stats.leaf_out_msgs += what->count;
        shard->stats.leaf_out_bytes += what->payload_bytes;
    }
    if (must_wait && !peer_is_closing(to)) /* after running out of memory, its queue is gone */
        route_queue_added(&route->queue, to, outbox, outbox->pending - before);
}

/* Whether the other side takes a payload of this size, and a line with <more> bytes than the form has. */
static bool fits(const struct link *link, const struct form *form, uint64_t size, uint64_t more)
{
    return size <= link->sent_payload_max &&
           form->prefix.len + form->queues.len + form->marks.len + more + LINE_SLACK <=
               LINK_SENT_LINE_MAX;
}

/* Renders a chain of messages for this one link, and appends it. */
static void append_chain(struct link *link, const struct form *form, const uint16_t *next,
                         uint16_t first)
{
    struct shard *shard = link->peer.shard;
    struct batch *batch = &shard->delivery->batch;
    struct link_text text = {.form = form, .receivers = 1};

    batch_drop_pieces(batch);
    if (first == BATCH_END)
        return;
    text.what = batch_select_chain(batch, form, next, first);
    text.bytes = batch_text_bytes(batch, form, &text.what);
    append_to_link(shard, link, &text);
    batch_drop_pieces(batch);
}

/* If some messages are too large for the link, drops these, sends those between them, and returns true. The batch has
 * no pieces then. */
static bool append_fitting(struct shard *shard, struct link *link, const struct selection *chain,
                           const struct form *form)
{
    uint16_t next[BATCH_MAX];
    uint16_t first = BATCH_END;
    uint16_t *end = &first;
    uint32_t too_large = 0;

    for (uint32_t n = 0, at = chain->at; n < chain->count; n++) {
        const struct message *m = &shard->delivery->batch.messages[at];
        uint64_t longer =
            m->subject_len > form->subject_len ? m->subject_len - form->subject_len : 0;

        if (fits(link, form, m->size - (form->headers ? 0 : m->header_len),
                 m->reply_len + longer)) {
            *end = (uint16_t)at;
            end = &next[at];
        } else {
            append_chain(link, form, next, first);
            end = &first;
            too_large++;
        }
        *end = BATCH_END;
        at = chain->next == NULL ? at + 1 : chain->next[at];
    }
    if (too_large == 0)
        return false;
    drop_for_link(shard, link, LOSS_TOO_LARGE, too_large);
    append_chain(link, form, next, first);
    return true;
}

/* Whether this connection receives the batch in this form. */
static bool receives(const struct delivery *d, struct peer *to, const struct form *form)
{
    bool is_for_leafs = form->server_letter == 'L' && !form->has_origin;

    if (peer_is_closing(to) || to->headers != form->headers ||
        (to->type == PEER_LEAF) != is_for_leafs)
        return false;
    if (is_for_leafs) /* nats-server takes each name from a leaf connection for a queue group */
        return (form->marks.len > 0) ==
               ((d->source.flags & MESSAGE_MARKS) != 0 && leaf_of(to)->is_natter);
    return form->has_origin == (d->source.origin.len > 0 && route_reads_origins(route_of(to)));
}

/* Identifies those of the targets that receive this form, so that their texts follow each other in shared blocks.
 * Otherwise a burst to thousands of leaf nodes would take memory for each of them. AUDIENCE_NONE for a few targets. */
static uint64_t audience_of(const struct route_targets *targets, const struct form *form)
{
    uint64_t audience;

    if (targets->count <= BATCH_FEW_TEXTS)
        return AUDIENCE_NONE;
    /* Start with the fields that receives() compares, in bits that no cid uses. */
    audience = block_audience_of((uint64_t)form->server_letter << 56 |
                                 (uint64_t)(form->marks.len > 0) << 55 |
                                 (uint64_t)form->has_origin << 54 | (uint64_t)form->headers << 53);
    for (uint32_t i = 0; i < targets->count; i++)
        audience += block_audience_of(targets->cids[i]);
    return audience;
}

/* Sends to those of the targets that receive this form. */
static void append_rendered(struct shard *shard, const struct route_targets *targets,
                            const struct selection *chain, const struct form *form)
{
    struct delivery *d = shard->delivery;
    struct link_text text = {
        .form = form,
        .what = chain->next == NULL
                    ? batch_select_all(&d->batch, form)
                    : batch_select_chain(&d->batch, form, chain->next, (uint16_t)chain->at),
        .receivers = targets->count,
        .audience = audience_of(targets, form)};

    text.bytes = batch_text_bytes(&d->batch, form, &text.what);
    for (uint32_t i = 0; i < targets->count; i++) {
        struct peer *to = shard_find(shard, targets->cids[i]);
        struct link *link = (struct link *)to;

        if (to == NULL || !receives(d, to, form))
            continue;
        /* The plan has checked only the subject on the wire. */
        if (d->source.stored_subject.len > 0 && to->type == PEER_LEAF &&
            !leaf_rules_send_stored_subject(&leaf_of(to)->rules, d->source.stored_subject,
                                            form->queues)) {
            delivery_lose(shard, LOSS_ROUTE_DENIED, text.what.count, to);
            continue;
        }
        /* Usually even the sums of the batch fit. */
        if (!fits(link, form, d->batch.payload_bytes,
                  d->batch.tail_bytes - d->batch.payload_bytes + d->batch.subject_max) &&
            append_fitting(shard, link, &text.what, form))
            continue;
        append_to_link(shard, link, &text);
    }
    batch_drop_pieces(&d->batch);
}

/* Sends to the targets that support headers, then to those that do not. */
static void append_in_both_forms(struct shard *shard, const struct route_targets *targets,
                                 const struct selection *chain, struct form *form)
{
    form->headers = true;
    append_rendered(shard, targets, chain, form);
    form->headers = false;
    append_rendered(shard, targets, chain, form);
}

/* Sends messages from leaf nodes to the nodes that want to know their cluster: "LMSG cluster account subject ". */
static void append_with_origin(struct shard *shard, const struct route_targets *targets,
                               const struct selection *chain, struct form *form)
{
    struct delivery *d = shard->delivery;
    struct bytes rest = bytes_after(form->prefix, sizeof "HMSG " - 1);
    size_t len = sizeof "LMSG  " - 1 + d->source.origin.len + rest.len;

    if (!array_grow(&d->scratch.prefix, &d->scratch.prefix_cap, len, 1)) {
        delivery_lose(shard, LOSS_OUT_OF_MEMORY, chain->count, NULL);
        return;
    }
    memcpy(d->scratch.prefix, "LMSG ", 5);
    memcpy(d->scratch.prefix + 5, d->source.origin.data, d->source.origin.len);
    d->scratch.prefix[5 + d->source.origin.len] = ' ';
    memcpy(d->scratch.prefix + 6 + d->source.origin.len, rest.data, rest.len);
    form->prefix = bytes_of(d->scratch.prefix, len);
    form->server_letter = 'L';
    form->has_origin = true;
    append_in_both_forms(shard, targets, chain, form);
}

/* Returns what stands for the flags and the left accounts of the batch on a route. */
__attribute__((noinline)) static struct bytes write_marks(struct delivery *d)
{
    struct bytes mark = storable_mark_of(d->source.flags);
    struct buffer marks = buffer_over(d->marked, sizeof d->marked);

    if (d->source.left_accounts.len == 0)
        return mark;
    BUFFER_FORMAT(&marks, "% %", mark, d->source.left_accounts);
    return buffer_bytes(&marks);
}

static void append_to_nodes(struct shard *shard, const struct route_targets *targets,
                            const struct selection *chain)
{
    const struct delivery *d = shard->delivery;
    const struct plan *p = d->current.plan;
    struct form form = {.prefix = plan_text(p, p->route_prefix_at, p->route_prefix_len),
                        .subject_len = p->subject_len,
                        .queues = targets->queues,
                        .marks = (d->source.flags & MESSAGE_MARKS) == 0
                                     ? d->source.left_accounts
                                     : write_marks(shard->delivery),
                        .server_letter = 'R'};

    append_in_both_forms(shard, targets, chain, &form);
    if (d->source.origin.len > 0)
        append_with_origin(shard, targets, chain, &form);
}

/* Sends pending LS+ lines before the messages: replies to them may come back immediately. */
static void send_interest_to_leafs(struct shard *shard, const struct route_targets *targets,
                                   const struct selection *chain)
{
    for (uint32_t i = 0; i < targets->count; i++) {
        struct peer *to = shard_find(shard, targets->cids[i]);

        if (to == NULL || leaf_of(to) == NULL || leaf_send_changes(leaf_of(to)))
            continue;
        for (uint32_t n = 0, at = chain->at; n < chain->count; n++) {
            const struct message *m = &shard->delivery->batch.messages[at];

            if (m->reply_len > 0)
                leaf_send_reply_interest(leaf_of(to), bytes_of(m->tail, m->reply_len));
            at = chain->next == NULL ? at + 1 : chain->next[at];
        }
    }
}

/* Whether the targets get the batch through a stream import. The plan groups them so that all or none do. */
static bool has_importers(struct shard *shard, const struct route_targets *targets)
{
    for (uint32_t i = 0; i < targets->count; i++) {
        struct peer *to = shard_find(shard, targets->cids[i]);

        if (to != NULL)
            return to->type == PEER_LEAF && link_of(to)->account != shard->delivery->source.account;
    }
    return false;
}

/* Sends to the leaf nodes and hubs among the targets: "LMSG subject ". */
static void append_to_leafs(struct shard *shard, const struct route_targets *targets,
                            const struct selection *chain)
{
    struct delivery *d = shard->delivery;
    struct bytes subject = targets->subject;
    struct bytes no_sid = bytes_of("", 0);
    struct form form = {
        .subject_len = subject.len, .queues = targets->queues, .server_letter = 'L'};

    if (has_importers(shard, targets) && delivery_has_ordinary_reply(d))
        form.reply_cut = BATCH_WHOLE_REPLY;
    if (leafnodes_have_changes(shard->broker->leafnodes))
        send_interest_to_leafs(shard, targets, chain);
    if (!array_grow(&d->scratch.prefix, &d->scratch.prefix_cap, batch_prefix_len(subject, no_sid),
                    1)) {
        delivery_lose(shard, LOSS_OUT_OF_MEMORY, chain->count, NULL);
        return;
    }
    form.prefix = batch_write_prefix(subject, no_sid, d->scratch.prefix);
    form.prefix.len--; /* the blank after the sid */
    append_in_both_forms(shard, targets, chain, &form);
    if ((d->source.flags & MESSAGE_MARKS) != 0 &&
        (form.marks = storable_mark_of(d->source.flags)).len > 0)
        append_in_both_forms(shard, targets, chain, &form);
}

/* Sends pending RS+ lines before the messages: replies to them may come back immediately. */
static void append_to_servers(struct shard *shard, const struct route_targets *targets,
                              const struct selection *chain)
{
    if (shard->broker->leafnodes != NULL)
        append_to_leafs(shard, targets, chain);
    if (shard->broker->cluster == NULL)
        return;
    if (shard->index == SHARD_HOME)
        interest_sync_changes(shard->broker->cluster);
    append_to_nodes(shard, targets, chain);
}

static void append_traced(struct shard *shard, const void *target)
{
    append_to_servers(shard, target, &(struct selection){.count = 1});
}

/* Each server gets a copy of its own if the message is traced. */
static void append_to_routes(struct shard *shard, const struct route_targets *targets,
                             const struct selection *chain)
{
    if (shard->trace == NULL) {
        append_to_servers(shard, targets, chain);
        return;
    }
    for (uint32_t i = 0; i < targets->count; i++) {
        struct peer *to = shard_find(shard, targets->cids[i]);
        struct route_targets one = *targets;

        one.cids += i;
        one.count = 1;
        if (to == NULL)
            continue;
        if (to->type == PEER_LEAF && link_of(to)->account != shard->delivery->source.account)
            tracing_send_to_importer(shard, to, targets->subject, append_traced, &one);
        else
            tracing_send_to_server(shard, to, targets->queues, append_traced, &one);
    }
}

/* --- on any shard ----------------------------------------------------------------------------- */

/* Sends to the targets for which this shard has lanes, and returns the other targets. It partitions targets->cids in
 * place, with the cids of the lanes first, so a caller must fill in the cids again before it reuses them. */
static struct route_targets send_on_lanes(struct shard *shard, const struct route_targets *targets,
                                          const struct selection *chain)
{
    struct route_targets lanes = *targets;
    struct route_targets rest = *targets;

    lanes.count = 0;
    for (uint32_t i = 0; i < targets->count; i++) {
        const struct route *lane = lane_find(shard, targets->cids[i]);

        if (lane == NULL)
            continue;
        targets->cids[i] = targets->cids[lanes.count];
        targets->cids[lanes.count++] = lane->peer.cid;
    }
    if (lanes.count > 0)
        append_to_routes(shard, &lanes, chain);
    rest.cids += lanes.count;
    rest.count -= lanes.count;
    return rest;
}

static void send_to_routes(struct shard *shard, const struct route_targets *targets,
                           const struct selection *chain)
{
    struct delivery *d = shard->delivery;
    struct route_targets rest;
    struct shard_batch batch;

    if (shard->index == SHARD_HOME) {
        append_to_routes(shard, targets, chain);
        return;
    }
    if (shard->lanes.count > 0 && lanes_carry(shard->broker, d->source.account)) {
        rest = send_on_lanes(shard, targets, chain);
        targets = &rest;
        if (rest.count == 0)
            return;
    }
    batch = delivery_for_shard(d, SHARD_HOME, SOURCE_SHARD_LINKS);
    batch.source.queues = targets->queues;
    if (targets->is_for_queue_only && batch.source.reroutes == 0)
        batch.source.reroutes = 1;
    batch.subject = targets->subject;
    batch.links = targets->cids;
    batch.link_count = targets->count;
    batch.next = chain->next;
    batch.at = chain->at;
    batch.count = chain->count;
    if (d->source.stamp.version_ns != 0 && targets->queues.len == 0 && d->current.rule.is_stored &&
        store_callbacks->has_versions(d->source.account) &&
        bytes_equal(targets->subject, plan_subject(d->current.plan)))
        batch.number = d->current.number; /* for forward_to_named() */
    d->receiver_shards |= UINT64_C(1) << SHARD_HOME;
    shard_messages_send(shard, &batch);
}

/* Links per call of send_to_routes(), since their ids must fit into one record for the home shard. */
#define TARGETS_MAX 1024

/* Sends the batch to the links that have plain subscriptions and no messages for queue groups. Consecutive links in the
 * plan that know the subject by the same name get the same bytes. */
static uint32_t forward_plain(struct shard *shard)
{
    struct delivery *d = shard->delivery;
    const struct plan *p = d->current.plan;
    struct selection all = {.count = d->batch.count};
    struct route_targets targets = {.cids = d->scratch.targets, .subject = plan_subject(p)};
    unsigned places = d->current.rule.plain;
    uint32_t name_end = 0;
    uint32_t reached = 0;
    uint32_t next = 0;

    for (uint32_t r = (places & TO_NODES) != 0 ? 0 : p->plain_node_count; r < p->plain_link_count;
         r++) {
        const struct plan_link *link = &p->links[r];

        while (next < d->scratch.assignment_count && d->scratch.assignments[next].link < r)
            next++;
        if ((link->place & places) == 0 ||
            delivery_would_return(d, link->place, link->cid, link->origin, link->name.len > 0) ||
            (next < d->scratch.assignment_count && d->scratch.assignments[next].link == r))
            continue;
        if (link->name.end != name_end || targets.count == TARGETS_MAX) {
            if (targets.count > 0)
                send_to_routes(shard, &targets, &all);
            targets.count = 0;
            targets.subject = plan_subject_for(p, link->name);
            name_end = link->name.end;
        }
        d->scratch.targets[targets.count++] = link->cid;
        reached++;
    }
    if (targets.count > 0)
        send_to_routes(shard, &targets, &all);
    return reached;
}

/* --- messages for queue groups on other nodes ------------------------------------------------- */

/* The queue groups that one message must be delivered to on one node, in the order of the plan. */
struct queue_set {
    const struct link_assignment *assignments;
    uint32_t count;
};

static bool is_same_queue_set(const struct queue_set *a, const struct queue_set *b)
{
    if (a->count != b->count)
        return false;
    for (uint32_t i = 0; i < a->count; i++) {
        if (a->assignments[i].queue != b->assignments[i].queue)
            return false;
    }
    return true;
}

/* Returns how long the names may be so that each line of the batch stays below LINK_SENT_LINE_MAX. */
static size_t queue_names_max(const struct delivery *d)
{
    size_t others = d->current.plan->route_prefix_len + d->source.left_accounts.len +
                    ((d->source.flags & MESSAGE_MARKS) == 0 ? 0 : STORABLE_MARK_ROOM) +
                    d->source.origin.len + d->batch.subject_max + LINE_SLACK;
    size_t reply_len = 0;

    for (uint32_t i = 0; i < d->batch.count; i++) {
        if (d->batch.messages[i].reply_len > reply_len)
            reply_len = d->batch.messages[i].reply_len;
    }
    others += reply_len;
    if (others + DELIVERY_QUEUES_MAX <= LINK_SENT_LINE_MAX)
        return DELIVERY_QUEUES_MAX;
    return others < LINK_SENT_LINE_MAX ? LINK_SENT_LINE_MAX - others : 0;
}

/* Writes the names of as many groups as fit into one message, and removes these groups from
 * <queues>. With <needs_name>, writes the first name even if the line gets too long: then append_to_routes() counts the
 * message as dropped. */
static struct bytes write_queue_names(struct delivery *d, struct queue_set *queues, bool needs_name)
{
    size_t max = queues->count > 0 ? queue_names_max(d) : 0;
    size_t len = 0;

    for (; queues->count > 0; queues->assignments++, queues->count--) {
        const struct plan_queue *q = &d->current.plan->queues[queues->assignments->queue];

        if (len + q->name_len + 1 > (needs_name && len == 0 ? DELIVERY_QUEUES_MAX : max))
            break;
        memcpy(d->scratch.names + len, d->current.plan->text + q->name_at, q->name_len);
        len += q->name_len;
        d->scratch.names[len++] = ' ';
    }
    return bytes_of(d->scratch.names, len);
}

/* Sends on a message that is only for a queue group. natter learns that from the repeated name, which the link's shard
 * writes. <name> is at the beginning of d->scratch.names. */
static void send_for_queue_only(struct shard *shard, struct route_targets *target,
                                struct bytes name, const struct selection *span)
{
    struct peer *to = shard_find(shard, target->cids[0]);

    target->is_for_queue_only = true;
    target->queues = to == NULL ? name : queue_reroute_write_mark(shard->delivery, name.len, to);
    if (target->queues.len > 0)
        send_to_routes(shard, target, span);
    else
        delivery_lose(shard, LOSS_TOO_LARGE, span->count, to);
}

/* Sends the messages in <span> to link <r> of the plan, for the groups in <queues>. If the names do not fit into one
 * line, further copies carry the rest. That is harmless if the link has no plain subscriptions. Otherwise these must
 * not receive the copies, so each copy names one group twice, as in "| w w" (queue_reroute.h). Only natter nodes
 * understand that; for other servers the remaining groups lose the messages. */
static void send_with_queues(struct shard *shard, uint32_t r, struct queue_set queues,
                             const struct selection *span)
{
    struct delivery *d = shard->delivery;
    const struct plan_link *link = &d->current.plan->links[r];
    uint64_t cid = link->cid;
    struct route_targets targets = {
        .cids = &cid, .count = 1, .subject = plan_subject_for(d->current.plan, link->name)};
    bool is_plain = r < d->current.plan->plain_link_count;

    if (d->source.reroutes > 0) {
        if (queues.count > 0)
            send_for_queue_only(shard, &targets, write_queue_names(d, &queues, true), span);
        return;
    }
    do {
        cid = link->cid;
        targets.queues = write_queue_names(d, &queues, !is_plain);
        if (targets.queues.len > 0 || is_plain)
            send_to_routes(shard, &targets, span);
    } while (queues.count > 0 && targets.queues.len > 0 && !is_plain);
    for (; queues.count > 0 && link->is_natter_node; queues.assignments++, queues.count--) {
        struct link_assignment twice[] = {*queues.assignments, *queues.assignments};
        struct queue_set marked = {.assignments = twice, .count = 2};

        cid = link->cid;
        targets.queues = write_queue_names(d, &marked, false);
        if (marked.count > 0)
            break;
        send_to_routes(shard, &targets, span);
    }
    if (queues.count > 0)
        delivery_lose(shard, LOSS_TOO_MANY_QUEUE_GROUPS, (uint64_t)span->count * queues.count,
                      NULL);
}

/* Returns the assignments of message <i>, which are next in the route's list, and moves *at
 * behind them. */
static struct queue_set take_queue_set(const struct link_assignment **at,
                                       const struct link_assignment *end, uint32_t i)
{
    struct queue_set queues = {.assignments = *at};

    while (*at < end && (*at)->message == i) {
        (*at)++;
        queues.count++;
    }
    return queues;
}

/* Sends one node its messages, in order. Consecutive messages for the same groups go together. */
static void forward_assigned_to(struct shard *shard, uint32_t r,
                                const struct link_assignment *assignments,
                                const struct link_assignment *end)
{
    struct delivery *d = shard->delivery;
    struct selection span = {.next = d->scratch.next};
    struct queue_set current = {0};
    uint32_t last = 0;

    for (uint32_t i = 0; i < d->batch.count; i++) {
        struct queue_set queues = take_queue_set(&assignments, end, i);

        if (queues.count == 0 && r >= d->current.plan->plain_link_count)
            continue;
        if (span.count > 0 && !is_same_queue_set(&queues, &current)) {
            send_with_queues(shard, r, current, &span);
            span.count = 0;
        }
        if (span.count++ == 0)
            span.at = i;
        else
            d->scratch.next[last] = (uint16_t)i;
        d->scratch.next[i] = BATCH_END;
        last = i;
        current = queues;
    }
    send_with_queues(shard, r, current, &span);
}

static int compare_assignments(const void *left, const void *right)
{
    const struct link_assignment *a = left;
    const struct link_assignment *b = right;

    if (a->link != b->link)
        return a->link < b->link ? -1 : 1;
    if (a->message != b->message)
        return a->message < b->message ? -1 : 1;
    return a->queue < b->queue ? -1 : a->queue > b->queue;
}

static uint32_t forward_assigned(struct shard *shard)
{
    struct delivery *d = shard->delivery;
    uint32_t count = 0;

    for (uint32_t from = 0, to; from < d->scratch.assignment_count; from = to) {
        for (to = from + 1; to < d->scratch.assignment_count &&
                            d->scratch.assignments[to].link == d->scratch.assignments[from].link;)
            to++;
        forward_assigned_to(shard, d->scratch.assignments[from].link, d->scratch.assignments + from,
                            d->scratch.assignments + to);
        count++;
    }
    return count;
}

/* Allocates scratch memory for this many routes. False when out of memory. */
static bool reserve_scratch(struct delivery *d, uint32_t targets)
{
    return array_grow(&d->scratch.targets, &d->scratch.target_cap, targets,
                      sizeof *d->scratch.targets) &&
           delivery_reserve_names(d);
}

uint32_t forward_batch(struct shard *shard)
{
    struct delivery *d = shard->delivery;

    if (!reserve_scratch(d, d->current.plan->link_count)) {
        delivery_lose(shard, LOSS_OUT_OF_MEMORY,
                      (uint64_t)d->batch.count * d->current.plan->plain_link_count +
                          d->scratch.assignment_count,
                      NULL);
        return d->current.plan->link_count; /* there are subscribers */
    }
    if (d->scratch.assignment_count > 1)
        qsort(d->scratch.assignments, d->scratch.assignment_count, sizeof *d->scratch.assignments,
              compare_assignments);
    return forward_plain(shard) + forward_assigned(shard);
}

uint32_t forward_to_named(struct shard *shard)
{
    struct delivery *d = shard->delivery;
    struct selection all = {.count = d->batch.count};
    uint32_t count = (uint32_t)(d->current.links.len / sizeof *d->scratch.targets);
    struct route_targets targets = {
        .count = count, .subject = plan_subject(d->current.plan), .queues = d->source.queues};
    bool is_superseded =
        d->current.number != 0 && store_callbacks->check(shard, d->source.account, targets.subject,
                                                         d->current.number) == FRESHNESS_SUPERSEDED;

    if (!reserve_scratch(d, count)) {
        delivery_lose(shard, LOSS_OUT_OF_MEMORY, (uint64_t)all.count * count, NULL);
        return 0;
    }
    memcpy(d->scratch.targets, d->current.links.data, d->current.links.len);
    for (uint32_t i = 0; i < count; i++) {
        struct peer *to = shard_find(shard, d->scratch.targets[i]);

        /* Count the work that the home shard does for the other shard, which decides whether that shard gets a lane. If
         * its lane has just broken, drop the messages, since they would overtake those on the lane. */
        if (to != NULL && to->type == PEER_ROUTE && lanes_carry(shard->broker, d->source.account) &&
            !lanes_note_work(route_of(to), d->current.from_shard,
                             lane_work(all.count, d->batch.payload_bytes))) {
            d->scratch.targets[i] = 0;
            to = NULL;
        }
        if (to == NULL || peer_is_closing(to)) { /* since the other shard chose it */
            enum loss reason =
                lost_reason_of_closed_link(shard, d->scratch.targets[i], targets.subject);

            delivery_lose(shard, reason, all.count, to);
        } else if (is_superseded && !link_of(to)->store.is_known) {
            /* A node needs each stamp, and leaves out older versions itself. Other servers would deliver them. */
            d->scratch.targets[i] = 0;
        }
    }
    targets.cids = d->scratch.targets;
    if (d->source.reroutes == 0) {
        append_to_routes(shard, &targets, &all);
        return count;
    }
    memcpy(d->scratch.names, targets.queues.data, targets.queues.len);
    send_for_queue_only(shard, &targets, bytes_of(d->scratch.names, targets.queues.len), &all);
    return count;
}

void forward_rerouted(struct shard *shard, uint64_t cid, struct bytes subject, struct bytes name,
                      uint16_t at)
{
    struct route_targets targets = {.cids = &cid, .count = 1, .subject = subject};
    struct selection one = {.next = shard->delivery->scratch.next, .at = at, .count = 1};

    send_for_queue_only(shard, &targets, name, &one);
}
