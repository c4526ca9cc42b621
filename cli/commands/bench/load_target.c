#include "cli/commands/bench/load_target.h"

#include "cli/base/report.h"
#include "cli/client/connection.h"
#include "cli/load/fail.h"
#include "lib/base/system_file.h"
#include "lib/json/read.h"

#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define INFO_SIZE 65536
#define TIMEOUT_S (CONNECTION_TIMEOUT_MS / 1000)

/* --- the server's address --------------------------------------------------------------------- */

/* Connects to one of the addresses of a name, and returns the server's INFO. */
static json_t *try_address(const struct addrinfo *address)
{
    struct timeval limit = {.tv_sec = TIMEOUT_S};
    int fd = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    char line[INFO_SIZE];
    size_t len = 0;

    if (fd < 0)
        return NULL;
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
    if (connect(fd, address->ai_addr, address->ai_addrlen) == 0) {
        while (len < sizeof line && recv(fd, line + len, 1, 0) == 1 && line[len] != '\n')
            len++;
    }
    close(fd);
    return len > 5 ? json_read(bytes_of(line + 5, len - 5)) : NULL;
}

/* Finds the address that works, and stores it. */
static json_t *find_server(struct load_target *t)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *addresses = NULL;
    json_t *info = NULL;

    if (!server_url_parse(&t->parts, t->url) ||
        getaddrinfo(t->parts.host, t->parts.port, &hints, &addresses) != 0)
        return NULL;
    for (struct addrinfo *at = addresses; at != NULL && info == NULL; at = at->ai_next) {
        info = try_address(at);
        if (info != NULL && at->ai_addrlen <= sizeof t->broker.at)
            memcpy(&t->broker.at, at->ai_addr, at->ai_addrlen);
    }
    freeaddrinfo(addresses);
    return info;
}

/* --- logging in ------------------------------------------------------------------------------- */

/* Users and passwords in URLs are already escaped for JSON; see credentials_translate_url(). */
static void put_url_login(struct buffer *connect, const char *url)
{
    const char *begin = strstr(url, "://") != NULL ? strstr(url, "://") + 3 : url;
    struct bytes password = bytes_of(begin, (size_t)(strrchr(url, '@') - begin));
    bool has_password = memchr(password.data, ':', password.len) != NULL;
    struct bytes user = bytes_take_until(&password, ':');

    buffer_printf(connect, ",\"%s\":\"%.*s\"", has_password ? "user" : "auth_token",
                  BYTES_ARG(user));
    if (has_password)
        buffer_printf(connect, ",\"pass\":\"%.*s\"", BYTES_ARG(password));
}

static void put_login(struct buffer *connect, struct bytes info_text, const void *login)
{
    const struct load_target *t = login;
    json_auto_t *info = json_read_with(info_text, JSON_DISABLE_EOF_CHECK, NULL);

    if (strchr(t->url, '@') != NULL)
        put_url_login(connect, t->url);
    else
        credentials_put_login(connect, &t->options, json_read_text_or_null(info, "nonce"));
}

/* --- opening ---------------------------------------------------------------------------------- */

static void report_reason(const char *reason)
{
    report_error("%s", reason);
}

enum command_status load_target_open(struct load_target *t, const struct command_common *common,
                                     const char *name)
{
    struct connection c;
    enum command_status status = connection_open(&c, common, name, CONNECTION_TO_REQUEST, 0);

    if (status != COMMAND_DONE)
        return status;
    *t = (struct load_target){
        .broker = {.trust = &t->trust, .put_login = put_login, .login = t},
        .trust = {t->parts.host, c.options.tls_ca, c.options.tls_cert, c.options.tls_key},
        .options = c.options,
    };
    memcpy(t->inbox_prefix, connection_inbox_prefix(&c), sizeof t->inbox_prefix);
    if (natsConnection_GetConnectedUrl(c.nats, t->url, sizeof t->url) != NATS_OK ||
        (t->info = find_server(t)) == NULL) {
        status = report_failure(COMMAND_NO_SERVER, "cannot connect to %s again", c.servers);
        load_target_close(t);
    }
    if (c.wants_tls || json_is_true(json_object_get(t->info, "tls_required")))
        t->broker.tls = TLS_VERIFIED;
    fail_reporter = report_reason;
    system_file_raise_limit();
    connection_close(&c);
    return status;
}

void load_target_close(struct load_target *t)
{
    explicit_bzero(t->url, sizeof t->url);
    json_decref(t->info);
}
