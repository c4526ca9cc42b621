/* message: reads a DNS query, and writes its answer (RFC 1035; EDNS0: RFC 6891).
 *
 * The C library's resolver code takes queries apart and checks them, so nothing here follows a length or a pointer
 * that a peer has sent. A name is in wire format: each label after its length, and a zero at the end.
 *
 * Threads   Any.
 * Memory    Allocates nothing. */
#ifndef NATTER_LOOKUPD_DISCOVERY_DNS_MESSAGE_H
#define NATTER_LOOKUPD_DISCOVERY_DNS_MESSAGE_H

#include "lib/base/buffer.h"

#include <arpa/nameser.h>

#define DNS_QUERY_MAX 1232 /* bytes */
#define DNS_UDP_MAX 65507  /* bytes of an answer: the most that a datagram can carry over IPv4 */
#define DNS_QUESTION_AT NS_HFIXEDSZ /* where the name of the question is in an answer */

struct dns_query {
    uint16_t id;
    uint16_t flags;
    int error; /* ns_r_formerr, ns_r_notimpl or ns_r_badvers; 0: the query is valid */
    bool has_edns;
    bool accepts_dnssec;
    size_t udp_max; /* bytes that the sender accepts: NS_PACKETSZ to DNS_UDP_MAX */
    uint16_t type;
    uint16_t class;
    size_t name_len; /* 0: the query has not exactly one question */
    unsigned char name[NS_MAXCDNAME];
};

/* Returns false if <in> must get no answer: it is no DNS message, or is an answer itself. */
bool dns_query_read(struct dns_query *query, struct bytes in);

struct dns_reply {
    const struct dns_query *query;
    struct buffer out;
    uint32_t ttl_s; /* of the records that are added next */
    uint16_t counts[ns_s_max];
    bool is_truncated;
};

/* Starts an answer without records in <memory>. <size> is at least NS_PACKETSZ. */
void dns_reply_begin(struct dns_reply *reply, const struct dns_query *query, char *memory,
                     size_t size);

/* Adds a record; sections must come in their order. Its name is the one at the offset <name_at> in the answer. Returns
 * the offset of its data, or 0 if it does not fit. The answer is then truncated, unless the record is an additional one
 * (RFC 2181, 9). */
size_t dns_reply_add(struct dns_reply *reply, ns_sect section, size_t name_at, ns_type type,
                     struct bytes data);

/* Completes the answer, and returns its length. */
size_t dns_reply_end(struct dns_reply *reply, int code);

/* Append a number in network byte order, and a pointer to the name at the offset <name_at>. */
void dns_put_16(struct buffer *out, size_t number);
void dns_put_32(struct buffer *out, uint32_t number);
#define DNS_POINTER_MAX 0x3fff
void dns_put_pointer(struct buffer *out, size_t name_at);

/* Appends a valid host name, such as "db.example", in wire format and without pointers. */
void dns_put_name(struct buffer *out, struct bytes host);

#endif
