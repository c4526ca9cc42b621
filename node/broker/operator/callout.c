#include "node/broker/operator/callout.h"

#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/json/put.h"
#include "lib/login/fair_queue.h"
#include "lib/nats_jwt/xkey.h"
#include "node/auth/certificate.h"
#include "node/auth/operator/callout_answer.h"
#include "node/auth/operator/operator.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/login/task.h"
#include "node/broker/operator/operator_login.h"
#include "node/broker/shard/broker.h"
#include "node/broker/system_account/system_event.h"

#include <stdio.h>
#include <stdlib.h>

#define WINDOW_STEPS 4 /* the window grows by one request for so many quick answers */
#define INBOX_LEN (sizeof CALLOUT_INBOX_PREFIX - 1 + SYSTEM_EVENT_ID_SIZE)
#define CALLOUT_OF(pointer, member)                                                                \
    ((struct callout *)(void *)((char *)(pointer) - offsetof(struct callout, member)))

enum stage { QUEUED, SIGNING, PUBLISHED, LATE, READING };

/* One login. */
struct callout {
    struct task task; /* first */
    struct deadline deadline;
    struct fair_item item;
    struct callout *next; /* in its service, unless the thread has it */
    struct callout **back;
    struct service *service;
    const struct broker *broker;
    const struct user *shown;
    uint64_t cid;
    uint64_t begun_ns;
    enum stage stage;
    bool is_in_window;
    struct buffer text; /* the claims of the request, then its message, then the answer */
    uint32_t header_len;
    struct callout_answer answer;
    const char *reason; /* what is wrong with the answer */
};

/* The logins of one shard that wait for the service in one account. */
struct service {
    struct peer peer; /* owns <inbox> */
    struct account *account;
    struct subscription *inbox; /* "$SYS._INBOX.<random>.*", where the last token is a cid */
    struct callout *callouts;
    uint32_t count; /* also of those that the thread has */
    struct fair_queue queue;
    uint32_t in_window;
    uint32_t window_steps;
    uint64_t
        silent_ns; /* when the first request since its last answer was published; 0: none was */
};

static uint64_t timeout_ns(const struct shard *shard)
{
    return (uint64_t)shard->options->auth->timeout_ns;
}

/* Returns NULL if a reload or a new token has removed the service. */
static const struct callout_rules *rules_of(const struct service *s,
                                            const struct account_claims *claims)
{
    const struct callout_rules *rules = callout_rules_of(s->peer.shard->options->auth, claims);

    return rules != NULL && strcmp(rules->account, s->account->name) == 0 ? rules : NULL;
}

/* --- the request ------------------------------------------------------------------------------ */

static void put_client(struct buffer *out, struct peer *p, const struct connect_options *connect,
                       const struct user *shown)
{
    const struct user_token_facts *facts = user_claims_facts(shown);
    const char *user = connect->nkey != NULL ? connect->nkey : connect->user;
    const struct client *c = client_of(p);

    json_put_open(out, "client_info", '{');
    json_put_str(out, "host", p->ip);
    json_put_number(out, "id", p->cid);
    json_put_str_if(out, "user",
                    user == NULL && shown != NULL && facts != NULL ? shown->nkey : user);
    json_put_str_if(out, "name", connect->name);
    json_put_str_if(out, "name_tag", facts == NULL ? NULL : facts->name);
    if (facts != NULL && json_array_size(facts->tags) > 0) {
        json_put_open(out, "tags", '[');
        for (size_t i = 0; i < json_array_size(facts->tags); i++)
            json_put_str(out, NULL, json_string_value(json_array_get(facts->tags, i)));
        json_put_close(out, ']');
    }
    json_put_str(out, "kind", c == NULL ? "Leafnode" : "Client");
    json_put_str_if(out, "type", c == NULL ? NULL : client_protocols[c->port_kind].name);
    if (c != NULL && client_protocol_is_mqtt(c->port_kind))
        json_put_str_if(out, "mqtt_id", connect->name);
    json_put_str_if(out, "nonce", connect->sig == NULL ? NULL : login_of(p)->nonce);
    json_put_close(out, '}');
}

