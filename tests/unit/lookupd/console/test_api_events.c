/* GET /events: where the stream begins, which events it contains, and their format. */
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>

static struct buffer out;

static void open_fixture(void)
{
    fixture_open();
    ask_header = (struct http_header){.name = bytes_of("", 0)};
    buffer_init(&out, 1 << 20);
}

static void close_fixture(void)
{
    buffer_fini(&out);
    ask_fini();
    fixture_close();
}

TestSuite(api_events, .init = open_fixture, .fini = close_fixture);

static const char *event_id(unsigned number)
{
    return text_of("%s-%u", fixture.registry.events.run, number);
}

static void set_last_event_id(const char *id)
{
    ask_header = (struct http_header){bytes_of_str("last-event-id"), bytes_of_str(id)};
}

/* Shows where the stream of this answer begins and its cluster: "12", "12 for shop" or "reset
 * 12". */
static const char *stream_start(const char *question)
{
    const struct api_reply *reply = ask(question);

    if (!reply->is_events)
        return "no stream";
    cr_expect_eq(reply->status, 200);
    cr_expect_str_eq(reply->content_type, "text/event-stream");
    cr_expect_eq(reply->body.len, 0);
    return text_of("%s%llu%s%s", reply->begins_with_reset ? "reset " : "",
                   (unsigned long long)reply->next, reply->wish.cluster[0] == '\0' ? "" : " for ",
                   reply->wish.cluster);
}

Test(api_events, new_reader_receives_new_events_only)
{
    cr_expect_str_eq(stream_start("/events"), "1");
    server_registers("a");
    cr_expect_str_eq(stream_start("/events"), "2");
    cr_expect_str_eq(stream_start("/events?cluster=shop"), "2 for shop");
}

Test(api_events, returning_reader_receives_missed_events)
{
    server_registers("a");
    server_registers("b");
    cr_expect_str_eq(stream_start(text_of("/events?since=%s", event_id(1))), "2");
    cr_expect_str_eq(stream_start(text_of("/events?since=%s", event_id(2))), "3");
    set_last_event_id(event_id(0));
    cr_expect_str_eq(stream_start("/events"), "1");
    set_last_event_id(event_id(2));
    cr_expect_str_eq(stream_start(text_of("/events?since=%s", event_id(1))), "3",
                     "the header takes precedence");
}

Test(api_events, unknown_last_event_is_answered_with_reset)
{
    char long_id[200];

    server_registers("a");
    memset(long_id, 'x', sizeof long_id);
    long_id[sizeof long_id - 1] = '\0';
    set_last_event_id("00000000-1");
    cr_expect_str_eq(stream_start("/events"), "reset 2");
    set_last_event_id(event_id(17));
    cr_expect_str_eq(stream_start("/events"), "reset 2");
    set_last_event_id(long_id);
    cr_expect_str_eq(stream_start("/events"), "reset 2");
    set_last_event_id("");
    cr_expect_str_eq(stream_start("/events"), "2");
}

/* The numbers of the events that the answer's stream would contain. */
static const char *events_sent(const char *question)
{
    const struct api_reply *reply = ask(question);
    const char *numbers = "";

    for (uint64_t n = 1; n <= fixture.registry.events.last; n++) {
        if (api_wants_event(&reply->wish, event_log_find(&fixture.registry.events, n)))
            numbers = text_of("%s%llu ", numbers, (unsigned long long)n);
    }
    return numbers;
}

Test(api_events, readers_receive_events_of_their_account)
{
    says(server_registers("a"), "RS+ $G foo\r\nRS+ one foo\r\nRS+ two foo\r\n");
    says(server_registers_with("b", "farm", ""), "RS+ one foo\r\n");
    cr_expect_str_eq(events_sent("/events"), "1 2 5 ", "events about nodes belong to all accounts");
    cr_expect_str_eq(events_sent("/events?account=one"), "1 3 5 6 ");
    cr_expect_str_eq(events_sent("/events?account=one&cluster=shop"), "1 3 ");
    cr_expect_str_eq(events_sent("/events?account=none"), "1 5 ");
    cr_expect_str_eq(events_sent("/events?account=*"), "1 2 3 4 5 6 ");
}

Test(api_events, invalid_parameters_are_rejected)
{
    char long_text[300];

    memset(long_text, 'x', sizeof long_text);
    long_text[sizeof long_text - 1] = '\0';
    expect_answer(text_of("/events?cluster=%s", long_text), 400,
                  "{\"message\":\"INVALID_ARG_CLUSTER\"}");
    expect_answer(text_of("/events?since=%s", long_text), 400,
                  "{\"message\":\"INVALID_ARG_SINCE\"}");
    cr_expect_str_eq(stream_start(text_of("/events?cluster=%s", long_text)), "no stream");
}

Test(api_events, head_returns_only_the_content_type)
{
    cr_expect_str_eq(stream_start("HEAD /events"), "no stream");
    cr_expect_eq(ask("HEAD /events")->status, 200);
    cr_expect_str_eq(ask("HEAD /events")->content_type, "text/event-stream");
}

Test(api_events, event_consists_of_id_type_and_data)
{
    server_registers("a");
    api_write_event(&fixture.registry, event_log_find(&fixture.registry.events, 1), &out);
    cr_expect_str_eq(
        text_of("%.*s", BYTES_ARG(buffer_bytes(&out))),
        text_of("id: %s\nevent: node.joined\ndata: {\"at\":\"2026-11-30T22:55:26.123Z\","
                "\"cluster\":\"shop\",\"node\":{\"id\":\"a\",\"name\":\"name-a\","
                "\"zone\":\"\"}}\n\n",
                event_id(1)));
}

Test(api_events, reset_contains_the_current_position)
{
    server_registers("a");
    api_write_reset(&fixture.registry, &out);
    cr_expect_str_eq(
        text_of("%.*s", BYTES_ARG(buffer_bytes(&out))),
        text_of("id: %s\nevent: reset\ndata: {\"at\":\"2026-11-30T22:55:26.123Z\","
                "\"cluster\":\"\",\"reason\":\"some events are no longer known here\"}\n\n",
                event_id(1)));
    set_last_event_id(event_id(1));
    cr_expect_str_eq(stream_start("/events"), "2");
}

Test(api_events, names_cannot_break_the_format)
{
    says_bytes(server_registers_with("a", "sh\\r\\nop", ""), bytes_of_str("RS+ $G x\x0b\x0c\r\n"));
    for (uint64_t n = 1; n <= fixture.registry.events.last; n++)
        api_write_event(&fixture.registry, event_log_find(&fixture.registry.events, n), &out);
    cr_expect_eq(count_of(text_of("%.*s", BYTES_ARG(buffer_bytes(&out))), "\n"),
                 4 * fixture.registry.events.last);
    cr_expect_eq(count_of(text_of("%.*s", BYTES_ARG(buffer_bytes(&out))), "\r"), 0);
}
