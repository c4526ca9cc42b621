#include "lookupd/registry/members/member.h"

#include "lib/base/text.h"
#include "lib/nats/route_url.h"
#include "lookupd/registry/members/registry.h"
#include "lookupd/registry/members/server_session.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define ID_MAX_BYTES 63

/* Nodes report their load every five seconds, nats-servers every ten. */
#define LOAD_DUE_NS (UINT64_C(30) * 1000 * 1000 * 1000)

/* --- what INFO says --------------------------------------------------------------------------- */

/* The ID is used as a token in subjects and as a word in protocol lines. */
bool member_is_sound(const struct server_info *info)
{
    const char *id = info->server_id;

    if (!text_is_set(id) || strlen(id) > ID_MAX_BYTES)
        return false;
    for (; *id != '\0'; id++) {
        if (*id <= ' ' || *id > '~' || *id == '.' || *id == '*' || *id == '>')
            return false;
    }
    return true;
}

const char *member_system_account(const struct member *member)
{
    const char *name = member->info.system_account;

    return text_is_set(name) && strpbrk(name, " \t\r\n") == NULL
               ? name
               : member->session->registry->options->system_account;
}

/* The advertised URL, or else the address it connected from with the port in its INFO. */
static void set_route_url(struct member *member)
{
    const struct server_info *info = &member->info;

    member->route_url[0] = '\0';
    if (text_is_set(info->ip) && strlen(info->ip) < sizeof member->route_url)
        snprintf(member->route_url, sizeof member->route_url, "%s", info->ip);
    else if (info->port > 0 && info->port <= UINT16_MAX)
        route_url_write(member->session->ip, (uint16_t)info->port, member->route_url);
}

void member_find_zone(struct member *member)
{
    const struct zones *zones = &member->session->registry->options->zones;
    const char *zone = member->info.zone;

    if (!text_is_set(zone) || strlen(zone) >= sizeof member->zone)
        zone = zones_find(zones, member->session->ip);
    snprintf(member->zone, sizeof member->zone, "%s", text_or_empty(zone));
}

static void apply_info(struct member *member)
{
    set_route_url(member);
    member_find_zone(member);
    member->is_lame_duck = member->info.ldm;
    member->is_drained |= member->info.drained;
}

/* If the daemon serves a single cluster, that name counts. A node with another name has a
 * generated one, which it will give up. */
static void set_cluster(struct member *member)
{
    const char *ours = member->session->registry->options->cluster;

    member->has_generated_cluster = !text_is_set(ours) && member->info.cluster_dynamic;
    snprintf(member->cluster, sizeof member->cluster, "%s",
             text_is_set(ours) ? ours : text_or_empty(member->info.cluster));
}

/* --- creating, updating, freeing -------------------------------------------------------------- */

struct member *member_new(struct server_session *session, struct server_info *info)
{
    bool is_v6 = strchr(session->ip, ':') != NULL;
    struct member *member = calloc(1, sizeof *member);

    if (member == NULL)
        return NULL;
    member->session = session;
    member->info = *info;
    *info = (struct server_info){.memory = NULL};
    snprintf(member->remote, sizeof member->remote, "%s%.54s%s:%u", is_v6 ? "[" : "", session->ip,
             is_v6 ? "]" : "", session->port);
    set_cluster(member);
    apply_info(member);
    return member;
}

void member_free(struct member *member)
{
    char *account;

    for (uint32_t at = 0; (account = table_next(&member->inboxes, &at)) != NULL;)
        free(account);
    table_fini(&member->inboxes);
    assert(table_count(&member->interest) == 0);
    server_info_fini(&member->info);
    free(member->routes.names);
    json_decref(member->outages);
    json_decref(member->depths);
    json_decref(member->queue_samples);
    free(member);
}

void member_update(struct member *member, struct server_info *info)
{
    struct server_info before = member->info;

    assert(strcmp(before.server_id, info->server_id) == 0);
    member->info = *info;
    *info = before;
    apply_info(member);
}

/* --- load ------------------------------------------------------------------------------------- */

bool member_is_heard(const struct member *member)
{
    const struct registry *registry = member->session->registry;

    return registry->now_ns < member->session->heard_ns +
                                  (uint64_t)registry->options->ping_interval_ns + CLOCK_NS_PER_SEC;
}

uint64_t member_expected_connections(const struct member *member)
{
    return member->load.connections + member->connecting_clients + member->sent_clients;
}

void member_set_load(struct member *member, const struct load *load,
                     const struct load_routes *routes)
{
    uint64_t expected = member_expected_connections(member);
    uint64_t missing = expected > load->connections ? expected - load->connections : 0;

    member->connecting_clients =
        missing < member->sent_clients ? (uint32_t)missing : member->sent_clients;
    member->sent_clients = 0;
    member->load = *load;
    free(member->routes.names);
    member->routes = *routes;
}

bool member_lacks_load(const struct member *member)
{
    return member->load.at_wall_ns == 0 &&
           member->session->registry->wall_ns >= member->since_wall_ns + LOAD_DUE_NS;
}

/* --- questions about a member ----------------------------------------------------------------- */

enum member_state member_state(const struct registry *registry, const struct member *member)
{
    if (registry->now_ns < member->tombstoned_until_ns)
        return MEMBER_TOMBSTONED;
    if (member->is_lame_duck || member->is_drained || member->is_shutting_down)
        return MEMBER_DRAINING;
    return MEMBER_UP;
}

const char *member_state_name(enum member_state state)
{
    static const char *const names[] = {
        [MEMBER_UP] = "up",
        [MEMBER_DRAINING] = "draining",
        [MEMBER_TOMBSTONED] = "tombstoned",
    };

    return names[state];
}

bool member_is_stopping(const struct member *member)
{
    return member->is_shutting_down || (member->is_lame_duck && !member->info.drained);
}

bool member_is_empty(const struct member *member)
{
    json_t *depths = member->depths;

    for (void *at = json_object_iter(depths); at != nullptr;
         at = json_object_iter_next(depths, at)) {
        if (json_integer_value(json_object_iter_value(at)) > 0)
            return false;
    }
    return member->load.connections == 0;
}

const char *member_name(const struct member *member)
{
    return text_is_set(member->info.server_name) ? member->info.server_name
                                                 : member->info.server_id;
}

const char *member_cluster(const struct member *member)
{
    return member->cluster;
}

bool member_is_natter(const struct member *member)
{
    return strstr(text_or_empty(member->info.version), "natter") != NULL;
}

bool member_reveals_tokens(const struct member *member)
{
    return !member_is_natter(member) && strverscmp(text_or_empty(member->info.version), "2.12") < 0;
}

bool member_may_meet(const struct member *a, const struct member *b)
{
    return (a->has_generated_cluster && b->has_generated_cluster) ||
           strcmp(a->cluster, b->cluster) == 0;
}

bool member_is_namesake(const struct member *a, const struct member *b)
{
    return a != b && strcmp(member_name(a), member_name(b)) == 0 && member_may_meet(a, b);
}
