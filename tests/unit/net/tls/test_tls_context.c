#include "lib/net/tls/context.h"

#include "lib/net/tls/choice.h"
#include "lib/net/tls/library.h"
#include "tests/unit/support/out_of_memory.h"
#include "tests/unit/support/tls_keys.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

static struct net_error error;

/* The error for these settings; "" if they are valid. */
static const char *error_for(enum tls_side side, const struct tls_settings *settings)
{
    struct tls_context *context = tls_context_new(side, settings, &error);

    if (context == NULL)
        return error.text;
    tls_context_unref(context);
    return "";
}

static const char *server_error(const char *cert_name, const char *key_name)
{
    struct tls_settings settings = {.cert_file = key_file(cert_name),
                                    .key_file = key_file(key_name)};

    return error_for(TLS_SERVER, &settings);
}

static void expect_contains(const char *text, const char *name, const char *what)
{
    cr_expect_neq(strstr(text, name), NULL, "\"%s\" is not in \"%s\"", name, text);
    cr_expect_neq(strstr(text, what), NULL, "\"%s\" is not in \"%s\"", what, text);
}

Test(tls_context, accepts_ecdsa_and_rsa_keys)
{
    cr_expect_str_eq(server_error("server.pem", "server.key"), "");
    cr_expect_str_eq(server_error("rsa.pem", "rsa.key"), "");
}

Test(tls_context, names_a_file_that_cannot_be_read)
{
    expect_contains(server_error("others", "server.key"), "certificate", "Is a directory");
    expect_contains(server_error("nowhere.pem", "server.key"), "certificate", "nowhere.pem");
    expect_contains(server_error("server.pem", "nowhere.key"), "key", "No such file");
}

Test(tls_context, refuses_a_pipe_instead_of_waiting_for_it, .timeout = 300)
{
    char folder[] = "/tmp/natter-tls-XXXXXX";
    char path[sizeof folder + 5];
    struct tls_settings settings = {.cert_file = path, .key_file = key_file("server.key")};

    cr_assert_not_null(mkdtemp(folder));
    snprintf(path, sizeof path, "%s/pipe", folder);
    cr_assert_eq(mkfifo(path, 0600), 0);
    expect_contains(error_for(TLS_SERVER, &settings), path, "it is a pipe");
    unlink(path);
    rmdir(folder);
}

Test(tls_context, explains_what_is_wrong_with_a_file)
{
    struct tls_settings no_ca = {.cert_file = key_file("server.pem"),
                                 .key_file = key_file("server.key"),
                                 .ca_file = key_file("names.ext"),
                                 .verify = true};

    expect_contains(server_error("server.key", "server.key"), "server.key", "something else");
    expect_contains(server_error("server.pem", "server.pem"), "server.pem", "something else");
    expect_contains(server_error("server.pem", "client.key"), "client.key", "does not match");
    expect_contains(error_for(TLS_SERVER, &no_ca), "CA file", "cannot be used");
}

Test(tls_context, explains_that_ed25519_is_not_supported)
{
    expect_contains(server_error("ed25519.pem", "ed25519.key"), "certificate", "Ed25519");
    expect_contains(server_error("ed25519-signed.pem", "ed25519.key"), "certificate", "Ed25519");
    expect_contains(server_error("server.pem", "ed25519.key"), "ed25519.key", "Ed25519");
}

Test(tls_context, server_needs_a_certificate_and_its_key)
{
    struct tls_settings nothing = {.cert_file = ""};
    struct tls_settings no_key = {.cert_file = key_file("server.pem")};

    cr_expect_neq(strstr(error_for(TLS_SERVER, &nothing), "no certificate"), NULL);
    expect_contains(error_for(TLS_SERVER, &no_key), "server.pem", "no key");
    cr_expect_str_eq(error_for(TLS_CLIENT, &(struct tls_settings){.insecure = true}), "");
}

Test(tls_context, suites_and_curves_keep_their_order_without_duplicates)
{
    const struct tls_versions only_1_2 = {.has_1_2 = true};
    const struct tls_versions both = {.has_1_2 = true, .has_1_3 = true};
    int suites[TLS_SUITES_MAX + 1];
    int curves[TLS_CURVES_MAX + 1];

    cr_expect_null(tls_check_suite("TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305"));
    cr_expect_not_null(tls_check_suite("TLS_ECDHE_RSA_WITH_AES_256_GCM"));
    cr_expect(tls_choose_suites("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 "
                                "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256 "
                                "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
                                only_1_2, suites));
    cr_expect_eq(suites[0], 0xc02f);
    cr_expect_eq(suites[1], 0xc02b);
    cr_expect_eq(suites[2], 0);
    tls_choose_curves("CurveP384 X25519 CurveP384", curves);
    cr_expect_neq(curves[1], 0);
    cr_expect_eq(curves[2], 0);
    cr_expect(tls_choose_suites("", both, suites));
    tls_choose_curves("", curves);
    cr_expect_neq(curves[TLS_CURVES_MAX - 1], 0);
}

