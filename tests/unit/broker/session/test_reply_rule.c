/* Which reply subjects a sender may name, and which of them reach an account that imports the message. */
#include "tests/unit/broker/fake_route.h"
#include "tests/unit/broker/login/token_users.h"

#define ACK "$JS.ACK.S.C.1.2.3.4.0"
#define GATEWAY "_GR_.abcdef.ghijkl."
#define VIOLATION(reply, advice)                                                                   \
    "-ERR 'Permissions Violation for Publish with Reply of \"" reply "\"" advice "'\r\n"
#define NEEDS_PUBLISH "the user needs a publish permission for this subject, which is no inbox"
#define NEEDS_SUBSCRIBE "the user needs a subscribe permission for this inbox"

static struct client *ann; /* has no permissions, and subscribes to "ask" and "admin.>" */
static struct client *eve;
static struct leaf *eves_leaf;

static void open_node(void)
{
    cluster_open(2);
    fake_leafs_begin();
}

TestSuite(reply_rule, .init = open_node, .fini = fixture_close);
TestSuite(reply_rule_of_end_users, .init = begin, .fini = fixture_close);

static struct leaf *leaf_of_user(const char *user, const char *interest)
{
    static unsigned count;
    struct leaf *leaf = fake_leaf_connects();

    count++;
    fake_leaf_say(leaf, text_of("CONNECT {\"name\":\"n%u\",\"cluster\":\"c%u\",\"headers\":true,"
                                "\"user\":\"%s\",\"pass\":\"x\"}\r\n%s",
                                count, count, user, interest));
    fake_leaf_heard(leaf);
    cr_assert_not(peer_is_closing(&leaf->peer));
    return leaf;
}

/* Connects eve as a client and as a leaf node. Her account A has <more>, and may import from B, which exports all. */
static void restrict_eve(const char *permissions, const char *more)
{
    configure(text_of("accounts { A { users: [ {user: ann, password: x},\n"
                      "  {user: eve, password: x, permissions { %s }} ]\n%s }\n"
                      "B { users: [ {user: bob, password: x} ], exports: [ {service: \">\"} ] } }",
                      permissions, more));
    say(ann = join_as(1, "ann"), "SUB ask 1\r\nSUB admin.> 2\r\n");
    eve = join_as(0, "eve");
    eves_leaf = leaf_of_user("eve", "");
}

static bool client_may_name(const char *reply)
{
    bool is_delivered;

    sayf(eve, "PUB ask %s 0\r\n\r\n", reply);
    is_delivered = count_of(heard(ann), "MSG ask ") == 1;
    cr_expect_eq(count_of(heard(eve), "Violation for Publish with Reply of"), !is_delivered, "%s",
                 reply);
    return is_delivered;
}

static bool leaf_may_name(const char *reply)
{
    fake_leaf_say(eves_leaf, text_of("LMSG ask %s 0\r\n\r\n", reply));
    cr_assert_not(peer_is_closing(&eves_leaf->peer));
    return count_of(heard(ann), "MSG ask ") == 1;
}

/* Checks each word of <replies>. */
static void expect_verdicts(const char *replies, bool for_client, bool for_leaf)
{
    struct bytes word;

    for (struct bytes rest = bytes_of_str(replies); bytes_take_word(&rest, &word);) {
        const char *reply = text_of("%.*s", BYTES_ARG(word));

        cr_expect_eq(client_may_name(reply), for_client, "client: %s", reply);
        cr_expect_eq(leaf_may_name(reply), for_leaf, "leaf node: %s", reply);
    }
}

#define expect_allowed(replies) expect_verdicts(replies, true, true)
#define expect_refused(replies) expect_verdicts(replies, false, false)
#define expect_only_from_leaf(replies) expect_verdicts(replies, false, true)

/* --- the rule --------------------------------------------------------------------------------- */

Test(reply_rule, allowed_inbox_permits_no_other_with_the_same_prefix)
{
    restrict_eve(
        "publish: ask, subscribe { allow: [\"_INBOX.a.*\", \"_INBOX.b.*\"], deny: _INBOX.b.2 }",
        "");
    expect_verdicts("_INBOX.b.1 _INBOX.b.3 _INBOX.a.1 _INBOX.a.2", true, true);
    expect_verdicts("_INBOX.a.1.2 _INBOX.b.2 _INBOX.c.1", false, false);
}

