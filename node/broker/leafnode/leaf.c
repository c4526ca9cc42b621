#include "node/broker/leafnode/leaf.h"

#include "lib/base/buffer.h"
#include "lib/nats/route_url.h"
#include "lib/nats/trace_headers.h"
#include "node/auth/auth.h"
#include "node/broker/account/stream_import.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/route.h"
#include "node/broker/leafnode/leaf_handover.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define SENT_TOGETHER_BYTES ((size_t)32 << 10)

/* --- the other side's interest ---------------------------------------------------------------- */

enum status leaf_set_interest(struct leaf *leaf, const struct interest_change *change)
{
    struct shard *shard = leaf->peer.shard;

    if (leaf->is_withdrawn)
        return STATUS_OK;
    shard->has_new_interest = true;
    shard->has_system_changes |= leaf->account == &shard->broker->system;
    leaf_handover_note_interest(&leaf->link, leaf->account, change);
    return link_set_interest(
        &leaf->link, leaf->account, change,
        login_is_at_subscription_limit(&leaf->peer, (uint32_t)link_interest_count(&leaf->link)));
}

static struct interest_source source_of_subscription(const struct subscription *sub)
{
    if (link_of(sub->peer) != NULL)
        return link_interest_source(sub);
    return (struct interest_source){.members = 1};
}

/* --- rings ------------------------------------------------------------------------------------ */

#define RING_DIGITS 16

static void write_loop_subject(const struct broker *broker, const struct account *account,
                               char out[LEAF_LOOP_SUBJECT_LEN])
{
    char text[LEAF_LOOP_SUBJECT_LEN + 1];

    snprintf(text, sizeof text, INTEREST_LOOP_PREFIX "%016llx%06x",
             (unsigned long long)bytes_digest(bytes_of_str(broker->server_id), 0),
             account->index & 0xffffff);
    memcpy(out, text, LEAF_LOOP_SUBJECT_LEN);
}

/* The end of a node's ring subject. Nodes number their accounts differently, so it depends on the name. */
static uint64_t ring_number(const char *server_id, const struct account *account)
{
    return bytes_digest(bytes_of_str(server_id), bytes_digest(account_name(account), 0));
}

static void tell_ring_number(struct leaf *leaf, const char *prefix)
{
    char text[sizeof INTEREST_RING_PREFIX + RING_DIGITS];

    snprintf(text, sizeof text, "%s%016llx", prefix,
             (unsigned long long)ring_number(leaf->peer.shard->broker->server_id, leaf->account));
    leaf_view_tell(&leaf->told,
                   &(struct interest_change){.pattern = bytes_of_str(text), .weight = 1}, true);
}

static void tell_ring_subjects(struct leaf *leaf)
{
    const struct shard *shard = leaf->peer.shard;
    char loop[LEAF_LOOP_SUBJECT_LEN] = "";
    struct interest_change what = {.pattern = bytes_of(loop, sizeof loop), .weight = 1};

    write_loop_subject(shard->broker, leaf->account, loop);
    leaf_view_tell(&leaf->told, &what, true);
    if (leaf->is_natter && (leaf->account->has_cluster || shard->options->leaf_remote_count > 1))
        tell_ring_number(leaf, INTEREST_RING_PREFIX);
    if (leaf_view_is_guarded(&leaf->told))
        tell_ring_number(leaf, INTEREST_HUB_PREFIX);
}

static bool is_ring_subject_of_cluster(const struct leaf *leaf, struct bytes subject)
{
    const struct broker *broker = leaf->peer.shard->broker;
    char digits[RING_DIGITS + 1] = "";
    uint64_t number;

    if (!(bytes_skip(&subject, INTEREST_RING_PREFIX) ||
          bytes_skip(&subject, INTEREST_HUB_PREFIX)) ||
        subject.len != RING_DIGITS)
        return false;
    memcpy(digits, subject.data, subject.len);
    number = strtoull(digits, NULL, 16);
    for (const struct route *r = broker->cluster == NULL ? NULL : broker->cluster->routes;
         r != NULL; r = r->next) {
        if (cluster_has_node(r) && ring_number(r->info.server_id, leaf->account) == number)
            return true;
    }
    return ring_number(broker->server_id, leaf->account) == number;
}

/* In a tree, only one way leads down to a server. */
static bool has_come_from_another_leaf(const struct leaf *leaf, struct bytes subject)
{
    struct interest_entry *first;
    bool has_come = false;

    account_read(leaf->account);
    first = interest_find_literal(&leaf->account->interest, subject);
    for (struct interest_entry *e = first; e != NULL && !has_come;
         e = e->next == first ? NULL : e->next) {
        struct interest_source source = source_of_subscription(subscription_of(e));

        has_come = source.origin != 0 && source.origin != leaf->told.origin && !source.is_hub;
    }
    account_read_end(leaf->account);
    return has_come;
}

