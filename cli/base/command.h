/* command: describes the commands of the `natter` CLI.
 *
 * Each command is one file that defines `const struct command command_<name>`, and one row in
 * COMMANDS. The CLI uses the struct for parsing, --help, man pages, completion and dispatch.
 * A name may have several words, such as "server list"; command_groups describes the first ones.
 *
 * Threads   Commands run on the main thread, and wait with loop.h. */
#ifndef NATTER_CLI_BASE_COMMAND_H
#define NATTER_CLI_BASE_COMMAND_H

#include "cli/base/args.h"

#include <stdbool.h>
#include <stddef.h>

/* All commands, in the order of --help. */
#define COMMANDS(X)                                                                                \
    X(pub)                                                                                         \
    X(sub)                                                                                         \
    X(req)                                                                                         \
    X(reply)                                                                                       \
    X(forward)                                                                                     \
    X(register)                                                                                    \
    X(trace)                                                                                       \
    X(rtt)                                                                                         \
    X(service_list)                                                                                \
    X(service_info)                                                                                \
    X(service_stats)                                                                               \
    X(bench_pub)                                                                                   \
    X(bench_sub)                                                                                   \
    X(bench_request)                                                                               \
    X(status)                                                                                      \
    X(nodes)                                                                                       \
    X(lookup)                                                                                      \
    X(subjects)                                                                                    \
    X(queues)                                                                                      \
    X(tenants)                                                                                     \
    X(accounts)                                                                                    \
    X(drain)                                                                                       \
    X(undrain)                                                                                     \
    X(tombstone)                                                                                   \
    X(dismiss)                                                                                     \
    X(rebalance)                                                                                   \
    X(server_list)                                                                                 \
    X(server_info)                                                                                 \
    X(server_account)                                                                              \
    X(server_check_connection)                                                                     \
    X(server_check_server)                                                                         \
    X(server_report_connections)                                                                   \
    X(server_report_accounts)                                                                      \
    X(server_report_routes)                                                                        \
    X(server_report_leafnodes)                                                                     \
    X(server_report_traffic)                                                                       \
    X(server_report_lost)                                                                          \
    X(server_kick)                                                                                 \
    X(server_reload)                                                                               \
    X(account_info)                                                                                \
    X(account_kick)                                                                                \
    X(top)                                                                                         \
    X(events)                                                                                      \
    X(context_add)                                                                                 \
    X(context_list)                                                                                \
    X(context_info)                                                                                \
    X(context_select)                                                                              \
    X(context_unselect)                                                                            \
    X(context_remove)                                                                              \
    X(passwd)                                                                                      \
    X(nkey_gen)                                                                                    \
    X(nkey_show)                                                                                   \
    X(token_make)                                                                                  \
    X(token_show)                                                                                  \
    X(completion)

/* X(peer, title): what a command connects to, and its heading in --help. */
#define COMMAND_PEERS(X)                                                                           \
    X(COMMAND_OF_SERVER, "Messages (natter or any NATS server)")                                   \
    X(COMMAND_OF_LOOKUPD, "Cluster (needs a lookup daemon)")                                       \
    X(COMMAND_OF_SYSTEM, "Servers (natter-node or nats-server)")                                   \
    X(COMMAND_OF_USER, "Local (needs no server)")

enum command_peer {
#define COMMAND_PEER_NAME(name, title) name,
    COMMAND_PEERS(COMMAND_PEER_NAME)
#undef COMMAND_PEER_NAME
};

/* X(name, number, meaning): the exit statuses, the same for all commands. */
#define COMMAND_STATUSES(X)                                                                        \
    X(COMMAND_DONE, 0, "success")                                                                  \
    X(COMMAND_FAILED, 1, "the request failed, or its result is incomplete")                        \
    X(COMMAND_USAGE, 2, "invalid arguments; nothing was sent")                                     \
    X(COMMAND_NO_SERVER, 3, "cannot connect to a server or lookup daemon")                         \
    X(COMMAND_NO_RESPONDERS, 4, "no subscribers for the request")                                  \
    X(COMMAND_TIMED_OUT, 5, "timeout before everything arrived")                                   \
    X(COMMAND_NOT_FOUND, 6, "no such node, service or subject")                                    \
    X(COMMAND_INTERRUPTED, 130, "Ctrl-C before everything arrived")                                \
    X(COMMAND_TERMINATED, 143, "SIGTERM before everything arrived")

