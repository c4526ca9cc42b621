/* The configuration language. Expectations were checked against nats-server 2.9;
 * docs/reference/differences.md lists the differences. */
#include "lib/base/conf.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static struct conf *conf;
static struct conf_error error;
static char shown[4096];
static char test_folder[64];

static void free_conf(void)
{
    conf_free(conf);
    conf = NULL;
}

static bool is_valid(const char *text)
{
    free_conf();
    conf = conf_read_text(bytes_of_str(text), "test.conf", &error);
    return conf != NULL;
}

static void print_value(FILE *out, const struct conf_value *value)
{
    switch (value->kind) {
    case CONF_MAP:
    case CONF_ARRAY:
        fputc(value->kind == CONF_MAP ? '{' : '[', out);
        for (const struct conf_value *m = value->first; m != NULL; m = m->next) {
            if (m->key != NULL)
                fprintf(out, "%s=", m->key);
            print_value(out, m);
            if (m->next != NULL)
                fputc(' ', out);
        }
        fputc(value->kind == CONF_MAP ? '}' : ']', out);
        break;
    case CONF_STRING:
        fputc('\'', out);
        fwrite(value->text, 1, value->text_len, out);
        fputc('\'', out);
        break;
    case CONF_INTEGER:
        fprintf(out, "%lld", (long long)value->integer);
        break;
    case CONF_FLOAT:
        fprintf(out, "%g", value->number);
        break;
    case CONF_BOOL:
        fputs(value->boolean ? "true" : "false", out);
        break;
    }
}

/* Returns the tree of <text>, such as {a=1 b='x'}, or its error: "2:7 message". */
static const char *parse(const char *text)
{
    FILE *out = fmemopen(shown, sizeof shown, "w");

    cr_assert_not_null(out);
    if (is_valid(text))
        print_value(out, conf_root(conf));
    else
        fprintf(out, "%u:%u %s", error.place.line, error.place.column, error.message);
    fclose(out);
    return shown;
}

/* Returns the value of x in "x: <text>". */
static const char *parse_value(const char *text)
{
    char line[1024];
    const char *got;
    size_t len;

    snprintf(line, sizeof line, "x: %s", text);
    got = parse(line);
    if (strncmp(got, "{x=", 3) != 0)
        return got;
    len = strlen(got);
    shown[len - 1] = '\0';
    return got + 3;
}

static bool fails_with(const char *text, unsigned line, unsigned column, const char *part)
{
    if (is_valid(text))
        return false;
    if (error.place.line == line && error.place.column == column &&
        strstr(error.message, part) != NULL)
        return true;
    fprintf(stderr, "got %u:%u %s\n", error.place.line, error.place.column, error.message);
    return false;
}

TestSuite(conf, .fini = free_conf);

Test(conf, key_and_value_are_separated_by_colon_equals_or_blanks)
{
    cr_expect_str_eq(parse("a: 1\nb = 2\nc 3\nd:4\ne=5\n"), "{a=1 b=2 c=3 d=4 e=5}");
    cr_expect_str_eq(parse("a {b 1}\nc: {d: 1}\ne = {f 1}\ng [1]"),
                     "{a={b=1} c={d=1} e={f=1} g=[1]}");
}

Test(conf, key_without_a_separator_may_have_its_value_on_the_next_line)
{
    cr_expect_str_eq(parse("cluster\n{\n port: 1\n}\n"), "{cluster={port=1}}");
    cr_expect(fails_with("port:\n4222", 1, 6, "expected a value, but got a new line"));
    cr_expect_str_eq(parse("a { b:\n 3 }"), "{a={b=3}}");
}

Test(conf, brace_that_touches_a_bare_key_is_part_of_it)
{
    cr_expect_not(is_valid("cluster{\n port: 1\n}\n"));
    cr_expect_str_eq(parse("a#b/c: 1"), "{a#b/c=1}");
}

Test(conf, quoted_keys_may_hold_anything_and_have_no_escapes)
{
    cr_expect_str_eq(parse("\"a b\": 1, 'c:d' = 2, 'e\\n': 3"), "{a b=1 c:d=2 e\\n=3}");
    cr_expect(fails_with("x: 1\n\"port: 4\n", 2, 1, "missing closing quote"));
}

Test(conf, entries_end_at_a_newline_a_comma_or_a_semicolon)
{
    cr_expect_str_eq(parse("a: 1; b: 2, c: 3\r\nd: 4"), "{a=1 b=2 c=3 d=4}");
    cr_expect(fails_with("a: [1] b: 2", 1, 8, "after a top-level value, but got other text"));
    cr_expect(fails_with("a {b: 1 c: 2}", 1, 9, "after a value, but got other text"));
    cr_expect(fails_with("a: 1,,b: 2", 1, 6, "expected a key, but got ','"));
}

