/* /connz: the connected clients, and those that have disconnected recently.
 *
 * It visits the shards twice. The first time it collects the matching connections, with one number each to sort them
 * by. The second time it writes the ones that the document shows. Clients that disconnect or move in between may be
 * missing.
 *
 * If they do not fit on a document, it shows fewer: see write_fewer().
 *
 * The functions run in this order. Those on the right are steps, which request_visit() repeats until they are done:
 *
 *     connz_write()      add_matching()   each shard: collects the matching connections
 *     sort_matching()    sort()           home shard
 *     write_details()    write_shown()    each shard: writes the JSON of its connections to <texts>
 *     begin_doc()       put_shown()      home shard: copies these texts to the document, in sorted order */
#include "lib/base/clock.h"
#include "lib/base/minmax.h"
#include "lib/nats/subject.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/client/closed_clients.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"
#include "node/monitor/choice.h"
#include "node/monitor/handlers.h"
#include "node/monitor/put_subscriptions.h"
#include "node/monitor/walk.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define SUBJECT_FILTER_SIZE 1024
/* reserved for the JSON around and between the connections */
#define AROUND_BYTES ((size_t)16 << 10)
#define PIECE_BYTES ((size_t)64 << 10) /* the most that put_piece() copies at once */

struct entry { /* the text of one connection in connz_query.texts */
    size_t begin;
    size_t len;
};

struct connz_query {
    struct request *request;
    struct choice_filter filter;
    char subject[SUBJECT_FILTER_SIZE]; /* only clients whose subscriptions overlap it; "" for all */
    bool narrows_lists;                /* their lists have only these subscriptions */
    bool lacks_list;                   /* the subscriptions of the only connection do not fit */
    uint64_t after_cid; /* if not 0, the offset is the number of connections up to this one */
    bool shows_users;
    enum subscription_detail detail;
    struct extent extent;

    /* the first visit */
    struct choice choice;
    struct client_walk clients;
    struct subscription_walk subscriptions; /* of the next client, to compare with <subject> */
    uint64_t closed; /* close_number of this shard's next closed client; 0: begin with the newest */

    /* the second visit */
    size_t shown_count;
    struct entry *entries; /* one for each item shown; its length is 0 until it is written */
    size_t written;        /* entries that are done on this shard, or on the document */
    struct doc row;        /* writes to <texts> */
    bool is_row_open;      /* a step has ended within the subscriptions of a client */
    struct subscription_list list;
    struct buffer texts;
    size_t copied; /* bytes of the next entry that are on the document */
};

/* --- parameters -------------------------------------------------------------------------------- */

static bool read_state(struct request *request, struct choice_filter *filter)
{
    char name[16];
    bool is_all;

    if (!request_text(request, "state", name, sizeof name))
        return false;
    is_all = strcasecmp(name, "any") == 0 || strcasecmp(name, "all") == 0;
    filter->open = is_all || name[0] == '\0' || strcasecmp(name, "open") == 0;
    filter->closed = is_all || strcasecmp(name, "closed") == 0;
    return filter->open || filter->closed ||
           request_refuse(request, "Error decoding state for %s", name);
}

static bool read_order(struct request *request, const struct choice_filter *filter,
                       const struct choice_order **out)
{
    char name[32];

    if (!request_text(request, "sort", name, sizeof name))
        return false;
    *out = choice_find_order(name);
    if (*out == NULL)
        return request_refuse(request, "invalid sorting option: %s", name);
    if ((*out)->needs_closed && filter->open)
        return request_refuse(request, "sort by %s only valid on closed connections", name);
    return true;
}

/* As in nats-server, ">" means all clients, and any other filter_subject needs an account. filter_subs is only in
 * natter. */
