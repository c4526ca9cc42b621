#include "lib/net/tls/seal.h"

#include "lib/base/libcrypto.h"

#include <assert.h>
#include <openssl/core_dispatch.h>
#include <openssl/core_names.h>
#include <pthread.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* Up to this length, it is faster to copy the pieces of a record together than to encrypt each. */
#define SHORT_BYTES 1024

enum direction { SEAL, UNSEAL, DIRECTIONS };

/* The functions of a cipher in libcrypto's provider: see provider-cipher(7). EVP_CipherInit_ex2() and its relatives
 * call the same, but those of OpenSSL 3.0 first look up the lengths of key and nonce by name. That takes longer than
 * encrypting a short record. */
struct cipher {
    EVP_CIPHER *fetched; /* keeps the provider loaded */
    void *provider;
    OSSL_FUNC_cipher_newctx_fn *new_context;
    OSSL_FUNC_cipher_freectx_fn *free_context;
    OSSL_FUNC_cipher_encrypt_init_fn *init[DIRECTIONS];
    OSSL_FUNC_cipher_update_fn *update;
    OSSL_FUNC_cipher_final_fn *final;
    OSSL_FUNC_cipher_get_ctx_params_fn *get;
    OSSL_FUNC_cipher_set_ctx_params_fn *set;
};

static struct cipher ciphers[TLS_CIPHER_COUNT];
static pthread_key_t contexts_key; /* frees a thread's contexts */
static bool is_ready;

/* A context of libcrypto, and the key that it was last given. */
struct slot {
    void *context; /* NULL: none yet */
    unsigned char key[TLS_KEY_BYTES_MAX];
};

struct contexts {
    struct slot of[DIRECTIONS][TLS_CIPHER_COUNT];
    unsigned char buffer[TLS_SEAL_BUFFER_BYTES];
};

static _Thread_local struct contexts *contexts;

/* libcrypto overwrites a context when it frees it. */
static void clear_slot(struct slot *slot, enum tls_cipher cipher)
{
    if (slot->context != NULL)
        ciphers[cipher].free_context(slot->context);
    slot->context = NULL;
    sodium_memzero(slot->key, sizeof slot->key);
}

void tls_seal_forget_keys(void)
{
    for (enum tls_cipher cipher = 0; contexts != NULL && cipher < TLS_CIPHER_COUNT; cipher++) {
        clear_slot(&contexts->of[SEAL][cipher], cipher);
        clear_slot(&contexts->of[UNSEAL][cipher], cipher);
    }
}

static void free_contexts(void *mine)
{
    tls_seal_forget_keys();
    free(mine);
    contexts = NULL;
}

/* False if one is missing. */
static bool take_functions(struct cipher *cipher, const OSSL_DISPATCH *function)
{
    for (; function->function_id != 0; function++) {
        if (function->function_id == OSSL_FUNC_CIPHER_NEWCTX)
            cipher->new_context = OSSL_FUNC_cipher_newctx(function);
        else if (function->function_id == OSSL_FUNC_CIPHER_FREECTX)
            cipher->free_context = OSSL_FUNC_cipher_freectx(function);
        else if (function->function_id == OSSL_FUNC_CIPHER_ENCRYPT_INIT)
            cipher->init[SEAL] = OSSL_FUNC_cipher_encrypt_init(function);
        else if (function->function_id == OSSL_FUNC_CIPHER_DECRYPT_INIT)
            cipher->init[UNSEAL] = OSSL_FUNC_cipher_decrypt_init(function);
        else if (function->function_id == OSSL_FUNC_CIPHER_UPDATE)
            cipher->update = OSSL_FUNC_cipher_update(function);
        else if (function->function_id == OSSL_FUNC_CIPHER_FINAL)
            cipher->final = OSSL_FUNC_cipher_final(function);
        else if (function->function_id == OSSL_FUNC_CIPHER_GET_CTX_PARAMS)
            cipher->get = OSSL_FUNC_cipher_get_ctx_params(function);
        else if (function->function_id == OSSL_FUNC_CIPHER_SET_CTX_PARAMS)
            cipher->set = OSSL_FUNC_cipher_set_ctx_params(function);
    }
    return cipher->new_context != NULL && cipher->free_context != NULL &&
           cipher->init[SEAL] != NULL && cipher->init[UNSEAL] != NULL && cipher->update != NULL &&
           cipher->final != NULL && cipher->get != NULL && cipher->set != NULL;
}

