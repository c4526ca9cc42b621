#include "node/broker/delivery/tracing.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/base/text.h"
#include "lib/nats/subject.h"
#include "lib/nats/trace_headers.h"
#include "node/broker/account/stream_import.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/cluster/route.h"
#include "node/broker/cluster/route_permissions.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/service_reply.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/shard/broker.h"
#include "node/config/imports.h"
#include "node/config/permissions.h"

#include <stdio.h>
#include <stdlib.h>

/* Each server needs its own copy of a traced message, because the hop header differs. These limit the bytes of all
 * copies of one message. Headers have a lower limit, since they are parsed line by line. */
#define COPIED_BYTES_MAX ((size_t)16 << 20)
#define COPIED_HEADER_BYTES_MAX ((size_t)128 << 10)

/* How long events of other servers can return from another account. */
#define EVENTS_WAIT_NS (10 * (int64_t)CLOCK_NS_PER_SEC)

#define RULE_SIZE 320

/* nats-server's texts. */
#define ERROR_NO_ECHO "Not delivered because of no echo"
#define ERROR_DENIED "Not delivered because subscription denies this subject"
#define ERROR_CLOSED "Not delivered because client is closed"
#define ERROR_OLD_NOT_SENT "Not delivered because remote does not support message tracing"
#define ERROR_OLD_SENT                                                                             \
    "Message delivered but remote does not support message tracing so no trace event generated "   \
    "from there"

#define ERROR_LARGE_NOT_SENT "Not delivered because the message is too large to be traced there"
#define ERROR_LARGE_SENT "Message delivered but it is too large to be traced there"

/* --- entries ---------------------------------------------------------------------------------- */

/* Describes a connection. For one of another shard, an account with its interest must be locked. */
static struct trace_entry entry_for(enum trace_step step, const struct peer *p)
{
    static const enum trace_kind kinds[] = {[PEER_INTERNAL] = TRACE_SYSTEM,
                                            [PEER_CLIENT] = TRACE_CLIENT,
                                            [PEER_ROUTE] = TRACE_ROUTE,
                                            [PEER_LEAF] = TRACE_LEAF};

    return (struct trace_entry){.step = step,
                                .kind = kinds[p->type],
                                .cid = p->cid,
                                .name = bytes_of_str(p->kind->name_of(p))};
}

static void add_entry(struct shard *shard, struct trace_entry *entry)
{
    entry->wall_ns = broker_wall_ns(shard);
    message_trace_add(shard->trace, entry);
    step_count(shard, 1);
}

static void set_error(struct trace_entry *entry, const char *error, const char *reason)
{
    entry->error = bytes_of_str(error);
    entry->reason = bytes_of_str(reason);
}

/* Moves the reason for a loss into the entry. False if nothing was lost. */
static bool take_loss(struct shard *shard, struct trace_entry *entry)
{
    enum loss loss = shard->traced_loss;

    if (loss != LOSS_NONE)
        set_error(entry, loss_text(loss), loss_name(loss));
    shard->traced_loss = LOSS_NONE;
    return loss != LOSS_NONE;
}

static struct bytes describe_rule(const struct permission_entry *denial, char out[RULE_SIZE])
{
    if (denial == NULL)
        return bytes_of_str("no entry of allow");
    snprintf(out, RULE_SIZE, "deny \"%.*s%s%.*s\"", BYTES_ARG(denial->subject),
             denial->queue.len > 0 ? " " : "", BYTES_ARG(denial->queue));
    return bytes_of_str(out);
}

/* --- copies with other headers ---------------------------------------------------------------- */

static struct bytes headers_of(const struct event *e)
{
    return bytes_of(e->payload.data, e->header_len);
}

/* Replaces the payload of *<e> by a copy with this destination and hop. Returns its memory, to be freed; NULL when out
 * of memory. */
static char *rewrite(struct event *e, struct bytes dest, struct bytes hop)
{
    struct bytes body = bytes_after(e->payload, e->header_len);
    char *text = malloc(trace_headers_room(headers_of(e), dest, hop) + body.len);

    if (text == NULL)
        return NULL;
    e->header_len = (uint32_t)trace_headers_write(headers_of(e), dest, hop, text);
    text_append(text + e->header_len, body);
    e->payload = bytes_of(text, e->header_len + body.len);
    e->tail = bytes_of("", 0);
    return text;
}

