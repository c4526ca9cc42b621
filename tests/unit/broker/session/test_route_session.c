#include "tests/unit/broker/fake_route.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "node/broker/cluster/membership.h"
#include "node/broker/session/turn.h"

#include <criterion/criterion.h>

/* The protocol on a route: handshake, order of operations, and invalid input. */

static void one_shard(void)
{
    cluster_open(1);
}

static void with_credentials(void)
{
    fixture_open(1);
    cluster_options(&fixture.options);
    fixture.options.cluster_user = (char *)(uintptr_t)"u";
    fixture.options.cluster_password = (char *)(uintptr_t)"secret";
    cluster_begin();
}

TestSuite(route_session, .init = one_shard, .fini = fixture_close);
TestSuite(route_credentials, .init = with_credentials, .fini = fixture_close);

/* Sends it on a new connection. Returns why the node has closed it. */
static enum status status_after(const char *text)
{
    struct fake_route *b = fake_route_connects("b");

    fake_route_say(b, text);
    return fake_route_status(b);
}

static const char *answer_to(const char *text)
{
    struct fake_route *b = fake_route_connects("b");

    fake_route_heard(b);
    fake_route_say(b, text);
    return fake_route_heard(b);
}

static bool wants(const char *subject)
{
    bool is_wanted;
    struct client *a = join_saying(
        0, "{\"verbose\":false,\"headers\":true,\"no_responders\":true,\"protocol\":1}");

    heard(a);
    sayf(a, "SUB in 1\r\nPUB %s in 0\r\n\r\n", subject);
    is_wanted = count_of(heard(a), "NATS/1.0 503") == 0;
    leave(a);
    return is_wanted;
}

/* --- accepted routes -------------------------------------------------------------------------- */

Test(route_session, info_is_sent_at_once)
{
    struct fake_route *b = fake_route_connects("b");
    const char *text = fake_route_heard(b);

    cr_expect_eq(count_of(text, "INFO {"), 1);
    cr_expect_eq(count_of(text, "\"server_id\":\"id-m\""), 1);
    cr_expect_eq(count_of(text, "\r\n"), 1, "and nothing else");
}

Test(route_session, connect_then_info_registers_the_route)
{
    struct fake_route *b = fake_route_connects("b");

    fake_route_say(b, connect_of(b));
    cr_expect_not(b->route->link.is_registered);
    fake_route_say(b, info_of(b));
    cr_expect(b->route->link.is_registered);
    cr_expect_eq(test_cluster.registered_count, 1);
}

/* nats-server 2.9 sends both at once, before it has read our INFO. The network may deliver
 * single bytes. */
Test(route_session, connect_and_info_may_arrive_in_pieces)
{
    for (int pieces = WHOLE; pieces <= BYTE_BY_BYTE; pieces++) {
        struct fake_route *b = fake_route_connects("b");

        fixture.pieces = (enum fixture_pieces)pieces;
        fake_route_sayf(b, "%s%sRS+ $G foo\r\n", connect_of(b), info_of(b));
        cr_expect(b->route->link.is_registered);
        cr_expect(wants("foo"));
        fake_route_leaves(b);
        cr_expect_not(wants("foo"));
    }
}

Test(route_session, info_before_connect_is_rejected)
{
    struct fake_route *b = fake_route_connects("b");

    fake_route_heard(b);
    fake_route_say(b, info_of(b));
    cr_expect_eq(fake_route_status(b), STATUS_PROTOCOL_ORDER);
    cr_expect_eq(test_cluster.registered_count, 0);
}

