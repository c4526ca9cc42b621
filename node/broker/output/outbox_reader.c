#include "node/broker/output/outbox_reader.h"

static void skip_bytes(struct outbox_reader *reader, size_t count)
{
    while (reader->slice != NULL && count >= reader->slice->len - reader->at) {
        count -= reader->slice->len - reader->at;
        reader->slice = reader->slice->next;
        reader->at = 0;
    }
    reader->at += count;
}

size_t outbox_reader_last_number(size_t before, struct bytes text)
{
    size_t begin;
    size_t end = text.len;
    size_t number;

    while (end > 0 && (text.data[end - 1] == '\r' || text.data[end - 1] == '\n'))
        end--;
    for (begin = end; begin > 0 && text.data[begin - 1] >= '0' && text.data[begin - 1] <= '9';)
        begin--;
    number = begin > 0 ? 0 : before;
    for (; begin < end; begin++)
        number = 10 * number + (size_t)(text.data[begin] - '0');
    return number;
}

/* Reads one line. *<line> is its beginning, and *<number> the number at its end. False at the end of the outbox. */
static bool read_line(struct outbox_reader *reader, struct bytes *line, size_t *number)
{
    const char *end = NULL;

    *line = bytes_of(reader->line, 0);
    *number = 0;
    while (end == NULL) {
        size_t room = sizeof reader->line - line->len;
        struct bytes part;

        if (reader->slice == NULL)
            return false;
        part = bytes_of(reader->slice->data + reader->at, reader->slice->len - reader->at);
        end = memchr(part.data, '\n', part.len);
        if (end != NULL)
            part.len = (size_t)(end - part.data) + 1;
        room = part.len < room ? part.len : room;
        memcpy(reader->line + line->len, part.data, room);
        line->len += room;
        *number = outbox_reader_last_number(*number, part);
        skip_bytes(reader, part.len);
    }
    return true;
}

static bool is_message(struct bytes line)
{
    return line.len > 0 && bytes_start_with(bytes_after(line, 1), bytes_of_str("MSG "));
}

bool outbox_reader_has_payload(struct bytes line)
{
    return is_message(line) || bytes_start_with(line, bytes_of_str("LVAL "));
}

bool outbox_reader_next_message(struct outbox_reader *reader, struct bytes *line)
{
    size_t size;

    while (read_line(reader, line, &size)) {
        if (outbox_reader_has_payload(*line))
            skip_bytes(reader, size + 2);
        if (is_message(*line))
            return true;
    }
    return false;
}
