#include "node/auth/templates.h"

#include "lib/nats/subject.h"
#include "node/auth/auth.h"
#include "node/config/permissions.h"

#include <ctype.h>

#define ENTRY_BYTES_MAX 1024
/* Limits the calls of expand(). "{{a}}.{{b}}.{{c}}" with two lists of 1,000 values takes a million calls, even if
 * the claim c is missing and no entry results. */
#define STEPS_MAX (16 * TEMPLATES_ENTRIES_MAX)
#define TOO_MANY "too many permissions"

static const struct permission_list *list_at(const struct permissions *p, int index)
{
    const struct permission_list *lists[] = {&p->publish_allow, &p->publish_deny,
                                             &p->subscribe_allow, &p->subscribe_deny};

    return lists[index];
}

/* Returns the whole entry, "subject queue". Both parts point into the same text of the configuration. */
static struct bytes text_of(const struct permission_entry *entry)
{
    struct bytes last = entry->queue.len > 0 ? entry->queue : entry->subject;

    return bytes_of(entry->subject.data, (size_t)(last.data + last.len - entry->subject.data));
}

/* Returns the text before <mark>, and removes both from *rest. Without a mark, rest->data becomes NULL. */
static struct bytes take_before(struct bytes *rest, const char *mark)
{
    struct bytes before = *rest;
    const char *at = memmem(rest->data, rest->len, mark, 2);

    if (at != NULL)
        before.len = (size_t)(at - before.data);
    *rest = at == NULL ? (struct bytes){0} : bytes_after(*rest, before.len + 2);
    return before;
}

static bool has_brace(struct bytes text)
{
    return memchr(text.data, '{', text.len) != NULL || memchr(text.data, '}', text.len) != NULL;
}

/* Braces other than {{claim}} are typing errors, such as {sub}. In "deny" they would silently deny nothing. */
static bool is_valid_template(struct bytes rest)
{
    if (has_brace(take_before(&rest, "{{")))
        return false;
    while (rest.data != NULL) {
        struct bytes name = take_before(&rest, "}}");
        struct bytes between;

        if (rest.data == NULL || name.len == 0 || has_brace(name))
            return false;
        between = take_before(&rest, "{{");
        if (has_brace(between) || (rest.data != NULL && !bytes_equal_str(between, "_") &&
                                   memchr(between.data, '.', between.len) == NULL))
            return false;
    }
    return true;
}

const struct permission_entry *templates_find_invalid(const struct permissions *templates)
{
    for (int index = 0; index < TEMPLATES_LISTS; index++) {
        const struct permission_list *list = list_at(templates, index);

        for (uint32_t i = 0; i < list->count; i++) {
            const struct permission_entry *entry = &list->entries[i];

            if (!is_valid_template(entry->subject) ||
                (entry->queue.len > 0 && !is_valid_template(entry->queue)))
                return entry;
        }
    }
    return NULL;
}

struct template_list {
    const struct permission_entry *entries;
    char *room; /* ENTRY_BYTES_MAX */
};

/* Returns a pattern that covers each entry of a template, such as "team.*.>" for "team.t-{{teams}}.>". */
static struct bytes widen_template(const void *list, uint32_t at)
{
    const struct template_list *templates = list;
    struct bytes subject = templates->entries[at].subject;
    size_t len = 0;
    size_t token_at = 0;
    bool is_in_claim = false; /* whose name may have dots */
    bool has_claim = false;

    if (subject.len > ENTRY_BYTES_MAX)
        return bytes_of_str(">");
    for (size_t i = 0; i < subject.len; i++) {
        char c = subject.data[i];

        if (c == '{' || c == '}') {
            is_in_claim = c == '{';
            has_claim = true;
            templates->room[token_at] = '*';
            len = token_at + 1;
        } else if (c == '.' && !is_in_claim) {
            templates->room[len++] = c;
            token_at = len;
            has_claim = false;
        } else if (!has_claim) {
            templates->room[len++] = c;
        }
    }
    return bytes_of(templates->room, len);
}