Test(route_session, interest_and_messages_before_the_handshake_are_rejected)
{
    struct fake_route *b = fake_route_connects("b");

    cr_expect_eq(status_after("RS+ $G foo\r\n"), STATUS_PROTOCOL_ORDER);
    cr_expect_eq(status_after("RS- $G foo\r\n"), STATUS_PROTOCOL_ORDER);
    cr_expect_eq(status_after("RMSG $G foo 2\r\nhi\r\n"), STATUS_PROTOCOL_ORDER);
    cr_expect_eq(status_after("HMSG $G foo 12 14\r\nNATS/1.0\r\n\r\nhi\r\n"),
                 STATUS_PROTOCOL_ORDER);
    fake_route_say(b, connect_of(b));
    fake_route_say(b, "RS+ $G foo\r\n");
    cr_expect_eq(fake_route_status(b), STATUS_PROTOCOL_ORDER, "CONNECT alone is not enough");
    cr_expect_not(wants("foo"));
}

Test(route_session, ping_is_answered_before_the_handshake)
{
    cr_expect_str_eq(answer_to("PING\r\n"), "PONG\r\n");
}

Test(route_session, second_connect_is_rejected)
{
    struct fake_route *b = fake_route_connects("b");

    fake_route_say(b, connect_of(b));
    fake_route_say(b, connect_of(b));
    cr_expect_eq(fake_route_status(b), STATUS_PROTOCOL_ORDER);
}

Test(route_session, client_is_told_that_this_is_the_wrong_port)
{
    cr_expect_str_eq(answer_to("CONNECT {\"lang\":\"go\",\"verbose\":false}\r\nPING\r\n"),
                     "-ERR 'attempted to connect to route port'\r\n");
    cr_expect_eq(status_after("CONNECT {\"lang\":\"go\"}\r\n"), STATUS_WRONG_PORT);
}

Test(route_session, client_operations_are_unknown)
{
    cr_expect_eq(status_after("SUB foo 1\r\n"), STATUS_UNKNOWN_OPERATION);
    cr_expect_eq(status_after("PUB foo 2\r\nhi\r\n"), STATUS_UNKNOWN_OPERATION);
    cr_expect_eq(status_after("GET / HTTP/1.1\r\n\r\n"), STATUS_UNKNOWN_OPERATION);
}

Test(route_session, silent_connection_is_closed_after_the_timeout)
{
    struct fake_route *silent = fake_route_connects("b");
    struct fake_route *half = fake_route_connects("c");

    fake_route_heard(silent);
    fake_route_say(half, connect_of(half));
    pass(1.9);
    cr_expect_eq(fake_route_status(silent), STATUS_OK);
    pass(0.2);
    cr_expect_eq(fake_route_status(silent), STATUS_AUTH_TIMEOUT);
    cr_expect_eq(fake_route_status(half), STATUS_AUTH_TIMEOUT);
    cr_expect_str_eq(fake_route_heard(silent), "-ERR 'Authentication Timeout'\r\n");
}

Test(route_session, timeout_starts_after_the_tls_handshake)
{
    struct fake_route *silent;

    fixture.has_handshake = true;
    silent = fake_route_connects("b");
    pass(60);
    cr_expect_eq(fake_route_status(silent), STATUS_OK);
    membership_await_greeting(silent->route);
    pass(1.9);
    cr_expect_eq(fake_route_status(silent), STATUS_OK);
    pass(0.2);
    cr_expect_eq(fake_route_status(silent), STATUS_AUTH_TIMEOUT);
}

/* Incomplete input is kept, perhaps for thousands of connections. */
Test(route_session, unauthenticated_input_is_limited)
{
    static char line[8192];
    struct fake_route *b = fake_route_connects("b");

    cr_expect_eq(status_after("RMSG $G foo 5000\r\nhello"), STATUS_PAYLOAD_TOO_LARGE);
    memset(line, 'x', sizeof line - 1);
    memcpy(line, "CONNECT {", 9);
    cr_expect_eq(status_after(line), STATUS_LINE_TOO_LONG);
    fake_route_say(b, connect_of(b));
    memcpy(line, "INFO {\"\"", 8);
    fake_route_say(b, line);
    cr_expect_eq(fake_route_status(b), STATUS_OK, "INFO may be long");
    b = fake_route_dials_in("c");
    fake_route_say(b, "RMSG $G foo 5000\r\nhello");
    cr_expect_eq(fake_route_status(b), STATUS_OK);
}

