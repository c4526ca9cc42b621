/* Connections continue after every kind of wait: rate limits, full sockets, moves between workers and partial input. */
#include "tests/unit/runtime/running_node.h"

#include "lib/base/clock.h"
#include "node/broker/session/turn.h"
#include "node/runtime/loop/input.h"
#include "tests/unit/support/out_of_memory.h"
#include "tests/unit/support/tls_keys.h"

#include <sys/ioctl.h>

#define TIMEOUT 120

#define AS_METERED "CONNECT {\"verbose\":false,\"user\":\"metered\",\"pass\":\"metered\"}\r\n"

static void start_node_with_tls(void)
{
    char config[2048];

    snprintf(config, sizeof config,
             "tls { cert_file: \"%s\", key_file: \"%s\" }\n"
             "accounts { MILL { users = [\n"
             " { user: metered, password: metered, limits { max_messages_per_second: 1 } } ] } }\n",
             key_file("server.pem"), key_file("server.key"));
    start_node_with(config);
}

static void join_with_tls(struct stream *client, const char *what)
{
    dial_tls(client, key_file("ca.pem"));
    say_and_wait(client, what);
}

/* --- input that TLS has already decrypted ---------------------------------------------------- */

#define PINGS 200
#define FIRST_BYTES 600
#define SECOND_BYTES ((size_t)17000) /* longer than a record */

/* Cancels the deadline of <cid>, so that it cannot wake the worker and hide an event that was missed. */
static void cancel_deadline(struct worker *worker, void *cid)
{
    timers_cancel(&worker->shard.timers,
                  &shard_find(&worker->shard, *(uint64_t *)cid)->deadline.timer);
}

/* Writes a PUB of <bytes> in total. The MSG for a subscription with the sid "1" has the same length. */
static size_t write_publish(char *at, size_t bytes)
{
    size_t payload = bytes - (sizeof "PUB foo 0000000\r\n\r\n" - 1);
    size_t head = (size_t)snprintf(at, bytes, "PUB foo %07zu\r\n", payload);

    memset(at + head, 'x', payload);
    memcpy(at + head + payload, "\r\n", 2);
    return bytes;
}

static void read_pongs(struct stream *client, size_t count)
{
    char heard[PINGS * 6];

    for (size_t left = count * 6; left > 0;)
        left -= read_some(client, heard, left);
}

/* Waits until <bytes> have arrived at the socket of the only client. Its worker is blocked and does not read them. */
static void await_arrival(const struct worker *worker, int bytes)
{
    int there = 0;

    while (there < bytes)
        cr_assert_eq(ioctl(worker->connections->stream.fd, FIONREAD, &there), 0);
}

static void read_is_waiting(struct worker *worker, void *is_waiting)
{
    const struct connection *conn = worker->connections;

    *(bool *)is_waiting = conn->was_waiting && stream_has_buffered(&conn->stream);
}

static void wait_until_waiting(unsigned worker)
{
    bool is_waiting = false;

    while (!is_waiting)
        run_on_worker(worker, read_is_waiting, &is_waiting);
}

/* The only client waits on worker 1 for its rate limit. Behind the message are pings, some of them already
 * decrypted. */
static void make_client_wait_with_pings(struct stream *client)
{
    static char text[SECOND_BYTES + PINGS * 6];
    uint64_t cid = 1;
    size_t len;

    join_with_tls(client, AS_METERED);
    move_client(cid, 1);
    run_on_worker(1, cancel_deadline, &cid);

    /* The end of the second message is in a record with the pings. The node reads to the end of the message only. */
    block_worker(1);
    say_bytes(client, text, write_publish(text, FIRST_BYTES));
    len = write_publish(text, SECOND_BYTES);
    for (int i = 0; i < PINGS; i++, len += 6)
        memcpy(text + len, "PING\r\n", 6);
    say_bytes(client, text, len);
    await_arrival(&node.workers[1], FIRST_BYTES + (int)len);
    unblock_worker();
    wait_until_waiting(1);
}

