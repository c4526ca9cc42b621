#include "node/broker/cluster/dial_targets.h"

#include "lib/base/bytes.h"
#include "lib/base/minmax.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define NEVER UINT64_MAX

static_assert(DIAL_TARGET_BACKOFF_LOOKUPD_NS + DIAL_TARGET_BACKOFF_LOOKUPD_NS / 4 <=
                  SEED_RESOLVE_SOON_NS,
              "a second at most");

/* --- when to free a target -------------------------------------------------------------------- */

/* Returns the maximum backoff for addresses of <seed>; NULL: known only from gossip. */
static uint64_t last_backoff_ns(const struct seed *seed)
{
    return seed != NULL && seed->is_lookupd ? DIAL_TARGET_BACKOFF_LOOKUPD_NS
                                            : DIAL_TARGET_BACKOFF_LAST_NS;
}

/* Whether there is a route to an address of a seed, or any route if there are no seeds. */
static bool has_route_to_cluster(const struct dial_targets *targets)
{
    for (const struct seed *seed = targets->seeds; seed != NULL; seed = seed->next) {
        if (seed_has_route(seed))
            return true;
    }
    for (const struct dial_target *target = targets->first;
         target != NULL && targets->seeds == NULL; target = target->next) {
        if (dial_target_has_route(target))
            return true;
    }
    return false;
}

/* Targets that were seen at this time or later must stay, because they may be the only way back
 * to the cluster: see DIAL_TARGETS_KEPT. NEVER: none has to stay. */
static uint64_t kept_since_ns(const struct dial_targets *targets)
{
    uint64_t latest[DIAL_TARGETS_KEPT] = {0}; /* latest first */

    if (has_route_to_cluster(targets))
        return NEVER;
    for (const struct dial_target *target = targets->first; target != NULL; target = target->next) {
        uint64_t seen_ns = target->last_seen_ns;

        if (target->state != DIAL_TARGET_WAITING || target->seed != NULL || target->is_abandoned)
            continue;
        for (size_t i = 0; i < DIAL_TARGETS_KEPT; i++) {
            if (seen_ns > latest[i]) {
                uint64_t earlier_ns = latest[i];

                latest[i] = seen_ns;
                seen_ns = earlier_ns;
            }
        }
    }
    return latest[DIAL_TARGETS_KEPT - 1];
}

/* Returns when to free a target, if nothing changes. */
static uint64_t forget_due_ns(const struct dial_targets *targets, const struct dial_target *target,
                              uint64_t kept_since)
{
    int64_t after_ns = targets->options->cluster_forget_after_ns;

    if (dial_target_is_dialling(target) || dial_target_has_route(target))
        return NEVER;
    if (target->is_abandoned)
        return 0;
    if (target->seed != NULL || after_ns < 0)
        return NEVER;
    if (target->state == DIAL_TARGET_WAITING && target->failures == 0)
        return NEVER; /* never tried: the process may have been suspended all that time */
    if (target->state == DIAL_TARGET_WAITING && target->last_seen_ns >= kept_since)
        return NEVER;
    return target->last_seen_ns + (uint64_t)after_ns;
}

/* --- the list of targets ---------------------------------------------------------------------- */

struct address {
    const char *host;
    uint16_t port;
};

static uint32_t address_hash(struct address address)
{
    return bytes_hash(bytes_of_str(address.host)) ^ address.port;
}

static bool has_address(const void *item, const void *key)
{
    const struct dial_target *target = item;
    const struct address *address = key;

    return target->port == address->port && strcmp(target->host, address->host) == 0;
}

struct dial_target *dial_targets_find(const struct dial_targets *targets, const char *host,
                                      uint16_t port)
{
    struct address address = {host, port};

    return table_find(&targets->by_address, address_hash(address), has_address, &address);
}

