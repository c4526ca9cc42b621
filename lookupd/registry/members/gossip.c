#include "lookupd/registry/members/gossip.h"

#include "lib/base/text.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/registry.h"
#include "lookupd/registry/members/server_session.h"

/* Renders INFO about <peer>; a natter node receives only what it uses. Empty if <peer> has no URL or memory runs
 * out. */
static struct bytes render_info(const struct member *peer, bool is_for_natter,
                                char line[SERVER_INFO_LINE_MAX])
{
    struct server_info info = peer->info;
    size_t len;

    if (peer->route_url[0] == '\0')
        return bytes_of(line, 0);
    if (is_for_natter)
        info = (struct server_info){.server_id = peer->info.server_id};
    info.ip = peer->route_url;
    /* The daemon may serve a single cluster under a name of its own, so use that instead of the
     * node's. */
    info.cluster = peer->cluster;
    info.cluster_dynamic = peer->has_generated_cluster;
    info.nonce = NULL;
    info.route_pool_size = info.route_pool_idx = 0;
    len = server_info_write(&info, line, SERVER_INFO_LINE_MAX);
    if (len > 0)
        return bytes_of(line, len);
    /* Too long: leave out the client URLs. The cluster URL is enough to connect. */
    info.connect_urls = info.ws_connect_urls = (struct server_urls){0};
    return bytes_of(line, server_info_write(&info, line, SERVER_INFO_LINE_MAX));
}

/* Whether <to> can connect to <peer> under the URL that the daemon knows. A loopback address
 * works only for nodes on the daemon's own machine. */
static bool can_dial(const struct member *to, const struct member *peer)
{
    bool is_advertised = text_is_set(peer->info.ip);

    return peer->route_url[0] != '\0' &&
           (is_advertised || !server_info_is_loopback(peer->session->ip) ||
            server_info_is_loopback(to->session->ip));
}

/* Tells <to> about a random node that it can connect to. False if there is none. */
static bool tell_random_peer(struct registry *registry, struct member *to, bool must_be_ready)
{
    const struct member *chosen = NULL;
    char line[SERVER_INFO_LINE_MAX];
    uint32_t seen = 0;

    for (const struct member *m = registry->members; m != NULL; m = m->next) {
        if (m == to || m->session->is_closing || !can_dial(to, m) || !member_may_meet(m, to) ||
            (must_be_ready && m->info.unready))
            continue;
        if (random_below(&registry->random, ++seen) == 0)
            chosen = m;
    }
    if (chosen != NULL)
        server_session_send(to->session, render_info(chosen, member_is_natter(to), line));
    return chosen != NULL;
}

void registry_gossip_announce(struct registry *registry, struct member *newcomer)
{
    char line[SERVER_INFO_LINE_MAX];
    char short_line[SERVER_INFO_LINE_MAX];
    struct bytes text = render_info(newcomer, false, line);
    struct bytes short_text = render_info(newcomer, true, short_line);

    for (struct member *m = registry->members; m != NULL; m = m->next) {
        if (m == newcomer || !member_may_meet(m, newcomer))
            continue;
        if (can_dial(m, newcomer))
            server_session_send(m->session, member_is_natter(m) ? short_text : text);
    }
    if (!tell_random_peer(registry, newcomer, true))
        tell_random_peer(registry, newcomer, false);
}

void registry_gossip_repeat(struct registry *registry, struct member *to)
{
    tell_random_peer(registry, to, false);
}
