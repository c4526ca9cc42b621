/* context_account: the account about which commands ask a lookup daemon. */
#ifndef NATTER_CLI_QUERY_CONTEXT_ACCOUNT_H
#define NATTER_CLI_QUERY_CONTEXT_ACCOUNT_H

#include "cli/base/command.h"

/* Returns <given>, the value of --account, unless that is NULL. Then returns the context's member
 * "account", or else asks the context's server, once, for the account of the context's user.
 * NULL: there is no context, or the server does not answer, which has been reported. */
const char *context_account(const struct command_common *common, const char *given);

#endif
