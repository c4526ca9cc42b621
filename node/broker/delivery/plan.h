/* plan: the receivers of messages to one subject.
 *
 * Finding the receivers takes a search of the account's interest. So a shard keeps the result and uses it
 * until the interest changes. A plan for "orders.paid" could contain:
 *
 *     groups    sid 7     subscriptions A, B     they receive the same bytes, so these are rendered once
 *               sid 12    subscription C
 *     queues    "workers"               members D, E; 3 members on shard 2; 4 on node n2
 *     shards    1, 2                    other shards with plain subscriptions
 *     links     n2, n3                  other servers with interest
 *
 * A subscriber that imports the subject from another account sees the subject's name in its own account.
 *
 * delivery.c calls plan_find() at the start of each batch. If the cache has no current plan, plan_build() makes one:
 *
 *   1. Collect. collect_match() sees each subscription that matches the subject. It applies permissions, filters and
 *      stream imports, and adds a struct plan_match for each subscription that may receive the subject.
 *   2. Sort. compare_matches() brings together the matches that get the same bytes, or are in the same queue group.
 *   3. Fill in. add_groups() and add_queues() turn each run of matches into an item of the plan's arrays.
 *   4. Estimate. plan_work.c decides which groups share a template, and how many messages a batch may have.
 *
 * A plan points only to subscriptions of its own shard, because other shards may free theirs at any time. It names
 * links by their cids. A member that ends in _at is an index into another array of the plan.
 *
 * The *stamp* tells whether a plan is current. The interest table counts its changes, and the stamp is the state of
 * those counters that concern the subject (lib/nats/interest.h).
 *
 * If only members of a large queue group have joined or left, plan_patch.c applies these changes in place of a build.
 *
 * A plan is *reusable* if it is also right for other subjects that match the same patterns. If the only subscription is
 * "orders.*", then a subject that is new to the cache takes over the plan of an earlier order. Most such plans are also
 * *general*: "orders.1" and "orders.2" can share one batch (plan_fits()). Any rule that looks at the subject itself,
 * such as a permission, must prevent both by setting <depends_on_subject> in the builder. Only key rules and filters
 * are checked again for each subject.
 *
 * The *tier* of a queue member is its distance: 0 for this node's clients, 0 to 2 for other nodes according to the
 * option queue_affinity, and PLAN_LEAF_TIER behind leaf connections. A plan keeps the nearest tier, and the next as
 * a fallback.
 *
 * Owns      its arrays, which the next plan in the same slot reuses.
 * Threads   one shard's. Building a plan reads the account's interest under its lock (account_read()).
 * Limits    A subject that matches wildcards in more than INTEREST_VISITS_MAX ways may miss patterns with a '*'.
 *           PLAN_CACHE_SLOTS plans in a shard; a new subject replaces an older one. The plans of a shard may use
 *           PLAN_CACHE_BYTES_MAX, and those of all shards 1/PLAN_CACHE_MEMORY_PART of the node's memory limit. Beyond
 *           that, a shard frees all but its newest plan. */
#ifndef NATTER_NODE_BROKER_DELIVERY_PLAN_H
#define NATTER_NODE_BROKER_DELIVERY_PLAN_H

#include "lib/base/bytes.h"
#include "lib/nats/interest.h"

#include <stdbool.h>
#include <stdint.h>

struct account;
struct key_candidate;
struct key_rule;
struct shard;
struct slow_rule;
struct source;
struct subscription;

/* The distance of queue members behind leaf nodes and hubs. They are further away than all nodes of the cluster: see
 * queue_affinity. */
#define PLAN_LEAF_TIER 3

#define PLAN_CACHE_SLOTS 4096 /* a power of two */
#define PLAN_CACHE_WAYS 2     /* slots where a subject can be */
#define PLAN_CACHE_DONORS 64  /* sets of patterns whose new subjects can reuse a plan */
#define PLAN_CACHE_BYTES_MAX ((size_t)32 << 20)
#define PLAN_CACHE_MEMORY_PART 16
/* Maximum length of each array in a plan, in items. A message that needs more is lost, as if memory had run out. */
#define PLAN_ITEMS_MAX (UINT32_C(1) << 26)

