/* Scrolling back with the parameter "before", and the notice "incomplete". */
#include "tests/unit/features/values/value_lines.h"

#define ROOMS                                                                                      \
    "last_value: [ {subject: \"c.>\", history: 5}, {subject: \"long.*\", history: 100000} ]\n"

static char before[EVENT_ID_MAX + 1]; /* of the last page that has had "more" */

TestSuite(history_pages, .fini = fixture_close);

/* Publishes each letter as a message. */
static void publish(const char *subject, const char *letters)
{
    struct client *c = join(0);

    for (; *letters != '\0'; letters++)
        sayf(c, "PUB %s 1\r\n%c\r\n", subject, *letters);
    leave(c);
}

static struct client *join_http(const char *text)
{
    struct client *c;

    fixture.port_kind = PORT_HTTP;
    c = join_saying(0, nullptr);
    fixture.port_kind = PORT_NATS;
    say(c, text);
    return c;
}

static struct client *send_get(const char *target)
{
    return join_http(text_of("GET %s HTTP/1.1\r\nHost: a\r\n\r\n", target));
}

static const char *member_of(const char *line, const char *name)
{
    const char *at = strstr(line, text_of("\"%s\":\"", name));

    if (at == nullptr)
        return "";
    at += strlen(name) + 4;
    return text_of("%.*s", (int)strcspn(at, "\""), at);
}

#define LAST_CHUNK "\r\n0\r\n\r\n"

/* Returns all that <c> receives, until it has <count> times this <end>. */
static const char *await_text(struct client *c, const char *end, size_t count)
{
    const char *text = "";

    for (int i = 0; i < 1000 && count_of(text, end) < count; i++) {
        text = text_of("%s%s", text, heard(c));
        pass(0.001);
    }
    return text;
}

/* Takes a chunked response from the front of *text, and returns its body. */
static const char *take_chunked(const char **text)
{
    char *at = strstr((char *)*text, "\r\n\r\n");
    struct buffer body = {.max = SIZE_MAX / 2};
    const char *result;
    size_t size;

    cr_assert(at != nullptr && strncmp(*text, "HTTP/1.1 200 ", 13) == 0, "%s", *text);
    at += 4;
    do {
        size = strtoul(at, &at, 16);
        cr_assert(strncmp(at, "\r\n", 2) == 0 && strncmp(at + 2 + size, "\r\n", 2) == 0, "%s", at);
        buffer_put(&body, bytes_of(at + 2, size));
        at += size + 4;
    } while (size > 0);
    *text = at;
    result = text_of("%.*s", BYTES_ARG(buffer_bytes(&body)));
    buffer_fini(&body);
    return result;
}

/* Returns the payloads and the events of a page, apart from the last event, which must be "live". */
static const char *words_of(const char *body)
{
    const char *words = "";

    for (struct bytes rest = bytes_of_str(body); rest.len > 0;) {
        struct bytes text = bytes_take_until(&rest, '\n');
        const char *line = text_of("%.*s", BYTES_ARG(text));
        const char *event = member_of(line, "event");

        if (strcmp(event, "live") == 0 && rest.len == 0)
            return words;
        if (strcmp(event, "more") == 0)
            snprintf(before, sizeof before, "%s", member_of(line, "id"));
        words = text_of("%s%s%s ", words, event, member_of(line, "data"));
    }
    return body;
}

static const char *page(const char *pattern, const char *id, int limit)
{
    struct client *c =
        send_get(text_of("/subscribe?subject=%s&before=%s&limit=%d", pattern, id, limit));
    const char *response = await_text(c, LAST_CHUNK, 1);

    leave(c);
    return words_of(take_chunked(&response));
}

static const char *last_id(void)
{
    return last_reply + strlen(CATCH_UP_PREFIX);
}

