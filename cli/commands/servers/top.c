/* natter top: a live table of servers, clients or subjects. */
#include "cli/base/report.h"
#include "cli/commands/servers/top_rows.h"
#include "cli/commands/servers/traffic.h"
#include "cli/print/output.h"
#include "cli/print/rows.h"
#include "cli/print/screen.h"
#include "cli/print/table.h"
#include "cli/query/server_source.h"
#include "lib/base/clock.h"
#include "lib/json/read.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#define CLIENTS_MAX 1024 /* of each server */
#define TRAFFIC_ROWS 100 /* unless --limit asks for more */
#define TITLE_LINES 4    /* besides the rows: summary, empty line, headings, keys */

struct top_options {
    struct server_options server;
    const char *sort;    /* NULL: choose */
    const char *account; /* for the tables of traffic.h; NULL: all */
    int64_t delay_ms;
    uint32_t limit; /* rows; 0: as many as fit */
    bool is_reversed;
    bool shows_clients;
    bool shows_servers;
    bool shows_subjects;
    bool shows_publishers;
    bool shows_no_subscribers;
};
static_assert(offsetof(struct top_options, server.common) == 0, "common comes first");

/* --- the tables ------------------------------------------------------------------------------- */

static const struct table server_columns = {{
    {"SERVER", "name", TABLE_ID, 0},
    {"CLUSTER", "cluster", TABLE_LONG, 6},
    {"CPU", "cpu", TABLE_PERCENT, 0},
    {"MEM", "mem", TABLE_BYTES, 3},
    {"CLIENTS", "clients", TABLE_COUNT, 0},
    {"SUBS", "subs", TABLE_COUNT, 2},
    {"SLOW", "slow", TABLE_ALARM, 0},
    {"IN/S", "in_msgs_rate", TABLE_COUNT, 0},
    {"OUT/S", "out_msgs_rate", TABLE_COUNT, 0},
    {"IN B/S", "in_bytes_rate", TABLE_BYTES, 1},
    {"OUT B/S", "out_bytes_rate", TABLE_BYTES, 1},
    {"UP", "start", TABLE_AGE, 4},
    {"VERSION", "version", TABLE_TEXT, 7},
}};

static const struct rows_key server_keys[] = {
    {"out-msgs", "out_msgs_rate"},
    {"in-msgs", "in_msgs_rate"},
    {"out-bytes", "out_bytes_rate"},
    {"in-bytes", "in_bytes_rate"},
    {"cpu", "cpu"},
    {"mem", "mem"},
    {"clients", "clients"},
    {"subs", "subs"},
    {"slow", "slow"},
    {"name", "name"},
    {NULL, NULL},
};

static const struct table client_columns = {{
    {"CID", "cid", TABLE_NUMBER, 0},
    {"NAME", "name", TABLE_LONG, 0},
    {"SERVER", "server", TABLE_ID, 5},
    {"ACCOUNT", "account", TABLE_LONG, 6},
    {"NAME TAG", "name_tag", TABLE_LONG, TABLE_IF_ANY + 5},
    {"USER", "user", TABLE_LONG, 7},
    {"ADDRESS", "address", TABLE_TEXT, 8},
    {"SUBS", "subs", TABLE_COUNT, 2},
    {"PENDING", "pending", TABLE_BYTES, 0},
    {"IN/S", "in_msgs_rate", TABLE_COUNT, 0},
    {"OUT/S", "out_msgs_rate", TABLE_COUNT, 0},
    {"IN B/S", "in_bytes_rate", TABLE_BYTES, 3},
    {"OUT B/S", "out_bytes_rate", TABLE_BYTES, 3},
    {"UP", "start", TABLE_AGE, 4},
    {"WAITING", "waiting_bytes", TABLE_BYTES, TABLE_IF_ANY + 2},
    {"DROPPED", "dropped_msgs", TABLE_COUNT, TABLE_IF_ANY + 1},
    {"SLOW RULE", "slow_rule", TABLE_LONG, TABLE_IF_ANY},
}};

