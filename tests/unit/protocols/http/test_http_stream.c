/* The parameters of GET /subscribe, at a node without sockets. */
#include "node/protocols/http/http_client.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/features/values/store_probe.h"

#include <criterion/criterion.h>

static struct client *backend;
static const char *last_id; /* that events() has seen */

static void begin(void)
{
    fixture_open(2);
    http_options(&fixture.options)->is_served = true;
    configure("no_auth_user: page\naccounts { A { users: [ {user: backend, password: x}\n"
              "{user: page, password: x, permissions { publish { deny: on.no }, subscribe { deny: "
              "no } } } ]\n"
              "last_value: [ {subject: \"c.*\", history: 5000}, \"v.*\", {subject: \"on.*\", "
              "presence: true} ] } }");
    backend = join_as(1, "backend");
}

TestSuite(http_stream, .init = begin, .fini = fixture_close);

static struct client *get(const char *target)
{
    struct client *c;

    fixture.port_kind = PORT_HTTP;
    c = join_saying(0, NULL);
    fixture.port_kind = PORT_NATS;
    sayf(c, "GET %s HTTP/1.1\r\nHost: here\r\nAccept: text/event-stream\r\n\r\n", target);
    return c;
}

static struct client *stream(const char *query)
{
    return get(text_of("/subscribe?format=raw&%s", query));
}

static void publish(const char *subject, const char *body)
{
    sayf(backend, "PUB %s %zu\r\n%s\r\n", subject, strlen(body), body);
}

/* Returns the names of events and the raw payloads, each followed by a blank. */
static const char *events(struct client *c)
{
    const char *all = "";

    for (struct bytes text = heard_bytes(c); text.len > 0;) {
        struct bytes line = bytes_take_until(&text, '\n');

        if (bytes_skip(&line, "id: "))
            last_id = text_of("%.*s", BYTES_ARG(line));
        else if (bytes_skip(&line, "event: ") ||
                 (bytes_skip(&line, "data: ") && !bytes_skip(&line, "{")))
            all = text_of("%s%.*s ", all, BYTES_ARG(line));
    }
    return all;
}

static void expect_in(const char *text, const char *part)
{
    cr_expect_not_null(strstr(text, part), "\"%s\" is not in \"%s\"", part, text);
}

Test(http_stream, script_is_served_as_javascript)
{
    static const unsigned char source[] = {
#embed "natter.js" suffix(, 0)
    };
    const char *text = heard(get("/natter.js"));
    const char *body = strstr(text, "\r\n\r\n") + 4;

    expect_in(text, "Content-Type: text/javascript");
    cr_assert_eq(strncmp(body, (const char *)source, sizeof source - 1), 0);
    expect_in(body + sizeof source - 1, "defaultUrl = import.meta.url");
}

Test(http_stream, typing_errors_are_refused_and_foreign_parameters_are_not)
{
    expect_in(heard(stream("subject=a&presense=b")), "did you mean presence?");
    expect_in(heard(stream("subjects=a")), "did you mean subject?");
    expect_in(heard(stream("subject=a&last=-1")), "400 ");
    expect_in(heard(stream("subject=a&values=no")), "true|false");
    expect_in(heard(stream("subject=a&until=now&queue=q")), "400 ");
    expect_in(heard(stream("presence=a&presence_value=1&presence_value=2")), "400 ");
    cr_expect_str_eq(events(stream("subject=a&_=1&lang=en&utm_source=x&&")), "live ");
}

/* --- raw payloads ----------------------------------------------------------------------------- */

Test(http_stream, no_payload_or_subject_forges_an_event)
{
    struct client *c = get("/subscribe?subject=*&format=named");

    heard(c);
    publish("a", "1\r\revent: gap\n\nid: 7\r\n x\n");
    publish("gap", "");
    cr_expect_str_eq(
        heard(c),
        "event: a\ndata: 1\ndata: \ndata: event: gap\ndata: \ndata: id: 7\ndata:  x\ndata: \n\n"
        "data: \n\n");
}

Test(http_stream, raw_payload_may_end_with_any_line_end)
{
    struct client *c = get("/subscribe?subject=a&format=raw");

    heard(c);
    publish("a", "1\r");
    publish("a", "2\r\n");
    publish("a", "\n\r3");
    cr_expect_str_eq(heard(c), "data: 1\ndata: \n\ndata: 2\ndata: \n\ndata: \ndata: \ndata: 3\n\n");
}

Test(http_stream, empty_history_message_is_no_deletion_unless_it_rolls_up)
{
    struct client *c = stream("subject=c.a");

    publish("c.a", "");
    cr_expect_str_eq(events(c), "live  ");
    cr_expect_str_eq(events(stream("subject=c.a")), " live ");
    say(backend, "HPUB c.a 30 30\r\nNATS/1.0\r\nNats-Rollup: sub\r\n\r\n\r\n");
    cr_expect_str_eq(events(c), "deleted ");
    cr_expect_str_eq(events(stream("subject=c.a")), "deleted live ");
}

/* --- parts of a history ----------------------------------------------------------------------- */

