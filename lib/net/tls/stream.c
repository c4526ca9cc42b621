#include "lib/net/tls/stream.h"

#include "lib/base/minmax.h"
#include "lib/net/tcp_socket.h"
#include "lib/net/tls/choice.h"
#include "lib/net/tls/handshake.h"
#include "lib/net/tls/hello.h"
#include "lib/net/tls/records.h"

#include <assert.h>
#include <errno.h>
#include <mbedtls/ssl.h>
#include <sodium.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#define WIRE_BYTES STREAM_BEGUN_BYTES_MAX /* of the socket, in one call */
#define CONTROL_BYTES_MAX 64 /* of an encrypted alert, or a record that announces a new key */
#define HANDSHAKE_BYTES ((size_t)40 << 10) /* most of it for mbedTLS */

/* Bytes that a connection keeps between two calls. */
struct kept {
    unsigned char *data;
    uint32_t at;  /* they begin here, */
    uint32_t end; /* and end here */
    uint32_t size;
};

struct tls_stream {
    struct tls_records records;
    struct tls_handshake *handshake; /* NULL: done, and no longer needed for the certificate */
    const char *version;
    const char *suite;
    unsigned char peer_key[crypto_hash_sha256_BYTES]; /* a digest */
    bool has_peer_key;
    bool is_open;       /* the handshake is done */
    bool has_sent_end;  /* close_notify */
    bool has_record;    /* <unread> begins with a whole record */
    ssize_t end;        /* the result of every further call; 0: the stream is open */
    int error;          /* errno, for STREAM_FAILED */
    struct kept text;   /* decrypted, but not read yet */
    struct kept unread; /* encrypted */
    struct kept unsent; /* encrypted */
    size_t unsent_text; /* how many bytes of the caller are in <unsent> */
};

static_assert(WIRE_BYTES + TLS_RECORD_BYTES_MAX <= TLS_SEAL_BUFFER_BYTES, "for <wire>");

/* The sum of surplus_bytes() of all streams. It changes only when a socket is full, or was. */
static atomic_size_t all_surplus_bytes;

static struct tls_stream *tls_of(const struct stream *stream)
{
    return stream->state;
}

/* --- kept bytes ------------------------------------------------------------------------------ */

static size_t kept_bytes(const struct kept *kept)
{
    return kept->end - kept->at;
}

static void kept_free(struct kept *kept)
{
    free(kept->data);
    *kept = (struct kept){0};
}

/* Appends <data>. False if out of memory. */
static bool kept_add(struct kept *kept, const unsigned char *data, size_t len)
{
    size_t before = kept_bytes(kept);

    if (before + len > kept->size) {
        unsigned char *larger = malloc(before + len);

        if (larger == NULL)
            return false;
        if (before > 0)
            memcpy(larger, kept->data + kept->at, before);
        free(kept->data);
        *kept = (struct kept){.data = larger, .size = (uint32_t)(before + len)};
    } else if (before > 0) {
        memmove(kept->data, kept->data + kept->at, before);
    }
    if (len > 0)
        memcpy(kept->data + before, data, len);
    kept->at = 0;
    kept->end = (uint32_t)(before + len);
    return true;
}

/* --- the end of the stream ------------------------------------------------------------------- */

/* The result of every call after the end. */
static ssize_t end_result(struct stream *stream)
{
    stream->error = tls_of(stream)->error;
    return tls_of(stream)->end;
}

static ssize_t end_stream(struct stream *stream, ssize_t end, int error)
{
    struct tls_stream *tls = tls_of(stream);

    tls->end = end;
    tls->error = error;
    return end_result(stream);
}

