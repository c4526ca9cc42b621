#include "node/runtime/loop/lost_sockets.h"

#include "node/broker/cluster/route.h"
#include "node/runtime/loop/connection.h"
#include "node/runtime/loop/worker.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static void reset_socket(struct lost_socket *lost)
{
    if (lost->ip[0] == '\0')
        return;
    tcp_socket_discard_on_close(lost->fd);
    close(lost->fd);
    lost->ip[0] = '\0';
}

void lost_sockets_reset(struct lost_sockets *sockets, const char *ip)
{
    for (size_t i = 0; i < LOST_SOCKETS_MAX; i++) {
        if (ip == NULL || strcmp(sockets->items[i].ip, ip) == 0)
            reset_socket(&sockets->items[i]);
    }
}

bool lost_sockets_keep(struct lost_sockets *sockets, struct connection *conn)
{
    struct peer *p = conn->peer;
    struct lost_socket *lost;

    if (route_of(p) == NULL || p->kind->is_lane || p->role == ROLE_LOOKUPD ||
        route_is_natter(route_of(p)) ||
        (p->status != STATUS_STALE && status_fate(p->status) != CLOSES_SLOW))
        return false;
    lost = &sockets->items[sockets->count++ % LOST_SOCKETS_MAX];
    reset_socket(lost);
    lost->fd = fcntl(conn->stream.fd, F_DUPFD_CLOEXEC, 0);
    if (lost->fd < 0)
        return false;
    snprintf(lost->ip, sizeof lost->ip, "%s", p->ip);
    (void)shutdown(lost->fd, SHUT_RDWR);
    tcp_socket_leave_loop(conn->worker->loop, &conn->watcher);
    connection_abort(conn);
    return true;
}
