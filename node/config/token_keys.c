#include "node/config/token_keys.h"

#include "node/config/auth_read.h"

#include <stdlib.h>

enum jwt_result token_keys_verify(struct token_keys *keys, const struct jwt *jwt)
{
    struct jwt_keys *current = jwt_keys_take(&keys->current);
    enum jwt_result result = jwt_keys_verify(current, jwt);

    jwt_keys_unref(current);
    return result;
}

const char *token_keys_load(struct token_keys *keys)
{
    const char *reason;
    struct jwt_keys *fresh = jwt_keys_read_file(keys->format, keys->file, &reason);

    if (fresh != NULL)
        jwt_keys_replace(&keys->current, fresh);
    return reason;
}

void token_keys_free(struct token_keys *first)
{
    for (; first != NULL; first = first->next)
        jwt_keys_unref(first->current);
}

bool token_keys_is_key(const struct conf_value *value)
{
    return auth_is_key(value,
                       "secret_file key_file jwks_file jwks_url jwks_ca_file jwks_allow_http");
}

/* Returns NULL, or what is wrong. With plain HTTP, anybody on the way could bring keys, and log in as anybody. */
static const char *check_url(const struct token_keys *keys, bool allows_http)
{
    struct bytes rest = bytes_of_str(keys->url);
    bool is_plain = bytes_skip(&rest, "http://");
    bool is_valid = (is_plain || bytes_skip(&rest, "https://")) && bytes_is_word(rest);
    struct bytes host = bytes_take_until(&rest, '/');

    if (!is_valid || host.len == 0 || memchr(host.data, '@', host.len) != NULL)
        return "expected https://HOST/PATH";
    if (!is_plain || allows_http)
        return NULL;
    if ((bytes_skip(&host, "127.0.0.1") || bytes_skip(&host, "[::1]") ||
         bytes_skip(&host, "localhost")) &&
        (host.len == 0 || host.data[0] == ':'))
        return NULL;
    return "use https://, or set jwks_allow_http if you trust the network";
}

struct token_keys *token_keys_read(struct auth_reading *r, const struct conf_value *entry)
{
    const struct conf_value *source = NULL;
    unsigned errors = r->errors;
    struct token_keys *keys = auth_allocate(r, sizeof *keys);
    const char *reason = NULL;
    bool allows_http = false;
    size_t count = 0;

    if (keys == NULL)
        return NULL;
    keys->next = r->auth->token_keys;
    r->auth->token_keys = keys;
    for (const struct conf_value *value = entry->first; value != NULL; value = value->next) {
        if (auth_is_key(value, "jwks_ca_file")) {
            auth_read_text(r, value, &keys->ca_file);
        } else if (auth_is_key(value, "jwks_allow_http")) {
            allows_http = value->kind == CONF_BOOL && value->boolean;
        } else if (token_keys_is_key(value)) {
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
    auth_read_text(r, source, auth_is_key(source, "jwks_url") ? &keys->url : &keys->file);
    if (r->errors == errors)
        reason = keys->url != NULL ? check_url(keys, allows_http) : token_keys_load(keys);
    if (reason != NULL)
        auth_report(r, source->place, "%s: %s", source->key, reason);
    return r->errors == errors ? keys : NULL;
}
