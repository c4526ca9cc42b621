/* The cached permissions of one client. */
#include "node/broker/client/permission_cache.h"

#include "lib/base/clock.h"
#include "node/config/permissions.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define SECONDS(n) ((uint64_t)(n) * CLOCK_NS_PER_SEC)

static struct permission_entry allowed[] = {{.subject = {"foo.*", 5}}};

static struct permissions permissions;
static struct permission_cache *cache;
static uint64_t now_ns;

static void begin(void)
{
    permissions = (struct permissions){.publish_allow = {.entries = allowed, .count = 1},
                                       .has_responses = true,
                                       .responses_max = 1,
                                       .responses_expires_ns = (int64_t)SECONDS(10)};
    now_ns = SECONDS(100);
    cache = permission_cache_new(&permissions);
}

static void end(void)
{
    permission_cache_check(cache);
    permission_cache_free(cache);
}

TestSuite(cache, .init = begin, .fini = end);

static bool may_publish(const char *subject)
{
    bool may = permission_cache_may_publish(cache, bytes_of_str(subject), now_ns);

    permission_cache_check(cache);
    return may;
}

static void allow_response(const char *reply)
{
    permission_cache_allow_response(cache, bytes_of_str(reply), now_ns);
    permission_cache_check(cache);
}

Test(cache, results_match_the_permissions)
{
    char longer[80] = "foo.";

    memset(longer + 4, 'x', 64);
    for (int round = 0; round < 3; round++) {
        for (int i = 0; i < 100; i++) {
            char subject[32];

            snprintf(subject, sizeof subject, "foo.%d", i);
            cr_expect(may_publish(subject));
            snprintf(subject, sizeof subject, "bar.%d", i);
            cr_expect_not(may_publish(subject));
        }
        cr_expect(may_publish(longer));
        cr_expect_not(may_publish(""));
    }
}

Test(cache, inboxes_with_one_prefix_keep_their_own_results)
{
    static struct permission_entry denied[] = {{.subject = {"_INBOX.a.secret", 15}},
                                               {.subject = {"_INBOX.c.>", 10}}};
    static const char *const inboxes[] = {"_INBOX.b.1", "_INBOX.b.2",     "_INBOX.b.3",
                                          "_INBOX.c.1", "_INBOX.c.2",     "_INBOX.a.1",
                                          "_INBOX.a.2", "_INBOX.a.secret"};

    permissions.subscribe_deny = (struct permission_list){.entries = denied, .count = 2};
    for (size_t i = 0; i < sizeof inboxes / sizeof *inboxes; i++)
        cr_expect_eq(permission_cache_may_read_inbox(cache, bytes_of_str(inboxes[i])),
                     i != 3 && i != 4 && i != 7, "%s", inboxes[i]);
}

Test(cache, response_is_allowed_once)
{
    cr_expect_not(may_publish("inbox"));
    allow_response("inbox");
    cr_expect(may_publish("inbox"));
    cr_expect_not(may_publish("inbox"));
}

Test(cache, deny_entries_apply_to_responses_except_a_bare_wildcard)
{
    struct permission_entry denied[] = {{.subject = {">", 1}}, {.subject = {"admin.*", 7}}};

    permissions.publish_deny = (struct permission_list){.entries = denied, .count = 2};
    allow_response("inbox");
    allow_response("admin.stop");
    cr_expect(may_publish("inbox"));
    cr_expect_not(may_publish("admin.stop"));
}

Test(cache, responses_max_is_enforced)
{
    permissions.responses_max = 3;
    allow_response("inbox");
    for (int i = 0; i < 3; i++)
        cr_expect(may_publish("inbox"));
    cr_expect_not(may_publish("inbox"));
    permissions.responses_max = -1;
    allow_response("inbox");
    for (int i = 0; i < 100; i++)
        cr_expect(may_publish("inbox"));
}

Test(cache, expired_response_is_denied)
{
    allow_response("inbox");
    now_ns += SECONDS(10);
    cr_expect_not(may_publish("inbox"));
    permissions.responses_expires_ns = -1;
    allow_response("inbox");
    now_ns += SECONDS(1000000);
    cr_expect(may_publish("inbox"));
}

Test(cache, repeated_request_renews_the_permission)
{
    allow_response("inbox");
    now_ns += SECONDS(9);
    allow_response("inbox");
    now_ns += SECONDS(9);
    cr_expect(may_publish("inbox"));
    cr_expect_not(may_publish("inbox"), "still one response");
}

Test(cache, oldest_reply_is_forgotten_beyond_the_limit)
{
    char reply[32];

    for (int i = 0; i <= PERMISSION_CACHE_REPLIES_MAX; i++) {
        snprintf(reply, sizeof reply, "inbox.%d", i);
        permission_cache_allow_response(cache, bytes_of_str(reply), now_ns);
    }
    permission_cache_check(cache);
    cr_expect_not(may_publish("inbox.0"));
    cr_expect(may_publish("inbox.1"));
    cr_expect(may_publish(reply));
}

