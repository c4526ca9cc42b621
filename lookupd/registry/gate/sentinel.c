#include "lookupd/registry/gate/sentinel.h"

#include "lib/base/list.h"
#include "lib/redis/redis_commands.h"
#include "lib/redis/redis_names.h"
#include "lookupd/registry/gate/choice.h"
#include "lookupd/registry/gate/client_url.h"
#include "lookupd/registry/members/server_session.h"

#include <stdio.h>
#include <stdlib.h>

/* --- choosing a node -------------------------------------------------------------------------- */

static struct choice_request wish_of(const struct sentinel *s)
{
    struct choice_request wish = choice_request_for(s->group->registry, s->ip, 1);

    wish.redis = true;
    wish.key = s->answer.client;
    return wish;
}

/* Equal for nodes that may meet. */
static uint64_t cluster_of(const struct member *node)
{
    return node->has_generated_cluster ? 0 : bytes_digest(bytes_of_str(member_cluster(node)), 0);
}

/* Returns the best node, or NULL, and describes it in *answer. An answer without a name gets that of the cluster. */
static const struct member *choose_node(const struct sentinel *s, struct sentinel_answer *answer)
{
    const struct choice_request wish = wish_of(s);
    struct member *best[CHOICE_MAX];

    if (choice_make(s->group->registry, &wish, false, best) == 0)
        return NULL;
    answer->rank = choice_rank(&wish, best[0], best[0]->redis_address);
    answer->cluster = cluster_of(best[0]);
    answer->is_down = false;
    memcpy(answer->address, best[0]->redis_address, sizeof answer->address);
    if (answer->name[0] == '\0')
        memcpy(answer->name, best[0]->cluster, sizeof answer->name);
    return best[0];
}

/* --- events ----------------------------------------------------------------------------------- */

static void publish(struct sentinel *s, const char *channel, const char *text)
{
    for (size_t i = 0; i < s->subscription_count; i++) {
        const struct sentinel_subscription *sub = &s->subscriptions[i];
        struct bytes name = bytes_of(sub->name, sub->len);
        uint64_t steps = 0;

        if (sub->is_pattern ? !redis_pattern_matches(name, bytes_of_str(channel), &steps)
                            : !bytes_equal_str(name, channel))
            continue;
        resp_put_push(&s->out, s->is_resp3, sub->is_pattern ? 4 : 3);
        resp_put_str(&s->out, sub->is_pattern ? "pmessage" : "message");
        if (sub->is_pattern)
            resp_put_string(&s->out, name);
        resp_put_str(&s->out, channel);
        resp_put_str(&s->out, text);
    }
    s->is_closing |= s->out.has_failed;
}

static void publish_state(struct sentinel *s, const char *channel, const char *address)
{
    char text[sizeof "master " + sizeof s->answer.name + sizeof s->answer.address];

    snprintf(text, sizeof text, "master %s %s", s->answer.name, address);
    publish(s, channel, text);
}

static void wait_for_switch(const struct sentinel *s)
{
    if (s->switch_due_ns < s->group->due_ns)
        s->group->due_ns = s->switch_due_ns;
}

/* Sends a client whose node is down to another, if there is one. +sdown precedes each +switch-master, even if the
 * client has had it before: node-redis asks again only after the former. */
static void move_client(struct sentinel *s, bool is_news)
{
    const struct sentinel_answer old = s->answer;
    bool has_node = choose_node(s, &s->answer) != NULL;
    bool is_back = has_node && strcmp(old.address, s->answer.address) == 0;

    if (old.address[0] == '\0' || (!has_node && !is_news))
        return;
    publish_state(s, is_back ? "-sdown" : "+sdown", old.address);
    if (has_node && !is_back)
        memcpy(s->moved_from, old.address, sizeof s->moved_from);
    if (has_node && s->moved_from[0] != '\0') {
        s->switch_due_ns = s->group->registry->now_ns + SENTINEL_SWITCH_NS;
        wait_for_switch(s);
    }
}

