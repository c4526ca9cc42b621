/* Reading "mappings" blocks. */
#include "node/config/mappings.h"
#include "node/config/read/auth_read.h"

#include <criterion/criterion.h>
#include <stdio.h>

static char complaints[2048];

static void collect_error(void *arg, struct conf_place place, const char *text)
{
    size_t len = strlen(complaints);

    (void)arg;
    snprintf(complaints + len, sizeof complaints - len, "%s%u:%u: %s", len > 0 ? "; " : "",
             place.line, place.column, text);
}

static bool read_block(struct mappings *mappings, const struct conf *conf)
{
    struct auth_reading r = {.listener = &(struct auth_listener){.complain = collect_error},
                             .sources = &(struct auth_sources){}};

    mappings_read(&r, conf_find(conf_root(conf), "m"), &mappings);
    return r.errors == 0;
}

/* Returns the errors for "mappings <text>", or "(good)". */
static const char *read_into(struct mappings *mappings, const char *text)
{
    struct conf_error error;
    char whole[1024];
    struct conf *conf;
    bool is_good;

    snprintf(whole, sizeof whole, "m %s", text);
    conf = conf_read_text(bytes_of_str(whole), "test.conf", &error);
    cr_assert_not_null(conf, "%s", error.message);
    complaints[0] = '\0';
    is_good = read_block(mappings, conf);
    conf_free(conf);
    cr_assert_eq(is_good, complaints[0] == '\0');
    return is_good ? "(good)" : complaints;
}

static const char *errors_of(const char *text)
{
    struct mappings *mappings = mappings_new();
    const char *errors;

    cr_assert_not_null(mappings);
    errors = read_into(mappings, text);
    mappings_free(mappings);
    return errors;
}

Test(mappings_read, accepts_string_map_or_array)
{
    static const char text[] =
        "{\n"
        "  a: b\n"
        "  \"p.*\": \"p.{{partition(3,1)}}.$1\"\n"
        "  c: { DEST: d, Weight: 100 }\n"
        "  e: [ { destination: f, weight: 100% }, { dest: g, weight: \"0\" } ]\n"
        "  h: [ { destination: i, weight: +100%, cluster: \"\" } ]\n"
        "  j: []\n"
        "}";
    static const char *const becomes[][2] = {
        {"a", "b"}, {"p.foo", "p.0.foo"}, {"c", "d"}, {"e", "f"}, {"h", "i"}};
    struct mappings *mappings = mappings_new();
    char out[TRANSFORM_RESULT_MAX];

    cr_assert_str_eq(read_into(mappings, text), "(good)", "%s", complaints);
    cr_expect_eq(mappings_count(mappings), 6);
    for (size_t i = 0; i < sizeof becomes / sizeof becomes[0]; i++) {
        struct mapping_request request = {.subject = bytes_of_str(becomes[i][0])};
        struct mapped mapped = mappings_apply(mappings, &request, out);

        cr_expect_eq(mapped.outcome, MAPPING_CHANGED);
        cr_expect(bytes_equal_str(mapped.subject, becomes[i][1]), "%s", becomes[i][0]);
    }
    mappings_free(mappings);
}

