#include "lookupd/discovery/directory/instances.h"

#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "lookupd/discovery/directory/host_names.h"
#include "lookupd/discovery/directory/reports.h"
#include "lookupd/discovery/directory/unseen.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/server_session.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define SLOT_NS (50 * CLOCK_NS_PER_MS) /* instances are asked in batches, to save system calls */
#define SWEEP_NS (500 * CLOCK_NS_PER_MS)
#define RECONNECT_SECONDS 2
/* When services take more, empty ones are not kept. */
#define EMPTY_SERVICES_BYTES ((size_t)4 << 20)

/* Spare bytes for directory_has_room(). */
#define NEW_INSTANCE_BYTES 32768 /* more than a new instance and its service take */
#define RETRY_BYTES ((size_t)1 << 20)
#define STATISTICS_BYTES ((size_t)8 << 20)

/* The mark on the subject of a refused instance. Its user is forgotten with it. */
enum refusal {
    NOT_REFUSED,
    REFUSED_NEWCOMER,  /* is tried again when newcomers have room */
    REFUSED_LARGE_USER /* is tried again when everybody has room */
};

static bool has_status(const struct instance *instance, unsigned statuses)
{
    return (DIRECTORY_STATUS(instance->status) & statuses) != 0;
}

/* --- the status of services and instances ----------------------------------------------------- */

/* Notices when a service has lost its last healthy instance, or has one again. Frees a service that is empty, unless
 * it is down. */
static void review_service(struct registry *registry, struct service *service)
{
    struct timers *timers = &instances_of(registry)->service_timers;
    bool is_healthy = service_count(service, DIRECTORY_HEALTHY) > 0;
    bool was_down = service->down_since_wall_ns != 0;
    bool is_down = !is_healthy && (was_down || service->was_healthy ||
                                   service_count(service, DIRECTORY_BROKEN) > 0);

    service->was_healthy = is_healthy;
    if (is_down != was_down) {
        service->down_since_wall_ns = is_down ? registry->wall_ns : 0;
        service->has_lasted = false;
        report_service(registry, service);
        if (is_down) {
            (void)timers_set(timers, &service->timer, registry->now_ns + INSTANCES_LASTING_NS);
        } else {
            timers_cancel(timers, &service->timer);
            report_service_incident(registry, service);
        }
    }
    if (service->instances.count > 0)
        return;
    if (directory_of(registry)->service_bytes > EMPTY_SERVICES_BYTES) {
        timers_cancel(timers, &service->timer);
        is_down = false; /* no user pays for an empty service */
    }
    if (!timer_is_set(&service->timer) &&
        !(is_down && timers_set(timers, &service->timer, registry->now_ns + INSTANCES_MISSED_NS)))
        directory_remove_service(directory_of(registry), service);
}

/* The service has been down for INSTANCES_LASTING_NS, or has been empty for the rest of INSTANCES_MISSED_NS. */
static void on_service_timer(struct registry *registry, struct service *service)
{
    bool was_reported = service->has_lasted;

    service->has_lasted = true;
    report_service_incident(registry, service);
    if (service->instances.count == 0 &&
        (was_reported ||
         !timers_set(&instances_of(registry)->service_timers, &service->timer,
                     registry->now_ns + INSTANCES_MISSED_NS - INSTANCES_LASTING_NS)))
        directory_remove_service(directory_of(registry), service);
}

/* Call this after each change of an instance. */
static void review_instance(struct registry *registry, struct instance *instance)
{
    enum instance_status before = instance->status;
    bool was_broken = has_status(instance, DIRECTORY_BROKEN);

    instance->status = instance_find_status(instance);
    if ((DIRECTORY_STATUS(before) & DIRECTORY_HEALTHY) != 0 &&
        has_status(instance, DIRECTORY_BROKEN)) {
        instance->service->is_out_of_sight = instance->is_expired;
        instance->service->is_loss_confirmed = false;
    }
    if (instance->status == INSTANCE_FAILING && before != INSTANCE_FAILING &&
        before != INSTANCE_NEW)
        instance->service->is_loss_confirmed = true;
    if (before != INSTANCE_NEW && before != instance->status &&
        has_status(instance, DIRECTORY_BROKEN))
        instance->service->last_loss_ns = registry->now_ns;
    if (instance->status != INSTANCE_MOVING)
        unseen_forget(instance);
    directory_update(directory_of(registry), instance);
    if (has_status(instance, DIRECTORY_BROKEN) != was_broken)
        instance->status_since_wall_ns = registry->wall_ns;
    if (instance->status != before)
        report_instance_changed(registry, instance);
    report_instance_incident(registry, instance);
    review_service(registry, instance->service);
}

/* Whether it stays listed for a while when its node cannot be reached. */
static bool may_move(const struct instance *instance)
{
    return instance->is_expired ||
           has_status(instance, DIRECTORY_HEALTHY | DIRECTORY_STATUS(INSTANCE_FAILING));
}

