#include "cli/query/server_source.h"

#include "cli/base/report.h"
#include "cli/client/answers.h"
#include "cli/print/rows.h"
#include "cli/query/daemon.h"
#include "lib/base/clock.h"
#include "lib/json/read.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PING_SUBJECT "$SYS.REQ.SERVER.PING"
#define SUBJECT_SIZE 256
#define ANSWER_BYTES_MAX ((size_t)64 << 20) /* from one monitoring port */

static constexpr char FORBIDDEN[] =
    "HTTP status 403; log in as a system user, use --http localhost on the server's machine, or "
    "give its monitoring port an address, as in http: \"0.0.0.0:8222\"";

#define FIELD(name) offsetof(struct server_options, name)
#define COMMON(name) offsetof(struct server_options, common.name)

static const struct args_option source_rows[] = {
    {'j', "json", NULL, ARGS_FLAG, 0, COMMON(is_json), "print JSON"},
    {'w', "wide", NULL, ARGS_FLAG, 0, COMMON(is_wide),
     "show all columns, and do not truncate values"},
    {'t', "timeout", "DURATION", ARGS_DURATION, 0, FIELD(timeout_ms),
     "timeout for all servers to respond"},
    {0, "http", "URL", ARGS_URL, 0, FIELD(http),
     "use these monitoring ports instead: host, host:port\nor a URL; separate several with commas"},
};
const struct args_group server_source_group = ARGS_GROUP("Output and source", source_rows);

static const struct args_option filter_rows[] = {
    {0, "host", "NAME", ARGS_TEXT, 0, FIELD(host), "only this server: its name or id"},
    {0, "cluster", "NAME", ARGS_TEXT, 0, FIELD(cluster), "only servers of this cluster"},
};
const struct args_group server_filter_group = ARGS_GROUP("Filters", filter_rows);

/* --- HTTP ------------------------------------------------------------------------------------- */

/* Sends a request. Returns NULL and sets *failure if there is no JSON object. */
static json_t *fetch(const struct server_options *o, const char *url,
                     struct daemon_failure *failure)
{
    struct transfer t = {.url = url, .timeout_ms = o->timeout_ms, .body.max = ANSWER_BYTES_MAX};
    json_auto_t *document = NULL;

    daemon_use_tls_files(&t, &o->common);
    transfer_start(&t);
    transfer_await(&t);
    failure->status = COMMAND_FAILED;
    snprintf(failure->text, sizeof failure->text,
             "HTTP status %ld; is it the monitoring port of a server?", t.status);
    if (t.code != CURLE_OK)
        daemon_explain_curl_error(&t, failure);
    else if (t.status == 200)
        document = json_read(buffer_bytes(&t.body));
    else if (t.status == 400 && bytes_start_with(buffer_bytes(&t.body), bytes_of_str("Account ")))
        snprintf(failure->text, sizeof failure->text, "the account does not exist");
    failure->is_forbidden = t.code == CURLE_OK && t.status == 403;
    if (failure->is_forbidden)
        snprintf(failure->text, sizeof failure->text, "%s", FORBIDDEN);
    buffer_fini(&t.body);
    return json_is_object(document) ? json_incref(document) : NULL;
}

/* Appends the options of a question as a query. Some have other names or values over HTTP. */
static void put_query(struct buffer *url, const json_t *options)
{
    static const char *const states[] = {"open", "closed", "any"};
    const char *name;
    json_t *value;

    json_object_foreach((json_t *)options, name, value)
    {
        const char *text = json_string_value(value);
        char number[32];

        snprintf(number, sizeof number, "%" JSON_INTEGER_FORMAT, json_integer_value(value));
        if (strcmp(name, "state") == 0)
            text = states[json_integer_value(value) % 3];
        else if (json_is_boolean(value))
            text = json_is_true(value) ? "true" : "false";
        else if (text == NULL)
            text = number;
        if (strcmp(name, "subscriptions_detail") == 0)
            url_put_argument(url, "subs", json_is_true(value) ? "detail" : NULL);
        else if (strcmp(name, "account") == 0)
            url_put_argument(url, "acc", text);
        else if (strcmp(name, "include_unused") == 0)
            url_put_argument(url, "unused", text);
        else
            url_put_argument(url, name, text);
    }
}

