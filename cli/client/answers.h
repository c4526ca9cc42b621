/* answers: sends one request, and collects the answers that are JSON objects.
 *
 * Threads   The main thread.
 * Limits    Answers beyond ANSWERS_BYTES_MAX are left out, with a notice. */
#ifndef NATTER_CLI_CLIENT_ANSWERS_H
#define NATTER_CLI_CLIENT_ANSWERS_H

#include "cli/client/connection.h"

#include <jansson.h>

#define ANSWERS_BYTES_MAX (16 << 20)
#define ANSWERS_SILENCE_MS 300 /* ends the wait for further answers */

struct answers_request {
    const char *subject;
    const char *payload;
    int64_t timeout_ms;
    bool wants_all; /* otherwise only the first answer */
};

/* On COMMAND_DONE, *list is an array of at least one object, each with a further member "rtt_ms"; the
 * caller frees it. Otherwise *list is NULL. The caller reports COMMAND_NO_RESPONDERS and
 * COMMAND_TIMED_OUT; other errors have been reported. */
enum command_status answers_collect(struct connection *c, const struct answers_request *request,
                                    json_t **list);

/* Asks the server for the user, account and permissions of this connection: "data" of *list's only
 * item. nats-server 2.9 does not answer that. */
enum command_status answers_about_user(struct connection *c, int64_t timeout_ms, json_t **list);

#endif
