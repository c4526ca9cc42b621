#include "lookupd/console/access/users.h"

#include "lib/base/secret.h"
#include "lib/base/suggest.h"
#include "lib/base/text.h"
#include "lib/login/password.h"
#include "lookupd/registry/catalog/subjects.h"

#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#define NAME_BYTES_MAX 255

struct reading {
    const struct users_listener *listener;
    struct users *users;
};

static void complain(struct reading *r, struct conf_place place, const char *text)
{
    char line[sizeof "http.users: " + UNKNOWN_KEY_TEXT_MAX];

    snprintf(line, sizeof line, "http.users: %s", text);
    r->listener->complain(r->listener->arg, place, line);
}

static void read_text(struct reading *r, const struct conf_value *value, void *field)
{
    const char **out = field;

    if (!conf_is_text(value) || strlen(value->text) != value->text_len)
        complain(r, value->place, "expected a string");
    else if (value->text[0] == '\0')
        complain(r, value->place, "the value is empty");
    else
        *out = value->text;
}

static void read_role(struct reading *r, const struct conf_value *value, void *field)
{
    enum api_role *out = field;

    if (conf_is_text(value) && strcasecmp(value->text, "viewer") == 0)
        *out = ROLE_VIEWER;
    else if (conf_is_text(value) && strcasecmp(value->text, "operator") == 0)
        *out = ROLE_OPERATOR;
    else
        complain(r, value->place, "expected the role viewer or operator");
}

static void read_account(struct reading *r, const struct conf_value *value, struct user *user)
{
    const char *name = NULL;

    read_text(r, value, &name);
    if (name == NULL)
        return;
    /* For /events, "*" means all accounts. */
    if (strcmp(name, "*") == 0 || strlen(name) > SUBJECTS_ACCOUNT_MAX)
        complain(r, value->place, "expected the name of an account, with up to 255 bytes");
    else
        user->accounts[user->account_count++] = name;
}

/* An empty list is an error: it must not mean all accounts. */
static void read_accounts(struct reading *r, const struct conf_value *list, void *field)
{
    struct user *user = field;
    size_t count = 0;

    if (list->kind != CONF_ARRAY || list->first == NULL) {
        complain(r, list->place, "expected an array with at least one account, such as [SHOP]");
        return;
    }
    for (const struct conf_value *value = list->first; value != NULL; value = value->next)
        count++;
    free(user->accounts);
    user->account_count = 0;
    user->accounts = calloc(count, sizeof *user->accounts);
    if (user->accounts == NULL) {
        complain(r, list->place, "out of memory");
        return;
    }
    for (const struct conf_value *value = list->first; value != NULL; value = value->next)
        read_account(r, value, user);
}

/* The same as the node's tables of keys: see node/config/read/block.h. */
struct block_key {
    const char *names; /* the key and then its aliases, separated by spaces */
    void (*read)(struct reading *r, const struct conf_value *value, void *field);
    size_t offset;
};

static const struct block_key http_user_keys[] = {
    {"user username", read_text, offsetof(struct user, name)},
    {"password pass", read_text, offsetof(struct user, password)},
    {"token", read_text, offsetof(struct user, token)},
    {"role", read_role, offsetof(struct user, role)},
    {"accounts", .read = read_accounts},
    {}};

static void complain_of_key(struct reading *r, const struct conf_value *value)
{
    char list[128] = "";
    char text[UNKNOWN_KEY_TEXT_MAX];

    for (const struct block_key *row = http_user_keys; row->names != NULL; row++) {
        size_t len = strlen(list);

        snprintf(list + len, sizeof list - len, "%s%.*s", len == 0 ? "" : ", ",
                 (int)strcspn(row->names, " "), row->names);
    }
    if (!unknown_key_describe(value, list, text)) {
        const char *last = strrchr(list, ',');

        snprintf(text, sizeof text, "expected the fields %.*s and%s", (int)(last - list), list,
                 last + 1);
    }
    complain(r, value->key_place, text);
}

static void read_field(struct reading *r, const struct conf_value *value, struct user *user)
{
    const struct block_key *row = http_user_keys;

    while (row->names != NULL && !text_has_word_nocase(row->names, value->key))
        row++;
    if (row->names != NULL)
        row->read(r, value, (char *)user + row->offset);
    else if (!value->used_as_variable)
        complain_of_key(r, value);
}

