/* GET /lookup */
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>

static void close_fixture(void)
{
    ask_fini();
    fixture_close();
}

TestSuite(api_lookup, .init = fixture_open, .fini = close_fixture);

Test(api_lookup, lists_nodes_with_their_matching_subscriptions)
{
    says(server_registers("a"), "RS+ $G orders.eu q 2\r\nRS+ $G orders.eu\r\nRS+ $G others\r\n");
    server_registers("b");
    expect_answer("/lookup?subject=orders.eu", 200,
                  "{\"subject\":\"orders.eu\",\"nodes\":[{\"id\":\"a\",\"name\":\"name-a\","
                  "\"cluster\":\"shop\",\"zone\":\"\",\"state\":\"up\","
                  "\"client_urls\":[\"10.0.0.1:4222\"],"
                  "\"interest\":[{\"subject\":\"orders.eu\",\"plain\":true,"
                  "\"queues\":[{\"name\":\"q\",\"members\":2}]}],\"interest_total\":1}],"
                  "\"total\":1,\"offset\":0,\"limit\":100}");
}

Test(api_lookup, answers_404_without_subscribers)
{
    says(server_registers("a"), "RS+ $G orders.eu\r\n");
    expect_answer("/lookup?subject=orders", 404, "{\"message\":\"SUBJECT_NOT_FOUND\"}");
    expect_answer("/lookup?subject=orders.eu&cluster=farm", 404,
                  "{\"message\":\"SUBJECT_NOT_FOUND\"}");
}

Test(api_lookup, rejects_invalid_subjects)
{
    char long_subject[SUBJECTS_WORD_MAX + 2];

    memset(long_subject, 'x', sizeof long_subject);
    long_subject[sizeof long_subject - 1] = '\0';
    expect_answer("/lookup", 400, "{\"message\":\"MISSING_ARG_SUBJECT\"}");
    expect_answer("/lookup?subject=", 400, "{\"message\":\"MISSING_ARG_SUBJECT\"}");
    expect_answer("/lookup?subject=a..b", 400, "{\"message\":\"INVALID_ARG_SUBJECT\"}");
    expect_answer("/lookup?subject=a.>.b", 400, "{\"message\":\"INVALID_ARG_SUBJECT\"}");
    expect_answer("/lookup?subject=.", 400, "{\"message\":\"INVALID_ARG_SUBJECT\"}");
    expect_answer(text_of("/lookup?subject=%s", long_subject), 400,
                  "{\"message\":\"INVALID_ARG_SUBJECT\"}");
    expect_answer(text_of("/lookup?subject=%s", long_subject + 1), 404,
                  "{\"message\":\"SUBJECT_NOT_FOUND\"}");
}

Test(api_lookup, wildcards_find_overlapping_patterns)
{
    says(server_registers("a"), "RS+ $G orders.eu\r\nRS+ $G orders.*\r\nRS+ $G other\r\n");
    says(server_registers("b"), "RS+ $G *.eu\r\nRS+ $G orders.us.x\r\n");
    says(server_registers("c"), "RS+ $G >\r\n");
    expect_part("/lookup?subject=orders.eu", "total", "3");
    expect_part("/lookup?subject=orders.*", "total", "3");
    expect_part("/lookup?subject=orders.*", "nodes.0.interest",
                "[{\"subject\":\"orders.*\",\"plain\":true,\"queues\":[]},"
                "{\"subject\":\"orders.eu\",\"plain\":true,\"queues\":[]}]");
    expect_part("/lookup?subject=orders.*", "nodes.1.interest",
                "[{\"subject\":\"*.eu\",\"plain\":true,\"queues\":[]}]");
    expect_part("/lookup?subject=*.*.x", "nodes.0.id", "\"b\"");
    expect_part("/lookup?subject=*.*.x", "total", "2");
    expect_part("/lookup?subject=>", "nodes.0.interest_total", "3");
}

Test(api_lookup, other_accounts_are_left_out)
{
    says(server_registers("a"), "RS+ $G foo q 2\r\nRS+ one foo q 3\r\nRS+ one foo p 1\r\n"
                                "RS+ one foo\r\nRS+ one bar\r\nRS- one foo q\r\n");
    cr_expect_str_eq(part_of("/lookup?subject=foo", "nodes.0.interest.1"), "nothing");
    expect_part("/lookup?subject=foo", "nodes.0.interest.0.plain", "false");
    expect_part("/lookup?subject=foo", "nodes.0.interest.0.queues",
                "[{\"members\":2,\"name\":\"q\"}]");
    expect_answer("/lookup?subject=bar", 404, "{\"message\":\"SUBJECT_NOT_FOUND\"}");
}