Test(conf, comments_are_allowed_around_entries_and_elements)
{
    cr_expect_str_eq(parse("# one\na: 1 # two\n// three\nb { // four\n c: 2 // five\n # six\n }"),
                     "{a=1 b={c=2}}");
    cr_expect_str_eq(parse("a: [ # one\n x # two\n # three\n, ]"),
                     "4:1 expected a value, but got ','");
    cr_expect_str_eq(parse("a: [ # one\n x, # two\n // three\n y // four\n ]"), "{a=['x' 'y']}");
}

Test(conf, comment_sign_within_a_word_is_part_of_it)
{
    cr_expect_str_eq(parse_value("a#b"), "'a#b'");
    cr_expect_str_eq(parse_value("a #b"), "'a'");
    cr_expect_str_eq(parse_value("nats://a:1 // c"), "'nats://a:1'");
}

Test(conf, elements_are_separated_by_commas_or_newlines_but_not_by_blanks)
{
    cr_expect_str_eq(parse_value("[a, b\n c,\n\n d,]"), "['a' 'b' 'c' 'd']");
    cr_expect_str_eq(parse_value("[]"), "[]");
    cr_expect_str_eq(parse_value("[[1], {a: 2}]"), "[[1] {a=2}]");
    cr_expect(fails_with("x: [a b]", 1, 7, "but got other text"));
    cr_expect(fails_with("x: [,a]", 1, 5, "expected a value"));
    cr_expect(fails_with("x: [a,,b]", 1, 7, "expected a value"));
    cr_expect(fails_with("x: [a", 1, 6, "but got the end of the file"));
}

Test(conf, braces_around_the_whole_file_are_optional)
{
    cr_expect_str_eq(parse("{ \"a\": 1,\n \"b\": [\"c\"]\n}\n"), "{a=1 b=['c']}");
    cr_expect_str_eq(parse("{ a: 1"), "{a=1}");
    cr_expect_str_eq(parse("a: 1 }\n}"), "{a=1}");
    cr_expect(fails_with("a {\n b: 1\n", 1, 3, "never closed"));
    cr_expect_str_eq(parse(""), "{}");
}

Test(conf, last_duplicate_of_a_key_wins)
{
    cr_expect_str_eq(parse("a: 1\nb: 2\na: {c: 3}"), "{b=2 a={c=3}}");
    cr_expect_str_eq(parse("a: 1\na: 2\n"), "{a=2}");
}

Test(conf, find_ignores_case)
{
    cr_assert(is_valid("Max_Payload: 3\nport: 1\nPORT: 2"));
    cr_expect_eq(conf_find(conf_root(conf), "max_payload")->integer, 3);
    cr_expect_eq(conf_find(conf_root(conf), "Port")->integer, 2);
    cr_expect_null(conf_find(conf_root(conf), "ports"));
}

/* --- repeated blocks --- */

static char losses[1024];

static void record_loss(void *arg, const struct conf_value *by, const struct conf_value *before,
                        const struct conf_value *loss)
{
    size_t len = strlen(losses);

    (void)arg;
    snprintf(losses + len, sizeof losses - len, "%s:%u->%u %s ", by->key, before->key_place.line,
             by->key_place.line, loss->key);
}

/* Returns the tree of <text> after conf_merge(), with free names in "names" and "maps". */
static const char *parse_and_merge(const char *text)
{
    struct conf_merge_rules rules = {.free_names = "names maps", .replaced = record_loss};
    FILE *out = fmemopen(shown, sizeof shown, "w");

    losses[0] = '\0';
    cr_assert(is_valid(text), "%s", error.message);
    cr_assert(conf_merge(conf, &rules, &error), "%s", error.message);
    print_value(out, conf_root(conf));
    fclose(out);
    return shown;
}

Test(conf, blocks_whose_names_differ_in_case_are_merged)
{
    cr_expect_str_eq(parse_and_merge("a {x: 1, y: 2}\nb: 3\nA {Y: 4}"), "{b=3 A={x=1 Y=4}}");
    cr_expect_str_eq(parse_and_merge("a {b {x: 1}}\nA {B {y: 2}}\naa: 1"),
                     "{A={B={x=1 y=2}} aa=1}");
    cr_expect_str_eq(parse_and_merge("l [{p {x: 1}, P {y: 2}}]"), "{l=[{P={x=1 y=2}}]}");
    cr_expect_str_eq(parse_and_merge("a: 1\nA: 2\nb: $a"), "{A=2 b=1}");
    cr_expect_str_eq(losses, "");
}

