#include "lib/nats/server_info.h"

#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lib/nats/version.h"

#include <stddef.h>
#include <stdlib.h>

/* NUMBER is an int64_t, and ID a uint64_t. URLS is any list of strings, and is left out if it is empty. URLS_OR_NONE
 * is left out only if its <items> are NULL. PERMISSIONS is a JSON object, which the struct keeps as text. */
enum field_type { TEXT, NUMBER, ID, FLAG, URLS, URLS_OR_NONE, PERMISSIONS };

struct field {
    const char *name;
    enum field_type type;
    bool always; /* written even if empty, 0 or false */
    size_t offset;
    const char *parent; /* the object that it is a member of; NULL: INFO itself */
};

static const char redis[] = "redis";

/* In the order in which they are written. */
static const struct field fields[] = {
#define FIELD(name, type, always) {#name, type, always, offsetof(struct server_info, name), NULL}
    FIELD(server_id, TEXT, true),
    FIELD(server_name, TEXT, true),
    FIELD(version, TEXT, true),
    FIELD(proto, NUMBER, true),
    FIELD(git_commit, TEXT, false),
    FIELD(go, TEXT, false),
    FIELD(host, TEXT, true),
    FIELD(port, NUMBER, true),
    FIELD(headers, FLAG, true),
    FIELD(auth_required, FLAG, false),
    FIELD(tls_required, FLAG, false),
    FIELD(tls_verify, FLAG, false),
    FIELD(tls_available, FLAG, false),
    FIELD(max_payload, NUMBER, true),
    FIELD(ip, TEXT, false),
    FIELD(client_id, ID, false),
    FIELD(client_ip, TEXT, false),
    FIELD(nonce, TEXT, false),
    FIELD(cluster, TEXT, false),
    FIELD(cluster_dynamic, FLAG, false),
    FIELD(connect_urls, URLS, false),
    FIELD(ws_connect_urls, URLS, false),
    FIELD(ldm, FLAG, false),
    FIELD(connect_info, FLAG, false),
    FIELD(remote_account, TEXT, false),
    FIELD(acc_is_sys, FLAG, false),
    FIELD(gateway_url, TEXT, false),
    FIELD(domain, TEXT, false),
    FIELD(info_on_connect, FLAG, false),
    FIELD(leafnode_urls, URLS_OR_NONE, false),
    FIELD(lnoc, FLAG, false),
    FIELD(lnocu, FLAG, false),
    FIELD(route_account, TEXT, false),
    FIELD(route_pool_size, NUMBER, false),
    FIELD(route_pool_idx, NUMBER, false),
    FIELD(export, PERMISSIONS, false),
    FIELD(import, PERMISSIONS, false),
    FIELD(zone, TEXT, false),
    FIELD(system_account, TEXT, false),
    FIELD(lookupd, FLAG, false),
    FIELD(unready, FLAG, false),
    FIELD(stopping, FLAG, false),
    FIELD(drained, FLAG, false),
    FIELD(rebalancing, FLAG, false),
    FIELD(lists_ready, FLAG, false),
    FIELD(ready_nodes, NUMBER, false),
    FIELD(expires_in_ms, NUMBER, false),
    FIELD(publish_acks, FLAG, false),
    FIELD(safe_retries, FLAG, false),
    FIELD(cluster_adopted, FLAG, false),
    FIELD(value_versions, FLAG, false),
    FIELD(natter_proto, NUMBER, false),
    FIELD(loop_secret, NUMBER, false),
    FIELD(client_ids, FLAG, false),
    FIELD(wants_keys, FLAG, false),
    FIELD(lanes, FLAG, false),
    FIELD(import_allow, URLS, false),
    FIELD(import_deny, URLS, false),
    FIELD(nodes_digest, TEXT, false),
    FIELD(nodes, TEXT, false),
    FIELD(challenge, TEXT, false),
    FIELD(proof, TEXT, false),
#undef FIELD
    {"urls", URLS, false, offsetof(struct server_info, redis.urls), redis},
    {"separator", TEXT, false, offsetof(struct server_info, redis.separator), redis},
};

#define FIELD_COUNT (sizeof fields / sizeof fields[0])

