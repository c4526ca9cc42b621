/* oracle: checks every message that clients of a simulated cluster receive.
 *
 * It knows all subscriptions, and so who must receive a message. It always checks that
 * - a message stays in its account, and reaches only matching subscriptions that have not ended
 * - no subscription receives a message twice, and a queue group has at most one receiver
 * - a plain subscription receives the messages of one publisher in order
 * - a request that was answered by 503 has reached nobody.
 *
 * Two stronger modes apply to messages published while they are on:
 * - exact      Nothing is broken and interest has settled. Every matching subscription receives the message, and
 *              one member of each queue group: the nearest, if the cluster prefers near members.
 *              A request without responders is answered by 503.
 * - promised   Nothing is broken, but clients come and go. A subscription that all nodes know, and that stays, receives
 *              each message once. So does a queue group with such a member, even if other members leave.
 *
 * Ownership  The oracle owns its records.
 * Threads    One. */
#ifndef NATTER_TESTS_SIM_ORACLE_H
#define NATTER_TESTS_SIM_ORACLE_H

#include "lib/base/bytes.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SIM_QUEUES 4 /* queue groups are named "q0", "q1" ... */
#define SIM_SUBJECT_MAX 48

struct sim;
struct sim_client;
struct sim_message;

struct sim_oracle {
    struct sim_message *messages;
    uint32_t count;
    uint32_t cap;
    uint32_t first_unsettled; /* sim_oracle_settle() has checked all messages before this one */
    bool is_exact;            /* messages published now must arrive */
    bool is_promised;         /* the same, for subscriptions that stay */
    uint64_t received;
    uint64_t lost; /* messages that faults may lose, and did */
};

/* <c> publishes <size> bytes, at least 9. <reply>: NULL for none. */
void sim_oracle_publish(struct sim_client *c, const char *subject, const char *reply, size_t size);

/* <c> sends a request: it subscribes to a new inbox and publishes with that as reply, in one write. */
void sim_oracle_request(struct sim_client *c, const char *subject, size_t size);

/* A message that <c> received under <sid>. <headers> and <payload> do not overlap. */
struct sim_received {
    unsigned sid;
    struct bytes subject;
    struct bytes reply;
    struct bytes headers;
    struct bytes payload;
};

void sim_oracle_receive(struct sim_client *c, const struct sim_received *message);

/* Promises all messages published from now on to the subscriptions that exist now. All nodes must know all
 * interest, and nothing may break until sim_oracle_settle(). */
void sim_oracle_promise(struct sim *sim);

/* Checks that all messages published so far have arrived where they must. Call it when nothing is in flight. */
void sim_oracle_settle(struct sim *sim);

void sim_oracle_fini(struct sim_oracle *oracle);

#endif
