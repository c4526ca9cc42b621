#include "lib/nats/request_info.h"

#include "lib/nats/headers.h"

#include <criterion/criterion.h>
#include <stdlib.h>

static void expect_json(const struct request_info *info, const char *expected)
{
    char *text = request_info_write(info);

    cr_expect_str_eq(text, expected);
    free(text);
}

Test(request_info, known_fields_are_written)
{
    expect_json(&(struct request_info){.account = "WEB"}, "{\"acc\":\"WEB\"}");
    expect_json(&(struct request_info){.account = "a\"b", .service = "", .name = "", .rtt_ns = 1},
                "{\"acc\":\"a\\\"b\",\"rtt\":1}");
    expect_json(
        &(struct request_info){.started_wall_ns = 1500000000,
                               .host = "::1",
                               .id = 7,
                               .account = "A",
                               .service = "B",
                               .user = "u",
                               .name = "n",
                               .lang = "c",
                               .version = "1",
                               .rtt_ns = 2,
                               .server = "s",
                               .kind = "Client",
                               .client_type = "nats"},
        "{\"start\":\"1970-01-01T00:00:01.500Z\",\"host\":\"::1\",\"id\":7,\"acc\":\"A\","
        "\"svc\":\"B\","
        "\"user\":\"u\",\"name\":\"n\",\"lang\":\"c\",\"ver\":\"1\",\"rtt\":2,\"server\":\"s\","
        "\"kind\":\"Client\",\"client_type\":\"nats\"}");
    cr_expect_null(request_info_write(&(struct request_info){.account = "\xff"}));
}

#define IS_NAMED(text) headers_may_be_named(bytes_of(text, sizeof text - 1), REQUEST_INFO_HEADER)

Test(request_info, is_always_ascii)
{
    expect_json(&(struct request_info){.user = "Jos\xc3\xa9"}, "{\"user\":\"Jos\\u00E9\"}");
}

Test(request_info, header_is_recognized_like_in_any_client)
{
    cr_expect(IS_NAMED("Nats-Request-Info: x"));
    cr_expect(IS_NAMED("nats-request-INFO:x"));
    cr_expect(IS_NAMED(" \t\0\v\x7fNats-Request-Info: x"));
    cr_expect(IS_NAMED("\xc2\xa0Nats-Request-Info\xc2\xa0: x"), "no-break spaces");
    cr_expect(IS_NAMED("Nats-Request-Info \t\0: x"));
    cr_expect(IS_NAMED("Nats-Request-Info"));
    cr_expect(IS_NAMED("Note: hello\rNats-Request-Info: x"));
    cr_expect_not(IS_NAMED("Nats-Request-Infos: x"));
    cr_expect_not(IS_NAMED("X-Nats-Request-Info: x"));
    cr_expect_not(IS_NAMED("Note: Nats-Request-Info: x"));
    cr_expect_not(IS_NAMED(": Nats-Request-Info"));
    cr_expect_not(IS_NAMED(" \r"));
    cr_expect_not(IS_NAMED(""));
}
