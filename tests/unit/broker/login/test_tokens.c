/* End users who log in with a token: what they may do, and what they cannot learn of each other. */
#include "node/broker/login/end_user_limits.h"
#include "node/config/read/auth_build.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"
#include "tests/unit/broker/login/token_users.h"
#include "tests/unit/features/values/store_probe.h"
#include "tests/unit/protocols/mqtt/device.h"

TestSuite(tokens, .init = begin, .fini = fixture_close);

static void expect_refusal(const char *token, const char *reason)
{
    int fd = memfd_create("log", 0);
    char log[4000] = "";

    cr_assert(log_open(
        &(struct log_options){.level = LOG_TRACE, .path = text_of("/proc/self/fd/%d", fd)}));
    cr_expect_str_eq(heard(show(token)), REFUSED, "%s", reason);
    cr_assert_gt(pread(fd, log, sizeof log - 1, 0), 0);
    cr_expect_not_null(strstr(log, reason), "%s: %s", reason, log);
    cr_expect_null(strstr(log, token));
    close(fd);
}

/* --- logging in ------------------------------------------------------------------------------ */

Test(tokens, log_tells_missing_credentials_from_wrong_ones)
{
    int fd = memfd_create("log", 0);
    char log[4000] = "";
    struct client *c;

    trust(OWN);
    cr_assert(log_open(
        &(struct log_options){.level = LOG_TRACE, .path = text_of("/proc/self/fd/%d", fd)}));
    c = join_saying(0, NULL);
    say(c, "CONNECT {}\r\n");
    cr_assert_gt(pread(fd, log, sizeof log - 1, 0), 0);
    cr_expect_not_null(strstr(log, "no credentials"), "%s", log);
    close(fd);
}

Test(tokens, end_user_receives_only_its_own_subjects)
{
    struct client *ann, *bob;

    trust(OWN);
    ann = end_user("ann", "");
    bob = end_user("bob", "");
    cr_expect_not(may_subscribe(bob, "user.ann.>"));
    cr_expect_not(may_subscribe(bob, "user.*.mail"));
    cr_expect_not(may_subscribe(bob, "user.ann.mail workers"));
    cr_expect_not(may_subscribe(bob, "chat archivers"));
    cr_expect_not(may_subscribe(bob, ">"));
    cr_expect_not(may_publish(bob, "user.ann.mail"));
    say(ann, "SUB user.ann.> 1\r\n");
    say(bob, "SUB user.bob.> 1\r\n");
    say(join_as(0, "backend"), "PUB user.ann.mail 2\r\nhi\r\n");
    cr_expect_str_eq(heard(ann), "MSG user.ann.mail 1 2\r\nhi\r\n");
    cr_expect_str_eq(heard(bob), "");
}

Test(tokens, forged_tokens_are_refused_with_their_reason)
{
    const char *ann = token_of("ann", "");
    const char *bob = token_of("bob", "");

    trust(OWN);
    expect_refusal(text_of("%.*s%s", (int)(strrchr(bob, '.') - bob), bob, strrchr(ann, '.')),
                   "signature");
    expect_refusal(sign(HS256, VALID ",\"sub\":\"a\"", "x123456789abcdef0123456789abcdef"),
                   "signature");
    expect_refusal(sign("{\"alg\":\"none\"}", VALID ",\"sub\":\"a\"", SECRET), "none");
    expect_refusal(sign("{\"alg\":\"RS256\"}", VALID ",\"sub\":\"a\"", SECRET), "algorithm");
    expect_refusal("not-a-token", "malformed");
}

Test(tokens, wrong_claims_are_refused_with_their_reason)
{
    trust(OWN);
    expect_refusal(sign(HS256, "\"iss\":\"x\",\"aud\":\"natter\",\"exp\":4e9", SECRET), "issuer");
    expect_refusal(sign(HS256, "\"iss\":\"app\",\"aud\":\"x\",\"exp\":4e9", SECRET), "audience");
    expect_refusal(sign(HS256, "\"iss\":\"app\",\"aud\":\"natter\"", SECRET), "exp");
    expect_refusal(sign(HS256, "\"iss\":\"app\",\"aud\":\"natter\",\"exp\":0", SECRET), "expired");
    expect_refusal(sign(HS256, VALID, SECRET), "claim sub");
}

Test(tokens, issuer_closes_the_node_to_clients_without_credentials)
{
    configure(text_of("accounts { $SYS { users: [ {user: admin, password: x} ] } }\n"
                      "authorization { tokens: [ %s ] }",
                      issuer_with(OWN)));
    cr_expect(peer_is_closing(&join_saying(0, "{}")->peer));
    cr_expect_not(peer_is_closing(&join_as(0, "admin")->peer));
    configure(text_of("authorization { tokens: [ %s ] }", issuer_with(OWN)));
    cr_expect(peer_is_closing(&join_saying(0, "{}")->peer));
    cr_expect(peer_is_closing(&join_saying(0, "{\"user\":\"ann\"}")->peer));
}

Test(tokens, static_token_works_beside_them)
{
    configure(text_of("authorization { token: sesame, tokens: [ %s ] }", issuer_with(OWN)));
    cr_expect(may_subscribe(show("sesame"), ">"));
    cr_expect_not(may_subscribe(end_user("ann", ""), ">"));
}

