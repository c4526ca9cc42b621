#include "cli/commands/messages/template.h"

#include "cli/base/report.h"
#include "cli/commands/messages/payload.h"
#include "lib/base/clock.h"
#include "lib/base/random.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#define ID_LEN 22 /* of a NUID */
#define TOKEN_NUMBER_MAX 255
#define SHOWN_MAX 40 /* bytes of a template in an error */

/* --- functions -------------------------------------------------------------------------------- */

static uint32_t choose_below(uint32_t bound)
{
    static struct random random;
    static bool is_seeded;

    if (!is_seeded) {
        random_init(&random, clock_wall_ns() ^ (uint64_t)getpid());
        (void)random_secure(random.state, sizeof random.state); /* more than 64 bits, for ids */
        is_seeded = true;
    }
    return random_below(&random, bound);
}

static void put_letters(struct buffer *out, size_t len)
{
    static const char letters[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    char *place = len > 0 ? buffer_reserve(out, len) : NULL;

    if (place == NULL)
        return;
    for (size_t i = 0; i < len; i++)
        place[i] = letters[choose_below(sizeof letters - 1)];
    buffer_commit(out, len);
}

/* <arguments> are the shortest and the longest length, in any order. */
static bool put_random(struct buffer *out, struct bytes arguments)
{
    struct bytes word;
    uint64_t a;
    uint64_t b;

    if (!bytes_take_u64(&arguments, PAYLOAD_BYTES_MAX, &a) ||
        !bytes_take_u64(&arguments, PAYLOAD_BYTES_MAX, &b) || bytes_take_word(&arguments, &word))
        return false;
    put_letters(out, (a < b ? a : b) + choose_below((uint32_t)(a < b ? b - a : a - b) + 1));
    return true;
}

/* Version 4 of RFC 9562. */
static void put_uuid(struct buffer *out)
{
    for (const char *c = "xxxxxxxx-xxxx-4xxx-yxxx-xxxxxxxxxxxx"; *c != '\0'; c++) {
        if (*c == 'x' || *c == 'y')
            buffer_printf(out, "%x", *c == 'x' ? choose_below(16) : 8 + choose_below(4));
        else
            buffer_put(out, bytes_of(c, 1));
    }
}

static struct tm local_time(uint64_t wall_ns)
{
    time_t seconds = (time_t)(wall_ns / CLOCK_NS_PER_SEC);
    struct tm local = {0};

    localtime_r(&seconds, &local);
    return local;
}

/* RFC 3339 in local time. */
static void put_time_stamp(struct buffer *out, struct tm local)
{
    long minutes = labs(local.tm_gmtoff) / 60;
    char text[32];

    buffer_put(out, bytes_of(text, strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &local)));
    if (minutes == 0) {
        buffer_put_str(out, "Z");
    } else {
        buffer_printf(out, "%c%02ld:%02ld", local.tm_gmtoff < 0 ? '-' : '+', minutes / 60,
                      minutes % 60);
    }
}

static void put_time(struct buffer *out, struct tm local)
{
    buffer_printf(out, "%d:%02d%s", (local.tm_hour + 11) % 12 + 1, local.tm_min,
                  local.tm_hour < 12 ? "AM" : "PM");
}

static bool ends_in_single_quotes(struct bytes command)
{
    char open = '\0';

    for (size_t i = 0; i < command.len; i++) {
        char c = command.data[i];

        if (c == '\\' && open != '\'')
            i++;
        else if (c == open)
            open = '\0';
        else if (open == '\0' && (c == '\'' || c == '"'))
            open = c;
    }
    return open == '\'';
}

/* Appends the shell's variable for "Request", or for the number of a token. ${0+"$x"} is one word inside and outside of
 * double quotes, which "$(...)" can nest. */
static bool put_variable(struct buffer *out, struct bytes name)
{
    const char *quote = ends_in_single_quotes(buffer_bytes(out)) ? "'" : "";
    uint64_t token;

    if (bytes_equal_str(name, "Request"))
        buffer_printf(out, "%s${0+\"${NATS_REQUEST_BODY}\"}%s", quote, quote);
    else if (bytes_to_u64(name, TOKEN_NUMBER_MAX, &token))
        buffer_printf(out, "%s${0+\"${%" PRIu64 "}\"}%s", quote, token + 1, quote);
    else
        return false;
    return true;
}

