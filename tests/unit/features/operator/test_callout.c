/* Auth callout without an operator: what the service and the clients send and receive. */
#include "node/features/operator/callout.h"

#include "node/broker/api/task.h"
#include "node/features/operator/claims/account_claims.h"
#include "node/features/operator/claims/xkey.h"
#include "node/features/operator/operator_state.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"
#include "tests/unit/support/signed_token.h"

#include <criterion/criterion.h>

#define ACCOUNTS                                                                                   \
    "accounts { AUTH { users: [ {user: auth, password: x}, {user: staff, password: x} ], "         \
    "                  exports: [ {stream: '>'}, {service: '>'} ], last_value: ['>'] }, "          \
    "           APP { users: [ {user: known, password: x} ] }, "                                   \
    "           SPY { users: [ {user: spy, password: x} ], imports: [ "                            \
    "                 {stream: {account: AUTH, subject: '>'}, prefix: seen}, "                     \
    "                 {service: {account: AUTH, subject: '$SYS.REQ.USER.AUTH'}, to: ask} ] }, "    \
    "           $SYS { users: [ {user: admin, password: x} ] } }"
#define VIOLATION "-ERR 'Authorization Violation'\r\n"

/* --- the thread for signatures --- */

static struct {
    struct task *task;
    unsigned to;
} tasks[4096];
static size_t task_count;

static void send_task(struct shard *from, struct task *task, unsigned to)
{
    (void)from;
    cr_assert_lt(task_count, sizeof tasks / sizeof tasks[0]);
    tasks[task_count].task = task;
    tasks[task_count++].to = to;
}

static void run_tasks(void)
{
    for (size_t i = 0; i < task_count; i++) {
        struct task *task = tasks[i].task;

        fixture.shards[tasks[i].to]->now_ns = fixture.now_ns;
        task->done(task, fixture.shards[tasks[i].to]);
    }
    task_count = 0;
    fixture_carry();
}

/* --- the node and the service --- */

static struct client *service;
static struct client *admin;

/* <more> are further members of auth_callout, and <rest> further options. */
static void configure_callout(const char *more, const char *rest)
{
    configure(text_of(ACCOUNTS
                      "\nauthorization { timeout: 2, auth_callout { issuer: %s, "
                      "account: AUTH, auth_users: [auth], allowed_accounts: [APP] %s } }\n%s",
                      test_key("A"), more, rest));
}

static void begin_without_service(void)
{
    for (unsigned i = 0; i < fixture.shard_count; i++)
        fixture.shards[i]->callbacks.post = send_task;
    configure_callout("", "");
    fixture_keep_log();
}

static void begin(void)
{
    fixture_open(2);
    fake_leafs_begin();
    system_open();
    begin_without_service();
    service = join_as(1, "auth");
    say(service, "SUB $SYS.REQ.USER.AUTH auth 1\r\n");
    admin = join_as(0, "admin");
    say(admin, "SUB $SYS.SERVER.*.CLIENT.AUTH.ERR 1\r\n");
}

static void end(void)
{
    fixture_close();
    for (size_t i = 0; i < task_count; i++)
        tasks[i].task->discard(tasks[i].task);
}

TestSuite(callout, .init = begin, .fini = end);

/* Sends CONNECT with these members, and PING. */
static struct client *asks_with(unsigned shard, const char *members)
{
    struct client *c = join_saying(shard, NULL);

    heard(c);
    say(c, test_json("CONNECT {'verbose':false,'pedantic':false%s}\r\nPING\r\n", members));
    run_tasks();
    return c;
}

static struct client *asks(void)
{
    return asks_with(0, ",'user':'ann','pass':'sesame'");
}

struct request {
    char reply[100];
    char user_key[NKEY_TEXT_LEN + 1];
    const char *claims; /* JSON */
};

static void read_request(struct request *request, struct bytes token)
{
    const char *error = NULL;
    struct nats_jwt jwt;

    cr_assert_null(nats_jwt_read(&jwt, token, NATS_JWT_AUTH_REQUEST));
    snprintf(request->user_key, sizeof request->user_key, "%s",
             nats_jwt_text(jwt.nats, "user_nkey", &error));
    request->claims = test_keep(json_dumps(jwt.claims, JSON_COMPACT));
    nats_jwt_fini(&jwt);
}

