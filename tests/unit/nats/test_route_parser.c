#include "lib/nats/route_parser.h"

#include "lib/base/random.h"
#include "tests/unit/nats/event_text.h"

#include <criterion/criterion.h>
#include <stdio.h>

/* ---- helpers ---- */

static const struct parser_limits default_limits = {
    .control_line_max = 4096, .payload_max = 1024, .headers_allowed = true};

static struct bytes text(const char *s)
{
    return bytes_of_str(s);
}

static void describe_event(struct story *story, const struct route_event *event)
{
    static const char *const kinds[] = {
        [ROUTE_CONNECT] = "connect",
        [ROUTE_INFO] = "info",
        [ROUTE_MESSAGE] = "msg",
        [ROUTE_INTEREST] = "interest",
        [ROUTE_PING] = "ping",
        [ROUTE_PONG] = "pong",
        [ROUTE_NO_INTEREST] = "no interest",
        [ROUTE_ERROR] = "error",
        [ROUTE_VALUE] = "value",
        [ROUTE_VALUE_SYNC] = "sync",
        [ROUTE_VERSION] = "version",
        [ROUTE_IGNORED] = "ignored",
    };
    const struct event *message = &event->message;

    story_add_separator(story);
    story_add(story, "%s%s", message->has_headers ? "h" : "", kinds[event->kind]);
    story_add_field(story, " from ", event->origin, "");
    story_add_field(story, " ", event->account, "");
    story_add_field(story, " ", message->subject, "");
    story_add_field(story, " re ", message->reply, "");
    story_add_field(story, " queue ", message->queue, "");
    if (event->weight > 0)
        story_add(story, " of %u", event->weight);
    story_add_field(story, " to <", event->queues, ">");
    story_add_field(story, " (", message->args, ")");
    if (message->has_headers)
        story_add(story, " %u+", message->header_len);
    if (event->kind == ROUTE_MESSAGE || event->kind == ROUTE_VALUE)
        story_add(story, " [%.*s]", BYTES_ARG(message->payload));
    cr_expect_eq(message->kind, event->kind == ROUTE_MESSAGE ? EVENT_PUBLISH : EVENT_IGNORED);
    cr_expect_eq(message->sid.len, 0);
}

static bool describe_stream(struct story *story, const struct parser_limits *limits,
                            struct bytes *in)
{
    struct route_event event;
    enum status st;

    while ((st = route_parser_next(limits, in, &event)) == STATUS_OK)
        describe_event(story, &event);
    return story_end(story, st);
}

static bool describe_leaf_stream(struct story *story, const struct parser_limits *limits,
                                 struct bytes *in)
{
    struct route_event event;
    enum status st;

    while ((st = leaf_parser_next(limits, in, &event)) == STATUS_OK)
        describe_event(story, &event);
    return story_end(story, st);
}

static const char *events_with_limits(const struct parser_limits *limits, struct bytes stream)
{
    return story_of_bytes(describe_stream, limits, stream);
}

static const char *events_of(const char *stream)
{
    return events_with_limits(&default_limits, text(stream));
}

#define expect_events(stream, story) cr_expect_str_eq(events_of(stream), story)

static void expect_events_of_each(const char *const *streams, size_t count, const char *story)
{
    for (size_t i = 0; i < count; i++)
        cr_expect_str_eq(events_of(streams[i]), story, "%s", streams[i]);
}

/* ---- messages ---- */

Test(route_parser, message_has_account_subject_reply_and_payload)
{
    expect_events("RMSG $G foo 5\r\nhello\r\n", "msg $G foo [hello]");
    expect_events("RMSG $G foo INBOX.1 2\r\nhi\r\n", "msg $G foo re INBOX.1 [hi]");
    expect_events("RMSG shop foo 0\r\n\r\n", "msg shop foo []");
    expect_events("RMSG 1 2 3 4\r\nabcd\r\n", "msg 1 2 re 3 [abcd]");
    expect_events("RMSG an.account.with.a.long.name some.subject.that.is.longer 3\r\n\r\n\r\r\n",
                  "msg an.account.with.a.long.name some.subject.that.is.longer [\r\n\r]");
}