bool server_info_is_loopback(const char *ip)
{
    return strncmp(ip, "127.", 4) == 0 || strcmp(ip, "::1") == 0;
}

/* ---- writing ---- */

static bool is_empty(const struct field *f, const void *value)
{
    switch (f->type) {
    case TEXT:
    case PERMISSIONS:
        return *(const char *const *)value == NULL || **(const char *const *)value == '\0';
    case NUMBER:
        return *(const int64_t *)value == 0;
    case ID:
        return *(const uint64_t *)value == 0;
    case FLAG:
        return !*(const bool *)value;
    case URLS_OR_NONE:
        return ((const struct server_urls *)value)->items == NULL;
    case URLS:
        return ((const struct server_urls *)value)->count == 0;
    }
    return true;
}

static void put_urls(struct buffer *line, const char *name, const struct server_urls *urls)
{
    json_put_open(line, name, '[');
    for (size_t i = 0; i < urls->count; i++)
        json_put_exact(line, NULL, urls->items[i]);
    json_put_close(line, ']');
}

static void put_value(struct buffer *line, const struct field *f, const void *value)
{
    switch (f->type) {
    case TEXT:
        json_put_exact(line, f->name, is_empty(f, value) ? "" : *(const char *const *)value);
        break;
    case NUMBER:
        json_put_signed(line, f->name, *(const int64_t *)value);
        break;
    case ID:
        json_put_number(line, f->name, *(const uint64_t *)value);
        break;
    case FLAG:
        json_put_flag(line, f->name, *(const bool *)value);
        break;
    case URLS:
    case URLS_OR_NONE:
        put_urls(line, f->name, value);
        break;
    case PERMISSIONS:
        json_put_raw(line, f->name, bytes_of_str(*(const char *const *)value));
        break;
    }
}

/* nats-server ends the line with a blank, and some clients expect it. */
size_t server_info_write(const struct server_info *info, char *out, size_t cap)
{
    struct buffer line = buffer_over(out, cap);
    const char *parent = NULL;

    buffer_put_str(&line, "INFO {");
    for (size_t i = 0; i < FIELD_COUNT; i++) {
        const struct field *f = &fields[i];
        const void *value = (const char *)info + f->offset;

        if (!f->always && is_empty(f, value))
            continue;
        if (f->parent != parent) /* "redis" is the only nested object, and its rows come last */
            json_put_open(&line, parent = f->parent, '{');
        put_value(&line, f, value);
    }
    if (parent != NULL)
        json_put_close(&line, '}');
    buffer_put_str(&line, "} \r\n");
    return line.has_failed ? 0 : line.len;
}

/* ---- reading ---- */

/* The memory of one server_info: first the pointers of the lists, then the texts. */
struct store {
    const char **next_item;
    char *next_text;
    const char *end;
};

static bool is_list_of_strings(const json_t *value)
{
    if (!json_is_array(value))
        return false;
    for (size_t i = 0; i < json_array_size(value); i++) {
        if (!json_is_string(json_array_get(value, i)))
            return false;
    }
    return true;
}

/* True for an object like {"allow": [...], "deny": null}. */
static bool is_object_of_lists(const json_t *value)
{
    const char *key;
    json_t *list;

    json_object_foreach((json_t *)(uintptr_t)value, key, list)
    {
        if (!json_is_null(list) && !is_list_of_strings(list))
            return false;
    }
    return json_is_object(value);
}

static const json_t *find_value(const json_t *info, const struct field *f)
{
    return json_object_get(f->parent == NULL ? info : json_object_get(info, f->parent), f->name);
}

/* Counts the items of all lists. */
static size_t count_items(const json_t *object)
{
    size_t count = 0;

    for (size_t i = 0; i < FIELD_COUNT; i++)
        count += json_array_size(find_value(object, &fields[i]));
    return count;
}

static const char *store_text(struct store *store, const json_t *value)
{
    size_t size = json_string_length(value) + 1;
    char *text = store->next_text;

    memcpy(text, json_string_value(value), size);
    store->next_text += size;
    return text;
}

