/* /lookup: the nodes with subscribers for a subject, and the matching patterns. */
#include "lib/base/array.h"
#include "lib/json/put.h"
#include "lib/nats/subject.h"
#include "lookupd/console/api/endpoints.h"
#include "lookupd/http/call.h"
#include "lookupd/registry/members/member.h"

#include <stdlib.h>

#define SUBJECTS_SHOWN_MAX 100 /* of one node; all are counted */
#define HOLDINGS_SHOWN_MAX 250 /* of one node, including all queue groups */

/* The matching subscriptions of a node. Holdings of the same subject follow each other. */
struct found {
    const struct member *member;
    const struct subject *last; /* the subject counted last */
    uint64_t subject_count;
    const struct holding **holdings;
    uint32_t holding_count;
    uint32_t holding_cap;
};

struct lookup {
    const struct registry *registry;
    struct found *nodes; /* one for each member, in the order in which they joined */
    uint64_t first_mark; /* the marks of the members count up from it, and so give their index */
    bool has_any;
    bool has_failed;
};

/* --- collecting ------------------------------------------------------------------------------- */

/* Adds a holding to the node's list, if there is room. False if memory runs out. */
static bool add_holding(struct found *found, const struct holding *holding)
{
    if (found->last != holding->subject) {
        found->last = holding->subject;
        found->subject_count++;
    }
    if (found->subject_count > SUBJECTS_SHOWN_MAX || found->holding_count == HOLDINGS_SHOWN_MAX)
        return true;
    if (!array_grow(&found->holdings, &found->holding_cap, found->holding_count + 1,
                    sizeof *found->holdings))
        return false;
    found->holdings[found->holding_count++] = holding;
    return true;
}

static bool collect_holders(void *arg, struct subject *subject)
{
    struct lookup *lookup = arg;

    for (const struct holding *h = subject->holdings; h != NULL; h = h->next) {
        if (member_state(lookup->registry, h->member) == MEMBER_TOMBSTONED)
            continue;
        lookup->has_any = true;
        if (!add_holding(&lookup->nodes[h->member->mark - lookup->first_mark], h)) {
            lookup->has_failed = true;
            return false;
        }
    }
    return true;
}

/* --- writing ---------------------------------------------------------------------------------- */

static void put_queue(struct buffer *out, const struct holding *holding)
{
    json_put_open(out, NULL, '{');
    json_put_text(out, "name", holding_queue(holding));
    json_put_number(out, "members", holding->weight);
    json_put_close(out, '}');
}

/* Writes one subject. <row> begins with its holdings, the one without a queue group first.
 * Returns how many there were. */
static uint32_t put_interest(struct buffer *out, const struct holding *const *row, uint32_t count)
{
    const struct subject *subject = row[0]->subject;
    bool is_plain = row[0]->queue_len == 0;
    uint32_t i = is_plain;

    json_put_open(out, NULL, '{');
    json_put_text(out, "subject", subject_pattern(subject));
    json_put_flag(out, "plain", is_plain);
    json_put_open(out, "queues", '[');
    for (; i < count && row[i]->subject == subject; i++)
        put_queue(out, row[i]);
    json_put_close(out, ']');
    json_put_close(out, '}');
    return i;
}

static void put_node(struct buffer *out, const struct registry *registry, const struct found *found)
{
    const struct member *m = found->member;

    json_put_open(out, NULL, '{');
    json_put_str(out, "id", m->info.server_id);
    json_put_str(out, "name", member_name(m));
    json_put_str(out, "cluster", member_cluster(m));
    json_put_str(out, "zone", m->zone);
    json_put_str(out, "state", member_state_name(member_state(registry, m)));
    json_put_list(out, "client_urls", m->info.connect_urls.items, m->info.connect_urls.count);
    json_put_open(out, "interest", '[');
    for (uint32_t i = 0; i < found->holding_count;)
        i += put_interest(out, found->holdings + i, found->holding_count - i);
    json_put_close(out, ']');
    json_put_number(out, "interest_total", found->subject_count);
    json_put_close(out, '}');
}

/* Lists the nodes in the order in which they joined. */
static void put_endpoint(struct api_call *call, const struct lookup *lookup, const char *subject,
                         struct page *page)
{
    struct buffer *out = &call->reply->body;

    json_put_open(out, NULL, '{');
    json_put_str(out, "subject", subject);
    json_put_open(out, "nodes", '[');
    for (uint32_t i = 0; i < call->registry->member_count; i++) {
        if (lookup->nodes[i].subject_count > 0 && page_takes(page))
            put_node(out, call->registry, &lookup->nodes[i]);
    }
    page_end_subjects(page, call);
}

/* --- GET /lookup ------------------------------------------------------------------------------ */

void api_lookup(struct api_call *call)
{
    struct lookup lookup = {.registry = call->registry, .first_mark = call->registry->marks + 1};
    char subject[SUBJECTS_WORD_MAX + 1];
    struct subjects_scope scope;
    struct page page;

    if (!call_needed_text(call, "subject", subject, sizeof subject) || !call_scope(call, &scope) ||
        !call_page(call, &page))
        return;
    if (subject_check_subscription(bytes_of_str(subject)) != STATUS_OK) {
        call_refuse(call, 400, "INVALID_ARG_SUBJECT");
        return;
    }
    lookup.nodes = calloc(call->registry->member_count + 1, sizeof *lookup.nodes);
    if (lookup.nodes == NULL) {
        call->reply->body.has_failed = true;
        return;
    }
    for (struct member *m = call->registry->members; m != NULL; m = m->next) {
        m->mark = ++call->registry->marks;
        lookup.nodes[m->mark - lookup.first_mark].member = m;
    }
    subjects_overlapping(&call->registry->subjects, &scope, bytes_of_str(subject), collect_holders,
                         &lookup);
    if (lookup.has_failed)
        call->reply->body.has_failed = true;
    else if (!lookup.has_any && !call_lacks_subjects(call))
        call_refuse(call, 404, "SUBJECT_NOT_FOUND");
    else
        put_endpoint(call, &lookup, subject, &page);
    for (uint32_t i = 0; i < call->registry->member_count; i++)
        free(lookup.nodes[i].holdings);
    free(lookup.nodes);
}
