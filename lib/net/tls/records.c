#include "lib/net/tls/records.h"

#include "lib/base/clock.h"

#include <assert.h>
#include <mbedtls/hkdf.h>
#include <mbedtls/ssl.h>
#include <sodium.h>
#include <string.h>

#define NUMBER_BYTES 8          /* of a record; TLS 1.2 sends it in front of AES-GCM */
#define EXTRA_BYTES_MAX_1_3 256 /* the most that a record of TLS 1.3 may be longer than its text */
#define HEAD_1_2_BYTES 13       /* what TLS 1.2 authenticates: number, type, version, length */
#define NEW_KEYS_MAX 100        /* in NEW_KEYS_NS */
#define NEW_KEYS_NS (10 * CLOCK_NS_PER_SEC)
#define IDLE_RECORDS_MAX 32 /* as in OpenSSL */
#define LABEL_BYTES_MAX 32

/* Types of handshake messages. */
#define NEW_SESSION_TICKET 4
#define KEY_UPDATE 24

/* Describes the IV of AES-GCM in TLS 1.2: 4 bytes are secret, and the record's number follows. */
#define SALT_BYTES 4

static bool has_number(const struct tls_records *records)
{
    return !records->is_1_3 && records->cipher != TLS_CIPHER_CHACHA;
}

static void put_number(unsigned char *out, uint64_t number, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++)
        out[i] = (unsigned char)(number >> (8 * (bytes - 1 - i)));
}

static void put_head(unsigned char *out, enum tls_content type, size_t len)
{
    out[0] = (unsigned char)type;
    out[1] = out[2] = 3; /* TLS 1.2; also in records of 1.3 */
    put_number(out + 3, len, 2);
}

/* --- keys ------------------------------------------------------------------------------------ */

static size_t secret_bytes(enum tls_cipher cipher)
{
    return cipher == TLS_CIPHER_AES_256 ? 48 : 32; /* SHA-384 or SHA-256 */
}

/* HKDF-Expand-Label without a context: RFC 8446, 7.1. */
static bool expand(const struct tls_records *records, const unsigned char *secret,
                   const char *label, unsigned char *out, size_t len)
{
    size_t label_len = strlen(label);
    size_t secret_len = secret_bytes(records->cipher);
    unsigned char info[3 + LABEL_BYTES_MAX + 1];

    put_number(info, len, 2);
    info[2] = (unsigned char)label_len;
    memcpy(info + 3, label, label_len);
    info[3 + label_len] = 0;
    return mbedtls_hkdf_expand(
               mbedtls_md_info_from_type(secret_len == 48 ? MBEDTLS_MD_SHA384 : MBEDTLS_MD_SHA256),
               secret, secret_len, info, 3 + label_len + 1, out, len) == 0;
}

/* <secret> can be the old one of <keys>. */
static bool use_secret(const struct tls_records *records, struct tls_keys *keys,
                       const unsigned char *secret)
{
    keys->count = 0;
    memmove(keys->secret, secret, secret_bytes(records->cipher));
    return expand(records, keys->secret, "tls13 key", keys->key,
                  tls_seal_key_bytes(records->cipher)) &&
           expand(records, keys->secret, "tls13 iv", keys->iv, sizeof keys->iv);
}

static bool use_next_secret(const struct tls_records *records, struct tls_keys *keys)
{
    unsigned char next[TLS_SECRET_BYTES_MAX];
    bool is_ok =
        expand(records, keys->secret, "tls13 traffic upd", next, secret_bytes(records->cipher)) &&
        use_secret(records, keys, next);

    sodium_memzero(next, sizeof next);
    return is_ok;
}

bool tls_records_use_secrets(struct tls_records *records, const unsigned char *in,
                             const unsigned char *out)
{
    return use_secret(records, &records->in, in) && use_secret(records, &records->out, out);
}

static size_t iv_bytes(enum tls_cipher cipher)
{
    return cipher == TLS_CIPHER_CHACHA ? TLS_NONCE_BYTES : SALT_BYTES;
}

