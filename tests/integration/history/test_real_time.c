/* Slow subscribers and late joiners: the options slow_subscribers and last_value, with a running feed.
 *
 * NATTER_SECONDS makes the first test run longer. It prints what it has measured. */
#include "tests/support/c/node.h"
#include "tests/support/c/wire.h"

#include <criterion/criterion.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CONNECT "CONNECT {\"verbose\":false,\"headers\":true}\r\n"
#define SUBJECTS 10
#define TICK_MS 10
#define MAX(a, b) ((a) > (b) ? (a) : (b))
#define MIN(a, b) ((a) < (b) ? (a) : (b))

static struct node *node;
static uint16_t http_port;
static struct wire feed;

static void skip_reference(void)
{
    if (node_is_reference())
        cr_skip("nats-server has no such options");
}

TestSuite(real_time, .init = skip_reference);

static void start(const char *lines)
{
    char config[512];

    http_port = node_free_port();
    snprintf(config, sizeof config, "http: \"127.0.0.1:%u\"\n%s", (unsigned)http_port, lines);
    node = node_start(config);
    cr_assert(wire_join(&feed, node_port(node), CONNECT));
}

static void stop(void)
{
    wire_close(&feed);
    cr_expect(node_stop(node));
}

/* The first number with this name in a monitoring endpoint. */
static long monitored(const char *path, const char *name)
{
    char *page = wire_request_page(http_port, path);
    const char *at = page == NULL ? NULL : strstr(page, name);
    long number;

    cr_assert_not_null(at, "%s has no %s", path, name);
    number = strtol(strchr(at, ':') + 1, NULL, 10);
    free(page);
    return number;
}

/* --- messages --- */

/* A message to p.<subject>. Its payload is "<number> <sent_ms>", padded with spaces. */
struct price {
    int subject;
    long number;
    long sent_ms;
    bool is_stored;
};

/* Publishes <count> messages of <size> bytes to the first <subjects> in turn. Each subject gets the numbers from
 * <first> on. Returns true once the node has processed them. */
static bool publish(int subjects, long first, int count, int size)
{
    char *text = malloc((size_t)count * ((size_t)size + 32));
    char *at = text;
    long sent_ms = (long)now_ms();

    for (int i = 0; i < count; i++) {
        at += snprintf(at, (size_t)size + 32, "PUB p.%d %d\r\n%09ld %-*ld\r\n", i % subjects, size,
                       first + i / subjects, size - 10, sent_ms);
    }
    wire_send(&feed, text, (size_t)(at - text));
    free(text);
    wire_send_text(&feed, "PING\r\n");
    return wire_expect(&feed, "PONG\r\n");
}

/* Takes the next message if it has been received completely. */
static bool take_price(struct wire *reader, struct price *price)
{
    char line[64] = "";
    const char *end;
    char *rest;
    size_t header_len = 0;
    size_t len;

    while (wire_skip(reader))
        continue;
    end = reader->len == 0 ? NULL : memchr(reader->data, '\n', reader->len);
    if (end == NULL)
        return false;
    memcpy(line, reader->data, MIN((size_t)(end - reader->data), sizeof line - 1));
    if (sscanf(line, "MSG p.%d 1 %zu", &price->subject, &len) != 2 &&
        sscanf(line, "HMSG p.%d 1 %zu %zu", &price->subject, &header_len, &len) != 3)
        cr_assert_fail("unexpected: %s", line);
    len += (size_t)(end + 1 - reader->data) + 2;
    if (reader->len < len)
        return false;
    price->is_stored = memmem(end + 1, header_len, "Nats-Last-Value-Age: ", 21) != NULL;
    price->number = strtol(end + 1 + header_len, &rest, 10);
    price->sent_ms = strtol(rest, NULL, 10);
    wire_take(reader, len);
    return true;
}

static void receive(struct wire *reader)
{
    cr_assert_eq(wire_more(reader, now_ms() + NODE_DEADLINE_MS), WIRE_OPEN);
}

static struct price await_price(struct wire *reader)
{
    struct price price;

    while (!take_price(reader, &price))
        receive(reader);
    return price;
}

/* Receives everything that the node has sent so far, as client libraries do. */
static void receive_all(struct wire *reader)
{
    char *pong;

    wire_send_text(reader, "PING\r\n");
    while (reader->len == 0 || (pong = memmem(reader->data, reader->len, "PONG\r\n", 6)) == NULL)
        receive(reader);
    reader->len -= 6;
    memmove(pong, pong + 6, reader->len - (size_t)(pong - reader->data));
}

/* <receive_bytes>: see wire_open(). */
static void subscribe(struct wire *reader, int receive_bytes)
{
    cr_assert(wire_open(reader, node_port(node), receive_bytes) && wire_expect_info(reader));
    wire_send_text(reader, CONNECT "SUB p.* 1\r\n");
}

/* Sets the pace. After a stall, it makes up for ten ticks at most. */
static void await_tick(int64_t *due_ms)
{
    int64_t now = now_ms();

    *due_ms = MAX(*due_ms + TICK_MS, now - 10 * TICK_MS);
    if (*due_ms > now)
        sleep_ms((int)(*due_ms - now));
}