Test(history_pages, pages_neither_overlap_nor_skip_while_others_publish)
{
    begin(1, ROOMS);
    publish("long.a", "123");
    publish("c.other", "xxxxxxx");
    publish("long.b", "456");
    cr_expect_str_eq(page("long.*", "now", 2), "5 6 more ");
    publish("long.a", "7");
    cr_expect_str_eq(page("long.*", before, 2), "3 4 more ");
    publish("long.b", "8");
    cr_expect_str_eq(page("long.*", before, 2), "1 2 beginning ");
    cr_expect_str_eq(page("long.empty", "now", 2), "beginning ");
    cr_expect_str_eq(page("plain", "now", 2), "unknown ");
}

Test(history_pages, page_ends_before_a_message_but_includes_all_before_an_event)
{
    struct client *c;

    begin(1, ROOMS);
    publish("long.a", "12");
    c = join(0);
    say(c, "SUB $SYS.READ.LAST.0.long.a 1\r\n");
    cr_expect_str_eq(bodies(c), "live ");
    cr_expect_str_eq(page("long.a", last_id(), 9), "1 2 beginning ");
    publish("long.a", "3");
    cr_expect_str_eq(bodies(c), "3 ");
    cr_expect_str_eq(page("long.a", last_id(), 9), "1 2 beginning ");
}

/* The message of b arrives after a later one of this node, so it is not the latest in its own id. */
Test(history_pages, page_ends_before_a_message_that_has_arrived_late)
{
    unsigned long long early_ns;
    struct fake_route *b;
    struct client *c;

    begin(1, ROOMS);
    b = met_node("b");
    early_ns = in(-SECOND);
    publish("long.a", "1");
    c = subscriber(0, "SUB $SYS.READ.LAST.0.long.a 1\r\n");
    fake_route_sayf(b, "LVER 1 %llu %u 0 %llu 0\r\nRMSG $G long.a 1\r\nb\r\n", early_ns,
                    sequence_of("b", SEQUENCE_HISTORY), early_ns);
    cr_expect_str_eq(bodies(c), "b ");
    cr_expect_str_eq(page("long.a", last_id(), 9), "1 beginning ");
}

/* Sends one message of a node that has been started for the <start>th time. Its body is that number. */
static void publish_after_start(struct fake_route *b, unsigned start, unsigned long long time_ns)
{
    fake_route_sayf(b, "LVER 1 %llu %u 0 %llu 0\r\nRMSG $G long.a 3\r\n%03u\r\n", time_ns,
                    4000000000U + 8 * (start * 7919 % 1000) + SEQUENCE_HISTORY, time_ns, start);
    pass(0.001);
    fake_route_heard(b);
}

/* Expects that the page before the message of this start ends with the message of the start before it. */
static void expect_page_before(unsigned start, const char *id)
{
    const char *words = page("long.a", id, 2);

    cr_expect_str_eq(words, text_of("%03u %03u more ", start - 2, start - 1), "%u: %s", start,
                     words);
    words = page("long.a", before, 2);
    cr_expect_str_eq(words, text_of("%03u %03u more ", start - 4, start - 3), "%u: %s", start,
                     words);
}

Test(history_pages, pages_neither_overlap_nor_skip_after_the_store_has_forgotten_old_sequences)
{
    enum { STARTS = SEQUENCES_MAX + 40 };
    const char *early_id = nullptr;
    unsigned long long first_ns;
    struct fake_route *b;
    struct client *c;

    begin(1, ROOMS);
    b = met_node("b");
    c = subscriber(0, "SUB $SYS.READ.ALL.long.a 1\r\n");
    first_ns = in(-700 * SECOND);
    for (unsigned start = 1; start <= STARTS; start++) {
        publish_after_start(b, start, first_ns + 1000 * start);
        if (start == 20 && strstr(bodies(c), "020") != nullptr)
            early_id = last_id();
    }
    cr_assert_not_null(early_id);
    expect_page_before(20, early_id);
    for (unsigned start = 10; start <= 60; start += 5) {
        c = join(0);
        sayf(c, "SUB $SYS.READ.ALL.long.a 1\r\nUNSUB 1 %u\r\n", start);
        cr_assert_eq(count_of(bodies(c), " "), start);
        expect_page_before(start, last_id());
    }
}

