#include "lookupd/http/call.h"

#include "lib/base/text.h"
#include "lib/json/put.h"
#include "lib/nats/nkey.h"
#include "lookupd/registry/members/member.h"

#include <stdio.h>
#include <stdlib.h>

void call_explain(struct api_call *call, int status, const char *message, const char *text)
{
    struct buffer *body = &call->reply->body;

    buffer_fini(body);
    call->reply->status = status;
    call->reply->content_type = "application/json";
    json_put_open(body, NULL, '{');
    json_put_str(body, "message", message);
    if (text != NULL)
        json_put_str(body, "text", text);
    json_put_close(body, '}');
}

void call_refuse(struct api_call *call, int status, const char *message)
{
    call_explain(call, status, message, NULL);
}

void call_refuse_login(struct api_call *call, const char *message)
{
    call_refuse(call, 401, message);
    call->reply->authenticate = "Basic realm=\"natter-lookupd\", charset=\"UTF-8\"";
}

/* --- answers that need those of nodes --------------------------------------------------------- */

struct api_later *call_wait(struct api_call *call, const struct later_kind *kind,
                            size_t state_bytes)
{
    struct api_later *later =
        malloc(sizeof *later + call->registry->member_count * sizeof *later->nodes);
    void *state = calloc(1, state_bytes);

    if (later == NULL || state == NULL || call->facts->later_count >= call->later_max) {
        free(later);
        free(state);
        call_refuse(call, 503, "TOO_MANY_REQUESTS");
        return NULL;
    }
    *later = (struct api_later){.registry = call->registry, .kind = kind, .state = state};
    buffer_init(&later->question, API_ANSWER_MAX);
    memcpy(later->own_account, call->own_account, sizeof later->own_account);
    call->reply->later = later;
    return later;
}

uint32_t later_add_node(struct api_later *later, const struct member *member)
{
    struct later_node *node = &later->nodes[later->node_count];

    snprintf(node->id, sizeof node->id, "%s", member->info.server_id);
    snprintf(node->name, sizeof node->name, "%s", member_name(member));
    node->has_answered = false;
    return later->node_count++;
}

static void on_node_answer(void *arg, uint32_t index, struct bytes json)
{
    struct api_later *later = arg;
    struct member *member = registry_find_id(later->registry, bytes_of_str(later->nodes[index].id));

    later->waiting--;
    if (member != NULL && json.data != NULL && later->kind->take(later, index, member, json))
        later->nodes[index].has_answered = true;
}

void later_ask(struct api_later *later, uint32_t index, struct member *member)
{
    char *payload;

    if (later->question.has_failed ||
        asprintf(&payload, "{%.*s}", BYTES_ARG(buffer_bytes(&later->question))) < 0)
        return;
    if (requests_send_to_node(later->registry, member, later->kind->what,
                              later->question.len > 0 ? payload : "", on_node_answer, later, index))
        later->waiting++;
    free(payload);
}

void later_begin_answer(const struct api_later *later, struct buffer *out)
{
    json_put_open(out, NULL, '{');
    json_put_open(out, "missing_nodes", '[');
    for (uint32_t i = 0; i < later->node_count; i++) {
        if (!later->nodes[i].has_answered)
            json_put_str(out, NULL, later->nodes[i].name);
    }
    json_put_close(out, ']');
}

bool api_later_is_ready(const struct api_later *later)
{
    return later->waiting == 0;
}

void api_later_free(struct api_later *later)
{
    requests_cancel(later->registry, later);
    if (later->kind->fini != NULL)
        later->kind->fini(later);
    buffer_fini(&later->question);
    free(later->state);
    free(later);
}

/* --- parameters ------------------------------------------------------------------------------- */

/* Answers with a code such as "INVALID_ARG_LIMIT". */
static void reject_argument(struct api_call *call, const char *what, const char *name)
{
    char text[64];
    int len = snprintf(text, sizeof text, "%s_ARG_%s", what, name);

    for (int i = 0; i < len; i++) {
        if (text[i] >= 'a' && text[i] <= 'z')
            text[i] = (char)(text[i] - 'a' + 'A');
    }
    call_refuse(call, 400, text);
}

bool call_check_names(struct api_call *call, const char *known)
{
    for (struct bytes rest = call->request->query; known != NULL && rest.len > 0;) {
        struct bytes pair = bytes_take_until(&rest, '&');
        struct bytes name = bytes_take_until(&pair, '=');
        char text[512];

        if (name.len == 0 || text_has_word(known, name))
            continue;
        snprintf(text, sizeof text, "The parameter '%.*s' is unknown. This path takes %s%s.",
                 name.len < 64 ? (int)name.len : 64, name.data,
                 known[0] == '\0' ? "none" : "these: ", known);
        call_explain(call, 400, "UNKNOWN_PARAMETER", text);
        return false;
    }
    return true;
}

/* Whether <text> is what nodes call an account, or stands for several. No name takes the place of such a text. */
static bool is_account(const struct api_call *call, const char *text)
{
    return text[0] == '$' || text[0] == '*' || nkey_is_valid(NKEY_ACCOUNT, text) ||
           subjects_find_account(&call->registry->subjects, bytes_of_str(text)) != NULL ||
           (call->caller->account_count > 0 && caller_may_see(call->caller, bytes_of_str(text)));
}

