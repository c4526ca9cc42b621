/* Reads a "permissions" block into a struct permissions (permissions.h):
 *
 *     permissions { publish: "orders.>", subscribe: { allow: ["jobs.> workers"], deny: "jobs.secret" } }
 *
 * cluster.permissions has the same form, with "import" for publish and "export" for subscribe. */
#include "lib/base/text.h"
#include "lib/nats/subject.h"
#include "node/config/read/auth_read.h"

#include <stdio.h>
#include <stdlib.h>

/* --- subject lists --------------------------------------------------------------------------- */

struct list_block {
    struct permission_list *list;
    bool may_have_queue;
    bool denies;
    const struct conf_value *empty; /* its value, if that is an empty array */
};

struct allow_and_deny {
    struct list_block allow;
    struct list_block deny;
};

/* Blanks around the subject and the queue group do no harm. Returns false after reporting an error. */
static bool check_entry(struct auth_reading *r, struct conf_place place, struct bytes rest,
                        bool denies)
{
    struct bytes subject;
    struct bytes queue;

    bytes_take_word(&rest, &subject);
    if (!auth_check_rule(r, place, subject, denies ? RULE_DENIES : RULE_ALLOWS))
        return false;
    if (!r->is_in_tokens && memmem(subject.data, subject.len, "{{", 2) != nullptr) {
        auth_report(r, place,
                    "\"%.200s\" is taken literally, because {{...}} works only in "
                    "authorization.tokens; write the name itself, or { subject: ... } if you mean "
                    "this subject",
                    subject.data);
        return false;
    }
    if (!bytes_take_word(&rest, &queue))
        return true;
    if (!auth_check_name(r, place, queue))
        return false;
    if (denies && memchr(queue.data, '.', queue.len) != nullptr) {
        auth_report(
            r, place,
            "\"%.*s\" is a queue group; to deny several subjects, write a list, and to deny "
            "this group, write { subject: \"%.*s\", queue: \"%.*s\" }",
            BYTES_ARG(queue), BYTES_ARG(subject), BYTES_ARG(queue));
        return false;
    }
    return true;
}

struct exact_entry {
    const char *subject;
    const char *queue;
};

static const struct block_key exact_entry_keys[] = {
    {"subject", auth_read_text, BLOCK_FIELD(exact_entry, subject)},
    {"queue", auth_read_text, BLOCK_FIELD(exact_entry, queue)},
    {}};

const char *permissions_read_exact_entry(struct auth_reading *r, const struct conf_value *map)
{
    struct exact_entry entry = {};
    unsigned errors = r->errors;
    size_t size;
    char *text;

    block_read_short(r, map, exact_entry_keys, &entry);
    if (r->errors > errors)
        return nullptr;
    if (!text_is_set(entry.subject) || !bytes_is_word(bytes_of_str(entry.subject))) {
        auth_report(r, map->place, "subject: expected one subject, without spaces");
        return nullptr;
    }
    if (entry.queue == nullptr)
        return entry.subject;
    size = strlen(entry.subject) + strlen(entry.queue) + sizeof " ";
    text = auth_allocate(r, size);
    if (text != nullptr)
        snprintf(text, size, "%s %s", entry.subject, entry.queue);
    return text;
}

/* Returns "subject" or "subject queue", or NULL after reporting an error. */
static const char *read_entry_text(struct auth_reading *r, const struct conf_value *value,
                                   bool denies)
{
    const char *text;

    if (value->kind == CONF_MAP)
        return permissions_read_exact_entry(r, value);
    if (!conf_is_text(value)) {
        auth_error(r, value, "permissions", "a subject");
        return nullptr;
    }
    text = auth_text(r, value, "permissions");
    return text != nullptr && check_entry(r, value->place, bytes_of_str(text), denies) ? text
                                                                                       : nullptr;
}

static void read_entry(struct auth_reading *r, const struct conf_value *value,
                       const struct list_block *block)
{
    const char *text = read_entry_text(r, value, block->denies);
    struct permission_list *list = block->list;
    struct permission_entry entry;

    if (text == NULL)
        return;
    if (!permission_entry_parse(&entry, bytes_of_str(text), block->may_have_queue)) {
        auth_report(r, value->place, "subject \"%.200s\" is not a valid subject", text);
    } else if (list->count == PERMISSION_ENTRIES_MAX) {
        auth_report(r, value->place, "permissions: there are more than %d entries",
                    PERMISSION_ENTRIES_MAX);
    } else if (!permission_list_add(list, &entry)) {
        auth_report(r, value->place, "out of memory");
    }
}

