#include "node/monitor/system_account/system_requests.h"

#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/base/text.h"
#include "lib/json/read.h"
#include "lib/nats/parser.h"
#include "lib/nats/server_request.h"
#include "lib/nats/subject.h"
#include "node/broker/cluster/membership.h"
#include "node/broker/leafnode/leaf_handover.h"
#include "node/broker/shard/broker.h"
#include "node/monitor/system_account/system_account.h"
#include "node/monitor/system_account/system_commands.h"
#include "node/monitor/system_account/system_endpoints.h"

#include <stddef.h>
#include <stdlib.h>

/* An answer without a document takes about this long. */
#define ANSWER_NS (20 * CLOCK_NS_PER_US)

/* Some answers walk through all accounts or clients. This is the estimated time for each of these. */
#define ANSWER_NS_PER_VISIT 150

/* A leaky bucket limits answers to a tenth of the time. Each answer advances <paid_until_ns> by ten times its
 * duration, and requests wait while that is more than ANSWER_CREDIT_NS ahead. So the first 10 ms of work run without
 * a pause, and a single request does not wait. */
#define ANSWER_PAUSES 10
#define ANSWER_CREDIT_NS (100 * CLOCK_NS_PER_MS)

/* The time for answers in one turn of the home shard. */
#define ANSWER_NS_PER_TURN CLOCK_NS_PER_MS

/* The requests of one account may fill a tenth of the ACCOUNT_QUEUE. */
#define ACCOUNT_SHARE 10

struct request_kind {
    const char *name;
    unsigned ways;
    /* Returns the answer on the heap; NULL: there is none. */
    char *(*answer)(struct system_account *system, struct waiting_request *request);
    bool needs_no_reply;
    bool is_command;
};

struct waiting_request {
    struct waiting_request *older;
    struct waiting_request *newer;
    struct request_queue *queue;
    struct system_account *system;
    struct request_share *share;
    struct system_answer *answer; /* NULL: it has not begun */
    struct request_kind kind;
    uint64_t since_ns;
    uint64_t took_ns; /* to begin its answer, besides ANSWER_NS */
    uint64_t reload;  /* the number of the reload that it waits for; or 0 */
    unsigned way;
    struct bytes account; /* TO_ACCOUNT */
    struct bytes reply;
    struct bytes payload;
    char text[]; /* the bytes of <account>, <reply> and <payload> */
};

/* --- answers ----------------------------------------------------------------------------------- */

static char *answer_statsz(struct system_account *system, struct waiting_request *request)
{
    request->took_ns =
        atomic_load(&system->home->broker->accounts.sizes[ACCOUNTS_LOCAL]) * ANSWER_NS_PER_VISIT;
    if (request->reply.len > 0)
        return system_account_write_statsz(system);
    system_account_say_statsz(system);
    return NULL;
}

static char *answer_idz(struct system_account *system, struct waiting_request *request)
{
    const struct broker *broker = system->home->broker;
    struct event_source source = {
        .name = broker->server_name, .host = system->home->options->host, .id = broker->server_id};

    (void)request;
    return server_event_write_id(&source);
}

/* Silent, like nats-server, if the account has no connections here. */
static char *answer_conns(struct system_account *system, struct waiting_request *request)
{
    const struct broker *broker = system->home->broker;
    struct account *account = accounts_find(&broker->accounts, request->account);

    if (account == NULL ||
        atomic_load(&account->connections) + atomic_load(&account->leafnodes) == 0)
        return NULL;
    request->took_ns =
        (atomic_load(&broker->accounts.sizes[ACCOUNTS_LOCAL]) + atomic_load(&broker->connections)) *
        ANSWER_NS_PER_VISIT;
    return account_connections_write(system, account);
}

static char *answer_drain(struct system_account *system, struct waiting_request *request)
{
    bool is_drained = strcmp(request->kind.name, "DRAIN") == 0;
    struct broker *broker = system->home->broker;
    char cluster[CLUSTER_NAME_MAX + 1];
    struct event_source source = broker_event_source(system->home, cluster);

    if (broker->cluster == NULL)
        return server_event_write_refusal(&source, "the node has no cluster");
    if (membership_set_drained(broker->cluster, is_drained))
        log_event(LOG_INFO, is_drained ? "node.drained" : "node.undrained", "lame_duck=%s",
                  atomic_load(&broker->is_lame_duck) ? "yes" : "no");
    if (is_drained)
        leaf_handover_begin(broker->leafnodes);
    else if (system->callbacks.keep_clients != NULL)
        system->callbacks.keep_clients(system->callbacks.node);
    return server_event_write_flag(&source, "drained", is_drained);
}

