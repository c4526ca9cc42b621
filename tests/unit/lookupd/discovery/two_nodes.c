#include "tests/unit/lookupd/discovery/two_nodes.h"

#include "tests/unit/lookupd/api_request.h"

#include <criterion/criterion.h>
#include <stdio.h>

struct server *a;
struct server *b;
const struct directory *const directory = &fixture.instances.directory;

void run_for(double seconds)
{
    for (int steps = (int)(seconds * 10 + 0.5); steps > 0; steps--) {
        pass(0.1);
        programs_answer(a);
        programs_answer(b);
    }
}

struct program *starts(struct server *server, unsigned id, const char *metadata)
{
    programs[id] =
        (struct program){.server = server, .metadata = metadata, .endpoint = "", .ip = "10.1.1.1"};
    says(server, "RS+ $G $SRV.PING.web.%u\r\n", id);
    return &programs[id];
}

void says_deregistration(unsigned id, int seconds)
{
    says(programs[id].server, "RMSG $G $SYS.LOOKUPD.GOODBYE 17\r\n%d $SRV.PING.web.%u\r\n", seconds,
         id);
}

void is_closed_by_node(unsigned id)
{
    says(programs[id].server, "RS- $G $SRV.PING.web.%u\r\n", id);
}

void ends(unsigned id)
{
    says_deregistration(id, 0);
    is_closed_by_node(id);
}

void register_nodes(void)
{
    a = server_registers_with("a", "shop", NATTER ",\"zone\":\"east\"");
    b = server_registers_with("b", "shop", NATTER ",\"zone\":\"west\"");
}

void open_cluster(void)
{
    fixture_open();
    register_nodes();
    run_for(2);
    new_events();
}

void close_cluster(void)
{
    ask_fini();
    fixture_close();
}

static bool list_instance(void *arg, const struct instance *instance)
{
    char *list = arg;

    snprintf(list + strlen(list), 256 - strlen(list), "%s%.*s:%s", list[0] == '\0' ? "" : " ",
             BYTES_ARG(instance->id), instance_status_name(instance->status));
    return true;
}

struct directory_query of_web(struct directory_query query)
{
    query.account = bytes_of_str("$G");
    if (query.name.len == 0)
        query.name = bytes_of_str("web");
    return query;
}

const char *list_of(struct directory_query query)
{
    char list[256] = "";

    directory_instances(directory, &query, list_instance, list);
    return text_of("%s", list);
}

const char *served(void)
{
    const struct directory_query query = PASSING;

    return directory_can_answer(directory, &query) ? list_of(query) : "unknown";
}

void reports_route_to_a(void)
{
    const char *json =
        "{\"server\":{\"id\":\"b\"},\"statsz\":{\"routes\":[{\"name\":\"name-a\"}]}}";

    says(b, "RMSG $SYS $SYS.SERVER.b.STATSZ %zu\r\n%s\r\n", strlen(json), json);
}

void expect_event(const char *part)
{
    const char *events = new_events();

    cr_expect_not_null(strstr(events, part), "%s", events);
}
