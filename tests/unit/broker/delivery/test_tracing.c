#include "node/broker/delivery/tracing.h"

#include "node/broker/cluster/route.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>
#include <jansson.h>
#include <stdio.h>

#define DEST "Nats-Trace-Dest: trace\r\n"
#define ONLY DEST "Nats-Trace-Only: true\r\n"
#define USER(name) "users: [ {user: " name ", password: x} ]"

/* Returns "<start> <sizes> CRLF <message> CRLF" for the payload "hi". Valid until the next call. */
static const char *with_headers(const char *start, const char *headers)
{
    static char text[8192];
    size_t len = strlen(headers) + strlen("NATS/1.0\r\n\r\n");

    snprintf(text, sizeof text, "%s %zu %zu\r\nNATS/1.0\r\n%s\r\nhi\r\n", start, len, len + 2,
             headers);
    return text;
}

static void put_entry(struct buffer *out, json_t *entry)
{
    const char *type = json_string_value(json_object_get(entry, "type"));
    const char *name;
    json_t *value;

    buffer_printf(out, "%s%s", out->len > 0 ? "; " : "", type == NULL ? "member" : type);
    cr_expect(type == NULL || json_is_string(json_object_get(entry, "ts")));
    json_object_foreach(entry, name, value)
    {
        if (strstr(" type ts cid pending error ", name) != NULL)
            continue;
        if (json_is_string(value))
            buffer_printf(out, " %s=%s", name, json_string_value(value));
        else if (json_is_true(value))
            buffer_printf(out, " %s", name);
        else if (json_integer_value(value) > 0)
            buffer_printf(out, " %s=%d", name, (int)json_integer_value(value));
    }
}

/* Returns the only event in <text>, to be freed. */
static json_t *event_in(const char *text)
{
    const char *start = strstr(text, "{\"server\":");
    json_t *event;

    cr_assert_not_null(start, "no event in: %s", text);
    cr_assert_null(strstr(start + 1, "{\"server\":"), "several events in: %s", text);
    event = json_loads(start, JSON_DISABLE_EOF_CHECK | JSON_REJECT_DUPLICATES, NULL);
    cr_assert_not_null(event, "%s", start);
    return event;
}

/* Returns the entries of the only event in <text>: "in acc=$G subj=a; eg sub=a". Valid until the next call. */
static const char *steps_in(const char *text)
{
    static char steps[4096];
    json_t *event = event_in(text);
    struct buffer out;
    json_t *entry;
    size_t i;

    buffer_init(&out, sizeof steps - 1);
    json_array_foreach(json_object_get(event, "events"), i, entry) put_entry(&out, entry);
    json_array_foreach(json_object_get(event, "members"), i, entry) put_entry(&out, entry);
    if (json_object_get(event, "hops") != NULL)
        buffer_printf(&out, "; hops=%d", (int)json_integer_value(json_object_get(event, "hops")));
    snprintf(steps, sizeof steps, "%.*s", BYTES_ARG(buffer_bytes(&out)));
    buffer_fini(&out);
    json_decref(event);
    return steps;
}

/* Publishes a traced message, and returns the steps of its event. */
static const char *trace(struct client *c, const char *subject, const char *headers)
{
    char start[128];

    snprintf(start, sizeof start, "HPUB %s", subject);
    say(c, "SUB trace 99\r\n");
    say(c, with_headers(start, headers));
    return steps_in(heard(c));
}

static struct client *join_named(unsigned shard, const char *name)
{
    char connect[128];
    struct client *c;

    snprintf(connect, sizeof connect, "{\"verbose\":false,\"headers\":true,\"name\":\"%s\"}", name);
    c = join_saying(shard, connect);
    heard(c);
    return c;
}

static struct fake_route *tracing_node(const char *name)
{
    struct fake_route *n = fake_route_connects(name);

    n->more = ",\"proto\":3";
    fake_route_introduces_itself(n);
    fake_route_heard(n);
    return n;
}

TestSuite(tracing, .fini = fixture_close);

