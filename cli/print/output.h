/* output: writes to standard output, in human-readable or machine-readable form. Messages look like this:
 *
 *   default  [#1] orders.paid, reply to _INBOX.x    then headers, the payload, an empty line
 *   --raw    the payload's bytes and a line break
 *   --json   {"subject":"orders.paid","reply":"_INBOX.x","headers":{"Trace":["a1"]},"payload":"hello"}
 *
 * JSON leaves out members without a value. A payload that is not UTF-8 becomes "payload_base64". In subjects and
 * headers, such bytes become U+FFFD.
 *
 * In the default format, control bytes are shown as \xNN, so that messages cannot control the
 * terminal. Colour is used only on terminals. Output is buffered; call output_flush() before
 * waiting for anything. */
#ifndef NATTER_CLI_PRINT_OUTPUT_H
#define NATTER_CLI_PRINT_OUTPUT_H

#include "cli/base/command.h"
#include "lib/nats/nats_client.h"

#include <jansson.h>
#include <stdint.h>

struct output_message {
    const struct nats_message *parts;
    uint64_t number; /* from 1 */
    /* Replaces the subject in the default format, such as "reply in 0.31 ms"; NULL: none. */
    const char *heading;
    /* Shown before the subject, and as "time" in JSON; NULL: none. */
    const char *time;
    bool hides_payload;
    double rtt_ms; /* for JSON; negative: unknown */
};

/* main() calls it before a command runs. Returns false if --raw and --json are combined, after
 * reporting the error. */
bool output_open(const struct command_common *common);

/* Call it before measuring characters: messages and answers are UTF-8, whatever the locale is. */
void output_use_utf8(void);

/* From now on, the loop runs while standard output is full, so that messages are still received. Call it before
 * anything is printed. */
void output_share_loop(void);

/* These return false if any output so far could not be written, so the functions below return nothing. The first
 * failure is reported, unless the reader has closed standard output. */
bool output_message(const struct output_message *m);
bool output_flush(void);

/* Notes that some output is missing for lack of memory. */
void output_fail(void);

/* Prints a line. On terminals, a long one continues below: see wrap.h. */
void output_wrapped(struct bytes text, size_t indent);

/* The same for a formatted line, which it escapes, and cuts after OUTPUT_LINE_MAX bytes. */
#define OUTPUT_LINE_MAX 2048
__attribute__((format(printf, 2, 3))) void output_line(size_t indent, const char *format, ...);

/* Prints a document on one line. */
void output_json(const json_t *document);

/* The same for a part of a long answer: the contents of an array or object, which must not be empty, between two
 * texts. */
void output_json_part(const char *before, const json_t *container, const char *after);

/* With --json, prints <document> and returns true. Otherwise the caller prints it as text. */
bool output_if_json(const json_t *document);

/* True if colour may be used. */
bool output_is_coloured(void);

/* Returns <sequence> if colour may be used, otherwise "". */
const char *output_colour(const char *sequence);

/* True if lines may be longer than a terminal: with --wide, and in pipes and files. */
bool output_is_wide(void);

/* True if the reader of standard output has closed it. For pipes and sockets this is known even
 * without writing. */
bool output_is_closed(void);

#endif
