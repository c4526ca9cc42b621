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

/* Frees the idle counters, and returns whether a shared one is left. */
static bool is_any_counter_used(void)
{
    count_free(store_of(backend->account));
    return store_of(backend->account)->counters != nullptr;
}

/* Returns what <c> gets for this text before the node has another turn, which a further chunk would take. */
static const char *answer_at_once(struct client *c, const char *text)
{
    turn_input(&c->peer, bytes_of_str(text), nullptr, fixture.now_ns);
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
    cr_expect_not(is_any_counter_used());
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
    cr_expect_not(is_any_counter_used());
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
    leave(all[0]);
    cr_assert(peer_move(&all[1]->peer, fixture.shards[0]));
    say(backend, "PUB p.a 0\r\n\r\n");
    cr_expect_str_eq(after(3, all[1]), "count 2 ");
    cr_expect_str_eq(bodies(page), "count 1 ");
}

Test(count, large_room_is_visited_only_once)
{
    for (int i = 0; i < 5000; i++)
        sayf(backend, "PUB p.%d.room 1\r\nx\r\n", i);
    say(backend, "SUB i 1\r\nPUB $SYS.REQ.COUNT i 8\r\np.*.room\r\n");
    cr_expect_str_eq(after(0.25, backend), "5000 ");
    say(backend, "PUB p.new.room 1\r\nx\r\nPUB p.1.room 1\r\ny\r\nPUB p.2.room 0\r\n\r\n"
                 "PUB p.3.room 0\r\n\r\nPUB p.4.other 1\r\nx\r\n");
    cr_expect_str_eq(answer_at_once(backend, "PUB $SYS.REQ.COUNT i 8\r\np.*.room\r\n"), "4999 ");
    cr_expect_str_eq(answer_at_once(join_as(1, "backend"), "SUB $SYS.READ.COUNT.p.*.room 1\r\n"),
                     "count 4999 ");
}

/* Each counter alone would need ten chunks, so the 200 chunks of these clients would finish only 20. */
Test(count, rooms_that_are_watched_at_once_share_their_first_counting)
{
    struct client *c = join_as(1, "backend");
    const char *text = "";

    for (int i = 0; i < 5000; i++)
        sayf(backend, "PUB p.%d.%d 1\r\nx\r\n", i, i % 100);
    for (int i = 0; i < 100; i++) {
        turn_input(&join_as(0, "backend")->peer,
                   bytes_of_str(text_of("SUB $SYS.READ.COUNT.p.*.%d 1\r\n", i)), nullptr,
                   fixture.now_ns);
    }
    for (int i = 0; i < 100; i++)
        text = text_of("%sSUB $SYS.READ.COUNT.p.*.%d %d\r\n", text, i, i);
    say(c, text);
    cr_expect_eq(count_of(bodies(c), "count 50 "), 100);
}

/* Each subscription gives the client one chunk, and a counter alone would need ten. */
Test(count, rooms_that_one_client_watches_share_their_first_counting)
{
    const char *text = "";

    for (int i = 0; i < 5000; i++)
        sayf(backend, "PUB p.%d.%d 1\r\nx\r\n", i, i % 100);
    for (int i = 0; i < 150; i++)
        text = text_of("%sSUB $SYS.READ.COUNT.p.*.%d %d\r\n", text, i % 100, i);
    say(backend, text);
    cr_expect_eq(count_of(bodies(backend), "count 50 "), 150);
}

Test(count, request_leaves_out_expired_values_that_maintenance_has_yet_to_remove)
{
    struct client *subscriber = join_as(0, "backend");
    struct client *c = join_as(1, "backend");

    say(subscriber, "SUB p.brief.a 1\r\n");
    say(backend, "PUB p.brief.a 1\r\nx\r\n");
    for (int i = 0; i < 100; i++)
        sayf(backend, "PUB q.%d 1\r\nx\r\n", i);
    cr_expect_str_eq(ask(c, "p.brief.*"), "MSG _INBOX.a 9 1\r\n1\r\n");
    heard(subscriber);
    fixture.now_ns += 5 * SECOND;
    cr_expect_str_eq(answer_at_once(c, "PUB $SYS.REQ.COUNT _INBOX.a 9\r\np.brief.*\r\n"), "0 ");
    pass(0.25);
    cr_expect_eq(count_of(heard(subscriber), "expired"), 1);
}

