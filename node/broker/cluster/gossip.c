#include "node/broker/cluster/gossip.h"
#include "lib/base/text.h"
#include "lib/nats/trace_headers.h"
#include "node/broker/cluster/key_sharing.h"
#include "node/broker/cluster/route_permissions.h"

#include "lib/base/log.h"
#include "node/auth/auth.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/cluster_name.h"
#include "node/broker/cluster/lanes.h"
#include "node/broker/cluster/node_sync.h"
#include "node/broker/cluster/route.h"
#include "node/broker/link/link_interest.h"
#include "node/broker/shard/broker.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Room for URLs of other nodes in the INFO for clients. The whole line must not exceed
 * SERVER_INFO_LINE_MAX, the longest that clients can read. */
#define CLIENT_URLS_BYTES_MAX ((size_t)16 << 10)

bool gossip_write_info(struct route *to, const struct server_info *info)
{
    char line[ROUTE_GREETING_MAX];
    size_t len = server_info_write(info, line, sizeof line);

    if (len == 0)
        return false;
    peer_send(&to->peer, bytes_of(line, len));
    return true;
}

/* --- INFO of this node ------------------------------------------------------------------------ */

/* Whether <route> leads to a lookup daemon. Its INFO says so, but the configuration already tells while we connect. */
static bool leads_to_lookupd(const struct route *route)
{
    return route->is_lookupd ||
           (route->dial_target != NULL && dial_target_is_lookupd(route->dial_target));
}

/* Returns the subjects in <list>. The caller frees <items>. When out of memory the list is empty. Other nodes may then
 * choose a queue member on this node for a message that it does not import. */
static struct server_urls list_subjects(const struct permission_list *list)
{
    const char **items = malloc(list->count * sizeof *items);

    for (uint32_t i = 0; items != NULL && i < list->count; i++)
        items[i] = list->entries[i].subject.data;
    return (struct server_urls){.items = items, .count = items == NULL ? 0 : list->count};
}

/* Sends this node's INFO with the subjects that it imports, or without them if there are too many for one line. */
static bool write_own_info(struct route *to, struct server_info *info)
{
    const struct auth *auth = to->peer.shard->options->auth;
    const struct permissions *permissions = auth == NULL ? NULL : auth->of_nodes;
    bool is_written;

    if (permissions == NULL)
        return gossip_write_info(to, info);
    info->import_allow = list_subjects(&permissions->publish_allow);
    info->import_deny = list_subjects(&permissions->publish_deny);
    is_written = gossip_write_info(to, info);
    free((void *)(uintptr_t)info->import_allow.items);
    free((void *)(uintptr_t)info->import_deny.items);
    info->import_allow = info->import_deny = (struct server_urls){0};
    return is_written || gossip_write_info(to, info);
}

/* Adds the addresses of this node's ports for clients and for leaf nodes. */
static void set_own_urls(const struct cluster *cluster, struct route *route,
                         struct server_info *info)
{
    const struct broker *broker = cluster->home->broker;
    bool may_send_clients = leads_to_lookupd(route)
                                ? !info->unready && !atomic_load(&broker->is_lame_duck)
                                : !info->ldm && !cluster->home->options->no_advertise;

    for (enum port_kind kind = 0; may_send_clients && kind < client_protocol_count; kind++)
        client_protocol_set_urls(kind, info,
                                 broker_urls_for(&broker->own_urls[kind], route->peer.ip));
    if (broker->leafnode_url != NULL)
        info->leafnode_urls = (struct server_urls){.items = &broker->leafnode_url, .count = 1};
    else if (cluster->home->options->leafnode_port != 0) /* the empty list shows that port */
        info->leafnode_urls = (struct server_urls){.items = &broker->leafnode_url};
}

/* Sends this node's INFO. <export> describes the interest that this node accepts; NULL: all.
 *
 * Lookup daemons get the URLs for clients only once this node is ready, because they send clients there. They
 * get them even with no_advertise, and from a drained node, which may become the last one. Nodes get the URLs at once,
 * because nats-servers ignore URLs in a later INFO. natter nodes do not use them while the INFO says "unready". */
