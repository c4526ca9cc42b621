/* Reads a "permissions" block into a struct permissions (permissions.h):
 *
 *     permissions { publish: "orders.>", subscribe: { allow: ["jobs.> workers"], deny: "jobs.secret" } }
 *
 * cluster.permissions has the same form, with "import" for publish and "export" for subscribe. */
#include "lib/nats/subject.h"
#include "node/config/read/auth_read.h"

#include <stdlib.h>

/* --- subject lists --------------------------------------------------------------------------- */

static void read_entry(struct auth_reading *r, const struct conf_value *value,
                       struct permission_list *list, bool may_have_queue)
{
    struct permission_entry entry;
    const char *text;

    if (!conf_is_text(value)) {
        auth_error(r, value, "permissions", "a subject");
        return;
    }
    text = auth_text(r, value, "permissions");
    if (text == NULL)
        return;
    auth_check_spelling(r, value->place, text, r->is_in_tokens ? auth_report : auth_warn);
    if (!permission_entry_parse(&entry, bytes_of_str(text), may_have_queue)) {
        auth_report(r, value->place, "subject \"%.200s\" is not a valid subject", text);
    } else if (list->count == PERMISSION_ENTRIES_MAX) {
        auth_report(r, value->place, "permissions: there are more than %d entries",
                    PERMISSION_ENTRIES_MAX);
    } else if (!permission_list_add(list, &entry)) {
        auth_report(r, value->place, "out of memory");
    }
}

/* Reads a plain list of allowed subjects, or a map with "allow" and "deny". */
static void read_allow_and_deny(struct auth_reading *r, const struct conf_value *value,
                                struct permission_list *allow, struct permission_list *deny,
                                bool may_have_queue)
{
    if (value->kind != CONF_MAP) {
        CONF_EACH (item, value)
            read_entry(r, item, allow, may_have_queue);
        return;
    }
    for (const struct conf_value *member = value->first; member != NULL; member = member->next) {
        if (!auth_is_key(member, "allow deny")) {
            auth_error_at_key(r, member, "allow deny");
            continue;
        }
        CONF_EACH (item, member)
            read_entry(r, item, auth_is_key(member, "allow") ? allow : deny, may_have_queue);
    }
}

/* --- responses ------------------------------------------------------------------------------- */

static void read_responses(struct auth_reading *r, const struct conf_value *value,
                           struct permissions *p)
{
    if (value->kind != CONF_BOOL &&
        !auth_expect_map(r, value, "allow_responses", "true, false or a map"))
        return;
    p->has_responses = value->kind == CONF_MAP || value->boolean;
    p->responses_max = p->responses_expires_ns = 0;
    for (const struct conf_value *m = value->first; m != NULL; m = m->next) {
        if (auth_is_key(m, "max max_msgs max_messages max_responses")) {
            if (m->kind != CONF_INTEGER)
                auth_error(r, m, "max", "an integer");
            p->responses_max = m->integer;
        } else if (!auth_is_key(m, "expires expiration ttl")) {
            auth_error_at_key(r, m, "max expires");
        } else if (m->kind != CONF_STRING ||
                   !conf_parse_duration(bytes_of_str(m->text), &p->responses_expires_ns)) {
            auth_error(r, m, "expires", "a duration such as \"1m\"");
        }
    }
}

/* --- the permissions block ------------------------------------------------------------------- */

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
    for (const struct conf_value *value = block->first; value != NULL; value = value->next) {
        if (auth_is_key(value, "publish pub import"))
            read_allow_and_deny(r, value, &p->publish_allow, &p->publish_deny, false);
        else if (auth_is_key(value, "subscribe sub export"))
            read_allow_and_deny(r, value, &p->subscribe_allow, &p->subscribe_deny, true);
        else if (auth_is_key(value, "allow_responses publish_allow_responses"))
            read_responses(r, value, p);
        else
            auth_error_at_key(r, value, "publish subscribe allow_responses");
    }
    if (p->has_responses)
        permissions_allow_responses(p, p->responses_max, p->responses_expires_ns);
    return p;
}