Test(tokens, leaf_node_needs_its_connection_type_and_gets_no_inboxes)
{
    const char *connect = connect_with(token_of("shop", ""));
    struct leaf *leaf;

    trust(OWN);
    fake_leaf_say(leaf = fake_leaf_connects(), connect);
    cr_expect(peer_is_closing(&leaf->peer));
    trust("permissions { subscribe: \"{{none}}\" }, allowed_connection_types: [LEAFNODE]");
    fake_leaf_say(leaf = fake_leaf_connects(), connect);
    cr_assert_not(peer_is_closing(&leaf->peer));
    fake_leaf_say(leaf, "LS+ _INBOX.a\r\nLS+ news\r\n");
    fake_leaf_heard(leaf);
    say(join_as(0, "backend"), "PUB _INBOX.a 0\r\n\r\nPUB news 0\r\n\r\n");
    cr_expect_null(strstr(fake_leaf_heard(leaf), "LMSG"));
    expect_refusal(token_of("shop", ""), "connection type");
}

Test(tokens, connection_ends_when_its_latest_token_expires)
{
    unsigned long long now_s = fixture.now_ns / 1000000000;
    struct client *ann;

    trust(OWN);
    ann = show(token_until(now_s + 10));
    pass(8);
    say(ann, connect_with(token_until(now_s + 20)));
    trust(OWN);
    pass(10);
    cr_expect_not(peer_is_closing(&ann->peer));
    heard(ann);
    pass(2.5);
    cr_expect_str_eq(heard(ann), "-ERR 'User Authentication Expired'\r\n");
    cr_expect(peer_is_closing(&ann->peer));
}

/* --- templates ------------------------------------------------------------------------------- */

Test(tokens, claims_cannot_bring_dots_wildcards_or_blanks)
{
    struct client *c;

    trust("permissions { subscribe: [\"user.{{sub}}\", \"{{x}}.a\"] }");
    c = end_user("a.b@c d%", ",\"x\":[\"*\",\">\",\"$SYS\",\"_INBOX\",\"b_$\",\"\\r\\n\",\"\"]");
    cr_expect(may_subscribe(c, "user.a~2Eb@c~20d~25"));
    cr_expect(may_subscribe(c, "~2A.a") && may_subscribe(c, "~3E.a"));
    cr_expect(may_subscribe(c, "~24SYS.a") && may_subscribe(c, "~5FINBOX.a"));
    cr_expect(may_subscribe(c, "b_~24.a") && may_subscribe(c, "~0D~0A.a"));
    cr_expect_not(may_subscribe(c, "z.a") || may_subscribe(c, "$SYS.a"));
}

Test(tokens, lists_numbers_and_nested_claims_give_entries)
{
    struct client *c;

    trust("permissions { subscribe: [\"{{org.ids}}.t-{{https://a.b/teams}}\", \"jobs {{sub}}\"] }");
    c = end_user("ann", ",\"org\":{\"ids\":[1,2]},\"https://a.b/teams\":[\"red\",\"blue\",null]");
    cr_expect(may_subscribe(c, "1.t-red") && may_subscribe(c, "2.t-blue"));
    cr_expect_not(may_subscribe(c, "3.t-red") || may_subscribe(c, "1.t-"));
    cr_expect(may_subscribe(c, "jobs ann"));
    cr_expect_not(may_subscribe(c, "jobs bob") || may_subscribe(c, "jobs"));
}

Test(tokens, missing_claim_allows_nothing)
{
    const char *claims[] = {"",          ",\"t\":[]",  ",\"t\":\"\"", ",\"t\":null",
                            ",\"t\":{}", ",\"t\":true"};

    trust("permissions { subscribe: \"t.{{t}}\", publish: \"t.{{t}}\" }");
    for (size_t i = 0; i < sizeof claims / sizeof claims[0]; i++) {
        struct client *c = end_user("ann", claims[i]);

        cr_expect_not(may_subscribe(c, "t.a") || may_subscribe(c, ">") || may_publish(c, "t.a"));
    }
}

Test(tokens, missing_claim_of_a_deny_entry_refuses_the_token)
{
    trust("permissions { subscribe { allow: \"t.*\", deny: \"t.{{banned}}\" } }");
    expect_refusal(token_of("ann", ""), "deny");
    expect_refusal(token_of("ann", ",\"banned\":\"\""), "deny");
    cr_expect_not(may_subscribe(end_user("ann", ",\"banned\":[\"a\"]"), "t.a"));
    cr_expect(may_subscribe(end_user("ann", ",\"banned\":[]"), "t.a"));
}

Test(tokens, products_of_lists_are_bounded)
{
    const char *token = token_of("ann", ",\"n\":[0,1,2,3,4,5,6,7,8,9]");

    trust("permissions { subscribe: \"{{n}}.{{n}}.{{n}}.{{n}}\" }");
    expect_refusal(token, "too many");
    trust("permissions { subscribe: \"{{n}}.{{n}}.{{n}}.{{n}}.{{n}}.{{n}}.{{n}}.{{n}}.{{no}}\" }");
    expect_refusal(token, "too many");
}

Test(tokens, claim_brings_permissions_only_if_configured)
{
    const char *claim =
        ",\"nats\":{\"publish\":[\"a.>\"],\"subscribe\":{\"allow\":[\"b.*\"],\"deny\":\"b.x\"}}";
    struct client *c;

    trust(OWN);
    cr_expect_not(may_publish(end_user("ann", claim), "a.a"));
    trust("permissions_claim: nats, permissions { publish { deny: a.x } }");
    c = end_user("ann", claim);
    cr_expect(may_publish(c, "a.a") && may_subscribe(c, "b.a"));
    cr_expect_not(may_publish(c, "a.x") || may_subscribe(c, "b.x") || may_subscribe(c, "c"));
    cr_expect_not(may_publish(end_user("bob", ""), "a.a"));
    c = end_user("bob", ",\"nats\":{\"publish\":\"a.a\",\"subscribe\":null}");
    cr_expect(may_publish(c, "a.a") && !may_subscribe(c, "b.a"));
    expect_refusal(token_of("bob", ",\"nats\":{\"publish\":[\"a b\"]}"), "invalid subject");
}

