#include "node/protocols/redis/resp.h"

#include <criterion/criterion.h>
#include <stdlib.h>

static struct resp_limits limits = {
    .inline_bytes_max = 20, .string_bytes_max = 10, .command_bytes_max = 60};

static void describe(struct buffer *out, enum resp_result result, struct resp_command *command)
{
    if (result == RESP_BROKEN || result == RESP_HTTP) {
        buffer_put_str(out, result == RESP_HTTP ? "http" : strchr(command->error, ':') + 2);
        return;
    }
    buffer_put(out, command->name);
    while (command->count > 0) {
        buffer_put_str(out, ",");
        buffer_put(out, resp_take(command));
    }
    buffer_put_str(out, result == RESP_TOO_LARGE ? " too large;" : ";");
}

/* Parses <text> in pieces, each time in new memory of the exact size. */
static char *parse(const char *text, size_t piece)
{
    struct resp_parser parser = {0};
    enum resp_result result = RESP_MORE;
    struct buffer out;

    buffer_init(&out, 1000);
    for (size_t begin = 0, end = 0; result == RESP_MORE && end < strlen(text);) {
        struct resp_command command;
        struct bytes in;
        char *copy;

        end = end + piece < strlen(text) ? end + piece : strlen(text);
        copy = malloc(end - begin);
        in = bytes_of(memcpy(copy, text + begin, end - begin), end - begin);
        while ((result = resp_next(&parser, &limits, &in, &command)) != RESP_MORE) {
            describe(&out, result, &command);
            if (result == RESP_BROKEN || result == RESP_HTTP)
                break;
        }
        begin = end - in.len;
        free(copy);
    }
    return buffer_finish(&out);
}

static void expect(const char *text, const char *expected)
{
    for (size_t piece = 1; piece <= strlen(text); piece++) {
        char *found = parse(text, piece);

        if (strcmp(found, expected) != 0)
            cr_assert_fail("in pieces of %zu: '%s', not '%s'", piece, found, expected);
        free(found);
    }
}

Test(resp, commands_are_the_same_in_any_segmentation)
{
    expect("*2\r\n$4\r\nECHO\r\n$3\r\n\r\n$\r\n*1\r\n$0\r\n\r\n", "ECHO,\r\n$;;");
    expect("PING\r\n a \t b\rc\n", "PING;a,b,c;");
    expect("*0\r\n*-1\r\n\r\n \n*1\r\n$1\r\nx..*1\r\n$1\r\ny\r", "x;");
}

Test(resp, malformed_input_gets_the_reason_of_redis)
{
    expect("*x\r\n", "invalid multibulk length");
    expect("*\r\n", "invalid multibulk length");
    expect("*01\r\n", "invalid multibulk length");
    expect("*65537\r\n", "invalid multibulk length");
    expect("*65536\r\n", "");
    expect("*111111111111111111111111", "invalid multibulk length");
    expect("a\n*1\r\n+OK\r\n", "a;expected '$', got '+'");
    expect("*1\r\n\r\n", "expected '$', got '\r'");
    expect("*1\r\n$-1\r\n", "invalid bulk length");
    expect("*1\r\n$-0\r\n", "invalid bulk length");
    expect("*1\r\n$536870913\r\n", "invalid bulk length");
    expect("12345678901234567890\n123456789012345678901",
           "12345678901234567890;too big inline request");
}

Test(resp, limits_are_lower_before_a_login)
{
    limits.is_anonymous = true;
    limits.string_bytes_max = limits.command_bytes_max = 1 << 20;
    expect("*10\r\n$16384\r\n", "");
    expect("*11\r\n", "unauthenticated multibulk length");
    expect("*1\r\n$16385\r\n", "unauthenticated bulk length");
}

Test(resp, http_requests_are_recognized)
{
    expect("POST / HTTP/1.1\r\n", "http");
    expect("GET /\r\nhost: a\r\n", "GET,/;http");
}

Test(resp, large_command_is_reported_before_its_bytes_arrive_and_then_skipped)
{
    expect("*3\r\n$1\r\na\r\n$1\r\nb\r\n$536870912\r\nPING\r\n", "a,b too large;");
    expect("*3\r\n$1\r\na\r\n$11\r\n12345678901\r\n$1\r\nb\r\nc\n", "a too large;c;");
    expect("*1\r\n$11\r\n12345678901\r\nc\n", " too large;c;");
    expect("*2\r\n$11\r\n12345678901\r\nc\r\n", " too large;expected '$', got 'c'");
    expect("*4\r\n$10\r\n1234567890\r\n$10\r\n1234567890\r\n$10\r\n1234567890\r\n$0\r\n\r\nc\n",
           "1234567890,1234567890,1234567890 too large;c;");
}

