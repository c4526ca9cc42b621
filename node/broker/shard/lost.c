#include "node/broker/shard/lost.h"

#include "lib/base/log.h"
#include "lib/nats/message_trace.h"
#include "lib/nats/server_info.h"
#include "lib/nats/subject.h"
#include "node/broker/api/store.h"
#include "node/broker/output/outbox_reader.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"
#include "node/broker/shard/traffic.h"

#define LOGGED_SUBJECT_MAX 100

static void log_lost(const struct lost *lost, const struct peer *p)
{
    static struct log_window windows[LOSS_COUNT]; /* a frequent reason does not hide the others */
    size_t len = lost->subject.len < LOGGED_SUBJECT_MAX ? lost->subject.len : LOGGED_SUBJECT_MAX;

    log_window_event(
        &windows[lost->reason], loss_is_routine(lost->reason) ? LOG_INFO : LOG_WARN, "message.lost",
        "reason=%s count=%llu account=\"%s\" subject=\"%.*s\" cid=%llu name=\"%s\" "
        "text=\"%s\"",
        loss_name(lost->reason), (unsigned long long)lost->count,
        lost->account == NULL ? "" : lost->account->name, (int)len,
        len == 0 ? "" : lost->subject.data, (unsigned long long)(p == NULL ? lost->cid : p->cid),
        p == NULL ? "" : p->kind->name_of(p), loss_text(lost->reason));
}

static void add(_Atomic uint64_t *counter, uint64_t count)
{
    atomic_fetch_add_explicit(counter, count, memory_order_relaxed);
}

static struct losses *losses_of(struct shard *shard, struct account *account)
{
    if (account == NULL)
        return &shard->broker->losses_without_account;
    account_add_to(account, ACCOUNTS_TROUBLED);
    return &account->losses;
}

/* An account can read this list, so it names only that account's own connections. */
static void list_lost(struct shard *shard, const struct lost *lost)
{
    const struct peer *p = lost->peer;
    struct traffic_loss loss = {.account = lost->account,
                                .reason = lost->reason,
                                .subject = lost->subject,
                                .count = lost->count};

    if (lost->account == nullptr)
        return;
    if (p != nullptr && p->kind->account_of != nullptr && p->kind->account_of(p) == lost->account) {
        loss.peer = p;
    } else if (p == nullptr && lost->reason == LOSS_SLOW_CONSUMER) {
        loss.cid = lost->cid;
    }
    traffic_count_loss(shard, &loss);
}

static void count_and_log(struct shard *shard, const struct lost *lost)
{
    if (lost->count == 0)
        return;
    add(&shard->broker->losses.by_reason[lost->reason], lost->count);
    add(&losses_of(shard, lost->account)->by_reason[lost->reason], lost->count);
    log_lost(lost, lost->peer);
    list_lost(shard, lost);
    if (lost->reason == LOSS_OUT_OF_MEMORY && lost->peer == nullptr && lost->cid == 0 &&
        store_callbacks != nullptr)
        store_callbacks->delivery_failed(lost->account);
}

static void tell_trace(struct shard *shard, const struct lost *lost)
{
    if (shard->trace != nullptr && lost->count > 0)
        shard->traced_loss = lost->reason;
}

void lost_count(struct shard *shard, const struct lost *lost)
{
    tell_trace(shard, lost);
    if (shard->trace == NULL || !shard->trace->is_only)
        count_and_log(shard, lost);
}

/* --- messages in outboxes --------------------------------------------------------------------- */

/* <line> begins with "RMSG account", "HMSG account" or "LMSG cluster account". */
static struct bytes account_in(struct bytes line)
{
    struct bytes word = bytes_of("", 0);

    for (int left = line.data[0] == 'L' ? 3 : 2; left > 0; left--)
        bytes_take_word(&line, &word);
    return word;
}

uint64_t lost_count_routed(struct shard *shard, const struct lost *lost,
                           const struct outbox *outbox, uint64_t max)
{
    struct outbox_reader reader = {.slice = outbox->first};
    struct lost run = *lost; /* consecutive messages of one account */
    struct bytes line;
    uint64_t count = 0;

    run.count = 0;
    run.account = NULL;
    for (; count < max && outbox_reader_next_message(&reader, &line); count++) {
        struct bytes name = account_in(line);

        if (run.account == NULL || !bytes_equal(account_name(run.account), name)) {
            count_and_log(shard, &run);
            run.count = 0;
            run.account = accounts_find(&shard->broker->accounts, name);
        }
        run.count++;
    }
    count_and_log(shard, &run);
    return count;
}