/* Adds a target. NULL if the address is invalid, there are too many, or when out of memory. */
static struct dial_target *add_target(struct dial_targets *targets, struct address address,
                                      uint64_t due_ns)
{
    size_t len = strnlen(address.host, DIAL_TARGET_HOST_MAX + 1);
    struct dial_target *target;

    if (len == 0 || len > DIAL_TARGET_HOST_MAX || address.port == 0 ||
        targets->count == DIAL_TARGETS_MAX)
        return NULL;
    target = calloc(1, sizeof *target);
    if (target == NULL || !table_add(&targets->by_address, address_hash(address), target)) {
        free(target);
        return NULL;
    }
    memcpy(target->host, address.host, len);
    target->port = address.port;
    target->due_ns = due_ns;
    target->no_route_since_ns = due_ns;
    target->next = targets->first;
    targets->first = target;
    targets->count++;
    return target;
}

static uint32_t bucket_of(const char *server_id)
{
    return bytes_hash(bytes_of(server_id, strnlen(server_id, DIAL_TARGET_ID_MAX))) %
           DIAL_TARGETS_BUCKETS;
}

/* <server_id> may be empty. */
static void set_server_id(struct dial_targets *targets, struct dial_target *target,
                          const char *server_id)
{
    struct dial_target **at = &targets->by_id[bucket_of(target->server_id)];

    if (target->server_id[0] != '\0') {
        while (*at != target)
            at = &(*at)->next_by_id;
        *at = target->next_by_id;
    }
    dial_target_set_id(target, server_id);
    if (server_id[0] != '\0') {
        at = &targets->by_id[bucket_of(server_id)];
        target->next_by_id = *at;
        *at = target;
    }
}

struct dial_target *dial_targets_next_to(const struct dial_targets *targets, const char *server_id,
                                         const struct dial_target *previous)
{
    struct dial_target *target =
        previous == NULL ? targets->by_id[bucket_of(server_id)] : previous->next_by_id;

    while (target != NULL && !dial_target_leads_to(target, server_id))
        target = target->next_by_id;
    return target;
}

static void free_target(struct dial_targets *targets, struct dial_target **at)
{
    struct dial_target *target = *at;

    assert(target->seed == NULL);
    set_server_id(targets, target, "");
    *at = target->next;
    targets->count--;
    table_remove(&targets->by_address, address_hash((struct address){target->host, target->port}),
                 target);
    free(target);
}

static bool has_route_to(const struct dial_targets *targets, const char *server_id)
{
    for (struct dial_target *t = NULL; (t = dial_targets_next_to(targets, server_id, t)) != NULL;) {
        if (dial_target_has_route(t))
            return true;
    }
    return false;
}

/* --- seeds ------------------------------------------------------------------------------------ */

/* Returns the seed that a target belongs to: of those with its address, but not <except>, the
 * first for lookup daemons, or else the first. */
static struct seed *find_owner(const struct dial_targets *targets, const struct dial_target *target,
                               const struct seed *except)
{
    struct seed *found = NULL;

    for (struct seed *seed = targets->seeds; seed != NULL; seed = seed->next) {
        bool is_better = found == NULL || (seed->is_lookupd && !found->is_lookupd);

        if (is_better && seed != except && seed_has_target(seed, target))
            found = seed;
    }
    return found;
}

/* <seed> does not have this address any more. Passes the target to another seed, or abandons it. */
static void detach_seed(struct dial_targets *targets, const struct seed *seed,
                        struct dial_target *target)
{
    if (target->seed != seed)
        return;
    target->seed = find_owner(targets, target, seed);
    if (target->seed == NULL && !dial_target_has_route(target))
        dial_target_abandon(target);
}

static struct seed *find_seed(const struct dial_targets *targets, const struct seed_url *url)
{
    for (struct seed *seed = targets->seeds; seed != NULL; seed = seed->next) {
        if (!seed->is_gone && seed->url.port == url->port && strcmp(seed->url.host, url->host) == 0)
            return seed;
    }
    return NULL;
}

