/* /accountz: the accounts and their configuration. /accstatz: the traffic of each account.
 *
 * The broker counts traffic for each connection. So /accstatz adds up the open connections of all shards, and then
 * the closed ones:
 *
 *     accstatz_write() --> add_traffic() on each shard --> begin_accounts() --> put_accounts() --> end_accounts()
 *
 * This file also has some helpers that other endpoints share. handlers.h describes them. */
#include "lib/base/clock.h"
#include "lib/base/minmax.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"
#include "node/monitor/handlers.h"
#include "node/monitor/put_subscriptions.h"
#include "node/monitor/put_terms.h"

#include <stdlib.h>

#define ACCOUNT_NAMES_SIZE 8192           /* for the parameter "acc" of /accstatz */
#define RESPONSE_RESERVE_BYTES (64 << 10) /* /accstatz begins no further account with less room */

void put_last_values(struct doc *doc, const struct accounts *accounts,
                     const struct account *account)
{
    if (store_callbacks != NULL)
        store_callbacks->put_figures(accounts->store_state, account, doc);
}

/* --- /accountz --------------------------------------------------------------------------------- */

/* <name>: NULL if the details are the whole document. */
static void put_account_detail(struct request *request, const char *name, struct account *account)
{
    const struct broker *broker = request->facts.broker;
    struct doc *doc = &request->doc;
    struct interest_counts interest = count_interest(account);

    doc_open(doc, name, '{');
    doc_str(doc, "account_name", account->name);
    doc_str(doc, "name_tag", account_name_tag(account));
    doc_wall_time(doc, "update_time", request->facts.configured_wall_ns);
    if (broker->has_system && account == &broker->system)
        doc_flag(doc, "is_system", true);
    doc_flag(doc, "jetstream_enabled", false);
    doc_number(doc, "leafnode_connections", atomic_load(&account->leafnodes));
    doc_number(doc, "client_connections", atomic_load(&account->connections));
    doc_number(doc, "subscriptions", interest.current);
    put_terms(doc, request->facts.options, account);
    put_last_values(doc, account->all, account);
    doc_open(doc, "sublist_stats", '{');
    put_interest_counts(doc, &interest);
    doc_close(doc, '}');
    doc_close(doc, '}');
}

/* Reads the parameter "acc". *account is NULL if there is none. */
static bool read_account(struct request *request, struct account **account)
{
    char name[ACCOUNT_NAME_MAX + 1];

    *account = NULL;
    if (!request_text(request, "acc", name, sizeof name))
        return false;
    if (name[0] == '\0')
        return true;
    *account = accounts_find(&request->facts.broker->accounts, bytes_of_str(name));
    return *account != NULL || request_refuse(request, "Account %s does not exist", name);
}

void account_info_write(struct request *request)
{
    struct account *account;

    if (read_account(request, &account) && account != NULL)
        put_account_detail(request, NULL, account);
}

static void put_name(struct request *request, struct account *account)
{
    doc_str(&request->doc, NULL, account->name);
}

void accountz_write(struct request *request)
{
    const struct broker *broker = request->facts.broker;
    struct account *account;

    if (!read_account(request, &account))
        return;
    request_begin(request);
    if (broker->has_system)
        doc_str(&request->doc, "system_account", broker->system.name);
    if (account == NULL) {
        doc_open(&request->doc, "accounts", '[');
        request_list_accounts(request, put_name, request_end_list);
    } else {
        put_account_detail(request, "account_detail", account);
        request_end(request);
    }
}

/* --- /accstatz --------------------------------------------------------------------------------- */

void account_traffic_add(void *context, struct shard *shard)
{
    struct account_traffic *traffic = context;

    for (struct peer *p = shard->peers; p != NULL; p = p->next) {
        const struct account *account = leaf_or_client_account(p);
        struct shard_stats of_peer;

        if (account == NULL || account->local_index >= traffic->count)
            continue;
        of_peer = peer_traffic(p);
        usage_sum(&traffic->sums[account->local_index], &of_peer);
    }
}

struct shard_stats traffic_of_clients(const struct broker *broker, const struct shard_stats *sum)
{
    struct shard_stats others = {.in_msgs = sum->leaf_in_msgs,
                                 .in_bytes = sum->leaf_in_bytes,
                                 .out_msgs = sum->leaf_out_msgs,
                                 .out_bytes = sum->leaf_out_bytes};