static const struct rows_key client_keys[] = {
    {"out-msgs", "out_msgs_rate"},
    {"in-msgs", "in_msgs_rate"},
    {"out-bytes", "out_bytes_rate"},
    {"in-bytes", "in_bytes_rate"},
    {"pending", "pending"},
    {"subs", "subs"},
    {"uptime", "start"},
    {"cid", "cid"},
    {"name", "name"},
    {NULL, NULL},
};

static const struct view {
    const char *what;
    const struct table *table;
    const struct rows_key *keys;
    const struct traffic_table *traffic; /* instead of <table>; or NULL */
} views[] = {
    {"server", &server_columns, server_keys, NULL},
    {"client", &client_columns, client_keys, NULL},
    {"message", NULL, traffic_keys, &traffic_subjects},
    {"message", NULL, traffic_keys, &traffic_clients},
    {"such message", NULL, traffic_keys, &traffic_no_subscribers},
};
enum { SERVERS, CLIENTS, SUBJECTS, PUBLISHERS, NO_SUBSCRIBERS };
#define VIEW_KEYS "sctpn" /* that show them */

/* --- asking ----------------------------------------------------------------------------------- */

struct top {
    const struct top_options *options;
    struct server_source source;
    bool is_open;
    bool is_live;
    int view;   /* index in <views> */
    size_t key; /* index in the view's keys */
    bool is_reversed;
    bool is_paused;
    bool shows_keys; /* until the next key */
    size_t skipped;  /* rows above the first one on the screen */
    json_t *rows;    /* NULL: none yet */
    double seconds;  /* that the rows of a traffic table cover */
    uint64_t asked_ns;
};

/* Servers return only CLIENTS_MAX clients, so ask for those that matter most. */
static const char *server_side_order(const char *key)
{
    static const struct {
        const char *key;
        const char *order;
    } orders[] = {
        {"out-msgs", "msgs_to"},    {"in-msgs", "msgs_from"}, {"out-bytes", "bytes_to"},
        {"in-bytes", "bytes_from"}, {"pending", "pending"},   {"subs", "subs"},
    };

    for (size_t i = 0; i < sizeof orders / sizeof *orders; i++) {
        if (strcmp(orders[i].key, key) == 0)
            return orders[i].order;
    }
    return "cid";
}

static enum command_status ask_servers(struct top *t, json_t **rows)
{
    json_auto_t *options =
        json_pack("{s:b, s:i, s:s}", "auth", 1, "limit", CLIENTS_MAX, "sort",
                  server_side_order(client_keys[t->view == CLIENTS ? t->key : 0].name));
    const struct server_question question = {
        .endpoint = t->view == CLIENTS ? "CONNZ" : "VARZ",
        .options = t->view == CLIENTS ? options : NULL,
    };
    json_auto_t *answers = NULL;
    enum command_status status = server_source_ask(&t->source, &question, &answers);

    if (status != COMMAND_DONE)
        return status;
    *rows = t->view == CLIENTS ? top_rows_of_clients(answers) : top_rows_of_servers(answers);
    return status;
}

/* Messages without subscribers may be rare, so their table covers the longer time. */
static enum command_status ask_for_traffic(struct top *t, json_t **rows)
{
    uint32_t limit = t->options->limit > TRAFFIC_ROWS ? t->options->limit : TRAFFIC_ROWS;
    const struct traffic_question question = {
        .account = t->options->account,
        .sort = traffic_keys[t->key].name,
        .limit = limit < TRAFFIC_LIMIT_MAX ? limit : TRAFFIC_LIMIT_MAX,
        .is_recent = t->view != NO_SUBSCRIBERS,
        .is_hurried = t->is_live};
    json_auto_t *sum = NULL;
    enum command_status status = traffic_ask_servers(&t->source, &question, &sum);

    if (status != COMMAND_DONE)
        return status;
    *rows = json_incref(traffic_rows(sum, views[t->view].traffic));
    t->seconds = json_read_real(sum, "seconds");
    return status;
}

/* Replaces the rows. After a failure the old ones stay, and the next call connects again. */
static enum command_status ask(struct top *t)
{
    uint64_t now_ns = clock_now_ns();
    json_t *rows = NULL;
    enum command_status status =
        t->is_open ? COMMAND_DONE : server_source_open(&t->source, &t->options->server);

