#include "lib/net/tls/seal.h"

#include "lib/base/libcrypto.h"

#include <criterion/criterion.h>
#include <string.h>

/* From RFC 8439, 2.8.2. */
static const unsigned char chacha_nonce[12] = {7,    0,    0,    0,    0x40, 0x41,
                                               0x42, 0x43, 0x44, 0x45, 0x46, 0x47};
static const unsigned char chacha_more[12] = {0x50, 0x51, 0x52, 0x53, 0xc0, 0xc1,
                                              0xc2, 0xc3, 0xc4, 0xc5, 0xc6, 0xc7};
static const unsigned char chacha_tag[16] = {0x1a, 0xe1, 0x0b, 0x59, 0x4f, 0x09, 0xe2, 0x6a,
                                             0x7e, 0x90, 0x2e, 0xcb, 0xd0, 0x60, 0x06, 0x91};
static const char chacha_text[] =
    "Ladies and Gentlemen of the class of '99: If I could offer you only one tip for the future, "
    "sunscreen would be it.";

/* From the GCM specification, test cases 4 (AES-128) and 16 (AES-256). */
static const unsigned char aes_key[32] = {
    0xfe, 0xff, 0xe9, 0x92, 0x86, 0x65, 0x73, 0x1c, 0x6d, 0x6a, 0x8f, 0x94, 0x67, 0x30, 0x83, 0x08,
    0xfe, 0xff, 0xe9, 0x92, 0x86, 0x65, 0x73, 0x1c, 0x6d, 0x6a, 0x8f, 0x94, 0x67, 0x30, 0x83, 0x08};
static const unsigned char aes_nonce[12] = {0xca, 0xfe, 0xba, 0xbe, 0xfa, 0xce,
                                            0xdb, 0xad, 0xde, 0xca, 0xf8, 0x88};
static const unsigned char aes_more[20] = {0xfe, 0xed, 0xfa, 0xce, 0xde, 0xad, 0xbe,
                                           0xef, 0xfe, 0xed, 0xfa, 0xce, 0xde, 0xad,
                                           0xbe, 0xef, 0xab, 0xad, 0xda, 0xd2};
static const unsigned char aes_text[60] = {
    0xd9, 0x31, 0x32, 0x25, 0xf8, 0x84, 0x06, 0xe5, 0xa5, 0x59, 0x09, 0xc5, 0xaf, 0xf5, 0x26,
    0x9a, 0x86, 0xa7, 0xa9, 0x53, 0x15, 0x34, 0xf7, 0xda, 0x2e, 0x4c, 0x30, 0x3d, 0x8a, 0x31,
    0x8a, 0x72, 0x1c, 0x3c, 0x0c, 0x95, 0x95, 0x68, 0x09, 0x53, 0x2f, 0xcf, 0x0e, 0x24, 0x49,
    0xa6, 0xb5, 0x25, 0xb1, 0x6a, 0xed, 0xf5, 0xaa, 0x0d, 0xe6, 0x57, 0xba, 0x63, 0x7b, 0x39};
static const unsigned char aes_256_tag[16] = {0x76, 0xfc, 0x6e, 0xce, 0x0f, 0x4e, 0x17, 0x68,
                                              0xcd, 0xdf, 0x88, 0x53, 0xbb, 0x2d, 0x55, 0x1b};
static const unsigned char aes_128_tag[16] = {0x5b, 0xc9, 0x4f, 0xbc, 0x32, 0x21, 0xa5, 0xdb,
                                              0x94, 0xfa, 0xe9, 0x5a, 0xe7, 0x12, 0x1a, 0x47};

/* Encrypts <text> in two pieces, expects <tag>, and decrypts it again. A changed tag must be noticed. */
static void expect_sealed(const struct tls_sealing *how, const void *text, size_t len,
                          const unsigned char *tag)
{
    struct iovec pieces[] = {{(void *)text, 7}, {(char *)text + 7, len - 7}};
    unsigned char sealed[256];

    cr_assert(tls_seal_init());
    cr_assert(tls_seal_encrypt(how, pieces, 2, sealed));
    cr_expect_arr_eq(sealed + len, tag, TLS_TAG_BYTES);
    cr_expect(tls_seal_decrypt(how, sealed, len, sealed));
    cr_expect_arr_eq(sealed, text, len);
    sealed[len + 3] ^= 1;
    cr_expect_not(tls_seal_decrypt(how, sealed, len, sealed));
}

