#include "tests/unit/net/http/http_client.h"

#define MIB ((size_t)1 << 20)
#define HOST "Host: a\r\n"
#define STREAMS_MAX 3

static struct http_stream *streams[8]; /* in the order in which they started; NULL: ended */
static int stream_count;
static int gone_count;

static void on_gone(void *arg, struct http_stream *stream)
{
    gone_count++;
    cr_expect_eq(arg, (void *)streams);
    for (int i = 0; i < stream_count; i++) {
        if (streams[i] == stream)
            streams[i] = NULL;
    }
}

/* "/hello" is a complete response, any other path a stream. */
static void serve(void *arg, const struct http_request *request, struct http_exchange *exchange)
{
    struct http_stream *stream;

    (void)arg;
    if (bytes_equal_str(request->path, "/hello")) {
        http_exchange_answer(exchange, &(struct http_answer){.status = 200});
        return;
    }
    stream = http_exchange_stream(exchange, "text/event-stream", on_gone, streams);
    if (stream == NULL) {
        http_exchange_answer(exchange, &(struct http_answer){.status = 503});
        return;
    }
    streams[stream_count++] = stream;
}

static const struct http_limits limits = {
    .request_seconds = 10,
    .idle_seconds = 0.1, /* does not apply to streams */
    .write_seconds = 40,
    .connections_max = 10,
    .streams_max = STREAMS_MAX,
    .stream_pending_max = MIB,
};

static void set_up(void)
{
    http_client_set_up(&(struct http_server_callbacks){
        .serve = serve, .refuse = write_error_body, .limits = &limits});
}

TestSuite(http_streams, .init = set_up, .fini = http_client_tear_down, .timeout = 300);

#define HEAD_OF_CHUNKS                                                                             \
    "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n"         \
    "Cache-Control: no-store\r\nConnection: close\r\n\r\n"

static int open_stream(void)
{
    int fd = dial();

    send_text(fd, "GET /stream HTTP/1.1\r\n" HOST "\r\n");
    expect_received(fd, HEAD_OF_CHUNKS);
    return fd;
}

static void send_to_stream(int which, const char *text)
{
    cr_assert_not_null(streams[which]);
    http_stream_send(streams[which], bytes_of_str(text));
}

static void turn_until_gone(int count)
{
    for (int i = 0; gone_count < count && i < TURNS_MAX; i++)
        turn();
    cr_expect_eq(gone_count, count);
}

Test(http_streams, are_sent_in_chunks)
{
    int fd = open_stream();

    send_to_stream(0, "hello");
    send_to_stream(0, "");
    expect_received(fd, "5\r\nhello\r\n");
    for (int i = 0; i < 5; i++) /* longer than a connection may be idle */
        expect_nothing(fd);
    send_to_stream(0, "0123456789abcdef");
    expect_received(fd, "10\r\n0123456789abcdef\r\n");
    cr_expect_eq(http_server_counts(server).streams, 1);
    cr_expect_eq(http_server_counts(server).answers[2], 1);
}

Test(http_streams, are_not_chunked_for_http_1_0)
{
    int fd = dial();

    send_text(fd, "GET /stream HTTP/1.0\r\nConnection: keep-alive\r\n\r\n");
    expect_received(fd, "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n"
                        "Cache-Control: no-store\r\nConnection: close\r\n\r\n");
    send_to_stream(0, "hello");
    expect_received(fd, "hello");
}

Test(http_streams, end_at_once_for_a_head_request)
{
    int fd = dial();

    send_text(fd, "HEAD /stream HTTP/1.1\r\n" HOST "\r\n");
    expect_received(fd, HEAD_OF_CHUNKS);
    send_to_stream(0, "hello");
    expect_end(fd);
    turn_until_gone(1);
}

Test(http_streams, end_when_the_client_closes)
{
    open_stream();
    open_stream();
    close(clients[--client_count]);
    turn_until_gone(1);
    cr_expect_not_null(streams[0]);
    cr_expect_null(streams[1]);
}

Test(http_streams, are_the_last_response_of_a_connection)
{
    int fd = dial();

    send_text(fd,
              "GET /stream HTTP/1.1\r\n" HOST "\r\nGET /hello HTTP/1.1\r\n" HOST "\r\nnonsense");
    expect_received(fd, HEAD_OF_CHUNKS);
    send_text(fd, "more nonsense");
    expect_nothing(fd);
    send_to_stream(0, "x");
    expect_received(fd, "1\r\nx\r\n");
}

Test(http_streams, follow_earlier_responses)
{
    int fd = dial();

    send_text(fd, "GET /hello HTTP/1.1\r\n" HOST "\r\nGET /stream HTTP/1.1\r\n" HOST "\r\n");
    expect_received(fd, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n" HEAD_OF_CHUNKS);
}

Test(http_streams, are_limited_in_number)
{
    int fd;

    for (int i = 0; i < STREAMS_MAX; i++)
        open_stream();
    fd = dial();
    send_text(fd, "GET /stream HTTP/1.1\r\n" HOST "\r\n");
    expect_received(fd, "HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n");
    close(clients[0]);
    clients[0] = dial();
    turn_until_gone(1);
    open_stream();
}

Test(http_streams, disconnect_only_the_slow_reader)
{
    static char text[1 << 16];
    int reader;
    size_t sent = 0;

    open_stream(); /* this client reads nothing more */
    reader = open_stream();
    for (int i = 0; gone_count == 0 && i < 1000; i++) {
        size_t chunk = sizeof text + strlen("10000\r\n\r\n");

        http_stream_send(streams[0], bytes_of(text, sizeof text));
        http_stream_send(streams[1], bytes_of(text, sizeof text));
        sent += sizeof text;
        cr_assert_eq(receive_bytes(reader, chunk), RECEIVED_ALL);
    }
    cr_expect_eq(gone_count, 1);
    cr_expect_null(streams[0]);
    cr_expect_gt(sent, MIB);
    cr_expect_lt(sent, 32 * MIB, "far more than the limit and the socket buffers");
    send_to_stream(1, "x");
    expect_received(reader, "1\r\nx\r\n");
}

Test(http_streams, ignore_output_after_disconnecting)
{
    static char text[16 * MIB];

    open_stream();
    http_stream_send(streams[0], bytes_of(text, sizeof text));
    cr_expect_eq(gone_count, 0, "gone() was called by http_stream_send()");
    send_to_stream(0, "more");
    turn_until_gone(1);
}

Test(http_streams, end_when_the_program_ends_them)
{
    int fd = open_stream();

    send_to_stream(0, "bye");
    http_stream_end(streams[0]);
    cr_expect_eq(gone_count, 0, "gone() was called by http_stream_end()");
    send_to_stream(0, "more");
    expect_received(fd, "3\r\nbye\r\n0\r\n\r\n");
    expect_end(fd);
    turn_until_gone(1);
}

Test(http_streams, end_when_the_server_closes)
{
    open_stream();
    open_stream();
    http_server_close(server);
    server = NULL;
    cr_expect_eq(gone_count, 2);
}
