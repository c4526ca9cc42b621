/* Applying subject mappings. test_mappings.c tests the mappings themselves,
 * tests/integration/protocol/mappings*.talk what clients see. */
#include "node/broker/delivery/subject_mapping.h"

#include "tests/unit/broker/fake_route.h"
#include "tests/unit/support/out_of_memory.h"

#include <criterion/criterion.h>
#include <stdio.h>

static struct mappings *mappings;

static void map(const char *source, struct mapping_destination destination)
{
    struct transform_error refusal;

    cr_assert(mappings_add(mappings, bytes_of_str(source), &destination, 1, &refusal), "%s",
              refusal.text);
}

static void map_to(const char *source, const char *subject)
{
    map(source, (struct mapping_destination){.subject = bytes_of_str(subject), .weight = 100});
}

/* The global account has mappings before the first client joins. */
static void add_mappings(void)
{
    mappings = mappings_new();
    cr_assert_not_null(mappings);
    atomic_store(&fixture.broker.global.mappings, mappings);
}

static void without_cluster(void)
{
    fixture_open(1);
    add_mappings();
}

/* Its name is generated and later replaced. */
static void in_cluster(void)
{
    fixture_open(2);
    cluster_options(&fixture.options);
    fixture.options.cluster_name = (char *)(uintptr_t)"";
    cr_assert(cluster_begin());
    snprintf(test_cluster.name, sizeof test_cluster.name, "east");
    add_mappings();
}

static void end(void)
{
    fixture_close();
    mappings_free(mappings);
}

TestSuite(subject_mapping, .init = without_cluster, .fini = end);
TestSuite(subject_mapping_in_cluster, .init = in_cluster, .fini = end);

Test(subject_mapping, maps_different_subjects)
{
    struct client *c = join(0);

    map_to("a", "b");
    map_to("w.*", "x.$1");
    say(c, "SUB > 1\r\n");
    say(c, "PUB a 1\r\n1\r\nPUB a 1\r\n2\r\nPUB w.1 1\r\n3\r\nPUB a 1\r\n4\r\nPUB c 1\r\n5\r\n"
           "PUB c 1\r\n6\r\n");
    cr_expect_str_eq(heard(c), "MSG b 1 1\r\n1\r\nMSG b 1 1\r\n2\r\nMSG x.1 1 1\r\n3\r\n"
                               "MSG b 1 1\r\n4\r\nMSG c 1 1\r\n5\r\nMSG c 1 1\r\n6\r\n");
    say(c, "PUB b 1\r\n7\r\nPUB c 1\r\n8\r\nPUB b 1\r\n9\r\nPUB a 1\r\n0\r\n");
    cr_expect_str_eq(heard(c), "MSG b 1 1\r\n7\r\nMSG c 1 1\r\n8\r\nMSG b 1 1\r\n9\r\n"
                               "MSG b 1 1\r\n0\r\n");
    say(c, "UNSUB 1\r\nSUB x.> 1\r\n");
    sayf(c, "PUB w.%s 0\r\n\r\n",
         large('y', SUBJECT_MAPPING_SUBJECT_MAX)); /* too long for the cache */
    cr_expect_str_eq(heard(c),
                     text_of("MSG x.%s 1 0\r\n\r\n", large('y', SUBJECT_MAPPING_SUBJECT_MAX)));
}

/* The test changes the mappings without clearing the cache, so cached results stay as they were. */
Test(subject_mapping, caches_a_few_subjects)
{
    struct client *c = join(0);

    map_to("w.*", "x.$1");
    say(c, "SUB > 1\r\n");
    for (int round = 0; round < 2; round++) {
        for (int i = 0; i < SUBJECT_MAPPING_CACHED; i++) {
            sayf(c, "PUB w.%d 0\r\n\r\n", i);
            cr_expect_str_eq(heard(c), text_of("MSG x.%d 1 0\r\n\r\n", i));
        }
        map_to("w.*", "y.$1");
    }
    say(c, "PUB w.more 0\r\n\r\n");
    cr_expect_str_eq(heard(c), "MSG y.more 1 0\r\n\r\n");
}