Test(connection, buffered_tls_input_is_processed_after_a_rate_limit_wait, .timeout = TIMEOUT)
{
    struct stream client;

    start_node_with_tls();
    make_client_wait_with_pings(&client);
    read_pongs(&client, PINGS);
    stream_close(&client);
    stop_node();
}

#define FLOOD_BYTES ((size_t)16 << 20) /* more than a socket takes */

/* In one turn, sends the client more than its socket takes and ends the wait for its rate limit. */
static void flood_and_end_wait(struct worker *worker, void *arg)
{
    static char text[FLOOD_BYTES];

    (void)arg;
    peer_send(worker->connections->peer, bytes_of(text, sizeof text));
    turn_tick(&worker->shard, clock_now_ns() + 2 * CLOCK_NS_PER_SEC);
}

Test(connection, buffered_tls_input_is_processed_after_the_socket_was_full, .timeout = TIMEOUT)
{
    static char room[1 << 16];
    struct stream client;

    start_node_with_tls();
    make_client_wait_with_pings(&client);
    run_on_worker(1, flood_and_end_wait, NULL);
    for (size_t left = FLOOD_BYTES; left > 0;)
        left -= read_some(&client, room, left < sizeof room ? left : sizeof room);
    read_pongs(&client, PINGS);
    stream_close(&client);
    stop_node();
}

/* --- a waiting message while the connection moves -------------------------------------------- */

#define LARGE_BYTES ((size_t)200 << 10) /* more than the block that sockets are read into */

static void move_to_worker_1(struct node *n, void *conn)
{
    cr_assert(connection_move(conn, &n->workers[1]));
}

/* In one turn, ends the wait for the rate limit and moves the connection. */
static void end_wait_and_move(struct worker *worker, void *arg)
{
    (void)arg;
    turn_tick(&worker->shard, clock_now_ns() + 2 * CLOCK_NS_PER_SEC);
    stop_the_world(worker->node, move_to_worker_1, worker->connections);
}

Test(connection, leftover_input_is_processed_before_the_next_read, .timeout = TIMEOUT)
{
    static char text[LARGE_BYTES + 16];
    struct stream client;

    start_node_with_tls();
    join_with_tls(&client, AS_METERED "PUB foo 0\r\n\r\n");
    move_client(1, 0);
    memcpy(text + write_publish(text, LARGE_BYTES), "PING\r\n", sizeof "PING\r\n");
    say(&client, text);
    wait_until_waiting(0);
    run_on_worker(0, end_wait_and_move, NULL);
    read_until(&client, "PONG\r\n");
    stream_close(&client);
    stop_node();
}

/* Gives all clients the same large text, and lets the balancer move them before it is written. */
static void share_output_and_move(struct worker *worker, void *moved)
{
    struct balance *balance = &worker->node->balance;
    struct block *block = block_take(&worker->shard.blocks, LARGE_BYTES);
    struct piece text = {.block = block, .data = block->data, .len = LARGE_BYTES};

    memset(block->data, 'x', LARGE_BYTES);
    for (struct peer *p = worker->shard.peers; p != NULL; p = p->next) {
        cr_assert(outbox_append(&p->outbox, &worker->shard.slices, &text, true));
        ((struct connection *)p->owner)->moved_at_ns = 0;
    }
    block_unref(block);
    cr_assert(balance_start(balance, worker->node, PLACEMENT_FILL));
    balance->planned = (struct placement_move){.from = 0, .to = 1, .share = 1};
    balance->is_planned = true;
    ev_invoke(worker->loop, &balance->ticker, EV_TIMER);
    balance_stop(balance);
    *(size_t *)moved = worker->node->workers[1].connection_count;
}

Test(connection, balancer_does_not_multiply_output_that_many_clients_share, .timeout = TIMEOUT)
{
    struct stream clients[40];
    size_t moved;

    start_node();
    for (unsigned i = 0; i < 40; i++) {
        join(&clients[i], "");
        move_client(i + 1, 0);
    }
    run_on_worker(0, share_output_and_move, &moved);
    cr_expect(moved > 0 && moved * LARGE_BYTES <= (size_t)4 << 20, "%zu clients have moved", moved);
    for (unsigned i = 0; i < 40; i++)
        stream_close(&clients[i]);
    stop_node();
}