Test(history_pages, page_ends_before_a_message_that_twenty_nodes_have_overtaken)
{
    struct fake_route *b;
    struct client *c;

    begin(1, ROOMS);
    b = met_node("b");
    c = subscriber(0, "SUB $SYS.READ.ALL.long.a 1\r\n");
    for (unsigned node = 1; node <= 20; node++)
        publish_after_start(b, node, in(0));
    publish_after_start(b, 21, in(-SECOND));
    cr_assert_not_null(strstr(bodies(c), "021"));
    cr_expect_null(strstr(page("long.a", last_id(), 50), "021"));
    cr_expect_eq(count_of(page("long.a", last_id(), 50), " "), 21);
}

Test(history_pages, last_page_says_whether_the_history_was_trimmed)
{
    begin(1, ROOMS);
    publish("c.a", "1234567");
    publish("c.b", "8");
    cr_expect_str_eq(page("c.a", "now", 3), "5 6 7 more ");
    cr_expect_str_eq(page("c.a", before, 3), "3 4 trimmed ");
    cr_expect_str_eq(page("c.b", "now", 3), "8 beginning ");
    publish("c.a", "xxxxx");
    cr_expect_str_eq(page("c.a", before, 3), "incomplete trimmed ");
    pass(25 * 3600);
    cr_expect_str_eq(page("c.b", "now", 3), "8 unknown ");
}

Test(history_pages, new_reader_learns_of_messages_that_were_removed_from_the_middle)
{
    static const char *const cases[][2] = {{"ALL.c.*", "a 2 3 4 5 6 incomplete live "},
                                           {"LAST.6.c.*", "a 2 3 4 5 6 incomplete live "},
                                           {"LAST.5.c.*", "2 3 4 5 6 live "},
                                           {"ALL.c.bob", "2 3 4 5 6 live "}};

    begin(1, ROOMS);
    publish("c.ann", "a");
    publish("c.bob", "123456");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct client *c = join(0);

        sayf(c, "SUB $SYS.READ.%s 1\r\n", cases[i][0]);
        cr_expect_str_eq(bodies(c), cases[i][1], "%s", cases[i][0]);
    }
    cr_expect_str_eq(page("c.*", "now", 5), "2 3 4 5 6 more ");
    cr_expect_str_eq(page("c.*", before, 5), "a incomplete trimmed ");
}

Test(history_pages, many_subjects_are_paged_completely)
{
    const char *last = "";
    size_t count = 0;
    struct client *c;

    begin(1, ROOMS);
    c = join(0);
    for (int i = 0; i < 3000; i++)
        sayf(c, "PUB c.%d.%d 1\r\nx\r\n", i % 5 == 0, i % 1500);
    snprintf(before, sizeof before, "now");
    for (int i = 0; i < 6; i++)
        count += count_of(last = page("c.1.*", before, 100), "x ");
    cr_expect_eq(count, 600);
    cr_expect_eq(count_of(last, "beginning"), 1);
}

/* A chunk has far fewer visits than there are later messages, and the client gets one chunk at once. */
Test(history_pages, old_page_does_not_visit_later_messages)
{
    struct client *c;

    begin(1, ROOMS);
    publish("long.a", "123");
    page("long.a", "now", 1);
    c = join(0);
    for (int i = 0; i < 20000; i++)
        say(c, "PUB long.a 1\r\nx\r\n");
    fixture.port_kind = PORT_HTTP;
    c = join_saying(0, nullptr);
    turn_input(&c->peer,
               bytes_of_str(text_of(
                   "GET /subscribe?subject=long.a&before=%s HTTP/1.1\r\nHost: a\r\n\r\n", before)),
               nullptr, fixture.now_ns);
    cr_expect_eq(table_count(&c->subs), 0); /* the page has ended */
    cr_expect_eq(count_of(heard(c), "\"beginning\""), 1);
}

#define GET_PAGE(query) "GET /subscribe?before=now&" query " HTTP/1.1\r\nHost: a\r\n\r\n"

