/* Reads authorization.tokens. Each entry becomes a struct token_issuer (tokens.h):
 *
 *     tokens: [ { issuer: "https://id.example.com", audience: shop, jwks_url: "https://id.example.com/keys",
 *                 require: { role: customer }, permissions: { subscribe: "user.{{sub}}.>" } } ]
 *
 * The order matters: a token belongs to the first entry whose issuer, audience and required claims fit. issuer->user
 * is the prototype of the users that log in through the entry. token_keys_read.c reads its keys. */
#include "lib/base/text.h"
#include "lib/nats/subject.h"
#include "node/auth/templates.h"
#include "node/auth/token_keys.h"
#include "node/config/read/auth_read.h"

#include <jansson.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#define LEAF_TYPES ((unsigned)(CONNECTION_LEAFNODE | CONNECTION_LEAFNODE_WEBSOCKET))

static const struct block_key end_user_limit_keys[] = {
    {"max_connections max_conn", auth_read_limit, BLOCK_FIELD(token_limits, connections)},
    {"max_subscriptions max_subs", auth_read_limit, BLOCK_FIELD(token_limits, subscriptions)},
    {"max_payload max_pay", auth_read_limit, BLOCK_FIELD(token_limits, payload_bytes)},
    {"max_subject", auth_read_limit, BLOCK_FIELD(token_limits, subject_bytes)},
    {"max_deliveries_per_second", auth_read_limit,
     BLOCK_FIELD(token_limits, deliveries_per_second)},
    {.more = rate_limit_keys, .is_separate = true},
    {}};

static void read_end_user_limits(struct auth_reading *r, const struct conf_value *block,
                                 void *field)
{
    struct token_issuer *issuer = field;

    if (!auth_expect_map(r, block, "limits", "a map"))
        return;
    block_read(r, block, end_user_limit_keys, &issuer->limits);
    issuer->user.has_default_rate &= conf_find(block, "max_messages_per_second") == NULL;
    issuer->user.has_default_byte_rate &= conf_find(block, "max_bytes_per_second") == NULL;
    issuer->user.rate_limit = rate_limit_read(r, block);
}

/* An empty list or a repeated key would silently require less than it seems to. */
static void read_required_claims(struct auth_reading *r, const struct conf_value *block,
                                 void *field)
{
    struct token_issuer *issuer = field;

    for (const struct conf_value *claim = auth_first_field(r, block, "require"); claim != NULL;
         claim = claim->next) {
        if (claim->replaced != NULL || (claim->kind == CONF_ARRAY && claim->first == NULL))
            auth_report(r, claim->place, "require: expected each claim once, with its values");
        CONF_EACH (value, claim) {
            struct required_claim *required = auth_allocate(r, sizeof *required);
            const char *text = value->kind != CONF_BOOL ? value->text
                               : value->boolean         ? "true"
                                                        : "false";

            if (!text_is_set(text)) {
                auth_error(r, value, "require", "a non-empty string, an integer, true or false");
            } else if (required != NULL) {
                *required = (struct required_claim){issuer->required, auth_keep(r, claim->key),
                                                    auth_keep(r, text)};
                issuer->required = required;
            }
        }
    }
}

static void read_backends(struct auth_reading *r, const struct conf_value *value, void *is_end_user)
{
    *(bool *)is_end_user = !auth_flag(r, value);
}

static const struct block_key issuer_keys[] = {
    {"issuer", auth_read_text, BLOCK_FIELD(token_issuer, issuer)},
    {"audience", auth_read_text, BLOCK_FIELD(token_issuer, audience)},
    {"require", .read = read_required_claims},
    {"name_claim", auth_read_text, BLOCK_FIELD(token_issuer, name_claim)},
    {"account", auth_read_text, BLOCK_FIELD(token_issuer, user.account)},
    {"permissions", auth_read_permissions, BLOCK_FIELD(token_issuer, user.permissions),
     .is_restriction = true},
    {"permissions_claim", auth_read_text, BLOCK_FIELD(token_issuer, permissions_claim)},
    {"backends", read_backends, BLOCK_FIELD(token_issuer, user.is_end_user)},
    {"sender_header", auth_read_flag, BLOCK_FIELD(token_issuer, user.names_sender)},
    {"check_only_at_login", auth_read_flag, BLOCK_FIELD(token_issuer, checks_only_at_login)},
    {"revocable", auth_read_flag, BLOCK_FIELD(token_issuer, is_revocable)},
    {"limits", .read = read_end_user_limits},
    {"allowed_connection_types", auth_read_connection_types,
     BLOCK_FIELD(token_issuer, user.connection_types)},
    {"slow_subscribers", slow_rules_read,
     BLOCK_FIELD(token_issuer, user.slow_rules.of[SLOW_OF_USER])},
    {"confirm_subscriptions", auth_read_confirms, BLOCK_FIELD(token_issuer, user.confirms)},
    {.more = key_source_keys, .is_separate = true},
    {}};

