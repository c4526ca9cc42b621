#include "lookupd/api/api.h"

#include "lib/net/http/origin.h"
#include "lookupd/api/call.h"
#include "lookupd/api/endpoints.h"

#include <stdio.h>

/* How far a route serves a user who is limited to accounts. tests/unit/lookupd/test_api_limited.c tries each one. */
enum reach {
    WHOLE_CLUSTER, /* It may show something of any account, so such users are refused. */
    ONE_ACCOUNT,   /* It shows only the account of call_account(), which must be the user's. */
    OWN_ACCOUNTS,  /* It leaves out the accounts that caller_may_see() refuses. */
    NO_ACCOUNT     /* It shows nothing that belongs to an account. */
};

/* Probes of other programs may add parameters, and must not fail for that. */
#define ANY_PARAMETERS NULL
#define PAGED " limit offset"
#define INSTANCES "account cluster status tag zone"
/* "refresh" has no effect. Older versions of natter send it. */
#define SERVICES INSTANCES " index wait refresh" PAGED
/* The second line has no effect. Consul's clients send these to choose a server, or the order. */
#define CONSUL                                                                                     \
    "account cluster zone tag passing index wait "                                                 \
    "dc stale consistent cached near pretty"

struct route {
    enum http_method method; /* HTTP_GET includes HEAD */
    enum api_role role;      /* the caller needs it */
    const char *path;        /* '*' matches one component, which becomes the call's name */
    api_function *answer;
    enum reach reach;
    const char *parameters; /* their names, separated by blanks; others get 400 */
};

static void leave_to_relay(struct api_call *call)
{
    call->reply->status = 202;
    call->reply->is_relayed = true;
}

static const struct route routes[] = {
    {HTTP_GET, ROLE_VIEWER, "/nodes", api_nodes_list, WHOLE_CLUSTER, "cluster zone" PAGED},
    {HTTP_GET, ROLE_VIEWER, "/nodes/*", api_nodes_one, WHOLE_CLUSTER, ""},
    {HTTP_GET, ROLE_VIEWER, "/nodes/*/config", api_nodes_config, WHOLE_CLUSTER, ""},
    {HTTP_POST, ROLE_OPERATOR, "/nodes/*/drain", api_nodes_drain, WHOLE_CLUSTER, ""},
    {HTTP_POST, ROLE_OPERATOR, "/nodes/*/undrain", api_nodes_undrain, WHOLE_CLUSTER, ""},
    {HTTP_POST, ROLE_OPERATOR, "/nodes/*/tombstone", api_nodes_tombstone, WHOLE_CLUSTER, ""},
    {HTTP_POST, ROLE_OPERATOR, "/nodes/*/dismiss", api_nodes_dismiss, WHOLE_CLUSTER, ""},
    {HTTP_GET, ROLE_VIEWER, "/clients", api_clients, ONE_ACCOUNT,
     "search sort state account subject node cid" PAGED},
    {HTTP_POST, ROLE_OPERATOR, "/clients/kick", api_kick, WHOLE_CLUSTER, "account user"},
    {HTTP_GET, ROLE_VIEWER, "/routes", api_routes, WHOLE_CLUSTER, "node" PAGED},
    {HTTP_GET, ROLE_VIEWER, "/leafnodes", api_leafnodes, WHOLE_CLUSTER, "account node" PAGED},
    {HTTP_GET, ROLE_VIEWER, "/traffic", api_traffic, ONE_ACCOUNT,
     "account cluster node sort recent limit"},
    {HTTP_GET, ROLE_VIEWER, "/queues", api_queues, ONE_ACCOUNT,
     "account cluster subject group" PAGED},
    {HTTP_GET, ROLE_VIEWER, "/history", api_history, WHOLE_CLUSTER, "samples hour node sum"},
    {HTTP_GET, ROLE_VIEWER, "/problems", api_problems, WHOLE_CLUSTER, ""},
    {HTTP_GET, ROLE_VIEWER, "/incidents", api_incidents, ONE_ACCOUNT,
     "since until kind node account cluster search" PAGED},
    {HTTP_GET, ROLE_VIEWER, "/daemons", api_daemons, WHOLE_CLUSTER, ""},
    {HTTP_GET, ROLE_VIEWER, "/lookup", api_lookup, ONE_ACCOUNT, "subject account cluster" PAGED},
    {HTTP_GET, ROLE_VIEWER, "/subjects", api_subjects, ONE_ACCOUNT, "prefix account cluster" PAGED},
    {HTTP_GET, ROLE_VIEWER, "/accounts", api_accounts, OWN_ACCOUNTS,
     "cluster subject search" PAGED},
    {HTTP_GET, ROLE_VIEWER, "/services", api_services_list, ONE_ACCOUNT, SERVICES},
    {HTTP_GET, ROLE_VIEWER, "/services/*", api_services_one, ONE_ACCOUNT, SERVICES},
    {HTTP_GET, ROLE_VIEWER, "/prometheus/services", api_prometheus_services, ONE_ACCOUNT,
     INSTANCES},
    {HTTP_GET, ROLE_VIEWER, "/prometheus/services/*", api_prometheus_services, ONE_ACCOUNT,
     INSTANCES},
    {HTTP_GET, ROLE_VIEWER, "/prometheus/nodes", api_prometheus_nodes, WHOLE_CLUSTER,
     "cluster zone port"},
    {HTTP_GET, ROLE_VIEWER, "/v1/catalog/services", api_consul_services, ONE_ACCOUNT, CONSUL},
    {HTTP_GET, ROLE_VIEWER, "/v1/catalog/service/*", api_consul_catalog, ONE_ACCOUNT, CONSUL},
    {HTTP_GET, ROLE_VIEWER, "/v1/health/service/*", api_consul_health, ONE_ACCOUNT, CONSUL},
    {HTTP_GET, ROLE_VIEWER, "/v1/health/state/any", api_consul_checks, ONE_ACCOUNT, CONSUL},
    {HTTP_GET, ROLE_VIEWER, "/connect", api_connect, NO_ACCOUNT, "zone cluster n"},
    {HTTP_GET, ROLE_VIEWER, "/events", api_events, ONE_ACCOUNT, "account cluster since"},
    {HTTP_GET, ROLE_OPERATOR, "/subscribe", leave_to_relay, WHOLE_CLUSTER, "subject"},
    {HTTP_POST, ROLE_OPERATOR, "/publish", leave_to_relay, WHOLE_CLUSTER, ""},
    {HTTP_POST, ROLE_OPERATOR, "/publish/*", leave_to_relay, WHOLE_CLUSTER, ""},
    {HTTP_POST, ROLE_OPERATOR, "/request/*", leave_to_relay, WHOLE_CLUSTER, "timeout_ms"},
    {HTTP_GET, ROLE_NONE, "/ping", api_ping, NO_ACCOUNT, ANY_PARAMETERS},
    {HTTP_GET, ROLE_VIEWER, "/info", api_info, NO_ACCOUNT, ""},
    {HTTP_GET, ROLE_VIEWER, "/whoami", api_whoami, NO_ACCOUNT, "login"},
    {HTTP_GET, ROLE_NONE, "/logout", api_logout, NO_ACCOUNT, ""},
    {HTTP_GET, ROLE_NONE, "/healthz", api_health, NO_ACCOUNT, ANY_PARAMETERS},
    {HTTP_GET, ROLE_NONE, "/livez", api_health, NO_ACCOUNT, ANY_PARAMETERS},
    {HTTP_GET, ROLE_NONE, "/readyz", api_readiness, NO_ACCOUNT, ANY_PARAMETERS},
    {HTTP_GET, ROLE_NONE, "/startupz", api_startup, NO_ACCOUNT, ANY_PARAMETERS},
    {HTTP_GET, ROLE_VIEWER, "/metrics", api_metrics, WHOLE_CLUSTER, ""},
};