static size_t need_of(const char *text)
{
    struct resp_parser parser = {0};
    struct resp_command command;
    struct bytes in = bytes_of_str(text);

    cr_assert_eq(resp_next(&parser, &limits, &in, &command), RESP_MORE);
    return resp_need(&parser, in) - in.len;
}

Test(resp, need_is_exact_or_one_more_byte)
{
    cr_expect_eq(need_of("PIN"), 1);
    cr_expect_eq(need_of("*2\r\n$9\r\n"), 1);
    cr_expect_eq(need_of("*2\r\n$1\r\na\r\n$9"), 1);
    cr_expect_eq(need_of("*2\r\n$1\r\na\r\n$9\r\nab"), 9);
    cr_expect_eq(need_of("*1\r\n$9\r\n"), 11);
}

Test(resp, strings_of_an_incomplete_command_are_read_only_once)
{
    char text[] = "*3\r\n$1\r\na\r\n$1\r\nb\r\n$1\r\nc\r\n";
    struct resp_parser parser = {0};
    struct resp_command command;
    struct bytes in = bytes_of(text, 12);

    cr_assert_eq(resp_next(&parser, &limits, &in, &command), RESP_MORE);
    text[4] = '!';
    in.len = 20;
    cr_assert_eq(resp_next(&parser, &limits, &in, &command), RESP_MORE);
}

static struct bytes tail_of(const char *text)
{
    struct resp_command command;
    struct bytes in = bytes_of_str(text);

    cr_assert_eq(resp_next(&(struct resp_parser){0}, &limits, &in, &command), RESP_COMMAND);
    return resp_tail(&command, resp_take(&command));
}

Test(resp, only_a_canonical_string_has_a_tail)
{
    cr_expect(bytes_equal_str(tail_of("*2\r\n$1\r\na\r\n$2\r\n$$\r\n"), "2\r\n$$\r\n"));
    cr_expect_eq(tail_of("*2\r\n$1\r\na\r\n$2\r\nhi\r.").len, 0);
    cr_expect_eq(tail_of("*2\r\n$1\r\na\r\n$2\r.hi\r\n").len, 0);
    cr_expect_eq(tail_of("a hi\r\n").len, 0);
}

Test(resp, words_of_a_client_cannot_break_an_error)
{
    char word[200] = "a\r\n+OK";
    char memory[300];
    struct buffer out = buffer_over(memory, sizeof memory);

    memset(word + 6, 'x', sizeof word - 6);
    resp_put_error(&out, "ERR '%.*s'", RESP_WORD(bytes_of(word, sizeof word)));
    cr_expect(bytes_start_with(buffer_bytes(&out), bytes_of_str("-ERR 'a  +OKx")));
    cr_expect_eq(out.len, strlen("-ERR ''\r\n") + 128);
}

/* Returns whether the shortcut takes the first <len> bytes of <text>. It must then agree with resp_next(). */
static bool is_usual_publish(const char *text, size_t len)
{
    char *copy = memcpy(malloc(len), text, len);
    struct bytes in = bytes_of(copy, len);
    struct resp_parser parser = {0};
    struct resp_publish publish;
    struct resp_command command;
    size_t taken = resp_read_publish(&parser, &limits, in, &publish);

    if (taken > 0) {
        cr_assert_eq(resp_next(&parser, &limits, &in, &command), RESP_COMMAND);
        cr_assert_eq(taken, len - in.len);
        cr_assert(bytes_equal_nocase(command.name, "publish") && command.count == 2);
        cr_assert(bytes_equal(resp_take(&command), publish.channel));
        cr_assert(bytes_equal(resp_take(&command), publish.payload));
        cr_assert(bytes_equal(resp_tail(&command, publish.payload), publish.tail));
    }
    free(copy);
    return taken > 0;
}

Test(resp, shortcut_for_publish_agrees_with_the_parser)
{
    char text[] = "*3\r\n$7\r\npublish\r\n$1\r\na\r\n$10\r\n0123\r\n6789\r\n";
    size_t len = strlen(text);
    struct resp_publish publish;

    for (size_t cut = 1; cut <= len; cut++)
        cr_assert_eq(is_usual_publish(text, cut), cut == len);
    for (size_t i = 0; i < len; i++) {
        for (int byte = 0; byte < 256; byte++) {
            text[i] = (char)(text[i] + 1); /* the last round restores it */
            is_usual_publish(text, len);
        }
    }
    cr_assert_eq(resp_read_publish(&(struct resp_parser){.is_skipping = true}, &limits,
                                   bytes_of_str(text), &publish),
                 0);
    limits.string_bytes_max = 9;
    cr_assert_not(is_usual_publish(text, len));
    limits.string_bytes_max = 10;
    limits.command_bytes_max = (uint32_t)len - 1;
    cr_assert_not(is_usual_publish(text, len));
}
