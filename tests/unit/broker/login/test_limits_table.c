/* Each limit, permission and kind of import (the rows), for each kind of connection (the columns).
 * test_limits_of_delivery.c has the ways of delivery.
 *
 * A row is one experiment. It sees only what a peer sends and receives, and whether the node closes it. The connection
 * under test is in account A; with a login, as user "u". A cell says that the rule holds, or why it does not apply.
 *
 * A new kind of connection must add its column: this file does not compile until the switches at its end name the
 * column, and the test fails until each row has a cell for it. */
#include "node/auth/credentials.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/cluster/route.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_operator.h"
#include "tests/unit/broker/fake_route.h"
#include "tests/unit/broker/login/limits_columns.h"
#include "tests/unit/support/signed_token.h"

#include <criterion/criterion.h>
#include <limits.h>

/* --- the node --------------------------------------------------------------------------------- */

/* Parts of the configuration. */
struct setup {
    const char *password; /* of u; NULL: x; empty: none */
    const char *user;     /* further members of u */
    const char *a;        /* of account A */
    const char *b;        /* of account B */
    const char *top;
};

static const char *or_empty(const char *text)
{
    return text == NULL ? "" : text;
}

static void set_up(struct setup s)
{
    const char *password = s.password == NULL ? "x" : s.password;

    configure(text_of("accounts {\n"
                      "A { users: [ {user: a, password: x}, {user: u, %s\n%s} ]\n%s }\n"
                      "B { users: [ {user: b, password: x} ]\n%s }\n}\n%s",
                      *password == '\0' ? "" : text_of("password: \"%s\"", password),
                      or_empty(s.user), or_empty(s.a), or_empty(s.b), or_empty(s.top)));
}

/* Returns a client on the other shard, which subscribes to <subject>. */
static struct client *witness(const char *user, const char *subject)
{
    struct client *c = join_as(1, user);

    sayf(c, "SUB %s 1\r\n", subject);
    return c;
}

static void witness_publishes(const char *user, const char *subject_and_reply, const char *payload)
{
    sayf(join_as(1, user), "PUB %s %zu\r\n%s\r\n", subject_and_reply, strlen(payload), payload);
}

/* Counts the messages with this payload. */
static unsigned count_payloads(const char *text, const char *payload)
{
    return count_of(text, text_of("\r\n%s\r\n", payload));
}

/* Returns the reply subject that the node has given to a request from another account. */
static const char *reply_of_request(const char *text)
{
    const char *message = strstr(text, "MSG ");
    const char *reply = message == NULL ? NULL : strstr(message, "_R_.");

    return reply == NULL ? "none" : text_of("%.*s", (int)strcspn(reply, " "), reply);
}

/* --- logging in ------------------------------------------------------------------------------- */

static bool wrong_password(void)
{
    set_up((struct setup){0});
    return is_refused(open_with(",\"user\":\"u\",\"pass\":\"y\""), VIOLATION) &&
           is_refused(open_with(""), VIOLATION) && answers_ping(open_peer());
}

static bool login_timeout(void)
{
    struct peer *silent;
    struct peer *p;

    set_up((struct setup){0});
    silent = open_silent();
    p = open_peer();
    pass(column->port_kind == PORT_REDIS ? 31 : 3);
    return is_refused(silent, "Authentication Timeout") && answers_ping(p);
}

static struct verification {
    uint64_t cid;
    const struct user *user;
} check;

static struct verification *begin_check(void *arg, struct shard *shard, uint64_t cid,
                                        const struct credentials_result *claim)
{
    (void)arg, (void)shard;
    check = (struct verification){.cid = cid, .user = user_ref(claim->user)};
    return &check;
}

static void end_check(void)
{
    login_answer(fixture.shards[0], check.cid, STATUS_OK, check.user, NULL);
    user_unref(check.user);
}

#define HASH "$2a$04$zVHmKQtGGQob.b/Nc7l9NOw9jYZF.BieHc9f1fz9vx9RFfPPnCvqC"

