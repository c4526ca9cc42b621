#include "lib/net/tls/handshake.h"

#include "lib/net/tls/choice.h"
#include "lib/net/tls/flight.h"
#include "lib/net/tls/library.h"
#include "lib/net/tls/trust.h"

#include <errno.h>
#include <mbedtls/error.h>
#include <mbedtls/net_sockets.h>
#include <mbedtls/ssl.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#define RECEIVES_PER_STEP 16
#define ALERT_BYTES 7            /* an unencrypted record with an alert: head, level, description */
#define CERTIFICATE_REQUIRED 116 /* an alert of TLS 1.3 */

/* What mbedTLS exports. */
struct exported {
    unsigned char block[TLS_BLOCK_BYTES_MAX];          /* TLS 1.2 */
    unsigned char client_secret[TLS_SECRET_BYTES_MAX]; /* TLS 1.3 */
    unsigned char server_secret[TLS_SECRET_BYTES_MAX];
};

struct tls_handshake {
    mbedtls_ssl_context ssl;
    struct tls_context *context;
    struct tls_check check; /* of the peer's certificate */
    struct exported keys;
    bool has_input; /* the other side has sent a byte */
    bool has_keys;
    bool has_secrets; /* TLS 1.3: the keys are secrets */
    bool has_answer;  /* and the other side has sent something since */
    struct tls_flight flight;
    int failure;                     /* the error code of mbedTLS that ended it; 0: none */
    int error;                       /* errno of the socket, if that was the reason */
    unsigned char alert;             /* the peer's alert, if that was the reason */
    unsigned receives_left;          /* how often this step can still read from the socket */
    unsigned char last[ALERT_BYTES]; /* the last bytes that were received */
    bool wants_write;                /* there is output that the socket did not accept */
};

/* --- keys ------------------------------------------------------------------------------------ */

#if MBEDTLS_VERSION_MAJOR >= 3

#define RANDOM_BYTES 32

/* Derives the key block of TLS 1.2 from its master secret: RFC 5246, 6.3. The block for a cipher with shorter keys is
 * the beginning of the same bytes. */
static bool derive_block(struct exported *keys, const unsigned char *master, size_t len,
                         const unsigned char *client_random, const unsigned char *server_random,
                         mbedtls_tls_prf_types prf)
{
    unsigned char randoms[2 * RANDOM_BYTES];

    memcpy(randoms, server_random, RANDOM_BYTES);
    memcpy(randoms + RANDOM_BYTES, client_random, RANDOM_BYTES);
    return mbedtls_ssl_tls_prf(prf, master, len, "key expansion", randoms, sizeof randoms,
                               keys->block, sizeof keys->block) == 0;
}

static void on_secret(void *arg, mbedtls_ssl_key_export_type type, const unsigned char *secret,
                      size_t len, const unsigned char client_random[RANDOM_BYTES],
                      const unsigned char server_random[RANDOM_BYTES], mbedtls_tls_prf_types prf)
{
    struct tls_handshake *tls = arg;
    struct exported *keys = &tls->keys;

    if (len > TLS_SECRET_BYTES_MAX)
        return;
    if (type == MBEDTLS_SSL_KEY_EXPORT_TLS1_3_CLIENT_APPLICATION_TRAFFIC_SECRET) {
        memcpy(keys->client_secret, secret, len);
        tls->has_keys = tls->has_secrets = true;
    } else if (type == MBEDTLS_SSL_KEY_EXPORT_TLS1_3_SERVER_APPLICATION_TRAFFIC_SECRET) {
        memcpy(keys->server_secret, secret, len);
    } else if (type == MBEDTLS_SSL_KEY_EXPORT_TLS12_MASTER_SECRET) {
        tls->has_keys = derive_block(keys, secret, len, client_random, server_random, prf);
    }
}

void tls_handshake_export_keys(mbedtls_ssl_config *config)
{
    (void)config; /* each connection has a callback of its own */
}

static void begin_export(struct tls_handshake *tls)
{
    mbedtls_ssl_set_export_keys_cb(&tls->ssl, on_secret, tls);
}

