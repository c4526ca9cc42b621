#include "node/broker/client/client.h"

#include "lib/base/log.h"
#include "lib/base/text.h"
#include "lib/nats/route_url.h"
#include "node/auth/certificate.h"
#include "node/broker/account/stream_import.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client_auth.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/client/closed_clients.h"
#include "node/broker/client/permission_cache.h"
#include "node/broker/client/revocation.h"
#include "node/broker/client/silent_member.h"
#include "node/broker/client/stored.h"
#include "node/broker/client/waiting.h"
#include "node/broker/login/login_rate_limit.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/lost.h"
#include "node/broker/shard/shard.h"
#include "node/broker/shard/traffic.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

/* Each idle connection has one, and malloc() rounds up in steps of 16 bytes. */
static_assert(sizeof(struct client) <= 776, "keep idle connections small");

/* --- +OK and -ERR ---------------------------------------------------------------------------- */

void client_send_ok(struct client *c)
{
    if (c->connect.verbose)
        peer_send(&c->peer, bytes_of_str("+OK\r\n"));
}

static void send_denial(struct client *c, const struct denial *denial)
{
    PEER_SEND(&c->peer, bytes_of_str("-ERR 'Permissions Violation for "),
              bytes_of_str(denial->what), bytes_of_str(" \""), denial->name,
              bytes_of_str(denial->queue.len > 0 ? "\" using queue \"" : ""), denial->queue,
              bytes_of_str("\""), bytes_of_str(text_or_empty(denial->more)), denial->of,
              bytes_of_str(text_or_empty(denial->end)), bytes_of_str("'\r\n"));
}

void client_deny(struct client *c, const struct denial *denial)
{
    peer_log_refusal(&c->peer, STATUS_DENIED);
    if (c->peer.kind->explain != NULL) {
        char text[STATUS_ERROR_MAX];

        snprintf(text, sizeof text, "Permissions Violation for %s \"%.*s\"%s", denial->what,
                 BYTES_ARG(denial->name),
                 denial->more == NULL || denial->end != NULL ? "" : denial->more);
        c->peer.kind->explain(&c->peer, text);
    }
    if (c->peer.kind->send_error == NULL)
        send_denial(c, denial);
}

void client_note_refused_subscription(struct client *c, struct bytes pattern, enum status why)
{
    if (c->peer.refused_subscriptions < UINT16_MAX)
        c->peer.refused_subscriptions++;
    log_ratelimited(LOG_WARN, "client.subscription_refused",
                    "cid=%llu ip=%s account=\"%s\" user=\"%s\" status=%s subject=\"%.*s\"",
                    (unsigned long long)c->peer.cid, c->peer.ip, c->account->name,
                    login_user_name(&c->login), status_name(why), BYTES_ARG(pattern));
    traffic_count_loss(c->peer.shard, &(struct traffic_loss){.account = c->account,
                                                             .subject = pattern,
                                                             .peer = &c->peer,
                                                             .count = 1});
}

void client_send_refusal(struct client *c, const char *what, struct bytes subject,
                         struct verdict verdict)
{
    char why[200];

    snprintf(why, sizeof why, ", dropped (%s): %s%s%s", loss_name(verdict.reason),
             loss_text(verdict.reason), verdict.limit == LIMIT_NONE ? "" : ": ",
             limit_names[verdict.limit]);
    send_denial(c, &(struct denial){.what = what, .name = subject, .more = why});
}

/* The Ruby client reconnects after any -ERR, and never returns to that server if it needs a login. */
static bool survives_errors(const struct client *c)
{
    return c->connect.lang == nullptr || strstr(c->connect.lang, "ruby") == nullptr;
}

void client_tell_verdict(struct client *c, struct bytes subject, struct verdict verdict)
{
    const struct protocol *protocol = &client_protocols[c->port_kind];

    if (protocol->on_verdict != nullptr && verdict.kind != VERDICT_ACCEPTED)
        protocol->on_verdict(c, verdict);
    if (client_protocol_is_module(c->port_kind) || verdict.reason == LOSS_PUBLISH_DENIED)
        return;
    if (verdict.kind != VERDICT_REFUSED) {
        client_send_ok(c);
    } else if (c->connect.verbose) {
        client_send_refusal(c, "Publish to", subject, verdict);
    } else if (!c->connect.publish_acks && !c->has_refusal && survives_errors(c)) {
        /* After the usual words, nats.js would fail the oldest of its open requests to this subject. */
        client_send_refusal(c, "Publish to subject", subject, verdict);
        c->has_refusal = true;
    }
}

