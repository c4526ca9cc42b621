#include "lib/net/tls/hello.h"

#include "lib/net/tcp_socket.h"
#include "lib/net/tls/records.h"
#include "lib/net/tls/stream.h"

#include <errno.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#define HEAD_BYTES 5 /* of a record: type, version and length */

/* The socket becomes readable when this many bytes have arrived. */
static int get_low_water_mark(int fd)
{
    int mark = 1;
    socklen_t len = sizeof mark;

    (void)getsockopt(fd, SOL_SOCKET, SO_RCVLOWAT, &mark, &len);
    return mark;
}

static void set_low_water_mark(int fd, int mark)
{
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVLOWAT, &mark, sizeof mark);
}

/* The length of the first record, or HEAD_BYTES if its head is incomplete or invalid. Do not wait for the rest of an
 * invalid record. */
static int record_bytes(const unsigned char *head, size_t len)
{
    bool is_record = len == HEAD_BYTES && head[1] == 3 && head[3] < TLS_TEXT_BYTES_MAX >> 8;

    return is_record ? HEAD_BYTES + (head[3] << 8 | head[4]) : HEAD_BYTES;
}

/* Waits for <needed> bytes. If the socket was readable with fewer although we asked for that many, then no more will
 * come: the receive buffer is full. */
static enum tls_hello wait_for_record(int fd, int needed)
{
    int mark = get_low_water_mark(fd);
    int available = 0;

    if (tcp_socket_has_peer_closed(fd))
        return TLS_HELLO_ENDED;
    if (ioctl(fd, FIONREAD, &available) == 0 && available < needed && mark != needed) {
        set_low_water_mark(fd, needed);
        return TLS_HELLO_BEGUN;
    }
    if (mark > 1)
        set_low_water_mark(fd, 1);
    return TLS_HELLO_WHOLE;
}

enum tls_hello tls_hello_peek(int fd)
{
    unsigned char head[HEAD_BYTES];
    ssize_t n = TEMP_FAILURE_RETRY(recv(fd, head, sizeof head, MSG_PEEK));

    if (n < 0)
        return errno == EAGAIN ? TLS_HELLO_NOTHING : TLS_HELLO_FAILED;
    if (n == 0)
        return TLS_HELLO_ENDED;
    return head[0] == TLS_FIRST_BYTE ? wait_for_record(fd, record_bytes(head, (size_t)n))
                                     : TLS_HELLO_OTHER;
}
