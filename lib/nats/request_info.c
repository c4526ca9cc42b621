#include "lib/nats/request_info.h"

#include "lib/base/clock.h"

#include <jansson.h>

static const char *text_or_null(const char *text)
{
    return text == NULL || text[0] == '\0' ? NULL : text;
}

static json_t *number_or_null(uint64_t value)
{
    return value == 0 ? NULL : json_integer((json_int_t)value);
}

char *request_info_write(const struct request_info *info)
{
    char start[CLOCK_TEXT_SIZE];
    char *text = NULL;
    json_t *object;

    clock_write(info->started_wall_ns, start);
    object = json_pack("{s:s*,s:s*,s:o*,s:s*,s:s*,s:s*,s:s*,s:s*,s:s*,s:o*,s:s*,s:s*,s:s*,s:s*}",
                       "start", info->started_wall_ns == 0 ? NULL : start, "host",
                       text_or_null(info->host), "id", number_or_null(info->id), "acc",
                       text_or_null(info->account), "svc", text_or_null(info->service), "user",
                       text_or_null(info->user), "name", text_or_null(info->name), "lang",
                       text_or_null(info->lang), "ver", text_or_null(info->version), "rtt",
                       number_or_null(info->rtt_ns), "server", text_or_null(info->server),
                       "cluster", text_or_null(info->cluster), "kind", text_or_null(info->kind),
                       "client_type", text_or_null(info->client_type));
    if (object != NULL)
        text = json_dumps(object, JSON_COMPACT);
    json_decref(object);
    return text;
}