void tls_records_use_block(struct tls_records *records, const unsigned char *block)
{
    struct tls_keys *of_client = records->is_server ? &records->in : &records->out;
    struct tls_keys *of_server = records->is_server ? &records->out : &records->in;
    size_t key_len = tls_seal_key_bytes(records->cipher);
    size_t iv_len = iv_bytes(records->cipher);

    memcpy(of_client->key, block, key_len);
    memcpy(of_server->key, block + key_len, key_len);
    memcpy(of_client->iv, block + 2 * key_len, iv_len);
    memcpy(of_server->iv, block + 2 * key_len + iv_len, iv_len);
}

void tls_records_fini(struct tls_records *records)
{
    sodium_memzero(records, sizeof *records);
    tls_seal_forget_keys();
}

/* The nonce of a record, and the bytes that are authenticated in addition to its text. */
struct sealing_of_record {
    struct tls_sealing how;
    unsigned char nonce[TLS_NONCE_BYTES];
    unsigned char more[HEAD_1_2_BYTES];
};

/* <head> is the record's, and <len> the length of its text. For AES-GCM in TLS 1.2, the sender chooses <number>. */
static void prepare(struct sealing_of_record *out, const struct tls_records *records,
                    const struct tls_keys *keys, const unsigned char *head, size_t len,
                    const unsigned char *number)
{
    unsigned char count[NUMBER_BYTES];

    put_number(count, keys->count, sizeof count);
    memcpy(out->nonce, keys->iv, sizeof out->nonce);
    if (has_number(records)) {
        memcpy(out->nonce + SALT_BYTES, number, NUMBER_BYTES);
    } else {
        for (size_t i = 0; i < NUMBER_BYTES; i++)
            out->nonce[SALT_BYTES + i] ^= count[i];
    }
    out->how = (struct tls_sealing){
        .cipher = records->cipher, .key = keys->key, .nonce = out->nonce, .more = out->more};
    if (records->is_1_3) {
        memcpy(out->more, head, TLS_RECORD_HEAD_BYTES);
        out->how.more_len = TLS_RECORD_HEAD_BYTES;
    } else {
        memcpy(out->more, count, NUMBER_BYTES);
        put_head(out->more + NUMBER_BYTES, head[0], len);
        out->how.more_len = HEAD_1_2_BYTES;
    }
}

/* --- sending --------------------------------------------------------------------------------- */

/* In TLS 1.3, the type is encrypted behind the text. */
size_t tls_records_seal(struct tls_records *records, enum tls_content type,
                        const struct iovec *pieces, size_t count, unsigned char *out)
{
    unsigned char *body = out + TLS_RECORD_HEAD_BYTES;
    struct iovec all[TLS_RECORD_PIECES_MAX + 1];
    struct sealing_of_record sealing;
    unsigned char last = (unsigned char)type;
    size_t len = 0;
    size_t size;

    assert(count <= TLS_RECORD_PIECES_MAX);
    for (size_t i = 0; i < count; i++) {
        all[i] = pieces[i];
        len += pieces[i].iov_len;
    }
    assert(len <= TLS_TEXT_BYTES_MAX);
    if (records->is_1_3) {
        all[count++] = (struct iovec){.iov_base = &last, .iov_len = 1};
        type = TLS_DATA;
        len++;
    }
    if (has_number(records)) {
        put_number(body, records->out.count, NUMBER_BYTES);
        body += NUMBER_BYTES;
    }
    size = (size_t)(body - out) + len + TLS_TAG_BYTES;
    put_head(out, type, size - TLS_RECORD_HEAD_BYTES);
    prepare(&sealing, records, &records->out, out, len, out + TLS_RECORD_HEAD_BYTES);
    records->out.count++;
    return tls_seal_encrypt(&sealing.how, all, count, body) ? size : 0;
}

bool tls_records_need_key(const struct tls_records *records)
{
    return records->owes_key || (records->is_1_3 && records->out.count >= TLS_KEY_RECORDS_MAX);
}

