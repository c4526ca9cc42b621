/* route_queue: shares the connection to another node fairly between accounts.
 *
 * Messages of all accounts travel over one connection, with the lines about interest. While its outbox holds less
 * than LINK_READY_BYTES, they are appended there. Beyond that they wait in a queue for each account, and the accounts
 * take turns. So an account that sends more than the connection can carry delays its own messages, but hardly those of
 * others.
 *
 *     message or RS+ --> outbox                               (little is waiting)
 *                    --> queue of its account --> outbox      (ROUTE_QUANTUM_BYTES in each turn)
 *
 * Messages of one account stay in order. Its interest goes before them: the reply to a message may come at once, and
 * the other node must know who receives it. pending_interest.h explains how changes of interest wait.
 *
 * Other protocol lines do not wait here, so they may overtake messages. Only PING and PONG must follow the messages
 * before them: a node that stops learns by them that everything has arrived.
 *
 * An account that changes its interest faster than the other node reads holds up its own messages.
 *
 * If there is no room for a message, the account with the longest queue loses its oldest messages; if that account has
 * sent it, this one is lost. So an account that sends little loses nothing, however many others fill the queue.
 *
 * Owns      the waiting messages and interest.
 * Threads   those of the connection: the home shard's, or that of a lane (lane.h).
 * Memory    one allocation for each account that has to wait. route_queue_make_room() limits the bytes.
 * Cost      constant for each message. A PING costs a visit to each account that waits, but only if the one before it
 *           has been answered. */
#ifndef NATTER_NODE_BROKER_CLUSTER_ROUTE_QUEUE_H
#define NATTER_NODE_BROKER_CLUSTER_ROUTE_QUEUE_H

#include "lib/base/bytes.h"
#include "lib/base/table.h"
#include "node/broker/link/link.h"

#include <stdbool.h>
#include <stddef.h>

#define ROUTE_QUANTUM_BYTES ((size_t)32 << 10)

struct account_queue;

/* Queues are grouped by length, to find the longest: group n has those with 2^n to 2^(n+1) - 1 bytes. */
#define ROUTE_QUEUE_LENGTHS 48

struct route_queue {
    struct table accounts;        /* struct account_queue of each account that waits */
    struct account_queue *oldest; /* the same, in the order of their turns: see list.h */
    struct account_queue *newest;
    struct account_queue *by_length[ROUTE_QUEUE_LENGTHS];
    uint64_t lengths;      /* bit n: by_length[n] is not empty */
    size_t pending;        /* bytes of messages in all of them */
    size_t lines_pending;  /* bytes of lines about interest */
    size_t before_pong;    /* bytes among them that must be sent before the next PONG */
    uint32_t pongs;        /* to send then */
    uint32_t pongs_behind; /* for PINGs that have arrived since: see route_queue_ping() */
};

/* Returns where to append a message of <account>: the outbox of <peer>, or the account's queue. When out of memory, it
 * is the outbox. Call route_queue_added() afterwards. */
struct outbox *route_queue_outbox(struct route_queue *queue, struct peer *peer,
                                  const struct account *account);

/* Returns the bytes of the account's messages that wait. */
size_t route_queue_pending(const struct route_queue *queue, const struct account *account);

/* Whether the other node has yet to learn changes of the account's interest. */
bool route_queue_has_interest(const struct route_queue *queue, const struct account *account);

/* Call this when a whole message, or several, have been appended to <outbox>. */
void route_queue_added(struct route_queue *queue, const struct peer *peer, struct outbox *outbox,
                       size_t bytes);

/* Whether <bytes> more fit into <outbox>, an account's queue, if all messages together may have <max> bytes. To make
 * room, it moves the oldest messages of accounts with longer queues to <dropped>. Even if one large message fills the
 * peer's outbox, the queues may use ROUTE_SHARE_BYTES, or an eighth of <max> if that is less. */
#define ROUTE_SHARE_BYTES ((size_t)8 << 20)
bool route_queue_make_room(struct route_queue *queue, const struct peer *peer,
                           const struct outbox *outbox, size_t bytes, size_t max,
                           struct outbox *dropped);

/* Moves the messages of all accounts to <dropped>. */
void route_queue_take_all(struct route_queue *queue, struct outbox *dropped);

/* Whether to send changes of an account's interest as lines. Otherwise note them: lines of <max> bytes wait already. */
bool route_queue_takes_lines(const struct route_queue *queue, const struct peer *peer,
                             const struct account *account, size_t max);

/* Appends whole lines about the interest of <account>, after those that wait. False when out of memory. */
bool route_queue_add_interest(struct route_queue *queue, struct peer *peer,
                              const struct account *account, struct bytes lines);

/* Notes a change of interest that the other node must learn later. False when out of memory. */
bool route_queue_note_interest(struct route_queue *queue, const struct account *account,
                               const struct interest_change *change);

/* Turns all changes noted so far into lines. False when out of memory. */
bool route_queue_write_interest(struct route_queue *queue, const struct peer *peer);

/* Moves waiting interest to the outbox, so that a PING can follow it: about ROUTE_QUANTUM_BYTES of each account, and
 * ROUTE_HURRIED_BYTES in all. Call it again only after the PONG. Returns the bits of the accounts that have more. */
#define ROUTE_HURRIED_BYTES ((size_t)1 << 20)
uint64_t route_queue_hurry_interest(struct route_queue *queue, struct peer *peer);

/* Returns the account's bit in a mask of accounts. Several accounts may share a bit. */
static inline uint64_t route_queue_account_bit(const struct account *account)
{
    return UINT64_C(1) << account->index % 64;
}

/* Moves messages and interest to the peer's outbox: until it has LINK_READY_BYTES, or all. REFILL_LAST discards the
 * interest. Closes the peer when out of memory. */
void route_queue_refill(struct route_queue *queue, struct peer *peer, enum refill how);

/* Answers a PING when all messages that wait now have been moved to the outbox. Call route_queue_answer_pings() after
 * each refill. */
void route_queue_ping(struct route_queue *queue, struct peer *peer);
void route_queue_answer_pings(struct route_queue *queue, struct peer *peer);

void route_queue_check(const struct route_queue *queue);

#endif
