#include "cli/commands/servers/missing_routes.h"

#include "cli/print/output.h"
#include "cli/print/rows.h"
#include "lib/json/read.h"

#include <string.h>

static const char *explain(const char *error)
{
    static const struct {
        const char *error;
        const char *text;
    } errors[] = {
        {"connecting", "it is connecting"},
        {"not_resolved", "the name does not resolve. Check the name and your DNS server"},
        {"not_listening", "nothing listens there. Start that server, or correct the port"},
        {"no_answer", "no answer. Check the address, the network and firewalls"},
        {"rejected", "the other side rejects it. Compare cluster name, user, password and "
                     "certificates, and see route.error in the log"},
    };

    for (size_t i = 0; i < sizeof errors / sizeof errors[0]; i++) {
        if (strcmp(error, errors[i].error) == 0)
            return errors[i].text;
    }
    return error;
}

static void print_alone(const char *name, const json_t *data)
{
    const json_t *seeds = json_object_get(data, "num_seeds");

    if (json_is_true(json_object_get(data, "no_cluster"))) {
        output_line(2, "%s has no routes: it has no cluster port. Set cluster.listen.", name);
    } else if (seeds == NULL) {
        output_line(2, "%s has no routes. Its log says why.", name);
    } else if (json_integer_value(seeds) == 0) {
        output_line(2,
                    "%s has no routes: neither cluster.routes nor lookupd is set, and no other "
                    "server has connected to it. Add another server to its cluster.routes, or run "
                    "this command at the server that should connect.",
                    name);
    } else {
        output_line(2,
                    "%s has no routes: its cluster.routes and lookupd have led to no other server.",
                    name);
    }
}

void missing_routes_print(const json_t *answers)
{
    for (size_t i = 0; i < json_array_size(answers); i++) {
        const json_t *answer = json_array_get(answers, i);
        const json_t *data = json_object_get(answer, "data");
        const json_t *down = json_object_get(data, "routes_down");
        const char *name = rows_text(answer, "server.name");

        if (json_array_size(json_object_get(data, "routes")) == 0)
            print_alone(name, data);
        for (size_t k = 0; k < json_array_size(down); k++) {
            const json_t *route = json_array_get(down, k);

            output_line(2, "%s cannot reach %s (from %s): %s.", name,
                        json_read_text(route, "address"), json_read_text(route, "source"),
                        explain(json_read_text(route, "error")));
        }
    }
}
