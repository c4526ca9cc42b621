/* Implements the functions of api/feature.h with which modules look at subscriptions. For example, Redis answers PUBSUB
 * CHANNELS and PUBSUB NUMSUB with account_search().
 *
 * The search visits the account's interest, which has the subscriptions of all shards and links. Only the subscriptions
 * that clients have made themselves have a sid. A search for one subject walks the circular list of its subscriptions.
 * A search for all patterns takes several calls, so that the account is never locked for long. */
#include "node/broker/api/feature.h"

#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/link/link.h"
#include "node/config/permissions.h"

struct subscription_view subscription_view(const struct subscription *sub)
{
    struct subscription_view view = {.pattern = subscription_pattern(sub),
                                     .sid = subscription_sid(sub),
                                     .group = subscription_queue(sub)};

    if (subscription_has_sid(sub)) {
        view.client = (struct client *)sub->peer;
        view.cid = sub->peer->cid;
        view.permissions = view.client->login.permissions;
        view.is_end_user = view.client->login.user != NULL && view.client->login.user->is_end_user;
        view.gets_replies =
            (sub->peer->kind->format == NULL || sub->peer->kind->format->write != NULL) &&
            !permissions_hide_replies(view.permissions);
    }
    return view;
}

/* Whether <sub> stands for the plain subscribers among another node's own clients. A route has at most one such
 * subscription for a pattern. Its others are for queue groups, or have an <origin>: they come from leaf nodes. */
static bool is_of_other_node(const struct subscription *sub)
{
    return sub->peer != NULL && sub->peer->type == PEER_ROUTE && subscription_is_plain(sub) &&
           sub->origin == 0 && !link_is_gone(sub->peer);
}

static bool visit_entry(struct interest_entry *entry, void *arg)
{
    struct subscriber_search *search = arg;
    const struct subscription *sub = subscription_of(entry);

    search->visits++;
    if (subscription_has_sid(sub) && sub->peer->kind->format == search->format)
        return search->on_client(search, sub);
    if (search->on_node != NULL && is_of_other_node(sub))
        search->on_node(search, sub->peer->cid, subscription_pattern(sub));
    return true;
}

bool account_search(struct account *account, struct subscriber_search *search)
{
    bool goes_on = false;

    search->visits = 0;
    account_read(account);
    if (search->subject.len == 0) {
        goes_on = interest_walk_on(&account->interest, &search->walk, visit_entry, search);
    } else {
        struct interest_entry *first = interest_find_literal(&account->interest, search->subject);
        struct interest_entry *entry = first;

        while (entry != NULL && visit_entry(entry, search))
            entry = entry->next == first ? NULL : entry->next;
    }
    account_read_end(account);
    return goes_on;
}
