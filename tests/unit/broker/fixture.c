#include "tests/unit/broker/fixture.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "node/broker/api/task.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/membership.h"
#include "node/broker/cluster/route.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/session/client_session.h"
#include "node/broker/session/protocol_session.h"
#include "node/broker/session/turn.h"
#include "node/broker/shard/keepalive.h"
#include "node/monitor/system_account/system_account.h"
#include "tests/unit/support/account_lock.h"

#include <assert.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define START_NS (1000 * CLOCK_NS_PER_SEC)
#define WRITE_PIECES 3
#define SCRATCH_BYTES 512
#define LARGE_WRITE_PIECES 64 /* as in the runtime */
#define LARGE_SCRATCH_BYTES (64 << 10)
#define LINE_SIZE 1024

struct record {
    struct record *next;
    unsigned from;
    size_t len;
    char *data; /* exactly as long as needed, so that AddressSanitizer finds reads beyond it */
};

/* The other side of a connection, and what the runtime keeps for it. */
struct guest {
    struct peer *peer;
    char *kept; /* an incomplete operation */
    size_t kept_len;
    bool was_waiting; /* when that was kept */
    bool was_dirty;   /* the shard wants it to be written */
    bool is_gone;     /* closed; only its texts remain */
    struct guest *next;
};

struct fixture fixture;

static struct guest *guests;
static struct random chance; /* how much one write takes */

/* --- records between shards ------------------------------------------------------------------- */

static char *fake_ring_reserve(void *arg, unsigned to, size_t len)
{
    struct shard *from = arg;
    struct fake_ring *ring = &fixture.rings[from->index][to];

    assert(to != from->index && to < fixture.shard_count);
    assert(ring->reserved == NULL);
    assert(len > 0 && len <= SHARD_MESSAGES_RECORD_MAX);
    if (ring->is_full)
        return NULL;
    ring->reserved = calloc(1, sizeof *ring->reserved);
    if (ring->reserved == NULL)
        return NULL;
    ring->reserved->data = malloc(len);
    if (ring->reserved->data == NULL) {
        free(ring->reserved);
        ring->reserved = NULL;
        return NULL;
    }
    ring->reserved->from = from->index;
    ring->reserved->len = len;
    return ring->reserved->data;
}

static void fake_ring_commit(void *arg, unsigned to, size_t len, size_t block_bytes)
{
    struct shard *from = arg;
    struct fake_ring *ring = &fixture.rings[from->index][to];

    (void)block_bytes;
    assert(ring->reserved != NULL && ring->reserved->len == len);
    *ring->last = ring->reserved;
    ring->last = &ring->reserved->next;
    ring->reserved = NULL;
    ring->count++;
}

static bool carry_one(unsigned from, unsigned to, bool ends_turn)
{
    struct fake_ring *ring = &fixture.rings[from][to];
    struct record *record = ring->first;

    if (record == NULL)
        return false;
    ring->first = record->next;
    if (ring->first == NULL)
        ring->last = &ring->first;
    ring->count--;
    fixture.records++;
    if (record->len > fixture.longest)
        fixture.longest = record->len;
    while (!delivery_receive(fixture.shards[to], from, bytes_of(record->data, record->len)))
        fixture.unfinished_records++;
    step_end(fixture.shards[to]);
    if (ends_turn)
        turn_end(fixture.shards[to]);
    free(record->data);
    free(record);
    return true;
}

void fixture_carry_within_turn(unsigned from, unsigned to)
{
    while (carry_one(from, to, false))
        continue;
}

/* Tasks wait like records. */
static struct {
    struct task *task;
    unsigned to;
} tasks[64];
static unsigned task_count;

static void send_task(struct shard *from, struct task *task, unsigned to)
{
    (void)from;
    assert(task_count < sizeof tasks / sizeof tasks[0]);
    tasks[task_count].task = task;
    tasks[task_count++].to = to;
}

/* Stands for a slow task in the queue of tasks. */
struct carrier {
    struct task task; /* first */
    struct slow_task *slow;
};

