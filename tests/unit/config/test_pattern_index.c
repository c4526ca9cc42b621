#include "lib/nats/subject.h"
#include "node/config/read/pattern_index.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

constexpr uint32_t PATTERN_COUNT = 4 + 3 * 4 + 9 * 4;

/* Writes all patterns with up to three of the tokens a, b, * and >. */
static void make_patterns(char patterns[PATTERN_COUNT][8])
{
    uint32_t count = 0;

    for (const char *token = "ab*>"; *token != '\0'; token++)
        snprintf(patterns[count++], 8, "%c", *token);
    for (uint32_t i = 0; count < PATTERN_COUNT; i++) {
        char start[4];

        memcpy(start, patterns[i], sizeof start);
        for (const char *token = "ab*>"; strchr(start, '>') == nullptr && *token != '\0'; token++)
            snprintf(patterns[count++], 8, "%.3s.%c", start, *token);
    }
}

Test(pattern_index, finds_the_same_patterns_as_comparing_each_one)
{
    char patterns[PATTERN_COUNT][8] = {};
    struct pattern_index index = {};
    int scope = 0;
    int other_scope = 0;

    make_patterns(patterns);
    for (uint32_t i = 0; i < PATTERN_COUNT; i++)
        cr_assert(pattern_index_add(&index, &scope, bytes_of_str(patterns[i]), i));
    cr_expect_not(pattern_index_has_scope(&index, &other_scope));
    cr_assert(pattern_index_add(&index, &other_scope, bytes_of_str(">"), PATTERN_COUNT));
    cr_expect(pattern_index_has_scope(&index, &other_scope));
    for (uint32_t i = 0; i < 2 * PATTERN_COUNT; i++) {
        struct bytes sought = bytes_of_str(patterns[i / 2]);
        bool covers = i % 2 == 0;
        struct pattern_numbers found = {};
        uint32_t at = 0;

        cr_assert(pattern_index_find(&index, &scope, sought,
                                     covers ? PATTERN_COVERS : PATTERN_OVERLAPS, &found));
        for (uint32_t k = 0; k < PATTERN_COUNT; k++) {
            if ((covers ? subject_covers : subject_overlap)(bytes_of_str(patterns[k]), sought))
                cr_assert(at < found.count && found.items[at++] == k, "%s for %s", patterns[k],
                          sought.data);
        }
        cr_expect_eq(found.count, at, "%s", sought.data);
        free(found.items);
    }
    pattern_index_fini(&index);
}
