/* The "authorization" and "accounts" blocks of the configuration. */

#include "lib/base/buffer.h"
#include "lib/base/clock.h"
#include "node/config/read/auth_build.h"
#include "tests/unit/config/auth_case.h"

TestSuite(auth, .fini = end);

#define KEY "UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4"

Test(auth, empty_configuration_lets_everyone_connect)
{
    cr_assert_not_null(build_auth(""));
    cr_expect_eq(auth->kind, AUTH_OPEN);
    cr_expect_not(auth_asks(auth));
    cr_expect_str_eq(auth->sole.account, "$G");
    cr_assert_not_null(build_auth("authorization { timeout: 3 }"));
    cr_expect_not(auth_asks(auth));
}

Test(auth, timeout_defaults_to_two_seconds)
{
    cr_expect_eq(build_auth("authorization { token: t }")->timeout_ns,
                 (int64_t)(2 * CLOCK_NS_PER_SEC));
    cr_expect_eq(build_auth("authorization { token: t, timeout: 0.5 }")->timeout_ns,
                 (int64_t)(CLOCK_NS_PER_SEC / 2));
    cr_expect_eq(build_auth("authorization { token: t, timeout: \"3s\" }")->timeout_ns,
                 (int64_t)(3 * CLOCK_NS_PER_SEC));
    cr_expect_eq(build_auth("authorization { token: t, timeout: 1m }")->timeout_ns,
                 (int64_t)(60 * CLOCK_NS_PER_SEC));
    cr_expect(is_refused_with("authorization { timeout: 2k }", "timeout: expected seconds"));
    cr_expect(is_refused("authorization { timeout: true }",
                         "1:26: timeout: expected seconds, up to 31536000 of them"));
}

Test(auth, authorization_has_one_token_or_one_user)
{
    cr_expect_eq(build_auth("authorization { token: t }")->kind, AUTH_TOKEN);
    cr_expect_str_eq(auth->token, "t");
    cr_expect_eq(build_auth("authorization { username: u, pass: 7 }")->kind, AUTH_USER);
    cr_expect_str_eq(auth->sole.name, "u");
    cr_expect_str_eq(auth->sole.password, "7");
    cr_expect(is_refused("authorization { password: p }",
                         "1:27: authorization: there is a password but no user; add a user"));
}

Test(auth, users_are_found_by_name_or_nkey)
{
    cr_assert_not_null(build_auth("authorization { users: [ { user: a, password: x }\n"
                                  "{ nkey: " KEY ", clients: [websocket] } ] }"),
                       "%s", complaints);
    cr_expect_eq(auth->kind, AUTH_USERS);
    cr_expect_str_eq(auth_find_user(auth, "a")->password, "x");
    cr_expect_null(auth_find_user(auth, "b"));
    cr_expect_str_eq(auth_find_nkey(auth, KEY)->nkey, KEY);
    cr_expect_eq(auth_find_nkey(auth, KEY)->connection_types, CONNECTION_WEBSOCKET);
    cr_expect(auth_has_nkeys(auth));
}

Test(auth, account_users_belong_to_their_account)
{
    cr_assert_not_null(build_auth("accounts { A { users: [ { user: a, password: x } ] }\n"
                                  "B { jetstream: off } }"),
                       "%s", complaints);
    cr_expect_str_eq(auth_find_user(auth, "a")->account, "A");
}

Test(auth, account_limits_default_to_none)
{
    cr_assert_not_null(
        build_auth("accounts { A { limits { max_conn: 3, max_subs: -1, max_pay: 1kb } }, B { } }"),
        "%s", complaints);
    cr_assert_eq(auth->account_count, 2);
    cr_expect_str_eq(auth->accounts[0].name, "A");
    cr_expect_eq(auth->accounts[0].max_connections, 3);
    cr_expect_eq(auth->accounts[0].max_subscriptions, -1);
    cr_expect_eq(auth->accounts[0].max_payload, 1024);
    cr_expect_eq(auth->accounts[1].max_connections, -1);
    cr_expect_eq(auth->accounts[1].max_payload, -1);
    cr_expect(
        is_refused("accounts { A { limits { max_conn: many } } }",
                   "1:35: max_conn: expected a number, or -1 for no limit, but got a string"));
}