void client_await_receipts(struct client *c, uint64_t due_ns)
{
    c->awaits_intakes = true;
    if (!peer_wait_until(&c->peer, WAIT_OPERATION, due_ns))
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
}

/* --- INFO ------------------------------------------------------------------------------------ */

/* Returns the connect_urls for a client: this node's first, unless it is shutting down, then those
 * of the other nodes.
 *
 * If there are no other nodes, the client gets no list, since it already has an address that works.
 * But if it was told of other nodes that are gone now, it gets a list with this node only, because
 * clients ignore an empty one. If lookup daemons advertise addresses, or with no_advertise, the list
 * has only those of the daemons. */
static struct server_urls urls_for_client(const struct broker *broker, const struct client *client,
                                          const char *items[CLIENT_URLS_MAX])
{
    const char *ip = client->peer.ip;
    const struct server_urls sources[] = {
        broker_urls_for(&broker->own_urls[client->port_kind], ip),
        broker_urls_for(&broker->cluster_urls[client->port_kind], ip)};
    struct server_urls urls = {.items = items};
    bool includes_own_urls = !broker_is_leaving(broker) &&
                             !client->peer.shard->options->no_advertise &&
                             !broker->cluster_urls[client->port_kind].are_from_lookupd &&
                             (sources[1].count > 0 || client->has_urls);

    for (size_t s = includes_own_urls ? 0 : 1; s < sizeof sources / sizeof sources[0]; s++) {
        for (size_t i = 0; i < sources[s].count && urls.count < CLIENT_URLS_MAX; i++)
            items[urls.count++] = sources[s].items[i];
    }
    return urls;
}

void client_send_info(struct client *client, bool names_account)
{
    struct broker *broker = client->peer.shard->broker;
    const struct options *options = client->peer.shard->options;
    struct port_options of_port = client_protocol_options(client->port_kind, options);
    uint16_t port = broker->ports[client->port_kind];
    const char *items[CLIENT_URLS_MAX];
    struct route_url advertised;
    struct server_info info = {
        .server_id = broker->server_id,
        .server_name = broker->server_name,
        .version = NATTER_VERSION,
        .proto = 1,
        .go = NATTER_LANGUAGE,
        .host = of_port.host,
        .port = port,
        .headers = !options->no_header_support,
        .tls_required = client->tls.is_required,
        .tls_verify = client->tls.is_mutual,
        .tls_available = client->tls.is_available,
        .max_payload = (int64_t)client->peer.limits.payload_max,
        .client_id = client->peer.cid,
        .client_ip = client->peer.network == ADDRESS_UNKNOWN ? NULL : client->peer.ip,
        .auth_required = client_auth_asks_for_credentials(client),
        .nonce = client->login.nonce,
        .publish_acks = client->connect.publish_acks,
        .safe_retries = client->connect.publish_acks,
        .ldm = client_must_move(client) || broker_asks_to_move(broker, client->peer.cid),
    };
    char line[SERVER_INFO_LINE_MAX];
    size_t len;

    if (of_port.advertise != NULL &&
        route_url_read(bytes_of_str(of_port.advertise), port, &advertised)) {
        info.host = advertised.host;
        info.port = advertised.port;
    }
    if (client->connect.heartbeats && client->peer.expires_ns > client->peer.shard->now_ns)
        info.expires_in_ms =
            (int64_t)((client->peer.expires_ns - client->peer.shard->now_ns) / CLOCK_NS_PER_MS) + 1;
    if (names_account) { /* only after the first PONG, as in nats-server */
        info.connect_info = true;
        info.remote_account = client->account->name;
        info.acc_is_sys = broker->has_system && client->account == &broker->system;
    }
    broker_read(broker);
    info.cluster = broker->cluster_name;
    if (broker->cluster_name != NULL)
        info.connect_urls = urls_for_client(broker, client, items);
    client->has_urls |= info.connect_urls.count > 0;
    len = server_info_write(&info, line, sizeof line);
    broker_read_end(broker);
    if (len == 0)
        peer_close(&client->peer, STATUS_OUT_OF_MEMORY);
    peer_send(&client->peer, bytes_of(line, len));
}

