#include "cli/print/message_json.h"

#include "cli/print/headers.h"
#include "lib/base/bytes.h"

#include <jansson.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

/* Base64 as in RFC 4648, with padding. The caller frees it. NULL if memory runs out. */
static char *encode_base64(struct bytes in)
{
    size_t size = sodium_base64_encoded_len(in.len, sodium_base64_VARIANT_ORIGINAL);
    char *out = malloc(size);

    if (out != NULL)
        sodium_bin2base64(out, size, (const unsigned char *)in.data, in.len,
                          sodium_base64_VARIANT_ORIGINAL);
    return out;
}

/* Makes a JSON string. Text that is not UTF-8 is read as Latin-1. */
static json_t *json_of_text(const char *text)
{
    size_t len = strlen(text);
    json_t *string = json_stringn(text, len); /* NULL if it is not UTF-8 */
    char *utf8 = string == NULL ? malloc(2 * len + 1) : NULL;
    char *end = utf8;

    if (utf8 == NULL)
        return string;
    for (; *text != '\0'; text++) {
        unsigned char byte = (unsigned char)*text;

        if (byte >= 0x80)
            *end++ = (char)(0xc0 | byte >> 6);
        *end++ = (char)(byte >= 0x80 ? 0x80 | (byte & 0x3f) : byte);
    }
    string = json_stringn(utf8, (size_t)(end - utf8));
    free(utf8);
    return string;
}

/* The json_..._new functions take over the reference, and fail if it is NULL. */
static bool add_payload(json_t *object, struct bytes payload)
{
    json_t *text = json_stringn(payload.len > 0 ? payload.data : "", payload.len);
    char *encoded;
    int failed;

    if (text != NULL)
        return json_object_set_new(object, "payload", text) == 0;
    encoded = encode_base64(payload);
    if (encoded == NULL)
        return false;
    failed = json_object_set_new(object, "payload_base64", json_string_nocheck(encoded));
    free(encoded);
    return failed == 0;
}

/* Collects the headers as {"Key":["value","second value"]}. */
struct header_object {
    json_t *object; /* NULL until the first header */
    bool is_out_of_memory;
};

static void add_header(const char *key, const char *const *values, int value_count, void *arg)
{
    struct header_object *headers = arg;
    json_t *name = json_of_text(key);
    json_t *list = json_array();

    if (headers->object == NULL)
        headers->object = json_object();
    for (int i = 0; i < value_count; i++)
        if (json_array_append_new(list, json_of_text(values[i])) != 0)
            headers->is_out_of_memory = true;
    if (json_object_set_new(headers->object, json_string_value(name), list) != 0)
        headers->is_out_of_memory = true;
    json_decref(name);
}

/* Leaves out headers that libnats cannot read, such as one without a value. */
static bool add_headers(json_t *object, natsMsg *msg)
{
    struct header_object headers = {0};
    natsStatus s = headers_visit(msg, add_header, &headers);

    if (headers.object != NULL && json_object_set_new(object, "headers", headers.object) != 0)
        return false;
    return s != NATS_NO_MEMORY && !headers.is_out_of_memory;
}

static bool fill_object(json_t *object, const struct output_message *m)
{
    const char *reply = natsMsg_GetReply(m->msg);
    struct bytes payload = bytes_of(natsMsg_GetData(m->msg), (size_t)natsMsg_GetDataLength(m->msg));

    if (json_object_set_new(object, "subject", json_of_text(natsMsg_GetSubject(m->msg))) != 0)
        return false;
    if (reply != NULL && *reply != '\0' &&
        json_object_set_new(object, "reply", json_of_text(reply)) != 0)
        return false;
    if (!add_headers(object, m->msg))
        return false;
    if (m->rtt_ms >= 0 && json_object_set_new(object, "rtt_ms", json_real(m->rtt_ms)) != 0)
        return false;
    if (m->time != NULL && json_object_set_new(object, "time", json_string(m->time)) != 0)
        return false;
    return m->hides_payload || add_payload(object, payload);
}

json_t *json_of_message(const struct output_message *m)
{
    json_t *object = json_object();

    if (object != NULL && !fill_object(object, m)) {
        json_decref(object);
        return NULL;
    }
    return object;
}
