/* running_node: a complete node inside the test's process, with clients that connect over real sockets.
 *
 * A test can run functions on a worker's thread, block a worker, and move connections between the two workers. Clients
 * use plain TCP or TLS. If the node does not respond within TIMEOUT_MS, the test prints the state of all connections
 * and fails.
 *
 * Ownership  It owns the node and its settings. Each test is a separate process.
 * Threads    Call start_node() and stop_node() on the test's thread, everything else on any thread. */
#ifndef NATTER_TESTS_UNIT_RUNTIME_RUNNING_NODE_H
#define NATTER_TESTS_UNIT_RUNTIME_RUNNING_NODE_H

#include "lib/net/tls/stream.h"
#include "lib/settings/settings.h"
#include "node/runtime/loop/connection.h"
#include "node/runtime/node.h"
#include "node/runtime/settings/settings_table.h"
#include "node/runtime/stop_the_world.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#define WORKERS 2

/* Less than a minute: libev then wakes up by itself, which would hide a missed wake-up. */
#define TIMEOUT_MS 45000

static struct node node;
static struct settings *settings;
static pthread_t runner;

/* --- running functions on a worker ----------------------------------------------------------- */

struct request {
    struct task task; /* first */
    void (*act)(struct worker *worker, void *arg);
    void *arg;
    sem_t done;
};

static inline void wait_until(sem_t *done)
{
    while (sem_wait(done) != 0)
        continue;
}

static inline void run_request_on_worker(struct task *task, struct shard *shard)
{
    struct request *request = (struct request *)task;

    request->act(worker_of(shard), request->arg);
    sem_post(&request->done);
}

/* Runs act(worker, arg) on the thread of worker <index>, and waits until it has returned. */
static inline void run_on_worker(unsigned index, void (*act)(struct worker *worker, void *arg),
                                 void *arg)
{
    struct request request = {.task.done = run_request_on_worker, .act = act, .arg = arg};

    sem_init(&request.done, 0, 0);
    worker_post(&node.workers[index], &request.task);
    wait_until(&request.done);
    sem_destroy(&request.done);
}

/* --- blocking a worker ----------------------------------------------------------------------- */

static struct task blocking_task;
static sem_t is_blocked;
static sem_t may_continue;

static inline void wait_until_unblocked(struct task *task, struct shard *shard)
{
    (void)shard;
    (void)task;
    sem_post(&is_blocked);
    wait_until(&may_continue);
}

/* Blocks a worker until unblock_worker(). Only one can be blocked at a time. */
static inline void block_worker(unsigned worker)
{
    blocking_task.done = wait_until_unblocked;
    sem_init(&is_blocked, 0, 0);
    sem_init(&may_continue, 0, 0);
    worker_post(&node.workers[worker], &blocking_task);
    wait_until(&is_blocked);
}

static inline void unblock_worker(void)
{
    sem_post(&may_continue);
}

/* --- start and stop -------------------------------------------------------------------------- */

static inline void *run_node_thread(void *arg)
{
    (void)arg;
    if (node_start(&node))
        node_run(&node);
    node_stop(&node);
    return NULL;
}

/* Connections stay where a test puts them, and the node does not stop all workers while one is blocked. */
static inline void disable_balance(struct worker *worker, void *arg)
{
    (void)arg;
    balance_stop(&worker->node->balance);
}

/* Returns the settings for this text of a configuration file. */
static inline struct settings *read_config(const char *config)
{
    char path[] = "/tmp/natter-node-XXXXXX";
    char *args[] = {"natter-node", "-a", "127.0.0.1", "-p", "-1", "--shards", "2", "-c", path};
    enum settings_action action;
    struct settings *made;
    int fd = mkstemp(path);

    cr_assert_geq(fd, 0);
    cr_assert_gt(dprintf(fd, "port: -1\n%s", config), 0); /* a file without options is an error */
    close(fd);
    made =
        settings_read(node_program(), sizeof args / sizeof args[0], args, stdout, stderr, &action);
    unlink(path);
    cr_assert_not_null(made);
    return made;
}