/* Appends a seed, so that seeds keep their order in the options. */
static bool add_seed(struct dial_targets *targets, const struct seed_url *url, uint64_t now_ns)
{
    struct seed *seed = calloc(1, sizeof *seed);
    struct seed **end = &targets->seeds;

    if (seed == NULL)
        return false;
    seed->url = *url;
    seed_read_options(seed, targets->options);
    seed->due_ns = now_ns;
    while (*end != NULL)
        end = &(*end)->next;
    *end = seed;
    return true;
}

static bool add_missing_seeds(struct dial_targets *targets, uint64_t now_ns)
{
    const struct seed_list *lists[] = {&targets->options->seeds, &targets->options->lookupds};
    bool is_complete = true;

    for (size_t k = 0; k < sizeof lists / sizeof lists[0]; k++) {
        for (int64_t i = 0; i < lists[k]->count; i++) {
            if (find_seed(targets, &lists[k]->items[i]) == NULL)
                is_complete &= add_seed(targets, &lists[k]->items[i], now_ns);
        }
    }
    return is_complete;
}

/* Removes the addresses of a seed, and its pointers into the options. */
static void empty_seed(struct dial_targets *targets, struct seed *seed)
{
    for (uint32_t i = 0; i < seed->named_count; i++)
        detach_seed(targets, seed, seed->named[i]);
    free(seed->named);
    seed->named = NULL;
    seed->named_count = 0;
    seed->url = (struct seed_url){0};
}

static void remove_seed(struct dial_targets *targets, struct seed *seed)
{
    struct seed **at = &targets->seeds;

    while (*at != seed)
        at = &(*at)->next;
    *at = seed->next;
    free(seed->named);
    free(seed);
}

/* --- start, end, reload ----------------------------------------------------------------------- */

bool dial_targets_init(struct dial_targets *targets, const struct options *options,
                       const struct dial_targets_callbacks *callbacks, uint64_t seed,
                       uint64_t now_ns)
{
    *targets = (struct dial_targets){.options = options, .callbacks = *callbacks};
    random_init(&targets->random, seed);
    if (add_missing_seeds(targets, now_ns))
        return true;
    dial_targets_fini(targets);
    return false;
}

void dial_targets_fini(struct dial_targets *targets)
{
    struct dial_target *target;

    while (targets->seeds != NULL)
        remove_seed(targets, targets->seeds);
    while ((target = targets->first) != NULL) {
        targets->first = target->next;
        free(target);
    }
    targets->count = 0;
    memset((void *)targets->by_id, 0, sizeof targets->by_id);
    table_fini(&targets->by_address);
}

bool dial_targets_set_options(struct dial_targets *targets, const struct options *options,
                              uint64_t now_ns)
{
    struct seed *next;

    for (struct seed *seed = targets->seeds; seed != NULL; seed = next) {
        next = seed->next;
        if (!seed->is_gone && seed_read_options(seed, options))
            continue;
        empty_seed(targets, seed);
        seed->is_gone = true;
        if (!seed->is_resolving)
            remove_seed(targets, seed);
    }
    targets->options = options;
    for (struct dial_target *target = targets->first; target != NULL; target = target->next)
        target->seed = find_owner(targets, target, NULL);
    return add_missing_seeds(targets, now_ns);
}

/* --- what is due ------------------------------------------------------------------------------ */

static uint64_t resolve_due_ns(const struct seed *seed)
{
    return seed->is_resolving ? NEVER : seed->due_ns;
}

static uint64_t dial_due_ns(const struct dial_target *target)
{
    bool may_lead_elsewhere = target->state == DIAL_TARGET_SELF && target->seed != NULL;

    return target->state == DIAL_TARGET_WAITING || may_lead_elsewhere ? target->due_ns : NEVER;
}

/* Whether the target counts towards DIAL_TARGETS_AT_ONCE: it comes from gossip, and has not failed. Later attempts are
 * already spread out by their backoff. */
