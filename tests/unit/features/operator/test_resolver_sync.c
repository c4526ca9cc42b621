/* A full resolver gets all accounts from a nats-server, which sends at its own pace and reads nothing meanwhile. */
#include "node/features/operator/operator_state.h"
#include "node/features/operator/resolver/resolver.h"
#include "tests/unit/broker/fake_resolver.h"

#include <criterion/criterion.h>

#define PACK "$SYS.REQ.CLAIMS.PACK"

static struct fake_route *b;

static void wait_for(int seconds)
{
    for (int i = 0; i < 2 * seconds; i++) {
        fake_route_say(b, "PONG\r\n");
        pass(0.5);
        run_tasks(UINT_MAX);
    }
}

static bool is_asked(const char *subject)
{
    return strstr(fake_route_heard(b), text_of("RMSG $SYS %s ", subject)) != NULL;
}

static bool is_ready(void)
{
    return operator_module.unready(fixture.shards[SHARD_HOME]) == NULL;
}

static void start(void)
{
    b = fake_resolver_open();
    wait_for(1);
    cr_assert(is_asked(PACK));
}

TestSuite(resolver_sync, .init = start, .fini = fake_resolver_close);

static const char *token_of(const char *name)
{
    return signed_token("O", name, "account", UNLIMITED_ACCOUNT);
}

static void send_token(const char *name)
{
    fake_resolver_sends(b, RESOLVER_INBOX "PACK",
                        bytes_of_str(text_of("%s|%s", test_key(name), token_of(name))));
}

static void send_end(void)
{
    fake_resolver_sends(b, RESOLVER_INBOX "PACK", bytes_of("", 0));
}

/* Sends more than the backlog holds, while the disk does nothing. "A1" comes last. */
static void overrun_the_disk(void)
{
    static char large[500000];

    memset(large, 'x', sizeof large);
    large[NKEY_TEXT_LEN] = '|';
    for (size_t left = RESOLVER_BACKLOG_BYTES_MAX / sizeof large; left > 0; left--) {
        memcpy(large, test_key(left == 1 ? "A1" : "Alarge"), NKEY_TEXT_LEN);
        fake_resolver_sends(b, RESOLVER_INBOX "PACK", bytes_of(large, sizeof large));
    }
    wait_for(1);
    fake_route_heard(b);
    fake_resolver_sends(b, PACK, bytes_of("", 0));
    wait_for(1);
    cr_expect_not(is_asked("reply"), "a node that has to catch up answers no PACK");
    send_end();
    wait_for(1);
}

static void answer_lookup(const char *name, const char *token)
{
    fake_resolver_sends(b, text_of(RESOLVER_INBOX "%s", test_key(name)), bytes_of_str(token));
}

Test(resolver_sync, route_that_reads_nothing_stays_open_while_tokens_arrive)
{
    fake_resolver_sends(b, "$SYS.REQ.CLAIMS.LIST", bytes_of("", 0));
    run_tasks(UINT_MAX);
    fake_route_takes(b, 10);
    for (int i = 0; i < 30 && !fake_route_is_cut(b); i++) {
        send_token("A1");
        wait_for(1);
    }
    cr_assert_not(fake_route_is_cut(b));
}

Test(resolver_sync, tokens_that_overrun_the_disk_are_looked_up_without_a_second_pack)
{
    overrun_the_disk();
    cr_assert(is_asked(text_of("$SYS.REQ.ACCOUNT.%s.CLAIMS.LOOKUP", test_key("A1"))));
    cr_expect_not(is_ready());
    answer_lookup("A1", token_of("A1"));
    for (int i = 0; i < 64; i++)
        answer_lookup("Alarge", token_of("Alarge"));
    wait_for(15);
    cr_expect(is_stored(test_key("A1")));
    cr_expect(is_ready());
    cr_expect_not(is_asked(PACK));
    fake_resolver_sends(b, PACK, bytes_of("", 0));
    wait_for(1);
    cr_expect(is_asked("reply"));
}

Test(resolver_sync, sync_is_repeated_if_nobody_answers_its_lookups)
{
    overrun_the_disk();
    wait_for(25);
    cr_expect_not(is_asked(PACK));
    wait_for(20);
    cr_expect(is_asked(PACK));
    cr_expect_not(is_ready());
}

Test(resolver_sync, answer_that_goes_on_over_a_new_route_ends_before_the_next_pack)
{
    send_token("A1");
    wait_for(1);
    fake_route_leaves(b);
    b = fake_resolver_joins("b");
    send_token("A2");
    wait_for(5);
    cr_expect_not(is_asked(PACK));
    send_end();
    wait_for(1);
    cr_expect(is_asked(PACK));
    cr_expect_not(is_ready(), "tokens may have been lost with the old route");
    send_end();
    wait_for(1);
    cr_expect(is_ready());
}

Test(resolver_sync, lookup_without_an_answer_is_a_problem_for_a_while)
{
    struct shard *home = fixture.shards[SHARD_HOME];

    cr_expect_null(operator_module.problem(home));
    wait_for(5); /* the node asks for the token of the system account */
    cr_expect_not_null(operator_module.problem(home));
    send_token("Asystem");
    wait_for(100);
    cr_expect_null(operator_module.problem(home));
}

Test(resolver_sync, answer_keeps_the_nul_in_the_reply_subject)
{
    fake_route_say_bytes(
        b, LITERAL("RS+ $SYS *\r\nRMSG $SYS $SYS.REQ.CLAIMS.LIST reply\0x 0\r\n\r\n"));
    wait_for(1);
    cr_expect(has_bytes(peer_hears(&b->route->peer), LITERAL("RMSG $SYS reply\0x ")));
}
