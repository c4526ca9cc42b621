#include "node/features/values/store_client.h"

#include "node/config/permissions.h"
#include "node/features/values/confirm.h"
#include "node/features/values/reader.h"

#include <stdlib.h>

struct store_client *store_client_get(struct client *client)
{
    struct store_client *sc = store_client_of(client);

    if (sc == NULL && (sc = calloc(1, sizeof *sc)) != NULL) {
        sc->client = client;
        client_states(client)[values_slot] = sc;
    }
    return sc;
}

struct publisher *store_client_get_publisher(struct client *client, struct store *store)
{
    struct store_client *sc = store_client_get(client);
    struct publisher *pub;

    if (sc == NULL)
        return NULL;
    for (pub = sc->publishers; pub != NULL; pub = pub->sibling) {
        if (pub->store == store)
            return pub;
    }
    pub = malloc(sizeof *pub);
    if (pub != NULL) {
        *pub = (struct publisher){.sibling = sc->publishers, .store = store, .owner = sc};
        sc->publishers = pub;
    }
    return pub;
}

void store_client_free(struct client *client)
{
    struct shard *shard = client_view(client).shard;
    struct store_client *sc = store_client_of(client);

    store_client_forget(client, NULL);
    for (struct publisher *pub = sc->publishers, *next; pub != NULL; pub = next) {
        next = pub->sibling;
        /* The values stay for their grace time, so a client that reconnects can hold them again. */
        store_write(pub->store, shard);
        presence_leave(pub->store, &pub->holder, VALUE_CLIENT_GONE);
        store_write_end(pub->store, shard);
        free(pub);
    }
    if (sc->back != NULL)
        LIST_REMOVE(sc);
    table_fini(&sc->replays);
    free(sc);
    client_states(client)[values_slot] = NULL;
}

void store_client_forget(struct client *client, const struct subscription *sub)
{
    replay_forget(store_client_of(client), sub);
    readers_forget(store_client_of(client), sub);
    count_forget(store_client_of(client), sub);
}

void store_client_end_sid(struct client *client, struct bytes sid)
{
    reader_end_sid(client, sid);
    count_end_sid(store_client_of(client), sid);
}

void store_client_moved(struct client *client)
{
    readers_follow_client(store_client_of(client));
    confirm_follow_client(store_client_of(client));
}

size_t store_client_bytes(const struct client *client)
{
    const struct store_client *sc = store_client_of(client);
    size_t bytes = sizeof *sc + sc->replay_bytes;

    for (const struct reader *r = sc->reader_queue.oldest; r != NULL; r = r->newer) {
        bytes += r->last_id == NULL ? 0 : strlen(r->last_id);
        bytes += version_vector_bytes(&r->position);
    }
    for (const struct publisher *pub = sc->publishers; pub != NULL; pub = pub->sibling)
        bytes += sizeof *pub;
    return bytes;
}

void store_client_send_entry(struct subscription *sub, struct outgoing to, const struct entry *e,
                             uint64_t now_ns, struct headers_field added)
{
    char age[BYTES_U64_MAX];
    const struct headers_field fields[] = {
        {LAST_VALUE_AGE_HEADER,
         bytes_of(age, bytes_put_u64(age, entry_age_ns(e, now_ns) / CLOCK_NS_PER_MS))},
        added,
        {NULL, {0}}};

    to.headers = bytes_of(e->payload, e->header_len);
    to.payload = entry_body(e);
    subscription_send_stored(sub, to, fields);
}

bool store_client_may_subscribe(struct client *client, struct bytes pattern)
{
    const struct permissions *p = client_view(client).permissions;

    return p == NULL || permissions_may_subscribe(p, pattern, bytes_of("", 0)) != SUBSCRIBE_DENIED;
}

enum status store_client_check_request(struct client *client, struct bytes pattern)
{
    const struct store_client *sc = store_client_of(client);

    if (pattern.len > session_view(client).control_line_max || !bytes_is_word(pattern) ||
        subject_check_subscription(pattern) != STATUS_OK)
        return STATUS_BAD_SUBJECT;
    if (!store_client_may_subscribe(client, pattern))
        return STATUS_DENIED;
    return sc != NULL && sc->request_count == STORE_REQUESTS_MAX ? STATUS_TOO_MANY_SUBSCRIPTIONS
                                                                 : STATUS_OK;
}

struct bytes store_client_refusal_headers(enum status refusal)
{
    if (refusal == STATUS_BAD_SUBJECT)
        return bytes_of_str(STATUS_LINE("400 Expected A Subject As Payload"));
    return bytes_of_str(refusal == STATUS_DENIED ? STATUS_LINE("403 Permissions Violation")
                                                 : STATUS_LINE("429 Too Many Requests"));
}

void store_client_refuse_request(struct subscription *inbox, struct bytes reply,
                                 enum status refusal)
{
    subscription_deliver(
        inbox,
        &(struct outgoing){.subject = reply, .headers = store_client_refusal_headers(refusal)});
}

uint64_t store_client_refill(struct client *client)
{
    struct store_client *sc = store_client_of(client);
    uint64_t wait_ns = NEVER;

    if (sc->replay_queue.oldest != NULL || sc->reader_queue.oldest != NULL) {
        /* The protocol promises this order: "reset", last values, history. */
        reader_announce_values(sc->reader);
        replay_refill(sc);
        wait_ns = readers_refill(sc);
        wait_ns = sc->replay_queue.oldest != NULL ? 0 : wait_ns;
    }
    if (sc->counts != nullptr)
        wait_ns = min_of(wait_ns, count_refill(sc));
    if (sc->counts == nullptr && sc->reader == NULL && table_count(&sc->readers) == 0 &&
        sc->replay_queue.oldest == NULL && sc->publishers == NULL)
        store_client_free(client);
    return wait_ns;
}
