/* users: the users and permissions of a simulated cluster.
 *
 * Each account has a user without limits, and a restricted one. The restricted user may subscribe to wildcards, but
 * does not receive some subjects that match them. Nodes can reload a second configuration that restricts nobody and has
 * one more account, before the others.
 *
 * Threads  One. */
#ifndef NATTER_TESTS_SIM_USERS_H
#define NATTER_TESTS_SIM_USERS_H

#include "lib/base/bytes.h"

#include <stdbool.h>

struct conf;
struct auth;

struct sim_users {
    struct conf *conf;
    struct auth *auth; /* NULL: nodes have no users */
    struct conf *lax_conf;
    struct auth *lax_auth; /* the configuration without restrictions */
};

void sim_users_init(struct sim_users *users);
void sim_users_fini(struct sim_users *users);

/* Whether restricted users do not receive this subject. */
bool sim_users_are_denied(struct bytes subject);

#endif