void tls_stream_explain(const struct stream *stream, char *out, size_t size)
{
    const struct tls_stream *tls = tls_of(stream);

    if (!tls->is_open) {
        tls_handshake_explain(tls->handshake, out, size);
    } else if (tls->records.peer_alert != 0) {
        tls_alert_explain(tls->records.peer_alert, out, size);
    } else if (tls->records.refusal != 0) {
        snprintf(out, size, "the peer violated the TLS protocol: alert %d", tls->records.refusal);
    } else if (tls->end != STREAM_FAILED) {
        snprintf(out, size, "the peer closed the connection");
    } else {
        snprintf(out, size, "%s", strerror(tls->error));
    }
}

bool tls_stream_met_plaintext(const struct stream *stream)
{
    const struct tls_stream *tls = tls_of(stream);

    return !tls->is_open && tls_handshake_met_plaintext(tls->handshake);
}

bool tls_stream_met_silence(const struct stream *stream)
{
    const struct tls_stream *tls = tls_of(stream);

    return !tls->is_open && tls_handshake_met_silence(tls->handshake);
}

/* --- sending --------------------------------------------------------------------------------- */

/* The memory of <unsent> beyond what any stream may keep. */
static size_t surplus_bytes(const struct tls_stream *tls)
{
    size_t allowed = TLS_WRITE_BYTES_MIN + TLS_RECORD_EXTRA_BYTES;

    return tls->unsent.size > allowed ? tls->unsent.size - allowed : 0;
}

static bool keep_unsent(struct tls_stream *tls, const unsigned char *data, size_t len)
{
    size_t before = surplus_bytes(tls);
    bool is_kept = kept_add(&tls->unsent, data, len);

    atomic_fetch_add_explicit(&all_surplus_bytes, surplus_bytes(tls) - before,
                              memory_order_relaxed);
    return is_kept;
}

static void free_unsent(struct tls_stream *tls)
{
    atomic_fetch_sub_explicit(&all_surplus_bytes, surplus_bytes(tls), memory_order_relaxed);
    kept_free(&tls->unsent);
}

/* After a reset, the socket refuses all further writes itself, and may still have records to read. */
static ssize_t fail_write(struct stream *stream, ssize_t result)
{
    return stream_was_reset(stream, result) ? result : end_stream(stream, result, stream->error);
}

/* Sends <len> encrypted bytes, and keeps what the socket does not accept. Returns 0 if nothing is left. */
static ssize_t send_or_keep(struct stream *stream, const unsigned char *data, size_t len)
{
    struct tls_stream *tls = tls_of(stream);
    struct iovec piece = {.iov_base = (unsigned char *)data, .iov_len = len};
    ssize_t n = kept_bytes(&tls->unsent) > 0 ? 0 : stream_plain_write(stream, &piece, 1);

    if (n == (ssize_t)len)
        return 0;
    if (n == STREAM_CLOSED || n == STREAM_FAILED)
        return fail_write(stream, n);
    n = n > 0 ? n : 0;
    return keep_unsent(tls, data + n, len - (size_t)n) ? STREAM_AGAIN
                                                       : end_stream(stream, STREAM_FAILED, ENOMEM);
}

/* Sends what was kept. Returns 0 if nothing is left. */
static ssize_t send_kept(struct stream *stream)
{
    struct kept *unsent = &tls_of(stream)->unsent;
    struct iovec piece = {.iov_len = kept_bytes(unsent)};
    ssize_t n;

    if (piece.iov_len == 0)
        return 0;
    piece.iov_base = unsent->data + unsent->at;
    n = stream_plain_write(stream, &piece, 1);
    if (n == STREAM_CLOSED || n == STREAM_FAILED)
        return fail_write(stream, n);
    unsent->at += n > 0 ? (uint32_t)n : 0;
    if (kept_bytes(unsent) > 0)
        return STREAM_AGAIN;
    free_unsent(tls_of(stream));
    return 0;
}

static void send_alert(struct stream *stream, unsigned char level, unsigned char alert)
{
    struct tls_stream *tls = tls_of(stream);
    unsigned char message[] = {level, alert};
    struct iovec piece = {.iov_base = message, .iov_len = sizeof message};
    unsigned char record[CONTROL_BYTES_MAX];
    size_t len = tls_records_seal(&tls->records, TLS_ALERT, &piece, 1, record);

    if (len > 0)
        (void)send_or_keep(stream, record, len);
}

