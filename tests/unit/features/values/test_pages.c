/* The protocol extensions of the JavaScript client: resumable subscriptions, holds, heartbeats and publish_acks. */
#include "tests/unit/features/values/value_lines.h"

static struct client *backend;
static struct client *page;

static void configure_with(const char *denied)
{
    configure(
        text_of("accounts { A { users: [ {user: backend, password: x}, {user: page, password: x\n"
                "permissions { publish { allow: [\"on.*\", plain], deny: %s }\n"
                "subscribe { allow: [\"c.*\", \"on.*\"], deny: c.secret } } } ]\n"
                "last_value: [ {subject: \"c.*\", history: 5000}\n"
                "{subject: \"on.*\", presence: true, grace: 1s, max_age: 32s, "
                "max_messages: 1} ] } }",
                denied));
}

static void open_node(void)
{
    fixture_open(2);
    configure_with("on.no");
    backend = join_as(0, "backend");
    page = join_as(1, "page");
}

TestSuite(pages, .init = open_node, .fini = fixture_close);

static void publish(struct client *c, const char *subject, const char *body)
{
    sayf(c, "PUB %s %zu\r\n%s\r\n", subject, strlen(body), body);
}

/* --- readers ---------------------------------------------------------------------------------- */

Test(pages, history_obeys_permissions_and_refusals_name_their_sid)
{
    static const char *const refused[] = {"ALL.>",      "ALL.c.secret", "ALL.c..a", "ALL.c.a group",
                                          "LAST.x.c.a", "AFTER.c",      "c.a"};

    publish(backend, "c.secret", "1");
    publish(backend, "c.a", "2");
    say(page, "SUB $SYS.READ.ALL.c.* 1\r\n");
    cr_expect_str_eq(bodies(page), "2 live ");
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++) {
        const char *text;

        sayf(page, "SUB $SYS.READ.%s 2\r\n", refused[i]);
        text = heard(page);
        cr_expect(count_of(text, "MSG $SYS.CATCH_UP 2 ") == 1 && count_of(text, "\nrefused ") == 1,
                  "%s", text);
    }
}

Test(pages, no_client_can_publish_a_notice)
{
    say(backend, "SUB $SYS.READ.ALL.> 1\r\n");
    publish(backend, CATCH_UP_SUBJECT, "gap");
    cr_expect_str_eq(bodies(backend), "reset live ");
}

Test(pages, long_history_delays_no_other_subscription)
{
    const char *text;

    for (int i = 0; i < 1000; i++)
        publish(backend, "c.long", text_of("%01000d", i));
    publish(backend, "c.short", "old");
    say(page,
        "SUB $SYS.READ.ALL.c.a 1\r\nSUB $SYS.READ.ALL.c.long 2\r\nSUB $SYS.READ.ALL.c.short 3\r\n");
    publish(backend, "c.a", "new");
    text = heard(page);
    cr_assert_eq(count_of(text, "MSG c."), 1002);
    cr_expect_gt(count_of(strstr(text, "MSG c.a "), "MSG c.long "), 800);
    cr_expect_gt(count_of(strstr(text, "MSG c.short "), "MSG c.long "), 800);
}

Test(pages, each_reader_gets_a_message_once_also_after_a_move)
{
    publish(backend, "c.a", "1");
    say(page, "SUB $SYS.CATCH_UP 0\r\nSUB $SYS.READ.LAST.0.c.a 1\r\nSUB c.b 2\r\nPING\r\n");
    cr_expect_str_eq(bodies(page), "live live ");
    say(page, "SUB $SYS.READ.ALL.c.* 3\r\n");
    cr_expect_str_eq(bodies(page), "1 live ");
    cr_assert(peer_move(&page->peer, fixture.shards[0]));
    publish(backend, "c.a", "2");
    say(page, "UNSUB 3\r\n");
    publish(backend, "c.b", "3");
    cr_expect_str_eq(bodies(page), "2 2 3 ");
    pass(31);
    cr_expect_str_eq(bodies(page), "id ");
    leave(page);
    cr_expect_eq(store_of(backend->account)->reader_count, 0);
}

#define RULE "last_value: [ {subject: \"c.*\", history: 9} ]"
#define STAMPED "LVER %d %llu %u 0 %llu 0\r\n%s"

/* Reads a message of the node b at a node that is closed afterwards, and stores its <id>. */
static void read_first_message(char id[EVENT_ID_MAX + 1])
{
    begin(1, RULE);
    fake_route_sayf(met_node("b"), STAMPED, 1, in(0), sequence_of("b", SEQUENCE_HISTORY), in(0),
                    "RMSG $G c.a 1\r\n1\r\n");
    say(page = join(0), "SUB $SYS.READ.ALL.c.a 1\r\n");
    cr_assert_str_eq(bodies(page), "1 live ");
    snprintf(id, EVENT_ID_MAX + 1, "%s", last_reply + strlen(CATCH_UP_PREFIX));
    fixture_close();
}

Test(pages_in_cluster, id_ahead_of_the_node_delays_only_its_subscription, .fini = fixture_close)
{
    char id[EVENT_ID_MAX + 1];

    read_first_message(id);
    begin(1, RULE); /* another node, which has yet to get that message */
    struct fake_route *b = met_node("b");

    sayf(page = join(0), "SUB $SYS.READ.AFTER.%s.c.a 1\r\nSUB $SYS.READ.ALL.c.b 2\r\n", id);
    publish(page, "c.b", "x");
    cr_expect_str_eq(bodies(page), "live x ");
    fake_route_sayf(b, STAMPED, 2, in(0), sequence_of("b", SEQUENCE_HISTORY), in(0),
                    "RMSG $G c.a 1\r\n1\r\nRMSG $G c.a 1\r\n2\r\n");
    pass(0.1);
    cr_expect_str_eq(bodies(page), "2 live ");
}

