/* TLS handshakes: which certificates, ciphers and keys are accepted, and which errors end them. */
#include "lib/net/tls/library.h"
#include "tests/unit/net/tls/tls_pair.h"

#include <errno.h>
#include <mbedtls/ssl.h>
#include <sys/ioctl.h>

TestSuite(tls_handshake, .fini = close_both, .timeout = 300);

struct attempt {
    const char *server_cert; /* the server's certificate */
    const char *server_name; /* the name or address that the client expects; NULL: any */
    const char *ca;          /* the CA that both sides trust; NULL: "ca.pem" */
    const char *client;      /* the client's certificate; NULL: none */
    bool verify;             /* the server requires a client certificate */
};

static void try_handshake(struct attempt attempt, ssize_t *server_result, ssize_t *client_result)
{
    const char *ca = attempt.ca != NULL ? attempt.ca : "ca.pem";

    connect_with(server_context(attempt.server_cert, attempt.verify),
                 client_context(ca, attempt.client), attempt.server_name);
    do_handshake(SIZE_MAX, server_result, client_result);
}

static void expect_failure(struct attempt attempt)
{
    char reason[256] = "";
    ssize_t server_result, client_result;

    try_handshake(attempt, &server_result, &client_result);
    cr_expect(server_result < 0 || client_result < 0, "%s was accepted", attempt.server_cert);
    tls_stream_explain(client_result < STREAM_AGAIN ? &client : &server, reason, sizeof reason);
    cr_expect_neq(reason[0], '\0');
    close_both();
}

static void expect_success(struct attempt attempt)
{
    ssize_t server_result, client_result;

    try_handshake(attempt, &server_result, &client_result);
    cr_expect_eq(server_result, 0);
    cr_expect_eq(client_result, 0);
    cr_expect_str_eq(tls_stream_version(&server),
                     LIBRARY_HAS_TLS_1_3 && !has_only_1_2 ? "TLSv1.3" : "TLSv1.2");
    close_both();
}

Test(tls_handshake, works_with_ecdsa_rsa_and_client_certificates)
{
    expect_success((struct attempt){.server_cert = "server", .server_name = "localhost"});
    expect_success((struct attempt){.server_cert = "rsa", .server_name = "localhost"});
    expect_success((struct attempt){
        .server_cert = "server", .server_name = "localhost", .client = "client", .verify = true});
    expect_success((struct attempt){.server_cert = "server"});
}

Test(tls_handshake, works_in_pieces_of_one_byte)
{
    ssize_t server_result, client_result;

    connect_both();
    do_handshake(1, &server_result, &client_result);
    cr_expect_eq(server_result, 0);
    cr_expect_eq(client_result, 0);
}

Test(tls_handshake, server_name_can_be_an_ip_address)
{
    expect_success((struct attempt){.server_cert = "server", .server_name = "127.0.0.1"});
    expect_success((struct attempt){.server_cert = "server", .server_name = "::1"});
    expect_failure((struct attempt){.server_cert = "server", .server_name = "127.0.0.2"});
    expect_failure((struct attempt){.server_cert = "elsewhere", .server_name = "127.0.0.1"});
    expect_failure((struct attempt){.server_cert = "elsewhere", .server_name = "localhost"});
}

/* A handshake in which the client expects <server_name>, or <address> instead. */
static ssize_t handshake_accepting(const char *certificate, const char *server_name,
                                   const char *address)
{
    ssize_t server_result, client_result;

    connect_with(server_context(certificate, false), client_context("ca.pem", NULL), server_name);
    tls_stream_accept_address(&client, address);
    do_handshake(SIZE_MAX, &server_result, &client_result);
    return client_result;
}

Test(tls_handshake, certificate_can_contain_the_address_instead_of_the_name)
{
    char reason[256];

    cr_expect_eq(handshake_accepting("server", "somewhere", "127.0.0.1"), 0);
    close_both();
    cr_expect_eq(handshake_accepting("server", "localhost", "10.0.0.1"), 0);
    close_both();
    cr_expect_eq(handshake_accepting("server", "localhost", "no address"), 0);
    close_both();
    cr_expect_eq(handshake_accepting("elsewhere", "localhost", "127.0.0.1"), STREAM_FAILED);
    tls_stream_explain(&client, reason, sizeof reason);
    cr_expect_str_eq(reason, "the certificate is not valid for localhost");
}

