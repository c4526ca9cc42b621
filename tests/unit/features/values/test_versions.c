/* Versioned rules: the application's version decides which value wins. */
#include "tests/unit/features/values/value_lines.h"

#define VERSIONED "last_value: [ {subject: \"p.*\", versioned: true}, \"q.*\" ]\n"

TestSuite(versions, .fini = fixture_close);

/* Returns the sizes and the payload of a message with a version. */
static const char *with_version(const char *version, const char *body)
{
    const char *headers = text_of("NATS/1.0\r\nNats-Version: %s\r\n\r\n", version);

    return text_of("%zu %zu\r\n%s%s\r\n", strlen(headers), strlen(headers) + strlen(body), headers,
                   body);
}

static const char *hpub(const char *version, const char *body)
{
    return text_of("HPUB p.a %s", with_version(version, body));
}

/* Sends a message of the node b, as a live one or in a transfer. */
static void relay(struct fake_route *b, bool is_live, unsigned long long time_ns,
                  const char *version, const char *body)
{
    if (is_live) {
        fake_route_sayf(b, "%sHMSG $G p.a %s", lver(time_ns, 1), with_version(version, body));
    } else {
        fake_route_sayf(b, "LVAL $G p.a message %llu 0 %u %llu 0 %s", time_ns,
                        sequence_of("b", SEQUENCE_VALUES), time_ns, with_version(version, body));
    }
    settle();
    probe_check(&fixture.broker.global);
}

Test(versions, older_or_equal_version_is_neither_stored_nor_delivered)
{
    struct fake_route *b;
    struct client *c;

    begin(2, VERSIONED);
    b = met_node("b");
    fake_route_say(b, "RS+ $G p.*\r\n");
    c = subscriber(1, "SUB p.a 1\r\n");
    sayf(join(0), "%s%s%s%s%s", hpub("0", "a"), hpub("10", "b"), hpub("9", "c"), hpub("11", "d"),
         hpub("11", "e"));
    cr_expect_str_eq(bodies(c), "(a) (b) (d) ");
    cr_expect_str_eq(value_of("p.a"), "d");
    cr_expect_eq(count_of(fake_route_heard(b), "HMSG "), 3);
    say(join(0), hpub("9223372036854775807", "f"));
    cr_expect_str_eq(value_of("p.a"), "f");
    cr_expect_lt(version_of("p.a"), in(SECOND));
}

Test(versions, deletion_keeps_its_version)
{
    struct client *c;

    begin(1, VERSIONED);
    c = join(0);
    sayf(c, "%s%s", hpub("5", "a"), hpub("4", ""));
    cr_expect_str_eq(value_of("p.a"), "a");
    sayf(c, "%s%s", hpub("7", ""), hpub("6", "b"));
    cr_expect_str_eq(value_of("p.a"), "");
    cr_expect_eq(count_of(fetch(met_node("b"), ""), "Nats-Version: 7"), 1);
    say(c, hpub("8", "c"));
    cr_expect_str_eq(value_of("p.a"), "c");
}

Test(versions, value_that_expires_by_its_header_keeps_its_version)
{
    begin(1, VERSIONED);
    say(join(0), hpub("5\r\nMqtt-Message-Expiry: 1", "a"));
    pass(2);
    say(join(0), hpub("4", "b"));
    cr_expect_str_eq(value_of("p.a"), "");
    probe_check(&fixture.broker.global);
}

Test(versions, highest_version_wins_whatever_the_clocks_and_the_order)
{
    static const char *const orders[] = {"123", "132", "213", "231", "312", "321"};

    for (int i = 0; i < 12; i++) {
        struct fake_route *b;
        struct client *c;

        begin(1, VERSIONED);
        b = met_node("b");
        c = subscriber(0, "SUB p.a 1\r\n");
        for (const char *digit = orders[i / 2]; *digit != '\0'; digit++) {
            const char *version = text_of("%c", *digit);

            relay(b, i % 2 == 0, in(-(*digit - '0') * SECOND), version, version);
        }
        cr_expect_str_eq(value_of("p.a"), "3");
        cr_expect_str_eq(strstr(bodies(c), "(3)"), "(3) ", "%s", orders[i / 2]);
        if (i < 11)
            fixture_close();
    }
}

Test(versions, message_without_a_valid_version_is_refused)
{
    static const char *const invalid[] = {"-1", "1.5", "x", "9223372036854775808"};
    struct client *all, *verbose, *acked;

    begin(1, VERSIONED);
    all = subscriber(0, "SUB > 1\r\n");
    verbose = subscriber(0, "CONNECT {\"verbose\":true}\r\n");
    acked = subscriber(0, "CONNECT {\"publish_acks\":true}\r\n");
    for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++) {
        say(acked, hpub(invalid[i], "a"));
        cr_expect_eq(count_of(heard(acked), " 400 the subject is versioned"), 1, "%s", invalid[i]);
    }
    say(verbose, "PUB p.a 1\r\nb\r\nPUB q.a 1\r\nc\r\n");
    cr_expect_str_eq(
        heard(verbose),
        "-ERR 'Permissions Violation for Publish to \"p.a\", dropped (bad_version): its "
        "subject is versioned, and it has no valid Nats-Version header'\r\n+OK\r\n");
    sayf(join(0), "PUB p.a 0\r\n\r\n%s", hpub("1", "d"));
    cr_expect_str_eq(bodies(all), "c (d) ");
}

Test(versions, importer_learns_that_its_message_was_refused)
{
    struct client *c;

    begin(1, "accounts { A { " VERSIONED "exports: [ {service: \"p.*\"} ] }\n"
             "B { users: [ {user: b, password: x} ], imports: [ {service: {account: A, subject: "
             "\"p.*\"}} ] } }");
    c = join_as(0, "b");
    sayf(c, "CONNECT {\"publish_acks\":true}\r\nPUB p.a 1\r\na\r\n%s", hpub("1", "b"));
    cr_expect_str_eq(heard(c),
                     "-NAK 1 400 the subject is versioned: send Nats-Version with a whole "
                     "number from 0 to 2^63 - 1\r\n+ACK 2\r\n");
}

Test(versions, value_from_before_a_reload_loses_against_any_version)
{
    begin(1, "last_value: \"p.*\"");
    say(join(0), "PUB p.a 3\r\nold\r\n");
    configure(VERSIONED);
    say(join(0), hpub("0", "new"));
    cr_expect_str_eq(value_of("p.a"), "new");
}
