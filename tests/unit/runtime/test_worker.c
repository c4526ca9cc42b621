/* Commands that other threads post to a worker, and messages that wait for one. */
#include "tests/unit/runtime/running_node.h"

#include "lib/base/clock.h"

#define COMMANDS 100

struct numbered_task {
    struct task task; /* first */
    unsigned number;
};

static unsigned done;
static bool is_in_order = true;
static sem_t all_done;

/* Takes longer than a worker runs tasks in one turn. */
static void run_slowly(struct task *task, struct shard *shard)
{
    uint64_t end_ns = clock_now_ns() + CLOCK_NS_PER_MS / 2;

    (void)shard;
    while (clock_now_ns() < end_ns)
        continue;
    is_in_order = is_in_order && ((struct numbered_task *)task)->number == done;
    if (++done == COMMANDS)
        sem_post(&all_done);
}

Test(worker, runs_all_commands_in_order_however_long_they_take, .timeout = 300)
{
    static struct numbered_task tasks[COMMANDS];

    sem_init(&all_done, 0, 0);
    start_node();
    for (unsigned i = 0; i < COMMANDS; i++) {
        tasks[i] = (struct numbered_task){.task.done = run_slowly, .number = i};
        worker_post(&node.workers[1], &tasks[i].task);
    }
    wait_until(&all_done);
    cr_expect(is_in_order);
    stop_node();
}

enum { LARGE_MESSAGES = 50, LARGE_BYTES = 65536 }; /* they fit into a ring */

static void do_nothing(struct worker *worker, void *arg)
{
    (void)worker, (void)arg;
}

/* Samples of the process's memory come too late for these: a publisher can send 100 MB between two. */
Test(worker, large_messages_count_as_memory_while_their_shard_is_blocked, .timeout = 300)
{
    static char message[LARGE_BYTES + 64];
    const uint64_t all_bytes = (uint64_t)LARGE_MESSAGES * LARGE_BYTES;
    uint64_t end_ns = clock_now_ns() + TIMEOUT_MS * CLOCK_NS_PER_MS;
    size_t len = (size_t)snprintf(message, 64, "PUB large %d\r\n", LARGE_BYTES);
    struct stream subscriber, publisher;

    memcpy(message + len + LARGE_BYTES, "\r\n", 2);
    start_node_with("max_memory: 64gb\n");
    join(&subscriber, "SUB large 1\r\n");
    join(&publisher, "");
    move_client(1, 1);
    move_client(2, 0);
    block_worker(1);
    for (unsigned i = 0; i < LARGE_MESSAGES; i++)
        say_bytes(&publisher, message, len + LARGE_BYTES + 2);
    while (atomic_load(&node.pressure.transit_bytes) < (int64_t)all_bytes &&
           clock_now_ns() < end_ns)
        run_on_worker(0, do_nothing, NULL);
    while (atomic_load(&node.pressure.block_bytes_peak) < all_bytes && clock_now_ns() < end_ns)
        run_on_worker(0, do_nothing, NULL);
    cr_expect_geq(atomic_load(&node.pressure.block_bytes_peak), all_bytes);
    unblock_worker();
    while (atomic_load(&node.pressure.transit_bytes) != 0 && clock_now_ns() < end_ns)
        run_on_worker(1, do_nothing, NULL);
    cr_expect_eq(atomic_load(&node.pressure.transit_bytes), 0, "they count only once");
    stream_close(&subscriber);
    stream_close(&publisher);
    stop_node();
}

static void ignore_cpu_limit(struct worker *worker, void *arg)
{
    (void)arg;
    worker->polling.cpu_limit_milli = 1000;
    worker->polling.cpu_limit_due_ns = UINT64_MAX;
}

static void note_polling(struct worker *worker, void *has_polled)
{
    *(bool *)has_polled = worker->polling.begun_ns != 0 || worker->polling.spent_ns != 0;
}

/* The first request always begins a poll, however busy the machine is. */
static bool polls_after_a_request(const char *config)
{
    struct stream client;
    bool has_polled = false;

    start_node_with(config);
    run_on_worker(0, ignore_cpu_limit, NULL);
    join(&client, "SUB a 1\r\n");
    move_client(1, 0);
    say_and_wait(&client, "PUB a reply 0\r\n\r\n");
    say_and_wait(&client, ""); /* the turn of the request has ended */
    run_on_worker(0, note_polling, &has_polled);
    stream_close(&client);
    stop_node();
    return has_polled;
}

Test(worker, polls_after_a_request_by_default, .timeout = 300)
{
    cr_expect(polls_after_a_request(""));
}

Test(worker, does_not_poll_with_no_polling, .timeout = 300)
{
    cr_expect_not(polls_after_a_request("no_polling: true\n"));
}
