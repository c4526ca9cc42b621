#include "cli/load/exchange.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "cli/load/across.h"
#include "cli/load/fail.h"
#include "cli/load/frame.h"
#include "cli/load/peer.h"
#include "lib/base/clock.h"

#define INBOX_MAX 243 /* the prefix, a dot and 22 characters, as in client libraries */
#define TOKEN_LEN 8   /* after a dot: the number of the request */
#define REPLY_MAX (INBOX_MAX + 1 + TOKEN_LEN)
#define HEAD_MAX (FRAME_SUBJECT_MAX + REPLY_MAX + 64)
#define EVENTS_PER_TURN 256
#define TURN_MS 50
#define RATE_TURN_MS 1
#define TIMEOUT_S 10 /* without any reply for so long, one is lost */

/* A requester or responder. */
struct end {
    struct peer peer;
    struct exchange *exchange;
    bool is_responder;
    char subject[FRAME_SUBJECT_MAX]; /* of its requests */
    char inbox[INBOX_MAX + 1];       /* prefix of the reply subjects */
    uint64_t sent;                   /* requests of this run */
    uint64_t replies;
    uint64_t limit; /* requests of this run; UINT64_MAX: until the deadline */
    uint64_t sent_ns[EXCHANGE_OUTSTANDING_MAX]; /* by number of the request; 0: not open */
};

struct exchange {
    struct exchange_options options;
    struct end *ends; /* first all requesters, then all responders */
    unsigned end_count;
    int epoll_fd;
    uint64_t begun_ns;
    uint64_t deadline_ns;
    uint64_t progress_ns;
    uint64_t last_ns; /* time of the last reply, or of the first request after all were answered */
    uint64_t open_requests;
    bool has_no_responders;
    struct histogram latency;
    /* Output of one read, written at once. */
    size_t out_len;
    size_t out_size;
    char *out;
    char buffer[PEER_READ_BYTES];
};

/* --- sending --- */

static void flush(struct end *end)
{
    struct exchange *x = end->exchange;

    if (x->out_len > 0)
        peer_send(&end->peer, x->out, x->out_len);
    x->out_len = 0;
}

static void put_publish(struct end *end, struct bytes subject, const char *reply)
{
    struct exchange *x = end->exchange;

    if (x->out_size - x->out_len < HEAD_MAX + x->options.size + 2)
        flush(end);
    x->out_len +=
        (size_t)snprintf(x->out + x->out_len, HEAD_MAX, "PUB %.*s %s%s%zu\r\n", (int)subject.len,
                         subject.data, reply, reply[0] != '\0' ? " " : "", x->options.size);
    memset(x->out + x->out_len, 'x', x->options.size);
    x->out_len += x->options.size;
    memcpy(x->out + x->out_len, "\r\n", 2);
    x->out_len += 2;
}

/* Requests that are due according to the rate. */
static uint64_t due_requests(const struct end *end, uint64_t now_ns)
{
    const struct exchange *x = end->exchange;
    double share = (double)x->options.rate / x->options.requesters;

    if (x->options.rate == 0)
        return UINT64_MAX;
    return (uint64_t)((double)(now_ns - x->begun_ns) / (double)CLOCK_NS_PER_SEC * share) + 1;
}

/* Sends requests while there is room for open ones. */
static void send_requests(struct end *end)
{
    struct exchange *x = end->exchange;
    uint64_t now_ns = clock_now_ns();
    uint64_t due = due_requests(end, now_ns);

    while (end->sent < end->limit && end->sent < due && now_ns < x->deadline_ns &&
           end->sent - end->replies < x->options.outstanding &&
           end->sent_ns[end->sent % EXCHANGE_OUTSTANDING_MAX] == 0) {
        char reply[REPLY_MAX + 1];

        snprintf(reply, sizeof reply, "%s.%08" PRIu64, end->inbox, end->sent % 100000000);
        end->sent_ns[end->sent % EXCHANGE_OUTSTANDING_MAX] = now_ns;
        put_publish(end, bytes_of_str(end->subject), reply);
        end->sent++;
        if (x->open_requests++ == 0)
            x->last_ns = now_ns;
    }
    flush(end);
}

