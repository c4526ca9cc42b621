#include "lookupd/discovery/directory/directory.h"

#include "lib/base/array.h"
#include "lib/base/minmax.h"
#include "lookupd/discovery/directory/instances.h"
#include "lookupd/registry/catalog/subjects.h"

#include <assert.h>
#include <stdlib.h>

/* To resolve an address; this also keeps a user below RESOLVER_WAITING_MAX. */
#define HOST_NAME_BYTES 1024
#define NAME_COPIES 4     /* the names of an instance are also in its subject and its requests */
#define OVERHEAD_BYTES 96 /* of an instance or a service, in lists, timers and the allocator */
/* APISIX sends the index back as a Lua number, which has an exponent beyond 14 digits. */
#define INDEX_MAX UINT64_C(99999999999999)

/* --- sorted lists ----------------------------------------------------------------------------- */

static int fold(char c, bool ignores_case)
{
    return ignores_case && c >= 'A' && c <= 'Z' ? c - 'A' + 'a' : (unsigned char)c;
}

static int compare(struct bytes a, struct bytes b, bool ignores_case)
{
    for (size_t i = 0; i < a.len && i < b.len; i++) {
        int difference = fold(a.data[i], ignores_case) - fold(b.data[i], ignores_case);

        if (difference != 0)
            return difference;
    }
    return (a.len > b.len) - (a.len < b.len);
}

typedef int compare_fn(const void *item, const void *key);

/* Services that differ only in case or cluster are equal. A key without a name is equal to all of its account. */
static int compare_roughly(const void *item, const void *key)
{
    const struct service *service = item;
    const struct service_name *name = key;
    int order = name->account.len == 0 ? 0 : compare(service->account, name->account, false);

    return order != 0 || name->name.len == 0 ? order : compare(service->name, name->name, true);
}

static int compare_service(const void *item, const void *key)
{
    const struct service *service = item;
    const struct service_name *name = key;
    int order = compare_roughly(item, key);

    if (order == 0)
        order = compare(service->name, name->name, false);
    return order != 0 ? order : compare(service->cluster, name->cluster, false);
}

static int compare_instance(const void *item, const void *key)
{
    return compare(((const struct instance *)item)->id, *(const struct bytes *)key, false);
}