void client_send_due_info(struct client *c)
{
    if (c->info_is_due && c->connect.protocol >= 1)
        client_send_info(c, true);
    c->info_is_due = false;
}

void client_set_leaving(struct client *c, enum leaving to)
{
    if (c->leaving == LEAVING_RECORDED)
        return;
    /* Only a drain can be taken back. A client that finishes its jobs goes on with that when it is chosen. */
    assert(to >= c->leaving || (c->leaving == LEAVING_DRAINED && to == LEAVING_NO));
    assert(to != LEAVING_CHOSEN || c->leaving != LEAVING_DRAINED);
    c->leaving = to;
}

void client_choose_to_move(struct client *c)
{
    client_set_leaving(c, client_is_finishing(c) ? LEAVING_FINISHING : LEAVING_CHOSEN);
}

bool client_ask_to_move(struct client *c)
{
    if (client_protocols[c->port_kind].notify == NULL &&
        (!peer_has_ponged(&c->peer) || c->connect.protocol < 1))
        return false;
    client_choose_to_move(c);
    c->peer.kind->info_changed(&c->peer);
    return true;
}

bool client_resumes(const struct client *c)
{
    const struct protocol *protocol = &client_protocols[c->port_kind];

    if (c->peer.role == ROLE_WORKER)
        return false;
    if (protocol->resumes != nullptr)
        return protocol->resumes(c);
    return c->port_kind == PORT_WEBSOCKET && c->connect.heartbeats && c->connect.protocol >= 1 &&
           peer_has_ponged(&c->peer);
}

/* Calls finish_client() of the feature that has given the client work (api/module.h). False if there is none. */
static bool client_finish_work(struct client *c, bool (*close)(struct client *c))
{
    client_set_leaving(c, client_must_move(c) ? LEAVING_FINISHING : LEAVING_DRAINED);
    MODULES_WITH (entry, finish_client) {
        if (c->states[entry - modules] != NULL) {
            entry->module->finish_client(c, close);
            return true;
        }
    }
    return false;
}

/* A member of a work queue may take long to finish its jobs. It stays if the node was undrained meanwhile, unless
 * it must move anyway. */
static bool close_if_drained(struct client *c)
{
    if (!c->peer.shard->broker->is_drained && !client_must_move(c)) {
        client_set_leaving(c, LEAVING_NO);
        return false;
    }
    peer_close_in_order(&c->peer, STATUS_MOVED);
    return true;
}

bool client_closes_later(struct client *c)
{
    return c->awaits_intakes && client_protocols[c->port_kind].on_verdict != nullptr &&
           client_ask_to_move(c);
}

void client_move_away(struct client *c)
{
    if (client_closes_later(c) || client_finish_work(c, close_if_drained))
        return;
    if (client_protocols[c->port_kind].notify != NULL && c->peer.kind->has_interest(&c->peer))
        client_ask_to_move(c);
    else
        peer_close_in_order(&c->peer, STATUS_MOVED);
}

uint64_t client_expired(struct peer *p)
{
    struct client *c = client_of(p);
    const struct user *user = c->login.user;
    uint64_t wall_ns = broker_wall_ns(p->shard);

    if (!client_is_logged_in(c))
        return 0;
    client_set_login_stage(c, LOGIN_EXPIRED);
    if (user == NULL || user->kind != AUTH_JWT || user->is_end_user ||
        wall_ns >= user->expires_wall_ns + CLIENT_EXPIRED_NS)
        return 0;
    return client_finish_work(c, NULL) ? user->expires_wall_ns + CLIENT_EXPIRED_NS - wall_ns : 0;
}