/* Requests /varz, /connz and so on from the <i>th URL. */
static json_t *fetch_endpoint(const struct server_source *s, size_t i,
                              const struct server_question *q, struct daemon_failure *failure)
{
    struct buffer url;
    json_t *document = NULL;

    buffer_init(&url, SIZE_MAX);
    buffer_printf(&url, "%s/", s->urls.items[i].base);
    for (const char *letter = q->endpoint; *letter != '\0'; letter++)
        buffer_printf(&url, "%c", *letter | 0x20);
    buffer_put_str(&url, "?");
    put_query(&url, q->options);
    buffer_put(&url, bytes_of("", 1));
    document = fetch(s->options, url.has_failed ? NULL : buffer_bytes(&url).data, failure);
    buffer_fini(&url);
    return document;
}

/* The "server" object of the system account, made from /varz. */
static json_t *describe_server(const json_t *varz)
{
    const char *cluster = json_read_text_or_null(json_object_get(varz, "cluster"), "name");

    return json_pack("{s:O?, s:O?, s:O?, s:s*}", "name", json_object_get(varz, "server_name"), "id",
                     json_object_get(varz, "server_id"), "ver", json_object_get(varz, "version"),
                     "cluster", cluster);
}

/* Learns which server is behind each URL. URLs that do not answer are reported and left out. */
static enum command_status meet_http_servers(struct server_source *s, bool is_quiet)
{
    struct daemon_failure failure = {.status = COMMAND_FAILED};
    const struct server_question varz = {.endpoint = "VARZ"};
    size_t count = 0;

    s->http_servers = json_array();
    for (size_t i = 0; i < s->urls.count; i++) {
        json_t *document = fetch_endpoint(s, i, &varz, &failure);

        json_array_append_new(s->http_servers,
                              document != NULL ? describe_server(document) : json_object());
        count += document != NULL;
        if (document == NULL && !is_quiet)
            report_error("no answer from %s: %s", s->urls.items[i].shown, failure.text);
        json_decref(document);
    }
    return count > 0 ? COMMAND_DONE : failure.status;
}

/* --- requests and filters --------------------------------------------------------------------- */

/* Old servers ignore exact_match, and HTTP has no filters, so check every answer. */
static bool is_wanted(const struct server_source *s, const struct server_question *q,
                      const json_t *server)
{
    const struct server_options *o = s->options;
    const char *id = json_read_text_or_null(server, "id");

    return id != NULL && (q->id == NULL || text_equal(q->id, id)) &&
           (o->host == NULL || text_equal(o->host, id) ||
            text_equal(o->host, json_read_text(server, "name"))) &&
           (o->cluster == NULL || text_equal(o->cluster, json_read_text(server, "cluster")));
}

static void write_subject(const struct server_source *s, const struct server_question *q, char *out)
{
    const char *host = s->options->host;
    const char *id = s->is_limited                      ? "PING"
                     : q->id != NULL                    ? q->id
                     : host != NULL && rows_is_id(host) ? host
                                                        : "PING";

    if (strcmp(q->endpoint, "ACCSTATZ") == 0)
        snprintf(out, SUBJECT_SIZE, "$SYS.REQ.ACCOUNT.PING.STATZ");
    else
        snprintf(out, SUBJECT_SIZE, "$SYS.REQ.SERVER.%s.%s", id, q->endpoint);
}

/* The body of the request. The caller frees it. NULL if memory runs out. */
static char *write_body(const struct server_source *s, const struct server_question *q)
{
    const struct server_options *o = s->options;
    json_auto_t *body = q->options != NULL ? json_copy((json_t *)q->options) : json_object();

    if (o->host != NULL && !rows_is_id(o->host))
        json_object_set_new(body, "server_name", json_string(o->host));
    if (o->cluster != NULL)
        json_object_set_new(body, "cluster", json_string(o->cluster));
    if (o->host != NULL || o->cluster != NULL)
        json_object_set_new(body, "exact_match", json_true());
    return json_dumps(body, JSON_COMPACT);
}

