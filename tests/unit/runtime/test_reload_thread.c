/* Reloads of a running node. The tests hold the thread that reads the configuration, so nothing depends on speed. */
#include "node/runtime/reload.h"
#include "tests/unit/runtime/running_node.h"

#define USERS                                                                                      \
    "no_auth_user: guest, system_account: SYS\n"                                                   \
    "accounts { A { users: [ { user: guest, password: x } ] }, SYS { users: [ { user: admin, "     \
    "password: x } ] } }\n"

static struct settings_program program;
static char path[] = "/tmp/natter-reload-XXXXXX";
static sem_t is_reading;
static sem_t may_read;
static struct stream admin;
static struct stream subscriber;
static struct stream publisher;

/* Runs when the files have been read, and before the accounts are built. */
static void check_when_allowed(struct reading *reading, const struct options *options)
{
    sem_post(&is_reading);
    wait_until(&may_read);
    node_program()->check(reading, options);
}

static void write_config(const char *more)
{
    FILE *file = fopen(path, "w");

    cr_assert_not_null(file);
    fprintf(file, USERS "%s\n", more);
    fclose(file);
}

static void begin_reloads(struct worker *, void *)
{
    node.settings = settings;
    reload_begin(&node);
}

static void start_with(const char *more)
{
    char config[1000];

    sem_init(&is_reading, 0, 0);
    sem_init(&may_read, 0, 0);
    close(mkstemp(path));
    write_config(more);
    snprintf(config, sizeof config, USERS "%s\n", more);
    start_node_with(config);
    program = *node_program();
    program.check = check_when_allowed;
    settings->program = &program;
    settings->command_line.config_path = path;
    settings->command_line.assignment_count = 0; /* they point into the stack of read_config() */
    run_on_worker(0, begin_reloads, nullptr);
    dial(&admin);
    say_and_wait(
        &admin,
        "CONNECT {\"verbose\":false,\"user\":\"admin\",\"pass\":\"x\"}\r\nSUB reply.* 1\r\n");
    join(&subscriber, "SUB news 1\r\n");
    join(&publisher, "");
}

static void stop(void)
{
    run_on_worker(0, stop_worker_loop, nullptr);
    pthread_join(runner, nullptr);
    node_fini(&node);
    settings_free(node.settings);
    stream_close(&admin);
    stream_close(&subscriber);
    stream_close(&publisher);
    unlink(path);
}

static void ask(const char *what, const char *reply)
{
    char line[200];

    snprintf(line, sizeof line, "PUB $SYS.REQ.SERVER.%s.%s reply.%s 0\r\n\r\n",
             node.broker.server_id, what, reply);
    say(&admin, line);
}

/* Returns the admin's next message. */
static const char *next_answer(void)
{
    static char text[8192];
    size_t len = 0;

    for (int lines = 0; lines < 2; lines += text[len++] == '\n')
        read_some(&admin, text + len, 1);
    text[len] = '\0';
    return text;
}

static void expect_answer(const char *begin, bool is_error)
{
    const char *text = next_answer();

    cr_assert_eq(strncmp(text, begin, strlen(begin)), 0, "%s", text);
    cr_expect_eq(strstr(text, "\"error\"") != nullptr, is_error, "%s", text);
}

static void read_max_payload(struct worker *worker, void *max_payload)
{
    *(int64_t *)max_payload = worker->shard.options->max_payload;
}

static int64_t max_payload(void)
{
    int64_t bytes;

    run_on_worker(1, read_max_payload, &bytes);
    return bytes;
}

Test(reload_thread, node_delivers_and_answers_while_it_reads_its_configuration)
{
    start_with("max_payload: 1000");
    write_config("max_payload: 2000");
    ask("RELOAD", "reload");
    wait_until(&is_reading);
    say(&publisher, "PUB news 2\r\nhi\r\n");
    read_until(&subscriber, "MSG news 1 2\r\nhi\r\n");
    ask("IDZ", "id");
    expect_answer("MSG reply.id ", false);
    cr_expect_eq(max_payload(), 1000);
    sem_post(&may_read);
    expect_answer("MSG reply.reload ", false);
    cr_expect_eq(max_payload(), 2000);
    stop();
}

Test(reload_thread, requests_during_a_reload_share_the_next_one)
{
    start_with("max_payload: 1000");
    write_config("max_payload: 2000");
    ask("RELOAD", "first");
    wait_until(&is_reading);
    write_config("max_payload: 3000");
    ask("RELOAD", "second");
    ask("RELOAD", "third");
    ask("IDZ", "id");
    expect_answer("MSG reply.id ", false);
    sem_post(&may_read);
    expect_answer("MSG reply.first ", false);
    cr_expect_eq(max_payload(), 2000);
    sem_post(&may_read);
    expect_answer("MSG reply.second ", false);
    expect_answer("MSG reply.third ", false);
    cr_expect_eq(max_payload(), 3000);
    stop();
}

Test(reload_thread, request_gets_the_refusal_of_an_invalid_file)
{
    start_with("max_payload: 1000");
    write_config("max_payload: many");
    ask("RELOAD", "reload");
    expect_answer("MSG reply.reload ", true);
    cr_expect_eq(max_payload(), 1000);
    stop();
}

Test(reload_thread, change_of_a_watched_file_during_a_reload_is_not_missed, .timeout = 300)
{
    start_with("max_payload: 1000, reload_on_change: true");
    write_config("max_payload: 20000, reload_on_change: true");
    wait_until(&is_reading);
    write_config("max_payload: 300000, reload_on_change: true");
    sem_post(&may_read);
    wait_until(&is_reading);
    cr_expect_eq(max_payload(), 20000);
    sem_post(&may_read);
    while (max_payload() != 300000)
        sched_yield();
    stop();
}

static void leave(struct worker *, void *)
{
    node_leave(&node);
}

Test(reload_thread, node_closes_its_clients_without_waiting_for_a_reload)
{
    char byte;
    struct iovec piece = {.iov_base = &byte, .iov_len = 1};
    ssize_t n;

    start_with("max_payload: 1000");
    write_config("max_payload: 2000");
    ask("RELOAD", "reload");
    wait_until(&is_reading);
    run_on_worker(0, leave, nullptr);
    while ((n = stream_read(&subscriber, &piece, 1)) > 0 || n == STREAM_AGAIN)
        wait_for_socket(&subscriber, POLLIN);
    stream_close(&admin);
    stream_close(&subscriber);
    stream_close(&publisher);
    pthread_join(runner, nullptr);
    sem_post(&may_read);
    node_fini(&node);
    cr_expect_eq(node.settings, settings, "what was read is discarded");
    settings_free(settings);
    unlink(path);
}
