/* When instances are asked, and how their answers are read. */
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

TestSuite(instance, .init = fixture_open, .fini = fixture_close);

Test(instance, metadata_is_limited_but_keeps_the_port)
{
    static char json[1 << 18];
    int len = snprintf(json, sizeof json,
                       "{\"name\":\"web\",\"metadata\":{\"long\":\"%020000d\",\"o\":{},", 0);
    struct instance_profile profile;

    for (int i = 0; i < 200; i++)
        len += snprintf(json + len, sizeof json - (size_t)len, "\"k%d\":\"%0800d\",", i / 2, 0);
    snprintf(json + len, sizeof json - (size_t)len, "\"port\":\"80\"}}");
    cr_assert(instance_profile_read(bytes_of_str(json), &profile));
    snprintf(json, sizeof json, "%.*s", BYTES_ARG(profile.metadata));
    cr_expect(profile.port == 80 && profile.is_cut);
    cr_expect_eq(count_of(json, "\"long\"") + count_of(json, "\"o\""), 0);
    cr_expect_eq(count_of(json, "\"k0\""), 1);
    cr_expect_eq(count_of(json, "\"k"), 20);
    free(profile.memory);
}

Test(instance, keys_of_metadata_that_cannot_be_printed_are_left_out)
{
    const char *json = "{\"name\":\"web\",\"metadata\":{\"a\":\"1\",\"a\\u001b\":\"2\"}}";
    struct instance_profile profile;

    cr_assert(instance_profile_read(bytes_of_str(json), &profile));
    cr_expect_str_eq(text_of("%.*s", BYTES_ARG(profile.metadata)), "\"a\":\"1\"");
    free(profile.memory);
}

Test(instance, requests_are_spread_over_the_interval)
{
    struct server *a = server_registers("a");
    size_t most = 0;

    for (unsigned i = 0; i < 200; i++)
        says(a, "RS+ MANY $SRV.PING.many.%u\r\n", i);
    pass(8);
    hears(a);
    for (unsigned i = 0; i < 40; i++) {
        size_t count;

        pass(0.1);
        count = count_of(hears(a), "$SRV.STATS.");
        most = count > most ? count : most;
    }
    cr_expect(most > 0 && most < 20, "%zu", most);
}
