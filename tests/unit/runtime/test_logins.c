/* Clients whose passwords are checked against a bcrypt hash, with real sockets. */
#include "tests/unit/runtime/running_node.h"

#include "lib/base/clock.h"
#include "tests/unit/support/ports.h"

#define TIMEOUT 120

/* Of "sesame". The second one takes some 30 ms. */
#define HASH "$2a$04$zVHmKQtGGQob.b/Nc7l9NOw9jYZF.BieHc9f1fz9vx9RFfPPnCvqC"
#define SLOW_HASH "$2a$09$zVHmKQtGGQob.b/Nc7l9NOhGX/L1cbtshbNvV.zYZQR4H6KZI6Npy"

#define CONFIG                                                                                     \
    "authorization { users: [ { user: ali, password: \"%s\" }, { user: eve, password: eve } ] }\n"
#define AS_ALI "CONNECT {\"verbose\":false,\"user\":\"ali\",\"pass\":\"sesame\"}\r\n"
#define AS_EVE "CONNECT {\"verbose\":false,\"user\":\"eve\",\"pass\":\"eve\"}\r\n"

static void start_node_with_hash(const char *hash)
{
    char config[512];

    snprintf(config, sizeof config, CONFIG, hash);
    start_node_with(config);
}

/* --- a busy password thread ------------------------------------------------------------------- */

static sem_t is_busy;
static sem_t may_go_on;

static void hold_thread(struct password_check *check)
{
    (void)check;
    sem_post(&is_busy);
    wait_until(&may_go_on);
}

static struct password_check blocking_check = {.hash = HASH, .given = "busy", .done = hold_thread};

/* From now on passwords wait, until unblock_password_thread(). */
static void block_password_thread(void)
{
    sem_init(&is_busy, 0, 0);
    sem_init(&may_go_on, 0, 0);
    cr_assert(password_thread_add(&node.password_verifier.thread, &blocking_check, 1));
    wait_until(&is_busy);
}

static void unblock_password_thread(void)
{
    sem_post(&may_go_on);
}

static uint32_t waiting_passwords(void)
{
    struct password_thread *thread = &node.password_verifier.thread;
    uint32_t count;

    pthread_mutex_lock(&thread->lock);
    count = thread->queue.count;
    pthread_mutex_unlock(&thread->lock);
    return count;
}

static void await_waiting_passwords(uint32_t count)
{
    while (waiting_passwords() != count)
        sched_yield();
}

/* Counts the checks. The second guess is being checked until nothing waits any more. */
static _Atomic int checked;

bool __real_password_fits_hash(const char *hash, const char *given);
bool __wrap_password_fits_hash(const char *hash, const char *given);

bool __wrap_password_fits_hash(const char *hash, const char *given)
{
    checked++;
    if (strcmp(given, "guess1") == 0)
        await_waiting_passwords(0);
    return __real_password_fits_hash(hash, given);
}

/* Returns when the password is the <nth> one that waits. */
static void queue_password(struct stream *client, const char *user, const char *password, int nth)
{
    char connect[128];

    snprintf(connect, sizeof connect, "CONNECT {\"user\":\"%s\",\"pass\":\"%s\"}\r\nPING\r\n", user,
             password);
    dial(client);
    say(client, connect);
    await_waiting_passwords((uint32_t)nth);
}

Test(logins, clients_with_an_old_password_cost_one_check, .timeout = TIMEOUT)
{
    struct stream clients[21];

    start_node_with_hash(HASH);
    block_password_thread();
    for (int i = 0; i < 21; i++)
        queue_password(&clients[i], "ali", i < 20 ? "old" : "sesame", i + 1);
    checked = 0;
    unblock_password_thread();
    for (int i = 0; i < 21; i++) {
        read_until(&clients[i], i < 20 ? "Authorization Violation" : "PONG");
        stream_close(&clients[i]);
    }
    cr_expect_eq(checked, 2);
    stop_node();
}

