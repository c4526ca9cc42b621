/* retries: remembers which jobs were refused although the store has their messages. queue.h describes the functions.
 *
 * A full queue does not keep a message from the store and its subscribers. The publisher gets an error, and sends the
 * message again with the same id, perhaps to another node. There the store calls it a duplicate, so only this table
 * lets the retry reach the queue. The first retry that the queue accepts marks the entry as done, so the job runs once.
 * The entry stays, or a node that has missed this would bring it back.
 *
 * Each node has the whole table. It sends its own changes to all others, and its table to each new one:
 *
 *     RETRY key ms [old]    a retry is expected for so long; 0: it is done. For the key 0: entries may be missing that
 *                           long. "old" marks a line of the table, which does not replace what the receiver knows
 *
 * An entry with LOST_NODE_KEY says that a node was lost, and with it what it knew about its jobs. Being in the table,
 * that also reaches the node's replacement.
 *
 * Threads    The table is under the account's lock. Lines are the home shard's.
 * Limits     RETRIES_MAX entries. Beyond that the oldest goes. Until it would have expired, the queues cannot tell
 *            whether they have had a duplicate, and say so: see RETRY_UNKNOWN. */
#include "lib/base/list.h"
#include "lib/base/minmax.h"
#include "node/auth/auth.h"
#include "node/features/work_queues/queue.h"

#include <stdio.h>
#include <stdlib.h>

constexpr uint32_t RETRIES_MAX = 65'536; /* of an account; they take 3 MB */
constexpr uint64_t LOST_NODE_KEY = 2;    /* the keys of jobs are odd */

struct retry {
    struct retry *older;
    struct retry *newer;
    uint64_t key;
    uint64_t until_ns;
    enum retry_state state; /* RETRY_NOT_EXPECTED: it is done */
};

uint64_t retry_key(const struct intake_offer *offer)
{
    if (offer->identity == 0)
        return 0;
    return bytes_digest(offer->group, bytes_digest(offer->message.subject, offer->identity)) | 1;
}

static bool has_key(const void *item, const void *key)
{
    return ((const struct retry *)item)->key == *(const uint64_t *)key;
}

static struct retry *find_retry(const struct work_account *all, uint64_t key)
{
    return table_find(&all->retries_by_key, queue_hash(key, 0), has_key, &key);
}

enum retry_state retries_find(const struct work_account *all, uint64_t key, uint64_t now_ns)
{
    const struct retry *r = key == 0 ? nullptr : find_retry(all, key);

    if (key == 0)
        return RETRY_NOT_EXPECTED;
    if (r != nullptr)
        return r->state;
    return now_ns < all->lacks_retries_until_ns ? RETRY_UNKNOWN : RETRY_NOT_EXPECTED;
}

static void retries_remove(struct work_account *all, uint64_t key)
{
    struct retry *r = find_retry(all, key);

    if (r == nullptr)
        return;
    table_remove(&all->retries_by_key, queue_hash(key, 0), r);
    QUEUE_REMOVE(&all->retries, r);
    free(r);
    all->retries_due_ns = all->retries.oldest == nullptr ? 0 : all->retries.oldest->until_ns;
}

void retries_add(struct work_account *all, uint64_t key, uint64_t now_ns, uint64_t lifetime_ns)
{
    uint64_t until_ns = now_ns + lifetime_ns;
    struct retry *r = key == 0 ? nullptr : malloc(sizeof *r);

    retries_remove(all, key);
    if (table_count(&all->retries_by_key) >= RETRIES_MAX) {
        if (all->retries.oldest->state == RETRY_EXPECTED) {
            all->lacks_retries_until_ns =
                max_of(all->lacks_retries_until_ns, all->retries.oldest->until_ns);
        }
        retries_remove(all, all->retries.oldest->key);
    }
    if (r == nullptr || !table_add(&all->retries_by_key, queue_hash(key, 0), r)) {
        free(r);
        all->lacks_retries_until_ns = max_of(all->lacks_retries_until_ns, until_ns);
        return;
    }
    *r = (struct retry){.key = key, .until_ns = until_ns, .state = RETRY_EXPECTED};
    QUEUE_ADD(&all->retries, r);
    all->retries_due_ns = all->retries.oldest->until_ns;
}

