/* A private export reaches only the accounts that it names, also through chains of imports. */
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

/* SHOP exports everything that it imports from BANK. TILL is another customer of BANK, and exports nothing. */
static const char accounts[] =
    "accounts {\n"
    "BANK { users: [ {user: bank, password: x} ], last_value: [ \"pay.>\" ]\n"
    "  exports: [ {stream: \"pay.>\", accounts: [TILL, %s]}, {stream: rates}\n"
    "             {service: charge, accounts: [%s]}, {service: quote} ] }\n"
    "SHOP { users: [ {user: shop, password: x} ], mappings { buy: charge }\n"
    "  exports: [ {stream: \">\"}, {service: \">\", accounts: [ADS]} ]\n"
    "  imports: [ {stream: {account: BANK, subject: \"pay.>\"}}\n"
    "             {stream: {account: BANK, subject: rates}}\n"
    "             {service: {account: BANK, subject: charge}}\n"
    "             {service: {account: BANK, subject: quote}} ] }\n"
    "TILL { users: [ {user: till, password: x} ]\n"
    "  imports: [ {stream: {account: BANK, subject: \"pay.>\"}} ] }\n"
    "ADS { users: [ {user: ads, password: x} ]\n"
    "  imports: [ {stream: {account: SHOP, subject: \">\"}, prefix: shop}\n"
    "             {service: {account: SHOP, subject: \">\"}, to: \"ask.>\"} ] } }";

static struct client *bank;
static struct client *shop;
static struct client *ads;

static void admit(const char *names)
{
    configure(text_of(accounts, names, names));
}

static void begin(void)
{
    cluster_open(2);
    fake_leafs_begin();
    admit("SHOP");
    bank = join_as(0, "bank");
    shop = join_as(1, "shop");
    ads = join_as(1, "ads");
}

TestSuite(private_exports, .init = begin, .fini = fixture_close);

#define BOTH_STREAMS "PUB pay.1 1\r\nx\r\nPUB rates 1\r\nx\r\n"

Test(private_exports, a_chain_passes_on_only_the_public_stream)
{
    say(bank, "PUB pay.stored 1\r\nx\r\n");
    say(shop, "SUB > 1\r\n");
    say(ads, "SUB shop.> 1\r\nSUB shop.pay.* q 2\r\n");
    say(bank, BOTH_STREAMS);
    cr_expect_eq(count_of(heard(shop), "MSG "), 2);
    cr_expect_str_eq(heard(ads), "MSG shop.rates 1 1\r\nx\r\n");
}

Test(private_exports, a_reload_admits_and_removes_the_final_account)
{
    say(ads, "SUB shop.pay.> 1\r\n");
    admit("SHOP, ADS");
    say(bank, BOTH_STREAMS);
    cr_expect_str_eq(heard(ads), "MSG shop.pay.1 1 1\r\nx\r\n");
    admit("SHOP, TILL");
    say(bank, BOTH_STREAMS);
    cr_expect_str_eq(heard(ads), "");
}

Test(private_exports, a_leaf_node_of_the_final_account_gets_only_the_public_stream)
{
    struct leaf *leaf = fake_leaf_connects();

    fake_leaf_say(leaf, "CONNECT {\"name\":\"w\",\"cluster\":\"w\",\"user\":\"ads\",\"pass\":\"x\"}"
                        "\r\nLS+ shop.>\r\n");
    fake_leaf_heard(leaf);
    say(bank, BOTH_STREAMS);
    cr_expect_str_eq(fake_leaf_heard(leaf), "LMSG shop.rates 1\r\nx\r\n");
}

Test(private_exports, other_nodes_learn_no_interest_in_the_private_stream)
{
    struct fake_route *b = fake_route_dials_in("b");

    fake_route_heard(b);
    say(ads, "SUB shop.pay.7 1\r\n");
    cr_expect_eq(count_of(fake_route_heard(b), "RS+ BANK"), 0);
    fake_route_say(b, "RMSG BANK pay.7 1\r\nx\r\n");
    cr_expect_str_eq(heard(ads), "");
}

Test(private_exports, a_chain_calls_a_private_service_only_for_the_accounts_that_it_names)
{
    static const char requests[] =
        "PUB ask.charge 1\r\nx\r\nPUB ask.buy 1\r\nx\r\nPUB ask.quote 1\r\nx\r\n";
    const char *text;

    say(bank, "SUB charge 1\r\nSUB quote 2\r\n");
    say(ads, requests);
    text = heard(bank);
    cr_expect_eq(count_of(text, "MSG charge"), 0);
    cr_expect_eq(count_of(text, "MSG quote"), 1);
    admit("SHOP, ADS");
    say(ads, requests);
    cr_expect_eq(count_of(heard(bank), "MSG charge"), 2);
}

Test(private_exports, a_response_does_not_follow_stream_imports_at_any_node)
{
    struct fake_route *b = fake_route_dials_in("b");
    const char *reply;

    say(bank, "SUB charge 1\r\n");
    say(shop, "SUB _INBOX.1 1\r\nPUB charge _INBOX.1 1\r\nx\r\n");
    say(ads, "SUB shop.> 1\r\n");
    fake_route_say(b, "RS+ SHOP >\r\n");
    reply = strstr(heard(bank), "_R_.");
    cr_assert_not_null(reply);
    sayf(bank, "PUB %.*s 1\r\ny\r\n", (int)strcspn(reply, " "), reply);
    cr_expect_str_eq(heard(shop), "MSG _INBOX.1 1 1\r\ny\r\n");
    cr_expect_str_eq(heard(ads), "");

    /* The other node gets this line, and treats it like this one does. */
    cr_expect_eq(count_of(fake_route_heard(b), "RMSG SHOP _INBOX.1 | _sys_.> 1\r\n"), 1);
    fake_route_say(b, "RMSG SHOP _INBOX.1 | _sys_.> 1\r\ny\r\n");
    cr_expect_str_eq(heard(shop), "MSG _INBOX.1 1 1\r\ny\r\n");
    cr_expect_str_eq(heard(ads), "");
}
