#include "tests/sim/lookupd.h"

#include "lib/nats/nkey.h"
#include "lookupd/registry/members/server_session.h"
#include "tests/sim/sim.h"

#include <assert.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define LATE_NS_MAX (100 * SIM_MS_NS) /* timers of the registry fire up to this late */
#define TURNS_BETWEEN_CHECKS 1024     /* for clusters with is_unchecked */
#define BYTEWISE_MAX 400              /* longer input is not read byte by byte: too slow */

/* One connection's session, and its unread input. */
struct sim_lookupd_conn {
    struct sim_end *end;
    struct server_session *session;
    struct sim_text unread; /* an incomplete operation */
    struct sim_lookupd_conn *next_dirty;
    bool is_dirty;
};

static void on_wake(struct deadline *deadline, uint64_t now_ns);
static const struct sim_program lookupd_program;

static const struct registry_options default_options = {
    .datacenter = "dc1",
    .system_account = "$SYS",
    .name = "",
    .cluster = "",
    .user = "",
    .password = "",
    .max_nodes = 4096,
    .max_subjects = 1000000,
    .auth_timeout_ns = 2 * (int64_t)SIM_SECOND_NS,
    .ping_interval_ns = 3 * (int64_t)SIM_SECOND_NS,
    .ping_max = 2,
    .tombstone_for_ns = 60 * (int64_t)SIM_SECOND_NS,
};

static struct sim_lookupd *lookupd_of(struct sim_host *host)
{
    return (struct sim_lookupd *)host;
}

void sim_lookupd_init(struct sim_lookupd *lookupd, struct sim *sim, unsigned index, unsigned number)
{
    *lookupd = (struct sim_lookupd){.options = default_options};
    sim_host_init(&lookupd->host, &lookupd_program, sim, index);
    snprintf(lookupd->host.name, sizeof lookupd->host.name, "lookup%u", number);
    lookupd->options.name = lookupd->host.name;
    lookupd->wake.act = on_wake;
}

/* --- CPU time -------------------------------------------------------------------------------------- */

static uint64_t spent_ns(const struct sim_lookupd *lookupd)
{
    struct timespec now = {0};

    if (lookupd->is_timed)
        clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &now);
    return (uint64_t)now.tv_sec * SIM_SECOND_NS + (uint64_t)now.tv_nsec;
}

static size_t pass_input(struct sim_lookupd *lookupd, struct server_session *session,
                         struct bytes in)
{
    uint64_t begin_ns = spent_ns(lookupd);
    size_t taken = server_session_input(session, in);

    lookupd->spent_ns += spent_ns(lookupd) - begin_ns;
    return taken;
}

static void tick_registry(struct sim_lookupd *lookupd)
{
    uint64_t begin_ns = spent_ns(lookupd);

    registry_tick(&lookupd->registry);
    lookupd->spent_ns += spent_ns(lookupd) - begin_ns;
}

/* --- start, end, pause ----------------------------------------------------------------------------- */

static uint64_t wall_of(const struct sim_lookupd *lookupd)
{
    return SIM_WALL_NS + sim_host_now(&lookupd->host);
}

/* The id must come from the seed, not from the system's random numbers. */
static void choose_id(struct sim_lookupd *lookupd)
{
    struct random *random = &lookupd->host.sim->random;
    uint8_t key[NKEY_BYTES];

    for (size_t i = 0; i < sizeof key; i++)
        key[i] = (uint8_t)random_next(random);
    nkey_encode(NKEY_SERVER, key, lookupd->registry.server_id);
}

static void start_lookupd(struct sim_host *host)
{
    struct sim_lookupd *lookupd = lookupd_of(host);
    bool is_done =
        registry_init(&lookupd->registry, &lookupd->options, random_next(&host->sim->random),
                      sim_host_now(host), wall_of(lookupd));

    assert(is_done && lookupd->dirty == NULL);
    instances_init(&lookupd->instances, &lookupd->registry);
    lookupd->instances.is_passive = true;
    choose_id(lookupd);
    host->port = SIM_LOOKUPD_PORT;
    lookupd->registry.route_port = host->port;
    sim_log(&host->sim->trace, "%s starts at %s as %.8s", host->name, host->ip,
            lookupd->registry.server_id);
    sim_lookupd_begin(lookupd);
    sim_lookupd_end(lookupd);
}

