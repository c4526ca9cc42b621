#include "lib/net/channel/channel.h"

#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/net/tcp_socket.h"
#include "lib/net/tls/stream.h"
#include "lib/net/write_timeout.h"

#include <assert.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define BLOCK_BYTES ((size_t)64 << 10) /* read at once */

/* If a socket is closed with unread bytes in it, the kernel resets the connection and the peer may lose our last
 * output. So after shutting down the output, the channel still reads for a moment, and discards the input. */
#define LINGER_SECONDS 1.0
#define LINGER_BYTES_MAX ((size_t)4 << 20)

enum phase {
    PHASE_OPEN,
    PHASE_FLUSHING,  /* closing: pending output is being sent */
    PHASE_LINGERING, /* all output is sent and the peer knows; input is discarded */
    PHASE_OVER       /* to be freed at the end of the turn */
};

struct channel {
    struct channels *group;
    struct channel *next;
    struct channel **back; /* see list.h */
    struct channel *next_dirty;
    struct stream stream;
    struct address_ip peer;
    const struct channel_handler *handler;
    void *arg;
    struct buffer in;                /* received, not yet used by the handler */
    struct buffer out;               /* written, not yet sent */
    struct tls_context *pending_tls; /* during the handshake and before it; otherwise NULL */
    struct tls_entry handshake;      /* in the queue when the handshake can continue */
    size_t clear_left;               /* bytes of <out> to send in plain text before the handshake */
    const char *plaintext_refusal;   /* by channel_refuse_plaintext() */
    size_t lingered_bytes;
    size_t unfinished_bytes; /* received since channel_finish_input(); 1 after a handshake */
    ev_io watcher;
    ev_timer more_input; /* for input that is kept here, or that TLS has decrypted already */
    ev_timer deadline;   /* of the handshake, the handler, flushing or lingering, in this order */
    struct write_timeout write_timeout; /* while output is pending */
    enum phase phase;
    enum channel_end end;
    double deadline_seconds; /* the handler's deadline, counted from the end of the handshake */
    bool is_dirty;
    bool has_yielded;     /* in the current call of input() */
    bool is_blocked;      /* the socket accepts no output now */
    bool has_input_left;  /* call input() again for <in>, as soon as possible */
    bool is_paused;       /* by channel_pause() */
    bool has_peer_ended;  /* no need to linger */
    bool is_tls_optional; /* by channel_allow_plaintext() */
};

/* Puts the channel on the list of those to look at when this turn ends. */
static void mark_dirty(struct channel *channel)
{
    if (channel->is_dirty)
        return;
    channel->is_dirty = true;
    channel->next_dirty = channel->group->dirty;
    channel->group->dirty = channel;
}

/* Whether input() can be called now. */
static bool accepts_input(const struct channel *channel)
{
    return channel->phase == PHASE_OPEN && !channel->is_paused &&
           (channel->group->limits.output_high == 0 ||
            channel->out.len <= channel->group->limits.output_high);
}

/* Whether a handshake has to finish before the handler's input and output. */
static bool is_handshaking(const struct channel *channel)
{
    return channel->pending_tls != NULL && channel->phase <= PHASE_FLUSHING;
}

/* While plain text is still being sent, do not read: the peer's input would be plain text too. */
static int handshake_events(const struct channel *channel)
{
    if (tls_queue_has(&channel->handshake))
        return 0;
    if (channel->clear_left > 0)
        return EV_WRITE;
    return stream_wants_write(&channel->stream) ? EV_READ | EV_WRITE : EV_READ;
}

static int wanted_events(const struct channel *channel)
{
    int events = channel->phase == PHASE_LINGERING ? EV_READ : 0;

    if (is_handshaking(channel))
        return handshake_events(channel);
    if (accepts_input(channel) && !channel->has_input_left)
        events |= EV_READ;
    if (channel->is_blocked && channel->phase <= PHASE_FLUSHING)
        events |= EV_WRITE;
    return events;
}

static void update_watcher(struct channel *channel)
{
    struct ev_loop *loop = channel->group->loop;
    int events = wanted_events(channel);

    if ((channel->watcher.events & (EV_READ | EV_WRITE)) == events)
        return;
    ev_io_stop(loop, &channel->watcher);
    ev_io_modify(&channel->watcher, events);
    if (events != 0)
        ev_io_start(loop, &channel->watcher);
}

