/* The table of options, --help and docs/reference/options.md. */
#include "lib/settings/settings_help.h"
#include "lib/settings/settings_show.h"
#include "node/config/options.h"
#include "node/runtime/settings/settings_table.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

static const char *written_by(void (*write)(const struct settings_program *program, FILE *out))
{
    static char text[65536];
    FILE *out = fmemopen(text, sizeof text, "w");

    cr_assert_not_null(out);
    write(node_program(), out);
    fclose(out);
    return text;
}

Test(settings_table, help_shows_every_flag)
{
    const char *shown_help = written_by(settings_write_help);

    for (size_t i = 0; i < node_program()->option_count; i++) {
        const char *list = node_program()->options[i].flags;
        struct bytes flag;

        while (next_word(&list, &flag)) {
            char shown[64];

            snprintf(shown, sizeof shown, " -%.*s", BYTES_ARG(flag));
            if (strstr(shown_help, shown) == NULL)
                snprintf(shown, sizeof shown, " --%.*s", BYTES_ARG(flag));
            cr_expect_not_null(strstr(shown_help, shown), "%s", shown);
        }
    }
}

Test(settings_table, names_and_flags_are_unique)
{
    for (size_t i = 0; i < node_program()->option_count; i++) {
        struct bytes block = option_block(&node_program()->options[i]);
        const char *leaf = node_program()->options[i].name + (block.len > 0 ? block.len + 1 : 0);
        const char *lists[] = {leaf, node_program()->options[i].aliases};
        const char *flag_list = node_program()->options[i].flags;
        struct bytes inner;
        struct bytes name;

        for (size_t l = 0; l < 2; l++) {
            while (next_word(&lists[l], &name)) {
                char key[64];

                snprintf(key, sizeof key, "%.*s", BYTES_ARG(name));
                cr_expect_eq(option_by_key(node_program(), block, key), &node_program()->options[i],
                             "%s", key);
                cr_expect_null(unsupported_by_key(node_program(), block, key), "%s", key);
                cr_expect_not(block_by_key(node_program(), block, key, &inner), "%s", key);
            }
        }
        while (next_word(&flag_list, &name)) {
            cr_expect_eq(option_by_flag(node_program(), name), &node_program()->options[i]);
            cr_expect_null(command_by_flag(node_program(), name));
            cr_expect_null(unsupported_by_flag(node_program(), name));
        }
    }
}

Test(settings_table, unsupported_options_have_a_reason_or_an_alternative)
{
    for (size_t i = 0; i < node_program()->unsupported_count; i++) {
        const struct unsupported_option *unsupported = &node_program()->unsupported[i];
        const char *name = unsupported->names == NULL ? unsupported->flags : unsupported->names;

        cr_expect((unsupported->ignored == NULL) == (unsupported->feature != NULL), "%s", name);
        cr_expect((unsupported->ignored == NULL) == (unsupported->instead != NULL), "%s", name);
    }
}

Test(settings_table, blocks_follow_from_option_names)
{
    struct bytes top = bytes_of_str("");
    struct bytes cluster;
    struct bytes authorization;

    cr_assert(block_by_key(node_program(), top, "Cluster", &cluster));
    cr_assert(block_by_key(node_program(), cluster, "authorization", &authorization));
    cr_expect(bytes_equal_str(authorization, "cluster.authorization"));
    cr_expect_eq(option_by_key(node_program(), authorization, "PASS"),
                 option_by_name(node_program(), "cluster.authorization.password"));
    cr_expect_eq(option_sibling(node_program(), option_by_name(node_program(), "cluster.listen"),
                                "authorization.user"),
                 option_by_name(node_program(), "cluster.authorization.user"));
    cr_expect_not(block_by_key(node_program(), top, "authorization", &authorization),
                  "it is in cluster");
    cr_expect_not(block_by_key(node_program(), top, "cluster.authorization", &authorization));
    cr_expect_null(option_by_key(node_program(), top, "cluster.name"),
                   "a dot in a key is no way into a block");
    cr_expect_null(option_by_key(node_program(), cluster, "authorization.user"));
    cr_expect_null(unsupported_by_key(node_program(), top, "cluster.pool_size"));
    cr_expect_not_null(unsupported_by_key(node_program(), cluster, "pool_size"));
}

Test(settings_table, choice_is_shown_as_a_word)
{
    const struct option *option = option_by_name(node_program(), "queue_affinity");
    struct options options = {.queue_affinity = AFFINITY_ZONE};
    char shown[64];

    option_show(option, &options, shown, sizeof shown);
    cr_expect_str_eq(shown, "zone");
    options.queue_affinity = AFFINITY_NONE;
    option_show(option, &options, shown, sizeof shown);
    cr_expect_str_eq(shown, "none");
    option_show_expected(option, shown, sizeof shown);
    cr_expect_str_eq(shown, "none, node or zone");
}

Test(settings_table, options_reference_is_up_to_date)
{
    static char page_text[65536];
    FILE *page = fopen(NATTER_DOCS "/options.md", "r");
    size_t len;

    cr_assert_not_null(page);
    len = fread(page_text, 1, sizeof page_text - 1, page);
    fclose(page);
    page_text[len] = '\0';
    cr_expect(strcmp(page_text, written_by(settings_write_markdown)) == 0,
              "docs/reference/options.md is stale: natter-node --options-markdown > "
              "docs/reference/options.md");
}

Test(settings_table, defaults_are_within_their_range)
{
    for (size_t i = 0; i < node_program()->option_count; i++) {
        const struct option *option = &node_program()->options[i];

        if (option->type == OPTION_INTEGER || option->type == OPTION_SIZE ||
            option->type == OPTION_DURATION) {
            cr_expect(option->default_number >= option->min &&
                          option->default_number <= option->max,
                      "%s", option->name);
        }
    }
}

Test(settings_table, sizes_and_durations_are_shown_as_in_a_file)
{
    char shown[64];

    show_size(64 << 20, shown, sizeof shown);
    cr_expect_str_eq(shown, "64mb");
    show_size(1000, shown, sizeof shown);
    cr_expect_str_eq(shown, "1000");
    show_duration(5430500000000, shown, sizeof shown);
    cr_expect_str_eq(shown, "1h30m30s500ms");
    show_duration(-3000000000, shown, sizeof shown);
    cr_expect_str_eq(shown, "-3s");
    show_duration(0, shown, sizeof shown);
    cr_expect_str_eq(shown, "0s");
}