Test(history_pages, connection_serves_further_requests_after_a_page)
{
    const char *text;
    struct client *c;

    begin(1, ROOMS);
    publish("long.a", "12");
    publish("long.b", "3");
    c = join_http(GET_PAGE("subject=long.a&subject=c.a") GET_PAGE("subject=long.b"));
    text = await_text(c, LAST_CHUNK, 2);
    cr_expect_str_eq(words_of(take_chunked(&text)), "1 2 beginning ");
    cr_expect_str_eq(words_of(take_chunked(&text)), "3 beginning ");
    cr_expect_str_eq(text, "");

    publish("long.b", "4");
    pass(1);
    cr_expect_str_eq(heard(c), "");
    say(c, "POST /publish/long.b HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n5");
    cr_expect_eq(count_of(await_text(c, "\r\n\r\n", 1), "HTTP/1.1 204 "), 1);
    say(c, "GET /subscribe?subject=long.b HTTP/1.1\r\nHost: a\r\n\r\n");
    text = await_text(c, "\"live\"", 1);
    cr_expect_str_eq(words_of(strstr(text, "\r\n\r\n") + 4), "3 4 5 ");
    cr_expect_not(peer_is_closing(&c->peer));
}

Test(history_pages, next_request_waits_for_a_page_of_many_chunks)
{
    const char *text;
    struct client *c;

    begin(1, ROOMS);
    c = join(0);
    for (int i = 0; i < 3000; i++)
        say(c, "PUB long.a 1\r\nx\r\n");
    c = join_http(GET_PAGE("subject=long.a&limit=2500") GET_PAGE("subject=long.a&limit=1"));
    publish("long.a", "y");
    text = await_text(c, LAST_CHUNK, 2);
    cr_expect_eq(count_of(take_chunked(&text), "\"data\":\"x\""), 2500);
    cr_expect_str_eq(words_of(take_chunked(&text)), "y more ");
    cr_expect_not(peer_is_closing(&c->peer));
}

Test(history_pages, page_that_is_cut_short_ends_its_chunks_without_the_event_live)
{
    const char *text;
    struct client *c;

    begin(1, ROOMS);
    c = join(0);
    for (int i = 0; i < 3000; i++)
        say(c, "PUB long.a 1\r\nx\r\n");
    c = join_http("");
    turn_input(&c->peer, bytes_of_str(GET_PAGE("subject=long.a&limit=2500")), nullptr,
               fixture.now_ns);
    c->peer.kind->ping(&c->peer);
    peer_close(&c->peer, STATUS_AUTH_REVOKED);
    text = heard(c);
    text = take_chunked(&text);
    cr_expect_eq(count_of(text, "\"live\""), 0);
    cr_expect_eq(count_of(text, " {\"event\":\"closed\""), 1, "%s", text);
}

Test(history_pages, page_ends_with_a_connection_that_the_client_does_not_keep)
{
    static const char *const ends[] = {"HTTP/1.0\r\n", "HTTP/1.0\r\nConnection: keep-alive\r\n",
                                       "HTTP/1.1\r\nHost: a\r\nConnection: close\r\n"};

    begin(1, ROOMS);
    publish("long.a", "12");
    for (size_t i = 0; i < sizeof ends / sizeof ends[0]; i++) {
        struct client *c =
            join_http(text_of("GET /subscribe?subject=long.a&before=now %s\r\n", ends[i]));

        cr_expect(peer_is_closing(&c->peer), "%s", ends[i]);
        cr_expect_str_eq(words_of(strstr(heard(c), "\r\n\r\n") + 4), "1 2 beginning ");
    }
}

Test(history_pages, invalid_parameters_are_refused)
{
    static const char *const targets[] = {
        "/subscribe?subject=c.a&until=garbage",      "/subscribe?subject=c.a&until=",
        "/subscribe?subject=c.a&before=garbage",     "/subscribe?subject=c.a&before=AAAAA",
        "/subscribe?subject=c.a&before=now&limit=0", "/subscribe?subject=c.a&before=now&presence=a",
        "/subscribe?subject=c.a&before=now&last=5",  "/subscribe?before=now"};

    begin(1, ROOMS);
    for (size_t i = 0; i < sizeof targets / sizeof targets[0]; i++)
        cr_expect_eq(count_of(heard(send_get(targets[i])), "HTTP/1.1 400 "), 1, "%s", targets[i]);
}
