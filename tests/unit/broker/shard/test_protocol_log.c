#include "node/broker/shard/protocol_log.h"
#include "node/config/mappings.h"
#include "tests/unit/broker/fixture.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static char path[] = "/tmp/natter-trace-XXXXXX";

static void begin(void)
{
    int fd = mkstemp(path);
    struct log_options options = {.level = LOG_TRACE, .path = path};

    cr_assert_geq(fd, 0);
    close(fd);
    fixture_open(1); /* silences the log */
    cr_assert(log_open(&options));
}

static void end(void)
{
    fixture_close();
    unlink(path);
}

TestSuite(protocol_log, .init = begin, .fini = end);

/* Returns the content of the log. */
static const char *read_log(void)
{
    static char text[65536];
    FILE *file = fopen(path, "r");
    size_t len = fread(text, 1, sizeof text - 1, file);

    fclose(file);
    text[len] = '\0';
    return text;
}

Test(protocol_log, logs_operations_and_replies)
{
    struct client *c = join(0);
    const char *text;

    cr_assert_eq(c->peer.cid, 1);
    say(c, "SUB foo 7\r\nPUB foo bar 2\r\nhi\r\nPING\r\n");
    text = read_log();
    cr_expect_eq(count_of(text, "peer.in cid=1 op=SUB subject=\"foo\" reply=\"\" sid=\"7\""), 1);
    cr_expect_eq(
        count_of(text, "peer.in cid=1 op=PUB subject=\"foo\" reply=\"bar\" sid=\"\" bytes=2"), 1);
    cr_expect_eq(count_of(text, "peer.deliver cid=1 sid=\"7\" subject=\"foo\" messages=1"), 1);
    cr_expect_geq(count_of(text, "peer.out cid=1 text=\"PONG"), 1);
}

Test(protocol_log, logs_mapped_subjects)
{
    static const struct mapping_destination destination = {.subject = {"b", 1}, .weight = 100};
    struct mappings *mappings = mappings_new();
    struct transform_error refusal;
    const char *text;

    cr_assert(mappings_add(mappings, bytes_of_str("a"), &destination, 1, &refusal));
    atomic_store(&fixture.broker.global.mappings, mappings);
    say(join(0), "PUB a 2\r\nhi\r\n");
    text = read_log();
    cr_expect_eq(count_of(text, "peer.in cid=1 op=PUB subject=\"a\""), 1);
    cr_expect_eq(count_of(text, "peer.mapped cid=1 from=\"a\" to=\"b\""), 1);
    atomic_store(&fixture.broker.global.mappings, NULL);
    mappings_free(mappings);
}

/* Nodes send such a CONNECT when they dial another node. */
Test(protocol_log, does_not_log_outgoing_passwords)
{
    struct client *c = join(0);

    peer_send(&c->peer, bytes_of_str("CONNECT {\"user\":\"r\",\"pass\":\"hunter2\"}\r\n"));
    cr_expect_eq(count_of(read_log(), "peer.out cid=1 text=\"CONNECT ...\""), 1);
    cr_expect_eq(count_of(read_log(), "hunter2"), 0);
}

Test(protocol_log, does_not_log_secrets_or_payloads)
{
    struct client *c = join_saying(0, "{\"verbose\":false,\"pass\":\"hunter2\"}");

    say(c, "PUB foo 9\r\ntop--word\r\n");
    cr_expect_eq(count_of(read_log(), "op=CONNECT"), 1);
    cr_expect_eq(count_of(read_log(), "hunter2"), 0);
    cr_expect_eq(count_of(read_log(), "top--word"), 0);
}
