#include "cli/commands/servers/top_rows.h"

#include <criterion/criterion.h>

#define SECOND UINT64_C(1000000000)

/* The growth of in_msgs a second between two answers with one row each. -1: unknown. */
static json_int_t rate_between(const char *before, const char *now, uint64_t elapsed_ns)
{
    json_t *old = json_loads(before, 0, NULL);
    json_t *rows = json_loads(now, 0, NULL);
    json_int_t rate = -1;
    const json_t *value;

    cr_assert(old != NULL && rows != NULL);
    top_rows_add_rates(rows, old, elapsed_ns);
    value = json_object_get(json_array_get(rows, 0), "in_msgs_rate");
    if (value != NULL)
        rate = json_integer_value(value);
    json_decref(old);
    json_decref(rows);
    return rate;
}

Test(top_rows, rate_is_growth_a_second)
{
    cr_expect_eq(rate_between("[{\"key\":\"a\",\"in_msgs\":100}]",
                              "[{\"key\":\"a\",\"in_msgs\":1100}]", 2 * SECOND),
                 500);
    cr_expect_eq(rate_between("[{\"key\":\"b\",\"in_msgs\":100}]",
                              "[{\"key\":\"a\",\"in_msgs\":1100}]", 2 * SECOND),
                 -1, "a new row has no rate");
    cr_expect_eq(rate_between("[{\"key\":\"a\",\"in_msgs\":100}]",
                              "[{\"key\":\"a\",\"in_msgs\":7}]", SECOND),
                 0, "the server has restarted");
}

Test(top_rows, clients_without_a_name_have_their_address)
{
    json_t *answers =
        json_loads("[{\"server\":{\"id\":\"N1\",\"name\":\"n1\"},\"data\":{\"connections\":["
                   "{\"cid\":1,\"ip\":\"10.0.0.7\",\"port\":5,\"name\":\"app\"},"
                   "{\"cid\":2,\"ip\":\"10.0.0.8\",\"port\":6}]}}]",
                   0, NULL);
    json_t *rows = top_rows_of_clients(answers);

    cr_assert_eq(json_array_size(rows), 2);
    cr_expect_str_eq(json_string_value(json_object_get(json_array_get(rows, 0), "name")), "app");
    cr_expect_str_eq(json_string_value(json_object_get(json_array_get(rows, 1), "name")),
                     "10.0.0.8:6");
    cr_expect_str_eq(json_string_value(json_object_get(json_array_get(rows, 1), "server")), "n1");
    json_decref(answers);
    json_decref(rows);
}

Test(top_rows, sum_of_servers_counts_a_message_once)
{
    json_t *rows = json_loads(
        "[{\"in_msgs\":1,\"in_msgs_rate\":5,\"in_client_msgs\":1,\"in_client_msgs_rate\":5},"
        "{\"in_msgs\":1,\"in_msgs_rate\":5,\"in_client_msgs\":0,\"out_client_msgs_rate\":9}]",
        0, NULL);
    char text[128];

    top_rows_write_rates(rows, true, text, sizeof text);
    cr_expect_str_eq(text, "5 msgs/s from clients, 9 to them");
    json_object_del(json_array_get(rows, 1), "in_client_msgs");
    top_rows_write_rates(rows, true, text, sizeof text);
    cr_expect_str_eq(text, "10 msgs/s in, 0 out, with routes");
    json_decref(rows);
}
