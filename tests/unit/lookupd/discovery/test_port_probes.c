/* More instances lose their node than the daemon can probe at once: see unseen.h. */
#include "lookupd/discovery/directory/unseen.h"
#include "tests/unit/lookupd/discovery/programs.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <ev.h>
#include <stdio.h>
#include <unistd.h>

static uint32_t count_healthy_after(int seconds, struct server *answering)
{
    const struct directory_list *services = &fixture.instances.directory.services;

    for (int i = 0; i < seconds * 10; i++) {
        pass(0.1);
        programs_answer(answering);
        ev_run(fixture.instances.loop, 0); /* until all probes have ended */
    }
    return services->count == 0 ? 0 : service_count(services->items[0], DIRECTORY_HEALTHY);
}

Test(port_probes, instances_wait_for_their_turn, .init = fixture_open, .fini = fixture_close)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    struct server *a = server_registers_with(
        "a", "shop", ",\"version\":\"2.11.0-natter.0.9.0\",\"natter_proto\":1");
    struct server *b = server_registers("b");
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    char metadata[64];

    cr_assert(bind(fd, (struct sockaddr *)&at, sizeof at) == 0 && listen(fd, 100) == 0);
    getsockname(fd, (struct sockaddr *)&at, &(socklen_t){sizeof at});
    snprintf(metadata, sizeof metadata, "\"address\":\"127.0.0.1\",\"port\":%u",
             ntohs(at.sin_port));
    fixture.instances.loop = EV_DEFAULT;
    for (unsigned id = 1; id < PROGRAMS; id++) {
        programs[id] =
            (struct program){.server = a, .metadata = metadata, .endpoint = "", .ip = "127.0.0.1"};
        says(a, "RS+ $G $SRV.PING.web.%u\r\n", id);
    }
    cr_assert_eq(count_healthy_after(3, a), PROGRAMS - 1);
    fixture.instances.probe_count = UNSEEN_PROBES_MAX;
    a->is_silent = true;
    count_healthy_after(9, b);
    server_leaves(a);
    cr_expect_eq(count_healthy_after(15, b), PROGRAMS - 1);
    fixture.instances.probe_count--;
    cr_expect_eq(count_healthy_after(15, b), PROGRAMS - 1);
    close(fd);
    cr_expect_eq(count_healthy_after(8, b), 0);
}