/* Whether it may be healthy, and connected to a node that the daemon has yet to hear from. */
static bool may_be_elsewhere(const struct registry *registry, const struct instance *instance)
{
    return directory_of(registry)->distrusts_silence && instance->status == INSTANCE_SILENT;
}

/* --- turns ------------------------------------------------------------------------------------ */

static void set_due(struct instances *instances, struct instance *instance, bool is_due)
{
    if (is_due && !instance->is_due)
        QUEUE_ADD(&instances->due, instance);
    if (!is_due && instance->is_due)
        QUEUE_REMOVE(&instances->due, instance);
    instance->is_due = is_due;
}

static void stop_asking(struct registry *registry, struct instance *instance)
{
    struct request **slots[] = {&instance->request, &instance->info_request};

    for (size_t i = 0; i < 2; i++) {
        if (*slots[i] != NULL)
            requests_drop(registry, *slots[i]);
        *slots[i] = NULL;
    }
    set_due(instances_of(registry), instance, false);
}

/* Further calls neither delay the question, nor end one that waits for its answer. */
static void ask_soon(struct registry *registry, struct instance *instance)
{
    if (instance->member == NULL || instance->is_urgent || instances_of(registry)->is_passive)
        return;
    instance->is_urgent = true;
    (void)timers_set(&instances_of(registry)->timers, &instance->timer, registry->now_ns + SLOT_NS);
}

/* --- nodes ------------------------------------------------------------------------------------ */

/* The index of each instance follows with its next answer. */
static void instances_member_changed(struct registry *registry, struct member *member)
{
    (void)registry;
    if (member->watcher_state != NULL)
        instance_node_describe(member, member->watcher_state);
}

/* --- whether the directory is known ----------------------------------------------------------- */

static struct unseen_nodes review_nodes(struct registry *registry)
{
    struct instances *instances = instances_of(registry);
    struct unseen_nodes nodes = unseen_find_nodes(registry);
    bool is_blind = nodes.are_all || registry->now_ns < instances->blind_end_ns;

    if (!instances->directory.is_partial || nodes.are_all)
        instances->partial_since_wall_ns = registry->wall_ns;
    instances->directory.changes += is_blind != instances->directory.is_blind;
    instances->directory.is_blind = is_blind;
    instances->directory.is_partial = is_blind || nodes.are_some;
    return nodes;
}

static void instances_member_joined(struct registry *registry)
{
    struct instances *instances = instances_of(registry);
    uint64_t after_ns = registry->now_ns - instances->first_join_ns;

    if (instances->directory.is_blind &&
        instances->directory.is_known) /* the node has yet to announce its instances */
        instances->blind_end_ns = registry->now_ns + INSTANCES_SETTLE_NS;
    if (instances->directory.is_known)
        return;
    if (registry->member_count == 1)
        instances->first_join_ns = registry->now_ns;
    else if (after_ns < INSTANCES_SETTLE_NS || after_ns >= INSTANCES_LATE_NODES_NS)
        return;
    instances->settle_due_ns = registry->now_ns + INSTANCES_SETTLE_NS;
    instances->settle_end_ns = registry->now_ns + INSTANCES_SETTLE_MAX_NS;
}

static void instances_member_left(struct registry *registry, struct member *member)
{
    struct instance_node *node = member->watcher_state;

    if (node != NULL)
        node->is_lost = !member->is_shutting_down;
    instance_node_release(node);
    member->watcher_state = NULL;
    review_nodes(registry);
}

static void settle(struct registry *registry)
{
    const struct directory_query unasked = {.statuses = DIRECTORY_STATUS(INSTANCE_NEW)};
    struct instances *instances = instances_of(registry);
    uint64_t now_ns = registry->now_ns;

    if ((now_ns < instances->first_join_ns + INSTANCES_LATE_NODES_NS &&
         unseen_find_nodes(registry).are_some) ||
        (now_ns < instances->settle_end_ns &&
         directory_instances(&instances->directory, &unasked, NULL, NULL))) {
        instances->settle_due_ns = now_ns + SLOT_NS;
        return;
    }
    instances->settle_due_ns = 0;
    instances->directory.is_known = true;
    instances->directory.changes++;
    review_nodes(registry);
}

/* --- adding, moving and removing -------------------------------------------------------------- */

/* Leaves its service, even if that is empty. */
static void free_instance(struct registry *registry, struct instance *instance)
{
    stop_asking(registry, instance);
    timers_cancel(&instances_of(registry)->timers, &instance->timer);
    unseen_forget(instance);
    host_name_forget(instance);
    instance_node_release(instance->node);
    instance_node_release(instance->listed_node);
    directory_remove(directory_of(registry), instance);
}

static void remove_instance(struct registry *registry, struct instance *instance)
{
    struct service *service = instance->service;

    if (instance->member == NULL || !instance->member->needs_reset)
        report_instance(registry, instance, "service.removed");
    if (has_status(instance, DIRECTORY_HEALTHY)) {
        service->is_out_of_sight = false;
        service->is_loss_confirmed = true;
    }
    service->last_loss_ns = registry->now_ns;
    free_instance(registry, instance);
    review_service(registry, service);
}

