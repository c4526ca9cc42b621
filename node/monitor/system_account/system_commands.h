/* system_commands: requests in the system account that change something, and closing clients on any shard.
 *
 * Threads   the home shard's. It waits for the other shards, which do their part between two turns.
 *           visit_all() runs on one shard after another, so the visitors share their context without a lock. */
#ifndef NATTER_NODE_MONITOR_SYSTEM_ACCOUNT_SYSTEM_COMMANDS_H
#define NATTER_NODE_MONITOR_SYSTEM_ACCOUNT_SYSTEM_COMMANDS_H

#include "node/monitor/system_account/system_account.h"

/* Runs KICK or LDM, and fills in <answer>. */
void system_commands_run(struct system_account *system, const struct system_question *question,
                         struct system_answer *answer);

/* Closes the newest clients of an account. */
void system_commands_close_newest(struct shard *home, const struct account *account,
                                  uint32_t count);

#endif
