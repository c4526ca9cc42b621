/* fuzz_nats_client: anything that a server sends to the client of lib/nats.
 *
 * The first byte chooses the length of the pieces in which the rest arrives. The client answers each message with its
 * own content, and reconnects after invalid input. All its output must be valid protocol, and the headers of each
 * message must become valid JSON. */
#include "lib/base/minmax.h"
#include "lib/json/read.h"
#include "lib/nats/header_list.h"
#include "lib/nats/nats_client.h"
#include "lib/nats/parser.h"

#include <assert.h>

constexpr uint32_t INPUT_MAX = 65536;
constexpr uint64_t PING_INTERVAL_NS = 40;

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void answer(void *client, const struct nats_message *message)
{
    HEADER_LIST_AUTO headers = header_list_read(message->headers);
    struct buffer text = {.max = SIZE_MAX};
    json_auto_t *document = nullptr;

    buffer_put_str(&text, "{");
    header_list_put_json(&text, &headers);
    buffer_put_str(&text, "}");
    document = json_read(buffer_bytes(&text));
    assert(json_is_object(document));
    buffer_fini(&text);
    nats_client_publish(client, message);
}

static void check_output(struct buffer *out)
{
    const struct parser_limits limits = {
        .control_line_max = 2 * INPUT_MAX, .payload_max = INPUT_MAX, .headers_allowed = true};
    struct event event;

    for (struct bytes text = buffer_bytes(out); text.len > 0;) {
        enum status st = parser_next(&limits, &text, &event);

        assert(st == STATUS_OK);
    }
    buffer_fini(out);
}

/* Returns false if the connection has to end. */
static bool take_input(struct nats_client *client, struct bytes *in, uint64_t now_ns)
{
    struct nats_event event;

    for (enum nats_event_kind kind;
         (kind = nats_client_input(client, in, now_ns, &event)) != NATS_EVENT_NONE;) {
        if (kind == NATS_EVENT_INVALID)
            return false;
        if (kind == NATS_EVENT_GREETING)
            nats_client_log_in(client, &(struct nats_login){.name = "a \"name\"\r\n"});
        if (kind == NATS_EVENT_MESSAGE)
            event.handle(event.arg, &event.message);
    }
    return client->phase != NATS_CLIENT_IS_READY || nats_client_tick(client, now_ns + in->len);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const char *end = (const char *)data + size;
    struct nats_client client;
    struct nats_subscription wanted = {"a.>", .handle = answer, .arg = &client};
    struct bytes waiting;

    if (size < 2 || size > INPUT_MAX)
        return 0;
    nats_client_init(&client, PING_INTERVAL_NS);
    for (wanted.count_max = 0; wanted.count_max < 3; wanted.count_max++) {
        wanted.is_transient = wanted.count_max == 1;
        nats_client_subscribe(&client, &wanted);
    }
    waiting = bytes_of((const char *)data + 1, 0);
    for (uint64_t now_ns = 0; waiting.data + waiting.len < end; now_ns++) {
        waiting.len = min_of(waiting.len + 8 * (size_t)data[0] + 1, (size_t)(end - waiting.data));
        if (!take_input(&client, &waiting, now_ns)) {
            nats_client_reset(&client);
            waiting = bytes_after(waiting, waiting.len);
        }
        assert(client.pong_count <= client.ping_count);
        check_output(&client.out);
    }
    nats_client_fini(&client);
    return 0;
}
