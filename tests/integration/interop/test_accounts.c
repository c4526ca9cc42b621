/* Accounts across both kinds of servers: separate, except for imports. */
#include "tests/support/c/mixed.h"

static const char accounts[] =
    "accounts {\n"
    " ALL { users = [ { user: any, password: any } ] }\n"
    " SHOP { users = [ { user: ali, password: ali } ]\n"
    "  exports = [ { stream: \"st.>\" }, { service: \"stock.*\" } ] }\n"
    " WEB { users = [ { user: eve, password: eve } ]\n"
    "  imports = [ { stream: { account: SHOP, subject: \"st.>\" }, prefix: shop }\n"
    "              { service: { account: SHOP, subject: \"stock.*\" }, to: \"ask.$1\" } ] }\n"
    "}\n"
    "no_auth_user: any\n";

TestSuite(accounts, .fini = mixed_fini, .timeout = 300);

/* Eve and Ali are at these servers. Eve receives Ali's stream and uses his service. Ali receives nothing from her
 * account. */
static void expect_import(size_t eves, size_t alis)
{
    natsConnection *eve = mixed_client_as(eves, "eve");
    natsConnection *ali = mixed_client_as(alis, "ali");
    natsSubscription *news = mixed_subscribe(eve, "shop.st.*");
    natsSubscription *all = mixed_subscribe(ali, "ask.>");
    natsMsg *answer;

    mixed_responder(ali, "stock.*", NULL);
    mixed_request_until_answered(eve, "ask.7"); /* waits until the interest has arrived */
    OK(natsConnection_RequestString(&answer, eve, "ask.8", "how many", MIXED_TIMEOUT_MS));
    cr_expect_str_eq(natsMsg_GetData(answer), "how many");
    natsMsg_Destroy(answer);
    OK(natsConnection_PublishString(ali, "st.a", "x"));
    mixed_expect(news, "shop.st.a x");
    cr_expect_eq(mixed_pending(all), 0);
    mixed_disconnect(ali);
    mixed_disconnect(eve);
}

Test(accounts, imports_work_across_servers)
{
    struct cluster_place places[2];

    mixed_kinds("natter nats", places);
    places[0].lines = places[1].lines = accounts;
    mixed_begin(places, 2);
    expect_import(0, 1);
    expect_import(1, 0);
    expect_import(0, 0);
    mixed_end();
}