/* Maximum of members counted on all other nodes together, so that sums cannot overflow. */
#define PLAN_WEIGHT_MAX (UINT32_C(1) << 30)

/* Delivering a batch cannot stop at the step's deadline. So a plan limits the length of its batches: it handles about
 * this many messages one by one, which takes two milliseconds. Shorter batches than the minimum would save no time. */
#define PLAN_BATCH_WORK_MAX (UINT32_C(1) << 17)
#define PLAN_BATCH_MIN 16

/* Receivers that cannot share a template need a copy of each short message. If there are more than BATCH_FEW_TEXTS of
 * them, one batch makes at most this many copies, or has only one message. That is about a megabyte, and the runtime
 * can only free memory between batches. */
#define PLAN_BATCH_COPIES_MAX 4096

/* Another shard may have to build a plan for each subject in a batch. All these plans have at most so many matches. */
#define PLAN_MIXED_MATCHES_MAX (UINT32_C(1) << 15)

/* The subject as a subscriber knows it: see plan_subject_for(). */
struct plan_name {
    uint32_t end; /* into <text>, behind its last byte */
    uint32_t len; /* 0: the subject of the plan, because it is not imported */
};

/* Plain subscriptions on this shard that receive the same bytes: same sid, same subject, same format and support of
 * headers, same rule of slow_subscribers. */
struct plan_group {
    struct plan_name name;
    uint32_t member_at; /* into <members> */
    uint32_t member_count;
    bool headers;
    bool hides_replies;
    bool shares_template;         /* with its neighbours: see plan_shares_template() */
    const struct slow_rule *rule; /* NULL: none */
    uint64_t audience;            /* all that share its text or template: see output/block.h */
};

struct member_count {
    uint64_t answering;
    uint64_t silent; /* as far as this node knows */
};

/* A queue group. One member receives each message. Members on other shards and nodes are only counted. With
 * queue_affinity the member is chosen from the nearest ones, and from others only if none of those can
 * receive the message. */
struct plan_queue {
    uint32_t name_at; /* into <text> */
    uint32_t name_len;
    uint32_t local_at; /* into <queue_members>: members on this shard */
    uint32_t local_count;
    uint32_t remote_at; /* into <remotes>: first shards, then near nodes, then other nodes */
    uint32_t remote_count;
    uint32_t shard_weight;       /* members on all other shards */
    uint32_t link_weight;        /* members on other nodes that are as near as any */
    uint32_t fallback_weight;    /* members on the nearest of the remaining nodes */
    unsigned tier;               /* distance of the nearest members: see queue_affinity */
    unsigned fallback_tier;      /* distance of those in <fallback_weight>; 0: there are none */
    uint32_t silent_count;       /* the last ones of <local_count>: see silent_member.h */
    struct member_count all;     /* here and everywhere else */
    struct member_count at_node; /* on all shards of this node */
    /* Takes what no member in the plan can receive; only the home shard may read it. */
    struct intake *intake;
    unsigned intake_slot;
    uint64_t logged_as; /* member_log_group() of its first member; 0: it cannot be patched */
    uint64_t named_in;  /* the last batch that named it: see struct delivery_scratch */

    const struct key_rule *key_rule; /* see queue_key.h; NULL: the choice is random */
    uint32_t candidate_at;           /* into <candidates> */
    uint32_t candidate_count;
    uint32_t client_count; /* the candidates on all shards of this node */
};

/* A queue group member on this shard. */
struct plan_queue_member {
    struct subscription *sub;
    struct plan_name name;
};

/* The queue group members on one other shard or node. */
struct plan_remote {
    uint32_t at;     /* shard index, or index into <links> */
    uint32_t weight; /* members there */
    uint32_t silent; /* those of them that are known to be silent */
    bool is_link;
    /* Behind a leaf node or hub, of this node or of another one; <is_link> is set, too. */
    bool is_far;
    uint64_t origin; /* the cluster of leaf nodes that they belong to; 0: none */
};

