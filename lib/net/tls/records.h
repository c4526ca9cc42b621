/* tls_records: the records of a TLS connection after its handshake. No I/O.
 *
 * mbedTLS performs the handshake, and its context is freed afterwards: see tls_handshake. What a connection needs from
 * then on are two keys and two counters. Supports TLS 1.2 (RFC 5246, 5288, 7905) and 1.3 (RFC 8446), with AES-GCM and
 * ChaCha20-Poly1305.
 *
 * Nonces     Each direction has a key of its own, which belongs to this connection only. Its nonce contains the number
 *            of the record. That number only grows: a record that was encrypted is never encrypted again, even if the
 *            socket did not accept it. Records of the handshake that used the same key have lower numbers. So no nonce
 *            repeats.
 * Refused    Everything that the peer must not send after the handshake: plain text, renegotiation, records that are
 *            too long or were changed, and empty records, warnings and new keys without end. Each has its alert. A new
 *            key costs as much as 25 small records, so a peer may have 100 in ten seconds.
 * Ownership  The caller's memory. The keys are in it: clear it with tls_records_fini().
 * Threads    One at a time. */
#ifndef NATTER_LIB_NET_TLS_RECORDS_H
#define NATTER_LIB_NET_TLS_RECORDS_H

#include "lib/base/bytes.h"
#include "lib/net/tls/seal.h"

#include <stdint.h>

#define TLS_TEXT_BYTES_MAX ((size_t)16 << 10) /* in one record */
#define TLS_RECORD_HEAD_BYTES 5
#define TLS_RECORD_EXTRA_BYTES 29 /* the most that tls_records_seal() adds: head, number and tag */
/* The longest record that a peer may send: TLS 1.2 allows 2048 bytes in addition to the text. */
#define TLS_RECORD_BYTES_MAX (TLS_RECORD_HEAD_BYTES + TLS_TEXT_BYTES_MAX + 2048)

#define TLS_RECORD_PIECES_MAX 64 /* of the text of one record */
#define TLS_SECRET_BYTES_MAX 48

/* Content types of records: RFC 8446, B.1. */
enum tls_content { TLS_CHANGE_CIPHER_SPEC = 20, TLS_ALERT, TLS_HANDSHAKE, TLS_DATA };

struct tls_keys {
    unsigned char key[TLS_KEY_BYTES_MAX];
    unsigned char iv[TLS_NONCE_BYTES];
    unsigned char secret[TLS_SECRET_BYTES_MAX]; /* TLS 1.3: where the next key comes from */
    uint64_t count;                             /* the number of the next record */
};

struct tls_records {
    enum tls_cipher cipher;
    bool is_server;
    bool is_1_3;
    bool owes_key;              /* the peer has asked for a new key: see tls_records_change_key() */
    bool has_ended;             /* the peer has sent close_notify */
    unsigned char peer_alert;   /* the fatal alert that the peer has sent, or 0 */
    unsigned char refusal;      /* the alert for what the peer has sent, or 0 */
    unsigned char idle_records; /* without data, one after the other */
    unsigned char message_len;  /* how many bytes of <message> have arrived */
    unsigned char message[5];   /* a handshake message begins with these: type, length, content */
    uint32_t message_left;      /* the bytes behind them, which are skipped */
    uint32_t text_max;          /* in one record to the peer */
    uint32_t new_keys;          /* of the peer, since <new_keys_ns> */
    uint64_t new_keys_ns;
    struct tls_keys in, out;
};

/* Each of these prepares <records> with the keys of a handshake. The caller sets <is_server>, <cipher> and <is_1_3>
 * before, and both counters afterwards, if the handshake has already used these keys.
 *
 * TLS 1.3: the traffic secrets of both directions (RFC 8446, 7.1), as long as the suite's hash. False if
 * out of memory. */
bool tls_records_use_secrets(struct tls_records *records, const unsigned char *in,
                             const unsigned char *out);

/* TLS 1.2: the key block (RFC 5246, 6.3). */
#define TLS_BLOCK_BYTES_MAX (2 * (TLS_KEY_BYTES_MAX + TLS_NONCE_BYTES))
void tls_records_use_block(struct tls_records *records, const unsigned char *block);

/* Overwrites the keys, and this thread's copies of them. */
void tls_records_fini(struct tls_records *records);

/* --- sending --- */

/* Encrypts <pieces>, at most <text_max> bytes in total, as one record. <out> has room for TLS_RECORD_EXTRA_BYTES more.
 * Returns the length of the record, or 0 if out of memory. */
size_t tls_records_seal(struct tls_records *records, enum tls_content type,
                        const struct iovec *pieces, size_t count, unsigned char *out);

/* TLS 1.3: whether it is time for a new key, because the peer has asked for it, or because the old one has encrypted
 * TLS_KEY_RECORDS_MAX records: RFC 8446, 5.5. */
#define TLS_KEY_RECORDS_MAX (UINT64_C(1) << 24)
bool tls_records_need_key(const struct tls_records *records);

/* Writes the record that announces a new key, and changes the key. <out> and the result as above. */
size_t tls_records_change_key(struct tls_records *records, unsigned char *out);

/* --- receiving --- */

/* Returns the length of the record that <in> begins with, which may not have arrived completely yet. Returns 0 if fewer
 * than TLS_RECORD_HEAD_BYTES are there, and that length if the record cannot be accepted. */
size_t tls_records_next(const struct tls_records *records, struct bytes in);

/* Decrypts <record>, a whole one, into <out>, which has room for its length. <out> must not overlap it. Returns the
 * length of the data; 0 also for records without data. Then look at <has_ended>, <peer_alert> and <refusal>: if one of
 * them is set, the connection is over. */
size_t tls_records_open(struct tls_records *records, struct bytes record, unsigned char *out);

#endif
