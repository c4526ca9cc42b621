#include "node/auth/distinguished_name.h"

#include <criterion/criterion.h>
#include <stdio.h>

static struct distinguished_name dn;
static struct distinguished_name other;

/* Returns the parts separated by '|', or "-" if the text is invalid. */
static const char *parse(const char *text)
{
    static char shown[2 * DN_BYTES_MAX];
    size_t len = 0;

    if (!dn_read(&dn, text))
        return "-";
    for (size_t i = 0; i < dn.count; i++)
        len += (size_t)snprintf(shown + len, sizeof shown - len, "%s%.*s", i > 0 ? "|" : "",
                                BYTES_ARG(dn.parts[i]));
    return shown;
}

Test(distinguished_name, parses_types_and_values)
{
    cr_expect_str_eq(parse("CN=ali,OU=shop,O=acme"), "CN=ali|OU=shop|O=acme");
    cr_expect_str_eq(parse("cn=Ali Baba ,  ou = shop"), "CN=Ali Baba|OU=shop");
    cr_expect_str_eq(parse("CN=a+O=b"), "CN=a|O=b");
    cr_expect_str_eq(parse("CN=x=y,O="), "CN=x=y|O=");
}

Test(distinguished_name, parses_escapes)
{
    cr_expect_str_eq(parse("CN=a\\,b\\+\\\\,O=\\41\\c3\\A4"), "CN=a,b+\\|O=A\xc3\xa4");
    cr_expect_str_eq(parse("CN=\\ a\\ "), "CN= a ");
    cr_expect_str_eq(parse("CN=a\\"), "-");
    cr_expect_str_eq(parse("CN=\\4"), "-");
    cr_expect_str_eq(parse("CN=\\x"), "-");
}

Test(distinguished_name, invalid_names_are_rejected)
{
    static const char *const texts[] = {
        "",      "ali",    "ali@shop.example", "=ali",
        "CN=a,", "CN=a,b", "CN=#0403",         "spiffe://shop/ali?a=b"};
    char many[2048] = "CN=a";
    char long_one[DN_BYTES_MAX + 8] = "";

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        cr_expect_not(dn_read(&dn, texts[i]), "%s", texts[i]);
    for (size_t i = 1; i < DN_PARTS_MAX; i++)
        strncat(many, ",CN=a", sizeof many - strlen(many) - 1);
    cr_expect(dn_read(&dn, many));
    strncat(many, ",CN=a", sizeof many - strlen(many) - 1);
    cr_expect_not(dn_read(&dn, many));
    snprintf(long_one, sizeof long_one, "CN=%0*d", DN_BYTES_MAX - 3, 7);
    cr_expect(dn_read(&dn, long_one));
    snprintf(long_one, sizeof long_one, "CN=%0*d", DN_BYTES_MAX - 2, 7);
    cr_expect_not(dn_read(&dn, long_one));
}

static bool are_alike(const char *a, const char *b)
{
    cr_assert(dn_read(&dn, a) && dn_read(&other, b));
    cr_expect_eq(dn_is_alike(&dn, &other), dn_is_alike(&other, &dn));
    if (dn_is_alike(&dn, &other))
        cr_expect_eq(dn_hash(&dn), dn_hash(&other));
    return dn_is_alike(&dn, &other);
}

Test(distinguished_name, is_alike_ignores_the_order)
{
    cr_expect(are_alike("CN=a,O=b", "o=b,cn=a"));
    cr_expect_not(dn_is_same(&dn, &other));
    cr_expect(are_alike("CN=a,O=b", "cn=a, o=b"));
    cr_expect(dn_is_same(&dn, &other));
    cr_expect_not(are_alike("CN=a,O=b", "CN=A,O=b"));
    cr_expect_not(are_alike("CN=a,O=b", "CN=a"));
    cr_expect_not(are_alike("CN=a,CN=a,CN=b", "CN=a,CN=b,CN=b"));
}
