#include "cli/load/flow.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "cli/load/across.h"
#include "cli/load/fail.h"
#include "cli/load/frame.h"
#include "cli/load/peer.h"
#include "cli/load/random_subjects.h"
#include "cli/load/stamp.h"
#include "lib/base/clock.h"

#define EVENTS_PER_TURN 256
#define TURN_MS 50 /* the longest wait for events */
#define RATE_TURN_MS 1
/* Publishers wait while this much is on its way to subscribers. It keeps any broker busy, is half of the usual
 * limit for slow consumers, and drains quickly at the end. */
#define IN_FLIGHT_BYTES_MAX (UINT64_C(32) << 20)
#define TIMEOUT_S 10 /* without any event or delivery for so long, something is lost */

struct member {
    struct peer peer;
    bool is_publisher;
    bool is_paused;
    /* publishers only: */
    struct frame_block block;
    struct random_subjects subjects; /* with LOAD_SUBJECTS */
    uint64_t sent_bytes;
    uint64_t limit_bytes; /* stop here; UINT64_MAX: not known yet */
    size_t stamp_at;      /* offset of the last stamp in <block>; 0: none */
};

struct flow {
    struct flow_options options;
    struct member *publishers;
    struct member *subscribers;
    unsigned publisher_count;
    unsigned subscriber_count;
    unsigned copies; /* deliveries of each message */
    bool is_flood;   /* see flow_flood() */
    uint64_t begun_ns;
    uint64_t deadline_ns;
    uint64_t progress_ns; /* the next call of on_progress() */
    uint64_t expected;    /* number of deliveries; UINT64_MAX while publishing */
    int epoll_fd;
    unsigned publishing; /* publishers that have not finished */
    unsigned paused;     /* publishers that wait for subscribers */
    uint64_t sent_bytes; /* by all publishers */
    uint64_t delivered;
    uint64_t last_ns; /* time of the last delivery; without subscribers, of the last PONG */
    char buffer[PEER_READ_BYTES];
};

/* --- setup --- */

static bool has_random_subjects(const struct flow *flow)
{
    return flow->options.random_subjects > 0;
}

static void name_subject(const struct flow *flow, unsigned index, char subject[FRAME_SUBJECT_MAX])
{
    unsigned number = flow->options.is_own ? index : 0;
    const char *prefix = flow->options.prefix != NULL ? flow->options.prefix : "bench";

    if (has_random_subjects(flow))
        random_subjects_name(prefix, number, subject);
    else if (flow->options.subject != NULL)
        snprintf(subject, FRAME_SUBJECT_MAX, "%s", flow->options.subject);
    else
        snprintf(subject, FRAME_SUBJECT_MAX, "%s.%04u", prefix, number);
}

static void open_subscriber(struct flow *flow, unsigned index)
{
    struct member *member = &flow->subscribers[index];
    struct peer *peer = &member->peer;
    char subject[FRAME_SUBJECT_MAX];
    char sid[BYTES_U64_MAX + 1];

    name_subject(flow, index, subject);
    peer_open(peer, "subscriber", &flow->options.far);
    if (peer->protocol != NULL) {
        size_t frame_len = peer->protocol->subscribe(peer, subject, flow->options.size);

        peer_sync(peer);
        peer->frame_len = frame_len;
        return;
    }
    snprintf(sid, sizeof sid, "%u", flow->options.sids > 1 ? 1 + index % flow->options.sids : 1);
    peer->frame_len =
        frame_delivery_len(strlen(subject), flow->options.size) - strlen(FRAME_SID) + strlen(sid);
    if (has_random_subjects(flow) && !flow->options.is_own) {
        if (flow->options.prefix != NULL)
            snprintf(subject, sizeof subject, "%s.>", flow->options.prefix);
        else
            snprintf(subject, sizeof subject, ">");
    }
    peer_sendf(peer, "SUB %s %s%s\r\n", subject, flow->options.is_queue ? "workers " : "", sid);
    peer_sync(peer);
}

static void open_publisher(struct flow *flow, unsigned index)
{
    struct member *member = &flow->publishers[index];
    size_t size = flow->options.size;
    char subject[FRAME_SUBJECT_MAX];

    name_subject(flow, index, subject);
    member->is_publisher = true;
    if (flow->options.broker.protocol != NULL)
        member->block = flow->options.broker.protocol->publish(subject, size);
    else if (flow->options.is_relay)
        member->block = frame_block_delivery(subject, size);
    else
        member->block = frame_block_publish(subject, size);
    if (has_random_subjects(flow))
        random_subjects_init(&member->subjects, flow->options.random_subjects, index,
                             &member->block);
    peer_open(&member->peer, "publisher", &flow->options.broker);
    member->peer.answers_pings = false; /* a PONG within a payload would become part of it */
}

