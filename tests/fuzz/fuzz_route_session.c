/* fuzz_route_session: another node that sends anything, while clients and a third node are connected.
 *
 * The first byte chooses the number of shards, limits, and how input is split. The rest is a script of steps that end
 * with '~' (play.h). The first letter of a step:
 *
 *     R S     this node sends the rest        r s   it reads its output
 *     N       node R disconnects, and connects again without sending anything
 *     H       the same, with a complete handshake
 *     V       the same for a node that has last values; this node gets the option by a reload
 *     W       the same for a node that has work queues; this node gets rules by a reload, or with a rest loses them
 *     K       the same for a node that knows lanes; with two shards, this node wants them at once
 *     I J     node R dials this lane, with the rest behind the key in JOIN
 *     X Y     that lane sends the rest; without a rest it disconnects
 *     Z       the lanes have a tick, and all shards stop; with a rest, client B moves to the other shard
 *     D       node R disconnects, and accepts the oldest dial
 *     d       the oldest dial fails
 *     A B     this client sends the rest      a b   it reads its output
 *     F       the rings between shards are full, or free again
 *     L       the node enters lame duck mode
 *     P       this node gets a cluster password
 *     T       time passes: one second for each byte of the rest
 *
 * After each step all structures are checked, and that other nodes receive only valid lines. All memory must be freed
 * at the end. */
#include "lib/nats/route_parser.h"
#include "node/broker/cluster/lanes.h"
#include "node/broker/cluster/membership.h"
#include "tests/fuzz/play.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_route.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define SCRIPT_MAX 65536
#define PASS_SECONDS_MAX 100

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct fake_route *nodes[4]; /* R, S, and the lanes I and J; NULL: not connected */
static struct client *clients[2];

/* --- checking output --- */

static void check_heard(struct bytes text)
{
    const struct parser_limits limits = {
        .control_line_max = LINK_LINE_MAX, .payload_max = 64 << 20, .headers_allowed = true};
    struct route_event event;

    while (text.len > 0) {
        enum status st = route_parser_next(&limits, &text, &event);

        assert(st == STATUS_OK);
        assert(event.kind != ROUTE_IGNORED);
        assert(event.kind != ROUTE_MESSAGE || bytes_equal_str(event.account, "$G") ||
               bytes_equal_str(event.account, "$SYS"));
        assert(event.kind != ROUTE_INTEREST || event.message.queue.len == 0 || event.weight > 0);
    }
}

/* --- steps --- */

static void read_node_output(unsigned who)
{
    if (nodes[who] != NULL)
        check_heard(peer_hears(&nodes[who]->route->peer));
}

static void disconnect_node(unsigned who)
{
    read_node_output(who);
    if (nodes[who] != NULL)
        fake_route_leaves(nodes[who]);
    nodes[who] = NULL;
}

static void connect_node(unsigned who)
{
    disconnect_node(who);
    nodes[who] = fake_route_connects(who == 0 ? "r" : "b");
    assert(nodes[who] != NULL);
}

static void accept_dial(void)
{
    if (asked_to_dial()[0] == '\0')
        return;
    disconnect_node(0);
    nodes[0] = fake_route_is_reached("r");
    assert(nodes[0] != NULL);
}

static void toggle_full_rings(void)
{
    fixture.rings[0][1].is_full = !fixture.rings[0][1].is_full;
    fixture.rings[1][0].is_full = fixture.rings[0][1].is_full;
    fixture_carry();
}

static void read_client_output(unsigned who)
{
    heard_bytes(clients[who]);
}

static void say_as(char who, struct bytes text)
{
    if ((who == 'R' || who == 'S') && nodes[who - 'R'] != NULL)
        fake_route_say_bytes(nodes[who - 'R'], text);
    if (who == 'A' || who == 'B')
        say_bytes(clients[who - 'A'], text);
}

static void run_lane_step(char what, struct bytes rest)
{
    unsigned lane = what == 'I' || what == 'X' ? 2 : 3;

    if (what == 'K') {
        disconnect_node(0);
        fixture.options.cluster_lanes = LANES_ALWAYS;
        cluster_allow_lanes();
        nodes[0] = fake_route_with_lanes("r");
    } else if (what == 'Z') {
        struct peer *p = &clients[1]->peer;

        lanes_tick(&test_cluster);
        fixture.rings[0][1].is_full = fixture.rings[1][0].is_full = false;
        fixture_carry();
        if (rest.len > 0 && fixture.shard_count == 2 && !peer_is_waiting(p) && !peer_is_closing(p))
            peer_move(p, fixture.shards[1 - p->shard->index]);
        cluster_stop_shards(true);
    } else if (what == 'I' || what == 'J' || rest.len == 0) {
        disconnect_node(lane);
        if (rest.len > 0 && nodes[0] != NULL && nodes[0]->key != NULL)
            nodes[lane] = fake_lane_joins(nodes[0], text_of("%.*s", BYTES_ARG(rest)));
    } else if (nodes[lane] != NULL) {
        fake_route_say_bytes(nodes[lane], rest);
    }
}

