/* presence: values that end with their clients, such as "ann is online".
 *
 * Under a rule with presence, a value lives while somebody *holds* its subject. A *holder* is a client or a
 * link. A client holds the subjects that it has published to. A link holds those that the other node has announced
 * with HOLD. When the last holder has been gone for the rule's grace time, each node drops the value for itself. If
 * a link announces the hold again, it also sends the value again.
 *
 * A node announces only the holds of its own clients. If two nodes announced each other's holds back, a value would
 * outlive its client for ever.
 *
 * Threads    All functions need the store's lock.
 * Limits     The holds of an account may take max_last_value_bytes, and an eighth of the node's memory. One end user
 *            may use an eighth of that. */
#ifndef NATTER_NODE_FEATURES_VALUES_PRESENCE_H
#define NATTER_NODE_FEATURES_VALUES_PRESENCE_H

#include "node/features/values/store.h"

enum holder_kind { HOLDER_CLIENT, HOLDER_LINK };

/* The holds of one connection in one store. Its pointer begins as NULL. */
struct holder;

/* Whether the limits allow a hold of <s> by <holder>, which may be NULL. A hold then fails only for an allocation.
 * <end_user> is that of the subject's value. */
bool presence_has_room(const struct store *store, const struct holder *holder,
                       const struct subject *s, uint64_t end_user);

/* Lets *holder hold <s>, and creates the holder if it is NULL. Holding twice counts once.
 * False at a limit, or when out of memory. */
bool presence_hold(struct store *store, struct holder **holder, enum holder_kind kind,
                   struct subject *s);

/* Does nothing if <holder> is NULL, or does not hold the subject. */
void presence_release(struct store *store, struct holder *holder, struct subject *s,
                      enum value_end why);

/* Takes over *holder, and sets it to NULL. A link can have very many holds, so presence_maintain() ends them one by
 * one. */
void presence_leave(struct store *store, struct holder **holder, enum value_end why);

/* Call it after a message to the pinned subject <s>, whose rule has presence. The publisher's <holder> then
 * holds the subject, or releases it if the message was a deletion. <holder> is NULL if the publisher is no client of
 * this node, or an HTTP POST; a value that nobody holds then begins its grace time. False if presence_hold() fails. */
bool presence_note_message(struct store *store, struct subject *s, struct holder **holder);

/* Accepts NULL. */
bool presence_is_held(const struct subject *s);

/* Releases one hold, or ends one grace time. False if nothing is due. */
bool presence_maintain(struct store *store);

/* How far a link has been told. It begins as zeros. */
struct hold_cursor {
    uint64_t announced; /* the change number of the last change that it has read */
    uint64_t begun;     /* the store's change number at its first read */
};

/* A subject that has got its first holder among the clients of this node, or has lost its last one. */
struct hold_change {
    const struct subject *subject;
    bool is_held;
    enum value_end why; /* if it is not */
};

/* Reads the next change. False if there is none. */
bool presence_read(const struct store *store, struct hold_cursor *cursor,
                   struct hold_change *change);

/* Whether a link is so slow that the end of a hold was forgotten before its cursor read it. The other node would
 * keep that hold for ever. So the caller must greet it again, which ends all holds of the link. */
bool presence_has_outrun(const struct store *store, const struct hold_cursor *cursor);

/* All holders must have left. */
void presence_free(struct store *store);

#endif
