/* The settings of natter-lookupd. tests/unit/settings tests how settings are read in general. */
#include "lib/settings/settings_help.h"
#include "lookupd/registry/catalog/zones.h"
#include "lookupd/server/options.h"
#include "lookupd/server/settings_table.h"
#include "tests/unit/settings/operator.h"

static void begin(void)
{
    settings_fixture_init(&lookupd_program);
}

TestSuite(lookupd_settings, .init = begin, .fini = settings_fixture_fini);

Test(lookupd_settings, defaults_match_the_documentation)
{
    const struct options *o = flags(NULL);

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_eq(action, SETTINGS_RUN);
    cr_expect_not_null(strstr(err_text, "listens only on 127.0.0.1"), "%s", err_text);
    cr_expect_str_eq(o->host, "127.0.0.1");
    cr_expect_eq(o->port, 4160);
    cr_expect_eq(o->http_port, 4161);
    cr_expect_str_empty(o->cluster_name);
    cr_expect_eq(o->auth_timeout_ns, 2000000000);
    cr_expect_eq(o->ping_interval_ns, 3000000000);
    cr_expect_eq(o->ping_max, 2);
    cr_expect_eq(o->max_nodes, 4096);
    cr_expect_eq(o->max_subjects, 1000000);
    cr_expect_eq(o->max_memory_bytes, 0);
    cr_expect_eq(o->tombstone_for_ns, 60000000000);
    cr_expect_null(o->zones);
    cr_expect(o->process.logtime && !o->process.debug && !o->process.trace);
}

Test(lookupd_settings, file_sets_every_kind_of_option)
{
    const struct options *o = config(
        "listen: \"127.0.0.1:5160\"\nserver_name: l1\nping_interval: \"1s\"\nping_max: "
        "3\ncluster { name: shop, authorization { user: a, password: b, timeout: 0.5 } "
        "}\nhttp { host: \"::\", port: -1 "
        "}\nzones { \"10.0.0.0/8\": eu-a, \"fd00::/8\": \"eu-b\" }\nmax_nodes: 7, "
        "max_subjects: 1k, max_memory: 64mb, tombstone_for: \"5m\", logfile: x, debug: on\n");

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_str_eq(o->host, "127.0.0.1");
    cr_expect_eq(o->port, 5160);
    cr_expect_str_eq(o->server_name, "l1");
    cr_expect_eq(o->ping_interval_ns, 1000000000);
    cr_expect_eq(o->ping_max, 3);
    cr_expect_str_eq(o->cluster_name, "shop");
    cr_expect_str_eq(o->cluster_user, "a");
    cr_expect_str_eq(o->cluster_password, "b");
    cr_expect_eq(o->auth_timeout_ns, 500000000);
    cr_expect_str_eq(o->http_host, "::");
    cr_expect_eq(o->http_port, -1);
    cr_assert_null(o->zones->first->next->next);
    cr_expect_str_eq(o->zones->first->key, "10.0.0.0/8");
    cr_expect_str_eq(o->zones->first->next->text, "eu-b");
    cr_expect_eq(o->max_nodes, 7);
    cr_expect_eq(o->max_subjects, 1000);
    cr_expect_eq(o->max_memory_bytes, 64 << 20);
    cr_expect_eq(o->tombstone_for_ns, 300000000000);
    cr_expect_str_eq(o->process.log_file, "x");
    cr_expect(o->process.debug);
}

Test(lookupd_settings, passwords_of_nodes_can_be_in_a_file)
{
    const struct options *o;

    write_file("password", "new\nold\n");
    o = config("cluster { authorization { user: a, password_file: password } }");
    cr_assert_not_null(o, "%s", err_text);
    cr_expect_str_eq(o->cluster_password, "new\nold");
}

