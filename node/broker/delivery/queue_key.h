/* queue_key: chooses the member of a queue group by a key, if the account has a rule for it (node/config/key_rules.h).
 *
 * Messages with the same key reach the same member. The key is a token of the subject or a header, such as the 7 in
 * "orders.7.paid". In rendezvous hashing, each *candidate* gets a score from the hash of its id and the key, and the
 * highest score wins. So when a member leaves, only the keys that it has won need a new winner. plan.c lists the
 * candidates when it builds a plan, and queue_member.c calls queue_key_choose() for each batch.
 *
 * Other nodes know only how many members a node has. So rendezvous hashing chooses twice: the node, by its server id
 * and that number, and then the member, among those on all shards of that node. Each shard and node that the message
 * passes makes the same choice among the places that the source allows, so the message needs no mark.
 *
 * Clients in the cluster come first. Without any, the same two steps choose a leaf node, and after these a hub. With
 * single_active, all messages have one key, weights do not count, and the oldest connection of the node wins.
 * Silent members (client/silent_member.h), and nodes that have no others, then come last within their rank.
 *
 * Threads   the shard's.
 * Cost      A hash for each member and node: once for each run of messages with the same key. */
#ifndef NATTER_NODE_BROKER_DELIVERY_QUEUE_KEY_H
#define NATTER_NODE_BROKER_DELIVERY_QUEUE_KEY_H

#include "lib/base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

struct account;
struct key_rules;
struct message;
struct plan;
struct plan_cache;
struct plan_queue;
struct shard;

/* A member on any shard, a leaf connection, or a node. Its <rank> says whether the members are clients, behind leaf
 * nodes, or behind hubs. The first three candidates of a group stand for this node itself, one for each rank, with
 * the weight that other nodes know. */
struct key_candidate {
    uint64_t id;
    uint64_t cid;
    uint32_t weight;
    uint32_t member; /* see queue_member_choose() */
    uint8_t rank;
    uint8_t place;  /* a TO_ flag: see source.h */
    bool is_silent; /* of a node: all its members are */
};

/* Two steps of building a plan, with the account locked. The first precedes the sorting of the matches. The second
 * comes last, and returns false when out of memory. */
void queue_key_ignore_affinity(const struct plan *p, struct plan_cache *cache,
                               const struct key_rules *rules);
bool queue_key_add_candidates(struct plan *p, struct shard *shard, struct account *account,
                              const struct key_rules *rules);

/* Whether <subject> has the same rules as the subject of the plan, which must be current. */
bool queue_key_rules_fit(const struct plan *p, struct bytes subject);

/* Changes the result of queue_member_choose() for the messages of the shard's batch that have a key. <q> has a rule. */
void queue_key_choose(struct shard *shard, const struct plan_queue *q, uint32_t *chosen);

/* Finds the key of a message in a batch with this plan. False if it has none. <q> has a rule. */
bool queue_key_of(const struct plan *p, const struct plan_queue *q, const struct message *m,
                  uint64_t *key);

/* Returns the place of a node in the order for <key>: the lowest number comes first. <node>: see <id> in struct link.
 * QUEUE_KEY_NO_PLACE if that is this node and it has no members, or another node that is not in the plan. */
#define QUEUE_KEY_NO_PLACE UINT64_MAX
uint64_t queue_key_place(const struct plan *p, const struct plan_queue *q, uint64_t key,
                         uint64_t node);

#endif