Test(reply_rule, sender_may_name_an_inbox_that_it_may_subscribe_to)
{
    restrict_eve("publish: ask, subscribe: [\"_INBOX.eve.>\", \"_INBOX_eve.>\", \"_REPLY.eve.>\", "
                 "news, _in]",
                 "");
    expect_allowed("_INBOX.eve.1 _INBOX_eve.1 _REPLY.eve.1");
    expect_refused("_INBOX.ann.1 _INBOX_ann.1 _REPLY.ann.1 _R_.a.b news _in");
}

Test(reply_rule, sender_may_name_a_subject_that_it_may_publish_to)
{
    restrict_eve("publish: {allow: [ask, \"own.>\", \"_INBOX.ann.>\"], deny: own.secret}, "
                 "subscribe: news",
                 "");
    expect_allowed("own.1 _INBOX.ann.1");
    expect_refused("own.secret other");
    cr_expect_eq(eve->account->losses.by_reason[LOSS_PUBLISH_DENIED], 4);
}

Test(reply_rule, client_may_name_a_subject_while_it_may_answer_it)
{
    restrict_eve("publish: ask, subscribe: work, allow_responses: {expires: 1s}", "");
    say(eve, "SUB work 1\r\n");
    cr_expect_not(client_may_name("in.1"));
    say(ann, "PUB work in.1 0\r\n\r\nPUB work in.2 0\r\n\r\n");
    cr_expect(client_may_name("in.1"));
    pass(1.5);
    cr_expect_not(client_may_name("in.2"));
}

Test(reply_rule, sender_that_may_publish_everything_may_name_any_subject)
{
    restrict_eve("subscribe: news", "mappings: {alias: other}");
    expect_allowed("admin.delete _INBOX.ann.1 alias");
}

Test(reply_rule, each_request_of_a_batch_is_checked)
{
    restrict_eve("publish: [ask, own]", "");
    say(eve, "PUB ask 0\r\n\r\nPUB ask own 0\r\n\r\nPUB ask other 0\r\n\r\nPUB ask own 0\r\n\r\n");
    fake_leaf_say(eves_leaf, "LMSG ask own 0\r\n\r\nLMSG ask other 0\r\n\r\n");
    cr_expect_str_eq(heard(ann), "MSG ask 1 0\r\n\r\nMSG ask 1 own 0\r\n\r\n"
                                 "MSG ask 1 own 0\r\n\r\nMSG ask 1 own 0\r\n\r\n");
}

Test(reply_rule, reply_subject_that_a_mapping_may_change_is_refused)
{
    restrict_eve("publish: {deny: \"admin.>\"}",
                 "mappings: {alias: admin.delete, \"_INBOX.alias\": admin.delete,\n"
                 "  seldom: [{dest: admin.delete, weight: 1}]}");
    expect_refused("alias _INBOX.alias seldom");
    expect_allowed("other _INBOX.1");
    say(eve, "PUB ask alias 0\r\n\r\n");
    cr_expect_str_eq(heard(eve), VIOLATION("alias", "; a mapping changes this subject"));
}

Test(reply_rule, reply_subject_that_holds_a_presence_is_refused)
{
    restrict_eve("publish: {deny: \"v.>\"}", "last_value: [ \"v.>\" ]");
    expect_refused("$SYS.HOLD.SET.v.tea v.tea");
}

Test(reply_rule, requester_cannot_steer_a_response_into_an_imported_service)
{
    restrict_eve("publish: ask", "imports: [ {service: {account: B, subject: \"v.>\"}} ]");
    expect_refused("v.tea");
}

Test(reply_rule, only_servers_may_name_reserved_reply_subjects)
{
    restrict_eve("publish: {deny: \"admin.>\"}", "");
    expect_only_from_leaf("_R_.a.b " GATEWAY "_INBOX.1 $GR.x " ACK);
}

Test(reply_rule, leaf_node_may_name_the_reply_subjects_of_jetstream)
{
    restrict_eve("publish: ask, subscribe: news", "");
    expect_only_from_leaf(ACK " $JS.FC.S.C.x $JS.SNAPSHOT.ACK.S.x.1.1 $JSC.R.x");
    expect_refused("$JS.API.STREAM.DELETE.S $JS.SNAPSHOT.RESTORE.S.x $JSC.CI.x");
}

