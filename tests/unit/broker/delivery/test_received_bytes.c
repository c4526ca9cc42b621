/* Compares the bytes that NATS subscribers receive with those of a naive renderer.
 *
 * Each seed chooses a scenario, in which clients publish, read a part of their output, stall, resubscribe and move
 * between shards. The test logs every published message, and each subscription has a position in that log. Whenever a
 * whole message has arrived, it must equal the next one that its subscription is due.
 *
 * NATTER_SEED chooses the first seed, and NATTER_SEEDS the number of seeds. */
#include "lib/base/buffer.h"
#include "lib/base/clock.h"
#include "tests/unit/broker/auth_cases.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#define SEEDS 40
#define ACTIONS 200 /* of each seed, unless the log is full earlier */
#define MESSAGES_MAX 3000
/* These limit the estimated bytes for all readers together, and with them the time that the test takes. */
#define BYTES_PER_ACTION 20000 /* on average */
#define BURST_BYTES_MAX 2000000
#define READERS_MAX 80
#define SUBS_MAX 12 /* of a reader, including those that have ended */
#define PAYLOAD_BYTES_MAX 200000
#define NUMBER_DIGITS 4 /* a payload begins with the number of its message, as far as that fits */
#define UNLIMITED UINT32_MAX

/* AUDIT receives "orders.a" as "shop.orders.a". */
#define ACCOUNTS                                                                                   \
    "accounts {\n"                                                                                 \
    "  SHOP { users: [ {user: shop, password: x} ], exports: [ {stream: \"orders.>\"} ] }\n"       \
    "  AUDIT { users: [ {user: audit, password: x} ],\n"                                           \
    "          imports: [ {stream: {account: SHOP, subject: \"orders.>\"}, prefix: shop} ] } }"

#define COUNT(array) ((uint32_t)(sizeof(array) / sizeof(array)[0]))
#define ONE_OF(array) (array)[below(COUNT(array))]

/* Criterion's assertions are too slow to run for each message. */
#define REQUIRE(condition, ...)                                                                    \
    do {                                                                                           \
        if (!(condition))                                                                          \
            cr_assert_fail("NATTER_SEED=%llu: %s", seed, text_of(__VA_ARGS__));                    \
    } while (0)

/* A range of the log, and a filter for it. */
struct sub {
    const char *sid;
    const char *pattern; /* without the importer's prefix; NULL: it stands for the reader's PONGs */
    uint32_t next;       /* the first entry that has neither arrived nor been skipped */
    uint32_t end;        /* UNLIMITED until it unsubscribes */
    uint32_t left;       /* messages until it unsubscribes automatically, or UNLIMITED */
};

struct reader {
    struct client *client;
    bool is_importer;
    bool has_headers;
    bool has_echo;
    unsigned stalled_until; /* the action from which on it reads again */
    struct sub subs[SUBS_MAX];
    unsigned sub_count;
    struct sub pongs;
    struct sub worker; /* its membership in the queue group "workers"; without one, <sid> is NULL */
    uint32_t epoch;    /* of the last arrival */
    struct buffer input; /* the beginning of a message */
};

/* An entry of the log: a message, or a PING. */
struct entry {
    const struct reader *sender;
    const char *subject; /* NULL: a PING */
    const char *reply;   /* may be empty */
    const char *headers; /* may be empty */
    struct bytes payload;
    /* Messages that were sent together have the same epoch. Only their order between two sids is unspecified. */
    uint32_t epoch;
    bool has_reached_worker;
};

enum sids { SAME_SID, FEW_SIDS, DISTINCT_SIDS, MAJORITY_SID, SID_DISTRIBUTIONS };

static struct scenario {
    unsigned reader_count;
    unsigned used_shards; /* by new clients */
    enum sids sids;
    int sid_bytes;         /* 0: each sid has a length of its own */
    uint32_t unusual_rate; /* percentage of importers, of readers without headers, and so on */
    uint32_t size_kinds;   /* how many of the payload sizes occur */
    unsigned worker_count; /* the first readers are the queue group "workers"; 0 or at least 2 */
    bool workers_import;
} scenario;

