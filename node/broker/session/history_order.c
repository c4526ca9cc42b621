#include "node/broker/session/history_order.h"

#include "lib/nats/subject.h"
#include "lib/nats/subject_index.h"
#include "node/broker/delivery/delivery.h"
#include "node/config/last_value_option.h"

static bool is_history(const struct account *account, const struct event *e)
{
    const struct last_value_option *option = atomic_load(&account->history_rules);
    struct subject_search s;

    if (option == NULL || e->reply.len > 0)
        return false;
    for (subject_search_begin(&s, option->index, option->rule_count, e->subject);
         subject_search_next(&s);) {
        if (subject_matches(bytes_of_str(option->rules[s.at].pattern), e->subject))
            return option->rules[s.at].history_max > 1;
    }
    return false;
}

bool history_order_allows(struct client *c, const struct event *e)
{
    struct peer *p = &c->peer;

    /* Most messages continue a plain batch. A will cannot wait. */
    if ((delivery_has_batch_for(p->shard->delivery, e->subject) && !p->sends_history &&
         !p->shard->delivery->current.plan->is_stored) ||
        p->is_closing || is_history(c->account, e) == p->sends_history)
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
