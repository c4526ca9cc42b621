#include "node/auth/tokens.h"

#include "lib/base/clock.h"
#include "lib/base/minmax.h"
#include "lib/base/utf8.h"
#include "lib/nats/subject.h"
#include "node/auth/auth.h"
#include "node/auth/templates.h"
#include "node/auth/token_keys.h"

#include <stdio.h>
#include <stdlib.h>

#define SWEEP_END_USERS_MIN 64
#define DUPLICATES_MIN 100
#define INTEGER_TEXT_SIZE 24

struct end_user {
    struct rate_limit rate_limit;
    struct end_user_usage usage;
    char name[];
};

struct token_user {
    struct user_owner owner; /* first */
    struct user user;
    struct permissions permissions;
    struct token_issuer *issuer;
    struct end_user *end_user; /* NULL: it has not entered yet */
    uint32_t subscriptions;    /* this connection's part of end_user->usage.subscriptions */
    uint32_t duplicates;       /* likewise */
    uint64_t backlog_bytes;    /* likewise */
    enum connection_type type;
    uint64_t expires_wall_ns;          /* of the token */
    uint64_t signer;                   /* the fingerprint of the token's key */
    int64_t issued_s;                  /* the claim "iat"; -1: none */
    char *revocation_subject;          /* NULL: it is not revocable */
    json_t *pod;                       /* see tokens_pod_of() */
    const char *claims;                /* JSON: those that the templates have used */
    struct permission_entry entries[]; /* followed by their texts, the name and the claims */
};

static struct token_user *token_user_of(const struct user *user)
{
    return user != NULL && user->kind == AUTH_JWT ? (struct token_user *)user->owner : NULL;
}

/* --- end users ------------------------------------------------------------------------------- */

static int32_t limit_for(const struct user *user, int64_t configured, int32_t of_end_users)
{
    if (configured == TOKEN_LIMIT_DEFAULT)
        return user->is_end_user ? of_end_users : -1;
    return configured > INT32_MAX ? INT32_MAX : (int32_t)configured;
}

int32_t tokens_connections_max(const struct user *user)
{
    return limit_for(user, tokens_issuer_of(user)->limits.connections, END_USER_CONNECTIONS);
}

static bool has_name(const void *item, const void *name)
{
    return strcmp(((const struct end_user *)item)->name, name) == 0;
}

static bool has_full_buckets(const struct end_user *end_user, uint64_t now_ns)
{
    const struct token_bucket *buckets[] = {
        &end_user->usage.cpu,   &end_user->usage.deliveries,    &end_user->usage.messages,
        &end_user->usage.bytes, &end_user->rate_limit.messages, &end_user->rate_limit.bytes};

    for (size_t i = 0; i < sizeof buckets / sizeof buckets[0]; i++) {
        if (atomic_load(&buckets[i]->full_at_ns) > now_ns)
            return false;
    }
    return true;
}

/* Frees end users without connections. An end user stays until its rate limits have recovered, because reconnecting
 * would otherwise reset them. If a removal resizes the table, the walk starts again. */
static void sweep_end_users(struct end_users *end_users, uint64_t now_ns)
{
    uint32_t slots = table_slots(&end_users->by_name);
    struct end_user *end_user;

    for (uint32_t at = 0; (end_user = table_next(&end_users->by_name, &at)) != NULL;) {
        if (atomic_load(&end_user->usage.connections) > 0 || !has_full_buckets(end_user, now_ns))
            continue;
        table_remove(&end_users->by_name, bytes_hash(bytes_of_str(end_user->name)), end_user);
        free(end_user);
        if (table_slots(&end_users->by_name) != slots)
            at = 0;
        slots = table_slots(&end_users->by_name);
    }
    end_users->swept_count = table_count(&end_users->by_name);
}

