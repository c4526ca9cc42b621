/* Permissions to publish and subscribe. */
#include "node/config/permissions.h"

#include "lib/base/buffer.h"
#include "lib/base/clock.h"
#include "tests/unit/config/auth_case.h"

TestSuite(permissions, .fini = end);

static const struct permissions *read_user_permissions(const char *block)
{
    char text[1024];

    snprintf(text, sizeof text,
             "authorization { users: [ { user: u, password: p, permissions %s } ] }", block);
    cr_assert_not_null(build_auth(text), "%s", complaints);
    return auth_find_user(auth, "u")->permissions;
}

static bool may_publish(const struct permissions *p, const char *subject)
{
    return permissions_may_publish(p, bytes_of_str(subject));
}

static enum subscribe_verdict may_subscribe(const struct permissions *p, const char *pattern,
                                            const char *queue)
{
    return permissions_may_subscribe(p, bytes_of_str(pattern), bytes_of_str(queue));
}

static bool may_receive(const struct permissions *p, const char *subject, const char *queue)
{
    return permissions_may_receive(p, bytes_of_str(subject), bytes_of_str(queue));
}

/* --- publishing */

Test(permissions, missing_list_allows_everything)
{
    const char *const blocks[] = {"{}", "{ publish: {} }", "{ publish: { deny: [] } }"};

    for (size_t i = 0; i < 3; i++)
        cr_expect(may_publish(read_user_permissions(blocks[i]), "any.thing"), "%s", blocks[i]);
}

Test(permissions, list_allows_only_its_subjects)
{
    const struct permissions *p = read_user_permissions("{ publish: [foo, \"bar.*\", \"baz.>\"] }");

    cr_expect(may_publish(p, "foo"));
    cr_expect(may_publish(p, "bar.a"));
    cr_expect(may_publish(p, "baz.a.b"));
    cr_expect_not(may_publish(p, "foo.a"));
    cr_expect_not(may_publish(p, "bar"));
    cr_expect_not(may_publish(p, "bar.a.b"));
    cr_expect_not(may_publish(p, "a..b"));
}

Test(permissions, deny_wins_over_allow)
{
    const struct permissions *p =
        read_user_permissions("{ publish: { allow: \"foo.>\", deny: \"foo.secret.>\" } }");

    cr_expect(may_publish(p, "foo.a"));
    cr_expect_not(may_publish(p, "foo.secret.a"));
}

Test(permissions, deny_without_allow_permits_other_subjects)
{
    const struct permissions *p = read_user_permissions("{ pub: { deny: \"foo.*\" } }");

    cr_expect(may_publish(p, "bar"));
    cr_expect_not(may_publish(p, "foo.a"));
}

Test(permissions, allow_responses_alone_permits_only_responses)
{
    const struct permissions *p = read_user_permissions("{ allow_responses: true }");

    cr_expect(p->has_responses);
    cr_expect_eq(p->responses_max, 1);
    cr_expect_eq(p->responses_expires_ns, (int64_t)(120 * CLOCK_NS_PER_SEC));
    cr_expect_not(may_publish(p, "any"));
    p = read_user_permissions("{ publish: foo, allow_responses: { max: 5, expires: \"1m\" } }");
    cr_expect_eq(p->responses_max, 5);
    cr_expect_eq(p->responses_expires_ns, (int64_t)(60 * CLOCK_NS_PER_SEC));
    cr_expect(may_publish(p, "foo"));
    p = read_user_permissions("{ allow_responses: { expires: 1m } }");
    cr_expect_eq(p->responses_expires_ns, (int64_t)(60 * CLOCK_NS_PER_SEC));
    p = read_user_permissions("{ allow_responses: { max: -1, expires: \"-1s\" } }");
    cr_expect_eq(p->responses_max, -1);
    cr_expect_lt(p->responses_expires_ns, 0);
    cr_expect(may_publish(read_user_permissions("{ allow_responses: false }"), "any"));
}

/* --- subscribing */

