/* A whole node under stress. Clients publish as fast as they can, with and without TLS and rate limits. Subscribers
 * read slowly, and other clients connect and disconnect. Meanwhile connections move, options are reloaded, memory is
 * short, and a worker is delayed. Then these events stop, so that none of them can wake a connection that is stuck.
 * Every subscriber must still receive every message. */
#include "tests/unit/runtime/running_node.h"

#include "lib/base/random.h"
#include "node/broker/client/client.h"
#include "node/broker/session/turn.h"
#include "tests/unit/support/tls_keys.h"

#define PUBLISHERS 4
#define SUBSCRIBERS 3
#define VISITORS 2
#define ROUNDS 5
#define EVENTS 40     /* in a round, at most */
#define MESSAGES 3000 /* from each publisher */
#define VISITS 3      /* connections of each visitor */
#define SMALL_BYTES 1000
#define LARGE_BYTES 60000
#define SLEEP_MS_MAX 100
#define TEXT_MAX (LARGE_BYTES + 64)

static const char config[] =
    "tls { cert_file: \"%s\", key_file: \"%s\" }\n"
    "allow_non_tls: true\n"
    "accounts { MILL { users = [\n"
    " { user: free, password: free }\n"
    " { user: hashed, password: \"$2a$04$zVHmKQtGGQob.b/Nc7l9NOw9jYZF.BieHc9f1fz9vx9RFfPPnCvqC\" "
    "}\n"
    " { user: metered, password: metered,\n"
    "   limits { max_bytes_per_second: 20mb, max_bytes_burst: 16kb } } ] } }\n";

/* --- clients --------------------------------------------------------------------------------- */

struct stress_client {
    pthread_t thread;
    struct stream stream;
    unsigned index;
    uint64_t seed;
};

static char *ca_file;

/* Connects a client. Every second one uses TLS. */
static void connect_client(struct stress_client *stress_client, const char *user,
                           const char *password, const char *what)
{
    char connect[256];

    if (stress_client->index % 2 == 0)
        dial(&stress_client->stream);
    else
        dial_tls(&stress_client->stream, ca_file);
    snprintf(connect, sizeof connect,
             "CONNECT {\"verbose\":false,\"user\":\"%s\",\"pass\":\"%s\"}\r\n%s", user, password,
             what);
    say_and_wait(&stress_client->stream, connect);
}

/* Most messages are small. Many of them fill the rings between the workers. */
static size_t write_message(char *at, struct random *random, unsigned from, unsigned number)
{
    size_t size =
        8 + random_below(random, random_below(random, 300) == 0 ? LARGE_BYTES : SMALL_BYTES);
    size_t head = (size_t)snprintf(at, TEXT_MAX, "PUB n.%u %zu\r\n%08u", from, size, number);

    memset(at + head, 'x', size - 8);
    memcpy(at + head + size - 8, "\r\n", 2);
    return head + size - 8 + 2;
}

/* Publishes in pieces of random size, and sometimes waits for a reply. */
static void *publish(void *arg)
{
    struct stress_client *me = arg;
    char *text = malloc(2 * TEXT_MAX);
    struct random random;

    random_init(&random, me->seed);
    for (unsigned i = 0; i < MESSAGES;) {
        size_t len = 0;

        while (i < MESSAGES && len < TEXT_MAX && random_below(&random, 50) > 0)
            len += write_message(text + len, &random, me->index, i++);
        say_bytes(&me->stream, text, len);
        if (random_below(&random, 30) == 0)
            say_and_wait(&me->stream, "");
    }
    say_and_wait(&me->stream, "");
    free(text);
    return NULL;
}

struct received {
    char text[4 * TEXT_MAX];
    size_t len;
    unsigned next[PUBLISHERS];
    unsigned total;
};

