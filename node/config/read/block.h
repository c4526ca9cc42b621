/* block: reads a block of the configuration with the table of its keys.
 *
 *     static const struct block_key rule_keys[] = {
 *         {"subject", read_subject, BLOCK_FIELD(rule, subject)},
 *         {"presence", auth_read_flag, BLOCK_FIELD(rule, is_presence)},
 *         {}};
 *
 *     block_read(r, map, rule_keys, &rule);
 *
 * The table is the only list of a block's keys. The suggestions for a misspelled key come from it, and
 * tests/integration/docs/blocks.test.js compares it with docs/reference/blocks.md.
 *
 * Threads    That of the reading. */
#ifndef NATTER_NODE_CONFIG_READ_BLOCK_H
#define NATTER_NODE_CONFIG_READ_BLOCK_H

#include "lib/base/conf.h"

struct auth_reading;

/* Reads <value> into <field>, or reports an error. */
typedef void block_read_fn(struct auth_reading *r, const struct conf_value *value, void *field);

/* A row has either <names> or <more>. An empty row ends the table. */
struct block_key {
    const char *names;   /* the key and then its aliases, separated by spaces; case is ignored */
    block_read_fn *read; /* NULL: the key is accepted, and another pass reads it */
    size_t
        offset; /* of the field in the block's struct; without it, <read> gets the whole struct */
    bool is_hidden; /* natter ignores or refuses this key of nats-server, so it is not suggested */
    bool
        is_restriction; /* a later value must not replace an earlier one, which would stop applying */
    const struct block_key *more; /* another table, whose keys the block has, too */
    bool is_separate;             /* block_read_part() reads the keys of <more> in another pass */
};

#define BLOCK_FIELD(type, member) .offset = offsetof(struct type, member)

/* Reads the members of <map> into the struct <out>, in the order of the file. Reports unknown keys, except those of
 * variables. Does nothing if <map> is another kind of value. */
void block_read(struct auth_reading *r, const struct conf_value *map, const struct block_key *keys,
                void *out);

/* The same for a block with few keys: the error for an unknown key lists them, if none is similar. */
void block_read_short(struct auth_reading *r, const struct conf_value *map,
                      const struct block_key *keys, void *out);

/* The same for a part of a block's keys: skips all others. */
void block_read_part(struct auth_reading *r, const struct conf_value *map,
                     const struct block_key *keys, void *out);

/* Returns the row for this key, or NULL. */
const struct block_key *block_find_key(const struct block_key *keys, const char *key);

/* Stores the value itself in a const struct conf_value *, for a key that depends on other keys. */
block_read_fn block_keep_value;

#endif
