/* client: a program connected to a simulated node.
 *
 * It behaves like a client library: it answers PING and passes each message to the oracle, or keeps it as text for a
 * test. If <responds> is set, it answers each request. Its connection does not use the simulated network.
 *
 * Ownership  The client owns its subscriptions' texts.
 * Threads    One. */
#ifndef NATTER_TESTS_SIM_CLIENT_H
#define NATTER_TESTS_SIM_CLIENT_H

#include "node/broker/api/deadline.h"
#include "tests/sim/socket.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct sim;
struct sim_received;

/* The number of accounts that clients use. The first is the global account. */
#define SIM_ACCOUNTS 3

extern const char *const sim_accounts[SIM_ACCOUNTS];

struct sim_text {
    char *data; /* NUL-terminated */
    size_t len;
    size_t cap;
};

void sim_text_add(struct sim_text *text, struct bytes more);
void sim_text_drop(struct sim_text *text, size_t n); /* removes its first <n> bytes */
void sim_text_fini(struct sim_text *text);

/* A subscription's sid is its index in sim_client.subs, plus 1. */
struct sim_sub {
    char *pattern;
    char *queue; /* NULL: none */
    bool is_ended;
    uint32_t received;
    uint32_t max;      /* ends after this many messages; 0: no limit */
    bool is_known;     /* for the oracle: all nodes knew it when the promise began */
    uint32_t promised; /* promised messages received since then */
    uint32_t *last;    /* by publisher: number of its last message, from 1; 0: none */
    unsigned last_count;
};

struct sim_client {
    struct sim_socket socket; /* first */
    struct sim *sim;
    unsigned index;
    unsigned account; /* index in sim_accounts */
    bool is_gone;
    bool responds;
    bool is_restricted; /* may not receive some subjects: see users.h */
    bool has_no_echo;   /* does not receive its own messages */
    bool is_stalled;    /* reads nothing */
    bool is_slow;       /* reads only what sim_client_read() allows */
    size_t room;        /* that many bytes */
    bool is_gathering;  /* its output waits, so that the node reads several messages at once */
    bool has_stalled;   /* may still receive messages of ended subscriptions */
    bool is_draining;   /* closes the connection after the next PONG */
    bool is_drained;    /* PONG has arrived */
    bool is_of_test;    /* keeps messages as text instead of asking the oracle */
    /* takes its messages instead of the oracle; or NULL */
    void (*receive)(struct sim_client *c, const struct sim_received *message);
    struct sim_sub *subs;
    unsigned sub_count;
    unsigned sub_cap;
    struct sim_text input;  /* an incomplete operation */
    struct sim_text output; /* waits while its node is busy or paused */
    uint32_t first_unsent;  /* number of the first message in output, from 1; 0: none */
    struct sim_text kept;   /* is_of_test: "subject payload|..." */
    struct sim_text info;   /* the last INFO line */
    struct deadline flush;
};

/* Connects to node <node>, which must be running. sim_free() frees the client. */
struct sim_client *sim_client_new(struct sim *sim, unsigned node);
void sim_client_free(struct sim_client *c);

/* Moves the client to this account, before its first subscription. If nodes have users, it logs in again, as
 * the restricted user if <is_restricted>. */
void sim_client_join(struct sim_client *c, unsigned account, bool is_restricted);

/* Whether its user may receive this subject. */
bool sim_client_may_receive(const struct sim_client *c, const char *subject);

/* Sends <text> now, or as soon as its node can read. */
void sim_client_say(struct sim_client *c, struct bytes text);
__attribute__((format(printf, 2, 3))) void sim_client_sayf(struct sim_client *c, const char *format,
                                                           ...);

/* Returns the sid. <queue>: NULL for none. */
unsigned sim_client_subscribe(struct sim_client *c, const char *pattern, const char *queue);
/* Only records the subscription; the caller sends the SUB. */
unsigned sim_client_record_sub(struct sim_client *c, const char *pattern, const char *queue);

void sim_client_unsubscribe(struct sim_client *c, unsigned sid);

/* Ends the subscription after <more> further messages. */
void sim_client_unsubscribe_after(struct sim_client *c, unsigned sid, uint32_t more);

/* Drains: ends all subscriptions, and closes the connection after the next PONG. */
void sim_client_drain(struct sim_client *c);

/* Closes its sending side, and reads until the node closes the connection. */
void sim_client_finish(struct sim_client *c);

/* Disables echo: it no longer receives its own messages. */
void sim_client_disable_echo(struct sim_client *c);

/* Disconnects; loses its connection because the node is gone; continues after its node was paused. */
void sim_client_leave(struct sim_client *c);
void sim_client_lose(struct sim_client *c);
void sim_client_resume(struct sim_client *c);

/* Lets a client with <is_slow> read <bytes> more. */
void sim_client_read(struct sim_client *c, size_t bytes);

/* Stops reading; reads again. */
void sim_client_stall(struct sim_client *c, bool is_stalled);

#endif
