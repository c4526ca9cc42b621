/* A request of the web page as a conversation with a node, without sockets. */
#include "lookupd/relay/relay.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define INFO "INFO {\"server_id\":\"A\",\"client_id\":7}\r\n"

static struct relay relay;
static struct http_request request;
static char shown[1 << 17];

static void end(void)
{
    relay_fini(&relay);
}

TestSuite(http_relay, .fini = end);

/* Takes a buffer's content as text, valid until the next call. */
static const char *take(struct buffer *text)
{
    snprintf(shown, sizeof shown, "%.*s", BYTES_ARG(buffer_bytes(text)));
    buffer_fini(text);
    return shown;
}

static void expect_in(struct buffer *text, const char *part)
{
    cr_expect_not_null(strstr(take(text), part), "no %s in %s", part, shown);
}

static void add_header(const char *name, const char *value)
{
    request.headers[request.header_count++] =
        (struct http_header){bytes_of_str(name), bytes_of_str(value)};
}

/* Without <body> it is a GET. */
static void begin(const char *path, const char *query, const char *body)
{
    request.method = body == NULL ? HTTP_GET : HTTP_POST;
    request.path = bytes_of_str(path);
    request.query = bytes_of_str(query);
    request.body = bytes_of_str(body == NULL ? "" : body);
    relay_fini(&relay);
    cr_assert(relay_init(&relay, &request));
}

/* Sends <text> in pieces of <step> bytes, as a node may. */
static void says_in_steps(const char *text, size_t step)
{
    size_t len = strlen(text);

    for (size_t from = 0, to = 0; to < len;) {
        to = to + step < len ? to + step : len;
        from += relay_input(&relay, bytes_of(text + from, to - from));
    }
}

static void says(const char *text)
{
    says_in_steps(text, strlen(text));
}

static void listens(void)
{
    begin("/subscribe", "subject=a.%3E", NULL);
    says(INFO "PONG\r\n");
    expect_in(&relay.session.to_broker, "}\r\nSUB a.> 1\r\nPING\r\nUNSUB 1 50\r\n");
    expect_in(&relay.session.out, "Natter-Cid: 7\r\n");
}

static void sends_messages(unsigned count, size_t len)
{
    static char text[1 << 17];

    snprintf(text, sizeof text, "MSG a.b 1 %zu\r\n%*s\r\n", len, (int)len, "");
    for (unsigned i = 0; i < count; i++)
        says(text);
}

static void expect_failure(const char *status, const char *text)
{
    cr_expect_eq(relay.phase, RELAY_IS_OVER);
    expect_in(&relay.session.out, text);
    cr_expect(strncmp(shown + strlen("HTTP/1.1 "), status, 3) == 0, "%s", shown);
}

Test(http_relay, publishes_with_the_credentials_for_the_node)
{
    add_header("Nats-Authorization", "Basic YW5uOnNlc2FtZQ==");
    add_header("Nats-Header-Shop", "eu");
    begin("/publish/a", "", "tea");
    says(INFO);
    expect_in(&relay.session.to_broker, "\"user\":\"ann\",\"pass\":\"sesame\"");
    cr_expect(strstr(shown, "CONNECT {\"name\":\"natter-lookupd\",") == shown);
    says("PONG\r\n");
    expect_in(&relay.session.to_broker, "HPUB a 22 25\r\nNATS/1.0\r\nShop: eu\r\n\r\ntea\r\n");
    says("PONG\r\n");
    expect_in(&relay.session.out, "HTTP/1.1 204 ");
    cr_expect_eq(relay.phase, RELAY_IS_OVER);
}

Test(http_relay, login_at_the_daemon_never_reaches_the_node)
{
    add_header("Authorization", "Bearer secret");
    add_header("Cookie", "token=secret");
    begin("/publish/a", "", "tea");
    cr_expect_null(strstr(take(&relay.session.to_broker), "secret"), "%s", shown);
}

Test(http_relay, invalid_requests_need_no_node)
{
    begin("/publish/a%0D%0APING", "", "");
    expect_failure("400", "invalid subject");
    begin("/subscribe", "subject=a&subject=b", NULL);
    expect_failure("400", "one subject");
}

Test(http_relay, refused_login_is_no_401)
{
    begin("/publish/a", "", "tea");
    says(INFO "-ERR 'Authorization Violation'\r\n");
    relay_fail(&relay, 502, "the node closed the connection");
    expect_failure("403", "Authorization Violation");
}

