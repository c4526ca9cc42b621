#include "lib/net/tls/seal.h"

#include "lib/base/libcrypto.h"

#include <assert.h>
#include <limits.h>
#include <pthread.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

/* Up to this length, it is faster to copy the pieces of a record together than to encrypt each. */
#define SHORT_BYTES 1024

enum direction { SEAL, UNSEAL, DIRECTIONS };

static EVP_CIPHER *ciphers[TLS_CIPHER_COUNT];
static pthread_key_t contexts_key; /* frees a thread's contexts */
static bool is_ready;

/* A context of libcrypto, and the key that it was last given. */
struct slot {
    EVP_CIPHER_CTX *context; /* NULL: none yet */
    unsigned char key[TLS_KEY_BYTES_MAX];
};

struct contexts {
    struct slot of[DIRECTIONS][TLS_CIPHER_COUNT];
    unsigned char buffer[TLS_SEAL_BUFFER_BYTES];
};

static _Thread_local struct contexts *contexts;

/* libcrypto overwrites a context when it frees it. */
static void clear_slot(struct slot *slot)
{
    if (slot->context != NULL)
        libcrypto.EVP_CIPHER_CTX_free(slot->context);
    slot->context = NULL;
    sodium_memzero(slot->key, sizeof slot->key);
}

void tls_seal_forget_keys(void)
{
    for (enum tls_cipher cipher = 0; contexts != NULL && cipher < TLS_CIPHER_COUNT; cipher++) {
        clear_slot(&contexts->of[SEAL][cipher]);
        clear_slot(&contexts->of[UNSEAL][cipher]);
    }
}

static void free_contexts(void *mine)
{
    tls_seal_forget_keys();
    free(mine);
    contexts = NULL;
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
        ciphers[i] = libcrypto.EVP_CIPHER_fetch(nullptr, names[i], nullptr);
        has_all = ciphers[i] != nullptr;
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

/* Takes the same time for any key: the one in the slot may belong to another connection. */
static bool has_key(const struct slot *slot, const struct tls_sealing *how)
{
    return (tls_seal_key_bytes(how->cipher) == 16 ? crypto_verify_16(slot->key, how->key)
                                                  : crypto_verify_32(slot->key, how->key)) == 0;
}

/* Returns this thread's context, with the key and nonce of <how>. NULL if out of memory. */
static EVP_CIPHER_CTX *prepare(const struct tls_sealing *how, enum direction direction)
{
    /* A context keeps its cipher and its key if it is given NULL for them. */
    const EVP_CIPHER *cipher = nullptr;
    const unsigned char *key = nullptr;
    struct slot *slot;

    if (!has_contexts())
        return nullptr;
    slot = &contexts->of[direction][how->cipher];
    if (slot->context == nullptr || !has_key(slot, how))
        key = memcpy(slot->key, how->key, tls_seal_key_bytes(how->cipher));
    if (slot->context == nullptr) {
        slot->context = libcrypto.EVP_CIPHER_CTX_new();
        cipher = ciphers[how->cipher];
    }
    if (slot->context == nullptr ||
        libcrypto.EVP_CipherInit_ex2(slot->context, cipher, key, how->nonce, direction == SEAL,
                                     nullptr) != 1)
        clear_slot(slot);
    return slot->context;
}

/* Without <out>, the bytes are only authenticated. */
static bool update(EVP_CIPHER_CTX *context, unsigned char *out, const unsigned char *in, size_t len)
{
    int n;

    assert(len <= INT_MAX);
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
    struct iovec whole = {.iov_base = out};
    EVP_CIPHER_CTX *context;
    int n;

    assert(is_ready);
    for (size_t i = 0; i < count; i++)
        whole.iov_len += pieces[i].iov_len;
    if (count > 1 && whole.iov_len <= SHORT_BYTES) {
        gather(pieces, count, out);
        pieces = &whole;
        count = 1;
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
    context = prepare(how, UNSEAL);
    return context != NULL && update(context, NULL, how->more, how->more_len) &&
           update(context, out, in, len) &&
           libcrypto.EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, TLS_TAG_BYTES, tag) == 1 &&
           libcrypto.EVP_CipherFinal_ex(context, out + len, &n) == 1;
}