Test(permissions, one_entry_must_cover_the_whole_subscription)
{
    const struct permissions *p = read_user_permissions("{ subscribe: \"foo.*\" }");

    cr_expect_eq(may_subscribe(p, "foo.a", ""), SUBSCRIBE_ALLOWED);
    cr_expect_eq(may_subscribe(p, "foo.*", ""), SUBSCRIBE_ALLOWED);
    cr_expect_eq(may_subscribe(p, "foo.>", ""), SUBSCRIBE_DENIED, "wider than the entry");
    cr_expect_eq(may_subscribe(p, ">", ""), SUBSCRIBE_DENIED);
    cr_expect_eq(may_subscribe(p, "foo", ""), SUBSCRIBE_DENIED);
    p = read_user_permissions("{ subscribe: \"foo.a\" }");
    cr_expect_eq(may_subscribe(p, "foo.*", ""), SUBSCRIBE_DENIED);
}

Test(permissions, denied_subjects_are_filtered_from_wider_subscriptions)
{
    const struct permissions *p =
        read_user_permissions("{ sub: { allow: \"foo.>\", deny: [\"foo.x\", \"foo.y.*\"] } }");

    cr_expect_eq(may_subscribe(p, "foo.x", ""), SUBSCRIBE_DENIED);
    cr_expect_eq(may_subscribe(p, "foo.a", ""), SUBSCRIBE_ALLOWED);
    cr_expect_eq(may_subscribe(p, "foo.*", ""), SUBSCRIBE_FILTERED);
    cr_expect_eq(may_subscribe(p, "foo.>", ""), SUBSCRIBE_FILTERED);
    cr_expect_not(may_receive(p, "foo.x", ""));
    cr_expect_not(may_receive(p, "foo.y.a", ""));
    cr_expect(may_receive(p, "foo.a", ""));
}

Test(permissions, entry_with_queue_group_allows_only_that_group)
{
    const struct permissions *p = read_user_permissions("{ subscribe: [\"foo w.*\", bar] }");

    cr_expect_eq(may_subscribe(p, "foo", "w.a"), SUBSCRIBE_ALLOWED);
    cr_expect_eq(may_subscribe(p, "foo", "v"), SUBSCRIBE_DENIED);
    cr_expect_eq(may_subscribe(p, "foo", ""), SUBSCRIBE_DENIED);
    cr_expect_eq(may_subscribe(p, "bar", "v"), SUBSCRIBE_ALLOWED,
                 "an entry without a group allows all groups");
    p = read_user_permissions("{ subscribe: [\"foo w\", foo] }");
    cr_expect_eq(may_subscribe(p, "foo", ""), SUBSCRIBE_ALLOWED);
    cr_expect_eq(may_subscribe(p, "foo", "v"), SUBSCRIBE_DENIED, "another entry names the groups");
}

Test(permissions, wider_subscription_does_not_get_around_the_queue_groups_of_an_entry)
{
    const struct permissions *p = read_user_permissions("{ subscribe: [\">\", \"jobs.> mine\"] }");

    cr_expect_eq(may_subscribe(p, ">", "workers"), SUBSCRIBE_FILTERED);
    cr_expect_not(permissions_deliver_all(p, bytes_of_str(">"), bytes_of_str("workers")));
    cr_expect_not(may_receive(p, "jobs.a", "workers"));
    cr_expect(may_receive(p, "news", "workers"));
    cr_expect(may_receive(p, "jobs.a", "mine") && may_receive(p, "jobs.a", ""));
}

Test(permissions, denied_queue_group_does_not_affect_others)
{
    const struct permissions *p = read_user_permissions("{ subscribe: { deny: [\"foo w\"] } }");

    cr_expect_eq(may_subscribe(p, "foo", "w"), SUBSCRIBE_DENIED);
    cr_expect_eq(may_subscribe(p, "foo", "v"), SUBSCRIBE_ALLOWED);
    cr_expect_eq(may_subscribe(p, "foo", ""), SUBSCRIBE_ALLOWED);
    cr_expect_eq(may_subscribe(p, ">", "w"), SUBSCRIBE_FILTERED);
    cr_expect_not(may_receive(p, "foo", "w"));
    cr_expect(may_receive(p, "foo", "v"));
}

