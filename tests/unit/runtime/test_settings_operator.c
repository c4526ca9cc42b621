/* The options of operator mode: what they give, what is refused beside them, and what a reload may change. */
#include "lib/base/clock.h"
#include "node/auth/credentials.h"
#include "node/features/operator/claims/operator.h"
#include "node/features/work_queues/rules.h"
#include "tests/unit/runtime/settings_case.h"
#include "tests/unit/support/signed_token.h"

TestSuite(settings_operator, .init = begin, .fini = settings_fixture_fini);

/* The text of a configuration whose operator has these <claims>. */
static const char *with_operator(const char *claims, const char *options)
{
    return test_json("operator: %s\n%s",
                     signed_token_of("O", "O", "operator", "'name':'op'", claims), options);
}

static const char *in_memory(const char *options)
{
    return with_operator("", test_json("resolver: MEMORY\n%s", options));
}

static const char *preload(const char *name)
{
    return test_json("resolver_preload { %s: %s }", test_key(name),
                     signed_token_of("O", name, "account", "", ""));
}

static const struct operator_trust *read_trust(const char *text)
{
    const struct options *o = config(text);

    cr_assert_not_null(o, "%s", err_text);
    return trust_of(o->auth);
}

static void expect_error(const char *text, const char *part)
{
    cr_expect(config(text) == NULL && strstr(err_text, part) != NULL, "%s: got %s", part, err_text);
    cr_expect_null(strstr(err_text, "eyJ"), "%s", err_text);
}

Test(settings_operator, operator_gives_keys_system_account_and_account_server)
{
    const struct operator_trust *trust = read_trust(
        with_operator(test_json("'signing_keys':['%s'],'system_account':'%s','account_server_url':'"
                                "http://h/v1/','assert_server_version':'2.10.0'",
                                test_key("O2"), test_key("A")),
                      ""));

    cr_expect(operator_trusts(trust, test_key("O")) && operator_trusts(trust, test_key("O2")));
    cr_expect_not(operator_trusts(trust, test_key("O3")));
    cr_expect_str_eq(trust->name, "op");
    cr_expect_str_eq(settings->options->auth->system_account, test_key("A"));
    cr_expect_str_eq(trust->resolver.url, "http://h/v1/accounts/");
    cr_expect_str_empty(err_text);
}

Test(settings_operator, operators_come_from_files_lists_or_keys)
{
    const struct operator_trust *trust;

    write_file(
        "op.jwt",
        test_json(
            "-----BEGIN NATS OPERATOR JWT-----\r\n%s\r\n------END NATS OPERATOR JWT------\r\n",
            signed_token_of("O", "O", "operator", "", "")));
    trust = read_trust(test_json("roots: [op.jwt, %s], resolver: mem",
                                 signed_token_of("O2", "O2", "operator", "", "")));
    cr_expect(operator_trusts(trust, test_key("O")) && operator_trusts(trust, test_key("O2")));
    cr_expect(operator_trusts(
        read_trust(test_json("trusted: %s, resolver { type: MEMORY }", test_key("O3"))),
        test_key("O3")));
}

Test(settings_operator, resolvers_have_the_defaults_of_nats_server)
{
    const char *system = test_json("'system_account':'%s'", test_key("A"));
    const struct resolver_options *o =
        &read_trust(with_operator(system, "resolver { type: full, dir: d }"))->resolver;

    cr_expect(o->type == RESOLVER_FULL && o->limit == 0 && !o->allows_delete);
    cr_expect(o->timeout_ns == 1900000000 && o->interval_ns == 60000000000);
    o = &read_trust(with_operator(system, "resolver { type: cache, dir: d, ttl: '2m' }"))->resolver;
    cr_expect(o->type == RESOLVER_CACHE && o->limit == 1000 && o->ttl_ns == 120000000000);
    cr_expect_str_eq(read_trust(with_operator("", "resolver = URL('https://h/a')"))->resolver.url,
                     "https://h/a/");
    cr_expect_str_eq(
        read_trust(
            with_operator("", "resolver: URL(http://h:1/a/)\nresolver_tls { insecure: true }"))
            ->resolver.url,
        "http://h:1/a/");
}

Test(settings_operator, no_other_login_exists_beside_an_operator)
{
    static const char *const options[][2] = {
        {"accounts { A {} }", "operators do not allow Accounts"},
        {"authorization { users: [ { user: a, password: b } ] }", "users: with an operator"},
        {"authorization { token: t }", "token: with an operator"},
        {"authorization { tokens: [] }", "tokens: with an operator"},
        {"authorization { default_permissions { publish: a } }",
         "default_permissions: with an operator"},
        {"authorization { auth_callout {} }", "auth_callout: with an operator"},
        {"no_auth_user: a", "no_auth_user not compatible"},
        {"mappings { a: b }", "mappings: with an operator"},
        {"unrouted { a: b }", "unrouted: not available"},
        {"leafnodes { port: -1, authorization { user: a, password: b } }", "a credentials file"},
        {"leafnodes { remotes: [ { url: h } ] }", "set account to a public key"}};
    struct credentials_result result;

    for (size_t i = 0; i < sizeof options / sizeof options[0]; i++)
        expect_error(in_memory(options[i][0]), options[i][1]);
    read_trust(in_memory("accounts {}"));
    read_trust(
        in_memory(test_json("authorization { timeout: 3 }\nleafnodes { port: -1, remotes: [ { "
                            "url: h, account: %s } ] }",
                            test_key("A"))));
    cr_expect_str_empty(err_text);
    cr_expect(auth_asks(settings->options->auth) && settings->options->auth->no_auth_user == NULL);
    cr_expect_eq(credentials_check(settings->options->auth,
                                   &(struct credentials){.type = CONNECTION_STANDARD}, &result),
                 CREDENTIALS_WRONG);
    cr_expect_null(flags("-c", "n.conf", "--auth", "t", NULL));
}

