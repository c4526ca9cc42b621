#include "tests/unit/broker/fixture.h"

#include <criterion/criterion.h>

static void begin(void)
{
    fixture_open(1);
}

TestSuite(broker, .init = begin, .fini = fixture_close);

Test(broker, info_has_the_fields_that_clients_need)
{
    struct client *c = join_saying(0, NULL);
    const char *info = heard(c);

    cr_expect_eq(strncmp(info, "INFO {", 6), 0);
    cr_expect_geq(count_of(info, fixture.broker.server_id), 1);
    cr_expect_eq(count_of(info, "\"proto\":1"), 1);
    cr_expect_eq(count_of(info, "\"headers\":true"), 1);
    cr_expect_eq(count_of(info, "\"client_ip\":\""), 1);
    cr_expect_eq(count_of(info, "\"ldm\""), 0);
    cr_expect_eq(count_of(info, "} \r\n"), 1);
    cr_expect_eq(strlen(fixture.broker.server_id), NKEY_TEXT_LEN);
    cr_expect_eq(fixture.broker.server_id[0], 'N');
}

Test(broker, info_announces_lame_duck_mode)
{
    atomic_store(&fixture.broker.is_lame_duck, true);
    cr_expect_eq(count_of(heard(join_saying(0, NULL)), "\"ldm\":true"), 1);
}

Test(broker, max_connections_is_enforced)
{
    fixture.options.max_connections = 2;
    atomic_store(&fixture.broker.connections, 2);
    cr_expect_not(broker_is_full(&fixture.broker, &fixture.options));
    atomic_store(&fixture.broker.connections, 3);
    cr_expect(broker_is_full(&fixture.broker, &fixture.options));
    fixture.options.max_connections = 0;
    atomic_store(&fixture.broker.connections, 1);
    cr_expect(broker_is_full(&fixture.broker, &fixture.options));
    fixture.options.max_connections = -1;
    cr_expect_not(broker_is_full(&fixture.broker, &fixture.options));
}