static void send_own_info(struct cluster *cluster, struct route *route, const char *export)
{
    const struct broker *broker = cluster->home->broker;
    const struct options *options = cluster->home->options;
    bool is_ready = cluster->admission.is_ready;
    bool has_tls = tls_is_configured(&options->cluster_tls);
    bool names_system = leads_to_lookupd(route) && strcmp(broker->system.name, "$SYS") != 0;
    struct server_info info = {
        .server_id = broker->server_id,
        .server_name = broker->server_name,
        .version = NATTER_VERSION,
        .proto = TRACE_PROTOCOL,
        .go = NATTER_LANGUAGE,
        .host = options->cluster_host,
        .port = cluster->port,
        .headers = !options->no_header_support,
        .auth_required = text_is_set(options->cluster_user),
        .tls_required = options_require_route_tls(options),
        .tls_verify = has_tls,
        .tls_available = has_tls && options->cluster_allow_non_tls,
        .max_payload = options->max_payload,
        .cluster = cluster->name,
        .cluster_dynamic = cluster_name_is_dynamic(cluster),
        .cluster_adopted = !cluster->is_named,
        .zone = options->zone,
        .system_account = names_system ? broker->system.name : NULL,
        .ldm = broker_is_leaving(broker),
        .unready = !is_ready,
        .stopping = cluster->is_stopping,
        /* Without it, "ldm" tells a lookup daemon that the node shuts down, which nobody can undo. */
        .drained = leads_to_lookupd(route) && atomic_load(&broker->is_drained) &&
                   !atomic_load(&broker->is_lame_duck),
        .rebalancing = leads_to_lookupd(route) && cluster->is_rebalancing,
        .ready_nodes = admission_count_ready(route),
        .lnoc = true,
        .lnocu = true,
        .value_versions = store_callbacks != NULL,
        .wants_keys = key_sharing_lacks_keys(cluster),
        .lanes = lanes_are_possible(cluster),
        .natter_proto = NATTER_PROTOCOL,
        .loop_secret = broker->loop_secret,
        .export = export,
        .challenge = route->proof.challenge,
        .proof = route->link.is_dialled ? nullptr : route->proof.answer,
    };
    char url_text[ROUTE_URL_SIZE];
    struct route_url url;

    route->info_number = cluster->info_number;
    MODULES_CALL(describe, options, &info);
    set_own_urls(cluster, route, &info);
    if (text_is_set(options->cluster_advertise) &&
        route_url_read(bytes_of_str(options->cluster_advertise), cluster->port, &url)) {
        route_url_write(url.host, url.port, url_text);
        info.host = url.host;
        info.port = url.port;
        info.ip = url_text;
    }
    if (!write_own_info(route, &info))
        peer_close(&route->peer, STATUS_OUT_OF_MEMORY);
}

void gossip_send_info(struct cluster *cluster, struct route *route)
{
    send_own_info(cluster, route, NULL);
}

/* The protocol has no request for this. So the node first says that it accepts no interest, and then that it accepts
 * all. The other node takes that for a change of permissions, and announces everything again. */
void gossip_request_interest(struct cluster *cluster, struct route *route)
{
    send_own_info(cluster, route, SERVER_INFO_EXPORT_NOTHING);
    send_own_info(cluster, route, NULL);
}

void gossip_send_changed_info(struct cluster *cluster)
{
    if (cluster->sent_info_number == cluster->info_number)
        return;
    cluster->sent_info_number = cluster->info_number;
    for (struct route *r = cluster->routes; r != NULL; r = r->next) {
        if (r->link.is_registered && r->info_number != cluster->info_number)
            gossip_send_info(cluster, r);
    }
}

void gossip_send_info_to_all(struct cluster *cluster)
{
    cluster->info_number++;
    gossip_send_changed_info(cluster);
}

/* --- INFO of other nodes ---------------------------------------------------------------------- */

bool gossip_dial_url(const struct route *route, struct route_url *out)
{
    const struct server_info *info = &route->info;

    if (text_is_set(info->ip))
        return route_url_read(bytes_of_str(info->ip), 0, out);
    if (info->port <= 0 || info->port > UINT16_MAX)
        return false;
    snprintf(out->host, sizeof out->host, "%s", route->peer.ip);
    out->port = (uint16_t)info->port;
    return true;
}

/* Whether <to> can dial this address. A loopback address only works on the same machine. */
static bool can_dial(const struct route *to, const struct route_url *url)
{
    return !server_info_is_loopback(url->host) || server_info_is_loopback(to->peer.ip);
}