void client_update_info(struct peer *p)
{
    struct client *c = client_of(p);

    if (!peer_has_ponged(&c->peer))
        c->info_is_due = true; /* it may not have sent its protocol version yet */
    else if (c->connect.protocol >= 1)
        client_send_info(c, false);
}

/* --- options and state ----------------------------------------------------------------------- */

void *client_state(const struct client *c)
{
    return (void *)(c + 1);
}

/* Traces on other shards read the name while they have locked an account. */
bool client_set_label(struct client *c, enum client_label label, struct bytes text)
{
    char **fields[] = {&c->connect.name, &c->connect.lang, &c->connect.version};
    char *before = *fields[label];
    char *copy = text.len == 0 ? NULL : bytes_dup(text);
    bool is_shared = client_subscription_count(c) > 0;

    if (is_shared)
        client_lock(c);
    *fields[label] = copy;
    if (is_shared)
        client_unlock(c);
    free(before);
    return text.len == 0 || copy != NULL;
}

struct client *shard_find_client(const struct shard *shard, uint64_t cid)
{
    struct peer *p = shard_find(shard, cid);

    return p == NULL ? NULL : client_of(p);
}

size_t client_memory_bytes(const struct client *c)
{
    size_t bytes = sizeof *c + c->peer.kind->extra_bytes + connect_text_bytes(&c->connect);

    if (!c->login.has_refusal && c->login.certificate != NULL)
        bytes += sizeof *c->login.certificate;
    return bytes + (c->permission_cache == NULL ? 0 : permission_cache_bytes(c->permission_cache));
}

void client_set_checks(struct client *c)
{
    login_rate_limit_reset(&c->peer);
    if (c->connect.pedantic || c->peer.role == ROLE_WORKER || c->peer.life >= LIFE_ENDED ||
        c->login.has_dropping_limit || atomic_load(&c->account->mappings) != NULL ||
        (c->permission_cache != NULL &&
         (!permission_cache_is_steady(c->permission_cache) || c->login.permissions->is_strict)))
        c->checks = CHECKS_NEEDED;
    else
        c->checks = c->peer.shard->broker->audits_fast_path ? CHECKS_AUDITED : CHECKS_SKIPPED;
}

void client_keep_on_home_shard(struct client *c)
{
    c->belongs_on_home = true;
    if (c->peer.shard->index != SHARD_HOME)
        atomic_store(&c->peer.shard->broker->has_misplaced_clients, true);
}

void client_options_changed(struct peer *p)
{
    struct client *c = client_of(p);
    const struct options *options = p->shard->options;
    uint32_t payload_max = login_payload_max(p, c->account);
    bool has_changed = p->limits.payload_max != 0 && p->limits.payload_max != payload_max;

    p->limits.control_line_max = (uint32_t)options->max_control_line;
    p->limits.connect_line_max = login_connect_line_max(options);
    p->limits.payload_max = payload_max;
    p->headers = c->connect.headers && !options->no_header_support;
    p->limits.headers_allowed = p->headers;
    if (has_changed)
        client_update_info(p);
}

/* --- messages that wait ---------------------------------------------------------------------- */

const struct slow_rules *client_slow_rules(const struct client *c)
{
    static const struct slow_rules none;

    return c->login.user == NULL ? &none : &c->login.user->slow_rules;
}

void client_refill(struct peer *p, enum refill how)
{
    struct client *c = client_of(p);

    if (c->waiting == NULL)
        return;
    if (how == REFILL_SOME)
        stored_refill(c, false);
    waiting_refill(c, how);
}

size_t client_backlog(const struct peer *p, [[maybe_unused]] const struct account *account)
{
    const struct waiting *w = ((const struct client *)p)->waiting;

    /* Messages that only await the interval of a rule are no backlog. */
    return p->outbox.pending + (w == nullptr ? 0 : w->oldest != nullptr ? w->bytes : w->held_bytes);
}

size_t client_module_bytes(const struct client *c)
{
    const struct protocol *protocol = &client_protocols[c->port_kind];

    return (protocol->held_bytes == NULL ? 0 : protocol->held_bytes(c)) +
           (stored_knows(c) ? store_callbacks->client_bytes(c) : 0);
}