static void work_and_finish(struct task *task, struct shard *shard)
{
    struct slow_task *slow = ((struct carrier *)task)->slow;

    if (!slow->is_abandoned)
        slow->work(&slow->task);
    slow->task.done(&slow->task, shard);
}

static void discard_carried(struct task *task)
{
    task = &((struct carrier *)task)->slow->task;
    task->discard(task);
}

static void begin_work(struct shard *from, struct slow_task *slow)
{
    struct carrier carrier = {.task = {.done = work_and_finish, .discard = discard_carried},
                              .slow = slow};

    static_assert(sizeof carrier <= sizeof slow->check, "it fits the part for the runtime");
    task_send(from, memcpy(&slow->check, &carrier, sizeof carrier), from->index);
}

static void visit_all(struct shard *home, void (*visit)(void *context, struct shard *shard),
                      void *context)
{
    (void)home;
    for (unsigned i = 0; i < fixture.shard_count; i++)
        visit(context, fixture.shards[i]);
}

void fixture_carry(void)
{
    bool has_moved = true;

    while (has_moved) {
        has_moved = false;
        for (unsigned i = 0; i < task_count; i++)
            tasks[i].task->done(tasks[i].task, fixture.shards[tasks[i].to]);
        task_count = 0;
        for (unsigned from = 0; from < fixture.shard_count; from++) {
            shard_messages_retry(fixture.shards[from]);
            for (unsigned to = 0; to < fixture.shard_count; to++)
                has_moved = carry_one(from, to, true) || has_moved;
        }
    }
    fixture_check();
}

/* Does what the runtime does at the end of a shard's turn. */
static void end_turn(struct shard *shard)
{
    turn_end(shard);
    if (!fixture.info_is_due)
        return;
    fixture.info_is_due = false;
    for (unsigned i = 0; i < fixture.shard_count; i++)
        turn_update_info(fixture.shards[i]);
}

/* --- start and end ---------------------------------------------------------------------------- */

static const struct options stock = {
    .host = (char *)(uintptr_t)"0.0.0.0",
    .server_name = (char *)(uintptr_t)"world",
    .port = 4222,
    .max_control_line = 4096,
    .max_payload = 1 << 20,
    .max_pending = 64 << 20,
    .max_connections = 65536,
    .ping_interval_ns = 120 * (int64_t)CLOCK_NS_PER_SEC,
    .ping_max = 2,
    .write_deadline_ns = 10 * (int64_t)CLOCK_NS_PER_SEC,
};

static uint64_t thread_clock(const struct shard *shard)
{
    return step_visits(&shard->step) * FIXTURE_NS_PER_VISIT +
           table_collisions * FIXTURE_NS_PER_COLLISION + fixture.worked_ns;
}

static uint64_t step_clock(const struct shard *shard)
{
    fixture.worked_ns += fixture.work_ns_a_reading;
    fixture.absent_ns += fixture.absent_ns_a_reading;
    return thread_clock(shard) + fixture.absent_ns;
}

static int log_fd = -1;

void fixture_keep_log(void)
{
    char path[] = "/tmp/natter-log-XXXXXX";

    log_fd = mkstemp(path);
    if (log_fd < 0 || !log_open(&(struct log_options){.level = LOG_INFO, .path = path}))
        abort();
    unlink(path);
}

const char *fixture_log(void)
{
    static char text[8000];
    ssize_t len = pread(log_fd, text, sizeof text - 1, 0);

    text[len > 0 ? len : 0] = '\0';
    return text;
}

static bool fake_ring_is_drained(void *arg, unsigned to)
{
    return fixture.rings[((const struct shard *)arg)->index][to].first == nullptr;
}