Test(http_relay, waits_for_tls_if_either_side_requires_it)
{
    begin("/publish/a", "", "tea");
    says("INFO {\"tls_required\":true}\r\n");
    cr_expect_eq(relay.phase, RELAY_ENCRYPTS);
    begin("/publish/a", "", "tea");
    relay.needs_tls = true;
    says("INFO {\"tls_available\":true}\r\n");
    cr_expect_eq(relay.phase, RELAY_ENCRYPTS);
}

Test(http_relay, info_cannot_switch_tls_off)
{
    begin("/publish/a", "", "tea");
    relay.needs_tls = true;
    says(INFO);
    expect_failure("502", "offers no TLS");
}

Test(http_relay, text_before_tls_fails_it)
{
    begin("/publish/a", "", "tea");
    says("INFO {\"tls_required\":true}\r\nPONG\r\n");
    expect_failure("502", "before TLS");
}

Test(http_relay, other_protocols_fail_it)
{
    static const char *const texts[] = {"HTTP/1.1 400 Bad Request\r\n", "\r\n", "PONG\r\n"};

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        begin("/publish/a", "", "tea");
        says(texts[i]);
        expect_failure("502", "no NATS server");
    }
}

Test(http_relay, line_length_is_limited)
{
    static char line[RELAY_LINE_MAX + 2];

    memset(line, 'x', sizeof line - 1);
    begin("/publish/a", "", "tea");
    says(line);
    expect_failure("502", "too long");
}

Test(http_relay, silent_node_fails_it)
{
    begin("/publish/a", "", "tea");
    says(INFO);
    for (int i = 0; i < RELAY_ANSWER_SECONDS; i++)
        relay_next_second(&relay);
    expect_failure("502", "in time");
}

Test(http_relay, listener_is_disconnected_after_an_hour)
{
    listens();
    for (int i = 0; i < RELAY_LISTEN_SECONDS; i++)
        relay_next_second(&relay);
    expect_in(&relay.session.out, "{\"event\":\"closed\",\"reason\":\"an hour is over\"}\n");
}

Test(http_relay, listener_receives_messages_in_any_pieces)
{
    listens();
    for (size_t step = 1; step < 20; step++) {
        says_in_steps("MSG a.b 1 r 3\r\ntea\r\nHMSG a.c 1 22 22\r\nNATS/1.0\r\nShop: eu\r\n\r\n\r\n"
                      "PING\r\n",
                      step);
        expect_in(&relay.session.out, "\"subject\":\"a.b\",\"data\":\"tea\",\"reply\":\"r\"");
        cr_expect_not_null(strstr(shown, "\"data\":\"\",\"headers\":{\"Shop\":\"eu\"}"));
        cr_expect_str_eq(take(&relay.session.to_broker), "PONG\r\n");
    }
}

Test(http_relay, long_message_is_shown_in_part)
{
    listens();
    sends_messages(1, 100000);
    says("MSG a.next 1 0\r\n\r\n");
    expect_in(&relay.session.out, "\"headers\":{\"Natter-Size\":\"100000\"}");
    cr_expect_not_null(strstr(shown, "a.next"));
    cr_expect_lt(strlen(shown), RELAY_KEPT_MAX + 300);
}

Test(http_relay, node_may_send_a_limited_number_each_second)
{
    listens();
    sends_messages(10, 1);
    relay_next_second(&relay);
    expect_in(&relay.session.to_broker, "UNSUB 1 510\r\n");
    cr_expect_null(strstr(take(&relay.session.out), "dropped"));
    sends_messages(500, 1);
    relay_next_second(&relay);
    expect_in(&relay.session.out, "{\"event\":\"dropped\",\"count\":400,\"or_more\":true}\n");
    expect_in(&relay.session.to_broker, "SUB a.> 2\r\nUNSUB 2 500\r\n");
}

Test(http_relay, subscription_that_ended_before_its_maximum_was_raised_begins_again)
{
    listens();
    sends_messages(10, 1);
    relay_next_second(&relay);
    sends_messages(RELAY_FIRST_SECOND - 10, 1);
    relay_next_second(&relay);
    expect_in(&relay.session.to_broker, "UNSUB 1\r\nSUB a.> 2\r\n");
}

Test(http_relay, node_may_send_fewer_large_messages)
{
    listens();
    sends_messages(1, 65536);
    relay_next_second(&relay);
    expect_in(&relay.session.to_broker, "UNSUB 1 65\r\n");
}

Test(http_relay, slow_listener_gets_only_the_number)
{
    listens();
    relay.is_behind = true;
    sends_messages(3, 1);
    relay_next_second(&relay);
    expect_in(&relay.session.out, "{\"event\":\"dropped\",\"count\":3,\"or_more\":false}\n");
    cr_expect_null(strstr(shown, "subject"));
}
