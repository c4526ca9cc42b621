#include "node/broker/delivery/unrouted.h"

#include "lib/nats/headers.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/service_import.h"
#include "node/broker/delivery/storable.h"
#include "node/broker/delivery/subject_mapping.h"
#include "node/broker/delivery/tracing.h"

#define HEADER_PREFIX "Nats-Unrouted-"

/* Writes the payload of the copy into the writer's block, without committing it. False when out of memory. */
static bool write_payload(struct client *c, const struct event *e, bool is_whole,
                          struct event *copy)
{
    static const char *const dropped[] = {HEADER_PREFIX, "Nats-Trace-", NULL};
    const char *reason =
        service_import_matches(c->account, e->subject) ? "no_service" : "no_subscriber";
    char size[BYTES_U64_MAX];
    struct headers_field added[] = {{HEADER_PREFIX "Subject", e->subject},
                                    {HEADER_PREFIX "Reason", bytes_of_str(reason)},
                                    {is_whole ? NULL : HEADER_PREFIX "Size",
                                     bytes_of(size, bytes_put_u64(size, e->payload.len))},
                                    {0}};
    struct headers_change change = {added, dropped};
    struct bytes headers = bytes_of(e->payload.data, is_whole ? e->header_len : 0);
    struct bytes body = bytes_after(e->payload, is_whole ? e->header_len : e->payload.len);
    char *text =
        writer_reserve(&c->peer.shard->writer, headers_rewrite_room(headers, &change) + body.len);

    if (text == NULL)
        return false;
    copy->header_len = (uint32_t)(headers_rewrite(headers, &change, text) - text);
    if (body.len > 0)
        memcpy(text + copy->header_len, body.data, body.len);
    copy->payload = bytes_of(text, copy->header_len + body.len);
    return true;
}

static void publish_copy(struct client *c, const struct event *e, struct bytes subject)
{
    struct shard *shard = c->peer.shard;
    struct source from = {.peer = &c->peer,
                          .account = c->account,
                          .kind = SOURCE_CLIENT,
                          .left_accounts = storable_mark_for(subject)};
    struct event copy = {.kind = EVENT_PUBLISH, .subject = subject, .has_headers = true};
    size_t max = c->peer.limits.payload_max;
    struct block *held;

    delivery_flush(shard);
    if (!write_payload(c, e, true, &copy) ||
        (copy.payload.len > max && !write_payload(c, e, false, &copy)) || copy.payload.len > max)
        return;
    held = shard->writer.block;
    block_ref(held);
    writer_commit(&shard->writer, copy.payload.len);
    delivery_publish_at_once(shard, &from, &copy, held);
    block_unref(held);
}

bool unrouted_publish(struct client *c, const struct event *e)
{
    const struct mappings *unrouted = atomic_load(&c->account->unrouted);
    struct shard *shard = c->peer.shard;
    char out[TRANSFORM_RESULT_MAX];
    struct mapped mapped;

    if (unrouted == NULL)
        return true;
    /* A service import refuses a denied reply subject. It may also stop a trace, although the service is there. */
    if ((tracing_is_only(shard) || !service_import_may_respond(c, e->reply)) &&
        service_import_matches(c->account, e->subject))
        return true;
    mapped = subject_mapping_apply_once(shard, unrouted, e->subject, out);
    if (mapped.outcome == MAPPING_CHANGED && shard->trace != NULL)
        message_trace_note_unrouted(shard->trace, mapped.subject);
    if (mapped.outcome == MAPPING_CHANGED && !tracing_is_only(shard))
        publish_copy(c, e, mapped.subject);
    return !step_is_over(shard, STEP_VISITS_AN_OPERATION);
}