size_t tls_records_change_key(struct tls_records *records, unsigned char *out)
{
    unsigned char message[] = {KEY_UPDATE, 0, 0, 1, 0}; /* 0: the peer need not change its own */
    struct iovec piece = {.iov_base = message, .iov_len = sizeof message};
    size_t size = tls_records_seal(records, TLS_HANDSHAKE, &piece, 1, out);

    records->owes_key = false;
    return size > 0 && use_next_secret(records, &records->out) ? size : 0;
}

/* --- receiving ------------------------------------------------------------------------------- */

static size_t refuse(struct tls_records *records, unsigned char alert)
{
    records->refusal = alert;
    return 0;
}

/* The length of a record's body, according to its head. */
static size_t body_bytes(const unsigned char *head)
{
    return (size_t)head[3] << 8 | head[4];
}

/* Returns the alert for a record that begins with <head>, or 0. */
static unsigned char check_head(const struct tls_records *records, const unsigned char *head)
{
    size_t len = body_bytes(head);
    size_t len_max = records->is_1_3 ? TLS_TEXT_BYTES_MAX + EXTRA_BYTES_MAX_1_3
                                     : TLS_RECORD_BYTES_MAX - TLS_RECORD_HEAD_BYTES;

    if (records->is_1_3 ? head[0] != TLS_DATA
                        : head[0] < TLS_CHANGE_CIPHER_SPEC || head[0] > TLS_DATA)
        return MBEDTLS_SSL_ALERT_MSG_UNEXPECTED_MESSAGE;
    if (head[1] != 3 || head[2] != 3)
        return MBEDTLS_SSL_ALERT_MSG_PROTOCOL_VERSION;
    return len > len_max ? MBEDTLS_SSL_ALERT_MSG_RECORD_OVERFLOW : 0;
}

size_t tls_records_next(const struct tls_records *records, struct bytes in)
{
    const unsigned char *head = (const unsigned char *)in.data;

    if (in.len < TLS_RECORD_HEAD_BYTES)
        return 0;
    return TLS_RECORD_HEAD_BYTES + (check_head(records, head) == 0 ? body_bytes(head) : 0);
}

/* Each record without data costs time, and a peer could send them without end. */
static void count_idle(struct tls_records *records)
{
    if (++records->idle_records > IDLE_RECORDS_MAX)
        refuse(records, MBEDTLS_SSL_ALERT_MSG_UNEXPECTED_MESSAGE);
}

/* TLS 1.3 knows no warnings, apart from user_canceled, which close_notify follows. */
static void on_alert(struct tls_records *records, const unsigned char *alert, size_t len)
{
    if (len != 2)
        refuse(records, MBEDTLS_SSL_ALERT_MSG_DECODE_ERROR);
    else if (alert[1] == MBEDTLS_SSL_ALERT_MSG_CLOSE_NOTIFY)
        records->has_ended = true;
    else if (records->is_1_3 ? alert[1] != MBEDTLS_SSL_ALERT_MSG_USER_CANCELED
                             : alert[0] != MBEDTLS_SSL_ALERT_LEVEL_WARNING)
        records->peer_alert = alert[1];
}

static bool has_many_keys(struct tls_records *records)
{
    uint64_t now_ns = clock_now_ns();

    if (now_ns - records->new_keys_ns > NEW_KEYS_NS) {
        records->new_keys_ns = now_ns;
        records->new_keys = 0;
    }
    return ++records->new_keys > NEW_KEYS_MAX;
}

/* The peer uses a new key from its next record on. So this message must be the last one of its record. */
static void on_key_update(struct tls_records *records, unsigned char is_requested, bool is_last)
{
    if (!is_last || has_many_keys(records))
        refuse(records, MBEDTLS_SSL_ALERT_MSG_UNEXPECTED_MESSAGE);
    else if (is_requested > 1)
        refuse(records, MBEDTLS_SSL_ALERT_MSG_ILLEGAL_PARAMETER);
    else if (!use_next_secret(records, &records->in))
        refuse(records, MBEDTLS_SSL_ALERT_MSG_INTERNAL_ERROR);
    records->owes_key |= is_requested == 1;
}

