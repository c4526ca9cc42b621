/* /clients: the clients of all nodes, which the daemon asks for them. */
#include "lib/json/put.h"
#include "lib/nats/subject.h"
#include "lookupd/api/call.h"
#include "lookupd/api/client_rows.h"
#include "lookupd/api/endpoints.h"
#include "lookupd/registry/members/member.h"

#include <stdlib.h>

/* Clients on one page of a node, and pages of each node for a search. */
#define PAGE_CLIENTS 1024
#define PAGES_MAX 10
#define SEARCH_NS (UINT64_C(3) * 1000 * 1000 * 1000) /* then no further pages are asked for */
#define SHOWN_MAX 5000                               /* offset and limit together */

/* The numbers are those of CONNZ. */
enum state { STATE_OPEN, STATE_CLOSED, STATE_ALL };

static const char *const state_names[] = {"open", "closed", "all", NULL};

/* In the order of enum client_order: the names in this API, and in CONNZ. */
static const char *const order_names[] = {"pending", "cid",  "connected", "msgs",
                                          "sent",    "subs", "closed",    NULL};
static const char *const connz_orders[] = {"pending",   "cid",  "start", "msgs_to",
                                           "msgs_from", "subs", "stop"};

struct node {
    char *id;
    char *name;
    bool is_natter;
    bool reveals_tokens;
    bool has_answered;
    bool is_incomplete; /* some of its clients were not searched */
    uint32_t pages;
};

struct clients {
    struct registry *registry;
    struct api_later *later;
    struct client_rows rows;
    char account[CALL_ACCOUNT_SIZE];
    enum state state;
    struct node *nodes;
    uint32_t node_count;
    uint64_t total; /* clients of all nodes, whether they match or not */
    uint64_t begun_ns;
};

static void free_clients(void *state)
{
    struct clients *clients = state;

    for (uint32_t i = 0; i < clients->node_count; i++) {
        free(clients->nodes[i].id);
        free(clients->nodes[i].name);
    }
    free(clients->nodes);
    client_rows_fini(&clients->rows);
    free(clients);
}

/* --- asking nodes ----------------------------------------------------------------------------- */

static request_answered_fn on_page;

static void put_question(struct buffer *out, const struct clients *clients, const struct node *node,
                         uint64_t offset)
{
    const struct client_rows *rows = &clients->rows;
    /* A nats-server lists equal clients in any order, so its first ones differ each time. */
    bool needs_all = rows->search[0] != '\0' || !node->is_natter;
    enum state state = clients->state;

    /* With a cid and both states, a nats-server looks only at closed clients. */
    if (rows->cid != 0)
        state = node->pages == 0 ? STATE_OPEN : STATE_CLOSED;
    json_put_open(out, NULL, '{');
    json_put_flag(out, "auth", true);
    json_put_str(out, "sort", connz_orders[rows->cid != 0 ? CLIENTS_BY_CID : rows->order]);
    json_put_number(out, "offset", offset);
    json_put_number(out, "limit",
                    !needs_all && rows->max < PAGE_CLIENTS ? rows->max : PAGE_CLIENTS);
    json_put_str(out, "acc", clients->account);
    json_put_str(out, "search", rows->search); /* nats-servers ignore it */
    if (state != STATE_OPEN)
        json_put_number(out, "state", state);
    if (rows->cid != 0)
        json_put_number(out, "cid", rows->cid);
    if (rows->subject[0] != '\0')
        json_put_str(out, "filter_subject", rows->subject);
    if (rows->cid != 0 || rows->subject[0] != '\0')
        json_put_flag(out, "subscriptions_detail", true);
    buffer_put(out, bytes_of("}", 2)); /* with the NUL */
}

/* Asks for the clients from <offset> on. */
static void ask_node(struct clients *clients, uint32_t i, uint64_t offset)
{
    struct node *node = &clients->nodes[i];
    struct member *m = registry_find_id(clients->registry, bytes_of_str(node->id));
    struct buffer payload;

    buffer_init(&payload,
                16 * (CALL_ACCOUNT_SIZE + CLIENT_ROWS_SEARCH_SIZE + CLIENT_ROWS_SUBJECT_SIZE));
    put_question(&payload, clients, node, offset);
    node->pages++;
    node->is_incomplete = true;
    if (m != NULL && !payload.has_failed) {
        const struct node_question question = {.what = "CONNZ",
                                               .payload = buffer_bytes(&payload).data,
                                               .waiting = &clients->later->waiting};

        requests_send_to_node(clients->registry, m, &question, on_page, clients, i);
    }
    buffer_fini(&payload);
}

