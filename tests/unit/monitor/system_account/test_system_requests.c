#include "node/monitor/system_account/system_account.h"

#include "node/monitor/system_account/system_endpoints.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/beside_b.h"
#include "tests/unit/broker/fake_leaf.h"

#include <criterion/criterion.h>
#include <stdio.h>

/* Requests in the system account, from clients of this node. Most tests have no cluster. */

#define ACCOUNTS                                                                                   \
    "accounts {\n"                                                                                 \
    " \"$SYS\" { users: [ {user: admin, password: x} ] }\n"                                        \
    " SHOP { users: [ {user: ali, password: x}, {user: eve, password: x, permissions: {\n"         \
    "   publish: { allow: [\"$SYS.REQ.>\", \"shop.>\", \"in.>\"], deny: \"shop.secret\" }\n"       \
    "   subscribe: [\"in.>\", \"jobs q\"], allow_responses: true } } ] }\n"                        \
    " WEB { users: [ {user: bob, password: x} ] }\n"                                               \
    "}"

static char last_question[300]; /* for a document */

/* The linker replaces two functions, so that the test writes the documents. */
static const struct monitor_callbacks short_pages, long_pages;
__typeof__(system_endpoints_begin) __wrap_system_endpoints_begin;
__typeof__(request_continue) __wrap_request_continue;

/* Notes the question. "refuse" and "invalid" in its options cause errors. */
static void answer(const struct system_question *question, struct system_answer *out)
{
    snprintf(last_question, sizeof last_question, "%s of <%.*s> with <%.*s>", question->name,
             BYTES_ARG(question->account), BYTES_ARG(question->options));
    out->took_ns = 1000000;
    out->is_silent = strstr(last_question, "silent") != NULL;
    if (strstr(last_question, "refuse") != NULL)
        out->error = 500;
    if (strstr(last_question, "invalid") != NULL)
        out->error = 400;
    snprintf(out->text, sizeof out->text, "no");
    buffer_put_str(&out->data, "{\"page\":1}");
}

static void open_node(unsigned shards)
{
    fixture_open(shards);
    system_open();
    test_system.callbacks.monitor = &short_pages;
    configure(ACCOUNTS);
    last_question[0] = '\0';
}

static void open_alone(void)
{
    open_node(1);
}

static void open_three_shards(void)
{
    open_node(3);
}

TestSuite(system_requests, .init = open_alone, .fini = fixture_close);
TestSuite(system_requests_over_shards, .init = open_three_shards, .fini = fixture_close);
TestSuite(system_requests_in_cluster, .init = one_shard, .fini = fixture_close);

/* Sends a request with <reply> as reply subject, and returns what the client receives. */
static const char *request(struct client *c, const char *subject, const char *payload)
{
    sayf(c, "SUB in.x 1\r\nPUB %s in.x %zu\r\n%s\r\n", subject, strlen(payload), payload);
    pass(0.001);
    fixture_carry();
    return heard(c);
}

static bool is_no_responders(const char *text)
{
    return count_of(text, "NATS/1.0 503") == 1;
}

/* --- from the system account ------------------------------------------------------------------- */

Test(system_requests, node_without_a_cluster_answers_its_own_clients)
{
    const char *text = request(join_as(0, "admin"), "$SYS.REQ.SERVER.PING", "");

    cr_expect_eq(count_of(text, "MSG in.x 1 "), 1);
    cr_expect_eq(count_of(text, "\"statsz\":{"), 1);
    cr_expect_eq(count_of(text, "\"active_servers\":1}"), 1);
    cr_expect_eq(count_of(text, "\"cluster\""), 0);
}

Test(system_requests_over_shards, clients_of_all_shards_are_answered)
{
    for (unsigned shard = 0; shard < 3; shard++) {
        cr_expect_eq(
            count_of(request(join_as(shard, "admin"), "$SYS.REQ.SERVER.PING", ""), "\"statsz\":{"),
            1, "shard %u", shard);
    }
}

