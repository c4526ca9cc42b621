/* Connections move between workers while messages flow. No message may be lost, repeated or reordered, and no publisher
 * may get stuck. */
#include "tests/unit/runtime/running_node.h"

#include "lib/base/clock.h"
#include "lib/base/random.h"

#define MOVES 300
#define PUBLISHERS 3
#define MESSAGES 60000 /* from each publisher */

/* --- moving connections ---------------------------------------------------------------------- */

struct moves {
    uint64_t seed;
    unsigned done;
};

static void move_random_connection(struct node *n, void *arg)
{
    struct moves *moves = arg;
    struct random random;
    unsigned from;
    uint32_t skip;
    struct connection *conn;

    random_init(&random, moves->seed++);
    from = random_below(&random, 2);
    if (n->workers[from].connections == NULL)
        from = 1 - from;
    skip = random_below(&random, table_count(&n->workers[from].shard.by_cid));
    for (conn = n->workers[from].connections; skip > 0; skip--)
        conn = conn->next;
    if (connection_move(conn, &n->workers[1 - from]))
        moves->done++;
    shard_check(&n->workers[0].shard);
    shard_check(&n->workers[1].shard);
    interest_check(&n->broker.global.interest);
}

/* --- clients --------------------------------------------------------------------------------- */

struct publishing_client {
    pthread_t thread;
    struct stream stream;
    unsigned index;
};

static void *publish_all(void *arg)
{
    struct publishing_client *me = arg;
    struct random random;
    char text[64 * 40];

    random_init(&random, me->index);
    for (unsigned i = 0; i < MESSAGES;) {
        size_t len = 0;

        for (uint32_t left = 1 + random_below(&random, 60); left > 0 && i < MESSAGES; left--, i++)
            len += (size_t)snprintf(text + len, sizeof text - len, "PUB n.%u 8\r\n%08u\r\n",
                                    me->index, i);
        say_bytes(&me->stream, text, len);
    }
    say_and_wait(&me->stream, "");
    stream_close(&me->stream);
    return NULL;
}

/* Skips a PING, which the node sends a client after two seconds. That happens on slow machines. */
static size_t skip_ping(const char *room, size_t at, size_t len)
{
    static const char ping[] = "PING\r\n";
    size_t ping_len = sizeof ping - 1;

    return len - at >= ping_len && memcmp(room + at, ping, ping_len) == 0 ? at + ping_len : at;
}

/* Reads all messages, and checks that those of each publisher are complete and in order. */
static void expect_all_messages(struct stream *subscriber, unsigned publishers)
{
    static char room[1 << 16];
    unsigned next[PUBLISHERS] = {0};
    unsigned total = 0;
    size_t len = 0;

    while (total < publishers * MESSAGES) {
        const size_t message = sizeof "MSG n.0 7 8\r\n01234567\r\n" - 1;
        size_t used = 0;

        len += read_some(subscriber, room + len, sizeof room - len);
        for (used = skip_ping(room, used, len); len - used >= message;
             used = skip_ping(room, used + message, len), total++) {
            unsigned from;
            unsigned number;

            cr_assert_eq(sscanf(room + used, "MSG n.%1u 7 8\r\n%8u\r\n", &from, &number), 2);
            cr_assert_lt(from, publishers);
            cr_assert_eq(number, next[from], "publisher %u: %u came instead of %u", from, number,
                         next[from]);
            next[from]++;
        }
        memmove(room, room + used, len - used);
        len -= used;
    }
}

Test(stop_the_world, moving_connections_keeps_all_messages_in_order, .timeout = 300)
{
    struct publishing_client publishers[PUBLISHERS];
    struct moves moves = {.seed = 42};
    struct stream subscriber;

    start_node();
    join(&subscriber, "SUB n.* 7\r\n");
    for (unsigned i = 0; i < PUBLISHERS; i++) {
        publishers[i].index = i;
        join(&publishers[i].stream, "");
        pthread_create(&publishers[i].thread, NULL, publish_all, &publishers[i]);
    }
    for (unsigned i = 0; i < MOVES; i++)
        run_with_workers_stopped(move_random_connection, &moves);
    expect_all_messages(&subscriber, PUBLISHERS);
    for (unsigned i = 0; i < PUBLISHERS; i++)
        pthread_join(publishers[i].thread, NULL);
    cr_expect_eq(moves.done, MOVES);

    stream_close(&subscriber);
    stop_node();
}

/* --- a paused publisher while all workers are stopped ------------------------------------------ */

enum { SUBSCRIBER = 1, PUBLISHER }; /* the cids of the first two clients */

struct publisher_pause {
    uint64_t since_ns;
    bool is_long;
};

/* Checks whether the ring has been full for longer than WORKER_PAUSE_MS, so that the publisher is still paused. */
static void check_pause_time(struct worker *worker, void *arg)
{
    struct publisher_pause *pause = arg;

    if (worker->paused == NULL || !shard_messages_is_congested(&worker->shard.shard_messages))
        pause->since_ns = clock_now_ns();
    pause->is_long = clock_now_ns() - pause->since_ns > 3 * WORKER_PAUSE_MS * CLOCK_NS_PER_MS;
}

static void do_nothing(struct node *n, void *arg)
{
    (void)n;
    (void)arg;
}

static void unblock_and_stop(struct worker *worker, void *arg)
{
    (void)arg;
    unblock_worker(); /* it goes to the barrier in stop_the_world() */
    stop_the_world(worker->node, do_nothing, NULL);
}

Test(stop_the_world, paused_publisher_continues_after_all_workers_were_stopped, .timeout = 300)
{
    struct publishing_client publisher = {0};
    struct publisher_pause pause = {.since_ns = clock_now_ns()};
    struct stream subscriber;

    start_node();
    join(&subscriber, "SUB n.* 7\r\n");
    join(&publisher.stream, "");
    move_client(PUBLISHER, 0);
    move_client(SUBSCRIBER, 1);
    block_worker(1);
    pthread_create(&publisher.thread, NULL, publish_all, &publisher);
    while (!pause.is_long)
        run_on_worker(0, check_pause_time, &pause);
    run_on_worker(0, unblock_and_stop, NULL);
    expect_all_messages(&subscriber, 1);
    pthread_join(publisher.thread, NULL);

    stream_close(&subscriber);
    stop_node();
}
