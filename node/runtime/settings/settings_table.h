/* settings_table: the options of natter-node.
 *
 * To add an option, add a row to settings_table.c and a field to node/config/options.h. lib/settings/program.h
 * explains the rows. settings_check.c has the rules for options that depend on each other.
 *
 * Threads   any: constant data. */
#ifndef NATTER_NODE_RUNTIME_SETTINGS_SETTINGS_TABLE_H
#define NATTER_NODE_RUNTIME_SETTINGS_SETTINGS_TABLE_H

#include "lib/settings/program.h"

/* Returns all options, with those of the modules. Only one thread may make the first call. */
const struct settings_program *node_program(void);

/* The same without the modules. */
extern const struct settings_program broker_program;

/* The address that the monitoring port listens on. */
const char *monitoring_host(const struct options *options);

/* The functions that broker_program points to, in settings_check.c. */
void settings_imply(struct options *options);
void settings_check(struct reading *reading, const struct options *options);
void settings_check_merged(struct reading *reading, const struct options *options);
void settings_derive(struct reading *reading, struct options *options);
void settings_release(struct options *options);

#endif
