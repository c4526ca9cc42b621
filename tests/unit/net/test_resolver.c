#include "lib/net/resolver.h"

#include <ares.h>
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define DEADLINE_SECONDS 60.0

static struct ev_loop *loop;
static struct resolver *resolver;

/* --- /etc/hosts, resolv.conf and a name server ------------------------------------------------ */

static char hosts[16384] = "10.0.0.7 mapped\n::ffff:10.0.0.7 mapped\n\n"
                           "10.0.1.1 one all # two\n10.0.1.2\tTwo all\n";
static int resolv_conf;
static ev_io name_server;
static uint16_t name_server_port;

FILE *__real_fopen(const char *path, const char *mode);
FILE *__wrap_fopen(const char *path, const char *mode);

FILE *__wrap_fopen(const char *path, const char *mode)
{
    return strcmp(path, "/etc/hosts") == 0 ? fmemopen(hosts, strlen(hosts), "r")
                                           : __real_fopen(path, mode);
}

int __real_ares_init_options(ares_channel *channel, struct ares_options *options, int chosen);
int __wrap_ares_init_options(ares_channel *channel, struct ares_options *options, int chosen);

int __wrap_ares_init_options(ares_channel *channel, struct ares_options *options, int chosen)
{
    static char path[64];

    snprintf(path, sizeof path, "/proc/self/fd/%d", resolv_conf);
    options->resolvconf_path = path;
    options->udp_port = name_server_port;
    return __real_ares_init_options(channel, options,
                                    chosen | ARES_OPT_RESOLVCONF | ARES_OPT_UDP_PORT);
}

static void search_in(const char *domains)
{
    cr_assert(ftruncate(resolv_conf, 0) == 0 && lseek(resolv_conf, 0, SEEK_SET) == 0);
    dprintf(resolv_conf, "nameserver 127.0.0.1\nsearch %s\noptions ndots:5\n", domains);
}

/* db.shop.test is 192.0.2.1, and db.empty.test has no address. "hangs" gets no answer. No other name exists. */
static void on_query(struct ev_loop *own, ev_io *watcher, int events)
{
    static const unsigned char record[] = {0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 192, 0, 2, 1};
    unsigned char packet[1024] = {0};
    const char *name = (char *)packet + 12;
    struct sockaddr_in from;
    ssize_t received =
        recvfrom(watcher->fd, packet, 512, 0, (struct sockaddr *)&from, &(socklen_t){sizeof from});
    size_t len = 12 + strlen(name) + 5;
    bool is_db = strcmp(name, "\2db\4shop\4test") == 0;

    (void)own;
    (void)events;
    if (received < 0 || strstr(name, "hangs") != NULL)
        return;
    packet[2] = 0x81;
    packet[3] = is_db || strcmp(name, "\2db\5empty\4test") == 0 ? 0x80 : 0x83;
    packet[7] = is_db && packet[len - 3] == 1; /* answers */
    packet[11] = 0;                            /* additional records */
    memcpy(packet + len, record, sizeof record);
    sendto(watcher->fd, packet, len + packet[7] * sizeof record, 0, (struct sockaddr *)&from,
           sizeof from);
}

static void start_name_server(void)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK, 0);

    cr_assert(fd >= 0 && bind(fd, (struct sockaddr *)&at, sizeof at) == 0);
    getsockname(fd, (struct sockaddr *)&at, &(socklen_t){sizeof at});
    name_server_port = ntohs(at.sin_port);
    ev_io_init(&name_server, on_query, fd, EV_READ);
    ev_io_start(loop, &name_server);
    resolv_conf = memfd_create("resolv.conf", 0);
    search_in("other.test");
}

/* --- requests -------------------------------------------------------------------------------- */

struct answer {
    int calls;
    size_t count;
    char addresses[RESOLVER_ADDRESSES_MAX][ADDRESS_IP_SIZE];
    bool is_absent;
    char error[NET_ERROR_TEXT_SIZE];
};

static void record_answer(void *arg, const char *const *addresses, size_t count,
                          const struct net_error *error)
{
    struct answer *answer = arg;

    answer->calls++;
    answer->count = count;
    answer->is_absent = error != NULL && error->is_absent;
    cr_assert_eq(count == 0, error != NULL);
    for (size_t i = 0; i < count; i++)
        memcpy(answer->addresses[i], addresses[i], strlen(addresses[i]) + 1);
    if (error != NULL)
        memcpy(answer->error, error->text, sizeof answer->error);
}

static struct resolver_request *start_request(const char *host, resolver_done_fn *done, void *arg)
{
    struct net_error error = {.text = ""};
    struct resolver_request *request = resolver_ask(resolver, host, done, arg, &error);

    cr_assert_not_null(request, "%s", error.text);
    return request;
}

static void on_deadline(struct ev_loop *late, ev_timer *timer, int events)
{
    (void)late;
    (void)timer;
    (void)events;
    cr_assert_fail("no answer came");
}

