/* fuzz_webhook: any secrets and any message of `natter forward`, and any responses of its endpoint.
 *
 * The input has steps that end with '~': the secrets, the subject, lines of headers, the payload, and then HTTP
 * responses (responses.h). The body must be a JSON object, and only a status of 2xx may count as a delivery. */
#include "cli/base/report.h"
#include "cli/commands/forward/webhook.h"
#include "lib/json/read.h"
#include "tests/fuzz/responses.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void ignore_error(const char *)
{
}

/* Every other response is a reply to a request, whose body counts. */
static void post(const struct webhook_endpoint *endpoint, const struct webhook *webhook,
                 struct bytes script)
{
    responses_open(script);
    for (bool is_request = true; responses.len > 0; is_request = !is_request) {
        struct transfer t = {.body.max = is_request ? 100 : 0};
        struct webhook_result result;

        webhook_post(endpoint, webhook, &t);
        while (t.curl != nullptr)
            loop_run(LOOP_NEVER);
        result = webhook_read_result(&t, is_request);
        assert((result.outcome == WEBHOOK_DELIVERED) == (result.error[0] == '\0'));
        assert(result.outcome != WEBHOOK_DELIVERED ||
               (result.http_status / 100 == 2 && !t.body.has_failed));
        assert(t.retry_after_ms >= 0 && t.retry_after_ms <= ARGS_DURATION_MS_MAX);
        transfer_fini(&t);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct webhook_endpoint endpoint = {.url = RESPONSES_URL, .timeout_ms = 60000};
    struct bytes rest = bytes_of((const char *)data, size);
    struct buffer block = {.max = SIZE_MAX};
    struct nats_message message = {};
    char *secrets;

    if (size > RESPONSES_BYTES_MAX)
        return 0;
    report_errors_to(ignore_error);
    secrets = bytes_dup(bytes_take_until(&rest, '~'));
    message.subject = bytes_take_until(&rest, '~');
    BUFFER_FORMAT(&block, "NATS/1.0\r\n%\r\n\r\n", bytes_take_until(&rest, '~'));
    message.headers = buffer_bytes(&block);
    message.payload = bytes_take_until(&rest, '~');
    if (webhook_endpoint_init(&endpoint, secrets)) {
        struct webhook webhook;
        json_auto_t *body = nullptr;
        struct bytes text;

        webhook_init_message(&webhook, &message, bytes_of_str(size % 2 == 0 ? "id" : ""));
        text = buffer_bytes(&webhook.text);
        body = json_read(bytes_of(text.data, webhook.body_len));
        assert(json_is_object(body));
        for (text = bytes_after(text, webhook.body_len); text.len > 0;) { /* its HTTP headers */
            struct bytes line = bytes_take_until(&text, '\0');

            for (size_t i = 0; i < line.len; i++)
                assert(line.data[i] >= ' ' && line.data[i] <= '~');
        }
        post(&endpoint, &webhook, rest);
        webhook_fini(&webhook);
    }
    webhook_endpoint_fini(&endpoint);
    buffer_fini(&block);
    free(secrets);
    return 0;
}
