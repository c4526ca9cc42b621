/* redis_names: converts between the channels of Redis and subjects, and matches Redis's patterns.
 *
 * A channel is any string of bytes. Each channel has a subject of its own, without wildcards or empty tokens.
 * docs/reference/redis.md has the rules. <separator> is '.', or the character that takes its place in channels,
 * such as ':'.
 *
 * With the separator '.':
 *
 *     channel   "a.b"   "a b"     "a.*"     "a..b"    "50~"
 *     subject   "a.b"   "a~20b"   "a.~2A"   "a.~.b"   "50~~"
 *
 * Threads    Any. Allocates nothing. */
#ifndef NATTER_NODE_PROTOCOLS_REDIS_REDIS_NAMES_H
#define NATTER_NODE_PROTOCOLS_REDIS_REDIS_NAMES_H

#include "lib/base/bytes.h"

/* Room for the subject of a channel or pattern of <len> bytes. */
#define REDIS_SUBJECT_BYTES_MAX(len) (3 * (len) + 3)

/* True if the channel is its own subject, as most are. Then it needs no copy. */
bool redis_channel_is_subject(struct bytes channel, char separator);

/* Writes the subject of <channel> to <out>, which has room for REDIS_SUBJECT_BYTES_MAX(), and returns it. */
struct bytes redis_channel_to_subject(struct bytes channel, char separator, char *out);

/* Writes the channel of <subject> to <out>, which has room for subject.len bytes, and sets *channel. Returns false
 * if no channel has this subject, such as "50~" or "a~2A": Redis clients must not receive such a message. */
bool redis_subject_to_channel(struct bytes subject, char separator, char *out,
                              struct bytes *channel);

/* Writes a subscription to <out> that covers the subjects of all channels that match, and returns it: "news.>" for
 * "news.s*", and ">" for "news*". <out> has room for REDIS_SUBJECT_BYTES_MAX(). */
struct bytes redis_pattern_to_subject(struct bytes pattern, char separator, char *out);

/* True if <pattern> matches the whole channel. Adds the number of steps to *steps. A step takes a few nanoseconds,
 * and there are at most about pattern.len * channel.len. Returns false as soon as *steps exceeds <steps_max>. */
bool redis_pattern_matches(struct bytes pattern, struct bytes channel, uint64_t *steps,
                           uint64_t steps_max);

#endif