static struct end_user *add_end_user(struct token_issuer *issuer, struct bytes name,
                                     uint64_t now_ns)
{
    struct end_users *end_users = &issuer->end_users;
    struct end_user *end_user = calloc(1, sizeof *end_user + name.len + 1);

    if (table_count(&end_users->by_name) >= 2 * end_users->swept_count + SWEEP_END_USERS_MIN)
        sweep_end_users(end_users, now_ns);
    if (end_user == NULL || !table_add(&end_users->by_name, bytes_hash(name), end_user)) {
        free(end_user);
        return NULL;
    }
    memcpy(end_user->name, name.data, name.len);
    token_bucket_init(&end_user->usage.cpu, CLOCK_NS_PER_SEC, 0);
    token_bucket_init(&end_user->usage.deliveries, CLOCK_NS_PER_SEC, 0);
    token_bucket_init(&end_user->usage.messages, CLOCK_NS_PER_SEC, 0);
    token_bucket_init(&end_user->usage.bytes, CLOCK_NS_PER_SEC, 0);
    if (issuer->user.rate_limit != NULL)
        end_user->rate_limit = *issuer->user.rate_limit; /* a copy with full buckets */
    return end_user;
}

static struct end_user *get_end_user(struct token_issuer *issuer, const char *name, uint64_t now_ns)
{
    struct end_user *end_user =
        table_find(&issuer->end_users.by_name, bytes_hash(bytes_of_str(name)), has_name, name);

    return end_user != NULL ? end_user : add_end_user(issuer, bytes_of_str(name), now_ns);
}

static void set_duplicates(struct token_user *t, uint32_t count)
{
    atomic_fetch_add(&t->user.usage->duplicates, count - t->duplicates);
    t->duplicates = count;
}

enum status tokens_enter(const struct user *user, const struct user *replaced, bool takes_over,
                         uint64_t now_ns)
{
    struct token_user *t = token_user_of(user);
    const struct token_user *before = token_user_of(replaced);
    int64_t max = limit_for(user, t->issuer->limits.connections, END_USER_CONNECTIONS);
    struct end_user *end_user;
    uint32_t wills;

    if (t->end_user != NULL)
        return STATUS_OK;
    end_user = get_end_user(t->issuer, user->name, now_ns);
    if (end_user == NULL)
        return STATUS_OUT_OF_MEMORY;
    /* Closed connections that wait to publish an MQTT will count only beyond the limit of tokens_may_delay_will(). A
     * connection that already belongs to this end user, and only renews its login, is never refused. */
    wills = (uint32_t)min_of(atomic_load(&end_user->usage.held),
                             max_of((uint64_t)max, END_USER_CONNECTIONS));
    if (max >= 0 && atomic_load(&end_user->usage.connections) >= max + takes_over + wills &&
        (before == NULL || !has_name(end_user, replaced->name) ||
         !tokens_is_same_issuer(before->issuer, t->issuer)))
        return STATUS_TOO_MANY_CONNECTIONS;
    atomic_fetch_add(&end_user->usage.connections, 1);
    t->end_user = end_user;
    t->user.usage = &end_user->usage;
    if (before != NULL)
        set_duplicates(t, before->duplicates);
    if (user->rate_limit != NULL)
        t->user.rate_limit = &end_user->rate_limit;
    return STATUS_OK;
}

const struct end_user_usage *tokens_single_end_user(const struct user *user)
{
    int32_t max;

    if (user == NULL || !user->is_end_user || user->usage == NULL)
        return NULL;
    max = tokens_connections_max(user);
    return max >= 0 && max <= END_USER_CONNECTIONS ? user->usage : NULL;
}

bool tokens_may_delay_will(const struct user *user)
{
    uint32_t max;

    if (user == NULL || !user->is_end_user || user->usage == NULL)
        return true;
    max = (uint32_t)tokens_connections_max(user);
    return atomic_load(&user->usage->held) < max_of(max, END_USER_CONNECTIONS);
}

void tokens_count_subscriptions(const struct user *user, uint32_t count)
{
    struct token_user *t = token_user_of(user);

    if (t == NULL || user->usage == NULL)
        return;
    atomic_fetch_add(&user->usage->subscriptions, count - t->subscriptions);
    t->subscriptions = count;
    tokens_reduce_duplicates(user, count);
}

uint64_t tokens_count_backlog(const struct user *user, uint64_t bytes)
{
    struct token_user *t = token_user_of(user);
    uint64_t change = bytes - t->backlog_bytes;

    t->backlog_bytes = bytes;
    return user->usage == NULL ? 0 : atomic_fetch_add(&user->usage->backlog_bytes, change) + change;
}

