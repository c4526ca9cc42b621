#include "lib/net/http/parse.h"

#include "lib/net/address.h"
#include "lib/net/http/library.h"

#include <assert.h>
#include <stdlib.h>

/* The most bytes that a chunked body can take on the wire. The framing of a small chunk is longer than the chunk, and
 * trailers can follow the last one. */
#define CHUNKED_BYTES_MAX (8 * HTTP_BODY_BYTES_MAX + HTTP_HEAD_BYTES_MAX)

/* A part of the parser's text. An offset, because the text moves when it grows. */
struct span {
    size_t at; /* 0 while empty */
    size_t len;
};

struct field {
    struct span name;
    struct span value;
};

/* State of our own checks of a head, for what http-parser accepts: folded lines (a line that starts with a blank
 * continues the one before, but not for every server), "HTTX/1.1" or nothing as the version, and in some places any two
 * bytes as a line end. */
struct scan {
    char last;
    char line_end[sizeof "HTTP/1.1" - 1]; /* the last bytes of the request line */
    bool is_line_over;
};

enum phase {
    PHASE_BETWEEN, /* before the first byte of a request */
    PHASE_HEAD,
    PHASE_BODY,
    PHASE_WHOLE, /* the request was returned; the next call starts another */
    PHASE_REFUSED
};

struct http_parse {
    http_library_parser library;
    struct buffer text; /* target, header names, values and body, one after the other */
    enum phase phase;
    int status;         /* to reject the request with; 0: none */
    size_t phase_bytes; /* received in this phase, as sent */
    char last_two[2];   /* the last bytes parsed */
    bool is_chunked;    /* by the head: a trailer can change the library's flag */
    bool is_in_chunk;   /* the line with its size has ended */
    struct scan scan;
    struct http_response_format manner;
    struct span target;
    struct span body;
    bool is_in_steps;    /* by http_parse_head() and http_parse_body() */
    struct buffer *sink; /* takes the body then */
    struct field fields[HTTP_HEADERS_MAX];
    size_t field_count;
    bool is_value_begun; /* the value of the last field has started */
};

static const http_library_callbacks settings; /* defined after the callbacks */

/* Prepares for the next request, and frees the text of the last one. */
static void reset_parser(struct http_parse *parse)
{
    http_library_init(&parse->library, HTTP_REQUEST, &settings);
    parse->library.data = parse;
    buffer_fini(&parse->text);
    parse->phase = PHASE_BETWEEN;
    parse->phase_bytes = 0;
    parse->scan = (struct scan){0};
    parse->manner = (struct http_response_format){0};
    parse->target = (struct span){0};
    parse->body = (struct span){0};
    parse->field_count = 0;
    parse->is_value_begun = false;
}

struct http_parse *http_parse_new(void)
{
    struct http_parse *parse = calloc(1, sizeof *parse);

    if (parse == NULL)
        return NULL;
    buffer_init(&parse->text, HTTP_HEAD_BYTES_MAX + HTTP_BODY_BYTES_MAX);
    reset_parser(parse);
    return parse;
}

void http_parse_release(struct http_parse *parse)
{
    buffer_fini(&parse->text);
}

void http_parse_free(struct http_parse *parse)
{
    if (parse == NULL)
        return;
    buffer_fini(&parse->text);
    free(parse);
}

static void reject_request(struct http_parse *parse, int status)
{
    if (parse->status == 0)
        parse->status = status;
}

/* --- callbacks of the library; a result other than 0 stops it ---------------------------------*/

/* Appends to <span>, which must be the last span in the text. */
static int append_to_span(struct http_parse *parse, struct span *span, const char *at, size_t len)
{
    if (span->len == 0)
        span->at = parse->text.len;
    assert(span->at + span->len == parse->text.len);
    buffer_put(&parse->text, bytes_of(at, len));
    span->len += len;
    if (parse->text.has_failed)
        reject_request(parse, 503);
    return parse->status;
}

static int on_url(http_library_parser *library, const char *at, size_t len)
{
    struct http_parse *parse = library->data;

    parse->manner.is_head = library->method == LIBRARY_HEAD;
    return append_to_span(parse, &parse->target, at, len);
}

static int on_header_field(http_library_parser *library, const char *at, size_t len)
{
    struct http_parse *parse = library->data;

    if (parse->phase != PHASE_HEAD)
        return 0; /* a trailer */
    if (parse->field_count == 0 || parse->is_value_begun) {
        if (parse->field_count == HTTP_HEADERS_MAX) {
            reject_request(parse, 431);
            return parse->status;
        }
        parse->fields[parse->field_count++] = (struct field){0};
        parse->is_value_begun = false;
    }
    return append_to_span(parse, &parse->fields[parse->field_count - 1].name, at, len);
}

