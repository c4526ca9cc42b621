/* message_json: a message as one line of JSON.
 *
 *   {"subject":"orders.paid","reply":"_INBOX.x","headers":{"Trace":["a1"]},"payload":"hello"}
 *
 * "reply", "headers", "rtt_ms" and "time" are left out if there is no value. A payload that is not UTF-8
 * is written as "payload_base64" instead of "payload". Subjects and headers that are not UTF-8
 * are read as Latin-1. */
#ifndef NATTER_CLI_PRINT_MESSAGE_JSON_H
#define NATTER_CLI_PRINT_MESSAGE_JSON_H

#include "cli/print/output.h"

#include <jansson.h>

json_t *json_of_message(const struct output_message *m);

#endif
