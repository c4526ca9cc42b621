#include "tests/integration/interop/fake_peer.h"

#include "tests/support/c/mixed.h"
#include "tests/support/c/node.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { TEXT_BYTES = 2048, TRY_MS = 20 };

void fake_peer_id(const struct fake_peer *peer, char id[FAKE_PEER_ID_BYTES])
{
    memset(id, peer->letter, FAKE_PEER_ID_BYTES - 1);
    id[0] = 'N';
    id[FAKE_PEER_ID_BYTES - 1] = '\0';
}

/* Reads the next line of any kind into peer->line, and answers PING. Fails the test after <end>, a time of
 * now_ms(). False: the connection has ended. */
static bool next_line(struct fake_peer *peer, int64_t end)
{
    struct wire *wire = &peer->wire;
    char *eol;

    while (wire->len == 0 || (eol = memchr(wire->data, '\n', wire->len)) == NULL) {
        enum wire_state state = wire_more(wire, end);
        cr_assert_neq(state, WIRE_LATE, "%s receives nothing; last line: %s", peer->name,
                      peer->line);
        if (state == WIRE_CLOSED)
            return false;
    }
    size_t len = (size_t)(eol - wire->data);
    size_t shown = len > 0 && eol[-1] == '\r' ? len - 1 : len;
    cr_assert_lt(shown, sizeof peer->line);
    memcpy(peer->line, wire->data, shown);
    peer->line[shown] = '\0';
    wire_take(wire, len + 1);
    if (strcmp(peer->line, "PING") == 0)
        fake_peer_send(peer, "PONG\r\n");
    return true;
}

static bool starts_with(const char *line, const char *start)
{
    return strncmp(line, start, strlen(start)) == 0;
}

/* Whether tests that do not ask for such lines should skip them. */
static bool is_unsolicited(const char *line)
{
    static const char *const asides[] = {"PING",           "PONG",           "INFO ",
                                         "RS+ $SYS ",      "RS- $SYS ",      "RS+ $G $",
                                         "RS+ $G _INBOX.", "RS- $G _INBOX.", "RS+ $G _R_."};

    for (size_t i = 0; i < sizeof asides / sizeof asides[0]; i++) {
        if (starts_with(line, asides[i]))
            return true;
    }
    return false;
}

void fake_peer_dial(struct fake_peer *peer, uint16_t route_port)
{
    cr_assert(wire_open(&peer->wire, route_port, 0));
    peer->info = fake_peer_next_info(peer);
    cr_assert_not_null(peer->info);
}

int fake_peer_listen(uint16_t port)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
    int on = 1;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    cr_assert_eq(bind(fd, (struct sockaddr *)&address, sizeof address), 0);
    cr_assert_eq(listen(fd, 8), 0);
    return fd;
}

void fake_peer_accept(struct fake_peer *peer, int listener)
{
    struct pollfd waiting = {.fd = listener, .events = POLLIN};

    cr_assert_eq(poll(&waiting, 1, MIXED_TIMEOUT_MS), 1, "no server dials %s", peer->name);
    peer->wire = (struct wire){.fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC)};
    cr_assert_geq(peer->wire.fd, 0);
}

void fake_peer_send_connect(struct fake_peer *peer)
{
    char id[FAKE_PEER_ID_BYTES], text[TEXT_BYTES];

    fake_peer_id(peer, id);
    snprintf(text, sizeof text,
             "CONNECT {\"echo\":true,\"verbose\":false,\"pedantic\":false,\"tls_required\":false,"
             "\"headers\":true,\"name\":\"%s\",\"cluster\":\"test\",\"cluster_dynamic\":false,"
             "\"lnoc\":false}\r\n",
             id);
    fake_peer_send(peer, text);
}

void fake_peer_send_info(struct fake_peer *peer)
{
    char id[FAKE_PEER_ID_BYTES], text[TEXT_BYTES];

    fake_peer_id(peer, id);
    snprintf(text, sizeof text,
             "INFO {\"server_id\":\"%s\",\"server_name\":\"%s\",\"version\":\"2.9.10\","
             "\"proto\":2,\"host\":\"127.0.0.1\",\"port\":%u,\"headers\":true,"
             "\"max_payload\":1048576,\"cluster\":\"test\",\"connect_urls\":[%s]%s} \r\n",
             id, peer->name, (unsigned)peer->port,
             peer->connect_urls == NULL ? "" : peer->connect_urls,
             peer->more == NULL ? "" : peer->more);
    fake_peer_send(peer, text);
}

