/* attacks: load that must not delay a quiet account: a busy account, unauthenticated clients, and attacks on a
 * lookup daemon. tests/bench/end-users has the floods of end users.
 *
 * Each attack uses what an ordinary client may do with default limits. It runs in its own process, and
 * begins again if the node disconnects it.
 *
 * Threads  The main thread. */
#ifndef NATTER_TESTS_BENCH_ATTACKS_H
#define NATTER_TESTS_BENCH_ATTACKS_H

#include <sys/types.h>

#include "tests/bench/options.h"

enum attack_setup {
    ATTACK_NODE,   /* one node */
    ATTACK_LOOKUPD /* two nodes with a lookup daemon */
};

struct attack {
    const char *name;
    /* Runs until the process is killed. */
    void (*run)(const struct load_options *options);
    enum attack_setup setup;
};

extern const struct attack attacks[];
extern const unsigned attack_count;

struct attack_process {
    pid_t pid;
    int ready_fd; /* a byte arrives when the preparations are over, or the node has disconnected the attacker */
    _Atomic uint64_t *checked_guesses; /* passwords that the lookup daemon's HTTP API has checked */
};

/* Starts the attack in a new process. */
struct attack_process attack_start(const struct attack *attack, const struct load_options *options);

/* Whether the preparations are over. Waits at most <wait_ms>. */
bool attack_is_prepared(const struct attack_process *process, int wait_ms);

void attack_stop(struct attack_process *process);

#endif
