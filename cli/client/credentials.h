/* credentials: how a command logs in to a server.
 *
 * Options (--user, --password, --token, --nkey, --creds) come first, then the server's URL, then
 * the variables NATS_USER, NATS_PASSWORD, NATS_TOKEN, NATS_NKEY and NATS_CREDS, as with the
 * `nats` command. --token-file and NATS_TOKEN_FILE are natter's own.
 *
 * libnats 3.4 copies users, passwords and tokens into CONNECT unchanged, and does not decode
 * URLs. So this module decodes them, and escapes the result for JSON.
 *
 * Threads   The main thread. */
#ifndef NATTER_CLI_CLIENT_CREDENTIALS_H
#define NATTER_CLI_CLIENT_CREDENTIALS_H

#include "cli/base/command.h"
#include "lib/base/buffer.h"
#include "lib/nats/user_key.h"

#include <nats/nats.h>

#define CREDENTIALS_BAD_ESCAPE                                                                     \
    "in a user or password, two hexadecimal digits follow '%'; a '%' itself is written %25"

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

natsStatus credentials_set(const struct command_common *c, natsOptions *options);

/* Appends the members of CONNECT that log in, such as ,"user":"ali","pass":"secret". <nonce> is the
 * server's, or NULL. Call it after credentials_choose(). */
void credentials_put_login(struct buffer *connect, const struct command_common *c,
                           const char *nonce);

/* True if the last attempt to connect failed because libnats cannot send the signature. The next
 * attempt creates another one. */
bool credentials_need_retry(void);

/* True if two hexadecimal digits follow each '%' in the URL's user and password. */
bool credentials_are_escaped(const char *url);

/* Returns a copy of <url> for libnats: with its user and password decoded, or without them if
 * <keeps_user> is false. Free it with secret_free(). NULL if memory runs out. The URL must pass
 * credentials_are_escaped(). */
char *credentials_translate_url(const char *url, bool keeps_user);

/* Escapes <text> for a JSON string: libnats copies names and passwords into CONNECT as they are. The caller frees the
 * result. NULL if <text> is NULL or memory runs out. */
char *credentials_escape(const char *text);

/* Fills in the TLS files that <common> lacks. Each may be NULL. The second function takes them from NATS_CA, NATS_CERT
 * and NATS_KEY. */
void credentials_inherit_tls(struct command_common *common, const char *ca, const char *cert,
                             const char *key);
void credentials_inherit_tls_variables(struct command_common *common);

#endif
