#include "node/broker/account/address_limits.h"

#include "lib/base/minmax.h"
#include "node/config/options.h"

#include <stdlib.h>

struct entry {
    uint64_t network;
    uint32_t connections;
    uint64_t clear_ns; /* when all its failures are forgotten */
};

void address_limits_fini(struct address_limits *limits)
{
    struct entry *entry;

    for (uint32_t at = 0; (entry = table_next(&limits->entries, &at)) != NULL;)
        free(entry);
    table_fini(&limits->entries);
}

static bool is_entry_of(const void *item, const void *key)
{
    return ((const struct entry *)item)->network == *(const uint64_t *)key;
}

static struct entry *find_entry(const struct address_limits *limits, uint64_t network)
{
    return table_find(&limits->entries, bytes_hash_number(network), is_entry_of, &network);
}

/* The time in which one failure is forgotten. The option must not be 0. */
static uint64_t ns_per_failure(const struct options *options)
{
    return ADDRESS_FAILURES_NS / (uint64_t)options->max_failed_logins_per_ip;
}

static bool has_too_many_failures(const struct entry *entry, const struct options *options,
                                  uint64_t now_ns)
{
    return options->max_failed_logins_per_ip != 0 &&
           entry->clear_ns >
               now_ns + (uint64_t)(options->max_failed_logins_per_ip - 1) * ns_per_failure(options);
}

static void drop_if_unused(struct address_limits *limits, struct entry *entry, uint64_t now_ns)
{
    if (entry->connections > 0 || entry->clear_ns > now_ns)
        return;
    table_remove(&limits->entries, bytes_hash_number(entry->network), entry);
    free(entry);
}

/* Removes entries that only remember old failures. */
static void drop_unused(struct address_limits *limits, uint64_t now_ns)
{
    uint32_t count = table_count(&limits->entries);
    struct entry **all = malloc(count * sizeof *all);
    struct entry *entry;
    uint32_t found = 0;

    if (all == NULL)
        return;
    for (uint32_t at = 0; (entry = table_next(&limits->entries, &at)) != NULL;)
        all[found++] = entry;
    for (uint32_t i = 0; i < found; i++)
        drop_if_unused(limits, all[i], now_ns);
    free(all);
}

/* Returns the entry, created if needed. NULL if there are too many, or when out of memory. */
static struct entry *take_entry(struct address_limits *limits, uint64_t network, uint64_t now_ns)
{
    struct entry *entry = find_entry(limits, network);

    if (entry != NULL || network == ADDRESS_UNKNOWN)
        return entry;
    if (table_count(&limits->entries) >= ADDRESS_ENTRIES_MAX &&
        now_ns >= limits->swept_ns + CLOCK_NS_PER_SEC) {
        limits->swept_ns = now_ns;
        drop_unused(limits, now_ns);
    }
    if (table_count(&limits->entries) >= ADDRESS_ENTRIES_MAX)
        return NULL;
    entry = calloc(1, sizeof *entry);
    if (entry == NULL || !table_add(&limits->entries, bytes_hash_number(network), entry)) {
        free(entry);
        return NULL;
    }
    entry->network = network;
    return entry;
}

enum status address_limits_enter(struct address_limits *limits, const struct options *options,
                                 uint64_t network, uint64_t now_ns, bool *is_counted)
{
    uint32_t max_connections = (uint32_t)options->max_connections_per_ip;
    struct entry *entry;
    enum status st = STATUS_OK;

    *is_counted = false;
    if (max_connections == 0 && options->max_failed_logins_per_ip == 0)
        return STATUS_OK;
    account_lock_write(&limits->lock);
    entry = take_entry(limits, network, now_ns);
    if (entry != NULL) {
        if (has_too_many_failures(entry, options, now_ns))
            st = STATUS_ADDRESS_BLOCKED;
        else if (max_connections != 0 && entry->connections >= max_connections)
            st = STATUS_TOO_MANY_CONNECTIONS;
        *is_counted = st == STATUS_OK;
        entry->connections += *is_counted;
    }
    account_lock_write_end(&limits->lock);
    return st;
}

void address_limits_leave(struct address_limits *limits, uint64_t network, uint64_t now_ns)
{
    struct entry *entry;

    account_lock_write(&limits->lock);
    entry = find_entry(limits, network);
    if (entry != NULL) {
        entry->connections--;
        drop_if_unused(limits, entry, now_ns);
    }
    account_lock_write_end(&limits->lock);
}

bool address_limits_allow_login(struct address_limits *limits, const struct options *options,
                                uint64_t network, uint64_t now_ns)
{
    struct entry *entry;
    bool is_allowed;

    if (options->max_failed_logins_per_ip == 0)
        return true;
    account_lock_write(&limits->lock);
    entry = find_entry(limits, network);
    is_allowed = entry == NULL || !has_too_many_failures(entry, options, now_ns);
    account_lock_write_end(&limits->lock);
    return is_allowed;
}

void address_limits_note_failure(struct address_limits *limits, const struct options *options,
                                 uint64_t network, uint64_t now_ns)
{
    struct entry *entry;

    if (options->max_failed_logins_per_ip == 0)
        return;
    account_lock_write(&limits->lock);
    entry = take_entry(limits, network, now_ns);
    /* A blocked address can still fail to renew a token. That must not make the block any longer. */
    if (entry != NULL)
        entry->clear_ns = min_of(max_of(entry->clear_ns, now_ns) + ns_per_failure(options),
                                 now_ns + ADDRESS_FAILURES_NS);
    account_lock_write_end(&limits->lock);
}
