/* link_interest: the interest that the other side of a link has announced, with RS+ or LS+.
 *
 * It is stored in the interest of each account, like the subscriptions of clients. link->source decides which other
 * links learn of it. Each change takes the account's lock once, so other shards never see a queue group without its
 * members while only their number changes.
 *
 * Ownership  The link owns the subscriptions.
 * Threads    The link's shard. */
#ifndef NATTER_NODE_BROKER_LINK_LINK_INTEREST_H
#define NATTER_NODE_BROKER_LINK_LINK_INTEREST_H

#include "node/broker/link/link.h"

/* Returns the struct subscription of a registered link in an account; the table may be empty. */
const struct table *link_interest(const struct link *link, const struct account *account);

/* Returns where a subscription of a link comes from. Any shard may ask while the account is locked. */
struct interest_source link_interest_source(const struct subscription *sub);

/* Sets the interest in one pattern, queue group and origin; weight 0 removes it. On failure nothing changes.
 *   STATUS_TOO_MANY_SUBSCRIPTIONS  it is new, and the caller says that the link <is_full>
 *   STATUS_BAD_SUBJECT
 *   STATUS_OUT_OF_MEMORY */
enum status link_set_interest(struct link *link, struct account *account,
                              const struct interest_change *change, bool is_full);

/* Call it after a reload. Errors are those of stream_import_rebuild(). */
enum status link_rebuild_imports(struct link *link);

/* Lock and unlock, for writing, all accounts in which other shards can find the link: its own account, and those in
 * which it has interest. With <is_changed>, link_unlock() invalidates the plans that may contain it. */
void link_lock(struct link *link);
void link_unlock(struct link *link, bool is_changed);

/* For a leaf node that moves to another node of its hub: from now on, plans contain the interest of <to> instead of
 * that of <from>. Both are leaf connections of the same account. <to> must have had <is_gone> since before it was
 * registered. */
void link_replace_interest(struct link *from, struct link *to);

/* Call it when the link closes. No plan contains its interest afterwards. Little interest is removed at once. Much
 * interest is only hidden by <is_gone>, and link_shed() removes it later. Other servers learn of its end only then, and
 * their messages find no subscriber here meanwhile. */
void link_end_interest(struct link *link);

/* For struct peer_kind: removes such interest, for one step. True if nothing is left. */
bool link_shed(struct peer *p);

/* For struct peer_kind. */
void link_interest_check(const struct peer *p);

#endif
