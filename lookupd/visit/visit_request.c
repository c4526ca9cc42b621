#include "lookupd/visit/visit_request.h"

#include "lib/base/random.h"
#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lib/nats/headers.h"
#include "lib/nats/subject.h"
#include "lib/nats/version.h"

#include <inttypes.h>
#include <stdio.h>

#define GREETING_MAX ((size_t)1 << 20)
#define INBOX_SIZE 40

/* Returns an empty text if the member is missing. False if it is no string. */
static bool read_text(const json_t *body, const char *name, struct bytes *out)
{
    const json_t *value = json_object_get(body, name);

    *out = json_is_string(value) ? bytes_of(json_string_value(value), json_string_length(value))
                                 : bytes_of_str("");
    return value == NULL || json_is_null(value) || json_is_string(value);
}

static void put_connect(struct buffer *out, struct bytes user, struct bytes password,
                        struct bytes token, bool is_request)
{
    buffer_put_str(out,
                   "CONNECT {\"verbose\":false,\"pedantic\":true,\"protocol\":1,\"headers\":true,"
                   "\"name\":\"natter-lookupd\",\"lang\":\"" NATTER_LANGUAGE
                   "\",\"version\":\"" NATTER_VERSION "\"");
    if (is_request)
        json_put_flag(out, "no_responders", true);
    if (user.len > 0) {
        json_put_text(out, "user", user);
        json_put_text(out, "pass", password);
    }
    if (token.len > 0)
        json_put_text(out, "auth_token", token);
    buffer_put_str(out, "}\r\n");
}

static bool has_line_end(struct bytes text)
{
    return text.len > 0 &&
           (memchr(text.data, '\r', text.len) != NULL ||
            memchr(text.data, '\n', text.len) != NULL || memchr(text.data, '\0', text.len) != NULL);
}

/* Writes the block of headers, or nothing if there are none. */
static bool put_headers(struct buffer *out, json_t *headers)
{
    const char *key;
    json_t *value;

    if (headers == NULL || json_is_null(headers))
        return true;
    if (!json_is_object(headers))
        return false;
    if (json_object_size(headers) == 0)
        return true;
    buffer_put_str(out, HEADERS_VERSION "\r\n");
    json_object_foreach(headers, key, value)
    {
        struct bytes name = bytes_of_str(key);
        struct bytes text = bytes_of(json_string_value(value), json_string_length(value));

        if (name.len == 0 || !bytes_is_word(name) || strchr(key, ':') != NULL ||
            !json_is_string(value) || has_line_end(text))
            return false;
        buffer_put(out, name);
        buffer_put_str(out, ": ");
        buffer_put(out, text);
        buffer_put_str(out, "\r\n");
    }
    buffer_put_str(out, "\r\n");
    return true;
}

static void put_message(struct buffer *out, struct bytes subject, struct bytes reply,
                        struct bytes headers, struct bytes payload)
{
    buffer_put_str(out, headers.len > 0 ? "HPUB " : "PUB ");
    buffer_put(out, subject);
    buffer_put_str(out, " ");
    buffer_put(out, reply);
    if (headers.len > 0)
        buffer_printf(out, " %zu", headers.len);
    buffer_printf(out, " %zu\r\n", headers.len + payload.len);
    buffer_put(out, headers);
    buffer_put(out, payload);
    buffer_put_str(out, "\r\nPING\r\n");
}

/* Subscribes to <reply>. If it is empty, makes one in <inbox> that others cannot guess. False if that fails. */
static bool add_inbox(struct buffer *greeting, struct bytes *reply, char inbox[INBOX_SIZE])
{
    uint64_t random[2];

    if (reply->len == 0) {
        if (!random_secure(random, sizeof random))
            return false;
        snprintf(inbox, INBOX_SIZE, "_INBOX.%016" PRIx64 "%016" PRIx64, random[0], random[1]);
        *reply = bytes_of_str(inbox);
    }
    buffer_put_str(greeting, "SUB ");
    buffer_put(greeting, *reply);
    buffer_put_str(greeting, " 1\r\nUNSUB 1 1\r\n");
    return true;
}

/* 0 if it is invalid. */
static uint32_t read_timeout_ms(const json_t *body)
{
    const json_t *value = json_object_get(body, "timeout_ms");
    json_int_t ms = value == NULL ? VISIT_TIMEOUT_MS : json_integer_value(value);

    return ms > 0 && ms <= VISIT_TIMEOUT_MS_MAX ? (uint32_t)ms : 0;
}

/* Appends the message to publish. Returns NULL, or the code of an error. */
static const char *add_message(const json_t *body, struct bytes subject, bool is_request,
                               struct buffer *greeting)
{
    char inbox[INBOX_SIZE];
    struct bytes payload;
    struct bytes reply;
    struct buffer headers;
    const char *error = NULL;

    if (!read_text(body, "payload", &payload))
        return "INVALID_ARG_PAYLOAD";
    if (!read_text(body, "reply", &reply) || !bytes_is_word(reply) ||
        (reply.len > 0 && subject_check_publish(reply) != STATUS_OK))
        return "INVALID_ARG_REPLY";
    if (is_request && read_timeout_ms(body) == 0)
        return "INVALID_ARG_TIMEOUT_MS";
    if (is_request && !add_inbox(greeting, &reply, inbox))
        return "MISSING_ARG_REPLY";
    buffer_init(&headers, GREETING_MAX);
    if (!put_headers(&headers, json_object_get(body, "headers")))
        error = "INVALID_ARG_HEADERS";
    else
        put_message(greeting, subject, reply, buffer_bytes(&headers), payload);
    buffer_fini(&headers);
    return error;
}

static const char *read_body(const json_t *body, enum api_visit kind, struct visit *out)
{
    bool is_listener = kind == API_LISTEN;
    struct bytes subject;
    struct bytes user;
    struct bytes password;
    struct bytes token;
    struct buffer greeting;
    const char *error = NULL;

    if (!read_text(body, "subject", &subject) || subject.len > VISIT_SUBJECT_MAX ||
        !bytes_is_word(subject))
        return "INVALID_ARG_SUBJECT";
    if (subject.len == 0)
        return "MISSING_ARG_SUBJECT";
    if ((is_listener ? subject_check_subscription(subject) : subject_check_publish(subject)) !=
        STATUS_OK)
        return "INVALID_ARG_SUBJECT";
    if (!read_text(body, "user", &user) || !read_text(body, "password", &password) ||
        !read_text(body, "token", &token))
        return "INVALID_ARG_USER";
    buffer_init(&greeting, GREETING_MAX);
    put_connect(&greeting, user, password, token, kind == API_REQUEST);
    if (!is_listener)
        error = add_message(body, subject, kind == API_REQUEST, &greeting);
    if (error == NULL && greeting.has_failed)
        error = "OUT_OF_MEMORY";
    if (error != NULL)
        buffer_fini(&greeting);
    else if (is_listener)
        visit_init_listener(out, &greeting, subject);
    else
        visit_init(out, &greeting);
    if (error == NULL && kind == API_REQUEST)
        out->timeout_ms = read_timeout_ms(body);
    return error;
}

const char *visit_request_read(struct bytes body, enum api_visit kind, struct visit *out)
{
    json_t *json = json_read(body);
    const char *error = json_is_object(json) ? read_body(json, kind, out) : "INVALID_BODY";

    json_decref(json);
    return error;
}