/* --- inboxes --------------------------------------------------------------------------------- */

Test(tokens, nobody_else_reads_a_reply_even_with_the_widest_permissions)
{
    struct client *ann, *bob, *backend;

    trust("permissions { subscribe: [\">\", \"*.>\", \"> workers\"], publish: \">\" }");
    ann = end_user("ann", "");
    bob = end_user("bob", "");
    backend = join_as(0, "backend");
    cr_expect_not(may_subscribe(bob, "_INBOX.>") || may_subscribe(bob, "_INBOX.*.1"));
    cr_expect_not(may_subscribe(bob, "_INBOX.*.* workers") || may_subscribe(bob, "_R_.>"));
    cr_expect_not(may_publish(bob, "$SYS.REQ.ACCOUNT.PING.CONNZ"));
    cr_expect_not(may_publish(bob, "_INBOX._user.ann.1"));
    say(bob, "SUB > 1\r\nSUB *.*.*.1 2\r\nSUB *.> workers 3\r\nSUB ask workers 4\r\n");
    say(backend, "SUB ask 1\r\n");
    say(ann, "SUB _INBOX._user.ann.* 1\r\nPUB ask _INBOX._user.ann.1 1\r\n?\r\n");
    cr_expect_str_eq(heard(backend), "MSG ask 1 _INBOX._user.ann.1 1\r\n?\r\n");
    cr_expect_str_eq(heard(bob), "MSG ask 1 1\r\n?\r\nMSG ask 4 1\r\n?\r\n");
    say(backend, "PUB _INBOX._user.ann.1 1\r\n!\r\n");
    cr_expect_str_eq(heard(ann), "MSG _INBOX._user.ann.1 1 1\r\n!\r\n");
    cr_expect_str_eq(heard(bob), "");
}

Test(tokens, reply_is_hidden_with_headers_large_payloads_and_waiting_messages)
{
    struct client *bob, *backend;

    trust(OWN ", slow_subscribers: [ {subject: \"user.>\", keep: latest, every: 1s} ]");
    bob = end_user("bob", "");
    backend = join_as(0, "backend");
    say(bob, "SUB chat 1\r\nSUB user.bob.a 2\r\n");
    say(backend, "SUB chat 1\r\nHPUB chat _INBOX.a 12 13\r\nNATS/1.0\r\n\r\n?\r\n");
    cr_expect_str_eq(heard(bob), "HMSG chat 1 12 13\r\nNATS/1.0\r\n\r\n?\r\n");
    cr_expect_not_null(strstr(heard(backend), "_INBOX.a"));
    say_large(backend, "chat _INBOX.a", 'x', 5000);
    cr_expect(strncmp(heard(bob), "MSG chat 1 5000\r\nx", 18) == 0);
    say(backend, "PUB user.bob.a _INBOX.a 1\r\n1\r\n");
    say(backend, "PUB user.bob.a _INBOX.a 1\r\n2\r\n");
    pass(1.5);
    cr_expect_str_eq(heard(bob), "MSG user.bob.a 2 1\r\n1\r\nMSG user.bob.a 2 1\r\n2\r\n");
    say(bob, "CONNECT {\"verbose\":false,\"headers\":false}\r\n");
    say(backend, "HPUB chat _INBOX.a 12 13\r\nNATS/1.0\r\n\r\n?\r\n");
    cr_expect_str_eq(heard(bob), "MSG chat 1 1\r\n?\r\n");
}

Test(tokens, end_user_who_answers_cannot_subscribe_to_the_inbox_that_it_sees)
{
    struct client *bob, *backend;

    trust("permissions { subscribe: \">\", allow_responses: true }");
    bob = end_user("bob", "");
    backend = join_as(0, "backend");
    say(bob, "SUB bob 1\r\n");
    say(backend, "SUB _INBOX.secret.* 1\r\nPUB bob _INBOX.secret.1 0\r\n\r\n");
    cr_expect_str_eq(heard(bob), "MSG bob 1 _INBOX.secret.1 0\r\n\r\n");
    cr_expect_not(may_subscribe(bob, "_INBOX.secret.*"));
    cr_expect(may_publish(bob, "_INBOX.secret.1"));
    cr_expect_str_eq(heard(backend), "MSG _INBOX.secret.1 1 0\r\n\r\n");
}

Test(tokens, listed_inboxes_are_private)
{
    struct client *bob;

    trust("permissions { subscribe: \"_INBOX.{{box}}.>\", publish: ask }");
    bob = end_user("bob", ",\"box\":\"bob\"");
    cr_expect(may_subscribe(bob, "_INBOX.bob.x.*") && may_publish(bob, "ask _INBOX.bob.x.1"));
    cr_expect_not(may_subscribe(bob, "_INBOX.ann.>") || may_publish(bob, "ask _INBOX.ann.1"));
    cr_expect_not(may_subscribe(end_user("eve", ""), "_INBOX.ann.>"));
}

Test(tokens, inbox_from_a_claim_is_private)
{
    trust("permissions_claim: nats");
    cr_expect(may_subscribe(end_user("ann", ",\"nats\":{\"subscribe\":\"_INBOX.ann.>\"}"),
                            "_INBOX.ann.>"));
    cr_expect_not(may_subscribe(end_user("eve", ""), "_INBOX.ann.>"));
}

