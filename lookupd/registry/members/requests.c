#include "lookupd/registry/members/requests.h"

#include "lib/base/buffer.h"
#include "lib/base/list.h"
#include "lib/base/random.h"
#include "lib/nats/parser.h"
#include "lib/nats/version.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/server_session.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* Clients may subscribe to "_INBOX.>" in every account, so users with limited permissions can answer as well. */
#define SYSTEM_INBOX "$SYS._INBOX."
#define CLIENT_INBOX "_INBOX."

#define TOKEN_DIGITS 16
#define INBOXES_MAX 4096 /* accounts that are remembered for each member */

static bool has_token(const void *item, const void *key)
{
    return ((const struct request *)item)->token == *(const uint64_t *)key;
}

static uint32_t hash_token(uint64_t token)
{
    return (uint32_t)(token ^ token >> 32) | 1;
}

static struct request *find_request(const struct requests *requests, uint64_t token)
{
    return table_find(&requests->by_token, hash_token(token), has_token, &token);
}

static void remove_request(struct requests *requests, struct request *request)
{
    table_remove(&requests->by_token, hash_token(request->token), request);
    QUEUE_REMOVE(requests, request);
}

/* --- inboxes ---------------------------------------------------------------------------------- */

static bool is_system(const struct member *member, struct bytes account)
{
    return bytes_equal_str(account, member_system_account(member));
}

static bool is_account(const void *item, const void *key)
{
    return bytes_equal_str(*(const struct bytes *)key, item);
}

/* Subscribes to the answers in <account> until the member leaves. A repeated RS+ does no harm, so the account need not
 * be remembered if there are too many, or memory runs out. */
static void open_inbox(struct registry *registry, struct member *member, struct bytes account)
{
    char memory[SUBJECTS_ACCOUNT_MAX + 256];
    struct buffer line = buffer_over(memory, sizeof memory);
    char *name;

    if (table_find(&member->inboxes, bytes_hash(account), is_account, &account) != NULL)
        return;
    BUFFER_FORMAT(&line, "RS+ % " CLIENT_INBOX "%." SERVER_INFO_LOOKUPD_INBOX "*\r\n", account,
                  bytes_of_str(registry->server_id));
    server_session_send(member->session, buffer_bytes(&line));
    name = table_count(&member->inboxes) < INBOXES_MAX ? bytes_dup(account) : NULL;
    if (name != NULL && !table_add(&member->inboxes, bytes_hash(account), name))
        free(name);
}

/* A reload can make a nats-server forget the interest in an account. So the next request after one without an answer
 * subscribes again. */
static void doubt_inbox(const struct request *request)
{
    struct bytes account = bytes_of(request->account, request->account_len);
    struct table *inboxes = request->member == NULL ? NULL : &request->member->inboxes;
    char *name =
        inboxes == NULL ? NULL : table_find(inboxes, bytes_hash(account), is_account, &account);

    if (name == NULL)
        return;
    table_remove(inboxes, bytes_hash(account), name);
    free(name);
}

/* --- sending ---------------------------------------------------------------------------------- */

static void introduce(struct request *request, const struct request_client *client)
{
    request->is_introduced = true;
    if (request->introduced != NULL)
        request->introduced(request->arg, client);
}

/* Passes the answer on, and frees the request. */
static void end_request(struct registry *registry, struct request *request, struct bytes json)
{
    if (!request->is_introduced && (json.data != NULL || request->is_at_leaf))
        introduce(request,
                  &(struct request_client){.ip = bytes_of("", 0), .name = bytes_of("", 0)});
    remove_request(&registry->requests, request);
    if (request->answered != NULL)
        request->answered(request->arg, request->tag, json);
    free(request);
}

