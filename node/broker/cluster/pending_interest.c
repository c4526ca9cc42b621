#include "node/broker/cluster/pending_interest.h"

#include "lib/base/buffer.h"
#include "lib/base/list.h"
#include "node/broker/account/account.h"
#include "node/broker/cluster/route.h"
#include "node/broker/shard/shard.h"

#include <assert.h>
#include <stdlib.h>

#define WRITTEN_TOGETHER_BYTES ((size_t)32 << 10)

struct pending_change {
    struct pending_change *older;
    struct pending_change *newer;
    struct local_interest_entry *entry;
    uint32_t told;   /* the weight that the other node knows */
    uint32_t weight; /* the weight that it should know */
};

void interest_line_write(struct buffer *text, const struct account *account,
                         const struct interest_change *change)
{
    if (!link_interest_fits(change, account_name(account).len + change->origin.len))
        return;
    buffer_put_str(text, change->origin.len > 0 ? "L" : "R");
    buffer_put_str(text, change->weight > 0 ? "S+ " : "S- ");
    BUFFER_FORMAT(text, change->origin.len > 0 ? "% % " : "%% ", change->origin,
                  account_name(account));
    interest_change_write(text, change);
}

/* --- changes ---------------------------------------------------------------------------------- */

static bool is_about(const void *item, const void *key)
{
    const struct pending_change *pending_change = item;
    struct interest_change name = local_interest_entry_name(pending_change->entry);

    return interest_change_is_about(&name, key);
}

static bool add_change(struct pending_interest *pending, const struct interest_change *change)
{
    struct pending_change *added = malloc(sizeof *added);

    if (added == NULL || !table_add(&pending->changes, interest_change_hash_all(change), added)) {
        free(added);
        return false;
    }
    *added = (struct pending_change){
        .entry = local_interest_keep(change), .told = change->told, .weight = change->weight};
    QUEUE_ADD(pending, added);
    return true;
}

static void remove_change(struct pending_interest *pending, struct pending_change *change)
{
    struct interest_change name = local_interest_entry_name(change->entry);

    table_remove(&pending->changes, interest_change_hash_all(&name), change);
    QUEUE_REMOVE(pending, change);
    local_interest_release(change->entry);
    free(change);
}

bool pending_interest_note(struct pending_interest *pending, const struct interest_change *change)
{
    struct pending_change *earlier =
        table_find(&pending->changes, interest_change_hash_all(change), is_about, change);

    if (earlier == NULL)
        return change->weight == change->told || add_change(pending, change);
    earlier->weight = change->weight;
    if (earlier->weight == earlier->told)
        remove_change(pending, earlier);
    return true;
}

void pending_interest_clear(struct pending_interest *pending, struct shard *shard)
{
    outbox_clear(&pending->lines, &shard->slices);
    while (pending->oldest != NULL)
        remove_change(pending, pending->oldest);
}

/* --- writing ---------------------------------------------------------------------------------- */

/* Writes some changes together, at most until <lines> has <bytes>. */
static bool write_some(struct pending_interest *pending, const struct account *account,
                       struct shard *shard, size_t bytes)
{
    struct buffer text = {.max = SIZE_MAX};
    bool is_written;

    while (pending->oldest != NULL && text.len < WRITTEN_TOGETHER_BYTES &&
           pending->lines.pending + text.len < bytes) {
        struct interest_change change = local_interest_entry_name(pending->oldest->entry);

        change.weight = pending->oldest->weight;
        interest_line_write(&text, account, &change);
        remove_change(pending, pending->oldest);
    }
    is_written = !text.has_failed && outbox_append_copy(&pending->lines, &shard->slices,
                                                        &shard->blocks, buffer_bytes(&text), true);
    buffer_fini(&text);
    return is_written;
}

bool pending_interest_write(struct pending_interest *pending, const struct account *account,
                            struct shard *shard, size_t bytes)
{
    while (pending->oldest != NULL && pending->lines.pending < bytes) {
        if (!write_some(pending, account, shard, bytes))
            return false;
    }
    return true;
}

void pending_interest_check(const struct pending_interest *pending)
{
    uint32_t count = 0;

    outbox_check(&pending->lines);
    table_check(&pending->changes);
    for (const struct pending_change *c = pending->oldest; c != NULL; c = c->newer) {
        assert(c->weight != c->told);
        count++;
    }
    assert(count == table_count(&pending->changes));
}
