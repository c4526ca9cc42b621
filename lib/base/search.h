/* search: the rule for all search fields.
 *
 * A search consists of words between blanks. It matches if each word is a part of one of the texts. Case is ignored in
 * ASCII, in the Latin letters of European languages, and in Greek and Cyrillic, whatever the locale is.
 *
 * Threads    Any: pure functions. */
#ifndef NATTER_LIB_BASE_SEARCH_H
#define NATTER_LIB_BASE_SEARCH_H

#include "lib/base/bytes.h"

/* A search without words matches everything. No text may be nullptr. */
bool search_matches(struct bytes search, const char *const *texts, size_t count);

#endif