/* Takes the next message from *text. */
static struct request take_request(const char **text)
{
    const char *reply = strstr(*text, "$SYS._INBOX.");
    struct request request = {0};
    const char *token;

    cr_assert_not_null(reply, "no request in \"%s\"", *text);
    snprintf(request.reply, sizeof request.reply, "%.*s", (int)strcspn(reply, " "), reply);
    token = strstr(reply, "\r\n") + 2;
    *text = strstr(token, "\r\n") + 2;
    read_request(&request, bytes_of(token, (size_t)(*text - token) - 2));
    return request;
}

static struct request next_request(void)
{
    const char *text = heard(service);

    return take_request(&text);
}

static const char *token_by(const char *issuer, const char *subject, const char *type,
                            const char *outer, const char *inner)
{
    return signed_claims(issuer,
                         test_json("{'iss':'%s','sub':'%s',%s,'nats':{%s'type':'%s','version':2}}",
                                   test_key(issuer), subject, outer, inner, type));
}

static const char *response_by(const char *issuer, const char *subject, const char *server,
                               const char *inner)
{
    return token_by(issuer, subject, "authorization_response", test_json("'aud':'%s'", server),
                    inner);
}

static const char *response_with(const struct request *r, const char *user_token)
{
    return response_by("A", r->user_key, operator_state_of(fixture.shards[0])->key.public_key,
                       test_json("'jwt':'%s',", user_token));
}

/* <inner> ends with a comma, unless it is empty. */
static const char *admission(const struct request *r, const char *outer, const char *inner)
{
    return response_with(r, token_by("A", r->user_key, "user", outer, inner));
}

static void answer(const struct request *r, const char *payload)
{
    say(service, text_of("PUB %s %zu\r\n%s\r\n", r->reply, strlen(payload), payload));
    run_tasks();
}

static bool is_in(struct client *c)
{
    say(c, "");
    return strstr(heard(c), "PONG\r\n") != NULL && !peer_is_closing(&c->peer);
}

static struct client *admitted(const char *outer, const char *inner)
{
    struct client *c = asks();
    struct request r = next_request();

    answer(&r, admission(&r, outer, inner));
    cr_assert(is_in(c), "%s", fixture_log());
    return c;
}

/* Frees the client. The log is limited to one line at a time, but the system account gets each event. */
static bool is_refused_for(struct client *c, const char *reason)
{
    bool is_told = strcmp(heard(c), VIOLATION) == 0;

    leave(c);
    fixture_carry();
    return is_told && strstr(heard(admin), reason) != NULL;
}

static bool has(const struct request *r, const char *json)
{
    return strstr(r->claims, test_json("%s", json)) != NULL;
}

/* --- who is asked about, and how --- */

Test(callout, request_is_signed_by_the_server_id_and_shows_the_connect)
{
    struct client *c = join_saying(0, NULL);
    const char *info = heard(c);
    struct request r;

    cr_expect_not_null(strstr(info, "\"nonce\":"));
    say(c, test_json("CONNECT {'user':'ann','pass':'se\\'same','auth_token':'t','sig':'s',"
                     "'jwt':'j','name':'app','lang':'c','version':'1','protocol':1}\r\n"));
    run_tasks();
    r = next_request();
    cr_expect(has(&r, text_of("'iss':'%s','sub':'%s'", fixture.broker.server_id, test_key("A"))));
    cr_expect(has(&r, "'aud':'nats-authorization-request'"));
    cr_expect(has(&r, "'connect_opts':{'jwt':'j','sig':'s','auth_token':'t','user':'ann',"
                      "'pass':'se\\'same','name':'app','lang':'c','version':'1','protocol':1}"));
    cr_expect(has(&r, text_of("'user':'ann','name':'app','kind':'Client','type':'nats',"
                              "'nonce':'%s'",
                              c->login.nonce)));
    cr_expect_str_empty(heard(c));
}

