/* fuzz_certificate: any client certificate, and the user it belongs to.
 *
 * Line 1 is the name of one more user, perhaps a distinguished name. The rest is the certificate in DER. Its names must
 * stay within the limits, and the user that is found must match one of them. */
#include "lib/base/conf.h"
#include "node/auth/certificate.h"
#include "node/auth/credentials.h"
#include "node/config/read/auth_build.h"

#include <assert.h>
#include <stdio.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void complain(void *arg, struct conf_place place, const char *text)
{
    (void)arg;
    (void)place;
    (void)text;
}

/* A configuration with users for each kind of name, and with <name>. NULL: <name> is not valid there. */
static struct conf *users_with(const char *name)
{
    char text[2048];
    struct conf_error error;

    snprintf(text, sizeof text,
             "authorization { users: [ {user: \"ali@shop.example\"}, {user: \"ali.shop.example\"}, "
             "{user: \"spiffe://shop/ali\"}, {user: \"CN=ali,O=shop\"}, {user: \"%s\"} ] }",
             name);
    return conf_read_text(bytes_of_str(text), NULL, &error);
}

static bool has_name(const struct certificate *certificate, const char *name)
{
    for (size_t i = 0; i < certificate->count; i++) {
        if (strcmp(certificate->names[i], name) == 0)
            return true;
    }
    return false;
}

static void expect_named(const struct certificate *certificate, const struct user *user)
{
    struct distinguished_name dn;

    assert(has_name(certificate, user->name) ||
           (dn_read(&dn, user->name) && (dn_is_alike(&dn, &certificate->subject) ||
                                         dn_is_alike(&dn, &certificate->subject_without_domain))));
}

static void check_certificate(const struct auth *auth, const struct certificate *certificate)
{
    struct credentials given = {.certificate = certificate, .type = CONNECTION_STANDARD};
    struct credentials_result result;
    char shown[64];

    assert(certificate->count <= CERTIFICATE_NAMES_MAX);
    for (size_t i = 0; i < certificate->count; i++)
        assert(certificate->names[i][0] != '\0');
    certificate_show(certificate, shown, sizeof shown);
    if (credentials_check(auth, &given, &result) == CREDENTIALS_RIGHT)
        expect_named(certificate, result.user);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *end = size == 0 ? NULL : memchr(data, '\n', size);
    struct auth_listener listener = {.complain = complain};
    struct auth_sources sources = {.maps_certificates = true};
    struct certificate *certificate;
    struct conf *conf;
    struct auth *auth;
    char name[1024];

    if (end == NULL)
        return 0;
    snprintf(name, sizeof name, "%.*s", (int)(end - data), (const char *)data);
    certificate =
        certificate_read(bytes_of((const char *)end + 1, size - (size_t)(end - data) - 1));
    conf = users_with(name);
    sources.authorization = conf == NULL ? NULL : conf_find(conf_root(conf), "authorization");
    auth = auth_build(&sources, &listener);
    if (auth != NULL && auth_asks(auth) && certificate != NULL)
        check_certificate(auth, certificate);
    auth_free(auth);
    conf_free(conf);
    certificate_free(certificate);
    return 0;
}
