/* /subsz: the subscriptions of all clients, or those that match a subject.
 *
 * Without "subs" or "test", the document has only counters, and is complete at once. Otherwise list_shard() walks
 * through the clients of each shard in steps (walk.h). It counts all matches, and writes those within "offset" and
 * "limit". */
#include "lib/base/table.h"
#include "lib/nats/subject.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/shard/broker.h"
#include "node/monitor/handlers.h"
#include "node/monitor/put_subscriptions.h"
#include "node/monitor/walk.h"

struct listing {
    bool is_listed;
    struct extent extent;
    char account[256]; /* "" for all accounts */
    char test[1024];   /* only subscriptions that match this subject; "" for all */
    struct client_walk clients;
    struct subscription_walk subscriptions; /* of the next client */
    uint64_t found;

    /* <found> and the end of the document before the current client, in case its walk has to start again. */
    uint64_t found_before;
    struct doc_mark mark;
};

static bool matches_account(const struct listing *listing, const struct account *account)
{
    return listing->account[0] == '\0' || strcmp(listing->account, account->name) == 0;
}

/* --- listing ----------------------------------------------------------------------------------- */

/* True if the page shows any of the next <count> subscriptions. */
static bool is_any_shown(const struct listing *listing, uint64_t count)
{
    const struct extent *extent = &listing->extent;

    return listing->found + count > extent->offset &&
           listing->found < extent->offset + extent->limit;
}

/* Returns false if the step has to end. */
static bool list_client(struct request *request, const struct client *client)
{
    struct listing *listing = request->state;
    uint32_t count = client_subscription_count(client);
    bool is_same = listing->subscriptions.cid == client->peer.cid;
    const struct subscription *sub;

    if (!is_same && listing->test[0] == '\0' && !is_any_shown(listing, count)) {
        listing->found += count; /* outside the page: only count them */
        return true;
    }
    if (!walk_resume(&listing->subscriptions, client->peer.cid, &client->subs)) {
        if (is_same) { /* its table was resized, so undo the walk so far */
            listing->found = listing->found_before;
            doc_cut(&request->doc, &listing->mark);
        }
        listing->found_before = listing->found;
        listing->mark = doc_mark(&request->doc);
    }
    while (!request_must_pause(request) && !request->doc.out->has_failed) {
        sub = table_next(&client->subs, &listing->subscriptions.at);
        if (sub == NULL)
            return true;
        request_count(request, 1);
        if (listing->test[0] != '\0' &&
            !subject_matches(subscription_pattern(sub), bytes_of_str(listing->test)))
            continue;
        if (is_any_shown(listing, 1))
            put_subscription(&request->doc, sub, client->account->name);
        listing->found++;
    }
    return false;
}

static bool list_shard(struct request *request)
{
    struct listing *listing = request->state;
    const struct client *client;

    while (!request_must_pause(request)) {
        client = walk_client(&listing->clients, request->visited);
        if (client == NULL) {
            listing->clients = (struct client_walk){0};
            return true;
        }
        if (matches_account(listing, client->account) && !list_client(request, client))
            return false;
        listing->subscriptions = (struct subscription_walk){0};
        walk_pass(&listing->clients, client);
        request_count(request, 1);
    }
    return false;
}

/* --- the endpoint ------------------------------------------------------------------------------ */

static bool read_parameters(struct request *request, struct listing *listing)
{
    if (!request_flag(request, "subs", &listing->is_listed) ||
        !request_extent(request, &listing->extent) ||
        !request_text(request, "acc", listing->account, sizeof listing->account) ||
        !request_text(request, "test", listing->test, sizeof listing->test))
        return false;
    if (listing->test[0] == '\0')
        return true;
    listing->is_listed = true;
    return subject_check_publish(bytes_of_str(listing->test)) == STATUS_OK ||
           request_refuse(request, "invalid test subject, must be valid publish subject: %s",
                          listing->test);
}

static void put_end(struct request *request)
{
    const struct listing *listing = request->state;

    if (listing->is_listed)
        doc_close(&request->doc, ']');
    doc_number(&request->doc, "total", listing->found);
    doc_number(&request->doc, "offset", listing->extent.offset);
    doc_number(&request->doc, "limit", listing->extent.limit);
    request_end(request);
}

void subsz_write(struct request *request)
{
    struct listing *listing = request_make_state(request, sizeof *listing, NULL);
    struct interest_counts interest = {0};

    if (listing == NULL || !read_parameters(request, listing))
        return;
    for (struct account *a = request->facts.broker->accounts.first; a != NULL;
         a = accounts_next(a)) {
        if (matches_account(listing, a)) {
            struct interest_counts counts = count_interest(a);

            interest.current += counts.current;
            interest.added += counts.added;
        }
    }
    request_begin(request);
    put_interest_counts(&request->doc, &interest);
    if (!listing->is_listed) {
        put_end(request);
        return;
    }
    doc_open(&request->doc, "subscriptions_list", '[');
    request_visit(request, ALL_SHARDS, list_shard, put_end);
}
