#include "node/broker/delivery/queue_key.h"

#include "lib/base/array.h"
#include "lib/base/rendezvous.h"
#include "lib/nats/headers.h"
#include "lib/nats/subject.h"
#include "node/broker/client/client.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/queue_reroute.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/shard/broker.h"
#include "node/config/key_rules.h"

#define HASHES_PER_VISIT 32 /* see step.h */
#define SILENT_FACTOR 1e-30 /* puts a score below all others */

/* A later rank gets messages only if no earlier one can. */
enum { RANK_CLIENTS, RANK_LEAF_NODES, RANK_HUBS, RANKS };

/* --- building a plan -------------------------------------------------------------------------- */

void queue_key_ignore_affinity(const struct plan *p, struct plan_cache *cache,
                               const struct key_rules *rules)
{
    for (uint32_t i = 0; i < cache->match_count; i++) {
        struct plan_match *match = &cache->matches[i];

        if (match->tier != 0 && match->tier != PLAN_LEAF_TIER &&
            key_rules_find(rules, plan_subject(p), subscription_queue(match->sub)) != NULL)
            match->tier = 0;
    }
}

static bool is_remote_of(const struct plan *p, const struct plan_remote *remote,
                         const struct plan_match *match)
{
    if (!remote->is_link)
        return match->place == 0 && remote->at == match->shard;
    return p->links[remote->at].cid == match->cid && remote->origin == match->origin;
}

static struct key_candidate candidate_of(const struct plan_match *match, unsigned own_shard)
{
    const struct subscription *sub = match->sub;
    struct key_candidate c = {
        .cid = sub->peer->cid, .place = match->place, .weight = 1, .is_silent = match->is_silent};

    if (match->place == 0) {
        c.id = bytes_digest(subscription_sid(sub), rendezvous_mix(c.cid)) | 1;
        c.place = match->shard == own_shard ? TO_HERE : TO_SHARDS;
        return c;
    }
    c.id = link_of(sub->peer)->id;
    c.weight = match->place == TO_NODES ? subscription_weight(sub) : subscription_members(sub);
    if (match->tier == PLAN_LEAF_TIER)
        c.rank = match->place == TO_HUBS ? RANK_HUBS : RANK_LEAF_NODES;
    return c;
}

/* A server has a subscription for each pattern and origin. Gives each of them the weight of all. */
static void add_up_weights(struct key_candidate *all, uint32_t count)
{
    for (uint32_t from = RANKS, to; from < count; from = to) {
        uint32_t sum = 0;

        for (to = from; to < count && all[to].id == all[from].id && all[to].rank == all[from].rank;)
            sum += all[to++].weight;
        while (from < to)
            all[from++].weight = sum;
    }
}

/* Adds the candidates of <q>, whose <count> matches have the same order as its members and its remotes. */
static bool add_group(struct plan *p, const struct shard *shard, struct plan_queue *q,
                      const struct plan_match *matches, uint32_t count)
{
    uint64_t own_id = bytes_digest(bytes_of_str(shard->broker->server_id), 0);
    struct key_candidate *all;
    uint32_t local = 0;
    uint32_t remote = 0;

    if (!array_grow(&p->candidates, &p->candidate_cap, (size_t)p->candidate_count + RANKS + count,
                    sizeof *p->candidates))
        return false;
    q->candidate_at = p->candidate_count;
    all = p->candidates + q->candidate_at;
    for (unsigned rank = 0; rank < RANKS; rank++)
        all[q->candidate_count++] = (struct key_candidate){.id = own_id, .rank = (uint8_t)rank};
    for (uint32_t i = 0; i < count; i++) {
        struct key_candidate c = candidate_of(&matches[i], shard->index);
        uint32_t at = remote;

        if (matches[i].sub->peer->type == PEER_INTERNAL)
            continue; /* a work queue is no member */
        if (c.place != TO_HERE) {
            while (at < q->remote_count &&
                   !is_remote_of(p, &p->remotes[q->remote_at + at], &matches[i]))
                at++;
            if (at == q->remote_count)
                break; /* the plan counts no more members */
            remote = at;
        }
        c.member = c.place == TO_HERE ? local++ : q->local_count + remote;
        all[q->candidate_count++] = c;
        q->client_count += matches[i].place == 0;
    }
    add_up_weights(all, q->candidate_count);
    p->candidate_count += q->candidate_count;
    return true;
}

