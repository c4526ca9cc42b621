/* No message of natter-lookupd about its configuration shows a password. */
#include "lookupd/server/options.h"
#include "lookupd/server/settings_table.h"
#include "tests/unit/settings/secrets.h"

static void begin(void)
{
    settings_fixture_init(&lookupd_program);
}

TestSuite(lookupd_secrets, .init = begin, .fini = settings_fixture_fini);

Test(lookupd_secrets, no_message_shows_a_secret)
{
    static const char *const shown[] = {
        "tls.cert_file",        "tls.key_file",        "tls.ca_file", "cluster.tls.cert_file",
        "cluster.tls.key_file", "cluster.tls.ca_file", NULL,
    };
    static const char *const patterns[] = {
        "cluster { authorization { user: u, password: % } }",
        "cluster { authorization { user: u, pass: %, timeout: 3 } }",
        "cluster { authorization { user: u, pasword: % } }",
        "cluster { authorization: % }",
        "V: %\ncluster { authorization { user: u, password: $V } }",
        "http { users: [ { user: u, password: %, role: viewer } ] }",
        "http { users: [ { user: u, pasword: % } ] }",
        "http { users: [ { token: % } ] }",
        "http { users: [ { user: u, password: p, role: % } ] }",
        "http { users: [ % ] }",
        "V: %\nhttp { users: [ { user: u, password: $V } ] }",
        NULL,
    };

    expect_secrets_hidden(shown, patterns);
}

Test(lookupd_secrets, options_with_secrets_are_marked)
{
    expect_secrets_marked();
}

Test(lookupd_secrets, reload_shows_no_secret)
{
    cr_assert_not_null(
        config("host: 127.0.0.1, cluster { authorization { user: u, password: xyzzyq } }"));
    cr_assert_not_null(
        reload("host: 127.0.0.1, cluster { authorization { user: u, password: zyqxzy } }"));
    cr_expect_str_eq(reload_text, "cluster.authorization.password: \"***\" -> \"***\"\n");
    cr_expect_null(reload("cluster { authorization { password: 31415926535897932384626 } }"));
    cr_expect_null(strstr(reload_text, "3141"), "%s", reload_text);
}
