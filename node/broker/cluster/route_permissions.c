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
static struct bytes pattern_at(const void *list, uint32_t at)
{
    struct bytes rest = bytes_of_str(((const struct server_urls *)list)->items[at]);
    struct bytes pattern;

    return bytes_take_word(&rest, &pattern) ? pattern : bytes_of("", 0);
}

static bool list_matches(const struct server_urls *list, const struct subject_index *index,
                         struct bytes subject)
{
    struct subject_search s;

    for (subject_search_begin(&s, index, (uint32_t)list->count, subject);
         subject_search_next(&s);) {
        if (subject_matches(pattern_at(list, s.at), subject))
            return true;
    }
    return false;
}

void route_permissions_fini(struct route *route)
{
    subject_index_free(route->allow_index);
    subject_index_free(route->deny_index);
    route->allow_index = route->deny_index = nullptr;
}

void route_permissions_index(struct route *route)
{
    const struct server_info *info = &route->info;

    route_permissions_fini(route);
    subject_index_update(&route->allow_index, &info->import_allow,
                         (uint32_t)info->import_allow.count, pattern_at);
    subject_index_update(&route->deny_index, &info->import_deny, (uint32_t)info->import_deny.count,
                         pattern_at);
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
    return !list_matches(&info->import_deny, route->deny_index, subject) &&
           (info->import_allow.count == 0 ||
            list_matches(&info->import_allow, route->allow_index, subject));
}
