#include "tests/integration/threads/clients.h"

#include "tests/integration/threads/require.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#define CLIENTS_MAX 128
#define ROOM_BYTES ((size_t)128 << 10) /* for one read, or for one call of client_say() */

static struct test_client *clients[CLIENTS_MAX];
static unsigned client_count;

int connect_to_port(uint16_t port)
{
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    if (connect(fd, (struct sockaddr *)&address, sizeof address) != 0) {
        close(fd);
        return -1;
    }
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    fcntl(fd, F_SETFL, O_NONBLOCK);
    return fd;
}

/* Returns the end of <text>, where ROOM_BYTES fit. */
static char *make_room(struct text *text)
{
    if (text->len + ROOM_BYTES > text->size) {
        text->size = 2 * text->len + ROOM_BYTES;
        text->data = realloc(text->data, text->size);
        require(text->data != NULL, "out of memory");
    }
    return text->data + text->len;
}

static void drop_front(struct text *text, size_t len)
{
    text->len -= len;
    memmove(text->data, text->data + len, text->len);
}

void client_say(struct test_client *client, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    client->out.len += (size_t)vsnprintf(make_room(&client->out), ROOM_BYTES, format, args);
    va_end(args);
}

void client_ping(struct test_client *client)
{
    client_say(client, "PING\r\n");
    client->pings_out++;
}

void client_connect(struct test_client *client, uint16_t port, const char *user)
{
    client->fd = connect_to_port(port);
    require(client->fd >= 0 && client_count < CLIENTS_MAX, "a client cannot connect");
    clients[client_count++] = client;
    client_say(client,
               "CONNECT {\"verbose\":false,\"headers\":true,\"user\":\"%s\",\"pass\":\"%s\"}\r\n",
               user, user);
}

/* Handles MSG or HMSG. Returns the length of its body with CR LF, or 0 if less than that is in <len>. */
static size_t take_message(struct test_client *client, char *line, char *body, size_t len)
{
    bool has_headers = line[0] == 'H';
    char *words[6];
    unsigned count = 0;
    size_t header_len;
    size_t size;

    for (char *word; count < 6 && (word = strsep(&line, " ")) != NULL;)
        words[count++] = word;
    require(count >= 4U + has_headers, "a message has too few words");
    size = strtoul(words[count - 1], NULL, 10);
    header_len = has_headers ? strtoul(words[count - 2], NULL, 10) : 0;
    if (len < size + 2)
        return 0;
    require(memcmp(body + size, "\r\n", 2) == 0, "a message to %s has another size", words[1]);
    body[size] = '\0';
    client->on_message(
        client, &(struct received){.subject = words[1],
                                   .sid = (unsigned)strtoul(words[2], NULL, 10),
                                   .reply = count == 5U + has_headers ? words[3] : NULL,
                                   .payload = body + header_len,
                                   .len = size - header_len,
                                   .is_stored = memmem(body, header_len, "Value-Age", 9) != NULL});
    return size + 2;
}

/* Returns the length of the operation at <at>, or 0 if it is incomplete. */
static size_t take_operation(struct test_client *client, char *at, size_t len, bool *has_news)
{
    char *end = memchr(at, '\n', len);
    size_t line_len = end == NULL ? 0 : (size_t)(end - at) + 1;
    char line[1024];

    if (line_len == 0 || strncmp(at, "INFO ", 5) == 0)
        return line_len;
    require(line_len >= 2 && line_len < sizeof line, "a line has %zu bytes", line_len);
    memcpy(line, at, line_len - 2);
    line[line_len - 2] = '\0';
    if (strcmp(line, "PING") == 0) {
        client_say(client, "PONG\r\n");
        return line_len;
    }
    *has_news = true;
    if (strcmp(line, "PONG") == 0) {
        require(client->pings_out-- > 0, "a PONG has come without a PING");
        if (client->on_pong != NULL)
            client->on_pong();
        return line_len;
    }
    require(strncmp(line + (line[0] == 'H'), "MSG ", 4) == 0, "a node has sent: %s", line);
    len = take_message(client, line, end + 1, len - line_len);
    return len == 0 ? 0 : line_len + len;
}

static void read_input(struct test_client *client, bool *has_news)
{
    struct text *in = &client->in;
    ssize_t n = read(client->fd, make_room(in), ROOM_BYTES);
    size_t used = 0;

    require(n > 0, "a node has closed a client");
    in->len += (size_t)n;
    for (size_t one; (one = take_operation(client, in->data + used, in->len - used, has_news)) > 0;)
        used += one;
    drop_front(in, used);
}

static void write_output(struct test_client *client)
{
    ssize_t n;

    if (client->out.len == 0)
        return;
    n = send(client->fd, client->out.data, client->out.len, MSG_NOSIGNAL);
    require(n > 0 || errno == EAGAIN, "a node has closed a client");
    if (n > 0)
        drop_front(&client->out, (size_t)n);
}

bool clients_serve(int timeout_ms)
{
    struct pollfd fds[CLIENTS_MAX];
    bool has_news = false;

    for (unsigned i = 0; i < client_count; i++) {
        write_output(clients[i]);
        fds[i] = (struct pollfd){.fd = clients[i]->fd,
                                 .events = clients[i]->out.len > 0 ? POLLIN | POLLOUT : POLLIN};
    }
    poll(fds, client_count, timeout_ms);
    for (unsigned i = 0; i < client_count; i++) {
        if ((fds[i].revents & ~POLLOUT) != 0)
            read_input(clients[i], &has_news);
    }
    return has_news;
}

void clients_close(void)
{
    while (client_count > 0) {
        struct test_client *client = clients[--client_count];

        close(client->fd);
        free(client->in.data);
        free(client->out.data);
    }
}