bool tokens_admit_duplicates(const struct user *user, uint32_t count)
{
    struct token_user *t = token_user_of(user);
    uint32_t of_others = atomic_load(&user->usage->duplicates) - t->duplicates;

    if (count <= t->duplicates)
        return true;
    if (of_others + count > max_of(DUPLICATES_MIN, (uint32_t)user->max_subscriptions / 10))
        return false;
    set_duplicates(t, count);
    return true;
}

uint32_t tokens_duplicates(const struct user *user)
{
    const struct token_user *t = token_user_of(user);

    return t == nullptr ? 0 : t->duplicates;
}

void tokens_reduce_duplicates(const struct user *user, uint32_t count)
{
    if (count < tokens_duplicates(user))
        set_duplicates(token_user_of(user), count);
}

uint32_t tokens_other_subscriptions(const struct user *user)
{
    const struct token_user *t = token_user_of(user);

    return t == NULL || user->usage == NULL
               ? 0
               : atomic_load(&user->usage->subscriptions) - t->subscriptions;
}

/* --- users ----------------------------------------------------------------------------------- */

static struct permission_list *list_of(struct token_user *t, int index)
{
    struct permissions *p = &t->permissions;
    struct permission_list *lists[] = {&p->publish_allow, &p->publish_deny, &p->subscribe_allow,
                                       &p->subscribe_deny};

    return lists[index];
}

static void free_user(struct user_owner *owner)
{
    struct token_user *t = (struct token_user *)owner;

    tokens_count_subscriptions(&t->user, 0);
    tokens_count_backlog(&t->user, 0);
    if (t->end_user != NULL)
        atomic_fetch_sub(&t->end_user->usage.connections, 1);
    for (int index = 0; index < TEMPLATES_LISTS; index++) {
        if (list_of(t, index)->index != t->issuer->indexes[index])
            subject_index_free(list_of(t, index)->index);
    }
    user_unref(&t->issuer->user);
    json_decref(t->pod);
    free(t->revocation_subject);
    free(t);
}

/* Points the lists to the entries in <text>. */
static void fill_lists(struct token_user *t, const struct expansion *e, const char *text)
{
    struct permission_entry *entry = t->entries;

    for (int index = 0; index < TEMPLATES_LISTS; index++) {
        *list_of(t, index) = (struct permission_list){.entries = entry, .count = e->counts[index]};
        for (uint32_t i = 0; i < e->counts[index]; i++, entry++, text += strlen(text) + 1) {
            struct bytes rest = bytes_of_str(text);

            bytes_take_word(&rest, &entry->subject);
            bytes_take_word(&rest, &entry->queue);
        }
    }
}

static bool is_client_type(enum connection_type type)
{
    return (type & (CONNECTION_LEAFNODE | CONNECTION_LEAFNODE_WEBSOCKET)) == 0;
}

/* For a user from a token, an empty "allow" list must allow nothing. Clients get the stricter rules of
 * permissions.h. A leaf node does not, because it needs the inboxes of many clients. So its empty list becomes
 * "deny: >". */
static void restrict_permissions(struct token_user *t)
{
    static struct permission_entry everything = {.subject = {">", 1}, .queue = {"", 0}};
    struct permissions *p = &t->permissions;

    p->answers_only = p->publish_allow.count == 0;
    p->is_strict = is_client_type(t->type);
    if (!p->is_strict && p->subscribe_allow.count == 0)
        p->subscribe_deny = (struct permission_list){.entries = &everything, .count = 1};
}

static void set_limits(struct user *user, const struct token_limits *limits)
{
    user->is_end_user &= user->permissions->is_strict;
    user->has_limits = true;
    user->max_subscriptions = limit_for(user, limits->subscriptions, END_USER_SUBSCRIPTIONS);
    user->max_payload = limit_for(user, limits->payload_bytes, END_USER_PAYLOAD_BYTES);
    user->max_subject = limit_for(user, limits->subject_bytes, END_USER_SUBJECT_BYTES);
    user->max_deliveries_per_second =
        limit_for(user, limits->deliveries_per_second, END_USER_DELIVERIES_PER_SECOND);
    user->has_default_rate &= user->is_end_user;
    user->has_default_byte_rate &= user->is_end_user;
}

