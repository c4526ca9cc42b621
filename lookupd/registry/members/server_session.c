#include "lookupd/registry/members/server_session.h"

#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "lib/nats/micro.h"
#include "lib/nats/route_parser.h"
#include "lookupd/registry/members/events.h"
#include "lookupd/registry/members/gossip.h"
#include "lookupd/registry/members/leaf_watch.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/registration.h"
#include "lookupd/registry/members/split.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define LATE_NS (500 * CLOCK_NS_PER_MS) /* how late registry_tick() may be called */

/* --- output ----------------------------------------------------------------------------------- */

static void notify_runtime(struct server_session *session)
{
    if (!session->is_in_input && session->wake != NULL)
        session->wake(session);
}

void server_session_send(struct server_session *session, struct bytes lines)
{
    if (session->is_closing || lines.len == 0)
        return;
    buffer_put(&session->out, lines);
    if (session->out.has_failed)
        server_session_close(session, STATUS_SLOW_PENDING);
    else
        notify_runtime(session);
}

void server_session_send_error(struct server_session *session, const char *text)
{
    char line[STATUS_ERROR_MAX];

    server_session_send(session, bytes_of(line, status_write_error(line, bytes_of_str(text))));
}

void server_session_close(struct server_session *session, enum status status)
{
    if (session->is_closing)
        return;
    if (status_text(status) != NULL && !session->out.has_failed)
        server_session_send_error(session, status_text(status));
    if (session->is_closing)
        return; /* the error text did not fit, and that closed the session */
    session->is_closing = true;
    session->status = status;
    session->reason = status == STATUS_STALE ? DEPARTURE_SILENT : DEPARTURE_CLOSED;
    timers_cancel(&session->registry->timers, &session->timer);
    if (session->member == NULL)
        log_ratelimited(LOG_INFO, "node.refused", "ip=%s port=%u status=%s", session->ip,
                        session->port, status_name(status));
    notify_runtime(session);
}

/* --- time ------------------------------------------------------------------------------------- */

/* How long the server may stay silent: during the handshake, or between PINGs. */
static uint64_t silence_max_ns(const struct server_session *session)
{
    const struct registry_options *options = session->registry->options;

    return (uint64_t)(session->member == NULL ? options->auth_timeout_ns
                                              : options->ping_interval_ns);
}

static uint64_t next_due(const struct server_session *session)
{
    uint64_t due;

    if (session->member == NULL)
        return session->opened_ns + silence_max_ns(session);
    due = min_of(session->ping_due_ns, session->gossip_due_ns);
    if (session->probed_ns != 0)
        due = min_of(due, session->probed_ns + SERVER_SESSION_PROBE_NS);
    if (session->member->tombstoned_until_ns != 0)
        due = min_of(due, session->member->tombstoned_until_ns);
    return due;
}

/* A session without a timer could stay forever, so close it. */
void server_session_rearm(struct server_session *session)
{
    if (session->is_closing)
        return;
    if (!timers_set(&session->registry->timers, &session->timer, next_due(session)))
        server_session_close(session, STATUS_OUT_OF_MEMORY);
}

void server_session_probe(struct server_session *session)
{
    if (session->probed_ns != 0 || session->is_closing)
        return;
    session->probed_ns = session->registry->now_ns;
    server_session_send(session, bytes_of_str("PING\r\n"));
    server_session_rearm(session);
}

static void finish_probe(struct server_session *session)
{
    if (session->heard_ns < session->probed_ns)
        server_session_close(session, STATUS_STALE);
    session->probed_ns = 0;
}

static void ping_or_close(struct server_session *session)
{
    uint64_t now_ns = session->registry->now_ns;
    uint64_t interval_ns = silence_max_ns(session);

    if (now_ns - session->heard_ns < interval_ns) {
        session->pings_out = 0;
        session->ping_due_ns = session->heard_ns + interval_ns;
        return;
    }
    if ((int64_t)session->pings_out >= session->registry->options->ping_max) {
        server_session_close(session, STATUS_STALE);
        return;
    }
    session->pings_out++;
    session->ping_due_ns = now_ns + interval_ns;
    server_session_send(session, bytes_of_str("PING\r\n"));
}

static void tick_registered(struct server_session *session)
{
    struct registry *registry = session->registry;
    struct member *member = session->member;

    if (member->tombstoned_until_ns != 0 && registry->now_ns >= member->tombstoned_until_ns) {
        member->tombstoned_until_ns = 0;
        registry_state_changed(registry, member);
    }
    if (session->probed_ns != 0 && registry->now_ns >= session->probed_ns + SERVER_SESSION_PROBE_NS)
        finish_probe(session);
    if (registry->now_ns >= session->ping_due_ns)
        ping_or_close(session);
    if (registry->now_ns >= session->gossip_due_ns) {
        session->gossip_due_ns = registry->now_ns + SERVER_SESSION_GOSSIP_NS;
        registry_gossip_repeat(registry, member);
        ignored_interest_tick(member);
    }
}