/* --- keep: latest --- */

enum { ROUNDS_PER_TICK = 100 }; /* of one price for each subject */

struct ages {
    long count;
    long oldest_ms;
    long newest[SUBJECTS]; /* numbers */
};

/* A price is too old if both the clock and the feed have gone on for a second. The feed waits for the node and the
 * reader in each tick, so a stalled machine does not make it go on. */
static void note_age(struct ages *ages, const struct price *price, long published)
{
    long age_ms = (long)now_ms() - price->sent_ms;
    long feed_ms = (published - price->number) / ROUNDS_PER_TICK * TICK_MS;

    cr_assert_leq(MIN(age_ms, feed_ms), 1000, "a price is %ld ms old", age_ms);
    cr_assert_gt(price->number, ages->newest[price->subject]);
    ages->newest[price->subject] = price->number;
    ages->oldest_ms = MAX(ages->oldest_ms, age_ms);
    ages->count++;
}

Test(real_time, reader_of_100_messages_per_second_gets_fresh_prices_from_a_feed_of_100000)
{
    const char *seconds = getenv("NATTER_SECONDS");
    long ticks = (seconds == NULL ? 3 : strtol(seconds, NULL, 10)) * 1000 / TICK_MS;
    long published = 0; /* to each subject */
    long first_kib = 0, most_kib = 0;
    int64_t began_ms, due_ms, read_ms;
    struct ages ages = {0};
    struct price price;
    struct wire reader;

    start("slow_subscribers: [ { subject: \"p.>\", keep: latest, every: 200ms } ]");
    subscribe(&reader, 0);
    receive_all(&reader);
    began_ms = due_ms = read_ms = now_ms();
    for (long tick = 0; tick < ticks; tick++) {
        cr_assert(publish(SUBJECTS, published + 1, SUBJECTS * ROUNDS_PER_TICK, 32));
        published += ROUNDS_PER_TICK;
        receive_all(&reader);
        for (; read_ms + TICK_MS <= now_ms(); read_ms += TICK_MS) {
            if (take_price(&reader, &price))
                note_age(&ages, &price, published);
        }
        if (tick % 25 == 24) {
            long kib = (long)node_resident_kib(node);

            first_kib = first_kib == 0 ? kib : first_kib;
            most_kib = MAX(most_kib, kib);
        }
        await_tick(&due_ms);
    }
    fprintf(stderr, "%ld updates in %ld ms; read %ld, the oldest after %ld ms; %ld to %ld KiB\n",
            published * SUBJECTS, (long)(now_ms() - began_ms), ages.count, ages.oldest_ms,
            first_kib, most_kib);
    cr_expect(!node_has_steady_memory() || most_kib - first_kib < 4096);
    for (int i = 0; i < SUBJECTS; i++) {
        cr_expect_gt(ages.newest[i], published / 3, "subject %d was left out", i);
        for (; ages.newest[i] < published; ages.count++) { /* the last price always arrives */
            price = await_price(&reader);
            ages.newest[price.subject] = price.number;
        }
    }
    cr_expect_eq(ages.count + monitored("/connz", "\"dropped_msgs\""), published * SUBJECTS);
    wire_close(&reader);
    stop();
}

/* --- drop: oldest --- */

/* The feed sends 100 KB in each tick, and the reader takes 5 KB, for five times the write_deadline. */
Test(real_time, slow_reader_loses_the_oldest_messages_and_stays_connected)
{
    enum { TICKS = 150, SENT_A_TICK = 200, READ_PER_TICK = 10, ALL = TICKS * SENT_A_TICK };
    long received = 0;
    long last = 0;
    int64_t due_ms;
    struct wire reader;

    start("write_deadline: 300ms, max_pending: 2mb\n"
          "slow_subscribers: [ { subject: \"p.>\", drop: oldest, max_pending: 256kb } ]");
    subscribe(&reader, 16384);
    receive_all(&reader);
    due_ms = now_ms();
    for (long tick = 0; last < ALL; tick++) {
        if (tick < TICKS) {
            cr_assert(publish(1, tick * SENT_A_TICK + 1, SENT_A_TICK, 500));
            await_tick(&due_ms);
        }
        if (tick == TICKS - 1)
            cr_expect_leq(monitored("/connz", "\"waiting_bytes\""), 257 << 10);
        for (int i = 0; i < READ_PER_TICK && last < ALL; i++, received++) {
            long number = await_price(&reader).number;

            cr_assert_gt(number, last);
            last = number;
        }
    }
    receive_all(&reader);
    cr_expect_lt(received, ALL / 5);
    cr_expect_eq(received + monitored("/connz", "\"dropped_msgs\""), ALL);
    cr_expect_eq(received + monitored("/accstatz", "\"dropped_oldest\""), ALL);
    cr_expect_eq(monitored("/varz", "\"slow_consumers\""), 0);
    wire_close(&reader);
    stop();
}