static void put_connect(struct buffer *out, const struct connect_options *connect)
{
    json_put_open(out, "connect_opts", '{');
    json_put_str_if(out, "jwt", connect->jwt);
    json_put_str_if(out, "nkey", connect->nkey);
    json_put_str_if(out, "sig", connect->sig);
    json_put_str_if(out, "auth_token", connect->auth_token);
    json_put_str_if(out, "user", connect->user);
    json_put_str_if(out, "pass", connect->pass);
    json_put_str_if(out, "name", connect->name);
    json_put_str_if(out, "lang", connect->lang);
    json_put_str_if(out, "version", connect->version);
    json_put_signed(out, "protocol", connect->protocol);
    json_put_close(out, '}');
}

static void put_peer(struct buffer *out, struct peer *p, const struct user *shown)
{
    const struct operator_trust *trust = p->shard->options->auth->trust;
    const struct certificate *certificate = login_of(p)->certificate;
    struct connect_options connect = *p->kind->login->connect_of(p);
    struct tls_names tls;

    if (trust != NULL && connect.jwt == NULL)
        connect.jwt = (char *)trust->default_sentinel;
    if (trust == NULL && shown != NULL) {
        connect.user = (char *)shown->name;
        connect.pass = (char *)shown->password;
    }
    put_client(out, p, &connect, shown);
    put_connect(out, &connect);
    if (p->tls_version == NULL)
        return;
    tls = peer_tls_names(p->tls_version, p->tls_suite);
    json_put_open(out, "client_tls", '{');
    json_put_str(out, "version", tls.version);
    json_put_str(out, "cipher", tls.suite);
    if (certificate != NULL && certificate->pem != NULL) {
        json_put_open(out, "verified_chains", '[');
        json_put_list(out, NULL, (const char *[]){certificate->pem}, 1);
        json_put_close(out, ']');
    }
    json_put_close(out, '}');
}

/* The claims are those of nats-server. Nobody has the secret half of "user_nkey". */
static void write_claims(struct callout *c, struct peer *p, const struct callout_rules *rules)
{
    char cluster[SERVER_INFO_NAME_MAX + 1];
    struct event_source node = broker_event_source(p->shard, cluster);
    struct buffer *out = &c->text;
    uint8_t key[NKEY_BYTES] = {0};

    out->has_failed = !random_secure(key, sizeof key);
    nkey_encode(NKEY_USER, key, c->answer.user_key);
    snprintf(c->answer.xkey, sizeof c->answer.xkey, "%s", rules->xkey);
    buffer_printf(out,
                  "{\"aud\":\"nats-authorization-request\",\"jti\":\"%s\",\"iss\":\"%s\","
                  "\"sub\":\"%s\"",
                  c->answer.user_key + 1, c->broker->key.public_key, rules->issuer);
    json_put_number(out, "iat", node.wall_ns / CLOCK_NS_A_SECOND);
    json_put_number(out, "exp", (node.wall_ns + timeout_ns(p->shard)) / CLOCK_NS_A_SECOND);
    json_put_open(out, "nats", '{');
    json_put_str(out, "user_nkey", c->answer.user_key);
    json_put_open(out, "server_id", '{');
    json_put_str(out, "name", node.name);
    json_put_str(out, "host", node.host);
    json_put_str(out, "id", c->broker->key.public_key);
    json_put_str(out, "version", node.version);
    json_put_str_if(out, "cluster", cluster);
    json_put_words(out, "tags", node.tags);
    json_put_str_if(out, "xkey", rules->xkey[0] == '\0' ? NULL : c->broker->xkey);
    json_put_close(out, '}');
    put_peer(out, p, c->shown);
    buffer_put_str(out, ",\"type\":\"authorization_request\",\"version\":2}}");
}

/* On the thread for signatures. */
static void sign_request(struct task *task)
{
    struct callout *c = (struct callout *)task;
    struct buffer token;

    buffer_init(&token, SIZE_MAX);
    token.has_failed = c->text.has_failed;
    nats_jwt_sign(&token, buffer_bytes(&c->text), &c->broker->key);
    buffer_fini(&c->text);
    if (c->answer.xkey[0] == '\0' || token.has_failed) {
        c->text = token;
        return;
    }
    buffer_printf(&c->text, "NATS/1.0\r\nNats-Server-Xkey: %s\r\n\r\n", c->broker->xkey);
    c->header_len = (uint32_t)c->text.len;
    if (!xkey_seal(&c->text, buffer_bytes(&token), c->broker->xkey_secret, c->answer.xkey))
        c->text.has_failed = true;
    buffer_fini(&token);
}

/* --- the queue and the window ----------------------------------------------------------------- */