static void publish_switch(struct sentinel *s)
{
    char text[sizeof s->answer.name + 2 * sizeof s->moved_from];

    snprintf(text, sizeof text, "%s %s %s", s->answer.name, s->moved_from, s->answer.address);
    s->moved_from[0] = '\0';
    publish(s, "+switch-master", text);
    s->group->wake(s->owner);
}

void sentinels_tick(struct sentinels *group)
{
    if (group == NULL || group->registry->now_ns < group->due_ns)
        return;
    group->due_ns = UINT64_MAX;
    for (struct sentinel *s = group->first; s != NULL; s = s->next) {
        /* If the new node has left as well, move_client() sets another time. */
        if (s->moved_from[0] == '\0' || s->answer.is_down || s->is_closing)
            continue;
        if (group->registry->now_ns < s->switch_due_ns)
            wait_for_switch(s);
        else
            publish_switch(s);
    }
}

uint64_t sentinels_next_due(const struct sentinels *group)
{
    return group == NULL ? UINT64_MAX : group->due_ns;
}

/* <node> had <address>, and takes no more clients there. */
static void tell_of_leaving(struct sentinel *s, const struct member *node, const char *address)
{
    const struct choice_request wish = wish_of(s);
    struct sentinel_answer *answer = &s->answer;

    if (strcmp(answer->address, address) != 0 &&
        (answer->cluster != cluster_of(node) || choice_rank(&wish, node, address) < answer->rank))
        return;
    snprintf(answer->address, sizeof answer->address, "%s", address);
    answer->is_down = true;
    move_client(s, true);
}

/* Writes "host port", or "" if Redis clients must not go to <node>. */
static void find_address(const struct registry *registry, const struct member *node,
                         char out[MEMBER_REDIS_ADDRESS_SIZE])
{
    const char *url;
    struct bytes host;
    uint16_t port;

    out[0] = '\0';
    if (node->session->member == NULL || !choice_is_open(registry, node) ||
        client_url_gather(&node->info.redis.urls, &url, 0, 1) == 0)
        return;
    host = client_url_split(url, &port);
    if (bytes_equal_str(host, "0.0.0.0") || bytes_equal_str(host, "::"))
        host = bytes_of_str(node->session->ip);
    snprintf(out, MEMBER_REDIS_ADDRESS_SIZE, "%.*s %u", (int)host.len, host.data, port);
}

static void on_member_changed(void *arg, struct member *node)
{
    struct sentinels *group = arg;
    char old[MEMBER_REDIS_ADDRESS_SIZE];

    memcpy(old, node->redis_address, sizeof old);
    find_address(group->registry, node, node->redis_address);
    if (strcmp(old, node->redis_address) == 0)
        return;
    if (old[0] != '\0') {
        memcpy(group->left, old, sizeof old);
        group->left_until_ns = group->registry->now_ns + SENTINEL_LEFT_NS;
    }
    for (struct sentinel *s = group->first; s != NULL; s = s->next) {
        if (s->subscription_count == 0 || s->is_closing)
            continue;
        if (s->answer.is_down)
            move_client(s, false);
        else if (old[0] != '\0')
            tell_of_leaving(s, node, old);
        group->wake(s->owner);
    }
}

/* Finds out where a client is that begins to subscribe. Its node may have left since it asked, so it hears of the last
 * one that left. It gets no +switch-master for that: ioredis would connect and subscribe again, in a loop. */
static void recall_answer(struct sentinel *s)
{
    const struct sentinels *group = s->group;
    const struct sentinel_answer *last = &group->answers[s->answer.client % SENTINEL_ANSWERS];
    bool has_asked = last->client == s->answer.client;

    s->answer = (struct sentinel_answer){.client = s->answer.client, .is_down = true};
    s->moved_from[0] = '\0';
    memcpy(s->answer.address, group->left, sizeof group->left);
    if (has_asked)
        memcpy(s->answer.name, last->name, sizeof last->name);
    choose_node(s, &s->answer);
    if (has_asked && last->address[0] != '\0' && last->rank < s->answer.rank)
        s->answer.rank = last->rank;
    if (group->registry->now_ns < group->left_until_ns)
        publish_state(s, "+sdown", group->left);
}

