#include "cli/commands/forward/webhook.h"

#include "cli/base/report.h"
#include "cli/print/headers.h"
#include "cli/query/daemon.h"
#include "lib/base/clock.h"
#include "lib/base/random.h"
#include "lib/json/put.h"
#include "lib/nats/headers.h"

#include <inttypes.h>
#include <openssl/core_names.h>
#include <openssl/evp.h>
#include <sodium.h>

constexpr size_t KEY_BYTES_MIN = 24; /* both limits are those of the specification */
constexpr size_t KEY_BYTES_MAX = 64;
constexpr size_t MAC_BYTES = 32;
constexpr size_t MAC_TEXT_SIZE =
    sodium_base64_ENCODED_LEN(MAC_BYTES, sodium_base64_VARIANT_ORIGINAL);

/* --- the endpoint ----------------------------------------------------------------------------- */

static bool check_url(const char *text)
{
    CURLU *url = curl_url();
    bool is_valid =
        (strncasecmp(text, "http://", 7) == 0 || strncasecmp(text, "https://", 8) == 0) &&
        url != nullptr && curl_url_set(url, CURLUPART_URL, text, 0) == CURLUE_OK;

    curl_url_cleanup(url);
    return is_valid || report_error("cannot read the URL; write it like https://example.com/hooks");
}

/* Returns nullptr if <secret> is invalid. */
static EVP_MAC_CTX *new_key(struct bytes secret)
{
    char digest[] = "SHA256";
    const OSSL_PARAM params[] = {
        OSSL_PARAM_utf8_string(OSSL_MAC_PARAM_DIGEST, digest, sizeof digest - 1), OSSL_PARAM_END};
    EVP_MAC *hmac = EVP_MAC_fetch(nullptr, "HMAC", nullptr);
    EVP_MAC_CTX *key = hmac != nullptr ? EVP_MAC_CTX_new(hmac) : nullptr;
    unsigned char bytes[KEY_BYTES_MAX];
    size_t len = 0;

    bytes_skip(&secret, "whsec_"); /* the libraries for receivers do not require it either */
    if (key == nullptr ||
        sodium_base642bin(bytes, sizeof bytes, secret.data, secret.len, nullptr, &len, nullptr,
                          sodium_base64_VARIANT_ORIGINAL) != 0 ||
        len < KEY_BYTES_MIN || !EVP_MAC_init(key, bytes, len, params)) {
        EVP_MAC_CTX_free(key);
        key = nullptr;
    }
    explicit_bzero(bytes, sizeof bytes);
    EVP_MAC_free(hmac);
    return key;
}

bool webhook_endpoint_init(struct webhook_endpoint *endpoint, const char *secrets)
{
    static const char blanks[] = " \t\r\n";

    do {
        struct bytes secret;

        secrets += strspn(secrets, blanks);
        secret = bytes_of(secrets, strcspn(secrets, blanks));
        secrets += secret.len;
        if (endpoint->key_count == WEBHOOK_SECRETS_MAX)
            return report_error("use at most %zu secrets", WEBHOOK_SECRETS_MAX);
        endpoint->keys[endpoint->key_count] = new_key(secret);
        if (endpoint->keys[endpoint->key_count++] == nullptr) {
            return report_error(
                "a secret is whsec_ and %zu to %zu bytes in base64; create one with: "
                "echo whsec_$(openssl rand -base64 32)",
                KEY_BYTES_MIN, KEY_BYTES_MAX);
        }
    } while (secrets[strspn(secrets, blanks)] != '\0');
    return check_url(endpoint->url);
}

void webhook_endpoint_fini(struct webhook_endpoint *endpoint)
{
    while (endpoint->key_count > 0)
        EVP_MAC_CTX_free(endpoint->keys[--endpoint->key_count]);
}

/* --- the body --------------------------------------------------------------------------------- */

/* Leaves the body and its "data" open. */
static void begin_webhook(struct webhook *webhook, const char *type, const char *subject)
{
    uint64_t random[2] = {};

    buffer_init(&webhook->body, SIZE_MAX);
    webhook->body.has_failed = !random_secure(random, sizeof random);
    snprintf(webhook->id, sizeof webhook->id, "msg_%016" PRIx64 "%016" PRIx64, random[0],
             random[1]);
    json_put_open(&webhook->body, nullptr, '{');
    json_put_str(&webhook->body, "type", type);
    json_put_time(&webhook->body, "timestamp", clock_wall_ns());
    json_put_open(&webhook->body, "data", '{');
    json_put_str(&webhook->body, "subject", subject);
}

void webhook_init_notice(struct webhook *webhook, const char *type, const char *pattern)
{
    begin_webhook(webhook, type, pattern);
    buffer_put_str(&webhook->body, "}}");
}

/* Returns why a value or a history was deleted, or nullptr if <msg> is data. An empty message in a history is data,
 * unless it is a rollup. A request is never stored, so its header would be its sender's. */
static const char *find_deletion(natsMsg *msg, bool is_history)
{
    const char *rollup = nullptr;
    const char *reason = nullptr;

    if (payload_of(msg).len > 0)
        return nullptr;
    if (is_history ? natsMsgHeader_Get(msg, ROLLUP_HEADER, &rollup) == NATS_OK
                   : natsMsg_GetReply(msg) == nullptr)
        natsMsgHeader_Get(msg, LAST_VALUE_DELETED_HEADER, &reason);
    return reason;
}

