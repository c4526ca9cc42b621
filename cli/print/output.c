#include "cli/print/output.h"

#include "cli/base/escape.h"
#include "cli/base/loop.h"
#include "cli/base/report.h"
#include "cli/base/wrap.h"
#include "cli/print/screen.h"
#include "lib/base/buffer.h"
#include "lib/base/minmax.h"
#include "lib/base/utf8.h"
#include "lib/json/put.h"
#include "lib/nats/header_list.h"

#include <errno.h>
#include <inttypes.h>
#include <langinfo.h>
#include <limits.h>
#include <locale.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdio_ext.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#define BUFFER_BYTES 65536

#define BOLD "\033[1;36m"

static enum { AS_TEXT, AS_PAYLOAD, AS_JSON } form;
static bool is_coloured;
static bool is_wide;
static bool has_failed;
static char stdout_buffer[BUFFER_BYTES];

void output_use_utf8(void)
{
    if (strcmp(nl_langinfo(CODESET), "UTF-8") != 0 &&
        (setlocale(LC_CTYPE, "") == NULL || strcmp(nl_langinfo(CODESET), "UTF-8") != 0))
        setlocale(LC_CTYPE, "C.UTF-8");
}

bool output_open(const struct command_common *common)
{
    if (common->is_raw && common->is_json)
        return report_error("use either --raw or --json, not both");
    form = common->is_raw ? AS_PAYLOAD : common->is_json ? AS_JSON : AS_TEXT;
    is_coloured = report_colour_suits(STDOUT_FILENO);
    is_wide = common->is_wide || !isatty(STDOUT_FILENO);
    setvbuf(stdout, stdout_buffer, _IOFBF, sizeof stdout_buffer);
    signal(SIGPIPE, SIG_IGN); /* the write fails instead, with a reason */
    signal(SIGXFSZ, SIG_IGN);
    return true;
}

/* O_NONBLOCK would affect other processes that share the file. If the kernel cannot write to it without blocking, it is
 * given only as much as a writable pipe has room for. */
static ssize_t write_on_loop(void *, const char *data, size_t size)
{
    static bool may_block;
    size_t done = 0;

    while (done < size) {
        struct iovec rest = {(void *)(uintptr_t)(data + done), size - done};
        ssize_t n = -1;

        errno = EAGAIN;
        if (!may_block)
            n = pwritev2(STDOUT_FILENO, &rest, 1, -1, RWF_NOWAIT);
        else if (poll(&(struct pollfd){.fd = STDOUT_FILENO, .events = POLLOUT}, 1, 0) > 0)
            n = write(STDOUT_FILENO, rest.iov_base, min_of(rest.iov_len, PIPE_BUF));
        if (n >= 0)
            done += (size_t)n;
        else if (errno == EAGAIN || errno == EINTR)
            loop_run_for_file(STDOUT_FILENO, EV_WRITE, LOOP_NEVER);
        else if (may_block)
            break;
        else
            may_block = true;
    }
    return (ssize_t)done;
}

void output_share_loop(void)
{
    struct stat status;
    FILE *stream;

    if (fstat(STDOUT_FILENO, &status) != 0 || S_ISREG(status.st_mode))
        return;
    stream = fopencookie(nullptr, "w", (cookie_io_functions_t){.write = write_on_loop});
    if (stream != nullptr) {
        setvbuf(stream, stdout_buffer, _IOFBF, sizeof stdout_buffer);
        __fsetlocking(stream, FSETLOCKING_BYCALLER);
        stdout = stream;
    }
}

const char *output_colour(const char *sequence)
{
    return is_coloured ? sequence : "";
}

/* Escapes control characters, except tabs and line breaks, which are common in payloads. */
static void print_escaped(struct bytes text)
{
    while (text.len > 0) {
        bool is_layout = *text.data == '\t' || *text.data == '\n';
        size_t len = is_layout ? 1 : utf8_printable_len(text);

        for (size_t i = 0; i < len; i++)
            putc_unlocked(text.data[i], stdout);
        if (len == 0) {
            printf("\\x%02x", (unsigned char)*text.data);
            len = 1;
        }
        text = bytes_after(text, len);
    }
}

static void print_headers(struct bytes block)
{
    HEADER_LIST_AUTO list = header_list_read(block);

    for (size_t i = 0; i < list.count; i++) {
        fputs(output_colour(DIM), stdout);
        print_escaped(list.items[i].name);
        fputs(": ", stdout);
        print_escaped(list.items[i].value);
        printf("%s\n", output_colour(PLAIN));
    }
}

