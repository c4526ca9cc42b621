/* load_target: connects the load generator (cli/load) to the server of a command.
 *
 * First libnats connects, so that wrong addresses, passwords and certificates are explained as by
 * all other commands. The load generator then logs in to the same server with the same credentials.
 *
 * Ownership  Owns its texts until load_target_close(); the load generator uses them.
 * Threads    The main thread. */
#ifndef NATTER_CLI_COMMANDS_BENCH_LOAD_TARGET_H
#define NATTER_CLI_COMMANDS_BENCH_LOAD_TARGET_H

#include "cli/base/command.h"
#include "cli/client/credentials.h"
#include "cli/load/broker.h"

struct load_target {
    struct load_broker broker;
    struct tls_trust trust;
    struct credentials credentials;
    char *url; /* with user and password */
    char host[256];
    char server_name[80]; /* as in INFO */
    char server_version[32];
    int64_t payload_bytes_max;
};

/* <name> is shown in the server's list of connections. Returns COMMAND_DONE. Otherwise the error
 * has been reported, and there is nothing to close.
 *
 * From then on, errors of the load generator are reported like others. They end the program with
 * COMMAND_FAILED. */
enum command_status load_target_open(struct load_target *t, const struct command_common *common,
                                     const char *name);
void load_target_close(struct load_target *t);

#endif