Test(conf, merging_blocks_keeps_other_uses_of_a_variable)
{
    cr_expect_str_eq(parse_and_merge("v {x: 1}\nm {a: $v, A {y: 2}}\nn {a: $v}"),
                     "{v={x=1} m={A={x=1 y=2}} n={a={x=1}}}");
}

Test(conf, free_names_are_case_sensitive)
{
    cr_expect_str_eq(parse_and_merge("names {Foo {x: 1}, foo {X: 2, x: 3}}"),
                     "{names={Foo={x=1} foo={x=3}}}");
    cr_expect_str_eq(parse_and_merge("names {A {x: 1}}\nNames {A {y: 2}, a {z: 3}}"),
                     "{Names={A={x=1 y=2} a={z=3}}}");
    cr_expect_str_eq(parse_and_merge("names {maps {x: 1, X: 2}}"), "{names={maps={X=2}}}");
}

Test(conf, entries_lost_in_a_later_block_are_reported)
{
    parse_and_merge("a {x: 1}\na {y: 1}");
    cr_expect_str_eq(losses, "a:1->2 x ");
    parse_and_merge("a {x: 1}\na {y: 1}\na {y: 2}");
    cr_expect_str_eq(losses, "a:1->3 x ");
    parse_and_merge("a {l: [{u: 1}]}\na {l: [{u: 2}]}");
    cr_expect_str_eq(losses, "a:1->2 l ");
    parse_and_merge("a {l: [{u: 1}]}\nA {l: [{u: 2}]}");
    cr_expect_str_eq(losses, "l:1->2 l ");
    parse_and_merge("b {a {x: 1}\na: 1}");
    cr_expect_str_eq(losses, "a:1->2 x ");
}

Test(conf, later_value_that_loses_nothing_is_not_reported)
{
    parse_and_merge("a {x: 1, l: [1, 2]}\na {X: 2, l: [3], y: 1}\nb: 1\nb: 2");
    cr_expect_str_eq(losses, "");
    parse_and_merge("l: [{u: 1}]\nl: [{u: 0}, {u: 1}]");
    cr_expect_str_eq(losses, "");
    parse_and_merge("a {x: 1}\nb: $a\na {y: 1}\nc: $a");
    cr_expect_str_eq(losses, "", "variables may be set again");
}

Test(conf, double_quoted_text_has_escapes_and_may_span_lines)
{
    cr_expect_str_eq(parse_value("\"a\\tb\\n\\\"c\\\\ \\x41\\x7a\nd\""), "'a\tb\n\"c\\ Az\nd'");
    cr_expect(fails_with("x: \"a\\q\"", 1, 6, "invalid escape"));
    cr_expect(fails_with("x: \"\\x4\"", 1, 5, "two hexadecimal digits"));
    cr_expect(fails_with("x: \"abc\n\n", 1, 4, "missing closing quote"));
}

Test(conf, nul_is_allowed_only_as_an_escape)
{
    cr_assert(is_valid("x: \"a\\x00b\""));
    cr_expect_eq(conf_root(conf)->first->text_len, 3);
    cr_expect_arr_eq(conf_root(conf)->first->text, "a\0b", 4);
    conf_free(conf);
    conf = conf_read_text(bytes_of("x: 1\ny: \0", 9), "test.conf", &error);
    cr_expect_null(conf);
    cr_expect_eq(error.place.line, 2);
    cr_expect_eq(error.place.column, 4);
}

Test(conf, single_quoted_text_is_raw)
{
    cr_expect_str_eq(parse_value("'a\\n\"$b'"), "'a\\n\"$b'");
    cr_expect_str_eq(parse_value("abc'"), "'abc'");
    cr_expect_not(is_valid("x: abc'd'"));
}

Test(conf, words_need_no_quotes)
{
    cr_expect_str_eq(parse_value("nats://user@a:4222,"), "'nats://user@a:4222'");
    cr_expect_str_eq(parse_value("foo.*.>"), "'foo.*.>'");
    cr_expect_str_eq(parse_value("a{b\"c"), "'a{b\"c'");
    cr_expect_str_eq(parse_value("a\\tb"), "'a\tb'");
    cr_expect(fails_with("x: ,", 1, 4, "expected a value"));
}

Test(conf, block_ends_at_a_parenthesis_on_its_own_line)
{
    cr_expect_str_eq(parse_value("(\n a ) b\n)x\n )\n)\n"), "'\n a ) b\n)x\n )\n'");
    cr_expect_str_eq(parse_value("(a\n)"), "'a\n'");
    cr_expect_str_eq(parse_value("(a\r\n)\r\n"), "'a\r\n'");
    cr_expect(fails_with("x: ( abc )\n", 1, 4, "never closed"));
}

