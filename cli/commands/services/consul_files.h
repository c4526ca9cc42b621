/* consul_files: reads a directory of Consul's service definitions.
 *
 * Keys match regardless of case and underscores, and an empty value (null, false, 0, "", [] or {}) counts as absent.
 * docs/reference/discovery.md lists the fields.
 *
 * Threads   The main thread. */
#ifndef NATTER_CLI_COMMANDS_SERVICES_CONSUL_FILES_H
#define NATTER_CLI_COMMANDS_SERVICES_CONSUL_FILES_H

#include "cli/commands/services/health_check.h"

#include <jansson.h>

/* Reads the files *.json and *.hcl in <dir>, and returns a new object that maps the id of each service to its "name",
 * "metadata" and "checks". json_equal() tells whether a service has changed. <address> is for services that have none,
 * and may be NULL. Warns once per file about the fields that it ignores. Returns NULL if the directory cannot be read
 * or a file is invalid, after reporting the first error of each file. */
json_t *consul_files_read(const char *dir, const char *address);

/* Converts an element of "checks". The result points into <check>, and the caller frees its <program>. Returns false if
 * memory runs out. */
bool consul_files_get_check(const json_t *check, struct health_check *out);

#endif
