#include "node/broker/delivery/no_responders.h"

#include "lib/nats/headers.h"
#include "lib/nats/subject.h"
#include "node/broker/account/account.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/service_reply.h"
#include "node/broker/shard/shard.h"

#include <assert.h>

static_assert(HEADERS_NO_RESPONDERS_LEN == 16, "the sizes below say so");

/* The search for an inbox begins in the account's interest, where many other clients may match, too. After OTHERS_MIN
 * plus the client's number of subscriptions, it gives up, since searching the client's own table is cheaper. */
#define OTHERS_MIN 16

struct responder_search {
    const struct client *c;
    struct subscription *found;
    uint32_t looked_at;
    uint32_t looked_at_max;
};

static bool find_own_plain(struct interest_entry *entry, void *arg)
{
    struct responder_search *search = arg;
    struct subscription *sub = subscription_of(entry);

    /* Unlike c->subs, the interest also contains subscriptions that the node has made for imports. Those have no
     * sid. */
    if (sub->peer == &search->c->peer && subscription_is_plain(sub) && subscription_has_sid(sub))
        search->found = sub;
    return search->found == NULL && ++search->looked_at < search->looked_at_max;
}

struct subscription *no_responders_find_inbox(struct client *c, struct bytes reply)
{
    struct responder_search search = {.c = c, .looked_at_max = OTHERS_MIN + table_count(&c->subs)};
    /* interest_match() takes this as its limit, and replaces it by the number of visits that it has made. */
    uint32_t visited = INTEREST_VISITS_MAX;
    struct subscription *sub;

    if (reply.len == 0 || peer_is_closing(&c->peer))
        return NULL;
    account_read(c->account);
    interest_match(&c->account->interest, reply, find_own_plain, &search, &visited);
    account_read_end(c->account);
    for (uint32_t at = 0; search.looked_at == search.looked_at_max && search.found == NULL &&
                          (sub = table_next(&c->subs, &at)) != NULL;
         visited++) {
        if (subscription_is_plain(sub) && subject_matches(subscription_pattern(sub), reply))
            search.found = sub;
    }
    step_count(c->peer.shard, visited + (uint64_t)search.looked_at);
    return search.found;
}

void no_responders_send(struct client *c, struct bytes reply)
{
    const struct subscription *inbox = no_responders_find_inbox(c, reply);

    if (inbox == NULL)
        return;
    /* A client with a format speaks another protocol than NATS, whose module writes the answer. */
    if (c->peer.kind->format != NULL) {
        client_protocols[c->port_kind].notify(c, NOTICE_NO_RESPONDERS, bytes_of("", 0));
        return;
    }
    PEER_SEND(&c->peer, bytes_of_str("HMSG "), reply, bytes_of_str(" "), subscription_sid(inbox),
              bytes_of_str(" 16 16\r\n" HEADERS_NO_RESPONDERS "\r\n"));
}

/* --- requests that went to other shards ------------------------------------------------------- */

/* Returns the bits for numbers after <before>, up to and including <last>. With 64 or more copies, all bits are set.
 * The range may cover a whole batch of requests, so the bits only say which reports can belong to a request. <left>
 * says how many reports the request needs. */
static uint64_t copies_between(uint32_t before, uint32_t last)
{
    uint64_t copies = 0;

    for (uint32_t copy = last; copy != before && last - copy < 64; copy--)
        copies |= UINT64_C(1) << copy % 64;
    return copies;
}

void no_responders_expect(struct client *c, struct bytes reply, uint32_t reports,
                          uint32_t copies_before)
{
    struct shard *shard = c->peer.shard;
    struct no_responders *expected = &shard->delivery->no_responders;

    expected->ring[expected->count++ % NO_RESPONDERS_EXPECTED] = (struct expected_reports){
        .cid = c->peer.cid,
        .reply = bytes_digest(reply, 0),
        .copies = copies_between(copies_before, shard->delivery->source.client_ref.copy),
        .left = reports};
}

void no_responders_reported(struct shard *shard, const struct client_ref *client_ref,
                            struct bytes reply)
{
    struct peer *p = shard_find(shard, client_ref->cid);
    struct client *c = p == NULL ? NULL : client_of(p);
    struct no_responders *expected = &shard->delivery->no_responders;
    struct bytes first = service_reply_original(shard, reply);
    uint64_t digest = bytes_digest(first, 0);
    uint64_t copy = UINT64_C(1) << client_ref->copy % 64;

    for (uint32_t i = 1; c != NULL && i <= NO_RESPONDERS_EXPECTED; i++) { /* newest first */
        struct expected_reports *e =
            &expected->ring[(expected->count - i) % NO_RESPONDERS_EXPECTED];

        if (e->cid != client_ref->cid || e->reply != digest || e->left == 0 ||
            (e->copies & copy) == 0)
            continue;
        e->copies &= ~copy;
        if (--e->left == 0) {
            no_responders_send(c, first);
            service_reply_remove(shard, reply);
        }
        return;
    }
}

void no_responders_report(struct shard *shard, const struct client_ref *client_ref,
                          struct bytes reply)
{
    if (client_ref->cid == 0 || reply.len == 0)
        return;
    if (client_ref->shard == shard->index)
        no_responders_reported(shard, client_ref, reply);
    else
        shard_messages_send_no_responders(shard, client_ref, reply);
}