/* Without blanks the JSON is no longer than before, so there is enough room. */
static const char *store_json(struct store *store, const json_t *value)
{
    char *text = store->next_text;
    size_t room = (size_t)(store->end - text) - 1;
    size_t len = json_dumpb(value, text, room, JSON_COMPACT | JSON_SORT_KEYS);

    len = len <= room ? len : 0;
    text[len] = '\0';
    store->next_text += len + 1;
    return text;
}

static struct server_urls store_urls(struct store *store, const json_t *value)
{
    struct server_urls urls = {store->next_item, json_array_size(value)};

    for (size_t i = 0; i < urls.count; i++)
        *store->next_item++ = store_text(store, json_array_get(value, i));
    return urls;
}

/* False if the value has another type. */
static bool store_field(struct store *store, const json_t *value, enum field_type type, void *out)
{
    if (type == TEXT && json_is_string(value))
        *(const char **)out = store_text(store, value);
    else if (type == NUMBER && json_is_integer(value))
        *(int64_t *)out = json_integer_value(value);
    else if (type == ID && json_is_integer(value) && json_integer_value(value) >= 0)
        *(uint64_t *)out = (uint64_t)json_integer_value(value);
    else if (type == FLAG && json_is_boolean(value))
        *(bool *)out = json_is_true(value);
    else if ((type == URLS || type == URLS_OR_NONE) && is_list_of_strings(value))
        *(struct server_urls *)out = store_urls(store, value);
    else if (type == PERMISSIONS && is_object_of_lists(value))
        *(const char **)out = store_json(store, value);
    else
        return value == NULL || json_is_null(value);
    return true;
}

/* All texts together need no more than <json_len> bytes: in the JSON, quotes take the place of
 * the NUL, and unescaping never makes a text longer. */
static enum status read_fields(const json_t *object, size_t json_len, struct server_info *out)
{
    struct server_info info = {.memory = NULL};
    struct store store;
    size_t item_count = count_items(object);

    if (!json_is_object(object))
        return STATUS_BAD_ARGUMENTS;
    info.memory = malloc(item_count * sizeof(char *) + json_len);
    if (info.memory == NULL)
        return STATUS_OUT_OF_MEMORY;
    store.next_item = info.memory;
    store.next_text = (char *)info.memory + item_count * sizeof(char *);
    store.end = store.next_text + json_len;
    for (size_t i = 0; i < FIELD_COUNT; i++) {
        const json_t *value = find_value(object, &fields[i]);

        if (!store_field(&store, value, fields[i].type, (char *)&info + fields[i].offset)) {
            free(info.memory);
            return STATUS_BAD_ARGUMENTS;
        }
    }
    *out = info;
    return STATUS_OK;
}

static bool is_at_most(const char *text, size_t max)
{
    return text == NULL || strlen(text) <= max;
}

static bool has_short_names(const struct server_info *info)
{
    return is_at_most(info->server_name, SERVER_INFO_NAME_MAX) &&
           is_at_most(info->cluster, SERVER_INFO_NAME_MAX) &&
           is_at_most(info->host, SERVER_INFO_NAME_MAX) &&
           is_at_most(info->version, SERVER_INFO_NAME_MAX) &&
           is_at_most(info->system_account, SERVER_INFO_NAME_MAX) &&
           is_at_most(info->zone, SERVER_INFO_ZONE_MAX);
}

enum status server_info_read(struct bytes json, struct server_info *out)
{
    bool lacks_memory;
    json_t *object = json_read_with(json, 0, &lacks_memory);
    enum status st;

    if (object == NULL)
        return lacks_memory ? STATUS_OUT_OF_MEMORY : STATUS_BAD_ARGUMENTS;
    st = read_fields(object, json.len, out);
    json_decref(object);
    if (st == STATUS_OK && !has_short_names(out)) {
        server_info_fini(out);
        st = STATUS_NAME_TOO_LONG;
    }
    if (st == STATUS_OK && version_is_mismatch(out->natter_proto)) {
        out->value_versions = out->wants_keys = out->client_ids = out->lanes = false;
        out->redis.separator = NULL;
    }
    return st;
}

void server_info_fini(struct server_info *info)
{
    free(info->memory);
    *info = (struct server_info){.memory = NULL};
}
