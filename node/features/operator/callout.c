#include "node/features/operator/callout.h"

#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/base/random.h"
#include "lib/json/put.h"
#include "lib/nats/parser.h"
#include "node/features/operator/claims/callout_answer.h"
#include "node/features/operator/claims/operator.h"
#include "node/features/operator/claims/xkey.h"
#include "node/features/operator/operator_login.h"

#include <stdio.h>
#include <stdlib.h>

#define INBOX_ID_LEN 22
#define INBOX_LEN (sizeof LOGIN_INBOX_PREFIX + INBOX_ID_LEN) /* with the last dot */

/* nats.js does not notice a connection that closes during its login, and waits for its own timeout of 20 s. So the node
 * repeats the request for it, in case the service is only reconnecting. */
#define RETRY_NS_MAX (15 * CLOCK_NS_PER_SEC)
#define RETRY_PAUSE_NS (100 * CLOCK_NS_PER_MS)

enum stage { SIGNING, AWAITING_SERVICE, PUBLISHED, READING };

/* One login. */
struct callout {
    struct slow_task slow; /* first */
    struct deadline deadline;
    /* In service->callouts, except while the thread for signatures has the login. */
    struct callout *next;
    struct callout **back;
    struct service *service;
    const struct operator_state *node;
    /* The user that the peer has so far, or NULL: see callout_begin(). */
    const struct user *shown;
    uint64_t cid;
    uint64_t number;         /* of its request, in its service */
    uint64_t retry_until_ns; /* 0: the request is not repeated */
    enum stage stage;
    struct buffer text; /* the claims of the request, then its message, then the answer */
    uint32_t header_len;
    struct callout_answer answer;
    const char *reason; /* what is wrong with the answer */
};

/* The logins of one shard that wait for the service in one account. */
struct service {
    struct node_subscription inbox; /* first */
    char pattern[INBOX_LEN + 2];    /* "$SYS._INBOX.<random>.*", where the last token is a cid */
    struct callout *callouts;
    uint32_t count;     /* all logins, including those on the thread for signatures */
    uint64_t published; /* requests so far */
    uint64_t answered;  /* the number of the request that was answered last */
    uint64_t answered_ns;
};

static uint32_t hash_of(struct account *account)
{
    return bytes_hash(bytes_of_str(account_view(account).name));
}

static struct table *services_of(struct shard *shard)
{
    return &operator_state_of(shard)->services[shard_view(shard).index];
}

static uint64_t timeout_ns(struct shard *shard)
{
    return (uint64_t)shard_view(shard).options->auth->timeout_ns;
}

/* Returns NULL if a reload or a new token has removed the service. */
static const struct callout_rules *rules_of(const struct service *s,
                                            const struct account_claims *claims)
{
    const struct callout_rules *rules =
        callout_rules_of(shard_view(s->inbox.shard).options->auth, claims);

    return rules != NULL && strcmp(rules->account, account_view(s->inbox.account).name) == 0 ? rules
                                                                                             : NULL;
}

/* --- the request ------------------------------------------------------------------------------ */

