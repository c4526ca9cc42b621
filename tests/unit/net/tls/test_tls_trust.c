/* Which chains and names are trusted, and for how long. support/make_keys describes the certificates.
 * tests/integration/tls/trust.test.js gives the same ones to real nodes, and to nats-server. */
#include "lib/net/tls/trust.h"

#include "lib/base/libcrypto.h"
#include "tests/unit/net/tls/tls_pair.h"

#include <glob.h>
#include <mbedtls/net_sockets.h>
#include <time.h>

#define HOUR 3600

static int chains_checked; /* by libcrypto */
static struct libcrypto real;
static char reason[256];
static time_t later; /* natter and mbedTLS see a clock that is this far ahead; libcrypto does not */

__typeof__(time) __real_time, __wrap_time;

time_t __wrap_time(time_t *out)
{
    time_t now = __real_time(NULL) + later;

    if (out != NULL)
        *out = now;
    return now;
}

static int count_check(X509_STORE_CTX *path)
{
    chains_checked++;
    return real.X509_verify_cert(path);
}

static void count_checks(void)
{
    cr_assert_null(libcrypto_load());
    real = libcrypto;
    libcrypto.X509_verify_cert = count_check;
    server_wire = client_wire = server.fd = client.fd = -1;
}

TestSuite(tls_trust, .init = count_checks, .fini = close_both, .timeout = 300);

static char *chain_file(const char *name)
{
    char path[128];

    snprintf(path, sizeof path, "chains/%s.pem", name);
    return key_file(path);
}

static struct tls_context *context_of(enum tls_side side, char *cert_file, bool verify)
{
    struct tls_settings settings = {.cert_file = cert_file,
                                    .key_file = key_file("chains/leaf.key"),
                                    .ca_file = chain_file("roots"),
                                    .verify = verify,
                                    .insecure = !verify};
    struct net_error error;
    struct tls_context *context = tls_context_new(side, &settings, &error);

    cr_assert_not_null(context, "%s", error.text);
    if (has_only_1_2)
        library_set_versions((mbedtls_ssl_config *)tls_context_config(context), true, false);
    return context;
}

/* Whether <side> accepts a peer that shows <file>. Otherwise <reason> says why. */
static bool accepts(enum tls_side side, char *file, const char *server_name)
{
    ssize_t results[2];

    connect_with(context_of(TLS_SERVER, file, side == TLS_SERVER),
                 context_of(TLS_CLIENT, file, side == TLS_CLIENT), server_name);
    do_handshake(SIZE_MAX, &results[TLS_SERVER], &results[TLS_CLIENT]);
    reason[0] = '\0';
    if (results[side] != 0)
        tls_stream_explain(side == TLS_SERVER ? &server : &client, reason, sizeof reason);
    close_both();
    return results[side] == 0;
}

static void expect_all(const char *pattern, bool as_client, bool as_server)
{
    glob_t files;

    cr_assert_eq(glob(chain_file(pattern), 0, NULL, &files), 0);
    for (int turn = 0; turn <= LIBRARY_HAS_TLS_1_3; turn++) {
        has_only_1_2 = turn == 1;
        for (char **file = files.gl_pathv; *file != NULL; file++) {
            cr_expect_eq(accepts(TLS_SERVER, *file, NULL), as_client, "%s: %s", *file, reason);
            cr_expect_eq(accepts(TLS_CLIENT, *file, "localhost"), as_server, "%s: %s", *file,
                         reason);
            cr_expect_eq(accepts(TLS_CLIENT, *file, "127.0.0.1"), as_server, "%s: %s", *file,
                         reason);
        }
    }
    globfree(&files);
}

/* Some have critical name constraints. So this also shows that mbedtls_x509_crt_parse_der() is replaced. */
Test(tls_trust, chains_within_the_limits_of_their_cas_are_accepted)
{
    expect_all("good-*", true, true);
    expect_all("with-policy", true, true);
}

Test(tls_trust, chains_beyond_the_limits_of_their_cas_are_refused)
{
    expect_all("bad-*", false, false);
    expect_all("without-policy", false, false);
    expect_all("weak", false, false);
}