Test(route_parser, message_may_name_queue_groups)
{
    expect_events("RMSG $G foo | q 2\r\nhi\r\n", "msg $G foo to <q> [hi]");
    expect_events("RMSG $G foo | q1 q2 q3 2\r\nhi\r\n", "msg $G foo to <q1 q2 q3> [hi]");
    expect_events("RMSG $G foo + re q1 q2 2\r\nhi\r\n", "msg $G foo re re to <q1 q2> [hi]");
    expect_events("RMSG $G foo + re q 2\r\nhi\r\n", "msg $G foo re re to <q> [hi]");
    expect_events("RMSG $G foo + re 2\r\nhi\r\n", "msg $G foo re re [hi]");
}

Test(route_parser, queue_groups_may_be_named_like_sizes_and_marks)
{
    expect_events("RMSG $G foo | 1 2 2\r\nhi\r\n", "msg $G foo to <1 2> [hi]");
    expect_events("RMSG $G foo | + | 2\r\nhi\r\n", "msg $G foo to <+ |> [hi]");
    expect_events("RMSG $G foo + + + 2\r\nhi\r\n", "msg $G foo re + to <+> [hi]");
    expect_events("HMSG $G foo | 1 2 1 2\r\nhi\r\n", "hmsg $G foo to <1 2> 1+ [hi]");
}

Test(route_parser, single_mark_is_a_reply)
{
    expect_events("RMSG $G foo | 2\r\nhi\r\n", "msg $G foo re | [hi]");
    expect_events("RMSG $G foo + 2\r\nhi\r\n", "msg $G foo re + [hi]");
    expect_events("HMSG $G foo | 1 2\r\nhi\r\n", "hmsg $G foo re | 1+ [hi]");
    expect_events("HMSG $G foo + 1 2\r\nhi\r\n", "hmsg $G foo re + 1+ [hi]");
}

Test(route_parser, message_with_headers_has_one_more_size)
{
    expect_events("HMSG $G foo 12 14\r\nNATS/1.0\r\n\r\nhi\r\n",
                  "hmsg $G foo 12+ [NATS/1.0\r\n\r\nhi]");
    expect_events("HMSG $G foo re.1 1 2\r\nhi\r\n", "hmsg $G foo re re.1 1+ [hi]");
    expect_events("HMSG $G foo | q1 q2 1 2\r\nhi\r\n", "hmsg $G foo to <q1 q2> 1+ [hi]");
    expect_events("HMSG $G foo + re q 1 2\r\nhi\r\n", "hmsg $G foo re re to <q> 1+ [hi]");
    expect_events("HMSG $G foo + re 2 2\r\nhi\r\n", "hmsg $G foo re re 2+ [hi]");
    expect_events("HMSG $G foo 0 2\r\nhi\r\n", "msg $G foo [hi]");
}

Test(route_parser, queue_groups_are_returned_as_written)
{
    expect_events("RMSG \t $G  foo \t|  q1 \t q2\t 2 \t\r\nhi\r\n",
                  "msg $G foo to <q1 \t q2> [hi]");
    expect_events("RMSG $G foo  +  re  q1  q2  2\nhi\r\n", "msg $G foo re re to <q1  q2> [hi]");
}

Test(route_parser, message_with_wrong_arguments_is_rejected)
{
    static const char *const wrong[] = {
        "RMSG \r\n",
        "RMSG $G\r\n",
        "RMSG $G 2\r\n",
        "RMSG $G foo\r\n",
        "RMSG $G foo bar\r\n",
        "RMSG $G foo bar re 2\r\nhi\r\n",
        "RMSG $G foo ++ re 2\r\nhi\r\n",
        "RMSG $G foo |q re 2\r\nhi\r\n",
        "RMSG $G foo bar q1 q2 q3 2\r\nhi\r\n",
        "HMSG $G 1 2\r\nhi\r\n",
        "HMSG $G foo 2\r\nhi\r\n",
        "HMSG $G foo bar re 1 2\r\nhi\r\n",
        "HMSG $G foo + 2\r\nhi\r\n",
        "RMSG $G f\roo 2\r\nhi\r\n",
        "RMSG $G foo | q\r1 2\r\nhi\r\n",
        "RMSG $G foo bar re 2000\r\n",
        "RMSG $G 2000\r\n",
    };

    expect_events_of_each(wrong, sizeof wrong / sizeof wrong[0], "BAD_ARGUMENTS");
}

