/* fuzz_leaf_session: a leaf node and a hub that send anything, while clients and another leaf node are connected.
 *
 * The first byte chooses the number of shards, limits, and how input is split. The rest is a script of steps that end
 * with '~' (play.h). The first letter of a step:
 *
 *     L H     the leaf node, or the hub, sends the rest
 *     l h     it reads its output
 *     N       the leaf node connects again without sending anything
 *     D       the node connects to the hub again
 *     A       a client sends the rest
 *     a       it reads its output
 *     V       the node gets last values by a reload
 *     T       time passes: one second for each byte of the rest
 *
 * After each step all structures are checked, and that the others receive only valid lines. All memory must be freed at
 * the end. */
#include "lib/nats/route_parser.h"
#include "tests/fuzz/play.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fixture.h"

#include <assert.h>

#define SCRIPT_MAX 65536
#define PASS_SECONDS_MAX 100

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct leaf *leafs[3]; /* L, H, and one that behaves */
static struct client *client;

static void read_output(struct leaf *leaf)
{
    const struct parser_limits limits = {
        .control_line_max = 1 << 20, .payload_max = 64 << 20, .headers_allowed = true};
    struct bytes text = peer_hears(&leaf->peer);
    struct route_event event;

    while (text.len > 0) {
        enum status st = leaf_parser_next(&limits, &text, &event);

        assert(st == STATUS_OK);
        assert(event.kind != ROUTE_INTEREST || event.message.queue.len == 0 || event.weight > 0);
    }
}

static void reconnect(unsigned which)
{
    read_output(leafs[which]);
    fixture_part(&leafs[which]->peer);
    leafs[which] = which == 0 ? fake_leaf_connects() : fake_hub_is_reached();
    assert(leafs[which] != NULL);
}

static void run_step(struct bytes text)
{
    char what = text.data[0];
    struct bytes rest = bytes_after(text, 1);

    if (what == 'L' || what == 'H')
        peer_says(&leafs[what == 'H']->peer, rest);
    else if (what == 'l' || what == 'h')
        read_output(leafs[what == 'h']);
    else if (what == 'N' || what == 'D')
        reconnect(what == 'D');
    else if (what == 'A')
        say_bytes(client, rest);
    else if (what == 'a')
        heard_bytes(client);
    else if (what == 'V')
        configure("last_value: [ {subject: foo.k, history: 2, max_age: 9s}, "
                  "{subject: \"foo.p.*\", presence: true, grace: 1s}, \"foo.>\" ]");
    else if (what == 'T')
        pass(rest.len < PASS_SECONDS_MAX ? (double)rest.len : PASS_SECONDS_MAX);
    fixture_carry();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 1 || size > SCRIPT_MAX)
        return 0;
    fixture_open((data[0] & 1) == 0 ? 1 : 2);
    fixture.pieces = (data[0] & 6) == 0 ? WHOLE : (data[0] & 6) == 2 ? BYTE_BY_BYTE : WHOLE_COPIED;
    if ((data[0] & 8) != 0)
        fixture.options.max_pending = fixture.options.leafnode_max_pending = 2000;
    fake_leafs_begin();
    client = join(fixture.shard_count - 1);
    say(client, "SUB foo 1\r\nSUB foo.* q 2\r\n");
    leafs[0] = fake_leaf_connects();
    leafs[1] = fake_hub_is_reached();
    leafs[2] = fake_leaf_joins("west");
    fake_leaf_say(leafs[2], "LS+ foo.>\r\nLS+ foo.bar q 2\r\n");
    play(bytes_of((const char *)data + 1, size - 1), run_step);
    for (unsigned i = 0; i < 3; i++)
        read_output(leafs[i]);
    fixture_close();
    return 0;
}
