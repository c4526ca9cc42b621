#include "cli/query/server_source.h"

#include "cli/base/report.h"
#include "cli/client/server_url.h"
#include "cli/query/daemon.h"
#include "lib/base/clock.h"
#include "lib/json/read.h"
#include "lib/nats/nkey.h"

#include <curl/curl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PING_SUBJECT "$SYS.REQ.SERVER.PING"
#define SUBJECT_SIZE 256
#define ANSWER_BYTES_MAX ((size_t)64 << 20) /* from one monitoring port */

#define FIELD(name) offsetof(struct server_options, name)
#define COMMON(name) offsetof(struct server_options, common.name)

static const struct args_option source_rows[] = {
    {'j', "json", NULL, ARGS_FLAG, 0, COMMON(is_json), "print JSON"},
    {'w', "wide", NULL, ARGS_FLAG, 0, COMMON(is_wide),
     "show all columns and whole values, however wide"},
    {'t', "timeout", "DURATION", ARGS_DURATION, 0, FIELD(timeout_ms),
     "limit for the answers of all servers"},
    {0, "http", "URL", ARGS_URL, 0, FIELD(http),
     "ask these monitoring ports instead: host, host:port\nor a URL; separate several with commas"},
};
const struct args_group server_source_group = ARGS_GROUP("Output and source", source_rows);

static const struct args_option filter_rows[] = {
    {0, "host", "NAME", ARGS_TEXT, 0, FIELD(host), "only this server: its name or id"},
    {0, "cluster", "NAME", ARGS_TEXT, 0, FIELD(cluster), "only servers of this cluster"},
};
const struct args_group server_filter_group = ARGS_GROUP("Filters", filter_rows);

/* --- HTTP ------------------------------------------------------------------------------------- */

static size_t append_body(char *data, size_t one, size_t size, void *arg)
{
    struct buffer *body = arg;

    (void)one;
    buffer_put(body, bytes_of(data, size));
    return body->has_failed ? 0 : size;
}

/* Sends a request. Returns NULL and sets *failure if there is no JSON object. */
static json_t *fetch(const struct server_source *s, const char *url, struct daemon_failure *failure)
{
    const struct command_common *common = &s->options->common;
    CURL *curl = curl_easy_init();
    struct buffer body;
    json_t *document = NULL;
    long http_status = 0;
    CURLcode code;

    if (curl == NULL) {
        *failure = (struct daemon_failure){.text = "out of memory", .status = COMMAND_FAILED};
        return NULL;
    }
    buffer_init(&body, ANSWER_BYTES_MAX);
    curl_easy_setopt(curl, CURLOPT_URL, url);
    curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(curl, CURLOPT_PROXY, "");
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long)s->options->timeout_ms);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, append_body);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, &body);
    daemon_trust(curl, common->tls_ca);
    code = curl_easy_perform(curl);
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &http_status);
    if (code != CURLE_OK)
        daemon_explain_curl_error(curl, code, failure);
    else if (http_status == 200)
        document = json_read(buffer_bytes(&body));
    if (code == CURLE_OK && !json_is_object(document)) {
        json_decref(document);
        document = NULL;
        failure->status = COMMAND_FAILED;
        snprintf(failure->text, sizeof failure->text,
                 "HTTP status %ld; is it the monitoring port of a server?", http_status);
        if (http_status == 400 && bytes_start_with(buffer_bytes(&body), bytes_of_str("Account ")))
            snprintf(failure->text, sizeof failure->text, "the account does not exist");
    }
    buffer_fini(&body);
    curl_easy_cleanup(curl);
    return document;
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
            daemon_url_put_argument(url, "subs", json_is_true(value) ? "detail" : NULL);
        else if (strcmp(name, "account") == 0)
            daemon_url_put_argument(url, "acc", text);
        else if (strcmp(name, "include_unused") == 0)
            daemon_url_put_argument(url, "unused", text);
        else
            daemon_url_put_argument(url, name, text);
    }
}

/* Requests /varz, /connz and so on from the <i>th URL. */
static json_t *fetch_page(const struct server_source *s, size_t i, const struct server_question *q,
                          struct daemon_failure *failure)
{
    struct buffer url;
    json_t *document = NULL;

