/* Thousands of users of operator mode log in, each to an account of its own.
 *
 * A login costs the load generator one signature, and the broker at least two verifications, which are slower. */
#include <errno.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "cli/load/fail.h"
#include "cli/load/peer.h"
#include "lib/base/clock.h"
#include "tests/bench/launch.h"
#include "tests/bench/modes.h"
#include "tests/bench/probe.h"

#define LOGINS_MAX 1000 /* under way at a time; more could overflow the kernel's queue of a port */
#define ADDRESSES 16    /* of the users: connect() is slow when one address has few ports left */
#define EVENTS_MAX 256
#define TIMEOUT_MS 45000
#define TEXT_MAX 2048 /* of a token, a CONNECT or a line of the broker */
#define BASE64 sodium_base64_VARIANT_URLSAFE_NO_PADDING

struct login {
    unsigned char secret[crypto_sign_SECRETKEYBYTES];
    char token[TEXT_MAX];
    int fd;
    bool has_sent_connect;
    size_t input_len;
    char input[TEXT_MAX];
};

struct logins {
    struct load_options options; /* with the broker's pid, and the login of the other clients */
    struct login *users;
    unsigned count;
    unsigned done;
    int epoll;
};

/* --- one user --- */

static void read_user(FILE *file, struct login *user)
{
    char hex[2 * sizeof user->secret + 1];

    if (fscanf(file, "%128s %2047s", hex, user->token) != 2 ||
        sodium_hex2bin(user->secret, sizeof user->secret, hex, strlen(hex), NULL, NULL, NULL) != 0)
        fail("the file has too few users");
}

static void put_login(struct buffer *connect, struct bytes info, const void *login)
{
    static const char name[] = "\"nonce\":\"";
    const struct login *user = login;
    const char *found = memmem(info.data, info.len, name, strlen(name));
    unsigned char signature[crypto_sign_BYTES];
    char text[sodium_base64_ENCODED_LEN(crypto_sign_BYTES, BASE64)];
    struct bytes nonce;

    if (found == NULL)
        fail("the broker sends no nonce: %.*s", (int)info.len, info.data);
    info = bytes_after(info, (size_t)(found - info.data) + strlen(name));
    nonce = bytes_take_until(&info, '"');
    crypto_sign_detached(signature, NULL, (const unsigned char *)nonce.data, nonce.len,
                         user->secret);
    buffer_printf(connect, ",\"jwt\":\"%s\",\"sig\":\"%s\"", user->token,
                  sodium_bin2base64(text, sizeof text, signature, sizeof signature, BASE64));
}

static void open_user(struct logins *logins, unsigned index)
{
    const struct load_broker *broker = &logins->options.broker;
    struct login *user = &logins->users[index];
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = user};
    struct sockaddr_in from = {.sin_family = AF_INET,
                               .sin_addr.s_addr = htonl(INADDR_LOOPBACK + index % ADDRESSES)};
    struct linger reset = {.l_onoff = 1}; /* leaves no port in TIME_WAIT */
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset) != 0 ||
        setsockopt(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &(int){1}, sizeof(int)) != 0 ||
        bind(fd, (struct sockaddr *)&from, sizeof from) != 0 ||
        (connect(fd, &broker->at.any, sizeof broker->at) != 0 && errno != EINPROGRESS) ||
        epoll_ctl(logins->epoll, EPOLL_CTL_ADD, fd, &event) != 0)
        fail_errno("a user cannot connect");
    user->fd = fd;
    user->has_sent_connect = false;
    user->input_len = 0;
}

static void send_text(const struct login *user, struct bytes text)
{
    if (send(user->fd, text.data, text.len, 0) != (ssize_t)text.len)
        fail_errno("a user cannot send");
}

static void take_line(struct logins *logins, struct login *user, struct bytes line)
{
    char memory[2 * TEXT_MAX];
    struct buffer text = buffer_over(memory, sizeof memory);

    if (bytes_skip(&line, "-ERR")) {
        fail("the broker refused a user:%.*s", (int)line.len, line.data);
    } else if (bytes_skip(&line, "PONG")) {
        logins->done++;
    } else if (bytes_skip(&line, "PING")) {
        send_text(user, bytes_of_str("PONG\r\n"));
    } else if (!user->has_sent_connect) {
        buffer_put_str(&text, "CONNECT {\"verbose\":false,\"protocol\":1");
        put_login(&text, line, user);
        buffer_put_str(&text, "}\r\nSUB orders.> 1\r\nPING\r\n");
        send_text(user, buffer_bytes(&text));
        user->has_sent_connect = true;
    }
}