Test(tracing, event_describes_the_server_the_message_and_each_receiver)
{
    struct client *ann;
    struct client *bob;
    json_t *event;
    char *request;

    fixture_open(1);
    ann = join_named(0, "ann");
    bob = join_named(0, "bob");
    say(bob, "SUB orders.* 1\r\n");
    say(ann, "SUB trace 99\r\n");
    say(ann, with_headers("HPUB orders.new", DEST "K: 1\r\nK:  2 \r\nEmpty:\r\n"));
    cr_expect_str_eq(heard(bob),
                     with_headers("HMSG orders.new 1", DEST "K: 1\r\nK:  2 \r\nEmpty:\r\n"));
    event = event_in(heard(ann));
    request = json_dumps(json_object_get(event, "request"), JSON_COMPACT);
    cr_expect_str_eq(
        request,
        "{\"header\":{\"Nats-Trace-Dest\":[\"trace\"],\"K\":[\"1\",\"2\"]},\"msgsize\":60}");
    cr_expect_str_eq(json_string_value(json_object_get(json_object_get(event, "server"), "name")),
                     fixture.broker.server_name);
    cr_expect_str_eq(trace(ann, "orders.new", DEST),
                     "in name=ann acc=$G subj=orders.new; eg name=bob sub=orders.*");
    free(request);
    json_decref(event);
}

Test(tracing, trace_only_reaches_nobody_and_uses_up_nothing)
{
    struct client *bob;

    fixture_open(1);
    bob = join(0);
    say(bob, "SUB a 1\r\nUNSUB 1 1\r\n");
    cr_expect_str_eq(trace(join(0), "a", ONLY), "in acc=$G subj=a; eg sub=a");
    cr_expect_str_eq(heard(bob), "");
    cr_expect_eq(bob->peer.out_msgs, 0);
    say(join(0), "PUB a 0\r\n\r\n");
    cr_expect_str_eq(heard(bob), "MSG a 1 0\r\n\r\n");
}

Test(tracing, trace_only_leaves_the_permission_to_respond)
{
    struct client *ann;
    struct client *bob;

    fixture_open(1);
    configure("authorization { users: [ {user: ann, password: x}\n"
              "{user: bob, password: x, permissions: {publish: trace, allow_responses: true}} ] }");
    ann = join_as(0, "ann");
    bob = join_as(0, "bob");
    say(bob, "SUB ask 1\r\n");
    say(ann, "SUB inbox 1\r\nPUB ask inbox 0\r\n\r\n");
    cr_expect_str_eq(trace(bob, "inbox", ONLY), "in acc=$G subj=inbox; eg sub=inbox");
    say(bob, "PUB inbox 0\r\n\r\n");
    cr_expect_str_eq(heard(ann), "MSG inbox 1 0\r\n\r\n");
    cr_expect_eq(count_of(trace(bob, "inbox", ONLY), "reason=publish_denied"), 1);
}

Test(tracing, traced_message_keeps_its_place_among_others)
{
    struct client *bob;
    char text[512];

    fixture_open(1);
    bob = join(0);
    say(bob, "SUB a 1\r\n");
    sayf(join(0), "PUB a 1\r\n1\r\n%sPUB a 1\r\n3\r\n", with_headers("HPUB a", DEST));
    snprintf(text, sizeof text, "MSG a 1 1\r\n1\r\n%.200sMSG a 1 1\r\n3\r\n",
             with_headers("HMSG a 1", DEST));
    cr_expect_str_eq(heard(bob), text);
}

Test(tracing, request_without_subscribers_gets_the_reason_and_no_responders)
{
    struct client *ann;
    const char *text;

    fixture_open(1);
    configure("accounts { A { " USER("ann") " } }");
    ann = join_as(0, "ann");
    say(ann, "SUB trace 1\r\nSUB inbox 2\r\n");
    say(ann, with_headers("HPUB a inbox", ONLY));
    text = heard(ann);
    cr_expect_eq(count_of(text, "NATS/1.0 503"), 1);
    cr_expect_str_eq(steps_in(text), "in acc=A subj=a reason=no_subscriber");
}

Test(tracing, node_with_several_shards_sends_one_event)
{
    struct client *ann;

    fixture_open(3);
    ann = join(1);
    say(join_named(0, "zero"), "SUB a 1\r\n");
    say(join_named(2, "two"), "SUB a w 1\r\n");
    cr_expect_str_eq(trace(ann, "a", ONLY),
                     "in acc=$G subj=a; eg name=zero sub=a; "
                     "eg name=two sub=a queue=w; member name=two sub=a queue=w");
}

Test(tracing, trace_that_waits_for_a_full_ring_is_freed_with_the_node)
{
    fixture_open(2);
    say(join(1), "SUB a 1\r\n");
    fixture.rings[0][1].is_full = true;
    say(join(0), with_headers("HPUB a", DEST));
    cr_expect_eq(fixture.shards[0]->shard_messages.waiting, 1);
}

