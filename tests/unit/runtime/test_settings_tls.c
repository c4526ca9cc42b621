#include "lib/base/clock.h"
#include "lib/net/tls/library.h"
#include "node/auth/auth.h"
#include "tests/unit/runtime/settings_case.h"
#include "tests/unit/support/tls_keys.h"

#include <string.h>

TestSuite(settings_tls, .init = begin, .fini = settings_fixture_fini);

#define MS INT64_C(1000000)

/* Reads a "tls" block with a certificate, its key, and <more>. */
static const struct options *with_tls(const char *more)
{
    char text[1024];

    snprintf(text, sizeof text, "tls { cert_file: \"%s\", key_file: \"%s\"\n%s }",
             key_file("server.pem"), key_file("server.key"), more);
    return config(text);
}

static int64_t first_ns(const char *value)
{
    char more[128];
    const struct options *options;

    snprintf(more, sizeof more, "handshake_first: %s", value);
    options = with_tls(more);
    cr_assert_not_null(options, "%s", err_text);
    return options->tls_first_ns;
}

Test(settings_tls, certificate_and_key_turn_tls_on)
{
    const struct options *options = with_tls("");

    cr_assert_not_null(options, "%s", err_text);
    cr_expect(tls_is_configured(&options->tls));
    cr_expect_eq(options->tls.timeout_ns, 2000 * MS);
    cr_expect_eq(options->tls_first_ns, 0);
    cr_expect_not(options->tls.verify);
    cr_expect_not(tls_is_configured(&config("port: 4222")->tls));
}

Test(settings_tls, handshake_first_accepts_a_boolean_auto_or_a_duration)
{
    cr_expect_eq(first_ns("false"), 0);
    cr_expect_eq(first_ns("\"off\""), 0);
    cr_expect_eq(first_ns("true"), TLS_FIRST_ALWAYS);
    cr_expect_eq(first_ns("on"), TLS_FIRST_ALWAYS);
    cr_expect_eq(first_ns("\"on\""), TLS_FIRST_ALWAYS);
    cr_expect_eq(first_ns("auto"), 50 * MS);
    cr_expect_eq(first_ns("\"auto_fallback\""), 50 * MS);
    cr_expect_eq(first_ns("\"300ms\""), 300 * MS);
    cr_expect_null(with_tls("handshake_first: \"perhaps\""));
    cr_expect_null(with_tls("handshake_first: \"-1ns\""));
}

Test(settings_tls, tls_block_without_certificate_is_an_error)
{
    cr_expect_null(config("tls { verify: true }"));
    cr_expect_neq(strstr(err_text, "1:15: tls: no certificate"), NULL, "%s", err_text);
    cr_expect_null(config("tls { key_file: a }"));
    cr_expect_null(config("tls { handshake_first: auto }"));
    cr_expect_null(config("tls { timeout: 3 }"));
    cr_expect_null(config("tls { cert_file: \"\" }"));
}

Test(settings_tls, empty_tls_block_is_an_error_except_in_a_remote)
{
    cr_expect(
        is_refused("cluster { tls {} }",
                   "n.conf:1:15: cluster.tls: the block is empty, so it does not turn on TLS; "
                   "set cert_file and key_file, or remove the block"));
    cr_expect_null(config("tls {}"));
    cr_expect_not_null(config("leafnodes { remotes: [ { url: \"nats://hub\", tls {} } ] }"));
    cr_expect_str_empty(err_text);
}

Test(settings_tls, misspelled_field_error_suggests_the_right_name)
{
    static const char *const mistakes[][2] = {
        {"max_playload: 1", "1:1: unknown field \"max_playload\"; did you mean max_payload?"},
        {"tls { cert: a }", "1:7: unknown field \"cert\"; did you mean tls.cert_file?"},
        {"tls { kee_file: a }", "1:7: unknown field \"kee_file\"; did you mean tls.key_file?"},
        {"parrot: 1", "1:1: unknown field \"parrot\"\n"}};

    for (size_t i = 0; i < sizeof mistakes / sizeof mistakes[0]; i++) {
        cr_expect_null(config(mistakes[i][0]));
        cr_expect_not_null(strstr(err_text, mistakes[i][1]), "%s", err_text);
    }
}

Test(settings_tls, unreadable_certificate_is_reported_with_its_place)
{
    cr_expect_null(config("port: 1\ntls { cert_file: \"nowhere.pem\", key_file: a }"));
    cr_expect_neq(strstr(err_text, "2:18: tls: cannot read"), NULL, "%s", err_text);
}

