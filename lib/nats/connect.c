#include "lib/nats/connect.h"

#include "lib/base/secret.h"
#include "lib/json/put.h"
#include "lib/json/read.h"

#include <stddef.h>
#include <stdlib.h>
#include <strings.h>

enum field_type { FLAG, NUMBER, TEXT, SECRET, HAS_TEXT /* a bool: the string is not empty */ };

struct field {
    const char *name;
    enum field_type type;
    size_t offset;
};

static const struct field fields[] = {
#define FIELD(name, type) {#name, type, offsetof(struct connect_options, name)}
    FIELD(verbose, FLAG),      FIELD(pedantic, FLAG),        FIELD(echo, FLAG),
    FIELD(headers, FLAG),      FIELD(no_responders, FLAG),   FIELD(tls_required, FLAG),
    FIELD(new_account, FLAG),  FIELD(protocol, NUMBER),      FIELD(name, TEXT),
    FIELD(lang, TEXT),         FIELD(version, TEXT),         FIELD(user, TEXT),
    FIELD(pass, SECRET),       FIELD(auth_token, SECRET),    FIELD(nkey, TEXT),
    FIELD(sig, SECRET),        FIELD(jwt, SECRET),           FIELD(account, HAS_TEXT),
    FIELD(cluster, TEXT),      FIELD(cluster_dynamic, FLAG), FIELD(heartbeats, FLAG),
    FIELD(publish_acks, FLAG),
#undef FIELD
};

#define FIELD_COUNT (sizeof fields / sizeof fields[0])

static bool owns_text(const struct field *f)
{
    return f->type == TEXT || f->type == SECRET;
}

static char **text_of(struct connect_options *options, const struct field *f)
{
    return (char **)(void *)((char *)options + f->offset);
}

static void free_text(char *text, const struct field *f)
{
    if (f->type == SECRET)
        secret_free(text);
    else
        free(text);
}

void connect_init(struct connect_options *options)
{
    *options = (struct connect_options){.verbose = true, .pedantic = true, .echo = true};
}

void connect_fini(struct connect_options *options)
{
    for (size_t i = 0; i < FIELD_COUNT; i++) {
        if (owns_text(&fields[i]))
            free_text(*text_of(options, &fields[i]), &fields[i]);
    }
    connect_init(options);
}

size_t connect_text_bytes(const struct connect_options *options)
{
    struct connect_options copy = *options;
    size_t bytes = 0;

    for (size_t i = 0; i < FIELD_COUNT; i++) {
        if (owns_text(&fields[i]) && *text_of(&copy, &fields[i]) != NULL)
            bytes += strlen(*text_of(&copy, &fields[i]));
    }
    return bytes;
}

void connect_forget_secrets(struct connect_options *options)
{
    for (size_t i = 0; i < FIELD_COUNT; i++) {
        if (fields[i].type != SECRET)
            continue;
        free_text(*text_of(options, &fields[i]), &fields[i]);
        *text_of(options, &fields[i]) = NULL;
    }
}

static const struct field *find_field(const char *name)
{
    for (size_t i = 0; i < FIELD_COUNT; i++) {
        if (strcasecmp(fields[i].name, name) == 0)
            return &fields[i];
    }
    return NULL;
}

/* Frees the texts of <a> that are not in <b>. */
static void free_replaced_texts(struct connect_options *a, struct connect_options *b)
{
    for (size_t i = 0; i < FIELD_COUNT; i++) {
        const struct field *f = &fields[i];

        if (owns_text(f) && *text_of(a, f) != *text_of(b, f))
            free_text(*text_of(a, f), f);
    }
}

/* Rejects texts that contain NUL: they would be cut there, which must not happen to a password. */
static enum status copy_json_text(const json_t *value, char **out)
{
    struct bytes text;

    if (!json_is_string(value))
        return STATUS_BAD_CONNECT;
    text = bytes_of(json_string_value(value), json_string_length(value));
    *out = NULL;
    if (text.len == 0)
        return STATUS_OK;
    if (memchr(text.data, '\0', text.len) != NULL)
        return STATUS_BAD_CONNECT;
    *out = bytes_dup(text);
    return *out != NULL ? STATUS_OK : STATUS_OUT_OF_MEMORY;
}

