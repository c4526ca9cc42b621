/* Reads a "permissions" block into a struct permissions (permissions.h):
 *
 *     permissions { publish: "orders.>", subscribe: { allow: ["jobs.> workers"], deny: "jobs.secret" } }
 *
 * cluster.permissions has the same form, with "import" for publish and "export" for subscribe. */
#include "lib/nats/subject.h"
#include "node/config/read/auth_read.h"

#include <stdlib.h>

/* --- subject lists --------------------------------------------------------------------------- */

struct list_block {
    struct permission_list *list;
    bool may_have_queue;
    bool denies;
};

struct allow_and_deny {
    struct list_block allow;
    struct list_block deny;
};

/* Blanks around the subject and the queue group do no harm. Returns false after reporting an error. */
static bool check_entry(struct auth_reading *r, struct conf_place place, struct bytes rest,
                        bool denies)
{
    struct bytes word;

    bytes_take_word(&rest, &word);
    if (!auth_check_rule(r, place, word,
                         (r->is_in_tokens ? RULE_OWN : RULE_SHARED) | (denies ? RULE_DENIES : 0)))
        return false;
    if (!r->is_in_tokens && memmem(word.data, word.len, "{{", 2) != nullptr) {
        (denies ? auth_report : auth_warn)(
            r, place,
            "\"%.200s\" is taken literally, because {{...}} works only in authorization.tokens",
            word.data);
    }
    if (!bytes_take_word(&rest, &word))
        return true;
    if (denies && memchr(word.data, '.', word.len) != nullptr)
        auth_warn(r, place, "\"%.*s\" is a queue group; to deny several subjects, write a list",
                  BYTES_ARG(word));
    return auth_check_name(r, place, word);
}

static void read_entry(struct auth_reading *r, const struct conf_value *value,
                       const struct list_block *block)
{
    struct permission_list *list = block->list;
    struct permission_entry entry;
    const char *text;

    if (!conf_is_text(value)) {
        auth_error(r, value, "permissions", "a subject");
        return;
    }
    text = auth_text(r, value, "permissions");
    if (text == NULL || !check_entry(r, value->place, bytes_of_str(text), block->denies))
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
    const struct list_block *block = field;

    /* As in nats-server. Only users with tokens need an entry for each subject. */
    if (value->kind == CONF_ARRAY && value->first == nullptr && !block->denies &&
        !r->is_in_tokens) {
        auth_warn(r, value->place,
                  "%s: an empty list restricts nothing; to allow no subject, write deny: \">\"",
                  value->key);
    }
    CONF_EACH (item, value)
        read_entry(r, item, block);
}

static const struct block_key allow_and_deny_keys[] = {
    {"allow", read_list, BLOCK_FIELD(allow_and_deny, allow), .is_restriction = true},
    {"deny", read_list, BLOCK_FIELD(allow_and_deny, deny), .is_restriction = true},
    {}};

/* Reads a plain list of allowed subjects, or a map with "allow" and "deny". */
static void read_allow_and_deny(struct auth_reading *r, const struct conf_value *value,
                                struct allow_and_deny lists)
{
    if (value->kind == CONF_MAP)
        block_read(r, value, allow_and_deny_keys, &lists);
    else
        read_list(r, value, &lists.allow);
}

static void read_publish(struct auth_reading *r, const struct conf_value *value, void *field)
{
    struct permissions *p = field;

    read_allow_and_deny(r, value,
                        (struct allow_and_deny){{&p->publish_allow, .denies = false},
                                                {&p->publish_deny, .denies = true}});
}

static void read_subscribe(struct auth_reading *r, const struct conf_value *value, void *field)
{
    struct permissions *p = field;

    read_allow_and_deny(
        r, value,
        (struct allow_and_deny){{&p->subscribe_allow, .may_have_queue = true},
                                {&p->subscribe_deny, .may_have_queue = true, .denies = true}});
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
    struct permissions *p = field;

    if (value->kind != CONF_BOOL &&
        !auth_expect_map(r, value, "allow_responses", "true, false or a map"))
        return;
    p->has_responses = value->kind == CONF_MAP || value->boolean;
    p->responses_max = p->responses_expires_ns = 0;
    block_read(r, value, response_keys, p);
}

/* --- the permissions block ------------------------------------------------------------------- */

static const struct block_key permission_keys[] = {
    {"publish pub import", .read = read_publish, .is_restriction = true},
    {"subscribe sub export", .read = read_subscribe, .is_restriction = true},
    {"allow_responses publish_allow_responses", .read = read_responses},
    {}};

const struct permissions *permissions_read(struct auth_reading *r, const struct conf_value *block)
{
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
    block_read(r, block, permission_keys, p);
    if (p->has_responses)
        permissions_allow_responses(p, p->responses_max, p->responses_expires_ns);
    return p;
}
