/* Very many instances of one user, beside the service of another user of the same account. */
#include "lib/nats/version.h"
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>
#include <stdio.h>

/* The first letter of a service's name is its user. The user 'm' is mute, 'f' has 16 kB of metadata, and 's' has
 * 12 kB of statistics. */
static struct server *node;
static struct buffer input;
static const struct directory *const directory = &fixture.instances.directory;

static void send_input(void)
{
    buffer_put_str(&input, "PONG\r\n");
    cr_assert_eq(server_session_input(node->session, buffer_bytes(&input)), input.len);
    buffer_take(&input, input.len);
}

static void answer(char user, struct bytes inbox)
{
    char memory[20000];
    struct buffer json = buffer_over(memory, sizeof memory);

    buffer_printf(&input,
                  "RMSG $G $SYS.LOOKUPD.CLIENT %.*s 29\r\nallowed user 1%03d 7 10.1.1.1 \r\n",
                  BYTES_ARG(inbox), user);
    if (user == 'm')
        return;
    buffer_printf(&json, "{\"name\":\"x\",\"metadata\":{\"a\":\"%0*d\"},\"endpoints\":[",
                  user == 'f' ? 16000 : 1, 0);
    for (int i = 0; user == 's' && i < 22; i++)
        buffer_printf(&json, "{\"name\":\"%0250d\",\"subject\":\"%0250d\"},", i, i);
    buffer_put_str(&json, "{\"data\":{\"check\":\"passing\"}}]}");
    buffer_printf(&input, "RMSG $G %.*s %zu\r\n", BYTES_ARG(inbox), json.len);
    BUFFER_FORMAT(&input, "%\r\n", buffer_bytes(&json));
}

/* pass() would check the whole registry at each step, which takes too long here. */
static void run_for(int seconds)
{
    struct buffer *out = &node->session->out;

    for (int step = 0; step < 20 * seconds; step++) {
        fixture.now_ns += 50 * CLOCK_NS_PER_MS;
        fixture.wall_ns += 50 * CLOCK_NS_PER_MS;
        registry_set_time(&fixture.registry, fixture.now_ns, fixture.wall_ns);
        registry_tick(&fixture.registry);
        for (struct bytes rest = buffer_bytes(out); rest.len > 0;) {
            struct bytes line = bytes_take_until(&rest, '\n');
            struct bytes name, inbox;

            if ((bytes_skip(&line, "RMSG $G $SRV.STATS.") ||
                 bytes_skip(&line, "RMSG $G $SRV.INFO.")) &&
                bytes_take_word(&line, &name) && bytes_take_word(&line, &inbox))
                answer(name.data[0], inbox);
        }
        buffer_take(out, out->len);
        send_input();
    }
    fixture_check();
}

/* <sign> is '+' or '-'. The number stands between <before> and <after>. */
static void announce(char sign, const char *before, unsigned count, const char *after)
{
    for (unsigned i = 0; i < count; i++)
        buffer_printf(&input, "RS%c $G $SRV.PING.%s%u%s\r\n", sign, before, i, after);
    send_input();
}

static uint32_t count_ok(const char *name)
{
    for (uint32_t at = 0; at < directory->services.count; at++) {
        const struct service *service = directory->services.items[at];

        if (bytes_equal_str(service->name, name))
            return service->counts[INSTANCE_OK];
    }
    return 0;
}

static void expect_refused(unsigned count)
{
    const char *line = text_of("\nnatter_lookupd_service_instances_refused %u\n", count);

    cr_expect_eq(count_of(ask_text("/metrics"), line), 1);
    cr_expect_eq(count_of(ask_text("/problems"), "services_refused"), count > 0);
}

static void open_node(void)
{
    fixture_open();
    buffer_init(&input, SIZE_MAX / 2);
    node = server_registers_with("a", "shop",
                                 ",\"version\":\"" NATTER_VERSION "\",\"natter_proto\":1");
    announce('+', "web.", 1, "");
    run_for(2);
}

static void close_node(void)
{
    buffer_fini(&input);
    ask_fini();
    fixture_close();
}

TestSuite(crowds, .init = open_node, .fini = close_node);

Test(crowds, five_thousand_instances_of_one_user_pass_within_a_second)
{
    announce('+', "api.", 5000, "");
    run_for(1);
    cr_expect_eq(count_ok("api"), 5000);
    run_for(11);
    cr_expect_eq(count_ok("api"), 5000);
    expect_refused(0);
}

Test(crowds, one_user_has_room_for_25000_services_with_one_instance_each)
{
    announce('+', "billing-service-", 25000, ".Gx7rT2pLqK9vB4nZ8mW3cE");
    run_for(6);
    cr_expect_eq(directory->instance_count, 25001);
    cr_expect_eq(count_ok("billing-service-24999"), 1);
    expect_refused(0);
}

Test(crowds, mute_instances_do_not_keep_another_service_from_being_asked)
{
    announce('+', "mute.", 15000, "");
    for (int second = 0; second < 12; second++) {
        run_for(1);
        cr_assert_eq(count_ok("web"), 1);
    }
}

Test(crowds, many_names_keep_no_service_of_another_user_out)
{
    announce('+', "m", 6000, text_of(".%03000d", 0));
    announce('+', "api.", 100, "");
    run_for(6);
    cr_expect_eq(count_ok("web") + count_ok("api"), 101);
    expect_refused(6101 - directory->instance_count);
}

Test(crowds, only_the_largest_user_is_refused_and_enters_when_there_is_room)
{
    announce('+', "fat.", 1000, "");
    run_for(1);
    announce('+', "fatter.", 1900, "");
    run_for(1);
    announce('+', "api.", 5000, "");
    run_for(2);
    cr_expect_eq(count_ok("web") + count_ok("fat") + count_ok("api"), 6001);
    cr_expect_lt(count_ok("fatter"), 1900);
    expect_refused(1900 - count_ok("fatter"));
    announce('-', "fat.", 1000, "");
    announce('-', "api.", 5000, "");
    run_for(12);
    cr_expect_eq(count_ok("fatter"), 1900);
    expect_refused(0);
}

Test(crowds, statistics_are_dropped_before_an_instance_is_refused)
{
    announce('+', "stats.", 3500, "");
    run_for(1);
    cr_expect_eq(count_ok("web") + count_ok("stats"), 3501);
    expect_refused(0);
}

Test(crowds, subjects_of_services_cannot_take_unlimited_memory)
{
    fixture.options.max_subject_bytes = 20000;
    for (unsigned i = 0; i < 500; i++)
        says(node, "RS+ $G $SRV.PING.x.%u\r\nRS+ $G $SRV.CHECK.x.%u\r\nRS- $G $SRV.PING.x.%u\r\n",
             i, i, i);
    cr_expect_leq(fixture.registry.subjects.bytes, 25000);
}

Test(crowds, greedy_account_does_not_hide_the_problems_and_metrics_of_others)
{
    for (unsigned i = 0; i < 3000; i++) {
        const char *line = text_of("RS+ #GREEDY $SRV.PING.s%u.1\r\n", i);

        server_session_input(node->session, bytes_of_str(line));
    }
    announce('+', "mute.", 1, "");
    run_for(8); /* until the new daemon trusts silence */
    cr_expect_eq(count_of(ask_text("/problems"), "\"service_down\""), 21);
    cr_expect_eq(
        count_of(ask_text("/metrics"),
                 "_healthy_instances{service=\"mute\",account=\"$G\",cluster=\"shop\"} 0\n"),
        1);
    cr_expect_eq(count_of(ask_text("/metrics"), "_healthy_instances{"), 1002);
}
