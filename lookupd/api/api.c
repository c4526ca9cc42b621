#include "lookupd/api/api.h"

#include "lib/net/http/origin.h"
#include "lookupd/api/call.h"
#include "lookupd/api/endpoints.h"

struct route {
    enum http_method method; /* HTTP_GET includes HEAD */
    enum api_role role;      /* the caller needs it */
    const char *path;        /* '*' matches one component, which becomes the call's name */
    api_function *answer;
};

static const struct route routes[] = {
    {HTTP_GET, ROLE_VIEWER, "/nodes", api_nodes_list},
    {HTTP_GET, ROLE_VIEWER, "/nodes/*", api_nodes_one},
    {HTTP_GET, ROLE_VIEWER, "/nodes/*/config", api_nodes_config},
    {HTTP_POST, ROLE_OPERATOR, "/nodes/*/drain", api_nodes_drain},
    {HTTP_POST, ROLE_OPERATOR, "/nodes/*/undrain", api_nodes_undrain},
    {HTTP_POST, ROLE_OPERATOR, "/nodes/*/tombstone", api_nodes_tombstone},
    {HTTP_POST, ROLE_OPERATOR, "/nodes/*/dismiss", api_nodes_dismiss},
    {HTTP_GET, ROLE_VIEWER, "/clients", api_clients},
    {HTTP_GET, ROLE_VIEWER, "/routes", api_routes},
    {HTTP_GET, ROLE_VIEWER, "/leafnodes", api_leafnodes},
    {HTTP_GET, ROLE_VIEWER, "/traffic", api_traffic},
    {HTTP_GET, ROLE_VIEWER, "/history", api_history},
    {HTTP_GET, ROLE_VIEWER, "/problems", api_problems},
    {HTTP_GET, ROLE_VIEWER, "/incidents", api_incidents},
    {HTTP_GET, ROLE_VIEWER, "/daemons", api_daemons},
    {HTTP_GET, ROLE_VIEWER, "/lookup", api_lookup},
    {HTTP_GET, ROLE_VIEWER, "/subjects", api_subjects},
    {HTTP_GET, ROLE_VIEWER, "/accounts", api_accounts},
    {HTTP_GET, ROLE_VIEWER, "/services", api_services_list},
    {HTTP_GET, ROLE_VIEWER, "/services/*", api_services_one},
    {HTTP_GET, ROLE_VIEWER, "/connect", api_connect},
    {HTTP_GET, ROLE_VIEWER, "/events", api_events},
    {HTTP_POST, ROLE_OPERATOR, "/publish", api_publish},
    {HTTP_POST, ROLE_OPERATOR, "/listen", api_listen},
    {HTTP_POST, ROLE_OPERATOR, "/request", api_request},
    {HTTP_GET, ROLE_NONE, "/ping", api_ping},
    {HTTP_GET, ROLE_VIEWER, "/info", api_info},
    {HTTP_GET, ROLE_VIEWER, "/whoami", api_whoami},
    {HTTP_GET, ROLE_NONE, "/logout", api_logout},
    {HTTP_GET, ROLE_NONE, "/healthz", api_health},
    {HTTP_GET, ROLE_NONE, "/livez", api_health},
    {HTTP_GET, ROLE_NONE, "/readyz", api_readiness},
    {HTTP_GET, ROLE_NONE, "/startupz", api_startup},
    {HTTP_GET, ROLE_VIEWER, "/metrics", api_metrics},
};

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
    if (!check_caller(&call, caller, needed)) {
        /* answered */
    } else if (route == NULL) {
        call_refuse(&call, 404, "NOT_FOUND");
    } else if (!allows_method(route, request->method)) {
        call_refuse(&call, 405, "METHOD_NOT_ALLOWED");
        reply->allow = route->method == HTTP_GET ? "GET, HEAD" : "POST";
    } else {
        route->answer(&call);
        check_later(&call);
    }
    if (reply->body.has_failed)
        call_refuse(&call, 500, "ANSWER_TOO_LARGE");
}