size_t client_waiting_bytes(const struct client *c)
{
    return client_module_bytes(c) + (c->waiting == NULL ? 0 : waiting_memory_bytes(c));
}

void client_drop_waiting(struct client *c)
{
    if (c->waiting == NULL)
        return;
    stored_forget(c, NULL);
    waiting_clear(c);
}

/* --- creation and removal -------------------------------------------------------------------- */

/* The system account publishes the number of clients in each account but the global one. Lets it look for a change. */
static void note_account_change(const struct client *c)
{
    struct shard *shard = c->peer.shard;

    shard->has_system_changes |= c->account != &shard->broker->global;
}

struct client *client_new(const struct peer_setup *setup)
{
    struct client *c = calloc(1, sizeof *c + setup->kind->extra_bytes);

    if (c == NULL)
        return NULL;
    connect_init(&c->connect);
    if (!peer_init(&c->peer, setup)) {
        connect_fini(&c->connect);
        free(c);
        return NULL;
    }
    c->account = &setup->shard->broker->global;
    c->tls = setup->tls;
    c->port_kind = (uint8_t)setup->port_kind;
    client_set_checks(c);
    client_options_changed(&c->peer);
    atomic_fetch_add(&setup->shard->broker->connections, 1);
    atomic_fetch_add(&setup->shard->broker->total_connections, 1);
    return c;
}

void client_set_login_stage(struct client *c, enum login_stage to)
{
    /* Other protocols skip LOGIN_SENT. A client whose token expires before its login is done has no jobs to finish. */
    assert(to >= c->login_stage && (to != LOGIN_EXPIRED || client_is_logged_in(c)));
    c->login_stage = to;
}

void client_set_login_attempt(struct client *c, enum login_attempt to, bool has_failed)
{
    /* One attempt runs at a time, and ends when the module has got its result. */
    assert((c->login_attempt == ATTEMPT_NONE) == (to == ATTEMPT_FIRST || to == ATTEMPT_FURTHER));
    if (has_failed && c->login_attempt == ATTEMPT_FIRST)
        c->login.has_credentials = false;
    c->login_attempt = to;
}

void client_note_login(struct client *c)
{
    _Atomic uint64_t *counts = c->peer.shard->broker->port_counts[c->port_kind];

    /* no_auth_user admits a client before its CONNECT, which may then be refused. */
    if (client_is_logged_in(c) || !c->login.is_admitted || c->login.verification != NULL ||
        c->login.has_failed || c->peer.status == STATUS_NODE_FULL)
        return;
    counts[PORT_CLIENTS]++;
    counts[PORT_LOGINS]++;
    client_set_login_stage(c, LOGIN_DONE);
    atomic_fetch_add(&c->account->logged_in, 1);
    note_account_change(c);
    MODULES_CALL_IN(events, peer_joined, &c->peer);
}

enum status client_join(struct client *c, struct account *account)
{
    assert(table_count(&c->subs) == 0);
    account_make_local(account);
    if (!account_enter(account))
        return STATUS_ACCOUNT_FULL;
    if (!login_enter_account(&c->peer, account)) {
        account_leave(account);
        return STATUS_OUT_OF_MEMORY;
    }
    if (c->login.is_admitted) {
        login_leave_account(&c->peer, c->account);
        account_leave(c->account);
    }
    if (client_is_logged_in(c)) {
        atomic_fetch_sub(&c->account->logged_in, 1);
        atomic_fetch_add(&account->logged_in, 1);
    }
    atomic_fetch_sub(&c->account->subscription_bytes, c->subscription_bytes);
    atomic_fetch_add(&account->subscription_bytes, c->subscription_bytes);
    c->account = account;
    peer_set_flow(&c->peer, FLOW_ACCOUNTS + account->index);
    note_account_change(c);
    client_set_checks(c);
    client_options_changed(&c->peer);
    return STATUS_OK;
}

/* Remembers the client for /connz, once, and while it still has its subscriptions. */
static void record_closed(struct client *c)
{
    struct shard *shard = c->peer.shard;

    if (c->leaving != LEAVING_RECORDED)
        closed_clients_add(shard->closed_clients, c, shard->now_ns,
                           (uint32_t)shard->options->max_closed_clients);
    client_set_leaving(c, LEAVING_RECORDED);
}

