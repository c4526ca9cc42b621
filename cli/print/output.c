#include "cli/print/output.h"

#include "cli/base/escape.h"
#include "cli/base/report.h"
#include "cli/base/wrap.h"
#include "cli/print/headers.h"
#include "cli/print/screen.h"
#include "lib/base/buffer.h"
#include "lib/base/utf8.h"
#include "lib/json/put.h"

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
    if (common->is_raw && common->is_json)
        return report_error("use either --raw or --json, not both");
    form = common->is_raw ? AS_PAYLOAD : common->is_json ? AS_JSON : AS_TEXT;
    is_coloured = report_colour_suits(STDOUT_FILENO);
    is_wide = common->is_wide || !isatty(STDOUT_FILENO);
    setvbuf(stdout, NULL, _IOFBF, BUFFER_BYTES);
    use_utf8();
    signal(SIGPIPE, SIG_IGN); /* the write fails instead, with a reason */
    signal(SIGXFSZ, SIG_IGN);
    return true;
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

static void print_text(const char *text)
{
    print_escaped(bytes_of_str(text));
}

static void print_header(const char *key, const char *const *values, int value_count, void *arg)
{
    (void)arg;
    for (int i = 0; i < value_count; i++) {
        fputs(output_colour(DIM), stdout);
        print_text(key);
        fputs(": ", stdout);
        print_text(values[i]);
        printf("%s\n", output_colour(PLAIN));
    }
}

static void print_readable_message(const struct output_message *m)
{
    const char *reply = natsMsg_GetReply(m->msg);
    struct bytes payload = payload_of(m->msg);

    printf("%s[#%" PRIu64 "] %s%s", output_colour(BOLD), m->number, m->time != NULL ? m->time : "",
           m->time != NULL ? " " : "");
    print_text(m->heading != NULL ? m->heading : natsMsg_GetSubject(m->msg));
    fputs(output_colour(PLAIN), stdout);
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

/* Leaves out headers that libnats cannot read, such as one without a value. */
static void print_message_as_json(const struct output_message *m)
{
    struct buffer out;

    buffer_init(&out, SIZE_MAX);
    json_put_open(&out, NULL, '{');
    json_put_str(&out, "subject", natsMsg_GetSubject(m->msg));
    json_put_str_if(&out, "reply", natsMsg_GetReply(m->msg));
    headers_put_json(&out, m->msg);
    if (m->rtt_ms >= 0)
        json_put_real(&out, "rtt_ms", m->rtt_ms, 6);
    json_put_str_if(&out, "time", m->time);
    if (!m->hides_payload)
        payload_put_json(&out, m->msg);
    print_json(buffer_finish(&out), "}\n");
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