static bool is_limited(const struct dial_target *target)
{
    return target->seed == NULL && target->failures == 0;
}

/* Returns how many more limited targets may be dialled now. */
static uint32_t count_free_dials(const struct dial_targets *targets)
{
    uint32_t dialling = 0;

    for (const struct dial_target *target = targets->first; target != NULL; target = target->next)
        dialling += dial_target_is_dialling(target) && is_limited(target);
    return dialling < DIAL_TARGETS_AT_ONCE ? DIAL_TARGETS_AT_ONCE - dialling : 0;
}

static uint32_t count_limited_due(const struct dial_targets *targets, uint64_t now_ns)
{
    uint32_t due = 0;

    for (const struct dial_target *target = targets->first; target != NULL; target = target->next)
        due += is_limited(target) && dial_due_ns(target) <= now_ns;
    return due;
}

/* Whether to dial the next of <due> targets, so that a random choice of <free> is dialled. Many nodes that know the
 * same addresses then do not all dial the same ones first. */
static bool is_chosen(struct random *random, uint32_t free, uint32_t due)
{
    return free >= due || random_below(random, due) < free;
}

void dial_targets_tick(struct dial_targets *targets, uint64_t now_ns)
{
    struct dial_target **at = &targets->first;
    uint64_t kept_since = kept_since_ns(targets);
    uint32_t free = count_free_dials(targets);
    uint32_t due = count_limited_due(targets, now_ns);

    for (struct seed *seed = targets->seeds; seed != NULL; seed = seed->next) {
        if (resolve_due_ns(seed) <= now_ns) {
            seed->is_resolving = true;
            targets->callbacks.resolve(targets->callbacks.arg, seed);
        }
    }
    while (*at != NULL) {
        struct dial_target *target = *at;
        bool is_due = dial_due_ns(target) <= now_ns;
        bool must_wait = false;

        if (is_due && is_limited(target)) {
            must_wait = !is_chosen(&targets->random, free, due--);
            free -= !must_wait;
        }
        if (forget_due_ns(targets, target, kept_since) <= now_ns) {
            free_target(targets, at);
            continue;
        }
        if (is_due && !must_wait) {
            dial_target_begin_dial(target, now_ns);
            targets->callbacks.dial(targets->callbacks.arg, target);
        }
        at = &target->next;
    }
}

uint64_t dial_targets_next_due(const struct dial_targets *targets)
{
    uint64_t kept_since = kept_since_ns(targets);
    /* Without a free dial, the next one can only start when another has ended. */
    bool can_dial = count_free_dials(targets) > 0;
    uint64_t due_ns = NEVER;

    for (const struct seed *seed = targets->seeds; seed != NULL; seed = seed->next)
        due_ns = min_of(due_ns, resolve_due_ns(seed));
    for (const struct dial_target *target = targets->first; target != NULL; target = target->next) {
        if (can_dial || !is_limited(target))
            due_ns = min_of(due_ns, dial_due_ns(target));
        due_ns = min_of(due_ns, forget_due_ns(targets, target, kept_since));
    }
    return due_ns;
}

/* --- results of resolving --------------------------------------------------------------------- */

/* Returns the target at an address of <seed>, created if needed. NULL if that fails. */
static struct dial_target *add_seed_address(struct dial_targets *targets, struct seed *seed,
                                            const char *host, uint64_t now_ns)
{
    struct address address = {.host = host, .port = seed->url.port};
    struct dial_target *target = dial_targets_find(targets, host, address.port);

    if (target == NULL)
        target = add_target(targets, address, now_ns);
    if (target == NULL)
        return NULL;
    if (target->seed == NULL || (seed->is_lookupd && !target->seed->is_lookupd))
        target->seed = seed;
    dial_target_resolved(target, now_ns);
    return target;
}

