/* When a new node may serve clients. It has the seeds "b", "c" and "d", which are nodes, unless a test says
 * otherwise. */
#include "node/broker/cluster/admission.h"

#include "node/broker/cluster/cluster.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

#define LOOKUPD ",\"lookupd\":true,\"connect_urls\":[]"
#define PATIENCE_SECONDS 30
#define TURN_SECONDS 10
#define MEET_SECONDS 12
#define OVERRULE_SECONDS 300
#define UNREADY ",\"unready\":true"

TestSuite(admission, .fini = fixture_close, .timeout = 300);

static void open_with_nodes(const char *first, const char *second, const char *third)
{
    const char *const names[] = {first, second, third};

    fixture_open(1);
    cluster_options(&fixture.options);
    for (size_t i = 0; i < 3 && names[i] != NULL; i++)
        name_seed(ip_of(names[i]), 6222);
    cr_assert(cluster_begin());
}

static void open_with_lookupd(const char *node)
{
    fixture_open(1);
    cluster_options(&fixture.options);
    name_lookupd(ip_of("l"), 6222);
    if (node != NULL)
        name_seed(ip_of(node), 6222);
    cr_assert(cluster_begin());
}

static bool is_ready(void)
{
    return test_cluster.admission.is_ready;
}

static enum admission_state state(void)
{
    return test_cluster.admission.state;
}

/* The node that is dialled next has an address like "10.0.0.2:6222". */
static const char *next_dialled(void)
{
    static const char *const names[] = {"b", "c", "d", "l"};
    const char *dialled = asked_to_dial();

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const char *ip = ip_of(names[i]);

        if (strncmp(dialled, ip, strlen(ip)) == 0 && dialled[strlen(ip)] == ':')
            return names[i];
    }
    return "";
}

static struct fake_route *reached(const char *name, const char *more)
{
    struct fake_route *n = fake_route_is_reached(name);

    n->more = more;
    fake_route_introduces_itself(n);
    return n;
}

/* A node that accepts the route sends its interest, and answers the PING for that. */
static void send_interest(struct fake_route *n)
{
    fake_route_say(n, "RS+ $SYS $SYS.REQ.SERVER.PING\r\nPONG\r\n");
    pass(0.001);
}

static struct fake_route *accepts(const char *name, const char *more)
{
    struct fake_route *n = reached(name, more);

    send_interest(n);
    return n;
}

/* A node sends its INFO before it checks the password. */
static void refuses(const char *name, const char *more)
{
    struct fake_route *n = reached(name, more);

    fake_route_say(n, "-ERR 'Authorization Violation'\r\n");
    fake_route_leaves(n);
}

/* How the nodes in let_answer() refuse. */
static void (*refuse)(const char *name, const char *more) = refuses;

/* As if only the other side used TLS. */
static void refuses_without_info(const char *name, const char *more)
{
    struct fake_route *n = fake_route_is_reached(name);

    (void)more;
    fake_route_say(n, SERVER_INFO_PLAINTEXT_REFUSAL);
    fake_route_leaves(n);
}

static void refuses_cluster_name(const char *name, const char *more)
{
    struct fake_route *n = fake_route_is_reached(name);

    n->cluster = "west";
    n->more = more;
    fake_route_introduces_itself(n);
}

static void refuses_while_unready(const char *name, const char *more)
{
    (void)more;
    refuses(name, UNREADY);
}

/* Each node that is dialled accepts or refuses, or does not exist. Those that refuse do so again and again. */
static void let_answer(const char *accepting, const char *refusing, const char *more,
                       double seconds)
{
    for (double passed = 0; passed <= seconds; passed += 0.25) {
        while (asked_to_dial()[0] != '\0') {
            const char *name = next_dialled();

            if (strstr(accepting, name) != NULL)
                accepts(name, more);
            else if (strstr(refusing, name) != NULL)
                refuse(name, more);
            else
                dial_fails();
        }
        pass(0.25);
    }
}

/* --- the first node --------------------------------------------------------------------------- */

