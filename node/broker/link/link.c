#include "node/broker/link/link.h"

#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "lib/nats/version.h"
#include "node/broker/account/accounts.h"
#include "node/broker/login/login.h"
#include "node/broker/output/outbox_reader.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/lost.h"
#include "node/broker/shard/shard.h"

/* --- beginning and end ------------------------------------------------------------------------ */

bool link_init(struct link *link, const struct peer_setup *setup, bool is_dialled)
{
    if (!peer_init(&link->peer, setup))
        return false;
    setup->shard->now_ns = setup->now_ns;
    link->is_dialled = is_dialled;
    link->sent_payload_max = SIZE_MAX;
    link_set_limits(link, 0);
    keepalive_start(&link->peer, setup->now_ns);
    return true;
}

static void leave_list(struct link *link)
{
    if (link->back != NULL)
        LIST_REMOVE(link);
    link->back = NULL;
}

void link_fini(struct link *link)
{
    leave_list(link);
    peer_fini(&link->peer);
}

void link_limit_unauthenticated(struct link *link, struct link **others)
{
    struct peer *peers[LINK_UNAUTHENTICATED_MAX];
    size_t count = 0;

    if (link->is_dialled)
        return;
    for (struct link *l = *others; l != NULL && count < LINK_UNAUTHENTICATED_MAX; l = l->next) {
        bool awaits_check = (l->peer.waits & WAIT_LOGIN) != 0;

        if (!peer_is_closing(&l->peer) && !awaits_check)
            peers[count++] = &l->peer;
    }
    if (count == LINK_UNAUTHENTICATED_MAX)
        peer_close(peer_choose_excess(peers, count), STATUS_TOO_MANY_CONNECTIONS);
    LIST_ADD(others, link);
}

void link_register(struct link *link, struct account *account, const struct interest_source *source)
{
    leave_list(link);
    link->is_registered = true;
    link->account = account;
    link->source = *source;
    if (account != NULL)
        account_make_local(account);
}

bool link_check_protocol(struct link *link, int64_t natter_proto)
{
    link->has_other_protocol = version_is_mismatch(natter_proto);
    if (link->has_other_protocol)
        log_ratelimited(LOG_WARN, "link.protocol_mismatch", "ip=%s port=%u protocol=%d own=%d",
                        link->peer.ip, link->peer.port, (int)natter_proto, NATTER_PROTOCOL);
    return natter_proto == NATTER_PROTOCOL;
}

uint64_t link_ping(struct link *link)
{
    keepalive_ping(&link->peer);
    return link->pongs + link->peer.pongs_due;
}

bool link_is_unauthenticated(const struct peer *p)
{
    const struct link *link = (const struct link *)p;

    return !link->is_dialled && !link->is_registered;
}

bool link_has_interest(const struct peer *p)
{
    return ((const struct link *)p)->is_registered;
}

struct account *link_account(const struct peer *p)
{
    return ((const struct link *)p)->account;
}

/* --- limits ----------------------------------------------------------------------------------- */

/* Limits are small until the other side is authenticated, because incomplete operations are kept in memory. */
void link_set_limits(struct link *link, uint32_t payload_max)
{
    bool is_trusted = link->is_dialled || link->has_connected;

    link->peer.limits = (struct parser_limits){
        .control_line_max = is_trusted ? LINK_LINE_MAX : LINK_UNAUTHENTICATED_BYTES_MAX,
        .payload_max = link->is_registered ? payload_max : LINK_UNAUTHENTICATED_BYTES_MAX,
        .headers_allowed = true};
    if (link->peer.type == PEER_LEAF)
        link->peer.limits.connect_line_max = login_connect_line_max(link->peer.shard->options);
}

/* Returns the memory for pending messages from which links without a fixed limit drop messages. */
static size_t shared_bytes_max(const struct shard *shard)
{
    return shard->memory.limit_bytes == 0 ? LINK_MESSAGES_BYTES_MAX : shard->memory.limit_bytes / 2;
}

/* A leaf node that logs in as an end user gets no more memory than a client. */
static bool has_fixed_limit(const struct peer *p)
{
    return peer_fixed_max_pending(p) != 0 || p->is_end_user;
}

static size_t highest_messages_max(const struct peer *p)
{
    return has_fixed_limit(p) ? peer_max_pending(p) : shared_bytes_max(p->shard);
}

constexpr size_t LINK_BACKLOG_BYTES_MIN = 1 << 20;

/* Returns half of what the base memory leaves for messages, but enough for a link that keeps up. */
static size_t affordable_bytes(const struct shard_memory *memory)
{
    uint64_t room = memory->limit_bytes - min_of(memory->limit_bytes, memory->base_bytes);

    return memory->limit_bytes == 0 ? SIZE_MAX : max_of(room / 2, LINK_BACKLOG_BYTES_MIN);
}

