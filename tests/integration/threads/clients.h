/* clients: NATS clients that never block. One loop serves them all.
 *
 * Threads   The test's, except for connect_to_port(). */
#ifndef NATTER_TESTS_INTEGRATION_THREADS_CLIENTS_H
#define NATTER_TESTS_INTEGRATION_THREADS_CLIENTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Less than a minute: libev then wakes up by itself, which would hide a missed wake-up. */
#define SILENCE_SECONDS_MAX 55

/* The texts are valid during the call, and end with NUL. */
struct received {
    const char *subject;
    unsigned sid;
    const char *reply; /* NULL: none */
    const char *payload;
    size_t len;
    bool is_stored; /* a last value, and no live message */
};

struct text {
    char *data;
    size_t len;
    size_t size;
};

struct test_client {
    void (*on_message)(struct test_client *client, const struct received *message);
    void (*on_pong)(void); /* may be NULL */
    unsigned pings_out;
    int fd;
    struct text in;
    struct text out;
};

/* Returns a socket that does not block, or -1. */
int connect_to_port(uint16_t port);

/* The caller sets <on_message>. The user's password is its name. */
void client_connect(struct test_client *client, uint16_t port, const char *user);

/* These queue text until clients_serve(). */
__attribute__((format(printf, 2, 3))) void client_say(struct test_client *client,
                                                      const char *format, ...);
void client_ping(struct test_client *client);

/* Writes, waits up to <timeout_ms> for input, and handles it. Returns whether a message or a PONG has arrived. Fails
 * the test if a node sends an error, or closes a client. */
bool clients_serve(int timeout_ms);

void clients_close(void);

#endif