Test(tracing, all_members_of_a_queue_group_are_listed)
{
    const char *steps;

    fixture_open(1);
    say(join_named(0, "new"), "SUB a w 1\r\n");
    say(join_named(0, "forgotten"), "SUB * w 1\r\n");
    steps = trace(join(0), "a", ONLY);
    cr_expect_eq(count_of(steps, "; eg "), 1, "%s", steps);
    cr_expect_eq(count_of(steps, "member name=new sub=a queue=w"), 1);
    cr_expect_eq(count_of(steps, "member name=forgotten sub=* queue=w"), 1);
}

Test(tracing, permissions_are_named_with_their_entry)
{
    struct client *ann;

    fixture_open(2);
    configure("authorization { users: [\n"
              "{user: ann, password: x, permissions: {publish: {allow: [trace, \"a.>\"], "
              "deny: \"a.secret.*\"}}}\n"
              "{user: bob, password: x, permissions: {subscribe: {deny: \"a.b\"}}} ] }");
    ann = join_as(0, "ann");
    say(join_as(1, "bob"), "SUB a.* 1\r\n");
    cr_expect_str_eq(trace(ann, "a.secret.1", DEST),
                     "in acc=$G subj=a.secret.1 reason=publish_denied rule=deny \"a.secret.*\"");
    cr_expect_str_eq(trace(ann, "b", DEST),
                     "in acc=$G subj=b reason=publish_denied rule=no entry of allow");
    cr_expect_str_eq(trace(ann, "a.b", DEST),
                     "in acc=$G subj=a.b; eg sub=a.* reason=receive_denied rule=deny \"a.b\"");
}

Test(tracing, message_is_dropped_if_its_sender_may_not_publish_to_the_destination)
{
    struct client *ann;
    struct client *bob;

    fixture_open(1);
    configure("authorization { users: [ {user: ann, password: x, permissions: {publish: a}}\n"
              "{user: bob, password: x} ] }");
    ann = join_as(0, "ann");
    bob = join_as(0, "bob");
    say(bob, "SUB > 1\r\n");
    say(ann, with_headers("HPUB a", DEST));
    cr_expect_str_eq(heard(ann), "-ERR 'Permissions Violation for Publish to \"trace\"'\r\n");
    cr_expect_str_eq(heard(bob), "");
}

/* A leaf node with the same mapping would deliver the event as "denied". */
Test(tracing, user_with_permissions_may_not_name_a_mapped_destination)
{
    struct client *ann;

    fixture_open(1);
    configure("authorization { users: [ {user: ann, password: x\n"
              "permissions: {publish: {deny: denied}}} ] }\nmappings { trace: denied }");
    ann = join_as(0, "ann");
    say(ann, with_headers("HPUB a", DEST));
    cr_expect_str_eq(heard(ann), "-ERR 'Permissions Violation for Publish to \"trace\"'\r\n");
}

Test(tracing, own_subscription_without_echo_is_named)
{
    struct client *ann;

    fixture_open(1);
    ann = join_saying(0, "{\"verbose\":false,\"headers\":true,\"echo\":false}");
    say(ann, "SUB a 1\r\n");
    cr_expect_str_eq(trace(ann, "a", DEST), "in acc=$G subj=a; eg sub=a reason=no_echo");
}

Test(tracing, mapping_is_a_step)
{
    fixture_open(1);
    configure("accounts { A { " USER("ann") ", mappings { old: new } } }");
    say(join_as(0, "ann"), "SUB new 1\r\n");
    cr_expect_str_eq(trace(join_as(0, "ann"), "old", ONLY),
                     "in acc=A subj=old; sm to=new; eg sub=new");
}

Test(tracing, message_with_a_bad_destination_is_delivered_without_it)
{
    static const char *const bad[] = {
        "Nats-Trace-Dest: a.*\r\n", "Nats-Trace-Dest: a b\r\n", DEST "Nats-Trace-Dest: b\r\n",
        "Nats-Trace-Dest: trace disabled\r\n" DEST, DEST "Nats-Trace-Origin-Account: B\r\n"};
    struct client *bob;
    char only[128];

    fixture_open(1);
    bob = join(0);
    say(bob, "SUB > 1\r\n");
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        say(join(0), with_headers("HPUB a", bad[i]));
        cr_expect_str_eq(heard(bob), with_headers("HMSG a 1", ""), "%s", bad[i]);
        snprintf(only, sizeof only, "%sNats-Trace-Only: 1\r\n", bad[i]);
        say(join(0), with_headers("HPUB a", only));
        cr_expect_str_eq(heard(bob), "", "%s", bad[i]);
    }
}