Test(route_parser, sizes_are_read_like_those_of_clients)
{
    static const char *const wrong[] = {
        "RMSG $G foo -1\r\n",
        "RMSG $G foo 2x\r\nhi\r\n",
        "RMSG $G foo | q x\r\n",
        "RMSG $G foo 0000000002\r\n",
        "RMSG $G foo 1000000000\r\n",
        "HMSG $G foo x 2\r\nhi\r\n",
        "HMSG $G foo 3 2\r\nhi\r\n",
        "HMSG $G foo | q 3 2\r\nhi\r\n",
        "HMSG $G foo -1 2\r\n",
        "RMSG $G foo 4294967298\r\nhi",
        "HMSG $G foo 18446744073709551617 2\r\nhi\r\n",
    };

    expect_events_of_each(wrong, sizeof wrong / sizeof wrong[0], "BAD_ARGUMENTS");
    expect_events("RMSG $G foo 000000002\r\nhi\r\n", "msg $G foo [hi]");
    expect_events("RMSG $G foo 1025\r\n", "PAYLOAD_TOO_LARGE");
    expect_events("HMSG $G foo | q 2 1025\r\n", "PAYLOAD_TOO_LARGE");
    expect_events("RMSG $G foo 3\r\nabcd", "UNKNOWN_OPERATION");
    expect_events("RMSG $G foo | q 3\r\nabc\rx", "UNKNOWN_OPERATION");
    expect_events("RMSG $G foo 3\r\nabc\n", "UNKNOWN_OPERATION");
}

Test(route_parser, headers_must_have_been_negotiated)
{
    struct parser_limits limits = default_limits;

    limits.headers_allowed = false;
    cr_expect_str_eq(events_with_limits(&limits, text("HMSG $G foo 1 2\r\nhi\r\n")),
                     "HEADERS_NOT_NEGOTIATED");
    cr_expect_str_eq(events_with_limits(&limits, text("RMSG $G foo 2\r\nhi\r\n")),
                     "msg $G foo [hi]");
}

/* ---- interest ---- */

Test(route_parser, interest_has_account_subject_queue_group_and_weight)
{
    expect_events("RS+ $G foo.*\r\n", "interest $G foo.*");
    expect_events("RS+ $G foo.> workers 3\r\n", "interest $G foo.> queue workers of 3");
    expect_events("RS- $G foo\r\nRS- $G foo workers\r\n",
                  "no interest $G foo; no interest $G foo queue workers");
    expect_events("rs+\t$G  foo \nRs- $G\tfoo\n", "interest $G foo; no interest $G foo");
    expect_events("RS+ a..b ...\r\n", "interest a..b ...");
}

Test(route_parser, interest_with_wrong_number_of_arguments_is_rejected)
{
    static const char *const wrong[] = {
        "RS+ \r\n",
        "RS+ $G\r\n",
        "RS+ $G foo q\r\n",
        "RS+ $G foo q 1 2\r\n",
        "RS+ a b c d e f g\r\n",
        "RS- \r\n",
        "RS- $G\r\n",
        "RS- $G foo q 1\r\n",
        "RS- $G foo q 1 2\r\n",
        "RS+ $G f\ro\r\n",
        "RS- $G foo q\r\r\n",
    };

    expect_events_of_each(wrong, sizeof wrong / sizeof wrong[0], "BAD_ARGUMENTS");
}