static void send_to_thread(struct callout *c, enum stage stage, void (*work)(struct task *task))
{
    struct shard *shard = c->service->peer.shard;

    timers_cancel(&shard->timers, &c->deadline.timer);
    LIST_REMOVE(c);
    c->stage = stage;
    c->task.work = work;
    c->task.network = ~(uint64_t)c->service->account->index; /* not behind the tokens of a storm */
    task_send(shard, &c->task, shard->index);
}

static void fill_window(struct service *s)
{
    while (s->queue.count > 0 && s->in_window < s->window_steps / WINDOW_STEPS) {
        struct callout *c = CALLOUT_OF(fair_queue_take(&s->queue), item);
        const struct callout_rules *rules = rules_of(s, s->account->claims);
        bool is_wanted = !c->task.is_abandoned && rules != NULL;

        if (is_wanted)
            write_claims(c, shard_find(s->peer.shard, c->cid), rules);
        c->is_in_window = true;
        s->in_window++;
        send_to_thread(c, SIGNING, is_wanted ? sign_request : NULL);
    }
}

static void leave_window(struct callout *c)
{
    c->service->in_window -= c->is_in_window;
    c->is_in_window = false;
    fill_window(c->service);
}

static void free_callout(struct task *task)
{
    struct callout *c = (struct callout *)task;

    callout_answer_fini(&c->answer);
    buffer_fini(&c->text);
    user_unref(c->shown);
    free(c);
}

/* Also frees its logins, except those that the thread has. */
static void free_service(struct service *s)
{
    while (s->queue.count > 0)
        fair_queue_take(&s->queue);
    for (struct callout *c = s->callouts, *next; c != NULL; c = next) {
        next = c->next;
        timers_cancel(&s->peer.shard->timers, &c->deadline.timer);
        free_callout(&c->task);
    }
    account_unsubscribe(s->account, s->inbox);
    s->peer.shard->has_new_interest = true;
    subscription_free(s->inbox);
    account_release(s->account);
    free(s);
}

/* Call it when the peer no longer waits for <c>. */
static void end_callout(struct callout *c)
{
    struct service *s = c->service;

    timers_cancel(&s->peer.shard->timers, &c->deadline.timer);
    fair_queue_remove(&s->queue, &c->item);
    LIST_REMOVE(c);
    leave_window(c);
    free_callout(&c->task);
    if (--s->count > 0)
        return;
    table_remove(&s->peer.shard->callouts->services, s->account->index, s);
    free_service(s);
}

/* <why> is for login_answer(). */
static void refuse_callout(struct callout *c, enum status why, const char *reason)
{
    struct shard *shard = c->service->peer.shard;
    char text[sizeof c->answer.error + 20];

    snprintf(text, sizeof text, "auth callout: %s", reason);
    if (!c->task.is_abandoned && why != STATUS_NOT_AUTHORIZED)
        log_ratelimited(LOG_WARN, "callout.failed", "account=\"%s\" reason=\"%s\"",
                        c->service->account->name, reason);
    if (!c->task.is_abandoned) {
        login_answer(shard, c->cid, why, NULL, text);
        login_keep_reason(shard_find(shard, c->cid), text);
    }
    end_callout(c);
}

static void wait_until(struct callout *c, enum stage stage, uint64_t due_ns)
{
    c->stage = stage;
    if (!timers_set(&c->service->peer.shard->timers, &c->deadline.timer, due_ns))
        refuse_callout(c, STATUS_VERIFIER_FULL, "out of memory");
}

static void on_callout_due(struct deadline *deadline, uint64_t now_ns)
{
    struct callout *c = CALLOUT_OF(deadline, deadline);
    uint64_t wait_ns = timeout_ns(c->service->peer.shard);
    uint64_t silent_ns = c->service->silent_ns == 0 ? now_ns : c->service->silent_ns;

    if (c->stage == PUBLISHED) {
        leave_window(c);
        wait_until(c, LATE, now_ns + wait_ns / 2);
    } else if (c->stage == LATE || c->task.is_abandoned || silent_ns + wait_ns <= now_ns ||
               c->begun_ns + CALLOUT_TIMEOUTS_MAX * wait_ns <= now_ns) {
        refuse_callout(c, STATUS_AUTH_TIMEOUT, "the service has not answered in time");
    } else {
        wait_until(c, QUEUED, silent_ns + wait_ns);
    }
}