static bool read_subject(struct connz_query *query)
{
    if (!request_text(query->request, "filter_subs", query->subject, sizeof query->subject))
        return false;
    query->narrows_lists = query->subject[0] != '\0';
    if (!query->narrows_lists &&
        !request_text(query->request, "filter_subject", query->subject, sizeof query->subject))
        return false;
    if (strcmp(query->subject, ">") == 0)
        query->subject[0] = '\0';
    return query->subject[0] == '\0' || query->narrows_lists || query->filter.account[0] != '\0' ||
           request_refuse(query->request, "filter by subject only valid with account filtering");
}

/* Unlike an offset, it skips no connection if earlier ones have closed since the last page. Only in natter. */
static bool read_after_cid(struct connz_query *query)
{
    int64_t cid;

    if (!request_number(query->request, "after_cid", &cid))
        return false;
    if (cid < 1)
        return true;
    query->after_cid = (uint64_t)cid;
    query->extent.offset = 0;
    return query->choice.order->rank == choice_find_order("cid")->rank ||
           request_refuse(query->request, "after_cid only valid with sort=cid");
}

/* "cut_off" is a number of seconds before now. */
static bool read_cut_off(struct request *request, struct choice_filter *filter)
{
    uint64_t now_ns = request->doc.now_ns;
    int64_t seconds;

    if (!request_number(request, "cut_off", &seconds))
        return false;
    if (seconds > 0) {
        filter->cut_off_since_ns = (uint64_t)seconds < now_ns / CLOCK_NS_PER_SEC
                                       ? now_ns - (uint64_t)seconds * CLOCK_NS_PER_SEC
                                       : 1;
    }
    return true;
}

static bool read_parameters(struct connz_query *query)
{
    struct request *request = query->request;
    struct choice_filter *filter = &query->filter;
    int64_t cid;

    if (!request_extent(request, &query->extent) || !read_state(request, filter) ||
        !read_order(request, filter, &query->choice.order) ||
        !request_number(request, "cid", &cid) ||
        !request_text(request, "search", filter->search, sizeof filter->search) ||
        !request_flag(request, "auth", &query->shows_users) ||
        !request_detail(request, &query->detail) ||
        !request_text(request, "user", filter->user, sizeof filter->user) ||
        !request_text(request, "mqtt_client", filter->mqtt_client, sizeof filter->mqtt_client) ||
        !request_text(request, "type", filter->type, sizeof filter->type) ||
        !request_text(request, "acc", filter->account, sizeof filter->account) ||
        !read_cut_off(request, filter) || !read_subject(query) || !read_after_cid(query))
        return false;
    filter->cid = (uint64_t)cid;
    return true;
}

/* --- one connection ---------------------------------------------------------------------------- */

#define FACT(field) offsetof(struct client_facts, field)

static const struct doc_field fields[] = {
    {"cid", doc_u64_at, FACT(cid)},
    {"ip", doc_str_at, FACT(ip)},
    {"port", doc_u16_at, FACT(port)},
    {"start", doc_time_at, FACT(started_ns)},
    {"last_activity", doc_time_at, FACT(active_ns)},
    {"pending_bytes", doc_u64_at, FACT(pending)},
    {"in_msgs", doc_u64_at, FACT(in_msgs)},
    {"out_msgs", doc_u64_at, FACT(out_msgs)},
    {"in_bytes", doc_u64_at, FACT(in_bytes)},
    {"out_bytes", doc_u64_at, FACT(out_bytes)},
    {"subscriptions", doc_u64_at, FACT(subscriptions)},
    {"name", doc_str_if, FACT(name)},
    {"lang", doc_str_if, FACT(lang)},
    {"version", doc_str_if, FACT(version)},
    {"unsupported", doc_str_if, FACT(unsupported)},
};

static const struct doc_field waiting_fields[] = {
    {"slow_rule", doc_str_if, FACT(slow_rule)},
    {"waiting_bytes", doc_u64_at, FACT(waiting)},
    {"dropped_msgs", doc_u64_at, FACT(dropped_msgs)},
};