/* --- the beginning and the end ---------------------------------------------------------------- */

static bool is_tracing_server(struct peer *p)
{
    return p->headers &&
           (p->type == PEER_LEAF ? leaf_of(p)->proto : route_of(p)->info.proto) >= TRACE_PROTOCOL;
}

/* Returns why the message is not traced, or NULL. */
static const char *find_obstacle(struct peer *from, const struct event *e,
                                 const struct trace_headers *headers)
{
    struct bytes dest = headers->dest;
    struct bytes word;

    if (dest.len > (size_t)from->shard->options->max_control_line ||
        subject_check_publish(dest) != STATUS_OK || !bytes_take_word(&dest, &word) ||
        word.len != headers->dest.len || memchr(word.data, '\r', word.len) != NULL)
        return "its destination is not a valid subject";
    if (e->header_len > TRACING_HEADER_BYTES_MAX)
        return "its headers are too large";
    if (headers->is_ambiguous)
        return "its destination is ambiguous";
    /* A server without tracing has not checked its client's permission for the destination, nor changed the destination
     * if the message has entered another account. */
    if (from->type == PEER_ROUTE && !is_tracing_server(from))
        return "it comes from a server that does not trace";
    if (from->type == PEER_LEAF &&
        leaf_rules_check_in(leaf_of(from), headers->dest) != LEAF_CROSSES)
        return "the leaf node may not publish to its destination";
    return NULL;
}

bool tracing_begin(struct peer *from, struct account *account, struct event *e)
{
    struct shard *shard = from->shard;
    struct trace_headers headers = trace_headers_read(headers_of(e));
    struct trace_request request = {.account = account,
                                    .headers = headers_of(e),
                                    .size = e->payload.len,
                                    .event_max =
                                        account_payload_max(account, shard->options->max_payload)};
    struct trace_entry ingress = entry_for(TRACE_INGRESS, from);
    const char *obstacle;

    delivery_flush(shard);
    step_count(shard, STEP_VISITS_PER_OPERATION + e->header_len / 32);
    if (headers.dest.len == 0)
        return true;
    obstacle = find_obstacle(from, e, &headers);
    ingress.wall_ns = broker_wall_ns(shard);
    ingress.account = account_name(account);
    ingress.subject = e->subject;
    shard->trace = obstacle == NULL ? message_trace_new(&request, &ingress) : NULL;
    if (shard->trace != NULL)
        return true;
    log_ratelimited(LOG_WARN, "trace.ignored", "cid=%llu account=\"%s\" reason=\"%s\"",
                    (unsigned long long)from->cid, account->name,
                    obstacle == NULL ? "out of memory" : obstacle);
    if (headers.is_only)
        return false;
    shard->delivery->tracing.copy = rewrite(e, bytes_of("", 0), bytes_of("", 0));
    return shard->delivery->tracing.copy != NULL;
}

static void publish_event(struct shard *shard, struct message_trace *trace)
{
    char cluster[SERVER_INFO_NAME_MAX + 1];
    struct event_source source = broker_event_source(shard, cluster);
    struct event event = {.kind = EVENT_PUBLISH, .subject = trace->dest};
    char *text;

    trace->has_no_routes = !atomic_load(&shard->broker->has_routes);
    text = message_trace_write(trace, &source);
    if (text == NULL)
        return;
    event.payload = bytes_of_str(text);
    step_count(shard, event.payload.len / 32);
    /* A larger one would close the connection to a leaf node. */
    if (event.payload.len <= account_payload_max(trace->account, shard->options->max_payload))
        delivery_publish_own(shard, trace->account, &event);
    free(text);
}

void tracing_end(struct shard *shard)
{
    struct delivery *d = shard->delivery;
    struct message_trace *trace = shard->trace;

    delivery_flush(shard);
    free(d->tracing.copy);
    d->tracing.copy = NULL;
    if (trace == NULL)
        return;
    if (shard->traced_loss != LOSS_NONE)
        trace->loss = shard->traced_loss;
    shard->traced_loss = LOSS_NONE;
    shard->trace = NULL;
    d->tracing.copied_bytes = d->tracing.copied_header_bytes = 0;
    tracing_release(shard, trace);
}

void tracing_release(struct shard *shard, struct message_trace *trace)
{
    if (shard->trace == nullptr) /* a feature has lent it to the shard: see note_send() */
        shard->traced_loss = LOSS_NONE;
    if (!message_trace_unref(trace))
        return;
    publish_event(shard, trace);
    message_trace_free(trace);
}