#else

/* The callback belongs to the configuration, which all connections share. */
static _Thread_local struct tls_handshake *exporting;

static int on_block(void *arg, const unsigned char *master, const unsigned char *block,
                    size_t mac_len, size_t key_len, size_t iv_len,
                    const unsigned char client_random[32], const unsigned char server_random[32],
                    mbedtls_tls_prf_types prf)
{
    size_t len = 2 * (mac_len + key_len + iv_len);

    (void)arg, (void)master, (void)client_random, (void)server_random, (void)prf;
    exporting->has_keys = len <= sizeof exporting->keys.block;
    if (exporting->has_keys)
        memcpy(exporting->keys.block, block, len);
    return 0;
}

void tls_handshake_export_keys(mbedtls_ssl_config *config)
{
    mbedtls_ssl_conf_export_keys_ext_cb(config, on_block, NULL);
}

static void begin_export(struct tls_handshake *tls)
{
    exporting = tls;
}

#endif

/* Prepares <records> with the keys of <suite>. False if out of memory. */
static bool use_keys(const struct tls_handshake *tls, int suite, struct tls_records *records)
{
    const struct exported *keys = &tls->keys;
    bool is_server = tls_context_side(tls->context) == TLS_SERVER;

    *records = (struct tls_records){
        .cipher = tls_cipher_of_suite(suite), .is_server = is_server, .is_1_3 = tls->has_secrets};
    if (tls->has_secrets) {
        return tls_records_use_secrets(records,
                                       is_server ? keys->client_secret : keys->server_secret,
                                       is_server ? keys->server_secret : keys->client_secret);
    }
    tls_records_use_block(records, keys->block);
    return true;
}

/* mbedTLS keeps the number of the next record as 8 bytes, with the highest first. */
static uint64_t record_number(const unsigned char *counter)
{
    uint64_t number = 0;

    for (size_t i = 0; i < sizeof number; i++)
        number = number << 8 | counter[i];
    return number;
}

bool tls_handshake_finish(struct tls_handshake *tls, struct tls_records *records)
{
    int suite = mbedtls_ssl_get_ciphersuite_id(mbedtls_ssl_get_ciphersuite(&tls->ssl));

    if (!tls->has_keys || mbedtls_ssl_check_pending(&tls->ssl) || !use_keys(tls, suite, records)) {
        tls->failure = MBEDTLS_ERR_SSL_UNEXPECTED_MESSAGE;
        (void)mbedtls_ssl_send_alert_message(&tls->ssl, MBEDTLS_SSL_ALERT_LEVEL_FATAL,
                                             MBEDTLS_SSL_ALERT_MSG_UNEXPECTED_MESSAGE);
        return false;
    }
    /* mbedTLS has used these keys already: for Finished in TLS 1.2, and for session tickets in 1.3. */
    records->in.count = record_number(tls->ssl.in_ctr);
    records->out.count = record_number(tls->ssl.cur_out_ctr);
    records->text_max = (uint32_t)mbedtls_ssl_get_max_out_record_payload(&tls->ssl);
    return true;
}

/* --- the socket functions for mbedTLS ---------------------------------------------------------- */

static int code_for_errno(struct tls_handshake *tls, int again, int failed)
{
    if (errno == EAGAIN)
        return again;
    tls->error = errno;
    return failed;
}

static void remember(struct tls_handshake *tls, const unsigned char *data, size_t len)
{
    size_t n = len < ALERT_BYTES ? len : ALERT_BYTES;

    tls->has_input |= len > 0;
    memmove(tls->last, tls->last + n, ALERT_BYTES - n);
    memcpy(tls->last + ALERT_BYTES - n, data + len - n, n);
}

/* The number of reads in a step is limited: mbedTLS skips alerts and reads on, so a peer that sends nothing else would
 * keep it from returning. The socket stays readable for the rest. */