Test(conf, booleans_are_six_words_in_any_case)
{
    cr_expect_str_eq(parse_value("[true, YES, On, false, no, OFF]"),
                     "[true true true false false false]");
    cr_expect_str_eq(parse_value("\"true\""), "'true'");
    cr_expect_str_eq(parse_value("truex"), "'truex'");
    cr_expect_str_eq(parse_value("1"), "1");
}

Test(conf, integers_take_size_suffixes)
{
    cr_expect_str_eq(parse_value("[0, -1, 2k, 2K, 2kb, 2ki, 2KiB, 3m, 3mb]"),
                     "[0 -1 2000 2000 2048 2048 2048 3000000 3145728]");
    cr_expect_str_eq(parse_value("[1g, 1gb, 1t, 1tib, 1p, 1e, 1eb, -1k]"),
                     "[1000000000 1073741824 1000000000000 1099511627776 1000000000000000 "
                     "1000000000000000000 1152921504606846976 -1000]");
    cr_expect_str_eq(parse_value("5}"), "5");
}

Test(conf, integers_that_do_not_fit_are_strings)
{
    cr_expect_str_eq(parse_value("9223372036854775807"), "9223372036854775807");
    cr_expect_str_eq(parse_value("[9223372036854775808, 99e]"), "['9223372036854775808' '99e']");
}

Test(conf, floats_need_digits_on_both_sides)
{
    cr_expect_str_eq(parse_value("[1.5, -0.25]"), "[1.5 -0.25]");
    cr_expect_str_eq(parse_value("[1., .5, -.5, 1.5k, 1.2.3]"), "['1.' '.5' '-.5' '1.5k' '1.2.3']");
}

Test(conf, words_that_only_start_like_numbers_are_strings)
{
    cr_expect_str_eq(parse_value("127.0.0.1:4222"), "'127.0.0.1:4222'");
    cr_expect_str_eq(parse_value("[30s, 300ms, 1m30s, -3s, 12kx, 1:2, 0x10, -]"),
                     "['30s' '300ms' '1m30s' '-3s' '12kx' '1:2' '0x10' '-']");
    cr_expect_str_eq(parse_value("[4e29abc, 5e7bcd-abc10, 1k2, 1-2, -x]"),
                     "['4e29abc' '5e7bcd-abc10' '1k2' '1-2' '-x']");
    cr_expect_str_eq(parse_value("2m"), "2000000", "as nats-server reads it");
}

Test(conf, dates_are_strings)
{
    cr_expect_str_eq(parse_value("2006-01-02T15:04:05Z"), "'2006-01-02T15:04:05Z'");
    cr_expect_str_eq(parse_value("[2006-01-02, 2006-13-02T15:04:05Z, 2006-02-30T15:04:05Z]"),
                     "['2006-01-02' '2006-13-02T15:04:05Z' '2006-02-30T15:04:05Z']");
}

Test(conf, byte_order_mark_is_skipped)
{
    cr_expect_str_eq(parse("\xef\xbb\xbfport: 1\nb: 2"), "{port=1 b=2}");
    cr_expect_str_eq(parse("\xef\xbb\xbf{ \"a\": 1 }"), "{a=1}");
    cr_expect_str_eq(parse("\xef\xbb\xbf"), "{}");
}

/* U+00A0, U+2003, U+3000 and U+200B. */
Test(conf, unicode_blanks_are_blanks_outside_quotes)
{
    cr_expect_str_eq(parse("\xc2\xa0 a:\xc2\xa0"
                           "1\xc2\xa0\nb\xe2\x80\x83x\n"),
                     "{a=1 b='x'}");
    cr_expect_str_eq(parse("a\xe3\x80\x80{ b: [1,\xe2\x80\x8b 2\xc2\xa0] }"), "{a={b=[1 2]}}");
    cr_expect_str_eq(parse_value("\"a\xc2\xa0"
                                 "b\" # c\xc2\xa0"),
                     "'a\xc2\xa0"
                     "b'");
    cr_expect_str_eq(parse_value("'a\xc2\xa0"
                                 "b'"),
                     "'a\xc2\xa0"
                     "b'");
    cr_expect_str_eq(parse_value("caf\xc3\xa9"), "'caf\xc3\xa9'");
    cr_expect(fails_with("\xc2\xa0"
                         "a: ,",
                         1, 6, "expected a value"));
}

Test(conf, variable_is_an_earlier_key_of_this_or_an_enclosing_map)
{
    cr_expect_str_eq(parse("a: 1\nb: $a\nc {a: 2, d: $a, e [$a, {f: $b}]}\ng: $a"),
                     "{a=1 b=1 c={a=2 d=2 e=[2 {f=1}]} g=1}");
    cr_expect_str_eq(parse("a {b: [1, 2]}\nc: $a\nd: [$c]"),
                     "{a={b=[1 2]} c={b=[1 2]} d=[{b=[1 2]}]}");
    cr_expect_str_eq(parse("a: 1\nb: $a\na: 2\nc: $a"), "{b=1 a=2 c=2}");
}

