/* Long lists of permissions have an index. These tests compare its answers with plain scans, for random lists with
 * wildcards, queue groups and templates, across reloads. NATTER_SEED chooses other lists. */
#include "lib/base/random.h"
#include "node/config/permissions.h"
#include "tests/unit/broker/login/token_users.h"

#include <stdlib.h>

TestSuite(long_permissions, .init = begin, .fini = fixture_close);

#define PICK(...)                                                                                  \
    pick((const char *[]){__VA_ARGS__}, sizeof((const char *[]){__VA_ARGS__}) / sizeof(char *))

/* Every list names all claims, so that a reload can keep the users. */
#define CLAIMS ",\"org\":{\"name\":\"c\"},\"teams\":[\"d\",\"e\"]"
#define USES_CLAIMS "\"z.{{org.name}}.{{teams}}\""

static struct random chance;
static unsigned long seed;

static const char *pick(const char *const *texts, size_t count)
{
    return texts[random_below(&chance, (uint32_t)count)];
}

static const char *literal(void)
{
    return PICK("a", "b", "c", "d", "e", "ann", "x-ann");
}

static const char *subject(void)
{
    return text_of("%s.%s.%s", PICK("a", "b", "c", "ann", "_INBOX"), literal(), literal());
}

static const char *token(const char *claim)
{
    return claim != nullptr && random_below(&chance, 5) == 0
               ? claim
               : PICK("*", literal(), literal(), literal());
}

static const char *list(bool is_allow, bool has_queues, bool has_templates)
{
    const char *shifting = random_below(&chance, 4) == 0 ? "{{teams}}" : "{{sub}}";
    const char *text = is_allow && has_queues ? "\">\", \"> q1\", \"_INBOX.>\"" : "\"a.a.a\"";

    for (uint32_t left = random_below(&chance, 40); left > 0; left--) {
        const char *claim =
            has_templates ? PICK("{{sub}}", "x-{{sub}}", "{{org.name}}", shifting) : nullptr;

        text = text_of("%s, \"%s.%s.%s%s\"", text, token(claim), PICK(literal(), token(claim)),
                       PICK(">", token(claim), literal()),
                       has_queues ? PICK("", "", "", " q1", " q2", " *") : "");
    }
    return text;
}

static const char *permissions(bool has_templates)
{
    return text_of("permissions { publish { allow: [ %s ], deny: [ %s%s ] }\nsubscribe { allow: [ "
                   "%s ], deny: [ %s ] } }",
                   list(true, false, has_templates), list(false, false, has_templates),
                   has_templates ? ", " USES_CLAIMS : "", list(true, true, has_templates),
                   list(false, true, has_templates));
}

static struct permissions without_indexes(const struct client *c)
{
    struct permissions p = *c->login.permissions;

    p.publish_allow.index = p.publish_deny.index = p.subscribe_allow.index =
        p.subscribe_deny.index = nullptr;
    return p;
}

static void compare_answers(const struct client *c)
{
    const struct permissions *p = c->login.permissions;
    const struct permissions plain = without_indexes(c);

    for (int i = 0; i < 100; i++) {
        const char *text =
            PICK(subject(), subject(), text_of("%s.%s", token(nullptr), PICK(">", "*", "a", ".a")));
        struct bytes s = bytes_of_str(text);
        struct bytes queue = bytes_of_str(PICK("", "q1", "q2", "q3"));

        if (permissions_may_publish(p, s) != permissions_may_publish(&plain, s) ||
            permissions_deny_by_name(p, s) != permissions_deny_by_name(&plain, s) ||
            permissions_find_publish_denial(p, s) != permissions_find_publish_denial(&plain, s) ||
            permissions_may_subscribe(p, s, queue) != permissions_may_subscribe(&plain, s, queue) ||
            permissions_may_receive(p, s, queue) != permissions_may_receive(&plain, s, queue) ||
            permissions_find_receive_denial(p, s, queue) !=
                permissions_find_receive_denial(&plain, s, queue) ||
            permissions_deliver_all(p, s, queue) != permissions_deliver_all(&plain, s, queue))
            cr_assert_fail("seed %lu: \"%s\"", seed, text);
    }
}