Test(tokens, inbox_of_a_lookup_daemon_is_closed_although_its_id_is_public)
{
    struct client *eve;

    trust("permissions { subscribe: \"_INBOX.>\", publish: ask }");
    eve = end_user("eve", "");
    cr_expect_not(may_publish(eve, "ask _INBOX.ID.lookupd.1"));
    say(eve, "SUB _INBOX.ID.> 1\r\nSUB _INBOX.ID.*.* 2\r\n");
    say(join_as(0, "backend"), "PUB _INBOX.ID.lookupd.1 0\r\n\r\n");
    cr_expect_str_eq(heard(eve), "");
}

Test(tokens, inbox_with_another_prefix_is_private)
{
    trust("permissions { subscribe: [\">\", \"_INBOX_{{sub}}.>\"]\n"
          "publish: [ask, \"_INBOX_{{sub}}.>\"] }");
    cr_expect(may_subscribe(end_user("ann", ""), "_INBOX_ann.*"));
    cr_expect(may_publish(end_user("ann", ""), "ask _INBOX_ann.1"));
    cr_expect_not(may_subscribe(end_user("eve", ""), "_INBOX_ann.*"));
}

Test(tokens, end_user_cannot_trace_who_else_listens)
{
    const char *headers = "NATS/1.0\r\nNats-Trace-Dest: chat\r\n\r\n";
    struct client *eve;

    trust(OWN);
    eve = end_user("eve", "");
    cr_expect_not(is_accepted(
        eve, text_of("HPUB chat %zu %zu\r\n%s\r\n", strlen(headers), strlen(headers), headers)));
}

Test(tokens, reply_subject_cannot_make_a_service_publish_elsewhere)
{
    struct client *bob;

    trust(OWN);
    bob = end_user("bob", "");
    cr_expect(may_publish(bob, "ask _INBOX._user.bob.1"));
    cr_expect_not(may_publish(bob, "ask chat"));
    cr_expect_not(may_publish(bob, "ask user.ann.mail") || may_publish(bob, "ask $SYS.x"));
}

Test(tokens, request_for_last_values_keeps_to_the_permissions)
{
    struct client *bob;

    trust("permissions { subscribe: \"{{sub}}.>\", publish: \"$SYS.REQ.LAST_VALUE\" }");
    bob = end_user("bob", "");
    say(join_as(0, "backend"), "PUB ann.kept 6\r\nsecret\r\nPUB bob.kept 4\r\nmine\r\n");
    say(bob,
        "SUB _INBOX._user.bob.a 1\r\nPUB $SYS.REQ.LAST_VALUE _INBOX._user.bob.a 8\r\nbob.kept\r\n");
    cr_expect_not_null(strstr(heard(bob), "mine"));
    say(bob, "PUB $SYS.REQ.LAST_VALUE _INBOX._user.bob.a 8\r\nann.kept\r\n");
    say(bob, "PUB $SYS.REQ.LAST_VALUE _INBOX._user.bob.a 6\r\n*.kept\r\n");
    cr_expect_null(strstr(heard(bob), "secret"));
}

/* --- limits and reloads ---------------------------------------------------------------------- */

Test(tokens, connections_are_limited_for_each_end_user_also_after_a_reload)
{
    struct client *first;

    trust(OWN ", limits { max_connections: 2 }");
    first = end_user("ann", "");
    end_user("ann", ",\"another\":1");
    trust(OWN ", limits { max_connections: 2 }");
    cr_expect_str_eq(heard(show(token_of("ann", ""))),
                     "-ERR 'maximum connections exceeded; see limits.max_connections in "
                     "authorization.tokens'\r\n");
    end_user("bob", "");
    say(first, connect_with(token_of("ann", "")));
    cr_expect_not(peer_is_closing(&first->peer));
    leave(first);
    end_user("ann", "");
}

Test(tokens, rate_limit_is_shared_by_an_end_user_and_outlasts_its_connections)
{
    struct client *backend, *ann;

    trust(OWN ", limits { max_messages_per_second: 1, over_limit: drop }");
    backend = join_as(0, "backend");
    say(backend, "SUB chat 1\r\n");
    say(ann = end_user("ann", ""), "PUB chat 1\r\n1\r\n");
    leave(ann);
    for (int i = 0; i < 200; i++)
        leave(end_user(text_of("passer%d", i), ""));
    say(end_user("ann", ""), "PUB chat 1\r\n2\r\n");
    say(end_user("bob", ""), "PUB chat 1\r\n3\r\n");
    cr_expect_str_eq(heard(backend), "MSG chat 1 1\r\n1\r\nMSG chat 1 1\r\n3\r\n");
    cr_expect_leq(table_count(&fixture.options.auth->issuers->end_users.by_name), 100);
}

/* Returns the backend, at a node that has a route. */
static struct client *begin_with_route(void)
{
    cluster_options(&fixture.options);
    cr_assert(cluster_begin());
    trust(OWN);
    fake_route_dials_in("b");
    return join_as(0, "backend");
}

/* Adds or removes as many subscriptions as an end user may have, in one input. */
static void change_all(struct client *c, bool adds)
{
    static char lines[40 * 1000];
    char *at = lines;

    for (int i = 0; i < 1000; i++)
        at += adds ? snprintf(at, 40, "SUB user.%s.%d %d\r\n", c->login.user->name, i, i)
                   : snprintf(at, 40, "UNSUB %d\r\n", i);
    say(c, lines);
}