Test(reply_rule, gateway_prefix_is_valid_only_before_an_inbox_or_a_reply_of_jetstream)
{
    restrict_eve("publish: [ask, own], subscribe: \"_INBOX.eve.>\"", "");
    expect_only_from_leaf(GATEWAY "_INBOX.eve.1 " GATEWAY ACK);
    expect_refused(GATEWAY "own " GATEWAY "admin.delete " GATEWAY "_INBOX.ann.1");
    expect_refused(GATEWAY GATEWAY "admin.delete _GR_.x");
}

Test(reply_rule, hub_that_the_node_has_dialled_is_not_checked)
{
    struct leaf *hub = fake_hub_accepts(",\"import\":{\"allow\":[\"ask\"]}");

    say(ann = join(1), "SUB ask 1\r\n");
    fake_leaf_say(hub, "LMSG other 0\r\n\r\nLMSG ask in 0\r\n\r\n");
    cr_expect_str_eq(heard(ann), "MSG ask 1 in 0\r\n\r\n");
}

Test(reply_rule, error_names_the_missing_permission)
{
    restrict_eve("publish: ask, subscribe: news", "");
    say(eve, "PUB ask in 0\r\n\r\nPUB ask _INBOX.1 0\r\n\r\n");
    cr_expect_str_eq(heard(eve), VIOLATION("in", "; " NEEDS_PUBLISH)
                                     VIOLATION("_INBOX.1", "; " NEEDS_SUBSCRIBE));
}

Test(reply_rule, log_names_the_sender_and_the_missing_permission)
{
    const char *log;

    restrict_eve("publish: ask", "");
    fixture_keep_log();
    leaf_may_name("in");
    log = fixture_log();
    cr_expect_eq(
        count_of(log, text_of("reply.denied kind=%s cid=%llu user=\"eve\" reply=\"in\" "
                              "reason=\"" NEEDS_PUBLISH "\"",
                              eves_leaf->peer.kind->name, (unsigned long long)eves_leaf->peer.cid)),
        1, "%s", log);
}

Test(reply_rule_of_end_users, only_an_inbox_that_the_user_may_subscribe_to_is_accepted)
{
    struct client *user;

    trust("permissions { publish: [ask, room, own.kept, \"_INBOX.other.>\"], subscribe: room }");
    user = end_user("ann", "");
    cr_expect(may_publish(user, "ask _INBOX._user.ann.1"));
    cr_expect_not(may_publish(user, "ask own.kept"));
    cr_expect_not(may_publish(user, "ask _INBOX.other.1"));
    say(user, "PUB ask room 0\r\n\r\n");
    cr_expect_str_eq(heard(user), VIOLATION("room", "; an end user must use its inbox"));
}

Test(reply_rule_of_end_users, request_cannot_be_passed_on)
{
    struct client *user;

    trust("permissions { publish: ask, subscribe: work, allow_responses: true }");
    say(user = end_user("ann", ""), "SUB work 1\r\n");
    say(join_as(0, "backend"), "PUB work room 0\r\n\r\nPUB work _INBOX.1 0\r\n\r\n");
    cr_expect_not(may_publish(user, "ask room"));
    cr_expect_not(may_publish(user, "ask _INBOX.1"));
    cr_expect(may_publish(user, "_INBOX.1"));
}

Test(reply_rule_of_end_users, backend_with_a_token_may_name_a_subject_that_it_may_publish_to)
{
    trust("backends: true, permissions { publish: [ask, room] }");
    cr_expect(may_publish(end_user("search", ""), "ask room"));
}

/* --- attempts to publish beyond a permission -------------------------------------------------- */

Test(reply_rule, user_cannot_allow_itself_a_response_through_its_own_leaf_node)
{
    restrict_eve("publish: note, allow_responses: true", "");
    say(eve, "SUB note 1\r\n");
    fake_leaf_say(eves_leaf, "LMSG note admin.delete 0\r\n\r\n");
    say(eve, "PUB admin.delete 0\r\n\r\n");
    cr_expect_str_eq(heard(ann), "");
    cr_expect_str_eq(heard(eve),
                     "-ERR 'Permissions Violation for Publish to \"admin.delete\"'\r\n");
}

Test(reply_rule, expired_job_is_not_reported_to_a_denied_subject)
{
    const char *text;

    restrict_eve("publish: {deny: admin.delete}",
                 "work_queues: [ {subject: jobs, group: w, max_wait: 1s} ]");
    say(eve, "PUB jobs admin.delete 0\r\n\r\nPUB jobs admin.own 0\r\n\r\n");
    fake_leaf_say(eves_leaf, "LMSG jobs + admin.delete w 0\r\n\r\n");
    pass(1.5);
    fixture_carry();
    text = heard(ann);
    cr_expect(count_of(text, "MSG admin.own ") == 1 && count_of(text, "MSG ") == 1, "%s", text);
}