Test(callout, answer_gives_account_name_and_permissions_and_input_waits_for_it)
{
    struct client *c = asks();
    struct request r = next_request();

    say(c, "SUB a 1\r\nPUB a 1\r\n1\r\nPUB b 0\r\n\r\n");
    cr_expect_str_empty(heard(c));
    answer(&r, admission(&r, "'aud':'APP','name':'Ann'", "'pub':{'allow':['a']},'subs':0,"));
    say(c, "");
    cr_expect_str_eq(heard(c), "PONG\r\nMSG a 1 1\r\n1\r\n"
                               "-ERR 'Permissions Violation for Publish to \"b\"'\r\n");
    cr_expect_str_eq(c->account->name, "APP");
    cr_expect_str_eq(login_user_name(&c->login), "Ann");
    cr_expect_null(c->connect.pass);
    cr_expect_eq(admitted("'aud':'$G'", "")->account, &fixture.broker.global);
}

Test(callout, known_and_unknown_users_are_asked_about)
{
    const char *asked[] = {"", ",'user':'known','pass':'x'", ",'user':'known','pass':'wrong'",
                           ",'user':'spy','pass':'wrong'", ",'auth_token':'t'"};

    for (size_t i = 0; i < sizeof asked / sizeof asked[0]; i++) {
        cr_expect_not(is_in(asks_with(0, asked[i])));
        cr_expect_eq(count_of(heard(service), "MSG "), 1, "%s", asked[i]);
    }
}

Test(callout, auth_users_and_accounts_that_are_not_allowed_follow_the_configuration)
{
    cr_expect(is_in(asks_with(0, ",'user':'spy','pass':'x'")));
    cr_expect(is_in(asks_with(0, ",'user':'auth','pass':'x'")));
    cr_expect_str_eq(heard(asks_with(0, ",'user':'auth','pass':'wrong'")), VIOLATION);
    cr_expect_str_empty(heard(service));
}

Test(callout, no_auth_user_is_shown_but_not_admitted)
{
    struct client *c;
    struct request r;

    configure_callout("", "no_auth_user: known");
    cr_expect_not(is_in(asks_with(0, "")));
    r = next_request();
    cr_expect(has(&r, "'user':'known','pass':'x'"));
    c = join_saying(0, NULL);
    heard(c);
    say(c, "SUB > 1\r\n");
    cr_expect_str_eq(heard(c), VIOLATION);
}

Test(callout, leaf_node_is_asked_about)
{
    struct leaf *leaf = fake_leaf_connects();
    struct request r;

    fake_leaf_say(leaf, test_json("CONNECT {'name':'west','user':'spy','pass':'x'}\r\n"));
    run_tasks();
    r = next_request();
    cr_expect(has(&r, "'kind':'Leafnode'"));
    answer(&r, admission(&r, "'aud':'APP'", ""));
    cr_expect_not_null(strstr(fake_leaf_heard(leaf), "\"remote_account\":\"APP\""));
}

/* --- answers that let nobody in --- */

#define EXPECT_REFUSAL(payload, reason)                                                            \
    do {                                                                                           \
        struct client *c = asks();                                                                 \
        struct request r = next_request();                                                         \
                                                                                                   \
        answer(&r, payload);                                                                       \
        cr_expect(is_refused_for(c, reason), "%s", fixture_log());                                 \
    } while (0)

#define SERVER operator_state_of(fixture.shards[0])->key.public_key
#define USER_BY(issuer) token_by(issuer, r.user_key, "user", "'aud':'APP'", "")
#define JWT_BY(issuer) test_json("'jwt':'%s',", USER_BY(issuer))

Test(callout, error_of_the_service_is_escaped_and_cut)
{
    EXPECT_REFUSAL(response_by("A", r.user_key, SERVER,
                               text_of("'error':'no\\r\\n%0999d',%s", 0, JWT_BY("A"))),
                   "auth callout: the service refuses: no\\");
    cr_expect_not_null(strstr(fixture_log(), "the service refuses: no"));
    cr_expect_lt(strlen(fixture_log()), 500);
    cr_expect_eq(count_of(fixture_log(), "\n"), 1);
}