/* A summary of the earlier entries for the rules between them, so that no entry is compared with all others. */
struct earlier_issuers {
    struct token_issuer *last;
    struct table by_claims; /* see tokens_is_same_issuer() */
    /* An object with "<revocable> <account>" and "<revocable> <account> <issuer>" of the entries with end users. */
    json_t *revocability;
    json_t *inbox_origins; /* by account: the origin that has the plain inboxes */
};

static uint32_t hash_claims(const struct token_issuer *issuer)
{
    uint64_t digest = bytes_digest(bytes_of_str(text_or_empty(issuer->issuer)), 0);

    digest = bytes_digest(bytes_of_str(text_or_empty(issuer->audience)), digest);
    for (const struct required_claim *claim = issuer->required; claim != nullptr;
         claim = claim->next)
        digest = bytes_digest(bytes_of_str(claim->value),
                              bytes_digest(bytes_of_str(claim->name), digest));
    return (uint32_t)digest;
}

static bool has_same_claims(const void *item, const void *key)
{
    return tokens_is_same_issuer(item, key);
}

/* An earlier entry takes all tokens of <issuer> if it requires the same claims, or none. */
static void check_reachable(struct auth_reading *r, struct earlier_issuers *earlier,
                            struct token_issuer *issuer)
{
    struct token_issuer wider = {.issuer = issuer->issuer, .audience = issuer->audience};

    if (table_find(&earlier->by_claims, hash_claims(issuer), has_same_claims, issuer) != nullptr ||
        table_find(&earlier->by_claims, hash_claims(&wider), has_same_claims, &wider) != nullptr)
        auth_report(r, issuer->user.place, "tokens: an earlier entry already matches these tokens");
    else if (!table_add(&earlier->by_claims, hash_claims(issuer), issuer))
        auth_report(r, issuer->user.place, "out of memory");
}

/* Returns whether an earlier entry with this <issuer> has the opposite revocability of <entry>; with <records>, adds
 * <entry>. <issuer> is "" for the entries without one, and NULL for all entries of the account. */
static bool has_opposite(struct auth_reading *r, struct earlier_issuers *earlier,
                         const struct token_issuer *entry, const char *issuer, bool records)
{
    char *key;
    bool has;

    if (asprintf(&key, "%d %s%s%s", !entry->is_revocable, entry->user.account,
                 issuer == nullptr ? "" : " ", text_or_empty(issuer)) < 0) {
        auth_report(r, entry->user.place, "out of memory");
        return false;
    }
    has = json_object_get(earlier->revocability, key) != nullptr;
    key[0] = entry->is_revocable ? '1' : '0';
    if (records && json_object_set_new_nocheck(earlier->revocability, key, json_true()) != 0)
        auth_report(r, entry->user.place, "out of memory");
    free(key);
    return has;
}

static bool has_end_users(const struct token_issuer *issuer)
{
    unsigned types = issuer->user.connection_types;

    return issuer->user.is_end_user && (types == 0 || (types & ~LEAF_TYPES) != 0);
}

static void check_revocable(struct auth_reading *r, struct earlier_issuers *earlier,
                            const struct token_issuer *issuer)
{
    const struct user *user = &issuer->user;
    bool in_account;
    bool is_mixed;

    if (issuer->is_revocable && (!user->is_end_user || (user->connection_types & LEAF_TYPES) != 0))
        auth_report(r, user->place, "tokens: revocable does not work for backends or leaf nodes");
    if (issuer->is_revocable && r->sources->lacks_store)
        auth_report(r, user->place, "tokens: revocable needs a build with -DNATTER_WITH_VALUES=ON");
    if (!has_end_users(issuer))
        return;
    /* Otherwise a revocation would succeed, but spare the user's tokens of the other entry. An entry without an issuer
     * accepts those of all issuers. */
    in_account = has_opposite(r, earlier, issuer, nullptr, true);
    is_mixed =
        has_opposite(r, earlier, issuer, text_or_empty(issuer->issuer), true) ||
        (issuer->issuer == nullptr ? in_account : has_opposite(r, earlier, issuer, "", false));
    if (is_mixed) {
        auth_report(r, user->place,
                    "tokens: the end users of one issuer and account must all be revocable, or "
                    "none of them");
    }
}

/* Tokens without "aud", such as those of Clerk, name their application in "azp". */
static bool names_application(const struct token_issuer *issuer)
{
    const struct required_claim *claim = issuer->required;

    while (claim != nullptr && !text_equal(claim->name, "azp"))
        claim = claim->next;
    return issuer->audience != nullptr || claim != nullptr;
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
                    "tokens: \"%.200s\": expected at most one {{claim}} between two dots, without "
                    "spaces or other braces",
                    invalid->subject.data);
    }
    if (issuer->user.names_sender && (issuer->user.connection_types & LEAF_TYPES) != 0)
        auth_report(r, place,
                    "tokens: sender_header does not work for leaf nodes; give them another entry");
    if (issuer->checks_only_at_login && issuer->user.is_end_user)
        auth_report(r, place, "tokens: check_only_at_login needs backends: true");
    if (issuer->limits.deliveries_per_second == 0)
        auth_report(r, place, "max_deliveries_per_second: expected at least 1, or -1 for no limit");
    if (issuer->limits.deliveries_per_second > 0 && !issuer->user.is_end_user)
        auth_report(r, place, "tokens: max_deliveries_per_second does not apply to backends");
    /* A provider signs tokens for other applications with the same keys. */
    if (issuer->keys != NULL && issuer->keys->format == JWT_KEYS_JWKS &&
        (issuer->issuer == NULL || !names_application(issuer))) {
        auth_report(r, place,
                    "tokens: keys of a provider need an issuer and an audience; "
                    "if its tokens have no aud, use require { azp: ... } for the latter");
    }
}