Test(cache, long_replies_are_limited_by_their_bytes)
{
    int room = PERMISSION_CACHE_REPLIES_MAX * PERMISSION_CACHE_BYTES_PER_REPLY / 4000;
    char reply[4001];

    for (int i = 0; i <= room; i++) {
        snprintf(reply, sizeof reply, "%04000d", i);
        permission_cache_allow_response(cache, bytes_of_str(reply), now_ns);
    }
    permission_cache_check(cache);
    cr_expect(may_publish(reply));
    snprintf(reply, sizeof reply, "%04000d", 0);
    cr_expect_not(may_publish(reply));
    snprintf(reply, sizeof reply, "%04000d", 1);
    cr_expect(may_publish(reply));
}

static struct bytes numbered_reply(int number)
{
    static char text[80];

    snprintf(text, sizeof text, "_REPLY.web.0123456789abcdefghijkl.%08d", number);
    return bytes_of_str(text);
}

static void receive_requests(struct permission_cache *pod, int first, int count)
{
    for (int i = first; i < first + count; i++)
        permission_cache_allow_response(pod, numbered_reply(i), now_ns);
}

static bool answer_requests(struct permission_cache *pod, int first, int count)
{
    bool is_allowed = true;

    for (int i = first; i < first + count; i++)
        is_allowed &= permission_cache_may_publish(pod, numbered_reply(i), now_ns);
    return is_allowed;
}

static void serve_requests(struct permission_cache *pod, int first, int count)
{
    bool is_allowed = true;

    for (int i = first; i < first + count; i++) {
        receive_requests(pod, i, 1);
        is_allowed &= answer_requests(pod, i, 1);
    }
    cr_assert(is_allowed);
}

Test(cache, burst_of_10000_requests_is_answered)
{
    receive_requests(cache, 0, 10000);
    cr_expect(answer_requests(cache, 0, 10000));
}

Test(cache, long_job_outlasts_200000_short_ones)
{
    permissions.responses_max = -1;
    allow_response("long");
    serve_requests(cache, 0, 200000);
    cr_expect(may_publish("long"));
}

Test(cache, multipart_response_continues_beside_other_requests)
{
    permissions.responses_max = -1;
    allow_response("parts");
    for (int part = 0; part < 10; part++) {
        cr_assert(may_publish("parts"), "part %d", part);
        serve_requests(cache, part * 10000, part == 0 ? 1000 : 10000);
    }
}

Test(cache, full_cache_evicts_answered_replies_first)
{
    permissions.responses_max = -1;
    allow_response("long");
    serve_requests(cache, 0, 100);
    receive_requests(cache, 100, PERMISSION_CACHE_REPLIES_MAX - 1);
    cr_expect(may_publish("long"));
    cr_expect_not(answer_requests(cache, 99, 1));
}

Test(cache, two_hundred_busy_pods_need_less_than_24_mib)
{
    size_t bytes = 0;

    permissions.responses_max = -1;
    for (int i = 0; i < 200; i++) {
        struct permission_cache *pod = permission_cache_new(&permissions);

        serve_requests(pod, 0, 3000);
        bytes += permission_cache_bytes(pod);
        permission_cache_free(pod);
    }
    cr_expect_lt(bytes, (size_t)24 << 20, "%zu bytes", bytes);
}

Test(cache, reload_keeps_allowed_responses_within_new_limits)
{
    struct permissions reloaded = permissions;
    struct permission_cache *before = cache;

    permissions.responses_max = -1;
    allow_response("first");
    now_ns += SECONDS(1);
    allow_response("second");
    reloaded.responses_max = 2;
    reloaded.responses_expires_ns = (int64_t)SECONDS(5);
    cache = permission_cache_new(&reloaded);
    permission_cache_take_replies(cache, before, now_ns);
    permission_cache_check(before);
    permission_cache_free(before);
    allow_response("third");
    cr_expect(may_publish("first"));
    cr_expect(may_publish("first"));
    cr_expect_not(may_publish("first"));
    now_ns += SECONDS(5);
    cr_expect_not(may_publish("second"));
    permission_cache_check(cache);
    permission_cache_free(cache);
    cache = permission_cache_new(&permissions);
}

Test(cache, no_responses_without_allow_responses)
{
    permissions.has_responses = false;
    allow_response("inbox");
    cr_expect_not(may_publish("inbox"));
    cr_expect(permission_cache_is_steady(cache));
}

Test(cache, expired_replies_are_freed_by_the_next_request)
{
    size_t bytes_of_one;

    allow_response("inbox.1");
    bytes_of_one = permission_cache_bytes(cache);
    allow_response("inbox.2");
    cr_expect_gt(permission_cache_bytes(cache), bytes_of_one);
    now_ns += SECONDS(10);
    allow_response("inbox.3");
    cr_expect_eq(permission_cache_bytes(cache), bytes_of_one);
    cr_expect_not(may_publish("inbox.2"));
    cr_expect(may_publish("inbox.3"));
}

Test(cache, reply_that_a_pod_may_publish_to_anyway_takes_no_room)
{
    size_t before = permission_cache_bytes(cache);
    struct permissions pod = {.is_strict = true, .has_responses = true, .responses_max = -1};
    struct permission_cache *own = permission_cache_new(&pod);

    permission_cache_allow_response(own, bytes_of_str("_REPLY.web.1"), now_ns);
    cr_expect_eq(permission_cache_bytes(own), before);
    permission_cache_free(own);
}