static void end_lookupd(struct sim_host *host)
{
    struct sim_lookupd *lookupd = lookupd_of(host);

    assert(!lookupd->is_in_turn && lookupd->dirty == NULL);
    lookupd->is_in_turn = true; /* prevents further writes */
    sim_network_abandon(host);
    lookupd->is_in_turn = false;
    lookupd->dirty = NULL;
    while (lookupd->registry.leaving > 0) /* nodes with many subjects */
        registry_tick(&lookupd->registry);
    assert(lookupd->registry.member_count == 0);
    instances_check(&lookupd->registry);
    registry_check(&lookupd->registry);
    instances_fini(&lookupd->registry);
    registry_fini(&lookupd->registry);
    sim_unset(host->sim, &lookupd->wake);
}

static void pause_lookupd(struct sim_host *host)
{
    sim_unset(host->sim, &lookupd_of(host)->wake);
}

/* Timers or input come first, at random. */
static void resume_lookupd(struct sim_host *host)
{
    struct sim_lookupd *lookupd = lookupd_of(host);

    sim_lookupd_begin(lookupd);
    if (sim_below(host->sim, 2) == 0)
        tick_registry(lookupd);
    sim_lookupd_end(lookupd);
}

/* --- sessions -------------------------------------------------------------------------------------- */

static void mark_dirty(struct sim_lookupd_conn *conn)
{
    struct sim_lookupd *lookupd = lookupd_of(conn->end->host);

    assert(lookupd->is_in_turn);
    if (conn->is_dirty)
        return;
    conn->is_dirty = true;
    conn->next_dirty = lookupd->dirty;
    lookupd->dirty = conn;
}

static void on_session_dirty(struct server_session *session)
{
    mark_dirty(session->owner);
}

static void conn_free(struct sim_lookupd_conn *conn)
{
    conn->end->owner = NULL;
    server_session_free(conn->session);
    sim_text_fini(&conn->unread);
    free(conn);
}

static void open_session(struct sim_end *end)
{
    struct sim_lookupd *lookupd = lookupd_of(end->host);
    struct sim_lookupd_conn *conn = calloc(1, sizeof *conn);

    assert(conn != NULL);
    sim_lookupd_begin(lookupd);
    conn->end = end;
    conn->session = server_session_open(&lookupd->registry, sim_end_other(end)->ip,
                                        (uint16_t)sim_between(end->host->sim, 32768, 60999));
    assert(conn->session != NULL);
    conn->session->owner = conn;
    conn->session->wake = on_session_dirty;
    end->owner = conn;
    sim_lookupd_end(lookupd);
}

/* Passes all unread input in a block of exactly its length and frees it, so that sanitizers see any later access. */
static void pass_unread_input(struct sim_lookupd_conn *conn, struct bytes more)
{
    char *block;
    size_t len;
    size_t taken;

    sim_text_add(&conn->unread, more);
    len = conn->unread.len;
    block = malloc(len);
    assert(block != NULL);
    memcpy(block, conn->unread.data, len);
    taken = pass_input(lookupd_of(conn->end->host), conn->session, bytes_of(block, len));
    assert(taken <= len);
    free(block);
    sim_text_drop(&conn->unread, taken);
}

static size_t piece_of(struct random *random, uint32_t manner, size_t len)
{
    if (manner > 2 || len == 1)
        return len;
    if (manner == 0 && len <= BYTEWISE_MAX)
        return 1;
    return 1 + random_below(random, (uint32_t)len);
}

/* Lookup daemons must not receive messages, except deregistrations and those of the system account. This misses
 * messages that begin in an earlier segment. */
static void expect_no_message(struct sim_end *end, struct bytes text)
{
    while (text.len > 0) {
        struct bytes line = bytes_take_until(&text, '\n');

        /* The segment may end within the subject. */
        if ((bytes_skip(&line, "RMSG $G ") || bytes_skip(&line, "HMSG $G ")) &&
            !bytes_start_with(bytes_of_str(MICRO_DEREGISTRATION_SUBJECT),
                              bytes_take_until(&line, ' ')))
            sim_fail("%s receives a message from %s", end->host->name,
                     sim_end_other(end)->host->name);
    }
}

