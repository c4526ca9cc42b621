#include "lib/nats/parser.h"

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

static void describe_event(struct story *story, const struct event *event)
{
    static const char *const kinds[] = {
        [EVENT_CONNECT] = "connect",   [EVENT_PUBLISH] = "pub",   [EVENT_SUBSCRIBE] = "sub",
        [EVENT_UNSUBSCRIBE] = "unsub", [EVENT_PING] = "ping",     [EVENT_PONG] = "pong",
        [EVENT_IGNORED] = "ignored",   [EVENT_MALFORMED] = "pub",
    };

    story_add_separator(story);
    story_add(story, "%s%s", event->has_headers ? "h" : "", kinds[event->kind]);
    story_add_field(story, " ", event->subject, "");
    story_add_field(story, " re ", event->reply, "");
    story_add_field(story, " queue ", event->queue, "");
    story_add_field(story, " ", event->sid, "");
    story_add_field(story, " (", event->args, ")");
    if (event->has_headers)
        story_add(story, " %u+", event->header_len);
    if (event_is_message(event))
        story_add(story, " [%.*s]", BYTES_ARG(event->payload));
}

static bool describe_stream(struct story *story, const struct parser_limits *limits,
                            struct bytes *in)
{
    struct event event;
    enum status st;

    while ((st = parser_next(limits, in, &event)) == STATUS_OK)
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

static struct event read_event(const char *stream)
{
    struct bytes in = text(stream);
    struct event event;

