/* fuzz_accounts: clients of three accounts that import from each other, while the configuration changes.
 *
 * The first byte chooses how input is split. The rest is a script of steps that end with '~' (play.h). The first letter
 * of a step:
 *
 *     A B C   client of SHOP, WEB or FAR sends the rest; '@' stands for the last reply subject of an import
 *     a b c   this client moves to the other shard
 *     K L     a leaf node sends the rest on its connection in SHOP or WEB
 *     M       a hub in WEB sends the rest
 *     k l m   this connection ends
 *     N       another node of this cluster sends the rest
 *     D       the node hands over its leaf nodes
 *     R       a reload changes the imports; the rest's length chooses which
 *     S       the sockets take nothing until the next S
 *     T       time passes: one second for each byte of the rest
 *
 * All structures are checked after each step, and all memory must be freed at the end. */
#include "node/broker/leafnode/leaf_handover.h"
#include "tests/fuzz/play.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"
#include "tests/unit/broker/fixture.h"

#include <stdio.h>

#define END_USERS 3
#define LEAFS 3
#define SCRIPT_MAX 4096
#define SAID_MAX 16384
#define REPLY_MAX 32

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define SHOP                                                                                       \
    "SHOP { users: [ {user: ali, password: x} ], mappings: { \"q.a\": \"q.b\" }, exports: [ "      \
    "{stream: \"s.>\"}, {service: \"q.*\", allow_trace: true}, {service: l, response: stream, "    \
    "threshold: 3s} ], last_value: [ \"s.v.*\", {subject: s.w, max_age: 2s} ] }\n"
#define FAR                                                                                        \
    "FAR { users: [ {user: tom, password: x} ], imports: [ {stream: {account: WEB, subject: "      \
    "\"s.>\"}, prefix: w}, {service: {account: WEB, subject: \"q.>\"}} ] }\n"
#define WEB(imports)                                                                               \
    "WEB { users: [ {user: eve, password: x, permissions: {subscribe: {deny: \"s.no\"}, "          \
    "allow_responses: true}} ], exports: [ {stream: \">\"}, {service: \">\"} ], imports: "         \
    "[ " imports " ], unrouted: { \"q.>\": s.dead, \"s.*\": q.a } }\n"
#define RULES(every)                                                                               \
    "\nslow_subscribers: [ {subject: \"s.v.*\", keep: latest, every: " every "}, "                 \
    "{subject: s.w, drop: oldest, max_pending: 1kb}, {subject: \"w.>\", keep: latest} ]"

static const char *const configurations[] = {
    "accounts { " SHOP WEB(
        "{stream: {account: SHOP, subject: \"s.>\"}}\n"
        "{stream: {account: SHOP, subject: \"s.*\"}, prefix: s, allow_trace: true}\n"
        "{service: {account: SHOP, subject: \"q.*\"}, to: \"q.x.*\"}\n"
        "{service: {account: SHOP, subject: l}, share: true}") FAR "}" RULES("1s"),
    "accounts { " SHOP WEB("{stream: {account: SHOP, subject: \"s.*.*\"}, to: \"s.$2.$1\"}\n"
                           "{service: {account: SHOP, subject: \"q.*\"}}") FAR "}" RULES("2s"),
    "accounts { " SHOP WEB("") FAR "}",
};

static struct client *end_users[END_USERS];
static struct leaf *leafs[LEAFS]; /* NULL: not connected */
static struct fake_route *node;   /* the same */
static char last_reply[REPLY_MAX];
static bool is_stalled;

static struct client *connect_client(size_t who)
{
    static const char *const names[END_USERS] = {"ali", "eve", "tom"};

    return join_as((unsigned)who % 2, names[who]);
}

/* Remembers a reply subject of an import that somebody has received. */
static void remember_reply(const char *text)
{
    const char *at = strstr(text, "_R_.");

    if (at != NULL)
        snprintf(last_reply, sizeof last_reply, "%.*s", (int)strcspn(at, " \r\n"), at);
}