Test(route_parser, weight_is_at_least_one)
{
    static const char *const wrong[] = {
        "RS+ $G foo q x\r\n",
        "RS+ $G foo q -1\r\n",
        "RS+ $G foo q 1.5\r\n",
        "RS+ $G foo q 1000000000\r\n",
        "RS+ $G foo q 18446744073709551617\r\n",
    };

    expect_events_of_each(wrong, sizeof wrong / sizeof wrong[0], "BAD_ARGUMENTS");
    expect_events("RS+ $G foo q 0\r\n", "interest $G foo queue q of 1");
    expect_events("RS+ $G foo q 999999999\r\n", "interest $G foo queue q of 999999999");
    expect_events("RS+ $G foo q 0007\r\n", "interest $G foo queue q of 7");
}

/* ---- other operations ---- */

Test(route_parser, connect_and_info_return_their_json)
{
    expect_events("INFO {\"a\": 1} \r\nCONNECT {}\r\n", "info ({\"a\": 1}); connect ({})");
    expect_events("info{}\r\nCONNECT{}\nINFO\r\n", "info ({}); connect ({}); info");
}

Test(route_parser, error_is_returned_without_quotes)
{
    expect_events("-ERR 'Authorization Violation'\r\nPING\r\n",
                  "error (Authorization Violation); ping");
    expect_events("-err 'it''s \"a\" name'\r\n-ERR  x\r\n-ERR ''\r\n-ERR '\r\n",
                  "error (it''s \"a\" name); error (x); error; error (')");
    expect_events("-ERR\r\n", "UNKNOWN_OPERATION");
}

Test(route_parser, operations_of_gateways_are_ignored)
{
    expect_events("A+ acc\r\na+ x\nA- acc\r\n", "ignored; ignored; ignored");
    expect_events("+OK\r\nPING\r\npong \r\nPINGPONG\r\n", "ignored; ping; pong; ping");
}

Test(route_parser, what_comes_from_leaf_nodes_names_their_cluster)
{
    expect_events("LS+ edge $G foo\r\nLS+ edge $G foo q 3\r\n",
                  "interest from edge $G foo; interest from edge $G foo queue q of 3");
    expect_events("LS- edge $G foo q\r\nLS-  $G foo\r\n",
                  "no interest from edge $G foo queue q; no interest $G foo");
    expect_events("LMSG edge $G foo 0 2\r\nhi\r\nLMSG edge $G foo re 0 2\r\nhi\r\n",
                  "msg from edge $G foo [hi]; msg from edge $G foo re re [hi]");
    expect_events("LMSG edge $G foo | q w 1 2\r\nhi\r\nLMSG edge $G foo + re q 0 2\r\nhi\r\n",
                  "hmsg from edge $G foo to <q w> 1+ [hi]; msg from edge $G foo re re to <q> [hi]");
    expect_events("LS+ edge\r\n", "BAD_ARGUMENTS");
    expect_events("LS- edge\r\n", "BAD_ARGUMENTS");
    expect_events("LS- edge $G foo q 1\r\n", "BAD_ARGUMENTS");
    expect_events("LMSG edge $G 0 2\r\nhi\r\n", "BAD_ARGUMENTS");
    expect_events("LMSG edge $G foo 2\r\nhi\r\n", "BAD_ARGUMENTS");
}

/* A session parses all lines of a read into one event. */
Test(route_parser, silent_queue_group_does_not_affect_the_next_line)
{
    struct bytes in = text("RS+ $G foo q 0\r\nLS- edge $G bar\r\n");
    struct route_event event;

    cr_assert_eq(route_parser_next(&default_limits, &in, &event), STATUS_OK);
    cr_expect(event.is_silent);
    cr_assert_eq(route_parser_next(&default_limits, &in, &event), STATUS_OK);
    cr_expect_not(event.is_silent);
}

static void expect_leaf_events(const char *stream, const char *story)
{
    cr_expect_str_eq(story_of_bytes(describe_leaf_stream, &default_limits, text(stream)), story,
                     "%s", stream);
}

