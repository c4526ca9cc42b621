/* The conversation with a node, without sockets. */
#include "lookupd/visit/visit_request.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define INFO "INFO {\"server_id\":\"A\",\"version\":\"2.10.0\"}\r\n"

static struct visit visit;
static char shown[1 << 16];

/* Takes a buffer's content as text, valid until the next call. */
static const char *take(struct buffer *text)
{
    snprintf(shown, sizeof shown, "%.*s", BYTES_ARG(buffer_bytes(text)));
    buffer_take(text, text->len);
    return shown;
}

static void begin(const char *body, enum api_visit kind)
{
    const char *error = visit_request_read(bytes_of_str(body), kind, &visit);

    cr_assert_null(error, "%s", error);
}

/* Sends <text> in pieces of <step> bytes, as a node may. */
static void says_in_steps(const char *text, size_t step)
{
    size_t end = 0;

    for (size_t begin = 0; end < strlen(text);) {
        end = end + step < strlen(text) ? end + step : strlen(text);
        begin += visit_input(&visit, bytes_of(text + begin, end - begin));
    }
}

static void says(const char *text)
{
    says_in_steps(text, strlen(text));
}

static void end(void)
{
    visit_fini(&visit);
}

static void expect_refused(const char *body, enum api_visit kind, const char *error)
{
    const char *actual = visit_request_read(bytes_of_str(body), kind, &visit);

    cr_assert_not_null(actual, "%s", body);
    cr_expect_str_eq(actual, error, "%s: %s", body, actual);
}

Test(visit, publishes_after_info)
{
    begin("{\"subject\":\"a\",\"payload\":\"tea\",\"user\":\"ann\",\"password\":\"x\\\"y\"}",
          API_PUBLISH);
    says(INFO);
    take(&visit.out);
    cr_expect_not_null(
        strstr(shown, "\"user\":\"ann\",\"pass\":\"x\\\"y\"}\r\nPUB a  3\r\ntea\r\nPING\r\n"), "%s",
        shown);
    cr_expect_eq(visit.phase, VISIT_GREETED);
    says("PONG\r\n");
    cr_expect_eq(visit.phase, VISIT_DONE);
    end();
}

Test(visit, publishes_headers_and_reply)
{
    begin("{\"subject\":\"a\",\"payload\":\"tea\",\"reply\":\"b\",\"headers\":{\"Shop\":\"eu\"},"
          "\"token\":\"t\"}",
          API_PUBLISH);
    says(INFO);
    take(&visit.out);
    cr_expect_not_null(strstr(shown, "\"auth_token\":\"t\"}\r\nHPUB a b 22 25\r\nNATS/1.0\r\n"
                                     "Shop: eu\r\n\r\ntea\r\nPING\r\n"),
                       "%s", shown);
    end();
}

Test(visit, request_ends_with_the_first_reply)
{
    begin("{\"subject\":\"a\",\"reply\":\"b\",\"timeout_ms\":7}", API_REQUEST);
    says(INFO "PONG\r\n");
    cr_expect_not_null(strstr(take(&visit.out),
                              "\"no_responders\":true}\r\nSUB b 1\r\nUNSUB 1 1\r\nPUB a b 0\r\n"),
                       "%s", shown);
    cr_expect(visit.phase == VISIT_WAITS && visit.timeout_ms == 7);
    says("HMSG b 1 22 25\r\nNATS/1.0\r\nShop: eu\r\n\r\ntea\r\nMSG b 1 0\r\n\r\n");
    cr_expect_eq(visit.phase, VISIT_DONE);
    cr_expect_str_eq(take(&visit.reply),
                     "{\"subject\":\"b\",\"reply\":\"\",\"headers\":[[\"Shop\",\"eu\"]],"
                     "\"payload\":\"tea\",\"size\":3,\"truncated\":false}");
    end();
}

Test(visit, request_fails_without_responders)
{
    begin("{\"subject\":\"a\"}", API_REQUEST);
    says(INFO "HMSG b 1 16 16\r\nNATS/1.0 503\r\n\r\n\r\n");
    cr_expect_not_null(strstr(take(&visit.out), "\r\nPUB a _INBOX."), "%s", shown);
    cr_assert_eq(visit.phase, VISIT_FAILED);
    cr_expect_str_eq(visit.code, "NO_RESPONDERS");
    end();
    expect_refused("{\"subject\":\"a\",\"timeout_ms\":60001}", API_REQUEST,
                   "INVALID_ARG_TIMEOUT_MS");
}

