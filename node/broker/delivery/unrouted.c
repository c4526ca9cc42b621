#include "node/broker/delivery/unrouted.h"

#include "lib/base/text.h"
#include "lib/nats/headers.h"
#include "lib/nats/subject.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/service_import.h"
#include "node/broker/delivery/storable.h"
#include "node/broker/delivery/subject_mapping.h"
#include "node/broker/delivery/tracing.h"

#define OWN_HEADERS UNROUTED_HEADER_PREFIX, "Nats-Trace-"

struct unrouted_copy {
    struct bytes subject;
    const char *reason;
    size_t payload_max;         /* a larger copy has only its own headers */
    const char *const *dropped; /* headers of the original */
};

/* Writes the payload of the copy into a new block, and returns that. NULL when out of memory. */
static struct block *write_payload(struct shard *shard, const struct event *e,
                                   const struct unrouted_copy *how, bool is_whole,
                                   struct event *copy)
{
    char size[BYTES_U64_MAX];
    struct buffer escaped = {.max = SIZE_MAX / 2};
    struct bytes subject = headers_escape(e->subject, 0x80, &escaped);
    struct headers_field added[] = {{UNROUTED_HEADER_PREFIX "Subject", subject},
                                    {UNROUTED_HEADER_PREFIX "Reason", bytes_of_str(how->reason)},
                                    {is_whole ? NULL : UNROUTED_HEADER_PREFIX "Size",
                                     bytes_of(size, bytes_put_u64(size, e->payload.len))},
                                    {0}};
    struct headers_change change = {added, how->dropped};
    struct bytes headers = bytes_of(e->payload.data, is_whole ? e->header_len : 0);
    struct bytes body = bytes_after(e->payload, is_whole ? e->header_len : e->payload.len);
    struct block *block =
        escaped.has_failed
            ? NULL
            : block_take(&shard->blocks, headers_rewrite_room(headers, &change) + body.len);

    if (block != NULL) {
        copy->header_len = (uint32_t)(headers_rewrite(headers, &change, block->data) - block->data);
        text_append(block->data + copy->header_len, body);
        copy->payload = bytes_of(block->data, copy->header_len + body.len);
    }
    buffer_fini(&escaped);
    return block;
}

static void publish_copy(struct shard *shard, const struct source *from, const struct event *e,
                         const struct unrouted_copy *how)
{
    struct event copy = {.kind = EVENT_PUBLISH, .subject = how->subject, .has_headers = true};
    size_t max = how->payload_max;
    struct block *block;

    delivery_flush(shard);
    block = write_payload(shard, e, how, true, &copy);
    if (block != NULL && copy.payload.len > max) {
        block_unref(block);
        block = write_payload(shard, e, how, false, &copy);
    }
    if (block == NULL)
        return;
    if (copy.payload.len <= max)
        delivery_publish_at_once(shard, from, &copy, block);
    block_unref(block);
}

bool unrouted_publish(struct client *c, const struct event *e)
{
    const struct mappings *unrouted = atomic_load(&c->account->unrouted);
    struct shard *shard = c->peer.shard;
    char out[TRANSFORM_RESULT_MAX];
    struct mapped mapped;

    if (unrouted == NULL || subject_has_gateway(e->subject))
        return true;
    /* The copy of a late reply to an end user would not be private. */
    if (permissions_is_private_inbox(e->subject) ||
        bytes_start_with(e->subject, bytes_of_str(SERVICE_REPLY_PREFIX)))
        return true;
    /* A service import stops a message that is only a trace, although the service may well have subscribers. */
    if (tracing_is_only(shard) && service_import_matches(c->account, e->subject))
        return true;
    mapped = subject_mapping_apply_once(shard, unrouted, e, out);
    if (mapped.outcome == MAPPING_CHANGED && shard->trace != NULL)
        message_trace_note_unrouted(shard->trace, mapped.subject);
    if (mapped.outcome == MAPPING_CHANGED && !tracing_is_only(shard)) {
        struct source from = {.peer = &c->peer,
                              .account = c->account,
                              .kind = SOURCE_CLIENT,
                              .flags = storable_answer_flags(mapped.subject)};

        publish_copy(shard, &from, e,
                     &(struct unrouted_copy){
                         .subject = mapped.subject,
                         .reason = service_import_matches(c->account, e->subject) ? "no_service"
                                                                                  : "no_subscriber",
                         .payload_max = c->peer.limits.payload_max,
                         .dropped = (const char *const[]){OWN_HEADERS, NULL}});
    }
    return !step_is_over(shard, STEP_VISITS_PER_OPERATION);
}

void unrouted_publish_dead_letter(struct shard *shard, const struct lost *lost,
                                  const struct event *message, struct bytes subject)
{
    static const char mark[] = "\n" UNROUTED_HEADER_PREFIX "Reason:";
    /* "Mqtt-Message-" is a prefix of MESSAGE_EXPIRY_HEADER. With the whole name, the list would be too long for
     * headers_find(). */
    static const char *const dropped[] = {OWN_HEADERS, JOB_TTL_HEADER, "Mqtt-Message-",
                                          ROLLUP_HEADER, NULL};
    struct unrouted_copy how = {subject, loss_name(lost->reason),
                                account_payload_max(lost->account, shard->options->max_payload),
                                dropped};

    if (memmem(message->payload.data, message->header_len, mark, sizeof mark - 1) == NULL)
        publish_copy(shard, &(struct source){.account = lost->account, .kind = SOURCE_RESPONSE},
                     message, &how);
}