Test(system_requests, documents_and_commands_get_the_question)
{
    struct client *admin = join_as(0, "admin");
    const char *text = request(admin, "$SYS.REQ.SERVER.PING.CONNZ", "{\"limit\":5}");

    cr_expect_str_eq(last_question, "CONNZ of <> with <{\"limit\":5}>");
    cr_expect_eq(count_of(text, "},\"data\":{\"page\":1}}"), 1, "%s", text);
    request(admin, "$SYS.REQ.ACCOUNT.WEB.INFO", "");
    cr_expect_str_eq(last_question, "INFO of <WEB> with <>");
    request(join_as(0, "admin"), text_of("$SYS.REQ.SERVER.%s.KICK", fixture.broker.server_id),
            text_of("{\"cid\":%llu}", (unsigned long long)admin->peer.cid));
    cr_expect_eq(admin->peer.status, STATUS_KICKED);
}

Test(system_requests, errors_have_the_form_of_nats_server)
{
    struct client *admin = join_as(0, "admin");

    cr_expect_eq(count_of(request(admin, "$SYS.REQ.SERVER.PING.CONNZ", "{\"x\":\"refuse\"}"),
                          ",\"data\":null,\"error\":{\"code\":500,\"description\":\"no\"}}"),
                 1);
    cr_expect_eq(count_of(request(admin, "$SYS.REQ.SERVER.PING.CONNZ", "{\"x\":\"invalid\"}"),
                          "},\"error\":{\"code\":400,\"description\":\"no\"}}"),
                 1);
    last_question[0] = '\0';
    cr_expect_eq(count_of(request(admin, "$SYS.REQ.SERVER.PING.CONNZ", "[]"), "\"code\":400"), 1);
    cr_expect_str_eq(last_question, "");
    cr_expect_str_eq(request(admin, "$SYS.REQ.SERVER.PING.CONNZ", "{\"x\":\"silent\"}"), "");
}

Test(system_requests, unknown_requests_have_no_responders)
{
    struct client *admin = join_as(0, "admin");

    cr_expect(is_no_responders(request(admin, "$SYS.REQ.SERVER.PING.NOTHING", "")));
    cr_expect(is_no_responders(request(admin, "$SYS.REQ.SERVER.PING.KICK", "")), "needs an id");
    cr_expect(is_no_responders(request(admin, "$SYS.REQ.SERVER.NOBODY.VARZ", "")));
    cr_expect(is_no_responders(request(admin, "$SYS.REQ.ACCOUNT.SHOP.VARZ", "")));
    cr_expect(is_no_responders(request(admin, "$SYS.REQ", "")));
}

Test(system_requests_over_shards, unknown_requests_have_no_responders_on_other_shards)
{
    cr_expect(is_no_responders(request(join_as(2, "admin"), "$SYS.REQ.SERVER.PING.NOTHING", "")));
}

Test(system_requests, only_named_servers_answer)
{
    struct client *admin = join_as(0, "admin");

    cr_expect_eq(count_of(request(admin, "$SYS.REQ.SERVER.PING.VARZ", "{\"server_name\":\"wor\"}"),
                          "\"data\""),
                 1);
    cr_expect_str_eq(request(admin, "$SYS.REQ.SERVER.PING.VARZ",
                             "{\"server_name\":\"wor\",\"exact_match\":true}"),
                     "");
    cr_expect_eq(count_of(request(admin, "$SYS.REQ.SERVER.PING.IDZ", "{\"server_name\":\"east\"}"),
                          "\r\n{\"name\":\"world\",\"host\":\"0.0.0.0\",\"id\":"),
                 1);
    cr_expect_eq(
        count_of(request(admin, text_of("$SYS.REQ.SERVER.%s.VARZ", fixture.broker.server_id),
                         "{\"server_name\":\"other\"}"),
                 "\"data\""),
        1, "its id is enough");
}

Test(system_requests, only_servers_with_clients_of_an_account_send_their_number)
{
    struct client *admin = join_as(0, "admin");

    cr_expect_str_eq(request(admin, "$SYS.REQ.ACCOUNT.WEB.CONNS", ""), "");
    join_as(0, "bob");
    cr_expect_eq(count_of(request(admin, "$SYS.REQ.ACCOUNT.WEB.CONNS", ""),
                          "\"acc\":\"WEB\",\"name\":\"WEB\",\"conns\":1,"),
                 1);
}

Test(system_requests, request_without_a_reply_subject_is_ignored)
{
    say(join_as(0, "admin"), "PUB $SYS.REQ.SERVER.PING.VARZ 0\r\n\r\n");
    pass(0.001);
    cr_expect_str_eq(last_question, "");
}

