/* tls_seal: encrypts and decrypts the records of TLS.
 *
 * Uses OpenSSL's libcrypto, which is ten times as fast as mbedTLS. An idle connection keeps only the bytes of its keys.
 * Each thread keeps the keys that it used last in their prepared form. So a key is prepared at most once for all
 * records of one read or write.
 *
 * Threads  Any.
 * Memory   Each thread allocates a buffer and contexts for libcrypto at their first use, and frees them when it
 *          ends. */
#ifndef NATTER_LIB_NET_TLS_SEAL_H
#define NATTER_LIB_NET_TLS_SEAL_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/uio.h>

enum tls_cipher { TLS_CIPHER_AES_256, TLS_CIPHER_CHACHA, TLS_CIPHER_AES_128, TLS_CIPHER_COUNT };

#define TLS_KEY_BYTES_MAX 32
#define TLS_NONCE_BYTES 12
#define TLS_TAG_BYTES 16

/* Call this before anything else. False if a library cannot be initialized. */
bool tls_seal_init(void);

/* Whether the CPU has AES instructions. With them AES-256-GCM is the fastest cipher, otherwise
 * ChaCha20-Poly1305. */
bool tls_seal_has_fast_aes(void);

/* The length of the cipher's keys. */
size_t tls_seal_key_bytes(enum tls_cipher cipher);

/* This thread's buffer for encrypted records. NULL if out of memory. */
#define TLS_SEAL_BUFFER_BYTES ((size_t)160 << 10)
unsigned char *tls_seal_buffer(void);

/* Overwrites the keys that this thread keeps. Call it when a connection ends, or moves to another thread. */
void tls_seal_forget_keys(void);

struct tls_sealing {
    enum tls_cipher cipher;
    const unsigned char *key;   /* tls_seal_key_bytes() */
    const unsigned char *nonce; /* TLS_NONCE_BYTES; never the same twice with one key */
    const unsigned char *more;  /* authenticated, but not encrypted */
    size_t more_len;
};

/* Encrypts <pieces>, one after the other, and writes them to <out>, followed by the tag. <out> must not overlap them.
 * False if out of memory. */
bool tls_seal_encrypt(const struct tls_sealing *how, const struct iovec *pieces, size_t count,
                      unsigned char *out);

/* Decrypts <len> bytes of <in>, which the tag follows. <out> can be <in>, but must not overlap it otherwise. False if
 * the bytes were changed on the way, or out of memory; then <out> contains nothing useful. */
bool tls_seal_decrypt(const struct tls_sealing *how, const unsigned char *in, size_t len,
                      unsigned char *out);

#endif
