/* talk: runs scripted conversations with a real node.
 *
 *     talk [--split N] FILE.talk ...
 *
 * Each script runs twice with a new node: first with whole lines, then with everything written in pieces of N bytes
 * (default: 1). Exit status 0: the node answered as written. */
#include "tests/integration/protocol/talk_script.h"
#include "tests/support/c/node.h"
#include "tests/support/c/wire.h"

#include <assert.h>
#include <getopt.h>
#include <jansson.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    CUT_OFF_RECEIVE_BYTES = 65536, /* small, so that slow consumers fill it quickly */
    EXIT_DEADLINE_MS = 45000,
};

struct client {
    struct wire wire;
    bool connected;
    bool has_info; /* its INFO has been taken */
    bool ended;    /* closed by either side, as the script expects */
};

struct play {
    const struct script *script;
    const char *path;
    size_t split;
    struct node *node;
    struct client clients[CLIENTS_MAX];
    int64_t step_began_ms;
    int marks;  /* number of the last "hears nothing more from" message */
    bool exits; /* the script expects the node's exit */
};

static bool report_failure(const struct play *play, const struct step *step, const char *what)
{
    fprintf(stderr, "%s:%d: (%s) %s\n", play->path, step->line,
            play->split == 0 ? "sent whole" : "sent in pieces", what);
    return false;
}

static bool report_unexpected(const struct play *play, const struct step *step,
                              const struct client *client, enum wire_state state)
{
    report_failure(play, step,
                   state == WIRE_CLOSED ? "the node closed the connection"
                   : state == WIRE_LATE ? "it did not arrive in time"
                                        : "something else arrived");
    fprintf(stderr, "    received: ");
    wire_print(client->wire.data, client->wire.len);
    fprintf(stderr, "\n");
    return false;
}

/* Reads more, until the deadline of the current step. */
static enum wire_state read_more(const struct play *play, struct client *client)
{
    return wire_more(&client->wire, play->step_began_ms + NODE_DEADLINE_MS);
}

static bool connect_client(struct play *play, const struct step *step, struct client *client)
{
    if (client->connected)
        return true;
    if (!wire_open(&client->wire, node_port(play->node), CUT_OFF_RECEIVE_BYTES))
        return report_failure(play, step, "the connection was refused");
    client->wire.split = play->split;
    client->connected = true;
    return true;
}

/* Length of the first received line, including its end; 0: incomplete. */
static size_t line_length(const struct wire *wire)
{
    const char *end = wire->len == 0 ? NULL : memchr(wire->data, '\n', wire->len);

    return end == NULL ? 0 : (size_t)(end + 1 - wire->data);
}

/* Takes one INFO line. The caller releases its JSON. */
static bool take_info(struct play *play, const struct step *step, struct client *client,
                      json_t **info)
{
    static const char tail[] = "} \r\n"; /* nats-server puts a space there, so natter does too */
    struct wire *wire = &client->wire;
    size_t len;

    while ((len = line_length(wire)) == 0) {
        enum wire_state state = read_more(play, client);
        if (state != WIRE_OPEN)
            return report_unexpected(play, step, client, state);
    }
    if (len < 10 || memcmp(wire->data, "INFO {", 6) != 0 ||
        memcmp(wire->data + len - strlen(tail), tail, strlen(tail)) != 0)
        return report_unexpected(play, step, client, WIRE_OPEN);
    *info = json_loadb(wire->data + 5, len - 5 - 3, JSON_REJECT_DUPLICATES, NULL);
    if (*info == NULL)
        return report_failure(play, step, "the INFO is not JSON");
    wire_take(wire, len);
    client->has_info = true;
    return true;
}

static bool is_of_type(const char *type, const json_t *value)
{
    if (strcmp(type, "<absent>") == 0)
        return value == NULL;
    if (strcmp(type, "<string>") == 0)
        return json_is_string(value) && json_string_length(value) > 0;
    if (strcmp(type, "<integer>") == 0)
        return json_is_integer(value);
    return false;
}

/* Whether an INFO field has the expected value, or the type given as "<...>". */
static bool field_agrees(const struct play *play, json_t *wanted, const json_t *value)
{
    const char *text = json_string_value(wanted);

    if (text != NULL && strcmp(text, "<port>") == 0)
        return json_is_integer(value) && json_integer_value(value) == node_port(play->node);
    if (text != NULL && text[0] == '<')
        return is_of_type(text, value);
    return value != NULL && json_equal(wanted, value);
}

