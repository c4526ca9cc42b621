#include "lookupd/registry/members/registration.h"

#include "lib/base/log.h"
#include "lib/base/secret.h"
#include "lib/base/text.h"
#include "lib/nats/version.h"
#include "lookupd/registry/members/member.h"

#include <stdio.h>

/* --- CONNECT ---------------------------------------------------------------------------------- */

static bool is_authorized(const struct registry_options *options,
                          const struct connect_options *connect)
{
    bool user_is_right;

    if (!text_is_set(options->user))
        return true;
    user_is_right = secret_is_equal(options->user, connect->user);
    return secret_is_any_line(text_or_empty(options->password), connect->pass) && user_is_right;
}

/* Checks the name of the server's cluster. Sends an error text if it is rejected. */
static enum status check_cluster(struct server_session *session, const char *name,
                                 bool has_generated_cluster)
{
    const char *ours = session->registry->options->cluster;
    char text[2 * MEMBER_CLUSTER_MAX + 128];

    if (strlen(name) <= MEMBER_CLUSTER_MAX &&
        (!text_is_set(ours) || has_generated_cluster || strcmp(name, ours) == 0))
        return STATUS_OK;
    snprintf(text, sizeof text,
             "Rejecting connection, cluster name \"%.255s\" does not match \"%.255s\"", name,
             text_or_empty(ours));
    server_session_send_error(session, text);
    return STATUS_WRONG_CLUSTER;
}

/* Sends our INFO. It names the daemon's cluster, or repeats the server's own if the daemon
 * serves any. <export>: the interest that we accept; NULL: all. */
static enum status send_own_info(struct server_session *session, const char *cluster,
                                 bool is_dynamic, const char *export)
{
    struct registry *registry = session->registry;
    bool has_own = text_is_set(registry->options->cluster);
    struct server_info info = {
        .server_id = registry->server_id,
        .server_name = registry->name,
        .version = NATTER_VERSION,
        .natter_proto = NATTER_PROTOCOL,
        .proto = 2,
        .go = NATTER_LANGUAGE,
        .host = "0.0.0.0",
        .port = registry->route_port,
        .headers = true,
        .auth_required = text_is_set(registry->options->user),
        .max_payload = SERVER_SESSION_PAYLOAD_MAX,
        .cluster = has_own ? registry->options->cluster : cluster,
        .cluster_dynamic = !has_own && is_dynamic,
        .lookupd = true,
        .cluster_adopted = !has_own,
        .lists_ready = session->lists_ready,
        .export = export,
    };
    const char *client_url = registry->options->client_url;
    const char *websocket_url = registry->options->websocket_url;
    char line[8192];
    size_t len;

    info.connect_urls = (struct server_urls){&client_url, text_is_set(client_url)};
    info.ws_connect_urls = (struct server_urls){&websocket_url, text_is_set(websocket_url)};
    len = server_info_write(&info, line, sizeof line);

    if (len == 0)
        return STATUS_OUT_OF_MEMORY;
    server_session_send(session, bytes_of(line, len));
    return STATUS_OK;
}

/* Whether a starting node must reach <m> or a similar node. One that is shutting down is not worth waiting for. */
static bool is_ready_natter(const struct member *m)
{
    return m->info.natter_proto != 0 && !m->info.unready && (!m->info.ldm || m->info.drained);
}

static void report_ready_to(const struct member *to)
{
    const struct member *m = to->session->registry->members;

    if (!to->info.unready)
        return;
    while (m != NULL && !(is_ready_natter(m) && member_may_meet(m, to)))
        m = m->next;
    if (to->session->lists_ready == (m != NULL))
        return;
    to->session->lists_ready = m != NULL;
    (void)send_own_info(to->session, to->cluster, to->has_generated_cluster, NULL);
}

void registration_report_ready(const struct registry *registry)
{
    for (const struct member *m = registry->members; m != NULL; m = m->next)
        report_ready_to(m);
}

static void count_refused_login(const struct server_session *session)
{
    struct registry *registry = session->registry;
    struct refused_logins *refused = &registry->refused_logins;

    if (!registry_refuses_logins(registry))
        *refused = (struct refused_logins){.since_wall_ns = registry->wall_ns};
    refused->count++;
    refused->last_wall_ns = registry->wall_ns;
    snprintf(refused->last_ip, sizeof refused->last_ip, "%s", session->ip);
}

enum status registration_connect(struct server_session *session,
                                 const struct connect_options *connect)
{
    enum status st = STATUS_OK;

    if (connect->lang != NULL)
        return STATUS_WRONG_PORT; /* sent by clients only */
    if (!is_authorized(session->registry->options, connect)) {
        log_ratelimited(LOG_WARN, "node.unauthorized", "ip=%s port=%u", session->ip, session->port);
        count_refused_login(session);
        return STATUS_NOT_AUTHORIZED;
    }
    if (connect->cluster != NULL)
        st = check_cluster(session, connect->cluster, connect->cluster_dynamic);
    return st == STATUS_OK
               ? send_own_info(session, connect->cluster, connect->cluster_dynamic, NULL)
               : st;
}

/* --- the first INFO --------------------------------------------------------------------------- */

/* Rejects a route for a single account. Newer servers try to open these and work without them. */
static enum status reject_account_route(struct server_session *session, const char *account)
{
    char text[256];

    snprintf(text, sizeof text,
             SERVER_INFO_ACCOUNT_ROUTE_REFUSAL " \"%.64s\" between those servers", account);
    server_session_send_error(session, text);
    return STATUS_DUPLICATE_ROUTE;
}

