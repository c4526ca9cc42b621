#include "cli/commands/messages/payload.h"

#include "cli/base/report.h"
#include "lib/base/array.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define READ_BYTES 65536

/* Makes room for <more> bytes after the first <len>. */
static bool reserve(struct payload *p, uint32_t *capacity, size_t more)
{
    if (p->len + more > PAYLOAD_BYTES_MAX) {
        report_error("the payload is larger than %u bytes", PAYLOAD_BYTES_MAX);
        return false;
    }
    if (!array_grow(&p->data, capacity, p->len + more, 1)) {
        report_error("out of memory");
        return false;
    }
    return true;
}

static bool append(struct payload *p, uint32_t *capacity, struct bytes piece)
{
    if (piece.len == 0)
        return true;
    if (!reserve(p, capacity, piece.len))
        return false;
    memcpy(p->data + p->len, piece.data, piece.len);
    p->len += piece.len;
    return true;
}

static bool read_all(struct payload *p, int fd)
{
    char chunk[READ_BYTES];
    uint32_t capacity = 0;
    ssize_t n;

    while ((n = read(fd, chunk, sizeof chunk)) != 0) {
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0) {
            report_error("cannot read standard input: %s", strerror(errno));
            return false;
        }
        if (!append(p, &capacity, bytes_of(chunk, (size_t)n)))
            return false;
    }
    return true;
}

bool payload_read(struct payload *p, const char *argument)
{
    uint32_t capacity = 0;
    bool is_read = true;

    *p = (struct payload){0};
    if (argument != NULL)
        is_read = append(p, &capacity, bytes_of_str(argument));
    else if (!isatty(STDIN_FILENO))
        is_read = read_all(p, STDIN_FILENO);
    if (!is_read)
        payload_free(p);
    return is_read;
}

void payload_free(struct payload *p)
{
    free(p->data);
    *p = (struct payload){0};
}
