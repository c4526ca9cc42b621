#include "node/auth/imports.h"

#include "lib/nats/interest.h"
#include "lib/nats/subject.h"

#include <stdlib.h>

bool import_reaches(const struct import *import, struct bytes pattern,
                    char out[TRANSFORM_RESULT_MAX], struct bytes *there)
{
    struct bytes here = subject_transform_source(import->outward);
    char text[TRANSFORM_RESULT_MAX];
    struct bytes both;

    if (pattern.len + here.len > sizeof text)
        return false;
    both = subject_intersect(pattern, here, text);
    return both.len > 0 &&
           subject_transform_pattern(import->outward, both, out, TRANSFORM_RESULT_MAX, there) ==
               TRANSFORM_DONE &&
           (!subject_has_wildcard(*there) || subject_token_count(*there) <= INTEREST_TOKENS_MAX);
}

void imports_free(struct imports *imports)
{
    if (imports == NULL)
        return;
    for (size_t kind = 0; kind < sizeof imports->of / sizeof imports->of[0]; kind++) {
        struct import_list *list = &imports->of[kind];

        for (size_t i = 0; i < list->count; i++) {
            subject_transform_free(list->items[i].outward);
            subject_transform_free(list->items[i].inward);
        }
        free(list->items);
    }
    free(imports);
}