bool leaf_interest_shows_ring(const struct leaf *leaf, struct bytes subject)
{
    char own[LEAF_LOOP_SUBJECT_LEN];

    if (!interest_is_for_loops(subject))
        return false;
    write_loop_subject(leaf->peer.shard->broker, leaf->account, own);
    return bytes_equal(subject, bytes_of(own, sizeof own)) ||
           is_ring_subject_of_cluster(leaf, subject) ||
           ((!leaf->is_hub || leaf->told.is_restricted) &&
            has_come_from_another_leaf(leaf, subject));
}

struct leaf *leaf_find_below(const struct leaf *hub, const char *cluster)
{
    for (struct leaf *l = hub->leafnodes->first; l != NULL; l = l->next) {
        if (l->account == hub->account && !l->is_hub && strcmp(l->cluster, cluster) == 0)
            return l;
    }
    return NULL;
}

/* --- what the other side learns --------------------------------------------------------------- */

static bool tell_existing(struct interest_entry *entry, void *arg)
{
    struct leaf_view *view = arg;
    const struct subscription *sub = subscription_of(entry);
    struct interest_source source = source_of_subscription(sub);
    struct interest_change what = {.pattern = subscription_pattern(sub),
                                   .queue = subscription_queue(sub),
                                   .weight = source.members};

    if (leaf_view_learns(view, &source, what.pattern))
        leaf_view_tell(view, &what, true);
    return !view->has_failed;
}

static bool shares_jetstream(const struct leaf *leaf)
{
    const struct auth *auth = leaf->peer.shard->options->auth;
    const struct auth_account *configured =
        auth == NULL ? NULL : auth_find_account(auth, leaf->account->name);

    return configured != NULL && configured->shares_jetstream;
}

bool leaf_has_outdated_rules(const struct leaf *leaf)
{
    return leaf->account != NULL && leaf->told.shares_jetstream != shares_jetstream(leaf);
}

static void init_view(struct leaf *leaf, struct bytes cluster)
{
    const struct shard *shard = leaf->peer.shard;
    struct leaf_view *view = &leaf->told;

    view->origin = interest_origin(cluster);
    view->cid = leaf->peer.cid;
    view->is_hub = leaf->is_hub;
    view->is_natter = leaf->is_natter;
    view->is_isolated |= shard->options->leafnode_isolate;
    /* nats-servers that trace, from 2.11 on, do not */
    view->returns_loops =
        leaf->account->has_cluster && !leaf->is_natter && leaf->proto < TRACE_PROTOCOL;
    view->may_answer_others = permissions_may_publish_some(&leaf->rules.permissions,
                                                           bytes_of_str(SERVICE_REPLY_PREFIX ">"));
    view->is_in_system_account = leaf->account == &shard->broker->system;
    view->shares_jetstream = shares_jetstream(leaf);
    view->has_changes = &leaf->leafnodes->has_changes;
    local_interest_init(&view->interest);
}

bool leaf_register(struct leaf *leaf, struct account *account, struct bytes cluster)
{
    leaf->account = account;
    link_register(&leaf->link, account,
                  &(struct interest_source){.origin = interest_origin(cluster),
                                            .cluster = leaf_cluster_name(leaf),
                                            .is_hub = leaf->is_hub,
                                            .hub_cid = leaf->is_hub ? leaf->peer.cid : 0});
    atomic_fetch_add(&account->leafnodes, 1);
    leaf->peer.shard->has_system_changes = true;
    init_view(leaf, cluster);
    account_write(account);
    tell_ring_subjects(leaf);
    leaf_view_tell_configured(&leaf->told, account, true);
    interest_each(&account->interest, tell_existing, &leaf->told);
    leaf->told.next = account->leaf_views;
    account->leaf_views = &leaf->told;
    account_write_end(account);
    peer_set_flow(&leaf->peer, FLOW_ACCOUNTS + account->index);
    return !leaf->told.has_failed;
}

static void end_interest(struct leaf *leaf)
{
    struct leaf_view **at = &leaf->account->leaf_views;

    if (leaf->is_withdrawn)
        return;
    leaf->is_withdrawn = true;
    account_write(leaf->account);
    while (*at != &leaf->told)
        at = &(*at)->next;
    *at = leaf->told.next;
    account_write_end(leaf->account);
    link_remove_interest(&leaf->link);
    leaf->peer.shard->has_system_changes = true;
    leaf->peer.shard->has_new_interest = true;
}