Test(route_parser, leaf_nodes_send_no_accounts)
{
    expect_leaf_events("LMSG foo 2\r\nhi\r\nlmsg foo 2\r\nhi\r\n", "msg foo [hi]; msg foo [hi]");
    expect_leaf_events("LMSG foo bar 2\r\nhi\r\nLMSG foo + bar q w 2\r\nhi\r\n",
                       "msg foo re bar [hi]; msg foo re bar to <q w> [hi]");
    expect_leaf_events("LMSG foo | q 0\r\n\r\nHMSG foo 2 3\r\nabc\r\n",
                       "msg foo to <q> []; hmsg foo 2+ [abc]");
    expect_leaf_events("LS+ foo\r\nLS+ foo q 3\r\nLS- foo\r\nLS- foo q\r\n",
                       "interest foo; interest foo queue q of 3; no interest foo; "
                       "no interest foo queue q");
    expect_leaf_events("PING\r\nPONG\r\n+OK\r\n-ERR 'x'\r\n", "ping; pong; ignored; error (x)");
    expect_leaf_events("LS+ foo q\r\n", "BAD_ARGUMENTS");
    expect_leaf_events("LS- foo q 1\r\n", "BAD_ARGUMENTS");
    expect_leaf_events("LMSG 2\r\nhi\r\n", "BAD_ARGUMENTS");
    expect_leaf_events("RMSG $G foo 2\r\nhi\r\n", "UNKNOWN_OPERATION");
}

Test(route_parser, last_values_have_words_and_a_payload)
{
    expect_events("LVSYNC acc DONE 0 9:2:2:0\r\n", "sync acc (DONE 0 9:2:2:0)");
    expect_events("LVAL acc foo 7 -5 0 2\r\nhi\r\n", "value acc foo (7 -5) [hi]");
    expect_events("LVAL acc foo 7 5 1 2\r\nhi\r\n", "hvalue acc foo (7 5) 1+ [hi]");
    expect_events("LVSYNC acc\r\n", "BAD_ARGUMENTS");
    expect_events("LVAL acc foo 0 2\r\nhi\r\n", "BAD_ARGUMENTS");
    expect_events("LVAL acc foo 7 5 3 2\r\nhi\r\n", "BAD_ARGUMENTS");
    expect_events("LVER 1 5 9 4 5 0\r\n", "version (1 5 9 4 5 0)");
}

Test(route_parser, unknown_operation_is_rejected_early)
{
    static const char *const strange[] = {
        "X",    "\r\n",   " PING\r\n", "PUB ",    "SUB ",     "UNSUB",  "HPUB",
        "MSG ", "RM ",    "RS ",       "RS=",     "RMSG\r\n", "RMSGx",  "LMSGx",
        "A ",   "A+\r\n", "LS ",       "RS+\r\n", "RS-x",     "-ERRx ", "HM ",
    };

    expect_events_of_each(strange, sizeof strange / sizeof strange[0], "UNKNOWN_OPERATION");
    cr_expect_str_eq(events_with_limits(&default_limits, bytes_of("\0", 1)), "UNKNOWN_OPERATION");
}

Test(route_parser, incomplete_lines_are_limited_too)
{
    struct parser_limits limits = {
        .control_line_max = 16, .payload_max = 9, .headers_allowed = true};
    static const struct {
        const char *stream;
        const char *story;
    } lines[] = {
        {"RMSG $G foo | q1 q2 2\r\nhi\r\n", "msg $G foo to <q1 q2> [hi]"}, /* 16 bytes */
        {"RMSG $G foo | q1 q22 2\r\nhi\r\n", "LINE_TOO_LONG"},
        {"rmsg $G foo | q1 q22 2", "LINE_TOO_LONG"},
        {"HMSG $G foo | q1 1 2\r\nhi\r\n", "hmsg $G foo to <q1> 1+ [hi]"},
        {"HMSG $G foo | q12 11 2\r\nhi\r\n", "LINE_TOO_LONG"},
        {"INFO {45678901234567}", ""},
        {"INFO {456789012345678}", "LINE_TOO_LONG"},
        {"RS+                  a", "LINE_TOO_LONG"},
        {"RMSG $G foo 9\r\n123456789\r\n", "msg $G foo [123456789]"},
        {"RMSG $G foo 10\r\n", "PAYLOAD_TOO_LARGE"},
    };

    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++)
        cr_expect_str_eq(events_with_limits(&limits, text(lines[i].stream)), lines[i].story, "%s",
                         lines[i].stream);
}