static void read_session(struct sim_end *end, struct bytes text)
{
    struct sim_lookupd *lookupd = lookupd_of(end->host);
    struct sim_lookupd_conn *conn = end->owner;
    struct random *random = &end->host->sim->random;
    uint32_t manner = random_below(random, 20);

    expect_no_message(end, text);
    sim_lookupd_begin(lookupd);
    for (size_t at = 0, n; at < text.len && !conn->session->is_closing; at += n) {
        n = piece_of(random, manner, text.len - at);
        pass_unread_input(conn, bytes_of(text.data + at, n));
    }
    mark_dirty(conn);
    sim_lookupd_end(lookupd);
}

static void close_session(struct sim_end *end, enum status why)
{
    struct sim_lookupd *lookupd = lookupd_of(end->host);

    (void)why;
    sim_lookupd_begin(lookupd);
    conn_free(end->owner);
    sim_end_close(end);
    sim_lookupd_end(lookupd);
}

static void session_has_room(struct sim_end *end)
{
    struct sim_lookupd *lookupd = lookupd_of(end->host);
    struct sim_lookupd_conn *conn = end->owner;

    if (conn->session->out.len == 0)
        return;
    sim_lookupd_begin(lookupd);
    mark_dirty(conn);
    sim_lookupd_end(lookupd);
}

static void abandon_session(struct sim_end *end)
{
    conn_free(end->owner);
}

static bool session_has_output(const struct sim_end *end)
{
    const struct sim_lookupd_conn *conn = end->owner;

    return conn->session->out.len > 0;
}

static const struct sim_program lookupd_program = {.start = start_lookupd,
                                                   .end = end_lookupd,
                                                   .pause = pause_lookupd,
                                                   .resume = resume_lookupd,
                                                   .connected = open_session,
                                                   .read = read_session,
                                                   .hang_up = close_session,
                                                   .has_room = session_has_room,
                                                   .abandon = abandon_session,
                                                   .has_output = session_has_output};

/* --- turns ----------------------------------------------------------------------------------------- */

void sim_lookupd_begin(struct sim_lookupd *lookupd)
{
    assert(lookupd->host.state == HOST_UP && !lookupd->is_in_turn);
    lookupd->is_in_turn = true;
    registry_set_time(&lookupd->registry, sim_host_now(&lookupd->host), wall_of(lookupd));
}

/* Writes as much as there is room for. Then frees the session if it is closing. */
static void write_session(struct sim_lookupd_conn *conn)
{
    struct sim_end *end = conn->end;
    struct buffer *out = &conn->session->out;
    size_t room = sim_end_room(end);
    size_t len = out->len < room ? out->len : room;

    if (len > 0) {
        sim_end_send(end, bytes_of(buffer_bytes(out).data, len));
        buffer_take(out, len);
    }
    if (!conn->session->is_closing)
        return;
    conn_free(conn);
    sim_end_close(end);
}

static void set_wake(struct sim_lookupd *lookupd)
{
    struct sim *sim = lookupd->host.sim;
    uint64_t now_ns = sim_host_now(&lookupd->host);
    uint64_t due = registry_next_due(&lookupd->registry);

    sim_unset(sim, &lookupd->wake);
    if (due != UINT64_MAX)
        sim_set(sim, &lookupd->wake,
                (due > now_ns ? due - now_ns : 0) + sim_between(sim, 0, LATE_NS_MAX));
}

void sim_lookupd_end(struct sim_lookupd *lookupd)
{
    struct sim_lookupd_conn *conn;

    assert(lookupd->is_in_turn);
    while ((conn = lookupd->dirty) != NULL) {
        lookupd->dirty = conn->next_dirty;
        conn->is_dirty = false;
        write_session(conn);
    }
    set_wake(lookupd);
    lookupd->is_in_turn = false;
    lookupd->turns++;
    if (!lookupd->host.sim->options.is_unchecked || lookupd->turns % TURNS_BETWEEN_CHECKS == 0) {
        registry_check(&lookupd->registry);
        instances_check(&lookupd->registry);
    }
}

static void on_wake(struct deadline *deadline, uint64_t now_ns)
{
    struct sim_lookupd *lookupd =
        (struct sim_lookupd *)((char *)deadline - offsetof(struct sim_lookupd, wake));

    (void)now_ns;
    sim_lookupd_begin(lookupd);
    tick_registry(lookupd);
    sim_lookupd_end(lookupd);
}
