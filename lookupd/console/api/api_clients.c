/* /clients: the clients of all nodes, which the daemon asks for them. */
#include "lib/base/search.h"
#include "lib/json/put.h"
#include "lib/nats/subject.h"
#include "lookupd/console/api/client_rows.h"
#include "lookupd/console/api/endpoints.h"
#include "lookupd/http/call.h"
#include "lookupd/registry/members/member.h"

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
    bool is_incomplete; /* some of its clients were not searched */
    uint32_t pages;
};

struct clients {
    struct client_rows rows;
    char account[CALL_ACCOUNT_SIZE];
    enum state state;
    uint64_t total; /* matching clients of all nodes */
    uint64_t begun_ns;
    struct node nodes[];
};

static void free_clients(struct api_later *later)
{
    client_rows_fini(&((struct clients *)later->state)->rows);
}

/* --- asking nodes ----------------------------------------------------------------------------- */

/* Whether the daemon must look at all clients of the node. nats-servers ignore the filter "type". */
static bool must_search(const struct client_rows *rows, const struct member *member)
{
    return rows->search[0] != '\0' || (rows->type[0] != '\0' && !member_is_natter(member));
}

/* Leaves out the words that all clients of the node match, because they are in its name or that of its cluster. */
static void put_search(struct buffer *out, const char *search, const struct member *member)
{
    const char *const names[] = {member_name(member), member_cluster(member)};
    char room[CLIENT_ROWS_SEARCH_SIZE];
    struct buffer words = buffer_over(room, sizeof room);

    for (struct bytes rest = bytes_of_str(search), word; bytes_take_word(&rest, &word);) {
        if (!search_matches(word, names, sizeof names / sizeof names[0]))
            BUFFER_FORMAT(&words, words.len == 0 ? "%" : " %", word);
    }
    json_put_text(out, "search", buffer_bytes(&words));
}

/* Asks for the clients from <offset> on. */
static void ask_node(struct api_later *later, uint32_t index, struct member *member,
                     uint64_t offset)
{
    struct clients *clients = later->state;
    struct node *node = &clients->nodes[index];
    struct buffer *out = &later->question;
    const struct client_rows *rows = &clients->rows;
    /* A nats-server lists equal clients in any order, so its first ones differ each time. */
    bool needs_all = rows->search[0] != '\0' || !member_is_natter(member);
    enum state state = clients->state;

    /* With a cid and both states, a nats-server looks only at closed clients. */
    if (rows->cid != 0)
        state = node->pages == 0 ? STATE_OPEN : STATE_CLOSED;
    buffer_fini(out);
    json_put_flag(out, "auth", true);
    json_put_str(out, "sort", connz_orders[rows->cid != 0 ? CLIENTS_BY_CID : rows->order]);
    json_put_number(out, "offset", offset);
    json_put_number(out, "limit",
                    !needs_all && rows->max < PAGE_CLIENTS ? rows->max : PAGE_CLIENTS);
    json_put_str(out, "acc", clients->account);
    put_search(out, rows->search, member); /* nats-servers ignore it */
    json_put_str_if(out, "type", rows->type);
    json_put_number_if(out, "state", state);
    json_put_number_if(out, "cid", rows->cid);
    json_put_str_if(out, "filter_subject", rows->subject);
    json_put_str_if(out, "filter_subs", rows->subject); /* nats-servers ignore it */
    if (rows->cid != 0 || rows->subject[0] != '\0')
        json_put_flag(out, "subscriptions_detail", true);
    node->pages++;
    node->is_incomplete = true;
    later_ask(later, index, member);
}

/* Whether the next page may have clients that must be shown. */
static bool needs_more(const struct clients *clients, const struct client_page *page)
{
    return page->end < page->total &&
           (must_search(&clients->rows, clients->rows.member) || page->end < clients->rows.max);
}

static bool take_page(struct api_later *later, uint32_t index, struct member *member,
                      struct bytes json)
{
    struct clients *clients = later->state;
    struct node *node = &clients->nodes[index];
    uint64_t found = clients->rows.found;
    struct client_page page;

