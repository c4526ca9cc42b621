/* timers: a heap of deadlines.
 *
 * A timer is a member of the struct it belongs to:
 *
 *     struct client { struct timer ping; ... };
 *
 * The heap reads no clock and makes no callbacks: the caller asks which timers are due. Each node has
 * four children, so setting, moving or cancelling one of a hundred thousand timers takes nine steps.
 *
 * Ownership  The heap owns its array, and has none while no timer is set. Cancel a timer before freeing it.
 * Threads    One: each shard has its own heap.
 * Memory     timers_set() may allocate for an idle timer; moving a timer never allocates. */
#ifndef NATTER_LIB_BASE_TIMERS_H
#define NATTER_LIB_BASE_TIMERS_H

#include <stdbool.h>
#include <stdint.h>

/* Limit of timers in one heap; timers_set() fails beyond it. */
#define TIMERS_MAX (UINT32_C(1) << 28)

/* timers_next_due() when no timer is set. */
#define TIMERS_NEVER UINT64_MAX

/* A zeroed timer is idle. Only the functions below change it. */
struct timer {
    uint64_t due_ns; /* valid while the timer is set */
    uint32_t index;  /* position in the heap, from 1; 0 while idle */
};

/* A zeroed struct is an empty heap. */
struct timers {
    struct timer **heap;
    uint32_t count;
    uint32_t capacity;
};

/* Cancels all timers and frees the array. The heap can be used again. */
void timers_fini(struct timers *ts);

/* Sets <t> to <due_ns>, or moves it if it is already set. Returns false and changes nothing when
 * memory is out; moving never fails. */
bool timers_set(struct timers *ts, struct timer *t, uint64_t due_ns);

/* Reserves space, so that setting the next idle timer cannot fail. Returns false when memory is out. */
bool timers_reserve(struct timers *ts);

/* Makes <t> idle; no effect if it is idle already. */
void timers_cancel(struct timers *ts, struct timer *t);

bool timer_is_set(const struct timer *t);

/* The earliest deadline, or TIMERS_NEVER. */
uint64_t timers_next_due(const struct timers *ts);

/* Removes and returns the earliest timer if it is due at <now_ns>, else NULL. Call it until it
 * returns NULL; timers may be set and cancelled in between. */
struct timer *timers_take_due(struct timers *ts, uint64_t now_ns);

/* Asserts that the structure is consistent; for tests. Takes time in proportion to the number of timers. */
void timers_check(const struct timers *ts);

#endif
