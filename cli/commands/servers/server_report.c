/* natter server report connections, accounts, routes, leafnodes, lost. */
#include "cli/base/report.h"
#include "cli/commands/servers/missing_routes.h"
#include "cli/print/output.h"
#include "cli/print/rows.h"
#include "cli/print/table.h"
#include "cli/query/server_source.h"
#include "lib/json/read.h"
#include "lib/nats/loss_report.h"
#include "lib/nats/subject.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define PAGE_SIZE 1024 /* connections that a server lists at once */

struct report_options {
    struct server_options server;
    const char *account;
    const char *user;
    const char *subject;
    const char *state;
    const char *sort;
    uint32_t top;
    bool is_reversed;
};
static_assert(offsetof(struct report_options, server.common) == 0, "common comes first");

#define FIELD(name) offsetof(struct report_options, name)

#define ORDER_ROWS(keys)                                                                           \
    {0, "sort", "KEY", ARGS_TEXT, 0, FIELD(sort), keys},                                           \
        {'R', "reverse", NULL, ARGS_FLAG, 0, FIELD(is_reversed), "reverse the order"},             \
        {0, "top", "N", ARGS_NUMBER, 1, FIELD(top), "print only the first N"}

static const struct report_options defaults = {
    .server.timeout_ms = SERVER_SOURCE_TIMEOUT_MS, .state = "open", .top = 1000};

/* A report sets the first members; run_report() sets the others. */
struct report {
    struct server_question question;                                    /* for all servers */
    enum command_status (*add)(struct report *r, const json_t *answer); /* may ask for more */
    const struct rows_key *keys; /* the first one is the default of --sort */
    const char *sort;            /* another default; may be NULL */
    const struct table *table;
    const char *none;                /* the text for an empty list */
    void (*print)(struct report *r); /* NULL: print_rows() */

    const struct report_options *options;
    const struct rows_key *key;
    struct server_source source;
    json_t *answers;
    json_t *rows;
    json_t *accounts; /* `report accounts`: rows by name */
    size_t uncounted; /* for `report lost`: servers that do not count */
    size_t dropped;   /* rows beyond --top */
    size_t unlisted;  /* connections whose subscriptions do not fit into an answer */
};

/* Whether <text> is NULL, or equals <value>. */
static bool is_text(const json_t *value, const char *text)
{
    return text == NULL || text_equal(json_string_value(value), text);
}

/* Sorts the rows, and keeps the first ones. By default, messages that are only perhaps lost come last. */
static void sort_rows(struct report *r)
{
    json_auto_t *last = json_array();
    size_t count = json_array_size(r->rows);

    rows_sort(r->rows, r->key->path, r->options->is_reversed);
    for (size_t i = count; r->options->sort == NULL && i-- > 0;) {
        if (is_text(json_object_get(json_array_get(r->rows, i), "reason"), LOSS_REPORT_PERHAPS)) {
            json_array_insert(last, 0, json_array_get(r->rows, i));
            json_array_remove(r->rows, i);
        }
    }
    json_array_extend(r->rows, last);
    rows_keep(r->rows, 0, r->options->top);
    r->dropped += count - json_array_size(r->rows);
}

static void print_rows(struct report *r)
{
    size_t count = json_array_size(r->rows);

    if (output_if_json(r->rows))
        return;
    table_print(r->table, r->rows);
    if (count == 0 && r->unlisted == 0)
        report_notice("%s", r->none);
    if (r->dropped > 0)
        report_notice("%zu of %zu shown; --top shows more", count, count + r->dropped);
    if (count > 0 && r->options->subject != NULL)
        report_notice("accounts are separate; 'natter server account NAME' shows imports");
}

/* Asks all servers, makes rows of their answers, and prints them. */
static enum command_status run_report(struct report *r, const struct report_options *o)
{
    const char *sort = o->sort != NULL ? o->sort : r->sort;
    enum command_status status;

