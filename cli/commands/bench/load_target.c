#include "cli/commands/bench/load_target.h"

#include "cli/base/report.h"
#include "cli/client/connection.h"
#include "cli/client/server_url.h"
#include "cli/load/fail.h"
#include "lib/base/secret.h"
#include "lib/base/system_file.h"
#include "lib/json/read.h"

#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define URL_SIZE 8192
#define INFO_SIZE 65536
#define TIMEOUT_S (CONNECTION_TIMEOUT_MS / 1000)

/* --- the server's address --------------------------------------------------------------------- */

/* Reads the line "INFO {...}" of a server. NULL: it does not answer. */
static json_t *read_info(int fd)
{
    char *line = malloc(INFO_SIZE);
    size_t len = 0;
    json_t *info = NULL;

    while (line != NULL && len < INFO_SIZE && memchr(line, '\n', len) == NULL) {
        ssize_t n = recv(fd, line + len, INFO_SIZE - len, 0);

        if (n <= 0)
            break;
        len += (size_t)n;
    }
    if (line != NULL && len > 5)
        info = json_read_with(bytes_of(line + 5, len - 5), JSON_DISABLE_EOF_CHECK, NULL);
    free(line);
    return info;
}

/* Connects to one of the addresses of a name, and returns the server's INFO. */
static json_t *try_address(const struct addrinfo *address)
{
    struct timeval limit = {.tv_sec = TIMEOUT_S};
    int fd = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    json_t *info = NULL;

    if (fd < 0)
        return NULL;
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
    if (connect(fd, address->ai_addr, address->ai_addrlen) == 0)
        info = read_info(fd);
    close(fd);
    return info;
}

/* Finds the address that works, and stores it. */
static json_t *find_server(struct load_target *t)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *addresses = NULL;
    json_t *info = NULL;
    struct server_url url;

    if (!server_url_parse(&url, t->url) || getaddrinfo(url.host, url.port, &hints, &addresses) != 0)
        return NULL;
    memcpy(t->host, url.host, sizeof t->host);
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

    buffer_put_str(connect, has_password ? ",\"user\":\"" : ",\"auth_token\":\"");
    buffer_put(connect, user);
    if (has_password) {
        buffer_put_str(connect, "\",\"pass\":\"");
        buffer_put(connect, password);
    }
    buffer_put_str(connect, "\"");
}

static void put_login(struct buffer *connect, struct bytes info_text, const void *login)
{
    const struct load_target *t = login;
    json_t *info = json_read_with(info_text, JSON_DISABLE_EOF_CHECK, NULL);

    if (strchr(t->url, '@') != NULL)
        put_url_login(connect, t->url);
    else
        credentials_put_login(connect, &t->credentials, json_read_text_or_null(info, "nonce"));
    json_decref(info);
}

/* --- opening ---------------------------------------------------------------------------------- */

static void report_reason(const char *reason)
{
    report_error("%s", reason);
}

static void copy_info(struct load_target *t, const json_t *info, const struct connection *c)
{
    const char *name = json_read_text_or_null(info, "server_name");
    const char *version = json_read_text_or_null(info, "version");

    snprintf(t->server_name, sizeof t->server_name, "%s", name != NULL ? name : "");
    snprintf(t->server_version, sizeof t->server_version, "%s", version != NULL ? version : "");
    t->payload_bytes_max = json_read_signed(info, "max_payload");
    t->trust = (struct tls_trust){
        .host = t->host, .ca = c->tls_ca, .cert = c->tls_cert, .key = c->tls_key};
    t->credentials = c->credentials;
    t->broker.tls = c->wants_tls || json_is_true(json_object_get(info, "tls_required"))
                        ? TLS_VERIFIED
                        : TLS_NONE;
    t->broker.trust = &t->trust;
    t->broker.put_login = put_login;
    t->broker.login = t;
}

enum command_status load_target_open(struct load_target *t, const struct command_common *common,
                                     const char *name)
{
    struct connection c;
    enum command_status status = connection_open(
        &c, common, &(struct connection_purpose){name, CONNECTION_TO_REQUEST, 0, 0});
    json_t *info = NULL;

    if (status != COMMAND_DONE)
        return status;
    *t = (struct load_target){.url = calloc(1, URL_SIZE)};
    if (t->url != NULL && natsConnection_GetConnectedUrl(c.nats, t->url, URL_SIZE) == NATS_OK)
        info = find_server(t);
    if (info != NULL) {
        copy_info(t, info, &c);
        fail_reporter = report_reason;
        system_file_raise_limit();
    } else {
        report_error("cannot connect to %s again", c.servers);
        secret_free(t->url);
        status = COMMAND_NO_SERVER;
    }
    json_decref(info);
    connection_close(&c);
    return status;
}

void load_target_close(struct load_target *t)
{
    secret_free(t->url);
}
