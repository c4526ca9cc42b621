#include "node/auth/auth_read.h"
#include "node/auth/templates.h"
#include "node/auth/token_keys.h"

#include <stdio.h>
#include <stdlib.h>

#define LEAF_TYPES ((unsigned)(CONNECTION_LEAFNODE | CONNECTION_LEAFNODE_WEBSOCKET))

static void read_person_limits(struct auth_reading *r, const struct conf_value *block,
                               struct token_issuer *issuer)
{
    if (block->kind != CONF_MAP) {
        auth_error(r, block, "limits", "a map");
        return;
    }
    for (const struct conf_value *value = block->first; value != NULL; value = value->next) {
        if (auth_is_key(value, "max_connections max_conn"))
            auth_read_limit(r, value, &issuer->limits.connections);
        else if (auth_is_key(value, "max_subscriptions max_subs"))
            auth_read_limit(r, value, &issuer->limits.subscriptions);
        else if (auth_is_key(value, "max_payload max_pay"))
            auth_read_limit(r, value, &issuer->limits.payload_bytes);
        else if (auth_is_key(value, "max_subject"))
            auth_read_limit(r, value, &issuer->limits.subject_bytes);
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
    else if (auth_is_key(value, "backends"))
        issuer->user.is_person = !auth_read_flag(r, value);
    else if (auth_is_key(value, "sender_header"))
        issuer->user.names_sender = auth_read_flag(r, value);
    else if (auth_is_key(value, "limits"))
        read_person_limits(r, value, issuer);
    else if (auth_is_key(value, "permissions allowed_connection_types slow_subscribers "
                                "confirm_subscriptions"))
        auth_read_user_field(r, value, &issuer->user);
    else if (!token_keys_is_key(value))
        auth_error_at_key(r, value);
}

static void check_issuer(struct auth_reading *r, const struct token_issuer *issuer)
{
    const struct permissions *templates = issuer->user.permissions;
    const struct permission_entry *invalid =
        templates == NULL ? NULL : templates_find_invalid(templates);
    struct conf_place place = issuer->user.place;

    if (templates == NULL && issuer->permissions_claim == NULL)
        auth_report(r, place, "tokens: expected permissions or permissions_claim");
    if (invalid != NULL) {
        auth_report(r, place,
                    "tokens: \"%.200s\": expected at most one {{claim}} between two dots, "
                    "without blanks or other braces",
                    invalid->subject.data);
    }
    if (issuer->user.names_sender && (issuer->user.connection_types & LEAF_TYPES) != 0)
        auth_report(r, place,
                    "tokens: sender_header does not work for leaf nodes; give them another entry");
    /* A provider signs tokens for other applications with the same keys. */
    if (issuer->keys != NULL && issuer->keys->format == JWT_KEYS_JWKS &&
        (issuer->issuer == NULL || issuer->audience == NULL))
        auth_report(r, place, "tokens: keys of a provider need an issuer and an audience");
}

static void read_issuer(struct auth_reading *r, const struct conf_value *map)
{
    struct token_issuer **end = &r->auth->issuers;
    struct token_issuer *issuer = malloc(sizeof *issuer);
    char origin[1024];

    if (issuer == NULL) {
        auth_report(r, map->place, "out of memory");
        return;
    }
    *issuer = (struct token_issuer){.limits = {TOKEN_LIMIT_DEFAULT, TOKEN_LIMIT_DEFAULT,
                                               TOKEN_LIMIT_DEFAULT, TOKEN_LIMIT_DEFAULT},
                                    .user = {.owner = &r->auth->owner,
                                             .kind = AUTH_JWT,
                                             .is_issued = true,
                                             .is_person = true,
                                             .name = "",
                                             .password = "",
                                             .nkey = "",
                                             .account = AUTH_GLOBAL_ACCOUNT,
                                             .place = map->place}};
    for (const struct conf_value *value = map->first; value != NULL; value = value->next)
        read_issuer_field(r, value, issuer);
    snprintf(origin, sizeof origin, "token %s %s", issuer->issuer == NULL ? "" : issuer->issuer,
             issuer->audience == NULL ? "" : issuer->audience);
    issuer->user.origin = auth_keep(r, origin);
    issuer->keys = token_keys_read(r, map);
    check_issuer(r, issuer);
    if (issuer->user.connection_types == 0)
        issuer->user.connection_types = ~LEAF_TYPES;
    for (; *end != NULL; end = &(*end)->next) {
        if (tokens_is_same_issuer(*end, issuer))
            auth_report(r, map->place, "tokens: another entry has this issuer and audience");
    }
    *end = issuer;
}

static bool offers_any_inbox(const struct token_issuer *issuer)
{
    const struct permissions *p = issuer->user.permissions;

    return (issuer->user.connection_types & ~LEAF_TYPES) != 0 &&
           (p == NULL || (!p->has_responses && !permissions_list_inboxes(p)));
}

/* An inbox with a known name is not private in an account whose people may choose any inbox. */
static void check_inboxes(struct auth_reading *r, struct token_issuer *issuer)
{
    const struct permissions *p = issuer->user.permissions;

    for (const struct token_issuer *other = r->auth->issuers; other != NULL; other = other->next)
        issuer->has_open_inboxes |=
            offers_any_inbox(other) && strcmp(other->user.account, issuer->user.account) == 0;
    for (uint32_t i = 0; issuer->has_open_inboxes && p != NULL && i < p->subscribe_allow.count;
         i++) {
        if (permissions_name_inbox(p->subscribe_allow.entries[i].subject)) {
            auth_report(r, issuer->user.place,
                        "tokens: people of another entry may subscribe to any inbox in this "
                        "account. Use a prefix such as _INBOX_{{sub}}, or another account");
        }
    }
}

void tokens_read(struct auth_reading *r, const struct conf_value *list)
{
    if (list->kind != CONF_ARRAY) {
        auth_error(r, list, "tokens", "an array");
        return;
    }
    r->is_in_tokens = true;
    for (const struct conf_value *map = list->first; map != NULL; map = map->next) {
        if (map->kind == CONF_MAP)
            read_issuer(r, map);
        else
            auth_error(r, map, "tokens", "a map for each issuer");
    }
    r->is_in_tokens = false;
    for (struct token_issuer *issuer = r->auth->issuers; issuer != NULL; issuer = issuer->next)
        check_inboxes(r, issuer);
}

void tokens_free(struct token_issuer *first)
{
    while (first != NULL) {
        struct token_issuer *next = first->next;
        void *person;

        for (uint32_t at = 0; (person = table_next(&first->people.by_name, &at)) != NULL;)
            free(person);
        table_fini(&first->people.by_name);
        free(first->user.rate_limit);
        free(first);
        first = next;
    }
}
