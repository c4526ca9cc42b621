#include "node/config/read/block.h"

#include "lib/base/buffer.h"
#include "lib/base/suggest.h"
#include "lib/base/text.h"
#include "node/config/read/auth_read.h"

enum unknown_keys { UNKNOWN_SKIPPED, UNKNOWN_REPORTED, UNKNOWN_REPORTED_WITH_LIST };

static bool is_end(const struct block_key *row)
{
    return row->names == nullptr && row->more == nullptr;
}

const struct block_key *block_find_key(const struct block_key *keys, const char *key)
{
    for (const struct block_key *row = keys; !is_end(row); row++) {
        const struct block_key *inner =
            row->more == nullptr ? nullptr : block_find_key(row->more, key);

        if (inner != nullptr)
            return row->is_separate ? row : inner;
        if (text_has_word_nocase(row->names, key))
            return row;
    }
    return nullptr;
}

/* Writes the keys without their aliases, separated by commas. */
static void list_keys(const struct block_key *keys, struct buffer *out)
{
    for (const struct block_key *row = keys; !is_end(row); row++) {
        if (row->more != nullptr) {
            list_keys(row->more, out);
        } else if (!row->is_hidden) {
            buffer_put_str(out, out->len > 0 ? ", " : "");
            buffer_put(out, bytes_of(row->names, strcspn(row->names, " ")));
        }
    }
}

static void report_unknown(struct auth_reading *r, const struct conf_value *value,
                           const struct block_key *keys, bool wants_list)
{
    char list[1024] = "";
    struct buffer out = buffer_over(list, sizeof list - 1);
    char text[UNKNOWN_KEY_TEXT_MAX];

    list_keys(keys, &out);
    if (unknown_key_describe(value, list, text) || !wants_list)
        auth_report(r, value->key_place, "%s", text);
    else
        auth_report(r, value->key_place, "%s; expected %s", text, list);
}

static void read_members(struct auth_reading *r, const struct conf_value *map,
                         const struct block_key *keys, void *out, enum unknown_keys unknown)
{
    if (map->kind != CONF_MAP)
        return;
    for (const struct conf_value *value = map->first; value != nullptr; value = value->next) {
        const struct block_key *row = block_find_key(keys, value->key);

        if (row != nullptr && row->is_restriction && value->replaced != nullptr &&
            !conf_is_equal(value, value->replaced)) {
            auth_report(r, value->key_place,
                        "%s is repeated, which would drop the rules of line %u; combine the two",
                        value->key, value->replaced->key_place.line);
        } else if (row != nullptr && row->read != nullptr) {
            row->read(r, value, (char *)out + row->offset);
        } else if (row == nullptr && unknown != UNKNOWN_SKIPPED && !value->used_as_variable) {
            report_unknown(r, value, keys, unknown == UNKNOWN_REPORTED_WITH_LIST);
        }
    }
}

void block_read(struct auth_reading *r, const struct conf_value *map, const struct block_key *keys,
                void *out)
{
    read_members(r, map, keys, out, UNKNOWN_REPORTED);
}

void block_read_short(struct auth_reading *r, const struct conf_value *map,
                      const struct block_key *keys, void *out)
{
    read_members(r, map, keys, out, UNKNOWN_REPORTED_WITH_LIST);
}

void block_read_part(struct auth_reading *r, const struct conf_value *map,
                     const struct block_key *keys, void *out)
{
    read_members(r, map, keys, out, UNKNOWN_SKIPPED);
}

void block_keep_value(struct auth_reading *, const struct conf_value *value, void *field)
{
    *(const struct conf_value **)field = value;
}