static void stop_watchers(struct channel *channel)
{
    struct ev_loop *loop = channel->group->loop;

    ev_io_stop(loop, &channel->watcher);
    ev_timer_stop(loop, &channel->more_input);
    ev_timer_stop(loop, &channel->deadline);
    write_timeout_end(&channel->write_timeout);
    tls_queue_leave(&channel->handshake);
}

/* Ends the channel now. The end of the turn reports and frees it. */
static void end_channel(struct channel *channel, enum channel_end end)
{
    if (channel->phase == PHASE_OVER)
        return;
    channel->phase = PHASE_OVER;
    channel->end = end;
    stop_watchers(channel);
    mark_dirty(channel);
}

static void start_deadline(struct channel *channel, double seconds)
{
    ev_now_update(channel->group->loop); /* the loop's time may be old */
    ev_timer_stop(channel->group->loop, &channel->deadline);
    ev_timer_set(&channel->deadline, seconds, 0.);
    ev_timer_start(channel->group->loop, &channel->deadline);
}

/* Accepts no more input, and ends the channel when the pending output is sent. */
static void start_closing(struct channel *channel, enum channel_end end)
{
    if (channel->phase != PHASE_OPEN)
        return;
    channel->phase = PHASE_FLUSHING;
    channel->end = end;
    ev_timer_stop(channel->group->loop, &channel->more_input);
    if (channel->pending_tls == NULL)
        start_deadline(channel, channel->group->limits.close_seconds);
    mark_dirty(channel);
}

static void free_channel(struct channel *channel)
{
    stop_watchers(channel);
    tls_context_unref(channel->pending_tls);
    stream_close(&channel->stream);
    buffer_fini(&channel->in);
    buffer_fini(&channel->out);
    LIST_REMOVE(channel);
    channel->group->count--;
    channel->group->has_overflowed = false;
    free(channel);
}

/* --- reading ----------------------------------------------------------------------------------*/

/* The handler may keep copies of the input, in buffers that grow by doubling. */
static size_t unfinished_memory(const struct channel *channel)
{
    if (channel->unfinished_bytes == 0 || channel->phase == PHASE_OVER)
        return 0;
    return 2 * channel->unfinished_bytes + stream_memory_bytes(&channel->stream);
}

/* Checks the sum after each quarter of the limit. The list begins with the newest channel. */
static void limit_unfinished(struct channel *grown, size_t before)
{
    struct channels *group = grown->group;
    size_t max = group->limits.unfinished_max;
    size_t sum = max / 4;

    if (max == 0 || unfinished_memory(grown) <= before ||
        (group->new_bytes += unfinished_memory(grown) - before) < max / 4)
        return;
    group->new_bytes = 0;
    for (struct channel *channel = group->first; channel != NULL; channel = channel->next) {
        if (unfinished_memory(channel) == 0 || (sum += unfinished_memory(channel)) <= max)
            continue;
        log_ratelimited(LOG_INFO, "peer.turned_away", "ip=%s port=%u reason=\"%s\"",
                        channel->peer.ip, channel->peer.port, "Too Many Unfinished Logins");
        end_channel(channel, CHANNEL_INPUT_FULL);
        group->has_overflowed = true;
    }
}

void channel_finish_input(struct channel *channel)
{
    channel->unfinished_bytes = 0;
}

/* Passes <in> to the handler, and keeps what it does not use. <in> is either all that was kept before, or nothing
 * was. */
static void call_input(struct channel *channel, struct bytes in)
{
    bool is_kept = channel->in.len > 0;
    size_t used;

    channel->has_yielded = false;
    channel->group->is_calling = true;
    used = channel->handler->input(channel->arg, channel, in);
    channel->group->is_calling = false;
    assert(used <= in.len);
    if (channel->phase != PHASE_OPEN)
        return;
    if (is_kept)
        buffer_take(&channel->in, used);
    else
        buffer_put(&channel->in, bytes_after(in, used));
    if (channel->in.has_failed)
        end_channel(channel, CHANNEL_FAILED);
    else if (channel->in.len == channel->in.max && accepts_input(channel) && !channel->has_yielded)
        end_channel(channel, CHANNEL_INPUT_FULL);
    channel->has_input_left =
        channel->in.len > 0 && (channel->has_yielded || !accepts_input(channel));
}