Test(tls_trust, only_alternative_names_of_the_right_kind_name_a_server)
{
    expect_all("name-*", true, false);
}

Test(tls_trust, wildcard_stands_for_one_whole_label)
{
    static const char *const refused[] = {"natter", "a.b.natter", ".natter", "ab.shop.test", ""};

    cr_expect(accepts(TLS_CLIENT, chain_file("wildcards"), "node-0.natter"), "%s", reason);
    cr_expect(accepts(TLS_CLIENT, chain_file("wildcards"), "N.Natter."), "%s", reason);
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++)
        cr_expect_not(accepts(TLS_CLIENT, chain_file("wildcards"), refused[i]), "%s", refused[i]);
}

Test(tls_trust, refusal_names_the_broken_rule)
{
    cr_expect_not(accepts(TLS_SERVER, chain_file("bad-constraints"), NULL));
    cr_expect_str_eq(reason, "the certificate is not valid: permitted subtree violation");
    cr_expect_not(accepts(TLS_CLIENT, chain_file("bad-ca-purpose"), "localhost"));
    cr_expect_str_eq(reason, "Usage does not match the extendedKeyUsage extension");
    cr_expect_not(accepts(TLS_CLIENT, chain_file("bad-expired-sub-ca"), "elsewhere"));
    cr_expect_str_eq(reason, "The certificate validity has expired");
}

/* In three days these certificates expire, but only for mbedTLS. So this shows that
 * mbedtls_x509_crt_verify_restartable() is replaced. */
Test(tls_trust, only_libcrypto_checks_the_chain)
{
    later = 100 * HOUR;
    expect_all("good-sub-ca", true, true);
    cr_expect_eq(chains_checked, LIBRARY_HAS_TLS_1_3 ? 6 : 3);
}

/* Whether a server accepts a client that sends its CA as the last of <count> certificates. */
static bool accepts_chain_of(int count)
{
    char file[256], command[1024];

    snprintf(file, sizeof file, "%s", chain_file("long"));
    snprintf(command, sizeof command,
             "cd %s/chains && for i in $(seq %d); do cat good-sub-ca.crt; done >long.pem && "
             "cat ca-good-sub-ca.crt >>long.pem",
             key_folder(), count - 1);
    cr_assert_eq(system(command), 0);
    return accepts(TLS_SERVER, file, NULL);
}

Test(tls_trust, only_the_first_certificates_of_a_peer_are_used)
{
    cr_expect(accepts_chain_of(TLS_TRUST_CHAIN_MAX), "%s", reason);
    cr_expect_not(accepts_chain_of(TLS_TRUST_CHAIN_MAX + 1));
}

Test(tls_trust, only_the_own_certificate_of_a_peer_stays_in_memory)
{
    const struct tls_trust trust = {0};
    mbedtls_ssl_context ssl = {0};
    mbedtls_x509_crt chain = {0};
    struct tls_check check;
    uint32_t flags;

    cr_assert_eq(tls_trust_read(&chain, pem_of(chain_file("good-sub-ca")), &(int){}), 0);
    cr_assert_not_null(chain.next);
    tls_check_init(&check, &trust, &ssl);
    cr_expect_eq(mbedtls_x509_crt_verify_restartable(&chain, NULL, NULL, NULL, NULL, &flags,
                                                     ssl.f_vrfy, ssl.p_vrfy, NULL),
                 0);
    cr_expect_null(chain.next);
    tls_check_fini(&check);
    mbedtls_x509_crt_free(&chain);
}

/* --- session tickets --- */

/* A client of TLS 1.2 that keeps its ticket. natter's own clients do not. */
static struct {
    mbedtls_ssl_config config;
    mbedtls_x509_crt chain;
    mbedtls_pk_context key;
    mbedtls_ssl_session session;
} returning;