/* A reload during the check keeps an unchanged user, but not one with another password. */
static bool slow_password_check(void)
{
    struct peer *stays;
    struct peer *leaves;
    bool has_waited;

    fixture.shards[0]->password_verifier = (struct verify_callbacks){.begin = begin_check};
    set_up((struct setup){.password = HASH});
    stays = open_peer();
    has_waited = !answers_ping(stays);
    set_up((struct setup){.password = HASH});
    end_check();
    pass(0.1);
    if (!has_waited || count_of(hear(stays), "PONG\r\n") != 1)
        return false;
    leaves = open_peer();
    set_up((struct setup){.password = "other"});
    end_check();
    return is_refused(leaves, VIOLATION);
}

static bool connection_types(void)
{
    for (size_t i = 0; i < COLUMNS; i++) {
        if (columns[i].connection_type == NULL)
            continue;
        set_up((struct setup){
            .user = text_of("allowed_connection_types: [%s]", columns[i].connection_type)});
        if (&columns[i] == column ? !answers_ping(open_peer())
                                  : !is_refused(open_peer(), VIOLATION))
            return false;
    }
    return true;
}

static bool no_auth_user(void)
{
    struct peer *p;
    bool was_in;

    set_up((struct setup){.top = "no_auth_user: u"});
    p = open_with("");
    was_in = answers_ping(p);
    set_up((struct setup){0});
    return was_in && is_refused(p, VIOLATION);
}

/* Such users have no password, so their name must not be enough at any port. */
static bool verify_and_map(void)
{
    set_up((struct setup){.password = "", .top = "verify_and_map: true"});
    return is_refused(open_with(",\"user\":\"u\""), VIOLATION);
}

static bool reload_checks_again(void)
{
    struct peer *p;
    bool has_stayed;

    set_up((struct setup){0});
    p = open_peer();
    set_up((struct setup){0});
    has_stayed = answers_ping(p);
    set_up((struct setup){.password = "other"});
    return has_stayed && is_refused(p, VIOLATION);
}

/* One failure is a wrong password, and one is an operation before CONNECT, which Redis and MQTT do not count. */
static bool failed_logins(void)
{
    set_up((struct setup){0});
    fixture.options.max_failed_logins_per_ip = 2;
    open_with(",\"user\":\"u\",\"pass\":\"y\"");
    open_with(",\"user\":\"u\",\"pass\":\"z\"");
    return is_refused(open_peer(), ADDRESS_IS_BLOCKED);
}

/* --- connections ------------------------------------------------------------------------------ */

/* A connection that closes makes room again. */
static bool has_room_for_two(const char *error)
{
    struct peer *first = open_peer();
    struct peer *second = open_peer();
    struct peer *third = open_peer();

    if (!answers_ping(first) || !answers_ping(second) || !is_refused(third, error))
        return false;
    fixture_part(third);
    fixture_part(first);
    return answers_ping(open_peer());
}

static bool max_connections(void)
{
    set_up((struct setup){0});
    fixture.options.max_connections = 3;
    join_as(1, "b");
    return has_room_for_two(NODE_IS_FULL);
}

static bool max_connections_per_ip(void)
{
    set_up((struct setup){0});
    fixture.options.max_connections_per_ip = 2;
    return has_room_for_two(NODE_IS_FULL);
}

static bool account_max_connections(void)
{
    set_up((struct setup){.a = "limits { max_connections: 3 }"});
    join_as(1, "a");
    return has_room_for_two(ACCOUNT_IS_FULL) && peer_is_closing(&join_as(1, "a")->peer);
}

/* With this limit, leaf nodes leave max_connections to the clients. */
static bool max_leafnodes(void)
{
    set_up((struct setup){.a = "limits { max_leafnodes: 2, max_connections: 1 }"});
    return has_room_for_two(ACCOUNT_IS_FULL) && answers_ping(&join_as(1, "a")->peer);
}

static bool unanswered_pings(void)
{
    struct peer *p;

    set_up((struct setup){0});
    p = open_peer();
    pass(600);
    return is_refused(p, "Stale Connection");
}

/* --- rate limits ------------------------------------------------------------------------------ */

#define RATE(over_limit) "limits { max_messages_per_second: 10, over_limit: " over_limit " }"