Test(admission, node_without_seeds_is_ready_at_once)
{
    cluster_open(1);
    cr_expect(is_ready());
}

Test(admission, first_node_is_ready_when_nothing_listens_elsewhere)
{
    open_with_nodes("b", "c", NULL);
    cr_expect_not(is_ready());
    dial_fails();
    cr_expect_not(is_ready(), "the other address has not been tried");
    dial_fails();
    cr_expect(is_ready());
    cr_expect_eq(state(), ADMISSION_ACCEPTED);
}

Test(admission, first_node_is_ready_when_a_lookupd_accepts_it)
{
    struct fake_route *l;

    open_with_lookupd(NULL);
    l = reached("l", LOOKUPD);
    cr_expect_not(is_ready(), "INFO alone does not mean that it is accepted");
    send_interest(l);
    cr_expect(is_ready());
}

/* --- other nodes decide ----------------------------------------------------------------------- */

Test(admission, node_that_all_others_refuse_never_becomes_ready)
{
    open_with_nodes("b", "c", "d");
    let_answer("", "b c d", "", 600);
    cr_expect_not(is_ready());
    cr_expect_eq(state(), ADMISSION_REFUSED);
    let_answer("b", "c d", "", 10);
    cr_expect_not(is_ready(), "one accepts it, two refuse it");
    let_answer("b c", "d", "", 10);
    cr_expect_not(is_ready(), "the clients of one node would miss its messages");
    let_answer("b c d", "", "", 10);
    cr_expect(is_ready());
}

/* While the password is being changed, others may not know the new one yet. */
Test(admission, first_of_two_passwords_may_be_refused)
{
    fixture_open(1);
    cluster_options(&fixture.options);
    fixture.options.cluster_user = (char *)(uintptr_t)"natter";
    fixture.options.cluster_password = (char *)(uintptr_t)"new\nold";
    name_seed(ip_of("b"), 6222);
    cr_assert(cluster_begin());
    refuses("b", "");
    cr_expect_eq(state(), ADMISSION_TRYING);
    pass(2);
    accepts("b", "");
    cr_expect(is_ready());
}

static void expect_one_refusal_to_count_for_five_minutes(void)
{
    fixture_open(1);
    cluster_options(&fixture.options);
    fixture.options.cluster_ping_interval_ns = INT64_C(3600) * 1000 * 1000 * 1000;
    name_seed(ip_of("b"), 6222);
    name_seed(ip_of("c"), 6222);
    name_seed(ip_of("d"), 6222);
    cr_assert(cluster_begin());
    let_answer("b c", "d", ",\"ready_nodes\":3", OVERRULE_SECONDS - 1);
    cr_expect_not(is_ready());
    cr_expect_eq(state(), ADMISSION_REFUSED);
    let_answer("b c", "d", ",\"ready_nodes\":3", 2);
    cr_expect(is_ready());
}

Test(admission, one_node_that_refuses_the_password_counts_for_five_minutes)
{
    expect_one_refusal_to_count_for_five_minutes();
}

Test(admission, one_node_that_refuses_tls_counts_for_five_minutes)
{
    refuse = refuses_without_info;
    expect_one_refusal_to_count_for_five_minutes();
}

Test(admission, one_node_that_refuses_the_cluster_name_counts_for_five_minutes)
{
    refuse = refuses_cluster_name;
    expect_one_refusal_to_count_for_five_minutes();
}

Test(admission, node_that_nobody_accepts_never_overrules_a_refusal)
{
    open_with_nodes("b", NULL, NULL);
    let_answer("", "b", "", 2 * OVERRULE_SECONDS);
    cr_expect_not(is_ready());
}

Test(admission, node_that_is_not_ready_does_not_block_one_that_another_accepts)
{
    refuse = refuses_while_unready;
    open_with_nodes("b", "c", NULL);
    let_answer("b", "c", "", 1);
    cr_expect(is_ready());
    cr_expect_eq(state(), ADMISSION_ACCEPTED);
}

