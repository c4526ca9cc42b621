#include "node/broker/session/protocol_session.h"

#include "node/auth/tokens.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/login/end_user_limits.h"
#include "node/broker/session/client_session.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/config/permissions.h"

#include <stdlib.h>

void protocol_info_changed(struct peer *p)
{
    struct client *c = client_of(p);

    if (protocol_of(c)->notify != NULL &&
        (client_must_move(c) || broker_asks_to_move(p->shard->broker, p->cid)))
        protocol_of(c)->notify(c, NOTICE_MOVE, bytes_of("", 0));
}

/* Returns how long the client may be silent before it is stale, as with the keep alive of MQTT. 0: no limit. */
static uint64_t silence_of(const struct client *c)
{
    return client_is_logged_in(c) && protocol_of(c)->silence_ns != NULL
               ? protocol_of(c)->silence_ns(c)
               : 0;
}

static struct ping_rules protocol_ping_rules(const struct peer *p)
{
    struct ping_rules rules = client_kind.ping_rules(p);
    const struct client *c = (const struct client *)p;
    uint64_t silence_ns = silence_of(c);

    /* Many libraries for Redis and MQTT do not read while the application handles a message. */
    rules.may_block = client_is_logged_in(c) && !protocol_of(c)->is_http;
    rules.must_speak = silence_ns > 0;
    if (rules.must_speak)
        rules.interval_ns = silence_ns;
    return rules;
}

/* Moves the deadline for the client's silence on input, so the timer of a punctual client never fires. To save work, it
 * does so only once a sixth of the time has passed. */
static void renew_silence(struct client *c)
{
    struct peer *p = &c->peer;
    uint64_t silence_ns = silence_of(c);

    if (silence_ns == 0 || keepalive_is_overdue(p) ||
        p->ping_due_ns >= p->heard_ns + silence_ns / 6 * 5)
        return;
    keepalive_ping_at(p, p->heard_ns + silence_ns);
    /* The timer would ask TCP which messages have arrived, but it does not fire. */
    if (p->confirmed_msgs != p->out_msgs)
        keepalive_ask_tcp(p);
}

static size_t protocol_input(struct peer *p, struct bytes in, struct block *input_block)
{
    struct client *c = client_of(p);
    size_t taken;

    renew_silence(c);
    if (client_is_logged_in(c) || !protocol_of(c)->logs_in_first)
        client_session_begin_input(c);
    p->shard->delivery->input.input_block = input_block;
    taken = protocol_of(c)->input(c, in);
    p->shard->delivery->input.input_block = NULL;
    protocol_end_copies(p->shard);
    client_session_end_input(c);
    return taken;
}

static size_t protocol_need(const struct peer *p, struct bytes rest)
{
    const struct client *c = (const struct client *)p;

    return protocol_of(c)->need == NULL ? rest.len + 1 : protocol_of(c)->need(c, rest);
}

/* STATUS_DENIED during a login means valid credentials of another user. client_login() returns that to the module. */
static void protocol_send_error(struct peer *p, enum status st)
{
    struct client *c = client_of(p);

    if (st == STATUS_NOT_AUTHORIZED && c->login.has_expired && protocol_of(c)->is_http)
        st = STATUS_AUTH_EXPIRED;
    if (st == STATUS_DENIED && c->login_attempt != ATTEMPT_NONE)
        client_set_login_attempt(c, ATTEMPT_OTHER_USER, true);
    else if (protocol_of(c)->send_error != NULL)
        protocol_of(c)->send_error(c, st);
}

static uint64_t protocol_expired(struct peer *p)
{
    uint64_t stay_ns = client_expired(p);

    return protocol_of(client_of(p))->outlives_token(client_of(p)) ? CLOCK_NS_PER_SEC : stay_ns;
}

static void protocol_explain(struct peer *p, const char *reason)
{
    protocol_of(client_of(p))->explain(client_of(p), reason);
}

static void protocol_regroup(struct peer *p)
{
    client_regroup(p);
    protocol_of(client_of(p))->moved(client_of(p));
}

static void protocol_ping(struct peer *p)
{
    protocol_of(client_of(p))->notify(client_of(p), NOTICE_IDLE, bytes_of("", 0));
}

static void protocol_resumed(struct peer *p)
{
    struct client *c = client_of(p);
    bool is_measured;

    if (protocol_of(c)->resumed == NULL)
        return;
    step_start(p->shard);
    is_measured = end_user_begin_work(p);
    protocol_of(c)->resumed(c);
    protocol_end_copies(p->shard);
    client_session_end_input(c);
    if (is_measured)
        end_user_end_work(p);
}