Test(auth, top_level_mappings_belong_to_the_global_account)
{
    cr_assert_not_null(
        build_auth("mappings = { a: b }\n"
                   "accounts { A { mappings = { a: b, c: d }, maps = { e: f } }, B { } }"),
        "%s", complaints);
    cr_assert_eq(auth->account_count, 3);
    cr_expect_str_eq(auth->accounts[0].name, AUTH_GLOBAL_ACCOUNT);
    cr_expect_eq(mappings_count(auth->accounts[0].mappings), 1);
    cr_expect_eq(mappings_count(auth->accounts[1].mappings), 3);
    cr_expect_null(auth->accounts[2].mappings);
    cr_expect(
        is_refused("mappings = { a: [5] }", "1:18: Expected an entry for the mapping destination"));
    cr_expect(is_refused("accounts { A { mappings: [a] } }",
                         "1:26: mappings: expected a map, but got an array"));
}

Test(auth, accounts_can_be_a_list_of_names)
{
    cr_assert_not_null(build_auth("accounts: [A, B]"), "%s", complaints);
    cr_assert_eq(auth->account_count, 2);
    cr_expect_str_eq(auth->accounts[1].name, "B");
    cr_expect_not(auth_asks(auth));
}

Test(auth, invalid_account_names_are_rejected)
{
    cr_expect(is_refused("accounts { $G { } }", "1:12: \"$G\" is a reserved account"));
    cr_expect(is_refused("accounts { PING { } }", "1:12: \"PING\" is a reserved account"));
    cr_expect(is_refused("accounts { \"a b\" { } }",
                         "1:12: expected an account name of up to 255 bytes, without spaces"));
}

Test(auth, clients_need_no_credentials_if_only_the_system_account_has_users)
{
    cr_assert_not_null(build_auth("accounts { $SYS { users: [ { user: a, password: x } ] } }"),
                       "%s", complaints);
    cr_expect_eq(auth->no_auth_user, &auth->sole);
    cr_assert_not_null(build_auth("accounts { $SYS { users: [ { user: a, password: x } ] }\n"
                                  "B { users: [ { user: b, password: x } ] } }"),
                       "%s", complaints);
    cr_expect_null(auth->no_auth_user);
}

Test(auth, removing_the_last_ordinary_user_does_not_open_a_node_with_system_users)
{
#define SYSTEM_USER "$SYS { users: [ { user: a, password: x } ] }\n"
    cr_expect_null(build_auth("accounts { " SYSTEM_USER "B { users: [] } }")->no_auth_user);
    cr_expect_null(
        build_auth("accounts { " SYSTEM_USER "}, authorization { users: [] }")->no_auth_user);
    cr_expect_not_null(
        build_auth("accounts { " SYSTEM_USER "}, authorization { limits { max_connections: 9 } }")
            ->no_auth_user);
}

Test(auth, system_account_can_be_renamed_or_disabled)
{
    cr_expect_str_eq(build_auth("")->system_account, "$SYS");
    cr_expect_null(build_auth("no_system_account: true")->system_account);
    cr_expect_str_eq(build_auth("no_system_account: true, accounts: [\"$SYS\"]")->system_account,
                     "$SYS", "as nats-server has it");
    cr_expect_str_eq(
        build_auth("accounts { A { users: [ { user: a, password: x } ] } }, system_account: A")
            ->system_account,
        "A");
    cr_expect_eq(auth->no_auth_user, &auth->sole);
    cr_assert_not_null(
        build_auth("accounts { $SYS { users: [ { user: a, password: x } ] }, B {} }\n"
                   "system_account: B"));
    cr_expect_null(auth->no_auth_user);
    cr_expect_null(build_auth("system_account: B"));
    cr_expect_not_null(strstr(complaints, "system_account: account \"B\" is not defined"));
    cr_expect_null(build_auth("mappings = { a: b }, system_account: \"$G\""));
}