    cr_assert_eq(parser_next(&default_limits, &in, &event), STATUS_OK, "%s", stream);
    return event;
}

#define expect_events(stream, story) cr_expect_str_eq(events_of(stream), story)

/* ---- operations ---- */

Test(parser, publish_has_subject_reply_and_payload)
{
    expect_events("PUB foo 5\r\nhello\r\n", "pub foo [hello]");
    expect_events("PUB foo INBOX.1 2\r\nhi\r\n", "pub foo re INBOX.1 [hi]");
    expect_events("PUB foo 0\r\n\r\n", "pub foo []");
    expect_events("PUB foo 12 3\r\nabc\r\n", "pub foo re 12 [abc]");
    expect_events("PUB foo 12x 3\r\nabc\r\n", "pub foo re 12x [abc]");
    expect_events("PUB some.subject.that.is.longer 3\r\n\r\n\r\r\n",
                  "pub some.subject.that.is.longer [\r\n\r]");
}

Test(parser, publish_with_headers_has_their_length)
{
    expect_events("HPUB foo 12 14\r\nNATS/1.0\r\n\r\nhi\r\n", "hpub foo 12+ [NATS/1.0\r\n\r\nhi]");
    expect_events("HPUB foo re.1 12 12\r\nNATS/1.0\r\n\r\n\r\n",
                  "hpub foo re re.1 12+ [NATS/1.0\r\n\r\n]");
    expect_events("HPUB foo 1 2 3\r\nabc\r\n", "hpub foo re 1 2+ [abc]");
}

Test(parser, empty_header_block_makes_a_plain_publish)
{
    expect_events("HPUB foo 0 3\r\nabc\r\n", "pub foo [abc]");
    cr_expect_eq(read_event("HPUB foo 0 3\r\nabc\r\n").tail.len, 0, "a PUB has other sizes");
}

Test(parser, subscription_has_subject_queue_group_and_sid)
{
    expect_events("SUB foo.* 1\r\n", "sub foo.* 1");
    expect_events("SUB foo workers 22\r\n", "sub foo queue workers 22");
    expect_events("SUB foo not-a-number\r\n", "sub foo not-a-number");
}

Test(parser, unsubscribe_has_sid_and_maximum)
{
    expect_events("UNSUB 1\r\n", "unsub 1");
    expect_events("UNSUB 1 5\r\n", "unsub 1 (5)");
    expect_events("UNSUB 1 many\r\n", "unsub 1 (many)");
}

Test(parser, connect_returns_its_json)
{
    expect_events("CONNECT {\"a\": 1}\r\n", "connect ({\"a\": 1})");
    expect_events("CONNECT{}\r\n", "connect ({})");
    expect_events("CONNECT \t {} \r\n", "connect ({})");
    expect_events("CONNECT\r\nCONNECT \n", "connect; connect");
}

Test(parser, ping_pong_and_ok_ignore_arguments)
{
    expect_events("PING\r\nPONG\r\n+OK\r\n", "ping; pong; ignored");
    expect_events("PING abc\r\nPINGXYZ\r\nPONG\t\n+OKAY\r\n", "ping; ping; pong; ignored");
    expect_events("PING\r\r\n", "ping");
}

Test(parser, info_from_a_client_is_ignored)
{
    expect_events("INFO {\"server_id\":\"x\"}\r\nINFO\r\nPING\r\n", "ignored; ignored; ping");
}

Test(parser, error_from_the_client_ends_the_stream)
{
    expect_events("PING\r\n-ERR 'bad'\r\n", "ping; PEER_ERROR");
    expect_events("-err x\n", "PEER_ERROR");
    expect_events("-ERR\r\n", "UNKNOWN_OPERATION");
}

/* ---- accepted forms ---- */

Test(parser, operation_names_ignore_case)
{
    expect_events("pub foo 1\r\na\r\nPuB foo 1\r\na\r\nhPub foo 1 1\r\na\r\n",
                  "pub foo [a]; pub foo [a]; hpub foo 1+ [a]");
    expect_events("sub foo 1\r\nUnSub 1\r\nping\r\npOng\r\n+ok\r\nconnect {}\r\ninfo\r\n",
                  "sub foo 1; unsub 1; ping; pong; ignored; connect ({}); ignored");
}

Test(parser, arguments_may_be_separated_by_several_blanks)
{
    expect_events("SUB foo  1\r\n", "sub foo 1");
    expect_events("UNSUB 5 \r\n", "unsub 5");
    expect_events("PUB \t foo\t\tbar  3 \t\r\nabc\r\n", "pub foo re bar [abc]");
    expect_events("HPUB  foo  1  3 \r\nabc\r\n", "hpub foo 1+ [abc]");
}

Test(parser, line_may_end_with_lf_but_payload_needs_crlf)
{
    expect_events("PUB foo 3\nabc\r\nSUB foo 1\nPING\n", "pub foo [abc]; sub foo 1; ping");
    expect_events("PUB foo 3\r\nabc\nPING\r\n", "UNKNOWN_OPERATION");
}

Test(parser, tokens_may_contain_any_byte_except_blanks_and_line_ends)
{
    expect_events("PUB f\xc3\xb6\xc3\xb6 1\r\na\r\nSUB \x01\x7f\xff 1\r\n",
                  "pub f\xc3\xb6\xc3\xb6 [a]; sub \x01\x7f\xff 1");
    cr_expect_eq(events_with_limits(&default_limits, bytes_of("PUB a\0b 1\r\na\r\n", 14))[0], 'p');
    expect_events("PUB f\roo 1\r\na\r\n", "BAD_ARGUMENTS");
    expect_events("SUB foo 1\r\r\n", "BAD_ARGUMENTS");
}

Test(parser, sizes_may_have_leading_zeros)
{
    expect_events("PUB foo 000000003\r\nabc\r\n", "pub foo [abc]");
    expect_events("PUB foo 0000000003\r\nabc\r\n", "BAD_ARGUMENTS");
}

/* ---- errors ---- */

Test(parser, unknown_operation_is_rejected_early)
{
    static const char *const strange[] = {
        "X",       "\r\n",   "\n",    " PING\r\n", "\t",        "PX",     "PUX",   "PI\r\n",
        "+O ",     "-EX",    "R",     "MSG ",      "RS+ a b",   "LS+",    "A+",    "HMSG",
        "PUB\r\n", "PUBfoo", "SUB\n", "SUBx",      "UNSUB\r\n", "UNSUB1", "HPUBx", "C\r\n",
    };

    for (size_t i = 0; i < sizeof strange / sizeof strange[0]; i++)
        cr_expect_str_eq(events_of(strange[i]), "UNKNOWN_OPERATION", "%s", strange[i]);
    cr_expect_str_eq(events_with_limits(&default_limits, bytes_of("\0", 1)), "UNKNOWN_OPERATION");
}

Test(parser, wrong_number_of_arguments_is_rejected)
{
    static const char *const wrong[] = {
        "PUB \r\n",        "PUB foo\r\n",         "PUB foo a b 3\r\n", "PUB a b c d e 3\r\n",
        "HPUB foo 3\r\n",  "HPUB a b c 1 1\r\n",  "SUB \r\n",          "SUB foo\r\n",
        "SUB a b c d\r\n", "SUB a b c d e f\r\n", "UNSUB \r\n",        "UNSUB 1 2 3\r\n",
        "PUB foo bar\r\n", "HPUB foo 1 bar\r\n",
    };

    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++)
        cr_expect_str_eq(events_of(wrong[i]), "BAD_ARGUMENTS", "%s", wrong[i]);
}

