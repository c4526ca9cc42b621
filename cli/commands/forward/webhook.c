#include "cli/commands/forward/webhook.h"

#include "cli/base/report.h"
#include "lib/base/clock.h"
#include "lib/base/random.h"
#include "lib/base/url.h"
#include "lib/json/put.h"
#include "lib/nats/header_list.h"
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

/* As in Go's library, the proxy is not for this machine, which it could not reach. */
static bool read_url(struct webhook_endpoint *endpoint)
{
    struct url url;

    if (!url_parse(bytes_of_str(endpoint->url), URL_WITH_PATH, &url) ||
        !(bytes_equal_nocase(url.scheme, "http") || bytes_equal_nocase(url.scheme, "https")) ||
        !transfer_is_url(endpoint->url))
        return report_error("cannot read the URL; write it like https://example.com/hooks");
    endpoint->uses_proxy =
        strcasecmp(url.host, "localhost") != 0 && !server_info_is_loopback(url.host);
    return true;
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
    return read_url(endpoint);
}

void webhook_endpoint_fini(struct webhook_endpoint *endpoint)
{
    while (endpoint->key_count > 0)
        EVP_MAC_CTX_free(endpoint->keys[--endpoint->key_count]);
}

/* --- the body --------------------------------------------------------------------------------- */

/* Leaves the body and its "data" open. */
static void begin_webhook(struct webhook *webhook, const char *type, struct bytes subject)
{
    uint64_t random[2] = {};

    *webhook = (struct webhook){.is_gap = strcmp(type, "gap") == 0, .text.max = SIZE_MAX};
    webhook->text.has_failed = !random_secure(random, sizeof random);
    snprintf(webhook->id, sizeof webhook->id, "msg_%016" PRIx64 "%016" PRIx64, random[0],
             random[1]);
    json_put_open(&webhook->text, nullptr, '{');
    json_put_str(&webhook->text, "type", type);
    json_put_time(&webhook->text, "timestamp", clock_wall_ns());
    json_put_open(&webhook->text, "data", '{');
    json_put_text(&webhook->text, "subject", subject);
}

static void end_body(struct webhook *webhook)
{
    buffer_put_str(&webhook->text, "}}");
    webhook->body_len = webhook->text.len;
}

void webhook_init_notice(struct webhook *webhook, const char *type, const char *pattern)
{
    begin_webhook(webhook, type, bytes_of_str(pattern));
    end_body(webhook);
}

/* Returns why a value or a history was deleted, or nullptr if <message> is data. An empty message in a history is data,
 * unless it is a rollup. A request is never stored, so its header would be its sender's. */
static const char *find_deletion(const struct nats_message *message,
                                 const struct header_list *headers, bool is_history)
{
    bool may_delete =
        is_history ? header_list_get(headers, ROLLUP_HEADER) != nullptr : message->reply.len == 0;

    return message->payload.len == 0 && may_delete
               ? header_list_get(headers, LAST_VALUE_DELETED_HEADER)
               : nullptr;
}

void webhook_init_message(struct webhook *webhook, const struct nats_message *message,
                          struct bytes event_id)
{
    HEADER_LIST_AUTO headers = header_list_read(message->headers);
    const char *reason = find_deletion(message, &headers, event_id.len > 0);
    struct buffer *out = &webhook->text;

    begin_webhook(webhook, reason != nullptr ? "deleted" : "message", message->subject);
    json_put_text_if(out, "event_id", event_id);
    json_put_str_if(out, "reason", reason);
    header_list_put_json(out, &headers);
    if (headers.is_unreadable)
        json_put_flag(out, "headers_unreadable", true);
    if (reason == nullptr)
        nats_payload_put_json(out, message->payload);
    end_body(webhook);
    header_list_put_trace_context(out, &headers);
}

void webhook_fini(struct webhook *webhook)
{
    buffer_fini(&webhook->text);
}

/* --- posting ---------------------------------------------------------------------------------- */

