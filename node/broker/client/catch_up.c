#include "node/broker/client/catch_up.h"

#include "lib/base/clock.h"
#include "lib/nats/subject.h"
#include "node/broker/account/stream_import.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/replay.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"

#include <stdio.h>
#include <stdlib.h>

#define VISITS_MAX 2000                      /* of one refill */
#define REFRESH_NS (5 * CLOCK_NS_A_SECOND)   /* an idle reader gets a newer id so often */
#define SILENT_NS (3600 * CLOCK_NS_A_SECOND) /* then a source goes into the floor of ids */

enum reader_state { READER_SUBSCRIBING, READER_BEHIND, READER_LIVE };

/* An event_id in as few bytes as it needs. */
struct small_id {
    void *bytes;
    size_t len;
};

/* The history of one account, and how far a reader has come in it. */
struct place {
    struct account *account; /* held: a reload may end the import */
    uint64_t cursor;
};

struct reader {
    struct deadline deadline; /* first */
    struct timers *timers;
    struct client *client;
    struct small_id reached;
    /* Live: the messages that it had before, and that may still arrive. Behind: see <excused> in history.h. */
    struct small_id had;
    struct position last; /* of the last live message, which several subscriptions may match */
    struct place *places; /* <account_count> of them; nearly always that is <sole> */
    struct place sole;
    uint32_t
        issuer; /* this node's source. By that a restarted node knows that an id is not from its cluster */
    uint8_t account_count;
    uint8_t state; /* enum reader_state */
    bool has_id;
    bool has_gap;  /* "gap" is due */
    bool was_live; /* it has got "live" */
    uint16_t sid_len;
    char sid[];
};

static struct reader *reader_of(const struct client *c)
{
    return c->waiting == NULL ? NULL : c->waiting->reader;
}

static void load_id(const struct small_id *small, struct event_id *id)
{
    id->floor_ns = id->count = 0;
    if (small->len > 0)
        memcpy(id, small->bytes, small->len);
}

static void save_id(struct reader *r, struct small_id *small, const struct event_id *id)
{
    size_t len = event_id_bytes(id);
    void *bytes = len == small->len ? small->bytes : realloc(small->bytes, len);

    if (bytes == NULL)
        peer_close(&r->client->peer, STATUS_OUT_OF_MEMORY);
    else
        *small = (struct small_id){memcpy(bytes, id, len), len};
}

size_t catch_up_write_reply(const struct event_id *id, char out[CATCH_UP_REPLY_MAX])
{
    size_t len = sizeof CATCH_UP_PREFIX - 1;

    memcpy(out, CATCH_UP_PREFIX, len);
    return len + event_id_write(id, out + len);
}

/* <id> NULL: the event has none. */
static void send_event(struct reader *r, const char *word, const struct event_id *id)
{
    struct peer *p = &r->client->peer;
    char line[CATCH_UP_REPLY_MAX + 32] = " ";
    size_t len = id == NULL ? 0 : 1 + catch_up_write_reply(id, line + 1);

    len += (size_t)snprintf(line + len, sizeof line - len, " %zu\r\n%s\r\n", strlen(word), word);
    peer_send(p, bytes_of_str("MSG " CATCH_UP_SUBJECT " "));
    peer_send(p, bytes_of(r->sid, r->sid_len));
    peer_send(p, bytes_of(line, len));
}

static void continue_in(struct reader *r, uint64_t wait_ns)
{
    if (!timers_set(r->timers, &r->deadline.timer, r->client->peer.shard->now_ns + wait_ns))
        peer_close(&r->client->peer, STATUS_OUT_OF_MEMORY);
}

static uint64_t wall_ago(const struct reader *r, uint64_t ns)
{
    uint64_t wall_ns = broker_wall_ns(r->client->peer.shard);

    return wall_ns > ns ? wall_ns - ns : 0;
}

/* --- live ------------------------------------------------------------------------------------- */

/* Lets the id cover other subjects, too. Otherwise it would be too old for a node that has lost their messages. */
static void follow_progress(struct reader *r, const struct history_progress *progress,
                            struct event_id *id)
{
    bool has_gap = false;

    for (uint32_t i = 0; i < progress->missing.count; i++) {
        has_gap |= !event_id_covers(id, progress->missing.last[i]);
        event_id_add(id, progress->missing.last[i]);
    }
    event_id_join(id, &progress->settled);
    event_id_shorten(id, wall_ago(r, SILENT_NS), r->issuer);
    if (has_gap)
        send_event(r, "gap", id);
}