/* Sends <to> the INFO of the node at <node>; if <to> is natter, only what it uses. False if <to> could not dial that
 * node. */
static bool announce_to(const struct route *node, struct route *to)
{
    struct server_info info = node->info;
    char url_text[ROUTE_URL_SIZE];
    struct route_url url;

    if (!gossip_dial_url(node, &url) || !can_dial(to, &url))
        return false;
    route_url_write(url.host, url.port, url_text);
    if (route_is_natter(to))
        info = (struct server_info){.server_id = node->info.server_id};
    info.ip = url_text;
    /* that node may have sent another name before it adopted this one */
    info.cluster = to->cluster->name;
    info.cluster_dynamic = cluster_name_is_dynamic(to->cluster);
    info.nonce = info.export = info.challenge = info.proof = NULL;
    info.import_allow = info.import_deny = (struct server_urls){0};
    info.route_pool_size = info.route_pool_idx = 0;
    if (gossip_write_info(to, &info))
        return true;
    /* too long: leave out the URLs for clients */
    for (enum port_kind kind = 0; kind < client_protocol_count; kind++)
        client_protocol_set_urls(kind, &info, (struct server_urls){0});
    gossip_write_info(to, &info); /* if this fails, gossip_announce_random() tries again */
    return true;
}

static bool same_node(const struct route *a, const struct route *b)
{
    return strcmp(a->info.server_id, b->info.server_id) == 0;
}

void gossip_introduce(struct route *node, struct route *to)
{
    if (!announce_to(node, to))
        announce_to(to, node);
}

static struct route *search_introducer(const struct cluster *cluster, const struct route *except)
{
    const char *smallest_id = cluster->home->broker->server_id;
    struct route *found = NULL;

    for (struct route *r = cluster->routes; r != NULL; r = r->next) {
        if (cluster_has_node(r) && route_is_natter(r) &&
            (except == NULL || !same_node(r, except)) &&
            strcmp(r->info.server_id, smallest_id) < 0) {
            found = r;
            smallest_id = r->info.server_id;
        }
    }
    return found;
}

void gossip_update_introducer(struct cluster *cluster, const struct route *changed)
{
    const char *id = cluster->introducer == NULL ? cluster->home->broker->server_id
                                                 : cluster->introducer->info.server_id;

    if (strcmp(changed->info.server_id, id) <= 0)
        cluster->introducer = search_introducer(cluster, NULL);
}

struct route *gossip_find_introducer(const struct cluster *cluster, const struct route *except)
{
    if (cluster->introducer != NULL && except != NULL && same_node(cluster->introducer, except))
        return search_introducer(cluster, except);
    return cluster->introducer;
}

void gossip_announce_node(struct cluster *cluster, struct route *route)
{
    struct route *introducer;

    if (route->is_lookupd || (cluster->lookupd_count > 0 && route_is_natter(route)))
        return;
    introducer = gossip_find_introducer(cluster, route);
    if (introducer != NULL) {
        gossip_introduce(route, introducer);
        return;
    }
    for (struct route *r = cluster->routes; r != NULL; r = r->next) {
        if (cluster_has_node(r) && !same_node(r, route))
            gossip_introduce(route, r);
    }
}

void gossip_node_lost(struct cluster *cluster, const struct route *lost)
{
    const struct route *next = gossip_find_introducer(cluster, lost);
    const char *next_id = next == NULL ? cluster->home->broker->server_id : next->info.server_id;

    if (lost->is_lookupd || !route_is_natter(lost) || strcmp(lost->info.server_id, next_id) > 0)
        return;
    for (struct route *r = cluster->routes; r != NULL; r = r->next) {
        if (cluster_has_node(r) && cluster->home->now_ns < r->registered_ns + DIAL_TARGET_GONE_NS)
            gossip_announce_node(cluster, r);
    }
}

static struct route *nth_node(const struct cluster *cluster, uint32_t n)
{
    struct route *r = cluster->routes;

    while (!cluster_has_node(r) || n-- > 0)
        r = r->next;
    return r;
}

void gossip_announce_random(struct cluster *cluster)
{
    struct random *random = &cluster->home->random;
    struct route *node;
    struct route *to;

    if (cluster->registered_count < 2)
        return;
    node = nth_node(cluster, random_below(random, cluster->registered_count));
    to = nth_node(cluster, random_below(random, cluster->registered_count));
    if (!same_node(node, to))
        announce_to(node, to);
}

