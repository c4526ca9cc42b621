/* fuzz_session: three clients that send anything to one node.
 *
 * The first byte chooses the number of shards, limits, rate limits, mappings, and how input is split. The rest is a
 * script of steps that end with '~' (play.h). The first letter of a step:
 *
 *     A B C   this client sends the rest        a b c   it reads its output
 *     X Y Z   its socket accepts nothing        x y z   it disconnects, and a new one connects
 *     L M N   it moves to the other shard
 *     F       the rings between shards are full, or free again
 *     T       time passes: one second for each byte of the rest
 *
 * After each step all structures are checked, and that clients receive only valid lines and whole messages. All memory
 * must be freed at the end. */
#include "node/config/mappings.h"
#include "node/config/rate_limit.h"
#include "tests/fuzz/play.h"
#include "tests/unit/broker/fixture.h"

#include <assert.h>
#include <stdlib.h>

#define CLIENTS 3
#define SCRIPT_MAX 65536
#define PASS_SECONDS_MAX 300

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct client *clients[CLIENTS];

/* --- checking output --- */

static struct bytes take_line(struct bytes *text)
{
    const char *end = memchr(text->data, '\n', text->len);
    struct bytes line;

    assert(end != NULL && end > text->data && end[-1] == '\r');
    line = bytes_of(text->data, (size_t)(end - text->data) - 1);
    *text = bytes_after(*text, line.len + 2);
    return line;
}

/* Splits at single spaces. Returns the number of words. */
static size_t split(struct bytes line, struct bytes words[6])
{
    size_t count = 0;

    while (count < 6) {
        const char *space = line.len > 0 ? memchr(line.data, ' ', line.len) : NULL;
        size_t len = space != NULL ? (size_t)(space - line.data) : line.len;

        assert(len > 0);
        words[count++] = bytes_of(line.data, len);
        if (space == NULL)
            return count;
        line = bytes_after(line, len + 1);
    }
    return 7;
}

static uint64_t parse_size(struct bytes text)
{
    uint64_t value = 0;
    bool is_number = bytes_to_u64(text, UINT32_MAX, &value);

    assert(is_number && (text.len == 1 || text.data[0] != '0'));
    return value;
}

/* Checks "MSG subject sid [reply] size" or "HMSG subject sid [reply] header-size size", and takes its payload. */
static void check_message(const struct client *c, struct bytes line, struct bytes *text)
{
    struct bytes words[6];
    size_t count = split(line, words);
    bool has_headers = line.data[0] == 'H';
    uint64_t size = parse_size(words[count - 1]);

    assert(count == (has_headers ? 5u : 4u) || count == (has_headers ? 6u : 5u));
    assert(size <= (uint64_t)c->peer.limits.payload_max);
    if (has_headers)
        assert(parse_size(words[count - 2]) > 0 && parse_size(words[count - 2]) <= size);
    assert(text->len >= size + 2);
    assert(memcmp(text->data + size, "\r\n", 2) == 0);
    *text = bytes_after(*text, size + 2);
}

static void check_heard(const struct client *c, struct bytes text)
{
    while (text.len > 0) {
        struct bytes line = take_line(&text);

        if (bytes_start_with(line, bytes_of_str("MSG ")) ||
            bytes_start_with(line, bytes_of_str("HMSG ")))
            check_message(c, line, &text);
        else if (bytes_start_with(line, bytes_of_str("-ERR '")))
            assert(line.data[line.len - 1] == '\'');
        else
            assert(bytes_equal_str(line, "PING") || bytes_equal_str(line, "PONG") ||
                   bytes_equal_str(line, "+OK") || bytes_start_with(line, bytes_of_str("INFO {")));
    }
}

/* --- steps --- */

static void read_output(unsigned who)
{
    check_heard(clients[who], heard_bytes(clients[who]));
}

static void connect_client(unsigned who)
{
    clients[who] = join_saying(who % fixture.shard_count, NULL);
    assert(clients[who] != NULL);
    read_output(who);
}

static void move_to_other_shard(struct client *c)
{
    unsigned to = (c->peer.shard->index + 1) % fixture.shard_count;
    bool has_moved;

    if (to == c->peer.shard->index || peer_is_waiting(&c->peer)) /* as in the runtime */
        return;
    fixture_carry(); /* empties the rings between shards */
    has_moved = peer_move(&c->peer, fixture.shards[to]);
    assert(has_moved);
}

static void toggle_full_rings(void)
{
    fixture.rings[0][1].is_full = !fixture.rings[0][1].is_full;
    fixture.rings[1][0].is_full = fixture.rings[0][1].is_full;
    fixture_carry();
}

static void run_step(struct bytes text)
{
    char what = text.data[0];
    struct bytes rest = bytes_after(text, 1);

    if (what >= 'A' && what < 'A' + CLIENTS) {
        say_bytes(clients[what - 'A'], rest);
    } else if (what >= 'a' && what < 'a' + CLIENTS) {
        read_output((unsigned)(what - 'a'));
    } else if (what >= 'X' && what < 'X' + CLIENTS) {
        take(clients[what - 'X'], 0);
    } else if (what >= 'x' && what < 'x' + CLIENTS) {
        leave(clients[what - 'x']);
        connect_client((unsigned)(what - 'x'));
    } else if (what >= 'L' && what < 'L' + CLIENTS) {
        move_to_other_shard(clients[what - 'L']);
    } else if (what == 'F') {
        toggle_full_rings();
    } else if (what == 'T') {
        pass(rest.len < PASS_SECONDS_MAX ? (double)rest.len : PASS_SECONDS_MAX);
    }
    fixture_check();
}

static void choose_limits(uint8_t choice)
{
    fixture.pieces = (choice & 6) == 0 ? WHOLE : (choice & 6) == 2 ? BYTE_BY_BYTE : WHOLE_COPIED;
    if ((choice & 8) == 0)
        return;
    fixture.options.max_payload = 64;
    fixture.options.max_control_line = 128;
    fixture.options.max_pending = 2000;
    fixture.options.max_subscriptions = 5;
    fixture.options.max_sub_tokens = 4;
}

/* Sets a rate limit that delays or drops messages, and mappings. */
static struct mappings *choose_account(uint8_t choice)
{
    static const struct mapping_destination elsewhere = {.subject = {"b.$1", 4}, .weight = 60};
    static struct rate_limit rate_limit;
    struct account *account = &fixture.broker.global;
    struct mappings *mappings = mappings_new();
    struct transform_error refusal;

    if ((choice & 16) != 0) {
        rate_limit_init(&rate_limit, &(struct rate_limit_limits){.messages_per_second = 4,
                                                                 .bytes_per_second = 100,
                                                                 .drops = (choice & 32) != 0});
        atomic_store(&account->rate_limit, &rate_limit);
    }
    if ((choice & 64) != 0) {
        mappings_add(mappings, bytes_of_str("a.*"), &elsewhere, 1, &refusal);
        atomic_store(&account->mappings, mappings);
    }
    return mappings;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct mappings *mappings;

    if (size < 1 || size > SCRIPT_MAX)
        return 0;
    fixture_open((data[0] & 1) == 0 ? 1 : 2);
    choose_limits(data[0]);
    mappings = choose_account(data[0]);
    for (unsigned i = 0; i < CLIENTS; i++)
        connect_client(i);
    play(bytes_of((const char *)data + 1, size - 1), run_step);
    for (unsigned i = 0; i < CLIENTS; i++)
        read_output(i);
    fixture_close();
    mappings_free(mappings);
    return 0;
}