static void publish_request(struct callout *c, struct shard *shard)
{
    char reply[INBOX_LEN + BYTES_U64_MAX];
    struct event request = {.kind = EVENT_PUBLISH,
                            .subject = bytes_of_str(CALLOUT_SUBJECT),
                            .payload = buffer_bytes(&c->text),
                            .header_len = c->header_len,
                            .has_headers = c->header_len > 0};
    const struct plan *plan;

    memcpy(reply, subscription_pattern(c->service->inbox).data, INBOX_LEN);
    request.reply = bytes_of(reply, INBOX_LEN + bytes_put_u64(reply + INBOX_LEN, c->cid));
    plan = plan_find(shard, c->service->account, request.subject, bytes_of("", 0));
    if (plan == NULL ||
        (plan->group_count | plan->queue_count | plan->link_count | plan->plain_shards) == 0) {
        refuse_callout(c, STATUS_AUTH_TIMEOUT, "no service subscribes to " CALLOUT_SUBJECT);
        return;
    }
    delivery_publish_own(shard, c->service->account, &request);
    if (c->service->silent_ns == 0)
        c->service->silent_ns = shard->now_ns;
    buffer_fini(&c->text);
    wait_until(c, PUBLISHED, shard->now_ns + timeout_ns(shard) / 2);
}

/* --- the answer ------------------------------------------------------------------------------- */

/* On the thread for signatures. */
static void read_answer(struct task *task)
{
    struct callout *c = (struct callout *)task;

    c->reason = callout_answer_read(&c->answer, buffer_bytes(&c->text), c->broker->key.public_key,
                                    c->broker->xkey_secret);
}

static void admit_answer(struct callout *c, struct peer *p, const struct account_claims *claims)
{
    struct user_admission at = {.auth = p->shard->options->auth,
                                .type = login_of(p)->type,
                                .ip = p->ip,
                                .wall_ns = broker_wall_ns(p->shard)};
    const char *reason = c->reason;
    struct user *user = NULL;

    if (reason == NULL)
        reason = callout_answer_judge(&c->answer, at.auth, claims, at.wall_ns);
    if (reason == NULL && at.auth->trust == NULL)
        user = user_claims_admit(&c->answer.user, &at, &reason);
    if (reason != NULL) {
        refuse_callout(c, STATUS_NOT_AUTHORIZED, reason);
        return;
    }
    if (user != NULL) {
        user->kind = AUTH_USERS;
        user->name = user_claims_facts(user)->name;
        login_answer(p->shard, p->cid, STATUS_OK, user, NULL);
    } else if (operator_login_issued(p, c->answer.token) != STATUS_OK) {
        login_answer(p->shard, p->cid, STATUS_VERIFIER_FULL, NULL, NULL);
    }
    user_unref(user);
    end_callout(c);
}

static void on_callout_back(struct task *task, struct shard *shard)
{
    struct callout *c = (struct callout *)task;
    const struct account_claims *claims = c->service->account->claims;
    const struct callout_rules *rules = rules_of(c->service, claims);

    LIST_ADD(&c->service->callouts, c);
    if (task->is_abandoned)
        end_callout(c);
    else if (rules == NULL || task->work == NULL || strcmp(rules->xkey, c->answer.xkey) != 0)
        refuse_callout(c, STATUS_VERIFIER_FULL, "the settings of the service have changed");
    else if (task->is_refused || c->text.has_failed)
        refuse_callout(c, STATUS_VERIFIER_FULL, "too many logins wait, or memory is out");
    else if (c->stage == SIGNING)
        publish_request(c, shard);
    else
        admit_answer(c, shard_find(shard, c->cid), claims);
}

static bool is_service_in(const void *item, const void *key)
{
    return ((const struct service *)item)->account == key;
}

