#include "node/auth/auth.h"

#include "node/auth/authority.h"
#include "node/auth/token_keys.h"

#include <stdlib.h>
#include <strings.h>

unsigned user_connection_type(const char *name)
{
    static const struct {
        const char *name;
        enum connection_type type;
    } types[] = {{"STANDARD", CONNECTION_STANDARD}, {"WEBSOCKET", CONNECTION_WEBSOCKET},
                 {"LEAFNODE", CONNECTION_LEAFNODE}, {"LEAFNODE_WS", CONNECTION_LEAFNODE_WEBSOCKET},
                 {"MQTT", CONNECTION_MQTT},         {"MQTT_WS", CONNECTION_MQTT_WEBSOCKET},
                 {"IN_PROCESS", CONNECTION_OTHER},  {"HTTP", CONNECTION_HTTP},
                 {"REDIS", CONNECTION_REDIS}};

    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (strcasecmp(types[i].name, name) == 0)
            return types[i].type;
    }
    return 0;
}

struct auth_account auth_account_without_limits(const char *name)
{
    return (struct auth_account){.name = name,
                                 .max_connections = -1,
                                 .max_subscriptions = -1,
                                 .max_payload = -1,
                                 .max_leafnodes = -1,
                                 .last_value = {.max_count = LAST_VALUE_COUNT_DEFAULT,
                                                .max_bytes = LAST_VALUE_BYTES_DEFAULT,
                                                .max_age_ns = -1}};
}

/* --- lookup ---------------------------------------------------------------------------------- */

static bool has_user_name(const void *item, const void *key)
{
    return strcmp(((const struct user *)item)->name, key) == 0;
}

static bool has_nkey(const void *item, const void *key)
{
    return strcmp(((const struct user *)item)->nkey, key) == 0;
}

/* <accounts> moves when it grows, so the table has these instead of pointers into it. */
struct account_name {
    const char *name;
    size_t index;
};

static bool has_account_name(const void *item, const void *key)
{
    return strcmp(((const struct account_name *)item)->name, key) == 0;
}

struct auth_account *auth_find_account(const struct auth *auth, const char *name)
{
    const struct account_name *found =
        table_find(&auth->account_names, bytes_hash(bytes_of_str(name)), has_account_name, name);

    return found == nullptr ? nullptr : &auth->accounts[found->index];
}

bool auth_index_account(struct auth *auth, size_t index)
{
    const char *name = auth->accounts[index].name;
    struct account_name *entry;

    if (auth_find_account(auth, name) != nullptr)
        return true;
    entry = auth_add_memory(auth, sizeof *entry);
    if (entry == nullptr)
        return false;
    *entry = (struct account_name){name, index};
    return table_add(&auth->account_names, bytes_hash(bytes_of_str(name)), entry);
}

const struct user *auth_find_user(const struct auth *auth, const char *name)
{
    return table_find(&auth->by_name, bytes_hash(bytes_of_str(name)), has_user_name, name);
}

const struct user *auth_find_nkey(const struct auth *auth, const char *nkey)
{
    return table_find(&auth->by_nkey, bytes_hash(bytes_of_str(nkey)), has_nkey, nkey);
}

static bool has_dn_parts(const void *item, const void *key)
{
    struct distinguished_name dn;

    return dn_read(&dn, ((const struct user *)item)->name) && dn_is_alike(&dn, key);
}

static bool has_dn(const void *item, const void *key)
{
    struct distinguished_name dn;

    return dn_read(&dn, ((const struct user *)item)->name) && dn_is_same(&dn, key);
}

const struct user *auth_find_dn(const struct auth *auth, const struct distinguished_name *dn)
{
    uint32_t hash = dn_hash(dn);
    const struct user *user = table_find(&auth->by_dn, hash, has_dn, dn);

    return user != NULL ? user : table_find(&auth->by_dn, hash, has_dn_parts, dn);
}

const struct user *auth_find_again(const struct auth *auth, const struct user *user)
{
    const struct user *current = &auth->sole;

    if (user->is_issued)
        return auth_has_account(auth, user->account) ? user : NULL;
    if (auth->kind == AUTH_OPEN)
        return current;
    if (auth->kind != user->kind)
        return NULL;
    if (auth->kind == AUTH_USERS)
        current = user->nkey[0] != '\0' ? auth_find_nkey(auth, user->nkey)
                                        : auth_find_user(auth, user->name);
    if (auth->kind != AUTH_TOKEN && auth->maps_certificates && !user->is_mapped &&
        user->nkey[0] == '\0')
        return NULL; /* the client's certificate was not kept, so it cannot be checked */
    if (current == NULL || strcmp(current->name, user->name) != 0 ||
        strcmp(current->password, user->password) != 0)
        return NULL;
    return current;
}

/* --- memory ---------------------------------------------------------------------------------- */

/* One allocation of auth_add_memory(). All of them are freed together with the struct auth. */
struct auth_memory {
    struct auth_memory *next;
    size_t size;
    max_align_t data[];
};

void *auth_add_memory(struct auth *auth, size_t size)
{
    struct auth_memory *memory = calloc(1, sizeof *memory + size);

    if (memory == NULL)
        return NULL;
    *memory = (struct auth_memory){.next = auth->memory, .size = size};
    auth->memory = memory;
    return memory->data;
}

struct auth_index {
    struct auth_index *next;
    struct subject_index *index;
};

struct subject_index *auth_add_index(struct auth *auth, const void *list, uint32_t count,
                                     subject_index_pattern_fn *pattern_at)
{
    struct auth_index *owned =
        count > SUBJECT_INDEX_SHORT_LIST ? auth_add_memory(auth, sizeof *owned) : nullptr;

    if (owned == nullptr)
        return nullptr;
    owned->next = auth->indexes;
    auth->indexes = owned;
    subject_index_update(&owned->index, list, count, pattern_at);
    return owned->index;
}

static void free_unused(struct user_owner *owner)
{
    struct auth *auth = (struct auth *)owner;

    while (auth->permissions != NULL) {
        struct permissions *next = auth->permissions->next;

        permissions_free(auth->permissions);
        auth->permissions = next;
    }
    for (size_t i = 0; i < auth->account_count; i++) {
        mappings_free(auth->accounts[i].mappings);
        mappings_free(auth->accounts[i].unrouted);
        free(auth->accounts[i].last_value.rules);
        for (unsigned slot = 0; slot < FEATURES_MAX; slot++)
            free(auth->accounts[i].of_modules[slot]);
        imports_free(auth->accounts[i].imports);
    }
    for (const struct auth_index *owned = auth->indexes; owned != nullptr; owned = owned->next)
        subject_index_free(owned->index);
    json_decref(auth->default_js_domains);
    tokens_free(auth->issuers);
    if (auth->authority != NULL)
        auth->authority->free(auth->of_authority);
    token_keys_free(auth->token_keys);
    table_fini(&auth->account_names);
    table_fini(&auth->by_name);
    table_fini(&auth->by_nkey);
    table_fini(&auth->by_dn);
    free(auth->users);
    free(auth->accounts);
    for (struct auth_memory *memory = auth->memory, *next; memory != NULL; memory = next) {
        next = memory->next;
        explicit_bzero(memory->data, memory->size); /* may be a password */
        free(memory);
    }
    free(auth);
}

struct auth *auth_new(void)
{
    struct auth *auth = calloc(1, sizeof *auth);

    if (auth != nullptr)
        auth->owner = (struct user_owner){.references = 1, .free = free_unused};
    return auth;
}

void auth_free(struct auth *auth)
{
    if (auth != NULL)
        user_owner_unref(&auth->owner);
}
