#include "cli/commands/messages/trace_tree.h"

#include "cli/base/escape.h"
#include "cli/base/quantity.h"
#include "cli/base/report.h"
#include "cli/commands/messages/near_misses.h"
#include "cli/print/output.h"
#include "cli/print/rows.h"
#include "lib/base/array.h"
#include "lib/base/clock.h"
#include "lib/base/text.h"
#include "lib/json/read.h"
#include "lib/nats/loss.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TEXT_SIZE 1024
#define CONSECUTIVE_SERVERS_MAX 16
#define DEPTH_MAX (CONSECUTIVE_SERVERS_MAX + 3)
#define ADVICE_MAX 10
#define GROUPS_MAX 20 /* queue groups of one server whose other members are shown */
#define BEHIND_BYTES (128 << 10)
#define DELAYED_NS (500 * CLOCK_NS_PER_MS)
#define SLOW_HOP_NS (250 * CLOCK_NS_PER_MS)
#define TIME_WIDTH 10

/* "kind" in events. */
enum { KIND_CLIENT = 0, KIND_ROUTE = 1, KIND_GATEWAY = 2, KIND_LEAF = 4 };

enum mark { MARK_NONE, MARK_REACHED, MARK_MISSED, MARK_UNKNOWN, MARK_COUNT };

struct line {
    char *text;     /* not escaped */
    const char *ts; /* in an event; "": none */
    unsigned depth;
    enum mark mark;
    bool is_last; /* among the lines below the same one */
};

struct tree {
    const struct trace *trace;
    json_t *unvisited; /* events by hop; each is shown once, even if hops form a circle */
    json_t *advice;    /* its keys are sentences */
    struct line *lines;
    uint32_t line_count;
    uint32_t line_cap;
    bool is_after_jam;         /* the current event came over a connection that is slow or behind */
    bool is_cut;               /* lines are missing */
    size_t counts[MARK_COUNT]; /* ends of the path, also those without a line */
    size_t silent_count;       /* servers whose event is missing */
    bool is_refused;           /* the publisher gets an error */
    const char *unmatched; /* the subject that nobody in the sender's account wants; NULL: none */
};

/* The event of one server, while its lines are added. */
struct visit {
    const json_t *event;
    const json_t *entries;
    const json_t *in;
    const char *subject; /* after mappings */
    unsigned depth;      /* of its entries */
    size_t clients[MARK_COUNT];
};

/* --- lines and advice ------------------------------------------------------------------------- */

__attribute__((format(printf, 5, 6))) static void add_line(struct tree *t, unsigned depth,
                                                           enum mark mark, const json_t *entry,
                                                           const char *format, ...)
{
    char text[TEXT_SIZE];
    va_list values;
    char *copy = NULL;

    va_start(values, format);
    vsnprintf(text, sizeof text, format, values);
    va_end(values);
    t->counts[mark]++;
    if (t->line_count < TRACE_TREE_LINES_MAX &&
        array_grow(&t->lines, &t->line_cap, t->line_count + 1, sizeof *t->lines))
        copy = strdup(text);
    t->is_cut |= copy == NULL;
    if (copy != NULL) {
        t->lines[t->line_count++] = (struct line){
            .text = copy, .ts = json_read_text(entry, "ts"), .depth = depth, .mark = mark};
    }
}

static void advise(struct tree *t, const char *sentence)
{
    if (json_object_size(t->advice) < ADVICE_MAX)
        json_object_set_new_nocheck(t->advice, sentence, json_true());
}

__attribute__((format(printf, 2, 3))) static void append(char text[TEXT_SIZE], const char *format,
                                                         ...)
{
    size_t len = strlen(text);
    va_list values;

    va_start(values, format);
    vsnprintf(text + len, TEXT_SIZE - len, format, values);
    va_end(values);
}

static bool has(const json_t *object, const char *key)
{
    return *json_read_text(object, key) != '\0';
}

static bool is_store(const json_t *entry)
{
    return json_is_true(json_object_get(entry, "store"));
}

static bool is(const json_t *object, const char *key, const char *text)
{
    return strcmp(json_read_text(object, key), text) == 0;
}

