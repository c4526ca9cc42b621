/* Implements api/feature.h, which has the contracts. Modules cannot see the broker's structs, so most
 * functions here only copy fields into a view, or pass a call on.
 *
 * The last part lets a module talk to its counterpart on another node, on the home shard. It sends lines (MOD) and
 * messages (MMSG) over the route, and session/route_session.c passes them to the module with the same name there. */
#include "node/broker/api/feature.h"

#include "lib/base/minmax.h"
#include "node/broker/client/client.h"
#include "node/broker/client/subscriber.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/interest_sync.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/shard.h"

/* --- shards ----------------------------------------------------------------------------------- */

struct shard_view shard_view(struct shard *shard)
{
    const struct cluster *cluster = shard->index == SHARD_HOME ? shard->broker->cluster : NULL;
    bool is_joining = cluster != NULL && !cluster->admission.is_ready;

    return (struct shard_view){
        .options = shard->options,
        .system_account = !shard->broker->has_system ? NULL : &shard->broker->system,
        .loop = shard->loop,
        .server_id = shard->broker->server_id,
        .timers = &shard->timers,
        .now_ns = shard->now_ns,
        .used_shards = shard->broker->used_shards,
        .has_clients = shard->broker->connections > 0,
        .index = shard->index,
        .has_routes = shard->broker->has_routes,
        .is_memory_full = shard->memory.is_full,
        .misses_nodes = shard->now_ns < shard->broker->misses_nodes_until_ns,
        .is_lame_duck = shard->broker->is_lame_duck,
        .is_handing_over = shard->broker->is_handing_over,
        .is_leaving = broker_is_leaving(shard->broker),
        .is_joining = is_joining,
        .misses_sources = is_joining && shard->now_ns < cluster->admission.misses_sources_until_ns,
        .joining_since_ns = is_joining ? cluster->admission.wait_until_ns - ADMISSION_WAIT_NS : 0,
        .release_by_ns = shard->broker->release_by_ns,
        .random = &shard->random};
}

void *module_state(const struct shard *shard, unsigned slot)
{
    return shard->broker->states[slot];
}

uint64_t shard_wall_ns(const struct shard *shard)
{
    return broker_wall_ns(shard);
}

const struct lock_callbacks *module_lock_callbacks(const struct shard *shard)
{
    return shard->broker->lock.callbacks;
}

/* With this flag, turn_end() asks the modules whether they have work, and wakes the home shard if so. */
void shard_wake_home(struct shard *shard)
{
    shard->has_new_interest = true;
}

uint64_t shard_find_lagging(const struct shard *shard)
{
    uint64_t lagging = 0;

    for (unsigned to = 0; to < shard->shard_messages.count; to++) {
        if (to != shard->index && !shard_messages_are_handled(shard, to))
            lagging |= UINT64_C(1) << to;
    }
    return lagging;
}

bool shard_count_work(struct shard *shard, uint64_t visits)
{
    return step_is_over(shard, visits);
}

void shard_begin_step(struct shard *shard)
{
    step_end(shard);
    step_start(shard);
}

void shard_count_waiting_bytes(struct shard *shard, int64_t bytes)
{
    shard->waiting_bytes += (uint64_t)bytes;
}

/* --- accounts --------------------------------------------------------------------------------- */

struct account_view account_view(const struct account *constant)
{
    struct account *account = (struct account *)constant;

    return (struct account_view){
        .lock = &account->lock, .name = account->name, .states = account->states};
}

struct account *shard_find_account(const struct shard *shard, struct bytes name)
{
    return accounts_find(&shard->broker->accounts, name);
}

/* --- the node's own messages ------------------------------------------------------------------ */

bool node_subscribe(struct node_subscription *sub)
{
    if (!account_add_node_subscription(sub))
        return false;
    sub->shard->has_new_interest = true;
    return true;
}

void node_unsubscribe(struct node_subscription *sub)
{
    if (!sub->is_subscribed)
        return;
    account_remove_node_subscription(sub);
    sub->shard->has_new_interest = true;
}

/* --- clients ---------------------------------------------------------------------------------- */

