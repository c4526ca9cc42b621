/* token_users: an issuer, and clients that log in with its tokens. A suite begins with begin(). */
#ifndef NATTER_TESTS_UNIT_BROKER_LOGIN_TOKEN_USERS_H
#define NATTER_TESTS_UNIT_BROKER_LOGIN_TOKEN_USERS_H

#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"

#include <criterion/criterion.h>
#include <sodium.h>
#include <sys/mman.h>
#include <unistd.h>

#define SECRET "0123456789abcdef0123456789abcdef"
#define HS256 "{\"alg\":\"HS256\"}"
#define VALID "\"iss\":\"app\",\"aud\":\"natter\",\"exp\":4000000000"
#define REFUSED "-ERR 'Authorization Violation'\r\n"
#define OWN "permissions { subscribe: [\"user.{{sub}}.>\", chat], publish: [chat, ask] }"

static int secret_fd;

static inline void begin(void)
{
    secret_fd = memfd_create("secret", 0);
    cr_assert_eq(write(secret_fd, SECRET, strlen(SECRET)), (ssize_t)strlen(SECRET));
    fixture_open(2);
    fake_leafs_begin();
}

static inline const char *issuer_with(const char *members)
{
    return text_of("{ issuer: app, audience: natter, secret_file: \"/proc/self/fd/%d\"\n%s }",
                   secret_fd, members);
}

/* The user "backend" may do everything in the account of the end users. */
static inline void trust(const char *members)
{
    configure(text_of("accounts { WEB { users: [ {user: backend, password: x} ]\n"
                      "last_value: [ {subject: \"*.kept\"} ] } }\n"
                      "authorization { tokens: [ %s ] }",
                      issuer_with(text_of("account: WEB\n%s", members))));
}

static inline const char *base64(const void *data, size_t len)
{
    char text[4000];

    return text_of("%s", sodium_bin2base64(text, sizeof text, data, len,
                                           sodium_base64_VARIANT_URLSAFE_NO_PADDING));
}

static inline const char *sign(const char *header, const char *members, const char *secret)
{
    const char *claims = text_of("{%s}", members);
    const char *text =
        text_of("%s.%s", base64(header, strlen(header)), base64(claims, strlen(claims)));
    uint8_t mac[crypto_auth_hmacsha256_BYTES];

    crypto_auth_hmacsha256(mac, (const uint8_t *)text, strlen(text), (const uint8_t *)secret);
    return text_of("%s.%s", text, base64(mac, sizeof mac));
}

static inline const char *connect_with(const char *token)
{
    return text_of("CONNECT "
                   "{\"verbose\":false,\"pedantic\":false,\"headers\":true,\"name\":\"n\",\"auth_"
                   "token\":\"%s\"}\r\n",
                   token);
}

static inline struct client *show(const char *token)
{
    static unsigned count;
    struct client *c = join_saying(count++ % 2, NULL);

    heard(c);
    say(c, connect_with(token));
    return c;
}

static inline const char *token_of(const char *name, const char *more)
{
    return sign(HS256, text_of(VALID ",\"sub\":\"%s\"%s", name, more), SECRET);
}

static inline struct client *end_user(const char *name, const char *more)
{
    struct client *c = show(token_of(name, more));

    cr_assert_str_eq(heard(c), "");
    return c;
}

static inline bool is_accepted(struct client *c, const char *line)
{
    heard(c);
    say(c, line);
    cr_assert_not(peer_is_closing(&c->peer));
    return strstr(heard(c), "Permissions Violation") == NULL;
}

static inline bool may_subscribe(struct client *c, const char *pattern)
{
    return is_accepted(c, text_of("SUB %s 99\r\nUNSUB 99\r\n", pattern));
}

static inline bool may_publish(struct client *c, const char *subject_and_reply)
{
    return is_accepted(c, text_of("PUB %s 0\r\n\r\n", subject_and_reply));
}

static inline const char *token_until(unsigned long long s)
{
    return sign(HS256,
                text_of("\"iss\":\"app\",\"aud\":\"natter\",\"sub\":\"ann\",\"exp\":%llu", s),
                SECRET);
}

#endif
