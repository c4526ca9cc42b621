#include "lib/nats/server_request.h"

#include "lib/base/text.h"
#include "lib/json/read.h"

#include <stdio.h>
#include <string.h>

/* Returns an object, an empty one for a request without options, or NULL if the payload is invalid. */
static json_t *load_object(struct bytes payload)
{
    json_t *object;
    bool is_null;

    if (payload.len == 0)
        return json_object();
    if (payload.len > SERVER_REQUEST_BYTES_MAX)
        return NULL;
    object = json_read_with(payload, JSON_DECODE_ANY, NULL);
    if (json_is_object(object))
        return object;
    is_null = json_is_null(object);
    json_decref(object);
    return is_null ? json_object() : NULL;
}

/* --- which servers should answer --------------------------------------------------------------- */

static bool is_text_or_null(const json_t *value)
{
    return value == NULL || json_is_null(value) || json_is_string(value);
}

static bool has_all_tags(const char *tags, const json_t *required)
{
    for (size_t i = 0; i < json_array_size(required); i++) {
        if (!text_has_word_nocase(tags,
                                  text_or_empty(json_string_value(json_array_get(required, i)))))
            return false;
    }
    return true;
}

static bool fits_name(const char *required, const char *name, bool is_exact)
{
    if (required == NULL || required[0] == '\0')
        return true;
    if (name == NULL)
        return false;
    return is_exact ? strcmp(name, required) == 0 : strstr(name, required) != NULL;
}

static enum server_request_fit check_filter(const json_t *filter, const struct event_source *source)
{
    const struct {
        const char *member;
        const char *own;
    } names[] = {{"server_name", source->name},
                 {"cluster", source->cluster},
                 {"host", source->host},
                 {"domain", NULL}};
    const json_t *tags = json_object_get(filter, "tags");
    bool is_exact = json_is_true(json_object_get(filter, "exact_match"));
    bool fits = has_all_tags(source->tags, tags);

    if (tags != NULL && !json_is_null(tags) && !json_is_array(tags))
        return SERVER_REQUEST_INVALID;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const json_t *value = json_object_get(filter, names[i].member);

        if (!is_text_or_null(value))
            return SERVER_REQUEST_INVALID;
        fits = fits && fits_name(json_string_value(value), names[i].own, is_exact);
    }
    return fits ? SERVER_REQUEST_FITS : SERVER_REQUEST_FOR_OTHERS;
}

enum server_request_fit server_request_check(struct bytes payload,
                                             const struct event_source *source)
{
    json_t *filter = load_object(payload);
    enum server_request_fit fit =
        filter == NULL ? SERVER_REQUEST_INVALID : check_filter(filter, source);

    json_decref(filter);
    return fit;
}

/* --- options ----------------------------------------------------------------------------------- */

enum option_type { OPTION_TEXT, OPTION_NUMBER, OPTION_FLAG, OPTION_STATE, OPTION_ACCOUNTS };

/* "subscriptions_detail" comes first, because the first parameter with a name counts. */
static const struct option {
    const char *member;
    enum option_type type;
    const char *parameter; /* of the monitoring endpoint */
    const char *set;       /* for a flag: its value when it is true */
} options[] = {
    {"subscriptions_detail", OPTION_FLAG, "subs", "detail"},
    {"subscriptions", OPTION_FLAG, "subs", "1"},
    {"auth", OPTION_FLAG, "auth", "1"},
    {"include_unused", OPTION_FLAG, "unused", "1"},
    {"recent", OPTION_FLAG, "recent", "1"},
    {"offset", OPTION_NUMBER, "offset", NULL},
    {"limit", OPTION_NUMBER, "limit", NULL},
    {"cid", OPTION_NUMBER, "cid", NULL},
    {"after_cid", OPTION_NUMBER, "after_cid", NULL},
    {"cut_off", OPTION_NUMBER, "cut_off", NULL},
    {"state", OPTION_STATE, "state", NULL},
    {"sort", OPTION_TEXT, "sort", NULL},
    {"user", OPTION_TEXT, "user", NULL},
    {"acc", OPTION_TEXT, "acc", NULL},
    {"account", OPTION_TEXT, "acc", NULL},
    {"accounts", OPTION_ACCOUNTS, "acc", NULL},
    {"leader_only", OPTION_FLAG, "leader-only", "1"},
    {"test", OPTION_TEXT, "test", NULL},
    {"search", OPTION_TEXT, "search", NULL},
    {"type", OPTION_TEXT, "type", NULL},
    {"filter_subject", OPTION_TEXT, "filter_subject", NULL},
    {"filter_subs", OPTION_TEXT, "filter_subs", NULL},
    {"mqtt_client", OPTION_TEXT, "mqtt_client", NULL},
    {"stream", OPTION_TEXT, "stream", NULL},
    {"name", OPTION_TEXT, "name", NULL},
    {"tenant", OPTION_TEXT, "tenant", NULL},
    {"after", OPTION_TEXT, "after", NULL},
};