/* Returns its subject $SRV.PING.NAME.ID, or NULL. */
static struct subject *find_subject(const struct registry *registry,
                                    const struct instance *instance)
{
    const struct service *service = instance->service;
    char text[SUBJECTS_WORD_MAX];
    struct buffer pattern = buffer_over(text, sizeof text);

    BUFFER_FORMAT(&pattern, MICRO_PING_PREFIX "%.%", service->name, instance->id);
    return subjects_find(&registry->subjects,
                         &(struct subject_name){.account = service->account,
                                                .cluster = service->cluster,
                                                .pattern = buffer_bytes(&pattern)});
}

static bool is_first_node(const struct instance *instance, const char *id)
{
    return instance->stats.first_node == bytes_digest(bytes_of_str(id), 0);
}

/* The node of <member> must have been prepared, and the timer be set or reserved. */
static void place_instance(struct registry *registry, struct instance *instance,
                           struct member *member)
{
    struct instance_node *node = member->watcher_state;

    stop_asking(registry, instance);
    node->users++;
    instance_node_release(instance->node);
    instance->node = node;
    instance->member = member;
    instance->has_mute_node = false;
    /* The connections of a killed sidecar end one by one, so only an answer cancels its deregistration. */
    if (instance->stats.first_node == 0 || instance->deregistered_ns > registry->now_ns)
        instance->deregistered_ns = 0;
    if (instance->listed_node == NULL || is_first_node(instance, node->id) ||
        !is_first_node(instance, instance->listed_node->id)) {
        node->users++;
        instance_node_release(instance->listed_node);
        instance->listed_node = node;
        instance->since_wall_ns = registry->wall_ns / CLOCK_NS_PER_SEC * CLOCK_NS_PER_SEC;
    }
    if (!instances_of(registry)->is_passive)
        (void)timers_set(&instances_of(registry)->timers, &instance->timer,
                         registry->now_ns + INSTANCES_DELAY_NS);
    review_instance(registry, instance);
}

/* <subject> may be NULL. */
static void mark_refused(struct registry *registry, struct subject *subject, bool has_large_user)
{
    if (subject == NULL)
        return;
    subject->mark = has_large_user ? REFUSED_LARGE_USER : REFUSED_NEWCOMER;
    instances_of(registry)->refused_count++;
}

/* Call this after an instance has grown. Without room it drops its statistics, or else removes it and returns false. */
static bool limit_growth(struct registry *registry, struct instance *instance)
{
    struct directory *directory = directory_of(registry);
    const struct service *service = instance->service;

    if (!directory_has_room(directory, service->account, instance->share, STATISTICS_BYTES)) {
        free((char *)(uintptr_t)instance->stats.details.data);
        instance->stats.details = instance->stats.check_output = (struct bytes){0};
        directory_update(directory, instance);
    }
    instance->may_stay |= directory_has_room(directory, service->account, instance->share, 0);
    if (instance->may_stay)
        return true;
    log_ratelimited(LOG_WARN, "service.refused", "account=%.*s service=\"%.*s\" ip=%s",
                    BYTES_ARG(service->account), BYTES_ARG(service->name), instance->client.ip);
    mark_refused(registry, find_subject(registry, instance),
                 directory->shares[instance->share] > DIRECTORY_RESERVE_BYTES / 3);
    remove_instance(registry, instance);
    return false;
}

/* Whether the subject is that of an instance, and newcomers have room. */
static bool instances_need(struct registry *registry, const struct subject_name *name)
{
    struct bytes service, id;

    return directory_has_room(directory_of(registry), name->account,
                              directory_share(name->account, DIRECTORY_NEWCOMERS),
                              NEW_INSTANCE_BYTES) &&
           subjects_service(name->pattern, &service, &id);
}

/* Refuses the instance if there is no room, or memory runs out. <subject> must have a holding. */
static void add_instance(struct registry *registry, struct subject *subject)
{
    const struct subject_name name = subject_name(subject);
    struct service_name service = {.account = name.account, .cluster = name.cluster};
    struct member *member = subject->holdings->member;
    struct instance *instance = NULL;
    struct bytes id;

    if (instances_need(registry, &name) && subjects_service(name.pattern, &service.name, &id) &&
        instance_node_prepare(member) && timers_reserve(&instances_of(registry)->timers))
        instance = directory_add(directory_of(registry), &service, id);
    if (instance == NULL) {
        mark_refused(registry, subject, false);
        return;
    }
    subject->mark = NOT_REFUSED;
    place_instance(registry, instance, member);
    report_instance(registry, instance, "service.added");
}

