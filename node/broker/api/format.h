/* format: how the clients of a protocol receive messages.
 *
 * The broker renders a batch once for all subscriptions with the same format and variant. A format has one of three
 * shapes. The first two are cheaper, but the first passes on neither headers nor reply subjects:
 *
 *     write_prefix()                 <prefix><size>CRLF<payload>CRLF
 *     write_prefix(), write_head()   <head><payload>
 *     write()                        any text
 *
 * Threads    The client's shard, except for filter(). */
#ifndef NATTER_NODE_BROKER_API_FORMAT_H
#define NATTER_NODE_BROKER_API_FORMAT_H

#include "node/broker/api/module.h"

/* A message on its way to a subscriber. All texts but the subject may be empty. */
struct outgoing {
    struct bytes subject; /* as the subscriber knows it */
    struct bytes reply;
    /* The block; it also has a stored message's age, and why a value has ended. */
    struct bytes headers;
    struct bytes payload;
    struct bytes id;  /* of a message in the history */
    uint64_t variant; /* of its subscribers; the broker sets it */
    bool is_stored;   /* it comes from the store */
    bool is_retained; /* its publisher has set the retain flag */
};

#define FORMAT_PREFIX_EXTRA 48 /* bytes that a prefix may have besides subject and sid */
#define FORMAT_HEAD_EXTRA 20   /* bytes that a head may have besides prefix, reply and headers */

/* The filters for one message take about so many steps of a few nanoseconds. Beyond that, each takes only a few steps
 * for each byte, and may remain undecided. The filters of importing accounts have as many steps again. */
#define FILTER_STEPS_MAX (UINT64_C(1) << 20)
#define FILTER_STEPS_PER_VISIT 64 /* see step.h */

enum filter_result { FILTER_REJECTS, FILTER_ACCEPTS, FILTER_UNDECIDED };

/* It needs write() or write_prefix(). The other callbacks may be NULL. */
struct message_format {
    /* Appends the whole message, or nothing. The text depends only on <message>; <sub> is one of those that get it. */
    void (*write)(const struct subscription *sub, const struct outgoing *message,
                  struct buffer *out);
    /* Returns the length. The prefix depends only on the subject, the sid and the variant. */
    size_t (*write_prefix)(const struct subscription *sub, struct bytes subject, char *out);
    /* Returns the length, or 0 if the subscriber does not take a message of this size. Writes nothing if <out> is NULL.
     * Read only the variant, the flags, the reply and the headers of <message>. */
    size_t (*write_head)(const struct outgoing *message, struct bytes prefix, size_t payload_len,
                         char *out);
    /* Returns a number for everything else that the text depends on, such as the version of the protocol. Subscriptions
     * with equal numbers can share a text. Only client_subscribe() and client_set_format_flag() may change the
     * number. */
    uint64_t (*variant)(const struct subscription *sub);

    /* Whether <sub> receives messages to <subject>, which its pattern matches. Adds its work to *steps. The result
     * must depend on nothing else that can change. Any shard, with its own <options>, while the account is locked. */
    enum filter_result (*filter)(const struct options *options, const struct subscription *sub,
                                 struct bytes subject, uint64_t *steps);
    /* Whether <sub> gets the messages of its own client: see <may_skip_echo> in protocol.h. */
    bool (*echoes)(const struct subscription *sub);
    /* For a protocol that delivers a message once even if several subscriptions of a client match. Of those with a rank
     * above 0, only the lowest gets a live message. Queue groups do not count. Give a newer subscription a higher rank,
     * or messages could overtake those that wait at the older one. */
    uint32_t (*rank)(const struct subscription *sub);
    /* Whether <sub> has never wanted retained values. NULL: the format gets none. */
    bool (*skips_retained)(const struct subscription *sub);
    bool is_live_only; /* its subscribers get nothing from the store */
    /* Other nodes look for its subscriptions with account_search(), so they are announced even if a last_value rule
     * covers them. */
    bool needs_exact_interest;
};

/* Whether it gets the headers and reply subjects of messages. NULL stands for NATS. */
static inline bool format_gets_all_parts(const struct message_format *format)
{
    return format == NULL || format->write != NULL || format->write_head != NULL;
}

#endif