static void read_lines(struct logins *logins, struct login *user)
{
    ssize_t len = recv(user->fd, user->input + user->input_len, TEXT_MAX - user->input_len, 0);
    struct bytes rest;

    if (len <= 0)
        fail("the broker closed a user after %u logins", logins->done);
    rest = bytes_of(user->input, user->input_len + (size_t)len);
    while (memchr(rest.data, '\n', rest.len) != NULL)
        take_line(logins, user, bytes_take_until(&rest, '\n'));
    memmove(user->input, rest.data, rest.len);
    user->input_len = rest.len;
}

/* --- all users --- */

static void log_in(struct logins *logins)
{
    struct epoll_event events[EVENTS_MAX];
    unsigned opened = 0;

    logins->done = 0;
    while (logins->done < logins->count) {
        int count;

        while (opened < logins->count && opened - logins->done < LOGINS_MAX)
            open_user(logins, opened++);
        count = epoll_wait(logins->epoll, events, EVENTS_MAX, TIMEOUT_MS);
        if (count == 0)
            fail("the broker is silent after %u logins", logins->done);
        for (int i = 0; i < count; i++)
            read_lines(logins, events[i].data.ptr);
    }
}

static void measure_logins(struct logins *logins, const char *name)
{
    struct pace *others = paced_start(&logins->options);
    double cpu_ns = (double)probe_cpu_ns(&logins->options);
    double own_ns = (double)clock_thread_ns();
    uint64_t begun_ns = clock_now_ns();
    double took_ns;

    log_in(logins);
    took_ns = (double)(clock_now_ns() - begun_ns);
    printf(" %s_per_s=%.0f", name, logins->count * 1e9 / took_ns);
    printf(" %s_cpu_ns=%.0f", name,
           ((double)probe_cpu_ns(&logins->options) - cpu_ns) / logins->count);
    printf(" %s_own_load=%.2f", name, ((double)clock_thread_ns() - own_ns) / took_ns);
    printf(" %s_others_p99_ns=%" PRIu64, name, paced_stop(others, 990));
}

static void measure_memory(const struct logins *logins, const char *name)
{
    printf(" %s_bytes=%" PRIu64, name,
           probe_memory_at_rest(logins->options.broker.pid).private_bytes);
}

static void close_users(struct logins *logins)
{
    for (unsigned i = 0; i < logins->count; i++)
        close(logins->users[i].fd);
}

/* Reads one more user than <count>, for the other clients. */
static struct login *read_users(const char *path, unsigned count)
{
    struct login *users = must_alloc(count + 1, sizeof *users);
    FILE *file = fopen(path, "re");

    if (file == NULL)
        fail_errno("%s", path);
    for (unsigned i = 0; i <= count; i++)
        read_user(file, &users[i]);
    fclose(file);
    return users;
}

void mode_logins(const struct load_options *options)
{
    uint64_t idle_ms = options->numbers[LOAD_DURATION_MS];
    struct logins logins = {.options = *options,
                            .count = (unsigned)options->numbers[LOAD_CONNECTIONS],
                            .epoll = epoll_create1(EPOLL_CLOEXEC)};
    struct load_broker *broker = &logins.options.broker;
    struct user_key key = {};
    struct nats_login login = {.key = &key};
    struct launch launch;
    struct peer first;

    if (options->command[0] == NULL || logins.count == 0 || sodium_init() < 0)
        fail("logins needs a connection, and after \"--\" a file of users and a command");
    logins.users = read_users(options->command[0], logins.count);
    memcpy(key.secret_key, logins.users[logins.count].secret, sizeof key.secret_key);
    login.jwt = logins.users[logins.count].token;
    broker->login = &login;
    logins.options.far = *broker;
    launch = launch_start(options->command + 1);
    broker->pid = launch.pid;
    peer_open(&first, "first user", broker);
    printf("start_ns=%" PRIu64, clock_now_ns() - launch.exec_at_ns);
    peer_abort(&first);
    measure_memory(&logins, "start");

    measure_logins(&logins, "first");
    measure_memory(&logins, "used");
    close_users(&logins);
    measure_memory(&logins, "closed"); /* this also waits until the broker has closed its side */
    measure_logins(&logins, "again");
    close_users(&logins);
    nanosleep(&(struct timespec){.tv_sec = (time_t)(idle_ms / 1000),
                                 .tv_nsec = (long)(idle_ms % 1000 * CLOCK_NS_PER_MS)},
              NULL);
    measure_memory(&logins, "idle");
    printf("\n");

    launch_stop(&launch);
    close(logins.epoll);
    free(logins.users);
}