Test(route_session, unauthenticated_peer_that_reads_nothing_is_closed)
{
    static char pings[6 * 12000 + 1];
    struct fake_route *b = fake_route_connects("b");

    for (size_t i = 0; i + 6 < sizeof pings; i += 6)
        memcpy(pings + i, "PING\r\n", 6);
    fake_route_takes(b, 0);
    fake_route_say(b, pings);
    cr_expect_eq(fake_route_status(b), STATUS_SLOW_PENDING);
}

Test(route_session, oldest_of_too_many_unauthenticated_peers_is_closed)
{
    struct fake_route *member = fake_route_dials_in("a");
    struct fake_route *first = fake_route_connects("b");
    struct fake_route *second = fake_route_connects("c");

    for (int i = 2; i < LINK_UNAUTHENTICATED_MAX; i++)
        fake_route_connects("d");
    cr_expect_eq(fake_route_status(first), STATUS_OK);
    fake_route_introduces_itself(fake_route_connects("e"));
    cr_expect_eq(fake_route_status(first), STATUS_TOO_MANY_CONNECTIONS);
    cr_expect_eq(fake_route_status(second), STATUS_OK);
    cr_expect_eq(fake_route_status(member), STATUS_OK);
    cr_expect_eq(test_cluster.registered_count, 2);
}

Test(route_session, address_with_very_many_connections_does_not_keep_out_others)
{
    struct fake_route *other = fake_route_connects("b");
    struct fake_route *first = fake_route_connects("c");

    other->route->peer.network = 1;
    for (int i = 1; i < LINK_UNAUTHENTICATED_MAX; i++)
        fake_route_connects("d");
    cr_expect_eq(fake_route_status(first), STATUS_TOO_MANY_CONNECTIONS);
    cr_expect_eq(fake_route_status(other), STATUS_OK);
}

Test(route_session, registered_route_outlives_the_timeout)
{
    struct fake_route *b = fake_route_dials_in("b");

    pass(2.2);
    cr_expect_eq(fake_route_status(b), STATUS_OK);
}

Test(route_session, info_must_be_valid_and_contain_an_id)
{
    const char *wrong[] = {"",
                           "x",
                           "[]",
                           "{",
                           "{\"port\":\"x\"}",
                           "{}",
                           "null",
                           "{\"server_id\":\"\"}",
                           "{\"server_id\":7}",
                           "{\"server_id\":\"i\xff\"}"};

    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        struct fake_route *b = fake_route_connects("b");

        fake_route_say(b, connect_of(b));
        fake_route_sayf(b, "INFO %s\r\n", wrong[i]);
        cr_expect(fake_route_is_cut(b), "INFO %s", wrong[i]);
    }
    cr_expect_eq(test_cluster.registered_count, 0);
}

Test(route_session, unknown_members_of_info_and_connect_are_ignored)
{
    struct fake_route *b = fake_route_connects("b");

    b->connect = ",\"import\":{\"allow\":[\"a\"]},\"lnoc\":false,\"whatever\":[{}]";
    b->more = ",\"route_pool_size\":3,\"compression\":\"accept\",\"gossip_mode\":1,\"proto\":3,"
              "\"whatever\":{\"a\":[1,2]}";
    fake_route_introduces_itself(b);
    cr_expect(b->route->link.is_registered);
}

/* A route for a single account. nats-servers with route pools try to open one, and stop after
 * this answer. */
Test(route_session, route_for_a_single_account_is_rejected)
{
    struct fake_route *main_one = fake_route_dials_in("b");
    struct fake_route *b = fake_route_connects("b");

    fake_route_heard(b);
    b->more = ",\"route_account\":\"$SYS\",\"route_pool_size\":3";
    fake_route_introduces_itself(b);
    cr_expect(fake_route_is_cut(b));
    cr_expect_str_eq(fake_route_heard(b),
                     "-ERR 'Not possible to have a dedicated route for account "
                     "\"$SYS\" between those servers'\r\n");
    pass(2.2);
    cr_expect_eq(fake_route_status(main_one), STATUS_OK);
}

