/* server_list: the servers that a client may use: those that were given, and those that they advertise.
 *
 * Ownership  Owns its texts, and overwrites them in the end, because they may contain passwords.
 * Threads    One at a time. */
#ifndef NATTER_LIB_NATS_SERVER_LIST_H
#define NATTER_LIB_NATS_SERVER_LIST_H

#include "lib/base/url.h"
#include "lib/nats/server_info.h"

#define SERVER_LIST_COMMA_HINT "(a comma in a password is written %2C)"

constexpr size_t SERVER_LIST_GIVEN_MAX = 64;
constexpr size_t SERVER_LIST_MAX = 256;
constexpr size_t SERVER_LIST_PROBLEM_SIZE = 256;

struct server {
    char *url;
    char *tls_name; /* what its certificate must contain */
    bool is_advertised;
    bool is_cut;      /* see url_is_cut() */
    bool has_refused; /* the last login */
};

struct server_list {
    struct server items[SERVER_LIST_MAX];
    size_t count;
    bool has_user;   /* a URL contains credentials */
    bool has_tls;    /* a URL begins with tls:// */
    char shown[768]; /* the given ones without users and passwords, for messages to the user */
};

/* Replaces the servers by those in "nats://a:4222, b". A zeroed list is empty. Returns false, leaves the list as it is,
 * and writes the <problem>, in which <source> names the text. */
bool server_list_read(struct server_list *list, const char *text, const char *source,
                      char problem[SERVER_LIST_PROBLEM_SIZE]);
void server_list_fini(struct server_list *list);

/* Fills an empty list with the servers of <from>, in random order. */
void server_list_shuffle(struct server_list *list, const struct server_list *from);

/* Moves the first server to the end. */
void server_list_rotate(struct server_list *list);

/* Replaces the advertised servers by the <urls> that the first server has sent. They get its credentials. An IP address
 * needs a certificate for that server's name, and with <trusts_one_name> every host does. */
void server_list_learn(struct server_list *list, const struct server_urls *urls,
                       bool trusts_one_name);

/* Parses the URL of a NATS server, and fills in the default host and port. */
bool server_list_parse(const char *text, struct url *out);

#endif