/* --- on its way in ---------------------------------------------------------------------------- */

void tracing_note_mapping(struct shard *shard, struct bytes to)
{
    if (shard->trace != NULL)
        add_entry(shard, &(struct trace_entry){.step = TRACE_MAPPING, .to = to});
}

void tracing_note_denial(struct client *c, const char *what, struct bytes name)
{
    struct trace_entry why = {.rule = bytes_of_str("the subject is reserved for servers")};
    char error[STATUS_ERROR_MAX];
    char rule[RULE_SIZE];

    if (c->peer.shard->trace == NULL)
        return;
    snprintf(error, sizeof error, "Permissions Violation for %s \"%.*s\"", what, BYTES_ARG(name));
    set_error(&why, error, loss_name(LOSS_PUBLISH_DENIED));
    if (c->login.permissions != NULL && !permissions_may_publish(c->login.permissions, name))
        why.rule = describe_rule(permissions_find_publish_denial(c->login.permissions, name), rule);
    message_trace_refuse(c->peer.shard->trace, &why);
}

void tracing_note_verdict(struct shard *shard, struct verdict verdict)
{
    if (shard->trace != nullptr && verdict.kind != VERDICT_ACCEPTED)
        shard->trace->verdict = verdict_name(verdict);
}

bool tracing_note_node(struct shard *shard)
{
    if (shard->trace == NULL)
        return true;
    tracing_note_store(shard, NULL);
    return !shard->trace->is_only;
}

void tracing_note_store(struct shard *shard, const char *refusal)
{
    struct trace_entry entry = {.step = TRACE_EGRESS,
                                .kind = TRACE_SYSTEM,
                                .is_store = true,
                                .name = bytes_of_str(shard->broker->server_name)};

    if (refusal != NULL)
        set_error(&entry, "Not Stored", refusal);
    add_entry(shard, &entry);
}

/* --- subscribers ------------------------------------------------------------------------------ */

static struct trace_entry entry_for_subscriber(const struct shard *shard, enum trace_step step,
                                               const struct subscription *sub)
{
    const struct client *c = client_of(sub->peer);
    struct trace_entry entry = entry_for(step, sub->peer);

    entry.pattern = subscription_pattern(sub);
    entry.queue = subscription_queue(sub);
    if (c != nullptr && c->peer.is_end_user)
        entry.user = bytes_of_str(login_user_name(&c->login));
    if (c != NULL && c->account != shard->trace->account)
        entry.account = account_name(c->account);
    return entry;
}

/* Whether <importer> gets the subject straight from <exporter>, by an import with allow_trace. */
static bool import_allows_trace(const struct account *importer, const struct account *exporter,
                                struct bytes subject)
{
    const struct imports *imports = atomic_load(&importer->imports);

    for (size_t i = 0; imports != NULL && i < imports->of[IMPORT_STREAM].count; i++) {
        const struct import *import = &imports->of[IMPORT_STREAM].items[i];

        if (import->allows_trace && strcmp(import->account, exporter->name) == 0 &&
            subject_matches(subject_transform_source(import->inward), subject))
            return true;
    }
    return false;
}

/* Notes that the message enters <account> by a stream import, as <subject>. False if the trace must show no more: the
 * import does not allow that, or the message goes on to another server. */
static bool note_stream_import(struct shard *shard, const struct account *account,
                               struct bytes subject, bool leaves)
{
    const struct delivery *d = shard->delivery;
    struct trace_entry import = {.step = TRACE_STREAM_EXPORT,
                                 .account = account_name(account),
                                 .to = subject,
                                 .is_hidden =
                                     leaves || !import_allows_trace(account, d->source.account,
                                                                    plan_subject(d->current.plan))};

    add_entry(shard, &import);
    return !import.is_hidden;
}

void tracing_note_subscriber(struct shard *shard, const struct subscription *sub,
                             struct bytes subject)
{
    const struct account *account = client_of(sub->peer)->account;
    struct trace_entry entry = entry_for_subscriber(shard, TRACE_EGRESS, sub);