static bool open_shard(unsigned index)
{
    struct shard *shard = &fixture.shard_memory[index];

    for (unsigned to = 0; to < FIXTURE_SHARDS_MAX; to++)
        fixture.rings[index][to].last = &fixture.rings[index][to].first;
    if (!delivery_init(shard, &fixture.broker, index, fixture.shard_count, fixture.seed))
        return false;
    fixture.shards[index] = shard;
    shard->options = &fixture.options;
    shard->now_ns = fixture.now_ns;
    shard->step.clock = (struct step_clock){.now_ns = step_clock, .thread_ns = thread_clock};
    shard->callbacks = (struct shard_callbacks){.arg = shard,
                                                .reserve = fake_ring_reserve,
                                                .commit = fake_ring_commit,
                                                .is_drained = fake_ring_is_drained,
                                                .post = send_task,
                                                .work = begin_work,
                                                .visit_all = visit_all};
    return true;
}

bool fixture_try_open(unsigned shards)
{
    assert(shards <= FIXTURE_SHARDS_MAX);
    log_open(&(struct log_options){.level = LOG_ERROR});
    fixture = (struct fixture){.options = stock, .shard_count = shards, .seed = 42};
    fixture.now_ns = START_NS;
    random_init(&chance, fixture.seed);
    if (!broker_init(&fixture.broker, &fixture.options, shards > 1 ? &account_lock : NULL))
        return false;
    fixture.broker.audits_fast_path = true;
    account_lock_allow_several(&fixture.broker.accounts);
    for (unsigned i = 0; i < shards; i++) {
        if (open_shard(i))
            continue;
        while (i-- > 0)
            delivery_fini(fixture.shards[i]);
        broker_fini(&fixture.broker);
        return false;
    }
    MODULES_WITH (entry, protocols) { /* the tests of features open these themselves */
        if (entry->module->open != nullptr && !entry->module->open(fixture.shards[SHARD_HOME]))
            abort();
    }
    return true;
}

void fixture_open(unsigned shards)
{
    bool is_open = fixture_try_open(shards);

    assert(is_open);
}

void fixture_check(void)
{
    assert(account_lock_is_free());
    if (++fixture.checks > FIXTURE_CHECKS_FULL && fixture.checks % 32 != 0)
        return;
    for (unsigned i = 0; i < fixture.shard_count; i++) {
        delivery_check(fixture.shards[i]);
        assert(!delivery_is_pending(fixture.shards[i]->delivery));
    }
    accounts_check(&fixture.broker.accounts);
    if (fixture.broker.cluster != NULL)
        cluster_check(fixture.broker.cluster);
}

static void forget_guests(void)
{
    while (guests != NULL) {
        struct guest *next = guests->next;

        free(guests->kept);
        free(guests);
        guests = next;
    }
}

void fixture_close(void)
{
    fixture.checks = 0; /* the last state is always checked */
    for (struct guest *p = guests; p != NULL; p = p->next) {
        if (!p->is_gone)
            fixture_part(p->peer);
    }
    fixture_carry();
    MODULES_CALL(stop, fixture.shards[0]);
    if (fixture.broker.cluster != NULL)
        membership_fini(fixture.broker.cluster);
    for (unsigned i = 0; i < fixture.shard_count; i++)
        delivery_fini(fixture.shards[i]);
    broker_fini(&fixture.broker);
    if (fixture.closed != NULL)
        fixture.closed();
    forget_guests();
    texts_forget();
}

/* --- peers ------------------------------------------------------------------------------------ */

static struct guest *guest_of(struct peer *p)
{
    return p->owner;
}

bool fixture_attend(struct peer *p)
{
    struct guest *guest = calloc(1, sizeof *guest);

    if (guest == NULL)
        return false;
    guest->peer = p;
    p->owner = guest;
    guest->next = guests;
    guests = guest;
    return true;
}

void fixture_part(struct peer *p)
{
    struct shard *shard = p->shard;

    guest_of(p)->is_gone = true;
    peer_free(p);
    end_turn(shard);
    fixture_check();
}

uint64_t fixture_next_cid(void)
{
    return atomic_fetch_add(&fixture.broker.last_cid, 1) + 1;
}

/* --- clients ---------------------------------------------------------------------------------- */