/* ---- consumed and needed bytes ---- */

Test(route_parser, incomplete_or_rejected_operation_is_not_consumed)
{
    static const char *const parts[] = {"",
                                        "R",
                                        "RMSG",
                                        "rs",
                                        "RMSG $G foo | q 3",
                                        "RMSG $G foo 3\r\na",
                                        "INFO {",
                                        "RS+ $G a",
                                        "RS+ a\r\n",
                                        "RMSG \r\n",
                                        "RMSG $G foo 2\r\nhix\r\n"};

    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        struct bytes in = story_before_guard_page(text(parts[i]));
        struct bytes before = in;
        struct route_event event;

        cr_expect_neq(route_parser_next(&default_limits, &in, &event), STATUS_OK, "%s", parts[i]);
        cr_expect(in.data == before.data && in.len == before.len, "%s", parts[i]);
    }
}

Test(route_parser, need_is_exact_once_the_line_is_complete)
{
    cr_expect_eq(route_parser_need(&default_limits, text("RMSG $G foo 500\r\nabc")), 17 + 500 + 2);
    cr_expect_eq(route_parser_need(&default_limits, text("rmsg $G foo | q 500 \n")), 21 + 500 + 2);
    cr_expect_eq(route_parser_need(&default_limits, text("HMSG $G foo + re q 12 500\r\n")),
                 27 + 500 + 2);
    cr_expect_eq(route_parser_need(&default_limits, text("RMSG $G foo 500\r")), 17);
    cr_expect_eq(route_parser_need(&default_limits, text("INFO {")), 7);
    cr_expect_eq(route_parser_need(&default_limits, text("")), 1);
    cr_expect_eq(route_parser_need(&default_limits, text("RMSG $G foo 2000\r\n")), 19);
    cr_expect_eq(route_parser_need(&default_limits, text("RMSG $G foo x y 20\r\n")), 21);
}

/* ---- streams in pieces ---- */

static const char *const streams[] = {
    "INFO {\"server_id\":\"N1\"} \r\nCONNECT {\"name\":\"N1\"}\r\nPING\r\nRS+ $G foo.*\r\n"
    "rs+ $G  foo q 2 \nRS- $G foo q\r\nRMSG $G foo 5\r\nhello\r\n+OK\r\nA+ x\r\nLS- a b\r\n"
    "RMSG $G foo INBOX.abcdefghijkl.1 11\r\nhello\r\nyou \r\nHMSG $G foo 12 14\r\nNATS/1.0\r\n\r\n"
    "hi\r\nRMSG $G foo | q1 queue.number.2 3 2\r\nhi\r\nHMSG $G foo + re.ply q1 q2 2 2\r\nhi\r\n"
    "rmsg\t$G foo  | a \t b 0\n\r\nHMSG $G foo 0 1\r\nx\r\nRMSG a some.longer.subject | 00016\r\n"
    "0123456789abcdef\r\nRMSG $G foo + re 2\r\nhi\r\nPONG\n-ERR 'no'\r\n",
    "PING\r\nRMSG $G foo | q 3\r\nabcd\r\nPING\r\n",
    "PING\r\nRMSG $G foo 3\r\nabc\rXPING\r\n",
    "PING\r\nRMSG $G foo x y 3\r\nabc\r\n",
    "PING\r\nHMSG $G foo | q 9 3\r\nabc\r\n",
    "PING\r\nRMSG $G foo | q 2000\r\nPING\r\n",
    "PING\r\nRMSB\r\nPING\r\n",
    "RS+ $G foo 12\rx 13\r\nPING\r\n",
};

Test(route_parser, stream_cut_anywhere_gives_the_same_events)
{
    for (size_t i = 0; i < sizeof streams / sizeof streams[0]; i++)
        story_expect_same_in_any_pieces(describe_stream, &default_limits, text(streams[i]));
}

