/* Permissions of leaf nodes, logins that fail, and the other lines that a hub or a leaf node can send. */
#include "lib/base/buffer.h"
#include "lib/base/clock.h"
#include "lib/jwt/jwt.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>
#include <sys/mman.h>
#include <unistd.h>

static void begin(void)
{
    cluster_open(1);
    fake_leafs_begin();
}

TestSuite(leaf_login, .init = begin, .fini = fixture_close);

/* Its user has these permissions. The user bob has all. */
static struct leaf *leaf_with(const char *permissions)
{
    struct leaf *leaf = fake_leaf_connects();

    configure(text_of("authorization { users: [ { user: bob, password: x }\n"
                      "{ user: ali, password: x, permissions { %s } } ] }",
                      permissions));
    fake_leaf_say(leaf, "CONNECT {\"name\":\"w\",\"user\":\"ali\",\"pass\":\"x\"}\r\n");
    fake_leaf_heard(leaf);
    return leaf;
}

/* Returns <count> subjects in quotes, with commas between them. */
static const char *subjects(int count, const char *prefix)
{
    struct buffer list;
    const char *text;

    buffer_init(&list, SIZE_MAX);
    for (int i = 0; i < count; i++)
        buffer_printf(&list, "%s\"%s%d\"", i == 0 ? "" : ",", prefix, i);
    text = text_of("%.*s", BYTES_ARG(buffer_bytes(&list)));
    buffer_fini(&list);
    return text;
}

/* --- the node as a hub ------------------------------------------------------------------------ */

/* Whether a leaf node can log in with a CONNECT whose arguments have <len> bytes. */
static bool accepts_connect_of(size_t len)
{
    static const char start[] = "{\"name\":\"w\",\"user\":\"ali\",\"pass\":\"x\",\"filler\":\"";
    struct leaf *leaf = fake_leaf_connects();

    fake_leaf_say(leaf, text_of("CONNECT %s%s\"}\r\n", start, large('x', len - strlen(start) - 2)));
    cr_expect(leaf->link.is_registered || leaf->peer.status == STATUS_LINE_TOO_LONG);
    return leaf->link.is_registered;
}

Test(leaf_login, connect_may_be_as_long_as_max_control_line)
{
    configure("authorization { users: [ {user: ali, password: x} ] }");
    cr_expect(accepts_connect_of(4096));
    cr_expect_not(accepts_connect_of(4097));
    fixture.options.max_control_line = 30000;
    cr_expect(accepts_connect_of(30000));
    cr_expect_not(accepts_connect_of(30001));
}

Test(leaf_login, connect_may_be_as_long_as_a_jwt_if_the_node_accepts_them)
{
    int secret = memfd_create("secret", 0);

    cr_assert_eq(write(secret, large('s', 32), 32), 32);
    configure(text_of("accounts { A { users: [ {user: ali, password: x} ] } }\n"
                      "authorization { tokens: [ { issuer: app, audience: natter, account: A\n"
                      "secret_file: \"/proc/self/fd/%d\", permissions { publish: a } } ] }",
                      secret));
    cr_expect(accepts_connect_of(JWT_BYTES_MAX));
    cr_expect_not(accepts_connect_of(JWT_BYTES_MAX + 1));
}

Test(leaf_login, other_lines_stay_short_before_the_login)
{
    struct leaf *leaf;

    fixture.options.max_control_line = 30000;
    leaf = fake_leaf_connects();
    fake_leaf_say(leaf, text_of("INFO %s", large('x', 5000)));
    cr_expect_eq(leaf->peer.status, STATUS_LINE_TOO_LONG);
}

Test(leaf_login, leaf_node_below_min_version_is_refused)
{
    static const struct {
        const char *version;
        bool is_refused;
    } cases[] = {{"2.9.25", true},  {"", true},        {"2.10", true},
                 {"2.10.3", false}, {"v3.0.0", false}, {"2.11.0-natter.0.1.0", false}};

    fixture.options.leafnode_min_version = (char *)(uintptr_t)"2.10.3";
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct leaf *leaf = fake_leaf_connects();
        const char *heard;

        fake_leaf_say(leaf,
                      text_of("CONNECT {\"name\":\"w\",\"version\":\"%s\"}\r\n", cases[i].version));
        cr_expect_eq(peer_is_closing(&leaf->peer), cases[i].is_refused, "%s", cases[i].version);
        heard = fake_leaf_heard(leaf);
        cr_expect_eq(strstr(heard, "minimum version required is \"2.10.3\"") != NULL,
                     cases[i].is_refused, "%s", heard);
    }
}

