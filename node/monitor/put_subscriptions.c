#include "node/monitor/put_subscriptions.h"

#include "lib/base/table.h"
#include "lib/nats/subject.h"
#include "node/broker/account/account.h"
#include "node/broker/account/subscription.h"
#include "node/broker/link/link.h"
#include "node/broker/shard/peer.h"

struct interest_counts count_interest(struct account *account)
{
    struct interest_counts counts;

    account_read(account);
    counts.current = account->interest.entry_count;
    counts.added = account->interest.added_count;
    account_read_end(account);
    return counts;
}

/* natter has no cache for subscriptions, so nats-server's fields for it are zero. */
void put_interest_counts(struct doc *doc, const struct interest_counts *counts)
{
    static const char *const cache_fields[] = {"num_cache", "cache_hit_rate", "max_fanout",
                                               "avg_fanout"};

    doc_number(doc, "num_subscriptions", counts->current);
    doc_number(doc, "num_inserts", counts->added);
    doc_number(doc, "num_removes", counts->added - counts->current);
    for (size_t i = 0; i < sizeof cache_fields / sizeof cache_fields[0]; i++)
        doc_number(doc, cache_fields[i], 0);
}

void put_subscription(struct doc *doc, const struct subscription *sub, const char *account)
{
    doc_open(doc, NULL, '{');
    if (account != NULL) {
        doc_str(doc, "account", account);
        doc_str(doc, "account_tag", account);
    }
    doc_text(doc, "subject", subscription_pattern(sub));
    if (!subscription_is_plain(sub))
        doc_text(doc, "qgroup", subscription_queue(sub));
    doc_text(doc, "sid", subscription_sid(sub));
    if (subscription_has_sid(sub)) { /* routes' subscriptions have no message counter */
        doc_number(doc, "msgs", sub->delivered);
        if (sub->deliver_max != 0)
            doc_number(doc, "max", sub->deliver_max);
    }
    doc_number(doc, "cid", sub->peer->cid);
    doc_close(doc, '}');
}

/* Returns false if the step has to end. */
static bool put_table(struct request *request, struct doc *doc, struct subscription_list *list,
                      uint64_t cid, const struct table *table, enum subscription_detail detail)
{
    const struct subscription *sub;

    if (list->mark.len == 0)
        list->mark = doc_mark(doc);
    /* If the table was resized since the last step, the walk starts again. So remove what it has written. */
    if (!walk_resume(&list->walk, cid, table))
        doc_cut(doc, &list->mark);
    while (!doc->out->has_failed && !request_must_pause(request)) {
        sub = table_next(table, &list->walk.at);
        if (sub == NULL)
            return true;
        request_count(request, 1);
        if (list->only.len > 0 && !subject_overlap(subscription_pattern(sub), list->only))
            continue;
        if (detail == SUBSCRIPTIONS_NAMED)
            doc_text(doc, NULL, subscription_pattern(sub));
        else
            put_subscription(doc, sub, NULL);
    }
    return doc->out->has_failed;
}

bool put_subscriptions(struct request *request, struct doc *doc, struct subscription_list *list,
                       uint64_t cid, const struct table *tables, size_t count,
                       enum subscription_detail detail)
{
    if (detail == SUBSCRIPTIONS_COUNTED)
        return true;
    if (!list->is_open) {
        doc_open(doc,
                 detail == SUBSCRIPTIONS_NAMED ? "subscriptions_list" : "subscriptions_list_detail",
                 '[');
    }
    list->is_open = true;
    for (; list->table < count; list->table++) {
        if (!put_table(request, doc, list, cid, &tables[list->table], detail))
            return false;
        list->walk = (struct subscription_walk){0};
        list->mark.len = 0;
    }
    doc_close(doc, ']');
    return true;
}

bool put_links(struct request *request)
{
    struct link_list *list = request->state;
    struct doc *doc = &request->doc;

    while ((list->open != 0 || !request_offer_part(request)) && !request_must_pause(request)) {
        struct peer *p = list->find(list, request->facts.broker);

        if (list->open != 0 && (p == NULL || p->number != list->open)) {
            doc_cut(doc, &list->mark); /* it has closed since the last step */
            list->open = 0;
        }
        if (p == NULL)
            return true;
        if (list->open == 0) {
            list->open = p->number;
            list->mark = doc_mark(doc);
            list->subscriptions = (struct subscription_list){0};
            list->begin(doc, p);
            request_count(request, STEP_VISITS_PER_OPERATION);
        }
        if (!put_subscriptions(request, doc, &list->subscriptions, p->cid, link_of(p)->interest,
                               link_of(p)->interest_cap, list->detail))
            return false;
        doc_close(doc, '}');
        list->below = list->open;
        list->open = 0;
        list->count++;
    }
    return false;
}
