/* Authentication of clients: before CONNECT, password checks, permissions, and reloads. */
#include "node/broker/client/client_auth.h"

#include "lib/base/clock.h"
#include "lib/base/conf.h"
#include "lib/login/password.h"
#include "node/auth/credentials.h"
#include "node/broker/session/client_session.h"
#include "node/broker/session/turn.h"
#include "node/config/read/auth_build.h"
#include "tests/unit/broker/fixture.h"

#include <criterion/criterion.h>

#define HASH "$2a$04$zVHmKQtGGQob.b/Nc7l9NOw9jYZF.BieHc9f1fz9vx9RFfPPnCvqC" /* of "sesame" */

#define CONFIGURATIONS_MAX 4

/* --- auth configurations */

static struct {
    struct conf *conf;
    struct auth *auth;
} configurations[CONFIGURATIONS_MAX];
static unsigned configuration_count;

static void complain(void *arg, struct conf_place place, const char *text)
{
    (void)arg;
    (void)place;
    cr_assert_fail("%s", text);
}

static struct auth *build_auth(const char *text)
{
    struct auth_listener listener = {.complain = complain};
    struct conf_error error;
    struct conf *conf = conf_read_text(bytes_of_str(text), NULL, &error);
    const struct conf_value *user;

    cr_assert_not_null(conf, "%s", error.message);
    user = conf_find(conf_root(conf), "no_auth_user");
    configurations[configuration_count].conf = conf;
    configurations[configuration_count].auth = auth_build(
        &(struct auth_sources){.authorization = conf_find(conf_root(conf), "authorization"),
                               .accounts = conf_find(conf_root(conf), "accounts"),
                               .no_auth_user = user == NULL ? NULL : user->text},
        &listener);
    return configurations[configuration_count++].auth;
}

static void free_configuration(unsigned at)
{
    auth_free(configurations[at].auth);
    conf_free(configurations[at].conf);
    configurations[at].auth = NULL;
    configurations[at].conf = NULL;
}

/* --- password checks, which finish when the test says so */

struct verification {
    struct shard *shard;
    uint64_t cid;
    enum status verdict;
    const struct user *user;
    bool is_abandoned;
};

static struct verification checks[4];
static unsigned check_count;
static bool is_full;

static struct verification *begin_check(void *arg, struct shard *shard, uint64_t cid,
                                        const struct credentials_result *claim)
{
    (void)arg;
    if (is_full)
        return NULL;
    checks[check_count] = (struct verification){
        .shard = shard,
        .cid = cid,
        .user = user_ref(claim->user),
        .verdict =
            password_fits_hash(claim->hash, claim->given) ? STATUS_OK : STATUS_NOT_AUTHORIZED};
    return &checks[check_count++];
}

static void abandon_check(struct verification *v)
{
    v->is_abandoned = true;
    user_unref(v->user);
}

static void finish_checks(void)
{
    for (unsigned i = 0; i < check_count; i++) {
        if (checks[i].is_abandoned)
            continue;
        login_answer(checks[i].shard, checks[i].cid, checks[i].verdict, checks[i].user, NULL);
        user_unref(checks[i].user);
    }
    check_count = 0;
}

static void open(const char *authorization)
{
    fixture_open(2);
    fixture.options.auth = build_auth(authorization);
    for (unsigned i = 0; i < 2; i++)
        fixture.shards[i]->password_verifier =
            (struct verify_callbacks){.begin = begin_check, .abandon = abandon_check};
}

static void reload(const char *authorization)
{
    static struct options next;

    next = fixture.options;
    next.auth = build_auth(authorization);
    for (unsigned i = 0; i < 2; i++)
        turn_set_options(fixture.shards[i], &next);
    free_configuration(configuration_count - 2);
}

static void end(void)
{
    fixture_close();
    while (configuration_count > 0)
        free_configuration(--configuration_count);
}

TestSuite(client_auth, .fini = end);

/* Connects a client and reads its INFO. */
static struct client *connect_client(unsigned shard)
{
    struct client *c = join_saying(shard, NULL);

    heard(c);
    return c;
}

