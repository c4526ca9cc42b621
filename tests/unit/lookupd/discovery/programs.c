#include "tests/unit/lookupd/discovery/programs.h"

#include <stdio.h>
#include <stdlib.h>

struct program programs[PROGRAMS];

static void answer(struct server *server, const char *verb, unsigned id, const char *inbox)
{
    struct program *program = &programs[id];
    bool is_denied = program->is_denied || server == program->intruder;
    const char *client = text_of("%s 7 %s shop", is_denied ? "denied" : "allowed",
                                 server == program->intruder ? "10.6.6.6" : program->ip);
    bool is_info = strcmp(verb, "INFO") == 0;
    const char *json = text_of(
        "{\"name\":\"web\",\"version\":\"1.0.0\",%s%s%s\"metadata\":{%s},\"endpoints\":[{"
        "\"name\":\"get\","
        "\"num_requests\":%u,\"num_errors\":%u%s%s}]}",
        is_info ? "\"description\":\"pages\"," : "",
        program->first_node == NULL ? "" : text_of("\"first_node\":\"%s\",", program->first_node),
        program->is_replicated ? "\"replicated\":true," : "", program->metadata, program->requests,
        program->errors, program->endpoint[0] == '\0' ? "" : ",", program->endpoint);

    program->asked += !is_info;
    program->asked_for_info += is_info;
    says(server, "RMSG $G $SYS.LOOKUPD.CLIENT %s %zu\r\n%s\r\n", inbox, strlen(client), client);
    if (!program->hangs && !is_denied && (server == program->server || program->is_reached))
        says(server, "RMSG $G %s %zu\r\n%s\r\n", inbox, strlen(json), json);
}

void programs_answer(struct server *server)
{
    while (server->session != NULL && !server->is_silent && server->session->out.len > 0) {
        char *text = bytes_dup(buffer_bytes(&server->session->out));

        hears(server);
        for (const char *at = text; (at = strstr(at, "RMSG $G $SRV.")) != NULL; at++) {
            char verb[8];
            char id[2];
            char inbox[128];

            if (sscanf(at, "RMSG $G $SRV.%7[A-Z].web.%1[1-9] %127s", verb, id, inbox) == 3)
                answer(server, verb, (unsigned)(id[0] - '0'), inbox);
        }
        free(text);
    }
}
