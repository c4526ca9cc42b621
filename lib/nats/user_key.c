#include "lib/nats/user_key.h"

#include "lib/base/secret.h"
#include "lib/base/text_file.h"

#include <sodium.h>

#define JWT_TITLE "BEGIN NATS USER JWT"

_Static_assert(USER_KEY_SECRET_BYTES == crypto_sign_SECRETKEYBYTES, "a key for Ed25519");
_Static_assert(USER_KEY_SIGNATURE_SIZE ==
                   sodium_base64_ENCODED_LEN(crypto_sign_BYTES,
                                             sodium_base64_VARIANT_URLSAFE_NO_PADDING),
               "room for a signature");

/* Finds the line "SU...", and derives the keys. */
static bool read_seed(struct user_key *key, struct bytes text)
{
    unsigned char seed[crypto_sign_SEEDBYTES];
    unsigned char public_key[crypto_sign_PUBLICKEYBYTES];
    bool is_found = false;

    while (!is_found && text.len > 0)
        is_found = nkey_decode_seed(NKEY_USER, bytes_trim(text_take_line(&text)), seed);
    if (is_found) {
        crypto_sign_seed_keypair(public_key, key->secret_key, seed);
        nkey_encode(NKEY_USER, public_key, key->public_key);
    }
    explicit_bzero(seed, sizeof seed);
    return is_found;
}

/* Finds the line below JWT_TITLE. It is sent to the hub, so it must not be the seed. */
static bool read_jwt(struct user_key *key, struct bytes text)
{
    const char *title = memmem(text.data, text.len, JWT_TITLE, strlen(JWT_TITLE));
    struct bytes rest =
        title == NULL ? bytes_of("", 0) : bytes_after(text, (size_t)(title - text.data));
    struct bytes jwt;

    text_take_line(&rest);
    jwt = bytes_trim(text_take_line(&rest));
    if (jwt.len > 0 && bytes_is_word(jwt) && !bytes_start_with(jwt, bytes_of_str("SU")))
        key->jwt = bytes_dup(jwt);
    return key->jwt != NULL;
}

const char *user_key_read(struct user_key *key, struct bytes text, bool needs_jwt)
{
    const char *missing = NULL;

    if (text.len == 0)
        text = bytes_of_str(""); /* an empty buffer has no memory */
    *key = (struct user_key){.jwt = NULL};
    if (needs_jwt && !read_jwt(key, text))
        missing = "user JWT";
    else if (!read_seed(key, text))
        missing = "user seed (SU...)";
    if (missing != NULL)
        user_key_fini(key);
    return missing;
}

void user_key_fini(struct user_key *key)
{
    secret_free(key->jwt);
    explicit_bzero(key, sizeof *key);
}

void user_key_sign(const struct user_key *key, const char *nonce,
                   char signature[USER_KEY_SIGNATURE_SIZE])
{
    const char *text = nonce == NULL ? "" : nonce;
    unsigned char bytes[crypto_sign_BYTES];

    crypto_sign_detached(bytes, NULL, (const unsigned char *)text, strlen(text), key->secret_key);
    sodium_bin2base64(signature, USER_KEY_SIGNATURE_SIZE, bytes, sizeof bytes,
                      sodium_base64_VARIANT_URLSAFE_NO_PADDING);
}