Test(api_lookup, searches_the_requested_account)
{
    says(server_registers("a"), "RS+ $G foo\r\nRS+ one foo q 3\r\n");
    says(server_registers("b"), "RS+ one *\r\n");
    expect_part("/lookup?subject=foo&account=one", "total", "2");
    expect_part("/lookup?subject=foo&account=one", "nodes.0.interest",
                "[{\"subject\":\"foo\",\"plain\":false,\"queues\":[{\"name\":\"q\","
                "\"members\":3}]}]");
    expect_part("/lookup?subject=bar&account=one", "nodes.0.id", "\"b\"");
    expect_part("/lookup?subject=foo&account=$G", "total", "1");
    expect_part("/lookup?subject=foo&account=", "total", "1");
    expect_answer("/lookup?subject=foo&account=two", 404, "{\"message\":\"SUBJECT_NOT_FOUND\"}");
    expect_answer(text_of("/lookup?subject=foo&account=%0*d", SUBJECTS_ACCOUNT_MAX + 1, 0), 400,
                  "{\"message\":\"INVALID_ARG_ACCOUNT\"}");
}

Test(api_lookup, system_subjects_are_hidden)
{
    says(server_registers("a"), "RS+ $SYS foo\r\nRS+ $G $SYS.REQ.x\r\nRS+ one $SYS.REQ.x\r\n");
    for (size_t i = 0; i < 3; i++) {
        expect_answer(
            text_of("/lookup?subject=>&account=%s", (const char *[]){"$G", "$SYS", "one"}[i]), 404,
            "{\"message\":\"SUBJECT_NOT_FOUND\"}");
    }
}

Test(api_lookup, pages_include_draining_but_not_tombstoned_nodes)
{
    static const char *const ids[] = {"a", "b", "c", "d", "e"};

    for (size_t i = 0; i < 5; i++)
        says(server_registers(ids[i]), "RS+ $G foo\r\n");
    ask("POST /nodes/c/drain");
    ask("POST /nodes/b/tombstone");
    expect_part("/lookup?subject=foo&limit=2&offset=1", "total", "4");
    expect_part("/lookup?subject=foo&limit=2&offset=1", "nodes.0.id", "\"c\"");
    expect_part("/lookup?subject=foo&limit=2&offset=1", "nodes.0.state", "\"draining\"");
    expect_part("/lookup?subject=foo&limit=2&offset=1", "nodes.1.id", "\"d\"");
    expect_part("/lookup?subject=foo&offset=4", "nodes", "[]");
}

Test(api_lookup, lists_a_limited_number_of_subjects_but_counts_all)
{
    struct server *a = server_registers("a");

    for (int i = 0; i < 500; i++)
        says(a, "RS+ $G orders.%d\r\n", i);
    for (int i = 0; i < 500; i++)
        says(a, "RS+ $G alone q%d 1\r\n", i);
    expect_part("/lookup?subject=orders.*", "nodes.0.interest_total", "500");
    cr_expect_str_neq(part_of("/lookup?subject=orders.*", "nodes.0.interest.99"), "nothing");
    cr_expect_str_eq(part_of("/lookup?subject=orders.*", "nodes.0.interest.100"), "nothing");
    cr_expect_str_neq(part_of("/lookup?subject=alone", "nodes.0.interest.0.queues.249"), "nothing");
    cr_expect_str_eq(part_of("/lookup?subject=alone", "nodes.0.interest.0.queues.250"), "nothing");
}

Test(api_lookup, names_are_escaped)
{
    says_bytes(server_registers("a"), bytes_of_str("RS+ $G a\"b\\\xff.\x01 q\"\xfe 1\r\n"));
    expect_part("/lookup?subject=a%22b%5C%FF.%01", "nodes.0.interest.0",
                "{\"subject\":\"a\\\"b\\\\\\ufffd.\\u0001\",\"plain\":false,"
                "\"queues\":[{\"name\":\"q\\\"\\ufffd\",\"members\":1}]}");
}