/* A handshake in which the client expects "somewhere", or <name> instead. */
static ssize_t handshake_accepting_name(const char *certificate, const char *name)
{
    ssize_t server_result, client_result;

    connect_with(server_context(certificate, false), client_context("ca.pem", NULL), "somewhere");
    cr_assert(tls_stream_accept_name(&client, name));
    do_handshake(SIZE_MAX, &server_result, &client_result);
    return client_result;
}

Test(tls_handshake, certificate_can_contain_another_accepted_name)
{
    char reason[256];

    cr_expect_eq(handshake_accepting_name("server", "localhost"), 0);
    close_both();
    cr_expect_eq(handshake_accepting_name("expired", "localhost"), STREAM_FAILED);
    close_both();
    cr_expect_eq(handshake_accepting_name("elsewhere", "localhost"), STREAM_FAILED);
    tls_stream_explain(&client, reason, sizeof reason);
    cr_expect_str_eq(reason, "the certificate is not valid for somewhere");
}

Test(tls_handshake, rejects_unknown_and_expired_certificates)
{
    expect_failure((struct attempt){
        .server_cert = "server", .server_name = "localhost", .ca = "others/ca.pem"});
    expect_failure((struct attempt){.server_cert = "expired", .server_name = "localhost"});
    expect_failure((struct attempt){
        .server_cert = "server", .server_name = "localhost", .verify = true}); /* no certificate */
    expect_failure((struct attempt){.server_cert = "server",
                                    .server_name = "localhost",
                                    .client = "stranger",
                                    .verify = true}); /* signed by another CA */
}

Test(tls_handshake, key_usage_is_ignored_as_in_nats_server)
{
    expect_success((struct attempt){.server_cert = "encipher",
                                    .server_name = "127.0.0.1",
                                    .client = "encipher",
                                    .verify = true});
}

Test(tls_handshake, client_certificate_needs_client_auth)
{
    ssize_t server_result, client_result;
    char reason[256];

    try_handshake((struct attempt){.server_cert = "server", .client = "serveronly", .verify = true},
                  &server_result, &client_result);
    cr_expect_eq(server_result, STREAM_FAILED);
    tls_stream_explain(&server, reason, sizeof reason);
    cr_expect_str_eq(reason, "Usage does not match the extendedKeyUsage extension");
}

/* In TLS 1.3, the client's handshake succeeds before the server has seen its certificate. */
Test(tls_handshake, refused_client_receives_a_readable_alert)
{
    static const char *const clients[] = {NULL, "stranger", "serveronly"};

    for (size_t i = 0; i < sizeof clients / sizeof clients[0]; i++) {
        char reason[256];
        char byte;
        ssize_t server_result, client_result;

        try_handshake(
            (struct attempt){.server_cert = "server", .client = clients[i], .verify = true},
            &server_result, &client_result);
        cr_expect_eq(server_result, STREAM_FAILED);
        while (carry_both(SIZE_MAX))
            continue;
        cr_expect_eq(read_into(&client, &byte, 1), STREAM_FAILED);
        tls_stream_explain(&client, reason, sizeof reason);
        cr_expect_eq(strncmp(reason, "the peer rejected the handshake: ", 33), 0, "%s", reason);
        cr_expect_null(strstr(reason, "TLS alert"), "%s", reason);
        close_both();
    }
}

Test(tls_handshake, reading_and_writing_drive_the_handshake)
{
    char room[16];

    connect_both();
    for (int turn = 0; turn < 10; turn++) {
        cr_expect_eq(read_into(&server, room, sizeof room), STREAM_AGAIN);
        if (write_text(&client, "hello") == 5)
            break;
        carry_both(SIZE_MAX);
    }
    carry_both(SIZE_MAX);
    cr_expect_eq(read_into(&server, room, sizeof room), 5);
    cr_expect_arr_eq(room, "hello", 5);
}