    r->options = o;
    r->key = sort != NULL ? rows_find_key(r->keys, sort) : r->keys;
    status = r->key != NULL ? server_source_open(&r->source, &o->server) : COMMAND_USAGE;
    if (status != COMMAND_DONE)
        return status;
    r->rows = json_array();
    r->accounts = json_object();
    status = server_source_ask(&r->source, &r->question, &r->answers);
    for (size_t i = 0; status == COMMAND_DONE && i < json_array_size(r->answers); i++)
        status = r->add(r, json_array_get(r->answers, i));
    server_source_close(&r->source);
    sort_rows(r);
    if (status == COMMAND_DONE)
        (r->print != NULL ? r->print : print_rows)(r);
    if (status == COMMAND_DONE && r->unlisted > 0) {
        status = report_failure(COMMAND_FAILED,
                                "the list lacks %zu connection%s with too many matching "
                                "subscriptions; use a narrower --subject",
                                r->unlisted, REPORT_PLURAL(r->unlisted));
    }
    json_decref(r->answers);
    json_decref(r->accounts);
    json_decref(r->rows);
    return status;
}

/* Repeats the question to the server of <answer>, for its items from <offset>. A natter node prefers <after_cid>, which
 * may be NULL. The caller frees *more. */
static enum command_status ask_for_more(struct report *r, const json_t *answer, size_t offset,
                                        json_t *after_cid, json_t **more)
{
    json_auto_t *options = json_copy((json_t *)r->question.options);
    struct server_question q = {r->question.endpoint, options,
                                .id = rows_text(answer, "server.id")};

    json_object_set_new(options, "offset", json_integer((json_int_t)offset));
    json_object_set(options, "after_cid", after_cid);
    json_object_set(options, "server_name", rows_find(answer, "server.name"));
    return server_source_ask(&r->source, &q, more);
}

/* --- report connections ----------------------------------------------------------------------- */

static const struct table open_columns = {{
    {"CID", "cid", TABLE_NUMBER, 0},
    {"NAME", "name", TABLE_LONG, 0},
    {"SERVER", "server", TABLE_ID, 0},
    {"ACCOUNT", "account", TABLE_LONG, 2},
    {"NAME TAG", "account_name", TABLE_LONG, TABLE_IF_ANY + 1},
    {"USER", "authorized_user", TABLE_LONG, 5},
    {"ADDRESS", "address", TABLE_TEXT, 3},
    {"UP", "start", TABLE_AGE, 0},
    {"SUBS", "subscriptions", TABLE_NUMBER, 0},
    {"PENDING", "pending_bytes", TABLE_BYTES, 0},
    {"MSGS IN", "in_msgs", TABLE_COUNT, 0},
    {"MSGS OUT", "out_msgs", TABLE_COUNT, 0},
    {"BYTES IN", "in_bytes", TABLE_BYTES, 6},
    {"BYTES OUT", "out_bytes", TABLE_BYTES, 6},
    {"RTT", "rtt", TABLE_RTT, 7},
    {"CLIENT", "client", TABLE_TEXT, 8},
    {"WAITING", "waiting_bytes", TABLE_BYTES, TABLE_IF_ANY + 4},
    {"DROPPED", "dropped_msgs", TABLE_COUNT, TABLE_IF_ANY + 1},
    {"UNSUPPORTED", "unsupported", TABLE_LONG, TABLE_IF_ANY},
    {"SLOW RULE", "slow_rule", TABLE_LONG, TABLE_IF_ANY},
    {"CLOSED", "reason", TABLE_LONG, TABLE_IF_ANY}, /* only with --state all */
}};

/* With --subject: one row for each subscription. */
static const struct table interest_columns = {{
    {"CID", "cid", TABLE_NUMBER, 0},
    {"NAME", "name", TABLE_LONG, 0},
    {"SERVER", "server", TABLE_ID, 0},
    {"ACCOUNT", "account", TABLE_LONG, 0},
    {"NAME TAG", "account_name", TABLE_LONG, TABLE_IF_ANY},
    {"USER", "authorized_user", TABLE_LONG, 3},
    {"ADDRESS", "address", TABLE_TEXT, 1},
    {"UP", "start", TABLE_AGE, 0},
    {"PENDING", "pending_bytes", TABLE_BYTES, 2},
    {"SUBSCRIPTION", "subscription", TABLE_LONG, 0},
    {"QUEUE", "queue", TABLE_LONG, 0},
    {"CLOSED", "reason", TABLE_LONG, TABLE_IF_ANY}, /* only with --state all */
}};