static void read_list(struct auth_reading *r, const struct conf_value *value, void *field)
{
    struct list_block *block = field;

    if (value->kind == CONF_ARRAY && value->first == nullptr)
        block->empty = value;
    CONF_EACH (item, value)
        read_entry(r, item, block);
}

static const struct block_key allow_and_deny_keys[] = {
    {"allow", read_list, BLOCK_FIELD(allow_and_deny, allow), .is_restriction = true},
    {"deny", read_list, BLOCK_FIELD(allow_and_deny, deny), .is_restriction = true},
    {}};

/* Reads a plain list of allowed subjects, or a map with "allow" and "deny". */
static void read_allow_and_deny(struct auth_reading *r, const struct conf_value *value, void *field)
{
    struct allow_and_deny *lists = field;

    if (value->kind == CONF_MAP)
        block_read(r, value, allow_and_deny_keys, lists);
    else
        read_list(r, value, &lists->allow);
}

/* An empty "allow" list is like none, which allows everything. That is an error, unless something else makes it allow
 * nothing, as it seems to. */
static void check_empty_list(struct auth_reading *r, const struct allow_and_deny *lists)
{
    const struct permission_list *deny = lists->deny.list;

    if (lists->allow.empty == nullptr || r->is_in_tokens)
        return;
    for (uint32_t i = 0; i < deny->count; i++) {
        if (bytes_equal_str(deny->entries[i].subject, ">") && deny->entries[i].queue.len == 0)
            return;
    }
    auth_report(r, lists->allow.empty->place,
                "%s: an empty list would allow every subject; to allow none, write deny: \">\", "
                "and to allow all, remove the list",
                lists->allow.empty->key);
}

/* --- responses ------------------------------------------------------------------------------- */

static void read_max(struct auth_reading *r, const struct conf_value *value, void *field)
{
    if (value->kind != CONF_INTEGER)
        auth_error(r, value, "max", "an integer");
    *(int64_t *)field = value->integer;
}

static void read_expires(struct auth_reading *r, const struct conf_value *value, void *field)
{
    if (conf_get_duration(value, field) != CONF_DURATION_WITH_UNIT)
        auth_error(r, value, "expires", "a duration such as \"1m\"");
}

static const struct block_key response_keys[] = {
    {"max max_msgs max_messages max_responses", read_max, BLOCK_FIELD(permissions, responses_max)},
    {"expires expiration ttl", read_expires, BLOCK_FIELD(permissions, responses_expires_ns)},
    {}};

static void read_responses(struct auth_reading *r, const struct conf_value *value, void *field)
{
    struct permissions *p = *(struct permissions **)field;

    if (value->kind != CONF_BOOL &&
        !auth_expect_map(r, value, "allow_responses", "true, false or a map"))
        return;
    p->has_responses = value->kind == CONF_MAP || value->boolean;
    p->responses_max = p->responses_expires_ns = 0;
    block_read(r, value, response_keys, p);
}

/* --- the permissions block ------------------------------------------------------------------- */

struct permissions_block {
    struct permissions *permissions;
    struct allow_and_deny publish;
    struct allow_and_deny subscribe;
};

static const struct block_key permission_keys[] = {
    {"publish pub import", read_allow_and_deny, BLOCK_FIELD(permissions_block, publish),
     .is_restriction = true},
    {"subscribe sub export", read_allow_and_deny, BLOCK_FIELD(permissions_block, subscribe),
     .is_restriction = true},
    {"allow_responses publish_allow_responses", read_responses,
     BLOCK_FIELD(permissions_block, permissions)},
    {}};

struct permissions *permissions_read(struct auth_reading *r, const struct conf_value *block)
{
    struct permissions_block read;
    struct permissions *p;

    if (!auth_expect_map(r, block, block->key, "a map"))
        return NULL;
    p = calloc(1, sizeof *p);
    if (p == NULL) {
        auth_report(r, block->place, "out of memory");
        return NULL;
    }
    p->next = r->auth->permissions;
    r->auth->permissions = p;
    read = (struct permissions_block){
        .permissions = p,
        .publish = {{&p->publish_allow, .denies = false}, {&p->publish_deny, .denies = true}},
        .subscribe = {{&p->subscribe_allow, .may_have_queue = true},
                      {&p->subscribe_deny, .may_have_queue = true, .denies = true}}};
    block_read(r, block, permission_keys, &read);
    if (p->has_responses)
        permissions_allow_responses(p, p->responses_max, p->responses_expires_ns);
    else
        check_empty_list(r, &read.publish);
    check_empty_list(r, &read.subscribe);
    return p;
}
