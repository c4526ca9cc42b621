/* /events: a stream of changes, and the format of its events. */
#include "lib/base/text.h"
#include "lib/json/put.h"
#include "lookupd/console/api/endpoints.h"
#include "lookupd/http/call.h"

#include <inttypes.h>
#include <stdio.h>

#define ID_SIZE 64

/* Reads the ID of the last event seen: from the header of a client that reconnects, or from
 * "since". *id is empty if there is none. */
static bool read_last_event_id(struct api_call *call, char id[ID_SIZE])
{
    struct bytes header;

    if (!call_text(call, "since", id, ID_SIZE))
        return false;
    if (http_request_header(call->request, "Last-Event-ID", &header) &&
        !text_copy(header, id, ID_SIZE))
        snprintf(id, ID_SIZE, "too long"); /* not one of our IDs: start with a reset */
    return true;
}

void api_events(struct api_call *call)
{
    const struct event_log *events = &call->registry->events;
    struct api_reply *reply = call->reply;
    struct subjects_scope scope;
    char id[ID_SIZE];

    if (!read_last_event_id(call, id) || !call_scope(call, &scope))
        return;
    snprintf(reply->wish.cluster, sizeof reply->wish.cluster, "%.*s", BYTES_ARG(scope.cluster));
    snprintf(reply->wish.account, sizeof reply->wish.account, "%.*s", BYTES_ARG(scope.account));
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
    buffer_printf(out, "id: %s-%" PRIu64 "\nevent: %s\ndata: %s\n\n", registry->events.run,
                  record->number, record->type, record->data);
}

void api_write_place(const struct registry *registry, uint64_t number, struct buffer *out)
{
    buffer_printf(out, "id: %s-%" PRIu64 "\n\n", registry->events.run, number);
}

void api_write_reset(const struct registry *registry, struct buffer *out)
{
    buffer_printf(out, "id: %s-%" PRIu64 "\nevent: reset\ndata: {", registry->events.run,
                  registry->events.last);
    json_put_time(out, "at", registry->wall_ns);
    buffer_put_str(out,
                   ",\"cluster\":\"\",\"reason\":\"some events are no longer known here\"}\n\n");
}
