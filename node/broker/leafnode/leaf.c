#include "node/broker/leafnode/leaf.h"

#include "lib/base/buffer.h"
#include "lib/nats/route_url.h"
#include "lib/nats/subject.h"
#include "lib/nats/trace_headers.h"
#include "node/auth/auth.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/route.h"
#include "node/broker/leafnode/leaf_gaps.h"
#include "node/broker/leafnode/leaf_handover.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/shard.h"

#include <assert.h>
#include <sodium.h>
#include <stdio.h>

#define SENT_TOGETHER_BYTES ((size_t)32 << 10)
#define TAKEN_TOGETHER 64   /* entries of the account's interest, while others wait for the lock */
#define BYTES_PER_VISIT 256 /* of lines: see step.h */

/* Limits for the entries of interest that are sent in one turn, or ahead of one message. The connections of an
 * account share the first number, but each may send at least the second. */
#define ENTRIES_PER_ROUND 32768
#define ENTRIES_PER_TURN_MIN 256

/* --- the other side's interest ---------------------------------------------------------------- */

/* Whether the node is too full for more interest. Only a dialled hub is exempt: any leaf node can claim to be a hub. */
static bool lacks_memory(const struct leaf *leaf)
{
    const struct broker *broker = leaf->peer.shard->broker;

    return broker->base_memory_percent >= FULL_FOR_LEAFS_PERCENT &&
           !(leaf->is_hub && leaf->link.is_dialled) && leaf->account != &broker->system;
}

enum status leaf_set_interest(struct leaf *leaf, const struct interest_change *change)
{
    struct shard *shard = leaf->peer.shard;
    uint32_t count = (uint32_t)leaf->link.interest_count;
    enum status st;

    if (leaf->view.is_withdrawn)
        return STATUS_OK;
    shard->has_new_interest = true;
    shard->has_system_changes |= leaf->account == &shard->broker->system;
    if (change->queue.len > 0) /* the account compares it with the allowed subjects */
        step_count(shard, leaf->rules.listed_bytes[LEAF_OUTWARD] / LEAF_RULES_BYTES_PER_VISIT);
    leaf_handover_note_interest(&leaf->link, leaf->account, change);
    st = link_set_interest(&leaf->link, leaf->account, change,
                           login_is_at_subscription_limit(&leaf->peer, count));
    /* Close the connection: the other side would never announce a refused subscription again. */
    return leaf->link.interest_count > count && lacks_memory(leaf) ? STATUS_NODE_FULL : st;
}

static struct interest_source source_of_subscription(const struct subscription *sub)
{
    if (link_of(sub->peer) != NULL)
        return link_interest_source(sub);
    return (struct interest_source){.members = 1};
}

/* --- rings ------------------------------------------------------------------------------------ */

/* Unlike bytes_digest(), the result does not reveal <secret>. */
static unsigned long long keyed_digest(const char *text, uint64_t secret)
{
    uint64_t key[crypto_shorthash_KEYBYTES / sizeof secret] = {secret};
    uint64_t digest;

    crypto_shorthash((uint8_t *)&digest, (const uint8_t *)text, strlen(text), (uint8_t *)key);
    return digest;
}

static void write_loop_subject(const struct leaf *leaf, char out[LEAF_LOOP_SUBJECT_LEN + 1])
{
    const struct broker *broker = leaf->peer.shard->broker;

    snprintf(out, LEAF_LOOP_SUBJECT_LEN + 1, INTEREST_LOOP_PREFIX "%016llx%06x",
             keyed_digest(broker->server_id,
                          (uint64_t)broker->loop_secret + leaf->link.account->loop_generation),
             leaf->link.account->index & 0xffffff);
}

/* The end of a node's ring subject. Nodes number their accounts differently, so it depends on the name. All nodes of
 * a cluster can compute it, since the secret is in the node's INFO. */
static uint64_t ring_number(const struct leaf *leaf, const char *server_id, int64_t secret)
{
    return keyed_digest(server_id, keyed_digest(leaf->link.account->name, (uint64_t)secret));
}

static unsigned long long echo_of(uint64_t number)
{
    return keyed_digest(INTEREST_ECHO_PREFIX, number);
}

static bool is_own_subject(const struct leaf *leaf, struct bytes subject)
{
    char own[LEAF_LOOP_SUBJECT_LEN + 1];

    if (!interest_is_for_loops(subject))
        return false;
    write_loop_subject(leaf, own);
    return bytes_equal_str(subject, own);
}