/* Sends many subjects at once, which share a plan if no rule can tell them apart. */
static void compare_deliveries(struct client *c, struct client *publisher)
{
    const struct permissions plain = without_indexes(c);
    const struct subscription *sub = client_find_subscription(c, bytes_of_str("1"));
    const char *sent = "";
    const char *expected = "";

    for (int i = 0; i < 30; i++) {
        const char *text = text_of("b.b.%s", literal());

        sent = text_of("%sPUB %s 0\r\n\r\n", sent, text);
        if (sub != nullptr && permissions_may_deliver(&plain, subscription_pattern(sub),
                                                      bytes_of_str(text), subscription_queue(sub)))
            expected = text_of("%sMSG %s 1 0\r\n\r\n", expected, text);
    }
    heard(c);
    say(publisher, sent);
    cr_assert_str_eq(heard(c), expected, "seed %lu", seed);
}

enum user_kind { CONFIGURED, END_USER, BACKEND };

static void compare_across_reloads(enum user_kind kind)
{
    struct client *c = nullptr;
    struct client *publisher = nullptr;
    const char *given = getenv("NATTER_SEED");
    int indexed = 0;

    seed = given == nullptr ? 1 : strtoul(given, nullptr, 10);
    random_init(&chance, seed);
    for (int round = 0; round < 60; round++) {
        if (kind == CONFIGURED) {
            configure(text_of("authorization { users: [ { user: backend, password: x }, { user: "
                              "ann, password: x, %s } ] }",
                              permissions(false)));
        } else {
            trust(
                text_of("backends: %s, %s", kind == BACKEND ? "true" : "false", permissions(true)));
        }
        if (round == 0) {
            c = kind == CONFIGURED ? join_as(1, "ann") : end_user("ann", CLAIMS);
            publisher = join_as(0, "backend");
        }
        cr_assert_not(peer_is_closing(&c->peer));
        if (round % 5 == 0 || client_subscription_count(c) == 0)
            say(c, text_of("UNSUB 1\r\nSUB b.b.* %s1\r\n", PICK("", "", "q1 ")));
        indexed += c->login.permissions->subscribe_deny.index != nullptr;
        compare_answers(c);
        compare_deliveries(c, publisher);
    }
    cr_expect_gt(indexed, 10);
}

Test(long_permissions, configured_user_gets_the_answers_of_a_scan)
{
    compare_across_reloads(CONFIGURED);
}

Test(long_permissions, end_user_gets_the_answers_of_a_scan)
{
    compare_across_reloads(END_USER);
}

Test(long_permissions, backend_with_a_token_gets_the_answers_of_a_scan)
{
    compare_across_reloads(BACKEND);
}

Test(long_permissions, end_users_share_one_index_or_have_none)
{
    const char *rules = "\"{{sub}}.own\"";
    const struct permissions *ann;
    const struct permissions *bob;

    for (int i = 0; i < 50; i++)
        rules = text_of("%s, \"room.%d.{{sub}}\"", rules, i);
    trust(
        text_of("permissions { publish: [ %s ], subscribe: [ \"{{teams}}\", %s ] }", rules, rules));
    ann = end_user("ann", CLAIMS)->login.permissions;
    bob = end_user("bob", CLAIMS)->login.permissions;
    cr_expect_not_null(ann->publish_allow.index);
    cr_expect_eq(ann->publish_allow.index, bob->publish_allow.index);
    cr_expect_null(ann->subscribe_allow.index);
    cr_expect(permissions_may_publish(ann, bytes_of_str("room.7.ann")));
    cr_expect_not(permissions_may_publish(bob, bytes_of_str("room.7.ann")));
}
