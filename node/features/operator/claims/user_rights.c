#include "node/features/operator/claims/user_rights.h"

#include "lib/base/clock.h"
#include "lib/base/ip_network.h"
#include "lib/base/time_zone.h"
#include "lib/nats/subject.h"
#include "node/features/operator/claims/user_claims.h"

#include <ctype.h>
#include <stdlib.h>

#define DAY_S 86400
#define ENTRY_BYTES_MAX 4096
#define CALLS_MAX 32 /* of functions in one entry */
/* Limits the bytes that expanding templates may look at. Several tags with several values each give very many
 * combinations, which take time even if none of them is a valid subject. */
#define WORK_MAX (8 * USER_RIGHTS_BYTES_MAX)
#define TOO_MANY "too many permissions"

const char *user_rights_read(struct user_rights *r, const json_t *object, int64_t absent_limit)
{
    const char *error = NULL;
    const json_t *types = nats_jwt_texts(object, "allowed_connection_types", &error);
    const json_t *networks = nats_jwt_member(object, "src");
    const json_t *responses = nats_jwt_object(object, "resp", &error);

    *r = (struct user_rights){
        .responses = responses,
        .responses_max = nats_jwt_number(responses, "max", &error),
        .responses_ttl_ns = nats_jwt_number(responses, "ttl", &error),
        .max_subscriptions = nats_jwt_member(object, "subs") == NULL
                                 ? absent_limit
                                 : nats_jwt_number(object, "subs", &error),
        .max_payload = nats_jwt_member(object, "payload") == NULL
                           ? absent_limit
                           : nats_jwt_number(object, "payload", &error),
        .networks = json_is_string(networks) ? networks : nats_jwt_texts(object, "src", &error),
        .times = nats_jwt_list(object, "times", &error),
        .zone = nats_jwt_text(object, "times_location", &error),
        .is_bearer = nats_jwt_flag(object, "bearer_token", &error),
        .needs_proxy = nats_jwt_flag(object, "proxy_required", &error),
        .has_permissions = responses != NULL};
    for (int i = 0; i < TEMPLATES_LISTS; i++) {
        const json_t *both = nats_jwt_object(object, i < SUBSCRIBE_ALLOW ? "pub" : "sub", &error);

        r->lists[i] = nats_jwt_texts(both, i % 2 == 0 ? "allow" : "deny", &error);
        r->has_permissions |= json_array_size(r->lists[i]) > 0;
    }
    for (size_t i = 0; i < json_array_size(types); i++) {
        unsigned type = user_connection_type(json_string_value(json_array_get(types, i)));

        r->connection_types |= type == 0 ? CONNECTION_OTHER : type;
    }
    r->is_empty = nats_jwt_number(object, "data", &error) == 0 && !r->has_permissions &&
                  r->max_subscriptions == 0 && r->max_payload == 0 && r->zone[0] == '\0' &&
                  json_array_size(r->networks) + json_string_length(r->networks) +
                          json_array_size(r->times) ==
                      0 &&
                  r->connection_types == 0 && !r->is_bearer && !r->needs_proxy;
    return error;
}

/* --- where and when --------------------------------------------------------------------------- */

static const char *check_networks(const json_t *networks, const char *ip)
{
    bool is_list = json_is_array(networks);
    size_t seen = 0, matching = 0;

    for (size_t i = 0; networks != NULL && i < (is_list ? json_array_size(networks) : 1); i++) {
        const json_t *item = is_list ? json_array_get(networks, i) : networks;
        struct bytes rest = bytes_of_str(json_string_value(item));

        do {
            struct bytes part = bytes_take_until(&rest, ',');
            struct bytes word;
            char network[64] = "";

            if (!bytes_take_word(&part, &word) && !is_list)
                continue;
            memcpy(network, word.data, word.len < sizeof network ? word.len : 0);
            if (strchr(network, '/') == NULL || ip_network_check(network) != NULL ||
                bytes_take_word(&part, &word))
                return "src: expected networks such as 10.0.0.0/8";
            seen++;
            matching += ip_networks_contain(network, ip);
        } while (rest.len > 0);
    }
    return seen > 0 && matching == 0 ? "the address is not in src" : NULL;
}

