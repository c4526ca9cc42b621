#include "lib/nats/connect.h"

#include <criterion/criterion.h>
#include <jansson.h>
#include <stdlib.h>

static struct connect_options client;

static void init_client(void)
{
    connect_init(&client);
}

static void free_client(void)
{
    connect_fini(&client);
}

TestSuite(connect, .init = init_client, .fini = free_client);

static enum status read_json(const char *json)
{
    return connect_read(bytes_of_str(json), &client);
}

Test(connect, defaults_are_verbose_pedantic_and_echo)
{
    cr_expect(client.verbose && client.pedantic && client.echo);
    cr_expect_not(client.headers || client.no_responders || client.tls_required);
    cr_expect_eq(client.protocol, 0);
    cr_expect_null(client.name);
    cr_expect_null(client.user);
}

Test(connect, named_fields_are_changed)
{
    cr_assert_eq(read_json("{\"verbose\":false,\"pedantic\":false,\"echo\":false,\"headers\":true,"
                           "\"no_responders\":true,\"tls_required\":true,\"protocol\":1,"
                           "\"name\":\"me\",\"lang\":\"C\",\"version\":\"3.4\"}"),
                 STATUS_OK);
    cr_expect_not(client.verbose || client.pedantic || client.echo);
    cr_expect(client.headers && client.no_responders && client.tls_required);
    cr_expect_eq(client.protocol, 1);
    cr_expect_str_eq(client.name, "me");
    cr_expect_str_eq(client.lang, "C");
    cr_expect_str_eq(client.version, "3.4");
}

Test(connect, all_credentials_are_read)
{
    cr_assert_eq(read_json("{\"user\":\"u\",\"pass\":\"p\",\"auth_token\":\"t\",\"nkey\":\"k\","
                           "\"sig\":\"s\",\"jwt\":\"j\",\"account\":\"a\",\"new_account\":true}"),
                 STATUS_OK);
    cr_expect_str_eq(client.user, "u");
    cr_expect_str_eq(client.pass, "p");
    cr_expect_str_eq(client.auth_token, "t");
    cr_expect_str_eq(client.nkey, "k");
    cr_expect_str_eq(client.sig, "s");
    cr_expect_str_eq(client.jwt, "j");
    cr_expect(client.account);
    cr_expect(client.new_account);
}

Test(connect, node_sends_its_cluster)
{
    cr_expect_null(client.cluster);
    cr_assert_eq(read_json("{\"echo\":true,\"verbose\":false,\"pedantic\":false,\"user\":\"u\","
                           "\"pass\":\"p\",\"tls_required\":false,\"headers\":true,"
                           "\"name\":\"NAAA\",\"cluster\":\"c\",\"cluster_dynamic\":true,"
                           "\"lnoc\":true,\"lnocu\":true,\"gateway\":\"g\","
                           "\"import\":{\"allow\":[\"a\"]},\"export\":null}"),
                 STATUS_OK);
    cr_expect_str_eq(client.name, "NAAA");
    cr_expect_str_eq(client.cluster, "c");
    cr_expect(client.cluster_dynamic && client.headers);
    cr_expect_null(client.lang, "a node must not send it");
}

Test(connect, second_connect_keeps_other_fields)
{
    cr_assert_eq(read_json("{\"verbose\":false,\"name\":\"first\",\"user\":\"u\"}"), STATUS_OK);
    cr_assert_eq(read_json("{\"name\":\"second\",\"headers\":true}"), STATUS_OK);
    cr_expect_not(client.verbose);
    cr_expect(client.headers);
    cr_expect_str_eq(client.name, "second");
    cr_expect_str_eq(client.user, "u");
    cr_assert_eq(read_json("{\"user\":\"\"}"), STATUS_OK);
    cr_expect_null(client.user, "an empty text is NULL");
}

Test(connect, names_ignore_case_and_unknown_ones_are_skipped)
{
    cr_assert_eq(
        read_json("{\"VERBOSE\":false,\"Name\":\"me\",\"x\":{\"y\":[1,2.5,{\"z\":null}]}}"),
        STATUS_OK);
    cr_expect_not(client.verbose);
    cr_expect_str_eq(client.name, "me");
}

Test(connect, last_of_repeated_fields_counts)
{
    cr_assert_eq(read_json("{\"verbose\":false,\"verbose\":true,\"name\":\"a\",\"name\":\"b\"}"),
                 STATUS_OK);
    cr_expect(client.verbose);
    cr_expect_str_eq(client.name, "b");
    cr_assert_eq(read_json("{\"verbose\":true,\"VERBOSE\":false,\"name\":\"c\",\"NAME\":\"d\"}"),
                 STATUS_OK);
    cr_expect_not(client.verbose);
    cr_expect_str_eq(client.name, "d");
}

