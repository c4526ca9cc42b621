/* work_budget: keeps one account from slowing down the others.
 *
 * Most operations are cheap. But some subjects have very many subscribers, or match wildcards in very many ways.
 * Finding the receivers of such a message can take milliseconds, during which its shard serves nobody else. And many
 * cheap operations take long, too.
 *
 * Each input of a client has a budget of work. If it is used up, the rest of the input waits until others have had
 * their turn. Heavy work is charged to the account. Afterwards the account is throttled: the node does not read from
 * its clients for at least as long as the work took. So other accounts have at least half of the time, and wait for one
 * piece of work at most.
 *
 *     plan_find(), deliver_batch()    charge what they have done
 *     delivery_charge_collisions()    charges slow searches, if names collide in a table
 *     interest_sync_changes()         charges what other nodes will have to do
 *     enter_account()                 charges the login of a leaf node, which accept_leaf() delays if the account is
 *                                     throttled
 *     client_session_input()          suspends the client
 *     link_session_input()            lets others have their turn; suspends a leaf connection like a client
 *     delivery_publish_routed()       drops messages if the account is throttled, since other accounts need the route,
 *                                     and asks the other node to throttle the account, too
 *
 * The work is estimated from counts, not measured, so it does not depend on the machine's load.
 *
 * Threads   any */
#ifndef NATTER_NODE_BROKER_ACCOUNT_WORK_BUDGET_H
#define NATTER_NODE_BROKER_ACCOUNT_WORK_BUDGET_H

#include <stdatomic.h>
#include <stdint.h>

/* Estimates, in nanoseconds. */
#define WORK_NS_A_NODE UINT64_C(500)     /* visiting a node of the wildcard tree */
#define WORK_NS_A_MATCH UINT64_C(200)    /* adding a subscription to a plan */
#define WORK_NS_A_DELIVERY UINT64_C(150) /* rendering one message for one subscriber */

#define WORK_NS_A_LISTED_BYTE UINT64_C(4) /* checking the permissions of a leaf node */

/* For each byte of a message that gets other headers. Headers may consist of very short lines. */
#define WORK_NS_A_HEADER_BYTE UINT64_C(20)
#define WORK_PAYLOAD_BYTES_A_NS 4

#define WORK_NS_A_COLLISION UINT64_C(100) /* comparing names that have the same hash */

#define WORK_NS_AN_OPERATION UINT64_C(4000)       /* SUB, UNSUB and others, but not PUB */
#define WORK_NS_AN_INTEREST_CHANGE UINT64_C(2000) /* RS+ or RS- of another node */
#define WORK_NS_A_LAST_VALUE UINT64_C(1000)       /* LVAL of another node */

/* One piece of work of this size is heavy: the account is throttled afterwards. */
#define WORK_HEAVY_NS UINT64_C(20000)

/* After work of this length, the account is throttled for twice as long. That grows with the square: a long piece of
 * work delays others more than many short ones. */
#define WORK_LONG_NS UINT64_C(2500000)

/* The budget of one input. */
#define WORK_INPUT_MAX_NS UINT64_C(500000)

/* The same for finding out which messages of a throttled account are cheap. */
#define WORK_SEARCH_MAX_NS UINT64_C(250000)

/* The most that an account is charged at once for changes of its subscriptions: see interest_sync.c. */
#define WORK_CHANGES_MAX_NS UINT64_C(2000000)

struct work_budget {
    /* on the clock of shard->now_ns: here, and on another node that has asked for it */
    _Atomic uint64_t throttled_until_ns;
    _Atomic uint64_t throttled_elsewhere_until_ns;
    _Atomic uint64_t heavy_ns; /* all heavy work so far */
    /* the home shard's: which route was asked last to throttle the account, and until when */
    uint64_t asked_cid;
    uint64_t asked_until_ns;
};

/* Estimates the work for a copy of a message with other headers. <size> includes the headers. */
static inline uint64_t work_ns_of_rewrite(uint64_t header_len, uint64_t size)
{
    return header_len * WORK_NS_A_HEADER_BYTE + size / WORK_PAYLOAD_BYTES_A_NS;
}

/* Charges heavy work that began at <now_ns>, or since then. */
void work_budget_charge(struct work_budget *budget, uint64_t now_ns, uint64_t work_ns);

/* Another node throttles the account for <throttle_ms>. Ignores more than WORK_THROTTLE_MAX_MS. */
#define WORK_THROTTLE_MAX_MS 1000
void work_budget_throttle_elsewhere(struct work_budget *budget, uint64_t now_ns,
                                    uint32_t throttle_ms);

/* Returns how long the account is still throttled on this node; usually 0. Ignores less than WORK_TOLERANCE_NS. */
#define WORK_TOLERANCE_NS UINT64_C(4000000)
static inline uint64_t work_budget_throttled_ns(const struct work_budget *budget, uint64_t now_ns)
{
    uint64_t until_ns = atomic_load_explicit(&budget->throttled_until_ns, memory_order_relaxed);

    return until_ns >= now_ns + WORK_TOLERANCE_NS ? until_ns - now_ns : 0;
}

/* Returns how long the account's clients have to wait, also for other nodes. Clients that wait come back at a random
 * time in the last WORK_TOLERANCE_NS, so that each has its chance to be the first. */
static inline uint64_t work_budget_wait_ns(const struct work_budget *budget, uint64_t now_ns)
{
    uint64_t until_ns =
        atomic_load_explicit(&budget->throttled_elsewhere_until_ns, memory_order_relaxed);
    uint64_t here_ns = work_budget_throttled_ns(budget, now_ns);

    return until_ns >= now_ns + WORK_TOLERANCE_NS && until_ns > now_ns + here_ns ? until_ns - now_ns
                                                                                 : here_ns;
}

#endif
