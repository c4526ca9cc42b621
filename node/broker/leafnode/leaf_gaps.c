#include "node/broker/leafnode/leaf_gaps.h"

#include "lib/nats/subject_transform.h"
#include "node/broker/leafnode/leaf_handover.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/shard.h"
#include "node/config/imports.h"

/* --- this node's stores ----------------------------------------------------------------------- */

void leaf_gaps_report(const struct leaf *leaf)
{
    struct shard *home = leaf->peer.shard;
    struct account *account = leaf->account;
    const struct imports *imports = account->imports;
    /* Permissions apply to the subject on the wire, which a mapping can turn into any other. */
    const struct permissions *publisher =
        account->mappings == nullptr ? &leaf->rules.permissions : nullptr;

    if (store_callbacks == nullptr)
        return;
    if (store_callbacks->missed(home, account, bytes_of_str(">"), publisher))
        leaf_gaps_pass_on(leaf->leafnodes, account, leaf);
    for (size_t i = 0; imports != nullptr && i < imports->of[IMPORT_SERVICE].count; i++) {
        const struct import *import = &imports->of[IMPORT_SERVICE].items[i];

        if (publisher == nullptr ||
            permissions_may_publish_some(publisher, subject_transform_source(import->outward))) {
            store_callbacks->missed(
                home, accounts_find(&home->broker->accounts, bytes_of_str(import->account)),
                subject_transform_source(import->inward), nullptr);
        }
    }
}

/* Whether leaf_gaps_report() can have an effect. */
static bool may_feed_history(const struct account *account)
{
    const struct imports *imports = account->imports;

    return account->history_rules != nullptr ||
           (imports != nullptr && imports->of[IMPORT_SERVICE].count > 0);
}

void leaf_gaps_closed(const struct leaf *leaf)
{
    bool is_planned = leaf->move != nullptr || leaf->handover != HANDOVER_NONE ||
                      leaf->has_given_notice || leaf->peer.status == STATUS_SHUTDOWN;

    if (leaf->account != nullptr && leaf->has_learned && !is_planned)
        leaf_gaps_report(leaf);
}

/* --- the beginning of a connection ------------------------------------------------------------ */

/* Whether the account has had a publisher, a subscriber or another leaf connection at this node. */
static bool has_been_used(const struct account *account)
{
    struct shard_stats past = {};

    usage_add(&past, &account->past);
    return account->logged_in > 0 || account->leaf_logins > 0 || account->loop_generation > 0 ||
           past.in_msgs > 0;
}

static void send_ping(struct leaf *leaf, enum gap_stage stage)
{
    leaf->gap_stage = stage;
    leaf->gap_pongs = leaf->link.pongs + leaf->peer.pongs_due + 1;
    keepalive_ping(&leaf->peer);
}

void leaf_gaps_begin(struct leaf *leaf)
{
    if (leaf->gap_stage != GAP_NEW || leaf->account == nullptr || !leaf->has_learned ||
        leaf->first_count > 0 || leaf->move != nullptr)
        return;
    if (leaf->is_natter && leaf->dial != nullptr) {
        /* Unlike a PONG, the fence also shows that the hub's other nodes have the interest. */
        leaf->gap_stage = GAP_AWAITS_FENCE;
        leaf->awaits_fence = true;
        peer_send(&leaf->peer, bytes_of_str(LEAF_FENCE));
    } else if (!leaf->is_natter && may_feed_history(leaf->account)) {
        send_ping(leaf, GAP_AWAITS_PONG);
    } else {
        leaf->gap_stage = GAP_NONE;
    }
}

void leaf_gaps_fenced(struct leaf *leaf)
{
    if (leaf->gap_stage != GAP_AWAITS_FENCE || leaf->account == nullptr)
        return;
    leaf->gap_stage = GAP_NONE;
    if (has_been_used(leaf->account)) {
        leaf_gaps_report(leaf);
        peer_send(&leaf->peer, bytes_of_str(LEAF_GAP));
    }
}

/* --- the other side --------------------------------------------------------------------------- */

/* A full connection has no room for a line for each message, so it gets one per round trip. While the connection
 * is new, the gap for its beginning is still to come. */
void leaf_gaps_send(struct leaf *leaf)
{
    if (leaf->gap_stage == GAP_SENT) {
        leaf->gap_stage = GAP_TO_SEND_AGAIN;
    } else if (leaf->gap_stage == GAP_NONE && leaf->is_natter) {
        peer_send(&leaf->peer, bytes_of_str(LEAF_GAP));
        send_ping(leaf, GAP_SENT);
    }
}

void leaf_gaps_pass_on(struct leafnodes *leafnodes, const struct account *account,
                       const struct leaf *source)
{
    for (struct leaf *l = leafnodes == nullptr ? nullptr : leafnodes->first; l != nullptr;
         l = l->next) {
        if (l->account == account &&
            (source == nullptr ? !l->is_hub : l->view.origin != source->view.origin))
            leaf_gaps_send(l);
    }
}

void leaf_gaps_pong(struct leaf *leaf)
{
    enum gap_stage stage = leaf->gap_stage;

    if (stage == GAP_NEW || stage == GAP_AWAITS_FENCE || leaf->link.pongs < leaf->gap_pongs ||
        leaf->account == nullptr)
        return;
    leaf->gap_stage = GAP_NONE;
    if (stage == GAP_TO_SEND_AGAIN)
        leaf_gaps_send(leaf);
    else if (stage == GAP_AWAITS_PONG && (leaf->dial == nullptr || has_been_used(leaf->account)))
        leaf_gaps_report(leaf);
}
