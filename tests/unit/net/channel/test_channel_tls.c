/* A channel with TLS. The test carries the bytes between it and a TLS client: all at once, or a few at a time. */
#include "tests/unit/net/channel/channel_user.h"

#include "lib/net/tls/stream.h"
#include "tests/unit/support/tls_keys.h"

#define RECORD "a record that is longer than what the handler takes at once"

static struct tls_context *server_tls;
static struct tls_context *client_tls;
static struct stream client;
static int client_wire;            /* the other end of its socket */
static size_t most;                /* bytes carried in each direction in a turn */
static char client_received[4096]; /* after the handshake */
static size_t client_received_len;
static ssize_t client_result; /* of its last read */

static struct tls_context *context_for(enum tls_side side, double seconds)
{
    struct tls_settings settings = {.cert_file = key_file("server.pem"),
                                    .key_file = key_file("server.key"),
                                    .ca_file = key_file("ca.pem"),
                                    .timeout_ns = (int64_t)(seconds * 1e9)};
    struct net_error error;
    struct tls_context *context = tls_context_new(side, &settings, &error);

    cr_assert_not_null(context, "%s", error.text);
    return context;
}

/* Makes <client> the other side of the channel: a client with <context> if it names a server, otherwise a server. */
static void begin_other_side(struct tls_context *context, const char *server_name)
{
    int fds[2];

    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    cr_assert_eq(fcntl(fds[0], F_SETFL, O_NONBLOCK), 0);
    cr_assert_eq(fcntl(fds[1], F_SETFL, O_NONBLOCK), 0);
    stream_init(&client, fds[0]);
    client_wire = fds[1];
    cr_assert(tls_stream_begin(&client, context, server_name));
    client_received_len = 0;
}

static void begin_client(void)
{
    begin_other_side(client_tls, "localhost");
}

static void end_client(void)
{
    stream_close(&client);
    close(client_wire);
    if (peer >= 0)
        close(peer);
    peer = -1;
}

static void set_up_both(void)
{
    set_up();
    server_tls = context_for(TLS_SERVER, SECONDS);
    client_tls = context_for(TLS_CLIENT, SECONDS);
    begin_client();
    most = 4096;
}

static void tear_down_both(void)
{
    end_client();
    tear_down();
    tls_context_unref(server_tls);
    tls_context_unref(client_tls);
}

TestSuite(channel_tls, .init = set_up_both, .fini = tear_down_both, .timeout = 300);

static void carry(int from, int to)
{
    char bytes[4096];
    ssize_t n = recv(from, bytes, most, 0);

    cr_assert(n <= 0 || send(to, bytes, (size_t)n, MSG_NOSIGNAL) == n || to == peer);
}

/* Runs one turn of the loop and of the client. */
static void turn_both(void)
{
    struct iovec room = {.iov_base = client_received + client_received_len,
                         .iov_len = sizeof client_received - 1 - client_received_len};
    ssize_t n = stream_read(&client, &room, 1);

    client_result = n;
    client_received_len += n > 0 ? (size_t)n : 0;
    client_received[client_received_len] = '\0';
    carry(client_wire, peer);
    turn();
    carry(peer, client_wire);
}

static void client_says(const char *text)
{
    struct iovec piece = {.iov_base = (void *)text, .iov_len = strlen(text)};
    ssize_t n = STREAM_AGAIN;

    for (int i = 0; n == STREAM_AGAIN && i < TURNS_MAX; i++) {
        turn_both();
        n = stream_write(&client, &piece, 1);
    }
    cr_assert_eq(n, (ssize_t)piece.iov_len);
}

static void expect_client_receives(const char *text)
{
    for (int i = 0; client_received_len < strlen(text) && i < TURNS_MAX; i++)
        turn_both();
    cr_expect_str_eq(client_received, text);
}

static void expect_handler_receives(const char *text)
{
    for (int i = 0; user.heard_len < strlen(text) && i < TURNS_MAX; i++)
        turn_both();
    cr_expect_eq(user.heard_len, strlen(text));
    cr_expect_eq(memcmp(user.heard, text, user.heard_len), 0);
}

static size_t echo(struct channel *channel, struct bytes in)
{
    channel_write(channel, in);
    return take_all(channel, in);
}

/* Starts again with a new connection. */
static void reconnect(void)
{
    if (user.channel != NULL)
        channel_abort(user.channel);
    run_until_closed();
    end_client();
    user = (struct user){.take = echo, .channel = open_channel(&handler)};
    begin_client();
}

Test(channel_tls, carries_both_ways_in_pieces_of_any_size)
{
    static const size_t cuts[] = {1, 2, 3, 4, 5, 6, 7, 64, 1021, 4096};

    for (size_t i = 0; i < sizeof cuts / sizeof cuts[0]; i++) {
        reconnect();
        most = cuts[i];
        channel_encrypt(user.channel, server_tls);
        client_says("hello");
        expect_handler_receives("hello");
        client_says(" world");
        expect_client_receives("hello world");
    }
}