Test(connect, null_changes_nothing)
{
    cr_assert_eq(read_json("{\"verbose\":false,\"name\":\"me\",\"protocol\":1}"), STATUS_OK);
    cr_assert_eq(read_json("{\"verbose\":null,\"name\":null,\"protocol\":null}"), STATUS_OK);
    cr_assert_eq(read_json("null"), STATUS_OK);
    cr_assert_eq(read_json(" {} "), STATUS_OK);
    cr_expect_not(client.verbose);
    cr_expect_str_eq(client.name, "me");
    cr_expect_eq(client.protocol, 1);
}

Test(connect, escapes_are_decoded)
{
    cr_assert_eq(read_json("{\"pass\":\"a\\\"b\\u00e9\\n\"}"), STATUS_OK);
    cr_expect_str_eq(client.pass, "a\"b\xc3\xa9\n");
}

Test(connect, any_protocol_number_is_accepted)
{
    cr_assert_eq(read_json("{\"protocol\":-7}"), STATUS_OK);
    cr_expect_eq(client.protocol, -7);
    cr_assert_eq(read_json("{\"protocol\":4294967297}"), STATUS_OK);
    cr_expect_eq(client.protocol, -1);
}

Test(connect, invalid_json_or_types_change_nothing)
{
    static const char *const wrong[] = {
        "",
        "{",
        "[]",
        "1",
        "\"x\"",
        "true",
        "{}x",
        "{} {}",
        "{\"name\":\"other\",}",
        "{'name':'other'}",
        "{\"name\":\"other\",\"verbose\":\"true\"}",
        "{\"name\":\"other\",\"verbose\":1}",
        "{\"name\":\"other\",\"protocol\":\"1\"}",
        "{\"name\":\"other\",\"protocol\":1.0}",
        "{\"name\":\"other\",\"protocol\":1e0}",
        "{\"name\":\"other\",\"protocol\":99999999999999999999}",
        "{\"name\":\"other\",\"protocol\":true}",
        "{\"name\":\"other\",\"user\":1}",
        "{\"name\":\"other\",\"lang\":[]}",
        "{\"name\":\"other\",\"lang\":{}}",
        "{\"name\":\"other\",\"new_account\":\"yes\"}",
        "{\"name\":\"other\",\"pass\":\"a\\u0000b\"}",
        "{\"name\":\"other\",\"NAME\":1}",
        "{\"name\":\"other\",\"cluster\":1}",
        "{\"name\":\"other\",\"cluster_dynamic\":\"no\"}",
    };

    cr_assert_eq(read_json("{\"name\":\"me\",\"verbose\":false}"), STATUS_OK);
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        cr_expect_eq(read_json(wrong[i]), STATUS_BAD_CONNECT, "%s", wrong[i]);
        cr_assert_str_eq(client.name, "me", "%s", wrong[i]);
        cr_assert_not(client.verbose, "%s", wrong[i]);
    }
}

Test(connect, deeply_nested_json_is_rejected)
{
    static char json[100001];

    memset(json, '[', sizeof json - 1);
    cr_expect_eq(read_json(json), STATUS_BAD_CONNECT);
    memcpy(json, "{\"x\":", 5);
    cr_expect_eq(read_json(json), STATUS_BAD_CONNECT);
}

Test(connect, json_is_not_read_beyond_its_end)
{
    char *exact = malloc(2);

    memcpy(exact, "{}", 2);
    cr_expect_eq(connect_read(bytes_of(exact, 2), &client), STATUS_OK);
    free(exact);
}

Test(connect, forgetting_secrets_keeps_other_fields)
{
    cr_assert_eq(read_json("{\"user\":\"u\",\"pass\":\"p\",\"auth_token\":\"t\",\"nkey\":\"k\","
                           "\"sig\":\"s\",\"jwt\":\"j\",\"name\":\"me\"}"),
                 STATUS_OK);
    connect_forget_secrets(&client);
    cr_expect_null(client.pass);
    cr_expect_null(client.auth_token);
    cr_expect_null(client.sig);
    cr_expect_null(client.jwt);
    cr_expect_str_eq(client.user, "u");
    cr_expect_str_eq(client.nkey, "k");
    cr_expect_str_eq(client.name, "me");
}

/* ---- CONNECT of a node ---- */