/* Publishes 30 messages at once. <later>: how many of them arrive after the first ten. */
static bool passes_ten_then(struct setup setup, unsigned later)
{
    struct client *to;
    struct peer *p;
    unsigned first;

    set_up(setup);
    to = witness("a", "news");
    p = open_peer();
    for (int i = 0; i < 30; i++)
        publish(p, "news", "m");
    first = count_payloads(heard(to), "m");
    pass(3);
    return first == 10 && count_payloads(heard(to), "m") == later && answers_ping(p);
}

static bool user_rate_delays(void)
{
    return passes_ten_then((struct setup){.user = RATE("throttle")}, 20);
}

static bool user_rate_drops(void)
{
    return passes_ten_then((struct setup){.user = RATE("drop")}, 0) &&
           fixture.broker.losses.by_reason[LOSS_RATE_LIMIT] == 20;
}

static bool account_rate_delays(void)
{
    return passes_ten_then((struct setup){.a = RATE("throttle")}, 20);
}

static bool account_rate_drops(void)
{
    return passes_ten_then((struct setup){.a = RATE("drop")}, 0) &&
           fixture.broker.losses.by_reason[LOSS_RATE_LIMIT] == 20;
}

/* A reload adds the limit, and another one removes it while messages wait. */
static bool reload_changes_rate(void)
{
    struct client *to;
    struct peer *p;
    unsigned first;

    set_up((struct setup){0});
    to = witness("a", "news");
    p = open_peer();
    set_up((struct setup){.a = RATE("throttle")});
    for (int i = 0; i < 30; i++)
        publish(p, "news", "m");
    first = count_payloads(heard(to), "m");
    set_up((struct setup){0});
    pass(0.01);
    return first == 10 && count_payloads(heard(to), "m") == 20;
}

/* --- subscriptions and messages --------------------------------------------------------------- */

static bool receives_only_first(const char *first, const char *second)
{
    struct peer *p = open_peer();
    const char *text;

    subscribe(p, first);
    subscribe(p, second);
    witness_publishes("a", first, "yes");
    witness_publishes("a", second, "no");
    text = hear(p);
    return count_payloads(text, "yes") == 1 && count_payloads(text, "no") == 0;
}

static bool max_subscriptions(void)
{
    set_up((struct setup){0});
    fixture.options.max_subscriptions = 1;
    return receives_only_first("one", "two");
}

static bool account_max_subscriptions(void)
{
    set_up((struct setup){.a = "limits { max_subscriptions: 1 }"});
    return receives_only_first("one", "two");
}

static bool max_sub_tokens(void)
{
    set_up((struct setup){0});
    fixture.options.max_sub_tokens = 2;
    return receives_only_first("a.b", "a.b.c");
}

/* HTTP refuses the request, and counts no loss. */
static bool has_sent_too_much(struct peer *p)
{
    uint64_t lost = fixture.broker.losses.by_reason[LOSS_TOO_LARGE];

    return is_http() ? lost == 0 && count_of(hear(p), "is too large") == 1 : lost == 1;
}

static bool passes_four_bytes_only(void)
{
    struct client *to = witness("a", "news");
    struct peer *p = open_peer();
    const char *text;

    publish(p, "news", "four");
    publish(p, "news", "five!");
    text = heard(to);
    return count_payloads(text, "four") == 1 && count_payloads(text, "five!") == 0 &&
           has_sent_too_much(p);
}

static bool account_max_payload(void)
{
    set_up((struct setup){.a = "limits { max_payload: 4 }"});
    return passes_four_bytes_only();
}

static bool max_payload(void)
{
    fixture.options.max_payload = 4;
    set_up((struct setup){0});
    return passes_four_bytes_only();
}

/* A peer that reads nothing is closed or loses messages. */
static bool max_pending(void)
{
    struct client *from;
    struct peer *p;

    fixture.options.max_pending = 100000;
    fixture.options.cluster_max_pending = fixture.options.leafnode_max_pending = 100000;
    set_up((struct setup){0});
    from = join_as(0, "a");
    p = open_peer();
    subscribe(p, "news");
    for (int i = 0; i < 40; i++)
        say_large(from, "news", 'x', 20000);
    return count_of(hear(p), "x\r\n") < 20 && answers_ping(&from->peer);
}

