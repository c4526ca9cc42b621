#include "lib/websocket/websocket_upgrade.h"

#include "lib/base/log.h"
#include "lib/base/random.h"

#include <assert.h>
#include <mbedtls/base64.h>
#include <mbedtls/md.h>
#include <stdlib.h>

#define GUID "258EAFA5-E914-47DA-95CA-C5AB0DC85B11" /* a constant of RFC 6455 */
#define LEAFNODE_PATH "/leafnode"
#define DEFLATE_HEADER                                                                             \
    "Sec-WebSocket-Extensions: permessage-deflate; server_no_context_takeover; "                   \
    "client_no_context_takeover\r\n"
#define GUID_LEN (sizeof GUID - 1)
#define DIGEST_BYTES 20
#define ACCEPT_SIZE 29 /* a digest in base64, and a NUL */
#define ORIGIN_LOGGED_MAX 200

/* --- the request ------------------------------------------------------------------------------- */

/* Whether <list>, separated by commas, contains <token>. */
static bool list_has(struct bytes list, const char *token)
{
    while (list.len > 0) {
        if (bytes_equal_nocase(bytes_trim(bytes_take_until(&list, ',')), token))
            return true;
    }
    return false;
}

/* Checks all headers of that name: several headers are one long list. */
static bool header_has(const struct http_request *request, const char *name, const char *token)
{
    for (size_t i = 0; i < request->header_count; i++) {
        const struct http_header *header = &request->headers[i];

        if (bytes_equal_nocase(header->name, name) && list_has(header->value, token))
            return true;
    }
    return false;
}

/* Declines an offer that limits the server's window, because all clients receive the same compressed bytes. */
static bool offers_deflate(const struct http_request *request)
{
    static const char limit[] = "server_max_window_bits";

    for (size_t i = 0; i < request->header_count; i++) {
        struct bytes offers = request->headers[i].value;

        if (!bytes_equal_nocase(request->headers[i].name, "Sec-WebSocket-Extensions"))
            continue;
        while (offers.len > 0) {
            struct bytes offer = bytes_take_until(&offers, ',');

            if (memmem(offer.data, offer.len, limit, sizeof limit - 1) == NULL &&
                bytes_equal_nocase(bytes_trim(bytes_take_until(&offer, ';')), "permessage-deflate"))
                return true;
        }
    }
    return false;
}

static struct bytes key_of(const struct http_request *request)
{
    struct bytes key;

    return http_request_header(request, "Sec-WebSocket-Key", &key) ? bytes_trim(key)
                                                                   : bytes_of("", 0);
}

/* Why a request is rejected. Status 0: it is not. */
struct refusal {
    int status;
    const char *why;
    bool is_explained; /* the response contains <why> */
};

bool websocket_upgrade_is_plain_http(const struct http_request *request)
{
    struct bytes path = request->path;

    return !header_has(request, "Upgrade", "websocket") &&
           (bytes_skip(&path, "/subscribe") || bytes_skip(&path, "/publish") ||
            bytes_skip(&path, "/request/"));
}

bool websocket_upgrade_is_health_check(const struct http_request *request)
{
    return request->method == HTTP_GET && bytes_equal_str(request->path, "/") &&
           !header_has(request, "Upgrade", "websocket") && key_of(request).len == 0;
}

/* Returns the line of the response that agrees to the sub-protocol, or "". Clients of MQTT 3.1 have another name. */
static const char *mqtt_header(const struct http_request *request)
{
    if (header_has(request, "Sec-WebSocket-Protocol", "mqtt"))
        return "Sec-WebSocket-Protocol: mqtt\r\n";
    if (header_has(request, "Sec-WebSocket-Protocol", "mqttv3.1"))
        return "Sec-WebSocket-Protocol: mqttv3.1\r\n";
    return "";
}

bool websocket_upgrade_is_mqtt(const struct http_request *request)
{
    return !websocket_upgrade_is_plain_http(request) &&
           (bytes_end_with(request->path, "/mqtt") || mqtt_header(request)[0] != '\0');
}

/* An event of its own: the callers' lines about other refusals would often suppress it. */
static void log_refused_origin(const struct http_request *request)
{
    struct bytes origin = bytes_of("", 0);

    origin_of(request, &origin);
    log_ratelimited(LOG_INFO, "websocket.origin_refused",
                    "origin=\"%.*s\" reason=\"if the page is yours, add its origin to "
                    "websocket.allowed_origins; see also same_origin\"",
                    origin.len < ORIGIN_LOGGED_MAX ? (int)origin.len : ORIGIN_LOGGED_MAX,
                    origin.data);
}

