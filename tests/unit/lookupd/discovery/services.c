#include "tests/unit/lookupd/discovery/services.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define INSTANCES_MAX 600

static char answers[INSTANCES_MAX][192]; /* to STATS and INFO, by the instance's ID */
static unsigned count;

void service_starts(struct server *server, const char *account, const char *name,
                    const char *address, unsigned port, const char *tags)
{
    assert(count < INSTANCES_MAX);
    snprintf(answers[count], sizeof answers[count],
             "{\"name\":\"%s\",\"endpoints\":[],\"metadata\":{\"address\":\"%s\",\"port\":\"%u\","
             "\"tags\":\"%s\"}}",
             name, address, port, tags);
    says(server, "RS+ %s $SRV.PING.%s.%u\r\n", account, name, count++);
}

static void answer_requests(struct server *server)
{
    struct buffer *out = &server->session->out;
    struct buffer reply;

    buffer_init(&reply, SIZE_MAX / 2);
    for (struct bytes rest = buffer_bytes(out); rest.len > 0;) {
        struct bytes line = bytes_take_until(&rest, '\n');
        struct bytes account;
        struct bytes subject;
        struct bytes inbox;
        const char *json;

        if (!bytes_skip(&line, "RMSG ") || !bytes_take_word(&line, &account) ||
            !bytes_take_word(&line, &subject) || !bytes_take_word(&line, &inbox) ||
            !bytes_skip(&subject, "$SRV."))
            continue;
        json =
            answers[strtoul((const char *)memrchr(subject.data, '.', subject.len) + 1, NULL, 10)];
        buffer_printf(&reply, "RMSG %.*s %.*s %zu\r\n%s\r\n", BYTES_ARG(account), BYTES_ARG(inbox),
                      strlen(json), json);
    }
    buffer_take(out, out->len);
    if (reply.len > 0)
        says_bytes(server, buffer_bytes(&reply));
    buffer_fini(&reply);
}

void services_answer(void)
{
    for (int step = 0; step < 30; step++) {
        pass(0.1);
        for (size_t i = 0; i < SERVERS_MAX; i++) {
            if (fixture.servers[i].session != NULL)
                answer_requests(&fixture.servers[i]);
        }
    }
}
