/* fuzz_api: any request to a lookup daemon's HTTP API, with any data from a registered server.
 *
 * Line 1 is the request: "POST /nodes/a/drain" or "/nodes?limit=1". Line 2 is the Last-Event-ID. The rest is what a
 * registered server sends. Responses must be JSON, Prometheus metrics, "OK" or an event stream, and must not fail. Each
 * event must have four lines, whatever names it contains. */
#include "lib/base/log.h"
#include "lookupd/api/api.h"
#include "tests/unit/lookupd/fixture.h"

#include <assert.h>
#include <jansson.h>
#include <stdlib.h>

#define INPUT_MAX 65536

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct bytes take_line(struct bytes *rest)
{
    const char *end = rest->len == 0 ? NULL : memchr(rest->data, '\n', rest->len);
    size_t len = end == NULL ? rest->len : (size_t)(end - rest->data);
    struct bytes line = bytes_of(rest->data, len);

    *rest = bytes_after(*rest, end == NULL ? len : len + 1);
    return line;
}

static enum http_method take_method(struct bytes *question)
{
    static const struct {
        const char *name;
        enum http_method method;
    } methods[] = {{"POST ", HTTP_POST}, {"HEAD ", HTTP_HEAD}, {"PUT ", HTTP_PUT}};

    for (size_t i = 0; i < sizeof methods / sizeof methods[0]; i++) {
        if (bytes_skip(question, methods[i].name))
            return methods[i].method;
    }
    return HTTP_GET;
}

/* Every line must be a comment or a sample. */
static void check_metrics(struct bytes text)
{
    assert(text.len > 0 && text.data[text.len - 1] == '\n');
    while (text.len > 0) {
        struct bytes line = take_line(&text);

        assert(bytes_start_with(line, bytes_of_str("# ")) ||
               bytes_start_with(line, bytes_of_str("natter_")));
    }
}

static void check_answer(const struct api_reply *reply)
{
    struct bytes body = buffer_bytes(&reply->body);
    const char *type = reply->content_type;
    json_t *value;

    assert(!reply->body.has_failed);
    assert(reply->status == 200 || reply->status == 400 || reply->status == 404 ||
           reply->status == 405 || reply->status == 501 || reply->status == 503 ||
           reply->status == 504);
    assert((reply->allow != NULL) == (reply->status == 405));
    if (strcmp(type, "application/json") == 0) {
        value = json_loadb(body.data, body.len, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, NULL);
        assert(json_is_object(value) || json_is_array(value));
        json_decref(value);
    } else if (strncmp(type, "text/plain; version", 19) == 0) {
        check_metrics(body);
    } else {
        assert(body.len == (strcmp(type, "text/plain") == 0 ? 2 : 0));
    }
}

static void check_events(void)
{
    const struct event_log *events = &fixture.registry.events;
    struct buffer out;
    struct bytes text;

    buffer_init(&out, SIZE_MAX / 2);
    for (uint64_t n = 1; n <= events->last; n++) {
        const struct event_record *record = event_log_find(events, n);

        if (record != NULL)
            api_write_event(&fixture.registry, record, &out);
    }
    api_write_reset(&fixture.registry, &out);
    for (text = buffer_bytes(&out); text.len > 0;) {
        struct bytes line;
        json_t *value;

        assert(bytes_start_with(take_line(&text), bytes_of_str("id: ")));
        assert(bytes_start_with(take_line(&text), bytes_of_str("event: ")));
        line = take_line(&text);
        value = json_loadb(line.data + 6, line.len - 6, JSON_ALLOW_NUL, NULL);
        assert(json_is_object(value));
        json_decref(value);
        assert(take_line(&text).len == 0);
    }
    buffer_fini(&out);
}

static void register_servers(struct bytes said)
{
    struct server *a = server_registers_with("a", "shop", ",\"zone\":\"east\"");
    struct server *c;

    says(a, "RS+ $G orders.eu q 2\r\nRS+ $G orders.*\r\nRS+ $G $SRV.PING.adder.1\r\n");
    server_leaves(server_registers_with("b", "farm", ",\"server_name\":\"\\u0000\\\"\\n\""));
    c = server_registers_with("c", "s\\\"h\\nop", ",\"server_name\":\"c\\\\ \\u00fc\"");
    says_bytes(c, said);
}

/* No server answers the daemon's requests, so they end after two seconds. */
static void answer_later(const struct api_facts *facts, const struct http_request *request,
                         struct api_reply *reply)
{
    struct api_later *later = reply->later;

    pass(2);
    assert(api_later_is_ready(later));
    api_answer_later(&fixture.registry, facts, request, later, reply);
    api_later_free(later);
}

static void send_request(struct bytes question, struct bytes heard)
{
    struct api_facts facts = {.http_port = 1, .has_blocked = true};
    const struct api_caller caller = {.login = LOGIN_RIGHT, .role = ROLE_OPERATOR, .name = "a"};
    struct http_request request = {.method = take_method(&question)};
    struct api_reply reply = {.status = 0};
    const char *query = question.len == 0 ? NULL : memchr(question.data, '?', question.len);

    request.path =
        bytes_of(question.data, query == NULL ? question.len : (size_t)(query - question.data));
    if (query != NULL)
        request.query = bytes_after(question, request.path.len + 1);
    if (heard.len > 0)
        request.headers[request.header_count++] =
            (struct http_header){bytes_of_str("Last-Event-ID"), heard};
    buffer_init(&reply.body, API_ANSWER_MAX);
    api_answer(&fixture.registry, &facts, &caller, &request, &reply);
    if (reply.later != NULL)
        answer_later(&facts, &request, &reply);
    if (!reply.is_relayed)
        check_answer(&reply);
    buffer_fini(&reply.body);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes rest = bytes_of((const char *)data, size);
    struct bytes question = take_line(&rest);
    struct bytes heard = take_line(&rest);

    if (size < 1 || size > INPUT_MAX)
        return 0;
    log_open(&(struct log_options){.level = LOG_ERROR});
    fixture_open();
    register_servers(rest);
    fixture.registry.directory.is_known = true; /* otherwise all answers about services are 503 */
    send_request(question, heard);
    check_events();
    fixture_check();
    fixture_close();
    return 0;
}