Test(tokens, end_user_who_changes_subscriptions_waits_alone)
{
    struct client *backend = begin_with_route();
    struct client *eve = end_user("eve", "");
    uint64_t begun_ns;

    change_all(eve, true);
    cr_expect_eq(client_subscription_count(eve), 1000, "a page does not wait when it opens");
    pass(1); /* the worst case: all credit, and many subscriptions to remove */
    begun_ns = fixture.now_ns;
    fixture.work_ns_a_reading = 200 * CLOCK_NS_PER_US; /* some microseconds per change */
    for (int i = 0; i < 12; i++) {
        change_all(eve, i % 2 == 1);
        for (int n = 0; n < 200 && peer_is_waiting(&eve->peer); n++)
            pass(0.02);
        cr_assert_eq(client_subscription_count(eve), i % 2 == 1 ? 1000 : 0);
    }
    fixture.work_ns_a_reading = 0;
    cr_expect_gt(fixture.now_ns - begun_ns, 900 * CLOCK_NS_PER_MS);
    leave(eve);
    say(backend, "PING\r\n");
    cr_expect_not_null(strstr(heard(backend), "PONG\r\n"));
}

Test(tokens, end_user_whose_searches_find_nothing_waits_alone)
{
    struct client *backend, *eve, *ann;

    configure(
        text_of("last_value: [ \"*.*\" ], authorization { users: [ {user: backend, password: x} ]\n"
                "tokens: [ %s ] }",
                issuer_with("permissions { subscribe: \"*.*\" }")));
    backend = join_as(0, "backend");
    for (int i = 0; i < 5000; i++)
        sayf(backend, "PUB %d.a 1\r\nx\r\n", i);
    eve = end_user("eve", "");
    ann = end_user("ann", "");
    for (int i = 0; i < 800; i++)
        sayf(eve, "SUB $SYS.READ.ALL.*.none %d\r\n", i);
    heard(eve);
    say(ann, "SUB $SYS.READ.ALL.*.none 1\r\n");
    heard(ann);
    pass(0.01);
    cr_expect_eq(count_of(heard(ann), "\nlive\r\n"), 1);
    cr_expect_eq(count_of(heard(eve), "\nlive\r\n"), 0);
    cr_expect_gt(end_user_wait_ns(&eve->peer, fixture.now_ns - END_USER_WAIT_MIN_NS), 0);
}

Test(tokens, reload_applies_new_templates)
{
    struct client *ann;

    trust("permissions { subscribe: [\"old.{{org.team}}\", \"x.{{none}}\"] }");
    ann = end_user("ann", ",\"org\":{\"team\":\"red\"}");
    say(ann, "SUB old.red 1\r\n");
    trust("permissions { subscribe: [\"new.{{org.team}}.{{sub}}\", \"x.{{none}}\"] }");
    cr_expect_not_null(strstr(heard(ann), "Permissions Violation for Subscription to \"old.red\""));
    cr_expect(may_subscribe(ann, "new.red.ann"));
}

static void block_address(void)
{
    fixture.options.max_failed_logins_per_ip = 2;
    for (int i = 0; i < 2; i++)
        cr_assert_str_eq(heard(show("typo")), REFUSED);
}

Test(tokens, neighbour_of_a_blocked_address_renews_its_token)
{
    struct client *ann;

    trust(OWN);
    ann = end_user("ann", "");
    block_address();
    cr_expect_eq(show(token_of("bob", ""))->peer.status, STATUS_ADDRESS_BLOCKED);
    say(ann, text_of("CONNECT {\"verbose\":true,\"auth_token\":\"%s\"}\r\n", token_of("ann", "")));
    cr_expect_str_eq(heard(ann), "+OK\r\n");
    cr_expect_not(peer_is_closing(&ann->peer));
}

Test(tokens, logged_in_client_of_a_blocked_address_cannot_guess_other_secrets)
{
    const char *token = token_of("ann", "");
    const char *guesses[] = {
        "\"user\":\"backend\",\"pass\":\"backend\"",
        text_of("\"user\":\"backend\",\"pass\":\"backend\",\"auth_token\":\"%s\"", token),
        "\"auth_token\":\"sesame\""};
    struct client *clients[3];

    trust(OWN);
    for (int i = 0; i < 3; i++)
        clients[i] = show(token);
    block_address();
    for (int i = 0; i < 3; i++) {
        say(clients[i], text_of("CONNECT {%s}\r\n", guesses[i]));
        cr_expect_eq(clients[i]->peer.status, STATUS_ADDRESS_BLOCKED, "%s", guesses[i]);
    }
}

Test(tokens, reload_keeps_a_client_that_is_renewing_its_token)
{
    struct client *ann;

    trust(OWN);
    ann = end_user("ann", "");
    ann->login.verification = (void *)ann; /* a check in progress, as for a public key */
    peer_wait(&ann->peer, WAIT_LOGIN);
    trust(OWN);
    login_answer(ann->peer.shard, ann->peer.cid, STATUS_OK, ann->login.user, NULL);
    cr_expect_not(peer_is_closing(&ann->peer));
}

Test(tokens, reload_closes_those_who_must_show_their_token_again)
{
    struct client *ann;

    trust(OWN);
    ann = end_user("ann", ",\"banned\":\"chat\"");
    trust("permissions { subscribe { allow: chat, deny: \"{{banned}}\" } }");
    cr_expect(peer_is_closing(&ann->peer));
    cr_expect_str_eq(heard(ann), "");
    ann = end_user("ann", ",\"banned\":[]");
    configure("accounts { WEB { users: [ {user: backend, password: x} ] } }");
    cr_expect(peer_is_closing(&ann->peer));
}

/* --- names and required claims ---------------------------------------------------------------- */

