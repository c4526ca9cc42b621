/* The number of stored values that match a pattern. */
#include "tests/unit/features/values/value_lines.h"

static struct client *backend;

static void configure_with(const char *denied)
{
    configure(
        text_of("no_auth_user: page\n"
                "accounts { A { users: [ {user: backend, password: x}, {user: page, password: x\n"
                "permissions { subscribe { allow: [\"p.>\", \"_INBOX.>\"], deny: \"%s\" } } } ]\n"
                "last_value: [ {subject: \"p.brief.*\", max_age: 5s}, \"p.>\", \"q.*\" ] } }",
                denied));
}

static void open_node(void)
{
    fixture_open(2);
    configure_with("p.secret");
    backend = join_as(0, "backend");
    say(backend, "PUB p.a 1\r\nx\r\nPUB p.b 1\r\nx\r\nPUB p.secret 1\r\nx\r\nPUB q.a 1\r\nx\r\n"
                 "PUB p.gone 0\r\n\r\n");
}

TestSuite(count, .init = open_node, .fini = fixture_close);

static const char *ask(struct client *c, const char *pattern)
{
    sayf(c, "SUB _INBOX.a 9\r\nPUB $SYS.REQ.COUNT _INBOX.a %zu\r\n%s\r\n", strlen(pattern),
         pattern);
    return heard(c);
}

static const char *after(double seconds, struct client *c)
{
    for (int i = 0; i < 4 * seconds; i++)
        pass(0.25);
    return bodies(c);
}

Test(count, request_counts_only_values_that_the_caller_may_receive)
{
    struct client *page = join_as(1, "page");

    cr_expect_str_eq(ask(backend, "p.*"), "MSG _INBOX.a 9 1\r\n3\r\n");
    cr_expect_str_eq(ask(backend, "p.a"), "MSG _INBOX.a 9 1\r\n1\r\n");
    cr_expect_str_eq(ask(backend, "none.>"), "MSG _INBOX.a 9 1\r\n0\r\n");
    cr_expect_str_eq(ask(page, "p.*"), "MSG _INBOX.a 9 1\r\n2\r\n");
    cr_expect_eq(count_of(ask(page, "q.*"), "NATS/1.0 403 "), 1);
    cr_expect_eq(count_of(ask(page, "p..a"), "NATS/1.0 400 "), 1);
    cr_expect_eq(table_count(&store_of(backend->account)->counters), 0);
}

Test(count, http_counts_on_one_connection)
{
    static const char *const cases[][2] = {{"subject=p.*", "\r\n\r\n2\n"},
                                           {"subject=q.*", " 403 "},
                                           {"subject=p.a", "\r\n\r\n1\n"},
                                           {"subject=p.a&subject=p.b", " 400 "}};
    struct client *c;

    fixture.port_kind = PORT_HTTP;
    c = join_saying(0, nullptr);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *response;

        sayf(c, "GET /count?%s HTTP/1.1\r\nHost: a\r\n\r\n", cases[i][0]);
        pass(0.001);
        response = heard(c);
        cr_expect_eq(count_of(response, cases[i][1]), 1, "%s", response);
    }
}

Test(count, watcher_gets_each_change_at_most_once_per_second)
{
    struct client *c = join_as(1, "backend");

    say(c, "SUB $SYS.READ.COUNT.p.> 1\r\n");
    cr_expect_str_eq(bodies(c), "count 3 ");
    for (int i = 0; i < 2000; i++)
        sayf(backend, "PUB p.brief.%d 1\r\nx\r\n", i);
    cr_expect_str_eq(after(0.5, c), "");
    cr_expect_str_eq(after(2, c), "count 2003 ");
    say(backend, "PUB p.a 1\r\ny\r\n");
    cr_expect_str_eq(after(2, c), "");
    cr_expect_not_null(strstr(after(4, c), "count 3 "));
    say(c, "UNSUB 1\r\nPUB p.c 1\r\nx\r\n");
    cr_expect_str_eq(after(3, c), "");
    cr_expect_eq(table_count(&store_of(backend->account)->counters), 0);
}

Test(count, request_includes_the_latest_values_while_somebody_watches_the_count)
{
    struct client *watcher = join_as(1, "backend");

    say(watcher, "SUB $SYS.READ.COUNT.p.* 1\r\n");
    cr_expect_str_eq(bodies(watcher), "count 3 ");
    say(backend, "PUB p.c 1\r\nx\r\n");
    cr_expect_str_eq(ask(backend, "p.*"), "MSG _INBOX.a 9 1\r\n4\r\n");
    cr_expect_str_eq(after(1.5, watcher), "count 4 ");
}

/* The new subject sorts before those that the running counting has yet to visit. */
Test(count, request_does_not_use_a_counting_that_began_before_its_value)
{
    struct client *first = join_as(1, "backend");

    for (int i = 0; i < 5000; i++)
        sayf(backend, "PUB q.%d 1\r\nx\r\n", i);
    turn_input(&first->peer, bytes_of_str("SUB i 1\r\nPUB $SYS.REQ.COUNT i 3\r\nq.*\r\n"), nullptr,
               fixture.now_ns);
    say(backend, "PUB q.! 1\r\nx\r\nSUB i 1\r\nPUB $SYS.REQ.COUNT i 3\r\nq.*\r\n");
    cr_expect_str_eq(after(0.25, backend), "5002 ");
}

Test(count, watchers_share_a_counter_unless_their_permissions_differ)
{
    struct client *all[] = {join_as(0, "backend"), join_as(1, "backend")};
    struct client *page = join_as(1, "page");

    for (int i = 0; i < 2; i++) {
        say(all[i], "SUB $SYS.READ.COUNT.p.* 1\r\n");
        cr_expect_str_eq(bodies(all[i]), "count 3 ");
    }
    say(page, "SUB $SYS.READ.COUNT.p.* 1\r\n");
    cr_expect_str_eq(bodies(page), "count 2 ");
    cr_expect_eq(table_count(&store_of(backend->account)->counters), 1);
    leave(all[0]);
    cr_assert(peer_move(&all[1]->peer, fixture.shards[0]));
    say(backend, "PUB p.a 0\r\n\r\n");
    cr_expect_str_eq(after(3, all[1]), "count 2 ");
    cr_expect_str_eq(bodies(page), "count 1 ");
}

Test(count, watcher_follows_its_permissions)
{
    struct client *page = join_as(1, "page");

    say(page, "SUB $SYS.READ.COUNT.p.* 1\r\nSUB $SYS.READ.COUNT.q.* 2\r\n");
    cr_expect_str_eq(bodies(page),
                     "count 2 refused Permissions Violation for Subscription to \"q.*\" ");
    configure_with("other");
    cr_expect_str_eq(after(2, page), "count 3 ");
    configure_with("p.*");
    cr_expect_str_eq(after(2, page), "refused Permissions Violation for Subscription to \"p.*\" ");
}

Test(count, client_watches_a_limited_number_of_counts)
{
    for (int i = 0; i < 257; i++)
        sayf(backend, "SUB $SYS.READ.COUNT.p.%d %d\r\n", i, i);
    cr_expect_eq(count_of(heard(backend), "\nrefused "), 1);
}