/* A lookup daemon says that other nodes can take the clients. Another daemon may just have undrained the node. */
static char *answer_move(struct system_account *system, struct waiting_request *request)
{
    (void)request;
    if (atomic_load(&system->home->broker->is_drained) && system->callbacks.move_clients != NULL)
        system->callbacks.move_clients(system->callbacks.node);
    return NULL;
}

/* Lookup daemons keep nothing across a restart, so the nodes remember that an operator has dismissed a lost one. */
static char *answer_dismiss(struct system_account *system, struct waiting_request *request)
{
    struct cluster *cluster = system->home->broker->cluster;
    json_auto_t *options = json_read(request->payload);
    const char *name = json_read_text(options, "node");

    for (size_t i = 0; cluster != nullptr && i < CLUSTER_OUTAGES_MAX; i++) {
        struct outage *outage = &cluster->outages[i];

        outage->is_dismissed |= outage->name != nullptr && strcmp(outage->name, name) == 0;
    }
    return nullptr;
}

static char *write_answer(struct system_account *system, const struct system_answer *answer)
{
    char cluster[CLUSTER_NAME_MAX + 1];
    struct event_source source = broker_event_source(system->home, cluster);

    if (answer->error == 400)
        return server_event_write_error(&source, 400, answer->text);
    if (answer->error != 0)
        return server_event_write_refusal(&source, answer->text);
    return server_event_write_data(&source, buffer_bytes(&answer->data));
}

static char *answer_rebalance(struct system_account *system, struct waiting_request *request)
{
    char memory[256];
    struct system_answer answer = {.data = buffer_over(memory, sizeof memory)};

    if (system->callbacks.rebalance == nullptr)
        return nullptr;
    system->callbacks.rebalance(system->callbacks.node, request->payload, &answer.data);
    return write_answer(system, &answer);
}

/* Returns the text of a complete answer. NULL: send none. */
static char *end_answer(struct waiting_request *request)
{
    struct system_answer *answer = request->answer;
    char *text = answer->is_silent ? NULL : write_answer(request->system, answer);

    buffer_fini(&answer->data);
    free(answer);
    request->answer = NULL;
    return text;
}

static void take_complete_response(struct system_answer *answer)
{
    if (answer->unfinished == NULL || !request_is_complete(answer->unfinished))
        return;
    system_endpoints_end(answer->unfinished, answer);
    answer->unfinished = NULL;
}

static char *answer_question(struct system_account *system, struct waiting_request *request)
{
    struct system_question question = {
        .name = request->kind.name, .account = request->account, .options = request->payload};
    struct system_answer *answer =
        system->callbacks.monitor == NULL ? NULL : calloc(1, sizeof *answer);

    if (answer == NULL)
        return NULL;
    request->answer = answer;
    buffer_init(&answer->data, SYSTEM_ANSWER_BYTES_MAX);
    if (request->kind.is_command)
        system_commands_run(system, &question, answer);
    else
        answer->unfinished = system_endpoints_begin(system->callbacks.monitor, &question, answer);
    take_complete_response(answer);
    request->took_ns = answer->took_ns;
    return answer->unfinished == NULL ? end_answer(request) : NULL;
}

/* The answer follows in system_requests_reloaded(). Other requests are answered meanwhile. */
static char *answer_reload(struct system_account *system, struct waiting_request *request)
{
    if (system->callbacks.reload != NULL)
        request->reload = system->callbacks.reload(system->callbacks.node);
    if (request->reload != 0)
        return NULL;
    return write_answer(
        system, &(struct system_answer){
                    .error = 500,
                    .text = "can only reload config when a file is provided using -c or --config"});
}

/* The requests besides endpoints. They are those of nats-server, except DRAIN and the following ones. */
static const struct request_kind kinds[] = {
    {"", TO_ALL, answer_statsz, true, false},
    {"STATSZ", TO_ALL | TO_THIS, answer_statsz, true, false},
    {"IDZ", TO_ALL | TO_THIS, answer_idz, false, false},
    {"CONNS", TO_ACCOUNT, answer_conns, false, false},
    {"RELOAD", TO_THIS, answer_reload, true, true},
    {"KICK", TO_THIS | TO_ACCOUNT, answer_question, true, true},
    {"LDM", TO_THIS, answer_question, true, true},
    {"DRAIN", TO_THIS, answer_drain, true, true},
    {"UNDRAIN", TO_THIS, answer_drain, true, true},
    {"MOVE", TO_THIS, answer_move, true, true},
    {"REBALANCE", TO_THIS, answer_rebalance, true, true},
    {"DISMISS", TO_THIS, answer_dismiss, true, true},
};

