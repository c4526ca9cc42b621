/* outgoing: checks and publishes messages.
 *
 * With a space or a line break inside a subject, the server would read a different operation.
 * So all user input is checked here first.
 *
 * Ownership  Points into the command's options. */
#ifndef NATTER_CLI_CLIENT_OUTGOING_H
#define NATTER_CLI_CLIENT_OUTGOING_H

#include "cli/base/args.h"
#include "cli/client/connection.h"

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

/* Publishes a message, with the headers in the block <copied> before its own. That block may be empty. */
enum connection_result outgoing_publish(struct connection *c, const struct outgoing *out,
                                        struct bytes copied);

#endif