/* Checks a complete request in the same order as nats-server, because the first error determines the status. */
static struct refusal check_request(const struct http_request *request,
                                    const struct origin_policy *policy)
{
    struct bytes host;
    struct bytes coding;
    bool has_body =
        request->body.len > 0 || http_request_header(request, "Transfer-Encoding", &coding);

    if (websocket_upgrade_is_health_check(request))
        return (struct refusal){.status = 200};
    if (websocket_upgrade_is_plain_http(request)) {
        return (struct refusal){.status = 400,
                                .why = "this port serves only WebSocket; set http: true in the "
                                       "websocket block of the node",
                                .is_explained = true};
    }
    if (request->method != HTTP_GET)
        return (struct refusal){.status = 405, .why = "not a GET request"};
    if (!http_request_header(request, "Host", &host) || host.len == 0)
        return (struct refusal){.status = 400, .why = "no Host header"};
    if (!header_has(request, "Upgrade", "websocket"))
        return (struct refusal){.status = 400, .why = "no Upgrade: websocket header"};
    if (!header_has(request, "Connection", "Upgrade"))
        return (struct refusal){.status = 400, .why = "no Connection: Upgrade header"};
    if (key_of(request).len == 0)
        return (struct refusal){.status = 400, .why = "no Sec-WebSocket-Key header"};
    if (!header_has(request, "Sec-WebSocket-Version", "13"))
        return (struct refusal){.status = 400, .why = "no Sec-WebSocket-Version: 13 header"};
    if (has_body)
        return (struct refusal){.status = 400, .why = "the request has a body"};
    if (!origin_is_allowed(policy, request)) {
        log_refused_origin(request);
        return (struct refusal){
            .status = 403,
            .why = "this origin may not connect (websocket.same_origin, allowed_origins)"};
    }
    return (struct refusal){0};
}

/* --- the response ------------------------------------------------------------------------------ */

static void compute_accept(struct bytes key, char accept[ACCEPT_SIZE])
{
    unsigned char text[HTTP_HEAD_BYTES_MAX + GUID_LEN];
    unsigned char digest[DIGEST_BYTES];
    size_t len;
    int error;

    assert(key.len <= HTTP_HEAD_BYTES_MAX);
    memcpy(text, key.data, key.len);
    memcpy(text + key.len, GUID, GUID_LEN);
    error =
        mbedtls_md(mbedtls_md_info_from_type(MBEDTLS_MD_SHA1), text, key.len + GUID_LEN, digest);
    assert(error == 0);
    error =
        mbedtls_base64_encode((unsigned char *)accept, ACCEPT_SIZE, &len, digest, sizeof digest);
    assert(error == 0 && len == ACCEPT_SIZE - 1);
}

/* "Connection" has a single value, because some clients compare the whole header. */
static enum websocket_upgrade_result accept_upgrade(const struct http_request *request,
                                                    bool is_compressed, struct buffer *out)
{
    char accept[ACCEPT_SIZE];

    compute_accept(key_of(request), accept);
    buffer_printf(
        out,
        "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
        "Sec-WebSocket-Accept: %s\r\n%s%s\r\n",
        accept, is_compressed ? DEFLATE_HEADER : "", mqtt_header(request));
    return WEBSOCKET_UPGRADE_DONE;
}

static enum websocket_upgrade_result reject_upgrade(struct websocket_upgrade *upgrade,
                                                    struct refusal refusal, struct buffer *out)
{
    const char *reason = http_reason(refusal.status);
    const char *body = refusal.is_explained ? refusal.why : reason;

    upgrade->refusal = refusal.why;
    buffer_printf(out,
                  "HTTP/1.1 %d %s\r\nSec-Websocket-Version: 13\r\n"
                  "Content-Type: text/plain; charset=utf-8\r\nContent-Length: %zu\r\n"
                  "Connection: close\r\n\r\n%s\n",
                  refusal.status, reason, strlen(body) + 1, body);
    return WEBSOCKET_UPGRADE_REFUSED;
}

/* Old nats-servers put the path of the URL behind it ("/leafnodesome/path"), newer ones before it. */
static bool is_leafnode_path(struct bytes path)
{
    return bytes_end_with(path, LEAFNODE_PATH) ||
           bytes_start_with(path, bytes_of_str(LEAFNODE_PATH));
}

/* --- starting and ending ----------------------------------------------------------------------- */