static void send_request(struct registry *registry, const struct request *request,
                         const struct request_text *text)
{
    const char *inbox = request->account_len == 0 ? SYSTEM_INBOX : CLIENT_INBOX;
    const char *infix = request->account_len == 0 ? "" : SERVER_INFO_LOOKUPD_INBOX;
    struct buffer line;

    if (request->account_len > 0)
        open_inbox(registry, request->member, text->account);
    buffer_init(&line, SERVER_SESSION_LINE_MAX);
    BUFFER_FORMAT(&line, "RMSG % % ", text->account, text->subject);
    buffer_printf(&line, "%s%s.%s%016" PRIx64 " %zu\r\n%s\r\n", inbox, registry->server_id, infix,
                  request->token, strlen(text->payload), text->payload);
    if (!line.has_failed)
        server_session_send(request->member->session, buffer_bytes(&line));
    buffer_fini(&line);
}

bool requests_send(struct registry *registry, struct member *member,
                   const struct request_text *text, request_answered_fn *answered, void *arg,
                   uint32_t tag)
{
    struct requests *requests = &registry->requests;
    size_t account_len = is_system(member, text->account) ? 0 : text->account.len;
    struct request *request;
    uint64_t token;

    /* A tenant sees the tokens of its own instances, and must not be able to compute those of others. */
    if (table_count(&requests->by_token) >= REQUESTS_MAX || !random_secure(&token, sizeof token))
        return false;
    request = calloc(1, sizeof *request + account_len);
    if (request == NULL)
        return false;
    *request = (struct request){.token = token,
                                .member = member,
                                .due_ns = registry->now_ns + REQUESTS_WAIT_NS,
                                .answered = answered,
                                .introduced = text->introduced,
                                .arg = arg,
                                .tag = tag,
                                .account_len = (uint32_t)account_len};
    if (account_len > 0)
        memcpy(request->account, text->account.data, account_len);
    if (find_request(requests, request->token) != NULL ||
        !table_add(&requests->by_token, hash_token(request->token), request)) {
        free(request);
        return false;
    }
    QUEUE_ADD(requests, request);
    send_request(registry, request, text);
    return true;
}

bool requests_send_to_node(struct registry *registry, struct member *member, const char *what,
                           const char *payload, request_answered_fn *answered, void *arg,
                           uint32_t tag)
{
    char subject[256];
    int len =
        snprintf(subject, sizeof subject, "$SYS.REQ.SERVER.%s.%s", member->info.server_id, what);
    const struct request_text text = {.account = bytes_of_str(member_system_account(member)),
                                      .subject = bytes_of(subject, (size_t)len),
                                      .payload = payload};

    return requests_send(registry, member, &text, answered, arg, tag);
}

void requests_cancel(struct registry *registry, const void *arg)
{
    for (struct request *r = registry->requests.oldest; r != NULL; r = r->newer) {
        if (r->arg != arg)
            continue;
        r->answered = NULL;
        r->introduced = NULL;
        r->account_len = 0;
    }
}

void requests_drop(struct registry *registry, struct request *request)
{
    request->answered = NULL;
    request->introduced = NULL;
    end_request(registry, request, bytes_of(NULL, 0));
}

/* --- receiving -------------------------------------------------------------------------------- */

static bool read_token(struct bytes text, uint64_t *token)
{
    *token = 0;
    for (size_t i = 0; i < text.len; i++) {
        char c = text.data[i];

        if ((c < '0' || c > '9') && (c < 'a' || c > 'f'))
            return false;
        *token = *token << 4 | (uint64_t)(c <= '9' ? c - '0' : c - 'a' + 10);
    }
    return text.len == TOKEN_DIGITS;
}

/* Returns the request that <inbox> belongs to, if the session's server was asked in this account; or NULL. */
static struct request *find_by_inbox(const struct server_session *session, struct bytes account,
                                     struct bytes inbox)
{
    const struct registry *registry = session->registry;
    bool is_for_node = is_system(session->member, account);
    struct request *request;
    uint64_t token;

    if (!bytes_skip(&inbox, is_for_node ? SYSTEM_INBOX : CLIENT_INBOX) ||
        !bytes_skip(&inbox, registry->server_id) || !bytes_skip(&inbox, ".") ||
        !bytes_skip(&inbox, is_for_node ? "" : SERVER_INFO_LOOKUPD_INBOX) ||
        !read_token(inbox, &token))
        return NULL;
    request = find_request(&registry->requests, token);
    if (request == NULL || request->member != session->member)
        return NULL;
    if (request->answered == NULL) /* it was cancelled, and has forgotten its account */
        return request;
    /* An account that imports the request as a stream learns its token too. */
    if (is_for_node)
        return request->account_len == 0 ? request : NULL;
    return bytes_equal(bytes_of(request->account, request->account_len), account) ? request : NULL;
}