static void read_input(struct channel *channel)
{
    char block[BLOCK_BYTES];
    size_t room = channel->in.max - channel->in.len;
    struct iovec piece = {.iov_base = block, .iov_len = room < BLOCK_BYTES ? room : BLOCK_BYTES};
    ssize_t n = stream_read(&channel->stream, &piece, 1);
    struct bytes in;

    if (n == STREAM_CLOSED) {
        channel->has_peer_ended = true;
        start_closing(channel, CHANNEL_PEER_CLOSED);
    } else if (n == STREAM_FAILED) {
        end_channel(channel, CHANNEL_FAILED);
    }
    if (n <= 0)
        return;
    channel->unfinished_bytes += (size_t)n;
    in = bytes_of(block, (size_t)n);
    if (channel->in.len > 0) {
        buffer_put(&channel->in, in);
        in = buffer_bytes(&channel->in);
    }
    if (channel->in.has_failed)
        end_channel(channel, CHANNEL_FAILED);
    else
        call_input(channel, in);
}

/* Closed channels are freed at the end of the turn, so no turn may read much more than the limit. */
static void on_readable(struct channel *channel)
{
    size_t before = unfinished_memory(channel);

    if (channel->group->has_overflowed)
        return;
    read_input(channel);
    limit_unfinished(channel, before);
}

static void on_more_input(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct channel *channel = timer->data;

    (void)loop;
    (void)events;
    if (!accepts_input(channel))
        return; /* too much output is pending by now; has_input_left stays set */
    if (channel->has_input_left) {
        channel->has_input_left = false;
        call_input(channel, buffer_bytes(&channel->in));
    } else {
        on_readable(channel);
    }
    mark_dirty(channel);
}

/* Does not decrypt it. */
static void discard_input(struct channel *channel)
{
    char block[BLOCK_BYTES];
    struct iovec piece = {.iov_base = block, .iov_len = BLOCK_BYTES};
    ssize_t n = stream_plain_read(&channel->stream, &piece, 1);

    if (n > 0)
        channel->lingered_bytes += (size_t)n;
    if ((n < 0 && n != STREAM_AGAIN) || channel->lingered_bytes > LINGER_BYTES_MAX)
        end_channel(channel, channel->end);
}

/* --- writing ----------------------------------------------------------------------------------*/

/* The output that can be sent now. */
static struct bytes writable_bytes(const struct channel *channel)
{
    struct bytes waiting = buffer_bytes(&channel->out);

    return is_handshaking(channel) ? bytes_of(waiting.data, channel->clear_left) : waiting;
}

static void count_written(struct channel *channel, size_t len)
{
    buffer_take(&channel->out, len);
    channel->clear_left -= is_handshaking(channel) ? len : 0;
    channel->is_blocked = writable_bytes(channel).len > 0;
    if (!channel->is_blocked)
        write_timeout_end(&channel->write_timeout);
    else if (len > 0 || !write_timeout_has_begun(&channel->write_timeout))
        write_timeout_begin(&channel->write_timeout);
}

static void write_out(struct channel *channel)
{
    struct bytes waiting = writable_bytes(channel);
    struct iovec piece = {.iov_base = (char *)waiting.data, .iov_len = waiting.len};
    ssize_t n;

    if (waiting.len == 0)
        return;
    n = stream_write(&channel->stream, &piece, 1);
    if (n == STREAM_CLOSED)
        end_channel(channel, CHANNEL_PEER_CLOSED);
    else if (n == STREAM_FAILED)
        end_channel(channel, CHANNEL_FAILED);
    else
        count_written(channel, n > 0 ? (size_t)n : 0);
}

static void on_write_timeout(void *channel)
{
    end_channel(channel, CHANNEL_TOO_SLOW);
}

static void shut_down_output(struct channel *channel)
{
    stream_shutdown_write(&channel->stream);
    start_deadline(channel, LINGER_SECONDS);
}

