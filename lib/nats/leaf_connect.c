#include "lib/nats/leaf_connect.h"

#include "lib/base/buffer.h"
#include "lib/base/text.h"
#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lib/nats/trace_headers.h"

#include <stdlib.h>

#define SUBJECTS_BYTES_MAX ((size_t)64 << 10)

/* Subjects with blanks could not be told apart, and match nothing. */
static bool is_subject(const json_t *item)
{
    const char *text = json_string_value(item);

    return text != NULL && text[0] != '\0' && strpbrk(text, " \t\r\n") == NULL;
}

static bool names_queue_group(const json_t *item)
{
    return json_is_string(item) && strpbrk(json_string_value(item), " \t") != NULL;
}

static enum status read_subjects(const json_t *list, bool skips_groups, char **out)
{
    struct buffer text;
    const json_t *item;
    size_t i;

    if (list == NULL || json_is_null(list) || (json_is_array(list) && json_array_size(list) == 0))
        return STATUS_OK;
    if (!json_is_array(list))
        return STATUS_BAD_CONNECT;
    if (json_array_size(list) > LEAF_PERMISSIONS_MAX)
        return STATUS_LINE_TOO_LONG;
    buffer_init(&text, SUBJECTS_BYTES_MAX);
    json_array_foreach((json_t *)(uintptr_t)list, i, item)
    {
        if (skips_groups && names_queue_group(item))
            continue;
        if (!is_subject(item)) {
            buffer_fini(&text);
            return STATUS_BAD_CONNECT;
        }
        buffer_put_str(&text, json_string_value(item));
        buffer_put_str(&text, " ");
    }
    *out = buffer_finish(&text);
    return *out == NULL ? STATUS_OUT_OF_MEMORY : STATUS_OK;
}

static enum status read_own_fields(const json_t *object, struct leaf_connect *connect)
{
    connect->is_hub = json_is_true(json_object_get(object, "is_hub"));
    connect->isolate = json_is_true(json_object_get(object, "isolate"));
    connect->natter_proto = json_integer_value(json_object_get(object, "natter_proto"));
    if (!text_dup(json_read_text_or_null(object, "remote_account"), &connect->remote_account) ||
        !text_dup(json_read_text_or_null(object, "domain"), &connect->domain))
        return STATUS_OUT_OF_MEMORY;
    return read_subjects(json_object_get(object, "deny_pub"), false, &connect->permissions.denied);
}

enum status leaf_connect_read(struct bytes json, struct leaf_connect *connect)
{
    json_t *object;
    enum status st;

    *connect = (struct leaf_connect){0};
    connect_init(&connect->common);
    st = connect_read(json, &connect->common);
    if (st != STATUS_OK)
        return st;
    object = json_read_with(json, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
    st = object == NULL ? STATUS_OUT_OF_MEMORY : read_own_fields(object, connect);
    json_decref(object);
    if (st != STATUS_OK)
        leaf_connect_fini(connect);
    return st;
}

void leaf_connect_fini(struct leaf_connect *connect)
{
    connect_fini(&connect->common);
    free(connect->remote_account);
    free(connect->domain);
    leaf_permissions_fini(&connect->permissions);
    *connect = (struct leaf_connect){0};
}

void leaf_permissions_fini(struct leaf_permissions *permissions)
{
    free(permissions->allowed);
    free(permissions->denied);
    *permissions = (struct leaf_permissions){0};
}

enum status leaf_permissions_read(const char *json, struct leaf_permissions *permissions)
{
    struct leaf_permissions next = {0};
    json_t *object = json == NULL ? json_object() : json_read(bytes_of_str(json));
    enum status st = object == NULL
                         ? STATUS_OUT_OF_MEMORY
                         : read_subjects(json_object_get(object, "allow"), true, &next.allowed);

    if (st == STATUS_OK)
        st = read_subjects(json_object_get(object, "deny"), true, &next.denied);
    json_decref(object);
    if (st != STATUS_OK) {
        leaf_permissions_fini(&next);
        return st;
    }
    leaf_permissions_fini(permissions);
    *permissions = next;
    return STATUS_OK;
}

char *leaf_permissions_write(const struct leaf_permissions *permissions)
{
    struct buffer out;

    if (permissions->allowed == NULL && permissions->denied == NULL)
        return NULL;
    buffer_init(&out, SIZE_MAX);
    json_put_open(&out, NULL, '{');
    json_put_words(&out, "allow", permissions->allowed);
    json_put_words(&out, "deny", permissions->denied);
    json_put_close(&out, '}');
    return buffer_finish(&out);
}

size_t leaf_connect_write(const struct leaf_connect_fields *fields, char *out, size_t cap)
{
    struct buffer line = buffer_over(out, cap);

    buffer_put_str(&line, "CONNECT ");
    json_put_open(&line, NULL, '{');
    json_put_exact(&line, "version", fields->version);
    json_put_exact(&line, "server_id", fields->server_id);
    json_put_exact(&line, "name", fields->name);
    json_put_exact(&line, "cluster", fields->cluster);
    json_put_flag(&line, "headers", true);
    json_put_number(&line, "protocol", TRACE_PROTOCOL);
    json_put_exact(&line, "user", fields->user);
    json_put_exact(&line, "pass", fields->pass);
    json_put_exact(&line, "auth_token", fields->token);
    json_put_exact(&line, "jwt", fields->jwt);
    json_put_exact(&line, "nkey", fields->nkey);
    json_put_exact(&line, "sig", fields->signature);
    json_put_exact(&line, "remote_account", fields->account);
    json_put_flag(&line, "is_hub", fields->is_hub);
    if (fields->isolate)
        json_put_flag(&line, "isolate", true);
    if (fields->natter_proto != 0)
        json_put_number(&line, "natter_proto", (uint64_t)fields->natter_proto);
    json_put_words(&line, "deny_pub", fields->denied);
    buffer_put_str(&line, "}\r\n");
    return line.has_failed ? 0 : line.len;
}

uint64_t leaf_version_number(const char *version)
{
    struct bytes rest;
    uint64_t number = 0;

    if (version == NULL)
        return 0;
    rest = bytes_of(version, strcspn(version, "-+"));
    bytes_skip(&rest, "v");
    for (int i = 0; i < 3; i++) {
        uint64_t part;

        if (!bytes_to_u64(i < 2 ? bytes_take_until(&rest, '.') : rest, UINT16_MAX, &part))
            return 0;
        number = number << 16 | part;
    }
    return number;
}
