#include "node/features/values/guest.h"

#include "node/features/values/reader.h"

#include <stdlib.h>

struct guest *guest_get(struct client *client)
{
    struct guest *guest = guest_of(client);

    if (guest == NULL && (guest = calloc(1, sizeof *guest)) != NULL) {
        guest->client = client;
        client_states(client)[values_slot] = guest;
    }
    return guest;
}

struct member *guest_join(struct client *client, struct store *store)
{
    struct guest *guest = guest_get(client);
    struct member *m;

    if (guest == NULL)
        return NULL;
    for (m = guest->members; m != NULL; m = m->other) {
        if (m->store == store)
            return m;
    }
    m = malloc(sizeof *m);
    if (m != NULL) {
        *m = (struct member){.other = guest->members, .store = store, .guest = guest};
        guest->members = m;
        account_ref(store->account);
    }
    return m;
}

void guest_free(struct client *client)
{
    struct shard *shard = client_view(client).shard;
    struct guest *guest = guest_of(client);

    guest_forget(client, NULL);
    for (struct member *m = guest->members, *other; m != NULL; m = other) {
        other = m->other;
        store_write(m->store, shard);
        presence_leave(m->store, &m->holder, VALUE_CLIENT_GONE);
        store_write_end(m->store, shard);
        account_unref(m->store->account);
        free(m);
    }
    if (guest->back != NULL)
        LIST_REMOVE(guest);
    table_fini(&guest->replays);
    free(guest);
    client_states(client)[values_slot] = NULL;
}

void guest_forget(struct client *client, const struct subscription *sub)
{
    replay_forget(guest_of(client), sub);
    readers_forget(guest_of(client), sub);
}

void guest_moved(struct client *client)
{
    struct values *node = module_state(client_view(client).shard, values_slot);
    unsigned index = client_shard_index(client);
    struct guest *guest = guest_of(client);

    readers_follow_client(guest);
    if (guest->back != NULL) {
        LIST_REMOVE(guest);
        LIST_ADD(&node->waiters[index], guest);
    }
}

size_t guest_bytes(const struct client *client)
{
    const struct guest *guest = guest_of(client);
    size_t readers = table_count(&guest->readers) + (guest->reader != NULL);
    size_t bytes = sizeof *guest + guest->replay_bytes +
                   readers * (sizeof(struct reader) + sizeof(struct cursor));

    for (const struct member *m = guest->members; m != NULL; m = m->other)
        bytes += sizeof *m;
    return bytes;
}

void guest_send(struct subscription *sub, struct outgoing to, const struct entry *e,
                uint64_t now_ns, struct headers_field added)
{
    char age[BYTES_U64_MAX];
    const struct headers_field fields[] = {
        {LAST_VALUE_AGE_HEADER,
         bytes_of(age, bytes_put_u64(age, entry_age_ns(e, now_ns) / CLOCK_NS_A_MS))},
        added,
        {NULL, {0}}};

    to.headers = bytes_of(e->payload, e->header_len);
    to.payload = entry_body(e);
    subscription_send_stored(sub, to, fields);
}

/* Last values come before kept messages. */
uint64_t guest_refill(struct client *client)
{
    struct guest *guest = guest_of(client);
    uint64_t wait_ns = NEVER;

    if (guest->oldest != NULL || guest->busy.oldest != NULL) {
        struct client_view view = client_view(client);
        struct account *payer = shard_set_payer(view.shard, view.account);

        reader_announce_values(guest->reader);
        replay_refill(guest);
        wait_ns = readers_refill(guest);
        wait_ns = guest->oldest != NULL ? 0 : wait_ns;
        shard_set_payer(view.shard, payer);
    }
    if (guest->reader == NULL && table_count(&guest->readers) == 0 && guest->oldest == NULL &&
        guest->members == NULL)
        guest_free(client);
    return wait_ns;
}