Test(visit, refuses_requests_that_could_add_protocol_lines)
{
    expect_refused("", API_PUBLISH, "INVALID_BODY");
    expect_refused("[]", API_PUBLISH, "INVALID_BODY");
    expect_refused("{}", API_PUBLISH, "MISSING_ARG_SUBJECT");
    expect_refused("{\"subject\":7}", API_PUBLISH, "INVALID_ARG_SUBJECT");
    expect_refused("{\"subject\":\"a b\"}", API_PUBLISH, "INVALID_ARG_SUBJECT");
    expect_refused("{\"subject\":\"a\\r\\nPUB\"}", API_LISTEN, "INVALID_ARG_SUBJECT");
    expect_refused("{\"subject\":\"a.*\"}", API_PUBLISH, "INVALID_ARG_SUBJECT");
    expect_refused("{\"subject\":\"a..b\"}", API_LISTEN, "INVALID_ARG_SUBJECT");
    expect_refused("{\"subject\":\"a\",\"payload\":[]}", API_PUBLISH, "INVALID_ARG_PAYLOAD");
    expect_refused("{\"subject\":\"a\",\"reply\":\"b 1\"}", API_PUBLISH, "INVALID_ARG_REPLY");
    expect_refused("{\"subject\":\"a\",\"user\":{}}", API_PUBLISH, "INVALID_ARG_USER");
    expect_refused("{\"subject\":\"a\",\"headers\":[]}", API_PUBLISH, "INVALID_ARG_HEADERS");
    expect_refused("{\"subject\":\"a\",\"headers\":{\"a\":1}}", API_PUBLISH, "INVALID_ARG_HEADERS");
    expect_refused("{\"subject\":\"a\",\"headers\":{\"a:b\":\"\"}}", API_PUBLISH,
                   "INVALID_ARG_HEADERS");
    expect_refused("{\"subject\":\"a\",\"headers\":{\"a\":\"b\\n\"}}", API_PUBLISH,
                   "INVALID_ARG_HEADERS");
}

Test(visit, error_of_the_node_fails_it)
{
    begin("{\"subject\":\"a\"}", API_PUBLISH);
    says(INFO "-ERR 'Authorization Violation'\r\nPONG\r\n");
    cr_expect_eq(visit.phase, VISIT_FAILED);
    cr_expect_str_eq(visit.code, "REFUSED_BY_NODE");
    cr_expect_str_eq(visit.text, "Authorization Violation");
    visit_fail(&visit, "NODE_UNREACHABLE", bytes_of_str("closed"));
    cr_expect_str_eq(visit.code, "REFUSED_BY_NODE", "the first reason counts");
    end();
}

Test(visit, sends_credentials_only_with_tls_if_the_node_requires_it)
{
    begin("{\"subject\":\"a\",\"user\":\"ann\",\"password\":\"secret\"}", API_PUBLISH);
    says("INFO {\"tls_required\":true}\r\n");
    cr_expect_eq(visit.phase, VISIT_ENCRYPTS);
    cr_expect_eq(visit.out.len, 0);
    visit_greet(&visit);
    cr_expect_not_null(strstr(take(&visit.out), "secret"));
    end();
}

Test(visit, info_cannot_switch_tls_off)
{
    static const char *const texts[] = {"INFO {\"tls_required\":false}\r\n", INFO,
                                        "INFO {\"tls_available\":true}\r\n"};

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        begin("{\"subject\":\"a\",\"user\":\"ann\",\"password\":\"secret\"}", API_PUBLISH);
        visit.needs_tls = true;
        says(texts[i]);
        cr_expect_eq(visit.phase, i < 2 ? VISIT_FAILED : VISIT_ENCRYPTS, "%s", texts[i]);
        cr_expect_eq(visit.out.len, 0);
        end();
    }
}

Test(visit, text_before_tls_fails_it)
{
    begin("{\"subject\":\"a\"}", API_PUBLISH);
    says("INFO {\"tls_required\":true}\r\nPONG\r\n");
    cr_expect_eq(visit.phase, VISIT_FAILED);
    cr_expect_eq(visit.out.len, 0);
    end();
}

Test(visit, other_protocols_fail_it)
{
    static const char *const texts[] = {"SSH-2.0-x\r\n",      "HTTP/1.1 400 Bad Request\r\n",
                                        "INFO [\r\n",         INFO "MSG a\r\n",
                                        INFO "MSG a 1 x\r\n", INFO "HMSG a 1 9 3\r\n"};

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        begin("{\"subject\":\"a\"}", API_LISTEN);
        says(texts[i]);
        cr_expect_eq(visit.phase, VISIT_FAILED, "%s", texts[i]);
        end();
    }
}

Test(visit, line_length_is_limited)
{
    static char text[VISIT_LINE_MAX + 1];

    memset(text, 'x', sizeof text);
    begin("{\"subject\":\"a\"}", API_LISTEN);
    visit_input(&visit, bytes_of(text, sizeof text - 1));
    cr_expect_eq(visit.phase, VISIT_NEW);
    visit_input(&visit, bytes_of(text, sizeof text));
    cr_expect_eq(visit.phase, VISIT_FAILED);
    end();
}

