#include "lib/net/acceptor.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#define PEERS 200 /* more than the acceptor accepts in one turn */
#define TURNS_MAX 1000
#define DESCRIPTORS 64

static struct ev_loop *loop;
static struct acceptor acceptor;
static int accepted[PEERS];
static int accepted_count;

static void open_loop(void)
{
    loop = ev_loop_new(EVFLAG_AUTO);
    cr_assert_not_null(loop);
    log_open(&(struct log_options){.level = LOG_ERROR, .path = "/dev/null"});
}

static void close_all(void)
{
    acceptor_close(&acceptor);
    for (int i = 0; i < accepted_count; i++)
        close(accepted[i]);
    ev_loop_destroy(loop);
}

TestSuite(acceptor, .init = open_loop, .fini = close_all, .timeout = 300);

static void record_connection(void *arg, const struct listener_accepted *connection)
{
    cr_expect_eq(arg, (void *)&acceptor);
    cr_expect_str_eq(connection->peer.ip, "127.0.0.1");
    cr_assert_lt(accepted_count, PEERS);
    accepted[accepted_count++] = connection->fd;
}

static void serve(void)
{
    cr_assert(acceptor_open(&acceptor, loop, "127.0.0.1", 0, "tests"));
    acceptor_serve(&acceptor, record_connection, &acceptor);
}

/* Returns a connection, or -1 if it is refused. */
static int try_to_dial(void)
{
    struct sockaddr_in in = {.sin_family = AF_INET,
                             .sin_port = htons((uint16_t)listener_port(acceptor.listener))};
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    in.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    cr_assert_geq(fd, 0);
    if (connect(fd, (struct sockaddr *)&in, sizeof in) == 0)
        return fd;
    cr_assert_eq(errno, ECONNREFUSED);
    close(fd);
    return -1;
}

static int dial(void)
{
    int fd = try_to_dial();

    cr_assert_geq(fd, 0);
    return fd;
}

static void expect_to_accept(void)
{
    int before = accepted_count;
    int peer = dial();

    ev_run(loop, EVRUN_ONCE);
    cr_assert_eq(accepted_count, before + 1);
    close(peer);
}

/* The system has chosen the port, so Linux releases it when the socket stops listening. */
Test(acceptor, suspended_port_refuses_connections_and_keeps_its_number)
{
    serve();
    for (int i = 0; i < 3; i++) {
        acceptor_suspend(&acceptor);
        acceptor_suspend(&acceptor);
        cr_expect_eq(try_to_dial(), -1);
        cr_expect_eq(ev_run(loop, EVRUN_NOWAIT), 0, "the loop must not watch the socket");
        cr_assert(acceptor_resume(&acceptor));
        cr_assert(acceptor_resume(&acceptor));
        expect_to_accept();
    }
}

Test(acceptor, port_with_open_connections_can_be_suspended_and_stays_reserved)
{
    struct net_error error;
    int peer;

    serve();
    peer = dial();
    ev_run(loop, EVRUN_ONCE);
    acceptor_suspend(&acceptor);
    cr_expect_eq(try_to_dial(), -1);
    cr_expect_null(listener_open("127.0.0.1", (int)listener_port(acceptor.listener), &error));
    cr_expect_eq(write(peer, "x", 1), 1);
    cr_expect_eq(read(accepted[0], &(char){0}, 1), 1);
    cr_assert(acceptor_resume(&acceptor));
    expect_to_accept();
    close(peer);
}

Test(acceptor, suspended_port_can_be_closed)
{
    serve();
    acceptor_suspend(&acceptor);
    acceptor_close(&acceptor);
    cr_expect(acceptor_resume(&acceptor));
    cr_expect_eq(ev_run(loop, EVRUN_NOWAIT), 0);
}

Test(acceptor, passes_every_connection_to_the_callback)
{
    int peers[PEERS];

    serve();
    for (int i = 0; i < PEERS; i++)
        peers[i] = dial();
    for (int turn = 0; accepted_count < PEERS && turn < TURNS_MAX; turn++)
        ev_run(loop, EVRUN_ONCE);
    cr_expect_eq(accepted_count, PEERS);
    for (int i = 0; i < PEERS; i++)
        close(peers[i]);
}

Test(acceptor, accepts_a_limited_number_in_each_turn)
{
    int peers[PEERS];

    serve();
    for (int i = 0; i < PEERS; i++)
        peers[i] = dial();
    ev_run(loop, EVRUN_ONCE);
    cr_expect_gt(accepted_count, 0);
    cr_expect_lt(accepted_count, PEERS);
    for (int i = 0; i < PEERS; i++)
        close(peers[i]);
}