Test(auth, default_permissions_apply_to_users_without_permissions)
{
    cr_assert_not_null(build_auth("authorization { default_permissions { publish: foo }\n"
                                  "users: [ { user: a, password: x }\n"
                                  "{ user: b, password: x, permissions { publish: bar } } ] }\n"
                                  "accounts { A { default_permissions { publish: baz }\n"
                                  "users: [ { user: c, password: x } ] }\n"
                                  "B { users: [ { user: d, password: x } ] } }"),
                       "%s", complaints);
    cr_expect(permissions_may_publish(auth_find_user(auth, "a")->permissions, bytes_of_str("foo")));
    cr_expect(permissions_may_publish(auth_find_user(auth, "b")->permissions, bytes_of_str("bar")));
    cr_expect(permissions_may_publish(auth_find_user(auth, "c")->permissions, bytes_of_str("baz")));
    cr_expect_null(auth_find_user(auth, "d")->permissions);
}

Test(auth, default_permissions_apply_to_single_user_and_token)
{
    static const char *const who[] = {"user: a, password: x", "token: t", ""};

    for (size_t i = 0; i < 3; i++) {
        char text[256];

        snprintf(text, sizeof text, "authorization { %s\n permissions { publish { deny: foo } } }",
                 who[i]);
        cr_assert_not_null(build_auth(text), "%s", complaints);
        cr_assert_not_null(auth->sole.permissions, "%s", text);
        cr_expect_not(permissions_may_publish(auth->sole.permissions, bytes_of_str("foo")));
    }
}

Test(auth, command_line_credentials_override_the_configuration)
{
    cr_assert_not_null(build_auth("authorization { token: t }\n flag_user: u\n flag_pass: p"));
    cr_expect_eq(auth->kind, AUTH_USER);
    cr_expect_str_eq(auth->sole.name, "u");
    cr_assert_not_null(build_auth("authorization { user: u, password: p }\n flag_token: t"));
    cr_expect_eq(auth->kind, AUTH_TOKEN);
}

Test(auth, password_next_to_users_is_only_a_variable)
{
    cr_assert_not_null(
        build_auth("authorization { PASSWORD: x, users: [ { user: a, password: $PASSWORD } ] }"),
        "%s", complaints);
    cr_expect_eq(auth->kind, AUTH_USERS);
    cr_expect_str_eq(auth_find_user(auth, "a")->password, "x");
    cr_expect_not_null(build_auth("authorization { password: x }\n"
                                  "accounts { A { users: [ { user: a, password: y } ] } }"));
    cr_expect_null(
        build_auth("flag_pass: x\nauthorization { users: [ { user: a, password: y } ] }"));
}

Test(auth, accounts_block_may_define_variables)
{
    cr_assert_not_null(build_auth("accounts { P: x, R { publish: a }\n"
                                  "A { users: [ { user: a, password: $P, permissions: $R } ] } }"),
                       "%s", complaints);
    cr_expect_eq(auth->account_count, 1);
    cr_expect_str_eq(auth_find_user(auth, "a")->password, "x");
}

Test(auth, empty_token_or_user_is_rejected)
{
    cr_expect(is_refused("authorization { token: \"\" }",
                         "1:24: authorization: the token is empty; set one, or remove it to allow "
                         "all clients"));
    cr_expect(is_refused("authorization { user: \"\", password: x }",
                         "1:37: authorization: the user is empty; set one, or remove it to allow "
                         "all clients"));
    cr_expect_null(build_auth("T: \"\"\nauthorization { token: $T }"));
}