/* Handles gossip about a third node: adds its address to the dial targets, unless there is a route to it. */
static void add_announced_node(struct cluster *cluster, const struct server_info *info)
{
    const char *own_id = cluster->home->broker->server_id;
    struct route_url url;

    if (strcmp(info->server_id, own_id) == 0 || cluster_find(cluster, info->server_id) != NULL)
        return;
    if (info->ip == NULL || !route_url_read(bytes_of_str(info->ip), 0, &url))
        return;
    dial_targets_add_from_gossip(&cluster->dial_targets, url.host, url.port, info->server_id, false,
                                 cluster->home->now_ns);
}

static bool is_same_list(const struct server_urls *a, const struct server_urls *b)
{
    bool is_same = a->count == b->count;

    for (size_t i = 0; is_same && i < a->count; i++)
        is_same = strcmp(a->items[i], b->items[i]) == 0;
    return is_same;
}

static bool imports_differ(const struct server_info *a, const struct server_info *b)
{
    return !is_same_list(&a->import_allow, &b->import_allow) ||
           !is_same_list(&a->import_deny, &b->import_deny);
}

void gossip_receive(struct cluster *cluster, struct route *route, struct server_info *info)
{
    struct server_info before;
    bool has_new_imports;

    if (info->server_id == NULL)
        return;
    if (info->nodes_digest != NULL || info->nodes != NULL) {
        node_sync_receive(cluster, route, info);
        return;
    }
    if (strcmp(info->server_id, route->info.server_id) != 0) {
        add_announced_node(cluster, info);
        return;
    }
    if (info->ldm != route->info.ldm)
        log_event(LOG_INFO, info->ldm ? "cluster.lame_duck" : "cluster.lame_duck_over",
                  "peer=\"%s\" id=%s", route_name(route), info->server_id);
    if (route->peer.role != ROLE_LOOKUPD)
        route->peer.role = info->stopping ? ROLE_STOPPING_NODE : ROLE_ORDINARY;
    link_lock(&route->link); /* plans depend on what the other node imports */
    before = route->info;
    route->info = *info;
    *info = before;
    has_new_imports = imports_differ(&route->info, &before);
    if (has_new_imports)
        route_permissions_index(route);
    link_unlock(&route->link, has_new_imports);
}

/* --- URLs for clients ------------------------------------------------------------------------- */

/* Whether <url> needs no escapes in JSON and fits into <room>, which it then reduces. */
static bool is_printable_url(const char *url, size_t *room)
{
    size_t len = strlen(url);

    for (size_t i = 0; i < len; i++) {
        if (url[i] <= ' ' || url[i] > '~' || url[i] == '"' || url[i] == '\\')
            return false;
    }
    if (len == 0 || len + sizeof "\"\"," > *room)
        return false;
    *room -= len + sizeof "\"\",";
    return true;
}

struct url_choice {
    const char *items[CLIENT_URLS_MAX];
    size_t count;
    size_t room; /* bytes */
    uint32_t nodes;
};

/* A node counts only if it has a new URL, because there are two routes to it for a moment after a reconnection. */
static void add_urls(struct url_choice *choice, const struct server_urls *urls)
{
    bool has_new_url = false;

    for (size_t i = 0; i < urls->count && choice->count < CLIENT_URLS_MAX; i++) {
        if (broker_lists_url(choice->items, choice->count, urls->items[i]))
            continue;
        has_new_url = true;
        if (is_printable_url(urls->items[i], &choice->room))
            choice->items[choice->count++] = urls->items[i];
    }
    choice->nodes += has_new_url;
}

/* Whether clients may be sent to the server at <route>. A node that we have dialled must first have accepted us,
 * because it sends its INFO before it checks our password. A lookup daemon checks the password first. */
static bool takes_clients(const struct route *route)
{
    bool may_refuse = route->link.is_dialled && !route->is_accepted && !route->is_lookupd;

    return route->link.is_registered && !may_refuse && !route->info.ldm && !route->info.unready;
}

/* Chooses at most GOSSIP_CLIENT_NODES_MAX nodes, or lookup daemons: first those that clients know already,
 * then others from a random place in the list, so that the clients of all nodes do not know the same ones. */