static unsigned long long seed;
static struct random chance;
static struct reader readers[READERS_MAX];
static struct entry entries[MESSAGES_MAX];
static uint32_t entry_count;
static uint32_t epoch;
static size_t delivered_bytes;
static char noise[PAYLOAD_BYTES_MAX + MESSAGES_MAX];

static uint32_t below(uint32_t bound)
{
    return random_below(&chance, bound);
}

static bool is_unusual(void)
{
    return below(100) < scenario.unusual_rate;
}

static bool starts_with(const char *text, const char *prefix)
{
    return bytes_start_with(bytes_of_str(text), bytes_of_str(prefix));
}

/* --- the model -------------------------------------------------------------------------------- */

/* All subjects have two tokens, and a wildcard is always last. */
static bool matches(const char *pattern, const char *subject)
{
    size_t literal = strcspn(pattern, "*>");

    return strncmp(pattern, subject, pattern[literal] == '\0' ? literal + 1 : literal) == 0;
}

static bool is_for(const struct reader *r, const struct sub *sub, const struct entry *e)
{
    if (sub->pattern == NULL || e->subject == NULL)
        return sub->pattern == NULL && e->subject == NULL && e->sender == r;
    return matches(sub->pattern, e->subject) && (r->has_echo || e->sender != r) &&
           (!r->is_importer || starts_with(e->subject, "orders."));
}

/* Returns the entry that <sub> must receive next, or NULL. */
static struct entry *next_due(const struct reader *r, struct sub *sub)
{
    for (; sub->left > 0 && sub->next < sub->end && sub->next < entry_count; sub->next++) {
        if (is_for(r, sub, &entries[sub->next]))
            return &entries[sub->next];
    }
    return NULL;
}

static void put_word(struct buffer *out, const char *word)
{
    buffer_put_str(out, word);
    buffer_put_str(out, word[0] != '\0' ? " " : "");
}

/* This part is the same in PUB and MSG. */
static void put_sizes_and_body(struct buffer *out, const char *headers, struct bytes payload)
{
    if (headers[0] != '\0') {
        buffer_put_u64(out, strlen(headers));
        buffer_put_str(out, " ");
    }
    buffer_put_u64(out, strlen(headers) + payload.len);
    buffer_put_str(out, "\r\n");
    buffer_put_str(out, headers);
    buffer_put(out, payload);
    buffer_put_str(out, "\r\n");
}

/* The result is valid until the next call. */
static struct bytes render(const struct reader *r, const char *sid, const struct entry *e)
{
    static char memory[PAYLOAD_BYTES_MAX + 5000];
    struct buffer out = buffer_over(memory, sizeof memory);
    const char *headers = r->has_headers ? e->headers : "";

    buffer_put_str(&out, headers[0] != '\0' ? "HMSG " : "MSG ");
    buffer_put_str(&out, r->is_importer ? "shop." : "");
    put_word(&out, e->subject);
    put_word(&out, sid);
    /* An importer sees a reply subject only if it is an inbox. */
    if (!r->is_importer || starts_with(e->reply, "_INBOX."))
        put_word(&out, e->reply);
    put_sizes_and_body(&out, headers, e->payload);
    return buffer_bytes(&out);
}

/* --- receiving -------------------------------------------------------------------------------- */

#define SHOWN(text) (int)((text).len < 100 ? (text).len : 100), (text).data

static void check_bytes(const struct reader *r, struct bytes got, struct bytes expected)
{
    size_t at = 0;

    if (bytes_equal(got, expected))
        return;
    while (at < got.len && at < expected.len && got.data[at] == expected.data[at])
        at++;
    REQUIRE(false, "reader %td, from byte %zu of \"%.*s\": \"%.*s\", not \"%.*s\"", r - readers, at,
            SHOWN(got), SHOWN(bytes_after(got, at)), SHOWN(bytes_after(expected, at)));
}

/* Takes the next entry of <sub>, which must not be older than the last one that has arrived. */
static struct entry *take_due(struct reader *r, struct sub *sub)
{
    struct entry *e = next_due(r, sub);

    REQUIRE(e != NULL, "reader %td has a PONG too many", r - readers);
    REQUIRE(e->epoch >= r->epoch, "reader %td has entry %u too late", r - readers, sub->next);
    r->epoch = e->epoch;
    sub->next++;
    sub->left -= sub->left != UNLIMITED;
    return e;
}

