/* Batches must not change what clients receive: see delivery.h. */
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

/* Several clients send random lines in turn. We compare what they receive when the lines come
 * one by one and when they come together. There are no queue groups, because their members are
 * chosen at random. With several shards, another node also receives the messages. */

#define CLIENTS 4
#define CHUNKS 40

/* The fixture frees it from now on. */
static const char *keep(char *text)
{
    const char *kept = text_of("%s", text);

    free(text);
    return kept;
}

static const char *random_subject(struct random *r)
{
    static const char *const subjects[] = {"a", "a", "b", "a.b", "a..", "*", "in.1"};

    return subjects[random_below(r, 7)];
}

static const char *random_publish(struct random *r)
{
    static const size_t sizes[] = {0, 0, 1, 1, 2, 5, 16, 16, 300, 5000};
    size_t size = sizes[random_below(r, 10)];
    const char *subject = random_subject(r);
    const char *reply = random_below(r, 3) == 0 ? "in.7 " : "";
    const char *text = large((char)('a' + random_below(r, 26)), size);

    switch (random_below(r, 6)) {
    case 0:
        return text_of("HPUB %s %s12 %zu\r\nNATS/1.0\r\n\r\n%s\r\n", subject, reply, size + 12,
                       text);
    case 1:
        return text_of("PUB  %s %s0%zu\n%s\r\n", subject, reply, size, text);
    default:
        return text_of("PUB %s %s%zu\r\n%s\r\n", subject, reply, size, text);
    }
}

static const char *random_line(struct random *r)
{
    static const char *const patterns[] = {"a", "b", "*", "a.>", ">", "in.*", "b..c"};
    unsigned sid = random_below(r, 6);

    switch (random_below(r, 24)) {
    case 0:
    case 1:
        return text_of("SUB %s %u\r\n", patterns[random_below(r, 7)], sid);
    case 2:
        return text_of("UNSUB %u\r\n", sid);
    case 3:
        return text_of("UNSUB %u %u\r\n", sid, random_below(r, 8));
    case 4:
        return "PING\r\n";
    case 5:
        return text_of("CONNECT {\"verbose\":%s,\"echo\":%s,\"headers\":true,"
                       "\"no_responders\":%s,\"pedantic\":%s}\r\n",
                       random_below(r, 8) == 0 ? "true" : "false",
                       random_below(r, 4) == 0 ? "false" : "true",
                       /* the 503 from another shard arrives after the rest of a chunk */
                       random_below(r, 2) == 0 || fixture.shard_count > 1 ? "false" : "true",
                       random_below(r, 8) == 0 ? "true" : "false");
    default:
        return random_publish(r);
    }
}

/* The fixture frees it. */
static const char *random_chunk(struct random *r)
{
    uint32_t lines = 1 + random_below(r, 30);
    char *text;
    size_t len;
    FILE *chunk = open_memstream(&text, &len);

    for (uint32_t i = 0; i < lines; i++) {
        const char *line = random_line(r);
        uint32_t times = random_below(r, 5) == 0 ? 1 + random_below(r, 9) : 1;

        for (uint32_t n = 0; n < times; n++)
            fputs(line, chunk);
    }
    fclose(chunk);
    return keep(text);
}

/* Returns the end of the first operation in <text>. */
static const char *after_operation(const char *text)
{
    const char *end = strchr(text, '\n') + 1;

    if (strncmp(text, "PUB", 3) == 0 || strncmp(text, "HPUB", 4) == 0) {
        const char *size = end - 1;

        while (*size < '0' || *size > '9')
            size--;
        while (size[-1] >= '0' && size[-1] <= '9')
            size--;
        end += strtoul(size, NULL, 10) + 2;
    }
    return end;
}

static void send_one_by_one(struct client *c, const char *chunk)
{
    while (*chunk != '\0') {
        const char *end = after_operation(chunk);

        say_bytes(c, bytes_of(chunk, (size_t)(end - chunk)));
        chunk = end;
    }
}

enum presentation { IN_CHUNKS, IN_CHUNKS_COPIED, IN_OPERATIONS, PRESENTATIONS };

/* Leaves out the interest: a chunk sends only its net result. */
static void print_messages(FILE *out, const char *text)
{
    for (const char *end; (end = strchr(text, '\n')) != NULL; text = end + 1) {
        if (strncmp(text, "RS", 2) != 0)
            fwrite(text, 1, (size_t)(end + 1 - text), out);
    }
}

/* Returns everything that the clients and the other node receive; the caller frees it. */
static char *run_conversation(uint64_t seed, unsigned shards, enum presentation presentation)
{
    struct fake_route *node = NULL;
    struct client *clients[CLIENTS];
    struct random r;
    char *text;
    size_t len;
    FILE *all = open_memstream(&text, &len);

    if (shards == 1) {
        fixture_open(1);
    } else {
        cluster_open(shards);
        /* A PONG that waits for the other node would be overtaken by the rest of its chunk. */
        configure("authorization { confirm_subscriptions: false }");
        node = natter_dials_in("b");
        fake_route_say(node, seed % 2 == 0 ? "RS+ $G >\r\n" : "RS+ $G *\r\nRS+ $G a.b\r\n");
    }
    fixture.pieces = presentation == IN_CHUNKS ? WHOLE : WHOLE_COPIED;
    random_init(&r, seed);
    for (int i = 0; i < CLIENTS; i++) {
        clients[i] = i == 0 ? join_saying(0, "{\"verbose\":false}") : join((unsigned)i % shards);
        heard(clients[i]);
    }
    for (int i = 0; i < CHUNKS; i++) {
        struct client *c = clients[random_below(&r, CLIENTS)];
        const char *chunk = random_chunk(&r);

        if (presentation == IN_OPERATIONS)
            send_one_by_one(c, chunk);
        else
            say(c, chunk);
        for (int t = 0; t < CLIENTS; t++)
            fprintf(all, "\n%d: %s", t, heard(clients[t]));
        if (node != NULL)
            print_messages(all, fake_route_heard(node));
    }
    fclose(all);
    fixture_close();
    return text;
}

Test(batches, do_not_change_what_clients_receive)
{
    for (uint64_t seed = 1; seed <= 36; seed++) {
        char *received[PRESENTATIONS];

        for (int presentation = 0; presentation < PRESENTATIONS; presentation++)
            received[presentation] =
                run_conversation(seed, seed <= 20 ? 1 : 3, (enum presentation)presentation);
        cr_expect(is_text(received[IN_CHUNKS], received[IN_OPERATIONS]), "seed %llu",
                  (unsigned long long)seed);
        cr_expect(is_text(received[IN_CHUNKS_COPIED], received[IN_OPERATIONS]), "copied, seed %llu",
                  (unsigned long long)seed);
        cr_expect_gt(strlen(received[IN_CHUNKS]), 10000);
        for (int presentation = 0; presentation < PRESENTATIONS; presentation++)
            free(received[presentation]);
    }
}