Test(http_stream, last_counts_the_messages_of_all_its_subjects_once)
{
    for (int i = 1; i <= 6; i++)
        publish(text_of("c.%d", i % 3), text_of("%d", i));
    cr_expect_str_eq(events(stream("subject=c.1&subject=c.2&last=3")), "2 4 5 live ");
    cr_expect_str_eq(events(stream("subject=c.*&subject=c.2&last=2")), "5 6 live ");
    cr_expect_str_eq(events(stream("subject=c.1&last=9")), "1 4 live ");
    cr_expect_str_eq(events(stream("subject=c.*&last=0")), "live ");
    publish("c.1", "7");
    cr_expect_str_eq(events(stream(text_of("subject=c.*&last=0&last_event_id=%s", last_id))),
                     "7 live ");
}

Test(http_stream, history_ends_at_an_id_however_much_follows)
{
    const char *id, *text = "";
    struct client *c;

    for (int i = 0; i < 3000; i++)
        publish("c.a", i < 500 ? "x" : "y");
    events(stream("subject=c.other"));
    id = last_id;
    for (int i = 0; i < 1900; i++)
        publish("c.a", "z");
    c = stream(text_of("subject=c.a&last=2501&until=%s", id));
    for (int i = 0; i < 100; i++) {
        pass(0.01);
        text = text_of("%s%s", text, events(c));
    }
    cr_expect(count_of(text, "x") == 1 && count_of(text, "y") == 2500 && count_of(text, "z") == 0);
    expect_in(text, "y live ");
    cr_expect_str_eq(last_id, id);
    cr_expect(peer_is_closing(&c->peer));
}

Test(http_stream, request_that_ends_has_each_value_once_although_it_changes)
{
    const char *text;
    struct client *c;

    for (int i = 0; i < 2000; i++)
        publish(text_of("v.%d", i), text_of("%0100d", 0));
    c = stream("subject=v.*&subject=plain&until=now");
    publish("v.999", "new");
    publish("plain", "new");
    text = heard(c);
    cr_expect_eq(count_of(text, "data: 0"), 1999);
    cr_expect_eq(count_of(text, "data: new"), 1);
    cr_expect_str_eq(strstr(text, "event: live"), "event: live\ndata: {}\n\n");
    cr_expect(peer_is_closing(&c->peer));
}

/* --- presence, refusals and the lifetime ------------------------------------------------------ */

Test(http_stream, successor_holds_all_presences_without_a_message_or_a_list)
{
    const char *query =
        "subject=on.*&presence=on.a&presence_value=1&presence=on.b&presence_value=2";
    struct client *watcher = stream("subject=on.*");
    struct client *first = stream(query);
    struct client *second = stream(text_of("%s&values=false", query));

    cr_expect_str_eq(events(second), "live ");
    leave(first);
    pass(10);
    cr_expect_str_eq(events(watcher), "reset live 1 2 ");
    leave(second);
    for (int i = 0; i < 10; i++)
        pass(1);
    cr_expect_str_eq(events(watcher), "deleted deleted ");
}

Test(http_stream, refused_stream_announces_nobody)
{
    struct client *watcher = stream("subject=on.*");

    publish("on.no", "online");
    expect_in(heard(stream("presence=on.no")), "403 ");
    expect_in(heard(stream("presence=on.yes&subject=a&subject=no")), "403 ");
    expect_in(heard(stream("presence=on.yes&presence=on.no")), "403 ");
    expect_in(heard(stream("presence=on.yes&presence=on.*")), "400 ");
    cr_expect_str_eq(events(watcher), "reset live online ");
    cr_expect_str_eq(probe_value(backend->account, "on.yes"), "");
}

Test(http_stream, stream_ends_with_its_lifetime_also_on_another_shard)
{
    struct client *c = stream("subject=a&lifetime=20");

    leave(stream("subject=a&lifetime=20"));
    pass(19.9);
    cr_assert(peer_move(&c->peer, fixture.shards[1]));
    cr_expect_str_eq(events(c), "live ");
    pass(0.2);
    fixture_carry();
    cr_expect_str_eq(events(c), "closed ");
}

Test(http_stream, drained_node_ends_a_stream_with_its_reason)
{
    struct client *c = stream("subject=a&lifetime=60");

    client_move_away(c);
    fixture_carry();
    expect_in(heard(c), "Lame Duck Mode");
}

Test(http_stream, default_presence_value_does_not_replace_a_status)
{
    struct client *first = stream("subject=on.*&presence=on.a&presence_value=busy");

    expect_in(heard(first), "busy");
    expect_in(heard(stream("subject=on.*&presence=on.a")), "busy");
    cr_expect_str_eq(heard(first), "");
    stream("subject=on.*&presence=on.a&presence_value=online");
    expect_in(heard(first), "online");
}

Test(http_stream, exporter_cannot_choose_the_subject_of_an_imported_message)
{
    struct client *c;
    struct leaf *leaf;

    fake_leafs_begin();
    configure("no_auth_user: page\naccounts { B { users: [ {user: site, password: x} ], exports: [ "
              "{stream: news} ] }\n"
              "A { users: [ {user: page, password: x} ], imports: [ {stream: {account: B, subject: "
              "news}} ] } }");
    heard(c = get("/subscribe?subject=news"));
    leaf = fake_leaf_connects();
    fake_leaf_say(leaf, "CONNECT {\"name\":\"w\",\"user\":\"site\",\"pass\":\"x\"}\r\n"
                        "LMSG news $JS.ACK.S.C.1.2.3.4.0@alert 1\r\nx\r\n");
    cr_expect_eq(count_of(heard(c), "\"subject\":\"news\""), 1);
}