/* --- times ----------------------------------------------------------------------------------- */

/* Sets *<ns> to the time from <start> to <ts>, which is negative if it makes no sense. False if one of them is no
 * time. */
static bool measure(const char *start, const char *ts, int64_t *ns)
{
    uint64_t start_ns = json_parse_time_ns(start);
    uint64_t ts_ns = json_parse_time_ns(ts);

    if (start_ns == 0 || ts_ns == 0)
        return false;
    *ns = ts_ns - start_ns < 100 * CLOCK_NS_PER_SEC ? (int64_t)(ts_ns - start_ns) : -1;
    return true;
}

/* --- reasons ---------------------------------------------------------------------------------- */

/* Reasons that are not in the table of losses. nats-server only has the error. */
static const struct {
    const char *name;
    const char *error_part;
    const char *text;
    const char *advice;
} other_reasons[] = {
    {"receive_denied", "subscription denies", "it may not receive this subject",
     "Allow the subject in the subscribe permissions of the receiver."},
    {"no_echo", "no echo", "it is the sender, and has disabled echo", NULL},
    {"closed", " is closed", "it has just unsubscribed or disconnected", NULL},
    {"duplicate", "duplicate", "it has had a message with this id",
     "The publisher gets a confirmation, but nobody receives the message again. Give each new "
     "message its own id."},
    {"outdated", "outdated", "it has this version or a later one",
     "The publisher gets a confirmation, but nobody receives the message. Send a higher version."},
};

/* Appends why the message does not go on, and notes what to do. */
static void append_reason(struct tree *t, char text[TEXT_SIZE], const json_t *entry)
{
    const char *error = json_read_text(entry, "error");
    enum loss loss = loss_find(bytes_of_str(json_read_text(entry, "reason")));
    const char *why = has(entry, "reason") ? json_read_text(entry, "reason") : error;
    const char *advice = NULL;

    if (!has(entry, "reason") && strstr(error, "Violation for Publish to") != NULL)
        loss = LOSS_PUBLISH_DENIED;
    for (size_t i = 0; i < sizeof other_reasons / sizeof other_reasons[0]; i++) {
        if (has(entry, "reason") ? is(entry, "reason", other_reasons[i].name)
                                 : strstr(error, other_reasons[i].error_part) != NULL) {
            why = other_reasons[i].text;
            advice = other_reasons[i].advice;
        }
    }
    if (loss != LOSS_NONE) {
        why = loss_text(loss);
        advice = loss_advice(loss);
    }
    append(text, "%.200s", why);
    if (has(entry, "rule"))
        append(text, " (%.200s)", json_read_text(entry, "rule"));
    if (advice != NULL)
        advise(t, advice);
}

static bool has_failed(const json_t *entry)
{
    return has(entry, "error") || (has(entry, "reason") && !is(entry, "reason", "no_subscriber"));
}

/* --- receivers -------------------------------------------------------------------------------- */

static void append_receiver(char text[TEXT_SIZE], const json_t *entry)
{
    const char *name = json_read_text(entry, "name");

    switch (json_read_signed(entry, "kind")) {
    case KIND_CLIENT:
        append(text, "client %s%.100s%s(cid %lld)", *name != '\0' ? "\"" : "", name,
               *name != '\0' ? "\" " : "", json_read_signed(entry, "cid"));
        if (has(entry, "user"))
            append(text, " of end user %.100s", json_read_text(entry, "user"));
        break;
    case KIND_ROUTE:
        append(text, "route to %.100s", name);
        break;
    case KIND_GATEWAY:
        append(text, "gateway to %.100s", name);
        break;
    case KIND_LEAF:
        append(text, "leaf connection to %.100s", name);
        break;
    default:
        append(text, is_store(entry) ? "the server's store" : "the server itself");
    }
    if (has(entry, "acc"))
        append(text, " in account %.100s", json_read_text(entry, "acc"));
    if (has(entry, "sub"))
        append(text, ", subscribed to %.200s", json_read_text(entry, "sub"));
}