static inline void start_node_with(const char *config)
{
    signal(SIGPIPE, SIG_IGN);
    settings = read_config(config);
    cr_assert(node_init(&node, settings->options));
    pthread_create(&runner, NULL, run_node_thread, NULL);
    run_on_worker(0, disable_balance, NULL); /* when this returns, the node is listening */
}

static inline void start_node(void)
{
    start_node_with("");
}

static inline void stop_worker_loop(struct worker *worker, void *arg)
{
    (void)arg;
    worker_stop(worker);
}

/* Call it after stop_worker_loop() on worker 0. */
static inline void wait_for_end(void)
{
    pthread_join(runner, NULL);
    node_fini(&node);
    settings_free(settings);
}

static inline void stop_node(void)
{
    run_on_worker(0, stop_worker_loop, NULL);
    wait_for_end();
}

/* --- moving connections ---------------------------------------------------------------------- */

struct node_action {
    void (*act)(struct node *node, void *arg);
    void *arg;
};

static inline void stop_workers_and_act(struct worker *worker, void *arg)
{
    const struct node_action *action = arg;

    stop_the_world(worker->node, action->act, action->arg);
}

static inline void run_with_workers_stopped(void (*act)(struct node *node, void *arg), void *arg)
{
    run_on_worker(0, stop_workers_and_act, &(struct node_action){.act = act, .arg = arg});
}

/* NULL if it is not on this worker. */
static inline struct connection *connection_at(const struct worker *worker, uint64_t cid)
{
    struct peer *p = shard_find(&worker->shard, cid);

    return p == NULL ? NULL : p->owner;
}

struct place {
    uint64_t cid;
    unsigned worker;
};

static inline void move_to_place(struct node *n, void *arg)
{
    const struct place *place = arg;
    struct connection *conn = connection_at(&n->workers[1 - place->worker], place->cid);

    if (conn != NULL)
        cr_assert(connection_move(conn, &n->workers[place->worker]));
}

/* Moves a client to a worker. The first client has cid 1, the next one 2, and so on. */
static inline void move_client(uint64_t cid, unsigned worker)
{
    run_with_workers_stopped(move_to_place, &(struct place){.cid = cid, .worker = worker});
}

/* --- clients --------------------------------------------------------------------------------- */

/* Prints the state of all connections while the workers run, to show why one of them is stuck. */
static inline void print_state(void)
{
    for (unsigned i = 0; i < WORKERS; i++) {
        const struct worker *worker = &node.workers[i];

        fprintf(stderr,
                "worker %u: paused=%d for_room=%d timer=%d waiting=%u under_way=%d rung=%d "
                "iteration=%u\n",
                i, worker->paused != NULL, worker->waits_for_room,
                ev_is_active(&worker->pause_timer), worker->shard.shard_messages.waiting,
                ring_has_more(node.shard_rings.rings[(1 - i) * WORKERS + i]),
                ev_async_pending(&worker->shard_rings->rung), ev_iteration(worker->loop));
        for (const struct connection *conn = worker->connections; conn != NULL; conn = conn->next) {
            const struct peer *p = conn->peer;
            int unread = 0;

            (void)ioctl(conn->stream.fd, FIONREAD, &unread);
            fprintf(stderr,
                    " fd=%d unread=%d events=%d listed=%d waiting=%d cut=%u/%u shaking=%d "
                    "buffered=%d",
                    conn->stream.fd, unread, conn->watcher.events, conn->is_in_paused_list,
                    conn->was_waiting, conn->cut_len, conn->cut_need, conn->handshake != NULL,
                    stream_has_buffered(&conn->stream));
            if (p != NULL)
                fprintf(stderr,
                        " cid=%llu port=%u dirty=%d paused=%d waiting=%d blocked=%d pending=%zu",
                        (unsigned long long)p->cid, p->port, p->queue != NULL, p->is_paused,
                        peer_is_waiting(p), p->blocked_ns != 0, p->outbox.pending);
            fprintf(stderr, "\n");
        }
    }
}

