#include "lib/process/health_check.h"

#include "lib/base/clock.h"
#include "lib/net/http/get.h"

#include <stdio.h>
#include <string.h>

#define URL_SIZE 1024
#define BODY_BYTES_MAX 2048

static bool ask_server(const struct health_check *check, struct tls_context *tls,
                       struct net_error *reason)
{
    /* A port on "::" also accepts IPv4: see listener_open(). */
    const char *host = address_is_any(check->host) ? "127.0.0.1" : check->host;
    int base_len = (int)strlen(check->base_path);
    char address[ADDRESS_URL_SIZE];
    char url[URL_SIZE];
    const struct http_get_request request = {.url = url,
                                             .tls = tls,
                                             .body_bytes_max = BODY_BYTES_MAX,
                                             .seconds = HEALTH_CHECK_MS / 1000.0};
    struct net_error error;

    while (base_len > 0 && check->base_path[base_len - 1] == '/')
        base_len--;
    address_to_url(host, (unsigned)check->port, address);
    if (snprintf(url, sizeof url, "%s://%s%.*s/startupz", tls != NULL ? "https" : "http", address,
                 base_len, check->base_path) >= URL_SIZE) {
        net_error_set(reason, "the path is too long");
        return false;
    }
    if (http_get_check(request, &error))
        return true;
    net_error_set(reason, "%s: %s", url, error.text);
    return false;
}

bool health_check_run(const struct health_check *check, struct net_error *reason)
{
    struct tls_settings settings = {.insecure = true,
                                    .cert_file = (char *)check->cert_file,
                                    .key_file = (char *)check->key_file,
                                    .timeout_ns = HEALTH_CHECK_MS * CLOCK_NS_PER_MS};
    struct tls_context *tls = NULL;
    bool is_ready;

    if (check->port <= 0) {
        net_error_set(reason, check->port == 0
                                  ? "there is no HTTP port to check: set one"
                                  : "the system chose the HTTP port (-1): set a fixed port");
        return false;
    }
    if (strlen(check->host) > ADDRESS_HOST_MAX) {
        net_error_set(reason, "the host is too long");
        return false;
    }
    if (check->is_encrypted && (tls = tls_context_new(TLS_CLIENT, &settings, reason)) == NULL)
        return false;
    is_ready = ask_server(check, tls, reason);
    tls_context_unref(tls);
    return is_ready;
}