static int on_receive(void *arg, unsigned char *out, size_t len)
{
    struct tls_handshake *tls = arg;
    ssize_t n;

    if (tls_flight_rest(&tls->flight).len == 0) {
        if (tls->receives_left == 0)
            return MBEDTLS_ERR_SSL_WANT_READ;
        tls->receives_left--;
    }
    n = tls_flight_receive(&tls->flight, out, len);
    if (n > 0) {
        remember(tls, out, (size_t)n);
        tls->has_answer = tls->has_secrets;
    }
    return n >= 0 ? (int)n
                  : code_for_errno(tls, MBEDTLS_ERR_SSL_WANT_READ, MBEDTLS_ERR_NET_RECV_FAILED);
}

#if MBEDTLS_VERSION_MAJOR >= 3

/* In TLS 1.3, a server that refuses the client's certificate has already sent its own last message. mbedTLS encrypts
 * its alert with a key that the client no longer uses. */
static bool is_unreadable_alert(const struct tls_handshake *tls)
{
    return tls->has_answer && tls_context_side(tls->context) == TLS_SERVER &&
           !mbedtls_ssl_is_handshake_over((mbedtls_ssl_context *)&tls->ssl);
}

static unsigned char alert_for(const struct tls_handshake *tls)
{
    uint32_t flags = mbedtls_ssl_get_verify_result(&tls->ssl);

    if (tls->failure == MBEDTLS_ERR_SSL_NO_CLIENT_CERTIFICATE)
        return CERTIFICATE_REQUIRED;
    if (tls->failure != MBEDTLS_ERR_X509_CERT_VERIFY_FAILED &&
        tls->failure != LIBRARY_BAD_CERTIFICATE)
        return MBEDTLS_SSL_ALERT_MSG_HANDSHAKE_FAILURE;
    if ((flags & MBEDTLS_X509_BADCERT_NOT_TRUSTED) != 0)
        return MBEDTLS_SSL_ALERT_MSG_UNKNOWN_CA;
    return (flags & MBEDTLS_X509_BADCERT_EXPIRED) != 0 ? MBEDTLS_SSL_ALERT_MSG_CERT_EXPIRED
                                                       : MBEDTLS_SSL_ALERT_MSG_BAD_CERT;
}

/* Sends an alert that the client can read. Returns false if mbedTLS has done so. */
static bool send_readable_alert(struct tls_handshake *tls)
{
    unsigned char message[] = {MBEDTLS_SSL_ALERT_LEVEL_FATAL, alert_for(tls)};
    struct iovec piece = {.iov_base = message, .iov_len = sizeof message};
    unsigned char record[sizeof message + TLS_RECORD_EXTRA_BYTES];
    struct tls_records records;

    if (!is_unreadable_alert(tls))
        return false;
    if (use_keys(tls, tls->ssl.session_negotiate->ciphersuite, &records))
        (void)tls_flight_send(&tls->flight, record,
                              tls_records_seal(&records, TLS_ALERT, &piece, 1, record));
    tls_records_fini(&records);
    return true;
}

#else

static bool is_unreadable_alert(const struct tls_handshake *tls)
{
    (void)tls;
    return false;
}

static bool send_readable_alert(struct tls_handshake *tls)
{
    (void)tls;
    return false;
}

#endif

/* Sends the alerts that mbedTLS does not. In TLS 1.2, that is the one for a client without a certificate. */
static void send_last_alert(struct tls_handshake *tls)
{
    if (!send_readable_alert(tls) && tls->failure == MBEDTLS_ERR_SSL_NO_CLIENT_CERTIFICATE)
        (void)mbedtls_ssl_send_alert_message(&tls->ssl, MBEDTLS_SSL_ALERT_LEVEL_FATAL,
                                             MBEDTLS_SSL_ALERT_MSG_HANDSHAKE_FAILURE);
}

static int on_send(void *arg, const unsigned char *data, size_t len)
{
    struct tls_handshake *tls = arg;
    ssize_t n;

    if (is_unreadable_alert(tls))
        return (int)len;
    n = tls_flight_send(&tls->flight, data, len);
    return n >= 0 ? (int)n
                  : code_for_errno(tls, MBEDTLS_ERR_SSL_WANT_WRITE, MBEDTLS_ERR_NET_SEND_FAILED);
}

