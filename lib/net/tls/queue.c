#include "lib/net/tls/queue.h"

#include "lib/base/list.h"

#include <assert.h>

static void do_nothing(struct ev_loop *loop, ev_idle *watcher, int events)
{
    (void)loop;
    (void)watcher;
    (void)events;
}

void tls_queue_init(struct tls_queue *queue, struct ev_loop *loop)
{
    *queue = (struct tls_queue){.loop = loop};
    ev_idle_init(&queue->sleepless, do_nothing);
}

static bool is_empty(const struct tls_queue *queue)
{
    return queue->begun.oldest == NULL && queue->waiting.oldest == NULL &&
           queue->late.oldest == NULL;
}

void tls_queue_fini(struct tls_queue *queue)
{
    assert(is_empty(queue));
    ev_idle_stop(queue->loop, &queue->sleepless);
}

static void enter(struct tls_entries *entries, struct tls_entry *entry)
{
    QUEUE_ADD(entries, entry);
    entry->in = entries;
}

void tls_queue_add(struct tls_queue *queue, struct tls_entry *entry, uint64_t now_ns)
{
    assert(!tls_queue_has(entry));
    entry->since_ns = now_ns;
    enter(entry->has_begun ? &queue->begun : &queue->waiting, entry);
}

void tls_queue_leave(struct tls_entry *entry)
{
    if (!tls_queue_has(entry))
        return;
    QUEUE_REMOVE(entry->in, entry);
    entry->in = NULL;
}

static void move_late_entries(struct tls_queue *queue, uint64_t now_ns)
{
    struct tls_entry *entry;

    while ((entry = queue->waiting.oldest) != NULL &&
           now_ns >= entry->since_ns + TLS_QUEUE_PATIENCE_NS) {
        tls_queue_leave(entry);
        enter(&queue->late, entry);
    }
}

struct tls_entry *tls_queue_take(struct tls_queue *queue, uint64_t now_ns)
{
    struct tls_entry *entry;

    move_late_entries(queue, now_ns);
    entry = queue->begun.oldest != NULL     ? queue->begun.oldest
            : queue->waiting.oldest != NULL ? queue->waiting.oldest
                                            : queue->late.newest;
    if (entry == NULL)
        return NULL;
    tls_queue_leave(entry);
    entry->has_begun = true;
    return entry;
}

void tls_queue_turn(struct tls_queue *queue, void (*step)(struct tls_entry *entry))
{
    uint64_t now_ns = is_empty(queue) ? 0 : clock_now_ns();
    uint64_t end_ns = now_ns + TLS_QUEUE_NS_PER_TURN;
    struct tls_entry *entry;

    while (now_ns < end_ns && (entry = tls_queue_take(queue, now_ns)) != NULL) {
        step(entry);
        now_ns = clock_now_ns();
    }
    if (is_empty(queue))
        ev_idle_stop(queue->loop, &queue->sleepless);
    else
        ev_idle_start(queue->loop, &queue->sleepless);
}
