#include "lib/nats/leaf_connect.h"

#include "lib/base/buffer.h"
#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lib/nats/subject.h"
#include "lib/nats/trace_headers.h"

#include <stdio.h>
#include <stdlib.h>

#define SUBJECTS_BYTES_MAX ((size_t)64 << 10)

/* Subjects with blanks could not be told apart, and match nothing. */
static bool is_subject(const json_t *item)
{
    const char *text = json_string_value(item);

    return text != NULL && text[0] != '\0' && strpbrk(text, " \t\r\n") == NULL;
}

static enum status read_subjects(const json_t *list, char **out)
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
        if (!is_subject(item)) {
            buffer_fini(&text);
            return STATUS_BAD_CONNECT;
        }
        buffer_put_str(&text, json_string_value(item));
        buffer_put_str(&text, " ");
    }
    if (!text.has_failed)
        *out = bytes_dup(buffer_bytes(&text));
    buffer_fini(&text);
    return *out == NULL ? STATUS_OUT_OF_MEMORY : STATUS_OK;
}

static enum status read_own_fields(const json_t *object, struct leaf_connect *connect)
{
    const char *account = json_read_text_or_null(object, "remote_account");

    connect->is_hub = json_is_true(json_object_get(object, "is_hub"));
    if (account != NULL) {
        connect->remote_account = bytes_dup(bytes_of_str(account));
        if (connect->remote_account == NULL)
            return STATUS_OUT_OF_MEMORY;
    }
    return read_subjects(json_object_get(object, "deny_pub"), &connect->permissions.denied);
}

enum status leaf_connect_read(struct bytes json, struct leaf_connect *connect)
{
    json_t *object;
    enum status st;

    *connect = (struct leaf_connect){0};
    connect_init(&connect->common);
    st = connect_read(json, &connect->common);
    if (st != STATUS_OK) {
        connect_fini(&connect->common);
        return st;
    }
    object = json_read_with(json, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
    st = object == NULL ? STATUS_OUT_OF_MEMORY : read_own_fields(object, connect);
    json_decref(object);
    if (st != STATUS_OK)
        leaf_connect_fini(connect);
    return st;
}

void leaf_connect_fini(struct leaf_connect *connect)
{
    connect_forget_secrets(&connect->common);
    connect_fini(&connect->common);
    free(connect->remote_account);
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
                         : read_subjects(json_object_get(object, "allow"), &next.allowed);

    if (st == STATUS_OK)
        st = read_subjects(json_object_get(object, "deny"), &next.denied);
    json_decref(object);
    if (st != STATUS_OK) {
        leaf_permissions_fini(&next);
        return st;
    }
    leaf_permissions_fini(permissions);
    *permissions = next;
    return STATUS_OK;
}

bool leaf_permissions_deny(struct leaf_permissions *permissions, const char *subjects)
{
    const char *before = permissions->denied == NULL ? "" : permissions->denied;
    size_t size = strlen(before) + (subjects == NULL ? 0 : strlen(subjects)) + 1;
    char *denied;

    if (subjects == NULL || subjects[0] == '\0')
        return true;
    denied = malloc(size);
    if (denied == NULL)
        return false;
    snprintf(denied, size, "%s%s", before, subjects);
    free(permissions->denied);
    permissions->denied = denied;
    return true;
}

static bool is_listed(const char *subjects, struct bytes subject)
{
    struct bytes patterns = bytes_of_str(subjects);
    struct bytes pattern;

    while (bytes_take_word(&patterns, &pattern)) {
        if (subject_matches(pattern, subject))
            return true;
    }
    return false;
}

static bool is_for_servers(struct bytes subject)
{
    static const char *const prefixes[] = {"$LDS.", "_GR_.", "$GR.", "_R_.", "$JS.ACK."};

    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++) {
        if (bytes_start_with(subject, bytes_of_str(prefixes[i])))
            return true;
    }
    return false;
}

bool leaf_permissions_allow(const struct leaf_permissions *permissions, struct bytes subject)
{
    if (permissions->allowed == NULL && permissions->denied == NULL)
        return true;
    return is_for_servers(subject) ||
           ((permissions->allowed == NULL || is_listed(permissions->allowed, subject)) &&
            (permissions->denied == NULL || !is_listed(permissions->denied, subject)));
}

size_t leaf_permissions_bytes(const struct leaf_permissions *permissions)
{
    return (permissions->allowed == NULL ? 0 : strlen(permissions->allowed)) +
           (permissions->denied == NULL ? 0 : strlen(permissions->denied));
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