/* Nodes send INFO again when their cluster changes. */
Test(visit, only_the_first_info_is_answered)
{
    begin("{\"subject\":\"a\"}", API_LISTEN);
    says("MSG a 1 1\r\ny\r\n");
    cr_expect_str_eq(take(&visit.events), "", "it has not subscribed yet");
    says(INFO "PONG\r\n");
    take(&visit.out);
    says(INFO);
    cr_expect_eq(visit.phase, VISIT_LISTENS);
    cr_expect_str_eq(take(&visit.out), "");
    end();
}

Test(visit, listener_receives_messages_in_any_pieces)
{
    static const char expected[] =
        "event: message\ndata: {\"subject\":\"a.b\",\"reply\":\"\",\"headers\":[],"
        "\"payload\":\"tea\",\"size\":3,\"truncated\":false}\n\n"
        "event: message\ndata: {\"subject\":\"a.c\",\"reply\":\"r\","
        "\"headers\":[[\"Shop\",\"eu\"],[\"X\",\"\"]],\"payload\":\"\\r\\n\",\"size\":2,"
        "\"truncated\":false}\n\n";

    for (size_t step = 1; step < 40; step++) {
        begin("{\"subject\":\"a.*\"}", API_LISTEN);
        says_in_steps(INFO "PONG\r\n+OK\r\nPING\r\nMSG a.b 1 3\r\ntea\r\n"
                           "HMSG a.c 1 r 26 28\r\nNATS/1.0\r\nShop: eu\r\nX:\r\n\r\n\r\n\r\n",
                      step);
        cr_expect_eq(visit.phase, VISIT_LISTENS);
        cr_expect_str_eq(take(&visit.events), expected);
        take(&visit.out);
        cr_expect_not_null(strstr(shown, "SUB a.* 1\r\nUNSUB 1 50\r\nPING\r\nPONG\r\n"), "%s",
                           shown);
        end();
    }
}

Test(visit, long_message_is_shown_in_part)
{
    static char text[100000];
    int len = snprintf(text, sizeof text, INFO "PONG\r\nMSG a 1 90000\r\n");

    memset(text + len, 'x', 90000);
    snprintf(text + len + 90000, sizeof text - (size_t)len - 90000, "\r\nMSG a 1 1\r\ny\r\n");
    begin("{\"subject\":\"a\"}", API_LISTEN);
    says_in_steps(text, 5000);
    take(&visit.events);
    cr_expect_not_null(strstr(shown, "xxx\",\"size\":90000,\"truncated\":true}\n\n"));
    cr_expect_not_null(strstr(shown, "\"payload\":\"y\",\"size\":1,\"truncated\":false}\n\n"));
    end();
}

static void receives(unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        says("MSG a 1 1\r\ny\r\n");
}

Test(visit, node_may_send_a_limited_number_each_second)
{
    begin("{\"subject\":\"a\"}", API_LISTEN);
    says(INFO "PONG\r\n");
    take(&visit.out);
    visit_next_second(&visit);
    cr_expect_str_eq(take(&visit.out), "");
    receives(20);
    visit_next_second(&visit);
    cr_expect_str_eq(take(&visit.out), "UNSUB 1 520\r\n");
    take(&visit.events);
    cr_expect_null(strstr(shown, "dropped"));
    receives(500);
    visit_next_second(&visit);
    cr_expect_str_eq(take(&visit.out), "SUB a 2\r\nUNSUB 2 500\r\n");
    take(&visit.events);
    cr_expect_not_null(strstr(shown, "event: dropped\ndata: {\"count\":400,\"or_more\":true}\n\n"));
    end();
}

Test(visit, node_may_send_fewer_large_messages)
{
    begin("{\"subject\":\"a\"}", API_LISTEN);
    says(INFO "PONG\r\n");
    take(&visit.out);
    visit.bytes = 3 * (UINT64_C(1) << 20);
    receives(3);
    visit_next_second(&visit);
    cr_expect_str_eq(take(&visit.out), "UNSUB 1 6\r\n");
    visit.bytes = 5 * (UINT64_C(1) << 20);
    receives(1);
    visit_next_second(&visit);
    cr_expect_str_eq(take(&visit.out), "UNSUB 1 5\r\n", "at least one");
    receives(1);
    visit_next_second(&visit);
    cr_expect_str_eq(take(&visit.out), "SUB a 2\r\nUNSUB 2 500\r\n", "small ones again");
    end();
}

Test(visit, slow_listener_gets_only_the_number)
{
    begin("{\"subject\":\"a\"}", API_LISTEN);
    says(INFO "PONG\r\n");
    visit.is_behind = true;
    receives(3);
    visit_next_second(&visit);
    cr_expect_str_eq(take(&visit.events),
                     "event: dropped\ndata: {\"count\":3,\"or_more\":false}\n\n");
    end();
}

Test(visit, empty_line_is_not_from_a_nats_server)
{
    begin("{\"subject\":\"a\",\"password\":\"secret\",\"user\":\"ann\"}", API_PUBLISH);
    says("\r\n" INFO);
    cr_expect_eq(visit.phase, VISIT_FAILED);
    cr_expect_str_empty(take(&visit.out));
    end();
}
