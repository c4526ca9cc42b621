#include "node/config/permissions.h"

#include "lib/base/array.h"
#include "lib/base/clock.h"
#include "lib/nats/server_info.h"
#include "lib/nats/subject.h"

#include <stdlib.h>

#define EXPIRES_DEFAULT_NS ((int64_t)(120 * CLOCK_NS_PER_SEC))

/* Whether <subject> is below the default prefix, which all users share. */
static bool has_default_prefix(struct bytes subject)
{
    return bytes_start_with(subject, bytes_of_str("_INBOX."));
}

static bool is_user_inbox(struct bytes subject)
{
    return bytes_start_with(subject, bytes_of_str(USER_INBOX));
}

bool permissions_is_private_inbox(struct bytes subject)
{
    return is_user_inbox(subject) || bytes_start_with(subject, bytes_of_str(PRIVATE_INBOX_PREFIX));
}

static bool names_private_inboxes(struct bytes pattern)
{
    return permissions_is_private_inbox(pattern) || bytes_end_with(pattern, HTTP_INBOX_SUFFIX);
}

bool permissions_import_exposes_inbox(struct bytes pattern, struct bytes subject)
{
    return permissions_is_private_inbox(subject) && !names_private_inboxes(pattern);
}

static bool is_special(struct bytes subject)
{
    return subject.len > 0 && (subject.data[0] == '$' || subject.data[0] == '_');
}

bool permissions_reserve_inbox(const struct permissions *p, struct bytes subject)
{
    return p != NULL && p->is_strict &&
           subject_covers(bytes_of_str("_INBOX.*" HTTP_INBOX_SUFFIX), subject) &&
           !subject_has_wildcard(subject);
}

static void begin_search(struct subject_search *search, const struct permission_list *list,
                         struct bytes subject)
{
    subject_search_begin(search, list->index, list->count, subject);
}

/* Whether an entry of "allow" counts for <subject>. */
static bool may_apply(const struct permissions *p, const struct permission_entry *entry,
                      struct bytes subject)
{
    return !p->is_strict || !is_special(subject) || is_special(entry->subject);
}

const struct permission_entry *permissions_find_publish_denial(const struct permissions *p,
                                                               struct bytes subject)
{
    struct subject_search s;

    for (begin_search(&s, &p->publish_deny, subject); subject_search_next(&s);) {
        if (subject_matches(p->publish_deny.entries[s.at].subject, subject))
            return &p->publish_deny.entries[s.at];
    }
    return NULL;
}

bool permissions_may_publish(const struct permissions *p, struct bytes subject)
{
    struct subject_search s;

    subject = subject_without_gateway(subject);
    if (permissions_find_publish_denial(p, subject) != NULL)
        return false;
    if (p->answers_only)
        return false;
    for (begin_search(&s, &p->publish_allow, subject); subject_search_next(&s);) {
        const struct permission_entry *entry = &p->publish_allow.entries[s.at];

        if (subject_matches(entry->subject, subject) && may_apply(p, entry, subject))
            return true;
    }
    return p->publish_allow.count == 0;
}

bool permissions_deny_by_name(const struct permissions *p, struct bytes subject)
{
    struct subject_search s;

    subject = subject_without_gateway(subject);
    for (begin_search(&s, &p->publish_deny, subject); subject_search_next(&s);) {
        struct bytes denied = p->publish_deny.entries[s.at].subject;

        if (!bytes_equal_str(denied, ">") && subject_matches(denied, subject))
            return true;
    }
    return false;
}

/* Whether any subject that <pattern> matches may be allowed. This may wrongly be true if several
 * "deny" entries only together cover the pattern. */
bool permissions_may_publish_some(const struct permissions *p, struct bytes pattern)
{
    const struct permission_list *allow = &p->publish_allow;
    const struct permission_list *deny = &p->publish_deny;
    bool is_allowed = allow->count == 0;

    for (size_t i = 0; i < allow->count && !is_allowed; i++)
        is_allowed =
            allow->entries[i].queue.len == 0 && subject_overlap(allow->entries[i].subject, pattern);
    for (size_t i = 0; i < deny->count && is_allowed; i++)
        is_allowed =
            deny->entries[i].queue.len > 0 || !subject_covers(deny->entries[i].subject, pattern);
    return is_allowed;
}