    buffer_init(&url, SIZE_MAX);
    buffer_printf(&url, "%s/", s->urls.items[i].base);
    for (const char *letter = q->page; *letter != '\0'; letter++)
        buffer_printf(&url, "%c", *letter | 0x20);
    buffer_put_str(&url, "?");
    put_query(&url, q->options);
    buffer_put(&url, bytes_of("", 1));
    if (!url.has_failed)
        document = fetch(s, buffer_bytes(&url).data, failure);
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
static enum command_status meet_http_servers(struct server_source *s, bool is_quiet,
                                             struct daemon_failure *failure)
{
    const struct server_question varz = {.page = "VARZ"};
    size_t count = 0;

    *failure = (struct daemon_failure){.text = "", .status = COMMAND_FAILED};
    s->http_servers = json_array();
    for (size_t i = 0; i < s->urls.count; i++) {
        json_t *document = fetch_page(s, i, &varz, failure);

        json_array_append_new(s->http_servers,
                              document != NULL ? describe_server(document) : json_object());
        count += document != NULL;
        if (document == NULL && !is_quiet)
            report_error("no answer from %s: %s", s->urls.items[i].shown, failure->text);
        json_decref(document);
    }
    return count > 0 ? COMMAND_DONE : failure->status;
}

/* --- requests and filters --------------------------------------------------------------------- */

static bool is_id(const char *text)
{
    return strlen(text) == NKEY_TEXT_LEN && *text == 'N' &&
           strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567") == NKEY_TEXT_LEN;
}

static bool is_equal(const json_t *value, const char *text)
{
    return json_is_string(value) && strcmp(json_string_value(value), text) == 0;
}

/* Old servers ignore exact_match, and HTTP has no filters, so check every answer. */
static bool is_wanted(const struct server_source *s, const struct server_question *q,
                      const json_t *server)
{
    const struct server_options *o = s->options;
    const json_t *id = json_object_get(server, "id");

    if (id == NULL || (q->id != NULL && !is_equal(id, q->id)))
        return false;
    if (o->host != NULL && !is_equal(id, o->host) &&
        !is_equal(json_object_get(server, "name"), o->host))
        return false;
    return o->cluster == NULL || is_equal(json_object_get(server, "cluster"), o->cluster);
}

static void write_subject(const struct server_source *s, const struct server_question *q, char *out)
{
    const char *host = s->options->host;
    const char *id = s->is_limited                 ? "PING"
                     : q->id != NULL               ? q->id
                     : host != NULL && is_id(host) ? host
                                                   : "PING";

    if (strcmp(q->page, "ACCSTATZ") == 0)
        snprintf(out, SUBJECT_SIZE, "$SYS.REQ.ACCOUNT.PING.STATZ");
    else
        snprintf(out, SUBJECT_SIZE, "$SYS.REQ.SERVER.%s.%s", id, q->page);
}

/* The body of the request. The caller frees it. NULL if memory runs out. */
static char *write_body(const struct server_source *s, const struct server_question *q)
{
    const struct server_options *o = s->options;
    json_t *body = q->options != NULL ? json_copy((json_t *)q->options) : json_object();
    char *text;

    if (o->host != NULL && !is_id(o->host))
        json_object_set_new(body, "server_name", json_string(o->host));
    if (o->cluster != NULL)
        json_object_set_new(body, "cluster", json_string(o->cluster));
    if (o->host != NULL || o->cluster != NULL)
        json_object_set_new(body, "exact_match", json_true());
    text = json_dumps(body, JSON_COMPACT);
    json_decref(body);
    return text;
}

/* How many servers should answer. 0: unknown. */
static size_t count_expected(const struct server_source *s, const struct server_question *q)
{
    if (q->id != NULL || s->options->host != NULL)
        return 1;
    return s->options->cluster == NULL ? s->server_count : 0;
}

/* --- NATS ------------------------------------------------------------------------------------- */

/* The answers to one request. */
struct answers {
    json_t *list;
    size_t expected; /* 0: unknown */
    uint64_t sent_ns;
    uint64_t deadline_ns;
    char error[256]; /* of the first server that refuses the request */
};

static void add_answer(const struct server_source *s, const struct server_question *q,
                       struct answers *a, natsMsg *msg)
{
    double rtt_ms = (double)(clock_now_ns() - a->sent_ns) / (double)CLOCK_NS_A_MS;
    json_t *answer = json_read(bytes_of(natsMsg_GetData(msg), (size_t)natsMsg_GetDataLength(msg)));
    const char *error = json_read_text_or_null(json_object_get(answer, "error"), "description");