/* Fills a small send buffer, so that the server's certificate has no room. */
Test(tls_handshake, wants_write_when_the_socket_is_full)
{
    int small = 1;
    char fill[4096] = {0};
    ssize_t server_result, client_result;

    connect_both();
    cr_assert_eq(setsockopt(server.fd, SOL_SOCKET, SO_SNDBUF, &small, sizeof small), 0);
    while (send(server.fd, fill, sizeof fill, MSG_NOSIGNAL) > 0)
        continue;
    (void)tls_stream_handshake(&client);
    carry(client_wire, server_wire, SIZE_MAX);
    cr_expect_not(stream_wants_write(&server));
    cr_expect_eq(tls_stream_handshake(&server), STREAM_AGAIN);
    cr_expect(stream_wants_write(&server));
    while (read(server_wire, fill, sizeof fill) > 0)
        continue;
    do_handshake(SIZE_MAX, &server_result, &client_result);
    cr_expect_eq(server_result, 0);
    cr_expect_eq(client_result, 0);
    cr_expect_not(stream_wants_write(&server));
}

Test(tls_handshake, plain_text_is_rejected)
{
    static const char text[] = "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n";
    char room[16];
    char reason[256];

    connect_both();
    cr_assert_gt(write(server_wire, text, sizeof text - 1), 0);
    cr_expect_eq(read_into(&server, room, sizeof room), STREAM_FAILED);
    tls_stream_explain(&server, reason, sizeof reason);
    cr_expect_neq(reason[0], '\0');
    cr_expect_eq(read_into(&server, room, sizeof room), STREAM_FAILED, "the failure must be final");
    cr_expect_eq(write_text(&server, "x"), STREAM_FAILED);
    cr_expect_eq(tls_stream_handshake(&client), STREAM_AGAIN);
    cr_assert_gt(write(client_wire, text, sizeof text - 1), 0);
    cr_expect_eq(tls_stream_handshake(&client), STREAM_FAILED);
    tls_stream_explain(&client, reason, sizeof reason);
    cr_expect_str_eq(reason, "the peer does not speak TLS");
}

/* Sends a ClientHello that ends after each of its bytes. */
Test(tls_handshake, incomplete_handshake_ends_as_closed)
{
    char hello[1024];
    ssize_t len;

    connect_both();
    (void)tls_stream_handshake(&client);
    len = read(client_wire, hello, sizeof hello);
    cr_assert_gt(len, 0);
    close_both();
    for (ssize_t cut = 0; cut < len; cut++) {
        connect_both();
        cr_assert_eq(write(server_wire, hello, (size_t)cut), cut);
        cr_expect_eq(tls_stream_handshake(&server), STREAM_AGAIN);
        close_wire(&server_wire);
        cr_expect_eq(tls_stream_handshake(&server), STREAM_CLOSED, "after %zd bytes", cut);
        close_both();
    }
}

Test(tls_handshake, alert_before_the_end_is_reported)
{
    static const char alert[] = {21, 3, 3, 0, 2, 2, 48};
    char reason[256];

    connect_both();
    (void)tls_stream_handshake(&client);
    carry(client_wire, server_wire, SIZE_MAX);
    cr_assert_eq(write(server_wire, alert, sizeof alert), (ssize_t)sizeof alert);
    close_wire(&server_wire);
    cr_expect_eq(tls_stream_handshake(&server), STREAM_FAILED);
    tls_stream_explain(&server, reason, sizeof reason);
    cr_expect_str_eq(
        reason,
        "the peer rejected the handshake: it does not trust the CA that signed our certificate");
}

/* The server has answered the ClientHello, and then receives only warnings. Each call must return. TLS 1.3 has no
 * warnings. */
Test(tls_handshake, endless_alerts_do_not_block_a_call)
{
    static const char warning[] = {0x15, 3, 3, 0, 2, 1, 90};
    char warnings[2000 * sizeof warning];
    int available = 0;

    connect_both_by_1_2();
    tls_stream_handshake(&client);
    carry_both(SIZE_MAX);
    cr_assert_eq(tls_stream_handshake(&server), STREAM_AGAIN);
    for (size_t i = 0; i < sizeof warnings; i++)
        warnings[i] = warning[i % sizeof warning];
    cr_assert_eq(write(server_wire, warnings, sizeof warnings), sizeof warnings);
    cr_expect_eq(tls_stream_handshake(&server), STREAM_AGAIN);
    cr_assert_eq(ioctl(server.fd, FIONREAD, &available), 0);
    cr_expect_gt(available, 0, "the call has read all warnings");
}