Test(tls_seal, chacha20_poly1305_matches_rfc_8439)
{
    unsigned char key[32];

    for (size_t i = 0; i < sizeof key; i++)
        key[i] = (unsigned char)(0x80 + i);
    expect_sealed(&(struct tls_sealing){.cipher = TLS_CIPHER_CHACHA,
                                        .key = key,
                                        .nonce = chacha_nonce,
                                        .more = chacha_more,
                                        .more_len = sizeof chacha_more},
                  chacha_text, sizeof chacha_text - 1, chacha_tag);
}

Test(tls_seal, aes_gcm_matches_the_specification)
{
    struct tls_sealing how = {.cipher = TLS_CIPHER_AES_256,
                              .key = aes_key,
                              .nonce = aes_nonce,
                              .more = aes_more,
                              .more_len = sizeof aes_more};

    expect_sealed(&how, aes_text, sizeof aes_text, aes_256_tag);
    how.cipher = TLS_CIPHER_AES_128;
    expect_sealed(&how, aes_text, sizeof aes_text, aes_128_tag);
}

/* The pieces of short records are copied together, and those of long ones are encrypted one by one. */
Test(tls_seal, short_and_long_records_are_encrypted_alike)
{
    static unsigned char text[3000];
    static unsigned char sealed[2][sizeof text + TLS_TAG_BYTES];
    struct tls_sealing how = {
        .cipher = TLS_CIPHER_AES_256, .key = aes_key, .nonce = aes_nonce, .more = aes_more};

    cr_assert(tls_seal_init());
    for (size_t i = 0; i < sizeof text; i++)
        text[i] = (unsigned char)(i * 7 + i / 256);
    for (size_t len = 1; len <= sizeof text; len += len < 1020 || len > 1030 ? 97 : 1) {
        struct iovec whole = {text, len};
        struct iovec pieces[] = {{text, len / 3}, {text, 0}, {text + len / 3, len - len / 3}};

        cr_assert(tls_seal_encrypt(&how, &whole, 1, sealed[0]));
        cr_assert(tls_seal_encrypt(&how, pieces, 3, sealed[1]));
        cr_assert_arr_eq(sealed[0], sealed[1], len + TLS_TAG_BYTES);
        cr_assert(tls_seal_decrypt(&how, sealed[1], len, sealed[1]));
        cr_assert_arr_eq(sealed[1], text, len);
    }
    cr_assert(tls_seal_encrypt(&how, &(struct iovec){text, 1024}, 1, sealed[0]));
    cr_assert(tls_seal_encrypt(&how, &(struct iovec){text, 1025}, 1, sealed[1]));
    cr_expect_arr_eq(sealed[0], sealed[1], 1024);
}

static typeof(EVP_CipherInit_ex2) *real_init;
static int keys_set;

static int count_keys(EVP_CIPHER_CTX *context, const EVP_CIPHER *cipher, const unsigned char *key,
                      const unsigned char *nonce, int encrypts, const OSSL_PARAM *more)
{
    keys_set += key != nullptr;
    return real_init(context, cipher, key, nonce, encrypts, more);
}

/* The keys differ only in their last byte. */
Test(tls_seal, key_is_set_only_when_it_changes)
{
    struct iovec text = {(void *)aes_text, sizeof aes_text};
    unsigned char sealed[3][sizeof aes_text + TLS_TAG_BYTES];

    cr_assert_null(libcrypto_load());
    real_init = libcrypto.EVP_CipherInit_ex2;
    libcrypto.EVP_CipherInit_ex2 = count_keys;
    cr_assert(tls_seal_init());
    for (enum tls_cipher cipher = 0; cipher < TLS_CIPHER_COUNT; cipher++) {
        unsigned char key[TLS_KEY_BYTES_MAX] = {0};
        struct tls_sealing how = {.cipher = cipher, .key = key, .nonce = aes_nonce};

        for (int turn = 0; turn < 3; turn++) {
            key[tls_seal_key_bytes(cipher) - 1] = turn == 1;
            for (int i = 0; i < 10; i++)
                cr_assert(tls_seal_encrypt(&how, &text, 1, sealed[turn]));
        }
        cr_expect_arr_neq(sealed[0], sealed[1], sizeof sealed[0]);
        cr_expect_arr_eq(sealed[0], sealed[2], sizeof sealed[0]);
    }
    cr_expect_eq(keys_set, 3 * TLS_CIPHER_COUNT);
}