/* Another node with interest, or a leaf node or hub. */
struct plan_link {
    uint64_t cid;
    /* Its plain subscriptions all belong to this cluster of leaf nodes (interest_origin()), which needs no messages of
     * its own. 0: others, too. */
    uint64_t origin;
    /* A leaf connection is listed once for each name that its account has for the subject. */
    struct plan_name name;
    uint8_t place;       /* TO_NODES, TO_LEAF_NODES or TO_HUBS: see source.h */
    bool is_natter_node; /* only set if it has members of a queue group */
};

struct plan {
    const struct account *account; /* NULL: the slot is empty */
    struct interest_stamp_at stamp_at;
    uint64_t stamp;
    uint32_t hash;
    uint32_t subject_len;
    uint32_t left_accounts_len;
    uint32_t subject_cap;
    char *subject; /* the subject, then the accounts that it has left */

    uint64_t audience;     /* all members of its groups: see output/block.h */
    uint64_t plain_shards; /* bit set of other shards with plain subscriptions */
    /* deliveries on all shards, if clients receive very many copies; otherwise 0 */
    uint32_t copies;
    uint16_t batch_max;    /* messages */
    uint16_t mixed_max;    /* the same for a batch with several subjects, if <is_general> */
    uint16_t batch_visits; /* to count for each batch (step.h); 0: it has few receivers */
    uint32_t group_count;
    uint32_t unbatched_count; /* further groups behind these: see plan_split_groups() */
    uint32_t queue_count;
    uint32_t link_count;
    /* these come first and have plain subscriptions; the others have only queue groups */
    uint32_t plain_link_count;
    uint32_t plain_node_count; /* the first of these are nodes, the rest leaf nodes and hubs */
    uint32_t link_places;      /* the places of all links together */
    uint32_t route_prefix_at;  /* into <text>: "HMSG account subject " */
    uint32_t route_prefix_len;
    bool is_empty;               /* no subscribers, here or on other nodes */
    bool has_too_many_wildcards; /* receivers may be missing: deliver_batch() counts the loss */
    /* A service import, a pending service reply, or a service of the node itself matches: see service_import.h. */
    bool crosses_accounts;
    /* Something besides the store may refuse a client's message, such as an import or a work queue. */
    bool is_decided_singly;
    bool
        bypasses_batch; /* <is_empty> or <is_decided_singly>: do not add a client's messages to the batch */
    bool is_js_blocked;      /* a leaf node or hub has interest, but see LEAF_JS_BLOCKED */
    bool delivers_singly;    /* to all receivers: see plan_note_client() for the usual reasons */
    bool has_many_texts;     /* see PLAN_BATCH_COPIES_MAX */
    bool has_ending;         /* a subscription on this shard ends soon */
    bool is_stored;          /* the node keeps the last value of the subject: see storable.h */
    bool is_only_retained;   /* it is stored only because the messages have the retain flag */
    bool may_wait;           /* messages may have to wait at a subscription: see waiting.h */
    bool is_special;         /* <is_stored> or <may_wait> */
    bool has_stream_imports; /* so it depends on the left accounts */
    uint8_t marks;           /* the MESSAGE_MARKS of its messages */
    bool is_reusable; /* the receivers are the same for all subjects that match the same patterns */
    bool is_general;  /* and these subjects can share a batch */
    bool has_filters; /* a subscription on this shard has one: see struct message_format */
    bool has_key_rules;             /* the account has some for one of its queue groups */
    bool is_patched;                /* since it was built */
    uint32_t patches_left;          /* calls of plan_patch() until it must be built again */
    uint64_t logged_count;          /* the changes in the account's member_log that it includes */
    const struct plan_donor *donor; /* that describes it; NULL: none */

    struct plan_group *groups;
    struct plan_queue *queues; /* see plan_find_queue() */
    struct plan_queue_member *queue_members;
    struct plan_remote *remotes;
    struct plan_link *links; /* each gets a message once */
    struct subscription **members;
    struct key_candidate *candidates;
    uint32_t candidate_cap, candidate_count;
    char *text;
    uint32_t group_cap, queue_cap, queue_member_cap, remote_cap, link_cap, member_cap, text_cap;
    uint32_t queue_member_count, remote_count, member_count, text_len;
    uint32_t subscriber_count; /* plain subscriptions of the account on all shards */
    uint32_t importer_count;   /* those of clients of other accounts */
    struct node_subscription *node_subscription; /* on this shard; it sets <crosses_accounts> */
    struct tenant_usage *tenant; /* of the subject, once tenant_counts.c has looked it up */
};