/* Waits until messages of this publisher reach its subscribers at the other node. With random subjects, it waits for
 * the subscriber that came last: nodes announce their subscriptions in order. */
static void settle_publisher(struct flow *flow, unsigned index)
{
    struct peer **subscribers = must_alloc(flow->subscriber_count, sizeof(struct peer *));
    char subject[FRAME_SUBJECT_MAX];
    unsigned own = has_random_subjects(flow) ? flow->subscriber_count - 1 : index;
    unsigned count = 0;

    name_subject(flow, own, subject);
    for (unsigned i = 0; i < flow->subscriber_count; i++) {
        if (!flow->options.is_own || i == own)
            subscribers[count++] = &flow->subscribers[i].peer;
    }
    across_settle(&flow->publishers[index].peer, subject, subscribers, count);
    free(subscribers);
}

static void check_options(const struct flow_options *options)
{
    unsigned own = options->random_subjects > 0 ? options->random_subjects : options->publishers;

    if (options->publishers == 0)
        fail("flow needs at least one publisher");
    if (options->is_own && own != options->subscribers)
        fail("--own needs as many subscribers as subjects: --subjects, otherwise --pubs");
    if (options->is_queue && options->is_across)
        fail("--queue works only with one node"); /* a probe would reach only one member */
    if (options->broker.protocol != NULL &&
        (options->is_queue || options->is_across || options->random_subjects > 0))
        fail("--queue, --subjects and a second node work only with NATS");
    if (options->sids > 1 &&
        (options->broker.protocol != NULL || options->is_across || options->is_relay))
        fail("--sids works only with NATS, one node, and without the relay");
}

struct flow *flow_open(const struct flow_options *options)
{
    struct flow *flow = must_alloc(1, sizeof *flow);

    check_options(options);
    flow->options = *options;
    flow->publisher_count = options->publishers;
    flow->subscriber_count = options->subscribers;
    flow->copies = flow->subscriber_count;
    if (flow->copies > 0 && (options->is_queue || options->is_own))
        flow->copies = 1;
    flow->subscribers = must_alloc(flow->subscriber_count + 1, sizeof *flow->subscribers);
    flow->publishers = must_alloc(flow->publisher_count + 1, sizeof *flow->publishers);
    for (unsigned i = 0; i < flow->subscriber_count; i++)
        open_subscriber(flow, i);
    /* With "shards: N", a node gives new connections to its shards in turn. In reverse order, a publisher never gets
     * the shard of its own subscriber if N is even. */
    for (unsigned i = flow->publisher_count; i-- > 0;)
        open_publisher(flow, i);
    if (options->is_across && flow->subscriber_count > 0) {
        for (unsigned i = 0; i < flow->publisher_count; i++)
            settle_publisher(flow, i);
    }
    return flow;
}

void flow_close(struct flow *flow)
{
    for (unsigned i = 0; i < flow->subscriber_count; i++)
        peer_abort(&flow->subscribers[i].peer);
    for (unsigned i = 0; i < flow->publisher_count; i++) {
        peer_abort(&flow->publishers[i].peer);
        frame_block_fini(&flow->publishers[i].block);
        random_subjects_fini(&flow->publishers[i].subjects);
    }
    free(flow->subscribers);
    free(flow->publishers);
    free(flow);
}

/* --- publishing --- */

static uint64_t published_by(const struct member *member)
{
    return member->sent_bytes / member->block.frame_len;
}

static uint64_t count_published(const struct flow *flow)
{
    uint64_t published = 0;

    for (unsigned i = 0; i < flow->publisher_count; i++)
        published += published_by(&flow->publishers[i]);
    return published;
}

static void end_publisher(struct flow *flow, struct member *member)
{
    if (flow->subscriber_count == 0)
        flow->last_ns = clock_now_ns();
    if (epoll_ctl(flow->epoll_fd, EPOLL_CTL_DEL, member->peer.fd, NULL) != 0)
        fail_errno("epoll_ctl");
    flow->publishing--;
    if (flow->publishing == 0)
        flow->expected = count_published(flow) * flow->copies;
}

