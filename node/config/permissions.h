/* permissions: which subjects a user may publish and subscribe to.
 *
 * Lists of allowed and denied subjects, as in the configuration. An empty "allow" list allows everything;
 * "deny" wins over "allow". An entry for subscriptions may name a queue group after its subject ("orders.>
 * workers", with wildcards if needed). It then applies only to subscriptions in such a group.
 *
 * A subscription is allowed if one entry covers every subject that it matches. If only some of these subjects
 * are denied, or reserved for other queue groups, the subscription is accepted, and these messages are not delivered
 * to it.
 *
 * A message whose subject has the prefix of a gateway is judged without it: see subject_without_gateway().
 *
 * The inboxes that natter assigns to users with tokens are *private*: those that begin with USER_INBOX or
 * PRIVATE_INBOX_PREFIX. In a list of allowed subscriptions, only an entry that *names* them counts, such as
 * "_INBOX._user.>", "_REPLY.web.>" or, for a leaf node, "_INBOX.*._http". With "_INBOX.>" or ">", a user may subscribe
 * to that pattern, but gets no messages to private inboxes. Publishing has no such rule, so that responders can reply.
 *
 * An end user with a token (tokens.h) has stricter rules, so that nobody reads the replies of others:
 *   - An empty "allow" list allows nothing.
 *   - *Special* subjects, which begin with '$' or '_', need an entry that begins so, too. For example, "allow: >"
 *     does not allow "$JS.API.INFO".
 *   - A queue group needs an entry that names it. Otherwise an end user could take the messages of a service.
 *   - An inbox needs an entry, and a subscription with a literal second token: "_INBOX.x7Kq.*" can be allowed, but
 *     never "_INBOX.>".
 *   - Only a user with allow_responses sees reply subjects.
 *
 * Ownership  Owns its lists. Strings belong to struct auth.
 * Threads    Constant once read. Any thread may read.
 * Cost       Long lists have an index (subject_index.h). Only a pattern with wildcards is compared with all entries. */
#ifndef NATTER_NODE_CONFIG_PERMISSIONS_H
#define NATTER_NODE_CONFIG_PERMISSIONS_H

#include "lib/base/bytes.h"
#include "lib/nats/subject_index.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Entries in one list. Longer lists are a configuration error. */
#define PERMISSION_ENTRIES_MAX 4096

struct permission_entry {
    struct bytes subject;
    struct bytes queue; /* empty: applies with and without a queue group */
};

struct permission_list {
    struct permission_entry *entries;
    uint32_t count;
    uint32_t cap;
    struct subject_index *index; /* may be NULL */
};

struct permissions {
    struct permission_list publish_allow;
    struct permission_list publish_deny;
    struct permission_list subscribe_allow;
    struct permission_list subscribe_deny;
    bool answers_only; /* may only publish responses: <publish_allow> is ignored */
    bool is_strict;    /* the stricter rules apply */
    /* The lists say what a node sends to its cluster or hub. That includes its responses to private inboxes. */
    bool is_for_servers;

    /* allow_responses: the user may publish to the reply subject of a message it has received, unless
     * permissions_deny_by_name() is true for it. */
    bool has_responses;
    int64_t responses_max;        /* responses to each message; -1: no limit */
    int64_t responses_expires_ns; /* time to respond; negative: no limit */

    struct permissions *next; /* for struct auth */
};

enum subscribe_verdict {
    SUBSCRIBE_DENIED,
    SUBSCRIBE_ALLOWED,
    SUBSCRIBE_FILTERED /* allowed, but some messages are denied: see permissions_may_receive() */
};

bool permissions_may_publish(const struct permissions *p, struct bytes subject);

/* Whether the lists restrict no publish. */
static inline bool permissions_may_publish_all(const struct permissions *p)
{
    return p->publish_allow.count == 0 && p->publish_deny.count == 0 && !p->answers_only &&
           !p->is_strict;
}

/* For routes and leaf connections: whether any subject that <pattern> matches may be published or received. Ignores
 * entries that name a queue group. */
bool permissions_may_publish_some(const struct permissions *p, struct bytes pattern);

/* Whether publishing to <subject> is denied by an entry other than a bare ">". Such entries apply
 * to responses, too. A bare ">" does not: with allow_responses it means "nothing but responses". */
bool permissions_deny_by_name(const struct permissions *p, struct bytes subject);