/* Two issuers can both have a user "ann", and those must not share an inbox. So only the first origin in an account
 * gets "_INBOX._user.", and the others add a hash of theirs. Entries with allow_responses list their own inboxes. */
static void choose_inboxes(struct auth_reading *r, struct earlier_issuers *earlier,
                           struct token_issuer *issuer)
{
    const struct user *user = &issuer->user;
    const char *first = json_string_value(json_object_get(earlier->inbox_origins, user->account));
    uint8_t hash[crypto_hash_sha256_BYTES];
    char text[32] = USER_INBOX ".";

    if (user->origin == NULL || (user->connection_types & ~LEAF_TYPES) == 0 ||
        (user->permissions != NULL && user->permissions->has_responses))
        return;
    if (first == NULL && json_object_set_new_nocheck(earlier->inbox_origins, user->account,
                                                     json_string_nocheck(user->origin)) != 0)
        auth_report(r, user->place, "out of memory");
    if (first != NULL && !text_equal(first, user->origin)) {
        crypto_hash_sha256(hash, (const uint8_t *)user->origin, strlen(user->origin));
        snprintf(text, sizeof text, USER_INBOX "-%02x%02x%02x%02x.", hash[0], hash[1], hash[2],
                 hash[3]);
    }
    issuer->inboxes = auth_keep(r, text);
}

static void read_issuer(struct auth_reading *r, struct earlier_issuers *earlier,
                        const struct conf_value *map)
{
    struct token_issuer *issuer = auth_allocate(r, sizeof *issuer);
    char origin[1024];

    if (issuer == NULL)
        return;
    *issuer = (struct token_issuer){.name_claim = "sub",
                                    .limits = {TOKEN_LIMIT_DEFAULT, TOKEN_LIMIT_DEFAULT,
                                               TOKEN_LIMIT_DEFAULT, TOKEN_LIMIT_DEFAULT,
                                               TOKEN_LIMIT_DEFAULT},
                                    .user = {.owner = &r->auth->owner,
                                             .kind = AUTH_JWT,
                                             .is_issued = true,
                                             .is_end_user = true,
                                             .has_default_rate = true,
                                             .has_default_byte_rate = true,
                                             .name = "",
                                             .password = "",
                                             .nkey = "",
                                             .account = AUTH_GLOBAL_ACCOUNT,
                                             .place = map->place}};
    block_read(r, map, issuer_keys, issuer);
    issuer->keys = token_keys_read(r, map);
    if (issuer->issuer == NULL && issuer->keys != NULL)
        issuer->issuer = issuer->keys->issuer;
    /* The origin tells users with equal names apart: "ali" of one issuer is not "ali" of another. */
    snprintf(origin, sizeof origin, "token%s %s %s",
             text_equal(issuer->name_claim, "sub") ? "" : issuer->name_claim,
             text_or_empty(issuer->issuer), text_or_empty(issuer->audience));
    issuer->user.origin = auth_keep(r, origin);
    check_issuer(r, issuer);
    check_revocable(r, earlier, issuer);
    if (issuer->user.connection_types == 0)
        issuer->user.connection_types = ~LEAF_TYPES;
    check_reachable(r, earlier, issuer);
    choose_inboxes(r, earlier, issuer);
    issuer->previous = earlier->last;
    *(earlier->last == nullptr ? &r->auth->issuers : &earlier->last->next) = issuer;
    earlier->last = issuer;
}

void tokens_read(struct auth_reading *r, const struct conf_value *list, void *)
{
    if (r->earlier_issuers == nullptr) {
        r->earlier_issuers = auth_allocate(r, sizeof *r->earlier_issuers);
        if (r->earlier_issuers == nullptr)
            return;
        r->earlier_issuers->revocability = json_object();
        r->earlier_issuers->inbox_origins = json_object();
    }
    r->is_in_tokens = true;
    for (const struct conf_value *map = auth_first_item(r, list, "tokens"); map != NULL;
         map = map->next) {
        if (auth_expect_map(r, map, "tokens", "a map for each issuer"))
            read_issuer(r, r->earlier_issuers, map);
    }
    r->is_in_tokens = false;
}

void tokens_read_end(struct auth_reading *r)
{
    if (r->earlier_issuers == nullptr)
        return;
    table_fini(&r->earlier_issuers->by_claims);
    json_decref(r->earlier_issuers->revocability);
    json_decref(r->earlier_issuers->inbox_origins);
}
