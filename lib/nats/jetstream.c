#include "lib/nats/jetstream.h"

#include "lib/nats/subject.h"

#define ACK_PREFIX "$JS.ACK."
#define ACK_DOTS 8

bool jetstream_answers_in_account(struct bytes subject)
{
    return bytes_start_with(subject, bytes_of_str("$JS.API.CONSUMER.MSG.NEXT.")) ||
           bytes_start_with(subject, bytes_of_str("$JS.API.DIRECT.GET."));
}

bool jetstream_is_for_operators(struct bytes subject)
{
    return bytes_skip(&subject, JETSTREAM_API_PREFIX) &&
           (bytes_start_with(subject, bytes_of_str("META.")) ||
            bytes_start_with(subject, bytes_of_str("SERVER.")) ||
            bytes_start_with(subject, bytes_of_str("ACCOUNT.")));
}

bool jetstream_stays_in_domain(struct bytes subject, bool is_system_account)
{
    if (bytes_skip(&subject, JETSTREAM_API_PREFIX) || bytes_skip(&subject, "$KV.") ||
        bytes_skip(&subject, "$OBJ."))
        return true;
    return is_system_account &&
           (bytes_skip(&subject, "$JSC.") || bytes_skip(&subject, JETSTREAM_RAFT_PREFIX));
}

struct bytes jetstream_find_domain(struct bytes subject)
{
    struct bytes domain;

    if (bytes_skip(&subject, "$JS.") && subject_next_token(&subject, &domain) &&
        subject.data != NULL && bytes_skip(&subject, "API."))
        return domain;
    return bytes_of("", 0);
}

bool jetstream_is_ack(struct bytes reply)
{
    return bytes_start_with(reply, bytes_of_str(ACK_PREFIX));
}

bool jetstream_is_reply(struct bytes reply)
{
    return bytes_skip(&reply, ACK_PREFIX) || bytes_skip(&reply, "$JS.FC.") ||
           bytes_skip(&reply, "$JS.SNAPSHOT.ACK.") || bytes_skip(&reply, "$JSC.R.");
}

struct bytes jetstream_find_stored_subject(struct bytes reply)
{
    unsigned dots = 0;

    if (!jetstream_is_ack(reply))
        return (struct bytes){0};
    for (size_t i = 0; i + 1 < reply.len; i++) {
        dots += reply.data[i] == '.';
        if (reply.data[i] == '@' && dots >= ACK_DOTS)
            return bytes_after(reply, i + 1);
    }
    return (struct bytes){0};
}
