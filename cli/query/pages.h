/* pages: reads a whole list that a lookup daemon returns in pages.
 *
 * The result looks like the first page, but contains the items of all pages. "limit" is the
 * requested limit, or the number of items. If the daemon fails between two pages, the next
 * daemon is asked from the beginning, because its list may differ.
 *
 * A list of any length needs little memory if the caller takes it in parts. Once it has taken one, no other daemon can
 * begin again, so a failure is final.
 *
 * Threads   The main thread.
 * Limits    Those of daemon.h, for all pages of a part together. */
#ifndef NATTER_CLI_QUERY_PAGES_H
#define NATTER_CLI_QUERY_PAGES_H

#include "cli/query/daemon.h"

#define PAGES_LIMIT_MAX 1000 /* items that a daemon returns at once */
#define PAGES_PART_MIN 3000  /* items in each part but the last */

struct pages_request {
    /* Such as "/nodes?" or "/lookup?subject=a&"; parameters will be appended. */
    const char *path;
    const char *list;    /* the member with the list, such as "nodes" */
    const char *unknown; /* these two as in struct daemon_request */
    bool ignores_404;
    /* Takes the items that <document> has so far, which the result then lacks. At least one more item follows. False:
     * it has reported an error. NULL: the result has all items. */
    bool (*take_part)(void *arg, const json_t *document);
    void *arg;
};

/* On COMMAND_DONE, *out is the document; call json_decref() on it. Otherwise the error has been
 * reported. */
enum command_status pages_fetch(struct daemon *d, const struct pages_request *q,
                                const struct daemon_list_options *options, json_t **out);

/* If only a part of the list is shown, reports how much. */
void pages_note_rest(const json_t *document, size_t shown);

#endif