/* Whether much more than this message waits for the receiver. */
static bool is_behind(const struct visit *v, const json_t *entry)
{
    long long pending = json_read_signed(entry, "pending");

    return pending >= BEHIND_BYTES &&
           pending - BEHIND_BYTES >=
               json_read_signed(json_object_get(v->event, "request"), "msgsize");
}

static void advise_on_jam(struct tree *t)
{
    advise(t, "A connection between servers is too slow, or the server behind it stalls. Messages "
              "are late, and are dropped when it is full: 'natter server report routes' or "
              "'leafnodes'.");
}

static void append_pending(struct tree *t, char text[TEXT_SIZE], const json_t *entry)
{
    append(text, "; it is behind: %s pending",
           quantity_bytes(json_read_number(entry, "pending")).text);
    if (json_read_signed(entry, "kind") != KIND_CLIENT) {
        advise_on_jam(t);
    } else {
        advise(t, "A subscriber reads too slowly. Its messages are late, and at max_pending the "
                  "server disconnects it: 'natter server report connections --sort pending'.");
    }
}

static void append_dropped(struct tree *t, char text[TEXT_SIZE], const struct visit *v,
                           const json_t *entry)
{
    long long dropped = json_read_signed(entry, "dropped");

    append(text, "; full %s of %.100s have dropped %s message%s of this account so far",
           json_read_signed(entry, "kind") == KIND_LEAF ? "leaf connections" : "routes",
           rows_text(v->event, "server.name"), quantity_count((uint64_t)dropped).text,
           REPORT_PLURAL(dropped));
    advise(t, "A server has dropped messages for another one since it started. 'natter server "
              "report lost' counts them: see whether the number still grows.");
}

/* Appends how long the way from <entry> to <in> took, if it was slow. Clocks differ, so our own must agree. */
static bool append_slowness(struct tree *t, char text[TEXT_SIZE], const json_t *entry,
                            const json_t *in)
{
    int64_t ns;

    if (t->trace->took_ns < SLOW_HOP_NS ||
        !measure(json_read_text(entry, "ts"), json_read_text(in, "ts"), &ns) ||
        ns < (int64_t)SLOW_HOP_NS)
        return false;
    append(text, "; it is slow: the message took %s", quantity_latency((uint64_t)ns).text);
    advise_on_jam(t);
    return true;
}

static void add_event(struct tree *t, const json_t *event, unsigned depth);

/* Adds the line for another server that the message went to, and below it the event of that server. */
static void add_hop(struct tree *t, const struct visit *v, const json_t *entry,
                    char text[TEXT_SIZE])
{
    const char *hop = tracer_next_hop(entry);
    const json_t *event = json_object_get(t->unvisited, hop);
    const json_t *in = json_array_get(json_object_get(event, "events"), 0);
    bool was_after_jam = t->is_after_jam;
    bool is_slow = append_slowness(t, text, entry, in);

    if (json_read_signed(entry, "dropped") > 0)
        append_dropped(t, text, v, entry);
    if (event == NULL || v->depth > CONSECUTIVE_SERVERS_MAX) {
        add_line(t, v->depth, MARK_UNKNOWN, entry, "%s: no trace from there", text);
        t->silent_count++;
        advise(t, "A server did not report in time. It may be stopped or overloaded, or the "
                  "permissions between the servers refuse the subject or the inbox. --timeout "
                  "waits longer.");
        return;
    }
    json_object_del(t->unvisited, hop); /* trace->events keeps it */
    if (!is(in, "subj", v->subject) || !is(in, "acc", json_read_text(v->in, "acc")))
        append(text, ": %.200s in account %.100s", json_read_text(in, "subj"),
               json_read_text(in, "acc"));
    add_line(t, v->depth, MARK_NONE, in, "%s", text);
    t->is_after_jam |= is_slow || is_behind(v, entry);
    add_event(t, event, v->depth + 1);
    t->is_after_jam = was_after_jam;
}

