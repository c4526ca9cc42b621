/* Tenants that share a store, and the records of their usage. */
#include "tests/unit/features/values/value_lines.h"
#include "tests/unit/monitor/get_endpoint.h"

#define TENANTS "tenants: \"*.{{tenant}}.>\"\n"

static void close_node(void)
{
    free_pages();
    fixture_close();
}

TestSuite(fair_store, .fini = close_node);

/* Publishes to <prefix>.0, <prefix>.1 and so on. */
static void store_values(const char *prefix, int count, int size)
{
    struct client *c = join(0);

    for (int i = 0; i < count; i++)
        sayf(c, "PUB %s.%d %d\r\n%*d\r\n", prefix, i, size, size, i);
    settle();
    probe_check(&fixture.broker.global);
}

static int count_values(const char *prefix, int count)
{
    int found = 0;

    while (count-- > 0)
        found += value_of(text_of("%s.%d", prefix, count))[0] != '\0';
    return found;
}

static const json_t *usage_of(const char *tenant)
{
    return item(get_json(text_of("/tenantz?tenant=%s", tenant)), "tenants", 0, 1);
}

static void expect_flood_evicts_only_itself(void)
{
    store_values("v.quiet", 20, 10);
    store_values("v.loud", 200, 1000);
    cr_expect_eq(count_values("v.quiet", 20), 20);
    cr_expect_str_empty(value_of("v.loud.0"));
    cr_expect_str_not_empty(value_of("v.loud.199"));
    expect_number(usage_of("quiet"), "evictions", 0);
    expect_number(usage_of("loud"), "evictions", (uint64_t)(200 - count_values("v.loud", 200)));
    expect_number(usage_of("loud"), "stored_msgs", (uint64_t)count_values("v.loud", 200));
}

Test(fair_store, bytes_of_a_rule)
{
    begin(1, TENANTS "last_value: { subject: \"v.>\", max_bytes: 50kb }");
    expect_flood_evicts_only_itself();
}

Test(fair_store, messages_of_a_rule)
{
    begin(1, TENANTS "last_value: { subject: \"v.>\", history: 5, max_messages: 50 }");
    expect_flood_evicts_only_itself();
}

Test(fair_store, bytes_of_the_account)
{
    begin(1,
          TENANTS "last_value: \"v.>\", authorization { limits { max_last_value_bytes: 50kb } }");
    expect_flood_evicts_only_itself();
}

Test(fair_store, messages_of_the_account)
{
    begin(1, TENANTS "last_value: \"v.>\", authorization { limits { max_last_values: 50 } }");
    expect_flood_evicts_only_itself();
}

Test(fair_store, memory_of_the_node)
{
    begin(1, TENANTS "last_value: \"v.>\"");
    fixture.broker.accounts.store_settings.memory_bytes = 400'000;
    expect_flood_evicts_only_itself();
}

Test(fair_store, account_compares_tenants_across_rules)
{
    begin(1, TENANTS "last_value: [ \"u.>\", \"v.>\", \"w.>\" ]\n"
                     "authorization { limits { max_last_values: 50 } }");
    store_values("u.quiet", 20, 10);
    store_values("v.loud", 18, 10);
    store_values("w.loud", 18, 10);
    cr_expect_eq(count_values("u.quiet", 20), 20);
}

Test(fair_store, late_tenant_gets_an_equal_share)
{
    begin(1, TENANTS "last_value: { subject: \"v.>\", max_messages: 50 }");
    store_values("v.first", 100, 10);
    cr_expect_eq(count_values("v.first", 100), 50);
    store_values("v.second", 100, 10);
    cr_expect_eq(count_values("v.first", 100), 25);
}

Test(fair_store, flood_of_ids_leaves_those_of_others)
{
    struct client *c;

    begin(1, TENANTS "last_value: { subject: \"v.>\", max_bytes: 5kb }");
    c = join(0);
    for (int i = 0; i <= 200; i++) {
        sayf(c, "HPUB v.%s.a 30 31\r\nNATS/1.0\r\nNats-Msg-Id: %03d\r\n\r\n%d\r\n",
             i % 200 == 0 ? "quiet" : "loud", i % 200, i / 200);
    }
    cr_expect_str_eq(value_of("v.quiet.a"), "0");
}

Test(fair_store, flood_does_not_keep_older_values_of_others_from_being_fetched)
{
    struct fake_route *b;

    begin(1, TENANTS "last_value: { subject: \"v.>\", max_messages: 50 }");
    b = met_node("b");
    store_values("v.loud", 100, 10);
    fake_route_sayf(b, "LVSYNC $G DONE 0%s\r\n",
                    progress(sequence_of("b", SEQUENCE_VALUES), in(-SECOND)));
    fake_route_say(b, entry("v.quiet.0", in(-2 * SECOND), "old"));
    cr_expect_str_eq(value_of("v.quiet.0"), "old");
}

Test(fair_store, reload_applies_to_the_stored_messages)
{
    begin(1, "last_value: { subject: \"v.>\", max_messages: 50 }");
    store_values("v.quiet", 20, 10);
    configure(TENANTS "last_value: { subject: \"v.>\", max_messages: 50 }");
    settle();
    store_values("v.loud", 100, 10);
    cr_expect_eq(count_values("v.quiet", 20), 20);
    expect_number(usage_of("quiet"), "stored_msgs", 20);
    configure("last_value: { subject: \"v.>\", max_messages: 50 }");
    settle();
    store_values("v.loud", 100, 10);
    cr_expect_eq(count_values("v.quiet", 20), 0);
    cr_expect_eq(store_of(&fixture.broker.global)->tenant_bytes, 0);
}

Test(fair_store, report_is_sorted_and_limited)
{
    const json_t *page;

    begin(1, TENANTS);
    store_values("v.b", 3, 1);
    store_values("v.a", 2, 50);
    store_values("v.c", 1, 10);
    page = get_json("/tenantz?limit=2");
    expect_number(page, "total", 3);
    expect_text(item(page, "tenants", 0, 2), "tenant", "b");
    expect_text(item(page, "tenants", 1, 2), "tenant", "a");
    expect_text(item(get_json("/tenantz?sort=bytes"), "tenants", 1, 3), "tenant", "c");
    expect_text(item(get_json("/tenantz?sort=tenant&after=a"), "tenants", 0, 2), "tenant", "b");
    expect_missing(get_json("/tenantz?acc=OTHER"), "unlisted");
}
