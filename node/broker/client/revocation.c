#include "node/broker/client/revocation.h"

#include "lib/base/list.h"
#include "lib/base/log.h"
#include "node/auth/tokens.h"
#include "node/broker/api/store.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"

static uint32_t bucket_of(struct bytes subject)
{
    return bytes_hash(subject) % REVOCATION_BUCKETS;
}

void revocation_forget(struct client *c)
{
    if (c->back != NULL)
        LIST_REMOVE(c);
    c->back = NULL;
}

void revocation_follow(struct client *c)
{
    struct bytes subject = tokens_revocation_subject(c->login.user);

    revocation_forget(c);
    if (subject.len > 0)
        LIST_ADD(&c->peer.shard->revocable[bucket_of(subject)], c);
}

/* --- closing clients: see api/store.h --------------------------------------------------------- */

void revocation_mark(struct shard *shard, struct bytes subject)
{
    struct broker *broker = shard->broker;
    uint32_t bucket = bucket_of(subject);

    for (uint64_t left = atomic_load(&broker->used_shards); left != 0; left &= left - 1) {
        atomic_fetch_or(&broker->revoked_buckets[__builtin_ctzll(left)][bucket / 64],
                        UINT64_C(1) << bucket % 64);
    }
}

/* A closed client stays in its bucket until it is freed. */
static void close_revoked(struct client *first)
{
    for (struct client *c = first; c != NULL; c = c->next) {
        struct peer *p = &c->peer;

        if (peer_is_closing(p) || !login_is_revoked(p->shard, c->login.user))
            continue;
        log_ratelimited(LOG_INFO, "client.revoked", "cid=%llu ip=%s account=\"%s\" user=\"%s\"",
                        (unsigned long long)p->cid, p->ip, c->account->name, c->login.user->name);
        atomic_fetch_add(&p->shard->broker->revoked_clients, 1);
        (void)client_expired(p); /* only backends get more time */
        peer_close(p, STATUS_AUTH_EXPIRED);
    }
}

void revocation_apply(struct shard *shard)
{
    _Atomic uint64_t *marks = shard->broker->revoked_buckets[shard->index];

    for (unsigned word = 0; word < REVOCATION_BUCKETS / 64; word++) {
        uint64_t left = atomic_load(&marks[word]) == 0 ? 0 : atomic_exchange(&marks[word], 0);

        for (; left != 0; left &= left - 1)
            close_revoked(shard->revocable[64 * word + (unsigned)__builtin_ctzll(left)]);
    }
}