bool client_shed(struct peer *p)
{
    struct client *c = client_of(p);
    struct subscription *shed[SHED_COUNT];
    uint32_t count = 0;
    size_t bytes = 0;

    if (table_count(&c->subs) <= SHED_COUNT)
        return true;
    record_closed(c);
    /* Collect the subscriptions first, because removing one moves others within the table. */
    while (count < SHED_COUNT && bytes < SHED_BYTES) {
        struct subscription *sub = table_next(&c->subs, &c->shed_at);

        if (sub == NULL) {
            /* The table has become smaller, or removed items have moved others back. */
            c->shed_at = 0;
            if (count > 0)
                break;
            continue;
        }
        shed[count++] = sub;
        bytes += subscription_pattern(sub).len;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (c->waiting != NULL)
            waiting_forget(c, shed[i], lost_reason_of_closing(p));
        client_drop_subscription(c, shed[i]);
    }
    return false;
}

static void leave_features(struct client *c)
{
    MODULES_WITH (entry, client_freed) {
        if (c->states[entry - modules] != NULL) {
            entry->module->client_freed(c);
            c->states[entry - modules] = NULL;
        }
    }
}

void client_free_rest(struct client *c)
{
    leave_features(c); /* a will may have given it a new state */
    permission_cache_free(c->permission_cache);
    login_end(&c->peer);
    connect_fini(&c->connect);
    free(c);
}

void client_free(struct peer *p)
{
    struct client *c = client_of(p);

    /* Monitoring records the subscriptions, and waiting messages point to them, so these two steps come first. */
    record_closed(c);
    client_drop_waiting(c);
    free(c->waiting);
    c->waiting = NULL;
    silent_member_end(c);
    revocation_forget(c);
    client_drop_all_subscriptions(c);
    leave_features(c);
    client_charge(c, -(int64_t)c->subscription_bytes);
    p->shard->has_new_interest = true;
    note_account_change(c);
    /* Leave each count and limit that the client has entered, depending on how far its login got. */
    if (client_is_logged_in(c)) {
        _Atomic uint64_t *counts = p->shard->broker->port_counts[c->port_kind];

        counts[PORT_CLIENTS]--;
        /* A client that was kicked on purpose does not count, so that it causes no alert. */
        if (p->status != STATUS_KICKED)
            counts[PORT_CUT_OFFS] += status_reason_is_cut_off(status_reason(p->status), true);
        atomic_fetch_sub(&c->account->logged_in, 1);
    }
    if (c->login.is_admitted) {
        struct shard_stats traffic = peer_traffic(p);

        usage_gather(&c->account->past, &traffic);
        login_leave_account(p, c->account);
        if (!c->login.is_turned_away)
            account_leave(c->account);
    }
    atomic_fetch_sub(c->login.is_turned_away ? &p->shard->broker->turned_away
                                             : &p->shard->broker->connections,
                     1);
    login_leave_node(p);
    login_rate_limit_end(p);
    peer_fini(p);
    if (p->life != LIFE_LINGERING)
        client_free_rest(c);
}

void client_check(const struct peer *p)
{
    const struct client *c = (const struct client *)p;
    const struct subscription *sub;

    table_check(&c->subs);
    for (uint32_t at = 0; (sub = table_next(&c->subs, &at)) != NULL;) {
        assert(sub->peer == p);
        /* Flushing waiting messages can exhaust a subscription. It is then removed only with the next message for
         * it. */
        assert(!subscription_is_exhausted(sub) || c->waiting != NULL);
    }
    if (c->waiting != NULL)
        waiting_check(c);
    stream_import_check(&c->stream_imports, p);
    assert(c->checks == CHECKS_NEEDED || !c->connect.pedantic);
    assert((c->permission_cache != NULL) == (c->login.permissions != NULL));
    assert(((p->waits & WAIT_LOGIN) != 0) == (c->login.verification != NULL));
    assert(((p->waits & WAIT_TIMED) != 0) == (p->resume_due_ns != 0));
    if (c->permission_cache != NULL)
        permission_cache_check(c->permission_cache);
}
