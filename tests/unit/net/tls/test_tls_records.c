#include "lib/net/tls/records.h"

#include <criterion/criterion.h>
#include <mbedtls/ssl.h>
#include <string.h>

static struct tls_records server;
static struct tls_records client;
static unsigned char record[TLS_RECORD_BYTES_MAX];
static unsigned char text[TLS_RECORD_BYTES_MAX];

/* Both sides of a connection, with keys that depend on <cipher>. */
static void begin(enum tls_cipher cipher, bool is_1_3)
{
    unsigned char secrets[2][TLS_BLOCK_BYTES_MAX];

    cr_assert(tls_seal_init());
    for (size_t i = 0; i < sizeof secrets; i++)
        secrets[i / sizeof secrets[0]][i % sizeof secrets[0]] = (unsigned char)(i * 11 + cipher);
    server = (struct tls_records){.cipher = cipher, .is_server = true, .is_1_3 = is_1_3};
    client = (struct tls_records){.cipher = cipher, .is_1_3 = is_1_3};
    if (is_1_3) {
        cr_assert(tls_records_use_secrets(&server, secrets[0], secrets[1]));
        cr_assert(tls_records_use_secrets(&client, secrets[1], secrets[0]));
    } else {
        tls_records_use_block(&server, secrets[0]);
        tls_records_use_block(&client, secrets[0]);
    }
}

static struct bytes seal(struct tls_records *from, enum tls_content type, const void *data,
                         size_t len)
{
    struct iovec piece = {(void *)data, len};
    size_t size = tls_records_seal(from, type, &piece, 1, record);

    cr_assert_gt(size, len);
    cr_assert_leq(size, len + TLS_RECORD_EXTRA_BYTES);
    cr_assert_eq(tls_records_next(from, bytes_of((char *)record, size)), size);
    return bytes_of((char *)record, size);
}

static void expect_carried(struct tls_records *from, struct tls_records *to, size_t len)
{
    static unsigned char data[TLS_TEXT_BYTES_MAX];

    for (size_t i = 0; i < len; i++)
        data[i] = (unsigned char)(i * 31 + len);
    cr_assert_eq(tls_records_open(to, seal(from, TLS_DATA, data, len), text), len);
    cr_assert_arr_eq(text, data, len);
    cr_assert_eq(to->refusal, 0);
}

Test(tls_records, carry_data_with_each_cipher_and_version)
{
    static const size_t lengths[] = {0, 1, 100, 1024, 1025, TLS_TEXT_BYTES_MAX};

    for (int i = 0; i < 2 * TLS_CIPHER_COUNT; i++) {
        begin((enum tls_cipher)(i / 2), i % 2 == 0);
        for (size_t at = 0; at < sizeof lengths / sizeof lengths[0]; at++) {
            expect_carried(&server, &client, lengths[at]);
            expect_carried(&client, &server, lengths[at]);
        }
    }
}

/* --- RFC 8448, 3 ("Simple 1-RTT Handshake") ---------------------------------------------------- */

static const unsigned char client_secret[32] = {
    0x9e, 0x40, 0x64, 0x6c, 0xe7, 0x9a, 0x7f, 0x9d, 0xc0, 0x5a, 0xf8, 0x88, 0x9b, 0xce, 0x65, 0x52,
    0x87, 0x5a, 0xfa, 0x0b, 0x06, 0xdf, 0x00, 0x87, 0xf7, 0x92, 0xeb, 0xb7, 0xc1, 0x75, 0x04, 0xa5};
static const unsigned char server_secret[32] = {
    0xa1, 0x1a, 0xf9, 0xf0, 0x55, 0x31, 0xf8, 0x56, 0xad, 0x47, 0x11, 0x6b, 0x45, 0xa9, 0x50, 0x32,
    0x82, 0x04, 0xb4, 0xf4, 0x4b, 0xfb, 0x6b, 0x3a, 0x4b, 0x4f, 0x1f, 0x3f, 0xcb, 0x63, 0x16, 0x43};