/* --- errors ---------------------------------------------------------------------------------- */

static bool is_clean_end(int failure)
{
    return failure == MBEDTLS_ERR_SSL_PEER_CLOSE_NOTIFY || failure == MBEDTLS_ERR_SSL_CONN_EOF;
}

/* A peer that rejects a handshake sends an alert and closes. Writing may then fail before we have read that alert. */
static void read_last_alert(struct tls_handshake *tls)
{
    unsigned char record[ALERT_BYTES];

    if (tls_flight_receive(&tls->flight, record, sizeof record) != ALERT_BYTES ||
        record[0] != MBEDTLS_SSL_MSG_ALERT)
        return;
    tls->failure = MBEDTLS_ERR_SSL_FATAL_ALERT_MESSAGE;
    tls->error = 0;
    tls->alert = record[ALERT_BYTES - 1];
}

/* The result of every call after a failure. */
static ssize_t end_result(const struct tls_handshake *tls)
{
    if (is_clean_end(tls->failure) || tls->error == EPIPE)
        return STREAM_CLOSED;
    errno = tls->error != 0 ? tls->error : EPROTO;
    return STREAM_FAILED;
}

/* A client that rejects a server's certificate by TLS 1.3 may not encrypt its alert, and mbedTLS does not accept
 * that. */
static bool is_plain_alert(const struct tls_handshake *tls, int code)
{
    const unsigned char *head = tls->last;

    return code == MBEDTLS_ERR_SSL_INVALID_MAC && head[0] == TLS_ALERT && head[3] == 0 &&
           head[4] == 2;
}

/* Converts a return code of mbedTLS to a result of stream.h. */
static ssize_t result_for(struct tls_handshake *tls, int code)
{
    tls->wants_write = code == MBEDTLS_ERR_SSL_WANT_WRITE;
    if (code == MBEDTLS_ERR_SSL_WANT_READ || code == MBEDTLS_ERR_SSL_WANT_WRITE)
        return STREAM_AGAIN;
    tls->failure = code == 0 ? MBEDTLS_ERR_SSL_CONN_EOF : code;
    if (is_plain_alert(tls, code)) {
        tls->failure = MBEDTLS_ERR_SSL_FATAL_ALERT_MESSAGE;
        tls->alert = tls->last[ALERT_BYTES - 1];
    } else if (code == MBEDTLS_ERR_SSL_FATAL_ALERT_MESSAGE) {
        tls->alert = tls->ssl.in_msg[1];
    } else if (code == MBEDTLS_ERR_NET_SEND_FAILED) {
        read_last_alert(tls);
    } else if (!is_clean_end(tls->failure)) {
        send_last_alert(tls);
    }
    (void)tls_flight_flush(&tls->flight);
    return end_result(tls);
}

void tls_alert_explain(unsigned char alert, char *out, size_t size)
{
    static const char *const meanings[256] = {
        [MBEDTLS_SSL_ALERT_MSG_UNKNOWN_CA] = "it does not trust the CA that signed our certificate",
        [MBEDTLS_SSL_ALERT_MSG_CERT_EXPIRED] = "our certificate has expired",
        [MBEDTLS_SSL_ALERT_MSG_BAD_CERT] = "it does not accept our certificate",
        [MBEDTLS_SSL_ALERT_MSG_UNSUPPORTED_CERT] =
            "our certificate is not meant for this: see its extendedKeyUsage",
        [MBEDTLS_SSL_ALERT_MSG_HANDSHAKE_FAILURE] =
            "no common cipher suite, curve or key type, or it requires a certificate",
        [MBEDTLS_SSL_ALERT_MSG_PROTOCOL_VERSION] = "no common version of TLS",
        [CERTIFICATE_REQUIRED] = "it requires a certificate, and we have none",
    };

    if (alert == MBEDTLS_SSL_ALERT_MSG_PROTOCOL_VERSION && !LIBRARY_HAS_TLS_1_3)
        snprintf(out, size, "the peer rejected the version of TLS: " LIBRARY_WITHOUT_TLS_1_3);
    else if (meanings[alert] != NULL)
        snprintf(out, size, "the peer rejected the handshake: %s", meanings[alert]);
    else
        snprintf(out, size, "the peer rejected the handshake: TLS alert %d", alert);
}

