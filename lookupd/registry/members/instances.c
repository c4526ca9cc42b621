#include "lookupd/registry/members/instances.h"

#include "lib/base/list.h"
#include "lookupd/registry/members/registry.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define SUBJECT_PREFIX "$SRV.PING."

/* --- the table -------------------------------------------------------------------------------- */

static uint32_t hash_name(const struct subject_name *name)
{
    return bytes_hash(name->pattern) ^ bytes_hash(name->account) * 31 ^
           bytes_hash(name->cluster) * 97;
}

static bool has_name(const void *item, const void *key)
{
    const struct subject_name *a = &((const struct instance *)item)->name;
    const struct subject_name *b = key;

    return bytes_equal(a->pattern, b->pattern) && bytes_equal(a->account, b->account) &&
           bytes_equal(a->cluster, b->cluster);
}

static struct instance *find_instance(const struct registry *registry,
                                      const struct subject_name *name)
{
    return table_find(&registry->instances.by_name, hash_name(name), has_name, name);
}

const struct instance *instances_find(const struct registry *registry,
                                      const struct subject_name *name)
{
    return find_instance(registry, name);
}

static struct bytes copy_text(char **at, struct bytes text)
{
    struct bytes copy = bytes_of(*at, text.len);

    if (text.len > 0)
        memcpy(*at, text.data, text.len);
    *at += text.len;
    return copy;
}

/* --- accounts --------------------------------------------------------------------------------- */

static bool is_account(const void *item, const void *key)
{
    return bytes_equal(((const struct instance_account *)item)->first->name.account,
                       *(const struct bytes *)key);
}

/* NULL if it has no instance. */
static struct instance_account *find_account(const struct instances *instances, struct bytes name)
{
    return table_find(&instances->accounts, bytes_hash(name), is_account, &name);
}

/* Adds the instance to its account, which is created if needed. False if memory runs out. */
static bool join_account(struct instances *instances, struct instance *instance)
{
    struct instance_account *account = find_account(instances, instance->name.account);

    if (account == NULL) {
        account = calloc(1, sizeof *account);
        if (account == NULL ||
            !table_add(&instances->accounts, bytes_hash(instance->name.account), account)) {
            free(account);
            return false;
        }
    }
    instance->account = account;
    LIST_ADD(&account->first, instance);
    return true;
}

static void leave_account(struct instances *instances, struct instance *instance)
{
    LIST_REMOVE(instance);
    if (instance->account->first != NULL)
        return;
    table_remove(&instances->accounts, bytes_hash(instance->name.account), instance->account);
    free(instance->account);
}

static void count_bytes(struct instances *instances, struct instance_account *account, size_t bytes)
{
    instances->bytes += bytes;
    account->bytes += bytes;
    if (instances->largest != NULL && account->bytes > instances->largest->bytes)
        instances->largest = account;
}

static void uncount_bytes(struct instances *instances, struct instance_account *account,
                          size_t bytes)
{
    instances->bytes -= bytes;
    account->bytes -= bytes;
    if (account == instances->largest && bytes > 0)
        instances->largest = NULL;
}

/* NULL if there is no instance. */
static struct instance_account *find_largest(struct instances *instances)
{
    struct instance_account *account;

    if (instances->largest != NULL)
        return instances->largest;
    for (uint32_t at = 0; (account = table_next(&instances->accounts, &at)) != NULL;) {
        if (instances->largest == NULL || account->bytes > instances->largest->bytes)
            instances->largest = account;
    }
    return instances->largest;
}

/* --- adding and removing ---------------------------------------------------------------------- */

static size_t bytes_without_details(const struct subject_name *name)
{
    return INSTANCE_BYTES + name->account.len + name->pattern.len + name->cluster.len;
}

static void leave_queue(struct instances *instances, struct instance *instance)
{
    struct instance_queue *queue = instance->queue;

    if (queue == NULL)
        return;
    QUEUE_REMOVE(queue, instance);
    instance->queue = NULL;
    if (queue != &instances->delayed && queue->oldest == NULL)
        QUEUE_REMOVE(&instances->turns, instance->account);
}