/* Returns the length of the first operation in <text>, or 0 if it is incomplete. */
static size_t take_message(struct received *received, const char *text, size_t len)
{
    const char *end = memchr(text, '\n', len);
    size_t line = end == NULL ? 0 : (size_t)(end - text) + 1;
    unsigned from;
    unsigned number;
    size_t size;

    if (line == 0 || text[0] == 'P') /* a PING; the node does not expect an answer this soon */
        return line;
    cr_assert_eq(sscanf(text, "MSG n.%u 1 %zu\r\n", &from, &size), 2, "%.40s", text);
    if (len < line + size + 2)
        return 0;
    cr_assert_eq(sscanf(text + line, "%8u", &number), 1);
    cr_assert_eq(number, received->next[from], "publisher %u: %u came instead of %u", from, number,
                 received->next[from]);
    received->next[from]++;
    received->total++;
    return line + size + 2;
}

static void take_messages(struct received *received)
{
    size_t used = 0;
    size_t one;

    while ((one = take_message(received, received->text + used, received->len - used)) > 0)
        used += one;
    received->len -= used;
    memmove(received->text, received->text + used, received->len);
}

static void *read_slowly(void *arg)
{
    struct stress_client *me = arg;
    struct received *received = calloc(1, sizeof *received);
    struct random random;

    random_init(&random, me->seed);
    while (received->total < PUBLISHERS * MESSAGES) {
        received->len += read_some(&me->stream, received->text + received->len,
                                   sizeof received->text - received->len);
        take_messages(received);
        if (random_below(&random, 100) == 0)
            poll(NULL, 0, (int)random_below(&random, 30)); /* stop reading for a moment */
    }
    free(received);
    return NULL;
}

/* The operations behind CONNECT have to wait until the password is verified. */
static void *connect_repeatedly(void *arg)
{
    struct stress_client *me = arg;

    for (int i = 0; i < VISITS; i++) {
        connect_client(me, "hashed", "sesame", "SUB own 1\r\nPUB own 2\r\nhi\r\n");
        stream_close(&me->stream);
    }
    return NULL;
}

/* --- events ---------------------------------------------------------------------------------- */

static bool may_move(const struct connection *conn)
{
    return conn->peer != NULL && conn->handshake == NULL && !peer_is_closing(conn->peer);
}

static void check_all(struct node *n)
{
    for (unsigned i = 0; i < WORKERS; i++)
        shard_check(&n->workers[i].shard);
}

static void move_random_connection(struct node *n, void *random)
{
    unsigned from = random_below(random, WORKERS);
    uint32_t skip = random_below(random, PUBLISHERS + SUBSCRIBERS + VISITORS);
    struct connection *conn = n->workers[from].connections;

    for (; conn != NULL && skip > 0; skip--)
        conn = conn->next;
    if (conn != NULL && may_move(conn))
        (void)connection_move(conn, &n->workers[1 - from]);
    check_all(n);
}

/* Moves subscribers to worker 1 and all others to worker 0. Subscribers connect first, so their cids are lower. */
static uint64_t last_subscriber;

static void separate_clients(struct node *n, void *arg)
{
    (void)arg;
    for (unsigned from = 0; from < WORKERS; from++) {
        for (struct connection *conn = n->workers[from].connections, *next; conn != NULL;
             conn = next) {
            next = conn->next;
            if (may_move(conn) && (conn->peer->cid <= last_subscriber) == (from == 0))
                (void)connection_move(conn, &n->workers[1 - from]);
        }
    }
    check_all(n);
}

static void move_connection(struct random *random)
{
    run_with_workers_stopped(move_random_connection, random);
}

static void unblock_and_move(struct worker *worker, void *random)
{
    unblock_worker();
    stop_the_world(worker->node, move_random_connection, random);
}

static void read_are_paused(struct worker *worker, void *are_paused)
{
    *(bool *)are_paused =
        worker->paused != NULL && shard_messages_is_congested(&worker->shard.shard_messages);
}

