#include "lib/net/dialler.h"
#include "lib/net/listener.h"

#include <ares.h>
#include <criterion/criterion.h>
#include <dirent.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#define DEADLINE_MS 10000
#define TIMEOUT_SECONDS 10.0 /* a limit that the test should not reach */

static struct ev_loop *loop;
static struct resolver *resolver;

FILE *__real_fopen(const char *path, const char *mode);
FILE *__wrap_fopen(const char *path, const char *mode);

FILE *__wrap_fopen(const char *path, const char *mode)
{
    static char hosts[] = "127.0.0.1 three\n127.0.0.2 three\n127.0.0.3 three\n";

    return strcmp(path, "/etc/hosts") == 0 ? fmemopen(hosts, strlen(hosts), "r")
                                           : __real_fopen(path, mode);
}

void __wrap_ares_getaddrinfo(ares_channel channel, const char *host, const char *service,
                             const struct ares_addrinfo_hints *hints, ares_addrinfo_callback done,
                             void *arg);

/* No other name exists. */
void __wrap_ares_getaddrinfo(ares_channel channel, const char *host, const char *service,
                             const struct ares_addrinfo_hints *hints, ares_addrinfo_callback done,
                             void *arg)
{
    (void)channel;
    (void)host;
    (void)service;
    (void)hints;
    done(arg, ARES_ENOTFOUND, 0, NULL);
}

static void set_up(void)
{
    loop = ev_loop_new(EVFLAG_AUTO);
    cr_assert_not_null(loop);
    resolver = resolver_new(loop);
    cr_assert_not_null(resolver);
    ev_unref(loop); /* ev_run() returns when no dialler is connecting */
}

static void tear_down(void)
{
    ev_ref(loop);
    resolver_free(resolver);
    ev_loop_destroy(loop);
}

TestSuite(dialler, .init = set_up, .fini = tear_down);

/* The calls of the callback. */
struct outcome {
    int calls;
    struct dialler_result result;
};

static void record_result(void *arg, const struct dialler_result *result)
{
    struct outcome *outcome = arg;

    outcome->calls++;
    outcome->result = *result;
}

static struct address_ip address_of(const char *ip, unsigned port)
{
    struct address_ip address = {.port = (uint16_t)port};

    cr_assert_lt(strlen(ip), sizeof address.ip);
    memcpy(address.ip, ip, strlen(ip) + 1);
    return address;
}

static struct dialler_request request_for(const struct address_ip *peer, double timeout_seconds)
{
    return (struct dialler_request){.loop = loop,
                                    .resolver = resolver,
                                    .host = peer->ip,
                                    .port = peer->port,
                                    .timeout_ns = (uint64_t)(timeout_seconds * 1e9)};
}

static void start(struct dialler *dialler, const struct address_ip *peer, double timeout_seconds,
                  dialler_done_fn *done, void *arg)
{
    struct dialler_request request = request_for(peer, timeout_seconds);

    request.done = done;
    request.arg = arg;
    dialler_start(dialler, &request);
}

static struct dialler_result dial_with(struct dialler_request request)
{
    struct dialler dialler = {0};
    struct outcome outcome = {0};

    request.done = record_result;
    request.arg = &outcome;
    dialler_start(&dialler, &request);
    cr_expect_eq(outcome.calls, 0, "dialler_start() called back");
    cr_expect(dialler_is_active(&dialler));
    ev_ref(loop);
    while (dialler_is_active(&dialler))
        ev_run(loop, EVRUN_ONCE);
    ev_unref(loop);
    ev_run(loop, 0); /* returns at once: no watcher is left */
    cr_assert_eq(outcome.calls, 1);
    return outcome.result;
}

static struct dialler_result dial(const struct address_ip *peer, double timeout_seconds)
{
    return dial_with(request_for(peer, timeout_seconds));
}

static struct listener *listen_on(const char *host)
{
    struct net_error error = {.text = ""};
    struct listener *listener = listener_open(host, 0, &error);

    cr_assert_not_null(listener, "%s", error.text);
    return listener;
}

static struct listener_accepted accept_soon(struct listener *listener)
{
    struct pollfd waiting = {.fd = listener_fd(listener, 0), .events = POLLIN};
    struct listener_accepted accepted = {.fd = -1};

    cr_assert_eq(poll(&waiting, 1, DEADLINE_MS), 1, "no connection came");
    cr_assert_eq(listener_accept(listener, 0, &accepted), LISTENER_ACCEPTED);
    return accepted;
}

/* Binds a local port without listening on it, so that no other program can listen there. */
static int bind_only(struct sockaddr_in *out)
{
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    socklen_t len = sizeof *out;

    *out = (struct sockaddr_in){.sin_family = AF_INET};
    out->sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    cr_assert_eq(bind(fd, (struct sockaddr *)out, sizeof *out), 0);
    cr_assert_eq(getsockname(fd, (struct sockaddr *)out, &len), 0);
    return fd;
}

