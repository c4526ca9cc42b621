#include "node/broker/client/permission_cache.h"

#include "lib/base/list.h"
#include "lib/base/table.h"
#include "lib/nats/subject.h"
#include "node/config/permissions.h"

#include <assert.h>
#include <stdlib.h>

/* The cached result for one text. */
struct verdict {
    uint8_t len;     /* 0: there is none */
    bool is_checked; /* only for <inboxes>: <is_allowed> is valid */
    bool is_allowed;
    char text[PERMISSION_CACHE_SUBJECT_MAX];
};

/* Requests usually repeat their subject, and their inboxes differ only in the last token. */
struct verdicts {
    struct verdict subject;
    struct verdict inboxes; /* for a prefix such as "_INBOX.x7Kq." */
};

/* A reply subject that the client may publish to. */
struct allowed_reply {
    struct allowed_reply *older;
    struct allowed_reply *newer;
    uint64_t due_ns; /* when the permission expires; UINT64_MAX: never */
    int64_t left;    /* remaining messages; negative: no limit */
    uint32_t hash;
    uint16_t len;
    bool is_answered;
    char subject[];
};

struct reply_queue {
    struct allowed_reply *oldest;
    struct allowed_reply *newest;
};

struct permission_cache {
    const struct permissions *permissions;
    struct table replies; /* by subject */
    size_t reply_bytes;
    struct reply_queue unanswered; /* by the time of the request */
    struct reply_queue answered;   /* by the time of the last response */
    uint32_t answered_count;
    bool sends_parts;       /* it has responded more than once to a request */
    struct verdicts *known; /* NULL until the client publishes: most readers never do */
};

struct permission_cache *permission_cache_new(const struct permissions *permissions)
{
    struct permission_cache *cache = calloc(1, sizeof *cache);

    if (cache != NULL)
        cache->permissions = permissions;
    return cache;
}

size_t permission_cache_bytes(const struct permission_cache *cache)
{
    return sizeof *cache + (cache->known == NULL ? 0 : sizeof *cache->known) + cache->reply_bytes +
           table_count(&cache->replies) * (sizeof(struct allowed_reply) + 2 * sizeof(void *));
}

/* --- replies --------------------------------------------------------------------------------- */

static bool is_reply_to(const void *item, const void *key)
{
    const struct allowed_reply *allowed = item;

    return bytes_equal(bytes_of(allowed->subject, allowed->len), *(const struct bytes *)key);
}

static void enqueue_reply(struct permission_cache *cache, struct allowed_reply *allowed,
                          bool is_answered)
{
    struct reply_queue *queue = is_answered ? &cache->answered : &cache->unanswered;

    QUEUE_ADD(queue, allowed);
    allowed->is_answered = is_answered;
    cache->answered_count += is_answered;
}

static void dequeue_reply(struct permission_cache *cache, struct allowed_reply *allowed)
{
    struct reply_queue *queue = allowed->is_answered ? &cache->answered : &cache->unanswered;

    QUEUE_REMOVE(queue, allowed);
    cache->answered_count -= allowed->is_answered;
}

static void remove_reply(struct permission_cache *cache, struct allowed_reply *allowed)
{
    dequeue_reply(cache, allowed);
    table_remove(&cache->replies, allowed->hash, allowed);
    cache->reply_bytes -= allowed->len;
    free(allowed);
}

static struct allowed_reply *find_reply(struct permission_cache *cache, struct bytes subject)
{
    return table_find(&cache->replies, bytes_hash(subject), is_reply_to, &subject);
}

/* Evicts replies, answered ones first, until they fit into the room for <count> of typical length. */
static void evict_replies(struct permission_cache *cache, size_t count)
{
    while (table_count(&cache->replies) > count ||
           cache->reply_bytes > count * PERMISSION_CACHE_BYTES_PER_REPLY)
        remove_reply(cache, cache->answered.oldest != NULL ? cache->answered.oldest
                                                           : cache->unanswered.oldest);
}

/* Removes expired replies, and answered ones that are unlikely to get another response. */
static void remove_stale_replies(struct permission_cache *cache, uint64_t now_ns)
{
    uint32_t answered_max =
        cache->sends_parts ? PERMISSION_CACHE_MULTIPART_MAX : PERMISSION_CACHE_ANSWERED_MAX;
    struct allowed_reply *oldest;

    while ((oldest = cache->unanswered.oldest) != NULL && oldest->due_ns <= now_ns)
        remove_reply(cache, oldest);
    while ((oldest = cache->answered.oldest) != NULL &&
           (oldest->due_ns <= now_ns || cache->answered_count > answered_max))
        remove_reply(cache, oldest);
}

