#include "lib/nats/headers.h"

#include "lib/base/minmax.h"
#include "lib/base/text.h"
#include "lib/base/vector.h"
#include "lib/nats/subject.h"
#include "lib/nats/trace_headers.h"

#include <assert.h>
#include <endian.h>

bool headers_take_line(struct bytes *block, struct bytes *line)
{
    const char *end = block->len == 0 ? NULL : memchr(block->data, '\n', block->len);

    if (end == NULL)
        return false;
    *line = bytes_of(block->data, (size_t)(end - block->data));
    *block = bytes_after(*block, line->len + 1);
    if (line->len > 0 && line->data[line->len - 1] == '\r')
        line->len--;
    return line->len > 0;
}

bool headers_split(struct bytes line, struct bytes *name, struct bytes *value)
{
    const char *colon = line.len == 0 ? NULL : memchr(line.data, ':', line.len);

    if (colon == NULL)
        return false;
    *name = bytes_of(line.data, (size_t)(colon - line.data));
    *value = bytes_trim(bytes_after(line, name->len + 1));
    return name->len > 0 && value->len > 0;
}

/* --- the grammar ------------------------------------------------------------------------------ */

enum field { FIELD_NAME, FIELD_TEXT };

/* Returns a bit for each byte of the chunk at <at> that ends the field. */
static inline unsigned mark_ends(const char *at, enum field field)
{
    byte_vector c = vector_load(at);

    return vector_gather_bits(field == FIELD_NAME ? (c <= ' ') | (c == 0x7f) | (c == ':')
                                                  : (c == '\r') | (c == '\n'));
}

/* Returns the first byte from <at> on that ends the field. There must be one in the block's <last> chunk. */
static inline const char *skip_field(const char *at, const char *last, enum field field)
{
    for (; at < last; at += sizeof(byte_vector)) {
        unsigned marks = mark_ends(at, field);

        if (marks != 0)
            return at + __builtin_ctz(marks);
    }
    return at + __builtin_ctz(mark_ends(last, field) >> (at - last));
}

enum headers_verdict headers_check(struct bytes block)
{
    enum headers_verdict verdict = HEADERS_VALID;
    const char *at;
    const char *end;
    const char *last;

    if (block.len < sizeof(byte_vector)) /* too short for a status or a header */
        return bytes_equal_str(block, HEADERS_VERSION "\r\n\r\n") ? HEADERS_VALID
                                                                  : HEADERS_MALFORMED;
    /* The line ends at the end of the block stop every search below. */
    if (!bytes_skip(&block, HEADERS_VERSION) || !bytes_end_with(block, "\r\n\r\n"))
        return HEADERS_MALFORMED;
    at = block.data;
    end = block.data + block.len;
    last = end - sizeof(byte_vector);
    if (*at == ' ') {
        if (!bytes_to_u64(bytes_of(at + 1, 3), 999, &(uint64_t){}) ||
            (at[4] != ' ' && at[4] != '\r'))
            return HEADERS_MALFORMED;
        at = skip_field(at, last, FIELD_TEXT);
    }
    /* In each round, <at> is at the end of the previous line. */
    while (at != end - 4) {
        const char *name = at + 2;

        if (memcmp(at, "\r\n", 2) != 0)
            return HEADERS_MALFORMED;
        at = skip_field(name, last, FIELD_NAME);
        if (at == name || *at != ':')
            return HEADERS_MALFORMED;
        if (bytes_equal_str(bytes_of(name, (size_t)(at - name)), TRACE_HEADER_DEST))
            verdict = HEADERS_TRACED;
        at = skip_field(at, last, FIELD_TEXT);
    }
    return verdict;
}

/* --- searching -------------------------------------------------------------------------------- */

/* False if <block> certainly lacks <name>, because it has its first and its last character nowhere at that distance.
 * For a typical block, this takes less time than headers_find() needs to prepare its search. */
static bool may_mention(struct bytes block, const char *name)
{
    constexpr int8_t lower = 'a' - 'A';
    size_t distance = strlen(name) - 1;
    size_t places = block.len - min_of(block.len, distance);
    int8_t first = (int8_t)(name[0] | lower);
    int8_t last = (int8_t)(name[distance] | lower);
    bool is_found = false;

    for (size_t at = 0; places < sizeof(byte_vector) && at < places; at++)
        is_found |=
            (block.data[at] | lower) == first && (block.data[at + distance] | lower) == last;
    for (size_t at = 0; places >= sizeof(byte_vector) && at < places && !is_found;
         at += sizeof(byte_vector)) {
        const char *text = block.data + min_of(at, places - sizeof(byte_vector));
        byte_vector firsts = vector_load(text);
        byte_vector lasts = vector_load(text + distance);

        is_found = vector_gather_bits(((firsts | lower) == first) & ((lasts | lower) == last)) != 0;
    }
    return is_found;
}

