#include "cli/commands/messages/near_misses.h"

#include "cli/base/quantity.h"
#include "cli/print/output.h"
#include "cli/print/rows.h"
#include "lib/base/clock.h"
#include "lib/json/read.h"
#include "lib/nats/subject.h"

#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#define CONNZ_SUBJECT "$SYS.REQ.ACCOUNT.PING.CONNZ"
#define SHOWN_MAX 5 /* subscriptions, and disconnected clients */
#define SERVERS_SHOWN_MAX 20
#define COMPARED_MAX 100000 /* subscriptions */
#define TOKENS_MAX 16       /* of a subject that are compared */
#define TOKEN_SIZE 48
#define SCORE_MATCH 1000
#define RECENT_MS 60000 /* a client that was disconnected before that is no explanation */
#define TEXT_SIZE 768
#define FALSE_WILDCARDS "*>#+%"

struct candidate {
    int score;
    bool is_cause; /* the text says why the message misses it */
    char text[TEXT_SIZE];
};

struct search {
    const char *published;
    const char *subject;
    json_t *servers;                     /* those that answered: the name for each id */
    struct candidate similar[SHOWN_MAX]; /* the best first; score 0: unused */
    struct candidate closed[SHOWN_MAX];
    size_t compared_count;
    bool is_partial; /* not all subscriptions were compared */
};

/* --- comparing subjects ----------------------------------------------------------------------- */

struct tokens {
    char items[TOKENS_MAX][TOKEN_SIZE]; /* in lower case, and without wildcards */
    int count;
};

static void split(const char *subject, struct tokens *out)
{
    struct bytes rest = bytes_of_str(subject);
    struct bytes token;

    for (out->count = 0; out->count < TOKENS_MAX && subject_next_token(&rest, &token);) {
        char *item = out->items[out->count++];
        size_t len = 0;

        for (size_t i = 0; i < token.len && len < TOKEN_SIZE - 1; i++) {
            if (strchr(FALSE_WILDCARDS, token.data[i]) == NULL)
                item[len++] = (char)tolower((unsigned char)token.data[i]);
        }
        item[len] = '\0';
    }
}

/* 4 for the same token, 3 for a typing error, otherwise 0. */
static int rate_token(const char *token, const struct tokens *subject)
{
    struct args_nearest nearest = {0};

    for (int i = 0; i < subject->count; i++)
        args_compare(&nearest, token, subject->items[i]);
    if (nearest.known == NULL || (nearest.edits > 0 && strlen(token) < 3))
        return 0;
    return nearest.edits == 0 ? 4 : 3;
}

/* Greater if <pattern> is more similar to <subject>. At most 0 if they have little in common. */
static int rate_pattern(const char *pattern, const char *subject)
{
    struct tokens wanted;
    struct tokens given;
    int score = 0;

    split(pattern, &wanted);
    split(subject, &given);
    for (int i = 0; i < wanted.count; i++) {
        int likeness = rate_token(wanted.items[i], &given);

        if (*wanted.items[i] != '\0')
            score += likeness > 0 ? 2 * likeness : -3;
    }
    return score > 0 && wanted.count == given.count ? score + 1 : score;
}

/* Names the usual mistake in a pattern that does not match. "" if there is none. */
static const char *find_mistake(const char *pattern, const char *subject)
{
    size_t count = subject_token_count(bytes_of_str(subject));
    size_t wanted_count = subject_token_count(bytes_of_str(pattern));
    struct bytes given = bytes_of_str(subject);
    struct bytes rest = bytes_of_str(pattern);
    struct bytes token;

    while (subject_next_token(&rest, &token)) {
        struct bytes other = bytes_of("", 0);
        bool is_wildcard = subject_is_star(token) || subject_is_tail(token);

        subject_next_token(&given, &other);
        if (subject_is_tail(token) && count < wanted_count)
            return ": > matches at least one token";
        if (subject_is_star(token) && count != wanted_count && strchr(pattern, '>') == NULL)
            return ": * matches exactly one token, > one or more";
        if (!is_wildcard && strcspn(token.data, FALSE_WILDCARDS) < token.len)
            return ": only * and > are wildcards, and only as a whole token between dots";
        if (is_wildcard || bytes_equal(token, other))
            continue;
        if (token.len == other.len && strncasecmp(token.data, other.data, token.len) == 0)
            return ": upper and lower case differ";
        return "";
    }
    return "";
}

