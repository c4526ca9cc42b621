/* source: where a message comes from, and the one table that says who may receive it.
 *
 * A plan lists everybody who has interest in a subject. The kind of the message's source selects a row of
 * source_rules, and that row says which of them get the message. The rows are chosen so that a message reaches each
 * subscription once, however servers are connected. docs/internals/delivery.md prints the table.
 *
 * One more rule holds in every row: a message does not return to the link that it came from, nor to its origin. See
 * delivery_would_return().
 *
 * For example, SOURCE_ROUTE is a message from another node. That node has sent it to all nodes itself, and has chosen
 * which of them serves each queue group. So here it goes only to clients and leaf nodes, and only to the groups that
 * the RMSG names. If the last member of such a group has just left, the message is *rerouted* to another server.
 *
 * Ownership  A source owns nothing. Its strings must stay valid until its batch is delivered.
 * Threads    The table is constant. */
#ifndef NATTER_NODE_BROKER_SHARD_SOURCE_H
#define NATTER_NODE_BROKER_SHARD_SOURCE_H

#include "lib/base/bytes.h"

#include "node/broker/api/store.h"

#include <stdbool.h>
#include <stdint.h>

enum source_kind {
    SOURCE_CLIENT,   /* also a request that has just entered the account of its service */
    SOURCE_RESPONSE, /* the response of such a service, or a message of the node itself */
    SOURCE_ROUTE,
    SOURCE_LEAF,
    SOURCE_HUB,
    /* A mapping or a service import has renamed the message, so the other server could not name the queue groups. */
    SOURCE_LEAF_RENAMED,
    SOURCE_HUB_RENAMED,
    /* The message is only for a queue group, and has already been to other servers: see queue_reroute.h. */
    SOURCE_ROUTE_REROUTED,
    SOURCE_LEAF_REROUTED, /* also from a hub */
    SOURCE_REFUSED,       /* this node cannot or may not deliver it to its queue groups */
    SOURCE_INTAKE,        /* see delivery_publish_to_group() */
    SOURCE_STORED,        /* see delivery_publish_stored() */
    /* Another shard has chosen this one. */
    SOURCE_SHARD,
    SOURCE_SHARD_QUEUE,
    SOURCE_SHARD_REROUTED, /* the shard that was chosen first has no member any more */
    SOURCE_SHARD_LINKS,
    SOURCE_SHARD_INTAKE, /* for a feature on the home shard: see api/intake.h */
    SOURCE_KINDS
};

/* Places where receivers can be. */
enum {
    TO_HERE = 1,   /* clients of this shard */
    TO_SHARDS = 2, /* clients of other shards */
    TO_NODES = 4,
    TO_LEAF_NODES = 8,
    TO_HUBS = 16,
    TO_NEXT_SHARD = 32,  /* the first other shard with members, if there is none here */
    TO_LATER_SHARD = 64, /* the same, but with a higher index, so that the search ends */
    TO_NAMED_LINKS = 128 /* those that the other shard has chosen */
};

enum source_groups { GROUPS_NONE, GROUPS_NAMED, GROUPS_ALL };

struct source_rule {
    _Alignas(8) uint8_t plain; /* TO_ flags: where subscriptions without a queue group get it */
    uint8_t groups;            /* enum source_groups: the queue groups that get it */
    uint8_t members;           /* TO_ flags: where their members may be */
    bool reroutes;             /* if no such member can receive it, another server may */
    bool is_stored;            /* as the subject's last value */
    bool calls_services;       /* of other accounts */
};

extern const struct source_rule source_rules[SOURCE_KINDS];

/* The flags of a message. delivery/storable.h explains them. */
enum message_flag {
    MESSAGE_RETAINED = 1, /* its publisher has set the retain flag */
    MESSAGE_ANSWER = 2,   /* nobody has checked a permission for its subject */
    MESSAGE_STORED = 4,   /* a value from the store, and no live message */
    MESSAGE_NOTICE = 8,   /* a value has ended */
    MESSAGE_HISTORY = 16, /* readers get it from the store, with the next flag */
    MESSAGE_FOR_READERS = 32,
    MESSAGE_RETRY = 64, /* a store has had it, so it is only for work queues that have refused it */
    MESSAGE_MARKS = MESSAGE_RETAINED | MESSAGE_ANSWER /* these cross links */
};

/* The publisher of messages, so that other shards can report back. */
struct client_ref {
    uint64_t cid; /* 0: none */
    uint8_t shard;
    uint8_t type;   /* enum peer_type */
    uint16_t batch; /* in a record from another shard: its struct pace's <batch_number> */
    uint32_t copy;  /* numbers what was sent to other shards: see no_responders.h */
};

struct source {
    struct account *account;
    struct peer *peer; /* the publisher; NULL: it is not on this shard, or the node itself */
    /* The same, as other shards know it; delivery fills it in from <peer>. */
    struct client_ref client_ref;
    struct bytes queues; /* the queue groups that the sender has named, separated by blanks */
    struct bytes origin; /* the cluster of leaf nodes or hubs that it comes from; empty: none */
    struct bytes left_accounts; /* that it has left by service imports: see service_import.h */
    /* the subject that clients see, in messages of a JetStream consumer (jetstream.h); empty: none */
    struct bytes stored_subject;
    struct stamp stamp; /* of the first message */
    /* Only meaningful with MESSAGE_FOR_READERS: the store numbers the messages that it releases to readers, and this is
     * the number of the first one in the batch. */
    uint64_t release_number;
    uint8_t kind;  /* enum source_kind */
    uint8_t flags; /* enum message_flag */
    /* 0; 1 once a server has rerouted it; one more for each leaf connection since. */
    uint8_t reroutes;
    uint8_t hops;   /* accounts that it has come through on this shard */
    bool is_shared; /* a request to another account describes the client in full */
};

static inline const struct source_rule *source_rule_of(const struct source *source)
{
    return &source_rules[source->kind];
}

#endif
