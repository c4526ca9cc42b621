#include "cli/print/output.h"

#include "cli/base/escape.h"
#include "cli/base/report.h"
#include "cli/base/wrap.h"
#include "cli/print/headers.h"
#include "cli/print/message_json.h"
#include "cli/print/screen.h"
#include "lib/base/buffer.h"
#include "lib/base/utf8.h"

#include <errno.h>
#include <inttypes.h>
#include <langinfo.h>
#include <locale.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define BUFFER_BYTES 65536

#define BOLD "\033[1;36m"
#define DIM "\033[2m"
#define PLAIN "\033[0m"

static enum { AS_TEXT, AS_PAYLOAD, AS_JSON } form;
static bool is_coloured;
static bool is_wide;
static bool has_failed;

/* Messages and answers are UTF-8, so measure characters as UTF-8, whatever the locale is. */
static void use_utf8(void)
{
    if (setlocale(LC_CTYPE, "") == NULL || strcmp(nl_langinfo(CODESET), "UTF-8") != 0)
        setlocale(LC_CTYPE, "C.UTF-8");
}

bool output_open(const struct command_common *common)
{
    if (common->is_raw && common->is_json) {
        report_error("use either --raw or --json, not both");
        return false;
    }
    form = common->is_raw ? AS_PAYLOAD : common->is_json ? AS_JSON : AS_TEXT;
    is_coloured = report_colour_suits(STDOUT_FILENO);
    is_wide = common->is_wide || !isatty(STDOUT_FILENO);
    setvbuf(stdout, NULL, _IOFBF, BUFFER_BYTES);
    use_utf8();
    signal(SIGPIPE, SIG_IGN); /* the write fails instead, with a reason */
    signal(SIGXFSZ, SIG_IGN);
    return true;
}

static const char *colour(const char *sequence)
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

static void print_text(const char *text)
{
    print_escaped(bytes_of_str(text));
}

static void print_header(const char *key, const char *const *values, int value_count, void *arg)
{
    (void)arg;
    for (int i = 0; i < value_count; i++) {
        fputs(colour(DIM), stdout);
        print_text(key);
        fputs(": ", stdout);
        print_text(values[i]);
        printf("%s\n", colour(PLAIN));
    }
}

static void print_readable_message(const struct output_message *m)
{
    const char *reply = natsMsg_GetReply(m->msg);
    struct bytes payload = bytes_of(natsMsg_GetData(m->msg), (size_t)natsMsg_GetDataLength(m->msg));

    printf("%s[#%" PRIu64 "] %s%s", colour(BOLD), m->number, m->time != NULL ? m->time : "",
           m->time != NULL ? " " : "");
    print_text(m->heading != NULL ? m->heading : natsMsg_GetSubject(m->msg));
    fputs(colour(PLAIN), stdout);
    if (reply != NULL && *reply != '\0') {
        fputs(", reply to ", stdout);
        print_text(reply);
    }
    putchar('\n');
    headers_visit(m->msg, print_header, NULL);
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
    return is_written;
}

static bool print_line(struct bytes text)
{
    fwrite(text.data, 1, text.len, stdout);
    putchar('\n');
    return note_failure(!ferror(stdout));
}

bool output_wrapped(struct bytes text, size_t indent)
{
    size_t width = screen_size().ws_col;
    struct buffer lines;
    bool is_printed = false;

    if (is_wide)
        return print_line(text);
    buffer_init(&lines, SIZE_MAX);
    wrap_put(&lines, text, width, width > 2 * indent ? indent : 0);
    if (lines.has_failed)
        errno = ENOMEM;
    else
        is_printed = print_line(buffer_bytes(&lines));
    buffer_fini(&lines);
    return note_failure(is_printed);
}

bool output_line(size_t indent, const char *format, ...)
{
    char text[OUTPUT_LINE_MAX + 1];
    struct buffer escaped;
    va_list values;
    bool is_printed;

    va_start(values, format);
    vsnprintf(text, sizeof text, format, values);
    va_end(values);
    buffer_init(&escaped, SIZE_MAX);
    escape_put(&escaped, bytes_of_str(text));
    is_printed = output_wrapped(buffer_bytes(&escaped), indent);
    buffer_fini(&escaped);
    return is_printed;
}

static bool print_json_line(const json_t *document, size_t digits)
{
    char *text =
        document == NULL ? NULL : json_dumps(document, JSON_COMPACT | JSON_REAL_PRECISION(digits));
    struct buffer shown;
    bool is_printed = false;

    buffer_init(&shown, SIZE_MAX);
    if (text != NULL)
        escape_put_json(&shown, bytes_of_str(text));
    if (text == NULL || shown.has_failed)
        errno = ENOMEM;
    else
        is_printed = print_line(buffer_bytes(&shown));
    buffer_fini(&shown);
    free(text);
    return note_failure(is_printed);
}

static bool print_message_as_json(const struct output_message *m)
{
    json_t *object = json_of_message(m);
    bool is_printed = print_json_line(object, 6);

    json_decref(object);
    return is_printed;
}

bool output_message(const struct output_message *m)
{
    switch (form) {
    case AS_TEXT:
        print_readable_message(m);
        break;
    case AS_PAYLOAD:
        fwrite(natsMsg_GetData(m->msg), 1, (size_t)natsMsg_GetDataLength(m->msg), stdout);
        putchar('\n');
        break;
    case AS_JSON:
        return print_message_as_json(m);
    }
    return note_failure(!ferror(stdout));
}

bool output_json(const json_t *document)
{
    return print_json_line(document, 15);
}

bool output_json_part(const char *before, const json_t *container, const char *after)
{
    char *text = json_dumps(container, JSON_COMPACT | JSON_EMBED | JSON_REAL_PRECISION(15));
    struct buffer shown;
    bool is_printed = false;

    buffer_init(&shown, SIZE_MAX);
    buffer_put_str(&shown, before);
    if (text != NULL)
        escape_put_json(&shown, bytes_of_str(text));
    buffer_put_str(&shown, after);
    if (text == NULL || shown.has_failed)
        errno = ENOMEM;
    else
        is_printed = fwrite(buffer_bytes(&shown).data, 1, shown.len, stdout) == shown.len;
    buffer_fini(&shown);
    free(text);
    return note_failure(is_printed) && output_flush();
}

bool output_document(const json_t *document)
{
    return output_json(document) && output_flush();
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