/* --- receiving --- */

static void answer_request(struct peer *peer, const struct peer_message *message, void *arg)
{
    struct bytes reply = peer_message_reply(message);

    (void)peer;
    if (reply.len > 0 && reply.len < HEAD_MAX / 2)
        put_publish(arg, reply, "");
}

/* The last token of the subject is the number of the request. */
static void record_reply(struct peer *peer, const struct peer_message *message, void *arg)
{
    struct end *end = arg;
    struct exchange *x = end->exchange;
    struct bytes rest = message->head;
    struct bytes subject = bytes_take_until(&rest, ' ');
    uint64_t number;
    uint64_t *sent_ns;

    (void)peer;
    if (subject.len <= TOKEN_LEN ||
        !bytes_to_u64(bytes_after(subject, subject.len - TOKEN_LEN), UINT64_MAX, &number))
        return; /* a probe of across_settle() */
    sent_ns = &end->sent_ns[number % EXCHANGE_OUTSTANDING_MAX];
    if (*sent_ns == 0)
        return; /* a second reply to the same request */
    x->last_ns = clock_now_ns();
    histogram_add(&x->latency, x->last_ns - *sent_ns);
    *sent_ns = 0;
    x->open_requests--;
    end->replies++;
    if (bytes_start_with(message->payload, bytes_of_str("NATS/1.0 503")))
        x->has_no_responders = true;
}

static void serve(struct end *end)
{
    struct exchange *x = end->exchange;

    peer_read_messages(&end->peer, x->buffer, end->is_responder ? answer_request : record_reply,
                       end);
    if (end->is_responder)
        flush(end);
    else
        send_requests(end);
}

/* --- setup --- */

/* Waits until requests and replies cross the route. */
static void settle_pair(struct end *requester, struct end *responder)
{
    char reply[REPLY_MAX + 1];

    snprintf(reply, sizeof reply, "%s.settling", requester->inbox);
    across_settle(&requester->peer, requester->subject, (struct peer *[]){&responder->peer}, 1);
    across_settle(&responder->peer, reply, (struct peer *[]){&requester->peer}, 1);
}

static void open_responder(struct exchange *x, struct end *end)
{
    end->is_responder = true;
    peer_open(&end->peer, "responder", &x->options.far);
    peer_sendf(&end->peer, "SUB %s %s" FRAME_SID "\r\n", end->subject,
               x->options.subject != NULL ? "q " : "");
    peer_sync(&end->peer);
}

static void open_requester(struct exchange *x, struct end *end, unsigned number)
{
    /* Other programs may send requests from here, too. */
    snprintf(end->inbox, sizeof end->inbox, "%.220s.natterbench%07u%04u",
             x->options.inbox_prefix != NULL ? x->options.inbox_prefix : "_INBOX",
             (unsigned)getpid() % 10000000, number % 10000);
    peer_open(&end->peer, "requester", &x->options.broker);
    peer_sendf(&end->peer, "SUB %s.* " FRAME_SID "\r\n", end->inbox);
    peer_sync(&end->peer);
}

static void open_end(struct exchange *x, unsigned index)
{
    struct end *end = &x->ends[index];
    struct epoll_event wanted = {.events = EPOLLIN, .data.ptr = end};
    unsigned number = index < x->options.requesters ? index : index - x->options.requesters;

    end->exchange = x;
    if (x->options.subject != NULL)
        snprintf(end->subject, sizeof end->subject, "%s", x->options.subject);
    else
        snprintf(end->subject, sizeof end->subject, "service.%04u", number);
    if (index < x->options.requesters)
        open_requester(x, end, number);
    else
        open_responder(x, end);
    if (epoll_ctl(x->epoll_fd, EPOLL_CTL_ADD, end->peer.fd, &wanted) != 0)
        fail_errno("epoll_ctl");
}

struct exchange *exchange_open(const struct exchange_options *options)
{
    struct exchange *x = must_alloc(1, sizeof *x);