Test(auth, empty_list_of_users_admits_nobody)
{
    static const char *const closed[] = {
        "authorization { users: [] }", "accounts { A { users: [] } }",
        "authorization { confirm_subscriptions: true, users: [] }"};

    for (size_t i = 0; i < sizeof closed / sizeof closed[0]; i++) {
        const struct auth *built = build_auth(closed[i]);

        cr_assert_not_null(built);
        cr_expect(auth_asks(built) && built->no_auth_user == nullptr, "%s", closed[i]);
        cr_expect_not_null(strstr(warnings, "so nobody can connect"), "%s", closed[i]);
    }
}

Test(auth, configuration_that_lets_everybody_in_causes_a_warning)
{
    static const char *const open[] = {"authorization { }",
                                       "authorization { limits { max_connections: 9 } }"};

    for (size_t i = 0; i < sizeof open / sizeof open[0]; i++) {
        cr_assert_not_null(build_auth(open[i]));
        cr_expect_not_null(strstr(warnings, "there are no users, so anyone can connect"), "%s",
                           open[i]);
    }
    cr_assert_not_null(build_auth("authorization { user: a }"));
    cr_expect_not_null(strstr(warnings, "this user has no password"), "%s", warnings);
    cr_assert_not_null(build_auth("accounts { A { } }"));
    cr_expect_str_empty(warnings);
    cr_assert_not_null(build_auth("authorization { confirm_subscriptions: true }"));
    cr_expect_str_empty(warnings);
}

Test(auth, conflicting_credentials_are_rejected)
{
    cr_expect(is_refused("authorization { user: u, password: p, token: t }",
                         "1:46: Cannot have a user/pass and token"));
    cr_expect(is_refused("authorization { user: u, password: p, users: [] }",
                         "1:36: Can not have a single user/pass and a users array"));
    cr_expect(is_refused("authorization { token: t, users: [] }",
                         "1:24: Can not have a token and a users array"));
    cr_expect(is_refused("authorization { token: t }\n accounts { A { users: [] } }",
                         "1:24: Can not have a token and a users array"));
    cr_expect_not_null(build_auth("authorization { token: t }\n accounts { A { } }"));
}

Test(auth, user_without_a_supported_connection_type_causes_a_warning)
{
    cr_assert_not_null(build_auth("authorization { users: [\n"
                                  "{ user: a, password: x, clients: [IN_PROCESS] }\n"
                                  "{ user: b, password: x, clients: [MQTT, IN_PROCESS] }\n"
                                  "{ user: c, password: x } ] }"));
    cr_expect_str_eq(
        warnings,
        "2:1: this user cannot connect: natter-node has only the connection "
        "types STANDARD, WEBSOCKET, HTTP, REDIS, MQTT, MQTT_WS, LEAFNODE and LEAFNODE_WS\n");
}

Test(auth, invalid_users_are_rejected)
{
    cr_expect(is_refused("authorization { users: [ { user: a, password: x }\n"
                         "{ user: a, password: y } ] }",
                         "2:1: Duplicate user \"a\" detected"));
    cr_expect(is_refused("authorization { users: [ { user: a, password: x } ] }\n"
                         "accounts { A { users: [ { user: a, password: x } ] } }",
                         "2:25: Duplicate user \"a\" detected"));
    cr_expect(is_refused("authorization { users: [ { nkey: UABC } ] }",
                         "1:26: Not a valid public nkey for a user: U and 55 letters"));
    cr_expect(is_refused("authorization { users: [ { password: a } ] }",
                         "1:26: User entry requires a user"));
    cr_expect(is_refused("authorization { users: [ { user: a, password: x, bogus: 1 } ] }",
                         "1:50: unknown field \"bogus\""));
    cr_expect(is_refused("authorization { users: [ { user: a, password: x, clients: [PIGEON] } ] }",
                         "1:60: unknown connection type"));
    cr_expect(is_refused("no_auth_user: a",
                         "0:0: no_auth_user: no list of users has a user named \"a\""));
}