static bool slow_subscribers(void)
{
    struct peer *p;

    set_up((struct setup){.top = "slow_subscribers: [ {subject: news, keep: latest, every: 1s} ]"});
    p = open_peer();
    subscribe(p, "news");
    for (int i = 0; i < 3; i++)
        witness_publishes("a", "news", "m");
    return count_payloads(hear(p), "m") == 1;
}

/* --- permissions ------------------------------------------------------------------------------ */

/* Users, remotes and routes each have their own place for permissions. */
static bool publish_permission(void)
{
    struct client *to;
    struct peer *p;
    const char *text;

    set_up((struct setup){.user = "permissions { publish { deny: t.secret } }",
                          .top = "of_nodes { import { deny: t.secret } }"});
    fake_hub_remote.denied_imports = (char *)(uintptr_t)"t.secret ";
    to = witness("a", "t.*");
    p = open_peer();
    publish(p, "t.secret", "no");
    publish(p, "t.open", "yes");
    text = heard(to);
    return count_payloads(text, "yes") == 1 && count_payloads(text, "no") == 0;
}

static bool subscribe_permission(void)
{
    struct peer *p;
    const char *text;

    set_up((struct setup){.user = "permissions { subscribe { deny: t.secret } }",
                          .top = "of_nodes { export { deny: t.secret } }"});
    fake_hub_remote.denied_exports = (char *)(uintptr_t)"t.secret ";
    p = open_peer();
    subscribe(p, "t.*");
    subscribe(p, "t.secret");
    witness_publishes("a", "t.secret", "no");
    witness_publishes("a", "t.open", "yes");
    text = hear(p);
    return count_payloads(text, "yes") == 1 && count_payloads(text, "no") == 0;
}

static bool allow_responses(void)
{
    struct client *asker;
    struct peer *p;

    set_up((struct setup){.user = "permissions { allow_responses: true }"});
    asker = witness("a", "in");
    p = open_peer();
    subscribe(p, "help");
    say(asker, "PUB help in 3\r\nask\r\n");
    publish(p, "in", "answer");
    publish(p, "in", "answer");
    return count_payloads(heard(asker), "answer") == 1;
}

/* --- accounts and imports --------------------------------------------------------------------- */

static bool accounts_are_separate(void)
{
    struct client *other;
    struct peer *p;

    set_up((struct setup){0});
    other = witness("b", "up");
    p = open_peer();
    subscribe(p, "down");
    publish(p, "up", "m");
    witness_publishes("b", "down", "m");
    return count_payloads(heard(other), "m") + count_payloads(hear(p), "m") == 0;
}

static bool mapping(void)
{
    struct client *to;

    set_up((struct setup){.a = "mappings { old: new }"});
    to = witness("a", "*");
    publish(open_peer(), "old", "m");
    return strcmp(heard(to), "MSG new 1 1\r\nm\r\n") == 0;
}

/* B publishes to ev.1, which arrives once as <imported>. */
static bool imports_stream(const char *options, const char *imported)
{
    struct peer *p;
    const char *text;

    set_up((struct setup){
        .a = text_of("imports: [ {stream: {account: B, subject: \"ev.*\"}\n%s} ]", options),
        .b = "exports: [ {stream: \"ev.*\"} ]"});
    p = open_peer();
    subscribe(p, imported);
    hear(p);
    witness_publishes("b", "ev.1", "m");
    text = hear(p);
    return count_payloads(text, "m") == 1 &&
           count_of(text, text_of(is_redis() ? "\n%s\r" : "MSG %s ",
                                  is_mqtt() ? topic_of(imported) : imported)) == 1;
}

static bool stream_import(void)
{
    return imports_stream("", "ev.1");
}

static bool stream_import_with_prefix(void)
{
    return imports_stream("prefix: b", "b.ev.1");
}

static bool stream_import_renamed(void)
{
    return imports_stream("to: \"from.$1.b\"", "from.1.b");
}

static bool stream_export(void)
{
    struct client *to;

    set_up(
        (struct setup){.a = "exports: [ {stream: \"ev.*\"} ]",
                       .b = "imports: [ {stream: {account: A, subject: \"ev.*\"}, prefix: a} ]"});
    to = witness("b", "a.>");
    publish(open_peer(), "ev.1", "m");
    return strcmp(heard(to), "MSG a.ev.1 1 1\r\nm\r\n") == 0;
}