/* --- subscriptions --------------------------------------------------------------------------- */

static bool matches_queue(const struct permission_entry *entry, struct bytes queue)
{
    return queue.len > 0 && entry->queue.len > 0 && subject_matches(entry->queue, queue);
}

/* Whether the "allow" list permits a subscription. For a queue subscription, entries with a queue group take
 * precedence. With ["jobs.>", "jobs.> workers"], a client may subscribe without a group or in "workers", but in no
 * other group. */
static bool is_allowed(const struct permissions *p, struct bytes pattern, struct bytes queue)
{
    const struct permission_list *list = &p->subscribe_allow;
    bool needs_name = !p->is_for_servers && permissions_is_private_inbox(pattern);
    bool has_plain = false;
    bool has_queue = false;
    struct subject_search s;

    for (begin_search(&s, list, pattern); subject_search_next(&s);) {
        const struct permission_entry *entry = &list->entries[s.at];

        if (!subject_covers(entry->subject, pattern) || !may_apply(p, entry, pattern))
            continue;
        if (needs_name && !names_private_inboxes(entry->subject))
            continue;
        if (matches_queue(entry, queue))
            return true;
        has_plain |= entry->queue.len == 0;
        has_queue |= entry->queue.len > 0;
    }
    return has_plain && (queue.len == 0 || (!has_queue && !p->is_strict));
}

/* Whether entries of "allow" name queue groups for subjects of <pattern>, and none of them certainly lets <queue> in.
 * With [">", "jobs.> mine"], a client may subscribe to ">" in the group "workers", but must not get jobs that way. */
static bool names_other_groups(const struct permissions *p, struct bytes pattern,
                               struct bytes queue)
{
    bool has_other = false;
    struct subject_search s;

    if (queue.len == 0)
        return false;
    for (begin_search(&s, &p->subscribe_allow, pattern); subject_search_next(&s);) {
        const struct permission_entry *entry = &p->subscribe_allow.entries[s.at];

        if (entry->queue.len == 0 || !subject_overlap(entry->subject, pattern))
            continue;
        if (matches_queue(entry, queue) && subject_covers(entry->subject, pattern))
            return false;
        has_other |= !matches_queue(entry, queue);
    }
    return has_other;
}

/* An entry without a queue group applies to all groups. Queue names with an empty token match no
 * pattern, so every entry applies to them. */
static bool denial_applies_to(const struct permission_entry *entry, struct bytes queue)
{
    return entry->queue.len == 0 || matches_queue(entry, queue) ||
           (queue.len > 0 && !subject_is_matchable(queue));
}

static enum subscribe_verdict check_denied(const struct permission_list *list, struct bytes pattern,
                                           struct bytes queue)
{
    enum subscribe_verdict verdict = SUBSCRIBE_ALLOWED;
    struct subject_search s;

    for (begin_search(&s, list, pattern); subject_search_next(&s);) {
        const struct permission_entry *entry = &list->entries[s.at];

        if (!denial_applies_to(entry, queue))
            continue;
        if (subject_covers(entry->subject, pattern))
            return SUBSCRIBE_DENIED;
        if (subject_overlap(entry->subject, pattern))
            verdict = SUBSCRIBE_FILTERED;
    }
    return verdict;
}

/* The inbox of a lookup daemon has the daemon's id as its second token. That id is no secret, so end users are kept out
 * of these inboxes explicitly. */
static bool is_inbox_of_lookupd(struct bytes pattern)
{
    return subject_covers(bytes_of_str(SERVER_INFO_LOOKUPD_INBOXES), pattern);
}

static bool is_allowed_for_end_user(const struct permissions *p, struct bytes pattern,
                                    struct bytes queue)
{
    if (permissions_reserve_inbox(p, pattern))
        return true;
    if (!has_default_prefix(pattern))
        return is_allowed(p, pattern, queue);
    return permissions_name_inbox(pattern) && !is_inbox_of_lookupd(pattern) &&
           is_allowed(p, pattern, queue);
}