/* Logs in, and returns whether the server has spared itself the check of the chain. */
static bool is_resumed(struct tls_context *context, bool has_ticket)
{
    mbedtls_ssl_context ssl;
    mbedtls_net_context wire;
    int code = MBEDTLS_ERR_SSL_WANT_READ;

    chains_checked = 0;
    begin(&server, &server_wire, tls_context_ref(context), NULL);
    wire.fd = server_wire;
    mbedtls_ssl_init(&ssl);
    cr_assert_eq(mbedtls_ssl_setup(&ssl, &returning.config), 0);
    mbedtls_ssl_set_bio(&ssl, &wire, mbedtls_net_send, mbedtls_net_recv, NULL);
    if (has_ticket)
        cr_assert_eq(mbedtls_ssl_set_session(&ssl, &returning.session), 0);
    for (int turn = 0; turn < TURNS_MAX && code == MBEDTLS_ERR_SSL_WANT_READ; turn++) {
        code = mbedtls_ssl_handshake(&ssl);
        (void)tls_stream_handshake(&server);
    }
    cr_assert_eq(code, 0);
    cr_assert_eq(tls_stream_handshake(&server), 0);
    cr_expect_gt(tls_stream_certificate(&server).len, 0);
    if (!has_ticket)
        cr_assert_eq(mbedtls_ssl_get_session(&ssl, &returning.session), 0);
    mbedtls_ssl_free(&ssl);
    close_both();
    return chains_checked == 0;
}

static void get_ticket(struct tls_context *context, const char *name)
{
    mbedtls_ssl_config_init(&returning.config);
    mbedtls_x509_crt_init(&returning.chain);
    mbedtls_pk_init(&returning.key);
    mbedtls_ssl_session_init(&returning.session);
    cr_assert_eq(mbedtls_ssl_config_defaults(&returning.config, MBEDTLS_SSL_IS_CLIENT,
                                             MBEDTLS_SSL_TRANSPORT_STREAM,
                                             MBEDTLS_SSL_PRESET_DEFAULT),
                 0);
    library_set_versions(&returning.config, true, false);
    mbedtls_ssl_conf_rng(&returning.config, library_random, NULL);
    mbedtls_ssl_conf_authmode(&returning.config, MBEDTLS_SSL_VERIFY_NONE);
    cr_assert_eq(tls_trust_read(&returning.chain, pem_of(chain_file(name)), &(int){}), 0);
    cr_assert_eq(library_read_key(&returning.key, pem_of(key_file("chains/leaf.key"))), 0);
    cr_assert_eq(mbedtls_ssl_conf_own_cert(&returning.config, &returning.chain, &returning.key), 0);
    cr_assert_not(is_resumed(context, false));
}

static void drop_ticket(void)
{
    mbedtls_ssl_session_free(&returning.session);
    mbedtls_ssl_config_free(&returning.config);
    mbedtls_x509_crt_free(&returning.chain);
    mbedtls_pk_free(&returning.key);
}

/* The short certificates expire in 23 to 24 hours. The ticket alone would last until hour 36. */
Test(tls_trust, ticket_ends_when_any_certificate_of_the_chain_expires)
{
    static const char *const names[] = {"good-sub-ca", "good-short-leaf", "good-short-sub-ca",
                                        "good-short-root"};

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct tls_context *context;

        later = 12 * HOUR;
        context = context_of(TLS_SERVER, chain_file("good-sub-ca"), true);
        get_ticket(context, names[i]);
        later = 21 * HOUR;
        cr_expect(is_resumed(context, true), "%s", names[i]);
        later = 25 * HOUR;
        cr_expect_eq(is_resumed(context, true), i == 0, "%s", names[i]);
        drop_ticket();
        tls_context_unref(context);
    }
}

Test(tls_trust, ticket_ends_when_the_ca_file_changes)
{
    struct tls_settings settings = {.cert_file = chain_file("good-sub-ca"),
                                    .key_file = key_file("chains/leaf.key"),
                                    .ca_file = chain_file("roots"),
                                    .verify = true};
    struct tls_context *context = NULL;

    cr_assert(tls_context_load(&context, TLS_SERVER, &settings, "clients"));
    get_ticket(context, "good-sub-ca");
    cr_assert(tls_context_load(&context, TLS_SERVER, &settings, "clients"));
    cr_expect(is_resumed(context, true));
    settings.ca_file = key_file("chains/root.crt");
    cr_assert(tls_context_load(&context, TLS_SERVER, &settings, "clients"));
    cr_expect_not(is_resumed(context, true));
    drop_ticket();
    tls_context_unref(context);
}