    if (broker->cluster != NULL) {
        struct shard_stats routes = cluster_traffic(broker->cluster, sum);

        usage_sum(&others, &routes);
    }
    return (struct shard_stats){.in_msgs = subtract_or_zero(sum->in_msgs, others.in_msgs),
                                .in_bytes = subtract_or_zero(sum->in_bytes, others.in_bytes),
                                .out_msgs = subtract_or_zero(sum->out_msgs, others.out_msgs),
                                .out_bytes = subtract_or_zero(sum->out_bytes, others.out_bytes)};
}

static void open_traffic(struct doc *doc, const char *name, uint64_t msgs, uint64_t bytes)
{
    doc_open(doc, name, '{');
    doc_number(doc, "msgs", msgs);
    doc_number(doc, "bytes", bytes);
}

/* Writes "sent" or "received". The tools of NATS subtract "gateways", "routes" and "leafs" from the total to get the
 * traffic of clients. Here the total does not include routes, so their part must be 0. */
static void put_traffic(struct doc *doc, const char *name, uint64_t msgs, uint64_t bytes,
                        uint64_t leaf_msgs, uint64_t leaf_bytes)
{
    open_traffic(doc, name, msgs, bytes);
    open_traffic(doc, "gateways", 0, 0);
    doc_close(doc, '}');
    open_traffic(doc, "routes", 0, 0);
    doc_close(doc, '}');
    open_traffic(doc, "leafs", leaf_msgs, leaf_bytes);
    doc_close(doc, '}');
    doc_close(doc, '}');
}

void put_losses(struct doc *doc, const struct losses *losses)
{
    doc_open(doc, "lost_msgs", '{');
    for (enum loss reason = LOSS_NONE + 1; reason < LOSS_COUNT; reason++) {
        uint64_t count = atomic_load(&losses->by_reason[reason]);

        if (count > 0)
            doc_number(doc, loss_name(reason), count);
    }
    doc_close(doc, '}');
    doc_number(doc, "perhaps_lost_msgs", atomic_load(&losses->perhaps));
}

void put_outages(struct doc *doc, const struct broker *broker)
{
    uint64_t count = broker->cluster == NULL ? 0 : broker->cluster->outage_count;

    if (count == 0)
        return;
    doc_number(doc, "total_outages", count);
    doc_open(doc, "outages", '[');
    for (uint64_t n = count; n > 0 && count - n < CLUSTER_OUTAGES_MAX; n--) {
        const struct outage *outage = &broker->cluster->outages[(n - 1) % CLUSTER_OUTAGES_MAX];
        uint64_t until_ns = outage->until_ns != 0 ? outage->until_ns : doc->now_ns;

        doc_open(doc, NULL, '{');
        doc_str(doc, "node", outage->name);
        doc_time_at(doc, "start", &outage->since_ns);
        doc_number(doc, "duration_ms",
                   subtract_or_zero(until_ns, outage->since_ns) / CLOCK_NS_PER_MS);
        doc_flag(doc, "is_back", outage->until_ns != 0);
        doc_str(doc, "cause", status_reason(outage->why));
        if (outage->is_dismissed)
            doc_flag(doc, "is_dismissed", true);
        doc_close(doc, '}');
    }
    doc_close(doc, ']');
}

static void put_account(struct request *request, struct account *account,
                        const struct shard_stats *sum)
{
    uint32_t connections = atomic_load(&account->connections);
    uint32_t leafnodes = atomic_load(&account->leafnodes);
    struct doc *doc = &request->doc;
    struct interest_counts interest = count_interest(account);

    doc_open(doc, NULL, '{');
    doc_str(doc, "acc", account->name);
    doc_str(doc, "name", account_name_tag(account));
    doc_number(doc, "conns", connections);
    doc_number(doc, "leafnodes", leafnodes);
    doc_number(doc, "total_conns", (uint64_t)connections + leafnodes);
    doc_number(doc, "num_subscriptions", interest.current);
    put_traffic(doc, "sent", sum->out_msgs, sum->out_bytes, sum->leaf_out_msgs,
                sum->leaf_out_bytes);
    put_traffic(doc, "received", sum->in_msgs, sum->in_bytes, sum->leaf_in_msgs,
                sum->leaf_in_bytes);
    doc_number(doc, "slow_consumers", sum->slow_consumers);
    /* only in natter: what slows down or endangers other accounts */
    doc_number(doc, "subscription_bytes", atomic_load(&account->subscription_bytes));
    put_last_values(doc, account->all, account);
    put_losses(doc, &account->losses);
    doc_close(doc, '}');
}