/* The message does not show the name, which may be an unquoted password. */
Test(conf, unknown_variable_is_an_error_at_its_place)
{
    unsetenv("NATTER_TEST");
    cr_expect(fails_with("a {b: 1}\nc: $b", 2, 4, "this variable"));
    cr_expect(fails_with("c: $NATTER_TEST", 1, 4, "this variable"));
    cr_expect(fails_with("a: {b: $a}", 1, 8, "this variable"));
    cr_expect(fails_with("A: 1\nb: $a", 2, 4, "this variable"));
}

/* nats-server accepts the first two, and delivers to the subject "b.{{wildcard(1)". */
Test(conf, unquoted_mapping_function_error_asks_for_quotes)
{
    cr_expect(fails_with("m { \"a.*\": b.{{wildcard(1)}} }", 1, 12, "needs quotes"));
    cr_expect(fails_with("m {\na.*: {{Wildcard(1)}}\n}", 2, 6, "needs quotes"));
    cr_expect(
        fails_with("m { a.*: [{dest: b.{{partition(3,1)}}, weight: 1}] }", 1, 18, "needs quotes"));
    cr_expect_str_eq(parse_value("\"b.{{wildcard(1)}}\""), "'b.{{wildcard(1)}}'");
    cr_expect_str_eq(parse_value("a{{b"), "'a{{b'");
}

Test(conf, quoted_mapping_function_needs_no_blank_before_it)
{
    cr_expect_str_eq(parse_value("[\"b.{{wildcard(1)}}\"]"), "['b.{{wildcard(1)}}']");
    cr_expect(fails_with("m {a:\"b.{{wildcard(1)}}\",c:d.{{wildcard(1)}}}", 1, 28, "needs quotes"));
}

Test(conf, dollar_within_a_text_is_no_variable)
{
    cr_expect_str_eq(parse_value("\"$SYS\""), "'$SYS'");
    cr_expect_str_eq(parse_value("a$HOME"), "'a$HOME'");
    cr_expect_str_eq(parse_value("\\x24HOME"), "'$HOME'");
}

Test(conf, bcrypt_2a_hash_needs_no_quotes)
{
    cr_expect_str_eq(parse_value("$2a$11$abc"), "'$2a$11$abc'");
    cr_expect_not(is_valid("x: $2b$11$abc"));
    cr_expect_neq(strstr(error.message, "put it in quotes"), NULL, "%s", error.message);
    cr_expect_eq(strstr(error.message, "abc"), NULL, "errors show no secrets");
}

Test(conf, environment_variable_is_parsed_as_a_value)
{
    setenv("NATTER_TEST", "4333", 1);
    cr_expect_str_eq(parse_value("$NATTER_TEST"), "4333");
    setenv("NATTER_TEST", "[a, \"b c\"]", 1);
    cr_expect_str_eq(parse_value("$NATTER_TEST"), "['a' 'b c']");
    setenv("NATTER_TEST", "$NATTER_TEST_2", 1);
    setenv("NATTER_TEST_2", "yes", 1);
    cr_expect_str_eq(parse_value("$NATTER_TEST"), "true");
    setenv("NATTER_TEST", "two words", 1);
    cr_expect(fails_with("x: $NATTER_TEST", 1, 4, "'NATTER_TEST': expected a single value"));
    setenv("NATTER_TEST", "$NATTER_TEST", 1);
    cr_expect(fails_with("x: $NATTER_TEST", 1, 4, "deep"));
    setenv("NATTER_TEST", " ", 1);
    cr_expect(fails_with("x: $NATTER_TEST", 1, 4, "'NATTER_TEST': it is empty"));
}

Test(conf, key_used_as_variable_is_marked)
{
    cr_assert(is_valid("a: 1\nb: 2\nport: $a"));
    cr_expect(conf_find(conf_root(conf), "a")->used_as_variable);
    cr_expect_not(conf_find(conf_root(conf), "b")->used_as_variable);
    cr_expect_eq(conf_find(conf_root(conf), "port")->place.column, 7);
}

Test(conf, values_have_their_places)
{
    const struct conf_value *b;

    cr_assert(is_valid("a: 1\n  b :  {\n c: \"x\" }"));
    b = conf_find(conf_root(conf), "b");
    cr_expect_str_eq(b->place.file, "test.conf");
    cr_expect_eq(b->key_place.line, 2);
    cr_expect_eq(b->key_place.column, 3);
    cr_expect_eq(b->place.column, 8);
    cr_expect_eq(b->first->place.line, 3);
    cr_expect_eq(b->first->place.column, 5);
}