    if (status == COMMAND_DONE && views[t->view].traffic != NULL)
        status = ask_for_traffic(t, &rows);
    else if (status == COMMAND_DONE)
        status = ask_servers(t, &rows);
    t->is_open = status == COMMAND_DONE;
    if (!t->is_open) {
        server_source_close(&t->source);
        return status;
    }
    top_rows_add_rates(rows, t->rows, now_ns - t->asked_ns);
    json_decref(t->rows);
    t->rows = rows;
    t->asked_ns = now_ns;
    return COMMAND_DONE;
}

/* --- printing --------------------------------------------------------------------------------- */

static void print_summary(const struct top *t)
{
    const struct view *view = &views[t->view];
    size_t count = json_array_size(t->rows);
    size_t client_count = (size_t)top_rows_sum(t->rows, "clients");
    char rates[128];
    char time_text[16];
    time_t now = time(NULL);
    struct tm local;

    top_rows_write_rates(t->rows, t->view == SERVERS, rates, sizeof rates);
    strftime(time_text, sizeof time_text, "%H:%M:%S", localtime_r(&now, &local));
    if (view->traffic != NULL) {
        printf("%s  %s in the last %.0f s\n\n", time_text, view->traffic->title, t->seconds);
        return;
    }
    printf("%s  %zu %s%s", time_text, count, view->what, REPORT_PLURAL(count));
    if (t->view == SERVERS)
        printf(", %zu client%s", client_count, REPORT_PLURAL(client_count));
    if (top_rows_count_rates(t->rows) > 0)
        printf("  %s", rates);
    /* The sum above counts a message once, but each server that it passes has it in its row. */
    printf("\n%s\n", t->view == SERVERS && count > 1
                         ? "IN and OUT below include traffic between servers"
                         : "");
}

/* <limit>: 0 prints all rows. */
static void print_table(const struct top *t, size_t limit)
{
    const struct view *view = &views[t->view];
    json_auto_t *rows = json_copy(t->rows);

    rows_sort(rows, view->keys[t->key].path, t->is_reversed);
    rows_keep(rows, t->skipped, limit);
    table_print(view->traffic != NULL ? view->traffic->table : view->table, rows);
}

/* The last line: an error, or the order and the keys. A line break or a character too many would scroll
 * the screen. */
static void print_last_line(const struct top *t, const char *error)
{
    bool is_error = *error != '\0';
    char text[REPORT_LINE_MAX];

    snprintf(text, sizeof text,
             "%sby %s%s | q quit, ? keys, s servers, c clients, t subjects, n no subs",
             t->is_paused ? "PAUSED, " : "", views[t->view].keys[t->key].name,
             t->is_reversed ? " reversed" : "");
    if (t->shows_keys)
        snprintf(text, sizeof text,
                 "q quit, <> order, r reverse, up/down scroll, space pause, p publishers");
    printf("\033[%u;1H%s%.*s%s", screen_size().ws_row, output_colour(is_error ? RED : DIM),
           screen_size().ws_col - 1, is_error ? error : text, output_colour(PLAIN));
}

static bool draw(struct top *t)
{
    unsigned height = screen_size().ws_row;
    size_t limit = height > TITLE_LINES ? height - TITLE_LINES : 1;
    size_t count = json_array_size(t->rows);
    const char *error = screen_take_report();

    if (t->options->limit > 0 && t->options->limit < limit)
        limit = t->options->limit;
    if (t->skipped + limit > count)
        t->skipped = count > limit ? count - limit : 0;
    screen_begin();
    print_summary(t);
    if (count == 0)
        printf("no %ss\n", views[t->view].what);
    else
        print_table(t, limit);
    print_last_line(t, error);
    return output_flush();
}

/* --- keys ------------------------------------------------------------------------------------- */

static void change_view(struct top *t, int view)
{
    if (t->view == view)
        return;
    t->view = view;
    t->key = 0;
    t->skipped = 0;
    t->is_paused = false;
    json_decref(t->rows);
    t->rows = NULL;
    t->asked_ns = 0;
}

