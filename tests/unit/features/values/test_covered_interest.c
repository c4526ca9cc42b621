/* Subscriptions that a last_value rule covers are not announced to other natter nodes. */
#include "node/broker/cluster/interest_sync.h"
#include "tests/unit/features/values/value_lines.h"

static struct fake_route *natter, *stock;

/* Returns only the lines about interest in the global account. */
static const char *interest_heard(struct fake_route *n)
{
    const char *lines = "";

    fixture_carry();
    for (const char *at = fake_route_heard(n), *end; (end = strstr(at, "\r\n")) != NULL;
         at = end + 2) {
        if (strncmp(at, "RS+ $G ", 7) == 0 || strncmp(at, "RS- $G ", 7) == 0)
            lines = text_of("%s%c%.*s;", lines, at[2], (int)(end - at - 7), at + 7);
    }
    return lines;
}

static void expect_interest(const char *at_natter, const char *at_stock)
{
    const char *text = interest_heard(natter);

    cr_expect_str_eq(text, at_natter, "natter: \"%s\", expected \"%s\"", text, at_natter);
    text = interest_heard(stock);
    cr_expect_str_eq(text, at_stock, "nats-server: \"%s\", expected \"%s\"", text, at_stock);
}

static void beside_both(void)
{
    begin(2, PRICES);
    natter = natter_dials_in("b");
    stock = fake_route_dials_in("c");
}

TestSuite(covered_interest, .init = beside_both, .fini = fixture_close);

Test(covered_interest, only_nats_servers_learn_of_it)
{
    struct client *c = join(1);

    say(c, "SUB p.a 1\r\nSUB p.b.> 2\r\n");
    expect_interest("", "+p.a;+p.b.>;");
    cr_expect_str_eq(interest_heard(new_node("d")), "+p.>;");
    fake_route_say(natter, "RMSG $G p.a 1\r\nx\r\n");
    cr_expect_eq(count_of(heard(c), "MSG p.a 1"), 1);
    say(c, "UNSUB 1\r\n");
    expect_interest("", "-p.a;");
}

Test(covered_interest, groups_wider_patterns_and_special_subjects_stay_exact)
{
    const char *exact = "+p.a q 1;+p.>;+$SRV.a;+_INBOX.a;";

    configure("last_value: \"*.a\"");
    expect_interest("+*.a;-p.>;", "+*.a;-p.>;");
    say(join(0), "SUB p.a q 1\r\nSUB p.> 2\r\nSUB $SRV.a 3\r\nSUB _INBOX.a 4\r\nSUB p.a 5\r\n");
    expect_interest(exact, text_of("%s+p.a;", exact));
}

Test(covered_interest, leaf_node_learns_of_it_and_makes_it_exact)
{
    struct leaf *leaf = fake_leaf_joins("west");

    say(join(0), "SUB p.a 1\r\n");
    cr_expect_eq(count_of(fake_leaf_heard(leaf), "LS+ p.a\r\n"), 1);
    expect_interest("", "+p.a;");
    fake_leaf_say(leaf, "LS+ p.a\r\n");
    expect_interest("+p.a;", "");
}

Test(covered_interest, imported_interest_stays_exact)
{
    struct client *c;

    configure("accounts { A { " PRICES "exports: [{stream: \"p.>\"}] }\n"
              "B { users: [{user: b, password: x}]\n"
              "imports: [{stream: {account: A, subject: \"p.>\"}}] } }\nno_auth_user: b");
    c = join(0);
    fake_route_heard(natter);
    say(c, "SUB p.a 1\r\n");
    cr_expect_eq(count_of(fake_route_heard(natter), "RS+ A p.a\r\n"), 1);
}

Test(covered_interest, removed_rule_is_announced_until_its_last_subscription_ends)
{
    struct client *c = join(1);

    say(c, "SUB p.a 1\r\nSUB p.b 2\r\nSUB p.brief 3\r\nUNSUB 3\r\n");
    configure(PRICES);
    configure("");
    expect_interest("", "+p.a;+p.b;");
    say(c, "SUB p.c 3\r\nUNSUB 1\r\n");
    expect_interest("+p.c;", "+p.c;-p.a;");
    say(c, "UNSUB 2\r\n");
    cr_expect_str_eq(interest_heard(natter), "-p.>;");
}

Test(covered_interest, added_rule_covers_only_new_subjects)
{
    struct client *c = join(0);

    say(c, "SUB q.a 1\r\n");
    configure("last_value: [\"p.>\", \"q.>\"]");
    expect_interest("+q.a;+q.>;", "+q.a;+q.>;");
    say(c, "UNSUB 1\r\nSUB q.a 1\r\nSUB q.b 2\r\nSUB p.b 3\r\n");
    expect_interest("", "+q.b;+p.b;");
    say(c, "UNSUB 1\r\n");
    expect_interest("-q.a;", "-q.a;");
}

Test(covered_interest, narrower_rule_is_announced_before_the_wider_one_is_withdrawn)
{
    say(join(0), "SUB p.a.> 1\r\n");
    expect_interest("", "+p.a.>;");
    configure("last_value: \"p.a.>\"");
    expect_interest("+p.a.>;-p.>;", "-p.>;");
}

Test(covered_interest, rule_is_announced_if_permissions_allow_only_a_part_of_it)
{
    say(join(0), "SUB p.a 1\r\nSUB q 2\r\n");
    interest_heard(natter);
    configure(PRICES "of_nodes { import { allow: p.a } }");
    interest_sync_permissions(&test_cluster);
    cr_expect_str_eq(interest_heard(natter), "-q;+p.>;");
}

Test(covered_interest, slow_routes_get_the_same_net_result)
{
    struct client *c = join(0);

    test_cluster.interest_lines_max = 0;
    fake_route_say(natter, "RS+ $G foo\r\n");
    fake_route_say(stock, "RS+ $G foo\r\n");
    say_large(join(0), "foo", 'x', LINK_READY_BYTES);
    say(c, "SUB p.a 1\r\nSUB p.b 2\r\nSUB p.c 3\r\n");
    say(c, "UNSUB 3\r\n");
    configure("last_value: p.b");
    expect_interest("+p.b;", "+p.a;+p.b;");
}
