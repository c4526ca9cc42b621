#include "lookupd/console/api/client_rows.h"

#include "lib/base/search.h"
#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lib/nats/subject.h"
#include "lookupd/registry/members/account_names.h"
#include "lookupd/registry/members/member.h"

#include <stdio.h>
#include <stdlib.h>

#define ROW_MAX ((size_t)9 << 20)    /* more than all texts need, even if every byte is escaped */
#define LIST_BYTES ((size_t)2 << 10) /* the subscriptions of a row end after so many bytes */
#define LIST_BYTES_OF_ONE ((size_t)8 << 20) /* the same if only one client is wanted */
#define TEXT_MAX 256                        /* bytes of each text that is shown */

bool client_rows_init(struct client_rows *rows, uint32_t max)
{
    *rows = (struct client_rows){
        .max = max, .account = "", .rows = calloc(max + 1, sizeof *rows->rows)};
    return rows->rows != NULL;
}

static void free_row(struct client_row *row)
{
    free((char *)(uintptr_t)row->json.data);
}

void client_rows_fini(struct client_rows *rows)
{
    for (uint32_t i = 0; i < rows->count; i++)
        free_row(&rows->rows[i]);
    free(rows->rows);
}

/* --- reading a connection --------------------------------------------------------------------- */

/* As in nats-server, clients of the global account have no "account". */
static const char *account_of(const json_t *connection)
{
    const char *account = json_read_text(connection, "account");

    return account[0] == '\0' ? "$G" : account;
}

/* natter nodes have applied the same search, without their own name and cluster: see node/monitor/choice.c. */
static bool matches(const struct client_rows *rows, const json_t *c, const char *node)
{
    char name[32];
    char address[80];
    const char *const texts[] = {json_read_text(c, "name")[0] != '\0' ? json_read_text(c, "name")
                                                                      : name,
                                 address,
                                 json_read_text(c, "authorized_user"),
                                 account_of(c),
                                 json_read_text(c, "name_tag"),
                                 json_read_text(c, "lang"),
                                 json_read_text(c, "version"),
                                 json_read_text(c, "type"),
                                 json_read_text(c, "reason"),
                                 json_read_text(c, "unsupported"),
                                 json_read_text(c, "slow_rule"),
                                 node,
                                 rows->member == nullptr ? "" : member_cluster(rows->member)};

    if (rows->type[0] != '\0' && strcmp(rows->type, json_read_text(c, "type")) != 0)
        return false;
    snprintf(name, sizeof name, "client %llu", (unsigned long long)json_read_number(c, "cid"));
    snprintf(address, sizeof address, "%s:%llu", json_read_text(c, "ip"),
             (unsigned long long)json_read_number(c, "port"));
    return search_matches(bytes_of_str(rows->search), texts, sizeof texts / sizeof texts[0]);
}

static uint64_t rank_of(const struct client_rows *rows, const json_t *connection)
{
    switch (rows->order) {
    case CLIENTS_BY_CID:
        return json_read_number(connection, "cid");
    case CLIENTS_BY_START:
        return json_read_time_ns(connection, "start");
    case CLIENTS_BY_RECEIVED:
        return UINT64_MAX - json_read_number(connection, "out_msgs");
    case CLIENTS_BY_SENT:
        return UINT64_MAX - json_read_number(connection, "in_msgs");
    case CLIENTS_BY_STOP:
        return UINT64_MAX - json_read_time_ns(connection, "stop");
    case CLIENTS_BY_SUBS:
        return UINT64_MAX - json_read_number(connection, "subscriptions");
    case CLIENTS_BY_PENDING:
        break;
    }
    return UINT64_MAX - json_read_number(connection, "pending_bytes") -
           json_read_number(connection, "waiting_bytes");
}

/* --- writing a row ---------------------------------------------------------------------------- */

static void put_text(struct buffer *out, const char *name, const char *text)
{
    json_put_text(out, name, bytes_of(text, strnlen(text, TEXT_MAX)));
}

static void put_subscriptions(struct buffer *out, const struct client_rows *rows, const json_t *c)
{
    const json_t *list = json_object_get(c, "subscriptions_list_detail");
    struct bytes subject = bytes_of_str(rows->subject);
    size_t end = out->len + (rows->cid != 0 ? LIST_BYTES_OF_ONE : LIST_BYTES);
    bool is_cut = json_is_true(json_object_get(c, "subscriptions_omitted"));

    json_put_open(out, "subscriptions_list", '[');
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *sub = json_array_get(list, i);
        const char *pattern = json_read_text(sub, "subject");

        if (subject.len > 0 && (subject_check_subscription(bytes_of_str(pattern)) != STATUS_OK ||
                                !subject_overlap(bytes_of_str(pattern), subject)))
            continue;
        if (out->len >= end) {
            is_cut = true;
            break;
        }
        json_put_open(out, NULL, '{');
        put_text(out, "subject", pattern);
        put_text(out, "queue", json_read_text(sub, "qgroup"));
        json_put_number(out, "msgs", json_read_number(sub, "msgs"));
        json_put_close(out, '}');
    }
    json_put_close(out, ']');
    if (is_cut)
        json_put_flag(out, "subscriptions_omitted", true);
}