    clients->rows.member = member;
    clients->rows.hides_users = member_reveals_tokens(member);
    if (!client_rows_take(&clients->rows, json, member_name(member), member->info.server_id, &page))
        return false;
    if (clients->rows.cid != 0) {
        node->is_incomplete = false;
        if (page.count == 0 && node->pages == 1)
            ask_node(later, index, member, 0);
        return !node->is_incomplete;
    }
    /* The total of a nats-server includes the clients that the subject excludes. */
    if (!member_is_natter(member) && clients->rows.subject[0] != '\0' && page.count < PAGE_CLIENTS)
        page.total = page.end = page.count == 0 ? 0 : page.end;
    if (must_search(&clients->rows, member))
        clients->total += clients->rows.found - found;
    else if (node->pages == 1)
        clients->total += page.total;
    node->is_incomplete = needs_more(clients, &page);
    if (node->is_incomplete && node->pages < PAGES_MAX &&
        later->registry->now_ns - clients->begun_ns < SEARCH_NS)
        ask_node(later, index, member, page.end);
    return true;
}

/* --- the request ------------------------------------------------------------------------------ */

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
    char type[CLIENT_ROWS_TYPE_SIZE];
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
        !call_text(call, "type", p->type, sizeof p->type) || !call_account(call, p->account) ||
        !call_text(call, "node", p->node, sizeof p->node) ||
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

static void ask_nodes(struct api_call *call, const struct parameters *p)
{
    static const struct later_kind kind = {"CONNZ", take_page, free_clients};
    const struct member *only =
        p->node[0] == '\0' ? NULL : registry_find(call->registry, bytes_of_str(p->node));
    struct clients *clients;
    struct api_later *later;

    if (only == NULL && p->node[0] != '\0') {
        call_refuse(call, 404, "NODE_NOT_FOUND");
        return;
    }
    later = call_wait(call, &kind,
                      sizeof *clients + call->registry->member_count * sizeof(struct node));
    if (later == NULL)
        return;
    clients = later->state;
    if (!client_rows_init(&clients->rows, (uint32_t)(p->page.offset + p->page.limit))) {
        clients->rows.has_failed = true;
        return;
    }
    clients->begun_ns = call->registry->now_ns;
    clients->state = (enum state)p->state;
    clients->rows.order = (enum client_order)p->order;
    clients->rows.cid = p->cid;
    clients->rows.account = clients->account;
    memcpy(clients->rows.subject, p->subject, sizeof p->subject);
    memcpy(clients->rows.search, p->search, sizeof p->search);
    memcpy(clients->rows.type, p->type, sizeof p->type);
    memcpy(clients->account, p->account, sizeof p->account);
    for (struct member *m = call->registry->members; m != NULL; m = m->next) {
        if (only == NULL || m == only)
            ask_node(later, later_add_node(later, m), m, 0);
    }
}

/* --- the answer ------------------------------------------------------------------------------- */

void api_clients(struct api_call *call)
{
    struct buffer *out = &call->reply->body;
    const struct clients *clients;
    struct parameters p;

    if (!read_parameters(call, &p))
        return;
    if (call->later == NULL) {
        ask_nodes(call, &p);
        return;
    }
    clients = call->later->state;
    later_begin_answer(call->later, out);
    json_put_open(out, "incomplete_nodes", '[');
    for (uint32_t i = 0; i < call->later->node_count; i++) {
        if (call->later->nodes[i].has_answered && clients->nodes[i].is_incomplete)
            json_put_str(out, NULL, call->later->nodes[i].name);
    }
    json_put_close(out, ']');
    json_put_open(out, "clients", '[');
    for (uint64_t i = p.page.offset; i < clients->rows.count; i++)
        json_put_raw(out, NULL, clients->rows.rows[i].json);
    p.page.total = p.cid != 0 ? clients->rows.found : clients->total;
    page_end(&p.page, out);
    if (clients->rows.has_failed)
        out->has_failed = true;
}