static int on_header_value(http_library_parser *library, const char *at, size_t len)
{
    struct http_parse *parse = library->data;

    if (parse->phase != PHASE_HEAD)
        return 0; /* a trailer */
    parse->is_value_begun = true;
    return append_to_span(parse, &parse->fields[parse->field_count - 1].value, at, len);
}

static int on_body(http_library_parser *library, const char *at, size_t len)
{
    struct http_parse *parse = library->data;

    if (parse->is_in_steps) {
        parse->phase_bytes = 0; /* limits only the framing between two parts */
        buffer_put(parse->sink, bytes_of(at, len));
        if (parse->sink->has_failed)
            reject_request(parse, 503);
        return parse->status;
    }
    if (len > HTTP_BODY_BYTES_MAX - parse->body.len) {
        reject_request(parse, 413);
        return parse->status;
    }
    return append_to_span(parse, &parse->body, at, len);
}

/* Makes the library return, so that we can check what it has parsed. */
static int pause_parser(http_library_parser *library)
{
    return http_library_pause(library);
}

static int on_message_complete(http_library_parser *library)
{
    struct http_parse *parse = library->data;

    parse->phase = PHASE_WHOLE;
    return pause_parser(library);
}

static int on_chunk_complete(http_library_parser *library)
{
    bool is_last = (library->flags & F_TRAILING) != 0; /* on_message_complete() follows */

    return is_last ? 0 : pause_parser(library);
}

static const http_library_callbacks settings = {
    .on_url = on_url,
    .on_header_field = on_header_field,
    .on_header_value = on_header_value,
    .on_headers_complete = pause_parser,
    .on_body = on_body,
    .on_message_complete = on_message_complete,
    .on_chunk_header = pause_parser,
    .on_chunk_complete = on_chunk_complete,
};

/* --- heads --------------------------------------------------------------------------------------*/

static struct bytes span_text(const struct http_parse *parse, struct span span)
{
    return bytes_of(buffer_bytes(&parse->text).data + span.at, span.len);
}

/* Checks the bytes of a head for errors that http-parser accepts. */
static void scan_head(struct http_parse *parse, struct bytes head)
{
    struct scan *scan = &parse->scan;

    for (size_t i = 0; i < head.len; i++) {
        char c = head.data[i];

        if (scan->last == '\n' && (c == ' ' || c == '\t'))
            reject_request(parse, 400);
        if (!scan->is_line_over && c != '\r' && c != '\n') {
            memmove(scan->line_end, scan->line_end + 1, sizeof scan->line_end - 1);
            scan->line_end[sizeof scan->line_end - 1] = c;
        }
        scan->is_line_over = scan->is_line_over || c == '\n';
        scan->last = c;
    }
    if (scan->is_line_over && memcmp(scan->line_end, "HTTP/", 5) != 0)
        reject_request(parse, 400);
}

bool http_is_header_name(struct bytes name)
{
    for (size_t i = 0; i < name.len; i++) {
        char c = name.data[i];
        bool is_letter = (c | 0x20) >= 'a' && (c | 0x20) <= 'z';

        if (!is_letter && !(c >= '0' && c <= '9') && (c == '\0' || !strchr("!#$%&'*+-.^_`|~", c)))
            return false;
    }
    return name.len > 0;
}

/* Counts the headers called <name>; *value is the value of the last one. */
static unsigned count_fields(const struct http_parse *parse, const char *name, struct bytes *value)
{
    unsigned count = 0;

    for (size_t i = 0; i < parse->field_count; i++) {
        if (!bytes_equal_nocase(span_text(parse, parse->fields[i].name), name))
            continue;
        *value = bytes_trim(span_text(parse, parse->fields[i].value));
        count++;
    }
    return count;
}

/* Checks a complete head. Returns the status to reject it with, or 0. */
static int check_head(const struct http_parse *parse)
{
    const http_library_parser *library = &parse->library;
    struct bytes coding = bytes_of("", 0);
    struct bytes length = bytes_of("", 0);
    struct bytes host = bytes_of("", 0);
    unsigned codings = count_fields(parse, "transfer-encoding", &coding);
    unsigned lengths = count_fields(parse, "content-length", &length);
    unsigned hosts = count_fields(parse, "host", &host);
    bool is_old = library->http_minor == 0;

    if (library->http_major != 1)
        return 505;
    for (size_t i = 0; i < parse->field_count; i++) {
        if (!http_is_header_name(span_text(parse, parse->fields[i].name)))
            return 400;
    }
    if (hosts > 1 || (hosts == 0 && !is_old) || library->method == HTTP_CONNECT /* for proxies */)
        return 400;
    if (codings + lengths > 1 || (codings == 1 && is_old))
        return 400;
    if (codings == 1 && !bytes_equal_nocase(coding, "chunked"))
        return 400;
    if (lengths == 1 && library->content_length > HTTP_BODY_BYTES_MAX && !parse->is_in_steps)
        return 413;
    return 0;
}