void webhook_init_message(struct webhook *webhook, natsMsg *msg, const char *event_id)
{
    struct buffer *out = &webhook->body;
    const char *reason = find_deletion(msg, event_id != nullptr);

    begin_webhook(webhook, reason != nullptr ? "deleted" : "message", natsMsg_GetSubject(msg));
    json_put_str_if(out, "event_id", event_id);
    json_put_str_if(out, "reason", reason);
    if (!headers_put_json(out, msg))
        json_put_flag(out, "headers_unreadable", true);
    if (reason == nullptr)
        payload_put_json(out, msg);
    buffer_put_str(out, "}}");
}

/* --- posting ---------------------------------------------------------------------------------- */

/* Appends " v1,BASE64" for the text "ID.SECONDS.BODY". */
static void put_signature(struct buffer *out, const EVP_MAC_CTX *key, const struct webhook *webhook,
                          uint64_t seconds)
{
    EVP_MAC_CTX *state = EVP_MAC_CTX_dup(key);
    struct bytes body = buffer_bytes(&webhook->body);
    char start[sizeof webhook->id + BYTES_U64_MAX + 2];
    int start_len = snprintf(start, sizeof start, "%s.%" PRIu64 ".", webhook->id, seconds);
    unsigned char mac[MAC_BYTES] = {};
    char text[MAC_TEXT_SIZE];

    out->has_failed |= state == nullptr ||
                       !EVP_MAC_update(state, (const unsigned char *)start, (size_t)start_len) ||
                       !EVP_MAC_update(state, (const unsigned char *)body.data, body.len) ||
                       !EVP_MAC_final(state, mac, &(size_t){}, sizeof mac);
    EVP_MAC_CTX_free(state);
    buffer_printf(
        out, " v1,%s",
        sodium_bin2base64(text, sizeof text, mac, sizeof mac, sodium_base64_VARIANT_ORIGINAL));
}

/* Returns nullptr when out of memory. */
static struct curl_slist *new_http_headers(const struct webhook_endpoint *endpoint,
                                           const struct webhook *webhook)
{
    uint64_t seconds = clock_wall_ns() / CLOCK_NS_PER_SEC;
    char id[sizeof "webhook-id: " + sizeof webhook->id];
    char timestamp[sizeof "webhook-timestamp: " + BYTES_U64_MAX];
    char signatures[sizeof "webhook-signature:" +
                    WEBHOOK_SECRETS_MAX * (sizeof " v1," + MAC_TEXT_SIZE)] = "";
    struct buffer signing = buffer_over(signatures, sizeof signatures - 1);
    /* Without the empty Expect, libcurl waits for "100 Continue" before it sends a large body. */
    const char *own[] = {id, timestamp, signatures, "Content-Type: application/json", "Expect:"};
    constexpr size_t own_count = sizeof own / sizeof own[0];
    struct curl_slist *list = nullptr;

    snprintf(id, sizeof id, "webhook-id: %s", webhook->id);
    snprintf(timestamp, sizeof timestamp, "webhook-timestamp: %" PRIu64, seconds);
    buffer_put_str(&signing, "webhook-signature:");
    for (size_t i = 0; i < endpoint->key_count; i++)
        put_signature(&signing, endpoint->keys[i], webhook, seconds);
    for (size_t i = 0; i < own_count + endpoint->headers.count && !signing.has_failed; i++) {
        struct curl_slist *longer = curl_slist_append(
            list, i < own_count ? own[i] : endpoint->headers.items[i - own_count]);

        if (longer == nullptr) {
            curl_slist_free_all(list);
            return nullptr;
        }
        list = longer;
    }
    return list;
}

struct webhook_result webhook_post(const struct webhook_endpoint *endpoint, CURL *curl,
                                   const struct webhook *webhook, struct buffer *response)
{
    struct curl_slist *headers = new_http_headers(endpoint, webhook);
    struct webhook_result result = {.outcome = WEBHOOK_TRY_AGAIN};
    CURLcode code = CURLE_OUT_OF_MEMORY;
    curl_off_t retry_after_s = 0;
    long status = 0;

    if (headers != nullptr) {
        curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
        curl_easy_setopt(curl, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)webhook->body.len);
        curl_easy_setopt(curl, CURLOPT_POSTFIELDS, buffer_bytes(&webhook->body).data);
        code = daemon_transfer(curl, endpoint->url, endpoint->ca_file, endpoint->timeout_ms,
                               response, &status);
        curl_easy_getinfo(curl, CURLINFO_RETRY_AFTER, &retry_after_s);
        curl_slist_free_all(headers);
    }
    result.http_status = status;
    if (retry_after_s > 0)
        result.retry_after_ms = retry_after_s < ARGS_DURATION_MS_MAX / 1000 ? retry_after_s * 1000
                                                                            : ARGS_DURATION_MS_MAX;

    if (status >= 300) {
        if (status < 500 && status != 408 && status != 429)
            result.outcome = WEBHOOK_REJECTED;
        snprintf(result.error, sizeof result.error, "HTTP status %ld%s", status,
                 status < 400 ? "; redirects are not followed, so use the final URL" : "");
    } else if (status >= 200 && (code == CURLE_OK || response == nullptr)) {
        result.outcome = WEBHOOK_DELIVERED;
    } else if (response != nullptr && response->has_failed) {
        result.outcome = WEBHOOK_REJECTED;
        snprintf(result.error, sizeof result.error, "the response exceeds max_payload, %zu bytes",
                 response->max);
    } else {
        snprintf(result.error, sizeof result.error, "%s%s", curl_easy_strerror(code),
                 code == CURLE_PEER_FAILED_VERIFICATION
                     ? "; --http-ca names a file with CA certificates"
                     : "");
    }
    return result;
}