Test(auth, truncated_hash_is_rejected)
{
    static const char *const texts[] = {
        "authorization { user: a, password: \"$2b$11$...\" }",
        "authorization { token: \"$2b$11$zVHmKQtGGQob.b/Nc7l9NO\" }",
        "authorization { users: [ { user: a, password: \"$2b$11$zVHmKQtGGQob.b/Nc7l9NO\" } ] }"};

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        cr_expect_null(build_auth(texts[i]), "%s", texts[i]);
        cr_expect_not_null(strstr(complaints, "damaged bcrypt hash"), "%s", complaints);
    }
    cr_expect_not_null(build_auth("authorization { token: \"$2b$eleven\" }"), "not a hash");
}

Test(auth, error_messages_do_not_contain_passwords)
{
    cr_expect_null(build_auth("authorization { users: [ { user: a, password: [sesame] } ] }"));
    cr_expect_null(strstr(complaints, "sesame"));
    cr_expect_null(build_auth("authorization { user: a, password: \"ses\\x00ame\" }"));
    cr_expect_null(strstr(complaints, "ame"));
}

/* --- reload */

static struct conf *before_conf;
static struct auth *before_auth;

/* Returns what the user <name> of configuration <before> becomes after a reload with <after>. */
static const struct user *find_after_reload(const char *before, const char *name, const char *after)
{
    const struct user *user;

    cr_assert_not_null(build_auth(before));
    before_auth = auth;
    before_conf = conf;
    auth = NULL;
    conf = NULL;
    user = before_auth->kind == AUTH_USERS ? auth_find_user(before_auth, name) : &before_auth->sole;
    cr_assert_not_null(build_auth(after));
    user = auth_find_again(auth, user);
    auth_free(before_auth);
    conf_free(before_conf);
    return user;
}

#define USERS(list) "authorization { users: [ " list " ] }"

Test(auth, reload_keeps_users_whose_credentials_are_unchanged)
{
    const char *before = USERS("{ user: a, password: x }");

    cr_expect_not_null(find_after_reload(
        before, "a", USERS("{ user: b, password: x }\n{ user: a, password: x }")));
    cr_expect_null(find_after_reload(before, "a", USERS("{ user: a, password: y }")));
    cr_expect_null(find_after_reload(before, "a", USERS("{ user: b, password: x }")));
    cr_expect_null(find_after_reload(before, "a", "authorization { token: x }"));
    cr_expect_not_null(find_after_reload(before, "a", ""), "no credentials needed any more");
    cr_expect_null(find_after_reload("", "", before), "has not authenticated yet");
    cr_expect_not_null(
        find_after_reload("authorization { token: x }", "", "authorization { token: x }"));
    cr_expect_null(
        find_after_reload("authorization { token: x }", "", "authorization { token: y }"));
}

/* --- mistakes that must not leave the node open */

#define USER(fields) "authorization { users: [ { " fields " } ] }"

Test(auth, block_of_the_wrong_type_is_an_error)
{
    cr_expect(is_refused_with("authorization: secret", "authorization: expected a map"));
    cr_expect(is_refused_with("authorization { users { user: a } }", "users: expected an array"));
    cr_expect(is_refused_with("authorization { users: [a] }", "expected a map for each user"));
    cr_expect(is_refused_with("accounts: A", "accounts: expected a map"));
    cr_expect(is_refused_with("accounts { A: 5 }", "A: expected a map"));
    cr_expect(is_refused_with("accounts { A { limits: 5 } }", "limits: expected a map"));
}

Test(auth, misspelled_field_is_an_error)
{
    cr_expect(is_refused_with("authorization { tokn: t }", "unknown field \"tokn\""));
    cr_expect(is_refused_with("accounts { A { usrs: [] } }", "unknown field \"usrs\""));
}

