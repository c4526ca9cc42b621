/* HTTP clients go on after they have moved to another worker, unless they wait for a reply. */
#include "tests/unit/runtime/running_node.h"

#define TIMEOUT 120
#define WITH_HTTP                                                                                  \
    "websocket { listen: \"127.0.0.1:-1\", no_tls: true, http: true, handshake_timeout: \"45s\" "  \
    "}\n"

static void move_there_and_back(uint64_t cid)
{
    move_client(cid, 0);
    move_client(cid, 1);
}

Test(http_moves, a_reader_and_a_publisher_with_half_a_body_go_on, .timeout = TIMEOUT)
{
    struct stream reader;
    struct stream publisher;

    start_node_with(WITH_HTTP);
    connect_to(&reader, PORT_WEBSOCKET);
    say(&reader, "GET /subscribe?subject=a HTTP/1.1\r\nHost: a\r\n\r\n");
    read_until(&reader, "live");
    connect_to(&publisher, PORT_WEBSOCKET);
    for (unsigned round = 0; round < 4; round++) {
        say(&publisher, "POST /publish HTTP/1.1\r\nHost: a\r\nContent-Length: 58\r\n\r\n"
                        "{\"subject\":\"a\",\"data\":\"one\"}\n{\"subject\":");
        read_until(&reader, "one");
        move_client(1, round % 2);
        move_client(2, round / 2);
        say(&publisher, "\"a\",\"data\":\"two\"}\n");
        read_until(&reader, "two");
        read_until(&publisher, "HTTP/1.1 204 ");
    }
    stream_close(&reader);
    stream_close(&publisher);
    stop_node();
}

Test(http_moves, a_request_gets_its_reply_or_its_timeout, .timeout = TIMEOUT)
{
    struct stream responder;
    struct stream requester;
    char line[256] = "";
    char inbox[64];

    start_node_with(WITH_HTTP);
    join(&responder, "SUB a 1\r\n");
    connect_to(&requester, PORT_WEBSOCKET);
    say(&requester, "POST /request/a?timeout_ms=55000 HTTP/1.1\r\nHost: a\r\n"
                    "Transfer-Encoding: chunked\r\nExpect: 100-continue\r\n\r\n");
    read_until(&requester, " 100 ");
    move_there_and_back(2);
    say(&requester, "0\r\n\r\n");
    for (size_t len = 0; strstr(line, " 0\r\n\r\n") == NULL;)
        len += read_some(&responder, line + len, sizeof line - 1 - len);
    cr_assert_eq(sscanf(strstr(line, "_INBOX."), "%63s", inbox), 1);
    snprintf(line, sizeof line, "PUB %s 6\r\nanswer\r\n", inbox);
    say(&responder, line);
    read_until(&requester, "answer");
    say(&requester, "POST /request/a?timeout_ms=200 HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n"
                    "Expect: 100-continue\r\n\r\n");
    read_until(&requester, " 100 ");
    move_there_and_back(2);
    say(&requester, "x");
    read_until(&responder, "_INBOX.");
    read_until(&requester, "HTTP/1.1 504 ");
    stream_close(&requester);
    stream_close(&responder);
    stop_node();
}
