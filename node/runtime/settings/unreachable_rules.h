/* unreachable_rules: refuses the rules of an account that nobody can enter.
 *
 * For example, all users are in accounts, but last_value stands at the top level, which is the global account.
 * Publishers would get confirmations, and nothing would be stored.
 *
 * A reload must always be able to remove the last user of an account. So an account with an empty list of users may
 * keep its rules, and so may the global account while no other account has users either.
 *
 * Threads    That of the reading. */
#ifndef NATTER_NODE_RUNTIME_SETTINGS_UNREACHABLE_RULES_H
#define NATTER_NODE_RUNTIME_SETTINGS_UNREACHABLE_RULES_H

#include "node/config/read/auth_build.h"

struct reading;

/* Call it when o->auth has been built from <sources>, and the leaf users and remotes have been read. */
void unreachable_rules_check(struct reading *r, const struct options *o,
                             const struct auth_sources *sources);

#endif