static const struct table closed_columns = {{
    {"CID", "cid", TABLE_NUMBER, 0},
    {"NAME", "name", TABLE_LONG, 0},
    {"SERVER", "server", TABLE_ID, 0},
    {"ACCOUNT", "account", TABLE_LONG, 1},
    {"NAME TAG", "account_name", TABLE_LONG, TABLE_IF_ANY},
    {"USER", "authorized_user", TABLE_LONG, 4},
    {"ADDRESS", "address", TABLE_TEXT, 2},
    {"ENDED AGO", "stop", TABLE_AGE, 0},
    {"REASON", "reason", TABLE_TEXT, 0},
    {"MSGS IN", "in_msgs", TABLE_COUNT, 5},
    {"MSGS OUT", "out_msgs", TABLE_COUNT, 5},
}};

static const struct rows_key connection_keys[] = {
    {"subs", "subscriptions"},
    {"pending", "pending_bytes"},
    {"in-msgs", "in_msgs"},
    {"out-msgs", "out_msgs"},
    {"in-bytes", "in_bytes"},
    {"out-bytes", "out_bytes"},
    {"cid", "cid"},
    {"name", "name"},
    {"uptime", "start"},
    {"ended", "-stop"},
    {NULL, NULL},
};

/* Adds a row for each subscription of <connection> that matches <subject>. */
static void add_interest(json_t *rows, json_t *connection, const char *subject)
{
    const json_t *list = json_object_get(connection, "subscriptions_list_detail");

    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *sub = json_array_get(list, i);
        const char *pattern = json_read_text_or_null(sub, "subject");
        json_t *row;

        if (pattern == NULL || !subject_overlap(bytes_of_str(pattern), bytes_of_str(subject)))
            continue;
        row = json_copy(connection);
        json_object_del(row, "subscriptions_list_detail");
        json_object_set(row, "subscription", json_object_get(sub, "subject"));
        json_object_set(row, "queue", json_object_get(sub, "qgroup"));
        json_array_append_new(rows, row);
    }
}

/* Adds "server", and "address" for "ip" and "port". */
static void add_place(json_t *row, const json_t *answer)
{
    json_object_set(row, "server", rows_find(answer, "server.name"));
    json_object_set_new(row, "address", rows_address(row, "ip"));
}

static void add_page(struct report *r, const json_t *answer)
{
    const json_t *list = rows_find(answer, "data.connections");
    const struct report_options *o = r->options;

    for (size_t i = 0; i < json_array_size(list); i++) {
        json_t *c = json_array_get(list, i);
        const char *lang = json_read_text_or_null(c, "lang");
        const char *version = json_read_text_or_null(c, "version");
        bool is_global =
            json_object_get(c, "account") == NULL; /* servers do not name that account */

        if (!(is_global && text_equal(o->account, "$G")) &&
            !rows_is_of_account(c, "account", "name_tag", o->account))
            continue;
        if (!is_text(json_object_get(c, "authorized_user"), o->user))
            continue;
        r->unlisted += json_is_true(json_object_get(c, "subscriptions_omitted"));
        json_object_set_new(c, "account_name",
                            json_string(rows_name_tag(c, "account", "name_tag")));
        add_place(c, answer);
        if (lang != NULL) {
            json_object_set_new(c, "client",
                                json_sprintf("%s %s", lang, version != NULL ? version : ""));
        } else if (!is_text(json_object_get(c, "type"), "nats")) { /* devices name no library */
            json_object_set(c, "client", json_object_get(c, "type"));
        }
        if (o->subject != NULL)
            add_interest(r->rows, c, o->subject);
        else
            json_array_append(r->rows, c);
    }
    sort_rows(r); /* so that the memory does not grow with the number of connections */
}

/* A server lowers the "limit" of a page that would be too large, so each page tells where the next one begins. */
static enum command_status add_connections(struct report *r, const json_t *answer)
{
    json_auto_t *page = json_incref((json_t *)answer);

