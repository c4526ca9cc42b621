#include "lib/nats/event_id.h"

#define TIME_DIGITS 11
#define SOURCE_DIGITS 6

static const char digits[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz-_";

const struct position *event_id_find(const struct event_id *id, uint32_t source)
{
    for (uint32_t i = 0; i < id->count; i++) {
        if (id->last[i].source == source)
            return &id->last[i];
    }
    return NULL;
}

uint64_t event_id_time(const struct event_id *id, uint32_t source)
{
    const struct position *last = event_id_find(id, source);

    return last == NULL ? id->floor_ns : last->time_ns;
}

static void move_into_floor(struct event_id *id, uint32_t i)
{
    if (id->floor_ns < id->last[i].time_ns)
        id->floor_ns = id->last[i].time_ns;
    memmove(&id->last[i], &id->last[i + 1], (--id->count - i) * sizeof *id->last);
}

/* The sources are sorted, so that readers with the same messages have equal ids. */
static void set_time(struct event_id *id, struct position p)
{
    uint32_t at = 0;

    if (id->count == EVENT_ID_SOURCES_MAX && event_id_find(id, p.source) == NULL) {
        uint32_t earliest = 0;

        for (uint32_t i = 1; i < id->count; i++)
            earliest = id->last[i].time_ns < id->last[earliest].time_ns ? i : earliest;
        move_into_floor(id, earliest);
    }
    while (at < id->count && id->last[at].source < p.source)
        at++;
    if (at == id->count || id->last[at].source != p.source)
        memmove(&id->last[at + 1], &id->last[at], (id->count++ - at) * sizeof *id->last);
    id->last[at] = p;
}

void event_id_add(struct event_id *id, struct position p)
{
    if (!event_id_covers(id, p))
        set_time(id, p);
}

void event_id_join(struct event_id *id, const struct event_id *other)
{
    for (uint32_t i = 0; i < other->count; i++)
        event_id_add(id, other->last[i]);
    if (id->floor_ns < other->floor_ns)
        id->floor_ns = other->floor_ns;
}

void event_id_shorten(struct event_id *id, uint64_t before_ns, uint32_t issuer)
{
    for (uint32_t i = id->count; i-- > 0;) {
        if (id->last[i].time_ns < before_ns && id->last[i].source != issuer)
            move_into_floor(id, i);
    }
    set_time(id, (struct position){event_id_time(id, issuer), issuer});
}

bool event_id_equal(const struct event_id *a, const struct event_id *b)
{
    bool is_equal = a->floor_ns == b->floor_ns && a->count == b->count;

    for (uint32_t i = 0; is_equal && i < a->count; i++)
        is_equal =
            a->last[i].source == b->last[i].source && a->last[i].time_ns == b->last[i].time_ns;
    return is_equal;
}

static char *put_number(char *at, uint64_t number, int count)
{
    while (count-- > 0)
        *at++ = digits[number >> 6 * count & 63];
    return at;
}

size_t event_id_write(const struct event_id *id, char out[EVENT_ID_TEXT_MAX])
{
    char *at = put_number(out, id->floor_ns, TIME_DIGITS);

    for (uint32_t i = 0; i < id->count; i++) {
        at = put_number(at, id->last[i].source, SOURCE_DIGITS);
        at = put_number(at, id->last[i].time_ns, TIME_DIGITS);
    }
    return (size_t)(at - out);
}

/* Other bytes than digits give a number that is written differently. */
static uint64_t take_number(struct bytes *text, int count)
{
    uint64_t number = 0;

    for (; count > 0 && text->len > 0; count--, *text = bytes_after(*text, 1)) {
        const char *digit = strchr(digits, text->data[0]);

        number = number << 6 | (digit == NULL ? 0 : (uint64_t)(digit - digits));
    }
    return number;
}

bool event_id_read(struct bytes text, struct event_id *id)
{
    char again[EVENT_ID_TEXT_MAX];
    struct bytes rest = text;

    *id = (struct event_id){.floor_ns = take_number(&rest, TIME_DIGITS)};
    while (rest.len > 0 && text.len <= EVENT_ID_TEXT_MAX) {
        uint32_t source = (uint32_t)take_number(&rest, SOURCE_DIGITS);

        set_time(id, (struct position){take_number(&rest, TIME_DIGITS), source});
    }
    if (bytes_equal(text, bytes_of(again, event_id_write(id, again))))
        return true;
    *id = (struct event_id){0};
    return false;
}
