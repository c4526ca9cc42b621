/* /routes and /leafnodes: the connections of nodes to other servers. The daemon asks the nodes for them. */
#include "lib/json/put.h"
#include "lookupd/api/call.h"
#include "lookupd/api/endpoints.h"
#include "lookupd/api/link_rows.h"
#include "lookupd/registry/members/member.h"

#include <stdlib.h>

#define SHOWN_MAX 5000 /* offset and limit together */
/* The routes of all nodes grow with the square of their number, so only so many are asked. */
#define ROUTES_NODES_MAX 32

struct node {
    char *id;
    char *name;
    bool has_answered;
    struct link_rows rows;
};

struct links {
    const struct registry *registry;
    uint64_t max; /* rows of each node */
    struct node *nodes;
    uint32_t node_count;
};

static void free_links(void *state)
{
    struct links *links = state;

    for (uint32_t i = 0; i < links->node_count; i++) {
        free(links->nodes[i].id);
        free(links->nodes[i].name);
        link_rows_fini(&links->nodes[i].rows);
    }
    free(links->nodes);
    free(links);
}

/* --- asking nodes ----------------------------------------------------------------------------- */

static void on_answer(void *arg, uint32_t tag, struct bytes json)
{
    const struct links *links = arg;
    struct node *node = &links->nodes[tag];

    node->has_answered =
        link_rows_read(&node->rows, links->max, json, node->name, node->id, links->registry);
}

/* For the node with the id <only>, or for all if that is empty. Returns NULL when out of memory. */
static struct links *new_links(const struct registry *registry, const char *only, uint64_t max)
{
    struct links *links = calloc(1, sizeof *links);
    bool is_good = links != NULL;

    if (!is_good)
        return NULL;
    links->registry = registry;
    links->max = max;
    links->nodes = calloc(registry->member_count + 1, sizeof *links->nodes);
    is_good = links->nodes != NULL;
    for (const struct member *m = registry->members; m != NULL && is_good; m = m->next) {
        struct node *node = &links->nodes[links->node_count];

        if (!call_wants(only, m->info.server_id))
            continue;
        links->node_count++;
        node->id = strdup(m->info.server_id);
        node->name = strdup(member_name(m));
        is_good = node->id != NULL && node->name != NULL;
    }
    if (is_good)
        return links;
    free_links(links);
    return NULL;
}

static void ask_nodes(struct api_call *call, bool is_routes, const struct page *page)
{
    char account[CALL_ACCOUNT_SIZE];
    char only[CALL_NAME_SIZE];
    struct links *links;
    struct api_later *later;
    struct buffer payload;

    if (!call_account(call, account) || !call_text(call, "node", only, sizeof only))
        return;
    links = new_links(call->registry, only, page->offset + page->limit);
    if (links == NULL) {
        call->reply->body.has_failed = true;
        return;
    }
    later = call_wait(call, links, free_links);
    if (later == NULL)
        return;
    buffer_init(&payload, 16 * CALL_ACCOUNT_SIZE);
    json_put_open(&payload, NULL, '{');
    json_put_str(&payload, "acc", account);
    buffer_put(&payload, bytes_of("}", 2)); /* with the NUL */
    for (uint32_t i = 0; i < links->node_count && !payload.has_failed; i++) {
        struct member *m = registry_find_id(call->registry, bytes_of_str(links->nodes[i].id));
        const struct node_question question = {.what = is_routes ? "ROUTEZ" : "LEAFZ",
                                               .payload =
                                                   is_routes ? "" : buffer_bytes(&payload).data,
                                               .waiting = &later->waiting};

        if (m != NULL && (!is_routes || i < ROUTES_NODES_MAX))
            requests_send_to_node(call->registry, m, &question, on_answer, links, i);
    }
    buffer_fini(&payload);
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
    json_put_open(out, NULL, '{');
    json_put_open(out, "missing_nodes", '[');
    for (uint32_t i = 0; i < links->node_count; i++) {
        if (links->nodes[i].has_answered)
            continue;
        json_put_str(out, NULL, links->nodes[i].name);
    }
    json_put_close(out, ']');
    json_put_open(out, is_routes ? "routes" : "leafnodes", '[');
    for (uint32_t i = 0; i < links->node_count; i++)
        put_rows(out, &links->nodes[i].rows, &page);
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