/* Dropping its messages frees enough, although the system does not get the memory back at once. */
Test(real_time, lack_of_memory_costs_only_the_messages_of_the_client_for_which_most_waits)
{
    enum { SUBSCRIPTIONS = 200, ALL = 8000 };
    struct wire greedy, modest;
    char line[32];

    setenv("NATTER_SHARDS", "1", 1); /* each shard chooses among its own connections */
    start("max_memory: 64mb, max_pending: 1gb, write_deadline: 100s\n"
          "slow_subscribers: [ { subject: p.1, drop: oldest } ]");
    if (!node_has_steady_memory()) {
        stop();
        cr_skip("sanitizers need more memory");
    }
    cr_assert(wire_open(&greedy, node_port(node), 16384) && wire_expect_info(&greedy));
    wire_send_text(&greedy, CONNECT);
    for (int i = 0; i < SUBSCRIPTIONS; i++) {
        snprintf(line, sizeof line, "SUB p.1 %d\r\n", i);
        wire_send_text(&greedy, line);
    }
    receive_all(&greedy);
    /* The node prefers backlogs that have not moved for long, so this one must be blocked first. */
    cr_assert(publish(2, 0, 40, 1000));
    cr_assert(wire_open(&modest, node_port(node), 16384) && wire_expect_info(&modest));
    wire_send_text(&modest, CONNECT "SUB p.0 1\r\n");
    receive_all(&modest);
    cr_assert(publish(1, 1, ALL, 1000));
    for (int i = 0; node_log_count(node, "memory.evicted") == 0; i++) {
        cr_assert_lt(i, 1000);
        cr_assert(publish(2, 0, 40, 1000));
    }
    cr_expect_gt(monitored("/accstatz", "\"dropped_oldest\""), 0);
    cr_expect_eq(monitored("/varz", "\"connections\""), 3);
    for (long number = 1; number <= ALL; number++)
        cr_assert_eq(await_price(&modest).number, number);
    wire_close(&greedy);
    wire_close(&modest);
    stop();
}

/* --- last_value --- */

enum { BUSY = SUBJECTS - 1, ROUNDS_AT_ONCE = 5 }; /* the last subject never changes */

static atomic_long confirmed; /* the node has processed this number of each busy subject */
static atomic_long wanted;    /* the feed pauses here, so that no reader falls far behind */

/* Runs until nothing is wanted. Returns NULL if it fails. */
static void *run_feed(void *arg)
{
    while (wanted > 0) {
        if (confirmed >= wanted)
            sleep_ms(1);
        else if (publish(BUSY, confirmed + 1, BUSY * ROUNDS_AT_ONCE, 32))
            confirmed += ROUNDS_AT_ONCE;
        else
            return NULL;
    }
    return arg;
}

/* Reads each busy subject up to <to>; <from> was published before the subscription. Returns the number of stored
 * messages. If a value changes before it is sent, the subject begins with a live message. */
static int expect_no_gaps(struct wire *reader, long from, long to)
{
    long last[SUBJECTS] = {0};
    long last_live[SUBJECTS] = {0};
    int stored = 0;
    int count = 0;

    for (int done = 0; done < BUSY; count++) {
        struct price price = await_price(reader);
        long before = last[price.subject];

        if (price.is_stored)
            cr_assert(before == 0 && stored++ == count, "a stored message comes late");
        if (!price.is_stored) {
            if (price.number <= last_live[price.subject])
                cr_assert_fail("%ld comes twice, or late", price.number);
            last_live[price.subject] = price.number;
        }
        if (price.number <= before) /* the stored value has overtaken it */
            continue;
        if (before != 0 && price.number != before + 1)
            cr_assert_fail("%ld follows %ld", price.number, before);
        if (price.subject < BUSY && price.number < from + !price.is_stored)
            cr_assert_fail("%ld is older than %ld", price.number, from);
        last[price.subject] = price.number;
        done += price.subject < BUSY && before < to && price.number >= to;
    }
    cr_assert_eq(last[BUSY], 1, "the rare subject is missing");
    return stored;
}

Test(real_time, late_joiners_get_stored_values_and_then_every_message_once)
{
    enum { WAVES = 25, JOINERS = 8, LEAD = 200 };
    struct wire readers[JOINERS];
    long from[JOINERS];
    int stored = 0;
    pthread_t thread;
    void *result;

    start("last_value: [ \"p.>\" ]");
    cr_assert(publish(SUBJECTS, 1, SUBJECTS, 32));
    confirmed = wanted = 1;
    cr_assert_eq(pthread_create(&thread, NULL, run_feed, &feed), 0);
    for (int wave = 0; wave < WAVES; wave++) {
        long to;

        for (int i = 0; i < JOINERS; i++) {
            from[i] = confirmed;
            wanted = from[i] + LEAD;
            subscribe(&readers[i], 0);
            receive_all(&readers[i]);
        }
        wanted = to = confirmed + LEAD;
        for (int i = 0; i < JOINERS; i++) {
            stored += expect_no_gaps(&readers[i], from[i], to);
            wire_close(&readers[i]);
        }
    }
    wanted = 0;
    cr_expect(pthread_join(thread, &result) == 0 && result != NULL);
    cr_expect_gt(stored, WAVES * JOINERS * SUBJECTS / 2, "%d stored messages", stored);
    stop();
}