/* Leaves the object open. */
static void put_facts(struct buffer *out, const json_t *c, const char *node, const char *node_id)
{
    static const char *const numbers[] = {"subscriptions", "pending_bytes", "in_msgs",
                                          "out_msgs",      "in_bytes",      "out_bytes"};

    json_put_open(out, NULL, '{');
    put_text(out, "node", node);
    put_text(out, "node_id", node_id);
    json_put_number(out, "cid", json_read_number(c, "cid"));
    put_text(out, "name", json_read_text(c, "name"));
    put_text(out, "user", json_read_text(c, "authorized_user"));
    put_text(out, "account", account_of(c));
    put_text(out, "ip", json_read_text(c, "ip"));
    json_put_number(out, "port", json_read_number(c, "port"));
    put_text(out, "lang", json_read_text(c, "lang"));
    put_text(out, "version", json_read_text(c, "version"));
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        json_put_number(out, numbers[i], json_read_number(c, numbers[i]));
    json_put_fixed(out, "rtt_ms", json_read_seconds(c, "rtt") * 1e3, 3);
    put_text(out, "connected", json_read_text(c, "start"));
    json_put_fixed(out, "idle_s", json_read_seconds(c, "idle"), 0);
    json_put_flag(out, "slow", json_read_number(c, "pending_bytes") > CLIENT_ROWS_PENDING_SLOW);
    json_put_number_if(out, "refused_subscriptions", json_read_number(c, "refused_subscriptions"));
    if (json_object_get(c, "waiting_bytes") != NULL) {
        put_text(out, "slow_rule", json_read_text(c, "slow_rule"));
        json_put_number(out, "waiting_bytes", json_read_number(c, "waiting_bytes"));
        json_put_number(out, "dropped_msgs", json_read_number(c, "dropped_msgs"));
    }
    if (json_read_text(c, "type")[0] != '\0')
        put_text(out, "type", json_read_text(c, "type"));
    if (json_read_text(c, "unsupported")[0] != '\0')
        put_text(out, "unsupported", json_read_text(c, "unsupported"));
    if (json_read_text(c, "tls_version")[0] != '\0')
        put_text(out, "tls", json_read_text(c, "tls_version"));
    if (json_read_text(c, "stop")[0] != '\0') {
        put_text(out, "closed", json_read_text(c, "stop"));
        put_text(out, "reason", json_read_text(c, "reason"));
    }
}

/* --- adding rows ------------------------------------------------------------------------------ */

/* Nodes also list clients of equal rank by their cid. */
static bool is_before(const struct client_row *a, const struct client_row *b)
{
    if (a->rank != b->rank)
        return a->rank < b->rank;
    return a->node != b->node ? a->node < b->node : a->cid < b->cid;
}

static uint32_t find_place(const struct client_rows *rows, const struct client_row *row)
{
    uint32_t from = 0;
    uint32_t to = rows->count;

    while (from < to) {
        uint32_t middle = from + (to - from) / 2;

        if (is_before(&rows->rows[middle], row))
            from = middle + 1;
        else
            to = middle;
    }
    return from;
}

static void insert_row(struct client_rows *rows, uint32_t place, const struct client_row *row)
{
    memmove(&rows->rows[place + 1], &rows->rows[place], (rows->count - place) * sizeof *rows->rows);
    rows->rows[place] = *row;
    rows->count++;
    if (rows->count > rows->max)
        free_row(&rows->rows[--rows->count]);
}

static void add_connection(struct client_rows *rows, const json_t *connection, const char *node,
                           const char *node_id)
{
    struct client_row row = {.rank = rank_of(rows, connection),
                             .node = bytes_digest(bytes_of_str(node_id), 0),
                             .cid = json_read_number(connection, "cid")};
    uint32_t place = find_place(rows, &row);
    struct buffer text;

    rows->found++;
    if (place >= rows->max)
        return;
    buffer_init(&text, ROW_MAX);
    put_facts(&text, connection, node, node_id);
    if (rows->member != NULL)
        json_put_str_if(&text, "name_tag",
                        account_names_note(rows->member, bytes_of_str(account_of(connection))));
    if (rows->cid != 0 || rows->subject[0] != '\0')
        put_subscriptions(&text, rows, connection);
    json_put_close(&text, '}');
    row.json = bytes_of(text.has_failed ? NULL : bytes_dup(buffer_bytes(&text)), text.len);
    buffer_fini(&text);
    if (row.json.data == NULL)
        rows->has_failed = true;
    else
        insert_row(rows, place, &row);
}

bool client_rows_take(struct client_rows *rows, struct bytes json, const char *node,
                      const char *node_id, struct client_page *page)
{
    json_t *answer = json_read(json);
    const json_t *data = json_object_get(answer, "data");
    const json_t *connections = json_object_get(data, "connections");
    size_t count = json_array_size(connections);
    bool is_page = json_is_object(data);

    for (size_t i = 0; i < count; i++) {
        json_t *connection = json_array_get(connections, i);

        if (rows->hides_users)
            json_object_del(connection, "authorized_user");
        /* A nats-server that is asked for a cid ignores the account. */
        if (rows->account[0] != '\0' && strcmp(rows->account, account_of(connection)) != 0)
            continue;
        if (matches(rows, connection, node))
            add_connection(rows, connection, node, node_id);
    }
    page->total = json_read_number(data, "total");
    page->count = count;
    page->end = count == 0 ? page->total : json_read_number(data, "offset") + count;
    json_decref(answer);
    return is_page;
}
