#include "lookupd/http/api.h"

#include "lib/net/http/origin.h"
#include "lookupd/http/call.h"

#include <stdio.h>

/* A pattern has at most one '*', which stands for a whole part of the path. */
static bool matches(const char *pattern, struct bytes path, char name[CALL_NAME_SIZE])
{
    size_t star = strcspn(pattern, "*");
    struct bytes rest;
    struct bytes part;

    name[0] = '\0';
    if (pattern[star] == '\0')
        return bytes_equal_str(path, pattern);
    if (!bytes_start_with(path, bytes_of(pattern, star)))
        return false;
    rest = bytes_after(path, star);
    part = bytes_take_until(&rest, '/');
    return part.len > 0 &&
           bytes_equal_str(bytes_after(path, star + part.len), pattern + star + 1) &&
           http_decode_path(part, name, CALL_NAME_SIZE);
}

/* Finds the route for <path>. NULL if there is none. No path matches two routes. */
static const struct api_route *find_route(const struct api_module *const *modules,
                                          struct bytes path, char name[CALL_NAME_SIZE])
{
    for (; *modules != NULL; modules++) {
        for (const struct api_route *route = (*modules)->routes; route->path != NULL; route++) {
            if (matches(route->path, path, name))
                return route;
        }
    }
    return NULL;
}

static bool allows_method(const struct api_route *route, enum http_method method)
{
    return route->method == method || (route->method == HTTP_GET && method == HTTP_HEAD);
}

/* Unknown paths and wrong methods need the role of a viewer, so that others cannot find out what there is. */
static enum api_role needed_role(const struct api_route *route, enum http_method method)
{
    return route == NULL || !allows_method(route, method) ? ROLE_VIEWER : route->role;
}

enum api_role api_needed_role(const struct api_module *const *modules,
                              const struct http_request *request)
{
    char name[CALL_NAME_SIZE];

    return needed_role(find_route(modules, request->path, name), request->method);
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
                 "This lookup daemon accepts unauthenticated requests only at IP addresses and "
                 "private names. Add the host name of this request to http.allowed_hosts in its "
                 "configuration, or use its IP address.");
    return false;
}

/* Checks the request of a user who is limited to accounts. If it has only one, that becomes the call's default. */
static bool check_reach(struct api_call *call, const struct api_route *route)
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
    find_route(facts->modules, request->path, call.name)->answer(&call);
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

/* <route> is NULL, or has another method. */
static void refuse_unknown(struct api_call *call, const struct api_route *route)
{
    for (const struct api_module *const *m = call->facts->modules; *m != NULL; m++) {
        if ((*m)->prefix != NULL &&
            bytes_start_with(call->request->path, bytes_of_str((*m)->prefix))) {
            (*m)->answer_unknown(call);
            return;
        }
    }
    if (route == NULL) {
        call_refuse(call, 404, "NOT_FOUND");
    } else {
        call_refuse(call, 405, "METHOD_NOT_ALLOWED");
        call->reply->allow = route->method == HTTP_GET ? "GET, HEAD" : "POST";
    }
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
    const struct api_route *route = find_route(facts->modules, request->path, call.name);
    enum api_role needed = needed_role(route, request->method);

    begin_reply(reply);
    reply->is_action = needed == ROLE_OPERATOR;
    if (!check_caller(&call, caller, needed) || !check_host(&call, needed)) {
        /* answered */
    } else if (route == NULL || !allows_method(route, request->method)) {
        refuse_unknown(&call, route);
    } else if (check_reach(&call, route) && call_check_names(&call, route->parameters)) {
        route->answer(&call);
        check_later(&call);
    }
    if (reply->body.has_failed)
        call_refuse(&call, 500, "ANSWER_TOO_LARGE");
}
