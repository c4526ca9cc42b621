/* Accounts that depend on each other although each has its own locks, in a running node. */
#include "lib/base/clock.h"
#include "tests/unit/runtime/running_node.h"

#define ROUNDS 2000
#define VALUES 10000
#define MEMORY_BYTES 400000

TestSuite(account_threads, .timeout = 300);

static _Atomic bool is_done;

static void join_as(struct stream *client, const char *login)
{
    dial(client);
    say_and_wait(client, login);
}

/* Unlike read_until(), it skips any amount of other input. */
static void await_text(struct stream *client, const char *text)
{
    char heard[4096];
    size_t len = 0;

    while (memmem(heard, len, text, strlen(text)) == NULL) {
        size_t kept = len < strlen(text) ? len : strlen(text);

        memmove(heard, heard + len - kept, kept);
        len = kept + read_some(client, heard + kept, sizeof heard - kept);
    }
}

/* Each subject needs a new plan. */
static void *publish_until_done(void *publisher)
{
    for (unsigned i = 0; !is_done; i++) {
        char line[64];

        snprintf(line, sizeof line, "PUB news.%u 0\r\n\r\n", i);
        say(publisher, line);
        if (i % 500 == 0)
            say_and_wait(publisher, "");
    }
    return NULL;
}

#define LOGIN(user) "CONNECT {\"verbose\":false,\"user\":\"" user "\",\"pass\":\"x\"}\r\n"

/* Plans in C read the subscriptions in B and A, and the client. */
Test(account_threads, importer_changes_while_another_shard_plans_at_the_end_of_its_chain)
{
    struct stream subscriber, publisher;
    pthread_t thread;

    start_node_with("accounts {\n"
                    "  A { users: [ {user: a, password: x} ]\n"
                    "      imports: [ {stream: {account: B, subject: \"b.>\"}, prefix: a} ] }\n"
                    "  B { exports: [ {stream: \"b.>\"} ]\n"
                    "      imports: [ {stream: {account: C, subject: \"news.>\"}, prefix: b} ] }\n"
                    "  C { users: [ {user: c, password: x} ], exports: [ {stream: \"news.>\"} ] }\n"
                    "}\n");
    join_as(&subscriber, LOGIN("a"));
    join_as(&publisher, LOGIN("c"));
    move_client(1, 1);
    move_client(2, 0);
    pthread_create(&thread, NULL, publish_until_done, &publisher);
    for (int i = 0; i < ROUNDS; i++)
        say(&subscriber, "SUB a.b.news.* 1\r\n" LOGIN("a") "UNSUB 1\r\n");
    say(&subscriber, "SUB a.b.news.* last\r\nUNSUB last 1\r\n");
    await_text(&subscriber, " last 0\r\n");
    is_done = true;
    pthread_join(thread, NULL);
    stream_close(&subscriber);
    stream_close(&publisher);
    stop_node();
}

static bool check_value(void *arg, const struct last_value *value)
{
    *(bool *)arg &= bytes_equal(value->payload, value->subject);
    return true;
}

static void *put_and_get(void *account)
{
    bool is_intact = true;

    shared_locks_use_slot(&node.locks.callbacks, ((struct account *)account)->index);
    for (int i = 0; i < VALUES; i++) {
        char text[20];
        struct bytes subject = bytes_of(text, (size_t)snprintf(text, sizeof text, "p.%d", i));
        struct last_value_change change = {.now_ns = clock_now_ns(), .raise = 1};

        last_values_put(account, &(struct last_value){.subject = subject, .payload = subject},
                        &change);
        last_values_get(account, subject, change.now_ns, check_value, &is_intact);
    }
    return is_intact ? account : NULL;
}

Test(account_threads, stores_of_two_threads_share_the_memory_of_the_node)
{
    struct settings *config = read_config("accounts { A { last_value: [ \"p.*\" ] }\n"
                                          "           B { last_value: [ \"p.*\" ] } }\n");
    struct last_values *all = &node.broker.accounts.last_values;
    struct last_value_stats stats = {0};
    struct account *accounts[2];
    pthread_t thread;
    void *result;

    shared_locks_init(&node.locks);
    cr_assert(broker_init(&node.broker, config->options, &node.locks.callbacks));
    cr_assert(
        accounts_configure(&node.broker.accounts, ((const struct options *)config->options)->auth));
    last_values_set_memory(all, MEMORY_BYTES, false);
    accounts[0] = broker_account(&node.broker, bytes_of_str("A"));
    accounts[1] = broker_account(&node.broker, bytes_of_str("B"));
    pthread_create(&thread, NULL, put_and_get, accounts[1]);
    cr_expect_not_null(put_and_get(accounts[0]));
    pthread_join(thread, &result);
    cr_expect_not_null(result);
    for (int i = 0; i < 2; i++) {
        last_values_check(accounts[i]);
        last_values_add_stats(accounts[i], &stats);
    }
    cr_expect_eq(stats.refused, 0);
    cr_expect_eq(stats.values + stats.evicted, 2 * VALUES);
    cr_expect_eq(stats.bytes, all->bytes);
    cr_expect_lt(stats.bytes, MEMORY_BYTES / 2 + 1000);
    shared_locks_use_slot(NULL, 0);
    broker_fini(&node.broker);
    settings_free(config);
}