/* The position of the first item that is not before <key>. */
static uint32_t list_search(const struct directory_list *list, compare_fn *order, const void *key)
{
    uint32_t low = 0;

    for (uint32_t high = list->count; low < high;) {
        uint32_t middle = low + (high - low) / 2;

        if (order(list->items[middle], key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static void *list_find(const struct directory_list *list, compare_fn *order, const void *key)
{
    uint32_t at = list_search(list, order, key);

    return at < list->count && order(list->items[at], key) == 0 ? list->items[at] : NULL;
}

static bool list_add(struct directory_list *list, compare_fn *order, const void *key, void *item)
{
    uint32_t at = list_search(list, order, key);

    if (!array_grow(&list->items, &list->capacity, list->count + 1, sizeof *list->items))
        return false;
    memmove(list->items + at + 1, list->items + at, (list->count++ - at) * sizeof *list->items);
    list->items[at] = item;
    return true;
}

static void list_remove(struct directory_list *list, compare_fn *order, const void *key)
{
    uint32_t at = list_search(list, order, key);
    void **fewer;

    memmove(list->items + at, list->items + at + 1, (--list->count - at) * sizeof *list->items);
    if (list->capacity <= 16 || list->count > list->capacity / 4)
        return;
    fewer = realloc(list->items, list->capacity / 2 * sizeof *list->items);
    if (fewer != NULL)
        *list = (struct directory_list){fewer, list->count, list->capacity / 2};
}

static bool is_account(const void *item, const void *key)
{
    return bytes_equal(((const struct directory_account *)item)->name, *(const struct bytes *)key);
}

static struct directory_account *find_account(const struct directory *directory, struct bytes name)
{
    return table_find(&directory->accounts, bytes_hash(name), is_account, &name);
}

/* --- queries ---------------------------------------------------------------------------------- */

bool directory_read_statuses(struct bytes text, unsigned *statuses)
{
    *statuses = bytes_equal_str(text, "passing") ? DIRECTORY_HEALTHY : 0;
    for (unsigned status = 0; status < INSTANCE_STATUSES; status++) {
        if (bytes_equal_str(text, instance_status_name((enum instance_status)status)))
            *statuses = DIRECTORY_STATUS(status);
    }
    return *statuses != 0;
}

uint32_t service_count(const struct service *service, unsigned statuses)
{
    uint32_t count = 0;

    for (unsigned status = 0; status < INSTANCE_STATUSES; status++) {
        if (statuses == 0 || (statuses & DIRECTORY_STATUS(status)) != 0)
            count += service->counts[status];
    }
    return count;
}

const char *service_status_name(const struct service *service)
{
    if (service_count(service, DIRECTORY_HEALTHY) == 0)
        return service->down_since_wall_ns != 0 ? "down" : "new";
    return service_count(service, DIRECTORY_BROKEN) > 0 ? "degraded" : "ok";
}

bool directory_services(const struct directory *directory, const struct directory_query *query,
                        directory_service_fn *each, void *arg)
{
    const struct service_name key = {.account = query->account, .name = query->name};
    const struct directory_list *list = &directory->services;

    if (query->account.len == 0 && query->name.len > 0)
        return false;
    for (uint32_t at = list_search(list, compare_roughly, &key);
         at < list->count && compare_roughly(list->items[at], &key) == 0; at++) {
        const struct service *service = list->items[at];

        if ((query->cluster.len > 0 && !bytes_equal(query->cluster, service->cluster)) ||
            (query->name.len > 0 && !query->ignores_case &&
             !bytes_equal(query->name, service->name)))
            continue;
        if (service_count(service, 0) == 0 &&
            !(query->wants_empty && service->down_since_wall_ns != 0))
            continue;
        if (each == NULL || !each(arg, service))
            return true;
    }
    return false;
}

bool directory_has_service(const struct directory *directory, const struct directory_query *query)
{
    return directory_services(directory, query, NULL, NULL);
}

struct walk {
    const struct directory_query *query;
    directory_instance_fn *each;
    void *arg;
    bool wants_near;
};

static bool is_in_zone(const struct walk *walk, const struct instance *instance, struct bytes zone)
{
    return compare(bytes_of_str(instance->zone), zone, walk->query->ignores_case) == 0;
}

static bool is_selected(const struct walk *walk, const struct instance *instance)
{
    const struct directory_query *query = walk->query;

    return instance->digest != 0 &&
           (query->statuses == 0 || (query->statuses & DIRECTORY_STATUS(instance->status)) != 0) &&
           (query->near.len == 0 || is_in_zone(walk, instance, query->near) == walk->wants_near) &&
           (query->zone.len == 0 || is_in_zone(walk, instance, query->zone)) &&
           instance_has_tags(instance, query->tags, query->ignores_case);
}

static bool visit_instance(const struct walk *walk, const struct instance *instance)
{
    struct instance copy;

    if (!walk->query->is_remote || !instance->has_local_address)
        return walk->each(walk->arg, instance);
    copy = *instance;
    copy.address = instance_address_read(bytes_of_str(instance->client.node_ip));
    return walk->each(walk->arg, &copy);
}

static bool walk_service(void *arg, const struct service *service)
{
    struct walk *walk = arg;
    const struct directory_query *query = walk->query;
    uint32_t count = service->instances.count;

    if (count == 0 || service_count(service, query->statuses) == 0)
        return true;
    for (uint32_t i = 0, at = query->rotation % count; i < count; i++) {
        const struct instance *instance = service->instances.items[at];

        at = at + 1 == count ? 0 : at + 1;
        if (is_selected(walk, instance) && (walk->each == NULL || !visit_instance(walk, instance)))
            return false;
    }
    return true;
}

bool directory_instances(const struct directory *directory, const struct directory_query *query,
                         directory_instance_fn *each, void *arg)
{
    struct walk near = {query, each, arg, .wants_near = true};
    struct walk far = {query, each, arg, .wants_near = false};

    return directory_services(directory, query, walk_service, &near) ||
           (query->near.len > 0 && directory_services(directory, query, walk_service, &far));
}

bool directory_doubts(const struct directory *directory, const struct instance *instance)
{
    /* A node reports its client before each answer. If even that is missing, the daemon may be behind with reading. */
    if (instance->status != INSTANCE_SILENT ||
        (!directory->distrusts_silence && !instance->is_unreported))
        return false;
    /* If the daemon has seen a check fail or an instance deregister since then, it must say so. Otherwise load
     * balancers would keep that instance. */
    return !instance->may_not_answer && instance->lease_end_ns > directory->distrust_from_ns &&
           instance->lease_end_ns > instance->service->last_loss_ns;
}

/* The instance has missed a question by this time, unless it has answered again. */
static uint64_t first_miss_ns(const struct instance *instance)
{
    return instance->renewed_ns + INSTANCES_INTERVAL_NS;
}

struct doubt {
    const struct directory *directory;
    uint64_t missed_ns; /* the latest first_miss_ns() of the doubted instances; 0: there is none */
};

static bool note_doubted(void *arg, const struct instance *instance)
{
    struct doubt *doubt = arg;

    if (directory_doubts(doubt->directory, instance))
        doubt->missed_ns = max_of(doubt->missed_ns, first_miss_ns(instance));
    return true;
}

static bool until_later_reply(void *arg, const struct instance *instance)
{
    return instance->renewed_ns <= ((const struct doubt *)arg)->missed_ns;
}

/* Like directory_instances(), but only in the <service>, unless that is nullptr. */
static bool find_instance(struct doubt *doubt, const struct directory_query *query,
                          const struct service *service, directory_instance_fn *each)
{
    return service == nullptr ? directory_instances(doubt->directory, query, each, doubt)
                              : !walk_service(&(struct walk){query, each, doubt, false}, service);
}

/* A running lease is no sign of life: after a partition the leases end one by one, and load balancers would be left
 * with the last instance. Only a reply to a later question shows that the daemon can still reach the service. */
static bool is_answerable(const struct directory *directory, struct directory_query query,
                          const struct service *service)
{
    struct doubt doubt = {.directory = directory};

    query.near = bytes_of_str("");
    query.statuses = DIRECTORY_STATUS(INSTANCE_SILENT);
    find_instance(&doubt, &query, service, note_doubted);
    query.statuses = DIRECTORY_HEALTHY;
    return doubt.missed_ns == 0 ||
           (!directory->is_blind && find_instance(&doubt, &query, service, until_later_reply));
}

struct service_check {
    const struct directory *directory;
    const struct directory_query *query;
};

static bool until_unanswerable(void *arg, const struct service *service)
{
    const struct service_check *check = arg;

    return is_answerable(check->directory, *check->query, service);
}

bool directory_can_answer(const struct directory *directory, const struct directory_query *query)
{
    if (!directory->is_known ||
        (directory->is_blind && !directory_instances(directory, query, nullptr, nullptr)))
        return false;
    if (query->name.len > 0)
        return is_answerable(directory, *query, nullptr);
    return query->statuses == 0 || !directory_services(directory, query, until_unanswerable,
                                                       &(struct service_check){directory, query});
}

static bool note_reply(void *arg, const struct instance *instance)
{
    uint64_t *replied_ns = arg;

    if (!instance->stats.fails_check)
        *replied_ns = max_of(*replied_ns, instance->renewed_ns);
    return true;
}

bool directory_can_hold(const struct directory *directory, const struct directory_query *query,
                        uint64_t *replied_ns)
{
    *replied_ns = 0;
    directory_instances(directory, query, note_reply, replied_ns);
    return directory->is_known && directory->is_partial && !directory->is_blind &&
           !directory->is_in_doubt;
}

/* After a later reply of another instance, the proxy got a list without this one, which may be a former primary. */
bool directory_is_held(const struct instance *instance, uint64_t replied_ns)
{
    return instance->is_held && replied_ns <= first_miss_ns(instance);
}

/* --- the index -------------------------------------------------------------------------------- */

static bool add_service_digest(void *arg, const struct service *service)
{
    *(uint64_t *)arg += service->digest;
    return true;
}

static bool add_instance_digest(void *arg, const struct instance *instance)
{
    *(uint64_t *)arg += instance->digest;
    return true;
}

uint64_t directory_index(const struct directory *directory, const struct directory_query *query)
{
    uint64_t sum = 0;

    if (query->tags.len + query->zone.len == 0 && query->statuses == 0)
        directory_services(directory, query, add_service_digest, &sum);
    else
        directory_instances(directory, query, add_instance_digest, &sum);
    return sum % INDEX_MAX + 1;
}

uint64_t directory_version(const struct directory *directory, const struct directory_query *query)
{
    const struct directory_account *account;
    uint64_t sum = directory->is_known + 2U * directory->is_blind;

    if (query->name.len > 0) {
        directory_services(directory, query, add_service_digest, &sum);
        return sum;
    }
    account = find_account(directory, query->account);
    return account == NULL ? sum : sum + account->digest;
}

static uint64_t digest_instance(const struct instance *instance)
{
    const struct instance_profile *profile = &instance->profile;
    const struct bytes texts[] = {instance->service->account,
                                  instance->service->name,
                                  instance->service->cluster,
                                  instance->id,
                                  profile->version,
                                  profile->description,
                                  profile->metadata,
                                  bytes_of_str(instance->node->id),
                                  bytes_of_str(instance->node->name),
                                  bytes_of_str(instance->node->zone),
                                  bytes_of_str(instance->zone),
                                  bytes_of_str(instance->client.name),
                                  bytes_of_str(instance->client.ip),
                                  bytes_of_str(instance_status_name(instance->status))};
    uint64_t digest =
        instance->stats.endpoints_digest + instance->client.cid * 2 + instance->stats.has_warning;

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        digest = bytes_digest(texts[i], digest);
    return digest == 0 ? 1 : digest;
}

/* --- changes ---------------------------------------------------------------------------------- */

static size_t service_bytes(const struct service *service)
{
    return sizeof *service + OVERHEAD_BYTES + service->name.len + service->cluster.len;
}

static struct directory_account *find_or_add_account(struct directory *directory, struct bytes name)
{
    struct directory_account *account = find_account(directory, name);
    char *at;

    if (account != NULL)
        return account;
    account = calloc(1, sizeof *account + name.len);
    if (account == NULL || !table_add(&directory->accounts, bytes_hash(name), account)) {
        free(account);
        return NULL;
    }
    at = account->text;
    account->name = instance_copy_text(&at, name);
    return account;
}

static void remove_account_if_empty(struct directory *directory, struct directory_account *account)
{
    if (account->bytes > 0)
        return;
    table_remove(&directory->accounts, bytes_hash(account->name), account);
    free(account);
}

static struct service *add_service(struct directory *directory, const struct service_name *name)
{
    struct directory_account *account = find_or_add_account(directory, name->account);
    struct service *service;
    char *at;

    if (account == NULL)
        return NULL;
    service = calloc(1, sizeof *service + name->name.len + name->cluster.len);
    if (service == NULL || !list_add(&directory->services, compare_service, name, service)) {
        free(service);
        remove_account_if_empty(directory, account);
        return NULL;
    }
    at = service->text;
    service->owner = account;
    service->account = account->name;
    service->name = instance_copy_text(&at, name->name);
    service->cluster = instance_copy_text(&at, name->cluster);
    account->bytes += service_bytes(service);
    directory->bytes += service_bytes(service);
    directory->service_bytes += service_bytes(service);
    return service;
}

void directory_remove_service(struct directory *directory, struct service *service)
{
    const struct service_name name = {service->account, service->name, service->cluster};

    assert(service->instances.count == 0 && !timer_is_set(&service->timer));
    list_remove(&directory->services, compare_service, &name);
    service->owner->bytes -= service_bytes(service);
    directory->bytes -= service_bytes(service);
    directory->service_bytes -= service_bytes(service);
    remove_account_if_empty(directory, service->owner);
    free(service->instances.items);
    free(service);
}

static struct service *find_service(const struct directory *directory,
                                    const struct service_name *name)
{
    return list_find(&directory->services, compare_service, name);
}

struct instance *directory_find(const struct directory *directory, const struct service_name *name,
                                struct bytes id)
{
    const struct service *service = find_service(directory, name);

    return service == NULL ? NULL : list_find(&service->instances, compare_instance, &id);
}

struct instance *directory_add(struct directory *directory, const struct service_name *name,
                               struct bytes id)
{
    struct service *old = find_service(directory, name);
    struct service *service = old != NULL ? old : add_service(directory, name);
    struct instance *instance;
    char *at;

    if (service == NULL)
        return NULL;
    instance = calloc(1, sizeof *instance + id.len);
    if (instance == NULL || !list_add(&service->instances, compare_instance, &id, instance)) {
        free(instance);
        if (old == NULL)
            directory_remove_service(directory, service);
        return NULL;
    }
    at = instance->text;
    instance->id = instance_copy_text(&at, id);
    instance->service = service;
    instance->share = directory_share(name->account, DIRECTORY_NEWCOMERS);
    directory->instance_count++;
    return instance;
}

/* Replaces the part of an instance in all sums. */
static void count_instance(struct directory *directory, struct instance *instance, uint64_t digest,
                           size_t bytes)
{
    struct service *service = instance->service;

    service->counts[instance->counted_as] -= instance->digest != 0;
    service->counts[instance->status] += digest != 0;
    service->digest += digest - instance->digest;
    service->owner->digest += digest - instance->digest;
    service->owner->bytes += bytes - instance->bytes;
    directory->bytes += bytes - instance->bytes;
    directory->shares[instance->share] += (uint32_t)(bytes - instance->bytes);
    directory->changes += digest != instance->digest;
    instance->counted_as = instance->status;
    instance->digest = digest;
    instance->bytes = bytes;
}

void directory_update(struct directory *directory, struct instance *instance)
{
    struct bytes address = instance->profile.address;
    const char *ip = instance->client.ip;
    size_t names_len =
        instance->service->account.len + instance->service->name.len + instance->id.len;
    bool is_beside_node = address.len == 0 && instance->client.is_beside_node;

    instance->has_local_address = is_beside_node && instance->client.is_node_local;
    if (is_beside_node && !instance->has_local_address)
        ip = instance->client.node_ip;
    /* A client of "localhost" takes either address when it reconnects, and many programs serve only IPv4. */
    if (address.len == 0)
        address = bytes_of_str(strcmp(ip, "::1") == 0 ? "127.0.0.1" : ip);
    instance->address = instance_address_read(address);
    instance_update_zone(instance);
    count_instance(directory, instance, digest_instance(instance),
                   sizeof *instance + OVERHEAD_BYTES + NAME_COPIES * names_len +
                       (instance->address.kind == INSTANCE_ADDRESS_NAME ? HOST_NAME_BYTES : 0) +
                       instance->profile.bytes + instance->stats.details.len +
                       instance->stats.check_output.len);
}

void directory_remove(struct directory *directory, struct instance *instance)
{
    count_instance(directory, instance, 0, 0);
    list_remove(&instance->service->instances, compare_instance, &instance->id);
    directory->instance_count--;
    free(instance->profile.memory);
    free((char *)(uintptr_t)instance->stats.details.data);
    free(instance);
}

uint32_t directory_share(struct bytes account, uint64_t user)
{
    return (uint32_t)((bytes_hash(account) + user) % DIRECTORY_SHARES);
}

/* The remainder keeps a user out of the share of its account's newcomers. */
void directory_set_user(struct directory *directory, struct instance *instance, uint64_t user)
{
    directory->shares[instance->share] -= (uint32_t)instance->bytes;
    instance->share = directory_share(instance->service->account, user % (DIRECTORY_SHARES - 1));
    directory->shares[instance->share] += (uint32_t)instance->bytes;
    instance->has_user = true;
}

bool directory_has_room(const struct directory *directory, struct bytes account, uint32_t share,
                        size_t spare_bytes)
{
    size_t used = directory->bytes + spare_bytes;
    const struct directory_account *owner;

    if (used + DIRECTORY_RESERVE_BYTES <= DIRECTORY_BYTES_MAX)
        return true;
    owner = find_account(directory, account);
    return used + directory->shares[share] <= DIRECTORY_BYTES_MAX &&
           (owner == NULL || used + owner->bytes / SUBJECTS_RESERVE_FACTOR <= DIRECTORY_BYTES_MAX);
}

void directory_fini(struct directory *directory)
{
    assert(directory->services.count == 0);
    free(directory->services.items);
    table_fini(&directory->accounts);
}

void directory_check(const struct directory *directory)
{
    size_t bytes = 0;

    for (uint32_t at = 0; at < directory->services.count; at++) {
        const struct service *service = directory->services.items[at];
        uint32_t counts[INSTANCE_STATUSES] = {0};
        uint64_t digest = 0;

        bytes += service_bytes(service);
        for (uint32_t i = 0; i < service->instances.count; i++) {
            const struct instance *instance = service->instances.items[i];

            counts[instance->status]++;
            digest += instance->digest;
            bytes += instance->bytes;
        }
        assert(memcmp(counts, service->counts, sizeof counts) == 0 && digest == service->digest);
    }
    assert(bytes == directory->bytes && bytes <= DIRECTORY_BYTES_MAX);
}