void fake_peer_join(struct fake_peer *peer, uint16_t route_port)
{
    fake_peer_dial(peer, route_port);
    fake_peer_send_connect(peer);
    fake_peer_send_info(peer);
}

void fake_peer_send(struct fake_peer *peer, const char *text)
{
    wire_send_text(&peer->wire, text);
}

const char *fake_peer_next_line(struct fake_peer *peer)
{
    int64_t end = now_ms() + MIXED_TIMEOUT_MS;

    do
        cr_assert(next_line(peer, end), "the server closed the connection of %s; last line: %s",
                  peer->name, peer->line);
    while (is_unsolicited(peer->line));
    return peer->line;
}

void fake_peer_expect(struct fake_peer *peer, const char *line)
{
    const char *heard = fake_peer_next_line(peer);

    cr_assert_str_eq(heard, line, "%s received \"%s\", expected \"%s\"", peer->name, heard, line);
}

void fake_peer_expect_hi(struct fake_peer *peer, const char *line)
{
    fake_peer_expect(peer, line);
    fake_peer_expect(peer, "hi");
}

json_t *fake_peer_next_info(struct fake_peer *peer)
{
    int64_t end = now_ms() + MIXED_TIMEOUT_MS;

    do {
        if (!next_line(peer, end))
            return NULL;
    } while (!starts_with(peer->line, "INFO "));
    json_t *info = json_loads(peer->line + strlen("INFO "), JSON_DISABLE_EOF_CHECK, NULL);
    cr_assert_not_null(info, "%s", peer->line);
    return info;
}

void fake_peer_flush(struct fake_peer *peer)
{
    fake_peer_send(peer, "PING\r\n");
    do
        cr_assert(next_line(peer, now_ms() + MIXED_TIMEOUT_MS),
                  "the server closed the connection of %s; last line: %s", peer->name, peer->line);
    while (strcmp(peer->line, "PONG") != 0);
}

bool fake_peer_expect_closed(struct fake_peer *peer, const char *word)
{
    bool said = word == NULL;

    while (next_line(peer, now_ms() + MIXED_TIMEOUT_MS))
        said = said || strstr(peer->line, word) != NULL;
    return said;
}

void fake_peer_close(struct fake_peer *peer)
{
    json_decref(peer->info);
    peer->info = NULL;
    wire_close(&peer->wire);
}

/* Whether <text> arrives within TRY_MS. Takes nothing. */
static bool arrives(struct fake_peer *peer, const char *text)
{
    struct wire *wire = &peer->wire;
    int64_t end = now_ms() + TRY_MS;

    while (wire->len == 0 || memmem(wire->data, wire->len, text, strlen(text)) == NULL) {
        enum wire_state state = wire_more(wire, end);

        cr_assert_neq(state, WIRE_CLOSED, "the server closed the connection of %s", peer->name);
        if (state == WIRE_LATE)
            return false;
    }
    return true;
}

/* Publishes numbered messages until one arrives; then all later ones do. */
void fake_peer_settle(struct fake_peer *peer, natsConnection *client)
{
    static unsigned probes;
    char subject[64], text[128], number[16];
    int64_t end = now_ms() + MIXED_TIMEOUT_MS;
    unsigned last = 0;

    snprintf(subject, sizeof subject, "wire.settle.%u", probes++);
    snprintf(text, sizeof text, "RS+ $G %s\r\n", subject);
    fake_peer_send(peer, text);
    snprintf(text, sizeof text, "RMSG $G %s ", subject);
    do {
        cr_assert_lt(now_ms(), end, "the server does not learn the interest in %s", subject);
        snprintf(number, sizeof number, "%u", ++last);
        cr_assert_eq(natsConnection_PublishString(client, subject, number), NATS_OK);
        cr_assert_eq(natsConnection_Flush(client), NATS_OK);
    } while (!arrives(peer, text));
    do {
        while (strncmp(fake_peer_next_line(peer), text, strlen(text)) != 0)
            continue;
    } while (strcmp(fake_peer_next_line(peer), number) != 0);
    snprintf(text, sizeof text, "RS- $G %s\r\n", subject);
    fake_peer_send(peer, text);
}
