#include "cli/client/outgoing.h"

#include "cli/base/report.h"
#include "cli/print/headers.h"
#include "lib/nats/subject.h"

#include <stdlib.h>
#include <string.h>

/* Describes what is wrong with one token of a subject. NULL if it is valid. */
static const char *find_error(struct bytes token, bool is_last, enum outgoing_subject_use use)
{
    if (token.len == 0)
        return "contains an empty token";
    if (!bytes_is_word(token))
        return "contains a space or a control character";
    if (use == OUTGOING_TO_PUBLISH && subject_has_wildcard(token))
        return "contains a wildcard; only subscriptions may";
    if (subject_is_tail(token) && !is_last)
        return "contains a '>' that is not the last token";
    return NULL;
}

bool outgoing_check_subject(const char *what, const char *subject, enum outgoing_subject_use use)
{
    struct bytes rest = bytes_of_str(subject);
    struct bytes token;
    const char *error = rest.len == 0 ? "is empty" : NULL;

    while (error == NULL && subject_next_token(&rest, &token))
        error = find_error(token, rest.data == NULL, use);
    if (error != NULL)
        report_error("%s '%s' %s", what, subject, error);
    return error == NULL;
}

bool outgoing_check_queue(const char *queue)
{
    if (*queue != '\0' && bytes_is_word(bytes_of_str(queue)))
        return true;
    return report_error("--queue '%s' is empty or contains a space", queue);
}

bool outgoing_check_headers(const struct args_list *headers)
{
    for (size_t i = 0; i < headers->count; i++) {
        const char *header = headers->items[i];
        size_t key_len = strcspn(header, ":");

        if (key_len == 0 || header[key_len] == '\0' || strcspn(header, " \t") < key_len ||
            strpbrk(header, "\r\n") != NULL)
            return report_error("invalid header '%s'; write 'Key: value' on one line", header);
    }
    return true;
}

static natsStatus add_header(natsMsg *msg, const char *header)
{
    size_t key_len = strcspn(header, ":");
    const char *value = header + key_len + 1;
    char *key = bytes_dup(bytes_of(header, key_len));
    natsStatus s;

    if (key == NULL)
        return NATS_NO_MEMORY;
    value += strspn(value, " \t");
    s = natsMsgHeader_Add(msg, key, value);
    free(key);
    return s;
}

struct header_copy {
    natsMsg *to;
    natsStatus status;
};

static void copy_header(const char *key, const char *const *values, int value_count, void *arg)
{
    struct header_copy *copy = arg;

    for (int i = 0; copy->status == NATS_OK && i < value_count; i++)
        copy->status = natsMsgHeader_Add(copy->to, key, values[i]);
}

static natsStatus copy_headers(natsMsg *to, natsMsg *from)
{
    struct header_copy copy = {.to = to, .status = NATS_OK};
    natsStatus s = headers_visit(from, copy_header, &copy);

    return s != NATS_OK ? s : copy.status;
}

natsStatus outgoing_publish(natsConnection *nats, const struct outgoing *out, natsMsg *copied)
{
    natsMsg *msg = NULL;
    const char *data = out->payload.data;
    int len = (int)out->payload.len;
    natsStatus s;

    /* Only headers need a natsMsg, which costs a copy, and wakes another thread of libnats to free it. */
    if (copied == NULL && out->headers->count == 0) {
        return out->reply == NULL
                   ? natsConnection_Publish(nats, out->subject, data, len)
                   : natsConnection_PublishRequest(nats, out->subject, out->reply, data, len);
    }
    s = natsMsg_Create(&msg, out->subject, out->reply, data, len);
    if (s == NATS_OK && copied != NULL)
        s = copy_headers(msg, copied);
    for (size_t i = 0; s == NATS_OK && i < out->headers->count; i++)
        s = add_header(msg, out->headers->items[i]);
    if (s == NATS_OK)
        s = natsConnection_PublishMsg(nats, msg);
    natsMsg_Destroy(msg);
    return s;
}
