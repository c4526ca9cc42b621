#include "node/broker/cluster/route_queue.h"

#include "lib/base/list.h"
#include "lib/base/minmax.h"
#include "node/broker/account/accounts.h"
#include "node/broker/cluster/pending_interest.h"
#include "node/broker/shard/shard.h"

#include <assert.h>
#include <stdlib.h>

struct account_queue {
    struct account_queue *older;
    struct account_queue *newer;
    struct account_queue *next; /* of similar length */
    struct account_queue **back;
    const struct account *account;
    struct pending_interest interest; /* sent before the messages */
    struct outbox messages;
    size_t before_pong; /* bytes of its messages that must precede the next PONG */
    /* The bytes of interest that must precede those messages. SIZE_MAX: all interest. */
    size_t lines_before_pong;
    unsigned length; /* index into by_length */
};

/* --- queues by length ------------------------------------------------------------------------- */

/* Returns the size class of a queue: the logarithm of its bytes to base 2. */
static unsigned class_of(size_t bytes)
{
    unsigned length = bytes == 0 ? 0 : 63 - (unsigned)__builtin_clzll(bytes);

    return length < ROUTE_QUEUE_LENGTHS ? length : ROUTE_QUEUE_LENGTHS - 1;
}

static void add_by_length(struct route_queue *queue, struct account_queue *waiting)
{
    waiting->length = class_of(waiting->messages.pending);
    LIST_ADD(&queue->by_length[waiting->length], waiting);
    queue->lengths |= UINT64_C(1) << waiting->length;
}

static void remove_by_length(struct route_queue *queue, struct account_queue *waiting)
{
    LIST_REMOVE(waiting);
    if (queue->by_length[waiting->length] == NULL)
        queue->lengths &= ~(UINT64_C(1) << waiting->length);
}

static void update_length(struct route_queue *queue, struct account_queue *waiting)
{
    if (class_of(waiting->messages.pending) == waiting->length)
        return;
    remove_by_length(queue, waiting);
    add_by_length(queue, waiting);
}

/* Returns one of the longest queues: no other is twice as long. NULL: none has messages. */
static struct account_queue *longest_queue(const struct route_queue *queue)
{
    return queue->pending == 0 ? NULL
                               : queue->by_length[63 - (unsigned)__builtin_clzll(queue->lengths)];
}

/* --- adding ----------------------------------------------------------------------------------- */

static bool is_queue_of(const void *item, const void *account)
{
    return ((const struct account_queue *)item)->account == account;
}

static struct account_queue *begin_waiting(struct route_queue *queue, const struct account *account)
{
    struct account_queue *waiting = calloc(1, sizeof *waiting);

    if (waiting == NULL || !table_add(&queue->accounts, account->index, waiting)) {
        free(waiting);
        return NULL;
    }
    waiting->account = account;
    QUEUE_ADD(queue, waiting);
    add_by_length(queue, waiting);
    return waiting;
}

/* Whether output may go straight to the peer's outbox. */
static bool is_ready(const struct route_queue *queue, const struct peer *peer)
{
    return queue->oldest == NULL && peer->outbox.pending < LINK_READY_BYTES;
}

/* Returns the account's queue, or NULL. */
static struct account_queue *find_queue(const struct route_queue *queue,
                                        const struct account *account)
{
    return queue->oldest == NULL
               ? NULL
               : table_find(&queue->accounts, account->index, is_queue_of, account);
}

/* The same, but creates it if needed. NULL when out of memory. */
static struct account_queue *queue_for(struct route_queue *queue, const struct account *account)
{
    struct account_queue *waiting = find_queue(queue, account);

    return waiting != NULL ? waiting : begin_waiting(queue, account);
}

struct outbox *route_queue_outbox(struct route_queue *queue, struct peer *peer,
                                  const struct account *account)
{
    struct account_queue *waiting = is_ready(queue, peer) ? NULL : queue_for(queue, account);

    return waiting == NULL ? &peer->outbox : &waiting->messages;
}

size_t route_queue_pending(const struct route_queue *queue, const struct account *account)
{
    const struct account_queue *waiting = find_queue(queue, account);

    return waiting == nullptr ? 0 : waiting->messages.pending;
}

static struct account_queue *queue_of(struct outbox *messages)
{
    return (struct account_queue *)((char *)messages - offsetof(struct account_queue, messages));
}

void route_queue_added(struct route_queue *queue, const struct peer *peer, struct outbox *outbox,
                       size_t bytes)
{
    if (outbox == &peer->outbox || outbox->last == NULL)
        return;
    queue->pending += bytes;
    update_length(queue, queue_of(outbox));
}

