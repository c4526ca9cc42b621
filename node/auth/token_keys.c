#include "node/auth/token_keys.h"

#include "node/auth/auth_read.h"

#include <stdlib.h>

enum jwt_result token_keys_verify(struct token_keys *keys, const struct jwt *jwt)
{
    struct jwt_keys *current;
    enum jwt_result result;

    pthread_mutex_lock(&keys->lock);
    current = jwt_keys_ref(keys->current);
    pthread_mutex_unlock(&keys->lock);
    result = jwt_keys_verify(current, jwt);
    jwt_keys_unref(current);
    return result;
}

void token_keys_set(struct token_keys *keys, struct jwt_keys *fresh)
{
    struct jwt_keys *before;

    pthread_mutex_lock(&keys->lock);
    before = keys->current;
    keys->current = jwt_keys_ref(fresh);
    pthread_mutex_unlock(&keys->lock);
    jwt_keys_unref(before);
}

const char *token_keys_load(struct token_keys *keys)
{
    const char *reason;
    struct jwt_keys *fresh = jwt_keys_read_file(keys->format, keys->file, &reason);

    if (fresh != NULL)
        token_keys_set(keys, fresh);
    jwt_keys_unref(fresh);
    return reason;
}

void token_keys_free(struct token_keys *first)
{
    for (struct token_keys *next; first != NULL; first = next) {
        next = first->next;
        jwt_keys_unref(first->current);
        pthread_mutex_destroy(&first->lock);
        free(first);
    }
}

bool token_keys_is_key(const struct conf_value *value)
{
    return auth_is_key(value, "secret_file key_file jwks_file");
}

struct token_keys *token_keys_read(struct auth_reading *r, const struct conf_value *entry)
{
    const struct conf_value *source = NULL;
    unsigned errors = r->errors;
    struct token_keys *keys = calloc(1, sizeof *keys);
    const char *reason = NULL;
    size_t count = 0;

    if (keys == NULL) {
        auth_report(r, entry->place, "out of memory");
        return NULL;
    }
    pthread_mutex_init(&keys->lock, NULL);
    keys->next = r->auth->token_keys;
    r->auth->token_keys = keys;
    for (const struct conf_value *value = entry->first; value != NULL; value = value->next) {
        if (token_keys_is_key(value)) {
            source = value;
            count++;
        }
    }
    if (count != 1) {
        auth_report(r, entry->place,
                    "tokens: expected one of secret_file, key_file, jwks_file and jwks_url");
        return NULL;
    }
    keys->format = auth_is_key(source, "secret_file") ? JWT_KEYS_SECRETS
                   : auth_is_key(source, "key_file")  ? JWT_KEYS_PEM
                                                      : JWT_KEYS_JWKS;
    if ((keys->file = auth_text(r, source, source->key)) != NULL)
        reason = token_keys_load(keys);
    if (reason != NULL)
        auth_report(r, source->place, "%s: %s", source->key, reason);
    return r->errors == errors ? keys : NULL;
}
