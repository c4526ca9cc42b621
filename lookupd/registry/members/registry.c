#include "lookupd/registry/members/registry.h"

#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "lib/base/secret.h"
#include "lib/base/text.h"
#include "lib/nats/nkey.h"
#include "lookupd/registry/members/events.h"
#include "lookupd/registry/members/gossip.h"
#include "lookupd/registry/members/lost_nodes.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/registration.h"
#include "lookupd/registry/members/server_session.h"

#include <assert.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

/* If a member with more subjects than this leaves, one "reset" event replaces the single events. */
#define SUBJECT_EVENTS_MAX (EVENT_LOG_EVENTS / 2)

/* --- creating and freeing --------------------------------------------------------------------- */

static void apply_options(struct registry *registry, const struct registry_options *options)
{
    registry->options = options;
    registry->name = text_is_set(options->name) ? options->name : registry->server_id;
}

bool registry_init(struct registry *registry, const struct registry_options *options, uint64_t seed,
                   uint64_t now_ns, uint64_t wall_ns)
{
    uint8_t key[NKEY_BYTES];

    *registry = (struct registry){
        .now_ns = now_ns, .wall_ns = wall_ns, .started_ns = now_ns, .started_wall_ns = wall_ns};
    registry->members_end = &registry->members;
    static_assert(sizeof registry->server_id > NKEY_TEXT_LEN, "an id is a key's text");
    if (!random_secure(key, sizeof key) || !subjects_init(&registry->subjects))
        return false;
    nkey_encode(NKEY_SERVER, key, registry->server_id);
    apply_options(registry, options);
    random_init(&registry->random, seed);
    event_log_init(&registry->events, seed);
    return true;
}

void registry_fini(struct registry *registry)
{
    assert(registry->sessions == NULL && registry->members == NULL);
    requests_fini(registry);
    account_names_fini(&registry->account_names);
    table_fini(&registry->by_id);
    subjects_fini(&registry->subjects);
    json_decref(registry->lost_depths);
    tombstones_fini(&registry->tombstones);
    event_log_fini(&registry->events);
    history_fini(&registry->history);
    incidents_fini(&registry->incidents);
    timers_fini(&registry->timers);
}

void registry_set_options(struct registry *registry, const struct registry_options *options)
{
    if (secret_replaces_all_lines(registry->options->password, options->password)) {
        for (struct server_session *s = registry->sessions; s != NULL; s = s->next)
            server_session_close(s, STATUS_NOT_AUTHORIZED);
    }
    apply_options(registry, options);
    for (struct member *m = registry->members; m != NULL; m = m->next) {
        member_find_zone(m);
        registry->watcher->changed(registry, m);
    }
}

/* --- time ------------------------------------------------------------------------------------- */

void registry_set_time(struct registry *registry, uint64_t now_ns, uint64_t wall_ns)
{
    uint64_t due_ns = max_of(registry->now_ns, timers_next_due(&registry->timers));

    if (now_ns > due_ns && now_ns - due_ns > (uint64_t)registry->options->ping_interval_ns)
        registry->resumed_wall_ns = wall_ns;
    if (now_ns > registry->now_ns)
        registry->now_ns = now_ns;
    registry->wall_ns = wall_ns;
}

static void record_load(struct registry *registry, const struct member *member)
{
    const struct load *load = &member->load;
    const struct history_report report = {
        .at_ns = load->at_ns,
        .values = {[HISTORY_CONNECTIONS] = (double)load->connections,
                   [HISTORY_CPU] = load->cpu,
                   [HISTORY_MEM] = (double)load->mem_bytes,
                   [HISTORY_SLOW_CONSUMERS] = (double)load->slow_consumers,
                   [HISTORY_IN_CLIENT_MSGS] = (double)load->of_clients[LOAD_IN_MSGS],
                   [HISTORY_OUT_CLIENT_MSGS] = (double)load->of_clients[LOAD_OUT_MSGS],
                   [HISTORY_IN_CLIENT_BYTES] = (double)load->of_clients[LOAD_IN_BYTES],
                   [HISTORY_OUT_CLIENT_BYTES] = (double)load->of_clients[LOAD_OUT_BYTES],
                   [HISTORY_IN_ROUTE_MSGS] = (double)load->of_routes[LOAD_IN_MSGS],
                   [HISTORY_OUT_ROUTE_MSGS] = (double)load->of_routes[LOAD_OUT_MSGS]},
    };

    history_put(&registry->history, member->info.server_id, member_name(member), &report,
                registry->now_ns);
}

static void on_condition(void *arg, uint32_t tag, struct bytes json)
{
    struct member *member = arg;
    json_t *answer = json_read(json);
    const json_t *varz = json_object_get(answer, "data");

    (void)tag;
    member->knows_condition = true;
    condition_read(&member->condition, varz, member->session->registry->wall_ns);
    lost_nodes_read(member->session->registry, member, json_object_get(varz, "natter"));
    json_decref(answer);
}