/* Returns the second of the day in "HH:MM:SS", or -1. */
static int64_t read_time(const json_t *range, const char *name)
{
    const char *error = NULL;
    struct bytes rest = bytes_of_str(nats_jwt_text(range, name, &error));
    uint64_t h, m, s;

    return bytes_to_u64(bytes_take_until(&rest, ':'), 23, &h) &&
                   bytes_to_u64(bytes_take_until(&rest, ':'), 59, &m) && bytes_to_u64(rest, 59, &s)
               ? (int64_t)(h * 3600 + m * 60 + s)
               : -1;
}

static const char *check_times(const struct user_rights *r, int64_t now_s, int64_t *ends_s)
{
    int64_t offset_s, later_offset_s;
    int64_t left_s = 0;

    if (!time_zone_offset(r->zone, now_s, &offset_s))
        return "times_location: this system has no such time zone; is tzdata installed?";
    for (size_t i = 0; i < json_array_size(r->times); i++) {
        int64_t start_s = read_time(json_array_get(r->times, i), "start");
        int64_t end_s = read_time(json_array_get(r->times, i), "end");
        /* The seconds until the range next ends. We are inside it if that is at most its length, even across
         * midnight. */
        int64_t until_s = (end_s - (now_s + offset_s) % DAY_S + DAY_S) % DAY_S;

        if (start_s < 0 || end_s < 0)
            return "times: expected a start and an end such as 08:00:00";
        if (until_s > left_s && until_s <= (end_s - start_s + DAY_S) % DAY_S)
            left_s = until_s;
    }
    if (left_s == 0)
        return "the time of day is not in times";
    if (time_zone_offset(r->zone, now_s + left_s, &later_offset_s) &&
        left_s > later_offset_s - offset_s)
        left_s -= later_offset_s - offset_s; /* summer time begins or ends meanwhile */
    if (*ends_s == 0 || now_s + left_s < *ends_s)
        *ends_s = now_s + left_s;
    return NULL;
}

const char *user_rights_check(const struct user_rights *r, const struct user_admission *at,
                              int64_t *ends_s)
{
    const char *error = check_networks(r->networks, at->ip);

    if (r->needs_proxy)
        return "proxy_required: natter-node has no trusted proxies";
    if (!user_allows_connection(&(struct user){.connection_types = r->connection_types}, at->type))
        return "connection type is not allowed";
    if (error != NULL || json_array_size(r->times) == 0)
        return error;
    return check_times(r, (int64_t)(at->wall_ns / CLOCK_NS_PER_SEC), ends_s);
}

/* --- permissions ------------------------------------------------------------------------------ */

struct granting {
    const struct nats_jwt *user; /* NULL: the entries are no templates */
    const struct account_claims *account;
    /* The current list: publish allow, publish deny, subscribe allow, subscribe deny. So the odd ones deny. */
    int list;
    struct buffer entry; /* the one that is being made */
    struct buffer text;  /* the entries of one list after the other, each ended by NUL */
    uint32_t counts[TEMPLATES_LISTS];
    struct {
        struct bytes call;
        const char *value;
    } chosen[CALLS_MAX]; /* for the calls in <entry> so far. Equal calls get the same value */
    size_t work;
    const char **flaw; /* gets the error of an entry; NULL: that error refuses the user */
    const char *error;
};

/* Handles an entry that is no valid subject. Only an "allow" entry of a template may be left out silently, for example
 * if the user lacks its tag. Leaving out a "deny" entry would allow more. */
static void drop_entry(struct granting *g)
{
    if (g->user == NULL)
        g->error = "invalid subject in permissions";
    else if (g->list == PUBLISH_DENY || g->list == SUBSCRIBE_DENY)
        g->error = "a deny entry of the template gives no valid subject";
}

static void add_entry(struct granting *g, struct bytes text)
{
    struct permission_entry entry;

    g->work += text.len;
    if (!permission_entry_parse(&entry, text, g->list >= SUBSCRIBE_ALLOW)) {
        drop_entry(g);
        return;
    }
    buffer_put(&g->text, text);
    buffer_put(&g->text, bytes_of("", 1));
    if (++g->counts[g->list] > PERMISSION_ENTRIES_MAX || g->text.has_failed)
        g->error = TOO_MANY;
}

