#include "lookupd/discovery/directory/instances.h"

#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "lookupd/discovery/directory/host_names.h"
#include "lookupd/discovery/directory/reach.h"
#include "lookupd/discovery/directory/reports.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/server_session.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define SLOT_NS (50 * CLOCK_NS_PER_MS) /* instances are asked in batches, to save system calls */
#define SWEEP_NS (500 * CLOCK_NS_PER_MS)
#define STALL_NS CLOCK_NS_PER_SEC   /* a sweep is this late */
#define CONFIRM_NS CLOCK_NS_PER_SEC /* to answer at another connection after a deregistration */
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

/* A request for $SRV.STATS at one node. */
struct question {
    struct question *next;
    struct instance *instance;
    struct request *request;
    struct instance_client client; /* as the node has reported it */
    uint64_t user;
};

static bool has_status(const struct instance *instance, unsigned statuses)
{
    return (DIRECTORY_STATUS(instance->status) & statuses) != 0;
}

/* --- the lease -------------------------------------------------------------------------------- */

/* An instance is served only until this time. The daemon does not try to find out why an answer is missing: a hung
 * instance, a lost node, a broken link and a stall of the daemon itself all end the lease alike. */
static uint64_t find_lease_end(const struct instance *instance)
{
    /* The lease counts from the question, because an answer may have waited in a buffer for any length of time. */
    uint64_t end_ns = instance->renewed_ns + INSTANCES_LEASE_NS;

    /* A new instance has no lease, and becomes silent when its first questions remain unanswered. */
    if (instance->renewed_ns == 0)
        return instance->unanswered_ns != 0 ? instance->unanswered_ns : UINT64_MAX;
    /* The end of a syncer says nothing about its pods. */
    if (instance->deregistered_ns != 0 && instance->grace_ns == INSTANCES_RESTART_NS)
        return instance->deregistered_ns + INSTANCES_RESTART_NS;
    if (instance->deregistered_ns == 0 ||
        (instance->stats.is_replicated && instance->is_subscribed))
        return end_ns;
    /* A deregistration cuts the lease short. If a subscription remains, a sidecar may have closed only one of its
     * connections, or a hung node may be unable to report the others. So the instance gets a moment to answer. */
    return min_of(end_ns, instance->deregistered_ns + instance->grace_ns +
                              (instance->is_subscribed ? CONFIRM_NS : 0));
}

static enum instance_status find_status(const struct instance *instance, uint64_t now_ns)
{
    if (now_ns >= find_lease_end(instance))
        return INSTANCE_SILENT;
    if (instance->renewed_ns == 0)
        return INSTANCE_NEW;
    if (instance->stats.fails_check)
        return INSTANCE_FAILING;
    return instance->is_subscribed ? INSTANCE_OK : INSTANCE_MOVING;
}

/* An instance is removed when it has neither a subscription nor a lease. While the daemon distrusts silence, it stays
 * listed as silent, because it may be connected to a node that the daemon does not hear. */
