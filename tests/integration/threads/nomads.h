/* nomads: clients that move on from one account to the next, so that the nodes free accounts and reuse their structs.
 *
 * Threads   The test's. */
#ifndef NATTER_TESTS_INTEGRATION_THREADS_NOMADS_H
#define NATTER_TESTS_INTEGRATION_THREADS_NOMADS_H

/* Lets them wander until the nodes have freed many accounts. Calls <run_round> meanwhile, which must not reload. Fails
 * the test if a nomad gets a message of another account, or does not hear from all nodes. */
void nomads_wander(void (*run_round)(void));

#endif
