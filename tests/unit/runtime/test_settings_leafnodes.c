/* The options for leaf nodes and hubs. */
#include "node/auth/auth.h"
#include "tests/unit/runtime/settings_case.h"

TestSuite(settings_leafnodes, .init = begin, .fini = settings_fixture_fini);

Test(settings_leafnodes, hub_has_a_port_and_a_user)
{
    const struct options *o = config("leafnodes { listen: \"127.0.0.1:7422\", reconnect: 3, "
                                     "authorization { user: site, password: secret } }");

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_str_eq(o->leafnode_host, "127.0.0.1");
    cr_expect_eq(o->leafnode_port, 7422);
    cr_expect_eq(o->leafnode_reconnect_ns, 3000000000);
    cr_expect_str_eq(o->leafnode_user, "site");
    cr_expect_str_eq(o->leafnode_account, "$G");
}

Test(settings_leafnodes, remotes_have_urls_and_an_account)
{
    const struct options *o =
        config("accounts { EDGE { users: [ { user: a, password: b } ] } }\n"
               "leaf { remotes: [ { url: \"nats-leaf://site:secret@hub\", account: EDGE }\n"
               "                  { urls: [ \"nats://a:1\", \"b:2\" ], compression: s2_auto } ] }");

    cr_assert_not_null(o, "%s", err_text);
    cr_assert_eq(o->leaf_remote_count, 2);
    cr_expect_str_eq(o->leaf_remotes[0].account, "EDGE");
    cr_expect_str_eq(o->leaf_remotes[0].urls.items[0].host, "hub");
    cr_expect_eq(o->leaf_remotes[0].urls.items[0].port, LEAF_PORT);
    cr_expect_str_eq(o->leaf_remotes[0].urls.items[0].password, "secret");
    cr_expect_str_eq(o->leaf_remotes[1].account, "$G");
    cr_expect_eq(o->leaf_remotes[1].urls.count, 2);
}

Test(settings_leafnodes, several_users_have_accounts)
{
    const struct options *o = config(
        "accounts { A {}, B {} }\nleafnodes { port: 7422, authorization { account: A, users: [\n"
        "{ user: a, password: x }, { user: b, pass: y, account: B } ] } }");

    cr_assert_not_null(o, "%s", err_text);
    cr_assert_eq(o->leaf_auth->user_count, 2);
    cr_expect_str_eq(o->leaf_auth->users[0].account, "A");
    cr_expect_str_eq(o->leaf_auth->users[1].account, "B");
    cr_expect_str_eq(o->leaf_auth->users[1].password, "y");
    cr_expect_null(config("leafnodes { authorization { users: [ { password: x } ] } }"));
    cr_expect_null(config("leafnodes { authorization { users: [ { user: a, account: Z } ] } }"));
    cr_expect_null(config("leafnodes { authorization { user: a, users: [ { user: b } ] } }"));
    cr_expect_null(config("leafnodes { authorization { users: [ { user: a, nkey: U } ] } }"));
}

Test(settings_leafnodes, denied_subjects_are_kept)
{
    const struct options *o = config("leafnodes { remotes: [ { url: h, deny_imports: \"a.>\", "
                                     "deny_exports: [ b, \"c.*\" ] } ] }");

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_str_eq(o->leaf_remotes[0].denied_imports, "a.> ");
    cr_expect_str_eq(o->leaf_remotes[0].denied_exports, "b c.* ");
}

Test(settings_leafnodes, system_account_can_be_connected_but_not_without_a_login)
{
    cr_expect_not_null(config("accounts { SYS {} }, system_account: SYS\n"
                              "leafnodes { remotes: [ { url: h }, { url: h, account: SYS } ] }"),
                       "%s", err_text);
    cr_expect_not_null(config("leafnodes { port: 7422, authorization { user: u, password: p, "
                              "account: \"$SYS\" } }"),
                       "%s", err_text);
    cr_expect_null(config("leafnodes { port: 7422, authorization { account: \"$SYS\" } }"));
    cr_expect_not_null(strstr(err_text, "the system account needs authentication"), "%s", err_text);
}

