#include "lib/json/plain.h"

/* It must not be inlined: if GCC knows that the text is short, it copies byte by byte. */
struct bytes json_move_to_tail(struct bytes text, struct json_tail *tail)
{
    memcpy(tail->text, text.data, text.len);
    memset(tail->text + text.len, ' ', JSON_BLOCK_BYTES);
    tail->is_used = true;
    return bytes_of(tail->text, text.len);
}