static bool service_import(void)
{
    struct client *service;
    struct peer *p;

    set_up((struct setup){.a = "imports: [ {service: {account: B, subject: help}, to: b.help} ]",
                          .b = "exports: [ {service: help} ]"});
    service = witness("b", "help");
    p = open_peer();
    subscribe(p, "in");
    publish(p, "b.help in", "ask");
    sayf(service, "PUB %s 6\r\nanswer\r\n", reply_of_request(heard(service)));
    return count_payloads(hear(p), "answer") == 1;
}

static bool service_export(void)
{
    struct client *asker;
    const char *request;
    struct peer *p;

    set_up((struct setup){.a = "exports: [ {service: help} ]",
                          .b = "imports: [ {service: {account: A, subject: help}} ]"});
    asker = witness("b", "in");
    p = open_peer();
    subscribe(p, "help");
    say(asker, "PUB help in 3\r\nask\r\n");
    request = hear(p);
    publish(p, reply_of_request(request), "answer");
    return strcmp(heard(asker), "MSG in 1 6\r\nanswer\r\n") == 0;
}

/* --- operator mode ---------------------------------------------------------------------------- */

/* Gives the account "A" a token with these members, at the start or by a reload. */
static void set_token(const char *outer, const char *inner)
{
    bool is_first = !auth_is_external(fixture.options.auth);

    configure(text_of("trusted_keys: %s\nresolver: MEMORY\nresolver_preload { %s: %s }",
                      test_key("O"), test_key("A"),
                      signed_token_with("O", "A", "account", outer, "%s", inner)));
    if (is_first)
        fake_operator_open();
}

static struct peer *begin_with_token(const char *issuer, const char *limits)
{
    return open_with(text_of(",\"jwt\":\"%s\"",
                             signed_token(issuer, "U", "user", "'bearer_token':true,%s", limits)));
}

static struct peer *open_with_token(const char *issuer, const char *limits)
{
    struct peer *p = begin_with_token(issuer, limits);

    run_tasks(UINT_MAX);
    return p;
}

#define REVOKES_ALL UNLIMITED_ACCOUNT ",'revocations':{'*':2000}"

static bool operator_token(void)
{
    set_token("", UNLIMITED_ACCOUNT);
    return is_refused(open_peer(), VIOLATION) &&
           is_refused(open_with_token("Another", UNLIMITED_USER), VIOLATION) &&
           accounts_find(&fixture.broker.accounts, bytes_of_str(test_key("Another"))) == NULL &&
           answers_ping(open_with_token("A", UNLIMITED_USER));
}

static bool token_max_subscriptions(void)
{
    struct peer *p;
    bool has_room;

    set_token("", UNLIMITED_ACCOUNT);
    p = open_with_token("A", "'subs':1,'payload':-1");
    subscribe(p, "a");
    has_room = count_of(hear(p), "-ERR") == 0;
    subscribe(p, "b");
    run_tasks(UINT_MAX); /* a browser logs in again for a second stream */
    return has_room &&
           count_of(hear(p), is_redis()  ? "-ERR too many subscriptions"
                             : is_mqtt() ? "-ERR in SUBACK"
                                         : "-ERR 'maximum subscriptions exceeded'") == 1;
}

static bool token_leaves_no_subscriptions(void)
{
    struct peer *p;

    set_token("", UNLIMITED_ACCOUNT);
    p = open_with_token("A", UNLIMITED_USER);
    subscribe(p, "a");
    set_token("", "'limits':{'conn':-1,'leaf':-1,'payload':-1,'subs':1}");
    run_tasks(UINT_MAX);
    return is_refused(p, "maximum subscriptions exceeded") &&
           is_refused(open_with_token("A", "'subs':0"), "maximum subscriptions exceeded");
}