static void refresh_id(struct reader *r)
{
    struct history_progress progress;
    struct event_id before;
    struct event_id id;

    load_id(&r->reached, &before);
    load_id(&r->reached, &id);
    for (uint32_t i = 0; i < r->account_count; i++) {
        history_copy_progress(r->places[i].account, &progress);
        follow_progress(r, &progress, &id);
    }
    if (!event_id_equal(&id, &before))
        send_event(r, "id", &id);
    save_id(r, &r->reached, &id);
    continue_in(r, REFRESH_NS);
}

static void on_due(struct deadline *deadline, uint64_t now_ns)
{
    struct reader *r = (struct reader *)deadline;

    (void)now_ns;
    if (r->state == READER_LIVE)
        refresh_id(r);
    else
        peer_refill(&r->client->peer, REFILL_SOME);
}

static bool has_account(const struct reader *r, const struct account *account)
{
    for (uint32_t i = 0; i < r->account_count; i++) {
        if (r->places[i].account == account)
            return true;
    }
    return false;
}

bool catch_up_reads(const struct client *c, const struct account *account)
{
    const struct reader *r = reader_of(c);

    return r != NULL && (r->state == READER_SUBSCRIBING || has_account(r, account));
}

bool catch_up_advance(struct client *c, struct position position,
                      const struct history_progress *progress, bool has_rule, struct event_id *id)
{
    struct reader *r = reader_of(c);

    if (r->state != READER_LIVE || position.time_ns == 0 ||
        (position.source == r->last.source && position.time_ns == r->last.time_ns))
        return false;
    load_id(&r->had, id);
    if (event_id_find(id, position.source) != NULL && event_id_covers(id, position))
        return false;
    if (has_rule && c->peer.outbox.pending > WAITING_PASS_BYTES) {
        r->state = READER_BEHIND;
        for (uint32_t i = 0; i < r->account_count; i++)
            r->places[i].cursor = 0;
        return false;
    }
    r->last = position;
    load_id(&r->reached, id);
    follow_progress(r, progress, id);
    event_id_add(id, position);
    save_id(r, &r->reached, id);
    return true;
}

/* --- behind ----------------------------------------------------------------------------------- */

/* One refill. */
struct portion {
    struct history_reading reading; /* first */
    struct client *client;
    struct account *account;
    size_t pending_max;
    struct subscription *sub;    /* that wants the current message */
    struct bytes subject;        /* as the client knows it */
    struct subscription *ending; /* it has a maximum, so the portion ends after its message */
    bool ended_soon;
    bool has_failed;
    char name[TRANSFORM_RESULT_MAX];
};

static bool accepts(struct portion *p, struct subscription *sub,
                    const struct stream_import *imported, struct bytes subject)
{
    p->reading.visits -= p->reading.visits > 1;
    if (!subscription_is_plain(sub) || subscription_is_exhausted(sub) ||
        !subject_matches(subscription_pattern(imported == NULL ? sub : imported->sub), subject))
        return false;
    p->sub = sub;
    p->subject = stream_import_subject(imported, subject, p->name);
    return p->subject.len > 0 && client_may_receive(sub, p->subject);
}

static bool wants(struct history_reading *reading, struct bytes subject)
{
    struct portion *p = (struct portion *)reading;
    const struct stream_import *imported;
    struct subscription *sub;

    for (uint32_t at = 0;
         p->account == p->client->account && (sub = table_next(&p->client->subs, &at)) != NULL;) {
        if (accepts(p, sub, NULL, subject))
            return true;
    }
    for (uint32_t at = 0; (imported = table_next(&p->client->stream_imports, &at)) != NULL;) {
        if (imported->account == p->account && accepts(p, imported->original, imported, subject))
            return true;
    }
    return false;
}

static bool take(struct history_reading *reading, const struct last_value *message)
{
    struct portion *p = (struct portion *)reading;
    char reply[CATCH_UP_REPLY_MAX];

    p->ending = p->sub->deliver_max != 0 ? p->sub : NULL;
    p->ended_soon = subscription_ends_soon(p->sub);
    p->has_failed =
        !replay_send_kept(p->sub, p->subject,
                          bytes_of(reply, catch_up_write_reply(reading->reached, reply)), message);
    return !p->has_failed && p->ending == NULL && p->client->peer.outbox.pending < p->pending_max;
}