    if (error != NULL && *a->error == '\0')
        snprintf(a->error, sizeof a->error, "%s", error);
    json_object_set_new(answer, "rtt_ms", json_real(rtt_ms));
    if (error == NULL && is_wanted(s, q, json_object_get(answer, "server")))
        json_array_append(a->list, answer);
    json_decref(answer);
}

/* Collects answers until all have arrived, or no more are likely. */
static natsStatus collect(const struct server_source *s, const struct server_question *q,
                          struct answers *a, natsSubscription *sub)
{
    natsStatus status = NATS_OK;

    while (status == NATS_OK && (a->expected == 0 || json_array_size(a->list) < a->expected)) {
        uint64_t now_ns = clock_now_ns();
        int64_t left_ms = (int64_t)(a->deadline_ns - now_ns) / (int64_t)CLOCK_NS_A_MS;
        bool may_be_last = (a->expected == 0 || q->is_hurried) && json_array_size(a->list) > 0;
        natsMsg *msg = NULL;

        if (now_ns >= a->deadline_ns)
            return NATS_TIMEOUT;
        if (may_be_last && left_ms > SERVER_SOURCE_SILENCE_MS)
            left_ms = SERVER_SOURCE_SILENCE_MS;
        status = natsSubscription_NextMsg(&msg, sub, left_ms > 0 ? left_ms : 1);
        if (status == NATS_OK)
            add_answer(s, q, a, msg);
        natsMsg_Destroy(msg);
    }
    return status;
}

static natsStatus request(struct server_source *s, const struct server_question *q,
                          const char *subject, const char *body, struct answers *a)
{
    natsConnection *nats = s->connection.nats;
    natsInbox *inbox = NULL;
    natsSubscription *sub = NULL;
    natsStatus status = natsInbox_Create(&inbox);

    if (status == NATS_OK)
        status = natsConnection_SubscribeSync(&sub, nats, inbox);
    if (status == NATS_OK)
        status = natsSubscription_SetPendingLimits(sub, -1, -1);
    a->sent_ns = clock_now_ns();
    a->deadline_ns = a->sent_ns + (uint64_t)s->options->timeout_ms * CLOCK_NS_A_MS;
    if (status == NATS_OK)
        status = natsConnection_PublishRequestString(nats, subject, inbox, body);
    if (status == NATS_OK)
        status = collect(s, q, a, sub);
    connection_unsubscribe(&s->connection, sub);
    natsInbox_Destroy(inbox);
    return status;
}

/* Asks any server how many there are. False if this user may not ask. */
static bool meet_nats_servers(struct server_source *s)
{
    struct answers a = {.list = json_array(), .expected = 1};
    const struct server_question ping = {.page = "STATSZ"};
    const struct server_options *wanted = s->options;
    struct server_options all = {.timeout_ms = wanted->timeout_ms};
    const json_t *answer;

    s->options = &all; /* without filters */
    request(s, &ping, PING_SUBJECT, "", &a);
    s->options = wanted;
    answer = json_array_get(a.list, 0);
    s->server_count = (size_t)json_read_signed(json_object_get(answer, "statsz"), "active_servers");
    json_decref(a.list);
    return answer != NULL;
}

/* --- opening ---------------------------------------------------------------------------------- */

/* Writes the address of the connected server's monitoring port, if it is the usual one. */
static bool guess_http_address(natsConnection *nats, char out[SERVER_URL_ADDRESS_SIZE])
{
    char text[1024];
    struct server_url url;

    if (natsConnection_GetConnectedUrl(nats, text, sizeof text) != NATS_OK ||
        !server_url_parse(&url, text))
        return false;
    server_url_write_address(out, url.host, "8222");
    return true;
}

/* Another server of the same machine may have the monitoring port. */
static bool is_connected_server(const struct server_source *s, const json_t *server)
{
    char id[NKEY_TEXT_LEN + 1] = "";

    natsConnection_GetConnectedServerId(s->connection.nats, id, sizeof id);
    return is_equal(json_object_get(server, "id"), id);
}

/* Without a system user, asks the monitoring port of the server that we are connected to, or else
 * sees only its own account. */
static void fall_back(struct server_source *s)
{
    char address[SERVER_URL_ADDRESS_SIZE];
    struct daemon_failure failure;
    struct args_error error;

    if (guess_http_address(s->connection.nats, address) &&
        daemon_urls_read_http(&s->urls, address, &error) &&
        meet_http_servers(s, true, &failure) == COMMAND_DONE &&
        is_connected_server(s, json_array_get(s->http_servers, 0))) {
        report_notice("showing only %s; a system user sees the whole cluster", address);
    } else {
        daemon_urls_free(&s->urls);
        s->is_limited = true;
    }
}

static enum command_status report_no_access(void)
{
    report_error(
        "only users of the system account see this; log in as one, name the server's monitoring "
        "port with --http, or ask a lookup daemon: 'natter nodes'");
    return COMMAND_FAILED;
}

enum command_status server_source_open(struct server_source *s,
                                       const struct server_options *options)
{
    struct daemon_failure failure;
    struct args_error error;
    enum command_status status;

    *s = (struct server_source){.options = options};
    if (options->http != NULL) {
        if (!daemon_urls_read_http(&s->urls, options->http, &error)) {
            report_error("%s", error.text);
            return COMMAND_USAGE;
        }
        status = meet_http_servers(s, false, &failure);
        if (status != COMMAND_DONE)
            server_source_close(s);
        return status;
    }
    status =
        connection_open(&s->connection, &options->common,
                        &(struct connection_purpose){"natter server", CONNECTION_TO_REQUEST, 0, 0});
    if (status != COMMAND_DONE)
        return status;
    s->is_connected = true;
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
    if (s->is_connected)
        connection_close(&s->connection);
    s->is_connected = false;
    json_decref(s->http_servers);
    s->http_servers = NULL;
    daemon_urls_free(&s->urls);
}

/* --- asking ----------------------------------------------------------------------------------- */

static void ask_over_http(struct server_source *s, const struct server_question *q,
                          struct answers *a)
{
    struct daemon_failure failure = {.text = ""};

