#include "node/monitor/choice.h"

#include "lib/base/array.h"
#include "lib/base/search.h"
#include "node/broker/client/client_protocol.h"

#include <stdio.h>
#include <string.h>

/* --- sort orders ------------------------------------------------------------------------------- */

/* The highest rank comes first, so the complement gives an ascending order. */
static uint64_t by_cid(const struct client_facts *facts)
{
    return ~facts->cid;
}

static uint64_t by_start(const struct client_facts *facts)
{
    return ~facts->started_ns;
}

/* As in nats-server, this is the time from the start to the last activity, not the idle time. */
static uint64_t by_idle(const struct client_facts *facts)
{
    return facts->active_ns - facts->started_ns;
}

static uint64_t by_pending(const struct client_facts *facts)
{
    return facts->pending + facts->waiting;
}

/* Alphabetical: counts the reasons that come later. */
static uint64_t by_reason(const struct client_facts *facts)
{
    const char *reason = status_reason(facts->status);
    uint64_t rank = 0;

    for (enum status other = STATUS_OK; other < STATUS_COUNT; other++)
        rank += strcmp(status_reason(other), reason) > 0;
    return rank;
}

#define FACT(field) .offset = offsetof(struct client_facts, field)

static const struct choice_order orders[] = {
    {"", .rank = by_cid},
    {"cid", .rank = by_cid},
    {"start", .rank = by_start},
    {"subs", FACT(subscriptions)},
    {"pending", .rank = by_pending},
    {"msgs_to", FACT(out_msgs)},
    {"msgs_from", FACT(in_msgs)},
    {"bytes_to", FACT(out_bytes)},
    {"bytes_from", FACT(in_bytes)},
    {"last", FACT(active_ns)},
    {"idle", .rank = by_idle},
    {"uptime", FACT(started_ns)}, /* as in nats-server, the shortest comes first */
    {"rtt", FACT(rtt_ns)},
    {"stop", FACT(stopped_ns), .needs_closed = true},
    {"reason", .rank = by_reason, .needs_closed = true},
};

const struct choice_order *choice_find_order(const char *name)
{
    for (size_t i = 0; i < sizeof orders / sizeof orders[0]; i++) {
        if (strcmp(name, orders[i].name) == 0)
            return &orders[i];
    }
    return NULL;
}

/* --- filter ------------------------------------------------------------------------------------ */

static bool matches_text(const char *expected, const char *text)
{
    return expected[0] == '\0' || strcmp(expected, text) == 0;
}

/* Looks at the texts that the web UI lists. matches() in lookupd/console/api/client_rows.c must find no others. */
static bool matches_search(const char *search, const struct client_facts *facts)
{
    char name[32];
    char address[80];
    const char *const texts[] = {facts->name[0] != '\0' ? facts->name : name,
                                 address,
                                 facts->user,
                                 facts->account,
                                 facts->name_tag,
                                 facts->lang,
                                 facts->version,
                                 client_protocols[facts->port_kind].name,
                                 facts->stopped_ns != 0 ? status_reason(facts->status) : "",
                                 facts->unsupported,
                                 facts->slow_rule};

    snprintf(name, sizeof name, "client %llu", (unsigned long long)facts->cid);
    snprintf(address, sizeof address, "%s:%u", facts->ip, facts->port);
    return search_matches(bytes_of_str(search), texts, sizeof texts / sizeof texts[0]);
}

static bool matches_cut_off(uint64_t since_ns, const struct client_facts *facts)
{
    return since_ns == 0 ||
           (facts->stopped_ns >= since_ns &&
            status_reason_is_cut_off(status_reason(facts->status), facts->lang[0] != '\0'));
}

bool choice_matches(const struct choice_filter *filter, const struct client_facts *facts)
{
    return (facts->stopped_ns == 0 ? filter->open : filter->closed) &&
           (filter->cid == 0 || filter->cid == facts->cid) &&
           matches_cut_off(filter->cut_off_since_ns, facts) &&
           (filter->search[0] == '\0' || matches_search(filter->search, facts)) &&
           matches_text(filter->user, facts->user) &&
           matches_text(filter->account, facts->account) &&
           matches_text(filter->type, client_protocols[facts->port_kind].name) &&
           matches_text(filter->mqtt_client,
                        client_protocols[facts->port_kind].name_is_id ? facts->name : "");
}

/* --- items ------------------------------------------------------------------------------------- */

/* Whether <a> comes before <b>. */
static bool is_before(const struct choice_item *a, const struct choice_item *b)
{
    return a->rank != b->rank ? a->rank > b->rank : a->cid < b->cid;
}

/* Each item of the heap comes before those at 2i + 1 and 2i + 2. */
void choice_add(struct choice *choice, const struct client_facts *facts)
{
    const void *field = (const char *)facts + choice->order->offset;
    uint64_t rank =
        choice->order->rank != NULL ? choice->order->rank(facts) : *(const uint64_t *)field;
    struct choice_item item = {
        .rank = rank, .cid = facts->cid, .close_number = facts->close_number};
    struct choice_item *items;
    uint32_t i = choice->count;

    if (!array_grow(&choice->items, &choice->cap, choice->count + 1, sizeof *choice->items)) {
        choice->has_failed = true;
        return;
    }
    choice->count++;
    items = choice->items;
    for (; i > 0 && is_before(&item, &items[(i - 1) / 2]); i = (i - 1) / 2)
        items[i] = items[(i - 1) / 2];
    items[i] = item;
}

void choice_take(struct choice *choice)
{
    struct choice_item *items = choice->items;
    uint32_t left = choice->count - choice->taken - 1; /* in the heap, afterwards */
    struct choice_item last = items[left];
    uint32_t i = 0;

    items[left] = items[0];
    choice->taken++;
    for (uint32_t child = 1; child < left; child = 2 * i + 1) {
        if (child + 1 < left && is_before(&items[child + 1], &items[child]))
            child++;
        if (!is_before(&items[child], &last))
            break;
        items[i] = items[child];
        i = child;
    }
    if (left > 0)
        items[i] = last;
}