static uint32_t receive_answer(struct shard *shard, struct account *account, const struct event *e)
{
    struct service *s =
        table_find(&shard->callouts->services, account->index, is_service_in, account);
    struct callout *c = NULL;
    struct login *login;
    uint64_t cid;

    if (s == NULL || !bytes_start_with(e->subject, bytes_of(s->inbox->text, INBOX_LEN)) ||
        !bytes_to_u64(bytes_after(e->subject, INBOX_LEN), UINT64_MAX, &cid) ||
        tracing_is_only(shard))
        return 0;
    login = shard_find(shard, cid) == NULL ? NULL : login_of(shard_find(shard, cid));
    if (login != NULL && login->has_task && login->task->done == on_callout_back)
        c = (struct callout *)login->task;
    s->silent_ns = 0;
    if (c != NULL && (c->service != s || (c->stage != PUBLISHED && c->stage != LATE)))
        return 1; /* it has an answer already */
    if (c == NULL || c->stage == LATE)
        s->window_steps -= s->window_steps > CALLOUT_WINDOW_MIN * WINDOW_STEPS + 1 ? 2 : 0;
    else if (s->queue.count > 0 && s->window_steps < CALLOUT_WINDOW_MAX * WINDOW_STEPS)
        s->window_steps++;
    if (c != NULL) {
        buffer_put(&c->text, bytes_after(e->payload, e->header_len));
        send_to_thread(c, READING, read_answer);
    }
    return 1;
}

/* --- start and end ---------------------------------------------------------------------------- */

static void free_callouts(struct callouts *all)
{
    struct service *s;

    for (uint32_t at = 0; (s = table_next(&all->services, &at)) != NULL;)
        free_service(s);
    table_fini(&all->services);
    free(all);
}

/* Returns NULL when out of memory. */
static struct service *add_service(struct shard *shard, struct account *account)
{
    static const struct peer_kind kind = {.name = "callout"};
    struct service *s = calloc(1, sizeof *s);
    char pattern[INBOX_LEN + 1] = CALLOUT_INBOX_PREFIX;

    if (s == NULL)
        return NULL;
    *s = (struct service){.peer = {.kind = &kind, .shard = shard},
                          .account = account,
                          .window_steps = CALLOUT_WINDOW_FIRST * WINDOW_STEPS};
    system_event_make_id(shard, pattern + strlen(CALLOUT_INBOX_PREFIX));
    pattern[INBOX_LEN - 1] = '.';
    pattern[INBOX_LEN] = '*';
    s->inbox = subscription_new(
        &s->peer, &(struct subscription_request){.pattern = bytes_of(pattern, sizeof pattern)});
    if (s->inbox == NULL || account_subscribe(account, s->inbox) != STATUS_OK) {
        subscription_free(s->inbox);
        free(s);
        return NULL;
    }
    account_hold(account);
    shard->has_new_interest = true;
    if (table_add(&shard->callouts->services, account->index, s))
        return s;
    free_service(s);
    return NULL;
}

static struct service *take_service(struct shard *shard, const char *name)
{
    struct account *account = broker_account(shard->broker, bytes_of_str(name));
    struct service *s;

    if (shard->callouts == NULL)
        shard->callouts = calloc(1, sizeof *shard->callouts);
    if (shard->callouts == NULL)
        return NULL;
    shard->callouts->receive = receive_answer;
    shard->callouts->free = free_callouts;
    if (account == NULL)
        return NULL;
    s = table_find(&shard->callouts->services, account->index, is_service_in, account);
    return s != NULL ? s : add_service(shard, account);
}

enum status callout_begin(struct peer *p, const char *account, const struct user *shown)
{
    const char *user = p->kind->login->connect_of(p)->user;
    struct shard *shard = p->shard;
    struct callout *c = malloc(sizeof *c);
    struct service *s = c == NULL ? NULL : take_service(shard, account);

    if (s == NULL) {
        free(c);
        return STATUS_VERIFIER_FULL;
    }
    *c = (struct callout){.task = {.done = on_callout_back, .discard = free_callout},
                          .deadline.act = on_callout_due,
                          .service = s,
                          .broker = shard->broker,
                          .shown = user_ref(shown),
                          .cid = p->cid,
                          .begun_ns = shard->now_ns,
                          .text.max = SIZE_MAX};
    LIST_ADD(&s->callouts, c);
    s->count++;
    if (!timers_set(&shard->timers, &c->deadline.timer, shard->now_ns + timeout_ns(shard)) ||
        !fair_queue_add(&s->queue, &c->item, p->network,
                        bytes_hash(bytes_of_str(user == NULL ? "" : user)))) {
        end_callout(c);
        return STATUS_VERIFIER_FULL;
    }
    login_wait(p, &c->task);
    login_of(p)->has_credentials = true;    /* the service vouches for it, also after a reload */
    if (s->queue.count > CALLOUT_QUEUE_MAX) /* its timer refuses it */
        wait_until(CALLOUT_OF(fair_queue_take_last(&s->queue), item), LATE, shard->now_ns);
    fill_window(s);
    return STATUS_OK;
}