Test(subject_mapping, does_not_cache_weighted_mappings)
{
    struct client *c = join(0);
    unsigned lost;

    map("loss", (struct mapping_destination){.subject = bytes_of_str("loss"), .weight = 70});
    say(c, "SUB loss 1\r\n");
    for (int i = 0; i < 1000; i++)
        say(c, "PUB loss 0\r\n\r\n");
    lost = 1000 - (unsigned)count_of(heard(c), "MSG loss 1 0\r\n");
    cr_expect(lost > 240 && lost < 360, "%u of 1000 were lost", lost);
}

Test(subject_mapping, out_of_memory_closes_only_the_publisher)
{
    struct client *from = join(0);
    struct client *to = join(0);

    map_to("a", "b");
    say(to, "SUB b 1\r\n");
    out_of_memory_begin(1, false);
    say(from, "PUB a 0\r\n\r\n");
    cr_expect(out_of_memory_end());
    cr_expect(peer_is_closing(&from->peer));
    say(to, "PUB a 0\r\n\r\n");
    cr_expect_str_eq(heard(to), "MSG b 1 0\r\n\r\n");
}

Test(subject_mapping_in_cluster, maps_before_forwarding_and_not_after_receiving)
{
    struct fake_route *b = fake_route_dials_in("b");
    struct client *c = join(1);

    map_to("a", "b");
    fake_route_say(b, "RS+ $G a\r\nRS+ $G b\r\n");
    say(c, "SUB a 1\r\nSUB b 2\r\n");
    fake_route_heard(b);
    say(c, "PUB a 0\r\n\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RMSG $G b 0\r\n\r\n");
    cr_expect_str_eq(heard(c), "MSG b 2 0\r\n\r\n");
    fake_route_say(b, "RMSG $G a 0\r\n\r\n");
    cr_expect_str_eq(heard(c), "MSG a 1 0\r\n\r\n");
}

Test(subject_mapping_in_cluster, uses_the_current_name_of_the_cluster)
{
    struct client *c = join(1);
    struct fake_route *b;

    map("a", (struct mapping_destination){
                 .subject = bytes_of_str("east"), .weight = 100, .cluster = bytes_of_str("east")});
    map("b", (struct mapping_destination){
                 .subject = bytes_of_str("west"), .weight = 100, .cluster = bytes_of_str("west")});
    say(c, "SUB > 1\r\nPUB a 0\r\n\r\nPUB b 0\r\n\r\n");
    cr_expect_str_eq(heard(c), "MSG east 1 0\r\n\r\nMSG b 1 0\r\n\r\n");
    say(c, "PUB a 0\r\n\r\n");
    cr_expect_str_eq(heard(c), "MSG east 1 0\r\n\r\n");
    b = fake_route_connects("b");
    b->cluster = "west";
    fake_route_introduces_itself(b);
    heard(c); /* with the new name */
    say(c, "PUB a 0\r\n\r\nPUB b 0\r\n\r\n");
    cr_expect_str_eq(heard(c), "MSG a 1 0\r\n\r\nMSG west 1 0\r\n\r\n");
}

Test(subject_mapping, message_is_dropped_if_its_new_subject_is_too_long)
{
    const char *subject;
    struct client *c;

    fixture.options.max_control_line = TRANSFORM_RESULT_MAX;
    c = join(0);
    map_to("w.*", "x.$1.$1.$1.$1.$1.$1.$1.$1");
    say(c, "SUB > 1\r\n");
    subject = text_of("w.%s", large('y', TRANSFORM_RESULT_MAX / 8));
    sayf(c, "PUB %s 0\r\n\r\nPUB a 0\r\n\r\n", subject);
    cr_expect_str_eq(heard(c),
                     text_of("%sMSG a 1 0\r\n\r\n", refusal_of(subject, LOSS_MAPPING_FAILED)));
    cr_expect_eq(fixture.broker.global.losses.by_reason[LOSS_MAPPING_FAILED], 1);
}