/* Whether the next page may have clients that must be shown. */
static bool needs_more(const struct clients *clients, const struct client_page *page)
{
    return page->end < page->total &&
           (clients->rows.search[0] != '\0' || page->end < clients->rows.max);
}

static void on_page(void *arg, uint32_t tag, struct bytes json)
{
    struct clients *clients = arg;
    struct node *node = &clients->nodes[tag];
    struct client_page page;

    clients->rows.member = registry_find_id(clients->registry, bytes_of_str(node->id));
    clients->rows.hides_users = node->reveals_tokens;
    if (!client_rows_take(&clients->rows, json, node->name, node->id, &page))
        return;
    if (clients->rows.cid != 0) {
        node->is_incomplete = false;
        if (page.count == 0 && node->pages == 1)
            ask_node(clients, tag, 0);
        return;
    }
    /* The total of a nats-server includes the clients that the subject excludes. */
    if (!node->is_natter && clients->rows.subject[0] != '\0' && page.count < PAGE_CLIENTS)
        page.total = page.end = page.count == 0 ? 0 : page.end;
    if (!node->has_answered)
        clients->total += page.total;
    node->has_answered = true;
    node->is_incomplete = needs_more(clients, &page);
    if (node->is_incomplete && node->pages < PAGES_MAX &&
        clients->registry->now_ns - clients->begun_ns < SEARCH_NS)
        ask_node(clients, tag, page.end);
}

/* --- the request ------------------------------------------------------------------------------ */

/* False if memory runs out. */
static bool add_node(struct clients *clients, const struct member *m)
{
    struct node *node = &clients->nodes[clients->node_count];

    node->id = strdup(m->info.server_id);
    node->name = strdup(member_name(m));
    node->is_natter = member_is_natter(m);
    node->reveals_tokens = member_reveals_tokens(m);
    clients->node_count++;
    return node->id != NULL && node->name != NULL;
}

static bool add_nodes(struct clients *clients, const struct member *only)
{
    const struct registry *registry = clients->registry;
    bool is_good;

    clients->nodes = calloc(registry->member_count + 1, sizeof *clients->nodes);
    is_good = clients->nodes != NULL;
    for (const struct member *m = registry->members; m != NULL && is_good; m = m->next) {
        if (only == NULL || m == only)
            is_good = add_node(clients, m);
    }
    return is_good;
}

/* Reads a parameter that is one of <names>, by default the first. */
static bool read_choice(struct api_call *call, const char *parameter, const char *const *names,
                        const char *error, unsigned *out)
{
    char name[16];

    if (!call_text(call, parameter, name, sizeof name))
        return false;
    for (*out = 0; names[*out] != NULL; ++*out) {
        if (call_wants(name, names[*out]))
            return true;
    }
    call_refuse(call, 400, error);
    return false;
}

struct parameters {
    char search[CLIENT_ROWS_SEARCH_SIZE];
    char subject[CLIENT_ROWS_SUBJECT_SIZE];
    char account[CALL_ACCOUNT_SIZE];
    char node[CALL_NAME_SIZE];
    uint64_t cid;
    unsigned order; /* enum client_order */
    unsigned state; /* enum state */
    struct page page;
};

/* NULL if the parameters fit together. */
static const char *find_error(const struct parameters *p)
{
    bool has_subject = p->subject[0] != '\0';

    if (p->page.offset > SHOWN_MAX - API_LIMIT_MAX)
        return "INVALID_ARG_OFFSET";
    if (p->order == CLIENTS_BY_STOP && p->state != STATE_CLOSED)
        return "INVALID_ARG_SORT";
    if (p->cid != 0 && p->node[0] == '\0')
        return "MISSING_ARG_NODE";
    if (has_subject && p->account[0] == '\0')
        return "MISSING_ARG_ACCOUNT";
    if (has_subject && subject_check_subscription(bytes_of_str(p->subject)) != STATUS_OK)
        return "INVALID_ARG_SUBJECT";
    return NULL;
}

