/* users: the users of the HTTP API, as constant data.
 *
 *     http {
 *         users = [
 *             { user: admin, password: $ADMIN_PASSWORD, role: operator }
 *             { user: prometheus, token: $METRICS_TOKEN, role: viewer }
 *             { user: shop, password: $SHOP_PASSWORD, accounts: [SHOP] }
 *         ]
 *     }
 *
 * Ownership  The texts belong to the configuration tree, which must live as long as the users.
 * Threads    Any. Only users_read() allocates.
 * Limits     USERS_MAX users. */
#ifndef NATTER_LOOKUPD_CONSOLE_ACCESS_USERS_H
#define NATTER_LOOKUPD_CONSOLE_ACCESS_USERS_H

#include "lib/base/conf.h"
#include "lookupd/http/caller.h"

#define USERS_MAX 256
#define USERS_TOKEN_MIN 16 /* bytes; wrong tokens are not limited, so they must be hard to guess */

/* A user has either a password or a token; the other is "". */
struct user {
    const char *name;     /* may be "" if there is a token */
    const char *password; /* may be a bcrypt hash */
    const char *token;
    enum api_role role;
    const char **accounts;  /* the only ones that the user may see; the array belongs to the user */
    uint32_t account_count; /* 0: all */
};

struct users {
    struct user items[USERS_MAX];
    uint32_t count;
    bool is_empty_list; /* which admits nobody, whereas no list admits everybody */
};

static inline bool users_are_required(const struct users *users)
{
    return users->count > 0 || users->is_empty_list;
}

/* Receives each error. The text contains no value of the configuration. */
struct users_listener {
    void (*complain)(void *arg, struct conf_place place, const char *text);
    void *arg;
};

/* Reads the list "http.users"; NULL: there is none. Returns NULL if out of memory, which has been reported. After any
 * other error the result must not be used either, only freed. */
struct users *users_read(const struct conf_value *list, const struct users_listener *listener);

void users_free(struct users *users); /* ignores NULL */

/* Returns the user with this name and a password, or NULL. */
const struct user *users_find_name(const struct users *users, const char *name);

/* Returns the user with this token, or NULL. The time does not depend on how much of a token is right. */
const struct user *users_find_token(const struct users *users, const char *token);

/* Returns the user with the same name, credentials, role and accounts as <former>, or NULL. */
const struct user *users_find_unchanged(const struct users *users, const struct user *former);

#endif
