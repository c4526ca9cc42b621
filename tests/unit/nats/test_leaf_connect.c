#include "lib/nats/leaf_connect.h"

#include <criterion/criterion.h>

static struct leaf_connect connect;

static enum status read_connect(const char *json)
{
    leaf_connect_fini(&connect);
    return leaf_connect_read(bytes_of_str(json), &connect);
}

static void forget(void)
{
    leaf_connect_fini(&connect);
}

TestSuite(leaf_connect, .fini = forget);

Test(leaf_connect, written_line_can_be_read)
{
    const struct leaf_connect_fields fields = {.version = "2.10.0",
                                               .server_id = "N1",
                                               .name = "edge-1",
                                               .cluster = "edge",
                                               .account = "A",
                                               .user = "u",
                                               .pass = "p"};
    char line[512];
    size_t len = leaf_connect_write(&fields, line, sizeof line);

    cr_assert(len > 10 && memcmp(line, "CONNECT {", 9) == 0 && line[len - 1] == '\n');
    cr_assert_eq(leaf_connect_read(bytes_of(line + 8, len - 10), &connect), STATUS_OK);
    cr_expect_str_eq(connect.common.name, "edge-1");
    cr_expect_str_eq(connect.common.cluster, "edge");
    cr_expect_str_eq(connect.common.pass, "p");
    cr_expect_str_eq(connect.remote_account, "A");
    cr_expect(connect.common.headers && !connect.is_hub);
    cr_expect_null(connect.common.lang, "hubs would take the node for a client");
    cr_expect_eq(leaf_connect_write(&fields, line, 40), 0);
}

Test(leaf_connect, wrong_fields_are_refused)
{
    cr_expect_eq(read_connect("{"), STATUS_BAD_CONNECT);
    cr_expect_eq(read_connect("{\"deny_pub\":\"a\"}"), STATUS_BAD_CONNECT);
    cr_expect_eq(read_connect("{\"deny_pub\":[\"a b\"]}"), STATUS_BAD_CONNECT);
    cr_expect_eq(read_connect("{\"deny_pub\":[1]}"), STATUS_BAD_CONNECT);
    cr_expect_eq(read_connect("null"), STATUS_OK);
    cr_expect_eq(read_connect("{\"deny_pub\":null,\"is_hub\":true}"), STATUS_OK);
    cr_expect(connect.is_hub);
}

Test(leaf_connect, lists_of_permissions_are_limited)
{
    static char json[4 * LEAF_PERMISSIONS_MAX + 32] = "{\"deny_pub\":[\"a\"";
    size_t len = strlen(json);

    for (int i = 1; i < LEAF_PERMISSIONS_MAX; i++, len += 4)
        memcpy(json + len, ",\"a\"", 4);
    memcpy(json + len, "]}", 3);
    cr_expect_eq(read_connect(json), STATUS_OK);
    memcpy(json + len, ",\"a\"]}", 7);
    cr_expect_eq(read_connect(json), STATUS_LINE_TOO_LONG);
}

Test(leaf_connect, permissions_are_read_without_queue_groups)
{
    struct leaf_permissions permissions = {0};

    cr_assert_eq(
        leaf_permissions_read("{\"allow\":[\"up.>\",\"x\"],\"deny\":[\"up.*.secret\",\"x q\"]}",
                              &permissions),
        STATUS_OK);
    cr_expect_str_eq(permissions.allowed, "up.> x ");
    cr_expect_str_eq(permissions.denied, "up.*.secret ");
    cr_expect_eq(leaf_permissions_read("{\"deny\":7}", &permissions), STATUS_BAD_CONNECT);
    cr_expect_str_eq(permissions.allowed, "up.> x ", "nothing changes after an error");
    cr_assert_eq(leaf_permissions_read("{\"allow\":[\"x q\"]}", &permissions), STATUS_OK);
    cr_expect_str_eq(permissions.allowed, "");
    cr_assert_eq(leaf_permissions_read(NULL, &permissions), STATUS_OK);
    cr_expect(permissions.allowed == NULL && permissions.denied == NULL);
}