Test(callout, empty_answer_and_garbage_refuse_at_once)
{
    EXPECT_REFUSAL("", "the reply is empty");
    EXPECT_REFUSAL("yes", "auth callout: ");
    EXPECT_REFUSAL(USER_BY("A"), "auth callout: ");
    EXPECT_REFUSAL(response_with(&r, "yes"), "auth callout: ");
    EXPECT_REFUSAL(response_by("A", r.user_key, SERVER, ""), "auth callout: ");
}

Test(callout, answer_for_another_user_or_server_refuses)
{
    EXPECT_REFUSAL(response_by("A", test_key("U"), SERVER, JWT_BY("A")),
                   "the reply is for another user_nkey");
    EXPECT_REFUSAL(response_by("A", r.user_key, test_key("N"), JWT_BY("A")), "another server");
    EXPECT_REFUSAL(response_with(&r, token_by("A", test_key("U"), "user", "'aud':'APP'", "")),
                   "the user token is for another user_nkey");
}

Test(callout, wrong_issuers_refuse)
{
    EXPECT_REFUSAL(response_by("A2", r.user_key, SERVER, JWT_BY("A")),
                   "the reply has the wrong issuer");
    EXPECT_REFUSAL(response_with(&r, USER_BY("A2")), "the user token has the wrong issuer");
    EXPECT_REFUSAL(admission(&r, "'aud':'APP'", test_json("'issuer_account':'%s',", test_key("A"))),
                   "issuer_account");
}

Test(callout, unknown_or_missing_account_refuses)
{
    EXPECT_REFUSAL(admission(&r, "'aud':'NONE'", ""), "no known account");
    EXPECT_REFUSAL(admission(&r, "'name':'ann'", ""), "no known account");
}

Test(callout, expiry_network_and_connection_type_of_the_token_apply)
{
    pass(10);
    EXPECT_REFUSAL(admission(&r, "'aud':'APP','exp':1", ""), "expired");
    EXPECT_REFUSAL(admission(&r, "'aud':'APP'", "'src':['203.0.113.0/24'],"), "auth callout: ");
    EXPECT_REFUSAL(admission(&r, "'aud':'APP'", "'allowed_connection_types':['WEBSOCKET'],"),
                   "auth callout: ");
}

Test(callout, connection_ends_when_its_token_expires)
{
    uint64_t now_s = broker_wall_ns(fixture.shards[0]) / 1000000000;
    struct client *c = admitted(test_json("'aud':'APP','exp':%d", (int)now_s + 5), "");

    pass(7);
    cr_expect_not_null(strstr(heard(c), "-ERR 'User Authentication Expired'\r\n"));
}

/* --- a service that is absent or slow --- */

static bool is_unavailable(struct client *c)
{
    return c->peer.status == STATUS_AUTH_UNAVAILABLE && heard(c)[0] == '\0';
}

Test(callout, login_without_a_service_ends_at_once_and_counts_as_no_failure)
{
    fixture.options.max_failed_logins_per_ip = 1;
    say(service, "UNSUB 1\r\n");
    for (int i = 0; i < 3; i++)
        cr_expect(is_unavailable(asks()));
    cr_expect_not_null(
        strstr(fixture_log(), "auth callout: no service subscribes to $SYS.REQ.USER.AUTH"), "%s",
        fixture_log());
}

#define NATS_JS ",'user':'ann','pass':'sesame','lang':'nats.js'"

Test(callout, nats_js_waits_for_a_service_that_reconnects)
{
    struct client *early, *c;
    struct request r;

    say(service, "UNSUB 1\r\n");
    early = asks_with(0, NATS_JS);
    pass(10);
    c = asks_with(0, NATS_JS);
    leave(asks_with(0, NATS_JS));
    pass(6);
    cr_expect(is_unavailable(early));
    say(service, "SUB $SYS.REQ.USER.AUTH auth 1\r\n");
    pass(0.2);
    run_tasks();
    r = next_request();
    answer(&r, admission(&r, "'aud':'APP'", ""));
    cr_expect(is_in(c));
}

