/* natter events: prints what happens on the servers, from the system account; or the incidents of a lookup daemon. */
#include "cli/base/escape.h"
#include "cli/base/interrupt.h"
#include "cli/base/report.h"
#include "cli/client/answers.h"
#include "cli/client/connection.h"
#include "cli/client/inbox.h"
#include "cli/print/output.h"
#include "cli/print/rows.h"
#include "cli/print/table.h"
#include "cli/query/listing.h"
#include "lib/base/clock.h"
#include "lib/json/read.h"
#include "lib/nats/header_list.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PING_SUBJECT "$SYS.REQ.SERVER.PING"
#define PING_TIMEOUT_MS 2000
#define LEARN_SERVERS_MS 1000 /* to learn which servers there are */
#define LOST_MS 35000         /* servers report every 10 s; nats-server 2.9 every 30 s */

#define INCIDENTS_DEFAULT 100 /* without --since and --count */

#define NAME_WIDTH 20  /* of a client, on terminals */
#define TEXT_COLUMN 32 /* after the time and the event */

struct events_options {
    struct daemon_list_options list; /* its limit is --count */
    int64_t since_ms;
    const char *kind;
    const char *node;
    const char *search;
};
static_assert(offsetof(struct events_options, list.daemon.common) == 0, "common comes first");

struct watcher {
    struct connection connection;
    struct inbox inbox;
    const struct events_options *options;
    json_t *servers;     /* by ID: {"name": ..., "heard_ms": ...} */
    size_t server_count; /* in the cluster, as one of them says */
    bool knows_servers;  /* from now on, unknown servers are new */
    uint32_t printed;
};

/* An event in the words of this command. */
struct event {
    const char *name; /* such as "client.connected" */
    const char *colour;
};

static const struct event connected = {"client.connected", ""};
static const struct event disconnected = {"client.disconnected", ""};
static const struct event slow = {"client.slow", RED};
static const struct event refused = {"client.refused", YELLOW};
static const struct event joined = {"server.joined", GREEN};
static const struct event left = {"server.left", YELLOW};
static const struct event draining = {"server.draining", YELLOW};
static const struct event lost = {"server.lost", RED};

/* --- printing --------------------------------------------------------------------------------- */

static void put_member(struct buffer *line, const char *before, const json_t *data,
                       const char *path)
{
    const char *text = json_string_value(rows_find(data, path));

    if (text == NULL || *text == '\0')
        return;
    buffer_put_str(line, before);
    escape_put(line, bytes_of_str(text));
}

/* "ann-app (ann@SHOP)". A client without a name is shown as "client 17". */
static void put_client(struct buffer *line, const json_t *client)
{
    struct buffer name;

    buffer_init(&name, SIZE_MAX);
    put_member(&name, "", client, "name");
    if (name.len == 0)
        buffer_printf(&name, "client %" JSON_INTEGER_FORMAT, json_read_signed(client, "id"));
    if (!output_is_wide())
        table_shorten(&name, NAME_WIDTH);
    buffer_put(line, buffer_bytes(&name));
    buffer_fini(&name);
    buffer_put_str(line, " (");
    put_member(line, "", client, "user");
    put_member(line, "@", client, "acc");
    if (rows_name_tag(client, "acc", "name_tag") != NULL)
        put_member(line, ", ", client, "name_tag");
    buffer_put_str(line, ")");
    if (output_is_wide())
        put_member(line, " from ", client, "host");
}

/* "21:47:04Z  client.slow          ann-app (ann@SHOP) on n1: Write Deadline" */
static void put_line(struct buffer *line, const struct event *event, const json_t *data)
{
    char now[CLOCK_TEXT_SIZE];
    const json_t *client = json_object_get(data, "client");

    clock_write(clock_wall_ns(), now);
    buffer_printf(line, "%s%.8sZ%s  %s%-19s%s  ", output_colour(DIM), now + 11,
                  output_colour(PLAIN), output_colour(event->colour), event->name,
                  output_colour(PLAIN));
    if (client == NULL) {
        put_member(line, "", data, "server.name");
        put_member(line, ", cluster ", data, "server.cluster");
        return;
    }
    put_client(line, client);
    put_member(line, " on ", data, "server.name");
    put_member(line, ": ", data, "reason");
}

