#include "node/broker/cluster/route_cert_auth.h"

#include "tests/unit/broker/fake_route.h"
#include "tests/unit/support/tls_keys.h"

#include <criterion/criterion.h>
#include <stdio.h>

/* Nodes that are identified by their certificates. */

static struct seed_url routes[] = {{.host = "10.0.0.1"}, {.host = "LOCALHOST"}};

TestSuite(route_cert_auth, .fini = fixture_close);

static struct bytes der_of(const char *name)
{
    static char der[4096];
    char command[600];
    FILE *out;
    size_t len;

    snprintf(command, sizeof command, "openssl x509 -outform DER -in %s", key_file(name));
    out = popen(command, "r");
    cr_assert_not_null(out);
    len = fread(der, 1, sizeof der, out);
    cr_assert_eq(pclose(out), 0);
    return bytes_of(der, len);
}

/* The result for a node with this certificate; NULL: none. */
static enum status status_with_certificate(const char *certificate)
{
    struct fake_route *b = fake_route_connects("b");
    enum status status;

    if (certificate != NULL)
        route_cert_auth_check(b->route, der_of(certificate));
    fake_route_introduces_itself(b);
    status = fake_route_status(b);
    if (status == STATUS_OK)
        fake_route_leaves(b);
    return status;
}

Test(route_cert_auth, certificate_with_the_user_or_a_host_replaces_the_password)
{
    cluster_open(1);
    fixture.options.cluster_user = (char *)"client";
    fixture.options.cluster_password = (char *)"s3cret";
    fixture.options.cluster_tls_names_user = true;
    cr_expect_eq(status_with_certificate("client.pem"), STATUS_OK);
    cr_expect_eq(status_with_certificate("server.pem"), STATUS_NOT_AUTHORIZED);
    cr_expect_eq(status_with_certificate(NULL), STATUS_NOT_AUTHORIZED);

    fixture.options.cluster_tls_names_host = true;
    cr_expect_eq(status_with_certificate("server.pem"), STATUS_NOT_AUTHORIZED);
    fixture.options.seeds = (struct seed_list){.items = routes, .count = 2};
    cr_expect_eq(status_with_certificate("server.pem"), STATUS_OK);
    cr_expect_eq(status_with_certificate("elsewhere.pem"), STATUS_NOT_AUTHORIZED);
    fixture.options.cluster_tls_names_user = false;
    cr_expect_eq(status_with_certificate("client.pem"), STATUS_NOT_AUTHORIZED);
    fixture.options.seeds = (struct seed_list){0};
}

Test(route_cert_auth, unreadable_certificate_does_not_replace_the_password)
{
    struct bytes der = der_of("client.pem");
    struct fake_route *b;

    cluster_open(1);
    fixture.options.cluster_user = (char *)"client";
    fixture.options.cluster_password = (char *)"s3cret";
    fixture.options.cluster_tls_names_user = true;
    b = fake_route_connects("b");
    route_cert_auth_check(b->route, bytes_of(der.data, der.len - 1));
    fake_route_introduces_itself(b);
    cr_expect_eq(fake_route_status(b), STATUS_NOT_AUTHORIZED);
}