/* Returns the name of a field that is not as expected, or NULL. */
static const char *find_difference(const struct play *play, json_t *wanted, const json_t *info)
{
    json_t *field;
    const char *name;

    json_object_foreach(wanted, name, field)
    {
        if (!field_agrees(play, field, json_object_get(info, name)))
            return name;
    }
    return NULL;
}

static bool receive_info(struct play *play, const struct step *step, struct client *client)
{
    json_t *wanted = json_loads(step->text, 0, NULL);
    const char *different = NULL;
    json_t *info = NULL;
    bool good = wanted != NULL || report_failure(play, step, "the expected INFO is not JSON");

    do { /* the INFO after the first PONG may be omitted */
        json_decref(info);
        info = NULL;
        good = good && take_info(play, step, client, &info);
        different = good ? find_difference(play, wanted, info) : NULL;
    } while (different != NULL && json_object_get(info, "connect_info") != NULL);
    if (different != NULL) {
        char *text = json_dumps(json_object_get(info, different), JSON_ENCODE_ANY);
        good = report_failure(play, step, "a field of the INFO differs");
        fprintf(stderr, "    %s: %s\n", different, text == NULL ? "absent" : text);
        free(text);
    }
    json_decref(info);
    json_decref(wanted);
    return good;
}

/* Takes the first INFO, unless the script has done so. */
static bool take_first_info(struct play *play, const struct step *step, struct client *client)
{
    json_t *info = NULL;

    if (client->has_info)
        return true;
    if (!connect_client(play, step, client) || !take_info(play, step, client, &info))
        return false;
    json_decref(info);
    return true;
}

static bool receive(struct play *play, const struct step *step, const struct pattern *pattern,
                    struct client *client)
{
    if (!take_first_info(play, step, client))
        return false;
    for (;;) {
        size_t used;
        enum match found = pattern_match(pattern, client->wire.data, client->wire.len, &used);
        if (found == MATCHES) {
            wire_take(&client->wire, used);
            return true;
        }
        if (found == DIFFERS && !wire_skip(&client->wire))
            return report_unexpected(play, step, client, WIRE_OPEN);
        enum wire_state state = found == DIFFERS ? WIRE_OPEN : read_more(play, client);
        if (state != WIRE_OPEN)
            return report_unexpected(play, step, client, state);
    }
}

static bool receive_text(struct play *play, const struct step *step, const char *text,
                         struct client *client)
{
    struct pattern pattern;
    const char *wrong = pattern_init(&pattern, text);

    assert(wrong == NULL);
    (void)wrong;
    bool good = receive(play, step, &pattern, client);
    pattern_fini(&pattern);
    return good;
}

/* A|B< ...: either client must receive exactly this, and the other nothing. */
static bool receive_either(struct play *play, const struct step *step)
{
    struct client *either[2] = {&play->clients[step->client], &play->clients[step->other]};

    if (!take_first_info(play, step, either[0]) || !take_first_info(play, step, either[1]))
        return false;
    while (now_ms() < play->step_began_ms + NODE_DEADLINE_MS) {
        for (int i = 0; i < 2; i++) {
            wire_more(&either[i]->wire, now_ms() + 1);
            while (wire_skip(&either[i]->wire))
                continue;
            if (either[i]->wire.len > 0)
                return receive(play, step, &step->pattern, either[i]);
        }
    }
    return report_failure(play, step, "neither client received it");
}

/* A<~ ...: consecutive lines like this, <count> of them, in any order. */
static bool receive_mixed(struct play *play, const struct step *steps, size_t count)
{
    struct client *client = &play->clients[steps[0].client];
    bool *done = calloc(count, sizeof *done);
    bool good = done != NULL && take_first_info(play, &steps[0], client);

    for (size_t left = count; good && left > 0;) {
        bool needs_more = false;
        size_t before = left;
        for (size_t i = 0; i < count && left == before; i++) {
            size_t used;
            enum match found = done[i] ? DIFFERS
                                       : pattern_match(&steps[i].pattern, client->wire.data,
                                                       client->wire.len, &used);
            needs_more = needs_more || found == NEEDS_MORE;
            if (found != MATCHES)
                continue;
            wire_take(&client->wire, used);
            done[i] = true;
            left--;
        }
        if (left < before || (!needs_more && wire_skip(&client->wire)))
            continue;
        enum wire_state state = needs_more ? read_more(play, client) : WIRE_OPEN;
        if (!needs_more || state != WIRE_OPEN)
            good = report_unexpected(play, &steps[0], client, state);
    }
    free(done);
    return good;
}

