#include "node/auth/auth_read.h"
#include "node/auth/token_keys.h"

#include <stdlib.h>

static void read_person_limits(struct auth_reading *r, const struct conf_value *block,
                               struct token_issuer *issuer)
{
    if (block->kind != CONF_MAP) {
        auth_error(r, block, "limits", "a map");
        return;
    }
    for (const struct conf_value *value = block->first; value != NULL; value = value->next) {
        if (auth_is_key(value, "max_connections max_conn"))
            auth_read_limit(r, value, &issuer->max_connections);
        else if (!rate_limit_is_key(value))
            auth_error_at_key(r, value);
    }
    free(issuer->user.rate_limit);
    issuer->user.rate_limit = rate_limit_read(r, block);
}

static void read_issuer_field(struct auth_reading *r, const struct conf_value *value,
                              struct token_issuer *issuer)
{
    if (auth_is_key(value, "issuer"))
        auth_read_text(r, value, &issuer->issuer);
    else if (auth_is_key(value, "audience"))
        auth_read_text(r, value, &issuer->audience);
    else if (auth_is_key(value, "account"))
        auth_read_text(r, value, &issuer->user.account);
    else if (auth_is_key(value, "permissions_claim"))
        auth_read_text(r, value, &issuer->permissions_claim);
    else if (auth_is_key(value, "limits"))
        read_person_limits(r, value, issuer);
    else if (auth_is_key(value, "permissions allowed_connection_types slow_subscribers"))
        auth_read_user_field(r, value, &issuer->user);
    else if (!token_keys_is_key(value))
        auth_error_at_key(r, value);
}

static void read_issuer(struct auth_reading *r, const struct conf_value *map)
{
    struct token_issuer *issuer = malloc(sizeof *issuer);

    if (issuer == NULL) {
        auth_report(r, map->place, "out of memory");
        return;
    }
    *issuer = (struct token_issuer){.next = r->auth->issuers,
                                    .issuer = "",
                                    .audience = "",
                                    .max_connections = -1,
                                    .user = {.name = "",
                                             .password = "",
                                             .nkey = "",
                                             .account = AUTH_GLOBAL_ACCOUNT,
                                             .place = map->place}};
    r->auth->issuers = issuer;
    for (const struct conf_value *value = map->first; value != NULL; value = value->next)
        read_issuer_field(r, value, issuer);
    issuer->keys = token_keys_read(r, map);
}

void tokens_read(struct auth_reading *r, const struct conf_value *list)
{
    if (list->kind != CONF_ARRAY) {
        auth_error(r, list, "tokens", "an array");
        return;
    }
    for (const struct conf_value *map = list->first; map != NULL; map = map->next) {
        if (map->kind == CONF_MAP)
            read_issuer(r, map);
        else
            auth_error(r, map, "tokens", "a map for each issuer");
    }
}

void tokens_free(struct token_issuer *first)
{
    while (first != NULL) {
        struct token_issuer *next = first->next;

        free(first->user.rate_limit);
        free(first);
        first = next;
    }
}
