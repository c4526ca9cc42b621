/* leaf_interest: the interest of one account, counted once for all its leaf connections.
 *
 * There is one entry for each subject and queue group. It counts the subscriptions by where they come from, so each
 * connection can work out its own weight: see leaf_view_learns() in account.h. The entries are listed in the order of
 * their last change, and each connection has a position in that list:
 *
 *     oldest  a --- b --- c --- d  newest
 *             ^           ^           ^
 *             new         behind      up to date
 *
 * A change only moves its entry to the end. Each connection follows at its own pace, and compares the weight with what
 * it has told the other side. So a login, a change of permissions and the end of a connection are all the same walk,
 * which can stop anywhere. Changes that cancel out are never sent.
 *
 * A *view* (struct leaf_view) is one connection. The *weight* is the number in its LS+ line: the members of a queue
 * group, or 1 without a group; 0 means LS-. A connection has *told* an entry if the last weight it sent was not 0.
 *
 * account.c adds and removes interest. leafnode/leaf.c sends it in three steps, so that it can check long lists of
 * permissions without the lock: leaf_interest_take(), leaf_interest_note_told() for each entry, and
 * leaf_interest_release().
 *
 * Ownership  Owns its entries. An entry stays until no connection has told of it any more.
 * Threads    The caller holds the account's lock for writing, unless a function says otherwise. Any shard adds and
 *            removes interest. Only the home shard calls the functions that take a view.
 * Cost       About 90 bytes and the text for each entry, and 24 bytes for each link or kind of link that it comes from.
 *            Each connection adds one bit, or four bytes for a queue group. A change may look at
 *            each connection. */
#ifndef NATTER_NODE_BROKER_ACCOUNT_LEAF_INTEREST_H
#define NATTER_NODE_BROKER_ACCOUNT_LEAF_INTEREST_H

#include "node/broker/account/local_interest.h"

struct interest_source;
struct leaf_interest_entry;
struct leaf_view;

struct leaf_interest {
    bool is_kept;        /* otherwise it is empty, and the account does not call it */
    bool is_incomplete;  /* memory ran out for a configured subject: the connections must close */
    bool has_idle_views; /* some may be up to date */
    /* In the order of their <slot>; only the home shard changes the list. */
    struct leaf_view *views;
    struct table entries;
    struct leaf_interest_entry *oldest;
    struct leaf_interest_entry *newest;
};

/* An entry as one connection sees it. */
struct leaf_change {
    struct interest_change what; /* only <pattern>, <queue>, <weight> and <told> */
    struct leaf_interest_entry *entry;
    bool is_told; /* the other side knows of it */
};

/* A zeroed struct is empty, and so it is after this. It must have no views. */
void leaf_interest_fini(struct leaf_interest *in);

/* Count source->members subscriptions more or less. leaf_interest_add() returns false, without a change, if memory runs
 * out. It needs none if the same source is already counted. leaf_interest_remove() ignores what was not added. */
bool leaf_interest_add(struct leaf_interest *in, struct bytes pattern, struct bytes queue,
                       const struct interest_source *source);
void leaf_interest_remove(struct leaf_interest *in, struct bytes pattern, struct bytes queue,
                          const struct interest_source *source);

/* Adds a connection, which has told nothing, and begins with the oldest entry. */
void leaf_interest_attach(struct leaf_interest *in, struct leaf_view *view);

/* Removes a connection. Its <told_count> must be 0. */
void leaf_interest_detach(struct leaf_interest *in, struct leaf_view *view);

/* Lets a connection look at all entries again. */
void leaf_interest_rewind(struct leaf_interest *in, struct leaf_view *view);

/* Returns the next entries for a connection, up to <max>, and clears its <is_behind> after the last one. Their strings
 * are valid until leaf_interest_release(), also without the lock. */
uint32_t leaf_interest_take(struct leaf_interest *in, struct leaf_view *view,
                            struct leaf_change *out, uint32_t max);

/* The same for one subject without a queue group, ahead of its turn. False if nobody is interested in it. */
bool leaf_interest_take_subject(struct leaf_interest *in, struct leaf_view *view,
                                struct bytes pattern, struct leaf_change *out);

/* Notes that the other side learns change->what.weight, which the caller may have set to 0. Needs no lock. False when
 * out of memory, which cannot happen for a weight of 0. */
bool leaf_interest_note_told(struct leaf_view *view, struct leaf_change *change);

void leaf_interest_release(struct leaf_interest *in, const struct leaf_change *changes,
                           uint32_t count);

void leaf_interest_check(const struct leaf_interest *in);

#endif