void leaf_withdraw(struct leaf *leaf)
{
    end_interest(leaf);
    local_interest_remove_all(&leaf->told.interest);
    atomic_store(&leaf->leafnodes->has_changes, true);
    leafnodes_sync(leaf->leafnodes);
}

void leaf_unregister(struct leaf *leaf)
{
    struct account *account = leaf->account;
    struct shard_stats traffic;

    if (account == NULL)
        return;
    traffic = peer_traffic(&leaf->peer);
    usage_gather(&account->past, &traffic);
    usage_sum(&leaf->leafnodes->past, &traffic);
    atomic_fetch_sub(&account->leafnodes, 1);
    leaf->peer.shard->has_system_changes = true;
    end_interest(leaf);
    leaf->link.is_registered = false;
    local_interest_fini(&leaf->told.interest);
    leaf->account = NULL;
}

static void write_change(struct buffer *text, const struct interest_change *change)
{
    if (!link_interest_fits(change, 0))
        return;
    buffer_put_str(text, change->weight > 0 ? "LS+ " : "LS- ");
    interest_change_write(text, change);
}

static void send_text(struct leaf *leaf, struct bytes text)
{
    if (!leaf->has_learned)
        leaf->link.interest_bytes = text.len;
    leaf->has_learned = true;
    while (text.len > 0) {
        size_t len = text.len < SENT_TOGETHER_BYTES ? text.len : SENT_TOGETHER_BYTES;

        peer_send(&leaf->peer, bytes_of(text.data, len));
        text = bytes_after(text, len);
    }
}

/* Keeps the lines that concern the other side by <rules>, and that did not by <before>, which may be NULL. */
static void keep_allowed(struct buffer *text, const struct leaf_rules *rules,
                         const struct leaf_rules *before)
{
    struct bytes rest = buffer_bytes(text);
    struct buffer kept;

    buffer_init(&kept, SIZE_MAX);
    while (rest.len > 0) {
        size_t len = (size_t)((const char *)memchr(rest.data, '\n', rest.len) - rest.data) + 1;
        struct bytes words = bytes_of(rest.data, len - 2);
        struct bytes subject;

        bytes_take_word(&words, &subject); /* LS+ or LS- */
        bytes_take_word(&words, &subject);
        if (leaf_rules_concern(rules, subject) &&
            (before == NULL || !leaf_rules_concern(before, subject)))
            buffer_put(&kept, bytes_of(rest.data, len));
        rest = bytes_after(rest, len);
    }
    buffer_fini(text);
    *text = kept;
}

static void send_changes(struct leaf *leaf)
{
    struct interest_change change;
    struct buffer text;
    bool has_failed;

    buffer_init(&text, SIZE_MAX);
    account_write(leaf->account);
    while (local_interest_take_change(&leaf->told.interest, &change))
        write_change(&text, &change);
    has_failed = leaf->told.has_failed || text.has_failed;
    account_write_end(leaf->account);
    if (!has_failed && leaf->rules.listed_bytes[LEAF_INWARD] > 0) {
        /* may take long, so not while others wait for the account */
        keep_allowed(&text, &leaf->rules, NULL);
        has_failed = text.has_failed;
    }
    if (has_failed)
        peer_close(&leaf->peer, STATUS_OUT_OF_MEMORY);
    else
        send_text(leaf, buffer_bytes(&text));
    buffer_fini(&text);
}

/* Announces or withdraws the known interest that concerns the other side by <rules>, and not by <before>. */
static void send_difference(struct leaf *leaf, const struct leaf_rules *rules,
                            const struct leaf_rules *before, bool is_added)
{
    struct interest_change change;
    struct buffer text;

    if (leaf->account == NULL || before->listed_bytes[LEAF_INWARD] == 0)
        return;
    buffer_init(&text, SIZE_MAX);
    account_read(leaf->account);
    for (uint32_t at = 0; local_interest_next(&leaf->told.interest, &at, &change);) {
        change.weight = is_added ? change.weight : 0;
        write_change(&text, &change);
    }
    account_read_end(leaf->account);
    if (!text.has_failed)
        keep_allowed(&text, rules, before);
    if (text.has_failed)
        peer_close(&leaf->peer, STATUS_OUT_OF_MEMORY);
    else if (text.len > 0)
        send_text(leaf, buffer_bytes(&text));
    buffer_fini(&text);
}