/* Reads "<allowed or denied>[[ user <hash>] <cid> <ip> <name>]". */
static bool read_client(struct bytes text, struct request_client *client)
{

    *client = (struct request_client){
        .is_denied = bytes_skip(&text, "denied"), .ip = bytes_of("", 0), .name = bytes_of("", 0)};
    if (!client->is_denied && !bytes_skip(&text, "allowed"))
        return false;
    if (text.len == 0)
        return true;
    if (bytes_skip(&text, " user") && !bytes_take_u64(&text, UINT32_MAX, &client->user))
        return false;
    if (!bytes_take_u64(&text, INT64_MAX, &client->cid) || !bytes_take_word(&text, &client->ip))
        return false;
    bytes_skip(&text, " ");
    client->name = text;
    return client->ip.len <= REQUEST_CLIENT_IP_MAX && text.len <= SERVER_INFO_CLIENT_NAME_MAX;
}

static void receive_client(struct registry *registry, struct request *request, struct bytes text)
{
    struct request_client client;

    if (!read_client(text, &client))
        return;
    request->is_at_leaf = client.cid == 0;
    if (client.is_denied || !request->is_at_leaf) /* the leaf node may still deny it */
        introduce(request, &client);
    if (client.is_denied)
        end_request(registry, request, bytes_of(NULL, 0));
}

bool requests_receive(struct server_session *session, struct bytes account,
                      const struct event *message)
{
    bool is_client = session->member->info.natter_proto == NATTER_PROTOCOL &&
                     bytes_equal_str(message->subject, SERVER_INFO_CLIENT_SUBJECT);
    struct request *request =
        find_by_inbox(session, account, is_client ? message->reply : message->subject);
    /* A message with headers only is how nodes say that nobody can answer. */
    struct bytes body = bytes_after(message->payload, message->header_len);

    if (request == NULL)
        return false;
    /* A leaf node answers "denied" in the place of its client. That says nothing about a client of the node itself. */
    if (is_client || (!request->is_introduced && bytes_equal_str(body, "denied")))
        receive_client(session->registry, request, body);
    else if (!bytes_equal_str(body, "denied"))
        end_request(session->registry, request, body);
    return true;
}

/* --- time ------------------------------------------------------------------------------------- */

void requests_member_left(struct registry *registry, const struct member *member)
{
    for (struct request *r = registry->requests.oldest; r != NULL; r = r->newer) {
        if (r->member == member)
            r->member = NULL;
    }
}

void requests_tick(struct registry *registry)
{
    struct requests *requests = &registry->requests;

    while (requests->oldest != NULL && requests->oldest->due_ns <= registry->now_ns) {
        doubt_inbox(requests->oldest);
        end_request(registry, requests->oldest, bytes_of(NULL, 0));
    }
}

uint64_t requests_next_due(const struct registry *registry)
{
    const struct request *oldest = registry->requests.oldest;

    return oldest == NULL ? UINT64_MAX : oldest->due_ns;
}

void requests_fini(struct registry *registry)
{
    struct requests *requests = &registry->requests;

    while (requests->oldest != NULL) {
        struct request *request = requests->oldest;

        remove_request(requests, request);
        free(request);
    }
    table_fini(&requests->by_token);
}

void requests_check(const struct requests *requests)
{
    uint32_t count = 0;

    table_check(&requests->by_token);
    for (const struct request *r = requests->oldest; r != NULL; r = r->newer) {
        assert(find_request(requests, r->token) == r);
        assert(r->newer == NULL ? requests->newest == r : r->newer->due_ns >= r->due_ns);
        count++;
    }
    assert(count == table_count(&requests->by_token) && count <= REQUESTS_MAX);
}
