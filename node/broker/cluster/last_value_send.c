#include "node/broker/cluster/last_value_send.h"

#include "lib/base/list.h"
#include "node/broker/account/last_values.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/route_permissions.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"

#include <stddef.h>
#include <stdlib.h>

#define STEP_VISITS 2048

/* "LVAL", four numbers, separators and line ends. */
#define VALUE_OVERHEAD (16 + 4 * BYTES_U64_MAX)

/* The other node's values of one author. */
struct listed_author {
    uint64_t author; /* first; 0: this node */
    uint64_t digest;
    bool is_left_out; /* unwanted, or the same here */
};

struct value_transfer {
    struct value_transfer *older;
    struct value_transfer *newer;
    struct account *account;
    struct last_value_cursor *cursor; /* NULL until <fence> has ended */
    uint64_t fence;                   /* 0: not begun yet */
    uint64_t base_ns;
    bool is_own_only;
    uint32_t listed_count;
    struct listed_author listed[]; /* sorted */
};

void last_value_send_line(struct route *route, struct bytes account, const char *text)
{
    peer_send(&route->peer, bytes_of_str("LVSYNC "));
    peer_send(&route->peer, account);
    peer_send(&route->peer, bytes_of_str(" "));
    peer_send(&route->peer, bytes_of_str(text));
    peer_send(&route->peer, bytes_of_str("\r\n"));
}

static void on_step(struct deadline *deadline, uint64_t now_ns)
{
    struct cluster *cluster =
        (struct cluster *)((char *)deadline - offsetof(struct cluster, last_value_send.step));

    (void)now_ns;
    for (struct route *r = cluster->routes; r != NULL; r = r->next) {
        if (r->value_transfers.count == 0 || r->peer.is_closing)
            continue;
        last_value_send_refill(r);
        if (r->peer.outbox.pending > 0)
            peer_mark_dirty(&r->peer);
    }
}

/* If the timer cannot be set, the next write continues the transfers: a PING at the latest. */
void last_value_send_continue(struct cluster *cluster)
{
    struct deadline *step = &cluster->last_value_send.step;

    step->act = on_step;
    timers_set(&cluster->home->timers, &step->timer, cluster->home->now_ns + 1);
}

/* --- fences ----------------------------------------------------------------------------------- */

/* Ends the current fence if all shards have answered, and begins those that are still wanted. */
static void advance_fences(struct cluster *cluster)
{
    struct last_value_send *send = &cluster->last_value_send;
    struct shard *home = cluster->home;
    uint64_t used_shards = atomic_load(&home->broker->used_shards);

    while (send->answers_due == 0) {
        send->fences_ended = send->fences_begun;
        send->ended_number = send->begun_number;
        last_value_send_continue(cluster);
        if (send->fences_begun == send->fences_wanted)
            return;
        send->fences_begun++;
        send->begun_number = last_values_number(&home->broker->global);
        for (unsigned to = 0; to < home->shard_messages.count; to++) {
            if (to != home->index && (used_shards >> to & 1) != 0)
                send->answers_due +=
                    shard_messages_send_fence(home, to, &(struct client_ref){.shard = home->index});
        }
    }
}

void last_value_send_fence_answered(struct cluster *cluster)
{
    if (cluster->last_value_send.answers_due == 0)
        return;
    cluster->last_value_send.answers_due--;
    advance_fences(cluster);
}

/* --- beginning and end ------------------------------------------------------------------------ */

static int compare_authors(const void *left, const void *right)
{
    uint64_t a = *(const uint64_t *)left;
    uint64_t b = *(const uint64_t *)right;

    return a < b ? -1 : a > b;
}

static bool read_digests(struct value_transfer *transfer, struct bytes digests, uint64_t own)
{
    struct bytes word;

    while (bytes_take_word(&digests, &word)) {
        struct listed_author *listed = &transfer->listed[transfer->listed_count++];

        if (!bytes_to_u64(bytes_take_until(&word, ':'), UINT64_MAX, &listed->author))
            return false;
        listed->is_left_out = word.len == 0;
        if (!listed->is_left_out && !bytes_to_u64(word, UINT64_MAX, &listed->digest))
            return false;
        if (listed->author == own)
            listed->author = 0;
    }
    qsort(transfer->listed, transfer->listed_count, sizeof *transfer->listed, compare_authors);
    return true;
}