/* The node chooses the worker, so the number in the payload has to tell which message this is. */
static void check_job(struct reader *r, struct bytes message, size_t payload_bytes)
{
    const char *payload = message.data + message.len - 2 - payload_bytes;
    uint64_t number;

    REQUIRE(payload_bytes >= NUMBER_DIGITS &&
                bytes_to_u64(bytes_of(payload, NUMBER_DIGITS), entry_count - 1, &number) &&
                number >= r->worker.next && is_for(r, &r->worker, &entries[number]),
            "worker %td must not get \"%.*s\"", r - readers, SHOWN(message));
    REQUIRE(!entries[number].has_reached_worker, "two workers have message %u", (unsigned)number);
    entries[number].has_reached_worker = true;
    r->worker.next = (uint32_t)number;
    check_bytes(r, message, render(r, r->worker.sid, take_due(r, &r->worker)));
}

static void check_message(struct reader *r, struct bytes message, struct bytes sid,
                          size_t payload_bytes)
{
    if (r->worker.sid != NULL && bytes_equal(sid, bytes_of_str(r->worker.sid))) {
        check_job(r, message, payload_bytes);
        return;
    }
    /* If the reader has used the sid again, the older subscription comes first. */
    for (struct sub *sub = r->subs; sub < r->subs + r->sub_count; sub++) {
        if (bytes_equal(sid, bytes_of_str(sub->sid)) && next_due(r, sub) != NULL) {
            check_bytes(r, message, render(r, sub->sid, take_due(r, sub)));
            return;
        }
    }
    REQUIRE(false, "reader %td must not get \"%.*s\"", r - readers, SHOWN(message));
}

/* Checks the message, PING or PONG at the start of <input>, and returns its length. Returns 0 if it is incomplete. */
static size_t check_first(struct reader *r, struct bytes input)
{
    const char *line_end = memmem(input.data, input.len, "\r\n", 2);
    struct bytes line;
    struct bytes words[6];
    size_t count = 0;
    size_t len;
    uint64_t size;
    uint64_t header_bytes = 0;

    if (line_end == NULL)
        return 0;
    line = bytes_of(input.data, (size_t)(line_end - input.data));
    len = line.len + 2;
    if (bytes_equal(line, LITERAL("PONG"))) {
        take_due(r, &r->pongs);
        return len;
    }
    if (bytes_equal(line, LITERAL("PING"))) /* a scenario ends before the node misses the PONG */
        return len;
    while (count < COUNT(words) && line.len > 0)
        words[count++] = bytes_take_until(&line, ' ');
    REQUIRE(count >= 4 && bytes_to_u64(words[count - 1], UINT32_MAX, &size) &&
                (input.data[0] != 'H' || bytes_to_u64(words[count - 2], size, &header_bytes)),
            "reader %td has the malformed line \"%.*s\"", r - readers, SHOWN(input));
    len += size + 2;
    if (input.len < len)
        return 0;
    check_message(r, bytes_of(input.data, len), words[2], size - header_bytes);
    return len;
}

/* The reader's socket accepts <n> bytes. */
static void receive(struct reader *r, size_t n)
{
    size_t pending = r->client->peer.outbox.pending;
    struct bytes got = heard_part(r->client, n);
    size_t len;

    REQUIRE(!peer_is_closing(&r->client->peer), "reader %td was closed", r - readers);
    REQUIRE(got.len == (n < pending ? n : pending) &&
                r->client->peer.outbox.pending == pending - got.len,
            "reader %td had %zu bytes pending, got %zu, and has %zu left", r - readers, pending,
            got.len, r->client->peer.outbox.pending);
    buffer_put(&r->input, got);
    while ((len = check_first(r, buffer_bytes(&r->input))) > 0)
        buffer_take(&r->input, len);
}

/* Exactly the pending bytes must complete everything that the reader is due. */
static void receive_all(struct reader *r)
{
    receive(r, SIZE_MAX);
    REQUIRE(r->input.len == 0, "the output of reader %td ends within \"%.*s\"", r - readers,
            SHOWN(buffer_bytes(&r->input)));
    REQUIRE(next_due(r, &r->pongs) == NULL, "reader %td lacks a PONG", r - readers);
    for (struct sub *sub = r->subs; sub < r->subs + r->sub_count; sub++)
        REQUIRE(next_due(r, sub) == NULL, "reader %td lacks message %u", r - readers, sub->next);
}

