/* The event loop of a lookup daemon. */
#include "lib/base/cgroup.h"
#include "lookupd/server/server.h"
#include "lookupd/server/settings_table.h"
#include "tests/unit/settings/operator.h"

#include <arpa/inet.h>
#include <sys/socket.h>
#include <unistd.h>

#define OFTEN_SECONDS 0.05
#define LIMIT_SECONDS 60.0

#define FLOOD 3500 /* subjects: some milliseconds of work, but one read */

static void begin(void)
{
    settings_fixture_init(&lookupd_program);
}

TestSuite(lookupd_server, .init = begin, .fini = settings_fixture_fini, .timeout = 300);

static void stop_when_moves_are_due(struct ev_loop *loop, ev_timer *timer, int events)
{
    const struct server *server = timer->data;

    (void)events;
    if (server->moves_due_ns != 0)
        ev_break(loop, EVBREAK_ALL);
}

static void give_up(struct ev_loop *loop, ev_timer *timer, int events)
{
    (void)timer;
    (void)events;
    ev_break(loop, EVBREAK_ALL);
}

Test(lookupd_server, clients_are_moved_however_busy_the_loop_is)
{
    const struct options *options = config("listen: \"127.0.0.1:-1\"\nhttp { port: 0 }\n");
    struct ev_loop *loop = ev_loop_new(0);
    struct server server;
    ev_timer often;
    ev_timer limit;

    cr_assert_not_null(options, "%s", err_text);
    cr_assert(server_open(&server, loop, options));
    ev_timer_init(&often, stop_when_moves_are_due, OFTEN_SECONDS, OFTEN_SECONDS);
    often.data = &server;
    ev_timer_start(loop, &often);
    ev_timer_init(&limit, give_up, LIMIT_SECONDS, 0.);
    ev_timer_start(loop, &limit);
    ev_run(loop, 0);
    cr_expect_neq(server.moves_due_ns, 0);
    ev_timer_stop(loop, &often);
    ev_timer_stop(loop, &limit);
    server_close(&server);
    ev_loop_destroy(loop);
}

static int connect_to(unsigned port)
{
    struct sockaddr_in in = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    in.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    cr_assert_eq(connect(fd, (struct sockaddr *)&in, sizeof in), 0);
    return fd;
}

/* Registers as a node with this many subjects. */
static void announce_subjects(int fd, uint32_t count)
{
    struct buffer text;

    buffer_init(&text, SIZE_MAX);
    buffer_put_str(&text, "CONNECT {\"name\":\"a\",\"cluster\":\"shop\"}\r\n"
                          "INFO {\"server_id\":\"a\",\"cluster\":\"shop\"}\r\n");
    for (uint32_t i = 0; i < count; i++)
        buffer_printf(&text, "RS+ A %u.*.b\r\n", i);
    cr_assert_eq(send(fd, text.data, text.len, 0), (ssize_t)text.len);
    buffer_fini(&text);
}

/* Otherwise a client that subscribes very often would delay all others, through its node. */
Test(lookupd_server, flood_of_subjects_takes_several_turns)
{
    const struct options *options = config("listen: \"127.0.0.1:-1\"\nhttp { port: 0 }\n");
    struct ev_loop *loop = ev_loop_new(0);
    struct server server;
    const struct table *subjects = &server.registry.subjects.by_name;
    uint32_t most = 0;
    int fd;

    cr_assert_not_null(options, "%s", err_text);
    cr_assert(server_open(&server, loop, options));
    fd = connect_to(routes_port(&server.routes));
    announce_subjects(fd, FLOOD);
    while (table_count(subjects) < FLOOD) {
        uint32_t before = table_count(subjects);

        ev_run(loop, EVRUN_ONCE);
        most = table_count(subjects) - before > most ? table_count(subjects) - before : most;
    }
    cr_expect_lt(most, FLOOD);
    close(fd);
    server_close(&server);
    ev_loop_destroy(loop);
}

/* The rest is for connections, answers and events. */
Test(lookupd_server, subjects_take_a_third_of_max_memory)
{
    const struct options *options =
        config("listen: \"127.0.0.1:-1\"\nhttp { port: 0 }\nmax_memory: 96mb\n");
    struct ev_loop *loop = ev_loop_new(0);
    struct server server;

    cr_assert_not_null(options, "%s", err_text);
    cr_assert(server_open(&server, loop, options));
    cr_expect_eq(server.registry.options->max_subject_bytes, 32 << 20);
    server_close(&server);
    ev_loop_destroy(loop);
}

/* This test may run in a control group with a limit. */
Test(lookupd_server, subjects_take_a_quarter_of_the_memory_limit_by_default)
{
    const struct options *options = config("listen: \"127.0.0.1:-1\"\nhttp { port: 0 }\n");
    uint64_t limit = cgroup_memory_limit_bytes(&system_dirs_usual);
    struct ev_loop *loop = ev_loop_new(0);
    struct server server;

    cr_assert_not_null(options, "%s", err_text);
    cr_assert(server_open(&server, loop, options));
    cr_expect_leq(server.registry.options->max_subject_bytes, limit / 4 + 2);
    cr_expect_geq(server.registry.options->max_subject_bytes, limit / 4);
    server_close(&server);
    ev_loop_destroy(loop);
}