Test(callout, request_for_nats_js_is_repeated_once_and_either_answer_counts)
{
    struct client *c = asks_with(0, NATS_JS);
    struct request first = next_request();
    struct client *ignored = asks_with(0, NATS_JS);

    heard(service);
    pass(2.1);
    run_tasks();
    cr_expect_eq(count_of(heard(service), "MSG $SYS"), 2);
    answer(&first, admission(&first, "'aud':'APP'", ""));
    cr_expect(is_in(c));
    pass(2.1);
    cr_expect(is_unavailable(ignored));
}

Test(callout, refusal_by_the_service_counts_as_a_failed_login)
{
    fixture.options.max_failed_logins_per_ip = 1;
    EXPECT_REFUSAL("", "empty");
    asks();
    cr_expect_str_empty(heard(service));
}

Test(callout, login_ends_after_the_timeout_and_a_late_answer_does_nothing)
{
    struct client *c = asks();
    struct request r = next_request();

    pass(1.9);
    cr_expect_str_empty(heard(c));
    pass(0.2);
    answer(&r, admission(&r, "'aud':'APP'", ""));
    cr_expect(is_unavailable(c));
    cr_expect_not_null(strstr(fixture_log(), "the service did not reply in time"));
    cr_expect_null(strstr(fixture_log(), "sesame"));
}

Test(callout, time_that_requests_wait_for_the_thread_does_not_count)
{
    struct client *last = NULL;

    for (int i = 0; i < 3; i++)
        last = join_saying(0, "{}");
    pass(5);
    run_tasks();
    pass(1.5);
    cr_expect_not(peer_is_closing(&last->peer));
}

Test(callout, logins_wait_while_a_slow_service_answers_earlier_ones)
{
    struct client *clients[100];
    struct request requests[100];
    size_t received = 0;

    for (size_t i = 0; i < 100; i++)
        clients[i] = asks();
    for (size_t i = 0; i < 100; i++) { /* one after the other, each in 60 ms */
        for (const char *text = heard(service); strstr(text, "MSG ") != NULL;)
            requests[received++] = take_request(&text);
        pass(0.06);
        answer(&requests[i], admission(&requests[i], "'aud':'APP'", ""));
    }
    for (size_t i = 0; i < 100; i++)
        cr_expect(is_in(clients[i]), "%zu", i);
}

Test(callout, ignored_logins_delay_no_other_and_end_in_time)
{
    struct client *ignored = NULL;

    for (int i = 0; i < 100; i++)
        ignored = asks();
    cr_expect_eq(count_of(heard(service), "MSG "), 100);
    pass(1.5);
    admitted("'aud':'APP'", "");
    pass(0.6);
    cr_expect(is_unavailable(ignored));
}

Test(callout, client_may_leave_at_each_stage)
{
    struct client *c = join_saying(0, "{}");
    struct request r;

    leave(c); /* its request is not signed yet */
    run_tasks();
    cr_expect_str_empty(heard(service));
    c = asks();
    r = next_request();
    leave(c);
    answer(&r, admission(&r, "'aud':'APP'", ""));
    c = asks();
    r = next_request();
    say(service, text_of("PUB %s 1\r\nx\r\nPUB %s 1\r\ny\r\n", r.reply, r.reply));
    leave(c); /* its answer is not read yet */
    run_tasks();
    pass(3);
    cr_expect_eq(table_count(&operator_state_of(fixture.shards[0])->services[0]), 0);
    cr_expect_null(strstr(fixture_log(), "callout"));
}

Test(callout, node_may_stop_at_each_stage)
{
    for (int i = 0; i < 3; i++)
        asks();
    for (int i = 0; i < 3; i++)
        join_saying(0, "{}");
    cr_expect_eq(task_count, 3);
}

/* --- secrets --- */

Test(callout, other_users_of_the_account_neither_see_nor_forge_requests_and_answers)
{
    struct client *others[] = {admitted("'aud':'AUTH','name':'auth'", ""), join_as(0, "staff")};
    struct client *c;
    struct request r;

    for (size_t i = 0; i < 2; i++)
        say(others[i], "SUB > 1\r\nSUB $SYS.*.*.* auth 2\r\n");
    c = asks();
    r = next_request();
    for (size_t i = 0; i < 2; i++) {
        sayf(others[i], "PUB %s 0\r\n\r\nPUB $SYS.REQ.USER.AUTH x 0\r\n\r\n", r.reply);
        cr_expect_eq(count_of(heard(others[i]), "-ERR 'Permissions Violation for Publish"), 2);
    }
    answer(&r, admission(&r, "'aud':'APP'", ""));
    cr_expect(is_in(c));
    cr_expect_str_empty(heard(service));
    for (size_t i = 0; i < 2; i++)
        cr_expect_str_empty(heard(others[i]));
}