/* A provider lists the names of a cipher with colons between them. <name> must be the first. */
static bool find_cipher(struct cipher *cipher, const char *name)
{
    const OSSL_PROVIDER *provider;
    const OSSL_ALGORITHM *all;
    bool is_found = false;
    int is_temporary;

    cipher->fetched = libcrypto.EVP_CIPHER_fetch(NULL, name, NULL);
    if (cipher->fetched == NULL)
        return false;
    provider = libcrypto.EVP_CIPHER_get0_provider(cipher->fetched);
    cipher->provider = libcrypto.OSSL_PROVIDER_get0_provider_ctx(provider);
    all = libcrypto.OSSL_PROVIDER_query_operation(provider, OSSL_OP_CIPHER, &is_temporary);
    if (all == NULL)
        return false;
    for (const OSSL_ALGORITHM *at = all; at->algorithm_names != NULL && !is_found; at++) {
        is_found = strcspn(at->algorithm_names, ":") == strlen(name) &&
                   strncasecmp(at->algorithm_names, name, strlen(name)) == 0 &&
                   take_functions(cipher, at->implementation);
    }
    libcrypto.OSSL_PROVIDER_unquery_operation(provider, OSSL_OP_CIPHER, all);
    return is_found;
}

/* libcrypto's configuration file could name other implementations: natter does not read it. */
static void init_once(void)
{
    static const char *const names[] = {[TLS_CIPHER_AES_256] = "AES-256-GCM",
                                        [TLS_CIPHER_CHACHA] = "ChaCha20-Poly1305",
                                        [TLS_CIPHER_AES_128] = "AES-128-GCM"};
    bool has_all = libcrypto_load() == NULL &&
                   libcrypto.OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, NULL) == 1;

    for (int i = 0; i < TLS_CIPHER_COUNT && has_all; i++)
        has_all = find_cipher(&ciphers[i], names[i]);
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
static void *prepare(const struct tls_sealing *how, enum direction direction)
{
    const struct cipher *cipher = &ciphers[how->cipher];
    const unsigned char *key = NULL; /* a context keeps its key if it is given NULL */
    size_t key_len = 0;
    struct slot *slot;

    if (!has_contexts())
        return NULL;
    slot = &contexts->of[direction][how->cipher];
    if (slot->context == NULL || !has_key(slot, how)) {
        key_len = tls_seal_key_bytes(how->cipher);
        key = memcpy(slot->key, how->key, key_len);
    }
    if (slot->context == NULL)
        slot->context = cipher->new_context(cipher->provider);
    if (slot->context == NULL || cipher->init[direction](slot->context, key, key_len, how->nonce,
                                                         TLS_NONCE_BYTES, NULL) != 1)
        clear_slot(slot, how->cipher);
    return slot->context;
}

/* Without <out>, the bytes are only authenticated. */
static bool update(const struct cipher *cipher, void *context, unsigned char *out,
                   const unsigned char *in, size_t len)
{
    size_t n;

    return len == 0 || cipher->update(context, out, &n, len, in, len) == 1;
}

static void gather(const struct iovec *pieces, size_t count, unsigned char *out)
{
    for (size_t i = 0; i < count; i++) {
        if (pieces[i].iov_len > 0)
            memcpy(out, pieces[i].iov_base, pieces[i].iov_len);
        out += pieces[i].iov_len;
    }
}

/* Names the tag for libcrypto. */
#define TAG_AT(tag)                                                                                \
    (OSSL_PARAM[])                                                                                 \
    {                                                                                              \
        OSSL_PARAM_octet_string(OSSL_CIPHER_PARAM_AEAD_TAG, tag, TLS_TAG_BYTES), OSSL_PARAM_END    \
    }

bool tls_seal_encrypt(const struct tls_sealing *how, const struct iovec *pieces, size_t count,
                      unsigned char *out)
{
    struct iovec whole = {.iov_base = out};
    const struct cipher *cipher = &ciphers[how->cipher];
    void *context;
    size_t n;

    assert(is_ready);
    for (size_t i = 0; i < count; i++)
        whole.iov_len += pieces[i].iov_len;
    if (count > 1 && whole.iov_len <= SHORT_BYTES) {
        gather(pieces, count, out);
        pieces = &whole;
        count = 1;
    }
    context = prepare(how, SEAL);
    if (context == NULL || !update(cipher, context, NULL, how->more, how->more_len))
        return false;
    for (size_t i = 0; i < count; i++) {
        if (!update(cipher, context, out, pieces[i].iov_base, pieces[i].iov_len))
            return false;
        out += pieces[i].iov_len;
    }
    return cipher->final(context, out, &n, 0) == 1 && cipher->get(context, TAG_AT(out)) == 1;
}

bool tls_seal_decrypt(const struct tls_sealing *how, const unsigned char *in, size_t len,
                      unsigned char *out)
{
    unsigned char *tag = (unsigned char *)in + len; /* libcrypto only reads it */
    const struct cipher *cipher = &ciphers[how->cipher];
    void *context;
    size_t n;

    assert(is_ready);
    context = prepare(how, UNSEAL);
    return context != NULL && update(cipher, context, NULL, how->more, how->more_len) &&
           update(cipher, context, out, in, len) && cipher->set(context, TAG_AT(tag)) == 1 &&
           cipher->final(context, out + len, &n, 0) == 1;
}
