#include "lib/nats/server_request.h"

#include <criterion/criterion.h>

static const struct event_source server = {
    .name = "east-1", .host = "0.0.0.0", .cluster = "east", .tags = "ssd az:1"};

/* --- filters ----------------------------------------------------------------------------------- */

static bool fits(const char *payload)
{
    return server_request_check(bytes_of_str(payload), &server) == SERVER_REQUEST_FITS;
}

static bool is_for_others(const char *payload)
{
    return server_request_check(bytes_of_str(payload), &server) == SERVER_REQUEST_FOR_OTHERS;
}

static bool is_invalid(const char *payload)
{
    return server_request_check(bytes_of_str(payload), &server) == SERVER_REQUEST_INVALID;
}

Test(server_request, request_without_a_filter_is_for_all_servers)
{
    cr_expect(fits(""));
    cr_expect(fits("null"));
    cr_expect(fits("{}"));
    cr_expect(fits("{\"limit\":10,\"unknown\":[1]}"));
}

Test(server_request, unset_filters_of_go_clients_match)
{
    cr_expect(fits("{\"server_name\":\"\",\"cluster\":\"\",\"host\":\"\",\"exact_match\":false,"
                   "\"tags\":null,\"domain\":\"\"}"));
    cr_expect(fits("{\"server_name\":null,\"tags\":[],\"exact_match\":true}"));
}

Test(server_request, filter_matches_part_of_a_name)
{
    cr_expect(fits("{\"server_name\":\"st-1\",\"cluster\":\"east\",\"host\":\"0.0\"}"));
    cr_expect(is_for_others("{\"server_name\":\"east-10\"}"));
    cr_expect(is_for_others("{\"cluster\":\"west\"}"));
    cr_expect(is_for_others("{\"server_name\":\"east-1\",\"host\":\"127\"}"));
}

Test(server_request, exact_match_needs_the_whole_name)
{
    cr_expect(fits("{\"server_name\":\"east-1\",\"exact_match\":true}"));
    cr_expect(is_for_others("{\"server_name\":\"east\",\"exact_match\":true}"));
}

Test(server_request, filter_requires_all_its_tags)
{
    cr_expect(fits("{\"tags\":[\"AZ:1\",\"ssd\"]}"));
    cr_expect(is_for_others("{\"tags\":[\"az:1\",\"hdd\"]}"));
    cr_expect(is_for_others("{\"tags\":[\"az\"]}"));
    cr_expect(is_for_others("{\"tags\":[7]}"));
}

Test(server_request, request_for_a_jetstream_domain_is_for_others)
{
    cr_expect(is_for_others("{\"domain\":\"hub\"}"));
}

Test(server_request, invalid_requests_are_recognized)
{
    static char much[SERVER_REQUEST_BYTES_MAX + 2];

    cr_expect(is_invalid("{"));
    cr_expect(is_invalid("[]"));
    cr_expect(is_invalid("\"text\""));
    cr_expect(is_invalid("{\"server_name\":5}"));
    cr_expect(is_invalid("{\"tags\":\"ssd\"}"));
    memset(much, ' ', sizeof much - 3);
    memcpy(much + sizeof much - 3, "{}", 3);
    cr_expect(is_invalid(much));
}

/* --- options ----------------------------------------------------------------------------------- */

static void expect_query(const char *payload, const char *expected)
{
    struct buffer query;

    buffer_init(&query, SIZE_MAX);
    cr_expect_null(server_request_put_query(bytes_of_str(payload), &query));
    buffer_put(&query, bytes_of("", 1));
    cr_expect_str_eq(buffer_bytes(&query).data, expected);
    buffer_fini(&query);
}

static const char *wrong_option(const char *payload)
{
    struct buffer query;
    const char *wrong;

    buffer_init(&query, SIZE_MAX);
    wrong = server_request_put_query(bytes_of_str(payload), &query);
    buffer_fini(&query);
    return wrong;
}

Test(server_request, options_become_the_query_of_a_page)
{
    expect_query("", "");
    expect_query("{\"auth\":true,\"subscriptions\":true,\"offset\":5,\"state\":1}",
                 "subs=%31&auth=%31&offset=%35&state=%63%6c%6f%73%65%64");
    expect_query("{\"subscriptions\":true,\"subscriptions_detail\":true}",
                 "subs=%64%65%74%61%69%6c&subs=%31");
    expect_query("{\"accounts\":[\"A\",\"B\"]}", "acc=%41+%42");
}

Test(server_request, unset_options_of_go_clients_are_left_out)
{
    expect_query("{\"auth\":false,\"sort\":\"\",\"user\":null,\"accounts\":[]}", "");
}

Test(server_request, texts_cannot_add_parameters)
{
    expect_query("{\"user\":\"a&b=c\"}", "user=%61%26%62%3d%63");
}

Test(server_request, option_with_the_wrong_type_is_named)
{
    cr_expect_str_eq(wrong_option("{\"state\":\"open\"}"), "state");
    cr_expect_str_eq(wrong_option("{\"state\":3}"), "state");
    cr_expect_str_eq(wrong_option("{\"limit\":\"5\"}"), "limit");
    cr_expect_str_eq(wrong_option("{\"auth\":1}"), "auth");
    cr_expect_str_eq(wrong_option("{\"user\":1}"), "user");
    cr_expect_str_eq(wrong_option("{\"accounts\":[1]}"), "accounts");
}

Test(server_request, number_must_not_be_negative)
{
    uint64_t cid;

    cr_expect(server_request_read_number(bytes_of_str("{\"cid\":16}"), "cid", &cid));
    cr_expect_eq(cid, 16);
    cr_expect_not(server_request_read_number(bytes_of_str(""), "cid", &cid));
    cr_expect_not(server_request_read_number(bytes_of_str("{\"cid\":\"16\"}"), "cid", &cid));
    cr_expect_not(server_request_read_number(bytes_of_str("{\"cid\":-1}"), "cid", &cid));
}

/* --- events ------------------------------------------------------------------------------------ */

Test(server_request, connections_of_another_server_are_read)
{
    struct server_connections event;

    cr_expect(server_request_read_connections(
        bytes_of_str("{\"server\":{\"id\":\"NA\"},\"acc\":\"SHOP\",\"conns\":3}"), &event));
    cr_expect_str_eq(event.server_id, "NA");
    cr_expect_str_eq(event.account, "SHOP");
    cr_expect_eq(event.connections, 3);
}

Test(server_request, too_long_name_is_rejected)
{
    struct server_connections event;

    cr_expect_not(server_request_read_connections(
        bytes_of_str("{\"acc\":\"SHOP\",\"conns\":3,\"server\":{\"id\":"
                     "\"N234567890123456789012345678901234567890123456789012345678901234\"}}"),
        &event));
}

Test(server_request, incomplete_events_are_rejected)
{
    static const char *const events[] = {
        "",
        "{\"acc\":\"SHOP\",\"conns\":3}",
        "{\"server\":{\"id\":\"NA\"},\"conns\":3}",
        "{\"server\":{\"id\":\"NA\"},\"acc\":\"SHOP\"}",
        "{\"server\":{\"id\":\"NA\"},\"acc\":\"SHOP\",\"conns\":-3}",
        "{\"server\":{\"id\":\"NA\"},\"acc\":\"SHOP\",\"conns\":\"3\"}"};

    for (size_t i = 0; i < sizeof events / sizeof events[0]; i++) {
        struct server_connections event;

        cr_expect_not(server_request_read_connections(bytes_of_str(events[i]), &event), "%s",
                      events[i]);
    }
}