/* Looks at all subjects, but only while instances are refused. */
static void retry_refused(struct registry *registry)
{
    struct instances *instances = instances_of(registry);
    struct subject *subject;

    if (instances->refused_count == 0) {
        instances->refused_since_wall_ns = registry->wall_ns;
        return;
    }
    instances->refused_count = 0;
    for (uint32_t at = 0; (subject = table_next(&registry->subjects.by_name, &at)) != NULL;) {
        if (subject->mark == REFUSED_LARGE_USER &&
            instances->directory.bytes + RETRY_BYTES + DIRECTORY_RESERVE_BYTES >
                DIRECTORY_BYTES_MAX)
            instances->refused_count++;
        else if (subject->mark != NOT_REFUSED)
            add_instance(registry, subject);
    }
}

/* Nobody subscribes to its subject any more. For its own clients, a natter node sends a deregistration if the program
 * has ended, just before or after this. For others, assume that if the node is well. */
static void lose_instance(struct registry *registry, struct instance *instance)
{
    const struct member *member = instance->member;
    bool is_node_leaving = member->session->is_closing || member->is_lame_duck ||
                           member->is_drained || member->is_shutting_down;

    instance->is_expired |= may_be_elsewhere(registry, instance);
    if (!instance->has_mute_node || instance->stats.has_check || instance->is_expired)
        instance->end_ns = registry->now_ns + INSTANCES_MOVING_NS;
    /* A sidecar that was connected until its node stopped has only closed a standby connection. */
    if (member->is_shutting_down && instance->stats.first_node != 0)
        instance->deregistered_ns = 0;
    if (instance->deregistered_ns != 0 &&
        registry->now_ns < instance->deregistered_ns + REQUESTS_WAIT_NS)
        instance->end_ns = instance->deregistered_ns;
    if (!(is_node_leaving || instance->client.cid != 0) || !may_move(instance) ||
        instance->end_ns <= registry->now_ns ||
        !timers_set(&instances_of(registry)->timers, &instance->timer, instance->end_ns)) {
        remove_instance(registry, instance);
        return;
    }
    stop_asking(registry, instance);
    instance->member = NULL;
    review_instance(registry, instance);
}

/* <text> is "<seconds> $SRV.PING.NAME.ID". */
static void instances_deregister(struct registry *registry, const struct member *member,
                                 struct bytes account, struct bytes text)
{
    struct service_name service = {.account = account, .cluster = bytes_of_str(member->cluster)};
    struct instance *instance = NULL;
    uint64_t seconds = 0;
    struct bytes subject, id;

    if (bytes_take_u64(&text, 9, &seconds) && bytes_take_word(&text, &subject) &&
        subjects_service(subject, &service.name, &id))
        instance = directory_find(directory_of(registry), &service, id);
    if (instance == NULL)
        return;
    if (instance->stats.first_node != 0 && instance->member != NULL && seconds == 0)
        ask_soon(registry, instance); /* it may have closed only one of its connections */
    else if (instance->node != member->watcher_state)
        return;
    /* A client also closes its connection when it gives up a node that stalls or is partitioned. */
    if (may_be_elsewhere(registry, instance) ||
        (instance->node == member->watcher_state && instance->node->lagged_ns != 0 &&
         registry->now_ns < instance->node->lagged_ns + REQUESTS_WAIT_NS))
        seconds = max_of(seconds, RECONNECT_SECONDS);
    instance->end_ns = instance->deregistered_ns = registry->now_ns + seconds * CLOCK_NS_PER_SEC;
    if (instance->member == NULL)
        (void)timers_set(&instances_of(registry)->timers, &instance->timer, instance->end_ns);
}

static bool has_nodes(const struct registry *registry, struct bytes cluster)
{
    for (const struct member *m = registry->members; m != NULL; m = m->next) {
        if (bytes_equal_str(cluster, member_cluster(m)))
            return true;
    }
    return false;
}

struct former_search {
    const struct registry *registry;
    struct bytes id;
    struct instance *found;
};

static bool look_for_former(void *arg, const struct service *service)
{
    struct former_search *search = arg;
    const struct service_name name = {service->account, service->name, service->cluster};
    struct instance *instance = directory_find(directory_of(search->registry), &name, search->id);

    if (instance != NULL && instance->member == NULL &&
        !has_nodes(search->registry, service->cluster))
        search->found = instance;
    return search->found == NULL;
}

/* A cluster without a configured name gets a new one when it restarts. Removes what <instance> was under the old name.
 * Clusters that still have a node lose nothing, so that a client of one cluster cannot harm another. */
static void remove_former(struct registry *registry, const struct instance *instance)
{
    const struct directory_query query = {.account = instance->service->account,
                                          .name = instance->service->name};
    struct former_search search = {.registry = registry, .id = instance->id};

    directory_services(directory_of(registry), &query, look_for_former, &search);
    if (search.found == NULL)
        return;
    if (search.found->service->instances.count == 1)
        search.found->service->was_healthy = false; /* it has moved, and is not down */
    remove_instance(registry, search.found);
}