/* Returns what a requester in another account receives if eve's leaf node answers it. */
static const char *answer_import(const char *permissions)
{
    struct client *bob;
    const char *request;

    configure(text_of("accounts { A { exports: [ {service: ask} ],\n"
                      "  users: [ {user: eve, password: x, permissions { %s }} ] }\n"
                      "B { users: [ {user: bob, password: x} ],\n"
                      "  imports: [ {service: {account: A, subject: ask}} ] } }",
                      permissions));
    eves_leaf = leaf_of_user("eve", "LS+ ask\r\n");
    say(bob = join_as(1, "bob"), "SUB in 1\r\nPUB ask in 0\r\n\r\n");
    request = strstr(fake_leaf_heard(eves_leaf), "ask _R_.");
    cr_assert_not_null(request);
    fixture_keep_log();
    fake_leaf_say(eves_leaf, text_of("LMSG %.17s 2\r\nhi\r\n", request + strlen("ask ")));
    return heard(bob);
}

Test(reply_rule, leaf_node_without_permission_cannot_answer_an_imported_service)
{
    const char *log;

    cr_expect_str_eq(answer_import("publish: {deny: \">\"}"), "");
    log = fixture_log();
    cr_expect(count_of(log, "leafnode.response_denied ") == 1 &&
                  count_of(log, "user=\"eve\" reason=\"to serve an import, the user needs a "
                                "publish permission for _R_.>\"") == 1,
              "%s", log);
}

Test(reply_rule, leaf_node_with_permission_answers_an_imported_service)
{
    cr_expect_str_eq(answer_import("publish: \"_R_.>\""), "MSG in 1 2\r\nhi\r\n");
    cr_expect_eq(count_of(fixture_log(), "denied"), 0);
}

/* --- imported streams ------------------------------------------------------------------------- */

/* Bob's account B exports "news" to A. */
static void import_news(void)
{
    open_node();
    configure("accounts { B { users: [ {user: bob, password: x} ],\n"
              "  exports: [ {stream: news} ] }\n"
              "A { imports: [ {stream: {account: B, subject: news}} ],\n"
              "  users: [ {user: ann, password: x},\n"
              "  {user: eve, password: x, permissions {allow_responses: true}} ] } }");
}

TestSuite(imported_reply, .init = import_news, .fini = fixture_close);

static struct client *subscriber(unsigned shard, const char *user, const char *pattern_and_queue)
{
    struct client *c = join_as(shard, user);

    sayf(c, "SUB %s 1\r\n", pattern_and_queue);
    return c;
}

#define HEADERS "NATS/1.0\r\nA: b\r\n\r\n"

static const struct {
    const char *reply; /* with a blank, unless it is empty */
    bool is_kept;
} mixed[] = {{"_INBOX.1 ", true}, {"admin.delete ", false}, {"in ", false},      {"", true},
             {"in ", false},      {"_REPLY.a.1 ", true},    {"_INBOX_a ", true}, {"_in ", false}};

/* Returns a message for each row of mixed[]: <before>, the reply, and <after>. With <is_imported>, it lacks ordinary
 * replies. With a <queue>, it has the form for a leaf node's queue group. */
static const char *mixed_batch(const char *before, const char *queue, const char *after,
                               bool is_imported)
{
    const char *text = "";

    for (size_t i = 0; i < sizeof mixed / sizeof mixed[0]; i++) {
        const char *reply = is_imported && !mixed[i].is_kept ? "" : mixed[i].reply;

        if (queue != NULL)
            reply = text_of("%c %s%s ", reply[0] == '\0' ? '|' : '+', reply, queue);
        text = text_of("%s%s %s%s\r\n", text, before, reply, after);
    }
    return text;
}

