#include "node/broker/session/history_order.h"

#include "lib/nats/subject.h"
#include "lib/nats/subject_index.h"
#include "node/broker/api/history.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/subject_mapping.h"
#include "node/broker/shard/broker.h"
#include "node/config/last_value_option.h"

static bool is_history(const struct account *account, struct bytes subject)
{
    const struct last_value_option *option = atomic_load(&account->history_rules);
    struct subject_search s;

    if (option == NULL)
        return false;
    for (subject_search_begin(&s, option->index, option->rule_count, subject);
         subject_search_next(&s);) {
        if (subject_matches(bytes_of_str(option->rules[s.at].pattern), subject))
            return option->rules[s.at].history_max > 1;
    }
    return false;
}

/* An account that a message passes. */
struct stop {
    const struct accounts *accounts;
    const struct account *account;
    bool is_exporter;
};

static bool may_reach_history(const struct stop *stop, struct bytes subject);

/* Whether a service import may take a message to a history. Chains can be long and wide, so beyond the first import,
 * each account that reaches any history counts. */
static bool may_export_to_history(const struct stop *stop, struct bytes subject)
{
    const struct imports *imports = atomic_load(&stop->account->imports);
    size_t count = imports == nullptr ? 0 : imports->of[IMPORT_SERVICE].count;
    char text[TRANSFORM_RESULT_MAX];
    struct subject_search s;

    for (imports_search(&s, imports, IMPORT_SERVICE, count, subject); subject_search_next(&s);) {
        const struct import *import = &imports->of[IMPORT_SERVICE].items[s.at];
        struct stop next = {.accounts = stop->accounts, .is_exporter = true};
        struct bytes there;

        if (!subject_matches(subject_transform_source(import->outward), subject))
            continue;
        next.account = accounts_find(stop->accounts, bytes_of_str(import->account));
        if (next.account == nullptr || !account_reaches_history(next.account))
            continue;
        if (stop->is_exporter || (subject_transform_apply(import->outward, subject, nullptr, text,
                                                          sizeof text, &there) == TRANSFORM_DONE &&
                                  may_reach_history(&next, there)))
            return true;
    }
    return false;
}

/* <stop> is a struct stop, whose mappings have been applied to <subject>. */
static bool may_enter_history(struct bytes subject, const void *stop)
{
    return is_history(((const struct stop *)stop)->account, subject) ||
           may_export_to_history(stop, subject);
}

static bool may_reach_history(const struct stop *stop, struct bytes subject)
{
    return mappings_may_lead_to(atomic_load(&stop->account->mappings), subject, may_enter_history,
                                stop);
}

static enum history_ways find_ways(const struct client *c, const struct event *e)
{
    const struct mappings *mappings = atomic_load(&c->account->mappings);
    const struct delivery *d = c->peer.shard->delivery;
    struct stop own = {.accounts = &c->peer.shard->broker->accounts, .account = c->account};
    struct bytes subject = e->subject;

    if (mappings != nullptr) {
        const struct mapped *mapped = subject_mapping_apply(c->peer.shard, mappings, e);

        if (mapped == nullptr || !mapped->is_steady)
            return may_reach_history(&own, subject) ? BOTH_WAYS : WAY_DIRECT;
        if (mapped->outcome == MAPPING_CHANGED)
            subject = mapped->subject;
    }
    /* Most messages continue a plain batch. */
    if (delivery_has_batch_for(d, subject) && !d->current.plan->is_stored &&
        !d->current.plan->crosses_accounts)
        return WAY_DIRECT;
    if (bytes_start_with(e->subject, bytes_of_str(RETRY_PREFIX)) ||
        may_export_to_history(&own, subject))
        return BOTH_WAYS;
    if (!is_history(c->account, subject))
        return WAY_DIRECT;
    return e->reply.len == 0 ? WAY_VIA_HOME : BOTH_WAYS; /* see delivery/storable.h */
}

bool history_order_allows(struct client *c, const struct event *e)
{
    struct peer *p = &c->peer;
    enum history_ways ways = find_ways(c, e);

    if ((ways | p->ways) != BOTH_WAYS || peer_is_closing(p)) /* a will has waited already */
        return true;
    delivery_flush(p->shard);
    delivery_note_receivers(p->shard, p);
    peer_await_deliveries(p);
    p->ways = ways;
    if (p->awaited_shards == 0)
        return true;
    if (p->shard->is_bulk && !p->is_end_user)
        client_keep_on_home_shard(c);
    peer_wait(p, WAIT_SHARDS);
    return false;
}

/* The answers of the other shards arrive after the client has left its shard, so <wait> counts them in its place. */
void client_await_order(struct client *c, struct order_wait *wait, struct timer *timer)
{
    struct peer *p = &c->peer;

    if (!history_order_applies(c))
        return;
    peer_await_deliveries(p);
    if (p->awaited_shards > 0 && table_add(&p->shard->order_waits, peer_cid_hash(p->cid), wait))
        *wait = (struct order_wait){.timer = timer, .cid = p->cid, .answers = p->awaited_shards};
}

void client_cancel_order_wait(struct client *c, struct order_wait *wait)
{
    if (wait->answers > 0)
        table_remove(&c->peer.shard->order_waits, peer_cid_hash(wait->cid), wait);
    wait->answers = 0;
}