/* A subscription that matches the subject, while a plan is being built. For a subscription on another shard,
 * read only fields that cannot change while the account is locked. */
struct plan_match {
    struct subscription *sub;
    uint64_t cid;    /* of the link that it belongs to */
    uint64_t origin; /* the cluster of leaf nodes that it belongs to; 0: none */
    uint8_t place;   /* of that link: see struct plan_link; 0: a client */
    uint8_t shard;
    uint8_t tier;                 /* distance: see queue_affinity */
    bool headers;                 /* a client on this shard that accepts headers */
    bool is_silent;               /* a member of a queue group: see silent_member.h */
    bool hides_replies;           /* of a client on this shard */
    uint8_t protocol;             /* the port_kind of such a client if it has a format, or 0 */
    uint64_t variant;             /* of that format */
    const struct slow_rule *rule; /* of such a client */
    struct plan_name name;
};

/* Finds a reusable plan by its patterns. The entry is valid while plan->donor points back to it. */
struct plan_donor {
    struct plan *plan;
    struct interest_patterns
        patterns; /* valid while the plan is current, and has not been patched */
};

/* It begins as zeros, except for <own_shard>. */
struct plan_cache {
    struct plan *plans;    /* PLAN_CACHE_SLOTS of them; NULL until the first is needed */
    struct plan for_links; /* see plan_for_links() */
    /* for each pair of slots: 1 or 2 for the one that was used last; 0: neither has ever held a plan */
    uint8_t last_used[PLAN_CACHE_SLOTS / PLAN_CACHE_WAYS];
    /* for each pair: a part of the hashes of the last subjects that it has lacked */
    uint16_t missed[PLAN_CACHE_SLOTS / PLAN_CACHE_WAYS][PLAN_CACHE_WAYS];
    struct plan_donor donors[PLAN_CACHE_DONORS]; /* by the hash of their patterns */
    uint8_t unreusable;                          /* plans in a row: see UNREUSABLE_MAX */
    struct plan_match *matches;                  /* scratch for building */
    unsigned own_shard;
    uint64_t visits; /* for the last plan that was built: see step.h */
    uint32_t match_count;
    uint32_t match_cap;
    uint32_t serial; /* of the last build: marks the clients that it has seen */
    /* for plan_fits(): the patterns that match the subject of the plan that was found last */
    struct interest_patterns patterns;
    bool has_patterns; /* these are known */
    uint64_t built;    /* statistics */
    size_t bytes;      /* in the arrays of all plans */
};

void plan_cache_fini(struct plan_cache *cache);

/* Frees all plans. */
void plan_cache_clear(struct plan_cache *cache);

/* Returns the plan for <subject>, built anew if the interest has changed. NULL when out of memory. It is
 * valid until the next call, and until this shard's interest changes. It depends only on the account of <from>,
 * on MESSAGE_RETAINED, and on the left accounts, whose clients get nothing by stream imports (service_import.h). */
struct plan *plan_find(struct shard *shard, const struct source *from, struct bytes subject);

/* Returns a plan without receivers, for messages whose links another shard has chosen. It searches no interest and
 * takes no lock. Valid until the next call. NULL when out of memory. */
struct plan *plan_for_links(struct shard *shard, struct account *account, struct bytes subject);

/* Returns the queue group <name>, or NULL. Takes logarithmic time: another node may name thousands. */
struct plan_queue *plan_find_queue(const struct plan *plan, struct bytes name);

/* For plan_cache.c, in plan.c: builds the plan in the slot <p>, whose subject is set, while the account is locked; or
 * only appends the prefix of its messages to other nodes. Both return false when out of memory. */
bool plan_build(struct plan *p, struct shard *shard, struct account *account);
bool plan_append_route_prefix(struct plan *p);

/* In plan_cache.c: the memory in a plan's arrays, and freeing it. <kept> may be NULL. */
size_t plan_bytes(const struct plan *p);
void plan_free(struct plan *p);
void plan_free_all_except(struct plan_cache *cache, const struct plan *kept);