#define ISSUER "issuer: AD6TMW24VXHX7VZCTRG2SYLHBLHOO6ONJ2XV5SKIVMSDFZIEIG652QVA"
#define CALLOUT(members) "authorization { auth_callout { " members " } }"

Test(auth, auth_callout_needs_an_issuer_users_and_known_accounts)
{
    cr_expect(is_refused_with(CALLOUT("users: [a]"), "callouts require an issuer to be specified"));
    cr_expect(is_refused_with(CALLOUT(ISSUER), "require authorized users to be specified"));
    cr_expect(is_refused_with(CALLOUT("issuer: a, users: [a]"), "issuer: expected a public key"));
    cr_expect(is_refused_with(CALLOUT(ISSUER ", users: [a], key: a"), "key: expected a public"));
    cr_expect(is_refused_with(CALLOUT(ISSUER ", users: [a], acc: Z"), "account \"Z\" not found"));
    cr_expect(is_refused_with(CALLOUT(ISSUER ", users: [a], allowed_accounts: [Z]"),
                              "auth_callout allowed account \"Z\" not found in configured"));
    cr_expect(is_refused_with(CALLOUT(ISSUER ", users: [a], isuer: a"), "unknown field"));
    cr_expect(auth_asks(build_auth(CALLOUT(ISSUER ", auth_users: [a]"))));
    cr_expect_null(build_auth("authorization { auth_callout: false }")->authority);
}

Test(auth, auth_callout_warns_if_its_service_has_no_user_in_its_account)
{
#define SERVICE "accounts { S { users: [ { user: s, password: p } ] } }\n"
    cr_assert(build_auth(SERVICE CALLOUT(ISSUER ", users: [x, s], account: S")));
    cr_expect_null(strstr(warnings, "auth_users"), "%s", warnings);
    cr_assert(build_auth("authorization { user: s, password: p, auth_callout { " ISSUER
                         ", users: [s] } }"));
    cr_expect_null(strstr(warnings, "auth_users"), "%s", warnings);
    cr_assert(build_auth(SERVICE CALLOUT(ISSUER ", users: [x], account: S")));
    cr_expect(strstr(warnings, "none of auth_users is a user of the account \"S\""));
    cr_assert(build_auth(SERVICE CALLOUT(ISSUER ", users: [s]")));
    cr_expect(strstr(warnings, "none of auth_users is a user of the account \"$G\""));
}

Test(auth, unsupported_kind_of_login_is_an_error_unless_it_is_off)
{
    cr_expect(
        is_refused_with("authorization { proxy_required: true }", "proxy_required: not supported"));
    cr_expect(is_refused_with(USER("user: a, password: x, proxy_required: true"),
                              "proxy_required: not supported"));
    cr_expect_not_null(build_auth(USER("user: a, password: x, proxy_required: false")));
}

Test(auth, permissions_under_two_names_are_an_error)
{
    cr_expect(is_refused_with(
        USER("user: a, password: x, permissions { publish: a }, permission { publish: b }"),
        "already set under"));
}

Test(auth, user_has_either_an_nkey_or_a_password)
{
    cr_expect(is_refused_with(USER("nkey: " KEY ", password: x"), "has no name and no password"));
    cr_expect(is_refused_with(USER("nkey: " KEY ", user: a"), "has no name and no password"));
}

#define SEED "SUACSSL3UAHUDXKFSNVUZRF5UHPMWZ6BFDTJ7M6USDXIEDNPPQYYYCU3VY"

Test(auth, errors_do_not_show_a_seed_that_was_given_as_an_nkey)
{
    cr_expect(is_refused_with(USER("nkey: " SEED " }, { nkey: " SEED), "Duplicate user \"***\""));
    cr_expect_null(strstr(complaints, SEED));
}

