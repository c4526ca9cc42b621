#include "lib/net/dialler.h"

#include "lib/base/clock.h"
#include "lib/net/tcp_socket.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Describes a failed attempt, with what the operator can do. */
static void explain_connect_error(struct net_error *error, const struct address_ip *peer,
                                  int error_number)
{
    char url[ADDRESS_URL_SIZE];

    address_to_url(peer->ip, peer->port, url);
    switch (error_number) {
    case EINVAL:
        net_error_set(error, "cannot connect to \"%s\": expected an IP address and a port", url);
        break;
    case ECONNREFUSED:
        net_error_set(error, "nothing listens on %s", url);
        error->is_absent = true;
        break;
    case ETIMEDOUT:
        net_error_set(error, "%s did not answer in time", url);
        break;
    case EMFILE:
    case ENFILE:
        net_error_set(error,
                      "no file descriptor is free to connect to %s: raise the limit of open files "
                      "(ulimit -n)",
                      url);
        break;
    default:
        net_error_set(error, "cannot connect to %s: %s", url, strerror(error_number));
    }
}

/* Ends the attempt at the current address. */
static void stop_connecting(struct dialler *dialler)
{
    ev_io_stop(dialler->request.loop, &dialler->writable);
    ev_timer_stop(dialler->request.loop, &dialler->deadline);
    if (dialler->result.fd >= 0)
        close(dialler->result.fd);
    dialler->result.fd = -1;
}

/* Passes the socket or the error to the callback, which may free the dialler. */
static void report_result(struct dialler *dialler)
{
    struct dialler_result result = dialler->result;

    dialler->result.fd = -1;
    dialler_cancel(dialler);
    dialler->request.done(dialler->request.arg, &result);
}

static void set_deadline(struct dialler *dialler, uint64_t wait_ns)
{
    ev_now_update(dialler->request.loop); /* the loop's time may be old */
    ev_timer_set(&dialler->deadline, (double)wait_ns / (double)CLOCK_NS_PER_SEC, 0);
    ev_timer_start(dialler->request.loop, &dialler->deadline);
}

/* Returns 0 if the connection is being established, or an errno. */
static int start_connecting(struct dialler_result *result)
{
    struct sockaddr_storage address;
    socklen_t len = address_to_socket(result->peer.ip, result->peer.port, &address);

    if (len == 0 || result->peer.port == 0)
        return EINVAL;
    result->fd = socket(address.ss_family, SOCK_STREAM | TCP_SOCKET_FLAGS, 0);
    if (result->fd < 0)
        return errno;
    if (connect(result->fd, (struct sockaddr *)&address, len) != 0 && errno != EINPROGRESS)
        return errno;
    return 0;
}

static void dial_next_address(struct dialler *dialler)
{
    struct dialler_result *result = &dialler->result;
    int error_number;

    memcpy(result->peer.ip, dialler->addresses[dialler->tried++], sizeof result->peer.ip);
    error_number = start_connecting(result);
    /* on_deadline() reports this error, unless the socket answers before */
    explain_connect_error(&result->error, &result->peer,
                          error_number == 0 ? ETIMEDOUT : error_number);
    if (error_number == 0) {
        ev_io_set(&dialler->writable, result->fd, EV_WRITE);
        ev_io_start(dialler->request.loop, &dialler->writable);
    }
    set_deadline(dialler, error_number == 0 ? dialler->request.timeout_ns : 0);
}

static void give_up_address(struct dialler *dialler)
{
    stop_connecting(dialler);
    if (dialler->tried < dialler->address_count)
        dial_next_address(dialler);
    else
        report_result(dialler);
}

/* To connect to a port of this machine, the kernel may choose that very port as the local one. If nothing listens
 * there, the socket is then connected to itself. */
static bool is_connected_to_itself(int fd)
{
    struct sockaddr_storage self;
    struct sockaddr_storage peer;
    socklen_t self_len = sizeof self;
    socklen_t peer_len = sizeof peer;

    return getsockname(fd, (struct sockaddr *)&self, &self_len) == 0 &&
           getpeername(fd, (struct sockaddr *)&peer, &peer_len) == 0 && self_len == peer_len &&
           memcmp(&self, &peer, self_len) == 0;
}

static void on_writable(struct ev_loop *loop, ev_io *watcher, int events)
{
    struct dialler *dialler = watcher->data;
    struct dialler_result *result = &dialler->result;
    int error_number = 0;
    socklen_t len = sizeof error_number;

    (void)loop;
    (void)events;
    if (getsockopt(result->fd, SOL_SOCKET, SO_ERROR, &error_number, &len) != 0)
        error_number = errno;
    if (error_number == 0 && is_connected_to_itself(result->fd))
        error_number = ECONNREFUSED;
    if (error_number == 0) {
        tcp_socket_disable_delay(result->fd);
        report_result(dialler);
    } else {
        explain_connect_error(&result->error, &result->peer, error_number);
        give_up_address(dialler);
    }
}

static void on_deadline(struct ev_loop *loop, ev_timer *watcher, int events)
{
    (void)loop;
    (void)events;
    give_up_address(watcher->data);
}

static void on_resolved(void *arg, const char *const *addresses, size_t count,
                        const struct net_error *error)
{
    struct dialler *dialler = arg;

    dialler->resolving = NULL;
    if (count == 0) {
        dialler->result.error = *error;
        report_result(dialler);
        return;
    }
    for (size_t i = 0; i < count && i < DIALLER_ADDRESSES_MAX; i++)
        snprintf(dialler->addresses[dialler->address_count++], ADDRESS_IP_SIZE, "%s",
                 addresses[(dialler->request.first % count + i) % count]);
    dial_next_address(dialler);
}

void dialler_start(struct dialler *dialler, const struct dialler_request *request)
{
    struct sockaddr_storage address;

    assert(!dialler_is_active(dialler) && request->timeout_ns > 0);
    *dialler =
        (struct dialler){.request = *request, .result = {.fd = -1, .peer.port = request->port}};
    dialler->request.host = NULL;
    ev_init(&dialler->writable, on_writable);
    ev_init(&dialler->deadline, on_deadline);
    dialler->writable.data = dialler->deadline.data = dialler;
    /* After a slow turn of the loop, both events can be due. Then the peer was not late: look at the socket first. */
    ev_set_priority(&dialler->writable, EV_MAXPRI);
    if (address_to_socket(request->host, request->port, &address) != 0) {
        struct address_ip canonical;

        address_of_socket((struct sockaddr *)&address, &canonical);
        on_resolved(dialler, &(const char *){canonical.ip}, 1, NULL);
        return;
    }
    dialler->resolving = resolver_ask(request->resolver, request->host, on_resolved, dialler,
                                      &dialler->result.error);
    if (dialler->resolving == NULL)
        set_deadline(dialler, 0);
}

bool dialler_is_active(const struct dialler *dialler)
{
    return dialler->request.loop != NULL;
}

void dialler_cancel(struct dialler *dialler)
{
    if (!dialler_is_active(dialler))
        return;
    if (dialler->resolving != NULL)
        resolver_cancel(dialler->resolving);
    stop_connecting(dialler);
    dialler->request.loop = NULL;
}
