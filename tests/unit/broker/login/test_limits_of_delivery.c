/* Each limit and permission (the rows), for each way in which a message reaches a subscriber (the columns).
 * test_limits_table.c has the kinds of connection.
 *
 * In each cell, user "s" sends to t.one and to t.two, and a reader on another shard subscribes to "t.*". */
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/protocols/mqtt/device.h"

#include <criterion/criterion.h>

enum way { LIVE, STORED, JOB, WILL, PRESENCE, WAYS };

static const struct {
    const char *name;
    const char *option; /* of both accounts */
    bool subscribes_later;
} ways[WAYS] = {
    [LIVE] = {"live message", "", false},
    [STORED] = {"stored value", "last_value: \"t.>\"", true},
    [JOB] = {"job", "work_queues: [ {subject: \"t.*\", group: w, max_wait: 30s} ]", true},
    [WILL] = {"will", "", false},
    [PRESENCE] = {"notice", "last_value: [ {subject: \"t.>\", presence: true} ]", false},
};

#define ONE_A_SECOND "limits { max_messages_per_second: 1, over_limit: drop }"

static const struct row {
    const char *name;
    const char *arrivals; /* the last tokens of the subjects that the reader gets */
    const char *sender;   /* further members of the users, and of their account */
    const char *reader;
    const char *account;
    const char *reader_name; /* NULL: "r" */
} rows[] = {
    {.name = "no rule", .arrivals = "one two "},
    {"publish permission", "two ", .sender = "permissions { publish { deny: t.one } }"},
    {"subscribe permission", "one ", .reader = "permissions { subscribe { deny: t.two } }"},
    {"rate limit of the user", "one ", .sender = ONE_A_SECOND},
    {"rate limit of the account", "one ", .account = ONE_A_SECOND},
    {"max_payload", "", .account = "limits { max_payload: 3 }"},
    {"mapping", "two new ", .account = "mappings { \"t.one\": t.new }"},
    {"other account", "", .reader_name = "b"},
};

static const char *or_empty(const char *text)
{
    return text == NULL ? "" : text;
}

/* The payload has four bytes. The sender leaves afterwards. */
static void send_to(enum way way, const char *token)
{
    struct client *c;

    if (way == WILL) {
        fixture.port_kind = PORT_MQTT;
        c = join_saying(0, NULL);
        fixture.port_kind = PORT_NATS;
        device_connects(
            &c->peer,
            (struct device){.user = "s", .password = "x", .will_topic = text_of("t/%s", token)});
        peer_close(&c->peer, STATUS_STALE);
    } else {
        c = join_as(0, "s");
        sayf(c, "PUB t.%s 4\r\ngone\r\n", token);
    }
    leave(c);
}

/* Each of two workers has room for a job. */
static void subscribe(enum way way, struct client *reader)
{
    say(reader, way == JOB ? "SUB t.* w 1\r\nSUB t.* w 2\r\n" : "SUB t.* 1\r\n");
}

static const char *arrivals_of(enum way way, struct client *reader)
{
    static const char *const tokens[] = {"one", "two", "new"};
    const char *arrivals = "";
    const char *text;

    if (!ways[way].subscribes_later)
        subscribe(way, reader);
    send_to(way, "one");
    send_to(way, "two");
    if (ways[way].subscribes_later)
        subscribe(way, reader);
    if (way == PRESENCE)
        heard(reader); /* the live messages */
    for (int i = 0; i < (way == PRESENCE ? 20 : 1); i++)
        pass(0.5);
    fixture_carry();
    text = heard(reader);
    for (size_t i = 0; i < sizeof tokens / sizeof tokens[0]; i++) {
        for (unsigned n = count_of(text, text_of("MSG t.%s ", tokens[i])); n > 0; n--)
            arrivals = text_of("%s%s ", arrivals, tokens[i]);
    }
    return arrivals;
}

static void check_cell(const struct row *row, enum way way)
{
    const char *arrivals;

    fixture_open(2);
    configure(
        text_of("accounts {\n"
                "A { users: [ {user: s, password: x\n%s}, {user: r, password: x\n%s} ]\n%s\n%s }\n"
                "B { users: [ {user: b, password: x} ]\n%s }\n}",
                or_empty(row->sender), or_empty(row->reader), or_empty(row->account),
                ways[way].option, ways[way].option));
    arrivals = arrivals_of(way, join_as(1, row->reader_name == NULL ? "r" : row->reader_name));
    cr_expect_str_eq(arrivals, row->arrivals, "%s, %s: got \"%s\"", row->name, ways[way].name,
                     arrivals);
    fixture_close();
}

Test(limits_of_delivery, each_rule_holds_for_each_way_of_delivery)
{
    for (size_t r = 0; r < sizeof rows / sizeof rows[0]; r++) {
        for (enum way way = 0; way < WAYS; way++)
            check_cell(&rows[r], way);
    }
}
