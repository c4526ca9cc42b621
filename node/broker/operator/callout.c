#include "node/broker/operator/callout.h"

#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/json/put.h"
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

#define INBOX_LEN (sizeof CALLOUT_INBOX_PREFIX - 1 + SYSTEM_EVENT_ID_SIZE)
#define CALLOUT_OF(pointer, member)                                                                \
    ((struct callout *)(void *)((char *)(pointer) - offsetof(struct callout, member)))

enum stage { SIGNING, PUBLISHED, READING };

/* One login. */
struct callout {
    struct task task; /* first */
    struct deadline deadline;
    struct callout *next; /* in its service, unless the thread has it */
    struct callout **back;
    struct service *service;
    const struct broker *broker;
    const struct user *shown;
    uint64_t cid;
    uint64_t number; /* of its request, in its service */
    enum stage stage;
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
    uint32_t count;     /* also of those that the thread has */
    uint64_t published; /* requests so far */
    uint64_t answered;  /* the number of the request that was answered last */
    uint64_t answered_ns;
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

/* --- waiting ---------------------------------------------------------------------------------- */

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
    LIST_REMOVE(c);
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
    if (!c->task.is_abandoned) {
        login_answer(shard, c->cid, why, NULL, text);
        login_keep_reason(shard_find(shard, c->cid), text);
    }
    end_callout(c);
}

static void wait_until(struct callout *c, uint64_t due_ns)
{
    c->stage = PUBLISHED;
    if (!timers_set(&c->service->peer.shard->timers, &c->deadline.timer, due_ns))
        refuse_callout(c, STATUS_NOT_JUDGED, "out of memory");
}

static void on_callout_due(struct deadline *deadline, uint64_t now_ns)
{
    struct callout *c = CALLOUT_OF(deadline, deadline);
    const struct service *s = c->service;
    uint64_t due_ns = s->answered_ns + timeout_ns(s->peer.shard);

    if (s->answered < c->number && due_ns > now_ns && !c->task.is_abandoned)
        wait_until(c, due_ns);
    else
        refuse_callout(c, STATUS_NOT_JUDGED, "the service has not answered in time");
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
        refuse_callout(c, STATUS_NOT_JUDGED, "no service subscribes to " CALLOUT_SUBJECT);
        return;
    }
    delivery_publish_own(shard, c->service->account, &request);
    c->number = ++c->service->published;
    buffer_fini(&c->text);
    wait_until(c, shard->now_ns + timeout_ns(shard));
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
                                .is_from_callout = true,
                                .login_name = p->kind->login->connect_of(p)->user,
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
        login_answer(p->shard, p->cid, STATUS_OK, user, NULL);
    } else if (operator_login_issued(p, c->answer.token) != STATUS_OK) {
        login_answer(p->shard, p->cid, STATUS_NOT_JUDGED, NULL, NULL);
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
    else if (rules == NULL || strcmp(rules->xkey, c->answer.xkey) != 0)
        refuse_callout(c, STATUS_NOT_JUDGED, "the settings of the service have changed");
    else if (task->is_refused || c->text.has_failed)
        refuse_callout(c, STATUS_NOT_JUDGED, "too many logins wait, or memory is out");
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
    if (c != NULL && c->service == s && c->stage == PUBLISHED) {
        s->answered = c->number;
        s->answered_ns = shard->now_ns;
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
    *s = (struct service){.peer = {.kind = &kind, .shard = shard}, .account = account};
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
    struct shard *shard = p->shard;
    struct callout *c = malloc(sizeof *c);
    struct service *s = c == NULL ? NULL : take_service(shard, account);
    const struct callout_rules *rules = s == NULL ? NULL : rules_of(s, s->account->claims);

    if (s == NULL || s->count >= CALLOUT_LOGINS_MAX) {
        free(c);
        return STATUS_NOT_JUDGED;
    }
    *c = (struct callout){.task = {.done = on_callout_back, .discard = free_callout},
                          .deadline.act = on_callout_due,
                          .service = s,
                          .broker = shard->broker,
                          .shown = user_ref(shown),
                          .cid = p->cid,
                          .text.max = SIZE_MAX};
    LIST_ADD(&s->callouts, c);
    s->count++;
    if (rules == NULL) {
        end_callout(c);
        return STATUS_NOT_JUDGED;
    }
    login_wait(p, &c->task);
    login_of(p)->has_credentials = true; /* the service vouches for it, also after a reload */
    write_claims(c, p, rules);
    send_to_thread(c, SIGNING, sign_request);
    return STATUS_OK;
}
