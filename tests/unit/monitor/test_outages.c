/* The times in which other nodes were unreachable. */
#include "tests/unit/broker/fake_route.h"
#include "tests/unit/monitor/get_endpoint.h"

static void begin(void)
{
    cluster_open(1);
}

static void end(void)
{
    free_pages();
    fixture_close();
}

TestSuite(outages, .init = begin, .fini = end);

static struct fake_route *node_joins(const char *name)
{
    struct fake_route *n = fake_route_dials_in(name);

    fake_route_say(n, "RS+ $G foo\r\n");
    return n;
}

static json_t *get_outages(void)
{
    facts.now_ns = fixture.now_ns;
    return json_object_get(json_object_get(get_json("/varz"), "natter"), "outages");
}

Test(outages, outage_of_a_silent_node_lasts_from_its_last_line_until_it_is_back)
{
    json_t *outage;

    node_joins("b");
    pass(20);
    outage = json_array_get(get_outages(), 0);
    expect_text(outage, "cause", "Stale Connection");
    expect_number(outage, "duration_ms", 20000);
    cr_expect(json_is_false(json_object_get(outage, "is_back")));
    pass(5);
    node_joins("b");
    pass(1);
    outage = json_array_get(get_outages(), 0);
    expect_number(outage, "duration_ms", 25000);
    cr_expect(json_is_true(json_object_get(outage, "is_back")));
}

Test(outages, node_that_announces_its_end_is_not_listed)
{
    struct fake_route *b = node_joins("b");
    struct fake_route *c = node_joins("c");

    b->more = ",\"stopping\":true";
    c->more = ",\"ldm\":true";
    fake_route_say(b, info_of(b));
    fake_route_say(c, info_of(c));
    fake_route_leaves(b);
    fake_route_leaves(c);
    cr_expect_null(get_outages());
}

Test(outages, only_the_latest_are_kept)
{
    json_t *outages;

    for (int i = 0; i < CLUSTER_OUTAGES_MAX; i++)
        fake_route_leaves(node_joins("b"));
    fake_route_leaves(node_joins("c"));
    outages = get_outages();
    cr_expect_eq(json_array_size(outages), CLUSTER_OUTAGES_MAX);
    expect_text(json_array_get(outages, 0), "node", "c");
}