struct client *join_saying(unsigned shard, const char *connect)
{
    struct peer_setup setup = {.shard = fixture.shards[shard],
                               .cid = fixture_next_cid(),
                               .ip = "192.0.2.7",
                               .port = 5555,
                               .has_handshake = fixture.has_handshake,
                               .port_kind = fixture.port_kind,
                               .now_ns = fixture.now_ns};
    struct client *c = protocol_begin_client(&setup);

    if (c == NULL)
        return NULL;
    if (!fixture_attend(&c->peer)) {
        peer_free(&c->peer);
        return NULL;
    }
    if (connect != NULL) {
        char line[LINE_SIZE];
        /* Like real clients, it turns "pedantic" off, which would keep it from the fast path. */
        int len =
            connect[1] == '"' && strstr(connect, "\"pedantic\"") == NULL
                ? snprintf(line, sizeof line, "CONNECT {\"pedantic\":false,%s\r\n", connect + 1)
                : snprintf(line, sizeof line, "CONNECT %s\r\n", connect);

        assert(len > 0 && len < LINE_SIZE);
        say(c, line);
    }
    fixture_check();
    return c;
}

struct client *join(unsigned shard)
{
    struct client *c = join_saying(
        shard, "{\"verbose\":false,\"pedantic\":false,\"headers\":true,\"protocol\":1}");

    if (c == NULL)
        return NULL;
    say(c, "PING\r\n");
    heard(c);
    return c;
}

void leave(struct client *c)
{
    fixture_part(&c->peer);
    if (!fixture.is_still)
        fixture_carry();
}

void release(struct client *c)
{
    c->peer.is_paused = false;
}

/* --- input ------------------------------------------------------------------------------------ */

/* Keeps what turn_input() has not consumed, as the runtime does. */
static void keep_rest(struct guest *p, struct bytes rest)
{
    char *kept = NULL;

    if (rest.len > 0 && !peer_is_ending(p->peer)) {
        size_t need = peer_need(p->peer, rest);

        assert(need > rest.len || peer_is_waiting(p->peer));
        kept = malloc(rest.len);
        if (kept == NULL)
            peer_close(p->peer, STATUS_OUT_OF_MEMORY);
        else
            memcpy(kept, rest.data, rest.len);
    }
    free(p->kept);
    p->was_waiting = peer_is_waiting(p->peer);
    p->kept = kept;
    p->kept_len = kept == NULL ? 0 : rest.len;
}

static void give(struct guest *p, struct bytes in, struct block *holder)
{
    size_t taken = turn_input(p->peer, in, holder, fixture.now_ns);

    assert(taken <= in.len);
    keep_rest(p, bytes_after(in, taken));
}

/* Presents the kept bytes and <more> together, in a block of exactly that length. */
static void present(struct guest *p, struct bytes more)
{
    struct block_pool *pool = &p->peer->shard->blocks;
    size_t len = p->kept_len + more.len;
    struct block *block = block_take(pool, len);

    if (block == NULL) {
        peer_close(p->peer, STATUS_OUT_OF_MEMORY);
        return;
    }
    if (p->kept_len > 0)
        memcpy(block->data, p->kept, p->kept_len);
    memcpy(block->data + p->kept_len, more.data, more.len);
    give(p, bytes_of(block->data, len), fixture.pieces == WHOLE ? block : NULL);
    if (fixture.pieces != WHOLE)
        memset(block->data, '#', len); /* nobody may read it any more */
    block_unref(block);
}

/* Tests write the outboxes themselves, when they look at them. */
static void note_write(struct peer *p)
{
    guest_of(p)->was_dirty = true;
}

static void note_turn(struct peer *p, bool is_dirty)
{
    guest_of(p)->was_dirty |= is_dirty;
}

static void publish_nothing(struct shard *shard)
{
    (void)shard; /* fixture_carry() does this */
}

static uint64_t stopped_clock(const struct shard *shard)
{
    (void)shard;
    return fixture.now_ns;
}