/* Returns the value of a <tag> of the form "<key>:<value>", or NULL. <key> is converted to lower case, but the tag is
 * not. */
static const char *value_of_tag(const char *tag, struct bytes key)
{
    for (size_t i = 0; i < key.len; i++) {
        if ((unsigned char)tag[i] != tolower((unsigned char)key.data[i]))
            return NULL;
    }
    return tag[key.len] == ':' ? tag + key.len + 1 : NULL;
}

static void expand(struct granting *g, struct bytes rest, size_t depth);

/* Inserts <value> for a call, and expands the <rest>. A value with a blank is refused: "secret.a b" would mean the
 * subject "secret.a" in the queue group "b", and a deny entry would then apply only to that group. */
static void expand_with(struct granting *g, const char *value, struct bytes rest, size_t depth)
{
    size_t len = g->entry.len;

    g->work += strlen(value);
    g->chosen[depth].value = value;
    if (!bytes_is_word(bytes_of_str(value))) {
        drop_entry(g);
        return;
    }
    buffer_put_str(&g->entry, value);
    expand(g, rest, depth + 1);
    g->entry.len = len;
}

static void expand_tags(struct granting *g, const json_t *tags, struct bytes key, struct bytes rest,
                        size_t depth)
{
    size_t found = 0;

    for (size_t i = 0; i < json_array_size(tags) && g->error == NULL; i++) {
        const char *value = value_of_tag(json_string_value(json_array_get(tags, i)), key);

        if ((g->work += key.len + 1) > WORK_MAX)
            g->error = TOO_MANY;
        else if (value != NULL)
            expand_with(g, value, rest, depth);
        found += value != NULL;
    }
    if (found == 0)
        drop_entry(g);
}

/* End users often choose their names, and one named "*" must not get the subjects of all others. */
static void expand_name(struct granting *g, const char *name, struct bytes rest, size_t depth)
{
    if (subject_has_wildcard(bytes_of_str(name)))
        drop_entry(g);
    else
        expand_with(g, name, rest, depth);
}

static void expand_call(struct granting *g, struct bytes call, struct bytes rest, size_t depth)
{
    bool is_of_account = call.len > 8 && strncasecmp(call.data, "account-", 8) == 0;
    struct bytes function = bytes_after(call, is_of_account ? 8 : 0);

    if (bytes_equal_nocase(function, "name()"))
        expand_name(g, is_of_account ? g->account->name : g->user->name, rest, depth);
    else if (bytes_equal_nocase(function, "subject()"))
        expand_with(g, is_of_account ? g->account->key : g->user->subject, rest, depth);
    else if (bytes_skip(&call, is_of_account ? "account-tag(" : "tag(") && call.len > 0 &&
             call.data[call.len - 1] == ')') {
        expand_tags(g, is_of_account ? g->account->tags : g->user->tags,
                    bytes_of(call.data, call.len - 1), rest, depth);
    } else {
        g->error = "unknown function in the template";
    }
}

/* Expands the <rest> of a template behind g->entry, recursively. A "call" is a part such as {{tag(team)}}, and <depth>
 * counts the calls so far. A tag can have several values, and each combination of values becomes an entry. */
static void expand(struct granting *g, struct bytes rest, size_t depth)
{
    const char *open = memmem(rest.data, rest.len, "{{", 2);
    const char *close = open == NULL ? NULL : strstr(open, "}}");
    struct bytes call;

    buffer_put(&g->entry,
               bytes_of(rest.data, close == NULL ? rest.len : (size_t)(open - rest.data)));
    if (g->entry.has_failed || (g->work += rest.len + 1) > WORK_MAX ||
        (close != NULL && depth == CALLS_MAX)) {
        g->error = TOO_MANY;
        return;
    }
    if (close == NULL) {
        add_entry(g, buffer_bytes(&g->entry));
        return;
    }
    rest = bytes_after(rest, (size_t)(close + 2 - rest.data));
    open += 2 + strspn(open + 2, " \t");
    while (close > open && isblank((unsigned char)close[-1]))
        close--;
    g->chosen[depth].call = call = bytes_of(open, (size_t)(close - open));
    for (size_t i = 0; i < depth; i++) {
        if (bytes_equal(g->chosen[i].call, call)) {
            expand_with(g, g->chosen[i].value, rest, depth);
            return;
        }
    }
    expand_call(g, call, rest, depth);
}

