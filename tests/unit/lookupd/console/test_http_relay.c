/* A request of the web UI as a conversation with a node, without sockets. */
#include "lookupd/console/relay/relay.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define INFO "INFO {\"server_id\":\"A\",\"client_id\":7}\r\n"

static struct relay relay;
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

static void begin(const char *subject)
{
    relay_fini(&relay);
    relay_init(&relay, bytes_of_str("CONNECT {}\r\n"), subject);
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
    begin("a.>");
    says(INFO "PONG\r\n");
    expect_in(&relay.to_node, "}\r\nSUB a.> 1\r\nPING\r\n");
    expect_in(&relay.out, "PONG");
}

static void sends_messages(unsigned count, size_t len)
{
    static char text[1 << 17];

    snprintf(text, sizeof text, "MSG a.b 1 %zu\r\n%*s\r\n", len, (int)len, "");
    for (unsigned i = 0; i < count; i++)
        says(text);
}

static void expect_failure(const char *text)
{
    cr_expect_eq(relay.phase, RELAY_IS_OVER);
    expect_in(&relay.out, text);
}

Test(http_relay, passes_operations_in_both_directions)
{
    begin("");
    says(INFO "-ERR 'No'\r\n");
    relay_fail(&relay, "gone");
    cr_expect_str_eq(take(&relay.to_node), "CONNECT {}\r\nPING\r\n");
    cr_expect_str_eq(
        take(&relay.out),
        "{\"node\":\"\",\"cid\":7}\n{\"line\":\"-ERR 'No'\"}\n{\"closed\":\"gone\"}\n");
}

Test(http_relay, invalid_subject_needs_no_node)
{
    begin("a\r\nPING");
    expect_failure("invalid subject");
    begin("a..b");
    expect_failure("invalid subject");
}

Test(http_relay, waits_for_tls_if_either_side_requires_it)
{
    begin("");
    says("INFO {\"tls_required\":true}\r\n");
    cr_expect_eq(relay.phase, RELAY_ENCRYPTS);
    begin("");
    relay.needs_tls = true;
    says("INFO {\"tls_available\":true}\r\n");
    cr_expect_eq(relay.phase, RELAY_ENCRYPTS);
}

Test(http_relay, info_cannot_switch_tls_off)
{
    begin("");
    relay.needs_tls = true;
    says(INFO);
    expect_failure("offers no TLS");
}

Test(http_relay, text_before_tls_fails_it)
{
    begin("");
    says("INFO {\"tls_required\":true}\r\nPONG\r\n");
    expect_failure("before TLS");
}

Test(http_relay, other_protocols_fail_it)
{
    static const char *const texts[] = {"HTTP/1.1 400 Bad Request\r\n", "\r\n", "PONG\r\n"};

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        begin("");
        says(texts[i]);
        expect_failure("not a NATS server");
    }
}

Test(http_relay, line_length_is_limited)
{
    static char line[sizeof "INFO " + RELAY_LINE_MAX + 1] = "INFO ";

    memset(line + strlen(line), 'x', RELAY_LINE_MAX + 1);
    begin("");
    says(line);
    expect_failure("too long");
}

Test(http_relay, silent_node_fails_it)
{
    begin("");
    says(INFO);
    for (int i = 0; i < RELAY_ANSWER_SECONDS; i++)
        relay_next_second(&relay);
    expect_failure("in time");
}

Test(http_relay, listener_is_disconnected_after_an_hour)
{
    listens();
    for (int i = 0; i < RELAY_LISTEN_SECONDS; i++) {
        says("PONG\r\n");
        relay_next_second(&relay);
    }
    expect_in(&relay.out, "{\"closed\":\"the one-hour limit was reached\"}\n");
}

Test(http_relay, listener_receives_messages_in_any_pieces)
{
    listens();
    for (size_t step = 1; step < 20; step++) {
        says_in_steps("MSG a.b 1 r 3\r\ntea\r\nHMSG a.c 1 22 22\r\nNATS/1.0\r\nShop: eu\r\n\r\n\r\n"
                      "PING\r\n",
                      step);
        expect_in(&relay.out, "\"MSG a.b 1 r 3\",\"base64\":\"dGVh\"");
        cr_expect_not_null(
            strstr(shown, "22 22\",\"base64\":\"TkFUUy8xLjANClNob3A6IGV1DQoNCg==\""));
        cr_expect_str_eq(take(&relay.to_node), "PONG\r\n");
    }
}

Test(http_relay, long_message_is_shown_in_part)
{
    listens();
    sends_messages(1, 100000);
    says("MSG a.next 1 0\r\n\r\n");
    expect_in(&relay.out, "MSG a.b 1 100000");
    cr_expect_not_null(strstr(shown, "a.next"));
    cr_expect_lt(strlen(shown), RELAY_KEPT_MAX / 3 * 4 + 300);
}

Test(http_relay, messages_beyond_the_limit_of_a_second_are_counted)
{
    listens();
    sends_messages(RELAY_SHOWN_PER_SEC, 1);
    relay_next_second(&relay);
    cr_expect_null(strstr(take(&relay.out), "dropped"));
    sends_messages(RELAY_SHOWN_PER_SEC + 4000, 1);
    relay_fail(&relay, "gone");
    expect_in(&relay.out, "{\"dropped\":4000}\n{\"closed\"");
    cr_expect_str_eq(take(&relay.to_node), "PING\r\n");
}

Test(http_relay, listener_learns_that_its_node_is_silent)
{
    listens();
    for (uint32_t i = 0; i < NATS_CLIENT_PINGS_MAX; i++)
        relay_next_second(&relay);
    cr_expect_eq(relay.phase, RELAY_TALKS);
    relay_next_second(&relay);
    expect_failure("stopped responding");
}

Test(http_relay, slow_listener_gets_only_the_number)
{
    listens();
    relay.is_behind = true;
    sends_messages(3, 1);
    relay_next_second(&relay);
    expect_in(&relay.out, "{\"dropped\":3}\n");
    cr_expect_null(strstr(shown, "MSG"));
}