/* --- commands --------------------------------------------------------------------------------- */

/* Returns subscription_count if there is none. */
static size_t find_subscription(const struct sentinel *s, bool is_pattern, struct bytes name)
{
    size_t i = 0;

    while (i < s->subscription_count &&
           (s->subscriptions[i].is_pattern != is_pattern ||
            !bytes_equal(name, bytes_of(s->subscriptions[i].name, s->subscriptions[i].len))))
        i++;
    return i;
}

static void on_subscribe(struct sentinel *s, struct resp_command *command, const char *verb)
{
    bool is_first = s->subscription_count == 0;
    bool is_pattern = verb[0] == 'p';

    while (command->count > 0) {
        struct bytes name = resp_take(command);
        size_t at = find_subscription(s, is_pattern, name);

        if (at == SENTINEL_SUBSCRIPTIONS_MAX || name.len > SENTINEL_CHANNEL_MAX) {
            resp_put_error(&s->out, "ERR too many subscriptions, or a channel name is too long");
            s->is_closing = true;
            return;
        }
        s->subscriptions[at] =
            (struct sentinel_subscription){.is_pattern = is_pattern, .len = (uint8_t)name.len};
        memcpy(s->subscriptions[at].name, name.data, name.len);
        s->subscription_count += at == s->subscription_count;
        redis_put_confirmation(&s->out, s->is_resp3, verb, name, s->subscription_count);
    }
    if (is_first)
        recall_answer(s);
}

static void end_subscription(struct sentinel *s, const char *verb, struct bytes name)
{
    size_t at = find_subscription(s, verb[0] == 'p', name);
    bool is_found = at < s->subscription_count;

    redis_put_confirmation(&s->out, s->is_resp3, verb, name, s->subscription_count - is_found);
    if (is_found)
        s->subscriptions[at] = s->subscriptions[--s->subscription_count];
}

static void on_unsubscribe(struct sentinel *s, struct resp_command *command, const char *verb)
{
    size_t before = s->subscription_count;
    bool is_all = command->count == 0;

    while (command->count > 0)
        end_subscription(s, verb, resp_take(command));
    for (size_t i = before; is_all && i-- > 0;) {
        if (s->subscriptions[i].is_pattern == (verb[0] == 'p'))
            end_subscription(s, verb, bytes_of(s->subscriptions[i].name, s->subscriptions[i].len));
    }
    if (is_all && before == s->subscription_count)
        redis_put_confirmation(&s->out, s->is_resp3, verb, (struct bytes){0}, before);
}

/* Chooses a node for a client that asks for the master <name>, and keeps the answer. NULL: there is no node. */
static const struct member *send_on(struct sentinel *s, struct bytes name)
{
    struct sentinel_answer *last = &s->group->answers[s->answer.client % SENTINEL_ANSWERS];
    struct registry_counts *counts = &s->group->registry->counts;
    const struct member *node;

    *last = (struct sentinel_answer){.client = s->answer.client};
    snprintf(last->name, sizeof last->name, "%.*s", (int)name.len, name.data);
    node = choose_node(s, last);
    counts->gate_greeted++;
    *(node != NULL ? &counts->gate_sent_on : &counts->gate_empty) += 1;
    return node;
}

static void put_address(struct sentinel *s, const struct member *node, bool has_keys)
{
    struct bytes port = bytes_of_str(node->redis_address);
    struct bytes host = bytes_take_until(&port, ' ');

    if (has_keys)
        resp_put_str(&s->out, "ip");
    resp_put_string(&s->out, host);
    if (has_keys)
        resp_put_str(&s->out, "port");
    resp_put_string(&s->out, port);
}

static void on_get_address(struct sentinel *s, struct resp_command *command)
{
    const struct member *node = send_on(s, resp_take(command));

    if (node == NULL) {
        buffer_put_str(&s->out, s->is_resp3 ? "_\r\n" : "*-1\r\n");
        return;
    }
    resp_put_array(&s->out, 2);
    put_address(s, node, false);
}