static void run_until(const int *calls, int wanted)
{
    ev_timer deadline;

    ev_now_update(loop);
    ev_timer_init(&deadline, on_deadline, DEADLINE_SECONDS, 0);
    ev_timer_start(loop, &deadline);
    while (*calls < wanted)
        ev_run(loop, EVRUN_ONCE);
    ev_timer_stop(loop, &deadline);
}

/* Runs one turn of the loop, which delivers the answers that are there. */
static void turn(void)
{
    ev_run(loop, EVRUN_NOWAIT);
}

static struct answer resolve(const char *host)
{
    struct answer answer = {0};

    start_request(host, record_answer, &answer);
    cr_expect_eq(answer.calls, 0, "resolver_ask() called back");
    run_until(&answer.calls, 1);
    return answer;
}

static void free_resolver(void)
{
    resolver_free(resolver);
    resolver = NULL;
}

static void set_up(void)
{
    loop = ev_loop_new(EVFLAG_AUTO);
    resolver = resolver_new(loop);
    cr_assert_not_null(resolver);
    start_name_server();
}

static void tear_down(void)
{
    free_resolver();
    ev_loop_destroy(loop);
}

TestSuite(resolver, .init = set_up, .fini = tear_down);

/* --- answers --------------------------------------------------------------------------------- */

Test(resolver, resolves_a_name)
{
    struct answer answer = resolve("localhost");

    cr_assert_gt(answer.count, 0, "%s", answer.error);
    for (size_t i = 0; i < answer.count; i++) {
        cr_expect(strncmp(answer.addresses[i], "127.", 4) == 0 ||
                      strcmp(answer.addresses[i], "::1") == 0,
                  "%s", answer.addresses[i]);
    }
}

Test(resolver, ip_address_is_its_own_answer)
{
    struct answer ipv4 = resolve("192.0.2.1");
    struct answer ipv6 = resolve("2001:DB8:0::1");

    cr_assert_eq(ipv4.count, 1);
    cr_expect_str_eq(ipv4.addresses[0], "192.0.2.1");
    cr_assert_eq(ipv6.count, 1);
    cr_expect_str_eq(ipv6.addresses[0], "2001:db8::1");
}

Test(resolver, reports_unknown_names)
{
    static const char *const names[] = {"nobody.invalid", ""};

    for (size_t i = 0; i < 2; i++) {
        struct answer answer = resolve(names[i]);

        cr_expect(answer.count == 0 && answer.is_absent);
        cr_expect_not_null(strstr(answer.error, "cannot find the address of"), "%s", answer.error);
        cr_expect_not_null(strstr(answer.error, names[i]), "%s", answer.error);
    }
}

Test(resolver, name_in_hosts_has_only_the_addresses_of_its_own_lines)
{
    cr_expect_eq(resolve("one").count, 1);
    cr_expect_eq(resolve("two").count, 1);
    cr_expect_eq(resolve("all").count, 2);
}

Test(resolver, uses_the_search_domains_of_a_changed_resolv_conf)
{
    cr_expect_eq(resolve("db.shop.test").count, 1);
    cr_expect(resolve("db").is_absent);
    search_in("other.test empty.test shop.test");
    for (ev_tstamp start = ev_time(); resolve("db").count == 0;)
        cr_assert_lt(ev_time() - start, DEADLINE_SECONDS / 6);
}

Test(resolver, answer_has_no_duplicates_and_a_limited_length)
{
    struct answer mapped = resolve("mapped");
    struct answer many;

    for (int twice = 2; twice < 2 * RESOLVER_ADDRESSES_MAX + 88; twice++) {
        int i = twice / 2;

        snprintf(hosts + strlen(hosts), 32,
                 i % 2 == 0 ? "10.0.%d.%d many\n" : "2001:db8::%x:%x many\n", i >> 8, i & 255);
    }
    many = resolve("many");
    cr_assert_eq(many.count, RESOLVER_ADDRESSES_MAX);
    cr_expect_str_eq(many.addresses[0], "2001:db8::1");
    cr_expect_str_eq(many.addresses[1], "10.0.0.2");
    for (size_t i = 0; i < many.count; i++) {
        for (size_t k = 0; k < i; k++)
            cr_assert_str_neq(many.addresses[i], many.addresses[k]);
    }
    cr_assert_eq(mapped.count, 1);
    cr_expect_str_eq(mapped.addresses[0], "10.0.0.7");
}

Test(resolver, rejects_a_name_that_is_too_long)
{
    char host[ADDRESS_HOST_MAX + 2];
    struct answer answer = {0};
    struct net_error error = {.text = ""};

    memset(host, 'a', sizeof host - 1);
    host[sizeof host - 1] = '\0';
    cr_expect_null(resolver_ask(resolver, host, record_answer, &answer, &error));
    cr_expect_not_null(strstr(error.text, "256 bytes long"), "%s", error.text);
}

/* --- many requests --------------------------------------------------------------------------- */

static void count_call(void *arg, const char *const *addresses, size_t count,
                       const struct net_error *error)
{
    (void)addresses;
    (void)count;
    (void)error;
    (*(int *)arg)++;
}

