#include "lib/nats/status.h"

#include <assert.h>

struct status_row {
    const char *name;
    const char *text;
    enum status_fate fate;
    const char *reason;
};

static const struct status_row rows[] = {
#define STATUS_ROW(name, text, fate, reason) [name] = {#name, text, fate, reason},
    STATUS_TABLE(STATUS_ROW)
#undef STATUS_ROW
};

static const struct status_row *row_of(enum status st)
{
    assert((size_t)st < sizeof rows / sizeof rows[0]);
    return &rows[st];
}

const char *status_text(enum status st)
{
    return row_of(st)->text;
}

enum status_fate status_fate(enum status st)
{
    return row_of(st)->fate;
}

const char *status_reason(enum status st)
{
    return row_of(st)->reason;
}

const char *status_name(enum status st)
{
    return row_of(st)->name + sizeof "STATUS_" - 1;
}

bool status_reason_is_cut_off(const char *reason, bool has_connected)
{
    /* Beginnings. The last one is a reason of nats-server. It is normal that tokens expire. */
    static const struct {
        const char *reason;
        bool needs_connect;
    } cut_offs[] = {{"Slow Consumer", false},           {"Stale Connection", true},
                    {"Out Of Memory", false},           {"Unfinished Message", false},
                    {"Maximum Message Payload", true},  {"Maximum Control Line", true},
                    {"Message Header Violation", true}, {"Parse Error", true},
                    {"Message Dropped", false},         {"Kicked", false},
                    {"Credentials Revoked", false}};

    for (size_t i = 0; i < sizeof cut_offs / sizeof cut_offs[0]; i++) {
        if (bytes_start_with(bytes_of_str(reason), bytes_of_str(cut_offs[i].reason)))
            return has_connected || !cut_offs[i].needs_connect;
    }
    return false;
}

size_t status_write_error(char out[STATUS_ERROR_MAX], struct bytes text)
{
    static const char begin[] = "-ERR '";
    static const char end[] = "'\r\n";
    size_t len = sizeof begin - 1;

    memcpy(out, begin, len);
    for (size_t i = 0; i < text.len && len < STATUS_ERROR_MAX - sizeof end; i++)
        out[len++] = (unsigned char)text.data[i] < ' ' ? '?' : text.data[i];
    memcpy(out + len, end, sizeof end - 1);
    return len + sizeof end - 1;
}