/* Returns a node with the subscription, if possible <preferred>. NULL if there is none. */
static struct member *choose_member(const struct subject *subject, const struct member *preferred)
{
    struct member *chosen = NULL;

    for (const struct holding *h = subject == NULL ? NULL : subject->holdings; h != NULL;
         h = h->next) {
        if (chosen == NULL || h->member == preferred)
            chosen = h->member;
    }
    return chosen;
}

/* An instance that has reconnected is at two nodes, until the old one notices. So one that has not answered moves to
 * the next node with its subscription. False if all have been tried. Libraries use no queue group for this subject. */
static bool try_next_member(struct registry *registry, struct instance *instance)
{
    const struct subject *subject = find_subject(registry, instance);
    struct member *next = NULL;
    uint32_t others = 0;

    for (const struct holding *h = subject == NULL ? NULL : subject->holdings;
         h != NULL && h->queue_len == 0; h = h->next) {
        if (h->member != instance->member && (others++ == 0 || h->prev->member == instance->member))
            next = h->member;
    }
    if (instance->tried_members++ >= others || !instance_node_prepare(next))
        return false;
    place_instance(registry, instance, next);
    return true;
}

/* Moves an instance to the node that its answer names as its first, so that all daemons list the same connection. */
static void follow_first_node(struct registry *registry, struct instance *instance)
{
    const struct subject *subject = find_subject(registry, instance);
    struct member *first = instance->member;

    for (const struct holding *h = subject == NULL ? NULL : subject->holdings;
         h != NULL && h->queue_len == 0; h = h->next) {
        if (is_first_node(instance, h->member->info.server_id) && member_is_heard(h->member) &&
            instance_node_prepare(h->member))
            first = h->member;
    }
    if (first != instance->member || (instance->listed_node != instance->node &&
                                      !is_first_node(instance, instance->listed_node->id)))
        place_instance(registry, instance, first);
}

/* Returns the instance of a subject $SRV.CHECK.NAME.ID, or NULL. */
static struct instance *find_by_check(const struct registry *registry,
                                      const struct subject_name *name)
{
    struct service_name service = {.account = name->account, .cluster = name->cluster};
    struct bytes rest = name->pattern;

    if (!bytes_skip(&rest, MICRO_CHECK_PREFIX))
        return NULL;
    service.name = bytes_take_until(&rest, '.');
    return directory_find(directory_of(registry), &service, rest);
}

static void instances_interest(struct registry *registry, struct member *member,
                               const struct subject_name *name)
{
    struct service_name service = {.account = name->account, .cluster = name->cluster};
    struct instance *instance = find_by_check(registry, name);
    struct bytes id;

    if (instance != NULL)
        ask_soon(registry, instance);
    if (!subjects_service(name->pattern, &service.name, &id))
        return;
    instance = directory_find(directory_of(registry), &service, id);
    if (instance != NULL && instance->member != member)
        ask_soon(registry, instance);
    /* Anybody may have subscribed at another node, so an instance stays at its own while that node answers. */
    if (instance != NULL && !instance->has_mute_node)
        member = instance->member;
    member = choose_member(subjects_find(&registry->subjects, name), member);
    if (instance == NULL && member != NULL)
        add_instance(registry, subjects_find(&registry->subjects, name));
    if (instance == NULL || instance->member == member)
        return;
    if (member == NULL)
        lose_instance(registry, instance);
    else if (instance_node_prepare(member))
        place_instance(registry, instance, member);
    else
        remove_instance(registry, instance);
}

/* --- asking ----------------------------------------------------------------------------------- */

/* The answer follows, or the request ends at once. */
static void on_client(void *arg, uint32_t tag, const struct request_client *client)
{
    struct instance *instance = arg;
    struct instance_client *own = &instance->client;
    struct registry *registry = instance->member->session->registry;

    (void)tag;
    instance->may_not_answer = client->is_denied;
    if (client->is_denied && may_move(instance))
        return; /* this may be another client than the one that has answered */
    if (instance->listed_node != instance->node)
        return; /* this is a standby connection */
    own->cid = client->cid;
    snprintf(own->name, sizeof own->name, "%.*s", BYTES_ARG(client->name));
    snprintf(own->ip, sizeof own->ip, "%.*s", BYTES_ARG(client->ip));
    instance_client_locate(own, instance->member);
    directory_set_user(directory_of(registry), instance, client->user);
    review_instance(registry, instance);
    if (!instance->may_stay &&
        !directory_has_room(directory_of(registry), instance->service->account, instance->share, 0))
        ask_soon(registry, instance); /* its timer refuses it, which this callback must not do */
}

/* <verb> is "STATS" or "INFO". <via> is its node, or a relay. NULL if there are too many requests, or memory runs
 * out. */