/* Sends a new key if it is time for one. A single answer is enough if the peer asks again before it has read the first:
 * RFC 8446, 4.6.3. Returns 0, or the end of the stream. */
static ssize_t renew_key(struct stream *stream)
{
    unsigned char record[CONTROL_BYTES_MAX];
    size_t len;
    ssize_t result;

    if (!tls_records_need_key(&tls_of(stream)->records) || kept_bytes(&tls_of(stream)->unsent) > 0)
        return 0;
    len = tls_records_change_key(&tls_of(stream)->records, record);
    if (len == 0)
        return end_stream(stream, STREAM_FAILED, ENOMEM);
    result = send_or_keep(stream, record, len);
    return result == STREAM_AGAIN ? 0 : result;
}

static bool starts_with_record(const struct tls_stream *tls, struct bytes in)
{
    size_t next = tls_records_next(&tls->records, in);

    return next > 0 && next <= in.len;
}

/* Keeps the rest of the encrypted input for the next call. A buffer for one record stays while the socket has more. */
static void keep_unread(struct stream *stream, struct bytes rest, bool is_drained)
{
    struct tls_stream *tls = tls_of(stream);

    tls->has_record = starts_with_record(tls, rest);
    tls->unread.at = tls->unread.end = 0;
    if ((rest.len == 0 && is_drained) ||
        (!tls->has_record && tls->unread.size > TLS_RECORD_BYTES_MAX))
        kept_free(&tls->unread);
    if (rest.len > 0 && !kept_add(&tls->unread, (const unsigned char *)rest.data, rest.len))
        (void)end_stream(stream, STREAM_FAILED, ENOMEM);
}

/* --- the handshake --------------------------------------------------------------------------- */

static void free_handshake(struct tls_stream *tls)
{
    tls_handshake_free(tls->handshake);
    tls->handshake = NULL;
}

static void finish_handshake(struct tls_stream *tls)
{
    const mbedtls_x509_crt *certificate = tls_handshake_certificate(tls->handshake);

    tls->version = tls_handshake_version(tls->handshake);
    tls->suite = tls_handshake_suite(tls->handshake);
    tls->has_peer_key = certificate != NULL;
    tls->is_open = true;
    if (certificate != NULL)
        crypto_hash_sha256(tls->peer_key, certificate->pk_raw.p, certificate->pk_raw.len);
    else
        free_handshake(tls);
}

ssize_t tls_stream_handshake(struct stream *stream)
{
    struct tls_stream *tls = tls_of(stream);
    ssize_t result;

    if (tls->end != 0)
        return end_result(stream);
    if (tls->is_open)
        return 0;
    result = tls_handshake_step(tls->handshake);
    if (result == STREAM_AGAIN)
        return result;
    if (result != 0)
        return end_stream(stream, result, errno);
    if (!tls_handshake_finish(tls->handshake, &tls->records))
        return end_stream(stream, STREAM_FAILED, EPROTO);
    keep_unread(stream, tls_handshake_rest(tls->handshake), true);
    finish_handshake(tls);
    return tls->end;
}

/* Reading and writing begin with this: the handshake, if it is not done. The peer's certificate is free from then
 * on. */
static ssize_t open_stream(struct stream *stream)
{
    struct tls_stream *tls = tls_of(stream);
    ssize_t result = tls_stream_handshake(stream);

    if (result == 0 && tls->handshake != NULL)
        free_handshake(tls);
    return result;
}

/* --- reading --------------------------------------------------------------------------------- */

/* The caller's room: what is left of it, and how much is filled. */
struct room {
    const struct iovec *pieces;
    size_t count;
    size_t at; /* in the first piece */
    size_t filled;
};

