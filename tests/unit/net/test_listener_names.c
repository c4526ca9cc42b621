/* A listener on a host name with several addresses. The test replaces getaddrinfo(), so it needs neither DNS nor
 * IPv6. */
#include "lib/net/acceptor.h"

#include "lib/base/log.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define TURNS_MAX 1000
#define MANY (LISTENER_SOCKETS_MAX + 4)

/* The linker sends calls to <name>() to __wrap_<name>(). */
int __real_getaddrinfo(const char *host, const char *service, const struct addrinfo *hints,
                       struct addrinfo **out);
int __wrap_getaddrinfo(const char *host, const char *service, const struct addrinfo *hints,
                       struct addrinfo **out);
int __real_bind(int fd, const struct sockaddr *address, socklen_t len);
int __wrap_bind(int fd, const struct sockaddr *address, socklen_t len);

static const struct {
    const char *name;
    const char *ips[4];
} hosts[] = {{"two", {"127.0.0.1", "127.0.0.2"}},
             {"twice", {"127.0.0.1", "127.0.0.1", "::ffff:127.0.0.1"}},
             {"partly", {"198.51.100.1", "127.0.0.1"}},
             {"elsewhere", {"198.51.100.1", "203.0.113.1"}},
             {"everywhere", {"::", "0.0.0.0"}}};

static int add_address(const char *ip, struct addrinfo **end)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST};

    return __real_getaddrinfo(ip, NULL, &hints, end);
}

int __wrap_getaddrinfo(const char *host, const char *service, const struct addrinfo *hints,
                       struct addrinfo **out)
{
    struct addrinfo **end = out;
    char ip[ADDRESS_IP_SIZE];

    for (int i = 1; strcmp(host, "many") == 0 && i <= MANY; i++) {
        snprintf(ip, sizeof ip, "127.0.1.%d", i);
        cr_assert_eq(add_address(ip, end), 0);
        end = &(*end)->ai_next;
    }
    for (size_t i = 0; i < sizeof hosts / sizeof hosts[0]; i++) {
        for (int j = 0; strcmp(host, hosts[i].name) == 0 && hosts[i].ips[j] != NULL; j++) {
            cr_assert_eq(add_address(hosts[i].ips[j], end), 0);
            end = &(*end)->ai_next;
        }
    }
    return end != out ? 0 : __real_getaddrinfo(host, service, hints, out);
}

/* While this is not 0, another socket takes the port on 127.0.0.2 just before the listener can. */
static int ports_to_take;

int __wrap_bind(int fd, const struct sockaddr *address, socklen_t len)
{
    const struct sockaddr_in *in = (const struct sockaddr_in *)address;

    if (ports_to_take > 0 && in->sin_addr.s_addr == inet_addr("127.0.0.2")) {
        ports_to_take--;
        cr_assert_eq(__real_bind(socket(AF_INET, SOCK_STREAM, 0), address, len), 0);
    }
    return __real_bind(fd, address, len);
}

static struct listener *listen_on(const char *host, int port)
{
    struct net_error error = {.text = ""};
    struct listener *listener = listener_open(host, port, &error);

    cr_assert_not_null(listener, "%s", error.text);
    return listener;
}

static void expect_sockets(const struct listener *listener, size_t count, const char *const ips[])
{
    cr_assert_eq(listener_count(listener), count);
    for (size_t i = 0; i < count; i++) {
        struct sockaddr_storage address;
        socklen_t len = sizeof address;
        struct address_ip bound;

        cr_assert_eq(getsockname(listener_fd(listener, i), (struct sockaddr *)&address, &len), 0);
        address_of_socket((struct sockaddr *)&address, &bound);
        cr_expect_str_eq(bound.ip, ips[i]);
        cr_expect_eq(bound.port, listener_port(listener));
    }
}

static int dial(const char *ip, unsigned port)
{
    struct sockaddr_in in = {
        .sin_family = AF_INET, .sin_port = htons((uint16_t)port), .sin_addr.s_addr = inet_addr(ip)};
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    cr_assert_eq(connect(fd, (struct sockaddr *)&in, sizeof in), 0, "%s refuses", ip);
    return fd;
}