/* The node starts all the same: the certificate may be renewed soon. */
Test(settings_tls, expired_certificate_causes_a_warning)
{
    char text[1024];

    snprintf(text, sizeof text, "tls { cert_file: \"%s\", key_file: \"%s\" }",
             key_file("expired.pem"), key_file("server.key"));
    cr_expect_not_null(config(text));
    cr_expect_neq(strstr(err_text, "warning: "), NULL, "%s", err_text);
    cr_expect_neq(strstr(err_text, "expired at 20"), NULL, "%s", err_text);
}

/* Returns whether a cluster certificate causes a warning with <text>. */
static bool cluster_warns(const char *certificate, const char *text)
{
    char block[1024];

    snprintf(block, sizeof block, "cluster { tls { cert_file: \"%s\", key_file: \"%s\" } }",
             key_file(certificate), key_file("server.key"));
    cr_expect_not_null(config(block), "%s", err_text);
    return strstr(err_text, text) != NULL;
}

Test(settings_tls, certificate_that_peers_reject_causes_a_warning)
{
    cr_expect(cluster_warns("serveronly.pem", "lacks clientAuth"));
    cr_expect(cluster_warns("encipher.pem", "lacks digitalSignature"));
    cr_expect_not(cluster_warns("server.pem", "lacks"));
}

#define PIN "8d7a2b0f0e5d4d7a9b6b2c1f8d7a2b0f0e5d4d7a9b6b2c1f8d7a2b0f0e5d4d7A"

Test(settings_tls, ciphers_and_curves_have_the_names_of_nats_server)
{
    const struct options *options = with_tls(
        "min_version: 1.2, curve_preferences: [X25519, CurveP256], verify: true, pinned_certs: "
        "[" PIN "], cipher_suites: "
        "[\"TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384\",\"TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305\"]");

    cr_assert_not_null(options, "%s", err_text);
    cr_expect_str_eq(options->tls.curve_preferences, "X25519 CurveP256");
    cr_expect_str_eq(options->tls.pinned_certs, PIN);
    cr_expect_eq(options->tls.min_version, TLS_1_2);
}

static void expect_refusal(const char *more, const char *what)
{
    cr_expect_null(with_tls(more));
    cr_expect_neq(strstr(err_text, what), NULL, "%s: %s", more, err_text);
}

Test(settings_tls, unsupported_tls_choices_are_errors)
{
    expect_refusal("min_version: \"1.1\"", "expected 1.2 or 1.3");
    if (!LIBRARY_HAS_TLS_1_3)
        expect_refusal("min_version: \"1.3\"", "tls: min_version 1.3 ");
    expect_refusal("cipher_suites: [\"TLS_RSA_WITH_AES_128_CBC_SHA\"]",
                   "2:16: tls.cipher_suites: none of these is supported");
    expect_refusal("curve_preferences: [P256]",
                   "2:20: tls.curve_preferences: none of these is supported");
    expect_refusal("verify: true, pinned_certs: [ab]", "64 hexadecimal digits");
    expect_refusal("pinned_certs: [" PIN "]", "set verify");
}

Test(settings_tls, unsupported_ciphers_and_curves_are_skipped_with_a_warning)
{
    const struct options *options = with_tls("cipher_suites: [\"TLS_RSA_WITH_AES_128_CBC_SHA\", "
                                             "\"TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384\"], "
                                             "curve_preferences: [X25519MLKEM768, X25519]");

    cr_assert_not_null(options, "%s", err_text);
    cr_expect_str_eq(options->tls.cipher_suites, "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384");
    cr_expect_str_eq(options->tls.curve_preferences, "X25519");
    cr_expect_not_null(strstr(err_text, "warning: n.conf:2:17: tls.cipher_suites: "));
    cr_expect_not_null(strstr(err_text, "tls.curve_preferences: expected X25519"));
}

Test(settings_tls, cluster_tls_always_verifies_certificates)
{
    char text[1024];
    const struct options *options;

    snprintf(text, sizeof text, "cluster { tls { cert_file: \"%s\", key_file: \"%s\" } }",
             key_file("server.pem"), key_file("server.key"));
    options = config(text);
    cr_assert_not_null(options, "%s", err_text);
    cr_expect(tls_is_configured(&options->cluster_tls));
    cr_expect(options->cluster_tls.verify);
    cr_expect_not(tls_is_configured(&options->tls));
    cr_expect_null(config("cluster { tls { insecure: true } }"));
    cr_expect_neq(strstr(err_text, "cluster.tls: no certificate"), NULL, "%s", err_text);
}