Test(logins, each_name_costs_one_check_whether_or_not_its_user_exists, .timeout = TIMEOUT)
{
    static const char *const names[] = {"ali", "bob", "nobody", "no one"};
    struct stream clients[8];

    start_node_with("authorization { users: [ { user: ali, password: \"" HASH "\" }\n"
                    "{ user: bob, password: \"" HASH "\" } ] }\n");
    block_password_thread();
    for (int i = 0; i < 8; i++)
        queue_password(&clients[i], names[i % 4], "old", i + 1);
    checked = 0;
    unblock_password_thread();
    for (int i = 0; i < 8; i++) {
        read_until(&clients[i], "Authorization Violation");
        stream_close(&clients[i]);
    }
    cr_expect_eq(checked, 4);
    stop_node();
}

Test(logins, passwords_of_a_blocked_address_are_not_checked, .timeout = TIMEOUT)
{
    struct stream clients[10];

    start_node_with("max_failed_logins_per_ip: 1\n"
                    "authorization { user: ali, password: \"" HASH "\" }\n");
    block_password_thread();
    for (int i = 0; i < 10; i++) {
        char guess[32];

        snprintf(guess, sizeof guess, "guess%d", i);
        queue_password(&clients[i], i % 2 == 0 ? "ali" : "nobody", guess, i + 1);
    }
    checked = 0;
    unblock_password_thread();
    read_until(&clients[0], "Authorization Violation");
    for (int i = 1; i < 10; i++)
        read_until(&clients[i], "too many failed logins");
    cr_expect_leq(checked, 2);
    for (int i = 0; i < 10; i++)
        stream_close(&clients[i]);
    stop_node();
}

/* A known password is accepted at once, so a client that gets no answer has learnt that its guess is wrong. */
Test(logins, guess_at_a_known_password_counts_once_and_before_its_check, .timeout = TIMEOUT)
{
    struct stream client;

    start_node_with("max_failed_logins_per_ip: 2\n"
                    "authorization { user: ali, password: \"" HASH "\" }\n");
    for (int i = 0; i < 3; i++) {
        dial(&client);
        say(&client,
            i == 1 ? "CONNECT {\"user\":\"ali\",\"pass\":\"old\"}\r\n" : AS_ALI "PING\r\n");
        read_until(&client, i == 1 ? "Authorization Violation" : "PONG");
        stream_close(&client);
    }
    block_password_thread();
    queue_password(&client, "ali", "guess", 1);
    stream_close(&client);
    await_waiting_passwords(0);
    unblock_password_thread();
    connect_to(&client, PORT_NATS);
    read_until(&client, "too many failed logins");
    stream_close(&client);
    stop_node();
}

Test(logins, client_that_leaves_while_its_password_waits_is_closed, .timeout = TIMEOUT)
{
    struct stream client;

    start_node_with_hash(HASH);
    block_password_thread();
    dial(&client);
    say(&client, AS_ALI "PING\r\n");
    await_waiting_passwords(1);
    stream_close(&client);
    await_waiting_passwords(0);
    while (atomic_load(&node.broker.connections) > 0)
        sched_yield();
    unblock_password_thread();
    stop_node();
}

/* Its login would end the connection that it has made since then, and publish its will. */
Test(logins, device_that_leaves_while_its_password_waits_is_closed, .timeout = TIMEOUT)
{
    static const char connect[] = "\x10\x1a\0\4MQTT\4\xc2\0\0\0\1d\0\3ali\0\6sesame";
    struct stream device;

    start_node_with("mqtt { listen: \"127.0.0.1:-1\" }\n"
                    "authorization { user: ali, password: \"" HASH "\" }\n");
    block_password_thread();
    connect_to(&device, PORT_MQTT);
    cr_assert_eq(write(device.fd, connect, sizeof connect - 1), (ssize_t)sizeof connect - 1);
    await_waiting_passwords(1);
    stream_close(&device);
    await_waiting_passwords(0);
    unblock_password_thread();
    stop_node();
}