    for (;;) {
        const json_t *data = json_object_get(page, "data");
        const json_t *list = json_object_get(data, "connections");
        json_t *last_cid = json_object_get(json_array_get(list, json_array_size(list) - 1), "cid");
        size_t limit = json_read_number(data, "limit");
        size_t offset = json_read_number(data, "offset") + limit;
        json_auto_t *more = NULL;
        enum command_status status;

        add_page(r, page);
        if (limit == 0 || offset >= json_read_number(data, "total"))
            return COMMAND_DONE;
        status = ask_for_more(r, answer, offset, last_cid, &more);
        if (status != COMMAND_DONE)
            return status;
        json_decref(page);
        page = json_incref(json_array_get(more, 0));
    }
}

/* "open", "closed" or "all" as a number of the system account; -1 if it is none of these. */
static int read_state(const char *state)
{
    static const char *const names[] = {"open", "closed", "all"};

    for (int i = 0; i < 3; i++) {
        if (strcmp(state, names[i]) == 0)
            return i;
    }
    report_error("--state takes open, closed or all, not '%.40s'", state);
    return -1;
}

static enum command_status run_connections(const void *options)
{
    const struct report_options *o = options;
    int state = read_state(o->state);
    const struct table *if_open = o->subject != NULL ? &interest_columns : &open_columns;
    json_auto_t *asked = json_pack("{s:b, s:b, s:i, s:i}", "auth", true, "subscriptions_detail",
                                   o->subject != NULL, "state", state, "limit", PAGE_SIZE);
    struct report report = {.question = {.endpoint = "CONNZ", .options = asked},
                            .add = add_connections,
                            .keys = connection_keys,
                            .sort = state == 1 ? "ended" : NULL,
                            .table = state == 1 ? &closed_columns : if_open,
                            .none = "no such connections"};

    json_object_set_new(asked, "filter_subs", json_string(o->subject)); /* nats-servers ignore it */
    return state >= 0 ? run_report(&report, o) : COMMAND_USAGE;
}

static const struct args_option connection_rows[] = {
    ORDER_ROWS("subs (default), pending, in-msgs, out-msgs,\n"
               "in-bytes, out-bytes, uptime, cid, name or ended\n(default of closed ones)"),
    {0, "account", "NAME", ARGS_TEXT, 0, FIELD(account), "only connections of this account"},
    {0, "username", "NAME", ARGS_TEXT, 0, FIELD(user), "only connections of this user"},
    {0, "subject", "SUBJECT", ARGS_TEXT, 0, FIELD(subject),
     "only subscriptions that match it, with their queue\ngroups"},
    {0, "state", "STATE", ARGS_TEXT, 0, FIELD(state), "open (default), closed or all"},
};
static const struct args_group connection_group = ARGS_GROUP("Order and filters", connection_rows);

const struct command command_server_report_connections = {
    .name = "server report connections",
    .alias = "conns, conn, connz",
    .peer = COMMAND_OF_SYSTEM,
    .summary = "clients, their traffic and pending data",
    .details = "PENDING is the data buffered for a client that does not read fast enough. MSGS\n"
               "IN counts messages that the client has published. With --state closed, REASON\n"
               "says why a connection ended; with --state all, CLOSED does. --subject looks in\n"
               "all accounts, but a message stays in its own unless another one imports it. SLOW\n"
               "RULE is a client's slow_subscribers rule, if it has one. WAITING data can still\n"
               "be replaced or dropped by it; DROPPED counts such messages.\n",
    .examples = "  natter server report connections --sort pending --top 10\n"
                "  natter server report connections --subject orders.paid\n"
                "  natter server report connections --state closed\n",
    .groups = {&connection_group, &server_filter_group, &server_source_group,
               &command_common_group},
    .defaults = &defaults,
    .options_bytes = sizeof(struct report_options),
    .run = run_connections,
};

/* --- report accounts -------------------------------------------------------------------------- */

static const struct table account_columns = {{
    {"ACCOUNT", "account", TABLE_LONG, 0},
    {"NAME", "name_tag", TABLE_LONG, TABLE_IF_ANY},
    {"SERVERS", "servers", TABLE_NUMBER, 0},
    {"CLIENTS", "conns", TABLE_NUMBER, 0},
    {"SUBS", "num_subscriptions", TABLE_NUMBER, 0},
    {"MSGS IN", "received.msgs", TABLE_COUNT, 0},
    {"MSGS OUT", "sent.msgs", TABLE_COUNT, 0},
    {"BYTES IN", "received.bytes", TABLE_BYTES, 0},
    {"BYTES OUT", "sent.bytes", TABLE_BYTES, 0},
    {"SLOW", "slow_consumers", TABLE_ALARM, 0},
}};