static void run_step(struct bytes text)
{
    char what = text.data[0];
    struct bytes rest = bytes_after(text, 1);

    if (what == 'R' || what == 'S' || what == 'A' || what == 'B') {
        say_as(what, rest);
    } else if (what == 'r' || what == 's') {
        read_node_output((unsigned)(what - 'r'));
    } else if (what == 'a' || what == 'b') {
        read_client_output((unsigned)(what - 'a'));
    } else if (what == 'N' || what == 'H') {
        connect_node(0);
        if (what == 'H')
            fake_route_introduces_itself(nodes[0]);
    } else if (what == 'V') {
        connect_node(0);
        nodes[0]->more = ",\"value_versions\":true";
        fake_route_introduces_itself(nodes[0]);
        configure("last_value: [ {subject: foo.k, history: 2, max_age: 9s}, "
                  "{subject: \"foo.p.*\", presence: true, grace: 1s}, "
                  "{subject: foo.n, versioned: true}, \"foo.>\" ]");
    } else if (what == 'W' && rest.len > 0) {
        configure("");
    } else if (what == 'W') {
        connect_node(0);
        nodes[0]->version = NATTER_VERSION;
        fake_route_introduces_itself(nodes[0]);
        configure("work_queues: [ {subject: \"foo.*\", group: q, max_in_flight: 2, max_work: 3s, "
                  "max_wait: 5s, max_pending: 2000, dead_letter: dead}, {subject: dead, group: p, "
                  "max_wait: 30s} ]");
    } else if (what != '\0' && strchr("KIJXYZ", what) != NULL) {
        run_lane_step(what, rest);
    } else if (what == 'D') {
        accept_dial();
    } else if (what == 'd' && asked_to_dial()[0] != '\0') {
        dial_fails();
    } else if (what == 'F') {
        toggle_full_rings();
    } else if (what == 'L') {
        membership_begin_lame_duck(&test_cluster);
    } else if (what == 'P') {
        fixture.options.cluster_user = fixture.options.cluster_password = (char *)(uintptr_t)"u";
    } else if (what == 'T') {
        pass(rest.len < PASS_SECONDS_MAX ? (double)rest.len : PASS_SECONDS_MAX);
    }
    fixture_check();
}

static void choose_limits(uint8_t choice)
{
    fixture.pieces = (choice & 6) == 0 ? WHOLE : (choice & 6) == 2 ? BYTE_BY_BYTE : WHOLE_COPIED;
    if ((choice & 8) != 0) {
        fixture.options.max_pending = 2000;
        fixture.options.cluster_max_pending = 2000;
    }
    if ((choice & 16) != 0)
        fixture.options.cluster_name = (char *)(uintptr_t)""; /* generated */
    if ((choice & 32) != 0)
        fixture.options.queue_affinity = AFFINITY_NODE;
}

static void connect_clients(void)
{
    for (unsigned i = 0; i < 2; i++) {
        clients[i] = join(i % fixture.shard_count);
        assert(clients[i] != NULL);
    }
    say(clients[0], "SUB foo 1\r\nSUB foo.* q 2\r\n");
    say(clients[1], "SUB foo.> 1\r\nSUB foo.bar q 2\r\nSUB * p 3\r\n");
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    bool has_begun;

    if (size < 1 || size > SCRIPT_MAX)
        return 0;
    fixture_open((data[0] & 1) == 0 ? 1 : 2);
    cluster_options(&fixture.options);
    choose_limits(data[0]);
    has_begun = cluster_begin();
    assert(has_begun);
    connect_clients();
    memset(nodes, 0, sizeof nodes);
    connect_node(1);
    fake_route_introduces_itself(nodes[1]);
    fake_route_say(nodes[1], "RS+ $G foo.bar\r\nRS+ $G foo.* q 3\r\n");
    connect_node(0);
    play(bytes_of((const char *)data + 1, size - 1), run_step);
    for (unsigned i = 0; i < 2; i++) {
        read_client_output(i);
        read_node_output(i);
        read_node_output(2 + i);
    }
    fixture_close();
    return 0;
}