Test(logins, input_is_kept_while_the_password_waits, .timeout = TIMEOUT)
{
    static const char message[] = "PUB x 0\r\n\r\n";
    static char messages[10000 * (sizeof message - 1) + 1]; /* far more than the node keeps */
    struct stream client;

    for (size_t i = 0; i < sizeof messages - 1; i += sizeof message - 1)
        memcpy(messages + i, message, sizeof message - 1);
    start_node_with_hash(HASH);
    block_password_thread();
    dial(&client);
    say(&client, AS_ALI);
    await_waiting_passwords(1);
    say(&client, "SUB foo 1\r\n");
    say(&client, messages);
    say(&client, "PUB foo 2\r\nhi\r\n");
    unblock_password_thread();
    read_until(&client, "MSG foo 1 2\r\nhi\r\n");
    stream_close(&client);
    stop_node();
}

static void find_finished_input(struct worker *worker, void *is_found)
{
    for (const struct connection *conn = worker->connections; conn != NULL; conn = conn->next)
        *(bool *)is_found |= conn->is_input_over;
}

static void await_finished_input(void)
{
    bool is_found = false;

    while (!is_found) {
        run_on_worker(0, find_finished_input, &is_found);
        run_on_worker(1, find_finished_input, &is_found);
    }
}

/* As "printf ... | nc -N" does it. */
Test(logins, message_of_a_client_that_only_sends_is_delivered, .timeout = TIMEOUT)
{
    struct stream publisher;
    struct stream subscriber;

    start_node_with_hash(HASH);
    dial(&subscriber);
    say(&subscriber, AS_EVE);
    say_and_wait(&subscriber, "SUB foo 1\r\n");
    block_password_thread();
    dial(&publisher);
    say(&publisher, AS_ALI "PUB foo 2\r\nhi\r\n");
    cr_assert_eq(shutdown(publisher.fd, SHUT_WR), 0);
    await_finished_input();
    unblock_password_thread();
    read_until(&subscriber, "MSG foo 1 2\r\nhi\r\n");
    stream_close(&publisher);
    stream_close(&subscriber);
    stop_node();
}

/* --- a reconnect storm ------------------------------------------------------------------------ */

#define CROWD 200
#define PATIENCE_NS (2 * CLOCK_NS_PER_SEC) /* the Go client gives up after this, and tries again */
#define ATTEMPTS_MAX 5

struct member {
    struct stream stream;
    bool is_in;
};

/* Returns whether a PONG has arrived. */
static bool has_ponged(struct member *member)
{
    char heard[4096];
    struct iovec piece = {.iov_base = heard, .iov_len = sizeof heard};
    ssize_t n = stream_read(&member->stream, &piece, 1);

    return n > 0 && memmem(heard, (size_t)n, "PONG\r\n", 6) != NULL;
}

/* All that are not in yet connect at once, and give up after a while. Returns how many are in. */
static int log_in_together(struct member *crowd)
{
    uint64_t until_ns;
    int count = 0;

    for (int i = 0; i < CROWD; i++) {
        if (crowd[i].is_in)
            continue;
        connect_to(&crowd[i].stream, PORT_NATS);
        say(&crowd[i].stream, AS_ALI "PING\r\n");
    }
    until_ns = clock_now_ns() + PATIENCE_NS;
    while (count < CROWD && clock_now_ns() < until_ns) {
        count = 0;
        for (int i = 0; i < CROWD; i++) {
            crowd[i].is_in = crowd[i].is_in || has_ponged(&crowd[i]);
            count += crowd[i].is_in;
        }
    }
    for (int i = 0; i < CROWD; i++) {
        if (!crowd[i].is_in)
            stream_close(&crowd[i].stream);
    }
    return count;
}

Test(logins, clients_that_reconnect_at_once_are_all_accepted, .timeout = TIMEOUT)
{
    static struct member crowd[CROWD];
    int attempts = 1;

    start_node_with_hash(SLOW_HASH);
    while (log_in_together(crowd) < CROWD)
        cr_assert_lt(++attempts, ATTEMPTS_MAX);
    for (int i = 0; i < CROWD; i++)
        stream_close(&crowd[i].stream);
    stop_node();
}