/* --- write_deadline -------------------------------------------------------------------------- */

#define BULK_MESSAGES 300
#define BULK_BYTES 60000

/* Pretends that this worker's sockets had no events for longer than write_deadline. */
static void set_clock_back(struct worker *worker, void *arg)
{
    (void)arg;
    worker->shard.now_ns -= 2 * (uint64_t)worker->shard.options->write_deadline_ns;
}

Test(connection, write_deadline_starts_when_the_socket_is_full, .timeout = TIMEOUT)
{
    static char message[BULK_BYTES];
    static char room[1 << 16];
    struct stream subscriber;
    struct stream publisher;

    start_node();
    join(&subscriber, "SUB foo 1\r\n");
    join(&publisher, "");
    move_client(1, 1);
    move_client(2, 0);
    run_on_worker(1, set_clock_back, NULL);
    write_publish(message, BULK_BYTES);
    for (int i = 0; i < BULK_MESSAGES; i++)
        say_bytes(&publisher, message, BULK_BYTES);
    say_and_wait(&publisher, "");
    for (size_t left = (size_t)BULK_MESSAGES * BULK_BYTES; left > 0;)
        left -= read_some(&subscriber, room, left < sizeof room ? left : sizeof room);
    stream_close(&subscriber);
    stream_close(&publisher);
    stop_node();
}

/* --- the last messages ------------------------------------------------------------------------- */

static void leave_and_stop(struct worker *worker, void *arg)
{
    struct linger at_once = {.l_onoff = 1, .l_linger = 0};
    struct stream *client = arg;

    cr_assert_eq(setsockopt(client->fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once), 0);
    stream_close(client);
    peer_send(connection_at(worker, 1)->peer, bytes_of_str("PING\r\n"));
    stop_worker_loop(worker, NULL);
}

Test(connection, client_may_be_gone_when_the_node_writes_its_last_messages, .timeout = TIMEOUT)
{
    struct stream client;

    start_node();
    join(&client, "");
    move_client(1, 0);
    run_on_worker(0, leave_and_stop, &client);
    wait_for_end();
}

/* Each message of the burst waits for worker 0, and the publisher's own copies together exceed max_pending. */
Test(connection, client_gets_its_messages_while_it_alternates_between_history_and_other_subjects,
     .timeout = TIMEOUT)
{
    static char burst[40000];
    struct stream publisher, other;
    size_t len = 0;

    start_node_with("max_payload: 1024, max_pending: 8192\n"
                    "last_value: [ { subject: chat, history: 10 } ]\n");
    join(&publisher, "SUB foo 1\r\n");
    join(&other, "SUB chat 1\r\n");
    move_client(1, 1);
    move_client(2, 0);
    while (len < 30000) {
        len += write_publish(burst + len, 500);
        len += (size_t)snprintf(burst + len, 20, "PUB chat 1\r\nx\r\n");
    }
    block_worker(1);
    say_bytes(&publisher, burst, len);
    unblock_worker();
    say_and_wait(&publisher, "");
    stop_node();
}

static void kick_first_client(struct worker *worker, void *arg)
{
    (void)arg;
    peer_close(connection_at(worker, 1)->peer, STATUS_KICKED);
    connection_flush(connection_at(worker, 1));
}

static void run_out_of_memory(struct worker *worker, void *arg)
{
    (void)arg;
    atomic_store(&worker->pressure.pressure->budget_bytes, 1 << 20);
    pressure_turn(&worker->pressure, worker);
}

Test(connection, output_of_a_closed_client_counts_as_lost_when_it_is_given_up, .timeout = TIMEOUT)
{
    static char message[BULK_BYTES];
    const struct losses *losses = &node.broker.global.losses;
    struct stream subscriber;
    struct stream publisher;

    start_node();
    join(&subscriber, "SUB foo 1\r\n");
    join(&publisher, "");
    move_client(1, 0);
    move_client(2, 0);
    write_publish(message, BULK_BYTES);
    for (int i = 0; i < BULK_MESSAGES; i++)
        say_bytes(&publisher, message, BULK_BYTES);
    say_and_wait(&publisher, "");
    run_on_worker(0, kick_first_client, NULL);
    cr_expect_eq(usage_lost_total(losses), 0, "it can still read them");
    run_on_worker(0, run_out_of_memory, NULL);
    cr_expect_gt(losses->by_reason[LOSS_OUT_OF_MEMORY], 0);
    cr_expect_eq(usage_lost_total(losses) + losses->perhaps, BULK_MESSAGES);
    stream_close(&subscriber);
    stream_close(&publisher);
    stop_node();
}

