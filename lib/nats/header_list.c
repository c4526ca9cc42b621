#include "lib/nats/header_list.h"

#include "lib/base/text.h"
#include "lib/json/put.h"
#include "lib/nats/headers.h"
#include "lib/nats/trace_context.h"

#include <stdlib.h>

constexpr size_t TRACESTATE_BYTES_MAX = 512; /* what all vendors must pass on */

static struct bytes copy_text(char **room, struct bytes text)
{
    struct bytes copy = bytes_of(*room, text.len);

    *room = text_append(*room, text);
    // NOLINTNEXTLINE(clang-analyzer-security.ArrayBound): a line's colon and end make room
    *(*room)++ = '\0';
    return copy;
}

static void add_header(struct header_list *list, char **room, struct bytes name, struct bytes value)
{
    list->items[list->count].name = copy_text(room, name);
    list->items[list->count++].value = copy_text(room, bytes_trim(value));
}

static bool read_lines(struct header_list *list, char *room, struct bytes block)
{
    struct bytes line, code;

    if (!headers_take_line(&block, &line) || !bytes_skip(&line, HEADERS_VERSION))
        return false;
    if (bytes_take_word(&line, &code))
        add_header(list, &room, bytes_of_str("Status"), code);
    if (bytes_trim(line).len > 0)
        add_header(list, &room, bytes_of_str("Description"), line);
    while (headers_take_line(&block, &line)) {
        struct bytes value = line;
        struct bytes name = bytes_take_until(&value, ':');

        if (headers_is_folded(line) && list->count > 0) {
            room[-1] = ' '; /* the last value ends here */
            list->items[list->count - 1].value.len += 1 + copy_text(&room, bytes_trim(line)).len;
        } else if (name.len == 0 || name.len == line.len) {
            return false;
        } else {
            add_header(list, &room, name, value);
        }
    }
    return true;
}

/* The texts are in the order of the block, so their addresses make the sort stable. */
static int compare_headers(const void *first, const void *second)
{
    const char *a = ((const struct header *)first)->name.data;
    const char *b = ((const struct header *)second)->name.data;
    int order = strcmp(a, b);

    return order != 0 ? order : (a > b) - (a < b);
}

struct header_list header_list_read(struct bytes block)
{
    struct header_list list = {};
    size_t count_max = 2;

    if (block.len == 0)
        return list;
    for (size_t i = 0; i < block.len; i++)
        count_max += block.data[i] == '\n';
    list.items = malloc(count_max * sizeof *list.items + block.len + sizeof "Status  Description ");
    list.is_unreadable =
        list.items == nullptr || !read_lines(&list, (char *)(list.items + count_max), block);
    if (list.is_unreadable)
        list.count = 0;
    else
        qsort(list.items, list.count, sizeof *list.items, compare_headers);
    return list;
}

void header_list_fini(struct header_list *list)
{
    free(list->items);
}

const char *header_list_get(const struct header_list *list, const char *name)
{
    for (size_t i = 0; i < list->count; i++) {
        if (bytes_equal_str(list->items[i].name, name))
            return list->items[i].value.data;
    }
    return nullptr;
}

void header_list_put_json(struct buffer *out, const struct header_list *list)
{
    if (list->count == 0)
        return;
    json_put_open(out, "headers", '{');
    for (size_t i = 0; i < list->count;) {
        const char *name = list->items[i].name.data;

        json_put_open(out, name, '[');
        for (; i < list->count && strcmp(list->items[i].name.data, name) == 0; i++)
            json_put_text(out, nullptr, list->items[i].value);
        json_put_close(out, ']');
    }
    json_put_close(out, '}');
}

void nats_payload_put_json(struct buffer *out, struct bytes payload)
{
    if (!json_put_if_utf8(out, "payload", payload))
        json_put_base64(out, "payload_base64", payload);
}

/* --- the trace context ------------------------------------------------------------------------ */

/* The value of a header that occurs once, in any case; or an empty text. */
static struct bytes find_only(const struct header_list *headers, const char *name)
{
    struct bytes value = bytes_of_str("");
    size_t count = 0;

    for (size_t i = 0; i < headers->count; i++) {
        if (bytes_equal_nocase(headers->items[i].name, name))
            value = count++ == 0 ? headers->items[i].value : bytes_of_str("");
    }
    return value;
}

/* Of a later version, only the known fields are passed on. */
void header_list_put_trace_context(struct buffer *out, const struct header_list *headers)
{
    struct bytes parent = find_only(headers, "traceparent");
    struct bytes state = find_only(headers, "tracestate");

    if (!trace_context_is_parent(parent))
        return;
    buffer_printf(out, "traceparent: 00%.53s%c", parent.data + 2, '\0');
    if (state.len <= TRACESTATE_BYTES_MAX && trace_context_is_state(state))
        buffer_printf(out, "tracestate: %s%c", state.data, '\0');
}