Test(system_requests, answer_may_exceed_max_payload)
{
    fixture.options.max_payload = 100;
    cr_expect_eq(count_of(request(join_as(0, "admin"), "$SYS.REQ.SERVER.PING", ""), "\"statsz\":{"),
                 1);
}

/* --- from other accounts ----------------------------------------------------------------------- */

Test(system_requests, account_may_ask_about_itself)
{
    struct client *ali = join_as(0, "ali");

    cr_expect_eq(count_of(request(ali, "$SYS.REQ.ACCOUNT.PING.CONNZ", "{\"acc\":\"WEB\"}"),
                          "\"data\":{\"page\":1}}"),
                 1);
    cr_expect_str_eq(last_question, "CONNZ of <SHOP> with <{\"acc\":\"WEB\"}>");
    request(ali, "$SYS.REQ.SERVER.PING.CONNZ", "");
    cr_expect_str_eq(last_question, "CONNZ of <SHOP> with <>");
    request(ali, "$SYS.REQ.ACCOUNT.PING.STATZ", "");
    cr_expect_str_eq(last_question, "STATZ of <SHOP> with <>");
    request(join_as(0, "bob"), "$SYS.REQ.ACCOUNT.PING.TRAFFICZ", "");
    cr_expect_str_eq(last_question, "TRAFFICZ of <WEB> with <>");
}

Test(system_requests_over_shards, account_may_ask_on_every_shard)
{
    for (unsigned shard = 0; shard < 3; shard++) {
        cr_expect_eq(count_of(request(join_as(shard, "ali"), "$SYS.REQ.ACCOUNT.PING.CONNZ", ""),
                              "\"page\":1"),
                     1, "shard %u", shard);
    }
}

Test(system_requests, account_has_no_other_requests)
{
    static const char *const subjects[] = {"$SYS.REQ.SERVER.PING", "$SYS.REQ.SERVER.PING.VARZ",
                                           "$SYS.REQ.ACCOUNT.SHOP.CONNZ",
                                           "$SYS.REQ.ACCOUNT.WEB.CONNZ"};
    struct client *ali = join_as(0, "ali");

    for (size_t i = 0; i < sizeof subjects / sizeof subjects[0]; i++)
        cr_expect(is_no_responders(request(ali, subjects[i], "")), "%s", subjects[i]);
    cr_expect_str_eq(last_question, "");
}

Test(system_requests, client_learns_its_user_and_permissions)
{
    const char *text = request(join_as(0, "eve"), "$SYS.REQ.USER.INFO", "");

    cr_expect_eq(count_of(text, "\"data\":{\"user\":\"eve\",\"account\":\"SHOP\",\"account_name\":"
                                "\"SHOP\",\"permissions\":{\"publish\":{\"allow\":["
                                "\"$SYS.REQ.>\",\"shop.>\",\"in.>\"],\"deny\":[\"shop.secret\"]},"
                                "\"subscribe\":{\"allow\":[\"in.>\",\"jobs q\"]},\"responses\":{"),
                 1, "%s", text);
    text = request(join_as(0, "admin"), "$SYS.REQ.USER.INFO", "");
    cr_expect_eq(count_of(text, "\"data\":{\"user\":\"admin\",\"account\":\"$SYS\","
                                "\"account_name\":\"$SYS\"}}"),
                 1, "%s", text);
}

Test(system_requests, token_is_not_shown)
{
    configure("authorization { token: sesame }");
    cr_expect_eq(count_of(request(join_saying(0, "{\"auth_token\":\"sesame\",\"verbose\":false}"),
                                  "$SYS.REQ.USER.INFO", ""),
                          "\"user\":\"[REDACTED]\""),
                 1);
}

Test(system_requests, answer_goes_to_no_subject_that_the_client_may_not_publish_to)
{
    struct client *ali = join_as(0, "ali");
    struct client *eve = join_as(0, "eve");

    say(ali, "SUB shop.secret 1\r\n");
    say(eve, "PUB $SYS.REQ.USER.INFO shop.secret 0\r\n\r\n"
             "PUB $SYS.REQ.ACCOUNT.PING.CONNZ shop.secret 0\r\n\r\n");
    pass(0.001);
    cr_expect_str_eq(heard(ali), "");
    cr_expect_eq(count_of(heard(eve), "-ERR 'Permissions Violation for Publish with Reply of"), 2);
}

/* --- in a cluster ------------------------------------------------------------------------------ */