size_t link_messages_max(const struct link *link, size_t pending)
{
    const struct peer *p = &link->peer;
    const struct shard_memory *memory = &p->shard->memory;
    size_t max = highest_messages_max(p);
    size_t growth_end = affordable_bytes(memory);

    if (memory->is_under_pressure || (!has_fixed_limit(p) && memory->message_bytes >= max))
        growth_end = min_of(growth_end, pace_behind_bytes(p));
    return min_of(max, max_of(growth_end, pending));
}

size_t link_pending_max(const struct peer *p)
{
    const struct link *link = (const struct link *)p;

    if (link_is_unauthenticated(p))
        return LINK_UNAUTHENTICATED_PENDING_MAX;
    return highest_messages_max(p) + LINK_PROTOCOL_PENDING_MAX + link->interest_bytes;
}

bool link_has_room(struct link *link, size_t bytes)
{
    size_t pending = link->peer.outbox.pending;
    size_t max = link_messages_max(link, pending);

    if (pending == 0)
        link->interest_bytes = 0;
    return pending + bytes <= max + link->interest_bytes ||
           (bytes > max && pending < LINK_READY_BYTES);
}

/* --- the store -------------------------------------------------------------------------------- */

void link_tell_store(struct link *link, enum link_event event)
{
    if (!link->store.is_known ||
        (event == LINK_OPENED ? link->store.is_open || peer_is_closing(&link->peer)
                              : !link->store.is_open))
        return;
    link->store.is_open = event != LINK_CLOSED;
    store_callbacks->on_link(link, event);
}

size_t link_chunk_bytes(const struct link *link)
{
    return min_of(peer_max_pending(&link->peer) / 4 + 1, LINK_READY_BYTES / 2);
}

void link_offer_room(struct link *link, bool others_wait)
{
    struct link_store *store = &link->store;
    size_t pending = link->peer.outbox.pending;

    if (!store->wants_room || pending >= LINK_READY_BYTES)
        return;
    store->has_had_room = pending < link_chunk_bytes(link) || (others_wait && !store->has_had_room);
    store->wants_room = !store->has_had_room;
    if (store->has_had_room)
        link_tell_store(link, LINK_HAS_ROOM);
}

/* --- operations that are too large ------------------------------------------------------------ */

void link_count_oversized(struct link *link, enum status why, bool is_message,
                          struct account *account)
{
    struct peer *p = &link->peer;

    link->dropped++;
    if (is_message) {
        lost_count_one(p, LOSS_TOO_LARGE, account, bytes_of("", 0));
    } else {
        log_ratelimited(LOG_WARN, "peer.oversized",
                        "kind=%s peer=\"%s\" ip=%s port=%u reason=\"%s\"", p->kind->name,
                        p->kind->name_of(p), p->ip, p->port, status_reason(why));
    }
}

bool link_begin_skipping(struct link *link, struct bytes in)
{
    struct bytes name = bytes_after(in, in.len > 0 ? 1 : 0); /* without R, H or L */
    bool has_payload = outbox_reader_has_payload(in);

    if (!has_payload && !bytes_start_with(name, bytes_of_str("S+ ")) &&
        !bytes_start_with(name, bytes_of_str("S- ")))
        return false;
    link->skipped = (struct skipped_operation){.is_in_line = true, .has_payload = has_payload};
    return true;
}

/* Skips the rest of the line, or what has arrived of it. The payload's size is its last number. */
static bool skip_long_line(struct skipped_operation *skipped, struct bytes *in)
{
    const char *end = in->len == 0 ? NULL : memchr(in->data, '\n', in->len);
    size_t len = end == NULL ? in->len : (size_t)(end - in->data) + 1;

    skipped->bytes = outbox_reader_last_number(skipped->bytes, bytes_of(in->data, len));
    *in = bytes_after(*in, len);
    skipped->is_in_line = end == NULL;
    if (skipped->is_in_line)
        return true;
    skipped->bytes = skipped->has_payload ? skipped->bytes + 2 : 0; /* and CR LF */
    return skipped->bytes <= LINK_SKIPPED_BYTES_MAX;
}

bool link_skip(struct link *link, struct bytes *in)
{
    struct skipped_operation *skipped = &link->skipped;
    size_t len;

    if (skipped->is_in_line && !skip_long_line(skipped, in))
        return false;
    if (skipped->is_in_line)
        return true;
    len = skipped->bytes < in->len ? skipped->bytes : in->len;
    skipped->bytes -= len;
    *in = bytes_after(*in, len);
    return true;
}
