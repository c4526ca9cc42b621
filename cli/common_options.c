/* The options that several commands share, and those of the program itself. */
#include "cli/base/command.h"
#include "cli/query/daemon.h"

#define FIELD(name) offsetof(struct command_common, name)
#define DAEMON_FIELD(name) offsetof(struct daemon_options, name)
#define LIST_FIELD(name) offsetof(struct daemon_list_options, name)

/* Options that belong to several groups. */
/* clang-format would put each value on a line of its own. */
/* clang-format off */
#define SERVER_ROW \
    {'s', "server", "URL", ARGS_URL, 0, FIELD(server), \
     "nats://[user:password@]host[:port]; separate several\n" \
     "with commas; tls:// requires TLS"}
#define CREDENTIALS_ROWS \
    {0, "user", "NAME", ARGS_SECRET, 0, FIELD(user), \
     "user name, or a token if there is no password"}, \
    {0, "password", "PASSWORD", ARGS_SECRET, 0, FIELD(password), \
     "password; NATS_PASSWORD is safer"}, \
    {0, "token", "TOKEN", ARGS_SECRET, 0, FIELD(token), "token; NATS_TOKEN is safer"}, \
    {0, "token-file", "FILE", ARGS_TEXT, 0, FIELD(token_file), \
     "file with a token; read at each connect"}, \
    {0, "nkey", "FILE", ARGS_TEXT, 0, FIELD(nkey), "file with a user's NKey seed"}, \
    {0, "creds", "FILE", ARGS_TEXT, 0, FIELD(creds), \
     "credentials file (a user's JWT and NKey seed)"}
#define TLS_CA_ROW \
    {0, "tlsca", "FILE", ARGS_TEXT, 0, FIELD(tls_ca), \
     "verify the server with these CA certificates (PEM)"}
#define TLS_CERT_ROW \
    {0, "tlscert", "FILE", ARGS_TEXT, 0, FIELD(tls_cert), "client certificate (PEM)"}
#define TLS_KEY_ROW \
    {0, "tlskey", "FILE", ARGS_TEXT, 0, FIELD(tls_key), \
     "private key of the client certificate (PEM)"}
#define CONTEXT_ROW \
    {0, "context", "NAME", ARGS_TEXT, 0, FIELD(context), \
     "use this saved context; see 'natter context'"}
#define WIDE_ROW \
    {'w', "wide", NULL, ARGS_FLAG, 0, FIELD(is_wide), \
     "show all columns, and do not truncate values"}
#define QUIET_ROW \
    {0, "quiet", NULL, ARGS_FLAG, 0, FIELD(is_quiet), "print errors only, no notices"}
#define HELP_ROW \
    {'h', "help", NULL, ARGS_FLAG, 0, FIELD(wants_help), "print this help"}
/* clang-format on */

static const struct args_option common_options[] = {SERVER_ROW, CONTEXT_ROW,  CREDENTIALS_ROWS,
                                                    TLS_CA_ROW, TLS_CERT_ROW, TLS_KEY_ROW,
                                                    QUIET_ROW,  HELP_ROW};

const struct args_group command_common_group = ARGS_GROUP("Common options", common_options);

const struct args_group command_help_group = {"Options", &(const struct args_option)HELP_ROW, 1};

/* Not a common option: `natter server check server` has a --name of its own, as in `nats`. */
static const struct args_option connection_options[] = {
    {0, "name", "NAME", ARGS_TEXT, 0, FIELD(connection_name),
     "the connection's name in /connz, logs and traces"},
};

const struct args_group command_connection_group = ARGS_GROUP("Connection", connection_options);

/* Without -l, which is --lines in `natter pub`. */
static const struct args_option discovery_options[] = {
    {0, "lookupd", "URL", ARGS_URL, 0, FIELD(lookupd),
     "in place of --server: get the nodes from this lookup\n"
     "daemon; separate several with commas"},
};

const struct args_group command_discovery_group = ARGS_GROUP("Discovery", discovery_options);

static const struct args_option output_options[] = {
    {'r', "raw", NULL, ARGS_FLAG, 0, FIELD(is_raw), "print only payloads, one per line"},
    {'j', "json", NULL, ARGS_FLAG, 0, FIELD(is_json),
     "print each message as one line of JSON: subject,\n"
     "reply, headers, payload (payload_base64 if binary)"},
};

const struct args_group command_output_group = ARGS_GROUP("Output", output_options);

static const struct args_option daemon_rows[] = {
    {'j', "json", NULL, ARGS_FLAG, 0, FIELD(is_json),
     "print the daemon's response as one line of JSON"},
    WIDE_ROW,
    DAEMON_LOOKUPD_ROW,
    CONTEXT_ROW,
    {'t', "timeout", "DURATION", ARGS_DURATION, 0, DAEMON_FIELD(timeout_ms),
     "timeout for each response"},
    {0, "user", "NAME", ARGS_SECRET, 0, FIELD(user),
     "user of the lookup daemon, or a token if there is no\npassword"},
    {0, "password", "PASSWORD", ARGS_SECRET, 0, FIELD(password),
     "password; NATTER_LOOKUPD_PASSWORD is safer"},
    {0, "token", "TOKEN", ARGS_SECRET, 0, FIELD(token), "token; NATTER_LOOKUPD_TOKEN is safer"},
    TLS_CA_ROW,
    TLS_CERT_ROW,
    TLS_KEY_ROW,
    QUIET_ROW,
    HELP_ROW,
};

const struct args_group daemon_group = ARGS_GROUP("Common options", daemon_rows);

static const struct args_option list_rows[] = {
    {'a', "account", "NAME", ARGS_TEXT, 0, LIST_FIELD(account),
     "this account, instead of the context's or $G"},
    {'c', "cluster", "NAME", ARGS_TEXT, 0, LIST_FIELD(cluster), "only this cluster"},
    {'n', "limit", "N", ARGS_NUMBER, 1, LIST_FIELD(limit), "print at most N"},
    {0, "offset", "N", ARGS_NUMBER, 0, LIST_FIELD(offset), "skip the first N"},
};

const struct args_group daemon_subjects_group = ARGS_GROUP("Filters", list_rows);

/* Without --account, which is the first row. */
const struct args_group daemon_list_group = {
    "Filters",
    list_rows + 1,
    sizeof list_rows / sizeof list_rows[0] - 1,
};

static const struct args_option program_options[] = {
    SERVER_ROW,  DAEMON_LOOKUPD_ROW,
    CONTEXT_ROW, CREDENTIALS_ROWS,
    TLS_CA_ROW,  TLS_CERT_ROW,
    TLS_KEY_ROW, QUIET_ROW,
    HELP_ROW,    {'V', "version", NULL, ARGS_FLAG, 0, FIELD(wants_version), "print the version"},
};

const struct args_group command_program_group = ARGS_GROUP("Common options", program_options);