static void put_client(struct buffer *out, struct peer *p, const struct connect_options *connect,
                       const struct user *shown)
{
    const struct user_labels *labels = shown == NULL ? NULL : shown->labels;
    const char *user = connect->nkey != NULL ? connect->nkey : connect->user;
    struct login_view login = login_view(p);

    json_put_open(out, "client_info", '{');
    json_put_str(out, "host", login.ip);
    json_put_number(out, "id", login.cid);
    json_put_str_if(out, "user",
                    user == NULL && shown != NULL && labels != NULL ? shown->nkey : user);
    json_put_str_if(out, "name", connect->name);
    json_put_str_if(out, "name_tag", labels == NULL ? NULL : labels->name);
    if (labels != NULL && json_array_size(labels->tags) > 0) {
        json_put_open(out, "tags", '[');
        for (size_t i = 0; i < json_array_size(labels->tags); i++)
            json_put_str(out, NULL, json_string_value(json_array_get(labels->tags, i)));
        json_put_close(out, ']');
    }
    json_put_str(out, "kind", login.protocol == NULL ? "Leafnode" : "Client");
    json_put_str_if(out, "type", login.protocol);
    if ((login.type & (CONNECTION_MQTT | CONNECTION_MQTT_WEBSOCKET)) != 0)
        json_put_str_if(out, "mqtt_id", connect->name);
    json_put_str_if(out, "nonce", connect->sig == NULL ? NULL : login.nonce);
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
    struct login_view login = login_view(p);
    const struct operator_trust *trust = trust_of(shard_view(login.shard).options->auth);
    struct connect_options connect = *login.connect;

    if (trust != NULL && connect.jwt == NULL)
        connect.jwt = (char *)trust->default_sentinel;
    if (trust == NULL && shown != NULL) {
        connect.user = (char *)shown->name;
        connect.pass = (char *)shown->password;
    }
    put_client(out, p, &connect, shown);
    put_connect(out, &connect);
    if (login.tls.version == NULL)
        return;
    json_put_open(out, "client_tls", '{');
    json_put_str(out, "version", login.tls.version);
    json_put_str(out, "cipher", login.tls.suite);
    if (login.pem != NULL) {
        json_put_open(out, "verified_chains", '[');
        json_put_list(out, NULL, (const char *[]){login.pem}, 1);
        json_put_close(out, ']');
    }
    json_put_close(out, '}');
}

/* Writes the claims of the request, as nats-server does. "user_nkey" is a random number in the form of a public key.
 * The service must repeat it, which ties the answer to this one login. */
static void write_claims(struct callout *c, struct peer *p, const struct callout_rules *rules)
{
    char cluster[SERVER_INFO_NAME_MAX + 1];
    struct event_source node = broker_event_source(login_view(p).shard, cluster);
    struct buffer *out = &c->text;
    uint8_t key[NKEY_BYTES] = {0};

    out->has_failed = !random_secure(key, sizeof key);
    /* A repeated request keeps the key, so that a late answer to the first one stays valid. */
    if (c->answer.user_key[0] == '\0')
        nkey_encode(NKEY_USER, key, c->answer.user_key);
    snprintf(c->answer.xkey, sizeof c->answer.xkey, "%s", rules->xkey);
    buffer_printf(out,
                  "{\"aud\":\"nats-authorization-request\",\"jti\":\"%s\",\"iss\":\"%s\","
                  "\"sub\":\"%s\"",
                  c->answer.user_key + 1, c->node->key.public_key, rules->issuer);
    json_put_number(out, "iat", node.wall_ns / CLOCK_NS_PER_SEC);
    json_put_number(out, "exp",
                    (node.wall_ns + timeout_ns(login_view(p).shard)) / CLOCK_NS_PER_SEC);
    json_put_open(out, "nats", '{');
    json_put_str(out, "user_nkey", c->answer.user_key);
    json_put_open(out, "server_id", '{');
    json_put_str(out, "name", node.name);
    json_put_str(out, "host", node.host);
    json_put_str(out, "id", c->node->key.public_key);
    json_put_str(out, "version", node.version);
    json_put_str_if(out, "cluster", cluster);
    json_put_words(out, "tags", node.tags);
    json_put_str_if(out, "xkey", rules->xkey[0] == '\0' ? NULL : c->node->xkey);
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
    nats_jwt_sign(&token, buffer_bytes(&c->text), &c->node->key);
    buffer_fini(&c->text);
    if (c->answer.xkey[0] == '\0' || token.has_failed) {
        c->text = token;
        return;
    }
    buffer_printf(&c->text, "NATS/1.0\r\nNats-Server-Xkey: %s\r\n\r\n", c->node->xkey);
    c->header_len = (uint32_t)c->text.len;
    if (!xkey_seal(&c->text, buffer_bytes(&token), c->node->xkey_secret, c->answer.xkey))
        c->text.has_failed = true;
    buffer_fini(&token);
}

/* --- waiting ---------------------------------------------------------------------------------- */