/* Checks for ourselves, duplicates and the limit of servers. If the ID is already registered,
 * the older connection has to prove that it is alive; the server tries again later. */
static enum status check_server_id(struct server_session *session, const struct server_info *info)
{
    struct registry *registry = session->registry;
    struct member *same;

    if (strcmp(info->server_id, registry->server_id) == 0)
        return STATUS_SELF_ROUTE;
    if (info->lookupd)
        return STATUS_BAD_ARGUMENTS; /* lookup daemons do not connect to each other */
    same = registry_find_id(registry, bytes_of_str(info->server_id));
    if (same != NULL && same->session->is_closing && registry_shed(registry, same)) {
        server_session_part(same->session); /* removes the old connection */
    } else if (same != NULL) {
        server_session_probe(same->session);
        return STATUS_DUPLICATE_ROUTE;
    }
    if (registry->member_count >= (uint64_t)registry->options->max_nodes)
        return STATUS_TOO_MANY_CONNECTIONS;
    return STATUS_OK;
}

/* Names are unique within a cluster. A member with the same name may be the dead connection of a
 * server that has restarted, so check whether it is alive. */
static void probe_members_of_same_name(struct registry *registry, struct member *newcomer)
{
    for (struct member *m = registry->members; m != NULL; m = m->next) {
        if (!member_is_namesake(m, newcomer))
            continue;
        m->had_namesake = newcomer->had_namesake = true;
        server_session_probe(m->session);
    }
}

/* Subscribes to the server's load reports and shutdown notice, and requests a first report. */
static void request_load_reports(struct server_session *session, const struct member *member)
{
    const char *account = member_system_account(member);
    const char *own = session->registry->server_id;
    char text[2048];
    int len = snprintf(text, sizeof text,
                       "RS+ %s $SYS.SERVER.*.STATSZ\r\n"
                       "RS+ %s $SYS.SERVER.*.SHUTDOWN\r\n"
                       "RS+ %s $SYS._INBOX.%s.>\r\n"
                       "RMSG %s $SYS.REQ.SERVER.%s.STATSZ $SYS._INBOX.%s.load 0\r\n\r\n",
                       account, account, account, own, account, member->info.server_id, own);

    server_session_send(session, bytes_of(text, (size_t)len));
    if (!member_is_natter(member))
        return;
    len = snprintf(text, sizeof text, "RS+ %s $SYS.SERVER.*.LEAFNODE.*\r\n", account);
    server_session_send(session, bytes_of(text, (size_t)len));
}

enum status registration_register(struct server_session *session, struct server_info *info)
{
    struct registry *registry = session->registry;
    struct member *member;
    enum status st = STATUS_OK;

    if (!member_is_sound(info))
        return STATUS_BAD_ARGUMENTS;
    if (text_is_set(info->route_account))
        return reject_account_route(session, info->route_account);
    if (text_is_set(info->cluster))
        st = check_cluster(session, info->cluster, info->cluster_dynamic);
    if (st == STATUS_OK)
        st = check_server_id(session, info);
    if (st != STATUS_OK)
        return st;
    member = member_new(session, info);
    if (member == NULL)
        return STATUS_OUT_OF_MEMORY;
    if (!registry_join(registry, member)) {
        member_free(member);
        return STATUS_OUT_OF_MEMORY;
    }
    registry->has_had_ready_node |= !member->info.unready;
    probe_members_of_same_name(registry, member);
    if (is_ready_natter(member))
        registration_report_ready(registry);
    report_ready_to(member); /* before our interest, after which the node may become ready */
    request_load_reports(session, member);
    return STATUS_OK;
}

/* First says that we accept no interest, then that we accept all, as after a change of permissions. */
bool registration_request_interest(const struct member *member)
{
    struct server_session *session = member->session;
    bool is_dynamic = member->has_generated_cluster;

    return send_own_info(session, member->cluster, is_dynamic, SERVER_INFO_EXPORT_NOTHING) ==
               STATUS_OK &&
           send_own_info(session, member->cluster, is_dynamic, NULL) == STATUS_OK;
}

/* --- further INFOs ---------------------------------------------------------------------------- */

/* A member's interest is filed under its cluster, so after changing clusters a server must
 * reconnect. */
static bool has_changed_cluster(const struct member *member, const struct server_info *info)
{
    const char *cluster = text_or_empty(info->cluster);

    return !text_is_set(member->session->registry->options->cluster) &&
           strcmp(cluster, member->cluster) != 0;
}

enum status registration_update(struct server_session *session, struct server_info *info)
{
    struct member *member = session->member;
    enum member_state before = member_state(session->registry, member);
    bool was_lame_duck = member->is_lame_duck;
    bool was_ready = is_ready_natter(member);

    if (info->server_id == NULL || strcmp(info->server_id, member->info.server_id) != 0)
        return STATUS_OK; /* gossip about another server */
    if (!member_is_sound(info))
        return STATUS_BAD_ARGUMENTS;
    if (has_changed_cluster(member, info))
        return STATUS_WRONG_CLUSTER;
    member_update(member, info);
    session->registry->has_had_ready_node |= !member->info.unready;
    if (is_ready_natter(member) != was_ready)
        registration_report_ready(session->registry);
    if (was_lame_duck && !member->is_lame_duck)
        member->is_drained = false; /* the node was undrained, perhaps through another daemon */
    if (member_state(session->registry, member) != before)
        registry_state_changed(session->registry, member);
    return STATUS_OK;
}