/* Nodes answer requests in their own system account only. */
static void warn_without_load(struct member *member)
{
    if (member->has_no_load || !member_lacks_load(member))
        return;
    member->has_no_load = true;
    incident_watch_joined(member);
    log_event(LOG_WARN, "node.no_load",
              "name=\"%s\" id=%s reason=\"the node answers no requests in the account %s: set "
              "system_account to the same value as on the node\"",
              member_name(member), member->info.server_id, member_system_account(member));
}

void registry_ask_conditions(struct registry *registry)
{
    unsigned asked = 0;

    for (struct member *m = registry->members; m != NULL && asked < CONDITION_ASKED_MAX;
         m = m->next) {
        if (registry->now_ns < m->condition_due_ns)
            continue;
        m->condition_due_ns = registry->now_ns + CONDITION_INTERVAL_NS(registry->member_count);
        warn_without_load(m);
        requests_send_to_node(registry, m, "VARZ", "", on_condition, m, 0);
        asked++;
    }
}

static bool has_history(const struct registry *registry)
{
    return registry->members != NULL || registry->history.nodes != NULL;
}

/* Goes on with one session that has very many subjects. */
static void free_leaving_session(const struct registry *registry)
{
    struct server_session *session = registry->sessions;

    while (!session->is_leaving)
        session = session->next;
    server_session_free(session);
}

void registry_tick(struct registry *registry)
{
    struct timer *timer;

    if (registry->leaving > 0)
        free_leaving_session(registry);
    if (has_history(registry) &&
        history_advance(&registry->history, registry->now_ns, registry->wall_ns)) {
        for (const struct member *m = registry->members; m != NULL; m = m->next)
            record_load(registry, m);
        registry_ask_conditions(registry);
        account_names_renew(registry);
    }
    requests_tick(registry);
    registry->watcher->tick(registry);

    while ((timer = timers_take_due(&registry->timers, registry->now_ns)) != NULL) {
        if (timer == &registry->tombstones_end) {
            lost_nodes_expire(registry);
            continue;
        }
        server_session_tick(
            (struct server_session *)((char *)timer - offsetof(struct server_session, timer)));
    }
}

uint64_t registry_next_due(const struct registry *registry)
{
    uint64_t due_ns = registry->leaving > 0 ? registry->now_ns : timers_next_due(&registry->timers);

    due_ns = min_of(due_ns, requests_next_due(registry));
    due_ns = min_of(due_ns, registry->watcher->next_due(registry));
    return has_history(registry) ? min_of(due_ns, registry->history.due_ns) : due_ns;
}

/* --- members ---------------------------------------------------------------------------------- */

static bool has_id(const void *item, const void *key)
{
    const struct member *member = item;

    return bytes_equal_str(*(const struct bytes *)key, member->info.server_id);
}

struct member *registry_find_id(const struct registry *registry, struct bytes id)
{
    return table_find(&registry->by_id, bytes_hash(id), has_id, &id);
}

struct member *registry_find(const struct registry *registry, struct bytes id_or_name)
{
    struct member *found = registry_find_id(registry, id_or_name);

    if (found != NULL)
        return found;
    for (struct member *m = registry->members; m != NULL; m = m->next) {
        if (!bytes_equal_str(id_or_name, member_name(m)))
            continue;
        if (found != NULL)
            return NULL; /* ambiguous */
        found = m;
    }
    return found;
}

bool registry_has_cluster(const struct registry *registry, struct bytes cluster)
{
    for (const struct member *m = registry->members; m != NULL; m = m->next) {
        if (bytes_equal_str(cluster, member_cluster(m)))
            return true;
    }
    return false;
}

bool registry_join(struct registry *registry, struct member *member)
{
    struct server_session *session = member->session;
    struct bytes id = bytes_of_str(member->info.server_id);

    if (!table_add(&registry->by_id, bytes_hash(id), member))
        return false;
    if (!has_history(registry))
        history_start(&registry->history, registry->now_ns);
    member->back = registry->members_end;
    *registry->members_end = member;
    registry->members_end = &member->next;
    registry->member_count++;
    registry->counts.joined++;
    member->since_wall_ns = registry->wall_ns;
    session->member = member;
    session->has_joined = true;
    session->ping_due_ns = registry->now_ns + (uint64_t)registry->options->ping_interval_ns;
    session->gossip_due_ns =
        registry->now_ns +
        random_below(&registry->random, SERVER_SESSION_GOSSIP_NS / CLOCK_NS_PER_MS) *
            CLOCK_NS_PER_MS;
    session->out.max = SERVER_SESSION_OUT_MAX;
    server_session_rearm(session);
    member->watch.is_draining = member->is_lame_duck;
    lost_nodes_joined(registry, member);
    events_joined(registry, member);
    registry->watcher->joined(registry);
    registry_gossip_announce(registry, member);
    return true;
}

static void unlink_member(struct registry *registry, struct member *member)
{
    struct bytes id = bytes_of_str(member->info.server_id);

    table_remove(&registry->by_id, bytes_hash(id), member);
    if (member->next == NULL)
        registry->members_end = member->back;
    LIST_REMOVE(member);
    registry->member_count--;
    member->session->member = NULL;
}