static struct request *send_request(struct registry *registry, struct instance *instance,
                                    struct member *via, const char *verb,
                                    request_answered_fn *answered)
{
    char memory[SUBJECTS_WORD_MAX + 16];
    struct buffer subject = buffer_over(memory, sizeof memory);
    struct request_text text = {.account = instance->service->account,
                                .payload = "",
                                .is_relayed = via != instance->member};

    if (!text.is_relayed && strcmp(verb, "STATS") == 0)
        text.introduced = on_client;
    BUFFER_FORMAT(&subject, "$SRV.%.%.%", bytes_of_str(verb), instance->service->name,
                  instance->id);
    text.subject = buffer_bytes(&subject);
    if (!requests_send(registry, via, &text, answered, instance, 0))
        return NULL;
    return registry->requests.newest;
}

static bool take_profile(struct instance *instance, struct bytes json)
{
    struct instance_profile profile;

    if (!instance_profile_read(json, &profile))
        return false;
    if (profile.is_cut && !instance->profile.is_cut) {
        log_ratelimited(LOG_WARN, "service.metadata_cut",
                        "account=%.*s service=\"%.*s\" reason=\"it is too long, or not a string\"",
                        BYTES_ARG(instance->service->account), BYTES_ARG(instance->service->name));
    }
    if (!bytes_equal(profile.address, instance->profile.address))
        host_name_forget(instance);
    instance->may_stay &= profile.bytes <= instance->profile.bytes &&
                          bytes_equal(profile.address, instance->profile.address);
    free(instance->profile.memory);
    instance->profile = profile;
    return true;
}

static void on_info(void *arg, uint32_t tag, struct bytes json)
{
    struct instance *instance = arg;
    struct registry *registry = instance->member->session->registry;

    (void)tag;
    instance->info_request = NULL;
    if (!take_profile(instance, json))
        return;
    instance->needs_info = false;
    review_instance(registry, instance);
    host_name_resolve(instances_of(registry)->resolver, instance);
    (void)limit_growth(registry, instance);
}

static void take_stats(struct registry *registry, struct instance *instance,
                       const struct instance_stats *stats, struct bytes json)
{
    if (stats->profile_digest != instance->stats.profile_digest) {
        instance->needs_info = true;
        if (instance->profile.description.len == 0 &&
            (stats->has_metadata || instance->profile.memory == NULL))
            (void)take_profile(instance, json); /* until $SRV.INFO has answered */
    }
    free((char *)(uintptr_t)instance->stats.details.data);
    instance->stats = *stats;
    if (stats->first_node != 0)
        instance->deregistered_ns = 0;
    instance->health = stats->fails_check ? INSTANCE_FAILING : INSTANCE_OK;
    if (instance->needs_info && instance->info_request == NULL && instance->member != NULL)
        instance->info_request =
            send_request(registry, instance, instance->member, "INFO", on_info);
}

static void on_stats(void *arg, uint32_t tag, struct bytes json)
{
    struct instance *instance = arg;
    const struct server_session *session = instance->member->session;
    struct registry *registry = session->registry;
    uint64_t due_ns = instance->request->due_ns;
    bool is_first = instance->health == INSTANCE_NEW;
    bool is_retry = instance->tried_members > 0;
    /* Waiting for its third connection, too, would keep a hung sidecar listed for longer. */
    bool is_hung = is_retry && instance->stats.first_node != 0 && json.data == NULL &&
                   registry->now_ns >= due_ns &&
                   instance->node->lagged_ns + REQUESTS_WAIT_NS <= due_ns;
    struct instance_stats stats;
    bool is_mute;

    (void)tag;
    instance->request = NULL;
    if (json.data == NULL && registry->now_ns > due_ns + REQUESTS_WAIT_NS / 2)
        return; /* the daemon was suspended, and may not have read the answer yet */
    if (!instance->has_user)
        directory_set_user(directory_of(registry), instance, 0);
    if (json.len == 0 && !is_hung && try_next_member(registry, instance))
        return;
    instance->tried_members = 0;
    if (instance->is_urgent) /* the answer may be older than the reason to ask */
        (void)timers_set(&instances_of(registry)->timers, &instance->timer,
                         registry->now_ns + SLOT_NS);
    is_mute = json.data == NULL && may_move(instance) &&
              instance->node->lagged_ns + REQUESTS_WAIT_NS > due_ns;
    if (is_mute && !instance->has_mute_node)
        instance->end_ns = session->heard_ns + INSTANCES_MOVING_NS;
    instance->has_mute_node = is_mute;
    if (instance_stats_read(json, &stats))
        take_stats(registry, instance, &stats, json);
    else if (!is_mute)
        instance->health = INSTANCE_SILENT;
    if (!is_mute) {
        instance->answered_ns = registry->now_ns;
        instance->is_expired = false;
    }
    review_instance(registry, instance);
    host_name_resolve(instances_of(registry)->resolver, instance);
    if (is_first && may_move(instance))
        remove_former(registry, instance);
    if (json.len > 0 && !is_retry && instance->stats.first_node != 0)
        follow_first_node(registry, instance);
    (void)limit_growth(registry, instance);
}