/* --- answering --------------------------------------------------------------------------------- */

/* Requests with a server's id have no filter, and neither has IDZ. */
static enum server_request_fit check_request(const struct system_account *system,
                                             const struct waiting_request *request)
{
    const struct broker *broker = system->home->broker;
    struct event_source source = {.name = broker->server_name,
                                  .host = system->home->options->host,
                                  .tags = system->home->options->server_tags,
                                  .cluster = text_or_empty(broker->cluster_name)};
    enum server_request_fit fit;

    if (request->kind.answer == answer_idz)
        return SERVER_REQUEST_FITS;
    fit = server_request_check(request->payload, &source);
    return request->way == TO_THIS && fit == SERVER_REQUEST_FOR_OTHERS ? SERVER_REQUEST_FITS : fit;
}

static void remove_request(struct waiting_request *request)
{
    struct request_queue *queue = request->queue;
    size_t len = request->account.len + request->reply.len + request->payload.len;

    QUEUE_REMOVE(queue, request);
    queue->count--;
    queue->bytes -= len;
    request->share->count--;
    request->share->bytes -= len;
    free(request);
}

/* Sends <text> if the request has a reply subject. Frees both the text and the request. */
static void send_answer(struct waiting_request *request, char *text)
{
    if (request->reply.len > 0)
        system_event_publish(request->system->home, request->reply, text);
    else
        free(text);
    remove_request(request);
}

/* Answers a request, or begins to. Returns how long it took. */
static uint64_t begin_answer(struct system_account *system, struct waiting_request *request)
{
    enum server_request_fit fit = check_request(system, request);
    char *text = fit == SERVER_REQUEST_FITS ? request->kind.answer(system, request) : NULL;
    uint64_t took_ns = request->took_ns;

    if (fit == SERVER_REQUEST_INVALID)
        text = write_answer(system, &(struct system_answer){
                                        .error = 400, .text = "the request is not a JSON object"});
    if (request->answer != NULL)
        request->queue->unfinished++;
    else if (request->reload == 0)
        send_answer(request, text);
    return took_ns + ANSWER_NS;
}

/* Returns the oldest request about the account whose last turn was the longest ago. */
static struct waiting_request *choose_from(const struct request_queue *queue)
{
    bool is_full = queue->unfinished == SYSTEM_ANSWERS_MAX;
    struct waiting_request *best = NULL;

