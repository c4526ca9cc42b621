#include "cli/commands/messages/payload.h"

#include "cli/base/report.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#define READ_BYTES 65536

bool payload_read(struct buffer *payload, const char *argument)
{
    bool is_input = argument == NULL && !isatty(STDIN_FILENO);
    char chunk[READ_BYTES];
    ssize_t n = 0;

    buffer_init(payload, PAYLOAD_BYTES_MAX);
    buffer_put_str(payload, argument != NULL ? argument : "");
    while (is_input && !payload->has_failed &&
           (n = TEMP_FAILURE_RETRY(read(STDIN_FILENO, chunk, sizeof chunk))) > 0)
        buffer_put(payload, bytes_of(chunk, (size_t)n));
    if (n >= 0 && !payload->has_failed)
        return true;
    if (n < 0)
        report_error("cannot read standard input: %s", strerror(errno));
    else if (payload->len + (size_t)n > PAYLOAD_BYTES_MAX)
        report_error("the payload is larger than %u bytes", PAYLOAD_BYTES_MAX);
    else
        report_error("out of memory");
    buffer_fini(payload);
    return false;
}