bool http_parse_expects_continue(const struct http_parse *parse)
{
    struct bytes value;

    return parse->library.http_minor > 0 && count_fields(parse, "expect", &value) > 0 &&
           bytes_equal_nocase(value, "100-continue");
}

/* --- requests -----------------------------------------------------------------------------------*/

static enum http_method method_of(const struct http_parse *parse)
{
    static const unsigned methods[HTTP_OTHER] = {
        [HTTP_GET] = LIBRARY_GET, [HTTP_HEAD] = LIBRARY_HEAD,     [HTTP_POST] = LIBRARY_POST,
        [HTTP_PUT] = LIBRARY_PUT, [HTTP_DELETE] = LIBRARY_DELETE, [HTTP_OPTIONS] = LIBRARY_OPTIONS};
    enum http_method method = 0;

    while (method < HTTP_OTHER && methods[method] != parse->library.method)
        method++;
    return method;
}

/* Splits a target: "/path?query", "http://host/path?query" or "*". The library has checked its characters, and that it
 * has one of these forms. The host must be valid, but nothing uses it. */
static bool set_target(const struct http_parse *parse, struct http_request *request)
{
    struct bytes rest = span_text(parse, parse->target);
    struct bytes host;

    request->query = bytes_take_until(&rest, '#');
    request->path = rest = bytes_take_until(&request->query, '?');
    if (bytes_skip(&rest, "/") || bytes_skip(&rest, "*"))
        return true;
    bytes_take_until(&rest, '/'); /* "http:/" */
    bytes_skip(&rest, "/");
    host = bytes_take_until(&rest, '/');
    request->path = rest.len > 0 ? bytes_of(rest.data - 1, rest.len + 1) : bytes_of("/", 1);
    if (memchr(host.data, '@', host.len) != NULL)
        bytes_take_until(&host, '@'); /* a user and a password */
    return address_parse(host, 80, &(struct address){0}, &(struct net_error){0});
}

static bool set_request(const struct http_parse *parse, struct http_request *request)
{
    request->method = method_of(parse);
    request->body = span_text(parse, parse->body);
    request->header_count = parse->field_count;
    for (size_t i = 0; i < parse->field_count; i++) {
        request->headers[i].name = span_text(parse, parse->fields[i].name);
        request->headers[i].value = bytes_trim(span_text(parse, parse->fields[i].value));
    }
    return set_target(parse, request);
}

void http_parse_repeat(const struct http_parse *parse, struct http_request *request)
{
    (void)set_request(parse, request); /* it has succeeded before */
}

/* Passes up to <max> bytes of *in to the library, and returns those that it used. Any error but our own pause means
 * that this is not HTTP. */
static struct bytes run_parser(struct http_parse *parse, struct bytes *in, size_t max)
{
    struct bytes offered = bytes_of(in->data, in->len < max ? in->len : max);
    struct bytes taken = bytes_of(in->data, http_library_run(&parse->library, &settings, offered));
    int error = http_library_error(&parse->library);

    if (error == HPE_HEADER_OVERFLOW)
        reject_request(parse, 431);
    else if (error != HPE_OK && error != HPE_PAUSED)
        reject_request(parse, 400);
    *in = bytes_after(*in, taken.len);
    parse->phase_bytes += taken.len;
    if (taken.len > 1)
        parse->last_two[0] = taken.data[taken.len - 2];
    else if (taken.len == 1)
        parse->last_two[0] = parse->last_two[1];
    if (taken.len > 0)
        parse->last_two[1] = taken.data[taken.len - 1];
    return taken;
}

/* Lets the library finish the head, which we have accepted. Then the body starts, or the request is complete. */
static void end_head(struct http_parse *parse, struct bytes *in)
{
    parse->manner.is_old = parse->library.http_minor == 0;
    parse->manner.keeps_alive = http_library_keeps_alive(&parse->library);
    parse->is_chunked = (parse->library.flags & F_CHUNKED) != 0;
    parse->library.upgrade = 0; /* we do not switch protocols: continue with HTTP */
    parse->phase = PHASE_BODY;
    parse->phase_bytes = 0;
    http_library_resume(&parse->library);
    run_parser(parse, in, HTTP_LIBRARY_HEAD_BYTES_LEFT);
    if (parse->last_two[1] != '\n')
        reject_request(parse, 400);
}

static enum http_parse_result parse_head(struct http_parse *parse, struct bytes *in)
{
    struct bytes taken = run_parser(parse, in, HTTP_HEAD_BYTES_MAX - parse->phase_bytes);
    bool is_whole = http_library_error(&parse->library) == HPE_PAUSED;