bool websocket_upgrade_init(struct websocket_upgrade *upgrade, const struct origin_policy *policy)
{
    *upgrade = (struct websocket_upgrade){.parse = http_parse_new()};
    if (upgrade->parse == NULL)
        return false;
    if (policy == NULL)
        return true;
    upgrade->policy = *policy;
    if (policy->allowed == NULL)
        return true;
    upgrade->policy.allowed = upgrade->allowed = bytes_dup(bytes_of_str(policy->allowed));
    if (upgrade->allowed == NULL)
        websocket_upgrade_fini(upgrade);
    return upgrade->allowed != NULL;
}

void websocket_upgrade_fini(struct websocket_upgrade *upgrade)
{
    http_parse_free(upgrade->parse);
    free(upgrade->allowed);
    *upgrade = (struct websocket_upgrade){0};
}

enum websocket_upgrade_result websocket_upgrade_input(struct websocket_upgrade *upgrade,
                                                      struct bytes in, struct buffer *out)
{
    struct http_request request;
    struct refusal refusal = {0};
    int status;

    upgrade->bytes += in.len;
    switch (http_parse_next(upgrade->parse, &in, &request)) {
    case HTTP_PARSE_MORE:
        if (upgrade->bytes <= HTTP_HEAD_BYTES_MAX)
            return WEBSOCKET_UPGRADE_MORE;
        refusal = (struct refusal){.status = 400, .why = "the request is too long"};
        break;
    case HTTP_PARSE_EXPECTS: /* an upgrade has no body to continue with */
        refusal = (struct refusal){.status = 417, .why = "Expect: 100-continue is not supported"};
        break;
    case HTTP_PARSE_REFUSED:
        status = http_parse_status(upgrade->parse);
        refusal = (struct refusal){.status = status,
                                   .why = status == 400 ? "not a valid HTTP request"
                                                        : http_reason(status)};
        break;
    case HTTP_PARSE_WHOLE:
        /* A leaf node is no web page, and its login knows nothing about origins. */
        upgrade->policy.ignores_credentials |= is_leafnode_path(request.path);
        refusal = check_request(&request, &upgrade->policy);
        if (refusal.status == 0 && !upgrade->allows_mqtt && websocket_upgrade_is_mqtt(&request))
            refusal = (struct refusal){.status = 404,
                                       .why = "it is an MQTT client, and mqtt.port is not set"};
        if (refusal.status == 0 && in.len > 0)
            refusal =
                (struct refusal){.status = 400, .why = "the client sent data before the response"};
        break;
    }
    if (refusal.status != 0)
        return reject_upgrade(upgrade, refusal, out);
    upgrade->is_leafnode = !upgrade->allows_mqtt && is_leafnode_path(request.path);
    upgrade->is_compressed =
        upgrade->allows_compression && !upgrade->is_leafnode && offers_deflate(&request);
    return accept_upgrade(&request, upgrade->is_compressed, out);
}

/* --- as a client ------------------------------------------------------------------------------- */

#define KEY_BYTES 16

bool websocket_request(const char *url, char key[WEBSOCKET_KEY_SIZE], struct buffer *out)
{
    int host_len = (int)strcspn(url, "/");
    unsigned char random[KEY_BYTES];
    size_t len;

    if (!random_secure(random, sizeof random) ||
        mbedtls_base64_encode((unsigned char *)key, WEBSOCKET_KEY_SIZE, &len, random,
                              sizeof random) != 0)
        return false;
    buffer_printf(out,
                  "GET %s" LEAFNODE_PATH " HTTP/1.1\r\nHost: %.*s\r\nUpgrade: websocket\r\n"
                  "Connection: Upgrade\r\nSec-WebSocket-Key: %s\r\n"
                  "Sec-WebSocket-Version: 13\r\n\r\n",
                  url + host_len, host_len, url, key);
    return true;
}

const char *websocket_check_response(struct bytes response, const char *key)
{
    struct bytes line = bytes_take_until(&response, '\n');
    char accept[ACCEPT_SIZE];

    if (!bytes_start_with(line, bytes_of_str("HTTP/1.1 101")))
        return "it is not a WebSocket port for leaf nodes";
    compute_accept(bytes_of_str(key), accept);
    while (response.len > 0) {
        struct bytes value = bytes_take_until(&response, '\n');
        struct bytes name = bytes_take_until(&value, ':');

        if (value.len > 0 && value.data[value.len - 1] == '\r')
            value.len--;
        if (bytes_equal_nocase(name, "Sec-WebSocket-Accept"))
            return bytes_equal_str(bytes_trim(value), accept) ? NULL
                                                              : "its WebSocket response is invalid";
    }
    return "its WebSocket response is invalid";
}