Test(lookupd_settings, flags_match_those_of_natter_node)
{
    const struct options *o = flags("-a", "::1", "-p", "-1", "-DV", "-T=false", "-n=l2", NULL);

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_str_eq(o->host, "::1");
    cr_expect_eq(o->port, -1);
    cr_expect(o->process.debug && o->process.trace && !o->process.logtime);
    cr_expect_str_eq(o->server_name, "l2");
    o = flags("-l", "x", "-P", "y", "--ports_file_dir=z", "--cluster_name", "shop", NULL);
    cr_assert_not_null(o, "%s", err_text);
    cr_expect_str_eq(o->process.log_file, "x");
    cr_expect_str_eq(o->process.files.pid_file, "y");
    cr_expect_str_eq(o->process.files.ports_dir, "z");
    cr_expect_str_eq(o->cluster_name, "shop");
}

Test(lookupd_settings, flags_move_and_disable_http)
{
    const struct options *o = flags("--http", ":8161", NULL);

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_str_eq(o->http_host, "127.0.0.1");
    cr_expect_eq(o->http_port, 8161);
    o = flags("--http=", NULL);
    cr_assert_not_null(o, "%s", err_text);
    cr_expect_eq(o->http_port, 0);
    cr_expect_eq(flags("-m", "-1", NULL)->http_port, -1);
}

Test(lookupd_settings, invalid_zone_is_reported_with_its_place)
{
    cr_expect_not_null(
        strstr(error_in("zones {\n  \"10.0.0.0/8\": a\n  \"10.0.0.0/33\": b\n}"), "3:3: zones: "));
    cr_expect_not_null(
        strstr(error_in("zones { \"10.1.1.1\": a, \"10.1.1.1/32\": b }"), "1:24: zones: "),
        "the same network twice");
    cr_expect_str_eq(error_in("zones: [a]"), "1:8: zones: expected a map of strings");
    cr_expect_not_null(strstr(error_in("zones { \"10.0.0.0/8\": [a] }"), "1:9: zones: "));
    cr_expect_not_null(strstr(error_in("zones { \"10.0.0.0/8\": \"a\\x00b\" }"), "1:9: zones: "));
    cr_expect_str_eq(error_in("zones { \"10.0.0.0/8\": \"a b\" }"),
                     "1:9: zones: a zone name must be 1 to 63 bytes long, without spaces");
}

Test(lookupd_settings, invalid_names_and_passwords_are_reported)
{
    cr_expect_str_eq(error_in("server_name: \"a b\""),
                     "1:14: server_name: the name must not contain spaces or control characters");
    cr_expect_str_eq(error_in("server_name: \"a\xff\""),
                     "1:14: server_name: the name must be valid UTF-8");
    cr_expect_str_eq(
        error_in("cluster { authorization { password: x } }"),
        "1:37: cluster.authorization: the password needs a user; set cluster.authorization.user");
}

Test(lookupd_settings, names_have_the_same_limits_as_on_a_node)
{
    static const char *const names[] = {"server_name", "system_account", "cluster { name"};

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const char *end = strchr(names[i], '{') == NULL ? "" : " }";
        char text[512];

        snprintf(text, sizeof text, "%s: n%0254d%s", names[i], 0, end);
        cr_expect_not_null(config(text), "%s", err_text);
        snprintf(text, sizeof text, "%s: n%0255d%s", names[i], 0, end);
        cr_expect_not_null(strstr(error_in(text), ": the name must not be longer than 255 bytes"));
    }
}

Test(lookupd_settings, blocks_that_differ_in_case_are_merged)
{
    const struct options *o = config(
        "cluster { authorization { user: u, password: p } }\nCluster { Authorization { timeout: 3 "
        "}, name: shop }\nzones { \"10.0.0.0/8\": a }\nZones { \"11.0.0.0/8\": b }, http { port: 0 "
        "}");

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_str_eq(o->cluster_password, "p");
    cr_expect_null(o->zones->first->next->next);
    cr_expect_str_eq(err_text, "");
    cr_expect_null(config("cluster { authorization { user: u, password: p } }\ncluster { name: "
                          "shop }, host: 127.0.0.1"));
    cr_expect_str_eq(err_text, "natter-lookupd: n.conf:2:1: cluster replaces the block at "
                               "n.conf:1 and drops \"authorization\" of line 1; write one block\n");
}