Test(system_requests_in_cluster, all_nodes_receive_a_request_to_all_servers)
{
    struct client *admin;

    configure(ACCOUNTS);
    admin = join_as(0, "admin");
    fake_route_say(b, "RS+ $SYS $SYS.REQ.SERVER.PING\r\n");
    cr_expect_eq(count_of(request(admin, "$SYS.REQ.SERVER.PING", ""), "\"statsz\":{"), 1);
    cr_expect_eq(count_of(fake_route_heard(b), "RMSG $SYS $SYS.REQ.SERVER.PING in.x 0\r\n"), 1);
}

Test(system_requests_in_cluster, reply_subject_cannot_turn_an_answer_into_a_command)
{
    configure(ACCOUNTS);
    fake_route_say(b, "RS+ $SYS $SYS.REQ.SERVER.B.*\r\n");
    say(join_as(0, "admin"), "PUB $SYS.REQ.USER.INFO $SYS.REQ.SERVER.B.DRAIN 0\r\n\r\n");
    cr_expect_eq(count_of(fake_route_heard(b), "B.DRAIN | _sys_. "), 1);
    fake_route_say(b, text_of("RMSG $SYS $SYS.REQ.SERVER.%s.DRAIN | _sys_. 0\r\n\r\n",
                              fixture.broker.server_id));
    cr_expect_eq(test_system.requests.queues[COMMAND_QUEUE].count, 0);
}

Test(system_requests_in_cluster, requests_of_other_accounts_are_answered_last)
{
    test_system.callbacks.monitor = &short_pages;
    fake_route_say(b, "RS+ $SYS >\r\n");
    for (int i = 0; i < 100; i++)
        fake_route_say(b, "RMSG $SYS $SYS.REQ.ACCOUNT.SHOP.CONNZ _R_.a.b 0\r\n\r\n");
    fake_route_say(b, "RMSG $SYS $SYS.REQ.SERVER.PING.VARZ in.x 0\r\n\r\n");
    pass(0.001);
    cr_expect_eq(count_of(fake_route_heard(b), "RMSG $SYS in.x "), 1);
    cr_expect_gt(test_system.requests.queues[ACCOUNT_QUEUE].count, 80);
}

Test(system_requests_in_cluster, commands_do_not_wait_for_documents)
{
    test_system.callbacks.monitor = &short_pages;
    fake_route_say(b, "RS+ $SYS in.x\r\n");
    for (int i = 0; i < SYSTEM_REQUESTS_MAX; i++)
        fake_route_say(b, "RMSG $SYS $SYS.REQ.SERVER.PING.CONNZ in.x 0\r\n\r\n");
    fake_route_say(
        b, text_of("RMSG $SYS $SYS.REQ.SERVER.%s.DRAIN in.x 0\r\n\r\n", fixture.broker.server_id));
    pass(0.001);
    cr_expect_eq(count_of(fake_route_heard(b), "\"drained\":true"), 1);
    cr_expect_gt(test_system.requests.queues[SYSTEM_QUEUE].count, SYSTEM_REQUESTS_MAX / 2);
}

/* Returns how many of 200 requests are answered in one turn. */
static unsigned count_answers(void)
{
    for (int i = 0; i < 200; i++)
        fake_route_say(b, "RMSG $SYS $SYS.REQ.ACCOUNT.SHOP.CONNS in.x 0\r\n\r\n");
    pass(0.001);
    return count_of(fake_route_heard(b), "\"conns\":1,");
}

Test(system_requests_in_cluster, fewer_answers_fit_in_a_turn_if_there_are_many_clients)
{
    unsigned before;
    unsigned after;

    configure(ACCOUNTS);
    join_as(0, "ali");
    fake_route_say(b, "RS+ $SYS in.x\r\n");
    before = count_answers();
    pass(5);
    fake_route_heard(b);
    atomic_fetch_add(&fixture.broker.connections, 10000);
    after = count_answers();
    atomic_fetch_sub(&fixture.broker.connections, 10000);
    cr_expect_gt(before, 10 * after, "%u, %u", before, after);
    cr_expect_gt(after, 0);
}

