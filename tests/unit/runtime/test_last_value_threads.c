/* The store of last values in a running node: its lock, its timer, and the node's memory budget. */
#include "node/features/values/store.h"
#include "tests/unit/runtime/running_node.h"

#include <sched.h>

#define MESSAGES_EACH 10000
#define MEMORY_BYTES 400000
#define LOGIN(user) "CONNECT {\"verbose\":false,\"user\":\"" user "\",\"pass\":\"x\"}\r\n"
#define ACCOUNT(name, rule)                                                                        \
    name " { users: [ {user: " name ", password: x} ], last_value: " rule " }\n"

static int subject_count;

TestSuite(last_value_threads, .fini = stop_node, .timeout = 300);

static void *publish_values(void *client)
{
    for (int i = 0; i < MESSAGES_EACH; i++) {
        char line[64];

        snprintf(line, sizeof line, "PUB p.%d %d\r\n%.*s\r\n", i % subject_count, i % 7 + 1,
                 i % 7 + 1, "a value");
        say(client, line);
    }
    say_and_wait(client, "");
    return NULL;
}

static void publish_on_both_workers(const char *first_login, const char *second_login, int subjects)
{
    struct stream clients[WORKERS];
    pthread_t other;

    subject_count = subjects;
    for (unsigned i = 0; i < WORKERS; i++) {
        dial(&clients[i]);
        say_and_wait(&clients[i], i == 0 ? first_login : second_login);
        move_client(i + 1, i);
    }
    pthread_create(&other, NULL, publish_values, &clients[1]);
    publish_values(&clients[0]);
    pthread_join(other, NULL);
    for (unsigned i = 0; i < WORKERS; i++)
        stream_close(&clients[i]);
}

static void add_figures(struct worker *worker, void *arg)
{
    const struct values *values = module_state(&worker->shard, values_slot);
    struct figures *sum = arg;

    for (struct store *store = values->stores; store != NULL; store = store->next) {
        account_lock_read(&store->lock);
        sum->values += store->figures.values;
        sum->bytes += store->figures.bytes;
        sum->evicted += store->figures.evicted;
        sum->refused += store->figures.refused;
        account_lock_read_end(&store->lock);
    }
    cr_expect_eq(sum->bytes, values->settings->stored_bytes);
}

/* It does not wake a worker while it waits. */
static struct figures await_bytes(uint64_t bytes_max)
{
    const struct values *values = module_state(&node.workers[0].shard, values_slot);
    struct figures sum = {0};

    while (values->settings->stored_bytes > bytes_max)
        sched_yield();
    run_on_worker(0, add_figures, &sum);
    return sum;
}

Test(last_value_threads, values_of_two_threads_expire_without_traffic)
{
    struct figures sum;

    start_node_with(
        "max_memory: 64gb\naccounts {" ACCOUNT("a", "{ subject: \"p.*\", max_age: 100ms }") "}");
    publish_on_both_workers(LOGIN("a"), LOGIN("a"), 2000);
    sum = await_bytes(0);
    cr_expect_eq(sum.evicted + sum.refused, 0);
    cr_expect_eq(node.broker.accounts.store_settings.memory_bytes, UINT64_C(64) << 30);
}

/* The runtime overwrites the budget in its own settings. */
static void set_small_budget(struct node *n, void *arg)
{
    static struct store_settings small = {.memory_bytes = MEMORY_BYTES};
    struct values *values = module_state(&n->workers[0].shard, values_slot);

    (void)arg;
    values->settings = &small;
}

Test(last_value_threads, stores_of_two_threads_share_the_memory_of_the_node)
{
    struct figures sum;

    start_node_with("accounts {" ACCOUNT("a", "\"p.*\"") ACCOUNT("b", "\"p.*\"") "}");
    run_with_workers_stopped(set_small_budget, NULL);
    publish_on_both_workers(LOGIN("a"), LOGIN("b"), MESSAGES_EACH);
    sum = await_bytes(MEMORY_BYTES / 4);
    cr_expect_eq(sum.values + sum.evicted, 2 * MESSAGES_EACH);
    cr_expect_gt(sum.bytes, MEMORY_BYTES / 8);
}
