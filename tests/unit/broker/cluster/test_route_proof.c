/* Which addresses get the cluster password. tests/integration/cluster/lost_address.test.js has the handshake. */
#include "node/broker/cluster/membership.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

static void begin(const char *seed)
{
    fixture_open(1);
    cluster_options(&fixture.options);
    fixture.options.cluster_user = (char *)(uintptr_t)"u";
    fixture.options.cluster_password = (char *)(uintptr_t)"secret";
    if (seed != nullptr)
        name_seed(seed, 6222);
    cluster_begin();
}

TestSuite(route_proof, .fini = fixture_close);

/* Returns the peer that has just announced node c. */
static struct fake_route *begin_with_announcement(void)
{
    struct fake_route *b;

    begin(nullptr);
    b = fake_route_connects("b");
    b->connect = ",\"user\":\"u\",\"pass\":\"secret\"";
    fake_route_introduces_itself(b);
    fake_route_say(b, gossip_about("c"));
    pass(0.2);
    return b;
}

/* Accepts the next dial as <name>, and hangs up. */
static bool gets_password(const char *name)
{
    struct fake_route *n = fake_route_is_reached(name);
    bool has_password = count_of(fake_route_heard(n), "secret") > 0;

    fake_route_leaves(n);
    pass(1);
    return has_password;
}

Test(route_proof, an_announcement_counts_until_it_is_old)
{
    struct fake_route *b = begin_with_announcement();

    cr_expect(gets_password("c"));
    cr_expect(gets_password("c"), "it may take another password");
    for (uint64_t ns = 0; ns < DIAL_TARGET_GONE_NS; ns += CLOCK_NS_PER_SEC) {
        fake_route_say(b, "PONG\r\n");
        pass(1);
    }
    cr_expect_not(gets_password("c"));
    fake_route_say(b, gossip_about("c"));
    pass(5);
    cr_expect(gets_password("c"), "a nats-server rejoins like this");
}

Test(route_proof, an_announcement_ends_when_nobody_listens)
{
    begin_with_announcement();
    dial_fails();
    pass(1);
    cr_expect_not(gets_password("c"));
}

Test(route_proof, an_announcement_ends_with_the_route)
{
    struct fake_route *c;

    begin_with_announcement();
    c = fake_route_is_reached("c");
    fake_route_say(c, info_of(c));
    fake_route_say(c, "RS+ $G foo\r\n");
    fake_route_leaves(c);
    pass(1);
    cr_expect_not(gets_password("c"));
}

Test(route_proof, a_seed_gets_the_password_until_its_name_no_longer_exists)
{
    struct seed *seed;

    begin("10.0.0.2");
    asked_to_dial();
    cr_expect(gets_password("b"));
    seed = test_cluster.dial_targets.seeds;
    seed->failures = 1;
    seed->due_ns = UINT64_MAX;
    cr_expect(gets_password("b"), "the name service has only failed");
    seed->is_unknown = true;
    cr_expect_not(gets_password("b"));
}
