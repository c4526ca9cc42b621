/* mesh: checks what the nodes of a simulation know about each other.
 *
 * Each sim_..._flaw() returns a description of the first error, valid until the next call, or NULL if all is correct.
 * Each includes the checks of the one before it, as noted.
 *
 * Threads  One. */
#ifndef NATTER_TESTS_SIM_MESH_H
#define NATTER_TESTS_SIM_MESH_H

#include <stdbool.h>

struct sim;

/* Any two running nodes have exactly one route and one connection. No node has other routes. */
const char *sim_mesh_flaw(struct sim *sim);

/* And each node knows exactly the interest of every other node's clients, and has no other entries in its tables. */
const char *sim_interest_flaw(struct sim *sim);

/* The weaker invariant for a full mesh with last_value rules: each node knows a pattern that covers each subscription
 * of another node, and no pattern that covers none. */
const char *sim_coverage_flaw(struct sim *sim);

/* And INFO tells clients the URLs of exactly the nodes that accept clients. */
const char *sim_urls_flaw(struct sim *sim);

/* No node keeps the address of a node that is gone. */
const char *sim_dial_targets_flaw(struct sim *sim);

/* After all clients have left: no node has anything left of them. */
const char *sim_residue_flaw(struct sim *sim);

/* Formats such a description, for other modules with checks. */
__attribute__((format(printf, 1, 2))) const char *sim_flaw(const char *format, ...);

/* For sim_run_until(). */
bool sim_mesh_is_full(struct sim *sim);
bool sim_interest_is_exact(struct sim *sim);
bool sim_urls_are_exact(struct sim *sim); /* sim_urls_flaw() finds nothing */
bool sim_dial_targets_are_exact(struct sim *sim);

#endif
