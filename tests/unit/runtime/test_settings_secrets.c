/* No message of natter-node about its configuration shows a password, token or key. */
#include "tests/unit/runtime/settings_case.h"
#include "tests/unit/settings/secrets.h"

TestSuite(settings_secrets, .init = begin, .fini = settings_fixture_fini);

static const char *const shown[] = {
    "tls.cert_file",
    "tls.key_file",
    "tls.ca_file",
    "cluster.tls.cert_file",
    "cluster.tls.key_file",
    "cluster.tls.ca_file",
    "websocket.tls.cert_file",
    "websocket.tls.key_file",
    "websocket.tls.ca_file",
    "redis.tls.cert_file",
    "redis.tls.key_file",
    "redis.tls.ca_file",
    "mqtt.tls.cert_file",
    "mqtt.tls.key_file",
    "mqtt.tls.ca_file",
    "leafnodes.tls.cert_file",
    "leafnodes.tls.key_file",
    "leafnodes.tls.ca_file",
    "no_auth_user",
    "redis.no_auth_user",
    "mqtt.no_auth_user",
    "system_account",
    "accounts",
    "mappings",
    "unrouted",
    "last_value",
    "cluster.permissions",
    "slow_subscribers",
    "cluster.authorization.permissions",
    NULL,
};

static const char *const patterns[] = {
    "authorization { user: u, password: % }",
    "authorization { user: u, pass: %, timeout: 3 }",
    "authorization { users: % }",
    "authorization { PASSWORD: %, users: [ { user: u, password: $PASSWORD } ] }",
    "accounts { P: %, A { users: [ { user: u, password: $P } ] } }",
    "authorization { users: [ { user: u, password: % } ] }",
    "authorization { users: [ { user: u, password: %, permissions: { publish: a } } ] }",
    "authorization { users: [ { nkey: % } ] }",
    "K: %\nauthorization { users: [ { nkey: $K }, { nkey: $K } ] }",
    "authorization { timeout: % }",
    "authorization { tokn: % }",
    "authorization { token: a }\nauthorization { timeout: 3, token: % }",
    "accounts { A { users: [ { user: u, password: % } ] } }",
    "accounts { A { users: [ { user: u, password: a }, { user: u, password: % } ] } }",
    "accounts { A { nkey: % } }",
    "cluster { authorization { user: u, password: % }, routes: [ \"nats://u:x@h:1\" ] }",
    "V: %\nauthorization { token: $V }",
    "leafnodes { authorization { users: [ { nkey: % } ] } }",
    "trusted_keys: [ a ], resolver: MEMORY, resolver_preload { A: % }, default_sentinel: a",
    "leafnodes { remotes: [ { url: % } ] }",
    "leafnodes { remotes: [ { url: h, nkey: % } ] }",
    "leafnodes { remotes: [ { url: h, credentials: % } ] }",
    NULL,
};

Test(settings_secrets, no_message_shows_a_secret)
{
    expect_secrets_hidden(shown, patterns);
}

Test(settings_secrets, options_with_secrets_are_marked)
{
    expect_secrets_marked();
}

Test(settings_secrets, reload_shows_no_secret)
{
    static const char *const texts[] = {
        "authorization { token: \"%s\" }",
        "authorization { users: [ { user: u, password: \"%s\" } ] }",
        "accounts { A { users: [ { user: u, password: \"%s\" } ] } }",
        "cluster { authorization { user: u, password: \"%s\" } }",
        "cluster { routes: [ \"nats://u:%s@h:1\" ] }",
        "cluster { routes: [ \"nats://%s@h:1\" ] }",
        "lookupd: [ \"nats://u:%s@h:1\" ]",
    };

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        char text[256];

        snprintf(text, sizeof text, texts[i], "xyzzyq");
        cr_assert_not_null(config(text), "%s", err_text);
        snprintf(text, sizeof text, texts[i], "zyqxzy");
        cr_assert_not_null(reload(text), "%s", reload_text);
        cr_expect_not_null(strstr(reload_text, " -> "), "%s", text);
        cr_expect(strstr(reload_text, "xyzzyq") == NULL && strstr(reload_text, "zyqxzy") == NULL,
                  "%s", reload_text);
        reload("authorization { token: 31415926535897932384626 }");
        cr_expect_null(strstr(reload_text, "3141"), "%s", reload_text);
    }
}