Test(system_requests_in_cluster, requests_that_waited_too_long_do_not_delay_others)
{
    unsigned answers;

    test_system.callbacks.monitor = &short_pages;
    fake_route_say(b, "RS+ $SYS in.x\r\n");
    for (int i = 0; i < SYSTEM_REQUESTS_MAX; i++)
        fake_route_say(b, "RMSG $SYS $SYS.REQ.SERVER.PING.CONNZ in.x 0\r\n\r\n");
    for (int i = 0; i < 60; i++)
        pass(0.1);
    answers = count_of(fake_route_heard(b), "\"page\":1");
    cr_expect_gt(answers, 400, "%u", answers);
    cr_expect_lt(answers, 600, "%u", answers);
    fake_route_say(b, "RMSG $SYS $SYS.REQ.SERVER.PING.VARZ in.x 0\r\n\r\n");
    pass(0.1);
    cr_expect_eq(count_of(fake_route_heard(b), "\"page\":1"), 1);
}

Test(system_requests_in_cluster, account_receives_the_answers_of_all_nodes)
{
    struct client *ali;
    const char *forwarded;
    char reply[32];

    configure(ACCOUNTS);
    test_system.callbacks.monitor = &short_pages;
    ali = join_as(0, "ali");
    fake_route_say(b, "RS+ $SYS $SYS.REQ.ACCOUNT.*.CONNZ\r\n");
    cr_expect_eq(count_of(request(ali, "$SYS.REQ.ACCOUNT.PING.CONNZ", ""), "\"page\":1"), 1);
    forwarded = strstr(fake_route_heard(b), "HMSG $SYS $SYS.REQ.ACCOUNT.SHOP.CONNZ ");
    cr_assert_not_null(forwarded);
    cr_assert_eq(sscanf(forwarded, "HMSG $SYS %*s | %*s %31s", reply) +
                     sscanf(forwarded, "HMSG $SYS %*s + %31s", reply),
                 1, "%s", forwarded);
    fake_route_sayf(b, "RMSG $SYS %s 2\r\n{}\r\n", reply);
    cr_expect_eq(count_of(heard(ali), "MSG in.x 1 2\r\n{}\r\n"), 1);
}

Test(system_requests_in_cluster, account_leaves_room_for_the_requests_of_others)
{
    configure(ACCOUNTS);
    test_system.callbacks.monitor = &short_pages;
    fake_route_say(b, "RS+ $SYS >\r\n");
    for (int i = 0; i < SYSTEM_REQUESTS_MAX; i++)
        fake_route_say(b, "RMSG $SYS $SYS.REQ.ACCOUNT.SHOP.CONNZ _R_.a.b 0\r\n\r\n");
    fake_route_say(b, "RMSG $SYS $SYS.REQ.ACCOUNT.WEB.CONNZ _R_.c.d 0\r\n\r\n");
    pass(0.001);
    cr_expect_eq(count_of(fake_route_heard(b), "RMSG $SYS _R_.c.d "), 1);
    cr_expect_leq(test_system.requests.queues[ACCOUNT_QUEUE].count, SYSTEM_REQUESTS_MAX / 10);
}

/* --- answers in several steps ------------------------------------------------------------------ */

#define STEPS 3

struct long_answer {
    char account; /* the first letter of its name */
    unsigned steps;
};

static struct request *stepping; /* its next step is under way */
static char turns[64];           /* the accounts of all steps so far */

static bool write_step(struct request *page)
{
    struct long_answer *of = page->state;

    turns[strlen(turns)] = of->account;
    return ++of->steps == STEPS;
}

struct request *__wrap_system_endpoints_begin(const struct monitor_callbacks *monitor,
                                              const struct system_question *question,
                                              struct system_answer *out)
{
    struct request *page;
    struct long_answer *of;

    if (monitor == &short_pages) {
        answer(question, out);
        return NULL;
    }
    of = calloc(1, sizeof *of);
    of->account = question->account.data[0];
    page = malloc(sizeof *page);
    *page = (struct request){.state = of, .step = write_step, .reply.status = 200};
    return page;
}

void __wrap_request_continue(struct request *page, void (*stepped)(void *arg), void *arg)
{
    cr_assert_null(stepping);
    stepping = page;
    page->stepped = stepped;
    page->arg = arg;
}

static void end_step(void)
{
    struct request *page = stepping;

    if (page->step(page))
        page->step = NULL;
    stepping = NULL;
    page->stepped(page->arg);
    pass(0.001);
}

static void answer_in_steps(void)
{
    configure(ACCOUNTS);
    test_system.callbacks.monitor = &long_pages;
    fake_route_say(b, "RS+ $SYS >\r\n");
}