/* Replaces the name of an account by its key. A limited user learns nothing about the names of others. */
static bool select_by_name(struct api_call *call, char account[CALL_ACCOUNT_SIZE])
{
    bool is_trusted = call->registry->options->trusts_account_names;
    const char *key = NULL;
    uint32_t count = account_names_find(call->registry, account, &key);

    if (is_trusted && count == 1)
        memcpy(account, key, NKEY_TEXT_LEN + 1);
    else if (call->caller->account_count > 0)
        return true; /* the caller may not see it */
    else if (is_trusted && count == 0)
        call_explain(call, 404, "UNKNOWN_ACCOUNT", "No account of this name is in use.");
    else if (count > 1)
        call_explain(call, 409, "AMBIGUOUS_ACCOUNT", "Several accounts have this name. Use a key.");
    else if (count == 1)
        call_explain(call, 400, "UNTRUSTED_ACCOUNT_NAME",
                     "Use the key of this account, or set trust_account_names.");
    return call->reply->status == 200;
}

bool call_account(struct api_call *call, char out[CALL_ACCOUNT_SIZE])
{
    out[0] = '\0';
    if (call->later == NULL && !call_text(call, "account", out, CALL_ACCOUNT_SIZE))
        return false;
    if (out[0] != '\0' && !is_account(call, out) && !select_by_name(call, out))
        return false;
    if (out[0] == '\0')
        memcpy(out, call->own_account, CALL_ACCOUNT_SIZE);
    else
        memcpy(call->own_account, out, CALL_ACCOUNT_SIZE);
    return true;
}

void call_put_name_tag(const struct api_call *call, struct bytes account)
{
    json_put_str_if(&call->reply->body, "name_tag", account_names_get(call->registry, account));
}

void call_put_json(const struct api_call *call, const char *name, const json_t *value, size_t flags)
{
    char *text = json_dumps(value, JSON_COMPACT | flags);

    json_put_raw(&call->reply->body, name, bytes_of_str(text_or_empty(text)));
    call->reply->body.has_failed |= text == nullptr;
    free(text);
}

bool call_text(struct api_call *call, const char *name, char *out, size_t size)
{
    if (http_request_parameter(call->request, name, out, size) != HTTP_PARAMETER_BAD)
        return true;
    reject_argument(call, "INVALID", name);
    return false;
}

bool call_needed_text(struct api_call *call, const char *name, char *out, size_t size)
{
    if (!call_text(call, name, out, size))
        return false;
    if (out[0] == '\0')
        reject_argument(call, "MISSING", name);
    return out[0] != '\0';
}

bool call_number(struct api_call *call, const char *name, struct number_range range, uint64_t *out)
{
    char text[BYTES_U64_MAX + 1];
    enum http_parameter found = http_request_parameter(call->request, name, text, sizeof text);

    *out = range.usual;
    if (found == HTTP_PARAMETER_MISSING)
        return true;
    if (found == HTTP_PARAMETER_FOUND && bytes_to_u64(bytes_of_str(text), range.max, out) &&
        *out >= range.min)
        return true;
    reject_argument(call, "INVALID", name);
    return false;
}

bool call_scope(struct api_call *call, struct subjects_scope *out)
{
    if (!call_account(call, call->account) ||
        !call_text(call, "cluster", call->cluster, sizeof call->cluster))
        return false;
    out->account = bytes_of_str(call->account[0] == '\0' ? REGISTRY_GLOBAL_ACCOUNT : call->account);
    out->cluster = bytes_of_str(call->cluster);
    return true;
}

/* --- pages ------------------------------------------------------------------------------------ */

bool call_page(struct api_call *call, struct page *page)
{
    const struct number_range limits = {.usual = API_LIMIT_USUAL, .max = API_LIMIT_MAX};
    const struct number_range offsets = {.max = INT64_MAX};

    page->total = 0;
    return call_number(call, "limit", limits, &page->limit) &&
           call_number(call, "offset", offsets, &page->offset);
}

bool page_takes(struct page *page)
{
    uint64_t at = page->total++;

    return at >= page->offset && at - page->offset < page->limit;
}

static void put_page_end(const struct page *page, struct buffer *out)
{
    json_put_close(out, ']');
    json_put_number(out, "total", page->total);
    json_put_number(out, "offset", page->offset);
    json_put_number(out, "limit", page->limit);
}

void page_end(const struct page *page, struct buffer *out)
{
    put_page_end(page, out);
    json_put_close(out, '}');
}

bool call_lacks_subjects(const struct api_call *call)
{
    return ignored_interest_count_members(call->registry) > 0;
}

void page_end_subjects(const struct page *page, const struct api_call *call)
{
    struct buffer *out = &call->reply->body;

    put_page_end(page, out);
    if (call_lacks_subjects(call)) {
        json_put_open(out, "incomplete_nodes", '[');
        for (const struct member *m = call->registry->members; m != NULL; m = m->next) {
            if (m->ignored.since_wall_ns == 0)
                continue;
            json_put_str(out, NULL, member_name(m));
        }
        json_put_close(out, ']');
    }
    json_put_close(out, '}');
}
