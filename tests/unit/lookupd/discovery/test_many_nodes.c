/* A large cluster, in which every node has a route to every other one. */
#include "lib/nats/version.h"
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>
#include <stdlib.h>

constexpr unsigned NODES = 1200;

static struct server_session *sessions[NODES];
static const struct directory *const directory = &fixture.instances.directory;

/* The fixture would check the whole registry at each step, which takes too long here. */
static void send_text(struct server_session *session, const char *text)
{
    cr_assert_eq(server_session_input(session, bytes_of_str(text)), strlen(text));
}

static void tick(uint64_t after_ns)
{
    fixture.now_ns += after_ns;
    fixture.wall_ns += after_ns;
    registry_set_time(&fixture.registry, fixture.now_ns, fixture.wall_ns);
    registry_tick(&fixture.registry);
}

static void register_nodes(void)
{
    uint32_t names[NODES];

    fixture_open();
    fixture.registry.events.listener = nullptr;
    for (unsigned i = 0; i < NODES; i++) {
        const char *id = text_of("n%u", i);

        sessions[i] = server_session_open(&fixture.registry, "10.0.0.1", 40000);
        send_text(sessions[i], connect_line(id, "shop"));
        send_text(sessions[i], info_line(id, "shop", ",\"version\":\"" NATTER_VERSION "\""));
        names[i] = bytes_hash(bytes_of_str(member_name(sessions[i]->member)));
    }
    for (unsigned i = 0; i < NODES; i++) {
        struct load_routes routes = {.names = malloc(sizeof names), .is_known = true};

        for (unsigned other = 0; other < NODES; other++) {
            if (other != i)
                routes.names[routes.heard_count++] = names[other];
        }
        routes.count = routes.heard_count;
        load_routes_sort(&routes);
        member_set_load(sessions[i]->member, &(struct load){.at_wall_ns = fixture.wall_ns},
                        &routes);
        buffer_take(&sessions[i]->out, sessions[i]->out.len);
    }
    tick(CLOCK_NS_PER_SEC);
    cr_assert_not(directory->is_partial);
}

static void close_nodes(void)
{
    while (fixture.registry.sessions != nullptr)
        server_session_free(fixture.registry.sessions);
    fixture_close();
}

/* A test takes less than a second of CPU time, unless each departure searches the routes of all nodes. */
TestSuite(many_nodes, .init = register_nodes, .fini = close_nodes, .timeout = 60);

Test(many_nodes, those_that_shut_down_together_are_not_missed)
{
    for (unsigned i = 0; i < NODES * 3 / 4; i++) {
        sessions[i]->member->is_shutting_down = true;
        server_session_free(sessions[i]);
    }
    tick(0);
    cr_expect_not(directory->is_partial || directory->is_in_doubt);
    server_session_free(sessions[NODES - 1]);
    tick(0);
    cr_expect(directory->is_partial, "the others still hear a node that has left without notice");
}