Test(settings_operator, mistakes_are_refused_with_advice_and_without_tokens)
{
    const char *system = test_json("'system_account':'%s'", test_key("A"));
    const char *user = signed_token("A", "U", "user", UNLIMITED_USER);

    expect_error("resolver: MEMORY", "resolver: this needs an operator");
    expect_error("operator: [], resolver: MEMORY", "resolver: this needs an operator");
    expect_error("operator: none.jwt", "operator: No such file or directory; expected the");
    expect_error(test_json("operator: none.jwt, resolver: MEMORY, %s", preload("A")),
                 "No such file");
    cr_expect_null(strstr(err_text, "no trusted key"), "%s", err_text);
    expect_error(test_json("operator: %s", user), "operator: wrong type of token");
    expect_error(test_json("trusted_keys: %s", test_key("A")), "expected public keys: O");
    expect_error(with_operator("", ""), "operators require an account resolver");
    expect_error(with_operator("'assert_server_version':'9.0.0'", ""), "assert_server_version");
    expect_error(with_operator("'strict_signing_key_usage':true", ""), "no key may sign accounts");
    expect_error(with_operator("", "resolver: URL(nats://h)"), "must begin with http://");
    expect_error(with_operator("", "resolver { type: full, dir: d }"), "needs a system account");
    expect_error(with_operator(system, "resolver { type: full }"), "set dir");
    expect_error(with_operator(system, "resolver { type: full, dir: d, ttl: '1m' }"),
                 "unknown field \"ttl\"");
    expect_error(with_operator(system, "resolver { type: full, dir: d, hard_delete: true }"),
                 "needs allow_delete");
    expect_error(with_operator(system, "resolver: MEMORY"), "account missing");
    expect_error(
        with_operator(system, test_json("resolver: MEMORY, system_account: %s", test_key("A2"))),
        "must be identical");
    expect_error(with_operator("", test_json("resolver: URL(http://h)\n%s", preload("A"))),
                 "stores nothing");
    expect_error(in_memory("system_account: SYS"), "expected a public key");
    expect_error(in_memory(test_json("trusted_keys: %s", test_key("O"))), "cannot both be set");
    expect_error(in_memory(test_json("resolver_preload { %s: %s }", test_key("A"), user)),
                 "invalid account JWT");
    expect_error(in_memory(test_json("resolver_preload { %s: %s }", test_key("A2"),
                                     signed_token_of("O", "A", "account", "", ""))),
                 "token of another account");
    expect_error(in_memory("resolver_pinned_accounts: [SYS]"), "expected public keys: A");
    expect_error(in_memory(test_json("default_sentinel: %s", user)), "expected a bearer token");
}

Test(settings_operator, reload_changes_the_preload_but_not_whom_the_node_trusts)
{
    const char *sentinel = signed_token("A", "U", "user", "'bearer_token':true");
    const char *const refused[] = {
        "debug: true", test_json("trusted: %s, resolver: MEMORY", test_key("O2")),
        with_operator("", "resolver: URL(http://h)"),
        in_memory(test_json("system_account: %s\n%s", test_key("A"), preload("A")))};
    const struct options *o;
    char *forged;

    read_trust(in_memory(preload("A")));
    o = reload(in_memory(test_json("%s\ndefault_sentinel: %s", preload("A2"), sentinel)));
    cr_assert_not_null(o, "%s", reload_text);
    cr_expect_null(json_object_get(trust_of(o->auth)->preload, test_key("A")));
    cr_expect_not_null(json_object_get(trust_of(o->auth)->preload, test_key("A2")));
    cr_expect_str_eq(trust_of(o->auth)->default_sentinel, sentinel);
    cr_expect_null(strstr(reload_text, "eyJ"), "%s", reload_text);
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++)
        cr_expect(reload(refused[i]) == NULL && strstr(reload_text, "restart the node") != NULL,
                  "%zu", i);
    forged = test_keep(strdup(in_memory(preload("A2"))));
    strrchr(forged, '.')[1] = strrchr(forged, '.')[1] == 'a' ? 'b' : 'a';
    cr_expect(reload(forged) == NULL && strstr(reload_text, "wrong signature") != NULL);
    cr_assert_not_null(config(""));
    cr_expect_null(reload(in_memory("")));
}

Test(settings_operator, top_level_rules_serve_each_account_but_the_system_account)
{
    struct auth_account account = {.name = test_key("A")};
    struct auth_account system = {.name = AUTH_SYSTEM_ACCOUNT};

    read_trust(
        in_memory("last_value: [a], work_queues: [ { subject: b, group: g, max_wait: 30s } ]"));
    operator_share_rules(settings->options->auth, &account);
    operator_share_rules(settings->options->auth, &system);
    cr_expect(account.last_value.rule_count == 1 && account.of_modules[work_queues_slot] != NULL);
    cr_expect_eq(system.last_value.rule_count, 0);
}
