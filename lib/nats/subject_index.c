#include "lib/nats/subject_index.h"

#include "lib/nats/interest.h"
#include "lib/nats/subject.h"

#include <stdlib.h>

/* A node of the tree, and its slot in a table. */
constexpr size_t TREE_BYTES_PER_PATTERN = 100;

struct indexed_pattern {
    struct interest_entry entry; /* first */
    struct indexed_pattern *previous;
    uint32_t at; /* in the list */
    char text[];
};

struct subject_index {
    struct interest tree;
    struct indexed_pattern *last;
    uint32_t count;
    size_t bytes;
};

static struct subject_index *new_index(void)
{
    struct subject_index *index = calloc(1, sizeof *index);

    if (index != nullptr && interest_init(&index->tree, offsetof(struct indexed_pattern, text)))
        return index;
    free(index);
    return nullptr;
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
    index->last = pattern;
    index->count++;
    index->bytes += sizeof *pattern + text.len + TREE_BYTES_PER_PATTERN;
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

size_t subject_index_bytes(const struct subject_index *index)
{
    return index == nullptr ? 0 : sizeof *index + index->bytes;
}

static bool add_found(struct interest_entry *entry, void *arg)
{
    struct subject_search *search = arg;
    uint32_t at = ((const struct indexed_pattern *)entry)->at;
    uint32_t place = search->found_count;

    if (place == SUBJECT_SEARCH_MAX)
        return false;
    for (; place > 0 && search->found[place - 1] < at; place--)
        search->found[place] = search->found[place - 1];
    search->found[place] = at;
    search->found_count++;
    return true;
}

void subject_index_search(const struct subject_index *index, struct bytes subject,
                          struct subject_search *search)
{
    /* The list bounds the size of the tree, so the walk needs no limit of its own. */
    uint32_t visited = UINT32_MAX;

    if (subject_check_publish(subject) == STATUS_OK &&
        interest_match(&index->tree, subject, add_found, search, &visited))
        search->rest = index->count;
    else
        search->found_count = 0;
}