static inline void wait_for_socket(const struct stream *client, short events)
{
    struct pollfd socket_events = {.fd = client->fd, .events = events};
    int ready = stream_has_buffered(client) ? 1 : poll(&socket_events, 1, TIMEOUT_MS);

    if (ready == 0) {
        struct sockaddr_in self = {};
        socklen_t len = sizeof self;

        getsockname(client->fd, (struct sockaddr *)&self, &len);
        fprintf(stderr, "port %u waits for %d\n", ntohs(self.sin_port), events);
        print_state();
    }
    cr_assert_gt(ready, 0, "the node does not respond");
}

static inline void say_bytes(struct stream *client, const char *text, size_t len)
{
    while (len > 0) {
        struct iovec piece = {.iov_base = (void *)text, .iov_len = len};
        ssize_t n = stream_write(client, &piece, 1);

        cr_assert_geq(n, STREAM_AGAIN, "the node has closed a connection");
        if (n == STREAM_AGAIN) {
            wait_for_socket(client, POLLOUT);
            continue;
        }
        text += n;
        len -= (size_t)n;
    }
}

static inline void say(struct stream *client, const char *text)
{
    say_bytes(client, text, strlen(text));
}

/* Waits for input. Returns the number of bytes, at most <size>. */
static inline size_t read_some(struct stream *client, char *room, size_t size)
{
    struct iovec piece = {.iov_base = room, .iov_len = size};
    ssize_t n;

    while ((n = stream_read(client, &piece, 1)) == STREAM_AGAIN)
        wait_for_socket(client, POLLIN);
    cr_assert_gt(n, 0, "the node has closed a connection");
    return (size_t)n;
}

/* Reads until <text> has arrived. */
static inline void read_until(struct stream *client, const char *text)
{
    char heard[65536];
    size_t len = 0;

    while (memmem(heard, len, text, strlen(text)) == NULL)
        len += read_some(client, heard + len, sizeof heard - len);
}

static inline void connect_to_port(struct stream *client, uint16_t port)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    if (fd < 0)
        abort();
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    cr_assert_eq(connect(fd, (struct sockaddr *)&address, sizeof address), 0);
    cr_assert_eq(fcntl(fd, F_SETFL, O_NONBLOCK), 0);
    stream_init(client, fd);
}

static inline void connect_to(struct stream *client, enum port_kind port)
{
    connect_to_port(client, node.broker.ports[port]);
}

/* Connects and reads INFO. */
static inline void dial(struct stream *client)
{
    connect_to(client, PORT_NATS);
    read_until(client, "\r\n");
}

/* Starts TLS. <ca_file> contains the CA certificate for the node's certificate. */
static inline void start_tls(struct stream *client, char *ca_file)
{
    struct tls_settings rules = {.ca_file = ca_file};
    struct net_error error;
    struct tls_context *context = tls_context_new(TLS_CLIENT, &rules, &error);
    ssize_t result;

    cr_assert_not_null(context, "%s", error.text);
    cr_assert(tls_stream_begin(client, context, "localhost"));
    tls_context_unref(context);
    while ((result = tls_stream_handshake(client)) == STREAM_AGAIN)
        wait_for_socket(client, stream_wants_write(client) ? POLLIN | POLLOUT : POLLIN);
    cr_assert_eq(result, 0);
}

/* Connects, reads INFO and starts TLS. */
static inline void dial_tls(struct stream *client, char *ca_file)
{
    dial(client);
    start_tls(client, ca_file);
}

/* Sends <what>, and waits until the node has processed it. */
static inline void say_and_wait(struct stream *client, const char *what)
{
    say(client, what);
    say(client, "PING\r\n");
    read_until(client, "PONG\r\n");
}

static inline void join(struct stream *client, const char *what)
{
    dial(client);
    say(client, "CONNECT {\"verbose\":false}\r\n");
    say_and_wait(client, what);
}

#endif