void templates_index(struct auth *auth, struct token_issuer *issuer)
{
    char room[ENTRY_BYTES_MAX];

    for (int index = 0; issuer->user.permissions != nullptr && index < TEMPLATES_LISTS; index++) {
        const struct permission_list *list = list_at(issuer->user.permissions, index);

        issuer->indexes[index] = auth_add_index(auth, &(struct template_list){list->entries, room},
                                                list->count, widen_template);
    }
}

/* --- claims ---------------------------------------------------------------------------------- */

/* Names of claims can have dots, too: "https://example.com/app.roles". The longest name wins. */
json_t *templates_find_claim(const json_t *object, struct bytes path)
{
    for (size_t len = path.len; len > 0; len--) {
        bool is_name = len == path.len || path.data[len] == '.';
        json_t *member = is_name ? json_object_getn(object, path.data, len) : NULL;

        if (member != NULL)
            return len == path.len ? member
                                   : templates_find_claim(member, bytes_after(path, len + 1));
    }
    return NULL;
}

/* Returns the claim, and notes it in <used>. */
static const json_t *use_claim(struct expansion *e, struct bytes name)
{
    json_t *claim = templates_find_claim(e->claims, name);

    if (json_object_setn_nocheck(e->used, name.data, name.len, claim ? claim : json_null()) != 0)
        e->error = "out of memory";
    return claim;
}

/* Most other characters have a meaning in subjects, URLs, topics or channels. */
static bool is_plain(char c, bool escapes_underscore)
{
    return (unsigned char)c > 127 || isalnum((unsigned char)c) || c == '-' || c == '@' ||
           (c == '_' && !escapes_underscore);
}

void templates_encode(struct bytes text, bool escapes_underscore, struct buffer *out)
{
    for (size_t i = 0; i < text.len; i++) {
        char escape[SUBJECT_ESCAPE_BYTES];

        subject_write_escape(text.data[i], escape);
        buffer_put(out, is_plain(text.data[i], escapes_underscore)
                            ? bytes_of(text.data + i, 1)
                            : bytes_of(escape, sizeof escape));
    }
}

bool templates_is_encoded(struct bytes token)
{
    while (token.len > 0) {
        int escaped = subject_read_escape(token);

        if (escaped < 0 ? !is_plain(token.data[0], false) : is_plain((char)escaped, false))
            return false;
        token = bytes_after(token, escaped < 0 ? 1 : SUBJECT_ESCAPE_BYTES);
    }
    return true;
}

/* False if <value> is neither an integer nor a text with content. <is_joined>: "_" and another claim follow. */
static bool put_encoded(struct buffer *entry, const json_t *value, bool is_joined)
{
    const char *text = json_string_value(value);

    if (json_is_integer(value)) {
        buffer_printf(entry, "%lld", (long long)json_integer_value(value));
        return true;
    }
    for (size_t i = 0; i < json_string_length(value); i++) {
        /* Otherwise "_INBOX.{{sub}}.>" would give a user named "_user" the inboxes of everybody. */
        bool is_reserved = entry->len == 0 || bytes_equal_str(buffer_bytes(entry), "_INBOX.");

        templates_encode(bytes_of(text + i, 1), is_reserved || is_joined, entry);
    }
    return json_string_length(value) > 0;
}

/* A single value counts as a list of one, and so does a missing one. */
static size_t count_values(const json_t *claim)
{
    return json_is_array(claim) ? json_array_size(claim) : 1;
}

static const json_t *value_at(const json_t *claim, size_t i)
{
    return json_is_array(claim) ? json_array_get(claim, i) : claim;
}

/* --- entries --------------------------------------------------------------------------------- */