static const unsigned char client_data[] = {
    0x17, 0x03, 0x03, 0x00, 0x43, 0xa2, 0x3f, 0x70, 0x54, 0xb6, 0x2c, 0x94, 0xd0, 0xaf, 0xfa,
    0xfe, 0x82, 0x28, 0xba, 0x55, 0xcb, 0xef, 0xac, 0xea, 0x42, 0xf9, 0x14, 0xaa, 0x66, 0xbc,
    0xab, 0x3f, 0x2b, 0x98, 0x19, 0xa8, 0xa5, 0xb4, 0x6b, 0x39, 0x5b, 0xd5, 0x4a, 0x9a, 0x20,
    0x44, 0x1e, 0x2b, 0x62, 0x97, 0x4e, 0x1f, 0x5a, 0x62, 0x92, 0xa2, 0x97, 0x70, 0x14, 0xbd,
    0x1e, 0x3d, 0xea, 0xe6, 0x3a, 0xee, 0xbb, 0x21, 0x69, 0x49, 0x15, 0xe4};
static const unsigned char client_end[] = {0x17, 0x03, 0x03, 0x00, 0x13, 0xc9, 0x87, 0x27,
                                           0x60, 0x65, 0x56, 0x66, 0xb7, 0x4d, 0x7f, 0xf1,
                                           0x15, 0x3e, 0xfd, 0x6d, 0xb6, 0xd0, 0xb0, 0xe3};

Test(tls_records, match_rfc_8448)
{
    static const unsigned char end[] = {MBEDTLS_SSL_ALERT_LEVEL_WARNING, 0};
    unsigned char data[50];

    begin(TLS_CIPHER_AES_128, true);
    cr_assert(tls_records_use_secrets(&server, client_secret, server_secret));
    cr_assert(tls_records_use_secrets(&client, server_secret, client_secret));
    for (size_t i = 0; i < sizeof data; i++)
        data[i] = (unsigned char)i;
    cr_expect_eq(seal(&client, TLS_DATA, data, sizeof data).len, sizeof client_data);
    cr_expect_arr_eq(record, client_data, sizeof client_data);
    cr_expect_eq(seal(&client, TLS_ALERT, end, sizeof end).len, sizeof client_end);
    cr_expect_arr_eq(record, client_end, sizeof client_end);

    cr_expect_eq(
        tls_records_open(&server, bytes_of((const char *)client_data, sizeof client_data), text),
        sizeof data);
    cr_expect_arr_eq(text, data, sizeof data);
    cr_expect_eq(
        tls_records_open(&server, bytes_of((const char *)client_end, sizeof client_end), text), 0);
    cr_expect(server.has_ended);
}

/* --- new keys ---------------------------------------------------------------------------------- */

static void change_key(struct tls_records *from, struct tls_records *to)
{
    size_t size = tls_records_change_key(from, record);

    cr_assert_gt(size, 0);
    cr_assert_eq(tls_records_open(to, bytes_of((char *)record, size), text), 0);
    cr_assert_eq(to->refusal, 0);
}

Test(tls_records, change_their_keys_when_asked_and_after_many_records)
{
    static const unsigned char request[] = {24, 0, 0, 1, 1};

    for (int cipher = 0; cipher < TLS_CIPHER_COUNT; cipher++) {
        begin((enum tls_cipher)cipher, true);
        change_key(&client, &server);
        expect_carried(&client, &server, 10);
        cr_expect_not(tls_records_need_key(&server), "the client did not ask for it");
        server.out.count = client.in.count = TLS_KEY_RECORDS_MAX;
        cr_expect(tls_records_need_key(&server));
        change_key(&server, &client);
        cr_expect_not(tls_records_need_key(&server));
        expect_carried(&server, &client, 10);
    }
    cr_expect_eq(tls_records_open(&server, seal(&client, TLS_HANDSHAKE, request, 5), text), 0);
    cr_expect(tls_records_need_key(&server));
}

/* Versions of natter and others may send tickets of any size, in any number of records. */
Test(tls_records, clients_skip_session_tickets)
{
    static const unsigned char tickets[] = {4, 0, 0, 3, 'a', 'b', 'c', 4, 0, 0, 0, 4, 0, 0, 1, 'd'};

    for (size_t cut = 1; cut < sizeof tickets; cut++) {
        begin(TLS_CIPHER_AES_256, true);
        tls_records_open(&client, seal(&server, TLS_HANDSHAKE, tickets, cut), text);
        tls_records_open(&client, seal(&server, TLS_HANDSHAKE, tickets + cut, sizeof tickets - cut),
                         text);
        cr_expect_eq(client.refusal, 0, "cut after %zu bytes", cut);
        expect_carried(&server, &client, 10);
    }
}