/* --- holds ------------------------------------------------------------------------------------ */

static const char *status_after(double seconds)
{
    pass(seconds);
    fixture_carry();
    return probe_value(backend->account, "on.a");
}

Test(pages, equal_value_is_announced_once_and_ends_with_its_last_holder)
{
    struct client *tab = join_as(0, "page");

    say(backend, "SUB on.* 1\r\n");
    publish(page, "$SYS.HOLD.SET.on.a", "on");
    publish(tab, "$SYS.HOLD.SET.on.a", "on");
    publish(page, "$SYS.HOLD.END.on.a", "");
    cr_expect_str_eq(status_after(2), "on");
    cr_expect_str_eq(bodies(backend), "on ");
    publish(tab, "$SYS.HOLD.END.on.a", "");
    cr_expect_str_eq(status_after(2), "");
}

Test(pages, renewals_outlast_max_age_and_leave_a_newer_status)
{
    publish(page, "$SYS.HOLD.SET.on.a", "on");
    publish(backend, "on.a", "busy");
    for (int i = 0; i < 8; i++) {
        publish(page, "$SYS.HOLD.RENEW.on.a", "on");
        cr_expect_str_eq(status_after(10), i < 2 ? "busy" : "on");
    }
}

Test(pages, refused_hold_gets_its_reason_and_ends_an_earlier_one)
{
    publish(page, "$SYS.HOLD.SET.on.a", "on");
    publish(page, "$SYS.HOLD.SET.on.b", "on");
    cr_expect_not_null(strstr(heard(page), "to \"on.b\", dropped (store_full): it exceeds a limit "
                                           "of the store, so it is not stored: max_messages"));
    publish(page, "$SYS.HOLD.SET.plain", "on");
    cr_expect_not_null(strstr(heard(page), "\"plain\", which has no presence rule"));
    configure_with("on.a");
    publish(page, "$SYS.HOLD.RENEW.on.a", "on");
    cr_expect_str_eq(heard(page), "-ERR 'Permissions Violation for Publish to \"on.a\"'\r\n");
    cr_expect_str_eq(status_after(2), "");
}

/* --- publish_acks ----------------------------------------------------------------------------- */

static bool is_always_abandoned(const struct peer *p)
{
    (void)p;
    return true;
}

Test(pages, publish_acks_name_the_message_that_was_not_stored)
{
    say(page, "CONNECT {\"publish_acks\":true}\r\nPUB $SYS.HOLD.SET.on.a 1\r\nx\r\n");
    cr_expect_str_empty(heard(page));
    publish(page, "on.b", "x");
    cr_expect_eq(count_of(heard(page), "-NAK 2 507 "), 1);
    fixture.shards[1]->is_abandoned = is_always_abandoned;
    publish(page, "on.a", "y");
    publish(page, "plain", "y");
    cr_expect_str_eq(heard(page), "-NAK 3 503 abandoned\r\n+ACK 4\r\n");
}

Test(pages, messages_that_wait_for_other_shards_share_one_acknowledgement)
{
    struct client *c = join_as(1, "backend");

    say(c, "CONNECT {\"publish_acks\":true}\r\nPUB c.a 1\r\nx\r\nPUB plain 1\r\nx\r\n");
    cr_expect_str_eq(heard(c), "+ACK 2\r\n");
}

static void publish_twice_with_limit(const char *over_limit)
{
    configure(text_of("accounts { B { users: [ {user: b, password: x} ]\n"
                      "limits { max_messages_per_second: 1, over_limit: %s } } }",
                      over_limit));
    page = join_as(0, "b");
    say(page, "CONNECT {\"publish_acks\":true}\r\nPUB a 0\r\n\r\nPUB a 0\r\n\r\n");
}

Test(pages, publish_acks_report_a_dropped_message)
{
    publish_twice_with_limit("drop");
    cr_expect_str_eq(heard(page), "-NAK 2 429 a rate limit has dropped a message\r\n+ACK 2\r\n");
}

Test(pages, publish_acks_count_a_delayed_message_once)
{
    publish_twice_with_limit("throttle");
    pass(1.5);
    cr_expect_str_eq(heard(page), "+ACK 1\r\n+ACK 2\r\n");
}

/* --- heartbeats ------------------------------------------------------------------------------- */

static bool takes_everything(struct peer *p)
{
    (void)p;
    return true;
}

Test(pages, silent_browser_is_closed_although_its_proxy_takes_output)
{
    fixture.shards[1]->has_write_progress = takes_everything;
    say(page, "CONNECT {\"heartbeats\":true}\r\nPING\r\n");
    pass(3);
    heard(page);
    say(page, "PONG\r\n");
    pass(20.1);
    cr_expect_str_eq(heard(page), "PING\r\n");
    pass(19);
    cr_expect_not(peer_is_closing(&page->peer));
    pass(2);
    cr_expect_eq(page->peer.status, STATUS_STALE);
}

Test(pages_in_cluster, restarted_node_without_seeds_waits_until_it_is_dialled,
     .fini = fixture_close)
{
    char id[EVENT_ID_MAX + 1];

    read_first_message(id);
    begin(1, RULE);
    sayf(page = join(0), "SUB $SYS.READ.AFTER.%s.c.a 1\r\n", id);
    cr_expect_str_eq(bodies(page), "");
    fake_route_sayf(met_node("b"), STAMPED, 2, in(0), sequence_of("b", SEQUENCE_HISTORY), in(0),
                    "RMSG $G c.a 1\r\n1\r\nRMSG $G c.a 1\r\n2\r\n");
    pass(0.1);
    cr_expect_str_eq(bodies(page), "2 live ");
}
