/* pattern_index: finds the patterns that cover or overlap another pattern, without a look at all of them.
 *
 * A tree with one level per token, like lib/nats/interest.h, whose searches cannot have wildcards. Each pattern belongs
 * to a *scope*, such as an account, and carries a number. Both are the caller's choice. All patterns must be valid.
 *
 * Ownership  The index refers to the texts of its patterns, which must outlive it.
 * Threads    One at a time. */
#ifndef NATTER_NODE_CONFIG_READ_PATTERN_INDEX_H
#define NATTER_NODE_CONFIG_READ_PATTERN_INDEX_H

#include "lib/base/bytes.h"
#include "lib/base/table.h"

/* A zeroed struct is an empty index. */
struct pattern_index {
    struct table nodes; /* by parent and token */
};

struct pattern_numbers {
    uint32_t *items;
    uint32_t count;
    uint32_t cap;
};

enum pattern_relation {
    PATTERN_COVERS,  /* it matches every subject that the sought pattern matches */
    PATTERN_OVERLAPS /* it matches at least one of them */
};

/* <scope> is any address. False when out of memory. */
bool pattern_index_add(struct pattern_index *index, const void *scope, struct bytes pattern,
                       uint32_t number);

bool pattern_index_has_scope(const struct pattern_index *index, const void *scope);

/* Fills *out, which begins as zeros, with the numbers of the patterns that have this <relation> to <sought>, in
 * ascending order. The caller frees out->items. False when out of memory. */
bool pattern_index_find(const struct pattern_index *index, const void *scope, struct bytes sought,
                        enum pattern_relation relation, struct pattern_numbers *out);

void pattern_index_fini(struct pattern_index *index);

#endif