bool permissions_name_inbox(struct bytes pattern)
{
    return bytes_skip(&pattern, "_INBOX.") &&
           !subject_has_wildcard(bytes_take_until(&pattern, '.'));
}

struct bytes permissions_reply_prefix(const struct permissions *p)
{
    for (size_t i = 0; p != NULL && p->is_strict && i < p->subscribe_allow.count; i++) {
        struct bytes pattern = p->subscribe_allow.entries[i].subject;
        struct bytes prefix = subject_literal_prefix(pattern);

        if ((bytes_start_with(prefix, bytes_of_str(PRIVATE_INBOX_PREFIX)) ||
             is_user_inbox(prefix)) &&
            bytes_equal_str(bytes_after(pattern, prefix.len), ">"))
            return bytes_of(prefix.data, prefix.len - 1);
    }
    return bytes_of("", 0);
}

enum subscribe_verdict permissions_may_subscribe(const struct permissions *p, struct bytes pattern,
                                                 struct bytes queue)
{
    enum subscribe_verdict verdict;

    if (p->is_strict ? !is_allowed_for_end_user(p, pattern, queue)
                     : p->subscribe_allow.count > 0 && !is_allowed(p, pattern, queue))
        return SUBSCRIBE_DENIED;
    verdict = check_denied(&p->subscribe_deny, pattern, queue);
    return verdict == SUBSCRIBE_ALLOWED && names_other_groups(p, pattern, queue)
               ? SUBSCRIBE_FILTERED
               : verdict;
}

const struct permission_entry *permissions_find_receive_denial(const struct permissions *p,
                                                               struct bytes subject,
                                                               struct bytes queue)
{
    struct subject_search s;

    for (begin_search(&s, &p->subscribe_deny, subject); subject_search_next(&s);) {
        const struct permission_entry *entry = &p->subscribe_deny.entries[s.at];

        if (denial_applies_to(entry, queue) && subject_matches(entry->subject, subject))
            return entry;
    }
    return NULL;
}

/* Whether <subject> begins with <prefix>, and "allow" has no entry for it that begins so, too. */
static bool lacks_entry_below(const struct permissions *p, const char *prefix, struct bytes subject)
{
    struct subject_search s;

    if (p->subscribe_allow.count == 0 || !bytes_start_with(subject, bytes_of_str(prefix)))
        return false;
    for (begin_search(&s, &p->subscribe_allow, subject); subject_search_next(&s);) {
        struct bytes allowed = p->subscribe_allow.entries[s.at].subject;

        if (bytes_start_with(allowed, bytes_of_str(prefix)) && subject_matches(allowed, subject))
            return false;
    }
    return true;
}

bool permissions_may_receive(const struct permissions *p, struct bytes subject, struct bytes queue)
{
    struct bytes plain = subject_without_gateway(subject);

    if (!p->is_strict && p->subscribe_allow.count > 0 && permissions_is_private_inbox(plain) &&
        !is_allowed(p, plain, queue))
        return false;
    /* The response of an imported service first goes to such a subject, and from there perhaps to a private inbox. */
    if (!p->is_for_servers && lacks_entry_below(p, SERVICE_REPLY_PREFIX, plain))
        return false;
    return permissions_find_receive_denial(p, plain, queue) == NULL &&
           !names_other_groups(p, plain, queue) &&
           (!p->is_strict || !is_special(subject) || is_allowed_for_end_user(p, subject, queue));
}

bool permissions_may_deliver(const struct permissions *p, struct bytes pattern,
                             struct bytes subject, struct bytes queue)
{
    if (permissions_reserve_inbox(p, subject) && !bytes_equal(pattern, subject))
        return false;
    /* A client may have "_INBOX.*._http" for its own requests. Only a leaf node carries those of end users. */
    if (!p->is_strict && lacks_entry_below(p, USER_INBOX, subject_without_gateway(subject)))
        return false;
    return permissions_may_receive(p, subject, queue) &&
           (!p->is_strict || !has_default_prefix(subject) || has_default_prefix(pattern));
}

