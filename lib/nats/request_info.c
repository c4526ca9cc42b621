#include "lib/nats/request_info.h"

#include "lib/json/put.h"

#include <stdlib.h>

/* Services trust these names, so two different ones must not become the same. */
static void put_text(struct buffer *out, const char *name, const char *text)
{
    if (text != NULL && text[0] != '\0')
        json_put_exact(out, name, text);
}

void user_labels_put(struct buffer *out, const struct user_labels *labels, const char *name_tag)
{
    put_text(out, "issuer_key", labels->issuer_key);
    put_text(out, "name_tag", name_tag);
    if (json_array_size(labels->tags) == 0)
        return;
    json_put_open(out, "tags", '[');
    for (size_t i = 0; i < json_array_size(labels->tags); i++)
        json_put_str(out, NULL, json_string_value(json_array_get(labels->tags, i)));
    json_put_close(out, ']');
}

/* Header values must be ASCII: see headers_escape(). Takes ownership of <json>, which may be NULL. */
static char *ensure_ascii(char *json)
{
    json_t *value;

    if (json == NULL || bytes_are_ascii(bytes_of_str(json)))
        return json;
    value = json_loads(json, 0, NULL);
    free(json);
    json = json_dumps(value, JSON_COMPACT | JSON_ENSURE_ASCII);
    json_decref(value);
    return json;
}

char *request_info_write(const struct request_info *info)
{
    struct buffer out;

    buffer_init(&out, SIZE_MAX);
    json_put_open(&out, NULL, '{');
    if (info->started_wall_ns != 0)
        json_put_time(&out, "start", info->started_wall_ns);
    put_text(&out, "host", info->host);
    json_put_number_if(&out, "id", info->id);
    put_text(&out, "acc", info->account);
    put_text(&out, "svc", info->service);
    put_text(&out, "user", info->user);
    put_text(&out, "name", info->name);
    put_text(&out, "lang", info->lang);
    put_text(&out, "ver", info->version);
    json_put_number_if(&out, "rtt", info->rtt_ns);
    put_text(&out, "server", info->server);
    put_text(&out, "cluster", info->cluster);
    if (info->labels.issuer_key != NULL)
        user_labels_put(&out, &info->labels, info->labels.name);
    put_text(&out, "kind", info->kind);
    put_text(&out, "client_type", info->client_type);
    json_put_close(&out, '}');
    return ensure_ascii(buffer_finish(&out));
}
