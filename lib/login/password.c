#include "lib/login/password.h"

#include "lib/base/secret.h"

#include <crypt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SALT_LEN 29 /* of the cost and the salt: "$2a$11$" and 22 characters */

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

bool password_is_hash(const char *configured)
{
    return configured[0] == '$' && configured[1] == '2' && configured[2] != '\0' &&
           strchr("abxy", configured[2]) != NULL && configured[3] == '$' &&
           is_digit(configured[4]) && is_digit(configured[5]) && configured[6] == '$';
}

bool password_is_damaged(const char *configured)
{
    static const char alphabet[] =
        "./0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
    const char *salt = configured + strlen("$2a$11$");

    return strlen(configured) != PASSWORD_HASH_SIZE - 1 || strspn(salt, alphabet) != strlen(salt);
}

void password_make_decoy(const char *hash, char out[PASSWORD_HASH_SIZE])
{
    snprintf(out, PASSWORD_HASH_SIZE, "%.*s%s", SALT_LEN, hash, "...............................");
}

bool password_fits_hash(const char *hash, const char *given)
{
    struct crypt_data *data = calloc(1, sizeof *data); /* 32 KiB: too much for a stack */
    const char *computed;
    bool fits;

    if (data == NULL)
        return false;
    computed = crypt_r(given, hash, data);
    /* On failure the result begins with '*'. */
    fits = computed != NULL && computed[0] == '$' && secret_is_equal(hash, computed);
    explicit_bzero(data, sizeof *data);
    free(data);
    return fits;
}

bool password_make_hash(const char *password, unsigned cost, char out[PASSWORD_HASH_SIZE])
{
    char salt[CRYPT_GENSALT_OUTPUT_SIZE];
    struct crypt_data *data;
    const char *computed;

    if (crypt_gensalt_rn("$2a$", cost, NULL, 0, salt, sizeof salt) == NULL)
        return false;
    data = calloc(1, sizeof *data);
    if (data == NULL)
        return false;
    computed = crypt_rn(password, salt, data, sizeof *data);
    if (computed != NULL)
        snprintf(out, PASSWORD_HASH_SIZE, "%s", computed);
    explicit_bzero(data, sizeof *data);
    free(data);
    return computed != NULL;
}
