#include "lib/net/write_timeout.h"

#include "lib/net/tcp_socket.h"

static void on_timeout(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct write_timeout *write_timeout = timer->data;

    (void)loop;
    (void)events;
    if (tcp_socket_unsent_bytes(write_timeout->fd) < write_timeout->unconfirmed)
        write_timeout_begin(write_timeout);
    else
        write_timeout->lost(write_timeout->arg);
}

void write_timeout_init(struct write_timeout *write_timeout, struct ev_loop *loop, int fd,
                        double seconds, void (*lost)(void *arg), void *arg)
{
    *write_timeout = (struct write_timeout){.loop = loop, .fd = fd, .lost = lost, .arg = arg};
    ev_timer_init(&write_timeout->timer, on_timeout, 0., seconds);
    write_timeout->timer.data = write_timeout;
}

void write_timeout_begin(struct write_timeout *write_timeout)
{
    write_timeout->unconfirmed = tcp_socket_unsent_bytes(write_timeout->fd);
    ev_now_update(write_timeout->loop); /* the loop's time may be old */
    ev_timer_again(write_timeout->loop, &write_timeout->timer);
}

void write_timeout_end(struct write_timeout *write_timeout)
{
    ev_timer_stop(write_timeout->loop, &write_timeout->timer);
}