static size_t count_keys(const struct top *t)
{
    size_t count = 0;

    do /* each view has a key */
        count++;
    while (views[t->view].keys[count].name != NULL);
    return count;
}

/* Returns false to quit. */
static bool handle_key(struct top *t, int key)
{
    if (key != SCREEN_NOTHING && key != SCREEN_RESIZED)
        t->shows_keys = key == '?' && !t->shows_keys;
    if (key == SCREEN_RIGHT || key == '>')
        t->key = (t->key + 1) % count_keys(t);
    else if (key == SCREEN_LEFT || key == '<')
        t->key = (t->key + count_keys(t) - 1) % count_keys(t);
    else if (key == SCREEN_DOWN)
        t->skipped++;
    else if (key == SCREEN_UP && t->skipped > 0)
        t->skipped--;
    else if (key == 'r')
        t->is_reversed = !t->is_reversed;
    else if (key == ' ')
        t->is_paused = !t->is_paused;
    for (size_t i = 0; i < sizeof views / sizeof *views; i++) {
        if (key == VIEW_KEYS[i])
            change_view(t, (int)i);
    }
    return key != 'q' && key != 4 /* Ctrl-D */ && key != SCREEN_END;
}

/* --- running ---------------------------------------------------------------------------------- */

/* Returns false if --sort is wrong, after reporting the error. */
static bool choose_key(struct top *t)
{
    const struct rows_key *keys = views[t->view].keys;
    const struct rows_key *key =
        t->options->sort != NULL ? rows_find_key(keys, t->options->sort) : keys;

    if (key != NULL)
        t->key = (size_t)(key - keys);
    return key != NULL;
}

/* Connects, and chooses what to show. */
static enum command_status begin(struct top *t, const struct top_options *o)
{
    enum command_status status;

    *t = (struct top){.options = o, .is_reversed = o->is_reversed};
    t->view = o->shows_no_subscribers ? NO_SUBSCRIBERS
              : o->shows_publishers   ? PUBLISHERS
              : o->shows_subjects     ? SUBJECTS
                                      : SERVERS;
    if (t->view != SERVERS)
        return choose_key(t) ? ask(t) : COMMAND_USAGE;
    status = ask(t);
    if (status != COMMAND_DONE)
        return status;
    if (o->shows_clients || (!o->shows_servers && json_array_size(t->rows) == 1))
        change_view(t, CLIENTS); /* the default for a single server */
    return choose_key(t) ? COMMAND_DONE : COMMAND_USAGE;
}

static uint64_t next_ask_ns(const struct top *t)
{
    return t->asked_ns + (uint64_t)t->options->delay_ms * CLOCK_NS_PER_MS;
}

/* Runs in a process of its own; see screen.h. */
static enum command_status run_live(const void *options)
{
    struct top t;
    enum command_status status;
    uint64_t retry_ns = 0;
    bool is_running;

    screen_begin();
    fputs("Querying the servers...", stdout);
    output_flush();
    status = begin(&t, options);
    is_running = status == COMMAND_DONE;
    t.is_live = true;

    while (is_running) {
        uint64_t now_ns = clock_now_ns();
        uint64_t due_ns;
        int key;

        if (!t.is_paused && now_ns >= next_ask_ns(&t) && now_ns >= retry_ns &&
            ask(&t) != COMMAND_DONE)
            retry_ns = clock_now_ns() + CLOCK_NS_PER_SEC;
        if (!draw(&t))
            break;
        due_ns = next_ask_ns(&t) > retry_ns ? next_ask_ns(&t) : retry_ns;
        now_ns = clock_now_ns();
        key = screen_read_key(t.is_paused       ? 60000
                              : due_ns > now_ns ? (int64_t)((due_ns - now_ns) / CLOCK_NS_PER_MS) + 1
                                                : 1);
        is_running = handle_key(&t, key);
    }
    server_source_close(&t.source);
    json_decref(t.rows);
    return status;
}

/* Without a terminal: prints one table. Rates need two answers. */
static enum command_status run_once(const struct top_options *o)
{
    struct top t;
    enum command_status status = begin(&t, o);