/* Sets one field of <next>, which may still share texts with <current>. */
static enum status set_field(const struct field *f, const json_t *value,
                             struct connect_options *current, struct connect_options *next)
{
    json_int_t number;
    char *text;
    enum status st;

    switch (f->type) {
    case FLAG:
        if (!json_is_boolean(value))
            return STATUS_BAD_CONNECT;
        *(bool *)((char *)next + f->offset) = json_is_true(value);
        return STATUS_OK;
    case NUMBER:
        if (!json_is_integer(value))
            return STATUS_BAD_CONNECT;
        number = json_integer_value(value);
        *(int32_t *)(void *)((char *)next + f->offset) =
            number < INT32_MIN || number > INT32_MAX ? -1 : (int32_t)number;
        return STATUS_OK;
    case HAS_TEXT:
        if (!json_is_string(value))
            return STATUS_BAD_CONNECT;
        *(bool *)((char *)next + f->offset) = json_string_length(value) > 0;
        return STATUS_OK;
    case TEXT:
    case SECRET:
        st = copy_json_text(value, &text);
        if (st != STATUS_OK)
            return st;
        if (*text_of(next, f) != *text_of(current, f)) /* the field is repeated */
            free_text(*text_of(next, f), f);
        *text_of(next, f) = text;
        return STATUS_OK;
    }
    return STATUS_BAD_CONNECT;
}

static enum status read_fields(json_t *object, struct connect_options *current,
                               struct connect_options *next)
{
    const char *name;
    json_t *value;

    if (json_is_null(object)) /* has no fields; nats-server accepts it */
        return STATUS_OK;
    if (!json_is_object(object))
        return STATUS_BAD_CONNECT;
    json_object_foreach(object, name, value)
    {
        const struct field *f = find_field(name);
        enum status st = STATUS_OK;

        if (f != NULL && !json_is_null(value))
            st = set_field(f, value, current, next);
        if (st != STATUS_OK)
            return st;
    }
    return STATUS_OK;
}

enum status connect_read(struct bytes json, struct connect_options *options)
{
    struct connect_options next = *options;
    bool lacks_memory;
    json_t *object = json_read_with(json, JSON_DECODE_ANY | JSON_ALLOW_NUL, &lacks_memory);
    enum status st;

    if (object == NULL)
        return lacks_memory ? STATUS_OUT_OF_MEMORY : STATUS_BAD_CONNECT;
    st = read_fields(object, options, &next);
    json_decref(object);
    if (st != STATUS_OK) {
        free_replaced_texts(&next, options);
        return st;
    }
    free_replaced_texts(options, &next);
    *options = next;
    return STATUS_OK;
}

/* ---- writing ---- */

/* Same fields in the same order as nats-server. */
size_t connect_write_route(const struct route_connect *connect, char *out, size_t cap)
{
    struct buffer line = buffer_over(out, cap);

    buffer_put_str(&line, "CONNECT ");
    json_put_open(&line, NULL, '{');
    json_put_flag(&line, "echo", true);
    json_put_flag(&line, "verbose", false);
    json_put_flag(&line, "pedantic", false);
    json_put_exact(&line, "user", connect->user);
    json_put_exact(&line, "pass", connect->pass);
    json_put_exact(&line, "sig", connect->sig);
    json_put_flag(&line, "tls_required", connect->tls_required);
    json_put_flag(&line, "headers", true);
    json_put_exact(&line, "name", connect->name);
    json_put_exact(&line, "cluster", connect->cluster);
    json_put_flag(&line, "cluster_dynamic", connect->cluster_dynamic);
    json_put_flag(&line, "lnoc", true);
    json_put_flag(&line, "lnocu", true);
    buffer_put_str(&line, "}\r\n");
    return line.has_failed ? 0 : line.len;
}