struct client_view client_view(struct client *c)
{
    return (struct client_view){.shard = c->peer.shard,
                                .account = c->account,
                                .user = c->login.user,
                                .permissions = c->login.permissions,
                                .cid = c->peer.cid,
                                .ip = c->peer.ip,
                                .port = c->peer.port,
                                .is_closing = peer_is_closing(&c->peer),
                                .has_expired = c->login_stage == LOGIN_EXPIRED};
}

void **client_states(const struct client *c)
{
    return (void **)c->states;
}

void client_close(struct client *c, enum status why)
{
    peer_close(&c->peer, why);
}

unsigned client_shard_index(const struct client *c)
{
    return c->peer.shard->index;
}

/* --- links to other nodes --------------------------------------------------------------------- */

struct link *link_next(const struct shard *home, struct link *after)
{
    struct route *route = after == NULL ? cluster_first_node(home->broker->cluster)
                                        : cluster_next_node(route_of(&after->peer));

    return route == NULL ? NULL : &route->link;
}

struct link *shard_find_link(const struct shard *home, uint64_t cid)
{
    struct peer *p = shard_find(home, cid);

    return p != NULL && route_of(p) != NULL && cluster_has_node(route_of(p)) ? link_of(p) : NULL;
}

bool link_send_line(struct link *link, unsigned slot, const char *words, struct bytes rest)
{
    struct peer *p = &link->peer;

    if (!cluster_has_node(route_of(p)) || !route_is_natter(route_of(p)))
        return false;
    PEER_SEND(p, bytes_of_str("MOD "), bytes_of_str(modules[slot].name), bytes_of_str(" "),
              bytes_of_str(words), rest, bytes_of_str("\r\n"));
    return !peer_is_closing(p);
}

/* With more bytes queued for the link, link_send_message() asks the module to keep its message and try again later. */
#define LINK_BUSY_BYTES ((size_t)1 << 20)

enum status link_send_message(struct link *link, unsigned slot, struct account *account,
                              struct bytes words, const struct event *message)
{
    const struct bytes parts[] = {bytes_of_str("MMSG"), account_name(account), message->subject,
                                  bytes_of_str(modules[slot].name), words};
    size_t room = batch_tail_room(message);
    struct peer *p = &link->peer;
    struct route *route = route_of(p);
    struct event e = *message;
    struct outbox *outbox;
    struct buffer line;
    struct piece piece = {0};
    bool has_memory;
    char *text;

    /* Send pending interest first, since the response may come back at once. */
    interest_sync_changes(route->cluster);
    outbox = peer_is_closing(p) ? NULL : route_queue_outbox(&route->queue, p, account);
    if (outbox == NULL || outbox->pending > LINK_BUSY_BYTES ||
        outbox->pending > peer_max_pending(&link->peer) / 2)
        return STATUS_MORE;
    /* If this process was suspended, the other node may have closed the route meanwhile. The message would be lost, so
     * wait until the socket has been read. */
    if (keepalive_was_stopped(p->shard,
                              min_of(timers_next_due(&p->shard->timers), p->shard->now_ns),
                              p->shard->now_ns))
        return STATUS_MORE;
    if (!route_permissions_export(p->shard, account, e.subject))
        return STATUS_DENIED;
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
        room += parts[i].len + 1;
    piece.block = outbox_reserve(outbox, &p->shard->blocks, room);
    if (piece.block == NULL)
        return STATUS_OUT_OF_MEMORY;
    piece.data = text = piece.block->data + piece.block->used;
    line = buffer_over(text, room);
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
        BUFFER_FORMAT(&line, "% ", parts[i]);
    e.has_headers = true; /* always two sizes */
    piece.len = (uint32_t)(line.len + batch_write_tail(&e, text + line.len));
    piece.block->used += piece.len;
    has_memory =
        peer_append_messages(p, outbox, &(struct batch){.pieces = &piece, .piece_count = 1},
                             &(struct selection){.count = 1, .payload_bytes = e.payload.len});
    block_unref(piece.block);
    if (!has_memory)
        return STATUS_OUT_OF_MEMORY;
    route_queue_added(&route->queue, p, outbox, piece.len);
    peer_mark_dirty(p);
    return STATUS_OK;
}