Test(route_parser, limits_apply_equally_to_streams_cut_anywhere)
{
    struct parser_limits limits = {
        .control_line_max = 12, .payload_max = 9, .headers_allowed = true};
    static const char *const lines[] = {
        "RS+ abcde 123456\r\nPING\r\n",      "RS+ abcde 1234567\r\nPING\r\n",
        "RMSG a b | cde 9\r\n123456789\r\n", "RMSG a b | cdef 9\r\n123456789\r\n",
        "RMSG a b 10\r\nPING\r\n",           "RS-             a 1\r\n",
        "RS-              a 1\r\n",          "PONGabcdefghijklm\r\n"};

    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++)
        story_expect_same_in_any_pieces(describe_stream, &limits, text(lines[i]));
}

/* ---- text that can be forwarded unchanged ---- */

static void expect_tail(const char *stream, const char *tail)
{
    struct bytes in = story_before_guard_page(text(stream));
    struct route_event event;

    cr_assert_eq(route_parser_next(&default_limits, &in, &event), STATUS_OK, "%s", stream);
    cr_expect(bytes_equal_str(event.message.tail, tail), "%s: [%.*s]", stream,
              BYTES_ARG(event.message.tail));
}

Test(route_parser, canonical_message_can_be_forwarded_unchanged)
{
    expect_tail("RMSG $G foo 3\r\nabc\r\n", "3\r\nabc\r\n");
    expect_tail("RMSG $G foo bar 3\r\nabc\r\nPING\r\n", "bar 3\r\nabc\r\n");
    expect_tail("HMSG $G foo 1 3\r\nabc\r\n", "1 3\r\nabc\r\n");
    expect_tail("HMSG $G foo bar 1 3\r\nabc\r\n", "bar 1 3\r\nabc\r\n");
    expect_tail("rmsg $G foo 0\r\n\r\n", "0\r\n\r\n");
    expect_tail("RMSG $G foo | 3\r\nabc\r\n", "| 3\r\nabc\r\n");
}

Test(route_parser, queue_groups_without_a_reply_do_not_prevent_forwarding)
{
    expect_tail("RMSG $G foo | q 3\r\nabc\r\n", "3\r\nabc\r\n");
    expect_tail("RMSG $G foo | q1 q2 3\r\nabc\r\n", "3\r\nabc\r\n");
    expect_tail("HMSG $G foo | q1 q2 1 3\r\nabc\r\n", "1 3\r\nabc\r\n");
    expect_tail("rmsg $G foo | q1 q2 3\r\nabc\r\n", "3\r\nabc\r\n");
    expect_tail("rmsg $G foo | q1  q2 3\r\nabc\r\n", "3\r\nabc\r\n");
    expect_tail("RMSG $G foo + re 3\r\nabc\r\n", "re 3\r\nabc\r\n");
    expect_tail("hmsg $G foo + re 1 3\r\nabc\r\n", "re 1 3\r\nabc\r\n");
}

Test(route_parser, other_forms_cannot_be_forwarded_unchanged)
{
    expect_tail("RMSG $G foo + re q 3\r\nabc\r\n", "");
    expect_tail("HMSG $G foo + re q1 q2 1 3\r\nabc\r\n", "");
    expect_tail("RMSG $G foo  3\r\nabc\r\n", "");
    expect_tail("RMSG $G foo | q  3\r\nabc\r\n", "");
    expect_tail("RMSG $G foo bar\t3\r\nabc\r\n", "");
    expect_tail("RMSG $G foo +  re 3\r\nabc\r\n", "");
    expect_tail("RMSG $G foo 3 \r\nabc\r\n", "");
    expect_tail("RMSG $G foo 3\nabc\r\n", "");
    expect_tail("RMSG $G foo | q 03\r\nabc\r\n", "");
    expect_tail("HMSG $G foo 1  3\r\nabc\r\n", "");
    expect_tail("HMSG $G foo 0 3\r\nabc\r\n", "");
}

/* ---- fast path and general path agree ---- */

