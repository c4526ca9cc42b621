#include "lib/nats/subject_index.h"

#include "lib/base/minmax.h"
#include "lib/base/text.h"
#include "lib/base/tree.h"
#include "lib/nats/interest.h"
#include "lib/nats/subject.h"

#include <stdlib.h>

struct indexed_pattern {
    struct interest_entry entry; /* first */
    struct indexed_pattern *previous;
    struct tree_node by_prefix;
    uint32_t prefix_len; /* see subject_literal_prefix() */
    uint32_t at;         /* in the list */
    char text[];
};

struct subject_index {
    struct interest tree;
    struct tree_node *by_prefix; /* the same patterns, in the order of their literal prefixes */
    size_t prefix_len_max;
    struct indexed_pattern *last;
    uint32_t count;
};

static struct subject_index *new_index(void)
{
    struct subject_index *index = calloc(1, sizeof *index);

    if (index != nullptr && interest_init(&index->tree, offsetof(struct indexed_pattern, text)))
        return index;
    free(index);
    return nullptr;
}

static const struct indexed_pattern *pattern_of_node(const struct tree_node *node)
{
    return (const void *)((const char *)node - offsetof(struct indexed_pattern, by_prefix));
}

static struct bytes prefix_of(const struct indexed_pattern *pattern)
{
    return bytes_of(pattern->text, pattern->prefix_len);
}

/* The key is a new pattern, which comes after the others with its prefix. */
static int compare_prefixes(const void *key, const struct tree_node *node)
{
    return text_compare(prefix_of(key), prefix_of(pattern_of_node(node))) < 0 ? -1 : 1;
}

/* False when out of memory, or if the tree does not take the pattern. */
static bool add_pattern(struct subject_index *index, struct bytes text)
{
    struct indexed_pattern *pattern = malloc(sizeof *pattern + text.len);

    if (pattern == nullptr)
        return false;
    *pattern = (struct indexed_pattern){
        .entry.pattern_len = (uint32_t)text.len, .previous = index->last, .at = index->count};
    memcpy(pattern->text, text.data, text.len);
    if (interest_add(&index->tree, &pattern->entry) != STATUS_OK) {
        free(pattern);
        return false;
    }
    /* Nobody caches results, so keep the tree from allocating its counters of changes. */
    index->tree.early_changes = 0;
    pattern->prefix_len = (uint32_t)subject_literal_prefix(text).len;
    tree_add(&index->by_prefix, &pattern->by_prefix, compare_prefixes, pattern);
    index->prefix_len_max = max_of(index->prefix_len_max, pattern->prefix_len);
    index->last = pattern;
    index->count++;
    return true;
}

void subject_index_update(struct subject_index **index, const void *list, uint32_t count,
                          subject_index_pattern_fn *pattern_at)
{
    if (count <= SUBJECT_INDEX_SHORT_LIST ||
        (*index == nullptr && (*index = new_index()) == nullptr))
        return;
    while ((*index)->count < count && add_pattern(*index, pattern_at(list, (*index)->count)))
        continue;
}

void subject_index_free(struct subject_index *index)
{
    if (index == nullptr)
        return;
    for (struct indexed_pattern *pattern = index->last, *previous; pattern != nullptr;
         pattern = previous) {
        previous = pattern->previous;
        interest_remove(&index->tree, &pattern->entry);
        free(pattern);
    }
    interest_fini(&index->tree);
    free(index);
}

static bool add_found(struct subject_search *search, uint32_t at)
{
    uint32_t place = search->found_count;

    if (place == SUBJECT_SEARCH_MAX)
        return false;
    for (; place > 0 && search->found[place - 1] < at; place--)
        search->found[place] = search->found[place - 1];
    search->found[place] = at;
    search->found_count++;
    return true;
}

static bool add_match(struct interest_entry *entry, void *search)
{
    return add_found(search, ((const struct indexed_pattern *)entry)->at);
}

/* Adds the patterns below <node> whose literal prefix, cut to <len_max> bytes, is <prefix>. False if they are too many.
 * Recursive, at most as deep as the tree. */
static bool add_by_prefix(struct subject_search *search, const struct tree_node *node,
                          struct bytes prefix, size_t len_max)
{
    while (node != nullptr) {
        const struct indexed_pattern *pattern = pattern_of_node(node);
        int order =
            text_compare(prefix, bytes_of(pattern->text, min_of(pattern->prefix_len, len_max)));

        if (order == 0 &&
            !(add_found(search, pattern->at) && add_by_prefix(search, node->left, prefix, len_max)))
            return false;
        node = order < 0 ? node->left : node->right;
    }
    return true;
}

/* Two patterns can only overlap if the literal prefix of one begins with that of the other. For "a.b.*", this adds the
 * patterns whose prefix is "" or "a.", and then those whose prefix begins with "a.b.". */
static bool add_overlapping(const struct subject_index *index, struct bytes prefix,
                            struct subject_search *search)
{
    for (struct bytes rest = prefix; rest.len > 0; bytes_take_until(&rest, '.')) {
        struct bytes shorter = bytes_of(prefix.data, prefix.len - rest.len);

        if (shorter.len > index->prefix_len_max)
            return true;
        if (!add_by_prefix(search, index->by_prefix, shorter, SIZE_MAX))
            return false;
    }
    return add_by_prefix(search, index->by_prefix, prefix, prefix.len);
}

void subject_index_search(const struct subject_index *index, struct bytes subject,
                          struct subject_search *search)
{
    /* The list bounds the size of the tree, so the walk needs no limit of its own. */
    uint32_t visited = UINT32_MAX;

    if (subject_check_publish(subject) == STATUS_OK
            ? interest_match(&index->tree, subject, add_match, search, &visited)
            : subject_check_subscription(subject) == STATUS_OK &&
                  add_overlapping(index, subject_literal_prefix(subject), search))
        search->rest = index->count;
    else
        search->found_count = 0;
}
