#include "cli/print/headers.h"

#include "lib/json/put.h"

#include <stdlib.h>
#include <string.h>

static int compare_keys(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

natsStatus headers_visit(natsMsg *msg, headers_visit_fn *visit, void *arg)
{
    const char **keys = NULL;
    int count = 0;
    natsStatus s = natsMsgHeader_Keys(msg, &keys, &count);

    if (s == NATS_NOT_FOUND)
        return NATS_OK;
    if (s == NATS_OK)
        qsort(keys, (size_t)count, sizeof keys[0], compare_keys);
    for (int i = 0; s == NATS_OK && i < count; i++) {
        const char **values = NULL;
        int value_count = 0;

        s = natsMsgHeader_Values(msg, keys[i], &values, &value_count);
        if (s == NATS_OK)
            visit(keys[i], values, value_count, arg);
        free(values);
    }
    free(keys);
    return s;
}

static void put_header(const char *key, const char *const *values, int value_count, void *arg)
{
    json_put_list(arg, key, values, (size_t)value_count);
}

bool headers_put_json(struct buffer *out, natsMsg *msg)
{
    struct buffer headers;
    natsStatus s;

    buffer_init(&headers, SIZE_MAX);
    s = headers_visit(msg, put_header, &headers);
    out->has_failed |= s == NATS_NO_MEMORY || headers.has_failed;
    if (headers.len > 0) {
        json_put_open(out, "headers", '{');
        buffer_put(out, buffer_bytes(&headers));
        json_put_close(out, '}');
    }
    buffer_fini(&headers);
    return s == NATS_OK;
}

void payload_put_json(struct buffer *out, const natsMsg *msg)
{
    if (!json_put_if_utf8(out, "payload", payload_of(msg)))
        json_put_base64(out, "payload_base64", payload_of(msg));
}