/* Long lists use the index of their templates if it fits. An index of its own would take more memory than the list,
 * and slow down the login, so only a backend or a leaf node gets one. End users are many, and each publishes little. */
static void index_lists(struct token_user *t, const struct expansion *e)
{
    for (int index = 0; index < TEMPLATES_LISTS; index++) {
        struct permission_list *list = list_of(t, index);

        if (list->count > SUBJECT_INDEX_SHORT_LIST && !e->is_shifted[index])
            list->index = t->issuer->indexes[index];
        if (list->index == nullptr && !t->user.is_end_user)
            permission_list_index(list);
    }
}

/* True if sender_header can carry the name unchanged. Client libraries strip the blanks around a header's value,
 * including those of Unicode. So an end user named "admin " would appear to receivers as "admin". */
static bool fits_header(const char *name)
{
    struct bytes rest = bytes_of_str(name);
    bool fits = utf8_is_printable(rest);

    for (uint32_t c; fits && rest.len > 0;) {
        bool is_first = rest.data == name;

        rest = bytes_after(rest, utf8_read(rest, &c));
        fits = !(is_first || rest.len == 0) ||
               !(c == ' ' || c == 0xa0 || c == 0x1680 || (c >= 0x2000 && c <= 0x200a) ||
                 c == 0x202f || c == 0x205f || c == 0x3000);
    }
    return fits;
}

/* NULL when out of memory. */
static struct token_user *new_user(const struct token_login *login, struct expansion *e,
                                   const char *name)
{
    size_t count = (size_t)e->counts[0] + e->counts[1] + e->counts[2] + e->counts[3];
    size_t name_size = strlen(name) + 1;
    size_t claims_len = json_dumpb(e->used, NULL, 0, JSON_COMPACT);
    struct token_user *t = calloc(1, sizeof *t + count * sizeof *t->entries + e->text.len +
                                         name_size + claims_len + 1);
    char *text;

    if (t == NULL)
        return NULL;
    text = memcpy(t->entries + count, buffer_bytes(&e->text).data, e->text.len);
    *t = (struct token_user){.owner = {.references = 1, .free = free_user},
                             .user = *user_ref(&login->issuer->user),
                             .issuer = login->issuer,
                             .type = login->type,
                             .claims = text + e->text.len + name_size};
    json_dumpb(e->used, text + e->text.len + name_size, claims_len, JSON_COMPACT);
    if (t->user.permissions != NULL)
        t->permissions = *t->user.permissions;
    fill_lists(t, e, text);
    restrict_permissions(t);
    t->user.owner = &t->owner;
    t->user.name = memcpy(text + e->text.len, name, name_size);
    t->user.permissions = &t->permissions;
    set_limits(&t->user, &login->issuer->limits);
    index_lists(t, e);
    return t;
}

/* Builds a user from the issuer's templates and the <claims>. After a reload there is no token, and <claims> has
 * only those that the old templates have used. If a new template needs another one, this fails: it cannot know
 * whether the token had that claim. */
static struct token_user *issue_user(const struct token_login *login, const json_t *claims,
                                     const char *name, const char **reason)
{
    struct expansion e = {
        .claims = claims, .used = json_object(), .is_client = is_client_type(login->type)};
    struct token_user *t = NULL;
    const char *key;
    const json_t *value;

    buffer_init(&e.text, TEMPLATES_BYTES_MAX);
    templates_expand(login->issuer, &e);
    json_object_foreach(e.used, key, value)
    {
        if (login->token == NULL && json_object_get(claims, key) == NULL)
            e.error = "a claim was not kept";
    }
    json_object_del(e.used, login->issuer->name_claim); /* it is kept as the name */
    if (login->issuer->user.names_sender && !fits_header(name))
        e.error = "sender_header: the name has control characters, or outer spaces";
    if (e.error == NULL)
        t = new_user(login, &e, name);
    if (t == NULL)
        *reason = e.error != NULL ? e.error : "out of memory";
    json_decref(e.used);
    buffer_fini(&e.text);
    return t;
}

const struct token_issuer *tokens_issuer_of(const struct user *user)
{
    return token_user_of(user)->issuer;
}

