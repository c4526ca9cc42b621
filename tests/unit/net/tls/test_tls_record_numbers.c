/* Records after the handshake continue the numbers that mbedTLS has used. The client here is mbedTLS alone, so it
 * counts by itself. It can decrypt a record only if that has the next number. */
#include "tests/unit/net/tls/tls_pair.h"

/* Not in the public headers of mbedTLS. It encrypts and sends <out_msg>. */
int mbedtls_ssl_write_record(mbedtls_ssl_context *ssl, int flush);

static mbedtls_ssl_config config;
static mbedtls_ssl_context ssl;
static bool holds_finished; /* the test sends the client's Finished of TLS 1.2 itself */

static int on_send(void *arg, const unsigned char *data, size_t len)
{
    (void)arg;
    if (!holds_finished || ssl.transform_out == NULL)
        cr_assert_eq(write(server_wire, data, len), (ssize_t)len);
    return (int)len;
}

static int on_receive(void *arg, unsigned char *out, size_t len)
{
    ssize_t n = read(server_wire, out, len);

    (void)arg;
    return n < 0 ? MBEDTLS_ERR_SSL_WANT_READ : (int)n;
}

static void begin_both(bool allows_1_3)
{
    client.fd = client_wire = -1;
    begin(&server, &server_wire, server_context("server", false), NULL);
    mbedtls_ssl_config_init(&config);
    mbedtls_ssl_init(&ssl);
    cr_assert_eq(mbedtls_ssl_config_defaults(&config, MBEDTLS_SSL_IS_CLIENT,
                                             MBEDTLS_SSL_TRANSPORT_STREAM,
                                             MBEDTLS_SSL_PRESET_DEFAULT),
                 0);
    mbedtls_ssl_conf_rng(&config, library_random, NULL);
    mbedtls_ssl_conf_authmode(&config, MBEDTLS_SSL_VERIFY_NONE);
    library_set_versions(&config, true, allows_1_3);
    cr_assert_eq(mbedtls_ssl_setup(&ssl, &config), 0);
    mbedtls_ssl_set_bio(&ssl, NULL, on_send, on_receive, NULL);
}

static void end_both(void)
{
    mbedtls_ssl_free(&ssl);
    mbedtls_ssl_config_free(&config);
    close_both();
}

TestSuite(tls_record_numbers, .fini = end_both, .timeout = 300);

/* Each side has a few turns. Returns the server's result. */
static ssize_t take_turns(void)
{
    ssize_t result = STREAM_AGAIN;

    for (int turn = 0; turn < 5; turn++) {
        (void)mbedtls_ssl_handshake(&ssl);
        result = tls_stream_handshake(&server);
    }
    return result;
}

static void expect_data_in_both_directions(void)
{
    unsigned char room[16];

    cr_assert_eq(take_turns(), 0);
    cr_assert_eq(mbedtls_ssl_write(&ssl, (const unsigned char *)"ping", 4), 4);
    cr_expect_eq(read_into(&server, room, sizeof room), 4);
    cr_expect_eq(write_text(&server, "pong!"), 5);
    for (int turn = 0; turn < 5 && mbedtls_ssl_read(&ssl, room, sizeof room) != 5; turn++)
        continue; /* it returns after each ticket */
    cr_expect_arr_eq(room, "pong!", 5);
}

static void send_record(int type, const void *text, size_t len)
{
    ssl.out_msgtype = type;
    ssl.out_msglen = len;
    memcpy(ssl.out_msg, text, len);
    cr_assert_eq(mbedtls_ssl_write_record(&ssl, 1), 0);
}

#define FINISHED_BYTES 16

/* Performs a handshake of TLS 1.2, but returns the client's Finished instead of sending it. */
static void hold_finished(unsigned char out[FINISHED_BYTES])
{
    static const unsigned char head[] = {MBEDTLS_SSL_HS_FINISHED, 0, 0, FINISHED_BYTES - 4};

    begin_both(false);
    holds_finished = true;
    cr_assert_eq(take_turns(), STREAM_AGAIN);
    holds_finished = false;
    memset(ssl.cur_out_ctr, 0, sizeof ssl.cur_out_ctr);
    memcpy(out, head, sizeof head);
    memcpy(out + sizeof head, ssl.own_verify_data, FINISHED_BYTES - sizeof head);
}

Test(tls_record_numbers, continue_after_finished_of_1_2)
{
    begin_both(false);
    expect_data_in_both_directions();
}

Test(tls_record_numbers, continue_after_the_tickets_of_1_3)
{
    begin_both(true);
    expect_data_in_both_directions();
    cr_expect_str_eq(tls_stream_version(&server), LIBRARY_HAS_TLS_1_3 ? "TLSv1.3" : "TLSv1.2");
}

Test(tls_record_numbers, continue_after_a_warning_before_finished)
{
    static const unsigned char warning[] = {MBEDTLS_SSL_ALERT_LEVEL_WARNING,
                                            MBEDTLS_SSL_ALERT_MSG_UNRECOGNIZED_NAME};
    unsigned char finished[FINISHED_BYTES];

    hold_finished(finished);
    send_record(MBEDTLS_SSL_MSG_ALERT, warning, sizeof warning);
    send_record(MBEDTLS_SSL_MSG_HANDSHAKE, finished, sizeof finished);
    expect_data_in_both_directions();
}

/* Older versions of mbedTLS refuse handshake messages that are split. */
Test(tls_record_numbers, continue_after_a_split_finished)
{
    unsigned char finished[FINISHED_BYTES];

    hold_finished(finished);
    send_record(MBEDTLS_SSL_MSG_HANDSHAKE, finished, 6);
    send_record(MBEDTLS_SSL_MSG_HANDSHAKE, finished + 6, sizeof finished - 6);
    if (MBEDTLS_VERSION_NUMBER >= 0x03060300)
        expect_data_in_both_directions();
    else
        cr_expect_eq(take_turns(), STREAM_FAILED);
}