/* Publishes mixed[] from each shard, and checks each kind of receiver in both accounts. */
static void expect_only_importers_lose_replies(bool has_headers, size_t size)
{
    const char *h = has_headers ? "H" : "";
    const char *to_client = text_of("%sMSG news 1", h);
    const char *to_leaf = has_headers ? "HMSG news" : "LMSG news";
    const char *plain = text_of("%zu\r\n%s", size, large('x', size));
    const char *rest =
        has_headers ? text_of("18 %zu\r\n" HEADERS "%s", 18 + size, large('x', size)) : plain;
    struct client *importers[] = {subscriber(0, "ann", "news"), subscriber(1, "ann", "news"),
                                  subscriber(0, "ann", "news q"), subscriber(1, "ann", "news r")};
    struct client *exporters[] = {subscriber(0, "bob", "news"), subscriber(1, "bob", "news s")};
    struct client *without_headers =
        join_saying(1, "{\"user\":\"ann\",\"pass\":\"x\",\"verbose\":false}");
    struct leaf *leafs[] = {
        leaf_of_user("ann", "LS+ news\r\n"), leaf_of_user("ann", "LS+ news t 1\r\n"),
        leaf_of_user("bob", "LS+ news\r\n"), leaf_of_user("bob", "LS+ news u 1\r\n")};
    const char *queues[] = {NULL, "t", NULL, "u"};

    say(without_headers, "SUB news 1\r\n");
    heard(without_headers);
    for (unsigned i = 0; i < 4; i++)
        fake_leaf_heard(leafs[i]);
    for (unsigned shard = 0; shard < 2; shard++) {
        say(join_as(shard, "bob"), mixed_batch(text_of("%sPUB news", h), NULL, rest, false));
        for (unsigned i = 0; i < 4; i++) {
            cr_expect(is_text(heard(importers[i]), mixed_batch(to_client, NULL, rest, true)),
                      "importer %u, from shard %u", i, shard);
            cr_expect(
                is_text(fake_leaf_heard(leafs[i]), mixed_batch(to_leaf, queues[i], rest, i < 2)),
                "leaf node %u, from shard %u", i, shard);
        }
        for (unsigned i = 0; i < 2; i++)
            cr_expect(is_text(heard(exporters[i]), mixed_batch(to_client, NULL, rest, false)));
        cr_expect(is_text(heard(without_headers), mixed_batch("MSG news 1", NULL, plain, true)));
    }
}

Test(imported_reply, importers_get_only_inboxes)
{
    expect_only_importers_lose_replies(false, 2);
}

Test(imported_reply, importers_get_only_inboxes_with_headers)
{
    expect_only_importers_lose_replies(true, 2);
}

Test(imported_reply, importers_get_only_inboxes_with_large_payloads)
{
    expect_only_importers_lose_replies(false, 5000);
}

Test(imported_reply, importers_get_only_inboxes_with_headers_and_large_payloads)
{
    expect_only_importers_lose_replies(true, 5000);
}

Test(imported_reply, message_of_another_node_keeps_only_inboxes_and_replies_of_jetstream)
{
    ann = subscriber(1, "ann", "news");
    fake_route_say(fake_route_dials_in("b"),
                   "RMSG B news in 0\r\n\r\nRMSG B news $JS.FC.S.C.x 0\r\n\r\n"
                   "RMSG B news " GATEWAY "in 0\r\n\r\nRMSG B news " GATEWAY "_INBOX.1 0\r\n\r\n"
                   "RMSG B news _R_.a.b 0\r\n\r\n");
    cr_expect_str_eq(heard(ann), "MSG news 1 0\r\n\r\nMSG news 1 $JS.FC.S.C.x 0\r\n\r\n"
                                 "MSG news 1 0\r\n\r\nMSG news 1 " GATEWAY "_INBOX.1 0\r\n\r\n"
                                 "MSG news 1 _R_.a.b 0\r\n\r\n");
}

Test(imported_reply, importer_may_not_respond_to_a_removed_reply_subject)
{
    for (unsigned shard = 0; shard < 2; shard++) {
        eve = subscriber(shard, "eve", shard == 0 ? "news" : "news q");
        say(join_as(0, "bob"), "PUB news _INBOX.1 0\r\n\r\nPUB news admin.delete 0\r\n\r\n");
        cr_expect(may_publish(eve, "_INBOX.1"));
        cr_expect_not(may_publish(eve, "admin.delete"));
    }
}

Test(imported_reply, each_request_for_a_closing_importer_gets_no_responders)
{
    peer_close(&subscriber(1, "ann", "news")->peer, STATUS_PEER_CLOSED);
    for (unsigned shard = 0; shard < 2; shard++) {
        struct client *bob = subscriber(shard, "bob", "*.1");

        say(bob, "PUB news in.1 0\r\n\r\nPUB news _INBOX.1 0\r\n\r\n");
        cr_expect_eq(count_of(heard(bob), "NATS/1.0 503"), 2);
    }
}