    if (!take_loss(shard, &entry) && peer_is_closing(sub->peer))
        set_error(&entry, ERROR_CLOSED, TRACE_CLOSED);
    entry.pending = sub->peer->outbox.pending;
    if (!delivery_is_pending(shard->delivery) || account == shard->delivery->source.account ||
        note_stream_import(shard, account, subject, false))
        add_entry(shard, &entry);
}

/* A search of the subscriptions that match a traced message. */
struct others {
    struct shard *shard;
    const struct source *from;
    struct bytes subject;
    uint64_t checked_cid; /* the last server whose permissions were checked */
    const char *denial;   /* the result */
    size_t listed_bytes;  /* of the permissions of leaf nodes that were checked */
    uint64_t looked_at;   /* subscriptions */
};

/* <sub> belongs to a client, which knows the message as <subject>. */
static void note_other_client(struct others *others, const struct subscription *sub,
                              struct bytes subject)
{
    const struct permissions *permissions = client_of(sub->peer)->login.permissions;
    struct trace_entry entry = entry_for_subscriber(others->shard, TRACE_EGRESS, sub);
    char rule[RULE_SIZE];

    if (!client_may_receive(sub, subject)) {
        set_error(&entry, ERROR_DENIED, TRACE_RECEIVE_DENIED);
        entry.rule =
            describe_rule(permissions_find_receive_denial(permissions, subject, entry.queue), rule);
    } else if (sub->peer == others->from->peer && !client_echoes(sub->peer, sub)) {
        set_error(&entry, ERROR_NO_ECHO, TRACE_NO_ECHO);
    } else if (!subscription_is_plain(sub)) {
        entry.step = TRACE_MEMBER;
    } else {
        return;
    }
    add_entry(others->shard, &entry);
}

static void note_other_importer(struct others *others, const struct stream_import *imported)
{
    char out[TRANSFORM_RESULT_MAX];
    struct bytes subject;

    if (imported->via != NULL || !imported->import->allows_trace)
        return;
    subject = stream_import_subject(imported, others->subject, out);
    if (subject.len > 0)
        note_other_client(others, imported->original, subject);
}

/* Returns the option that keeps the message from the subscription of another server, or NULL. */
static const char *find_server_denial(struct others *others, const struct subscription *sub)
{
    struct peer *to = sub->peer;
    const struct account *account = others->from->account;

    if (to->type == PEER_LEAF) {
        others->listed_bytes += leaf_of(to)->rules.listed_bytes[LEAF_OUTWARD];
        if (leaf_view_blocks_js(&leaf_of(to)->view, others->subject))
            return "requests for JetStream cross leaf connections only with a domain";
        return leaf_rules_check_out(leaf_of(to), others->subject, subscription_queue(sub)) ==
                       LEAF_CROSSES
                   ? NULL
                   : "deny_exports, deny_imports, or the permissions of the leaf node's user";
    }
    if (!route_permissions_export(others->shard, account, others->subject))
        return "cluster.permissions.export of this node";
    return route_permissions_other_imports(route_of(to), account, others->subject)
               ? NULL
               : "cluster.permissions.import of that node";
}

static void note_other_server(struct others *others, const struct subscription *sub)
{
    struct trace_entry entry = entry_for_subscriber(others->shard, TRACE_MEMBER, sub);
    bool is_checked = sub->peer->cid == others->checked_cid &&
                      (sub->peer->type != PEER_LEAF || !leaf_of(sub->peer)->rules.names_groups);

    if (sub->peer->type == PEER_LEAF && sub->stream_import != NULL)
        return; /* it belongs to another account */
    if (sub->peer == others->from->peer || link_is_gone(sub->peer) ||
        (is_checked && others->denial != NULL) ||
        (sub->peer->type == PEER_ROUTE && (source_rule_of(others->from)->members & TO_NODES) == 0))
        return;
    if (!is_checked)
        others->denial = find_server_denial(others, sub);
    others->checked_cid = sub->peer->cid;
    if (others->denial != NULL) {
        entry = entry_for(TRACE_EGRESS, sub->peer);
        set_error(&entry, ERROR_DENIED, TRACE_RECEIVE_DENIED);
        entry.rule = bytes_of_str(others->denial);
    } else if (subscription_is_plain(sub)) {
        return;
    } else {
        entry.count = subscription_weight(sub);
    }
    add_entry(others->shard, &entry);
}