/* How many servers should answer. 0: unknown. */
static size_t count_expected(const struct server_source *s, const struct server_question *q)
{
    if (q->id != NULL || s->options->host != NULL)
        return 1;
    return s->options->cluster == NULL ? s->server_count : 0;
}

/* --- NATS ------------------------------------------------------------------------------------- */

/* Adds answers to <list> until all have arrived, or no more are likely. Notes the first refusal in *failure. */
static void ask_over_nats(struct server_source *s, const struct server_question *q, json_t *list,
                          struct daemon_failure *failure)
{
    struct answers a = {.connection = &s->connection, .timeout_ms = s->options->timeout_ms};
    size_t expected = count_expected(s, q);
    int64_t wait_ms = a.timeout_ms;
    char *body = write_body(s, q);
    char subject[SUBJECT_SIZE];

    write_subject(s, q, subject);
    answers_open(&a, NULL);
    answers_ask(&a, subject, body);
    free(body);
    while ((expected == 0 || json_array_size(list) < expected) && answers_next(&a, wait_ms)) {
        const char *error = rows_text(a.last, "error.description");

        if (*failure->text == '\0')
            snprintf(failure->text, sizeof failure->text, "%s", error);
        if (*error != '\0' || !is_wanted(s, q, json_object_get(a.last, "server")))
            continue;
        json_object_set_new(a.last, "rtt_ms", json_real(a.rtt_ms));
        json_array_append(list, a.last);
        if (expected == 0 || q->is_hurried)
            wait_ms = ANSWERS_SILENCE_MS;
    }
    answers_close(&a);
}

/* Asks any server how many there are. False if this user may not ask. */
static bool meet_nats_servers(struct server_source *s)
{
    struct answers a = {.connection = &s->connection, .timeout_ms = s->options->timeout_ms};

    answers_open(&a, NULL);
    answers_ask(&a, PING_SUBJECT, "");
    while (answers_next(&a, a.timeout_ms) &&
           (rows_find(a.last, "server.id") == NULL || rows_find(a.last, "error") != NULL))
        continue;
    s->server_count = (size_t)json_integer_value(rows_find(a.last, "statsz.active_servers"));
    answers_close(&a);
    return a.status == CONNECTION_OK;
}

/* --- opening ---------------------------------------------------------------------------------- */

/* Without a system user, asks the monitoring port of the server that we are connected to, or else
 * sees only its own account. */
static void fall_back(struct server_source *s)
{
    char address[URL_ADDRESS_SIZE];
    struct args_error error;
    struct url url;

    server_list_parse(s->connection.servers.items[0].url, &url);
    url_write_address(address, url.host, 8222);
    /* Another server of the same machine may have the monitoring port. */
    if (daemon_urls_read_http(&s->urls, address, &error) &&
        meet_http_servers(s, true) == COMMAND_DONE &&
        text_equal(json_read_text_or_null(json_array_get(s->http_servers, 0), "id"), s->id)) {
        report_notice("showing only %s; a system user sees the whole cluster", address);
    } else {
        daemon_urls_free(&s->urls);
        s->is_limited = true;
    }
}

enum command_status server_source_open(struct server_source *s,
                                       const struct server_options *options)
{
    struct args_error error;
    enum command_status status;

    *s = (struct server_source){.options = options};
    if (options->http != NULL) {
        if (!daemon_urls_read_http(&s->urls, options->http, &error))
            return report_failure(COMMAND_USAGE, "%s", error.text);
        status = meet_http_servers(s, false);
        if (status != COMMAND_DONE)
            server_source_close(s);
        return status;
    }
    status = connection_open(&s->connection, &options->common, "natter server",
                             CONNECTION_TO_REQUEST, 0);
    if (status != COMMAND_DONE)
        return status;
    if (s->connection.client.info.server_id != NULL)
        snprintf(s->id, sizeof s->id, "%s", s->connection.client.info.server_id);
    if (meet_nats_servers(s))
        return status;
    if (options->needs_system_user) {
        report_error("only users of the system account may do this; log in as one");
        server_source_close(s);
        return COMMAND_FAILED;
    }
    fall_back(s);
    return status;
}

