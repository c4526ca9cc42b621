/* subject_index: finds the few entries of a long list of patterns that can concern a subject.
 *
 *     struct subject_search s;
 *
 *     for (subject_search_begin(&s, list->index, list->count, subject); subject_search_next(&s);) {
 *         if (subject_matches(list->entries[s.at].pattern, subject))
 *             ...
 *
 * The loop means the same as one over the whole list. The search only skips entries whose pattern has no subject in
 * common with <subject>, and keeps the order, so the caller's own conditions decide. The patterns are in a subject tree
 * (interest.h), which makes the cost independent of the length of the list.
 *
 * An index is never required. It covers the beginning of a list, and a search returns all entries after that. So a
 * short list has none, and nothing fails if memory runs out.
 *
 * Ownership  Copies the patterns. NULL is an empty index.
 * Threads    Any number of searches, or one writer.
 * Limits     If <subject> has a wildcard, the search compares only the tokens before the first wildcard of either
 *            side. It returns the whole list if <subject> is no valid pattern, or if it finds more than
 *            SUBJECT_SEARCH_MAX patterns. */
#ifndef NATTER_LIB_NATS_SUBJECT_INDEX_H
#define NATTER_LIB_NATS_SUBJECT_INDEX_H

#include "lib/base/bytes.h"

/* Up to this many patterns, a comparison with each is as fast as a search, and takes no memory. */
constexpr uint32_t SUBJECT_INDEX_SHORT_LIST = 16;
constexpr uint32_t SUBJECT_SEARCH_MAX = 64;

struct subject_index;

/* Returns the pattern of the entry <at> of <list>, or a wider one. It must be valid until the next call. */
typedef struct bytes subject_index_pattern_fn(const void *list, uint32_t at);

/* Call it after appending to a list, which now has <count> entries. Earlier entries must not have changed. */
void subject_index_update(struct subject_index **index, const void *list, uint32_t count,
                          subject_index_pattern_fn *pattern_at);

void subject_index_free(struct subject_index *index);

struct subject_search {
    uint32_t at; /* the result of subject_search_next() */

    uint32_t found_count;
    uint32_t rest; /* the entries from here up to <count> follow those in <found> */
    uint32_t count;
    uint32_t found[SUBJECT_SEARCH_MAX]; /* in descending order */
};

/* For subject_search_begin(). */
void subject_index_search(const struct subject_index *index, struct bytes subject,
                          struct subject_search *search);

/* Begins a search among the first <count> entries of a list. <subject> may be any text. */
static inline void subject_search_begin(struct subject_search *search,
                                        const struct subject_index *index, uint32_t count,
                                        struct bytes subject)
{
    search->found_count = search->rest = 0;
    search->count = count;
    if (index != nullptr)
        subject_index_search(index, subject, search);
}

/* Sets search->at to the next entry. False at the end. */
static inline bool subject_search_next(struct subject_search *search)
{
    search->at = search->found_count > 0 ? search->found[--search->found_count] : search->rest++;
    return search->at < search->count;
}

#endif