static void fill(struct room *room, size_t n)
{
    room->at += n;
    room->filled += n;
    while (room->count > 0 && room->at >= room->pieces->iov_len) {
        room->at -= room->pieces->iov_len;
        room->pieces++;
        room->count--;
    }
}

/* Copies as much of <text> as there is room for. Returns how much. */
static size_t copy_text(struct room *room, const unsigned char *text, size_t len)
{
    size_t done = 0;

    while (done < len && room->count > 0) {
        size_t left = room->pieces->iov_len - room->at;
        size_t n = len - done < left ? len - done : left;

        if (n > 0)
            memcpy((unsigned char *)room->pieces->iov_base + room->at, text + done, n);
        done += n;
        fill(room, n);
    }
    return done;
}

/* Decrypts a record into the caller's room, or with a copy if it does not fit one piece. */
static bool read_record(struct tls_stream *tls, struct bytes record, struct room *room)
{
    unsigned char scratch[TLS_RECORD_BYTES_MAX];
    size_t len;
    size_t copied;

    if (room->count > 0 && room->pieces->iov_len - room->at >= record.len) {
        unsigned char *out = (unsigned char *)room->pieces->iov_base + room->at;

        fill(room, tls_records_open(&tls->records, record, out));
        return true;
    }
    len = tls_records_open(&tls->records, record, scratch);
    copied = copy_text(room, scratch, len);
    return copied == len || kept_add(&tls->text, scratch + copied, len - copied);
}

static bool is_over(const struct tls_records *records)
{
    return records->has_ended || records->peer_alert != 0 || records->refusal != 0;
}

/* Reads the records in <in> as long as there is room, up to the limit for one call. Returns what is left of it. */
static struct bytes read_records(struct stream *stream, struct bytes in, struct room *room)
{
    struct tls_stream *tls = tls_of(stream);
    unsigned records_left = TLS_READ_RECORDS_MAX;
    size_t size;

    while (room->count > 0 && records_left-- > 0 && !is_over(&tls->records) &&
           (size = tls_records_next(&tls->records, in)) > 0 && size <= in.len) {
        if (!read_record(tls, bytes_of(in.data, size), room)) {
            (void)end_stream(stream, STREAM_FAILED, ENOMEM);
            return in;
        }
        in = bytes_after(in, size);
    }
    return in;
}

/* How much to read from the socket: not more than there is room for, but at least to the end of a record that has
 * begun. */
static size_t receive_limit(const struct tls_stream *tls, struct bytes wire, size_t room)
{
    size_t next = tls_records_next(&tls->records, wire);
    size_t missing = next > wire.len ? next - wire.len : TLS_RECORD_HEAD_BYTES;
    size_t limit = room > wire.len ? room - wire.len : 0;

    limit = limit < WIRE_BYTES ? limit : WIRE_BYTES;
    return limit > missing ? limit : missing;
}

/* Ends the stream or sends a new key, if the records that were just read ask for it. */
static void follow_records(struct stream *stream)
{
    struct tls_stream *tls = tls_of(stream);

    if (tls->records.refusal != 0) {
        bool is_warning = tls->records.refusal == MBEDTLS_SSL_ALERT_MSG_NO_RENEGOTIATION;

        send_alert(stream,
                   is_warning ? MBEDTLS_SSL_ALERT_LEVEL_WARNING : MBEDTLS_SSL_ALERT_LEVEL_FATAL,
                   tls->records.refusal);
        (void)end_stream(stream, STREAM_FAILED, EPROTO);
    } else if (tls->records.peer_alert != 0) {
        (void)end_stream(stream, STREAM_FAILED, EPROTO);
    } else if (!tls->records.has_ended) {
        (void)renew_key(stream);
    }
}

/* Returns text that did not fit the last call's room. */
static ssize_t read_kept_text(struct tls_stream *tls, struct room *room)
{
    struct kept *text = &tls->text;

    text->at += (uint32_t)copy_text(room, text->data + text->at, kept_bytes(text));
    if (kept_bytes(text) == 0)
        kept_free(text);
    return (ssize_t)room->filled;
}