static void receive_some(struct reader *r)
{
    static const uint32_t bounds[] = {1, 8, 60, 3000, 100000};

    if (below(4) == 0) {
        receive_all(r);
        return;
    }
    for (uint32_t writes = 1 + below(4); writes > 0; writes--)
        receive(r, 1 + below(ONE_OF(bounds)));
}

/* --- subscribing ------------------------------------------------------------------------------ */

static bool uses_sid(const struct reader *r, const char *sid)
{
    for (const struct sub *sub = r->subs; sub < r->subs + r->sub_count; sub++) {
        if (sub->end == UNLIMITED && strcmp(sub->sid, sid) == 0)
            return true;
    }
    return r->worker.sid != NULL && strcmp(r->worker.sid, sid) == 0;
}

static const int sid_sizes[] = {1, 1, 8, 9, 36, 2000};

/* Sids are padded with zeros, so long ones differ only at their end. */
static const char *choose_sid(const struct reader *r)
{
    int width = scenario.sid_bytes > 0 ? scenario.sid_bytes : ONE_OF(sid_sizes);
    unsigned number = 0;

    if (scenario.sids == FEW_SIDS)
        number = below(4);
    else if (scenario.sids == DISTINCT_SIDS || (scenario.sids == MAJORITY_SID && below(5) == 0))
        number = (unsigned)(r - readers);
    while (uses_sid(r, text_of("%0*u", width, number)))
        number += scenario.sids == DISTINCT_SIDS ? READERS_MAX : 1;
    return text_of("%0*u", width, number);
}

static struct sub send_sub(struct reader *r, const char *pattern, const char *queue)
{
    struct sub sub = {choose_sid(r), pattern, entry_count, UNLIMITED, UNLIMITED};

    sayf(r->client, "SUB %s%s %s %s\r\n", r->is_importer ? "shop." : "", pattern, queue, sub.sid);
    return sub;
}

static void subscribe(struct reader *r)
{
    static const char *const patterns[] = {"orders.a", "orders.b", "orders.>", "news.*", ">"};
    const char *pattern = is_unusual() ? ONE_OF(patterns) : "orders.*";
    const char *queue = is_unusual() ? text_of("only-%td-%u", r - readers, r->sub_count) : "";
    struct sub sub;

    if (r->sub_count == SUBS_MAX)
        return;
    sub = send_sub(r, pattern, queue);
    if (is_unusual() && below(2) == 0) {
        sub.left = 1 + below(200);
        sayf(r->client, "UNSUB %s %u\r\n", sub.sid, sub.left);
    }
    r->subs[r->sub_count++] = sub;
}

static void unsubscribe(struct reader *r)
{
    struct sub *sub = &r->subs[below(r->sub_count)];

    if (sub->end != UNLIMITED)
        return;
    sayf(r->client, "UNSUB %s\r\n", sub->sid);
    sub->end = entry_count;
}

/* The last reader is never an importer, so that somebody can publish. */
static void connect_reader(struct reader *r)
{
    unsigned index = (unsigned)(r - readers);
    bool is_worker = index < scenario.worker_count;

    *r = (struct reader){.pongs = {.next = entry_count, .end = UNLIMITED, .left = UNLIMITED}};
    r->is_importer =
        is_worker ? scenario.workers_import : index + 1 < scenario.reader_count && is_unusual();
    r->has_headers = !is_unusual();
    r->has_echo = below(3) > 0;
    buffer_init(&r->input, SIZE_MAX / 2);
    r->client = join_saying(
        below(scenario.used_shards),
        text_of("{\"verbose\":false,\"headers\":%s,\"echo\":%s,\"user\":\"%s\",\"pass\":\"x\"}",
                r->has_headers ? "true" : "false", r->has_echo ? "true" : "false",
                r->is_importer ? "audit" : "shop"));
    heard(r->client);
    if (is_worker)
        r->worker = send_sub(r, "orders.*", "workers");
    do {
        subscribe(r);
    } while (is_unusual() && r->sub_count < 3);
}

