/* Reads where the keys of an entry of authorization.tokens come from: see node/auth/token_keys.h. */
#include "lib/base/text.h"
#include "lib/base/url.h"
#include "node/auth/token_keys.h"
#include "node/config/read/auth_read.h"

#include <stdio.h>
#include <stdlib.h>

/* Exactly one of the sources must be set. */
enum source { SECRET_FILE, KEY_FILE, JWKS_FILE, JWKS_URL, KUBERNETES, SOURCE_COUNT };

struct key_source {
    const struct conf_value *of[SOURCE_COUNT];
    const char *ca_file;
    const struct conf_value *allow_http;
};

const struct block_key key_source_keys[] = {
    {"secret_file", block_keep_value, BLOCK_FIELD(key_source, of[SECRET_FILE])},
    {"key_file", block_keep_value, BLOCK_FIELD(key_source, of[KEY_FILE])},
    {"jwks_file", block_keep_value, BLOCK_FIELD(key_source, of[JWKS_FILE])},
    {"jwks_url", block_keep_value, BLOCK_FIELD(key_source, of[JWKS_URL])},
    {"jwks_ca_file", auth_read_text, BLOCK_FIELD(key_source, ca_file)},
    {"jwks_allow_http", block_keep_value, BLOCK_FIELD(key_source, allow_http)},
    {"kubernetes", block_keep_value, BLOCK_FIELD(key_source, of[KUBERNETES])},
    {}};

/* Returns NULL, or what is wrong. With plain HTTP, anybody on the way could bring keys, and log in as anybody. */
static const char *check_url(const struct token_keys *keys, bool allows_http)
{
    struct bytes text = bytes_of_str(keys->url);
    struct url url;
    bool is_valid = url_parse(text, URL_WITH_PATH, &url) && bytes_is_word(text);
    bool is_plain = bytes_equal_str(url.scheme, "http");

    if (!is_valid || (!is_plain && !bytes_equal_str(url.scheme, "https")) || *url.host == '\0' ||
        url.has_user)
        return "expected https://HOST/PATH";
    if (!is_plain || allows_http || strcmp(url.host, "127.0.0.1") == 0 ||
        strcmp(url.host, "::1") == 0 || strcmp(url.host, "localhost") == 0)
        return NULL;
    return "use https://, or set jwks_allow_http if you trust the network";
}

/* For the option kubernetes, whose value (in keys->file) is the directory of a ServiceAccount. Sets <keys> up to be
 * fetched from the API server, with the node's own token. The URL comes from the pod's environment, so a
 * configuration cannot send that token to another server. Returns NULL, or the error. */
static const char *use_api_server(struct auth_reading *r, struct token_keys *keys)
{
    const char *host = getenv("KUBERNETES_SERVICE_HOST");
    const char *port = getenv("KUBERNETES_SERVICE_PORT");
    char text[JWT_BYTES_MAX];
    struct jwt own;

    if (host == NULL || port == NULL)
        return "KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set; run the node in a "
               "pod";
    snprintf(text, sizeof text,
             strchr(host, ':') != NULL ? "https://[%s]:%s/openid/v1/jwks"
                                       : "https://%s:%s/openid/v1/jwks",
             host, port);
    keys->url = auth_keep(r, text);
    snprintf(text, sizeof text, "%s/ca.crt", keys->file);
    keys->ca_file = keys->ca_file != NULL ? keys->ca_file : auth_keep(r, text);
    snprintf(text, sizeof text, "%s/token", keys->file);
    keys->token_file = auth_keep(r, text);
    keys->file = NULL;
    if (jwt_parse(&own, token_keys_read_own_token(keys, text)) == JWT_OK &&
        json_is_string(json_object_get(own.claims, "iss")))
        keys->issuer = auth_keep(r, json_string_value(json_object_get(own.claims, "iss")));
    jwt_fini(&own);
    return keys->issuer == NULL ? "expected a directory with a ServiceAccount token" : NULL;
}

struct token_keys *token_keys_read(struct auth_reading *r, const struct conf_value *entry)
{
    struct key_source block = {};
    const struct conf_value *source = NULL;
    unsigned errors = r->errors;
    struct token_keys *keys = auth_allocate(r, sizeof *keys);
    const char *reason = NULL;
    bool allows_http;
    size_t count = 0;

    if (keys == NULL)
        return NULL;
    keys->next = r->auth->token_keys;
    r->auth->token_keys = keys;
    block_read_part(r, entry, key_source_keys, &block);
    keys->ca_file = block.ca_file;
    allows_http = block.allow_http != NULL && block.allow_http->kind == CONF_BOOL &&
                  block.allow_http->boolean;
    for (size_t i = 0; i < SOURCE_COUNT; i++) {
        if (block.of[i] != NULL) {
            source = block.of[i];
            count++;
        }
    }
    if (count != 1) {
        auth_report(
            r, entry->place,
            "tokens: expected one of secret_file, key_file, jwks_file, jwks_url and kubernetes");
        return NULL;
    }
    keys->format = source == block.of[SECRET_FILE] ? JWT_KEYS_SECRETS
                   : source == block.of[KEY_FILE]  ? JWT_KEYS_PEM
                                                   : JWT_KEYS_JWKS;
    auth_read_text(r, source, source == block.of[JWKS_URL] ? &keys->url : &keys->file);
    if (r->errors == errors && source == block.of[KUBERNETES])
        reason = use_api_server(r, keys);
    else if (r->errors == errors)
        reason = keys->url != NULL ? check_url(keys, allows_http) : token_keys_load(keys, 0);
    if (reason != NULL)
        auth_report(r, source->place, "%s: %s", source->key, reason);
    for (size_t at = 0; (reason = jwt_keys_next_skipped(keys->current, &at)) != nullptr;)
        auth_warn(r, source->place, "%s: %s", source->key, reason);
    /* If the previous entry has the same ServiceAccount and CA, use its keys, so that the node fetches them only
     * once. The new struct leaves the list, and is freed with the configuration. */
    if (keys->token_file != NULL && keys->next != NULL &&
        text_equal(keys->token_file, keys->next->token_file) &&
        text_equal(keys->ca_file, keys->next->ca_file))
        keys = r->auth->token_keys = keys->next;
    return r->errors == errors ? keys : NULL;
}
