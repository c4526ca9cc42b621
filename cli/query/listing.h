/* listing: requests a list from a lookup daemon and prints it as a table.
 *
 * Threads   The main thread. */
#ifndef NATTER_CLI_QUERY_LISTING_H
#define NATTER_CLI_QUERY_LISTING_H

#include "cli/print/rows.h"
#include "cli/print/table.h"
#include "cli/query/pages.h"

struct listing {
    struct buffer path;  /* such as "/nodes?"; listing_run() frees it */
    const char *list;    /* the answer's member with the list, such as "nodes" */
    const char *unknown; /* the error text for status 404 */
    const char *none;    /* the text for an empty list, such as "no nodes are registered" */
    bool is_of_account;  /* the command has --account */
    bool may_be_long;    /* so it is printed in parts; not with <sort_key> */
    const struct table_column *columns;
    size_t column_count;
    const struct rows_key *sort_key; /* NULL: the daemon's order */
    /* Converts the answer into an array of rows, which the caller frees. NULL: out of memory.
     * Without this function, the list itself contains the rows. */
    json_t *(*make_rows)(const json_t *document);
    /* Prints the whole answer instead of a table; may be NULL. Not with <may_be_long>. */
    bool (*print_instead)(const json_t *document);
    /* Prints further parts of the answer; may be NULL. */
    bool (*print_more)(const json_t *document);
};

#define LISTING_NONE_MAX 400

/* Writes <what> with the account that was searched, such as "no subscriptions in account SHOP".
 * Without --account, it also says how to search another one. */
void listing_write_none(char out[LISTING_NONE_MAX], const char *what,
                        const struct daemon_list_options *options);

/* Returns a path that begins with <text>. */
struct buffer listing_path(const char *text);

/* Sends the request, prints the answer, and returns the exit status. That is COMMAND_FAILED if the daemon says that
 * its answer is incomplete. */
enum command_status listing_run(struct listing *listing, const struct daemon_list_options *options);

/* Calls <each> with the whole list, and again whenever it may have changed, until that returns false. An unknown name
 * has an empty list. It uses blocking queries, and keeps trying while no daemon answers. Returns COMMAND_DONE, unless a
 * daemon has refused the request. */
typedef bool listing_fn(void *arg, json_t *document);
enum command_status listing_follow(struct listing *listing,
                                   const struct daemon_list_options *options, listing_fn *each,
                                   void *arg);

/* Prints a document as listing_run() does. Returns false after reporting an error. */
bool listing_print(const struct listing *listing, const struct daemon_list_options *options,
                   json_t *document);

#endif
