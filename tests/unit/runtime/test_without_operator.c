/* A node without the module for operator mode refuses its options. Ignoring one of them would let everybody in. */
#include "node/features/operator/operator_state.h"
#include "tests/unit/runtime/settings_case.h"
#include "tests/unit/support/signed_token.h"

TestSuite(without_operator, .init = begin, .fini = settings_fixture_fini);

static void expect_refusal(const char *text)
{
    cr_expect(config(text) == NULL && strstr(err_text, " module") != NULL, "%s: %s", text,
              err_text);
}

Test(without_operator, each_option_and_alias_is_refused)
{
    for (const struct option *row = operator_module.options; row->name != NULL; row++) {
        const char *aliases = row->aliases;
        struct bytes alias;

        expect_refusal(test_json("%.*s { a: b }", (int)strcspn(row->name, "."), row->name));
        while (next_word(&aliases, &alias))
            expect_refusal(test_json("%.*s: x", BYTES_ARG(alias)));
    }
}

Test(without_operator, option_that_is_empty_or_also_a_variable_is_refused)
{
    expect_refusal("operator: x\nserver_name: $operator");
    expect_refusal("operator: \"\"");
    expect_refusal("trusted_keys {}");
}

Test(without_operator, auth_callout_is_refused)
{
    expect_refusal(
        test_json("authorization { auth_callout { issuer: %s, auth_users: [a] } }", test_key("A")));
    expect_refusal("authorization { auth_hook {} }");
}

Test(without_operator, ordinary_users_are_accepted)
{
    cr_expect_not_null(config("authorization { user: a, password: b }"), "%s", err_text);
}