static void forget_details(struct instances *instances, struct instance *instance)
{
    uncount_bytes(instances, instance->account, instance->stats.details.len);
    free((char *)(uintptr_t)instance->stats.details.data);
    instance->stats.details = bytes_of(NULL, 0);
}

static void remove_instance(struct registry *registry, struct instance *instance)
{
    struct instances *instances = &registry->instances;

    if (instance->asked > 0)
        requests_cancel(registry, instance);
    instances->asked -= instance->asked;
    leave_queue(instances, instance);
    forget_details(instances, instance);
    uncount_bytes(instances, instance->account, bytes_without_details(&instance->name));
    leave_account(instances, instance);
    table_remove(&instances->by_name, hash_name(&instance->name), instance);
    free(instance);
}

/* Makes room for <bytes> more in an account, at the cost of accounts that have more than it would. False if there are
 * none. <account> is NULL for one without instances. */
static bool make_room(struct registry *registry, const struct instance_account *account,
                      size_t bytes)
{
    struct instances *instances = &registry->instances;
    size_t wanted = bytes + (account == NULL ? 0 : account->bytes);

    while (instances->bytes + bytes > INSTANCES_BYTES_MAX) {
        struct instance_account *largest = find_largest(instances);

        if (largest == NULL || largest->bytes <= wanted)
            return false;
        remove_instance(registry, largest->first);
    }
    return true;
}

/* Does nothing if there is no room, or memory runs out. */
static void add_instance(struct registry *registry, const struct subject_name *name)
{
    struct instances *instances = &registry->instances;
    size_t bytes = bytes_without_details(name);
    struct instance *instance;
    char *at;

    if (!make_room(registry, find_account(instances, name->account), bytes))
        return;
    instance = calloc(1, sizeof *instance + bytes - INSTANCE_BYTES);
    if (instance == NULL)
        return;
    at = instance->text;
    instance->name = (struct subject_name){.account = copy_text(&at, name->account),
                                           .pattern = copy_text(&at, name->pattern),
                                           .cluster = copy_text(&at, name->cluster)};
    if (!join_account(instances, instance)) {
        free(instance);
        return;
    }
    if (!table_add(&instances->by_name, hash_name(name), instance)) {
        leave_account(instances, instance);
        free(instance);
        return;
    }
    count_bytes(instances, instance->account, bytes);
    instance->registry = registry;
    instance->due_ns = registry->now_ns + INSTANCES_DELAY_NS;
    if (!registry->options->asks_new_services)
        return;
    instance->queue = &instances->delayed;
    QUEUE_ADD(instance->queue, instance);
}

void instances_interest(struct registry *registry, const struct subject_name *name,
                        enum subjects_change change)
{
    const struct subject *subject;
    struct instance *instance;
    struct bytes service;
    struct bytes id;

    if ((change != SUBJECTS_ADDED && change != SUBJECTS_REMOVED) ||
        !subjects_service(name->pattern, &service, &id))
        return;
    instance = find_instance(registry, name);
    if (change == SUBJECTS_ADDED && instance == NULL) {
        add_instance(registry, name);
    } else if (change == SUBJECTS_REMOVED && instance != NULL) {
        subject = subjects_find(&registry->subjects, name);
        if (subject == NULL || subject->holdings == NULL)
            remove_instance(registry, instance);
    }
}

/* --- asking ----------------------------------------------------------------------------------- */

static void take_stats(struct instance *instance, const struct instance_stats *stats)
{
    struct instances *instances = &instance->registry->instances;
    bool has_room;

    forget_details(instances, instance);
    has_room = make_room(instance->registry, instance->account, stats->details.len);
    instance->stats = *stats;
    count_bytes(instances, instance->account, stats->details.len);
    if (!has_room)
        forget_details(instances, instance);
}