/* --- the answers ------------------------------------------------------------------------------ */

/* Returns the place for a candidate with this score, or NULL if there are enough better ones. */
static struct candidate *make_room(struct candidate list[SHOWN_MAX], int score)
{
    for (size_t i = 0; i < SHOWN_MAX; i++) {
        if (score > list[i].score) {
            memmove(list + i + 1, list + i, (SHOWN_MAX - 1 - i) * sizeof *list);
            list[i].score = score;
            return &list[i];
        }
    }
    return NULL;
}

static void describe_client(char out[TEXT_SIZE / 3], const json_t *client, const char *server)
{
    const char *name = json_read_text(client, "name");

    snprintf(out, TEXT_SIZE / 3, "client %s%.100s%s(cid %lld) at %.100s", *name != '\0' ? "\"" : "",
             name, *name != '\0' ? "\" " : "", json_read_signed(client, "cid"), server);
}

static void compare(struct search *s, const char *pattern, const char *client)
{
    const char *why = ": it matches, but client or server permissions block the message, or the "
                      "subscription is new";
    int score = SCORE_MATCH;
    struct candidate *place;

    if (subject_check_subscription(bytes_of_str(pattern)) != STATUS_OK)
        return;
    if (!subject_matches(bytes_of_str(pattern), bytes_of_str(s->subject))) {
        why = ": it would match without the mapping";
        if (!subject_matches(bytes_of_str(pattern), bytes_of_str(s->published))) {
            score = rate_pattern(pattern, s->subject);
            why = find_mistake(pattern, s->subject);
        }
    }
    place = make_room(s->similar, score);
    if (place != NULL) {
        place->is_cause = *why != '\0';
        snprintf(place->text, TEXT_SIZE, "%.200s of %s%s", pattern, client, why);
    }
}

/* Notes a client that a server has disconnected. The latest come first. */
static void add_closed(struct search *s, const json_t *client, const char *text)
{
    int64_t now_ms = (int64_t)(clock_wall_ns() / CLOCK_NS_PER_MS);
    int64_t stop_ms = (int64_t)(json_read_time_ns(client, "stop") / CLOCK_NS_PER_MS);
    int64_t age_ms = stop_ms > 0 && now_ms > stop_ms ? now_ms - stop_ms : 0;
    struct candidate *place = make_room(s->closed, age_ms < INT_MAX ? INT_MAX - (int)age_ms : 1);

    if (place == NULL)
        return;
    place->is_cause = age_ms < RECENT_MS;
    snprintf(place->text, TEXT_SIZE, "%s, %s ago: %.100s", text, quantity_duration(age_ms).text,
             json_read_text(client, "reason"));
}

static void read_client(struct search *s, const json_t *client, const char *server)
{
    const json_t *patterns = json_object_get(client, "subscriptions_list");
    const char *reason = json_read_text(client, "reason");
    char text[TEXT_SIZE / 3];

    describe_client(text, client, server);
    if (*reason != '\0') {
        if (strstr(reason, "Slow Consumer") != NULL || strstr(reason, "Stale") != NULL ||
            strstr(reason, "emory") != NULL)
            add_closed(s, client, text);
        return;
    }
    for (size_t i = 0; i < json_array_size(patterns); i++) {
        const char *pattern = json_string_value(json_array_get(patterns, i));

        s->is_partial |= s->compared_count == COMPARED_MAX;
        if (pattern != NULL && s->compared_count < COMPARED_MAX) {
            s->compared_count++;
            compare(s, pattern, text);
        }
    }
}

static void read_answer(struct search *s, const json_t *answer)
{
    const json_t *server = json_object_get(answer, "server");
    const json_t *data = json_object_get(answer, "data");
    const json_t *clients = json_object_get(data, "connections");

    if (data != NULL) {
        json_object_set_new(s->servers, json_read_text(server, "id"),
                            json_string(json_read_text(server, "name")));
    }
    if (*json_read_text(json_array_get(clients, 0), "reason") == '\0')
        s->is_partial |= json_read_signed(data, "total") > (long long)json_array_size(clients);
    for (size_t i = 0; i < json_array_size(clients); i++)
        read_client(s, json_array_get(clients, i), json_read_text(server, "name"));
}

