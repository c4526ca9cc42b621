/* The option "tenants", and the tenant of a subject. */
#include "node/config/tenant_rules.h"
#include "tests/unit/config/auth_case.h"

TestSuite(tenant_rules, .fini = end);

static void expect_tenant(const char *subject, const char *name)
{
    struct bytes found = tenant_rules_name(auth->accounts[0].tenant_rules, bytes_of_str(subject));

    cr_expect(bytes_equal_str(found, name), "%s: %.*s", subject, BYTES_ARG(found));
}

Test(tenant_rules, first_matching_pattern_names_the_tenant)
{
    char long_name[300] = "t.";

    cr_assert_not_null(
        build_auth("tenants: [ \"t.eu.{{tenant}}\", \"t.{{tenant}}.>\", \"*.*.{{tenant}}.x\" ]"),
        "%s", complaints);
    expect_tenant("t.eu.acme", "acme");
    expect_tenant("t.eu.acme.1", "eu");
    expect_tenant("t.acme.a.b", "acme");
    expect_tenant("u.v.acme.x", "acme");
    expect_tenant("t.acme", "");
    expect_tenant("t..a", "");
    expect_tenant("tt.acme.a", "");
    expect_tenant("u.v.acme.xy", "");
    memset(long_name + 2, 'a', TENANT_NAME_MAX + 1);
    memcpy(long_name + 2 + TENANT_NAME_MAX + 1, ".a", 3);
    expect_tenant(long_name, "");
}

Test(tenant_rules, pattern_needs_exactly_one_whole_token_for_the_tenant)
{
    static const char *const patterns[] = {"t.*",          "{{tenant}}.{{tenant}}",
                                           "t{{tenant}}",  "{{org}}.{{tenant}}",
                                           ">.{{tenant}}", "t..{{tenant}}"};

    for (size_t i = 0; i < sizeof patterns / sizeof patterns[0]; i++) {
        char text[64];

        snprintf(text, sizeof text, "tenants: \"%s\"", patterns[i]);
        cr_expect_null(build_auth(text), "%s", text);
        cr_expect_not_null(strstr(complaints, "exactly one token is {{tenant}}"), "%s", complaints);
    }
}