Test(admission, failed_tls_does_not_block_a_node_that_all_ready_nodes_accept)
{
    refuse = refuses_without_info;
    open_with_nodes("b", "c", "d");
    let_answer("b c", "d", ",\"ready_nodes\":2", 1);
    cr_expect(is_ready());
}

Test(admission, failed_logins_of_others_do_not_block_a_node)
{
    struct fake_route *x;

    open_with_nodes("b", NULL, NULL);
    x = fake_route_connects("x");
    x->cluster = "west";
    fake_route_introduces_itself(x);
    cr_assert(fake_route_is_cut(x));
    accepts("b", "");
    cr_expect(is_ready());
}

Test(admission, node_waits_some_time_for_ready_nodes_that_it_does_not_know_yet)
{
    struct fake_route *b;

    open_with_nodes("b", NULL, NULL);
    b = accepts("b", ",\"ready_nodes\":2");
    for (int i = 1; i < MEET_SECONDS; i++) {
        pass(1);
        fake_route_say(b, "PONG\r\n");
    }
    cr_expect_not(is_ready());
    pass(1.1);
    cr_expect(is_ready());
}

Test(admission, new_node_learns_that_a_ready_node_has_left)
{
    struct fake_route *b, *c;

    cluster_open(1);
    b = fake_route_dials_in("b");
    send_interest(b);
    c = fake_route_connects("c");
    c->more = UNREADY;
    fake_route_introduces_itself(c);
    cr_expect_eq(count_of(fake_route_heard(c), "\"ready_nodes\":2"), 1);
    fake_route_leaves(b);
    cr_expect_eq(count_of(fake_route_heard(c), "\"ready_nodes\":1"), 1);
}

Test(admission, accepted_node_stays_ready_when_it_loses_all_others)
{
    struct fake_route *b;

    open_with_nodes("b", NULL, NULL);
    b = accepts("b", "");
    cr_expect(is_ready());
    fake_route_leaves(b);
    let_answer("", "b", "", 30);
    cr_expect(is_ready());
    cr_expect_eq(state(), ADMISSION_REFUSED, "but it says that it is alone");
}

/* If all nodes restart with different passwords, somebody has to begin. */
Test(admission, refusals_by_nodes_that_are_not_ready_either_do_not_count_for_ever)
{
    open_with_nodes("b", "c", NULL);
    let_answer("", "b c", ",\"unready\":true", PATIENCE_SECONDS - 1);
    cr_expect_not(is_ready());
    let_answer("", "b c", ",\"unready\":true", TURN_SECONDS + 2);
    cr_expect(is_ready());
    cr_expect_eq(state(), ADMISSION_REFUSED);
}

/* --- lookup daemons --------------------------------------------------------------------------- */

Test(admission, node_that_knows_only_a_lookupd_waits_while_it_refuses)
{
    open_with_lookupd(NULL);
    for (int i = 0; i < 300; i++) {
        struct fake_route *l = fake_route_is_reached("l");

        fake_route_say(l, "-ERR 'Authorization Violation'\r\n"); /* without INFO */
        fake_route_leaves(l);
        pass(1.1);
    }
    cr_expect_not(is_ready());
    cr_expect_eq(state(), ADMISSION_UNLISTED);
    accepts("l", LOOKUPD);
    cr_expect(is_ready());
}

Test(admission, node_without_any_lookupd_starts_alone_after_half_a_minute)
{
    open_with_lookupd(NULL);
    let_answer("", "", "", PATIENCE_SECONDS - 1);
    cr_expect_not(is_ready());
    cr_expect_eq(state(), ADMISSION_UNREACHABLE);
    let_answer("", "", "", 2);
    cr_expect(is_ready());
    cr_expect_eq(state(), ADMISSION_UNREACHABLE, "it says that it is alone");
}

Test(admission, nodes_that_refuse_outweigh_a_lookupd_that_accepts)
{
    open_with_lookupd("b");
    while (asked_to_dial()[0] != '\0') {
        if (strcmp(next_dialled(), "l") == 0)
            accepts("l", LOOKUPD);
        else
            refuses("b", "");
    }
    cr_expect_not(is_ready());
    cr_expect_eq(state(), ADMISSION_REFUSED);
}

