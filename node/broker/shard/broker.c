#include "node/broker/shard/broker.h"

#include "lib/base/random.h"
#include "node/auth/auth.h"
#include "node/broker/shard/peer.h"
#include "node/broker/shard/shard.h"

#include <stdio.h>
#include <stdlib.h>

struct peer broker_store_peer = {.type = PEER_INTERNAL};

static bool init_modules(struct broker *broker)
{
    MODULES_WITH (entry, state_bytes) {
        void *state = broker->states[entry - modules] = calloc(1, entry->module->state_bytes);

        if (state == NULL)
            return false;
        if (entry->module->authority != NULL &&
            !entry->module->authority->make_id(state, broker->server_id))
            return false;
    }
    return true;
}

bool broker_init(struct broker *broker, const struct options *options,
                 const struct lock_callbacks *locks)
{
    uint8_t key[NKEY_BYTES];
    const char *system =
        options->auth == NULL ? AUTH_SYSTEM_ACCOUNT : options->auth->system_account;
    bool has_name = options->server_name != NULL && options->server_name[0] != '\0';
    bool is_complete;

    *broker = (struct broker){.move_share = BROKER_MOVE_ALL};
    if (!random_secure(key, sizeof key) ||
        !random_secure(&broker->loop_secret, sizeof broker->loop_secret))
        return false;
    nkey_encode(NKEY_SERVER, key, broker->server_id);
    is_complete = init_modules(broker);
    broker->server_name =
        bytes_dup(bytes_of_str(has_name ? options->server_name : broker->server_id));
    broker->lock.callbacks = locks;
    broker->has_system = system != NULL;
    is_complete =
        is_complete && broker->server_name != NULL &&
        account_init(&broker->global, bytes_of_str("$G"), locks) &&
        account_init(&broker->system, bytes_of_str(system == NULL ? AUTH_SYSTEM_ACCOUNT : system),
                     locks) &&
        interest_split(&broker->global.interest) && interest_split(&broker->system.interest);
    if (!is_complete) {
        broker_fini(broker);
        return false;
    }
    broker->address_limits.lock.callbacks = locks;
    accounts_init(&broker->accounts, locks);
    broker->accounts.store_state = broker->states[store_slot];
    broker->accounts.store_peer = &broker_store_peer;
    broker->accounts.has_leafnodes = options->leafnode_port != 0 || options->leaf_remote_count > 0;
    accounts_adopt(&broker->accounts, &broker->global);
    accounts_adopt(&broker->accounts, &broker->system);
    return true;
}

void broker_fini(struct broker *broker)
{
    for (int kind = 0; kind < PORT_KINDS; kind++) {
        broker_set_urls(&broker->own_urls[kind], NULL, 0);
        broker_set_urls(&broker->cluster_urls[kind], NULL, 0);
    }
    address_limits_fini(&broker->address_limits);
    accounts_fini(&broker->accounts);
    account_fini(&broker->system);
    account_fini(&broker->global);
    MODULES_WITH (entry, state_bytes) {
        void *state = broker->states[entry - modules];

        if (state != NULL && entry->module->fini != NULL)
            entry->module->fini(state);
        free(state);
    }
    free(broker->server_name);
    *broker = (struct broker){0};
}

bool broker_open_modules(struct shard *home)
{
    MODULES_WITH (entry, open) {
        if (!entry->module->open(home))
            return false;
    }
    return true;
}

struct account *broker_account(struct broker *broker, struct bytes name)
{
    return accounts_take(&broker->accounts, name);
}

bool broker_set_urls(struct client_urls *urls, const char *const *items, size_t count)
{
    struct client_urls updated = {.items =
                                      count == 0 ? NULL : calloc(count, sizeof *updated.items)};
    bool is_complete = count == 0 || updated.items != NULL;

    for (; is_complete && updated.count < count; updated.count += is_complete) {
        updated.items[updated.count] = bytes_dup(bytes_of_str(items[updated.count]));
        is_complete = updated.items[updated.count] != NULL;
    }
    /* Swap the lists on success. The loop below then frees either the old list or the incomplete new one. */
    if (is_complete) {
        struct client_urls old = *urls;

        *urls = updated;
        updated = old;
    }
    for (size_t i = 0; i < updated.count; i++)
        free(updated.items[i]);
    free(updated.items);
    return is_complete;
}

bool broker_lists_url(const char *const *items, size_t count, const char *url)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(items[i], url) == 0)
            return true;
    }
    return false;
}

bool broker_has_urls(const struct client_urls *urls, const char *const *items, size_t count)
{
    size_t same = 0;

    while (same < count &&
           broker_lists_url((const char *const *)urls->items, urls->count, items[same]))
        same++;
    return same == count && urls->count == count;
}

struct server_urls broker_urls_for(const struct client_urls *urls, const char *ip)
{
    if (urls->are_local && !server_info_is_loopback(ip))
        return (struct server_urls){0};
    return (struct server_urls){.items = (const char *const *)urls->items, .count = urls->count};
}

bool broker_is_full(const struct broker *broker, const struct options *options)
{
    int64_t max = options->max_connections;

    return max >= 0 && broker_count_logins(broker) > (uint64_t)max;
}

uint64_t broker_wall_ns(const struct shard *shard)
{
    const struct broker *broker = shard->broker;

    return broker->wall_ns != NULL ? broker->wall_ns() : shard->now_ns + broker->wall_offset_ns;
}

struct event_source broker_event_source(const struct shard *shard,
                                        char cluster[SERVER_INFO_NAME_MAX + 1])
{
    struct broker *broker = shard->broker;

    broker_read(broker);
    snprintf(cluster, SERVER_INFO_NAME_MAX + 1, "%s",
             broker->cluster_name == NULL ? "" : broker->cluster_name);
    broker_read_end(broker);
    return (struct event_source){.name = broker->server_name,
                                 .host = shard->options->host,
                                 .id = broker->server_id,
                                 .cluster = cluster,
                                 .version = NATTER_VERSION,
                                 .tags = shard->options->server_tags,
                                 .seq = atomic_fetch_add(&broker->event_seq, 1) + 1,
                                 .wall_ns = broker_wall_ns(shard)};
}

const char *broker_find_unready_module(const struct shard *home)
{
    MODULES_WITH (entry, unready) {
        const char *why = entry->module->unready(home);

        if (why != NULL)
            return why;
    }
    return NULL;
}

bool broker_drain_modules(struct shard *home, enum drain_stage stage)
{
    bool is_done = true;

    MODULES_WITH (entry, drain)
        is_done &= entry->module->drain(home, stage);
    return is_done;
}