static void add_receiver(struct tree *t, struct visit *v, const json_t *entry)
{
    bool is_client = json_read_signed(entry, "kind") == KIND_CLIENT;
    enum mark mark = has_failed(entry) ? MARK_MISSED : MARK_REACHED;
    char text[TEXT_SIZE] = "";

    append_receiver(text, entry);
    if (has(entry, "queue"))
        append(text, ", for queue group %.200s", json_read_text(entry, "queue"));
    if (strstr(json_read_text(entry, "error"), "not support message tracing") != NULL) {
        append(text, ": that server has interest, but does not trace");
        mark = MARK_UNKNOWN;
    } else if (mark == MARK_MISSED) {
        append(text, ": ");
        append_reason(t, text, entry);
    } else if (is_store(entry)) {
        append(text, ", which is no subscriber");
        mark = MARK_NONE;
    } else if (has(entry, "outcome")) {
        append(text, ": %.300s", json_read_text(entry, "outcome"));
    }
    /* After a jam, a server gets everything at once. Its subscribers are not to blame. */
    if (is_behind(v, entry) && !(is_client && t->is_after_jam))
        append_pending(t, text, entry);
    if (tracer_next_hop(entry) == NULL && json_read_signed(entry, "dropped") > 0)
        append_dropped(t, text, v, entry);
    if (tracer_next_hop(entry) != NULL)
        add_hop(t, v, entry, text);
    else if (is_client && !is_behind(v, entry) && ++v->clients[mark] > TRACE_TREE_CLIENTS_MAX)
        t->counts[mark]++;
    else
        add_line(t, v->depth, mark, entry, "%s", text);
}

/* --- queue groups ----------------------------------------------------------------------------- */

/* Whether the tree shows this member elsewhere: it was chosen, or the server before has listed it. */
static bool is_shown(const struct visit *v, const json_t *member)
{
    long long kind = json_read_signed(member, "kind");
    long long cid = json_read_signed(member, "cid");

    if (kind != KIND_CLIENT && kind == json_read_signed(v->in, "kind") &&
        (kind == KIND_ROUTE || cid == json_read_signed(v->in, "cid")))
        return true;
    for (size_t i = 1; i < json_array_size(v->entries); i++) {
        const json_t *entry = json_array_get(v->entries, i);

        if ((has(entry, "outcome") || /* a work queue stands in for all members */
             (json_read_signed(entry, "cid") == cid && json_read_signed(entry, "kind") == kind)) &&
            text_has_word(json_read_text(entry, "queue"),
                          bytes_of_str(json_read_text(member, "queue"))))
            return true;
    }
    return false;
}

static void advise_on_members(struct tree *t, const struct visit *v)
{
    char text[TEXT_SIZE] = "";

    append(text,
           "One member of a queue group receives each message. 'natter server report connections "
           "--subject %.200s' lists all members with their addresses.",
           v->subject);
    advise(t, text);
}

static void add_group(struct tree *t, const struct visit *v, const char *group)
{
    const json_t *members = json_object_get(v->event, "members");
    size_t count = 0;

    for (size_t i = 0; i < json_array_size(members); i++) {
        const json_t *member = json_array_get(members, i);
        long long there = json_read_signed(member, "count");
        char text[TEXT_SIZE] = "";

        if (!is(member, "queue", group) ||
            (count < TRACE_TREE_CLIENTS_MAX + 2 && is_shown(v, member)) ||
            ++count > TRACE_TREE_CLIENTS_MAX)
            continue;
        if (count == 1) {
            add_line(t, v->depth, MARK_NONE, NULL,
                     "not chosen this time in queue group %.200s:", group);
            advise_on_members(t, v);
        }
        if (json_read_signed(member, "kind") == KIND_CLIENT) {
            append_receiver(text, member);
            append(text, ", at %.100s", rows_text(v->event, "server.name"));
        } else {
            append(text, "%lld member%s at %.100s", there, REPORT_PLURAL(there),
                   json_read_text(member, "name"));
        }
        add_line(t, v->depth + 1, MARK_NONE, NULL, "%s", text);
    }
    if (count > TRACE_TREE_CLIENTS_MAX)
        add_line(t, v->depth + 1, MARK_NONE, NULL, "and more");
}

