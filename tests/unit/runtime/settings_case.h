/* settings_case: reads the settings of natter-node (tests/unit/settings/operator.h).
 *
 *     TestSuite(settings, .init = begin, .fini = settings_fixture_fini);
 *
 * Threads   one. */
#ifndef NATTER_TESTS_UNIT_RUNTIME_SETTINGS_CASE_H
#define NATTER_TESTS_UNIT_RUNTIME_SETTINGS_CASE_H

#include "node/config/options.h"
#include "node/runtime/settings/settings_table.h"
#include "tests/unit/settings/operator.h"

static inline void begin(void)
{
    settings_fixture_init(node_program());
}

/* Whether a configuration file with this text fails with exactly this line. */
static inline bool is_refused(const char *text, const char *line)
{
    char expected[1024];

    snprintf(expected, sizeof expected, "natter-node: %s\n", line);
    if (config(text) == NULL && action == SETTINGS_EXIT_FAILURE && strcmp(err_text, expected) == 0)
        return true;
    fprintf(stderr, "got %s", err_text);
    return false;
}

/* Whether it fails with an error at this place, "n.conf:1:7: ". For errors whose text is tested elsewhere. */
static inline bool is_refused_at(const char *text, const char *place)
{
    char expected[128];

    snprintf(expected, sizeof expected, "natter-node: %s", place);
    if (config(text) == NULL && action == SETTINGS_EXIT_FAILURE &&
        strncmp(err_text, expected, strlen(expected)) == 0)
        return true;
    fprintf(stderr, "got %s", err_text);
    return false;
}

#endif