/* A node that stops has closed its clients, but receives stored messages until it closes its routes. */
static bool has_node_stopped(const struct shard *shard, uint64_t cid)
{
    return cid != 0 && cid == shard->stopped_node_cid;
}

enum loss lost_reason_of_closed_link(const struct shard *shard, uint64_t cid, struct bytes subject)
{
    bool is_for_lookupd = subject_matches(bytes_of_str(SERVER_INFO_LOOKUPD_INBOXES), subject);

    return is_for_lookupd || has_node_stopped(shard, cid) ? LOSS_CONNECTION_CLOSED
                                                          : LOSS_ROUTE_CLOSED;
}

enum loss lost_reason_of_closing(const struct peer *p)
{
    switch (peer_is_closing(p) && p->status != STATUS_OK ? p->status : STATUS_SHUTDOWN) {
    case STATUS_OUT_OF_MEMORY:
    case STATUS_UNFINISHED_MESSAGE:
    case STATUS_TOO_MANY_SUBSCRIPTIONS: /* closes only under memory pressure */
        return LOSS_OUT_OF_MEMORY;
    case STATUS_SHUTDOWN:
        return LOSS_SHUTDOWN;
    default:
        if (p->role == ROLE_LOOKUPD || has_node_stopped(p->shard, p->cid))
            return LOSS_CONNECTION_CLOSED;
        if (p->type != PEER_CLIENT)
            return LOSS_ROUTE_CLOSED;
        return status_fate(p->status) == CLOSES_SLOW ? LOSS_SLOW_CONSUMER : LOSS_CONNECTION_CLOSED;
    }
}

/* Whether messages that were written to the socket may not have been read. A client that closes the connection itself
 * has read all that it wanted. A client that the node closes in order can still read to the end. Another server may
 * close at any moment, so a link always counts as broken. */
static bool is_broken(const struct peer *p)
{
    if (p->type != PEER_CLIENT || p->status == STATUS_STALE)
        return true;
    return p->status != STATUS_PEER_CLOSED && !peer_may_read_on(p->status);
}

void lost_take_unsent(struct peer *p, struct unsent *out)
{
    *out = (struct unsent){.outbox = p->outbox,
                           .reason = lost_reason_of_closing(p),
                           .type = p->type,
                           .is_broken = is_broken(p),
                           .account = p->kind->account_of == NULL ? NULL : p->kind->account_of(p),
                           .cid = p->cid,
                           .out_msgs = p->out_msgs,
                           .unconfirmed = p->out_msgs - p->confirmed_msgs};
    p->outbox = (struct outbox){0};
    p->confirmed_msgs = p->pinged_msgs = p->out_msgs; /* so that nothing is counted twice */
}

/* The messages in the outbox are certainly lost. The other unconfirmed ones were written, and are perhaps lost. */
static void drop_unsent(struct shard *shard, struct unsent *unsent, const struct peer *p)
{
    struct lost lost = {
        .reason = unsent->reason, .account = unsent->account, .peer = p, .cid = unsent->cid};

    if (unsent->type == PEER_ROUTE) {
        lost.count = lost_count_routed(shard, &lost, &unsent->outbox, unsent->unconfirmed);
    } else {
        lost.count = outbox_unwritten_messages(&unsent->outbox, unsent->out_msgs);
        count_and_log(shard, &lost);
    }
    tell_trace(shard, &lost);
    if ((unsent->is_broken || unsent->outbox.pending > 0) && unsent->unconfirmed > lost.count) {
        add(&shard->broker->losses.perhaps, unsent->unconfirmed - lost.count);
        add(&losses_of(shard, unsent->account)->perhaps, unsent->unconfirmed - lost.count);
    }
    shard_discard(shard, &unsent->outbox);
    unsent->unconfirmed = 0;
}

void lost_drop_unsent(struct shard *shard, struct unsent *unsent)
{
    drop_unsent(shard, unsent, NULL);
}

void lost_drop_output(struct peer *p)
{
    struct unsent unsent;

    lost_take_unsent(p, &unsent);
    drop_unsent(p->shard, &unsent, p);
}
