/* Accounts that depend on each other although each has its own locks, in a running node. */
#include "lib/base/clock.h"
#include "tests/unit/runtime/running_node.h"

#define ROUNDS 2000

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