Test(tokens, name_can_be_a_number_or_another_claim_also_after_a_reload)
{
    const char *by_mail =
        "name_claim: \"user.mail\", permissions { subscribe: \"{{user.mail}}.{{sub}}\" }";
    struct client *c;

    trust(OWN);
    c = show(sign(HS256, VALID ",\"sub\":9007199254740993", SECRET));
    trust(OWN);
    cr_expect(may_subscribe(c, "user.9007199254740993.a"));
    expect_refusal(sign(HS256, VALID ",\"sub\":true", SECRET), "claim sub");
    trust(OWN ", name_claim: mail");
    cr_expect(peer_is_closing(&c->peer));
    expect_refusal(token_of("ann", ""), "name_claim");
    trust(by_mail);
    c = end_user("u7", ",\"user\":{\"mail\":\"ann@a\"}");
    trust(by_mail);
    cr_expect(may_subscribe(c, "ann@a.u7"));
    cr_expect_str_eq(c->login.user->name, "ann@a");
}

Test(tokens, entry_can_require_claims)
{
    static const struct {
        const char *required;
        const char *right;
        const char *wrong;
    } cases[] = {
        {"ok: true", ",\"ok\":true", ",\"ok\":false"},
        {"ok: true", ",\"ok\":\"true\"", ",\"ok\":1"},
        {"ok: false", ",\"ok\":false", ",\"OK\":false"},
        {"a: 1, b: 2", ",\"a\":1,\"b\":2", ",\"a\":2,\"b\":2"},
        {"role: admin", ",\"role\":\"admin\"", ",\"role\":\"no admin\""},
        {"\"a.roles\": x", ",\"a\":{\"roles\":[1,\"x\"]}", ",\"a\":{\"roles\":[\"xy\"]}"},
        {"scope: [a, b]", ",\"scope\":\"b c a\"", ",\"scope\":\"a bc\""},
        {"scp: a", ",\"scp\":\"b a\"", ",\"scp\":\"\""},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        trust(text_of(OWN ", require { %s }", cases[i].required));
        end_user("ann", cases[i].right);
        expect_refusal(token_of("ann", cases[i].wrong), "required claim");
    }
}

#define ROLE(name) "require { roles: " name " }, permissions { subscribe: " name " }"

static void trust_in_order(const char *first, const char *second)
{
    configure(text_of("authorization { tokens: [ %s, %s, %s ] }", issuer_with(first),
                      issuer_with(second), issuer_with(OWN)));
}

Test(tokens, first_entry_that_fits_applies_also_after_a_reload)
{
    const char *roles = ",\"roles\":[\"a\",\"b\"]";
    struct client *both, *second, *neither;

    trust_in_order(ROLE("a"), ROLE("b"));
    both = end_user("ann", roles);
    second = end_user("bob", ",\"roles\":[\"b\"]");
    neither = end_user("eve", "");
    trust_in_order(ROLE("a"), ROLE("b"));
    cr_expect(may_subscribe(both, "a") && !may_subscribe(both, "b"));
    cr_expect(may_subscribe(second, "b") && !may_subscribe(second, "a"));
    trust_in_order(ROLE("b"), ROLE("a"));
    cr_expect(peer_is_closing(&both->peer));
    cr_expect(may_subscribe(end_user("ann", roles), "b") && may_subscribe(second, "b"));
    cr_expect(may_subscribe(neither, "chat") && !may_subscribe(neither, "b"));
    trust_in_order(ROLE("c"), ROLE("a"));
    cr_expect(peer_is_closing(&second->peer) && peer_is_closing(&neither->peer));
}

Test(tokens, only_connect_may_exceed_max_control_line)
{
    static char line[20000];
    struct client *c;

    trust(OWN);
    snprintf(line, sizeof line, "CONNECT {%16000s\"verbose\":false}\r\n", "");
    cr_expect(is_accepted(c = end_user("ann", ""), line));
    snprintf(line, sizeof line, "SUB chat %5000d\r\n", 1);
    say(c, line);
    cr_expect_not_null(strstr(heard(c), "maximum control line"));
    snprintf(line, sizeof line, "CONNECT {%17000s", "");
    say(c = join_saying(0, NULL), line);
    cr_expect_not_null(strstr(heard(c), "maximum control line"));
}

/* --- the configuration ------------------------------------------------------------------------ */

static void note_error(void *arg, struct conf_place place, const char *text)
{
    (void)place;
    *(const char **)arg = text_of("%s", text);
}

static void expect_error(const char *entries, const char *expected)
{
    struct conf_error error;
    struct conf *conf =
        conf_read_text(bytes_of_str(text_of("tokens: [ %s ]", entries)), NULL, &error);
    const char *text = "";

    cr_expect_null(auth_build(&(struct auth_sources){.authorization = conf_root(conf)},
                              &(struct auth_listener){.complain = note_error, .arg = &text}));
    cr_expect_not_null(strstr(text, expected), "%s", text);
    conf_free(conf);
}

Test(tokens, unsafe_configurations_are_errors)
{
    expect_error(issuer_with(""), "expected permissions");
    expect_error(issuer_with("permissions { publish: \"{{org}}-{{sub}}\" }"), "at most one");
    expect_error(issuer_with("permissions { subscribe: \"a.{{ sub}}\" }"), "at most one");
    expect_error(issuer_with("permissions { publish { deny: \"a.{sub}\" } }"), "other braces");
    expect_error(issuer_with("permissions { publish: \"a.{{{sub}}}\" }"), "other braces");
    expect_error(issuer_with(OWN ", account: NONE"), "account");
    expect_error(text_of("%s, %s", issuer_with(OWN), issuer_with(OWN)), "earlier entry");
    expect_error(text_of("%s, %s", issuer_with(OWN), issuer_with(ROLE("a"))), "earlier entry");
    expect_error(issuer_with(OWN ", require { role: [] }"), "with its values");
    expect_error(issuer_with(OWN ", require { role: a, role: b }"), "once");
    expect_error(issuer_with(OWN ", require { role: \"\" }"), "non-empty");
    expect_error(issuer_with(OWN ", require { realm { role: a } }"), "require");
}