/* --- what is refused --------------------------------------------------------------------------- */

/* A client sends this to a server, which refuses it with <alert>. */
static void expect_refused(bool is_1_3, enum tls_content type, const char *data, size_t len,
                           unsigned char alert)
{
    begin(TLS_CIPHER_AES_256, is_1_3);
    cr_expect_eq(tls_records_open(&server, seal(&client, type, data, len), text), 0);
    cr_expect_eq(server.refusal, alert, "type %d, length %zu: alert %d", type, len, server.refusal);
}

Test(tls_records, messages_that_do_not_belong_here_are_refused)
{
    enum {
        UNEXPECTED = MBEDTLS_SSL_ALERT_MSG_UNEXPECTED_MESSAGE,
        ILLEGAL = MBEDTLS_SSL_ALERT_MSG_ILLEGAL_PARAMETER,
        DECODE = MBEDTLS_SSL_ALERT_MSG_DECODE_ERROR,
        NO_RENEGOTIATION = MBEDTLS_SSL_ALERT_MSG_NO_RENEGOTIATION
    };

    expect_refused(false, TLS_HANDSHAKE, "\1\0\0\2ab", 6, NO_RENEGOTIATION); /* ClientHello */
    expect_refused(true, TLS_HANDSHAKE, "\1\0\0\2ab", 6, UNEXPECTED);
    expect_refused(true, TLS_HANDSHAKE, "\4\0\0\1a", 5, UNEXPECTED); /* a ticket from a client */
    expect_refused(true, TLS_HANDSHAKE, "", 0, UNEXPECTED);
    expect_refused(true, TLS_HANDSHAKE, "\x18\0\0\1\2", 5, ILLEGAL);
    expect_refused(true, TLS_HANDSHAKE, "\x18\0\0\2\0\0", 6, UNEXPECTED);
    expect_refused(true, TLS_HANDSHAKE, "\x18\0\0\1\0\x18", 6, UNEXPECTED); /* old key, new key */
    for (int is_1_3 = 0; is_1_3 < 2; is_1_3++) {
        expect_refused(is_1_3, TLS_CHANGE_CIPHER_SPEC, "\1", 1, UNEXPECTED);
        expect_refused(is_1_3, TLS_ALERT, "\1", 1, DECODE);
        expect_refused(is_1_3, TLS_ALERT, "\1\0\0", 3, DECODE);
    }
    expect_refused(true, 99, "a", 1, UNEXPECTED);
}

/* Data in the middle of a handshake message. */
Test(tls_records, messages_must_not_be_interrupted)
{
    begin(TLS_CIPHER_AES_256, true);
    cr_expect_eq(tls_records_open(&server, seal(&client, TLS_HANDSHAKE, "\x18\0", 2), text), 0);
    cr_expect_eq(server.refusal, 0);
    cr_expect_eq(tls_records_open(&server, seal(&client, TLS_DATA, "a", 1), text), 0);
    cr_expect_eq(server.refusal, MBEDTLS_SSL_ALERT_MSG_UNEXPECTED_MESSAGE);
}

Test(tls_records, records_without_data_are_limited)
{
    static const struct {
        enum tls_content type;
        const char *data;
        size_t len;
    } idle[] = {{TLS_DATA, "", 0}, {TLS_ALERT, "\1\x5a", 2}, {TLS_HANDSHAKE, "\x18\0\0\1\1", 5}};

    for (size_t i = 0; i < sizeof idle / sizeof idle[0]; i++) {
        unsigned sent = 0;

        begin(TLS_CIPHER_AES_256, true);
        for (; server.refusal == 0 && sent < 1000; sent++) {
            tls_records_open(&server, seal(&client, idle[i].type, idle[i].data, idle[i].len), text);
            if (idle[i].type == TLS_HANDSHAKE) /* the client has announced a new key */
                memcpy(&client.out, &server.in, sizeof client.out);
        }
        cr_expect_eq(sent, 33);
        cr_expect_eq(server.refusal, MBEDTLS_SSL_ALERT_MSG_UNEXPECTED_MESSAGE);
    }
}