/* The head of a handshake message has arrived. */
static void on_message(struct tls_records *records)
{
    const unsigned char *head = records->message;
    uint32_t len = (uint32_t)head[1] << 16 | (uint32_t)head[2] << 8 | head[3];

    if (head[0] == NEW_SESSION_TICKET && !records->is_server) {
        records->message_left = len; /* natter does not resume connections to other servers */
        records->message_len = 0;
    } else if (head[0] != KEY_UPDATE || len != 1) {
        refuse(records, MBEDTLS_SSL_ALERT_MSG_UNEXPECTED_MESSAGE);
    }
}

/* Reads handshake messages of TLS 1.3. One can end, and the next begin, anywhere in a record. */
static void on_messages(struct tls_records *records, const unsigned char *text, size_t len)
{
    while (len > 0 && records->refusal == 0) {
        size_t skipped = records->message_left < len ? records->message_left : len;

        text += skipped;
        len -= skipped;
        records->message_left -= (uint32_t)skipped;
        if (len == 0)
            return;
        records->message[records->message_len++] = *text++;
        len--;
        if (records->message_len == 4) {
            on_message(records);
        } else if (records->message_len == 5) {
            records->message_len = 0;
            on_key_update(records, records->message[4], len == 0);
        }
    }
}

static size_t on_content(struct tls_records *records, unsigned char type, const unsigned char *text,
                         size_t len)
{
    bool is_within_message = records->message_len > 0 || records->message_left > 0;

    if (type == TLS_DATA && len > 0 && !is_within_message) {
        records->idle_records = 0;
        return len;
    }
    count_idle(records);
    if (type == TLS_HANDSHAKE && !records->is_1_3)
        refuse(records, MBEDTLS_SSL_ALERT_MSG_NO_RENEGOTIATION);
    else if (type == TLS_HANDSHAKE && len > 0)
        on_messages(records, text, len);
    else if (type == TLS_ALERT && !is_within_message)
        on_alert(records, text, len);
    else if (type != TLS_DATA || is_within_message)
        refuse(records, MBEDTLS_SSL_ALERT_MSG_UNEXPECTED_MESSAGE);
    return 0;
}

/* Returns the length of the text without its type and the zeros behind that; 0 if there is no type. */
static size_t find_type(const unsigned char *text, size_t len)
{
    while (len > 0 && text[len - 1] == 0)
        len--;
    return len;
}

size_t tls_records_open(struct tls_records *records, struct bytes record, unsigned char *out)
{
    const unsigned char *head = (const unsigned char *)record.data;
    const unsigned char *body = head + TLS_RECORD_HEAD_BYTES;
    size_t number_len = has_number(records) ? NUMBER_BYTES : 0;
    struct sealing_of_record sealing;
    unsigned char type = head[0];
    size_t len = record.len - TLS_RECORD_HEAD_BYTES;

    if (check_head(records, head) != 0)
        return refuse(records, check_head(records, head));
    if (len < number_len + TLS_TAG_BYTES)
        return refuse(records, MBEDTLS_SSL_ALERT_MSG_BAD_RECORD_MAC);
    len -= number_len + TLS_TAG_BYTES;
    if (len > TLS_TEXT_BYTES_MAX + (records->is_1_3 ? 1 : 0))
        return refuse(records, MBEDTLS_SSL_ALERT_MSG_RECORD_OVERFLOW);
    prepare(&sealing, records, &records->in, head, len, body);
    records->in.count++;
    if (!tls_seal_decrypt(&sealing.how, body + number_len, len, out))
        return refuse(records, MBEDTLS_SSL_ALERT_MSG_BAD_RECORD_MAC);
    if (records->is_1_3) {
        len = find_type(out, len);
        if (len == 0)
            return refuse(records, MBEDTLS_SSL_ALERT_MSG_UNEXPECTED_MESSAGE);
        type = out[--len];
    }
    return on_content(records, type, out, len);
}