/* The lack of an answer proves nothing here, so the instance only grows older. */
static void on_relayed_stats(void *arg, uint32_t tag, struct bytes json)
{
    struct instance *instance = arg;
    struct registry *registry = instance->node->registry;
    struct instance_stats stats;

    (void)tag;
    instance->request = NULL;
    if (!instance_stats_read(json, &stats))
        return;
    take_stats(registry, instance, &stats, json);
    unseen_forget(instance);
    instance->answered_ns = registry->now_ns;
    instance->end_ns = registry->now_ns + INSTANCES_MOVING_NS;
    instance->is_expired = false;
    if (instance->member == NULL)
        (void)timers_set(&instances_of(registry)->timers, &instance->timer, instance->end_ns);
    review_instance(registry, instance);
    host_name_resolve(instances_of(registry)->resolver, instance);
    (void)limit_growth(registry, instance);
}

static void ask_instance(struct registry *registry, struct instance *instance)
{
    struct member *relay = unseen_find_relay(registry, instance);
    struct member *via = relay != NULL ? relay : instance->member;

    set_due(instances_of(registry), instance, false);
    if (via == NULL || instance->request != NULL)
        return;
    instance->is_urgent = false;
    instance->request =
        send_request(registry, instance, via, "STATS", relay != NULL ? on_relayed_stats : on_stats);
}

/* A node with instances gets a PING in each sweep. If it stalls at any time, the instance is not to blame.
 * Only the PONG counts, because other input may be old if the daemon is behind with reading. */
static void ping_node(struct instance *instance, uint64_t now_ns)
{
    struct instance_node *node = instance->node;

    if (instance->member == NULL || !may_move(instance) || node->pinged_ns == now_ns)
        return;
    if (instance->member->session->ponged_ns < node->pinged_ns) {
        node->lagged_ns = now_ns;
        return;
    }
    node->pinged_ns = now_ns;
    server_session_send(instance->member->session, bytes_of_str("PING\r\n"));
}

/* --- time ------------------------------------------------------------------------------------- */

/* Whether a sidecar has closed all its connections but one, and does not answer there. The node of that connection may
 * be hung or isolated, and then cannot report that the sidecar has exited. */
static bool has_sidecar_exited(const struct registry *registry, const struct instance *instance)
{
    const struct subject *subject;

    if (instance->stats.first_node == 0 || instance->deregistered_ns == 0 ||
        registry->now_ns < instance->deregistered_ns + SWEEP_NS)
        return false;
    subject = find_subject(registry, instance);
    return subject != NULL && subject->holdings != NULL && subject->holdings->next == NULL;
}

static void review_age(struct registry *registry, struct instance *instance,
                       struct unseen_nodes nodes)
{
    uint64_t now_ns = registry->now_ns;
    bool is_moving = instance->status == INSTANCE_MOVING;

    if (has_status(instance, DIRECTORY_HEALTHY) && has_sidecar_exited(registry, instance)) {
        instance->health = INSTANCE_SILENT;
        review_instance(registry, instance);
    }
    ping_node(instance, now_ns);
    unseen_review(registry, instance, nodes);
    directory_of(registry)->is_in_doubt |= instance->doubt_end_ns != 0;
    if (instance->request == NULL && now_ns >= instance->answered_ns + INSTANCES_INTERVAL_NS &&
        unseen_find_relay(registry, instance) != NULL)
        set_due(instances_of(registry), instance, true);
    if (instance->member == NULL)
        (void)timers_set(&instances_of(registry)->timers, &instance->timer, instance->end_ns);
    if (has_status(instance, DIRECTORY_HEALTHY) &&
        (instance->stats.has_check
             ? now_ns + SWEEP_NS >= instance->answered_ns + INSTANCES_CHECK_NS
             : is_moving && instance->member != NULL && now_ns >= instance->end_ns)) {
        instance->is_expired = true;
        review_instance(registry, instance);
    }
}

static void sweep(struct registry *registry)
{
    const struct directory_list *services = &directory_of(registry)->services;
    struct unseen_nodes nodes = review_nodes(registry);

    if (!directory_of(registry)->is_in_doubt)
        instances_of(registry)->doubt_since_wall_ns = registry->wall_ns;
    directory_of(registry)->is_in_doubt = nodes.are_half;
    for (uint32_t at = 0; at < services->count; at++) {
        const struct service *service = services->items[at];

        for (uint32_t i = 0; i < service->instances.count; i++)
            review_age(registry, service->instances.items[i], nodes);
    }
    unseen_end_sweep(instances_of(registry), registry->now_ns);
    instances_of(registry)->sweep_ns = registry->now_ns + SWEEP_NS;
}

/* Whether the daemon may only be partitioned from the instance's node, or from the one to which it has moved. */
static bool may_be_partitioned(struct registry *registry, const struct instance *instance)
{
    return instance->doubt_end_ns != 0 ||
           (may_be_elsewhere(registry, instance) && !instance->node->is_lost &&
            instance->deregistered_ns == 0) ||
           (registry->now_ns < instance->answered_ns + UNSEEN_NS_MAX &&
            unseen_find_relay(registry, instance) != NULL);
}