static void report_lost_interest(void *arg, const struct holding *holding,
                                 enum subjects_change change)
{
    struct registry *registry = arg;
    struct subject_name subject = subject_name(holding->subject);

    registry->watcher->interest(registry, holding->member, &subject);
    if (!holding->member->needs_reset)
        events_interest(registry, &subject, holding_queue(holding), change);
}

bool registry_shed(struct registry *registry, struct member *member)
{
    if (member_subject_count(member) > SUBJECT_EVENTS_MAX)
        member->needs_reset = true;
    return subjects_forget(&registry->subjects, &member->interest, &member->forgotten,
                           REGISTRY_SHED_SUBJECTS, report_lost_interest, registry);
}

void registry_part(struct registry *registry, struct member *member, enum departure reason)
{
    bool has_left = reason == DEPARTURE_LEFT;

    registry->counts.left += has_left;
    registry->counts.lost += !has_left;
    lost_nodes_left(registry, member, reason);
    events_left(registry, member, departure_name(reason));
    if (member->needs_reset)
        events_reset(registry, member);
    requests_cancel(registry, member);
    requests_member_left(registry, member);
    account_names_member_left(registry, member);
    unlink_member(registry, member);
    if (!member->info.unready)
        registration_report_ready(registry);
    registry->watcher->left(registry, member);
    member_free(member);
}

void registry_state_changed(struct registry *registry, struct member *member)
{
    member->state_since_wall_ns = registry->wall_ns;
    events_changed(registry, member);
    incident_watch_state(member);
    registry->watcher->changed(registry, member);
}

/* --- commands of the operator ----------------------------------------------------------------- */

static void send_node_request(struct member *member, const char *what)
{
    char line[512];
    int len = snprintf(line, sizeof line, "RMSG %s $SYS.REQ.SERVER.%s.%s 0\r\n\r\n",
                       member_system_account(member), member->info.server_id, what);

    server_session_send(member->session, bytes_of(line, (size_t)len));
}

static void set_drained(struct registry *registry, struct member *member, bool is_drained)
{
    enum member_state before = member_state(registry, member);

    member->is_drained = is_drained;
    if (!is_drained)
        member->tombstoned_until_ns = 0;
    send_node_request(member, is_drained ? "DRAIN" : "UNDRAIN");
    if (member_state(registry, member) != before)
        registry_state_changed(registry, member);
}

void registry_drain(struct registry *registry, struct member *member)
{
    set_drained(registry, member, true);
}

void registry_undrain(struct registry *registry, struct member *member)
{
    set_drained(registry, member, false);
}

void registry_move_clients(struct member *member)
{
    send_node_request(member, "MOVE");
}

void registry_tombstone(struct registry *registry, struct member *member)
{
    enum member_state before = member_state(registry, member);

    member->tombstoned_until_ns = registry->now_ns + (uint64_t)registry->options->tombstone_for_ns;
    server_session_rearm(member->session);
    if (member_state(registry, member) != before)
        registry_state_changed(registry, member);
}

/* --- consistency checks for tests ------------------------------------------------------------- */

static uint64_t count_holdings(const struct subjects *subjects)
{
    const struct subject *subject;
    uint64_t count = 0;

    for (uint32_t at = 0; (subject = table_next(&subjects->by_name, &at)) != NULL;) {
        for (const struct holding *h = subject->holdings; h != NULL; h = h->next)
            count++;
    }
    return count;
}

static void check_member(const struct registry *registry, const struct member *member)
{
    const struct holding *holding;

    assert(*member->back == member && member->session->member == member);
    assert(registry_find_id(registry, bytes_of_str(member->info.server_id)) == member);
    table_check(&member->interest);
    for (uint32_t at = 0; (holding = table_next(&member->interest, &at)) != NULL;) {
        assert(holding->member == member);
        assert(bytes_equal_str(subject_cluster(holding->subject), member_cluster(member)));
    }
}

static void check_sessions(const struct registry *registry)
{
    for (const struct server_session *s = registry->sessions; s != NULL; s = s->next) {
        assert(*s->back == s && s->registry == registry && !s->is_in_input);
        assert(s->is_closing != timer_is_set(&s->timer));
        assert(s->member == NULL || s->has_connected);
        buffer_check(&s->out);
    }
}

void registry_check(const struct registry *registry)
{
    struct member *const *end = &registry->members;
    uint64_t holdings = 0;
    uint32_t count = 0;

    for (const struct member *m = registry->members; m != NULL; m = m->next) {
        end = &m->next;
        count++;
        if (m->forgotten > 0)
            continue; /* it leaves, and its table contains freed holdings */
        check_member(registry, m);
        holdings += member_subject_count(m);
    }
    assert(count == registry->member_count && count == table_count(&registry->by_id));
    assert(end == registry->members_end);
    table_check(&registry->by_id);
    subjects_check(&registry->subjects);
    assert(registry->leaving > 0 || holdings == count_holdings(&registry->subjects));
    timers_check(&registry->timers);
    history_check(&registry->history);
    requests_check(&registry->requests);
    check_sessions(registry);
}