static void open_slowly(void *arg, const struct listener_accepted *connection)
{
    uint64_t end_ns = clock_now_ns() + CLOCK_NS_PER_MS;

    record_connection(arg, connection);
    while (clock_now_ns() < end_ns)
        continue;
}

/* Otherwise many new connections would delay those that exist. */
Test(acceptor, accepts_only_one_in_a_turn_if_that_takes_long)
{
    int peers[] = {0, 0, 0};

    cr_assert(acceptor_open(&acceptor, loop, "127.0.0.1", 0, "tests"));
    acceptor_serve(&acceptor, open_slowly, &acceptor);
    for (int i = 0; i < 3; i++)
        peers[i] = dial();
    ev_run(loop, EVRUN_ONCE);
    cr_expect_eq(accepted_count, 1);
    for (int i = 0; i < 3; i++)
        close(peers[i]);
}

Test(acceptor, closed_acceptor_lets_the_loop_end)
{
    serve();
    acceptor_close(&acceptor);
    ev_run(loop, 0);
    acceptor_close(&acceptor);
}

Test(acceptor, can_be_closed_without_accepting)
{
    cr_assert(acceptor_open(&acceptor, loop, "127.0.0.1", 0, "tests"));
    acceptor_close(&acceptor);
    cr_expect_null(acceptor.listener);
}

Test(acceptor, open_fails_if_the_port_is_in_use)
{
    struct acceptor second;

    serve();
    cr_expect_not(
        acceptor_open(&second, loop, "127.0.0.1", (int)listener_port(acceptor.listener), "tests"));
}

/* While every descriptor is in use, the acceptor closes new connections with the help of its reserve. */
Test(acceptor, continues_after_running_out_of_descriptors)
{
    struct rlimit few = {.rlim_cur = DESCRIPTORS, .rlim_max = DESCRIPTORS};
    int taken[DESCRIPTORS];
    int count = 0;
    int early;
    int late;
    char byte;

    serve();
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &few), 0);
    early = dial();
    while (count < DESCRIPTORS && (taken[count] = dup(0)) >= 0)
        count++;
    ev_run(loop, EVRUN_ONCE);
    cr_expect_eq(accepted_count, 0);
    cr_expect_leq(read(early, &byte, 1), 0);

    for (int i = 0; i < count; i++)
        close(taken[i]);
    late = dial();
    for (int turn = 0; accepted_count == 0 && turn < TURNS_MAX; turn++)
        ev_run(loop, EVRUN_ONCE);
    cr_expect_eq(accepted_count, 1);
    close(early);
    close(late);
}

/* If the limit is below the number of open descriptors, the reserve does not help. */
Test(acceptor, pauses_each_time_accepting_fails)
{
    struct rlimit none = {.rlim_cur = 0, .rlim_max = DESCRIPTORS};
    struct rlimit few = {.rlim_cur = DESCRIPTORS, .rlim_max = DESCRIPTORS};
    double pauses[3];
    int peer;

    serve();
    peer = dial();
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &none), 0);
    for (int i = 0; i < 3; i++) {
        while (!ev_is_active(&acceptor.again))
            ev_run(loop, EVRUN_ONCE);
        pauses[i] = ev_timer_remaining(loop, &acceptor.again);
        while (ev_is_active(&acceptor.again))
            ev_run(loop, EVRUN_ONCE);
    }
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &few), 0); /* the test itself needs some */
    for (int i = 0; i < 3; i++)
        cr_expect_gt(pauses[i], 0.05, "paused for %g s", pauses[i]);
    close(peer);
}

Test(acceptor, reserves_an_eighth_of_a_small_descriptor_limit)
{
    struct rlimit few = {.rlim_cur = DESCRIPTORS, .rlim_max = DESCRIPTORS};
    int taken[DESCRIPTORS];
    int count = 0;
    int early;
    int late;
    char byte;

    serve();
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &few), 0);
    acceptor_reserve_files(&acceptor);
    early = dial();
    late = dial();
    while ((taken[count] = dup(0)) < DESCRIPTORS - DESCRIPTORS / 8 - 2)
        count++;
    for (int turn = 0; turn < 10; turn++)
        ev_run(loop, EVRUN_NOWAIT);
    cr_expect_eq(accepted_count, 1);
    cr_expect_leq(read(late, &byte, 1), 0, "the connection took a reserved descriptor");
    cr_expect(acceptor_is_out_of_files(&acceptor, 0));
    for (int i = 0; i <= count; i++)
        close(taken[i]);
    cr_expect_not(acceptor_is_out_of_files(&acceptor, 0));
    cr_expect(acceptor_is_out_of_files(&acceptor, 3600 * CLOCK_NS_PER_SEC));
    close(early);
    close(late);
}
