#include "lib/nats/trace_headers.h"

#include "lib/nats/route_parser.h"

#include <criterion/criterion.h>
#include <stdio.h>

static struct trace_headers read_block(const char *text)
{
    return trace_headers_read(bytes_of_str(text));
}

Test(trace_headers, destination_counts_only_as_the_exact_name_of_a_line)
{
    cr_expect(trace_headers_are_in(bytes_of_str("NATS/1.0\r\nA: b\r\nNats-Trace-Dest: x\r\n\r\n")));
    cr_expect(trace_headers_are_in(bytes_of_str("\nNats-Trace-Dest:")));
    cr_expect_not(trace_headers_are_in(bytes_of_str("\nNats-Trace-Dest")));
    cr_expect_not(trace_headers_are_in(bytes_of_str("NATS/1.0\r\nA: Nats-Trace-Dest: x\r\n\r\n")));
    cr_expect_not(trace_headers_are_in(bytes_of_str("NATS/1.0\r\nnats-trace-dest: x\r\n\r\n")));
    cr_expect_not(trace_headers_are_in(bytes_of(NULL, 0)));
}

Test(trace_headers, only_needs_a_destination_and_one_of_three_words)
{
    cr_expect(read_block("V\r\nNats-Trace-Dest: x\r\nNats-Trace-Only: ON\r\n\r\n").is_only);
    cr_expect(read_block("V\r\nNats-Trace-Only:1\r\nNats-Trace-Dest: x\r\n\r\n").is_only);
    cr_expect_not(read_block("V\r\nNats-Trace-Dest: x\r\nNats-Trace-Only: yes\r\n\r\n").is_only);
    cr_expect_not(read_block("V\r\nNats-Trace-Dest:\r\nNats-Trace-Only: true\r\n\r\n").is_only);
}

Test(trace_headers, destination_on_a_folded_line_is_ambiguous)
{
    struct trace_headers found = read_block("NATS/1.0\r\nNats-Trace-Dest:\r\n admin\r\n\r\n");

    cr_expect(found.is_ambiguous && found.dest.len > 0);
}

Test(trace_headers, copy_has_the_new_destination_and_hop_at_its_end)
{
    struct bytes block =
        bytes_of_str("NATS/1.0\r\nNats-Trace-Hop: 1\r\nNats-Trace-Dest: x\r\nA: b\r\n\r\n");
    char out[200];
    size_t len = trace_headers_write(block, bytes_of_str("y"), bytes_of_str("1.2"), out);

    cr_expect(
        bytes_equal_str(bytes_of(out, len),
                        "NATS/1.0\r\nA: b\r\nNats-Trace-Dest: y\r\nNats-Trace-Hop: 1.2\r\n\r\n"));
    cr_expect_leq(len, trace_headers_room(block, bytes_of_str("y"), bytes_of_str("1.2")));
}

Test(trace_headers, parsers_mark_traced_messages_in_each_form)
{
#define MESSAGE "32 32\r\nNATS/1.0\r\nNats-Trace-Dest: x\r\n\r\n\r\n"
    static const char *const of_clients[] = {"HPUB a " MESSAGE, "hpub  a " MESSAGE};
    static const char *const of_nodes[] = {"HMSG A a " MESSAGE, "hmsg A a " MESSAGE,
                                           "LMSG west A a " MESSAGE};
    struct parser_limits limits = {
        .control_line_max = 100, .payload_max = 100, .headers_allowed = true};
    struct route_event event;
    struct bytes in;

    for (size_t i = 0; i < 2; i++) {
        in = bytes_of_str(of_clients[i]);
        cr_assert_eq(parser_next(&limits, &in, &event.message), STATUS_OK);
        cr_expect_eq(event.message.kind, EVENT_TRACED);
    }
    for (size_t i = 0; i < 3; i++) {
        in = bytes_of_str(of_nodes[i]);
        cr_assert_eq(route_parser_next(&limits, &in, &event), STATUS_OK);
        cr_expect_eq(event.message.kind, EVENT_TRACED);
        cr_expect_eq(event.message.tail.len, 0);
    }
    in = bytes_of_str("HMSG a " MESSAGE);
    cr_assert_eq(leaf_parser_next(&limits, &in, &event), STATUS_OK);
    cr_expect_eq(event.message.kind, EVENT_TRACED);
}

Test(trace_headers, copy_of_a_block_without_other_lines_begins_with_the_version)
{
    struct bytes block = bytes_of_str("Nats-Trace-Dest: x\r\n\r\n");
    char out[200];
    size_t len = trace_headers_write(block, bytes_of_str("y"), bytes_of_str(""), out);

    cr_expect(bytes_equal_str(bytes_of(out, len), "NATS/1.0\r\nNats-Trace-Dest: y\r\n\r\n"));
}

Test(trace_headers, destination_cannot_hide_behind_very_many_lines)
{
    static const char *const lines[] = {"a\r\n", "Nats-Trace-X: 1\r\n"};
    static char text[200000];
    static char out[sizeof text + 100];

    for (size_t i = 0; i < 2; i++) {
        char *at = mempcpy(text, "NATS/1.0\r\n", 10);
        size_t len;

        for (int n = 0; n < 10000; n++)
            at = mempcpy(at, lines[i], strlen(lines[i]));
        snprintf(at, 30, "Nats-Trace-Dest: x\r\n\r\n");
        cr_expect_gt(read_block(text).dest.len, 0);
        cr_expect_eq(read_block(text).is_ambiguous, i == 1);
        len = trace_headers_write(bytes_of_str(text), bytes_of_str(""), bytes_of_str(""), out);
        cr_expect_not(trace_headers_are_in(bytes_of(out, len)));
        cr_expect(i == 1 || len == (size_t)(at - text) + 2, "other lines stay");
    }
}