Test(callout, imports_and_last_values_carry_neither_requests_nor_answers)
{
    struct client *spy = join_as(0, "spy");

    say(spy, "SUB seen.> 1\r\n");
    admitted("'aud':'APP'", "");
    say(spy, "PUB ask x 0\r\n\r\n");
    say(service, "SUB $SYS.> 2\r\nPUB other 0\r\n\r\n");
    cr_expect_null(strstr(heard(service), "$SYS."));
    cr_expect_eq(count_of(heard(spy), "MSG "), 1);
}

static const uint8_t service_secret[NKEY_BYTES] = {1, 2, 3};

/* Returns the client, and its decrypted request. */
static struct client *asks_in_secret(struct request *r)
{
    struct client *c = asks();
    struct bytes message = heard_bytes(service);
    const char *sealed = strstr(message.data, "\r\n\r\n") + 4;
    char room[2000];
    struct buffer plain = buffer_over(room, sizeof room);

    cr_assert_eq(sscanf(message.data, "HMSG $SYS.REQ.USER.AUTH 1 %99s", r->reply), 1);
    cr_assert_not_null(strstr(
        message.data, text_of("Nats-Server-Xkey: %s", operator_state_of(fixture.shards[0])->xkey)));
    cr_assert(xkey_open(&plain, bytes_of(sealed, message.len - (size_t)(sealed - message.data) - 2),
                        service_secret, operator_state_of(fixture.shards[0])->xkey));
    read_request(r, buffer_bytes(&plain));
    return c;
}

static void answer_sealed(const struct request *r, const char *token, const uint8_t *secret)
{
    char room[2000];
    struct buffer out = buffer_over(room, sizeof room);

    buffer_printf(&out, "PUB %s %zu\r\n", r->reply, strlen(token) + 44);
    cr_assert(
        xkey_seal(&out, bytes_of_str(token), secret, operator_state_of(fixture.shards[0])->xkey));
    buffer_put_str(&out, "\r\n");
    say_bytes(service, buffer_bytes(&out));
    run_tasks();
}

Test(callout, request_is_sealed_and_a_sealed_answer_needs_no_known_issuer)
{
    char xkey[NKEY_TEXT_LEN + 1];
    struct request r;
    struct client *c;

    xkey_public(service_secret, xkey);
    configure_callout(text_of(", xkey: %s", xkey), "");
    c = asks_in_secret(&r);
    cr_expect(has(&r, text_of("'xkey':'%s'", operator_state_of(fixture.shards[0])->xkey)));
    answer_sealed(&r, response_by("A2", r.user_key, SERVER, JWT_BY("A")), service_secret);
    cr_expect(is_in(c));
    c = asks_in_secret(&r);
    answer(&r, admission(&r, "'aud':'APP'", ""));
    cr_expect(is_in(c));
    c = asks_in_secret(&r);
    answer_sealed(&r, admission(&r, "'aud':'APP'", ""), (uint8_t[NKEY_BYTES]){9, 9});
    cr_expect(is_refused_for(c, "cannot be decrypted"));
    c = asks_in_secret(&r);
    answer_sealed(&r, response_with(&r, USER_BY("A2")), service_secret);
    cr_expect(is_refused_for(c, "wrong issuer"));
}

/* --- reload --- */

Test(callout, users_stay_after_a_reload_unless_their_account_is_gone_or_gets_the_service)
{
    struct client *global = admitted("'aud':'$G'", "");
    struct client *app = admitted("'aud':'APP'", "");
    struct client *spy = admitted("'aud':'SPY'", "");
    struct client *stranger = asks_with(0, "");
    struct request r = next_request();

    answer(&r, admission(&r, "'aud':'APP'", ""));
    configure_callout("", "");
    cr_expect_not(peer_is_closing(&global->peer) || peer_is_closing(&spy->peer));
    configure(text_of("accounts { APP {} }, authorization { auth_callout { issuer: %s, "
                      "auth_users: [auth] } }",
                      test_key("A")));
    cr_expect_not(peer_is_closing(&app->peer) || peer_is_closing(&stranger->peer));
    cr_expect(peer_is_closing(&global->peer) && peer_is_closing(&spy->peer));
}