/* Lists the members that were not chosen. Only natter-nodes report them. */
static void add_groups(struct tree *t, const struct visit *v)
{
    const json_t *members = json_object_get(v->event, "members");
    json_auto_t *seen = json_object();

    for (size_t i = 0; i < json_array_size(members) && json_object_size(seen) < GROUPS_MAX; i++) {
        const char *group = json_read_text(json_array_get(members, i), "queue");

        if (json_object_get(seen, group) == NULL &&
            json_object_set_new(seen, group, json_true()) == 0)
            add_group(t, v, group);
    }
    for (size_t i = 0; members == NULL && i < json_array_size(v->entries); i++) {
        if (has(json_array_get(v->entries, i), "queue"))
            advise_on_members(t, v);
    }
}

/* --- one server ------------------------------------------------------------------------------- */

/* Whether the trace ends at the import in entry <at>. nats-server does not say so, but then it lists no receiver
 * there. */
static bool is_hidden(const struct visit *v, size_t at)
{
    const json_t *import = json_array_get(v->entries, at);

    if (strstr(rows_text(v->event, "server.ver"), "natter") != NULL)
        return json_is_true(json_object_get(import, "hidden"));
    for (size_t i = at + 1; i < json_array_size(v->entries) && i < at + TRACE_TREE_LINES_MAX; i++) {
        const json_t *entry = json_array_get(v->entries, i);

        if (is(entry, "type", "eg") && is(entry, "acc", json_read_text(import, "acc")))
            return false;
        if (is(import, "type", "si") && (is(entry, "type", "si") || has(entry, "hop")))
            return false;
    }
    return true;
}

static void add_import(struct tree *t, const struct visit *v, size_t at)
{
    const json_t *entry = json_array_get(v->entries, at);
    bool is_service = is(entry, "type", "si");
    bool ends = !t->is_cut && is_hidden(v, at);

    add_line(t, v->depth, ends ? MARK_UNKNOWN : MARK_NONE, entry,
             "%s import: %.200s in account %.100s%s", is_service ? "service" : "stream",
             json_read_text(entry, "to"), json_read_text(entry, "acc"),
             ends ? "; the trace ends here" : "");
    if (ends) {
        advise(t, is_service ? "A trace follows a service import if the export has 'allow_trace: "
                               "true', and the service has a subscriber."
                             : "A trace follows a stream import that has 'allow_trace: true'.");
    }
}

static void add_stream(struct tree *t, const struct visit *v, const json_t *entry)
{
    add_line(t, v->depth, has(entry, "error") ? MARK_MISSED : MARK_REACHED, entry,
             "stream %.100s%s%.200s", json_read_text(entry, "stream"),
             has(entry, "error") ? ": " : "", json_read_text(entry, "error"));
}

/* Says what the lines of this server leave out. */
static void add_rest(struct tree *t, const struct visit *v)
{
    long long omitted = json_read_signed(v->event, "omitted");

    for (enum mark mark = MARK_REACHED; mark <= MARK_MISSED; mark++) {
        if (v->clients[mark] > TRACE_TREE_CLIENTS_MAX) {
            add_line(t, v->depth, MARK_NONE, NULL, "and %zu more that it %s",
                     v->clients[mark] - TRACE_TREE_CLIENTS_MAX,
                     mark == MARK_REACHED ? "reaches" : "does not reach");
        }
    }
    if (omitted > 0)
        add_line(t, v->depth, MARK_UNKNOWN, NULL, "and %lld more, too many for a trace", omitted);
}

static size_t count_ends(const struct tree *t)
{
    return t->counts[MARK_REACHED] + t->counts[MARK_MISSED] + t->counts[MARK_UNKNOWN];
}

/* Says why the message ends at this server. <import>: the last service import that it has passed, or NULL. */
static void add_end(struct tree *t, const struct visit *v, const json_t *import)
{
    char text[TEXT_SIZE] = "";

    if (has_failed(v->in)) {
        append_reason(t, text, v->in);
    } else if (import != NULL) {
        append(text, "nobody in account %.100s subscribes to %.200s", json_read_text(import, "acc"),
               json_read_text(import, "to"));
        advise(t, "The import works, but the service is not running, or subscribes to another "
                  "subject.");
    } else {
        append(text, "nobody %ssubscribes to %.200s", v->depth == 1 ? "" : "there ", v->subject);
        if (v->depth == 1)
            t->unmatched = v->subject;
    }
    add_line(t, v->depth, MARK_MISSED, NULL, "%s", text);
}