static void on_answer(void *arg, uint32_t tag, struct bytes json)
{
    struct instance *instance = arg;
    struct instance_stats stats;

    (void)tag;
    instance->asked--;
    instance->registry->instances.asked--;
    if (instance_stats_read(json, &stats)) {
        take_stats(instance, &stats);
        instance->status = INSTANCE_OK;
    } else {
        instance->status = INSTANCE_SILENT;
    }
}

static void ask_instance(struct registry *registry, struct instance *instance, uint32_t *waiting)
{
    const struct subject *subject = subjects_find(&registry->subjects, &instance->name);
    char name[SUBJECTS_WORD_MAX + 16];
    struct request_text text = {
        .account = instance->name.account, .payload = "", .waiting = waiting};
    struct bytes rest = bytes_after(instance->name.pattern, strlen(SUBJECT_PREFIX));

    leave_queue(&registry->instances, instance);
    if (subject == NULL || subject->holdings == NULL)
        return;
    text.subject =
        bytes_of(name, (size_t)snprintf(name, sizeof name, "$SRV.STATS.%.*s", BYTES_ARG(rest)));
    if (!requests_send(registry, subject->holdings->member, &text, on_answer, instance, 0))
        return;
    instance->asked++;
    registry->instances.asked++;
}

void instances_ask(struct registry *registry, const struct subject_name *name, uint32_t *waiting)
{
    struct instance *instance = find_instance(registry, name);

    if (instance != NULL)
        ask_instance(registry, instance, waiting);
}

static bool may_ask(const struct registry *registry)
{
    return registry->instances.turns.oldest != NULL &&
           registry->instances.asked < INSTANCES_ASKED_MAX;
}

void instances_tick(struct registry *registry)
{
    struct instances *instances = &registry->instances;
    struct instance *instance;

    while ((instance = instances->delayed.oldest) != NULL && instance->due_ns <= registry->now_ns) {
        leave_queue(instances, instance);
        instance->queue = &instance->account->due;
        if (instance->queue->oldest == NULL)
            QUEUE_ADD(&instances->turns, instance->account);
        QUEUE_ADD(instance->queue, instance);
    }
    while (may_ask(registry)) {
        struct instance_account *account = instances->turns.oldest;

        QUEUE_REMOVE(&instances->turns, account);
        QUEUE_ADD(&instances->turns, account);
        ask_instance(registry, account->due.oldest, NULL);
    }
}

uint64_t instances_next_due(const struct registry *registry)
{
    const struct instance *delayed = registry->instances.delayed.oldest;

    if (may_ask(registry))
        return registry->instances.turns.oldest->due.oldest->due_ns;
    return delayed == NULL ? UINT64_MAX : delayed->due_ns;
}

/* --- the end ---------------------------------------------------------------------------------- */

void instances_fini(struct registry *registry)
{
    assert(table_count(&registry->instances.by_name) == 0);
    table_fini(&registry->instances.by_name);
    table_fini(&registry->instances.accounts);
}

void instances_check(const struct registry *registry)
{
    const struct instances *instances = &registry->instances;
    const struct instance *instance;
    const struct instance_account *account;
    size_t bytes = 0;
    uint32_t asked = 0;

    table_check(&instances->by_name);
    for (uint32_t at = 0; (instance = table_next(&instances->by_name, &at)) != NULL;) {
        const struct subject *subject = subjects_find(&registry->subjects, &instance->name);

        assert(subject != NULL && subject->holdings != NULL);
        assert(instance->queue == NULL || instance->asked == 0);
        asked += instance->asked;
    }
    for (uint32_t at = 0; (account = table_next(&instances->accounts, &at)) != NULL;) {
        size_t before = bytes;

        for (instance = account->first; instance != NULL; instance = instance->next)
            bytes += bytes_without_details(&instance->name) + instance->stats.details.len;
        assert(account->first != NULL && bytes - before == account->bytes);
        assert(instances->largest == NULL || instances->largest->bytes >= account->bytes);
    }
    assert(bytes == instances->bytes && bytes <= INSTANCES_BYTES_MAX && asked == instances->asked);
}
