#include "lib/net/dialler.h"

#include "lib/net/tcp_socket.h"

#include <assert.h>
#include <errno.h>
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

static void close_socket(struct dialler *dialler)
{
    if (dialler->fd >= 0)
        close(dialler->fd);
    dialler->fd = -1;
}

/* Stops watching; the socket stays open. */
static void stop_watchers(struct dialler *dialler)
{
    ev_io_stop(dialler->loop, &dialler->writable);
    ev_timer_stop(dialler->loop, &dialler->deadline);
    dialler->loop = NULL;
}

/* Passes the socket or the error to the callback, which may free the dialler. */
static void report_result(struct dialler *dialler, int error_number)
{
    struct dialler_result result = {.fd = -1, .peer = dialler->peer};

    stop_watchers(dialler);
    if (error_number == 0) {
        result.fd = dialler->fd;
        dialler->fd = -1;
        tcp_socket_disable_delay(result.fd);
    } else {
        close_socket(dialler);
        explain_connect_error(&result.error, &dialler->peer, error_number);
    }
    dialler->done(dialler->arg, &result);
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
    int error_number = 0;
    socklen_t len = sizeof error_number;

    (void)loop;
    (void)events;
    if (getsockopt(dialler->fd, SOL_SOCKET, SO_ERROR, &error_number, &len) != 0)
        error_number = errno;
    if (error_number == 0 && is_connected_to_itself(dialler->fd))
        error_number = ECONNREFUSED;
    report_result(dialler, error_number);
}

static void on_deadline(struct ev_loop *loop, ev_timer *watcher, int events)
{
    struct dialler *dialler = watcher->data;

    (void)loop;
    (void)events;
    report_result(dialler, dialler->error != 0 ? dialler->error : ETIMEDOUT);
}

/* Returns 0 if the connection is being established, or an errno. */
static int start_connecting(struct dialler *dialler)
{
    struct sockaddr_storage address;
    socklen_t len = address_to_socket(dialler->peer.ip, dialler->peer.port, &address);

    if (len == 0 || dialler->peer.port == 0)
        return EINVAL;
    dialler->fd = socket(address.ss_family, SOCK_STREAM | TCP_SOCKET_FLAGS, 0);
    if (dialler->fd < 0)
        return errno;
    if (connect(dialler->fd, (struct sockaddr *)&address, len) != 0 && errno != EINPROGRESS)
        return errno;
    return 0;
}

void dialler_start(struct dialler *dialler, struct ev_loop *loop, const struct address_ip *peer,
                   double timeout_seconds, dialler_done_fn *done, void *arg)
{
    double wait_seconds = timeout_seconds;

    assert(!dialler_is_active(dialler));
    assert(timeout_seconds > 0);
    *dialler = (struct dialler){.loop = loop, .fd = -1, .peer = *peer, .done = done, .arg = arg};
    ev_init(&dialler->writable, on_writable);
    dialler->writable.data = dialler;
    dialler->error = start_connecting(dialler);
    if (dialler->error == 0) {
        ev_io_set(&dialler->writable, dialler->fd, EV_WRITE);
        /* After a slow turn of the loop, both events can be due. Then the peer was not late: look at the socket
         * first. */
        ev_set_priority(&dialler->writable, EV_MAXPRI);
        ev_io_start(loop, &dialler->writable);
    } else {
        close_socket(dialler);
        wait_seconds = 0;
    }
    ev_now_update(loop); /* the loop's time may be old */
    ev_timer_init(&dialler->deadline, on_deadline, wait_seconds, 0);
    dialler->deadline.data = dialler;
    ev_timer_start(loop, &dialler->deadline);
}

bool dialler_is_active(const struct dialler *dialler)
{
    return dialler->loop != NULL;
}

void dialler_cancel(struct dialler *dialler)
{
    if (!dialler_is_active(dialler))
        return;
    stop_watchers(dialler);
    close_socket(dialler);
}