/* Whether the process was suspended. Ticks that are only a little late do not count. */
static bool was_suspended(const struct server_session *session)
{
    uint64_t late_ns = session->registry->now_ns - session->timer.due_ns;

    return late_ns > silence_max_ns(session) / 2 && late_ns > LATE_NS;
}

/* After a suspension, start all deadlines again: the server's input of that time is still
 * unread. */
static void restart_deadlines(struct server_session *session)
{
    uint64_t now_ns = session->registry->now_ns;

    session->opened_ns = now_ns;
    session->heard_ns = now_ns;
    session->pings_out = 0;
    session->ping_due_ns = now_ns + silence_max_ns(session);
    if (session->probed_ns == 0)
        return;
    session->probed_ns = now_ns;
    session->heard_ns = now_ns - 1; /* still waiting for the answer to that PING */
}

void server_session_tick(struct server_session *session)
{
    if (was_suspended(session))
        restart_deadlines(session);
    if (session->member != NULL)
        tick_registered(session);
    else if (session->registry->now_ns >= next_due(session))
        server_session_close(session, STATUS_AUTH_TIMEOUT);
    server_session_rearm(session);
}

/* --- handshake -------------------------------------------------------------------------------- */

static enum status on_connect(struct server_session *session, const struct route_event *e)
{
    struct connect_options connect;
    enum status st;

    if (session->has_connected)
        return STATUS_PROTOCOL_ORDER;
    connect_init(&connect);
    st = connect_read(e->message.args, &connect);
    if (st == STATUS_OK)
        st = registration_connect(session, &connect);
    connect_fini(&connect);
    session->has_connected = st == STATUS_OK;
    return st;
}

static enum status on_info(struct server_session *session, const struct route_event *e)
{
    struct server_info info;
    enum status st;

    if (!session->has_connected)
        return STATUS_PROTOCOL_ORDER;
    if (e->message.args.len > SERVER_SESSION_GREETING_MAX)
        return STATUS_LINE_TOO_LONG;
    st = server_info_read(e->message.args, &info);
    if (st != STATUS_OK)
        return st;
    st = session->member == NULL ? registration_register(session, &info)
                                 : registration_update(session, &info);
    server_info_fini(&info);
    if (session->member != NULL) {
        incident_watch_info(session->member);
        session->registry->watcher->changed(session->registry, session->member);
    }
    return st;
}

/* --- interest --------------------------------------------------------------------------------- */

/* Interest in the system account or in $SYS subjects is internal to the servers and not
 * recorded. */
static bool is_system_interest(const struct server_session *session, const struct route_event *e)
{
    return bytes_equal_str(e->account, member_system_account(session->member)) ||
           bytes_start_with(e->message.subject, bytes_of_str("$SYS."));
}

#define NEEDED_SUBJECTS_MAX 100000U /* beyond max_subjects, for those that the watcher needs */

static bool is_ignored(enum subjects_change change)
{
    return change == SUBJECTS_OVER || change == SUBJECTS_FULL || change == SUBJECTS_BAD;
}

static enum status update_interest(struct server_session *session, const struct route_event *e,
                                   uint32_t weight)
{
    struct registry *registry = session->registry;
    int64_t max = registry->options->max_subjects;
    struct interest_update want = {
        .member = session->member,
        .subject = {.account = e->account, .pattern = e->message.subject},
        .queue = e->message.queue,
        .weight = weight,
        .max = max > UINT32_MAX ? UINT32_MAX : (uint32_t)max,
        .max_bytes = registry->options->max_subject_bytes,
    };
    enum subjects_change change;

    if (session->member == NULL)
        return STATUS_PROTOCOL_ORDER;
    if (is_system_interest(session, e))
        return STATUS_OK;
    want.holdings = &session->member->interest;
    want.subject.cluster = bytes_of_str(member_cluster(session->member));
    registry->counts.interest++;
    change = subjects_take(&registry->subjects, &want);
    if (is_ignored(change) && want.queue.len == 0 &&
        registry->watcher->needs(registry, &want.subject)) {
        want.max += (uint32_t)min_of(NEEDED_SUBJECTS_MAX, UINT32_MAX - want.max);
        want.max_bytes += want.max_bytes / 4;
        change = subjects_take(&registry->subjects, &want);
    }
    if (change == SUBJECTS_FAILED)
        return STATUS_OUT_OF_MEMORY;
    registry->counts.interest_over += is_ignored(change);
    if (change == SUBJECTS_OVER || change == SUBJECTS_FULL)
        ignored_interest_note(session->member, change == SUBJECTS_FULL);
    if (!is_ignored(change) && weight > 0)
        account_names_note(session->member, e->account);
    events_interest(registry, &want.subject, want.queue, change);
    registry->watcher->interest(registry, session->member, &want.subject);
    return STATUS_OK;
}