Test(parser, size_must_have_only_digits)
{
    static const char *const wrong[] = {
        "PUB foo -1\r\n",          "PUB foo +3\r\nabc\r\n",    "PUB foo 3x\r\nabc\r\n",
        "PUB foo 0x3\r\nabc\r\n",  "PUB foo 3.0\r\nabc\r\n",   "PUB foo 3\r\r\nabc\r\n",
        "HPUB foo x 3\r\nabc\r\n", "HPUB foo -1 3\r\nabc\r\n",
    };

    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++)
        cr_expect_str_eq(events_of(wrong[i]), "BAD_ARGUMENTS", "%s", wrong[i]);
}

Test(parser, size_has_at_most_nine_digits)
{
    expect_events("PUB foo 999999999\r\n", "PAYLOAD_TOO_LARGE");
    expect_events("PUB foo 1000000000\r\n", "BAD_ARGUMENTS");
    expect_events("PUB foo 4294967297\r\na\r\n", "BAD_ARGUMENTS");
    expect_events("PUB foo 18446744073709551617\r\na\r\n", "BAD_ARGUMENTS");
    expect_events("HPUB foo 18446744073709551617 1\r\na\r\n", "BAD_ARGUMENTS");
}

Test(parser, header_size_must_not_exceed_the_total)
{
    expect_events("HPUB foo 4 3\r\nabc\r\n", "BAD_ARGUMENTS");
    expect_events("HPUB foo 3000 2000\r\n", "BAD_ARGUMENTS");
    expect_events("HPUB foo 12 2000\r\n", "PAYLOAD_TOO_LARGE");
}

Test(parser, headers_must_have_been_negotiated)
{
    struct parser_limits limits = default_limits;

    limits.headers_allowed = false;
    cr_expect_str_eq(events_with_limits(&limits, text("HPUB foo 1 3\r\nabc\r\n")),
                     "HEADERS_NOT_NEGOTIATED");
    cr_expect_str_eq(events_with_limits(&limits, text("hpub nonsense\r\n")),
                     "HEADERS_NOT_NEGOTIATED");
    cr_expect_str_eq(events_with_limits(&limits, text("PUB foo 3\r\nabc\r\n")), "pub foo [abc]");
}

Test(parser, large_payload_is_rejected_before_it_arrives)
{
    struct parser_limits limits = default_limits;

    limits.payload_max = 3;
    cr_expect_str_eq(events_with_limits(&limits, text("PUB foo 3\r\nabc\r\n")), "pub foo [abc]");
    cr_expect_str_eq(events_with_limits(&limits, text("PUB foo 4\r\n")), "PAYLOAD_TOO_LARGE");
    cr_expect_str_eq(events_with_limits(&limits, text("PUB foo 4\r\nabcd\r\n")),
                     "PAYLOAD_TOO_LARGE");
    cr_expect_str_eq(events_with_limits(&limits, text("HPUB foo 2 4\r\nabcd\r\n")),
                     "PAYLOAD_TOO_LARGE");
}

Test(parser, wrong_payload_length_is_detected_early)
{
    expect_events("PUB foo 3\r\nabcd", "UNKNOWN_OPERATION");
    expect_events("PUB foo 3\r\nabc\rd", "UNKNOWN_OPERATION");
    expect_events("PUB foo 3\r\nab\r\n\r\n", "UNKNOWN_OPERATION");
    expect_events("PUB foo 3\r\nabc\r", "");
}

/* ---- limits ---- */

