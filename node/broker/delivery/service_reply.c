#include "node/broker/delivery/service_reply.h"

#include "lib/base/list.h"
#include "lib/nats/subject.h"
#include "node/broker/account/subscription.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/shard/peer.h"
#include "node/broker/shard/shard.h"

#include <assert.h>
#include <sodium.h>
#include <stdlib.h>

#define PART_LEN 6 /* random characters for the shard, and for the request */
#define LISTEN_PREFIX_LEN (sizeof SERVICE_REPLY_PREFIX - 1 + PART_LEN + 1)

/* A request without a response yet, or with more to come. */
struct pending_request {
    struct deadline deadline; /* first */
    struct service_replies *service_replies;
    struct requester *requester;
    struct pending_request *older;
    struct pending_request *newer;
    struct service_reply return_path; /* its <reply> points to the end of this struct */
    char subject[SERVICE_REPLY_SUBJECT_LEN];
    char reply[];
};

/* The pending requests of one account's clients. */
struct requester {
    const struct account *account;
    struct pending_request *oldest;
    struct pending_request *newest;
    uint32_t count;
    size_t reply_bytes;
};

/* The subscription to replies in one account. */
struct listener {
    struct account *account;
    struct subscription *sub;
};

struct service_replies {
    struct shard *shard;
    struct peer internal_peer;      /* owns the subscriptions */
    struct table listeners;         /* struct listener by account */
    struct table requesters;        /* struct requester by account */
    struct table requests;          /* struct pending_request by new reply subject */
    char prefix[LISTEN_PREFIX_LEN]; /* "_R_.<shard>." */
};

static const struct peer_kind internal_kind = {.name = "responses"};

/* --- finding requests ------------------------------------------------------------------------- */

static bool has_subject(const void *item, const void *key)
{
    const struct pending_request *request = item;

    return bytes_equal(bytes_of(request->subject, sizeof request->subject),
                       *(const struct bytes *)key);
}

static struct pending_request *find_request(const struct shard *shard, struct bytes subject)
{
    if (shard->delivery->service_replies == NULL || subject.len != SERVICE_REPLY_SUBJECT_LEN)
        return NULL;
    return table_find(&shard->delivery->service_replies->requests, bytes_hash(subject), has_subject,
                      &subject);
}

bool service_reply_find(const struct shard *shard, const struct account *account,
                        struct bytes subject, struct service_reply *return_path)
{
    const struct pending_request *request = find_request(shard, subject);

    if (request == NULL || request->return_path.from != account)
        return false;
    *return_path = request->return_path;
    return true;
}

bool service_reply_is_own(const struct shard *shard, struct bytes subject)
{
    const struct service_replies *r = shard->delivery->service_replies;

    return r != NULL && bytes_start_with(subject, bytes_of(r->prefix, sizeof r->prefix));
}

struct bytes service_reply_original(const struct shard *shard, struct bytes reply)
{
    const struct pending_request *request;

    for (unsigned hops = 0;
         hops < IMPORT_HOPS_MAX && (request = find_request(shard, reply)) != NULL; hops++)
        reply = request->return_path.reply;
    return reply;
}

static bool is_listener_in(const void *item, const void *key)
{
    return ((const struct listener *)item)->account == key;
}

/* --- removing requests ------------------------------------------------------------------------ */

static void free_request(struct requester *requester, struct pending_request *request)
{
    struct service_replies *r = request->service_replies;

    QUEUE_REMOVE(requester, request);
    timers_cancel(&r->shard->timers, &request->deadline.timer);
    table_remove(&r->requests, bytes_hash(bytes_of(request->subject, sizeof request->subject)),
                 request);
    requester->reply_bytes -= request->return_path.reply.len;
    requester->count--;
    free(request);
}

static void free_oldest(struct requester *requester)
{
    assert(requester->oldest->older == NULL); /* clang-tidy needs it */
    free_request(requester, requester->oldest);
}

