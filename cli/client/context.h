/* context: servers and credentials that the user has saved under a name.
 *
 * The files are those of the `nats` command, so both CLIs have the same contexts:
 *
 *     ~/.config/nats/context/shop.json    {"url": "nats://nats.example", "user": "ali", ...}
 *     ~/.config/nats/context.txt          the name of the selected context
 *
 * natter adds the members "lookupd" and "account", and keeps members that it does not know.
 * XDG_CONFIG_HOME replaces ~/.config. Files are written with mode 600: they contain passwords.
 *
 * Ownership  Texts that context_apply() stores live until the process ends.
 * Threads    The main thread. */
#ifndef NATTER_CLI_CLIENT_CONTEXT_H
#define NATTER_CLI_CLIENT_CONTEXT_H

#include "cli/base/command.h"

#include <jansson.h>

#define CONTEXT_VARIABLE "NATS_CONTEXT"
#define CONTEXT_NAME_MAX 200

/* Fills in options that the user has not given.
 *
 * --context comes before the variables, but after the other options. NATS_CONTEXT and the
 * selected context are used only if neither an option nor a variable names a server: so saved
 * passwords go only to the servers that they were saved with.
 *
 * Returns false if the context cannot be used, after reporting the error. */
bool context_apply(struct command_common *common, enum command_peer peer);

/* The name of the context that context_apply() uses. NULL: none. */
const char *context_choose(const struct command_common *common, enum command_peer peer);

/* An array of all names, sorted. The caller frees it. */
json_t *context_names(void);

/* The name of the selected context. It is valid until the next call. NULL if none is selected. */
const char *context_selected(void);

/* Selects a context, or none if <name> is NULL. These functions return false on failure, after
 * reporting the error. */
bool context_select(const char *name);

/* Returns an object, or NULL after reporting the error. */
json_t *context_load(const char *name);

/* Whether a context with this name exists. */
bool context_exists(const char *name);

/* Replaces or creates the file, or the target of a symbolic link. Removing a link leaves its target. */
bool context_save(const char *name, const json_t *context);
bool context_remove(const char *name);

/* A copy for printing, without passwords, tokens, and the users in URLs. Its member "secrets" names
 * the members that had some, such as ["password","url"]. */
json_t *context_without_secrets(const json_t *context);

#endif