/* SENTINEL MASTER name, and SENTINEL MASTERS. */
static void on_master(struct sentinel *s, struct resp_command *command)
{
    static const char *const fixed[] = {"flags", "master", "num-slaves", "0", "num-other-sentinels",
                                        "0",     "quorum", "1"};
    bool is_list = command->count == 0;
    struct bytes name = resp_take(command);
    const struct member *node = send_on(s, name);

    if (is_list)
        resp_put_array(&s->out, node != NULL);
    else if (node == NULL)
        resp_put_error(&s->out, "ERR No such master with that name");
    if (node == NULL)
        return;
    resp_put_map(&s->out, s->is_resp3, 8);
    resp_put_str(&s->out, "name");
    resp_put_string(&s->out, is_list ? bytes_of_str(member_cluster(node)) : name);
    put_address(s, node, true);
    resp_put_str(&s->out, "runid");
    resp_put_str(&s->out, node->info.server_id);
    for (size_t i = 0; i < sizeof fixed / sizeof fixed[0]; i++)
        resp_put_str(&s->out, fixed[i]);
}

static void on_role(struct sentinel *s)
{
    struct sentinel_answer answer = {0};
    bool has_node = choose_node(s, &answer) != NULL;

    resp_put_array(&s->out, 2);
    resp_put_str(&s->out, "sentinel");
    resp_put_array(&s->out, has_node);
    if (has_node)
        resp_put_str(&s->out, answer.name);
}

static void on_hello(struct sentinel *s, struct resp_command *command)
{
    struct redis_hello hello;

    if (!redis_read_hello(command, s->is_resp3, &hello, &s->out))
        return;
    s->is_resp3 = hello.is_resp3;
    redis_put_hello(&s->out, s->is_resp3, s->id, true);
}

/* A client with RESP2 and subscriptions may send only those up to QUIT. */
enum action {
    SUBSCRIBE,
    UNSUBSCRIBE,
    PING,
    QUIT,
    ACCEPT,
    HELLO,
    ID,
    ROLE,
    ADDRESS,
    MASTER,
    NOBODY
};

static const struct verb {
    const char *name; /* "command", or "command|subcommand" */
    enum action action;
    uint32_t arguments_min;
    uint32_t arguments_max;
} verbs[] = {
    {"subscribe", SUBSCRIBE, 1, UINT32_MAX},
    {"psubscribe", SUBSCRIBE, 1, UINT32_MAX},
    {"unsubscribe", UNSUBSCRIBE, 0, UINT32_MAX},
    {"punsubscribe", UNSUBSCRIBE, 0, UINT32_MAX},
    {"ping", PING, 0, 1},
    {"quit", QUIT, 0, UINT32_MAX},
    {"auth", ACCEPT, 1, 2},
    {"hello", HELLO, 0, UINT32_MAX},
    {"role", ROLE, 0, 0},
    {"client|setname", ACCEPT, 1, 1},
    {"client|setinfo", ACCEPT, 2, 2},
    {"client|id", ID, 0, 0},
    {"sentinel|get-master-addr-by-name", ADDRESS, 1, 1},
    {"sentinel|master", MASTER, 1, 1},
    {"sentinel|masters", MASTER, 0, 0},
    {"sentinel|sentinels", NOBODY, 1, 1},
    {"sentinel|replicas", NOBODY, 1, 1},
    {"sentinel|slaves", NOBODY, 1, 1},
};

/* Takes the subcommand, if the command has one. Returns NULL after an error. */
static const struct verb *find_verb(struct sentinel *s, struct resp_command *command)
{
    const char *parent = bytes_equal_nocase(command->name, "sentinel") ? "sentinel"
                         : bytes_equal_nocase(command->name, "client") ? "client"
                                                                       : NULL;
    struct bytes word = command->name;

    if (parent != NULL && command->count == 0) {
        redis_put_wrong_count(&s->out, parent);
        return NULL;
    }
    if (parent != NULL)
        word = resp_take(command);
    for (size_t i = 0; i < sizeof verbs / sizeof verbs[0]; i++) {
        const char *bar = strchr(verbs[i].name, '|');

        if (parent == NULL
                ? bar == NULL && bytes_equal_nocase(word, verbs[i].name)
                : bar != NULL && verbs[i].name[0] == parent[0] && bytes_equal_nocase(word, bar + 1))
            return &verbs[i];
    }
    if (parent != NULL)
        redis_put_unknown_subcommand(&s->out, parent, word);
    else
        resp_put_error(&s->out, "ERR unknown command '%.*s', this port is only a Sentinel",
                       RESP_WORD(word));
    return NULL;
}

