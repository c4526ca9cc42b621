#include "cli/base/shell_command.h"
#include "cli/commands/messages/template.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

/* 2026-11-30T22:05:26.123456789Z */
static struct template_values values = {.count = 7, .wall_ns = UINT64_C(1796076326123456789)};

/* Returns the expanded text or the error; valid until the next call. */
static const char *expand(const char *text)
{
    static struct args_error result;
    struct buffer out;

    buffer_init(&out, 200);
    if (template_expand(&out, bytes_of_str(text), &values, &result))
        snprintf(result.text, sizeof result.text, "%.*s", BYTES_ARG(buffer_bytes(&out)));
    buffer_fini(&out);
    return result.text;
}

static void set_zone(const char *zone)
{
    setenv("TZ", zone, 1);
    tzset();
}

Test(template, count_has_all_names_of_nats)
{
    cr_expect_str_eq(expand("{{Count}} {{ Cnt }} {{.Count}} {{.Cnt}} {{n}}"), "7 7 7 7 7");
    cr_expect_str_eq(expand("{\"a\":{\"id\":{{Count}}}}"), "{\"a\":{\"id\":7}}");
    cr_expect_str_eq(expand("{{\"{{\"}}Count}}"), "{{Count}}");
    cr_expect_str_eq(expand(""), "");
}

Test(template, times_are_local)
{
    cr_expect_str_eq(expand("{{Unix}} {{UnixNano}}"), "1796076326 1796076326123456789");
    set_zone("UTC0");
    cr_expect_str_eq(expand("{{TimeStamp}} {{Time}}"), "2026-11-30T22:05:26Z 10:05PM");
    set_zone("EET-2");
    cr_expect_str_eq(expand("{{TimeStamp}} {{Time}}"), "2026-12-01T00:05:26+02:00 12:05AM");
    set_zone("MART9:30");
    cr_expect_str_eq(expand("{{TimeStamp}} {{Time}}"), "2026-11-30T12:35:26-09:30 12:35PM");
}

Test(template, random_has_every_length_between_its_limits)
{
    unsigned lengths = 0;

    for (int i = 0; i < 500; i++)
        lengths |= 1U << strlen(expand(i % 2 == 0 ? "{{Random 2 4}}" : "{{ Random 4 2 }}"));
    cr_expect_eq(lengths, 1U << 2 | 1U << 3 | 1U << 4);
    cr_expect_str_eq(expand("<{{Random 0 0}}>"), "<>");
    cr_expect_not_null(strstr(expand("{{Random 201 201}}"), "too long"));
}

Test(template, ids_differ)
{
    const char *two = expand("{{ID}}{{ID}}");

    cr_assert_eq(strlen(two), 44);
    cr_expect_neq(memcmp(two, two + 22, 22), 0);
    two = expand("{{UUID}}{{UUID}}");
    cr_assert_eq(strlen(two), 72);
    cr_expect(two[14] == '4' && memcmp(two, two + 36, 36) != 0);
}

Test(template, anything_else_is_an_error)
{
    static const char *const texts[] = {
        "{{count}}",      "{{}}",        "{{",    "{{Count}",    "{{Count 1}}",     "{{Random 1}}",
        "{{Random 1 x}}", "{{Request}}", "{{1}}", "{{{Count}}}", "{{Random 1 2 3}}"};

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        cr_expect_not_null(strstr(expand(texts[i]), "unknown template '{{"), "%s", texts[i]);
    cr_expect_not_null(strstr(expand("a {{Count}} {{name}} b"), "'{{name}}'; --no-templates"));
}

Test(template, a_request_is_not_expanded_again)
{
    struct bytes request = bytes_of_str("{{Count}}");

    values.request = &request;
    cr_expect_str_eq(expand("<{{Request}}|{{.Request}}>"), "<{{Count}}|{{Count}}>");
}

static void expect_success(struct shell_command *c)
{
    for (shell_command_start(c); c->is_running;)
        loop_run(LOOP_NEVER);
    cr_expect_str_empty(c->error, "%s: %s", c->command, c->error);
}

/* The output of <command> for a request with spaces and a wildcard. */
static const char *run_command(const char *command)
{
    static char text[200];
    struct shell_command c = {.subject = "a./*",
                              .payload = bytes_of_str("-x /*"),
                              .timeout_ms = 60000,
                              .output.max = sizeof text - 1};

    values.is_command = true;
    c.command = expand(command);
    expect_success(&c);
    snprintf(text, sizeof text, "%.*s", BYTES_ARG(buffer_bytes(&c.output)));
    shell_command_fini(&c);
    return text;
}

Test(template, request_is_one_word_of_a_command_in_any_quotes)
{
    cr_expect_str_eq(
        run_command("printf '<%s>' {{0}} \"it's {{1}}\" '{{.Request}}' \\'{{1}} {{2}} {{Count}}"),
        "<a><it's /*><-x /*><'/*><><7>");
    cr_expect_str_eq(run_command("echo \"$(printf '<%s>' {{Request}} \"{{Request}}\")\""),
                     "<-x /*><-x /*>\n");
    cr_expect_str_eq(run_command("echo \"`printf '<%s>' {{Request}}`\""), "<-x /*>\n");
    cr_expect_str_eq(run_command("cat <<END\n<{{Request}}>\nEND"), "<-x /*>\n");
}

/* The payload does not fit into the pipe, so the command closes that before all is written. */
Test(template, command_need_not_read_its_input)
{
    static char payload[1 << 20];
    struct shell_command c = {.command = "exec <&-; echo done",
                              .subject = "a",
                              .payload = bytes_of(payload, sizeof payload),
                              .timeout_ms = 60000,
                              .output.max = 100};

    expect_success(&c);
    shell_command_fini(&c);
}