static void send_to_thread(struct callout *c, enum stage stage, void (*work)(struct task *task))
{
    struct shard *shard = c->service->inbox.shard;

    timers_cancel(shard_view(shard).timers, &c->deadline.timer);
    LIST_REMOVE(c);
    c->stage = stage;
    c->slow.work = work;
    c->slow.login_bytes = sizeof *c + c->text.cap;
    /* The service counts as a network of its own, so that a flood of new logins does not delay those that are under
     * way. */
    c->slow.network = ~(uint64_t)hash_of(c->service->inbox.account);
    task_work(shard, &c->slow);
}

static void free_callout(struct task *task)
{
    struct callout *c = (struct callout *)task;

    callout_answer_fini(&c->answer);
    buffer_fini(&c->text);
    user_unref(c->shown);
    free(c);
}

/* Call it when the peer no longer waits for <c>. */
static void end_callout(struct callout *c)
{
    struct service *s = c->service;

    timers_cancel(shard_view(s->inbox.shard).timers, &c->deadline.timer);
    LIST_REMOVE(c);
    free_callout(&c->slow.task);
    if (--s->count > 0)
        return;
    table_remove(services_of(s->inbox.shard), hash_of(s->inbox.account), s);
    node_unsubscribe(&s->inbox);
    free(s);
}

/* <why> is for login_answer(). */
static void refuse_callout(struct callout *c, enum status why, const char *reason)
{
    struct shard *shard = c->service->inbox.shard;
    char text[sizeof c->answer.error + 20];

    snprintf(text, sizeof text, "auth callout: %s", reason);
    if (!c->slow.is_abandoned) {
        login_answer(shard, c->cid, why, NULL, &(struct login_refusal){.text = text});
        login_keep_reason(shard_find(shard, c->cid), text);
    }
    end_callout(c);
}

static void wait_until(struct callout *c, enum stage stage, uint64_t due_ns)
{
    c->stage = stage;
    c->slow.login_bytes = sizeof *c;
    if (!timers_set(shard_view(c->service->inbox.shard).timers, &c->deadline.timer, due_ns))
        refuse_callout(c, STATUS_AUTH_UNAVAILABLE, "out of memory");
}

static bool may_retry(const struct callout *c)
{
    return !c->slow.is_abandoned && shard_view(c->service->inbox.shard).now_ns < c->retry_until_ns;
}

/* Returns true if a service subscribes. Otherwise the login waits for one, or has ended. */
static bool require_service(struct callout *c)
{
    const struct node_subscription *inbox = &c->service->inbox;

    if (delivery_find_receivers(inbox->shard, inbox->account, bytes_of_str(LOGIN_REQUEST_SUBJECT))
            .has_any)
        return true;
    buffer_fini(&c->text);
    if (may_retry(c))
        wait_until(c, AWAITING_SERVICE, shard_view(inbox->shard).now_ns + RETRY_PAUSE_NS);
    else
        refuse_callout(c, STATUS_AUTH_UNAVAILABLE,
                       "no service subscribes to " LOGIN_REQUEST_SUBJECT);
    return false;
}

/* A service gets a request at most twice, since it may reject logins by not replying. */
static void repeat_request(struct callout *c)
{
    const struct service *s = c->service;
    const struct callout_rules *rules = rules_of(s, current_claims_of(s->inbox.account));

    if (rules == NULL || c->slow.is_abandoned) {
        refuse_callout(c, STATUS_AUTH_UNAVAILABLE, "the settings of the service have changed");
    } else if (require_service(c)) {
        if (c->number != 0)
            c->retry_until_ns = 0;
        write_claims(c, shard_find(s->inbox.shard, c->cid), rules);
        send_to_thread(c, SIGNING, sign_request);
    }
}

/* A login times out, unless the service is merely behind: its last answer was recent, and was for an earlier request.
 * When thousands of clients reconnect at once, refusing them would only add their retries to that backlog. */
static void on_callout_due(struct deadline *deadline, uint64_t now_ns)
{
    struct callout *c = (struct callout *)((char *)deadline - offsetof(struct callout, deadline));
    const struct service *s = c->service;
    uint64_t due_ns = s->answered_ns + timeout_ns(s->inbox.shard);

    if (c->stage == PUBLISHED && s->answered < c->number && due_ns > now_ns &&
        !c->slow.is_abandoned)
        wait_until(c, PUBLISHED, due_ns);
    else if (c->stage == AWAITING_SERVICE || may_retry(c))
        repeat_request(c);
    else
        refuse_callout(c, STATUS_AUTH_UNAVAILABLE, "the service did not reply in time");
}