/* Counts this node's members as other nodes do, which do not know whether they may receive the subject. */
static bool add_own_weight(struct interest_entry *entry, void *arg)
{
    const struct plan *p = arg;
    const struct subscription *sub = subscription_of(entry);
    const struct plan_queue *q = plan_find_queue(p, subscription_queue(sub));
    const struct leaf *leaf = leaf_of(sub->peer);

    if (q == NULL || q->key_rule == NULL)
        return true;
    if (sub->peer->type == PEER_CLIENT)
        p->candidates[q->candidate_at + RANK_CLIENTS].weight++;
    else if (leaf != NULL && !leaf->is_hub && !leaf->link.is_gone)
        p->candidates[q->candidate_at + RANK_LEAF_NODES].weight += subscription_members(sub);
    return true;
}

bool queue_key_add_candidates(struct plan *p, struct shard *shard, struct account *account,
                              const struct key_rules *rules)
{
    const struct plan_cache *cache = &shard->delivery->plans;
    uint32_t batch_max;

    for (uint32_t from = 0, to; from < cache->match_count; from = to) {
        struct bytes name = subscription_queue(cache->matches[from].sub);
        struct plan_queue *q = plan_find_queue(p, name);

        for (to = from + 1; to < cache->match_count &&
                            bytes_equal(subscription_queue(cache->matches[to].sub), name);)
            to++;
        if (q == NULL || key_rules_find(rules, bytes_of_str(">"), name) == NULL)
            continue;
        p->has_key_rules = true; /* even if only other subjects have a rule */
        q->key_rule = key_rules_find(rules, plan_subject(p), name);
        if (q->key_rule != NULL && !add_group(p, shard, q, cache->matches + from, to - from))
            return false;
    }
    if (p->candidate_count == 0)
        return true;
    if (account->has_cluster)
        interest_match(&account->interest, plan_subject(p), add_own_weight, p, NULL);
    batch_max = 1 + PLAN_BATCH_WORK_MAX / p->candidate_count;
    if (batch_max < p->batch_max)
        p->batch_max = (uint16_t)batch_max;
    return true;
}

bool queue_key_rules_fit(const struct plan *p, struct bytes subject)
{
    const struct key_rules *rules = atomic_load(&p->account->key_rules);

    for (const struct plan_queue *q = p->queues; q < p->queues + p->queue_count; q++) {
        if (key_rules_find(rules, subject, plan_text(p, q->name_at, q->name_len)) != q->key_rule)
            return false;
    }
    return true;
}

/* --- choosing --------------------------------------------------------------------------------- */

bool queue_key_of(const struct plan *p, const struct plan_queue *q, const struct message *m,
                  uint64_t *key)
{
    const struct key_rule *rule = q->key_rule;
    struct bytes text =
        rule->header.len > 0 ? headers_value(message_headers(m), rule->header) : rule->group;
    struct bytes rest = message_subject(m, plan_subject(p));

    for (uint32_t i = 0; i < rule->token; i++) {
        if (!subject_next_token(&rest, &text))
            return false;
    }
    *key = bytes_digest(text, 0);
    return text.len > 0;
}

/* Scores are positive, and comparable among the nodes of one rank, and among the other candidates of one rank.
 * Clients need one only with single_active. */
static double score_of(const struct plan_queue *q, const struct key_candidate *c, uint64_t key)
{
    bool is_client = (c->place & (TO_HERE | TO_SHARDS)) != 0;

    if (q->key_rule->is_single_active)
        return (c->is_silent ? SILENT_FACTOR : 1) *
               (is_client ? 1 / (double)c->cid : rendezvous_weighted_score(key, c->id, 1));
    return rendezvous_weighted_score(key, c->id, c->weight);
}

static bool may_receive(const struct delivery *d, const struct plan_queue *q,
                        const struct key_candidate *c)
{
    const struct plan *p = d->current.plan;
    const struct plan_remote *remote;

    if (c->place == TO_HERE)
        return delivery_may_reach(d, p->queue_members[q->local_at + c->member].sub);
    remote = &p->remotes[q->remote_at + c->member - q->local_count];
    return !remote->is_far || ((c->place == TO_NODES || queue_reroute_may_cross(d)) &&
                               !delivery_would_return(d, c->place, c->cid, remote->origin,
                                                      p->links[remote->at].name.len > 0));
}