Test(tracing, disabled_trace_is_an_ordinary_message)
{
    static const char headers[] = "Nats-Trace-Dest: trace disabled\r\nNats-Trace-Only: true\r\n";
    struct client *bob;

    fixture_open(1);
    bob = join(0);
    say(bob, "SUB > 1\r\n");
    say(join(0), with_headers("HPUB a", headers));
    cr_expect_str_eq(heard(bob), with_headers("HMSG a 1", headers));
}

Test(tracing, event_of_many_receivers_stays_below_max_payload)
{
    uint64_t visits;
    struct client *ann;
    struct client *bob;
    const char *text;
    json_t *event;

    fixture_open(1);
    fixture.options.max_payload = 4096;
    ann = join(0);
    bob = join(0);
    for (unsigned i = 0; i < 200; i++)
        sayf(bob, "SUB a %u\r\n", i);
    say(ann, "SUB trace 1\r\n");
    visits = step_visits(&fixture.shards[0]->step);
    say(ann, with_headers("HPUB a", ONLY));
    text = heard(ann);
    event = event_in(text);
    cr_expect_lt(strlen(text), 4096);
    cr_expect_gt(json_array_size(json_object_get(event, "events")), 20);
    cr_expect_eq(json_array_size(json_object_get(event, "events")) +
                     (size_t)json_integer_value(json_object_get(event, "omitted")),
                 1 + 200);
    cr_expect_geq(step_visits(&fixture.shards[0]->step) - visits, 3 * 200,
                  "found, noted, and looked at");
    json_decref(event);
}

/* --- other servers ---------------------------------------------------------------------------- */

Test(tracing, each_node_gets_a_copy_with_its_hop)
{
    for (unsigned shard = 0; shard < 2; shard++) {
        struct fake_route *b;
        struct fake_route *c;

        if (shard > 0)
            fixture_close();
        cluster_open(2);
        b = tracing_node("b");
        c = tracing_node("c");
        fake_route_say(b, "RS+ $G a\r\n");
        fake_route_say(c, "RS+ $G a w 3\r\n");
        cr_expect_eq(count_of(trace(join(shard), "a", ONLY), "eg kind=1 name=b hop=1; "
                                                             "eg kind=1 name=c hop=2 queue=w; "
                                                             "member kind=1 name=c sub=a queue=w "
                                                             "count=3; hops=2"),
                     1);
        cr_expect_not_null(strstr(
            fake_route_heard(b),
            with_headers("HMSG $G a", "Nats-Trace-Only: true\r\n" DEST "Nats-Trace-Hop: 1\r\n")));
        cr_expect_not_null(strstr(fake_route_heard(c),
                                  with_headers("HMSG $G a | w", "Nats-Trace-Only: true\r\n" DEST
                                                                "Nats-Trace-Hop: 2\r\n")));
    }
}

Test(tracing, old_node_gets_the_message_unless_it_is_only_a_trace)
{
    struct fake_route *b;
    struct client *ann;

    cluster_open(1);
    b = fake_route_dials_in("b");
    ann = join(0);
    fake_route_say(b, "RS+ $G a\r\n");
    cr_expect_str_eq(trace(ann, "a", ONLY), "in acc=$G subj=a; eg kind=1 name=b reason=not_traced");
    cr_expect_eq(count_of(fake_route_heard(b), "HMSG"), 0);
    cr_expect_str_eq(trace(ann, "a", DEST), "in acc=$G subj=a; eg kind=1 name=b reason=not_traced");
    cr_expect_str_eq(fake_route_heard(b), with_headers("HMSG $G a", DEST));
}