static void publish_request(struct callout *c, struct shard *shard)
{
    char reply[INBOX_LEN + BYTES_U64_MAX];
    struct event request = {.kind = EVENT_PUBLISH,
                            .subject = bytes_of_str(LOGIN_REQUEST_SUBJECT),
                            .payload = buffer_bytes(&c->text),
                            .header_len = c->header_len,
                            .has_headers = c->header_len > 0};

    memcpy(reply, c->service->pattern, INBOX_LEN);
    request.reply = bytes_of(reply, INBOX_LEN + bytes_put_u64(reply + INBOX_LEN, c->cid));
    if (!require_service(c))
        return;
    delivery_publish_own(shard, c->service->inbox.account, &request);
    c->number = ++c->service->published;
    buffer_fini(&c->text);
    wait_until(c, PUBLISHED, shard_view(shard).now_ns + timeout_ns(shard));
}

/* --- the answer ------------------------------------------------------------------------------- */

/* On the thread for signatures. */
static void read_answer(struct task *task)
{
    struct callout *c = (struct callout *)task;

    c->reason = callout_answer_read(&c->answer, buffer_bytes(&c->text), c->node->key.public_key,
                                    c->node->xkey_secret);
}

/* Without an operator, the answer completes the login. With one, its user token goes through operator_login.c, because
 * the account that it names may have to be loaded first. */
static void admit_answer(struct callout *c, struct peer *p, const struct account_claims *claims)
{
    struct user_admission at = operator_login_admission(p, NULL, true);
    struct login_refusal refusal = {.text = c->reason};
    struct user *user = NULL;

    if (refusal.text == NULL)
        refusal.text = callout_answer_judge(&c->answer, at.auth, claims, at.wall_ns);
    if (refusal.text == NULL && trust_of(at.auth) == NULL)
        user = user_claims_admit(&c->answer.user, &at, &refusal);
    if (refusal.text != NULL) {
        refuse_callout(c, STATUS_NOT_AUTHORIZED, refusal.text);
        return;
    }
    if (user != NULL) {
        user->kind = AUTH_USERS;
        login_answer(login_view(p).shard, login_view(p).cid, STATUS_OK, user, NULL);
    } else if (operator_login_issued(p, c->answer.token, c->shown) != STATUS_OK) {
        login_answer(login_view(p).shard, login_view(p).cid, STATUS_AUTH_UNAVAILABLE, NULL, NULL);
    }
    user_unref(user);
    end_callout(c);
}

static void on_callout_back(struct task *task, struct shard *shard)
{
    struct callout *c = (struct callout *)task;
    const struct account_claims *claims = current_claims_of(c->service->inbox.account);
    const struct callout_rules *rules = rules_of(c->service, claims);

    LIST_ADD(&c->service->callouts, c);
    if (c->slow.is_abandoned)
        end_callout(c);
    else if (rules == NULL || strcmp(rules->xkey, c->answer.xkey) != 0)
        refuse_callout(c, STATUS_AUTH_UNAVAILABLE, "the settings of the service have changed");
    else if (c->slow.is_refused || c->text.has_failed)
        refuse_callout(c, STATUS_AUTH_UNAVAILABLE, "too many pending logins, or out of memory");
    else if (c->stage == SIGNING)
        publish_request(c, shard);
    else
        admit_answer(c, shard_find(shard, c->cid), claims);
}

static bool is_service_in(const void *item, const void *key)
{
    return ((const struct service *)item)->inbox.account == key;
}