void fixture_serve(void)
{
    static const struct turn_callbacks callbacks = {.serve = note_turn,
                                                    .write = note_write,
                                                    .publish = publish_nothing,
                                                    .now_ns = stopped_clock};

    for (unsigned i = 0; i < fixture.shard_count; i++) {
        peer_end_gathering(fixture.shards[i]); /* the clock stands still */
        do {
            turn_serve(fixture.shards[i], &callbacks, false);
        } while (turn_goes_on(fixture.shards[i]));
    }
}

/* Most tests let output pile up without writing it, and without letting time pass. */
static void drop_holds(void)
{
    for (unsigned i = 0; i < fixture.shard_count && !fixture.keeps_holds; i++) {
        if (fixture.shards[i]->pace.holds == NULL)
            continue;
        pace_fini(&fixture.shards[i]->pace);
        for (struct guest *p = guests; p != NULL; p = p->next) {
            if (!p->is_gone && peer_is_held(p->peer))
                peer_set_held(p->peer, i, false);
        }
    }
}

/* A client that has used up its step goes on in the next turn. */
static void present_rest(struct guest *p)
{
    while (p->was_waiting && !peer_is_ending(p->peer)) {
        drop_holds();
        if ((p->peer->waits & WAIT_SHARDS) != 0 && !fixture.is_still)
            fixture_carry();
        turn_tick(p->peer->shard, fixture.now_ns);
        if (peer_is_waiting(p->peer))
            return;
        present(p, bytes_of("", 0));
    }
}

void peer_says(struct peer *p, struct bytes text)
{
    size_t step = fixture.pieces == BYTE_BY_BYTE ? 1 : text.len;

    if (text.len == 0)
        present(guest_of(p), text);
    for (size_t at = 0; at < text.len && !peer_is_ending(p); at += step)
        present(guest_of(p), bytes_of(text.data + at, step));
    present_rest(guest_of(p));
    end_turn(p->shard);
    if (!fixture.is_still)
        fixture_carry();
    drop_holds();
    fixture_check();
}

void say_bytes(struct client *c, struct bytes text)
{
    peer_says(&c->peer, text);
}

void say(struct client *c, const char *text)
{
    say_bytes(c, bytes_of_str(text));
}

void sayf(struct client *c, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    say(c, text_from(format, args));
    va_end(args);
}

const char *refusal_of(const char *subject, enum loss reason)
{
    return text_of(
        "-ERR 'Permissions Violation for Publish to subject \"%s\", dropped (%s): %s'\r\n", subject,
        loss_name(reason), loss_text(reason));
}

void say_large(struct client *c, const char *subject, char fill, size_t size)
{
    sayf(c, "PUB %s %zu\r\n%s\r\n", subject, size, large(fill, size));
}

/* --- output ----------------------------------------------------------------------------------- */

/* Writes a part of what one writev() would take to <out>. */
static size_t write_some(struct peer *p, char *out, size_t room, bool is_large)
{
    /* Both end with their arrays, so that AddressSanitizer finds writes beyond them. */
    static struct iovec iov_memory[LARGE_WRITE_PIECES];
    static char scratch[LARGE_SCRATCH_BYTES];
    size_t iov_max = is_large ? LARGE_WRITE_PIECES : WRITE_PIECES;
    size_t scratch_len = is_large ? LARGE_SCRATCH_BYTES : SCRATCH_BYTES;
    struct iovec *iov = iov_memory + LARGE_WRITE_PIECES - iov_max;
    size_t pieces = outbox_gather(&p->outbox, iov, iov_max, scratch + sizeof scratch - scratch_len,
                                  scratch_len);
    size_t total = 0;
    size_t used = 0;
    bool is_blocked;

    assert(pieces > 0 && pieces <= iov_max);
    for (size_t i = 0; i < pieces; i++)
        total += iov[i].iov_len;
    assert(total > 0 && total <= p->outbox.pending);
    total = random_below(&chance, 2) == 0 ? total : 1 + random_below(&chance, (uint32_t)total);
    if (total > room)
        total = room;
    for (size_t i = 0; i < pieces && used < total; i++) {
        size_t n = iov[i].iov_len < total - used ? iov[i].iov_len : total - used;

        memcpy(out + used, iov[i].iov_base, n);
        used += n;
    }
    is_blocked = total < peer_writable(p) && random_below(&chance, 2) == 0;
    keepalive_written(p, total, is_blocked, fixture.now_ns);
    return total;
}

