/* broker: what all shards of a node share: its identity, accounts, and counters of connections.
 *
 * The runtime creates one broker, then one struct shard for each thread.
 *
 * Threads    Fields up to <lock> are set before the shards run, and only read afterwards. Fields between
 *            <lock> and <cluster> are read between broker_read() and broker_read_end(), and changed between
 *            broker_lock() and broker_unlock(). Any thread may use atomics. This lock covers no account:
 *            account_lock.h has the rules for all locks. */
#ifndef NATTER_NODE_BROKER_SHARD_BROKER_H
#define NATTER_NODE_BROKER_SHARD_BROKER_H

#include "lib/nats/nkey.h"
#include "lib/nats/server_info.h"
#include "lib/nats/version.h"
#include "node/broker/account/accounts.h"
#include "node/broker/account/address_limits.h"
#include "node/broker/shard/fences.h"
#include "node/broker/shard/peer.h"
#include "node/config/options.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/* URLs in INFO. More would exceed the line length that clients accept. */
#define CLIENT_URLS_MAX 512

struct cluster;
struct leafnodes;

/* URLs for clients, as "host:port". */
struct client_urls {
    char **items; /* allocated separately */
    size_t count;
    bool are_local;        /* loopback addresses, only useful for peers on this machine */
    bool are_from_lookupd; /* clients use them instead of the nodes' addresses */
};

#define BROKER_MOVE_ALL 1000

/* The counters of each kind of port: clients that are logged in now, logins since the start, and clients that were cut
 * off (status_reason_is_cut_off()). */
enum port_count { PORT_CLIENTS, PORT_LOGINS, PORT_CUT_OFFS, PORT_COUNTS };

#define REVOCATION_BUCKETS 1024 /* see client/revocation.h */

struct broker {
    char server_id[NKEY_TEXT_LEN + 1];
    /* A random number, so that nobody can derive the subjects that detect loops of leaf nodes from the server id. */
    int64_t loop_secret;
    char *server_name;
    void *states[MODULES_MAX];  /* of the modules: see module_state() */
    uint64_t wall_offset_ns;    /* wall clock minus the shards' clock; 0 in tests */
    uint16_t ports[PORT_KINDS]; /* the ports clients connect to; 0: none, or not known yet */
    struct account global;      /* "$G" */
    struct account system;     /* for messages between servers (system_account.h); usually "$SYS" */
    bool has_system;           /* false: there is none, and <system> is an ordinary account */
    uint64_t (*wall_ns)(void); /* the time since 1970; NULL: use <wall_offset_ns> */
    struct accounts accounts;  /* all accounts, including these two */
    bool audits_fast_path;     /* set by tests: see CHECKS_AUDITED in client/client.h */

    struct account_lock lock;                /* for the next fields */
    const char *cluster_name;                /* NULL: no cluster, and no name configured */
    _Atomic uint32_t cluster_names;          /* changes of <cluster_name>, to detect old copies */
    struct client_urls own_urls[PORT_KINDS]; /* of this node */
    struct client_urls cluster_urls[PORT_KINDS]; /* of the other nodes */

    struct cluster *cluster;     /* used by the home shard only; NULL: no cluster */
    struct leafnodes *leafnodes; /* leafnode/leaf.h; NULL: none are configured */
    const char *leafnode_url; /* "host:port" that leaf nodes learn; NULL: none. Set at the start */

    struct fences fences;
    /* peer_move() has run, so the lanes need a barrier (cluster/lanes.h). Only used while all shards are stopped. */
    bool has_moved_peers;
    struct address_limits address_limits;
    struct losses losses;                 /* of the whole node */
    struct losses losses_without_account; /* the part that no account has: it concerns routes */

    _Atomic uint64_t used_shards; /* one bit for each shard that has had peers since the start */
    _Atomic bool has_misplaced_clients; /* with <belongs_on_home>, but on another shard */
    _Atomic uint64_t last_cid;
    _Atomic uint64_t port_counts[PORT_KINDS][PORT_COUNTS];
    _Atomic uint32_t connections; /* connected clients */
    /* Refused clients that still await their answer: see client_session_turn_away(). */
    _Atomic uint32_t turned_away;
    _Atomic uint32_t leaf_logins; /* leaf nodes that have logged in, and are still connected */
    _Atomic uint64_t total_connections; /* clients since the start */
    /* A shard has set its flag of the same name, and the home shard has yet to act on it. */
    _Atomic bool has_system_changes;
    _Atomic uint64_t event_seq;          /* number of the last event in the system account */
    _Atomic uint64_t denied_response_ns; /* see end_user_report_denied_response(); 0: never */
    /* When a backend with a token last exceeded its max_subscriptions; 0: never. */
    _Atomic uint64_t subscription_limit_ns;
    /* Logins whose check could not be completed (STATUS_AUTH_UNAVAILABLE). */
    _Atomic uint64_t auth_unavailable;
    _Atomic uint64_t auth_unavailable_ns; /* the time of the last one; 0: none */
    /* When an end user last used the wrong inbox prefix (end_user_advise_prefix()); 0: never. */
    _Atomic uint64_t wrong_inbox_ns;
    /* The part of the memory budget that is in use without waiting messages. The runtime sets it for
     * login_has_memory(). */
    _Atomic unsigned base_memory_percent;
    _Atomic uint64_t refused_for_memory;                 /* clients since the start */
    _Atomic uint64_t refused_for_memory_ns;              /* the last of them; 0: none */
    _Atomic uint64_t closed_for_memory;                  /* connections since the start */
    _Atomic uint64_t limited_end_users[END_USER_LIMITS]; /* see peer_note_limit() */
    /* For each shard, one bit for each of its <revocable> buckets that it has yet to check. */
    _Atomic uint64_t revoked_buckets[SHARDS_MAX][REVOCATION_BUCKETS / 64];
    _Atomic uint64_t revoked_clients; /* closed since the start */
    _Atomic bool lacks_jetstream; /* it was logged that no server in the cluster has JetStream */
    _Atomic uint32_t lingering_clients; /* see client_linger() */
    /* A node in lame duck mode needs its lingering clients to end by this time; otherwise 0. */
    _Atomic uint64_t release_by_ns;
    /* Until this time, a node of the cluster counts as missing: see cluster_note_missing_nodes(). */
    _Atomic uint64_t misses_nodes_until_ns;
    _Atomic bool has_routes; /* to other nodes; for shards that may not read <cluster> */
    /* The cluster has not admitted this node yet (cluster/admission.h). Stored messages are not sent meanwhile, since
     * some may be missing. The runtime sets it. */
    _Atomic bool is_joining;
    _Atomic bool is_lame_duck;
    /* In lame duck mode: how many of each BROKER_MOVE_ALL clients are asked to use another node. */
    _Atomic uint32_t move_share;
    _Atomic bool is_handing_over; /* see struct shard_view */
    _Atomic bool is_drained;      /* clients are asked to use other nodes, until this is reset */
    _Atomic uint64_t drained_cid; /* <last_cid> when the drain began */
};