enum status last_value_send_begin(struct route *route, const struct value_request *request)
{
    struct last_value_send *send = &route->cluster->last_value_send;
    struct value_transfer *transfer;
    struct bytes word;
    size_t count = 0;

    for (transfer = route->value_transfers.oldest; transfer != NULL; transfer = transfer->newer) {
        if (transfer->account == request->account)
            return STATUS_PROTOCOL_ORDER;
    }
    for (struct bytes rest = request->digests; bytes_take_word(&rest, &word);)
        count++;
    if (count > LAST_VALUE_LISTED_MAX)
        return STATUS_BAD_ARGUMENTS;
    transfer = calloc(1, sizeof *transfer + count * sizeof *transfer->listed);
    if (transfer == NULL)
        return STATUS_OUT_OF_MEMORY;
    if (!read_digests(transfer, request->digests, send->author)) {
        free(transfer);
        return STATUS_BAD_ARGUMENTS;
    }
    transfer->account = request->account;
    transfer->base_ns = request->base_ns;
    transfer->is_own_only = request->is_own_only;
    QUEUE_ADD(&route->value_transfers, transfer);
    route->value_transfers.count++;
    last_value_send_continue(route->cluster);
    return STATUS_OK;
}

static void free_transfer(struct route *route, struct value_transfer *transfer)
{
    QUEUE_REMOVE(&route->value_transfers, transfer);
    route->value_transfers.count--;
    if (transfer->cursor != NULL)
        last_values_close(transfer->cursor);
    free(transfer);
}

static void end_transfer(struct route *route, struct value_transfer *transfer)
{
    last_value_send_line(route, account_name(transfer->account), "END");
    free_transfer(route, transfer);
}

void last_value_send_route_fini(struct route *route)
{
    for (struct value_transfer *t = route->value_transfers.oldest, *next; t != NULL; t = next) {
        next = t->newer;
        free_transfer(route, t);
    }
}

static bool is_wanted(const struct value_transfer *transfer, uint64_t author)
{
    const struct listed_author *listed;

    if (transfer->is_own_only && author != 0)
        return false;
    listed =
        bsearch(&author, transfer->listed, transfer->listed_count, sizeof *listed, compare_authors);
    return listed == NULL || !listed->is_left_out;
}

/* Leaves out the authors whose digests are the same here. False if no others are left. */
static bool compare_digests(struct value_transfer *transfer)
{
    struct last_value_author here;
    uint32_t left_out = 0;

    for (uint32_t i = 0; i < transfer->listed_count; i++) {
        struct listed_author *listed = &transfer->listed[i];

        if (!last_values_find_author(transfer->account, listed->author, &here))
            continue;
        listed->is_left_out |= listed->digest == here.digest;
        left_out += listed->is_left_out;
    }
    if (transfer->is_own_only)
        return is_wanted(transfer, 0) && last_values_find_author(transfer->account, 0, &here);
    return left_out < last_values_list_authors(transfer->account, NULL, 0);
}

/* --- values ----------------------------------------------------------------------------------- */

struct step {
    struct route *route;
    const struct value_transfer *transfer;
    size_t pending_max; /* of the outbox */
    bool has_failed;
};

static char *put_word(char *at, struct bytes word)
{
    memcpy(at, word.data, word.len);
    at[word.len] = ' ';
    return at + word.len + 1;
}

static char *put_number(char *at, uint64_t number)
{
    at += bytes_put_u64(at, number);
    *at = ' ';
    return at + 1;
}

/* Writes "LVAL account subject [+]author age header-size size" and the payload. Returns their length. */
static size_t render_value(const struct step *step, const struct last_value *value, char *out)
{
    const struct route *route = step->route;
    int64_t age_ns = (int64_t)step->transfer->base_ns - value->time_ns;
    char *at = put_word(out, bytes_of_str("LVAL"));

    at = put_word(at, account_name(step->transfer->account));
    at = put_word(at, value->subject);
    if (last_value_sync_is_current(route->cluster, step->transfer->account, value))
        *at++ = '+';
    at =
        put_number(at, value->author != 0 ? value->author : route->cluster->last_value_send.author);
    if (age_ns < 0)
        *at++ = '-';
    at = put_number(at, (uint64_t)(age_ns < 0 ? -age_ns : age_ns));
    at = put_number(at, value->header_len);
    at += bytes_put_u64(at, value->payload.len);
    *at++ = '\r';
    *at++ = '\n';
    if (value->payload.len > 0)
        memcpy(at, value->payload.data, value->payload.len);
    at += value->payload.len;
    *at++ = '\r';
    *at++ = '\n';
    return (size_t)(at - out);
}

