#include "lib/net/tls/seal.h"

#include "lib/net/tls/libcrypto.h"

#include <assert.h>
#include <pthread.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

/* Up to this length, libsodium is faster than libcrypto. */
#define SHORT_BYTES 1024

enum direction { SEAL, UNSEAL, DIRECTIONS };

static EVP_CIPHER *ciphers[TLS_CIPHER_COUNT];
static pthread_key_t contexts_key; /* frees a thread's contexts */
static bool is_ready;

struct contexts {
    EVP_CIPHER_CTX *of[DIRECTIONS][TLS_CIPHER_COUNT];
    unsigned char buffer[TLS_SEAL_BUFFER_BYTES];
};

static _Thread_local struct contexts *contexts;

static void free_contexts(void *arg)
{
    struct contexts *mine = arg;

    for (int i = 0; i < DIRECTIONS * TLS_CIPHER_COUNT; i++)
        libcrypto.EVP_CIPHER_CTX_free(mine->of[i / TLS_CIPHER_COUNT][i % TLS_CIPHER_COUNT]);
    free(mine);
}

/* libcrypto's configuration file could name other implementations: natter does not read it. */
static void init_once(void)
{
    static const char *const names[] = {[TLS_CIPHER_AES_256] = "AES-256-GCM",
                                        [TLS_CIPHER_CHACHA] = "ChaCha20-Poly1305",
                                        [TLS_CIPHER_AES_128] = "AES-128-GCM"};
    bool has_all = libcrypto_load() == NULL &&
                   libcrypto.OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, NULL) == 1;

    for (int i = 0; i < TLS_CIPHER_COUNT && has_all; i++) {
        ciphers[i] = libcrypto.EVP_CIPHER_fetch(NULL, names[i], NULL);
        has_all = ciphers[i] != NULL;
    }
    is_ready =
        has_all && sodium_init() >= 0 && pthread_key_create(&contexts_key, free_contexts) == 0;
}

bool tls_seal_init(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    return pthread_once(&once, init_once) == 0 && is_ready;
}

bool tls_seal_has_fast_aes(void)
{
    return crypto_aead_aes256gcm_is_available() != 0;
}

size_t tls_seal_key_bytes(enum tls_cipher cipher)
{
    return cipher == TLS_CIPHER_AES_128 ? 16 : 32;
}

static bool suits_sodium(const struct tls_sealing *how, size_t len)
{
    return how->cipher == TLS_CIPHER_AES_256 && len <= SHORT_BYTES && tls_seal_has_fast_aes();
}

static bool has_contexts(void)
{
    if (contexts == NULL) {
        contexts = calloc(1, sizeof *contexts);
        if (contexts != NULL && pthread_setspecific(contexts_key, contexts) != 0) {
            free(contexts);
            contexts = NULL;
        }
    }
    return contexts != NULL;
}

unsigned char *tls_seal_buffer(void)
{
    return has_contexts() ? contexts->buffer : NULL;
}

/* Returns this thread's context, with the key and nonce of <how>. NULL if out of memory. */
static EVP_CIPHER_CTX *prepare(const struct tls_sealing *how, enum direction direction)
{
    const EVP_CIPHER *cipher = NULL; /* a context that has its cipher keeps it */
    EVP_CIPHER_CTX **slot;

    if (!has_contexts())
        return NULL;
    slot = &contexts->of[direction][how->cipher];
    if (*slot == NULL) {
        *slot = libcrypto.EVP_CIPHER_CTX_new();
        cipher = ciphers[how->cipher];
    }
    if (*slot != NULL && libcrypto.EVP_CipherInit_ex2(*slot, cipher, how->key, how->nonce,
                                                      direction == SEAL, NULL) == 1)
        return *slot;
    libcrypto.EVP_CIPHER_CTX_free(*slot);
    *slot = NULL;
    return NULL;
}

static bool update(EVP_CIPHER_CTX *context, unsigned char *out, const unsigned char *in, size_t len)
{
    int n;

    return len == 0 || libcrypto.EVP_CipherUpdate(context, out, &n, in, (int)len) == 1;
}

static void gather(const struct iovec *pieces, size_t count, unsigned char *out)
{
    for (size_t i = 0; i < count; i++) {
        if (pieces[i].iov_len > 0)
            memcpy(out, pieces[i].iov_base, pieces[i].iov_len);
        out += pieces[i].iov_len;
    }
}

bool tls_seal_encrypt(const struct tls_sealing *how, const struct iovec *pieces, size_t count,
                      unsigned char *out)
{
    EVP_CIPHER_CTX *context;
    size_t len = 0;
    int n;

    assert(is_ready);
    for (size_t i = 0; i < count; i++)
        len += pieces[i].iov_len;
    if (suits_sodium(how, len)) {
        gather(pieces, count, out);
        return crypto_aead_aes256gcm_encrypt_detached(out, out + len, NULL, out, len, how->more,
                                                      how->more_len, NULL, how->nonce,
                                                      how->key) == 0;
    }
    context = prepare(how, SEAL);
    if (context == NULL || !update(context, NULL, how->more, how->more_len))
        return false;
    for (size_t i = 0; i < count; i++) {
        if (!update(context, out, pieces[i].iov_base, pieces[i].iov_len))
            return false;
        out += pieces[i].iov_len;
    }
    return libcrypto.EVP_CipherFinal_ex(context, out, &n) == 1 &&
           libcrypto.EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, TLS_TAG_BYTES, out) == 1;
}

bool tls_seal_decrypt(const struct tls_sealing *how, const unsigned char *in, size_t len,
                      unsigned char *out)
{
    unsigned char *tag = (unsigned char *)in + len; /* libcrypto only reads it */
    EVP_CIPHER_CTX *context;
    int n;

    assert(is_ready);
    if (suits_sodium(how, len))
        return crypto_aead_aes256gcm_decrypt_detached(out, NULL, in, len, tag, how->more,
                                                      how->more_len, how->nonce, how->key) == 0;
    context = prepare(how, UNSEAL);
    return context != NULL && update(context, NULL, how->more, how->more_len) &&
           update(context, out, in, len) &&
           libcrypto.EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, TLS_TAG_BYTES, tag) == 1 &&
           libcrypto.EVP_CipherFinal_ex(context, out + len, &n) == 1;
}
