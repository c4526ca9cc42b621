/* nkey: NATS keys as text.
 *
 * A key has 32 bytes. Its text is base32 of a prefix byte, the key and a checksum. The first letter
 * shows the kind: "U" for users, "N" for servers. A server id is such a text for 32 random bytes.
 *
 * Threads    Plain values. */
#ifndef NATTER_LIB_NATS_NKEY_H
#define NATTER_LIB_NATS_NKEY_H

#include "lib/base/bytes.h"

#define NKEY_BYTES 32
#define NKEY_TEXT_LEN 56
#define NKEY_SEED_TEXT_LEN 58

/* The value is the prefix byte: its upper five bits are the letter's position in the alphabet. */
enum nkey_kind {
    NKEY_ACCOUNT = 0x00,  /* A */
    NKEY_CLUSTER = 0x10,  /* C */
    NKEY_SERVER = 0x68,   /* N */
    NKEY_OPERATOR = 0x70, /* O */
    NKEY_USER = 0xa0,     /* U */
    NKEY_CURVE = 0xb8     /* X: for encryption, not for signatures */
};

/* Writes NKEY_TEXT_LEN characters and a NUL. */
void nkey_encode(enum nkey_kind kind, const uint8_t key[NKEY_BYTES], char out[NKEY_TEXT_LEN + 1]);

/* Reads a key of one kind. Returns false and leaves <key> unchanged if the length, a letter, the
 * checksum or the kind is wrong. Lower case is rejected. */
bool nkey_decode(enum nkey_kind kind, struct bytes text, uint8_t key[NKEY_BYTES]);

static inline bool nkey_is_valid(enum nkey_kind kind, const char *text)
{
    uint8_t key[NKEY_BYTES];

    return text != NULL && nkey_decode(kind, bytes_of_str(text), key);
}

/* Reads a seed ("SU..." for a user), the secret from which Ed25519 derives both keys. Returns false
 * and leaves <seed> unchanged on failure. */
bool nkey_decode_seed(enum nkey_kind kind, struct bytes text, uint8_t seed[NKEY_BYTES]);

/* Writes NKEY_SEED_TEXT_LEN characters and a NUL. */
void nkey_encode_seed(enum nkey_kind kind, const uint8_t seed[NKEY_BYTES],
                      char out[NKEY_SEED_TEXT_LEN + 1]);

#endif
