/* headers: header blocks of messages. The broker forwards most of them unchanged.
 *
 * A block is "NATS/1.0", an optional status, CR LF, lines of "key:value" CR LF, and an empty line.
 *
 * Threads   any.
 * Cost      Searches and copies take time for each byte, but not for each line: a block may have 500,000 of them. */
#ifndef NATTER_LIB_NATS_HEADERS_H
#define NATTER_LIB_NATS_HEADERS_H

#include "lib/base/buffer.h"
#include "lib/base/bytes.h"

/* Start of each block. */
#define HEADERS_VERSION "NATS/1.0"

/* Reply to a request that has no subscribers; it has no payload. */
#define HEADERS_NO_RESPONDERS HEADERS_VERSION " 503\r\n\r\n"
#define HEADERS_NO_RESPONDERS_LEN (sizeof HEADERS_NO_RESPONDERS - 1)

/* natter only: in an empty message that ends a last value. Its value is LAST_VALUE_DELETED, or another reason. */
#define LAST_VALUE_DELETED_HEADER "Nats-Last-Value-Deleted"
#define LAST_VALUE_DELETED "deleted"

/* natter only: the node adds the first to stored messages, and the second to those that answer a request. */
#define LAST_VALUE_AGE_HEADER "Nats-Last-Value-Age"
#define LAST_VALUE_SUBJECT_HEADER "Nats-Subject"

/* As in JetStream: with the value "sub", a message removes the earlier stored messages of its subject. */
#define ROLLUP_HEADER "Nats-Rollup"

/* As in JetStream: the store ignores a message that repeats the id of a recent one. */
#define MESSAGE_ID_HEADER "Nats-Msg-Id"

/* natter only: the application's version of a last value. The highest wins. */
#define VERSION_HEADER "Nats-Version"

/* natter only: how long a job may wait in a work queue, such as "1500ms". JetStream would refuse "Nats-TTL". */
#define JOB_TTL_HEADER "Natter-TTL"

/* natter only: the seconds after which a stored value ends, as in MQTT 5. 0: never. */
#define MESSAGE_EXPIRY_HEADER "Mqtt-Message-Expiry"

/* natter only: in a status 503, the name of the reason why the job has reached no worker. */
#define JOB_LOST_HEADER "Nats-Job-Lost"

/* A copy of a block ends after about so many lines that are malformed, or that mention a name which it leaves out. */
#define HEADERS_ODD_LINES_MAX 1024

enum headers_verdict {
    HEADERS_VALID,
    HEADERS_TRACED, /* valid, and one of them is TRACE_HEADER_DEST (trace_headers.h) */
    HEADERS_MALFORMED
};

/* Checks any bytes against the grammar of NATS (ADR-4). Client libraries throw, crash or drop all headers if a block
 * breaks it. A status is a space and three digits, and optionally a space and a text. A name has visible ASCII
 * characters other than ':'. A value may be empty, and has any bytes other than CR and LF.
 *
 * This runs for each message with headers that a client publishes, and takes some time for each line. */
enum headers_verdict headers_check(struct bytes block);

/* Takes the next line from the front of a block, without LF or CR LF. Accepts any bytes. False after the last one. */
bool headers_take_line(struct bytes *block, struct bytes *line);

/* Splits a line at its first colon, and removes the blanks around the value. False if the name or the value is
 * empty. */
bool headers_split(struct bytes line, struct bytes *name, struct bytes *value);

/* Returns the value of the first line that <begin> introduces, such as "\nName:", or an empty text. Case matters. */
struct bytes headers_value(struct bytes block, struct bytes begin);

/* Returns the value of the first header with this name in any case, or an empty text. See headers_find() for <name>. */
struct bytes headers_read(struct bytes headers, const char *name);

/* Whether this line, which is not empty, continues the header before it. */
bool headers_is_folded(struct bytes line);

/* Whether any client library would read <line> as a header with this name. A <name> that ends with '-' stands for all
 * that begin with it. Some libraries ignore case, trim blanks and control characters around the name, or end a line at
 * a single CR. After eight of these, any mention of the name counts. */
bool headers_may_be_named(struct bytes line, const char *name);

/* Header values must be ASCII (NATS ADR-4), and nats.java stops receiving after any other. Returns <value> with each
 * byte from <lowest> on escaped as in "~C3". If that changes it, the result is in <out>, which must be empty, and
 * whose failure the caller has to check. */
struct bytes headers_escape(struct bytes value, uint8_t lowest, struct buffer *out);

struct headers_field {
    const char *name;
    struct bytes value;
};

/* How a server changes a block. */
struct headers_change {
    const struct headers_field *added; /* ends with a row without name */
    const char *const *dropped;        /* names for headers_may_be_named(); ends with NULL */
};

/* Copies <block>, which may be empty or invalid, to <out>, and returns the end. <out> needs headers_rewrite_room()
 * bytes.
 *
 * Added headers come first: the C client overlooks those after a header without a value. Leaves out lines that are not
 * headers, and joins folded lines: the Go client ignores all headers if a block contains such lines. See also
 * HEADERS_ODD_LINES_MAX. */
char *headers_rewrite(struct bytes block, const struct headers_change *change, char *out);
size_t headers_rewrite_room(struct bytes block, const struct headers_change *change);

/* Copies <block> to <out> as headers_rewrite() does, without adding anything, and returns the length. The result is
 * never longer than <block>: if a malformed block would grow, none of its headers stays, or nothing at all. <out> needs
 * headers_clean_room() bytes. */
size_t headers_clean(struct bytes block, const char *const *dropped, char *out);
size_t headers_clean_room(struct bytes block);

/* Copies <block> to <out> with further headers after its first line, and returns the end. Reads no other line, so
 * <block> should be empty or a result of headers_clean(). Other bytes are safe. <added> ends with a row without name.
 * <out> needs headers_prepend_room() bytes. */
char *headers_prepend(struct bytes block, const struct headers_field *added, char *out);
size_t headers_prepend_room(struct bytes block, const struct headers_field *added);

/* Returns the offset at which one of the <names> first occurs in <block>, in any case, or block.len. <names> ends with
 * NULL. They consist of letters and of bytes below 'A', 63 at most in all, and none contains another. */
size_t headers_find(struct bytes block, const char *const *names);

/* Whether <name> occurs anywhere in <block>, in any case. */
bool headers_mention(struct bytes block, const char *name);

#endif