/* A listener with a full backlog: the kernel does not answer further attempts. */
#define SILENT_FILL 4

struct silent_peer {
    int listening;
    int filling[SILENT_FILL];
    struct address_ip address;
};

static void make_silent(struct silent_peer *peer)
{
    struct sockaddr_in in;

    peer->listening = bind_only(&in);
    cr_assert_eq(listen(peer->listening, 0), 0);
    for (int i = 0; i < SILENT_FILL; i++) {
        struct pollfd first = {.events = POLLOUT};

        peer->filling[i] = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
        (void)connect(peer->filling[i], (struct sockaddr *)&in, sizeof in);
        first.fd = peer->filling[i];
        cr_assert(i > 0 || poll(&first, 1, DEADLINE_MS) == 1);
    }
    address_of_socket((struct sockaddr *)&in, &peer->address);
}

static void close_silent(struct silent_peer *peer)
{
    for (int i = 0; i < SILENT_FILL; i++)
        close(peer->filling[i]);
    close(peer->listening);
}

static int open_descriptors(void)
{
    DIR *folder = opendir("/proc/self/fd");
    int count = 0;

    cr_assert_not_null(folder);
    while (readdir(folder) != NULL)
        count++;
    closedir(folder);
    return count;
}

Test(dialler, connected_socket_is_ready_for_use)
{
    struct listener *listener = listen_on("127.0.0.1");
    struct address_ip target = address_of("127.0.0.1", listener_port(listener));
    struct dialler_result result = dial(&target, TIMEOUT_SECONDS);
    struct listener_accepted accepted;
    struct sockaddr_in self;
    socklen_t len = sizeof self;
    int no_delay = 0;
    socklen_t no_delay_len = sizeof no_delay;

    cr_assert_geq(result.fd, 0, "%s", result.error.text);
    accepted = accept_soon(listener);
    cr_expect(fcntl(result.fd, F_GETFL) & O_NONBLOCK);
    cr_expect(fcntl(result.fd, F_GETFD) & FD_CLOEXEC);
    getsockopt(result.fd, IPPROTO_TCP, TCP_NODELAY, &no_delay, &no_delay_len);
    cr_expect_neq(no_delay, 0);
    cr_expect_str_eq(result.peer.ip, "127.0.0.1");
    cr_expect_eq(result.peer.port, listener_port(listener));
    cr_assert_eq(getsockname(result.fd, (struct sockaddr *)&self, &len), 0);
    cr_expect_eq(accepted.peer.port, ntohs(self.sin_port));
    close(accepted.fd);
    close(result.fd);
    listener_close(listener);
}

Test(dialler, connects_to_ipv6)
{
    struct net_error error;
    struct listener *listener = listener_open("::1", 0, &error);
    struct address_ip target;
    struct dialler_result result;

    if (listener == NULL)
        cr_skip_test("this machine has no IPv6: %s", error.text);
    target = address_of("::1", listener_port(listener));
    result = dial(&target, TIMEOUT_SECONDS);
    cr_assert_geq(result.fd, 0, "%s", result.error.text);
    cr_expect_str_eq(result.peer.ip, "::1");
    close(result.fd);
    listener_close(listener);
}

Test(dialler, reports_that_nothing_listens)
{
    struct sockaddr_in in;
    struct address_ip target;
    struct dialler_result result;
    int taken = bind_only(&in);
    int before = open_descriptors();

    address_of_socket((struct sockaddr *)&in, &target);
    result = dial(&target, TIMEOUT_SECONDS);
    cr_expect_eq(result.fd, -1);
    cr_expect_eq(result.peer.port, target.port);
    cr_expect_not_null(strstr(result.error.text, "nothing listens on 127.0.0.1:"), "%s",
                       result.error.text);
    cr_expect_eq(open_descriptors(), before);
    close(taken);
}

Test(dialler, stops_after_the_timeout)
{
    struct silent_peer peer;
    struct dialler_result result;
    int before;

    make_silent(&peer);
    before = open_descriptors();
    result = dial(&peer.address, 0.05);
    cr_expect_eq(result.fd, -1);
    cr_expect_not_null(strstr(result.error.text, "did not answer in time"), "%s",
                       result.error.text);
    cr_expect_eq(open_descriptors(), before);
    close_silent(&peer);
}

Test(dialler, timeout_starts_at_the_call_even_in_a_long_turn)
{
    struct silent_peer peer;
    struct dialler_result result;
    double begin;

    make_silent(&peer);
    ev_now_update(loop);
    begin = ev_time();
    while (ev_time() < begin + 0.2)
        poll(NULL, 0, 10);
    begin = ev_time();
    result = dial(&peer.address, 0.2);
    cr_expect_eq(result.fd, -1);
    cr_expect_geq(ev_time() - begin, 0.19);
    close_silent(&peer);
}

