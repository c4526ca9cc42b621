#include "lookupd/discovery/api/query.h"

#include "lib/base/clock.h"
#include "lib/base/conf.h"
#include "lib/base/text.h"
#include "lib/json/put.h"

#include <stdio.h>
#include <stdlib.h>

/* --- filters ---------------------------------------------------------------------------------- */

/* An instance must have all of them, as in Consul. False after an error answer. */
static bool read_tags(struct api_call *call, struct query *query)
{
    size_t len = 0;

    for (struct bytes rest = call->request->query; rest.len > 0;) {
        const struct http_request one = {.query = bytes_take_until(&rest, '&')};

        if (len + 2 > sizeof query->tags ||
            http_request_parameter(&one, "tag", query->tags + len, sizeof query->tags - len - 1) ==
                HTTP_PARAMETER_BAD) {
            call_refuse(call, 400, "INVALID_ARG_TAG");
            return false;
        }
        if (query->tags[len] != '\0') {
            len += strlen(query->tags + len);
            query->tags[len++] = MICRO_TAG_SEPARATOR;
        }
    }
    query->tags[len] = '\0';
    return true;
}

bool query_read(struct api_call *call, struct query *query)
{
    struct subjects_scope scope;
    char status[16];

    if (!call_scope(call, &scope) || !call_text(call, "status", status, sizeof status) ||
        !read_tags(call, query) || !call_text(call, "zone", query->zone, sizeof query->zone))
        return false;
    query->shows_details = call->caller->role >= ROLE_VIEWER;
    query->directory = directory_of(call->registry);
    query->selects =
        (struct directory_query){.account = scope.account,
                                 .cluster = scope.cluster,
                                 .name = bytes_of_str(call->name),
                                 .tags = bytes_of_str(query->tags),
                                 .is_remote = call->facts->is_caller_remote,
                                 .zone = bytes_of_str(query->zone),
                                 .near = bytes_of_str(text_or_empty(call->facts->caller_zone))};
    if (status[0] == '\0' ||
        directory_read_statuses(bytes_of_str(status), &query->selects.statuses))
        return true;
    call_explain(call, 400, "INVALID_ARG_STATUS",
                 "Expected passing, new, ok, silent, failing or moving.");
    return false;
}

bool query_is_known(struct api_call *call, const struct query *query)
{
    /* A client behind a TCP load balancer then tries another daemon, and stays with one that hears all nodes. */
    call->reply->is_last =
        query != NULL && (query->directory->is_partial || query->directory->is_in_doubt);
    if (query == NULL ? instances_can_judge(call->registry)
                      : directory_can_answer(query->directory, &query->selects))
        return true;
    call_explain(call, 503, "NOT_KNOWN_YET",
                 "This lookup daemon has just started, or is missing nodes. Keep using the "
                 "previous response.");
    snprintf(call->reply->fields, sizeof call->reply->fields, API_RETRY_AFTER);
    return false;
}

/* --- blocking --------------------------------------------------------------------------------- */

struct api_watch {
    struct directory_query selects;
    uint64_t index;
    uint64_t version;
    char texts[];
};

static struct api_watch *new_watch(const struct query *query, uint64_t index)
{
    struct directory_query s = query->selects;
    struct api_watch *watch = malloc(sizeof *watch + s.account.len + s.cluster.len + s.name.len +
                                     s.tags.len + s.zone.len);
    char *room;

    if (watch == NULL)
        return NULL;
    room = watch->texts;
    s.account = instance_copy_text(&room, s.account);
    s.cluster = instance_copy_text(&room, s.cluster);
    s.name = instance_copy_text(&room, s.name);
    s.tags = instance_copy_text(&room, s.tags);
    s.zone = instance_copy_text(&room, s.zone);
    s.near = bytes_of_str(""); /* the order is no part of the index */
    watch->selects = s;
    watch->index = index;
    watch->version = directory_version(query->directory, &s);
    return watch;
}

bool api_watch_has_changed(struct api_watch *watch, const struct registry *registry)
{
    const struct directory *directory = directory_of(registry);
    uint64_t version = directory_version(directory, &watch->selects);

    if (version == watch->version)
        return false;
    watch->version = version;
    return !directory_can_answer(directory, &watch->selects) ||
           directory_index(directory, &watch->selects) != watch->index;
}

static bool read_wait(struct api_call *call, double *seconds)
{
    int64_t ns = QUERY_WAIT_USUAL_SECONDS * (int64_t)CLOCK_NS_PER_SEC;
    char text[32];

    if (!call_text(call, "wait", text, sizeof text))
        return false;
    if (text[0] != '\0' && (!conf_parse_duration(bytes_of_str(text), &ns) || ns < 0)) {
        call_explain(call, 400, "INVALID_ARG_WAIT", "Expected a duration such as 30s.");
        return false;
    }
    *seconds = (double)ns / 1e9;
    if (*seconds > QUERY_WAIT_MAX_SECONDS)
        *seconds = QUERY_WAIT_MAX_SECONDS;
    return true;
}

bool query_is_due(struct api_call *call, struct query *query)
{
    struct api_reply *reply = call->reply;
    uint64_t known;
    uint64_t index;

    if (!call_number(call, "index", (struct number_range){.max = UINT64_MAX}, &known) ||
        !read_wait(call, &reply->wait_seconds) || !query_is_known(call, query))
        return false;
    index = directory_index(query->directory, &query->selects);
    if (index == known && reply->wait_seconds > 0 && !call->facts->has_blocked) {
        reply->watch = new_watch(query, index);
        reply->body.has_failed = reply->watch == NULL;
        return false;
    }
    snprintf(query->index, sizeof query->index, "%llu", (unsigned long long)index);
    return true;
}

/* --- parts of an instance --------------------------------------------------------------------- */

void query_put_tags(struct buffer *out, const char *name, const struct instance *instance)
{
    json_put_open(out, name, '[');
    for (struct bytes rest = instance->profile.tags; rest.len > 0;)
        json_put_text(out, NULL, bytes_take_until(&rest, MICRO_TAG_SEPARATOR));
    json_put_close(out, ']');
}

void query_put_metadata(struct buffer *out, const char *name, const struct instance *instance)
{
    json_put_open(out, name, '{');
    json_put_raw(out, NULL, instance->profile.metadata);
    json_put_close(out, '}');
}