static void set_events(struct flow *flow, struct member *member, uint32_t events)
{
    struct epoll_event wanted = {.events = events, .data.ptr = member};

    if (epoll_ctl(flow->epoll_fd, EPOLL_CTL_MOD, member->peer.fd, &wanted) != 0)
        fail_errno("epoll_ctl");
}

/* Published but undelivered bytes, for all copies. */
static uint64_t in_flight_bytes(const struct flow *flow)
{
    size_t frame_len = flow->publishers[0].block.frame_len;

    /* MSG and PUB lines differ in length, so this counts frames, not bytes. */
    return flow->sent_bytes * flow->copies - flow->delivered * frame_len;
}

/* How many bytes may be published now: 0, or at least a whole frame. */
static size_t room_in_flight(const struct flow *flow)
{
    uint64_t in_flight = in_flight_bytes(flow);
    size_t frame_len = flow->publishers[0].block.frame_len;
    size_t room;

    if (flow->copies == 0 || flow->is_flood)
        return SIZE_MAX;
    if (in_flight >= IN_FLIGHT_BYTES_MAX)
        return 0;
    room = (size_t)(IN_FLIGHT_BYTES_MAX - in_flight) / flow->copies;
    return room < frame_len ? frame_len : room;
}

/* The same for the bytes that are due according to the rate. */
static size_t room_of_rate(const struct flow *flow, const struct member *member)
{
    double share = (double)flow->options.rate / flow->publisher_count;
    double elapsed_s = (double)(clock_now_ns() - flow->begun_ns) / (double)CLOCK_NS_PER_SEC;
    uint64_t due;

    /* Publishers take turns: each has its own place in the interval between two messages. */
    due = (uint64_t)(elapsed_s * share +
                     (double)(flow->publisher_count - (size_t)(member - flow->publishers)) /
                         flow->publisher_count) *
          member->block.frame_len;
    return due > member->sent_bytes ? (size_t)(due - member->sent_bytes) : 0;
}

static void pause_publisher(struct flow *flow, struct member *member)
{
    member->is_paused = true;
    flow->paused++;
    set_events(flow, member, EPOLLIN);
}

static void resume_publishers(struct flow *flow)
{
    for (unsigned i = 0; i < flow->publisher_count; i++) {
        struct member *member = &flow->publishers[i];

        if (member->is_paused)
            set_events(flow, member, EPOLLIN | EPOLLOUT);
        member->is_paused = false;
    }
    flow->paused = 0;
}

/* Everything is written: a PONG shows that the broker has read it. The relay would forward the PING. */
static void request_pong(struct flow *flow, struct member *member)
{
    if (flow->options.is_relay) {
        end_publisher(flow, member);
        return;
    }
    peer_ping(&member->peer);
    set_events(flow, member, EPOLLIN);
}

/* After the deadline, the publisher finishes its current frame. */
static void check_deadline(const struct flow *flow, struct member *member)
{
    size_t cut = (size_t)(member->sent_bytes % member->block.frame_len);

    if (member->limit_bytes == UINT64_MAX && clock_now_ns() >= flow->deadline_ns)
        member->limit_bytes = member->sent_bytes + (cut == 0 ? 0 : member->block.frame_len - cut);
}

/* Stamps the next message, unless a part of it was already sent, and removes the last stamp. */
static void stamp_next(struct member *member, size_t at)
{
    const struct frame_block *block = &member->block;

    if (at % block->frame_len != 0)
        return;
    if (member->stamp_at > 0)
        memset(block->data + member->stamp_at, 'x', STAMP_LEN);
    member->stamp_at = at + block->payload_at;
    stamp_write(block->data + member->stamp_at, clock_now_ns());
}

static void publish(struct flow *flow, struct member *member)
{
    const struct frame_block *block = &member->block;
    size_t at = (size_t)(member->sent_bytes % block->len);
    size_t len = block->len - at;
    size_t room = room_in_flight(flow);

    if (room > 0 && flow->options.rate > 0 && clock_now_ns() < flow->deadline_ns) {
        size_t due = room_of_rate(flow, member);

        room = due < room ? due : room;
    }
    if (room == 0) {
        if (peer_flush(&member->peer)) /* waiting is only safe when everything has been sent */
            pause_publisher(flow, member);
        return;
    }
    check_deadline(flow, member);
    if (len > room)
        len = room;
    if (len > member->limit_bytes - member->sent_bytes)
        len = (size_t)(member->limit_bytes - member->sent_bytes);
    if (len > 0 && flow->options.has_stamps)
        stamp_next(member, at);
    if (len > 0) {
        size_t sent = peer_send_some(&member->peer, block->data + at, len);
        member->sent_bytes += sent;
        flow->sent_bytes += sent;
        if (has_random_subjects(flow) && sent > 0 && at + sent == block->len)
            random_subjects_choose(&member->subjects, &member->block);
    }
    if (member->sent_bytes == member->limit_bytes && peer_flush(&member->peer))
        request_pong(flow, member);
}