/* The connection is established when the loop looks, but its deadline has passed too. */
Test(dialler, slow_loop_does_not_count_as_a_timeout)
{
    struct listener *listener = listen_on("127.0.0.1");
    struct address_ip target = address_of("127.0.0.1", listener_port(listener));
    struct dialler dialler = {0};
    struct outcome outcome = {0};
    double begin;

    start(&dialler, &target, 0.001, record_result, &outcome);
    close(accept_soon(listener).fd);
    begin = ev_time();
    while (ev_time() < begin + 0.005)
        poll(NULL, 0, 5);
    ev_run(loop, 0);
    cr_assert_eq(outcome.calls, 1);
    cr_assert_geq(outcome.result.fd, 0, "%s", outcome.result.error.text);
    close(outcome.result.fd);
    listener_close(listener);
}

Test(dialler, reports_invalid_addresses)
{
    const struct address_ip peers[] = {address_of("example.org", 4222), address_of("", 4222),
                                       address_of("127.0.0.1", 0), address_of("[::1]", 4222)};

    for (size_t i = 0; i < sizeof peers / sizeof *peers; i++) {
        struct dialler_result result = dial(&peers[i], TIMEOUT_SECONDS);
        bool is_unknown = peers[i].port != 0;

        cr_expect_eq(result.fd, -1);
        cr_expect_not_null(strstr(result.error.text, is_unknown
                                                         ? "cannot find the address of"
                                                         : "expected an IP address and a port"),
                           "%s", result.error.text);
        cr_expect_eq(result.error.is_absent, is_unknown);
    }
}

Test(dialler, name_that_the_resolver_refuses_is_reported_by_the_loop)
{
    struct address_ip peer = address_of("", 4222);
    struct dialler_request request = request_for(&peer, TIMEOUT_SECONDS);
    char host[ADDRESS_HOST_MAX + 2] = "";
    struct dialler_result result;

    request.host = memset(host, 'a', sizeof host - 1);
    result = dial_with(request);
    cr_expect_eq(result.fd, -1);
    cr_expect_not_null(strstr(result.error.text, "256 bytes long"), "%s", result.error.text);
}

Test(dialler, tries_the_addresses_of_a_name_until_one_accepts)
{
    struct listener *listener = listen_on("127.0.0.2");
    struct address_ip name = address_of("three", listener_port(listener));
    struct dialler_request request = request_for(&name, TIMEOUT_SECONDS);

    for (request.first = 0; request.first < 3; request.first++) {
        struct dialler_result result = dial_with(request);

        cr_assert_geq(result.fd, 0, "%s", result.error.text);
        close(result.fd); /* another program may have this port at another address */
    }
    listener_close(listener);
}

Test(dialler, caller_chooses_the_first_address_of_a_name)
{
    struct listener *listener = listen_on("0.0.0.0");
    struct address_ip name = address_of("three", listener_port(listener));
    struct dialler_request request = request_for(&name, TIMEOUT_SECONDS);
    struct dialler_result result;

    request.first = 5;
    result = dial_with(request);
    cr_assert_geq(result.fd, 0, "%s", result.error.text);
    cr_expect_str_eq(result.peer.ip, "127.0.0.3");
    close(result.fd);
    listener_close(listener);
}

Test(dialler, cancel_works_while_the_name_is_resolved)
{
    struct address_ip name = address_of("three", 1);
    struct dialler dialler = {0};
    struct outcome outcome = {0};

    start(&dialler, &name, TIMEOUT_SECONDS, record_result, &outcome);
    dialler_cancel(&dialler);
    cr_expect_eq(dial(&name, TIMEOUT_SECONDS).fd, -1);
    cr_expect_eq(outcome.calls, 0);
}

Test(dialler, reports_that_no_descriptor_is_free)
{
    struct address_ip target = address_of("127.0.0.1", 1);
    struct dialler_result result;
    struct rlimit limit;
    struct rlimit none;
    int first_free = dup(0);

    cr_assert_geq(first_free, 0);
    close(first_free);
    getrlimit(RLIMIT_NOFILE, &limit);
    none = limit;
    none.rlim_cur = (rlim_t)first_free;
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &none), 0);
    result = dial(&target, TIMEOUT_SECONDS);
    setrlimit(RLIMIT_NOFILE, &limit);
    cr_expect_eq(result.fd, -1);
    cr_expect_not_null(strstr(result.error.text, "ulimit -n"), "%s", result.error.text);
}