/* Clients count only towards "conn", and leaf nodes only towards "leaf". */
static bool token_max_connections(void)
{
    bool is_leaf = column->peer_type == PEER_LEAF;

    set_token("", text_of("'limits':{'conn':%d,'leaf':%d,'subs':-1}", is_leaf ? -1 : 1,
                          is_leaf ? 1 : -1));
    if (!answers_ping(open_with_token("A", UNLIMITED_USER)) ||
        !is_refused(open_with_token("A", UNLIMITED_USER), ACCOUNT_IS_FULL))
        return false;
    set_token("", is_leaf ? "'limits':{'leaf':-1,'subs':-1}" : "'limits':{'conn':-1,'subs':-1}");
    run_tasks(UINT_MAX);
    return answers_ping(open_with_token("A", UNLIMITED_USER));
}

static bool token_max_payload(void)
{
    struct peer *p;
    bool has_room;

    set_token("", UNLIMITED_ACCOUNT);
    p = open_with_token("A", "'subs':-1,'payload':0");
    publish(p, "a", "");
    has_room = answers_ping(p) && fixture.broker.losses.by_reason[LOSS_TOO_LARGE] == 0;
    publish(p, "a", "x");
    return has_room && has_sent_too_much(p);
}

static bool account_token_expires(void)
{
    struct peer *p;
    bool has_stayed;

    fixture.broker.wall_ns = NULL; /* the wall clock follows that of the shards */
    set_token(text_of("'exp':%llu", (unsigned long long)(fixture.now_ns / CLOCK_NS_PER_SEC) + 5),
              UNLIMITED_ACCOUNT);
    p = open_with_token("A", UNLIMITED_USER);
    pass(4);
    has_stayed = answers_ping(p);
    pass(3);
    run_tasks(UINT_MAX);
    return has_stayed && is_refused(p, "Account Authentication Expired") &&
           is_refused(open_with_token("A", UNLIMITED_USER), VIOLATION);
}

/* The revocation arrives after each step of a login that loads the account, and after its end. */
static bool revoked_after(unsigned steps)
{
    struct peer *p;

    set_token("", UNLIMITED_ACCOUNT);
    p = begin_with_token("A", UNLIMITED_USER);
    run_tasks(steps);
    set_token("", REVOKES_ALL);
    run_tasks(UINT_MAX);
    return is_refused(p, login_of(p)->is_admitted ? "User Authentication Revoked" : VIOLATION);
}

static bool leaves_after(unsigned steps)
{
    struct peer *p;

    set_token("", UNLIMITED_ACCOUNT);
    p = begin_with_token("A", UNLIMITED_USER);
    run_tasks(steps);
    fixture_part(p);
    return answers_ping(open_with_token("A", UNLIMITED_USER));
}

/* Clients take a PING in place of their first PONG for an error. */
static bool no_ping_during_login(void)
{
    struct peer *p;

    set_token("", UNLIMITED_ACCOUNT);
    p = begin_with_token("A", UNLIMITED_USER);
    pass(1.9);
    run_tasks(UINT_MAX);
    pass(1);
    return count_of(hear(p), "PING") == 0 && answers_ping(p);
}

static void open_node(void)
{
    opened = 0;
    cluster_open(2);
    fake_leafs_begin();
}

static bool holds_after_each_step(bool (*holds)(unsigned steps))
{
    for (unsigned steps = 0; steps < 8; steps++) {
        fake_operator_close();
        open_node();
        if (!holds(steps))
            return false;
    }
    return true;
}

static bool revoked_during_login(void)
{
    return holds_after_each_step(revoked_after);
}

static bool leaves_during_login(void)
{
    return holds_after_each_step(leaves_after);
}

/* --- the table -------------------------------------------------------------------------------- */

/* A cell is HOLDS, or the reason why the rule does not apply. */
#define HOLDS ""
#define DIALLED "the node has dialled the hub itself, so the hub has no user"
#define CLUSTER_LOGIN "a route logs in with cluster.authorization: see test_membership.c"
#define AT_ITS_NODE "the node of the client applies it"
#define ONLY_LEAFS "it counts leaf nodes only"
#define AT_THE_HUB "the hub has its own limits"
#define AS_NATS_SERVER "nats-server applies it only to clients, too"
#define MANY_CLIENTS "the connection carries the messages of many clients"
#define TOLD_AT_LOGIN "a leaf node filters by the permissions that it learns at login"
#define NO_REPLIES "the messages of Redis and MQTT 3 have no reply subject"
#define ONE_WAY "a stream of events cannot answer on its connection"
#define BY_TCP "a server cannot ping a Redis client, so TCP keep-alive watches it"