Test(count, idle_counters_end_with_the_values_of_the_store)
{
    for (int i = 0; i < 100; i++)
        sayf(backend, "PUB p.brief.%d 1\r\nx\r\n", i);
    for (int i = 0; i < 100; i++)
        ask(backend, text_of("p.%d.*", i));
    cr_expect_not_null(store_of(backend->account)->counters);
    configure("accounts { A { users: [ {user: backend, password: x} ] } }");
    pass(1);
    cr_expect_null(store_of(backend->account)->counters);
}

static void configure_rules(uint32_t variant)
{
    static const char *const rules[] = {
        "\"p.>\"", "{subject: \"p.a.*\", max_age: 1s}, {subject: \"p.>\", history: 2}",
        "{subject: \"p.*.*\", max_messages: 1500}", "\"p.b.*\", {subject: \"p.c.>\", max_age: 2s}"};

    configure(
        text_of("accounts { A { users: [ {user: backend, password: x} ]\nlast_value: [ %s ] } }",
                rules[variant % (sizeof rules / sizeof *rules)]));
}

/* Visits all subjects, as a request for their values would. */
static size_t count_plainly(const char *pattern)
{
    const struct store *store = store_of(backend->account);
    const struct subject *s;
    size_t count = 0;

    for (uint32_t at = 0; (s = table_next(&store->by_name, &at)) != nullptr;) {
        count += subject_is_visible(store, s, fixture.now_ns, false) &&
                 subject_matches(bytes_of_str(pattern), subject_name(s));
    }
    return count;
}

static void change_values(struct random *random, uint32_t count)
{
    for (; count > 0; count--) {
        const char *subject =
            text_of("p.%c.%u%s", "abc"[random_below(random, 3)], random_below(random, 900),
                    random_below(random, 8) == 0 ? ".x" : "");

        turn_input(&backend->peer,
                   bytes_of_str(text_of("PUB %s %s\r\n", subject,
                                        random_below(random, 4) == 0 ? "0\r\n" : "1\r\nx")),
                   nullptr, fixture.now_ns);
    }
}

/* The first counting of most patterns takes several chunks, and the values change between them. */
Test(count, shared_counters_stay_exact_through_updates_evictions_expiry_and_reloads)
{
    static const char *const patterns[] = {"p.>",   "p.a.*", "p.*.*",   "p.b.>",
                                           "*.c.*", "p.*.7", "p.*.*.x", ">"};
    constexpr uint32_t pattern_count = sizeof patterns / sizeof *patterns;

    for (uint64_t seed = 0; seed < 12; seed++) {
        struct client *watcher;
        struct random random;

        random_init(&random, seed);
        configure_rules((uint32_t)seed);
        watcher = join_as(1, "backend");
        change_values(&random, 2500);
        cr_assert_not(is_any_counter_used());
        for (uint32_t round = 0; round < 2 * pattern_count; round++) {
            const char *pattern = patterns[round % pattern_count];
            const char *expected;
            const char *answer;

            /* Several at once begin a sweep, which some of them leave again. */
            for (uint32_t i = 0, count = seed % 3 == 0 ? 1 : random_below(&random, 12); i < count;
                 i++) {
                const char *watched = patterns[(round + i) % pattern_count];

                turn_input(
                    &watcher->peer,
                    bytes_of_str(text_of("SUB $SYS.READ.COUNT.%s %u\r\nUNSUB %u\r\n", watched,
                                         12 * round + i, random_below(&random, 24 * (round + 1)))),
                    nullptr, fixture.now_ns);
                change_values(&random, 100);
            }
            if (random_below(&random, 8) == 0)
                configure_rules(random_below(&random, 4));
            pass(0.1 * random_below(&random, 8));
            expected = text_of("\r\n%zu\r\n", count_plainly(pattern));
            answer = ask(backend, pattern);
            for (int i = 0; i < 100 && *answer == '\0'; i++) {
                pass(1e-8);
                answer = heard(backend);
            }
            cr_assert_eq(count_of(answer, expected), 1, "seed %u, round %u: %s instead of %s",
                         (unsigned)seed, round, answer, expected);
        }
        leave(watcher);
    }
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