/* This is the shift-and algorithm, which no text makes slow. Each character of the names has a bit. */
size_t headers_find(struct bytes block, const char *const *names)
{
    uint64_t bits_of[256] = {0};
    uint64_t firsts = 0;
    uint64_t lasts = 0;
    uint64_t matched = 0; /* the characters up to which a name matches the text before <at> */
    uint64_t bit = 1;

    for (const char *const *name = names; *name != NULL; name++) {
        firsts |= bit;
        for (const unsigned char *c = (const unsigned char *)*name; *c != '\0'; c++, bit <<= 1) {
            bits_of[*c] |= bit;
            bits_of[*c >= 'A' ? *c ^ ('a' - 'A') : *c] |= bit;
        }
        assert(bit != 0);
        lasts |= bit >> 1;
    }
    for (size_t at = 0; at < block.len; at++) {
        matched = (2 * matched + firsts) & bits_of[(unsigned char)block.data[at]];
        if ((matched & lasts) == 0)
            continue;
        for (matched &= lasts; (matched & firsts) == 0; matched >>= 1)
            at--;
        return at;
    }
    return block.len;
}

bool headers_mention(struct bytes block, const char *name)
{
    return may_mention(block, name) &&
           headers_find(block, (const char *const[]){name, NULL}) < block.len;
}

static bool is_printable(char c)
{
    return c > ' ' && c <= '~';
}

#define LINE_PIECES_MAX 8

bool headers_may_be_named(struct bytes line, const char *name)
{
    size_t len = strlen(name);

    for (int pieces = 0; line.len > 0 && pieces < LINE_PIECES_MAX; pieces++) {
        struct bytes header = bytes_take_until(&line, '\r');
        struct bytes found = bytes_take_until(&header, ':');

        while (found.len > 0 && !is_printable(found.data[0]))
            found = bytes_after(found, 1);
        while (found.len > 0 && !is_printable(found.data[found.len - 1]))
            found.len--;
        if (name[len - 1] == '-' && found.len > len)
            found.len = len;
        if (bytes_equal_nocase(found, name))
            return true;
    }
    return headers_mention(line, name);
}

/* --- changing a block ------------------------------------------------------------------------- */

#define EACH_BYTE UINT64_C(0x0101010101010101)

/* Returns a word with the highest bit of each of the eight bytes at <text> that is below <limit> after an exclusive or
 * with <flipped>. The first byte is the lowest. */
static uint64_t mark_below(const char *text, unsigned char flipped, unsigned char limit)
{
    uint64_t word;

    memcpy(&word, text, sizeof word);
    word = le64toh(word) ^ EACH_BYTE * flipped;
    return ~(((word & EACH_BYTE * 0x7f) + EACH_BYTE * (0x80U - limit)) | word) & EACH_BYTE * 0x80;
}

static uint64_t mark_equal(const char *text, unsigned char c)
{
    return mark_below(text, c, 1);
}

/* Returns the length of the lines at the front of <text> that need no repair: each begins with a visible character, has
 * a colon, and ends with CR LF. It looks at eight bytes at once, so it may stop some lines early. The byte before
 * <text> must be the LF of another line. */
static size_t measure_sound_lines(struct bytes text)
{
    uint64_t lacks_colon = 1; /* the line that continues in the next word */
    size_t len = 0;

    for (size_t at = 0; at + 8 <= text.len; at += 8) {
        const char *word = text.data + at;
        uint64_t ends = mark_equal(word, '\n');
        uint64_t stops = ends | mark_equal(word, ':');
        uint64_t begins = ends << 1 | lacks_colon;

        /* The subtraction clears the first stop of each line, which must not be its end. */
        if ((ends & ~((stops - begins) & mark_equal(word - 1, '\r'))) != 0 ||
            (mark_equal(word - 1, '\n') & mark_below(word, 0, ' ' + 1)) != 0)
            break;
        lacks_colon = (stops < begins) | ends >> 63;
        if (ends != 0)
            len = at + 8 - (size_t)__builtin_clzll(ends) / 8;
    }
    return len;
}

static bool is_dropped(struct bytes line, const struct headers_change *change)
{
    for (const char *const *name = change->dropped; *name != NULL; name++) {
        if (headers_may_be_named(line, *name))
            return true;
    }
    return false;
}

struct bytes headers_value(struct bytes block, struct bytes begin)
{
    const char *at = block.len == 0 ? NULL : memmem(block.data, block.len, begin.data, begin.len);
    struct bytes line, name, value;

    if (at == NULL)
        return bytes_of("", 0);
    block = bytes_after(block, (size_t)(at + 1 - block.data));
    return headers_take_line(&block, &line) && headers_split(line, &name, &value) ? value
                                                                                  : bytes_of("", 0);
}

struct bytes headers_read(struct bytes headers, const char *name)
{
    struct bytes line;
    struct bytes key;
    struct bytes value;

    if (!may_mention(headers, name))
        return bytes_of("", 0);
    while (headers_take_line(&headers, &line)) {
        if (headers_split(line, &key, &value) && bytes_equal_nocase(key, name))
            return value;
    }
    return bytes_of("", 0);
}

