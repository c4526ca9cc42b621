#include "lib/nats/subject.h"
#include "node/protocols/redis/redis_names.h"

#include <criterion/criterion.h>

#define B(text) bytes_of(text, sizeof(text) - 1)

static void expect_subject(struct bytes channel, char separator, const char *expected)
{
    char out[100];
    struct bytes subject = redis_channel_to_subject(channel, separator, out);

    cr_expect(bytes_equal_str(subject, expected), "%.*s, not %s", BYTES_ARG(subject), expected);
}

static void expect_wide(const char *pattern, char separator, const char *expected)
{
    char out[100];
    struct bytes subject = redis_pattern_to_subject(bytes_of_str(pattern), separator, out);

    cr_expect(bytes_equal_str(subject, expected), "%.*s, not %s", BYTES_ARG(subject), expected);
}

static bool matches(const char *pattern, const char *channel)
{
    uint64_t steps = 0;

    return redis_pattern_matches(bytes_of_str(pattern), bytes_of_str(channel), &steps, UINT64_MAX);
}

/* Returns the <n>th string of the letters in <alphabet>; shorter strings come first. */
static struct bytes nth_string(const char *alphabet, size_t n, char *out)
{
    size_t len = 0;

    for (; n > 0; n = (n - 1) / strlen(alphabet))
        out[len++] = alphabet[(n - 1) % strlen(alphabet)];
    return bytes_of(out, len);
}

Test(redis_names, only_bytes_that_subjects_cannot_have_are_escaped)
{
    expect_subject(B("orders.eu"), '.', "orders.eu");
    expect_subject(B("chat:room:7"), '.', "chat:room:7");
    expect_subject(B("socket.io#/#"), '.', "socket.io#/#");
    expect_subject(B("a b"), '.', "a~20b");
    expect_subject(B("a..b"), '.', "a.~.b");
    expect_subject(B("a."), '.', "a.~");
    expect_subject(B("a.*"), '.', "a.~2A");
    expect_subject(B(">.a*.>>"), '.', "~3E.a*.>>");
    expect_subject(B("ann~2Elee.~20.50%"), '.', "ann~2Elee.~~20.50%");
    expect_subject(B("50~"), '.', "50~~");
    expect_subject(B(""), '.', "~");
    expect_subject(B("\0\r\n\x7f\xff"), '.', "~00~0D~0A~7F\xff");
    expect_subject(B("chat:room:7"), ':', "chat.room.7");
    expect_subject(B("a.b"), ':', "a:b");
}

/* Checks <text> as a channel and as a subject. */
static bool maps_exactly(struct bytes text, char separator)
{
    char subject_memory[REDIS_SUBJECT_BYTES_MAX(5)];
    char channel_memory[sizeof subject_memory];
    struct bytes subject = redis_channel_to_subject(text, separator, subject_memory);
    struct bytes channel;

    if (subject_check_publish(subject) != STATUS_OK || !bytes_is_word(subject) ||
        redis_channel_is_subject(text, separator) != bytes_equal(subject, text) ||
        !redis_subject_to_channel(subject, separator, channel_memory, &channel) ||
        !bytes_equal(channel, text))
        return false;
    return !redis_subject_to_channel(text, separator, channel_memory, &channel) ||
           bytes_equal(redis_channel_to_subject(channel, separator, subject_memory), text);
}

Test(redis_names, all_short_strings_map_exactly_in_both_directions)
{
    char memory[5];

    for (size_t n = 0; n < 37449; n++) {
        struct bytes text = nth_string("a.:~ *>2", n, memory);
        bool is_exact = maps_exactly(text, '.') && maps_exactly(text, ':');

        if (is_exact) {
            text = nth_string("~.20A5E\xff", n, memory);
            is_exact = maps_exactly(text, '.') && maps_exactly(text, ':');
        }
        if (!is_exact)
            cr_assert_fail("'%.*s'", BYTES_ARG(text));
    }
    for (int c = 0; c < 256; c++)
        cr_assert(maps_exactly(bytes_of(&(char){(char)c}, 1), '.'), "%d", c);
}

Test(redis_names, subject_that_no_channel_has_is_refused)
{
    static const char *const subjects[] = {"50~", "a~~41", "~2a", "a~2A", "~~2E", "*",
                                           "a.>", "a..b",  "",    "~~~",  "~2"};
    char out[10];
    struct bytes channel;

    for (size_t i = 0; i < sizeof subjects / sizeof *subjects; i++)
        cr_expect(!redis_subject_to_channel(bytes_of_str(subjects[i]), '.', out, &channel), "%s",
                  subjects[i]);
}

Test(redis_names, pattern_subscribes_to_its_whole_leading_tokens)
{
    expect_wide("news.*", '.', "news.>");
    expect_wide("news.s*.x", '.', "news.>");
    expect_wide("socket.io#/#*", '.', "socket.>");
    expect_wide("a\\*", '.', "a*");
    expect_wide("\\*.[a]", '.', "~2A.>");
    expect_wide("*.x", '.', ">");
    expect_wide(".?", '.', "~.>");
    expect_wide("news:*", '.', ">");
    expect_wide("news:*", ':', "news.>");
    expect_wide("~~~~", '.', "~~~~~~~~");
    expect_wide("", '.', "~");
}

Test(redis_names, subscription_of_a_pattern_covers_each_channel_that_matches)
{
    char memory[4][REDIS_SUBJECT_BYTES_MAX(4)];
    uint64_t steps = 0;

    for (size_t p = 0; p < 2801; p++) {
        struct bytes pattern = nth_string("a.*?[\\>", p, memory[0]);
        struct bytes wide = redis_pattern_to_subject(pattern, '.', memory[1]);

        for (size_t c = 0; c < 156; c++) {
            struct bytes channel = nth_string("a.*\\>", c, memory[2]);

            if (redis_pattern_matches(pattern, channel, &steps, UINT64_MAX) &&
                !subject_matches(wide, redis_channel_to_subject(channel, '.', memory[3])))
                cr_assert_fail("'%.*s' and '%.*s'", BYTES_ARG(pattern), BYTES_ARG(channel));
        }
    }
    cr_assert_gt(steps, 0);
}

/* tests/integration/redis/compare.test.js compares many more with redis-server. */
Test(redis_names, patterns_match_as_in_redis)
{
    cr_expect(matches("a*c", "ab.bc") && matches("a*", "a") && !matches("a*c", "acb"));
    cr_expect(matches("a?", "a.") && !matches("a?", "a") && !matches("a", "A"));
    cr_expect(matches("", "") && !matches("*", "") && !matches("", "a"));
    cr_expect(matches("\\*", "*") && !matches("\\*", "a") && matches("a\\", "a\\"));
    cr_expect(matches("[c-a]", "b") && !matches("[^a-c]", "b") && matches("[!a]", "!"));
    cr_expect(!matches("[]", "]") && matches("[^]", "a") && matches("[\\]]", "]"));
    cr_expect(matches("[a-]", "_") && matches("[ab", "b"));
}

Test(redis_names, many_stars_take_few_steps)
{
    char channel[4000];
    uint64_t steps = 0;

    memset(channel, 'a', sizeof channel);
    cr_assert(!redis_pattern_matches(B("a*a*a*a*a*a*a*a*a*a*a*a*b"),
                                     bytes_of(channel, sizeof channel), &steps, UINT64_MAX));
    cr_assert(steps >= sizeof channel && steps < 2 * sizeof channel);
}
