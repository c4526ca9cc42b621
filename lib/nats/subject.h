/* subject: checks and compares subjects and patterns.
 *
 * A subject consists of tokens separated by dots: "orders.eu.paid". In a pattern, the token "*"
 * matches exactly one token, and ">" as the last token matches one or more. Within a longer token
 * both are ordinary characters: "foo*bar" and "foo>" match only themselves. Case matters. No
 * other byte is special; the parser rejects blanks and line ends.
 *
 * A published subject has no wildcards: a message to "foo.*" reaches the patterns "foo.*" and
 * "foo.>", but not "foo.bar". A subject with an empty token reaches no subscriber.
 *
 * Threads    Any. One pass over the bytes; allocates nothing. */
#ifndef NATTER_LIB_NATS_SUBJECT_H
#define NATTER_LIB_NATS_SUBJECT_H

#include "lib/base/bytes.h"
#include "lib/nats/status.h"

/* Checks a pattern for a subscription.
 *   STATUS_BAD_SUBJECT  an empty token, or ">" is not last */
enum status subject_check_subscription(struct bytes pattern);

/* Checks a subject for publishing, for clients that set "pedantic".
 *   STATUS_BAD_PUBLISH_SUBJECT  an empty token, or a wildcard */
enum status subject_check_publish(struct bytes subject);

/* True if no token is empty; other subjects match no pattern. */
bool subject_is_matchable(struct bytes subject);

/* True if a token is "*" or the last one is ">". */
bool subject_has_wildcard(struct bytes pattern);

/* Counts the tokens, including empty ones: "a." has two. */
size_t subject_token_count(struct bytes subject);

/* Removes the first token from *rest. Returns false if there is none left.
 *
 *     struct bytes rest = subject, token;
 *     while (subject_next_token(&rest, &token))
 *
 * Empty tokens are returned too, so "a." has two. After the last token rest->data is NULL. */
bool subject_next_token(struct bytes *rest, struct bytes *token);

/* True if the token is the wildcard "*". */
static inline bool subject_is_star(struct bytes token)
{
    return token.len == 1 && token.data[0] == '*';
}

/* True if the token is ">"; it is a wildcard only at the end of a pattern. */
static inline bool subject_is_tail(struct bytes token)
{
    return token.len == 1 && token.data[0] == '>';
}

/* True if a message published to <literal> reaches a subscription to <pattern>. Both must be
 * valid; a literal with an empty token matches nothing. */
bool subject_matches(struct bytes pattern, struct bytes literal);

/* True if <wide> matches every subject that <narrow> matches, also if both are equal. */
bool subject_covers(struct bytes wide, struct bytes narrow);

/* True if some subject matches both patterns. */
bool subject_overlap(struct bytes a, struct bytes b);

/* Returns the pattern that matches exactly the subjects that match both <a> and <b>, or an empty
 * text if there are none. It is written to <out>, which has room for both patterns together. */
struct bytes subject_intersect(struct bytes a, struct bytes b, char *out);

/* Where natter makes a subject from other text, it writes an unfit byte as '~' and two capital hexadecimal digits. URLs
 * neither encode nor decode that (RFC 3986, 2.3). */
#define SUBJECT_ESCAPE '~'
#define SUBJECT_ESCAPE_BYTES 3
void subject_write_escape(char byte, char out[SUBJECT_ESCAPE_BYTES]);

/* Returns the byte whose escape begins <text>, or -1. */
int subject_read_escape(struct bytes text);

/* Returns the part of a pattern before its first wildcard, with the dot. */
struct bytes subject_literal_prefix(struct bytes pattern);

/* A message to this prefix and a user's name revokes the tokens of that user. */
#define REVOCATION_PREFIX "$SYS.REVOKE."

/* Whether <subject> is reserved for revocations, although it may not be a valid one. */
static inline bool subject_is_revocation(struct bytes subject)
{
    return bytes_skip(&subject, "$SYS.REVOKE") && (subject.len == 0 || subject.data[0] == '.');
}

/* Inboxes that permissions keep private, such as "_REPLY.<namespace>.<random>" of a pod. */
#define PRIVATE_INBOX_PREFIX "_REPLY."

/* Begins the inboxes of other users with tokens, such as "_INBOX._user.ann.<random>". When a client with a token
 * subscribes to exactly this subject, the node sends it one message that contains its inbox prefix. */
#define USER_INBOX "_INBOX._user"

/* Requests to the services of other accounts get reply subjects with this prefix, as in nats-server. */
#define SERVICE_REPLY_PREFIX "_R_."

/* Whether <subject> is an *inbox*, which exists only to receive responses. "_INBOX_ann.1" is one, too. */
static inline bool subject_is_inbox(struct bytes subject)
{
    return bytes_start_with(subject, bytes_of_str("_INBOX")) ||
           bytes_start_with(subject, bytes_of_str(PRIVATE_INBOX_PREFIX)) ||
           bytes_start_with(subject, bytes_of_str(SERVICE_REPLY_PREFIX));
}

/* nats-servers with gateways put "_GR_.<cluster>.<server>." before a new reply subject, so that the response finds its
 * way before the interest is known. Permissions ignore this prefix. So a subject that has it is not mapped, and matches
 * no subscription or import that begins with a wildcard. */
#define GATEWAY_REPLY_PREFIX "_GR_."
static inline bool subject_has_gateway(struct bytes subject)
{
    return bytes_start_with(subject, bytes_of_str(GATEWAY_REPLY_PREFIX));
}

/* Returns the subject without any of these prefixes. There can be several, and each server may remove one. */
static inline struct bytes subject_without_gateway(struct bytes subject)
{
    size_t len = sizeof GATEWAY_REPLY_PREFIX "123456.123456." - 1;

    while (subject.len > len && subject_has_gateway(subject))
        subject = bytes_after(subject, len);
    return subject;
}

#endif
