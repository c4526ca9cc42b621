/* Rules for all answers: paths, methods, parameters and pages. */
#include "lookupd/http/api.h"

#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/fixture.h"
#include "tests/unit/support/out_of_memory.h"

#include <criterion/criterion.h>

static void close_fixture(void)
{
    ask_fini();
    fixture_close();
}

TestSuite(api, .init = fixture_open, .fini = close_fixture);

Test(api, unknown_paths_are_404)
{
    static const char *const paths[] = {
        "/", "/nowhere", "/nodes/", "//nodes",       "/nodes/a/b", "/ping/",     "/Nodes",
        "",  "*",        "nodes",   "/nodes//drain", "/nodes/%zz", "/nodes/%00", "/nodes/a/drain/"};

    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++)
        expect_answer(paths[i], 404, "{\"message\":\"NOT_FOUND\"}");
}

Test(api, wrong_method_is_405_with_the_allowed_methods)
{
    expect_answer("POST /nodes", 405, "{\"message\":\"METHOD_NOT_ALLOWED\"}");
    cr_expect_str_eq(ask("DELETE /nodes/a")->allow, "GET, HEAD");
    cr_expect_str_eq(ask("PUT /ping")->allow, "GET, HEAD");
    cr_expect_str_eq(ask("OPTIONS /events")->allow, "GET, HEAD");
    cr_expect_str_eq(ask("WHAT /metrics")->allow, "GET, HEAD");
    expect_answer("GET /nodes/a/drain", 405, "{\"message\":\"METHOD_NOT_ALLOWED\"}");
    cr_expect_str_eq(ask("HEAD /nodes/a/drain")->allow, "POST");
    cr_expect_null(ask("GET /nodes")->allow);
}

Test(api, head_is_answered_like_get)
{
    const char *of_get;

    server_registers("a");
    of_get = text_of("%s", ask_text("GET /nodes/a"));
    cr_expect_eq(ask("HEAD /nodes")->status, 200);
    cr_expect_str_eq(ask_text("HEAD /nodes/a"), of_get);
}

Test(api, invalid_numbers_are_rejected)
{
    static const char *const bad[] = {
        "x", "-1", "1001", "", "1x", "%20", "99999999999999999999999"};

    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        expect_answer(text_of("/nodes?limit=%s", bad[i]), 400,
                      "{\"message\":\"INVALID_ARG_LIMIT\"}");
    expect_answer("/subjects?offset=-1", 400, "{\"message\":\"INVALID_ARG_OFFSET\"}");
    expect_answer("/nodes?offset=9223372036854775808", 400, "{\"message\":\"INVALID_ARG_OFFSET\"}");
    cr_expect_eq(ask("/nodes?limit=1000&offset=9223372036854775807")->status, 200);
    cr_expect_eq(ask("/nodes?limit=0")->status, 200);
}

Test(api, long_or_malformed_texts_are_rejected)
{
    char long_text[600];

    memset(long_text, 'x', sizeof long_text);
    long_text[sizeof long_text - 1] = '\0';
    expect_answer(text_of("/nodes?cluster=%s", long_text), 400,
                  "{\"message\":\"INVALID_ARG_CLUSTER\"}");
    expect_answer(text_of("/nodes?zone=%s", long_text), 400, "{\"message\":\"INVALID_ARG_ZONE\"}");
    expect_answer("/services?cluster=%4", 400, "{\"message\":\"INVALID_ARG_CLUSTER\"}");
    expect_answer("/subjects?prefix=%00", 400, "{\"message\":\"INVALID_ARG_PREFIX\"}");
}

Test(api, parameters_without_a_name_are_ignored)
{
    expect_part("/nodes?limit=7&&=", "limit", "7");
}

Test(api, pages_include_the_total)
{
    static const char *const ids[] = {"a", "b", "c", "d", "e"};

    expect_answer("/nodes", 200,
                  "{\"nodes\":[],\"tombstones\":[],\"total\":0,\"offset\":0,\"limit\":100}");
    for (size_t i = 0; i < 5; i++)
        server_registers(ids[i]);
    expect_part("/nodes?limit=2&offset=1", "total", "5");
    expect_part("/nodes?limit=2&offset=1", "offset", "1");
    expect_part("/nodes?limit=2&offset=1", "limit", "2");
    expect_part("/nodes?limit=2&offset=1", "nodes.0.id", "\"b\"");
    expect_part("/nodes?limit=2&offset=1", "nodes.1.id", "\"c\"");
    cr_expect_str_eq(part_of("/nodes?limit=2&offset=1", "nodes.2"), "nothing");
    expect_part("/nodes?offset=4", "nodes.0.id", "\"e\"");
    expect_part("/nodes?offset=5", "nodes", "[]");
    expect_part("/nodes?limit=0", "nodes", "[]");
    expect_part("/nodes?limit=0", "total", "5");
}

/* A small buffer stands for an answer beyond API_ANSWER_MAX. */
Test(api, too_large_answer_is_a_500)
{
    struct http_request request = {.path = bytes_of_str("/nodes")};
    struct api_reply reply = {.status = 0};

    server_registers("a");
    buffer_init(&reply.body, 100);
    api_answer(&fixture.registry, &facts, &ask_caller, &request, &reply);
    cr_expect_eq(reply.status, 500);
    cr_expect(bytes_equal_str(buffer_bytes(&reply.body), "{\"message\":\"ANSWER_TOO_LARGE\"}"));
    buffer_fini(&reply.body);
}

static const char *const questions[] = {
    "/nodes",
    "/nodes/a",
    "/lookup?subject=orders.eu",
    "/lookup?subject=>",
    "/subjects",
    "/subjects?prefix=$",
    "/services",
    "/services/adder",
    "/prometheus/services",
    "/v1/catalog/services",
    "/v1/health/service/adder",
    "/connect",
    "/events",
    "/metrics",
    "/info",
    "POST /nodes/a/drain",
};

Test(api, failed_allocations_become_500)
{
    says(server_registers("a"), "RS+ $G orders.eu\r\nRS+ $G orders.eu q 2\r\nRS+ $G orders.*\r\n"
                                "RS+ $G $SRV.PING.adder.1\r\nRS+ $G $SRV.PING.adder.2\r\n");
    says(server_registers("b"), "RS+ $G orders.eu q 1\r\nRS+ $G $SRV.PING.adder.2\r\n");
    pass(10); /* until the daemon knows its services, and trusts silence */
    for (size_t i = 0; i < sizeof questions / sizeof questions[0]; i++) {
        bool has_failed = true;

        for (uint32_t nth = 1; has_failed; nth++) {
            struct http_request request = {.path = bytes_of_str("/")};
            struct api_reply reply = {.status = 0};
            const char *path = strchr(questions[i], '/');
            const char *query = strchr(path, '?');

            request.method = path == questions[i] ? HTTP_GET : HTTP_POST;
            request.path = bytes_of(path, query == NULL ? strlen(path) : (size_t)(query - path));
            request.query = bytes_of_str(query == NULL ? "" : query + 1);
            buffer_init(&reply.body, API_ANSWER_MAX);
            out_of_memory_begin(nth, false);
            api_answer(&fixture.registry, &facts, &ask_caller, &request, &reply);
            has_failed = out_of_memory_end();
            cr_expect(reply.status == 200 || (has_failed && reply.status == 500), "%s: %d",
                      questions[i], reply.status);
            buffer_fini(&reply.body);
            fixture_check();
        }
    }
}