/* Returns true if the reader has all messages. */
static bool send_portion(struct reader *r, struct event_id *id)
{
    struct client *c = r->client;
    struct shard *shard = c->peer.shard;
    struct account *payer = step_set_payer(shard, c->account);
    struct event_id had;
    struct portion p = {.reading = {.reached = id,
                                    .excused = &had,
                                    .visits = VISITS_MAX,
                                    .is_resuming = r->has_id && !r->was_live,
                                    .wants = wants,
                                    .take = take},
                        .client = c,
                        .pending_max = replay_portion_end(c)};
    bool is_done = c->peer.outbox.pending < p.pending_max;

    load_id(&r->had, &had);
    for (uint32_t i = 0; is_done && i < r->account_count; i++) {
        p.account = r->places[i].account;
        is_done = history_read(p.account, &r->places[i].cursor, shard->now_ns, &p.reading);
    }
    r->has_gap = p.reading.has_gap;
    if (p.sub != NULL)
        c->waiting->replayed_bytes = waiting_mark_outbox(c);
    if (p.ending != NULL)
        client_note_delivered(c, p.ending, p.ended_soon);
    if (p.has_failed)
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
    step_count(shard, VISITS_MAX - p.reading.visits);
    step_set_payer(shard, payer);
    return is_done;
}

/* The reader is new, or has just got "gap". So it does not count on any message so far. */
static void excuse_all(struct reader *r)
{
    struct event_id had = {0};

    for (uint32_t i = 0; i < r->account_count; i++)
        history_cover_all(r->places[i].account, &had);
    save_id(r, &r->had, &had);
}

static void leave_places(struct reader *r)
{
    while (r->account_count > 0)
        account_release(r->places[--r->account_count].account);
}

static bool has_too_many_subscriptions(const struct client *c)
{
    return table_count(&c->subs) + table_count(&c->stream_imports) > CATCH_UP_SUBSCRIPTIONS_MAX;
}

static void go_live(struct reader *r, struct event_id *id)
{
    if (r->account_count == 0) {
        send_event(r, "live", NULL);
        catch_up_end(r->client, NULL);
        return;
    }
    save_id(r, &r->had, id);
    event_id_shorten(id, wall_ago(r, SILENT_NS), r->issuer);
    save_id(r, &r->reached, id);
    send_event(r, r->was_live ? "id" : "live", id);
    r->state = READER_LIVE;
    r->was_live = true;
    continue_in(r, REFRESH_NS);
}

void catch_up_refill(struct client *c)
{
    struct reader *r = reader_of(c);
    uint64_t wait_ns;
    struct event_id id;
    bool is_done = false;

    /* Last values come first. Their end is followed by this call. */
    if (r == NULL || r->state != READER_BEHIND || c->waiting->replays != NULL || c->peer.is_closing)
        return;
    wait_ns = work_budget_throttled_ns(&c->account->work_budget, c->peer.shard->now_ns);
    if (r->account_count > 0 && has_too_many_subscriptions(c)) {
        leave_places(r);
        r->has_gap = true;
    }
    load_id(&r->reached, &id);
    if (wait_ns == 0 && !r->has_gap)
        is_done = send_portion(r, &id);
    if (r->has_gap) {
        send_event(r, "gap", NULL);
        r->has_gap = false;
        excuse_all(r);
        is_done = wait_ns == 0 && send_portion(r, &id);
    }
    if (is_done) {
        go_live(r, &id);
        return;
    }
    save_id(r, &r->reached, &id);
    if (c->peer.outbox.pending == 0)
        continue_in(r, wait_ns + 1);
}

/* --- beginning and end ------------------------------------------------------------------------ */

bool catch_up_begin(struct client *c, struct bytes subject, struct bytes sid)
{
    struct reader *r = waiting_begin(c) ? calloc(1, sizeof *r + sid.len) : NULL;
    struct event_id id;

    if (r == NULL)
        return false;
    catch_up_end(c, NULL);
    c->waiting->reader = r;
    r->deadline.act = on_due;
    r->timers = &c->peer.shard->timers;
    r->client = c;
    r->places = &r->sole;
    r->sid_len = (uint16_t)sid.len;
    memcpy(r->sid, sid.data, sid.len);
    if (subject.len >= sizeof CATCH_UP_PREFIX - 1) {
        r->has_id =
            event_id_read(bytes_after(subject, sizeof CATCH_UP_PREFIX - 1), &id) && id.count > 0;
        r->has_gap = !r->has_id;
        if (r->has_id)
            save_id(r, &r->reached, &id);
    }
    return true;
}

