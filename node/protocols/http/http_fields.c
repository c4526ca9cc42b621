/* http_fields: reads the standard headers of a POST that concern its messages: Content-Encoding, Idempotency-Key and
 * the trace context. http_client.h describes the function. */
#include "lib/nats/trace_context.h"
#include "node/protocols/http/http_client.h"

/* --- Idempotency-Key -------------------------------------------------------------------------- */

/* The IETF draft prescribes a string of RFC 8941, such as "order-17", which parameters may follow. Most clients send
 * the key without quotes, and both forms must give the same id. False if the quoting is wrong. */
static bool unquote(struct bytes text, struct buffer *out)
{
    if (!bytes_skip(&text, "\"")) {
        buffer_put(out, text);
        return true;
    }
    for (; !bytes_skip(&text, "\""); text = bytes_after(text, 1)) {
        bool is_escaped = bytes_skip(&text, "\\");

        if (text.len == 0 || (is_escaped && text.data[0] != '"' && text.data[0] != '\\'))
            return false;
        buffer_put(out, bytes_of(text.data, 1));
    }
    return text.len == 0 || text.data[0] == ';';
}

static bool read_key(struct http_exchange *x, const struct http_request *request)
{
    struct bytes value;

    /* This one wins, because a gateway may add a new Idempotency-Key to each attempt. */
    if (http_request_header(request, MESSAGE_ID_HEADER, &value)) {
        buffer_put(&x->key, value);
        return true;
    }
    return !http_request_header(request, "Idempotency-Key", &value) || unquote(value, &x->key);
}

/* --- W3C Trace Context ------------------------------------------------------------------------ */

/* Appends the line "<name>: <value>" to <out>, if the value is valid. Several headers with this name count as one, with
 * commas between their values. */
static bool copy_if_valid(const struct http_request *request, const char *name,
                          bool (*is_valid)(struct bytes), struct buffer *out)
{
    struct buffer value = {.max = SIZE_MAX / 2};
    bool is_copied;

    for (size_t i = 0; i < request->header_count; i++) {
        if (bytes_equal_nocase(request->headers[i].name, name))
            BUFFER_FORMAT(&value, "%%", bytes_of_str(value.len > 0 ? "," : ""),
                          request->headers[i].value);
    }
    is_copied = value.len > 0 && !value.has_failed && is_valid(buffer_bytes(&value)) &&
                http_put_header(out, "", bytes_of_str(name), buffer_bytes(&value));
    buffer_fini(&value);
    return is_copied;
}

/* --- the request ------------------------------------------------------------------------------ */

static bool has_encoded_body(const struct http_request *request)
{
    for (size_t i = 0; i < request->header_count; i++) {
        struct http_header header = request->headers[i];

        if (bytes_equal_nocase(header.name, "Content-Encoding") && header.value.len > 0 &&
            !bytes_equal_nocase(header.value, "identity"))
            return true;
    }
    return false;
}

bool http_read_fields(struct http_client *h, const struct http_request *request)
{
    struct http_exchange *x = h->exchange;

    buffer_fini(&x->key);
    buffer_fini(&x->trace);
    if (has_encoded_body(request)) {
        buffer_put_str(&x->fields, "Accept-Encoding: identity\r\n"); /* RFC 9110, 15.5.16 */
        return http_refuse(h, 415,
                           "the node does not decode a Content-Encoding; send the plain body, or "
                           "tell subscribers with " HTTP_MESSAGE_HEADER "Content-Encoding");
    }
    /* Gateways add the following headers by themselves, so these are no error at a node without headers. */
    if (session_view(h->client).options->no_header_support)
        return true;
    if (x->action != HTTP_REQUESTS && !read_key(x, request)) {
        return http_refuse(h, 400,
                           "invalid Idempotency-Key: it must end with its closing quote, and may "
                           "escape only a quote or a backslash");
    }
    /* As the standard requires, an invalid context is ignored, and tracestate counts only with a valid traceparent. */
    if (copy_if_valid(request, "traceparent", trace_context_is_parent, &x->trace))
        copy_if_valid(request, "tracestate", trace_context_is_state, &x->trace);
    return !(x->key.has_failed || x->trace.has_failed) || http_refuse(h, 503, "out of memory");
}