/* --- busy publishers -------------------------------------------------------------------------- */

#define BURST_BYTES (BLOCK_BYTES + 20000) /* does not fit one read */

static bool has_read_burst;

/* Does nothing while the shard is still busy with the logins, or remembers them as another account's. */
static void send_burst_and_read(struct worker *worker, void *arg)
{
    static char message[BURST_BYTES / 10];
    struct stream *publisher = arg;
    struct connection *conn = connection_at(worker, 2);
    int room = 4 * (int)BURST_BYTES; /* so that everything arrives before the first read */
    int there = 0;

    if (!flows_are_idle(&worker->shard.ready) ||
        !flows_is_alone(&worker->shard.ready, clock_now_ns()))
        return;
    has_read_burst = true;
    cr_assert_eq(setsockopt(conn->stream.fd, SOL_SOCKET, SO_RCVBUF, &room, sizeof room), 0);
    cr_assert_eq(setsockopt(publisher->fd, SOL_SOCKET, SO_SNDBUF, &room, sizeof room), 0);
    write_publish(message, sizeof message);
    for (int i = 0; i < 10; i++)
        say_bytes(publisher, message, sizeof message);
    while (there < 10 * (int)sizeof message)
        cr_assert_eq(ioctl(conn->stream.fd, FIONREAD, &there), 0);
    worker->shard.now_ns = clock_now_ns();
    conn->events = EV_READ;
    connection_serve(conn, false);
    if (conn->read_bytes_max == 0) /* otherwise the first read took too long, on a busy machine */
        cr_expect_eq(connection_at(worker, 1)->peer->outbox.pending, 10 * sizeof message);
}

Test(connection, busy_publisher_is_read_several_times_before_its_messages_are_written,
     .timeout = TIMEOUT)
{
    struct stream subscriber;
    struct stream publisher;

    start_node();
    join(&subscriber, "SUB foo 1\r\n");
    join(&publisher, "");
    move_client(1, 0);
    move_client(2, 0);
    while (!has_read_burst)
        run_on_worker(0, send_burst_and_read, &publisher);
    stream_close(&subscriber);
    stream_close(&publisher);
    stop_node();
}

/* --- publishers with many subscribers ---------------------------------------------------------- */

#define SUBSCRIBERS 10
#define PUBLISHES 1000
#define PUBLISH "PUB x 0\r\n\r\n"
#define PUBLISHED_BYTES (PUBLISHES * (sizeof PUBLISH - 1))

/* Pretends that the read takes 5 ms, which would be short enough for a publisher that is alone, and that another
 * account has just been active. */
static void publish_and_read_slowly(struct worker *worker, void *publisher)
{
    static char text[PUBLISHED_BYTES];
    struct connection *conn = connection_at(worker, SUBSCRIBERS + 1);
    int there = 0;

    worker->shard.now_ns = clock_now_ns() - 5 * CLOCK_NS_PER_MS;
    worker->shard.ready.shared_until_ns = worker->shard.now_ns + FLOW_SHARING_NS;
    for (size_t i = 0; i < PUBLISHES; i++)
        memcpy(text + i * (sizeof PUBLISH - 1), PUBLISH, sizeof PUBLISH - 1);
    say_bytes(publisher, text, sizeof text);
    while (there < (int)sizeof text)
        cr_assert_eq(ioctl(conn->stream.fd, FIONREAD, &there), 0);
    input_read(conn);
    cr_expect(conn->read_bytes_max > 0 && conn->read_bytes_max < PUBLISHED_BYTES / 2, "%u",
              conn->read_bytes_max);
}

