/* resp: reads the commands of Redis clients, and writes answers in RESP2 and RESP3.
 *
 *     while ((result = resp_next(&parser, &limits, &in, &command)) == RESP_COMMAND)
 *         while (command.count > 0)
 *             argument = resp_take(&command);
 *
 * A command is an array of strings, or one line of words (inline). The parser consumes only complete commands; the
 * caller presents an incomplete one again, from its first byte, when more bytes have arrived. The parser remembers
 * how far it has read, so the time is linear in any segmentation. A command points into the input.
 * The source of the rules is https://redis.io/docs/latest/develop/reference/protocol-spec/.
 *
 * Threads    Any. The parser allocates nothing. */
#ifndef NATTER_NODE_PROTOCOLS_REDIS_RESP_H
#define NATTER_NODE_PROTOCOLS_REDIS_RESP_H

#include "lib/base/buffer.h"

#define RESP_STRINGS_MAX 65536            /* in a command */
#define RESP_STRING_BYTES_MAX (512 << 20) /* a greater length is a protocol error */
#define RESP_ANONYMOUS_STRINGS_MAX 10     /* the same two limits before a required login */
#define RESP_ANONYMOUS_STRING_BYTES_MAX 16384

/* Begins as zeros. It is all zeros again after RESP_COMMAND, so the caller may present that command again. */
struct resp_parser {
    uint32_t at; /* bytes of the incomplete command that are checked; or bytes to skip */
    uint32_t strings_left : 31;
    uint32_t is_skipping : 1;
};

struct resp_limits {
    uint32_t inline_bytes_max;  /* of an inline command, without its LF */
    uint32_t string_bytes_max;  /* a longer string causes RESP_TOO_LARGE */
    uint32_t command_bytes_max; /* so does a longer array, as it is sent */
    bool is_anonymous;          /* the client must still log in */
};

/* Copy it to read the arguments twice. */
struct resp_command {
    const char *begin; /* its first byte in the input */
    struct bytes name;
    struct bytes rest; /* the text of the arguments that have not been taken */
    uint32_t count;    /* their number */
    bool is_inline;
    char error[64]; /* after RESP_BROKEN: the text for resp_put_error() */
};

enum resp_result {
    RESP_COMMAND,   /* a command has been removed from *in */
    RESP_MORE,      /* *in is empty, or has only the beginning of a command */
    RESP_TOO_LARGE, /* returned once, as soon as a length is known; later calls skip the rest */
    RESP_BROKEN,    /* send command->error, and close the connection */
    RESP_HTTP       /* "POST" or "Host:", perhaps from a web page: close without an answer */
};

/* Reads the first command in *in. Also with RESP_MORE it may have removed bytes: empty commands, and the rest of a
 * command that was too large. After RESP_TOO_LARGE, *command has the strings before the one that was too large; its
 * name may be empty. */
enum resp_result resp_next(struct resp_parser *parser, const struct resp_limits *limits,
                           struct bytes *in, struct resp_command *command);

/* The arguments of a PUBLISH. */
struct resp_publish {
    struct bytes channel;
    struct bytes payload;
    struct bytes tail; /* see resp_tail() */
};

/* A faster resp_next() for a complete PUBLISH as client libraries write it. Returns the length of the command that
 * begins <in>, and changes no parser. Returns 0 for all other input: pass that to resp_next(). */
size_t resp_read_publish(const struct resp_parser *parser, const struct resp_limits *limits,
                         struct bytes in, struct resp_publish *publish);

/* After RESP_MORE: the length of the command that begins <in>, once the length of its last string is known. Until
 * then it is one more than <in> has. */
size_t resp_need(const struct resp_parser *parser, struct bytes in);

/* Removes the next argument, and returns it. Returns an empty text if there is none. */
struct bytes resp_take(struct resp_command *command);

/* Returns "<length>CRLF<argument>CRLF" within the input, for an <argument> of <command>. This is also the tail of a
 * NATS message. Empty if the client has not sent exactly these bytes. */
struct bytes resp_tail(const struct resp_command *command, struct bytes argument);

/* Reads a number as Redis does: an optional '-', and digits without leading zeros. */
bool resp_to_integer(struct bytes text, int64_t *out);

/* These append a value to <out>. Arrays, maps and pushes are only the header: append <count> values after it, or
 * <count> keys and values. */
void resp_put_status(struct buffer *out, const char *text);
void resp_put_integer(struct buffer *out, uint64_t number);
void resp_put_string(struct buffer *out, struct bytes text);
void resp_put_str(struct buffer *out, const char *text);
void resp_put_null(struct buffer *out, bool is_resp3);
void resp_put_array(struct buffer *out, size_t count);
void resp_put_map(struct buffer *out, bool is_resp3, size_t count);
void resp_put_push(struct buffer *out, bool is_resp3, size_t count);

/* Appends an error. The text begins with its code, such as "ERR", and is cut at 400 bytes. CR and LF become blanks.
 * Pass the words of a client with "%.*s" and RESP_WORD(). */
__attribute__((format(printf, 2, 3))) void resp_put_error(struct buffer *out, const char *format,
                                                          ...);
#define RESP_WORD(b) (int)((b).len < 128 ? (b).len : 128), (b).data

#endif
