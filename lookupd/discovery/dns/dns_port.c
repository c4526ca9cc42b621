#include "lookupd/discovery/dns/dns_port.h"

#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "lib/net/acceptor.h"
#include "lib/net/channel/channel.h"
#include "lookupd/discovery/dns/message.h"

#include <errno.h>
#include <stdalign.h>
#include <stdlib.h>
#include <unistd.h>

#define BATCH 16           /* UDP messages in one system call */
#define FREE_PORT_TRIES 20 /* to find a port that is free for TCP and UDP */

struct datagram {
    struct sockaddr_storage peer;
    /* the address that was asked */
    alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(struct in6_pktinfo))];
    struct iovec data;
    char query[DNS_QUERY_MAX];
    char answer[DNS_UDP_MAX];
};

struct dns_client {
    struct dns_client *older; /* by their last query */
    struct dns_client *newer;
    struct dns_port *port;
    struct channel *channel;
    struct client_list *list;
    bool has_unanswered; /* a message has got no answer */
};

struct client_list {
    struct dns_client *oldest;
    struct dns_client *newest;
    size_t count;
    size_t max;
};

struct dns_port {
    struct dns dns;
    struct acceptor acceptor;
    struct channels channels;
    struct client_list active;
    struct client_list stalled; /* their last answer did not fit into the socket */
    struct client_list dropped; /* to make room; they close at the end of the turn */
    unsigned tcp_turn;          /* of the loop, in which TCP queries have taken <tcp_ns> */
    uint64_t tcp_ns;
    ev_io udp[LISTENER_SOCKETS_MAX];
    size_t udp_count; /* 0: it does not serve yet */
    struct datagram datagrams[BATCH];
    char tcp_answer[NS_INT16SZ + NS_MAXMSG];
};

/* --- UDP -------------------------------------------------------------------------------------- */

/* Turns the address that was asked into the sender of the answer, and leaves the interface to the routing table. The
 * kernel refuses a broadcast address as the sender, so such queries get no answer. */
static void answer_from_destination(struct msghdr *message)
{
    struct cmsghdr *control = CMSG_FIRSTHDR(message);
    struct in6_pktinfo v6;
    struct in_pktinfo v4;

    if (control == NULL)
        return;
    if (control->cmsg_level == IPPROTO_IP) {
        memcpy(&v4, CMSG_DATA(control), sizeof v4);
        v4 = (struct in_pktinfo){.ipi_spec_dst = v4.ipi_addr};
        memcpy(CMSG_DATA(control), &v4, sizeof v4);
    } else {
        memcpy(&v6, CMSG_DATA(control), sizeof v6);
        if (!IN6_IS_ADDR_LINKLOCAL(&v6.ipi6_addr))
            v6.ipi6_ifindex = 0;
        memcpy(CMSG_DATA(control), &v6, sizeof v6);
    }
}

/* Answers the queries of one system call. False if no more are waiting. */
static bool answer_batch(struct dns_port *port, int fd)
{
    struct mmsghdr messages[BATCH];
    unsigned answers = 0;
    int count;

    for (size_t i = 0; i < BATCH; i++) {
        struct datagram *d = &port->datagrams[i];

        d->data = (struct iovec){.iov_base = d->query, .iov_len = sizeof d->query};
        messages[i].msg_hdr = (struct msghdr){.msg_name = &d->peer,
                                              .msg_namelen = sizeof d->peer,
                                              .msg_iov = &d->data,
                                              .msg_iovlen = 1,
                                              .msg_control = d->control,
                                              .msg_controllen = sizeof d->control};
    }
    count = recvmmsg(fd, messages, BATCH, 0, NULL);
    for (int i = 0; i < count; i++) {
        struct datagram *d = &port->datagrams[i];
        struct address_ip peer;

        address_of_socket((struct sockaddr *)&d->peer, &peer);
        d->data.iov_base = d->answer;
        d->data.iov_len = dns_answer(&port->dns, bytes_of(d->query, messages[i].msg_len), peer.ip,
                                     DNS_UDP, d->answer);
        answer_from_destination(&messages[i].msg_hdr);
        if (d->data.iov_len > 0)
            messages[answers++] = messages[i];
    }
    /* An answer that cannot be sent is skipped, and the client asks again. */
    for (unsigned at = 0; at < answers;) {
        int sent = sendmmsg(fd, messages + at, answers - at, 0);

        at += sent > 0 ? (unsigned)sent : 1;
    }
    return count == BATCH;
}