    if (options->requesters == 0 || options->outstanding == 0 ||
        options->outstanding > EXCHANGE_OUTSTANDING_MAX)
        fail("an exchange needs a requester, and 1 to %d requests in flight",
             EXCHANGE_OUTSTANDING_MAX);
    x->options = *options;
    x->end_count = options->requesters + options->responders;
    x->ends = must_alloc(x->end_count, sizeof *x->ends);
    x->out_size = EXCHANGE_OUTSTANDING_MAX * HEAD_MAX + 2 * (HEAD_MAX + options->size);
    x->out = must_alloc(1, x->out_size);
    x->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    if (x->epoll_fd < 0)
        fail_errno("epoll_create1");
    /* Responders first, so that no request is without one. */
    for (unsigned i = x->end_count; i > 0; i--)
        open_end(x, i - 1);
    for (unsigned i = 0; options->is_across && i < options->responders; i++)
        settle_pair(&x->ends[i], &x->ends[options->requesters + i]);
    return x;
}

void exchange_close(struct exchange *exchange)
{
    for (unsigned i = 0; i < exchange->end_count; i++)
        peer_abort(&exchange->ends[i].peer);
    close(exchange->epoll_fd);
    free(exchange->ends);
    free(exchange->out);
    free(exchange);
}

/* --- running --- */

static void begin(struct exchange *x, uint64_t duration_ms, uint64_t count)
{
    memset(&x->latency, 0, sizeof x->latency);
    x->has_no_responders = false;
    x->begun_ns = x->last_ns = clock_now_ns();
    x->deadline_ns = count > 0 ? UINT64_MAX : x->begun_ns + duration_ms * CLOCK_NS_PER_MS;
    for (unsigned i = 0; i < x->options.requesters; i++) {
        struct end *end = &x->ends[i];

        end->sent = end->replies = 0;
        end->limit =
            count > 0 ? count / x->options.requesters + (i < count % x->options.requesters ? 1 : 0)
                      : UINT64_MAX;
        send_requests(end);
    }
}

static void check_progress(struct exchange *x)
{
    uint64_t now_ns = clock_now_ns();

    if (x->options.on_progress == NULL || now_ns < x->progress_ns)
        return;
    x->progress_ns = now_ns + EXCHANGE_PROGRESS_MS * CLOCK_NS_PER_MS;
    if (!x->options.on_progress(x, x->options.progress_arg))
        x->deadline_ns = 0;
}

/* Whether a requester still has requests to send, now or later. */
static bool is_sending(const struct exchange *x)
{
    if (clock_now_ns() >= x->deadline_ns)
        return false;
    for (unsigned i = 0; i < x->options.requesters; i++) {
        if (x->ends[i].sent < x->ends[i].limit)
            return true;
    }
    return false;
}

struct exchange_result exchange_run(struct exchange *x, uint64_t duration_ms, uint64_t count)
{
    begin(x, duration_ms, count);
    while (!x->has_no_responders && (x->open_requests > 0 || is_sending(x))) {
        struct epoll_event events[EVENTS_PER_TURN];
        int n = epoll_wait(x->epoll_fd, events, EVENTS_PER_TURN,
                           x->options.rate > 0 ? RATE_TURN_MS : TURN_MS);

        for (int i = 0; i < n; i++)
            serve(events[i].data.ptr);
        for (unsigned i = 0; x->options.rate > 0 && i < x->options.requesters; i++)
            send_requests(&x->ends[i]);
        check_progress(x);
        if (x->open_requests > 0 && clock_now_ns() > x->last_ns + TIMEOUT_S * CLOCK_NS_PER_SEC)
            fail("%" PRIu64 " requests got no reply within %d seconds", x->open_requests,
                 TIMEOUT_S);
    }
    return (struct exchange_result){
        .replies = x->latency.count,
        .ns = x->last_ns - x->begun_ns,
        .latency = &x->latency,
        .has_no_responders = x->has_no_responders,
    };
}

uint64_t exchange_replies(const struct exchange *exchange, unsigned index)
{
    return exchange->ends[index].replies;
}
