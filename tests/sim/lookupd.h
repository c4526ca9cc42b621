/* lookupd: one simulated lookup daemon: the real registry without the runtime.
 *
 * It works in turns, like the runtime. A connection, bytes or a timer arrive, and the registry acts. Then it writes
 * output as far as there is room, frees closed sessions, and checks all structures.
 * A lookup daemon is a host (host.h). At each start it has a new id and an empty registry.
 *
 * Ownership  The daemon owns its registry and sessions.
 * Threads    One. */
#ifndef NATTER_TESTS_SIM_LOOKUPD_H
#define NATTER_TESTS_SIM_LOOKUPD_H

#include "lookupd/discovery/directory/instances.h"
#include "lookupd/registry/members/registry.h"
#include "node/broker/api/deadline.h"
#include "tests/sim/host.h"

#include <stdbool.h>
#include <stdint.h>

#define SIM_LOOKUPD_PORT 4160

struct sim_lookupd_conn;

struct sim_lookupd {
    struct sim_host host; /* first */
    struct registry_options options;
    struct registry registry;
    struct instances instances;
    struct sim_lookupd_conn *dirty; /* sessions with output, or closing */
    struct deadline wake;           /* the registry's next timer */
    bool is_in_turn;
    uint64_t turns;
    bool is_timed;     /* measure the registry's CPU time, for benchmarks */
    uint64_t spent_ns; /* CPU time, if is_timed */
};

/* Names it "lookup<number>". It is down and has default options, which can be changed before it starts. */
void sim_lookupd_init(struct sim_lookupd *lookupd, struct sim *sim, unsigned index,
                      unsigned number);

/* Begin and end a turn. Call the registry only in between. */
void sim_lookupd_begin(struct sim_lookupd *lookupd);
void sim_lookupd_end(struct sim_lookupd *lookupd);

#endif