static struct client *log_in(unsigned shard, const char *name)
{
    struct client *c = connect_client(shard);

    sayf(c, "CONNECT {\"verbose\":false,\"headers\":true,\"user\":\"%s\",\"pass\":\"%s\"}\r\n",
         name, name);
    cr_expect_str_eq(heard(c), "");
    return c;
}

#define VIOLATION "-ERR 'Authorization Violation'\r\n"
#define ALI "authorization { users: [ { user: ali, password: ali } ] }"

/* --- before CONNECT */

Test(client_auth, info_has_auth_required)
{
    open(ALI);
    cr_expect_not_null(strstr(heard(join_saying(0, NULL)), "\"auth_required\":true"));
}

Test(client_auth, info_has_a_nonce_if_there_are_nkeys)
{
    const char *info;

    open("authorization { users: [ { nkey: "
         "UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4 } ] }");
    info = heard(join_saying(0, NULL));
    cr_expect_not_null(strstr(info, "\"nonce\":\""));
}

Test(client_auth, only_connect_is_accepted_before_authentication)
{
    const char *const others[] = {
        "PING\r\n", "PONG\r\n",           "SUB foo 1\r\n", "PUB foo 0\r\n\r\n",
        "+OK\r\n",  "GET / HTTP/1.0\r\n", "\r\n",          "S"};

    open(ALI);
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        struct client *c = connect_client(0);

        say(c, others[i]);
        cr_expect_str_eq(heard(c), VIOLATION, "%s", others[i]);
        cr_expect(peer_is_closing(&c->peer));
    }
}

Test(client_auth, silent_client_is_closed_after_the_timeout)
{
    struct client *c;

    open(ALI);
    c = connect_client(0);
    pass(1.9);
    cr_expect_str_eq(heard(c), "");
    pass(0.2);
    cr_expect_str_eq(heard(c), "-ERR 'Authentication Timeout'\r\n");
    cr_expect(peer_is_closing(&c->peer));
}

/* The handshake has its own timeout: see node/runtime/loop/handshake.h. */
Test(client_auth, timeout_begins_after_the_handshake)
{
    struct client *c;

    open(ALI);
    fixture.has_handshake = true;
    c = connect_client(0);
    pass(60);
    cr_expect_not(peer_is_closing(&c->peer));
    login_end_handshake(&c->peer);
    pass(1.9);
    cr_expect_str_eq(heard(c), "");
    pass(0.2);
    cr_expect_str_eq(heard(c), "-ERR 'Authentication Timeout'\r\n");
}

Test(client_auth, authenticated_client_has_no_timeout)
{
    struct client *c;

    open(ALI);
    c = log_in(0, "ali");
    pass(5);
    cr_expect_not(peer_is_closing(&c->peer));
}

Test(client_auth, wrong_password_closes_the_connection)
{
    struct client *c;

    open(ALI);
    c = connect_client(0);
    say(c, "CONNECT {\"user\":\"ali\",\"pass\":\"baba\"}\r\nPING\r\n");
    cr_expect_str_eq(heard(c), VIOLATION);
    cr_expect(peer_is_closing(&c->peer));
}

#define BLOCKED "-ERR 'too many failed logins from this address; try again in a minute'\r\n"

Test(client_auth, failed_logins_count_for_clients_that_are_already_connected)
{
    struct client *clients[5];

    open(ALI);
    fixture.options.max_failed_logins_per_ip = 3;
    for (unsigned i = 0; i < 5; i++)
        clients[i] = connect_client(i % 2);
    for (unsigned i = 0; i < 5; i++) {
        say(clients[i], i < 4 ? "CONNECT {\"user\":\"ali\",\"pass\":\"baba\"}\r\n"
                              : "CONNECT {\"user\":\"ali\",\"pass\":\"ali\"}\r\n");
        cr_expect_str_eq(heard(clients[i]), i < 3 ? VIOLATION : BLOCKED);
    }
}

Test(client_auth, second_connect_without_password_keeps_the_user)
{
    struct client *c;

    open(ALI);
    c = log_in(0, "ali");
    say(c, "CONNECT {\"verbose\":true}\r\n");
    cr_expect_str_eq(heard(c), "+OK\r\n");
    say(c, "CONNECT {\"pass\":\"baba\"}\r\n");
    cr_expect_str_eq(heard(c), VIOLATION);
}