/* Clients of other accounts are served between two of its reads. */
Test(connection, high_fanout_publisher_gets_smaller_reads_beside_others, .timeout = TIMEOUT)
{
    static struct stream subscribers[SUBSCRIBERS];
    struct stream publisher;

    start_node();
    for (unsigned i = 0; i < SUBSCRIBERS; i++) {
        join(&subscribers[i], "SUB x 1\r\n");
        move_client(i + 1, 0);
    }
    join(&publisher, "");
    move_client(SUBSCRIBERS + 1, 0);
    run_on_worker(0, publish_and_read_slowly, &publisher);
    for (unsigned i = 0; i < SUBSCRIBERS; i++)
        stream_close(&subscribers[i]);
    stream_close(&publisher);
    stop_node();
}

/* --- accounts that have to rest ---------------------------------------------------------------- */

#define MEMBERS 60000

static void read_is_gathering(struct worker *worker, void *is_gathering)
{
    *(bool *)is_gathering = connection_at(worker, 2)->cut_need > 0;
}

/* The account works so hard that a large message has to wait when it is complete. The next message in the same read
 * must not replace it. */
Test(connection, large_message_that_has_to_wait_is_kept, .timeout = TIMEOUT)
{
    static char text[MEMBERS * 32];
    static char large[50000 + 64];
    struct stream subscriber;
    struct stream publisher;
    struct stream other;
    bool is_gathering = false;
    size_t head = (size_t)snprintf(large, sizeof large, "PUB large 50000\r\n");
    size_t len = 0;

    start_node();
    for (int i = 0; i < MEMBERS; i++)
        len += (size_t)snprintf(text + len, sizeof text - len, "SUB work.> workers %d\r\n", i);
    join(&subscriber, text);
    say_and_wait(&subscriber, "SUB large L\r\nSUB small S\r\n");
    join(&publisher, "");
    join(&other, "");
    for (unsigned cid = 1; cid <= 3; cid++)
        move_client(cid, 0);
    memset(large + head, 'x', 50000);
    len = head + 50000 +
          (size_t)snprintf(large + head + 50000, sizeof large - head - 50000,
                           "\r\nPUB small 2\r\nhi\r\n");
    say_bytes(&publisher, large, 20000);
    while (!is_gathering)
        run_on_worker(0, read_is_gathering, &is_gathering);
    say(&other, "PUB work.1 0\r\n\r\n");
    read_until(&subscriber, "MSG work.1 ");
    say_bytes(&publisher, large + 20000, len - 20000);
    read_until(
        &subscriber,
        "xxxx\r\nMSG small S 2\r\nhi\r\n"); /* the end of the large message, and the small one */
    stream_close(&subscriber);
    stream_close(&publisher);
    stream_close(&other);
    stop_node();
}

/* --- closing --------------------------------------------------------------------------------- */

static void count_lingering(struct worker *worker, void *count)
{
    *(uint32_t *)count = worker->ending_count;
}

/* Otherwise such clients could use up LINGERING_MAX, and others would not receive their error. */
Test(connection, connection_closes_soon_after_an_error_if_the_client_stays, .timeout = TIMEOUT)
{
    uint32_t lingering = 0;
    struct stream client;

    start_node();
    join(&client, "");
    move_client(1, 0);
    say(&client, "NONSENSE\r\n");
    while (lingering == 0)
        run_on_worker(0, count_lingering, &lingering);
    while (lingering > 0)
        run_on_worker(0, count_lingering, &lingering);
    stream_close(&client);
    stop_node();
}

/* Reads until the node has closed the connection. Returns false if it has reset it. */
static bool read_until_closed(struct stream *client)
{
    char room[4096];
    struct iovec piece = {.iov_base = room, .iov_len = sizeof room};
    ssize_t n;

    while ((n = stream_read(client, &piece, 1)) != STREAM_CLOSED && n != STREAM_FAILED) {
        if (n == STREAM_AGAIN)
            wait_for_socket(client, POLLIN);
    }
    return n == STREAM_CLOSED;
}

static void begin_out_of_memory(struct worker *worker, void *arg)
{
    (void)worker;
    (void)arg;
    out_of_memory_begin(1, true);
}