/* The port stays open until a restart, and would no longer encrypt. */
Test(settings_tls, reload_cannot_remove_the_certificate_of_the_https_port)
{
    char text[1024];
    const struct options *options;

    snprintf(text, sizeof text,
             "https: \"127.0.0.1:8222\"\ntls { cert_file: \"%s\", key_file: \"%s\" }",
             key_file("server.pem"), key_file("server.key"));
    options = config(text);
    cr_assert_not_null(options, "%s", err_text);
    cr_expect_str_eq(options->https_host, "127.0.0.1");
    cr_expect_null(reload("port: 4222"));
    cr_expect_neq(strstr(reload_text, "would no longer require TLS"), NULL, "%s", reload_text);
}

Test(settings_tls, reload_cannot_remove_the_certificate_of_the_websocket_port)
{
    char text[1024];

    snprintf(text, sizeof text,
             "websocket { port: 8080, tls { cert_file: \"%s\", key_file: \"%s\" } }",
             key_file("server.pem"), key_file("server.key"));
    cr_assert_not_null(config(text), "%s", err_text);
    cr_expect_null(reload("port: 4222"));
    cr_expect_neq(strstr(reload_text, "websocket would no longer require TLS"), NULL, "%s",
                  reload_text);
}

/* As in nats-server. */
Test(settings_tls, tls_clients_have_one_more_second_to_log_in)
{
    cr_expect_eq(with_tls("timeout: 3")->auth->timeout_ns, 4 * CLOCK_NS_PER_SEC);
    cr_expect_eq(with_tls("timeout: 3 }\nauthorization { timeout: 1")->auth->timeout_ns,
                 CLOCK_NS_PER_SEC);
    cr_expect_eq(config("port: 4222")->auth->timeout_ns, 2 * CLOCK_NS_PER_SEC);
}

Test(settings_tls, users_need_no_password_with_verify_and_map)
{
    const struct options *options =
        with_tls("verify_and_map: true }\nauthorization { users: [ {user: ali} ]");
    cr_assert_not_null(options, "%s", err_text);
    cr_expect(options->tls.verify, "implied by verify_and_map");
    cr_expect(options->auth->maps_certificates);
    cr_expect_str_eq(err_text, "");
    cr_expect_null(config("tls { verify_and_map: true }"));
}

/* A configuration with cluster.tls and <more> in its cluster block. Valid until the next call. */
static const char *cluster_with_tls(const char *more)
{
    static char text[1024];

    snprintf(text, sizeof text, "cluster { tls { cert_file: \"%s\", key_file: \"%s\" }, %s }",
             key_file("server.pem"), key_file("server.key"), more);
    return text;
}

#define LOGIN "authorization { user: u, password: p }"

Test(settings_tls, routes_without_tls_need_a_password)
{
    cr_expect_null(config(cluster_with_tls("allow_non_tls: true")));
    cr_expect_not_null(strstr(err_text, "anybody could join"), "%s", err_text);
    cr_expect_null(config(cluster_with_tls("allow_non_tls: true, authorization { user: u }")));
    cr_expect_not_null(config("cluster { allow_non_tls: true }"), "%s", err_text);

    cr_assert_not_null(config(cluster_with_tls("allow_non_tls: true, " LOGIN)), "%s", err_text);
    cr_expect_str_eq(err_text, "");
    cr_expect_null(reload(cluster_with_tls("")), "the option stays on until a restart");
}

Test(settings_tls, reload_does_not_switch_on_cluster_tls_without_allow_non_tls)
{
    cr_assert_not_null(config("cluster { " LOGIN " }"));
    cr_expect_null(reload(cluster_with_tls("allow_non_tls: true, " LOGIN)));
    cr_expect_not_null(strstr(reload_text, "needs a restart"), "%s", reload_text);
}

Test(settings_tls, reload_keeps_cluster_allow_non_tls)
{
    const struct options *options;

    cr_assert_not_null(config(cluster_with_tls(LOGIN)));
    options = reload(cluster_with_tls("allow_non_tls: true, " LOGIN));
    cr_assert_not_null(options, "%s", reload_text);
    cr_expect(options_require_route_tls(options));
}