Test(leaf_login, permission_for_one_queue_group_does_not_allow_everything)
{
    struct leaf *leaf = leaf_with("subscribe: \"jobs q\"");

    fake_leaf_say(leaf, "LS+ >\r\nLS+ jobs\r\nLS+ * other 1\r\n");
    say(join_as(0, "bob"), "PUB jobs 1\r\n1\r\nPUB secret 1\r\n1\r\n");
    cr_expect(!peer_is_closing(&leaf->peer));
    cr_expect_eq(count_of(fake_leaf_heard(leaf), "LMSG"), 0);
}

Test(leaf_login, user_that_may_only_respond_cannot_publish)
{
    struct leaf *leaf = leaf_with("allow_responses: true");
    struct client *bob = join_as(0, "bob");

    say(bob, "SUB > 1\r\n");
    fake_leaf_say(leaf, "LMSG orders 1\r\n1\r\n");
    cr_expect_str_eq(heard(bob), "");
    cr_expect_eq(fixture.broker.global.losses.by_reason[LOSS_PUBLISH_DENIED], 1);
}

Test(leaf_login, permissions_that_do_not_fit_into_info_close_the_connection)
{
    const char *list = subjects(SERVER_INFO_LINE_MAX / 200, large('s', 200));

    cr_expect_eq(leaf_with(text_of("publish { deny: [%s] }", list))->peer.status,
                 STATUS_LINE_TOO_LONG);
}

Test(leaf_login, leaf_nodes_without_any_name_receive_the_messages_of_each_other)
{
    struct leaf *a = fake_leaf_connects();
    struct leaf *b = fake_leaf_connects();

    fake_leaf_say(a, "CONNECT {}\r\n");
    fake_leaf_say(b, "CONNECT {}\r\nLS+ news\r\n");
    fake_leaf_heard(b);
    fake_leaf_say(a, "LMSG news 1\r\n1\r\n");
    cr_expect_str_eq(fake_leaf_heard(b), "LMSG news 1\r\n1\r\n");
}

Test(leaf_login, leaf_nodes_cannot_grow_a_node_far_beyond_its_memory)
{
    struct leaf *idle = fake_leaf_joins("idle");
    struct leaf *greedy = fake_leaf_connects();
    struct leaf *false_hub = fake_leaf_connects();
    struct leaf *late = fake_leaf_connects();

    fixture.broker.base_memory_percent = 100;
    fake_leaf_say(idle, "LS+ a\r\nLS+ jobs q 2\r\n");
    fake_leaf_say(greedy, "CONNECT {}\r\nLS+ a\r\n");
    fake_leaf_say(false_hub, "CONNECT {\"is_hub\":true}\r\nLS+ a\r\n");
    cr_assert(!peer_is_closing(&greedy->peer) && !peer_is_closing(&false_hub->peer));

    fixture.broker.base_memory_percent = 110;
    fake_leaf_say(idle, "LS- a\r\nLS+ jobs q 1\r\n");
    cr_expect(!peer_is_closing(&idle->peer));
    fake_leaf_say(greedy, "LS+ b\r\n");
    cr_expect_eq(greedy->peer.status, STATUS_NODE_FULL);
    fake_leaf_say(false_hub, "LS+ b\r\n");
    cr_expect_eq(false_hub->peer.status, STATUS_NODE_FULL);
    fake_leaf_say(late, "CONNECT {}\r\n");
    cr_expect_eq(late->peer.status, STATUS_NODE_FULL);
}

Test(leaf_login, only_a_leaf_node_that_answers_ping_stays)
{
    struct leaf *silent = fake_leaf_joins("north");
    struct leaf *leaf = fake_leaf_joins("west");

    for (int i = 0; i < fixture.options.ping_max + 3; i++) {
        pass((double)fixture.options.ping_interval_ns / CLOCK_NS_PER_SEC);
        for (unsigned n = count_of(fake_leaf_heard(leaf), "PING\r\n"); n > 0; n--)
            fake_leaf_say(leaf, "PONG\r\n");
    }
    cr_expect_eq(silent->peer.status, STATUS_STALE);
    cr_expect(!peer_is_closing(&leaf->peer));
}