static void serve_publisher(struct flow *flow, struct member *member, uint32_t events)
{
    uint64_t pongs = member->peer.pongs;

    if ((events & (EPOLLIN | EPOLLHUP | EPOLLERR)) != 0)
        peer_count(&member->peer, flow->buffer);
    if (member->peer.pongs != pongs)
        end_publisher(flow, member);
    else if ((events & EPOLLOUT) != 0)
        publish(flow, member);
}

/* --- counting --- */

static void serve(struct flow *flow, struct member *member, uint32_t events)
{
    uint64_t before = member->peer.frames;

    if (member->is_publisher) {
        serve_publisher(flow, member, events);
        return;
    }
    /* In a flood, one read in each turn could not keep up with many publishers. */
    while (peer_count(&member->peer, flow->buffer) && flow->is_flood)
        continue;
    flow->delivered += member->peer.frames - before;
}

/* Calls on_progress() if it is time. Returns false if the run should end. */
static bool report_progress(struct flow *flow, uint64_t now_ns)
{
    if (flow->options.on_progress == NULL || now_ns < flow->progress_ns)
        return true;
    flow->progress_ns = now_ns + FLOW_PROGRESS_MS * CLOCK_NS_PER_MS;
    return flow->options.on_progress(flow, flow->options.progress_arg);
}

/* Publishers finish their current message. */
static void end_early(struct flow *flow)
{
    flow->deadline_ns = 0;
    for (unsigned i = 0; i < flow->publisher_count; i++)
        flow->publishers[i].limit_bytes = UINT64_MAX;
}

static bool has_finished(const struct flow *flow)
{
    return flow->publishing == 0 && flow->delivered >= flow->expected;
}

static void publish_and_count(struct flow *flow)
{
    uint64_t alive_ns = clock_now_ns();
    int turn_ms = flow->options.rate > 0 ? RATE_TURN_MS : TURN_MS;

    while (!has_finished(flow)) {
        struct epoll_event events[EVENTS_PER_TURN];
        uint64_t before = flow->delivered;
        int n = epoll_wait(flow->epoll_fd, events, EVENTS_PER_TURN, turn_ms);
        uint64_t now_ns;

        for (int i = 0; i < n; i++)
            serve(flow, events[i].data.ptr, events[i].events);
        if (flow->paused > 0 && in_flight_bytes(flow) < IN_FLIGHT_BYTES_MAX / 2)
            resume_publishers(flow);
        now_ns = clock_now_ns();
        if (flow->publishing > 0 && !report_progress(flow, now_ns))
            end_early(flow);
        if (n > 0)
            alive_ns = now_ns;
        if (flow->delivered > before)
            flow->last_ns = now_ns;
        if (flow->is_flood && flow->publishing == 0 &&
            now_ns - alive_ns > FLOW_QUIET_MS * CLOCK_NS_PER_MS)
            return;
        if (now_ns - alive_ns > TIMEOUT_S * CLOCK_NS_PER_SEC)
            fail("no progress: %" PRIu64 " of %" PRIu64 " deliveries arrived", flow->delivered,
                 flow->expected);
    }
}

/* --- running --- */

static void add_to_epoll(struct flow *flow, struct member *members, unsigned count, uint32_t events)
{
    for (unsigned i = 0; i < count; i++) {
        struct epoll_event wanted = {.events = events, .data.ptr = &members[i]};

        if (epoll_ctl(flow->epoll_fd, EPOLL_CTL_ADD, members[i].peer.fd, &wanted) != 0)
            fail_errno("epoll_ctl");
    }
}

static void open_epoll(struct flow *flow)
{
    flow->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    if (flow->epoll_fd < 0)
        fail_errno("epoll_create1");
    add_to_epoll(flow, flow->subscribers, flow->subscriber_count, EPOLLIN);
    add_to_epoll(flow, flow->publishers, flow->publisher_count, EPOLLIN | EPOLLOUT);
}

