/* suggest: finds the name that a misspelled one probably means, for "did you mean" in error messages.
 *
 * Threads    Any. Allocates nothing. */
#ifndef NATTER_LIB_BASE_SUGGEST_H
#define NATTER_LIB_BASE_SUGGEST_H

#include "lib/base/conf.h"

#define UNKNOWN_KEY_TEXT_MAX 300

/* Whether the unknown <given> probably means <name>: it is its beginning, or has one or two typing errors. */
bool word_is_similar(struct bytes name, struct bytes given);

/* Writes the error message for the unknown key of <value>. <keys> are those of its block, separated by spaces and
 * optionally commas. Returns whether the message suggests one of them. */
bool unknown_key_describe(const struct conf_value *value, const char *keys,
                          char text[UNKNOWN_KEY_TEXT_MAX]);

#endif
