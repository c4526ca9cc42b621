/* Safe retries: the store ignores a message whose id it has seen. tests/integration/history/retries.test.js has end
 * users and whole clusters. */
#include "tests/unit/features/values/value_lines.h"

#define ROOMS "last_value: [ {subject: \"c.*\", history: 2}, \"p.*\" ]\n"
#define HISTORY_OF_B sequence_of("b", SEQUENCE_HISTORY)

TestSuite(message_ids, .fini = fixture_close);

/* Returns the sizes and the payload of a message with an id. */
static const char *with_id(const char *id, const char *body)
{
    const char *headers = text_of("NATS/1.0\r\nNats-Msg-Id: %s\r\n\r\n", id);

    return text_of("%zu %zu\r\n%s%s\r\n", strlen(headers), strlen(headers) + strlen(body), headers,
                   body);
}

static const char *hpub(const char *subject, const char *id, const char *body)
{
    return text_of("HPUB %s %s", subject, with_id(id, body));
}

static const char *history_of(const char *subject)
{
    probe_check(&fixture.broker.global);
    return probe_history(&fixture.broker.global, subject);
}

static struct client *join_with_acks(void)
{
    struct client *c = join(0);

    say(c, "CONNECT {\"publish_acks\":true}\r\n");
    heard(c);
    return c;
}

static void relay(struct fake_route *n, unsigned long long time_ns, unsigned end_user,
                  const char *id, const char *body)
{
    fake_route_sayf(n, "LVER 1 %llu %u 0 %llu %u\r\nHMSG $G c.a %s", time_ns, HISTORY_OF_B, time_ns,
                    end_user, with_id(id, body));
    settle();
}

Test(message_ids, duplicate_reaches_nobody_on_any_shard_even_after_a_trim)
{
    struct client *plain, *member, *reader;

    begin(2, ROOMS);
    plain = subscriber(1, "SUB c.a 1\r\n");
    member = subscriber(0, "SUB c.a group 1\r\n");
    reader = subscriber(0, "SUB $SYS.READ.ALL.c.a 1\r\n");
    sayf(join(0), "%s%s%s%s", hpub("c.a", "x", "1"), hpub("c.a", "x", "1"), hpub("c.a", "y", "2"),
         hpub("c.a", "z", "3"));
    say(join(1), hpub("c.a", "x", "other"));
    cr_expect_str_eq(bodies(plain), "(1) (2) (3) ");
    cr_expect_str_eq(bodies(member), "(1) (2) (3) ");
    cr_expect_str_eq(bodies(reader), "1 2 3 ");
    cr_expect_str_eq(history_of("c.a"), "2 3 ");
    cr_expect_eq(probe_figures(&fixture.broker.global).ignored, 2);
}

Test(message_ids, id_counts_for_one_stored_subject_and_for_two_minutes)
{
    struct client *c;

    begin(1, ROOMS);
    c = join(0);
    sayf(c, "%s%s%s%s", hpub("c.a", "x", "1"), hpub("c.b", "x", "2"), hpub("p.a", "x", "3"),
         hpub("p.a", "x", "4"));
    cr_expect_str_eq(history_of("c.b"), "2 ");
    cr_expect_str_eq(value_of("p.a"), "3");
    pass(119);
    say(join(0), hpub("c.a", "x", "5"));
    pass(2);
    cr_expect_null(probe_subject(&fixture.broker.global, "c.b")->ids);
    say(join(0), hpub("c.a", "x", "6"));
    cr_expect_str_eq(history_of("c.a"), "1 6 ");
}

Test(message_ids, refused_message_leaves_no_id)
{
    struct client *c;

    begin(1, "last_value: [ {subject: \"c.*\", history: 2, max_bytes: 1000} ]");
    c = join_with_acks();
    say(c, hpub("c.a", "x", text_of("%01000d", 0)));
    cr_expect_eq(count_of(heard(c), "-NAK 1 507"), 1);
    say(c, hpub("c.a", "x", "1"));
    cr_expect_str_eq(history_of("c.a"), "1 ");
}

Test(message_ids, duplicate_in_a_batch_leaves_no_hole_at_other_nodes)
{
    struct fake_route *b;
    unsigned long long first;
    const char *text;

    begin(1, ROOMS);
    b = met_node("b");
    fake_route_say(b, "RS+ $G c.*\r\n");
    sayf(join(0), "%s%s%s", hpub("c.a", "x", "1"), hpub("c.a", "x", "1"), hpub("c.a", "y", "2"));
    text = fake_route_heard(b);
    first = number_after(text, "LVER 2 ", 3);
    cr_expect_eq(count_of(text, "HMSG "), 2);
    say(join(0), hpub("c.a", "x", "1"));
    say(join(0), hpub("c.a", "z", "3"));
    cr_expect_eq(number_after(fake_route_heard(b), "LVER 1 ", 2), first + 1);
}

