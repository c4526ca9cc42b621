/* GET /subjects */
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>
#include <stdio.h>

static void close_fixture(void)
{
    ask_fini();
    fixture_close();
}

TestSuite(api_subjects, .init = fixture_open, .fini = close_fixture);

/* The listed subjects, separated by spaces. */
static const char *list_subjects(const char *question)
{
    static char shown[1024];
    json_t *answer = ask_json(question);
    json_t *item;
    size_t i;

    shown[0] = '\0';
    json_array_foreach(json_object_get(answer, "subjects"), i, item)
    {
        size_t len = strlen(shown);

        snprintf(shown + len, sizeof shown - len, "%s%s", i > 0 ? " " : "",
                 json_string_value(json_object_get(item, "subject")));
    }
    json_decref(answer);
    return shown;
}

Test(api_subjects, listed_with_queue_groups_and_numbers_of_nodes)
{
    says(server_registers("a"), "RS+ $G orders q 2\r\nRS+ $G orders\r\nRS+ other orders q 1\r\n");
    says(server_registers("b"), "RS+ $G orders q 4\r\n");
    says(server_registers("c"), "RS+ $G orders\r\n");
    expect_answer("/subjects", 200,
                  "{\"subjects\":[{\"subject\":\"orders\",\"cluster\":\"shop\",\"nodes\":3,"
                  "\"queues\":[{\"name\":\"q\",\"members\":6,\"nodes\":2}]}],"
                  "\"total\":1,\"offset\":0,\"limit\":100}");
}

Test(api_subjects, sorted_and_removed_with_their_last_subscriber)
{
    struct server *a = server_registers("a");

    says(a, "RS+ $G b\r\nRS+ $G a.c\r\nRS+ $G a.b\r\nRS+ $G a\r\n");
    cr_expect_str_eq(list_subjects("/subjects"), "a a.b a.c b");
    says(a, "RS- $G a.b\r\nRS+ $G a.a\r\n");
    cr_expect_str_eq(list_subjects("/subjects"), "a a.a a.c b");
    server_leaves(a);
    cr_expect_str_eq(list_subjects("/subjects"), "");
}

Test(api_subjects, can_be_filtered_by_prefix)
{
    says(server_registers("a"), "RS+ $G orders.eu\r\nRS+ $G orders.us\r\nRS+ $G order\r\n"
                                "RS+ $G orders\r\nRS+ $G others\r\n");
    cr_expect_str_eq(list_subjects("/subjects?prefix=orders"), "orders orders.eu orders.us");
    cr_expect_str_eq(list_subjects("/subjects?prefix=orders."), "orders.eu orders.us");
    cr_expect_str_eq(list_subjects("/subjects?prefix=x"), "");
    expect_part("/subjects?prefix=orders&limit=1&offset=1", "total", "3");
    cr_expect_str_eq(list_subjects("/subjects?prefix=orders&limit=1&offset=1"), "orders.eu");
}

Test(api_subjects, internal_subjects_are_listed_only_on_request)
{
    says(server_registers("a"), "RS+ $G _INBOX.x.*\r\nRS+ $G $SRV.PING\r\nRS+ $G foo\r\n"
                                "RS+ $G a_b\r\n");
    cr_expect_str_eq(list_subjects("/subjects"), "a_b foo");
    expect_part("/subjects", "total", "2");
    cr_expect_str_eq(list_subjects("/subjects?prefix=_"), "_INBOX.x.*");
    cr_expect_str_eq(list_subjects("/subjects?prefix=$SRV"), "$SRV.PING");
}

/* With and without a cluster, subjects are counted in different ways. */
Test(api_subjects, pages_agree_with_and_without_a_cluster)
{
    struct server *a = server_registers("a");

    for (int i = 0; i < 10; i++)
        says(a, "RS+ $G s.%d\r\nRS+ $G $S.%d\r\nRS+ $G _I.%d\r\nRS+ $G A.%d\r\n", i, i, i, i);
    for (int i = 0; i < 10; i += 3)
        says(a, "RS- $G s.%d\r\n", i);
    for (unsigned offset = 0; offset < 19; offset++) {
        for (unsigned limit = 0; limit < 18; limit++) {
            const char *page = text_of("limit=%u&offset=%u", limit, offset);
            const char *all = text_of("%s", list_subjects(text_of("/subjects?%s", page)));

            cr_expect_str_eq(list_subjects(text_of("/subjects?cluster=shop&%s", page)), all);
            expect_part(text_of("/subjects?%s", page), "total", "16");
            expect_part(text_of("/subjects?cluster=shop&%s", page), "total", "16");
        }
    }
    expect_part("/subjects?prefix=s.&limit=1", "total", "6");
    expect_part("/subjects?prefix=$&limit=1", "total", "10");
    expect_part("/subjects?prefix=%7F", "total", "0");
    expect_part("/subjects?offset=9223372036854775807&limit=1000", "total", "16");
}

Test(api_subjects, listed_separately_for_each_cluster)
{
    says(server_registers_with("a", "shop", ""), "RS+ $G foo\r\nRS+ $G bar\r\n");
    says(server_registers_with("b", "farm", ""), "RS+ $G foo\r\n");
    cr_expect_str_eq(list_subjects("/subjects"), "bar foo foo");
    expect_part("/subjects", "subjects.1.cluster", "\"farm\"");
    expect_part("/subjects", "subjects.2.cluster", "\"shop\"");
    cr_expect_str_eq(list_subjects("/subjects?cluster=farm"), "foo");
    expect_part("/subjects?cluster=farm", "total", "1");
}

Test(api_subjects, listed_for_one_account)
{
    struct server *a = server_registers("a");

    for (int i = 0; i < 10; i++)
        says(a, "RS+ $G s.%d\r\nRS+ one s.%d\r\nRS+ one $S.%d\r\nRS+ one _I.%d\r\n", i, i, i, i);
    says(a, "RS+ one s.a\r\nRS+ One s\r\n");
    expect_part("/subjects", "total", "10");
    expect_part("/subjects?account=one", "total", "11");
    cr_expect_str_eq(list_subjects("/subjects?account=one&offset=9"), "s.9 s.a");
    cr_expect_str_eq(list_subjects("/subjects?account=one&cluster=shop&offset=9"), "s.9 s.a");
    cr_expect_str_eq(list_subjects("/subjects?account=One"), "s");
    expect_part("/subjects?account=one&prefix=$", "total", "10");
    expect_part("/subjects?account=two", "total", "0");
    cr_expect_str_eq(list_subjects("/subjects?account=two"), "");
}

Test(api_subjects, names_are_escaped)
{
    says_bytes(server_registers("a"), bytes_of_str("RS+ $G a\"\xff\x02 q\\ 1\r\n"));
    expect_part("/subjects", "subjects.0.subject", "\"a\\\"\\ufffd\\u0002\"");
    expect_part("/subjects", "subjects.0.queues.0.name", "\"q\\\\\"");
}