void dial_targets_resolved(struct dial_targets *targets, struct seed *seed,
                           const char *const *addresses, size_t count, uint64_t now_ns)
{
    struct dial_target **named;
    uint32_t named_count = 0;

    assert(seed->is_resolving);
    seed->is_resolving = false;
    if (seed->is_gone) {
        remove_seed(targets, seed);
        return;
    }
    named = count == 0 ? NULL : calloc(count, sizeof(struct dial_target *));
    if (named == NULL) {
        seed->failures++;
        seed->due_ns = now_ns + dial_target_backoff_ns(&targets->random, last_backoff_ns(seed),
                                                       seed->failures);
        return;
    }
    /* Mark the targets in the new answer, and then detach the seed from its old targets that have no mark. */
    for (size_t i = 0; i < count; i++) {
        struct dial_target *target = add_seed_address(targets, seed, addresses[i], now_ns);

        if (target == NULL || target->is_marked)
            continue;
        target->is_marked = true;
        named[named_count++] = target;
    }
    for (uint32_t i = 0; i < seed->named_count; i++) {
        if (!seed->named[i]->is_marked)
            detach_seed(targets, seed, seed->named[i]);
    }
    for (uint32_t i = 0; i < named_count; i++)
        named[i]->is_marked = false;
    free(seed->named);
    seed->named = named;
    seed->named_count = named_count;
    seed->failures = 0;
    seed->due_ns = now_ns + (seed_has_route(seed) ? SEED_RESOLVE_LATER_NS : SEED_RESOLVE_SOON_NS);
}

/* --- gossip ----------------------------------------------------------------------------------- */

/* Another node is at this address now. */
static void change_server_id(struct dial_targets *targets, struct dial_target *target,
                             const char *server_id, uint64_t now_ns)
{
    bool was_known = target->server_id[0] != '\0';
    bool has_route = has_route_to(targets, server_id);

    set_server_id(targets, target, server_id);
    target->no_route_since_ns = now_ns;
    if (has_route)
        dial_target_route_opened(target, now_ns);
    else if (was_known)
        dial_target_retry_soon(target, &targets->random, now_ns);
}

void dial_targets_add_from_gossip(struct dial_targets *targets, const char *host, uint16_t port,
                                  const char *server_id, bool has_route, uint64_t now_ns)
{
    struct address address = {.host = host, .port = port};
    struct dial_target *target = dial_targets_find(targets, host, address.port);

    if (target == NULL && targets->count < DIAL_TARGETS_GOSSIP_MAX)
        target = add_target(targets, address, now_ns + dial_target_jitter_ns(&targets->random));
    if (target == NULL)
        return;
    dial_target_announced(target, &targets->random, has_route, now_ns);
    if (target->state == DIAL_TARGET_SELF || server_id[0] == '\0')
        return;
    if (!dial_target_leads_to(target, server_id))
        change_server_id(targets, target, server_id, now_ns);
    if (has_route)
        dial_targets_route_opened(targets, server_id, now_ns);
}

/* --- results of dialling ---------------------------------------------------------------------- */

void dial_targets_connected(struct dial_targets *targets, struct dial_target *target,
                            const char *server_id, uint64_t now_ns)
{
    set_server_id(targets, target, server_id);
    dial_target_connected(target, now_ns);
    dial_targets_route_opened(targets, server_id, now_ns);
}

void dial_targets_found_self(struct dial_targets *targets, struct dial_target *target,
                             uint64_t now_ns)
{
    set_server_id(targets, target, "");
    dial_target_found_self(target, &targets->random, now_ns);
}

void dial_targets_failed(struct dial_targets *targets, struct dial_target *target,
                         enum dial_target_answer answer, uint64_t now_ns)
{
    int64_t retries = targets->options->connect_retries;

    dial_target_fail(target, answer, &targets->random, last_backoff_ns(target->seed), now_ns);
    if (target->seed == NULL && retries >= 0 && (int64_t)target->failures > retries)
        dial_target_abandon(target);
}