static void collect_list(struct granting *g, const struct user_rights *r)
{
    const json_t *list = r->lists[g->list];
    char memory[ENTRY_BYTES_MAX];

    for (size_t i = 0; i < json_array_size(list) && g->error == NULL; i++) {
        struct bytes text = bytes_of_str(json_string_value(json_array_get(list, i)));

        g->entry = buffer_over(memory, sizeof memory);
        if (g->user == NULL)
            add_entry(g, text);
        else
            expand(g, text, 0);
        if (g->error != NULL && g->flaw != NULL && !g->text.has_failed &&
            g->counts[g->list] < PERMISSION_ENTRIES_MAX) {
            *g->flaw = g->error;
            g->error = NULL;
            if (g->list % 2 == 1)
                add_entry(g, bytes_of_str(">"));
        }
    }
    g->entry = (struct buffer){0};
    /* An empty "allow" list would allow everything. So if the list has lost all its entries, deny ">". nats-server does
     * the same for publishing if the token has an empty "allow" list and a "deny" list with entries. */
    if (g->list % 2 == 1 && r->lists[g->list - 1] != NULL && g->counts[g->list - 1] == 0 &&
        (json_array_size(r->lists[g->list - 1]) > 0 ||
         (g->list == PUBLISH_DENY && json_array_size(list) > 0)))
        add_entry(g, bytes_of_str(">"));
}

static bool fill_lists(struct permissions *p, const uint32_t *counts, const char *text)
{
    struct permission_list *lists[] = {&p->publish_allow, &p->publish_deny, &p->subscribe_allow,
                                       &p->subscribe_deny};
    struct permission_entry entry;

    for (int list = 0; list < TEMPLATES_LISTS; list++) {
        for (uint32_t i = 0; i < counts[list]; i++, text += strlen(text) + 1) {
            if (!permission_entry_parse(&entry, bytes_of_str(text), true) ||
                !permission_list_add(lists[list], &entry))
                return false;
        }
    }
    return true;
}

/* If it fails without a g->error, memory has run out. */
static bool grant(const struct user_rights *r, struct granting *g, struct granted *out)
{
    *out = (struct granted){0};
    if (!r->has_permissions)
        return true;
    buffer_init(&g->text, USER_RIGHTS_BYTES_MAX);
    for (g->list = 0; g->list < TEMPLATES_LISTS && g->error == NULL; g->list++)
        collect_list(g, r);
    out->text = g->error != NULL ? NULL : bytes_dup(buffer_bytes(&g->text));
    out->permissions = out->text == NULL ? NULL : calloc(1, sizeof *out->permissions);
    buffer_fini(&g->text);
    if (out->permissions == NULL || !fill_lists(out->permissions, g->counts, out->text))
        return false;
    if (r->responses != NULL)
        permissions_allow_responses(out->permissions, r->responses_max, r->responses_ttl_ns);
    return true;
}

const char *user_rights_grant(const struct user_rights *r, const struct nats_jwt *user,
                              const struct account_claims *account, struct granted *out)
{
    struct granting g = {.user = user, .account = account};

    if (grant(r, &g, out))
        return NULL;
    return g.error != NULL ? g.error : "out of memory";
}

bool user_rights_grant_defaults(const json_t *defaults, struct granted *out, const char **flaw)
{
    struct user_rights rights;
    struct granting g = {.flaw = flaw, .error = user_rights_read(&rights, defaults, 0)};

    *out = (struct granted){0};
    if (g.error == NULL && grant(&rights, &g, out))
        return true;
    if (g.error == NULL)
        return false;
    *flaw = g.error;
    granted_fini(out);
    *out = (struct granted){.permissions = calloc(1, sizeof *out->permissions)};
    return out->permissions != NULL &&
           fill_lists(out->permissions, (uint32_t[]){0, 1, 0, 1}, ">\0>"); /* deny all */
}

void granted_fini(struct granted *granted)
{
    permissions_free(granted->permissions);
    free(granted->text);
}
