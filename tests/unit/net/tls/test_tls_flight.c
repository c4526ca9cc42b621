/* The bytes of a handshake arrive complete and in order, however the socket accepts and delivers them. */
#include "lib/net/tls/flight.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static struct tls_flight flight;
static int far;

static void connect_both(void)
{
    int fds[2];

    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    cr_assert_eq(fcntl(fds[0], F_SETFL, O_NONBLOCK), 0);
    cr_assert_eq(fcntl(fds[1], F_SETFL, O_NONBLOCK), 0);
    flight = (struct tls_flight){.fd = fds[0]};
    far = fds[1];
}

static void close_both(void)
{
    close(flight.fd);
    close(far);
}

TestSuite(tls_flight, .init = connect_both, .fini = close_both, .timeout = 300);

Test(tls_flight, records_are_sent_together)
{
    char room[16];

    cr_expect_eq(tls_flight_send(&flight, "one ", 4), 4);
    cr_expect_eq(tls_flight_send(&flight, "two", 3), 3);
    cr_expect_eq(read(far, room, sizeof room), -1);
    cr_expect(tls_flight_flush(&flight));
    cr_expect_eq(read(far, room, sizeof room), 7);
    cr_expect_arr_eq(room, "one two", 7);
    cr_expect(tls_flight_flush(&flight), "nothing is left");
}

/* Reads all that has arrived. Each byte is one more than the one before. */
static void expect_sequence(unsigned char *next)
{
    unsigned char room[1000];
    ssize_t n;

    while ((n = read(far, room, sizeof room)) > 0) {
        for (ssize_t i = 0; i < n; i++)
            cr_assert_eq(room[i], (*next)++);
    }
}

Test(tls_flight, full_socket_loses_nothing)
{
    static const size_t lengths[] = {1, 700, 4096, 5000, 16384};
    unsigned char data[16384], sent = 0, received = 0;
    int refusals = 0;

    for (int i = 0; i < 500; i++) {
        size_t len = lengths[i % 5];
        size_t done = 0;

        for (size_t at = 0; at < len; at++)
            data[at] = sent++;
        while (done < len) {
            ssize_t n = tls_flight_send(&flight, data + done, len - done);

            if (n < 0) {
                cr_assert_eq(errno, EAGAIN);
                expect_sequence(&received);
                refusals++;
            }
            done += n > 0 ? (size_t)n : 0;
        }
    }
    while (!tls_flight_flush(&flight))
        expect_sequence(&received);
    expect_sequence(&received);
    cr_expect_eq(received, sent);
    cr_expect_gt(refusals, 0);
}

Test(tls_flight, one_read_takes_all_that_has_arrived)
{
    char room[1000];

    cr_assert_eq(write(far, "headbody and more", 17), 17);
    cr_expect_eq(tls_flight_receive(&flight, room, 4), 4);
    cr_expect_arr_eq(room, "head", 4);
    cr_expect_eq(recv(flight.fd, room, sizeof room, 0), -1);
    cr_expect_eq(tls_flight_receive(&flight, room, 4), 4);
    cr_expect_arr_eq(room, "body", 4);
    cr_expect(bytes_equal_str(tls_flight_rest(&flight), " and more"));
    cr_expect_eq(tls_flight_receive(&flight, room, sizeof room), 9);
    cr_expect_eq(tls_flight_receive(&flight, room, sizeof room), -1);
    cr_expect_eq(errno, EAGAIN);
    close(far);
    cr_expect_eq(tls_flight_receive(&flight, room, sizeof room), 0);
}

Test(tls_flight, reads_nothing_while_the_other_side_waits)
{
    char room[8];

    cr_assert_eq(write(far, "early", 5), 5);
    cr_expect_eq(tls_flight_send(&flight, "question", 8), 8);
    cr_expect_eq(tls_flight_receive(&flight, room, sizeof room), -1);
    cr_expect_eq(errno, EAGAIN);
    cr_expect(tls_flight_flush(&flight));
    cr_expect_eq(tls_flight_receive(&flight, room, sizeof room), 5);
}
