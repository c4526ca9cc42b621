/* The registry when memory runs out.
 *
 * Each allocation of a scenario fails in turn, first alone and then together with all later
 * ones. Nothing may crash or leak, fixture_check() must pass at every step, and servers must be
 * able to register afterwards. */
#include "tests/unit/support/out_of_memory.h"

#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>
#include <stdio.h>

TestSuite(registry_out_of_memory, .timeout = 300);

/* Passes the text directly, without allocations of the fixture. */
static void session_receives(struct server_session *session, const char *text)
{
    if (session == NULL)
        return;
    server_session_input(session, bytes_of_str(text));
    fixture_check();
}

/* Frees a closing session, as the runtime would. */
static struct server_session *free_if_closing(struct server_session *session)
{
    if (session == NULL || !session->is_closing)
        return session;
    server_session_free(session);
    fixture_check();
    return NULL;
}

static struct server_session *session_registers(const char *id)
{
    struct server_session *session = server_session_open(&fixture.registry, "10.0.0.1", 40000);

    session_receives(session, connect_line(id, "shop"));
    session_receives(session, info_line(id, "shop", ""));
    return free_if_closing(session);
}

static void pass_time(uint64_t ns)
{
    fixture.now_ns += ns;
    registry_set_time(&fixture.registry, fixture.now_ns, fixture.wall_ns);
    registry_tick(&fixture.registry);
    fixture_check();
}

static bool visit_all(void *arg, struct subject *subject)
{
    (void)arg;
    (void)subject;
    return true;
}

static void run_scenario(void)
{
    struct server_session *a = session_registers("a");
    struct server_session *b = session_registers("b");
    const struct subjects_scope scope = {.account = bytes_of_str("$G")};

    session_receives(a, "RS+ $G orders.*\r\nRS+ $G orders.* q 2\r\nRS+ $G $SRV.PING.echo.1\r\n");
    session_receives(
        b, "RS+ $G orders.* q 1\r\nRS+ $G a.b.c.>\r\nRS+ acc orders.*\r\nRS- $G a.b.c.>\r\n");
    session_receives(a, "RMSG $SYS $SYS.SERVER.a.STATSZ "
                        "38\r\n{\"server\":{\"id\":\"a\"},\"statsz\":{\"a\":1}}\r\n");
    a = free_if_closing(a);
    b = free_if_closing(b);
    subjects_with_prefix(&fixture.registry.subjects, &scope, bytes_of_str(""), visit_all, NULL);
    session_receives(a, info_line("a", "shop", ",\"ldm\":true"));
    if (a != NULL && a->member != NULL)
        registry_drain(&fixture.registry, a->member);
    if (b != NULL && b->member != NULL)
        registry_tombstone(&fixture.registry, b->member);
    pass_time(3000000000);
    a = free_if_closing(a);
    if (a != NULL)
        server_session_free(a);
    fixture_check();
    pass_time(3000000000);
    b = free_if_closing(b);
    if (b != NULL)
        server_session_free(b);
    fixture_check();
}

/* Runs the scenario with allocation <nth> failing. Returns false if the scenario has fewer
 * allocations. */
static bool run_with_failure(uint32_t nth, bool for_good)
{
    bool has_failed;
    struct server *c;

    fixture_open();
    fixture.registry.events.listener = NULL;
    out_of_memory_begin(nth, for_good);
    run_scenario();
    has_failed = out_of_memory_end();
    c = server_registers("c");
    cr_assert_not_null(member_of(c));
    says(c, "RS+ $G after.all\r\n");
    cr_expect_eq(member_subject_count(member_of(c)), 1);
    fixture_close();
    return has_failed;
}

Test(registry_out_of_memory, only_the_requesting_connection_is_affected)
{
    uint32_t nth = 1;

    while (run_with_failure(nth, false)) {
        cr_assert(run_with_failure(nth, true));
        nth++;
    }
    cr_expect_gt(nth, 40, "the scenario allocates memory: %u", nth);
}

Test(registry_out_of_memory, failed_init_needs_no_fini)
{
    bool has_failed = true;

    for (uint32_t nth = 1; has_failed; nth++) {
        bool is_open;

        out_of_memory_begin(nth, false);
        is_open = fixture_try_open();
        has_failed = out_of_memory_end();
        cr_expect_eq(is_open, !has_failed);
        if (is_open)
            fixture_close();
    }
}

/* Removing a server must work without memory. */
Test(registry_out_of_memory, leaving_needs_no_memory)
{
    struct server *a;
    struct server *b;

    fixture_open();
    a = server_registers("a");
    b = server_registers("b");
    says(a, "RS+ $G same\r\nRS+ $G same.* q 1\r\nRS+ $G same.>\r\n");
    says(b, "RS+ $G same\r\nRS+ $G same.* q 1\r\nRS+ acc same.>\r\n");
    out_of_memory_begin(1, true);
    server_leaves(a);
    server_leaves(b);
    out_of_memory_end();
    cr_expect_eq(subjects_count(&fixture.registry.subjects), 0);
    cr_expect_eq(fixture.registry.member_count, 0);
    fixture_close();
}