static const char *events_of_long_line(const char *before, char fill, size_t count,
                                       const char *after)
{
    static char line[STORY_ROOM];
    size_t n = 0;

    for (const char *p = before; *p != '\0'; p++)
        line[n++] = *p;
    memset(line + n, fill, count);
    n += count;
    for (const char *p = after; *p != '\0'; p++)
        line[n++] = *p;
    return events_with_limits(&default_limits, bytes_of(line, n));
}

Test(parser, arguments_are_limited_in_incomplete_lines_too)
{
    cr_expect_eq(events_of_long_line("PUB ", 'a', 4094, " 0\r\n\r\n")[0], 'p');
    cr_expect_str_eq(events_of_long_line("PUB ", 'a', 4095, " 0\r\n\r\n"), "LINE_TOO_LONG");
    cr_expect_str_eq(events_of_long_line("PUB ", 'a', 4095, " 0"), "LINE_TOO_LONG");
    cr_expect_str_eq(events_of_long_line("PUB ", 'a', 4094, " 0"), "");
    cr_expect_str_eq(events_of_long_line("PUB ", 'a', 4094, " 0\r"), "");
    cr_expect_str_eq(events_of_long_line("pub ", 'a', 4095, " 0\r\n\r\n"), "LINE_TOO_LONG");
    cr_expect_str_eq(events_of_long_line("CONNECT ", '{', 4097, ""), "LINE_TOO_LONG");
    cr_expect_str_eq(events_of_long_line("SUB a 1", ' ', 4093, "\r\n"), "sub a 1");
    cr_expect_str_eq(events_of_long_line("SUB a 1", ' ', 4094, "\r\n"), "LINE_TOO_LONG");
}

Test(parser, blanks_and_ignored_text_are_limited_too)
{
    cr_expect_str_eq(events_of_long_line("SUB", ' ', 4096, "a 1\r\n"), "sub a 1");
    cr_expect_str_eq(events_of_long_line("SUB", ' ', 4097, ""), "LINE_TOO_LONG");
    cr_expect_str_eq(events_of_long_line("CONNECT", '\t', 4097, ""), "LINE_TOO_LONG");
    cr_expect_str_eq(events_of_long_line("PING", 'x', 4097, ""), "LINE_TOO_LONG");
    cr_expect_str_eq(events_of_long_line("+OK", ' ', 4097, ""), "LINE_TOO_LONG");
    cr_expect_str_eq(events_of_long_line("INFO", 'x', 4097, "\r\n"), "LINE_TOO_LONG");
    cr_expect_str_eq(events_of_long_line("PING", 'x', 4096, "\r\n"), "ping");
}

/* ---- consumed and needed bytes ---- */

Test(parser, incomplete_operation_is_not_consumed)
{
    static const char *const parts[] = {"",
                                        "P",
                                        "PUB",
                                        "pub ",
                                        "PUB foo 3",
                                        "PUB foo 3\r",
                                        "PUB foo 3\r\n",
                                        "PING",
                                        "PING\r",
                                        "CONNECT {",
                                        "PUB foo 3\r\nabc"};

    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        struct bytes in = story_before_guard_page(text(parts[i]));
        struct bytes before = in;
        struct event event;

        cr_expect_eq(parser_next(&default_limits, &in, &event), STATUS_MORE, "%s", parts[i]);
        cr_expect(in.data == before.data && in.len == before.len, "%s", parts[i]);
    }
}

Test(parser, rejected_operation_is_not_consumed)
{
    struct bytes in = text("PING\r\nPUB foo\r\nPING\r\n");
    struct event event;

    cr_assert_eq(parser_next(&default_limits, &in, &event), STATUS_OK);
    cr_assert_eq(parser_next(&default_limits, &in, &event), STATUS_BAD_ARGUMENTS);
    cr_expect(bytes_equal_str(in, "PUB foo\r\nPING\r\n"));
}

Test(parser, need_is_exact_once_the_line_is_complete)
{
    cr_expect_eq(parser_need(&default_limits, text("PUB foo 500\r\nabc")), 13 + 500 + 2);
    cr_expect_eq(parser_need(&default_limits, text("pub foo 500 \n")), 13 + 500 + 2);
    cr_expect_eq(parser_need(&default_limits, text("HPUB foo re 12 500\r\n")), 20 + 500 + 2);
    cr_expect_eq(parser_need(&default_limits, text("PUB foo 500\r")), 13);
    cr_expect_eq(parser_need(&default_limits, text("CONNECT {")), 10);
    cr_expect_eq(parser_need(&default_limits, text("")), 1);
}

