/* fuzz_http: any bytes as HTTP requests, whole and split into pieces.
 *
 * The first byte chooses the size of the pieces. The rest is the stream. However it is split, the parser must return
 * the same requests and end in the same state. All views must point into the input and stay within the limits. */
#include "lib/base/text.h"
#include "lib/net/http/authorization.h"
#include "lib/net/http/origin.h"
#include "lib/net/http/parse.h"
#include "lib/net/http/tunnel.h"

#include <assert.h>
#include <stdlib.h>

#define REQUESTS_MAX 4096

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct outcome {
    bool is_refused;
    bool is_incomplete;
    size_t count;
    uint32_t digests[REQUESTS_MAX];
};

static uint32_t mix(uint32_t digest, struct bytes part)
{
    return digest * 16777619 ^ bytes_hash(part);
}

static void try_parameters(const struct http_request *request)
{
    static struct http_credentials credentials;
    char text[32];
    struct bytes value;

    http_request_parameter(request, "a", text, sizeof text);
    assert(memchr(text, '\0', sizeof text) != NULL);
    http_decode_path(request->path, text, sizeof text);
    assert(memchr(text, '\0', sizeof text) != NULL);
    http_request_header(request, "host", &value);
    http_authorization_read(request, &credentials);
    assert(memchr(credentials.user, '\0', sizeof credentials.user) != NULL);
    assert(memchr(credentials.secret, '\0', sizeof credentials.secret) != NULL);
    assert(credentials.kind != HTTP_CREDENTIALS_TOKEN || credentials.secret[0] != '\0');
}

/* The request's own origin also serves as an entry of the list, where it must cover itself. */
static void try_origins(const struct http_request *request)
{
    struct origin_policy policy = {.allowed = "https://*.app.example http://b.example:8080",
                                   .is_same = request->method == HTTP_POST,
                                   .is_encrypted = request->query.len > 0,
                                   .is_loopback = true,
                                   .ignores_credentials = true};
    bool is_listed = origin_is_listed(&policy, request);
    struct bytes origin;
    char entry[300];

    assert(!is_listed || !origin_is_foreign(&policy, request));
    origin_is_allowed(&policy, request);
    origin_is_own(request);
    origin_may_be_rebound(&policy, request);
    origin_host_is_known(request, "*.example.com b.example");
    if (origin_of(request, &origin) && text_copy(origin, entry, sizeof entry) &&
        origin_check(entry) == nullptr && strpbrk(entry, "* ") == nullptr) {
        policy.allowed = entry;
        assert(origin_is_listed(&policy, request));
    }
}

static uint32_t digest_of(const struct http_request *request)
{
    uint32_t digest = (uint32_t)request->method;

    assert(request->path.len > 0);
    assert(request->body.len <= HTTP_BODY_BYTES_MAX);
    assert(request->header_count <= HTTP_HEADERS_MAX);
    digest = mix(mix(mix(digest, request->path), request->query), request->body);
    for (size_t i = 0; i < request->header_count; i++)
        digest = mix(mix(digest, request->headers[i].name), request->headers[i].value);
    try_parameters(request);
    try_origins(request);
    return digest;
}

/* Copies each piece to a heap block of exactly its length, so that sanitizers see overruns. */
static bool parse_piece(struct http_parse *parse, struct bytes piece, struct outcome *out)
{
    enum http_parse_result result;
    struct http_request request;
    char *block = calloc(1, piece.len);
    struct bytes in = bytes_of(block, piece.len);

    assert(block != NULL);
    memcpy(block, piece.data, piece.len);
    do {
        result = http_parse_next(parse, &in, &request);
        if (result == HTTP_PARSE_WHOLE && out->count < REQUESTS_MAX)
            out->digests[out->count++] = digest_of(&request);
    } while (result == HTTP_PARSE_WHOLE || result == HTTP_PARSE_EXPECTS);
    assert(result == HTTP_PARSE_REFUSED || in.len == 0);
    if (result == HTTP_PARSE_REFUSED)
        assert(http_parse_status(parse) >= 400 && http_parse_status(parse) <= 505);
    free(block);
    return result != HTTP_PARSE_REFUSED;
}

static void parse_stream(struct bytes stream, size_t piece, struct outcome *out)
{
    struct http_parse *parse = http_parse_new();

    assert(parse != NULL);
    *out = (struct outcome){0};
    while (stream.len > 0 && !out->is_refused) {
        size_t len = stream.len < piece ? stream.len : piece;

        out->is_refused = !parse_piece(parse, bytes_of(stream.data, len), out);
        stream = bytes_after(stream, len);
    }
    out->is_incomplete = http_parse_has_begun(parse);
    http_parse_free(parse);
}

/* The same bytes as the answer of a proxy. */
static void read_as_answer(struct bytes stream)
{
    enum http_tunnel_verdict verdict = HTTP_TUNNEL_MORE;
    struct http_tunnel_answer answer = {0};
    struct net_error error = {.text = ""};
    size_t used = 0;

    while (verdict == HTTP_TUNNEL_MORE && used < stream.len)
        verdict = http_tunnel_read(&answer, stream.data[used++], &error);
    assert((verdict == HTTP_TUNNEL_REFUSED) == (error.text[0] != '\0'));
    assert(verdict != HTTP_TUNNEL_OPEN || stream.data[used - 1] == '\n');
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct outcome whole;
    static struct outcome pieces;
    struct bytes stream;

    if (size < 2)
        return 0;
    stream = bytes_of((const char *)data + 1, size - 1);
    read_as_answer(stream);
    parse_stream(stream, stream.len, &whole);
    parse_stream(stream, 1 + data[0] % 64, &pieces);
    assert(whole.is_refused == pieces.is_refused);
    assert(whole.is_incomplete == pieces.is_incomplete);
    assert(whole.count == pieces.count);
    assert(memcmp(whole.digests, pieces.digests, whole.count * sizeof whole.digests[0]) == 0);
    return 0;
}