static void end_out_of_memory(struct worker *worker, void *arg)
{
    (void)worker;
    (void)arg;
    out_of_memory_end();
}

Test(connection, client_is_closed_even_if_memory_runs_out, .timeout = TIMEOUT)
{
    struct stream client;

    start_node();
    join(&client, "");
    move_client(1, 0);
    run_on_worker(0, begin_out_of_memory, NULL);
    say(&client, "NONSENSE\r\n");
    read_until_closed(&client); /* without memory for the error, the node resets the connection */
    run_on_worker(0, end_out_of_memory, NULL);
    stream_close(&client);
    stop_node();
}

/* Expects that the node closes the connection because of <nonsense>. */
static void expect_end_after_error(struct stream *client, const char *nonsense)
{
    say(client, nonsense);
    read_until(client, "-ERR 'Unknown Protocol Operation'\r\n");
    cr_assert(read_until_closed(client));
    stream_close(client);
}

#define UPGRADE                                                                                    \
    "GET / HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"           \
    "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\r\n"

/* "NONSENSE" CRLF in a frame that is masked with four spaces. */
#define FRAMED "\x82\x8a    nonsense-*"

Test(connection, encrypted_connection_ends_after_the_last_error, .timeout = TIMEOUT)
{
    struct stream client;
    char config[2048];

    snprintf(config, sizeof config,
             "tls { cert_file: \"%s\", key_file: \"%s\" }\nwebsocket { port: -1 }\n",
             key_file("server.pem"), key_file("server.key"));
    start_node_with(config);
    dial_tls(&client, key_file("ca.pem"));
    expect_end_after_error(&client, "NONSENSE\r\n");

    connect_to(&client, PORT_WEBSOCKET);
    start_tls(&client, key_file("ca.pem"));
    say(&client, UPGRADE);
    read_until(&client, "INFO {");
    expect_end_after_error(&client, FRAMED);
    stop_node();
}

/* --- control lines --------------------------------------------------------------------------- */

#define LINE_BYTES 40000

static void has_incomplete_line(struct worker *worker, void *is_cut)
{
    *(bool *)is_cut = worker->connections != NULL && worker->connections->cut_len >= LINE_BYTES / 2;
}

static void read_watched_events(struct worker *worker, void *events)
{
    *(int *)events = worker->connections->watcher.events;
}

/* The socket stays readable, so watching it would keep the worker busy. */
Test(connection, closed_socket_is_not_read_while_other_shards_still_answer, .timeout = TIMEOUT)
{
    struct stream client;
    struct stream other;
    int events = EV_READ;

    start_node();
    join(&client, "SUB foo 1\r\n");
    join(&other, "");
    move_client(1, 0);
    move_client(2, 1); /* the node waits only for shards that have had clients */
    block_worker(1);
    shutdown(client.fd, SHUT_WR);
    for (int i = 0; i < 10000 && (events & EV_READ) != 0; i++)
        run_on_worker(0, read_watched_events, &events);
    cr_expect_eq(events & EV_READ, 0);
    unblock_worker();
    stream_close(&client);
    stream_close(&other);
    stop_node();
}

Test(connection, long_control_line_can_arrive_in_pieces, .timeout = TIMEOUT)
{
    static char text[LINE_BYTES + 1];
    bool is_cut = false;
    struct stream client;

    start_node_with("max_control_line: 63kb\n");
    join(&client, "");
    move_client(1, 0);
    memset(text, ' ', LINE_BYTES);
    memcpy(text, "SUB foo", 7);
    memcpy(text + LINE_BYTES - 3, "1\r\n", sizeof "1\r\n");
    say_bytes(&client, text, LINE_BYTES / 2);
    while (!is_cut)
        run_on_worker(0, has_incomplete_line, &is_cut);
    say(&client, text + LINE_BYTES / 2);
    say(&client, "PUB foo 2\r\nhi\r\nPING\r\n");
    read_until(&client, "MSG foo 1 2\r\nhi\r\nPONG\r\n");
    stream_close(&client);
    stop_node();
}