Test(tracing, message_from_a_node_is_reported_and_numbered_further_for_leaf_nodes)
{
    struct fake_route *b;
    struct leaf *leaf;

    cluster_open(2);
    fake_leafs_begin();
    b = tracing_node("b");
    leaf = fake_leaf_joins("west");
    leaf->proto = 3;
    fake_route_say(b, "RS+ $G trace\r\n");
    fake_route_say(b, with_headers("HMSG $G a", DEST "Nats-Trace-Hop: 2\r\n"));
    cr_expect_str_eq(steps_in(fake_route_heard(b)),
                     "in kind=1 name=b acc=$G subj=a reason=no_subscriber");
    fake_leaf_say(leaf, "LS+ a\r\n");
    fake_leaf_heard(leaf);
    fake_route_say(b, with_headers("HMSG $G a", DEST "Nats-Trace-Hop: 2\r\n"));
    cr_expect_eq(count_of(steps_in(fake_route_heard(b)), " hop=2.1; hops=1"), 1);
    cr_expect_str_eq(fake_leaf_heard(leaf), with_headers("HMSG a", DEST "Nats-Trace-Hop: 2.1\r\n"));
}

Test(tracing, message_that_the_node_may_not_import_gets_the_reason)
{
    struct fake_route *b;

    cluster_open(1);
    configure("of_nodes { import: { deny: a } }");
    b = tracing_node("b");
    fake_route_say(b, "RS+ $G trace\r\n");
    fake_route_say(b, with_headers("HMSG $G a", ONLY));
    cr_expect_str_eq(steps_in(fake_route_heard(b)),
                     "in kind=1 name=b acc=$G subj=a reason=route_denied");
    cr_expect_eq(fixture.broker.losses.by_reason[LOSS_ROUTE_DENIED], 0, "it was only a trace");
}

Test(tracing, full_route_and_slow_subscriber_are_the_reasons_of_their_entries)
{
    struct fake_route *b;
    struct client *bob;
    struct client *ann;

    cluster_open(1);
    fixture.options.cluster_max_pending = 1000;
    fixture.options.max_pending = 2000;
    b = tracing_node("b");
    ann = join(0);
    bob = join(0);
    fake_route_say(b, "RS+ $G far\r\n");
    while (fixture.broker.losses.by_reason[LOSS_ROUTE_FULL] == 0)
        say(ann, "PUB far 1\r\nx\r\n");
    cr_expect_str_eq(trace(ann, "far", DEST),
                     "in acc=$G subj=far; eg kind=1 name=b dropped=1 reason=route_full");
    say(bob, "SUB near 1\r\n");
    while (bob->peer.outbox.pending < 1970)
        say(ann, "PUB near 1\r\nx\r\n");
    take(bob, 0);
    bob->peer.blocked_ns -= 2 * CLOCK_NS_PER_SEC; /* it has stopped, so it loses its output */
    cr_expect_str_eq(trace(ann, "near", DEST),
                     "in acc=$G subj=near; eg sub=near reason=slow_consumer");
}

/* A larger message would close the connection. */
Test(tracing, hop_does_not_make_a_message_too_large_for_a_leaf_node)
{
    struct leaf *leaf;

    fixture_open(1);
    fixture.options.max_payload = 40;
    fake_leafs_begin();
    leaf = fake_leaf_joins("west");
    leaf->proto = 3;
    fake_leaf_say(leaf, "LS+ >\r\n");
    say(join(0), with_headers("HPUB a", DEST));
    cr_expect_str_eq(fake_leaf_heard(leaf), with_headers("HMSG a", DEST));
}

Test(tracing, large_message_is_not_copied_for_each_leaf_node)
{
    enum { LEAFS = 8, FILL = 50000 };
    struct leaf *leafs[LEAFS];
    size_t len = strlen("NATS/1.0\r\n" DEST "K: \r\n\r\n") + FILL;
    struct client *ann;
    const char *steps;

    fixture_open(1);
    fake_leafs_begin();
    for (size_t i = 0; i < LEAFS; i++) {
        leafs[i] = fake_leaf_joins((char[]){(char)('a' + i), '\0'});
        leafs[i]->proto = 3;
        fake_leaf_say(leafs[i], "LS+ a\r\n");
    }
    ann = join(0);
    say(ann, "SUB trace 1\r\n");
    sayf(ann, "HPUB a %zu %zu\r\nNATS/1.0\r\n" DEST "K: %s\r\n\r\n\r\n", len, len,
         large('x', FILL));
    steps = steps_in(heard(ann));
    cr_expect_eq(count_of(steps, " hop="), 3, "%s", steps);
    cr_expect_eq(count_of(steps, "reason=not_traced"), LEAFS - 3, "%s", steps);
    for (size_t i = 0; i < LEAFS; i++)
        cr_expect_eq(leafs[i]->peer.out_msgs, 1);
}

