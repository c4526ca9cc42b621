#include "node/broker/cluster/route_permissions.h"

#include "lib/nats/subject.h"
#include "node/auth/auth.h"
#include "node/broker/cluster/route.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"

bool route_permissions_restrict(const struct shard *shard)
{
    const struct auth *auth = shard->options->auth;

    return auth != NULL && auth->of_nodes != NULL;
}

/* NULL: no restrictions. */
static const struct permissions *permissions_for(const struct shard *shard,
                                                 const struct account *account)
{
    bool is_free = !route_permissions_restrict(shard) || account == &shard->broker->system;

    return is_free ? NULL : shard->options->auth->of_nodes;
}

bool route_permissions_import(const struct shard *shard, const struct account *account,
                              struct bytes subject)
{
    const struct permissions *p = permissions_for(shard, account);

    return p == NULL || permissions_may_publish(p, subject);
}

bool route_permissions_announce(const struct shard *shard, const struct account *account,
                                struct bytes pattern)
{
    const struct permissions *p = permissions_for(shard, account);

    /* One special pattern asks for all retained MQTT messages. Announcing it allows nothing more, since the permissions
     * apply to the subject of each such message. */
    return p == NULL || interest_is_for_retained(pattern) ||
           permissions_may_publish_some(p, pattern);
}

bool route_permissions_export(const struct shard *shard, const struct account *account,
                              struct bytes subject)
{
    const struct permissions *p = permissions_for(shard, account);

    return p == NULL || permissions_may_subscribe(p, subject, bytes_of_str("")) != SUBSCRIBE_DENIED;
}

/* <list> contains patterns. INFO uses struct server_urls for these lists of strings, too. */
static bool list_matches(const struct server_urls *list, struct bytes subject)
{
    for (size_t i = 0; i < list->count; i++) {
        struct bytes rest = bytes_of_str(list->items[i]);
        struct bytes pattern;

        if (bytes_take_word(&rest, &pattern) && subject_matches(pattern, subject))
            return true;
    }
    return false;
}

bool route_permissions_concern(const struct shard *shard, const struct route *route)
{
    return route_permissions_restrict(shard) ||
           route->info.import_allow.count + route->info.import_deny.count > 0;
}

bool route_permissions_other_imports(const struct route *route, const struct account *account,
                                     struct bytes subject)
{
    const struct server_info *info = &route->info;

    if (info->import_allow.count + info->import_deny.count == 0 ||
        account == &route->peer.shard->broker->system)
        return true;
    return !list_matches(&info->import_deny, subject) &&
           (info->import_allow.count == 0 || list_matches(&info->import_allow, subject));
}