Test(system_requests_in_cluster, accounts_take_turns_while_their_answers_are_written)
{
    answer_in_steps();
    for (int i = 0; i < 5; i++)
        fake_route_say(b, "RMSG $SYS $SYS.REQ.ACCOUNT.SHOP.CONNZ _R_.a.b 0\r\n\r\n");
    fake_route_say(b, "RMSG $SYS $SYS.REQ.ACCOUNT.WEB.CONNZ _R_.c.d 0\r\n\r\n");
    pass(0.001);
    for (int i = 0; i < 3 * STEPS; i++)
        end_step();
    cr_expect_str_eq(turns, "SWSWSWSSS", "%s", turns);
    cr_expect_eq(count_of(fake_route_heard(b), "RMSG $SYS _R_.c.d "), 1);
}

Test(system_requests_in_cluster, commands_do_not_wait_for_an_unfinished_answer)
{
    answer_in_steps();
    fake_route_say(b, "RMSG $SYS $SYS.REQ.SERVER.PING.CONNZ in.x 0\r\n\r\n");
    pass(0.001);
    cr_assert_not_null(stepping);
    fake_route_say(
        b, text_of("RMSG $SYS $SYS.REQ.SERVER.%s.DRAIN in.x 0\r\n\r\n", fixture.broker.server_id));
    pass(0.001);
    cr_expect_eq(count_of(fake_route_heard(b), "\"drained\":true"), 1);
}

Test(system_requests, node_without_a_cluster_refuses_to_drain)
{
    const char *text = request(join_as(0, "admin"),
                               text_of("$SYS.REQ.SERVER.%s.DRAIN", fixture.broker.server_id), "");

    cr_expect_eq(count_of(text, "the node has no cluster"), 1, "%s", text);
}

/* --- leaf nodes and hubs ---------------------------------------------------------------------- */

/* <announced>: what it has received so far. */
static void expect_answers_and_load(struct leaf *leaf, const char *announced)
{
    const char *text;

    cr_expect_eq(count_of(announced, "LS+ $SYS.REQ.SERVER.PING\r\n"), 1, "%s", announced);
    cr_expect_eq(
        count_of(announced, text_of("LS+ $SYS.REQ.SERVER.%s.*\r\n", fixture.broker.server_id)), 1);
    fake_leaf_say(leaf, "LS+ in\r\nLMSG $SYS.REQ.SERVER.PING in 0\r\n\r\n");
    pass(1);
    text = fake_leaf_heard(leaf);
    cr_expect_eq(count_of(text, "LMSG in "), 1, "%s", text);
    cr_expect_eq(count_of(text, "\"active_servers\":2"), 1, "%s", text);
    fake_leaf_say(leaf, "LS+ $SYS.SERVER.*.STATSZ\r\n");
    pass(1);
    cr_expect_eq(count_of(fake_leaf_heard(leaf), ".STATSZ "), 1);
}

Test(system_requests_over_shards, leaf_node_in_the_system_account_can_ask_the_node)
{
    struct leaf *leaf;

    fake_leafs_begin();
    leaf = fake_leaf_connects();
    fake_leaf_say(leaf, "CONNECT {\"name\":\"w\",\"user\":\"admin\",\"pass\":\"x\"}\r\n");
    expect_answers_and_load(leaf, fake_leaf_heard(leaf));
}

Test(system_requests, hub_in_the_system_account_can_ask_the_node)
{
    struct leaf *hub;

    fake_leafs_begin();
    fake_hub_remote.account = fixture.broker.system.name;
    hub = fake_hub_is_reached();
    fake_leaf_say(hub, fake_hub_info);
    fake_leaf_say(hub, "INFO {\"connect_info\":true}\r\n");
    expect_answers_and_load(hub, fake_leaf_heard(hub));
}

Test(system_requests, leaf_node_in_another_account_cannot_ask_the_node)
{
    struct leaf *leaf;

    fake_leafs_begin();
    leaf = fake_leaf_connects();
    fake_leaf_say(leaf, "CONNECT {\"name\":\"w\",\"user\":\"ali\",\"pass\":\"x\"}\r\n"
                        "LS+ in\r\nLMSG $SYS.REQ.SERVER.PING in 0\r\n\r\n");
    pass(1);
    cr_expect_eq(count_of(fake_leaf_heard(leaf), "SERVER"), 0);
    cr_expect_eq(leaf->peer.out_msgs, 0);
}
