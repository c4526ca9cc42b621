/* The rules that routes and leaf connections share. */
#include "lib/base/clock.h"
#include "node/broker/session/turn.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

static void two_shards(void)
{
    cluster_open(2);
    fake_leafs_begin();
}

TestSuite(link, .init = two_shards, .fini = fixture_close);

static uint64_t lost_as_too_large(void)
{
    return fixture.broker.global.losses.by_reason[LOSS_TOO_LARGE];
}

/* --- input that is too large ------------------------------------------------------------------ */

static void expect_that_large_input_is_skipped(struct leaf *other)
{
    size_t size = (size_t)fixture.options.max_payload + 1;
    struct client *reader = join(0);

    say(reader, "SUB > 1\r\n");
    fake_leaf_say(other, text_of("LMSG big %zu\r\n", size));
    fake_leaf_say(other, large('x', size));
    fake_leaf_say(other, "\r\nLMSG ");
    fake_leaf_say(other, large('s', LINK_LINE_MAX));
    fake_leaf_say(other, " 2\r\nhi\r\nLMSG word ");
    fake_leaf_say(other, large('r', CONTROL_LINE_BYTES_MAX + 1));
    fake_leaf_say(other, " 2\r\nhi\r\nLS+ ");
    fake_leaf_say(other, large('s', LINK_LINE_MAX));
    fake_leaf_say(other, "\r\nLMSG small 2\r\nok\r\n");
    cr_expect_str_eq(heard(reader), "MSG small 1 2\r\nok\r\n");
    cr_expect_eq(lost_as_too_large(), 3);
}

Test(link, hub_skips_what_is_too_large)
{
    expect_that_large_input_is_skipped(fake_leaf_joins("west"));
}

Test(link, leaf_node_skips_what_is_too_large)
{
    expect_that_large_input_is_skipped(fake_hub_accepts(""));
}

Test(link, nothing_is_skipped_before_the_login)
{
    struct leaf *leaf = fake_leaf_connects();

    fake_leaf_say(leaf, "LMSG big 100000\r\n");
    cr_expect_eq(leaf->peer.status, STATUS_PAYLOAD_TOO_LARGE);
}
