#include "lib/login/login_limits.h"

#include "lib/base/clock.h"

#include <stdlib.h>

#define FAILURE_NS (LOGIN_FAILURE_SECONDS * CLOCK_NS_PER_SEC)

struct pair {
    uint64_t network;
    uint64_t user; /* the hash of the name */
};

struct entry {
    struct pair pair;
    uint64_t clear_ns; /* when all its failures are forgotten */
};

static struct pair pair_of(uint64_t network, struct bytes user)
{
    return (struct pair){.network = network, .user = bytes_hash(user)};
}

static uint32_t pair_hash(const struct pair *pair)
{
    return bytes_hash(bytes_of((const char *)pair, sizeof *pair));
}

static bool is_entry_of(const void *item, const void *key)
{
    const struct pair *pair = &((const struct entry *)item)->pair;
    const struct pair *wanted = key;

    return pair->network == wanted->network && pair->user == wanted->user;
}

static struct entry *find_entry(const struct login_limits *limits, const struct pair *pair)
{
    return table_find(&limits->pairs, pair_hash(pair), is_entry_of, pair);
}

/* Removes the entries whose failures are forgotten at <now_ns>. */
static void sweep(struct login_limits *limits, uint64_t now_ns)
{
    struct table kept = {0};
    struct entry *entry;

    for (uint32_t at = 0; (entry = table_next(&limits->pairs, &at)) != NULL;) {
        if (entry->clear_ns <= now_ns || !table_add(&kept, pair_hash(&entry->pair), entry))
            free(entry);
    }
    table_fini(&limits->pairs);
    limits->pairs = kept;
}

/* Returns the entry, created if needed. NULL if there are too many, or when out of memory. */
static struct entry *take_entry(struct login_limits *limits, const struct pair *pair,
                                uint64_t now_ns)
{
    struct entry *entry = find_entry(limits, pair);

    if (entry != NULL)
        return entry;
    if (table_count(&limits->pairs) >= LOGIN_LIMITS_PAIRS &&
        now_ns - limits->swept_ns >= CLOCK_NS_PER_SEC) {
        limits->swept_ns = now_ns;
        sweep(limits, now_ns);
    }
    if (table_count(&limits->pairs) >= LOGIN_LIMITS_PAIRS)
        return NULL;
    entry = malloc(sizeof *entry);
    if (entry == NULL)
        return NULL;
    *entry = (struct entry){.pair = *pair};
    if (table_add(&limits->pairs, pair_hash(pair), entry))
        return entry;
    free(entry);
    return NULL;
}

void login_limits_fini(struct login_limits *limits)
{
    sweep(limits, UINT64_MAX);
}

bool login_limits_allow(const struct login_limits *limits, uint64_t network, struct bytes user,
                        uint64_t now_ns)
{
    struct pair pair = pair_of(network, user);
    const struct entry *entry = find_entry(limits, &pair);

    return entry == NULL || entry->clear_ns <= now_ns + (LOGIN_FAILURES_MAX - 1) * FAILURE_NS;
}

void login_limits_note_failure(struct login_limits *limits, uint64_t network, struct bytes user,
                               uint64_t now_ns)
{
    struct pair pair = pair_of(network, user);
    struct entry *entry = take_entry(limits, &pair, now_ns);

    if (entry != NULL)
        entry->clear_ns = (entry->clear_ns > now_ns ? entry->clear_ns : now_ns) + FAILURE_NS;
}