/* Appends " v1,BASE64" for the text "ID.SECONDS.BODY". */
static void put_signature(struct buffer *out, const EVP_MAC_CTX *key, const struct webhook *webhook,
                          uint64_t seconds)
{
    EVP_MAC_CTX *state = EVP_MAC_CTX_dup(key);
    struct bytes body = bytes_of(buffer_bytes(&webhook->text).data, webhook->body_len);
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

/* Appends <line> to the <count> lines, unless --http-header has one of the same name. */
static void add_own_header(const struct webhook_endpoint *endpoint, const char **lines,
                           size_t *count, const char *line)
{
    for (size_t i = 0; i < endpoint->headers.count; i++) {
        if (strncasecmp(endpoint->headers.items[i], line, strcspn(line, ":") + 1) == 0)
            return;
    }
    lines[(*count)++] = line;
}

void webhook_post(const struct webhook_endpoint *endpoint, const struct webhook *webhook,
                  struct transfer *t)
{
    uint64_t seconds = clock_wall_ns() / CLOCK_NS_PER_SEC;
    char id[sizeof "webhook-id: " + sizeof webhook->id];
    char timestamp[sizeof "webhook-timestamp: " + BYTES_U64_MAX];
    char signatures[sizeof "webhook-signature:" +
                    WEBHOOK_SECRETS_MAX * (sizeof " v1," + MAC_TEXT_SIZE)] = "";
    struct buffer signing = buffer_over(signatures, sizeof signatures - 1);
    /* Without the empty Expect, libcurl waits for "100 Continue" before it sends a large body. */
    const char *own[] = {id, timestamp, signatures, "Content-Type: application/json", "Expect:"};
    const char *lines[ARGS_LIST_MAX + sizeof own / sizeof *own + 3] = {};
    struct bytes text = buffer_bytes(&webhook->text);
    size_t count = endpoint->headers.count;

    snprintf(id, sizeof id, "webhook-id: %s", webhook->id);
    snprintf(timestamp, sizeof timestamp, "webhook-timestamp: %" PRIu64, seconds);
    buffer_put_str(&signing, "webhook-signature:");
    for (size_t i = 0; i < endpoint->key_count; i++)
        put_signature(&signing, endpoint->keys[i], webhook, seconds);
    memcpy(lines, endpoint->headers.items, count * sizeof *lines);
    for (size_t i = 0; i < sizeof own / sizeof *own; i++)
        add_own_header(endpoint, lines, &count, own[i]);
    for (struct bytes rest = bytes_after(text, webhook->body_len); rest.len > 0;)
        add_own_header(endpoint, lines, &count, bytes_take_until(&rest, '\0').data);
    t->url = signing.has_failed ? nullptr : endpoint->url; /* for lack of memory */
    t->post = bytes_of(text.data, webhook->body_len);
    t->headers = lines;
    t->ca_file = endpoint->ca_file;
    t->timeout_ms = endpoint->timeout_ms;
    t->uses_proxy = endpoint->uses_proxy;
    transfer_start(t);
    t->headers = nullptr;
}

static bool is_about_message(long status, bool has_caller)
{
    if (has_caller)
        return status < 500 && status != 408 && status != 429;
    return status == 400 || status == 413 || status == 415 || status == 422;
}

struct webhook_result webhook_read_result(const struct transfer *t, bool has_caller)
{
    struct webhook_result result = {.outcome = WEBHOOK_TRY_AGAIN, .http_status = t->status};

    if (t->status >= 300) {
        if (is_about_message(t->status, has_caller))
            result.outcome = WEBHOOK_REJECTED;
        else if (t->status == 410)
            result.outcome = WEBHOOK_GONE;
        snprintf(result.error, sizeof result.error, "HTTP status %ld%s", t->status,
                 t->status < 400 ? "; redirects are not followed, so use the final URL" : "");
    } else if (t->status >= 200 && (t->code == CURLE_OK || t->body.max == 0)) {
        result.outcome = WEBHOOK_DELIVERED;
    } else if (t->body.has_failed) {
        result.outcome = WEBHOOK_REJECTED;
        snprintf(result.error, sizeof result.error, "the response exceeds max_payload, %zu bytes",
                 t->body.max);
    } else {
        snprintf(result.error, sizeof result.error, "%s%s", libcurl.easy_strerror(t->code),
                 t->code == CURLE_PEER_FAILED_VERIFICATION
                     ? "; --http-ca names a file with CA certificates"
                     : "");
    }
    return result;
}