/* False if the peer's certificate was not the reason. */
static bool explain_certificate(const struct tls_handshake *tls, char *out, size_t size)
{
    return (tls->failure == MBEDTLS_ERR_X509_CERT_VERIFY_FAILED ||
            tls->failure == LIBRARY_BAD_CERTIFICATE) &&
           tls_check_explain(&tls->check, out, size);
}

#if MBEDTLS_VERSION_MAJOR >= 3

static bool needs_tls_1_3(const struct tls_handshake *)
{
    return false;
}

#else

/* Whether a client has offered only the cipher suites of TLS 1.3, which begin with 0x13 (RFC 8446, B.4). mbedTLS 2.28
 * takes such a ClientHello for one of TLS 1.2, checks its lengths, and finds no suite. */
static bool needs_tls_1_3(const struct tls_handshake *tls)
{
    constexpr size_t session_id_at = 38; /* after the type, length, version and random bytes */
    const unsigned char *at;
    bool has_1_3 = false;

    if (tls->failure != MBEDTLS_ERR_SSL_NO_CIPHER_CHOSEN ||
        tls->ssl.state != MBEDTLS_SSL_CLIENT_HELLO)
        return false;
    at = tls->ssl.in_msg + session_id_at;
    at += 1 + at[0];
    for (int count = (at[0] << 8 | at[1]) / 2; count > 0; count--) {
        bool is_signal; /* no suite, but a value of RFC 5746 or 8701 */

        at += 2;
        is_signal = (at[0] == 0 && at[1] == 0xff) || (at[0] == at[1] && (at[0] & 0xf) == 0xa);
        if (at[0] != 0x13 && !is_signal)
            return false;
        has_1_3 |= at[0] == 0x13;
    }
    return has_1_3;
}

#endif

bool tls_handshake_met_plaintext(const struct tls_handshake *tls)
{
    return tls->failure == MBEDTLS_ERR_SSL_INVALID_RECORD;
}

bool tls_handshake_met_silence(const struct tls_handshake *tls)
{
    return !tls->has_input && tls->failure != MBEDTLS_ERR_SSL_FATAL_ALERT_MESSAGE;
}

void tls_handshake_explain(const struct tls_handshake *tls, char *out, size_t size)
{
    if (tls->failure == MBEDTLS_ERR_SSL_FATAL_ALERT_MESSAGE)
        tls_alert_explain(tls->alert, out, size);
    else if (is_clean_end(tls->failure))
        snprintf(out, size, "the peer closed the connection");
    else if (tls->error != 0)
        snprintf(out, size, "%s", strerror(tls->error));
    else if (tls->failure == TLS_NOT_PINNED)
        snprintf(out, size, "the key of its certificate is not in pinned_certs");
    else if (tls->failure == TLS_TOO_MANY)
        snprintf(out, size, "too many handshakes in this second: see connection_rate_limit");
    else if (tls->failure == MBEDTLS_ERR_SSL_NO_CLIENT_CERTIFICATE)
        snprintf(out, size, "the peer sent no certificate, and verify requires one");
    else if (tls->failure == TLS_EMPTY_ISSUER)
        snprintf(out, size, "the peer's certificate " TLS_EMPTY_ISSUER_TEXT);
    else if (needs_tls_1_3(tls))
        snprintf(out, size, "the peer offers only TLS 1.3, but " LIBRARY_WITHOUT_TLS_1_3);
    else if (tls_handshake_met_plaintext(tls))
        snprintf(out, size, "the peer does not speak TLS");
    else if (!explain_certificate(tls, out, size))
        mbedtls_strerror(tls->failure, out, size);
}

/* --- the handshake --------------------------------------------------------------------------- */