/* Whether <subject> is the ring subject, the hub subject or the echo of any node of this cluster. A node's ring
 * subject and hub subject end in the same number, so comparing the echoes covers all three. */
static bool is_ring_subject_of_cluster(const struct leaf *leaf, struct bytes subject)
{
    const struct broker *broker = leaf->peer.shard->broker;
    bool is_echo = bytes_skip(&subject, INTEREST_ECHO_PREFIX);
    uint64_t number, echo;

    if (!(is_echo || bytes_skip(&subject, INTEREST_RING_PREFIX) ||
          bytes_skip(&subject, INTEREST_HUB_PREFIX)) ||
        !bytes_to_u64(subject, UINT64_MAX, &number))
        return false;
    echo = is_echo ? number : echo_of(number);
    for (struct route *r = cluster_first_node(broker->cluster); r != NULL;
         r = cluster_next_node(r)) {
        if (route_is_natter(r) &&
            echo_of(ring_number(leaf, r->info.server_id, r->info.loop_secret)) == echo)
            return true;
    }
    return echo_of(ring_number(leaf, broker->server_id, broker->loop_secret)) == echo;
}

/* Whether the account already has this loop subject from another cluster of leaf nodes. Two ways then lead down to
 * the server that made it, which cannot happen in a tree. But that server may have failed over from a hub that
 * hangs, so this probes the older way. */
static bool has_come_from_another_leaf(const struct leaf *leaf, struct bytes subject)
{
    struct interest_entry *first;
    struct peer *older = NULL;

    account_read(leaf->account);
    first = interest_find_literal(&leaf->account->interest, subject);
    for (struct interest_entry *e = first; e != NULL && older == NULL;
         e = e->next == first ? NULL : e->next) {
        const struct subscription *sub = subscription_of(e);
        struct interest_source source = source_of_subscription(sub);

        if (!link_is_gone(sub->peer) && source.origin != 0 && source.origin != leaf->view.origin &&
            !source.is_hub)
            older = sub->peer;
    }
    account_read_end(leaf->account);
    if (older != NULL && older->type == PEER_LEAF)
        keepalive_probe(older);
    return older != NULL;
}