static void add_event(struct tree *t, const json_t *event, unsigned depth)
{
    struct visit v = {.event = event, .entries = json_object_get(event, "events"), .depth = depth};
    const json_t *import = NULL;
    size_t ends_before = count_ends(t);

    v.in = json_array_get(v.entries, 0);
    v.subject = json_read_text(v.in, "subj");
    for (size_t i = 1; i < json_array_size(v.entries); i++) {
        const json_t *entry = json_array_get(v.entries, i);

        if (is(entry, "type", "sm") && has(entry, "to")) {
            v.subject = import == NULL ? json_read_text(entry, "to") : v.subject;
            add_line(t, depth, MARK_NONE, entry, "a mapping changes the subject to %.200s",
                     json_read_text(entry, "to"));
        } else if (is(entry, "type", "si") || is(entry, "type", "se")) {
            import = is(entry, "type", "si") ? entry : import;
            add_import(t, &v, i);
        } else if (is(entry, "type", "eg")) {
            add_receiver(t, &v, entry);
        } else if (is(entry, "type", "js")) {
            add_stream(t, &v, entry);
        }
    }
    add_rest(t, &v);
    add_groups(t, &v);
    if (has_failed(v.in) || count_ends(t) == ends_before)
        add_end(t, &v, import);
    if (has(v.in, "unrouted")) {
        add_line(t, depth, MARK_NONE, NULL, "the option 'unrouted' %s a copy to %.200s",
                 t->trace->is_delivered ? "sends" : "would send", json_read_text(v.in, "unrouted"));
    }
}

/* --- printing --------------------------------------------------------------------------------- */

/* The time from <start> to <ts>; "?" if the clocks of two servers differ too much. */
static struct quantity time_between(const char *start, const char *ts)
{
    int64_t ns;

    if (!measure(start, ts, &ns))
        return (struct quantity){""};
    return ns >= 0 ? quantity_latency((uint64_t)ns) : (struct quantity){"?"};
}

static void find_last_lines(struct tree *t)
{
    bool has_later[DEPTH_MAX + 1] = {false};

    for (uint32_t i = t->line_count; i-- > 0;) {
        unsigned depth = t->lines[i].depth;

        t->lines[i].is_last = !has_later[depth];
        has_later[depth] = true;
        memset(has_later + depth + 1, 0, DEPTH_MAX - depth);
    }
}

static void print_lines(struct tree *t)
{
    static const char *const signs[MARK_COUNT] = {"", "✓ ", "✗ ", "? "};
    static const char *const colours[MARK_COUNT] = {"", GREEN, RED, YELLOW};
    bool is_open[DEPTH_MAX] = {false}; /* more lines follow at this depth */

    find_last_lines(t);
    for (uint32_t i = 0; i < t->line_count; i++) {
        const struct line *line = &t->lines[i];
        bool is_coloured = line->mark != MARK_NONE && output_is_coloured();
        struct buffer out;

        buffer_init(&out, SIZE_MAX);
        buffer_printf(&out, "%*s  ", TIME_WIDTH, time_between(t->lines[0].ts, line->ts).text);
        is_open[line->depth] = !line->is_last;
        for (unsigned depth = 1; depth < line->depth; depth++)
            buffer_put_str(&out, is_open[depth] ? "│  " : "   ");
        if (line->depth > 0)
            buffer_put_str(&out, line->is_last ? "└─ " : "├─ ");
        buffer_printf(&out, "%s%s%s", is_coloured ? colours[line->mark] : "", signs[line->mark],
                      is_coloured ? PLAIN : "");
        escape_put(&out, bytes_of_str(line->text));
        output_wrapped(buffer_bytes(&out), TIME_WIDTH + 4 + 3 * (size_t)line->depth);
        buffer_fini(&out);
    }
    if (t->is_cut)
        output_line(0, "The tree is too large; 'natter trace --json' has all of it.");
}

