#include "tests/integration/threads/proxy.h"

#include "lib/base/clock.h"
#include "lib/base/random.h"
#include "tests/integration/threads/clients.h"
#include "tests/integration/threads/require.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#define PAIRS_MAX 256
#define DELAY_ONE_IN 6 /* reads */
#define DELAY_MS_MAX 30
#define RECEIVE_BYTES (128 << 10)

/* One direction of a connection. */
struct flow {
    int from;
    bool has_ended;
    bool discards;
    uint64_t due_ns; /* <data> waits until then */
    size_t len;
    size_t written;
    char data[RECEIVE_BYTES];
};

struct pair {
    struct flow flows[2]; /* the first one comes from the node that has dialled */
    bool has_begun;
    bool is_lane;
    const struct flow *sender; /* of a lane that has carried messages; or NULL */
    bool is_frozen;
    bool is_cut;
};

static struct {
    pthread_t thread;
    pthread_mutex_t lock; /* for all fields; the thread releases it only while it polls */
    int bell;
    int listeners[PROXY_PORTS];
    uint16_t targets[PROXY_PORTS];
    struct pair *pairs[PAIRS_MAX];
    unsigned count;
    unsigned closing; /* pairs that are cut, and still open at a node */
    bool breaks_one_end;
    bool is_stopping;
    struct random random;
    struct proxy_counts counts;
} proxy = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* --- the proxy's thread ---------------------------------------------------------------------- */

static void accept_pair(unsigned index)
{
    int fd = accept4(proxy.listeners[index], NULL, NULL, SOCK_NONBLOCK);
    int target = fd < 0 ? -1 : connect_to_port(proxy.targets[index]);
    struct pair *pair;

    if (target < 0) { /* the node has stopped */
        if (fd >= 0)
            close(fd);
        return;
    }
    pair = calloc(1, sizeof *pair);
    require(pair != NULL && proxy.count < PAIRS_MAX, "the nodes open too many connections");
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    setsockopt(target, SOL_SOCKET, SO_RCVBUF, &(int){RECEIVE_BYTES}, sizeof(int));
    pair->flows[0].from = fd;
    pair->flows[1].from = target;
    proxy.pairs[proxy.count++] = pair;
}

static bool contains(const struct flow *flow, const char *text)
{
    return memmem(flow->data, flow->len, text, strlen(text)) != NULL;
}

static void classify(struct pair *pair, const struct flow *flow)
{
    if (!pair->has_begun && flow == &pair->flows[0]) {
        pair->has_begun = true;
        pair->is_lane = contains(flow, "LANE JOIN ");
    }
    if (pair->is_lane && pair->sender == NULL && contains(flow, "RMSG ")) {
        pair->sender = flow;
        proxy.counts.lanes_used++;
        proxy.counts.lanes_open++;
    }
}

static void serve_flow(struct pair *pair, unsigned side, bool is_readable, uint64_t now_ns)
{
    struct flow *flow = &pair->flows[side];
    int to = pair->flows[1 - side].from;
    ssize_t n;

    if (pair->is_frozen)
        return;
    if (is_readable && flow->len == 0) {
        n = read(flow->from, flow->data, sizeof flow->data);
        flow->has_ended = n == 0 || (n < 0 && errno != EAGAIN);
        if (flow->has_ended)
            shutdown(to, SHUT_WR);
        flow->len = n > 0 && !flow->discards ? (size_t)n : 0;
        flow->written = 0;
        classify(pair, flow);
        if (random_below(&proxy.random, DELAY_ONE_IN) == 0)
            flow->due_ns = now_ns + random_below(&proxy.random, DELAY_MS_MAX) * CLOCK_NS_PER_MS;
    }
    if (flow->len == 0 || now_ns < flow->due_ns)
        return;
    n = send(to, flow->data + flow->written, flow->len - flow->written, MSG_NOSIGNAL);
    flow->written += n > 0 ? (size_t)n : 0;
    if (flow->written == flow->len || (n < 0 && errno != EAGAIN))
        flow->len = 0;
}

static void free_pair(unsigned index)
{
    struct pair *pair = proxy.pairs[index];

    close(pair->flows[0].from);
    close(pair->flows[1].from);
    proxy.counts.lanes_open -= pair->sender != NULL;
    proxy.counts.lanes_closed += pair->sender != NULL && !pair->is_cut;
    proxy.closing -= pair->is_cut;
    proxy.pairs[index] = proxy.pairs[--proxy.count];
    free(pair);
}

/* Fills <fds> with the bell, the entrances, and two entries for each pair. Returns the timeout for poll(). */
static int list_sockets(struct pollfd *fds)
{
    int timeout_ms = -1;

    *fds++ = (struct pollfd){.fd = proxy.bell, .events = POLLIN};
    for (unsigned i = 0; i < PROXY_PORTS; i++)
        *fds++ = (struct pollfd){proxy.targets[i] == 0 ? -1 : proxy.listeners[i], POLLIN, 0};
    for (unsigned i = 0; i < 2 * proxy.count; i++) {
        const struct flow *flow = &proxy.pairs[i / 2]->flows[i % 2];
        bool may_read = !flow->has_ended && flow->len == 0 && !proxy.pairs[i / 2]->is_frozen;

        *fds++ = (struct pollfd){may_read ? flow->from : -1, POLLIN, 0};
        if (flow->len > 0)
            timeout_ms = 2;
    }
    return timeout_ms;
}

