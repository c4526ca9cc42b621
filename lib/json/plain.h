/* json_plain: finds the bytes that differ between a JSON string and its text. These are *special*, and all others are
 * *plain*. For put.c and scan.c, through which each payload of the HTTP API passes.
 *
 * A payload that is itself JSON has a quote in every few bytes. So both directions work in *blocks*: one search finds
 * all special bytes of a block, and the rest of the block is copied again behind each of them. These copies have a
 * fixed size, which makes them fast, and also makes them reach beyond the block. */
#ifndef NATTER_LIB_JSON_PLAIN_H
#define NATTER_LIB_JSON_PLAIN_H

#include "lib/base/bytes.h"
#include "lib/base/vector.h"

constexpr size_t JSON_BLOCK_BYTES = 2 * sizeof(byte_vector);
/* How many bytes the work on a block may read, and write, from the beginning of the block. */
constexpr size_t JSON_READ_BYTES = 2 * JSON_BLOCK_BYTES + 1;
constexpr size_t JSON_WRITE_BYTES = 3 * JSON_BLOCK_BYTES;

static inline uint32_t json_find_in_vector(byte_vector v, bool is_utf8)
{
    int8_t plain_below = is_utf8 ? 0 : INT8_MIN; /* the bytes above 127 are negative */

    return vector_gather_bits(((v < ' ') ^ (v < plain_below)) | (v == 0x7f) | (v == '"') |
                              (v == '\\'));
}

/* Returns one bit for each special byte of a block. Bytes above 127 are plain only if the caller has checked that the
 * text <is_utf8>. */
static inline uint32_t json_find_special(const char *block, bool is_utf8)
{
    return json_find_in_vector(vector_load(block), is_utf8) |
           json_find_in_vector(vector_load(block + sizeof(byte_vector)), is_utf8)
               << sizeof(byte_vector);
}

/* Room for the end of a text. */
struct json_tail {
    char text[2 * JSON_READ_BYTES];
    bool is_used; /* set it to false at first */
};

/* For json_prepare_blocks(). */
struct bytes json_move_to_tail(struct bytes text, struct json_tail *tail);

/* Moves the end of *text to <tail>, where plain bytes follow it, so that no block reads beyond the memory of the text.
 * Blocks may follow while the text is longer than the result. Then call it again, unless the text is empty. */
static inline size_t json_prepare_blocks(struct bytes *text, struct json_tail *tail)
{
    if (text->len < JSON_READ_BYTES && !tail->is_used)
        *text = json_move_to_tail(*text, tail);
    return tail->is_used ? 0 : JSON_READ_BYTES - 1;
}

#endif