static void on_datagrams(struct ev_loop *loop, ev_io *watcher, int events)
{
    uint64_t end_ns = clock_now_ns() + DNS_PORT_NS_PER_TURN;

    (void)loop;
    (void)events;
    while (answer_batch(watcher->data, watcher->fd) && clock_now_ns() < end_ns)
        continue;
}

/* Opens a UDP socket with the address and port of a TCP socket. -1 with errno set after a failure. */
static int open_udp_like(int tcp_fd)
{
    struct sockaddr_storage address = {0};
    socklen_t len = sizeof address;
    int is_v6_only = 0;
    socklen_t size = sizeof is_v6_only;
    const int on = 1;
    int error_number;
    bool is_ready;
    int fd;

    if (getsockname(tcp_fd, (struct sockaddr *)&address, &len) != 0)
        return -1;
    fd = socket(address.ss_family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return -1;
    if (address.ss_family == AF_INET) {
        is_ready = setsockopt(fd, IPPROTO_IP, IP_PKTINFO, &on, sizeof on) == 0;
    } else {
        is_ready = getsockopt(tcp_fd, IPPROTO_IPV6, IPV6_V6ONLY, &is_v6_only, &size) == 0 &&
                   setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &is_v6_only, size) == 0 &&
                   setsockopt(fd, IPPROTO_IPV6, IPV6_RECVPKTINFO, &on, sizeof on) == 0;
    }
    if (is_ready && bind(fd, (struct sockaddr *)&address, len) == 0)
        return fd;
    error_number = errno;
    close(fd);
    errno = error_number;
    return -1;
}

/* --- TCP -------------------------------------------------------------------------------------- */

static void leave_list(struct dns_client *client)
{
    QUEUE_REMOVE(client->list, client);
    client->list->count--;
}

static void move_to_list(struct dns_client *client, struct client_list *list)
{
    if (client->list != NULL)
        leave_list(client);
    QUEUE_ADD(list, client);
    list->count++;
    client->list = list;
}

/* Adds <client> as the newest, and closes the oldest if the list is full. */
static void keep_in_list(struct dns_client *client, struct client_list *list)
{
    move_to_list(client, list);
    if (list->count > list->max) {
        channel_abort(list->oldest->channel);
        move_to_list(list->oldest, &client->port->dropped);
    }
}

/* Answers one query. Each message has its length before it (RFC 7766). */
static size_t on_input(void *arg, struct channel *channel, struct bytes in)
{
    struct dns_client *client = arg;
    struct dns_port *port = client->port;
    uint64_t begin_ns = clock_now_ns();
    struct buffer prefix;
    size_t query_len;
    size_t len;

    if (in.len < NS_INT16SZ)
        return 0;
    query_len = (size_t)(unsigned char)in.data[0] << 8 | (unsigned char)in.data[1];
    if (in.len < NS_INT16SZ + query_len)
        return 0;
    if (port->tcp_turn != ev_iteration(port->channels.loop)) {
        port->tcp_turn = ev_iteration(port->channels.loop);
        port->tcp_ns = 0;
    }
    channel_yield(channel);
    if (port->tcp_ns >= DNS_PORT_NS_PER_TURN)
        return 0;
    len = dns_answer(&port->dns, bytes_of(in.data + NS_INT16SZ, query_len),
                     channel_peer(channel)->ip, DNS_TCP, port->tcp_answer + NS_INT16SZ);
    port->tcp_ns += clock_now_ns() - begin_ns;
    client->has_unanswered |= len == 0;
    if (len > 0) {
        channel_set_deadline(channel, DNS_PORT_IDLE_SECONDS);
        prefix = buffer_over(port->tcp_answer, NS_INT16SZ);
        dns_put_16(&prefix, len);
        channel_write(channel, bytes_of(port->tcp_answer, NS_INT16SZ + len));
        channel_flush(channel);
        keep_in_list(client, channel_pending(channel) > 0 ? &port->stalled : &port->active);
    }
    /* A resolver asks the next daemon as soon as the connection ends. If it stayed open instead, HAProxy 2.6 would
     * count the query as pending for good, and leak a connection for every four. The queries that have arrived with
     * this one get their answers first, because they would follow it in each retry, too. */
    if (client->has_unanswered && in.len == NS_INT16SZ + query_len)
        channel_close(channel);
    return NS_INT16SZ + query_len;
}

static void on_closed(void *arg, struct channel *channel, enum channel_end end)
{
    struct dns_client *client = arg;

    (void)channel;
    (void)end;
    leave_list(client);
    free(client);
}