static bool is_logged(const char *event)
{
    const struct log_window *window = NULL;

    while ((window = log_window_next(window)) != NULL && strcmp(window->event, event) != 0)
        ;
    return window != NULL;
}

/* A nats-server refuses such a route itself once it has read this node's INFO. */
Test(route_session, end_of_a_route_for_a_single_account_is_no_warning)
{
    cr_expect_eq(status_after("-ERR 'Not possible to have a dedicated route for account \"$SYS\" "
                              "between those servers'\r\n"),
                 STATUS_DUPLICATE_ROUTE);
    cr_expect_not(is_logged("route.error"));
    cr_expect_eq(status_after("-ERR 'Something else'\r\n"), STATUS_PEER_ERROR);
    cr_expect(is_logged("route.error"));
}

/* --- dialled routes --------------------------------------------------------------------------- */

static void with_a_seed(void)
{
    fixture_open(1);
    cluster_options(&fixture.options);
    fixture.options.cluster_user = fixture.options.cluster_password = (char *)(uintptr_t)"";
    name_seed("10.0.0.2", 6222);
    cluster_begin();
}

Test(route_dialled, sends_connect_first_and_needs_only_info, .init = with_a_seed,
     .fini = fixture_close)
{
    struct fake_route *b;
    const char *text;

    cr_expect_str_eq(asked_to_dial(), "10.0.0.2:6222");
    b = fake_route_is_reached("b");
    text = fake_route_heard(b);
    cr_expect_eq(strncmp(text, "CONNECT {", 9), 0, "%s", text);
    cr_expect_eq(count_of(text, "\r\nINFO {"), 1);
    cr_expect_eq(count_of(text, "\"lang\""), 0, "it is no client");
    cr_expect_eq(count_of(text, "\"verbose\":true"), 0);
    cr_expect_eq(count_of(text, "\"name\":\"id-m\""), 1);
    cr_expect_eq(count_of(text, "\"cluster\":\"east\""), 2, "in both accounts");
    cr_expect_eq(count_of(text, "\"user\""), 0, "nobody asked for one");
    fake_route_say(b, info_of(b));
    cr_expect(b->route->link.is_registered);
}

Test(route_dialled, rejects_connect, .init = with_a_seed, .fini = fixture_close)
{
    struct fake_route *b = fake_route_is_reached("b");

    fake_route_say(b, connect_of(b));
    cr_expect_eq(fake_route_status(b), STATUS_PROTOCOL_ORDER);
}

Test(route_dialled, is_dialled_again_after_a_failed_handshake, .init = with_a_seed,
     .fini = fixture_close)
{
    struct fake_route *b = fake_route_is_reached("b");

    cr_expect_str_eq(asked_to_dial(), "");
    fake_route_say(b, "-ERR 'Authorization Violation'\r\n");
    cr_expect_eq(fake_route_status(b), STATUS_PEER_ERROR);
    pass(1);
    cr_expect_str_eq(asked_to_dial(), "10.0.0.2:6222");
}

/* --- credentials ------------------------------------------------------------------------------ */

Test(route_credentials, correct_ones_are_accepted)
{
    struct fake_route *b = fake_route_connects("b");

    b->connect = ",\"user\":\"u\",\"pass\":\"secret\"";
    fake_route_introduces_itself(b);
    cr_expect(b->route->link.is_registered);
}