/* --- publishing ------------------------------------------------------------------------------- */

static void add_ping(struct reader *r, struct buffer *out)
{
    entries[entry_count++] = (struct entry){.sender = r, .epoch = ++epoch};
    epoch++;
    buffer_put_str(out, "PING\r\n");
}

static struct bytes choose_payload(uint32_t size)
{
    char *payload;

    if (scenario.worker_count > 0 && size < NUMBER_DIGITS)
        size = NUMBER_DIGITS;
    payload = memcpy(text_room(size), noise + entry_count, size);
    memcpy(payload, text_of("%0*u", NUMBER_DIGITS, entry_count),
           size < NUMBER_DIGITS ? size : NUMBER_DIGITS);
    return bytes_of(payload, size);
}

/* A payload is a little shorter, so that whole messages lie on both sides of these round numbers. */
static const uint32_t payload_sizes[] = {0, 16, 128, 256, 1024, 4096, 20000, PAYLOAD_BYTES_MAX};

/* Chooses a message, without its payload. */
static struct entry choose_message(const struct reader *r)
{
    static const char *const subjects[] = {"orders.a", "orders.a", "orders.b", "news.a"};
    static const char *const replies[] = {"", "", "", "_INBOX.k7.1", "answers.1"};
    struct entry e = {.sender = r, .headers = ""};

    e.subject =
        below(2) == 0 ? ONE_OF(subjects) : text_of("orders.%0*u", (int)below(40), entry_count % 9);
    e.reply = ONE_OF(replies);
    if (r->has_headers && below(4) == 0)
        e.headers = text_of("NATS/1.0\r\nId: %0*u\r\n\r\n", (int)below(300), entry_count);
    return e;
}

static void add_message(struct entry e, uint32_t size, struct buffer *out)
{
    size_t sid_bytes = scenario.sid_bytes > 0 ? (size_t)scenario.sid_bytes : 400;
    size_t before = out->len;

    e.payload = choose_payload(size - below(size < 40 ? size + 1 : 40));
    e.epoch = epoch;
    entries[entry_count++] = e;
    put_word(out, e.headers[0] != '\0' ? "HPUB" : "PUB");
    put_word(out, e.subject);
    put_word(out, e.reply);
    put_sizes_and_body(out, e.headers, e.payload);
    delivered_bytes += (out->len - before + sid_bytes) * scenario.reader_count;
}

/* Whether the log can take a message and a PING. */
static bool has_room(void)
{
    return entry_count + 2 <= MESSAGES_MAX;
}

static void send_and_free(struct reader *r, struct buffer *out)
{
    fixture.pieces = below(4) == 0 ? WHOLE_COPIED : WHOLE;
    say_bytes(r->client, buffer_bytes(out));
    buffer_fini(out);
}

/* Sends some messages at once. They are all alike, or each is different, or something in between.
 * Without <may_be_large>, it is a single short message. */
static void publish(struct reader *r, bool may_be_large)
{
    static const uint32_t count_bounds[] = {1, 1, 4, 30, 400};
    static const uint32_t change_rates[] = {0, 10, 100};
    uint32_t count = may_be_large ? 1 + below(ONE_OF(count_bounds)) : 1;
    uint32_t change_rate = ONE_OF(change_rates);
    struct entry e = choose_message(r);
    uint32_t size = payload_sizes[below(may_be_large ? scenario.size_kinds : 2)];
    size_t end_bytes = delivered_bytes + BURST_BYTES_MAX;
    struct buffer out;

    buffer_init(&out, SIZE_MAX / 2);
    epoch++;
    for (; count > 0 && delivered_bytes < end_bytes && has_room(); count--) {
        add_message(e, size, &out);
        if (below(100) == 0)
            add_ping(r, &out);
        if (below(100) < change_rate)
            e = choose_message(r);
        if (below(100) < change_rate)
            size = payload_sizes[below(scenario.size_kinds)];
    }
    send_and_free(r, &out);
}

static void ping(struct reader *r)
{
    struct buffer out;

    buffer_init(&out, SIZE_MAX / 2);
    add_ping(r, &out);
    send_and_free(r, &out);
}

/* --- scenarios -------------------------------------------------------------------------------- */