static bool note_other(struct interest_entry *entry, void *arg)
{
    struct others *others = arg;
    const struct subscription *sub = subscription_of(entry);

    if (sub->peer->type == PEER_ROUTE || sub->peer->type == PEER_LEAF)
        note_other_server(others, sub);
    else if (subscription_has_sid(sub))
        note_other_client(others, sub, others->subject);
    else if (sub->peer->type == PEER_CLIENT)
        note_other_importer(others, sub->stream_import);
    return ++others->looked_at < TRACING_OTHERS_MAX &&
           others->listed_bytes < TRACING_LISTED_BYTES_MAX;
}

void tracing_note_others(struct shard *shard, const struct source *from, struct bytes subject)
{
    struct others others = {.shard = shard, .from = from, .subject = subject};
    uint32_t visited = INTEREST_VISITS_MAX; /* in: the limit; out: the visits made */

    if (shard->trace == NULL)
        return;
    account_read(from->account);
    interest_match(&from->account->interest, subject, note_other, &others, &visited);
    account_read_end(from->account);
    step_count(shard,
               visited + others.looked_at + others.listed_bytes / LEAF_RULES_BYTES_PER_VISIT);
}

/* --- other servers ---------------------------------------------------------------------------- */

/* Replaces the only message of the batch. */
static void set_message(struct batch *batch, const struct message *m, struct block *input_block)
{
    batch_clear(batch);
    batch_add(batch, m);
    batch->input_block = input_block;
}

/* Gives the message in the batch another destination and hop, unless it would exceed <size_max>. Returns memory to free
 * after it is sent. NULL: it stays as it is. */
static char *rewrite_message(struct shard *shard, struct bytes dest, struct bytes hop,
                             size_t size_max)
{
    struct delivery *d = shard->delivery;
    struct message m = d->batch.messages[0];
    struct event e = delivery_event_of(d->current.subject, &m);
    char *tail = NULL;
    char *copy;

    d->tracing.copied_bytes += m.size;
    d->tracing.copied_header_bytes += m.header_len;
    copy = rewrite(&e, dest, hop);
    if (copy != NULL && e.payload.len <= size_max)
        tail = malloc(batch_tail_room(&e));
    if (tail != NULL) {
        m.tail = tail;
        m.tail_len = (uint32_t)batch_write_tail(&e, tail);
        m.size = (uint32_t)e.payload.len;
        m.header_len = e.header_len;
        set_message(&d->batch, &m, NULL);
    }
    free(copy);
    return tail;
}

/* Writes <hop> into the headers of the batch's message. Returns memory to free, or NULL if a limit prevents it. */
static char *add_hop(struct shard *shard, const struct peer *to, struct bytes hop)
{
    struct delivery *d = shard->delivery;
    struct event e = delivery_event_of(d->current.subject, &d->batch.messages[0]);

    if (d->tracing.copied_bytes >= COPIED_BYTES_MAX ||
        d->tracing.copied_header_bytes >= COPIED_HEADER_BYTES_MAX)
        return NULL;
    return rewrite_message(shard, trace_headers_read(headers_of(&e)).dest, hop,
                           to->type == PEER_LEAF
                               ? account_payload_max(d->source.account, shard->options->max_payload)
                               : SIZE_MAX);
}

void tracing_send_to_importer(struct shard *shard, struct peer *to, struct bytes subject,
                              void (*send)(struct shard *shard, const void *arg), const void *arg)
{
    struct batch *batch = &shard->delivery->batch;
    struct message original = batch->messages[0];
    struct block *input_block = batch->input_block;
    char *tail;

    note_stream_import(shard, link_of(to)->account, subject, true);
    if (shard->trace->is_only)
        return;
    tail = rewrite_message(shard, bytes_of("", 0), bytes_of("", 0), SIZE_MAX);
    if (tail != NULL)
        send(shard, arg);
    else
        delivery_lose(shard, LOSS_OUT_OF_MEMORY, 1, to);
    set_message(batch, &original, input_block);
    shard->traced_loss = LOSS_NONE;
    free(tail);
}

static struct bytes next_hop(const struct message_trace *trace, char out[2 * MESSAGE_TRACE_HOP_MAX])
{
    snprintf(out, 2 * MESSAGE_TRACE_HOP_MAX, "%.*s%s%u", BYTES_ARG(trace->hop),
             trace->hop.len > 0 ? "." : "", trace->hops + 1);
    return bytes_of_str(out);
}