static bool is_gone(const struct registry *registry, const struct instance *instance)
{
    const struct directory *directory = directory_of(registry);
    uint64_t end_ns = find_lease_end(instance);

    if (instance->is_subscribed)
        return false;
    return instance->renewed_ns == 0 ||
           (registry->now_ns >= end_ns &&
            (instance->deregistered_ns != 0 || !directory->distrusts_silence ||
             end_ns <= directory->distrust_from_ns));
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
    bool was_healthy = has_status(instance, DIRECTORY_HEALTHY);

    instance->lease_end_ns = find_lease_end(instance);
    instance->status = find_status(instance, registry->now_ns);
    if (instance->status != before && before != INSTANCE_NEW &&
        (instance->status == INSTANCE_FAILING ||
         (instance->status == INSTANCE_SILENT && instance->deregistered_ns != 0)))
        instance->service->last_loss_ns = registry->now_ns;
    instance->is_held =
        (was_healthy || instance->is_held) && directory_doubts(directory_of(registry), instance);
    directory_update(directory_of(registry), instance);
    if (has_status(instance, DIRECTORY_BROKEN) != was_broken)
        instance->status_since_wall_ns = registry->wall_ns;
    if (instance->status != before)
        report_instance_changed(registry, instance);
    report_instance_incident(registry, instance);
    review_service(registry, instance->service);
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

/* Asks the instance after <delay_ns>, before its turn. Further calls do not delay the question. */
static void ask_soon(struct registry *registry, struct instance *instance, uint64_t delay_ns)
{
    if (instance->is_urgent || instances_of(registry)->is_passive)
        return;
    instance->is_urgent = true;
    (void)timers_set(&instances_of(registry)->timers, &instance->timer,
                     registry->now_ns + delay_ns);
}

/* The same when something has changed that the answers to earlier questions may not show. */
static void prompt(struct registry *registry, struct instance *instance, uint64_t delay_ns)
{
    instance->prompted_ns = registry->now_ns;
    ask_soon(registry, instance, delay_ns);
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

static struct reach review_nodes(struct registry *registry)
{
    struct instances *instances = instances_of(registry);
    struct directory *directory = &instances->directory;
    struct reach reach = reach_of_all(registry);
    uint64_t now_ns = registry->now_ns;
    bool is_blind = reach.misses_all || now_ns < instances->blind_end_ns;

    if (!directory->is_partial || reach.misses_all)
        instances->partial_since_wall_ns = registry->wall_ns;
    directory->changes += is_blind != directory->is_blind;
    directory->is_blind = is_blind;
    directory->is_partial = is_blind || reach.misses_some;
    /* When the trouble is over, the nodes have yet to announce their instances, and these have yet to answer. */
    if (!directory->is_known || directory->is_partial || directory->is_in_doubt ||
        reach.is_in_doubt || now_ns >= instances->sweep_ns + STALL_NS)
        instances->recovery_end_ns = now_ns + INSTANCES_RECOVERY_NS;
    directory->distrusts_silence = now_ns < instances->recovery_end_ns;
    /* A daemon can miss a node for ever, but must not withhold a service for ever. */
    directory->distrust_from_ns = now_ns - min_of(now_ns, REACH_DOUBT_NS);
    return reach;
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

/* Many nodes can leave at once, so one sweep at the next tick reviews them all. A new node may register before that,
 * and must find the daemon blind if none was left. */
static void instances_member_left(struct registry *registry, struct member *member)
{
    struct instances *instances = instances_of(registry);

    instance_node_release(member->watcher_state);
    member->watcher_state = NULL;
    instances->sweep_ns = min_of(instances->sweep_ns, registry->now_ns);
    if (registry->members == nullptr)
        review_nodes(registry);
}

static void settle(struct registry *registry)
{
    const struct directory_query unasked = {.statuses = DIRECTORY_STATUS(INSTANCE_NEW)};
    struct instances *instances = instances_of(registry);
    uint64_t now_ns = registry->now_ns;

    if ((now_ns < instances->first_join_ns + INSTANCES_LATE_NODES_NS &&
         reach_of_all(registry).misses_some) ||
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
    for (struct question *question; (question = instance->questions) != NULL; free(question)) {
        instance->questions = question->next;
        requests_drop(registry, question->request);
    }
    if (instance->info_request != NULL)
        requests_drop(registry, instance->info_request);
    set_due(instances_of(registry), instance, false);
    timers_cancel(&instances_of(registry)->timers, &instance->timer);
    host_name_forget(instance);
    instance_node_release(instance->node);
    directory_remove(directory_of(registry), instance);
}

static void remove_instance(struct registry *registry, struct instance *instance, bool is_reported)
{
    struct service *service = instance->service;
    /* Kubernetes keeps a failing pod among the endpoints, so a Service that has none was scaled to zero or deleted. */
    bool is_idle = service->instances.count == 1 && instance->stats.is_replicated &&
                   instance->deregistered_ns != 0 && instance->grace_ns != INSTANCES_RESTART_NS;

    if (is_reported)
        report_instance(registry, instance, "service.removed");
    if (has_status(instance, DIRECTORY_HEALTHY) && instance->deregistered_ns != 0)
        service->last_loss_ns = registry->now_ns;
    free_instance(registry, instance);
    if (is_idle) {
        timers_cancel(&instances_of(registry)->service_timers, &service->timer);
        directory_remove_service(directory_of(registry), service);
    } else {
        review_service(registry, service);
    }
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

/* The node of <member> must have been prepared. */
static void set_node(struct registry *registry, struct instance *instance,
                     const struct member *member)
{
    struct instance_node *node = member->watcher_state;

    node->users++;
    instance_node_release(instance->node);
    instance->node = node;
    instance->since_wall_ns = registry->wall_ns / CLOCK_NS_PER_SEC * CLOCK_NS_PER_SEC;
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
    remove_instance(registry, instance, true);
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
    instance->is_subscribed = true;
    set_node(registry, instance, member);
    ask_soon(registry, instance, INSTANCES_DELAY_NS);
    review_instance(registry, instance);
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

/* A deregistration of a silent instance is ignored: its client may only have given up a node that was partitioned. */
static void deregister(struct registry *registry, struct instance *instance, uint64_t seconds)
{
    if (instance->status == INSTANCE_SILENT)
        return;
    instance->deregistered_ns = registry->now_ns;
    instance->grace_ns = seconds * CLOCK_NS_PER_SEC;
}

/* The last subscription has ended, at <member>. A natter node sends a deregistration just before or after this, if its
 * own client has left by itself. */
static void lose_subscription(struct registry *registry, struct instance *instance,
                              const struct member *member)
{
    bool is_node_leaving = member->session->is_closing || member->is_lame_duck ||
                           member->is_drained || member->is_shutting_down;

    /* Leaf nodes and nats-servers send none, so assume one if the node is well. */
    if (instance->client.cid == 0 && !is_node_leaving)
        deregister(registry, instance, 0);
    /* A sidecar that was connected until its node stopped has only closed a standby connection. */
    if (member->is_shutting_down && instance->stats.first_node != 0 &&
        instance->status != INSTANCE_SILENT)
        instance->deregistered_ns = 0;
}

/* <text> is "<seconds> $SRV.PING.NAME.ID[ closed]". */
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
    /* Anybody may have subscribed at another node, unless the instance is known to have several connections. */
    if (instance == NULL || (instance->stats.first_node == 0 && !instance->stats.is_replicated &&
                             instance->node != member->watcher_state))
        return;
    if (instance->stats.is_replicated && bytes_equal_str(bytes_trim(text), MICRO_CLOSED))
        seconds = INSTANCES_RESTART_NS / CLOCK_NS_PER_SEC;
    deregister(registry, instance, seconds);
    prompt(registry, instance, SLOT_NS);
    if (is_gone(registry, instance))
        remove_instance(registry, instance, true);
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

    if (instance != NULL && !instance->is_subscribed &&
        !registry_has_cluster(search->registry, service->cluster))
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
    remove_instance(registry, search.found, true);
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
    struct subject *subject;
    struct bytes id;

    if (instance != NULL)
        prompt(registry, instance, SLOT_NS);
    if (!subjects_service(name->pattern, &service.name, &id))
        return;
    instance = directory_find(directory_of(registry), &service, id);
    subject = subjects_find(&registry->subjects, name);
    if (instance == NULL) {
        if (subject != NULL && subject->holdings != NULL)
            add_instance(registry, subject);
        return;
    }
    instance->is_subscribed = subject != NULL && subject->holdings != NULL;
    instance->is_node_answering &= instance->node != member->watcher_state;
    if (instance->is_subscribed)
        prompt(registry, instance, INSTANCES_DELAY_NS);
    else
        lose_subscription(registry, instance, member);
    if (is_gone(registry, instance))
        remove_instance(registry, instance, !member->needs_reset);
    else
        review_instance(registry, instance);
}

/* --- asking ----------------------------------------------------------------------------------- */

static void take_client(struct registry *registry, const struct question *question)
{
    question->instance->client = question->client;
    directory_set_user(directory_of(registry), question->instance, question->user);
}

/* The answer follows, or the request ends at once. */
static void on_client(void *arg, const struct request_client *client)
{
    struct question *question = arg;
    struct instance *instance = question->instance;
    struct instance_client *own = &question->client;
    struct registry *registry = instance->node->registry;
    const struct member *member = question->request->member;

    if (member == NULL)
        return;
    question->user = client->user;
    own->cid = client->cid;
    snprintf(own->name, sizeof own->name, "%.*s", BYTES_ARG(client->name));
    snprintf(own->ip, sizeof own->ip, "%.*s", BYTES_ARG(client->ip));
    instance_client_locate(own, member);
    if (member->watcher_state != instance->node)
        return;
    instance->may_not_answer = client->is_denied;
    /* Anybody may have subscribed, so a client counts only when it answers, unless none ever has. */
    if (instance->renewed_ns != 0)
        return;
    take_client(registry, question);
    review_instance(registry, instance);
    /* Its timer refuses it, which this callback must not do. */
    if (!instance->may_stay &&
        !directory_has_room(directory_of(registry), instance->service->account, instance->share, 0))
        ask_soon(registry, instance, SLOT_NS);
}

/* Sends $SRV.STATS for a question, or $SRV.INFO if <question> is NULL. NULL if there are too many requests, or memory
 * runs out. */
static struct request *send_request(struct instance *instance, struct question *question,
                                    struct member *member, request_answered_fn *answered)
{
    struct registry *registry = instance->node->registry;
    char memory[SUBJECTS_WORD_MAX + 16];
    struct buffer subject = buffer_over(memory, sizeof memory);
    struct request_text text = {.account = instance->service->account,
                                .payload = "",
                                .introduced = question != NULL ? on_client : NULL};

    BUFFER_FORMAT(&subject, "$SRV.%.%.%", bytes_of_str(question != NULL ? "STATS" : "INFO"),
                  instance->service->name, instance->id);
    text.subject = buffer_bytes(&subject);
    if (!requests_send(registry, member, &text, answered,
                       question != NULL ? (void *)question : instance, 0))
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
    struct registry *registry = instance->node->registry;

    (void)tag;
    instance->info_request = NULL;
    if (!take_profile(instance, json))
        return;
    instance->needs_info = false;
    review_instance(registry, instance);
    host_name_resolve(instances_of(registry)->resolver, instance);
    (void)limit_growth(registry, instance);
}

/* Takes over <stats>, which has arrived through <member>. */
static void take_stats(struct instance *instance, struct member *member,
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
    if (instance->needs_info && instance->info_request == NULL)
        instance->info_request = send_request(instance, NULL, member, on_info);
}

/* Whether to list the instance at the node through which it has just answered. A sidecar is listed at its first
 * connection, even while that is out of reach, so that all daemons agree. Others stay where they answer. */
static bool is_node_to_list(const struct instance *instance, const struct instance_node *node)
{
    if (node == instance->node || is_first_node(instance, node->id))
        return true;
    return !instance->is_node_answering && !is_first_node(instance, instance->node->id);
}

static uint64_t sent_ns_of(const struct question *question)
{
    return question->request->due_ns - REQUESTS_WAIT_NS;
}

static void take_answer(struct registry *registry, const struct question *question,
                        const struct instance_stats *stats, struct bytes json)
{
    struct instance *instance = question->instance;
    struct member *member = question->request->member;
    uint64_t sent_ns = sent_ns_of(question);
    bool is_first = instance->renewed_ns == 0;

    /* Answers through different nodes can overtake each other, and an older one must not undo a failed check. */
    if (sent_ns > instance->renewed_ns) {
        instance->renewed_ns = sent_ns;
        if (sent_ns > instance->deregistered_ns)
            instance->deregistered_ns = 0;
        if (sent_ns <= instance->prompted_ns)
            ask_soon(registry, instance, SLOT_NS);
        take_stats(instance, member, stats, json);
    } else {
        free((char *)(uintptr_t)stats->details.data);
    }
    if (is_first || is_node_to_list(instance, member->watcher_state)) {
        if (member->watcher_state != instance->node)
            set_node(registry, instance, member);
        take_client(registry, question);
        instance->is_node_answering = true;
        instance->may_not_answer = instance->is_unreported = false;
    }
    review_instance(registry, instance);
    host_name_resolve(instances_of(registry)->resolver, instance);
    if (is_first)
        remove_former(registry, instance);
}

/* The lease just runs on. */
static void miss_answer(struct registry *registry, const struct question *question)
{
    struct instance *instance = question->instance;
    const struct request *request = question->request;

    if (instance->questions == NULL && instance->unanswered_ns == 0)
        instance->unanswered_ns = registry->now_ns;
    if (request->member != NULL && request->member->watcher_state == instance->node) {
        /* If it has answered at another node instead, the next answer will list it there. */
        if (instance->is_node_answering && instance->renewed_ns >= sent_ns_of(question))
            ask_soon(registry, instance, SLOT_NS);
        instance->is_node_answering = false;
        instance->is_unreported = !request->is_introduced && instance->client.cid != 0;
    }
    review_instance(registry, instance);
}

static void on_stats(void *arg, uint32_t tag, struct bytes json)
{
    struct question *question = arg;
    struct instance *instance = question->instance;
    struct registry *registry = instance->node->registry;
    struct question **link = &instance->questions;
    struct instance_stats stats;

    (void)tag;
    while (*link != question)
        link = &(*link)->next;
    *link = question->next;
    if (!instance->has_user)
        directory_set_user(directory_of(registry), instance, 0);
    if (instance_stats_read(json, &stats))
        take_answer(registry, question, &stats, json);
    else
        miss_answer(registry, question);
    free(question);
    (void)limit_growth(registry, instance);
}

/* Does nothing while an earlier question waits at that node. Without memory, the question counts as lost. */
static void ask_at(struct registry *registry, struct instance *instance, struct member *member)
{
    struct question *question;
    uint32_t count = 0;

    for (question = instance->questions; question != NULL; question = question->next) {
        if (question->request->member == member || ++count == INSTANCES_QUESTIONS_MAX)
            return;
    }
    if (!instance_node_prepare(member) || (question = malloc(sizeof *question)) == NULL)
        return;
    *question = (struct question){.next = instance->questions, .instance = instance};
    question->request = send_request(instance, question, member, on_stats);
    if (question->request == NULL) {
        free(question);
        return;
    }
    instance->questions = question;
    instances_of(registry)->batch_count++;
}

/* Asks at its own node, so that other subscribers cannot displace that, and then at the latest subscriptions. */
static void ask_instance(struct registry *registry, struct instance *instance)
{
    const struct subject *subject = find_subject(registry, instance);
    const struct holding *holdings = subject == NULL ? NULL : subject->holdings;
    bool is_at_node = false;

    set_due(instances_of(registry), instance, false);
    instance->is_urgent = false;
    for (const struct holding *h = holdings; h != NULL; h = h->next) {
        if (h->member->watcher_state == instance->node) {
            ask_at(registry, instance, h->member);
            is_at_node = true;
        }
        if (h->queue_len > 0)
            break; /* these come last, and anybody can create thousands of them */
    }
    instance->is_unreported &= is_at_node; /* a node that is not asked cannot be late */
    for (const struct holding *h = holdings; h != NULL; h = h->next) {
        ask_at(registry, instance, h->member);
        if (h->queue_len > 0)
            break;
    }
}

/* --- time ------------------------------------------------------------------------------------- */

static void review_lease(struct registry *registry, struct instance *instance)
{
    struct instance_node *node = instance->node;

    /* Only its instances remind the daemon of a cluster that it has lost entirely. One without a configured name
     * returns under another name, so the daemon does not wait for it. */
    if (!instance->is_subscribed && node->has_named_cluster &&
        !directory_of(registry)->is_in_doubt && node->judged_ns != registry->now_ns) {
        node->judged_ns = registry->now_ns;
        directory_of(registry)->is_in_doubt =
            !registry_has_cluster(registry, instance->service->cluster) &&
            reach_of_cluster(registry, instance->service->cluster).is_in_doubt;
    }
    if (is_gone(registry, instance))
        remove_instance(registry, instance, true);
    else if (instance->status != find_status(instance, registry->now_ns) ||
             (instance->is_held && !directory_doubts(directory_of(registry), instance)))
        review_instance(registry, instance);
}

static void sweep(struct registry *registry)
{
    const struct directory_list *services = &directory_of(registry)->services;
    struct reach reach = review_nodes(registry);

    if (!directory_of(registry)->is_in_doubt)
        instances_of(registry)->doubt_since_wall_ns = registry->wall_ns;
    directory_of(registry)->is_in_doubt = reach.is_in_doubt;
    /* Backwards, because an instance may be removed, and its service with the last one. */
    for (uint32_t at = services->count; at-- > 0;) {
        const struct service *service = services->items[at];

        for (uint32_t i = service->instances.count; i-- > 0;)
            review_lease(registry, service->instances.items[i]);
    }
    instances_of(registry)->sweep_ns = registry->now_ns + SWEEP_NS;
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
    if (timers_set(&instances_of(registry)->timers, &instance->timer, registry->now_ns + wait_ns))
        set_due(instances_of(registry), instance, true);
    else
        remove_instance(registry, instance, true);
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
    while (instances->due.oldest != NULL && instances->batch_count < INSTANCES_BATCH_MAX)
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
    return instances->settle_due_ns != 0 ? min_of(due_ns, instances->settle_due_ns) : due_ns;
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

            assert(instances_of(registry)->is_passive || timer_is_set(&instance->timer));
        }
    }
}