/* Whether the account is among <names>, which are separated by blanks. "" names all accounts. */
static bool is_named(const char *names, const struct account *account)
{
    struct bytes rest = bytes_of_str(names);
    struct bytes name;

    while (bytes_take_word(&rest, &name)) {
        if (bytes_equal(name, account_name(account)))
            return true;
    }
    return names[0] == '\0';
}

struct accstatz {
    bool shows_unused;
    char names[ACCOUNT_NAMES_SIZE];
    struct account_traffic traffic;
    struct account *next;
    struct extent extent;
    uint64_t found;
    uint64_t shown;
};

/* Adds up all clients of a shard in one step. begin_accounts() later adds the closed connections, so a client that
 * disconnects in between is counted twice. A single step keeps that time short. */
static bool add_traffic(struct request *request)
{
    struct accstatz *accstatz = request->state;

    account_traffic_add(&accstatz->traffic, request->visited);
    return true;
}

/* Counts an account that matches. Returns whether it belongs on this page. */
static bool takes_next(struct accstatz *accstatz, const struct buffer *out)
{
    if (accstatz->found++ < accstatz->extent.offset || accstatz->shown == accstatz->extent.limit ||
        out->max - out->len < RESPONSE_RESERVE_BYTES)
        return false;
    accstatz->shown++;
    return true;
}

static bool put_accounts(struct request *request)
{
    struct accstatz *accstatz = request->state;
    struct account_traffic *traffic = &accstatz->traffic;

    for (; accstatz->next != NULL; accstatz->next = accstatz->shows_unused
                                                        ? accounts_next(accstatz->next)
                                                        : accounts_next_local(accstatz->next)) {
        struct account *a = accstatz->next;
        uint32_t index = a->local_index;

        if (request_offer_part(request) || request_must_pause(request))
            return false;
        if (index < traffic->count &&
            (accstatz->shows_unused ||
             atomic_load(&a->connections) + atomic_load(&a->leafnodes) > 0) &&
            is_named(accstatz->names, a) && takes_next(accstatz, request->doc.out)) {
            put_account(request, a, &traffic->sums[index]);
            request_count(request, STEP_VISITS_PER_OPERATION);
        }
        request_count(request, 1 + (uint32_t)strlen(accstatz->names) / 64);
    }
    return true;
}

static void end_accounts(struct request *request)
{
    const struct accstatz *accstatz = request->state;

    doc_close(&request->doc, ']');
    if (accstatz->shown < accstatz->found) {
        doc_number(&request->doc, "total", accstatz->found);
        doc_number(&request->doc, "offset", accstatz->extent.offset);
    }
    request_end(request);
}

static void begin_accounts(struct request *request)
{
    struct accstatz *accstatz = request->state;

    accstatz->next = request->facts.broker->accounts.first;
    for (struct account *a = accstatz->next; a != NULL; a = accounts_next_local(a)) {
        if (a->local_index < accstatz->traffic.count)
            usage_add(&accstatz->traffic.sums[a->local_index], &a->past);
    }
    request_begin(request);
    /* These figures concern the whole node. A tenant does not get them, because its requests always name its
     * account. */
    if (accstatz->names[0] == '\0') {
        doc_open(&request->doc, "no_account", '{');
        put_losses(&request->doc, &request->facts.broker->losses_without_account);
        put_outages(&request->doc, request->facts.broker);
        doc_close(&request->doc, '}');
    }
    doc_open(&request->doc, "account_statz", '[');
    request_visit(request, HOME_SHARD, put_accounts, end_accounts);
}

static void free_accstatz(void *state)
{
    struct accstatz *accstatz = state;

    free(accstatz->traffic.sums);
}

void accstatz_write(struct request *request)
{
    struct accstatz *accstatz = request_make_state(request, sizeof *accstatz, free_accstatz);
    struct account_traffic *traffic;
    int64_t limit;

    if (accstatz == NULL || !request_flag(request, "unused", &accstatz->shows_unused) ||
        !request_text(request, "acc", accstatz->names, sizeof accstatz->names) ||
        !request_extent(request, &accstatz->extent) || !request_number(request, "limit", &limit))
        return;
    if (limit < 1) /* the tools of nats-server expect all accounts */
        accstatz->extent.limit = UINT64_MAX;
    traffic = &accstatz->traffic;
    traffic->count = atomic_load(&request->facts.broker->accounts.local_count);
    traffic->sums = calloc(traffic->count, sizeof *traffic->sums);
    if (traffic->sums == NULL)
        request_give_up(request);
    else
        request_visit(request, ALL_SHARDS, add_traffic, begin_accounts);
}