Test(callout, new_issuer_and_removal_of_the_service_close_its_users_without_an_error)
{
    struct client *c = admitted("'aud':'APP'", "");

    configure(text_of(ACCOUNTS "\nauthorization { auth_callout { issuer: %s, account: AUTH, "
                               "auth_users: [auth] } }",
                      test_key("A2")));
    cr_expect(peer_is_closing(&c->peer));
    cr_expect_null(strstr(heard(c), "-ERR"));
    configure_callout("", "");
    c = admitted("'aud':'APP'", "");
    configure(ACCOUNTS);
    cr_expect(peer_is_closing(&c->peer));
    cr_expect_null(strstr(heard(c), "-ERR"));
}

Test(callout, answer_is_judged_by_the_settings_after_a_reload)
{
    struct client *c = asks();
    struct request r = next_request();

    configure(text_of(ACCOUNTS "\nauthorization { auth_callout { issuer: %s, account: AUTH, "
                               "auth_users: [auth] } }",
                      test_key("A2")));
    answer(&r, admission(&r, "'aud':'APP'", ""));
    cr_expect(is_refused_for(c, "wrong issuer"));
    c = asks();
    r = next_request();
    configure(ACCOUNTS);
    answer(&r, admission(&r, "'aud':'APP'", ""));
    cr_expect(peer_is_closing(&c->peer) && !c->login.is_admitted);
}

/* --- the claim of an account; tests/integration/auth/callout.test.js has the logins with an operator --- */

static bool is_valid(const char *members)
{
    const char *error;
    struct account_claims *claims = account_claims_read(
        bytes_of_str(signed_token("O", "A", "account", "'authorization':{%s}", members)), &error);
    bool admits_users = !claims->is_closed;

    account_claims_unref(claims);
    return admits_users;
}

Test(callout_claim, needs_users_and_keys_of_the_right_kind)
{
    const char *users = test_json("'auth_users':['%s']", test_key("U"));

    cr_expect(is_valid(test_json("%s,'allowed_accounts':['*']", users)));
    cr_expect(is_valid(test_json("%s,'allowed_accounts':['%s']", users, test_key("A2"))));
    cr_expect_not(is_valid(test_json("%s,'allowed_accounts':['*','%s']", users, test_key("A2"))));
    cr_expect_not(is_valid(test_json("%s,'xkey':'%s'", users, test_key("A2"))));
    cr_expect_not(is_valid("'allowed_accounts':['*']"));
    cr_expect_not(is_valid("'auth_users':['auth']"));
    cr_expect_not(is_valid("'auth_users':[1]"));
}

/* --- a service at another server --- */

Test(callout_in_cluster, other_server_learns_the_inbox_before_the_request, .fini = end)
{
    struct fake_route *b;

    cluster_open(2);
    begin_without_service();
    b = fake_route_dials_in("b");
    fake_route_say(b, "RS+ AUTH $SYS.REQ.USER.AUTH auth 1\r\n");
    for (unsigned shard = 0; shard < 2; shard++) {
        struct client *c = asks_with(shard, "");
        const char *text = fake_route_heard(b);
        const char *message = strstr(text, "RMSG AUTH $SYS.REQ.USER.AUTH");
        const char *interest = strstr(text, "RS+ AUTH $SYS._INBOX.");
        struct request r;

        cr_assert(interest != NULL && message != NULL && interest < message, "%s", text);
        r = take_request(&message);
        text = admission(&r, "'aud':'APP'", "");
        fake_route_say(b, text_of("RMSG AUTH %s %zu\r\n%s\r\n", r.reply, strlen(text), text));
        run_tasks();
        cr_expect(is_in(c));
        cr_expect_not_null(strstr(fake_route_heard(b), "RS- AUTH $SYS._INBOX."));
    }
}
