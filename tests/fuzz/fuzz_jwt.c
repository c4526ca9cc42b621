/* fuzz_jwt: a token in the first line, and keys in the rest: secrets, PEM or JWKS.
 *
 * The first line is also encoded, with dots for blanks, so that mutations reach the JSON. A valid token must become
 * invalid when its signed part is changed. */
#include "lib/jwt/jwt_keys.h"

#include <assert.h>
#include <sodium.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void try_token(struct bytes text, const struct jwt_keys *keys)
{
    struct jwt jwt;

    if (jwt_parse(&jwt, text) == JWT_OK) {
        assert(jwt_time_s(&jwt, "exp") <= JWT_TIME_MAX_S);
        if (jwt_check_claims(&jwt, "i", "a", 1000) == JWT_OK)
            assert(jwt_time_s(&jwt, "exp") > 1000);
        if (jwt_keys_verify(keys, &jwt) == JWT_OK) {
            jwt.signed_part.len--;
            assert(jwt_keys_verify(keys, &jwt) == JWT_BAD_SIGNATURE);
        }
    }
    jwt_fini(&jwt);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes rest = bytes_of((const char *)data, size);
    struct bytes line = bytes_take_until(&rest, '\n');
    struct bytes words = line;
    size_t room = 2 * line.len + 16;
    char *encoded = malloc(room);
    size_t len = 0;

    assert(encoded != NULL);
    for (int part = 0; size > 0 && part < 3; part++) {
        struct bytes word = bytes_take_until(&words, ' ');

        len += strlen(sodium_bin2base64(encoded + len, room - len, (const uint8_t *)word.data,
                                        word.len, sodium_base64_VARIANT_URLSAFE_NO_PADDING));
        if (part < 2)
            encoded[len++] = '.';
    }
    for (enum jwt_keys_format format = JWT_KEYS_SECRETS; size > 0 && format <= JWT_KEYS_JWKS;
         format++) {
        const char *reason;
        struct jwt_keys *keys = jwt_keys_parse(format, rest, &reason);

        assert((keys == NULL) == (reason != NULL));
        try_token(line, keys);
        try_token(bytes_of(encoded, len), keys);
        jwt_keys_unref(keys);
    }
    free(encoded);
    return 0;
}
