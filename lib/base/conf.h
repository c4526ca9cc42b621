/* conf: reads the NATS configuration language into a tree of values.
 *
 *     listen: "0.0.0.0:4222"          # comments run to the end of the line
 *     max_payload = 2mb
 *     cluster { name: east, routes: ["nats://a:6222", "nats://b:6222"] }
 *     include "users.conf"
 *
 * docs/reference/configuration.md describes the language. This module checks only the syntax; the caller knows
 * which keys exist and what they mean. Each value has its file, line and column for error messages.
 *
 * Ownership  The tree owns all names and texts in it until conf_free().
 * Threads    A finished tree may be read by any thread. Reading a file uses getenv(), so no
 *            thread may change the environment meanwhile.
 * Memory     Allocates while reading and in conf_merge(), within the limits below. */
#ifndef NATTER_LIB_BASE_CONF_H
#define NATTER_LIB_BASE_CONF_H

#include "lib/base/bytes.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum conf_kind {
    CONF_MAP,
    CONF_ARRAY,
    CONF_STRING,
    CONF_INTEGER, /* size suffixes are applied: 2k is 2000, 2kb is 2048 */
    CONF_FLOAT,
    CONF_BOOL
};

/* Limits of one configuration. Exceeding one is an error that names the place. */
#define CONF_DEPTH_MAX 64               /* nested maps, arrays, includes and variables */
#define CONF_FILE_BYTES_MAX (16u << 20) /* of each file */
#define CONF_BYTES_MAX                                                                             \
    (64u << 20)                 /* of all files; each include and each use of a variable counts */
#define CONF_FILES_MAX 1000     /* files read, including includes */
#define CONF_VALUES_MAX 1000000 /* values in the tree; each use of a variable counts in full */

/* The place of a value or an error. <file> is for messages; the tree owns it. */
struct conf_place {
    const char *file;
    unsigned line;   /* from 1 */
    unsigned column; /* from 1, in bytes */
};

struct conf_value {
    enum conf_kind kind;
    struct conf_place place; /* the value's first byte */
    bool used_as_variable;   /* some $variable refers to its key, so an unknown key is no error */
    char *key;               /* in a map: the key as written; else NULL */
    struct conf_place key_place;
    bool key_may_be_text; /* the key directly follows ',', ';' or '}': see conf_shown_key() */
    struct conf_value *replaced; /* the earlier value of this key, or NULL */
    struct conf_value *next;     /* the next member of the same map or array, in file order */

    /* CONF_MAP, CONF_ARRAY: the first member. Values of the same variable share their members. */
    struct conf_value *first;

    /* CONF_STRING: NUL-terminated, but "\x00" may add more NULs. Numbers and booleans: as
     * written. Else NULL. */
    char *text;
    size_t text_len;

    int64_t integer; /* CONF_INTEGER */
    double number;   /* CONF_FLOAT */
    bool boolean;
};

/* True if the value can be used as a string. Numbers and booleans can, so that a password
 * such as 1e5 needs no quotes. */
static inline bool conf_is_text(const struct conf_value *value)
{
    return value->text != NULL;
}

/* Visits the members of an array. Any other value counts as an array of one, and NULL as an empty one. */
#define CONF_EACH(item, value)                                                                     \
    for (const struct conf_value *item =                                                           \
             (value) != NULL && (value)->kind == CONF_ARRAY ? (value)->first : (value);            \
         item != NULL; item = item == (value) ? NULL : item->next)

struct conf_error {
    struct conf_place place; /* <file> points to <file_name>; line 0: the file as a whole */
    char file_name[256];
    char message[512]; /* human-readable; contains no place and no newline */
};

struct conf; /* the tree and its memory */

/* Reads the file at <path> and the files it includes. If a key is repeated, the last value
 * counts. Returns NULL and fills *error if a file cannot be read or has a syntax error. */
struct conf *conf_read_file(const char *path, struct conf_error *error);

/* Like conf_read_file(), for a running server: refuses pipes and terminals, because reading from them can wait
 * forever. */
struct conf *conf_read_file_again(const char *path, struct conf_error *error);

/* Calls <file> with the path of each file that conf_read_file() would open, also of one that does not exist. After an
 * error in a file, the rest of the files are missing. Does not read pipes. */
void conf_list_files(const char *path, void (*file)(void *arg, const char *path), void *arg);

/* Like conf_read_file(), from <text>, which is not needed afterwards. Error messages show <name>;
 * includes are relative to its directory. With <name> NULL, includes are errors, so that text
 * from any source can be read without opening files. */
struct conf *conf_read_text(struct bytes text, const char *name, struct conf_error *error);

/* Returns the root map. */
const struct conf_value *conf_root(const struct conf *conf);

/* Returns the member of <map> with this key, ignoring case, or NULL. If several keys differ only
 * in case, returns the last one. */
const struct conf_value *conf_find(const struct conf_value *map, const char *key);

/* Returns the key of a map's member for error messages about unknown keys. In "password: ab;cd" the
 * parser takes "cd" for a key although it is part of a password, so such keys are shown as "***". */
const char *conf_shown_key(const struct conf_value *value);

/* Options of conf_merge(). */
struct conf_merge_rules {
    /* The keys, separated by spaces, of maps in which the operator chooses the names, such as
     * "accounts". These names are case-sensitive. NULL: there are none. */
    const char *free_names;
    /* Called when <by> replaced the earlier value <before> and <loss> is not in <by>. <loss> is
     * an entry of <before>, or <before> itself if that is a list of maps. */
    void (*replaced)(void *arg, const struct conf_value *by, const struct conf_value *before,
                     const struct conf_value *loss);
    void *arg;
};

/* Merges blocks whose keys differ only in case, such as "tls" and "TLS". A later block replaces
 * only the keys that it contains. Afterwards each key occurs once, ignoring case. Also reports what
 * was lost where a later value replaced an earlier one with exactly the same key. Returns false and
 * fills *error when memory is out or the copies exceed CONF_VALUES_MAX; then only free the tree. */
bool conf_merge(struct conf *conf, const struct conf_merge_rules *rules, struct conf_error *error);

/* True if both values are equal: same kinds, texts, and keys in the same order. Places are
 * ignored. Either may be NULL. */
bool conf_is_equal(const struct conf_value *a, const struct conf_value *b);

/* Overwrites all texts, which may be secret, and frees the tree. */
void conf_free(struct conf *conf);

/* Returns the name of a kind with its article, for messages: "a string". */
const char *conf_kind_name(enum conf_kind kind);

/* Reads an integer with an optional size suffix: "-1", "64", "2k" (2000), "2kb" (2048), up to "e" and "eb". */
bool conf_parse_integer(struct bytes text, int64_t *out);

/* Reads true, yes, on, false, no or off, ignoring case. */
bool conf_parse_bool(struct bytes text, bool *out);

/* Reads a duration in Go's notation ("300ms", "1.5h", "1h15m", "-3s") as nanoseconds. */
bool conf_parse_duration(struct bytes text, int64_t *out_ns);

enum conf_duration {
    CONF_DURATION_INVALID,  /* such as 2k or 1M */
    CONF_DURATION_SECONDS,  /* an unquoted number without a unit: 5, 1.5 */
    CONF_DURATION_WITH_UNIT /* 1m, "1h15m", and 0 */
};

/* Reads a value as a duration, which may be negative. Use this instead of <integer>, in which 1m is a million. Seconds
 * beyond the range of *out_ns give its minimum or maximum. */
enum conf_duration conf_get_duration(const struct conf_value *value, int64_t *out_ns);

#endif