bool route_queue_has_interest(const struct route_queue *queue, const struct account *account)
{
    const struct account_queue *waiting = find_queue(queue, account);

    return waiting != NULL && !pending_interest_is_empty(&waiting->interest);
}

/* --- interest --------------------------------------------------------------------------------- */

bool route_queue_takes_lines(const struct route_queue *queue, const struct peer *peer,
                             const struct account *account, size_t max)
{
    const struct account_queue *waiting;

    if (is_ready(queue, peer))
        return true;
    waiting = find_queue(queue, account);
    return queue->lines_pending < max && (waiting == NULL || waiting->interest.oldest == NULL);
}

bool route_queue_add_interest(struct route_queue *queue, struct peer *peer,
                              const struct account *account, struct bytes lines)
{
    struct shard *shard = peer->shard;
    struct account_queue *waiting;

    if (is_ready(queue, peer))
        return outbox_append_copy(&peer->outbox, &shard->slices, &shard->blocks, lines, true);
    waiting = queue_for(queue, account);
    if (waiting == NULL ||
        !outbox_append_copy(&waiting->interest.lines, &shard->slices, &shard->blocks, lines, true))
        return false;
    queue->lines_pending += lines.len;
    return true;
}

bool route_queue_note_interest(struct route_queue *queue, const struct account *account,
                               const struct interest_change *change)
{
    struct account_queue *waiting = queue_for(queue, account);

    return waiting != NULL && pending_interest_note(&waiting->interest, change);
}

/* Turns changes of one account into lines, until <bytes> wait. */
static bool write_interest(struct route_queue *queue, const struct peer *peer,
                           struct account_queue *waiting, size_t bytes)
{
    struct pending_interest *interest = &waiting->interest;
    size_t before = interest->lines.pending;
    bool is_written = pending_interest_write(interest, waiting->account, peer->shard, bytes);

    queue->lines_pending += interest->lines.pending - before;
    return is_written;
}

bool route_queue_write_interest(struct route_queue *queue, const struct peer *peer)
{
    for (struct account_queue *waiting = queue->oldest; waiting != NULL; waiting = waiting->newer) {
        if (!write_interest(queue, peer, waiting, SIZE_MAX))
            return false;
    }
    return true;
}

/* --- removing --------------------------------------------------------------------------------- */

/* Moves the oldest messages of one account: at least <bytes>, if there are as many. */
static void take_messages(struct route_queue *queue, struct account_queue *waiting,
                          struct outbox *to, size_t bytes)
{
    size_t moved = outbox_move(to, &waiting->messages, bytes);
    size_t before_pong = moved < waiting->before_pong ? moved : waiting->before_pong;

    queue->pending -= moved;
    queue->before_pong -= before_pong;
    waiting->before_pong -= before_pong;
    update_length(queue, waiting);
}

static void end_waiting(struct route_queue *queue, struct account_queue *waiting)
{
    remove_by_length(queue, waiting);
    table_remove(&queue->accounts, waiting->account->index, waiting);
    free(waiting);
}

bool route_queue_make_room(struct route_queue *queue, const struct peer *peer,
                           const struct outbox *outbox, size_t bytes, size_t max,
                           struct outbox *dropped)
{
    size_t sending = peer->outbox.pending;
    size_t room = min_of(ROUTE_SHARE_BYTES, max / 8);

    if (sending + room < max)
        room = max - sending;
    while (queue->pending + bytes > room) {
        struct account_queue *longest = longest_queue(queue);

        if (longest == NULL || class_of(outbox->pending + bytes) >= longest->length)
            return false;
        take_messages(queue, longest, dropped, queue->pending + bytes - room);
    }
    return true;
}

void route_queue_take_all(struct route_queue *queue, struct outbox *dropped)
{
    for (struct account_queue *waiting = queue->oldest; waiting != NULL; waiting = waiting->newer)
        take_messages(queue, waiting, dropped, SIZE_MAX);
}

/* --- PONG ------------------------------------------------------------------------------------- */

/* The next PONG has to follow all messages that wait now. */
static void mark_messages(struct route_queue *queue)
{
    for (struct account_queue *waiting = queue->oldest; waiting != NULL; waiting = waiting->newer) {
        const struct pending_interest *interest = &waiting->interest;

        waiting->before_pong = waiting->messages.pending;
        waiting->lines_before_pong = interest->oldest != NULL ? SIZE_MAX : interest->lines.pending;
    }
    queue->before_pong = queue->pending;
}