Test(dialler, cancelled_dialler_does_not_call_back)
{
    struct silent_peer peer;
    struct dialler dialler = {0};
    struct outcome outcome = {0};
    int before;

    make_silent(&peer);
    before = open_descriptors();
    start(&dialler, &peer.address, TIMEOUT_SECONDS, record_result, &outcome);
    ev_run(loop, EVRUN_NOWAIT);
    dialler_cancel(&dialler);
    cr_expect(!dialler_is_active(&dialler));
    cr_expect_eq(open_descriptors(), before);
    ev_run(loop, 0); /* returns at once: no watcher is left */
    cr_expect_eq(outcome.calls, 0);
    dialler_cancel(&dialler);
    close_silent(&peer);
}

Test(dialler, cancel_closes_an_established_connection)
{
    struct listener *listener = listen_on("127.0.0.1");
    struct address_ip target = address_of("127.0.0.1", listener_port(listener));
    struct dialler dialler = {0};
    struct outcome outcome = {0};
    struct listener_accepted accepted;
    struct pollfd end = {.events = POLLIN};
    char byte;

    start(&dialler, &target, TIMEOUT_SECONDS, record_result, &outcome);
    accepted = accept_soon(listener);
    dialler_cancel(&dialler);
    ev_run(loop, 0);
    cr_expect_eq(outcome.calls, 0);
    end.fd = accepted.fd;
    cr_assert_eq(poll(&end, 1, DEADLINE_MS), 1);
    cr_expect_eq(read(accepted.fd, &byte, 1), 0);
    close(accepted.fd);
    listener_close(listener);
}

Test(dialler, cancel_works_after_an_early_failure)
{
    struct address_ip nowhere = address_of("127.0.0.1", 0);
    struct dialler dialler = {0};
    struct outcome outcome = {0};

    start(&dialler, &nowhere, TIMEOUT_SECONDS, record_result, &outcome);
    dialler_cancel(&dialler);
    ev_run(loop, 0);
    cr_expect_eq(outcome.calls, 0);
}

Test(dialler, idle_dialler_can_be_cancelled)
{
    struct dialler dialler = {0};

    cr_expect(!dialler_is_active(&dialler));
    dialler_cancel(&dialler);
}

/* Dials until it succeeds, as routes do. */
struct retrier {
    struct dialler dialler;
    struct address_ip target;
    int listening; /* listens after some refusals */
    int attempts;
    int fd;
};

static void retry(void *arg, const struct dialler_result *result)
{
    struct retrier *retrier = arg;

    retrier->attempts++;
    retrier->fd = result->fd;
    if (retrier->attempts == 3)
        cr_assert_eq(listen(retrier->listening, 1), 0);
    if (result->fd < 0)
        start(&retrier->dialler, &retrier->target, TIMEOUT_SECONDS, retry, retrier);
}

Test(dialler, callback_can_restart_the_dialler)
{
    struct retrier retrier = {.fd = -1};
    struct sockaddr_in in;

    retrier.listening = bind_only(&in);
    address_of_socket((struct sockaddr *)&in, &retrier.target);
    start(&retrier.dialler, &retrier.target, TIMEOUT_SECONDS, retry, &retrier);
    ev_run(loop, 0);
    cr_expect_eq(retrier.attempts, 4);
    cr_expect_geq(retrier.fd, 0);
    close(retrier.fd);
    close(retrier.listening);
}

static void free_dialler(void *arg, const struct dialler_result *result)
{
    if (result->fd >= 0)
        close(result->fd);
    free(arg);
}

Test(dialler, callback_can_free_the_dialler)
{
    struct listener *listener = listen_on("127.0.0.1");
    struct address_ip target = address_of("127.0.0.1", listener_port(listener));
    struct address_ip nowhere = address_of("127.0.0.1", 0);
    struct dialler *connects = calloc(1, sizeof *connects);
    struct dialler *fails = calloc(1, sizeof *fails);

    start(connects, &target, TIMEOUT_SECONDS, free_dialler, connects);
    start(fails, &nowhere, TIMEOUT_SECONDS, free_dialler, fails);
    ev_run(loop, 0);
    listener_close(listener);
}

/* The kernel assigns local ports in turn: odd ones for bind() and even ones for connect(), or the other way round. With
 * more attempts than ports, one of them gets the port that it dials. Another process may listen there meanwhile, and is
 * a peer like any other. */
Test(dialler, never_connects_to_itself)
{
    struct sockaddr_in in;
    struct address_ip target;

    close(bind_only(&in));
    address_of_socket((struct sockaddr *)&in, &target);
    target.port ^= 1;
    for (int i = 0; i < 40000; i++) {
        struct dialler_result result = dial(&target, TIMEOUT_SECONDS);
        struct sockaddr_in self;
        socklen_t len = sizeof self;

        if (result.fd < 0)
            continue;
        cr_assert_eq(getsockname(result.fd, (struct sockaddr *)&self, &len), 0);
        cr_assert_neq(ntohs(self.sin_port), target.port, "attempt %d connected to itself", i);
        close(result.fd);
    }
}
