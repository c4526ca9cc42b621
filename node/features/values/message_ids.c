/* message_ids: remembers the ids of recent stored messages, so that a publisher can retry without doubling one.
 * store.h declares the functions.
 *
 * An id is an entry without a payload, which has the stamp of its message but outlives it. So the limits, expiry and
 * transfers of entries apply to ids, too. Each node reads the id from the message's header, so an id crosses a route by
 * itself only in a transfer.
 *
 * Only the node where a message enters the cluster ignores a duplicate. If two nodes have both accepted an id, each
 * node stores both messages, because their sequences would otherwise have holes. */
#include "node/features/values/store.h"

#include <endian.h>
#include <sodium.h>
#include <stdlib.h>

/* The hash is cryptographic, so an end user cannot find an id that has the digest of somebody else's. */
uint64_t message_id_digest(const struct event *message, uint64_t end_user)
{
    struct bytes id =
        headers_read(bytes_of(message->payload.data, message->header_len), MESSAGE_ID_HEADER);
    uint64_t owner = htole64(end_user);
    crypto_generichash_state state;
    uint64_t digest[2];

    if (id.len == 0)
        return 0;
    crypto_generichash_init(&state, nullptr, 0, sizeof digest);
    crypto_generichash_update(&state, (const unsigned char *)&owner, sizeof owner);
    crypto_generichash_update(&state, (const unsigned char *)id.data, id.len);
    crypto_generichash_final(&state, (unsigned char *)digest, sizeof digest);
    return le64toh(digest[0]) % STAMP_NS_MAX + 1;
}

struct id_key {
    const struct subject *subject;
    uint64_t digest;
};

static uint32_t hash_id(const struct subject *s, uint64_t digest)
{
    return bytes_hash_number(digest ^ (uintptr_t)s);
}

static bool is_same_id(const void *item, const void *key)
{
    const struct entry *e = item;
    const struct id_key *id = key;

    return e->subject == id->subject && e->id_digest == id->digest;
}

struct entry *message_id_lookup(const struct store *store, const struct subject *s, uint64_t digest)
{
    return table_find(&store->ids, hash_id(s, digest), is_same_id, &(struct id_key){s, digest});
}

void message_id_forget(struct store *store, const struct entry *e)
{
    table_remove(&store->ids, hash_id(e->subject, e->id_digest), e);
}

/* Maintenance removes an id only some time after it has expired. */
const struct entry *message_id_find(const struct store *store, const struct subject *s,
                                    uint64_t digest)
{
    const struct entry *e =
        s == nullptr || digest == 0 ? nullptr : message_id_lookup(store, s, digest);

    return e != nullptr && entry_age_ns(e, store->now_ns) < MESSAGE_ID_NS ? e : nullptr;
}

void message_id_add(struct store *store, const struct addition *a)
{
    struct subject *s = store->pinned;
    struct entry *e = message_id_lookup(store, s, a->id_digest);

    if (a->age_ns >= MESSAGE_ID_NS || (e != nullptr && e->time_ns >= a->stamp.time_ns))
        return;
    if (e != nullptr)
        entry_remove(store, e);
    e = malloc(sizeof *e);
    if (e == nullptr || !table_add(&store->ids, hash_id(s, a->id_digest), e)) {
        free(e);
        s->rule->lacks_ids_until_ns = store->now_ns + MESSAGE_ID_NS;
        return;
    }
    /* Without a history, the ids of one busy subject would push their end user's other values out of its share. */
    *e = (struct entry){.subject = s,
                        .time_ns = a->stamp.time_ns,
                        .id_digest = a->id_digest,
                        .created_ns = store->now_ns - a->age_ns,
                        .end_user = s->rule->history_max > 0 ? a->stamp.end_user : 0,
                        .sequence_id = a->stamp.sequence_id,
                        .is_id = true};
    entry_add(store, e, false);
}

/* One end user or tenant must not make the retries of the others fail, so a share has its own time. */
void message_id_evict(struct store *store, struct entry *e, bool is_for_share)
{
    struct rule *rule = e->subject->rule;
    struct share *share = is_for_share ? (struct share *)share_find(&rule->shares, e->end_user)
                                       : (struct share *)e->subject->tenant_share;
    uint64_t *until_ns = share != nullptr ? &share->lacks_ids_until_ns : &rule->lacks_ids_until_ns;
    uint64_t age_ns = min_of(entry_age_ns(e, store->now_ns), MESSAGE_ID_NS);

    *until_ns = max_of(*until_ns, store->now_ns + MESSAGE_ID_NS - age_ns);
    entry_remove(store, e);
}

bool message_ids_are_complete(const struct store *store, const struct subject *s, uint64_t end_user,
                              uint64_t age_ns)
{
    const struct rule *rule = s->rule;
    const struct share *share = (const struct share *)share_find(&rule->shares, end_user);
    uint64_t until_ns =
        max_of(rule->lacks_ids_until_ns, share == nullptr ? 0 : share->lacks_ids_until_ns);

    if (s->tenant_share != nullptr)
        until_ns = max_of(until_ns, s->tenant_share->messages.lacks_ids_until_ns);
    return max_of(until_ns, store->now_ns) + age_ns < store->now_ns + MESSAGE_ID_NS;
}