static void *run_proxy(void *arg)
{
    struct pollfd fds[1 + PROXY_PORTS + 2 * PAIRS_MAX];
    const struct pollfd *of_pairs = fds + 1 + PROXY_PORTS;

    pthread_mutex_lock(&proxy.lock);
    while (!proxy.is_stopping) {
        int timeout_ms = list_sockets(fds);
        nfds_t count = 1 + PROXY_PORTS + 2 * proxy.count;
        uint64_t now_ns;

        pthread_mutex_unlock(&proxy.lock);
        poll(fds, count, timeout_ms);
        now_ns = clock_now_ns();
        pthread_mutex_lock(&proxy.lock);
        if (fds[0].revents != 0)
            eventfd_read(proxy.bell, &(eventfd_t){0});
        for (unsigned i = proxy.count; i-- > 0;) {
            for (unsigned side = 0; side < 2; side++)
                serve_flow(proxy.pairs[i], side, of_pairs[2 * i + side].revents != 0, now_ns);
            if (proxy.pairs[i]->flows[0].has_ended && proxy.pairs[i]->flows[1].has_ended)
                free_pair(i);
        }
        for (unsigned i = 0; i < PROXY_PORTS; i++) {
            if (fds[1 + i].revents != 0)
                accept_pair(i);
        }
    }
    while (proxy.count > 0)
        free_pair(0);
    pthread_mutex_unlock(&proxy.lock);
    return arg;
}

/* --- the test's thread ----------------------------------------------------------------------- */

static void unlock_and_wake(void)
{
    pthread_mutex_unlock(&proxy.lock);
    eventfd_write(proxy.bell, 1);
}

void proxy_start(uint64_t seed)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};

    random_init(&proxy.random, seed);
    proxy.bell = eventfd(0, 0);
    for (unsigned i = 0; i < PROXY_PORTS; i++) {
        int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);

        /* Otherwise the kernel would take a whole flood, and no publisher would be paused. */
        setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &(int){RECEIVE_BYTES}, sizeof(int));
        require(bind(fd, (struct sockaddr *)&address, sizeof address) == 0 &&
                    listen(fd, PAIRS_MAX) == 0,
                "the proxy cannot listen");
        proxy.listeners[i] = fd;
    }
    require(pthread_create(&proxy.thread, NULL, run_proxy, NULL) == 0, "the proxy has no thread");
}

void proxy_stop(void)
{
    pthread_mutex_lock(&proxy.lock);
    proxy.is_stopping = true;
    unlock_and_wake();
    pthread_join(proxy.thread, NULL);
}

uint16_t proxy_port(unsigned index)
{
    struct sockaddr_in address = {0};

    getsockname(proxy.listeners[index], (struct sockaddr *)&address, &(socklen_t){sizeof address});
    return ntohs(address.sin_port);
}

void proxy_lead_to(unsigned index, uint16_t port)
{
    pthread_mutex_lock(&proxy.lock);
    proxy.targets[index] = port;
    unlock_and_wake();
}

void proxy_freeze(enum proxy_target target)
{
    unsigned first;

    pthread_mutex_lock(&proxy.lock);
    first = random_below(&proxy.random, PAIRS_MAX);
    for (unsigned i = 0; i < proxy.count; i++) {
        struct pair *pair = proxy.pairs[(first + i) % proxy.count];

        pair->is_frozen = target == PROXY_ALL ||
                          (target == PROXY_ONE_LANE ? pair->sender != NULL : !pair->is_lane);
        if (pair->is_frozen && target != PROXY_ALL)
            break;
    }
    proxy.breaks_one_end = target == PROXY_ONE_LANE;
    unlock_and_wake();
}

/* A node reads the end of the stream, and the proxy waits until it closes its own end. */
static void cut_pair(struct pair *pair)
{
    for (unsigned side = 0; side < 2; side++) {
        struct flow *flow = &pair->flows[side];

        if (proxy.breaks_one_end && flow == pair->sender) {
            flow->due_ns = clock_now_ns() + DELAY_MS_MAX * CLOCK_NS_PER_MS;
        } else {
            shutdown(pair->flows[1 - side].from, SHUT_WR);
            flow->len = 0;
            flow->discards = true;
        }
    }
    pair->is_frozen = false;
    pair->is_cut = true;
    proxy.closing++;
    proxy.counts.cuts++;
}

void proxy_cut(void)
{
    pthread_mutex_lock(&proxy.lock);
    for (unsigned i = 0; i < proxy.count; i++) {
        if (proxy.pairs[i]->is_frozen)
            cut_pair(proxy.pairs[i]);
    }
    unlock_and_wake();
}

bool proxy_is_cutting(void)
{
    bool is_cutting;

    pthread_mutex_lock(&proxy.lock);
    is_cutting = proxy.closing > 0;
    pthread_mutex_unlock(&proxy.lock);
    return is_cutting;
}

struct proxy_counts proxy_counts(void)
{
    struct proxy_counts counts;

    pthread_mutex_lock(&proxy.lock);
    counts = proxy.counts;
    pthread_mutex_unlock(&proxy.lock);
    return counts;
}