void permission_cache_trim_replies(struct permission_cache *cache)
{
    evict_replies(cache, PERMISSION_CACHE_REPLIES_TRIMMED);
}

static struct allowed_reply *add_reply(struct permission_cache *cache, struct bytes reply)
{
    struct allowed_reply *allowed = malloc(sizeof *allowed + reply.len);

    if (allowed == NULL)
        return NULL;
    *allowed = (struct allowed_reply){.hash = bytes_hash(reply), .len = (uint16_t)reply.len};
    memcpy(allowed->subject, reply.data, reply.len);
    if (!table_add(&cache->replies, allowed->hash, allowed)) {
        free(allowed);
        return NULL;
    }
    cache->reply_bytes += reply.len;
    return allowed;
}

void permission_cache_allow_response(struct permission_cache *cache, struct bytes reply,
                                     uint64_t now_ns)
{
    const struct permissions *p = cache->permissions;
    struct allowed_reply *allowed;

    /* A nats-server lets its clients name any reply subject, even one that would revoke a user. */
    if (!p->has_responses || reply.len == 0 || reply.len > UINT16_MAX ||
        subject_is_revocation(reply) || (p->is_strict && permissions_may_publish(p, reply)))
        return;
    remove_stale_replies(cache, now_ns);
    allowed = find_reply(cache, reply);
    if (allowed == NULL)
        allowed = add_reply(cache, reply);
    else
        dequeue_reply(cache, allowed);
    if (allowed == NULL)
        return;
    enqueue_reply(cache, allowed, false);
    allowed->left = p->responses_max;
    allowed->due_ns =
        p->responses_expires_ns < 0 ? UINT64_MAX : now_ns + (uint64_t)p->responses_expires_ns;
    evict_replies(cache, PERMISSION_CACHE_REPLIES_MAX);
}

void permission_cache_take_replies(struct permission_cache *cache, struct permission_cache *before,
                                   uint64_t now_ns)
{
    const struct permissions *p = cache->permissions;
    uint64_t due_ns =
        p->responses_expires_ns < 0 ? UINT64_MAX : now_ns + (uint64_t)p->responses_expires_ns;
    struct allowed_reply *allowed;

    assert(table_count(&cache->replies) == 0 && cache->known == NULL);
    if (!p->has_responses)
        return;
    free(before->known);
    before->known = NULL;
    *cache = *before;
    cache->permissions = p;
    *before = (struct permission_cache){.permissions = before->permissions};
    for (uint32_t at = 0; (allowed = table_next(&cache->replies, &at)) != NULL;) {
        if (allowed->due_ns > due_ns)
            allowed->due_ns = due_ns;
        if (p->responses_max >= 0 && (allowed->left < 0 || allowed->left > p->responses_max))
            allowed->left = p->responses_max;
    }
}

/* Returns the entry by which allow_responses permits a message to <subject>, or NULL. */
static struct allowed_reply *find_valid_reply(struct permission_cache *cache, struct bytes subject,
                                              uint64_t now_ns)
{
    struct allowed_reply *allowed = find_reply(cache, subject);

    if (allowed == NULL || allowed->due_ns <= now_ns ||
        permissions_deny_by_name(cache->permissions, subject))
        return NULL;
    return allowed;
}

bool permission_cache_pass_on(struct permission_cache *cache, struct bytes reply, uint64_t now_ns)
{
    struct allowed_reply *allowed = find_valid_reply(cache, reply, now_ns);

    if (allowed == NULL)
        return false;
    dequeue_reply(cache, allowed);
    enqueue_reply(cache, allowed, true);
    return true;
}

/* Whether allow_responses permits a message to <subject>. If so, counts the message towards the limit of that reply. */
static bool use_reply(struct permission_cache *cache, struct bytes subject, uint64_t now_ns)
{
    struct allowed_reply *allowed = find_valid_reply(cache, subject, now_ns);

    if (allowed == NULL)
        return false;
    cache->sends_parts |= allowed->is_answered;
    dequeue_reply(cache, allowed);
    enqueue_reply(cache, allowed, true);
    if (allowed->left > 0 && --allowed->left == 0)
        remove_reply(cache, allowed);
    return true;
}

