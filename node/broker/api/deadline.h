/* deadline: a timer with the function to call when it expires.
 *
 * Threads    Its shard's. turn_tick() calls <act>. */
#ifndef NATTER_NODE_BROKER_API_DEADLINE_H
#define NATTER_NODE_BROKER_API_DEADLINE_H

#include "lib/base/timers.h"

struct deadline {
    struct timer timer; /* first */
    void (*act)(struct deadline *deadline, uint64_t now_ns);
};

#endif
