/* settings_value: parses and checks the value of an option.
 *
 * Everything follows from the option's row; no code here is for a single option.
 *
 * Threads   one at a time for each struct options. Allocates for texts and lists only. */
#ifndef NATTER_LIB_SETTINGS_SETTINGS_VALUE_H
#define NATTER_LIB_SETTINGS_SETTINGS_VALUE_H

#include "lib/base/conf.h"
#include "lib/settings/option_field.h"

/* An error or warning about a value; empty if there is none. It never contains the value, which may be a password. */
struct value_problem {
    char text[512];
};

/* Sets an option from a value in a configuration file. For a list, call it for each member of the array: it appends.
 *   false   the value is wrong; the option is unchanged, and *problem says why
 *   true    the option is set; *problem may contain a warning */
bool option_set_from_conf(const struct settings_program *program, const struct option *option,
                          struct options *options, const struct conf_value *value,
                          struct value_problem *problem);

/* Reads the value of a boolean flag: those of Go's flag package, and those of the configuration file. Returns false if
 * it is something else. */
bool flag_parse_bool(const char *text, bool *out);

/* Sets an option from the value of a flag. A list has commas between its members, and replaces the whole option.
 * Returns as option_set_from_conf(). */
bool option_set_from_flag(const struct settings_program *program, const struct option *option,
                          struct options *options, const char *text, struct value_problem *problem);

#endif
