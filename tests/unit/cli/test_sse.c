#include "cli/query/sse.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

static struct sse_parser parser;
static char events[4096]; /* "id|type|data;" for each event */
static size_t events_len;

static void open_parser(void)
{
    sse_init(&parser);
    events_len = 0;
    events[0] = '\0';
}

static void close_parser(void)
{
    sse_fini(&parser);
}

TestSuite(sse, .init = open_parser, .fini = close_parser);

static enum sse_result feed(struct bytes in)
{
    struct sse_event event;
    enum sse_result result;

    while ((result = sse_next(&parser, &in, &event)) == SSE_EVENT) {
        events_len +=
            (size_t)snprintf(events + events_len, sizeof events - events_len, "%.*s|%.*s|%.*s;",
                             BYTES_ARG(event.id), BYTES_ARG(event.type), BYTES_ARG(event.data));
    }
    return result;
}

static const char *parse(const char *stream)
{
    cr_expect_eq(feed(bytes_of_str(stream)), SSE_MORE);
    return events;
}

Test(sse, empty_line_ends_an_event)
{
    cr_expect_str_eq(parse("id: r-1\nevent: node.joined\ndata: {}\n"), "");
    cr_expect_str_eq(parse("\n"), "r-1|node.joined|{};");
}

Test(sse, default_type_is_message)
{
    cr_expect_str_eq(parse("event: a\ndata: 1\n\ndata: 2\n\n"), "|a|1;|message|2;");
}

Test(sse, id_is_kept_for_later_events)
{
    cr_expect_str_eq(parse("id: 7\ndata: a\n\ndata: b\n\nid\ndata: c\n\n"),
                     "7|message|a;7|message|b;|message|c;");
}

Test(sse, lines_of_data_are_joined)
{
    cr_expect_str_eq(parse("data: a\ndata:\ndata:b\n\ndata\n\n"), "|message|a\n\nb;|message|;");
}

Test(sse, one_space_after_the_colon_is_removed)
{
    cr_expect_str_eq(parse("data:  a : b\n\n"), "|message| a : b;");
}

Test(sse, comments_unknown_fields_and_empty_events_are_ignored)
{
    cr_expect_str_eq(parse(": hello\n\n:\nretry: 5\nData: x\nevent: lost\n\ndata: a\n\n"),
                     "|message|a;");
}

Test(sse, lines_may_end_with_lf_cr_or_crlf)
{
    cr_expect_str_eq(parse("data: a\r\n\r\ndata: b\r\rdata: c\n\n"),
                     "|message|a;|message|b;|message|c;");
}

Test(sse, byte_order_mark_is_ignored_once)
{
    cr_expect_str_eq(parse("\xef\xbb\xbf"
                           "data: a\n\n\xef\xbb\xbf"
                           "data: b\n\ndata: c\n\n"),
                     "|message|a;|message|c;");
}

Test(sse, id_with_a_nul_is_ignored)
{
    feed(bytes_of("id: 1\nid: 2\0003\ndata: a\n\n", 23));
    cr_expect_str_eq(events, "1|message|a;");
}

Test(sse, input_may_be_split_anywhere)
{
    const char stream[] = ": x\r\n\r\nid: 1\r\nevent: a\r\ndata: b\r\ndata: c\r\n\r\ndata: d\r\r\n"
                          "data: e\n\n";
    const char expected[] = "1|a|b\nc;1|message|d;1|message|e;";
    size_t len = strlen(stream);

    for (size_t cut = 0; cut <= len; cut++) {
        char *head =
            /* Exactly as long as the input, so that sanitizers notice a read beyond it. */
            bytes_dup(bytes_of(stream, cut));

        close_parser();
        open_parser();
        feed(bytes_of(head, cut));
        feed(bytes_of(stream + cut, len - cut));
        cr_expect_str_eq(events, expected, "cut at %zu", cut);
        free(head);
    }
    close_parser();
    open_parser();
    for (size_t i = 0; i < len; i++)
        feed(bytes_of(stream + i, 1));
    cr_expect_str_eq(events, expected);
}

Test(sse, resumes_after_the_last_complete_event)
{
    parse("id: 1\ndata: a\n\nid: 2\ndata: b\n");
    cr_expect(bytes_equal_str(sse_last_id(&parser), "1"));
    sse_restart(&parser);
    cr_expect_str_eq(parse("data: c\n\n"), "1|message|a;1|message|c;");
}

Test(sse, last_id_can_be_set)
{
    cr_expect(sse_set_last_id(&parser, bytes_of_str("r-9")));
    sse_restart(&parser);
    cr_expect(bytes_equal_str(sse_last_id(&parser), "r-9"));
    cr_expect_str_eq(parse("data: a\n\n"), "r-9|message|a;");
}

static enum sse_result feed_many(const char *piece, size_t len, size_t times)
{
    enum sse_result result = SSE_MORE;

    for (size_t i = 0; i < times && result == SSE_MORE; i++)
        result = feed(bytes_of(piece, len));
    return result;
}

Test(sse, lines_and_events_are_limited)
{
    cr_expect_eq(feed_many("xxxxxxxx", 8, SSE_EVENT_BYTES_MAX / 8), SSE_MORE);
    cr_expect_eq(feed(bytes_of_str("x")), SSE_TOO_LARGE);
    cr_expect_eq(feed(bytes_of_str("\n\n")), SSE_TOO_LARGE);
    close_parser();
    open_parser();
    cr_expect_eq(feed_many("data: xxxxxxx\n", 14, SSE_EVENT_BYTES_MAX / 8), SSE_MORE);
    cr_expect_eq(feed(bytes_of_str("data: xxxxxxx\n")), SSE_TOO_LARGE);
}