Test(tokens, end_users_get_confirm_subscriptions_from_their_issuer_or_account)
{
    trust(OWN);
    cr_expect_neq(end_user("ann", "")->login.user->confirms, CONFIRMS_ON);
    trust(OWN "\nconfirm_subscriptions: true");
    cr_expect_eq(end_user("bob", "")->login.user->confirms, CONFIRMS_ON);
    configure(text_of("accounts { WEB { confirm_subscriptions: true } }\n"
                      "authorization { tokens: [ %s ] }",
                      issuer_with("account: WEB\n" OWN)));
    cr_expect_eq(end_user("eve", "")->login.user->confirms, CONFIRMS_ON);
}

/* --- shares of the store ---------------------------------------------------------------------- */

static void trust_with_rule(const char *members)
{
    configure(text_of("accounts { WEB { users: [ {user: backend, password: x} ]\n"
                      "last_value: { subject: \"c.*\", %s } } }\n"
                      "authorization { tokens: [ %s ] }",
                      members,
                      issuer_with("account: WEB, permissions { publish: \"c.*\" }, "
                                  "limits { max_messages_per_second: -1 }")));
}

Test(tokens, end_user_above_the_default_share_replaces_only_its_own_messages)
{
    struct client *ann;

    trust_with_rule("history: 100, max_messages: 16");
    ann = end_user("ann", "");
    say(ann, "PUB c.a 1\r\na\r\n");
    for (int i = 0; i < 3; i++)
        say(join_as(0, "backend"), "PUB c.a 1\r\nb\r\n");
    for (int i = 0; i < 20; i++) {
        struct client *bob = end_user("bob", "");

        sayf(bob, "PUB c.a 2\r\n%02d\r\n", i);
        leave(bob);
    }
    cr_expect_str_eq(probe_history(ann->account, "c.a"), "a b b b 18 19 ");
    probe_check(ann->account);
}

Test(tokens, message_larger_than_the_share_is_refused_and_removes_nothing)
{
    struct client *ann;

    trust_with_rule("history: 100, max_bytes_per_end_user: 1000");
    ann = end_user("ann", "");
    say(ann, "PUB c.a 1\r\na\r\n");
    say_large(end_user("bob", ""), "c.a", 'x', 1000);
    cr_expect_str_eq(probe_history(ann->account, "c.a"), "a ");
    cr_expect_eq(probe_figures(ann->account).refused, 1);
}

Test(tokens, holds_beyond_the_share_are_refused)
{
    struct client *bob;

    trust_with_rule("presence: true, max_messages: 16");
    bob = end_user("bob", "");
    for (int i = 0; i < 20; i++)
        sayf(bob, "PUB c.%d 1\r\nb\r\n", i);
    say(end_user("ann", ""), "PUB c.ann 1\r\na\r\n");
    cr_expect_str_eq(probe_value(bob->account, "c.0"), "b");
    cr_expect_str_eq(probe_value(bob->account, "c.ann"), "a");
    cr_expect_eq(probe_figures(bob->account).values, 3);
}

Test(tokens, holds_of_deleted_values_leave_room_for_other_end_users)
{
    struct client *holder, *deleter;

    trust_with_rule("presence: true");
    fixture.broker.accounts.store_settings.memory_bytes = 800000;
    holder = end_user("bob", "");
    deleter = end_user("bob", "");
    for (int i = 0; i < 1000; i++) {
        sayf(holder, "PUB c.%d 1\r\nb\r\n", i);
        sayf(deleter, "PUB c.%d 0\r\n\r\n", i);
    }
    say(end_user("ann", ""), "PUB c.ann 1\r\na\r\n");
    cr_expect_str_eq(probe_value(holder->account, "c.ann"), "a");
}

/* Under <rule>, 300 values of one end user and 20 of another end after a second, for 500 subscriptions. */
static void expect_gradual_notices(const char *rule)
{
    struct client *eve, *ann, *watcher, *others;
    const char *text;
    size_t count;

    trust_with_rule(rule);
    say(watcher = join_as(1, "backend"), "SUB c.* 1\r\n");
    eve = end_user("eve", "");
    ann = end_user("ann", "");
    for (int i = 0; i < 320; i++)
        sayf(i < 300 ? eve : ann, "PUB c.%s%d 1\r\nb\r\n", i < 300 ? "eve" : "ann", i);
    others = join_as(0, "backend");
    for (int i = 1; i < 500; i++)
        sayf(others, "SUB c.* %d\r\n", i);
    cr_assert_eq(count_of(heard(watcher), "MSG c."), 320);
    leave(eve);
    leave(ann);
    pass(1.2);
    cr_expect_eq(probe_figures(watcher->account).values, 0);
    fixture_carry();
    text = heard(watcher);
    cr_expect_eq(count_of(text, "HMSG c.ann"), 20);
    count = count_of(text, "HMSG c.eve");
    cr_expect(count >= 25 && count < 100, "%zu", count);
    pass(4);
    fixture_carry();
    cr_expect_eq(count + count_of(heard(watcher), "HMSG c.eve"), 300);
}