void tracing_send_to_server(struct shard *shard, struct peer *to, struct bytes queues,
                            void (*send)(struct shard *shard, const void *arg), const void *arg)
{
    struct batch *batch = &shard->delivery->batch;
    struct message original = batch->messages[0];
    struct block *input_block = batch->input_block;
    struct trace_entry entry = entry_for(TRACE_EGRESS, to);
    char number[2 * MESSAGE_TRACE_HOP_MAX];
    struct bytes hop = next_hop(shard->trace, number);
    char *tail = is_tracing_server(to) ? add_hop(shard, to, hop) : NULL;
    enum loss when_full = to->type == PEER_ROUTE ? LOSS_ROUTE_FULL : LOSS_LEAFNODE_FULL;
    uint64_t sent_before = to->out_msgs;

    if (queues.len > 0)
        entry.queue = bytes_of(queues.data, queues.len - 1);
    entry.pending = to->outbox.pending + (to->type == PEER_ROUTE ? route_of(to)->queue.pending : 0);
    /* The connection's own counter includes other accounts. */
    entry.dropped = atomic_load(&shard->trace->account->losses.by_reason[when_full]);
    if (tail == NULL && shard->trace->is_only) {
        set_error(&entry, is_tracing_server(to) ? ERROR_LARGE_NOT_SENT : ERROR_OLD_NOT_SENT,
                  TRACE_NOT_TRACED);
        add_entry(shard, &entry);
        return;
    }
    send(shard, arg);
    set_message(batch, &original, input_block);
    if (to->out_msgs == sent_before) {
        take_loss(shard, &entry);
    } else if (tail == NULL) {
        set_error(&entry, is_tracing_server(to) ? ERROR_LARGE_SENT : ERROR_OLD_SENT,
                  TRACE_NOT_TRACED);
    } else {
        entry.hop = hop;
        shard->trace->hops++;
    }
    shard->traced_loss = LOSS_NONE; /* other messages may have made room for it */
    if (entry.hop.len > 0 || entry.error.len > 0)
        add_entry(shard, &entry);
    free(tail);
}

/* --- other accounts --------------------------------------------------------------------------- */

/* Returns a destination in the other account, from which events come back to the one that tracing_begin() has checked.
 * Empty when out of memory. */
static struct bytes add_return_path(struct shard *shard, struct account *there,
                                    char out[SERVICE_REPLY_SUBJECT_LEN])
{
    struct service_reply return_path = {.from = there,
                                        .to = shard->trace->account,
                                        .reply = shard->trace->dest,
                                        .kind = RESPONSE_STREAM,
                                        .threshold_ns = EVENTS_WAIT_NS};

    return bytes_of(out,
                    service_reply_add(shard, &return_path, out) ? SERVICE_REPLY_SUBJECT_LEN : 0);
}

uint32_t tracing_publish_across(struct shard *shard, const struct trace_crossing *crossing,
                                const struct source *there, const struct event *e,
                                struct block *input_block)
{
    struct trace_headers headers = {0};
    struct event event = *e;
    char return_subject[SERVICE_REPLY_SUBJECT_LEN];
    struct bytes dest = {0};
    uint32_t reached;
    char *copy;

    if (trace_headers_are_in(headers_of(e)))
        headers = trace_headers_read(headers_of(e));
    if (headers.dest.len == 0)
        return delivery_publish_at_once(shard, there, e, input_block);
    if (shard->trace != NULL && crossing->allows_trace)
        dest = add_return_path(shard, there->account, return_subject);
    if (shard->trace != NULL) {
        add_entry(shard,
                  &(struct trace_entry){.step = TRACE_SERVICE_IMPORT,
                                        .account = account_name(there->account),
                                        .from = crossing->subject,
                                        .to = there->kind == SOURCE_RESPONSE ? dest : e->subject,
                                        .is_hidden = dest.len == 0});
    }
    if (dest.len == 0 && headers.is_only)
        return 0;
    event.kind = dest.len > 0 ? EVENT_TRACED : EVENT_PUBLISH;
    if (dest.len == 0 &&
        there->kind != SOURCE_RESPONSE) /* a response must not grow beyond max_payload */
        dest = bytes_of_str(TRACE_DISABLED);
    copy = rewrite(&event, dest, headers.hop);
    reached = copy == NULL ? 0 : delivery_publish_at_once(shard, there, &event, NULL);
    free(copy);
    return reached;
}