static void put_value(struct buffer *query, const char *text)
{
    for (; *text != '\0'; text++)
        buffer_printf(query, "%%%02x", (unsigned char)*text);
}

static void put_escaped(struct buffer *query, const char *name, const char *text)
{
    buffer_printf(query, "%s%s=", query->len > 0 ? "&" : "", name);
    put_value(query, text);
}

/* Writes the texts in one parameter, separated by spaces. */
static bool put_texts(struct buffer *query, const char *parameter, const json_t *list)
{
    if (json_array_size(list) > 0)
        put_escaped(query, parameter, "");
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *text = json_string_value(json_array_get(list, i));

        if (text == NULL)
            return false;
        buffer_put_str(query, i > 0 ? "+" : "");
        put_value(query, text);
    }
    return json_is_array(list);
}

/* False if the value has the wrong type. */
static bool put_option(struct buffer *query, const struct option *option, const json_t *value)
{
    static const char *const states[] = {"open", "closed", "any"};
    const char *text = json_string_value(value);
    long long number = json_integer_value(value);
    char digits[32];

    switch (option->type) {
    case OPTION_TEXT:
        if (text != NULL && text[0] != '\0')
            put_escaped(query, option->parameter, text);
        return text != NULL;
    case OPTION_FLAG:
        if (json_is_true(value))
            put_escaped(query, option->parameter, option->set);
        return json_is_boolean(value);
    case OPTION_NUMBER:
        snprintf(digits, sizeof digits, "%lld", number);
        put_escaped(query, option->parameter, digits);
        return json_is_integer(value);
    case OPTION_STATE:
        if (!json_is_integer(value) || number < 0 || number > 2)
            return false;
        put_escaped(query, option->parameter, states[number]);
        return true;
    case OPTION_ACCOUNTS: /* a list for STATZ; a flag for GATEWAYZ and JSZ, which never list any */
        return json_is_boolean(value) || put_texts(query, option->parameter, value);
    }
    return false;
}

const char *server_request_put_query(struct bytes payload, struct buffer *query)
{
    json_t *object = load_object(payload);
    const char *wrong = object == NULL ? "the request" : NULL;

    for (size_t i = 0; wrong == NULL && i < sizeof options / sizeof options[0]; i++) {
        const json_t *value = json_object_get(object, options[i].member);

        if (value != NULL && !json_is_null(value) && !put_option(query, &options[i], value))
            wrong = options[i].member;
    }
    json_decref(object);
    return wrong;
}

bool server_request_read_number(struct bytes payload, const char *member, uint64_t *out)
{
    json_t *object = load_object(payload);
    const json_t *value = json_object_get(object, member);
    bool is_good = json_is_integer(value) && json_integer_value(value) >= 0;

    if (is_good)
        *out = (uint64_t)json_integer_value(value);
    json_decref(object);
    return is_good;
}

/* --- events ------------------------------------------------------------------------------------ */

static bool copy_text(const json_t *value, char *out, size_t size)
{
    return json_is_string(value) && text_copy(bytes_of_str(json_string_value(value)), out, size);
}

bool server_request_read_connections(struct bytes payload, struct server_connections *out)
{
    json_t *event = load_object(payload);
    const json_t *server = json_object_get(event, "server");
    const json_t *connections = json_object_get(event, "conns");
    json_int_t count = json_integer_value(connections);
    bool is_complete =
        copy_text(json_object_get(server, "id"), out->server_id, sizeof out->server_id) &&
        copy_text(json_object_get(event, "acc"), out->account, sizeof out->account) &&
        json_is_integer(connections) && count >= 0 && count <= INT32_MAX;

    out->connections = (uint32_t)count;
    json_decref(event);
    return is_complete;
}