const char *api_route(size_t index, enum http_method *method)
{
    if (index >= sizeof routes / sizeof routes[0])
        return NULL;
    *method = routes[index].method;
    return routes[index].path;
}

/* Removes "/part" from the front of the path. False at the end. */
static bool next_component(struct bytes *path, struct bytes *part)
{
    const char *end;

    if (path->len == 0 || path->data[0] != '/')
        return false;
    *path = bytes_after(*path, 1);
    end = path->len == 0 ? NULL : memchr(path->data, '/', path->len);
    *part = bytes_of(path->data, end == NULL ? path->len : (size_t)(end - path->data));
    *path = bytes_after(*path, part->len);
    return true;
}

static bool matches(const char *pattern, struct bytes path, char name[CALL_NAME_SIZE])
{
    struct bytes rest = bytes_of_str(pattern);
    struct bytes wanted;
    struct bytes part;

    name[0] = '\0';
    while (next_component(&rest, &wanted)) {
        if (!next_component(&path, &part))
            return false;
        if (bytes_equal_str(wanted, "*")) {
            if (part.len == 0 || !http_decode_path(part, name, CALL_NAME_SIZE))
                return false;
        } else if (!bytes_equal(wanted, part)) {
            return false;
        }
    }
    return path.len == 0;
}

/* Finds the route for <path>. NULL if there is none. No path matches two routes. */
static const struct route *find_route(struct bytes path, char name[CALL_NAME_SIZE])
{
    for (size_t i = 0; i < sizeof routes / sizeof routes[0]; i++) {
        if (matches(routes[i].path, path, name))
            return &routes[i];
    }
    return NULL;
}

static bool allows_method(const struct route *route, enum http_method method)
{
    return route->method == method || (route->method == HTTP_GET && method == HTTP_HEAD);
}

/* Unknown paths and wrong methods need the role of a viewer, so that others cannot find out what there is. */
static enum api_role needed_role(const struct route *route, enum http_method method)
{
    return route == NULL || !allows_method(route, method) ? ROLE_VIEWER : route->role;
}

enum api_role api_needed_role(const struct http_request *request)
{
    char name[CALL_NAME_SIZE];

    return needed_role(find_route(request->path, name), request->method);
}

