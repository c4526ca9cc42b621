/* load_target: connects the load generator (cli/load) to the server of a command.
 *
 * First an ordinary connection is opened, so that wrong addresses, passwords and certificates are explained as by
 * all other commands. The load generator then logs in to the same server with the same credentials.
 *
 * Ownership  Owns its texts until load_target_close(); the load generator uses them.
 * Threads    The main thread. */
#ifndef NATTER_CLI_COMMANDS_BENCH_LOAD_TARGET_H
#define NATTER_CLI_COMMANDS_BENCH_LOAD_TARGET_H

#include "cli/base/command.h"
#include "cli/client/connection.h"
#include "cli/load/broker.h"

struct load_target {
    struct load_broker broker;
    struct tls_trust trust;
    char inbox_prefix[CREDENTIALS_PREFIX_SIZE];
    struct nats_login login;
    char host[URL_HOST_MAX + 1];
    struct server_info info;
};

/* <name> is shown in the server's list of connections. Returns COMMAND_DONE. Otherwise the error
 * has been reported, and there is nothing to close.
 *
 * From then on, errors of the load generator are reported like others. They end the process with
 * COMMAND_FAILED. */
enum command_status load_target_open(struct load_target *t, const struct command_common *common,
                                     const char *name);
void load_target_close(struct load_target *t);

#endif