void dial_targets_dial_without_tls(struct dial_targets *targets, struct dial_target *target)
{
    assert(dial_target_is_dialling(target));
    target->skips_tls = true;
    targets->callbacks.dial(targets->callbacks.arg, target);
}

void dial_targets_login_refused(struct dial_targets *targets, struct dial_target *target,
                                const char *server_id)
{
    if (target != NULL)
        target->refused_logins++;
    for (struct dial_target *t = targets->first; target == NULL && t != NULL; t = t->next)
        t->refused_logins += dial_target_leads_to(t, server_id);
}

/* --- routes that open and close --------------------------------------------------------------- */

void dial_targets_route_closed(struct dial_targets *targets, const char *server_id, uint64_t now_ns)
{
    for (struct dial_target *t = NULL; (t = dial_targets_next_to(targets, server_id, t)) != NULL;) {
        if (t->state != DIAL_TARGET_WAITING)
            dial_target_route_closed(t, &targets->random, last_backoff_ns(t->seed), now_ns);
    }
    /* Resolves seeds without a route again soon. */
    for (struct seed *seed = targets->seeds; seed != NULL; seed = seed->next) {
        if (seed->due_ns > now_ns + SEED_RESOLVE_SOON_NS && !seed_has_route(seed))
            seed->due_ns = now_ns + SEED_RESOLVE_SOON_NS;
    }
}

bool dial_targets_has_seed_for(const struct dial_targets *targets, const char *server_id)
{
    for (const struct dial_target *target = targets->first; target != NULL; target = target->next) {
        if (target->seed != NULL && dial_target_leads_to(target, server_id))
            return true;
    }
    return false;
}

void dial_targets_abandon(struct dial_targets *targets, const char *server_id)
{
    for (struct dial_target *target = targets->first; target != NULL; target = target->next) {
        if (target->seed == NULL && (server_id == NULL || dial_target_leads_to(target, server_id)))
            dial_target_abandon(target);
    }
}

void dial_targets_route_opened(struct dial_targets *targets, const char *server_id, uint64_t now_ns)
{
    for (struct dial_target *t = NULL; (t = dial_targets_next_to(targets, server_id, t)) != NULL;)
        dial_target_route_opened(t, now_ns);
}

bool dial_targets_are_tried(const struct dial_targets *targets)
{
    for (const struct seed *seed = targets->seeds; seed != NULL; seed = seed->next) {
        if (!seed->is_gone && seed->named_count == 0 && seed->failures == 0)
            return false;
    }
    for (const struct dial_target *t = targets->first; t != NULL; t = t->next) {
        if (!dial_target_has_route(t) && t->state != DIAL_TARGET_SELF && t->failures == 0 &&
            t->route_opened_ns == 0)
            return false;
    }
    return true;
}

/* --- nodes without a route -------------------------------------------------------------------- */

/* A node may have several addresses: only the first one in the list counts. */
static bool is_first_address(const struct dial_targets *targets, const struct dial_target *target)
{
    const struct dial_target *first = targets->first;

    while (!dial_target_leads_to(first, target->server_id) || !dial_target_is_unreachable(first))
        first = first->next;
    return first == target;
}

/* Whether no node has ever answered at any address of <seed>. */
static bool has_no_node(const struct seed *seed)
{
    for (uint32_t i = 0; i < seed->named_count; i++) {
        const struct dial_target *target = seed->named[i];

        if (target->server_id[0] != '\0' || target->state == DIAL_TARGET_SELF)
            return false;
    }
    return !seed->is_gone && !seed->is_lookupd;
}

uint32_t dial_targets_count_unreachable(const struct dial_targets *targets)
{
    uint32_t count = 0;

    for (const struct seed *seed = targets->seeds; seed != NULL; seed = seed->next)
        count += has_no_node(seed);
    for (const struct dial_target *target = targets->first; target != NULL; target = target->next) {
        count += !dial_target_is_lookupd(target) && dial_target_is_unreachable(target) &&
                 is_first_address(targets, target);
    }
    return count;
}