Test(leaf_login, ok_is_ignored_only_after_the_login)
{
    struct leaf *early = fake_leaf_connects();
    struct leaf *leaf = fake_leaf_joins("west");

    fake_leaf_say(early, "+OK\r\n");
    cr_expect_eq(early->peer.status, STATUS_NOT_AUTHORIZED);
    fake_leaf_say(leaf, "+OK\r\nPING\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "PONG\r\n");
}

Test(leaf_login, new_leaf_node_learns_the_interest_of_other_nodes)
{
    struct leaf *leaf = fake_leaf_connects();
    const char *text;

    fake_route_say(fake_route_dials_in("b"), "RS+ $G news\r\nRS+ $G jobs q 3\r\n");
    fake_leaf_say(leaf, "CONNECT {\"name\":\"w\"}\r\n");
    text = fake_leaf_heard(leaf);
    cr_expect(count_of(text, "LS+ news\r\n") == 1 && count_of(text, "LS+ jobs q 3\r\n") == 1, "%s",
              text);
}

Test(leaf_login, dead_connection_does_not_keep_out_its_leaf_node)
{
    fixture.options.max_connections = 1;
    fixture.options.max_connections_per_ip = 1;
    fake_leaf_joins("west");
    cr_expect(!peer_is_closing(&fake_leaf_joins("west")->peer));
    cr_expect_eq(fake_leaf_joins("north")->peer.status, STATUS_TOO_MANY_CONNECTIONS);
}

Test(leaf_login, user_of_leaf_nodes_can_have_a_rate_limit)
{
    struct leaf *leaf = fake_leaf_connects();
    struct client *to;

    configure("leaf_users: [ { user: ali, password: x, limits { max_messages_per_second: 1 } } ]");
    to = join(0);
    say(to, "SUB news 1\r\n");
    fake_leaf_say(leaf, "CONNECT {\"name\":\"w\",\"user\":\"ali\",\"pass\":\"x\"}\r\n"
                        "LMSG news 1\r\n1\r\nLMSG news 1\r\n2\r\n");
    cr_expect_str_eq(heard(to), "MSG news 1 1\r\n1\r\n");
    pass(1.5);
    cr_expect_str_eq(heard(to), "MSG news 1 1\r\n2\r\n");
}

/* --- the node as a leaf node ------------------------------------------------------------------ */

static struct leaf *hub_after_connect(void)
{
    struct leaf *hub = fake_hub_is_reached();

    fake_leaf_say(hub, fake_hub_info);
    return hub;
}

Test(leaf_login, error_of_the_hub_is_the_reason_for_a_failed_login)
{
    struct leaf *hub = hub_after_connect();

    fake_leaf_say(hub, "-ERR 'Authorization Violation'\r\n");
    peer_close(&hub->peer, STATUS_PEER_CLOSED);
    cr_expect_eq(count_of(lost_hubs.reason, "Authorization Violation"), 1, "%s", lost_hubs.reason);
    cr_expect_eq(lost_hubs.pause_ns, 0);
}

Test(leaf_login, hub_that_closes_without_a_word_may_be_another_port)
{
    peer_close(&fake_hub_is_reached()->peer, STATUS_PEER_CLOSED);
    cr_expect_eq(count_of(lost_hubs.reason, "is this the port for leaf nodes?"), 1);
}

Test(leaf_login, hub_that_closes_a_websocket_without_a_word_may_have_no_port_for_leaf_nodes)
{
    struct leaf *hub = fake_hub_is_reached();

    hub->by_websocket = true;
    peer_close(&hub->peer, STATUS_PEER_CLOSED);
    cr_expect_eq(count_of(lost_hubs.reason, "leafnodes.listen"), 1, "%s", lost_hubs.reason);
}

Test(leaf_login, node_pauses_if_the_hub_needs_a_newer_version)
{
    struct leaf *hub = hub_after_connect();

    fake_leaf_say(hub,
                  "-ERR 'connection rejected since minimum version required is \"9.0.0\"'\r\n");
    peer_close(&hub->peer, STATUS_PEER_CLOSED);
    cr_expect_eq(lost_hubs.pause_ns, 5 * CLOCK_NS_PER_SEC);
}

Test(leaf_login, hub_with_too_many_permissions_is_refused)
{
    struct leaf *hub = hub_after_connect();

    fake_leaf_say(hub, text_of("INFO {\"connect_info\":true,\"export\":{\"deny\":[%s]}}\r\n",
                               subjects(LEAF_PERMISSIONS_MAX + 1, "s")));
    cr_expect(peer_is_closing(&hub->peer));
    cr_expect_str_eq(lost_hubs.reason, "its permissions have more than 2000 subjects");
}

Test(leaf_login, failed_tls_handshake_is_the_reason_for_a_failed_login)
{
    struct leaf *hub = fake_hub_is_reached();

    leaf_session_handshake_failed(hub, "unknown CA");
    peer_close(&hub->peer, STATUS_TLS_HANDSHAKE);
    cr_expect_str_eq(lost_hubs.reason, "unknown CA");
}

Test(leaf_login, url_without_a_password_contains_a_token)
{
    struct seed_url *url = fake_hub_remote.urls.items;
    char *password = url->password;

    cr_expect_eq(count_of(fake_leaf_heard(hub_after_connect()), "token"), 0);
    url->password = NULL;
    cr_expect_eq(count_of(fake_leaf_heard(hub_after_connect()), "token\":\"site\""), 1);
    url->password = password;
}