Test(conf, nesting_is_limited)
{
    char text[400] = "x: ";

    memset(text + 3, '[', CONF_DEPTH_MAX + 1);
    cr_expect(fails_with(text, 1, 3 + CONF_DEPTH_MAX + 1, "deep"));
    memset(text + 3 + CONF_DEPTH_MAX, ']', CONF_DEPTH_MAX);
    cr_expect(is_valid(text));
}

Test(conf, number_of_values_is_limited)
{
    char text[2000];
    size_t len = (size_t)snprintf(text, sizeof text, "a0: [1, 2, 3, 4, 5, 6, 7, 8]\n");

    for (int i = 1; i < 30; i++)
        len +=
            (size_t)snprintf(text + len, sizeof text - len, "a%d: [$a%d, $a%d]\n", i, i - 1, i - 1);
    cr_expect_not(is_valid(text));
    cr_expect_not_null(strstr(error.message, "more than 1000000 values"));
}

Test(conf, copies_of_variables_count_towards_the_size)
{
    static char text[70000 + 1000 * 4];
    size_t len = (size_t)snprintf(text, sizeof text, "a: {b: x%069000d}\nlist: [", 0);

    for (int i = 0; i < 1000; i++)
        len += (size_t)snprintf(text + len, sizeof text - len, "$a,");
    text[len] = ']';
    cr_expect_not(is_valid(text));
    cr_expect_not_null(strstr(error.message, "too large; the limit is 64 MiB"));
}

Test(conf, escapes_of_json_work_in_values_and_keys)
{
    cr_expect_str_eq(parse("{\"a.\\u003e\": \"\\u00e9\\u20AC\\ud83d\\ude00\\/\\b\\f\"}"),
                     "{a.>='\u00e9\u20ac\U0001f600/\b\f'}");
    cr_expect_str_eq(parse("'a\\u003e': 'b\\u003e'"), "{a\\u003e='b\\u003e'}");
    cr_expect(fails_with("x: \"\\u00\"", 1, 5, "four hexadecimal digits"));
    cr_expect(fails_with("x: \"\\ud83d\"", 1, 5, "Unicode character"));
    cr_expect(fails_with("x: \"\\ude00\\ude00\"", 1, 5, "Unicode character"));
    cr_expect(fails_with("\"a\\u0000b\": 1", 1, 1, "NUL"));
}

Test(conf, null_is_not_a_text)
{
    cr_expect(fails_with("{\"token\": null}", 1, 11, "null is not a value"));
    cr_expect(fails_with("x: [NULL]", 1, 5, "null is not a value"));
    cr_expect_str_eq(parse_value("[\"null\", nullable]"), "['null' 'nullable']");
}

Test(conf, variable_that_would_not_be_expanded_is_refused)
{
    static const char *const texts[] = {
        "x: \"${TOKEN}\"", "x: '${TOKEN}'",  "m { x: a${TOKEN} }", "x: \"nats://u:${PASS:-a}@hub\"",
        "x: ${TOKEN}",     "\"${NAME}\": 1", "x: \"$CONF_IS_SET\""};

    setenv("CONF_IS_SET", "1", 1);
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        cr_expect_not(is_valid(texts[i]), "%s", texts[i]);
        cr_expect_not_null(strstr(error.message, "not expanded"), "%s", texts[i]);
    }
    cr_expect_str_eq(parse_value("[\"\\x24{A}\", \"$CONF_IS_SET.>\", \"$CONF_UNSET\", \"${\"]"),
                     "['${A}' '$CONF_IS_SET.>' '$CONF_UNSET' '${']");
}

Test(conf, typographic_quotes_are_refused)
{
    cr_expect(fails_with("deny: [\u201csecret.>\u201d]", 1, 8, "typographic quote"));
    cr_expect(fails_with("\u201eA\u201c: 1", 1, 1, "typographic quote"));
    cr_expect_str_eq(parse_value("\"\u2018a\""), "'\u2018a'");
}

static enum conf_duration duration_of(const char *text, int64_t *out_ns)
{
    parse_value(text);
    return conf_get_duration(conf_root(conf)->first, out_ns);
}