/* --- messages --------------------------------------------------------------------------------- */

/* Whether the subject is "$SYS.SERVER.<id>.<what>" with the server's own ID. */
static bool is_own_event(const struct server_session *session, struct bytes subject,
                         const char *what)
{
    return bytes_skip(&subject, "$SYS.SERVER.") &&
           bytes_skip(&subject, session->member->info.server_id) && bytes_skip(&subject, ".") &&
           bytes_equal_str(subject, what);
}

static bool is_load_reply(const struct server_session *session, struct bytes subject)
{
    return bytes_skip(&subject, "$SYS._INBOX.") &&
           bytes_skip(&subject, session->registry->server_id) && bytes_skip(&subject, ".");
}

static void store_load_report(struct server_session *session, const struct event *message)
{
    struct member *member = session->member;
    struct bytes json = bytes_after(message->payload, message->header_len);
    struct load_routes routes;
    struct load load = member->load;

    if (!load_read(json, member->info.server_id, session->registry->wall_ns, &load, &routes))
        return;
    load.at_ns = session->registry->now_ns;
    member_set_load(member, &load, &routes);
    split_note(session->registry, member);
    session->registry->counts.loads++;
    incident_watch_load(member);
    leaf_watch_load(member);
}

static void handle_shutdown(struct server_session *session)
{
    struct registry *registry = session->registry;
    enum member_state before = member_state(registry, session->member);

    session->member->is_shutting_down = true;
    if (member_state(registry, session->member) != before)
        registry_state_changed(registry, session->member);
}

/* Ignores all other messages. A server may send some before it has read our interest. */
static enum status on_message(struct server_session *session, const struct route_event *e)
{
    struct bytes subject = e->message.subject;

    if (session->member == NULL)
        return STATUS_PROTOCOL_ORDER;
    if (bytes_equal_str(subject, MICRO_DEREGISTRATION_SUBJECT))
        session->registry->watcher->deregistration(session->registry, session->member, e->account,
                                                   e->message.payload);
    if (requests_receive(session, e->account, &e->message) ||
        !bytes_equal_str(e->account, member_system_account(session->member)))
        return STATUS_OK;
    if (is_own_event(session, subject, "STATSZ") || is_load_reply(session, subject))
        store_load_report(session, &e->message);
    else if (is_own_event(session, subject, "SHUTDOWN"))
        handle_shutdown(session);
    else if (is_own_event(session, subject, "LEAFNODE.LOST"))
        leaf_watch_lost(session->member, e->message.payload);
    else if (is_own_event(session, subject, "LEAFNODE.JOINED"))
        leaf_watch_joined(session->member, e->message.payload);
    return STATUS_OK;
}

/* --- other operations ------------------------------------------------------------------------- */

static enum status on_error(struct server_session *session, const struct route_event *e)
{
    struct bytes text = e->message.args;

    bytes_skip(&text, "'");
    if (bytes_start_with(text, bytes_of_str(SERVER_INFO_ACCOUNT_ROUTE_REFUSAL)))
        return STATUS_DUPLICATE_ROUTE; /* every newer nats-server tries this once: nothing is wrong */
    log_ratelimited(LOG_WARN, "node.error", "ip=%s port=%u text=\"%.*s\"", session->ip,
                    session->port, BYTES_ARG(e->message.args));
    return STATUS_PEER_ERROR;
}

static enum status handle_operation(struct server_session *session, const struct route_event *e)
{
    switch (e->kind) {
    case ROUTE_CONNECT:
        return on_connect(session, e);
    case ROUTE_INFO:
        return on_info(session, e);
    case ROUTE_MESSAGE:
        return on_message(session, e);
    case ROUTE_INTEREST:
        return update_interest(session, e, e->message.queue.len > 0 ? e->weight : 1);
    case ROUTE_NO_INTEREST:
        return update_interest(session, e, 0);
    case ROUTE_ERROR:
        return on_error(session, e);
    case ROUTE_PING:
        server_session_send(session, bytes_of_str("PONG\r\n"));
        return STATUS_OK;
    case ROUTE_PONG:
        session->pings_out = 0;
        return STATUS_OK;
    default:
        return STATUS_OK; /* only nodes need the others */
    }
}