static void print_result(const struct tree *t)
{
    size_t reached = t->counts[MARK_REACHED];
    bool is_delivered = t->trace->is_delivered;
    bool may_go_on = t->counts[MARK_UNKNOWN] > 0;
    char text[TEXT_SIZE] = "";

    if (reached > 0) {
        append(text, "The message %s %zu subscriber%s%s.", is_delivered ? "reached" : "would reach",
               reached, REPORT_PLURAL(reached), may_go_on ? ", and perhaps more" : "");
    } else if (may_go_on) {
        append(text, "The message %s on, but the trace does not show who receives it.",
               is_delivered ? "went" : "would go");
    } else {
        append(text, "The message %s nobody.", is_delivered ? "reached" : "would reach");
    }
    if (t->is_refused)
        append(text, " The publisher %s an error.", is_delivered ? "got" : "would get");
    if (!is_delivered && (reached > 0 || may_go_on))
        append(text, " It was not delivered; --deliver does that.");
    output_line(0, "%s", "");
    output_line(0, "%s", text);
    for (void *at = json_object_iter(t->advice); at != NULL;
         at = json_object_iter_next(t->advice, at))
        output_line(2, "- %s", json_object_iter_key(at));
}

static void print_json(const struct tree *t)
{
    json_t *events = json_array();
    json_auto_t *document = NULL;

    json_array_append(events, json_object_get(t->trace->events, ""));
    for (void *at = json_object_iter(t->trace->events); at != NULL;
         at = json_object_iter_next(t->trace->events, at)) {
        if (*json_object_iter_key(at) != '\0')
            json_array_append(events, json_object_iter_value(at));
    }
    document = json_pack("{s:b, s:I, s:I, s:b, s:o}", "delivered", t->trace->is_delivered,
                         "reached", (json_int_t)t->counts[MARK_REACHED], "unknown",
                         (json_int_t)t->counts[MARK_UNKNOWN], "complete", t->silent_count == 0,
                         "events", events);
    output_json(document);
}

static void print_text(struct tree *t, const struct tracer *tracer, const json_t *in)
{
    print_lines(t);
    print_result(t);
    if (t->trace->waited_ns > DELAYED_NS) {
        output_line(2,
                    "- The server answered after %s. Unless it is far away or overloaded, a rate "
                    "limit delays the messages of this user or its account.",
                    quantity_duration((int64_t)(t->trace->waited_ns / CLOCK_NS_PER_MS)).text);
    }
    if (t->unmatched != NULL && output_flush())
        near_misses_print(tracer, t->trace, json_read_text(in, "acc"), t->unmatched);
}

static enum command_status choose_status(const struct tree *t, const json_t *in)
{
    if (t->is_refused)
        return COMMAND_FAILED;
    if (t->counts[MARK_REACHED] > 0 || t->counts[MARK_UNKNOWN] > t->silent_count)
        return COMMAND_DONE;
    if (t->silent_count > 0)
        return COMMAND_TIMED_OUT;
    return has_failed(in) ? COMMAND_FAILED : COMMAND_NO_RESPONDERS;
}

enum command_status trace_tree_run(struct tracer *tracer, const struct outgoing *out,
                                   bool is_delivered, bool is_json)
{
    struct trace trace;
    struct tree t = {.trace = &trace};
    enum command_status status = tracer_send(tracer, out, is_delivered, &trace);
    const json_t *first;
    const json_t *in;

    if (status != COMMAND_DONE)
        return status;
    first = json_object_get(trace.events, "");
    in = json_array_get(json_object_get(first, "events"), 0);
    t.is_refused = is(first, "verdict", "refused");
    t.unvisited = json_copy(trace.events);
    t.advice = json_object();
    add_line(&t, 0, MARK_NONE, in, "%.100s: %.200s in account %.100s",
             rows_text(first, "server.name"), out->subject, json_read_text(in, "acc"));
    add_event(&t, first, 1);
    if (is_json)
        print_json(&t);
    else
        print_text(&t, tracer, in);
    status = output_flush() ? choose_status(&t, in) : COMMAND_FAILED;
    for (uint32_t i = 0; i < t.line_count; i++)
        free(t.lines[i].text);
    free(t.lines);
    json_decref(t.unvisited);
    json_decref(t.advice);
    json_decref(trace.events);
    return status;
}
