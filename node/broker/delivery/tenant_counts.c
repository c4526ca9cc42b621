#include "node/broker/delivery/tenant_counts.h"

#include "node/broker/account/tenant_table.h"

/* The state that all messages of a batch share. */
struct counting {
    struct account *account;
    const struct tenant_rules *rules;
    enum tenant_source source;
    bool is_published_here;
};

/* False if there is nothing to count: the message is a dry run, or a reload has just removed the option. */
static inline bool begin_counting(const struct delivery *d, struct counting *c)
{
    const struct peer *from = d->source.peer;

    c->account = d->source.account;
    c->rules = c->account->tenant_rules;
    c->is_published_here = from != nullptr && (d->current.rule.plain & TO_NODES) != 0;
    c->source = from != nullptr && from->type == PEER_CLIENT && !from->is_end_user
                    ? TENANT_OF_BACKEND
                    : TENANT_OF_ANYBODY;
    return c->rules != nullptr && !tracing_is_only(d->shard);
}

[[gnu::always_inline]] static inline struct tenant_usage *usage_of(const struct counting *c,
                                                                   struct bytes subject)
{
    return tenant_table_get(c->account, tenant_rules_name(c->rules, subject), c->source);
}

/* The plan remembers the record of its subject. Not the overflow, because a backend may still add the name. */
[[gnu::always_inline]] static inline struct tenant_usage *usage_of_plan(struct plan *p,
                                                                        const struct counting *c)
{
    struct tenant_usage *usage = p->tenant;

    if (usage == nullptr) {
        usage = usage_of(c, plan_subject(p));
        p->tenant = usage == c->account->tenants->overflow ? nullptr : usage;
    }
    return usage;
}

static inline void count_published(struct tenant_usage *usage, uint64_t count, uint64_t bytes)
{
    tenant_usage_add(usage, TENANT_MSGS, count);
    tenant_usage_add(usage, TENANT_BYTES, bytes);
}

/* Each plain subscription has got all messages of a mixed batch. */
[[gnu::noinline]] static void count_mixed_batch(struct delivery *d, struct counting c,
                                                uint64_t deliveries)
{
    const struct message *end = d->batch.messages + d->batch.count;
    struct bytes of_plan = plan_subject(d->current.plan);
    struct tenant_usage **next = d->scratch.tenants;
    struct tenant_usage *usage = nullptr;
    struct bytes previous = bytes_of("", SIZE_MAX); /* no subject has this length */
    size_t telling_at = 0;

    deliveries /= d->batch.count;
    for (const struct message *m = d->batch.messages; m < end; m++) {
        struct bytes subject = message_subject(m, of_plan);

        /* A run of messages to one subject needs one lookup. The last byte of the name tells most others apart. */
        if (subject.len != previous.len || subject.data[telling_at] != previous.data[telling_at] ||
            !tenant_texts_equal(subject.data, previous.data, subject.len)) {
            struct bytes name = tenant_rules_name(c.rules, subject);

            usage = tenant_table_get(c.account, name, c.source);
            telling_at = name.len == 0 ? 0 : (size_t)(name.data - subject.data) + name.len - 1;
            previous = subject;
        }
        *next++ = usage;
        if (c.is_published_here)
            count_published(usage, 1, m->size);
        tenant_usage_add(usage, TENANT_DELIVERIES, deliveries);
    }
}

/* The deliveries are read from the shard's statistics, so the loop over the subscribers needs no further work. */
uint32_t tenant_counts_deliver(struct shard *shard,
                               uint32_t (*deliver)(struct shard *shard, const struct plan *p))
{
    struct delivery *d = shard->delivery;
    struct plan *p = d->current.plan;
    uint64_t deliveries = shard->stats.out_msgs;
    bool is_mixed = d->batch.subject_max > 0;
    struct counting c;
    bool is_counted = begin_counting(d, &c);
    uint32_t reached = 0;

    /* Before the store, which removes the messages that it does not accept. A stored batch has only one subject. */
    if (is_counted && c.is_published_here && !is_mixed)
        count_published(usage_of_plan(p, &c), d->batch.count, d->batch.payload_bytes);
    if ((d->current.rule.plain & TO_HERE) != 0)
        reached = deliver(shard, p);
    deliveries = shard->stats.out_msgs - deliveries;
    if (is_counted && is_mixed)
        count_mixed_batch(d, c, deliveries);
    else if (is_counted && deliveries > 0)
        tenant_usage_add(usage_of_plan(p, &c), TENANT_DELIVERIES, deliveries);
    return reached;
}

void tenant_counts_note_chain(struct delivery *d, const struct selection *chain)
{
    struct counting c;

    if (d->batch.subject_max == 0) {
        if (begin_counting(d, &c))
            tenant_usage_add(usage_of_plan(d->current.plan, &c), TENANT_DELIVERIES, chain->count);
        return;
    }
    for (uint32_t i = 0, at = chain->at; i < chain->count; i++) {
        if (d->scratch.tenants[at] != nullptr) /* a reload may just have added the option */
            tenant_usage_add(d->scratch.tenants[at], TENANT_DELIVERIES, 1);
        at = chain->next == nullptr ? at + 1 : chain->next[at];
    }
}

void tenant_counts_note_unreceived(struct delivery *d, const struct event *message)
{
    struct counting c;

    if (!begin_counting(d, &c) || !c.is_published_here)
        return;
    count_published(d->current.subject_len == 0 ? usage_of_plan(d->current.plan, &c)
                                                : usage_of(&c, message->subject),
                    1, message->payload.len);
}