static void ask_servers(const struct tracer *t, struct search *s)
{
    struct answers a;

    tracer_open_inbox(t, &a);
    a.timeout_ms = t->timeout_ms < NEAR_MISSES_WAIT_MS ? t->timeout_ms : NEAR_MISSES_WAIT_MS;
    answers_ask(&a, CONNZ_SUBJECT, "{\"subscriptions\":true}");
    if (a.status == CONNECTION_OK)
        a.status = connection_flush(t->connection, a.timeout_ms);
    if (a.status == CONNECTION_OK && *t->connection->denial != '\0') /* the user may not ask */
        a.status = CONNECTION_DENIED;
    answers_ask(&a, CONNZ_SUBJECT, "{\"state\":1,\"sort\":\"stop\",\"limit\":100}");
    while (answers_next(&a, json_object_size(s->servers) > 0 ? ANSWERS_SILENCE_MS : a.timeout_ms))
        read_answer(s, a.last);
    answers_close(&a);
}

/* --- printing --------------------------------------------------------------------------------- */

static void print_list(const char *title, const struct candidate list[SHOWN_MAX])
{
    if (list[0].score > 0)
        output_line(2, "- %s", title);
    for (size_t i = 0; i < SHOWN_MAX && list[i].score > 0; i++)
        output_line(6, "    %s", list[i].text);
}

static void print_servers(json_t *servers)
{
    char names[SERVERS_SHOWN_MAX * 72] = "";
    size_t count = 0;
    size_t len = 0;

    for (void *at = json_object_iter(servers); at != NULL && count < SERVERS_SHOWN_MAX;
         at = json_object_iter_next(servers, at)) {
        len += (size_t)snprintf(names + len, sizeof names - len, "%s%.64s", count++ > 0 ? ", " : "",
                                json_string_value(json_object_iter_value(at)));
    }
    if (count == 0) {
        output_line(2, "- The servers do not tell this user about similar subscriptions. Is the "
                       "subscriber's server in this cluster? 'natter server list' names them.");
        return;
    }
    output_line(2,
                "- Servers in this cluster that answered: %s%s. If the subscriber uses another "
                "one, a route or leaf connection is missing: 'natter server report routes'.",
                names, json_object_size(servers) > count ? " and more" : "");
}

/* Prints further commands to try if no cause was found. */
static void print_hints(const struct search *s, const json_t *event, const char *account)
{
    bool is_alone = json_is_true(json_object_get(event, "no_routes"));

    if (is_alone) {
        output_line(2,
                    "- %.100s has no routes to other servers. If the subscriber uses another one, "
                    "'natter server report routes' says why.",
                    rows_text(event, "server.name"));
    }
    if (s->similar[0].score == 0 && json_object_size(s->servers) > 0) {
        output_line(2, "- No subscription in account %.100s is similar%s.", account,
                    s->is_partial ? ", among the first ones" : "");
    }
    output_line(2,
                "- A subscriber in another account needs an export of %.100s and an import. As a "
                "system user, 'natter server report connections --subject %.200s' shows its "
                "account, and 'natter server account NAME' the imports and exports.",
                account, s->published);
    if (!is_alone)
        print_servers(s->servers);
    output_line(2, "- 'natter server report lost' counts the messages that servers have dropped.");
}

void near_misses_print(const struct tracer *t, const struct trace *trace, const char *account,
                       const char *subject)
{
    struct search s = {.published = trace->subject, .subject = subject, .servers = json_object()};

    ask_servers(t, &s);
    if (s.closed[0].is_cause)
        print_list("Disconnected by a server:", s.closed);
    print_list("Similar subscriptions:", s.similar);
    if (!s.closed[0].is_cause)
        print_list("Disconnected by a server earlier:", s.closed);
    if (!s.closed[0].is_cause && !s.similar[0].is_cause)
        print_hints(&s, json_object_get(trace->events, ""), account);
    json_decref(s.servers);
}