/* The exit statuses of monitoring plugins. */
#define COMMAND_CHECKS(X)                                                                          \
    X(COMMAND_CHECK_OK, 0, "OK")                                                                   \
    X(COMMAND_CHECK_WARNING, 1, "WARNING")                                                         \
    X(COMMAND_CHECK_CRITICAL, 2, "CRITICAL, also if the server does not answer")                   \
    X(COMMAND_CHECK_UNKNOWN, 3, "UNKNOWN: wrong arguments")

enum command_status {
#define COMMAND_STATUS_NAME(name, number, meaning) name = number,
    COMMAND_STATUSES(COMMAND_STATUS_NAME) COMMAND_CHECKS(COMMAND_STATUS_NAME)
#undef COMMAND_STATUS_NAME
};

/* Options of all commands. This is the first member of each command's options. */
struct command_common {
    /* URLs, separated by commas. NULL: use the environment or the default. A command has one of
     * these two options, depending on its peer. Those with command_discovery_group take either. */
    const char *server;
    const char *lookupd;
    const char *context; /* NULL: the selected one; see context.h */
    const char *user;    /* how to log in to a server; see credentials.h */
    const char *password;
    const char *token;
    const char *token_file;
    const char *nkey;
    const char *creds;
    const char *tls_ca;   /* names of files; NULL: use the system's CA certificates */
    const char *tls_cert; /* NULL: no client certificate */
    const char *tls_key;
    /* The files were not given for this server, but by a context or by variables. */
    bool is_ca_inherited;
    bool is_cert_inherited;
    const char *tls_host; /* the name that the server's certificate contains; NULL: as in the URL */
    /* Shown in /connz. NULL: the name of the command. Only for commands with command_connection_group. */
    const char *connection_name;
    bool is_quiet;
    bool wants_help;
    bool wants_version; /* only without a command */
    bool is_raw;        /* only for commands that print messages */
    bool is_wide;       /* tables show all columns and whole values */
    bool is_json;       /* for commands that print messages or ask a lookup daemon */
};

struct command {
    const char *name;  /* one or several words */
    const char *alias; /* other words for the last one, such as "save, create"; may be NULL */
    enum command_peer peer;
    const char *summary;                /* half a line */
    const char *details;                /* lines, each ending in '\n' */
    const char *examples;               /* lines, each ending in '\n' */
    const struct args_group *groups[8]; /* options; at most 7, since NULL ends them */
    struct args_operand operands[4];    /* at most 3, since a row without name ends them */
    const void *defaults;               /* an options struct of <options_bytes>; NULL: all zero */
    size_t options_bytes;
    /* Reports errors itself. main() flushes standard output, and fails if any of it could not be written. */
    enum command_status (*run)(const void *options);
    /* Whether these options make it ask a lookup daemon instead of its <peer>. NULL: none do. */
    bool (*asks_lookupd)(const void *options);
    bool is_check; /* its exit statuses are those of a monitoring plugin; see COMMAND_CHECKS */
};

struct command_group {
    const char *name; /* such as "server" or "server report" */
    const char *alias;
    enum command_peer peer;
    const char *summary;
};

#define COMMAND_DECLARE(name) extern const struct command command_##name;
COMMANDS(COMMAND_DECLARE)
#undef COMMAND_DECLARE

extern const struct command *const command_all[];   /* ends with NULL */
extern const struct command_group command_groups[]; /* ends with a row without name */

/* Finds the command whose name argv begins with, and the number of its words. NULL if there is
 * none. */
const struct command *command_find(int argc, char **argv, int *word_count);

/* Reports what to use instead, if argv begins with a command of `nats` that natter does not have.
 * Otherwise returns false. */
bool command_report_substitute(int argc, char **argv);

/* Like command_find(), for the longest name of a group. */
const struct command_group *command_find_group(int argc, char **argv, int *word_count);

/* The name of <command> without the words of <group>. NULL if the command is not in the group.
 * <group> may be NULL. */
const char *command_word_in_group(const struct command *command, const struct command_group *group);

extern const struct args_group command_help_group;       /* only --help */
extern const struct args_group command_common_group;     /* --server, --quiet, --help */
extern const struct args_group command_connection_group; /* --name */
extern const struct args_group command_discovery_group;  /* --lookupd in place of --server */
extern const struct args_group command_output_group;     /* --raw, --json */
extern const struct args_group command_program_group;    /* --server, --lookupd, ..., --version */

#endif