/* More may follow what is in the outbox now: see peer_refill(). */
struct bytes peer_hears(struct peer *p)
{
    size_t cap = peer_writable(p);
    char *out = text_room(cap);
    size_t used = 0;

    fixture_serve();
    assert(cap == 0 || guest_of(p)->was_dirty);
    while (peer_writable(p) > 0) {
        if (used + p->outbox.pending > cap) {
            cap = 2 * (used + p->outbox.pending);
            out = memcpy(text_room(cap), out, used);
        }
        used += write_some(p, out + used, peer_writable(p), false);
    }
    out[used] = '\0';
    guest_of(p)->was_dirty = false;
    fixture_check();
    return bytes_of(out, used);
}

struct bytes heard_bytes(struct client *c)
{
    return peer_hears(&c->peer);
}

const char *heard(struct client *c)
{
    return heard_bytes(c).data;
}

struct bytes heard_part(struct client *c, size_t n)
{
    struct peer *p = &c->peer;
    size_t len;
    char *out;

    fixture_serve();
    len = n < peer_writable(p) ? n : peer_writable(p);
    out = text_room(len);
    for (size_t used = 0; used < len;)
        used += write_some(p, out + used, len - used, random_below(&chance, 4) == 0);
    return bytes_of(out, len);
}

void peer_takes(struct peer *p, size_t n)
{
    size_t len;

    fixture_serve();
    do {
        len = n < p->outbox.pending ? n : p->outbox.pending;
        n -= len;
        keepalive_written(p, len, len < p->outbox.pending, fixture.now_ns);
    } while (n > 0 && p->outbox.pending > 0);
    fixture_check();
}

void take(struct client *c, size_t n)
{
    peer_takes(&c->peer, n);
}

/* --- time ------------------------------------------------------------------------------------- */

/* Presents kept input of peers that are no longer waiting. */
static void go_on(void)
{
    for (struct guest *p = guests; p != NULL; p = p->next) {
        if (p->is_gone || !p->was_waiting || peer_is_waiting(p->peer) || peer_is_closing(p->peer))
            continue;
        p->was_waiting = false;
        peer_says(p->peer, bytes_of("", 0));
    }
}

static void tick(uint64_t now_ns)
{
    for (unsigned i = 0; i < fixture.shard_count; i++) {
        for (struct peer *p = fixture.shards[i]->peers; p != nullptr; p = p->next) {
            if (p->deadlines == DEADLINES_AWAIT_WRITE && !fixture.writes_late)
                p->deadlines = DEADLINES_RUN;
        }
        turn_tick(fixture.shards[i], now_ns);
        end_turn(fixture.shards[i]);
    }
    go_on();
    fixture_check();
}

static uint64_t next_due(void)
{
    uint64_t next = TIMERS_NEVER;

    for (unsigned i = 0; i < fixture.shard_count; i++) {
        uint64_t due = turn_next_due(fixture.shards[i]);

        next = due < next ? due : next;
    }
    return next;
}

unsigned held_ms(struct peer *p)
{
    unsigned ms = 0;

    for (; peer_is_held(p) && ms < HELD_MS_MAX; ms++) {
        fixture_serve();
        pass(0.001);
        fixture_carry();
    }
    return ms;
}

void pass(double seconds)
{
    uint64_t end = fixture.now_ns + (uint64_t)(seconds * (double)CLOCK_NS_PER_SEC);
    uint64_t due;

    while ((due = next_due()) <= end) {
        fixture.now_ns = due > fixture.now_ns ? due : fixture.now_ns;
        tick(fixture.now_ns);
    }
    fixture.now_ns = end;
    tick(end);
}