static void start_lingering(struct channel *channel)
{
    if (channel->has_peer_ended) {
        end_channel(channel, channel->end);
        return;
    }
    channel->phase = PHASE_LINGERING;
    tls_queue_leave(&channel->handshake);
    shut_down_output(channel);
}

void channel_write(struct channel *channel, struct bytes bytes)
{
    if (channel->phase != PHASE_OPEN)
        return;
    if (bytes.len > channel->out.max - channel->out.len && !channel->is_blocked)
        write_out(channel);
    if (channel->phase != PHASE_OPEN)
        return;
    if (bytes.len > channel->out.max - channel->out.len) {
        end_channel(channel, CHANNEL_TOO_SLOW);
        return;
    }
    buffer_put(&channel->out, bytes);
    if (channel->out.has_failed)
        end_channel(channel, CHANNEL_FAILED);
    mark_dirty(channel);
}

void channel_flush(struct channel *channel)
{
    if (channel->phase <= PHASE_FLUSHING)
        write_out(channel);
}

size_t channel_pending(const struct channel *channel)
{
    return channel->out.len;
}

size_t channel_output_memory(const struct channel *channel)
{
    return channel->out.cap;
}

void channel_set_output_max(struct channel *channel, size_t bytes)
{
    channel->out.max = bytes > channel->out.len ? bytes : channel->out.len;
}

/* --- encryption -------------------------------------------------------------------------------*/

static void log_failure(const struct channel *channel, const char *reason)
{
    log_ratelimited(LOG_INFO, "channel.handshake_failed", "ip=%s port=%u reason=\"%s\"",
                    channel->peer.ip, channel->peer.port, reason);
}

/* The other side has received an alert with the reason. It would miss that if we closed before it has read it. */
static void fail_handshake(struct channel *channel, const char *reason)
{
    log_failure(channel, reason);
    if (tls_context_side(channel->pending_tls) == TLS_CLIENT) {
        end_channel(channel, CHANNEL_TLS_FAILED);
        return;
    }
    if (channel->stream.transport == NULL && channel->plaintext_refusal != NULL)
        (void)send(channel->stream.fd, channel->plaintext_refusal,
                   strlen(channel->plaintext_refusal), MSG_NOSIGNAL);
    channel->end = CHANNEL_TLS_FAILED;
    channel->phase = PHASE_LINGERING;
    shut_down_output(channel);
}

/* From here on the channel works as without TLS. */
static void end_handshake(struct channel *channel)
{
    tls_context_unref(channel->pending_tls);
    channel->pending_tls = NULL;
    if (channel->phase == PHASE_OPEN)
        channel_set_deadline(channel, channel->deadline_seconds);
    else
        start_deadline(channel, channel->group->limits.close_seconds);
}

static void continue_handshake(struct tls_entry *handshake)
{
    struct channel *channel =
        (struct channel *)((char *)handshake - offsetof(struct channel, handshake));
    size_t before = unfinished_memory(channel);
    bool had_begun = channel->stream.transport != NULL;
    char reason[TLS_REASON_SIZE];
    ssize_t result;

    if (tls_context_side(channel->pending_tls) == TLS_SERVER) {
        result = tls_stream_accept(&channel->stream, channel->pending_tls, channel->is_tls_optional,
                                   reason);
    } else {
        result = tls_stream_handshake(&channel->stream);
        if (result != 0 && result != STREAM_AGAIN)
            tls_stream_explain(&channel->stream, reason, sizeof reason);
    }
    handshake->has_begun = channel->stream.transport != NULL; /* not by half a ClientHello */
    if (!had_begun && handshake->has_begun)
        start_deadline(channel, tls_context_seconds(channel->pending_tls));

    mark_dirty(channel);
    if (result == 0)
        end_handshake(channel);
    else if (result == STREAM_CLOSED)
        end_channel(channel, CHANNEL_PEER_CLOSED);
    else if (result == STREAM_FAILED)
        fail_handshake(channel, reason);
    channel->unfinished_bytes = 1;
    limit_unfinished(channel, before);
}

