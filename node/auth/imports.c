#include "node/auth/imports.h"

#include "lib/nats/interest.h"
#include "lib/nats/subject.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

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

static void free_list(struct import_list *list)
{
    if (list->sharers != NULL && atomic_fetch_sub(list->sharers, 1) > 1)
        return;
    for (size_t i = 0; i < list->count; i++) {
        free(list->items[i].account);
        subject_transform_free(list->items[i].outward);
        subject_transform_free(list->items[i].inward);
    }
    free(list->items);
    free(list->sharers);
}

static bool is_same_stream(const struct import *a, const struct import *b)
{
    return strcmp(a->account, b->account) == 0 && a->allows_trace == b->allows_trace &&
           a->is_from_system == b->is_from_system &&
           subject_transform_is_equal(a->inward, b->inward);
}

bool imports_share_streams(struct imports *fresh, struct imports *before)
{
    struct import_list none = {0};
    struct import_list *now = fresh == NULL ? &none : &fresh->of[IMPORT_STREAM];
    struct import_list *kept = before == NULL ? &none : &before->of[IMPORT_STREAM];

    if (now->count != kept->count)
        return false;
    if (now->count == 0 || now->items == kept->items)
        return true;
    for (size_t i = 0; i < now->count; i++) {
        if (!is_same_stream(&now->items[i], &kept->items[i]))
            return false;
    }
    if (kept->sharers == NULL) {
        kept->sharers = malloc(sizeof *kept->sharers);
        if (kept->sharers == NULL)
            return false;
        atomic_init(kept->sharers, 1);
    }
    atomic_fetch_add(kept->sharers, 1);
    free_list(now);
    *now = *kept;
    return true;
}

void imports_free(struct imports *imports)
{
    if (imports == NULL)
        return;
    free_list(&imports->of[IMPORT_STREAM]);
    free_list(&imports->of[IMPORT_SERVICE]);
    free(imports);
}
