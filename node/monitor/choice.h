/* choice: which connections /connz lists, and in which order.
 *
 * A node may have very many connections. So the first pass stores only one number for each match, its rank. The page
 * then reads the details of those few that it shows. The items are a heap, so that they can be sorted in steps, and
 * only as far as needed.
 *
 * Ownership  A choice owns its items.
 * Memory     24 bytes for each matching connection.
 * Threads    One thread at a time. */
#ifndef NATTER_NODE_MONITOR_CHOICE_H
#define NATTER_NODE_MONITOR_CHOICE_H

#include "node/broker/client/closed_clients.h"

#include <stddef.h>

/* The number by which connections are sorted. The highest comes first. */
struct choice_order {
    const char *name;
    uint64_t (*rank)(const struct client_facts *facts);
    size_t offset;     /* without <rank>: of a uint64_t in the facts */
    bool needs_closed; /* it applies only to closed connections */
};

/* Finds the sort order with this name; NULL if there is none. */
const struct choice_order *choice_find_order(const char *name);

/* The connections that a request asks for. Members that are zero or empty match everything. */
struct choice_filter {
    bool open;
    bool closed;
    uint64_t cid;
    /* Only working clients that the node has closed since then, such as slow consumers: see
     * status_reason_is_cut_off(). */
    uint64_t cut_off_since_ns;
    char search[256]; /* see lib/base/search.h */
    char user[CLIENT_USER_MAX + 1];
    char account[256];
    char type[32];         /* the name of a protocol */
    char mqtt_client[256]; /* a client id */
};

bool choice_matches(const struct choice_filter *filter, const struct client_facts *facts);

struct choice_item {
    uint64_t rank;
    uint64_t cid;
    uint64_t close_number; /* from client_facts */
};

struct choice {
    const struct choice_order *order; /* the caller sets it; the rest begins as zeros */
    /* As in heapsort: the heap comes first, and choice_take() fills the array backwards from its end. */
    struct choice_item *items;
    uint32_t count;
    uint32_t taken;
    uint32_t cap;
    bool has_failed; /* memory ran out: some connections are missing */
};

void choice_add(struct choice *choice, const struct client_facts *facts);

/* Takes the next item in the order. The older connection wins a tie. Do not add items afterwards. There must be one
 * left. */
void choice_take(struct choice *choice);

/* Returns the <i>th item taken, from 0. */
static inline const struct choice_item *choice_at(const struct choice *choice, size_t i)
{
    return &choice->items[choice->count - 1 - i];
}

#endif
