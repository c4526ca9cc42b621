/* other_protocol: two clients of another protocol and a NATS client that send anything to one node.
 *
 * The first byte chooses the number of shards, limits, the separator, the configuration, and how input is split. The
 * rest is a script of steps that end with '~' (play.h). The first letter of a step:
 *
 *     A B     this other client sends the rest    C       the NATS client sends the rest
 *     a b     the same, but say_encoded() turns the rest into the protocol
 *     x y z   a client disconnects, and a new one connects
 *     L M N   it moves to the other shard
 *     S       the sockets take nothing until the next S
 *     F       the rings between shards are full, or free again
 *     R       a reload; the rest's length chooses the configuration
 *     T       time passes: one second for each byte of the rest
 *
 * After each step all structures are checked. A client has no subscriptions or messages before its login. All memory
 * must be freed at the end. */
#ifndef NATTER_TESTS_FUZZ_OTHER_PROTOCOL_H
#define NATTER_TESTS_FUZZ_OTHER_PROTOCOL_H

#include "node/protocols/http/http_client.h"
#include "node/protocols/redis/redis_client.h"
#include "tests/fuzz/play.h"
#include "tests/unit/broker/auth_cases.h"

#include <assert.h>

#define OTHER_CLIENTS 2
#define CLIENTS 3
#define SCRIPT_MAX 4096
#define PASS_SECONDS_MAX 10

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define USERS(limits)                                                                              \
    "accounts { SHOP { users: [ {user: ali, password: x}, {user: default, password: x, "           \
    "permissions: {publish: {deny: a.no}, subscribe: {allow: \"a.>\", deny: a.no}}} ]\n"           \
    "mappings: {\"m.*\": \"a.$1\"}, "                                                              \
    "last_value: [ \"a.v.>\", {subject: \"a.k.*\", history: 3}, {subject: \"a.p.*\", "             \
    "presence: true}, {subject: \"a.n.*\", versioned: true} ]\n"                                   \
    "exports: [ {stream: \"a.>\"} ]\n"                                                             \
    "limits { " limits " } }\n"                                                                    \
    "WEB { users: [ {user: eve, password: x} ], "                                                  \
    "imports: [ {stream: {account: SHOP, subject: \"a.>\"}, prefix: s} ] } }\n"
#define RULES                                                                                      \
    "slow_subscribers: [ {subject: \"a.v.*\", keep: latest, every: 1s}, "                          \
    "{subject: a.w, drop: oldest, max_pending: 1kb} ]\n"

static const char *const configurations[] = {
    "",
    USERS("") RULES,
    USERS("max_messages_per_second: 4") "no_auth_user: ali",
    USERS("max_subscriptions: 6, max_connections: 2") RULES "no_auth_user: default",
};
#define CONFIGURATIONS (sizeof configurations / sizeof configurations[0])

static struct client *clients[CLIENTS];
static bool is_stalled;
static enum port_kind other_port;

/* The target defines these two. */
static void say_encoded(struct client *c, struct bytes words);
static void check_output(struct bytes text);

/* --- checking output --- */

static void check_client(size_t who)
{
    struct client *c = clients[who];

    assert(c->login.is_admitted || (client_subscription_count(c) == 0 && c->peer.in_msgs == 0));
    if (is_stalled)
        take(c, 0);
    else if (who < OTHER_CLIENTS)
        check_output(heard_bytes(c));
    else
        heard(c);
}

/* --- steps --- */

static void connect_client(size_t who)
{
    unsigned shard = (unsigned)who % fixture.shard_count;

    fixture.port_kind = who < OTHER_CLIENTS ? other_port : PORT_NATS;
    clients[who] = who < OTHER_CLIENTS ? join_saying(shard, NULL) : join_as(shard, "ali");
    assert(clients[who] != NULL);
}

static void move_to_other_shard(struct client *c)
{
    unsigned to = (c->peer.shard->index + 1) % fixture.shard_count;

    fixture_carry(); /* empties the rings between shards */
    if (to != c->peer.shard->index && !peer_is_waiting(&c->peer)) /* as in the runtime */
        peer_move(&c->peer, fixture.shards[to]);
}

static void run_step(struct bytes text)
{
    char what = text.data[0];
    struct bytes rest = bytes_after(text, 1);

    if (what >= 'A' && what < 'A' + CLIENTS) {
        say_bytes(clients[what - 'A'], rest);
    } else if (what >= 'a' && what < 'a' + OTHER_CLIENTS) {
        say_encoded(clients[what - 'a'], rest);
    } else if (what >= 'x' && what < 'x' + CLIENTS) {
        leave(clients[what - 'x']);
        connect_client((size_t)(what - 'x'));
    } else if (what >= 'L' && what < 'L' + CLIENTS) {
        move_to_other_shard(clients[what - 'L']);
    } else if (what == 'S') {
        is_stalled = !is_stalled;
    } else if (what == 'F') {
        fixture.rings[0][1].is_full = fixture.rings[1][0].is_full = !fixture.rings[0][1].is_full;
        fixture_carry();
    } else if (what == 'R') {
        configure(configurations[rest.len % CONFIGURATIONS]);
    } else if (what == 'T') {
        pass(rest.len < PASS_SECONDS_MAX ? (double)rest.len : PASS_SECONDS_MAX);
    }
    fixture_check();
    for (size_t i = 0; i < CLIENTS; i++)
        check_client(i);
}

static int play_other_protocol(enum port_kind port, const uint8_t *data, size_t size)
{
    if (size < 1 || size > SCRIPT_MAX)
        return 0;
    fixture_open(1 + (data[0] & 1));
    fixture.pieces = (data[0] & 2) == 0 ? WHOLE : BYTE_BY_BYTE;
    if ((data[0] & 4) != 0) {
        fixture.options.max_payload = 200;
        fixture.options.max_control_line = 128;
        fixture.options.max_pending = 2000;
        fixture.options.max_subscriptions = 5;
        fixture.options.max_sub_tokens = 4;
    }
    redis_options(&fixture.options)->separator = (data[0] & 8) != 0;
    configure(configurations[(data[0] >> 4) % CONFIGURATIONS]);
    http_options(&fixture.options)->is_served = true;
    fixture.options.websocket_login.token_cookie = "token";
    is_stalled = false;
    other_port = port;
    for (size_t i = 0; i < CLIENTS; i++)
        connect_client(i);
    play(bytes_of((const char *)data + 1, size - 1), run_step);
    fixture_close();
    return 0;
}

#endif