/* Reads from the socket until <wire> contains a whole record. It has <*len> bytes. Returns 0, or a result of
 * stream.h. */
static ssize_t receive(struct stream *stream, unsigned char *wire, size_t *len, size_t room,
                       bool *is_drained)
{
    struct tls_stream *tls = tls_of(stream);
    bool has_record = false;

    *is_drained = false;
    while (!has_record && !*is_drained) {
        struct bytes begun = bytes_of((const char *)wire, *len);
        struct iovec piece = {.iov_base = wire + *len, .iov_len = receive_limit(tls, begun, room)};
        ssize_t n = stream_plain_read(stream, &piece, 1);

        *is_drained = n < (ssize_t)piece.iov_len;
        if (n < 0)
            return n;
        *len += (size_t)n;
        has_record = starts_with_record(tls, bytes_of((const char *)wire, *len));
    }
    return 0;
}

static ssize_t tls_read(struct stream *stream, const struct iovec *pieces, size_t count)
{
    struct tls_stream *tls = tls_of(stream);
    ssize_t result = open_stream(stream);
    struct room room = {.pieces = pieces, .count = count};
    unsigned char *wire = tls_seal_buffer();
    size_t len = kept_bytes(&tls->unread);
    bool is_drained = true; /* unless the socket is read, and has more */

    if (kept_bytes(&tls->text) > 0)
        return read_kept_text(tls, &room);
    if (result != 0)
        return result;
    if (tls->records.has_ended)
        return STREAM_CLOSED;
    if (wire == NULL)
        return end_stream(stream, STREAM_FAILED, ENOMEM);
    if (tls->unsent_text == 0)
        (void)send_kept(stream); /* if it fails, so does the next write */
    if (len > 0)
        memcpy(wire, tls->unread.data + tls->unread.at, len);
    if (!tls->has_record)
        result = receive(stream, wire, &len, stream_total_bytes(pieces, count), &is_drained);
    keep_unread(stream, read_records(stream, bytes_of((const char *)wire, len), &room), is_drained);
    if (result == STREAM_CLOSED)
        tls->records.has_ended = true; /* without close_notify */
    else if (result == STREAM_FAILED)
        return end_stream(stream, result, stream->error);
    if (tls->end == 0)
        follow_records(stream);
    if (room.filled > 0)
        return (ssize_t)room.filled;
    if (tls->end != 0)
        return end_result(stream);
    return tls->records.has_ended ? STREAM_CLOSED : STREAM_AGAIN;
}

/* The end of the stream counts as something to read. */
static bool tls_has_buffered(const struct stream *stream)
{
    const struct tls_stream *tls = tls_of(stream);

    return tls->is_open && (tls->end != 0 || tls->records.has_ended || tls->has_record ||
                            kept_bytes(&tls->text) > 0);
}

/* --- writing --------------------------------------------------------------------------------- */

/* Takes the next record's worth of <from>. Returns the number of pieces. */
static size_t take_pieces(struct room *from, size_t text_max,
                          struct iovec out[TLS_RECORD_PIECES_MAX])
{
    size_t len = 0;
    size_t count = 0;

    while (len < text_max && count < TLS_RECORD_PIECES_MAX && from->count > 0) {
        size_t left = from->pieces->iov_len - from->at;
        size_t n = left < text_max - len ? left : text_max - len;

        out[count++] = (struct iovec){(unsigned char *)from->pieces->iov_base + from->at, n};
        len += n;
        fill(from, n);
    }
    return count;
}

/* How much of <from> to encrypt for one system call. More is faster. But the stream must keep what the socket does not
 * accept, and thousands of subscribers can stop reading at once. */