/* Handles a message to the inbox, whose last token is the peer's cid. Late and repeated answers are ignored. */
static bool receive_answer(struct node_subscription *inbox, const struct event *e)
{
    struct service *s = (struct service *)inbox;
    struct shard *shard = inbox->shard;
    struct slow_task *awaited;
    struct callout *c;
    uint64_t cid;

    if (!bytes_to_u64(bytes_after(e->subject, INBOX_LEN), UINT64_MAX, &cid))
        return false;
    awaited = login_view(shard_find(shard, cid)).task;
    c = awaited != NULL && awaited->task.done == on_callout_back ? (struct callout *)awaited : NULL;
    if (c != NULL && c->service == s && c->stage == PUBLISHED) {
        s->answered = c->number;
        s->answered_ns = shard_view(shard).now_ns;
        buffer_put(&c->text, bytes_after(e->payload, e->header_len));
        send_to_thread(c, READING, read_answer);
    }
    return true;
}

/* --- start and end ---------------------------------------------------------------------------- */

/* Returns NULL when out of memory. */
static struct service *take_service(struct shard *shard, struct account *account)
{
    struct service *s = table_find(services_of(shard), hash_of(account), is_service_in, account);
    uint8_t random[NKEY_BYTES];
    char id[NKEY_TEXT_LEN + 1];

    if (s != NULL || !random_secure(random, sizeof random) || (s = calloc(1, sizeof *s)) == NULL)
        return s;
    nkey_encode(NKEY_USER, random, id);
    snprintf(s->pattern, sizeof s->pattern, LOGIN_INBOX_PREFIX "%.*s.*", INBOX_ID_LEN, id + 2);
    s->inbox = (struct node_subscription){
        .shard = shard, .account = account, .pattern = s->pattern, .on_message = receive_answer};
    if (node_subscribe(&s->inbox) && table_add(services_of(shard), hash_of(account), s))
        return s;
    node_unsubscribe(&s->inbox);
    free(s);
    return NULL;
}

enum status callout_begin(struct peer *p, const char *account, const struct user *shown)
{
    struct shard *shard = login_view(p).shard;
    struct callout *c = malloc(sizeof *c);
    struct account *found = shard_find_account(shard, bytes_of_str(account));
    struct service *s = c == NULL || found == NULL ? NULL : take_service(shard, found);
    const struct callout_rules *rules =
        s == NULL ? NULL : rules_of(s, current_claims_of(s->inbox.account));

    if (s == NULL || s->count >= CALLOUT_LOGINS_MAX) {
        free(c);
        return STATUS_AUTH_UNAVAILABLE;
    }
    *c = (struct callout){.slow.task = {.done = on_callout_back, .discard = free_callout},
                          .deadline.act = on_callout_due,
                          .service = s,
                          .node = operator_state_of(shard),
                          .shown = user_ref(shown),
                          .cid = login_view(p).cid,
                          .text.max = SIZE_MAX};
    LIST_ADD(&s->callouts, c);
    s->count++;
    if (rules == NULL) {
        end_callout(c);
        return STATUS_AUTH_UNAVAILABLE;
    }
    if (connect_is_nats_js(login_view(p).connect))
        c->retry_until_ns = shard_view(shard).now_ns + RETRY_NS_MAX;
    login_wait(p, &c->slow);
    write_claims(c, p, rules);
    send_to_thread(c, SIGNING, sign_request);
    return STATUS_OK;
}

void callout_stop(struct operator_state *state)
{
    struct service *s;

    for (unsigned i = 0; i < SHARDS_MAX; i++) {
        for (uint32_t at = 0; (s = table_next(&state->services[i], &at)) != NULL;) {
            for (struct callout *c = s->callouts; c != NULL; c = c->next)
                timers_cancel(shard_view(s->inbox.shard).timers, &c->deadline.timer);
            node_unsubscribe(&s->inbox);
        }
    }
}

/* The logins that the thread has are discarded as tasks. */
void callout_fini(struct operator_state *state)
{
    struct service *s;

    for (unsigned i = 0; i < SHARDS_MAX; i++) {
        for (uint32_t at = 0; (s = table_next(&state->services[i], &at)) != NULL;) {
            for (struct callout *c = s->callouts, *next; c != NULL; c = next) {
                next = c->next;
                free_callout(&c->slow.task);
            }
            free(s);
        }
        table_fini(&state->services[i]);
    }
}