Test(tracing, message_with_very_large_headers_is_not_traced_here_or_elsewhere)
{
    size_t len = strlen("NATS/1.0\r\n" DEST "K: \r\n\r\n") + TRACING_HEADER_BYTES_MAX;
    struct fake_route *b;
    struct client *ann;
    const char *sent;

    cluster_open(1);
    b = tracing_node("b");
    fake_route_say(b, "RS+ $G a\r\n");
    ann = join(0);
    say(ann, "SUB trace 1\r\n");
    sayf(ann, "HPUB a %zu %zu\r\nNATS/1.0\r\n" DEST "K: %s\r\n\r\n\r\n", len, len,
         large('x', TRACING_HEADER_BYTES_MAX));
    cr_expect_str_eq(heard(ann), "");
    sent = fake_route_heard(b);
    cr_expect_not_null(strstr(sent, "HMSG $G a "));
    cr_expect_null(strstr(sent, "Nats-Trace-Dest"));
}

/* A leaf node chooses its own list of denied subjects. */
Test(tracing, search_for_members_ends_if_the_permissions_of_leaf_nodes_are_long)
{
    enum { LEAFS = 4 };
    const char *steps;

    fixture_open(1);
    fake_leafs_begin();
    for (size_t i = 0; i < LEAFS; i++) {
        struct leaf *leaf = fake_leaf_joins((char[]){(char)('a' + i), '\0'});
        struct leaf_permissions lists = {
            .denied = (char *)(uintptr_t)large('x', TRACING_LISTED_BYTES_MAX / 2 - 1)};
        struct leaf_rules rules = {0};

        cr_assert(leaf_rules_add(&rules, LEAF_OUTWARD, &lists));
        leaf_set_rules(leaf, &rules);
        fake_leaf_say(leaf, "LS+ a w 1\r\n");
    }
    steps = trace(join(0), "a", ONLY);
    cr_expect_eq(count_of(steps, "member "), 2, "%s", steps);
}

/* --- other accounts --------------------------------------------------------------------------- */

#define SERVICES                                                                                   \
    "accounts { SHOP { " USER(                                                                     \
        "shop") ", exports: [ {service: open, allow_trace: true}, "                                \
                "{service: closed} ] }\n"                                                          \
                "WEB { " USER("web") ", imports: [ "                                               \
                                     "{service: {account: SHOP, subject: open}, to: ask}, "        \
                                     "{service: {account: SHOP, subject: closed}} ] } }"

Test(tracing, service_is_traced_only_if_its_export_allows_it)
{
    struct client *shop;
    struct client *web;

    fixture_open(2);
    configure(SERVICES);
    shop = join_as(1, "shop");
    web = join_as(0, "web");
    say(shop, "SUB * 1\r\n");
    cr_expect_str_eq(trace(web, "ask", ONLY),
                     "in acc=WEB subj=ask; si acc=SHOP from=ask to=open; eg acc=SHOP sub=*");
    cr_expect_str_eq(trace(web, "closed", ONLY),
                     "in acc=WEB subj=closed; si acc=SHOP from=closed to=closed hidden");
    cr_expect_str_eq(heard(shop), "");
    cr_expect_str_eq(trace(web, "closed", DEST),
                     "in acc=WEB subj=closed; si acc=SHOP from=closed to=closed hidden");
    cr_expect_eq(count_of(heard(shop), "\r\nNats-Trace-Dest: trace disabled\r\n\r\nhi"), 1);
}

Test(tracing, events_of_other_nodes_return_from_the_exporting_account)
{
    struct fake_route *b;
    struct client *web;
    char dest[32];

    cluster_open(1);
    configure(SERVICES);
    b = tracing_node("b");
    web = join_as(0, "web");
    fake_route_say(b, "RS+ SHOP open\r\n");
    cr_expect_eq(count_of(trace(web, "ask", ONLY), "; eg kind=1 name=b hop=1; hops=1"), 1);
    cr_assert_eq(sscanf(strstr(fake_route_heard(b), "Nats-Trace-Dest"), "%*s %31s", dest), 1);
    cr_expect_eq(strncmp(dest, "_R_.", 4), 0);
    fake_route_sayf(b, "RMSG SHOP %s 1\r\n1\r\nRMSG SHOP %s 1\r\n2\r\n", dest, dest);
    cr_expect_str_eq(heard(web), "MSG trace 99 1\r\n1\r\nMSG trace 99 1\r\n2\r\n");
}