#define FOR_ALL {HOLDS, HOLDS, HOLDS, HOLDS, HOLDS, HOLDS, HOLDS, HOLDS, HOLDS, HOLDS}
#define FOR_LOGINS {HOLDS, HOLDS, HOLDS, HOLDS, HOLDS, DIALLED, CLUSTER_LOGIN, HOLDS, HOLDS, HOLDS}
#define FOR_ONE_ACCOUNT {HOLDS, HOLDS, HOLDS, HOLDS, HOLDS, HOLDS, AT_ITS_NODE, HOLDS, HOLDS, HOLDS}
#define ROW(experiment) #experiment, experiment

static const struct row {
    const char *name;
    bool (*holds)(void);
    const char *cells[COLUMNS];
} rows[] = {
    {ROW(wrong_password), FOR_LOGINS},
    {ROW(login_timeout), FOR_LOGINS},
    {ROW(slow_password_check), FOR_LOGINS},
    {ROW(connection_types), FOR_LOGINS},
    {ROW(no_auth_user), FOR_LOGINS},
    {ROW(verify_and_map), FOR_LOGINS},
    {ROW(reload_checks_again), FOR_LOGINS},
    {ROW(failed_logins), FOR_LOGINS},
    {ROW(max_connections), FOR_LOGINS},
    {ROW(max_connections_per_ip), FOR_LOGINS},
    {ROW(account_max_connections), FOR_LOGINS},
    {ROW(max_leafnodes),
     {ONLY_LEAFS, ONLY_LEAFS, ONLY_LEAFS, HOLDS, HOLDS, DIALLED, ONLY_LEAFS, ONLY_LEAFS, ONLY_LEAFS,
      ONLY_LEAFS}},
    {ROW(unanswered_pings),
     {HOLDS, HOLDS, ONE_WAY, HOLDS, HOLDS, HOLDS, HOLDS, BY_TCP, HOLDS, HOLDS}},
    {ROW(user_rate_delays),
     {HOLDS, HOLDS, HOLDS, HOLDS, HOLDS, DIALLED, AT_ITS_NODE, HOLDS, HOLDS, HOLDS}},
    {ROW(user_rate_drops),
     {HOLDS, HOLDS, HOLDS, HOLDS, HOLDS, DIALLED, AT_ITS_NODE, HOLDS, HOLDS, HOLDS}},
    {ROW(account_rate_delays), FOR_ONE_ACCOUNT},
    {ROW(account_rate_drops), FOR_ONE_ACCOUNT},
    {ROW(reload_changes_rate), FOR_ONE_ACCOUNT},
    {ROW(max_subscriptions), FOR_ONE_ACCOUNT},
    {ROW(account_max_subscriptions), FOR_ONE_ACCOUNT},
    {ROW(max_sub_tokens),
     {HOLDS, HOLDS, HOLDS, AS_NATS_SERVER, AS_NATS_SERVER, AS_NATS_SERVER, AT_ITS_NODE, HOLDS,
      HOLDS, HOLDS}},
    {ROW(max_payload), FOR_ONE_ACCOUNT},
    {ROW(account_max_payload),
     {HOLDS, HOLDS, HOLDS, HOLDS, HOLDS, AT_THE_HUB, AT_ITS_NODE, HOLDS, HOLDS, HOLDS}},
    {ROW(max_pending), FOR_ALL},
    {ROW(slow_subscribers),
     {HOLDS, HOLDS, HOLDS, MANY_CLIENTS, MANY_CLIENTS, MANY_CLIENTS, AT_ITS_NODE, HOLDS, HOLDS,
      HOLDS}},
    {ROW(publish_permission), FOR_ALL},
    {ROW(subscribe_permission), FOR_ALL},
    {ROW(allow_responses),
     {HOLDS, HOLDS, ONE_WAY, TOLD_AT_LOGIN, TOLD_AT_LOGIN, DIALLED, AT_ITS_NODE, NO_REPLIES,
      NO_REPLIES, NO_REPLIES}},
    {ROW(accounts_are_separate), FOR_ALL},
    {ROW(mapping), FOR_ONE_ACCOUNT},
    {ROW(stream_import), FOR_ONE_ACCOUNT},
    {ROW(stream_import_with_prefix), FOR_ONE_ACCOUNT},
    {ROW(stream_import_renamed), FOR_ONE_ACCOUNT},
    {ROW(stream_export), FOR_ALL},
    {ROW(service_import),
     {HOLDS, HOLDS, HOLDS, HOLDS, HOLDS, HOLDS, AT_ITS_NODE, NO_REPLIES, NO_REPLIES, NO_REPLIES}},
    {ROW(service_export),
     {HOLDS, HOLDS, HOLDS, HOLDS, HOLDS, HOLDS, HOLDS, NO_REPLIES, NO_REPLIES, NO_REPLIES}},
    {ROW(operator_token), FOR_LOGINS},
    {ROW(token_max_subscriptions), FOR_LOGINS},
    {ROW(token_leaves_no_subscriptions), FOR_LOGINS},
    {ROW(token_max_connections), FOR_LOGINS},
    {ROW(token_max_payload), FOR_LOGINS},
    {ROW(account_token_expires), FOR_LOGINS},
    {ROW(revoked_during_login), FOR_LOGINS},
    {ROW(leaves_during_login), FOR_LOGINS},
    {ROW(no_ping_during_login), FOR_LOGINS},
};

