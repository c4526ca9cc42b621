/* answers: sends requests, and receives their answers in JSON.
 *
 * Limits    answers_collect() leaves out answers beyond ANSWERS_BYTES_MAX, with a notice. */
#ifndef NATTER_CLI_CLIENT_ANSWERS_H
#define NATTER_CLI_CLIENT_ANSWERS_H

#include "cli/client/inbox.h"

#include <jansson.h>

#define ANSWERS_BYTES_MAX (16 << 20)
#define ANSWERS_SILENCE_MS 300 /* ends the wait for further answers */

/* An inbox. Set the first members, and leave the others zero. Once <status> is an error, which the caller reports, only
 * answers_close() does anything. */
struct answers {
    struct connection *connection;
    int64_t timeout_ms; /* from <sent_ns>, for all answers */

    enum connection_result status;
    char inbox[CONNECTION_INBOX_SIZE];
    uint64_t sid;
    struct inbox received;
    uint64_t sent_ns; /* of answers_open(), or the last answers_ask() */
    size_t bytes;     /* of all answers so far */
    json_t *last;     /* valid until the next call; NULL: it is not JSON */
    double rtt_ms;    /* of <last> */
};

/* Subscribes to a new subject from connection_make_inbox(). */
void answers_open(struct answers *a, const char *prefix);
void answers_ask(struct answers *a, const char *subject, const char *payload);

/* Waits for an answer, but at most <wait_ms>. False: see <status>, which may be CONNECTION_TIMED_OUT. */
bool answers_next(struct answers *a, int64_t wait_ms);
void answers_close(struct answers *a);

struct answers_request {
    const char *subject;
    const char *payload;
    int64_t timeout_ms;
    bool wants_all; /* otherwise only the first answer */
};

/* On COMMAND_DONE, *list is an array of at least one object, each with a further member "rtt_ms"; the
 * caller frees it. It does so after errors, too. The caller reports COMMAND_NO_RESPONDERS and
 * COMMAND_TIMED_OUT; other errors have been reported. */
enum command_status answers_collect(struct connection *c, const struct answers_request *request,
                                    json_t **list);

/* Asks the server for the user, account and permissions of this connection: "data" of *list's only
 * item. nats-server 2.9 does not answer that. */
enum command_status answers_about_user(struct connection *c, int64_t timeout_ms, json_t **list);

#endif