static void add_account(struct reader *r, struct account *account, const struct subscription *sub)
{
    if (!subscription_is_plain(sub) || !history_exists(account) || has_account(r, account) ||
        !last_values_overlap(account, subscription_pattern(sub)))
        return;
    if (r->account_count == CATCH_UP_ACCOUNTS_MAX) {
        r->has_gap = true;
        return;
    }
    if (r->account_count == 1) {
        struct place *places = calloc(CATCH_UP_ACCOUNTS_MAX, sizeof *places);

        if (places == NULL) {
            peer_close(&r->client->peer, STATUS_OUT_OF_MEMORY);
            return;
        }
        places[0] = r->sole;
        r->places = places;
    }
    account_hold(account);
    r->places[r->account_count++] = (struct place){.account = account};
}

/* False if the id is from another cluster, or has the local source of another node, which is then removed. If this node
 * knows only some sources, it will hear of the others, and notice a hole then. */
static bool check_sources(const struct reader *r, struct event_id *id)
{
    const char *server_id = r->client->peer.shard->broker->server_id;
    uint32_t count = id->count;
    bool knows_any = count == 0;

    id->count = 0;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t source = id->last[i].source;
        bool is_known = false;

        for (uint32_t a = 0; a < r->account_count && !is_known; a++)
            is_known = source == history_source(r->places[a].account, server_id) ||
                       history_knows(r->places[a].account, source);
        knows_any |= is_known;
        if (is_known || (source & HISTORY_LOCAL) == 0)
            id->last[id->count++] = id->last[i];
    }
    return knows_any && id->count == count;
}

bool catch_up_is_subscribing(const struct client *c)
{
    return reader_of(c) != NULL && reader_of(c)->state == READER_SUBSCRIBING;
}

void catch_up_start(struct client *c)
{
    struct reader *r = reader_of(c);
    const struct stream_import *imported;
    const struct subscription *sub;
    struct event_id id;

    if (!catch_up_is_subscribing(c))
        return;
    r->state = READER_BEHIND;
    if (has_too_many_subscriptions(c)) {
        r->has_gap = true;
        return;
    }
    step_count(c->peer.shard, table_count(&c->subs) + table_count(&c->stream_imports));
    for (uint32_t at = 0; (sub = table_next(&c->subs, &at)) != NULL;)
        add_account(r, c->account, sub);
    for (uint32_t at = 0; (imported = table_next(&c->stream_imports, &at)) != NULL;)
        add_account(r, imported->account, imported->sub);
    load_id(&r->reached, &id);
    /* A recent floor shows that the id had no room for all sources. */
    r->has_gap |= !check_sources(r, &id) || id.floor_ns > wall_ago(r, SILENT_NS / 2);
    if (r->account_count == 0)
        return;
    if (!r->has_id)
        excuse_all(r);
    r->issuer = history_source(r->places[0].account, c->peer.shard->broker->server_id);
    event_id_shorten(&id, 0, r->issuer);
    save_id(r, &r->reached, &id);
}

bool catch_up_replaces_value(const struct client *c, const struct account *account,
                             struct bytes subject)
{
    return catch_up_reads(c, account) &&
           history_replaces_value(account, subject, reader_of(c)->has_id);
}

void catch_up_end(struct client *c, const struct bytes *sid)
{
    struct reader *r = reader_of(c);

    if (r == NULL || (sid != NULL && !bytes_equal(*sid, bytes_of(r->sid, r->sid_len))))
        return;
    timers_cancel(r->timers, &r->deadline.timer);
    leave_places(r);
    free(r->reached.bytes);
    free(r->had.bytes);
    if (r->places != &r->sole)
        free(r->places);
    free(r);
    c->waiting->reader = NULL;
}

void catch_up_follow_client(struct client *c)
{
    struct reader *r = reader_of(c);

    if (r == NULL || r->timers == &c->peer.shard->timers)
        return;
    timers_cancel(r->timers, &r->deadline.timer);
    r->timers = &c->peer.shard->timers;
    continue_in(r, 1);
}

size_t catch_up_bytes(const struct client *c)
{
    const struct reader *r = reader_of(c);

    if (r == NULL)
        return 0;
    return sizeof *r + r->sid_len + r->reached.len + r->had.len +
           (r->places == &r->sole ? 0 : CATCH_UP_ACCOUNTS_MAX * sizeof *r->places);
}