static size_t batch_bytes(const struct stream *stream, const struct room *from)
{
    size_t surplus = atomic_load_explicit(&all_surplus_bytes, memory_order_relaxed);
    size_t most = surplus < TLS_SURPLUS_BYTES_MAX ? WIRE_BYTES : TLS_TEXT_BYTES_MAX;
    size_t room;

    if (surplus < TLS_SURPLUS_BYTES_MAX / 2 ||
        stream_total_bytes(from->pieces, from->count) - from->at <= TLS_WRITE_BYTES_MIN)
        return most;
    room = tcp_socket_room_bytes(stream->fd);
    return room < TLS_WRITE_BYTES_MIN ? TLS_WRITE_BYTES_MIN : room < most ? room : most;
}

/* Encrypts the next batch of <from> into <wire>. Returns the length; 0 if out of memory. */
static size_t seal_records(struct stream *stream, struct room *from, unsigned char *wire)
{
    struct tls_records *records = &tls_of(stream)->records;
    size_t end = from->filled + batch_bytes(stream, from);
    struct iovec pieces[TLS_RECORD_PIECES_MAX];
    size_t len = 0;

    while (wire != NULL && from->count > 0 && from->filled < end && len < WIRE_BYTES) {
        size_t left = end - from->filled;
        size_t count =
            take_pieces(from, left < records->text_max ? left : records->text_max, pieces);
        size_t n = tls_records_seal(records, TLS_DATA, pieces, count, wire + len);

        if (n == 0)
            return 0;
        len += n;
    }
    return len;
}

/* If the socket accepts only a part, the rest stays encrypted, and the caller's bytes count as written once it is
 * sent. */
static ssize_t tls_write(struct stream *stream, const struct iovec *pieces, size_t count)
{
    struct tls_stream *tls = tls_of(stream);
    ssize_t result = open_stream(stream);
    struct room from = {.pieces = pieces, .count = count};
    unsigned char *wire = tls_seal_buffer();
    size_t done = 0;

    if (result == 0)
        result = send_kept(stream);
    if (result == 0)
        result = renew_key(stream);
    if (result != 0)
        return result;
    if (tls->unsent_text > 0) /* the caller may offer fewer bytes than before */
        done = min_of(tls->unsent_text, stream_total_bytes(pieces, count));
    fill(&from, done);
    tls->unsent_text -= done;
    while (result == 0 && from.count > 0) {
        size_t len = seal_records(stream, &from, wire);

        result =
            len == 0 ? end_stream(stream, STREAM_FAILED, ENOMEM) : send_or_keep(stream, wire, len);
        if (result == 0)
            done = from.filled;
        else if (result == STREAM_AGAIN)
            tls->unsent_text = from.filled - done;
        if (result == 0)
            result = renew_key(stream);
    }
    return done > 0 ? (ssize_t)done : result;
}

/* The caller knows itself when its own bytes are left. */
static bool tls_wants_write(const struct stream *stream)
{
    const struct tls_stream *tls = tls_of(stream);

    return tls->is_open ? kept_bytes(&tls->unsent) > 0 && tls->unsent_text == 0
                        : tls->end == 0 && tls_handshake_wants_write(tls->handshake);
}

/* --- end ------------------------------------------------------------------------------------- */

/* Sends close_notify if the socket accepts it now. */
static void send_close_notify(struct stream *stream)
{
    struct tls_stream *tls = tls_of(stream);

    if (tls->is_open && tls->end != STREAM_FAILED && !tls->has_sent_end &&
        kept_bytes(&tls->unsent) == 0)
        send_alert(stream, MBEDTLS_SSL_ALERT_LEVEL_WARNING, MBEDTLS_SSL_ALERT_MSG_CLOSE_NOTIFY);
    tls->has_sent_end = true;
}

static void tls_shutdown_write(struct stream *stream)
{
    send_close_notify(stream);
    (void)shutdown(stream->fd, SHUT_WR);
}