Test(auth, length_of_a_user_name_is_limited)
{
    char text[AUTH_USER_NAME_MAX + 100];

    snprintf(text, sizeof text, USER("password: x, user: u%0*d"), AUTH_USER_NAME_MAX - 1, 0);
    cr_expect_not_null(build_auth(text), "%s", complaints);
    snprintf(text, sizeof text, USER("password: x, user: u%0*d"), AUTH_USER_NAME_MAX, 0);
    cr_expect(is_refused_with(text, "expected a user name of up to"));
}

Test(auth, number_of_accounts_is_limited)
{
    struct buffer text;

    buffer_init(&text, SIZE_MAX);
    buffer_put_str(&text, "accounts {\n");
    for (int i = 0; i < AUTH_ACCOUNTS_MAX; i++)
        buffer_printf(&text, "A%d { }\n", i);
    buffer_put_str(&text, "LAST { mappings { a: b }, unrouted { a: c }, last_value: a } }");
    buffer_put(&text, bytes_of("", 1));
    cr_expect(is_refused_with(buffer_bytes(&text).data, "there are more than 3000 accounts"));
    buffer_fini(&text);
}

/* --- reloads */

/* Whether the first user of <old_text> may stay after a reload with <new_text>. */
static bool stays(const char *old_text, const char *new_text)
{
    struct auth *before = build_auth(old_text);
    struct conf *conf_before = conf;
    bool is_found;

    auth = NULL;
    conf = NULL;
    cr_assert(before != NULL && build_auth(new_text) != NULL, "%s", complaints);
    is_found =
        auth_find_again(auth, before->user_count > 0 ? before->users : &before->sole) != NULL;
    auth_free(before);
    conf_free(conf_before);
    return is_found;
}

Test(auth, single_user_stays_only_with_the_same_name_and_password)
{
    const char *text = "authorization { user: a, password: x }";

    cr_expect(stays(text, text));
    cr_expect_not(stays(text, "authorization { user: a, password: y }"));
    cr_expect_not(stays(text, "authorization { user: b, password: x }"));
}

Test(auth, user_with_an_nkey_stays_only_while_the_key_is_listed)
{
    cr_expect(stays(USER("nkey: " KEY), USER("user: a, password: x }, { nkey: " KEY)));
    cr_expect_not(stays(USER("nkey: " KEY), USER("user: a, password: x")));
    cr_expect_not(stays(USER("nkey: " KEY), USER("user: " KEY)));
}

/* --- users of leaf nodes */

/* "user", "password" and "users" stand for these fields of leafnodes.authorization. Returns the errors. */
static const char *build_leaf_auth(const char *text)
{
    struct auth_listener listener = {.complain = complain, .warn = warn};

    cr_assert_not_null(build_auth(text));
    auth_free(auth);
    auth = auth_build_leafnodes(
        &(struct auth_leaf_sources){.user = string_at("user"),
                                    .password = string_at("password"),
                                    .account = "SHOP",
                                    .users = conf_find(conf_root(conf), "users")},
        &listener);
    cr_assert_eq(auth == NULL, complaints[0] != '\0');
    return complaints;
}

Test(auth, single_leaf_user_belongs_to_the_given_account)
{
    cr_assert_str_empty(build_leaf_auth("user: a, password: x"));
    cr_expect(auth_asks(auth));
    cr_expect_str_eq(auth_find_user(auth, "a")->password, "x");
    cr_expect_str_eq(auth_find_user(auth, "a")->account, "SHOP");
}

Test(auth, mistake_in_the_leaf_users_is_an_error)
{
    static const char *const cases[][2] = {
        {"password: x", "requires a user"},
        {"user: a, password: x, users: []", "Can not have a single user/pass and a users array"},
        {"users { user: a }", "expected an array"},
        {"users: [a]", "expected a map for each user"},
        {"users: [ { user: a, pasword: x } ]", "unknown field \"pasword\""}};

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        cr_expect_not_null(strstr(build_leaf_auth(cases[i][0]), cases[i][1]), "%s", complaints);
}