static void reset_counts(struct flow *flow, uint64_t duration_ms, uint64_t count)
{
    flow->expected = UINT64_MAX;
    flow->publishing = flow->publisher_count;
    flow->paused = 0;
    flow->sent_bytes = 0;
    flow->delivered = 0;
    flow->last_ns = 0;
    flow->begun_ns = clock_now_ns();
    flow->deadline_ns = count > 0 ? UINT64_MAX : flow->begun_ns + duration_ms * CLOCK_NS_PER_MS;
    for (unsigned i = 0; i < flow->subscriber_count; i++)
        flow->subscribers[i].peer.frames = 0;
    for (unsigned i = 0; i < flow->publisher_count; i++) {
        struct member *member = &flow->publishers[i];
        uint64_t share = count / flow->publisher_count;

        if (i < count % flow->publisher_count)
            share++;
        member->sent_bytes = 0;
        if (has_random_subjects(flow))
            random_subjects_reset(&member->subjects);
        member->limit_bytes = count > 0 ? share * member->block.frame_len : UINT64_MAX;
    }
}

/* The number of messages published to subscriber <index>. */
static uint64_t published_to(const struct flow *flow, unsigned index, uint64_t published_to_all)
{
    uint64_t sum = 0;

    if (!flow->options.is_own)
        return published_to_all;
    if (!has_random_subjects(flow))
        return published_by(&flow->publishers[index]);
    for (unsigned i = 0; i < flow->publisher_count; i++)
        sum += flow->publishers[i].subjects.published[index];
    return sum;
}

/* Checks that each subscriber received every message exactly once. A PONG comes after all earlier messages, so
 * what is missing now is lost. A duplicate that is still on a route is found in the next run. */
static void check_counts(struct flow *flow, const struct flow_result *result)
{
    uint64_t sum = 0;

    for (unsigned i = 0; i < flow->publisher_count && has_random_subjects(flow); i++) {
        struct member *member = &flow->publishers[i];

        random_subjects_end(&member->subjects,
                            member->sent_bytes % member->block.len / member->block.frame_len);
    }
    for (unsigned i = 0; i < flow->subscriber_count; i++) {
        struct peer *peer = &flow->subscribers[i].peer;
        uint64_t right = published_to(flow, i, result->published);

        if (!flow->options.is_relay)
            peer_sync(peer);
        if (peer->frame_at != 0 || (!flow->options.is_queue && peer->frames != right))
            fail("subscriber %u got %" PRIu64 " of %" PRIu64 " messages", i, peer->frames, right);
        sum += peer->frames;
    }
    if (sum != result->delivered)
        fail("%" PRIu64 " deliveries, expected %" PRIu64, sum, result->delivered);
}

/* Of both nodes. */
static uint64_t cpu_ns(const struct flow *flow)
{
    return broker_cpu_ns(&flow->options.broker) + broker_cpu_ns(&flow->options.far);
}

uint64_t flow_published(const struct flow *flow, unsigned index)
{
    return published_by(&flow->publishers[index]);
}

static struct flow_result run_unchecked(struct flow *flow, uint64_t duration_ms, uint64_t count)
{
    struct flow_result result = {0};
    uint64_t cpu_before = cpu_ns(flow);
    uint64_t own_before = clock_read_ns(CLOCK_PROCESS_CPUTIME_ID);

    open_epoll(flow);
    reset_counts(flow, duration_ms, count);
    publish_and_count(flow);
    close(flow->epoll_fd);
    result.ns = flow->last_ns - flow->begun_ns;
    result.broker_cpu_ns = cpu_ns(flow) - cpu_before;
    result.own_cpu_ns = clock_read_ns(CLOCK_PROCESS_CPUTIME_ID) - own_before;
    result.delivered = flow->expected;
    result.published = count_published(flow);
    return result;
}

struct flow_result flow_run(struct flow *flow, uint64_t duration_ms, uint64_t count)
{
    struct flow_result result = run_unchecked(flow, duration_ms, count);

    check_counts(flow, &result);
    return result;
}

struct flow_result flow_flood(struct flow *flow, uint64_t duration_ms, uint64_t count)
{
    struct flow_result result;

    flow->is_flood = true;
    result = run_unchecked(flow, duration_ms, count);
    result.delivered = flow->delivered;
    return result;
}