/* Appends the value of <inside>, the text between the braces. Returns false if it is unknown. */
static bool put_value(struct buffer *out, struct bytes inside, const struct template_values *v)
{
    struct bytes name;
    struct bytes more;

    if (!bytes_take_word(&inside, &name))
        return false;
    if (bytes_equal_str(name, "Random"))
        return put_random(out, inside);
    if (bytes_take_word(&inside, &more))
        return false;
    bytes_skip(&name, "."); /* `nats` has most functions as fields, too */
    if (v->uses_request != NULL && bytes_equal_str(name, "Request"))
        *v->uses_request = true;
    if (bytes_equal_str(name, "Count") || bytes_equal_str(name, "Cnt") ||
        bytes_equal_str(name, "n"))
        buffer_put_u64(out, v->count);
    else if (bytes_equal_str(name, "TimeStamp"))
        put_time_stamp(out, local_time(v->wall_ns));
    else if (bytes_equal_str(name, "Time"))
        put_time(out, local_time(v->wall_ns));
    else if (bytes_equal_str(name, "Unix"))
        buffer_put_u64(out, v->wall_ns / CLOCK_NS_PER_SEC);
    else if (bytes_equal_str(name, "UnixNano"))
        buffer_put_u64(out, v->wall_ns);
    else if (bytes_equal_str(name, "ID"))
        put_letters(out, ID_LEN);
    else if (bytes_equal_str(name, "UUID"))
        put_uuid(out);
    else if (bytes_equal_str(name, "\"{{\""))
        buffer_put_str(out, "{{");
    else if (bytes_equal_str(name, "Request") && v->request != NULL)
        buffer_put(out, *v->request);
    else
        return v->is_command && put_variable(out, name);
    return true;
}

/* --- texts ------------------------------------------------------------------------------------ */

/* The position of the first <braces> in <text>. Its length if there are none. */
static size_t find_braces(struct bytes text, const char *braces)
{
    const char *found =
        text.len > 0 ? memchr(text.data, *braces, text.len) : NULL; /* faster than memmem() */

    if (found != NULL)
        found = memmem(found, text.len - (size_t)(found - text.data), braces, 2);
    return found != NULL ? (size_t)(found - text.data) : text.len;
}

static bool has_braces(struct bytes text)
{
    return find_braces(text, "{{") < text.len;
}

bool template_expand(struct buffer *out, struct bytes text, const struct template_values *values,
                     struct args_error *error)
{
    while (has_braces(text)) {
        size_t begin = find_braces(text, "{{");
        size_t end;

        buffer_put(out, bytes_of(text.data, begin));
        text = bytes_after(text, begin);
        end = find_braces(text, "}}");
        if (end == text.len || !put_value(out, bytes_of(text.data + 2, end - 2), values)) {
            end = end < text.len ? end + 2 : end;
            args_fail(
                error,
                "unknown template '%.*s'; --no-templates leaves the text as it is, and --help "
                "lists the templates",
                (int)(end < SHOWN_MAX ? end : SHOWN_MAX), text.data);
            return false;
        }
        text = bytes_after(text, end + 2);
    }
    buffer_put(out, text);
    return !out->has_failed || args_fail(error, "the text is too long with its templates expanded");
}

/* --- messages --------------------------------------------------------------------------------- */

/* Replaces *text, which may be NULL, by an expanded copy. */
static bool expand_text(struct template_message *m, const char **text,
                        const struct template_values *values, struct args_error *error)
{
    struct buffer out;
    bool is_expanded;

    if (*text == NULL || strstr(*text, "{{") == NULL)
        return true;
    buffer_init(&out, PAYLOAD_BYTES_MAX);
    is_expanded = template_expand(&out, bytes_of_str(*text), values, error);
    *text = m->texts[m->text_count++] = buffer_finish(&out);
    return is_expanded && (*text != NULL || args_fail(error, "out of memory"));
}

static bool expand_payload(struct template_message *m, const struct template_values *values,
                           struct args_error *error)
{
    bool is_wanted = !m->is_input || m->options.are_in_input;
    bool is_expanded;

    if ((!is_wanted && m->has_warned) || !has_braces(m->out.payload))
        return true;
    if (!is_wanted) {
        report_notice("sending {{ in standard input as it is; --templates expands templates there");
        m->has_warned = true;
        return true;
    }
    buffer_init(&m->payload, PAYLOAD_BYTES_MAX);
    is_expanded = template_expand(&m->payload, m->out.payload, values, error);
    m->out.payload = buffer_bytes(&m->payload);
    return is_expanded;
}

static bool expand_message(struct template_message *m, uint64_t count, const struct bytes *request)
{
    struct template_values values = {.count = count, .wall_ns = clock_wall_ns()};
    struct args_error error;
    bool is_expanded = expand_text(m, &m->out.subject, &values, &error) &&
                       expand_text(m, &m->out.reply, &values, &error);

    for (size_t i = 0; is_expanded && i < m->headers.count; i++)
        is_expanded = expand_text(m, &m->headers.items[i], &values, &error);
    values.request = request; /* not in headers: a line break in it would add more of them */
    if (is_expanded && expand_payload(m, &values, &error))
        return true;
    return report_error("%s", error.text);
}

bool template_fill(struct template_message *m, const struct outgoing *given, uint64_t count,
                   const struct bytes *request)
{
    const struct outgoing *out = &m->out;

    template_fini(m);
    m->headers = *given->headers;
    m->out = *given;
    m->out.headers = &m->headers;
    return (m->options.are_off || expand_message(m, count, request)) &&
           (out->subject == NULL ||
            outgoing_check_subject("subject", out->subject, OUTGOING_TO_PUBLISH)) &&
           (out->reply == NULL ||
            outgoing_check_subject("--reply", out->reply, OUTGOING_TO_PUBLISH)) &&
           outgoing_check_headers(out->headers);
}

void template_fini(struct template_message *m)
{
    while (m->text_count > 0)
        free(m->texts[--m->text_count]);
    buffer_fini(&m->payload);
}