Test(route_credentials, all_others_are_rejected)
{
    const char *wrong[] = {"",
                           ",\"user\":\"u\"",
                           ",\"pass\":\"secret\"",
                           ",\"user\":\"u\",\"pass\":\"secre\"",
                           ",\"user\":\"u\",\"pass\":\"secrets\"",
                           ",\"user\":\"v\",\"pass\":\"secret\"",
                           ",\"user\":\"\",\"pass\":\"\"",
                           ",\"user\":\"u\",\"auth_token\":\"secret\""};

    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        struct fake_route *b = fake_route_connects("b");

        fake_route_heard(b);
        b->connect = wrong[i];
        fake_route_introduces_itself(b);
        cr_expect_eq(fake_route_status(b), STATUS_NOT_AUTHORIZED, "%s", wrong[i]);
        cr_expect_str_eq(fake_route_heard(b), "-ERR 'Authorization Violation'\r\n");
    }
}

Test(route_credentials, info_says_auth_required)
{
    cr_expect_eq(count_of(fake_route_heard(fake_route_connects("b")), "\"auth_required\":true"), 1);
}

Test(route_credentials, are_sent_when_dialling)
{
    struct fake_route *b = fake_route_connects("b");
    const char *text;

    b->connect = ",\"user\":\"u\",\"pass\":\"secret\"";
    fake_route_introduces_itself(b);
    fake_route_say(b, gossip_about("c"));
    pass(0.2);
    text = fake_route_heard(fake_route_is_reached("c"));
    cr_expect_eq(count_of(text, "\"user\":\"u\",\"pass\":\"secret\""), 1, "%s", text);
}

static void use_passwords(const char *passwords)
{
    fixture.options.cluster_password = (char *)(uintptr_t)passwords;
    turn_set_options(fixture.shards[0], &fixture.options);
}

Test(route_credentials, any_of_several_passwords_is_accepted)
{
    const char *right[] = {",\"user\":\"u\",\"pass\":\"new\"", ",\"user\":\"u\",\"pass\":\"old\""};

    use_passwords("new\nold");
    for (size_t i = 0; i < 2; i++) {
        struct fake_route *b = fake_route_connects(i == 0 ? "b" : "c");

        b->connect = right[i];
        fake_route_introduces_itself(b);
        cr_expect(b->route->link.is_registered, "%s", right[i]);
    }
}

Test(route_credentials, route_stays_open_when_its_password_is_removed)
{
    struct fake_route *b = fake_route_connects("b");

    b->connect = ",\"user\":\"u\",\"pass\":\"secret\"";
    fake_route_introduces_itself(b);
    use_passwords("new\nsecret");
    use_passwords("new");
    cr_expect_eq(fake_route_status(b), STATUS_OK);
}

/* Dials <name> and returns the password that the node sends. */
static const char *password_sent_to(const char *name, struct fake_route **route)
{
    static const char *const passwords[] = {"new", "old"};
    const char *text;

    *route = fake_route_is_reached(name);
    text = fake_route_heard(*route);
    for (size_t i = 0; i < 2; i++) {
        if (strstr(text, passwords[i]) != NULL)
            return passwords[i];
    }
    return text;
}

static void with_two_passwords(void)
{
    fixture_open(1);
    cluster_options(&fixture.options);
    fixture.options.cluster_user = (char *)(uintptr_t)"u";
    fixture.options.cluster_password = (char *)(uintptr_t)"new\nold";
    name_seed("10.0.0.2", 6222);
    cluster_begin();
}

/* natter nodes send INFO before they check the password, and nats-servers and lookup daemons afterwards. */
Test(route_dialled, refused_password_is_followed_by_the_next, .init = with_two_passwords,
     .fini = fixture_close)
{
    struct fake_route *b;

    for (int i = 0; i < 2; i++) {
        cr_expect_str_eq(password_sent_to("b", &b), "new");
        if (i == 1)
            fake_route_say(b, info_of(b));
        fake_route_say(b, "-ERR 'Authorization Violation'\r\n");
        fake_route_leaves(b);
        pass(1);
        cr_expect_str_eq(password_sent_to("b", &b), "old");
        fake_route_say(b, info_of(b));
        pass(2);
        cr_expect(b->route->link.is_registered);
        fake_route_leaves(b);
        pass(1);
    }
}