void route_queue_answer_pings(struct route_queue *queue, struct peer *peer)
{
    while (queue->pongs > 0 && queue->before_pong == 0) {
        uint32_t count = queue->pongs;

        queue->pongs = queue->pongs_behind;
        queue->pongs_behind = 0;
        if (queue->pongs > 0)
            mark_messages(queue);
        for (; count > 0 && !peer_is_closing(peer); count--)
            peer_send(peer, bytes_of_str("PONG\r\n"));
    }
}

void route_queue_ping(struct route_queue *queue, struct peer *peer)
{
    if (queue->pongs > 0) {
        queue->pongs_behind++;
        return;
    }
    queue->pongs = 1;
    mark_messages(queue);
    route_queue_answer_pings(queue, peer);
}

/* Sends the next interest and messages of one account. Interest that came after a PING does not delay the PONG. False
 * when out of memory. */
static bool move_quantum(struct route_queue *queue, struct peer *peer,
                         struct account_queue *waiting)
{
    bool has_limit = waiting->before_pong > 0 && waiting->lines_before_pong != SIZE_MAX;
    size_t lines_max = has_limit ? waiting->lines_before_pong : SIZE_MAX;
    size_t messages_max = has_limit ? waiting->before_pong : SIZE_MAX;
    size_t moved;

    if (!write_interest(queue, peer, waiting, ROUTE_QUANTUM_BYTES))
        return false;
    moved = outbox_move(&peer->outbox, &waiting->interest.lines,
                        min_of(lines_max, ROUTE_QUANTUM_BYTES));
    queue->lines_pending -= moved;
    if (has_limit)
        waiting->lines_before_pong -= min_of(moved, lines_max);
    if (moved < ROUTE_QUANTUM_BYTES)
        take_messages(queue, waiting, &peer->outbox,
                      min_of(messages_max, ROUTE_QUANTUM_BYTES - moved));
    return true;
}

uint64_t route_queue_hurry_interest(struct route_queue *queue, struct peer *peer)
{
    size_t end = peer->outbox.pending + ROUTE_HURRIED_BYTES;
    uint64_t left = 0;

    for (struct account_queue *waiting = queue->oldest; waiting != NULL; waiting = waiting->newer) {
        size_t moved = 0;

        if (!write_interest(queue, peer, waiting, ROUTE_QUANTUM_BYTES)) {
            peer_close(peer, STATUS_OUT_OF_MEMORY);
            return 0;
        }
        if (peer->outbox.pending < end)
            moved = outbox_move(&peer->outbox, &waiting->interest.lines, ROUTE_QUANTUM_BYTES);
        queue->lines_pending -= moved;
        if (waiting->lines_before_pong != SIZE_MAX)
            waiting->lines_before_pong -= min_of(moved, waiting->lines_before_pong);
        if (!pending_interest_is_empty(&waiting->interest))
            left |= route_queue_account_bit(waiting->account);
    }
    return left;
}

void route_queue_refill(struct route_queue *queue, struct peer *peer, enum refill how)
{
    bool has_memory = true;

    if (how == REFILL_LAST) {
        for (struct account_queue *waiting = queue->oldest; waiting != NULL;
             waiting = waiting->newer)
            pending_interest_clear(&waiting->interest, peer->shard);
        queue->lines_pending = 0;
    }
    while (has_memory && queue->oldest != NULL &&
           (how != REFILL_SOME || peer->outbox.pending < LINK_READY_BYTES)) {
        struct account_queue *waiting = queue->oldest;

        has_memory = move_quantum(queue, peer, waiting);
        QUEUE_REMOVE(queue, waiting);
        if (waiting->messages.pending > 0 || !pending_interest_is_empty(&waiting->interest))
            QUEUE_ADD(queue, waiting);
        else
            end_waiting(queue, waiting);
    }
    if (queue->oldest == NULL)
        table_fini(&queue->accounts);
    if (!has_memory)
        peer_close(peer, STATUS_OUT_OF_MEMORY);
}

void route_queue_check(const struct route_queue *queue)
{
    size_t pending = 0;
    size_t lines_pending = 0;
    size_t before_pong = 0;

    for (const struct account_queue *w = queue->oldest; w != NULL; w = w->newer) {
        outbox_check(&w->messages);
        pending_interest_check(&w->interest);
        assert(*w->back == w && w->length == class_of(w->messages.pending));
        assert(w->before_pong <= w->messages.pending);
        pending += w->messages.pending;
        lines_pending += w->interest.lines.pending;
        before_pong += w->before_pong;
    }
    for (unsigned i = 0; i < ROUTE_QUEUE_LENGTHS; i++)
        assert((queue->by_length[i] != NULL) == (queue->lengths >> i & 1));
    assert(lines_pending == queue->lines_pending);
    assert(pending == queue->pending && before_pong == queue->before_pong);
    assert(queue->before_pong == 0 || queue->pongs > 0);
}