/* --- cached results -------------------------------------------------------------------------- */

/* Whether a result for <text> and one more character can be kept. */
static bool has_room_for(struct permission_cache *cache, struct bytes text)
{
    return text.len > 0 && text.len < PERMISSION_CACHE_SUBJECT_MAX &&
           (cache->known != NULL || (cache->known = calloc(1, sizeof *cache->known)) != NULL);
}

/* Makes <v> the verdict on <text>. Returns true if it was not, so that the caller must set <is_allowed>. */
static bool replace_verdict(struct verdict *v, struct bytes text)
{
    if (bytes_equal(bytes_of(v->text, v->len), text))
        return false;
    memcpy(v->text, text.data, text.len);
    v->len = (uint8_t)text.len;
    return true;
}

static bool check_publish(struct permission_cache *cache, struct bytes subject)
{
    if (!has_room_for(cache, subject))
        return permissions_may_publish(cache->permissions, subject);
    if (replace_verdict(&cache->known->subject, subject))
        cache->known->subject.is_allowed = permissions_may_publish(cache->permissions, subject);
    return cache->known->subject.is_allowed;
}

bool permission_cache_may_publish(struct permission_cache *cache, struct bytes subject,
                                  uint64_t now_ns)
{
    return check_publish(cache, subject) || use_reply(cache, subject, now_ns);
}

bool permission_cache_would_allow(struct permission_cache *cache, struct bytes subject,
                                  uint64_t now_ns)
{
    return check_publish(cache, subject) || find_valid_reply(cache, subject, now_ns) != NULL;
}

static enum subscribe_verdict may_subscribe(const struct permission_cache *cache,
                                            struct bytes pattern)
{
    return permissions_may_subscribe(cache->permissions, pattern, bytes_of("", 0));
}

/* Whether the client may subscribe to <prefix> with any last token. False if that is not known. */
static bool may_read_all_of(struct permission_cache *cache, struct bytes prefix)
{
    struct verdict *v;

    if (!has_room_for(cache, prefix))
        return false;
    v = &cache->known->inboxes;
    /* A pattern with a wildcard is compared with every rule, which only pays if the prefix comes again. */
    if (replace_verdict(v, prefix)) {
        v->is_checked = false;
        return false;
    }
    if (!v->is_checked) {
        v->text[prefix.len] = '*';
        v->is_allowed =
            may_subscribe(cache, bytes_of(v->text, prefix.len + 1)) == SUBSCRIBE_ALLOWED;
        v->is_checked = true;
    }
    return v->is_allowed;
}

bool permission_cache_may_read_inbox(struct permission_cache *cache, struct bytes inbox)
{
    const char *dot = memrchr(inbox.data, '.', inbox.len);

    return (dot != NULL &&
            may_read_all_of(cache, bytes_of(inbox.data, (size_t)(dot + 1 - inbox.data)))) ||
           may_subscribe(cache, inbox) != SUBSCRIBE_DENIED;
}

bool permission_cache_is_steady(const struct permission_cache *cache)
{
    return !cache->permissions->has_responses;
}

/* --- removal --------------------------------------------------------------------------------- */

void permission_cache_free(struct permission_cache *cache)
{
    if (cache == NULL)
        return;
    evict_replies(cache, 0);
    table_fini(&cache->replies);
    free(cache->known);
    free(cache);
}

void permission_cache_check(const struct permission_cache *cache)
{
    const struct allowed_reply *allowed;
    uint32_t answered_count = 0;
    size_t bytes = 0;

    table_check(&cache->replies);
    for (uint32_t at = 0; (allowed = table_next(&cache->replies, &at)) != NULL;) {
        const struct reply_queue *queue =
            allowed->is_answered ? &cache->answered : &cache->unanswered;

        assert(allowed == (allowed->newer == NULL ? queue->newest : allowed->newer->older));
        assert(allowed == (allowed->older == NULL ? queue->oldest : allowed->older->newer));
        assert(allowed->is_answered || allowed->newer == NULL ||
               allowed->due_ns <= allowed->newer->due_ns);
        assert(allowed->left != 0);
        bytes += allowed->len;
        answered_count += allowed->is_answered;
    }
    assert(bytes == cache->reply_bytes && answered_count == cache->answered_count);
    assert(table_count(&cache->replies) <= PERMISSION_CACHE_REPLIES_MAX);
}