/* Checks that the caller may send this request. If not, writes the answer and returns false. */
static bool check_caller(struct api_call *call, const struct api_caller *caller,
                         enum api_role needed)
{
    if (caller->login == LOGIN_LIMITED)
        call_refuse(call, 429, "TOO_MANY_FAILED_LOGINS");
    else if (caller->login == LOGIN_WRONG)
        call_refuse_login(call, "WRONG_CREDENTIALS");
    else if (needed == ROLE_OPERATOR && !origin_is_own(call->request))
        call_refuse(call, 403, "FOREIGN_ORIGIN");
    else if (caller->role >= needed)
        return true;
    else if (!caller->has_users)
        call_refuse(call, 403, "NO_USERS");
    else if (caller->login == LOGIN_NONE)
        call_refuse_login(call, "LOGIN_REQUIRED");
    else
        call_refuse(call, 403, "NOT_AN_OPERATOR");
    return false;
}

/* A caller without a login may be a web page whose name now points to this daemon (DNS rebinding). A browser has no
 * login for such a name. */
static bool check_host(struct api_call *call, enum api_role needed)
{
    if (needed == ROLE_NONE || call->caller->login == LOGIN_RIGHT ||
        origin_host_is_known(call->request, call->facts->allowed_hosts))
        return true;
    call_explain(call, 403, "UNKNOWN_HOST",
                 "Without a login, this lookup daemon answers only at IP addresses and private "
                 "names. Add the host name of this request to http.allowed_hosts in its "
                 "configuration, or use its IP address.");
    return false;
}

/* Checks the request of a user who is limited to accounts. If it has only one, that becomes the call's default. */
static bool check_reach(struct api_call *call, const struct route *route)
{
    const struct api_caller *caller = call->caller;
    char account[CALL_ACCOUNT_SIZE];

    if (caller->account_count == 0 || route->reach == NO_ACCOUNT || route->reach == OWN_ACCOUNTS)
        return true;
    if (route->reach != ONE_ACCOUNT) {
        call_explain(call, 403, "LIMITED_TO_ACCOUNTS",
                     "This user is limited to accounts, and this request concerns all accounts.");
        return false;
    }
    if (caller->account_count == 1)
        snprintf(call->own_account, sizeof call->own_account, "%s", caller->accounts[0]);
    if (!call_account(call, account))
        return false;
    if (account[0] == '\0') {
        call_explain(call, 400, "MISSING_ARG_ACCOUNT",
                     "This user has several accounts. Name one of them.");
    } else if (!caller_may_see(caller, bytes_of_str(account))) {
        call_explain(call, 403, "FOREIGN_ACCOUNT", "This user may not see this account.");
    }
    return call->reply->status == 200;
}

static void begin_reply(struct api_reply *reply)
{
    *reply =
        (struct api_reply){.status = 200, .content_type = "application/json", .body = reply->body};
}

void api_answer_later(struct registry *registry, const struct api_facts *facts,
                      const struct http_request *request, struct api_later *later,
                      struct api_reply *reply)
{
    struct api_call call = {
        .registry = registry, .facts = facts, .request = request, .reply = reply, .later = later};

    begin_reply(reply);
    memcpy(call.own_account, later->own_account, sizeof call.own_account);
    find_route(request->path, call.name)->answer(&call);
    if (reply->body.has_failed)
        call_refuse(&call, 500, "ANSWER_TOO_LARGE");
}

/* Answers at once if there is nothing to wait for, because no request could be sent. */
static void check_later(struct api_call *call)
{
    struct api_later *later = call->reply->later;

    if (later == NULL || !api_later_is_ready(later))
        return;
    api_answer_later(call->registry, call->facts, call->request, later, call->reply);
    api_later_free(later);
}

void api_answer(struct registry *registry, const struct api_facts *facts,
                const struct api_caller *caller, const struct http_request *request,
                struct api_reply *reply)
{
    bool is_unknown = caller->has_users && caller->login == LOGIN_NONE;
    struct api_call call = {.registry = registry,
                            .facts = facts,
                            .request = request,
                            .reply = reply,
                            .caller = caller,
                            .later_max = is_unknown ? API_LATER_MAX / 2 : API_LATER_MAX};
    const struct route *route = find_route(request->path, call.name);
    enum api_role needed = needed_role(route, request->method);

    begin_reply(reply);
    reply->is_action = needed == ROLE_OPERATOR;
    if (!check_caller(&call, caller, needed) || !check_host(&call, needed)) {
        /* answered */
    } else if (bytes_start_with(request->path, bytes_of_str("/v1/")) &&
               (route == NULL || !allows_method(route, request->method))) {
        api_consul_other(&call);
    } else if (route == NULL) {
        call_refuse(&call, 404, "NOT_FOUND");
    } else if (!allows_method(route, request->method)) {
        call_refuse(&call, 405, "METHOD_NOT_ALLOWED");
        reply->allow = route->method == HTTP_GET ? "GET, HEAD" : "POST";
    } else if (check_reach(&call, route) && call_check_names(&call, route->parameters)) {
        route->answer(&call);
        check_later(&call);
    }
    if (reply->body.has_failed)
        call_refuse(&call, 500, "ANSWER_TOO_LARGE");
}