Test(resolver, number_of_requests_is_limited)
{
    struct net_error error = {.text = ""};
    int calls = 0;

    for (int round = 1; round <= 2; round++) {
        for (int i = 0; i < RESOLVER_WAITING_MAX; i++)
            start_request("mapped", count_call, &calls);
        cr_expect_null(resolver_ask(resolver, "mapped", count_call, &calls, &error));
        cr_expect_not_null(strstr(error.text, "the limit is 20000"), "%s", error.text);
        cr_expect_not_null(resolver_ask(resolver, "::1", count_call, &calls, &error),
                           "the limit must not apply to IP addresses");
        run_until(&calls, round * (RESOLVER_WAITING_MAX + 1));
    }
}

Test(resolver, silent_names_delay_no_other_name_and_time_out)
{
    struct answer silent = {0};

    for (int i = 0; i < 20; i++)
        start_request("hangs", record_answer, &silent);
    cr_expect_eq(resolve("db.shop.test").count, 1);
    cr_expect_eq(silent.calls, 0);
    run_until(&silent.calls, 20);
    cr_expect(silent.count == 0 && !silent.is_absent);
}

/* --- cancelling ------------------------------------------------------------------------------ */

Test(resolver, cancelled_requests_are_not_answered_and_do_not_count_as_waiting)
{
    int calls = 0;

    resolver_cancel(start_request("hangs", count_call, &calls));
    resolver_cancel(start_request("db.shop.test", count_call, &calls));
    for (int i = 0; i < RESOLVER_WAITING_MAX; i++)
        resolver_cancel(start_request("mapped", count_call, &calls));
    cr_expect_eq(resolve("db.shop.test").count, 1);
    cr_expect_eq(calls, 0);
}

/* --- calls from the callback ----------------------------------------------------------------- */

struct chain {
    int calls;
    struct resolver_request *other;
};

static void request_again(void *arg, const char *const *addresses, size_t count,
                          const struct net_error *error)
{
    struct chain *chain = arg;

    (void)error;
    cr_assert_eq(count, 1);
    chain->calls++;
    if (chain->calls < 5)
        start_request(addresses[0], request_again, chain);
}

Test(resolver, callback_can_start_another_request)
{
    struct chain chain = {0};

    start_request("mapped", request_again, &chain);
    run_until(&chain.calls, 5);
}

static void request_for_ever(void *arg, const char *const *addresses, size_t count,
                             const struct net_error *error)
{
    struct chain *chain = arg;

    (void)count;
    (void)error;
    chain->calls++;
    chain->other = start_request(addresses[0], request_for_ever, chain);
}

Test(resolver, endless_requests_do_not_block_the_loop)
{
    struct chain chain = {0};

    start_request("::1", request_for_ever, &chain);
    run_until(&chain.calls, 3);
    resolver_cancel(chain.other);
}

static void cancel_other(void *arg, const char *const *addresses, size_t count,
                         const struct net_error *error)
{
    struct chain *chain = arg;

    (void)addresses;
    (void)count;
    (void)error;
    chain->calls++;
    resolver_cancel(chain->other);
}

Test(resolver, callback_can_cancel_the_next_request)
{
    struct chain chain = {0};
    struct answer other = {0};

    start_request("192.0.2.1", cancel_other, &chain);
    chain.other = start_request("192.0.2.2", record_answer, &other);
    run_until(&chain.calls, 1);
    turn();
    cr_expect_eq(other.calls, 0);
}

static void free_in_callback(void *arg, const char *const *addresses, size_t count,
                             const struct net_error *error)
{
    struct chain *chain = arg;

    (void)error;
    free_resolver();
    chain->calls++;
    cr_expect_eq(count, 1);
    cr_expect_str_eq(addresses[0], "192.0.2.1");
}

Test(resolver, callback_can_free_the_resolver)
{
    struct chain chain = {0};
    struct answer other = {0};

    start_request("192.0.2.1", free_in_callback, &chain);
    start_request("192.0.2.2", record_answer, &other);
    start_request("mapped", record_answer, &other);
    run_until(&chain.calls, 1);
    turn();
    cr_expect_eq(other.calls, 0);
}

/* --- freeing --------------------------------------------------------------------------------- */

Test(resolver, can_be_freed_during_lookups)
{
    int calls = 0;

    for (int i = 0; i < 6; i++)
        start_request("hangs", count_call, &calls);
    start_request("192.0.2.1", count_call, &calls);
    free_resolver(); /* returns, although lookups still hang */
    turn();
    cr_expect_eq(calls, 0);
}

Test(resolver, can_be_freed_while_answers_arrive)
{
    for (int i = 0; i < 200; i++) {
        int calls = 0;

        for (int k = 0; k < 4; k++)
            start_request(k % 2 == 0 ? "mapped" : "db.shop.test.", count_call, &calls);
        if (i % 2 == 0)
            run_until(&calls, 1 + i % 4);
        free_resolver();
        resolver = resolver_new(loop);
    }
}

Test(resolver, can_be_freed_without_requests)
{
    free_resolver();
    resolver_free(NULL);
}