Test(message_ids, id_from_another_node_belongs_to_its_end_user)
{
    struct fake_route *b;

    begin(1, ROOMS);
    b = met_node("b");
    relay(b, in(0), 7, "x", "1");
    say(join(0), hpub("c.a", "x", "2"));
    cr_expect_str_eq(history_of("c.a"), "1 2 ");
}

Test(message_ids, both_copies_are_stored_if_two_nodes_have_accepted_an_id)
{
    struct fake_route *b;

    begin(1, ROOMS);
    b = met_node("b");
    say(join(0), hpub("c.a", "x", "1"));
    relay(b, in(SECOND), 0, "x", "2");
    cr_expect_str_eq(history_of("c.a"), "1 2 ");
}

/* Its node may have failed before it had sent the message to all others. */
Test(message_ids, duplicate_is_confirmed_when_the_other_nodes_have_the_original)
{
    unsigned long long time_ns;
    struct fake_route *third;
    struct client *c;
    const char *check;

    begin(1, ROOMS);
    time_ns = in(0);
    third = met_node("c");
    fake_route_sayf(third, "LVAL $G c.a message %llu 0 %u %llu 0 %s", time_ns, HISTORY_OF_B,
                    time_ns, with_id("x", "1"));
    have(third, "more", progress(HISTORY_OF_B, time_ns));
    pass(0.5);
    settle();
    done(third, progress(HISTORY_OF_B, time_ns));
    fake_route_heard(third);
    c = join_with_acks();
    say(c, hpub("c.a", "x", "1"));
    settle();
    check = strstr(fake_route_heard(third), "CHECK ");
    cr_assert_not_null(check);
    cr_expect_eq(count_of(check, progress(HISTORY_OF_B, time_ns)), 1, "%s", check);
    cr_expect_str_empty(heard(c));
    fake_route_sayf(third, "LVSYNC $G GOT %llu\r\n", number_after(check, "CHECK ", 0));
    settle();
    cr_expect_str_eq(heard(c), "+ACK 1\r\n");
    cr_expect_str_eq(history_of("c.a"), "1 ");
}

Test(message_ids, transfer_has_the_ids)
{
    const char *line;

    begin(1, ROOMS);
    sayf(join(0), "%sPUB c.a 1\r\n2\r\nPUB c.a 1\r\n3\r\n", hpub("c.a", "x", "1"));
    line = strstr(fetch(met_node("b"), ""), "LVAL $G c.a id ");
    cr_assert_not_null(line);
    line = text_of("%.*s\r\n\r\n", (int)strcspn(line, "\r"), line);
    line = strdup(line);
    fixture_close();
    begin(1, ROOMS);
    fake_route_say(met_node("b"), line);
    free((char *)line);
    say(join(0), hpub("c.a", "x", "1"));
    cr_expect_str_eq(history_of("c.a"), "");
}

/* Each round is one step of a rolling restart: a new node fetches all that the last one has. */
Test(message_ids, id_of_a_trimmed_message_is_handed_on_from_node_to_node)
{
    begin(1, ROOMS);
    say(join(0), hpub("c.a", "x", "1"));
    say(join(0), "PUB c.a 1\r\n2\r\nPUB c.a 1\r\n3\r\nPUB c.a 1\r\n4\r\n");
    for (int round = 0; round < 3; round++) {
        char *transfer = strdup(strstr(fetch(met_node("b"), " message_ids"), "LVAL "));

        fixture_close();
        begin(1, ROOMS);
        fake_route_say(met_node("c"), transfer);
        free(transfer);
    }
    say(join(0), hpub("c.a", "x", "1"));
    cr_expect_str_eq(history_of("c.a"), "3 4 ");
}