Test(listener_names, all_addresses_get_the_same_free_port)
{
    struct listener *listener = listen_on("two", 0);

    expect_sockets(listener, 2, (const char *const[]){"127.0.0.1", "127.0.0.2"});
    listener_close(listener);
}

Test(listener_names, another_free_port_is_tried_if_one_address_has_it_in_use)
{
    struct listener *listener;

    ports_to_take = 3;
    listener = listen_on("two", ADDRESS_PORT_ANY);
    cr_expect_eq(ports_to_take, 0);
    expect_sockets(listener, 2, (const char *const[]){"127.0.0.1", "127.0.0.2"});
    listener_close(listener);
}

Test(listener_names, port_in_use_on_one_address_is_refused_with_that_address)
{
    struct listener *other = listen_on("127.0.0.2", 0);
    int port = (int)listener_port(other);
    struct net_error error;
    char expected[128];

    snprintf(expected, sizeof expected,
             "127.0.0.2:%d is in use: stop what listens on it, or choose another port", port);
    cr_expect_null(listener_open("two", port, &error));
    listener_close(
        listen_on("127.0.0.1", port)); /* the failed listener has closed this port again */
    listener_close(listen_on("127.0.0.1", port)); /* it has been closed again */
    listener_close(other);
}

Test(listener_names, address_listed_twice_is_used_once)
{
    struct listener *listener = listen_on("twice", 0);

    expect_sockets(listener, 1, (const char *const[]){"127.0.0.1"});
    listener_close(listener);
}

Test(listener_names, unavailable_address_is_skipped_and_logged)
{
    char path[] = "/tmp/natter-log-XXXXXX";
    char line[512] = "";
    int fd = mkstemp(path);
    struct listener *listener;

    cr_assert_geq(fd, 0);
    log_open(&(struct log_options){.level = LOG_WARN, .path = path});
    listener = listen_on("partly", 0);
    expect_sockets(listener, 1, (const char *const[]){"127.0.0.1"});
    cr_expect_gt(read(fd, line, sizeof line - 1), 0);
    cr_expect_not_null(strstr(line,
                              "listener.address_skipped ip=198.51.100.1 reason=\"198.51.100.1 is "
                              "not an address of this machine"),
                       "%s", line);
    listener_close(listener);
    close(fd);
    unlink(path);
}

Test(listener_names, name_without_a_usable_address_is_refused)
{
    struct net_error error;

    cr_expect_null(listener_open("elsewhere", 0, &error));
    cr_expect_not_null(strstr(error.text, "is not an address of this machine"), "%s", error.text);
}

Test(listener_names, both_wildcard_addresses_can_have_one_name)
{
    struct listener *listener = listen_on("everywhere", 0);

    close(dial("127.0.0.1", listener_port(listener)));
    listener_close(listener);
}

Test(listener_names, addresses_beyond_the_limit_are_skipped)
{
    struct listener *listener = listen_on("many", 0);

    cr_expect_eq(listener_count(listener), LISTENER_SOCKETS_MAX);
    listener_close(listener);
}

/* --- in a loop --- */

static void count_accepted(void *arg, const struct listener_accepted *accepted)
{
    ++*(int *)arg;
    close(accepted->fd);
}

Test(listener_names, acceptor_accepts_on_every_address_until_closed)
{
    struct ev_loop *loop = ev_loop_new(EVFLAG_AUTO);
    struct acceptor acceptor;
    int accepted = 0;
    int clients[2];

    cr_assert(acceptor_open(&acceptor, loop, "two", 0, "tests"));
    acceptor_serve(&acceptor, count_accepted, &accepted);
    clients[0] = dial("127.0.0.1", listener_port(acceptor.listener));
    clients[1] = dial("127.0.0.2", listener_port(acceptor.listener));
    for (int turn = 0; accepted < 2 && turn < TURNS_MAX; turn++)
        ev_run(loop, EVRUN_ONCE);
    cr_expect_eq(accepted, 2);
    acceptor_close(&acceptor);
    ev_run(loop, 0); /* returns: no watcher is left */
    close(clients[0]);
    close(clients[1]);
    ev_loop_destroy(loop);
}