static void print_event(struct watcher *w, const struct event *event, json_t *data)
{
    struct buffer line;

    w->printed++;
    json_object_set_new(data, "event", json_string(event->name));
    if (output_if_json(data))
        return;
    buffer_init(&line, SIZE_MAX);
    put_line(&line, event, data);
    output_wrapped(buffer_bytes(&line), TEXT_COLUMN);
    buffer_fini(&line);
}

/* --- servers ---------------------------------------------------------------------------------- */

static json_int_t now_ms(void)
{
    return (json_int_t)(clock_now_ns() / CLOCK_NS_PER_MS);
}

/* A server reports about itself. */
static void on_report(struct watcher *w, json_t *data)
{
    const char *id = json_string_value(rows_find(data, "server.id"));
    bool is_new = id != NULL && json_object_get(w->servers, id) == NULL;

    if (id == NULL)
        return;
    json_object_set_new(
        w->servers, id,
        json_pack("{s:O?, s:I}", "server", json_object_get(data, "server"), "heard_ms", now_ms()));
    w->server_count = (size_t)json_integer_value(rows_find(data, "statsz.active_servers"));
    if (is_new && w->knows_servers)
        print_event(w, &joined, data);
}

/* A server shuts down or drains. The message is its description. */
static void on_departure(struct watcher *w, const struct event *event, json_t *server)
{
    const char *id = json_read_text_or_null(server, "id");
    json_auto_t *data = json_pack("{s:O}", "server", server);

    if (id != NULL && json_object_get(w->servers, id) != NULL)
        print_event(w, event, data);
    if (event == &left && id != NULL)
        json_object_del(w->servers, id);
}

/* Reports servers that have been silent for too long, while we are connected. */
static void find_lost_servers(struct watcher *w)
{
    const char *id;
    json_t *known;
    void *next;

    json_object_foreach_safe(w->servers, next, id, known)
    {
        if (connection_is_lost(&w->connection))
            json_object_set_new(known, "heard_ms", json_integer(now_ms()));
        if (now_ms() - json_read_signed(known, "heard_ms") < LOST_MS)
            continue;
        print_event(w, &lost, known);
        json_object_del(w->servers, id);
    }
}

/* --- messages --------------------------------------------------------------------------------- */

static void on_client(struct watcher *w, const struct event *event, json_t *data)
{
    const char *reason = json_read_text_or_null(data, "reason");

    if (!rows_is_of_account(json_object_get(data, "client"), "acc", "name_tag",
                            w->options->list.account))
        return;
    if (reason != NULL && strncmp(reason, "Slow Consumer", strlen("Slow Consumer")) == 0)
        event = &slow;
    if (reason != NULL && strcmp(reason, "Authentication Failure") == 0 && event == &disconnected)
        return; /* follows `refused` */
    print_event(w, event, data);
}

static void on_message(struct watcher *w, const struct nats_message *message)
{
    struct bytes subject = message->subject;
    json_auto_t *data = json_read(message->payload);
    bool is_of_server = bytes_start_with(subject, bytes_of_str("$SYS.SERVER."));

    if (!json_is_object(data) || bytes_start_with(subject, bytes_of_str("$SYS.REQ.")))
        return;
    if (is_of_server && bytes_end_with(subject, ".STATSZ"))
        on_report(w, data);
    else if (is_of_server && bytes_end_with(subject, ".SHUTDOWN"))
        on_departure(w, &left, data);
    else if (is_of_server && bytes_end_with(subject, ".LAMEDUCK"))
        on_departure(w, &draining, data);
    else if (is_of_server && bytes_end_with(subject, ".CLIENT.AUTH.ERR"))
        on_client(w, &refused, data);
    else if (bytes_end_with(subject, ".DISCONNECT"))
        on_client(w, &disconnected, data);
    else if (bytes_end_with(subject, ".CONNECT"))
        on_client(w, &connected, data);
}

static enum command_status watch(struct watcher *w)
{
    json_int_t learned_ms = now_ms() + LEARN_SERVERS_MS;
    uint32_t wanted = w->options->list.limit;