/* Runs under the lock of the store, so it must not close the route. */
static bool append_value(void *arg, const struct last_value *value)
{
    struct step *step = arg;
    const struct account *account = step->transfer->account;
    struct peer *p = &step->route->peer;
    struct writer *writer = &p->shard->writer;
    char *out;
    size_t len;

    if (!is_wanted(step->transfer, value->author) ||
        !route_permissions_export(p->shard, account, value->subject))
        return true;
    out = writer_reserve(writer, VALUE_OVERHEAD + account->name_len + value->subject.len +
                                     value->payload.len);
    len = out == NULL ? 0 : render_value(step, value, out);
    step->has_failed =
        out == NULL || !outbox_append(&p->outbox, &p->shard->slices, writer->block, out, len);
    if (step->has_failed)
        return false;
    writer_commit(writer, len);
    return p->outbox.pending < step->pending_max;
}

/* Returns false if the transfer has to wait. Otherwise it may have been freed. */
static bool take_step(struct route *route, struct value_transfer *transfer, size_t bytes)
{
    struct last_value_send *send = &route->cluster->last_value_send;
    struct peer *p = &route->peer;
    struct step step = {
        .route = route, .transfer = transfer, .pending_max = p->outbox.pending + bytes};
    uint32_t visits = STEP_VISITS;
    bool is_done;

    if (transfer->cursor == NULL && !transfer->is_own_only &&
        !last_value_sync_may_answer(route, transfer->account, transfer->base_ns))
        return false;
    /* The fence decides which messages belong to the answer. So it must follow those that were still on their way
     * from other servers. */
    if (transfer->fence == 0) {
        transfer->fence = send->fences_wanted = send->fences_begun + 2;
        advance_fences(route->cluster);
    }
    if (send->fences_ended < transfer->fence)
        return false;
    if (transfer->cursor == NULL && !compare_digests(transfer)) {
        end_transfer(route, transfer);
        return true;
    }
    if (transfer->cursor == NULL) {
        transfer->cursor = last_values_open_all(transfer->account, send->ended_number);
        route_queue_set_mark(&route->queue, transfer->account);
    }
    if (transfer->cursor == NULL) {
        peer_close(p, STATUS_OUT_OF_MEMORY);
        return true;
    }
    if (route_queue_has_mark(&route->queue, transfer->account))
        return false;
    is_done = last_values_read(transfer->cursor, p->shard->now_ns, &visits, append_value, &step);
    if (step.has_failed)
        peer_close(p, STATUS_OUT_OF_MEMORY);
    else if (is_done)
        end_transfer(route, transfer);
    return true;
}

/* Values leave room for messages in cluster.max_pending. On a route that is always full, they get every other turn. */
void last_value_send_refill(struct route *route)
{
    struct value_transfers *transfers = &route->value_transfers;
    struct peer *p = &route->peer;
    size_t quarter = (size_t)p->shard->options->cluster_max_pending / 4 + 1;
    size_t bytes = quarter < ROUTE_QUANTUM_BYTES ? quarter : ROUTE_QUANTUM_BYTES;

    if (transfers->count == 0 || p->outbox.pending >= LINK_READY_BYTES)
        return;
    if (p->outbox.pending >= bytes && (route->queue.pending == 0 || transfers->has_had_turn)) {
        transfers->has_had_turn = false;
        return;
    }
    transfers->has_had_turn = true;
    for (uint32_t left = transfers->count; left > 0; left--) {
        struct value_transfer *transfer = transfers->oldest;

        QUEUE_REMOVE(transfers, transfer);
        QUEUE_ADD(transfers, transfer);
        if (!take_step(route, transfer, bytes))
            continue;
        if (p->outbox.pending == 0)
            last_value_send_continue(route->cluster);
        return;
    }
}