static const struct route_connect node = {
    .user = "u", .pass = "p", .name = "NAAA", .cluster = "c", .cluster_dynamic = true};

static char line[1024];

static struct bytes write_line(const struct route_connect *connect)
{
    return bytes_of(line, connect_write_route(connect, line, sizeof line));
}

Test(connect, node_writes_one_line_without_client_fields)
{
    struct bytes got = write_line(&node);

    cr_expect(bytes_equal_str(got, "CONNECT {\"echo\":true,\"verbose\":false,\"pedantic\":false,"
                                   "\"user\":\"u\",\"pass\":\"p\",\"tls_required\":false,"
                                   "\"headers\":true,\"name\":\"NAAA\",\"cluster\":\"c\","
                                   "\"cluster_dynamic\":true,\"lnoc\":true,\"lnocu\":true}\r\n"),
              "%.*s", BYTES_ARG(got));
}

Test(connect, node_without_credentials_leaves_them_out)
{
    struct route_connect connect = node;
    struct bytes got;

    connect.user = connect.pass = NULL;
    connect.tls_required = true;
    connect.cluster_dynamic = false;
    got = write_line(&connect);
    cr_expect(bytes_equal_str(got, "CONNECT {\"echo\":true,\"verbose\":false,\"pedantic\":false,"
                                   "\"tls_required\":true,\"headers\":true,\"name\":\"NAAA\","
                                   "\"cluster\":\"c\",\"cluster_dynamic\":false,"
                                   "\"lnoc\":true,\"lnocu\":true}\r\n"),
              "%.*s", BYTES_ARG(got));
}

Test(connect, node_line_is_read_back_unchanged)
{
    struct route_connect connect = node;
    struct bytes got;

    connect.pass = "\"\\\r\n\xc3\xa9";
    got = write_line(&connect);
    cr_assert_gt(got.len, 10);
    cr_expect_eq(memchr(got.data, '\n', got.len), (const void *)(got.data + got.len - 1));
    cr_assert_eq(connect_read(bytes_of(got.data + 8, got.len - 10), &client), STATUS_OK);
    cr_expect_str_eq(client.user, "u");
    cr_expect_str_eq(client.pass, connect.pass);
    cr_expect_str_eq(client.name, "NAAA");
    cr_expect_str_eq(client.cluster, "c");
    cr_expect(client.cluster_dynamic && client.echo && client.headers);
    cr_expect_not(client.verbose || client.pedantic || client.tls_required);
}

Test(connect, line_that_does_not_fit_is_not_written)
{
    struct route_connect connect = node;
    size_t len = write_line(&node).len;
    char *exact = malloc(len);

    cr_expect_eq(connect_write_route(&node, exact, len), len);
    for (size_t cap = 0; cap < len; cap++)
        cr_expect_eq(connect_write_route(&node, exact, cap), 0, "%zu", cap);
    free(exact);
    connect.pass = "\xff\xfe";
    cr_expect_eq(write_line(&connect).len, 0);
}

/* ---- out of memory ---- */

static int allocations_left;

static void *failing_malloc(size_t size)
{
    return allocations_left-- > 0 ? malloc(size) : NULL;
}

/* The JSON library reports some failed allocations as a syntax error. */
Test(connect, failed_allocation_changes_nothing)
{
    enum status st = STATUS_OUT_OF_MEMORY;
    int rounds = 0;

    cr_assert_eq(read_json("{\"name\":\"me\"}"), STATUS_OK);
    while (st != STATUS_OK && rounds < 100) {
        json_set_alloc_funcs(failing_malloc, free);
        allocations_left = rounds++;
        st = read_json("{\"name\":\"other\",\"verbose\":false,\"x\":[1,\"2\",{}]}");
        json_set_alloc_funcs(malloc, free);
        cr_assert(st == STATUS_OK || st == STATUS_OUT_OF_MEMORY || st == STATUS_BAD_CONNECT);
        cr_assert(rounds > 1 || st == STATUS_OUT_OF_MEMORY);
        cr_assert_str_eq(client.name, st == STATUS_OK ? "other" : "me");
        cr_assert_eq(client.verbose, st != STATUS_OK);
    }
    cr_expect_eq(st, STATUS_OK);
    cr_expect_gt(rounds, 5);
}

Test(connect, node_line_is_written_without_memory)
{
    size_t len;

    json_set_alloc_funcs(failing_malloc, free);
    allocations_left = 0;
    len = connect_write_route(&node, line, sizeof line);
    json_set_alloc_funcs(malloc, free);
    cr_expect_gt(len, 0);
}
