/* Certificates, and which users they name. */
#include "node/auth/certificate.h"

#include "node/auth/credentials.h"
#include "tests/unit/config/auth_case.h"
#include "tests/unit/support/out_of_memory.h"
#include "tests/unit/support/tls_keys.h"

#include <sodium.h>

static struct certificate *certificate;

static void finish(void)
{
    certificate_free(certificate);
    certificate = NULL;
    end();
}

TestSuite(certificate, .fini = finish);

/* Returns the content of a PEM file with one block. */
static struct bytes read_der(const char *name)
{
    static char der[4096];
    static char text[8192];
    FILE *file = fopen(key_file(name), "r");
    const char *begin;
    size_t len;

    cr_assert_not_null(file);
    len = fread(text, 1, sizeof text - 1, file);
    fclose(file);
    text[len] = '\0';
    begin = strchr(text, '\n');
    cr_assert_not_null(begin);
    cr_assert_eq(sodium_base642bin((unsigned char *)der, sizeof der, begin, strcspn(begin, "-"),
                                   "\n", &len, NULL, sodium_base64_VARIANT_ORIGINAL),
                 0);
    return bytes_of(der, len);
}

static const struct certificate *read_certificate(const char *name)
{
    certificate_free(certificate);
    certificate = certificate_read(read_der(name));
    cr_assert_not_null(certificate, "%s", name);
    return certificate;
}

Test(certificate, contains_its_names_and_hosts)
{
    const struct certificate *c = read_certificate("mail.pem");

    cr_expect(certificate_names(c, "ali@shop.example"));
    cr_expect(certificate_names(c, "CN=ali,O=shop"));
    cr_expect(certificate_names(c, "O=shop,CN=ali,DC=example"));
    cr_expect_not(certificate_names(c, "ali"));
    cr_expect_not(certificate_names(c, ""));
    cr_expect(certificate_names_host(c, "Ali.shop.example"));
    cr_expect_not(certificate_names_host(c, "shop.example"));
}

Test(certificate, name_that_looks_like_another_kind_is_ignored)
{
    const struct certificate *c = read_certificate("chains/disguised.crt");

    cr_expect_not(certificate_names(c, "a.bank.test"), "it is a URI");
    cr_expect_not(certificate_names_host(c, "b.bank.test"), "it is an e-mail address");
    cr_expect_not(certificate_names(c, "ali@bank.test"), "it is a host name");
    cr_expect_not(certificate_names(c, "CN=ali"), "it is a host name");
    cr_expect(certificate_names(c, "CN=peer"));
}

Test(certificate, wildcard_matches_one_label)
{
    static const struct certificate c = {.names = {"*.shop.example"}, .count = 1};

    cr_expect(certificate_names_host(&c, "a.shop.example"));
    cr_expect_not(certificate_names_host(&c, "a.b.shop.example"));
    cr_expect_not(certificate_names_host(&c, "shop.example"));
    cr_expect_not(certificate_names_host(&c, ".shop.example"));
    cr_expect_not(certificate_names_host(&c, "shop"));
}

Test(certificate, names_are_in_order_of_precedence)
{
    const struct certificate *c = read_certificate("mail.pem");
    char shown[64];

    cr_assert_eq(c->count, 3);
    cr_expect_str_eq(c->names[0], "ali@shop.example");
    cr_expect_str_eq(c->names[1], "ali.shop.example");
    cr_expect_str_eq(c->names[2], "spiffe://shop/ali");
    cr_expect(bytes_equal_str(c->subject.parts[0], "CN=ali"));
    cr_expect_eq(c->subject.count, 3);
    cr_expect_eq(c->subject_without_domain.count, 2);
    certificate_show(c, shown, sizeof shown);
    cr_expect_str_eq(shown, "CN=ali,O=shop,DC=example");
}

/* Returns which of <users> the certificate names, or "". */
static const char *user_of_certificate(const char *name, const char *users)
{
    struct credentials_result result;
    char text[1024];

    snprintf(text, sizeof text, "verify_and_map: 1\nauthorization { users: [ %s ] }", users);
    cr_assert_not_null(build_auth(text), "%s", complaints);
    credentials_check(
        auth,
        &(struct credentials){.certificate = read_certificate(name), .type = CONNECTION_STANDARD},
        &result);
    return result.user == NULL ? "" : result.user->name;
}

Test(certificate, first_name_that_matches_a_user_wins)
{
    cr_expect_str_eq(user_of_certificate(
                         "mail.pem", "{user: \"ali.shop.example\"}, {user: \"ali@shop.example\"}"),
                     "ali@shop.example");
    cr_expect_str_eq(user_of_certificate(
                         "host.pem", "{user: \"ali@shop.example\"}, {user: \"ali.shop.example\"}"),
                     "ali.shop.example");
    cr_expect_str_eq(user_of_certificate("mail.pem", "{user: \"spiffe://shop/ali\"}"),
                     "spiffe://shop/ali");
    cr_expect_str_eq(user_of_certificate("mail.pem", "{user: ali}"), "");
    cr_expect_str_eq(user_of_certificate("mail.pem",
                                         "{user: \"ali@shop.example\", clients: WEBSOCKET}, "
                                         "{user: \"ali.shop.example\"}"),
                     "ali.shop.example");
}

