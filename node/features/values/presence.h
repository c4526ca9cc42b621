/* presence: values that end with their clients.
 *
 * Under a rule with ends_with_client, a value lives while somebody *holds* its subject. A client holds the subjects
 * that it has published to. A link holds those that the other side has announced. When the last holder has been gone
 * for the rule's grace time, the node drops the value for itself. The next hold of a link brings the value with it.
 *
 * Holds travel up to the hubs, across one route, and then down to the leaf nodes. So they cannot keep each other alive:
 *
 *     HOLDS_UP     holds of clients and leaf nodes; other nodes and hubs learn these
 *     HOLDS_DOWN   all holds; leaf nodes learn these
 *
 * Threads    All needs the store's lock.
 * Limits     The holds of an account may take max_last_value_bytes, and an eighth of the node's memory. One person
 *            may use an eighth of that. */
#ifndef NATTER_NODE_FEATURES_VALUES_PRESENCE_H
#define NATTER_NODE_FEATURES_VALUES_PRESENCE_H

#include "node/features/values/store.h"

enum hold_direction { HOLDS_UP, HOLDS_DOWN, HOLD_DIRECTIONS };

/* The holds of one connection in one store. Its pointer begins as NULL. */
struct holder;

/* Whether the limits allow another hold of <s>. A hold then fails only for an allocation. */
bool presence_has_room(const struct store *store, const struct subject *s);

/* <direction> is always the same for a holder. False if there is no room. */
bool presence_hold(struct store *store, struct holder **holder, enum hold_direction direction,
                   struct subject *s);

/* Does nothing if <holder> is NULL, or does not hold the subject. */
void presence_release(struct store *store, struct holder *holder, struct subject *s,
                      enum value_end why);

/* Ends all holds in later steps, and sets *holder to NULL. */
void presence_leave(struct store *store, struct holder **holder, enum value_end why);

/* Call it after a message to a pinned subject with such a rule. The client with this <holder> then holds the subject,
 * or releases it if there is no value. NULL: a value without holders begins its grace time. False without room. */
bool presence_note_message(struct store *store, struct subject *s, struct holder **holder);

/* Accepts NULL. */
bool presence_is_held(const struct subject *s);

/* Releases one hold, or ends one grace time. False if nothing is due. */
bool presence_maintain(struct store *store);

/* How far a link has been told. It begins as zeros. */
struct hold_cursor {
    uint64_t announced; /* the number of a change */
    uint64_t begun;     /* the last change when it began */
};

/* A subject that has got its first holder, or has lost its last one. */
struct hold_change {
    const struct subject *subject;
    bool is_held;
    enum value_end why; /* if it is not */
};

/* Reads the next change. False if there is none. */
bool presence_read(const struct store *store, enum hold_direction direction,
                   struct hold_cursor *cursor, struct hold_change *change);

/* Whether changes were forgotten that the cursor has not read. The other side must then end all holds. */
bool presence_has_outrun(const struct store *store, enum hold_direction direction,
                         const struct hold_cursor *cursor);

/* All holders must have left. */
void presence_free(struct store *store);

#endif