void service_reply_remove(struct shard *shard, struct bytes subject)
{
    struct pending_request *request = find_request(shard, subject);

    if (request != NULL)
        free_request(request->requester, request);
}

static void on_timeout(struct deadline *deadline, uint64_t now_ns)
{
    struct pending_request *request = (struct pending_request *)deadline;

    (void)now_ns;
    free_request(request->requester, request);
}

void service_reply_extend(struct shard *shard, struct bytes subject)
{
    struct pending_request *request = find_request(shard, subject);

    if (request == NULL)
        return;
    QUEUE_REMOVE(request->requester, request);
    QUEUE_ADD(request->requester, request);
    timers_set(&shard->timers, &request->deadline.timer,
               shard->now_ns + (uint64_t)request->return_path.threshold_ns);
}

/* --- subscribing to replies ------------------------------------------------------------------- */

/* Writes letters and digits that nobody can predict, since leaf nodes need no permission to respond. */
static void write_random_part(struct shard *shard, char out[PART_LEN])
{
    static const char letters[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    uint64_t nonce = random_next(&shard->random);
    uint64_t hash;

    crypto_shorthash((uint8_t *)&hash, (const uint8_t *)&nonce, sizeof nonce, shard->secret);
    for (size_t i = 0; i < PART_LEN; i++, hash /= sizeof letters - 1)
        out[i] = letters[hash % (sizeof letters - 1)];
}

/* Returns the shard's pending requests, created if needed. NULL when out of memory. */
static struct service_replies *service_replies_of(struct shard *shard)
{
    struct service_replies *r = shard->delivery->service_replies;

    if (r != NULL)
        return r;
    r = calloc(1, sizeof *r);
    if (r == NULL)
        return NULL;
    r->shard = shard;
    r->internal_peer.kind = &internal_kind;
    r->internal_peer.shard = shard;
    memcpy(r->prefix, SERVICE_REPLY_PREFIX, sizeof SERVICE_REPLY_PREFIX - 1);
    write_random_part(shard, r->prefix + sizeof SERVICE_REPLY_PREFIX - 1);
    r->prefix[LISTEN_PREFIX_LEN - 1] = '.';
    shard->delivery->service_replies = r;
    return r;
}

/* Subscribes to the shard's replies in <account>, if it has not yet. False when out of memory. */
static bool subscribe_in(struct service_replies *r, struct account *account)
{
    char pattern[LISTEN_PREFIX_LEN + 1] = {0};
    struct subscription_request request = {.pattern = bytes_of(pattern, sizeof pattern)};
    struct listener *listener;

    if (table_find(&r->listeners, account->index, is_listener_in, account) != NULL)
        return true;
    memcpy(pattern, r->prefix, sizeof r->prefix);
    pattern[LISTEN_PREFIX_LEN] = '>';
    listener = malloc(sizeof *listener);
    if (listener == NULL)
        return false;
    *listener =
        (struct listener){.account = account, .sub = subscription_new(&r->internal_peer, &request)};
    if (listener->sub != NULL && table_add(&r->listeners, account->index, listener)) {
        if (account_subscribe(account, listener->sub) == STATUS_OK) {
            r->shard->has_new_interest = true;
            return true;
        }
        table_remove(&r->listeners, account->index, listener);
    }
    subscription_free(listener->sub);
    free(listener);
    return false;
}

/* --- adding requests -------------------------------------------------------------------------- */

static bool is_requester(const void *item, const void *key)
{
    return ((const struct requester *)item)->account == key;
}

/* Returns the requests of an account, created if needed. NULL when out of memory. */
static struct requester *requester_of(struct service_replies *r, const struct account *account)
{
    struct requester *requester = table_find(&r->requesters, account->index, is_requester, account);

    if (requester != NULL)
        return requester;
    requester = calloc(1, sizeof *requester);
    if (requester == NULL)
        return NULL;
    requester->account = account;
    if (table_add(&r->requesters, account->index, requester))
        return requester;
    free(requester);
    return NULL;
}

static void evict_oldest(struct requester *requester, size_t reply_len)
{
    while (requester->oldest != NULL &&
           (requester->count == SERVICE_REPLY_MAX ||
            requester->reply_bytes + reply_len > SERVICE_REPLY_BYTES_MAX))
        free_oldest(requester);
}

/* Writes a reply subject that no other request has. */
static void write_reply_subject(struct service_replies *r, char out[SERVICE_REPLY_SUBJECT_LEN])
{
    memcpy(out, r->prefix, sizeof r->prefix);
    do {
        write_random_part(r->shard, out + sizeof r->prefix);
    } while (find_request(r->shard, bytes_of(out, SERVICE_REPLY_SUBJECT_LEN)) != NULL);
}

bool service_reply_add(struct shard *shard, const struct service_reply *return_path,
                       char subject[SERVICE_REPLY_SUBJECT_LEN])
{
    struct service_replies *r = service_replies_of(shard);
    uint64_t due_ns = shard->now_ns + (uint64_t)return_path->threshold_ns;
    struct requester *requester = r == NULL ? NULL : requester_of(r, return_path->to);
    struct pending_request *request;

    if (requester == NULL || !subscribe_in(r, return_path->from))
        return false;
    request = calloc(1, sizeof *request + return_path->reply.len);
    if (request == NULL)
        return false;
    evict_oldest(requester, return_path->reply.len);
    write_reply_subject(r, request->subject);
    request->deadline.act = on_timeout;
    request->service_replies = r;
    request->requester = requester;
    request->return_path = *return_path;
    memcpy(request->reply, return_path->reply.data, return_path->reply.len);
    request->return_path.reply.data = request->reply;
    if (!timers_set(&shard->timers, &request->deadline.timer, due_ns) ||
        !table_add(&r->requests, bytes_hash(bytes_of(request->subject, sizeof request->subject)),
                   request)) {
        timers_cancel(&shard->timers, &request->deadline.timer);
        free(request);
        return false;
    }
    QUEUE_ADD(requester, request);
    requester->count++;
    requester->reply_bytes += return_path->reply.len;
    memcpy(subject, request->subject, sizeof request->subject);
    return true;
}

/* --- end and check ---------------------------------------------------------------------------- */

void service_replies_free(struct shard *shard)
{
    struct service_replies *r = shard->delivery->service_replies;
    struct requester *requester;
    struct listener *listener;

    if (r == NULL)
        return;
    for (uint32_t at = 0; (requester = table_next(&r->requesters, &at)) != NULL;) {
        while (requester->oldest != NULL)
            free_oldest(requester);
        free(requester);
    }
    table_fini(&r->requesters);
    for (uint32_t at = 0; (listener = table_next(&r->listeners, &at)) != NULL;) {
        account_unsubscribe(listener->account, listener->sub);
        subscription_free(listener->sub);
        free(listener);
    }
    table_fini(&r->listeners);
    table_fini(&r->requests);
    free(r);
    shard->delivery->service_replies = NULL;
}

static void check_requester(const struct requester *requester)
{
    uint32_t count = 0;
    size_t bytes = 0;

    for (const struct pending_request *request = requester->oldest; request != NULL;
         request = request->newer) {
        assert(request->requester == requester);
        assert(request->newer == NULL ? requester->newest == request
                                      : request->newer->older == request);
        assert(timer_is_set(&request->deadline.timer));
        bytes += request->return_path.reply.len;
        count++;
    }
    assert(count == requester->count && count <= SERVICE_REPLY_MAX);
    assert(bytes == requester->reply_bytes && bytes <= SERVICE_REPLY_BYTES_MAX);
}

void service_replies_check(const struct shard *shard)
{
    const struct service_replies *r = shard->delivery->service_replies;
    const struct requester *requester;
    uint32_t count = 0;

    if (r == NULL)
        return;
    table_check(&r->requests);
    for (uint32_t at = 0; (requester = table_next(&r->requesters, &at)) != NULL;) {
        check_requester(requester);
        count += requester->count;
    }
    assert(count == table_count(&r->requests));
}