Test(parser, rejected_size_needs_no_buffer)
{
    cr_expect_eq(parser_need(&default_limits, text("PUB foo 2000\r\n")), 15);
    cr_expect_eq(parser_need(&default_limits, text("PUB foo -1\r\n")), 13);
}

/* ---- streams in pieces ---- */

static const char *const streams[] = {
    "CONNECT {\"verbose\":false}\r\nPING\r\nSUB foo.*  1\r\nsub foo q 2 \nPUB foo 5\r\nhello\r\n"
    "PUB foo INBOX.abcdefghijkl.1 11\r\nhello\r\nyou \r\nHPUB foo 12 14\r\nNATS/1.0\r\n\r\nhi\r\n"
    "pub\tfoo \t 0\n\r\nUNSUB 1 5\r\nUNSUB 2 \r\n+OK\r\nINFO {}\r\nPONG\r\nhpub a b 0 1\r\nx\r\n"
    "PUB some.much.longer.subject.with.many.tokens.in.it 00016\r\n0123456789abcdef\r\nPING\n",
    "PING\r\nPUB foo 3\r\nabcd\r\nPING\r\n",
    "PING\r\nPUB foo 3\r\nabc\rXPING\r\n",
    "PING\r\nPUB foo\r\nPING\r\n",
    "PING\r\nHPUB foo 9 3\r\nabc\r\n",
    "PING\r\nPUB foo 2000\r\nPING\r\n",
    "PING\r\nPIMG\r\nPING\r\n",
    "PING\r\n-ERR 'x'\r\nPING\r\n",
    "SUB foo 12\rx 13\r\nPING\r\n",
};

Test(parser, stream_cut_anywhere_gives_the_same_events)
{
    for (size_t i = 0; i < sizeof streams / sizeof streams[0]; i++)
        story_expect_same_in_any_pieces(describe_stream, &default_limits, text(streams[i]));
}

Test(parser, limits_apply_equally_to_streams_cut_anywhere)
{
    struct parser_limits limits = {
        .control_line_max = 8, .payload_max = 9, .headers_allowed = true};
    static const char *const lines[] = {
        "SUB abcdef 1\r\nPING\r\n", "SUB abcdefg 1\r\nPING\r\n", "PUB abcdef 9\r\n123456789\r\n",
        "PUB abc 10\r\n",           "SUB         a 1\r\n",       "SUB          a 1\r\n",
        "PINGabcdefgh\r\n",         "PINGabcdefghi\r\n",         "SUB abcdef\r1\r\n"};

    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++)
        story_expect_same_in_any_pieces(describe_stream, &limits, text(lines[i]));
}

/* ---- text that can be forwarded unchanged ---- */

static void expect_tail(const char *stream, const char *tail)
{
    struct event event = read_event(stream);

    cr_expect(bytes_equal_str(event.tail, tail), "%s: [%.*s]", stream, BYTES_ARG(event.tail));
}

Test(parser, malformed_headers_are_marked_on_the_fast_and_the_general_path)
{
    cr_expect_eq(read_event("HPUB a 18 18\r\nNATS/1.0\r\na b:\r\n\r\n\r\n").kind, EVENT_MALFORMED);
    cr_expect_eq(read_event("hpub a 18 18\r\nNATS/1.0\r\na b:\r\n\r\n\r\n").kind, EVENT_MALFORMED);
    cr_expect_eq(read_event("HPUB a 18 18\r\nNATS/1.0\r\na-b:\r\n\r\n\r\n").kind, EVENT_PUBLISH);
}