Test(lookupd_settings, advertised_websocket_address_needs_a_port)
{
    cr_expect_not_null(config("websocket { advertise: \"a:443\" }"), "%s", err_text);
    cr_expect_not_null(strstr(error_in("websocket { advertise: a }"), "add the port"));
}

Test(lookupd_settings, ports_and_the_cluster_need_a_restart)
{
    const struct options *o;

    cr_assert_not_null(config("host: 127.0.0.1, port: 5160, zones { \"10.0.0.0/8\": a }"));
    o = reload("host: 127.0.0.1, port: 5161, http { port: 2 }, cluster { name: x "
               "}\nzones { \"10.0.0.0/8\": b }, max_nodes: 1");
    cr_assert_not_null(o, "%s", reload_text);
    cr_expect_str_eq(reload_text,
                     "port: 5160 -> 5161 (restart)\ncluster.name: \"\" -> \"x\" (restart)\nzones: "
                     "*** -> ***\nmax_nodes: 4096 -> 1\nhttp.port: 4161 "
                     "-> 2 (restart)\n");
    cr_expect_eq(o->port, 5160);
    cr_expect_str_eq(o->zones->first->text, "b");
}

Test(lookupd_settings, http_api_has_users)
{
    const struct options *o = flags(NULL);

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_eq(o->users->count, 0);
    setenv("ADMIN_PASSWORD", "sesame", 1);
    o = config("host: 127.0.0.1, http { public_reads: true, users: [ { user: admin, password: "
               "$ADMIN_PASSWORD, role: "
               "operator } ] }");
    cr_assert_not_null(o, "%s", err_text);
    cr_expect(o->http_public_reads);
    cr_expect_str_eq(users_find_name(o->users, "admin")->password, "sesame");
    o = reload("host: 127.0.0.1, http { users: [ { user: ali, password: secret } ] }");
    cr_assert_not_null(o, "%s", reload_text);
    cr_expect_str_eq(reload_text, "http.users: *** -> ***\nhttp.public_reads: true -> false\n");
    cr_expect_null(users_find_name(o->users, "admin"));
    cr_expect_eq(users_find_name(o->users, "ali")->role, ROLE_VIEWER);
    cr_expect_str_eq(error_in("http {\n  users: [ { user: ali } ]\n}"),
                     "2:12: http.users: a user needs either a password or a token");
}

Test(lookupd_settings, options_reference_is_up_to_date)
{
    static char page[65536];
    static char written[65536];
    FILE *out = fmemopen(written, sizeof written, "w");
    FILE *file = fopen(NATTER_DOCS "/lookupd-options.md", "r");
    size_t len;

    cr_assert_not_null(file);
    len = fread(page, 1, sizeof page - 1, file);
    fclose(file);
    page[len] = '\0';
    settings_write_markdown(&lookupd_program, out);
    fclose(out);
    cr_expect(strcmp(page, written) == 0,
              "docs/reference/lookupd-options.md is stale: natter-lookupd "
              "--options-markdown > docs/reference/lookupd-options.md");
}

Test(lookupd_settings, options_have_a_valid_default_and_section)
{
    for (size_t i = 0; i < lookupd_program.option_count; i++) {
        const struct option *option = &lookupd_program.options[i];

        cr_expect_lt(option->section, lookupd_program.section_count);
        if (option->type == OPTION_INTEGER || option->type == OPTION_DURATION) {
            cr_expect(option->default_number >= option->min &&
                          option->default_number <= option->max,
                      "%s", option->name);
        }
    }
}

Test(lookupd_settings, help_shows_every_flag)
{
    cr_expect_null(flags("--help", NULL));
    cr_expect_eq(action, SETTINGS_EXIT_OK);
    for (size_t i = 0; i < lookupd_program.option_count; i++) {
        const char *list = lookupd_program.options[i].flags;
        struct bytes flag;

        while (next_word(&list, &flag)) {
            char shown[64];

            snprintf(shown, sizeof shown, "-%.*s", BYTES_ARG(flag));
            cr_expect_not_null(strstr(out_text, shown), "%s", shown);
        }
    }
}