Test(certificate, subject_matches_in_any_order_and_without_domain)
{
    cr_expect_str_eq(user_of_certificate("mail.pem", "{user: \"DC=example,O=shop,CN=ali\"}, "
                                                     "{user: \"CN=ali, O=shop, DC=example\"}"),
                     "CN=ali, O=shop, DC=example");
    cr_expect_str_eq(
        user_of_certificate("mail.pem",
                            "{user: \"CN=ali,O=shop\"}, {user: \"DC=example,O=shop,CN=ali\"}"),
        "DC=example,O=shop,CN=ali");
    cr_expect_str_eq(user_of_certificate("mail.pem", "{user: \"CN=ali,O=shop\"}"), "CN=ali,O=shop");
    cr_expect_str_eq(
        user_of_certificate("mail.pem", "{user: \"CN=ali\"}, {user: \"CN=ali,O=shop,C=US\"}"), "");
}

Test(certificate, verify_and_map_ignores_the_user_name_in_connect)
{
    struct credentials_result result;
    struct credentials given = {.user = "ali@shop.example", .type = CONNECTION_STANDARD};

    user_of_certificate("mail.pem", "{user: \"ali@shop.example\"}, {user: bob, password: x}");
    cr_expect_eq(credentials_check(auth, &given, &result), CREDENTIALS_WRONG);
    given = (struct credentials){.user = "bob", .password = "x", .type = CONNECTION_STANDARD};
    cr_expect_eq(credentials_check(auth, &given, &result), CREDENTIALS_WRONG);
    given.certificate = certificate;
    cr_expect_eq(credentials_check(auth, &given, &result), CREDENTIALS_RIGHT);
    cr_expect_str_eq(result.user->name, "ali@shop.example");
}

Test(certificate, password_is_ignored_if_the_user_has_none)
{
    struct credentials_result result;
    struct credentials given = {.password = "any", .type = CONNECTION_STANDARD};

    user_of_certificate("mail.pem", "{user: \"ali@shop.example\"}");
    given.certificate = certificate;
    cr_expect_eq(credentials_check(auth, &given, &result), CREDENTIALS_RIGHT);
}

Test(certificate, password_is_checked_too_if_the_user_has_one)
{
    struct credentials_result result;
    struct credentials given = {.type = CONNECTION_STANDARD};

    user_of_certificate("mail.pem", "{user: \"ali@shop.example\", password: x}");
    given.certificate = certificate;
    cr_expect_eq(credentials_check(auth, &given, &result), CREDENTIALS_WRONG);
    given.password = "wrong";
    cr_expect_eq(credentials_check(auth, &given, &result), CREDENTIALS_WRONG);
    given.password = "x";
    cr_expect_eq(credentials_check(auth, &given, &result), CREDENTIALS_RIGHT);
}

/* The node has not kept the certificates of clients that logged in by password. */
Test(certificate, enabling_verify_and_map_requires_new_logins)
{
    struct auth *before = build_auth("authorization { users: [ {user: ali, password: x} ] }");
    struct conf *conf_before = conf;

    auth = NULL;
    conf = NULL;
    cr_assert_not_null(build_auth("verify_and_map: 1\n"
                                  "authorization { users: [ {user: ali, password: x} ] }"));
    cr_expect_null(auth_find_again(auth, &before->users[0]));
    cr_expect_eq(auth_find_again(auth, &auth->users[0]), &auth->users[0]);
    auth_free(before);
    conf_free(conf_before);
}

Test(certificate, damaged_certificate_is_handled)
{
    struct bytes der = read_der("mail.pem");
    char changed[4096];

    for (size_t len = 0; len < der.len; len++)
        cr_expect_null(certificate_read(bytes_of(der.data, len)));
    for (size_t i = 0; i < der.len; i++) {
        memcpy(changed, der.data, der.len);
        changed[i] ^= 0x41;
        certificate_free(certificate_read(bytes_of(changed, der.len)));
    }
}

/* "ali\0shop.example" must not match the user "ali". */
Test(certificate, name_with_nul_byte_is_ignored)
{
    struct bytes der = read_der("mail.pem");
    char *at = memmem(der.data, der.len, "ali@shop", 8);

    cr_assert_not_null(at);
    at[3] = '\0';
    certificate = certificate_read(der);
    cr_assert_not_null(certificate);
    cr_expect_eq(certificate->count, 2);
    cr_expect_str_eq(certificate->names[0], "ali.shop.example");
}

Test(certificate, out_of_memory_returns_null)
{
    struct bytes der = read_der("mail.pem");
    bool has_failed = true;

    for (uint32_t nth = 1; has_failed; nth++) {
        struct certificate *c;

        out_of_memory_begin(nth, true);
        c = certificate_read(der);
        has_failed = out_of_memory_end();
        cr_expect_eq(c == NULL, has_failed, "allocation %u", nth);
        certificate_free(c);
    }
}
