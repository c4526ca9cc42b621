#include "lookupd/http/problems.h"

#include "lib/json/put.h"

#include <stdarg.h>
#include <stdio.h>

#define TEXT_MAX 8192 /* bytes; the rest is truncated */

static void put_clients(struct buffer *out, const struct problem *problem)
{
    json_put_open(out, "clients", '[');
    for (size_t i = 0; i < PROBLEM_CLIENTS_MAX && problem->clients[i] != NULL; i++) {
        json_put_open(out, NULL, '{');
        json_put_number(out, "cid", problem->clients[i]->cid);
        json_put_str(out, "name", problem->clients[i]->texts[INCIDENT_CLIENT]);
        json_put_str(out, "account", problem->clients[i]->texts[INCIDENT_ACCOUNT]);
        json_put_close(out, '}');
    }
    json_put_close(out, ']');
}

void problems_add(struct problems *problems, struct problem problem, const char *format, ...)
{
    struct buffer *out = &problems->texts[problem.severity];
    char text[TEXT_MAX];
    va_list args;

    if (problems->count >= API_LIMIT_MAX)
        return;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    problems->count++;
    json_put_open(out, NULL, '{');
    json_put_str(out, "severity", problem.severity == CRITICAL ? "critical" : "warning");
    json_put_str(out, "kind", problem.kind);
    json_put_str(out, "node", problem.node);
    json_put_str(out, "node_id", problem.node_id);
    json_put_str(out, "text", text);
    json_put_time(out, "since", problem.since_wall_ns);
    if (problem.clients[0] != NULL)
        put_clients(out, &problem);
    if (problem.service.len > 0) {
        json_put_text(out, "service", problem.service);
        json_put_text(out, "account", problem.account);
    }
    json_put_text_if(out, "cluster", problem.cluster);
    json_put_close(out, '}');
}