static void put_times(struct doc *doc, const struct client_facts *facts)
{
    uint64_t end_ns = facts->stopped_ns != 0 ? facts->stopped_ns : doc->now_ns;

    doc_duration(doc, "rtt", facts->rtt_ns);
    doc_uptime(doc, "uptime", subtract_or_zero(end_ns, facts->started_ns));
    doc_uptime(doc, "idle", subtract_or_zero(doc->now_ns, facts->active_ns));
    if (facts->stopped_ns != 0) {
        doc_time_at(doc, "stop", &facts->stopped_ns);
        doc_str(doc, "reason", status_reason(facts->status));
    }
}

/* As in nats-server, the global account is not named. */
static void put_user(const struct connz_query *query, struct doc *doc,
                     const struct client_facts *facts)
{
    const char *global = query->request->facts.broker->global.name;

    doc_str_if(doc, "authorized_user", &facts->user);
    if (strcmp(facts->account, global) != 0)
        doc_str_if(doc, "account", &facts->account);
    doc_str_if(doc, "issuer_key", &facts->issuer_key);
    doc_str(doc, "name_tag", facts->name_tag[0] != '\0' ? facts->name_tag : facts->account);
    doc_texts(doc, "tags", facts->tags);
}

/* Writes everything but the subscriptions. */
static void begin_connection(const struct connz_query *query, struct doc *doc,
                             const struct client_facts *facts)
{
    struct tls_names tls = peer_tls_names(facts->tls_version, facts->tls_suite);

    doc_open(doc, NULL, '{');
    doc_str(doc, "kind", "Client");
    doc_str(doc, "type", client_protocols[facts->port_kind].name);
    doc_fields(doc, fields, sizeof fields / sizeof fields[0], facts);
    if (client_protocols[facts->port_kind].name_is_id)
        doc_str_if(doc, "mqtt_client", &facts->name);
    if (facts->slow_rule[0] != '\0' || facts->waiting > 0)
        doc_fields(doc, waiting_fields, sizeof waiting_fields / sizeof waiting_fields[0], facts);
    if (facts->refused_subscriptions > 0)
        doc_number(doc, "refused_subscriptions", facts->refused_subscriptions);
    if (facts->is_silent)
        doc_flag(doc, "silent", true);
    put_times(doc, facts);
    if (tls.version[0] != '\0') {
        doc_str(doc, "tls_version", tls.version);
        doc_str(doc, "tls_cipher_suite", tls.suite);
    }
    if (query->lacks_list)
        doc_flag(doc, "subscriptions_omitted", true);
    if (query->shows_users)
        put_user(query, doc, facts);
}

/* --- the first visit: which connections match -------------------------------------------------- */

static void add_match(struct connz_query *query, const struct client_facts *facts)
{
    choice_add(&query->choice, facts);
    query->extent.offset += facts->cid <= query->after_cid;
}

/* Returns false if the step has to end. */
static bool find_overlap(struct connz_query *query, const struct client *client, bool *overlaps)
{
    struct bytes subject = bytes_of_str(query->subject);
    const struct subscription *sub;

    *overlaps = subject.len == 0;
    if (*overlaps)
        return true;
    walk_resume(&query->subscriptions, client->peer.cid, &client->subs);
    while (!*overlaps && !request_must_pause(query->request)) {
        sub = table_next(&client->subs, &query->subscriptions.at);
        if (sub == NULL)
            break;
        *overlaps = subject_overlap(subscription_pattern(sub), subject);
        request_count(query->request, 1);
    }
    return *overlaps || !request_must_pause(query->request);
}

/* Returns false if the step has to end. */
static bool add_open(struct connz_query *query, const struct shard *shard)
{
    while (!request_must_pause(query->request)) {
        const struct client *client = walk_client(&query->clients, shard);
        struct client_facts facts;
        bool overlaps = false;

        if (client == NULL)
            return true;
        client_get_facts(client, &facts);
        if (choice_matches(&query->filter, &facts) && !find_overlap(query, client, &overlaps))
            return false;
        if (overlaps)
            add_match(query, &facts);
        request_count(query->request, 1);
        walk_pass(&query->clients, client);
    }
    return false;
}