bool permissions_deliver_all(const struct permissions *p, struct bytes pattern, struct bytes queue)
{
    if (p == NULL)
        return true;
    if (names_other_groups(p, pattern, queue))
        return false;
    if (is_special(pattern) || pattern.data[0] == '*' || pattern.data[0] == '>') {
        /* A wildcard can match private inboxes that the entry which has allowed it does not name. */
        bool spares_inboxes = p->subscribe_allow.count == 0 || pattern.data[0] == '$' ||
                              permissions_name_inbox(pattern) ||
                              permissions_is_private_inbox(pattern);

        return !p->is_strict && p->subscribe_deny.count == 0 && spares_inboxes;
    }
    return check_denied(&p->subscribe_deny, pattern, queue) == SUBSCRIBE_ALLOWED;
}

static bool is_same_list(const struct permission_list *a, const struct permission_list *b)
{
    bool is_same = a->count == b->count;

    for (uint32_t i = 0; i < a->count && is_same; i++)
        is_same = bytes_equal(a->entries[i].subject, b->entries[i].subject) &&
                  bytes_equal(a->entries[i].queue, b->entries[i].queue);
    return is_same;
}

bool permissions_have_same_lists(const struct permissions *a, const struct permissions *b)
{
    static const struct permissions none;

    if (a == b)
        return true;
    a = a == NULL ? &none : a;
    b = b == NULL ? &none : b;
    return a->answers_only == b->answers_only && a->is_strict == b->is_strict &&
           permissions_hide_replies(a) == permissions_hide_replies(b) &&
           is_same_list(&a->publish_allow, &b->publish_allow) &&
           is_same_list(&a->publish_deny, &b->publish_deny) &&
           is_same_list(&a->subscribe_allow, &b->subscribe_allow) &&
           is_same_list(&a->subscribe_deny, &b->subscribe_deny);
}

static size_t list_bytes(const struct permission_list *list)
{
    size_t bytes = list->count * sizeof *list->entries;

    for (uint32_t i = 0; i < list->count; i++)
        bytes += list->entries[i].subject.len + list->entries[i].queue.len;
    return bytes;
}

size_t permissions_bytes(const struct permissions *p)
{
    if (p == NULL)
        return 0;
    return sizeof *p + list_bytes(&p->publish_allow) + list_bytes(&p->publish_deny) +
           list_bytes(&p->subscribe_allow) + list_bytes(&p->subscribe_deny);
}

static void free_list(struct permission_list *list)
{
    subject_index_free(list->index);
    free(list->entries);
}

void permissions_free(struct permissions *p)
{
    if (p == NULL)
        return;
    free_list(&p->publish_allow);
    free_list(&p->publish_deny);
    free_list(&p->subscribe_allow);
    free_list(&p->subscribe_deny);
    free(p);
}

static struct bytes subject_at(const void *entries, uint32_t at)
{
    return ((const struct permission_entry *)entries)[at].subject;
}

void permission_list_index(struct permission_list *list)
{
    subject_index_update(&list->index, list->entries, list->count, subject_at);
}

bool permission_list_add(struct permission_list *list, const struct permission_entry *entry)
{
    if (!array_grow(&list->entries, &list->cap, list->count + 1, sizeof *list->entries))
        return false;
    list->entries[list->count++] = *entry;
    permission_list_index(list);
    return true;
}

bool permission_entry_parse(struct permission_entry *entry, struct bytes text, bool may_have_queue)
{
    struct bytes more;

    bytes_take_word(&text, &entry->subject);
    bytes_take_word(&text, &entry->queue);
    return subject_check_subscription(entry->subject) == STATUS_OK &&
           !bytes_take_word(&text, &more) &&
           (entry->queue.len == 0 ||
            (may_have_queue && subject_check_subscription(entry->queue) == STATUS_OK));
}

void permissions_allow_responses(struct permissions *p, int64_t max, int64_t expires_ns)
{
    p->has_responses = true;
    p->responses_max = max == 0 ? 1 : max < 0 ? -1 : max;
    p->responses_expires_ns = expires_ns == 0 ? EXPIRES_DEFAULT_NS : expires_ns;
    p->answers_only = p->publish_allow.count == 0;
}
