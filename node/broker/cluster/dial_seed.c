#include "node/broker/cluster/dial_seed.h"

#include "lib/base/bytes.h"

#include <string.h>

bool seed_has_target(const struct seed *seed, const struct dial_target *target)
{
    for (uint32_t i = 0; i < seed->named_count; i++) {
        if (seed->named[i] == target)
            return true;
    }
    return false;
}

bool seed_has_route(const struct seed *seed)
{
    for (uint32_t i = 0; i < seed->named_count; i++) {
        if (dial_target_has_route(seed->named[i]))
            return true;
    }
    return false;
}

bool seed_has_new_failure(struct seed *seed, const char *reason)
{
    uint32_t hash = bytes_hash(bytes_of_str(reason));
    bool is_new = seed->failures == 0 || hash != seed->reason_hash;

    seed->reason_hash = hash;
    return is_new;
}

const struct seed_url *seed_list_find(const struct seed_list *list, const char *host, int port)
{
    for (int64_t i = 0; i < list->count; i++) {
        if (list->items[i].port == port && strcmp(list->items[i].host, host) == 0)
            return &list->items[i];
    }
    return NULL;
}

bool seed_read_options(struct seed *seed, const struct options *options)
{
    const struct seed_url *lookupd =
        seed_list_find(&options->lookupds, seed->url.host, seed->url.port);
    const struct seed_url *node = seed_list_find(&options->seeds, seed->url.host, seed->url.port);

    if (node == NULL && lookupd == NULL)
        return false;
    seed->url = node != NULL ? *node : *lookupd;
    seed->is_lookupd = lookupd != NULL;
    return true;
}