/* A request gets new headers, in which continued lines would be joined. A destination with blanks would close the route
 * that its events take. */
Test(tracing, request_cannot_change_its_destination_or_be_delivered_by_malformed_headers)
{
    static const char *const with_other_destination[] = {"Nats-Trace-Dest:\r\n secret\r\n" DEST,
                                                         DEST " a b c\r\n"};
    static const char *const only[] = {"\r\n" ONLY, DEST "\r\nNats-Trace-Only: true\r\n",
                                       ONLY " x\r\n"};
    struct fake_route *b;
    struct client *web;

    cluster_open(1);
    configure(SERVICES);
    b = tracing_node("b");
    web = join_as(0, "web");
    fake_route_say(b, "RS+ SHOP open\r\n");
    for (size_t i = 0; i < sizeof with_other_destination / sizeof *with_other_destination; i++) {
        say(web, with_headers("HPUB ask", with_other_destination[i]));
        cr_expect_eq(count_of(heard(web), "with malformed headers"), 1);
        cr_expect_eq(count_of(fake_route_heard(b), "HMSG"), 0);
    }
    for (size_t i = 0; i < sizeof only / sizeof *only; i++) {
        say(web, with_headers("HPUB ask", only[i]));
        cr_expect_eq(count_of(fake_route_heard(b), "HMSG"), 0, "%s", only[i]);
    }
}

Test(tracing, response_does_not_take_its_destination_into_the_other_account)
{
    struct client *shop;
    struct client *web;
    char reply[32];
    char start[64];

    fixture_open(2);
    configure(SERVICES);
    shop = join_as(1, "shop");
    web = join_as(0, "web");
    say(shop, "SUB open 1\r\n");
    say(web, "SUB > 1\r\nPUB ask inbox 0\r\n\r\n");
    heard(web);
    cr_assert_eq(sscanf(heard(shop), "HMSG open 1 %31s", reply), 1);
    cr_expect_eq(count_of(trace(shop, reply, ONLY), " hidden"), 1);
    cr_expect_str_eq(heard(web), "");
    snprintf(start, sizeof start, "HPUB %s", reply);
    say(shop, with_headers(start, DEST));
    cr_expect_str_eq(heard(web), with_headers("HMSG inbox 1", ""));
}

/* nats-server 2.10 has not checked whether its client may publish to the destination, in this account. */
Test(tracing, message_from_an_old_node_is_not_traced)
{
    struct client *bob;

    cluster_open(1);
    bob = join(0);
    say(bob, "SUB trace 1\r\n");
    fake_route_say(fake_route_dials_in("b"), with_headers("HMSG $G a", DEST));
    cr_expect_eq(count_of(heard(bob), "MSG"), 0);
}

Test(tracing, stream_is_traced_only_if_its_import_allows_it)
{
    const char *steps;

    fixture_open(1);
    configure("accounts { SHOP { " USER(
        "shop") ", exports: [ {stream: news} ] }\n"
                "BANK { " USER("bank") ", imports: [ {stream: {account: SHOP, subject: news}, "
                                       "prefix: shop, allow_trace: true} ] }\n"
                                       "CLUB { " USER("club") ", imports: [ {stream: {account: "
                                                              "SHOP, subject: news}} ] } }");
    say(join_as(0, "bank"), "SUB shop.* 1\r\n");
    say(join_as(0, "club"), "SUB news 2\r\n");
    steps = trace(join_as(0, "shop"), "news", ONLY);
    cr_expect_str_eq(steps, "in acc=SHOP subj=news; se acc=BANK to=shop.news; "
                            "eg acc=BANK sub=shop.*; se acc=CLUB to=news hidden");
}

Test(tracing, node_does_not_act_on_a_request_that_is_only_a_trace)
{
    struct client *ann;

    fixture_open(1);
    system_open();
    ann = join(0);
    say(ann, "SUB inbox 2\r\nSUB trace 1\r\n");
    say(ann, with_headers("HPUB $SYS.REQ.USER.INFO inbox", ONLY));
    cr_expect_eq(count_of(heard(ann), "MSG inbox"), 0);
    say(ann, with_headers("HPUB $SYS.REQ.USER.INFO inbox", DEST));
    cr_expect_eq(count_of(heard(ann), "MSG inbox"), 1);
}