/* Returns false if the step has to end. */
static bool add_closed(struct connz_query *query, const struct shard *shard)
{
    const struct closed_clients *closed = shard->closed_clients;

    if (query->closed == 0)
        query->closed = closed->total;
    /* The difference is the number of clients that have closed later. */
    for (; closed->total - query->closed < closed->count; query->closed--) {
        const struct client_facts *facts;

        if (request_must_pause(query->request))
            return false;
        facts = closed_clients_at(closed, (uint32_t)(closed->total - query->closed));
        if (choice_matches(&query->filter, facts))
            add_match(query, facts);
        request_count(query->request, 1);
    }
    return true;
}

static bool add_matching(struct request *request)
{
    struct connz_query *query = request->state;

    if ((query->filter.open && !add_open(query, request->visited)) ||
        (query->filter.closed && query->subject[0] == '\0' && !add_closed(query, request->visited)))
        return false;
    query->clients = (struct client_walk){0};
    query->subscriptions = (struct subscription_walk){0};
    query->closed = 0;
    return true;
}

/* --- the second visit: their details ----------------------------------------------------------- */

/* Begins the text of a connection. Returns false if it does not belong to this shard, or has disconnected since the
 * first visit. */
static bool begin_row(struct connz_query *query, const struct shard *shard,
                      const struct choice_item *item, const struct client *client)
{
    struct client_facts live;
    const struct client_facts *facts = &live;

    if (client != NULL)
        client_get_facts(client, &live);
    else
        facts = closed_clients_find(shard->closed_clients, item->close_number, item->cid);
    if (facts == NULL)
        return false;
    query->row = query->request->doc;
    query->row.out = &query->texts;
    query->row.depth = 2; /* inside the list inside the document */
    query->row.is_apart = true;
    query->list = (struct subscription_list){
        .only = bytes_of_str(query->narrows_lists ? query->subject : "")};
    begin_connection(query, &query->row, facts);
    request_count(query->request, STEP_VISITS_PER_OPERATION);
    return true;
}

/* Returns false if the step has to end. */
static bool write_row(struct connz_query *query, const struct shard *shard,
                      const struct choice_item *item, struct entry *entry)
{
    struct peer *peer = item->close_number == 0 ? shard_find(shard, item->cid) : NULL;
    const struct client *client = peer == NULL ? NULL : client_of(peer);

    if (query->is_row_open && client == NULL) { /* it has disconnected since the last step */
        query->texts.len = entry->begin;
        query->is_row_open = false;
        return true;
    }
    if (!query->is_row_open) {
        entry->begin = query->texts.len;
        if (!begin_row(query, shard, item, client))
            return true;
    }
    query->is_row_open =
        client != NULL && !put_subscriptions(query->request, &query->row, &query->list, item->cid,
                                             &client->subs, 1, query->detail);
    if (query->is_row_open)
        return false;
    doc_close(&query->row, '}');
    entry->len = query->texts.has_failed ? 0 : query->texts.len - entry->begin;
    return true;
}

static bool write_shown(struct request *request)
{
    struct connz_query *query = request->state;

    for (; query->written < query->shown_count && !query->texts.has_failed; query->written++) {
        struct entry *entry = &query->entries[query->written];

        if (entry->len > 0)
            continue;
        if (request_must_pause(request) ||
            !write_row(query, request->visited,
                       choice_at(&query->choice, query->extent.offset + query->written), entry))
            return false;
    }
    query->written = 0;
    return true;
}

/* --- the endpoint ------------------------------------------------------------------------------ */

/* Copies the next piece of a text to the document: it has megabytes if the client has very many subscriptions. */
static void put_piece(struct connz_query *query, struct doc *doc, const struct entry *entry)
{
    size_t left = entry->len - query->copied;
    struct bytes piece = bytes_of(buffer_bytes(&query->texts).data + entry->begin + query->copied,
                                  left < PIECE_BYTES ? left : PIECE_BYTES);

    if (query->copied == 0)
        doc_paste(doc, piece);
    else
        buffer_put(doc->out, piece);
    query->copied += piece.len;
    request_count(query->request, 1 + piece.len / 1024);
}

