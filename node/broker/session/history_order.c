#include "node/broker/session/history_order.h"

#include "lib/nats/subject.h"
#include "lib/nats/subject_index.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/subject_mapping.h"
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

static struct bytes subject_after_mapping(const struct client *c, struct bytes subject)
{
    const struct mappings *mappings = atomic_load(&c->account->mappings);
    const struct mapped *mapped =
        mappings == nullptr ? nullptr : subject_mapping_apply(c->peer.shard, mappings, subject);

    return mapped != nullptr && mapped->outcome == MAPPING_CHANGED ? mapped->subject : subject;
}

bool history_order_allows(struct client *c, const struct event *e)
{
    struct peer *p = &c->peer;
    struct bytes subject = subject_after_mapping(c, e->subject);

    /* Most messages continue a plain batch. A will cannot wait. */
    if ((delivery_has_batch_for(p->shard->delivery, subject) && !p->sends_history &&
         !p->shard->delivery->current.plan->is_stored) ||
        p->is_closing || (e->reply.len == 0 && is_history(c->account, subject)) == p->sends_history)
        return true;
    delivery_flush(p->shard);
    delivery_note_receivers(p->shard, p);
    peer_await_deliveries(p);
    p->sends_history = !p->sends_history;
    if (p->awaited_shards == 0)
        return true;
    if (p->shard->is_bulk && !p->is_end_user)
        client_keep_on_home_shard(c);
    peer_wait(p, WAIT_SHARDS);
    return false;
}