Test(tls_context, rejects_options_that_the_library_does_not_support)
{
    struct tls_settings settings = {.cert_file = key_file("server.pem"),
                                    .key_file = key_file("server.key")};
    struct tls_settings pinned = settings;
    struct tls_settings newer = settings;

    newer.min_version = TLS_1_3;
    settings.cipher_suites = "TLS_AES_128_GCM_SHA256";
    pinned.pinned_certs = "00";
    if (LIBRARY_HAS_TLS_1_3) {
        cr_expect_str_eq(error_for(TLS_SERVER, &newer), "");
        cr_expect_str_eq(error_for(TLS_SERVER, &settings), "");
    } else {
        expect_contains(error_for(TLS_SERVER, &newer), "min_version", "mbed TLS 2");
        expect_contains(error_for(TLS_SERVER, &settings), "cipher_suites", "mbed TLS 2");
    }
    expect_contains(error_for(TLS_SERVER, &pinned), "pinned", "set verify");
}

/* Otherwise the server would start, and no client could connect. The suites of TLS 1.3 fit every key. */
Test(tls_context, server_certificate_must_be_usable)
{
    struct tls_settings settings = {.cert_file = key_file("server.pem"),
                                    .key_file = key_file("server.key"),
                                    .cipher_suites = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"};

    expect_contains(server_error("clientonly.pem", "server.key"), "clientonly.pem",
                    "lacks serverAuth");
    if (!LIBRARY_HAS_TLS_1_3)
        expect_contains(error_for(TLS_SERVER, &settings), "cipher_suites", "an ECDSA key");
    settings.cert_file = key_file("rsa.pem");
    settings.key_file = key_file("rsa.key");
    cr_expect_str_eq(error_for(TLS_SERVER, &settings), "");
}

Test(tls_context, exists_until_its_last_reference_is_released)
{
    struct tls_settings settings = {.cert_file = key_file("server.pem"),
                                    .key_file = key_file("server.key")};
    struct tls_context *context = tls_context_new(TLS_SERVER, &settings, &error);

    cr_assert_not_null(context);
    cr_expect_eq(tls_context_ref(context), context);
    tls_context_unref(context);
    cr_expect_eq(tls_context_side(context), TLS_SERVER);
    cr_expect_gt(tls_context_expires(context), (uint64_t)time(NULL));
    cr_expect_leq(tls_context_expires(context), (uint64_t)time(NULL) + 24 * 3600);
    tls_context_unref(context);
    tls_context_unref(NULL);
}

Test(tls_context, failed_allocations_leak_nothing)
{
    struct tls_settings settings = {.cert_file = key_file("server.pem"),
                                    .key_file = key_file("server.key"),
                                    .ca_file = key_file("ca.pem"),
                                    .pinned_certs = "00",
                                    .verify = true};
    bool has_failed = true;

    for (uint32_t nth = 1; has_failed; nth += 1 + nth / 16) {
        struct tls_context *context;

        out_of_memory_begin(nth, true);
        context = tls_context_new(TLS_SERVER, &settings, &error);
        has_failed = out_of_memory_end();
        cr_expect_eq(context == NULL, has_failed, "allocation %u", nth);
        tls_context_unref(context);
    }
}

static struct tls_context *in_use;

/* Whether loading <settings> creates a new context. */
static bool load_replaces(const struct tls_settings *settings)
{
    const struct tls_context *before = in_use;

    cr_expect(tls_context_load(&in_use, TLS_SERVER, settings, "clients"));
    return in_use != before;
}

Test(tls_context, reload_replaces_the_context_only_after_a_change)
{
    struct tls_settings settings = {.cert_file = key_file("server.pem"),
                                    .key_file = key_file("server.key"),
                                    .ca_file = key_file("ca.pem"),
                                    .verify = true};

    cr_expect(load_replaces(&settings));
    cr_expect_not(load_replaces(&settings));
    settings.timeout_ns = 1;
    cr_expect(load_replaces(&settings));
    settings.curve_preferences = "CurveP256";
    cr_expect(load_replaces(&settings));
    settings.ca_file = key_file("others/ca.pem");
    cr_expect(load_replaces(&settings));
    settings.cert_file = key_file("rsa.pem");
    cr_expect_not(tls_context_load(&in_use, TLS_SERVER, &settings, "clients"),
                  "the key does not match");
    cr_expect_not_null(in_use);
    settings.key_file = key_file("rsa.key");
    cr_expect(load_replaces(&settings));
    cr_expect(load_replaces(&(struct tls_settings){0}));
    cr_expect_null(in_use);
}