Test(message_ids, marked_retry_is_published_once_or_refused)
{
    static const char *const unchecked[] = {"0.plain", "120000.c.b"};
    struct client *all, *c;

    begin(1, ROOMS "mappings { old: c.a }");
    all = subscriber(0, "SUB > 1\r\n");
    c = join_with_acks();
    sayf(c, "%s%s", hpub("$SYS.RETRY.5.c.a", "x", "1"), hpub("$SYS.RETRY.5.old", "x", "1"));
    sayf(c, "%s%s", hpub("$SYS.RETRY.5.p.a", "x", "p"), hpub("$SYS.RETRY.5.p.a", "x", "p"));
    cr_expect_str_eq(heard(c), "+ACK 2\r\n+ACK 4\r\n");
    for (size_t i = 0; i < sizeof unchecked / sizeof unchecked[0]; i++) {
        say(c, hpub(text_of("$SYS.RETRY.%s", unchecked[i]), "y", "2"));
        cr_expect_eq(count_of(heard(c), " 412 "), 1, "%s", unchecked[i]);
    }
    say(c,
        "PUB $SYS.RETRY.0.c.a 1\r\n3\r\nPUB $SYS.RETRY.c.a 1\r\n4\r\nPUB $SYS.RETRY.7 0\r\n\r\n");
    cr_expect_str_eq(heard(c), "-NAK 7 412 the node cannot tell whether it has this message\r\n"
                               "-NAK 8 400 expected $SYS.RETRY.milliseconds.subject\r\n"
                               "-NAK 9 400 expected $SYS.RETRY.milliseconds.subject\r\n");
    cr_expect_str_eq(bodies(all), "(1) (p) ");
}

Test(message_ids, store_of_an_imported_service_decides_about_a_retry_itself)
{
    struct client *publisher, *own, *service;
    char large[5000] = {};

    begin(1, "accounts { A { users: [ {user: a, password: a} ], " ROOMS
             "    imports: [ {service: {account: B, subject: \"c.*\"}} ] }\n"
             "  B { users: [ {user: b, password: b} ], exports: [ {service: \"c.*\"} ]\n"
             "    last_value: [ {subject: \"c.*\", history: 2, max_bytes: 4000} ] } }\n"
             "no_auth_user: a");
    own = subscriber(0, "SUB c.a 1\r\n");
    service = subscriber(0, "CONNECT {\"user\":\"b\",\"pass\":\"b\",\"verbose\":false}\r\n"
                            "SUB c.a 1\r\n");
    publisher = join_with_acks();
    memset(large, 'x', sizeof large - 1);
    for (int attempt = 1; attempt <= 2; attempt++) {
        say(publisher, hpub("c.a", "x", large));
        cr_expect_eq(count_of(heard(publisher), " 507 "), 1, "attempt %d", attempt);
    }
    sayf(publisher, "%s%s", hpub("c.a", "x", "small"), hpub("c.a", "x", "small"));
    cr_expect_eq(count_of(heard(publisher), "-NAK"), 0);
    cr_expect_eq(count_of(heard(service), "small"), 1);
    cr_expect_eq(count_of(heard(own), "MSG c.a"), 1);
}

Test(message_ids, full_rule_evicts_the_oldest_ids_and_refuses_the_retries_that_they_cover)
{
    struct client *c;

    begin(1, "last_value: [ {subject: \"c.*\", history: 2, max_bytes: 4000} ]");
    say(join(0), "PUB c.quiet 3\r\nold\r\n");
    for (int i = 0; i < 100; i++)
        say(join(0), hpub("c.a", text_of("%d", i), text_of("%d", i)));
    pass(3);
    cr_expect_str_eq(history_of("c.quiet"), "old ");
    cr_expect_leq(probe_figures(&fixture.broker.global).bytes, 4000);
    c = join_with_acks();
    sayf(c, "%s%s%s", hpub("$SYS.RETRY.4000.c.a", "0", "0"),
         hpub("$SYS.RETRY.4000.c.a", "99", "99"), hpub("$SYS.RETRY.1000.c.a", "new", "new"));
    cr_expect_str_eq(heard(c),
                     "-NAK 1 412 the node cannot tell whether it has this message\r\n+ACK 3\r\n");
    cr_expect_str_eq(history_of("c.a"), "99 new ");
}

Test(message_ids, ids_follow_a_reload_and_end_with_the_rule)
{
    begin(1, ROOMS);
    say(join(0), hpub("c.a", "x", "1"));
    configure("last_value: [ {subject: \"c.>\", history: 5} ]");
    settle();
    say(join(0), hpub("c.a", "x", "2"));
    cr_expect_str_eq(history_of("c.a"), "1 ");
    configure("last_value: [ \"c.>\" ]");
    settle();
    say(join(0), hpub("c.a", "x", "3"));
    cr_expect_eq(probe_figures(&fixture.broker.global).ignored, 2, "also without a history");
    configure(PRICES);
    settle();
    cr_expect_eq(probe_figures(&fixture.broker.global).bytes, 0);
}