void channel_encrypt(struct channel *channel, struct tls_context *context)
{
    if (context == NULL || channel->phase != PHASE_OPEN)
        return;
    assert(channel->pending_tls == NULL && channel->stream.transport == NULL);
    channel->pending_tls = tls_context_ref(context);
    channel->clear_left = channel->out.len;
    start_deadline(channel, tls_context_seconds(context));
    mark_dirty(channel);
}

void channel_allow_plaintext(struct channel *channel)
{
    channel->is_tls_optional = true;
}

void channel_refuse_plaintext(struct channel *channel, const char *refusal)
{
    channel->plaintext_refusal = refusal;
}

bool channel_is_encrypted(const struct channel *channel)
{
    return channel->stream.transport != NULL;
}

bool channel_is_acknowledged(const struct channel *channel)
{
    return tcp_socket_is_acknowledged(channel->stream.fd);
}

bool channel_encrypt_client(struct channel *channel, struct tls_context *context,
                            const char *server_name)
{
    assert(channel->phase == PHASE_OPEN && channel->out.len == 0);
    assert(channel->pending_tls == NULL && channel->stream.transport == NULL);
    if (!tls_stream_begin(&channel->stream, context, server_name))
        return false;
    channel->pending_tls = tls_context_ref(context);
    start_deadline(channel, tls_context_seconds(context));
    mark_dirty(channel);
    return true;
}

/* --- the end of a turn ------------------------------------------------------------------------*/

/* Calls closed() and frees the channel. */

static void report_and_free(struct channel *channel)
{
    channel->is_dirty = true; /* so that calls from closed() do not put it on the list again */
    channel->group->is_calling = true;
    channel->handler->closed(channel->arg, channel, channel->end);
    channel->group->is_calling = false;
    free_channel(channel);
}

/* Sends output and updates the watchers. If this ends the channel, the list has it once more, and it is freed then. */
static void update_channel(struct channel *channel)
{
    bool had_output = channel->out.len > 0;

    if (channel->phase == PHASE_OVER) {
        report_and_free(channel);
        return;
    }
    if (channel->phase <= PHASE_FLUSHING && !channel->is_blocked)
        write_out(channel);
    if (had_output && channel->out.len == 0 && channel->phase == PHASE_OPEN &&
        channel->handler->drained != NULL) {
        channel->group->is_calling = true;
        channel->handler->drained(channel->arg, channel);
        channel->group->is_calling = false;
    }
    if (channel->phase == PHASE_FLUSHING && channel->out.len == 0)
        start_lingering(channel);
    if (accepts_input(channel) &&
        (channel->has_input_left || stream_has_buffered(&channel->stream)))
        ev_timer_start(channel->group->loop, &channel->more_input);
    update_watcher(channel);
}

static void update_dirty_channels(struct channels *channels)
{
    struct channel *channel;

    while ((channel = channels->dirty) != NULL) {
        channels->dirty = channel->next_dirty;
        channel->is_dirty = false;
        update_channel(channel);
    }
}

static void on_turn_end(struct ev_loop *loop, ev_prepare *watcher, int events)
{
    struct channels *channels = watcher->data;

    (void)loop;
    (void)events;
    update_dirty_channels(channels);
    tls_queue_turn(&channels->handshakes, continue_handshake);
    update_dirty_channels(channels);
}

void channels_init(struct channels *channels, struct ev_loop *loop,
                   const struct channel_limits *limits)
{
    *channels = (struct channels){.loop = loop, .limits = *limits};
    if (limits->close_seconds <= 0)
        channels->limits.close_seconds = CHANNEL_CLOSE_SECONDS;
    ev_prepare_init(&channels->turn_end, on_turn_end);
    ev_set_priority(&channels->turn_end, EV_MINPRI); /* last, to send what other watchers write */
    channels->turn_end.data = channels;
    ev_prepare_start(loop, &channels->turn_end);
    ev_unref(loop); /* so that a loop without channels can end */
    tls_queue_init(&channels->handshakes, loop);
}

void channels_fini(struct channels *channels)
{
    assert(!channels->is_calling);
    for (struct channel *channel = channels->first, *next; channel != NULL; channel = next) {
        next = channel->next;
        free_channel(channel);
    }
    channels->dirty = NULL;
    tls_queue_fini(&channels->handshakes);
    ev_ref(channels->loop);
    ev_prepare_stop(channels->loop, &channels->turn_end);
}