static const struct rows_key account_keys[] = {
    {"subs", "num_subscriptions"},
    {"conns", "conns"},
    {"in-msgs", "received.msgs"},
    {"out-msgs", "sent.msgs"},
    {"in-bytes", "received.bytes"},
    {"out-bytes", "sent.bytes"},
    {"slow", "slow_consumers"},
    {"name", "account"},
    {NULL, NULL},
};

/* Adds the numbers of <from> to those of <to>, also in objects within it. */
static void add_numbers(json_t *to, const json_t *from)
{
    const char *name;
    json_t *value;

    json_object_foreach((json_t *)from, name, value)
    {
        json_t *sum = json_object_get(to, name);

        if (sum == NULL)
            json_object_set_new(to, name, json_deep_copy(value));
        else if (json_is_integer(value))
            json_integer_set(sum, json_integer_value(sum) + json_integer_value(value));
        else if (json_is_object(value))
            add_numbers(sum, value);
    }
}

/* Appends the accounts that did not fit into the <answer> of a node. */
static enum command_status add_more_accounts(struct report *r, const json_t *answer)
{
    json_t *list = rows_find(answer, "data.account_statz");
    size_t total = (size_t)json_integer_value(rows_find(answer, "data.total"));
    enum command_status status = COMMAND_DONE;

    for (size_t had = 0;
         status == COMMAND_DONE && had < json_array_size(list) && json_array_size(list) < total;) {
        json_auto_t *more = NULL;

        had = json_array_size(list);
        status = ask_for_more(r, answer, had, NULL, &more);
        json_array_extend(list, rows_find(json_array_get(more, 0), "data.account_statz"));
    }
    return status;
}

/* Sums up each account over all servers. */
static enum command_status add_accounts(struct report *r, const json_t *answer)
{
    enum command_status status = add_more_accounts(r, answer);
    const json_t *list = rows_find(answer, "data.account_statz");

    for (size_t i = 0; i < json_array_size(list); i++) {
        json_t *account = json_array_get(list, i);
        const char *key = json_read_text_or_null(account, "acc");
        json_t *sum = json_object_get(r->accounts, key);

        if (key == NULL || !rows_is_of_account(account, "acc", "name", r->options->account) ||
            json_read_signed(account, "conns") == 0)
            continue;
        if (sum == NULL) {
            sum = json_pack("{s:s, s:s*}", "account", key, "name_tag",
                            rows_name_tag(account, "acc", "name"));
            json_object_set(r->accounts, key, sum);
            json_array_append_new(r->rows, sum);
        }
        json_object_set_new(account, "servers", json_integer(1));
        add_numbers(sum, account);
    }
    return status;
}

/* Without "include_unused", servers without clients would stay silent. */
static enum command_status run_accounts(const void *options)
{
    json_auto_t *all = json_pack("{s:b}", "include_unused", true);
    struct report report = {.question = {.endpoint = "ACCSTATZ", .options = all},
                            .add = add_accounts,
                            .keys = account_keys,
                            .table = &account_columns,
                            .none = "no accounts with clients"};

    return run_report(&report, options);
}

static const struct args_option account_rows[] = {
    ORDER_ROWS("subs (default), conns, in-msgs, out-msgs, in-bytes,\nout-bytes, slow or name"),
};
static const struct args_group account_group = {"Order", account_rows, 3};

const struct command command_server_report_accounts = {
    .name = "server report accounts",
    .alias = "acct",
    .peer = COMMAND_OF_SYSTEM,
    .summary = "clients and traffic of each account",
    .details = "Shows totals across all servers. Accounts without clients are omitted.\n",
    .examples = "  natter server report accounts --user admin\n"
                "  natter server report accounts SHOP --user admin\n"
                "  natter server report accounts --sort out-bytes --top 10\n",
    .groups = {&account_group, &server_filter_group, &server_source_group, &command_common_group},
    .operands = {{"ACCOUNT", false, FIELD(account), "only this account"}},
    .defaults = &defaults,
    .options_bytes = sizeof(struct report_options),
    .run = run_accounts,
};