Test(tls_records, new_keys_are_limited)
{
    unsigned sent = 0;

    begin(TLS_CIPHER_AES_256, true);
    for (; server.refusal == 0 && sent < 1000; sent++) {
        size_t size = tls_records_change_key(&client, record);

        tls_records_open(&server, bytes_of((char *)record, size), text);
        if (server.refusal == 0)
            expect_carried(&client, &server, 1);
    }
    cr_expect_eq(sent, 101);
}

Test(tls_records, alerts_end_the_connection)
{
    for (int is_1_3 = 0; is_1_3 < 2; is_1_3++) {
        begin(TLS_CIPHER_AES_256, is_1_3);
        cr_expect_eq(tls_records_open(&client, seal(&server, TLS_ALERT, "\2\x30", 2), text), 0);
        cr_expect_eq(client.peer_alert, MBEDTLS_SSL_ALERT_MSG_UNKNOWN_CA);
        cr_expect_eq(client.refusal, 0);
    }
}

/* Each bit of a record matters. */
Test(tls_records, changed_records_are_refused)
{
    for (int i = 0; i < 2 * TLS_CIPHER_COUNT; i++) {
        size_t bits = 1;

        for (size_t bit = 0; bit < bits; bit++) {
            struct bytes changed;

            begin((enum tls_cipher)(i / 2), i % 2 == 0);
            changed = seal(&client, TLS_DATA, "hello", 5);
            bits = 8 * changed.len;
            record[bit / 8] ^= (unsigned char)(1 << bit % 8);
            if (tls_records_next(&server, changed) > changed.len)
                continue; /* the server waits for more */
            changed.len = tls_records_next(&server, changed);
            cr_assert_eq(tls_records_open(&server, changed, text), 0);
            cr_assert_neq(server.refusal, 0, "bit %zu", bit);
        }
    }
}

Test(tls_records, repeated_records_are_refused)
{
    struct bytes sent;

    begin(TLS_CIPHER_AES_256, false);
    sent = seal(&client, TLS_DATA, "hello", 5);
    cr_expect_eq(tls_records_open(&server, sent, text), 5);
    cr_expect_eq(tls_records_open(&server, sent, text), 0);
    cr_expect_eq(server.refusal, MBEDTLS_SSL_ALERT_MSG_BAD_RECORD_MAC);
}

Test(tls_records, heads_that_cannot_be_right_are_refused_at_once)
{
    static const struct {
        unsigned char head[TLS_RECORD_HEAD_BYTES];
        unsigned char alert[2]; /* of TLS 1.2 and 1.3 */
    } heads[] = {
        {{'P', 'I', 'N', 'G', '\r'}, {10, 10}}, /* plain text */
        {{23, 3, 3, 0x48, 1}, {22, 22}},        /* too long */
        {{23, 3, 3, 0x41, 1}, {22, 22}},        /* its text is too long */
        {{23, 3, 1, 0, 50}, {70, 70}},
        {{23, 3, 3, 0, 3}, {20, 20}}, /* shorter than its tag */
        {{21, 3, 3, 0, 2}, {20, 10}}, /* an alert that is not encrypted */
    };

    for (size_t i = 0; i < 2 * (sizeof heads / sizeof heads[0]); i++) {
        size_t len;

        begin(TLS_CIPHER_AES_256, i % 2 == 1);
        memset(record, 0, sizeof record);
        memcpy(record, heads[i / 2].head, TLS_RECORD_HEAD_BYTES);
        cr_expect_eq(tls_records_next(&server, bytes_of((char *)record, 4)), 0);
        len = tls_records_next(&server, bytes_of((char *)record, TLS_RECORD_HEAD_BYTES));
        cr_expect_eq(tls_records_open(&server, bytes_of((char *)record, len), text), 0);
        cr_expect_eq(server.refusal, heads[i / 2].alert[i % 2], "head %zu: alert %d", i / 2,
                     server.refusal);
    }
}

Test(tls_records, record_with_nothing_but_padding_is_refused)
{
    static const unsigned char zeros[8];

    begin(TLS_CIPHER_AES_128, true);
    cr_expect_eq(tls_records_open(&server, seal(&client, (enum tls_content)0, zeros, 8), text), 0);
    cr_expect_eq(server.refusal, MBEDTLS_SSL_ALERT_MSG_UNEXPECTED_MESSAGE);
}