const char *tokens_pod_of(const struct user *user)
{
    return token_user_of(user) == NULL ? NULL : json_string_value(token_user_of(user)->pod);
}

bool tokens_is_same_issuer(const struct token_issuer *a, const struct token_issuer *b)
{
    const struct required_claim *x = a->required;
    const struct required_claim *y = b->required;

    while (x != NULL && y != NULL && text_equal(x->name, y->name) &&
           text_equal(x->value, y->value)) {
        x = x->next;
        y = y->next;
    }
    return x == NULL && y == NULL && text_equal(a->issuer, b->issuer) &&
           text_equal(a->audience, b->audience);
}

/* True if the entry <other> certainly does not fit the token of <user>, which is no longer available. There are
 * three ways to know: <other> requires another name, an equal entry was tried at the login and did not fit, or
 * <other> expects another "iss". */
static bool is_ruled_out(const struct token_issuer *other, const struct user *user)
{
    const struct token_issuer *chosen = tokens_issuer_of(user);

    for (const struct required_claim *claim = other->required; claim != NULL; claim = claim->next) {
        if (text_equal(claim->name, chosen->name_claim) && !text_equal(claim->value, user->name))
            return true;
    }
    for (const struct token_issuer *tried = chosen->previous; tried != NULL;
         tried = tried->previous) {
        if (tokens_is_same_issuer(tried, other))
            return true;
    }
    return other->issuer != NULL && chosen->issuer != NULL &&
           !text_equal(other->issuer, chosen->issuer);
}

/* True if a reload may move a user from the entry <chosen> to <other> without a new login. For example, the operator
 * adds an entry with more permissions for one Kubernetes ServiceAccount, or removes it. The pod's client might be
 * unable to log in again. The move is safe if both entries have the same keys, "iss" and "aud", and <other> requires
 * at most the name, which is_ruled_out() has compared. */
static bool may_move(const struct token_issuer *chosen, const struct token_issuer *other)
{
    const struct required_claim *claim = other->required;

    return other->checks_only_at_login && other->keys->format == chosen->keys->format &&
           text_equal(other->keys->file, chosen->keys->file) &&
           text_equal(other->keys->url, chosen->keys->url) &&
           text_equal(other->issuer, chosen->issuer) &&
           text_equal(other->audience, chosen->audience) &&
           (claim == NULL || (claim->next == NULL && text_equal(claim->name, chosen->name_claim)));
}

/* Applies the token's claims "iat" and "exp" to a new user. Returns that user, or frees it and sets *refusal. */
static struct token_user *set_lifetime(struct token_user *t, int64_t issued_s,
                                       uint64_t expires_wall_ns, struct login_refusal *refusal)
{
    struct buffer subject = {.max = LAST_VALUE_SUBJECT_MAX - 1};

    t->issued_s = issued_s;
    t->expires_wall_ns = expires_wall_ns;
    t->user.expires_wall_ns = t->issuer->checks_only_at_login ? 0 : expires_wall_ns;
    if (!t->issuer->is_revocable)
        return t;
    buffer_put_str(&subject, REVOCATION_PREFIX);
    templates_encode(bytes_of_str(t->user.name), false, &subject);
    if (!subject.has_failed)
        t->revocation_subject = strndup(buffer_bytes(&subject).data, subject.len);
    buffer_fini(&subject);
    if (t->revocation_subject != NULL && issued_s >= 0 &&
        (int64_t)(expires_wall_ns / CLOCK_NS_PER_SEC) - issued_s <= REVOCABLE_LIFETIME_S)
        return t;
    *refusal = (struct login_refusal){REFUSAL_UNUSABLE,
                                      "revocable: the token needs an iat that is not ahead, a "
                                      "lifetime of at most an hour, and a name "
                                      "of at most 1,000 bytes when encoded"};
    user_unref(&t->user);
    return NULL;
}

bool tokens_are_revocable(const struct auth *auth, const char *account)
{
    const struct token_issuer *issuer = auth == NULL ? NULL : auth->issuers;

    while (issuer != NULL && !(issuer->is_revocable && text_equal(issuer->user.account, account)))
        issuer = issuer->next;
    return issuer != NULL;
}