static bool expect_nothing_more(struct play *play, const struct step *step, struct client *client)
{
    if (!take_first_info(play, step, client))
        return false;
    wire_send_text(&client->wire, "PING\r\n");
    return receive_text(play, step, "PONG", client);
}

/* Messages of one publisher arrive in order. So if a message sent now arrives next, nothing else was pending. */
static bool expect_nothing_from(struct play *play, const struct step *step)
{
    struct client *subscriber = &play->clients[step->client];
    struct client *publisher = &play->clients[step->other];
    char text[128];
    int mark = 1000000 + ++play->marks;

    snprintf(text, sizeof text, "SUB talk.end.%d %d\r\n", mark, mark);
    wire_send_text(&subscriber->wire, text);
    wire_send_text(&subscriber->wire, "PING\r\n");
    if (!receive_text(play, step, "PONG", subscriber) || !take_first_info(play, step, publisher))
        return false;
    snprintf(text, sizeof text, "PUB talk.end.%d 0\r\n\r\n", mark);
    wire_send_text(&publisher->wire, text);
    snprintf(text, sizeof text, "MSG talk.end.%d %d 0\\r\\n", mark, mark);
    if (!receive_text(play, step, text, subscriber))
        return false;
    snprintf(text, sizeof text, "UNSUB %d\r\n", mark);
    wire_send_text(&subscriber->wire, text);
    return true;
}

static bool send_step(struct play *play, const struct step *step, struct client *client)
{
    if (!connect_client(play, step, client))
        return false;
    struct text bytes = pattern_bytes(&step->pattern);
    for (long i = 0; i < step->times; i++)
        wire_send(&client->wire, bytes.data, bytes.len);
    free(bytes.data);
    return true;
}

static bool expect_closed(struct play *play, const struct step *step, struct client *client)
{
    enum wire_state state;

    if (!take_first_info(play, step, client))
        return false;
    do { /* a PING may also arrive during the wait */
        state = client->wire.len > 0 ? WIRE_OPEN : read_more(play, client);
    } while (state == WIRE_OPEN && wire_skip(&client->wire));
    if (state != WIRE_CLOSED)
        return report_unexpected(play, step, client, state);
    client->ended = true;
    return true;
}

static bool expect_cut_off(struct play *play, const struct step *step, struct client *client)
{
    client->ended = true;
    return wire_expect_cut_off(&client->wire) ||
           report_failure(play, step, "the node did not close the connection silently");
}

static bool expect_refused(struct play *play, const struct step *step)
{
    struct wire wire;

    if (!node_stops_listening(play->node) || wire_open(&wire, node_port(play->node), 0))
        return report_failure(play, step, "the node still listens");
    return true;
}

static bool expect_duration(struct play *play, const struct step *step, int64_t ms)
{
    if (ms >= step->low && is_in_time(ms, step->high))
        return true;
    report_failure(play, step, "the duration is wrong");
    fprintf(stderr, "    it was %lld ms\n", (long long)ms);
    return false;
}

static bool reload(struct play *play, const struct step *step)
{
    const char *done = node_is_reference() ? "Reloaded server configuration" : "reload.done";
    int count = node_log_count(play->node, done) + 1;

    node_configure(play->node, step->text);
    node_signal(play->node, SIGHUP);
    return node_await_log_count(play->node, done, count) >= count ||
           report_failure(play, step, "the node did not reload");
}

static bool run_node_step(struct play *play, const struct step *step)
{
    if (step->kind == STEP_NODE_SIGNAL) {
        node_signal(play->node, (int)step->low);
        return true;
    }
    if (step->kind == STEP_NODE_RELOADS)
        return reload(play, step);
    play->exits = true;
    int status = node_wait(play->node, EXIT_DEADLINE_MS);
    if (status == step->low)
        return true;
    report_failure(play, step, "the node's exit status is wrong");
    fprintf(stderr, "    its exit status: %d\n", status);
    return false;
}

