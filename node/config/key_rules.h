/* key_rules: the option queue_groups, which says how queue groups choose their member by a key.
 *
 *     queue_groups: [ { subject: "orders.*.>", group: billing, key_token: 2 }
 *                     { subject: "clicks", group: sessions, key_header: Session-Id }
 *                     { subject: "ticks", group: scheduler, single_active: true } ]
 *
 * node/broker/delivery/queue_key.h applies the rules.
 *
 * Messages with the same key go to the same member of the group. The key is a token of the subject, or the value of
 * a header. With single_active, one member gets all messages.
 *
 * Ownership  struct auth owns the rules and their strings.
 * Threads    Constant once they are read. */
#ifndef NATTER_NODE_CONFIG_KEY_RULES_H
#define NATTER_NODE_CONFIG_KEY_RULES_H

#include "lib/base/bytes.h"
#include "lib/nats/subject_index.h"

#define KEY_RULES_MAX 256  /* of one account */
#define KEY_HEADER_MAX 128 /* bytes in the name of a header */

/* Exactly one of the last three members is set. */
struct key_rule {
    struct bytes pattern;
    struct bytes group;
    struct bytes header; /* as it begins a line: LF, the name, and a colon */
    uint32_t token;      /* of the subject, from 1 */
    bool is_single_active;
};

struct key_rules {
    uint32_t count;
    const struct subject_index *index; /* may be NULL */
    struct key_rule items[];
};

/* Returns the first rule for <group> that overlaps <subject>, which may be a pattern; or NULL. <rules> may be NULL. */
const struct key_rule *key_rules_find(const struct key_rules *rules, struct bytes subject,
                                      struct bytes group);

#endif
