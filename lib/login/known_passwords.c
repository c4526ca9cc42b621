#include "lib/login/known_passwords.h"

#include "lib/base/random.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#define BCRYPT_BYTES 72 /* of a password; bcrypt ignores the rest */

static uint32_t table_hash_of(const struct password_digest *digest)
{
    uint32_t hash;

    memcpy(&hash, digest->of_hash, sizeof hash);
    return hash;
}

static bool is_equal(const void *item, const void *key)
{
    return sodium_memcmp(item, key, sizeof(struct password_digest)) == 0;
}

static bool has_same_hash(const void *item, const void *key)
{
    return sodium_memcmp(item, key, PASSWORD_DIGEST_BYTES) == 0; /* of_hash comes first */
}

void known_passwords_init(struct known_passwords *known)
{
    *known = (struct known_passwords){0};
    known->has_key = sodium_init() >= 0 && random_secure(known->key, sizeof known->key);
}

void known_passwords_fini(struct known_passwords *known)
{
    known_passwords_clear(known);
    sodium_memzero(known->key, sizeof known->key);
}

void known_passwords_digest(const struct known_passwords *known, const char *hash,
                            const char *given, struct password_digest *out)
{
    crypto_generichash_state state;

    crypto_generichash(out->of_hash, sizeof out->of_hash, (const uint8_t *)hash, strlen(hash),
                       known->key, sizeof known->key);
    crypto_generichash_init(&state, known->key, sizeof known->key, sizeof out->of_both);
    crypto_generichash_update(&state, (const uint8_t *)hash, strlen(hash) + 1);
    crypto_generichash_update(&state, (const uint8_t *)given, strnlen(given, BCRYPT_BYTES));
    crypto_generichash_final(&state, out->of_both, sizeof out->of_both);
    sodium_memzero(&state, sizeof state);
}

bool known_passwords_has(const struct known_passwords *known, const struct password_digest *digest)
{
    return table_find(&known->digests, table_hash_of(digest), is_equal, digest) != NULL;
}

bool known_passwords_has_hash(const struct known_passwords *known,
                              const struct password_digest *digest)
{
    return table_find(&known->digests, table_hash_of(digest), has_same_hash, digest) != NULL;
}

void known_passwords_add(struct known_passwords *known, const struct password_digest *digest)
{
    struct password_digest *copy;

    if (!known->has_key || known_passwords_has(known, digest))
        return;
    if (table_count(&known->digests) >= KNOWN_PASSWORDS_MAX)
        known_passwords_clear(known);
    copy = malloc(sizeof *copy);
    if (copy == NULL)
        return;
    *copy = *digest;
    if (!table_add(&known->digests, table_hash_of(copy), copy))
        free(copy);
}

void known_passwords_clear(struct known_passwords *known)
{
    struct password_digest *digest;

    for (uint32_t at = 0; (digest = table_next(&known->digests, &at)) != NULL;) {
        sodium_memzero(digest, sizeof *digest);
        free(digest);
    }
    table_fini(&known->digests);
}