Test(tokens, end_user_who_leaves_many_presence_values_causes_gradual_notices)
{
    expect_gradual_notices("presence: true, grace: 1s");
}

Test(tokens, many_expiring_values_of_an_end_user_cause_gradual_notices)
{
    expect_gradual_notices("max_age: 1s");
}

Test(tokens, expiry_of_a_replacing_value_reaches_the_subscribers_of_other_shards)
{
    struct client *watcher;

    trust_with_rule("max_age: 1h");
    say(watcher = join_as(1, "backend"), "SUB c.* 1\r\n");
    say(end_user("ann", ""), "PUB c.a 1\r\na\r\n");
    say(end_user("ann", ""), "HPUB c.a 36 37\r\nNATS/1.0\r\nMqtt-Message-Expiry: 1\r\n\r\nb\r\n");
    cr_assert_eq(count_of(heard(watcher), "MSG c.a"), 2);
    pass(2.5);
    fixture_carry();
    cr_expect_eq(count_of(heard(watcher), "Deleted: expired"), 1);
}

Test(tokens, end_user_cannot_roll_up_a_history)
{
    struct client *ann;

    trust_with_rule("history: 100");
    ann = end_user("ann", "");
    say(ann, "PUB c.a 1\r\na\r\n");
    say(end_user("bob", ""), "HPUB c.a 30 31\r\nNATS/1.0\r\nNats-Rollup: sub\r\n\r\nb\r\n");
    say(end_user("bob", ""), "HPUB c.a 30 31\r\nNATS/1.0\r\nnats-rollup: sub\r\n\r\nb\r\n");
    cr_expect_eq(probe_history(ann->account, "c.a")[0], 'a');
}

/* A stalled reader holds the shard's memory for stored messages, and each further one delays the next by a while. */
Test(tokens, stalled_readers_of_one_end_user_do_not_delay_another)
{
    struct client *readers[20];

    trust("permissions { publish: c.kept, subscribe: c.kept }");
    say_large(end_user("cy", ""), "c.kept", 'x', 60000);
    for (int i = 0; i < 2; i++)
        fixture.shards[i]->refills.bytes_max = 1000;
    for (int i = 0; i < 20; i++) {
        readers[i] = end_user("ann", "");
        say(readers[i], "SUB c.kept 1\r\n");
    }
    for (int round = 0; round < 10; round++) {
        struct client *bob = end_user("bob", "");

        say(bob, "SUB c.kept 1\r\n");
        cr_assert_gt(heard_bytes(bob).len, 60000, "in round %d", round);
        pass(0.03);
    }
    cr_expect_lt(fixture.shards[0]->refills.bytes + fixture.shards[1]->refills.bytes, 11 * 60000);
    for (int i = 0; i < 20; i++) {
        size_t received = 0;

        for (int round = 0; round < 100 && received == 0; round++, pass(0.03))
            received = heard_bytes(readers[i]).len;
        cr_assert_gt(received, 60000);
    }
}

Test(tokens, stalled_readers_of_many_end_users_delay_nobody_until_they_fill_the_reserve)
{
    struct client *last = nullptr;

    trust("permissions { publish: c.kept, subscribe: c.kept }");
    say_large(end_user("cy", ""), "c.kept", 'x', 60000);
    for (int i = 0; i < 2; i++) {
        fixture.shards[i]->refills.bytes_max = 1000;
        fixture.shards[i]->refills.reserve_bytes_max = 12 * 60000;
    }
    for (int i = 0; i < 60; i++) {
        struct client *bob;

        for (int shard = 0; shard < 2; shard++)
            say(end_user(text_of("stalled%d", i % 10), ""), "SUB c.kept 1\r\n");
        bob = end_user("bob", "");
        say(bob, "SUB c.kept 1\r\n");
        cr_assert_gt(heard_bytes(bob).len, 60000, "in round %d", i);
        leave(bob);
    }
    for (int i = 10; i < 60; i++)
        say(last = end_user(text_of("stalled%d", i), ""), "SUB c.kept 1\r\n");
    cr_expect_eq(last->peer.outbox.pending, 0);
    for (int i = 0; i < 2; i++)
        cr_expect_lt(fixture.shards[i]->refills.reserve_bytes, 13 * 60000);
}

static struct peer *device_of_ann(const char *id)
{
    struct peer *p;

    fixture.port_kind = PORT_MQTT;
    p = &join_saying(0, NULL)->peer;
    fixture.port_kind = PORT_NATS;
    device_connects(p, (struct device){.id = id,
                                       .user = "any",
                                       .will_topic = "chat",
                                       .password = sign(HS256, VALID ",\"sub\":\"ann\"", SECRET)});
    return p;
}

Test(tokens, device_replaces_its_connection_at_the_limit_of_its_end_user)
{
    struct peer *old;

    trust(OWN "\nlimits { max_connections: 1 }");
    cr_assert_str_eq(device_hears(old = device_of_ann("car")), "CONNACK 0\r\n");
    cr_expect_str_eq(device_hears(device_of_ann("bike")), "CONNACK 3\r\n");
    cr_expect_str_eq(device_hears(device_of_ann("car")), "CONNACK 0\r\n");
    cr_expect(peer_is_closing(old));
}

Test(tokens, device_whose_token_expires_still_has_its_will)
{
    struct client *backend;
    struct peer *device;

    trust(OWN);
    say(backend = join_as(0, "backend"), "SUB chat 1\r\n");
    peer_close(device = device_of_ann("car"), STATUS_AUTH_EXPIRED);
    trust(OWN);
    fixture_part(device);
    cr_expect_str_eq(heard(backend), "MSG chat 1 4\r\ngone\r\n");
}