Test(permissions, invalid_queue_name_does_not_bypass_deny)
{
    const struct permissions *p = read_user_permissions("{ subscribe: { deny: [\"foo >\"] } }");

    cr_expect_eq(may_subscribe(p, "foo", "w."), SUBSCRIBE_DENIED);
    cr_expect_eq(may_subscribe(p, "foo", ""), SUBSCRIBE_ALLOWED);
    cr_expect_not(may_receive(p, "foo", "w."));
    p = read_user_permissions("{ subscribe: { allow: [\"foo >\"] } }");
    cr_expect_eq(may_subscribe(p, "foo", "w"), SUBSCRIBE_ALLOWED);
    cr_expect_eq(may_subscribe(p, "foo", "w."), SUBSCRIBE_DENIED);
}

Test(permissions, deny_without_queue_group_applies_to_all_groups)
{
    const struct permissions *p =
        read_user_permissions("{ subscribe: { deny: [foo, \"foo w\"] } }");

    cr_expect_eq(may_subscribe(p, "foo", "v"), SUBSCRIBE_DENIED);
    cr_expect_eq(may_subscribe(p, "foo", "w"), SUBSCRIBE_DENIED);
    cr_expect_eq(may_subscribe(p, "foo", ""), SUBSCRIBE_DENIED);
}

/* --- configuration */

#define USER "authorization { users: [ { user: u, password: p, permissions "

Test(permissions, errors_have_a_position)
{
    cr_expect(is_refused(USER "{ publish: \"a..b\" } } ] }",
                         "1:73: subject \"a..b\" is not a valid subject"));
    cr_expect(is_refused(USER "{ publish: [ \"foo q\" ] } } ] }",
                         "1:75: subject \"foo q\" is not a valid subject"));
    cr_expect(is_refused(USER "{ subscribe: [ \"foo q r\" ] } } ] }",
                         "1:77: subject \"foo q r\" is not a valid subject"));
    cr_expect(is_refused(USER "{ bogus: foo } } ] }", "1:64: unknown field \"bogus\""));
    cr_expect(is_refused(USER "{ publish { bogus: foo } } } ] }", "1:74: unknown field \"bogus\""));
    cr_expect(is_refused(USER "7 } ] }", "1:62: permissions: expected a map, but got an integer"));
    cr_expect(is_refused(USER "{ allow_responses: 7 } } ] }",
                         "1:81: allow_responses: expected true, false or a map, but got an "
                         "integer"));
}

Test(permissions, entry_that_is_no_subject_is_an_error)
{
    cr_expect(is_refused_with(USER "{ publish { deny: [ [a] ] } } } ] }", "expected a subject"));
}

Test(permissions, mistake_in_the_limits_of_responses_is_an_error)
{
    cr_expect(is_refused_with(USER "{ allow_responses { max: many } } } ] }",
                              "max: expected an integer"));
    cr_expect(is_refused_with(USER "{ allow_responses { expires: 60 } } } ] }",
                              "expires: expected a duration"));
    cr_expect(is_refused_with(USER "{ allow_responses { maximum: 1 } } } ] }",
                              "unknown field \"maximum\""));
}

Test(permissions, too_long_deny_list_is_an_error_and_is_not_cut_off)
{
    struct buffer text;

    buffer_init(&text, SIZE_MAX);
    buffer_put_str(&text, USER "{ publish { deny: [");
    for (int i = 0; i <= PERMISSION_ENTRIES_MAX; i++)
        buffer_printf(&text, "s%d\n", i);
    buffer_put_str(&text, "] } } } ] }");
    buffer_put(&text, bytes_of("", 1));
    cr_expect(is_refused_with(buffer_bytes(&text).data, "there are more than 4096 entries"));
    buffer_fini(&text);
}
