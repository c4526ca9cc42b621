/* fake_operator: the runtime's part in operator mode, for peers on the home shard. The test decides when tasks run.
 *
 *     configure("trusted_keys: O...\nresolver: MEMORY\nresolver_preload { ... }");
 *     fake_operator_open();
 *
 * Threads   one. */
#ifndef NATTER_TESTS_UNIT_BROKER_FAKE_OPERATOR_H
#define NATTER_TESTS_UNIT_BROKER_FAKE_OPERATOR_H

void fake_operator_open(void);
void fake_operator_close(void); /* in place of fixture_close(), also without fake_operator_open() */

/* Runs up to <count> tasks, and lets a millisecond pass. */
void run_tasks(unsigned count);

#endif