static void check_cell(const struct row *row, size_t index)
{
    column = &columns[index];
    cr_assert_not_null(row->cells[index], "%s has no cell for column %zu", row->name, index);
    if (strcmp(row->cells[index], HOLDS) != 0)
        return;
    open_node();
    cr_expect(row->holds(), "%s does not hold for a %s", row->name, column->name);
    fake_operator_close();
}

Test(limits_table, each_rule_holds_for_each_kind_of_connection)
{
    for (size_t r = 0; r < sizeof rows / sizeof rows[0]; r++) {
        for (size_t c = 0; c < COLUMNS; c++)
            check_cell(&rows[r], c);
    }
}

/* --- no column is missing --------------------------------------------------------------------- */

/* These switches have no default, so the compiler reports a new value. They return COLUMNS for values without a
 * connection. */
static enum column_index column_of_peer_type(enum peer_type type)
{
    switch (type) {
    case PEER_CLIENT:
        return CLIENT;
    case PEER_ROUTE:
        return ROUTE;
    case PEER_LEAF:
        return LEAF;
    case PEER_INTERNAL:
        break;
    }
    return COLUMNS;
}

static enum column_index column_of_connection_type(enum connection_type type)
{
    switch (type) {
    case CONNECTION_STANDARD:
        return CLIENT;
    case CONNECTION_WEBSOCKET:
        return WEBSOCKET_CLIENT;
    case CONNECTION_HTTP:
        return HTTP_CLIENT;
    case CONNECTION_LEAFNODE:
        return LEAF;
    case CONNECTION_LEAFNODE_WEBSOCKET:
        return WEBSOCKET_LEAF;
    case CONNECTION_REDIS:
        return REDIS_CLIENT;
    case CONNECTION_MQTT:
        return MQTT_CLIENT;
    case CONNECTION_MQTT_WEBSOCKET:
        return WEBSOCKET_MQTT_CLIENT;
    case CONNECTION_OTHER:
        break;
    }
    return COLUMNS;
}

Test(limits_table, each_kind_of_connection_has_its_own_column)
{
    for (enum port_kind kind = 0; kind < client_protocol_count; kind++) {
        enum column_index index = column_of_connection_type(client_protocols[kind].connection_type);

        cr_assert(index < COLUMNS && columns[index].port_kind == kind,
                  "the clients of port \"%s\" have no column", client_protocols[kind].name);
    }
    for (size_t c = 0; c < COLUMNS; c++) {
        enum column_index first = column_of_peer_type(columns[c].peer_type);

        cr_assert(first < COLUMNS && columns[first].peer_type == columns[c].peer_type);
    }
}