static void tls_release(struct stream *stream)
{
    struct tls_stream *tls = tls_of(stream);

    if (tls->records.has_ended)
        send_close_notify(stream);
    tls_handshake_free(tls->handshake);
    kept_free(&tls->text);
    kept_free(&tls->unread);
    free_unsent(tls);
    tls_records_fini(&tls->records);
    free(tls);
}

static size_t tls_memory_bytes(const struct stream *stream)
{
    const struct tls_stream *tls = tls_of(stream);

    return sizeof *tls + tls->text.size + tls->unread.size + tls->unsent.size +
           (tls->handshake != NULL ? HANDSHAKE_BYTES : 0);
}

static const struct stream_transport transport = {
    .read = tls_read,
    .write = tls_write,
    .has_buffered = tls_has_buffered,
    .wants_write = tls_wants_write,
    .shutdown_write = tls_shutdown_write,
    .memory_bytes = tls_memory_bytes,
    .release = tls_release,
};

void tls_stream_leave_thread(void)
{
    tls_seal_forget_keys();
}

/* --- beginning ------------------------------------------------------------------------------- */

bool tls_stream_begin(struct stream *stream, struct tls_context *context, const char *server_name)
{
    struct tls_stream *tls = calloc(1, sizeof *tls);

    assert(stream->transport == NULL);
    if (tls == NULL)
        return false;
    tls->handshake = tls_handshake_new(context, stream->fd, server_name);
    if (tls->handshake == NULL) {
        free(tls);
        return false;
    }
    stream_init_over(stream, stream->fd, &transport, tls);
    return true;
}

bool tls_stream_accept_address(struct stream *stream, const char *ip)
{
    return tls_handshake_accept_address(tls_of(stream)->handshake, ip);
}

bool tls_stream_accept_name(struct stream *stream, const char *name)
{
    return tls_handshake_accept_name(tls_of(stream)->handshake, name);
}

struct bytes tls_stream_certificate(const struct stream *stream)
{
    const struct tls_handshake *handshake = tls_of(stream)->handshake;
    const mbedtls_x509_crt *certificate =
        handshake == NULL ? NULL : tls_handshake_certificate(handshake);

    return certificate == NULL ? bytes_of("", 0)
                               : bytes_of((const char *)certificate->raw.p, certificate->raw.len);
}

bool tls_stream_is_pinned(const struct stream *stream, const char *pins)
{
    const struct tls_stream *tls = tls_of(stream);

    return tls->has_peer_key && tls_is_pinned(pins, tls->peer_key);
}

const char *tls_stream_version(const struct stream *stream)
{
    return tls_of(stream)->version;
}

const char *tls_stream_suite(const struct stream *stream)
{
    return tls_of(stream)->suite;
}

ssize_t tls_stream_accept(struct stream *stream, struct tls_context *context, bool is_optional,
                          char reason[TLS_REASON_SIZE])
{
    enum tls_hello hello = stream->transport == NULL ? tls_hello_peek(stream->fd) : TLS_HELLO_WHOLE;
    ssize_t result;

    if (hello == TLS_HELLO_NOTHING || hello == TLS_HELLO_BEGUN)
        return STREAM_AGAIN;
    if (hello == TLS_HELLO_ENDED)
        return STREAM_CLOSED;
    if (hello == TLS_HELLO_OTHER && is_optional)
        return 0;
    if (hello != TLS_HELLO_WHOLE) {
        snprintf(reason, TLS_REASON_SIZE, "%s",
                 hello == TLS_HELLO_OTHER ? "the client does not use TLS" : strerror(errno));
        return STREAM_FAILED;
    }
    if (stream->transport == NULL && !tls_stream_begin(stream, context, NULL)) {
        snprintf(reason, TLS_REASON_SIZE, "out of memory");
        return STREAM_FAILED;
    }
    result = tls_stream_handshake(stream);
    if (result == 0 || result == STREAM_AGAIN)
        return result;
    tls_stream_explain(stream, reason, TLS_REASON_SIZE);
    return STREAM_FAILED;
}