/* <queue> is empty for a plain subscription. */
enum subscribe_verdict permissions_may_subscribe(const struct permissions *p, struct bytes pattern,
                                                 struct bytes queue);

/* Whether a message to <subject> may be delivered to an allowed subscription in <queue>. */
bool permissions_may_receive(const struct permissions *p, struct bytes subject, struct bytes queue);

/* The same for a subscription to <pattern>. An end user gets messages to inboxes only through a pattern that begins
 * with "_INBOX.". Otherwise a subscription to ">" would receive the replies of everybody. */
bool permissions_may_deliver(const struct permissions *p, struct bytes pattern,
                             struct bytes subject, struct bytes queue);

/* True if permissions_may_deliver() is certain to allow every subject that <pattern> matches. <pattern> must not be
 * empty; <p> may be NULL. */
bool permissions_deliver_all(const struct permissions *p, struct bytes pattern, struct bytes queue);

/* The inbox of an HTTP request is "_INBOX.<128 random bits>._http". Nobody can guess it, so it is safe to let
 * responders publish to "_INBOX.*._http". For a user with a token, it begins with USER_INBOX, and so is private. */
#define HTTP_INBOX_SUFFIX "._http"

/* Whether <subject> is such an inbox, and <p>, which may be NULL, belongs to a token. Only the node may then subscribe
 * to it, on behalf of the client. The caller must enforce this: the other functions allow it without an entry. */
bool permissions_reserve_inbox(const struct permissions *p, struct bytes subject);

/* Whether <subject>, or all that it matches, is a private inbox. */
bool permissions_is_private_inbox(struct bytes subject);

/* Whether an import must not apply, because it would take the private inbox <subject> to another account. It does apply
 * if its <pattern>, which <subject> has matched, names private inboxes. */
bool permissions_import_exposes_inbox(struct bytes pattern, struct bytes subject);

/* Whether an import must not apply to this user, because it renames a private <subject> of the exporter, such as an
 * inbox, to an ordinary <name>. The stricter rules would not recognize it. An import whose <pattern> at the exporter
 * names such subjects does apply. <p> may be NULL, and no text is empty. */
static inline bool permissions_refuse_import(const struct permissions *p, struct bytes pattern,
                                             struct bytes subject, struct bytes name)
{
    return p != NULL && p->is_strict && subject.data[0] == '_' && name.data[0] != '_' &&
           pattern.data[0] != '_';
}

/* Whether messages arrive without their reply subjects. <p> may be NULL. */
static inline bool permissions_hide_replies(const struct permissions *p)
{
    return p != NULL && p->is_strict && !p->has_responses;
}

/* Whether <pattern> is below "_INBOX.", and has a literal second token. */
bool permissions_name_inbox(struct bytes pattern);

/* Returns the inbox prefix of a user with a token, from its first entry such as "_REPLY.web.>" or
 * "_INBOX._user.ann.>". Empty if there is no such entry. <p> may be NULL. */
struct bytes permissions_reply_prefix(const struct permissions *p);

/* Return the entry of "deny" that forbids publishing or receiving the message, or NULL. */
const struct permission_entry *permissions_find_publish_denial(const struct permissions *p,
                                                               struct bytes subject);
const struct permission_entry *permissions_find_receive_denial(const struct permissions *p,
                                                               struct bytes subject,
                                                               struct bytes queue);

/* Whether both have the same lists, in the same order. Ignores the limits of responses. Either may be NULL. */
bool permissions_have_same_lists(const struct permissions *a, const struct permissions *b);

/* --- building them, from the configuration or from a token --- */

/* Reads "subject", or also "subject queue" if <may_have_queue>. The entry points into <text>. False if invalid. */
bool permission_entry_parse(struct permission_entry *entry, struct bytes text, bool may_have_queue);

/* False when out of memory. The caller observes PERMISSION_ENTRIES_MAX. */
bool permission_list_add(struct permission_list *list, const struct permission_entry *entry);

/* For a list that was filled without permission_list_add(). The caller frees list->index. */
void permission_list_index(struct permission_list *list);

/* Call it when the lists are complete: without "allow", the user may then publish only responses. 0 selects the
 * defaults, one response in two minutes. Negative numbers mean no limit. */
void permissions_allow_responses(struct permissions *p, int64_t max, int64_t expires_ns);

/* Estimated memory for <p> and its texts; 0 for NULL. */
size_t permissions_bytes(const struct permissions *p);

void permissions_free(struct permissions *p);

#endif
