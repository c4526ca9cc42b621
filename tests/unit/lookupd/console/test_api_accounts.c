/* GET /accounts */
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>

static void close_fixture(void)
{
    ask_fini();
    fixture_close();
}

TestSuite(api_accounts, .init = fixture_open, .fini = close_fixture);

Test(api_accounts, listed_with_numbers_of_subjects_and_nodes)
{
    struct server *a = server_registers("a");

    expect_part("/accounts", "accounts", "[]");
    says(a, "RS+ mill b\r\nRS+ $G a\r\nRS+ mill a q 2\r\nRS+ mill _I.x\r\nRS+ $SYS x\r\n");
    says(server_registers("b"), "RS+ mill a\r\nRS+ mill a q 1\r\n");
    expect_answer("/accounts", 200,
                  "{\"accounts\":[{\"name\":\"$G\",\"subjects\":1,\"nodes\":1,\"internal_"
                  "subjects\":0,\"service_instances\":0},"
                  "{\"name\":\"mill\",\"subjects\":3,\"nodes\":2,\"internal_subjects\":1,\"service_"
                  "instances\":0}],"
                  "\"total\":2,\"offset\":0,\"limit\":100}");
    server_leaves(a);
    expect_part("/accounts", "accounts",
                "[{\"name\":\"mill\",\"nodes\":1,\"subjects\":1,\"internal_subjects\":0,\"service_"
                "instances\":0}]");
}

Test(api_accounts, can_be_limited_to_one_cluster)
{
    says(server_registers_with("a", "shop", ""), "RS+ one a\r\nRS+ two a\r\nRS+ two b\r\n");
    says(server_registers_with("b", "farm", ""), "RS+ two a\r\nRS+ zero a\r\n");
    expect_part("/accounts", "total", "3");
    expect_part("/accounts", "accounts.1",
                "{\"name\":\"two\",\"subjects\":3,\"nodes\":2,\"internal_subjects\":0,\"service_"
                "instances\":0}");
    expect_part("/accounts?cluster=shop", "total", "2");
    expect_part("/accounts?cluster=shop", "accounts.1",
                "{\"name\":\"two\",\"subjects\":2,\"nodes\":1,\"internal_subjects\":0,\"service_"
                "instances\":0}");
    expect_part("/accounts?cluster=none", "total", "0");
}

Test(api_accounts, count_instances_of_services)
{
    says(server_registers("a"),
         "RS+ mill $SRV.PING\r\nRS+ mill $SRV.PING.saw\r\nRS+ mill $SRV.PING.saw.ONE\r\n");
    expect_part("/accounts", "accounts.0.service_instances", "1");
}

Test(api_accounts, can_be_limited_to_those_that_receive_a_subject)
{
    says(server_registers("a"), "RS+ one a.*\r\nRS+ two b.>\r\n");
    expect_part("/accounts?subject=b.c", "total", "1");
    expect_part("/accounts?subject=b.c", "accounts.0.name", "\"two\"");
    expect_part("/accounts?subject=*.c", "total", "2");
    expect_part("/accounts?subject=b..", "total", "0");
}

Test(api_accounts, are_paged)
{
    struct server *a = server_registers("a");

    for (int i = 0; i < 25; i++)
        says(a, "RS+ tenant%02d a\r\n", i);
    expect_part("/accounts?limit=1&offset=24", "accounts.0.name", "\"tenant24\"");
    expect_part("/accounts?limit=1&offset=24", "total", "25");
    expect_part("/accounts?offset=25", "accounts", "[]");
}

Test(api_accounts, names_are_escaped)
{
    says_bytes(server_registers("a"), bytes_of_str("RS+ a\"\xff x\r\n"));
    expect_part("/accounts", "accounts.0.name", "\"a\\\"\\ufffd\"");
}