Test(client_auth, no_auth_user_applies_before_connect)
{
    struct client *c;

    open(ALI "\nno_auth_user: ali");
    c = connect_client(0);
    say(c, "PING\r\n");
    cr_expect_str_eq(heard(c), "PONG\r\n");
    cr_expect_str_eq(c->login.user->name, "ali");
    say(c, "CONNECT {\"user\":\"eve\",\"pass\":\"x\"}\r\n");
    cr_expect_str_eq(heard(c), VIOLATION);
}

Test(client_auth, naming_the_no_auth_user_does_not_replace_its_password)
{
    struct client *c;

    open(ALI "\nno_auth_user: ali");
    c = connect_client(0);
    say(c, "CONNECT {\"verbose\":false,\"user\":\"ali\"}\r\n");
    reload(ALI);
    cr_expect_str_eq(heard(c), VIOLATION);
}

Test(client_auth, no_auth_user_must_allow_the_connection_type)
{
    struct client *c;

    open("authorization { users: [ { user: ali, password: ali,"
         " allowed_connection_types: [WEBSOCKET] } ] }\nno_auth_user: ali");
    c = connect_client(0);
    say(c, "CONNECT {}\r\n");
    cr_expect_str_eq(heard(c), VIOLATION);
}

static void allow_one_client(const char *account)
{
    broker_account(&fixture.broker, bytes_of_str(account))->max_connections = 1;
}

#define FULL "-ERR 'maximum account active connections exceeded'\r\n"

Test(client_auth, full_account_of_no_auth_user_does_not_block_others)
{
    struct client *c;

    open("accounts { GUESTS { users: [ { user: any, password: any } ] }\n"
         "SHOP { users: [ { user: ali, password: ali } ] } }\nno_auth_user: any");
    allow_one_client("GUESTS");
    connect_client(0);
    cr_expect_str_eq(log_in(1, "ali")->login.user->name, "ali");
    c = connect_client(1);
    say(c, "CONNECT {}\r\n");
    cr_expect_str_eq(heard(c), FULL);
}

Test(client_auth, unauthenticated_clients_do_not_count_towards_account_limits)
{
    struct client *c;

    open(ALI);
    allow_one_client("$G");
    connect_client(0);
    log_in(0, "ali");
    c = connect_client(1);
    say(c, "CONNECT {\"user\":\"ali\",\"pass\":\"ali\"}\r\n");
    cr_expect_str_eq(heard(c), FULL);
    fixture.options.auth = NULL; /* no authentication */
    cr_expect_not_null(strstr(heard(join_saying(0, NULL)), FULL));
}

/* --- bcrypt hashes */

#define HASHED "authorization { users: [ { user: ali, password: \"" HASH "\" } ] }"
#define CONNECT "CONNECT {\"verbose\":false,\"user\":\"ali\",\"pass\":\"sesame\"}\r\n"

Test(client_auth, input_waits_for_the_password_check)
{
    struct client *c;

    open(HASHED);
    c = connect_client(0);
    say(c, CONNECT "PING\r\n");
    cr_expect_str_eq(heard(c), "");
    cr_expect(peer_is_waiting(&c->peer));
    finish_checks();
    cr_expect_not(peer_is_waiting(&c->peer));
    say(c, "PING\r\n");
    cr_expect_str_eq(heard(c), "PONG\r\nPONG\r\n", "including the earlier PING");
}

Test(client_auth, wrong_password_is_reported_after_the_check)
{
    struct client *c;

    open(HASHED);
    c = connect_client(0);
    say(c, "CONNECT {\"user\":\"ali\",\"pass\":\"baba\"}\r\nPING\r\n");
    pass(30);
    cr_expect_str_eq(heard(c), "", "the timeout stops during the check");
    finish_checks();
    cr_expect_str_eq(heard(c), VIOLATION);
}