/* Returns false if there is no memory or no random numbers. broker_fini() is then not needed, but
 * safe. Copies what it needs from <options>. <locks> may be NULL, and must outlive the broker. */
bool broker_init(struct broker *broker, const struct options *options,
                 const struct lock_callbacks *locks);
void broker_fini(struct broker *broker);

/* Stands in as the peer of the store's subscriptions. It has no shard, and nothing is ever sent to it. */
extern struct peer broker_store_peer;

/* Calls open() of all modules, until one fails. */
bool broker_open_modules(struct shard *home);

/* Returns the account, and creates it if needed. It lives until broker_fini(). Returns NULL if
 * there is no room or the name is invalid: see accounts_take(). Any thread. */
struct account *broker_account(struct broker *broker, struct bytes name);

/* Any shard: lock the fields after <lock> for reading. */
static inline void broker_read(struct broker *broker)
{
    account_lock_read(&broker->lock);
}

static inline void broker_read_end(struct broker *broker)
{
    account_lock_read_end(&broker->lock);
}

/* The home shard: lock them for writing. */
static inline void broker_lock(struct broker *broker)
{
    account_lock_write(&broker->lock);
}

static inline void broker_unlock(struct broker *broker)
{
    account_lock_write_end(&broker->lock);
}

/* Whether clients should use other nodes. Any thread. */
static inline bool broker_is_leaving(const struct broker *broker)
{
    return atomic_load(&broker->is_lame_duck) || atomic_load(&broker->is_drained);
}

/* Whether client <cid> is among the <share> of each BROKER_MOVE_ALL clients that are asked to move. The factor has no
 * common divisor with BROKER_MOVE_ALL, so it shuffles the cids: clients that connected together do not move
 * together. */
static inline bool broker_share_has(uint32_t share, uint64_t cid)
{
    return cid * 619 % BROKER_MOVE_ALL < share;
}

/* Whether INFO asks client <cid> to use another node. A drained node accepts new clients only if they may have nowhere
 * else to go, so it does not ask those. Any thread. */
static inline bool broker_asks_to_move(const struct broker *broker, uint64_t cid)
{
    return (atomic_load(&broker->is_drained) && cid <= atomic_load(&broker->drained_cid)) ||
           (atomic_load(&broker->is_lame_duck) &&
            broker_share_has(atomic_load(&broker->move_share), cid));
}

/* The connections that count towards max_connections. Any thread. */
static inline uint64_t broker_count_logins(const struct broker *broker)
{
    return (uint64_t)atomic_load(&broker->connections) + atomic_load(&broker->leaf_logins);
}

/* Whether there are more connections than max_connections allows. Any thread. */
bool broker_is_full(const struct broker *broker, const struct options *options);

/* Replaces the URLs with copies of <items>. Returns false, without a change, if memory runs out. */
bool broker_set_urls(struct client_urls *urls, const char *const *items, size_t count);

/* Whether <urls> contains exactly <items>, in any order. */
bool broker_has_urls(const struct client_urls *urls, const char *const *items, size_t count);

bool broker_lists_url(const char *const *items, size_t count, const char *url);

/* Returns the URLs to send to a peer at <ip>: none if they are loopback addresses and the peer is
 * on another machine. The strings belong to <urls>. */
struct server_urls broker_urls_for(const struct client_urls *urls, const char *ip);

/* Any shard: the time since 1970. */
uint64_t broker_wall_ns(const struct shard *shard);

/* These ask all modules: see unready() and drain() in api/module.h. */
const char *broker_find_unready_module(const struct shard *home);
bool broker_drain_modules(struct shard *home, enum drain_stage stage);

/* Returns the number of shards that have ever had a connection, including the home shard. Any thread. */
static inline unsigned broker_used_shard_count(const struct broker *broker)
{
    return (unsigned)__builtin_popcountll(atomic_load(&broker->used_shards) | 1);
}

#endif
