/* rows: sorts JSON objects that become the rows of a table.
 *
 * Threads   The main thread. */
#ifndef NATTER_CLI_PRINT_ROWS_H
#define NATTER_CLI_PRINT_ROWS_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

/* A value that rows can be sorted by. Texts are sorted from A to Z, numbers from the largest. */
struct rows_key {
    const char *name; /* the value of --sort, such as "in-msgs"; NULL ends a table */
    const char *path; /* such as "data.in_msgs"; "-stop" reverses the order */
};

/* The value at <path>, such as "load.cpu". NULL if there is none. */
const json_t *rows_find(const json_t *object, const char *path);

/* In operator mode, the member <account> of <row> is a public key. Returns its name from the member <name>, or NULL. */
const char *rows_name_tag(const json_t *row, const char *account, const char *name);

/* Whether <wanted> is NULL, or the account of <row>, or its name. A name that looks like a key does not count. */
bool rows_is_of_account(const json_t *row, const char *account, const char *name,
                        const char *wanted);

/* Finds the key that --sort names. NULL if there is none, after reporting the error. */
const struct rows_key *rows_find_key(const struct rows_key *keys, const char *sort);

/* Sorts <rows>, and keeps the first <limit>; 0: all. */
void rows_sort(json_t *rows, const struct rows_key *key, bool is_reversed, uint32_t limit);

#endif