/* A timer in the past would fire again and again. */
Test(admission, timer_is_never_in_the_past_while_an_address_is_being_tried)
{
    struct fake_route *b;

    open_with_nodes("b", NULL, NULL);
    b = accepts("b", "");
    fake_route_leaves(b);
    let_answer("", "b", "", 30);
    cr_assert_eq(state(), ADMISSION_REFUSED);
    b = fake_route_dials_in("c");
    fake_route_say(b, gossip_about("d"));
    for (int i = 0; i < 1000; i++) {
        pass(0.1);
        cr_assert_gt(admission_due_ns(&test_cluster), fixture.now_ns);
    }
}

/* --- clients stay away ------------------------------------------------------------------------ */

#define OWN_URL "\"connect_urls\":[\"10.0.0.13:4222\"]"

Test(admission, lookupd_learns_urls_when_the_node_is_ready)
{
    struct fake_route *l;
    const char *text;

    open_with_lookupd(NULL);
    l = reached("l", LOOKUPD);
    text = fake_route_heard(l);
    cr_expect_eq(count_of(text, OWN_URL), 0);
    cr_expect_eq(count_of(text, "\"unready\":true"), 1);
    send_interest(l);
    text = fake_route_heard(l);
    cr_expect_eq(count_of(text, OWN_URL), 1);
    cr_expect_eq(count_of(text, "unready"), 0);
}

/* nats-servers read the URLs in the first INFO only. */
Test(admission, other_nodes_learn_urls_at_once)
{
    struct fake_route *b;
    const char *text;

    open_with_nodes("b", NULL, NULL);
    b = reached("b", "");
    text = fake_route_heard(b);
    cr_expect_eq(count_of(text, OWN_URL), 1);
    cr_expect_eq(count_of(text, "\"unready\":true"), 1);
}

Test(admission, clients_are_not_told_about_a_node_that_may_still_refuse)
{
    struct fake_route *b;
    struct client *a;

    open_with_nodes("b", NULL, NULL);
    a = join(0);
    heard(a);
    b = reached("b", "");
    cr_expect_eq(count_of(heard(a), "10.0.0.2:4222"), 0);
    send_interest(b);
    cr_expect_eq(count_of(heard(a), "10.0.0.2:4222"), 1);
}

Test(admission, clients_are_not_told_about_a_node_that_is_not_ready)
{
    struct fake_route *b;
    struct client *a;

    cluster_open(1);
    a = join(0);
    heard(a);
    b = fake_route_connects("b");
    b->more = ",\"unready\":true";
    fake_route_introduces_itself(b);
    cr_expect_eq(count_of(heard(a), "10.0.0.2:4222"), 0);
    b->more = "";
    fake_route_say(b, info_of(b));
    cr_expect_eq(count_of(heard(a), "10.0.0.2:4222"), 1);
}

Test(admission, node_is_ready_only_when_it_has_all_interest_of_the_others)
{
    struct fake_route *b;

    open_with_nodes("b", NULL, NULL);
    b = reached("b", "");
    cr_expect_eq(b->route->peer.pongs_due, 1);
    fake_route_say(b, "RS+ $G first\r\n");
    pass(0.5);
    cr_expect_not(is_ready());
    fake_route_say(b, "RS+ $G last\r\nPONG\r\n");
    cr_expect(is_ready());
}

Test(admission, pong_of_a_node_without_interest_makes_it_ready)
{
    open_with_nodes("b", NULL, NULL);
    fake_route_say(reached("b", ""), "PONG\r\n");
    cr_expect(is_ready());
}

Test(admission, node_greets_clients_a_second_after_the_last_interest)
{
    struct fake_route *b;

    open_with_nodes("b", "c", NULL);
    b = reached("b", "");
    pass(0.8);
    fake_route_say(b, "RS+ $G first\r\n");
    pass(0.8);
    cr_expect_not(test_cluster.admission.greets_clients);
    pass(0.3);
    cr_expect(test_cluster.admission.greets_clients && !is_ready());
}