bool headers_is_folded(struct bytes line)
{
    return line.data[0] == ' ' || (line.data[0] >= '\t' && line.data[0] <= '\r');
}

struct bytes headers_escape(struct bytes value, uint8_t lowest, struct buffer *out)
{
    size_t copied = 0;

    for (size_t i = 0; i < value.len; i++) {
        char escape[SUBJECT_ESCAPE_BYTES];

        if ((uint8_t)value.data[i] < lowest)
            continue;
        subject_write_escape(value.data[i], escape);
        buffer_put(out, bytes_of(value.data + copied, i - copied));
        buffer_put(out, bytes_of(escape, sizeof escape));
        copied = i + 1;
    }
    if (copied == 0)
        return value;
    buffer_put(out, bytes_after(value, copied));
    return buffer_bytes(out);
}

/* Takes the first line of *block, and writes it and the <added> headers, without the last CR LF. */
static char *begin_block(struct bytes *block, const struct headers_field *added, char *out)
{
    struct bytes line;

    /* The Python client also looks for headers in the first line. */
    if (!headers_take_line(block, &line) ||
        !bytes_start_with(line, bytes_of_str(HEADERS_VERSION)) ||
        memchr(line.data, ':', line.len) != NULL)
        line = bytes_of_str(HEADERS_VERSION);
    out = text_append(out, line);
    for (const struct headers_field *field = added; field->name != NULL; field++) {
        out = text_append(text_append(out, bytes_of_str("\r\n")), bytes_of_str(field->name));
        out = text_append(text_append(out, bytes_of_str(": ")), field->value);
    }
    return out;
}

char *headers_rewrite(struct bytes block, const struct headers_change *change, char *out)
{
    bool has_first_line = block.len > 0 && memchr(block.data, '\n', block.len) != NULL;
    const char *mention = block.data; /* no dropped name begins before it */
    bool is_kept = false;

    out = begin_block(&block, change->added, out);
    for (unsigned count = 0; has_first_line && count < HEADERS_ODD_LINES_MAX; count++) {
        struct bytes line;
        size_t len;

        if (mention < block.data)
            mention = block.data + headers_find(block, change->dropped);
        len = measure_sound_lines(bytes_of(block.data, (size_t)(mention - block.data)));
        if (len > 0) {
            out =
                text_append(text_append(out, bytes_of_str("\r\n")), bytes_of(block.data, len - 2));
            block = bytes_after(block, len);
            is_kept = true;
        }
        if (!headers_take_line(&block, &line))
            break;
        if (mention < block.data && is_dropped(line, change))
            is_kept = false;
        else if (!headers_is_folded(line))
            is_kept = memchr(line.data, ':', line.len) != NULL;
        if (is_kept && !headers_is_folded(line))
            out = text_append(out, bytes_of_str("\r\n"));
        if (is_kept)
            out = text_append(out, line);
    }
    return text_append(out, bytes_of_str("\r\n\r\n"));
}

size_t headers_rewrite_room(struct bytes block, const struct headers_change *change)
{
    /* A line gets a CR if the sender ended it only with LF. */
    return block.len + headers_prepend_room(block, change->added);
}

static const struct headers_field no_fields[] = {{0}};

/* Whether headers_rewrite() would certainly copy the block unchanged, as it does with nearly all. */
static bool is_clean(struct bytes block, const char *const *dropped)
{
    while (*dropped != nullptr && !may_mention(block, *dropped))
        dropped++;
    return *dropped == nullptr && bytes_start_with(block, bytes_of_str(HEADERS_VERSION "\r\n")) &&
           headers_check(block) != HEADERS_MALFORMED;
}

size_t headers_clean(struct bytes block, const char *const *dropped, char *out)
{
    struct headers_change change = {no_fields, dropped};
    size_t len;

    if (is_clean(block, dropped))
        return (size_t)(text_append(out, block) - out);
    len = (size_t)(headers_rewrite(block, &change, out) - out);
    if (len > block.len)
        len = (size_t)(headers_rewrite(bytes_of("", 0), &change, out) - out);
    return len > block.len ? 0 : len;
}

size_t headers_clean_room(struct bytes block)
{
    return headers_rewrite_room(block, &(struct headers_change){.added = no_fields});
}

char *headers_prepend(struct bytes block, const struct headers_field *added, char *out)
{
    out = text_append(begin_block(&block, added, out), bytes_of_str("\r\n"));
    return text_append(out, block.len > 0 ? block : bytes_of_str("\r\n"));
}

size_t headers_prepend_room(struct bytes block, const struct headers_field *added)
{
    size_t room = block.len + sizeof HEADERS_VERSION "\r\n\r\n";

    for (const struct headers_field *field = added; field->name != NULL; field++)
        room += strlen(field->name) + field->value.len + sizeof "\r\n: ";
    return room;
}