/* Bytes 9 and 10 of a ClientHello contain the version. */
Test(tls_handshake, rejects_versions_before_tls_1_2)
{
    for (char minor = 1; minor <= 2; minor++) {
        char hello[1024];
        ssize_t len;

        connect_both();
        (void)tls_stream_handshake(&client);
        len = read(client_wire, hello, sizeof hello);
        cr_assert_gt(len, 11);
        hello[10] = minor;
        cr_assert_eq(write(server_wire, hello, (size_t)len), len);
        cr_expect_eq(tls_stream_handshake(&server), STREAM_FAILED);
        close_both();
    }
}

/* --- options --- */

/* Names restrict only TLS 1.2. */
static const char *suite_of(char *names)
{
    static char suite[64];
    ssize_t server_result, client_result;

    server_rules.cipher_suites = names;
    connect_both_by_1_2();
    do_handshake(SIZE_MAX, &server_result, &client_result);
    cr_expect_eq(server_result, 0);
    snprintf(suite, sizeof suite, "%s", tls_stream_suite(&server));
    close_both();
    return suite;
}

Test(tls_handshake, uses_the_first_suite_that_both_support)
{
    cr_expect_str_eq(suite_of("TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"),
                     "TLS-ECDHE-ECDSA-WITH-AES-128-GCM-SHA256");
    cr_expect_str_eq(suite_of("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 "
                              "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305 "
                              "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"),
                     "TLS-ECDHE-ECDSA-WITH-CHACHA20-POLY1305-SHA256");
}

Test(tls_handshake, uses_only_listed_curves)
{
    server_rules.curve_preferences = "CurveP384";
    expect_success((struct attempt){.server_cert = "server", .server_name = "localhost"});
    has_only_1_2 = true; /* where the list also limits the keys of certificates */
    expect_failure((struct attempt){.server_cert = "server",
                                    .server_name = "localhost",
                                    .client = "client",
                                    .verify = true}); /* its key is on P-256 */
    server_rules.curve_preferences = "CurveP384 CurveP256";
    expect_success((struct attempt){
        .server_cert = "server", .server_name = "localhost", .client = "client", .verify = true});
}

Test(tls_handshake, accepts_only_pinned_keys)
{
    char pins[256] = "0000000000000000000000000000000000000000000000000000000000000000";
    FILE *file = fopen(key_file("client.pin"), "r");

    server_rules.pinned_certs = pins;
    expect_failure((struct attempt){
        .server_cert = "server", .server_name = "localhost", .client = "client", .verify = true});
    client_pins = pins;
    server_rules.pinned_certs = NULL;
    expect_failure((struct attempt){.server_cert = "server", .server_name = "localhost"});
    expect_failure((struct attempt){.server_cert = "server", .server_name = "127.0.0.1"});
    client_pins = NULL;
    server_rules.pinned_certs = pins;
    pins[64] = ' ';
    cr_assert_eq(fread(pins + 65, 1, 64, file), 64);
    fclose(file);
    expect_success((struct attempt){
        .server_cert = "server", .server_name = "localhost", .client = "client", .verify = true});
}

/* Starts all handshakes at the same time. */
Test(tls_handshake, number_of_handshakes_in_a_second_is_limited)
{
    struct tls_context *context;
    char reason[256];

    server_rules.connection_rate_limit = 2;
    context = server_context("server", false);
    for (int i = 0; i < 4; i++) {
        connect_with(tls_context_ref(context), client_context("ca.pem", NULL), NULL);
        cr_expect_eq(tls_stream_handshake(&server), i < 2 ? STREAM_AGAIN : STREAM_FAILED);
        tls_stream_explain(&server, reason, sizeof reason);
        cr_expect_eq(strstr(reason, "connection_rate_limit") != NULL, i >= 2, "%s", reason);
        close_both();
    }
    tls_context_unref(context);
}