ssize_t tls_handshake_step(struct tls_handshake *tls)
{
    int code;

    if (tls->failure != 0)
        return end_result(tls);
    tls->receives_left = RECEIVES_PER_STEP;
    begin_export(tls);
    do {
        code = mbedtls_ssl_handshake(&tls->ssl);
        if ((code == 0 || code == MBEDTLS_ERR_SSL_WANT_READ) && !tls_flight_flush(&tls->flight))
            code = code_for_errno(tls, MBEDTLS_ERR_SSL_WANT_WRITE, MBEDTLS_ERR_NET_SEND_FAILED);
    } while (code == MBEDTLS_ERR_SSL_WANT_READ && tls_flight_rest(&tls->flight).len > 0);
    tls->wants_write = false;
    return code == 0 ? 0 : result_for(tls, code);
}

bool tls_handshake_wants_write(const struct tls_handshake *tls)
{
    return tls->wants_write;
}

/* --- beginning and end ----------------------------------------------------------------------- */

bool tls_handshake_accept_address(struct tls_handshake *tls, const char *ip)
{
    return !tls_is_address(ip) || tls_check_accept(&tls->check, TLS_NAME_ADDRESS, ip);
}

bool tls_handshake_accept_name(struct tls_handshake *tls, const char *name)
{
    return tls_check_accept(&tls->check, TLS_NAME_OTHER, name);
}

/* Sets the name or IP address that the certificate must contain. An IP address must not be in SNI. Without a name, call
 * mbedtls_ssl_set_hostname(NULL): otherwise mbedTLS 3.6 rejects every certificate. */
static bool expect_server(struct tls_handshake *tls, const char *server_name)
{
    bool has_name = server_name != NULL && !tls_is_address(server_name);

    tls_check_init(&tls->check, tls_context_trust(tls->context), &tls->ssl);
    return (server_name == NULL || tls_check_accept(&tls->check, TLS_NAME_DIALLED, server_name)) &&
           mbedtls_ssl_set_hostname(&tls->ssl, has_name ? server_name : NULL) == 0;
}

/* If connection_rate_limit is reached, the handshake fails at once, without memory for a session. */
static bool set_up_session(struct tls_handshake *tls, const char *server_name)
{
    if (tls_context_side(tls->context) == TLS_SERVER && !tls_context_admit(tls->context)) {
        tls->failure = TLS_TOO_MANY;
        return true;
    }
    return mbedtls_ssl_setup(&tls->ssl, tls_context_config(tls->context)) == 0 &&
           expect_server(tls, server_name);
}

struct tls_handshake *tls_handshake_new(struct tls_context *context, int fd,
                                        const char *server_name)
{
    struct tls_handshake *tls = calloc(1, sizeof *tls);

    if (tls == NULL)
        return NULL;
    mbedtls_ssl_init(&tls->ssl);
    tls->context = tls_context_ref(context);
    tls->flight.fd = fd;
    tls->wants_write = tls_context_side(context) == TLS_CLIENT; /* it starts the handshake */
    if (!set_up_session(tls, server_name)) {
        tls_handshake_free(tls);
        return NULL;
    }
    mbedtls_ssl_set_bio(&tls->ssl, tls, on_send, on_receive, NULL);
    return tls;
}

void tls_handshake_free(struct tls_handshake *tls)
{
    if (tls == NULL)
        return;
    mbedtls_ssl_free(&tls->ssl);
    tls_context_unref(tls->context);
    tls_check_fini(&tls->check);
    sodium_memzero(&tls->keys, sizeof tls->keys);
    free(tls);
}

struct bytes tls_handshake_rest(const struct tls_handshake *tls)
{
    return tls_flight_rest(&tls->flight);
}

const struct mbedtls_x509_crt *tls_handshake_certificate(const struct tls_handshake *tls)
{
    return mbedtls_ssl_get_peer_cert(&tls->ssl);
}

const char *tls_handshake_version(const struct tls_handshake *tls)
{
    return mbedtls_ssl_get_version(&tls->ssl);
}

const char *tls_handshake_suite(const struct tls_handshake *tls)
{
    return mbedtls_ssl_get_ciphersuite(&tls->ssl);
}