    for (size_t i = 0; i < s->urls.count; i++) {
        json_t *server = json_array_get(s->http_servers, i);
        uint64_t sent_ns = clock_now_ns();
        json_t *data;

        if (!is_wanted(s, q, server))
            continue;
        data = fetch_page(s, i, q, &failure);
        if (data != NULL) {
            json_array_append_new(
                a->list, json_pack("{s:O, s:o, s:f}", "server", server, "data", data, "rtt_ms",
                                   (double)(clock_now_ns() - sent_ns) / (double)CLOCK_NS_A_MS));
        } else {
            snprintf(a->error, sizeof a->error, "%s", failure.text);
        }
    }
}

static enum command_status report_silence(const struct server_source *s, const struct answers *a)
{
    if (*a->error != '\0') {
        report_error("the server refuses the request: %s", a->error);
        return COMMAND_FAILED;
    }
    if (s->options->host != NULL) {
        report_error("no server is called '%s'; see 'natter server list'", s->options->host);
        return COMMAND_NOT_FOUND;
    }
    if (s->options->cluster != NULL) {
        report_error("no server belongs to a cluster called '%s'", s->options->cluster);
        return COMMAND_NOT_FOUND;
    }
    report_error("no server answers");
    return COMMAND_TIMED_OUT;
}

enum command_status server_source_ask(struct server_source *s, const struct server_question *q,
                                      json_t **answers)
{
    struct answers a = {.list = json_array(), .expected = count_expected(s, q)};
    char subject[SUBJECT_SIZE];
    char *body;
    size_t count;

    if (s->is_limited && strcmp(q->page, "CONNZ") != 0 && strcmp(q->page, "ACCSTATZ") != 0 &&
        strcmp(q->page, "TRAFFICZ") != 0) {
        json_decref(a.list);
        return report_no_access();
    }
    if (s->urls.count > 0) {
        ask_over_http(s, q, &a);
    } else {
        write_subject(s, q, subject);
        body = write_body(s, q);
        if (body != NULL)
            request(s, q, subject, body, &a);
        free(body);
    }
    count = json_array_size(a.list);
    if (count == 0) {
        json_decref(a.list);
        return s->is_limited && *a.error == '\0' ? report_no_access() : report_silence(s, &a);
    }
    if (s->is_limited && q->id == NULL)
        report_notice("showing only this user's account; a system user sees all");
    if (s->urls.count == 0 && count < a.expected)
        report_notice("only %zu of %zu servers answer; --timeout waits longer", count, a.expected);
    *answers = a.list;
    return COMMAND_DONE;
}

enum command_status server_source_ask_once(const struct server_options *options,
                                           const struct server_question *q, json_t **answers)
{
    struct server_question question = *q;
    char id[NKEY_TEXT_LEN + 1] = "";
    struct server_source s;
    enum command_status status = server_source_open(&s, options);

    if (status != COMMAND_DONE)
        return status;
    if (q->is_for_one && options->host == NULL && s.urls.count == 0 &&
        natsConnection_GetConnectedServerId(s.connection.nats, id, sizeof id) == NATS_OK)
        question.id = id;
    status = server_source_ask(&s, &question, answers);
    server_source_close(&s);
    return status;
}