Test(conf, unquoted_1m_is_a_minute_in_a_duration)
{
    int64_t ns;

    cr_expect(duration_of("1m", &ns) == CONF_DURATION_WITH_UNIT && ns == 60'000'000'000);
    cr_expect(duration_of("1.5", &ns) == CONF_DURATION_SECONDS && ns == 1'500'000'000);
    cr_expect(duration_of("99999999999", &ns) == CONF_DURATION_SECONDS && ns == INT64_MAX);
    cr_expect_eq(duration_of("1M", &ns), CONF_DURATION_INVALID);
    cr_expect_eq(duration_of("2k", &ns), CONF_DURATION_INVALID);
    cr_expect_eq(duration_of("true", &ns), CONF_DURATION_INVALID);
    cr_expect_eq(duration_of("[]", &ns), CONF_DURATION_INVALID);
}

/* --- files --- */

static void write_file(const char *name, const char *text)
{
    char path[200];
    FILE *file;

    snprintf(path, sizeof path, "%s/%s", test_folder, name);
    file = fopen(path, "w");
    cr_assert_not_null(file);
    fputs(text, file);
    fclose(file);
}

static bool is_valid_file(const char *name)
{
    char path[200];

    snprintf(path, sizeof path, "%s/%s", test_folder, name);
    free_conf();
    conf = conf_read_file(path, &error);
    return conf != NULL;
}

static void make_test_folder(void)
{
    snprintf(test_folder, sizeof test_folder, "/tmp/natter-conf-XXXXXX");
    cr_assert_not_null(mkdtemp(test_folder));
    cr_assert_eq(chdir(test_folder), 0);
}

static void remove_test_folder(void)
{
    char command[100];

    free_conf();
    snprintf(command, sizeof command, "rm -r %s", test_folder);
    cr_expect_eq(system(command), 0);
}

TestSuite(conf_files, .init = make_test_folder, .fini = remove_test_folder);

static const char *parse_file(const char *name)
{
    FILE *out = fmemopen(shown, sizeof shown, "w");

    if (is_valid_file(name))
        print_value(out, conf_root(conf));
    else
        fprintf(out, "%s:%u:%u %s", strrchr(error.file_name, '/') + 1, error.place.line,
                error.place.column, error.message);
    fclose(out);
    return shown;
}

Test(conf_files, include_inserts_the_entries_of_the_file)
{
    write_file("a.conf", "x: 1\ny: 1\ninclude \"b.conf\"\ny: $z\nm { include b.conf; q: 5 }\n");
    write_file("b.conf", "x: 2\nz: 3\n");
    cr_expect_str_eq(parse_file("a.conf"), "{x=2 z=3 y=3 m={x=2 z=3 q=5}}");
}

Test(conf_files, include_path_is_relative_to_the_including_file)
{
    cr_assert_eq(system("mkdir sub"), 0);
    write_file("a.conf", "include sub/b.conf; y: 1");
    write_file("sub/b.conf", "include 'c.conf'");
    write_file("sub/c.conf", "x: 1");
    cr_expect_str_eq(parse_file("a.conf"), "{x=1 y=1}");
    write_file("a.conf", "include /sub/c.conf");
    cr_expect_str_eq(parse_file("a.conf"), "{x=1}");
}

Test(conf_files, included_file_cannot_use_variables_of_the_including_file)
{
    write_file("a.conf", "v: 1\ninclude b.conf");
    write_file("b.conf", "x: $v");
    cr_expect_str_eq(parse_file("a.conf"),
                     "b.conf:1:4 this variable is set neither above nor in the environment; if it "
                     "is a string that begins with $, put it in quotes");
}

Test(conf_files, missing_file_is_reported_at_its_include)
{
    write_file("a.conf", "x: 1\n include nowhere.conf");
    cr_expect_not(is_valid_file("a.conf"));
    cr_expect_eq(error.place.line, 2);
    cr_expect_eq(error.place.column, 10);
    cr_expect_not_null(strstr(error.message, "nowhere.conf': No such file"));
    cr_expect_not(is_valid_file("nowhere.conf"));
    cr_expect_eq(error.place.line, 0);
    cr_expect_not_null(strstr(error.message, "No such file"));
    cr_expect_not(is_valid_file("."));
    cr_expect_not_null(strstr(error.message, "Is a directory"));
}

Test(conf_files, include_needs_a_path)
{
    write_file("a.conf", "include\n");
    cr_expect_not(is_valid_file("a.conf"));
    write_file("a.conf", "include 3\n");
    cr_expect_not(is_valid_file("a.conf"));
    write_file("a.conf", "include: 3\n\"include\" 4");
    cr_expect_str_eq(parse_file("a.conf"), "{include=4}");
}

Test(conf_files, file_cannot_include_itself)
{
    write_file("a.conf", "include a.conf");
    cr_expect_not(is_valid_file("a.conf"));
    cr_expect_not_null(strstr(error.message, "deep"));
}

Test(conf_files, number_of_included_files_is_limited)
{
    for (int i = 0; i < 20; i++) {
        char name[16];
        char text[64];

        snprintf(text, sizeof text, "include a%d\ninclude a%d\n", i + 1, i + 1);
        snprintf(name, sizeof name, "a%d", i);
        write_file(name, text);
    }
    write_file("a20", "");
    cr_expect_not(is_valid_file("a0"));
    cr_expect_not_null(strstr(error.message, "more than 1000 files"));
}

Test(conf_files, size_of_all_includes_is_limited)
{
    cr_assert_eq(system("printf '#%0999999d' 0 >big; yes include big | head -999 >a.conf"), 0);
    cr_expect_not(is_valid_file("a.conf"));
    cr_expect_eq(error.place.line, 68);
    cr_expect_not_null(strstr(error.message, "too large; the limit is 64 MiB"));
}

Test(conf_files, text_without_a_name_cannot_include_files)
{
    write_file("a.conf", "x: 1");
    free_conf();
    conf = conf_read_text(bytes_of_str("include a.conf"), NULL, &error);
    cr_expect_null(conf);
    cr_expect_not_null(strstr(error.message, "not allowed here"));
}

/* --- parsing scalars --- */

static int64_t parse_duration(const char *text)
{
    int64_t ns = INT64_MIN;

    return conf_parse_duration(bytes_of_str(text), &ns) ? ns : INT64_MIN;
}

Test(conf_scalars, durations_use_gos_notation)
{
    cr_expect_eq(parse_duration("300ms"), 300000000);
    cr_expect_eq(parse_duration("1.5h"), 5400000000000);
    cr_expect_eq(parse_duration("1h15m30s"), 4530000000000);
    cr_expect_eq(parse_duration("-3s"), -3000000000);
    cr_expect_eq(parse_duration("+.5s"), 500000000);
    cr_expect_eq(parse_duration("1.s"), 1000000000);
    cr_expect_eq(parse_duration("7us"), 7000);
    cr_expect_eq(parse_duration("7µs"), 7000);
    cr_expect_eq(parse_duration("9ns"), 9);
    cr_expect_eq(parse_duration("0"), 0);
}

Test(conf_scalars, invalid_durations_are_rejected)
{
    const char *const texts[] = {"",  "1",  "s",   ".s",   "1 s",      "1d",
                                 "-", "1S", "5m3", "--1s", "9999999h", "1h9999999999999999999s"};

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        cr_expect_eq(parse_duration(texts[i]), INT64_MIN, "%s", texts[i]);
}

Test(conf_scalars, integer_must_be_the_whole_text)
{
    int64_t n = 0;

    cr_expect(conf_parse_integer(bytes_of_str("64mb"), &n));
    cr_expect_eq(n, 64 << 20);
    cr_expect_not(conf_parse_integer(bytes_of_str("64 mb"), &n));
    cr_expect_not(conf_parse_integer(bytes_of_str("k"), &n));
    cr_expect_not(conf_parse_integer(bytes_of_str(""), &n));
    cr_expect_not(conf_parse_integer(bytes_of_str("-"), &n));
}

/* --- comparing --- */

static bool are_equal(const char *a, const char *b)
{
    struct conf *left = conf_read_text(bytes_of_str(a), NULL, &error);
    struct conf *right = conf_read_text(bytes_of_str(b), NULL, &error);
    bool is_equal;

    cr_assert(left != NULL && right != NULL);
    is_equal = conf_is_equal(conf_root(left), conf_root(right));
    conf_free(left);
    conf_free(right);
    return is_equal;
}

Test(conf_equal, formatting_does_not_matter)
{
    cr_expect(are_equal("a: 1, b { c: [x, y] }", "a = 1\nb: {\n c: [x\n\"y\"] } # so"));
    cr_expect(are_equal("", ""));
    cr_expect(conf_is_equal(NULL, NULL));
}

Test(conf_equal, any_difference_in_content_matters)
{
    cr_expect_not(are_equal("a: 1", "a: 2"));
    cr_expect_not(are_equal("a: 1", "b: 1"));
    cr_expect_not(are_equal("a: 1", "a: \"1\""));
    cr_expect_not(are_equal("a: 1", "a: 1, b: 2"));
    cr_expect_not(are_equal("a { b: [1, 2] }", "a { b: [1, 3] }"));
    cr_expect_not(are_equal("a: [1]", "a: [[1]]"));
}

static void count_file(void *arg, const char *path)
{
    (void)path;
    ++*(int *)arg;
}

Test(conf_files, running_server_does_not_wait_for_a_pipe, .timeout = 300)
{
    int files = 0;

    cr_assert_eq(mkfifo("pipe.conf", 0600), 0);
    cr_expect_null(conf_read_file_again("pipe.conf", &error));
    cr_expect_not_null(strstr(error.message, "pipe.conf': it is a pipe"));
    write_file("a.conf", "x: 1\ninclude pipe.conf");
    cr_expect_null(conf_read_file_again("a.conf", &error));
    cr_expect_eq(error.place.line, 2);
    conf_list_files("a.conf", count_file, &files);
    cr_expect_eq(files, 2);
}
