/* work_budget: throttles an account after heavy work, so that it does not slow down the others.
 *
 * The shards measure the work and charge it (shard/step.h). Afterwards the node does not read from the account's
 * clients for at least twice as long as the work took. So other accounts have most of the time, and wait for one
 * piece of work at most. No pause lasts longer than WORK_PAUSE_MAX_MS, whatever is charged meanwhile.
 *
 *     client_session_input()       lets the client wait
 *     link_session_input()         lets a leaf connection wait like a client
 *     delivery_publish_routed()    delivers, since other accounts need the route, and asks the other node to
 *                                  throttle the account, too
 *
 * Work is *heavy* if it takes much longer than its messages ordinarily do, such as matching a subject against
 * thousands of wildcards. For example, 1 ms of heavy work adds a pause of 3 ms, and 10 ms add 120 ms. Pauses add up,
 * and take effect once they reach WORK_TOLERANCE_NS.
 *
 * Threads   any */
#ifndef NATTER_NODE_BROKER_ACCOUNT_WORK_BUDGET_H
#define NATTER_NODE_BROKER_ACCOUNT_WORK_BUDGET_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define WORK_PAUSE_MAX_MS 1000

/* The pause is 2 * work + work * work / WORK_LONG_NS. It grows with the square, because one long piece of work
 * delays other accounts more than many short ones. */
#define WORK_LONG_NS UINT64_C(1000000)

/* An account that is throttled for so long has had more than a single slow message. */
#define WORK_FAR_BEHIND_NS UINT64_C(50000000)

struct work_budget {
    /* on the clock of shard->now_ns: here, and on another node that has asked for it */
    _Atomic uint64_t throttled_until_ns;
    _Atomic uint64_t throttled_elsewhere_until_ns;
    _Atomic uint64_t latest_end_ns; /* of the current pause */
    _Atomic uint64_t heavy_ns;      /* all heavy work so far */
    /* the link.id of the node that was asked last to throttle the account, and until when */
    _Atomic uint64_t asked_node;
    _Atomic uint64_t asked_until_ns;
    /* when all free changes of interest are available again; only for the home shard: see interest_sync.c */
    uint64_t change_credit_full_ns;
    struct { /* the pauses since the last line of the log: see step_log_pause() */
        _Atomic uint64_t count;
        _Atomic uint64_t work_ns;
        _Atomic uint64_t pause_ns;
        _Atomic uint64_t due_ns; /* of the next line */
    } unlogged;
};

/* Charges heavy work that began at <now_ns>. Returns whether a pause begins with that. */
bool work_budget_charge(struct work_budget *budget, uint64_t now_ns, uint64_t work_ns);

/* Lets the current pause last until <until_ns>, as far as WORK_PAUSE_MAX_MS allows. Never shortens it. */
void work_budget_extend(struct work_budget *budget, uint64_t until_ns);

/* Another node throttles the account for <throttle_ms>. Ignores more than WORK_PAUSE_MAX_MS. Returns by how much
 * that lengthens the pause. */
uint64_t work_budget_throttle_elsewhere(struct work_budget *budget, uint64_t now_ns,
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