static void on_instance_timer(struct registry *registry, struct instance *instance)
{
    uint64_t slot = bytes_digest(instance->id, bytes_digest(instance->service->name, 0)) %
                    (INSTANCES_INTERVAL_NS / SLOT_NS);
    uint64_t wait_ns =
        INSTANCES_INTERVAL_NS - (registry->wall_ns + slot * SLOT_NS) % INSTANCES_INTERVAL_NS;

    if (instance->has_user && !limit_growth(registry, instance))
        return;
    if (wait_ns < SLOT_NS)
        wait_ns += INSTANCES_INTERVAL_NS; /* the two clocks differ a little */
    if ((instance->member == NULL && !may_be_partitioned(registry, instance)) ||
        !timers_set(&instances_of(registry)->timers, &instance->timer,
                    registry->now_ns + wait_ns)) {
        remove_instance(registry, instance);
    } else if (instance->member != NULL) {
        /* Probing many instances that never reply would build up a backlog on the connection to their node. */
        if (may_move(instance) || instance->member->session->ponged_ns >= instance->node->lagged_ns)
            set_due(instances_of(registry), instance, true);
    } else {
        instance->end_ns = registry->now_ns + wait_ns;
        instance->is_expired = true;
        review_instance(registry, instance);
    }
}

static void instances_tick(struct registry *registry)
{
    struct instances *instances = instances_of(registry);
    struct timer *timer;

    if (registry->now_ns >= instances->sweep_ns) {
        sweep(registry);
        retry_refused(registry);
    }
    while ((timer = timers_take_due(&instances->timers, registry->now_ns)) != NULL)
        on_instance_timer(registry, (struct instance *)(void *)((char *)timer -
                                                                offsetof(struct instance, timer)));
    while ((timer = timers_take_due(&instances->service_timers, registry->now_ns)) != NULL)
        on_service_timer(
            registry, (struct service *)(void *)((char *)timer - offsetof(struct service, timer)));
    if (registry->now_ns >= instances->batch_end_ns) {
        instances->batch_end_ns = registry->now_ns + SLOT_NS;
        instances->batch_count = 0;
    }
    for (; instances->due.oldest != NULL && instances->batch_count < INSTANCES_BATCH_MAX;
         instances->batch_count++)
        ask_instance(registry, instances->due.oldest);
    if (instances->settle_due_ns != 0 && instances->settle_due_ns <= registry->now_ns)
        settle(registry);
}

static uint64_t instances_next_due(const struct registry *registry)
{
    const struct instances *instances = instances_of(registry);
    uint64_t due_ns = timers_next_due(&instances->timers);

    if (instances->due.oldest != NULL)
        due_ns = min_of(due_ns, instances->batch_end_ns);
    due_ns = min_of(due_ns, timers_next_due(&instances->service_timers));
    if (!instances->is_passive && registry->member_count + instances->directory.instance_count > 0)
        due_ns = min_of(due_ns, instances->sweep_ns);
    return instances->settle_due_ns != 0 && instances->settle_due_ns < due_ns
               ? instances->settle_due_ns
               : due_ns;
}

/* --- start and end ---------------------------------------------------------------------------- */

void instances_init(struct instances *instances, struct registry *registry)
{
    *instances = (struct instances){.watcher = {.interest = instances_interest,
                                                .needs = instances_need,
                                                .deregistration = instances_deregister,
                                                .joined = instances_member_joined,
                                                .left = instances_member_left,
                                                .changed = instances_member_changed,
                                                .tick = instances_tick,
                                                .next_due = instances_next_due}};
    instances->sweep_ns = registry->now_ns + SWEEP_NS;
    registry->watcher = &instances->watcher;
}

void instances_fini(struct registry *registry)
{
    struct directory *directory = directory_of(registry);

    timers_fini(&instances_of(registry)->service_timers);
    while (directory->services.count > 0) {
        struct service *service = directory->services.items[directory->services.count - 1];

        while (service->instances.count > 0)
            free_instance(registry, service->instances.items[service->instances.count - 1]);
        directory_remove_service(directory, service);
    }
    timers_fini(&instances_of(registry)->timers);
    directory_fini(directory);
}

void instances_check(const struct registry *registry)
{
    const struct directory_list *services = &directory_of(registry)->services;

    directory_check(directory_of(registry));
    for (uint32_t at = 0; at < services->count; at++) {
        const struct service *service = services->items[at];

        assert(service->instances.count > 0 || timer_is_set(&service->timer));
        for (uint32_t i = 0; i < service->instances.count; i++) {
            const struct instance *instance = service->instances.items[i];

            assert(instance->status == instance_find_status(instance));
            assert(instance->member != NULL || timer_is_set(&instance->timer));
        }
    }
}
