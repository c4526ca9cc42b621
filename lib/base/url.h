/* url: splits the URL of a server, or only its address.
 *
 *     nats://ali:secret@[::1]:4222/x     scheme "nats", user "ali", password "secret", host "::1", port 4222, path "/x"
 *     example.com, ::1, :4222            every part may be missing
 *
 * Callers decide which schemes and parts they accept, and supply the defaults.
 *
 * Ownership  The parts point into the text.
 * Threads    Any. Only buffers allocate. */
#ifndef NATTER_LIB_BASE_URL_H
#define NATTER_LIB_BASE_URL_H

#include "lib/base/buffer.h"

constexpr size_t URL_HOST_MAX = 255;
constexpr size_t URL_ADDRESS_SIZE = URL_HOST_MAX + sizeof "[]:65535";

#define URL_BAD_ESCAPE                                                                             \
    "in a user or password, two hexadecimal digits follow '%'; a '%' itself is written %25"

struct url {
    struct bytes scheme; /* without "://" */
    bool has_user;
    bool has_password;
    struct bytes user; /* both still have their escapes: see url_decode() */
    struct bytes password;
    struct bytes address;        /* host and port, as written */
    struct bytes path;           /* with the query and the fragment */
    char host[URL_HOST_MAX + 1]; /* without brackets */
    uint16_t port;               /* 0: none */
};

/* The meaning of an '@' that follows a '/', '?' or '#'. */
enum url_kind {
    URL_WITH_PATH,   /* to the path, as in RFC 3986 */
    URL_WITHOUT_PATH /* it ends the password, as for NATS clients */
};

/* Returns false if the host or the port is invalid. The other parts are set in any case. */
bool url_parse(struct bytes text, enum url_kind kind, struct url *out);

/* Removes a byte, or an escape such as "%40", from the front of *text, which is not empty. Returns -1 if the escape is
 * invalid. */
int url_take_byte(struct bytes *text);

/* Replaces escapes such as "%40", and appends a NUL. <out> has room for text.len + 1 bytes, or is nullptr to only check
 * the text. Returns false if an escape is invalid or stands for a NUL. */
bool url_decode(struct bytes text, char *out);

/* Appends <text> as a component of a path or a value in a query. Everything except letters,
 * digits and "-._~" becomes %XX. */
void url_put_escaped(struct buffer *out, struct bytes text);

/* Appends "name=value&", unless <value> is NULL. */
void url_put_argument(struct buffer *out, const char *name, const char *value);

/* Writes "host:port", with brackets around an IPv6 address. */
void url_write_address(char out[URL_ADDRESS_SIZE], const char *host, uint16_t port);

/* Whether <url> may be the beginning of a password with a comma, as in "nats://ali:se,cret@host". Do not print it then.
 * <rest> is what follows it in a list of URLs. */
bool url_is_cut(const char *url, const char *rest);

#endif