Test(client_auth, wrong_passwords_that_are_checked_together_count)
{
    struct client *clients[4];

    open(HASHED);
    fixture.options.max_failed_logins_per_ip = 2;
    for (unsigned i = 0; i < 4; i++) {
        clients[i] = connect_client(0);
        say(clients[i], i < 3 ? "CONNECT {\"user\":\"ali\",\"pass\":\"baba\"}\r\n" : CONNECT);
    }
    finish_checks();
    for (unsigned i = 0; i < 4; i++)
        cr_expect_str_eq(heard(clients[i]), i < 2 ? VIOLATION : BLOCKED);
}

Test(client_auth, right_passwords_that_are_checked_together_do_not_count)
{
    struct client *clients[4];

    open(HASHED);
    fixture.options.max_failed_logins_per_ip = 1;
    for (unsigned i = 0; i < 4; i++) {
        clients[i] = connect_client(0);
        say(clients[i], CONNECT "PING\r\n");
    }
    finish_checks();
    for (unsigned i = 0; i < 4; i++) {
        say(clients[i], "PING\r\n");
        cr_expect_str_eq(heard(clients[i]), "PONG\r\nPONG\r\n");
    }
}

Test(client_auth, cancelled_check_closes_without_err)
{
    struct client *c;

    open(HASHED);
    c = connect_client(0);
    say(c, CONNECT);
    checks[0].verdict = STATUS_AUTH_UNAVAILABLE;
    finish_checks();
    cr_expect_str_eq(heard(c), "");
    cr_expect_eq(c->peer.status, STATUS_AUTH_UNAVAILABLE);
}

/* The password of the decoy hash must not let unknown users in, before or after a reload. */
Test(client_auth, unknown_user_is_checked_and_rejected)
{
    struct client *c;

    open(HASHED);
    for (int i = 0; i < 2; i++) {
        c = connect_client(0);
        say(c, "CONNECT {\"user\":\"eve\",\"pass\":\"sesame\"}\r\n");
        cr_expect(peer_is_waiting(&c->peer));
        if (i == 1)
            reload(HASHED);
        finish_checks();
        cr_expect_str_eq(heard(c), VIOLATION);
    }
}

Test(client_auth, disconnect_abandons_the_check)
{
    struct client *c;

    open(HASHED);
    c = connect_client(0);
    say(c, CONNECT);
    leave(c);
    cr_expect(checks[0].is_abandoned);
    finish_checks();
}

Test(client_auth, too_many_checks_close_without_err)
{
    struct client *c;

    open(HASHED);
    c = connect_client(0);
    is_full = true;
    say(c, CONNECT);
    cr_expect_str_eq(heard(c), "");
    cr_expect(peer_is_closing(&c->peer));
}

Test(client_auth, reload_during_check_keeps_unchanged_user)
{
    struct client *stays;

    open(HASHED);
    stays = connect_client(0);
    say(stays, CONNECT);
    reload(HASHED);
    finish_checks();
    say(stays, "PING\r\n");
    cr_expect_str_eq(heard(stays), "PONG\r\n");
}

Test(client_auth, reload_during_check_can_remove_the_user)
{
    struct client *c;

    open(HASHED);
    c = connect_client(0);
    say(c, CONNECT);
    reload(ALI);
    finish_checks();
    cr_expect_str_eq(heard(c), VIOLATION);
    cr_expect(peer_is_closing(&c->peer));
}

#define GUESTS(denied)                                                                             \
    "authorization { users: [ { user: ali, password: \"" HASH "\" }\n"                             \
    "{ user: any, password: any, permissions { subscribe: { deny: " denied " } } } ] }\n"          \
    "no_auth_user: any"

Test(client_auth, reload_during_check_updates_no_auth_user_permissions)
{
    struct client *guest;
    struct client *other;

    open(GUESTS("foo.a"));
    guest = connect_client(0);
    other = connect_client(1);
    say(guest, "SUB foo.* 1\r\n" CONNECT);
    cr_expect_str_eq(heard(guest), "+OK\r\n");
    reload(GUESTS("foo.b"));
    say(other, "PUB foo.a 0\r\n\r\nPUB foo.b 0\r\n\r\n");
    cr_expect_str_eq(heard(guest), "MSG foo.a 1 0\r\n\r\n");
    finish_checks();
    cr_expect_str_eq(guest->login.user->name, "ali");
}

