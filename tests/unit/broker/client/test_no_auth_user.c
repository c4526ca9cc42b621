/* Clients without credentials on a node with users: what INFO tells them, and how reloads affect them. */
#include "tests/unit/broker/auth_cases.h"

#include <criterion/criterion.h>

#define SYSTEM_USER(name) "accounts { $SYS { users: [ { user: " name ", password: x } ] } }"
#define NO_AUTH_USER(name)                                                                         \
    "authorization { users: [ { user: " name ", password: x } ] }\nno_auth_user: " name
#define VIOLATION "-ERR 'Authorization Violation'\r\n"

static void open_one_shard(void)
{
    fixture_open(1);
}

TestSuite(no_auth_user, .init = open_one_shard, .fini = fixture_close);

static bool is_asked_for_credentials(struct client *c)
{
    return strstr(heard(c), "\"auth_required\":true") != NULL;
}

/* Some clients send credentials only if INFO asks for them. */
Test(no_auth_user, auth_required_is_off_if_no_auth_user_applies)
{
    configure(SYSTEM_USER("admin"));
    cr_expect(is_asked_for_credentials(join_saying(0, NULL)));
    configure(NO_AUTH_USER("any"));
    cr_expect_not(is_asked_for_credentials(join_saying(0, NULL)));
    configure("authorization { users: [ { user: any, password: x,"
              " allowed_connection_types: [STANDARD] } ] }\nno_auth_user: any");
    cr_expect_not(is_asked_for_credentials(join_saying(0, NULL)));
    fixture.port_kind = PORT_WEBSOCKET;
    cr_expect(is_asked_for_credentials(join_saying(0, NULL)));
}

Test(no_auth_user, reload_keeps_clients_without_credentials_while_new_ones_may_connect)
{
    static const char *const reloads[] = {
        SYSTEM_USER("admin"), SYSTEM_USER("root"), NO_AUTH_USER("any"), NO_AUTH_USER("other"), "",
    };
    struct client *c = join(0);

    say(c, "SUB foo 1\r\n");
    for (size_t i = 0; i < sizeof reloads / sizeof reloads[0]; i++) {
        configure(reloads[i]);
        say(c, "PUB foo 0\r\n\r\n");
        cr_expect_str_eq(heard(c), "MSG foo 1 0\r\n\r\n", "%s", reloads[i]);
    }
    configure("authorization { users: [ { user: ali, password: x } ] }");
    cr_expect_str_eq(heard(c), VIOLATION);
}

/* A new client with these credentials would be rejected, too. */
Test(no_auth_user, reload_closes_a_client_whose_credentials_were_never_checked)
{
    struct client *c = join_as(0, "eve");

    configure(NO_AUTH_USER("any"));
    cr_expect_str_eq(heard(c), VIOLATION);
}