/* Replaces each '@'. The result is valid until the next call. */
static struct bytes with_reply(struct bytes text)
{
    static char said[SAID_MAX];
    size_t len = 0;

    for (size_t i = 0; i < text.len && len + REPLY_MAX < sizeof said; i++) {
        if (text.data[i] == '@')
            len += (size_t)snprintf(said + len, sizeof said - len, "%s", last_reply);
        else
            said[len++] = text.data[i];
    }
    return bytes_of(said, len);
}

static void send_as(size_t who, struct bytes text)
{
    say_bytes(end_users[who], with_reply(text));
    for (size_t i = 0; i < END_USERS; i++) {
        if (is_stalled)
            take(end_users[i], 0);
        else
            remember_reply(heard(end_users[i]));
    }
    if (peer_is_closing(&end_users[who]->peer)) {
        leave(end_users[who]);
        end_users[who] = connect_client(who);
    }
}

static struct leaf *connect_leaf(size_t who)
{
    struct leaf *leaf;

    fake_hub_remote.account = (char *)(uintptr_t)"WEB";
    if (who == 2)
        return fake_hub_accepts("");
    leaf = fake_leaf_connects();
    fake_leaf_say(leaf,
                  text_of("CONNECT {\"name\":\"west\",\"natter_proto\":1,"
                          "\"headers\":true,\"protocol\":3,\"user\":\"%s\",\"pass\":\"x\"}\r\n",
                          who == 0 ? "ali" : "eve"));
    return leaf;
}

static void send_as_leaf(size_t who, struct bytes text)
{
    if (leafs[who] == NULL || peer_is_closing(&leafs[who]->peer))
        leafs[who] = connect_leaf(who);
    peer_says(&leafs[who]->peer, with_reply(text));
    fixture_carry();
    if (!is_stalled)
        remember_reply(fake_leaf_heard(leafs[who]));
}

static void send_as_node(struct bytes text)
{
    if (node == NULL || fake_route_is_cut(node)) {
        node = fake_route_connects("b");
        node->version = NATTER_VERSION;
        node->more = ",\"leafnode_urls\":[]"; /* so that it can take leaf nodes over */
        fake_route_introduces_itself(node);
        fake_route_heard(node);
    }
    fake_route_say_bytes(node, with_reply(text));
    remember_reply(fake_route_heard(node));
}

static void run_step(struct bytes text)
{
    char what = text.data[0];
    struct bytes rest = bytes_after(text, 1);

    if (what >= 'A' && what < 'A' + END_USERS) {
        send_as((size_t)(what - 'A'), rest);
    } else if (what >= 'a' && what < 'a' + END_USERS) {
        struct peer *p = &end_users[what - 'a']->peer;

        peer_move(p, fixture.shards[1 - p->shard->index]);
    } else if (what >= 'K' && what < 'K' + LEAFS) {
        send_as_leaf((size_t)(what - 'K'), rest);
    } else if (what >= 'k' && what < 'k' + LEAFS && leafs[what - 'k'] != NULL) {
        fixture_part(&leafs[what - 'k']->peer);
        leafs[what - 'k'] = NULL;
    } else if (what == 'N') {
        send_as_node(rest);
    } else if (what == 'D') {
        leaf_handover_begin(fixture.broker.leafnodes);
    } else if (what == 'R') {
        configure(configurations[rest.len % 3]);
    } else if (what == 'S') {
        is_stalled = !is_stalled;
    } else if (what == 'T') {
        pass(rest.len < 10 ? (double)rest.len : 10);
    }
    fixture_check();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 1 || size > SCRIPT_MAX)
        return 0;
    cluster_open(2);
    fake_leafs_begin();
    memset(leafs, 0, sizeof leafs);
    node = NULL;
    fixture.pieces = (data[0] & 1) == 0 ? WHOLE : BYTE_BY_BYTE;
    configure(configurations[0]);
    last_reply[0] = '\0';
    is_stalled = false;
    for (size_t i = 0; i < END_USERS; i++)
        end_users[i] = connect_client(i);
    play(bytes_of((const char *)data + 1, size - 1), run_step);
    fixture_close();
    return 0;
}