/* --- permissions */

#define LIMITED                                                                                    \
    "authorization { users: [ { user: ali, password: ali }\n"                                      \
    "{ user: eve, password: eve, permissions { publish: { allow: \"foo.>\", deny: foo.no }\n"      \
    "subscribe: { allow: [\"foo.>\", \"q w\"], deny: \"foo.secret.>\" } } }\n"                     \
    "{ user: bot, password: bot, permissions { subscribe: ask, allow_responses: true } } ] }"

Test(client_auth, publish_permissions_are_enforced)
{
    struct client *ali;
    struct client *eve;

    open(LIMITED);
    ali = log_in(0, "ali");
    eve = log_in(1, "eve");
    say(ali, "SUB > 1\r\n");
    say(eve, "PUB foo.a 1\r\na\r\nPUB foo.no 1\r\nb\r\nPUB foo.a 1\r\nc\r\nPUB bar 1\r\nd\r\n");
    cr_expect_str_eq(heard(ali), "MSG foo.a 1 1\r\na\r\nMSG foo.a 1 1\r\nc\r\n");
    cr_expect_str_eq(heard(eve), "-ERR 'Permissions Violation for Publish to \"foo.no\"'\r\n"
                                 "-ERR 'Permissions Violation for Publish to \"bar\"'\r\n");
    cr_expect_not(peer_is_closing(&eve->peer));
}

Test(client_auth, subscribe_permissions_are_enforced)
{
    struct client *eve;

    open(LIMITED);
    eve = log_in(0, "eve");
    say(eve, "SUB bar 1\r\nSUB q 2\r\nSUB q w 3\r\nSUB q v 4\r\nSUB foo.> 5\r\n");
    cr_expect_str_eq(
        heard(eve), "-ERR 'Permissions Violation for Subscription to \"bar\"'\r\n"
                    "-ERR 'Permissions Violation for Subscription to \"q\"'\r\n"
                    "-ERR 'Permissions Violation for Subscription to \"q\" using queue \"v\"'\r\n");
    cr_expect_eq(client_subscription_count(eve), 2);
}

Test(client_auth, denied_subjects_are_filtered_on_every_shard)
{
    struct client *ali;
    struct client *near;
    struct client *far;

    open(LIMITED);
    ali = log_in(0, "ali");
    near = log_in(0, "eve");
    far = log_in(1, "eve");
    say(near, "SUB foo.> 1\r\n");
    say(far, "SUB foo.> g 1\r\n");
    say(ali, "PUB foo.secret.a 1\r\nx\r\nPUB foo.a 1\r\ny\r\n");
    cr_expect_str_eq(heard(near), "MSG foo.a 1 1\r\ny\r\n");
    cr_expect_str_eq(heard(far), "MSG foo.a 1 1\r\ny\r\n");
}

Test(client_auth, allow_responses_permits_one_response)
{
    struct client *ali;
    struct client *bot;

    open(LIMITED);
    ali = log_in(0, "ali");
    bot = log_in(1, "bot");
    say(bot, "SUB ask 1\r\n");
    say(ali, "SUB inbox 1\r\nPUB ask inbox 1\r\n?\r\n");
    cr_expect_str_eq(heard(bot), "MSG ask 1 inbox 1\r\n?\r\n");
    say(bot, "PUB inbox 1\r\n!\r\nPUB inbox 1\r\n!\r\nPUB ask 0\r\n\r\n");
    cr_expect_str_eq(heard(ali), "MSG inbox 1 1\r\n!\r\n");
    cr_expect_str_eq(heard(bot), "-ERR 'Permissions Violation for Publish to \"inbox\"'\r\n"
                                 "-ERR 'Permissions Violation for Publish to \"ask\"'\r\n");
}