static void choose_scenario(unsigned shards)
{
    static const uint32_t reader_bounds[] = {3, 12, READERS_MAX, READERS_MAX};
    static const uint32_t unusual_rates[] = {0, 5, 30};
    uint32_t bound = ONE_OF(reader_bounds);

    scenario = (struct scenario){.reader_count = bound - below(bound * 3 / 4 + 1)};
    scenario.used_shards = below(3) == 0 ? 1 : shards;
    scenario.sids = (enum sids)below(SID_DISTRIBUTIONS);
    scenario.sid_bytes = below(6) == 0 ? 0 : ONE_OF(sid_sizes);
    scenario.unusual_rate = ONE_OF(unusual_rates);
    scenario.size_kinds =
        below(3) == 0 ? COUNT(payload_sizes) : 2 + below(COUNT(payload_sizes) - 2);
    if (scenario.reader_count > 2 && below(3) == 0) {
        scenario.worker_count = 2 + below(scenario.reader_count - 2);
        scenario.workers_import = is_unusual();
    }
}

static void act(unsigned action)
{
    struct reader *r = &readers[below(scenario.reader_count)];
    uint32_t choice = below(100);

    if (choice < 35) {
        publish(r->is_importer ? &readers[scenario.reader_count - 1] : r,
                delivered_bytes <= action * BYTES_PER_ACTION);
    } else if (choice < 55) {
        if (action >= r->stalled_until)
            receive_some(r);
    } else if (choice < 62) {
        for (r = readers; r < readers + scenario.reader_count; r++) {
            if (action >= r->stalled_until)
                receive_some(r);
        }
    } else if (choice < 67) {
        r->stalled_until = action + below(ACTIONS);
    } else if (choice < 74) {
        ping(r);
    } else if (choice < 82) {
        unsubscribe(r);
        subscribe(r);
    } else if (choice < 84) {
        unsubscribe(r);
    } else if (choice < 86) {
        subscribe(r);
    } else if (choice < 97) {
        struct shard *to = fixture.shards[below(fixture.shard_count)];

        REQUIRE(to == r->client->peer.shard || peer_move(&r->client->peer, to), "cannot move");
        fixture_check();
    } else if (choice < 99) {
        pass(0.7);
    } else if (r->worker.sid == NULL) { /* others may share the output that it abandons */
        leave(r->client);
        buffer_fini(&r->input);
        connect_reader(r);
    }
}

static void run_scenario(void)
{
    random_init(&chance, seed);
    for (size_t i = 0; i < sizeof noise; i++)
        noise[i] = (char)below(256);
    entry_count = epoch = 0;
    delivered_bytes = 0;
    fixture_open(2 + below(2));
    /* The node must not close a stalled reader, or slow down a publisher. */
    fixture.options.max_pending = 1 << 30;
    fixture.options.write_deadline_ns = 3600 * (int64_t)CLOCK_NS_PER_SEC;
    configure(ACCOUNTS);
    choose_scenario(fixture.shard_count);
    for (unsigned i = 0; i < scenario.reader_count; i++)
        connect_reader(&readers[i]);

    for (unsigned action = 0; action < ACTIONS && has_room(); action++)
        act(action);

    for (unsigned i = 0; i < scenario.reader_count; i++)
        receive_all(&readers[i]);
    for (uint32_t i = 0; i < entry_count && scenario.worker_count > 0; i++) {
        const struct entry *e = &entries[i];

        REQUIRE(e->has_reached_worker || e->subject == NULL || !matches("orders.*", e->subject),
                "no worker has message %u", i);
    }
    fixture_close();
}

static unsigned long long number_from_environment(const char *name, unsigned long long otherwise)
{
    const char *given = getenv(name);

    return given != NULL ? strtoull(given, NULL, 10) : otherwise;
}

Test(received_bytes, subscribers_receive_what_a_naive_renderer_writes)
{
    unsigned long long first = number_from_environment("NATTER_SEED", 1);
    unsigned long long count = number_from_environment("NATTER_SEEDS", SEEDS);

    for (seed = first; seed - first < count; seed++) {
        fprintf(stderr, "NATTER_SEED=%llu\n", seed); /* an assertion of the node does not name it */
        run_scenario();
    }
}