/* A candidate with the highest score so far. */
struct best {
    const struct key_candidate *candidate;
    double score;
};

/* Finds the best of the clients at this node, which are the first candidates from <c> on. Returns the one after them.
 *
 * The loop runs for each member and each message. Clients have equal weights, and no other node needs their scores. The
 * key and the odd id are hashes already, so their product is score enough. */
static const struct key_candidate *find_best_client(const struct delivery *d,
                                                    const struct plan_queue *q,
                                                    const struct key_candidate *c, uint64_t key,
                                                    struct best *best)
{
    const struct key_candidate *end = c + q->client_count;
    uint64_t highest = 0;

    for (; c < end; c++) {
        uint64_t score = key * c->id;

        if (score >= highest && (c->place & d->current.rule.members) != 0 && may_receive(d, q, c)) {
            highest = score;
            *best = (struct best){.candidate = c, .score = HUGE_VAL};
        }
    }
    return end;
}

/* Returns the candidate for <key> among those that can receive the batch, or NULL. For each rank it finds the best
 * other node, and the best receiver at this node. The other node wins if it beats the score of this node as a whole. */
static const struct key_candidate *find_best(struct shard *shard, const struct plan_queue *q,
                                             uint64_t key)
{
    const struct delivery *d = shard->delivery;
    const struct key_candidate *all = d->current.plan->candidates + q->candidate_at;
    const struct key_candidate *c = all + RANKS;
    struct best here[RANKS] = {0}, node[RANKS] = {0};

    step_count(shard, q->candidate_count / HASHES_PER_VISIT);
    if (!q->key_rule->is_single_active)
        c = find_best_client(d, q, c, key, &here[RANK_CLIENTS]);
    for (; c < all + q->candidate_count; c++) {
        struct best *best = c->place == TO_NODES ? &node[c->rank] : &here[c->rank];
        double score = (c->place & d->current.rule.members) == 0 ? 0 : score_of(q, c, key);

        if (score > best->score && may_receive(d, q, c))
            *best = (struct best){.candidate = c, .score = score};
    }
    for (unsigned rank = 0; rank < RANKS; rank++) {
        struct key_candidate own = all[rank];

        own.is_silent = here[rank].candidate != NULL && here[rank].candidate->is_silent;
        if (node[rank].candidate != NULL &&
            (here[rank].candidate == NULL || node[rank].score > score_of(q, &own, key)))
            return node[rank].candidate;
        if (here[rank].candidate != NULL)
            return here[rank].candidate;
    }
    return NULL;
}

void queue_key_choose(struct shard *shard, const struct plan_queue *q, uint32_t *chosen)
{
    const struct delivery *d = shard->delivery;
    const struct key_candidate *best = NULL;
    uint64_t last_key = 0;

    for (uint32_t i = 0; i < d->batch.count; i++) {
        uint64_t key = last_key;

        if ((best == NULL || q->key_rule->header.len > 0 || d->batch.subject_max > 0) &&
            !queue_key_of(d->current.plan, q, &d->batch.messages[i], &key))
            continue;
        if (best == NULL || key != last_key)
            best = find_best(shard, q, key);
        if (best != NULL)
            chosen[i] = best->member;
        last_key = key;
    }
}

uint64_t queue_key_place(const struct plan *p, const struct plan_queue *q, uint64_t key,
                         uint64_t node)
{
    for (uint32_t i = 0; i < q->candidate_count; i++) {
        const struct key_candidate *c = &p->candidates[q->candidate_at + i];

        if (c->id == node && c->weight > 0) {
            double score = score_of(q, c, key);
            /* Positive doubles have the same order as their bits. The result sorts by rank, then by falling score. */
            uint64_t bits;

            memcpy(&bits, &score, sizeof bits);
            return (uint64_t)c->rank << 62 | (INT64_MAX - bits) >> 1;
        }
    }
    return QUEUE_KEY_NO_PLACE;
}