void leaf_set_rules(struct leaf *leaf, struct leaf_rules *rules)
{
    struct leaf_rules before = leaf->rules;

    send_difference(leaf, &before, rules, false);
    send_difference(leaf, rules, &before, true);
    if (leaf->account != NULL)
        account_write(leaf->account);
    leaf->rules = *rules;
    if (leaf->account != NULL) {
        interest_touch_all(&leaf->account->interest);
        stream_import_touch_all(&leaf->link.stream_imports);
        account_write_end(leaf->account);
    }
    *rules = (struct leaf_rules){0};
    leaf_rules_fini(&before);
}

void leafnodes_sync(struct leafnodes *leafnodes)
{
    if (!atomic_load_explicit(&leafnodes->has_changes, memory_order_relaxed) ||
        !atomic_exchange(&leafnodes->has_changes, false))
        return;
    for (struct leaf *leaf = leafnodes->first; leaf != NULL; leaf = leaf->next) {
        if (leaf->account != NULL && !leaf->peer.is_closing &&
            local_interest_has_changed(&leaf->told.interest))
            send_changes(leaf);
    }
}

/* --- messages --------------------------------------------------------------------------------- */

struct account *leaf_or_client_account(struct peer *p)
{
    const struct leaf *leaf = leaf_of(p);
    const struct client *client = client_of(p);

    return leaf != NULL ? leaf->account : client != NULL ? client->account : NULL;
}

/* --- addresses -------------------------------------------------------------------------------- */

/* A loopback address only works on the same machine. */
static bool can_dial(const char *ip, const char *text)
{
    struct route_url url;

    return route_url_read(bytes_of_str(text), LEAF_PORT, &url) && strlen(text) < ROUTE_URL_SIZE &&
           (!server_info_is_loopback(url.host) || server_info_is_loopback(ip));
}

struct server_urls leafnodes_list_urls(const struct leafnodes *leafnodes, const char *ip,
                                       const char *items[LEAF_URLS_MAX])
{
    const struct broker *broker = leafnodes->home->broker;
    size_t count = 0;

    if (broker->leafnode_url == NULL)
        return (struct server_urls){.items = items};
    /* Older routes follow in the list, and replace newer ones. */
    for (const struct route *r = broker->cluster == NULL ? NULL : broker->cluster->routes;
         r != NULL; r = r->next) {
        const struct server_urls *urls = &r->info.leafnode_urls;

        if (cluster_has_node(r) && !r->info.ldm && urls->count > 0 && can_dial(ip, urls->items[0]))
            items[count++ % (LEAF_URLS_MAX - 1)] = urls->items[0];
    }
    if (count >= LEAF_URLS_MAX)
        count = LEAF_URLS_MAX - 1;
    if (can_dial(ip, broker->leafnode_url) && (count == 0 || !broker_is_leaving(broker)))
        items[count++] = broker->leafnode_url;
    return (struct server_urls){.items = items, .count = count};
}

/* --- counters --------------------------------------------------------------------------------- */

uint32_t leafnodes_count(const struct leafnodes *leafnodes)
{
    uint32_t count = 0;

    for (const struct leaf *l = leafnodes == NULL ? NULL : leafnodes->first; l != NULL; l = l->next)
        count += l->account != NULL;
    return count;
}

struct shard_stats leafnodes_traffic(const struct leafnodes *leafnodes)
{
    struct shard_stats sum = {0};

    if (leafnodes == NULL)
        return sum;
    sum = leafnodes->past;
    for (const struct leaf *l = leafnodes->first; l != NULL; l = l->next) {
        struct shard_stats traffic = peer_traffic(&l->peer);

        if (l->account != NULL)
            usage_sum(&sum, &traffic);
    }
    return sum;
}

static bool leads_to(const struct leaf_remote *remote, const struct seed_url *url)
{
    for (int64_t i = 0; i < remote->urls.count; i++) {
        if (remote->urls.items[i].port == url->port &&
            strcmp(remote->urls.items[i].host, url->host) == 0)
            return true;
    }
    return false;
}

const struct leaf *leafnodes_find_hub(const struct leafnodes *leafnodes,
                                      const struct leaf_remote *remote)
{
    const struct leaf *l = leafnodes == NULL ? NULL : leafnodes->first;

    while (l != NULL &&
           !(l->account != NULL && l->remote != NULL &&
             (l->remote == remote || /* <url> may be one that the hub has named */
              (strcmp(l->remote->account, remote->account) == 0 && leads_to(remote, l->url)))))
        l = l->next;
    return l;
}

void leaf_check(const struct peer *p)
{
    const struct leaf *leaf = (const struct leaf *)p;

    link_interest_check(p);
    assert(p->shard == leaf->leafnodes->home);
    if (leaf->account != NULL && !leaf->told.has_failed)
        local_interest_check(&leaf->told.interest);
}