/* --- report routes ---------------------------------------------------------------------------- */

static const struct table route_columns = {{
    {"SERVER", "server", TABLE_ID, 0},
    {"TO", "remote_name", TABLE_ID, 0},
    {"CLUSTER", "cluster", TABLE_LONG, 2},
    {"ADDRESS", "address", TABLE_TEXT, 1},
    {"UP", "start", TABLE_AGE, 0},
    {"RTT", "rtt", TABLE_RTT, 0},
    {"SUBS", "subscriptions", TABLE_NUMBER, 0},
    {"PENDING", "pending_size", TABLE_BYTES, 0},
    {"BYTES IN", "in_bytes", TABLE_BYTES, 3},
    {"BYTES OUT", "out_bytes", TABLE_BYTES, 3},
    {"DROPPED", "dropped_msgs", TABLE_ALARM, 0},
}};

static const struct rows_key route_keys[] = {
    {"server", "server"},       {"name", "remote_name"},     {"cluster", "cluster"},
    {"subs", "subscriptions"},  {"pending", "pending_size"}, {"in-bytes", "in_bytes"},
    {"out-bytes", "out_bytes"}, {"dropped", "dropped_msgs"}, {NULL, NULL},
};

/* nats-server 2.9 sends only the other server's ID. Returns its name, or else <id>. */
static json_t *find_name(const json_t *answers, json_t *id)
{
    for (size_t i = 0; i < json_array_size(answers); i++) {
        if (json_equal(rows_find(json_array_get(answers, i), "server.id"), id))
            return rows_find(json_array_get(answers, i), "server.name");
    }
    return id;
}

static enum command_status add_routes(struct report *r, const json_t *answer)
{
    const json_t *list = rows_find(answer, "data.routes");

    for (size_t i = 0; i < json_array_size(list); i++) {
        json_t *route = json_array_get(list, i);

        add_place(route, answer);
        json_object_set(route, "cluster", rows_find(answer, "server.cluster"));
        if (json_object_get(route, "remote_name") == NULL)
            json_object_set(route, "remote_name",
                            find_name(r->answers, json_object_get(route, "remote_id")));
        json_array_append(r->rows, route);
    }
    return COMMAND_DONE;
}

static void print_routes(struct report *r)
{
    print_rows(r);
    if (!r->options->server.common.is_json)
        missing_routes_print(r->answers);
}

static enum command_status run_routes(const void *options)
{
    struct report report = {.question.endpoint = "ROUTEZ",
                            .add = add_routes,
                            .keys = route_keys,
                            .table = &route_columns,
                            .none = "no routes",
                            .print = print_routes};

    return run_report(&report, options);
}

static const struct args_option route_rows[] = {
    ORDER_ROWS("server (default), name, cluster, subs, pending,\nin-bytes, out-bytes or dropped"),
};
static const struct args_group route_group = {"Order", route_rows, 3};

const struct command command_server_report_routes = {
    .name = "server report routes",
    .alias = "route",
    .peer = COMMAND_OF_SYSTEM,
    .summary = "connections between servers",
    .details = "Each server should have a route to each other server of its cluster. PENDING is\n"
               "the data buffered for a server that does not read fast enough, and DROPPED\n"
               "messages could not be sent in time. natter-nodes also say why a route is\n"
               "missing.\n",
    .examples = "  natter server report routes --user admin\n"
                "  natter server report routes --sort pending\n",
    .groups = {&route_group, &server_filter_group, &server_source_group, &command_common_group},
    .defaults = &defaults,
    .options_bytes = sizeof(struct report_options),
    .run = run_routes,
};

/* --- report leafnodes ------------------------------------------------------------------------- */

