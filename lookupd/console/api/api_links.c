/* /routes and /leafnodes: the connections of nodes to other servers. The daemon asks the nodes for them. */
#include "lib/json/put.h"
#include "lookupd/console/api/endpoints.h"
#include "lookupd/console/api/link_rows.h"
#include "lookupd/http/call.h"
#include "lookupd/registry/members/member.h"

#define SHOWN_MAX 5000 /* offset and limit together */
/* The routes of all nodes grow with the square of their number, so only so many are asked. */
#define ROUTES_NODES_MAX 32

struct links {
    uint64_t max; /* rows of each node */
    struct link_rows of_node[];
};

/* --- asking nodes ----------------------------------------------------------------------------- */

static void free_links(struct api_later *later)
{
    struct links *links = later->state;

    for (uint32_t i = 0; i < later->node_count; i++)
        link_rows_fini(&links->of_node[i]);
}

static bool take_links(struct api_later *later, uint32_t index, struct member *member,
                       struct bytes json)
{
    struct links *links = later->state;

    return link_rows_read(&links->of_node[index], links->max, json, member_name(member),
                          member->info.server_id, later->registry);
}

static void ask_nodes(struct api_call *call, bool is_routes, const struct page *page)
{
    static const struct later_kind routes = {"ROUTEZ", take_links, free_links};
    static const struct later_kind leafs = {"LEAFZ", take_links, free_links};
    size_t bytes = sizeof(struct links) + call->registry->member_count * sizeof(struct link_rows);
    char account[CALL_ACCOUNT_SIZE];
    char only[CALL_NAME_SIZE];
    struct api_later *later;

    if (!call_account(call, account) || !call_text(call, "node", only, sizeof only))
        return;
    later = call_wait(call, is_routes ? &routes : &leafs, bytes);
    if (later == NULL)
        return;
    ((struct links *)later->state)->max = page->offset + page->limit;
    if (!is_routes)
        json_put_str(&later->question, "acc", account);
    for (struct member *m = call->registry->members; m != NULL; m = m->next) {
        uint32_t index;

        if (!call_wants(only, m->info.server_id))
            continue;
        index = later_add_node(later, m);
        if (!is_routes || index < ROUTES_NODES_MAX)
            later_ask(later, index, m);
    }
}

/* --- the answer ------------------------------------------------------------------------------- */

static void put_rows(struct buffer *out, const struct link_rows *rows, struct page *page)
{
    struct bytes rest = buffer_bytes(&rows->text);
    uint64_t kept = 0;

    for (; rest.len > 0; kept++) {
        struct bytes row = bytes_take_until(&rest, '\n');

        if (page_takes(page))
            json_put_raw(out, NULL, row);
    }
    page->total += rows->count - kept;
}

static void list_links(struct api_call *call, bool is_routes)
{
    struct buffer *out = &call->reply->body;
    const struct links *links;
    struct page page;

    if (!call_page(call, &page))
        return;
    if (page.offset > SHOWN_MAX - API_LIMIT_MAX) {
        call_refuse(call, 400, "INVALID_ARG_OFFSET");
        return;
    }
    if (call->later == NULL) {
        ask_nodes(call, is_routes, &page);
        return;
    }
    links = call->later->state;
    later_begin_answer(call->later, out);
    json_put_open(out, is_routes ? "routes" : "leafnodes", '[');
    for (uint32_t i = 0; i < call->later->node_count; i++)
        put_rows(out, &links->of_node[i], &page);
    page_end(&page, out);
}

void api_routes(struct api_call *call)
{
    list_links(call, true);
}

void api_leafnodes(struct api_call *call)
{
    list_links(call, false);
}