static void choose_urls(const struct cluster *cluster, enum port_kind kind, bool from_lookupd,
                        struct url_choice *choice)
{
    const struct client_urls *known = &cluster->home->broker->cluster_urls[kind];
    uint32_t begin = random_below(&cluster->home->random, cluster->route_count + 1);

    choice->count = choice->nodes = 0;
    choice->room = CLIENT_URLS_BYTES_MAX;
    for (int pass = 0; pass < 3; pass++) {
        uint32_t at = 0;

        for (const struct route *r = cluster->routes; r != NULL; r = r->next, at++) {
            struct server_urls urls = client_protocol_urls(kind, &r->info);
            bool is_known = urls.count > 0 && broker_lists_url((const char *const *)known->items,
                                                               known->count, urls.items[0]);
            int its_pass = is_known ? 0 : at >= begin ? 1 : 2;

            if (takes_clients(r) && r->is_lookupd == from_lookupd && its_pass == pass &&
                choice->nodes < GOSSIP_CLIENT_NODES_MAX)
                add_urls(choice, &urls);
        }
    }
}

static bool has_ready_daemon(const struct cluster *cluster)
{
    for (const struct route *r = cluster->routes; r != NULL; r = r->next) {
        if (r->is_lookupd && takes_clients(r))
            return true;
    }
    return false;
}

/* Updates the URLs for one kind of port. New clients always get the current list. Returns whether connected clients
 * must get it, too. In a small cluster they get each change. In a large one that would cost too much, so <gone_urls>
 * counts the outdated URLs, and clients are told when those are half of their list. */
static bool update_urls(struct cluster *cluster, enum port_kind kind)
{
    struct broker *broker = cluster->home->broker;
    struct client_urls *urls = &broker->cluster_urls[kind];
    struct url_choice choice;
    bool are_from_lookupd;
    bool is_set;
    size_t gone;

    /* With no_advertise, nothing could replace the address that the daemons have named. Clients must not forget it
     * while all daemons are down, because it may still work: the chart names the Service of the nodes. */
    if (urls->are_from_lookupd && cluster->home->options->no_advertise &&
        !has_ready_daemon(cluster))
        return false;
    choose_urls(cluster, kind, true, &choice);
    are_from_lookupd = choice.count > 0;
    if (!are_from_lookupd && !cluster->home->options->no_advertise)
        choose_urls(cluster, kind, false, &choice);
    cluster->client_nodes[kind] = choice.nodes;
    if (urls->are_from_lookupd == are_from_lookupd &&
        broker_has_urls(urls, choice.items, choice.count))
        return false;
    gone = cluster->gone_urls[kind];
    for (size_t i = 0; i < urls->count; i++)
        gone += !broker_lists_url(choice.items, choice.count, urls->items[i]);
    if (urls->are_from_lookupd != are_from_lookupd || choice.nodes < GOSSIP_CLIENT_NODES_MAX ||
        2 * gone >= urls->count)
        gone = 0;
    broker_lock(broker);
    is_set = broker_set_urls(urls, choice.items, choice.count);
    if (is_set)
        urls->are_from_lookupd = are_from_lookupd;
    broker_unlock(broker);
    if (is_set)
        cluster->gone_urls[kind] = gone;
    else
        cluster->client_urls_are_old = cluster->has_changed = true; /* try again in the next turn */
    return is_set && gone == 0;
}

bool gossip_clients_need(const struct cluster *cluster, const struct route *route)
{
    for (enum port_kind kind = 0; kind < client_protocol_count; kind++) {
        if (!client_protocol_is_module(kind) &&
            client_protocol_urls(kind, &route->info).count > 0 &&
            cluster->client_nodes[kind] < GOSSIP_CLIENT_NODES_MAX)
            return true;
    }
    return route->is_lookupd;
}

void gossip_update_client_urls(struct cluster *cluster)
{
    bool has_changed = false;

    if (!cluster->client_urls_are_old)
        return;
    cluster->client_urls_are_old = false;
    for (enum port_kind kind = 0; kind < client_protocol_count; kind++) {
        if (!client_protocol_is_module(kind))
            has_changed = update_urls(cluster, kind) || has_changed;
    }
    if (has_changed)
        cluster->callbacks.info_changed(cluster->callbacks.arg);
}