static size_t append_random_word(struct random *r, char *out, uint32_t letters_max)
{
    size_t n = 0;

    for (size_t letters = 1 + random_below(r, letters_max); letters > 0; letters--)
        out[n++] = "abcdefgh.012345+|\x80\xff"[random_below(r, 19)];
    out[n++] = ' ';
    return n;
}

/* Writes what is between the subject and the sizes. */
static size_t append_random_targets(struct random *r, char *out)
{
    uint32_t form = random_below(r, 4);
    size_t n = 0;

    if (form >= 2) {
        out[n++] = "+|"[form - 2];
        out[n++] = ' ';
    }
    if (form == 1 || form == 2)
        n += append_random_word(r, out + n, 30);
    for (size_t queues = form >= 2 ? random_below(r, 4) : 0; queues > 0; queues--)
        n += append_random_word(r, out + n, 3);
    return n;
}

/* Writes a random message, mostly canonical, in any form; sometimes with an error. */
static size_t make_message(struct random *r, char *out, size_t cap)
{
    size_t payload = random_below(r, 4) == 0 ? random_below(r, 1100) : random_below(r, 40);
    size_t header = random_below(r, (uint32_t)payload + 2);
    bool with_headers = random_below(r, 3) == 0;
    size_t n = (size_t)snprintf(out, cap, "%s ", with_headers ? "HMSG" : "RMSG");

    n += append_random_word(r, out + n, 12);
    n += append_random_word(r, out + n, 40);
    n += append_random_targets(r, out + n);
    if (with_headers)
        n += (size_t)snprintf(out + n, cap - n, "%zu ", header);
    n += (size_t)snprintf(out + n, cap - n, "%zu\r\n", payload);
    memset(out + n, 'x', payload);
    n += payload;
    out[n++] = '\r';
    out[n++] = '\n';
    if (random_below(r, 3) == 0) /* an error, but not in the operation's name */
        out[5 + random_below(r, (uint32_t)n - 5)] = "\r\n \t0\0-.+|"[random_below(r, 10)];
    return random_below(r, 4) == 0 ? random_below(r, (uint32_t)n + 1) : n;
}

static void expect_same_event(const struct route_event *a, const char *a_base,
                              const struct route_event *b, const char *b_base)
{
    cr_assert_eq(a->kind, b->kind);
    cr_assert_eq(a->weight, b->weight);
    story_expect_same_place(a->account, a_base, b->account, b_base);
    story_expect_same_place(a->queues, a_base, b->queues, b_base);
    story_expect_same_event(&a->message, a_base, &b->message, b_base);
}

Test(route_parser, fast_and_general_path_read_messages_alike)
{
    const uint64_t seed = 20261121;
    static char upper[4096];
    static char lower[4096];
    struct random r;
    int wholes = 0;
    int with_queues = 0;

    random_init(&r, seed);
    for (int i = 0; i < 100000; i++) {
        size_t len = make_message(&r, upper, sizeof upper);
        struct parser_limits limits = default_limits;
        struct bytes in_upper = story_before_guard_page(bytes_of(upper, len));
        struct bytes in_lower = bytes_of(lower, len);
        const char *base = in_upper.data;
        struct route_event a;
        struct route_event b;
        enum status st;

        limits.control_line_max = random_below(&r, 8) == 0 ? 20 : 4096;
        memcpy(lower, upper, len);
        if (len > 0)
            lower[0] = (char)(lower[0] | 0x20); /* the fast path accepts only "RMSG" and "HMSG" */
        st = route_parser_next(&limits, &in_upper, &a);
        cr_assert_eq(route_parser_next(&limits, &in_lower, &b), st, "seed %llu, round %d",
                     (unsigned long long)seed, i);
        story_expect_same_place(in_upper, base, in_lower, lower);
        if (st == STATUS_OK) {
            expect_same_event(&a, base, &b, lower);
            wholes++;
            with_queues += a.queues.len > 0;
        }
    }
    cr_expect_gt(wholes, 30000, "most rounds must read a complete message");
    cr_expect_gt(with_queues, 10000);
}