static void print_readable_message(const struct output_message *m)
{
    struct bytes payload = m->parts->payload;

    printf("%s[#%" PRIu64 "] %s%s", output_colour(BOLD), m->number, m->time != NULL ? m->time : "",
           m->time != NULL ? " " : "");
    print_escaped(m->heading != NULL ? bytes_of_str(m->heading) : m->parts->subject);
    fputs(output_colour(PLAIN), stdout);
    if (m->parts->reply.len > 0) {
        fputs(", reply to ", stdout);
        print_escaped(m->parts->reply);
    }
    putchar('\n');
    print_headers(m->parts->headers);
    if (m->hides_payload)
        payload.len = 0;
    print_escaped(payload);
    if (payload.len > 0 && payload.data[payload.len - 1] != '\n')
        putchar('\n');
    putchar('\n');
}

/* Reports the first failure, unless the reader has closed standard output, as `head` does. */
static bool note_failure(bool is_written)
{
    if (!is_written && !has_failed && errno != EPIPE)
        report_error("cannot write to standard output: %s", strerror(errno));
    has_failed |= !is_written;
    return !has_failed;
}

void output_fail(void)
{
    errno = ENOMEM;
    note_failure(false);
}

/* Prints <text> and <end>, and frees <text>. */
static void print_buffer(struct buffer *text, const char *end)
{
    if (text->has_failed)
        output_fail();
    else
        note_failure(fwrite(buffer_bytes(text).data, 1, text->len, stdout) == text->len &&
                     fputs(end, stdout) >= 0);
    buffer_fini(text);
}

void output_wrapped(struct bytes text, size_t indent)
{
    size_t width = is_wide ? SIZE_MAX : screen_size().ws_col;
    struct buffer lines;

    buffer_init(&lines, SIZE_MAX);
    output_use_utf8();
    wrap_put(&lines, text, width, width > 2 * indent ? indent : 0);
    print_buffer(&lines, "\n");
}

void output_line(size_t indent, const char *format, ...)
{
    char text[OUTPUT_LINE_MAX + 1];
    char room[4 * sizeof text];
    struct buffer escaped = buffer_over(room, sizeof room);
    va_list values;

    va_start(values, format);
    vsnprintf(text, sizeof text, format, values);
    va_end(values);
    escape_put(&escaped, bytes_of_str(text));
    output_wrapped(buffer_bytes(&escaped), indent);
}

/* Prints <json> and <end>, and frees <json>. NULL stands for a lack of memory. */
static void print_json(char *json, const char *end)
{
    struct buffer shown;

    buffer_init(&shown, SIZE_MAX);
    if (json != NULL)
        escape_put_json(&shown, bytes_of_str(json));
    shown.has_failed |= json == NULL;
    print_buffer(&shown, end);
    free(json);
}

/* Leaves out malformed headers. */
static void print_message_as_json(const struct output_message *m)
{
    HEADER_LIST_AUTO headers = header_list_read(m->parts->headers);
    struct buffer out;

    buffer_init(&out, SIZE_MAX);
    json_put_open(&out, NULL, '{');
    json_put_text(&out, "subject", m->parts->subject);
    json_put_text_if(&out, "reply", m->parts->reply);
    header_list_put_json(&out, &headers);
    if (m->rtt_ms >= 0)
        json_put_real(&out, "rtt_ms", m->rtt_ms, 6);
    json_put_str_if(&out, "time", m->time);
    if (!m->hides_payload)
        nats_payload_put_json(&out, m->parts->payload);
    print_json(buffer_finish(&out), "}\n");
}

bool output_message(const struct output_message *m)
{
    switch (form) {
    case AS_TEXT:
        print_readable_message(m);
        break;
    case AS_PAYLOAD:
        fwrite(m->parts->payload.data, 1, m->parts->payload.len, stdout);
        putchar('\n');
        break;
    case AS_JSON:
        print_message_as_json(m);
    }
    return note_failure(!ferror(stdout));
}

void output_json(const json_t *document)
{
    print_json(json_dumps(document, JSON_COMPACT | JSON_REAL_PRECISION(15)), "\n");
}

void output_json_part(const char *before, const json_t *container, const char *after)
{
    fputs(before, stdout);
    print_json(json_dumps(container, JSON_COMPACT | JSON_EMBED | JSON_REAL_PRECISION(15)), after);
}

bool output_if_json(const json_t *document)
{
    if (form == AS_JSON)
        output_json(document);
    return form == AS_JSON;
}

bool output_is_coloured(void)
{
    return is_coloured;
}

bool output_is_wide(void)
{
    return is_wide;
}

bool output_flush(void)
{
    return note_failure(fflush(stdout) == 0 && !ferror(stdout));
}

bool output_is_closed(void)
{
    struct pollfd out = {.fd = STDOUT_FILENO};

    if (poll(&out, 1, 0) != 1 || (out.revents & (POLLERR | POLLHUP)) == 0)
        return false;
    has_failed = true;
    return true;
}
