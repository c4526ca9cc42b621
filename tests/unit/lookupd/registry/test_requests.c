/* Requests to microservices: their inboxes, and what a node says about their clients. */
#include "lookupd/registry/members/requests.h"

#include "lib/base/random.h"
#include "lib/nats/version.h"

#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>
#include <stdio.h>

TestSuite(requests, .init = fixture_open, .fini = fixture_close);

/* The last value of a repeated key counts. */
#define NATTER ",\"version\":\"" NATTER_VERSION "\",\"natter_proto\":1"

static char calls[1024];

static void note(const char *text)
{
    snprintf(calls + strlen(calls), sizeof calls - strlen(calls), "%s;", text);
}

static void on_answer(void *arg, uint32_t tag, struct bytes json)
{
    (void)arg;
    (void)tag;
    note(json.data == NULL ? "none" : text_of("%.*s", BYTES_ARG(json)));
}

static void on_client(void *arg, const struct request_client *client)
{
    (void)arg;
    note(client->cid == 0 ? "no client"
                          : text_of("%u,%.*s,%.*s", (unsigned)client->cid, BYTES_ARG(client->ip),
                                    BYTES_ARG(client->name)));
    if (client->is_denied)
        note("denied");
}

/* Returns what the server receives. */
static const char *ask_in(struct server *server, const char *account)
{
    const struct request_text text = {.account = bytes_of_str(account),
                                      .subject = bytes_of_str("$SRV.STATS.adder.1"),
                                      .payload = "",
                                      .introduced = on_client};

    cr_assert(requests_send(&fixture.registry, member_of(server), &text, on_answer, calls, 0));
    return hears(server);
}

/* Sends a request, and returns its inbox. */
static const char *ask(struct server *server)
{
    static char inbox[256];
    const char *rest = strstr(ask_in(server, "$G"), "adder.1 _INBOX.OWN.");

    cr_assert_not_null(rest);
    rest += strlen("adder.1 _INBOX.OWN.");
    snprintf(inbox, sizeof inbox, "_INBOX.%s.%.*s", fixture.registry.server_id,
             (int)strcspn(rest, " "), rest);
    return inbox;
}

static void introduces(struct server *server, const char *inbox, const char *text)
{
    says(server, "RMSG $G $SYS.LOOKUPD.CLIENT %s %zu\r\n%s\r\n", inbox, strlen(text), text);
}

Test(requests, one_inbox_serves_an_account_until_an_answer_is_missing)
{
    struct server *a = server_registers("a");

    cr_expect_eq(count_of(ask_in(a, "$G"), "RS+ $G _INBOX.OWN.lookupd.*\r\n"), 1);
    says(a, "RMSG $G %s 2\r\n{}\r\n", ask(a));
    cr_expect_str_eq(calls, "no client;{};");
    cr_expect_str_eq(hears(a), "");
    cr_expect_eq(count_of(ask_in(a, "$G"), "RS+ "), 0);
    cr_expect_eq(count_of(ask_in(a, "SHOP"), "RS+ SHOP "), 1);
    pass(2);
    cr_expect_eq(count_of(ask_in(a, "$G"), "RS+ $G "), 1);
}

Test(requests, answer_from_another_account_is_ignored)
{
    struct server *a = server_registers("a");
    const char *inbox = ask(a);

    says(a, "RMSG SHOP %s 2\r\n[]\r\n", inbox);
    says(a, "RMSG $G %s 2\r\n{}\r\n", inbox);
    cr_expect_str_eq(calls, "no client;{};");
}

Test(requests, tokens_do_not_follow_from_the_seed)
{
    struct server *a = server_registers("a");
    struct random before = fixture.registry.random;
    char first[256];

    snprintf(first, sizeof first, "%s", ask(a));
    fixture.registry.random = before;
    cr_expect_str_neq(ask(a), first);
}

Test(requests, client_is_reported_before_the_answer_and_a_denial_ends_the_request)
{
    struct server *a = server_registers_with("a", "shop", NATTER);
    const char *inbox = ask(a);

    introduces(a, inbox, "allowed 17 10.0.0.7 my adder");
    says(a, "RMSG $G %s 2\r\n{}\r\n", inbox);
    introduces(a, ask(a), "denied");
    cr_expect_str_eq(calls, "17,10.0.0.7,my adder;{};no client;denied;none;");
}

Test(requests, only_a_valid_report_of_the_natter_node_that_was_asked_counts)
{
    struct server *a = server_registers_with("a", "shop", NATTER);
    struct server *b = server_registers("b");

    introduces(b, ask(b), "denied");
    introduces(a, ask(b), "denied");
    introduces(a, ask(a), "maybe");
    introduces(a, ask(a), "denied 17");
    introduces(a, ask(a), text_of("denied 17 ::1 %0*d", SERVER_INFO_CLIENT_NAME_MAX + 1, 0));
    cr_expect_str_eq(calls, "");
}

Test(requests, leaf_node_can_deny_a_request_but_a_known_client_cannot)
{
    struct server *a = server_registers_with("a", "shop", NATTER);
    const char *inbox = ask(a);

    introduces(a, inbox, "allowed");
    says(a, "RMSG $G %s 6\r\ndenied\r\n", inbox);
    inbox = ask(a);
    introduces(a, inbox, "allowed 17 ::1 ");
    says(a, "RMSG $G %s 6\r\ndenied\r\n", inbox);
    cr_expect_str_eq(calls, "no client;denied;none;17,::1,;");
}

Test(requests, dropped_request_to_a_leaf_node_calls_nobody)
{
    struct server *a = server_registers_with("a", "shop", NATTER);

    introduces(a, ask(a), "allowed");
    requests_drop(&fixture.registry, fixture.registry.requests.newest);
    cr_expect_str_eq(calls, "");
}
