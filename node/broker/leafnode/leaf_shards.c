#include "node/broker/leafnode/leaf_shards.h"

#include "lib/base/list.h"
#include "node/broker/account/last_values.h"

#include <stddef.h>

void leaf_shards_visit(struct leafnodes *leafnodes, uint64_t shards, leaf_visit_fn *act, void *arg)
{
    const struct leaf_callbacks *callbacks = &leafnodes->callbacks;

    if ((shards >> SHARD_HOME & 1) != 0) {
        for (struct leaf *leaf = leafnodes->home->leafs; leaf != NULL; leaf = leaf->next)
            act(leaf, arg);
    }
    for (uint64_t left = shards & leafnodes->away_shards; left != 0; left &= left - 1)
        callbacks->visit(callbacks->arg, (unsigned)__builtin_ctzll(left), act, arg);
}

uint64_t leaf_shards_find(struct account *account, bool (*matches)(struct leaf *leaf, void *arg),
                          void *arg)
{
    uint64_t shards = 0;

    account_read(account);
    for (struct leaf_view *view = account->leaf_interest.views; view != NULL; view = view->next) {
        if (matches((struct leaf *)((char *)view - offsetof(struct leaf, told)), arg))
            shards |= view->shard_bit;
    }
    account_read_end(account);
    return shards;
}

void leaf_shards_come_home(struct leaf *leaf)
{
    const struct leaf_callbacks *callbacks = &leaf->leafnodes->callbacks;

    leaf->awaits_home = true;
    peer_suspend(&leaf->peer);
    callbacks->fetch(callbacks->arg);
}

bool leaf_shards_may_move(const struct leaf *leaf, uint64_t now_ns)
{
    return leaf->account != NULL && !peer_is_ending(&leaf->peer) && !leaf->awaits_home &&
           now_ns >= leaf->stays_until_ns && !leaf->leafnodes->is_leaving &&
           leaf->handover == HANDOVER_NONE && leaf->fence == FENCE_NONE && leaf->move == NULL &&
           !leaf->is_hub_leaving && last_values_option_digest(leaf->account) == 0 &&
           table_count(&leaf->link.values.exchanges) == 0;
}

void leaf_shards_regroup(struct peer *p)
{
    struct leaf *leaf = leaf_of(p);

    leaf->leafnodes->moves++;
    LIST_REMOVE(leaf);
    LIST_ADD(&p->shard->leafs, leaf);
    link_lock(&leaf->link);
    leaf->told.shard_bit = UINT64_C(1) << p->shard->index;
    leaf_view_wake_shard(&leaf->told);
    link_unlock(&leaf->link, true);
    if (leaf_is_away(leaf)) {
        leaf->leafnodes->away_shards |= leaf->told.shard_bit;
    } else if (leaf->awaits_home) {
        leaf->awaits_home = false;
        leaf->stays_until_ns = p->shard->now_ns + LEAF_HOME_STAY_NS;
        peer_resume(p);
        if (leaf->handover != HANDOVER_NONE)
            timers_set(&p->shard->timers, &leaf->leafnodes->handover.timer, p->shard->now_ns);
    }
}
