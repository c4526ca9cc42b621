#include "lookupd/discovery/dns/message.h"

#include <assert.h>

#define FLAG_ANSWER 0x8000U
#define FLAG_OPCODE 0x7800U
#define FLAG_AUTHORITATIVE 0x0400U
#define FLAG_TRUNCATED 0x0200U
#define FLAGS_ECHOED (FLAG_OPCODE | 0x0110U) /* with "recursion desired" and "checking disabled" */
#define POINTER 0xc000U
#define OPT_BYTES (1 + NS_RRFIXEDSZ)
#define QUERY_RECORDS_MAX 4 /* a query has at most an OPT record, a signature and an SOA record */

/* --- reading ---------------------------------------------------------------------------------- */

/* Looks for the OPT record. False if a record is malformed. */
static bool read_edns(struct dns_query *query, ns_msg *message)
{
    ns_rr record;

    for (int i = 0; i < ns_msg_count(*message, ns_s_ar); i++) {
        if (i == QUERY_RECORDS_MAX || ns_parserr(message, ns_s_ar, i, &record) != 0)
            return false;
        if (record.type != ns_t_opt)
            continue;
        if (query->has_edns || record.name[0] != '\0')
            query->error = ns_r_formerr;
        else if ((record.ttl >> 16 & 0xff) != 0)
            query->error = ns_r_badvers;
        query->has_edns = true;
        query->accepts_dnssec = (record.ttl & NS_OPT_DNSSEC_OK) != 0;
        if (record.rr_class > NS_PACKETSZ) /* in this record it is a size */
            query->udp_max = record.rr_class < DNS_UDP_MAX ? record.rr_class : DNS_UDP_MAX;
    }
    return true;
}

static bool read_question(struct dns_query *query, ns_msg *message)
{
    const unsigned char *begin = ns_msg_base(*message);
    ns_rr question;
    int len = ns_name_unpack(begin, ns_msg_end(*message), begin + DNS_QUESTION_AT, query->name,
                             sizeof query->name);

    if (len < 0 || ns_parserr(message, ns_s_qd, 0, &question) != 0)
        return false;
    query->type = question.type;
    query->class = question.rr_class;
    while (query->name[query->name_len] != 0)
        query->name_len += 1U + query->name[query->name_len];
    /* The first name of a message has nothing to point to. */
    return ++query->name_len == (size_t)len;
}

bool dns_query_read(struct dns_query *query, struct bytes in)
{
    const unsigned char *data = (const unsigned char *)in.data;
    ns_msg message;

    if (in.len < NS_HFIXEDSZ || in.len > NS_MAXMSG ||
        ns_initparse(data, (int)in.len, &message) != 0)
        return false;
    *query = (struct dns_query){.id = ns_msg_id(message),
                                .flags = (uint16_t)(data[2] << 8 | data[3]),
                                .udp_max = NS_PACKETSZ};
    if ((query->flags & FLAG_ANSWER) != 0 || !read_edns(query, &message))
        return false;
    if (ns_msg_count(message, ns_s_qd) != 1)
        query->error = ns_r_formerr;
    else if (!read_question(query, &message))
        return false;
    if ((query->flags & FLAG_OPCODE) != 0)
        query->error = ns_r_notimpl;
    return true;
}

/* --- writing ---------------------------------------------------------------------------------- */

void dns_put_16(struct buffer *out, size_t number)
{
    const unsigned char bytes[] = {(unsigned char)(number >> 8), (unsigned char)number};

    buffer_put(out, bytes_of((const char *)bytes, sizeof bytes));
}

void dns_put_32(struct buffer *out, uint32_t number)
{
    dns_put_16(out, number >> 16);
    dns_put_16(out, number);
}

void dns_put_pointer(struct buffer *out, size_t name_at)
{
    assert(name_at <= DNS_POINTER_MAX);
    dns_put_16(out, POINTER | name_at);
}

void dns_put_name(struct buffer *out, struct bytes host)
{
    while (host.len > 0) {
        struct bytes label = bytes_take_until(&host, '.');
        const char len = (char)label.len;

        assert(label.len > 0 && label.len <= NS_MAXLABEL);
        buffer_put(out, bytes_of(&len, 1));
        buffer_put(out, label);
    }
    buffer_put(out, bytes_of("", 1));
}

void dns_reply_begin(struct dns_reply *reply, const struct dns_query *query, char *memory,
                     size_t size)
{
    assert(size >= NS_PACKETSZ);
    *reply = (struct dns_reply){.query = query, .out = buffer_over(memory, size)};
    buffer_commit(&reply->out, NS_HFIXEDSZ);
    if (query->name_len == 0)
        return;
    buffer_put(&reply->out, bytes_of((const char *)query->name, query->name_len));
    dns_put_16(&reply->out, query->type);
    dns_put_16(&reply->out, query->class);
    reply->counts[ns_s_qd] = 1;
}

size_t dns_reply_add(struct dns_reply *reply, ns_sect section, size_t name_at, ns_type type,
                     struct bytes data)
{
    struct buffer *out = &reply->out;
    size_t data_at = out->len + NS_INT16SZ + NS_RRFIXEDSZ;

    if (name_at > DNS_POINTER_MAX ||
        data_at + data.len + (reply->query->has_edns ? OPT_BYTES : 0) > out->max) {
        reply->is_truncated |= section != ns_s_ar;
        return 0;
    }
    dns_put_pointer(out, name_at);
    dns_put_16(out, type);
    dns_put_16(out, ns_c_in);
    dns_put_32(out, reply->ttl_s);
    dns_put_16(out, data.len);
    buffer_put(out, data);
    reply->counts[section]++;
    return data_at;
}

size_t dns_reply_end(struct dns_reply *reply, int code)
{
    const struct dns_query *query = reply->query;
    struct buffer header = buffer_over(reply->out.data, NS_HFIXEDSZ);
    bool is_ours = code == ns_r_noerror || code == ns_r_nxdomain;

    if (query->has_edns) {
        buffer_put(&reply->out, bytes_of("", 1));
        dns_put_16(&reply->out, ns_t_opt);
        dns_put_16(&reply->out, DNS_QUERY_MAX);
        dns_put_16(&reply->out, (size_t)code >> 4 << 8); /* the rest of the code, and version 0 */
        dns_put_16(&reply->out, query->accepts_dnssec ? NS_OPT_DNSSEC_OK : 0);
        dns_put_16(&reply->out, 0);
        reply->counts[ns_s_ar]++;
    }
    dns_put_16(&header, query->id);
    dns_put_16(&header, FLAG_ANSWER | (query->flags & FLAGS_ECHOED) |
                            (is_ours ? FLAG_AUTHORITATIVE : 0) |
                            (reply->is_truncated ? FLAG_TRUNCATED : 0) | ((unsigned)code & 0xf));
    for (int section = 0; section < ns_s_max; section++)
        dns_put_16(&header, reply->counts[section]);
    assert(!reply->out.has_failed);
    return reply->out.len;
}