    scan_head(parse, taken);
    if (is_whole && parse->status == 0)
        parse->status = check_head(parse);
    if (!is_whole && parse->phase_bytes == HTTP_HEAD_BYTES_MAX)
        reject_request(parse, 431);
    if (!is_whole || parse->status != 0)
        return HTTP_PARSE_MORE;
    end_head(parse, in);
    return parse->phase == PHASE_BODY && in->len == 0 && http_parse_expects_continue(parse)
               ? HTTP_PARSE_EXPECTS
               : HTTP_PARSE_MORE;
}

/* Checks the line with a chunk's size, or a part of it, without its last byte. http-parser skips a bare LF in an
 * extension, but for some proxies that ends the line. It also takes any byte above 127 for the digit 0. */
static void scan_size_line(struct http_parse *parse, struct bytes line)
{
    for (size_t i = 0; i < line.len; i++) {
        if (line.data[i] == '\n' || (unsigned char)line.data[i] > 127)
            reject_request(parse, 400);
    }
}

/* The library pauses after each line around a chunk, and at the end of the request. */
static void parse_body(struct http_parse *parse, struct bytes *in)
{
    while (parse->phase == PHASE_BODY && parse->status == 0 && in->len > 0) {
        struct bytes taken = run_parser(parse, in, CHUNKED_BYTES_MAX - parse->phase_bytes);
        bool has_stopped = http_library_error(&parse->library) == HPE_PAUSED;

        if (has_stopped && parse->is_chunked && memcmp(parse->last_two, "\r\n", 2) != 0)
            reject_request(parse, 400);
        if (parse->is_chunked && !parse->is_in_chunk && taken.len > has_stopped)
            scan_size_line(parse, bytes_of(taken.data, taken.len - has_stopped));
        parse->is_in_chunk ^= has_stopped && parse->is_chunked;
        if (has_stopped)
            http_library_resume(&parse->library);
        if (parse->phase == PHASE_BODY && parse->phase_bytes == CHUNKED_BYTES_MAX)
            reject_request(parse, 413);
    }
}

/* Old clients send an empty line after a body. */
static void skip_line_ends(struct bytes *in)
{
    while (in->len > 0 && (in->data[0] == '\r' || in->data[0] == '\n'))
        *in = bytes_after(*in, 1);
}

static enum http_parse_result continue_head(struct http_parse *parse, struct bytes *in)
{
    assert(parse->phase != PHASE_REFUSED);
    if (parse->phase == PHASE_WHOLE)
        reset_parser(parse);
    if (parse->phase == PHASE_BETWEEN) {
        skip_line_ends(in);
        parse->phase = in->len > 0 ? PHASE_HEAD : PHASE_BETWEEN;
    }
    return parse->phase == PHASE_HEAD && in->len > 0 ? parse_head(parse, in) : HTTP_PARSE_MORE;
}

/* Returns <result>, unless the request is complete or rejected. */
static enum http_parse_result conclude(struct http_parse *parse, enum http_parse_result result)
{
    if (parse->status != 0) {
        parse->phase = PHASE_REFUSED;
        return HTTP_PARSE_REFUSED;
    }
    return parse->phase == PHASE_WHOLE ? HTTP_PARSE_WHOLE : result;
}

enum http_parse_result http_parse_next(struct http_parse *parse, struct bytes *in,
                                       struct http_request *request)
{
    enum http_parse_result result = continue_head(parse, in);

    parse_body(parse, in);
    if (parse->phase == PHASE_WHOLE && parse->status == 0 && !set_request(parse, request))
        reject_request(parse, 400);
    return conclude(parse, result);
}

enum http_parse_result http_parse_head(struct http_parse *parse, struct bytes *in,
                                       struct http_request *request)
{
    bool is_whole;

    parse->is_in_steps = true;
    continue_head(parse, in);
    is_whole = parse->phase == PHASE_BODY || parse->phase == PHASE_WHOLE;
    if (is_whole && parse->status == 0 && !set_request(parse, request))
        reject_request(parse, 400);
    return conclude(parse, is_whole ? HTTP_PARSE_WHOLE : HTTP_PARSE_MORE);
}

enum http_parse_result http_parse_body(struct http_parse *parse, struct bytes *in,
                                       struct buffer *body)
{
    parse->sink = body;
    parse_body(parse, in);
    return conclude(parse, HTTP_PARSE_MORE);
}

int http_parse_status(const struct http_parse *parse)
{
    assert(parse->phase == PHASE_REFUSED);
    return parse->status;
}

bool http_parse_has_begun(const struct http_parse *parse)
{
    return parse->phase == PHASE_HEAD || parse->phase == PHASE_BODY;
}

struct http_response_format http_parse_manner(const struct http_parse *parse)
{
    return parse->manner;
}