static bool put_shown(struct request *request)
{
    struct connz_query *query = request->state;

    for (; query->written < query->shown_count; query->written++) {
        const struct entry *entry = &query->entries[query->written];

        while (query->copied < entry->len) {
            if (request_must_pause(request))
                return false;
            put_piece(query, &request->doc, entry);
        }
        query->copied = 0;
    }
    return true;
}

static size_t count_written(const struct connz_query *query)
{
    size_t count = 0;

    for (size_t i = 0; i < query->shown_count; i++)
        count += query->entries[i].len > 0;
    return count;
}

static void begin_doc(struct request *request);

/* The connections do not fit into a response. Repeats the second visit with fewer, so that tools still get some, and
 * the total. The document then reports the lower "limit", because tools calculate from it where the next page begins.
 * If the first connection alone does not fit, the document has it without its subscriptions, and says so. */
static void write_fewer(struct request *request)
{
    struct connz_query *query = request->state;
    size_t written = count_written(query);

    if (written == 0 && query->detail == SUBSCRIPTIONS_COUNTED) {
        request_give_up(request);
        return;
    }
    if (query->shown_count == 1) {
        query->detail = SUBSCRIPTIONS_COUNTED;
        query->lacks_list = true;
    } else { /* those on other shards need room, too */
        query->shown_count = written > 0 ? written - written / 4 : query->shown_count / 4 + 1;
        query->extent.limit = query->shown_count;
    }
    buffer_fini(&query->texts);
    memset(query->entries, 0, query->shown_count * sizeof *query->entries);
    request_visit(request, ALL_SHARDS, write_shown, begin_doc);
}

static void begin_doc(struct request *request)
{
    struct connz_query *query = request->state;
    struct doc *doc = &request->doc;

    if (query->texts.has_failed) {
        write_fewer(request);
        return;
    }
    request_begin(request);
    doc_number(doc, "num_connections", count_written(query));
    doc_number(doc, "total", query->choice.count);
    doc_number(doc, "offset", query->extent.offset);
    doc_number(doc, "limit", query->extent.limit);
    doc_open(doc, "connections", '[');
    request_visit(request, HOME_SHARD, put_shown, request_end_list);
}

static void write_details(struct request *request)
{
    struct connz_query *query = request->state;
    uint32_t taken = query->choice.taken;

    query->shown_count = taken > query->extent.offset ? taken - query->extent.offset : 0;
    query->entries = calloc(query->shown_count + 1, sizeof *query->entries);
    if (query->entries == NULL || query->choice.has_failed)
        request_give_up(request);
    else
        request_visit(request, ALL_SHARDS, write_shown, begin_doc);
}

/* Sorts the connections up to the last one that the document shows. */
static bool sort(struct request *request)
{
    struct connz_query *query = request->state;
    struct choice *choice = &query->choice;

    for (; choice->taken < choice->count &&
           choice->taken < query->extent.offset + query->extent.limit;
         choice_take(choice)) {
        if (request_must_pause(request))
            return false;
        request_count(request, 1);
    }
    return true;
}

static void sort_matching(struct request *request)
{
    request_visit(request, HOME_SHARD, sort, write_details);
}

static void free_query(void *state)
{
    struct connz_query *query = state;

    free(query->entries);
    buffer_fini(&query->texts);
    free(query->choice.items);
}

void connz_write(struct request *request)
{
    struct connz_query *query = request_make_state(request, sizeof *query, free_query);

    if (query == NULL)
        return;
    query->request = request;
    buffer_init(&query->texts, MONITOR_ANSWER_MAX - AROUND_BYTES);
    if (read_parameters(query))
        request_visit(request, ALL_SHARDS, add_matching, sort_matching);
}