struct bytes tokens_revocation_subject(const struct user *user)
{
    const struct token_user *t = token_user_of(user);

    return bytes_of_str(t == NULL || t->revocation_subject == NULL ? "" : t->revocation_subject);
}

bool tokens_is_revocation_subject(struct bytes subject)
{
    return subject.len < LAST_VALUE_SUBJECT_MAX && bytes_skip(&subject, REVOCATION_PREFIX) &&
           subject.len > 0 && templates_is_encoded(subject);
}

uint64_t tokens_issued_wall_ns(const struct user *user)
{
    return (uint64_t)token_user_of(user)->issued_s * CLOCK_NS_PER_SEC;
}

bool tokens_has_lost_key(const struct user *user)
{
    const struct token_user *t = token_user_of(user);

    return t != nullptr &&
           token_keys_have_withdrawn(t->issuer->keys, t->signer, t->expires_wall_ns);
}

const struct user *tokens_renew(const struct auth *auth, const struct user *user)
{
    const struct token_user *before = token_user_of(user);
    struct token_login login = {.issuer = auth->issuers, .type = before->type};
    struct token_user *t;
    struct login_refusal refusal;
    json_t *claims;

    while (login.issuer != NULL && is_ruled_out(login.issuer, user))
        login.issuer = login.issuer->next;
    if (login.issuer == NULL ||
        token_keys_have_withdrawn(login.issuer->keys, before->signer, before->expires_wall_ns))
        return NULL;
    if (login.issuer == before->issuer)
        return user_ref(user);
    if (!(tokens_is_same_issuer(login.issuer, before->issuer) ||
          may_move(before->issuer, login.issuer)) ||
        !text_equal(login.issuer->name_claim, before->issuer->name_claim))
        return NULL;
    claims = json_read(bytes_of_str(before->claims));
    t = json_object_set_new(claims, login.issuer->name_claim, json_string(user->name)) != 0
            ? NULL
            : issue_user(&login, claims, user->name, &refusal.text);
    json_decref(claims);
    if (t != NULL)
        t = set_lifetime(t, before->issued_s, before->expires_wall_ns, &refusal);
    if (t == NULL)
        return NULL;
    t->signer = before->signer;
    t->pod = json_copy(before->pod);
    return &t->user;
}

/* --- tokens ---------------------------------------------------------------------------------- */

/* "" if it is neither a text nor an integer. */
static const char *text_of_claim(const json_t *claim, char room[INTEGER_TEXT_SIZE])
{
    if (!json_is_integer(claim))
        return json_is_string(claim) ? json_string_value(claim) : "";
    snprintf(room, INTEGER_TEXT_SIZE, "%lld", (long long)json_integer_value(claim));
    return room;
}

/* Only scopes are split into words (RFC 8693, 4.2). Otherwise the group "former admin" would count as "admin". */
static bool has_value(const json_t *claim, const struct required_claim *required)
{
    char room[INTEGER_TEXT_SIZE];
    struct bytes text = bytes_of_str(text_of_claim(claim, room));
    bool has_words = text_equal(required->name, "scope") || text_equal(required->name, "scp");
    bool has = bytes_equal_str(text, required->value);

    if (json_is_boolean(claim))
        return text_equal(json_is_true(claim) ? "true" : "false", required->value);
    while (!has && has_words && text.len > 0)
        has = bytes_equal_str(bytes_take_until(&text, ' '), required->value);
    return has;
}

static bool has_claims(const struct jwt *jwt, const struct required_claim *required)
{
    bool has = true;

    for (; has && required != NULL; required = required->next) {
        const json_t *claim = templates_find_claim(jwt->claims, bytes_of_str(required->name));

        has = has_value(claim, required);
        for (size_t i = 0; !has && i < json_array_size(claim); i++)
            has = has_value(json_array_get(claim, i), required);
    }
    return has;
}