/* --- registered routes ------------------------------------------------------------------------ */

Test(route_session, ping_is_answered_and_pong_is_not)
{
    struct fake_route *b = fake_route_dials_in("b");

    fake_route_say(b, "PING\r\nPONG\r\nPING\r\n+OK\r\n");
    cr_expect_str_eq(fake_route_heard(b), "PONG\r\nPONG\r\n");
}

/* A nats-server that does not accept a subscription keeps the route, too. */
Test(route_session, err_from_the_other_side_does_not_close_the_route)
{
    struct fake_route *b = fake_route_dials_in("b");

    fake_route_say(b, "RS+ $G foo\r\n-ERR 'Invalid Subscription'\r\n");
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    cr_expect_str_eq(fake_route_heard(b), "", "there is no answer");
    cr_expect(wants("foo"));
}

Test(route_session, gateway_operations_are_ignored)
{
    struct fake_route *b = fake_route_dials_in("b");

    fake_route_say(b, "A+ $G\r\nA- $G\r\n");
    cr_expect_eq(fake_route_status(b), STATUS_OK);
}

Test(route_session, old_server_leaves_out_where_the_end_of_interest_comes_from)
{
    struct fake_route *b = fake_route_dials_in("b");

    fake_route_say(b, "LS+ edge $G foo\r\nLS+ edge $G bar q 2\r\n");
    cr_expect(wants("foo") && wants("bar"));
    fake_route_say(b, "LS-  $G foo\r\nLS-  $G bar q\r\n");
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    cr_expect(!wants("foo") && !wants("bar"));
}

Test(route_session, invalid_input_closes_only_this_route)
{
    const char *wrong[] = {"RS+ $G\r\n",
                           "RS+ $G foo q\r\n",
                           "RS+ $G foo q 1 2\r\n",
                           "RS+ $G foo q x\r\n",
                           "RS- $G\r\n",
                           "RS- $G foo q 1\r\n",
                           "RMSG $G 2\r\nhi\r\n",
                           "RMSG $G foo a b c 2\r\nhi\r\n",
                           "RMSG $G foo 2\r\nhi!\r\n",
                           "RMSG $G foo -2\r\nhi\r\n",
                           "RMSG $G foo 99999999999\r\n",
                           "HMSG $G foo 15 14\r\nNATS/1.0\r\n\r\nhi\r\n",
                           "MSG foo 1 2\r\nhi\r\n",
                           "\r\n\r\n",
                           "\x16\x03\x01\x02\r\n"};
    struct fake_route *c = fake_route_dials_in("c");

    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        struct fake_route *b = fake_route_dials_in("b");

        fake_route_say(b, wrong[i]);
        cr_expect(fake_route_is_cut(b), "%s", wrong[i]);
    }
    cr_expect_eq(fake_route_status(c), STATUS_OK);
    cr_expect_eq(test_cluster.registered_count, 1);
}

Test(route_session, input_after_an_error_is_ignored)
{
    struct fake_route *b = fake_route_dials_in("b");
    struct client *a = join(0);

    say(a, "SUB foo 1\r\n");
    fake_route_say(b, "RS+ $G bar x\r\nRMSG $G foo 2\r\nhi\r\nRS+ $G bar\r\n");
    cr_expect_eq(count_of(heard(a), "MSG"), 0);
    cr_expect_not(wants("bar"));
}

Test(route_session, input_before_an_error_is_processed)
{
    struct fake_route *b = fake_route_dials_in("b");
    struct client *a = join(0);

    say(a, "SUB foo 1\r\n");
    fake_route_say(b, "RMSG $G foo 2\r\nhi\r\nNONSENSE\r\n");
    cr_expect_eq(count_of(heard(a), "MSG foo 1 2\r\nhi\r\n"), 1);
}

/* --- limits ----------------------------------------------------------------------------------- */