/* Blocks a worker for a while. The ring to it fills up, so publishers are paused when all workers are stopped. */
static void delay_worker(struct random *random)
{
    bool are_paused = false;

    run_with_workers_stopped(separate_clients, NULL);
    block_worker(1);
    for (int ms = 0; ms < SLEEP_MS_MAX && !are_paused; ms++) {
        poll(NULL, 0, 1);
        run_on_worker(0, read_are_paused, &are_paused);
    }
    poll(NULL, 0, (int)random_below(random, 3 * WORKER_PAUSE_MS));
    run_on_worker(0, unblock_and_move, random);
}

static struct settings *versions[2];

static void set_options(struct worker *worker, void *options)
{
    if (worker->shard.index == 0) {
        node.options = options;
        node_make_accounts(&node);
    }
    turn_set_options(&worker->shard, options);
}

static void reload_options(struct random *random)
{
    struct options *options = versions[random_below(random, 2)]->options;

    for (unsigned i = 0; i < WORKERS; i++)
        run_on_worker(i, set_options, options);
}

static void cause_random_event(struct random *random)
{
    static void (*const events[])(struct random *) = {delay_worker, reload_options};
    uint32_t chosen = random_below(random, 12);

    if (chosen < sizeof events / sizeof events[0])
        events[chosen](random);
    else
        move_connection(random);
    poll(NULL, 0, (int)random_below(random, 3)); /* let the clients continue in between */
}

/* --- the test -------------------------------------------------------------------------------- */

static void start_threads(struct stress_client *clients, unsigned count, void *(*act)(void *))
{
    for (unsigned i = 0; i < count; i++)
        pthread_create(&clients[i].thread, NULL, act, &clients[i]);
}

static void join_threads(struct stress_client *clients, unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        pthread_join(clients[i].thread, NULL);
}

static void disconnect_all(struct stress_client *clients, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        say_and_wait(&clients[i].stream, "");
        stream_close(&clients[i].stream);
    }
}

static void run_round(struct random *random)
{
    struct stress_client subscribers[SUBSCRIBERS];
    struct stress_client publishers[PUBLISHERS];
    struct stress_client visitors[VISITORS];

    for (unsigned i = 0; i < SUBSCRIBERS; i++) {
        subscribers[i] = (struct stress_client){.index = i, .seed = random_next(random)};
        connect_client(&subscribers[i], "free", "free", "SUB n.* 1\r\n");
    }
    last_subscriber = atomic_load(&node.broker.last_cid);
    for (unsigned i = 0; i < PUBLISHERS; i++) {
        const char *user = i < PUBLISHERS / 2 ? "free" : "metered";

        publishers[i] = (struct stress_client){.index = i, .seed = random_next(random)};
        connect_client(&publishers[i], user, user, "");
    }
    for (unsigned i = 0; i < VISITORS; i++)
        visitors[i] = (struct stress_client){.index = i};
    start_threads(subscribers, SUBSCRIBERS, read_slowly);
    start_threads(publishers, PUBLISHERS, publish);
    start_threads(visitors, VISITORS, connect_repeatedly);
    for (uint32_t left = random_below(random, EVENTS); left > 0; left--)
        cause_random_event(random);
    join_threads(visitors, VISITORS);
    join_threads(publishers, PUBLISHERS);
    join_threads(subscribers, SUBSCRIBERS);
    disconnect_all(publishers, PUBLISHERS);
    disconnect_all(subscribers, SUBSCRIBERS);
}

static uint64_t choose_seed(void)
{
    const char *given = getenv("NATTER_SEED");
    uint64_t seed = given != NULL ? strtoull(given, NULL, 10) : 1;

    fprintf(stderr, "NATTER_SEED=%llu\n", (unsigned long long)seed);
    return seed;
}

Test(stress, every_subscriber_receives_every_message, .timeout = 300)
{
    struct random random;
    char text[2048];

    random_init(&random, choose_seed());
    snprintf(text, sizeof text, config, key_file("server.pem"), key_file("server.key"));
    ca_file = key_file("ca.pem");
    start_node_with(text);
    versions[0] = settings;
    versions[1] = read_config(text);
    for (int i = 0; i < ROUNDS; i++)
        run_round(&random);
    stop_node();
    settings_free(versions[1]);
}