Test(client_auth, allow_responses_permits_a_response_to_each_request)
{
    struct client *ali;
    struct client *bot;

    open(LIMITED);
    ali = log_in(0, "ali");
    bot = log_in(0, "bot");
    say(bot, "SUB ask g 1\r\n");
    say(ali, "SUB in.* 1\r\nPUB ask in.1 0\r\n\r\nPUB ask in.2 0\r\n\r\nPUB ask in.3 0\r\n\r\n");
    heard(bot);
    say(bot, "PUB in.2 0\r\n\r\nPUB in.1 0\r\n\r\nPUB in.3 0\r\n\r\nPUB in.4 0\r\n\r\n");
    cr_expect_str_eq(heard(bot), "-ERR 'Permissions Violation for Publish to \"in.4\"'\r\n");
}

/* --- reload */

Test(client_auth, reload_closes_clients_of_removed_users)
{
    struct client *ali;
    struct client *eve;

    open(LIMITED);
    ali = log_in(0, "ali");
    eve = log_in(1, "eve");
    reload(ALI);
    cr_expect_str_eq(heard(eve), VIOLATION);
    cr_expect(peer_is_closing(&eve->peer));
    say(ali, "PING\r\n");
    cr_expect_str_eq(heard(ali), "PONG\r\n");
}

Test(client_auth, reload_closes_clients_with_a_forbidden_connection_type)
{
    struct client *ali;

    open(ALI);
    ali = log_in(0, "ali");
    reload("authorization { users: [ { user: ali, password: ali, "
           "allowed_connection_types: WEBSOCKET } ] }");
    cr_expect_str_eq(heard(ali), VIOLATION);
}

Test(client_auth, reload_removes_denied_subscriptions)
{
    struct client *eve;
    struct client *ali;

    open(LIMITED);
    ali = log_in(0, "ali");
    eve = log_in(1, "eve");
    say(eve, "SUB foo.> 1\r\nSUB foo.a 2\r\n");
    reload("authorization { users: [ { user: ali, password: ali }\n"
           "{ user: eve, password: eve, permissions { publish: bar, subscribe: foo.a } } ] }");
    cr_expect_str_eq(heard(eve),
                     "-ERR 'Permissions Violation for Subscription to \"foo.>\" (sid \"1\")'\r\n");
    say(ali, "PUB foo.a 0\r\n\r\n");
    cr_expect_str_eq(heard(eve), "MSG foo.a 2 0\r\n\r\n");
    say(eve, "PUB foo.a 0\r\n\r\nPUB bar 0\r\n\r\n");
    cr_expect_str_eq(heard(eve), "-ERR 'Permissions Violation for Publish to \"foo.a\"'\r\n");
}

Test(client_auth, reload_names_the_queue_group_of_a_denied_subscription)
{
    struct client *eve;

    open(LIMITED);
    eve = log_in(1, "eve");
    say(eve, "SUB foo.b workers 1\r\n");
    reload("authorization { users: [ { user: eve, password: eve, permissions { subscribe: foo.a } "
           "} ] }");
    cr_expect_str_eq(heard(eve), "-ERR 'Permissions Violation for Subscription to \"foo.b\" "
                                 "using queue \"workers\" (sid \"1\")'\r\n");
}

Test(client_auth, reload_applies_new_denials_on_every_shard)
{
    struct client *ali;
    struct client *eve;

    open(LIMITED);
    ali = log_in(0, "ali");
    eve = log_in(1, "eve");
    say(eve, "SUB foo.> 1\r\n");
    say(ali, "PUB foo.a 0\r\n\r\n");
    cr_expect_str_eq(heard(eve), "MSG foo.a 1 0\r\n\r\n");
    reload("authorization { users: [ { user: ali, password: ali }\n"
           "{ user: eve, password: eve, permissions { subscribe: { deny: foo.a } } } ] }");
    say(ali, "PUB foo.a 0\r\n\r\nPUB foo.b 0\r\n\r\n");
    cr_expect_str_eq(heard(eve), "MSG foo.b 1 0\r\n\r\n");
}

#define BOT(deny)                                                                                  \
    "authorization { users: [ { user: ali, password: ali }\n"                                      \
    "{ user: bot, password: bot, permissions { publish { allow: ask, deny: [" deny "] },"          \
    "allow_responses { max: 9 } } } ] }"