static bool run_step(struct play *play, const struct step *step)
{
    struct client *client = &play->clients[step->client];

    switch (step->kind) {
    case STEP_CONNECTS:
        return take_first_info(play, step, client);
    case STEP_SENDS:
        return send_step(play, step, client);
    case STEP_RECEIVES:
        return step->other >= 0 ? receive_either(play, step)
                                : receive(play, step, &step->pattern, client);
    case STEP_RECEIVES_INFO:
        return connect_client(play, step, client) && receive_info(play, step, client);
    case STEP_NOTHING_MORE:
        return expect_nothing_more(play, step, client);
    case STEP_NOTHING_FROM:
        return expect_nothing_from(play, step);
    case STEP_CLOSED:
        return expect_closed(play, step, client);
    case STEP_CUT_OFF:
        return expect_cut_off(play, step, client);
    case STEP_AGE:
        return expect_duration(play, step, client->wire.received_ms - client->wire.opened_ms);
    case STEP_STANDS_STILL: /* the script tests the passing of time */
        sleep_ms((int)step->low);
        return true;
    case STEP_LEAVES:
        wire_close(&client->wire);
        client->ended = true;
        return true;
    case STEP_REFUSED:
        return expect_refused(play, step);
    default:
        return run_node_step(play, step);
    }
}

static bool is_for_this_node(const struct step *step)
{
    return step->only == ANY_NODE || (step->only == REFERENCE_ONLY) == node_is_reference();
}

static size_t count_mixed_steps(const struct step *steps, size_t left)
{
    size_t count = 1;

    while (count < left && steps[count].kind == STEP_RECEIVES_MIXED &&
           steps[count].client == steps[0].client)
        count++;
    return count;
}

/* At the end of a script, no connected client may have unexpected input. */
static bool expect_no_more_input(struct play *play)
{
    struct step end = {.line = (int)play->script->steps[play->script->step_count - 1].line + 1};

    for (int i = 0; i < CLIENTS_MAX && !play->exits; i++) {
        struct client *client = &play->clients[i];
        play->step_began_ms = now_ms();
        if (client->connected && !client->ended && !expect_nothing_more(play, &end, client))
            return false;
    }
    return true;
}

static bool run_steps(struct play *play)
{
    const struct script *script = play->script;
    bool good = true;

    for (size_t i = 0; good && i < script->step_count;) {
        const struct step *step = &script->steps[i];
        size_t count = 1;
        play->step_began_ms = now_ms();
        if (step->kind == STEP_RECEIVES_MIXED) {
            count = count_mixed_steps(step, script->step_count - i);
            good = receive_mixed(play, step, count);
        } else if (is_for_this_node(step)) {
            good = run_step(play, step);
        }
        i += count;
    }
    return good && expect_no_more_input(play);
}

static bool run_script(const struct script *script, const char *path, size_t split)
{
    struct play play = {.script = script, .path = path, .split = split};

    play.node = node_start(script->config);
    bool good = run_steps(&play);
    if (!good)
        node_print_log(play.node);
    for (int i = 0; i < CLIENTS_MAX; i++) {
        if (play.clients[i].connected)
            wire_close(&play.clients[i].wire);
    }
    return node_stop(play.node) && good;
}

int main(int argc, char *argv[])
{
    static const struct option options[] = {{"split", required_argument, NULL, 's'}, {0}};
    size_t split = 1;
    int failures = 0;
    int option;

    while ((option = getopt_long(argc, argv, "", options, NULL)) != -1) {
        if (option != 's' || (split = strtoul(optarg, NULL, 10)) == 0) {
            fprintf(stderr, "usage: %s [--split N] FILE.talk ...\n", argv[0]);
            return EXIT_FAILURE;
        }
    }
    for (int i = optind; i < argc; i++) {
        struct script script;
        bool good = script_read(&script, argv[i]);
        good = good && run_script(&script, argv[i], 0);
        good = good && run_script(&script, argv[i], split);
        failures += good ? 0 : 1;
        printf("%s %s\n", good ? "passed" : "FAILED", argv[i]);
        script_fini(&script);
    }
    return failures == 0 && optind < argc ? EXIT_SUCCESS : EXIT_FAILURE;
}