static struct parser_limits limits_of(const struct server_session *session)
{
    struct parser_limits limits = {.control_line_max = SERVER_SESSION_LINE_MAX,
                                   .payload_max = SERVER_SESSION_ANSWER_MAX,
                                   .headers_allowed = true};

    if (session->member == NULL) {
        limits.control_line_max = session->has_connected ? SERVER_SESSION_GREETING_MAX
                                                         : SERVER_SESSION_UNAUTHENTICATED_LINE_MAX;
        limits.payload_max = 0;
    }
    return limits;
}

static void skip_input(struct server_session *session, struct bytes *in)
{
    size_t len = session->skipped < in->len ? session->skipped : in->len;

    session->skipped -= len;
    *in = bytes_after(*in, len);
}

/* Skips a message that is too large. A nats-server sends answers of any size, and its clients decide how many
 * subscriptions they list. */
static enum status next_operation(struct server_session *session, struct bytes *in,
                                  struct route_event *event)
{
    struct parser_limits limits = limits_of(session);
    struct bytes operation;
    enum status st;

    skip_input(session, in);
    if (session->skipped > 0)
        return STATUS_MORE;
    operation = *in;
    st = route_parser_next(&limits, in, event);
    if (st != STATUS_PAYLOAD_TOO_LARGE || session->member == NULL)
        return st;
    limits.payload_max = SERVER_SESSION_SKIPPED_MAX;
    session->skipped = route_parser_need(&limits, operation);
    if (session->skipped <= SERVER_SESSION_ANSWER_MAX)
        return st;
    *in = operation;
    event->kind = ROUTE_IGNORED;
    return STATUS_OK;
}

size_t server_session_input(struct server_session *session, struct bytes in)
{
    size_t given = in.len;
    struct route_event event;
    enum status st;

    session->heard_ns = session->registry->now_ns;
    session->has_tried |= given > 0;
    session->is_in_input = true;
    while (!session->is_closing && (st = next_operation(session, &in, &event)) != STATUS_MORE) {
        if (st == STATUS_OK)
            st = handle_operation(session, &event);
        if (st != STATUS_OK)
            server_session_close(session, st);
    }
    session->is_in_input = false;
    return session->is_closing ? given : given - in.len;
}

/* --- creating and freeing --------------------------------------------------------------------- */

struct server_session *server_session_open(struct registry *registry, const char *ip, uint16_t port)
{
    struct server_session *session = calloc(1, sizeof *session);

    if (session == NULL)
        return NULL;
    session->registry = registry;
    snprintf(session->ip, sizeof session->ip, "%s", ip);
    session->port = port;
    buffer_init(&session->out, SERVER_SESSION_GREETING_MAX);
    session->reason = DEPARTURE_CLOSED;
    session->opened_ns = session->heard_ns = registry->now_ns;
    if (!timers_set(&registry->timers, &session->timer, next_due(session))) {
        free(session);
        return NULL;
    }
    LIST_ADD(&registry->sessions, session);
    return session;
}

void server_session_part(struct server_session *session)
{
    struct member *member = session->member;
    bool has_left = member_is_stopping(member) || (member->is_lame_duck && member_is_empty(member));

    registry_part(session->registry, member, has_left ? DEPARTURE_LEFT : session->reason);
}

static void count_failed_attempt(const struct server_session *session)
{
    struct registry *registry = session->registry;

    registry->counts.refused++;
    if (!session->has_tried || registry->has_had_ready_node)
        return;
    registry->attempts_fail_until_ns = registry->now_ns + REGISTRY_ATTEMPTS_QUIET_NS;
    log_ratelimited(LOG_WARN, "lookupd.no_usable_node", "ip=%s reason=\"%s\"", session->ip,
                    REGISTRY_NO_USABLE_NODE_REASON);
}

void server_session_free(struct server_session *session)
{
    struct registry *registry = session->registry;

    assert(!session->is_in_input);
    session->is_closing = true; /* no output from here on */
    session->wake = NULL;
    session->owner = NULL; /* the session may stay in the list for longer than its owner exists */
    timers_cancel(&registry->timers, &session->timer);
    registry->leaving -= session->is_leaving;
    session->is_leaving = session->member != NULL && !registry_shed(registry, session->member);
    registry->leaving += session->is_leaving;
    if (session->is_leaving)
        return;
    if (session->member != NULL)
        server_session_part(session);
    if (!session->has_joined)
        count_failed_attempt(session);
    LIST_REMOVE(session);
    buffer_fini(&session->out);
    free(session);
}
