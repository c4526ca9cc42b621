/* daemon: HTTP requests to a lookup daemon (docs/guides/lookup-daemons.md).
 *
 * If several daemons are configured, requests go to the first until it fails, then to the next
 * one, and never back. A daemon has failed if it does not answer, cuts off its answer, or
 * answers 503. Any other error is final. Redirections are not followed, and no proxy is used.
 *
 * There are two exceptions, in which the first daemon follows the last: for --timeout, while a daemon has just started
 * and does not know the answer yet, or has no node for clients; and without limit after daemon.never_gives_up is set.
 *
 * Errors are reported with the daemon's URL, but never with its password.
 *
 * Limits     DAEMON_ANSWERS_BYTES_MAX, and --timeout for each answer. */
#ifndef NATTER_CLI_QUERY_DAEMON_H
#define NATTER_CLI_QUERY_DAEMON_H

#include "cli/base/command.h"
#include "cli/client/connection.h"
#include "cli/query/daemon_url.h"
#include "cli/query/transfer.h"
#include "lib/base/buffer.h"

#include <jansson.h>

#define DAEMON_TIMEOUT_MS 5000
#define DAEMON_RETRY_MS 250                         /* before a request is repeated */
#define DAEMON_ANSWERS_BYTES_MAX ((size_t)64 << 20) /* all answers for one command */

/* Used if neither an option nor the URL contains credentials. */
#define DAEMON_USER_VARIABLE "NATTER_LOOKUPD_USER"
#define DAEMON_PASSWORD_VARIABLE "NATTER_LOOKUPD_PASSWORD"
#define DAEMON_TOKEN_VARIABLE "NATTER_LOOKUPD_TOKEN"

/* The first member of the options of commands that ask a lookup daemon. */
struct daemon_options {
    struct command_common common;
    int64_t timeout_ms;    /* for one answer of one daemon */
    struct daemon *opened; /* set by daemon_run() */
};

/* The first member of the options of commands that print a list. */
struct daemon_list_options {
    struct daemon_options daemon;
    const char *account; /* NULL: see context_account.h; only for commands about subjects */
    const char *cluster; /* NULL: all */
    uint32_t limit;      /* 0: no limit */
    uint32_t offset;
};

#define DAEMON_OPTIONS_DEFAULT {.timeout_ms = DAEMON_TIMEOUT_MS}
#define DAEMON_LIST_OPTIONS_DEFAULT {.daemon = DAEMON_OPTIONS_DEFAULT}

/* clang-format off */
#define DAEMON_LOOKUPD_ROW \
    {'l', "lookupd", "URL", ARGS_URL, 0, offsetof(struct command_common, lookupd), \
     "host[:port] or http[s]://host:port; separate several\n" \
     "with commas; they are tried in this order"}
/* clang-format on */

extern const struct args_group daemon_group;          /* --json, --lookupd, --user, ...  */
extern const struct args_group daemon_list_group;     /* --cluster, --limit, --offset */
extern const struct args_group daemon_subjects_group; /* the same and --account */

/* Why a daemon failed, and the process's exit status if no other daemon answers. */
struct daemon_failure {
    char text[256];
    enum command_status status;
    bool is_not_ready; /* it works, but does not know the answer yet */
    bool is_forbidden; /* a monitoring port has answered 403 */
};

struct daemon {
    struct daemon_urls urls;
    size_t at; /* the index of the current daemon */
    int64_t timeout_ms;
    const struct command_common *common; /* for the credentials and TLS files */
    bool never_gives_up;
    bool is_finding_nodes; /* see daemon_connect_to_node() */
    /* Of the last answer, even of a 404, for blocking queries; empty: it had none. */
    char index[24];
    size_t taken_bytes; /* total size of the previous answers */
};

#define DAEMON_FILTERS_MAX 4

/* Its parts make a URL such as /nodes/n1/drain, or /nodes?zone=eu&limit=5. Only <path> is required. */
struct daemon_request {
    const char *path;
    const char *item;
    const char *action;                         /* makes it a POST */
    const char *filters[DAEMON_FILTERS_MAX][2]; /* a name, and a value or NULL */
    const char *part;                           /* of the item, such as "config" */
    const char *account;
    const char *cluster;
    char query[80]; /* further arguments, already escaped; filters count only with them */

    int64_t wait_ms; /* how long the daemon may hold the answer back, in addition to --timeout */
    const char *unknown; /* the error text for status 404, such as "no node n1 is registered" */
    bool ignores_404;    /* the caller reports status 404 itself */
};

/* Runs a command that asks a lookup daemon, unless its addresses are wrong. Returns the exit status. */
enum command_status daemon_run(const struct command *command, struct daemon_options *options);

/* Sends a request. On COMMAND_DONE, *out is the answer's JSON object; call json_decref() on it.
 * Otherwise the error has been reported. */
enum command_status daemon_fetch(struct daemon *d, const struct daemon_request *q, json_t **out);

/* Like connection_open(), but if common->lookupd is set, connects to one of the nodes that the daemon recommends.
 * The login options go only to nodes; the daemon gets the login in its URL or its variables. The TLS options require
 * TLS of nodes, and also apply to an https:// daemon. Each daemon has <limit_ms> to answer, at most
 * DAEMON_TIMEOUT_MS. A reconnect asks the daemons again, and uses the known nodes if none answers. */
enum command_status daemon_connect_to_node(struct connection *c,
                                           const struct command_common *common, const char *name,
                                           enum connection_use use, int64_t limit_ms);

/* The same for a CONNECTION_TO_REGISTER, which does not wait: see connection_start(). */
enum command_status daemon_start_sidecar(struct connection *c, const struct command_common *common,
                                         const char *name);

/* Describes the error of a request whose code is not CURLE_OK. */
void daemon_explain_curl_error(const struct transfer *t, struct daemon_failure *failure);

/* Gives a request to a lookup daemon or a monitoring port the TLS files of <common>, or else of the variables. An
 * inherited CA is trusted in addition to those of the system: it is that of the nodes, and this server may have a
 * public certificate. */
void daemon_use_tls_files(struct transfer *t, const struct command_common *common);

#endif