static bool read_parameters(struct api_call *call, struct parameters *p)
{
    const char *error;

    if (!call_text(call, "search", p->search, sizeof p->search) ||
        !call_text(call, "subject", p->subject, sizeof p->subject) ||
        !call_account(call, p->account) || !call_text(call, "node", p->node, sizeof p->node) ||
        !call_number(call, "cid", (struct number_range){0, 1, INT64_MAX}, &p->cid) ||
        !read_choice(call, "sort", order_names, "INVALID_ARG_SORT", &p->order) ||
        !read_choice(call, "state", state_names, "INVALID_ARG_STATE", &p->state) ||
        !call_page(call, &p->page))
        return false;
    error = find_error(p);
    if (error != NULL)
        call_refuse(call, 400, error);
    return error == NULL;
}

static struct clients *new_clients(struct api_call *call, const struct parameters *p,
                                   const struct member *only)
{
    struct clients *clients = calloc(1, sizeof *clients);

    if (clients == NULL)
        return NULL;
    clients->registry = call->registry;
    clients->begun_ns = call->registry->now_ns;
    if (!client_rows_init(&clients->rows, (uint32_t)(p->page.offset + p->page.limit)) ||
        !add_nodes(clients, only)) {
        free_clients(clients);
        return NULL;
    }
    clients->state = (enum state)p->state;
    clients->rows.order = (enum client_order)p->order;
    clients->rows.cid = p->cid;
    clients->rows.account = clients->account;
    memcpy(clients->rows.subject, p->subject, sizeof p->subject);
    memcpy(clients->rows.search, p->search, sizeof p->search);
    memcpy(clients->account, p->account, sizeof p->account);
    return clients;
}

static void ask_nodes(struct api_call *call, const struct parameters *p)
{
    const struct member *only =
        p->node[0] == '\0' ? NULL : registry_find(call->registry, bytes_of_str(p->node));
    struct clients *clients;
    struct api_later *later;

    if (only == NULL && p->node[0] != '\0') {
        call_refuse(call, 404, "NODE_NOT_FOUND");
        return;
    }
    clients = new_clients(call, p, only);
    if (clients == NULL) {
        call->reply->body.has_failed = true;
        return;
    }
    later = call_wait(call, clients, free_clients);
    if (later == NULL)
        return;
    clients->later = later;
    for (uint32_t i = 0; i < clients->node_count; i++)
        ask_node(clients, i, 0);
}

/* --- the answer ------------------------------------------------------------------------------- */

static void put_nodes(struct buffer *out, const char *name, const struct clients *clients,
                      bool has_answered)
{
    json_put_open(out, name, '[');
    for (uint32_t i = 0; i < clients->node_count; i++) {
        const struct node *node = &clients->nodes[i];

        if (node->has_answered != has_answered || !node->is_incomplete)
            continue;
        json_put_str(out, NULL, node->name);
    }
    json_put_close(out, ']');
}

void api_clients(struct api_call *call)
{
    struct buffer *out = &call->reply->body;
    const struct clients *clients;
    struct parameters p;
    bool is_search;

    if (!read_parameters(call, &p))
        return;
    if (call->later == NULL) {
        ask_nodes(call, &p);
        return;
    }
    clients = call->later->state;
    is_search = clients->rows.search[0] != '\0' || p.cid != 0;
    json_put_open(out, NULL, '{');
    json_put_open(out, "clients", '[');
    for (uint64_t i = p.page.offset; i < clients->rows.count; i++)
        json_put_raw(out, NULL, clients->rows.rows[i].json);
    json_put_close(out, ']');
    json_put_number(out, "total", is_search ? clients->rows.found : clients->total);
    json_put_number(out, "offset", p.page.offset);
    json_put_number(out, "limit", p.page.limit);
    put_nodes(out, "missing_nodes", clients, false);
    put_nodes(out, "incomplete_nodes", clients, true);
    json_put_close(out, '}');
    if (clients->rows.has_failed)
        out->has_failed = true;
}