/* --- opening and closing ----------------------------------------------------------------------*/

static void on_event(struct ev_loop *loop, ev_io *watcher, int events)
{
    struct channel *channel = watcher->data;

    (void)loop;
    if (channel->phase == PHASE_LINGERING) {
        discard_input(channel);
        return;
    }
    if (events & EV_WRITE)
        channel->is_blocked = false;
    if (is_handshaking(channel) && channel->clear_left == 0)
        tls_queue_add(&channel->group->handshakes, &channel->handshake, clock_now_ns());
    else if ((events & EV_READ) && accepts_input(channel) && !channel->has_input_left)
        on_readable(channel);
    mark_dirty(channel);
}

static void on_deadline(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct channel *channel = timer->data;

    (void)loop;
    (void)events;
    if (is_handshaking(channel) && tls_queue_delays(&channel->handshake, clock_now_ns())) {
        start_deadline(channel, tls_context_seconds(channel->pending_tls));
    } else if (is_handshaking(channel)) {
        log_failure(channel, "the handshake took too long");
        end_channel(channel, CHANNEL_TLS_FAILED);
    } else if (channel->phase == PHASE_LINGERING) {
        end_channel(channel, channel->end);
    } else if (channel->phase == PHASE_FLUSHING) {
        end_channel(channel, CHANNEL_TOO_SLOW);
    } else if (channel->handler->expired == NULL) {
        end_channel(channel, CHANNEL_EXPIRED);
    } else {
        channel->group->is_calling = true;
        channel->handler->expired(channel->arg, channel);
        channel->group->is_calling = false;
    }
}

static void init_watchers(struct channel *channel)
{
    ev_io_init(&channel->watcher, on_event, channel->stream.fd, EV_READ);
    ev_timer_init(&channel->more_input, on_more_input, 0., 0.);
    ev_timer_init(&channel->deadline, on_deadline, 0., 0.);
    write_timeout_init(&channel->write_timeout, channel->group->loop, channel->stream.fd,
                       channel->group->limits.write_seconds, on_write_timeout, channel);
    channel->watcher.data = channel;
    channel->more_input.data = channel;
    channel->deadline.data = channel;
}

struct channel *channel_open(struct channels *channels, int fd, const struct address_ip *peer,
                             const struct channel_handler *handler, void *arg)
{
    struct channel *channel = calloc(1, sizeof *channel);

    if (channel == NULL) {
        close(fd);
        return NULL;
    }
    *channel = (struct channel){.group = channels, .peer = *peer, .handler = handler, .arg = arg};
    LIST_ADD(&channels->first, channel);
    channels->count++;
    buffer_init(&channel->in, channels->limits.input_max);
    buffer_init(&channel->out, channels->limits.output_max);
    stream_init(&channel->stream, fd);
    init_watchers(channel);
    ev_io_start(channels->loop, &channel->watcher);
    return channel;
}

void channel_yield(struct channel *channel)
{
    channel->has_yielded = true;
}

void channel_pause(struct channel *channel)
{
    channel->is_paused = true;
}

void channel_resume(struct channel *channel)
{
    channel->is_paused = false;
    channel->has_input_left = channel->in.len > 0;
    mark_dirty(channel);
}

void channel_set_deadline(struct channel *channel, double seconds)
{
    if (channel->phase != PHASE_OPEN)
        return;
    channel->deadline_seconds = seconds;
    if (channel->pending_tls != NULL)
        return; /* the deadline starts after the handshake */
    if (seconds > 0)
        start_deadline(channel, seconds);
    else
        ev_timer_stop(channel->group->loop, &channel->deadline);
}

void channel_close(struct channel *channel)
{
    start_closing(channel, CHANNEL_ENDED);
}

void channel_abort(struct channel *channel)
{
    end_channel(channel, CHANNEL_ENDED);
}

bool channel_is_closing(const struct channel *channel)
{
    return channel->phase != PHASE_OPEN;
}

const struct address_ip *channel_peer(const struct channel *channel)
{
    return &channel->peer;
}
