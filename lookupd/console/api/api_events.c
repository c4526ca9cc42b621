/* /events: a stream of changes, and the format of its events. */
#include "lib/json/put.h"
#include "lookupd/console/api/endpoints.h"
#include "lookupd/http/call.h"

#include <stdio.h>

#define ID_SIZE 64

/* Reads the ID of the last event seen: from the header of a client that reconnects, or from
 * "since". *id is empty if there is none. */
static bool read_last_event_id(struct api_call *call, char id[ID_SIZE])
{
    struct bytes header;

    if (!call_text(call, "since", id, ID_SIZE))
        return false;
    if (!http_request_header(call->request, "Last-Event-ID", &header))
        return true;
    id[0] = '\0';
    if (header.len >= ID_SIZE)
        header = bytes_of_str("too long"); /* not one of our IDs: start with a reset */
    memcpy(id, header.data, header.len);
    id[header.len] = '\0';
    return true;
}

static bool read_filter(struct api_call *call, struct event_filter *wish)
{
    struct subjects_scope scope;

    if (!call_scope(call, &scope))
        return false;
    snprintf(wish->cluster, sizeof wish->cluster, "%.*s", BYTES_ARG(scope.cluster));
    snprintf(wish->account, sizeof wish->account, "%.*s", BYTES_ARG(scope.account));
    return true;
}

void api_events(struct api_call *call)
{
    const struct event_log *events = &call->registry->events;
    struct api_reply *reply = call->reply;
    char id[ID_SIZE];

    if (!read_last_event_id(call, id) || !read_filter(call, &reply->wish))
        return;
    reply->content_type = "text/event-stream";
    reply->is_events = call->request->method == HTTP_GET;
    reply->next = events->last + 1;
    if (id[0] != '\0')
        reply->begins_with_reset = !event_log_resume(events, bytes_of_str(id), &reply->next);
}

bool api_wants_event(const struct event_filter *wish, const struct event_record *record)
{
    return call_wants(wish->cluster, record->cluster) &&
           (record->account[0] == '\0' || strcmp(wish->account, "*") == 0 ||
            strcmp(wish->account, record->account) == 0);
}

void api_write_event(const struct registry *registry, const struct event_record *record,
                     struct buffer *out)
{
    buffer_printf(out, "id: %s-", registry->events.run);
    buffer_put_u64(out, record->number);
    buffer_printf(out, "\nevent: %s\ndata: ", record->type);
    buffer_put_str(out, record->data);
    buffer_put_str(out, "\n\n");
}

void api_write_place(const struct registry *registry, uint64_t number, struct buffer *out)
{
    buffer_printf(out, "id: %s-", registry->events.run);
    buffer_put_u64(out, number);
    buffer_put_str(out, "\n\n");
}

void api_write_reset(const struct registry *registry, struct buffer *out)
{
    buffer_printf(out, "id: %s-", registry->events.run);
    buffer_put_u64(out, registry->events.last);
    buffer_put_str(out, "\nevent: reset\ndata: ");
    json_put_open(out, NULL, '{');
    json_put_time(out, "at", registry->wall_ns);
    buffer_put_str(out,
                   ",\"cluster\":\"\",\"reason\":\"some events are no longer known here\"}\n\n");
}