void retries_finish(struct work_account *all, uint64_t key, uint64_t now_ns)
{
    struct retry *r;

    if (find_retry(all, key) == nullptr)
        retries_add(all, key, now_ns, MESSAGE_ID_NS);
    if ((r = find_retry(all, key)) != nullptr)
        r->state = RETRY_NOT_EXPECTED;
}

void retries_note_lost_node(struct work_queue *q)
{
    account_lock_write(q->owned_by->lock);
    retries_add(q->owned_by, LOST_NODE_KEY, queue_now_ns(q), MESSAGE_ID_NS);
    account_lock_write_end(q->owned_by->lock);
}

bool retries_is_in_doubt(const struct work_queue *q, uint64_t key)
{
    struct work_account *all = q->owned_by;
    bool is_in_doubt;

    account_lock_read(all->lock);
    is_in_doubt = find_retry(all, key) == nullptr &&
                  (q->broken_link_ns != 0 || find_retry(all, LOST_NODE_KEY) != nullptr);
    account_lock_read_end(all->lock);
    return is_in_doubt;
}

uint64_t retries_expire(struct work_account *all, uint64_t now_ns)
{
    uint64_t due_ns = all->retries_due_ns;

    if (due_ns != 0 && due_ns <= now_ns) {
        account_lock_write(all->lock);
        while ((due_ns = all->retries_due_ns) != 0 && due_ns <= now_ns)
            retries_remove(all, all->retries.oldest->key);
        account_lock_write_end(all->lock);
    }
    return due_ns == 0 ? UINT64_MAX : due_ns;
}

void retries_free(struct work_account *all)
{
    while (all->retries.oldest != nullptr)
        retries_remove(all, all->retries.oldest->key);
    table_fini(&all->retries_by_key);
}

/* --- other nodes ------------------------------------------------------------------------------ */

static void send_retry(struct link *link, struct account *account, uint64_t key,
                       uint64_t lifetime_ns, const char *suffix)
{
    char words[AUTH_ACCOUNT_NAME_MAX + 64];

    snprintf(words, sizeof words, "%s - - RETRY %llu %llu", account_view(account).name,
             (unsigned long long)key, (unsigned long long)(lifetime_ns / CLOCK_NS_PER_MS));
    link_send_line(link, work_queues_slot, words, bytes_of_str(suffix));
}

void retries_announce(struct shard *home, struct account *account, uint64_t key,
                      uint64_t lifetime_ns)
{
    for (struct link *link = link_next(home, nullptr); link != nullptr;
         link = link_next(home, link))
        send_retry(link, account, key, lifetime_ns, "");
}

void retries_send_all(struct work_account *all, struct link *link)
{
    uint64_t now_ns = shard_view(all->home).now_ns;
    struct retry *copies;
    size_t count = 0;

    /* Writing to a route can close it, which takes the lock. */
    account_lock_read(all->lock);
    copies = malloc((table_count(&all->retries_by_key) + 1) * sizeof *copies);
    for (const struct retry *r = all->retries.oldest; copies != nullptr && r != nullptr;
         r = r->newer)
        copies[count++] = *r;
    if (copies != nullptr)
        copies[count++] =
            (struct retry){.until_ns = all->lacks_retries_until_ns, .state = RETRY_EXPECTED};
    account_lock_read_end(all->lock);
    if (copies == nullptr)
        send_retry(link, all->account, 0, MESSAGE_ID_NS, "");
    for (size_t i = 0; i < count; i++) {
        if (copies[i].until_ns >= now_ns + CLOCK_NS_PER_MS) {
            send_retry(link, all->account, copies[i].key,
                       copies[i].state == RETRY_EXPECTED ? copies[i].until_ns - now_ns : 0, " old");
        }
    }
    free(copies);
}

void retries_on_line(struct work_account *all, uint64_t key, uint64_t lifetime_ms,
                     struct bytes words)
{
    uint64_t now_ns = shard_view(all->home).now_ns;

    account_lock_write(all->lock);
    if (lifetime_ms == 0 && key != 0) {
        retries_finish(all, key, now_ns);
    } else if (!bytes_equal_str(bytes_trim(words), "old") || find_retry(all, key) == nullptr) {
        retries_add(all, key, now_ns,
                    min_of(lifetime_ms, MESSAGE_ID_NS / CLOCK_NS_PER_MS) * CLOCK_NS_PER_MS);
    }
    account_lock_write_end(all->lock);
    all->node->has_work = true; /* for retries_expire() */
}
