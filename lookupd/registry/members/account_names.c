#include "lookupd/registry/members/account_names.h"

#include "lib/base/list.h"
#include "lib/base/utf8.h"
#include "lib/json/read.h"
#include "lib/nats/nkey.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/server_session.h"

#include <stdio.h>
#include <stdlib.h>

#define ATTEMPTS_MAX 3 /* then it waits for account_names_renew() */

struct account_name {
    struct account_name *older;
    struct account_name *newer;
    struct registry *registry;
    struct member *member; /* the last one that mentioned the account; NULL: it has left */
    uint64_t asked_ns;
    uint64_t used_ns;
    uint32_t attempts;
    char key[NKEY_TEXT_LEN + 1];
    char name[ACCOUNT_NAME_TAG_MAX + 1];
};

static bool has_key(const void *item, const void *key)
{
    return bytes_equal_str(*(const struct bytes *)key, ((const struct account_name *)item)->key);
}

static struct account_name *find_key(const struct registry *registry, struct bytes key)
{
    return key.len != NKEY_TEXT_LEN
               ? NULL
               : table_find(&registry->account_names.by_key, bytes_hash(key), has_key, &key);
}

/* DNS has no case, so a key in lower case looks like a key, too. */
static bool is_usable_name(const char *name)
{
    size_t len = strlen(name);

    return len <= ACCOUNT_NAME_TAG_MAX && utf8_is_printable(bytes_of(name, len)) &&
           name[0] != '$' && name[0] != '*' &&
           (len != NKEY_TEXT_LEN || (name[0] != 'A' && name[0] != 'a'));
}

static void ask_due(struct registry *registry);

static void on_account_detail(void *arg, uint32_t attempt, struct bytes json)
{
    struct account_name *entry = arg;
    struct account_names *names = &entry->registry->account_names;
    json_t *answer = json_read(json);
    const char *name = json_read_text_or_null(
        json_object_get(json_object_get(answer, "data"), "account_detail"), "name_tag");
    /* The answers of a node that has just registered wait behind all its interest. */
    struct account_name_queue *queue =
        json.data == NULL && attempt < ATTEMPTS_MAX ? &names->due : &names->asked;

    if (name != NULL &&
        strcmp(name, entry->key) != 0) /* a node without the token repeats the key */
        snprintf(entry->name, sizeof entry->name, "%s", is_usable_name(name) ? name : "");
    json_decref(answer);
    names->waiting--;
    QUEUE_ADD(queue, entry);
    ask_due(entry->registry);
}

static void ask_due(struct registry *registry)
{
    struct account_names *names = &registry->account_names;

    while (names->due.oldest != NULL && names->waiting < ACCOUNT_NAMES_ASKED_MAX) {
        struct account_name *entry = names->due.oldest;
        char payload[NKEY_TEXT_LEN + 32];

        QUEUE_REMOVE(&names->due, entry);
        entry->asked_ns = registry->now_ns;
        snprintf(payload, sizeof payload, "{\"account\":\"%s\"}", entry->key);
        if (entry->member != NULL &&
            requests_send_to_node(registry, entry->member, "ACCOUNTZ", payload, on_account_detail,
                                  entry, ++entry->attempts))
            names->waiting++;
        else
            QUEUE_ADD(&names->asked, entry);
    }
}

const char *account_names_note(struct member *member, struct bytes account)
{
    struct registry *registry = member->session->registry;
    struct account_names *names = &registry->account_names;
    struct account_name *entry = find_key(registry, account);

    if (entry == NULL) {
        uint8_t key[NKEY_BYTES];

        if (!nkey_decode(NKEY_ACCOUNT, account, key) ||
            table_count(&names->by_key) >= ACCOUNT_NAMES_MAX)
            return "";
        entry = calloc(1, sizeof *entry);
        if (entry == NULL || !table_add(&names->by_key, bytes_hash(account), entry)) {
            free(entry);
            return "";
        }
        entry->registry = registry;
        memcpy(entry->key, account.data, NKEY_TEXT_LEN);
        QUEUE_ADD(&names->due, entry);
    }
    entry->member = member;
    entry->used_ns = registry->now_ns;
    ask_due(registry);
    return entry->name;
}

const char *account_names_get(const struct registry *registry, struct bytes account)
{
    const struct account_name *entry = find_key(registry, account);

    return entry == NULL ? "" : entry->name;
}

uint32_t account_names_find(const struct registry *registry, const char *name, const char **key)
{
    const struct account_name *entry;
    uint32_t count = 0;

    for (uint32_t at = 0; (entry = table_next(&registry->account_names.by_key, &at)) != NULL;) {
        if (strcasecmp(entry->name, name) == 0) {
            *key = entry->key;
            count++;
        }
    }
    return count;
}

void account_names_renew(struct registry *registry)
{
    struct account_names *names = &registry->account_names;
    struct account_name *entry = names->asked.oldest;

    for (unsigned renewed = 0; renewed < ACCOUNT_NAMES_RENEWED_MAX && entry != NULL &&
                               registry->now_ns >= entry->asked_ns + ACCOUNT_NAME_RENEW_NS;) {
        struct account_name *next = entry->newer;
        struct bytes key = bytes_of_str(entry->key);

        QUEUE_REMOVE(&names->asked, entry);
        if (subjects_find_account(&registry->subjects, key) != NULL)
            entry->used_ns = registry->now_ns;
        if (registry->now_ns < entry->used_ns + ACCOUNT_NAME_KEPT_NS) {
            entry->attempts = 0;
            QUEUE_ADD(&names->due, entry);
            renewed++;
        } else {
            table_remove(&names->by_key, bytes_hash(key), entry);
            free(entry);
        }
        entry = next;
    }
    ask_due(registry);
}

void account_names_member_left(struct registry *registry, const struct member *member)
{
    struct account_name *entry;

    for (uint32_t at = 0; (entry = table_next(&registry->account_names.by_key, &at)) != NULL;) {
        if (entry->member == member)
            entry->member = NULL;
    }
}

void account_names_fini(struct account_names *names)
{
    struct account_name *entry;

    for (uint32_t at = 0; (entry = table_next(&names->by_key, &at)) != NULL;)
        free(entry);
    table_fini(&names->by_key);
}
