/* leaf_rules: which messages cross a leaf connection.
 *
 * The other side is treated like a client with permissions (node/config/permissions.h): it publishes the messages that
 * come in, and subscribes to those that go out. The permissions are those of its user, or those that a hub names in
 * INFO, together with deny_imports and deny_exports. JetStream's subjects stay on their side, whatever the permissions.
 *
 * The rules are those of nats-server, which closes the connection if the other side breaks them, and names only the
 * permissions in INFO. docs/reference/leaf-nodes.md lists them. leaf_view_learns() in account/account.h decides which
 * interest crosses.
 *
 * Ownership  Rules own copies of their subjects.
 * Threads    Constant once a leaf has them. Any shard may read those of a leaf while its account is locked.
 * Cost       One comparison for each subject in the lists; none without permissions. */
#ifndef NATTER_NODE_BROKER_LEAFNODE_LEAF_RULES_H
#define NATTER_NODE_BROKER_LEAFNODE_LEAF_RULES_H

#include "lib/nats/leaf_connect.h"
#include "node/config/permissions.h"

struct leaf;
struct subscription;

enum leaf_direction { LEAF_INWARD, LEAF_OUTWARD };

#define LEAF_RULES_BYTES_PER_VISIT 50 /* of the lists, when a subject is checked: see step.h */

/* Zeroed: everything is allowed. */
struct leaf_rules {
    struct permissions permissions; /* only the four lists */
    size_t listed_bytes[2];         /* by direction; 0: there are no lists */
    bool names_groups; /* false: leaf_rules_check_out() has the same result for all queue groups */
};

/* Add the permissions of a user, which may be NULL, or lists for one direction. Only one call may bring allowed
 * subjects for a direction. False when out of memory; call leaf_rules_fini() in any case. */
bool leaf_rules_add_user(struct leaf_rules *rules, const struct permissions *permissions);
bool leaf_rules_add(struct leaf_rules *rules, enum leaf_direction direction,
                    const struct leaf_permissions *lists);
void leaf_rules_fini(struct leaf_rules *rules);

/* Returns the lists for one direction as JSON, for INFO. The caller frees it. NULL: no lists, or memory is out. */
char *leaf_rules_write(const struct leaf_rules *rules, enum leaf_direction direction);

enum leaf_crossing {
    LEAF_CROSSES,
    LEAF_DENIED,    /* by the permissions */
    LEAF_JS_BLOCKED /* it is one of JetStream's subjects, and names no domain */
};

/* Whether the other side may send a message to <subject>, which is the one on the wire. */
enum leaf_crossing leaf_rules_check_in(const struct leaf *leaf, struct bytes subject);

/* Whether the other side may receive a message to <subject>, for its members of <queue>, or for its plain subscriptions
 * if <queue> is empty. It may if a client with its permissions could subscribe to that subject in that group. */
enum leaf_crossing leaf_rules_check_out(const struct leaf *leaf, struct bytes subject,
                                        struct bytes queue);

/* Whether the other side may send a message with this <reply>, which can name the subject that subscribers see
 * (jetstream_stored_subject()). A connection that this node has accepted needs permission to publish to that subject.
 * On a dialled connection this node is the subscriber, so only "deny" applies, as for a client. */
bool leaf_rules_accept_stored_subject(const struct leaf *leaf, struct bytes reply);

/* Whether a message that JetStream has stored under <subject> may go to the other side, for the queue groups in
 * <queues> (separated by spaces). As for a client, only "deny" applies. One denied group blocks the whole message. */
bool leaf_rules_send_stored_subject(const struct leaf_rules *rules, struct bytes subject,
                                    struct bytes queues);

/* Whether every message may go to the other side, unless its subject begins with '$'. */
static inline bool leaf_rules_allow_all(const struct leaf_rules *rules)
{
    return rules->listed_bytes[LEAF_OUTWARD] == 0;
}

/* Whether <sub>, of a leaf node or hub, receives a message to <subject>, which matches it. <crossing> is the result of
 * leaf_rules_check_out() for its queue group. The only subscription that gets more is the one for the answers to a
 * hub's service imports. The account must be locked. */
bool leaf_rules_reach(const struct subscription *sub, struct bytes subject,
                      enum leaf_crossing crossing);

/* Whether the permissions let the other side send any message that <pattern> matches, so that the interest concerns
 * it. Also true for the few patterns that servers need among themselves. */
bool leaf_rules_concern(const struct leaf_rules *rules, struct bytes pattern);

#endif
