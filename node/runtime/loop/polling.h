/* polling: decides whether a shard without work stays awake, because a response is about to arrive.
 *
 * Waking a thread can take longer than a service needs to respond. So a request lets the shard poll during its next two
 * waits: for the response, and for the next request. Without requests it never polls.
 *
 * Polling must save more time than it wastes, so each of the two waits counts its wasted time. A poll that finds
 * nothing in time adds its duration, and one that finds work subtracts what a wake-up would have cost. Above a
 * threshold the shard sleeps instead, and the count decays, so that it polls again now and then. That happens with slow
 * services, and if other processes need the CPU.
 *
 * Threads  The shard's thread, except for <spent_ns>. */
#ifndef NATTER_NODE_RUNTIME_LOOP_POLLING_H
#define NATTER_NODE_RUNTIME_LOOP_POLLING_H

#include "lib/base/system_file.h"

#include <stdbool.h>
#include <stdint.h>

#define POLLING_NS 50000 /* the longest poll */
#define POLLING_WAITS 2

/* All zero is a shard that does not poll. */
struct polling {
    _Atomic uint64_t spent_ns; /* time of polls, which is not load; its reader resets it */
    uint64_t begun_ns;         /* of the current poll, or 0 */
    unsigned waits_left;
    uint64_t wasted_ns[POLLING_WAITS];
    uint64_t cpu_limit_milli;  /* of the control group */
    uint64_t cpu_limit_due_ns; /* when to read that again */
};

/* A turn of the event loop. Times are those of clock_now_ns(). */
struct polling_turn {
    uint64_t begun_ns;
    uint64_t work_ns; /* spent on reading and writing connections */
    bool has_request; /* it has delivered a message with a reply subject */
};

/* False under a limit of less than one CPU: polling would use up the time that messages need. It reads the limit
 * from <dirs>, at most every ten seconds. */
bool polling_is_affordable(struct polling *polling, const struct system_dirs *dirs,
                           uint64_t now_ns);

/* Call it after each turn. True: begin the next turn without sleeping. */
bool polling_goes_on(struct polling *polling, const struct polling_turn *turn);

#endif