/* Starts the login timeout for a protocol with <logs_in_first>, even if the client is admitted as the default user. */
static void expect_login(struct client *c)
{
    if (protocol_of(c)->logs_in_first && !client_is_logged_in(c) &&
        c->login_attempt == ATTEMPT_NONE && c->peer.admit_due_ns == 0 &&
        c->peer.shard->options->auth != NULL)
        login_expect_connect(&c->peer);
}

static void protocol_options_changed(struct peer *p)
{
    client_kind.options_changed(p);
    expect_login(client_of(p));
}

/* Runs <last>, which may publish the will of the client. */
static void run_after_end(struct client *c, void (*last)(struct client *c))
{
    struct peer *p = &c->peer;
    struct shard *shard = p->shard;
    bool is_measured = end_user_begin_work(p);
    uint64_t msgs_before = p->in_msgs;
    uint64_t bytes_before = p->in_bytes;

    c->checks = CHECKS_NEEDED;
    last(c);
    delivery_flush(shard);
    protocol_end_copies(shard);
    if (is_measured)
        end_user_end_work(p);
    shard->stats.in_msgs += p->in_msgs - msgs_before;
    shard->stats.in_bytes += p->in_bytes - bytes_before;
    shard->delivery->receiver_shards = 0; /* no client waits for a will */
}

static void end_protocol(struct client *c)
{
    if (protocol_of(c)->end != NULL)
        protocol_of(c)->end(c, c->peer.status);
}

static void protocol_free(struct peer *p)
{
    peer_set_life(p, LIFE_ENDED);
    run_after_end(client_of(p), end_protocol);
    client_kind.free(p);
}

static void count_lingering(struct client *c, int change)
{
    c->peer.shard->broker->lingering_clients += (uint32_t)change;
    if (c->login.user != NULL && c->login.user->usage != NULL)
        c->login.user->usage->held += (uint32_t)change;
}

size_t client_linger(struct client *c)
{
    const struct user *user = c->login.user;
    size_t user_bytes = 0;

    peer_set_life(&c->peer, LIFE_LINGERING);
    tokens_count_subscriptions(user, 0);
    count_lingering(c, 1);
    if (user != NULL && user->is_issued)
        user_bytes = sizeof *user + strlen(user->name) + permissions_bytes(user->permissions);
    return client_memory_bytes(c) + client_waiting_bytes(c) + user_bytes;
}

void client_end_lingering(struct client *c, void (*last)(struct client *c))
{
    c->peer.flow = &c->peer.shard->ready.unauthenticated;
    client_set_checks(c); /* a reload may have changed its account */
    run_after_end(c, last);
    timers_cancel(&c->peer.shard->timers, &c->peer.deadline.timer);
    peer_unmark(&c->peer); /* a slow receiver may have paused it */
    count_lingering(c, -1);
    client_free_rest(c);
}

static struct peer_kind kinds[PORT_KINDS];

/* Runs before main(), after client_protocol.c has made its table. */
__attribute__((constructor)) static void make_kinds(void)
{
    for (unsigned kind = PORT_OF_MODULES; kind < client_protocol_count; kind++) {
        const struct protocol *protocol = &client_protocols[kind];
        struct peer_kind *own = &kinds[kind];

        *own = client_kind;
        own->extra_bytes = protocol->state_bytes;
        own->format = protocol->format;
        own->input = protocol_input;
        own->need = protocol_need;
        own->options_changed = protocol_options_changed;
        own->send_error = protocol_send_error;
        own->ping_rules = protocol_ping_rules;
        own->resumed = protocol_resumed;
        own->free = protocol_free;
        own->expired = protocol->outlives_token == NULL ? client_expired : protocol_expired;
        own->explain = protocol->explain == NULL ? NULL : protocol_explain;
        own->regroup = protocol->moved == NULL ? client_regroup : protocol_regroup;
        own->ping = protocol->notify == NULL ? NULL : protocol_ping;
        own->info_changed = protocol->notify == NULL ? NULL : protocol_info_changed;
    }
}

struct client *protocol_begin_client(const struct peer_setup *setup)
{
    struct peer_setup with_kind = *setup;
    struct client *c;

    with_kind.kind = client_protocol_is_module(setup->port_kind) ? &kinds[setup->port_kind] : NULL;
    c = client_session_begin(&with_kind);
    if (c != NULL && with_kind.kind != NULL) {
        c->connect.verbose = c->connect.pedantic = false;
        c->connect.no_responders = protocol_of(c)->notify != NULL;
        c->connect.headers =
            protocol_of(c)->format != NULL && protocol_of(c)->format->write != NULL;
        client_options_changed(&c->peer);
        client_set_checks(c);
        expect_login(c);
    }
    return c;
}
