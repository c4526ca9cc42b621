#include "node/broker/leafnode/leaf_rules.h"

#include "lib/base/array.h"
#include "lib/base/buffer.h"
#include "lib/base/log.h"
#include "lib/nats/jetstream.h"
#include "lib/nats/subject.h"
#include "node/broker/account/subscription.h"
#include "node/broker/api/history.h"
#include "node/broker/leafnode/leaf.h"

#include <stdlib.h>

/* --- the lists -------------------------------------------------------------------------------- */

/* One allocation holds the subject and the queue group. */
static bool add_entry(struct permission_list *list, struct bytes subject, struct bytes queue)
{
    char *text = malloc(subject.len + queue.len);

    if (text == NULL ||
        !array_grow(&list->entries, &list->cap, list->count + 1, sizeof *list->entries)) {
        free(text);
        return false;
    }
    memcpy(text, subject.data, subject.len);
    if (queue.len > 0)
        memcpy(text + subject.len, queue.data, queue.len);
    list->entries[list->count++] = (struct permission_entry){
        .subject = bytes_of(text, subject.len), .queue = bytes_of(text + subject.len, queue.len)};
    permission_list_index(list);
    return true;
}

static bool add_rule(struct leaf_rules *rules, enum leaf_direction direction, bool is_denied,
                     struct bytes subject, struct bytes queue)
{
    struct permissions *p = &rules->permissions;
    struct permission_list *lists[2][2] = {
        [LEAF_INWARD] = {&p->publish_allow, &p->publish_deny},
        [LEAF_OUTWARD] = {&p->subscribe_allow, &p->subscribe_deny}};

    rules->listed_bytes[direction] += subject.len + queue.len + 1;
    rules->names_groups |= queue.len > 0;
    return add_entry(lists[direction][is_denied], subject, queue);
}

static bool deny_all(struct leaf_rules *rules, enum leaf_direction direction)
{
    return add_rule(rules, direction, true, bytes_of_str(">"), bytes_of("", 0));
}

static bool add_list(struct leaf_rules *rules, enum leaf_direction direction, bool is_denied,
                     const struct permission_list *list)
{
    for (uint32_t i = 0; i < list->count; i++) {
        if (!add_rule(rules, direction, is_denied, list->entries[i].subject,
                      list->entries[i].queue))
            return false;
    }
    return true;
}

/* An empty allow list means "allow all", so a user who may only send responses needs an explicit denial of ">". */
bool leaf_rules_add_user(struct leaf_rules *rules, const struct permissions *p)
{
    if (p == NULL)
        return true;
    return add_list(rules, LEAF_INWARD, false, &p->publish_allow) &&
           add_list(rules, LEAF_INWARD, true, &p->publish_deny) &&
           add_list(rules, LEAF_OUTWARD, false, &p->subscribe_allow) &&
           add_list(rules, LEAF_OUTWARD, true, &p->subscribe_deny) &&
           (!p->answers_only || deny_all(rules, LEAF_INWARD));
}

static bool add_words(struct leaf_rules *rules, enum leaf_direction direction, bool is_denied,
                      const char *words)
{
    struct bytes rest = bytes_of_str(words == NULL ? "" : words);
    struct bytes subject;

    while (bytes_take_word(&rest, &subject)) {
        if (!add_rule(rules, direction, is_denied, subject, bytes_of("", 0)))
            return false;
    }
    return true;
}

bool leaf_rules_add(struct leaf_rules *rules, enum leaf_direction direction,
                    const struct leaf_permissions *lists)
{
    return add_words(rules, direction, false, lists->allowed) &&
           add_words(rules, direction, true, lists->denied) &&
           (lists->allowed == NULL || lists->allowed[0] != '\0' || deny_all(rules, direction));
}

static void free_list(struct permission_list *list)
{
    for (uint32_t i = 0; i < list->count; i++)
        free((void *)(uintptr_t)list->entries[i].subject.data);
    free(list->entries);
    subject_index_free(list->index);
}

void leaf_rules_fini(struct leaf_rules *rules)
{
    free_list(&rules->permissions.publish_allow);
    free_list(&rules->permissions.publish_deny);
    free_list(&rules->permissions.subscribe_allow);
    free_list(&rules->permissions.subscribe_deny);
    *rules = (struct leaf_rules){0};
}

/* Returns the subjects of a list, or NULL if there are none or memory is out. INFO cannot name queue groups, and the
 * other side must accept every message that it may get. So a subject that is allowed for one group is listed, and one
 * that is denied to one group is not. */
static char *subjects_of(const struct permission_list *list, bool is_denied)
{
    struct buffer text = {.max = SIZE_MAX};

    for (uint32_t i = 0; i < list->count; i++) {
        if (!is_denied || list->entries[i].queue.len == 0)
            BUFFER_FORMAT(&text, "% ", list->entries[i].subject);
    }
    return text.len == 0 ? NULL : buffer_finish(&text);
}