Test(settings_leafnodes, wrong_remotes_are_refused)
{
    static const struct {
        const char *remote;
        const char *problem;
    } cases[] = {
        {"{}", "url is missing"},
        {"7", "expected a list of { url, account }"},
        {"{ url: h, tls { ca_file: none.pem } }", "cannot read the CA file none.pem"},
        {"{ url: h, tls { timeout: never } }", "leafnodes.tls.timeout: expected a duration"},
        {"{ urls: [ \"wss://h\", h ] }", "URLs with ws:// or wss:// cannot be mixed with others"},
        {"{ url: \"ws://h/a b\" }", "in the URL's path, write a space as %20"},
        {"{ url: \"ws://h/a\\r\\nb\" }", "in the URL's path, write a space as %20"},
        {"{ url: \"ws://h/a?b\" }", "in the URL's path, write a space as %20"},
        {"{ url: \"ws://u:pass/word@h\" }", "in a user or password, write '/' as %2F"},
        {"{ url: \"leaf://h/path\" }", "remove the text after the port"},
        {"{ url: \"http://h\" }", "the URL must start with nats-leaf://, tls://, ws:// or wss://"},
        {"{ url: h, account: NONE }", "account: expected the name of an account in accounts"},
        {"{ url: h, credentials: none.creds }",
         "cannot read the file in credentials: No such file"},
        {"{ url: h, credentials: /dev/null }", "the file in credentials contains no user JWT"},
        {"{ url: h, nkey: /dev/null }", "the file in nkey contains no user seed"},
        {"{ url: h, deny_imports: \"a b\" }", "a space, which no subject"},
        {"{ url: h, deny_imports: \"a..b\" }", "expected a subject"},
        {"{ url: h, proxy { url: \"https://p\" } }", "proxy: the URL must start with http://"},
        {"{ url: h, proxy { username: a, password: b } }", "proxy: url is missing"},
        {"{ url: h, proxy { url: \"http://p\", username: a } }", "both username and password"},
        {"{ url: h, proxy { url: \"http://p\", user: a } }", "did you mean username?"},
        {"{ url: h, proxy: \"http://p\" }", "expected { url, username,"},
        {"{ url: h, first_info_timeout: soon }", "first_info_timeout: expected a duration"},
        {"{ url: h, hub: \"yes\" }", "hub: expected true or false"},
        {"{ url: h, disabled: true, acount: A }", "unknown field \"acount\""},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char text[256];

        snprintf(text, sizeof text, "leafnodes { remotes: [ %s ] }", cases[i].remote);
        cr_expect_null(config(text), "%s", text);
        cr_expect_not_null(strstr(err_text, cases[i].problem), "%s: %s", text, err_text);
    }
}

Test(settings_leafnodes, wrong_url_is_not_also_reported_as_missing)
{
    cr_expect_null(config("leafnodes { remotes: [ { url: \"http://h\" } ] }"));
    cr_expect_not_null(strstr(err_text, "the URL must start with"), "%s", err_text);
    cr_expect_null(strstr(err_text, "url is missing"), "%s", err_text);
    cr_expect_null(config("leafnodes { remotes: [ { urls: [] } ] }"));
    cr_expect_not_null(strstr(err_text, "url is missing"), "%s", err_text);
}

Test(settings_leafnodes, known_option_is_named_also_directly_after_a_comma)
{
    cr_expect_not_null(config("leafnodes { remotes: [ { url: h,ws_no_masking: true } ] }"));
    cr_expect_not_null(strstr(err_text, "ws_no_masking is ignored"), "%s", err_text);
    cr_expect_null(config("leafnodes { remotes: [ { url: h,disabled: maybe } ] }"));
    cr_expect_not_null(strstr(err_text, "disabled: expected true or false"), "%s", err_text);
}

Test(settings_leafnodes, urls_have_the_schemes_and_paths_of_nats_server)
{
    const struct options *o =
        config("leafnodes { remotes: [ { urls: [ \"leaf://a\", \"leafnode://b\", \"NATS://c\" ] }\n"
               "{ urls: [ \"ws://u:p@a:80/bus/7/\", \"ws://b/\" ] } ] }");

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_eq(o->leaf_remotes[0].urls.count, 3);
    cr_expect_str_eq(o->leaf_remotes[1].urls.items[0].path, "/bus/7");
    cr_expect_eq(o->leaf_remotes[1].urls.items[0].port, 80);
    cr_expect_null(o->leaf_remotes[1].urls.items[1].path);
}

Test(settings_leafnodes, dial_timeout_extends_the_steps_without_a_limit_of_their_own)
{
    const struct options *o =
        config("leafnodes { dial_timeout: \"5s\", remotes: [ { url: a, tls { insecure: true } }\n"
               "{ url: b, dial_timeout: \"0.5s\", first_info_timeout: \"3s\" } ] }");

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_eq(o->leaf_remotes[0].dial_timeout_ns, 5000000000);
    cr_expect_eq(o->leaf_remotes[0].proxy_timeout_ns, 10000000000);
    cr_expect_eq(o->leaf_remotes[0].tls.timeout_ns, 10000000000);
    cr_expect_eq(o->leaf_remotes[0].first_info_timeout_ns, 10000000000);
    cr_expect_eq(o->leaf_remotes[0].login_timeout_ns, 10000000000);
    cr_expect_eq(o->leaf_remotes[1].dial_timeout_ns, 500000000);
    cr_expect_eq(o->leaf_remotes[1].tls.timeout_ns, 2000000000);
    cr_expect_eq(o->leaf_remotes[1].first_info_timeout_ns, 3000000000);
    cr_expect_eq(o->leaf_remotes[1].login_timeout_ns, 3000000000);
}

