/* outgoing: checks and publishes messages.
 *
 * libnats sends subjects unchanged. With a space or a line break inside, the server would read a
 * different operation. So all user input is checked here first.
 *
 * Ownership  Points into the command's options. */
#ifndef NATTER_CLI_CLIENT_OUTGOING_H
#define NATTER_CLI_CLIENT_OUTGOING_H

#include "cli/base/args.h"
#include "lib/base/bytes.h"

#include <nats/nats.h>
#include <stdbool.h>

enum outgoing_subject_use {
    OUTGOING_TO_PUBLISH,  /* without wildcards */
    OUTGOING_TO_SUBSCRIBE /* may contain wildcards */
};

/* Reports an invalid subject and returns false. <what> names it in the error, such as "subject"
 * or "--reply". */
bool outgoing_check_subject(const char *what, const char *subject, enum outgoing_subject_use use);

/* Reports an invalid queue group and returns false. */
bool outgoing_check_queue(const char *queue);

/* Reports a header that is not "Key: value" and returns false. */
bool outgoing_check_headers(const struct args_list *headers);

struct outgoing {
    const char *subject;
    const char *reply;               /* may be NULL */
    const struct args_list *headers; /* already checked; each is "Key: value" */
    struct bytes payload;
};

/* Publishes a message. If <copied> is not NULL, its headers are added. */
natsStatus outgoing_publish(natsConnection *nats, const struct outgoing *out, natsMsg *copied);

#endif