char *leaf_rules_write(const struct leaf_rules *rules, enum leaf_direction direction)
{
    const struct permissions *p = &rules->permissions;
    bool is_inward = direction == LEAF_INWARD;
    struct leaf_permissions lists = {
        .allowed = subjects_of(is_inward ? &p->publish_allow : &p->subscribe_allow, false),
        .denied = subjects_of(is_inward ? &p->publish_deny : &p->subscribe_deny, true)};
    char *json = leaf_permissions_write(&lists);

    leaf_permissions_fini(&lists);
    return json;
}

/* --- decisions -------------------------------------------------------------------------------- */

enum leaf_crossing leaf_rules_check_in(const struct leaf *leaf, struct bytes subject)
{
    /* A hub accepts these subjects: the leaf node decides whether it sends them. */
    if (leaf->is_hub && leaf_view_blocks_js(&leaf->view, subject))
        return LEAF_JS_BLOCKED;
    if (subject_is_revocation(subject) || bytes_equal_str(subject, CATCH_UP_SUBJECT))
        return LEAF_DENIED;
    if (leaf->rules.listed_bytes[LEAF_INWARD] == 0 ||
        permissions_may_publish(&leaf->rules.permissions, subject))
        return LEAF_CROSSES;
    return LEAF_DENIED;
}

enum leaf_crossing leaf_rules_check_out(const struct leaf *leaf, struct bytes subject,
                                        struct bytes queue)
{
    const struct permissions *p = &leaf->rules.permissions;

    if (leaf_view_blocks_js(&leaf->view, subject))
        return LEAF_JS_BLOCKED;
    if (leaf_rules_allow_all(&leaf->rules) ||
        (permissions_may_subscribe(p, subject_without_gateway(subject), queue) ==
             SUBSCRIBE_ALLOWED &&
         permissions_may_receive(p, subject, queue)))
        return LEAF_CROSSES;
    return LEAF_DENIED;
}

bool leaf_rules_accept_stored_subject(const struct leaf *leaf, struct bytes reply)
{
    const struct permissions *p = &leaf->rules.permissions;
    struct bytes stored = jetstream_stored_subject(subject_without_gateway(reply));

    if (stored.len == 0)
        return true;
    if (!subject_is_matchable(stored) || subject_has_gateway(stored))
        return false; /* it would evade the lists */
    return leaf->dial == NULL ? permissions_may_publish(p, stored)
                              : permissions_find_publish_denial(p, stored) == NULL;
}

bool leaf_rules_send_stored_subject(const struct leaf_rules *rules, struct bytes subject,
                                    struct bytes queues)
{
    struct bytes queue;

    while (bytes_take_word(&queues, &queue)) {
        if (!permissions_may_receive(&rules->permissions, subject, queue))
            return false;
    }
    return permissions_may_receive(&rules->permissions, subject, bytes_of("", 0));
}

/* Whether <sub> is the subscription, such as "_R_.x1Yz0a.>", with which a hub awaits the responses of the services that
 * it imports. A nats-server accepts these without an entry in "allow". A server that has logged in here gets no such
 * exception, since it could name the prefix of another server. */
static bool hub_awaits_answers(const struct subscription *sub)
{
    return leaf_of(sub->peer)->dial != NULL && interest_is_for_answers(subscription_pattern(sub)) &&
           subscription_is_plain(sub) && sub->stream_import == NULL;
}

bool leaf_rules_reach(const struct subscription *sub, struct bytes subject,
                      enum leaf_crossing crossing)
{
    const struct leaf_rules *rules = &leaf_of(sub->peer)->rules;

    if (crossing == LEAF_DENIED && leaf_of(sub->peer)->dial == nullptr &&
        (permissions_is_private_inbox(subscription_pattern(sub)) ||
         bytes_start_with(subscription_pattern(sub), bytes_of_str(SERVICE_REPLY_PREFIX)))) {
        log_ratelimited(LOG_WARN, "leafnode.inbox_denied", "peer=\"%s\" reason=\"%s\"",
                        leaf_of(sub->peer)->name,
                        "for replies to its users with tokens and to its imports, it needs a "
                        "subscribe permission such as " USER_INBOX ".>, _INBOX.*" HTTP_INBOX_SUFFIX
                        ", " PRIVATE_INBOX_PREFIX "> or " SERVICE_REPLY_PREFIX ">");
    }
    return crossing == LEAF_CROSSES ||
           (hub_awaits_answers(sub) &&
            permissions_may_receive(&rules->permissions, subject, bytes_of("", 0)));
}

bool leaf_rules_concern(const struct leaf_rules *rules, struct bytes pattern)
{
    return interest_is_for_loops(pattern) || interest_is_for_answers(pattern) ||
           bytes_equal_str(pattern, GATEWAY_REPLY_PREFIX ">") ||
           permissions_may_publish_some(&rules->permissions, pattern);
}