static void run_command(struct sentinel *s, struct resp_command *command)
{
    bool is_subscribed = !s->is_resp3 && s->subscription_count > 0;
    const struct verb *verb = find_verb(s, command);

    if (verb == NULL)
        return;
    if (command->count < verb->arguments_min || command->count > verb->arguments_max)
        redis_put_wrong_count(&s->out, verb->name);
    else if (is_subscribed && verb->action > QUIT)
        redis_put_only_subscribing(&s->out, verb->name);
    else if (verb->action == SUBSCRIBE)
        on_subscribe(s, command, verb->name);
    else if (verb->action == UNSUBSCRIBE)
        on_unsubscribe(s, command, verb->name);
    else if (verb->action == PING)
        redis_put_pong(&s->out, command, is_subscribed);
    else if (verb->action == HELLO)
        on_hello(s, command);
    else if (verb->action == ID)
        resp_put_integer(&s->out, s->id);
    else if (verb->action == ROLE)
        on_role(s);
    else if (verb->action == ADDRESS)
        on_get_address(s, command);
    else if (verb->action == MASTER)
        on_master(s, command);
    else if (verb->action == NOBODY)
        resp_put_array(&s->out, 0);
    else
        resp_put_status(&s->out, "OK");
    s->is_closing |= verb->action == QUIT;
}

size_t sentinel_input(struct sentinel *s, struct bytes in)
{
    static const struct resp_limits limits = {.inline_bytes_max = SENTINEL_COMMAND_MAX,
                                              .string_bytes_max = SENTINEL_COMMAND_MAX,
                                              .command_bytes_max = SENTINEL_COMMAND_MAX};
    size_t given = in.len;
    struct resp_command command;
    enum resp_result result;

    while (!s->is_closing &&
           (result = resp_next(&s->parser, &limits, &in, &command)) != RESP_MORE) {
        if (result == RESP_COMMAND) {
            s->has_spoken = true;
            run_command(s, &command);
        } else if (result != RESP_HTTP) {
            resp_put_error(&s->out, "%s",
                           result == RESP_BROKEN ? command.error : "ERR command is too large");
        }
        s->group->registry->counts.gate_refused += result != RESP_COMMAND;
        s->is_closing |= result != RESP_COMMAND || s->out.has_failed;
    }
    return s->is_closing ? given : given - in.len;
}

/* --- creating and freeing --------------------------------------------------------------------- */

struct sentinel *sentinel_new(struct sentinels *group, const char *ip, void *owner)
{
    struct sentinel *s = calloc(1, sizeof *s);

    if (s == NULL)
        return NULL;
    s->group = group;
    s->owner = owner;
    s->id = ++group->last_id;
    s->answer.client = bytes_digest(bytes_of_str(ip), 0);
    snprintf(s->ip, sizeof s->ip, "%s", ip);
    buffer_init(&s->out, SENTINEL_OUT_MAX);
    LIST_ADD(&group->first, s);
    return s;
}

void sentinel_free(struct sentinel *s)
{
    LIST_REMOVE(s);
    buffer_fini(&s->out);
    free(s);
}

struct sentinels *sentinels_new(struct registry *registry, void (*wake)(void *owner))
{
    struct sentinels *group = calloc(1, sizeof *group);

    if (group == NULL)
        return NULL;
    group->registry = registry;
    group->wake = wake;
    group->due_ns = UINT64_MAX;
    registry->member_listener = on_member_changed;
    registry->member_listener_arg = group;
    return group;
}

void sentinels_free(struct sentinels *group)
{
    if (group != NULL)
        group->registry->member_listener = NULL;
    free(group);
}
