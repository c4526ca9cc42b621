/* fuzz_webhook: any secrets and any message of `natter forward`, and any responses of its endpoint.
 *
 * The input has steps that end with '~': the secrets, the subject, a header as KEY:VALUE, the payload, and then HTTP
 * responses (responses.h). The body must be a JSON object, and only a status of 2xx may count as a delivery. */
#include "cli/base/report.h"
#include "cli/commands/forward/webhook.h"
#include "lib/json/read.h"
#include "tests/fuzz/responses.h"

#include <stdlib.h>

int LLVMFuzzerInitialize(int *argc, char ***argv);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void ignore_error(const char *)
{
}

static char *take_string(struct bytes *rest, char end)
{
    struct bytes text = bytes_take_until(rest, end);
    char *copy = strndup(text.data, text.len);

    assert(copy != nullptr);
    return copy;
}

/* Returns nullptr if libnats refuses the subject. */
static natsMsg *take_message(struct bytes *rest)
{
    char *subject = take_string(rest, '~');
    char *key = take_string(rest, ':');
    char *value = take_string(rest, '~');
    struct bytes payload = bytes_take_until(rest, '~');
    natsMsg *msg = nullptr;

    if (natsMsg_Create(&msg, subject, nullptr, payload.data, (int)payload.len) == NATS_OK)
        natsMsgHeader_Set(msg, key, value);
    free(subject);
    free(key);
    free(value);
    return msg;
}

/* Every other response is a reply to a request, whose body counts. */
static void post(const struct webhook_endpoint *endpoint, const struct webhook *webhook,
                 struct bytes script)
{
    CURL *curl = responses_open(script);

    for (bool is_request = true; responses.len > 0; is_request = !is_request) {
        struct buffer reply = {.max = 100};
        struct webhook_result result =
            webhook_post(endpoint, curl, webhook, is_request ? &reply : nullptr);

        assert((result.outcome == WEBHOOK_DELIVERED) == (result.error[0] == '\0'));
        assert(result.outcome != WEBHOOK_DELIVERED ||
               (result.http_status / 100 == 2 && !reply.has_failed));
        assert(result.retry_after_ms >= 0 && result.retry_after_ms <= ARGS_DURATION_MS_MAX);
        buffer_fini(&reply);
    }
    curl_easy_cleanup(curl);
}

int LLVMFuzzerInitialize(int *, char ***)
{
    natsStatus status = nats_Open(-1); /* its thread frees the messages */

    assert(status == NATS_OK);
    report_errors_to(ignore_error);
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct webhook_endpoint endpoint = {.url = RESPONSES_URL, .timeout_ms = 60000};
    struct bytes rest = bytes_of((const char *)data, size);
    char *secrets;
    natsMsg *msg;

    if (size > RESPONSES_BYTES_MAX)
        return 0;
    secrets = take_string(&rest, '~');
    msg = take_message(&rest);
    if (webhook_endpoint_init(&endpoint, secrets) && msg != nullptr) {
        struct webhook webhook;
        json_auto_t *body = nullptr;

        webhook_init_message(&webhook, msg, size % 2 == 0 ? "id" : nullptr);
        body = json_read(buffer_bytes(&webhook.body));
        assert(json_is_object(body));
        post(&endpoint, &webhook, rest);
        buffer_fini(&webhook.body);
    }
    webhook_endpoint_fini(&endpoint);
    natsMsg_Destroy(msg);
    free(secrets);
    return 0;
}