/* Returns what is wrong with the user, or NULL. */
static const char *check_user(const struct users *users, const struct user *user)
{
    bool has_password = user->password[0] != '\0';
    bool has_token = user->token[0] != '\0';
    const char *error =
        secret_check_placeholder(bytes_of_str(has_token ? user->token : user->password));

    if (has_password == has_token)
        return "a user needs either a password or a token";
    if (error != nullptr)
        return error;
    if (has_password && user->name[0] == '\0')
        return "a password needs a user";
    if (strchr(user->name, ':') != NULL || strlen(user->name) > NAME_BYTES_MAX)
        return "a user name must be at most 255 bytes long, without a colon";
    if (has_password && users_find_name(users, user->name) != NULL)
        return "there are two users with this name";
    if (password_is_hash(user->password) && password_is_damaged(user->password))
        return "damaged bcrypt hash: no password matches it; create a new one";
    if (has_token && password_is_hash(user->token))
        return "a token cannot be a bcrypt hash; use a password instead";
    if (has_token && strlen(user->token) < USERS_TOKEN_MIN)
        return "a token needs at least 16 bytes; 'openssl rand -hex 16' prints a good one";
    if (user->account_count > 0 && user->role != ROLE_VIEWER)
        return "a user with accounts must be a viewer, because an operator acts on all accounts";
    return NULL;
}

static void read_user(struct reading *r, const struct conf_value *map)
{
    struct user user = {.name = "", .password = "", .token = "", .role = ROLE_VIEWER};
    const char *problem;

    if (map->kind != CONF_MAP) {
        complain(r, map->place, "expected a map for each user");
        return;
    }
    for (const struct conf_value *value = map->first; value != NULL; value = value->next)
        read_field(r, value, &user);
    problem = r->users->count == USERS_MAX ? "there are more than 256 users"
                                           : check_user(r->users, &user);
    if (problem != NULL) {
        complain(r, map->place, problem);
        free(user.accounts);
    } else {
        r->users->items[r->users->count++] = user;
    }
}

struct users *users_read(const struct conf_value *list, const struct users_listener *listener)
{
    struct reading r = {.listener = listener, .users = calloc(1, sizeof *r.users)};

    if (r.users == NULL) {
        complain(&r, (struct conf_place){0}, "out of memory");
        return NULL;
    }
    r.users->is_empty_list = list != nullptr && list->kind == CONF_ARRAY && list->first == nullptr;
    if (list != NULL && list->kind != CONF_ARRAY)
        complain(&r, list->place, "expected an array of users");
    else if (list != NULL)
        for (const struct conf_value *map = list->first; map != NULL; map = map->next)
            read_user(&r, map);
    return r.users;
}

void users_free(struct users *users)
{
    for (uint32_t i = 0; users != NULL && i < users->count; i++)
        free(users->items[i].accounts);
    free(users);
}

const struct user *users_find_name(const struct users *users, const char *name)
{
    for (uint32_t i = 0; i < users->count; i++) {
        const struct user *user = &users->items[i];

        if (user->password[0] != '\0' && strcmp(user->name, name) == 0)
            return user;
    }
    return NULL;
}

const struct user *users_find_token(const struct users *users, const char *token)
{
    const struct user *found = NULL;

    for (uint32_t i = 0; i < users->count; i++) {
        const struct user *user = &users->items[i];

        if (user->token[0] != '\0' && secret_is_equal(user->token, token))
            found = user;
    }
    return found;
}

static bool is_same_user(const struct user *a, const struct user *b)
{
    bool is_same = strcmp(a->name, b->name) == 0 && strcmp(a->password, b->password) == 0 &&
                   strcmp(a->token, b->token) == 0 && a->role == b->role &&
                   a->account_count == b->account_count;

    for (uint32_t i = 0; is_same && i < a->account_count; i++)
        is_same = strcmp(a->accounts[i], b->accounts[i]) == 0;
    return is_same;
}

const struct user *users_find_unchanged(const struct users *users, const struct user *former)
{
    for (uint32_t i = 0; i < users->count; i++) {
        if (is_same_user(&users->items[i], former))
            return &users->items[i];
    }
    return nullptr;
}
