#include "cli/client/outgoing.h"

#include "cli/base/report.h"
#include "lib/nats/header_list.h"
#include "lib/nats/headers.h"
#include "lib/nats/subject.h"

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

static void put_headers(struct buffer *block, const struct args_list *own, struct bytes copied)
{
    HEADER_LIST_AUTO list = header_list_read(copied);

    buffer_put_str(block, HEADERS_VERSION "\r\n");
    for (size_t i = 0; i < list.count; i++)
        BUFFER_FORMAT(block, "%: %\r\n", list.items[i].name, list.items[i].value);
    for (size_t i = 0; i < own->count; i++) {
        struct bytes value = bytes_of_str(own->items[i]);
        struct bytes name = bytes_take_until(&value, ':');

        BUFFER_FORMAT(block, "%: %\r\n", name, bytes_trim(value));
    }
    buffer_put_str(block, "\r\n");
}

enum connection_result outgoing_publish(struct connection *c, const struct outgoing *out,
                                        struct bytes copied)
{
    struct nats_message message = {.subject = bytes_of_str(out->subject),
                                   .reply = bytes_of_str(out->reply != NULL ? out->reply : ""),
                                   .payload = out->payload};
    struct buffer block = {.max = SIZE_MAX};
    enum connection_result result;

    if (copied.len > 0 || out->headers->count > 0)
        put_headers(&block, out->headers, copied);
    message.headers = buffer_bytes(&block);
    result = block.has_failed ? CONNECTION_NO_MEMORY : connection_publish(c, &message);
    buffer_fini(&block);
    return result;
}
