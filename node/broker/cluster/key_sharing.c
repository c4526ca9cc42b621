#include "node/broker/cluster/key_sharing.h"

#include "lib/base/log.h"
#include "node/auth/auth.h"
#include "node/auth/token_keys.h"
#include "node/broker/cluster/route.h"
#include "node/broker/shard/shard.h"

#include <stdio.h>

static struct token_keys *first_keys(const struct cluster *cluster)
{
    const struct auth *auth = cluster->home->options->auth;

    return auth == NULL ? NULL : auth->token_keys;
}

static uint64_t source_of(const struct token_keys *keys)
{
    return bytes_digest(bytes_of_str(keys->url != NULL ? keys->url : keys->file),
                        bytes_digest(bytes_of_str(keys->ca_file != NULL ? keys->ca_file : ""), 0));
}

bool key_sharing_lacks_keys(const struct cluster *cluster)
{
    const struct token_keys *keys = first_keys(cluster);

    while (keys != NULL && keys->current != NULL)
        keys = keys->next;
    return keys != NULL;
}

bool key_sharing_holds_back(const struct cluster *cluster)
{
    const struct route *route = cluster->routes;

    while (route != NULL && !route->has_other_keys)
        route = route->next;
    return route != NULL && key_sharing_lacks_keys(cluster);
}

void key_sharing_send(struct route *route)
{
    if (!route->info.wants_keys || route->was_sent_keys || !cluster_has_node(route))
        return;
    route->was_sent_keys = !key_sharing_lacks_keys(route->cluster);
    for (const struct token_keys *keys = first_keys(route->cluster); keys != NULL;
         keys = keys->next) {
        char start[32];
        const char *json = "";

        if (keys->current == NULL)
            continue;
        snprintf(start, sizeof start, "KEYS %llu ", (unsigned long long)source_of(keys));
        if (keys->url != NULL && strlen(jwt_keys_json(keys->current)) <= KEY_SHARING_BYTES_MAX)
            json = jwt_keys_json(keys->current);
        PEER_SEND(&route->peer, bytes_of_str(start), bytes_of_str(json), bytes_of_str("\r\n"));
    }
}

enum status key_sharing_on_line(struct route *route, struct bytes words)
{
    bool has_source = false;
    const char *reason;
    uint64_t source;

    if (!bytes_take_u64(&words, UINT64_MAX, &source))
        return STATUS_BAD_ARGUMENTS;
    if (!cluster_has_node(route))
        return STATUS_OK;
    for (struct token_keys *keys = first_keys(route->cluster); keys != NULL; keys = keys->next) {
        if (source_of(keys) == source && keys->current == NULL) {
            jwt_keys_replace(&keys->current, jwt_keys_parse(JWT_KEYS_JWKS, words, &reason));
            log_event(LOG_INFO, "token_keys.received", "peer=\"%s\" keys=%zu", route_name(route),
                      jwt_keys_count(keys->current));
        }
        has_source |= source_of(keys) == source && keys->current != NULL;
    }
    route->has_other_keys |= !has_source;
    return STATUS_OK;
}