static const struct table leaf_columns = {{
    {"SERVER", "server", TABLE_ID, 0},
    {"STATE", "state", TABLE_STATE, 0},
    {"TO", "name", TABLE_LONG, 0},
    {"KIND", "kind", TABLE_TEXT, 5},
    {"ACCOUNT", "account", TABLE_LONG, 0},
    {"ADDRESS", "address", TABLE_TEXT, 4},
    {"UP", "start", TABLE_AGE, 7},
    {"RTT", "rtt", TABLE_RTT, 0},
    {"SUBS", "subscriptions", TABLE_NUMBER, 3},
    {"MSGS IN", "in_msgs", TABLE_COUNT, 1},
    {"MSGS OUT", "out_msgs", TABLE_COUNT, 1},
    {"BYTES IN", "in_bytes", TABLE_BYTES, 6},
    {"BYTES OUT", "out_bytes", TABLE_BYTES, 6},
    {"DROPPED", "dropped_msgs", TABLE_ALARM, 2},
}};

static const struct rows_key leaf_keys[] = {
    {"server", "server"},        {"name", "name"},
    {"account", "account"},      {"subs", "subscriptions"},
    {"in-msgs", "in_msgs"},      {"out-msgs", "out_msgs"},
    {"in-bytes", "in_bytes"},    {"out-bytes", "out_bytes"},
    {"dropped", "dropped_msgs"}, {NULL, NULL},
};

/* Adds the leaf connections, and then the hubs that a natter-node cannot reach. */
static enum command_status add_leafs(struct report *r, const json_t *answer)
{
    const json_t *up = rows_find(answer, "data.leafs");
    const json_t *down = rows_find(answer, "data.remotes_down");
    size_t up_count = json_array_size(up);

    for (size_t i = 0; i < up_count + json_array_size(down); i++) {
        json_t *leaf = i < up_count ? json_array_get(up, i) : json_array_get(down, i - up_count);
        bool is_hub = i >= up_count || json_is_true(json_object_get(leaf, "is_spoke"));

        add_place(leaf, answer);
        json_object_set_new(leaf, "state", json_string(i < up_count ? "up" : "down"));
        json_object_set_new(leaf, "kind", json_string(is_hub ? "hub" : "leaf node"));
        if (is_text(json_object_get(leaf, "account"), r->options->account))
            json_array_append(r->rows, leaf);
    }
    return COMMAND_DONE;
}

static enum command_status run_leafnodes(const void *options)
{
    struct report report = {.question.endpoint = "LEAFZ",
                            .add = add_leafs,
                            .keys = leaf_keys,
                            .table = &leaf_columns,
                            .none = "no leaf nodes or hubs"};

    return run_report(&report, options);
}

static const struct args_option leaf_rows[] = {
    ORDER_ROWS("server (default), name, account, subs, in-msgs,\nout-msgs, in-bytes, out-bytes or "
               "dropped"),
};
static const struct args_group leaf_group = {"Order", leaf_rows, 3};

const struct command command_server_report_leafnodes = {
    .name = "server report leafnodes",
    .alias = "leafnode, leaf",
    .peer = COMMAND_OF_SYSTEM,
    .summary = "connections to leaf nodes and hubs",
    .details = "KIND says what the other side is. A hub is down while a leaf node cannot reach\n"
               "it. DROPPED messages could not be sent in time.\n",
    .examples = "  natter server report leafnodes --user admin\n"
                "  natter server report leafnodes SHOP --sort in-msgs\n",
    .groups = {&leaf_group, &server_filter_group, &server_source_group, &command_common_group},
    .operands = {{"ACCOUNT", false, FIELD(account), "only this account"}},
    .defaults = &defaults,
    .options_bytes = sizeof(struct report_options),
    .run = run_leafnodes,
};

/* --- report lost ------------------------------------------------------------------------------ */

static const struct table lost_columns = {{
    {"SERVER", "server", TABLE_ID, 0},
    {"ACCOUNT", "account", TABLE_LONG, 0},
    {"REASON", "reason", TABLE_TEXT, 0},
    {"MESSAGES", "messages", TABLE_NUMBER, 0},
}};

static const struct table outage_columns = {{
    {"SERVER", "server", TABLE_ID, 0},
    {"UNREACHABLE NODE", "node", TABLE_ID, 0},
    {"BEGAN AGO", "start", TABLE_AGE, 0},
    {"FOR", "duration_ms", TABLE_MS, 0},
    {"BACK", "is_back", TABLE_FLAG, 0},
    {"CAUSE", "cause", TABLE_TEXT, 0},
}};