Test(client_auth, reload_applies_new_denials_to_responses)
{
    struct client *ali;
    struct client *bots[2];

    open(BOT(""));
    ali = log_in(0, "ali");
    say(ali, "SUB admin.stop 1\r\n");
    for (unsigned i = 0; i < 2; i++) {
        bots[i] = log_in(i, "bot");
        say(bots[i], "SUB ask 1\r\n");
    }
    say(ali, "PUB ask admin.stop 0\r\n\r\n");
    for (unsigned i = 0; i < 2; i++) {
        say(bots[i], "PUB admin.stop 0\r\n\r\n");
        cr_expect_str_eq(heard(ali), "MSG admin.stop 1 0\r\n\r\n");
    }
    reload(BOT("\"admin.>\""));
    for (unsigned i = 0; i < 2; i++)
        say(bots[i], "PUB admin.stop 0\r\n\r\n");
    say(ali, "PUB ask admin.stop 0\r\n\r\n");
    for (unsigned i = 0; i < 2; i++)
        say(bots[i], "PUB admin.stop 0\r\n\r\n");
    cr_expect_str_eq(heard(ali), "");
}

Test(client_auth, reload_keeps_allowed_responses)
{
    struct client *ali;
    struct client *bot;

    open(BOT(""));
    ali = log_in(0, "ali");
    bot = log_in(0, "bot");
    say(ali, "SUB inbox 1\r\n");
    say(bot, "SUB ask 1\r\n");
    say(ali, "PUB ask inbox 0\r\n\r\n");
    reload(BOT("\"admin.>\""));
    say(bot, "PUB inbox 2\r\nhi\r\n");
    cr_expect_str_eq(heard(ali), "MSG inbox 1 2\r\nhi\r\n");
}

Test(client_auth, own_request_does_not_allow_a_response)
{
    struct client *ali;
    struct client *bot;

    open(BOT(""));
    ali = log_in(1, "ali");
    bot = log_in(0, "bot");
    say(ali, "SUB any 1\r\n");
    say(bot, "SUB ask 1\r\nSUB ask group 2\r\nPUB ask any 0\r\n\r\n");
    heard(bot);
    say(bot, "PUB any 0\r\n\r\n");
    cr_expect_str_eq(heard(bot), "-ERR 'Permissions Violation for Publish to \"any\"'\r\n");
    cr_expect_str_eq(heard(ali), "");
}

Test(client_auth, enabling_authentication_closes_unauthenticated_clients)
{
    struct client *c;

    open("");
    c = join(0);
    reload(ALI);
    cr_expect_str_eq(heard(c), VIOLATION);
}

Test(client_auth, disabling_authentication_keeps_all_clients)
{
    struct client *eve;

    open(LIMITED);
    eve = log_in(0, "eve");
    reload("");
    say(eve, "SUB bar 1\r\nPUB bar 0\r\n\r\n");
    cr_expect_str_eq(heard(eve), "MSG bar 1 0\r\n\r\n");
}

Test(client_auth, login_can_arrive_byte_by_byte)
{
    struct client *c;

    open(ALI);
    fixture.pieces = BYTE_BY_BYTE;
    c = connect_client(0);
    say(c, "CONNECT {\"verbose\":false,\"user\":\"ali\",\"pass\":\"ali\"}\r\nPING\r\n");
    cr_expect_eq(count_of(heard(c), "PONG\r\n"), 1);
}

Test(client_auth, each_denied_message_between_allowed_ones_gets_an_error)
{
    struct client *ali;
    struct client *eve;

    open("authorization { users: [ { user: ali, password: ali }\n"
         "{ user: eve, password: eve, permissions { publish: { deny: no } } } ] }");
    ali = log_in(0, "ali");
    eve = log_in(0, "eve");
    say(ali, "SUB * 1\r\n");
    say(eve, "PUB a 1\r\n1\r\nPUB no 1\r\n2\r\nPUB no 1\r\n3\r\nPUB a 1\r\n4\r\n");
    cr_expect_str_eq(heard(ali), "MSG a 1 1\r\n1\r\nMSG a 1 1\r\n4\r\n");
    cr_expect_eq(count_of(heard(eve), "Permissions Violation for Publish to \"no\""), 2);
}