Test(channel_tls, only_output_before_encrypt_is_plain_text)
{
    channel_write(user.channel, bytes_of_str("INFO {}"));
    channel_encrypt(user.channel, server_tls);
    channel_write(user.channel, bytes_of_str("secret"));
    turn();
    turn();
    cr_expect_str_eq(peer_reads(), "INFO {}");
    expect_client_receives("secret");
}

static size_t take_three_and_yield(struct channel *channel, struct bytes in)
{
    channel_yield(channel);
    return take_all(channel, bytes_of(in.data, in.len < 3 ? in.len : 3));
}

/* No further bytes arrive that would make the socket readable. */
Test(channel_tls, decrypted_input_does_not_wait_for_more)
{
    static char text[2 * INPUT_MAX + 1];

    memset(text, 'x', sizeof text - 1);
    channel_encrypt(user.channel, server_tls);
    client_says(text);
    expect_handler_receives(text);

    user.heard_len = 0;
    user.take = take_three_and_yield;
    client_says(RECORD);
    expect_handler_receives(RECORD);
}

Test(channel_tls, closing_before_the_handshake_still_sends_output)
{
    channel_encrypt(user.channel, server_tls);
    channel_write(user.channel, bytes_of_str("too many connections"));
    channel_close(user.channel);
    expect_client_receives("too many connections");
    peer_closes();
    run_until_closed();
    cr_expect_eq(user.end, CHANNEL_ENDED);
}

/* --- the channel as the client ---------------------------------------------------------------- */

static void begin_server(void)
{
    stream_close(&client);
    close(client_wire);
    begin_other_side(server_tls, NULL);
}

Test(channel_tls, client_sends_output_after_the_handshake)
{
    begin_server();
    cr_assert(channel_encrypt_client(user.channel, client_tls, "localhost"));
    channel_write(user.channel, bytes_of_str("secret"));
    expect_client_receives("secret");
    client_says("hello");
    expect_handler_receives("hello");
}

Test(channel_tls, client_rejects_the_certificate_of_another_server)
{
    begin_server();
    cr_assert(channel_encrypt_client(user.channel, client_tls, "elsewhere"));
    channel_write(user.channel, bytes_of_str("secret"));
    for (int i = 0; user.closings == 0 && i < TURNS_MAX; i++)
        turn_both();
    cr_expect_eq(user.end, CHANNEL_TLS_FAILED);
    cr_expect_str_eq(client_received, "");
}

/* --- closing ---------------------------------------------------------------------------------- */

Test(channel_tls, plain_text_client_is_closed_without_output)
{
    channel_encrypt(user.channel, server_tls);
    channel_write(user.channel, bytes_of_str("secret"));
    peer_says("GET / HTTP/1.1\r\n\r\n");
    run_until_closed();
    cr_expect_eq(user.end, CHANNEL_TLS_FAILED);
    cr_expect_eq(user.inputs, 0);
    cr_expect_leq(recv(peer, client_received, sizeof client_received, 0), 0);
}

/* The peer's input wakes the channel while its plain-text output is still being sent. */
Test(channel_tls, plain_text_never_reaches_the_handler)
{
    static char much[OUTPUT_MAX];

    memset(much, 'x', sizeof much);
    channel_write(user.channel, bytes_of(much, sizeof much));
    channel_encrypt(user.channel, server_tls);
    turn();
    peer_says("CONNECT {}\r\n");
    turn();
    peer_closes();
    run_until_closed();
    cr_expect_eq(user.inputs, 0);
}

Test(channel_tls, handshake_timeout_holds_while_closing)
{
    struct tls_context *short_timeout = context_for(TLS_SERVER, SHORT_SECONDS);

    channel_encrypt(user.channel, short_timeout);
    tls_context_unref(short_timeout);
    channel_write(user.channel, bytes_of_str("too many connections"));
    channel_close(user.channel);
    run_until_closed();
    cr_expect_eq(user.end, CHANNEL_TLS_FAILED);
}

Test(channel_tls, deadline_starts_after_the_handshake)
{
    struct tls_context *short_timeout = context_for(TLS_SERVER, SHORT_SECONDS);

    channel_encrypt(user.channel, short_timeout);
    tls_context_unref(short_timeout);
    channel_set_deadline(user.channel, SHORT_SECONDS / 10);
    run_until_closed();
    cr_expect_eq(user.end, CHANNEL_TLS_FAILED);

    reconnect();
    channel_encrypt(user.channel, server_tls);
    channel_set_deadline(user.channel, SHORT_SECONDS);
    client_says("hello");
    expect_handler_receives("hello");
    run_until_closed();
    cr_expect_eq(user.end, CHANNEL_EXPIRED);
}

Test(channel_tls, closing_without_a_handshake_is_not_an_error)
{
    channel_encrypt(user.channel, server_tls);
    peer_closes();
    run_until_closed();
    cr_expect_eq(user.end, CHANNEL_PEER_CLOSED);
}