static void accept_client(void *arg, const struct listener_accepted *accepted)
{
    static const struct channel_handler handler = {.input = on_input, .closed = on_closed};
    struct dns_port *port = arg;
    struct dns_client *client = port->udp_count == 0 ? NULL : calloc(1, sizeof *client);

    if (client == NULL) {
        close(accepted->fd);
        return;
    }
    client->channel =
        channel_open(&port->channels, accepted->fd, &accepted->peer, &handler, client);
    if (client->channel == NULL) {
        free(client);
        return;
    }
    client->port = port;
    channel_set_deadline(client->channel, DNS_PORT_IDLE_SECONDS);
    keep_in_list(client, &port->active);
}

/* --- opening and closing ---------------------------------------------------------------------- */

static void close_udp(struct dns_port *port)
{
    while (port->udp_count > 0) {
        ev_io *watcher = &port->udp[--port->udp_count];

        ev_io_stop(port->channels.loop, watcher);
        close(watcher->fd);
    }
}

static bool open_udp(struct dns_port *port, struct net_error *error)
{
    while (port->udp_count < listener_count(port->acceptor.listener)) {
        ev_io *watcher = &port->udp[port->udp_count];
        int fd = open_udp_like(listener_fd(port->acceptor.listener, port->udp_count));

        if (fd < 0) {
            net_error_set(error, "cannot use UDP port %u: %s", dns_port_number(port),
                          strerror(errno));
            close_udp(port);
            return false;
        }
        ev_io_init(watcher, on_datagrams, fd, EV_READ);
        watcher->data = port;
        ev_io_start(port->channels.loop, watcher);
        port->udp_count++;
    }
    return true;
}

struct dns_port *dns_port_open(struct ev_loop *loop, struct registry *registry,
                               const struct dns_options *options, const char *host, int number)
{
    static const struct channel_limits limits = {.input_max = NS_INT16SZ + DNS_QUERY_MAX,
                                                 .output_high = DNS_QUERY_MAX,
                                                 .output_max = (size_t)2 * NS_MAXMSG,
                                                 .write_seconds = DNS_PORT_IDLE_SECONDS,
                                                 .close_seconds = DNS_PORT_IDLE_SECONDS};
    struct dns_port *port = calloc(1, sizeof *port);
    int tries = number == ADDRESS_PORT_ANY ? FREE_PORT_TRIES : 1;
    struct net_error error;
    bool is_open = false;

    net_error_set(&error, "out of memory");
    if (port != NULL)
        channels_init(&port->channels, loop, &limits);
    while (port != NULL && !is_open && tries-- > 0) {
        acceptor_close(&port->acceptor);
        is_open =
            acceptor_listen(&port->acceptor, loop, host, number, &error) && open_udp(port, &error);
        close_udp(port);
    }
    if (!is_open) {
        log_event(LOG_ERROR, "dns.failed", "reason=\"%s\"", error.text);
        dns_port_close(port);
        return NULL;
    }
    dns_init(&port->dns, registry, options);
    port->stalled.max = DNS_PORT_STALLED_MAX;
    acceptor_serve(&port->acceptor, accept_client, port);
    acceptor_reserve_files(&port->acceptor);
    log_event(LOG_INFO, "dns.open", "host=%s port=%u", host, dns_port_number(port));
    return port;
}

void dns_port_serve(struct dns_port *port)
{
    struct net_error error;

    if (port != NULL && !open_udp(port, &error))
        log_ratelimited(LOG_ERROR, "dns.port_taken", "reason=\"%s\"", error.text);
}

void dns_port_set_options(struct dns_port *port, const struct dns_options *options)
{
    if (port != NULL)
        dns_set_options(&port->dns, options);
}

void dns_port_limit_memory(struct dns_port *port, size_t bytes)
{
    if (port != nullptr)
        port->active.max =
            min_of(bytes / DNS_PORT_CONNECTION_BYTES, (size_t)sysconf(_SC_OPEN_MAX) / 2);
}

unsigned dns_port_number(const struct dns_port *port)
{
    return port == NULL ? 0 : listener_port(port->acceptor.listener);
}

static void free_clients(const struct client_list *list)
{
    for (struct dns_client *client = list->oldest, *next; client != NULL; client = next) {
        next = client->newer;
        free(client);
    }
}

void dns_port_close(struct dns_port *port)
{
    if (port == NULL)
        return;
    close_udp(port);
    acceptor_close(&port->acceptor);
    channels_fini(&port->channels);
    free_clients(&port->active);
    free_clients(&port->stalled);
    free_clients(&port->dropped);
    free(port);
}