static const struct rows_key lost_keys[] = {
    {"messages", "messages"}, {"server", "server"}, {"account", "account"},
    {"reason", "reason"},     {NULL, NULL},
};

static void add_losses(json_t *rows, const json_t *answer, const json_t *account, const char *only)
{
    if (rows_is_of_account(account, "acc", "name", only))
        loss_report_add_account(rows, answer, account);
}

static enum command_status add_lost(struct report *r, const json_t *answer)
{
    enum command_status status = add_more_accounts(r, answer);
    const json_t *list = rows_find(answer, "data.account_statz");

    r->uncounted += json_object_get(json_array_get(list, 0), "lost_msgs") == NULL;
    for (size_t i = 0; i < json_array_size(list); i++)
        add_losses(r->rows, answer, json_array_get(list, i), r->options->account);
    add_losses(r->rows, answer, rows_find(answer, "data.no_account"), r->options->account);
    return status;
}

/* Returns the times in which a server had no route to a node, as rows without a number of messages. */
static json_t *list_outages(const json_t *answers, size_t top)
{
    json_t *rows = json_array();
    size_t total = 0;

    for (size_t i = 0; i < json_array_size(answers); i++)
        total += loss_report_add_outages(rows, json_array_get(answers, i), top);
    if (total > json_array_size(rows))
        report_notice("%zu of %zu outages shown", json_array_size(rows), total);
    return rows;
}

/* Explains each reason once. */
static void print_advice(const json_t *rows)
{
    json_auto_t *seen = json_object();

    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        const char *reason = json_read_text(row, "reason");

        if (*json_read_text(row, "text") == '\0' || json_object_get(seen, reason) != NULL)
            continue;
        json_object_set_new(seen, reason, json_true());
        putchar('\n');
        output_line(2, "%s: %s.", reason, json_read_text(row, "text"));
        output_line(2, "  %s", json_read_text(row, "advice"));
    }
}

static void print_lost(struct report *r)
{
    json_auto_t *outages = list_outages(r->answers, r->options->top);
    json_auto_t *both = json_copy(r->rows);

    if (r->uncounted > 0)
        report_notice("%zu of %zu servers do not count lost messages", r->uncounted,
                      json_array_size(r->answers));
    json_array_extend(both, outages);
    if (output_if_json(both))
        return;
    r->none = json_array_size(outages) == 0 ? "no lost messages" : "no lost messages were counted";
    print_rows(r);
    if (json_array_size(r->rows) > 0 && json_array_size(outages) > 0)
        putchar('\n');
    table_print(&outage_columns, outages);
    print_advice(both);
}

/* Unused accounts may have lost messages, too. */
static enum command_status run_lost(const void *options)
{
    json_auto_t *all = json_pack("{s:b}", "include_unused", true);
    struct report report = {.question = {.endpoint = "ACCSTATZ", .options = all},
                            .add = add_lost,
                            .keys = lost_keys,
                            .table = &lost_columns,
                            .print = print_lost};

    return run_report(&report, options);
}

static const struct args_option lost_rows[] = {
    ORDER_ROWS("messages (default), server, account or reason"),
};
static const struct args_group lost_group = {"Order", lost_rows, 3};

const struct command command_server_report_lost = {
    .name = "server report lost",
    .peer = COMMAND_OF_SYSTEM,
    .summary = "lost messages, why, and what to do",
    .details = "Counts are totals since each node started. A message without subscribers does\n"
               "not count as lost. perhaps_lost counts the messages written to a broken\n"
               "connection since its last PONG. ACCOUNT is the messages' account, or - if it is\n"
               "unknown. A second table shows when a node was unreachable, because messages\n"
               "missed during an outage cannot be counted. Users of ordinary accounts do not see\n"
               "that table.\n",
    .examples = "  natter server report lost\n"
                "  natter server report lost SHOP --user admin\n",
    .groups = {&lost_group, &server_filter_group, &server_source_group, &command_common_group},
    .operands = {{"ACCOUNT", false, FIELD(account), "only this account"}},
    .defaults = &defaults,
    .options_bytes = sizeof(struct report_options),
    .run = run_lost,
};