struct token_issuer *tokens_find_issuer(const struct auth *auth, const char *token,
                                        const char **reason)
{
    struct token_issuer *issuer = auth->issuers;
    enum jwt_result result;
    struct jwt jwt;

    if (issuer == NULL || token == NULL)
        return NULL;
    result = jwt_parse(&jwt, bytes_of_str(token));
    if (result != JWT_OK)
        issuer = NULL;
    for (; issuer != NULL; issuer = issuer->next) {
        enum jwt_result misfit = !jwt_has_issuer(&jwt, issuer->issuer)       ? JWT_WRONG_ISSUER
                                 : !jwt_has_audience(&jwt, issuer->audience) ? JWT_WRONG_AUDIENCE
                                 : !has_claims(&jwt, issuer->required)       ? JWT_WRONG_CLAIM
                                                                             : JWT_OK;

        if (misfit == JWT_OK)
            break;
        result = misfit > result ? misfit : result; /* that of the entry that came closest */
    }
    jwt_fini(&jwt);
    if (issuer == NULL)
        *reason = jwt_result_text(result);
    return issuer;
}

bool tokens_are_slow(const struct token_issuer *issuer)
{
    return issuer->keys->format != JWT_KEYS_SECRETS;
}

static enum refusal_kind refusal_kind_of(enum jwt_result result)
{
    switch (result) {
    case JWT_EXPIRED:
        return REFUSAL_EXPIRED;
    /* A new key may have no id, or the id of the key that it replaces, and it may be of another type. */
    case JWT_UNKNOWN_KEY:
    case JWT_WRONG_ALGORITHM:
    case JWT_UNUSABLE_KEY:
    case JWT_BAD_SIGNATURE:
        return REFUSAL_NO_KEY;
    default:
        return REFUSAL_WRONG;
    }
}

const struct user *tokens_log_in(const struct token_login *login, struct login_refusal *refusal)
{
    const struct token_issuer *issuer = login->issuer;
    struct jwt jwt;
    enum jwt_result result = jwt_parse(&jwt, bytes_of_str(login->token));
    struct token_user *t = NULL;
    uint64_t signer = 0;
    char room[INTEGER_TEXT_SIZE];
    const char *name =
        text_of_claim(templates_find_claim(jwt.claims, bytes_of_str(issuer->name_claim)), room);
    const json_t *kubernetes = json_object_get(jwt.claims, "kubernetes.io");
    const char *pod = json_read_text(json_object_get(kubernetes, "pod"), "name");
    int64_t now_s = (int64_t)(login->wall_ns / CLOCK_NS_PER_SEC);
    /* A token from the future would outlast a revocation, so its "iat" counts as missing. */
    int64_t issued_s =
        jwt_time_s(&jwt, "iat") > now_s + JWT_LEEWAY_S ? -1 : jwt_time_s(&jwt, "iat");

    if (result == JWT_OK)
        result = jwt_check_claims(&jwt, issuer->issuer, issuer->audience, now_s);
    if (result == JWT_OK || result == JWT_EXPIRED) {
        enum jwt_result signature = token_keys_verify(issuer->keys, &jwt, &signer);

        result = signature != JWT_OK ? signature : result;
    }
    *refusal = (struct login_refusal){.kind = refusal_kind_of(result)};
    if (result != JWT_OK)
        refusal->text = jwt_result_text(result);
    else if (name[0] == '\0' || strlen(name) > AUTH_USER_NAME_MAX) {
        refusal->text =
            "the claim sub (or name_claim) is missing, too long, or not a string or integer";
    } else if (!user_allows_connection(&issuer->user, login->type)) {
        refusal->text = "connection type is not allowed";
    } else {
        t = issue_user(login, jwt.claims, name, &refusal->text);
    }
    if (t != NULL)
        t = set_lifetime(t, issued_s, (uint64_t)jwt_time_s(&jwt, "exp") * CLOCK_NS_PER_SEC,
                         refusal);
    if (t != nullptr)
        t->signer = signer;
    if (t != NULL && pod[0] != '\0')
        t->pod = json_sprintf("%.63s/%.253s", json_read_text(kubernetes, "namespace"), pod);
    jwt_fini(&jwt);
    return t == NULL ? NULL : &t->user;
}

void tokens_free(struct token_issuer *first)
{
    for (; first != NULL; first = first->next) {
        void *end_user;

        for (uint32_t at = 0; (end_user = table_next(&first->end_users.by_name, &at)) != NULL;)
            free(end_user);
        table_fini(&first->end_users.by_name);
    }
}