    while (!interrupt_received() && (wanted == 0 || w->printed < wanted)) {
        struct inbox_message *message = inbox_take(&w->inbox);

        if (message != NULL)
            on_message(w, &message->parts);
        else if (connection_has_ended(&w->connection))
            return connection_failed(&w->connection, CONNECTION_LOST, "continue listening");
        else if (w->connection.has_denied_subscription && connection_was_denied(&w->connection))
            return COMMAND_FAILED;
        else
            loop_run(loop_after(INTERRUPT_POLL_MS));
        free(message);
        if (!w->knows_servers &&
            (now_ms() >= learned_ms ||
             (w->server_count > 0 && json_object_size(w->servers) >= w->server_count))) {
            w->knows_servers = true;
            report_notice("watching %zu server%s", json_object_size(w->servers),
                          REPORT_PLURAL(json_object_size(w->servers)));
        }
        find_lost_servers(w);
        if (!output_flush() || output_is_closed())
            return COMMAND_FAILED;
    }
    return wanted > w->printed ? interrupt_status() : COMMAND_DONE;
}

/* Subscribes, and makes all servers report at once. */
static enum command_status start(struct connection *c, struct inbox *inbox)
{
    struct answers a = {.connection = c, .timeout_ms = PING_TIMEOUT_MS};
    enum connection_result s;

    answers_open(&a, NULL);
    answers_ask(&a, PING_SUBJECT, "");
    answers_next(&a, PING_TIMEOUT_MS);
    s = a.status;
    answers_close(&a);
    if (s == CONNECTION_NO_RESPONDERS || s == CONNECTION_TIMED_OUT) {
        report_error("only users of the system account see events; log in with --user or --creds, "
                     "or ask a lookup daemon for past events with --since 1h");
        return COMMAND_FAILED;
    }
    if (s == CONNECTION_OK &&
        inbox_subscribe(inbox, c, (struct nats_subscription){.subject = "$SYS.>"}) == 0)
        s = CONNECTION_NO_MEMORY;
    if (s == CONNECTION_OK)
        s = connection_publish(c, &(struct nats_message){.subject = bytes_of_str(PING_SUBJECT)});
    return s == CONNECTION_OK ? connection_confirm(c, PING_TIMEOUT_MS)
                              : connection_failed(c, s, "subscribe");
}

static enum command_status print_live_events(const struct events_options *o)
{
    struct watcher watcher = {
        .options = o, .servers = json_object(), .inbox.bytes_max = INBOX_BYTES_MAX};
    enum command_status status;

    status = connection_open(&watcher.connection, &o->list.daemon.common, "natter events",
                             CONNECTION_TO_LISTEN, 0);
    if (status != COMMAND_DONE)
        return status;
    status = start(&watcher.connection, &watcher.inbox);
    if (status == COMMAND_DONE) {
        interrupt_catch();
        output_share_loop();
        status = watch(&watcher);
    }
    connection_close(&watcher.connection);
    inbox_fini(&watcher.inbox);
    json_decref(watcher.servers);
    return status;
}

/* --- past events ------------------------------------------------------------------------------ */

static const struct table columns = {{
    {"TIME", "at", TABLE_TEXT, 4},
    {"AGO", "at", TABLE_AGE, 0},
    {"CLUSTER", "cluster", TABLE_TEXT, 3},
    {"NODE", "node", TABLE_ID, 0},
    {"CLIENT", "client", TABLE_TEXT, 0},
    {"CID", "cid", TABLE_NUMBER, 2},
    {"ACCOUNT", "account", TABLE_TEXT, 1},
    {"ACCOUNT NAME", "name_tag", TABLE_LONG, TABLE_IF_ANY},
    {"SERVICE", "service", TABLE_TEXT, 0},
    {"WHAT", "text", TABLE_TEXT, 0},
}};

static enum command_status list_incidents(const struct events_options *o)
{
    struct daemon_list_options list = o->list;
    char since[32];
    struct listing listing = {
        .request.path = "/incidents",
        .request.filters = {{"since", o->since_ms > 0 ? since : NULL},
                            {"kind", o->kind},
                            {"node", o->node},
                            {"search", o->search}},
        .request.account = list.account,
        .list = "incidents",
        .none = "no incidents",
        .table = &columns,
    };