    if (status == COMMAND_DONE && t.rows == NULL)
        status = ask(&t);
    if (status == COMMAND_DONE && views[t.view].traffic == NULL) {
        loop_sleep(o->delay_ms);
        status = ask(&t);
    }
    if (status == COMMAND_DONE) {
        print_table(&t, o->limit);
        if (!o->server.common.is_json && json_array_size(t.rows) == 0 && t.view == NO_SUBSCRIBERS)
            report_notice("no messages without subscribers in the last %.0f s", t.seconds);
    }
    server_source_close(&t.source);
    json_decref(t.rows);
    return status;
}

static enum command_status run_top(const void *options)
{
    const struct top_options *o = options;

    if (!o->server.common.is_json && screen_is_possible())
        return screen_run(run_live, o);
    return run_once(o);
}

#define FIELD(field) offsetof(struct top_options, field)

static const struct args_option own_rows[] = {
    {0, "clients", NULL, ARGS_FLAG, 0, FIELD(shows_clients),
     "show clients; the default for a single server"},
    {0, "servers", NULL, ARGS_FLAG, 0, FIELD(shows_servers), "show servers"},
    {0, "subjects", NULL, ARGS_FLAG, 0, FIELD(shows_subjects), "show the busiest subjects"},
    {0, "publishers", NULL, ARGS_FLAG, 0, FIELD(shows_publishers),
     "show the busiest publishers, even if disconnected"},
    {0, "no-subscribers", NULL, ARGS_FLAG, 0, FIELD(shows_no_subscribers),
     "show messages without subscribers"},
    {0, "account", "NAME", ARGS_TEXT, 0, FIELD(account), "only this account in these three tables"},
    {0, "sort", "KEY", ARGS_TEXT, 0, FIELD(sort),
     "out-msgs (default), in-msgs, out-bytes, in-bytes,\nsubs, name; servers also cpu, mem, "
     "clients, "
     "slow;\nclients also pending, uptime, cid;\nthe other tables only msgs (default), bytes"},
    {'R', "reverse", NULL, ARGS_FLAG, 0, FIELD(is_reversed), "reverse the order"},
    {'n', "limit", "N", ARGS_NUMBER, 1, FIELD(limit), "show at most N rows"},
    {'d', "delay", "DURATION", ARGS_DURATION, 0, FIELD(delay_ms), "refresh interval"},
};
static const struct args_group own_group = {"Options", own_rows,
                                            sizeof own_rows / sizeof *own_rows};

const struct command command_top = {
    .name = "top",
    .peer = COMMAND_OF_SYSTEM,
    .summary = "show busy servers, clients and subjects live",
    .details = "A user of the system account sees the whole cluster, any other user only the\n"
               "server that it is connected to, through its monitoring port.\n"
               "\n"
               "Keys: left and right change the order, r reverses it, up and down scroll,\n"
               "space pauses, q quits. s shows servers, c clients, t subjects, p publishers,\n"
               "n messages without subscribers.\n"
               "\n"
               "IN and OUT of a server include its routes and leaf nodes. The sum in the first\n"
               "line counts only what clients send and receive.\n"
               "\n"
               "SLOW RULE is a client's slow_subscribers rule, if it has one. WAITING data\n"
               "can still be replaced or dropped by it; DROPPED counts such messages.\n"
               "\n"
               "If the output is not a terminal, it prints one table.\n",
    .examples = "  natter top\n"
                "  natter top east-1 --sort pending\n"
                "  natter top --subjects --account SHOP --sort bytes\n"
                "  natter top --http 127.0.0.1:8222 --delay 5s\n"
                "  natter top --servers --json | jq '.[].cpu'\n",
    .groups = {&own_group, &server_source_group, &command_common_group},
    .operands = {{"SERVER", false, FIELD(server.host), "only this server: its name or id"}},
    .defaults = &(const struct top_options){.server.timeout_ms = SERVER_SOURCE_TIMEOUT_MS,
                                            .delay_ms = 1000},
    .options_bytes = sizeof(struct top_options),
    .run = run_top,
};