bool leaf_interest_shows_ring(const struct leaf *leaf, struct bytes subject)
{
    if (!interest_is_for_loops(subject))
        return false;
    return is_own_subject(leaf, subject) || is_ring_subject_of_cluster(leaf, subject) ||
           ((!leaf->is_hub || leaf->view.is_restricted) &&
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

/* Appends the LS+ or LS- line for a change. A guarded leaf node gets the echo instead of another hub's subject. */
static void write_change(const struct leaf *leaf, struct buffer *text,
                         const struct interest_change *change)
{
    struct bytes rest = change->pattern;
    uint64_t number;

    if (!link_interest_fits(change, 0))
        return;
    buffer_put_str(text, change->weight > 0 ? "LS+ " : "LS- ");
    if (leaf_view_is_guarded(&leaf->view) && bytes_skip(&rest, INTEREST_HUB_PREFIX) &&
        bytes_to_u64(rest, UINT64_MAX, &number))
        buffer_printf(text, INTEREST_ECHO_PREFIX "%llu\r\n", echo_of(number));
    else
        interest_change_write(text, change);
}

/* Announces this node's loop subjects, or withdraws them if <weight> is 0. */
static void write_own_subjects(const struct leaf *leaf, struct buffer *text, uint32_t weight)
{
    const struct broker *broker = leaf->peer.shard->broker;
    unsigned long long number = ring_number(leaf, broker->server_id, broker->loop_secret);
    const char *operation = weight > 0 ? "LS+" : "LS-";
    char own[LEAF_LOOP_SUBJECT_LEN + 1];

    write_loop_subject(leaf, own);
    buffer_printf(text, "%s %s\r\n", operation, own);
    if (leaf->has_ring_subject)
        buffer_printf(text, "%s " INTEREST_RING_PREFIX "%llu\r\n", operation, number);
    if (leaf->has_hub_subject)
        buffer_printf(text, "%s " INTEREST_HUB_PREFIX "%llu\r\n", operation, number);
}

/* Sends and frees the lines. Call it without the lock: it may close the leaf. */
static void send_text(struct leaf *leaf, struct buffer *text)
{
    struct bytes rest = buffer_bytes(text);

    if (text->has_failed || leaf->view.has_failed)
        peer_close(&leaf->peer, STATUS_OUT_OF_MEMORY);
    while (rest.len > 0 && !peer_is_closing(&leaf->peer)) {
        size_t len = rest.len < SENT_TOGETHER_BYTES ? rest.len : SENT_TOGETHER_BYTES;

        peer_send(&leaf->peer, bytes_of(rest.data, len));
        rest = bytes_after(rest, len);
    }
    buffer_fini(text);
}

/* Whether to announce <pattern>. Interest is useless if the other side may send no message that matches it. */
static bool concerns_other_side(const struct leaf *leaf, struct bytes pattern)
{
    if (interest_is_for_retained(pattern)) /* a nats-server would close for lack of permission */
        return leaf->is_natter;
    return !is_own_subject(leaf, pattern) && !subject_is_revocation(pattern) &&
           (leaf->rules.listed_bytes[LEAF_INWARD] == 0 ||
            leaf_rules_concern(&leaf->rules, pattern));
}

/* Sends those entries whose weight differs from what the other side knows, and then releases all of them. Checking
 * the permissions may take long, so the account is not locked meanwhile. */
static void send_taken(struct leaf *leaf, struct leaf_change *changes, uint32_t count)
{
    struct account *account = leaf->link.account;
    struct buffer text = {.max = SIZE_MAX};

    if (!leaf->has_learned)
        write_own_subjects(leaf, &text, 1);
    leaf->has_learned = true;
    for (uint32_t i = 0; i < count; i++) {
        struct interest_change *what = &changes[i].what;

        if (what->weight > 0 && !concerns_other_side(leaf, what->pattern))
            what->weight = 0;
        if (!leaf_interest_note_told(&leaf->view, &changes[i]))
            leaf->view.has_failed = true;
        else if (what->weight != what->told && !peer_is_closing(&leaf->peer))
            write_change(leaf, &text, what);
    }
    account_write(account);
    leaf_interest_release(&account->leaf_interest, changes, count);
    account_write_end(account);
    step_count(leaf->peer.shard,
               text.len / BYTES_PER_VISIT + count * (1 + leaf->rules.listed_bytes[LEAF_INWARD] /
                                                             LEAF_RULES_BYTES_PER_VISIT));
    if (leaf->first_count > 0)
        leaf->link.interest_bytes += text.len;
    send_text(leaf, &text);
}

static bool has_changes(const struct leaf *leaf)
{
    return atomic_load_explicit(&leaf->view.is_behind, memory_order_relaxed);
}

static void send_next_changes(struct leaf *leaf)
{
    struct account *account = leaf->link.account;
    struct leaf_change changes[TAKEN_TOGETHER];
    uint32_t count;

    account_write(account);
    count = leaf_interest_take(&account->leaf_interest, &leaf->view, changes, TAKEN_TOGETHER);
    leaf->backlog_count = has_changes(leaf) ? leaf->backlog_count + count : 0;
    account_write_end(account);
    send_taken(leaf, changes, count);
    leaf->first_count -= count < leaf->first_count ? count : leaf->first_count;
    leaf_gaps_begin(leaf);
}

/* The clients of an account take turns with all its leaf connections. So the more there are, the less each may do. */
static uint32_t entries_per_turn(const struct leaf *leaf)
{
    uint32_t share = ENTRIES_PER_ROUND / atomic_load(&leaf->account->leafnodes);

    return share > ENTRIES_PER_TURN_MIN ? share : ENTRIES_PER_TURN_MIN;
}

void leaf_catch_up(struct leaf *leaf)
{
    struct shard *shard = leaf->peer.shard;
    uint64_t end = leaf->backlog_count + entries_per_turn(leaf);

    do {
        if (has_changes(leaf))
            send_next_changes(leaf);
        else
            link_shed(&leaf->peer);
    } while (leaf_is_behind(leaf) && leaf->backlog_count < end && !step_is_over(shard, 1));
    if (leaf_is_behind(leaf))
        peer_mark_ready(&leaf->peer);
}

void leafnodes_sync(struct leafnodes *leafnodes)
{
    bool is_any_behind = false;

    if (!leafnodes_have_changes(leafnodes) || !atomic_exchange(&leafnodes->has_changes, false))
        return;
    for (struct leaf *leaf = leafnodes->first; leaf != NULL; leaf = leaf->next) {
        if (!leaf_is_behind(leaf))
            continue;
        /* One that has begun already takes turns with the other peers of its account. */
        if (leaf->backlog_count > 0 || step_is_over(leafnodes->home, 1))
            peer_mark_ready(&leaf->peer);
        else
            leaf_catch_up(leaf);
        is_any_behind |= leaf_is_behind(leaf);
    }
    if (is_any_behind)
        atomic_store(&leafnodes->has_changes, true);
}

bool leaf_send_changes(struct leaf *leaf)
{
    while (has_changes(leaf) && !peer_is_closing(&leaf->peer)) {
        if (leaf->backlog_count >= entries_per_turn(leaf))
            return false;
        send_next_changes(leaf);
    }
    return true;
}

void leaf_send_reply_interest(struct leaf *leaf, struct bytes reply)
{
    struct account *account = leaf->link.account;
    struct leaf_change changes[INTEREST_PATTERNS_MAX];
    struct interest_patterns patterns = {0};
    uint32_t visited = INTEREST_VISITS_MAX; /* in: the limit; out: the visits made */
    uint32_t count = 0;

    account_write(account);
    (void)interest_find_patterns(&account->interest, reply, &patterns, &visited);
    for (uint32_t i = 0; i < patterns.count; i++) {
        const struct subscription *sub = (const struct subscription *)patterns.entries[i];

        count += leaf_interest_take_subject(&account->leaf_interest, &leaf->view,
                                            subscription_pattern(sub), &changes[count]);
    }
    account_write_end(account);
    step_count(leaf->peer.shard, visited);
    send_taken(leaf, changes, count);
}

/* --- beginning and end ------------------------------------------------------------------------ */

static bool count_existing(struct interest_entry *entry, void *arg)
{
    struct account *account = arg;
    struct leaf_interest *in = &account->leaf_interest;
    const struct subscription *sub = subscription_of(entry);
    struct interest_source source = source_of_subscription(sub);

    if (!account_is_announced(account, sub))
        return true;
    in->is_kept =
        leaf_interest_add(in, subscription_pattern(sub), subscription_queue(sub), &source);
    return in->is_kept;
}

/* Lets the connection follow the account's leaf_interest. A node without leaf connections does not maintain that
 * table. So if a reload has added the node's first hub, the table is filled now. The caller holds the lock. False
 * when out of memory. */
static bool attach_view(struct leaf *leaf)
{
    struct leaf_interest *in = &leaf->account->leaf_interest;

    if (!in->is_kept) {
        in->is_kept = true;
        interest_each(&leaf->account->interest, count_existing, leaf->account);
    }
    if (!in->is_kept) {
        leaf_interest_fini(in);
        return false;
    }
    leaf_interest_attach(in, &leaf->view);
    if (in->views->next == NULL)
        account_count_configured(leaf->account, true);
    leaf->first_count = table_count(&in->entries);
    return true;
}

static bool shares_jetstream(const struct leaf *leaf)
{
    const struct auth *auth = leaf->peer.shard->options->auth;
    const char *domain = auth == NULL ? NULL : auth_default_js_domain(auth, leaf->account->name);

    return domain != NULL && domain[0] == '\0';
}

bool leaf_has_outdated_rules(const struct leaf *leaf)
{
    return leaf->account != NULL && leaf->view.shares_jetstream != shares_jetstream(leaf);
}

static void init_view(struct leaf *leaf, struct bytes cluster)
{
    const struct shard *shard = leaf->peer.shard;
    struct leaf_view *view = &leaf->view;

    view->origin = interest_origin(cluster);
    view->cid = leaf->peer.cid;
    view->is_hub = leaf->is_hub;
    view->is_natter = leaf->is_natter;
    view->is_isolated |= shard->options->leafnode_isolate;
    /* Only nats-servers before 2.11 return loop subjects. We recognize them by their lack of message tracing. */
    view->returns_loops =
        leaf->account->has_cluster && !leaf->is_natter && leaf->proto < TRACE_PROTOCOL;
    view->is_in_system_account = leaf->account == &shard->broker->system;
    view->shares_jetstream = shares_jetstream(leaf);
    view->has_changes = &leaf->leafnodes->has_changes;
    leaf->has_ring_subject =
        leaf->is_natter && (leaf->account->has_cluster || shard->options->leaf_remote_count > 1);
    leaf->has_hub_subject = leaf_view_is_guarded(view);
}

bool leaf_register(struct leaf *leaf, struct account *account, struct bytes cluster)
{
    leaf->account = account;
    leaf->link.id = bytes_digest(bytes_of_str(leaf->name), 0);
    link_register(
        &leaf->link, account,
        &(struct interest_source){
            .origin = interest_origin(cluster),
            .cluster = leaf_cluster_name(leaf),
            .is_hub = leaf->is_hub,
            .hub_cid = leaf->is_hub ? leaf->peer.cid : 0,
            .allowed = leaf->dial == nullptr ? &leaf->rules.permissions.subscribe_allow : nullptr});
    atomic_fetch_add(&account->leafnodes, 1);
    leaf->peer.shard->has_system_changes = true;
    init_view(leaf, cluster);
    account_write(account);
    leaf->has_view = attach_view(leaf);
    account_write_end(account);
    peer_set_flow(&leaf->peer, FLOW_ACCOUNTS + account->index);
    return leaf->has_view;
}

/* Begins to remove the interest in both directions. The view walks all entries again, and now finds the weight 0 for
 * each. */
static void end_interest(struct leaf *leaf)
{
    if (leaf->view.is_withdrawn)
        return;
    leaf->view.is_withdrawn = true;
    leaf->has_learned = true;
    account_write(leaf->account);
    if (leaf->has_view)
        leaf_interest_rewind(&leaf->account->leaf_interest, &leaf->view);
    account_write_end(leaf->account);
    link_end_interest(&leaf->link);
    leaf->peer.shard->has_system_changes = true;
    leaf->peer.shard->has_new_interest = true;
}

void leaf_withdraw(struct leaf *leaf)
{
    struct buffer text = {.max = SIZE_MAX};

    if (leaf->view.is_withdrawn)
        return;
    if (leaf->has_learned)
        write_own_subjects(leaf, &text, 0);
    end_interest(leaf);
    send_text(leaf, &text);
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
    /* Other servers may keep our loop subject for minutes if our hub hangs, and would return it after a failover. */
    if (atomic_fetch_sub(&account->leafnodes, 1) == 1)
        account->loop_generation++;
    leaf->peer.shard->has_system_changes = true;
    end_interest(leaf);
    leaf->link.is_registered = false;
    leaf->account = NULL;
}

bool leaf_shed(struct peer *p)
{
    struct leaf *leaf = leaf_of(p);
    struct account *account = leaf->link.account;
    struct leaf_interest *in;

    if (!link_shed(p))
        return false;
    if (!leaf->has_view)
        return true;
    /* Each announced entry has a reference from this connection. The walk releases these, and sends nothing if the
     * connection is closing. */
    while (leaf->view.told_count > 0) {
        send_next_changes(leaf);
        if (leaf->view.told_count > 0 && step_is_over(p->shard, 1))
            return false;
    }
    in = &account->leaf_interest;
    account_write(account);
    if (in->views->next == NULL)
        account_count_configured(account, false);
    leaf_interest_detach(in, &leaf->view);
    account_write_end(account);
    leaf->has_view = false;
    return true;
}

void leaf_set_rules(struct leaf *leaf, struct leaf_rules *rules)
{
    struct leaf_rules before = leaf->rules;

    if (leaf->account != NULL)
        link_lock(&leaf->link);
    leaf->rules = *rules;
    if (leaf->account != NULL) {
        if (before.listed_bytes[LEAF_INWARD] > 0 || rules->listed_bytes[LEAF_INWARD] > 0)
            leaf_interest_rewind(&leaf->account->leaf_interest, &leaf->view);
        link_unlock(&leaf->link, true);
    }
    *rules = (struct leaf_rules){0};
    leaf_rules_fini(&before);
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
    /* The list has the newest routes first. Older ones overwrite them in <items>, so the result seldom changes. */
    for (struct route *r = cluster_first_node(broker->cluster); r != NULL;
         r = cluster_next_node(r)) {
        const struct server_urls *urls = &r->info.leafnode_urls;

        if (!r->info.ldm && urls->count > 0 && can_dial(ip, urls->items[0]))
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

const struct leaf *leafnodes_find_hub(const struct leafnodes *leafnodes,
                                      const struct leaf_remote *remote)
{
    const struct leaf *l = leafnodes == NULL ? NULL : leafnodes->first;

    while (l != NULL && !(l->account != NULL && l->remote != NULL &&
                          (l->remote == remote || /* <url> may be one that the hub has named */
                           (strcmp(l->remote->account, remote->account) == 0 &&
                            seed_list_find(&remote->urls, l->url->host, l->url->port) != NULL))))
        l = l->next;
    return l;
}

void leaf_check(const struct peer *p)
{
    const struct leaf *leaf = (const struct leaf *)p;

    link_interest_check(p);
    assert(p->shard == leaf->leafnodes->home);
    assert(leaf->has_view || leaf->view.told_count == 0);
}
