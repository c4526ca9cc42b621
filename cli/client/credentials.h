/* credentials: how a command logs in to a server.
 *
 * Options (--user, --password, --token, --nkey, --creds) come first, then the server's URL, then
 * the variables NATS_USER, NATS_PASSWORD, NATS_TOKEN, NATS_NKEY and NATS_CREDS, as with the
 * `nats` command. --token-file and NATS_TOKEN_FILE are natter's own. */
#ifndef NATTER_CLI_CLIENT_CREDENTIALS_H
#define NATTER_CLI_CLIENT_CREDENTIALS_H

#include "cli/base/command.h"
#include "lib/nats/nats_client.h"

/* The value of an environment variable. NULL if it is unset or empty. */
const char *credentials_read_variable(const char *name);

/* Returns false and sets *error if the options contradict each other. */
bool credentials_check_options(const struct command_common *common, struct args_error *error);

/* True if an option contains credentials. Those in URLs are then ignored. */
bool credentials_are_given(const struct command_common *common);

/* Completes the credentials in <c> from variables and files. It then has at most one way to log in, but <creds> can
 * have a user or a token beside it. A user without a password is a token. <url_has_user>: at least one URL contains
 * credentials. Returns false if a file cannot be used, after reporting the error. */
bool credentials_choose(struct command_common *c, bool url_has_user);

/* Reads the file <name> with a seed, and with a JWT if <has_jwt>. Returns false after reporting the
 * error, which begins with <option>. */
bool credentials_read_key(struct user_key *key, const char *option, const char *name, bool has_jwt);

/* Writes "_REPLY.<namespace>" and returns true if <c> has the token of a pod. Otherwise writes "_INBOX". Call it after
 * credentials_choose(). */
#define CREDENTIALS_PREFIX_SIZE 220 /* an inbox then fits the default max_subject of an end user */
bool credentials_write_inbox_prefix(const struct command_common *c,
                                    char out[CREDENTIALS_PREFIX_SIZE]);

/* Sets the credentials for one attempt to log in at <url>. It reads --token-file and --creds again, and uses their
 * earlier content if they are invalid now, or were pipes. Call it after credentials_choose(). The texts are valid until
 * the next call. */
void credentials_fill_login(const struct command_common *c, const char *url,
                            struct nats_login *login);

/* Says what may be wrong if the server has refused the login. */
const char *credentials_explain_refusal(const struct command_common *c, bool url_has_user);

/* Completes the TLS files of <c> from variables. Returns false if they cannot be read, after reporting the error. */
bool credentials_choose_tls(struct command_common *c);

/* Fills in the TLS files that <common> lacks. Each may be NULL. The second function takes them from NATS_CA, NATS_CERT
 * and NATS_KEY. */
void credentials_inherit_tls(struct command_common *common, const char *ca, const char *cert,
                             const char *key);
void credentials_inherit_tls_variables(struct command_common *common);

#endif
