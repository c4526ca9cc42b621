#include "lib/nats/jetstream.h"

#include <criterion/criterion.h>

static bool stores_under(const char *reply, const char *subject)
{
    return bytes_equal_str(jetstream_stored_subject(bytes_of_str(reply)), subject);
}

Test(jetstream, stored_subject_follows_eight_dots_and_an_at_sign)
{
    cr_expect(stores_under("$JS.ACK.ORDERS.C.1.57.1.1798085167222262077.0@orders.eu.paid",
                           "orders.eu.paid"));
    cr_expect(stores_under("$JS.ACK.O@K.C@D.1.57.1.17.0@a@b", "a@b"), "names may contain an @");
    cr_expect(stores_under("$JS.ACK.hub.acc.ORDERS.C.1.57.1.17.0.x@a", "a"), "the longer form");
}

Test(jetstream, other_replies_name_no_stored_subject)
{
    static const char *const replies[] = {
        "",
        "_INBOX.a@b",
        "$JS.ACK.",
        "$JS.ACK.ORDERS.C.1.57.1.17.0",
        "$JS.ACK.ORDERS.C.1.57.1.17.0@",
        "$JS.ACK.ORDERS.C@a.1",
        "$JS.FC.ORDERS.C.1.57.1.17.0@a",
    };

    for (size_t i = 0; i < sizeof replies / sizeof replies[0]; i++)
        cr_expect(stores_under(replies[i], ""), "%s", replies[i]);
}

Test(jetstream, only_some_requests_are_answered_in_the_account)
{
    cr_expect(jetstream_answers_in_account(bytes_of_str("$JS.API.CONSUMER.MSG.NEXT.ORDERS.C")));
    cr_expect(jetstream_answers_in_account(bytes_of_str("$JS.API.DIRECT.GET.KV_x.$KV.x.a")));
    cr_expect_not(jetstream_answers_in_account(bytes_of_str("$JS.API.CONSUMER.CREATE.ORDERS")));
    cr_expect_not(jetstream_answers_in_account(bytes_of_str("$JS.API.INFO")));
}

Test(jetstream, reply_subjects_do_not_include_the_api)
{
    static const char *const replies[] = {"$JS.ACK.ORDERS.C.1.57.1.17.0@a", "$JS.FC.ORDERS.C.x",
                                          "$JS.SNAPSHOT.ACK.ORDERS.x.1.1", "$JSC.R.x"};
    static const char *const others[] = {"",          "_INBOX.1",   "$JS.API.STREAM.DELETE.ORDERS",
                                         "$JS.ACK",   "$JS.ACKS.x", "$JS.SNAPSHOT.RESTORE.ORDERS.x",
                                         "$JSC.CI.x", "a.$JS.FC.x"};

    for (size_t i = 0; i < sizeof replies / sizeof replies[0]; i++)
        cr_expect(jetstream_is_reply(bytes_of_str(replies[i])), "%s", replies[i]);
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
        cr_expect_not(jetstream_is_reply(bytes_of_str(others[i])), "%s", others[i]);
}