Test(route_session, lines_may_be_longer_than_those_of_clients)
{
    struct fake_route *b = fake_route_dials_in("b");
    struct client *a = join(0);

    say(a, "SUB foo 1\r\nSUB foo q 2\r\n");
    fake_route_sayf(b, "RMSG $G foo | %s q 2\r\nhi\r\n", large('p', 60000));
    cr_expect_eq(count_of(heard(a), "hi\r\n"), 2);
}

/* Whether the route ignores <text>, whole or in pieces, counts it, and delivers the next message. */
static bool ignores(const char *text)
{
    struct fake_route *b = fake_route_dials_in("b");
    struct client *a = join(0);
    bool is_right;

    say(a, "SUB foo 1\r\nSUB foo q 2\r\nSUB next 3\r\n");
    for (size_t at = 0, len = strlen(text); at < len; at += 50000)
        fake_route_sayf(b, "%.50000s", text + at);
    is_right = b->route != NULL && b->route->link.dropped == 1;
    fake_route_sayf(b, "%sRMSG $G next 2\r\nhi\r\n", text);
    is_right = is_right && b->route->link.dropped == 2;
    is_right = is_right && strcmp(heard(a), "MSG next 3 2\r\nhi\r\n") == 0;
    leave(a);
    fake_route_leaves(b);
    return is_right;
}

Test(route_session, too_long_lines_do_not_close_the_route)
{
    const char *name = large('p', LINK_LINE_MAX + 100);

    cr_expect(ignores(text_of("RMSG $G foo | q %s 12\r\nRMSG $G foo \r\n", name)));
    cr_expect(ignores(text_of("HMSG $G foo %s 12 14\r\nNATS/1.0\r\n\r\nhi\r\n", name)));
    cr_expect(ignores(text_of("RS+ $G %s\r\n", name)));
    cr_expect(ignores(text_of("RS- $G foo %s\r\n", name)));
}

/* The broker stores these lengths in 16 bits. */
Test(route_session, names_are_limited_to_64_kib)
{
    const char *word = large('w', 65536);
    const char *lines[] = {text_of("RS+ $G %s\r\n", word),
                           text_of("RS+ $G foo %s 1\r\n", word),
                           text_of("RS- $G foo %s\r\n", word),
                           text_of("RMSG $G %s 2\r\nhi\r\n", word),
                           text_of("RMSG $G foo %s 2\r\nhi\r\n", word),
                           text_of("HMSG $G foo + %s q 12 14\r\nNATS/1.0\r\n\r\nhi\r\n", word)};

    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++)
        cr_expect(ignores(lines[i]), "%.20s", lines[i]);
}

Test(route_session, payloads_may_exceed_max_payload)
{
    struct fake_route *b = fake_route_dials_in("b");
    struct client *a = join(0);

    say(a, "SUB foo 1\r\n");
    fake_route_sayf(b, "RMSG $G foo %u\r\n%s\r\n", 3u << 20, large('x', 3u << 20));
    cr_expect_eq(heard_bytes(a).len, strlen("MSG foo 1 3145728\r\n\r\n") + (3u << 20));
}

/* During a rolling change, another node may already have a larger max_payload. */
Test(route_session, subject_with_a_carriage_return_does_not_close_the_route)
{
    struct fake_route *b = fake_route_dials_in("b");
    struct client *a = join(0);

    say(a, "SUB > 1\r\n");
    fake_route_say(b, "RMSG $G foo\r 2\r\nn");
    fake_route_say(b, "o\r\nRMSG $G foo 2\r\nhi\r\n");
    cr_expect_str_eq(heard(a), "MSG foo 1 2\r\nhi\r\n");
    cr_expect_eq(fixture.broker.losses.by_reason[LOSS_PUBLISH_DENIED], 1);
}

Test(route_session, empty_line_is_not_taken_for_a_message_with_a_carriage_return)
{
    struct fake_route *b = fake_route_dials_in("b");

    fake_route_say(b, "\nMSG a\r");
    cr_expect(fake_route_is_cut(b));
    cr_expect_eq(fixture.broker.losses.by_reason[LOSS_PUBLISH_DENIED], 0);
}