Test(settings_leafnodes, disabled_remote_is_left_out_and_needs_no_files)
{
    const struct options *o =
        config("leafnodes { remotes: [ { url: a, credentials: none.creds, disabled: true }\n"
               "{ url: b, disabled: false } ] }");

    cr_assert_not_null(o, "%s", err_text);
    cr_assert_eq(o->leaf_remote_count, 1);
    cr_expect_str_eq(o->leaf_remotes[0].urls.items[0].host, "b");
}

Test(settings_leafnodes, options_of_remotes_without_effect_are_accepted_with_a_warning)
{
    static const char *const keys[] = {
        "compression",        "ws_compression", "ws_compress",          "websocket_compression",
        "websocket_compress", "ws_no_masking",  "websocket_no_masking", "jetstream_cluster_migrate",
        "js_cluster_migrate"};

    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        char text[256];

        snprintf(text, sizeof text, "leafnodes { remotes: [ { url: h, %s: true } ] }", keys[i]);
        cr_expect_not_null(config(text), "%s", err_text);
        snprintf(text, sizeof text, "%s is ignored: ", keys[i]);
        cr_expect_not_null(strstr(err_text, text), "%s", err_text);
    }
}

Test(settings_leafnodes, min_version_has_three_numbers)
{
    cr_expect_not_null(config("leafnodes { port: 7422, min_version: 2.10.0 }"), "%s", err_text);
    cr_expect_null(config("leafnodes { port: 7422, minimum_version: \"2.10\" }"));
    cr_expect_not_null(strstr(err_text, "expected three numbers"), "%s", err_text);
}

Test(settings_leafnodes, users_of_clients_log_in_unless_there_are_others)
{
    const struct options *o =
        config("authorization { user: a, password: b }\nleafnodes { port: 7422 }");

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_eq(options_leaf_auth(o), o->auth);
    o = config("authorization { user: a, password: b }\nleafnodes { port: 7422, authorization { "
               "nkey: UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4 } }");
    cr_assert_not_null(o, "%s", err_text);
    cr_expect(options_leaf_auth(o) != o->auth && auth_asks(options_leaf_auth(o)));
}

Test(settings_leafnodes, cluster_with_remotes_needs_a_name)
{
    cr_expect_null(config("cluster { port: 6222 }\nleafnodes { remotes: [ { url: h } ] }"));
    cr_expect_not_null(strstr(err_text, "set cluster.name"), "%s", err_text);
    cr_expect_not_null(
        config("cluster { port: 6222, name: c }\nleafnodes { remotes: [ { url: h } ] }"), "%s",
        err_text);
}

Test(settings_leafnodes, remotes_can_require_tls)
{
    const struct options *o =
        config("leafnodes { remotes: [ { url: \"nats://a\" }, { url: \"tls://b\" },\n"
               "{ url: c, tls { insecure: true, timeout: 7, handshake_first: true } } ] }");

    cr_assert_not_null(o, "%s", err_text);
    cr_expect(!o->leaf_remotes[0].needs_tls);
    cr_expect(o->leaf_remotes[1].needs_tls && !o->leaf_remotes[1].tls_first);
    cr_expect(o->leaf_remotes[2].needs_tls && o->leaf_remotes[2].tls_first);
    cr_expect(o->leaf_remotes[2].tls.insecure);
    cr_expect_eq(o->leaf_remotes[2].tls.timeout_ns, 7000000000);
    cr_expect_not_null(strstr(o->leaf_remotes[1].urls.items[0].host, "b"));
}

Test(settings_leafnodes, unfinished_options_are_refused)
{
    cr_expect_null(config("leafnodes { port: 7422, tls { verify_and_map: true } }"));
    cr_expect_not_null(strstr(err_text, "certificates that name the users of leaf nodes"), "%s",
                       err_text);
    cr_expect_null(config("leafnodes { port: 7422, authorization { nkey: U } }"));
}

Test(settings_leafnodes, isolation_is_set_for_the_node_or_for_a_remote)
{
    const struct options *o =
        config("leafnodes { isolate: true, remotes: [ { url: a, isolate: true }\n"
               "{ url: b, request_isolation: true } ] }");

    cr_assert_not_null(o, "%s", err_text);
    cr_expect(o->leafnode_isolate);
    cr_expect(o->leaf_remotes[0].is_isolated && !o->leaf_remotes[0].requests_isolation);
    cr_expect(!o->leaf_remotes[1].is_isolated && o->leaf_remotes[1].requests_isolation);
}