Test(parser, canonical_publish_can_be_forwarded_unchanged)
{
    expect_tail("PUB foo 3\r\nabc\r\n", "3\r\nabc\r\n");
    expect_tail("PUB foo bar 3\r\nabc\r\nPING\r\n", "bar 3\r\nabc\r\n");
    expect_tail("HPUB foo 1 3\r\nabc\r\n", "1 3\r\nabc\r\n");
    expect_tail("HPUB foo bar 1 3\r\nabc\r\n", "bar 1 3\r\nabc\r\n");
    expect_tail("PUB foo 0\r\n\r\n", "0\r\n\r\n");
    expect_tail("pub foo bar 3\r\nabc\r\n", "bar 3\r\nabc\r\n");
}

Test(parser, other_forms_cannot_be_forwarded_unchanged)
{
    expect_tail("PUB foo  3\r\nabc\r\n", "");
    expect_tail("PUB foo\t3\r\nabc\r\n", "");
    expect_tail("PUB foo bar\t3\r\nabc\r\n", "");
    expect_tail("PUB foo bar  3\r\nabc\r\n", "");
    expect_tail("PUB foo 3 \r\nabc\r\n", "");
    expect_tail("PUB foo 3 \nabc\r\n", "");
    expect_tail("PUB foo 3\nabc\r\n", "");
    expect_tail("PUB foo 03\r\nabc\r\n", "");
    expect_tail("PUB foo 00\r\n\r\n", "");
    expect_tail("HPUB foo 01 3\r\nabc\r\n", "");
    expect_tail("HPUB foo 1  3\r\nabc\r\n", "");
    expect_tail("HPUB foo 1 03\r\nabc\r\n", "");
}

/* ---- fast path and general path agree ---- */

/* Writes a random publish, mostly canonical: a subject of 1 to 40 letters, perhaps a reply, a
 * payload, sometimes an error. */
static size_t make_publish(struct random *r, char *out, size_t cap)
{
    size_t payload = random_below(r, 4) == 0 ? random_below(r, 1100) : random_below(r, 40);
    size_t header = random_below(r, (uint32_t)payload + 2);
    bool with_headers = random_below(r, 3) == 0;
    size_t n = (size_t)snprintf(out, cap, "%s ", with_headers ? "HPUB" : "PUB");

    for (size_t words = 1 + random_below(r, 2); words > 0; words--) {
        for (size_t letters = 1 + random_below(r, 40); letters > 0; letters--)
            out[n++] = "abcdefgh.012345.\x80\xff"[random_below(r, 18)];
        out[n++] = ' ';
    }
    if (with_headers)
        n += (size_t)snprintf(out + n, cap - n, "%zu ", header);
    n += (size_t)snprintf(out + n, cap - n, "%zu\r\n", payload);
    memset(out + n, 'x', payload);
    n += payload;
    out[n++] = '\r';
    out[n++] = '\n';
    if (random_below(r, 3) == 0) /* an error, but not in the operation's name */
        out[5 + random_below(r, (uint32_t)n - 5)] = "\r\n \t0\0-."[random_below(r, 8)];
    return random_below(r, 4) == 0 ? random_below(r, (uint32_t)n + 1) : n;
}

Test(parser, fast_and_general_path_read_publishes_alike)
{
    const uint64_t seed = 20261121;
    static char upper[4096];
    static char lower[4096];
    struct random r;
    int wholes = 0;

    random_init(&r, seed);
    for (int i = 0; i < 50000; i++) {
        size_t len = make_publish(&r, upper, sizeof upper);
        struct parser_limits limits = default_limits;
        struct bytes in_upper = story_before_guard_page(bytes_of(upper, len));
        struct bytes in_lower = bytes_of(lower, len);
        const char *base = in_upper.data;
        struct event a;
        struct event b;
        enum status st;

        limits.control_line_max = random_below(&r, 8) == 0 ? 20 : 4096;
        memcpy(lower, upper, len);
        if (len > 0)
            lower[0] = (char)(lower[0] | 0x20); /* the fast path accepts only "PUB" and "HPUB" */
        st = parser_next(&limits, &in_upper, &a);
        cr_assert_eq(parser_next(&limits, &in_lower, &b), st, "seed %llu, round %d",
                     (unsigned long long)seed, i);
        story_expect_same_place(in_upper, base, in_lower, lower);
        if (st == STATUS_OK) {
            story_expect_same_event(&a, base, &b, lower);
            wholes++;
        }
    }
    cr_expect_gt(wholes, 15000, "most rounds must read a complete message");
}