void server_source_close(struct server_source *s)
{
    connection_close(&s->connection);
    json_decref(s->http_servers);
    s->http_servers = NULL;
    daemon_urls_free(&s->urls);
}

/* --- asking ----------------------------------------------------------------------------------- */

static void ask_over_http(struct server_source *s, const struct server_question *q, json_t *list,
                          struct daemon_failure *failure)
{

    for (size_t i = 0; i < s->urls.count; i++) {
        json_t *server = json_array_get(s->http_servers, i);
        uint64_t sent_ns = clock_now_ns();
        json_t *data;

        if (!is_wanted(s, q, server))
            continue;
        data = fetch_endpoint(s, i, q, failure);
        if (data != NULL) {
            json_array_append_new(
                list, json_pack("{s:O, s:o, s:f}", "server", server, "data", data, "rtt_ms",
                                (double)(clock_now_ns() - sent_ns) / (double)CLOCK_NS_PER_MS));
        } else if (failure->is_forbidden && s->urls.count > 1) {
            report_notice("leaving out %s: %s", s->urls.items[i].shown, failure->text);
        }
    }
}

static enum command_status report_silence(const struct server_source *s, const char *error)
{
    const struct server_options *o = s->options;

    if (*error != '\0')
        return report_failure(COMMAND_FAILED, "the server refuses the request: %s", error);
    if (s->is_limited) {
        report_error("only users of the system account see this; log in as one, name the server's "
                     "monitoring port with --http, or ask a lookup daemon: 'natter nodes'");
        return COMMAND_FAILED;
    }
    if (o->host != NULL)
        return report_failure(COMMAND_NOT_FOUND,
                              "no server is called '%s'; see 'natter server list'", o->host);
    if (o->cluster != NULL)
        return report_failure(COMMAND_NOT_FOUND, "no server belongs to a cluster called '%s'",
                              o->cluster);
    return report_failure(COMMAND_TIMED_OUT, "no server answers");
}

enum command_status server_source_ask(struct server_source *s, const struct server_question *q,
                                      json_t **answers)
{
    struct daemon_failure failure = {.text = ""};
    json_auto_t *list = json_array();
    bool is_for_any_user = strcmp(q->endpoint, "CONNZ") == 0 ||
                           strcmp(q->endpoint, "ACCSTATZ") == 0 ||
                           strcmp(q->endpoint, "TRAFFICZ") == 0;

    s->is_limited &= s->urls.count == 0; /* with a monitoring port, it holds for one question */
    if (s->urls.count > 0)
        ask_over_http(s, q, list, &failure);
    else if (!s->is_limited || is_for_any_user)
        ask_over_nats(s, q, list, &failure);
    /* The monitoring port keeps the names of clients from other machines, but a user may see its own account. */
    if (failure.is_forbidden && s->options->http == NULL && is_for_any_user) {
        s->is_limited = true;
        failure.text[0] = '\0';
        ask_over_nats(s, q, list, &failure);
    }
    if (json_array_size(list) == 0)
        return report_silence(s, failure.text);
    if (s->is_limited && q->id == NULL)
        report_notice("showing only this user's account; a system user sees all");
    if (s->urls.count == 0 && json_array_size(list) < count_expected(s, q))
        report_notice("only %zu of %zu servers answer; --timeout waits longer",
                      json_array_size(list), count_expected(s, q));
    *answers = json_incref(list);
    return COMMAND_DONE;
}

enum command_status server_source_ask_once(const struct server_options *options,
                                           const struct server_question *q, json_t **answers)
{
    struct server_question question = *q;
    struct server_source s;
    enum command_status status = server_source_open(&s, options);

    if (status != COMMAND_DONE)
        return status;
    if (q->is_for_one && options->host == NULL && s.urls.count == 0)
        question.id = s.id;
    status = server_source_ask(&s, &question, answers);
    server_source_close(&s);
    return status;
}