    for (struct waiting_request *r = queue->oldest; r != NULL; r = r->newer) {
        /* Freed requests have left the queue: NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
        if (r->reload == 0 && (r->answer != NULL || !is_full) &&
            (best == NULL || r->share->last_step < best->share->last_step))
            best = r;
    }
    return best;
}

/* Only commands are answered while a shard writes a part of another answer. */
static struct waiting_request *choose_request(struct system_requests *requests)
{
    size_t count = requests->is_stepping ? COMMAND_QUEUE + 1 : REQUEST_QUEUES;
    struct waiting_request *request = NULL;

    for (size_t i = 0; i < count && request == NULL; i++)
        request = choose_from(&requests->queues[i]);
    if (request != NULL)
        request->share->last_step = ++requests->steps;
    return request;
}

static bool is_waiting(const struct system_requests *requests)
{
    size_t i = 0;

    while (i < REQUEST_QUEUES && requests->queues[i].oldest == NULL)
        i++;
    return i < REQUEST_QUEUES;
}

/* Whether the sender no longer waits for the answer. */
static bool is_given_up(const struct waiting_request *request, uint64_t now_ns)
{
    return !request->kind.is_command && now_ns - request->since_ns > SYSTEM_REQUEST_WAIT_NS;
}

/* Answers the next request at once, or when earlier answers have been paid for. If memory runs out, the next request
 * tries again. */
static void schedule(struct system_account *system, uint64_t now_ns)
{
    struct system_requests *requests = &system->requests;
    uint64_t due_ns = requests->paid_until_ns;

    due_ns = due_ns > now_ns + ANSWER_CREDIT_NS ? due_ns - ANSWER_CREDIT_NS : now_ns;
    if (is_waiting(requests) && !timer_is_set(&requests->deadline.timer))
        timers_set(&system->home->timers, &requests->deadline.timer, due_ns);
}

/* Time for answers is paid for by the pause after it. */
static void pay(struct system_requests *requests, uint64_t took_ns)
{
    requests->paid_until_ns += took_ns * ANSWER_PAUSES;
}

/* A step of a document has ended. */
static void on_step(void *arg)
{
    struct waiting_request *request = arg;
    struct system_account *system = request->system;

    system->requests.is_stepping = false;
    pay(&system->requests, request->answer->unfinished->took_ns);
    take_complete_response(request->answer);
    schedule(system, system->home->now_ns);
}

static void on_due(struct deadline *deadline, uint64_t now_ns)
{
    struct system_account *system =
        (struct system_account *)((char *)deadline -
                                  offsetof(struct system_account, requests.deadline));
    struct system_requests *requests = &system->requests;
    uint64_t took_ns = 0;

    if (requests->paid_until_ns < now_ns)
        requests->paid_until_ns = now_ns;
    while (took_ns < ANSWER_NS_PER_TURN && requests->paid_until_ns <= now_ns + ANSWER_CREDIT_NS) {
        struct waiting_request *request = choose_request(requests);
        uint64_t answer_ns = 0;

        if (request == NULL)
            return;
        if (request->answer != NULL && request->answer->unfinished != NULL) {
            requests->is_stepping = true;
            request_continue(request->answer->unfinished, on_step, request);
        } else if (request->answer != NULL) {
            request->queue->unfinished--;
            send_answer(request, end_answer(request));
        } else if (is_given_up(request, now_ns)) {
            remove_request(request);
        } else {
            answer_ns = begin_answer(system, request);
        }
        took_ns += answer_ns;
        pay(requests, answer_ns);
    }
    schedule(system, now_ns + 1); /* in the next turn */
}

void system_requests_reloaded(struct system_account *system, uint64_t number, bool is_refused)
{
    const struct system_answer answer = {
        .error = is_refused ? 500 : 0,
        .text = "the configuration is invalid: the node's log says why"};

    for (size_t i = 0; i < REQUEST_QUEUES; i++) {
        for (struct waiting_request *request = system->requests.queues[i].oldest, *next;
             request != NULL; request = next) {
            next = request->newer;
            if (request->reload == number)
                send_answer(request, write_answer(system, &answer));
        }
    }
}

/* --- receiving --------------------------------------------------------------------------------- */

static struct request_kind find_kind(struct bytes name, unsigned way)
{
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        if ((kinds[i].ways & way) != 0 && bytes_equal_str(name, kinds[i].name))
            return kinds[i];
    }
    return (struct request_kind){.name = system_endpoints_find(name, way),
                                 .answer = answer_question};
}

/* Reads the subject of a request. The name is NULL if there is no such request. */
static struct request_kind read_subject(const struct broker *broker, struct bytes subject,
                                        unsigned *way, struct bytes *account)
{
    struct bytes rest = subject;
    struct bytes to;

    *account = bytes_of("", 0);
    if (bytes_skip(&rest, "$SYS.REQ.ACCOUNT.")) {
        *way = TO_ACCOUNT;
        *account = bytes_take_until(&rest, '.');
        return find_kind(rest, TO_ACCOUNT);
    }
    if (!bytes_skip(&rest, "$SYS.REQ.SERVER."))
        return (struct request_kind){0};
    to = bytes_take_until(&rest, '.');
    *way = bytes_equal_str(to, "PING") ? TO_ALL : TO_THIS;
    return *way == TO_ALL || bytes_equal_str(to, broker->server_id) ? find_kind(rest, *way)
                                                                    : (struct request_kind){0};
}

static bool has_room(const struct request_queue *queue, const struct request_share *share,
                     size_t len)
{
    unsigned part = share == &queue->only ? 1 : ACCOUNT_SHARE;

    return queue->count < SYSTEM_REQUESTS_MAX && queue->bytes + len <= SYSTEM_REQUESTS_BYTES_MAX &&
           share->count < SYSTEM_REQUESTS_MAX / part &&
           share->bytes + len <= SYSTEM_REQUESTS_BYTES_MAX / part;
}

/* False if there is no room. */
static bool add_request(const struct waiting_request *of)
{
    struct request_queue *queue = of->queue;
    size_t len = of->account.len + of->reply.len + of->payload.len;
    struct waiting_request *request;
    struct buffer text;

    if (!has_room(of->queue, of->share, len))
        return false;
    request = malloc(sizeof *request + len);
    if (request == NULL)
        return false;
    *request = *of;
    text = buffer_over(request->text, len);
    buffer_put(&text, of->account);
    buffer_put(&text, of->reply);
    buffer_put(&text, of->payload);
    request->account.data = request->text;
    request->reply.data = request->account.data + of->account.len;
    request->payload.data = request->reply.data + of->reply.len;
    QUEUE_ADD(queue, request);
    queue->count++;
    queue->bytes += len;
    request->share->count++;
    request->share->bytes += len;
    return true;
}

/* Sets the request's queue and share. A request of another account arrives through a service import, which has
 * replaced its reply subject by one that begins with SERVICE_REPLY_PREFIX. Such requests are answered last. */
static void choose_queue(struct waiting_request *request)
{
    struct system_requests *requests = &request->system->requests;
    struct broker *broker = request->system->home->broker;
    struct account *account;
    struct account_notes *notes;

    request->queue = &requests->queues[request->kind.is_command ? COMMAND_QUEUE : SYSTEM_QUEUE];
    request->share = &request->queue->only;
    if (!bytes_start_with(request->reply, bytes_of_str(SERVICE_REPLY_PREFIX)))
        return;
    request->queue = &requests->queues[ACCOUNT_QUEUE];
    account = accounts_find(&broker->accounts, request->account);
    notes = account == NULL ? NULL : system_account_notes(account, true);
    request->share = notes == NULL ? &request->queue->only : &notes->requests;
}

static bool on_request(struct node_subscription *sub, const struct event *message)
{
    struct system_account *system = system_account_of(sub->shard);
    struct broker *broker = system->home->broker;
    struct waiting_request request = {
        .system = system, .reply = message->reply, .since_ns = system->home->now_ns};

    request.payload = bytes_after(message->payload, message->header_len);
    request.kind = read_subject(broker, message->subject, &request.way, &request.account);
    if (request.kind.name == NULL)
        return false;
    if (message->reply.len == 0 && !request.kind.needs_no_reply)
        return true;
    choose_queue(&request);
    if (!add_request(&request)) {
        lost_count(system->home, &(struct lost){.reason = LOSS_SYSTEM_BUSY,
                                                .count = 1,
                                                .account = &broker->system,
                                                .subject = message->subject});
    }
    schedule(system, system->home->now_ns);
    return true;
}

/* --- start and end ----------------------------------------------------------------------------- */

/* Other nodes, leaf nodes and hubs are told this interest; it never changes. */
void system_requests_open(struct system_account *system)
{
    struct broker *broker = system->home->broker;
    struct system_requests *requests = &system->requests;
    const char *patterns[SYSTEM_REQUEST_PATTERNS] = {"$SYS.REQ.SERVER.PING",
                                                     "$SYS.REQ.SERVER.PING.*",
                                                     requests->own_pattern, "$SYS.REQ.ACCOUNT.*.*"};
    bool is_complete = true;

    requests->deadline.act = on_due;
    system_event_subject("$SYS.REQ.SERVER.", broker->server_id, ".*", requests->own_pattern);
    for (size_t i = 0; i < SYSTEM_REQUEST_PATTERNS; i++) {
        requests->subs[i] = (struct node_subscription){.shard = system->home,
                                                       .account = &broker->system,
                                                       .pattern = patterns[i],
                                                       .on_message = on_request};
        is_complete &= node_subscribe(&requests->subs[i]);
    }
    if (!is_complete)
        log_event(LOG_ERROR, "system.incomplete", "reason=\"out of memory\"");
}

void system_requests_close(struct system_account *system)
{
    for (size_t i = 0; i < SYSTEM_REQUEST_PATTERNS; i++)
        node_unsubscribe(&system->requests.subs[i]);
    timers_cancel(&system->home->timers, &system->requests.deadline.timer);
    for (size_t i = 0; i < REQUEST_QUEUES; i++) {
        for (struct waiting_request *request = system->requests.queues[i].oldest, *next;
             request != NULL; request = next) {
            next = request->newer;
            if (request->answer != NULL) {
                request_free(request->answer->unfinished);
                free(end_answer(request));
            }
            remove_request(request);
        }
    }
}