    if (list.limit == 0 && o->since_ms == 0)
        list.limit = INCIDENTS_DEFAULT;
    snprintf(since, sizeof since, "%lldms", (long long)o->since_ms);
    return listing_run(&listing, &list);
}

/* --- the command ------------------------------------------------------------------------------ */

static bool asks_lookupd(const void *options)
{
    const struct events_options *o = options;

    return o->list.daemon.common.lookupd != NULL || o->since_ms > 0 || o->kind != NULL ||
           o->node != NULL || o->search != NULL || o->list.cluster != NULL;
}

static enum command_status run_events(const void *options)
{
    return asks_lookupd(options) ? list_incidents(options) : print_live_events(options);
}

#define FIELD(name) offsetof(struct events_options, name)

static const struct args_option own_options[] = {
    {'a', "account", "NAME", ARGS_TEXT, 0, FIELD(list.account), "only clients of this account"},
    {'n', "count", "N", ARGS_NUMBER, 1, FIELD(list.limit), "exit after N events"},
    {'w', "wide", NULL, ARGS_FLAG, 0, FIELD(list.daemon.common.is_wide),
     "show whole names, and addresses"},
    {'j', "json", NULL, ARGS_FLAG, 0, FIELD(list.daemon.common.is_json),
     "print each event as one line of JSON, as the server\nsends it, with the field \"event\""},
};
static const struct args_group own_group = ARGS_GROUP("Options", own_options);

static const struct args_option past_options[] = {
    {0, "since", "DURATION", ARGS_DURATION, 0, FIELD(since_ms),
     "how far back to look, such as 1h\n(default: the latest 100)"},
    {0, "kind", "KINDS", ARGS_TEXT, 0, FIELD(kind), "only these kinds, separated by commas"},
    {0, "node", "NODE", ARGS_TEXT, 0, FIELD(node), "only the node with this name or id"},
    {'c', "cluster", "NAME", ARGS_TEXT, 0, FIELD(list.cluster), "only this cluster"},
    DAEMON_LOOKUPD_ROW,
    {'t', "timeout", "DURATION", ARGS_DURATION, 0, FIELD(list.daemon.timeout_ms),
     "timeout for each daemon request"},
};
static const struct args_group past_group = ARGS_GROUP("Past events", past_options);

const struct command command_events = {
    .name = "events",
    .alias = "event",
    .peer = COMMAND_OF_SYSTEM,
    .summary = "show live or past client and server events",
    .details = "Needs a user of the system account. Runs until Ctrl-C or --count. Events:\n"
               "\n"
               "  client.connected, client.disconnected\n"
               "  client.slow      closed, because it did not read fast enough\n"
               "  client.refused   wrong password or token\n"
               "  server.joined, server.draining, server.left\n"
               "  server.lost      silent for 35 seconds\n"
               "\n"
               "With TEXT or an option for past events, it lists the incidents that a lookup\n"
               "daemon remembers instead, the latest first. --user then applies to the daemon,\n"
               "and --json prints one document. Kinds:\n"
               "\n"
               "  node     joined, left, lost, returned, replaced, dismissed,\n"
               "           drained, undrained\n"
               "  client   cut_off: a slow consumer, a stale connection, and others\n"
               "  service  down, up; broken, recovered: one instance\n",
    .examples = "  natter events --user admin\n"
                "  natter events --account SHOP\n"
                "  natter events --since 1h --kind lost,drained\n"
                "  natter events --json | jq -r 'select(.event == \"client.slow\").client.name'\n",
    .groups = {&own_group, &past_group, &command_common_group},
    .operands = {{"TEXT", false, FIELD(search),
                  "only past events with this text (case-insensitive)"}},
    .defaults = &(const struct events_options){.list = DAEMON_LIST_OPTIONS_DEFAULT},
    .options_bytes = sizeof(struct events_options),
    .run = run_events,
    .asks_lookupd = asks_lookupd,
};