Test(route_session, too_large_message_does_not_close_the_route)
{
    size_t size = ROUTE_PAYLOAD_MAX + ROUTE_PAYLOAD_GROWTH_MAX + 1;
    struct fake_route *b = fake_route_dials_in("b");
    struct client *a = join(0);

    say(a, "SUB foo 1\r\n");
    fake_route_sayf(b, "RMSG $G foo %zu\r\n%s", size, large('x', 100000));
    for (size_t at = 100000; at < size; at += 1000000)
        fake_route_say(b, large('x', size - at < 1000000 ? size - at : 1000000));
    cr_expect_leq(fixture.shards[0]->blocks.bytes_in_use, 4u << 20, "it is not kept");
    fake_route_say(b, "\r\nRMSG $G foo 2\r\nhi\r\n");
    cr_expect_str_eq(heard(a), "MSG foo 1 2\r\nhi\r\n");
    cr_expect_eq(b->route->link.dropped, 1);
    cr_expect_eq(fixture.broker.losses.by_reason[LOSS_TOO_LARGE], 1);
}

/* Nats-Request-Info is added after the publisher's node has checked the size. */
Test(route_session, largest_request_may_grow_by_its_headers)
{
    struct fake_route *b;

    fixture.options.max_payload = 70 << 20;
    b = fake_route_dials_in("b");
    cr_expect_geq(b->route->peer.limits.payload_max, (size_t)fixture.options.max_payload + 100000);
}

/* --- keepalive -------------------------------------------------------------------------------- */

Test(route_session, silent_route_is_closed_within_ten_seconds)
{
    struct fake_route *b = fake_route_dials_in("b");

    fake_route_say(b, "RS+ $G foo\r\n");
    pass(2.5);
    cr_expect_eq(count_of(fake_route_heard(b), "PING\r\n"), 1, "the first comes soon");
    pass(7.5);
    cr_expect_eq(fake_route_status(b), STATUS_STALE);
    cr_expect_not(wants("foo"));
}

Test(route_session, route_that_answers_ping_stays)
{
    struct fake_route *b = fake_route_dials_in("b");

    for (int i = 0; i < 60; i++) {
        pass(1);
        if (count_of(fake_route_heard(b), "PING\r\n") > 0)
            fake_route_say(b, "PONG\r\n");
        cr_assert_eq(fake_route_status(b), STATUS_OK);
    }
}

Test(route_session, suspended_node_does_not_close_its_routes)
{
    struct fake_route *b = fake_route_dials_in("b");

    pass(2.5);
    fixture.now_ns += 60 * CLOCK_NS_PER_SEC;
    pass(1);
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    pass(12);
    cr_expect_eq(fake_route_status(b), STATUS_STALE);
}

/* The other node may be working through a backlog. */
Test(route_session, route_that_reads_nothing_is_closed_only_when_it_is_silent_too)
{
    struct fake_route *b = fake_route_dials_in("b");
    struct client *a = join(0);

    fake_route_say(b, "RS+ $G foo\r\n");
    say_large(a, "foo", 'x', 100000);
    fake_route_takes(b, 10);
    for (int i = 0; i < 60; i++) {
        fake_route_say(b, "PING\r\n");
        pass(1);
    }
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    pass(11);
    cr_expect_eq(fake_route_status(b), STATUS_STALE);
}

Test(route_session, too_long_line_that_announces_an_absurd_size_closes_the_route)
{
    struct fake_route *b = fake_route_dials_in("b");

    fake_route_sayf(b, "RMSG $G foo %s", large('p', LINK_LINE_MAX + 100));
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    fake_route_sayf(b, " %zu\r\n", LINK_SKIPPED_BYTES_MAX);
    cr_expect_eq(fake_route_status(b), STATUS_BAD_ARGUMENTS);
}