/* Whether <members> receivers such as <sub> get a template (output/outbox.h) rather than a finished text. Filling in a
 * template costs each of them a copy when its socket is written. So a group keeps its own text if it has 1/32 of the
 * shard's receivers. With fewer than four members that saves little, so it must be the majority. Only NATS clients get
 * templates. While the node has a large backlog, render_for_group() in fan_out.h gives one to all of them. */
bool plan_shares_template(const struct plan *p, const struct subscription *sub, uint32_t members);

/* For plan.c, at the end of a build: set <copies> from the first <plain_count> matches, set the audiences of the
 * groups, and then limit the batches. */
#define PLAN_COPIES_MIN 1000
void plan_note_copies(struct plan *p, const struct plan_cache *cache, uint32_t plain_count);
void plan_set_audiences(struct plan *p);
void plan_limit_batches(struct plan *p, const struct plan_cache *cache);

/* For plan_cache.c, after each attempt to build <p>: counts that work for the step. */
void plan_count_build(const struct plan *p, struct shard *shard);

/* For plan.c: whether the filter of a client's format accepts <subject>. Notes in <p> if it cannot decide. */
bool plan_filter(struct plan *p, const struct shard *shard, const struct subscription *sub,
                 struct bytes subject, uint64_t *steps);

/* Whether the plan is still up to date. */
bool plan_is_current(const struct plan *plan);

/* Whether <plan>, which plan_find() returned last, has the right receivers for messages to <subject>, too.
 * False also if that would take long to find out, or if the shard's batch has <mixed_max> messages. */
bool plan_fits(const struct plan *plan, struct shard *shard, struct account *account,
               struct bytes subject);

/* The number of receivers that a publisher may learn: each subscription on this node, each queue group, each link with
 * plain subscriptions, and one for all other accounts together. 0 only if nobody receives a client's message. */
static inline uint32_t plan_receiver_count(const struct plan *plan)
{
    return plan->subscriber_count + plan->queue_count + plan->plain_link_count +
           (plan->importer_count > 0 || plan->crosses_accounts);
}

static inline struct bytes plan_subject(const struct plan *plan)
{
    return bytes_of(plan->subject, plan->subject_len);
}

static inline struct bytes plan_left_accounts(const struct plan *plan)
{
    return bytes_of(plan->subject + plan->subject_len, plan->left_accounts_len);
}

static inline struct bytes plan_text(const struct plan *plan, uint32_t at, uint32_t len)
{
    return bytes_of(plan->text + at, len);
}

static inline struct bytes plan_subject_for(const struct plan *plan, struct plan_name name)
{
    return name.len == 0 ? plan_subject(plan) : plan_text(plan, name.end - name.len, name.len);
}

/* --- plan_patch.c. The account must be locked ------------------------------------------------- */

/* For plan.c, at the end of a build: prepares the plan for plan_patch(). */
void plan_allow_patches(struct plan *p, const struct plan_cache *cache);

/* Brings the plan up to date for one more message, and adds its work to cache->visits. False if the plan must be built
 * again. */
bool plan_patch(struct plan *p, struct plan_cache *cache);

/* --- plan_overlaps.c, for plan.c -------------------------------------------------------------- */

/* See rank() of struct message_format. 0: the match gets a copy of its own. */
uint32_t plan_rank(const struct plan_match *match);

/* Of a client's matches with a rank, leaves one for each name under which it knows the subject. Changes the order of
 * the matches, of which there must be at least one. */
void plan_leave_out_overlaps(struct plan_cache *cache);

/* Notes that a client of this shard receives messages by this plan. Returns true if it needs them one by one: it gets
 * several copies of each, which must arrive in order, or <sub> ends soon. */
bool plan_note_client(struct plan *p, const struct plan_cache *cache,
                      const struct subscription *sub);

/* Moves the plain subscriptions of such clients into *unbatched* groups, so that all others still get whole batches.
 * Returns false, and changes nothing, if there are too few others or memory runs out. */
#define PLAN_BATCHED_MEMBERS_MIN 16
bool plan_split_groups(struct plan *p, const struct plan_cache *cache);

#endif