Test(mappings_read, errors_have_a_position)
{
    static const char *const rows[][2] = {
        {"{ a: [{destination: b, weight: 60%},{destination: c, weight: 50%}] }",
         "1:8: Error adding mapping for \"a\" : total weight needs to be <= 100"},
        {"{ a: [{destination: b}] }", "1:9: Missing weight for mapping destination \"b\""},
        {"{ a: [{destination: b, weight: 101}] }", "1:34: weight: expected 0 to 100%"},
        {"{ a: {destination: b, weight: -1} }", "1:33: weight: expected 0 to 100%"},
        {"{ a: {destination: b, weight: 101%} }", "1:33: weight: expected 0 to 100%"},
        {"{ a: {destination: b, weight: \"x\"} }", "1:33: weight: expected 0 to 100%"},
        {"{ a: {destination: b, weight: \"\"} }", "1:33: weight: expected 0 to 100%"},
        {"{ a: {destination: b, weight: \"%\"} }", "1:33: weight: expected 0 to 100%"},
        {"{ a: {destination: b, weight: 1.5} }", "1:33: weight: expected 0 to 100%"},
        {"{ a: {destination: b, weight: []} }", "1:33: weight: expected 0 to 100%"},
        {"{ a: {destination: b, weight: 50, foo: 1} }", "1:37: unknown field \"foo\""},
        {"{ a: [{destination: b, weight: 1},{destination: b, weight: 1}] }",
         "1:8: Error adding mapping for \"a\" : duplicate entry for \"b\""},
        {"{ a: [b] }", "1:9: Expected an entry for the mapping destination"},
        {"{ a: {weight: 50} }", "1:8: Missing destination for mapping destination"},
        {"{ a: {destination: [], weight: 50} }",
         "1:22: destination: expected a string for the mapping destination, but got an array"},
        {"{ a: 5, b: {destination: 1.5, weight: 50} }", "(good)"},
        {"{ \"a..b\": c }", "1:5: Subject \"a..b\" is not a valid subject"},
        {"{ \"a b\": c }",
         "1:5: \"a\" is followed by U+0020, a space, which no subject or queue group can contain"},
        {"{ \"a.*\": \"b.$2\" }",
         "1:12: Error adding mapping for \"a.*\" : invalid mapping destination: "
         "wildcard index out of range in $2: [2]"},
        {": 5", "1:5: mappings: expected a map, but got an integer"},
        {": [ a ]", "1:5: mappings: expected a map, but got an array"},
        {"{}", "(good)"},
    };

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const char *errors = errors_of(rows[i][0]);

        cr_expect_str_eq(errors, rows[i][1], "%s: %s", rows[i][0], errors);
    }
}

Test(mappings_read, reports_all_errors)
{
    cr_expect_str_eq(errors_of("{\n a: [5]\n b: [c,\n {dest: d}]\n e: f\n g: \"h.$1\"\n}"),
                     "2:6: Expected an entry for the mapping destination; "
                     "3:6: Expected an entry for the mapping destination; "
                     "4:2: Missing weight for mapping destination \"d\"; "
                     "6:5: Error adding mapping for \"g\" : invalid mapping "
                     "destination: wildcard index out of range in $1");
}

Test(mappings_read, number_of_destinations_is_limited)
{
    static char text[16384];
    struct conf_error error;
    struct mappings *mappings = mappings_new();
    struct conf *conf;
    size_t len = (size_t)snprintf(text, sizeof text, "m { a: [ ");

    for (int i = 0; i <= MAPPINGS_DESTINATIONS_MAX; i++)
        len += (size_t)snprintf(text + len, sizeof text - len, "{dest: d%d, weight: 0}\n", i);
    snprintf(text + len, sizeof text - len, "] }");
    conf = conf_read_text(bytes_of_str(text), "test.conf", &error);
    cr_assert_not_null(conf, "%s", error.message);
    cr_expect_not(read_block(mappings, conf));
    cr_expect_str_eq(complaints, "257:1: more than 256 entries for mapping destinations");
    conf_free(conf);
    mappings_free(mappings);
}

Test(mappings_read, arguments_of_partition_are_limited)
{
    struct mappings *mappings = mappings_new();
    const char *errors = read_into(mappings, "{ \"a.*\": \"b.{{partition(2"
                                             ",1,1,1,1,1,1,1,1,1,1,1,1,1,1,1,1"
                                             ",1,1,1,1,1,1,1,1,1,1,1,1,1,1,1,1,1)}}\" }");

    cr_expect_not_null(strstr(errors, "too many arguments"), "%s", errors);
    mappings_free(mappings);
}
