/* output: writes to standard output, for people or for scripts. Messages look like this:
 *
 *   default  [#1] orders.paid, reply to _INBOX.x    then headers, the payload, an empty line
 *   --raw    the payload's bytes and a line break
 *   --json   one object on each line (see json.h)
 *
 * In the default format, control bytes are shown as \xNN, so that messages cannot control the
 * terminal. Colour is used only on terminals. Output is buffered; call output_flush() before
 * waiting for anything. */
#ifndef NATTER_CLI_PRINT_OUTPUT_H
#define NATTER_CLI_PRINT_OUTPUT_H

#include "cli/base/command.h"
#include "lib/base/bytes.h"

#include <jansson.h>
#include <nats/nats.h>
#include <stdint.h>

struct output_message {
    natsMsg *msg;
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

/* These return false if standard output cannot be written. They report the first failure, unless the reader has
 * closed standard output. */
bool output_message(const struct output_message *m);
bool output_flush(void);

/* The same, but on terminals long lines continue below: see wrap.h. */
bool output_wrapped(struct bytes text, size_t indent);

/* The same for a formatted line, which it escapes, and cuts after OUTPUT_LINE_MAX bytes. */
#define OUTPUT_LINE_MAX 2048
__attribute__((format(printf, 2, 3))) bool output_line(size_t indent, const char *format, ...);

/* Prints a document on one line. */
bool output_json(const json_t *document);

/* The same for the whole answer of a command, which it flushes. */
bool output_document(const json_t *document);

/* The same for a part of a long answer: the contents of an array or object, which must not be empty, between two
 * texts. */
bool output_json_part(const char *before, const json_t *container, const char *after);

/* True if colour may be used. */
bool output_is_coloured(void);

/* True if lines may be longer than a terminal: with --wide, and in pipes and files. */
bool output_is_wide(void);

/* True if the reader of standard output has closed it. For pipes and sockets this is known even
 * without writing. */
bool output_is_closed(void);

#endif
