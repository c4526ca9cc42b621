#include "node/monitor/put_subscriptions.h"

#include "lib/base/table.h"
#include "node/broker/account/account.h"
#include "node/broker/account/subscription.h"
#include "node/broker/link/link.h"
#include "node/broker/shard/peer.h"

void count_interest(struct account *account, struct interest_counts *sum)
{
    account_read(account);
    sum->current += account->interest.entry_count;
    sum->added += account->interest.added_count;
    account_read_end(account);
}

/* natter has no cache for subscriptions, so nats-server's fields for it are zero. */
void put_interest_counts(struct page *page, const struct interest_counts *counts)
{
    static const char *const cache_fields[] = {"num_cache", "cache_hit_rate", "max_fanout",
                                               "avg_fanout"};

    page_number(page, "num_subscriptions", counts->current);
    page_number(page, "num_inserts", counts->added);
    page_number(page, "num_removes", counts->added - counts->current);
    for (size_t i = 0; i < sizeof cache_fields / sizeof cache_fields[0]; i++)
        page_number(page, cache_fields[i], 0);
}

void put_subscription(struct page *page, const struct subscription *sub, const char *account)
{
    page_open(page, NULL, '{');
    if (account != NULL) {
        page_str(page, "account", account);
        page_str(page, "account_tag", account);
    }
    page_text(page, "subject", subscription_pattern(sub));
    if (!subscription_is_plain(sub))
        page_text(page, "qgroup", subscription_queue(sub));
    page_text(page, "sid", subscription_sid(sub));
    if (subscription_has_sid(sub)) { /* routes' subscriptions have no message counter */
        page_number(page, "msgs", sub->delivered);
        if (sub->deliver_max != 0)
            page_number(page, "max", sub->deliver_max);
    }
    page_number(page, "cid", sub->peer->cid);
    page_close(page, '}');
}

/* Returns false if the step has to end. */
static bool put_table(struct request *request, struct page *page, struct subscription_list *list,
                      uint64_t cid, const struct table *table, enum subscription_detail detail)
{
    const struct subscription *sub;

    if (list->mark.len == 0)
        list->mark = page_mark(page);
    /* If the table was resized since the last step, the walk starts again. So remove what it has written. */
    if (!walk_resume(&list->walk, cid, table))
        page_cut(page, &list->mark);
    while (!page->out->has_failed && !request_must_pause(request)) {
        sub = table_next(table, &list->walk.at);
        if (sub == NULL)
            return true;
        if (detail == SUBSCRIPTIONS_NAMED)
            page_text(page, NULL, subscription_pattern(sub));
        else
            put_subscription(page, sub, NULL);
        request_count(request, 1);
    }
    return page->out->has_failed;
}

bool put_subscriptions(struct request *request, struct page *page, struct subscription_list *list,
                       uint64_t cid, const struct table *tables, size_t count,
                       enum subscription_detail detail)
{
    if (detail == SUBSCRIPTIONS_COUNTED)
        return true;
    if (!list->is_open) {
        page_open(page,
                  detail == SUBSCRIPTIONS_NAMED ? "subscriptions_list"
                                                : "subscriptions_list_detail",
                  '[');
    }
    list->is_open = true;
    for (; list->table < count; list->table++) {
        if (!put_table(request, page, list, cid, &tables[list->table], detail))
            return false;
        list->walk = (struct subscription_walk){0};
        list->mark.len = 0;
    }
    page_close(page, ']');
    return true;
}

bool put_links(struct request *request)
{
    struct link_list *list = request->state;
    struct page *page = &request->page;

    while (!request_must_pause(request)) {
        struct peer *p = list->find(list, request->facts.broker);

        if (list->open != 0 && (p == NULL || p->number != list->open)) {
            page_cut(page, &list->mark); /* it has closed since the last step */
            list->open = 0;
        }
        if (p == NULL)
            return true;
        if (list->open == 0) {
            list->open = p->number;
            list->mark = page_mark(page);
            list->subscriptions = (struct subscription_list){0};
            list->begin(page, p);
            request_count(request, STEP_VISITS_PER_OPERATION);
        }
        if (!put_subscriptions(request, page, &list->subscriptions, p->cid, link_of(p)->interest,
                               link_of(p)->interest_cap, list->detail))
            return false;
        page_close(page, '}');
        list->below = list->open;
        list->open = 0;
        list->count++;
    }
    return false;
}
