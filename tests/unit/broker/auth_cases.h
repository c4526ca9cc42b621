/* auth_cases: accounts and users for the node under test.
 *
 *     fixture_open(2);
 *     configure("accounts { SHOP { users: [ {user: ali, password: x} ] } }");
 *     struct client *ali = join_as(0, "ali");
 *
 * Owns      the configurations, until the program ends.
 * Threads   one. */
#ifndef NATTER_TESTS_UNIT_BROKER_AUTH_CASES_H
#define NATTER_TESTS_UNIT_BROKER_AUTH_CASES_H

#include "tests/unit/broker/fixture.h"

/* Applies this configuration, as at the start or in a reload. "of_nodes" stands for
 * cluster.permissions, and "verify_and_map" for that option of tls. */
void configure(const char *text);

/* Returns a client of this user with the password "x". It supports headers and no_responders. */
struct client *join_as(unsigned shard, const char *user);

#endif