static void add_entry(struct expansion *e, int index, struct bytes entry)
{
    buffer_put(&e->text, entry);
    buffer_put(&e->text, bytes_of("", 1));
    e->counts[index]++;
    if (e->counts[0] + e->counts[1] + e->counts[2] + e->counts[3] > TEMPLATES_ENTRIES_MAX)
        e->error = TOO_MANY;
}

/* Adds an entry for each way to continue <entry> with the <rest> of its template. */
static void expand(struct expansion *e, int index, struct buffer *entry, struct bytes rest)
{
    const json_t *claim;
    size_t len;

    buffer_put(entry, take_before(&rest, "{{"));
    if (entry->has_failed || ++e->steps > STEPS_MAX) {
        e->error = TOO_MANY;
        return;
    }
    if (rest.data == NULL) {
        add_entry(e, index, buffer_bytes(entry));
        return;
    }
    len = entry->len;
    claim = use_claim(e, take_before(&rest, "}}"));
    for (size_t i = 0; i < count_values(claim) && e->error == NULL; i++) {
        entry->len = len;
        if (put_encoded(entry, value_at(claim, i), bytes_start_with(rest, bytes_of_str("_{{"))))
            expand(e, index, entry, rest);
        else if (index == PUBLISH_DENY || index == SUBSCRIBE_DENY)
            e->error = "a claim of a deny entry is missing";
    }
}

/* Adds one list of {"publish":[...],"subscribe":{"allow":[...],"deny":[...]}}. Its entries name no queue groups. */
static void add_claimed(struct expansion *e, int index, const json_t *claim)
{
    const json_t *list = json_object_get(claim, index < SUBSCRIBE_ALLOW ? "publish" : "subscribe");
    bool is_deny = index == PUBLISH_DENY || index == SUBSCRIBE_DENY;

    if (json_is_object(list) || is_deny)
        list = json_object_get(list, is_deny ? "deny" : "allow");
    for (size_t i = 0; list != NULL && !json_is_null(list) && i < count_values(list); i++) {
        const json_t *value = value_at(list, i);
        struct bytes subject = bytes_of(json_string_value(value), json_string_length(value));

        if (subject.len == 0 || strlen(subject.data) != subject.len || !bytes_is_word(subject) ||
            subject_check_subscription(subject) != STATUS_OK)
            e->error = "invalid subject in the claim with permissions";
        else
            add_entry(e, index, subject);
    }
}

/* A user whose name is too long for a subject gets no inbox, but can still log in. */
static void add_own_inbox(struct expansion *e, const struct token_issuer *issuer)
{
    char memory[ENTRY_BYTES_MAX];
    struct buffer entry = buffer_over(memory, sizeof memory);

    buffer_put_str(&entry, issuer->inboxes);
    put_encoded(&entry, use_claim(e, bytes_of_str(issuer->name_claim)), false);
    buffer_put_str(&entry, ".>");
    if (!entry.has_failed)
        add_entry(e, SUBSCRIBE_ALLOW, buffer_bytes(&entry));
}

void templates_expand(const struct token_issuer *issuer, struct expansion *e)
{
    const struct permissions *templates = issuer->user.permissions;
    const char *name = issuer->permissions_claim;
    const json_t *claimed = name == NULL ? NULL : use_claim(e, bytes_of_str(name));
    char memory[ENTRY_BYTES_MAX];

    for (int index = 0; index < TEMPLATES_LISTS; index++) {
        for (uint32_t i = 0; templates != NULL && i < list_at(templates, index)->count; i++) {
            struct buffer entry = buffer_over(memory, sizeof memory);

            expand(e, index, &entry, text_of(&list_at(templates, index)->entries[i]));
            e->is_shifted[index] |= e->counts[index] != i + 1;
        }
        add_claimed(e, index, claimed);
        if (index == SUBSCRIBE_ALLOW && e->is_client && issuer->inboxes != NULL)
            add_own_inbox(e, issuer);
    }
    if (e->text.has_failed)
        e->error = TOO_MANY;
}
